//! What a node tells its peers about itself with every heartbeat.

pub use crate::base::Condition;
use sordini_raft::NodeId;

/// A node's condition, and its view of the network.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// See [`Condition`].
    pub condition: Condition,
    /// Its clock, which the receiver echoes.
    pub tick: u64,
    /// One for each of its peers.
    pub links: Vec<Link>,
}

/// The connections with one peer, as one side sees them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    /// The peer.
    pub node: NodeId,
    /// Whether bytes arrive from it, by [`Lane`](crate::seam::Lane).
    pub receives: [bool; 2],
    /// The last tick that has arrived from it, by lane.
    pub echo: [u64; 2],
    /// Whether both connections work in both directions.
    pub is_up: bool,
    /// Whether records reach it without a long queue.
    pub is_timely: bool,
}

impl Status {
    /// The link to a node.
    pub fn link(&self, node: NodeId) -> Option<Link> {
        self.links.iter().find(|link| link.node == node).copied()
    }

    /// Whether the link to a node is up.
    pub fn reaches(&self, node: NodeId) -> bool {
        self.link(node).is_some_and(|link| link.is_up)
    }
}
