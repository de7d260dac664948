//! Follows the size of the cluster: the check `cordon_obeyed`, and what must be true of nodes and
//! replicas once a run has converged.

use super::World;
use super::audit::PATIENCE;
use crate::failure::Failure;
use crate::load::operator::{Setting, alteration};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::metadata::members::nodes::PeerEntry;
use sordini_core::metadata::{FeatureLevel, Metadata, Resource};
use sordini_core::seam::NodeId;
use sordini_log::{LogId, Offset};
use sordini_wire::api::ApiKey;

const CHECK: &str = "cordon_obeyed";

/// What the newest committed metadata said.
#[derive(Clone, Debug, Default)]
pub(super) struct Resizing {
    seen: Offset,
    /// The nodes that take no new replicas, with the logs that they have or are to get.
    closed: BTreeMap<NodeId, BTreeSet<LogId>>,
    /// Logs from this one on are newer.
    log_next: LogId,
}

/// Read from the stored configs, and not through the broker's own rules.
fn is_marked(metadata: &Metadata, node: NodeId, key: &str) -> bool {
    metadata.configs(&Resource::broker(Some(node))).contains_key(key)
}

pub(super) fn is_closed(metadata: &Metadata, node: NodeId) -> bool {
    ["cordoned.log.dirs", "broker.decommission"].iter().any(|key| is_marked(metadata, node, key))
}

impl World {
    /// After a node's turn, if it is the first to have applied more metadata.
    pub(super) fn follow_resizing(&mut self, id: u32) -> Result<(), Failure> {
        let metadata = self.nodes[id as usize].shard.node().metadata();
        if !self.scenario.cluster || metadata.end() <= self.resizing.seen {
            return Ok(());
        }
        let mut closed = BTreeMap::new();
        for node in metadata.nodes().keys().filter(|node| is_closed(metadata, **node)) {
            let mut logs = BTreeSet::new();
            for topic in metadata.topics() {
                for (index, partition) in topic.partitions.iter().enumerate() {
                    if !partition.involves(*node) {
                        continue;
                    }
                    logs.insert(partition.log);
                    let before = self.resizing.closed.get(node);
                    // A new internal topic takes a cordoned node if there is no other.
                    let is_excused = topic.internal() && partition.log >= self.resizing.log_next;
                    if before.is_some_and(|logs| !logs.contains(&partition.log)) && !is_excused {
                        let what =
                            format!("node {} got a replica of {}-{index}", node.0, topic.name);
                        return Err(Failure::new(CHECK, what));
                    }
                }
            }
            self.looks.entry(CHECK).or_default().judge();
            closed.insert(*node, logs);
        }
        self.resizing = Resizing { seen: metadata.end(), closed, log_next: metadata.log_next() };
        if metadata.feature_level() >= FeatureLevel::BALANCING {
            self.ledger.balance.allowed_at.get_or_insert(self.now);
        }
        let fleet = &mut self.ledger.fleet;
        fleet.can_resize = metadata.feature_level() >= FeatureLevel::JOIN;
        fleet.leaving.clear();
        for id in fleet.members.clone() {
            let node = NodeId(id as i32);
            fleet.leaving.extend(is_marked(metadata, node, "broker.decommission").then_some(id));
            let is_out = matches!(metadata.peer_entry(node), Some(PeerEntry::Decommissioned(_)));
            if !is_out {
                fleet.retired.remove(&id);
            } else if fleet.retired.insert(id) {
                // It is not started again, and a running process has to stop by itself.
                fleet.members.remove(&id);
                fleet.parked.insert(id);
            }
        }
        Ok(())
    }

    /// The audit restarts a node and expects the same metadata, so it must not count as dead.
    pub(super) fn stop_replacing_dead_nodes(&mut self) -> Result<(), Failure> {
        let (resource, key) = (Resource::broker(None), "dead.broker.replacement.ms");
        let is_set = |world: &World| {
            let mut all = world.members().map(|node| node.shard.node().metadata());
            all.any(|metadata| metadata.configs(&resource).contains_key(key))
        };
        if !is_set(self) {
            return Ok(());
        }
        let request = alteration(Setting { resource: resource.clone(), key, value: None });
        let mut conn = self.connect(None, self.home(0));
        self.ask_across_elections(&mut conn, &request, 1, ApiKey::INCREMENTAL_ALTER_CONFIGS.0)?;
        self.hang_up(conn);
        let is_done = |world: &World| !is_set(world) && world.is_converged();
        self.run_until(PATIENCE, "liveness", "the deletion of a dynamic config", is_done)
    }

    /// What a resize still owes, now that all members are up.
    pub(super) fn unfinished_resize(&self) -> Option<String> {
        let fleet = &self.ledger.fleet;
        let metadata = self.leader(LogId::METADATA)?.shard.node().metadata();
        if let Some(node) = self.nodes.iter().find(|n| n.up && !fleet.members.contains(&n.id)) {
            return Some(format!("node {} was decommissioned, and has not stopped", node.id));
        }
        let nodes = || metadata.nodes().keys().copied();
        let open = nodes().filter(|node| !is_closed(metadata, *node)).count();
        let partitions = || metadata.topics().flat_map(|topic| &topic.partitions);
        for node in nodes().filter(|node| is_marked(metadata, *node, "broker.decommission")) {
            let mut own = partitions().filter(|partition| partition.involves(node));
            // A request that the operator had given up on may have cordoned the only other place.
            let is_crowded = open + 1 < metadata.nodes().len();
            if !is_crowded && own.all(|partition| self.leader(partition.log).is_some()) {
                let left: Vec<_> = partitions().filter(|p| p.involves(node)).collect();
                return Some(format!(
                    "node {} is still being decommissioned; it is in {left:?}, and the metadata \
                     log has {:?}",
                    node.0,
                    metadata.members()
                ));
            }
        }
        let voters = match metadata.nodes().len() - fleet.leaving.len() {
            few @ ..=2 => few,
            3 | 4 => 3,
            _ => 5,
        };
        if metadata.members().voters.len() != voters {
            return Some(format!("the metadata log does not have {voters} voters"));
        }
        for topic in metadata.topics() {
            let wanted = metadata.wanted_replicas(topic).unwrap_or(0).min(open);
            if topic.partitions.iter().any(|partition| partition.destination().len() < wanted) {
                return Some(format!("{} has not grown to {wanted} replicas", topic.name));
            }
        }
        for member in self.members() {
            let peers = member.shard.node().peers();
            let mut others = nodes().filter(|node| node.0 as u32 != member.id);
            if let Some(node) = others.find(|node| !peers.is_alive(*node)) {
                return Some(format!("node {} is not connected to node {}", member.id, node.0));
            }
            let has_left = |node: &NodeId| {
                !metadata.nodes().contains_key(node) && metadata.peer_entry(*node).is_some()
            };
            if let Some(node) = peers.nodes().find(has_left) {
                return Some(format!("node {} still dials node {}", member.id, node.0));
            }
        }
        None
    }
}
