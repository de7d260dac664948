//! Messages between the leader of a partition, the coordinator of a share group, and the leader of
//! a dead letter queue. Any may be lost, delayed or duplicated; the requester retries.

use bytes::Bytes;
use sordini_log::LogId;
use sordini_wire::primitive::{Str, Uuid};
use sordini_wire::record::group::ShareWindowValue;

/// A topic ID and a partition.
pub type PartitionKey = (Uuid, i32);

/// Names a window at its coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WindowKey {
    pub group: Str,
    pub partition: PartitionKey,
    pub log: LogId,
}

/// Identifies a request about a window. Both numbers come from one counter with a random start, so
/// a response to an earlier process matches nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tag {
    /// The window's number at the leader.
    pub window: i64,
    pub sequence: i64,
}

/// A request to the coordinator of a group.
#[derive(Clone, Debug, PartialEq)]
pub enum StateRequest {
    /// Takes the window over under a new lease, which fences all earlier leaders.
    Load { owner: i64, leader_epoch: u32 },
    /// Replaces the window.
    Write(ShareWindowValue),
}

/// Why a coordinator refuses a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateError {
    /// There is no such share group, or it does not read the topic.
    Unknown,
    /// The window was loaded by another leader, reset or deleted.
    Fenced,
    /// `max.group.state.bytes` is reached, or the window does not fit a record.
    Capped,
}

/// What only the leader of a partition knows about a group's progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    pub log: LogId,
    pub log_start: u64,
    pub high_watermark: u64,
    /// Records that members hold.
    pub acquired: u64,
    /// Unsettled records whose first delivery has failed.
    pub retrying: u64,
}

/// Partitions of a group's member.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Holdings {
    pub group: Str,
    pub member: Str,
    pub partitions: Vec<PartitionKey>,
}

/// See the module.
#[derive(Clone, Debug, PartialEq)]
pub enum Message {
    State(Tag, WindowKey, StateRequest),
    /// The load is committed, and this is the window.
    Loaded(Tag, ShareWindowValue),
    /// The write or the dead letters are committed.
    Committed(Tag),
    Refused(Tag, StateError),
    /// Asks the leader of a dead letter queue to append a batch.
    DeadLetters(Tag, LogId, Bytes),
    StatusRequest(Str, Vec<LogId>),
    StatusResponse(Str, Vec<Status>),
    /// From the coordinator: this window has dead letters, so it must be loaded.
    Resume(WindowKey),
    /// From the coordinator: a member is to lose these partitions, so it must acquire nothing there
    /// for so many ms. From feature level 4 on, like its response.
    Drain(Holdings, u64),
    /// The member holds no record in these partitions.
    Drained(Holdings),
}

// No message has a floating-point field.
impl Eq for Message {}
