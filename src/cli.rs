//! The table of commands: parser, help and completion are made of it.

use crate::{
    acl, backup, bench, check, cluster, consume, dev, dump, group, health, import, produce, serve,
    sim, test_broker, topic, user, watch,
};
use anyhow::{Context, Result};
use clap::{Args, CommandFactory, Parser, Subcommand};
use clap_complete::Shell;
use sordini_client::{Brokers, ClientConfig, Cluster, Security};
use std::path::PathBuf;
use std::time::Duration;

/// Where a broker is looked for if nobody says so.
const BROKER: &str = "127.0.0.1:9092";
/// The environment's variable that names brokers once for all commands.
const BROKER_VARIABLE: &str = "SORDINI_BROKER";
/// The environment's variable that names a file of keys once for all commands.
const CONFIG_VARIABLE: &str = "SORDINI_COMMAND_CONFIG";

/// The whole command line.
#[derive(Debug, Parser)]
#[command(
    name = "sordini",
    version,
    about = "A Kafka-wire-compatible broker, and the tools to talk to any such broker",
    after_help = FIRST_EXAMPLES,
    disable_help_subcommand = true
)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
enum Command {
    /// Run the broker
    #[command(after_help = SERVE_EXAMPLES)]
    Serve(serve::ServeArgs),
    /// Check a broker's configuration without starting it
    #[command(subcommand, after_help = serve::check::EXAMPLES)]
    Config(serve::check::ConfigCommand),
    /// Run a whole cluster in one process, for a laptop or a test
    #[command(after_help = DEV_EXAMPLES)]
    Dev(dev::DevArgs),
    /// Run brokers for tests: in memory, with faults on demand
    #[command(after_help = TEST_EXAMPLES)]
    Test(test_broker::TestArgs),
    /// Create, list, describe, alter and delete topics
    #[command(subcommand, after_help = TOPIC_EXAMPLES)]
    Topic(topic::TopicCommand),
    /// List, describe, reset and delete consumer groups
    #[command(subcommand, after_help = GROUP_EXAMPLES)]
    Group(group::GroupCommand),
    /// Show the nodes of a cluster, what they lead and hold, and what is amiss
    #[command(after_help = CLUSTER_EXAMPLES)]
    Cluster(cluster::ClusterArgs),
    /// Say who may do what, and list or take back what was said
    #[command(subcommand, after_help = ACL_EXAMPLES)]
    Acl(acl::AclCommand),
    /// Give users passwords, list them, and take the passwords away
    #[command(subcommand, after_help = USER_EXAMPLES)]
    User(user::UserCommand),
    /// Ask whether a broker answers: exit code 0 if it does, 1 if not
    #[command(after_help = HEALTH_EXAMPLES)]
    Health(health::HealthArgs),
    /// Write records, one for each line of the input
    #[command(after_help = PRODUCE_EXAMPLES)]
    Produce(produce::ProduceArgs),
    /// Read records and print them
    #[command(after_help = CONSUME_EXAMPLES)]
    Consume(consume::ConsumeArgs),
    /// Measure a broker, and this machine's limits beside it
    #[command(after_help = BENCH_EXAMPLES)]
    Bench(bench::BenchArgs),
    /// Write to a running cluster, read it back, and say whether anything is lost, doubled or out of
    /// order
    #[command(after_help = WATCH_EXAMPLES)]
    Watch(watch::WatchArgs),
    /// Print a file of a data directory for people
    #[command(after_help = DUMP_EXAMPLES)]
    Dump(dump::DumpArgs),
    /// Verify the data directory of a stopped broker
    #[command(after_help = CHECK_EXAMPLES)]
    Check(check::CheckArgs),
    /// Copy the data of a running broker, or what is new since the last time
    #[command(after_help = BACKUP_EXAMPLES)]
    Backup(backup::BackupArgs),
    /// Make a data directory out of a backup, as it was at the end or at an earlier point
    #[command(after_help = RESTORE_EXAMPLES)]
    Restore(backup::restore::RestoreArgs),
    /// Take over the topics, records and groups of a stopped Kafka node
    #[command(after_help = IMPORT_EXAMPLES)]
    Import(import::ImportArgs),
    /// Break the broker in a simulated world, and repeat what was found
    #[command(subcommand, after_help = SIM_EXAMPLES)]
    Sim(sim::SimCommand),
    /// Print a completion script for a shell
    #[command(after_help = COMPLETIONS_EXAMPLES)]
    Completions {
        /// The shell
        shell: Shell,
    },
    /// Write the manual pages of all commands to a directory
    #[command(after_help = MAN_EXAMPLES)]
    Man {
        /// The directory, which must be there
        dir: PathBuf,
    },
}

/// How brokers are spoken to: as this file says, or the one that the environment names.
pub fn security(file: Option<PathBuf>) -> Result<Security> {
    let named = std::env::var_os(CONFIG_VARIABLE).filter(|path| !path.is_empty());
    let file = file.or(named.map(PathBuf::from));
    file.map_or(Ok(Security::default()), |file| Security::read(&file))
}

/// Which broker to ask, and for how long.
#[derive(Args, Clone, Debug)]
pub struct BrokerArg {
    /// A broker of the cluster, or several with commas between; the others are found through the
    /// first that answers [default: $SORDINI_BROKER, 127.0.0.1:9092]
    #[arg(long, short, value_name = "HOST:PORT")]
    broker: Option<Brokers>,
    /// Seconds to go on trying while no broker answers, or while it refuses for now
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    timeout: u32,
    /// A file of Kafka's keys for clients: security.protocol, sasl.mechanism, sasl.jaas.config,
    /// ssl.truststore.location and so on [default: $SORDINI_COMMAND_CONFIG]
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
}

impl BrokerArg {
    /// The cluster, found through the first broker that answers in time.
    pub fn connect(&self) -> Result<Cluster> {
        let security = security(self.command_config.clone())?;
        let brokers = self.brokers(&security)?;
        let config = ClientConfig {
            security,
            timeout: self.timeout(),
            on_retry: |error, timeout| {
                let (why, seconds) = (crate::output::story(error), timeout.as_secs());
                eprintln!("sordini: {why}; trying again for {seconds} s (--timeout)");
            },
            is_cancelled: || crate::interrupt::came().is_some(),
        };
        Cluster::connect(&brokers, config)
    }

    /// How long to go on trying.
    pub fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout.into())
    }

    fn brokers(&self, security: &Security) -> Result<Brokers> {
        if let Some(brokers) = &self.broker {
            return Ok(brokers.clone());
        }
        match std::env::var_os(BROKER_VARIABLE).filter(|text| !text.is_empty()) {
            Some(text) => text.to_string_lossy().parse().context(BROKER_VARIABLE),
            None => security.brokers.as_deref().unwrap_or(BROKER).parse(),
        }
    }
}

impl Cli {
    /// The command of the simulator, which has exit codes of its own.
    pub fn sim(&self) -> Option<&sim::SimCommand> {
        match &self.command {
            Command::Sim(command) => Some(command),
            _ => None,
        }
    }

    /// Runs the command.
    pub fn run(self) -> Result<()> {
        match self.command {
            Command::Serve(args) => serve::run(&args),
            Command::Config(command) => serve::check::run(&command),
            Command::Dev(args) => dev::run(&args),
            Command::Test(args) => test_broker::run(&args),
            Command::Topic(command) => topic::run(command),
            Command::Group(command) => group::run(command),
            Command::Cluster(args) => cluster::run(&args),
            Command::Acl(command) => acl::run(command),
            Command::User(command) => user::run(command),
            Command::Health(args) => health::run(&args),
            Command::Produce(args) => produce::run(args),
            Command::Consume(args) => consume::run(args),
            Command::Bench(args) => bench::run(&args),
            Command::Watch(args) => watch::run(&args),
            Command::Dump(args) => dump::run(&args),
            Command::Check(args) => check::run(&args),
            Command::Backup(args) => backup::run(&args),
            Command::Restore(args) => backup::restore::run(&args),
            Command::Import(args) => import::run(&args),
            Command::Sim(_) => unreachable!("it has exit codes of its own, see `Cli::sim`"),
            Command::Completions { shell } => {
                let mut script = Vec::new();
                clap_complete::generate(shell, &mut Cli::command(), "sordini", &mut script);
                Ok(crate::output::print(&String::from_utf8_lossy(&script))?)
            }
            Command::Man { dir } => clap_mangen::generate_to(Cli::command(), &dir)
                .with_context(|| format!("cannot write manual pages to {}", dir.display())),
        }
    }
}

const FIRST_EXAMPLES: &str = "\
Examples:
  sordini serve                                  on 127.0.0.1:9092, in one terminal
  echo hello | sordini produce greetings         in another
  sordini consume greetings

`sordini COMMAND --help` shows the options of a command, with examples. SORDINI_BROKER names the
broker for all commands that ask one. Exit codes: 0 done, 1 failed, 2 not understood, 130 or 143
interrupted.";

const CLUSTER_EXAMPLES: &str = "\
Examples:
  sordini cluster                 nodes, what they lead and hold, how far they are behind
  sordini cluster --json | jq     the same for programs";

const HEALTH_EXAMPLES: &str = "\
Examples:
  sordini health                              the broker on this machine, waited for up to 30 s
  sordini health -b broker1:9092 --timeout 0  as it is now, for a container's check";

const DEV_EXAMPLES: &str = "\
Examples:
  sordini dev --topic orders:3                     three nodes on 127.0.0.1:9092, 9093 and 9094
  sordini dev --nodes 5 --data ~/cluster           five, which go on the next time

What `sordini cluster`, Kafka's tools and clients see is a cluster like any other.";

const TEST_EXAMPLES: &str = "\
Examples:
  sordini test --topic orders:3                    a broker on 127.0.0.1:9092, nothing on disk
  curl -d '{}' -H 'Content-Type: application/json' http://127.0.0.1:9080/v1/brokers
                                                   another one, for one test; the answer names it
  curl -d '{\"match\": {\"api\": \"Produce\"}, \"when\": \"after\", \"do\": \"disconnect\"}' \\
       -H 'Content-Type: application/json' http://127.0.0.1:9080/v1/brokers/main/faults
                                                   the next record is stored, and its producer not told

Everything is gone when the process ends.";

const SERVE_EXAMPLES: &str = "\
Examples:
  sordini serve                                            on 127.0.0.1:9092, data in ./sordini-data
  sordini serve --listen 0.0.0.0:9092 --advertise broker1.example:9092 --data /var/lib/sordini
  sordini serve --listen 127.0.0.1:0 --data $(mktemp -d)   a free port for a test; the line printed names it
  sordini serve --set num.partitions=4 --set log.retention.ms=86400000
  sordini serve --config server.properties                 Kafka's own file, or TOML
  sordini serve --topic orders:3 --ready-file /run/ready   the topic is there when the file is
  sordini serve --http 127.0.0.1:9080                      a page for browsers, /metrics, /health and /ready
  sordini serve --record /var/tmp/life                     what happens can be replayed: sordini sim replay /var/tmp/life

SIGTERM and Ctrl-C finish what is under way and end. Standard output says one line when the broker
is ready; logs go to standard error. Each of Kafka's keys is obeyed, named in the log as irrelevant,
or refused; `sordini config check FILE` shows which.";

const TOPIC_EXAMPLES: &str = "\
Examples:
  sordini topic create orders --partitions 12 --config retention.ms=604800000
  sordini topic list
  sordini topic describe orders
  sordini topic alter orders --partitions 24 --set cleanup.policy=compact --unset retention.ms
  sordini topic delete orders";

const GROUP_EXAMPLES: &str = "\
Examples:
  sordini group list
  sordini group describe billing
  sordini group reset billing --to beginning               shows what would change
  sordini group reset billing --to beginning --execute
  sordini group delete billing";

const ACL_EXAMPLES: &str = "\
Examples:
  sordini acl add alice read --topic orders --group billing
  sordini acl list
  sordini acl delete alice

The broker looks at all this if its authorizer.class.name is set.";

const USER_EXAMPLES: &str = "\
Examples:
  sordini user add alice                       asks for the password
  sordini user list
  sordini user delete alice";

const PRODUCE_EXAMPLES: &str = "\
Examples:
  echo hello | sordini produce greetings
  sordini produce orders --file orders.txt --key-separator : --compression zstd
  sordini produce orders --header source=import --idempotent < orders.txt
  sordini produce orders --key-separator '\\t' --broker broker1.example:9092,broker2.example:9092

A line that the topic does not take ends the command: all before it is stored, nothing behind it is,
and the error names the line.";

const CONSUME_EXAMPLES: &str = "\
Examples:
  sordini consume orders                                   everything there is, one value a line
  sordini consume orders --from end --follow               what comes from now on
  sordini consume orders --from -10                        the last ten of each partition
  sordini consume orders --from @2026-11-20T18:00:00Z --count 5 --json
  sordini consume orders --partition 3 --from 1000 --format '%o %k: %v\\n'
  sordini consume orders --group billing --follow          shares the work with all who do the same

A member of a group has committed what it has printed. Ctrl-C ends it in order.";

const BENCH_EXAMPLES: &str = "\
Examples:
  sordini bench small --limits .                          64 x 4 KiB, and what disk and loopback could do
  sordini bench latency --limits .                        one durable record of 1 KiB at a time
  sordini bench small --rate 5000 --connections 200       open loop: latency counts from when a request was due
  sordini bench consume --connections 2 --limits .        reads what is in the page cache, checks every CRC
  sordini bench large --broker 127.0.0.1:9093 --json      any broker that speaks Kafka

The load runs on topics of its own, which are deleted in the end. It should have a processor of its own: one
thread drives all connections. All partitions must be led by the broker that is named.";

const WATCH_EXAMPLES: &str = "\
Examples:
  sordini watch --broker broker1.example:9092               until Ctrl-C, while you restart brokers
  sordini watch --seconds 600 --partitions 12 --replicas 3
  sordini watch --seconds 10 --rate 3000 && echo kept

Any cluster that speaks Kafka will do. The topic watch-... is deleted in the end, unless something is
wrong with it.";

const DUMP_EXAMPLES: &str = "\
Examples:
  sordini dump sordini-data/orders-0/00000000000000000000.log      a line for each batch
  sordini dump sordini-data/journal/00000001.journal               groups and what they hold
  sordini dump sordini-data/checkpoint/current";

const CHECK_EXAMPLES: &str = "\
Examples:
  sordini check /var/lib/sordini

Reads everything and changes nothing. DAMAGE means that records are lost or the broker would not start, and exit
code 1; a remark is put right by the next start.";

const BACKUP_EXAMPLES: &str = "\
Examples:
  sordini backup /mnt/backup/sordini                            of the broker in ./sordini-data
  sordini backup /mnt/backup/sordini --data /var/lib/sordini    again: only what is new is copied
  sordini check /mnt/backup/sordini

A backup is a data directory. It has everything that was acknowledged before the command began. If
a backup is interrupted, the one before stays.";

const RESTORE_EXAMPLES: &str = "\
Examples:
  sordini restore /mnt/backup/sordini --data /var/lib/sordini
  sordini restore /mnt/backup/sordini --until 2026-11-20T18:00:00Z
  sordini restore /mnt/backup/sordini --offset orders-0=1234 --offset orders-1=987";

const IMPORT_EXAMPLES: &str = "\
Examples:
  sordini import /var/lib/kafka/data                    into ./sordini-data; then: sordini serve
  sordini import /disk1/kafka /disk2/kafka --data /var/lib/sordini

Kafka's directories are read and never written. Topics keep their ids and settings, records their
offsets and timestamps, groups what they have committed.";

const SIM_EXAMPLES: &str = "\
Examples:
  sordini sim run scenarios/storage/power_loss.toml        as many seeds as the scenario says
  sordini sim run scenarios --jobs 2                       every scenario below a folder
  sordini sim swarm --seeds 0..10000 --time 60s --jobs 2   each seed draws its own faults, loads and sizes
  sordini sim replay swarm --seed 7 --log                  one of those again, a line for everything that happens
  sordini sim shrink swarm --seed 7 > small.toml           a run that fails, as the few lines that it needs to fail
  sordini sim check-determinism --seeds 0..100             each seed in two processes, hash by hash
  sordini sim list                                         faults, loads, checks and marks

Exit codes: 0 everything held, 1 a check failed (with the seed and the command that repeats it), 2 a scenario could
not be read (with file, line and what was expected).";

const COMPLETIONS_EXAMPLES: &str = "\
Examples:
  sordini completions bash > ~/.local/share/bash-completion/completions/sordini
  sordini completions zsh > ~/.zfunc/_sordini
  sordini completions fish > ~/.config/fish/completions/sordini.fish";

const MAN_EXAMPLES: &str = "\
Examples:
  mkdir -p ~/.local/share/man/man1
  sordini man ~/.local/share/man/man1      then: man sordini-serve";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_of_commands_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_command_has_examples() {
        for command in Cli::command().get_subcommands() {
            for command in std::iter::once(command).chain(command.get_subcommands()) {
                let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
                assert!(help.contains("Examples:\n"), "{} has none", command.get_name());
            }
        }
    }

    #[test]
    fn every_command_and_option_is_explained() {
        fn explained(command: &clap::Command, path: &str) {
            assert!(command.get_about().is_some(), "{path} has no description");
            for arg in command.get_arguments() {
                assert!(arg.get_help().is_some(), "{path}: {} has no help", arg.get_id());
            }
            for sub in command.get_subcommands() {
                explained(sub, &format!("{path} {}", sub.get_name()));
            }
        }
        explained(&Cli::command(), "sordini");
    }
}
