//! The feature levels that this node and its peers support.

use super::Local;
use crate::metadata::{Committed, FeatureLevel, LevelRange, Metadata};
use crate::peers::Peers;
use sordini_raft::NodeId;

/// Part of the message with which a node stops on a level that it does not support.
pub const UNSUPPORTED_LEVEL: &str = "unsupported feature level";

impl Local {
    /// The levels that this node supports.
    pub(crate) fn supported_levels(&self) -> LevelRange {
        let max = FeatureLevel(self.config.feature_level_max);
        let max = max.clamp(FeatureLevel::BASE, FeatureLevel::LATEST);
        LevelRange { min: FeatureLevel::BASE, max }
    }

    /// The levels that a node supported when it last connected to this process.
    pub(crate) fn levels_of(&self, peers: &Peers, node: NodeId) -> Option<LevelRange> {
        match node == self.me() {
            true => Some(self.supported_levels()),
            false => peers.levels_of(node),
        }
    }

    /// The highest level that these nodes and this one are all known to support.
    pub(crate) fn common_level(
        &self,
        peers: &Peers,
        nodes: impl Iterator<Item = NodeId>,
    ) -> FeatureLevel {
        let highest = nodes.map(|node| self.levels_of(peers, node).unwrap_or_default().max);
        highest.fold(self.supported_levels().max, FeatureLevel::min)
    }

    /// Whether a peer can read all of this node's metadata log.
    pub(crate) fn can_read_metadata(
        &self,
        peers: &Peers,
        metadata: &Committed<Metadata>,
        node: NodeId,
    ) -> bool {
        let max = self.levels_of(peers, node).unwrap_or_default().max;
        max >= FeatureLevel::LATEST || max >= metadata.drafted_level()
    }

    /// Why this node stops: `what` is at a higher level.
    pub(crate) fn unsupported_level(&self, what: &str, level: FeatureLevel) -> String {
        let remedy = match level <= FeatureLevel::LATEST {
            true => "Remove feature.level.max",
            false => "Run a newer release",
        };
        format!(
            "{UNSUPPORTED_LEVEL}: {what} is at level {level}, but this node supports {}. \
             {remedy}; the level cannot be lowered",
            self.supported_levels()
        )
    }
}
