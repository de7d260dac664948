//! Messages between coordinators of transactions and leaders of partitions: the one place where
//! they are sent and delivered.
//!
//! Some are for this node, some for others. None relies on the journal's order: a message tells only
//! of what is committed, and waits here until it is. It is dropped if its sender is deposed first.

use super::Coordinators;
use super::barriers::Barrier;
use super::outgoing::Outbound;
use crate::base::Needs;
use crate::context::{Context, Local, TurnContext};
use crate::controller::Controller;
use crate::metadata::internal::{OFFSETS_TOPIC, TRANSACTION_TOPIC, partition_of};
use crate::partition::produce::Stale;
use crate::peers::Peers;
use crate::peers::frame::{Frame, Query};
use crate::replicas::Replicas;
use crate::txn::messages::{End, Join, Message, Place};
use crate::txn::{OWN_EPOCHS, Producer, Refusal, Transactions, Turn};
use rand_core::Rng;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use sordini_wire::primitive::Str;
use std::collections::VecDeque;

/// A message that goes astray and is not lost comes so late at most, ms.
const LATE_MS_MAX: u64 = 2000;

/// Messages that are not delivered yet.
#[derive(Clone, Debug, Default)]
pub(super) struct MessageQueue {
    /// On their way.
    sent: VecDeque<Message>,
    /// Joins that have reached their coordinator in this step.
    joins: Vec<Join>,
    /// To be sent once what they tell of is committed.
    written: Outbound<Outgoing>,
    /// Markers for partitions that the metadata lack, until it is known that they were deleted.
    unplaced: Vec<(Barrier, End)>,
    /// Those that come late, by when they do.
    late: BTreeMap<(Mono, u64), Late>,
}

/// A message that the simulator delays.
#[derive(Clone, Debug)]
pub(super) enum Late {
    Message(Message),
    Query(NodeId, Query),
}

/// What is sent once its needs are met.
#[derive(Clone, Debug)]
enum Outgoing {
    Message(Message),
    Response(NodeId, Query),
}

impl MessageQueue {
    /// When `deliver_messages` is wanted.
    pub fn deadline(&self) -> Option<Mono> {
        self.late.first_key_value().map(|((at, _), _)| *at)
    }

    /// Sends the response to a query once its needs are met.
    pub fn respond(&mut self, needs: Needs, to: NodeId, response: Query) {
        self.written.push(needs, Outgoing::Response(to, response));
    }
}

/// Who a message is for.
enum Receiver {
    /// This node.
    Here,
    /// Another one.
    Node(NodeId),
    /// The metadata here lack the partition of this marker.
    Missing(End),
    /// Nobody knows.
    Unknown,
}

impl Coordinators {
    /// Whether a partition is part of a producer's transaction. `None` while its coordinator is
    /// being asked; a request can be held for [`Need::Told`](crate::base::Need::Told) then. With
    /// `adds`, the partition is added.
    pub(crate) fn verify_partition(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &TurnContext<'_>,
        log: LogId,
        (id, producer): (&Str, Producer),
        adds: bool,
    ) -> Option<Result<(), Refusal>> {
        // The marker of a new transaction would also decide an earlier one that is still open.
        let inherited = self.inherited_transaction(replicas, local, log, producer.id);
        if inherited.is_some_and(|writer| writer.epoch < producer.epoch) {
            return None;
        }
        let joined = &mut replicas.partitions.leadership_mut(log)?.joined;
        let answer = joined.answer_since(producer, ctx.request.held_since.unwrap_or(ctx.now.mono));
        if answer.is_none() {
            let number = self.barriers.next_number();
            if joined.ask(producer, number, ctx.now.mono) {
                let place = place_of(replicas, log);
                let join = Join { id: id.detached(), producer, place, adds, number };
                self.messages.sent.push_back(Message::Join(join));
            }
        }
        answer
    }

    /// Tells the transaction coordinator of a TxnOffsetCommit that needed no verification, for
    /// [`super::awaited_offsets`]. The response matches no question, and is ignored.
    pub(crate) fn report_offsets(
        &mut self,
        replicas: &Replicas,
        log: LogId,
        id: &Str,
        producer: Producer,
    ) {
        let (place, number) = (place_of(replicas, log), self.barriers.next_number());
        let join = Join { id: id.detached(), producer, place, adds: false, number };
        self.messages.sent.push_back(Message::Join(join));
    }

    /// Whether any message is to be delivered, now or later.
    pub(crate) fn has_pending_messages(&self) -> bool {
        self.has_messages() || !self.messages.late.is_empty() || !self.messages.written.is_empty()
    }

    /// Whether any message can be delivered now.
    pub(crate) fn has_messages(&self) -> bool {
        !self.messages.sent.is_empty() || !self.messages.joins.is_empty()
    }

    /// Queues the markers of decided transactions.
    pub(super) fn send_markers(&mut self, ends: Vec<End>) {
        self.messages.sent.extend(ends.into_iter().map(Message::End));
    }

    /// Delivers the queued messages, and those that they cause.
    pub(crate) fn deliver_messages(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
    ) {
        loop {
            while let Some(message) = self.messages.sent.pop_front() {
                self.route(controller, replicas, cx, message);
            }
            let late = self.messages.late.first_entry();
            if let Some(late) = late.filter(|late| late.key().0 <= cx.now()) {
                match late.remove() {
                    Late::Message(message) => self.deliver(controller, replicas, cx, message),
                    Late::Query(to, query) => self.send_query(replicas, cx, to, query),
                }
                continue;
            }
            self.serve_joins(controller, replicas, cx.local, cx.peers, cx.turn);
            let ready = self.messages.written.take_ready(replicas, cx.waits);
            if ready.is_empty() {
                return;
            }
            for outgoing in ready {
                match outgoing {
                    Outgoing::Message(message) => self.messages.sent.push_back(message),
                    Outgoing::Response(to, Query::Share(response)) => {
                        self.send_share(replicas, cx, to, response)
                    }
                    Outgoing::Response(to, response) => self.send_query(replicas, cx, to, response),
                }
            }
        }
    }

    /// A metadata barrier was passed: partitions that are still missing need no marker.
    pub(super) fn retry_unplaced_ends(&mut self, replicas: &Replicas) {
        for (barrier, end) in std::mem::take(&mut self.messages.unplaced) {
            if !self.barriers.has_passed(barrier) {
                self.messages.unplaced.push((barrier, end));
            } else if replicas.metadata.log_at(&end.place).is_none() {
                self.messages.sent.push_back(Message::Marked(end));
            } // otherwise the coordinator's next attempt finds the partition
        }
    }

    /// Whether a message is sent now. The simulator loses, delays or duplicates some.
    pub(super) fn is_on_time(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        copy: impl FnOnce() -> Late,
    ) -> bool {
        let astray = cx.local.limits.messages_astray;
        if astray == 0 || !cx.rng.next_u64().is_multiple_of(astray) {
            return true;
        }
        replicas.store.marks().mark(Mark::MessageAstray);
        let fate = cx.rng.next_u64();
        // One in three is lost, one comes late, and one comes in time and again.
        if !fate.is_multiple_of(3) {
            let at = cx.now().after_ms((fate >> 8) % LATE_MS_MAX);
            self.messages.late.insert((at, self.barriers.next_number()), copy());
        }
        fate % 3 == 2
    }

    /// Sends a message to its receiver, unless the simulator loses, delays or duplicates it.
    fn route(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        message: Message,
    ) {
        if !self.is_on_time(replicas, cx, || Late::Message(message.clone())) {
            return;
        }
        match self.receiver(replicas, cx.local, &message) {
            Receiver::Here => self.deliver(controller, replicas, cx, message),
            Receiver::Node(node) => {
                let frame = frame_for(replicas, cx.peers, node, message);
                cx.peers.route(node, frame);
            }
            Receiver::Missing(end) if mutant!(R10, false, true) => {
                self.messages.sent.push_back(Message::Marked(end));
            }
            Receiver::Missing(end) => {
                if self.messages.unplaced.iter().all(|(_, other)| *other != end) {
                    let barrier = self.barriers.create();
                    self.messages.unplaced.push((barrier, end));
                }
            }
            Receiver::Unknown => {} // whoever wants an answer asks again
        }
    }

    /// The receiver of a message.
    fn receiver(&self, replicas: &Replicas, local: &Local, message: &Message) -> Receiver {
        if !local.is_clustered() {
            return Receiver::Here;
        }
        let log = match message {
            Message::Join(Join { id, .. }) | Message::Marked(End { id, .. }) => {
                transaction_log(replicas, id)
            }
            Message::Joined { join, .. } => replicas.metadata.log_at(&join.place),
            Message::End(end) if replicas.metadata.log_at(&end.place).is_none() => {
                return Receiver::Missing(end.clone());
            }
            Message::End(end) => replicas.metadata.log_at(&end.place),
        };
        match log.and_then(|log| replicas.leader_of(log)) {
            Some((node, _)) if node == local.me() => Receiver::Here,
            Some((node, _)) => Receiver::Node(node),
            None => Receiver::Unknown,
        }
    }

    /// Hands a message to its receiver on this node.
    pub(crate) fn deliver(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        message: Message,
    ) {
        match message {
            Message::Join(join) => self.messages.joins.push(join),
            Message::Joined { join, done } => {
                if let Some(log) = led_log_at(replicas, &join.place)
                    && replicas
                        .partitions
                        .leadership_mut(log)
                        .is_some_and(|led| led.joined.said(&join, done))
                {
                    cx.waits.told(log);
                }
            }
            Message::End(end) => self.on_marker(replicas, cx, end),
            Message::Marked(end) => {
                self.on_marker_written(controller, replicas, cx.local, cx.turn, &end)
            }
        }
    }

    /// Another node asks about a log. Until the metadata here have that log, its marker could go to
    /// a deleted topic of the same name. So the request is dropped, and will be repeated.
    pub(super) fn on_join(&mut self, replicas: &Replicas, join: Join, log: LogId) {
        if replicas.metadata.has_seen(log) || !waits_for_topics() {
            self.messages.joins.push(join);
        }
    }

    /// Each record of a transaction lists all its partitions. So those that join in one step are
    /// added with one record, or a Produce request would cost the square of its partitions.
    fn serve_joins(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
    ) {
        let joins = std::mem::take(&mut self.messages.joins);
        if joins.is_empty() {
            return;
        }
        let key = |join: &Join| (join.producer.id, join.producer.epoch, join.place.clone());
        let repeated: BTreeSet<_> = joins.iter().map(key).collect();
        self.messages.written.retain(|outgoing| match outgoing {
            Outgoing::Message(Message::Join(deferred)) => !repeated.contains(&key(deferred)),
            _ => true,
        });
        let same = |a: &Join, b: &Join| (a.producer, a.adds, &a.id) == (b.producer, b.adds, &b.id);
        for together in joins.chunk_by(same) {
            let Join { id, producer, adds, .. } = &together[0];
            let places = together.iter().map(|join| join.place.clone());
            let add = |all: &mut Transactions, turn: &mut Turn<'_>| {
                all.add(turn, id, *producer, places, OWN_EPOCHS)
            };
            let is_batch = *adds && together.len() > 1;
            let added = is_batch
                .then(|| self.transact(controller, replicas, local, ctx, id, add).map(drop));
            // Other refusals are cheap to find again.
            let refusal = added
                .and_then(Result::err)
                .filter(|why| matches!(why, Refusal::Capped | Refusal::TooLarge));
            together.iter().for_each(|join| {
                self.on_verification_request(
                    controller,
                    replicas,
                    local,
                    peers,
                    ctx,
                    (join.clone(), refusal),
                )
            });
        }
    }

    /// A partition asks whether it is part of a transaction.
    fn on_verification_request(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        (join, refusal): (Join, Option<Refusal>),
    ) {
        let Join { id, producer, place, adds, .. } = &join;
        if *place.0 == *OFFSETS_TOPIC {
            self.awaited_offsets.arrived(producer.id);
        }
        if local.is_clustered() && self.transactions.runtime.coordinator_of(replicas, id).is_err() {
            return; // it is another node's by now, which will be asked
        }
        ctx.request.reads.clear();
        let done = self.transact(controller, replicas, local, ctx, id, |all, turn| match adds {
            _ if let Some(why) = refusal => Err(why),
            true => all.add(turn, id, *producer, [place.clone()], OWN_EPOCHS),
            false => all.has(id, *producer, place),
        });
        let (mut needs, message) = match done {
            Ok(((), needs)) => {
                let since = self.transaction_through(replicas, id);
                (needs, Message::Joined { join, done: Ok(since) })
            }
            // The last one still ends, which takes a moment: then it is asked again.
            Err(Refusal::Ending) if let Some(need) = self.transaction_progress(replicas, id) => {
                ctx.request.reads.clear();
                (Needs::from(need), Message::Join(join))
            }
            Err(why) => (Needs::none(), Message::Joined { join, done: Err(why) }),
        };
        replicas.read_index.confirm_reads(&mut replicas.partitions, peers, ctx, &mut needs);
        self.messages.written.push(needs, Outgoing::Message(message));
    }

    /// A coordinator asks a partition to write a marker.
    fn on_marker(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>, end: End) {
        let Some(log) = led_log_at(replicas, &end.place) else {
            // It was deleted, with all that was in it; or another node leads it by now.
            if !cx.local.is_clustered() {
                self.messages.sent.push_back(Message::Marked(end));
            }
            return;
        };
        let Some(writer) =
            self.inherited_transaction(replicas, cx.local, log, end.marker.producer.id)
        else {
            return self.write_marker(replicas, cx, log, end);
        };
        if !end.marker.can_end(writer) {
            // It is for another transaction, which has nothing open here.
            return self.acknowledge_marker(replicas, cx.peers, log, end, false);
        }
        // Before KIP-890 a producer's transactions share an epoch, so this may be a delayed
        // duplicate of an earlier marker. Only the coordinator can tell.
        let coordinator =
            transaction_log(replicas, &end.id).and_then(|log| replicas.leader_of(log));
        let can_ask = !coordinator.is_some_and(|(node, _)| cx.peers.predates_queries(node));
        match end.marker.producer == writer && can_ask {
            true => self.request_outcome(replicas, cx.local, cx.peers, cx.turn, log, writer.id),
            false => self.write_marker(replicas, cx, log, end),
        }
    }

    /// Ends a transaction in a partition that this node leads.
    pub(super) fn write_marker(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        log: LogId,
        end: End,
    ) {
        let before = replicas.partition(log).end();
        let done = replicas.append_end(cx.turn.now, log, &end);
        if done == Err(Stale::Coordinator) {
            return; // it has been replaced, and will find out
        }
        let partition = replicas.partition(log);
        let (is_appended, index) = (partition.end() > before, partition.index);
        if done.is_ok() && *end.place.0 == *OFFSETS_TOPIC {
            self.on_offsets_marker(replicas, cx, index, end.marker.producer.id, end.marker.commits);
        }
        self.acknowledge_marker(replicas, cx.peers, log, end, is_appended);
    }

    /// Tells the coordinator that the transaction is not open here, once that is certain.
    fn acknowledge_marker(
        &mut self,
        replicas: &mut Replicas,
        peers: &mut Peers,
        log: LogId,
        end: End,
        is_appended: bool,
    ) {
        let mut needs = Needs::from(replicas.partition(log).all_committed());
        if !is_appended {
            // It could be open under a later leader.
            needs.add(replicas.confirm_leadership(peers, log));
        }
        let needs = mutant!(R14, needs, Needs::none());
        self.messages.written.push(needs, Outgoing::Message(Message::Marked(end)));
    }
}

/// False for the planted bugs in which a coordinator acts on lagging metadata.
#[allow(clippy::nonminimal_bool, clippy::eq_op)] // constant without planted bugs
pub(super) fn waits_for_topics() -> bool {
    mutant!(R10, true, false) && mutant!(R17, true, false)
}

fn frame_for(replicas: &Replicas, peers: &Peers, node: NodeId, message: Message) -> Frame {
    match message {
        Message::Join(join) if !peers.predates_queries(node) => {
            match replicas.metadata.log_at(&join.place) {
                Some(log) => Frame::Query(Query::Join(join, log)),
                None => Frame::Transaction(Message::Join(join)),
            }
        }
        message => Frame::Transaction(message),
    }
}

fn place_of(replicas: &Replicas, log: LogId) -> Place {
    let partition = replicas.partition(log);
    (Str::from(&*partition.name), partition.index)
}

/// The log of the coordinator of a transactional id.
fn transaction_log(replicas: &Replicas, id: &str) -> Option<LogId> {
    let partitions = &replicas.metadata.topic(TRANSACTION_TOPIC)?.partitions;
    Some(partitions[partition_of(id, partitions.len()) as usize].log)
}

/// The log of a partition, if this node leads it.
fn led_log_at(replicas: &Replicas, place: &Place) -> Option<LogId> {
    replicas.metadata.log_at(place).filter(|log| replicas.partitions.leads(*log))
}
