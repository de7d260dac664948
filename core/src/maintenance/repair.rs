//! Repairs corrupt records from other replicas.
//!
//! The replica keeps asking the others for the range ([`sordini_raft`] defines their responses).
//! Once one of them has it, the segment is rewritten: readable batches are copied, and the rest is
//! fetched piece by piece. The new segment replaces the old one like the result of a cleaning
//! ([`sordini_log::Storage::replace`]), so a crash leaves one of the two. Only then does the
//! replica learn of the repair, from the response to a later request.
//!
//! Replicas of a compacted log differ in their batch boundaries, and a mark may predate the file
//! that it applies to. So every piece is cut to fit, and a local batch that overlaps a mark is
//! fetched too. The other replica may be less compacted, so the log is cleaned again afterwards.
//!
//! One segment is rewritten at a time. Any obstacle ends the attempt, and the next request begins
//! another. Lost producer and transaction state is not repaired here: it comes with a snapshot.

use super::Maintenance;
use crate::context::{Local, Ticket, TurnContext};
use crate::partition::compaction::clip;
use crate::partition::log_config;
use crate::partition::replica::{TICK_MS, spans};
use crate::peers::Peers;
use crate::replicas::Replicas;
use crate::replicas::reader::{LogReader, Piece};
use crate::seam::DiskResult;
use bytes::{Bytes, BytesMut};
use sordini_log::clean::{Cleaned, NewSegments};
use sordini_log::disk::OpKind;
use sordini_log::span::Spans;
use sordini_log::{Generation, LogId, Mono, Offset, Segment};
use sordini_mutant::mutant;
use sordini_raft::consensus::{Body, Message, ReplicaId, Span};
use sordini_wire::batch::Batch;

/// How long another replica may take over a piece, ms.
const TIMEOUT_MS: u64 = 2000;
/// The time between requests for records that the disk has no room for, ms.
const NO_ROOM_INTERVAL_MS: u64 = 2000;

/// The repair in progress.
#[derive(Clone, Debug, Default)]
pub(super) struct Repairs {
    work: Option<Repair>,
    /// Counts attempts: what comes back late belongs to none.
    number: u64,
}

/// A segment that is being rewritten.
#[derive(Clone, Debug)]
struct Repair {
    log: (LogId, Generation),
    /// As it was.
    segment: Segment,
    /// Who responded first. It may be a leader that is no longer a member.
    from: ReplicaId,
    /// Everything below is written.
    next: Offset,
    /// It reads what can be read.
    reader: LogReader,
    new: NewSegments,
    mended: Spans,
    waits: Awaiting,
}

/// What it waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Awaiting {
    /// The disk, which reads.
    Read,
    /// The other replica, since then.
    Answer(Mono),
    /// So many operations that write; `last`: everything is written then.
    Written { left: usize, last: bool },
}

impl Repairs {
    /// The log and offset from which a repair waits for another replica's batches.
    pub fn pending_request(&self) -> Option<(LogId, Offset)> {
        let work = self.work.as_ref().filter(|work| matches!(work.waits, Awaiting::Answer(_)))?;
        Some((work.log.0, work.next))
    }

    /// Whether a segment of this log is being rewritten.
    pub fn has(&self, log: LogId) -> bool {
        self.work.as_ref().is_some_and(|work| work.log.0 == log)
    }
}

impl Maintenance {
    /// Whether to ask for corrupt records in this tick. Without room they would be sent in vain,
    /// but a response can also say that they are deleted.
    pub(crate) fn should_request_repair(
        &mut self,
        replicas: &mut Replicas,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        at: Offset,
    ) -> bool {
        if !self.can_repair(replicas, ctx, log, at) {
            return false;
        }
        !self.lacks_room_for_repair(replicas, ctx, log, at)
            || ctx.now.mono.ms_since(Mono::default()) % NO_ROOM_INTERVAL_MS < TICK_MS
    }

    /// Whether the repair of the segment with this offset cannot begin for lack of disk space.
    pub(crate) fn lacks_room_for_repair(
        &self,
        replicas: &Replicas,
        ctx: &TurnContext<'_>,
        log: LogId,
        at: Offset,
    ) -> bool {
        let storage = replicas.storage();
        let segment = storage.segments(log).iter().find(|segment| at < segment.next);
        !self.repairs.has(log) && segment.is_some_and(|s| !storage.has_room_for(ctx.now, s.bytes))
    }

    /// Whether corrupt records could be rewritten now. If not, prepares their segment for it.
    pub(crate) fn can_repair(
        &mut self,
        replicas: &mut Replicas,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        at: Offset,
    ) -> bool {
        if self.compactor.has(log) {
            self.yield_to_repair(replicas, ctx);
        }
        if self.repairs.work.is_some() || self.compactor.has(log) {
            return false;
        }
        let segments = replicas.storage().segments(log);
        let Some(place) = segments.iter().position(|s| at < s.next) else {
            return false;
        };
        let segment = segments[place];
        if place + 1 == segments.len() {
            replicas.store.end_segment(log);
        }
        let is_named = replicas.storage().checkpointed(log) >= segment.next;
        if !is_named || replicas.storage().needs_checkpoint(log) {
            replicas.wait_for_checkpoint();
            return false;
        }
        true
    }

    /// Another replica has sent records that this one cannot read.
    pub(crate) fn on_repair_data(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        (log, from, span): (LogId, ReplicaId, Span),
        batches: Vec<Batch>,
    ) {
        let at = Offset(span.from);
        let own = replicas.partition(log).replicated.replica.log();
        if batches.is_empty() || span.to > own.end() || own.agrees(span) < span.to {
            return; // a response from before a truncation
        }
        if self.can_repair(replicas, ctx, log, at)
            && !self.begin_repair(replicas, local, peers, ctx, log, (from, at))
        {
            return;
        }
        if self.repairs.pending_request() == Some((log, at)) && self.is_repair_valid(replicas, ctx)
        {
            self.write_repaired(replicas, ctx, batches);
        }
    }

    fn begin_repair(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        (from, at): (ReplicaId, Offset),
    ) -> bool {
        let holds = |s: &&Segment| at < s.next;
        let segment =
            *replicas.storage().segments(log).iter().find(holds).expect("it can be repaired");
        if !replicas.storage().has_room_for(ctx.now, segment.bytes)
            || !replicas.detach_aborted_index(ctx, log)
        {
            return false;
        }
        let Some(round) = replicas.store.begin_rewrite(log) else { return false };
        let config = log_config(&replicas.partition(log).config);
        let mut reader = LogReader::new(replicas.storage(), log);
        // The mark may lie in the hole in front of the segment.
        let next = segment.base.min(at).max(replicas.storage().start(log));
        reader.skip_to(next);
        self.repairs.number += 1;
        self.repairs.work = Some(Repair {
            log: (log, replicas.storage().generation(log)),
            segment,
            from,
            next,
            reader,
            new: NewSegments::new(replicas.storage().dir(log).clone(), config, round),
            mended: Spans::default(),
            waits: Awaiting::Read,
        });
        self.continue_repair(replicas, local, peers, ctx);
        true
    }

    /// Takes the next piece, from this disk or from another replica.
    fn continue_repair(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
    ) {
        let Some(work) = &mut self.repairs.work else { return };
        if work.next >= work.segment.next {
            let ops = work.new.finish_all();
            return self.write_repair(replicas, ctx, ops, true);
        }
        work.waits = Awaiting::Read;
        let (ticket, mut reader) = (Ticket::Repair(self.repairs.number), work.reader.clone());
        let piece = replicas.cold_reads().read_next(ctx, &mut reader, ticket);
        self.repair_piece(replicas, local, peers, ctx, reader, piece);
    }

    fn repair_piece(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        reader: LogReader,
        piece: Piece,
    ) {
        let Some(work) = &mut self.repairs.work else { return };
        work.reader = reader;
        match piece {
            Piece::Asked => {}
            Piece::Batches(batches) => self.write_repaired(replicas, ctx, batches),
            Piece::Lost { .. } => self.request_piece(replicas, local, peers, ctx),
            Piece::Again => mutant!(
                R13,
                self.request_piece(replicas, local, peers, ctx),
                self.abandon_repair(replicas, ctx)
            ),
            Piece::End => self.abandon_repair(replicas, ctx),
        }
    }

    /// Asks the other replicas for everything up to the end of the next damage mark. Any of them
    /// may be damaged there too.
    fn request_piece(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
    ) {
        let work = self.repairs.work.as_mut().expect("the caller has it");
        work.waits = Awaiting::Answer(ctx.now.mono);
        let (log, first, from, end) = (work.log.0, work.from, work.next, work.segment.next);
        let to =
            replicas.storage().faulty(log).first_from(from).map_or(end, |mark| mark.to.min(end));
        let replica = &replicas.partitions[&log].replicated.replica;
        let Some(span) = spans(replica.log(), from, to).first().copied() else {
            return self.abandon_repair(replicas, ctx);
        };
        let message = Message { epoch: replica.epoch(), body: Body::Ask { span, leads: false } };
        let others = replicas.partitions.other_replicas(log).into_iter().filter(|id| *id != first);
        for id in others.chain([first]) {
            replicas.send_frame(local, peers, log, id, message, &[]);
        }
    }

    /// Writes the part of `batches` that continues the new segment.
    fn write_repaired(
        &mut self,
        replicas: &mut Replicas,
        ctx: &mut TurnContext<'_>,
        batches: Vec<Batch>,
    ) {
        let work = self.repairs.work.as_mut().expect("the caller has it");
        let batches: Vec<_> = batches
            .into_iter()
            .filter_map(|batch| clip(batch, work.next.0..work.segment.next.0))
            .collect();
        let Some(last) = batches.last() else { return self.abandon_repair(replicas, ctx) };
        let next = Offset(last.next_offset() as u64);
        for mark in replicas.storage().faulty(work.log.0).iter() {
            if mark.from < next && work.next < mark.to {
                work.mended.add(mark.from.max(work.next), mark.to.min(next));
            }
        }
        work.next = next;
        work.reader.skip_to(next);
        let mut bytes = BytesMut::new();
        batches.iter().for_each(|batch| bytes.extend_from_slice(batch.bytes()));
        let ops = work.new.write(&Bytes::from(bytes), work.segment.created);
        self.write_repair(replicas, ctx, ops, false);
    }

    fn write_repair(
        &mut self,
        replicas: &mut Replicas,
        ctx: &mut TurnContext<'_>,
        ops: Vec<OpKind>,
        last: bool,
    ) {
        let ticket = Ticket::Repair(self.repairs.number);
        let work = self.repairs.work.as_mut().expect("the caller has it");
        work.waits = Awaiting::Written { left: ops.len(), last };
        ops.into_iter()
            .for_each(|op| replicas.disk_tasks.submit(&replicas.partitions, ctx, op, ticket));
    }

    /// A disk operation of a repair has completed.
    pub(crate) fn on_repair_io(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        number: u64,
        result: DiskResult,
    ) {
        if self.repairs.number != number || !self.is_repair_valid(replicas, ctx) {
            return;
        }
        let work = self.repairs.work.as_mut().expect("it stands");
        match &mut work.waits {
            Awaiting::Read => {
                let mut reader = work.reader.clone();
                let piece =
                    replicas.cold_reads().on_read(ctx, &mut reader, Ticket::Repair(number), result);
                self.repair_piece(replicas, local, peers, ctx, reader, piece);
            }
            Awaiting::Answer(_) => {}
            Awaiting::Written { .. } if result.is_err() => self.abandon_repair(replicas, ctx),
            Awaiting::Written { left, .. } if *left > 1 => *left -= 1,
            Awaiting::Written { last: false, .. } => {
                self.continue_repair(replicas, local, peers, ctx)
            }
            Awaiting::Written { last: true, .. } => self.finish_repair(replicas),
        }
    }

    /// Whether the segment is unchanged since the repair began. Abandons the repair if not.
    fn is_repair_valid(&mut self, replicas: &mut Replicas, ctx: &mut TurnContext<'_>) -> bool {
        let Some(work) = &self.repairs.work else { return false };
        let (log, generation) = work.log;
        let stands = replicas.storage().contains(log)
            && replicas.storage().generation(log) == generation
            // Else what is read next would leave a gap behind what is written.
            && replicas.storage().start(log) <= work.next
            && replicas.storage().segment_end(log, work.segment.name()) == Some(work.segment.next);
        if !stands {
            self.abandon_repair(replicas, ctx);
        }
        stands
    }

    /// The new segment is complete and durable. It takes effect once a checkpoint names it.
    fn finish_repair(&mut self, replicas: &mut Replicas) {
        let Repair { log: (log, _), segment, mut new, mended, .. } =
            self.repairs.work.take().expect("it stands");
        // Only below the horizon is every replica known to be compacted.
        let mut point = replicas.storage().clean_point(log);
        if mended.touches(Offset(0), point.through) {
            point.through = point.horizon;
        }
        self.compactor.partly_rewritten(log);
        let cleaned = Cleaned {
            round: replicas.storage().round(log),
            sources: vec![segment.name()],
            segments: new.take(),
            point,
            mended,
        };
        replicas.store.finish_rewrite(log, cleaned);
        replicas.checkpoints.request_if(true);
    }

    /// Ends the repair, and removes its files.
    pub(crate) fn abandon_repair(&mut self, replicas: &mut Replicas, ctx: &mut TurnContext<'_>) {
        if let Some(Repair { log: (log, _), new, .. }) = self.repairs.work.take() {
            replicas.store.abandon_rewrite(log, new.give_up(), ctx.disk);
        }
    }

    /// The log and the source of a repair that has waited too long for another replica. One whose
    /// segment has changed meanwhile ends at once.
    pub(crate) fn timed_out_repair(
        &mut self,
        replicas: &mut Replicas,
        ctx: &mut TurnContext<'_>,
    ) -> Option<(LogId, ReplicaId)> {
        let Repair { waits: Awaiting::Answer(since), log: (log, _), from, .. } =
            *self.repairs.work.as_ref()?
        else {
            return None;
        };
        let is_valid = self.is_repair_valid(replicas, ctx);
        (is_valid && since.after_ms(TIMEOUT_MS) <= ctx.now.mono).then_some((log, from))
    }

    /// Where the repair in progress waits for another replica's batches.
    pub(crate) fn pending_request(&self) -> Option<(LogId, Offset)> {
        self.repairs.pending_request()
    }
}
