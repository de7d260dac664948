//! `sordini watch`: whether a running cluster keeps what it acknowledges, and when it is available.
//!
//! Each check has its own threads and connections, so that an outage of one does not stall the
//! others. The verdicts are pure functions of what the threads have noted.

mod judge;
mod meter;
mod offsets;
mod page;
mod ranges;
mod reader;
mod report;
mod run;
mod transactions;
mod workload;
mod writer;

use crate::bench::stage::Stage;
use crate::cli::BrokerArg;
use crate::interrupt;
use crate::output::{count, json_text, print, story};
use anyhow::{Context, Result, bail, ensure};
use clap::{Args, ValueEnum};
use run::LANES_MAX;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

/// `sordini watch`
#[derive(Args, Debug)]
pub struct WatchArgs {
    /// Duration in seconds [default: until Ctrl-C]
    #[arg(long)]
    seconds: Option<f64>,
    /// Number of partitions
    #[arg(long, value_name = "N", default_value_t = 3)]
    partitions: u32,
    /// Replication factor [default: the cluster's default]
    #[arg(long, visible_alias = "replication-factor", value_name = "N")]
    replicas: Option<i16>,
    /// Approximate records per second
    #[arg(long, value_name = "PER_SECOND", default_value_t = 300)]
    rate: u32,
    /// What to verify besides records, separated by commas
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    check: Vec<Check>,
    /// Count an operation as unavailable if it has not succeeded within this time
    #[arg(long, value_name = "SECONDS", default_value = "0.5", value_parser = seconds)]
    stall: Duration,
    /// Fail if an operation is unavailable for longer than this [default: --timeout, if given]
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    max_unavailable: Option<Duration>,
    /// Write a timeline page to this file
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Check {
    /// Transactions are atomic, committed ones stay, and aborted ones are hidden
    Transactions,
    /// A committed offset is neither lost nor rolled back
    Offsets,
    /// Print a summary of the availability windows
    Availability,
    /// All of these
    All,
}

impl WatchArgs {
    fn checks(&self, check: Check) -> bool {
        self.check.contains(&check) || self.check.contains(&Check::All)
    }
}

fn seconds(text: &str) -> Result<Duration> {
    let seconds = text.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    seconds.filter(|seconds| !seconds.is_zero()).context("expected a number of seconds above 0")
}

/// The cluster does not keep what it acknowledges.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Broken(String);

/// Runs the command.
pub fn run(args: &WatchArgs) -> Result<()> {
    ensure!(args.partitions > 0 && args.rate > 0, "--partitions and --rate must be at least 1");
    ensure!(args.seconds.is_none_or(|seconds| seconds > 0.0), "expected --seconds above 0");
    let write_page = |text: &str| match &args.html {
        Some(path) => {
            fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
        }
        None => Ok(()),
    };
    // A bad path must not cost a whole run.
    write_page("")?;
    interrupt::heed("verifying all records; press Ctrl-C again to exit now");
    let create = |name, partitions: u32| {
        Stage::set(&args.broker, name, 1, (partitions as i32, args.replicas.unwrap_or(-1)), &[])
    };
    let mut stages = vec![create("watch", args.partitions)?];
    if args.checks(Check::Transactions) {
        match create("watch-transactions", args.partitions.min(LANES_MAX as u32)) {
            Ok(stage) => stages.push(stage),
            Err(error) => {
                let _ = stages.remove(0).strike(); // the first error says more
                return Err(error);
            }
        }
    }
    let (topic, entry) = (&stages[0].topics[0], &stages[0].broker);
    let partitions = count(args.partitions.into(), "partition");
    eprintln!("watching {partitions} of {} at {entry}", topic.name);
    let mut report = workload::run(args, topic, stages.get(1).map(|stage| &stage.topics[0]))?;
    match (args.max_unavailable, args.broker.given_timeout()) {
        (Some(limit), _) => report.limit_windows(limit, "--max-unavailable"),
        (None, Some(timeout)) => report.limit_windows(timeout.max(args.stall), "--timeout"),
        (None, None) => {
            if let Some(longest) = report.longest_window() {
                eprintln!(
                    "warning: an outage of {:.1} s was not judged; set --max-unavailable to fail \
                     on one",
                    longest.as_secs_f64()
                );
            }
        }
    }
    let page = write_page(&page::render(&report, &entry.to_string()));
    // A failed write must not hide the verdict.
    let printed = args.json.then(|| print(&json_text(report.to_json())));

    let kept = match &stages[..] {
        [_, second] => format!("the topics {} and {} are kept", topic.name, second.topics[0].name),
        _ => format!("the topic {} is kept", topic.name),
    };
    if !report.violations.is_empty() {
        let errors = report.errors.iter().chain(page.as_ref().err()).map(story);
        let lines = report.violations.iter().cloned().chain(errors);
        let lines: String = lines.map(|line| format!("\n  {line}")).collect();
        let what =
            format!("{} acknowledged, but verification failed", count(report.records, "record"));
        return Err(Broken(format!("{what}; {kept}:{lines}")).into());
    }
    if let Some(error) = report.errors.first() {
        bail!("{}; {kept}", story(error));
    }
    stages.into_iter().try_for_each(Stage::strike)?;
    let mut lines = report.summary();
    if args.checks(Check::Availability) {
        lines.extend(report.availability());
    }
    printed.unwrap_or_else(|| print(&(lines.join("\n") + "\n")))?;
    page
}
