//! The leader's decision on how far a log is compacted, and which tombstones and markers may go.
//!
//! Replicas copy from each other at any time, to catch up or to repair. So a tombstone or marker
//! stays until no replica, voter or learner, still stores a record that depends on it. Each replica
//! reports its clean point after every cleaning; one that has not reported counts as not cleaned.

use super::{Node, TurnContext};
use crate::metadata::MetadataRecord;
use crate::peers::frame::Frame;
use sordini_log::clean::{CleanPoint, Step};
use sordini_log::{LogId, Mono, Offset};
use sordini_mutant::mutant;
use sordini_raft::consensus::ReplicaId;

/// After so long a decision that the metadata do not show is sent again, ms.
const DECIDE_AGAIN_MS: u64 = 1000;

impl Node {
    /// Proposes how far a log will be clean, and from where on tombstones stay.
    pub(super) fn decide(&mut self, ctx: &mut TurnContext<'_>, through: Offset) {
        if !mutant!(R05, self.may_decide(), true) {
            return self.abandon_cleaning(ctx);
        }
        let work = self.compactor.work.as_ref().expect("it asks");
        let (log, (topic, partition), horizon_max) = (work.log, work.partition, work.horizon_max);
        let retention_ms = self.partition(log).config.delete_retention_ms;
        let wall = self.storage.wall(ctx.now);
        let before = self.compaction_of(topic, partition);
        let mut compaction = before.go_on(through, wall.0, retention_ms);
        let cleaned = mutant!(R16, self.cleaned_by_all(log).max(before.point.horizon), through);
        compaction.point.horizon = compaction.point.horizon.min(horizon_max).min(cleaned);
        let record = MetadataRecord::PartitionCompacted { topic, partition, compaction };
        match self.leader_of(LogId::METADATA) {
            _ if self.is_controller() => self.draft_for(ctx, &record.encode()),
            Some((to, _)) => self.peers.say(to, &Frame::Draft { record: record.encode() }, &[]),
            None => {}
        }
        let work = self.compactor.work.as_mut().expect("as above");
        work.decision = Some((through, ctx.now.mono));
    }

    /// Whether this node still leads in the epoch in which the cleaning began.
    fn may_decide(&self) -> bool {
        let work = self.compactor.work.as_ref().expect("a cleaning is under way");
        self.partition(work.log).leads() == Some(work.epoch)
    }

    /// Goes on if the metadata say that the log will be clean up to `through`.
    pub(super) fn wait_for_decision(
        &mut self,
        ctx: &mut TurnContext<'_>,
        through: Offset,
        at: Mono,
    ) {
        let (topic, partition) = self.compactor.work.as_ref().expect("it waits").partition;
        let decided = self.compaction_of(topic, partition).point;
        if decided.through == through {
            let step = self.apply_decision(decided.horizon);
            self.clean_on(ctx, step);
        } else if decided.through > through || !self.may_decide() {
            // Another leader's decision comes first.
            self.abandon_cleaning(ctx);
        } else if at.after_ms(DECIDE_AGAIN_MS) <= ctx.now.mono {
            self.decide(ctx, through);
        }
    }

    /// Begins the pass that rewrites the segments.
    pub(super) fn apply_decision(&mut self, horizon: Offset) -> Step {
        let log = self.compactor.work.as_ref().expect("a cleaning is under way").log;
        let own = self.storage.clean_point(log);
        let markers_from = if self.others_are_as_clean(log) { own.horizon } else { Offset(0) };
        let preserved = self.partition(log).preserved(markers_from);
        let work = self.compactor.work.as_mut().expect("as above");
        work.decision = None;
        work.cleaning.decided(horizon.max(own.horizon).min(work.horizon_max), preserved)
    }

    /// Whoever leads a partition has decided how far it will be clean. It may say so twice, and may
    /// have been deposed.
    pub(in crate::node) fn draft_for(&mut self, ctx: &mut TurnContext<'_>, record: &[u8]) {
        let Ok(record) = MetadataRecord::decode(record) else { return };
        let MetadataRecord::PartitionCompacted { topic, partition, compaction } = &record else {
            return;
        };
        let topic = self.drafted.topic_by_id(*topic);
        let known = topic.and_then(|topic| topic.partition(*partition));
        let is_news = known.is_some_and(|p| p.compaction.point.through < compaction.point.through);
        if self.is_controller() && is_news {
            self.admin(ctx, |admin| admin.draft.put(record));
        }
    }

    /// On the leader: every replica has and has compacted the log below this offset.
    fn cleaned_by_all(&self, log: LogId) -> Offset {
        let followers = self.partition(log).replicated.replica.followers().iter();
        let cleaned = followers.map(|follower| {
            self.reported_by(log, follower.id).through.min(Offset(follower.ack.held.unwrap_or(0)))
        });
        cleaned.fold(self.storage.clean_point(log).through, Offset::min)
    }

    /// Whether every batch that is gone from this replica is known to be gone from all others.
    fn others_are_as_clean(&self, log: LogId) -> bool {
        let own = self.storage.clean_point(log);
        let is_exact = self.compactor.logs.get(&log).is_some_and(|state| state.exact == Some(own));
        self.other_replicas(log).into_iter().all(|id| {
            let other = self.reported_by(log, id);
            is_exact && other.through >= own.through && other.horizon >= own.horizon
        })
    }

    /// The other voters and learners of a log.
    pub(in crate::node) fn other_replicas(&self, log: LogId) -> Vec<ReplicaId> {
        let replica = &self.partition(log).replicated.replica;
        let members = replica.hard().configuration.members().into_iter();
        members.filter(|id| id.node != replica.me().node).collect()
    }

    fn reported_by(&self, log: LogId, id: ReplicaId) -> CleanPoint {
        let state = self.compactor.logs.get(&log);
        state.and_then(|state| state.reported.get(&id).copied()).unwrap_or_default()
    }

    /// Sends this replica's durable clean point to the others. A lost report only keeps tombstones
    /// for one more cleaning.
    pub(in crate::node) fn report_clean_point(&mut self, log: LogId) {
        let life = self.partition(log).replicated.replica.me().life;
        let frame = Frame::Cleaned { log, life, point: self.storage.clean_point(log) };
        for id in self.other_replicas(log) {
            self.peers.say(id.node, &frame, &[]);
        }
    }

    /// Another replica has reported its clean point.
    pub(in crate::node) fn clean_point_reported(
        &mut self,
        from: ReplicaId,
        log: LogId,
        point: CleanPoint,
    ) {
        if self.partitions.contains_key(&log) && self.other_replicas(log).contains(&from) {
            self.compactor.logs.entry(log).or_default().reported.insert(from, point);
        }
    }

    /// Forgets logs and replicas that are gone.
    pub(super) fn prune_clean_points(&mut self) {
        self.compactor.logs.retain(|log, state| {
            let Some(partition) = self.partitions.get(log) else { return false };
            let members = partition.replicated.replica.hard().configuration.members();
            state.reported.retain(|id, _| members.contains(id));
            true
        });
    }
}
