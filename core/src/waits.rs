//! Everything that waits, in one table: answers for what they tell of to be committed, fetches for a
//! log to move, requests for reads of the disk, for workers, for room or for members of a group.
//!
//! A handler returns an answer with what it [`Needs`], or a [`Wait`] of another kind; nothing else
//! parks a request. A request is in the table at most once, under its own number, so that all of a
//! connection go with it in one stroke. What wakes a wait is a position of a log that moved, a read
//! that came back, or its time.

mod invariants;

use crate::base::{Call, ConnId, RequestId};
pub use crate::base::{Need, Needs, Scarce};
use crate::counts::Errors;
use crate::fetch::Fetch;
use crate::offsets::Lookup;
use crate::response::Reply;
use crate::response::Response;
use crate::response::produce::Produce;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, LogMap, Mono, Offset};
use sordini_mutant::mutant;
use std::collections::VecDeque;

/// What a handler made of a request.
#[derive(Debug)]
#[allow(clippy::large_enum_variant)] // moved once, and boxing would cost an allocation per answer
pub enum Served {
    /// An answer. It leaves once all that it needs is true, or at `due` with the word that time is up.
    #[allow(missing_docs)] // as above
    Answer { answer: Response, needs: Needs, due: Option<Mono> },
    /// The client wants no answer.
    Silence,
    /// The client wants no answer, and must know that something is wrong: the connection ends. Why,
    /// for people.
    Close(String),
    /// The request waits for something else.
    Waits(Wait),
    /// Share delivery keeps the request, and completes it.
    Later,
}

impl Served {
    /// An answer that may leave at once.
    pub fn now(answer: impl Into<Response>) -> Served {
        Served::after(Needs::none(), answer)
    }

    /// An answer that may leave once all that it needs is true.
    pub fn after(needs: impl Into<Needs>, answer: impl Into<Response>) -> Served {
        Served::Answer { answer: answer.into(), needs: needs.into(), due: None }
    }
}

/// A request that waits.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // most are answers, which are the largest
pub enum Wait {
    /// An answer that lacks so many of its needs.
    Answer {
        /// The request.
        call: Call,
        /// The answer, as it will leave if all goes well.
        answer: Response,
        /// The needs that were not met when it began to wait.
        needs: Needs,
        /// How many positions have not been reached.
        missing: usize,
        /// The logs whose leadership has ended first, if its partitions have separate outcomes.
        deposed: BTreeSet<LogId>,
    },
    /// A fetch, for reads of the disk or for more data.
    Fetch(Box<Fetch>),
    /// A search for offsets, for reads of the disk.
    Lookup(Box<Lookup>),
    /// A member, for others of its group. Their coordinator has what it said.
    Members,
    /// A request that was not taken. Its session has its bytes.
    Stalled(Scarce),
    /// A produce, for workers who look at its batches or at those before them.
    Produce(Box<Produce>),
    /// A request that was not taken, for this log to move. Its session has its bytes.
    Held(LogId),
}

impl Wait {
    /// When waiting ends, if ever, for a request that is not an answer.
    pub fn due(&self) -> Option<Mono> {
        match self {
            // While the disk reads for it, a fetch has its answer soon.
            Wait::Fetch(fetch) => (fetch.outstanding == 0).then_some(fetch.options.deadline),
            Wait::Lookup(lookup) => lookup.due,
            Wait::Produce(produce) => produce.due,
            Wait::Answer { .. } | Wait::Members | Wait::Stalled(_) | Wait::Held(_) => None,
        }
    }
}

/// What waits for positions of one log.
#[derive(Clone, Debug, Default)]
struct OfLog {
    /// Answers by the end that they need, lowest first.
    ends: VecDeque<(Offset, RequestId)>,
    /// Responses that wait for replication other than a commit.
    copies: Vec<(Need, RequestId)>,
    /// Answers by the start that they need, in no order: there are few.
    starts: Vec<(Offset, RequestId)>,
    /// Answers by the round in which a majority is to confirm the leader.
    rounds: Vec<(u64, RequestId)>,
    /// Requests that are held until a coordinator says something.
    told: Vec<RequestId>,
    /// Fetches that look again once anything moves.
    watching: BTreeSet<RequestId>,
}

impl OfLog {
    /// All but the fetches.
    fn into_answers(self) -> impl Iterator<Item = RequestId> {
        let OfLog { ends, copies, starts, rounds, told, watching: _ } = self;
        let at_offsets = ends.into_iter().chain(starts).map(|(_, id)| id);
        let at_offsets = at_offsets.chain(copies.into_iter().map(|(_, id)| id));
        at_offsets.chain(rounds.into_iter().map(|(_, id)| id)).chain(told)
    }
}

/// The logs whose positions or leadership have changed, for those who wait outside the table. Each
/// drains its own list in every turn.
#[derive(Clone, Debug, Default)]
pub struct MovedLogs {
    /// For the fetch sessions.
    pub for_sessions: Vec<LogId>,
    /// For the messages of coordinators.
    pub for_messages: Vec<LogId>,
    /// For share delivery.
    pub for_shares: Vec<LogId>,
}

impl MovedLogs {
    fn add(&mut self, log: LogId) {
        self.for_sessions.push(log);
        self.for_messages.push(log);
        self.for_shares.push(log);
    }
}

/// The table.
#[derive(Clone, Debug, Default)]
pub struct Waits {
    waits: BTreeMap<RequestId, (Option<Mono>, Wait)>,
    logs: LogMap<OfLog>,
    /// Those whose time ends, soonest first.
    due: BTreeSet<(Mono, RequestId)>,
    /// Fetches whose log has moved since the last look.
    moved: BTreeSet<RequestId>,
    moved_logs: MovedLogs,
    /// Requests that were not taken, in the order in which they came, by what they wait for.
    stalled: [VecDeque<RequestId>; 2],
    /// Connections whose held request can go on.
    again: Vec<ConnId>,
    /// Answers by what every node must know of the metadata.
    spreads: Vec<(Offset, RequestId)>,
    /// How many answers wait.
    answers: usize,
    /// Responses that are ready to be sent.
    replies: Vec<(RequestId, Reply)>,
    /// Metadata offsets that the controller is propagating, and when it stops waiting for each.
    propagating: VecDeque<(Offset, Mono)>,
    /// The propagation of the metadata is over below this offset.
    propagated: Offset,
    /// Connections whose stalled or held request has timed out.
    timed_out: Vec<ConnId>,
    /// Whether a leadership has ended since the lookups were last checked.
    has_deposed: bool,
    errors: Errors,
}

impl Waits {
    /// Keeps an answer until all of `needs`, none of which is true yet, have come true.
    pub fn keep_answer(&mut self, call: Call, answer: Response, needs: Needs, due: Option<Mono>) {
        let missing = needs.iter().count();
        for need in needs.iter() {
            self.need(need, call.id);
        }
        self.answers += 1;
        let deposed = BTreeSet::new();
        self.keep(call.id, due, Wait::Answer { call, answer, needs, missing, deposed });
    }

    /// Keeps a request that is to be served again once `need` is true.
    pub fn hold(&mut self, id: RequestId, due: Option<Mono>, need: Need) {
        self.need(need, id);
        self.keep(id, due, Wait::Held(need.log()));
    }

    /// Queues the outcome of a request for its session.
    pub fn respond(&mut self, id: RequestId, reply: Reply) {
        self.replies.push((id, reply));
    }

    /// Encodes and queues a response, and counts its errors.
    pub fn respond_with(&mut self, call: Call, response: &Response) {
        response.count_errors(call, &mut self.errors);
        self.respond(call.id, response.reply(call));
    }

    /// Queues a reply that was encoded from `response` and parts without errors.
    pub(crate) fn respond_encoded(&mut self, call: Call, response: &Response, reply: Reply) {
        response.count_errors(call, &mut self.errors);
        self.respond(call.id, reply);
    }

    /// The errors in all responses so far.
    pub fn errors(&self) -> &Errors {
        &self.errors
    }

    /// Responds to a request whose outcome this node will never learn.
    pub fn respond_deposed(&mut self, call: Call, mut response: Response) {
        match response.depose() {
            true => self.respond_with(call, &response),
            false => {
                self.respond(call.id, Reply::Close("another node leads the partition now".into()))
            }
        }
    }

    /// The responses that are ready to be sent.
    pub fn replies_mut(&mut self) -> &mut [(RequestId, Reply)] {
        &mut self.replies
    }

    /// Takes the responses that are ready to be sent.
    pub fn take_replies(&mut self) -> std::vec::Drain<'_, (RequestId, Reply)> {
        let () = mutant!(N01, (), sordini_mutant::shuffle(&mut self.replies));
        self.replies.drain(..)
    }

    /// Whether any response waits, or is ready and not yet taken.
    pub fn owes_responses(&self) -> bool {
        self.has_answers() || !self.replies.is_empty()
    }

    /// Has a stalled or held request served again because it has timed out.
    pub fn stop_holding(&mut self, conn: ConnId) {
        self.timed_out.push(conn);
    }

    /// Takes the connections whose stalled or held request has timed out.
    pub fn take_timed_out(&mut self) -> Vec<ConnId> {
        std::mem::take(&mut self.timed_out)
    }

    /// The controller has committed the metadata up to `end`, and waits for the others until `due`.
    pub fn begin_propagation(&mut self, end: Offset, due: Mono) {
        self.propagating.push_back((end, due));
    }

    /// Every live node has applied the metadata up to `applied`.
    pub fn advance_propagation(&mut self, applied: Offset, now: Mono) {
        let is_over = |(end, due): &mut (Offset, Mono)| *end <= applied || *due <= now;
        while let Some((end, _)) = self.propagating.pop_front_if(is_over) {
            self.propagated = self.propagated.max(end);
        }
        self.spread(self.propagated);
    }

    /// This node is no longer the controller. Whatever still waits for propagation is committed.
    pub fn end_propagation(&mut self) {
        self.propagating.clear();
        self.spread(Offset(u64::MAX));
    }

    /// Whether [`Need::Spread`] holds for `end`, where the metadata are `committed` so far.
    pub fn is_propagated(&self, end: Offset, committed: Offset) -> bool {
        // What an earlier controller committed is not in the list.
        end <= self.propagated || self.propagating.is_empty() && end <= committed
    }

    /// Takes the connections whose held request is to be served again.
    pub fn again(&mut self) -> Vec<ConnId> {
        std::mem::take(&mut self.again)
    }

    fn need(&mut self, need: Need, id: RequestId) {
        match need {
            Need::Nothing => unreachable!("only unmet needs are kept"),
            Need::Committed { log, end, .. } => {
                let ends = &mut self.logs.or_default(log).ends;
                // Nearly always the end of the log as it is now, which is the last.
                let behind = ends.iter().rev().take_while(|(other, _)| *other > end).count();
                ends.insert(ends.len() - behind, (end, id));
            }
            Need::Copied { log, .. } | Need::Received { log, .. } => {
                self.logs.or_default(log).copies.push((need, id));
            }
            Need::Started { log, start, .. } => {
                self.logs.or_default(log).starts.push((start, id));
            }
            Need::Led { log, round, .. } => {
                self.logs.or_default(log).rounds.push((round, id));
            }
            Need::Told { log } => self.logs.or_default(log).told.push(id),
            Need::Spread { end } => self.spreads.push((end, id)),
        }
    }

    /// Keeps a request of another kind.
    pub fn keep(&mut self, id: RequestId, due: Option<Mono>, wait: Wait) {
        if let Some(due) = due {
            self.due.insert((due, id));
        }
        match &wait {
            Wait::Fetch(fetch) => {
                for log in fetch.watches() {
                    self.logs.or_default(log).watching.insert(id);
                }
            }
            Wait::Stalled(scarce) => self.stalled[*scarce as usize].push_back(id),
            _ => {}
        }
        let before = self.waits.insert(id, (due, wait));
        assert!(before.is_none(), "request {id:?} waits already");
    }

    /// Takes a request out, with everything that would wake it. Needs that were not met stay noted
    /// until their position comes, and then find nobody.
    pub fn take(&mut self, id: RequestId) -> Option<Wait> {
        let (due, mut wait) = self.waits.remove(&id)?;
        if let Some(due) = due {
            self.due.remove(&(due, id));
        }
        match &mut wait {
            Wait::Answer { answer, deposed, .. } => {
                self.answers -= 1;
                if !deposed.is_empty() {
                    answer.depose_logs(deposed);
                }
            }
            Wait::Fetch(fetch) => {
                for log in fetch.watches() {
                    if let Some(OfLog { watching, .. }) = self.logs.get_mut(&log) {
                        mutant!(
                            B30,
                            {
                                watching.remove(&id);
                            },
                            watching.clear()
                        );
                    }
                }
                self.moved.remove(&id);
            }
            Wait::Lookup(_) | Wait::Members | Wait::Produce(_) => {}
            Wait::Stalled(scarce) => {
                // Nearly always the first of what may be thousands.
                let stalled = &mut self.stalled[*scarce as usize];
                if let Some(at) = stalled.iter().position(|other| *other == id) {
                    stalled.remove(at);
                }
            }
            // It comes again under the same number, and must not be taken for what it was.
            Wait::Held(log) => {
                if let Some(of_log) = self.logs.get_mut(log) {
                    of_log.ends.retain(|(_, other)| *other != id);
                    of_log.told.retain(|other| *other != id);
                }
            }
        }
        Some(wait)
    }

    /// Whether a request waits.
    pub(crate) fn has(&self, id: RequestId) -> bool {
        self.waits.contains_key(&id)
    }

    /// A request that waits, to be looked at or changed.
    pub fn get_mut(&mut self, id: RequestId) -> Option<&mut Wait> {
        self.waits.get_mut(&id).map(|(_, wait)| wait)
    }

    /// A log is committed up to `end`. Takes out the answers that lack nothing any more, in the order
    /// of their ends; fetches that watch the log look again.
    pub fn committed(&mut self, log: LogId, end: Offset) {
        self.moved_logs.add(log);
        let Some(of_log) = self.logs.get_mut(&log) else { return };
        self.moved.extend(&of_log.watching);
        while let Some((_, id)) =
            self.logs.get_mut(&log).and_then(|l| l.ends.pop_front_if(|(need, _)| *need <= end))
        {
            self.met(id);
        }
    }

    /// The replicas of a log may have progressed. Releases the responses whose needs all hold.
    pub fn copied(&mut self, log: LogId, holds: impl Fn(Need) -> bool) {
        self.moved_logs.for_messages.push(log);
        let Some(of_log) = self.logs.get_mut(&log) else { return };
        let met: Vec<_> = of_log.copies.extract_if(.., |(need, _)| holds(*need)).collect();
        met.into_iter().for_each(|(_, id)| self.met(id));
    }

    /// More can be said of a log than before: fetches that watch it look again.
    pub fn look_again(&mut self, log: LogId) {
        self.moved_logs.for_shares.push(log);
        let watching = self.logs.get(&log).map(|of_log| &of_log.watching);
        self.moved.extend(watching.into_iter().flatten());
    }

    /// Has all fetches of a log evaluated again, also those that found it idle.
    pub(crate) fn wake_fetches(&mut self, log: LogId) {
        self.moved_logs.for_sessions.push(log);
        let watching = self.logs.get(&log).map(|of_log| &of_log.watching);
        self.moved.extend(watching.into_iter().flatten());
    }

    /// The fetches that wait for data, and that nothing is about to wake.
    pub(crate) fn sleeping_fetches(&self) -> impl Iterator<Item = &Fetch> {
        let is_settled = self.moved_logs.for_sessions.is_empty();
        self.waits.iter().filter_map(move |(id, (_, wait))| {
            let Wait::Fetch(fetch) = wait else { return None };
            (is_settled && fetch.outstanding == 0 && !self.moved.contains(id)).then_some(&**fetch)
        })
    }

    /// A log starts at `start` durably. Takes out the answers that lack nothing any more.
    pub fn started(&mut self, log: LogId, start: Offset) {
        self.moved_logs.add(log);
        let Some(of_log) = self.logs.get_mut(&log) else { return };
        let met: Vec<_> = of_log.starts.extract_if(.., |(need, _)| *need <= start).collect();
        met.into_iter().for_each(|(_, id)| self.met(id));
    }

    /// A majority has confirmed the leader of a log. Takes out the answers that lack nothing any
    /// more.
    pub fn led(&mut self, log: LogId, round: u64) {
        self.moved_logs.for_messages.push(log);
        let Some(of_log) = self.logs.get_mut(&log) else { return };
        let met: Vec<_> = of_log.rounds.extract_if(.., |(need, _)| *need <= round).collect();
        met.into_iter().for_each(|(_, id)| self.met(id));
    }

    /// Every node knows the metadata up to `end`. Takes out the answers that lack nothing any more.
    fn spread(&mut self, end: Offset) {
        self.moved_logs.for_messages.push(LogId::METADATA);
        let met: Vec<_> = self.spreads.extract_if(.., |(need, _)| *need <= end).collect();
        met.into_iter().for_each(|(_, id)| self.met(id));
    }

    /// A coordinator has said something of a transaction that wants to write to the log.
    pub fn told(&mut self, log: LogId) {
        let told = self.logs.get_mut(&log).map(|of_log| std::mem::take(&mut of_log.told));
        for id in told.into_iter().flatten() {
            self.goes_on(id);
        }
    }

    /// Has a request that was held come again, if it is one.
    fn goes_on(&mut self, id: RequestId) -> bool {
        let is_held = matches!(self.get_mut(id), Some(Wait::Held(_)));
        if is_held {
            self.take(id);
            self.again.push(id.conn);
        }
        is_held
    }

    /// One need of an answer is true, or is waited for no longer.
    fn met(&mut self, id: RequestId) {
        if self.goes_on(id) {
            return;
        }
        // It may have left, as its time was up or its connection went.
        let Some(Wait::Answer { missing, .. }) = self.get_mut(id) else { return };
        *missing -= 1;
        if *missing == 0
            && let Some(Wait::Answer { call, answer, .. }) = self.take(id)
        {
            self.respond_with(call, &answer);
        }
    }

    /// A log is deleted, which `instead` makes final: whoever needed something of the log needs that
    /// now, and nothing that was acknowledged can come back without its log. Fetches look again.
    pub fn deleted(&mut self, log: LogId, instead: Need) {
        self.moved_logs.add(log);
        let Some(of_log) = self.logs.remove(&log) else { return };
        self.moved.extend(&of_log.watching);
        for id in of_log.into_answers() {
            if !self.goes_on(id) {
                self.need(instead, id);
            }
        }
    }

    /// This node no longer leads a log. Takes out the responses that needed something of it, except
    /// those that go on waiting for their other partitions.
    pub fn deposed(&mut self, log: LogId) {
        self.moved_logs.add(log);
        self.has_deposed = true;
        let of_log = self.logs.remove(&log).unwrap_or_default();
        self.moved.extend(&of_log.watching);
        for id in of_log.into_answers() {
            if self.goes_on(id) {
                continue;
            }
            let Some(Wait::Answer { answer, deposed, .. }) = self.get_mut(id) else { continue };
            if answer.is_by_log() {
                deposed.insert(log);
                self.met(id);
            } else if let Some(Wait::Answer { call, answer, .. }) = self.take(id) {
                self.respond_deposed(call, answer);
            }
        }
    }

    /// Takes out the lookups whose needs have become void since the last call.
    pub(crate) fn take_deposed_lookups(&mut self, is_void: impl Fn(&Needs) -> bool) -> Vec<Lookup> {
        if !std::mem::take(&mut self.has_deposed) {
            return Vec::new();
        }
        let void = self.checked_lookups().filter(|lookup| is_void(&lookup.shape.needs));
        let ids: Vec<RequestId> = void.map(|lookup| lookup.answers.call.id).collect();
        let take = |id| match self.take(id) {
            Some(Wait::Lookup(lookup)) => *lookup,
            wait => unreachable!("{id:?} was a lookup, and is {wait:?}"),
        };
        ids.into_iter().map(take).collect()
    }

    /// The waiting lookups, unless they are about to be checked for an ended leadership.
    pub(crate) fn checked_lookups(&self) -> impl Iterator<Item = &Lookup> {
        self.waits.values().filter_map(|(_, wait)| match wait {
            Wait::Lookup(lookup) if !self.has_deposed => Some(&**lookup),
            _ => None,
        })
    }

    /// Has the requests that wait for room or workers served again: they may be for another node.
    pub fn retry_stalled(&mut self) {
        for id in std::mem::take(&mut self.stalled).into_iter().flatten() {
            self.take(id);
            self.again.push(id.conn);
        }
    }

    /// Whether a response waits for something of this log.
    pub fn has_answers_for(&self, log: LogId) -> bool {
        let Some(OfLog { ends, copies, starts, rounds, .. }) = self.logs.get(&log) else {
            return false;
        };
        let at_offsets = ends.iter().chain(starts).map(|(_, id)| id);
        let others = copies.iter().map(|(_, id)| id).chain(rounds.iter().map(|(_, id)| id));
        let is_answer = |id| matches!(self.waits.get(id), Some((_, Wait::Answer { .. })));
        at_offsets.chain(others).any(is_answer)
    }

    /// The logs that have moved.
    pub fn moved_logs(&mut self) -> &mut MovedLogs {
        &mut self.moved_logs
    }

    /// Has a fetch evaluated again, if it waits for data.
    pub fn wake_fetch(&mut self, id: RequestId) {
        if matches!(self.get_mut(id), Some(Wait::Fetch(fetch)) if fetch.outstanding == 0) {
            self.moved.insert(id);
        }
    }

    /// Takes the fetches to look at again.
    pub fn moved(&mut self) -> BTreeSet<RequestId> {
        std::mem::take(&mut self.moved)
    }

    /// The next request whose time has come.
    pub fn next_due(&self, now: Mono) -> Option<RequestId> {
        self.due.first().filter(|(due, _)| *due <= now).map(|(_, id)| *id)
    }

    /// When the next request's time comes.
    pub fn deadline(&self) -> Option<Mono> {
        self.due.first().map(|(due, _)| *due)
    }

    /// All fetches that wait for more data.
    pub fn idle_fetches(&self) -> Vec<RequestId> {
        let idle = |wait: &Wait| matches!(wait, Wait::Fetch(fetch) if fetch.outstanding == 0);
        self.waits.iter().filter(|(_, (_, wait))| idle(wait)).map(|(id, _)| *id).collect()
    }

    /// The request that has waited longest for this.
    pub fn first_for(&self, scarce: Scarce) -> Option<RequestId> {
        self.stalled[scarce as usize].front().copied()
    }

    /// Puts a request back to the front of those that wait for this: it came first.
    pub fn stay_first(&mut self, scarce: Scarce, id: RequestId) {
        let stalled = &mut self.stalled[scarce as usize];
        if stalled.back() == Some(&id) {
            stalled.rotate_right(1);
        }
    }

    /// Whether a request of this connection, then its last one, waits to be served again.
    pub fn has_stalled(&self, conn: ConnId) -> bool {
        let last = self.waits.range(all_of(conn)).next_back();
        last.is_some_and(|(_, (_, wait))| matches!(wait, Wait::Stalled(_) | Wait::Held(_)))
    }

    /// Whether a request waits for room or for a worker.
    pub(crate) fn is_stalled(&self, id: RequestId) -> bool {
        matches!(self.waits.get(&id), Some((_, Wait::Stalled(_))))
    }

    /// A connection is gone, and with it all that waits there.
    pub fn forget(&mut self, conn: ConnId) {
        let gone: Vec<RequestId> = self.waits.range(all_of(conn)).map(|(id, _)| *id).collect();
        for id in gone {
            self.take(id);
        }
    }

    /// Whether an answer waits for something to be committed.
    pub fn has_answers(&self) -> bool {
        self.answers > 0
    }

    /// How many requests of each kind wait: answers, those whose batches are with workers included,
    /// fetches, lookups, those that were not taken, members, and
    /// those that wait for a log to move.
    pub fn count(&self) -> [usize; 6] {
        let mut count = [0; 6];
        for (_, wait) in self.waits.values() {
            count[match wait {
                Wait::Answer { .. } | Wait::Produce(_) => 0,
                Wait::Fetch(_) => 1,
                Wait::Lookup(_) => 2,
                Wait::Stalled(_) => 3,
                Wait::Members => 4,
                Wait::Held(_) => 5,
            }] += 1;
        }
        count
    }
}

/// Every request of a connection.
fn all_of(conn: ConnId) -> std::ops::RangeInclusive<RequestId> {
    RequestId { conn, seq: 0 }..=RequestId { conn, seq: u64::MAX }
}
