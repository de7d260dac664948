//! The reassignments that the operator submits, from the planner that the commands use.

use crate::ledger::fleet::Fleet;
use crate::load::moves::Move;
use sordini_core::metadata::placement::planner::{self, Layout, Node, Role, Scope};
use sordini_core::seam::NodeId;
use sordini_wire::message::metadata::MetadataResponse;

#[derive(Clone, Debug)]
pub enum Goal {
    /// `sordini cluster rebalance`.
    Balance,
    /// `sordini topic alter --replicas`.
    Replicas(String, usize),
    /// No partition has more replicas than this.
    AtMost(usize),
    /// This node has no replicas.
    Drain(u32),
}

pub fn plan(goal: &Goal, fleet: &Fleet, metadata: &MetadataResponse) -> Vec<Move> {
    let node = |id: &u32| {
        let broker = metadata.brokers.iter().find(|broker| broker.node_id == *id as i32);
        let role = match goal {
            Goal::Drain(leaving) if leaving == id => Role::Leaving,
            Goal::Drain(_) => Role::Open,
            _ => broker.map_or(Role::Down, |_| Role::Open),
        };
        let rack = broker.and_then(|broker| broker.rack.as_deref()).map(str::to_owned);
        Node { id: NodeId(*id as i32), rack, role }
    };
    let nodes: Vec<Node> = fleet.members.iter().map(node).collect();
    let (mut places, mut layouts) = (Vec::new(), Vec::new());
    for (number, topic) in metadata.topics.iter().enumerate() {
        let name = topic.name.clone().unwrap_or_default();
        for partition in &topic.partitions {
            let replicas: Vec<NodeId> =
                partition.replica_nodes.iter().copied().map(NodeId).collect();
            let wanted = match goal {
                Goal::Replicas(of, count) if *name == **of => *count,
                Goal::AtMost(most) => replicas.len().min(*most),
                Goal::Drain(_) => replicas.len().min(nodes.len() - 1),
                _ => replicas.len(),
            };
            places.push((name.clone(), partition.partition_index));
            layouts.push(Layout { topic: number, replicas, wanted, is_pinned: false });
        }
    }
    let scope = if matches!(goal, Goal::Balance) { Scope::Rebalance } else { Scope::Required };
    let planned = |(at, target): (usize, Vec<NodeId>)| {
        let (name, index) = places[at].clone();
        (name, index, Some(target.iter().map(|node| node.0).collect()))
    };
    planner::plan(&nodes, &layouts, scope).into_iter().map(planned).collect()
}
