//! What a disk operation of a component is for, so that its completion finds its owner.

use crate::base::RequestId;
use sordini_log::{Generation, LogId, Offset, SegmentName};
use sordini_raft::consensus::ReplicaId;

/// The owner of a disk operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Ticket {
    /// Slot `slot` of a request that waits.
    Request { id: RequestId, slot: usize },
    /// The verification of a range that could not be read.
    Damage(Suspicion),
    /// The cleaning with this number.
    Compaction(u64),
    /// The index of aborted transactions of a log.
    Aborted(LogId),
    /// The load of a coordinator from partition `index` of an internal topic.
    Load { topic: &'static str, index: i32, log: LogId },
    /// Replaced by `Load`, and never submitted.
    Groups(i32, LogId),
    /// Replaced by `Load`, and never submitted.
    Transactions(i32, LogId),
    /// Replication to this follower.
    Follower(LogId, ReplicaId),
    /// The repair with this number.
    Repair(u64),
    /// The share partition with this number.
    Share(i64),
    /// The upload of a chunk of this log.
    Upload(LogId),
    /// The upload of a tail for a cut.
    Cut,
    /// The scrubber.
    Scrub(Suspicion),
    /// The read with this number of a copy's last records.
    Mirror(LogId, u64),
}

/// A range of a segment that may be corrupt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Suspicion {
    /// The log, and its generation.
    pub log: (LogId, Generation),
    /// The segment.
    pub segment: SegmentName,
    /// First offset.
    pub from: Offset,
    /// Offset after the last.
    pub until: Offset,
    /// An estimate of its size.
    pub bytes: u64,
}
