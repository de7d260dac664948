//! This node's own condition: whether it should lead, and whether clients should stay.
//!
//! Everything is counted in ticks, so a paused process does not take its pause for a stall. For
//! the disk and the workers a late tick counts as several, so a starved process notices in time.

use super::Replicas;
use crate::base::Condition;
use crate::env::{Env, Stage, TurnContext};
use crate::partition::replica::TICK_MS;
use crate::response::Reply;
use crate::seam::{DiskError, DiskErrorKind, Fact};
use sordini_log::{LogId, Mono, Room};
use sordini_mutant::mutant;

/// After so many ticks without a completion the disk, or the workers, count as stalled.
const STALL_TICKS: u16 = 50;
/// A late tick counts as at most so many of those.
const LATE_TICKS_MAX: u64 = 10;
/// Reads that fail count as one stall while they are at most so many ticks apart.
const READ_ERROR_TICKS: u16 = 20;
/// A stall of that kind lasts so much longer: reads end with the leaderships, and prove nothing.
const FAILING_TICKS: u16 = 600;
/// After so many ticks without current metadata a node counts as cut off.
const CUT_OFF_TICKS: u16 = 20;
/// A link that only this node lacks counts after so many ticks: links come up one by one.
const PARTIAL_TICKS: u16 = 15;
/// The longest sync that election timeouts allow for, in ticks.
const SYNC_TICKS_MAX: u16 = 30;

/// Counts the ticks for which something has been waiting in the same position.
#[derive(Clone, Copy, Debug, Default)]
struct Stall {
    position: Option<u64>,
    ticks: u16,
    /// The ticks that were skipped meanwhile.
    skipped: u16,
}

impl Stall {
    fn is_too_long(self) -> bool {
        self.ticks.saturating_add(self.skipped) >= STALL_TICKS
    }

    /// `position` is none if nothing waits. Returns the ticks of a wait that has ended.
    fn observe(&mut self, position: Option<u64>) -> Option<u16> {
        let before = std::mem::replace(&mut self.position, position);
        if position.is_some() && position == before {
            self.ticks = self.ticks.saturating_add(1);
            return None;
        }
        self.skipped = 0;
        before.map(|_| std::mem::take(&mut self.ticks))
    }
}

/// What this node knows of itself.
#[derive(Clone, Debug, Default)]
pub(super) struct Health {
    pub(super) condition: Condition,
    /// Whether the disk or the workers hang. A full disk or a shutdown hides that in `condition`.
    pub(super) is_stalled: bool,
    /// How long the last sync took, in ticks.
    pub(super) sync_ticks: u16,
    /// Counts the changes of [`Room`].
    pub(super) room_changes: u64,
    /// Counts the batches that workers have checked.
    pub checked: u64,
    /// When the next batch that is too large for the journal is logged.
    pub(super) too_large_warning_at: Mono,
    /// Ticks for which the last read error still counts.
    read_error_ticks: u16,
    last_tick: Mono,
    read_errors: Stall,
    journal: Stall,
    backlog: Stall,
    /// Whether a repair waits for a checkpoint. Until then the corrupt records cannot be fetched.
    needs_checkpoint: bool,
    checkpoint: Stall,
    reads: Stall,
    workers: Stall,
    metadata: Stall,
    links: Stall,
    /// How long one and the same link has been missing since admission.
    named_link: Stall,
}

impl Health {
    /// A read of a log's file has failed.
    pub fn read_failed(&mut self, error: &DiskError) {
        if error.kind == DiskErrorKind::Io {
            let is_failing = self.read_errors.ticks >= STALL_TICKS;
            self.read_error_ticks = if is_failing { FAILING_TICKS } else { READ_ERROR_TICKS };
        }
    }
}

impl Replicas {
    /// Assesses this node, once per tick.
    fn health_tick(&mut self, env: &Env, ctx: &mut TurnContext<'_>) {
        let oldest_read = env.disk_tasks.oldest_awaited();
        let lags = !self.has_controller(env) || env.metadata.end().0 < self.metadata_committed;
        let missing = env.peers.nodes().find(|node| env.is_missing_link(*node));
        let (health, room) = (&mut self.health, self.storage.room());
        let since = std::mem::replace(&mut health.last_tick, ctx.now.mono);
        let skipped = (ctx.now.mono.ms_since(since) / TICK_MS).clamp(1, LATE_TICKS_MAX) as u16 - 1;
        let Health { journal, backlog, reads, workers, .. } = health;
        for stall in [journal, backlog, reads, workers] {
            stall.skipped = stall.skipped.saturating_add(skipped);
        }
        let unsynced = self.storage.has_unsynced_writes().then(|| self.storage.durable().0);
        if let Some(ticks) = health.journal.observe(unsynced) {
            health.sync_ticks = ticks.min(SYNC_TICKS_MAX);
        } else if unsynced.is_none() {
            health.sync_ticks = health.sync_ticks.saturating_sub(1);
        }
        health.backlog.observe((room == Room::Full).then_some(health.room_changes));
        health.checkpoint.observe(health.needs_checkpoint.then_some(0));
        health.reads.observe(oldest_read);
        health.workers.observe(self.validation.is_away().then_some(health.checked));
        health.metadata.observe(lags.then(|| env.metadata.end().0));
        health.links.observe(missing.map(|_| 0));
        // Before admission no link is up, whichever peer is to blame.
        health
            .named_link
            .observe(missing.filter(|_| env.peers.is_admitted).map(|node| node.0 as u64));
        health.read_errors.observe((health.read_error_ticks > 0).then_some(0));
        if health.read_errors.ticks == STALL_TICKS {
            health.read_error_ticks = FAILING_TICKS;
        }
        health.read_error_ticks = health.read_error_ticks.saturating_sub(1);
        let stalls = [
            (health.read_errors, "a disk read"),
            (health.journal, "a journal sync"),
            (health.backlog, "a segment write"),
            (health.checkpoint, "a checkpoint that a repair needs"),
            (health.reads, "a disk read"),
            (health.workers, "the validation of a batch"),
        ];
        let stall = stalls.into_iter().find(|(stall, _)| stall.is_too_long());
        let condition = match env.stage {
            Stage::Draining => Condition::Stopping,
            _ if self.transfers.is_stopping() => Condition::Stopping,
            Stage::Serving if mutant!(A01, false, true) => Condition::Healthy,
            _ if room == Room::ReadOnly => Condition::DiskFull,
            _ if stall.is_some() => Condition::Stalled,
            Stage::Serving if health.metadata.ticks < CUT_OFF_TICKS => Condition::Healthy,
            _ => Condition::Lagging,
        };
        health.condition = condition;
        let stall = stall.filter(|_| condition.is_impaired());
        let was_stalled = std::mem::replace(&mut health.is_stalled, stall.is_some());
        if let Some((_, what)) = stall.filter(|_| !was_stalled) {
            ctx.facts.push(Fact::Warning(format!(
                "{what} has not completed in {} s: leaderships move to healthy replicas. Check this node's \
                 disk and CPU",
                u64::from(STALL_TICKS) * TICK_MS / 1000
            )));
        }
        if let Some(node) = missing.filter(|_| health.named_link.ticks == PARTIAL_TICKS) {
            ctx.facts.push(Fact::Warning(format!(
                "the link to node {} is down or slow, though that node is up: leaderships move to \
                 better connected nodes. Check the network between the two",
                node.0
            )));
        }
    }

    /// A repair cannot go on before the next checkpoint is durable.
    pub(crate) fn wait_for_checkpoint(&mut self) {
        self.request_checkpoint_if(!self.storage.is_checkpointing());
        self.health.needs_checkpoint = true;
    }

    /// A checkpoint is durable.
    pub(crate) fn on_checkpoint(&mut self) {
        (self.health.needs_checkpoint, self.health.checkpoint) = (false, Stall::default());
        self.trim_metadata();
    }

    fn has_controller(&self, env: &Env) -> bool {
        let leader = self.partition(LogId::METADATA).replicated.replica.standing().leader;
        leader.is_some_and(|id| id.node == env.me() || env.peers.is_heard(id.node))
    }

    /// Whether some link of this node has been down for a while, though its other end is up.
    pub(super) fn is_partially_connected(&self) -> bool {
        mutant!(A06, self.health.links.ticks >= PARTIAL_TICKS, false)
    }

    /// Whether this node has been without current metadata for a while.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.health.metadata.ticks >= CUT_OFF_TICKS
    }

    /// Whether a quorum of a log's replicas has free disk space, as far as this node knows.
    pub(crate) fn has_space(&self, env: &Env, log: LogId) -> bool {
        let is_full = |node| match node == env.me() {
            true => self.storage.room() == Room::ReadOnly,
            false => env.peers.condition(node) == Some(Condition::DiskFull),
        };
        let members = &self.partition(log).replicated.replica.hard().configuration;
        members.is_quorum(|id| !is_full(id.node))
    }

    /// Closes the connections that wait for a stalled read: their clients would wait until their
    /// own timeout before they look for the new leader.
    pub(super) fn abandon_stalled_reads(&self, env: &mut Env) {
        if !self.health.reads.is_too_long() {
            return;
        }
        for id in env.disk_tasks.requests() {
            if env.waits.take(id).is_some() {
                env.waits.respond(id, Reply::Close("the disk does not complete a read".into()));
            }
        }
    }

    /// Assesses this node's health and sends its heartbeats. Returns the number of this tick.
    pub(crate) fn heartbeat(&mut self, env: &mut Env, ctx: &mut TurnContext<'_>) -> u64 {
        self.ticks += 1;
        self.health_tick(env, ctx);
        env.peers.tick(ctx.now.mono, self.ticks, self.health.condition);
        self.ticks
    }
}

/// Whether a node in this condition should lead a log. A controller cannot lag behind itself.
pub(super) fn suits(condition: Condition, log: LogId) -> bool {
    condition == Condition::Healthy || log == LogId::METADATA && !condition.is_impaired()
}
