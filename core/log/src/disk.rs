//! The disk as the pure crates see it: operations out, completions in.
//!
//! The operations are those of a plain file system, so that everything which can lose data (what is
//! written where, what is synced when, what a name stands for after a crash) is decided in this crate
//! and runs unchanged over real files and over a simulated platter. The implementations move bytes.
//!
//! What an implementation promises:
//! - Operations of one [`Lane`] run in the order of submission, one after the other; lanes run
//!   beside each other. Reads are a lane without any order. Some begin in their lane's order and
//!   then go on
//!   beside it, answered when they are over: [`OpKind::RemoveDir`], which may take seconds, and
//!   [`OpKind::Sync`], and an [`OpKind::Write`] with `sync` to a segment, or of no bytes to an
//!   index, for several files synced at the same time cost little more than one.
//!   They know their file when they begin, whatever becomes of its name.
//!   The [`OpKind::Create`] of a [`Done::JournalFile`] and the write of a [`Done::Checkpoint`] may
//!   be overtaken too: nothing else is submitted for their files until they are answered.
//! - `Ok` for a [`OpKind::Sync`], or for a [`OpKind::Write`] with `sync`, means: every byte of that file
//!   written before is durable. Nothing else makes data durable. [`OpKind::SyncDir`] makes the names in
//!   that directory durable; a file's own sync need not.
//! - Every operation is answered exactly once with its `done`, unless the process dies first.
//! - A read of a range that was never written, or beyond the end, is short; it is never invented.
//! - Only what Sordini wrote is destroyed. The bytes of a log's file never change under another
//!   name ([`is_shared`]), an unlinked file stays whole for whoever has it open, and
//!   [`OpKind::RemoveDir`] leaves foreign entries. A read never returns bytes that were written to
//!   its file under a later name ([`OpKind::Recycle`]).
//! - Names have up to [`crate::names::NAME_MAX`] bytes, and may ignore case. Then a write to
//!   another log's `partition.metadata` under a different spelling is refused.

use crate::id::{LogDir, LogId, Offset, SegmentName};
use bytes::Bytes;
use smallvec::SmallVec;
use sordini_mutant::mutant;
use std::fmt;
use std::sync::Arc;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout};

/// Size and alignment of everything that is written to a journal file, in bytes.
pub const BLOCK_BYTES: usize = 4096;

/// Whether a file with so many hard links must be replaced by a copy before it is truncated or
/// overwritten with other bytes. Appending needs no copy.
pub fn is_shared(links: u64) -> bool {
    mutant!(F02, links > 1, false)
}

/// One aligned block, so that a journal group can be written past the page cache without another copy.
#[derive(Clone, FromBytes, IntoBytes, Immutable, KnownLayout)]
#[repr(C, align(4096))]
pub struct Block(pub [u8; BLOCK_BYTES]);

impl Default for Block {
    fn default() -> Block {
        Block([0; BLOCK_BYTES])
    }
}

impl fmt::Debug for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Block({:02x?}..)", &self.0[..16])
    }
}

/// What a write carries.
#[derive(Clone, Debug)]
pub enum Data {
    /// Aligned blocks, in order (journal files only). The journal keeps a handle and reuses the memory
    /// once the implementation has dropped its own.
    Blocks(Arc<Vec<Block>>),
    /// Slices to be written one after the other (every other file).
    Slices(SmallVec<[Bytes; 2]>),
}

impl Data {
    /// Total length in bytes.
    pub fn len(&self) -> u64 {
        match self {
            Data::Blocks(b) => (b.len() * BLOCK_BYTES) as u64,
            Data::Slices(s) => s.iter().map(|b| b.len() as u64).sum(),
        }
    }

    /// Whether there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// Kind of file within a log's directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LogFile {
    /// `partition.metadata`: which topic and which log lives here.
    Metadata,
    /// `%020d.log`: record batches, verbatim and contiguous; `%020d.N.log` was written by a
    /// cleaning.
    Segment(SegmentName),
    /// `%020d.index`: sparse offset index; can always be rebuilt.
    Index(SegmentName),
    /// `%020d.timeindex`: sparse time index; can always be rebuilt.
    TimeIndex(SegmentName),
    /// `%020d.txnindex`: aborted transactions whose markers the segment has, if it needs one; its
    /// owner writes and reads it.
    TxnIndex(SegmentName),
}

impl SegmentName {
    /// The three files that each segment has.
    pub fn files(self) -> [LogFile; 3] {
        [LogFile::Segment(self), LogFile::Index(self), LogFile::TimeIndex(self)]
    }

    /// All files that it may have.
    pub fn all_files(self) -> [LogFile; 4] {
        let [segment, index, time] = self.files();
        [segment, index, time, LogFile::TxnIndex(self)]
    }
}

/// Every file that Sordini writes, by its role; [`FileName::path`] gives its path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FileName {
    /// `journal/%08d.journal`; opened direct (no page cache), always written in whole blocks.
    Journal(u32),
    /// `checkpoint/current`.
    Checkpoint,
    /// `checkpoint/next`: being written; renamed to `current` once synced.
    CheckpointNext,
    /// `checkpoint/previous`: the one before, kept for the day when `current` cannot be read.
    CheckpointPrevious,
    /// A file of a log's directory.
    Log(LogDir, LogFile),
}

/// Every directory that Sordini makes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DirName {
    /// The data directory itself.
    Root,
    /// `journal`.
    Journal,
    /// `checkpoint`.
    Checkpoint,
    /// A log's directory, e.g. `orders-0`.
    Log(LogDir),
    /// A deleted log's directory until its files are gone: `orders-0.17-delete`. A long name is
    /// shortened before the ID.
    Deleted(LogDir),
}

impl FileName {
    /// Path below the data directory, separated by `/`.
    pub fn path(&self) -> String {
        match self {
            FileName::Journal(n) => format!("journal/{n:08}.journal"),
            FileName::Checkpoint => "checkpoint/current".into(),
            FileName::CheckpointNext => "checkpoint/next".into(),
            FileName::CheckpointPrevious => "checkpoint/previous".into(),
            FileName::Log(dir, file) => format!("{}/{file}", dir.name),
        }
    }

    /// The directory that holds the file's name.
    pub fn dir(&self) -> DirName {
        match self {
            FileName::Journal(_) => DirName::Journal,
            FileName::Checkpoint | FileName::CheckpointNext | FileName::CheckpointPrevious => {
                DirName::Checkpoint
            }
            FileName::Log(dir, _) => DirName::Log(dir.clone()),
        }
    }
}

impl DirName {
    /// Path below the data directory; empty for the data directory itself.
    pub fn path(&self) -> String {
        match self {
            DirName::Root => String::new(),
            DirName::Journal => "journal".into(),
            DirName::Checkpoint => "checkpoint".into(),
            DirName::Log(dir) => dir.name.to_string(),
            DirName::Deleted(dir) => dir.deleted_name(),
        }
    }
}

/// A query that is answered where the bytes are, so that neither index nor headers of a cold segment
/// ever enter the core's memory. `segment::locate` is its one implementation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Query {
    /// The first batch whose last offset is at least `offset`, and as many whole batches after it as
    /// end below `until` and fit in `bytes_max` together; the first comes however large it is. With `epoch`, those of another
    /// leader epoch are bad.
    Range { offset: Offset, until: Offset, bytes_max: u32, epoch: Option<u32> },
    /// Like `Range`, but from the first batch with a record at or after `offset`. [`Found::Gap`]
    /// if compaction has left none.
    Records { offset: Offset, until: Offset, bytes_max: u32, epoch: Option<u32> },
    /// The first record at or after `from`, below `until`, whose timestamp is at least `timestamp`.
    Time { timestamp: i64, from: Offset, until: Offset },
    /// The first record with the largest timestamp of those at or after `from`, in batches that end below `until`.
    TimeMax { from: Offset, until: Offset },
    /// The first batches of `from .. until` whose bytes cannot be read or are not what was written; looks at about
    /// `bytes_max` bytes. `epoch` as above.
    Damage { from: Offset, until: Offset, bytes_max: u64, epoch: Option<u32> },
    /// Both indexes of the segment, as they are with an entry for every so many bytes.
    Reindex { interval_bytes: u32 },
}

/// What a [`Query`] found.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Found {
    /// Bytes `at .. at + len` of the segment file hold whole batches, the first of which holds or
    /// follows the offset asked for; `next` is the offset after the last of them.
    Range { at: u64, len: u32, base: Offset, next: Offset },
    /// A record.
    Record { offset: Offset, timestamp: i64, leader_epoch: i32 },
    /// The batches with these offsets are bad, all of them.
    Damage { from: Offset, to: Offset },
    /// The bytes of the offset index and of the time index.
    Indexes { index: Bytes, time: Bytes },
    /// There is no record between the requested offset and `next`.
    Gap { next: Offset },
    /// Nothing in this segment fits.
    Nothing,
}

/// One operation. `done` comes back with its result.
#[derive(Clone, Debug)]
pub struct DiskOp {
    /// What to do.
    pub kind: OpKind,
    /// Returned with the result: what to do next, as data.
    pub done: Done,
}

/// What a [`DiskOp`] does.
#[derive(Clone, Debug)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum OpKind {
    /// Make `file` with `len` bytes of zeroes really written (not sparse) and synced. Replaces an old one.
    Create { file: FileName, len: u64 },
    /// Write `data` at `at`, making the file (not its directory) where missing. With `sync`, done means durable.
    Write { file: FileName, at: u64, data: Data, sync: bool },
    /// Make everything written to `file` durable.
    Sync { file: FileName },
    /// Cut `file` to `len` bytes; durable with the next sync. A missing file is no error.
    Truncate { file: FileName, len: u64 },
    /// Give a file another name, replacing what had it. Durable with the directory's sync.
    Rename { from: FileName, to: FileName },
    /// Give a deleted segment's file the name of a new segment, to be overwritten. Durable with the
    /// directory's sync. A file that has another link, or that another operation or a reader still
    /// uses, is unlinked instead. A missing file is no error.
    Recycle { from: FileName, to: FileName },
    /// Give a file a second name, or else copy it. With its directory's sync, that has the bytes
    /// that were durable. Neither a missing source nor an existing target is an error.
    Link { from: FileName, to: FileName },
    /// Give a directory another name. Durable with the parent's sync. A missing source is no error.
    RenameDir { from: DirName, to: DirName },
    /// Remove a file's name. A missing file is no error.
    Unlink { file: FileName },
    /// Make a directory; one that is there already is no error. If a file or another log's
    /// directory has exactly the name of a log's, that is renamed ([`LogDir::displaced_name`]).
    MakeDir { dir: DirName },
    /// Remove a directory with its log files ([`DirEntry::is_log_file`]).  A missing one
    /// is no error. If it holds anything else, it stays, and [`DiskOk::Entries`] lists that,
    /// by paths below the data directory.
    RemoveDir { dir: DirName },
    /// Make the names in a directory durable.
    SyncDir { dir: DirName },
    /// The entries of a directory, sorted by name; a missing directory is [`DiskErrorKind::NotFound`].
    List { dir: DirName },
    /// Up to `len` bytes at `at`; fewer at the end of the file. Bypasses cached pages where the file is a journal.
    Read { file: FileName, at: u64, len: u64 },
    /// Answer `query` over one segment, whose first `len` bytes reach offset `end` at least.
    Find { dir: LogDir, segment: SegmentName, len: u64, end: Offset, query: Query },
}

/// Operations of one lane run in order; lanes run beside each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// Writes to journal files: nothing may delay them.
    Journal,
    /// Segments, checkpoints, names.
    Store,
    /// Reads and lists; unordered.
    Reads,
}

impl OpKind {
    /// First offset, end and epoch of a question for batches.
    pub fn batches_mut(&mut self) -> Option<(Offset, &mut Offset, &mut Option<u32>)> {
        match self {
            OpKind::Find { query: Query::Range { offset, until, epoch, .. }, .. }
            | OpKind::Find { query: Query::Records { offset, until, epoch, .. }, .. } => {
                Some((*offset, until, epoch))
            }
            OpKind::Find { query: Query::Damage { from, until, epoch, .. }, .. } => {
                Some((*from, until, epoch))
            }
            _ => None,
        }
    }

    /// The file that the operation makes durable beside its lane, if it is one that does.
    pub fn syncs_beside(&self) -> Option<&FileName> {
        match self {
            OpKind::Sync { file } => Some(file),
            OpKind::Write { file, data, sync: true, .. } => match file {
                FileName::Log(_, LogFile::Segment(_)) => Some(file),
                FileName::Log(_, LogFile::Index(_) | LogFile::TimeIndex(_)) => {
                    data.is_empty().then_some(file)
                }
                _ => None,
            },
            _ => None,
        }
    }

    /// The lane this operation runs in.
    pub fn lane(&self) -> Lane {
        match self {
            OpKind::Write { file: FileName::Journal(_), .. } => Lane::Journal,
            OpKind::Read { .. } | OpKind::Find { .. } | OpKind::List { .. } => Lane::Reads,
            _ => Lane::Store,
        }
    }
}

/// Continuation as data: what the core was about to do when this operation is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Done {
    /// A journal group is durable.
    Group(crate::id::GroupSeq),
    /// A step of making a journal file, or the header of the last one, is durable.
    JournalFile(u32),
    /// A step of boot recovery.
    Boot(BootStep),
    /// A piece of a segment was written, or a segment synced; see [`crate::id::Generation`].
    Segment { log: LogId, generation: crate::id::Generation, step: SegmentStep },
    /// A step of the checkpoint with this number.
    Checkpoint { number: u64, step: CheckpointStep },
    /// A step of removing the directory of this deleted log.
    Removal { log: LogId, step: RemovalStep },
    /// A directory was listed to look for leftovers.
    Sweep(SweepStep),
    /// A segment of this log was read to make its indexes again.
    Reindex { log: LogId },
    /// A step of creating or removing an [`Aside`](crate::storage::Aside).
    Aside { log: LogId, number: u32, syncs: bool },
    /// A read or query on somebody's behalf; the ticket says whose.
    Ticket(u64),
    /// Nobody waits for it: a clean-up, or an index. After an error it is tried again later.
    Nothing,
}

/// Which step of writing a segment was done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum SegmentStep {
    /// What `partition.metadata` says was read.
    Looked,
    /// The log's directory and `partition.metadata` are made and durable.
    Made,
    /// Everything below this offset is in the segment file.
    Written { next: Offset },
    /// Everything below this offset is durable in segment files.
    Synced { next: Offset },
}

/// Which step of boot recovery was done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum BootStep {
    /// `checkpoint` was listed.
    ListedCheckpoints,
    /// `journal` was listed.
    ListedJournal,
    /// The data directory was listed.
    ListedRoot,
    /// A directory of a new data directory was made, or their names are durable.
    Made,
    /// The names in a directory from which files are read are durable.
    Settled,
    /// The checkpoint at this place in [`crate::checkpoint::NAMES`] was read.
    ReadCheckpoint { place: u8 },
    /// A journal file was read.
    ReadJournal { file: u32 },
    /// A block of a journal file was read that could not be read as a whole.
    ReadBlock { file: u32, block: u32 },
    /// A segment of this log has the last bytes that the journal had instead.
    Mended { log: LogId },
    /// A step of making the checkpoint that is believed `current`, durably, was done.
    Named,
    /// A log's directory was listed, because there is no checkpoint.
    ListedLog,
}

/// Which step of a checkpoint was done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckpointStep {
    /// `next` is written and durable.
    Written,
    /// `current` is called `previous`.
    Kept,
    /// `next` is called `current`.
    Named,
    /// These names are durable.
    Synced,
}

/// Which step of removing the directory of a deleted log was done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RemovalStep {
    /// What `partition.metadata` says was read.
    Looked,
    /// It has its new name, or the names in the data directory are durable.
    Renamed,
    /// What had its new name is gone.
    Removed,
}

/// Which directory a sweep has listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SweepStep {
    /// The data directory.
    Root,
    /// That of a log.
    Log(LogId),
}

/// An entry of a directory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirEntry {
    /// Last component of its path.
    pub name: String,
    /// Whether it is a directory.
    pub is_dir: bool,
    /// Length in bytes; 0 for a directory.
    pub len: u64,
}

/// What a successful operation brings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskOk {
    /// Nothing but success.
    Unit,
    /// Bytes of a read; short at the end of the file.
    Bytes(Bytes),
    /// Entries of a directory.
    Entries(Vec<DirEntry>),
    /// Answer to a query.
    Found(Found),
}

/// Why an operation failed, as far as the core tells failures apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskErrorKind {
    /// No such file or directory.
    NotFound,
    /// No space, inode or file descriptor left (ENOSPC, EDQUOT, EMFILE, ENFILE).
    /// The same operation may be tried again: nothing that was written before is lost.
    /// An [`OpKind::Sync`] that fails never says so, for what it did not write the kernel has forgotten.
    Full,
    /// The device failed (EIO and everything else).
    Io,
    /// Bytes were read and are not what was written (bad checksum, bad structure).
    Corrupt,
    /// The file now belongs to another log than the one asked for.
    Stale,
}

/// A failed operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{detail}")]
pub struct DiskError {
    /// What the core decides by.
    pub kind: DiskErrorKind,
    /// File, operation and the system's own words, for people.
    pub detail: String,
}

/// Result of an operation.
pub type DiskResult = Result<DiskOk, DiskError>;

/// An answered operation, as it comes back from the implementation.
#[derive(Clone, Debug)]
pub struct Completion {
    /// The operation's `done`.
    pub done: Done,
    /// How it ended.
    pub result: DiskResult,
}

/// Where operations go. Completions come back as events, never as return values.
pub trait Disk {
    /// Takes all operations out of `ops`. With `idle`, nothing else is ready to run, so an
    /// implementation may do a journal write on the calling thread; its completion is still an event of the next turn.
    fn submit(&mut self, ops: &mut Vec<DiskOp>, idle: bool);
}

/// Random access to one file's bytes, for what is computed where the bytes are.
pub trait ReadAt {
    /// Reads into `buf` at `at`; returns how many bytes came, fewer only at the end.
    fn read_at(&self, at: u64, buf: &mut [u8]) -> Result<usize, DiskError>;
}

// These move by value through queues and to other threads, several per request: a variant that grows must be boxed or
// say here why it is worth the copies. (Sizes in bytes.)
const _: () = {
    assert!(size_of::<Done>() <= 40);
    assert!(size_of::<DiskOp>() <= 176);
    assert!(size_of::<Completion>() <= 112);
};
