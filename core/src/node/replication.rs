//! What the replicas of logs want of the node, and what they say to each other.

use super::log_reader::Piece;
use super::{Node, Ticket, TurnContext};
use crate::metadata::{Metadata, MetadataRecord};
use crate::partition::replica::Came;
use crate::peers::frame::{Frame, Lives};
use crate::seam::{DiskResult, Fact};
use bytes::Bytes;
use sordini_log::{LogId, Offset, Read, Room};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Body, Cause, Effect, Holding, Message, ReplicaId, Span};
use sordini_wire::batch::{self, Batch};

/// Bytes of batches that are sent to a follower at a time.
const APPEND_BYTES: u32 = 1 << 20;

impl Node {
    /// Does what the replica of a log has said since the last time.
    pub(super) fn follow_up(&mut self, ctx: &mut TurnContext<'_>, log: LogId) {
        // Step down first: the message that deposes a leader can also commit other records at the
        // offsets that its responses wait for.
        if self.cluster.leading.contains_key(&log) && !self.leads(log) {
            self.see_leader(ctx, log);
        }
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        let mut said = std::mem::take(&mut partition.replicated.said);
        if !said.is_empty() && partition.replicated.is_shared() {
            self.cluster.wakeful.wake(log);
        }
        for effect in said.drain(..) {
            match effect {
                Effect::Committed(end) => self.committed(ctx, log, Offset(end)),
                Effect::GivenUp(start) => self.log_starts(log, Offset(start)),
                Effect::Send(_, Message { body: Body::Ask { span, leads: false }, .. })
                    if !self.can_repair(log, Offset(span.from)) => {}
                Effect::Send(to, message) => self.say_to_replica(ctx, log, to, message),
                // Changes of members look for themselves how far they are.
                Effect::Standing(_) | Effect::Settled(_) => {}
                Effect::Write(..) => unreachable!("the partition has done it"),
            }
        }
        if let Some(partition) = self.partitions.get_mut(&log) {
            partition.replicated.said = said;
            let replies = &mut self.replies;
            self.waits.copied(log, |need| partition.holds(need), &mut |call, answer| {
                replies.push((call.id, answer.reply(call)));
            });
        }
        if self.is_clustered() {
            self.complete_rounds(log);
            self.see_leader(ctx, log);
        }
    }

    /// A log is committed up to `end`: answers leave that waited for it.
    fn committed(&mut self, ctx: &mut TurnContext<'_>, log: LogId, end: Offset) {
        ctx.facts.push(Fact::HighWatermark { log, offset: end.0 });
        match log {
            LogId::METADATA => {
                self.carry_out(ctx, end);
                self.spread_metadata(ctx, end);
            }
            _ => {
                let partition = self.partitions.get_mut(&log).expect("its replica has spoken");
                partition.acted(end, false, &mut self.storage);
            }
        }
        let replies = &mut self.replies;
        self.waits.committed(log, end, &mut |call, answer| {
            replies.push((call.id, answer.reply(call)));
        });
    }

    /// A replica of a log has a message for this node's.
    pub(super) fn replica_said(
        &mut self,
        ctx: &mut TurnContext<'_>,
        (from, lives): (NodeId, Lives),
        log: LogId,
        mut message: Message,
        batches: Bytes,
    ) {
        let Some(partition) = self.partitions.get(&log) else { return };
        if partition.replicated.replica.me().life != lives.to {
            return; // this was said to a replica that was lost
        }
        if partition.replicated.replica.hard().configuration.version == 0 {
            return; // it has not heard yet that it is a member, and of whom else
        }
        let sender = ReplicaId { node: from, life: lives.from };
        if let Err(how) = partition.replicated.replica.check(sender, &message) {
            return self.contradicted(ctx, from, log, how);
        }
        if matches!(message.body, Body::PreVote(_)) {
            // A quiescent leader ignores the request, and the sender would never hear of it again.
            self.cluster.wakeful.nudge(log);
        }
        // The leader sends them again, as long as it takes.
        if !batches.is_empty() && !self.has_room_for(log, &message.body) {
            if matches!((&message.body, self.storage.room()), (Body::Append(_), Room::Full)) {
                self.defer((from, lives), log, message, batches);
            }
            return;
        }
        if let (Body::Append(append), Room::ReadOnly) = (&mut message.body, self.storage.room()) {
            // Retention must free this disk too, though the replica is behind the new log start.
            append.floor = append.floor.min(partition.high_watermark().0);
        }
        let is_valid = |all: &Vec<Batch>| log != LogId::METADATA || all.iter().all(is_metadata);
        let Some(mut batches) = whole(&message.body, batches).filter(is_valid) else {
            let what = format!("node {} has sent damaged batches of {log}", from.0);
            return ctx.facts.push(Fact::Warning(what));
        };
        if let Body::Append(append) = &mut message.body {
            keep_what_fits(&mut batches, &mut append.span, self.storage.room_bytes());
            let (own, span) = (partition.replicated.replica.log(), append.span);
            let same = own.agrees(Span { from: span.from.max(own.start()), ..span });
            keep_what_joins(&mut batches, &mut append.span, same);
        }
        // A lost range may span several segments. The replica must learn of the repaired prefix,
        // or it would keep asking for the first segment.
        if let Body::Answer { span, holding: Holding::Have { to } } = &mut message.body
            && !self.repairs.waits_for(log, Offset(span.from))
            && let Some(mark) = self.storage.faulty(log).first_from(Offset(span.from))
            && mark.from.0 > span.from
        {
            *to = mark.from.0.min(*to);
        }
        if let Body::Answer { span, holding: Holding::Have { to } } = message.body
            && (self.storage.faulty(log).touches(Offset(span.from), Offset(to))
                || self.repairs.waits_for(log, Offset(span.from)))
        {
            let from = ReplicaId { node: from, life: lives.from };
            return self.mend(ctx, log, (from, Span { to, ..span }), batches);
        }
        if let (Body::Append(append), LogId::METADATA) = (&message.body, log) {
            let known = &mut self.cluster.metadata_committed;
            *known = append.high_watermark.max(*known);
        }
        let state = match &mut message.body {
            Body::Append(append) => self.state_before(ctx.now, from, log, append),
            _ => None,
        };
        let partition = self.partitions.get_mut(&log).expect("as above");
        // The message may have been shortened since it was checked.
        if let Err(how) = partition.replicated.replica.check(sender, &message) {
            return self.contradicted(ctx, from, log, how);
        }
        if let Some(to) = partition.replicated.replica.truncation(&message)
            && let Read::Hot { batches, .. } =
                self.storage.read(log, Offset(to), partition.end(), 1)
            && let Some(Ok(batch)) = batches.into_iter().next().map(Batch::parse)
            && (batch.base_offset() as u64) < to
        {
            return self.contradicted(ctx, from, log, "its log diverges inside a batch");
        }
        let producers_max = self.limits.producers_per_partition_max;
        let came = Came { now: ctx.now, batches, producers_max, state };
        let changed = partition.receive(sender, message, came, &mut self.storage);
        if log == LogId::METADATA {
            if let Some(given) = changed.given {
                let newer = Metadata::given(&given).expect("it was read when it came");
                self.metadata.go_on_with(newer);
            }
            if let Some(to) = changed.cut {
                self.metadata.cut(to);
            }
            for batch in &changed.appended {
                if let Err(why) = self.fold(batch) {
                    ctx.facts.push(Fact::Fatal(why));
                }
            }
        }
        self.follow_up(ctx, log);
        // A snapshot is applied even if it did not move the high watermark.
        if self.metadata.newer().is_some() {
            self.carry_out(ctx, self.partition(LogId::METADATA).high_watermark());
        }
    }

    /// Whether the batches of a message can be stored. A full disk takes metadata, which deletes
    /// topics, and records that no quorum can commit without it, so that retention can pass them.
    fn has_room_for(&self, log: LogId, body: &Body) -> bool {
        match self.storage.room() {
            Room::Free => true,
            Room::ReadOnly if matches!(body, Body::Append(_)) => {
                log == LogId::METADATA || self.storage.has_reserve() && !self.has_space(log)
            }
            Room::ReadOnly | Room::Full => false,
        }
    }

    /// Sends what a replica says to another one, with the batches that it speaks of.
    pub(super) fn say_to_replica(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        to: ReplicaId,
        mut message: Message,
    ) {
        let mut lent = Vec::new();
        if let Some(mut span) = spoken_of(&message.body).filter(|span| span.from < span.to) {
            if matches!(message.body, Body::Append(_)) && self.is_queued(log, to, span) {
                return;
            }
            let Span { from, to: until, .. } = span;
            let is_held = self.storage.start(log).0 <= from && until <= self.storage.end(log).0;
            match self.storage.read(log, Offset(from), Offset(until), APPEND_BYTES) {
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
                Read::Empty if is_held => return self.read_for_follower(ctx, log, to, message),
                Read::Cold { .. } => return self.read_for_follower(ctx, log, to, message),
                // An answer without what it promises is none.
                Read::Faulty | Read::Empty if !matches!(message.body, Body::Append(_)) => return,
                Read::Faulty | Read::Empty => span.to = from,
            }
            speak_until(&mut message.body, span.to);
        }
        self.say_of_log(log, to, message, &lent);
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

    pub(super) fn say_of_log(
        &mut self,
        log: LogId,
        to: ReplicaId,
        message: Message,
        lent: &[Bytes],
    ) {
        let from = self.partition(log).replicated.replica.me().life;
        let lives = Lives { from, to: to.life };
        self.peers.say(to.node, &Frame::Log { log, lives, message, batches: Bytes::new() }, lent);
    }

    /// Old records go to a follower once the disk has read them.
    fn read_for_follower(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        to: ReplicaId,
        message: Message,
    ) {
        let span = spoken_of(&message.body).expect("it brings records");
        if self.cluster.reads.contains_key(&(log, to)) {
            return; // it will be asked again
        }
        let mut reader = self.log_reader(log);
        reader.skip_to(Offset(span.from));
        let piece = self.read_on(ctx, &mut reader, Ticket::Follower(log, to));
        self.cluster.reads.insert((log, to), (reader, message));
        self.read_follower_piece(log, to, piece);
    }

    /// The disk has answered.
    pub(super) fn follower_read(
        &mut self,
        ctx: &mut TurnContext<'_>,
        (log, to): (LogId, ReplicaId),
        result: DiskResult,
    ) {
        let Some((mut reader, message)) = self.cluster.reads.remove(&(log, to)) else { return };
        if !self.storage.contains(log) {
            return;
        }
        let piece = self.read_came(ctx, &mut reader, Ticket::Follower(log, to), result);
        self.cluster.reads.insert((log, to), (reader, message));
        self.read_follower_piece(log, to, piece);
    }

    fn read_follower_piece(&mut self, log: LogId, to: ReplicaId, piece: Piece) {
        if matches!(piece, Piece::Asked) {
            return;
        }
        let Some((_, mut message)) = self.cluster.reads.remove(&(log, to)) else { return };
        let Some(partition) = self.partitions.get(&log) else { return };
        let Some(mut span) = spoken_of(&message.body) else { return };
        // What a leader said stands only as long as it leads in that epoch.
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
        speak_until(&mut message.body, span.to);
        self.say_of_log(log, to, message, &lent);
    }

    /// End of a turn: what was appended goes to the followers.
    pub(super) fn replicate(&mut self, ctx: &mut TurnContext<'_>) {
        if !self.speaks_to_peers() {
            return;
        }
        for log in self.cluster.appended() {
            let Some(partition) = self.partitions.get_mut(&log) else { continue };
            if partition.replicated.has_news() {
                partition.step(Cause::Replicate, &mut self.storage);
                self.follow_up(ctx, log);
            }
        }
    }
}

/// The records that a message brings.
fn spoken_of(body: &Body) -> Option<Span> {
    match body {
        Body::Append(append) => Some(append.span),
        Body::Answer { span, holding: Holding::Have { to } } => Some(Span { to: *to, ..*span }),
        _ => None,
    }
}

/// Has a message speak of records up to `to`, and no more.
fn speak_until(body: &mut Body, to: u64) {
    match body {
        Body::Append(append) => append.span.to = to,
        Body::Answer { holding, .. } => *holding = Holding::Have { to },
        _ => unreachable!("{body:?} brings no records"),
    }
}

/// Leaves as many batches as there are bytes for, and one at least: its leader sends the others again.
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

/// The batches that a message brings, if they are what it speaks of and their checksums hold.
fn whole(body: &Body, batches: Bytes) -> Option<Vec<Batch>> {
    let Some(Span { epoch, from, to }) = spoken_of(body).filter(|span| span.from < span.to) else {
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
