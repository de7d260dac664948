//! Steps the replicas, and hands their events to the other components.
//!
//! [`Replicas`] never calls upward. It returns an event, which is
//! handled here at once and depth first.

use super::{Lent, Node};
use crate::admission::diverged_metadata;
use crate::admission::hello;
use crate::context::{Stage, TurnContext};
use crate::partition::replica::TICK_MS;
use crate::replicas::events::{Event, Inbound, Received, Step};
use crate::replicas::{Replicas, Successors};
use crate::seam::Lane;
use sordini_log::{LogId, Mono, Offset};
use sordini_raft::consensus::Cause;

/// How often reassignments are advanced, in ticks.
const REASSIGNMENT_TICKS: u64 = 2;

/// How often open transactions are checked, in ticks.
const ORPHANS_TICKS: u64 = 10;

impl Node {
    /// When `cluster_tick` is wanted.
    pub(super) fn cluster_deadline(&self) -> Option<Mono> {
        if !self.replicas.speaks_to_peers(&self.local) {
            return None;
        }
        let dials = self.peers.deadline();
        dials.into_iter().chain([self.tick_at]).min()
    }

    /// The periodic work of a cluster's node, in a fixed order.
    pub(super) fn cluster_tick(&mut self, ctx: &mut TurnContext<'_>) {
        let now = ctx.now.mono;
        if !self.replicas.speaks_to_peers(&self.local) || self.tick_at > now {
            return;
        }
        self.tick_at = now.after_ms(TICK_MS);
        self.replicas.heartbeat(&self.local, &mut self.peers, ctx);
        let ticks = self.replicas.health.ticks();
        self.admission.admission_tick(&mut self.replicas, &self.local, &mut self.peers, ctx, ticks);
        self.stop_if_decommissioned(ctx);
        self.stop_lease_tick(ctx);
        if !self.peers.is_admitted {
            return;
        }
        self.detect_failures(ctx);
        self.resend_tick(ctx, ticks);
        let (Lent { coordinators, replicas, .. }, mut cx) = self.lend(ctx);
        replicas.remote_cache.ask_barrier(|| coordinators.create_barrier());
        coordinators.barriers_tick(replicas, &mut cx);
        replicas.remote_cache.pass_barriers(cx.waits, now, |n| coordinators.has_passed_barrier(n));
        self.tick_replicas(ctx);
        self.balance_tick(ctx);
        let Replicas { transfers, partitions, health, active, .. } = &mut self.replicas;
        let successors = Successors { partitions, peers: &self.peers, health };
        transfers.tick(successors, active, &self.local.config, &self.local.limits, now);
        if ticks.is_multiple_of(ORPHANS_TICKS) {
            self.coordinators.orphans_tick(&mut self.replicas, &self.local, &mut self.peers, ctx);
        }
        if ticks.is_multiple_of(REASSIGNMENT_TICKS) {
            let has_conflicts = self.admission.has_conflicts();
            self.controller.report_reassignments(
                &self.replicas,
                &self.local,
                &mut self.peers,
                ctx,
                has_conflicts,
            );
            self.replicas.retry_removals(&mut self.peers, &mut self.waits);
            self.release_removed(ctx);
            let (controller, replicas, local, peers, mut drafting) = self.lend_controller();
            controller.propose_reassignments(replicas, local, peers, &mut drafting, ctx);
            let (controller, replicas, local, peers, mut drafting) = self.lend_controller();
            controller.unclean_tick(replicas, local, peers, &mut drafting, ctx);
            self.repairs_tick(ctx);
        }
        self.controller.check_propagation(&self.peers, &mut self.waits, now);
        self.controller.forwarding_tick(&self.replicas, &mut self.peers, &mut self.waits, now);
    }

    /// Sends what was delayed, and repeats what may have been lost.
    fn resend_tick(&mut self, ctx: &mut TurnContext<'_>, ticks: u64) {
        let hello = hello(&self.replicas, &self.local, &self.peers, Lane::Words);
        let level = self.replicas.metadata.feature_level();
        self.replicas.leaders.relays_tick(&mut self.peers, level, &hello, ticks);
        self.replicas.leaders.resign_superseded(&mut self.peers, level);
        self.replicas.congestion.tick(&self.peers);
        self.replicas.throttle_tick(&self.local, &mut self.peers, ctx);
        let Replicas { read_index, partitions, .. } = &mut self.replicas;
        read_index.resend_rounds(partitions, &mut self.peers, ticks);
    }

    /// Handles an election or a step-down of this node's replica, if there was one.
    pub(super) fn check_leadership(&mut self, ctx: &mut TurnContext<'_>, log: LogId) {
        if let Some(change) =
            self.replicas.update_leadership(&self.local, &mut self.peers, &mut self.waits, ctx, log)
        {
            if log == LogId::METADATA && change.was_leader {
                self.controller.resign();
            }
            if log == LogId::METADATA && change.is_leader {
                match self.replicas.metadata.drafted_state() {
                    Ok(drafted) => {
                        self.controller.set_proposed(drafted);
                        let (controller, replicas, local, peers, mut drafting) =
                            self.lend_controller();
                        controller.register_cluster(replicas, local, peers, &mut drafting, ctx);
                    }
                    Err(why) => ctx.facts.push(diverged_metadata(&why)),
                }
            }
            if change.is_internal {
                let (Lent { coordinators, controller, replicas, .. }, mut cx) = self.lend(ctx);
                coordinators.follow_leaderships(controller, replicas, &mut cx);
            }
        }
        if log == LogId::METADATA
            && self.local.stage == Stage::Joining
            && self.replicas.has_current_metadata(&self.peers)
        {
            self.serve(ctx);
        }
    }

    /// Tells the replicas whose leader's node is lost.
    pub(super) fn detect_failures(&mut self, ctx: &mut TurnContext<'_>) {
        self.replicas.nodes.observe(&self.peers, ctx.now.mono);
        self.report_lost_leaders(ctx);
    }

    /// Continues that with the next slice of the replicas.
    pub(super) fn report_lost_leaders(&mut self, ctx: &mut TurnContext<'_>) {
        let Replicas { nodes, partitions, active, store, .. } = &mut self.replicas;
        let leaderless =
            nodes.wake_logs(partitions, active, store.marks(), &self.local.limits, ctx.now.mono);
        for log in &leaderless {
            self.step(ctx, Step { log: *log, cause: Cause::LeaderLost });
        }
        // A closed connection leaves no doubt, so elections need not wait for the next tick. They
        // begin together after the last slice, and share their syncs.
        if self.replicas.nodes.take_urgency() {
            self.tick_at = ctx.now.mono;
        }
    }

    /// Advances the timers of the replicas that are not quiescent.
    fn tick_replicas(&mut self, ctx: &mut TurnContext<'_>) {
        for log in self.replicas.active.due(&self.replicas.partitions, &self.peers) {
            if let Some(tick) = self.replicas.prepare_tick(&self.peers, &mut self.rng, log) {
                self.step(ctx, tick);
                self.replicas.update_isr(&self.local, &mut self.peers, ctx.now.mono, log);
                let Replicas { active, partitions, store, .. } = &mut self.replicas;
                active.check_quiescence(partitions, store.marks(), &mut self.peers, log);
            }
        }
    }

    /// Ends a repair that has timed out, and transfers the leaderships of incomplete replicas.
    fn repairs_tick(&mut self, ctx: &mut TurnContext<'_>) {
        if let Some((log, source)) = self.maintenance.timed_out_repair(&mut self.replicas, ctx) {
            if let Some(step) = self.replicas.partitions.yield_to_source(log, source) {
                self.step(ctx, step);
            }
            self.maintenance.abandon_repair(&mut self.replicas, ctx);
        }
        for log in self.replicas.partitions.incomplete_logs() {
            let Replicas { snapshots, partitions, health, metadata, .. } = &mut self.replicas;
            let (peers, is_serving) = (&self.peers, self.local.stage == Stage::Serving);
            let successors = Successors { partitions, peers, health };
            if let Some(step) = snapshots.hand_over_incomplete(successors, metadata, log) {
                self.step(ctx, step);
            } else if partitions.accept_incomplete(peers, ctx, log, is_serving) {
                self.drive(ctx, log);
            }
        }
    }

    /// Steps a replica, and acts on the result.
    pub(super) fn step(&mut self, ctx: &mut TurnContext<'_>, step: Step) {
        let log = step.log;
        if self.replicas.step(step) {
            self.drive(ctx, log);
        }
    }

    /// Acts on everything that a replica has produced since the last call. Each event is handled
    /// completely, with all that it causes, before the next one is taken.
    pub(super) fn drive(&mut self, ctx: &mut TurnContext<'_>, log: LogId) {
        // Step down first: the message that deposes a leader can also commit other records at the
        // offsets that its responses wait for.
        if self.replicas.is_deposed(log) {
            self.check_leadership(ctx, log);
        }
        let Some(mut effects) = self.replicas.take_effects(log) else { return };
        while let Some(event) = self.replicas.next_event(
            &self.local,
            &mut self.peers,
            &mut self.waits,
            ctx,
            &mut effects,
        ) {
            match event {
                Event::MetadataCommitted(end) => {
                    self.apply_metadata(ctx, end);
                    self.controller.propagate(
                        &mut self.replicas,
                        &self.local,
                        &mut self.peers,
                        &mut self.waits,
                        ctx,
                        end,
                    );
                    self.waits.committed(log, end);
                }
                Event::RepairRequest { at, to, message } => {
                    if self.maintenance.should_request_repair(&mut self.replicas, ctx, log, at) {
                        self.replicas.send_to_replica(
                            &self.local,
                            &mut self.peers,
                            ctx,
                            log,
                            to,
                            message,
                        );
                    }
                }
            }
        }
        self.replicas.finish_effects(&mut self.peers, &mut self.waits, effects);
        if self.local.is_clustered() {
            self.check_leadership(ctx, log);
        }
    }

    /// Routes a message of another replica.
    pub(super) fn receive(&mut self, ctx: &mut TurnContext<'_>, inbound: Inbound) {
        let (Lent { tiering, replicas, .. }, cx) = self.lend(ctx);
        if tiering.ignores(replicas, &cx, &inbound) {
            return; // the sender repeats it
        }
        self.deliver(ctx, inbound);
    }

    /// Hands a message to its replica. A deferred one has passed tiering's guard on arrival, and
    /// must not count there as recent contact.
    pub(super) fn deliver(&mut self, ctx: &mut TurnContext<'_>, inbound: Inbound) {
        let (node, log, awaited) = (inbound.from, inbound.log, self.maintenance.pending_request());
        match self.replicas.on_message(
            &self.local,
            &mut self.peers,
            &self.waits,
            ctx,
            inbound,
            awaited,
        ) {
            Received::Dropped => {}
            Received::Contradiction(how) => {
                self.admission.contradicted(&self.replicas, &mut self.peers, ctx, node, log, how)
            }
            Received::Repair { from, span, batches } => {
                self.maintenance.on_repair_data(
                    &mut self.replicas,
                    &self.local,
                    &mut self.peers,
                    ctx,
                    (log, from, span),
                    batches,
                );
                // A repair needs the aborted transactions, which only a follower can get back.
                let (partitions, at) = (&self.replicas.partitions, Offset(span.from));
                let is_blocked = partitions.get(&log).is_some_and(|partition| {
                    partition.transactions.aborted.has_lost()
                        || self.maintenance.lacks_room_for_repair(&self.replicas, ctx, log, at)
                });
                if is_blocked && let Some(step) = partitions.yield_to_source(log, from) {
                    self.step(ctx, step);
                }
            }
            Received::Applied => {
                self.drive(ctx, log);
                // A snapshot is applied even if it did not move the high watermark.
                if self.replicas.metadata.newer().is_some() {
                    self.apply_metadata(
                        ctx,
                        self.replicas.partition(LogId::METADATA).high_watermark(),
                    );
                    self.waits.wake_fetches(LogId::METADATA);
                }
            }
        }
    }

    /// End of a turn: sends what was appended to the followers.
    pub(super) fn replicate(&mut self, ctx: &mut TurnContext<'_>) {
        if !self.replicas.speaks_to_peers(&self.local) {
            return;
        }
        for log in self.replicas.take_appended() {
            if self
                .replicas
                .partitions
                .get(&log)
                .is_some_and(|partition| partition.replicated.has_news())
            {
                self.step(ctx, Step { log, cause: Cause::Replicate });
            }
        }
    }

    /// End of a turn: transfers begin, advance and end. A shutdown goes on once they are over.
    pub(super) fn advance_transfers(&mut self, ctx: &mut TurnContext<'_>) {
        let now = ctx.now.mono;
        let Replicas { transfers, partitions, health, .. } = &mut self.replicas;
        let successors = Successors { partitions, peers: &self.peers, health };
        transfers.find_unsuited(successors, &self.local.limits, now);
        loop {
            let Replicas { transfers, partitions, health, active, store, .. } = &mut self.replicas;
            let successors = Successors { partitions, peers: &self.peers, health };
            let Some(step) = transfers.begin_urgent(successors, active, store.marks(), now) else {
                break;
            };
            self.step(ctx, step);
        }
        for transfer in self.replicas.transfers.in_progress() {
            if let Some(step) =
                self.replicas.advance_transfer(&mut self.peers, &mut self.waits, now, transfer)
            {
                self.step(ctx, step);
            }
        }
        let Replicas { transfers, partitions, health, .. } = &self.replicas;
        let successors = Successors { partitions, peers: &self.peers, health };
        if self.local.stage == Stage::Serving
            && transfers.has_handed_over(successors, now)
            && self.coordinators.awaited_offsets.allows_stop(now)
        {
            self.drain(ctx);
        }
    }
}
