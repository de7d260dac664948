//! The queues of tiered storage, compared with their indexes.

use super::Tiering;
use sordini_btree::BTreeSet;
use sordini_log::LogId;
use std::collections::VecDeque;

impl Tiering {
    pub fn invariants(&self) {
        self.uploads.invariants();
        self.merges.invariants();
    }
}

/// A log that is only in the index would never be queued again.
pub(super) fn is_indexed(queue: &VecDeque<LogId>, index: &BTreeSet<LogId>) -> bool {
    queue.len() == index.len() && index.iter().all(|log| queue.contains(log))
}
