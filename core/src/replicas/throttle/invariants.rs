//! Each throttled Append gets its turn, and each budget is refilled.

use super::Throttle;

impl Throttle {
    pub fn invariants(&self) {
        for (key, flow) in self.flows.iter() {
            assert_eq!(flow.held.is_some(), self.queue.contains(key), "{key:?}: throttled Append");
        }
        assert!(self.budgets.keys().all(|limit| self.rates.contains_key(limit)), "a stale budget");
    }
}
