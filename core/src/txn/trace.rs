//! Which producers have committed to which partitions since a recovery point.
//!
//! A point that lacks a partition needs this to keep transactions whole. The coordinator knows it
//! from its decisions, as far as its log still had them when it was loaded.

use super::messages::Place;
use super::saved::Saved;
use super::{Status, Transactions};
use sordini_log::{LogId, Mono, Now, Offset};
use std::collections::VecDeque;

/// A commit that has lacked a marker for so long no longer delays a recovery point, ms.
const STUCK_MS: u64 = 1000;
/// The most commits that are remembered of producers which no transactional ID has any more.
const RETIRED_MAX: usize = 1024;
/// The most items in the lists of a [`Trace`], which must fit a frame.
const ITEMS_MAX: usize = 1 << 16;

/// A coordinator's commits since some offset of its log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Trace {
    /// The offset from which the next trace continues.
    pub position: Offset,
    /// Whether `wrote` has all commits.
    pub is_complete: bool,
    /// The producers that have committed, with each log that they wrote to.
    pub wrote: Vec<(i64, LogId)>,
    /// The producers of which `wrote` has all commits.
    pub known: Vec<i64>,
    /// Those that may have committed to any log.
    pub unknown: Vec<i64>,
    /// The logs that lack the marker of a committed transaction.
    pub unmarked: Vec<LogId>,
}

/// A producer's last commit to a partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct Commit {
    pub producer_id: i64,
    /// The [`History::position`] of its decision.
    pub at: Offset,
}

/// How far back the decisions are known.
#[derive(Clone, Debug, Default)]
pub(super) struct History {
    /// The next record has at least this offset, and all earlier ones are below it.
    pub position: Offset,
    /// Commits below this offset may be forgotten.
    forgotten: Offset,
    /// Any record below this offset may be lost; none until the record after a loss is known.
    lost: Option<Offset>,
    retired: VecDeque<(Place, Commit)>,
    loaded: Mono,
}

impl History {
    /// Keeps a commit that its transactional ID no longer has.
    pub fn retire(&mut self, place: Place, commit: Commit) {
        self.retired.push_back((place, commit));
        if self.retired.len() > RETIRED_MAX
            && let Some((_, oldest)) = self.retired.pop_front()
        {
            self.forgotten = self.forgotten.max(Offset(oldest.at.0 + 1));
        }
    }
}

impl Transactions {
    /// The next record that is replayed or written has at least this offset.
    pub(crate) fn advance_to(&mut self, position: Offset) {
        let history = &mut self.decisions.history;
        history.position = position;
        history.lost.get_or_insert(position);
    }

    /// The log was read. Compaction may have removed decisions below `compacted`.
    pub(crate) fn note_loaded(&mut self, now: Mono, compacted: Offset) {
        let history = &mut self.decisions.history;
        (history.loaded, history.forgotten) = (now, history.forgotten.max(compacted));
    }

    /// None while a commit is writing its markers. Without `since`, the lists of producers are empty.
    pub(crate) fn trace(
        &self,
        now: Now,
        since: Option<Offset>,
        log_of: &dyn Fn(&Place) -> Option<LogId>,
    ) -> Option<Trace> {
        let History { position, forgotten, lost, retired, loaded } = &self.decisions.history;
        let mut trace = Trace { position: *position, ..Trace::default() };
        for ending in self.ending.iter().map(|id| &self.by_id[id]) {
            if ending.saved.status == Status::PrepareCommit {
                let age_ms = now.wall.0.abs_diff(ending.saved.updated_ms);
                if age_ms < STUCK_MS || now.mono < loaded.after_ms(STUCK_MS) {
                    return None;
                }
                trace.unmarked.extend(ending.unmarked.keys().filter_map(log_of));
            }
        }
        trace.unmarked.sort_unstable();
        trace.unmarked.dedup();
        let Some(since) = since else { return Some(trace) };
        let is_intact = lost.is_some_and(|lost| lost <= since) && since <= *position;
        trace.is_complete = is_intact && *forgotten <= since;
        let retired = retired.iter().map(|(place, commit)| (place, commit));
        let recent = self.decisions.commits().chain(retired).filter(|(_, one)| one.at >= since);
        trace.wrote = recent.filter_map(|(at, one)| Some((one.producer_id, log_of(at)?))).collect();
        for transaction in self.by_id.values() {
            let Saved { producer, previous_id, .. } = transaction.saved;
            // Compaction keeps the last record of an ID.
            let is_known = trace.is_complete || is_intact && transaction.changed_at < since;
            let list = if is_known { &mut trace.known } else { &mut trace.unknown };
            list.push(producer.id);
            list.extend(Some(previous_id).filter(|id| *id >= 0 && *id != producer.id));
        }
        if trace.wrote.len() + trace.known.len() + trace.unknown.len() > ITEMS_MAX {
            trace = Trace { position: *position, unmarked: trace.unmarked, ..Trace::default() };
        }
        Some(trace)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::txn::{Producer, saved};

    /// Replays a whole transaction of an ID, which takes two offsets.
    fn commit(all: &mut Transactions, at: u64, (id, producer_id): (&'static str, i64), index: i32) {
        for (at, status) in (at..).zip([Status::PrepareCommit, Status::CompleteCommit]) {
            let (producer, partitions) =
                (Producer { id: producer_id, epoch: 0 }, [("t".into(), index)]);
            let state = Saved {
                producer,
                status,
                partitions: partitions.into_iter().collect(),
                ..Saved::new(0)
            };
            let record = state.record(&id.into());
            all.advance_to(Offset(at));
            all.replay(Some(record.key), record.value);
        }
        all.advance_to(Offset(at + 2));
    }

    fn trace(all: &Transactions, since: u64) -> Trace {
        let now = Now::default();
        all.trace(now, Some(Offset(since)), &|place| Some(LogId(place.1 as u64))).unwrap()
    }

    #[test]
    fn commits_outlast_a_new_producer_id_and_the_expiry_of_their_transactional_id() {
        let mut all = Transactions::default();
        commit(&mut all, 0, ("a", 1), 5);
        commit(&mut all, 2, ("a", 2), 5);
        commit(&mut all, 4, ("b", 3), 6);
        all.replay(Some(saved::forgotten(&"b".into()).key), None);
        let (first, later) = (trace(&all, 0), trace(&all, 4));
        assert!(first.is_complete);
        assert_eq!(first.wrote, [(2, LogId(5)), (1, LogId(5)), (3, LogId(6))]);
        assert_eq!(later.wrote, [(3, LogId(6))]);
    }

    #[test]
    fn compaction_and_loss_leave_producers_unknown() {
        let mut all = Transactions::default();
        commit(&mut all, 0, ("idle", 1), 5);
        commit(&mut all, 10, ("busy", 2), 6);
        all.note_loaded(Mono(0), Offset(10));
        let compacted = trace(&all, 2);
        assert_eq!(
            (compacted.is_complete, compacted.known, compacted.unknown),
            (false, vec![1], vec![2])
        );
        assert!(trace(&all, 10).is_complete);
        all.lost();
        all.advance_to(Offset(20));
        assert_eq!(trace(&all, 12).unknown, [2, 1]);
        assert!(trace(&all, 20).is_complete);
    }
}
