//! What an exploration found, as data and in words.

use super::faults_file::{describe, format_faults};
use crate::testing::{Fault, Report};
use serde::Serialize;
use std::fmt;

/// How much of a test's failure message the text repeats.
const MESSAGE_CHARS_MAX: usize = 4000;
const SEEDS_SHOWN_MAX: usize = 20;

/// How an exploration ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// Every run passed, and faults fired.
    #[default]
    Passed,
    /// The test fails with the outcome's faults.
    Failed,
    /// The test failed in a run in which no fault fired.
    FailsWithoutFaults,
    /// The test created no broker that belongs to the exploration.
    NoBroker,
    /// Every run passed, but no fault fired, so nothing was tested.
    NoFaultFired,
}

/// The result of an exploration. It displays as everything that a failing test should print.
#[derive(Clone, Debug, Default, Serialize)]
#[must_use = "check it, for example with assert_passed"]
pub struct Outcome {
    /// How it ended.
    pub verdict: Verdict,
    /// The name of the test, if it was given.
    pub name: Option<String>,
    /// How often the test ran.
    pub runs: u64,
    /// How many faults fired, over all runs.
    pub fired: u64,
    /// The seed that failed; `None` for a faults file.
    pub seed: Option<u64>,
    /// The fewest faults with which the test failed.
    pub faults: Vec<Fault>,
    /// How many of the `reruns` with these faults failed.
    pub reproduced: u32,
    /// How often the test was rerun with these faults.
    pub reruns: u32,
    /// What the last failing run showed.
    #[serde(flatten)]
    pub failure: Failure,
    /// How many runs failed only with the error of a request that had failed for good.
    pub tolerated: u64,
    /// With [`keep_going`](super::Exploration::keep_going), each distinct failure. The fields
    /// above repeat the first.
    #[serde(skip)]
    pub failures: Vec<Outcome>,
    /// For one of those, the later seeds that failed in the same way.
    pub other_seeds: Vec<u64>,
    /// The first seed that was not run, if there were too many failures to go on.
    pub stopped_at: Option<u64>,
}

/// What a failing run showed.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Failure {
    /// The test's own message.
    pub message: String,
    /// The report of the first broker on which a fault fired.
    pub report: Option<Report>,
    /// The timeline of that broker, as an HTML page.
    pub timeline: String,
    /// The reports of all brokers, for people.
    #[serde(skip)]
    pub reports: Vec<String>,
}

impl Outcome {
    /// Whether the test withstood the faults.
    pub fn passed(&self) -> bool {
        self.verdict == Verdict::Passed
    }

    /// Panics with the findings and the faults file, unless the test passed.
    #[track_caller]
    pub fn assert_passed(&self) {
        let files = self.failures.iter().zip(1..).map(|(failure, number): (_, u32)| {
            format!("# Failure {number}\n{}", failure.faults_file())
        });
        let files = match self.failures.len() {
            0 | 1 => self.faults_file(),
            _ => files.collect::<Vec<_>>().join("\n"),
        };
        assert!(self.passed(), "{self}\n{files}");
    }

    /// The text of a faults file that replays the failure.
    pub fn faults_file(&self) -> String {
        format_faults(&self.faults)
    }

    fn write_faults(&self, out: &mut fmt::Formatter<'_>, test: &str) -> fmt::Result {
        let source = self.seed.map_or("the faults file".into(), |seed| format!("seed {seed}"));
        let faults = count(self.faults.len() as u64, "fault");
        match self.reruns {
            0 => writeln!(out, "{test} failed with {source}, of which {faults} fired:")?,
            _ => writeln!(out, "{test} failed with {source}, shrunk to {faults}:")?,
        }
        for fault in &self.faults {
            writeln!(out, "  - {}", describe(fault))?;
        }
        if self.reruns > 0 {
            writeln!(out, "Reproduced in {} of {} reruns.", self.reproduced, self.reruns)?;
        }
        if self.reproduced == 0 && self.reruns > 0 {
            writeln!(out, "The failure depends on timing, and the faults may not be its cause.")?;
        }
        if !self.other_seeds.is_empty() {
            let seeds = self.other_seeds.iter().take(SEEDS_SHOWN_MAX).map(u64::to_string);
            let more = if self.other_seeds.len() > SEEDS_SHOWN_MAX { ", ..." } else { "" };
            let seeds = seeds.collect::<Vec<_>>().join(", ");
            writeln!(out, "Other seeds with this failure: {seeds}{more}")?;
        }
        Ok(())
    }

    fn write_failures(&self, out: &mut fmt::Formatter<'_>, test: &str) -> fmt::Result {
        let total = self.failures.len();
        writeln!(out, "{test} has {total} distinct failures.")?;
        if let Some(seed) = self.stopped_at {
            writeln!(out, "No more are listed, so the seeds from {seed} on were not explored.")?;
        }
        let mut failures = self.failures.iter().zip(1..);
        failures.try_for_each(|(failure, number): (_, u32)| {
            write!(out, "\n--- Failure {number} of {total} ---\n{failure}")
        })
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (test, runs) = (self.name.as_deref().unwrap_or("The test"), count(self.runs, "run"));
        if self.failures.len() > 1 {
            return self.write_failures(out, test);
        }
        match self.verdict {
            Verdict::Passed => writeln!(
                out,
                "{test} passed {runs}, in which {} fired.",
                count(self.fired, "fault")
            )?,
            Verdict::Failed => self.write_faults(out, test)?,
            Verdict::FailsWithoutFaults => writeln!(
                out,
                "{test} fails without any fault. Make it pass reliably, then explore again."
            )?,
            Verdict::NoBroker => writeln!(
                out,
                "{test} created no broker with the exploration's ID, so no fault was injected."
            )?,
            Verdict::NoFaultFired => writeln!(
                out,
                "{test} passed {runs}, but no fault fired, so nothing was tested. Check that its \
                 clients use this broker and are not spared, or try more seeds."
            )?,
        }
        if self.passed() && self.tolerated > 0 {
            let runs = count(self.tolerated, "run");
            writeln!(out, "In {runs}, a request failed for good and the test was told so.")?;
        }
        let message = self.failure.message.trim_end();
        if !message.is_empty() {
            let shown: String = message.chars().take(MESSAGE_CHARS_MAX).collect();
            writeln!(out, "\n{shown}{}", if shown.len() < message.len() { " ..." } else { "" })?;
        }
        for (index, report) in self.failure.reports.iter().enumerate() {
            match self.failure.reports.len() {
                1 => writeln!(out, "\n{}", report.trim_end())?,
                _ => writeln!(out, "\nBroker {}:\n{}", index + 1, report.trim_end())?,
            }
        }
        Ok(())
    }
}

fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
