//! Appends to a log that is, or was, the copy of another cluster's.

use super::Replicas;
use super::append_checks::Rejection;
use crate::base::mirror::{COPIED_PRODUCER, Phase};
use crate::context::Local;
use sordini_log::{LogId, Now};
use sordini_wire::batch::{Batch, Marker};

impl Replicas {
    /// Appends a batch of the source, which begins at the end of a log that this node leads.
    pub(crate) fn append_mirrored(&mut self, local: &Local, now: Now, log: LogId, batch: Batch) {
        self.note_append(log);
        let partition = self.partitions.get_mut(&log).expect("the caller leads it");
        assert_eq!(batch.base_offset(), partition.end().wire(), "a copy has no hole");
        let batch = batch.with_leader_epoch(partition.epoch().wire());
        let producers_max = local.limits.producers_per_partition_max;
        partition.append_placed(now, batch, producers_max, &mut self.store.storage);
    }

    /// Aborts the copied transactions that are open in a log that this node leads.
    pub(crate) fn abort_mirrored(&mut self, local: &Local, now: Now, log: LogId) {
        let open = self.partition(log).transactions.open();
        for id in open.filter(|id| id & COPIED_PRODUCER != 0).collect::<Vec<_>>() {
            self.abort_copied(local, now, log, id);
        }
    }

    /// The same for the transaction of one producer.
    pub(crate) fn abort_copied(&mut self, local: &Local, now: Now, log: LogId, id: i64) {
        let partition = self.partition(log);
        let (epoch, coordinator) = partition
            .producers
            .seen(id)
            .map_or((0, 0), |seen| (seen.epoch, seen.coordinator_epoch.max(0)));
        let marker = Marker::Abort.batch(now.wall.0, id, epoch, coordinator);
        let marker = marker.base_offset(partition.end().wire()).build_batch();
        self.append_mirrored(local, now, log, marker);
    }

    /// Whether the disk has room for a batch of any size.
    pub(crate) fn has_room_for_copy(&self, now: Now, bytes: usize) -> bool {
        let storage = &self.store.storage;
        storage.oversized_bytes(bytes).is_none_or(|bytes| storage.has_room_for(now, bytes))
    }

    /// Aborts the copied transactions if the log is no copy any more. A fenced topic may have become one again.
    pub(crate) fn abort_after_cutover(&mut self, local: &Local, now: Now, log: LogId) {
        let phase = self.metadata.mirrors().phase(self.partition(log).topic);
        if phase.is_none_or(Phase::is_writable) && !self.transfers.has(log) {
            self.abort_mirrored(local, now, log);
        }
    }

    /// Whether mirrors let a client append this batch.
    pub(super) fn check_mirror(&self, log: LogId, batch: &Batch) -> Result<(), Rejection> {
        let partition = self.partition(log);
        match self.metadata.mirrors().phase(partition.topic) {
            None => Ok(()),
            Some(phase) if phase.is_copy() => Err(Rejection::Copy),
            // An error would tell the producer that the original was not stored.
            Some(Phase::Fenced) if !partition.is_duplicate(batch) => Err(Rejection::Fenced),
            Some(_) if batch.producer_id() >= COPIED_PRODUCER => Err(Rejection::CopiedProducer),
            Some(_) => Ok(()),
        }
    }

    /// Whether only a mirror may append to a log, and move its start.
    pub(crate) fn is_copy(&self, log: LogId) -> bool {
        let mirrors = self.metadata.mirrors();
        !mirrors.is_unused() && self.partitions.get(&log).is_some_and(|p| mirrors.is_copy(p.topic))
    }
}
