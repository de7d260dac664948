//! Leadership transfer: away from a node that is stopping, impaired or badly connected, and back to
//! the preferred replica.
//!
//! The leader pauses appends until the target has its whole log and every waiting response has
//! left. Then it steps down and has the target stand at once. Produce requests are held meanwhile,
//! and are told the new leader. If the target does not catch up in time, the leader goes on.

use super::{Node, Stage, TurnContext};
use crate::base::Condition;
use crate::partition::replica::TICK_MS;
use crate::peers::frame::Frame;
use sordini_log::{LogId, Mono};
use sordini_marks::Mark;
use sordini_raft::NodeId;
use sordini_raft::consensus::{Cause, Follower, ReplicaId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// How long each of the two phases may take with fast disks, ms.
const PHASE_MS: u64 = 500;
/// Pause after a transfer has timed out, ms: a necessary one, and one to the preferred replica.
const RETRY_MS: u64 = 1000;
const RETRY_PREFERRED_MS: u64 = 10_000;
/// How long a shutdown waits for its transfers, ms.
const STOP_MS: u64 = 10_000;
/// Transfers under way at a time.
const ACTIVE_MAX: usize = 200;
/// Transfers to preferred replicas that begin in one tick.
const PREFERRED_PER_TICK: usize = 200;
/// A preferred replica behind a slower link would slow down every commit.
const PREFERRED_ROUND_TRIP_TICKS: u16 = 4;
/// A node is chosen for its links after so many healthy ticks: it may be in a crash loop.
const STEADY_TICKS: u32 = 30;
/// How often preferred replicas are looked for if no interval is set, ms.
const REBALANCE_MS: u64 = 1000;

/// The transfers of this node's leaderships.
#[derive(Clone, Debug, Default)]
pub struct Transfers {
    active: BTreeMap<LogId, Transfer>,
    /// Logs that are to be transferred as soon as possible.
    urgent: VecDeque<LogId>,
    /// Logs that are to go to their preferred replica, and whether an operator asked for it.
    preferred: VecDeque<(LogId, bool)>,
    /// Logs that this node may be leading in place of their preferred replica.
    pub(super) displaced: BTreeSet<LogId>,
    /// Logs whose last transfer timed out, and when the next may begin.
    retry_at: BTreeMap<LogId, Mono>,
    rebalance_at: Option<Mono>,
    /// When a shutdown stops waiting for transfers.
    stop_at: Option<Mono>,
}

#[derive(Clone, Copy, Debug)]
struct Transfer {
    to: ReplicaId,
    epoch: u32,
    /// False while the target catches up, true while it is elected.
    has_resigned: bool,
    is_urgent: bool,
    due: Mono,
}

impl Transfers {
    /// Whether a log is being transferred. It takes no new requests then.
    pub fn has(&self, log: LogId) -> bool {
        self.active.contains_key(&log)
    }

    /// Whether any is.
    pub fn is_active(&self) -> bool {
        !self.active.is_empty()
    }

    /// Whether the node is giving up its leaderships in order to stop.
    pub fn is_stopping(&self) -> bool {
        self.stop_at.is_some()
    }
}

impl Node {
    /// Begins an orderly shutdown, in a cluster by transferring all leaderships.
    pub fn shut_down(&mut self, ctx: &mut TurnContext<'_>) {
        if !self.is_clustered() || self.stage != Stage::Serving || !self.config.controlled_shutdown
        {
            return self.drain(ctx);
        }
        self.cluster.transfers.stop_at.get_or_insert(ctx.now.mono.after_ms(STOP_MS));
        self.cluster.transfers.retry_at.clear();
        // Peers must know at once that they should not transfer anything here.
        self.cluster.tick_at = ctx.now.mono;
        self.cluster_tick(ctx);
    }

    /// Has the leader of a log transfer it to the preferred replica.
    pub fn request_preferred(&mut self, log: LogId) {
        match self.leader_of(log) {
            Some((node, _)) if node != self.me() => self.peers.route(node, Frame::Elect { log }),
            _ => self.elect_preferred(log),
        }
    }

    pub(super) fn elect_preferred(&mut self, log: LogId) {
        let is_queued = self.cluster.transfers.preferred.len() >= self.partitions.len();
        if self.leads(log) && log != LogId::METADATA && !is_queued {
            self.cluster.transfers.preferred.push_back((log, true));
        }
    }

    /// Finds the leaderships that should move.
    pub(super) fn transfers_tick(&mut self, ctx: &mut TurnContext<'_>) {
        let now = ctx.now.mono;
        self.cluster.transfers.retry_at.retain(|_, at| *at > now);
        if self.cluster.transfers.urgent.is_empty() {
            self.cluster.transfers.urgent = self.unsuited_logs();
        }
        let interval_ms = self.config.rebalance_interval_ms.unwrap_or(REBALANCE_MS);
        let transfers = &mut self.cluster.transfers;
        let due = *transfers.rebalance_at.get_or_insert(now.after_ms(interval_ms));
        if self.config.rebalances_leaders && due <= now && transfers.preferred.is_empty() {
            transfers.rebalance_at = Some(now.after_ms(interval_ms));
            let mut displaced = std::mem::take(&mut transfers.displaced);
            displaced.retain(|log| self.preferred_replica(*log).is_some());
            let ready =
                displaced.iter().filter(|log| self.preferred_target(now, **log, false).is_some());
            self.cluster.transfers.preferred = ready.map(|log| (*log, false)).collect();
            self.cluster.transfers.displaced = displaced;
        }
        let room = ACTIVE_MAX.saturating_sub(self.cluster.transfers.active.len());
        for _ in 0..PREFERRED_PER_TICK.min(room) {
            let Some((log, is_asked)) = self.cluster.transfers.preferred.pop_front() else { break };
            if let Some(to) = self.preferred_target(now, log, is_asked) {
                self.begin_transfer(now, log, to, false);
            }
        }
    }

    /// The logs that this node leads and another one should.
    fn unsuited_logs(&self) -> VecDeque<LogId> {
        let is_well = self.cluster.health.condition == Condition::Healthy;
        let has_successor = |log: &LogId| self.successor(*log).is_some();
        match is_well && !self.is_partially_connected() {
            true => self.cluster.changing.leaving().filter(has_successor).collect(),
            false => self.partitions.keys().copied().filter(has_successor).collect(),
        }
    }

    /// Whether this node has lacked working links to a quorum of a log for a while.
    pub(super) fn lacks_links(&self, log: LogId) -> bool {
        self.is_partially_connected() && !self.reaches_quorum(self.me(), log)
    }

    /// Whether the link between two nodes is up, as `from` sees it.
    fn is_link_up(&self, from: NodeId, to: NodeId) -> bool {
        match from == self.me() {
            _ if from == to => true,
            true => self.peers.is_linked(to),
            // A release that reports no links is taken to have those that this node has.
            false if self.predates_queries(from) => to == self.me() || self.peers.is_linked(to),
            false => self.peers.reaches(from, to),
        }
    }

    fn reaches_quorum(&self, from: NodeId, log: LogId) -> bool {
        let members = &self.partition(log).replicated.replica.hard().configuration;
        // A follower that catches up fills its link, so the queue counts for the quorum only.
        let is_timely =
            |to| from == to || self.predates_queries(from) || self.peers.carries(from, to);
        members.is_quorum(|id| self.is_link_up(from, id.node) && is_timely(id.node))
    }

    /// How many members of a log a node is linked with.
    fn reach(&self, from: NodeId, log: LogId) -> usize {
        let members = self.partition(log).replicated.replica.hard().configuration.members();
        members.iter().filter(|id| self.is_link_up(from, id.node)).count()
    }

    /// The followers of a log that could lead it well.
    fn candidates(&self, log: LogId) -> impl DoubleEndedIterator<Item = &Follower> {
        let replica = &self.partition(log).replicated.replica;
        replica.followers().iter().filter(move |follower| {
            let (id, members) = (follower.id, &replica.hard().configuration);
            let stays =
                if members.incoming.is_empty() { &members.voters } else { &members.incoming };
            stays.contains(&id)
                && self.is_present(id)
                && self.peers.condition(id.node).is_some_and(|c| Node::suits(c, log))
                && self.reaches_quorum(id.node, log)
        })
    }

    fn in_sync_since(&self, log: LogId, id: ReplicaId) -> Option<Mono> {
        self.partition(log).leadership()?.isr.since(id).filter(|_| self.peers.is_linked(id.node))
    }

    /// The replica that should take over a log which this node leads and should not, and whether
    /// there is no point in waiting for it to catch up.
    fn successor(&self, log: LogId) -> Option<(ReplicaId, bool)> {
        let replica = &self.partitions.get(&log)?.replicated.replica;
        if replica.standing().leader != Some(replica.me()) {
            return None;
        }
        let (condition, members) = (self.cluster.health.condition, &replica.hard().configuration);
        let is_removed =
            !members.is_voter(replica.me()) && replica.settled() == Some(members.version);
        let must_go = is_removed || !Node::suits(condition, log);
        let reach = self.is_partially_connected().then(|| self.reach(self.me(), log));
        let rank = |f: &&Follower| {
            let place = members.voters.iter().position(|id| *id == f.id).unwrap_or(usize::MAX);
            let has_committed = f.ack.held >= Some(replica.high_watermark());
            (has_committed, self.reach(f.id.node, log), std::cmp::Reverse(place))
        };
        let in_sync = self.candidates(log).filter(|f| self.in_sync_since(log, f.id).is_some());
        let is_better = |f: &&Follower| {
            let is_steady = self.peers.healthy_ticks(f.id.node) >= STEADY_TICKS;
            must_go || is_steady && reach.is_some_and(|own| own < self.reach(f.id.node, log))
        };
        let graceful = in_sync.filter(is_better).max_by_key(rank);
        match graceful.filter(|_| !self.lacks_links(log)) {
            Some(follower) => Some((follower.id, false)),
            None => self.forced_successor(log).map(|id| (id, true)),
        }
    }

    /// Where this leader cannot replicate: the follower that the others can elect without it.
    fn forced_successor(&self, log: LogId) -> Option<ReplicaId> {
        let is_stalled = self.cluster.health.condition == Condition::Stalled;
        if !is_stalled && !self.lacks_links(log) {
            return None;
        }
        let members = &self.partition(log).replicated.replica.hard().configuration;
        let can_win = |follower: &&Follower| {
            members.is_quorum(|id| {
                let is_well = self.peers.condition(id.node).is_none_or(|c| !c.is_impaired());
                id.node != self.me() && is_well && self.is_link_up(follower.id.node, id.node)
            })
        };
        // A follower that this leader could not verify has still said where its log ends.
        let best = self.candidates(log).filter(can_win).max_by_key(|f| (f.ack.held, f.next));
        best.map(|follower| follower.id)
    }

    /// The preferred replica of a partition that this node leads in its place.
    fn preferred_replica(&self, log: LogId) -> Option<ReplicaId> {
        let partition = self.partitions.get(&log).filter(|p| p.leads().is_some())?;
        let replica = &partition.replicated.replica;
        let first = replica.hard().configuration.voters.first().copied();
        first.filter(|id| *id != replica.me() && log != LogId::METADATA)
    }

    /// The same, once clients have had time to reconnect to its node or an operator asks for it.
    fn preferred_target(&self, now: Mono, log: LogId, is_asked: bool) -> Option<ReplicaId> {
        let id = self.preferred_replica(log)?;
        let wait_ms = if is_asked { 0 } else { self.limits.preferred_wait_ms };
        let is_ready = now.ms_since(self.in_sync_since(log, id)?) >= wait_ms / 5
            && u64::from(self.peers.healthy_ticks(id.node)) * TICK_MS >= wait_ms
            && (is_asked || self.peers.round_trip(id.node) <= PREFERRED_ROUND_TRIP_TICKS)
            && self.candidates(log).any(|follower| follower.id == id)
            && self.reach(id.node, log) >= self.reach(self.me(), log);
        is_ready.then_some(id)
    }

    fn phase_due(&self, now: Mono, to: ReplicaId) -> Mono {
        let slow_ticks = 4 * self.cluster.health.sync_ticks
            + 2 * self.peers.round_trip(to.node)
            + self.peers.margin();
        now.after_ms(PHASE_MS + u64::from(slow_ticks) * TICK_MS)
    }

    fn begin_transfer(&mut self, now: Mono, log: LogId, to: ReplicaId, is_urgent: bool) -> bool {
        let (epoch, due) = (self.partition(log).epoch().0, self.phase_due(now, to));
        let transfers = &mut self.cluster.transfers;
        if transfers.has(log) || transfers.retry_at.contains_key(&log) {
            return false;
        }
        transfers.active.insert(log, Transfer { to, epoch, has_resigned: false, is_urgent, due });
        self.cluster.wakeful.wake(log);
        true
    }

    /// End of a turn: transfers begin, advance and end.
    pub(super) fn advance_transfers(&mut self, ctx: &mut TurnContext<'_>) {
        let now = ctx.now.mono;
        while self.cluster.transfers.active.len() < ACTIVE_MAX
            && let Some(log) = self.cluster.transfers.urgent.pop_front()
        {
            if let Some((to, is_forced)) = self.successor(log)
                && self.begin_transfer(now, log, to, true)
                && is_forced
            {
                self.resign(ctx, log, to);
            }
        }
        for (log, transfer) in self.cluster.transfers.active.clone() {
            self.advance_transfer(ctx, log, transfer);
        }
        let transfers = &self.cluster.transfers;
        if let Some(stop_at) = transfers.stop_at.filter(|_| self.stage == Stage::Serving) {
            let is_idle = !transfers.is_active() && transfers.urgent.is_empty();
            let can_move = |log| !transfers.retry_at.contains_key(&log);
            if stop_at <= now || is_idle && !self.unsuited_logs().into_iter().any(can_move) {
                self.drain(ctx);
            }
        }
    }

    fn advance_transfer(&mut self, ctx: &mut TurnContext<'_>, log: LogId, transfer: Transfer) {
        let Some(partition) = self.partitions.get(&log) else { return self.end_transfer(log) };
        let (replica, is_late) = (&partition.replicated.replica, transfer.due <= ctx.now.mono);
        if transfer.has_resigned {
            let has_successor = self.cluster.leaders.epoch(log) > Some(transfer.epoch);
            if is_late && !has_successor && !transfer.is_urgent {
                // It has cost an outage, and this node may win the next election.
                let retry_at = ctx.now.mono.after_ms(RETRY_PREFERRED_MS);
                self.cluster.transfers.retry_at.insert(log, retry_at);
            }
            if is_late || has_successor {
                self.end_transfer(log);
            }
            return;
        }
        if partition.leads().is_none_or(|epoch| epoch.0 != transfer.epoch) {
            return self.end_transfer(log);
        }
        let end = replica.log().end();
        let target = replica.followers().iter().find(|follower| follower.id == transfer.to);
        let is_level = target.is_some_and(|follower| follower.ack.held == Some(end));
        let is_quiet = replica.high_watermark() == end
            && partition.queue.is_empty()
            && !self.waits.has_answers_for(log);
        if !(is_late || is_level && is_quiet) {
            return;
        }
        let is_able = self.candidates(log).any(|follower| follower.id == transfer.to);
        let to = match is_level && is_able && (is_quiet || transfer.is_urgent) {
            true => Some(transfer.to),
            false => self.forced_successor(log),
        };
        if let Some(to) = to {
            return self.resign(ctx, log, to);
        }
        self.storage.marks.mark(Mark::TransferTimedOut);
        let retry_ms = if transfer.is_urgent { RETRY_MS } else { RETRY_PREFERRED_MS };
        self.cluster.transfers.retry_at.insert(log, ctx.now.mono.after_ms(retry_ms));
        self.end_transfer(log);
    }

    fn resign(&mut self, ctx: &mut TurnContext<'_>, log: LogId, to: ReplicaId) {
        self.storage.marks.mark(Mark::LeaderResigned);
        let due = self.phase_due(ctx.now.mono, to);
        let transfer = self.cluster.transfers.active.get_mut(&log).expect("it has begun");
        (transfer.to, transfer.has_resigned, transfer.due) = (to, true, due);
        let partition = self.partitions.get_mut(&log).expect("it leads");
        partition.step(Cause::Resign { to }, &mut self.storage);
        self.follow_up(ctx, log);
    }

    /// Releases the requests that were held, to this leader or to its successor.
    fn end_transfer(&mut self, log: LogId) {
        self.cluster.transfers.active.remove(&log);
        if !self.leads(log) {
            self.report_resignation(log);
        }
        self.waits.told(log);
    }
}
