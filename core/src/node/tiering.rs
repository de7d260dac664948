//! Routes between tiering, the object store and the controller.

use super::{Lent, Node};
use crate::context::{Stage, TurnContext};
use crate::maintenance::tiering::Output;
use crate::metadata::MetadataRecord;
use crate::peers::frame::{CutBody, CutMessage, Frame};
use crate::replicas::remote::StoreCounts;
use crate::seam::NodeId;
use crate::seam::store::StoreCompletion;
use sordini_log::{LogId, Mono};

/// The state of tiered storage on one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TieringStatus {
    /// Whether the node has recently seen its cluster's claim, in a store that a majority shares.
    pub owns_store: bool,
    /// The memory that remote reads use or have reserved.
    pub cache_bytes: u64,
    /// Its requests.
    pub counts: StoreCounts,
    /// On the controller, unless recovery points are off: the time whose changes a restore from
    /// the store could lose, ms. Before the first recovery point, the age of the oldest chunk,
    /// or the time for which this process has been serving if that is longer.
    pub recovery_point_age_ms: Option<u64>,
}

impl Node {
    /// See [`TieringStatus`].
    pub fn tiering_status(&self, now: Mono) -> TieringStatus {
        TieringStatus {
            owns_store: self.maintenance.tiering.owns_store(&self.replicas, now),
            cache_bytes: self.replicas.remote_cache.bytes(),
            recovery_point_age_ms: self.maintenance.tiering.cuts.age_ms(&self.replicas, now),
            counts: self.replicas.store_tasks.counts,
        }
    }

    /// A request to the object store has completed.
    pub(crate) fn on_store(&mut self, ctx: &mut TurnContext<'_>, completion: StoreCompletion) {
        let (Lent { tiering, replicas, .. }, mut cx) = self.lend(ctx);
        tiering.on_store(replicas, &mut cx, completion);
    }

    /// End of a turn: runs the timers of the store, and does the work that is due.
    pub(super) fn flush_tiering(&mut self, ctx: &mut TurnContext<'_>) {
        let now = ctx.now.mono;
        while let Some(timeout) = self.replicas.store_tasks.timed_out(now) {
            self.on_store(ctx, timeout);
        }
        self.replicas.remote_cache.tick(&mut self.waits, now);
        if self.local.stage != Stage::Serving {
            return;
        }
        let (Lent { tiering, replicas, .. }, mut cx) = self.lend(ctx);
        for output in tiering.flush(replicas, &mut cx) {
            match output {
                Output::Cut(to, message) if to == self.local.me() => {
                    self.on_cut_message(ctx, to, message)
                }
                Output::Cut(to, message) => self.peers.route(to, Frame::Cut(Box::new(message))),
                Output::HandOver(nodes) => self.hand_over_controller(now, &nodes),
                Output::Drive(log) => self.drive(ctx, log),
                Output::Propose(record) => self.propose_tiering(ctx, record, true),
            }
        }
    }

    /// Takes a request of the controller for a cut, or a leader's response.
    pub(super) fn on_cut_message(
        &mut self,
        ctx: &mut TurnContext<'_>,
        from: NodeId,
        message: CutMessage,
    ) {
        if self.local.stage != Stage::Serving {
            return;
        }
        let (gate, mut quiet) = (self.coordinators.commit_gate(), None);
        match message.body {
            CutBody::Pause { ms } => {
                gate.pause_for_cut(message.cut, ctx.now.mono.after_ms(ms));
                quiet = self.coordinators.commits_if_quiet(message.log).map(|count| (count, None));
            }
            CutBody::Trace { ms, since, seen } if self.replicas.metadata.end() >= seen => {
                gate.pause_for_cut(message.cut, ctx.now.mono.after_ms(ms));
                let metadata = &self.replicas.metadata;
                quiet = self.coordinators.trace_if_quiet(metadata, ctx.now, message.log, since);
            }
            CutBody::Resume => gate.pause_for_cut(message.cut, ctx.now.mono),
            _ => {}
        }
        let (Lent { tiering, replicas, .. }, mut cx) = self.lend(ctx);
        tiering.on_cut_message(replicas, &mut cx, from, message, quiet);
    }

    /// A backup asks the controller to decide no compaction until then.
    pub(crate) fn hold_compaction(&mut self, until: Mono) {
        self.maintenance.compaction_held_until = until;
    }

    /// Whether this is a compaction that would spoil the cut of a recovery point or of a backup.
    /// Its leader repeats it.
    pub(super) fn waits_for_cut(&self, record: &MetadataRecord, now: Mono) -> bool {
        let MetadataRecord::PartitionCompacted { topic, partition, .. } = *record else {
            return false;
        };
        self.maintenance.tiering.cuts.holds_compaction((topic, partition))
            || now < self.maintenance.compaction_held_until && self.replicas.is_controller()
    }

    /// Gives a record to the controller. Only this node's own are sent on.
    pub(super) fn propose_tiering(
        &mut self,
        ctx: &mut TurnContext<'_>,
        record: MetadataRecord,
        is_own: bool,
    ) {
        if self.replicas.is_controller() {
            let (controller, replicas, local, peers, mut drafting) = self.lend_controller();
            controller.propose_tiering(replicas, local, peers, &mut drafting, ctx, record);
        } else if is_own
            && !matches!(record, MetadataRecord::CutsKept { .. } | MetadataRecord::Custody { .. })
            && let Some((controller, _)) = self.replicas.leader_of(LogId::METADATA)
        {
            self.peers.say(controller, &Frame::Draft { record: record.encode() }, &[]);
        }
    }
}
