//! Gathers records into findings, and finds the disturbance before each.

use super::stored::Stored;
use super::{Cause, Finding, text};
use crate::testing::history::decode::Partition;
use crate::testing::history::ledger::{Commit, Ledger, Origin, Tick, What};
use sordini_btree::BTreeMap;

/// The most findings of one kind.
const FINDINGS_MAX: usize = 1000;
const RANGES_MAX: usize = 100;

/// What the analyses look at.
pub(super) struct Context<'a> {
    pub ledger: &'a Ledger,
    pub stored: &'a Stored,
    /// The partitions were read after this tick.
    pub started: Tick,
    /// Only what happened after this tick is reported.
    pub since: Tick,
    /// Milliseconds since the broker started.
    pub now_ms: u64,
    /// What each fault does, in words.
    pub effects: BTreeMap<u64, String>,
}

impl Context<'_> {
    /// Whether a commit was accepted, and its transaction, if any, has committed.
    pub fn has_committed(&self, commit: &Commit) -> bool {
        let outcome = |producer| self.ledger.outcome(producer, commit.tick);
        commit.is_accepted && commit.transaction.is_none_or(|one| outcome(one) == Some(true))
    }

    /// The index of the latest disturbance before `tick`.
    pub fn before(&self, tick: Tick) -> Option<usize> {
        let all = &self.ledger.disturbances;
        let latest = all.partition_point(|one| one.tick < tick).checked_sub(1);
        latest.filter(|index| all[*index].tick > self.since)
    }

    /// The same for all hits of a fault, so that a fault that hits often yields one finding.
    pub fn identity(&self, disturbance: Option<usize>) -> Option<(bool, u64)> {
        disturbance.map(|index| match self.ledger.disturbances[index].what {
            What::Fault { number, .. } => (true, number),
            What::Event { .. } => (false, index as u64),
        })
    }

    /// A finding without offsets, which first showed in the request `origin`.
    pub fn finding(
        &self,
        at: &Partition,
        origin: Option<&Origin>,
        after: Option<usize>,
    ) -> Finding {
        Finding {
            topic: at.topic.to_string(),
            partition: at.index,
            client: origin.map(|origin| origin.client.to_string()),
            line: origin.map(|origin| origin.line),
            after: after.map(|index| self.cause(index)),
            ..Finding::default()
        }
    }

    fn cause(&self, index: usize) -> Cause {
        let disturbance = &self.ledger.disturbances[index];
        let (fault, text) = match &disturbance.what {
            What::Fault { number, client, key } => {
                let effect = self.effects.get(number).map_or("a hit on", String::as_str);
                let client = text::quoted(client);
                (Some(*number), format!("fault {number} ({effect} {key} of {client})"))
            }
            What::Event { kind, details } => (None, text::event(kind, details)),
        };
        Cause { line: disturbance.line, ms: disturbance.ms, fault, text }
    }
}

/// The findings of one kind. Records with the same key belong to one finding.
pub(super) struct Findings<K> {
    all: BTreeMap<K, Finding>,
    is_full: bool,
}

impl<K: Ord> Findings<K> {
    pub fn new() -> Findings<K> {
        Findings { all: BTreeMap::new(), is_full: false }
    }

    /// Counts a record or commit. Returns its finding, unless there are too many.
    pub fn add(
        &mut self,
        key: K,
        offset: Option<i64>,
        new: impl FnOnce() -> Finding,
    ) -> Option<&mut Finding> {
        if self.all.len() >= FINDINGS_MAX && !self.all.contains_key(&key) {
            self.is_full = true;
            return None;
        }
        let finding = self.all.entry(key).or_insert_with(new);
        finding.count += 1;
        finding.truncated |= offset.is_some_and(|offset| !extend(&mut finding.offsets, offset));
        Some(finding)
    }

    /// The findings in the order of the log, each described by `words`.
    pub fn finish(
        self,
        incomplete: &mut Vec<String>,
        words: fn(&Finding) -> String,
    ) -> Vec<Finding> {
        let too_many = format!("Only {FINDINGS_MAX} findings of a kind are listed.");
        if self.is_full && !incomplete.contains(&too_many) {
            incomplete.push(too_many);
        }
        let mut all: Vec<Finding> = self.all.into_values().collect();
        all.sort_by_key(|finding| finding.line);
        all.iter_mut().for_each(|finding| finding.text = text::finding(finding, &words(finding)));
        all
    }
}

/// Adds an offset to sorted, disjoint ranges. False if there is no room for it.
pub(super) fn extend(ranges: &mut Vec<[i64; 2]>, offset: i64) -> bool {
    let at = ranges.partition_point(|[_, last]| last.saturating_add(1) < offset);
    let has_room = ranges.len() < RANGES_MAX;
    match ranges.get_mut(at).filter(|[first, _]| first.saturating_sub(1) <= offset) {
        Some([first, last]) => (*first, *last) = (offset.min(*first), offset.max(*last)),
        None if has_room => ranges.insert(at, [offset, offset]),
        None => return false,
    }
    if ranges.get(at + 1).is_some_and(|[next, _]| next - 1 <= ranges[at][1]) {
        ranges[at][1] = ranges.remove(at + 1)[1];
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_in_any_order_become_sorted_ranges_up_to_the_bound() {
        let mut ranges = Vec::new();
        for offset in [5, 3, i64::MAX, 9, 4, 4, 8, 0, i64::MIN] {
            assert!(extend(&mut ranges, offset));
        }
        assert_eq!(ranges, [[i64::MIN; 2], [0, 0], [3, 5], [8, 9], [i64::MAX; 2]]);
        let added = (10..200).filter(|&n| extend(&mut ranges, 2 * n)).count();
        assert_eq!((added, ranges.len()), (95, RANGES_MAX));
        assert!(extend(&mut ranges, 6), "a range can still grow");
    }
}
