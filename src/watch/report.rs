//! The result of a run, and its text.

use super::meter::Meter;
use super::ranges::Ranges;
use super::reader::Reader;
use crate::output::{count, story};
use serde_json::{Value, json};
use std::ops::Range;
use std::time::Duration;

/// The most marks of one kind in a row.
const MARKS_MAX: usize = 100;

#[derive(Debug, Default)]
pub struct Report {
    /// The start, in milliseconds since the Unix epoch.
    pub begun_ms: i64,
    /// How long the writers ran.
    pub length: Duration,
    /// The number of acknowledged records.
    pub records: u64,
    /// The longest wait for their acknowledgement.
    pub slowest: Duration,
    /// The numbers of committed and of aborted transactions.
    pub transactions: Option<(u64, u64)>,
    /// The number of acknowledged offset commits.
    pub commits: Option<u64>,
    pub rows: Vec<Row>,
    pub violations: Vec<String>,
    /// Why something could not be verified.
    pub errors: Vec<anyhow::Error>,
}

/// One kind of operation, and the times of those that a violation concerns.
#[derive(Debug)]
pub struct Row {
    pub meter: Meter,
    pub marks: Vec<(Range<Duration>, String)>,
}

impl Row {
    pub fn new(meter: Meter) -> Row {
        Row { meter, marks: Vec::new() }
    }

    /// Marks the times at which these records were written.
    pub fn mark_records(&mut self, kind: &str, numbers: &Ranges) {
        for range in numbers.iter().take(MARKS_MAX) {
            let end = self.meter.time_of(range.end - 1) + self.meter.bucket_length;
            let label = format!("{kind}: {}", count(range.end - range.start, "record"));
            self.marks.push((self.meter.time_of(range.start)..end, label));
        }
    }
}

impl Report {
    /// Adds a row each for a writer and its reader, and their violations. Returns the writer's row.
    pub fn add_partitions(&mut self, prefix: &str, writes: Meter, reader: &Reader<'_>) -> usize {
        let (mut row, mut reads) = (Row::new(writes), reader.meter.clone());
        row.meter.leaders = std::mem::take(&mut reads.leaders);
        for cursor in &reader.cursors {
            let verdict = cursor.verdict();
            if !verdict.is_good() {
                self.violations.push(format!("{prefix}partition {}: {verdict}", cursor.partition));
                verdict
                    .records()
                    .iter()
                    .for_each(|(kind, numbers)| row.mark_records(kind, numbers));
            }
        }
        self.rows.extend([row, Row::new(reads)]);
        self.rows.len() - 2
    }

    /// Makes a violation of each kind of operation that was unavailable for longer than `limit`,
    /// which `option` has set.
    pub fn limit_windows(&mut self, limit: Duration, option: &str) {
        for Row { meter, .. } in self.rows.iter().filter(|row| row.meter.slowest > limit) {
            let (name, seconds) = (&meter.name, meter.slowest.as_secs_f64());
            let violation = format!("{name} were unavailable for {seconds:.1} s ({option})");
            self.violations.push(violation);
        }
    }

    /// The longest time for which any operation was unavailable.
    pub fn longest_window(&self) -> Option<Duration> {
        let meters = self.rows.iter().map(|row| &row.meter);
        meters.filter(|meter| meter.outages.0 > 0).map(|meter| meter.slowest).max()
    }

    /// The result of `--json`.
    pub fn to_json(&self) -> Value {
        let operations = self.rows.iter().map(|Row { meter, .. }| {
            json!({ "name": meter.name, "windows": meter.outages.0,
                    "unavailable_seconds": meter.outages.1.as_secs_f64(),
                    "slowest_seconds": meter.slowest.as_secs_f64() })
        });
        let (committed, aborted) = self.transactions.unzip();
        json!({
            "ok": self.violations.is_empty() && self.errors.is_empty(),
            "violations": self.violations, "errors": Vec::from_iter(self.errors.iter().map(story)),
            "seconds": self.length.as_secs_f64(), "records": self.records,
            "committed_transactions": committed, "aborted_transactions": aborted,
            "offset_commits": self.commits, "operations": Vec::from_iter(operations),
        })
    }

    /// A line for each check of a run without violations.
    pub fn summary(&self) -> Vec<String> {
        let (records, slowest) = (count(self.records, "record"), self.slowest.as_millis());
        let all = "all stored once and in order";
        let records = format!("{records} acknowledged, {all}; the slowest took {slowest} ms");
        let transactions = self.transactions.map(|(committed, aborted)| {
            let committed = count(committed, "transaction");
            format!("{committed} committed and {aborted} aborted, all atomic")
        });
        let commits = self.commits.map(|commits| {
            format!("{} acknowledged, none lost or rolled back", count(commits, "offset commit"))
        });
        [Some(records), transactions, commits].into_iter().flatten().collect()
    }

    /// A line for each kind of operation that was unavailable.
    pub fn availability(&self) -> Vec<String> {
        let meters = self.rows.iter().map(|row| &row.meter).filter(|meter| meter.outages.0 > 0);
        let line = |meter: &Meter| {
            let (name, windows) = (&meter.name, count(meter.outages.0, "window"));
            let (total, longest) = (meter.outages.1.as_secs_f64(), meter.slowest.as_secs_f64());
            format!("{name}: unavailable for {total:.1} s in {windows}, at most {longest:.1} s")
        };
        let lines: Vec<String> = meters.map(line).collect();
        if lines.is_empty() { vec!["always available".into()] } else { lines }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_is_a_violation_only_beyond_the_limit() {
        let mut meter = Meter::new("offset commits".into(), Duration::from_secs(1));
        meter.begin(Duration::ZERO);
        meter.succeed(Duration::from_secs(3), 1);
        let mut report = Report { rows: vec![Row::new(meter)], ..Report::default() };
        let shown = "offset commits: unavailable for 3.0 s in 1 window, at most 3.0 s";
        assert_eq!(report.availability(), [shown]);
        report.limit_windows(Duration::from_secs(3), "--max-unavailable");
        assert!(report.violations.is_empty());
        report.limit_windows(Duration::from_secs(2), "--max-unavailable");
        let violation = "offset commits were unavailable for 3.0 s (--max-unavailable)";
        assert_eq!(report.violations, [violation]);
    }
}
