//! The records of an unclean election: one replica becomes a partition's only member.
//!
//! All others are dropped, also those that survive, since they may have committed what the elected
//! one lacks. Their nodes get new replicas by an ordinary reassignment.

use super::placement::Sites;
use super::placement::planner::{Node, Role};
use super::settings::WANTED_REPLICAS;
use super::{
    Admin, FeatureLevel, Metadata, MetadataRecord, NodeId, Partition, PartitionId, Resource,
};
use crate::config::topic::TopicConfig;
use sordini_raft::consensus::{Configuration, ReplicaId};

/// An upper bound of the size of a replica set in a record.
const MEMBERS_BYTES: usize = 400;
/// Versions that one election skips at most, each with a record.
const SKIPPED_MAX: usize = 64;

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
    /// For a node that is to be unregistered: reassignments for its partitions that have no running
    /// majority, and whose topic accepts an unclean election. None for a partition's last replica,
    /// since the node may return with it.
    pub(super) fn abandon_replicas(&self, node: NodeId) -> Vec<MetadataRecord> {
        let (metadata, alive) = (self.metadata(), self.partitions.brokers(self.listener));
        if metadata.feature_level() < FeatureLevel::UNCLEAN_ELECTION {
            return Vec::new();
        }
        let is_up = |id: NodeId| alive.iter().any(|broker| broker.node == id);
        let other = |id: &NodeId| Node {
            id: *id,
            rack: self.partitions.rack(*id).map(str::to_owned),
            role: match (is_up(*id), self.is_cordoned(*id)) {
                (false, _) => Role::Down,
                (true, true) => Role::Cordoned,
                (true, false) => Role::Open,
            },
        };
        let others: Vec<Node> =
            metadata.nodes().keys().filter(|id| **id != node).map(other).collect();
        let mut moves = Vec::new();
        for topic in metadata.topics() {
            for (partition, known) in (0..).zip(&topic.partitions) {
                if known.involves(node)
                    && !metadata.can_elect(known, is_up)
                    && !matches!(metadata.survivors(known)[..], [last] if last.node == node)
                    && TopicConfig::resolve(metadata, self.config, &topic.name)
                        .unclean_leader_election
                {
                    let (topic, mut target) = (topic.id, replacements(known, None, &others));
                    // A silent node may still return with its replica.
                    let before = known.destination();
                    let silent = before.iter().filter(|id| **id != node && !is_up(**id));
                    let silent = silent.filter(|id| metadata.nodes().contains_key(id));
                    target.extend(silent.take(before.len().saturating_sub(target.len())));
                    let record =
                        MetadataRecord::PartitionMoves { topic, partition, target: target.clone() };
                    moves.extend((!target.is_empty()).then_some(record));
                }
            }
        }
        moves
    }

    /// Makes `survivor`, or else a new and empty replica, the only member of a partition, and
    /// begins to restore the replication factor. Returns its node; none if nothing was drafted.
    pub fn elect_uncleanly(
        &mut self,
        place: PartitionId,
        survivor: Option<ReplicaId>,
        nodes: &[Node],
    ) -> Option<NodeId> {
        self.elect_uncleanly_from(0, place, survivor, nodes)
    }

    /// The same at version `version_min` of the replica set or a later one, as far as a batch has
    /// room for the versions in between.
    pub(crate) fn elect_uncleanly_from(
        &mut self,
        version_min: u64,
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
        let (factor, named) = (known.destination().len(), self.metadata().topic_by_id(topic)?);
        let is_short =
            target.len() < factor && self.metadata().wanted_replicas(named) < Some(factor);
        let resource = is_short.then(|| Resource::topic(&named.name));
        if !self.draft.has_room(4, 4 * MEMBERS_BYTES) {
            return None;
        }
        for _ in 0..SKIPPED_MAX {
            if now.version + 1 >= version_min || !self.draft.has_room(5, 5 * MEMBERS_BYTES) {
                break;
            }
            now.version += 1;
            let members = now.clone();
            self.draft.put(MetadataRecord::MembersChanged { topic, partition, members });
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
        if let Some(resource) = resource {
            let (key, value) = (WANTED_REPLICAS.to_owned(), factor.to_string());
            self.draft.put(MetadataRecord::ConfigSet { resource, key, value });
        }
        Some(elected.node)
    }
}

/// Where a partition goes after the election. It has running nodes only, since one that never
/// returns would keep all new replicas from becoming voters.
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
    target
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::{Compaction, Fold, TopicId};
    use sordini_log::clean::CleanPoint;
    use sordini_log::{LogId, Offset};

    const TOPIC: TopicId = TopicId([1; 16]);

    /// Metadata with one partition on nodes 1 to 3, and these further records.
    fn metadata(records: Vec<MetadataRecord>) -> Metadata {
        let (log, replicas) = (LogId(1), [1, 2, 3].map(NodeId).into());
        let first = [
            MetadataRecord::TopicCreated { topic: TOPIC, name: "t".into() },
            MetadataRecord::PartitionCreated { topic: TOPIC, partition: 0, log, replicas },
        ];
        let mut metadata = Metadata::new();
        for record in first.iter().chain(&records) {
            metadata.apply(metadata.end(), record).unwrap();
        }
        metadata
    }

    #[test]
    fn compaction_starts_over() {
        let point = CleanPoint { through: Offset(90), horizon: Offset(50) };
        let compaction = Compaction { point, ..Compaction::default() };
        let voters = vec![ReplicaId { node: NodeId(2), life: 0 }];
        let members = Configuration { version: 2, voters, ..Configuration::default() };
        let metadata = metadata(vec![
            MetadataRecord::PartitionCompacted { topic: TOPIC, partition: 0, compaction },
            MetadataRecord::MembersChanged { topic: TOPIC, partition: 0, members },
        ]);
        assert_eq!(metadata.partition_at((TOPIC, 0)).unwrap().compaction, Compaction::default());
    }

    #[test]
    fn running_nodes_replace_stopped_ones_as_far_as_there_are_any() {
        use Role::{Cordoned, Down, Open};
        let metadata = metadata(Vec::new());
        let target = |roles: &[Role]| {
            let node = |(id, role): (i32, &Role)| Node { id: NodeId(id), rack: None, role: *role };
            let nodes: Vec<Node> = (1..).zip(roles).map(node).collect();
            let partition = metadata.partition_at((TOPIC, 0)).unwrap();
            let target = replacements(partition, Some(NodeId(2)), &nodes);
            target.into_iter().map(|node| node.0).collect::<Vec<_>>()
        };
        assert_eq!(target(&[Down, Open, Down, Open, Open]), [2, 4, 5]);
        assert_eq!(target(&[Down, Open, Down, Cordoned, Open]), [2, 5]);
        assert_eq!(target(&[Open, Open, Open]), [1, 2, 3]);
        assert_eq!(target(&[Down, Open]), [2], "node 3 is unregistered");
    }
}
