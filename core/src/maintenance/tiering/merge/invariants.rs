//! The queue and the limit of merges.

use super::{MERGES_MAX, Merges};
use crate::maintenance::tiering::invariants::is_indexed;

impl Merges {
    pub fn invariants(&self) {
        assert!(is_indexed(&self.queue, &self.queued), "the merge queue differs from its index");
        assert!(self.active.len() <= MERGES_MAX, "too many merges at once");
    }
}
