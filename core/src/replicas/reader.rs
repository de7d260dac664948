//! Reads of logs. Recent batches come from the cache; every other read is a cold read.
//!
//! A cold read first has the disk locate whole batches in a segment file. A [`LogReader`] then
//! reads them, at most [`PIECE_BYTES`] or one batch at a time. A range that cannot be read is
//! verified and marked ([`super::corruption`]).

use super::disk_tasks::DiskTasks;
use super::partitions::Partitions;
use super::store::is_current;
use crate::context::{Suspicion, Ticket, TurnContext};
use crate::fetch::ReadError;
use crate::metadata::Metadata;
use crate::seam::{DiskError, DiskErrorKind, DiskResult, FileSlice};
use sordini_log::disk::{DiskOk, Found, OpKind};
use sordini_log::{Generation, LogId, Offset, Read, SegmentName, Storage};
use sordini_raft::consensus::Span;
use sordini_wire::batch::{self, Batch};

/// About how many bytes are read at a time.
const PIECE_BYTES: u32 = 1 << 20;

/// Reads logs on behalf of any component ([`Replicas::cold_reads`](super::Replicas::cold_reads)).
/// It submits disk operations, uses the cache and tells the storage of missing or replaced files.
/// It changes no record and no partition.
pub(crate) struct ColdReads<'a> {
    pub(super) storage: &'a mut Storage,
    pub(super) tasks: &'a mut DiskTasks,
    pub(super) partitions: &'a Partitions,
    pub(super) metadata: &'a Metadata,
}

/// How far a log was read.
#[derive(Clone, Debug)]
pub struct LogReader {
    /// The log.
    pub log: LogId,
    generation: Generation,
    /// Offset of the next record.
    next: Offset,
    /// What the disk was asked for.
    asked: Option<Asked>,
    /// About how many bytes it reads at a time.
    pub(super) piece_bytes: u32,
}

/// What the disk was asked for.
#[derive(Clone, Copy, Debug)]
enum Asked {
    /// Where the next batches of this segment are.
    Place { segment: SegmentName },
    /// Batches of this segment, the last of which ends at `next`.
    Batches { segment: SegmentName, next: Offset },
}

/// The result of reading the next piece of a log.
#[derive(Clone, Debug)]
pub enum Piece {
    /// The next batches.
    Batches(Vec<Batch>),
    /// A disk read is in flight; `on_read` takes its result.
    Asked,
    /// The read has failed, and a retry may succeed.
    Again,
    /// These records are lost.
    Lost {
        /// Offset of the first.
        from: Offset,
        /// Offset after the last.
        to: Offset,
    },
    /// Everything was read.
    End,
}

/// What the disk has found for a cold read.
#[derive(Clone, Debug)]
pub(crate) enum Located {
    /// Whole batches.
    Batches(FileSlice),
    /// Compaction has left no record below `next`.
    Gap { next: Offset },
}

/// Why a cold read has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColdError {
    /// The segment was deleted, replaced or truncated during the read. Another attempt may succeed.
    Moved,
    /// Its file is missing or corrupt, or the disk has failed.
    Unreadable,
}

impl From<ColdError> for ReadError {
    fn from(error: ColdError) -> ReadError {
        match error {
            ColdError::Moved => ReadError::NotLeader,
            ColdError::Unreadable => ReadError::Storage,
        }
    }
}

impl LogReader {
    /// A reader at the start of a log.
    pub(crate) fn new(storage: &Storage, log: LogId) -> LogReader {
        let generation = storage.generation(log);
        LogReader {
            log,
            generation,
            next: storage.start(log),
            asked: None,
            piece_bytes: PIECE_BYTES,
        }
    }

    /// Offset of the next record.
    pub fn next(&self) -> Offset {
        self.next
    }

    /// Sets about how many bytes it reads at a time.
    pub(crate) fn set_piece_bytes(&mut self, bytes: u32) {
        self.piece_bytes = bytes;
    }

    /// Reads no more than `room` bytes at a time, or else one batch.
    pub(crate) fn fit_into(&mut self, room: u64) {
        self.piece_bytes = room.clamp(1, u64::from(PIECE_BYTES)) as u32;
    }

    /// Continues reading at `next`.
    pub fn skip_to(&mut self, next: Offset) {
        self.next = next;
    }
}

impl ColdReads<'_> {
    /// Reads the next piece of a log. A disk read completes under `ticket`.
    pub(crate) fn read_next(
        &mut self,
        ctx: &mut TurnContext<'_>,
        reader: &mut LogReader,
        ticket: Ticket,
    ) -> Piece {
        let log = reader.log;
        reader.generation = self.storage.generation(log);
        let (start, end) = (self.storage.start(log), self.storage.end(log));
        reader.next = reader.next.max(start);
        if reader.next >= end {
            return Piece::End;
        }
        match self.storage.read(log, reader.next, end, reader.piece_bytes) {
            Read::Hot { batches, next } => {
                reader.next = next;
                let batch = |bytes| Batch::parse(bytes).expect("the cache holds whole batches");
                Piece::Batches(batches.into_iter().map(batch).collect())
            }
            Read::Cold { segment, op } => {
                reader.asked = Some(Asked::Place { segment });
                self.read_cold(ctx, log, op, ticket);
                Piece::Asked
            }
            Read::Faulty => {
                let from = reader.next;
                let bad = self.storage.faulty(log).iter().find(|bad| from < bad.to);
                reader.next = bad.expect("it was said to be faulty").to;
                Piece::Lost { from, to: reader.next }
            }
            Read::Empty => unreachable!("{log} ends at {end}, and {} was asked for", reader.next),
        }
    }

    /// A disk read of a reader has completed.
    pub(crate) fn on_read(
        &mut self,
        ctx: &mut TurnContext<'_>,
        reader: &mut LogReader,
        ticket: Ticket,
        result: DiskResult,
    ) -> Piece {
        let asked = reader.asked.take().expect("the disk answers what it was asked");
        if self.storage.generation(reader.log) != reader.generation {
            return Piece::Again; // the log was truncated during the read
        }
        let (Asked::Place { segment } | Asked::Batches { segment, .. }) = asked;
        let range = Suspicion {
            log: (reader.log, reader.generation),
            segment,
            from: reader.next,
            until: self.storage.end(reader.log),
            bytes: u64::from(PIECE_BYTES),
        };
        let Asked::Batches { next, .. } = asked else {
            let Ok(Located::Batches(slice)) = self.on_located(ctx, range, result) else {
                return Piece::Again;
            };
            reader.asked = Some(Asked::Batches { segment, next: slice.next });
            let FileSlice { file, at, len, .. } = slice;
            self.submit(ctx, OpKind::Read { file, at, len: u64::from(len) }, ticket);
            return Piece::Asked;
        };
        let batches = result.and_then(|read| match read {
            DiskOk::Bytes(bytes) => whole(bytes, (reader.next, next))
                .map_err(|detail| DiskError { kind: DiskErrorKind::Corrupt, detail }),
            other => panic!("a read returned {other:?}"),
        });
        match batches {
            Ok(batches) => {
                reader.next = next;
                Piece::Batches(batches)
            }
            Err(error) => {
                self.on_read_error(ctx, range, error);
                Piece::Again
            }
        }
    }

    /// The disk has answered a query for the batches of `range`.
    ///
    /// # Errors
    /// If there is nothing to read there. Whatever may be corrupt is being verified then.
    pub(crate) fn on_located(
        &mut self,
        ctx: &mut TurnContext<'_>,
        range: Suspicion,
        result: DiskResult,
    ) -> Result<Located, ColdError> {
        let Suspicion { log: (log, _), segment, from, .. } = range;
        if !is_current(self.storage, range.log) {
            return Err(ColdError::Moved);
        }
        let found = match result {
            Ok(DiskOk::Found(found)) => found,
            Ok(other) => panic!("a query returned {other:?}"),
            Err(error) => return Err(self.on_read_error(ctx, range, error)),
        };
        match (self.storage.cold(log, segment, &found), found) {
            (Some((file, at, len)), Found::Range { base, next, .. }) => {
                Ok(Located::Batches(FileSlice { file, at, len, base, next }))
            }
            (_, Found::Gap { next }) => Ok(Located::Gap { next }),
            _ => {
                self.look_for_split_batch(ctx, log, segment, from);
                Err(ColdError::Moved)
            }
        }
    }

    /// A cold read has failed: has `range` verified if its bytes may be to blame.
    pub(crate) fn on_read_error(
        &mut self,
        ctx: &mut TurnContext<'_>,
        range: Suspicion,
        error: DiskError,
    ) -> ColdError {
        let has_moved = match error.kind {
            DiskErrorKind::NotFound => {
                self.storage.stored_range(range.log.0, range.segment).is_none()
            }
            kind => kind == DiskErrorKind::Stale,
        };
        self.suspect(ctx, range, error);
        if has_moved { ColdError::Moved } else { ColdError::Unreadable }
    }

    /// No checksum covers the epoch of a batch. In a replicated log the disk is told which one to
    /// expect, and reads no further than that epoch.
    fn expect_epoch(&self, log: LogId, op: &mut OpKind) {
        if let Some((from, until, expected)) = op.batches_mut()
            && let Some(span) = self.epoch_at(log, from)
        {
            *until = Offset(span.to).min(*until);
            *expected = Some(span.epoch);
        }
    }

    /// Where the epoch of an offset ends, if its batches are checked for it.
    pub(super) fn epoch_end(&self, log: LogId, from: Offset) -> Offset {
        self.epoch_at(log, from).map_or(Offset(u64::MAX), |span| Offset(span.to))
    }

    /// The epoch of an offset and its end, if all batches up to there must carry it. A compacted
    /// batch may reach into the next epoch.
    fn epoch_at(&self, log: LogId, from: Offset) -> Option<Span> {
        let partition = self.partitions.get(&log).filter(|p| p.replicated.is_shared())?;
        let replica = partition.replicated.replica.log();
        let segments = self.storage.segments(log);
        let segment = segments.get(segments.partition_point(|s| s.next <= from));
        // After a repair or a stage of a cleaning, files are compacted beyond the clean point.
        let is_rewritten = segment.is_some_and(|s| s.round > 0 || s.base > from);
        let is_compacted = from < self.storage.clean_point(log).through
            || is_rewritten
                && from
                    < self.metadata.compaction_of(partition.topic, partition.index).point.through;
        let is_known = !is_compacted && from.0 < replica.end();
        is_known.then(|| replica.run(from.0))
    }

    /// Submits a query about a segment file. Every cold read begins here.
    pub(crate) fn read_cold(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        mut op: OpKind,
        ticket: Ticket,
    ) {
        self.expect_epoch(log, &mut op);
        self.submit(ctx, op, ticket);
    }

    /// Submits any other disk operation.
    pub(super) fn submit(&mut self, ctx: &mut TurnContext<'_>, op: OpKind, ticket: Ticket) {
        self.tasks.submit(self.partitions, ctx, op, ticket);
    }
}

/// The batches in `bytes`, if they are those from `from` to `next` and their checksums hold.
fn whole(bytes: bytes::Bytes, (from, next): (Offset, Offset)) -> Result<Vec<Batch>, String> {
    let batches = batch::split(bytes).map_err(|e| e.to_string())?;
    for batch in &batches {
        batch.check_crc().map_err(|e| e.to_string())?;
    }
    let first = batches.first().map(Batch::next_offset);
    let last = batches.last().map(Batch::next_offset);
    let follows = first.is_some_and(|first| first > from.wire()) && last == Some(next.wire());
    // No CRC covers base offsets, and a gap would be taken for the work of compaction.
    let is_dense = batches.is_sorted_by(|a, b| a.next_offset() == b.base_offset());
    match follows && is_dense {
        true => Ok(batches.into_vec()),
        false => Err(format!("the batches read do not cover offsets {from} to {next}")),
    }
}
