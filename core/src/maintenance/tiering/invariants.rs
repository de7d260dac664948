//! The queues of tiered storage, compared with their indexes and with the store requests.

use super::Tiering;
use crate::replicas::Replicas;
use crate::replicas::remote::Purpose;
use sordini_btree::BTreeSet;
use sordini_log::LogId;
use std::collections::VecDeque;

impl Tiering {
    pub fn invariants(&self, replicas: &Replicas) {
        let pending = &replicas.store_tasks.pending();
        self.uploads.invariants(pending);
        self.merges.invariants(pending);
        self.rechecks.invariants(pending);
        self.last_copies.invariants(pending);
        self.salvage.invariants(pending);
        self.follower.invariants(pending);
        self.sweeper.invariants(pending);
        self.cuts.invariants(replicas, pending);
        let (logs, due) = &self.unconfirmed;
        assert!(logs.is_empty() || due.is_some(), "unconfirmed proposals have no timer");
    }
}

/// A log that is only in the index would never be queued again.
pub(super) fn is_indexed(queue: &VecDeque<LogId>, index: &BTreeSet<LogId>) -> bool {
    queue.len() == index.len() && index.iter().all(|log| queue.contains(log))
}

/// The sorted logs of one kind of request. A log that waits without a request waits for ever.
pub(super) fn logs_of(pending: &[Purpose], log: fn(Purpose) -> Option<LogId>) -> Vec<LogId> {
    let mut logs = Vec::from_iter(pending.iter().copied().filter_map(log));
    logs.sort_unstable();
    logs
}
