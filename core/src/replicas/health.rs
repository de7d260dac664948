//! This node's own condition: whether it should lead, and whether clients should stay.
//!
//! Everything is counted in ticks, so a paused process does not take its pause for a stall. For
//! the disk and the workers a late tick counts as several, so a starved process notices in time.

use super::demotions::Demotions;
use crate::base::Condition;
use crate::context::{Stage, TurnContext};
use crate::partition::Partition;
use crate::partition::replica::TICK_MS;
use crate::peers::Peers;
use crate::seam::{DiskError, DiskErrorKind, Fact};
use sordini_log::{LogId, Mono, Room, Storage};
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use sordini_wire::batch::Batch;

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
/// Interval between warnings about batches that are too large, ms.
const WARNING_MS: u64 = 60_000;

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

/// What the other parts of the node show in one tick.
#[derive(Clone, Copy, Debug)]
pub(super) struct Observation {
    pub stage: Stage,
    /// Whether a shutdown is transferring the leaderships.
    pub is_stopping: bool,
    /// The number of the oldest disk read that anything waits for.
    pub oldest_read: Option<u64>,
    /// Whether a worker has a batch.
    pub is_validating: bool,
    /// The end of the committed metadata, if it is behind the controller's or there is none.
    pub stale_metadata_end: Option<u64>,
}

/// What this node knows of itself.
#[derive(Clone, Debug, Default)]
pub(crate) struct Health {
    /// Counts the ticks of the cluster.
    ticks: u64,
    condition: Condition,
    pub demotions: Demotions,
    /// The nodes that may have the last copy of offloaded records, this one included.
    pub awaiting_chunks: Vec<NodeId>,
    /// The nodes that keep a removed replica.
    pub keeping_removed: Vec<NodeId>,
    /// Those that have set records aside, and not yet read their chunks.
    pub keeping_aside: Vec<NodeId>,
    /// The peers that are unreachable, or have yet to say whether they do.
    pub without_view: Vec<NodeId>,
    /// Whether the disk or the workers hang. A full disk or a shutdown hides that in `condition`.
    is_stalled: bool,
    /// How long the last sync took, in ticks.
    sync_ticks: u16,
    /// Counts the changes of [`Room`].
    room_changes: u64,
    /// Counts the batches that workers have checked.
    checked: u64,
    /// When the next batch that is too large for the disk is logged.
    too_large_warning_at: Mono,
    /// Ticks for which the last read error still counts.
    read_error_ticks: u16,
    last_tick: Mono,
    read_errors: Stall,
    journal: Stall,
    backlog: Stall,
    /// Whether a repair waits for a checkpoint. Until then the corrupt records cannot be fetched.
    needs_checkpoint: bool,
    checkpoint: Stall,
    owner_file: Stall,
    reads: Stall,
    workers: Stall,
    metadata: Stall,
    links: Stall,
    /// How long one and the same link has been missing since admission.
    named_link: Stall,
}

impl Health {
    /// This node's condition, as of the last tick.
    pub fn condition(&self) -> Condition {
        self.condition
    }

    /// The number of the current tick.
    pub fn ticks(&self) -> u64 {
        self.ticks
    }

    /// Whether this node has been without current metadata for a while.
    pub fn is_cut_off(&self) -> bool {
        self.metadata.ticks >= CUT_OFF_TICKS
    }

    /// Whether this node had all of the controller's metadata at the last tick.
    pub(super) fn has_current_metadata(&self) -> bool {
        self.metadata.position.is_none()
    }

    pub(super) fn is_stalled(&self) -> bool {
        self.is_stalled
    }

    pub(super) fn has_stalled_read(&self) -> bool {
        self.reads.is_too_long()
    }

    pub(super) fn sync_ticks(&self) -> u16 {
        self.sync_ticks
    }

    /// Whether some link of this node has been down for a while, though its other end is up.
    pub(super) fn is_partially_connected(&self) -> bool {
        mutant!(A06, self.links.ticks >= PARTIAL_TICKS, false)
    }

    /// Whether nothing about this node is a reason to transfer a leadership.
    pub(super) fn is_fit_to_lead(&self) -> bool {
        self.condition == Condition::Healthy
            && !self.is_partially_connected()
            && !self.demotions.is_searching()
    }

    /// A disk operation of a component has failed.
    pub fn read_failed(&mut self, error: &DiskError) {
        if error.kind == DiskErrorKind::Io {
            let is_failing = self.read_errors.ticks >= STALL_TICKS;
            self.read_error_ticks = if is_failing { FAILING_TICKS } else { READ_ERROR_TICKS };
        }
    }

    pub(super) fn on_room_changed(&mut self) {
        self.room_changes += 1;
    }

    pub(super) fn on_batch_validated(&mut self) {
        self.checked += 1;
    }

    /// A repair cannot go on before the next checkpoint is durable.
    pub(super) fn wait_for_checkpoint(&mut self) {
        self.needs_checkpoint = true;
    }

    pub(super) fn on_checkpoint(&mut self) {
        (self.needs_checkpoint, self.checkpoint) = (false, Stall::default());
    }

    /// Begins a tick, and assesses this node.
    pub(super) fn tick(
        &mut self,
        storage: &Storage,
        peers: &Peers,
        ctx: &mut TurnContext<'_>,
        seen: Observation,
    ) {
        self.ticks += 1;
        let missing = peers.nodes().find(|node| peers.is_missing_link(*node));
        let room = storage.room();
        let since = std::mem::replace(&mut self.last_tick, ctx.now.mono);
        let skipped = (ctx.now.mono.ms_since(since) / TICK_MS).clamp(1, LATE_TICKS_MAX) as u16 - 1;
        let Health { journal, backlog, reads, workers, .. } = self;
        for stall in [journal, backlog, reads, workers] {
            stall.skipped = stall.skipped.saturating_add(skipped);
        }
        let unsynced = storage.has_unsynced_writes().then(|| storage.durable().0);
        if let Some(ticks) = self.journal.observe(unsynced) {
            self.sync_ticks = ticks.min(SYNC_TICKS_MAX);
        } else if unsynced.is_none() {
            self.sync_ticks = self.sync_ticks.saturating_sub(1);
        }
        self.backlog.observe((room == Room::Full).then_some(self.room_changes));
        self.checkpoint.observe(self.needs_checkpoint.then_some(0));
        // One that finishes does not help the logs that wait behind it.
        let awaited = storage.awaited_owner_file().filter(|_| room != Room::ReadOnly);
        self.owner_file.observe(awaited.map(|_| 0));
        self.reads.observe(seen.oldest_read);
        self.workers.observe(seen.is_validating.then_some(self.checked));
        self.metadata.observe(seen.stale_metadata_end);
        self.links.observe(missing.map(|_| 0));
        // Before admission no link is up, whichever peer is to blame.
        self.named_link.observe(missing.filter(|_| peers.is_admitted).map(|node| node.0 as u64));
        self.read_errors.observe((self.read_error_ticks > 0).then_some(0));
        if self.read_errors.ticks == STALL_TICKS {
            self.read_error_ticks = FAILING_TICKS;
        }
        self.read_error_ticks = self.read_error_ticks.saturating_sub(1);
        let stalls = [
            (self.read_errors, "a disk read"),
            (self.journal, "a journal sync"),
            (self.backlog, "a segment write"),
            (self.checkpoint, "a checkpoint that a repair needs"),
            (self.owner_file, "the rewrite of a partition.metadata file"),
            (self.reads, "a disk read"),
            (self.workers, "the validation of a batch"),
        ];
        let stall = stalls.into_iter().find(|(stall, _)| stall.is_too_long());
        let condition = match seen.stage {
            Stage::Draining => Condition::Stopping,
            _ if seen.is_stopping => Condition::Stopping,
            Stage::Serving if mutant!(A01, false, true) => Condition::Healthy,
            _ if room == Room::ReadOnly => Condition::DiskFull,
            _ if stall.is_some() => Condition::Stalled,
            Stage::Serving if self.metadata.ticks < CUT_OFF_TICKS => Condition::Healthy,
            _ => Condition::Lagging,
        };
        self.condition = condition;
        let stall = stall.filter(|_| condition.is_impaired());
        let was_stalled = std::mem::replace(&mut self.is_stalled, stall.is_some());
        if let Some((_, what)) = stall.filter(|_| !was_stalled) {
            ctx.facts.push(Fact::Warning(format!(
                "{what} has not completed in {} s: leaderships move to healthy replicas. Check this node's \
                 disk and CPU",
                u64::from(STALL_TICKS) * TICK_MS / 1000
            )));
        }
        if let Some(node) = missing.filter(|_| self.named_link.ticks == PARTIAL_TICKS) {
            ctx.facts.push(Fact::Warning(format!(
                "the link to node {} is down or slow, though that node is up: leaderships move to \
                 better connected nodes. Check the network between the two",
                node.0
            )));
        }
    }

    /// Logs, at a limited rate, that a replica cannot store a batch of its leader.
    pub(super) fn warn_too_large(
        &mut self,
        ctx: &mut TurnContext<'_>,
        partition: &Partition,
        batch: &Batch,
    ) {
        if ctx.now.mono < self.too_large_warning_at {
            return;
        }
        self.too_large_warning_at = ctx.now.mono.after_ms(WARNING_MS);
        let bytes = batch.size();
        ctx.facts.push(Fact::Warning(format!(
            "{}-{}: the batch at offset {} has {bytes} bytes, and the disk has no space for it and \
             its journal file, so this replica cannot catch up. Free up space or enlarge the disk",
            partition.name,
            partition.index,
            batch.base_offset(),
        )));
    }
}

/// Whether a node in this condition should lead a log. A controller cannot lag behind itself.
pub(super) fn suits(condition: Condition, log: LogId) -> bool {
    condition == Condition::Healthy || log == LogId::METADATA && !condition.is_impaired()
}
