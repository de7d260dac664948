//! Reads batches for share partitions.
//!
//! Records are acquired only after they were read and verified, so a failed read locks nothing. A
//! cold piece of the log is cached briefly, because the members of a group take it in slices.

use super::partition::SharePartition;
use super::{Common, Deliveries};
use crate::context::{Context, Ticket};
use crate::partition::aborted::Aborted;
use crate::replicas::Replicas;
use crate::replicas::reader::{LogReader, Piece};
use crate::replicas::remote::Unavailable;
use crate::seam::DiskResult;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Offset, Read};
use sordini_wire::batch::Batch;
use std::collections::VecDeque;

/// Cold reads in flight. More pieces are cached, so none is evicted in the turn that read it.
const READS_MAX: usize = 8;
const PIECES_MAX: usize = 2 * READS_MAX;
/// How long an unused piece is kept, ms.
const PIECE_MS: u64 = 1000;
/// The pause after a failed read, ms.
const REREAD_MS: u64 = 100;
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

/// A piece of a log, which covers the offsets from `from` to the end of its last batch.
#[derive(Clone, Debug)]
struct Cached {
    partition: i64,
    from: Offset,
    /// The log's `aborted_start` when the read began.
    aborted_start: Offset,
    batches: Vec<Batch>,
}

/// The cold reads of all share partitions.
#[derive(Clone, Debug, Default)]
pub(super) struct Pieces {
    reading: BTreeMap<i64, (LogReader, Cached)>,
    /// Oldest first.
    cached: VecDeque<Cached>,
    /// Partitions that wait for a read slot.
    queued: BTreeSet<i64>,
}

impl Pieces {
    /// Drops the cached piece of a partition. A read in flight keeps its slot until it completes.
    pub fn forget(&mut self, partition: i64) {
        self.cached.retain(|piece| piece.partition != partition);
    }
}

impl SharePartition {
    /// Reads batches from `from` on that end at or before `until`.
    pub fn read(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        common: &mut Common,
        from: Offset,
        until: Offset,
    ) -> Batches {
        let (log, pieces) = (self.key.log, &mut common.pieces);
        if from < replicas.partition(log).start() {
            return self.read_remote(replicas, cx, from);
        }
        let aborted_start = replicas.aborted_start(log);
        // Once compaction has dropped an abort, its records here would pass for committed.
        let covers = |piece: &&Cached| {
            piece.partition == self.number
                && piece.from <= from
                && aborted_start <= piece.aborted_start.max(from)
                && piece.batches.last().is_some_and(|last| from.wire() < last.next_offset())
        };
        if let Some(piece) = pieces.cached.iter().find(covers) {
            self.piece_until = Some(cx.now().after_ms(PIECE_MS));
            let first = piece.batches.partition_point(|batch| batch.next_offset() <= from.wire());
            let mut bytes = 0;
            let fits = |batch: &&Batch| {
                bytes += batch.size();
                bytes - batch.size() < STEP_BYTES && batch.next_offset() <= until.wire()
            };
            return ready(piece.batches[first..].iter().take_while(fits).cloned().collect());
        }
        match replicas.store.read_lent(log, from, until, STEP_BYTES as u32, STEP_BYTES as u32) {
            Read::Hot { batches, .. } => {
                let parse = |bytes| Batch::parse(bytes).expect("the cache holds whole batches");
                return ready(batches.into_iter().map(parse).collect());
            }
            Read::Faulty => return Batches::Corrupt,
            Read::Empty => {}
            Read::Cold { .. } if self.reread_at.is_some() => {}
            Read::Cold { .. } if pieces.reading.contains_key(&self.number) => {}
            Read::Cold { .. } if pieces.reading.len() >= READS_MAX => {
                pieces.queued.insert(self.number);
            }
            Read::Cold { .. } => {
                let mut reader = LogReader::new(replicas.storage(), log);
                reader.skip_to(from);
                let ticket = Ticket::Share(self.number);
                let piece = replicas.cold_reads().read_next(cx.turn, &mut reader, ticket);
                let batches = Vec::new();
                let cached = Cached { partition: self.number, from, aborted_start, batches };
                if self.take_piece(cx, pieces, (reader, cached), piece) {
                    return self.read(replicas, cx, common, from, until);
                }
            }
        }
        Batches::Later
    }

    fn read_remote(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        from: Offset,
    ) -> Batches {
        let mut remote = replicas.remote_reads(cx.local, cx.now(), self.key.log);
        match remote.read(from, STEP_BYTES as u64) {
            Ok(found) => Batches::Remote(found.batches, found.aborted),
            Err(Unavailable::Failed) => Batches::Unavailable,
            Err(Unavailable::Pending) => {
                // The store wakes only fetches, not dead letters.
                self.pause_reads(cx);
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
                pieces.forget(self.number);
                if pieces.cached.len() == PIECES_MAX {
                    pieces.cached.pop_front();
                }
                pieces.cached.push_back(Cached { batches, ..read.1 });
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
