//! The rows of the broker's report, from which metrics and the web page are made.

use crate::counts::{Refusals, Requests, Traffic};
use sordini_log::Offset;
use sordini_wire::primitive::Str;
use std::sync::Arc;

/// Where the groups of one coordinator go on: with this group, and if an offset is named, behind it.
pub type GroupPlace = (Str, Option<(Str, i32)>);

/// A piece of a report.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // the large one comes once
pub enum Row {
    /// The broker itself; always the first one.
    Broker(BrokerRow),
    /// A partition.
    Partition(PartitionRow),
    /// A group; its offsets follow.
    Group(GroupRow),
    /// How far a group has read a partition.
    Offset(OffsetRow),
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
    /// Whether clients are served: it has recovered, and was not told to end.
    pub is_serving: bool,
    /// Open connections.
    pub connections: usize,
    /// Partitions; those of the broker's own topics count.
    pub partitions: usize,
    /// Free bytes of the file system.
    pub disk_free: u64,
    /// All its bytes, if the program could find out.
    pub disk_bytes: Option<u64>,
    /// Whether records are refused for want of space.
    pub read_only: bool,
    /// Bytes of the journal's ring, and how many of them hold what no checkpoint covers.
    pub journal: (u64, u64),
    /// Bytes of batches in memory, and how many of them are not in their segment yet.
    pub cached: (u64, u64),
    /// Requests since the start.
    pub requests: Requests,
    /// What partitions took and gave that were deleted since the start.
    pub deleted: Traffic,
    /// Denials and failed logins since the start.
    pub refusals: Refusals,
    /// What counts towards `max.group.state.bytes` and `max.transaction.state.bytes`.
    pub state_bytes: (u64, u64),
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
    /// Bytes of its batches.
    pub bytes: u64,
    /// Segments that they lie in.
    pub segments: usize,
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
    /// more than there is. None if nobody here knows the partition.
    pub lag: Option<i64>,
}
