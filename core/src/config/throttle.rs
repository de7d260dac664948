//! The keys of replication throttles.

use crate::metadata::NodeId;
use crate::metadata::settings::elements;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Bytes per second that a node sends for its throttled leader replicas.
pub const LEADER_RATE: &str = "leader.replication.throttled.rate";
/// Bytes per second that a node receives for its throttled follower replicas.
pub const FOLLOWER_RATE: &str = "follower.replication.throttled.rate";
/// Bytes per second that each node sends, and receives, for the new replicas of reassignments.
pub const MOVE_RATE: &str = "reassignment.throttled.rate";

/// A rate as it is configured; none is no limit.
pub fn rate(value: &str) -> Option<u64> {
    value.trim().parse().ok().filter(|rate| *rate < i64::MAX as u64)
}

/// The value of a topic's `leader.` or `follower.replication.throttled.replicas`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ThrottledReplicas {
    /// The empty list.
    None,
    /// `*`.
    All,
    /// Pairs of partition and node, shared by the partitions of the topic.
    Listed(Arc<BTreeSet<(i32, NodeId)>>),
}

impl ThrottledReplicas {
    /// Reads a value that has passed its check.
    pub fn parse(value: &str) -> ThrottledReplicas {
        let pair = |text: &str| {
            let (partition, node) = text.split_once(':')?;
            Some((partition.parse().ok()?, NodeId(node.parse().ok()?)))
        };
        match value.trim() {
            "" => ThrottledReplicas::None,
            "*" => ThrottledReplicas::All,
            list => ThrottledReplicas::Listed(Arc::new(elements(list).filter_map(pair).collect())),
        }
    }

    /// Whether it names a node's replica of a partition.
    pub fn contains(&self, partition: i32, node: NodeId) -> bool {
        match self {
            ThrottledReplicas::None => false,
            ThrottledReplicas::All => true,
            ThrottledReplicas::Listed(pairs) => pairs.contains(&(partition, node)),
        }
    }
}
