//! Reading: fetches that are under way, and what wakes those that wait.
//!
//! A fetch asks each partition in turn. What is recent comes from memory at once; what is cold is located by
//! the disk first, and its bytes are read when they are sent. A fetch without enough to say waits for a high
//! watermark to move or for its deadline, and costs nothing meanwhile.

pub(crate) mod layout;
mod partitions;
pub mod session;

/// The former home of [`check_epoch`].
pub mod evaluate {
    pub use crate::fetch::check_epoch;
}

use crate::base::{Call, ListenerId};
use crate::metadata::{TopicId, TopicRef};
use crate::partition::Partition;
use crate::partition::aborted::Aborted;
use crate::seam::FileSlice;
use bytes::Bytes;
use layout::Layout;
use session::SessionUse;
use smallvec::SmallVec;
use sordini_log::{Generation, LogId, Mono, Offset, SegmentName};
use sordini_raft::NodeId;
use sordini_wire::message::fetch::FetchPartition;
use sordini_wire::primitive::{Str, Uuid};

/// How a request names a topic, kept beyond the request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TopicKey {
    /// Below version 13.
    Name(Str),
    /// From version 13 on.
    Id(TopicId),
}

impl TopicKey {
    /// The one of the two that a request's version has.
    pub(crate) fn of(by_id: bool, name: &Str, id: Uuid) -> TopicKey {
        if by_id { TopicKey::Id(TopicId(id.0)) } else { TopicKey::Name(name.detached()) }
    }

    /// The same, as others name topics.
    pub fn as_ref(&self) -> TopicRef<'_> {
        match self {
            TopicKey::Name(name) => TopicRef::Name(name),
            TopicKey::Id(id) => TopicRef::Id(*id),
        }
    }
}

/// One partition of a fetch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// Its topic.
    pub topic: TopicKey,
    /// Its index.
    pub partition: i32,
    /// The first offset that is wanted.
    pub offset: i64,
    /// Leader epoch that the client knows; -1: none.
    pub leader_epoch: i32,
    /// Epoch of the last record that the client has; -1: none (KIP-595).
    pub last_fetched_epoch: i32,
    /// Most bytes of this partition; the first batch comes however large it is.
    pub bytes_max: i32,
    /// Whether the asker had no right to read it when he asked.
    pub is_denied: bool,
    /// Who else has it, and is nearer to the asker.
    pub nearer: Option<NodeId>,
}

impl Target {
    /// What a request asks of a partition.
    pub(crate) fn of(topic: TopicKey, asked: &FetchPartition) -> Target {
        Target {
            topic,
            partition: asked.partition,
            offset: asked.fetch_offset,
            leader_epoch: asked.current_leader_epoch,
            last_fetched_epoch: asked.last_fetched_epoch,
            bytes_max: asked.partition_max_bytes,
            is_denied: false,
            nearer: None,
        }
    }
}

/// What a fetch asks for besides its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchOptions {
    /// Whether the client has exceeded its quota, and gets no records.
    pub is_throttled: bool,
    /// The answer waits until it has as many bytes, or until the deadline.
    pub bytes_min: u64,
    /// Most bytes of all partitions together.
    pub bytes_max: u64,
    /// Only what belongs to no open transaction.
    pub read_committed: bool,
    /// When waiting ends.
    pub deadline: Mono,
    /// Where the request came in.
    pub listener: ListenerId,
    /// Whether the asker knows that a follower may serve him.
    pub knows_followers: bool,
}

/// Why a partition of a fetch cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum ReadError {
    /// No such topic or partition.
    UnknownPartition,
    /// No topic has this id.
    UnknownTopicId,
    /// The client's leader epoch is older than the leader's.
    FencedEpoch,
    /// The client's leader epoch is newer than the leader's.
    UnknownEpoch,
    /// The offset is not in the log.
    OutOfRange,
    /// The bytes cannot be read.
    Storage,
    /// The log has gone or was cut meanwhile.
    NotLeader,
    /// The request's time was up before the disk had answered.
    TimedOut,
    /// The asker has no right to it.
    Denied,
}

/// What a partition had to say.
#[derive(Clone, Debug)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Outcome {
    /// Nothing below the bound.
    Empty,
    /// Batches in memory.
    Hot(SmallVec<[Bytes; 4]>),
    /// The disk is locating the batches of this segment; at most `allowed` bytes unless they are the first of the answer.
    Locating { segment: SegmentName, allowed: u64 },
    /// The disk found only a compaction gap; the fetch continues behind it.
    Gap,
    /// Batches in a file.
    Cold { slice: FileSlice, allowed: u64 },
    /// Another node is nearer to the asker.
    Nearer(NodeId),
    /// The client's log and ours part at the end of this epoch.
    Diverging { epoch: i32, end: Offset },
    /// An error.
    Error(ReadError),
}

/// A partition's part of the answer.
#[derive(Clone, Debug)]
pub struct PartRead {
    /// Its log, if there is one.
    pub log: Option<(LogId, Generation)>,
    /// High watermark, last stable offset and log start as of the read.
    pub high_watermark: Offset,
    /// See above.
    pub last_stable_offset: Offset,
    /// See above.
    pub log_start: Offset,
    /// The aborted transactions that ended below this offset were forgotten at the time.
    pub aborted_start: Offset,
    /// There is no record between the requested offset and this one.
    pub gap_end: Offset,
    /// What was read.
    pub outcome: Outcome,
    /// Whether `log_start` may be below what an earlier leader has reported.
    pub is_start_unknown: bool,
    /// Set for a read from the object store: the aborted transactions among its batches.
    pub remote: Option<Vec<Aborted>>,
}

/// A fetch that waits: for reads of the disk, or for more to say.
#[derive(Clone, Debug)]
pub struct Fetch {
    /// The request.
    pub call: Call,
    /// What it asks for.
    pub options: FetchOptions,
    /// Its partitions, except the idle ones.
    pub targets: Vec<Target>,
    /// All its partitions, if it has no session and some were idle.
    pub(crate) layout: Option<Layout>,
    /// The session that shapes its answer.
    pub session: SessionUse,
    /// One per target, as of the last look.
    pub reads: Vec<PartRead>,
    /// Reads of the disk that have not come back.
    pub outstanding: usize,
    /// Whether its session had idle partitions, which wake it too.
    pub has_idle: bool,
    /// Whether its deadline was extended for the object store, which happens once.
    pub is_extended: bool,
    /// Whether it waits for the object store until its deadline, even if it has other records.
    pub awaits_store: bool,
}

impl Fetch {
    /// The logs that make it look again when they move: none while the disk reads for it. An
    /// unknown partition may appear with the next metadata.
    pub fn watches(&self) -> impl Iterator<Item = LogId> + '_ {
        let watched = if self.outstanding == 0 { &self.reads[..] } else { &[] };
        watched.iter().map(|read| read.log.map_or(LogId::METADATA, |(log, _)| log))
    }

    /// Forgets what lies in memory: a fetch that waits for more reads it anew, and memory that is lent
    /// to it could not be used for anything else.
    pub(crate) fn release(&mut self) {
        for read in &mut self.reads {
            if let Outcome::Hot(_) = read.outcome {
                read.outcome = Outcome::Empty;
            }
        }
    }
}

/// Compares the leader epoch that a client knows with the leader's (KIP-320); -1 is no epoch, and an epoch that a
/// client made up is an old one.
pub fn check_epoch(partition: &Partition, known: i32) -> Result<(), ReadError> {
    match known.cmp(&partition.epoch().wire()) {
        _ if known == -1 => Ok(()),
        std::cmp::Ordering::Less => Err(ReadError::FencedEpoch),
        std::cmp::Ordering::Greater => Err(ReadError::UnknownEpoch),
        std::cmp::Ordering::Equal => Ok(()),
    }
}
