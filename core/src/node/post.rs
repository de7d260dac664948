//! Messages between coordinators of transactions and leaders of partitions: the one place where
//! they are sent and delivered.
//!
//! Some are for this node, some for others. None relies on the journal's order: a message tells only
//! of what is committed, and waits here until it is. It is dropped if its sender is deposed first.

use super::coordinators::partition_of;
use super::groups::OFFSETS_TOPIC;
use super::queries::Barrier;
use super::transactions::TRANSACTION_TOPIC;
use super::{Node, TurnContext};
use crate::base::Needs;
use crate::partition::Partition;
use crate::partition::produce::Stale;
use crate::peers::frame::{Frame, Query};
use crate::txn::Transactions;
use crate::txn::messages::{End, Join, Message, Place};
use crate::txn::{OWN_EPOCHS, Producer, Refusal, Turn};
use rand_core::Rng;
use sordini_log::{LogId, Mono};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// A message that goes astray and is not lost comes so late at most, ms.
const LATE_MS_MAX: u64 = 2000;

/// Messages that nobody has got yet.
#[derive(Clone, Debug, Default)]
pub(super) struct Post {
    /// On their way.
    sent: VecDeque<Message>,
    /// Joins that have reached their coordinator in this step.
    joins: Vec<Join>,
    /// To be sent once what they tell of is committed.
    written: Vec<(Needs, Outgoing)>,
    /// Markers for partitions that the metadata lack, until it is known that they were deleted.
    unplaced: Vec<(Barrier, End)>,
    /// Those that come late, by when they do.
    late: BTreeMap<(Mono, u64), Message>,
    /// Number of the next question.
    number: u64,
}

/// What is sent once its needs are met.
#[derive(Clone, Debug)]
enum Outgoing {
    Message(Message),
    Response(NodeId, Query),
}

impl Post {
    /// When [`Node::deliver_messages`] is wanted.
    pub fn deadline(&self) -> Option<Mono> {
        self.late.first_key_value().map(|((at, _), _)| *at)
    }

    /// Sends the response to a query once its needs are met.
    pub fn respond(&mut self, needs: Needs, to: NodeId, response: Query) {
        self.written.push((needs, Outgoing::Response(to, response)));
    }

    /// Starts at a random number, so that a response to an earlier process matches no request.
    pub fn start_numbers(&mut self, random: u64) {
        self.number = random >> 1;
    }

    pub fn next_number(&mut self) -> u64 {
        self.number += 1;
        self.number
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

impl Node {
    /// Whether a partition is part of a producer's transaction, as the transaction's coordinator
    /// says; `None` if it was asked: then a request can be held for
    /// [`told`](crate::waits::Need::Told). With `adds`, the partition becomes part of it.
    pub fn join(
        &mut self,
        ctx: &TurnContext<'_>,
        log: LogId,
        id: &Str,
        producer: Producer,
        adds: bool,
    ) -> Option<Result<(), Refusal>> {
        // The marker of a new transaction would also decide an earlier one that is still open.
        let inherited = self.inherited_transaction(log, producer.id);
        if inherited.is_some_and(|writer| writer.epoch < producer.epoch) {
            return None;
        }
        let partition = self.partitions.get_mut(&log).expect("checked by the caller");
        let joined = &mut partition.leadership_mut()?.joined;
        let answer = joined.answer(producer);
        if answer.is_none() {
            let number = self.post.next_number();
            if joined.ask(producer, number, ctx.now.mono) {
                let place = (Str::from(&*partition.name), partition.index);
                let join = Join { id: id.detached(), producer, place, adds, number };
                self.post.sent.push_back(Message::Join(join));
            }
        }
        answer
    }

    /// Whether messages are on their way that need not wait for anything.
    pub fn has_messages(&self) -> bool {
        !self.post.sent.is_empty() || !self.post.joins.is_empty()
    }

    /// Tells partitions how transactions ended.
    pub(super) fn tell_ends(&mut self, ends: Vec<End>) {
        self.post.sent.extend(ends.into_iter().map(Message::End));
    }

    /// Delivers what is on its way, and what comes of it.
    pub fn deliver_messages(&mut self, ctx: &mut TurnContext<'_>) {
        loop {
            while let Some(message) = self.post.sent.pop_front() {
                self.carry(ctx, message);
            }
            let late = self.post.late.first_entry();
            if let Some(late) = late.filter(|late| late.key().0 <= ctx.now.mono) {
                let message = late.remove();
                self.deliver(ctx, message);
                continue;
            }
            self.serve_joins(ctx);
            let mut written = std::mem::take(&mut self.post.written);
            written.retain(|(needs, _)| mutant!(R02, !self.is_void(needs), true));
            let holds = |needs: &Needs| needs.iter().all(|need| self.holds(need));
            let ready: Vec<_> = written.extract_if(.., |(needs, _)| holds(needs)).collect();
            self.post.written = written;
            if ready.is_empty() {
                return;
            }
            for (_, outgoing) in ready {
                match outgoing {
                    Outgoing::Message(message) => self.post.sent.push_back(message),
                    Outgoing::Response(to, response) => self.send_query(ctx, to, response),
                }
            }
        }
    }

    /// A metadata barrier was passed: partitions that are still missing need no marker.
    pub(super) fn retry_unplaced_ends(&mut self) {
        for (barrier, end) in std::mem::take(&mut self.post.unplaced) {
            if !self.has_passed(barrier) {
                self.post.unplaced.push((barrier, end));
            } else if self.log_at(&end.place).is_none() {
                self.post.sent.push_back(Message::Marked(end));
            } // otherwise the coordinator's next attempt finds the partition
        }
    }

    /// Delivers a message, unless the simulator wants something else to become of it.
    fn carry(&mut self, ctx: &mut TurnContext<'_>, message: Message) {
        let astray = self.limits.messages_astray;
        if astray > 0 && self.rng.next_u64().is_multiple_of(astray) {
            self.storage.marks.mark(Mark::MessageAstray);
            let fate = self.rng.next_u64();
            // One in three is lost, one comes late, and one comes in time and again.
            if !fate.is_multiple_of(3) {
                let at = ctx.now.mono.after_ms((fate >> 8) % LATE_MS_MAX);
                let number = self.post.next_number();
                self.post.late.insert((at, number), message.clone());
            }
            if fate % 3 < 2 {
                return;
            }
        }
        match self.receiver(&message) {
            Receiver::Here => self.deliver(ctx, message),
            Receiver::Node(node) => self.peers.route(node, Frame::Transaction(message)),
            Receiver::Missing(end) if mutant!(R10, false, true) => {
                self.post.sent.push_back(Message::Marked(end));
            }
            Receiver::Missing(end) => {
                if self.post.unplaced.iter().all(|(_, other)| *other != end) {
                    let barrier = self.metadata_barrier();
                    self.post.unplaced.push((barrier, end));
                }
            }
            Receiver::Unknown => {} // whoever wants an answer asks again
        }
    }

    /// Who a message is for.
    fn receiver(&self, message: &Message) -> Receiver {
        if !self.is_clustered() {
            return Receiver::Here;
        }
        let log = match message {
            Message::Join(Join { id, .. }) | Message::Marked(End { id, .. }) => {
                self.transaction_log(id)
            }
            Message::Joined { join, .. } => self.log_at(&join.place),
            Message::End(end) if self.log_at(&end.place).is_none() => {
                return Receiver::Missing(end.clone());
            }
            Message::End(end) => self.log_at(&end.place),
        };
        match log.and_then(|log| self.leader_of(log)) {
            Some((node, _)) if node == self.me() => Receiver::Here,
            Some((node, _)) => Receiver::Node(node),
            None => Receiver::Unknown,
        }
    }

    fn transaction_log(&self, id: &str) -> Option<LogId> {
        let partitions = &self.metadata.topic(TRANSACTION_TOPIC)?.partitions;
        Some(partitions[partition_of(id, partitions.len()) as usize].log)
    }

    pub(super) fn log_at(&self, (topic, index): &Place) -> Option<LogId> {
        Some(self.metadata.topic(topic)?.partition(*index)?.log)
    }

    /// The one place where a message comes to its receiver.
    pub(super) fn deliver(&mut self, ctx: &mut TurnContext<'_>, message: Message) {
        match message {
            Message::Join(join) => self.post.joins.push(join),
            Message::Joined { join, done } => {
                if let Some(partition) = self.partition_at(&join.place) {
                    let log = partition.log;
                    if partition.leadership_mut().is_some_and(|led| led.joined.said(&join, done)) {
                        self.waits.told(log);
                    }
                }
            }
            Message::End(end) => self.told_of_end(ctx, end),
            Message::Marked(end) => self.marked(ctx, &end),
        }
    }

    /// The partition that a message is for, if there is one here.
    fn partition_at(&mut self, (topic, index): &Place) -> Option<&mut Partition> {
        let log = self.metadata.topic(topic)?.partition(*index)?.log;
        self.partitions.get_mut(&log).filter(|partition| partition.leads().is_some())
    }

    /// Each record of a transaction lists all its partitions. So those that join in one step are
    /// added with one record, or a Produce request would cost the square of its partitions.
    fn serve_joins(&mut self, ctx: &mut TurnContext<'_>) {
        let joins = std::mem::take(&mut self.post.joins);
        if joins.is_empty() {
            return;
        }
        let key = |join: &Join| (join.producer.id, join.producer.epoch, join.place.clone());
        let repeated: BTreeSet<_> = joins.iter().map(key).collect();
        self.post.written.retain(|(_, outgoing)| match outgoing {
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
            let added = is_batch.then(|| self.transact(ctx, id, add).map(drop));
            // Other refusals are cheap to find again.
            let refusal = added
                .and_then(Result::err)
                .filter(|why| matches!(why, Refusal::Capped | Refusal::TooLarge));
            together.iter().for_each(|join| self.asked_to_join(ctx, join.clone(), refusal));
        }
    }

    /// A partition wants to know whether it is part of a transaction.
    fn asked_to_join(&mut self, ctx: &mut TurnContext<'_>, join: Join, refusal: Option<Refusal>) {
        let Join { id, producer, place, adds, .. } = &join;
        if self.is_clustered() && self.coordinator_of::<Transactions>(id).is_err() {
            return; // it is another node's by now, which will be asked
        }
        ctx.reads.clear();
        let done = self.transact(ctx, id, |all, turn| match adds {
            _ if let Some(why) = refusal => Err(why),
            true => all.add(turn, id, *producer, [place.clone()], OWN_EPOCHS),
            false => all.has(id, *producer, place),
        });
        let (mut needs, message) = match done {
            Ok(((), needs)) => {
                let since = self.transaction_through(id);
                (needs, Message::Joined { join, done: Ok(since) })
            }
            // The last one still ends, which takes a moment: then it is asked again.
            Err(Refusal::Ending) if let Some(need) = self.transaction_moves(id) => {
                ctx.reads.clear();
                (Needs::from(need), Message::Join(join))
            }
            Err(why) => (Needs::none(), Message::Joined { join, done: Err(why) }),
        };
        self.confirm_reads(ctx, &mut needs);
        self.post.written.push((needs, Outgoing::Message(message)));
    }

    /// A partition is told how a transaction ended.
    fn told_of_end(&mut self, ctx: &mut TurnContext<'_>, end: End) {
        let Some(log) = self.partition_at(&end.place).map(|partition| partition.log) else {
            // It was deleted, with all that was in it; or another node leads it by now.
            if !self.is_clustered() {
                self.post.sent.push_back(Message::Marked(end));
            }
            return;
        };
        let Some(writer) = self.inherited_transaction(log, end.marker.producer.id) else {
            return self.write_marker(ctx, log, end);
        };
        if !end.marker.can_end(writer) {
            // It is for another transaction, which has nothing open here.
            return self.acknowledge_marker(log, end, false);
        }
        // Before KIP-890 a producer's transactions share an epoch, so this may be a delayed
        // duplicate of an earlier marker. Only the coordinator can tell.
        let coordinator = self.transaction_log(&end.id).and_then(|log| self.leader_of(log));
        let can_ask = !coordinator.is_some_and(|(node, _)| self.predates_queries(node));
        match end.marker.producer == writer && can_ask {
            true => self.request_outcome(ctx, log, writer.id),
            false => self.write_marker(ctx, log, end),
        }
    }

    /// Ends a transaction in a partition that this node leads.
    pub(super) fn write_marker(&mut self, ctx: &mut TurnContext<'_>, log: LogId, end: End) {
        self.note_append(log);
        let partition = self.partitions.get_mut(&log).expect("it leads");
        let before = partition.end();
        let joined = &mut partition.leadership_mut().expect("it leads").joined;
        let is_late = !joined.ended(end.marker.producer.id, end.decided);
        let done = match is_late {
            true => Err(Stale::Producer),
            false => {
                let (marker, epoch) = (&end.marker, end.coordinator_epoch);
                partition.end_transaction(ctx.now, marker, epoch, &mut self.storage)
            }
        };
        if done == Err(Stale::Coordinator) {
            return; // it has been replaced, and will find out
        }
        let (is_appended, index) = (partition.end() > before, partition.index);
        if done.is_ok() && *end.place.0 == *OFFSETS_TOPIC {
            self.offsets_ended(ctx, index, end.marker.producer.id, end.marker.commits);
        }
        self.acknowledge_marker(log, end, is_appended);
    }

    /// Tells the coordinator that the transaction is not open here, once that is certain.
    fn acknowledge_marker(&mut self, log: LogId, end: End, is_appended: bool) {
        let mut needs = Needs::from(self.partition(log).all_committed());
        if !is_appended {
            // It could be open under a later leader.
            needs.add(self.still_leads(log));
        }
        let needs = mutant!(R14, needs, Needs::none());
        self.post.written.push((needs, Outgoing::Message(Message::Marked(end))));
    }
}
