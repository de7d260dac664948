//! How stale the metadata of a cluster's nodes may be.
//!
//! As in Kafka, a broker answers from the metadata that it has applied. A response is therefore
//! judged against every state since the oldest change that some serving node still lacked.

use sordini_btree::BTreeMap;

/// Metadata changes in log order. Times are wall clock, ms.
#[derive(Clone, Debug, Default)]
pub struct Propagation {
    /// The end offset of each change, and when the first node applied it.
    committed: Vec<(u64, i64)>,
    /// When every serving node had applied it.
    applied: Vec<i64>,
    /// For each node: its life, and how many changes were committed when that began.
    starts: BTreeMap<usize, (u32, usize)>,
    /// What [`Propagation::has_changed`] was last given.
    states: Vec<(u32, bool, u64)>,
}

impl Propagation {
    /// Whether there is anything to observe, given each node's life, whether it serves, and the
    /// offset that it has applied.
    pub fn has_changed(&mut self, states: impl Iterator<Item = (u32, bool, u64)> + Clone) -> bool {
        let has_changed = !states.clone().eq(self.states.iter().copied());
        if has_changed {
            self.states = states.collect();
        }
        has_changed
    }

    /// A node is running; `serves` is the offset that it has applied, once it serves clients.
    ///
    /// It may begin to serve without changes that all others have, but only if they were committed
    /// after it started.
    pub fn observe_node(&mut self, node: usize, life: u32, serves: Option<u64>) {
        let start = self.starts.entry(node).or_insert((life, self.committed.len()));
        if start.0 != life {
            *start = (life, self.committed.len());
        }
        if let Some(offset) = serves {
            let has = self.committed.partition_point(|(end, _)| *end <= offset);
            self.applied.truncate(has.max(start.1));
        }
    }

    /// Nodes have applied the metadata log up to offsets between `oldest` and `newest`.
    pub fn observe(&mut self, oldest: u64, newest: u64, now: i64) {
        if self.committed.last().is_none_or(|(end, _)| *end < newest) {
            self.committed.push((newest, now));
        }
        while self.committed.get(self.applied.len()).is_some_and(|(end, _)| *end <= oldest) {
            self.applied.push(now);
        }
    }

    /// At time `at`, every serving node had all changes from before the returned time.
    pub fn as_of(&self, at: i64) -> i64 {
        self.oldest_missing(at).map_or(at, |committed| committed.min(at))
    }

    /// Whether some serving node lacked a committed change at time `at`.
    pub fn lagged(&self, at: i64) -> bool {
        self.oldest_missing(at).is_some_and(|committed| committed <= at)
    }

    fn oldest_missing(&self, at: i64) -> Option<i64> {
        let index = self.applied.partition_point(|applied| *applied < at);
        self.committed.get(index).map(|(_, committed)| *committed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_starts_may_lack_only_what_was_committed_since() {
        let mut propagation = Propagation::default();
        propagation.observe(5, 5, 100);
        propagation.observe_node(2, 0, None);
        propagation.observe(9, 9, 200);
        propagation.observe_node(2, 0, Some(0));
        assert_eq!(propagation.as_of(300), 200);
    }

    #[test]
    fn metadata_may_be_stale_only_while_a_node_lags() {
        let mut propagation = Propagation::default();
        propagation.observe(0, 5, 100);
        propagation.observe(0, 9, 200);
        propagation.observe(5, 9, 300);
        propagation.observe(9, 9, 400);
        assert_eq!([50, 250, 350, 450].map(|at| propagation.as_of(at)), [50, 100, 200, 450]);
        assert_eq!([50, 100, 401].map(|at| propagation.lagged(at)), [false, true, false]);
    }
}
