//! Bounds the memory of incomplete requests across all connections and threads.
//!
//! Beyond the limit, the connection that has been silent longest within a request is evicted.

use sordini_core::seam::ConnId;
use std::collections::BTreeMap;
use std::net::SocketAddr;

/// The state of a connection's incomplete request.
pub(crate) struct Progress {
    /// What has arrived of it; 0 once it is complete or abandoned.
    pub bytes: u64,
    pub peer: SocketAddr,
    /// A peer that is not read from is not silent.
    pub is_reading: bool,
}

enum Entry {
    /// With its key in [`Unfinished::silent`], where it is listed while it is read from.
    Counted { bytes: u64, stamp: u64 },
    /// Its thread may report more progress before it gets the order to close.
    Evicted,
}

/// See the module.
#[derive(Default)]
pub(crate) struct Unfinished {
    entries: BTreeMap<ConnId, Entry>,
    /// The candidates for eviction, by the time of their last progress.
    silent: BTreeMap<u64, (ConnId, SocketAddr)>,
    stamp: u64,
    bytes: u64,
    evictions: u64,
}

impl Unfinished {
    pub fn update(&mut self, conn: ConnId, Progress { bytes, peer, is_reading }: Progress) {
        if bytes > 0 && matches!(self.entries.get(&conn), Some(Entry::Evicted)) {
            return;
        }
        self.remove(conn);
        if bytes > 0 {
            (self.bytes, self.stamp) = (self.bytes + bytes, self.stamp + 1);
            self.entries.insert(conn, Entry::Counted { bytes, stamp: self.stamp });
            self.silent.extend(is_reading.then_some((self.stamp, (conn, peer))));
        }
    }

    /// The next connection to close, while more than `limit` bytes are held.
    pub fn evict(&mut self, limit: u64) -> Option<ConnId> {
        let &(conn, peer) = self.silent.values().next().filter(|_| self.bytes > limit)?;
        self.remove(conn);
        self.entries.insert(conn, Entry::Evicted);
        self.evictions += 1;
        // Many of them must not fill the log.
        if self.evictions.is_power_of_two() {
            tracing::warn!(
                %peer,
                limit,
                closed = self.evictions,
                "too much memory in incomplete requests: closing the connection that has been \
                 idle longest"
            );
        }
        Some(conn)
    }

    fn remove(&mut self, conn: ConnId) {
        if let Some(Entry::Counted { bytes, stamp }) = self.entries.remove(&conn) {
            self.bytes -= bytes;
            self.silent.remove(&stamp);
        }
    }
}
