//! The stages of a node: recovery, joining, serving and shutdown.
//!
//! Every log gets a new leader epoch at a start. No client is served before the commit batch with
//! those epochs is durable: a response of the new epoch must not depend on state that can vanish.

use super::{Lent, Node};
use crate::base::Condition;
use crate::context::{Context, Stage, TurnContext};
use crate::partition::log_config;
use crate::peers::frame::StopMessage;
use crate::replicas::events::Restored;
use crate::seam::Fact;
use sordini_log::{LogId, Recovered, Wall};
use sordini_marks::Mark;
use sordini_raft::NodeId;
use std::time::Duration;

const DECOMMISSIONED: &str = "this node was decommissioned";
const REJOIN: &str = "To add it again, start it with an empty data directory and --join";

impl Node {
    /// For tests: does what would be due after so much idle time. Retention applies, offsets and
    /// transactional ids expire, and open transactions time out.
    pub fn age(&mut self, ctx: &mut TurnContext<'_>, by: Duration) {
        let by_ms = i64::try_from(by.as_millis()).unwrap_or(i64::MAX);
        let wall = Wall(self.replicas.store.wall(ctx.now).0.saturating_add(by_ms));
        let until = ctx.now.mono + by;
        let logs: Vec<LogId> = self.replicas.partitions.keys().copied().collect();
        for log in logs.into_iter().filter(|log| *log != LogId::METADATA) {
            // Followers learn the new log start offset from their leader.
            if self.replicas.partitions.leads(log) {
                self.maintenance.apply_retention(&mut self.replicas, log, wall);
            }
            // As in Kafka, the next append rolls an old segment, and the cleaner can then take it.
            let config = &self.replicas.partition(log).config;
            let is_due =
                config.cleanup_compact && by.as_millis() >= log_config(config).segment_ms.into();
            let active = self.replicas.storage().segments(log).last();
            if is_due && active.is_some_and(|segment| segment.bytes > 0) {
                self.replicas.store.end_segment(log);
            }
        }
        let (Lent { coordinators, controller, replicas, .. }, mut cx) = self.lend(ctx);
        coordinators.age(controller, replicas, &mut cx, until, wall);
    }

    /// Recovery has read the disk: restores the partitions and the metadata.
    pub(super) fn on_recovered(&mut self, ctx: &mut TurnContext<'_>, found: Recovered) {
        ctx.facts.extend(found.findings.iter().cloned().map(Fact::Warning));
        let Restored { proposed, history } =
            match self.replicas.restore(&self.local, &mut self.peers, &mut self.rng, ctx, &found) {
                Ok(restored) => restored,
                Err(why) => return ctx.facts.push(Fact::Fatal(why)),
            };
        if self.local.is_clustered() {
            self.admission.restore_peers(
                &self.replicas.metadata,
                &self.local,
                &mut self.peers,
                &proposed,
            );
        }
        self.controller.set_proposed(proposed);
        self.admission.restore_history(history);
        let committed = self.replicas.partition(LogId::METADATA).high_watermark();
        let resumed = self.apply_metadata(ctx, committed);
        if self
            .replicas
            .metadata
            .has_decommissioned(self.local.me(), self.replicas.partitions.directory_id())
        {
            return ctx.facts.push(Fact::Fatal(format!("{DECOMMISSIONED}. {REJOIN}")));
        }
        self.replicas.store.marks().mark_if(Mark::ChangeResumed, resumed);
        match self.local.is_clustered() {
            // Peers must not learn of this directory id before it is durable.
            true => self.replicas.metadata_applied(committed, true),
            false => {
                let (controller, replicas, local, peers, mut drafting) = self.lend_controller();
                controller.register_cluster(replicas, local, peers, &mut drafting, ctx)
            }
        }
        self.local.stage = Stage::Starting(self.replicas.storage().open_seq());
        ctx.facts.push(Fact::Recovered {
            boot: found.boot,
            logs: self.replicas.partitions.len() as u64,
            groups: found.groups,
            replayed_bytes: found.bytes,
        });
    }

    /// The first commit batch of this process is durable: the node joins its cluster, or serves.
    pub(super) fn open(&mut self, ctx: &mut TurnContext<'_>) {
        match self.local.is_clustered() {
            true => self.local.stage = Stage::Joining,
            false => self.serve(ctx),
        }
    }

    /// Clients are served from now on.
    pub(super) fn serve(&mut self, ctx: &mut TurnContext<'_>) {
        self.local.stage = Stage::Serving;
        self.admission.record_missed_peers(&mut self.replicas, &self.peers);
        self.maintenance.start(ctx.now.mono);
        let (Lent { coordinators, controller, replicas, .. }, mut cx) = self.lend(ctx);
        coordinators.start(controller, replicas, &mut cx);
    }

    /// A decommissioned node stops by itself. It may still lead partitions that it has left.
    pub(super) fn stop_if_decommissioned(&mut self, ctx: &mut TurnContext<'_>) {
        if self.replicas.health.condition() != Condition::Stopping
            && self.admission.is_decommissioned(&self.replicas, &self.local)
        {
            ctx.facts.push(Fact::Warning(format!("{DECOMMISSIONED}, and stops. {REJOIN}")));
            self.begin_shutdown(ctx);
        }
    }

    /// Shuts down in order. A node that serves beside others may first wait for the stop lease.
    pub fn shut_down(&mut self, ctx: &mut TurnContext<'_>) {
        if self.local.config.shutdown_wait_ms == 0
            || self.local.stage != Stage::Serving
            || self.peers.nodes().next().is_none()
        {
            return self.begin_shutdown(ctx);
        }
        let Node { stop_lease, local, peers, waits, rng, .. } = self;
        stop_lease.request(&mut Context { local, peers, waits, rng, turn: ctx });
    }

    pub(super) fn stop_lease_tick(&mut self, ctx: &mut TurnContext<'_>) {
        let Node { stop_lease, replicas, local, peers, waits, rng, .. } = self;
        if stop_lease.tick(replicas, &mut Context { local, peers, waits, rng, turn: ctx }) {
            self.begin_shutdown(ctx);
        }
    }

    pub(super) fn on_stop_message(
        &mut self,
        ctx: &mut TurnContext<'_>,
        from: NodeId,
        message: StopMessage,
    ) {
        let Node { stop_lease, disk_probe, replicas, local, peers, waits, rng, .. } = self;
        let mut cx = Context { local, peers, waits, rng, turn: ctx };
        match message {
            StopMessage::Probe(round) => disk_probe.on_probe(replicas, &mut cx, from, round),
            StopMessage::Synced(round) => disk_probe.on_synced(from, round),
            _ => stop_lease.on_message(replicas, &mut cx, from, message),
        }
    }

    /// See [`DiskProbe::poll`](crate::admission::DiskProbe::poll).
    pub(crate) fn probe_disks(&mut self, ctx: &mut TurnContext<'_>) -> Option<Vec<NodeId>> {
        let Node { disk_probe, replicas, local, peers, waits, rng, .. } = self;
        disk_probe.poll(replicas, &mut Context { local, peers, waits, rng, turn: ctx })
    }

    /// Begins the shutdown, in a cluster by transferring all leaderships.
    fn begin_shutdown(&mut self, ctx: &mut TurnContext<'_>) {
        self.stop_lease.on_shutdown(ctx.facts);
        if !self.local.is_clustered()
            || self.local.stage != Stage::Serving
            || !self.local.config.controlled_shutdown
        {
            return self.drain(ctx);
        }
        self.replicas.transfers.begin_shutdown(ctx.now.mono);
        // Peers must know at once that they should not transfer anything here.
        self.tick_at = ctx.now.mono;
        self.cluster_tick(ctx);
    }
}
