//! The descriptors that are reserved for other nodes, and the bound on strangers at the peer port.
//!
//! A connection to the peer port is a stranger until the machine has recognized a node on it. The
//! machine keeps two connections per node. Strangers have a fixed number of places, and a new one
//! evicts the oldest, so neither clients nor strangers can keep a node out.

use sordini_core::seam::{ConnId, Mono};
use std::collections::BTreeMap;
use std::time::Duration;

/// Strangers that may stay at once.
const STRANGERS_MAX: usize = 32;
/// How long a stranger is safe from eviction, so that a node can complete its handshake.
const GRACE: Duration = Duration::from_millis(100);
/// Per node: two connections in each direction, and as many for their replacements and lookups.
const NODE_DESCRIPTORS: usize = 8;

/// The descriptors that a node of a cluster of `nodes` keeps from its clients. Its own share is
/// left for a node that joins.
pub fn peer_descriptors(nodes: usize) -> usize {
    if nodes == 0 { 0 } else { STRANGERS_MAX + NODE_DESCRIPTORS * nodes }
}

/// The strangers at the peer port, with the times at which they were accepted.
#[derive(Default)]
pub(crate) struct Strangers {
    accepted: BTreeMap<ConnId, Mono>,
    evictions: u64,
}

impl Strangers {
    /// Frees the places of the connections on which the machine has recognized a node.
    pub fn recognize(&mut self, is_node: impl Fn(ConnId) -> bool) {
        self.accepted.retain(|conn, _| !is_node(*conn));
    }

    /// Whether another connection may be accepted.
    pub fn has_room(&self, now: Mono) -> bool {
        self.accepted.len() < STRANGERS_MAX || self.evictable_at().is_some_and(|at| at <= now)
    }

    /// When the oldest may be evicted, if all places are taken and no eviction is in progress.
    pub fn evictable_at(&self) -> Option<Mono> {
        let oldest = self.accepted.values().next().filter(|_| self.accepted.len() == STRANGERS_MAX);
        oldest.map(|at| *at + GRACE)
    }

    /// Counts a new connection. Returns the one that must be closed for it.
    pub fn enter(&mut self, now: Mono, conn: ConnId) -> Option<ConnId> {
        self.accepted.insert(conn, now);
        let oldest =
            *self.accepted.keys().next().filter(|_| self.accepted.len() > STRANGERS_MAX)?;
        self.evictions += 1;
        if self.evictions.is_power_of_two() {
            tracing::warn!(
                closed = self.evictions,
                "too many connections to the peer port are not from nodes: closing the oldest; \
                 check that no client uses this port"
            );
        }
        Some(oldest)
    }

    /// A connection is closed.
    pub fn leave(&mut self, conn: ConnId) {
        self.accepted.remove(&conn);
    }
}
