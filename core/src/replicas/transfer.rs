//! Leadership transfer: away from a node that is stopping, impaired or badly connected, and back to
//! the preferred replica.
//!
//! The leader pauses appends until the target has its whole log and every waiting response has
//! left. Then it steps down and has the target stand at once. Produce requests are held meanwhile,
//! and are told the new leader. If the target does not catch up in time, the leader goes on.

use super::Replicas;
use super::events::Step;
use super::health::suits;
use crate::base::Condition;
use crate::base::scan::Scan;
use crate::env::{Env, Stage, TurnContext};
use crate::partition::Partition;
use crate::partition::replica::TICK_MS;
use crate::peers::frame::Frame;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono};
use sordini_marks::Mark;
use sordini_raft::NodeId;
use sordini_raft::consensus::{Cause, Follower, ReplicaId};
use std::collections::VecDeque;

/// How long each of the two phases may take with fast disks, ms.
const PHASE_MS: u64 = 500;
/// Until the second phase ends, Metadata names a leader that has resigned, so that phase has
/// a limit even with slow disks, ms.
const ELECTION_MS_MAX: u64 = 3000;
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
    /// The search for them while this node should lead nothing.
    pub(super) unsuited: Scan<LogId>,
    /// Logs that are to go to their preferred replica, and whether an operator asked for it.
    preferred: VecDeque<(LogId, bool)>,
    /// Logs that this node may be leading in place of their preferred replica.
    pub(super) displaced: BTreeSet<LogId>,
    /// The pass over them, a slice in each tick.
    rebalance: Scan<LogId>,
    /// Logs whose last transfer timed out, and when the next may begin.
    retry_at: BTreeMap<LogId, Mono>,
    rebalance_at: Option<Mono>,
    /// When a shutdown stops waiting for transfers.
    stop_at: Option<Mono>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Transfer {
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

impl Replicas {
    /// Has the leader of a log transfer it to the preferred replica.
    pub(crate) fn request_preferred(&mut self, env: &mut Env, log: LogId) {
        match self.leader_of(log) {
            Some((node, _)) if node != env.me() => env.peers.route(node, Frame::Elect { log }),
            _ => self.elect_preferred(log),
        }
    }

    /// Queues the transfer of a log to its preferred replica.
    pub(crate) fn elect_preferred(&mut self, log: LogId) {
        let is_queued = self.transfers.preferred.len() >= self.partitions.len();
        if self.leads(log) && log != LogId::METADATA && !is_queued {
            self.transfers.preferred.push_back((log, true));
        }
    }

    /// Finds the leaderships that should move.
    pub(crate) fn transfers_tick(&mut self, env: &Env, ctx: &mut TurnContext<'_>) {
        let now = ctx.now.mono;
        self.transfers.retry_at.retain(|_, at| *at > now);
        if self.transfers.urgent.is_empty() && !self.transfers.unsuited.is_running() {
            if self.is_fit_to_lead() {
                self.transfers.urgent = self.unsuited_logs(env).collect();
            } else {
                self.transfers.unsuited.restart(now);
                self.find_unsuited(env, now);
            }
        }
        if env.config.rebalances_leaders {
            self.find_preferred(env, now);
        }
        let room = ACTIVE_MAX.saturating_sub(self.transfers.active.len());
        for _ in 0..PREFERRED_PER_TICK.min(room) {
            let Some((log, is_asked)) = self.transfers.preferred.pop_front() else { break };
            if let Some(to) = self.preferred_target(env, now, log, is_asked) {
                self.begin_transfer(env, now, log, to, false);
            }
        }
    }

    /// Queues the next logs that can return to their preferred replica.
    fn find_preferred(&mut self, env: &Env, now: Mono) {
        let interval_ms = env.config.rebalance_interval_ms.unwrap_or(REBALANCE_MS);
        let Transfers { rebalance_at, rebalance, displaced, preferred, .. } = &mut self.transfers;
        let due = *rebalance_at.get_or_insert(now.after_ms(interval_ms));
        if !preferred.is_empty() {
            return;
        }
        if due <= now && !rebalance.is_running() {
            *rebalance_at = Some(now.after_ms(interval_ms));
            rebalance.restart(now);
        }
        for log in rebalance.next(displaced, env.limits.scan_items_max, now).unwrap_or_default() {
            if self.preferred_replica(log).is_none() {
                self.transfers.displaced.remove(&log);
            } else if self.preferred_target(env, now, log, false).is_some() {
                self.transfers.preferred.push_back((log, false));
            }
        }
    }

    fn is_fit_to_lead(&self) -> bool {
        self.health.condition == Condition::Healthy && !self.is_partially_connected()
    }

    /// Continues the search for logs that this node leads and another one should.
    pub(crate) fn find_unsuited(&mut self, env: &Env, now: Mono) {
        let count = env.limits.scan_items_max;
        let Some(mut logs) = self.transfers.unsuited.next(&*self.partitions, count, now) else {
            return;
        };
        logs.retain(|log| self.successor(env, *log).is_some());
        self.transfers.urgent.extend(logs);
    }

    /// All such logs.
    fn unsuited_logs(&self, env: &Env) -> impl Iterator<Item = LogId> {
        let is_fit = self.is_fit_to_lead();
        let leaving = is_fit.then(|| self.leaving.iter()).into_iter().flatten();
        let all = (!is_fit).then(|| self.partitions.keys()).into_iter().flatten();
        leaving.chain(all).copied().filter(move |log| self.successor(env, *log).is_some())
    }

    /// Whether this node has lacked working links to a quorum of a log for a while.
    pub(super) fn lacks_links(&self, env: &Env, log: LogId) -> bool {
        self.is_partially_connected() && !self.reaches_quorum(env, env.me(), log)
    }

    fn reaches_quorum(&self, env: &Env, from: NodeId, log: LogId) -> bool {
        let members = &self.partition(log).replicated.replica.hard().configuration;
        // A follower that catches up fills its link, so the queue counts for the quorum only.
        let is_timely =
            |to| from == to || env.peers.predates_queries(from) || env.peers.carries(from, to);
        members.is_quorum(|id| is_link_up(env, from, id.node) && is_timely(id.node))
    }

    /// How many members of a log a node is linked with. For the metadata log, new nodes count too:
    /// only a controller that reaches them can make them members.
    fn reach(&self, env: &Env, from: NodeId, log: LogId) -> usize {
        let members = self.partition(log).replicated.replica.hard().configuration.members();
        let members = members.iter().map(|id| id.node);
        let is_new = |node: &NodeId| log == LogId::METADATA && members.clone().all(|n| n != *node);
        let new = env.peers.nodes().filter(is_new);
        members.clone().chain(new).filter(|node| is_link_up(env, from, *node)).count()
    }

    /// The followers of a log that could lead it well.
    fn candidates(&self, env: &Env, log: LogId) -> impl DoubleEndedIterator<Item = &Follower> {
        let replica = &self.partition(log).replicated.replica;
        replica.followers().iter().filter(move |follower| {
            let (id, members) = (follower.id, &replica.hard().configuration);
            let stays =
                if members.incoming.is_empty() { &members.voters } else { &members.incoming };
            stays.contains(&id)
                && env.is_present(id)
                && env.peers.condition(id.node).is_some_and(|c| suits(c, log))
                && self.reaches_quorum(env, id.node, log)
        })
    }

    fn in_sync_since(&self, env: &Env, log: LogId, id: ReplicaId) -> Option<Mono> {
        self.partition(log).leadership()?.isr.since(id).filter(|_| env.peers.is_linked(id.node))
    }

    /// The replica that should take over a log which this node leads and should not, and whether
    /// there is no point in waiting for it to catch up.
    fn successor(&self, env: &Env, log: LogId) -> Option<(ReplicaId, bool)> {
        let replica = &self.partitions.get(&log)?.replicated.replica;
        if replica.standing().leader != Some(replica.me()) {
            return None;
        }
        let (condition, members) = (self.health.condition, &replica.hard().configuration);
        let is_removed =
            !members.is_voter(replica.me()) && replica.settled() == Some(members.version);
        let must_go = is_removed || !suits(condition, log);
        let reach = self.is_partially_connected().then(|| self.reach(env, env.me(), log));
        let rank = |f: &&Follower| {
            let place = members.voters.iter().position(|id| *id == f.id).unwrap_or(usize::MAX);
            let has_committed = f.ack.held >= Some(replica.high_watermark());
            (has_committed, self.reach(env, f.id.node, log), std::cmp::Reverse(place))
        };
        let in_sync =
            self.candidates(env, log).filter(|f| self.in_sync_since(env, log, f.id).is_some());
        let is_better = |f: &&Follower| {
            let is_steady = env.peers.healthy_ticks(f.id.node) >= STEADY_TICKS;
            must_go || is_steady && reach.is_some_and(|own| own < self.reach(env, f.id.node, log))
        };
        let graceful = in_sync.filter(is_better).max_by_key(rank);
        match graceful.filter(|_| !self.lacks_links(env, log)) {
            Some(follower) => Some((follower.id, false)),
            None => self.forced_successor(env, log).map(|id| (id, true)),
        }
    }

    /// Where this leader cannot replicate: the follower that the others can elect without it.
    fn forced_successor(&self, env: &Env, log: LogId) -> Option<ReplicaId> {
        if !self.health.is_stalled && !self.lacks_links(env, log) {
            return None;
        }
        let members = &self.partition(log).replicated.replica.hard().configuration;
        let can_win = |follower: &&Follower| {
            // A stalled node learns no metadata, and a later replica set may not need it.
            let is_ahead = self.health.is_stalled && follower.ack.version > members.version;
            is_ahead
                || members.is_quorum(|id| {
                    let is_well = env.peers.condition(id.node).is_none_or(|c| !c.is_impaired());
                    id.node != env.me() && is_well && is_link_up(env, follower.id.node, id.node)
                })
        };
        // A follower that this leader could not verify has still said where its log ends.
        let best = self.candidates(env, log).filter(can_win).max_by_key(|f| (f.ack.held, f.next));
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
    fn preferred_target(
        &self,
        env: &Env,
        now: Mono,
        log: LogId,
        is_asked: bool,
    ) -> Option<ReplicaId> {
        let id = self.preferred_replica(log)?;
        let wait_ms = if is_asked { 0 } else { env.limits.preferred_wait_ms };
        let is_ready = now.ms_since(self.in_sync_since(env, log, id)?) >= wait_ms / 5
            && u64::from(env.peers.healthy_ticks(id.node)) * TICK_MS >= wait_ms
            && (is_asked || env.peers.round_trip(id.node) <= PREFERRED_ROUND_TRIP_TICKS)
            && self.candidates(env, log).any(|follower| follower.id == id)
            && self.reach(env, id.node, log) >= self.reach(env, env.me(), log);
        is_ready.then_some(id)
    }

    fn phase_due(&self, env: &Env, now: Mono, to: ReplicaId) -> Mono {
        let slow_ticks =
            4 * self.health.sync_ticks + 2 * env.peers.round_trip(to.node) + env.peers.margin();
        now.after_ms(PHASE_MS + u64::from(slow_ticks) * TICK_MS)
    }

    fn begin_transfer(
        &mut self,
        env: &Env,
        now: Mono,
        log: LogId,
        to: ReplicaId,
        is_urgent: bool,
    ) -> bool {
        let (epoch, due) = (self.partition(log).epoch().0, self.phase_due(env, now, to));
        let transfers = &mut self.transfers;
        if transfers.has(log) || transfers.retry_at.contains_key(&log) {
            return false;
        }
        transfers.active.insert(log, Transfer { to, epoch, has_resigned: false, is_urgent, due });
        self.active.wake(log);
        true
    }

    /// Advances or ends one transfer. Returns the leader's resignation once that is due.
    pub(crate) fn advance_transfer(
        &mut self,
        env: &mut Env,
        ctx: &TurnContext<'_>,
        log: LogId,
        transfer: Transfer,
    ) -> Option<Step> {
        let Some(partition) = self.partitions.get(&log) else {
            self.end_transfer(env, log);
            return None;
        };
        let (replica, is_late) = (&partition.replicated.replica, transfer.due <= ctx.now.mono);
        if transfer.has_resigned {
            let has_successor = self.leaders.epoch(log) > Some(transfer.epoch);
            if is_late && !has_successor && !transfer.is_urgent {
                // It has cost an outage, and this node may win the next election.
                let retry_at = ctx.now.mono.after_ms(RETRY_PREFERRED_MS);
                self.transfers.retry_at.insert(log, retry_at);
            }
            if is_late || has_successor {
                self.end_transfer(env, log);
            }
            return None;
        }
        if partition.leads().is_none_or(|epoch| epoch.0 != transfer.epoch) {
            self.end_transfer(env, log);
            return None;
        }
        let end = replica.log().end();
        let target = replica.followers().iter().find(|follower| follower.id == transfer.to);
        let is_level = target.is_some_and(|follower| follower.ack.held == Some(end));
        let is_quiet = replica.high_watermark() == end
            && partition.queue.is_empty()
            && !env.waits.has_answers_for(log);
        if !(is_late || is_level && is_quiet) {
            return None;
        }
        let is_able = self.candidates(env, log).any(|follower| follower.id == transfer.to);
        let to = match is_level && is_able && (is_quiet || transfer.is_urgent) {
            true => Some(transfer.to),
            false => self.forced_successor(env, log),
        };
        if let Some(to) = to {
            return Some(self.resign(env, ctx.now.mono, log, to));
        }
        self.storage.marks.mark(Mark::TransferTimedOut);
        let retry_ms = if transfer.is_urgent { RETRY_MS } else { RETRY_PREFERRED_MS };
        self.transfers.retry_at.insert(log, ctx.now.mono.after_ms(retry_ms));
        self.end_transfer(env, log);
        None
    }

    fn resign(&mut self, env: &Env, now: Mono, log: LogId, to: ReplicaId) -> Step {
        self.storage.marks.mark(Mark::LeaderResigned);
        let due = self.phase_due(env, now, to).min(now.after_ms(ELECTION_MS_MAX));
        let transfer = self.transfers.active.get_mut(&log).expect("it has begun");
        (transfer.to, transfer.has_resigned, transfer.due) = (to, true, due);
        Step { log, cause: Cause::Resign { to } }
    }

    /// Releases the requests that were held, to this leader or to its successor.
    fn end_transfer(&mut self, env: &mut Env, log: LogId) {
        self.transfers.active.remove(&log);
        if !self.leads(log) {
            self.report_resignation(env, log);
        }
        env.waits.told(log);
    }

    /// Begins urgent transfers, up to one in which this leader resigns at once.
    pub(crate) fn begin_urgent_transfers(&mut self, env: &Env, now: Mono) -> Option<Step> {
        while self.transfers.active.len() < ACTIVE_MAX {
            let log = self.transfers.urgent.pop_front()?;
            if let Some((to, is_forced)) = self.successor(env, log)
                && self.begin_transfer(env, now, log, to, true)
                && is_forced
            {
                return Some(self.resign(env, now, log, to));
            }
        }
        None
    }

    /// The transfers in progress.
    pub(crate) fn active_transfers(&self) -> BTreeMap<LogId, Transfer> {
        self.transfers.active.clone()
    }

    /// Whether a log is being transferred. It takes no new requests then.
    pub(crate) fn is_transferring(&self, log: LogId) -> bool {
        self.transfers.has(log)
    }

    /// Whether any log is being transferred.
    pub(crate) fn has_transfers(&self) -> bool {
        self.transfers.is_active()
    }

    /// Has all leaderships transferred, because the node is shutting down.
    pub(crate) fn begin_shutdown(&mut self, now: Mono) {
        self.transfers.stop_at.get_or_insert(now.after_ms(STOP_MS));
        self.transfers.retry_at.clear();
    }

    /// Whether a shutdown has transferred all that it can, or has timed out.
    pub(crate) fn has_handed_over(&self, env: &Env, now: Mono) -> bool {
        let transfers = &self.transfers;
        let Some(stop_at) = transfers.stop_at.filter(|_| env.stage == Stage::Serving) else {
            return false;
        };
        let is_idle = !transfers.is_active()
            && transfers.urgent.is_empty()
            && !transfers.unsuited.is_running();
        let can_move = |log| !transfers.retry_at.contains_key(&log);
        stop_at <= now || is_idle && !self.unsuited_logs(env).any(can_move)
    }

    /// Whether a member of a log that this node leads is alive and has all that is committed.
    fn may_take_over(&self, env: &Env, log: LogId, id: ReplicaId) -> bool {
        let replica = &self.partition(log).replicated.replica;
        let follower = replica.followers().iter().find(|follower| follower.id == id);
        env.is_present(id)
            && env.peers.condition(id.node).is_some_and(|condition| !condition.is_impaired())
            && follower.is_some_and(|f| f.ack.held >= Some(replica.high_watermark()))
    }

    /// A repair has timed out. A new leader with corrupt records above its high watermark cannot
    /// begin its epoch, so it transfers leadership to the replica that supplied the first of them.
    pub(crate) fn yield_to_source(&self, log: LogId, to: ReplicaId) -> Option<Step> {
        let replica = &self.partitions.get(&log)?.replicated.replica;
        let is_blocked = replica.log().faulty().iter().any(|s| s.to > replica.high_watermark());
        let cause = Cause::Resign { to };
        (is_blocked && replica.hard().configuration.is_voter(to)).then_some(Step { log, cause })
    }

    /// The logs that this node leads with incomplete producer state.
    pub(crate) fn incomplete_logs(&mut self) -> Vec<LogId> {
        let is_incomplete = |partition: &Partition| partition.lacks().is_some();
        self.incomplete.retain(|log| self.partitions.get(log).is_some_and(is_incomplete));
        debug_assert_eq!(
            self.incomplete.len(),
            self.partitions.values().filter(|partition| is_incomplete(partition)).count()
        );
        let leads = |log: &LogId| self.partition(*log).replicated.replica.knows_committed();
        self.incomplete.iter().copied().filter(leads).collect()
    }

    /// The transfer of such a log to a voter with complete state, if one is ready.
    pub(crate) fn hand_over_incomplete(&self, env: &Env, log: LogId) -> Option<Step> {
        let to = self.complete_voters(env, log).find(|id| self.may_take_over(env, log, *id))?;
        Some(Step { log, cause: Cause::HandOver { to } })
    }
}

/// Whether the link between two nodes is up, as `from` sees it.
fn is_link_up(env: &Env, from: NodeId, to: NodeId) -> bool {
    match from == env.me() {
        _ if from == to => true,
        true => env.peers.is_linked(to),
        // A release that reports no links is taken to have those that this node has.
        false if env.peers.predates_queries(from) => to == env.me() || env.peers.is_linked(to),
        false => env.peers.reaches(from, to),
    }
}
