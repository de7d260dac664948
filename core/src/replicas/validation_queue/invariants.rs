//! The counters of batches in validation, compared with the partitions' queues.

use super::{Partitions, ValidationQueue};

impl ValidationQueue {
    pub(crate) fn invariants(&self, partitions: &Partitions) {
        let (mut batches, mut bytes) = (0, self.away.values().sum::<u64>());
        for partition in partitions.values() {
            for queued in partition.queue.clone().drain() {
                batches += 1;
                bytes += queued.bytes();
            }
        }
        assert_eq!((self.batches, self.bytes), (batches, bytes), "batches in validation");
    }
}
