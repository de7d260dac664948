//! Caps on the memory that clients can leave behind on a node.
//!
//! A cap refuses new entries at the leader, after authorization. It evicts nothing, and neither
//! replay nor replication looks at it, so a node may hold more than its cap after a failover.

/// The broker keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caps {
    /// `max.group.state.bytes`: groups, members and committed offsets.
    pub group_bytes: u64,
    /// `max.transaction.state.bytes`: transactional ids and their partitions.
    pub transaction_bytes: u64,
    /// `max.share.state.bytes`: share sessions, and the windows of the partitions that are led.
    pub share_bytes: u64,
    /// `max.producer.states`: pairs of a producer id and a partition.
    pub producer_states: u64,
    /// `max.incremental.fetch.session.cache.partitions`: partitions in all fetch sessions.
    pub session_partitions: usize,
}

/// What is used of a cap when a request begins.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    used: u64,
    cap: u64,
    /// The total up to which existing entries may grow.
    ceiling: u64,
    has_refused: bool,
}

impl Budget {
    /// With `used` bytes in use, and `loaded` when a coordinator last finished loading: what a
    /// failover brings must not take the room for growth.
    pub fn new(used: u64, loaded: u64, cap: u64) -> Budget {
        Budget { used, cap, ceiling: cap.max(loaded).saturating_add(cap / 4), has_refused: false }
    }

    /// Whether new entries of `new` bytes fit, and existing ones may grow by `growth` bytes.
    /// Growth has a quarter more room, so that running applications survive a full cap.
    pub fn admits(&mut self, new: u64, growth: u64) -> bool {
        let total = self.used + new + growth;
        let fits = (new == 0 || total <= self.cap) && (growth == 0 || total <= self.ceiling);
        self.has_refused |= !fits;
        fits
    }

    /// The same for one entry that had `before` bytes, if it existed.
    pub fn admits_one(&mut self, before: Option<u64>, after: u64) -> bool {
        match before {
            None => self.admits(after, 0),
            Some(before) => self.admits(0, after.saturating_sub(before)),
        }
    }

    /// Whether it has refused something.
    pub fn has_refused(self) -> bool {
        self.has_refused
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn existing_entries_outlive_a_full_cap() {
        let mut full = Budget::new(1000, 0, 1000);
        assert!(full.admits_one(Some(10), 260) && !full.has_refused());
        assert!(!full.admits_one(None, 1) && !full.admits_one(Some(10), 261) && full.has_refused());
        let mut after_failover = Budget::new(5000, 5000, 1000);
        assert!(after_failover.admits(0, 250));
        assert!(!after_failover.admits(0, 251) && !after_failover.admits(1, 0));
    }
}
