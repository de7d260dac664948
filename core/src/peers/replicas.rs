//! What the connections between nodes say about a replica, and about the links of other nodes.

use super::Peers;
use crate::base::DirectoryId;
use sordini_raft::NodeId;
use sordini_raft::consensus::ReplicaId;

impl Peers {
    /// This node's id.
    pub(crate) fn me(&self) -> NodeId {
        self.me
    }

    /// Whether a replica is this node's, or on the current directory of a reachable node.
    pub(crate) fn is_present(&self, id: ReplicaId) -> bool {
        id.node == self.me || self.has_directory_of(id) && self.is_heard(id.node)
    }

    /// Whether another node is alive with the directory that holds this replica.
    pub(crate) fn is_replica_alive(&self, id: ReplicaId) -> bool {
        self.has_directory_of(id) && self.is_alive(id.node)
    }

    fn has_directory_of(&self, id: ReplicaId) -> bool {
        self.hello(id.node).is_some_and(|hello| hello.directory() == DirectoryId::of(id))
    }

    /// Whether a node is up, and this one's link to it is down or too slow.
    pub(crate) fn is_missing_link(&self, node: NodeId) -> bool {
        !self.carries(self.me, node) && self.is_reachable(node)
    }

    /// Whether the link between two nodes is up, as `from` sees it.
    pub(crate) fn is_link_up(&self, from: NodeId, to: NodeId) -> bool {
        match from == self.me {
            _ if from == to => true,
            true => self.is_linked(to),
            // A release that reports no links is taken to have those that this node has.
            false if self.predates_queries(from) => to == self.me || self.is_linked(to),
            false => self.reaches(from, to),
        }
    }
}
