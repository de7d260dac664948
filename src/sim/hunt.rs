//! One search of `sordini sim mutants` for a failing seed, in a process of its own.
//!
//! A mutant can make the broker loop within a turn, which only the end of the process stops. That
//! counts as a kill, and the parent goes on with the next search.

use super::{Seeds, Verdict, duration, subject};
use crate::cpu;
use crate::output::print_or_stop as print;
use anyhow::{Context, Result};
use clap::Args;
use serde::{Deserialize, Serialize};
use sordini_sim::run::{Watch, run as run_one};
use sordini_sim::watchdog::Hang;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, UNIX_EPOCH};

/// `sordini sim hunt`
#[derive(Args, Debug)]
pub struct HuntArgs {
    /// The scenario: a TOML file, or `swarm`
    file: PathBuf,
    /// Which seeds, FROM..TO; TO is not included
    seeds: Seeds,
    /// Stop after so much CPU time
    #[arg(value_parser = duration)]
    time: Option<Duration>,
}

/// The last run of a search. `sim/mutation` reads it too.
#[derive(Serialize, Deserialize)]
pub struct Run {
    /// Its seed.
    pub seed: u64,
    /// The check that failed.
    pub check: Option<String>,
    /// Its events.
    pub events: u64,
    /// The hash of its trace.
    pub trace: u64,
    /// CPU seconds of the search.
    pub cpu_s: f64,
    /// The mutants that the search has reached.
    pub reached: Vec<String>,
    /// See [`build`].
    pub build: u64,
}

/// Identifies this build, by the modification time of its program.
pub fn build() -> Result<u64> {
    let modified = std::fs::metadata(sordini_broker::process::executable()?)?.modified()?;
    Ok(modified.duration_since(UNIX_EPOCH)?.as_secs())
}

/// Runs at least one seed in a child process, until one fails.
pub fn hunt(mutant: Option<&str>, file: &Path, seeds: Range<u64>) -> Result<Run> {
    let program = sordini_broker::process::executable().context("cannot start a second process")?;
    let out = Command::new(program)
        .args(["sim", "hunt", "--"])
        .arg(file)
        .arg(format!("{seeds:?}"))
        .env_remove("SORDINI_MUTANT")
        .envs(mutant.map(|id| ("SORDINI_MUTANT", id)))
        .stderr(Stdio::inherit())
        .output()
        .context("cannot start a second process")?;
    serde_json::from_slice(&out.stdout).with_context(|| {
        let (file, mutant) = (file.display(), mutant.unwrap_or("no mutant"));
        format!("seeds {seeds:?} of {file} with {mutant} ended with {}", out.status)
    })
}

/// The child's side: prints the last [`Run`] as JSON.
pub fn run(args: &HuntArgs) -> Result<Verdict> {
    let begun = Instant::now();
    // A panic of the broker is a result like any other.
    std::panic::set_hook(Box::new(|_| {}));
    for seed in args.seeds.from..args.seeds.to {
        let (scenario, _) = subject(&args.file, Some(seed))?;
        let outcome = run_one(&scenario, seed, Watch::default());
        let used = cpu::used(std::process::id()).unwrap_or_else(|| begun.elapsed());
        let check = outcome.failure.map(|failure| failure.check);
        if check.is_some() || seed + 1 == args.seeds.to || args.time.is_some_and(|t| used > t) {
            return report(seed, check, (outcome.report.events, outcome.report.hash), used);
        }
    }
    Ok(Verdict::Held)
}

/// Prints a stuck run as a failed [`Run`].
pub fn report_hang(hang: &Hang) {
    let used = cpu::used(std::process::id()).unwrap_or_default();
    drop(report(hang.seed.unwrap_or_default(), Some(hang.failure.check), (hang.events, 0), used));
}

fn report(
    seed: u64,
    check: Option<&str>,
    (events, trace): (u64, u64),
    used: Duration,
) -> Result<Verdict> {
    let reached = sordini_mutant::reached().map(|mutant| mutant.id.to_owned()).collect();
    let (check, cpu_s) = (check.map(str::to_owned), used.as_secs_f64());
    let run = Run { seed, check, events, trace, cpu_s, reached, build: build()? };
    print(&serde_json::to_string(&run)?)?;
    Ok(if run.check.is_some() { Verdict::Failed } else { Verdict::Held })
}
