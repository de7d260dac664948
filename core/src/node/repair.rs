//! Records that this node's disk has lost come back from other replicas.
//!
//! The replica asks the others for what it cannot read, again and again ([`sordini_raft`] says what
//! their answers mean). Once one of them has it, the segment that lacks it is written anew: what can
//! be read is copied, what cannot comes from there, piece by piece. The new segment takes the place
//! of the old one as that of a cleaning does ([`sordini_log::Storage::replace`]), so a crash at any
//! moment leaves either of them. Only then is the replica told: it is the answer to the question
//! after next that says so.
//!
//! Replicas of a compacted log differ in their batch boundaries, and a damage mark may predate the
//! file that it applies to. So every piece is cut to fit, and a local batch that overlaps a mark is
//! fetched too. The other replica may be less compacted, so the log is cleaned again afterwards.
//!
//! One segment is written at a time. Whatever gets in the way ends the attempt, and the next
//! question begins another one.
//!
//! What the lost records said of producers and transactions is not known either if a start found
//! them lost. A replica that lacks it does not serve as a leader; it gets that from the leader
//! ([`super::catch_up`]).

use super::log_reader::{LogReader, Piece};
use super::{Node, Ticket, TurnContext};
use crate::partition::compaction::clip;
use crate::partition::log_config;
use crate::partition::replica::spans;
use crate::seam::DiskResult;
use bytes::{Bytes, BytesMut};
use sordini_log::clean::{Cleaned, NewSegments};
use sordini_log::disk::OpKind;
use sordini_log::span::Spans;
use sordini_log::{Generation, LogId, Mono, Offset, Segment};
use sordini_mutant::mutant;
use sordini_raft::consensus::{Body, Cause, Message, ReplicaId, Span};
use sordini_wire::batch::Batch;

/// How long another replica may take over a piece, ms.
const PATIENCE_MS: u64 = 2000;

/// What is written anew now.
#[derive(Clone, Debug, Default)]
pub(super) struct Repairs {
    work: Option<Work>,
    /// Counts attempts: what comes back late belongs to none.
    number: u64,
}

/// A segment that is written anew.
#[derive(Clone, Debug)]
struct Work {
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
    waits: Waits,
}

/// What it waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Waits {
    /// The disk, which reads.
    Read,
    /// The other replica, since then.
    Answer(Mono),
    /// So many operations that write; `last`: everything is written then.
    Written { left: usize, last: bool },
}

impl Repairs {
    /// Whether a segment of this log is written anew.
    pub fn has(&self, log: LogId) -> bool {
        self.work.as_ref().is_some_and(|work| work.log.0 == log)
    }

    /// Whether a repair waits for another replica's batches from this offset on.
    pub fn waits_for(&self, log: LogId, from: Offset) -> bool {
        let work = self.work.as_ref().filter(|work| matches!(work.waits, Waits::Answer(_)));
        work.is_some_and(|work| (work.log.0, work.next) == (log, from))
    }
}

impl Node {
    /// Some records of a log cannot be read, and the mark that says so is put.
    pub(super) fn lost(&mut self, ctx: &mut TurnContext<'_>, log: LogId, from: Offset, to: Offset) {
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        if !partition.replicated.is_shared() {
            return; // nobody else has them
        }
        for span in spans(partition.replicated.replica.log(), from, to) {
            partition.step(Cause::Unreadable(span), &mut self.storage);
        }
        self.cluster.wakeful.rouse(log);
        self.follow_up(ctx, log);
    }

    /// Whether it is of use to ask for records that cannot be read: whether they could be written
    /// now. Sees to it that they can be, soon.
    pub(super) fn can_repair(&mut self, log: LogId, at: Offset) -> bool {
        if self.repairs.work.is_some() || self.compactor.has(log) {
            return false;
        }
        let segments = self.storage.segments(log);
        let Some(place) = segments.iter().position(|s| at < s.next) else {
            return false;
        };
        let segment = segments[place];
        if place + 1 == segments.len() {
            self.storage.end_segment(log);
        }
        let is_named = self.storage.checkpointed(log) >= segment.next;
        if !is_named || self.storage.needs_checkpoint(log) {
            self.checkpoint_wanted |= !self.storage.is_checkpointing();
            return false;
        }
        true
    }

    /// Another replica has records that this one cannot read.
    pub(super) fn mend(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        (from, span): (ReplicaId, Span),
        batches: Vec<Batch>,
    ) {
        let at = Offset(span.from);
        let own = self.partition(log).replicated.replica.log();
        if batches.is_empty() || span.to > own.end() || own.agrees(span) < span.to {
            return; // a response from before a truncation
        }
        if self.can_repair(log, at) && !self.begin_repair(ctx, log, (from, at)) {
            return;
        }
        if self.repairs.waits_for(log, at) && self.repair_stands(ctx) {
            self.write_mended(ctx, batches);
        }
    }

    fn begin_repair(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        (from, at): (ReplicaId, Offset),
    ) -> bool {
        let holds = |s: &&Segment| at < s.next;
        let segment = *self.storage.segments(log).iter().find(holds).expect("it can be repaired");
        if !self.storage.has_room_for(ctx.now, segment.bytes) || !self.knows_aborted(ctx, log) {
            return false;
        }
        let Some(round) = self.storage.begin_cleaning(log) else { return false };
        let config = log_config(&self.partition(log).config);
        let mut reader = self.log_reader(log);
        // The mark may lie in the hole in front of the segment.
        let next = segment.base.min(at).max(self.storage.start(log));
        reader.skip_to(next);
        self.repairs.number += 1;
        self.repairs.work = Some(Work {
            log: (log, self.storage.generation(log)),
            segment,
            from,
            next,
            reader,
            new: NewSegments::new(self.storage.dir(log).clone(), config, round),
            mended: Spans::default(),
            waits: Waits::Read,
        });
        self.repair_on(ctx);
        true
    }

    /// Takes the next piece, from this disk or from the other replica.
    fn repair_on(&mut self, ctx: &mut TurnContext<'_>) {
        let Some(work) = &mut self.repairs.work else { return };
        if work.next >= work.segment.next {
            let ops = work.new.finish_all();
            return self.write_repair(ctx, ops, true);
        }
        work.waits = Waits::Read;
        let (ticket, mut reader) = (Ticket::Repair(self.repairs.number), work.reader.clone());
        let piece = self.read_on(ctx, &mut reader, ticket);
        self.repair_piece(ctx, reader, piece);
    }

    fn repair_piece(&mut self, ctx: &mut TurnContext<'_>, reader: LogReader, piece: Piece) {
        let Some(work) = &mut self.repairs.work else { return };
        work.reader = reader;
        match piece {
            Piece::Asked => {}
            Piece::Batches(batches) => self.write_mended(ctx, batches),
            Piece::Lost { .. } => self.request_piece(ctx),
            Piece::Again => mutant!(R13, self.request_piece(ctx), self.give_up_repair(ctx)),
            Piece::End => self.give_up_repair(ctx),
        }
    }

    /// Asks the other replicas for everything up to the end of the next damage mark. Any of them
    /// may be damaged there too.
    fn request_piece(&mut self, ctx: &mut TurnContext<'_>) {
        let work = self.repairs.work.as_mut().expect("the caller has it");
        work.waits = Waits::Answer(ctx.now.mono);
        let (log, first, from, end) = (work.log.0, work.from, work.next, work.segment.next);
        let to = self.storage.faulty(log).first_from(from).map_or(end, |mark| mark.to.min(end));
        let replica = &self.partitions[&log].replicated.replica;
        let Some(span) = spans(replica.log(), from, to).first().copied() else {
            return self.give_up_repair(ctx);
        };
        let message = Message { epoch: replica.epoch(), body: Body::Ask { span, leads: false } };
        let others = self.other_replicas(log).into_iter().filter(|id| *id != first);
        for id in others.chain([first]) {
            self.say_of_log(log, id, message, &[]);
        }
    }

    /// Writes the part of `batches` that continues the new segment.
    fn write_mended(&mut self, ctx: &mut TurnContext<'_>, batches: Vec<Batch>) {
        let work = self.repairs.work.as_mut().expect("the caller has it");
        let batches: Vec<_> = batches
            .into_iter()
            .filter_map(|batch| clip(batch, work.next.0..work.segment.next.0))
            .collect();
        let Some(last) = batches.last() else { return self.give_up_repair(ctx) };
        let next = Offset(last.next_offset() as u64);
        for mark in self.storage.faulty(work.log.0).iter() {
            if mark.from < next && work.next < mark.to {
                work.mended.add(mark.from.max(work.next), mark.to.min(next));
            }
        }
        work.next = next;
        work.reader.skip_to(next);
        let mut bytes = BytesMut::new();
        batches.iter().for_each(|batch| bytes.extend_from_slice(batch.bytes()));
        let ops = work.new.write(&Bytes::from(bytes), work.segment.created);
        self.write_repair(ctx, ops, false);
    }

    fn write_repair(&mut self, ctx: &mut TurnContext<'_>, ops: Vec<OpKind>, last: bool) {
        let ticket = Ticket::Repair(self.repairs.number);
        let work = self.repairs.work.as_mut().expect("the caller has it");
        work.waits = Waits::Written { left: ops.len(), last };
        ops.into_iter().for_each(|op| self.read(ctx, op, ticket));
    }

    /// The disk has done something for it.
    pub(super) fn repair_disk(
        &mut self,
        ctx: &mut TurnContext<'_>,
        number: u64,
        result: DiskResult,
    ) {
        if self.repairs.number != number || !self.repair_stands(ctx) {
            return;
        }
        let work = self.repairs.work.as_mut().expect("it stands");
        match &mut work.waits {
            Waits::Read => {
                let mut reader = work.reader.clone();
                let piece = self.read_came(ctx, &mut reader, Ticket::Repair(number), result);
                self.repair_piece(ctx, reader, piece);
            }
            Waits::Answer(_) => {}
            Waits::Written { .. } if result.is_err() => self.give_up_repair(ctx),
            Waits::Written { left, .. } if *left > 1 => *left -= 1,
            Waits::Written { last: false, .. } => self.repair_on(ctx),
            Waits::Written { last: true, .. } => self.end_repair(),
        }
    }

    /// Whether the segment is still as it was. If not, what was written of it goes.
    fn repair_stands(&mut self, ctx: &mut TurnContext<'_>) -> bool {
        let Some(work) = &self.repairs.work else { return false };
        let (log, generation) = work.log;
        let stands = self.storage.contains(log)
            && self.storage.generation(log) == generation
            // Else what is read next would leave a gap behind what is written.
            && self.storage.start(log) <= work.next
            && self.storage.segment_end(log, work.segment.name()) == Some(work.segment.next);
        if !stands {
            self.give_up_repair(ctx);
        }
        stands
    }

    /// The new segment is whole and durable. It counts once a checkpoint names it.
    fn end_repair(&mut self) {
        let Work { log: (log, _), segment, mut new, mended, .. } =
            self.repairs.work.take().expect("it stands");
        // Only below the horizon is every replica known to be compacted.
        let mut point = self.storage.clean_point(log);
        if mended.touches(Offset(0), point.through) {
            point.through = point.horizon;
        }
        self.compactor.partly_rewritten(log);
        let cleaned = Cleaned {
            round: self.storage.round(log),
            sources: vec![segment.name()],
            segments: new.take(),
            point,
            mended,
        };
        self.storage.replace(log, cleaned);
        self.checkpoint_wanted = true;
    }

    fn give_up_repair(&mut self, ctx: &mut TurnContext<'_>) {
        if let Some(Work { log: (log, _), new, .. }) = self.repairs.work.take() {
            self.storage.give_up_cleaning(log, new.give_up(), ctx.disk);
        }
    }

    /// A repair has timed out. A new leader with damaged records above its high watermark cannot
    /// begin its epoch, so it transfers leadership to the replica that supplied the first of them.
    fn yield_to_source(&mut self, ctx: &mut TurnContext<'_>) {
        let Some(Work { log: (log, _), from: to, .. }) = self.repairs.work else { return };
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        let replica = &partition.replicated.replica;
        let is_blocked = replica.log().faulty().iter().any(|s| s.to > replica.high_watermark());
        if is_blocked && replica.hard().configuration.is_voter(to) {
            partition.step(Cause::Resign { to }, &mut self.storage);
            self.follow_up(ctx, log);
        }
    }

    /// Time goes on: who does not answer is not waited for, and who lacks what his records said
    /// leads no more.
    pub(super) fn repairs_tick(&mut self, ctx: &mut TurnContext<'_>) {
        let waits = self.repairs.work.as_ref().map(|work| work.waits);
        if let Some(Waits::Answer(since)) = waits
            && self.repair_stands(ctx)
            && since.after_ms(PATIENCE_MS) <= ctx.now.mono
        {
            self.yield_to_source(ctx);
            self.give_up_repair(ctx);
        }
        let lacking = self.partitions.iter().filter(|(_, partition)| {
            partition.lacks().is_some() && partition.replicated.replica.knows_committed()
        });
        for log in lacking.map(|(log, _)| *log).collect::<Vec<_>>() {
            let successor = self.complete_voters(log).find(|id| self.may_take_over(log, *id));
            if let Some(to) = successor {
                let partition = self.partitions.get_mut(&log).expect("listed above");
                partition.step(Cause::HandOver { to }, &mut self.storage);
                self.follow_up(ctx, log);
            }
        }
    }
}
