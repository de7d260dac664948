//! `sordini sim`: breaks the broker in a simulated world, and repeats what it found.
//!
//! What a run is lies in the `sim` crate; here are files, threads, real time and exit codes: 0, all held; 1, a check
//! failed, and the exact command that repeats it is printed; 2, something could not be read.

mod baseline;
mod cost;
mod determinism;
mod evidence;
mod hang;
#[cfg(feature = "mutants")]
mod hunt;
mod image;
mod list;
#[cfg(feature = "mutants")]
mod mutants;
mod nightly;
mod recording;
mod replay;
mod requests;
mod run;
mod shrink;
mod summary;
mod swarm;

use crate::interrupt;
use crate::output::print_or_stop as print;
use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use sordini_sim::scenario::{Scenario, draw};
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// `sordini sim`
#[derive(Debug, Subcommand)]
pub enum SimCommand {
    /// Run a scenario, or a directory of scenarios
    #[command(after_help = RUN_EXAMPLES)]
    Run(RunArgs),
    /// Generate and run a random scenario for each seed
    #[command(after_help = SWARM_EXAMPLES)]
    Swarm(SwarmArgs),
    /// Replay one seed, or a recording of a real broker
    #[command(after_help = REPLAY_EXAMPLES)]
    Replay(ReplayArgs),
    /// Minimize a failing run and print it as a scenario
    #[command(after_help = SHRINK_EXAMPLES)]
    Shrink(ShrinkArgs),
    /// Send valid requests with boundary values to every API, with restarts in between
    #[command(after_help = requests::EXAMPLES)]
    Requests(requests::RequestsArgs),
    /// List faults and workloads with their parameters, checks and coverage marks
    #[command(after_help = LIST_EXAMPLES)]
    List(ListArgs),
    /// Run each seed in two processes and compare all events
    #[command(after_help = DETERMINISM_EXAMPLES)]
    CheckDeterminism(DeterminismArgs),
    /// Compare the costs of two builds, seed by seed
    #[command(after_help = baseline::EXAMPLES)]
    Cost(baseline::CostArgs),
    /// Run all scenarios, a swarm of new seeds, and a determinism check
    #[command(after_help = NIGHTLY_EXAMPLES)]
    Nightly(NightlyArgs),
    /// Test the simulator with planted bugs: report which check finds each, and how fast
    #[cfg(feature = "mutants")]
    #[command(after_help = MUTANTS_EXAMPLES)]
    Mutants(MutantsArgs),
    /// One search of `sim mutants`, which runs this command
    #[cfg(feature = "mutants")]
    #[command(hide = true, after_help = "Examples:\n  sordini sim hunt swarm 0..100 60s")]
    Hunt(hunt::HuntArgs),
}

/// `sordini sim run`
#[derive(Args, Debug)]
pub struct RunArgs {
    /// Scenario file (TOML), or a directory of them
    file: PathBuf,
    /// Run only this seed instead of the scenario's seeds
    #[arg(long, value_parser = clap::value_parser!(u64).range(..u64::MAX))]
    seed: Option<u64>,
    /// Number of parallel runs
    #[arg(long, default_value_t = 1, value_parser = jobs)]
    jobs: usize,
    /// Start from a stopped broker's data directory (read only) and check that its data survives
    #[arg(long, value_name = "DIR")]
    image: Option<PathBuf>,
    /// Print coverage marks: how often each rare state was reached
    #[arg(long)]
    marks: bool,
    /// Print the cost ledger: reads, writes, messages and idle work, against their bounds
    #[arg(long)]
    cost: bool,
}

/// `sordini sim swarm`
#[derive(Args, Debug)]
pub struct SwarmArgs {
    /// Seed range, FROM..TO (TO is exclusive)
    #[arg(long, default_value = "0..1000000000")]
    seeds: Seeds,
    /// Time limit, such as 60s, 10m or 2h [default: until all seeds have run]
    #[arg(long, value_parser = duration)]
    time: Option<Duration>,
    /// Number of parallel runs
    #[arg(long, default_value_t = 1, value_parser = jobs)]
    jobs: usize,
    /// Print coverage marks: how often each rare state was reached
    #[arg(long)]
    marks: bool,
    /// Print the cost ledger: reads, writes, messages and idle work, against their bounds
    #[arg(long)]
    cost: bool,
    /// Generate only clusters; by default a third of the seeds use a single node
    #[arg(long)]
    clusters: bool,
    /// Report every failing seed instead of stopping at the first
    #[arg(long)]
    keep_going: bool,
}

/// `sordini sim replay`
#[derive(Args, Debug)]
pub struct ReplayArgs {
    /// Scenario file, `swarm` for the seed's random scenario, or a `serve --record` recording
    file: PathBuf,
    /// Further recordings, such as those of the other nodes, for one timeline
    more: Vec<PathBuf>,
    /// Seed; required unless the scenario sets `seed`
    #[arg(long)]
    seed: Option<u64>,
    /// Stop at this virtual time, such as 1500ms
    #[arg(long, value_parser = duration)]
    until: Option<Duration>,
    /// Print every event
    #[arg(long)]
    log: bool,
    /// Write an HTML timeline of the run: nodes, messages, faults and the failed check
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Print the hash after every event, for comparisons between processes
    #[arg(long, hide = true)]
    hashes: bool,
    /// Also print the scenario
    #[arg(long)]
    scenario: bool,
    /// Start from a stopped broker's data directory, like `sim run --image`
    #[arg(long, value_name = "DIR")]
    image: Option<PathBuf>,
    /// Print coverage marks: how often each rare state was reached
    #[arg(long)]
    marks: bool,
    /// Print the cost ledger: reads, writes, messages and idle work, against their bounds
    #[arg(long)]
    cost: bool,
    /// Replay a recording made by a different build
    #[arg(long)]
    any_program: bool,
}

/// `sordini sim shrink`
#[derive(Args, Debug)]
pub struct ShrinkArgs {
    /// Scenario file, or `swarm` for the seed's random scenario
    file: PathBuf,
    /// Seed [default: the first that fails]
    #[arg(long)]
    seed: Option<u64>,
    /// Write an HTML timeline of the minimized run
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Time limit; the smallest scenario found by then is printed
    #[arg(long, value_parser = duration, default_value = "60s")]
    time: Duration,
}

/// `sordini sim list`
#[derive(Args, Debug)]
pub struct ListArgs {
    /// Show only these entries
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Print how often the swarm draws each pair of features, and the rare and empty pairs
    #[arg(long)]
    pairs: bool,
    /// Seeds whose scenarios --pairs counts, FROM..TO (TO is exclusive); none is run
    #[arg(long, default_value = "0..20000", requires = "pairs")]
    seeds: Seeds,
}

/// `sordini sim check-determinism`
#[derive(Args, Debug)]
pub struct DeterminismArgs {
    /// Scenario file, or `swarm` for random scenarios
    #[arg(default_value = "swarm")]
    file: PathBuf,
    /// Seed range, FROM..TO (TO is exclusive)
    #[arg(long, default_value = "0..20")]
    seeds: Seeds,
    /// Number of seeds compared in parallel
    #[arg(long, default_value_t = 1, value_parser = jobs)]
    jobs: usize,
}

/// `sordini sim nightly`
#[derive(Args, Debug)]
pub struct NightlyArgs {
    /// Duration of the swarm, such as 60s or 2h; the other steps take a few minutes
    #[arg(long, value_parser = duration, default_value = "2h")]
    time: Duration,
    /// Scenario directory
    #[arg(long, default_value = "scenarios")]
    folder: PathBuf,
    /// First seed of the swarm [default: derived from the clock]
    #[arg(long, value_parser = clap::value_parser!(u64).range(..u64::MAX))]
    from: Option<u64>,
    /// Write the swarm's statistics to FILE, adding to earlier results of the same build
    #[arg(long, value_name = "FILE")]
    evidence: Option<PathBuf>,
    /// Number of seeds for the determinism check
    #[arg(long, default_value_t = 20)]
    twice: u64,
    /// Number of parallel runs
    #[arg(long, default_value_t = 1, value_parser = jobs)]
    jobs: usize,
}

/// `sordini sim mutants`
#[cfg(feature = "mutants")]
#[derive(Args, Debug)]
pub struct MutantsArgs {
    /// Mutant IDs [default: all]
    ids: Vec<String>,
    /// Seed range of each search, FROM..TO (TO is exclusive)
    #[arg(long, default_value = "0..1000000")]
    seeds: Seeds,
    /// Time limit of each search
    #[arg(long, value_parser = duration, default_value = "60s")]
    time: Duration,
    /// Number of searches per mutant, each from a different first seed
    #[arg(long, default_value_t = 5)]
    bases: u64,
    /// Run only each mutant's own scenario, not the swarm
    #[arg(long)]
    scripts: bool,
    /// Run only the swarm, not each mutant's own scenario
    #[arg(long, conflicts_with = "scripts")]
    swarm: bool,
    /// End a search after so many seeds that reach its mutant
    #[arg(long, value_name = "N")]
    reruns: Option<u64>,
    /// Fail only if less than this share of the searches finds its mutant. Each scenario must
    /// still find its own
    #[arg(long, value_name = "PERCENT", default_value_t = 100)]
    #[arg(value_parser = clap::value_parser!(u8).range(..=100))]
    min_found: u8,
    /// Number of mutants that are tried in parallel
    #[arg(long, default_value_t = 1, value_parser = jobs)]
    jobs: usize,
    /// Keep the runs without a mutant in this file, and reuse those of the same build
    #[arg(long, value_name = "FILE")]
    baseline: Option<PathBuf>,
    /// Directory of the mutants' scenarios
    #[arg(long, default_value = "scenarios/mutants")]
    folder: PathBuf,
    /// Write the results as Markdown
    #[arg(long, value_name = "FILE")]
    evidence: Option<PathBuf>,
}

/// Seeds from and below.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seeds {
    from: u64,
    to: u64,
}

impl FromStr for Seeds {
    type Err = String;
    fn from_str(text: &str) -> Result<Seeds, String> {
        let parsed = text
            .split_once("..")
            .and_then(|(from, to)| Some(Seeds { from: from.parse().ok()?, to: to.parse().ok()? }));
        let parsed = parsed.filter(|seeds| seeds.from < seeds.to);
        parsed.ok_or_else(|| format!("expected seeds such as 0..1000, got {text}"))
    }
}

fn duration(text: &str) -> Result<Duration, String> {
    let expected = || format!("expected a time such as 500ms, 60s, 10m or 2h, got {text}");
    let unit = text.find(|c: char| c.is_ascii_alphabetic()).ok_or_else(expected)?;
    let (number, unit) = text.split_at(unit);
    let number: u64 = number.parse().map_err(|_| expected())?;
    let ms = match unit {
        "ms" => 1,
        "s" => 1000,
        "m" => 60_000,
        "h" => 3_600_000,
        _ => return Err(expected()),
    };
    Ok(Duration::from_millis(number.saturating_mul(ms)))
}

/// 0 runs one job, as in earlier releases.
fn jobs(text: &str) -> Result<usize, &'static str> {
    text.parse().map(|jobs: usize| jobs.max(1)).map_err(|_| "expected a number")
}

/// What the first Ctrl-C is told.
const INTERRUPTED: &str = "interrupted: finishing the current runs; press Ctrl-C again to abort";

/// What a command came to.
pub enum Verdict {
    /// Everything held.
    Held,
    /// Something did not; it was told.
    Failed,
}

/// Whether something did not hold, for a reader who leaves before the command is over.
static FAILED: AtomicBool = AtomicBool::new(false);

/// Tells what did not hold.
fn failed(what: impl Display) -> Result<Verdict> {
    FAILED.store(true, Ordering::Relaxed);
    print(&format!("FAILED {what}\n"))?;
    Ok(Verdict::Failed)
}

/// Runs the command; the exit code says what it came to.
pub fn run(command: &SimCommand) -> ExitCode {
    match verdict(command) {
        Ok(Verdict::Held) => ExitCode::from(interrupt::came().unwrap_or(0)),
        Ok(Verdict::Failed) => ExitCode::from(1),
        Err(error) if crate::output::reader_left(&error) => {
            ExitCode::from(u8::from(FAILED.load(Ordering::Relaxed)))
        }
        Err(error) => {
            eprintln!("sordini: {}", crate::output::story(&error));
            ExitCode::from(2)
        }
    }
}

fn verdict(command: &SimCommand) -> Result<Verdict> {
    if let Some(id) = mutant() {
        activate(&id)?;
    }
    hang::report(command);
    match command {
        SimCommand::Run(args) => run::run(args),
        SimCommand::Swarm(args) => swarm::run(args),
        SimCommand::Replay(args) => replay::run(args),
        SimCommand::Shrink(args) => shrink::run(args),
        SimCommand::Requests(args) => requests::run(args),
        SimCommand::List(args) => list::run(args),
        SimCommand::CheckDeterminism(args) => determinism::run(args),
        SimCommand::Cost(args) => baseline::run(args),
        SimCommand::Nightly(args) => nightly::run(args),
        #[cfg(feature = "mutants")]
        SimCommand::Mutants(args) => mutants::run(args),
        #[cfg(feature = "mutants")]
        SimCommand::Hunt(args) => hunt::run(args),
    }
}

/// The planted bug that runs are to have, if any.
fn mutant() -> Option<String> {
    std::env::var("SORDINI_MUTANT").ok()
}

#[cfg(feature = "mutants")]
fn activate(id: &str) -> Result<()> {
    let known: Vec<&str> = sordini_mutant::MUTANTS.iter().map(|mutant| mutant.id).collect();
    anyhow::ensure!(
        sordini_mutant::activate(Some(id)),
        "SORDINI_MUTANT: expected one of {}, got {id}",
        known.join(", ")
    );
    Ok(())
}

#[cfg(not(feature = "mutants"))]
fn activate(id: &str) -> Result<()> {
    anyhow::bail!("SORDINI_MUTANT={id}: this build has no mutants; build with --features mutants")
}

/// The name of the scenario that a seed draws, where a file could be named.
const SWARM: &str = "swarm";

/// The scenario and the seed that are meant by `file` and `seed`.
fn subject(file: &Path, seed: Option<u64>) -> Result<(Arc<Scenario>, u64)> {
    let missing = || anyhow::anyhow!("{}: --seed N is required", file.display());
    if file == Path::new(SWARM) {
        let seed = seed.ok_or_else(missing)?;
        return Ok((Arc::new(draw(seed)), seed));
    }
    let scenario = scenario(file)?;
    let seed = seed.or(scenario.seed).ok_or_else(missing)?;
    Ok((scenario, seed))
}

/// The scenario in a file.
fn scenario(file: &Path) -> Result<Arc<Scenario>> {
    let text = sordini_client::text::read(file).map_err(|e| {
        anyhow::anyhow!("{}: cannot read the scenario: {}", file.display(), e.root_cause())
    })?;
    let text = sordini_client::text::with_line_feeds(&text);
    let scenario = Scenario::parse(&file.display().to_string(), &text)?;
    scenario.warnings.iter().for_each(|warning| eprintln!("sordini: warning: {warning}"));
    Ok(Arc::new(scenario))
}

/// Writes a page that explains a run.
fn write_page(file: &Path, page: &str) -> Result<()> {
    std::fs::write(file, page)
        .with_context(|| format!("cannot write {}; pass a writable path to --html", file.display()))
}

/// The same scenario on an image, if there is one.
fn on(scenario: Arc<Scenario>, image: Option<&image::Opened>) -> Result<Arc<Scenario>> {
    let Some(image) = image else { return Ok(scenario) };
    // Pages and evidence of this run can show the contents of a real data directory.
    crate::private::restrict_umask();
    Ok(Arc::new(Scenario::clone(&scenario).on(Arc::clone(&image.image))?))
}

/// The command that repeats a run, for a shell.
fn repeat(file: &Path, seed: u64, image: Option<&Path>) -> String {
    let image = image.map_or(String::new(), |dir| format!(" --image {}", quoted(dir)));
    format!("{}sordini sim replay {} --seed {seed}{image}", planted(), quoted(file))
}

/// The planted bug that runs have, as the front of a command.
fn planted() -> String {
    mutant().map_or(String::new(), |id| format!("SORDINI_MUTANT={id} "))
}

/// A path as a shell takes it for one word.
fn quoted(path: &Path) -> String {
    let path = path.display().to_string();
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-+,:@%=".contains(c);
    if path.chars().all(plain) { path } else { format!("'{}'", path.replace('\'', r"'\''")) }
}

const RUN_EXAMPLES: &str = "\
Examples:
  sordini sim run scenarios/storage/power_loss.toml        all of the scenario's seeds
  sordini sim run scenarios --jobs 2                       every scenario in a directory
  sordini sim run scenarios/storage/power_loss.toml --image /var/lib/sordini";
const SWARM_EXAMPLES: &str = "\
Examples:
  sordini sim swarm --time 60s --jobs 2
  sordini sim swarm --seeds 0..10000 --marks
  sordini sim swarm --seeds 0..200 --cost                  costs, and how near their bounds";
const REPLAY_EXAMPLES: &str = "\
Examples:
  sordini sim replay swarm --seed 7 --log                  print every event
  sordini sim replay scenarios/storage/power_loss.toml --seed 3 --html run.html
  sordini sim replay /var/tmp/trace --html trace.html      replay a recording
  sordini sim replay node1 node2 node3 --html cluster.html one timeline of several";
const SHRINK_EXAMPLES: &str = "\
Examples:
  sordini sim shrink swarm --seed 7 > small.toml
  sordini sim shrink small.toml --html small.html";
const LIST_EXAMPLES: &str = "\
Examples:
  sordini sim list
  sordini sim list peer_link produce
  sordini sim list --pairs --seeds 0..2000 tiering";
const DETERMINISM_EXAMPLES: &str = "\
Examples:
  sordini sim check-determinism --seeds 0..100";
const NIGHTLY_EXAMPLES: &str = "\
Examples:
  sordini sim nightly --time 2h --jobs 2";
#[cfg(feature = "mutants")]
const MUTANTS_EXAMPLES: &str = "\
Examples:
  sordini sim mutants S01 --scripts
  sordini sim mutants --bases 5 --time 120s
  sordini sim mutants --bases 1 --seeds 0..400 --reruns 10 --time 1h --min-found 30 --jobs 2
  sordini sim mutants X01 --bases 1 --seeds 0..1500 --time 1h --baseline runs.jsonl";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_and_times_are_read_or_refused_with_what_was_expected() {
        assert_eq!("3..9".parse(), Ok(Seeds { from: 3, to: 9 }));
        assert!("9..3".parse::<Seeds>().unwrap_err().contains("expected seeds such as"));
        assert_eq!(duration("90s"), Ok(Duration::from_secs(90)));
        assert!(duration("90").unwrap_err().contains("expected a time such as"));
    }

    #[test]
    fn the_command_that_repeats_a_run_can_be_pasted() {
        let again = repeat(Path::new("a b/it's.toml"), 7, Some(Path::new("data")));
        assert_eq!(again, r"sordini sim replay 'a b/it'\''s.toml' --seed 7 --image data");
    }
}
