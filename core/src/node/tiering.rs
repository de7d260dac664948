//! Routes between tiering, the object store and the controller.

use super::Node;
use crate::context::{Stage, TurnContext};
use crate::maintenance::tiering::{Env, Output, Tiering};
use crate::metadata::MetadataRecord;
use crate::peers::frame::Frame;
use crate::replicas::remote::StoreCounts;
use crate::seam::store::StoreCompletion;
use sordini_log::{LogId, Mono};

/// The state of tiered storage on one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TieringStatus {
    /// Whether the node has recently seen its cluster's claim in the store.
    pub owns_store: bool,
    /// The memory that remote reads use or have reserved.
    pub cache_bytes: u64,
    /// Its requests.
    pub counts: StoreCounts,
}

impl Node {
    /// See [`TieringStatus`].
    pub fn tiering_status(&self, now: Mono) -> TieringStatus {
        TieringStatus {
            owns_store: self.maintenance.tiering.owns_store(&self.replicas, now),
            cache_bytes: self.replicas.remote_cache.bytes(),
            counts: self.replicas.store_tasks.counts,
        }
    }

    /// A request to the object store has completed.
    pub(crate) fn on_store(&mut self, ctx: &mut TurnContext<'_>, completion: StoreCompletion) {
        let (tiering, mut env) = self.lend_tiering(ctx);
        tiering.on_store(&mut env, completion);
    }

    pub(super) fn lend_tiering<'a, 'b>(
        &'a mut self,
        ctx: &'a mut TurnContext<'b>,
    ) -> (&'a mut Tiering, Env<'a, 'b>) {
        let Node { maintenance, replicas, local, waits, rng, .. } = self;
        (&mut maintenance.tiering, Env { replicas, local, waits, rng, ctx })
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
        let (tiering, mut env) = self.lend_tiering(ctx);
        for output in tiering.flush(&mut env) {
            match output {
                Output::Drive(log) => self.drive(ctx, log),
                Output::Propose(record) => self.propose_tiering(ctx, record, true),
            }
        }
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
        } else if is_own && let Some((controller, _)) = self.replicas.leader_of(LogId::METADATA) {
            self.peers.say(controller, &Frame::Draft { record: record.encode() }, &[]);
        }
    }
}
