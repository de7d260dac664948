//! Reading a log into a fold, from its start to its end, piece by piece.
//!
//! What is recent comes from memory. Of what is not, the disk locates whole batches, and then reads
//! them: at most [`PIECE_BYTES`] are in memory for it, or one batch. Ranges that cannot be read are
//! marked as such by a second look ([`super::damage`]), and passed over then.

use super::damage::Suspicion;
use super::{Node, Ticket, TurnContext};
use crate::seam::{DiskError, DiskErrorKind, DiskResult};
use sordini_log::disk::{DiskOk, Found, OpKind};
use sordini_log::{Generation, LogId, Offset, Read, SegmentName};
use sordini_wire::batch::{self, Batch};

/// About how many bytes are read at a time.
const PIECE_BYTES: u32 = 1 << 20;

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
}

/// What the disk was asked for.
#[derive(Clone, Copy, Debug)]
enum Asked {
    /// Where the next batches of this segment are.
    Place { segment: SegmentName },
    /// Batches of this segment, the last of which ends at `next`.
    Batches { segment: SegmentName, next: Offset },
}

/// What came of reading on.
#[derive(Clone, Debug)]
pub enum Piece {
    /// The next batches.
    Batches(Vec<Batch>),
    /// The disk was asked; [`Node::read_came`] takes its answer.
    Asked,
    /// It did not work, and may work in a moment.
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

impl LogReader {
    /// Offset of the next record.
    pub fn next(&self) -> Offset {
        self.next
    }

    /// Goes on there.
    pub fn skip_to(&mut self, next: Offset) {
        self.next = next;
    }
}

impl Node {
    /// A reader at the start of a log.
    pub(super) fn log_reader(&self, log: LogId) -> LogReader {
        let generation = self.storage.generation(log);
        LogReader { log, generation, next: self.storage.start(log), asked: None }
    }

    /// Takes the next piece of a log. What the disk answers comes back under `ticket`.
    pub(super) fn read_on(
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
        match self.storage.read(log, reader.next, end, PIECE_BYTES) {
            Read::Hot { batches, next } => {
                reader.next = next;
                let batch = |bytes| Batch::parse(bytes).expect("the cache holds whole batches");
                Piece::Batches(batches.into_iter().map(batch).collect())
            }
            Read::Cold { segment, mut op } => {
                self.expect_epoch(log, &mut op);
                reader.asked = Some(Asked::Place { segment });
                self.read(ctx, op, ticket);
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

    /// The disk has answered.
    pub(super) fn read_came(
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
        match (asked, result) {
            (Asked::Place { .. }, Ok(DiskOk::Found(found))) => {
                let place = self.storage.cold(reader.log, segment, &found);
                let (Some((file, at, len)), Found::Range { next, .. }) = (place, found) else {
                    self.look_for_split_batch(ctx, reader.log, segment, reader.next);
                    return Piece::Again; // or the segment went away between the two
                };
                reader.asked = Some(Asked::Batches { segment, next });
                self.read(ctx, OpKind::Read { file, at, len: u64::from(len) }, ticket);
                Piece::Asked
            }
            (Asked::Batches { next, .. }, Ok(DiskOk::Bytes(bytes))) => {
                match whole(bytes, (reader.next, next)) {
                    Ok(batches) => {
                        reader.next = next;
                        Piece::Batches(batches)
                    }
                    Err(detail) => {
                        let error = DiskError { kind: DiskErrorKind::Corrupt, detail };
                        self.doubt_piece(ctx, reader, segment, error)
                    }
                }
            }
            (_, Ok(other)) => panic!("a read was answered with {other:?}"),
            (_, Err(error)) => self.doubt_piece(ctx, reader, segment, error),
        }
    }

    /// Something could not be read: a second look finds out what it is, and it is tried again.
    fn doubt_piece(
        &mut self,
        ctx: &mut TurnContext<'_>,
        reader: &LogReader,
        segment: SegmentName,
        error: DiskError,
    ) -> Piece {
        let suspicion = Suspicion {
            log: (reader.log, reader.generation),
            segment,
            from: reader.next,
            until: self.storage.end(reader.log),
            bytes: u64::from(PIECE_BYTES),
        };
        self.suspect(ctx, suspicion, error);
        Piece::Again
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
        false => Err(format!("expected batches from offset {from} to {next}, came others")),
    }
}
