//! Replication throttles: Appends to a replica that is not in sync wait for a budget of bytes.
//!
//! Leaders push records, so they also enforce the rate of the receiving node. Those that copy to
//! the same node tell each other, and each takes an equal share. Budgets are refilled once per
//! tick, and a batch that exceeds one leaves a debt.

mod invariants;

use super::follower_reads::FollowerReads;
use super::partitions::Partitions;
use crate::config::broker::BrokerConfig;
use crate::config::lookup::Lookup;
use crate::config::throttle::{self, FOLLOWER_RATE, LEADER_RATE, MOVE_RATE};
use crate::metadata::{Metadata, Resource};
use crate::peers::Peers;
use crate::peers::frame::{Frame, Membership};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono, Offset};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Body, Follower, Message, ReplicaId, Span};
use std::collections::VecDeque;

/// An unused budget grows for at most this long, ms.
const BURST_MS: u64 = 250;
/// A leader keeps its share of a follower's rate for so many ticks after it last needed it.
const SHARE_TICKS: u64 = 5;
/// The same records are not sent again within so many ticks: that would waste the budget.
const REPEAT_TICKS: u64 = 10;
/// How often the rates that peers were started with are read, in ticks.
const RATES_TICKS: u64 = 10;
/// An idle flow is forgotten after so many ticks.
const IDLE_TICKS: u64 = 100;

/// One of the rates that an Append may count against.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Limit {
    Leader,
    Follower(NodeId),
    MovesOut,
    MovesIn(NodeId),
    /// The same for the balancer's own copies, whatever operators set or delete.
    BalanceOut,
    BalanceIn(NodeId),
}

impl Limit {
    fn receiver(self) -> Option<NodeId> {
        match self {
            Limit::Follower(node) | Limit::MovesIn(node) | Limit::BalanceIn(node) => Some(node),
            Limit::Leader | Limit::MovesOut | Limit::BalanceOut => None,
        }
    }
}

/// The throttled Appends to one replica.
#[derive(Clone, Debug, Default)]
struct Flow {
    /// The latest one, if it waits for its budgets.
    held: Option<Message>,
    /// What was taken from the budgets for the one that is being read.
    reserved: Option<(u32, Vec<Limit>)>,
    /// The first offset of the last one that was sent, and its tick.
    sent: Option<(u64, u64)>,
    /// The end of the first one that reached the high watermark.
    level: Option<u64>,
    used_at: u64,
}

/// The throttles of the logs that this node leads.
#[derive(Clone, Debug, Default)]
pub(crate) struct Throttle {
    /// The end of the metadata from which the rates were read.
    seen: Offset,
    /// Bytes per second; empty without any throttle.
    rates: BTreeMap<Limit, u64>,
    budgets: BTreeMap<Limit, i64>,
    refilled_at: Mono,
    flows: BTreeMap<(LogId, ReplicaId), Flow>,
    /// The flows with a held Append, longest waiting first.
    queue: VecDeque<(LogId, ReplicaId)>,
    /// The nodes that this one has had throttled records for since the last tick.
    receivers: BTreeSet<NodeId>,
    /// By receiver and other leader, the tick in which that last said the same.
    rivals: BTreeMap<(NodeId, NodeId), u64>,
    /// By this factor the balancer's copies are accelerated.
    pub(super) boost: u64,
}

impl Throttle {
    fn read_rates(&mut self, metadata: &Metadata, config: &BrokerConfig, peers: &Peers) {
        let lookup = Lookup { metadata, config };
        let own = |key| throttle::rate(lookup.broker(key)?.0);
        let moves = own(MOVE_RATE);
        let mut rates = vec![(Limit::Leader, own(LEADER_RATE)), (Limit::MovesOut, moves)];
        let changing = metadata.changing_partitions();
        if metadata.has_balancer() && !(changing.queued.is_empty() && changing.running.is_empty()) {
            let rate = Some(lookup.number("balance.throttled.rate") as u64);
            let limits = peers.nodes().map(Limit::BalanceIn).chain([Limit::BalanceOut]);
            rates.extend(limits.map(|limit| (limit, rate)));
        }
        for node in peers.nodes() {
            let set = |of| metadata.configs(&Resource::broker(of)).get(FOLLOWER_RATE);
            let rate = match set(Some(node)).or(set(None)) {
                Some(dynamic) => throttle::rate(dynamic),
                None => peers.profile(node).and_then(|profile| profile.follower_rate),
            };
            rates.extend([(Limit::Follower(node), rate), (Limit::MovesIn(node), moves)]);
        }
        self.rates = rates.into_iter().filter_map(|(limit, rate)| Some((limit, rate?))).collect();
        self.budgets.retain(|limit, _| self.rates.contains_key(limit));
        self.seen = metadata.end();
    }

    fn refill(&mut self, now: Mono) {
        let ms = now.ms_since(std::mem::replace(&mut self.refilled_at, now)).min(BURST_MS);
        for (limit, rate) in &self.rates {
            let rivals = self.rivals.keys().filter(|(to, _)| Some(*to) == limit.receiver()).count();
            let is_boosted = matches!(limit, Limit::BalanceOut | Limit::BalanceIn(_));
            let rate = rate.saturating_mul(if is_boosted { self.boost.max(1) } else { 1 });
            let share = |ms| (rate.saturating_mul(ms).div_ceil(1000) / (1 + rivals as u64)) as i64;
            let budget = self.budgets.entry(*limit).or_default();
            *budget = budget.saturating_add(share(ms)).min(share(BURST_MS));
        }
    }

    fn charge(&mut self, limits: &[Limit], bytes: i64) {
        for limit in limits {
            self.budgets.entry(*limit).and_modify(|budget| *budget -= bytes);
        }
    }

    /// The limits on what this leader sends to a replica. A voter has none while it is in sync, or
    /// while commits wait for it.
    fn limits(
        &self,
        partitions: &Partitions,
        metadata: &Metadata,
        log: LogId,
        to: ReplicaId,
    ) -> Vec<Limit> {
        if self.rates.is_empty() || log == LogId::METADATA {
            return Vec::new();
        }
        let partition = partitions.at(log);
        let replica = &partition.replicated.replica;
        let members = &replica.hard().configuration;
        let is_in_sync = |id| {
            id == replica.me() || partition.leadership().is_some_and(|l| l.isr.since(id).is_some())
        };
        let is_voter = members.is_voter(to);
        if is_voter
            && (is_in_sync(to) || !members.incoming.is_empty() || !members.is_quorum(is_in_sync))
        {
            return Vec::new();
        }
        let (config, index) = (&partition.config, partition.index);
        let known = metadata.topic_by_id(partition.topic).and_then(|t| t.partition(index));
        let is_move = !is_voter && known.is_some_and(|known| !known.target.is_empty());
        let is_balancing = is_move && metadata.balance().reason(log).goal().is_some();
        let all = [
            (Limit::Leader, config.throttled_leaders.contains(index, replica.me().node)),
            (Limit::Follower(to.node), config.throttled_followers.contains(index, to.node)),
            // An operator's throttle must not hold up a repair.
            (Limit::MovesOut, is_move && !is_balancing),
            (Limit::MovesIn(to.node), is_move && !is_balancing),
            (Limit::BalanceOut, is_balancing),
            (Limit::BalanceIn(to.node), is_balancing),
        ];
        let applies = |(limit, is): &(Limit, bool)| *is && self.rates.contains_key(limit);
        all.into_iter().filter(applies).map(|(limit, _)| limit).collect()
    }

    /// How many of `bytes_max` an Append may carry in tick `now`. If none, it is sent later or
    /// repeated.
    pub(super) fn allowance(
        &mut self,
        partitions: &Partitions,
        metadata: &Metadata,
        now: u64,
        (log, to): (LogId, ReplicaId),
        (message, span): (Message, Span),
        bytes_max: u32,
    ) -> Option<u32> {
        let limits = self.limits(partitions, metadata, log, to);
        if limits.is_empty() {
            return Some(bytes_max);
        }
        self.receivers.extend(limits.iter().filter_map(|limit| limit.receiver()));
        let budgets = limits.iter().map(|limit| self.budgets.get(limit).copied().unwrap_or(0));
        let bytes = budgets.fold(i64::from(bytes_max), i64::min);
        let flow = self.flows.entry((log, to)).or_default();
        flow.used_at = now;
        let is_repeat = |(from, at)| from == span.from && now - at < REPEAT_TICKS;
        if flow.reserved.is_some() || flow.sent.is_some_and(is_repeat) {
            return None;
        }
        if bytes <= 0 || flow.held.is_some() {
            if flow.held.replace(message).is_none() {
                self.queue.push_back((log, to));
            }
            return None;
        }
        flow.reserved = Some((bytes as u32, limits.clone()));
        self.charge(&limits, bytes);
        Some(bytes as u32)
    }

    /// An Append with records leaves: settles what was reserved for it.
    pub(super) fn count_sent(
        &mut self,
        partitions: &Partitions,
        now: u64,
        (log, to): (LogId, ReplicaId),
        span: Span,
        bytes: usize,
    ) {
        let Some(flow) = self.flows.get_mut(&(log, to)) else { return };
        let Some((reserved, limits)) = flow.reserved.take() else { return };
        flow.sent = Some((span.from, now));
        let committed = partitions.get(&log).map(|partition| partition.high_watermark().0);
        if Some(span.to) >= committed {
            flow.level.get_or_insert(span.to);
        }
        self.charge(&limits, bytes as i64 - i64::from(reserved));
    }

    /// Whether a learner has outrun its throttle, if it has one. As a voter it has none.
    pub fn has_caught_up(
        &self,
        partitions: &Partitions,
        metadata: &Metadata,
        log: LogId,
        follower: &Follower,
    ) -> bool {
        let level = self.flows.get(&(log, follower.id)).and_then(|flow| flow.level);
        let goal = level.unwrap_or(partitions.at(log).high_watermark().0);
        follower.ack.held >= Some(goal)
            || self.limits(partitions, metadata, log, follower.id).is_empty()
    }

    /// Whether an Append to a replica waits for its budgets.
    pub(super) fn holds(&self, log: LogId, to: ReplicaId) -> bool {
        self.flows.get(&(log, to)).is_some_and(|flow| flow.held.is_some())
    }

    /// Another leader has throttled records for these nodes.
    pub fn on_throttling(&mut self, now: u64, leader: NodeId, receivers: Vec<NodeId>) {
        self.rivals.extend(receivers.into_iter().map(|to| ((to, leader), now)));
    }

    /// Refills the budgets. Returns the flows with a held Append, longest waiting first.
    pub(super) fn tick(
        &mut self,
        metadata: &Metadata,
        config: &BrokerConfig,
        peers: &Peers,
        reads: &FollowerReads,
        (mono, now): (Mono, u64),
    ) -> VecDeque<(LogId, ReplicaId)> {
        if self.seen != metadata.end() || now.is_multiple_of(RATES_TICKS) {
            self.read_rates(metadata, config, peers);
        }
        self.rivals.retain(|_, at| now - *at <= SHARE_TICKS);
        self.refill(mono);
        let mut unused = Vec::new();
        self.flows.retain(|key, flow| {
            unused.extend(flow.reserved.take_if(|_| !reads.has(*key)));
            flow.held.is_some() || now - flow.used_at < IDLE_TICKS
        });
        unused.iter().for_each(|(bytes, limits)| self.charge(limits, -i64::from(*bytes)));
        std::mem::take(&mut self.queue)
    }

    /// Takes the held Append of a flow, if the leader would still send it.
    pub(super) fn take_held(
        &mut self,
        partitions: &Partitions,
        (log, to): (LogId, ReplicaId),
    ) -> Option<Message> {
        let held = self.flows.get_mut(&(log, to))?.held.take();
        held.filter(|message| is_still_due(partitions, log, to, message))
    }

    /// Tells the other leaders with which of the followers' rates this one competes.
    pub(super) fn announce_receivers(&mut self, peers: &mut Peers) {
        if !self.receivers.is_empty() {
            let receivers = std::mem::take(&mut self.receivers).into_iter().collect();
            peers.say_all(&Frame::Membership(Membership::Throttling(receivers)));
        }
    }
}

/// Whether a held Append is still what the leader would send.
pub(super) fn is_still_due(
    partitions: &Partitions,
    log: LogId,
    to: ReplicaId,
    message: &Message,
) -> bool {
    let (Some(partition), Body::Append(append)) = (partitions.get(&log), &message.body) else {
        return false;
    };
    let replica = &partition.replicated.replica;
    let is_next =
        |f: &Follower| f.id == to && f.next.max(replica.log().start()) == append.span.from;
    replica.speaks() && replica.epoch() == message.epoch && replica.followers().iter().any(is_next)
}
