//! This node's own configuration, limits and stage.

use crate::config::broker::BrokerConfig;
use crate::limits::Limits;
use sordini_log::GroupSeq;
use sordini_raft::NodeId;

/// How far the node is between its start and its shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Recovery reads the disk. No listener is open.
    Booting,
    /// Recovery is over, and this commit batch must become durable first.
    Starting(GroupSeq),
    /// The node waits for its cluster. Only the listener for peers is open.
    Joining,
    /// Clients are served.
    Serving,
    /// No new request is taken, and those in progress are completed.
    Draining,
}

/// What components read about this node. The node lends it immutably, so only it changes them.
#[derive(Clone, Debug)]
pub(crate) struct Local {
    pub config: BrokerConfig,
    pub limits: Limits,
    pub stage: Stage,
}

impl Local {
    /// This node's id.
    pub fn me(&self) -> NodeId {
        self.config.node_id
    }

    /// Whether there are other nodes.
    pub fn is_clustered(&self) -> bool {
        !self.config.members.is_empty()
    }
}
