//! A cut that cannot read some partitions keeps their older entries, and its transactions whole.
//!
//! A producer that has committed to such a partition since its entry is rolled back: a restore
//! aborts all that it has committed since the previous cut, which had it whole. Later cuts keep
//! that boundary until no stale entry names the producer. All other records advance.
//!
//! The coordinators know who has committed where. If one is offline or has forgotten, the leaders
//! name their recent producers, and those for which no coordinator vouches are rolled back too.

use super::Index;
use crate::metadata::PartitionId;
use crate::metadata::remote::{CutEntry, Position, Rollback, Stale, StaleCause};
use crate::txn::trace::Trace;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::LogId;
use sordini_mutant::mutant;

type Producers = BTreeSet<i64>;

/// The cut on which an attempt builds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Base<'a> {
    pub index: &'a Index,
    pub taken_ms: i64,
}

/// What an attempt has learned of the transactions since its base.
#[derive(Clone, Debug, Default)]
pub(super) struct Evidence {
    traces: Vec<Trace>,
    /// Whether the traces may lack a commit.
    pub is_incomplete: bool,
    /// Only then: the producers that may have committed to a partition; none if it cannot tell.
    pub writers: BTreeMap<PartitionId, Option<Vec<i64>>>,
}

impl Evidence {
    pub fn add(&mut self, trace: Trace) {
        self.is_incomplete |= !trace.is_complete;
        self.traces.push(trace);
    }

    /// Completes the entries that are marked as stale, and gives all entries their rollbacks.
    pub fn settle(
        &self,
        index: &mut Index,
        base: Option<Base<'_>>,
        log_of: &dyn Fn(PartitionId) -> Option<LogId>,
    ) {
        if index.values().all(|entry| entry.stale.is_none()) {
            return;
        }
        let mut wrote: BTreeMap<LogId, Producers> = BTreeMap::new();
        for (producer, log) in self.traces.iter().flat_map(|trace| &trace.wrote) {
            wrote.entry(*log).or_default().insert(*producer);
        }
        // Those that were rolled back in a partition, or have committed to it since.
        let involved = |place| -> Producers {
            let earlier = old_entry(base, place).into_iter().flat_map(|old| &old.rollbacks);
            let recent = log_of(place).and_then(|log| wrote.get(&log)).into_iter().flatten();
            earlier.map(|one| one.producer_id).chain(recent.copied()).collect()
        };
        let unvouched = self.unvouched(base);
        let mut undone = unvouched.clone();
        loop {
            let stale = index.iter().filter(|(_, entry)| entry.stale.is_some());
            undone.extend(stale.flat_map(|(place, _)| involved(*place)));
            if !self.roll_back(index, base, &undone, &involved) {
                break;
            }
        }
        for (place, entry) in index.iter_mut() {
            let Some(Stale { cause, .. }) = entry.stale else { continue };
            if entry.decisions.is_none() {
                let mut producers = involved(*place);
                producers.extend(unvouched.iter().copied());
                let is_alone = producers.is_empty() && !self.is_incomplete;
                keep_tiered(entry);
                if let Some(old) = old_entry(base, *place)
                    && (!is_alone || entry.position.end <= old.position.end)
                {
                    *entry = old.clone();
                }
                entry.rollbacks = producers.iter().map(|id| rollback(base, *place, *id)).collect();
            }
            entry.stale = Some(Stale { cause, taken_ms: taken_ms(base, *place) });
        }
    }

    /// Gives the other entries their rollbacks. Returns whether one has become stale instead.
    fn roll_back(
        &self,
        index: &mut Index,
        base: Option<Base<'_>>,
        undone: &Producers,
        involved: &dyn Fn(PartitionId) -> Producers,
    ) -> bool {
        let mut has_spread = false;
        for (place, entry) in index.iter_mut().filter(|(_, entry)| entry.stale.is_none()) {
            let (mut producers, end) = (involved(*place), entry.position.end);
            let has_grown = old_entry(base, *place).map_or(end.0 > 0, |old| old.position.end < end);
            let writers = self.writers.get(place).filter(|_| has_grown);
            producers.extend(writers.into_iter().flatten().flatten().copied());
            producers
                .retain(|id| mutant!(O21, undone.contains(id), undone.contains(id) && *id < 0));
            entry.rollbacks = producers.iter().map(|id| rollback(base, *place, *id)).collect();
            // Compaction may have removed the values that the aborted records have replaced.
            let is_compacted = |one: &Rollback| one.from < end && one.first < entry.decided.through;
            if writers.is_some_and(Option::is_none) || entry.rollbacks.iter().any(is_compacted) {
                entry.stale = Some(Stale { cause: StaleCause::Transactions, taken_ms: None });
                has_spread = true;
            }
        }
        has_spread
    }

    /// The producers that may have committed anywhere.
    fn unvouched(&self, base: Option<Base<'_>>) -> Producers {
        if !self.is_incomplete {
            return Producers::new();
        }
        let mut known = Producers::new();
        for trace in &self.traces {
            known.extend(trace.known.iter().copied());
            known.extend(trace.wrote.iter().filter(|_| trace.is_complete).map(|(id, _)| *id));
        }
        let entries = base.into_iter().flat_map(|base| base.index.values());
        let earlier = entries.flat_map(|entry| &entry.rollbacks).map(|one| one.producer_id);
        let writers = self.writers.values().flatten().flatten();
        let unknown = self.traces.iter().flat_map(|trace| &trace.unknown);
        writers.chain(unknown).copied().chain(earlier).filter(|id| !known.contains(id)).collect()
    }
}

/// A partition's entry in the base.
pub(super) fn old_entry(base: Option<Base<'_>>, place: PartitionId) -> Option<&CutEntry> {
    base?.index.get(&place)
}

/// The time up to which that entry has everything, ms.
pub(super) fn taken_ms(base: Option<Base<'_>>, place: PartitionId) -> Option<i64> {
    let stale = old_entry(base, place)?.stale;
    stale.map_or(base.map(|base| base.taken_ms), |stale| stale.taken_ms)
}

/// A producer's earlier rollback in a partition, or one to the end of the base.
fn rollback(base: Option<Base<'_>>, place: PartitionId, producer_id: i64) -> Rollback {
    let old = old_entry(base, place);
    let earlier = old.map_or(&[][..], |old| &old.rollbacks);
    if let Ok(at) = earlier.binary_search_by_key(&producer_id, |one| one.producer_id) {
        return earlier[at];
    }
    let Position { stable, end, .. } = old.map(|old| old.position).unwrap_or_default();
    Rollback { producer_id, from: end, first: stable, taken_ms: base.map(|base| base.taken_ms) }
}

/// Ends an entry with its manifest.
fn keep_tiered(entry: &mut CutEntry) {
    let end = entry.manifest.end.min(entry.position.end);
    entry.manifest.truncate(end);
    entry.tail.clear();
    let last = end.0.checked_sub(1).filter(|_| entry.manifest.start < end);
    let last_epoch = last.and_then(|last| entry.manifest.epochs.epoch_of(last));
    let stable = entry.position.stable.min(end);
    entry.position = Position { start: end, stable, end, last_epoch, ..entry.position };
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::TopicId;
    use crate::metadata::remote::{Chunk, Manifest};
    use sordini_log::Offset;

    fn place(index: i32) -> PartitionId {
        (TopicId([1; 16]), index)
    }

    /// Three partitions that end at the same offset, of which some are offline.
    fn read(end: u64, offline: &[i32]) -> Index {
        let entry = |index| match offline.contains(&index) {
            true => CutEntry { stale: Some(Stale::default()), ..CutEntry::default() },
            false => {
                let (stable, end) = (Offset(end - 2), Offset(end));
                CutEntry {
                    position: Position { stable, end, ..Position::default() },
                    ..CutEntry::default()
                }
            }
        };
        (0..3).map(|index| (place(index), entry(index))).collect()
    }

    fn commits(wrote: &[(i64, u64)]) -> Evidence {
        let (wrote, mut evidence) =
            (wrote.iter().map(|(id, log)| (*id, LogId(*log))).collect(), Evidence::default());
        evidence.add(Trace { is_complete: true, wrote, ..Trace::default() });
        evidence
    }

    fn settle(evidence: &Evidence, base: &Index, mut index: Index) -> Index {
        let base = Base { index: base, taken_ms: 1000 };
        evidence.settle(&mut index, Some(base), &|place| Some(LogId(place.1 as u64)));
        index
    }

    /// The end of each partition, and its producers with the offsets to which they are rolled back.
    fn show(index: &Index) -> Vec<(u64, Vec<(i64, u64)>)> {
        let rollbacks =
            |entry: &CutEntry| entry.rollbacks.iter().map(|r| (r.producer_id, r.from.0)).collect();
        index.values().map(|entry| (entry.position.end.0, rollbacks(entry))).collect()
    }

    #[test]
    fn only_the_producers_of_a_stale_partition_are_rolled_back_and_only_while_it_is_stale() {
        let first = settle(&commits(&[(7, 0), (7, 1), (8, 1)]), &read(10, &[]), read(20, &[0]));
        assert_eq!(show(&first), [(10, vec![(7, 10)]), (20, vec![(7, 10)]), (20, vec![])]);
        assert_eq!(first[&place(0)].stale.unwrap().taken_ms, Some(1000));
        let entry = &first[&place(1)];
        assert_eq!(
            [entry.aborts(7, Offset(9)), entry.aborts(7, Offset(10)), entry.aborts(8, Offset(15))],
            [false, true, false]
        );
        assert_eq!(entry.settled(), Offset(8));
        let second = settle(&commits(&[(7, 2)]), &first, read(30, &[0]));
        assert_eq!(show(&second), [(10, vec![(7, 10)]), (30, vec![(7, 10)]), (30, vec![(7, 20)])]);
        assert_eq!(settle(&commits(&[]), &second, read(40, &[])), read(40, &[]));
    }

    #[test]
    fn a_partition_that_returns_waits_for_the_others_of_its_transaction() {
        let first = settle(&commits(&[(7, 0), (7, 1)]), &read(10, &[]), read(20, &[0, 1]));
        let second = settle(&commits(&[]), &first, read(30, &[0]));
        assert_eq!(show(&second), [(10, vec![(7, 10)]), (30, vec![(7, 10)]), (30, vec![])]);
    }

    #[test]
    fn a_compaction_beyond_a_rollback_makes_its_partition_stale() {
        let mut index = read(20, &[0]);
        index.get_mut(&place(1)).unwrap().decided.through = Offset(15);
        let index = settle(&commits(&[(7, 0), (7, 1), (8, 1), (8, 2)]), &read(10, &[]), index);
        assert_eq!(
            show(&index),
            [(10, vec![(7, 10)]), (10, vec![(7, 10), (8, 10)]), (20, vec![(8, 10)])]
        );
        assert_eq!(index[&place(1)].stale.unwrap().cause, StaleCause::Transactions);
    }

    #[test]
    fn producers_for_which_no_coordinator_vouches_are_rolled_back() {
        let mut evidence = commits(&[(8, 1)]);
        evidence.is_incomplete = true;
        evidence.writers.extend([(place(1), Some(vec![7, 8])), (place(2), None)]);
        let index = settle(&evidence, &read(10, &[]), read(20, &[0]));
        assert_eq!(show(&index), [(10, vec![(7, 10)]), (20, vec![(7, 10)]), (10, vec![(7, 10)])]);
    }

    #[test]
    fn a_stale_partition_without_transactions_has_all_its_tiered_records() {
        let ended = |wrote| {
            let (mut index, end) = (read(20, &[0]), Offset(15));
            let entry = index.get_mut(&place(0)).unwrap();
            let chunks = vec![Chunk { next: end, bytes: 1, ..Chunk::default() }];
            entry.manifest = Manifest { end, chunks, ..Manifest::default() };
            entry.position = Position { stable: end, end, ..Position::default() };
            show(&settle(&commits(wrote), &read(10, &[]), index))[0].0
        };
        assert_eq!([ended(&[(7, 1)]), ended(&[(7, 0)])], [15, 10]);
    }

    #[test]
    fn stale_entries_and_rollbacks_survive_their_encoding() {
        let mut index = settle(&commits(&[(7, 0), (7, 1)]), &read(10, &[]), read(20, &[0]));
        index.get_mut(&place(2)).unwrap().decisions = Some(Offset(3));
        let mut bytes = bytes::BytesMut::new();
        index.iter().for_each(|(place, entry)| entry.put(*place, &mut bytes));
        let mut bytes = bytes.freeze();
        let read: Index = (0..3).map(|_| CutEntry::take(&mut bytes).unwrap()).collect();
        assert_eq!(read, index);
    }
}
