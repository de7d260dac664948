//! A simpler interface to the [planner](super::goals), for callers without load reports.
//!
//! In order of priority, a plan gives each partition the wanted number of replicas on nodes that
//! stay, spreads them over racks, evens out the replica counts, and evens out preferred leaders.

#[cfg(test)]
mod tests;

use super::goals::{self, Partition, Planner, Rules, State};
use crate::config::balance::BalanceConfig;
use crate::metadata::NodeId;
use sordini_btree::BTreeMap;

/// What a plan may do with a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It may gain and lose replicas.
    Open,
    /// It gains no replicas.
    Cordoned,
    /// It is expected back: it gains nothing, and is not rebalanced.
    Down,
    /// Its replicas move to other nodes.
    Leaving,
}

/// A node of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Its id.
    pub id: NodeId,
    /// Its rack, if it has one and that is known.
    pub rack: Option<String>,
    /// See [`Role`].
    pub role: Role,
}

/// The planner's node, with unlimited room.
impl From<&Node> for goals::Node {
    fn from(node: &Node) -> goals::Node {
        let state = match node.role {
            Role::Open => State::Open,
            Role::Cordoned => State::Closed,
            Role::Down => State::Down,
            Role::Leaving => State::Leaving,
        };
        let is_up = state != State::Down;
        goals::Node {
            id: node.id,
            rack: node.rack.clone(),
            state,
            is_up,
            may_lead: is_up,
            is_steady: is_up,
            room: Some([u64::MAX.into(); 2]),
            ..goals::Node::default()
        }
    }
}

/// A partition of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    /// Equal for the partitions of one topic.
    pub topic: usize,
    /// Its replicas, the preferred leader first; during a reassignment, the target.
    pub replicas: Vec<NodeId>,
    /// How many replicas it should have.
    pub wanted: usize,
    /// It counts as load, but does not move.
    pub is_pinned: bool,
}

/// How much a plan changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Only partitions with a replica on a leaving node, or with the wrong number of replicas.
    Required,
    /// Also whatever improves rack spread and balance.
    Rebalance,
}

/// What the disks can take.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Space {
    /// By partition, what a copy takes. One whose size is unknown does not move.
    pub needs: Vec<Option<u64>>,
    /// By node, the bytes up to its limit, and up to the higher one that it may reach if no other
    /// node can help. One that is missing gains nothing.
    pub room: BTreeMap<NodeId, [i128; 2]>,
}

/// The new replicas of the partitions that change, by their index in `partitions`.
///
/// A replica stays on a leaving node if no other node can take it. A node that is missing from
/// `nodes` counts as down.
pub fn plan(nodes: &[Node], partitions: &[Layout], scope: Scope) -> Vec<(usize, Vec<NodeId>)> {
    plan_within(nodes, partitions, scope, None)
}

/// The same. With `space`, no node gets more than it has room for.
pub fn plan_within(
    nodes: &[Node],
    partitions: &[Layout],
    scope: Scope,
    space: Option<Space>,
) -> Vec<(usize, Vec<NodeId>)> {
    let mut known: BTreeMap<NodeId, goals::Node> =
        nodes.iter().map(|node| (node.id, node.into())).collect();
    for &id in partitions.iter().flat_map(|partition| &partition.replicas) {
        known.entry(id).or_insert_with(|| (&Node { id, rack: None, role: Role::Down }).into());
    }
    if let Some(space) = &space {
        known.values_mut().for_each(|node| node.room = space.room.get(&node.id).copied());
    }
    // No partition is large, so counts decide.
    let config = BalanceConfig { min_bytes: u64::MAX, ..BalanceConfig::default() };
    let rules = Rules { config, evens_counts: scope == Scope::Rebalance, ..Rules::default() };
    let mut planner = Planner::new(rules, known.into_values().collect());
    for (p, layout) in partitions.iter().enumerate() {
        let bytes = space.as_ref().map_or(Some(0), |space| space.needs[p]);
        // Unlike a pin, the lack of a leader also keeps a replica on a leaving node.
        let has_leader = !layout.is_pinned && bytes.is_some();
        let (topic, wanted) = (layout.topic, has_leader.then_some(layout.wanted.max(1)));
        let facts = Partition { topic, wanted, bytes, has_leader, ..Partition::default() };
        planner.add(facts, &layout.replicas, &[], &[]);
    }
    let mut moves = Vec::from_iter(planner.finish().steps.into_iter().map(|s| (s.partition, s.to)));
    moves.sort_unstable();
    moves
}
