//! The leader's decision on how far a log is compacted, and which tombstones and markers may go.
//!
//! Replicas copy from each other at any time, to catch up or to repair. So a tombstone or marker
//! stays until no replica, voter or learner, still stores a record that depends on it. Each replica
//! reports its clean point after every cleaning; one that has not reported counts as not cleaned.

use super::Compactor;
use crate::context::{Local, TurnContext};
use crate::maintenance::Maintenance;
use crate::metadata::MetadataRecord;
use crate::replicas::Replicas;
use sordini_log::clean::{CleanPoint, Step};
use sordini_log::{LogId, Mono, Offset};
use sordini_mutant::mutant;
use sordini_raft::consensus::ReplicaId;

/// After so long a decision that the metadata do not show is sent again, ms.
const DECIDE_AGAIN_MS: u64 = 1000;

impl Maintenance {
    /// Proposes how far a log will be clean, and from where on tombstones stay.
    pub(super) fn decide(
        &mut self,
        replicas: &mut Replicas,
        ctx: &mut TurnContext<'_>,
        through: Offset,
    ) {
        if !mutant!(R05, self.may_decide(replicas), true) {
            return self.abandon_cleaning(replicas, ctx);
        }
        let work = self.compactor.work.as_ref().expect("it asks");
        let (log, (topic, partition), horizon_max) = (work.log, work.partition, work.horizon_max);
        let retention_ms = replicas.partition(log).config.delete_retention_ms;
        let wall = replicas.store.wall(ctx.now);
        let before = replicas.metadata.compaction_of(topic, partition);
        let mut compaction = before.go_on(through, wall.0, retention_ms);
        let cleaned =
            mutant!(R16, self.cleaned_by_all(replicas, log).max(before.point.horizon), through);
        compaction.point.horizon = compaction.point.horizon.min(horizon_max).min(cleaned);
        self.compactor.proposal =
            Some(MetadataRecord::PartitionCompacted { topic, partition, compaction });
        let work = self.compactor.work.as_mut().expect("as above");
        work.decision = Some((through, ctx.now.mono));
    }

    /// Takes the decision that the last call has made, which the node sends to the controller.
    pub(crate) fn take_proposal(&mut self) -> Option<MetadataRecord> {
        self.compactor.proposal.take()
    }

    /// Whether this node still leads in the epoch in which the cleaning began.
    fn may_decide(&self, replicas: &Replicas) -> bool {
        let work = self.compactor.work.as_ref().expect("a cleaning is under way");
        replicas.partition(work.log).leads() == Some(work.epoch)
    }

    /// Goes on if the metadata say that the log will be clean up to `through`.
    pub(super) fn wait_for_decision(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        through: Offset,
        at: Mono,
    ) {
        let (topic, partition) = self.compactor.work.as_ref().expect("it waits").partition;
        let decided = replicas.metadata.compaction_of(topic, partition).point;
        if decided.through == through {
            let step = self.apply_decision(replicas, decided.horizon);
            self.continue_cleaning(replicas, local, ctx, step);
        } else if decided.through > through || !self.may_decide(replicas) {
            // Another leader's decision comes first.
            self.abandon_cleaning(replicas, ctx);
        } else if at.after_ms(DECIDE_AGAIN_MS) <= ctx.now.mono {
            self.decide(replicas, ctx, through);
        }
    }

    /// Begins the pass that rewrites the segments.
    pub(super) fn apply_decision(&mut self, replicas: &Replicas, horizon: Offset) -> Step {
        let log = self.compactor.work.as_ref().expect("a cleaning is under way").log;
        let own = replicas.storage().clean_point(log);
        let markers_from =
            if self.others_are_as_clean(replicas, log) { own.horizon } else { Offset(0) };
        let preserved = replicas.partition(log).preserved(markers_from);
        let work = self.compactor.work.as_mut().expect("as above");
        work.decision = None;
        work.cleaning.decided(horizon.max(own.horizon).min(work.horizon_max), preserved)
    }

    /// On the leader: every replica has and has compacted the log below this offset.
    fn cleaned_by_all(&self, replicas: &Replicas, log: LogId) -> Offset {
        let followers = replicas.partition(log).replicated.replica.followers().iter();
        let cleaned = followers.map(|follower| {
            self.reported_by(log, follower.id).through.min(Offset(follower.ack.held.unwrap_or(0)))
        });
        cleaned.fold(replicas.storage().clean_point(log).through, Offset::min)
    }

    /// Whether every batch that is gone from this replica is known to be gone from all others.
    fn others_are_as_clean(&self, replicas: &Replicas, log: LogId) -> bool {
        let own = replicas.storage().clean_point(log);
        let is_exact = self.compactor.logs.get(&log).is_some_and(|state| state.exact == Some(own));
        replicas.partitions.other_replicas(log).into_iter().all(|id| {
            let other = self.reported_by(log, id);
            is_exact && other.through >= own.through && other.horizon >= own.horizon
        })
    }

    fn reported_by(&self, log: LogId, id: ReplicaId) -> CleanPoint {
        let state = self.compactor.logs.get(&log);
        state.and_then(|state| state.reported.get(&id).copied()).unwrap_or_default()
    }

    /// Another replica has reported its clean point.
    pub(crate) fn on_clean_point(
        &mut self,
        replicas: &Replicas,
        from: ReplicaId,
        log: LogId,
        point: CleanPoint,
    ) {
        if replicas.partitions.contains_key(&log)
            && replicas.partitions.other_replicas(log).contains(&from)
            && mutant!(X01, true, self.reported_by(log, from) == CleanPoint::default())
        {
            self.compactor.logs.entry(log).or_default().reported.insert(from, point);
        }
    }

    /// Forgets logs and replicas that are gone.
    pub(super) fn prune_clean_points(&mut self, replicas: &Replicas, local: &Local) {
        let Compactor { logs, pruned, .. } = &mut self.compactor;
        for log in pruned.rotate(logs, local.limits.scan_items_max) {
            let Some(partition) = replicas.partitions.get(&log) else {
                logs.remove(&log);
                continue;
            };
            let members = partition.replicated.replica.hard().configuration.members();
            let state = logs.get_mut(&log).expect("just listed");
            state.reported.retain(|id, _| members.contains(id));
        }
    }
}
