//! The storage's counters and queues, compared with its logs.

use super::Storage;
use crate::id::Offset;

impl Storage {
    /// Visits all logs and cached batches, so only the simulator calls it.
    ///
    /// # Panics
    /// If a counter or a queue differs from its recomputation.
    pub fn all_invariants(&self) {
        let (mut cached, mut unwritten) = (0, 0);
        for (id, log) in self.logs.iter() {
            let bytes: u64 = log.cache.from(Offset(0)).map(|batch| batch.bytes.len() as u64).sum();
            assert_eq!(log.cache.bytes(), bytes, "{id}: bytes in the tail cache");
            assert!(log.told == log.end || self.untold.contains(id), "{id} is not routed");
            let are_timed = log.pinned.iter().all(|segment| self.pins.will_remove(*id, *segment));
            assert!(are_timed, "{id}: a deleted segment stays pinned");
            cached += bytes;
            unwritten += log.appended_bytes - log.written_bytes;
        }
        assert_eq!(self.cached_bytes, cached, "cached bytes");
        assert_eq!(self.space.unwritten_bytes, unwritten, "unwritten bytes");
        assert!(self.untold.iter().all(|id| self.logs.contains_key(id)), "a deleted log is routed");
        self.writes.invariants(&self.logs);
    }
}
