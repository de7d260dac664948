//! The queue and the limit of merges.

use super::{MERGES_MAX, Merges};
use crate::maintenance::tiering::invariants::{is_indexed, logs_of};
use crate::replicas::remote::Purpose;

impl Merges {
    pub fn invariants(&self, pending: &[Purpose]) {
        let requested = logs_of(pending, |purpose| match purpose {
            Purpose::Merge(log) => Some(log),
            _ => None,
        });
        assert!(self.active.keys().eq(&requested), "the requests of merges");
        assert!(is_indexed(&self.queue, &self.queued), "the merge queue differs from its index");
        assert!(self.active.len() <= MERGES_MAX, "too many merges at once");
    }
}
