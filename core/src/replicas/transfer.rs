//! Leadership transfer: away from a node that is stopping, impaired or badly connected, and back to
//! the preferred replica.
//!
//! The leader pauses appends until the target has its whole log and every waiting response has
//! left. Then it steps down and has the target stand at once. Produce requests are held meanwhile,
//! and are told the new leader. If the target does not catch up in time, the leader goes on.
//!
//! A leader changes its [era](crate::partition::eras) by a transfer to itself.

use super::active::ActiveLogs;
use super::events::Step;
use super::leaders::Leaders;
use super::partitions::Partitions;
use super::successors::Successors;
use crate::base::scan::Scan;
use crate::config::broker::BrokerConfig;
use crate::limits::Limits;
use crate::partition::replica::TICK_MS;
use crate::peers::Peers;
use crate::peers::frame::Frame;
use crate::waits::Waits;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono};
use sordini_marks::{Mark, MarkCounts};
use sordini_raft::consensus::{Cause, ReplicaId};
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
/// How often preferred replicas are looked for if no interval is set, ms.
const REBALANCE_MS: u64 = 1000;

/// The transfers of this node's leaderships.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transfers {
    active: BTreeMap<LogId, Transfer>,
    /// Logs that this node still leads, though it is no longer a member.
    leaving: BTreeSet<LogId>,
    /// Logs that are to be transferred as soon as possible.
    urgent: VecDeque<LogId>,
    /// The search for them while this node should lead nothing.
    unsuited: Scan<LogId>,
    /// Logs that are to go to their preferred replica, and whether an operator asked for it.
    preferred: VecDeque<(LogId, bool)>,
    /// Logs that this node may be leading in place of their preferred replica.
    displaced: BTreeSet<LogId>,
    /// The pass over them, a slice in each tick.
    rebalance: Scan<LogId>,
    /// Logs whose last transfer timed out, and when the next may begin. The flag tells whether it
    /// was urgent: otherwise it delays no urgent one.
    retry_at: BTreeMap<LogId, (Mono, bool)>,
    rebalance_at: Option<Mono>,
    /// When a shutdown stops waiting for transfers.
    stop_at: Option<Mono>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Transfer {
    to: ReplicaId,
    epoch: u32,
    /// The epoch in which the leader itself is to be elected.
    next_epoch: Option<u32>,
    /// False while the target catches up, true while it is elected.
    has_resigned: bool,
    is_urgent: bool,
    began: Mono,
    due: Mono,
}

/// What has become of a transfer in this turn.
#[derive(Debug)]
#[must_use]
pub(super) enum Advance {
    /// The target is still catching up, or being elected.
    Waiting,
    /// The leader must step down now.
    Resign(Step),
    /// It has succeeded or timed out, so the requests that were held can go on.
    Ended,
}

impl Transfers {
    /// Whether a log is being transferred. It takes no new requests then.
    pub fn has(&self, log: LogId) -> bool {
        self.active.contains_key(&log)
    }

    /// Whether any log is being transferred.
    pub fn is_active(&self) -> bool {
        !self.active.is_empty()
    }

    /// Whether the node is giving up its leaderships in order to stop.
    pub(super) fn is_stopping(&self) -> bool {
        self.stop_at.is_some()
    }

    /// When the search for logs that another node should lead continues.
    pub(super) fn deadline(&self) -> Option<Mono> {
        self.unsuited.deadline()
    }

    /// This node may now be leading a log in place of its preferred replica.
    pub(super) fn note_displaced(&mut self, log: LogId) {
        self.displaced.insert(log);
    }

    /// The replica of a log is to be removed, and must hand over its leadership first.
    pub(super) fn note_leaving(&mut self, log: LogId) {
        self.leaving.insert(log);
    }

    /// The replica of a log was removed.
    pub(super) fn forget_leaving(&mut self, log: LogId) {
        self.leaving.remove(&log);
    }

    /// Takes the logs whose removal waits for a transfer.
    pub(super) fn take_leaving(&mut self) -> BTreeSet<LogId> {
        std::mem::take(&mut self.leaving)
    }

    /// Has the leader of a log transfer it to the preferred replica.
    pub fn request_preferred(
        &mut self,
        partitions: &Partitions,
        leaders: &Leaders,
        peers: &mut Peers,
        log: LogId,
    ) {
        match leaders.of(partitions, log) {
            Some((node, _)) if node != peers.me() => peers.route(node, Frame::Elect { log }),
            _ => self.elect_preferred(partitions, log),
        }
    }

    /// Queues the transfer of a log to its preferred replica.
    pub fn elect_preferred(&mut self, partitions: &Partitions, log: LogId) {
        let is_queued = self.preferred.len() >= partitions.len();
        if partitions.leads(log) && log != LogId::METADATA && !is_queued {
            self.preferred.push_back((log, true));
        }
    }

    /// Begins to transfer a log to one of these nodes, if one of them can lead it as well.
    pub fn hand_over(
        &mut self,
        successors: Successors<'_>,
        ticking: &mut ActiveLogs,
        now: Mono,
        log: LogId,
        nodes: &[sordini_raft::NodeId],
    ) {
        if let Some(to) = successors.equal_among(log, nodes) {
            self.begin(successors, ticking, now, log, to, false);
        }
    }

    /// Finds the leaderships that should move.
    pub fn tick(
        &mut self,
        successors: Successors<'_>,
        ticking: &mut ActiveLogs,
        config: &BrokerConfig,
        limits: &Limits,
        now: Mono,
    ) {
        self.retry_at.retain(|_, (at, _)| *at > now);
        if self.urgent.is_empty() && !self.unsuited.is_running() {
            if successors.health.is_fit_to_lead() {
                self.urgent = self.unsuited_logs(successors).collect();
            } else {
                self.unsuited.restart(now);
                self.find_unsuited(successors, limits, now);
            }
        }
        if config.rebalances_leaders {
            self.find_preferred(successors, config, limits, now);
        }
        let room = ACTIVE_MAX.saturating_sub(self.active.len());
        for _ in 0..PREFERRED_PER_TICK.min(room) {
            let Some((log, is_asked)) = self.preferred.pop_front() else { break };
            if let Some(to) = successors.preferred_target(limits, now, log, is_asked) {
                self.begin(successors, ticking, now, log, to, false);
            }
        }
    }

    /// Queues the next logs that can return to their preferred replica.
    fn find_preferred(
        &mut self,
        successors: Successors<'_>,
        config: &BrokerConfig,
        limits: &Limits,
        now: Mono,
    ) {
        let interval_ms = config.rebalance_interval_ms.unwrap_or(REBALANCE_MS);
        let Transfers { rebalance_at, rebalance, displaced, preferred, .. } = self;
        let due = *rebalance_at.get_or_insert(now.after_ms(interval_ms));
        if !preferred.is_empty() {
            return;
        }
        if due <= now && !rebalance.is_running() {
            *rebalance_at = Some(now.after_ms(interval_ms));
            rebalance.restart(now);
        }
        for log in rebalance.next(displaced, limits.scan_items_max, now).unwrap_or_default() {
            if successors.preferred_replica(log).is_none() {
                self.displaced.remove(&log);
            } else if successors.preferred_target(limits, now, log, false).is_some() {
                self.preferred.push_back((log, false));
            }
        }
    }

    /// Continues the search for logs that this node leads and another one should.
    pub fn find_unsuited(&mut self, successors: Successors<'_>, limits: &Limits, now: Mono) {
        let count = limits.scan_items_max;
        let Some(mut logs) = self.unsuited.next(successors.partitions, count, now) else {
            return;
        };
        logs.retain(|log| successors.successor(*log).is_some());
        self.urgent.extend(logs);
    }

    /// All logs that this node leads and another one should.
    fn unsuited_logs<'a>(&'a self, successors: Successors<'a>) -> impl Iterator<Item = LogId> {
        let is_fit = successors.health.is_fit_to_lead();
        let leaving = is_fit.then(|| self.leaving.iter()).into_iter().flatten();
        let all = (!is_fit).then(|| successors.partitions.keys()).into_iter().flatten();
        leaving.chain(all).copied().filter(move |log| successors.successor(*log).is_some())
    }

    fn begin(
        &mut self,
        successors: Successors<'_>,
        ticking: &mut ActiveLogs,
        now: Mono,
        log: LogId,
        to: ReplicaId,
        is_urgent: bool,
    ) -> bool {
        let must_wait = |(_, was_urgent): &(Mono, bool)| *was_urgent || !is_urgent;
        if self.has(log) || self.retry_at.get(&log).is_some_and(must_wait) {
            return false;
        }
        let (epoch, due) =
            (successors.partitions.at(log).epoch().0, phase_due(successors, now, to));
        let transfer = Transfer {
            to,
            epoch,
            next_epoch: None,
            has_resigned: false,
            is_urgent,
            began: now,
            due,
        };
        self.active.insert(log, transfer);
        ticking.wake(log);
        true
    }

    /// Begins this leader's election in a later epoch, unless another transfer comes first.
    pub(super) fn begin_reelection(
        &mut self,
        successors: Successors<'_>,
        now: Mono,
        log: LogId,
        next_epoch: u32,
    ) {
        let replica = &successors.partitions.at(log).replicated.replica;
        let (to, epoch) = (replica.me(), replica.epoch());
        // Writes wait for this, so the long pause of a preferred replica does not apply.
        let must_wait = |(at, _): &(Mono, bool)| now < *at && *at <= now.after_ms(RETRY_MS);
        if self.has(log)
            || self.is_stopping()
            || self.retry_at.get(&log).is_some_and(must_wait)
            || !replica.hard().configuration.is_voter(to)
        {
            return;
        }
        let (next_epoch, due) = (Some(next_epoch), phase_due(successors, now, to));
        let transfer = Transfer {
            to,
            epoch,
            next_epoch,
            has_resigned: false,
            is_urgent: false,
            began: now,
            due,
        };
        self.active.insert(log, transfer);
    }

    /// Advances or ends one transfer.
    pub(super) fn advance(
        &mut self,
        successors: Successors<'_>,
        leaders: &Leaders,
        waits: &Waits,
        marks: &mut MarkCounts,
        now: Mono,
        (log, transfer): (LogId, Transfer),
    ) -> Advance {
        let Some(partition) = successors.partitions.get(&log) else { return self.end(log) };
        let (replica, is_late) = (&partition.replicated.replica, transfer.due <= now);
        if transfer.has_resigned {
            // A single broker reports no leaders.
            let has_successor = leaders.epoch(log) > Some(transfer.epoch)
                || !successors.partitions.is_clustered() && replica.speaks();
            if is_late && !has_successor && !transfer.is_urgent {
                // It has cost an outage, and this node may win the next election.
                let retry_at = now.after_ms(RETRY_PREFERRED_MS);
                self.retry_at.insert(log, (retry_at, false));
            }
            return if is_late || has_successor { self.end(log) } else { Advance::Waiting };
        }
        if partition.leads().is_none_or(|epoch| epoch.0 != transfer.epoch) {
            return self.end(log);
        }
        // The allowance for this node's syncs only prolongs the outage once its disk has stalled.
        let is_late = is_late
            || successors.health.is_stalled()
                && now.ms_since(transfer.began) >= network_ms(successors.peers, transfer.to)
                && successors.forced_successor(log).is_some();
        // Writes must not wait for a target that cannot take over any more.
        let is_late = is_late
            || transfer.next_epoch.is_none()
                && successors.peers.condition(transfer.to.node).is_none_or(|c| c.is_impaired());
        let end = replica.log().end();
        let target = replica.followers().iter().find(|follower| follower.id == transfer.to);
        let is_level = target.is_some_and(|follower| follower.ack.held == Some(end));
        let is_quiet = replica.high_watermark() == end
            && partition.queue.is_empty()
            && !waits.has_answers_for(log);
        // A new log has no voters until its creation is durable.
        if transfer.next_epoch.is_some() && (is_quiet && replica.speaks() || is_late) {
            if replica.speaks() && replica.high_watermark() == end {
                return Advance::Resign(self.resign(successors, marks, now, log, transfer.to));
            }
            // Its disk may have stalled, and an urgent transfer must get its turn.
            self.retry_at.insert(log, (now.after_ms(RETRY_MS), false));
            return self.end(log);
        }
        if !(is_late || is_level && is_quiet) {
            return Advance::Waiting;
        }
        let is_able = successors.candidates(log).any(|follower| follower.id == transfer.to);
        let to = match is_level && is_able && (is_quiet || transfer.is_urgent) {
            true => Some(transfer.to),
            false => successors.forced_successor(log),
        };
        if let Some(to) = to {
            return Advance::Resign(self.resign(successors, marks, now, log, to));
        }
        marks.mark(Mark::TransferTimedOut);
        let retry_ms = if transfer.is_urgent { RETRY_MS } else { RETRY_PREFERRED_MS };
        self.retry_at.insert(log, (now.after_ms(retry_ms), transfer.is_urgent));
        self.end(log)
    }

    fn resign(
        &mut self,
        successors: Successors<'_>,
        marks: &mut MarkCounts,
        now: Mono,
        log: LogId,
        to: ReplicaId,
    ) -> Step {
        marks.mark(Mark::LeaderResigned);
        let due = phase_due(successors, now, to).min(now.after_ms(ELECTION_MS_MAX));
        let transfer = self.active.get_mut(&log).expect("it has begun");
        (transfer.to, transfer.has_resigned, transfer.due) = (to, true, due);
        let reelection = transfer.next_epoch.map(|epoch| Cause::Reelect { epoch });
        Step { log, cause: reelection.unwrap_or(Cause::Resign { to }) }
    }

    fn end(&mut self, log: LogId) -> Advance {
        self.active.remove(&log);
        Advance::Ended
    }

    /// Begins urgent transfers, up to one in which this leader resigns at once.
    pub fn begin_urgent(
        &mut self,
        successors: Successors<'_>,
        ticking: &mut ActiveLogs,
        marks: &mut MarkCounts,
        now: Mono,
    ) -> Option<Step> {
        while self.active.len() < ACTIVE_MAX {
            let log = self.urgent.pop_front()?;
            if let Some((to, is_forced)) = successors.successor(log)
                && self.begin(successors, ticking, now, log, to, true)
                && is_forced
            {
                return Some(self.resign(successors, marks, now, log, to));
            }
        }
        None
    }

    /// The transfers in progress.
    pub fn in_progress(&self) -> BTreeMap<LogId, Transfer> {
        self.active.clone()
    }

    /// Has all leaderships transferred, because the node is shutting down.
    pub fn begin_shutdown(&mut self, now: Mono) {
        self.stop_at.get_or_insert(now.after_ms(STOP_MS));
        self.retry_at.clear();
    }

    /// Whether a shutdown has transferred all that it can, or has timed out.
    pub fn has_handed_over(&self, successors: Successors<'_>, now: Mono) -> bool {
        let Some(stop_at) = self.stop_at else { return false };
        let is_idle = !self.is_active() && self.urgent.is_empty() && !self.unsuited.is_running();
        let can_move = |log| !self.retry_at.contains_key(&log);
        stop_at <= now || is_idle && !self.unsuited_logs(successors).any(can_move)
    }
}

/// When the phase of a transfer that begins now times out.
fn phase_due(successors: Successors<'_>, now: Mono, to: ReplicaId) -> Mono {
    let syncs_ms = 4 * u64::from(successors.health.sync_ticks()) * TICK_MS;
    now.after_ms(network_ms(successors.peers, to) + syncs_ms)
}

/// How long a phase may take with fast disks.
fn network_ms(peers: &Peers, to: ReplicaId) -> u64 {
    PHASE_MS + u64::from(2 * peers.round_trip(to.node) + peers.margin()) * TICK_MS
}
