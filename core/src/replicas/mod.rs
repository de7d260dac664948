//! The replicas of this node: storage, partitions and their replication.
//!
//! [`Replicas`] consists of parts. Each has private fields, and its methods take the other parts
//! that they read or change as arguments. Callers use a part directly. A method of `Replicas`
//! routes between several parts, or changes a log. What concerns a component above is returned as
//! one of the [`events`].

mod aborted_index;
mod active;
mod append;
pub(crate) mod append_checks;
mod assignment;
mod checkpoint;
mod congestion;
mod copies;
mod corruption;
mod demotions;
mod disk_tasks;
mod elections;
mod eras;
pub(crate) mod events;
mod extents;
mod follower_reads;
mod health;
mod invariants;
mod leaders;
mod leadership;
mod load;
mod metadata_log;
pub(crate) mod owner;
mod partitions;
pub(crate) mod pipelines;
mod producer_count;
mod quiescence;
mod read_index;
pub(crate) mod reader;
mod recovery;
pub(crate) mod remote;
pub(crate) mod removed;
mod replication;
mod reserve;
mod responses;
mod send_queue;
mod sending;
pub(crate) mod snapshots;
mod stalled_copies;
mod storage;
mod store;
mod successors;
mod throttle;
mod transfer;
mod unclaimed;
mod unclean;
mod validation_queue;

pub(crate) use read_index::ReadIndex;
pub(crate) use reserve::GroupWriter;
pub(crate) use successors::Successors;
pub use validation_queue::ValidationQueue;

use crate::context::{Local, Stage};
use crate::partition::Partition;
use aborted_index::AbortedIndexes;
use active::ActiveLogs;
use checkpoint::Checkpoints;
use congestion::Congestion;
use disk_tasks::DiskTasks;
use follower_reads::FollowerReads;
use health::Health;
use leaders::Leaders;
pub(crate) use leaders::version_above;
use load::LoadMeter;
use metadata_log::MetadataLog;
use partitions::Partitions;
use pipelines::Pipelines;
use producer_count::ProducerCount;
use quiescence::NodeWatch;
use reader::ColdReads;
use remote::{ReadWarnings, RemoteCache, StoreTasks};
use removed::Removed;
use reserve::Reserve;
use send_queue::SendQueue;
use sending::Sending;
use snapshots::Snapshots;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Epoch, LogId, Mono, Storage, StorageConfig};
use store::Store;
use throttle::Throttle;
use transfer::Transfers;
use unclaimed::Unclaimed;

/// The parts that hold this node's replicas, and the routing between them.
#[derive(Clone, Debug)]
pub(crate) struct Replicas {
    pub store: Store,
    pub disk_tasks: DiskTasks,
    pub checkpoints: Checkpoints,
    pub metadata: MetadataLog,
    pub partitions: Partitions,
    pub unclaimed: Unclaimed,
    pub removed: Removed,
    aborted_indexes: AbortedIndexes,

    pub validation: ValidationQueue,
    pub producer_count: ProducerCount,
    pub pipelines: Pipelines,
    reserve: Reserve,
    /// Logs that were appended to in this turn.
    appended: Vec<LogId>,

    /// The leaderships that this node has acted on, and their epochs.
    leading: BTreeMap<LogId, Epoch>,
    /// How often those have changed.
    pub leadership_changes: u64,
    pub leaders: Leaders,
    pub transfers: Transfers,
    pub read_index: ReadIndex,

    pub health: Health,
    pub load: LoadMeter,
    pub active: ActiveLogs,
    pub nodes: NodeWatch,
    pub congestion: Congestion,
    send_queue: SendQueue,
    pub throttle: Throttle,
    follower_reads: FollowerReads,
    pub snapshots: Snapshots,
    pub sending: Sending,
    pub store_tasks: StoreTasks,
    pub remote_cache: RemoteCache,
    read_warnings: ReadWarnings,
    /// Tiered logs whose leader may have something to propose or to upload.
    pub tiered_changes: BTreeSet<LogId>,
}

impl Replicas {
    pub fn new(config: StorageConfig, is_clustered: bool, scan_items_max: usize) -> Replicas {
        let storage = Storage::new(config);
        Replicas {
            store: Store::new(if is_clustered { storage.replicated() } else { storage }),
            disk_tasks: DiskTasks::new(scan_items_max),
            checkpoints: Checkpoints::default(),
            metadata: MetadataLog::new(),
            partitions: Partitions::new(is_clustered),
            unclaimed: Unclaimed::default(),
            removed: Removed::default(),
            aborted_indexes: AbortedIndexes::default(),
            validation: ValidationQueue::default(),
            producer_count: ProducerCount::default(),
            pipelines: Pipelines::default(),
            reserve: Reserve::default(),
            appended: Vec::new(),
            leading: BTreeMap::new(),
            leadership_changes: 0,
            leaders: Leaders::default(),
            transfers: Transfers::default(),
            read_index: ReadIndex::default(),
            health: Health::default(),
            load: LoadMeter::default(),
            active: ActiveLogs::default(),
            nodes: NodeWatch::default(),
            congestion: Congestion::default(),
            send_queue: SendQueue::default(),
            throttle: Throttle::default(),
            follower_reads: FollowerReads::default(),
            snapshots: Snapshots::default(),
            sending: Sending::default(),
            store_tasks: StoreTasks::default(),
            remote_cache: RemoteCache::default(),
            read_warnings: ReadWarnings::default(),
            tiered_changes: BTreeSet::new(),
        }
    }

    pub fn storage(&self) -> &Storage {
        &self.store.storage
    }

    /// The partition of a log.
    ///
    /// # Panics
    /// If this node has no replica of it.
    pub fn partition(&self, log: LogId) -> &Partition {
        self.partitions.at(log)
    }

    /// Whether this node leads the metadata log.
    pub fn is_controller(&self) -> bool {
        self.partitions.leads(LogId::METADATA)
    }

    /// Lends what reading a log from the disk takes.
    pub fn cold_reads(&mut self) -> ColdReads<'_> {
        let Replicas { store, disk_tasks: tasks, partitions, metadata, .. } = self;
        ColdReads { storage: &mut store.storage, tasks, partitions, metadata }
    }

    /// When a pass over all partitions continues.
    pub fn scan_deadline(&self) -> Option<Mono> {
        let all =
            [self.nodes.deadline(), self.transfers.deadline(), self.producer_count.deadline()];
        all.into_iter().flatten().min()
    }

    #[cfg(test)]
    pub fn parts_for_test(&mut self) -> (&mut sordini_log::Tracked<Partition>, &mut Storage) {
        (self.partitions.tracked(), &mut self.store.storage)
    }

    /// Whether there are other nodes, and this one is ready to talk to them.
    pub fn speaks_to_peers(&self, local: &Local) -> bool {
        let has_booted = !matches!(local.stage, Stage::Booting | Stage::Starting(_));
        // A node that was shut down during recovery has no metadata log.
        local.is_clustered() && has_booted && self.partitions.contains_key(&LogId::METADATA)
    }
}
