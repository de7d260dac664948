//! Recomputes the indexes, timers and memory of share delivery.

use super::{Deliveries, Due};

impl Deliveries {
    pub fn invariants(&self) {
        let mut memory = self.sessions.invariants();
        for (number, share) in self.shares.iter() {
            let key = &share.key;
            let indexed = self.by_log.get(&key.log).and_then(|groups| groups.get(&key.group));
            assert_eq!(indexed, Some(number), "the index of share partitions");
            let is_timed =
                share.due.is_none_or(|at| self.timers.contains(&(at, Due::Partition(*number))));
            assert!(is_timed || self.woken.contains(number), "{key:?} has no timer");
            memory += share.memory;
        }
        let indexed: usize = self.by_log.values().map(|groups| groups.len()).sum();
        assert_eq!(indexed, self.shares.len(), "the index of share partitions");
        assert_eq!(self.common.memory, memory, "the memory of share delivery");
    }
}
