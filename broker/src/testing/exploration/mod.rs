//! Seeded exploration: reruns a test under drawn faults, and shrinks the schedule that breaks it.
//!
//! [`Exploration`] connects the pure parts, `schedule` and `search`, with the brokers of each run.
//! The HTTP API and [`explore`] both drive it.

mod faults_file;
mod hidden;
mod in_process;
mod moments;
mod outcome;
mod schedule;
mod search;
mod symptom;

pub use faults_file::parse_faults;
pub use in_process::explore;
pub use outcome::{Failure, Outcome, Verdict};
pub use schedule::schedule;

use super::{Action, Fault, Report, TestBroker};
use anyhow::{Result, bail, ensure};
use hidden::has_surfaced;
use search::{End, Run, Search, Subset};
use sordini_btree::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use symptom::Symptom;

/// The most brokers of one run. Their histories are kept until its result is known.
const BROKERS_MAX: usize = 100;
/// The most distinct failures. Each takes up to 45 runs, and keeps its timeline.
const FAILURES_MAX: usize = 10;

/// A search for faults that make a test fail.
///
/// For each run, [`attach`](Self::attach) the test's brokers, run the test, and pass its result to
/// [`finish_run`](Self::finish_run). [`Exploration::run`] does that for a test with one broker.
pub struct Exploration {
    seeds: RangeInclusive<u64>,
    /// The faults of a file, which replace those of the seed.
    given: Option<Vec<Fault>>,
    transient_only: bool,
    keeps_going: bool,
    search: Search,
    /// The symptoms of the outcome's `failures`.
    known: Vec<Symptom>,
    /// The symptom with all faults of the seed that is being shrunk.
    unshrunk: Symptom,
    /// The last failing run of that seed.
    latest: (Failure, Symptom),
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
            transient_only: false,
            keeps_going: false,
            known: Vec::new(),
            unshrunk: Symptom::default(),
            latest: Default::default(),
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

    /// Sets whether all seeds run although some fail. Each distinct failure is then shrunk, and
    /// listed in the outcome's `failures`.
    pub fn keep_going(self, keeps_going: bool) -> Exploration {
        Exploration { keeps_going, ..self }
    }

    /// Sets, before the first run, whether to leave out the faults that clients do not retry.
    pub fn transient_only(self, transient_only: bool) -> Exploration {
        Exploration { transient_only, ..self }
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
        self.given.clone().unwrap_or_else(|| schedule::draw(seed, self.transient_only))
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

    /// Like [`attach`](Self::attach), for a broker that outlives the run. Its reports leave out
    /// what came before, until [`leave`](Self::leave).
    pub fn join(&mut self, broker: Arc<TestBroker>) -> Result<()> {
        broker.report_from_now();
        self.attach(broker.clone()).inspect_err(|_| broker.report_from_start())
    }

    /// Ends the run on a broker that has joined it: calms the broker, and takes its report.
    pub fn leave(&mut self, broker: &Arc<TestBroker>) -> Result<()> {
        broker.leave_run(|| self.keep_report(broker))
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
        self.finish_run_at(result, None)
    }

    /// Like [`finish_run`](Self::finish_run), with the place of the failure in the test, such as
    /// a file and a line. It tells failures with similar messages apart.
    pub fn finish_run_at(
        &mut self,
        result: Result<(), String>,
        location: Option<String>,
    ) -> Option<&Outcome> {
        if let (Ok(run), false) = (self.search.current(), self.is_done) {
            self.record(&run, result, location);
            self.advance();
        }
        self.is_done.then_some(&self.outcome)
    }

    /// How many runs so far failed only with the error of a request that had failed for good.
    pub fn tolerated(&self) -> u64 {
        self.outcome.tolerated
    }

    fn record(&mut self, run: &Run, result: Result<(), String>, location: Option<String>) {
        let brokers = std::mem::take(&mut self.brokers);
        let fired: BTreeSet<usize> = brokers.iter().flat_map(Attached::fired).collect();
        self.outcome.runs += 1;
        self.outcome.fired += fired.len() as u64;
        let schedule = self.schedule(run.seed);
        let has_surfaced = |message: &str| {
            self.given.is_none() && fired.iter().any(|at| has_surfaced(&schedule[*at], message))
        };
        let mut passed = true;
        match result {
            Ok(()) => {}
            Err(message) if has_surfaced(&message) => self.outcome.tolerated += 1,
            Err(message) => {
                let (failure, symptom) = failure(message, location, brokers);
                // A known failure counts as a pass, so that shrinking leads to the new one.
                match symptom.explained_by(&self.known).filter(|_| !fired.is_empty()) {
                    Some(index) if run.subset.is_none() => {
                        let known = &mut self.outcome.failures[index];
                        known.other_seeds.extend(Some(run.seed).filter(|s| Some(*s) != known.seed));
                    }
                    Some(_) => {}
                    None => {
                        if run.subset.is_none() {
                            self.unshrunk = symptom.clone();
                        }
                        (passed, self.latest) = (false, (failure, symptom));
                    }
                }
            }
        }
        self.search.record(passed, fired.into_iter().collect());
    }

    /// If the search has ended, takes its failure, and ends the exploration or resumes it.
    fn advance(&mut self) {
        let has_faults = self.given.as_ref().is_none_or(|faults| !faults.is_empty());
        self.outcome.verdict = match self.search.current().map_err(End::clone) {
            _ if !self.had_broker => Verdict::NoBroker,
            Ok(_) => return,
            Err(End::Passed) if self.outcome.fired == 0 && has_faults => Verdict::NoFaultFired,
            Err(End::Passed) => Verdict::Passed,
            Err(End::Failed { seed, faults, reproduced, reruns }) => {
                let (schedule, (failure, symptom)) =
                    (self.schedule(seed), std::mem::take(&mut self.latest));
                let verdict =
                    if faults.is_empty() { Verdict::FailsWithoutFaults } else { Verdict::Failed };
                self.known.push(symptom);
                self.outcome.failures.push(Outcome {
                    verdict,
                    name: self.outcome.name.clone(),
                    seed: self.given.is_none().then_some(seed),
                    faults: faults.iter().map(|at| schedule[*at].clone()).collect(),
                    reproduced,
                    reruns,
                    failure,
                    ..Outcome::default()
                });
                if verdict == Verdict::Failed && self.keeps_going && self.resume(seed) {
                    return;
                }
                verdict
            }
        };
        self.conclude();
    }

    /// Goes on after the failure of `seed`. False if nothing is left to do.
    fn resume(&mut self, seed: u64) -> bool {
        // Shrinking may have led to another failure, and then the seed has two.
        let is_explained = self.unshrunk.explained_by(&self.known).is_some();
        let next = seed.checked_add(is_explained.into());
        let Some(search) = next.and_then(|next| self.search.resumed_at(next)) else { return false };
        if self.known.len() >= FAILURES_MAX {
            self.outcome.stopped_at = next;
            return false;
        }
        self.search = search;
        true
    }

    fn conclude(&mut self) {
        self.is_done = true;
        let Outcome { runs, fired, tolerated, stopped_at, .. } = self.outcome;
        let mut failures = std::mem::take(&mut self.outcome.failures);
        match failures.first().cloned() {
            Some(first) => {
                failures.retain(|_| self.keeps_going);
                self.outcome = Outcome { runs, fired, tolerated, stopped_at, failures, ..first };
            }
            None => self.outcome.failure = std::mem::take(&mut self.latest).0,
        }
    }
}

impl TestBroker {
    /// Calms a broker that has joined an exploration's run, and calls `report` while reports
    /// still cover only that run. [`Exploration::leave`] does this.
    pub fn leave_run(&self, report: impl FnOnce()) -> Result<()> {
        let calmed = self.perform(&Action::Calm {});
        report();
        self.report_from_start();
        calmed.map(drop)
    }
}

/// What the brokers of a failing run show.
fn failure(message: String, location: Option<String>, all: Vec<Attached>) -> (Failure, Symptom) {
    let shown = all.iter().position(|attached| !attached.fired().is_empty()).unwrap_or(0);
    let (mut failure, mut bugs) = (Failure { message, ..Failure::default() }, BTreeSet::new());
    for (index, Attached { broker, report, .. }) in all.into_iter().enumerate() {
        let report = report.unwrap_or_else(|| broker.report());
        bugs.extend(report.bugs.iter().map(|bug| bug.kind));
        failure.reports.push(report.to_string());
        if index == shown {
            failure.timeline = broker.timeline_of(&report);
            failure.report = Some(report);
        }
    }
    let symptom = Symptom::new(&failure.message, location, bugs);
    (failure, symptom)
}
