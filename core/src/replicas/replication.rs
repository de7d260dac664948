//! The messages between the replicas of a log, and the effects of their steps.

use super::Replicas;
use super::events::{Event, Inbound, Received, Step};
use super::follower_reads::{FollowerReads, batches_to_send, limit_span, span_of};
use super::reader::ColdReads;
use super::send_queue::{Source, Window};
use super::snapshots::{Downloaded, IndexNeeded};
use super::throttle::is_still_due;
use crate::base::{Condition, Incarnation};
use crate::context::{Local, TurnContext};
use crate::metadata::MetadataRecord;
use crate::partition::replica::Came;
use crate::peers::Peers;
use crate::peers::frame::{Frame, Lives};
use crate::seam::{DiskResult, Fact};
use crate::waits::Waits;
use bytes::Bytes;
use sordini_log::{LogId, Now, Offset, Read, Room, Storage};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use sordini_raft::consensus::{Append, Body, Cause, Effect, Holding, Message, ReplicaId, Span};
use sordini_wire::batch::{self, Batch};

/// Bytes of batches that are sent to a follower at a time.
const APPEND_BYTES: u32 = 1 << 20;

impl Replicas {
    /// Validates a message of another replica and steps this node's. `awaited_repair` is where a
    /// repair waits for batches.
    pub(crate) fn on_message(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        waits: &Waits,
        ctx: &mut TurnContext<'_>,
        inbound: Inbound,
        awaited_repair: Option<(LogId, Offset)>,
    ) -> Received {
        let Inbound { from, sender, receiver, log, mut message, batches } = inbound;
        let Some(partition) = self.partitions.get(&log) else { return Received::Dropped };
        if Incarnation::of(partition.replicated.replica.me()) != receiver {
            return Received::Dropped; // it was sent to an earlier incarnation of this replica
        }
        if partition.replicated.replica.hard().configuration.version == 0 {
            return Received::Dropped; // the replica does not know its replica set yet
        }
        if let Err(how) = partition.replicated.replica.check(sender.on(from), &message) {
            return Received::Contradiction(how);
        }
        if matches!(message.body, Body::PreVote(_)) {
            // A quiescent leader ignores the request, and the sender would never hear of it again.
            self.active.nudge(log);
        }
        // The leader sends them again, as long as it takes.
        if !batches.is_empty() && !self.has_room_for(local, peers, waits, log, &message.body) {
            if matches!((&message.body, self.store.storage.room()), (Body::Append(_), Room::Full)) {
                self.congestion.defer(Inbound { from, sender, receiver, log, message, batches });
            }
            return Received::Dropped;
        }
        if let (Body::Append(append), Room::ReadOnly) =
            (&mut message.body, self.store.storage.room())
        {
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
            keep_what_fits(&mut batches, &mut append.span, &self.store.storage);
            let (own, span) = (partition.replicated.replica.log(), append.span);
            let same = own.agrees(Span { from: span.from.max(own.start()), ..span });
            keep_what_joins(&mut batches, &mut append.span, same);
            let (storage, now) = (&self.store.storage, ctx.now);
            let is_too_large = |batch: &Batch| {
                let needed = storage.oversized_bytes(batch.size());
                needed.is_some_and(|bytes| bytes > storage.room_with_reserve(now))
                    && batch.next_offset() as u64 > same
            };
            match batches.iter().position(is_too_large) {
                Some(0) => {
                    self.health.warn_too_large(ctx, partition, &batches[0]);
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
            && let Some(mark) = self.store.storage.faulty(log).first_from(Offset(span.from))
            && mark.from.0 > span.from
        {
            *to = mark.from.0.min(*to);
        }
        if let Body::Answer { span, holding: Holding::Have { to } } = message.body
            && (self.store.storage.faulty(log).touches(Offset(span.from), Offset(to))
                || awaited_repair == Some((log, Offset(span.from))))
        {
            let from = sender.on(from);
            return Received::Repair { from, span: Span { to, ..span }, batches };
        }
        if let (Body::Append(append), LogId::METADATA) = (&message.body, log) {
            self.metadata.learn_end(Offset(append.high_watermark));
        }
        let state = match &mut message.body {
            Body::Append(append) => self.snapshot_for(local, peers, ctx.now, from, log, append),
            _ => None,
        };
        let partition = self.partitions.get_mut(&log).expect("as above");
        // The message may have been shortened since it was checked.
        if let Err(how) = partition.replicated.replica.check(sender.on(from), &message) {
            return Received::Contradiction(how);
        }
        if let Some(to) = partition.replicated.replica.truncation(&message)
            && let Read::Hot { batches, .. } =
                self.store.storage.read(log, Offset(to), partition.end(), 1)
            && let Some(Ok(batch)) = batches.into_iter().next().map(Batch::parse)
            && (batch.base_offset() as u64) < to
        {
            return Received::Contradiction("its log diverges inside a batch");
        }
        let producers_max = local.limits.producers_per_partition_max;
        let came = Came { now: ctx.now, batches, producers_max, state };
        let changed = partition.receive(sender.on(from), message, came, &mut self.store.storage);
        if log == LogId::METADATA {
            self.metadata.follow(ctx, changed);
        }
        Received::Applied
    }

    /// The snapshot with which a log restarts to take an Append, if it needs one and has it.
    fn snapshot_for(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        now: Now,
        leader: NodeId,
        log: LogId,
        append: &mut Append,
    ) -> Option<Bytes> {
        let (partition, room) = (self.partitions.at(log), self.store.storage.room());
        match self.snapshots.on_append(partition, peers, room, now.mono, leader, append)? {
            Downloaded::Restart(snapshot) => return Some(snapshot),
            Downloaded::ProducerState(state) => {
                let producers_max = local.limits.producers_per_partition_max;
                let partition = self.partitions.get_mut(&log).expect("as above");
                if partition.learn_again(*state, (now, producers_max), &mut self.store.storage) {
                    self.snapshots.end_download(log);
                    // Until the next checkpoint, a restart finds the incomplete state again.
                    self.checkpoints.request(local.stage);
                } else {
                    self.snapshots.request_if_due(peers, now.mono, leader, log);
                }
            }
        }
        None
    }

    /// Another replica requests a chunk of a snapshot.
    pub(crate) fn on_snapshot_request(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        request: (NodeId, Offset, u64),
    ) {
        if log == LogId::METADATA {
            self.snapshots.hold_metadata(self.health.ticks());
        }
        let Replicas { partitions, active, snapshots, metadata, .. } = self;
        let Some(partition) = partitions.get(&log) else { return };
        // A follower asks again only as long as it gets Appends.
        active.mark_appended(log);
        if let Err(IndexNeeded) =
            snapshots.on_request(partition, metadata, &local.limits, peers, ctx, request)
        {
            self.load_aborted_index(ctx, log);
        }
    }

    /// Whether the batches of a message can be stored. A full disk takes metadata, which deletes
    /// topics, the groups' records, and those that no quorum can commit without it, so that
    /// retention can pass them.
    fn has_room_for(
        &self,
        local: &Local,
        peers: &Peers,
        waits: &Waits,
        log: LogId,
        body: &Body,
    ) -> bool {
        // Nodes that stop together still replicate for each other while they owe responses.
        if self.is_finishing(local) && !waits.owes_responses() {
            return false;
        }
        match self.store.storage.room() {
            Room::Free => true,
            Room::ReadOnly if matches!(body, Body::Append(_)) => {
                log == LogId::METADATA
                    || &*self.partition(log).name == crate::metadata::OFFSETS_TOPIC
                        && self.has_space_for(super::GroupWriter::Follower)
                    || self.store.storage.has_reserve() && !self.has_space(peers, log)
            }
            Room::ReadOnly | Room::Full => false,
        }
    }

    /// Whether a quorum of a log's replicas has free disk space, as far as this node knows.
    pub(crate) fn has_space(&self, peers: &Peers, log: LogId) -> bool {
        let is_full = |node| match node == peers.me() {
            true => self.store.storage.room() == Room::ReadOnly,
            false => peers.condition(node) == Some(Condition::DiskFull),
        };
        let members = &self.partition(log).replicated.replica.hard().configuration;
        members.is_quorum(|id| !is_full(id.node))
    }

    /// Refills the budgets of the replication throttles, and sends what has waited for them.
    pub(crate) fn throttle_tick(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
    ) {
        let Replicas { throttle, metadata, follower_reads, health, .. } = self;
        let now = (ctx.now.mono, health.ticks());
        for flow @ (log, to) in throttle.tick(metadata, &local.config, peers, follower_reads, now) {
            if let Some(message) = self.throttle.take_held(&self.partitions, flow) {
                self.send_to_replica(local, peers, ctx, log, to, message);
            }
        }
        self.throttle.announce_receivers(peers);
    }

    /// Sends a message to another replica, with the batches that it refers to.
    pub(crate) fn send_to_replica(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        to: ReplicaId,
        message: Message,
    ) {
        if let Body::Append(Append { span, .. }) = message.body
            && span.from < span.to
            && log != LogId::METADATA
        {
            let Replicas { send_queue, follower_reads: reads, store, .. } = self;
            let window = Window { peers, reads, bytes_max: local.limits.replication_bytes_max };
            let source = || Source::of(&mut store.storage, log, span);
            if send_queue.holds(&window, (log, to), message, source) {
                return store.marks().mark(Mark::AppendQueued);
            }
        }
        self.send_now(local, peers, ctx, (log, to), message);
    }

    /// End of a turn: sends the queued Appends for which there is room.
    pub(crate) fn send_queued(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
    ) {
        let bytes_max = local.limits.replication_bytes_max;
        while let Some((flow @ (log, to), message, source)) =
            self.send_queue.next(&Window { peers, reads: &self.follower_reads, bytes_max })
        {
            if !is_still_due(&self.partitions, log, to, &message) {
                continue;
            }
            let span = span_of(&message.body).expect("it is an Append");
            // Its records may have left the cache meanwhile.
            match source == Source::Cache
                && Source::of(&mut self.store.storage, log, span) == Source::Disk
            {
                true => self.send_to_replica(local, peers, ctx, log, to, message),
                false => self.send_now(local, peers, ctx, flow, message),
            }
        }
    }

    fn send_now(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        (log, to): (LogId, ReplicaId),
        mut message: Message,
    ) {
        let mut lent = Vec::new();
        if let Some(mut span) = span_of(&message.body).filter(|span| span.from < span.to) {
            let Replicas { congestion, throttle, partitions, metadata, .. } = self;
            let (flow, now) = ((log, to), self.health.ticks());
            let is_repair = !matches!(message.body, Body::Append(_));
            let allowed = match message.body {
                _ if congestion.is_queued(peers, now, flow, (span, is_repair)) => None,
                Body::Append(_) => throttle.allowance(
                    partitions,
                    metadata,
                    now,
                    flow,
                    (message, span),
                    APPEND_BYTES,
                ),
                _ => Some(APPEND_BYTES),
            };
            let Some(bytes_max) = allowed else { return };
            let Span { from, to: until, .. } = span;
            let is_held =
                self.store.storage.start(log).0 <= from && until <= self.store.storage.end(log).0;
            match self.store.storage.read(log, Offset(from), Offset(until), bytes_max) {
                Read::Hot { batches, next } => {
                    span.to = next.0;
                    let parse = |bytes| Batch::parse(bytes).expect("the cache holds whole batches");
                    lent = batches_to_send(
                        self.partition(log),
                        batches.into_iter().map(parse).collect(),
                        span,
                    );
                }
                Read::Empty if is_held && is_hole(&self.store.storage, log, span) => {
                    lent = batches_to_send(self.partition(log), Vec::new(), span);
                }
                // A compacted batch extends beyond the span.
                Read::Empty if is_held => {
                    return self.read_for_follower(local, peers, ctx, flow, message, bytes_max);
                }
                Read::Cold { .. } => {
                    return self.read_for_follower(local, peers, ctx, flow, message, bytes_max);
                }
                // A repair response is useless without its batches.
                Read::Faulty | Read::Empty if !matches!(message.body, Body::Append(_)) => return,
                Read::Faulty | Read::Empty => span.to = from,
            }
            limit_span(&mut message.body, span.to);
        }
        self.send_frame(local, peers, log, to, message, &lent);
    }

    /// Sends a message and its batches as one frame.
    pub(crate) fn send_frame(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        log: LogId,
        to: ReplicaId,
        message: Message,
        lent: &[Bytes],
    ) {
        // This node must neither lead nor repair a peer that cannot read its log.
        let offers = matches!(message.body, Body::PreVote(_) | Body::Vote(_) | Body::Append(_));
        if log == LogId::METADATA
            && (offers || !lent.is_empty())
            && !local.can_read_metadata(peers, &self.metadata, to.node)
        {
            return;
        }
        if let (Body::Append(append), false) = (&message.body, lent.is_empty()) {
            self.throttle.count_sent(
                &self.partitions,
                self.health.ticks(),
                (log, to),
                append.span,
                lent.iter().map(Bytes::len).sum(),
            );
        }
        let partition = self.partition(log);
        let lives = Lives { from: partition.replicated.replica.me().life, to: to.life };
        let frame = match partition.has_manifest() && partition.start() > Offset(0) {
            true => Frame::TieredLog { log, lives, message, batches: Bytes::new() },
            false => Frame::Log { log, lives, message, batches: Bytes::new() },
        };
        peers.say(to.node, &frame, lent);
    }

    fn follower_reads(&mut self) -> (&mut FollowerReads, ColdReads<'_>) {
        let Replicas { follower_reads, store, disk_tasks: tasks, partitions, metadata, .. } = self;
        (follower_reads, ColdReads { storage: &mut store.storage, tasks, partitions, metadata })
    }

    /// Sends a message once its records have been read from a segment file.
    fn read_for_follower(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        flow @ (log, to): (LogId, ReplicaId),
        message: Message,
        bytes_max: u32,
    ) {
        let (pending, mut reads) = self.follower_reads();
        if let Some(ready) = pending.begin(&mut reads, ctx, flow, message, bytes_max) {
            self.send_frame(local, peers, log, to, ready.message, &ready.batches);
        }
    }

    /// A disk read for a follower has completed.
    pub(crate) fn on_follower_read(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        flow @ (log, to): (LogId, ReplicaId),
        result: DiskResult,
    ) {
        let (pending, mut reads) = self.follower_reads();
        if let Some(ready) = pending.on_read(&mut reads, ctx, flow, result) {
            self.send_frame(local, peers, log, to, ready.message, &ready.batches);
        }
    }

    /// Steps a replica. False if this node has none of that log.
    #[must_use]
    pub(crate) fn step(&mut self, Step { log, cause }: Step) -> bool {
        if matches!(cause, Cause::LeaderLost) {
            self.congestion.forget(log);
        }
        let partition = self.partitions.get_mut(&log);
        partition.map(|partition| partition.step(cause, &mut self.store.storage)).is_some()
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
        local: &Local,
        peers: &mut Peers,
        waits: &mut Waits,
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
                    partition.acted(Offset(end), false, &mut self.store.storage);
                    waits.committed(log, Offset(end));
                }
                Effect::GivenUp(start) => self.on_log_start(waits, log, Offset(start)),
                Effect::Send(
                    to,
                    message @ Message { body: Body::Ask { span, leads: false }, .. },
                ) => {
                    return Some(Event::RepairRequest { at: Offset(span.from), to, message });
                }
                Effect::Send(to, message) => {
                    self.send_to_replica(local, peers, ctx, log, to, message)
                }
                // A follower's consumers must learn of a new epoch or a lost leader.
                Effect::Standing(_) if mutant!(J15, local.config.reads_nearby, false) => {
                    waits.wake_fetches(log)
                }
                // Reassignments poll their progress.
                Effect::Standing(_) | Effect::Settled(_) => {}
                Effect::Write(..) => unreachable!("the partition has done it"),
            }
        }
    }

    /// All effects are carried out: releases the responses that waited for this progress.
    pub(crate) fn finish_effects(
        &mut self,
        peers: &mut Peers,
        waits: &mut Waits,
        Effects { log, pending }: Effects,
    ) {
        if let Some(partition) = self.partitions.get_mut(&log) {
            partition.replicated.said = pending;
            waits.copied(log, |need| partition.holds(need));
        }
        if self.partitions.is_clustered() {
            self.read_index.complete_rounds(&mut self.partitions, peers, waits, log);
        }
    }
}

/// Whether compaction has left no segment that overlaps `span`.
fn is_hole(storage: &Storage, log: LogId, span: Span) -> bool {
    let segments = storage.segments(log);
    let next = segments.get(segments.partition_point(|s| s.next.0 <= span.from));
    next.is_some_and(|segment| segment.base.0 >= span.to)
}

/// Keeps the batches that fit, and at least one. The leader sends the others again.
fn keep_what_fits(batches: &mut Vec<Batch>, span: &mut Span, storage: &Storage) {
    let mut room = storage.room_bytes();
    let fits = |batch: &&Batch| {
        let bytes = storage.charge(batch.header().size());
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
