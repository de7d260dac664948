//! What the storage says to its owner, and what it answers.

use crate::checkpoint::Section;
use crate::disk::{Found, OpKind};
use crate::id::{Epoch, GroupSeq, LogDir, LogId, Offset, SegmentName};
use crate::time::Wall;
use crate::time_read::TimeQuery;
use bytes::Bytes;
use smallvec::SmallVec;
use sordini_wire::batch::Batch;

/// Something that the owner must know.
#[derive(Clone, Debug)]
pub enum Note {
    /// Recovery is over: logs may be used from now on. Comes once, before all others but `Fatal`
    /// and `Warning`.
    Recovered(Box<Recovered>),
    /// Everything put into this group or one before is durable.
    Durable(GroupSeq),
    /// A log is durable up to here. Said of each log that these groups appended to or cut, in their
    /// order and before their `Durable`; not said of a log that was deleted meanwhile.
    LogDurable {
        /// Which log.
        log: LogId,
        /// Offset after its last durable record.
        end: Offset,
    },
    /// A recovery would let this log start here. Said as [`Note::LogDurable`] is.
    LogStartDurable {
        /// Which log.
        log: LogId,
        /// Its first offset.
        start: Offset,
    },
    /// The last hard state of this log is durable, and all that was said of the log before.
    HardStateDurable(LogId),
    /// Call [`crate::storage::Storage::checkpoint`] with sections taken at that instant.
    CheckpointWanted,
    /// What a cleaning has written counts from now on: below this offset there are no markers of
    /// aborted transactions any more.
    Cleaned {
        /// Which log.
        log: LogId,
        /// See [`crate::clean::CleanPoint`].
        horizon: Offset,
    },
    /// Records that could not be read are in a segment again, durably.
    Mended {
        /// Which log.
        log: LogId,
        /// First offset.
        from: Offset,
        /// Offset after the last.
        to: Offset,
    },
    /// The checkpoint is durable and the journal before it is free.
    CheckpointDone,
    /// Nothing of a deleted log is left on disk.
    Deleted(LogId),
    /// The process must end before anything else is sent or written.
    Fatal(String),
    /// Something that an operator must know.
    Warning(String),
    /// A range of a log cannot be read; the mark is put, and durable with its group.
    Faulty {
        /// Which log.
        log: LogId,
        /// First offset.
        from: Offset,
        /// Offset after the last.
        to: Offset,
    },
    /// A segment's file may be missing or incomplete, and should be verified.
    Suspect {
        /// Which log.
        log: LogId,
        /// Which segment.
        segment: SegmentName,
        /// How many bytes to verify, from its beginning.
        bytes: u64,
    },
    /// The room for new data changed.
    Room(Room),
}

/// Whether new data may be appended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Room {
    /// Yes.
    #[default]
    Free,
    /// Not now: the journal is full until a checkpoint frees it. Back-pressure, not an error.
    Full,
    /// No: the disk is nearly full. Reads, deletes and retention go on, and it ends by itself.
    ReadOnly,
}

/// What recovery found.
#[derive(Clone, Debug, Default)]
pub struct Recovered {
    /// Number of this boot; durable already.
    pub boot: u64,
    /// The last group of the journal that was found.
    pub last: GroupSeq,
    /// Whether the data directory was new.
    pub fresh: bool,
    /// Sections of the checkpoint that recovery started from.
    pub sections: Vec<Section>,
    /// Every log as it is now, after replay; in order of their ids.
    pub logs: Vec<RecoveredLog>,
    /// What happened since the checkpoint, in journal order: to be folded on top of the sections.
    pub replay: Vec<Replay>,
    /// Logs of a cluster's node whose last hard state is unreadable. They have the one before.
    pub lost_hard_states: Vec<LogId>,
    /// What was wrong, for people.
    pub findings: Vec<String>,
    /// Journal groups replayed.
    pub groups: u64,
    /// Bytes of batches replayed.
    pub bytes: u64,
}

/// A log that recovery found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveredLog {
    /// Its directory and id.
    pub dir: LogDir,
    /// Topic id it was created with.
    pub topic_id: [u8; 16],
    /// Partition number it was created with.
    pub partition: u32,
    /// First offset.
    pub start: Offset,
    /// Offset of the next record.
    pub end: Offset,
    /// The last hard state put; empty if none was.
    pub hard_state: Bytes,
}

/// A journal entry since the checkpoint.
#[derive(Clone, Debug)]
pub struct Replay {
    /// Which log.
    pub log: LogId,
    /// When it was written, as the journal knows it.
    pub wall: Wall,
    /// What happened to it.
    pub what: Replayed,
}

/// What happened to a log.
#[derive(Clone, Debug)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Replayed {
    /// A batch was appended in this leader epoch.
    Batch { epoch: Epoch, batch: Batch },
    /// A batch was appended in this leader epoch whose records are in its segment: its header, with
    /// nothing behind it.
    Stored { epoch: Epoch, header: Batch },
    /// A batch was appended in this leader epoch whose bytes are lost; 0: nobody knows which.
    Lost { epoch: Epoch, from: Offset, to: Offset },
    /// Hard state was put.
    HardState(Bytes),
    /// The log was cut at this offset.
    Truncate(Offset),
    /// Nothing of the log was left, and it went on here, after a record of this epoch, with this
    /// state.
    Restart { start: Offset, previous: Epoch, state: Bytes },
    /// The log's first offset moved here.
    Start(Offset),
    /// The log was created.
    Create,
    /// The log was deleted.
    Delete,
}

/// What a range of a log is answered from.
#[derive(Clone, Debug)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Read {
    /// Whole batches in memory; `next` is the offset after them.
    Hot { batches: SmallVec<[Bytes; 4]>, next: Offset },
    /// Submit `op` (an [`OpKind::Find`]) under [`crate::disk::Done::Ticket`]; its answer is for the
    /// segment with this name.
    Cold { op: OpKind, segment: SegmentName },
    /// The bytes are lost.
    Faulty,
    /// Nothing is there: the range is empty, beyond the end or below the start.
    Empty,
}

/// Where the search for a record by time goes on.
#[derive(Clone, Debug)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Lookup {
    /// The answer: a record or nothing.
    Hot(Found),
    /// Submit `op`, tell `query` what it found ([`TimeQuery::found`]), and if that was not the
    /// answer, ask `query` again from `next`.
    Cold { op: OpKind, query: TimeQuery, next: Offset },
    /// The next batch that could hold the answer is lost.
    Faulty,
}
