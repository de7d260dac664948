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
use std::time::{Duration, Instant};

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

/// A failing run.
#[derive(Serialize, Deserialize)]
pub struct Kill {
    /// Its seed.
    pub seed: u64,
    /// The check that failed.
    pub check: String,
    /// Its events.
    pub events: u64,
    /// CPU time of the search.
    pub after: Duration,
}

/// Runs seeds in a child process until one fails, or it has used so much CPU time.
pub fn hunt(
    mutant: Option<&str>,
    file: &Path,
    seeds: Range<u64>,
    time: Option<Duration>,
) -> Result<Option<Kill>> {
    if seeds.is_empty() {
        return Ok(None);
    }
    let program = sordini_broker::process::executable().context("cannot start a second process")?;
    let out = Command::new(program)
        .args(["sim", "hunt", "--"])
        .arg(file)
        .arg(format!("{seeds:?}"))
        .args(time.map(|time| format!("{}ms", time.as_millis())))
        .env_remove("SORDINI_MUTANT")
        .envs(mutant.map(|id| ("SORDINI_MUTANT", id)))
        .stderr(Stdio::inherit())
        .output()
        .context("cannot start a second process")?;
    if out.status.success() {
        return Ok(None);
    }
    serde_json::from_slice(&out.stdout).with_context(|| {
        let (file, mutant) = (file.display(), mutant.unwrap_or("no mutant"));
        format!("seeds {seeds:?} of {file} with {mutant} ended with {}", out.status)
    })
}

/// The child's side: prints the first [`Kill`] as JSON.
pub fn run(args: &HuntArgs) -> Result<Verdict> {
    let begun = Instant::now();
    // A panic of the broker is a result like any other.
    std::panic::set_hook(Box::new(|_| {}));
    for seed in args.seeds.from..args.seeds.to {
        let (scenario, _) = subject(&args.file, Some(seed))?;
        let outcome = run_one(&scenario, seed, Watch::default());
        if let Some(failure) = outcome.failure {
            return report(seed, failure.check, outcome.report.events);
        }
        let used = cpu::used(std::process::id()).unwrap_or_else(|| begun.elapsed());
        if args.time.is_some_and(|time| used > time) {
            break;
        }
    }
    Ok(Verdict::Held)
}

/// Prints a stuck run as a [`Kill`].
pub fn report_hang(hang: &Hang) {
    drop(report(hang.seed.unwrap_or_default(), hang.failure.check, hang.events));
}

fn report(seed: u64, check: &str, events: u64) -> Result<Verdict> {
    let after = cpu::used(std::process::id()).unwrap_or_default();
    print(&serde_json::to_string(&Kill { seed, check: check.to_owned(), events, after })?)?;
    Ok(Verdict::Failed)
}
