//! Creates, reconfigures and removes the replicas that the metadata assign to this node.

use super::Replicas;
use super::events::{Assignment, Role};
use crate::config::topic::TopicConfig;
use crate::env::Env;
use crate::metadata::members::{added_in, directory};
use crate::partition::hard_state::Kept;
use crate::partition::replica::Replicated;
use crate::partition::{Partition, Saved, log_config};
use crate::partition_answers::PartDone;
use crate::seam::Fact;
use sordini_log::{Epoch, LogId, Now, Offset};
use sordini_mutant::mutant;
use sordini_raft::consensus::{Configuration, ReplicaId};

impl Replicas {
    /// Deletes a log, as the metadata below `committed` say.
    pub(crate) fn delete_log(&mut self, env: &mut Env, log: LogId, committed: Offset) {
        self.remove_partition(env, log, &PartDone::Deleted);
        self.leaders.forget(log);
        self.unclaimed.remove(&log);
        if env.is_clustered() {
            // Another leader may have assigned the offsets that responses here wait for.
            self.end_leadership(env, log);
        }
        let deletion = self.partition(LogId::METADATA).committed_to(committed);
        env.waits.deleted(log, deletion);
        if self.storage.contains(log) {
            self.storage.delete(log);
        }
    }

    /// Drops a partition, with all that is kept for it in memory. Queued batches fail with `why`.
    fn remove_partition(&mut self, env: &mut Env, log: LogId, why: &PartDone) {
        self.fail_queue(env, log, why);
        self.leading.remove(&log);
        self.active.forget(log);
        self.confirming.remove(&log);
        self.follower_reads.retain(|(of, _), _| *of != log);
        self.snapshots.forget(log);
        if let Some(removed) = self.partitions.remove(&log) {
            self.deleted_traffic.add(&removed.traffic);
        }
    }

    /// Gives a log the new configuration of its topic.
    pub(crate) fn reconfigure(&mut self, log: LogId, config: TopicConfig) {
        if self.storage.contains(log) {
            self.storage.configure(log, log_config(&config));
        }
        if let Some(partition) = self.partitions.get_mut(&log) {
            partition.configure(config);
        }
    }

    /// Whether no reassignment is in progress, and all replicas here are durable and intact.
    pub(crate) fn is_fully_replicated(&self, env: &Env) -> bool {
        let is_kept = |partition: &Partition| {
            partition.replicated.is_hard_durable()
                && partition.lacks().is_none()
                && (!partition.replicated.is_shared()
                    || self.storage.faulty(partition.log).is_empty())
        };
        env.metadata.life_of(env.me()) == self.directory_id()
            && env.metadata.changing().is_empty()
            && self.quarantined(env).is_empty()
            && self.partitions.values().all(is_kept)
    }

    /// The member of a replica set that is on this node's directory.
    pub(super) fn own_replica(&self, env: &Env, members: &Configuration) -> Option<ReplicaId> {
        let (me, life) = (env.me(), self.directory_id());
        let is_own = |id: &ReplicaId| id.node == me && directory(id.life) == life;
        members.members().into_iter().rfind(is_own)
    }

    /// Prepares this node for a new replica set. `None` if the change is to be ignored.
    pub(crate) fn begin_assignment(
        &mut self,
        env: &Env,
        now: Now,
        assignment: &Assignment,
    ) -> Option<Role> {
        let Assignment { about, members, .. } = assignment;
        let log = about.log;
        // After a crash, changes are applied again that the replica may already be past.
        let hard = self.partitions.get(&log).map(|partition| partition.replicated.replica.hard());
        let hard = hard.or(self.unclaimed.get(&log).map(|saved| &saved.kept.hard));
        if hard.is_some_and(|hard| hard.configuration.version > members.version) {
            return None;
        }
        // Messages about the change may be lost, and a quiescent log repeats nothing.
        if env.is_clustered() {
            self.active.wake(log);
            self.transfers.displaced.insert(log);
        }
        let now = self.wall(now);
        let me = self.own_replica(env, members);
        if me.is_some_and(|me| self.is_quarantined(log, me)) {
            return None;
        }
        // A process that ended behind this may have left it.
        let found = self.unclaimed.remove(&log).filter(|_| self.storage.contains(log));
        let is_it = |saved: &Saved| match env.is_clustered() {
            true => !saved.kept.has_left(env.me()) && me.is_some_and(|m| m.life == saved.kept.life),
            // Without a hard state or records, its creation was interrupted.
            false => saved.kept != Kept::default() || self.storage.size(log) > 0,
        };
        if let Some(saved) = found.filter(is_it) {
            self.recover_partition(env, about.clone(), saved, now);
        }
        let held = self.partitions.get(&log).map(|partition| partition.replicated.replica.me());
        Some(Role { held, assigned: me, is_discarded: self.is_discarded(log, members), now })
    }

    /// Creates, replaces or removes this node's replica, once any that it has knows the new set.
    /// Returns the fact to report if it has created one.
    pub(crate) fn finish_assignment(
        &mut self,
        env: &mut Env,
        assignment: Assignment,
        role: Role,
    ) -> Option<Fact> {
        let (
            Assignment { dir, about, members, begins },
            Role { held, assigned, is_discarded, now },
        ) = (assignment, role);
        let log = about.log;
        let epoch = self.first_epoch(env, log, members.version);
        match (held, assigned) {
            (Some(_), None) if !is_discarded => {
                self.leave(env, log);
                return None;
            }
            (Some(held), Some(assigned)) if held == assigned => return None,
            (Some(_), _) => self.remove_replica(env, log),
            (None, _) => {}
        }
        if self.storage.contains(log) {
            self.reset_log(log);
        }
        let me = assigned?;
        let (topic, index) = (about.name.to_string(), about.index);
        let config = log_config(&about.config);
        if self.storage.contains(log) {
            self.storage.configure(log, config);
        } else {
            self.storage.create(dir, about.topic.0, index as u32, config);
        }
        let storage = &mut self.storage;
        // A snapshot of the metadata does not show that an unclean election started the log empty.
        let is_restarted = members.voters == [me] && added_in(me) == members.version;
        let partition = match begins || is_restarted {
            true => {
                if env.limits.first_offset > 0 {
                    let start = Offset(env.limits.first_offset);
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
        Some(Fact::PartitionCreated { topic, partition: index, log })
    }

    /// This node's replica is no longer a member: it is removed once it does not lead.
    fn leave(&mut self, env: &mut Env, log: LogId) {
        let Some(partition) = self.partitions.get(&log) else { return };
        let replica = &partition.replicated.replica;
        if replica.standing().leader == Some(replica.me()) || self.is_transferring(log) {
            self.leaving.insert(log);
        } else {
            self.remove_replica(env, log);
        }
    }

    /// Removes a replica with all its data. The empty log stays until its topic is deleted: it may
    /// be assigned here again, and the storage never reuses an id.
    fn remove_replica(&mut self, env: &mut Env, log: LogId) {
        self.remove_partition(env, log, &PartDone::NotLeader);
        self.leaving.remove(&log);
        self.end_leadership(env, log);
        self.report_resignation(env, log);
        self.reset_log(log);
    }

    /// How many logs of removed replicas are kept, reset.
    pub(crate) fn left_logs(&self, env: &Env) -> usize {
        let logs = env.metadata.topics().flat_map(|topic| &topic.partitions).map(|p| p.log);
        let is_left =
            |log: &LogId| self.storage.contains(*log) && !self.partitions.contains_key(log);
        logs.filter(is_left).filter(|log| self.storage.end(*log) == Offset(0)).count()
    }

    /// Resets a log that no replica has here. Segments, start offset, epochs, producers and the
    /// compaction point all go, so a replica that returns begins like one that was never here.
    fn reset_log(&mut self, log: LogId) {
        if mutant!(R07, false, true) {
            self.storage.truncate(log, self.storage.start(log));
        } else if self.storage.end(log) > Offset(0) {
            self.storage.restart(log, Offset(0), Epoch(0), &Saved::empty_snapshot());
        }
    }

    /// Resets the logs of replicas that were removed, if the last process did not get to it.
    pub(super) fn reset_removed_logs(&mut self, env: &Env) {
        let removed = self.unclaimed.iter().filter(|(_, saved)| saved.kept.has_left(env.me()));
        let kept: Vec<LogId> = self.quarantined(env).into_iter().map(|(_, log)| log).collect();
        let removed = removed.map(|(log, _)| *log).filter(|log| !kept.contains(log));
        for log in removed.collect::<Vec<_>>() {
            self.reset_log(log);
        }
    }

    /// Removes the replicas that had to hand over their leadership first.
    pub(crate) fn retry_removals(&mut self, env: &mut Env) {
        for log in std::mem::take(&mut self.leaving) {
            self.leave(env, log);
        }
    }
}
