//! Applies committed metadata to the components, and founds a cluster.

use super::{Lent, Node};
use crate::admission::{diverged_metadata, enforce_level};
use crate::context::TurnContext;
use crate::metadata::Effect;
use crate::partition::About;
use crate::peers::frame::Frame;
use crate::replicas::events::{Assignment, Step};
use sordini_log::{LogId, Offset};
use sordini_raft::consensus::{Cause, Configuration};

impl Node {
    /// The metadata log is committed up to `end`: applies its records to the logs and coordinators.
    /// Returns whether logs were created or deleted.
    pub(super) fn apply_metadata(&mut self, ctx: &mut TurnContext<'_>, end: Offset) -> bool {
        let level = self.replicas.metadata.feature_level();
        let changes =
            match self.replicas.metadata.commit(&self.local.config, &self.replicas.store, end) {
                Ok(changes) => changes,
                Err(why) => {
                    ctx.facts.push(diverged_metadata(&why));
                    return false;
                }
            };
        if self.replicas.metadata.feature_level() > level {
            enforce_level(&self.replicas.metadata, &self.local, &mut self.peers);
        }
        self.batch_sizes.check_changes(&self.replicas, &self.local, &changes.effects, ctx.facts);
        for effect in changes.effects {
            match effect {
                Effect::Members { dir, topic, name, partition: index, config, members, begins } => {
                    let about = About { log: dir.log, topic, name, index, config };
                    self.apply_assignment(ctx, Assignment { dir, about, members, begins });
                }
                Effect::MetadataMembers => {
                    let cause = Cause::Configure(self.replicas.metadata.members().clone());
                    self.step(ctx, Step { log: LogId::METADATA, cause });
                }
                Effect::DeleteLog { log } => {
                    self.replicas.delete_log(&self.local, &mut self.waits, log, end)
                }
                Effect::Reconfigure { log, config } => self.replicas.reconfigure(log, config),
            }
        }
        let mut has_new_manifest = false;
        for (place, has_garbage) in changes.manifests {
            if has_garbage && self.local.config.remote.is_writable() {
                self.maintenance.tiering.note_garbage(place);
            }
            if let Some(log) = self.replicas.metadata.partition_at(place).map(|known| known.log) {
                has_new_manifest |= self.replicas.on_manifest(&mut self.waits, log);
                self.drive(ctx, log);
            }
        }
        let has_changed = changes.assigns || changes.deletes;
        // After a crash, a replica must not take its local start for the log start offset.
        let is_stored = has_changed || has_new_manifest;
        self.replicas.metadata_applied(end.max(self.replicas.metadata.end()), is_stored);
        if has_changed {
            let (Lent { coordinators, controller, replicas, .. }, mut cx) = self.lend(ctx);
            coordinators.follow_leaderships(controller, replicas, &mut cx);
        }
        if changes.deletes {
            let (Lent { coordinators, replicas, .. }, mut cx) = self.lend(ctx);
            coordinators.on_topics_deleted(replicas, &mut cx, changes.deleted_topics.as_deref());
        }
        has_changed
    }

    /// Sends the compactor's decision, if it has just made one, to the controller.
    pub(super) fn propose_compaction(&mut self, ctx: &mut TurnContext<'_>) {
        let now = ctx.now.mono;
        let Some(record) = self.maintenance.take_proposal().filter(|r| !self.waits_for_cut(r, now))
        else {
            return;
        };
        let record = record.encode();
        if self.replicas.is_controller() {
            let (controller, replicas, local, peers, mut drafting) = self.lend_controller();
            controller.propose_compaction(replicas, local, peers, &mut drafting, ctx, &record);
        } else if let Some((controller, _)) = self.replicas.leader_of(LogId::METADATA) {
            self.peers.say(controller, &Frame::Draft { record }, &[]);
        }
    }

    /// Founds the cluster, if that is up to this node and all founders have met.
    pub(super) fn found_cluster(&mut self, ctx: &mut TurnContext<'_>) {
        if let Some(members) = self.admission.founders(&self.replicas, &self.local, &mut self.peers)
        {
            // Messages to its peers would wake the log, but a sole voter sends none.
            if members.members().len() == 1 {
                self.replicas.active.wake(LogId::METADATA);
            }
            self.learn_voters(ctx, members);
        }
    }

    /// Takes the replica set of the metadata log, if this node is in it.
    pub(super) fn learn_voters(&mut self, ctx: &mut TurnContext<'_>, members: Configuration) {
        let was_new = self.replicas.partitions.metadata_replicas().version == 0;
        let is_member = members
            .members()
            .contains(&self.replicas.partition(LogId::METADATA).replicated.replica.me());
        if !is_member || members.voters.is_empty() {
            return;
        }
        self.step(ctx, Step { log: LogId::METADATA, cause: Cause::Configure(members) });
        // An empty directory accepts any peer, but now it belongs to one cluster.
        if was_new {
            for (node, members) in self.peers.replica_sets() {
                self.admission.check_lineage(
                    &self.replicas,
                    &self.local,
                    &mut self.peers,
                    ctx,
                    node,
                    &members,
                );
            }
        }
    }

    /// Deletes the removed replicas whose chunks have been read, and adds the learners that waited.
    pub(super) fn release_removed(&mut self, ctx: &mut TurnContext<'_>) {
        let (Lent { tiering, replicas, .. }, cx) = self.lend(ctx);
        for log in tiering.take_releasable(replicas, &cx) {
            if let Some(assignment) = self.replicas.release_removed(&self.local, log) {
                self.apply_assignment(ctx, assignment);
            }
        }
    }

    /// A log has a new replica set.
    fn apply_assignment(&mut self, ctx: &mut TurnContext<'_>, mut assignment: Assignment) {
        let (Lent { tiering, replicas, .. }, cx) = self.lend(ctx);
        tiering.before_assignment(replicas, &cx, &assignment);
        self.replicas.restart_after_store(&mut self.peers, &mut self.waits, &mut assignment);
        let log = assignment.about.log;
        let Some(role) = self.replicas.begin_assignment(&self.local, ctx.now, &assignment) else {
            return;
        };
        let cause = self.replicas.reconfiguration(&self.local, ctx, &assignment);
        self.step(ctx, Step { log, cause });
        if let Some(created) = self.replicas.finish_assignment(
            &self.local,
            &mut self.peers,
            &mut self.waits,
            assignment,
            role,
        ) {
            if self.local.is_clustered() {
                self.check_leadership(ctx, log);
            }
            ctx.facts.push(created);
        }
    }
}
