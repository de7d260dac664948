//! The remote cache's counters and timers, compared with its entries.

use super::{RemoteCache, State};

impl RemoteCache {
    pub fn invariants(&self) {
        let mut loading = (0, 0);
        for pool in [&self.footers, &self.runs] {
            let bytes: u64 = pool.entries.values().map(|entry| entry.bytes).sum();
            assert_eq!(pool.bytes, bytes, "bytes in the remote cache");
            // An entry without bytes waits for a barrier, not for the store.
            for entry in pool.entries.values().filter(|entry| entry.bytes > 0) {
                if let State::Loading(load) = &entry.state {
                    loading = (loading.0 + 1, loading.1 + load.range().1);
                }
            }
        }
        assert_eq!(self.loading, loading, "remote reads in flight");
        assert!(self.streams.is_empty() || self.expires_at.is_some(), "streams never expire");
        self.streams.invariants();
    }
}
