//! The replicas of this node: storage, partitions and their replication.
//!
//! Only this component changes a log or a partition. Others read them, and append through its
//! methods. What concerns a component above is returned as one of the [`events`].

mod aborted_index;
mod active;
pub(crate) mod append;
mod assignment;
mod checkpoint;
mod congestion;
mod corruption;
mod elections;
pub(crate) mod events;
mod health;
mod leaders;
mod leadership;
mod metadata_log;
pub(crate) mod owner;
mod quarantine;
mod quiescence;
mod read_index;
pub(crate) mod reader;
mod recovery;
mod replication;
mod responses;
mod scope;
pub(crate) mod snapshots;
mod storage;
mod throttle;
mod transfer;
mod unclean;

use crate::base::Condition;
use crate::counts::Traffic;
use crate::env::{Env, Stage};
use crate::partition::{Partition, Saved};
use aborted_index::AbortedIndexes;
use active::ActiveLogs;
use append::{ProducerCount, ValidationQueue};
use checkpoint::Sections;
use congestion::Congestion;
use health::Health;
use leaders::Leaders;
use quiescence::NodeWatch;
use read_index::Confirming;
use reader::LogReader;
use snapshots::Snapshots;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Epoch, LogId, Mono, Note, Offset, Storage, StorageConfig, Tracked};
use sordini_marks::MarkCounts;
use sordini_raft::NodeId;
use sordini_raft::consensus::{Message, ReplicaId};
use throttle::Throttle;
use transfer::Transfers;

/// See the module.
#[derive(Clone, Debug)]
pub(crate) struct Replicas {
    storage: Storage,
    /// Kept between steps for its allocation.
    notes: Vec<Note>,
    is_owner_checked: bool,
    checkpoint_wanted: bool,
    /// End of the committed metadata at the last checkpoint that was begun.
    metadata_saved: Offset,
    sections: Sections,
    /// When a coordinator's log was rolled for compaction, until the compactor takes note.
    rolled_at: Option<Mono>,

    partitions: Tracked<Partition>,
    /// Includes all logs with incomplete producer state.
    incomplete: BTreeSet<LogId>,
    /// Includes all logs of a cluster that this node leads and that have an open transaction.
    transactional: BTreeSet<LogId>,
    /// Recovered logs that the committed metadata do not assign to this node, or not yet.
    unclaimed: BTreeMap<LogId, Saved>,
    /// Logs that this node still leads, though it is no longer a member.
    leaving: BTreeSet<LogId>,
    /// The traffic of partitions that were removed.
    deleted_traffic: Traffic,
    aborted_indexes: AbortedIndexes,

    validation: ValidationQueue,
    /// Logs that were appended to in this turn.
    appended: Vec<LogId>,
    producer_count: ProducerCount,

    /// The logs that this node leads, and their epochs.
    leading: BTreeMap<LogId, Epoch>,
    leaders: Leaders,
    transfers: Transfers,
    confirming: Confirming,

    ticks: u64,
    active: ActiveLogs,
    nodes: NodeWatch,
    health: Health,
    congestion: Congestion,
    throttle: Throttle,
    /// The highest high watermark that a controller has sent.
    metadata_committed: u64,
    /// Disk reads for followers, each with the message that its batches go with.
    follower_reads: BTreeMap<(LogId, ReplicaId), (LogReader, Message)>,
    snapshots: Snapshots,
}

impl Replicas {
    pub fn new(config: StorageConfig, is_clustered: bool) -> Replicas {
        let storage = Storage::new(config);
        Replicas {
            storage: if is_clustered { storage.replicated() } else { storage },
            notes: Vec::new(),
            is_owner_checked: false,
            checkpoint_wanted: false,
            metadata_saved: Offset(0),
            rolled_at: None,
            sections: Sections::default(),
            partitions: Tracked::default(),
            incomplete: BTreeSet::new(),
            transactional: BTreeSet::new(),
            unclaimed: BTreeMap::new(),
            leaving: BTreeSet::new(),
            deleted_traffic: Traffic::default(),
            aborted_indexes: AbortedIndexes::default(),
            validation: ValidationQueue::default(),
            appended: Vec::new(),
            producer_count: ProducerCount::default(),
            leading: BTreeMap::new(),
            leaders: Leaders::default(),
            transfers: Transfers::default(),
            confirming: Confirming::default(),
            ticks: 0,
            nodes: NodeWatch::default(),
            active: ActiveLogs::default(),
            health: Health::default(),
            congestion: Congestion::default(),
            throttle: Throttle::default(),
            metadata_committed: 0,
            follower_reads: BTreeMap::new(),
            snapshots: Snapshots::default(),
        }
    }

    pub fn storage(&self) -> &Storage {
        &self.storage
    }

    pub fn partitions(&self) -> &BTreeMap<LogId, Partition> {
        &self.partitions
    }

    /// When a pass over all partitions continues.
    pub fn scan_deadline(&self) -> Option<Mono> {
        let scans = [&self.nodes.scan, &self.transfers.unsuited, &self.producer_count.scan];
        scans.into_iter().filter_map(|scan| scan.deadline()).min()
    }

    /// The counters of rare states.
    pub fn marks(&mut self) -> &mut MarkCounts {
        &mut self.storage.marks
    }

    pub fn deleted_traffic(&self) -> Traffic {
        self.deleted_traffic
    }

    /// Batches that wait for validation, or behind one that does.
    pub fn queued_batches(&self) -> usize {
        self.validation.batches()
    }

    /// This node's condition, as of the last tick.
    pub fn condition(&self) -> Condition {
        self.health.condition
    }

    /// The ISR that the leader of a log has reported last.
    pub fn isr(&self, log: LogId) -> Option<&[NodeId]> {
        self.leaders.isr(log)
    }

    /// How far the metadata log is committed, according to the controller's last Append.
    pub fn known_metadata_end(&self) -> Offset {
        Offset(self.metadata_committed)
    }

    #[cfg(test)]
    pub fn parts_for_test(&mut self) -> (&mut Tracked<Partition>, &mut Storage) {
        (&mut self.partitions, &mut self.storage)
    }

    /// Whether there are other nodes, and this one is ready to talk to them.
    pub(crate) fn speaks_to_peers(&self, env: &Env) -> bool {
        let has_booted = !matches!(env.stage, Stage::Booting | Stage::Starting(_));
        // One that was asked to end before that has nothing to say.
        env.is_clustered() && has_booted && self.partitions.contains_key(&LogId::METADATA)
    }

    /// Whether this node leads a log, and has everything that earlier leaders committed.
    pub(crate) fn leads(&self, log: LogId) -> bool {
        self.partitions.get(&log).is_some_and(|partition| partition.leads().is_some())
    }

    /// Whether this node follows a known leader of a log, with complete producer state.
    pub(crate) fn follows(&self, log: LogId) -> bool {
        self.partitions.get(&log).is_some_and(|partition| {
            let replica = &partition.replicated.replica;
            partition.lacks().is_none()
                && replica.standing().leader.is_some_and(|leader| leader != replica.me())
        })
    }

    /// Whether this node leads the metadata log.
    pub(crate) fn is_controller(&self) -> bool {
        self.leads(LogId::METADATA)
    }

    /// The other voters and learners of a log.
    pub(crate) fn other_replicas(&self, log: LogId) -> Vec<ReplicaId> {
        let replica = &self.partition(log).replicated.replica;
        let members = replica.hard().configuration.members().into_iter();
        members.filter(|id| id.node != replica.me().node).collect()
    }

    /// The id of this node's data directory.
    pub(crate) fn directory_id(&self) -> u64 {
        self.partition(LogId::METADATA).replicated.replica.me().life
    }

    /// The partition of a log.
    ///
    /// # Panics
    /// If this node has no replica of it.
    pub(crate) fn partition(&self, log: LogId) -> &Partition {
        self.partitions.get(&log).expect("every log of the metadata has a partition")
    }
}
