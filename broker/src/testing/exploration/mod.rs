//! Seeded exploration: reruns a test under drawn faults, and shrinks the schedule that breaks it.
//!
//! [`Exploration`] connects the pure parts, `schedule` and `search`, with the brokers of each run.
//! The HTTP API and [`explore`] both drive it.

mod faults_file;
mod in_process;
mod moments;
mod outcome;
mod schedule;
mod search;

pub use faults_file::parse_faults;
pub use in_process::explore;
pub use outcome::{Failure, Outcome, Verdict};
pub use schedule::schedule;

use super::{Fault, Report, TestBroker};
use anyhow::{Result, bail, ensure};
use search::{End, Search, Subset};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// The most brokers of one run. Their histories are kept until its result is known.
const BROKERS_MAX: usize = 100;

/// A search for faults that make a test fail.
///
/// For each run, [`attach`](Self::attach) the test's brokers, run the test, and pass its result to
/// [`finish_run`](Self::finish_run). [`Exploration::run`] does that for a test with one broker.
pub struct Exploration {
    seeds: RangeInclusive<u64>,
    /// The faults of a file, which replace those of the seed.
    given: Option<Vec<Fault>>,
    search: Search,
    /// The brokers of the current run.
    brokers: Vec<Attached>,
    /// Whether any run has had a broker.
    had_broker: bool,
    outcome: Outcome,
    is_done: bool,
}

struct Attached {
    broker: Arc<TestBroker>,
    /// For each injected fault, its number on the broker and its index in the schedule.
    faults: Vec<(u64, usize)>,
    /// Its report, if it had to be taken before the result was known.
    report: Option<Report>,
}

impl Attached {
    /// The indices of the faults that have fired.
    fn fired(&self) -> Subset {
        let all = self.broker.faults().ever();
        let has_fired = |number| all.iter().any(|(n, _, hits)| *n == number && *hits > 0);
        self.faults.iter().filter(|(n, _)| has_fired(*n)).map(|(_, index)| *index).collect()
    }
}

impl Exploration {
    /// Runs each seed until one fails, and shrinks that one.
    pub fn seeds(seeds: RangeInclusive<u64>) -> Result<Exploration> {
        ensure!(!seeds.is_empty(), "an exploration needs at least one seed");
        Ok(Exploration::new(seeds, None).shrink(true))
    }

    /// One run with the faults in the text of a faults file.
    pub fn replay(faults_file: &str) -> Result<Exploration> {
        Ok(Exploration::new(0..=0, Some(parse_faults(faults_file)?)))
    }

    fn new(seeds: RangeInclusive<u64>, given: Option<Vec<Fault>>) -> Exploration {
        Exploration {
            search: Search::new(seeds.clone(), false),
            seeds,
            given,
            brokers: Vec::new(),
            had_broker: false,
            outcome: Outcome::default(),
            is_done: false,
        }
    }

    /// Sets, before the first run, whether a failing schedule is shrunk and rerun.
    pub fn shrink(self, shrinks: bool) -> Exploration {
        Exploration { search: Search::new(self.seeds.clone(), shrinks), ..self }
    }

    /// Names the test in the outcome.
    pub fn name(mut self, name: impl Into<String>) -> Exploration {
        self.outcome.name = Some(name.into());
        self
    }

    /// The current run in words, such as `seed 3 of 50`.
    pub fn progress(&self) -> String {
        match (&self.given, self.search.current()) {
            (None, Ok(run)) => self.search.progress(&format!("seed {}", run.seed)),
            _ => self.search.progress("the faults file"),
        }
    }

    fn schedule(&self, seed: u64) -> Vec<Fault> {
        self.given.clone().unwrap_or_else(|| schedule::draw(seed))
    }

    /// Injects the current run's faults into a broker, except drawn ones that need more nodes.
    pub fn attach(&mut self, broker: Arc<TestBroker>) -> Result<()> {
        let (Ok(run), false) = (self.search.current(), self.is_done) else {
            bail!("the exploration is done; create a new one");
        };
        ensure!(
            self.brokers.len() < BROKERS_MAX,
            "this run has {BROKERS_MAX} brokers already; send its result first"
        );
        let nodes = broker.nodes().len();
        let mut faults = Vec::new();
        for (index, fault) in self.schedule(run.seed).into_iter().enumerate() {
            let is_chosen = run.subset.as_ref().is_none_or(|subset| subset.contains(&index));
            if is_chosen && (self.given.is_some() || schedule::fits(&fault, nodes)) {
                faults.push((broker.faults().inject(fault)?, index));
            }
        }
        self.brokers.push(Attached { broker, faults, report: None });
        self.had_broker = true;
        Ok(())
    }

    /// Takes the report of an attached broker that will stop before the run's result is known.
    pub fn keep_report(&mut self, broker: &Arc<TestBroker>) {
        for attached in self.brokers.iter_mut().filter(|a| Arc::ptr_eq(&a.broker, broker)) {
            attached.report = Some(broker.report());
        }
    }

    /// Takes the result of the current run: nothing, or the test's failure message. Returns the
    /// outcome, or `None` if the test must run again.
    pub fn finish_run(&mut self, result: Result<(), String>) -> Option<&Outcome> {
        if !self.is_done {
            self.record(result);
        }
        self.is_done.then_some(&self.outcome)
    }

    fn record(&mut self, result: Result<(), String>) {
        let brokers = std::mem::take(&mut self.brokers);
        let fired: BTreeSet<usize> = brokers.iter().flat_map(Attached::fired).collect();
        self.outcome.runs += 1;
        self.outcome.fired += fired.len() as u64;
        self.search.record(result.is_ok(), fired.into_iter().collect());
        if let Err(message) = result {
            self.outcome.failure = failure(message, brokers);
        }
        let has_faults = self.given.as_ref().is_none_or(|faults| !faults.is_empty());
        self.outcome.verdict = match self.search.current().map_err(End::clone) {
            _ if !self.had_broker => Verdict::NoBroker,
            Ok(_) => return,
            Err(End::Passed) if self.outcome.fired == 0 && has_faults => Verdict::NoFaultFired,
            Err(End::Passed) => Verdict::Passed,
            Err(End::Failed { seed, faults, reproduced, reruns }) => {
                let schedule = self.schedule(seed);
                self.outcome.seed = self.given.is_none().then_some(seed);
                self.outcome.faults = faults.iter().map(|at| schedule[*at].clone()).collect();
                (self.outcome.reproduced, self.outcome.reruns) = (reproduced, reruns);
                if faults.is_empty() { Verdict::FailsWithoutFaults } else { Verdict::Failed }
            }
        };
        self.is_done = true;
    }
}

/// What the brokers of a failing run show.
fn failure(message: String, brokers: Vec<Attached>) -> Failure {
    let shown = brokers.iter().position(|attached| !attached.fired().is_empty()).unwrap_or(0);
    let mut failure = Failure { message, ..Failure::default() };
    for (index, Attached { broker, report, .. }) in brokers.into_iter().enumerate() {
        let report = report.unwrap_or_else(|| broker.report());
        failure.reports.push(report.to_string());
        if index == shown {
            failure.timeline = broker.timeline_of(&report);
            failure.report = Some(report);
        }
    }
    failure
}
