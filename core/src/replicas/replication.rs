//! The messages between the replicas of a log, and the effects of their steps.

use super::Replicas;
use super::events::{Event, Inbound, Received, Step};
use super::reader::Piece;
use crate::env::{Env, Ticket, TurnContext};
use crate::metadata::{Metadata, MetadataRecord};
use crate::partition::replica::Came;
use crate::peers::frame::{Frame, Lives};
use crate::seam::{DiskResult, Fact};
use bytes::Bytes;
use sordini_log::{LogId, Offset, Read, Room};
use sordini_raft::consensus::{Body, Effect, Holding, Message, ReplicaId, Span};
use sordini_wire::batch::{self, Batch};

/// Bytes of batches that are sent to a follower at a time.
const APPEND_BYTES: u32 = 1 << 20;
/// Interval between warnings about batches that are too large, ms.
const WARNING_MS: u64 = 60_000;

impl Replicas {
    /// Validates a message of another replica and steps this node's. `awaited_repair` is where a
    /// repair waits for batches.
    pub(crate) fn on_message(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        inbound: Inbound,
        awaited_repair: Option<(LogId, Offset)>,
    ) -> Received {
        let Inbound { from, lives, log, mut message, batches } = inbound;
        let Some(partition) = self.partitions.get(&log) else { return Received::Dropped };
        if partition.replicated.replica.me().life != lives.to {
            return Received::Dropped; // this was said to a replica that was lost
        }
        if partition.replicated.replica.hard().configuration.version == 0 {
            return Received::Dropped; // it has not heard yet that it is a member, and of whom else
        }
        let sender = ReplicaId { node: from, life: lives.from };
        if let Err(how) = partition.replicated.replica.check(sender, &message) {
            return Received::Contradiction(how);
        }
        if matches!(message.body, Body::PreVote(_)) {
            // A quiescent leader ignores the request, and the sender would never hear of it again.
            self.active.nudge(log);
        }
        // The leader sends them again, as long as it takes.
        if !batches.is_empty() && !self.has_room_for(env, log, &message.body) {
            if matches!((&message.body, self.storage.room()), (Body::Append(_), Room::Full)) {
                self.defer(Inbound { from, lives, log, message, batches });
            }
            return Received::Dropped;
        }
        if let (Body::Append(append), Room::ReadOnly) = (&mut message.body, self.storage.room()) {
            // Retention must free this disk too, though the replica is behind the new log start.
            append.floor = append.floor.min(partition.high_watermark().0);
        }
        let is_valid = |all: &Vec<Batch>| log != LogId::METADATA || all.iter().all(is_metadata);
        let Some(mut batches) = whole(&message.body, batches).filter(is_valid) else {
            let what = format!("node {} sent corrupt batches of {log}", from.0);
            ctx.facts.push(Fact::Warning(what));
            return Received::Dropped;
        };
        if let Body::Append(append) = &mut message.body {
            keep_what_fits(&mut batches, &mut append.span, self.storage.room_bytes());
            let (own, span) = (partition.replicated.replica.log(), append.span);
            let same = own.agrees(Span { from: span.from.max(own.start()), ..span });
            keep_what_joins(&mut batches, &mut append.span, same);
            // The leader's journal files may be larger, or may have been.
            let bytes_max = self.storage.batch_bytes_max();
            let is_too_large =
                |batch: &Batch| batch.size() > bytes_max && batch.next_offset() as u64 > same;
            match batches.iter().position(is_too_large) {
                Some(0) => {
                    self.report_too_large(ctx, log, &batches[0]);
                    return Received::Dropped;
                }
                Some(count) => {
                    batches.truncate(count);
                    append.span.to = batches[count - 1].next_offset() as u64;
                }
                None => {}
            }
        }
        // A lost range may span several segments. The replica must learn of the repaired prefix,
        // or it would keep asking for the first segment.
        if let Body::Answer { span, holding: Holding::Have { to } } = &mut message.body
            && awaited_repair != Some((log, Offset(span.from)))
            && let Some(mark) = self.storage.faulty(log).first_from(Offset(span.from))
            && mark.from.0 > span.from
        {
            *to = mark.from.0.min(*to);
        }
        if let Body::Answer { span, holding: Holding::Have { to } } = message.body
            && (self.storage.faulty(log).touches(Offset(span.from), Offset(to))
                || awaited_repair == Some((log, Offset(span.from))))
        {
            let from = ReplicaId { node: from, life: lives.from };
            return Received::Repair { from, span: Span { to, ..span }, batches };
        }
        if let (Body::Append(append), LogId::METADATA) = (&message.body, log) {
            let known = &mut self.metadata_committed;
            *known = append.high_watermark.max(*known);
        }
        let state = match &mut message.body {
            Body::Append(append) => self.snapshot_for(env, ctx.now, from, log, append),
            _ => None,
        };
        let partition = self.partitions.get_mut(&log).expect("as above");
        // The message may have been shortened since it was checked.
        if let Err(how) = partition.replicated.replica.check(sender, &message) {
            return Received::Contradiction(how);
        }
        if let Some(to) = partition.replicated.replica.truncation(&message)
            && let Read::Hot { batches, .. } =
                self.storage.read(log, Offset(to), partition.end(), 1)
            && let Some(Ok(batch)) = batches.into_iter().next().map(Batch::parse)
            && (batch.base_offset() as u64) < to
        {
            return Received::Contradiction("its log diverges inside a batch");
        }
        let producers_max = env.limits.producers_per_partition_max;
        let came = Came { now: ctx.now, batches, producers_max, state };
        let changed = partition.receive(sender, message, came, &mut self.storage);
        if log == LogId::METADATA {
            if let Some(given) = changed.given {
                let newer = Metadata::given(&given).expect("it was read when it came");
                env.metadata.go_on_with(newer);
            }
            if let Some(to) = changed.cut {
                env.metadata.cut(to);
            }
            for batch in &changed.appended {
                if let Err(why) = self.replay_metadata(env, batch) {
                    ctx.facts.push(Fact::Fatal(why));
                }
            }
        }
        Received::Applied
    }

    fn report_too_large(&mut self, ctx: &mut TurnContext<'_>, log: LogId, batch: &Batch) {
        let next = &mut self.health.too_large_warning_at;
        if ctx.now.mono < *next {
            return;
        }
        *next = ctx.now.mono.after_ms(WARNING_MS);
        let (partition, bytes) = (self.partition(log), batch.size());
        ctx.facts.push(Fact::Warning(format!(
            "{}-{}: the batch at offset {} has {bytes} bytes and does not fit in a journal file, \
             so this replica cannot catch up. Restart the node with journal.file.bytes={} or more",
            partition.name,
            partition.index,
            batch.base_offset(),
            // Each block of the journal has a header.
            (bytes + bytes / 16 + (64 << 10)).next_multiple_of(1 << 20),
        )));
    }

    /// Whether the batches of a message can be stored. A full disk takes metadata, which deletes
    /// topics, and records that no quorum can commit without it, so that retention can pass them.
    fn has_room_for(&self, env: &Env, log: LogId, body: &Body) -> bool {
        // Nodes that stop together still replicate for each other while they owe responses.
        if self.is_finishing(env) && !env.waits.owes_responses() {
            return false;
        }
        match self.storage.room() {
            Room::Free => true,
            Room::ReadOnly if matches!(body, Body::Append(_)) => {
                log == LogId::METADATA || self.storage.has_reserve() && !self.has_space(env, log)
            }
            Room::ReadOnly | Room::Full => false,
        }
    }

    /// Sends a message to another replica, with the batches that it refers to.
    pub(crate) fn send_to_replica(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        to: ReplicaId,
        mut message: Message,
    ) {
        let mut lent = Vec::new();
        if let Some(mut span) = span_of(&message.body).filter(|span| span.from < span.to) {
            let allowed = match message.body {
                Body::Append(_) if self.is_queued(env, log, to, span) => None,
                Body::Append(_) => self.allowance(env, (log, to), (message, span), APPEND_BYTES),
                _ => Some(APPEND_BYTES),
            };
            let Some(bytes_max) = allowed else { return };
            let Span { from, to: until, .. } = span;
            let is_held = self.storage.start(log).0 <= from && until <= self.storage.end(log).0;
            match self.storage.read(log, Offset(from), Offset(until), bytes_max) {
                Read::Hot { batches, next } => {
                    span.to = next.0;
                    let parse = |bytes| Batch::parse(bytes).expect("the cache holds whole batches");
                    lent =
                        self.batches_to_send(log, batches.into_iter().map(parse).collect(), span);
                }
                Read::Empty if is_held && self.is_hole(log, span) => {
                    lent = self.batches_to_send(log, Vec::new(), span);
                }
                // A compacted batch extends beyond the span.
                Read::Empty if is_held => {
                    return self.read_for_follower(env, ctx, (log, to), message, bytes_max);
                }
                Read::Cold { .. } => {
                    return self.read_for_follower(env, ctx, (log, to), message, bytes_max);
                }
                // A repair response is useless without its batches.
                Read::Faulty | Read::Empty if !matches!(message.body, Body::Append(_)) => return,
                Read::Faulty | Read::Empty => span.to = from,
            }
            limit_span(&mut message.body, span.to);
        }
        self.send_frame(env, log, to, message, &lent);
    }

    /// The bytes that carry `span` to another replica.
    fn batches_to_send(&self, log: LogId, batches: Vec<Batch>, span: Span) -> Vec<Bytes> {
        let batches = self.partition(log).for_replica(batches, span);
        batches.into_iter().map(Batch::into_bytes).collect()
    }

    /// Whether compaction has left no segment that overlaps `span`.
    fn is_hole(&self, log: LogId, span: Span) -> bool {
        let segments = self.storage.segments(log);
        let next = segments.get(segments.partition_point(|s| s.next.0 <= span.from));
        next.is_some_and(|segment| segment.base.0 >= span.to)
    }

    /// Sends a message and its batches as one frame.
    pub(crate) fn send_frame(
        &mut self,
        env: &mut Env,
        log: LogId,
        to: ReplicaId,
        message: Message,
        lent: &[Bytes],
    ) {
        // This node must neither lead nor repair a peer that cannot read its log.
        let offers = matches!(message.body, Body::PreVote(_) | Body::Vote(_) | Body::Append(_));
        if log == LogId::METADATA && (offers || !lent.is_empty()) && !env.can_read_metadata(to.node)
        {
            return;
        }
        if let (Body::Append(append), false) = (&message.body, lent.is_empty()) {
            self.count_sent((log, to), append.span, lent.iter().map(Bytes::len).sum());
        }
        let from = self.partition(log).replicated.replica.me().life;
        let lives = Lives { from, to: to.life };
        env.peers.say(to.node, &Frame::Log { log, lives, message, batches: Bytes::new() }, lent);
    }

    /// Reads records from a segment file for a follower.
    fn read_for_follower(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        (log, to): (LogId, ReplicaId),
        message: Message,
        bytes_max: u32,
    ) {
        let span = span_of(&message.body).expect("it brings records");
        if self.follower_reads.contains_key(&(log, to)) {
            return; // it will be asked again
        }
        let mut reader = self.log_reader(log);
        reader.skip_to(Offset(span.from));
        reader.piece_bytes = bytes_max;
        let piece = self.read_next(env, ctx, &mut reader, Ticket::Follower(log, to));
        self.follower_reads.insert((log, to), (reader, message));
        self.send_follower_piece(env, log, to, piece);
    }

    /// A disk read for a follower has completed.
    pub(crate) fn on_follower_read(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        (log, to): (LogId, ReplicaId),
        result: DiskResult,
    ) {
        let Some((mut reader, message)) = self.follower_reads.remove(&(log, to)) else { return };
        if !self.storage.contains(log) {
            return;
        }
        let piece = self.on_read(env, ctx, &mut reader, Ticket::Follower(log, to), result);
        self.follower_reads.insert((log, to), (reader, message));
        self.send_follower_piece(env, log, to, piece);
    }

    fn send_follower_piece(&mut self, env: &mut Env, log: LogId, to: ReplicaId, piece: Piece) {
        if matches!(piece, Piece::Asked) {
            return;
        }
        let Some((_, mut message)) = self.follower_reads.remove(&(log, to)) else { return };
        let Some(partition) = self.partitions.get(&log) else { return };
        let Some(mut span) = span_of(&message.body) else { return };
        // An Append is valid only while its sender leads in that epoch.
        let leads = partition.replicated.replica.serves() && partition.epoch().0 == message.epoch;
        let stands = leads || !matches!(message.body, Body::Append(_));
        let Piece::Batches(batches) = piece else { return };
        span.to = span.to.min(batches.last().map_or(0, |last| last.next_offset() as u64));
        // The log may have been trimmed or truncated during the read.
        let own = partition.replicated.replica.log();
        if !stands || span.from < own.start() || span.to <= span.from || own.agrees(span) < span.to
        {
            return;
        }
        // A mark made from a damaged header may end inside a batch. Splitting the batch there
        // would hide its producer's sequence numbers from later replicas.
        if let Body::Answer { span: requested, .. } = &mut message.body
            && let Some(last) = batches.iter().rfind(|batch| (batch.base_offset() as u64) < span.to)
            && i64::from(last.records_count()) == last.next_offset() - last.base_offset()
        {
            span.to = span.to.max(own.agrees(Span { to: last.next_offset() as u64, ..span }));
            requested.to = requested.to.max(span.to);
        }
        let lent = self.batches_to_send(log, batches, span);
        limit_span(&mut message.body, span.to);
        self.send_frame(env, log, to, message, &lent);
    }

    /// Steps a replica. False if this node has none of that log.
    #[must_use]
    pub(crate) fn step(&mut self, Step { log, cause }: Step) -> bool {
        let partition = self.partitions.get_mut(&log);
        partition.map(|partition| partition.step(cause, &mut self.storage)).is_some()
    }

    /// Takes what the replica of a log has produced since the last call.
    pub(crate) fn take_effects(&mut self, log: LogId) -> Option<Effects> {
        let replicated = &mut self.partitions.get_mut(&log)?.replicated;
        let mut pending = std::mem::take(&mut replicated.said);
        if !pending.is_empty() && replicated.is_shared() {
            self.active.wake(log);
        }
        pending.reverse();
        Some(Effects { log, pending })
    }

    /// Carries out effects, up to one that concerns another component.
    pub(crate) fn next_event(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        effects: &mut Effects,
    ) -> Option<Event> {
        let log = effects.log;
        loop {
            if effects.pending.is_empty() {
                // Handling an event may have stepped the replica again.
                let said = &mut self.partitions.get_mut(&log)?.replicated.said;
                effects.pending.extend(said.drain(..).rev());
            }
            match effects.pending.pop()? {
                Effect::Committed(end) => {
                    ctx.facts.push(Fact::HighWatermark { log, offset: end });
                    if log == LogId::METADATA {
                        return Some(Event::MetadataCommitted(Offset(end)));
                    }
                    let partition = self.partitions.get_mut(&log).expect("it has produced this");
                    partition.acted(Offset(end), false, &mut self.storage);
                    env.waits.committed(log, Offset(end));
                }
                Effect::GivenUp(start) => self.on_log_start(env, log, Offset(start)),
                Effect::Send(
                    to,
                    message @ Message { body: Body::Ask { span, leads: false }, .. },
                ) => {
                    return Some(Event::RepairRequest { at: Offset(span.from), to, message });
                }
                Effect::Send(to, message) => self.send_to_replica(env, ctx, log, to, message),
                // Reassignments poll their progress.
                Effect::Standing(_) | Effect::Settled(_) => {}
                Effect::Write(..) => unreachable!("the partition has done it"),
            }
        }
    }

    /// All effects are carried out: releases the responses that waited for this progress.
    pub(crate) fn finish_effects(&mut self, env: &mut Env, Effects { log, pending }: Effects) {
        if let Some(partition) = self.partitions.get_mut(&log) {
            partition.replicated.said = pending;
            env.waits.copied(log, |need| partition.holds(need));
        }
        if env.is_clustered() {
            self.complete_rounds(env, log);
        }
    }
}

/// The records that a message brings.
fn span_of(body: &Body) -> Option<Span> {
    match body {
        Body::Append(append) => Some(append.span),
        Body::Answer { span, holding: Holding::Have { to } } => Some(Span { to: *to, ..*span }),
        _ => None,
    }
}

/// Limits a message to the records below `to`.
fn limit_span(body: &mut Body, to: u64) {
    match body {
        Body::Append(append) => append.span.to = to,
        Body::Answer { holding, .. } => *holding = Holding::Have { to },
        _ => unreachable!("{body:?} brings no records"),
    }
}

/// Keeps the batches that fit, and at least one. The leader sends the others again.
fn keep_what_fits(batches: &mut Vec<Batch>, span: &mut Span, mut room: u64) {
    let fits = |batch: &&Batch| {
        let bytes = batch.header().size() as u64;
        let is_in = bytes <= room;
        room = room.saturating_sub(bytes);
        is_in
    };
    let count = batches.iter().take_while(fits).count().max(1);
    if count < batches.len() {
        batches.truncate(count);
        span.to = batches[count - 1].next_offset() as u64;
    }
}

/// Leaves out what begins before `end`, up to where this log has the same, and reaches beyond: its
/// leader has cleaned the log since it sent that before, and sends the rest again.
fn keep_what_joins(batches: &mut Vec<Batch>, span: &mut Span, end: u64) {
    let overlaps =
        |batch: &Batch| (batch.base_offset() as u64) < end && end < batch.next_offset() as u64;
    if span.from < end
        && let Some(first) = batches.iter().position(overlaps)
    {
        batches.truncate(first);
        span.to = end;
    }
}

/// The batches of a message, if they match its span and their checksums are right.
fn whole(body: &Body, batches: Bytes) -> Option<Vec<Batch>> {
    let Some(Span { epoch, from, to }) = span_of(body).filter(|span| span.from < span.to) else {
        return batches.is_empty().then(Vec::new);
    };
    let batches = batch::split(batches).ok()?;
    let mut next = None;
    for batch in &batches {
        let header = batch.header();
        let base = u64::try_from(header.base_offset()).ok()?;
        let follows = next.map_or(base <= from, |next| next == base)
            && batch.next_offset() > header.base_offset();
        if !follows || header.partition_leader_epoch() as u32 != epoch || batch.check_crc().is_err()
        {
            return None;
        }
        next = Some(batch.next_offset() as u64);
    }
    (next == Some(to)).then(|| batches.into_vec())
}

/// Whether a batch has a metadata record at each offset. Once stored, any other stops every start.
fn is_metadata(batch: &Batch) -> bool {
    let Ok(mut records) = batch.records(batch.bytes().len()) else { return false };
    let is_dense = (batch.base_offset()..batch.next_offset()).all(|_| {
        let value = records.next().and_then(|record| record.ok()?.value);
        value.is_some_and(|value| MetadataRecord::decode(&value).is_ok())
    });
    is_dense && records.next().is_none()
}

/// What a replica has produced, and the node has yet to act on.
#[derive(Debug)]
#[must_use]
pub(crate) struct Effects {
    log: LogId,
    /// Last first.
    pending: Vec<Effect>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_wire::batch::BatchBuilder;
    use sordini_wire::codec::Codec;

    #[test]
    fn a_batch_that_was_cleaned_since_is_taken_from_where_the_log_ends() {
        let kept = |from: u64, end: u64| {
            let batch = |(base, next): (i64, i64)| {
                let builder = BatchBuilder::new(Codec::None).base_offset(base);
                builder.build_batch().reaching(next)
            };
            let mut batches: Vec<Batch> = [(62, 66), (66, 68), (68, 69)].map(batch).into();
            let mut span = Span { epoch: 0, from, to: 69 };
            keep_what_joins(&mut batches, &mut span, end);
            (batches.len(), span.to)
        };
        assert_eq!(kept(62, 62), (3, 69), "nothing is here yet");
        assert_eq!(kept(62, 63), (0, 63));
        assert_eq!(kept(62, 66), (3, 69));
        assert_eq!(kept(62, 67), (1, 67));
        assert_eq!(kept(62, 69), (3, 69));
    }
}
