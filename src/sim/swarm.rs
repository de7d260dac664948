//! `sordini sim swarm`: a scenario for each seed, on as many threads as wanted.

use super::summary::Summary;
use super::{INTERRUPTED, SWARM, Seeds, SwarmArgs, Verdict, repeat};
use crate::interrupt;
use crate::output::{Progress, print_or_stop as print};
use anyhow::{Result, bail};
use sordini_sim::run::{Outcome, Report, Watch, run as run_one, words};
use sordini_sim::scenario::{FIRST_CLUSTER, Scenario, draw};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

/// In so many runs, every check must have judged something.
pub(super) const CAMPAIGN_RUNS: u64 = 500;
/// Higher bits of a seed force a feature, and so leave out what conflicts with it.
const FIRST_FORCED: u64 = 1 << 58;

/// Runs the command.
pub fn run(args: &SwarmArgs) -> Result<Verdict> {
    let (failed, _) = hunt(args)?;
    Ok(if failed { Verdict::Failed } else { Verdict::Held })
}

/// Runs the swarm and tells what it came to; whether a seed failed.
pub fn hunt(args: &SwarmArgs) -> Result<(bool, Summary)> {
    let mut summary = Summary::begin();
    let file = Path::new(SWARM);
    let first = if args.clusters { FIRST_CLUSTER } else { 0 };
    let seeds = Seeds { from: first + args.seeds.from, to: first + args.seeds.to };
    let crew = Workers {
        file,
        image: None,
        seeds,
        time: args.time,
        jobs: args.jobs,
        keep_going: args.keep_going,
    };
    let mut failed = crew.work(&|seed| Arc::new(draw(seed)), &mut summary)?;
    let report = summary.report();
    if report.runs == 0 && !failed && interrupt::came().is_none() {
        bail!("no seed was run: pass a longer --time, or more --seeds");
    }
    let idle = sordini_sim::check::idle(&report.looks, seeds.from >= FIRST_CLUSTER);
    let is_whole_draw = seeds.from % FIRST_CLUSTER < FIRST_FORCED;
    if report.runs >= CAMPAIGN_RUNS && !idle.is_empty() && is_whole_draw {
        failed = true;
        let (checks, runs) = (idle.join(", "), report.runs);
        super::failed(format_args!("harness: {checks} checked nothing in {runs} runs"))?;
    }
    let verdict = if failed { Verdict::Failed } else { Verdict::Held };
    if args.cost {
        print(&super::cost::show(&summary.report().costs))?;
    }
    print(&summary.show(&verdict, args.marks))?;
    Ok((failed, summary))
}

/// Threads that take seed after seed.
pub struct Workers<'a> {
    /// What is run, as a command would name it.
    pub file: &'a Path,
    /// The data directory that runs begin on, as a command would name it.
    pub image: Option<&'a Path>,
    /// Which seeds.
    pub seeds: Seeds,
    /// How long at most.
    pub time: Option<Duration>,
    /// How many threads.
    pub jobs: usize,
    /// Whether the remaining seeds run after a failure.
    pub keep_going: bool,
}

impl Workers<'_> {
    /// Runs seeds until the time is over, all have run, one fails, or somebody interrupts. Says whether one did; it is told with the command
    /// that repeats it.
    pub fn work(
        &self,
        scenario: &(dyn Fn(u64) -> Arc<Scenario> + Sync),
        summary: &mut Summary,
    ) -> Result<bool> {
        self.report_each(scenario, &mut |_, report| summary.add(report))
    }

    /// The same, with each seed's report for `hear`.
    pub fn report_each(
        &self,
        scenario: &(dyn Fn(u64) -> Arc<Scenario> + Sync),
        hear: &mut dyn FnMut(u64, &Report),
    ) -> Result<bool> {
        let mut failed = false;
        self.each(scenario, &mut |seed, outcome| {
            hear(seed, &outcome.report);
            if let Some(failure) = outcome.failure {
                failed = true;
                let (at, again) = (failure.at / 1_000_000, repeat(self.file, seed, self.image));
                super::failed(format_args!(
                    "seed {seed} at {at} ms: {failure}\n  reproduce: {again}"
                ))?;
            }
            Ok(!failed || self.keep_going)
        })?;
        Ok(failed)
    }

    /// Runs seeds until the time is over, all have run, `hear` has enough of them, or somebody
    /// interrupts.
    fn each(
        &self,
        scenario: &(dyn Fn(u64) -> Arc<Scenario> + Sync),
        hear: &mut dyn FnMut(u64, Outcome) -> Result<bool>,
    ) -> Result<()> {
        let (next, stop) = (AtomicU64::new(self.seeds.from), AtomicBool::new(false));
        interrupt::heed(INTERRUPTED);
        let begun = Instant::now();
        let end = self.time.map(|time| begun + time);
        let mut done = 0;
        let mut progress = match self.time {
            Some(time) => Progress::pieces(time.as_secs(), "s"),
            None => Progress::pieces(self.seeds.to - self.seeds.from, "seeds"),
        };
        let (told, heard) = mpsc::channel::<(u64, Outcome)>();
        // A panic of the broker is a result, told like any other.
        std::panic::set_hook(Box::new(|_| {}));
        let heeded = std::thread::scope(|scope| -> Result<()> {
            for _ in 0..self.jobs {
                let (told, next, stop) = (told.clone(), &next, &stop);
                scope.spawn(move || {
                    while !stop.load(Ordering::Relaxed)
                        && interrupt::came().is_none()
                        && end.is_none_or(|end| Instant::now() < end)
                    {
                        let take = |seed| (seed < self.seeds.to).then(|| seed + 1);
                        let taken = next.try_update(Ordering::Relaxed, Ordering::Relaxed, take);
                        let Ok(seed) = taken else { break };
                        let drawn = catch_unwind(AssertUnwindSafe(|| scenario(seed)));
                        let drawn = drawn.unwrap_or_else(|panic| {
                            eprintln!("sordini: seed {seed} has no scenario: {}", words(&*panic));
                            resume_unwind(panic)
                        });
                        let outcome = run_one(&drawn, seed, Watch::default());
                        if told.send((seed, outcome)).is_err() {
                            break;
                        }
                    }
                });
            }
            drop(told);
            for (seed, outcome) in heard {
                done += 1;
                progress.set(if self.time.is_some() { begun.elapsed().as_secs() } else { done });
                if !progress.aside(|| hear(seed, outcome))? {
                    stop.store(true, Ordering::Relaxed);
                }
            }
            Ok(())
        });
        drop(std::panic::take_hook());
        heeded
    }
}
