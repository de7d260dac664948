//! The table of commands: parser, help and completion are made of it.

#[cfg(not(all(feature = "sim", feature = "test-broker")))]
use crate::missing;
#[cfg(feature = "sim")]
use crate::sim;
#[cfg(feature = "test-broker")]
use crate::test_broker;
use crate::{
    acl, allocator, backup, bench, check, cluster, consume, dev, dump, export, group, health,
    import, produce, serve, topic, user, watch,
};
use crate::{
    broker, client_metrics, definitions, login, profile, quota, schema, token, transaction,
};
use anyhow::{Context, Result};
use clap::{CommandFactory, Parser, Subcommand};
use clap_complete::Shell;
use std::path::PathBuf;

pub use crate::connect::{BrokerArg, security};

/// The whole command line.
#[derive(Debug, Parser)]
#[command(
    name = "sordini",
    version,
    about = "A Kafka-compatible broker, with client tools that work with any Kafka cluster",
    after_help = FIRST_EXAMPLES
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
    /// Run a multi-node cluster in one process, for development
    #[command(after_help = DEV_EXAMPLES)]
    Dev(dev::DevArgs),
    /// Run in-memory brokers with fault injection, for tests
    #[cfg(feature = "test-broker")]
    #[command(after_help = TEST_EXAMPLES)]
    Test(test_broker::TestArgs),
    /// Run in-memory brokers for tests (not in this build)
    #[cfg(not(feature = "test-broker"))]
    #[command(before_help = missing::HELP, after_help = TEST_EXAMPLES)]
    Test(missing::AnyArgs),
    /// Create, list, describe, alter, trim and delete topics
    #[command(subcommand, after_help = TOPIC_EXAMPLES)]
    Topic(topic::TopicCommand),
    /// List, describe, reset and delete consumer, share and streams groups
    #[command(subcommand, after_help = GROUP_EXAMPLES)]
    Group(group::GroupCommand),
    /// Show a cluster's nodes, leaders, replicas and unhealthy partitions
    #[command(after_help = CLUSTER_EXAMPLES)]
    Cluster(cluster::ClusterArgs),
    /// Add, list and delete ACLs
    #[command(subcommand, after_help = ACL_EXAMPLES)]
    Acl(acl::AclCommand),
    /// Add, list and delete SCRAM users
    #[command(subcommand, after_help = USER_EXAMPLES)]
    User(user::UserCommand),
    /// Create, list, renew and expire delegation tokens
    #[command(subcommand, after_help = token::LIST_EXAMPLES)]
    Token(token::TokenCommand),
    /// List, set and delete client quotas
    #[command(subcommand, after_help = quota::SET_EXAMPLES)]
    Quota(quota::QuotaCommand),
    /// Show and change the configs of running brokers, or unregister one
    #[command(subcommand, after_help = broker::CONFIG_EXAMPLES)]
    Broker(broker::BrokerCommand),
    /// List, describe and abort transactions, and find hanging ones
    #[command(subcommand, after_help = transaction::LIST_EXAMPLES)]
    Transaction(transaction::TransactionCommand),
    /// Move partitions to given nodes, and list or cancel such moves
    #[command(subcommand, after_help = cluster::reassign::START_EXAMPLES)]
    Reassignment(cluster::reassign::ReassignmentCommand),
    /// Register, show, check and delete the schemas of a registry
    #[command(subcommand, after_help = schema::EXAMPLES)]
    Schema(schema::SchemaCommand),
    /// List, set and delete subscriptions to the metrics of clients
    #[command(subcommand, after_help = client_metrics::SET_EXAMPLES)]
    ClientMetrics(client_metrics::ClientMetricsCommand),
    /// Copy topics with their configs, ACLs and quotas to another cluster, without records
    #[command(subcommand, after_help = definitions::EXAMPLES)]
    Definitions(definitions::DefinitionsCommand),
    /// Keep the addresses and credentials of clusters under names
    #[command(subcommand, after_help = profile::SET_EXAMPLES)]
    Profile(profile::ProfileCommand),
    /// Log in through an identity provider's web page
    #[command(after_help = login::EXAMPLES)]
    Login(login::LoginArgs),
    /// Delete and revoke a profile's login
    #[command(after_help = "Examples:\n  sordini logout --profile prod")]
    Logout(login::ProfileArg),
    /// Write the state of a cluster to one file without secrets, for a bug report
    #[command(after_help = crate::diagnostics::EXAMPLES)]
    Diagnostics(crate::diagnostics::DiagnosticsArgs),
    /// Check whether a broker responds: exit code 0 if it does, 1 if not
    #[command(after_help = HEALTH_EXAMPLES)]
    Health(health::HealthArgs),
    /// Produce one record for each line of the input
    #[command(after_help = PRODUCE_EXAMPLES)]
    Produce(produce::ProduceArgs),
    /// Consume records and print them
    #[command(after_help = CONSUME_EXAMPLES)]
    Consume(consume::ConsumeArgs),
    /// Benchmark a broker, optionally against this machine's limits
    #[command(after_help = BENCH_EXAMPLES)]
    Bench(bench::BenchArgs),
    /// Produce to a running cluster, read back, and check for lost, duplicated or reordered records
    #[command(after_help = WATCH_EXAMPLES)]
    Watch(watch::WatchArgs),
    /// Print a file of a data directory in readable form
    #[command(after_help = DUMP_EXAMPLES)]
    Dump(dump::DumpArgs),
    /// Verify the data directory of a stopped broker
    #[command(after_help = CHECK_EXAMPLES)]
    Check(check::CheckArgs),
    /// Back up a running broker or cluster, fully or incrementally
    #[command(after_help = BACKUP_EXAMPLES)]
    Backup(backup::BackupArgs),
    /// Restore a backup, a bucket or a surviving node, optionally to an earlier state
    #[command(after_help = RESTORE_EXAMPLES)]
    Restore(backup::restore::RestoreArgs),
    /// Show, move and clean the object store of a cluster with tiered storage
    #[command(subcommand, after_help = crate::store::EXAMPLES)]
    Store(crate::store::StoreCommand),
    /// Copy topics from a running Kafka or Sordini with the same offsets, and cut over to them
    #[command(subcommand, after_help = crate::mirror::EXAMPLES)]
    Mirror(crate::mirror::MirrorCommands),
    /// Import the topics, records and consumer groups of a stopped Kafka node
    #[command(after_help = IMPORT_EXAMPLES)]
    Import(import::ImportArgs),
    /// Write the groups and offsets of a stopped broker as segments for Kafka
    #[command(after_help = EXPORT_EXAMPLES)]
    ExportGroups(export::ExportArgs),
    /// Write all partitions and groups of a stopped broker or cluster as segments for Kafka
    #[command(after_help = EXPORT_LOGS_EXAMPLES)]
    ExportLogs(export::ExportArgs),
    /// Run the deterministic simulator: inject faults, replay and minimize failures
    #[cfg(feature = "sim")]
    #[command(subcommand, after_help = SIM_EXAMPLES)]
    Sim(sim::SimCommand),
    /// Run the deterministic simulator (not in this build)
    #[cfg(not(feature = "sim"))]
    #[command(before_help = missing::HELP, after_help = SIM_EXAMPLES)]
    Sim(missing::AnyArgs),
    /// Run a step of the Helm chart
    #[command(subcommand, hide = true, after_help = crate::kubernetes::EXAMPLES)]
    Kubernetes(crate::kubernetes::KubernetesCommand),
    /// Print a completion script for a shell
    #[command(after_help = COMPLETIONS_EXAMPLES)]
    Completions {
        /// The shell
        shell: Shell,
    },
    /// Write the manual pages of all commands to a directory
    #[command(after_help = MAN_EXAMPLES)]
    Man {
        /// An existing directory
        dir: PathBuf,
    },
}

impl Cli {
    /// The command of the simulator, which has exit codes of its own.
    #[cfg(feature = "sim")]
    pub fn sim(&self) -> Option<&sim::SimCommand> {
        match &self.command {
            Command::Sim(command) => Some(command),
            _ => None,
        }
    }

    /// Runs the command.
    pub fn run(self) -> Result<()> {
        if matches!(self.command, Command::Serve(_) | Command::Dev(_) | Command::Test(_)) {
            sordini_log::cross_check::disable();
            allocator::release_when_idle().context("cannot start a thread")?;
        }
        match self.command {
            Command::Serve(args) => serve::run(&args),
            Command::Config(command) => serve::check::run(&command),
            Command::Dev(args) => dev::run(&args),
            #[cfg(feature = "test-broker")]
            Command::Test(args) => test_broker::run(&args),
            #[cfg(not(feature = "test-broker"))]
            Command::Test(_) => Err(missing::error("test broker", "test-broker")),
            Command::Topic(command) => topic::run(command),
            Command::Group(command) => group::run(command),
            Command::Cluster(args) => cluster::run(&args),
            Command::Acl(command) => acl::run(command),
            Command::User(command) => user::run(command),
            Command::Token(command) => token::run(command),
            Command::Quota(command) => quota::run(command),
            Command::Broker(command) => broker::run(command),
            Command::Transaction(command) => transaction::run(command),
            Command::Reassignment(command) => cluster::reassign::run(command),
            Command::Schema(command) => schema::run(command),
            Command::ClientMetrics(command) => client_metrics::run(command),
            Command::Definitions(command) => definitions::run(command),
            Command::Profile(command) => profile::run(command),
            Command::Login(args) => login::log_in(args),
            Command::Logout(args) => login::log_out(args),
            Command::Diagnostics(args) => crate::diagnostics::run(&args),
            Command::Health(args) => health::run(&args),
            Command::Produce(args) => produce::run(args),
            Command::Consume(args) => consume::run(args),
            Command::Bench(args) => bench::run(&args),
            Command::Watch(args) => watch::run(&args),
            Command::Dump(args) => dump::run(&args),
            Command::Check(args) => check::run(&args),
            Command::Backup(args) => backup::run(&args),
            Command::Restore(args) => backup::restore::run(&args),
            Command::Store(command) => crate::store::run(&command),
            Command::Mirror(command) => crate::mirror::run(&command),
            Command::Import(args) => import::run(&args),
            Command::ExportGroups(args) => export::run(&args, false),
            Command::ExportLogs(args) => export::run(&args, true),
            #[cfg(feature = "sim")]
            Command::Sim(_) => unreachable!("it has exit codes of its own, see `Cli::sim`"),
            #[cfg(not(feature = "sim"))]
            Command::Sim(_) => Err(missing::error("simulator", "sim")),
            Command::Kubernetes(command) => crate::kubernetes::run(&command),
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
  sordini serve                                  start a broker on 127.0.0.1:9092
  echo hello | sordini produce greetings         in another terminal
  sordini consume greetings

`sordini help COMMAND` shows a command's options and examples. SORDINI_BROKER sets the default for
--broker. Exit codes: 0 success, 1 failure, 2 usage error, 3 incomplete result (a part of the
cluster is unavailable, and is named on standard error), 130 or 143 interrupted.";

const CLUSTER_EXAMPLES: &str = "\
Examples:
  sordini cluster                 nodes with their leader counts, replica counts and lag
  sordini cluster --json | jq";

const HEALTH_EXAMPLES: &str = "\
Examples:
  sordini health                              wait up to 30 s for the local broker
  sordini health -b broker1:9092 --timeout 0  one attempt, for a container health check";

const DEV_EXAMPLES: &str = "\
Examples:
  sordini dev --topic orders:3                     three nodes on 127.0.0.1:9092, 9093 and 9094
  sordini dev --nodes 5 --data ~/cluster           five nodes that keep their data between runs

Clients and Kafka's tools see an ordinary cluster.";

const TEST_EXAMPLES: &str = "\
Examples:
  sordini test --topic orders:3                    an in-memory broker on 127.0.0.1:9092
  curl -d '{}' -H 'Content-Type: application/json' http://127.0.0.1:9080/v1/brokers
                                                   create another; the response has its address
  curl -d '{\"match\": {\"api\": \"Produce\"}, \"when\": \"after\", \"do\": \"disconnect\"}' \\
       -H 'Content-Type: application/json' http://127.0.0.1:9080/v1/brokers/main/faults
                                                   store the next batch, but lose its response

All data is lost when the process exits.";

const SERVE_EXAMPLES: &str = "\
Examples:
  sordini serve                                            127.0.0.1:9092, data in ./sordini-data
  sordini serve --listen 0.0.0.0:9092 --advertise broker1.example:9092 --data /var/lib/sordini
  sordini serve --listen 127.0.0.1:0 --data $(mktemp -d)   pick a free port and print it
  sordini serve --set num.partitions=4 --set log.retention.ms=86400000
  sordini serve --config server.properties                 Kafka's properties file, or TOML
  sordini serve --topic orders:3 --ready-file /run/ready   create the topic, then the file
  sordini serve --http 127.0.0.1:9080                      web UI, /metrics, /health and /ready
  sordini serve --record /var/tmp/trace                    record for `sordini sim replay`

A cluster with SASL and ACLs. Start each node with its own --node and the same --peers:
  sordini serve --node 1 --peers 1@a:9093,2@b:9093,3@c:9093 --config secure.properties
where secure.properties has
  listeners=SASL_PLAINTEXT://0.0.0.0:9092
  advertised.listeners=SASL_PLAINTEXT://a:9092
  sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
  listener.name.sasl_plaintext.plain.sasl.jaas.config=PlainLoginModule required user_admin=\"PW\";
  authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
  super.users=User:admin
Then run `sordini user` and `sordini acl` as admin, with
  -b SASL_PLAINTEXT://a:9092 -X sasl.mechanism=PLAIN -X sasl.username=admin -X sasl.password=PW
For TLS, and for mTLS on the peer port, see docs/security.md.

SIGTERM and Ctrl-C shut down gracefully. The broker prints one line to standard output when it is
ready, and logs to standard error. Each Kafka configuration key is applied, logged as having no
effect, or rejected; `sordini config check FILE` shows which.";

const TOPIC_EXAMPLES: &str = "\
Examples:
  sordini topic create orders --partitions 12 --config retention.ms=7d
  sordini topic list
  sordini topic describe orders
  sordini topic alter orders --partitions 24 --set cleanup.policy=compact --unset retention.ms
  sordini topic trim orders --before @-7d --execute
  sordini topic delete orders";

const GROUP_EXAMPLES: &str = "\
Examples:
  sordini group list
  sordini group describe billing
  sordini group reset billing --to beginning               preview the change
  sordini group reset billing --to beginning --execute
  sordini group delete billing";

const ACL_EXAMPLES: &str = "\
Examples:
  sordini acl add alice read --topic orders --group billing
  sordini acl list
  sordini acl delete alice

ACLs are enforced only if the broker sets authorizer.class.name.";

const USER_EXAMPLES: &str = "\
Examples:
  sordini user add alice                       prompts for the password
  sordini user list
  sordini user delete alice";

const PRODUCE_EXAMPLES: &str = "\
Examples:
  echo hello | sordini produce greetings
  sordini produce orders --file orders.txt --key-separator : --compression zstd
  sordini produce orders --header source=import < orders.txt
  sordini produce orders --key-separator '\\t' --broker broker1.example:9092,broker2.example:9092
  sordini consume orders --json | sordini produce orders-copy --json
  echo '{\"id\": 1}' | sordini produce orders --value-schema latest

If the topic rejects a line, the command stops and reports its number. All earlier lines are stored,
and no later ones. The same holds for a line whose key belongs to an offline partition; with
--timeout, that partition is waited for. Lines without a key go to the other partitions.";

const CONSUME_EXAMPLES: &str = "\
Examples:
  sordini consume orders                                   all records, one value per line
  sordini consume orders --from end --follow               only new records
  sordini consume orders --from -10                        the last ten of each partition
  sordini consume orders payments --from @-1h --json       the last hour of two topics
  sordini consume orders --from @2026-11-20T18:00:00Z --count 5
  sordini consume orders --partition 3 --from 1000 --format '%o %k: %v\\n'
  sordini consume orders --group billing --follow          as a member of a consumer group
  sordini consume jobs --share workers --follow            as a member of a share group
  sordini consume orders --decode                          Avro, Protobuf or JSON Schema as JSON

With --group or --share, records are committed or accepted after they are printed, and Ctrl-C leaves
the group. Offline partitions are named and left out (exit code 3); --follow reads them once they
return.";

const BENCH_EXAMPLES: &str = "\
Examples:
  sordini bench small --limits .                      64 x 4 KiB, with disk and loopback baselines
  sordini bench latency --limits .                    one durable record of 1 KiB at a time
  sordini bench small --rate 5000 --connections 200   open loop: latency includes queueing delay
  sordini bench consume --connections 2 --limits .    read from the page cache, checking every CRC
  sordini bench large --broker 127.0.0.1:9093 --json  any Kafka-compatible broker

The benchmark creates its own topics and deletes them afterwards. One thread drives all connections,
so give it a dedicated core. ";

const WATCH_EXAMPLES: &str = "\
Examples:
  sordini watch --broker broker1.example:9092              until Ctrl-C, during a rolling restart
  sordini watch --seconds 600 --partitions 12 --replicas 3
  sordini watch --seconds 10 --rate 3000 && echo ok
  sordini watch --check all --html watch.html              transactions, offsets and a timeline

Works with any Kafka-compatible cluster. The topics watch-... are deleted unless the check fails.";

const DUMP_EXAMPLES: &str = "\
Examples:
  sordini dump sordini-data/orders-0/00000000000000000000.log      one line per batch
  sordini dump sordini-data/journal/00000001.journal               commit batches and their frames
  sordini dump sordini-data/checkpoint/current";

const CHECK_EXAMPLES: &str = "\
Examples:
  sordini check /var/lib/sordini

Reads every file and changes nothing. A -kept directory only gets a remark.
DAMAGE (exit code 1) means that records are lost or that the broker would
not start. The next start repairs what the other remarks list.";

const BACKUP_EXAMPLES: &str = "\
Examples:
  sordini backup /mnt/backup/sordini                            the broker in ./sordini-data
  sordini backup /mnt/backup/sordini --data /var/lib/sordini    repeated backups are incremental
  sordini backup /mnt/backup/cluster --broker 10.0.0.1:9092     a cluster, from any machine
  sordini check /mnt/backup/sordini

A backup has everything that was acknowledged before the command started. An interrupted backup
leaves the previous one intact.";

const RESTORE_EXAMPLES: &str = "\
Examples:
  sordini restore /mnt/backup/sordini --data /var/lib/sordini
  sordini restore /var/lib/last-node --data /var/lib/sordini    the only node that is left
  sordini restore s3://logs/prod --data /var/lib/sordini        a lost cluster with tiered storage
  sordini restore /mnt/backup/sordini --until 2026-11-20T18:00:00Z
  sordini restore /mnt/backup/sordini --until -2h
  sordini restore /mnt/backup/sordini --offset orders-0=1234 --offset orders-1=987";

const EXPORT_EXAMPLES: &str = "\
Examples:
  sordini export-groups /var/lib/sordini --output groups

The data directory is only read. Each group keeps its type and offsets, and its members join again.
The result replaces the segments of __consumer_offsets in a stopped Kafka; see docs/moving.md.";

const EXPORT_LOGS_EXAMPLES: &str = "\
Examples:
  sordini export-logs /mnt/node1 /mnt/node2 /mnt/node3 --output logs

It includes what export-groups writes. Each partition comes from its most complete replica, is
verified, and loses its leader epochs, which a new Kafka has not reached; see docs/moving.md.";

const IMPORT_EXAMPLES: &str = "\
Examples:
  sordini import /var/lib/kafka/data                    into ./sordini-data; then: sordini serve
  sordini import /disk1/kafka /disk2/kafka --data /var/lib/sordini

Kafka's directories are only read. Topic IDs and configs, record offsets and timestamps, and
committed group offsets are preserved.";

const SIM_EXAMPLES: &str = "\
Examples:
  sordini sim run scenarios/storage/power_loss.toml        all of the scenario's seeds
  sordini sim run scenarios --jobs 2                       every scenario in a directory
  sordini sim swarm --seeds 0..10000 --time 60s --jobs 2   a random scenario for each seed
  sordini sim replay swarm --seed 7 --log                  replay one seed and print every event
  sordini sim shrink swarm --seed 7 > small.toml           minimize a failing run
  sordini sim check-determinism --seeds 0..100             compare each seed in two processes
  sordini sim list                                         faults, workloads and their parameters

scenarios/README.md explains the scenario format. Exit codes: 0 all checks passed, 1 a check failed
(the command to reproduce it is printed), 2 invalid scenario.";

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
