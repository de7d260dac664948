//! The rows of the broker's report, from which metrics and the web page are made.

use super::{Condition, Readiness};
use crate::counts::{Errors, Refusals, Requests, ShareCounts, StoreCounts, Traffic};
use sordini_log::Offset;
use sordini_raft::NodeId;
use sordini_wire::codec::Codec;
use sordini_wire::primitive::{Bytes, Str, Uuid};
use std::sync::Arc;

/// Where the groups of one coordinator go on: with this group, and if an offset is named, behind it.
pub type GroupPlace = (Str, Option<(Str, i32)>);

/// A piece of a report.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // the large one comes once
pub enum Row {
    /// The broker itself; always the first one.
    Broker(BrokerRow),
    /// A partition that has a replica on this node.
    Partition(PartitionRow),
    /// The replicas of a partition, for every partition of the cluster.
    Replication(ReplicationRow),
    /// A group; its offsets follow.
    Group(GroupRow),
    /// How far a group has read a partition.
    Offset(OffsetRow),
    /// A share group's deliveries in a partition that this node leads.
    Share(ShareRow),
    /// The last metrics that a client has pushed to this node.
    ClientMetrics(ClientMetricsRow),
}

/// The broker itself.
#[derive(Clone, Debug)]
pub struct BrokerRow {
    /// Its number.
    pub node_id: i32,
    /// The id of its cluster.
    pub cluster_id: String,
    /// Since when it runs, ms.
    pub up_ms: u64,
    /// Its view of the cluster.
    pub cluster: ClusterRow,
    /// Open connections.
    pub connections: usize,
    /// Partitions; those of the broker's own topics count.
    pub partitions: usize,
    /// Free bytes of the file system.
    pub disk_free: u64,
    /// All its bytes, if the program could find out.
    pub disk_bytes: Option<u64>,
    /// Clean-up operations that failed, or left foreign files behind.
    pub cleanup_failures: u64,
    /// Bytes of the files that hold deleted records for recycling, and how many were recycled.
    pub recycling: (u64, u64),
    /// Whether records are refused for want of space.
    pub read_only: bool,
    /// Bytes of the journal's ring, and how many of them hold what no checkpoint covers.
    pub journal: (u64, u64),
    /// Bytes of batches in memory, and how many of them are not in their segment yet.
    pub cached: (u64, u64),
    /// Requests since the start.
    pub requests: Requests,
    /// Error codes in their responses.
    pub errors: Errors,
    /// What partitions took and gave that were deleted since the start.
    pub deleted: Traffic,
    /// Denials and failed logins since the start.
    pub refusals: Refusals,
    /// What counts towards `max.group.state.bytes` and `max.transaction.state.bytes`.
    pub state_bytes: (u64, u64),
    /// What became of the records of share groups since the start.
    pub shares: ShareCounts,
    /// Open share sessions.
    pub share_sessions: usize,
    /// What counts towards `max.share.state.bytes`.
    pub share_bytes: u64,
    /// Set if tiered storage is enabled.
    pub store: Option<StoreRow>,
}

/// A node's use of the object store.
#[derive(Clone, Copy, Debug)]
pub struct StoreRow {
    /// Whether it has recently seen its cluster's claim; none if the store is read-only.
    pub is_owned: Option<bool>,
    /// The memory that remote reads use or have reserved.
    pub cache_bytes: u64,
    /// Its requests since the start.
    pub counts: StoreCounts,
    /// On the controller: the age of the newest recovery point, and the configured interval, ms.
    pub recovery_point_ms: Option<(u64, u64)>,
}

/// The remote tier of a partition.
#[derive(Clone, Copy, Debug)]
pub struct RemoteRow {
    /// The first offset on the leader's disk.
    pub local_start: Offset,
    /// The next offset to upload.
    pub end: Offset,
    /// The size of the batches in the store.
    pub bytes: u64,
    /// The objects that hold them.
    pub chunks: u64,
    /// The closed segments that are not completely uploaded.
    pub backlog_segments: u64,
    /// Their size.
    pub backlog_bytes: u64,
}

/// A node's view of its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterRow {
    /// Whether the node is ready, or what it waits for.
    pub readiness: Readiness,
    /// The condition that it reports to its peers.
    pub condition: Condition,
    /// The active controller and its epoch, if this node is in contact with one.
    pub controller: Option<(NodeId, u32)>,
    /// The other nodes, with the condition of those that are alive.
    pub peers: Vec<(NodeId, Option<Condition>)>,
}

/// The replicas of a partition.
#[derive(Clone, Debug)]
pub struct ReplicationRow {
    /// Its topic.
    pub topic: Arc<str>,
    /// Its number.
    pub partition: i32,
    /// Its leader, if that is alive.
    pub leader: Option<i32>,
    /// All replicas, including those that a reassignment adds.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// Whether the ISR is smaller than the replication factor.
    pub is_under_replicated: bool,
    /// Whether a reassignment is in progress.
    pub is_reassigning: bool,
    /// Set if this node is the leader.
    pub led: Option<LedRow>,
}

/// What only a partition's leader knows.
#[derive(Clone, Debug)]
pub struct LedRow {
    /// Whether the ISR is smaller than a majority or than `min.insync.replicas`.
    pub is_under_min_isr: bool,
    /// The committed offsets that each follower lacks, if it has responded in this epoch.
    pub lags: Vec<(i32, u64)>,
}

/// A partition.
#[derive(Clone, Debug)]
pub struct PartitionRow {
    /// Its topic.
    pub topic: Arc<str>,
    /// Its number.
    pub partition: i32,
    /// Offset of its first record.
    pub start: Offset,
    /// Offset behind the last one that is committed.
    pub end: Offset,
    /// Set if it is tiered, and this node is its leader.
    pub remote: Option<RemoteRow>,
    /// Bytes of its batches.
    pub bytes: u64,
    /// Segments that they lie in.
    pub segments: usize,
    /// Offsets that are corrupt and not yet repaired.
    pub corrupt: u64,
    /// What it took and gave since the start.
    pub traffic: Traffic,
}

/// A group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupRow {
    /// Its id.
    pub group: Str,
    /// What it is doing, as Kafka calls it.
    pub state: &'static str,
    /// How many members it has.
    pub members: usize,
}

/// How far a group has read a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetRow {
    /// Its id.
    pub group: Str,
    /// The topic.
    pub topic: Str,
    /// Number of the partition.
    pub partition: i32,
    /// The offset of the record that it reads next, as it has said.
    pub committed: i64,
    /// Records that it has not read, as Kafka's tools count them: below 0 if it has said that it read
    /// more than there is. None if this node has no replica of the partition.
    pub lag: Option<i64>,
}

/// A share group's deliveries in a partition, in records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareRow {
    pub group: Str,
    pub topic: Arc<str>,
    pub partition: i32,
    /// Held by members.
    pub acquired: u64,
    /// Unsettled after a failed delivery.
    pub retrying: u64,
    /// Waiting for the dead letter queue.
    pub dead: u64,
}

/// A client's metrics (KIP-714), as it has sent them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientMetricsRow {
    pub instance: Uuid,
    pub client_id: Str,
    pub codec: Codec,
    /// An OpenTelemetry `MetricsData` message, compressed and unchecked.
    pub payload: Bytes,
}
