//! The pieces of logs that share partitions have read from disk.
//!
//! The members of a group take a piece in slices, between which they turn to other partitions. So
//! each partition may keep one piece ahead of its window, and one behind for redeliveries and dead
//! letters. The more partitions there are, the less each reads ahead, so that all of it stays
//! cached until its turn.

use crate::replicas::reader::LogReader;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Offset;
use sordini_mutant::mutant;
use sordini_wire::batch::Batch;

/// Cold reads in flight.
pub(super) const READS_MAX: usize = 8;
/// The newest pieces are never evicted, so each outlasts the turn that read it.
const NEWEST: u64 = 2 * READS_MAX as u64;
/// The size of the cache, and of the largest read.
const CACHE_BYTES: u64 = 16 << 20;
const PIECE_BYTES_MAX: u64 = 1 << 20;
/// Memory of a cached batch, beside its bytes.
const BATCH_BYTES: u64 = size_of::<Batch>() as u64;

/// Where a piece lies. Those behind are evicted first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Side {
    Behind,
    Ahead,
}

/// A piece of a log, which covers the offsets from `from` to the end of its last batch.
#[derive(Clone, Debug)]
pub(super) struct Cached {
    pub side: Side,
    pub from: Offset,
    /// The log's `aborted_start` when the read began.
    pub aborted_start: Offset,
    pub batches: Vec<Batch>,
}

impl Cached {
    fn memory(&self) -> u64 {
        self.batches.iter().map(|batch| batch.size() as u64 + BATCH_BYTES).sum()
    }
}

/// The cold reads of all share partitions, by their numbers.
#[derive(Clone, Debug, Default)]
pub(super) struct Pieces {
    pub reading: BTreeMap<i64, (LogReader, Cached)>,
    /// Partitions that wait for a read slot.
    pub queued: BTreeSet<i64>,
    /// How many partitions share the cache.
    pub partitions: usize,
    /// Each with its serial number.
    cached: BTreeMap<(i64, Side), (u64, Cached)>,
    /// The same in the order of eviction.
    order: BTreeSet<(Side, u64, i64)>,
    serial: u64,
    memory: u64,
}

impl Pieces {
    /// How much to read for a fetch that wants so many bytes.
    pub fn read_bytes(&self, wanted: u64) -> u64 {
        let ahead = CACHE_BYTES / 2 / self.partitions.max(1) as u64;
        mutant!(Q11, wanted.max(ahead).clamp(1, PIECE_BYTES_MAX), PIECE_BYTES_MAX)
    }

    /// The batches from the one that contains or follows `from`, if they are cached.
    pub fn find(&self, partition: i64, from: Offset, aborted_start: Offset) -> Option<&[Batch]> {
        let sides = [Side::Ahead, Side::Behind].into_iter();
        sides.filter_map(|side| self.cached.get(&(partition, side))).find_map(|(_, piece)| {
            // Once compaction has dropped an abort, its records here would pass for committed.
            let is_valid = piece.from <= from && aborted_start <= piece.aborted_start.max(from);
            let first = piece.batches.partition_point(|batch| batch.next_offset() <= from.wire());
            Some(&piece.batches[first..]).filter(|rest| is_valid && !rest.is_empty())
        })
    }

    /// Caches a piece. The one that was ahead of the window is now behind it.
    pub fn insert(&mut self, partition: i64, piece: Cached) {
        if let Some((serial, old)) = self.remove(partition, piece.side)
            && piece.side == Side::Ahead
        {
            self.remove(partition, Side::Behind);
            self.put(partition, serial, Cached { side: Side::Behind, ..old });
        }
        self.serial += 1;
        self.put(partition, self.serial, piece);
        let (memory_max, newest) = mutant!(Q11, (CACHE_BYTES, NEWEST), (0, 1));
        while self.memory > memory_max
            && let Some(&(side, _, partition)) =
                self.order.iter().find(|(_, serial, _)| serial + newest <= self.serial)
        {
            self.remove(partition, side);
        }
    }

    /// Drops the pieces of a partition. A read in flight keeps its slot until it completes.
    pub fn forget(&mut self, partition: i64) {
        self.remove(partition, Side::Behind);
        self.remove(partition, Side::Ahead);
    }

    fn put(&mut self, partition: i64, serial: u64, piece: Cached) {
        self.memory += piece.memory();
        self.order.insert((piece.side, serial, partition));
        self.cached.insert((partition, piece.side), (serial, piece));
    }

    fn remove(&mut self, partition: i64, side: Side) -> Option<(u64, Cached)> {
        let (serial, piece) = self.cached.remove(&(partition, side))?;
        self.order.remove(&(side, serial, partition));
        self.memory -= piece.memory();
        Some((serial, piece))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_wire::batch::BatchBuilder;
    use sordini_wire::codec::Codec;

    fn piece(side: Side, offset: u64, bytes: u64) -> Cached {
        let mut batch = BatchBuilder::new(Codec::None).base_offset(offset as i64);
        batch.push(0, None, Some(&vec![0; bytes as usize]), &[]);
        let (from, batches) = (Offset(offset), vec![batch.build_batch()]);
        Cached { side, from, aborted_start: Offset(0), batches }
    }

    #[test]
    fn what_any_number_of_partitions_read_ahead_stays_cached_in_bounded_memory() {
        for partitions in [1, 40, 3000] {
            let mut pieces = Pieces { partitions: partitions as usize, ..Pieces::default() };
            for (offset, partition) in (0..3).flat_map(|o| (0..partitions).map(move |p| (o, p))) {
                pieces.insert(partition, piece(Side::Ahead, offset, pieces.read_bytes(100)));
                assert!(pieces.memory <= CACHE_BYTES);
            }
            assert!((0..partitions).all(|p| pieces.find(p, Offset(2), Offset(0)).is_some()));
            (0..partitions).for_each(|partition| pieces.forget(partition));
            assert_eq!((pieces.memory, pieces.order.len()), (0, 0));
        }
    }

    #[test]
    fn a_new_piece_for_a_redelivery_is_not_evicted_from_a_full_cache() {
        let mut pieces = Pieces::default();
        (0..20).for_each(|partition| pieces.insert(partition, piece(Side::Ahead, 9, 1 << 20)));
        pieces.insert(19, piece(Side::Behind, 0, 1 << 20));
        let has = |partition, offset| pieces.find(partition, Offset(offset), Offset(0)).is_some();
        assert!(has(19, 0) && has(19, 9) && !has(0, 9));
    }
}
