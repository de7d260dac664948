//! The nodes that should lead nothing, as the committed metadata name them.
//!
//! No replica list is reordered for that. Each leader decides for itself, so a demotion also covers
//! the metadata log and pinned partitions, and leaves nothing to undo.

use crate::metadata::Metadata;
use sordini_raft::NodeId;

/// A demoted leader looks for successors once in so many ticks. That visits all its partitions, and
/// some may never have one.
const SEARCH_TICKS: u64 = 5;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct Demotions {
    nodes: Vec<NodeId>,
    is_own: bool,
    is_searching: bool,
}

impl Demotions {
    pub(super) fn has(&self, node: NodeId) -> bool {
        self.nodes.contains(&node)
    }

    /// Whether this node is demoted.
    pub(super) fn is_own(&self) -> bool {
        self.is_own
    }

    /// Whether this node looks for successors in this tick.
    pub(super) fn is_searching(&self) -> bool {
        self.is_searching
    }

    pub(super) fn read(&mut self, metadata: &Metadata, me: NodeId) {
        self.nodes = metadata.nodes().keys().copied().filter(|n| metadata.is_demoted(*n)).collect();
        self.is_own = self.has(me);
    }

    pub(super) fn tick(&mut self, ticks: u64, leads_any: bool) {
        self.is_searching = self.is_own && leads_any && ticks.is_multiple_of(SEARCH_TICKS);
    }
}
