//! The records of an unclean election: one replica becomes a partition's only member.
//!
//! All others are dropped, also those that survive, since they may have committed what the elected
//! one lacks. Their nodes get new replicas by an ordinary reassignment.

use super::placement::Sites;
use super::placement::planner::{Node, Role};
use super::{Admin, Metadata, MetadataRecord, NodeId, Partition, PartitionId};
use sordini_raft::consensus::{Configuration, ReplicaId};

/// An upper bound of the size of a replica set in a record.
const MEMBERS_BYTES: usize = 400;

impl Metadata {
    /// A partition, by the id of its topic and its index.
    pub fn partition_at(&self, (topic, index): PartitionId) -> Option<&Partition> {
        self.topic_by_id(topic)?.partition(index)
    }

    /// The members whose node is registered with the directory that holds them.
    pub fn survivors(&self, partition: &Partition) -> Vec<ReplicaId> {
        let mut all = partition.members.members();
        all.retain(|id| {
            self.nodes.contains_key(&id.node) && !self.is_lost(&partition.members, *id)
        });
        all
    }

    /// Whether a partition can get a leader without losing records, with only these nodes.
    pub fn can_elect(&self, partition: &Partition, is_up: impl Fn(NodeId) -> bool) -> bool {
        let survivors = self.survivors(partition);
        partition.members.is_quorum(|id| survivors.contains(&id) && is_up(id.node))
    }

    /// The partitions that no returning node can give a leader.
    pub fn without_majority(&self) -> Vec<PartitionId> {
        let is_lost = |partition: &Partition| {
            !self.can_elect(partition, |_| true) && self.retirement(partition).is_none()
        };
        let topics = self.topics().filter(|_| !self.nodes.is_empty());
        let all = topics.flat_map(|t| (0..).zip(&t.partitions).map(|(i, p)| ((t.id, i), p)));
        all.filter(|(_, partition)| is_lost(partition)).map(|(place, _)| place).collect()
    }
}

impl Admin<'_> {
    /// Makes `survivor`, or else a new and empty replica, the only member of a partition, and
    /// begins to restore the replication factor. Returns its node; none if nothing was drafted.
    pub fn elect_uncleanly(
        &mut self,
        place @ (topic, partition): PartitionId,
        survivor: Option<ReplicaId>,
        nodes: &[Node],
    ) -> Option<NodeId> {
        let known = self.metadata().partition_at(place)?;
        let target = replacements(known, survivor.map(|id| id.node), nodes);
        let is_up = |node: &&NodeId| nodes.iter().any(|n| n.id == **node && n.role != Role::Down);
        let empty =
            || Some(self.metadata().new_replica(&known.members, *target.iter().find(is_up)?));
        let elected = survivor.or_else(empty)?;
        let mut now = known.members.clone();
        if !self.draft.has_room(3, 3 * MEMBERS_BYTES) {
            return None;
        }
        // Else the result would look like the orderly end of that reassignment.
        if now.incoming == [elected] {
            let learners = std::mem::take(&mut now.incoming);
            now = Configuration { version: now.version + 1, learners, ..now };
            now.learners.retain(|id| !now.voters.contains(id));
            let members = now.clone();
            self.draft.put(MetadataRecord::MembersChanged { topic, partition, members });
        }
        let (version, voters) = (now.version + 1, vec![elected]);
        let members = Configuration { version, voters, ..Configuration::default() };
        self.draft.put(MetadataRecord::MembersChanged { topic, partition, members });
        self.draft.put(MetadataRecord::PartitionMoves { topic, partition, target });
        Some(elected.node)
    }
}

/// Where a partition goes after the election. Running nodes take the places of stopped ones, since
/// one node that never returns would keep all new replicas from becoming voters.
fn replacements(partition: &Partition, survivor: Option<NodeId>, nodes: &[Node]) -> Vec<NodeId> {
    let before = partition.destination();
    let role = |id: NodeId| nodes.iter().find(|node| node.id == id).map(|node| node.role);
    let stays = |id: &NodeId| Some(*id) == survivor || role(*id).is_some_and(|r| r != Role::Down);
    let mut target: Vec<NodeId> = before.iter().copied().filter(stays).collect();
    if target.len() < before.len() {
        target.extend(survivor.filter(|node| !before.contains(node)));
    }
    let usable = nodes.iter().filter(|node| node.role == Role::Open || target.contains(&node.id));
    let mut sites = Sites::new(usable.map(|node| (node.id, node.rack.as_deref())));
    sites.fill(&mut target, before.len(), partition.log.0 as usize);
    for id in before.iter().filter(|id| role(**id).is_some()) {
        if target.len() < before.len() && !target.contains(id) {
            target.push(*id);
        }
    }
    target
}
