//! The indexes that spare periodic work a pass over all partitions.

use super::Partitions;

impl Partitions {
    pub fn invariants(&self) {
        for (log, partition) in self.iter().filter(|_| self.is_clustered) {
            let has_open = partition.leads().is_some() && partition.transactions.open().count() > 0;
            assert!(!has_open || self.transactional.contains(log), "{log}: open transactions");
            let is_complete = partition.lacks().is_none();
            assert!(is_complete || self.incomplete.contains(log), "{log}: incomplete state");
        }
    }
}
