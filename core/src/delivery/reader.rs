//! Reads batches for share partitions.
//!
//! Records are acquired only after they were read and verified, so a failed read locks nothing. A
//! fetch begins cold reads only until they cover what it wants ([`Demand`]).

use super::partition::SharePartition;
use super::pieces::{Cached, Pieces, READS_MAX, Side};
use super::{Common, Deliveries};
use crate::context::{Context, Ticket};
use crate::partition::aborted::Aborted;
use crate::replicas::Replicas;
use crate::replicas::reader::{LogReader, Piece};
use crate::replicas::remote::{Reader, Unavailable};
use crate::seam::DiskResult;
use sordini_log::{Mono, Offset, Read};
use sordini_mutant::mutant;
use sordini_wire::batch::Batch;
use std::ops::Range;

/// How long unused pieces are kept, ms. Slow members return to a partition only after minutes.
const PIECE_MS: u64 = 600_000;
/// The pause after a failed read, ms.
const REREAD_MS: u64 = 100;
/// After so long, fetches no longer count on a read, and turn to other partitions, ms.
const AWAITED_MS: u64 = 1000;
/// About how many bytes one read returns.
const STEP_BYTES: usize = 256 << 10;

/// The result of a read.
pub(super) enum Batches {
    /// At least one, beginning with the batch that contains or follows the offset.
    Ready(Vec<Batch>),
    /// The same from the object store, with the aborted transactions among them.
    Remote(Vec<Batch>, Vec<Aborted>),
    /// The object store has failed.
    Unavailable,
    /// None is readable yet. The partition is woken when that may have changed.
    Later,
    Corrupt,
}

/// What a fetch still wants.
#[derive(Clone, Copy, Debug)]
pub(super) struct Demand {
    /// The records that it neither has nor awaits.
    pub records: u64,
    pub bytes: u64,
    /// Whether it has records of this partition, and so will not wait for more.
    pub is_served: bool,
    /// Whether it awaits a read in any partition.
    pub is_waiting: bool,
}

impl Demand {
    pub fn new(records: u64, bytes: u64) -> Demand {
        Demand { records, bytes, is_served: false, is_waiting: false }
    }
}

/// What a share partition knows about its reads.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reading {
    /// The bytes per offset in its last cold read; 0 before the first.
    record_bytes: u64,
    /// Since when it has had nothing for the fetches that want records.
    awaited_since: Option<Mono>,
}

impl Reading {
    /// A fetch awaits these offsets.
    fn note_wait(&mut self, now: Mono, offsets: &Range<Offset>, demand: &mut Demand) {
        let is_recent = now.ms_since(*self.awaited_since.get_or_insert(now)) < AWAITED_MS;
        if mutant!(Q11, is_recent, false) {
            demand.records = demand.records.saturating_sub(offsets.end.0 - offsets.start.0);
            demand.is_waiting = true;
        }
    }

    fn note_sizes(&mut self, batches: &[Batch]) {
        let (Some(first), Some(last)) = (batches.first(), batches.last()) else { return };
        let bytes: usize = batches.iter().map(Batch::size).sum();
        let offsets = (last.next_offset() - first.base_offset()).max(1);
        self.record_bytes = (bytes as u64).div_ceil(offsets as u64);
    }

    fn bytes_for(&self, demand: &Demand) -> u64 {
        demand.records.saturating_mul(self.record_bytes).min(demand.bytes)
    }
}

impl SharePartition {
    /// Reads batches from the start of `offsets` on that end at or before their end.
    pub fn read(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        common: &mut Common,
        offsets: Range<Offset>,
        demand: &mut Demand,
    ) -> Batches {
        let batches = match offsets.start < replicas.partition(self.key.log).start() {
            true => self.read_remote(replicas, cx, &common.pieces, offsets, demand),
            false => self.read_local(replicas, cx, &mut common.pieces, offsets, demand),
        };
        if matches!(batches, Batches::Ready(_) | Batches::Remote(..)) {
            self.reading.awaited_since = None;
        }
        batches
    }

    fn read_local(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        pieces: &mut Pieces,
        offsets: Range<Offset>,
        demand: &mut Demand,
    ) -> Batches {
        let (log, from, until) = (self.key.log, offsets.start, offsets.end);
        if let Some(cached) = pieces.find(self.number, from, replicas.aborted_start(log)) {
            self.piece_until = Some(cx.now().after_ms(PIECE_MS));
            let mut bytes = 0;
            let fits = |batch: &&Batch| {
                bytes += batch.size();
                bytes - batch.size() < STEP_BYTES && batch.next_offset() <= until.wire()
            };
            return ready(cached.iter().take_while(fits).cloned().collect());
        }
        match replicas.store.read_lent(log, from, until, STEP_BYTES as u32, STEP_BYTES as u32) {
            Read::Hot { batches, .. } => {
                let parse = |bytes| Batch::parse(bytes).expect("the cache holds whole batches");
                return ready(batches.into_iter().map(parse).collect());
            }
            Read::Faulty => return Batches::Corrupt,
            Read::Empty => return Batches::Later,
            Read::Cold { .. } if demand.records == 0 || demand.is_served => return Batches::Later,
            Read::Cold { .. } if self.reread_at.is_some() => {}
            Read::Cold { .. } if pieces.reading.contains_key(&self.number) => {}
            Read::Cold { .. } if pieces.reading.len() >= READS_MAX => {
                pieces.queued.insert(self.number);
            }
            Read::Cold { .. } => {
                if self.begin_read(replicas, cx, pieces, from, demand) {
                    return self.read_local(replicas, cx, pieces, offsets, demand);
                }
            }
        }
        self.reading.note_wait(cx.now(), &offsets, demand);
        Batches::Later
    }

    /// Returns whether the read has brought batches at once.
    fn begin_read(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        pieces: &mut Pieces,
        from: Offset,
        demand: &Demand,
    ) -> bool {
        let (log, bytes) = (self.key.log, pieces.read_bytes(self.reading.bytes_for(demand)));
        let (side, bytes) = match self.window.end().saturating_sub(from.0) {
            0 => (Side::Ahead, bytes),
            behind => (Side::Behind, bytes.min(behind.saturating_mul(self.reading.record_bytes))),
        };
        let mut reader = LogReader::new(replicas.storage(), log);
        reader.skip_to(from);
        reader.set_piece_bytes(bytes.max(1) as u32);
        let (aborted_start, batches) = (replicas.aborted_start(log), Vec::new());
        let piece =
            replicas.cold_reads().read_next(cx.turn, &mut reader, Ticket::Share(self.number));
        self.take_piece(cx, pieces, (reader, Cached { side, from, aborted_start, batches }), piece)
    }

    fn read_remote(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        pieces: &Pieces,
        offsets: Range<Offset>,
        demand: &mut Demand,
    ) -> Batches {
        if demand.records == 0 {
            return Batches::Later;
        }
        let bytes = pieces.read_bytes(self.reading.bytes_for(demand)).min(STEP_BYTES as u64);
        let reader = Reader::share(&self.key.group, offsets.start.0 < self.window.end());
        let mut remote = replicas.remote_reads(cx.local, cx.now(), self.key.log, reader);
        match remote.read(offsets.start, bytes, bytes).0 {
            Ok(found) => {
                self.reading.note_sizes(&found.batches);
                Batches::Remote(found.batches, found.aborted)
            }
            Err(Unavailable::Failed) => Batches::Unavailable,
            Err(Unavailable::Pending) => {
                // The store wakes only fetches, not dead letters.
                self.pause_reads(cx);
                if !demand.is_served {
                    self.reading.note_wait(cx.now(), &offsets, demand);
                }
                Batches::Later
            }
        }
    }

    /// Returns whether the read has brought batches.
    fn take_piece(
        &mut self,
        cx: &Context<'_, '_>,
        pieces: &mut Pieces,
        read: (LogReader, Cached),
        piece: Piece,
    ) -> bool {
        match piece {
            Piece::Asked => drop(pieces.reading.insert(self.number, read)),
            Piece::Batches(batches) => {
                self.reading.note_sizes(&batches);
                pieces.insert(self.number, Cached { batches, ..read.1 });
                self.piece_until = Some(cx.now().after_ms(PIECE_MS));
                return true;
            }
            Piece::Again | Piece::Lost { .. } | Piece::End => self.pause_reads(cx),
        }
        false
    }

    pub fn pause_reads(&mut self, cx: &Context<'_, '_>) {
        self.reread_at = Some(cx.now().after_ms(REREAD_MS));
    }
}

fn ready(batches: Vec<Batch>) -> Batches {
    if batches.is_empty() { Batches::Later } else { Batches::Ready(batches) }
}

impl Deliveries {
    /// A disk read of a share partition has completed.
    pub fn on_read(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        number: i64,
        result: DiskResult,
    ) {
        let pieces = &mut self.common.pieces;
        let read = pieces.reading.remove(&number);
        let partition = self.shares.get_mut(&number).filter(|p| p.is_live(replicas));
        match (partition, read) {
            (Some(partition), Some(mut read)) => {
                let ticket = Ticket::Share(number);
                let piece = replicas.cold_reads().on_read(cx.turn, &mut read.0, ticket, result);
                partition.take_piece(cx, pieces, read, piece);
            }
            (Some(partition), None) => partition.on_search_read(replicas, cx, result),
            (None, _) => {}
        }
        if !pieces.reading.contains_key(&number) {
            self.woken.insert(number);
            self.woken.extend(std::mem::take(&mut pieces.queued));
        }
    }
}
