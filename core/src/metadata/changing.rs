//! An index of the partitions whose replica sets have to change, so that nobody has to search all
//! partitions for them. It is derived from the rest of the metadata, and is not stored.

use super::{Metadata, MetadataRecord, NodeId, Partition, PartitionId, TopicId};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::LogId;
use sordini_mutant::mutant;

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changing {
    /// Reassignments that have yet to begin copying.
    pub queued: BTreeMap<LogId, PartitionId>,
    /// All others.
    pub running: BTreeMap<LogId, PartitionId>,
    /// By node: the partitions without a quorum that have a voter in an earlier directory of it.
    stranded: BTreeMap<NodeId, BTreeSet<LogId>>,
}

impl Changing {
    /// The partition of a log in either list.
    pub fn get(&self, log: LogId) -> Option<PartitionId> {
        self.running.get(&log).or(self.queued.get(&log)).copied()
    }

    pub(super) fn remove(&mut self, log: LogId) {
        self.queued.remove(&log);
        self.running.remove(&log);
        self.stranded.retain(|_, logs| {
            logs.remove(&log);
            !logs.is_empty()
        });
    }
}

impl Partition {
    /// The nodes to which a reassignment has to copy it.
    pub fn added(&self) -> impl Iterator<Item = NodeId> {
        self.target.iter().copied().filter(|node| !self.replicas.contains(node))
    }

    /// Whether a reassignment has yet to begin copying.
    pub fn is_queued(&self) -> bool {
        let members = &self.members;
        members.learners.is_empty() && members.incoming.is_empty() && self.added().next().is_some()
    }
}

impl Metadata {
    /// The changing partitions of all topics. The metadata log is not among them.
    pub fn changing_partitions(&self) -> &Changing {
        &self.changing
    }

    /// All logs whose members are not those that they are to have, sorted by partition.
    pub fn changing(&self) -> Vec<(TopicId, i32, LogId)> {
        self.changing_among(self.changing.running.keys().chain(self.changing.queued.keys()))
    }

    /// The same among these logs and the metadata log.
    pub fn changing_among<'a>(
        &self,
        logs: impl IntoIterator<Item = &'a LogId>,
    ) -> Vec<(TopicId, i32, LogId)> {
        let place =
            |log: &LogId| self.changing.get(*log).map(|(topic, index)| (topic, index, *log));
        let mut all: Vec<_> = logs.into_iter().filter_map(place).collect();
        all.extend(self.own_members_change().then_some((TopicId::METADATA, 0, LogId::METADATA)));
        all.sort_unstable();
        all.dedup();
        all
    }

    /// Whether the replica set of a log has to change.
    pub fn is_changing(&self, log: LogId) -> bool {
        self.changing.get(log).is_some() || log == LogId::METADATA && self.own_members_change()
    }

    /// Whether an offline partition waits for an earlier data directory of this node. Its volume
    /// may just be unmounted, and mounting it would hide whatever the node has stored since.
    pub fn awaits_directory(&self, node: NodeId) -> bool {
        mutant!(Z19, self.changing.stranded.contains_key(&node), false)
    }

    /// Whether a reassignment would leave a partition only on such nodes.
    pub(crate) fn would_strand(&self, partition: &Partition) -> bool {
        let are_unsafe = |nodes: &[NodeId]| nodes.iter().all(|node| self.awaits_directory(*node));
        !partition.target.is_empty()
            && are_unsafe(&partition.target)
            && !are_unsafe(&partition.replicas)
    }

    /// Brings the index up to date after a record was applied.
    pub(super) fn index_changing(&mut self, record: &MetadataRecord) {
        match record {
            MetadataRecord::NodeJoined { .. } | MetadataRecord::NodeLeft { .. } => {
                self.changing = self.find_changing();
            }
            MetadataRecord::PartitionCreated { topic, partition, .. }
            | MetadataRecord::PartitionMoves { topic, partition, .. }
            | MetadataRecord::MembersChanged { topic, partition, .. } => {
                let mut changing = std::mem::take(&mut self.changing);
                self.classify((*topic, *partition), &mut changing);
                self.changing = changing;
            }
            _ => {}
        }
    }

    /// Builds the index from all partitions.
    pub(super) fn find_changing(&self) -> Changing {
        let mut changing = Changing::default();
        for topic in self.topics.values() {
            for index in 0..topic.partitions.len() as i32 {
                self.classify((topic.id, index), &mut changing);
            }
        }
        changing
    }

    fn classify(&self, place: PartitionId, changing: &mut Changing) {
        let Some(partition) = self.topic_by_id(place.0).and_then(|t| t.partition(place.1)) else {
            return;
        };
        changing.remove(partition.log);
        // Replacing a lost voter needs no report from a leader, and must not wait for one.
        let members = &partition.members;
        let is_intact = members.voters.iter().all(|id| !self.is_lost(members, *id));
        match (self.changes(partition), is_intact && partition.is_queued()) {
            (false, _) => {
                for id in members.voters.iter().filter(|id| !self.is_there(id)) {
                    changing.stranded.entry(id.node).or_default().insert(partition.log);
                }
            }
            (true, true) => _ = changing.queued.insert(partition.log, place),
            (true, false) => _ = changing.running.insert(partition.log, place),
        }
    }
}
