//! Creates, reconfigures and removes the replicas that the metadata assign to this node.

use super::Replicas;
use super::events::{Assignment, Role};
use crate::base::Incarnation;
use crate::config::topic::TopicConfig;
use crate::context::Local;
use crate::metadata::members::added_in;
use crate::partition::hard_state::Kept;
use crate::partition::replica::Replicated;
use crate::partition::{Partition, Saved, log_config};
use crate::partition_answers::PartDone;
use crate::peers::Peers;
use crate::seam::Fact;
use crate::waits::Waits;
use sordini_log::{Epoch, LogId, Now, Offset};
use sordini_mutant::mutant;

impl Replicas {
    /// Deletes a log, as the metadata below `committed` say.
    pub(crate) fn delete_log(
        &mut self,
        local: &Local,
        waits: &mut Waits,
        log: LogId,
        committed: Offset,
    ) {
        self.remove_partition(waits, log, &PartDone::Deleted);
        self.leaders.forget(log);
        self.forget_removed(log);
        self.unclaimed.take(log);
        if local.is_clustered() {
            // Another leader may have assigned the offsets that responses here wait for.
            self.end_leadership(waits, log);
        }
        let deletion = self.partition(LogId::METADATA).committed_to(committed);
        waits.deleted(log, deletion);
        if self.store.storage.contains(log) {
            self.store.storage.delete(log);
        }
    }

    /// Drops a partition, with all that is kept for it in memory. Queued batches fail with `why`.
    fn remove_partition(&mut self, waits: &mut Waits, log: LogId, why: &PartDone) {
        self.validation.fail(&mut self.partitions, waits, log, why);
        self.leading.remove(&log);
        self.active.forget(log);
        self.read_index.forget(log);
        self.follower_reads.forget(log);
        self.snapshots.forget(log);
        self.partitions.remove(log);
    }

    /// Gives a log the new configuration of its topic.
    pub(crate) fn reconfigure(&mut self, log: LogId, config: TopicConfig) {
        if self.store.storage.contains(log) {
            self.store.storage.configure(log, log_config(&config));
        }
        if let Some(partition) = self.partitions.get_mut(&log) {
            partition.configure(config);
        }
        self.note_tiered(log);
    }

    /// Whether no reassignment is in progress, and all replicas here are durable and intact.
    pub(crate) fn is_fully_replicated(&self, local: &Local) -> bool {
        let is_kept = |partition: &Partition| {
            partition.replicated.is_hard_durable()
                && partition.lacks().is_none()
                && (!partition.replicated.is_shared()
                    || self.store.storage.faulty(partition.log).is_empty())
        };
        self.metadata.directory_of(local.me()) == self.partitions.directory_id()
            && self.metadata.changing().is_empty()
            && self.unclaimed.quarantined(&self.partitions, &self.metadata, local.me()).is_empty()
            && self.partitions.values().all(is_kept)
    }

    /// Prepares this node for a new replica set. `None` if the change is to be ignored.
    pub(crate) fn begin_assignment(
        &mut self,
        local: &Local,
        now: Now,
        assignment: &Assignment,
    ) -> Option<Role> {
        let Assignment { about, members, .. } = assignment;
        let log = about.log;
        // After a crash, changes are applied again that the replica may already be past.
        let hard = self.partitions.get(&log).map(|partition| partition.replicated.replica.hard());
        let hard = hard.or(self.unclaimed.hard_state(log));
        if hard.is_some_and(|hard| hard.configuration.version > members.version) {
            return None;
        }
        // Messages about the change may be lost, and a quiescent log repeats nothing.
        if local.is_clustered() {
            self.active.wake(log);
            self.transfers.note_displaced(log);
        }
        let now = self.store.wall(now);
        let me = self.partitions.own_replica(local.me(), members);
        if me.is_some_and(|me| self.unclaimed.is_quarantined(log, me)) {
            return None;
        }
        // An earlier process may have created the log and crashed before it recorded that.
        let found = self.unclaimed.take(log).filter(|_| self.store.storage.contains(log));
        let is_it = |saved: &Saved| match local.is_clustered() {
            true => {
                !saved.kept.has_left(local.me())
                    && me.is_some_and(|m| Incarnation::of(m) == saved.kept.incarnation())
            }
            // Without a hard state or records, its creation was interrupted.
            false => saved.kept != Kept::default() || self.store.storage.size(log) > 0,
        };
        match found {
            Some(saved) if is_it(&saved) => {
                self.recover_partition(local, about.clone(), saved, now)
            }
            Some(saved) if self.removed.contains(log) => self.unclaimed.insert(log, saved),
            Some(saved) => self.keep_removed(local.me(), (log, (about.topic, about.index)), saved),
            None => {}
        }
        let held = self.partitions.get(&log).map(|partition| partition.replicated.replica.me());
        Some(Role {
            held,
            assigned: me,
            is_discarded: self.partitions.is_discarded(log, members),
            now,
        })
    }

    /// Creates, replaces or removes this node's replica, once any that it has knows the new set.
    /// Returns the fact to report if it has created one.
    pub(crate) fn finish_assignment(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        waits: &mut Waits,
        assignment: Assignment,
        role: Role,
    ) -> Option<Fact> {
        let (
            Assignment { dir, about, members, begins },
            Role { held, assigned, is_discarded, now },
        ) = (assignment, role);
        let log = about.log;
        let epoch = self.leaders.first_epoch(&self.partitions, &local.limits, log, members.version);
        match (held, assigned) {
            (Some(_), None) if !is_discarded => {
                self.leave(peers, waits, log);
                return None;
            }
            (Some(held), Some(assigned)) if held == assigned => return None,
            (Some(_), _) => self.remove_replica(peers, waits, log),
            (None, _) => {}
        }
        if held.is_none() {
            self.set_aside_only_copy(log, &members, assigned);
        }
        // A majority may need a voter, but can wait for a learner.
        if self.removed.contains(log) && assigned.is_none_or(|me| members.learners.contains(&me)) {
            return None;
        }
        if self.store.storage.contains(log) {
            self.set_aside_now(log);
            self.reset_log(log);
        }
        let me = assigned?;
        let (topic, index) = (about.name.to_string(), about.index);
        let config = log_config(&about.config);
        if self.store.storage.contains(log) {
            self.store.storage.configure(log, config);
        } else {
            self.store.storage.create(dir, about.topic.0, index as u32, config);
        }
        let storage = &mut self.store.storage;
        // A snapshot of the metadata does not show that an unclean election started the log empty.
        let is_restarted = members.voters == [me] && added_in(me) == members.version;
        let partition = match begins || is_restarted {
            true => {
                // What is in the object store survives the loss of all replicas.
                let manifest =
                    self.metadata.manifest((about.topic, index)).filter(|_| members.version > 1);
                let start = manifest.map_or(Offset(local.limits.first_offset), |m| m.end);
                if start > Offset(0) {
                    storage.restart(log, start, Epoch(0), &Saved::empty_snapshot());
                }
                let first = (members.voters[0], epoch);
                Partition::create(about, Replicated::create(me, log, members, first, storage))
            }
            false => {
                let replicated = Replicated::join(me, log, members, storage);
                Partition::recover(about, replicated, Saved::default(), now)
            }
        };
        self.partitions.insert(log, partition);
        self.follow_manifest(log);
        Some(Fact::PartitionCreated { topic, partition: index, log })
    }

    /// This node's replica is no longer a member: it is removed once it does not lead.
    fn leave(&mut self, peers: &mut Peers, waits: &mut Waits, log: LogId) {
        let Some(partition) = self.partitions.get(&log) else { return };
        let replica = &partition.replicated.replica;
        if replica.standing().leader == Some(replica.me()) || self.transfers.has(log) {
            self.transfers.note_leaving(log);
        } else {
            self.remove_replica(peers, waits, log);
        }
    }

    /// Removes a replica with all its data. The empty log stays until its topic is deleted: it may
    /// be assigned here again, and the storage never reuses an id. The data of a tiered replica
    /// that was not following its leader are [kept at first](super::removed).
    pub(super) fn remove_replica(&mut self, peers: &mut Peers, waits: &mut Waits, log: LogId) {
        let is_tiered = |p: &Partition| self.is_tiered(p.place());
        let doubted = self.partitions.get(&log).filter(|p| p.followed_in == 0 && is_tiered(p));
        let doubted = doubted.map(|p| (p.replicated.replica.me().node, p.place(), p.saved()));
        self.remove_partition(waits, log, &PartDone::NotLeader);
        self.transfers.forget_leaving(log);
        self.end_leadership(waits, log);
        self.leaders.report_resignation(peers, self.metadata.feature_level(), log);
        if let Some((me, place, saved)) = doubted {
            self.keep_removed(me, (log, place), saved);
        }
        if !self.removed.contains(log) {
            self.reset_log(log);
        }
    }

    /// How many logs of removed replicas are kept, reset.
    pub(crate) fn left_logs(&self) -> usize {
        let logs = self.metadata.topics().flat_map(|topic| &topic.partitions).map(|p| p.log);
        let is_left =
            |log: &LogId| self.store.storage.contains(*log) && !self.partitions.contains_key(log);
        logs.filter(is_left).filter(|log| self.store.storage.end(*log) == Offset(0)).count()
    }

    /// Resets a log that no replica has here. Segments, start offset, epochs, producers and the
    /// compaction point all go, so a replica that returns begins like one that was never here.
    pub(super) fn reset_log(&mut self, log: LogId) {
        self.forget_removed(log);
        if mutant!(R07, false, true) {
            self.store.storage.truncate(log, self.store.storage.start(log));
        } else if self.store.storage.end(log) > Offset(0) {
            self.store.storage.restart(log, Offset(0), Epoch(0), &Saved::empty_snapshot());
        }
    }

    /// Removes the replicas that had to hand over their leadership first.
    pub(crate) fn retry_removals(&mut self, peers: &mut Peers, waits: &mut Waits) {
        for log in self.transfers.take_leaving() {
            self.leave(peers, waits, log);
        }
    }
}
