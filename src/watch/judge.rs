//! Compares what was read from a partition with what was written. Its records are numbered from 0.
//!
//! Memory is bounded by forgetting details of the oldest gaps, in a way that raises no false alarm.

use super::ranges::Ranges;
use std::fmt;
use std::ops::Range;

/// What a writer knows of its records or of its transactions' records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Acknowledged, or committed: they must be there.
    Stored,
    /// They may be there, once.
    Unknown,
    /// Their transaction was never asked to commit: they must not be visible.
    Aborted,
}

/// The outcomes of a partition's records.
#[derive(Clone, Debug, Default)]
pub struct Written {
    /// Below this number every outcome is known, or never will be.
    pub settled: u64,
    /// How many were acknowledged.
    pub acknowledged: u64,
    /// One more than the highest number that was acknowledged.
    pub acknowledged_below: u64,
    /// At least all that were not acknowledged.
    optional: Ranges,
    /// At most all that were aborted.
    aborted: Ranges,
}

impl Written {
    /// Takes the outcome of the next `count` records.
    pub fn settle(&mut self, count: u64, outcome: Outcome) {
        let numbers = self.settled..self.settled + count;
        self.settled = numbers.end;
        if outcome == Outcome::Stored && count > 0 {
            self.acknowledged += count;
            self.acknowledged_below = numbers.end;
            return;
        }
        if outcome == Outcome::Aborted {
            self.aborted.insert(numbers.clone());
            self.aborted.pop_excess();
        }
        self.optional.cover(numbers);
    }

    /// Those of `numbers` that were acknowledged.
    fn required(&self, numbers: Ranges) -> Ranges {
        numbers.within(0..self.settled).without(&self.optional)
    }
}

/// What one reader has seen of a partition.
#[derive(Clone, Debug, Default)]
pub struct Seen {
    /// The records below it were deleted before the reader came.
    first: u64,
    /// One more than the highest number so far.
    next: u64,
    /// `missing` is complete from this number on.
    horizon: u64,
    /// Those below `next` that have not come.
    missing: Ranges,
    found: Verdict,
}

/// What is wrong with a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// They were acknowledged and are not there.
    pub lost: Ranges,
    /// They are there, but the reader that followed the writer did not get them.
    pub skipped: Ranges,
    /// They are there more than once.
    pub doubled: Ranges,
    /// They came behind a later one.
    pub late: Ranges,
    /// The offsets of aborted records that a `read_committed` reader got.
    pub aborted: Ranges,
    /// The offset at which a transaction blocks readers, although its producer was fenced.
    pub hanging: Option<i64>,
}

impl Seen {
    /// For a log whose records below `first` were deleted.
    pub fn from(first: u64) -> Seen {
        Seen { first, next: first, horizon: first, ..Seen::default() }
    }

    /// Takes the next record.
    pub fn see(&mut self, number: u64, offset: i64, written: &Written) {
        let one = number..number + 1;
        if written.aborted.contains(number) {
            self.see_aborted(offset);
        }
        if number >= self.next {
            if number > self.next {
                self.missing.insert(self.next..number);
                // Judged at once where possible, because old outcomes are forgotten.
                let gap = Ranges::from_iter(std::iter::once(self.next..number));
                self.found.lost.note(written.required(gap).iter());
            }
            self.next = one.end;
        } else if self.missing.contains(number) {
            self.missing.remove(one.clone());
            self.found.lost.remove(one.clone());
            self.found.late.note([one]);
        } else if number >= self.horizon || !written.optional.contains(number) {
            self.found.doubled.note([one]);
        }
        if let Some(oldest) = self.missing.pop_excess() {
            self.horizon = oldest.end;
            self.found.lost.note(written.required(Ranges::from_iter([oldest])).iter());
        }
    }

    /// Takes a record of an aborted transaction.
    fn see_aborted(&mut self, offset: i64) {
        self.found.aborted.note(std::iter::once(offset as u64..offset as u64 + 1));
    }

    /// The reader cannot get past `offset`.
    pub fn block(&mut self, offset: i64) {
        self.found.hanging = Some(offset);
    }

    /// One more than the highest number so far.
    pub fn next(&self) -> u64 {
        self.next
    }

    /// The numbers of which it is known whether they are there, once everything was read.
    pub fn known(&self, written: &Written) -> Range<u64> {
        self.horizon..if self.found.hanging.is_some() { self.next } else { written.settled }
    }

    /// Those of [`Seen::known`] that are not there.
    pub fn absent(&self, written: &Written) -> Ranges {
        let mut absent = self.missing.clone();
        absent.insert(self.next..self.known(written).end);
        absent
    }

    /// What is wrong with the records read so far.
    pub fn judge_so_far(&self, written: &Written) -> Verdict {
        let mut verdict = self.found.clone();
        verdict.lost.note(written.required(self.missing.clone()).iter());
        // A record without an acknowledgement may have been under way for long.
        verdict.late = written.required(verdict.late);
        verdict
    }

    /// What is wrong, once everything was read.
    pub fn judge(&self, written: &Written) -> Verdict {
        let mut verdict = self.judge_so_far(written);
        verdict.lost.note(written.required(self.absent(written)).iter());
        verdict
    }

    /// The same, together with what a reader has found that followed the writer.
    pub fn judge_with(&self, written: &Written, mut live: Verdict) -> Verdict {
        let mut verdict = self.judge(written);
        let known = self.first..self.known(written).end;
        live.skipped = live.lost.clone().within(known).without(&verdict.lost);
        live.lost = live.lost.without(&live.skipped);
        // A marker that was only slow has arrived by the second reading.
        live.hanging = None;
        verdict.add(&live);
        verdict
    }
}

impl Verdict {
    /// Whether nothing is wrong.
    pub fn is_good(&self) -> bool {
        *self == Verdict::default()
    }

    /// Adds what another reader has found.
    pub fn add(&mut self, other: &Verdict) {
        self.lost.note(other.lost.iter());
        self.skipped.note(other.skipped.iter());
        self.doubled.note(other.doubled.iter());
        self.late.note(other.late.iter());
        self.aborted.note(other.aborted.iter());
        self.hanging = self.hanging.or(other.hanging);
    }

    /// The numbers of records, by what is wrong with them.
    pub fn records(&self) -> [(&'static str, &Ranges); 4] {
        [
            ("lost", &self.lost),
            ("skipped by a reader", &self.skipped),
            ("doubled", &self.doubled),
            ("out of order", &self.late),
        ]
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kinds =
            self.records().into_iter().chain([("aborted but read at offsets", &self.aborted)]);
        let found = kinds.filter(|(_, numbers)| !numbers.is_empty());
        let found = found.map(|(kind, numbers)| format!("{kind}: {numbers}"));
        let hanging = self.hanging.map(|offset| format!("hanging transaction at offset {offset}"));
        f.write_str(&found.chain(hanging).collect::<Vec<_>>().join("; "))
    }
}

#[cfg(test)]
pub mod tests {
    use super::Outcome::{Aborted, Stored, Unknown};
    use super::*;
    use crate::watch::ranges::RANGES_MAX;

    pub fn written(outcomes: &[(u64, Outcome)]) -> Written {
        let mut written = Written::default();
        outcomes.iter().for_each(|(count, outcome)| written.settle(*count, *outcome));
        written
    }

    pub fn read(mut seen: Seen, numbers: &[u64], written: &Written) -> Seen {
        numbers.iter().zip(100..).for_each(|(number, offset)| seen.see(*number, offset, written));
        seen
    }

    fn judged(numbers: &[u64], written: &Written) -> String {
        read(Seen::default(), numbers, written).judge(written).to_string()
    }

    #[test]
    fn what_is_wrong_is_named() {
        let four = written(&[(4, Stored)]);
        assert_eq!(judged(&[0, 1, 2, 3], &four), "");
        assert_eq!(judged(&[0, 3, 4], &written(&[(7, Stored)])), "lost: 1-2 5-6");
        assert_eq!(judged(&[0, 2, 1, 3, 3], &four), "doubled: 3; out of order: 1");
        assert_eq!(judged(&[0, 1, 2, 3, 4, 5], &four), "", "more may be there already");
    }

    #[test]
    fn a_record_that_nobody_acknowledged_may_be_there_or_not_but_once() {
        let written = written(&[(1, Stored), (2, Unknown), (2, Stored), (2, Unknown), (0, Stored)]);
        assert_eq!(judged(&[0, 3, 4], &written), "");
        assert_eq!(judged(&[0, 1, 3, 2, 4, 6], &written), "");
        assert_eq!(judged(&[0, 1, 3, 1, 4], &written), "doubled: 1");
        assert_eq!(judged(&[0, 1, 4], &written), "lost: 3");
        assert_eq!((written.acknowledged, written.acknowledged_below), (3, 5));
    }

    #[test]
    fn an_aborted_record_must_not_be_read() {
        let written = written(&[(2, Stored), (2, Aborted), (2, Stored)]);
        assert_eq!(judged(&[0, 1, 4, 5], &written), "");
        assert_eq!(judged(&[0, 1, 2, 3, 4, 5], &written), "aborted but read at offsets: 102-103");
    }

    #[test]
    fn records_behind_a_hanging_transaction_are_not_lost() {
        let written = written(&[(6, Stored)]);
        let mut seen = read(Seen::default(), &[0, 1], &written);
        seen.block(3);
        assert_eq!(seen.judge(&written).to_string(), "hanging transaction at offset 3");
    }

    #[test]
    fn the_second_reading_tells_lost_from_skipped() {
        // The log was truncated to 2 while the live reader was at offset 4.
        let written = written(&[(8, Stored)]);
        let live = read(Seen::default(), &[0, 1, 2, 3, 6, 7], &written).judge(&written);
        let again = read(Seen::default(), &[0, 1, 4, 5, 6, 7], &written);
        let verdict = again.judge_with(&written, live.clone());
        assert_eq!(verdict.to_string(), "lost: 2-3; skipped by a reader: 4-5");
        let after_retention = read(Seen::from(7), &[7], &written);
        assert_eq!(after_retention.judge(&written).to_string(), "");
        assert_eq!(after_retention.judge_with(&written, live).to_string(), "lost: 4-5");
    }

    #[test]
    fn a_long_run_keeps_bounded_state_without_a_false_or_a_missed_alarm() {
        let (mut written, mut seen) = (Written::default(), Seen::default());
        for round in 0..3 * RANGES_MAX as u64 {
            written.settle(3, Stored);
            written.settle(1, if round % 2 == 0 { Unknown } else { Aborted });
            let numbers = [4 * round, 4 * round + 1, 4 * round + 2];
            let there: Vec<u64> = numbers.into_iter().filter(|number| *number != 5).collect();
            seen = read(seen, &there, &written);
            if round == 2 {
                assert_eq!(seen.judge_so_far(&written).to_string(), "lost: 5");
            }
        }
        seen.see(3, 0, &written);
        assert_eq!(seen.judge(&written).to_string(), "lost: 5");
        for set in [&written.optional, &written.aborted, &seen.missing] {
            assert_eq!(set.iter().count(), RANGES_MAX);
        }
    }
}
