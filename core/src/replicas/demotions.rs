//! The nodes that should lead nothing, as the committed metadata name them.
//!
//! No replica list is reordered for that. Each leader decides for itself, so a demotion also covers
//! the metadata log and pinned partitions, and leaves nothing to undo.
//!
//! A node that cannot use the object store while another can is demoted for tiered partitions.

use crate::base::store_status::StoreState;
use crate::metadata::Metadata;
use crate::partition::replica::TICK_MS;
use sordini_btree::BTreeMap;
use sordini_mutant::mutant;
use sordini_raft::NodeId;

/// A demoted leader looks for successors once in so many ticks. That visits all its partitions, and
/// some may never have one.
const SEARCH_TICKS: u64 = 5;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct Demotions {
    nodes: Vec<NodeId>,
    is_searching: bool,
    /// The nodes whose store is not ready while another's is, with the rest of their grace, ms.
    unready: BTreeMap<NodeId, u64>,
}

impl Demotions {
    pub(super) fn has(&self, node: NodeId) -> bool {
        self.nodes.contains(&node)
    }

    /// Whether a node has not shown that it can use the store, though another has.
    pub(super) fn may_lack_store(&self, node: NodeId) -> bool {
        self.unready.contains_key(&node)
    }

    /// Whether that has outlasted its grace.
    pub fn lacks_store(&self, node: NodeId) -> bool {
        self.unready.get(&node) == Some(&0)
    }

    /// Each tick: takes the states of the reachable nodes, this one included.
    pub fn observe_stores(&mut self, states: &[(NodeId, StoreState)], grace_ms: u64) {
        let is_usable = states.iter().any(|(_, state)| *state == StoreState::Ready);
        let is_usable = mutant!(Z12, is_usable, false);
        let before = std::mem::take(&mut self.unready);
        for (node, _) in states.iter().filter(|(_, s)| is_usable && *s != StoreState::Ready) {
            let left_ms = before.get(node).map_or(grace_ms, |ms| ms.saturating_sub(TICK_MS));
            self.unready.insert(*node, left_ms);
        }
    }

    /// Whether this node looks for successors in this tick.
    pub(super) fn is_searching(&self) -> bool {
        self.is_searching
    }

    pub(super) fn read(&mut self, metadata: &Metadata) {
        self.nodes = metadata.nodes().keys().copied().filter(|n| metadata.is_demoted(*n)).collect();
    }

    pub(super) fn tick(&mut self, me: NodeId, ticks: u64, leads_any: bool) {
        let is_own = self.has(me) || self.lacks_store(me);
        self.is_searching = is_own && leads_any && ticks.is_multiple_of(SEARCH_TICKS);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use StoreState::*;

    #[test]
    fn a_node_lacks_the_store_only_while_another_has_it() {
        // Ticks with the states of two nodes; whether the first may lack the store, and does.
        for (history, expected) in [
            (vec![(9, Ready, Unreachable)], (false, false)),
            (vec![(2, Checking, Ready)], (true, false)),
            (vec![(9, Checking, Ready)], (true, true)),
            (vec![(9, Disabled, Ready)], (true, true)),
            (vec![(9, Unreachable, Unreachable)], (false, false)),
            (vec![(9, Unreachable, Unreachable), (2, Unreachable, Ready)], (true, false)),
            (vec![(9, Foreign, Ready), (1, Ready, Ready)], (false, false)),
        ] {
            let (mut demotions, node) = (Demotions::default(), NodeId(1));
            for &(ticks, own, other) in &history {
                let states = [(node, own), (NodeId(2), other)];
                (0..ticks).for_each(|_| demotions.observe_stores(&states, 5 * TICK_MS));
            }
            let found = (demotions.may_lack_store(node), demotions.lacks_store(node));
            assert_eq!(found, expected, "{history:?}");
        }
    }
}
