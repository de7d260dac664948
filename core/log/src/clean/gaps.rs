//! Covers the offsets whose records compaction removed, so that batches stay contiguous.
//!
//! A replica derives producer state from batch headers. So the batches in each producer's
//! deduplication window keep their offsets and sequence numbers, as empty batches if need be. These
//! headers are rebuilt from the producer state, which also restores those that an import or an
//! earlier release dropped.

use crate::segment::OPENED_BYTES_MAX;
use sordini_btree::BTreeMap;
use sordini_wire::batch::{Batch, BatchBuilder, correct_max_timestamp};
use sordini_wire::codec::Codec;
use std::ops::Range;

/// The most offsets that one batch covers.
pub(super) const BATCH_OFFSETS_MAX: i64 = i32::MAX as i64;

/// The header of a batch in a producer's deduplication window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecentBatch {
    /// The offset after its last record, as it was appended.
    pub next: i64,
    /// Its producer.
    pub producer_id: i64,
    /// That producer's epoch.
    pub producer_epoch: i16,
    /// Sequence number of its first record.
    pub base_sequence: i32,
    /// Its largest timestamp.
    pub timestamp: i64,
    /// The leader epoch that appended it.
    pub leader_epoch: i32,
}

/// Recent batches of all producers, by base offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecentBatches(pub BTreeMap<i64, RecentBatch>);

impl RecentBatches {
    /// Appends `batch` to `out`, and covers the offsets between its last record and `next`.
    pub fn cover(&self, batch: Batch, next: i64, out: &mut Vec<Batch>) {
        let (base, leader_epoch) = (batch.base_offset(), batch.partition_leader_epoch());
        let own = self.0.get(&base).filter(|own| own.producer_id == batch.producer_id());
        let mut end = own.map_or_else(|| self.reach(base, next), |own| own.next.min(next));
        if end < batch.next_offset() {
            end = end.max(batch.records_end(OPENED_BYTES_MAX)).min(next);
        }
        let batch = batch.reaching(end);
        out.push(match own.filter(|own| own.next == end) {
            Some(own) => batch.with_base_sequence(own.base_sequence),
            None => batch,
        });
        self.fill(end..next, leader_epoch, out);
    }

    /// Appends empty batches that cover `gap` to `out`.
    pub fn fill(&self, gap: Range<i64>, mut leader_epoch: i32, out: &mut Vec<Batch>) {
        let mut base = gap.start;
        while base < gap.end {
            let empty = BatchBuilder::new(Codec::None).base_offset(base);
            let batch = match self.0.get(&base).filter(|recent| recent.next <= gap.end) {
                Some(recent) => {
                    leader_epoch = recent.leader_epoch;
                    let batch = empty
                        .leader_epoch(leader_epoch)
                        .producer(recent.producer_id, recent.producer_epoch, 0)
                        .build_batch()
                        .reaching(recent.next)
                        .with_base_sequence(recent.base_sequence);
                    correct_max_timestamp(batch, recent.timestamp)
                }
                None => {
                    let next = self.reach(base, gap.end);
                    empty.leader_epoch(leader_epoch).build_batch().reaching(next)
                }
            };
            base = batch.next_offset();
            out.push(batch);
        }
    }

    /// How far towards `next` a batch at `base` can be extended.
    fn reach(&self, base: i64, next: i64) -> i64 {
        let recent = self.0.range(base + 1..).next().map_or(next, |(base, _)| *base);
        recent.min(next).min(base.saturating_add(BATCH_OFFSETS_MAX))
    }
}
