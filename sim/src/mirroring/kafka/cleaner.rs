//! The scripted Kafka's log cleaner.

use super::{Partition, TOMBSTONES_MS};
use crate::heap::{MS, Nanos};
use sordini_btree::BTreeMap;
use sordini_wire::batch::{Batch, Retained};

impl Partition {
    /// Compacts the stable part of the log, except for its last batches.
    pub(super) fn clean(&mut self, now: Nanos) {
        let retention: Nanos = TOMBSTONES_MS.parse::<Nanos>().expect("a number") * MS;
        let stable = self.open.unwrap_or(i64::MAX).min(self.high_watermark(now));
        let count = self.log.partition_point(|stored| stored.batch.next_offset() <= stable);
        let active = self.log.split_off(count.saturating_sub(2));
        self.cleaned = self.cleaned.max(self.log.last().map_or(0, |one| one.batch.next_offset()));
        self.log.retain(|stored| {
            let base = stored.batch.base_offset();
            !self.aborted.iter().any(|(_, first, marker)| (*first..*marker).contains(&base))
        });
        let open = |batch: &Batch| batch.records(1 << 20).expect("a batch opens").flatten();
        let records = self.log.iter().flat_map(|stored| open(&stored.batch));
        let last: BTreeMap<Vec<u8>, i64> =
            records.map(|one| (one.key.unwrap_or_default().to_vec(), one.offset)).collect();
        let mut has_records = false;
        self.log.retain_mut(|stored| {
            // A marker outlives the last record of its transaction by the retention.
            if stored.batch.attributes().control() {
                let is_kept = std::mem::take(&mut has_records)
                    || now <= *stored.expires_at.get_or_insert(now + retention);
                self.aborted.retain(|(.., at)| is_kept || *at != stored.batch.base_offset());
                return is_kept;
            }
            let is_old = stored.replicated_at + retention < now;
            let kept = stored.batch.retain(1 << 20, |one| {
                last[one.key.unwrap_or_default()] == one.offset && (one.value.is_some() || !is_old)
            });
            match kept.expect("a batch opens") {
                Retained::All => {}
                Retained::Some(batch) => stored.batch = batch,
                _ => return false,
            }
            has_records = true;
            true
        });
        self.log.extend(active);
    }
}
