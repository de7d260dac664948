//! Who has which logs: the controller decides, the leader of each log says how far it is, and every
//! node does what is committed.
//!
//! A node whose data directory was lost comes back with an empty one. The controller hears of it and
//! writes it down, and from then on every log that had a replica there is given another one, step by
//! step ([`crate::metadata::members`]). Words between nodes may be lost, so all of them are repeated
//! until the change is over.

use super::coordinators::OWN_REPLICAS;
use super::rebuild::Place;
use super::{Node, TurnContext};
use crate::metadata::members::{Progress, directory};
use crate::metadata::{MetadataRecord, TopicId};
use crate::partition::hard_state::Kept;
use crate::partition::replica::Replicated;
use crate::partition::{About, Partition, Saved, log_config};
use crate::peers::frame::{Frame, Loss};
use crate::seam::Fact;
use sordini_log::{Epoch, LogDir, LogId, Offset};
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use sordini_raft::consensus::{Cause, Configuration, Follower, ReplicaId};
use std::collections::{BTreeMap, BTreeSet};

/// Who learns may vote once it lacks no more records than this.
const READY_RECORDS: u64 = 1000;
/// What a change of members takes in a batch, at most, beyond what every record takes.
const MEMBERS_BYTES: usize = 400;
/// A log that begins again has epochs above those that clients know, if it had fewer than so many
/// for each version of its members.
const EPOCHS: u32 = 1 << 12;

/// Logs whose members change.
#[derive(Clone, Debug, Default)]
pub(super) struct Changing {
    /// The end of the committed metadata that the rest was found in.
    seen: Offset,
    logs: Vec<(TopicId, i32, LogId)>,
    /// This node's replicas that lost their hard state and are still members.
    pub quarantined: Vec<(Place, LogId)>,
    /// The losses that nodes have reported, for the controller.
    pub losses: BTreeMap<Place, (NodeId, Loss)>,
    /// Logs of which this node's replica is no member any more, and still leads them.
    leaving: BTreeSet<LogId>,
    /// What the leaders of such logs have said, for the controller.
    progress: BTreeMap<LogId, Progress>,
}

impl Changing {
    /// A leader has said how far a log is.
    pub fn told(&mut self, log: LogId, progress: Progress) {
        self.progress.insert(log, progress);
    }

    /// This node does not decide any more.
    pub fn forget(&mut self) {
        self.progress.clear();
        self.losses.clear();
    }

    /// Logs that this node leads though it is no member any more.
    pub fn leaving(&self) -> impl Iterator<Item = LogId> {
        self.leaving.iter().copied()
    }
}

impl Node {
    /// The life of this node's data directory.
    pub fn life(&self) -> u64 {
        self.partition(LogId::METADATA).replicated.replica.me().life
    }

    /// Whether all logs have the members that they are to have, and this node knows it durably and
    /// has all of theirs, as far as it can say.
    pub fn is_whole(&self) -> bool {
        let is_kept = |partition: &Partition| {
            partition.replicated.is_hard_durable()
                && partition.lacks().is_none()
                && (!partition.replicated.is_shared()
                    || self.storage.faulty(partition.log).is_empty())
        };
        self.metadata.life_of(self.me()) == self.life()
            && self.metadata.changing().is_empty()
            && self.quarantined().is_empty()
            && self.partitions.values().all(is_kept)
    }

    /// The replica of this node's directory among the members of a log.
    pub(super) fn own_replica(&self, members: &Configuration) -> Option<ReplicaId> {
        let (me, life) = (self.me(), self.life());
        let is_own = |id: &ReplicaId| id.node == me && directory(id.life) == life;
        members.members().into_iter().rfind(is_own)
    }

    /// Changes of members go on.
    pub(super) fn members_tick(&mut self, ctx: &mut TurnContext<'_>) {
        let end = self.metadata.end();
        if self.cluster.changing.seen != end {
            self.cluster.changing.logs = self.metadata.changing();
            self.cluster.changing.quarantined = self.quarantined();
            self.cluster.changing.seen = end;
        }
        for (topic, index, log) in self.cluster.changing.logs.clone() {
            self.report_progress(log);
            self.report_survival((topic, index));
        }
        self.report_quarantined();
        for log in std::mem::take(&mut self.cluster.changing.leaving) {
            self.leave(log);
        }
        if self.is_controller() && !self.cluster.transfers.has(LogId::METADATA) {
            self.tell_members();
            self.change_members(ctx);
        }
    }

    /// The leader of a log tells the controller how far the log has come with its members.
    fn report_progress(&mut self, log: LogId) {
        let Some(partition) = self.partitions.get(&log).filter(|p| p.leads().is_some()) else {
            return;
        };
        let replica = &partition.replicated.replica;
        let Some(version) = replica.settled() else { return };
        let end = replica.log().end();
        let is_ready = |f: &&Follower| f.ack.held.is_some_and(|held| held + READY_RECORDS >= end);
        let ready = replica.followers().iter().filter(is_ready).map(|f| f.id).collect();
        let progress = Progress { version, ready };
        match self.leader_of(LogId::METADATA) {
            Some((node, _)) if node == self.me() => self.cluster.changing.told(log, progress),
            Some((node, _)) => self.peers.say(node, &Frame::Progress { log, progress }, &[]),
            None => {}
        }
    }

    /// Members of the metadata log that lack the last word on who they are hear it again: a new one
    /// takes no records before.
    fn tell_members(&mut self) {
        let replica = &self.partition(LogId::METADATA).replicated.replica;
        let members = replica.hard().configuration.clone();
        let lacking = replica.followers().iter().filter(|f| f.ack.version < members.version);
        let lacking: Vec<NodeId> = lacking.map(|f| f.id.node).collect();
        let frame = Frame::Members(members);
        lacking.into_iter().for_each(|node| self.peers.say(node, &frame, &[]));
    }

    /// The controller writes down who has come, and the next step of each change.
    fn change_members(&mut self, ctx: &mut TurnContext<'_>) {
        let mut records = self.newcomers(ctx);
        // What is drafted and not committed yet is looked at when it is.
        let mut losses = std::mem::take(&mut self.cluster.changing.losses);
        if records.is_empty() && !(self.cluster.changing.logs.is_empty() && losses.is_empty()) {
            let changing = self.drafted.changing();
            let logs: BTreeSet<LogId> = changing.iter().map(|(_, _, log)| *log).collect();
            self.cluster.changing.progress.retain(|log, _| logs.contains(log));
            let progress = &self.cluster.changing.progress;
            let next = |(topic, partition, log): (TopicId, i32, LogId)| {
                let place = (topic, partition);
                let rebuild = self.rebuild_step(place, losses.remove(&place));
                rebuild.or_else(|| self.drafted.next_members(place, progress.get(&log)?))
            };
            records.extend(changing.into_iter().filter_map(next));
            records.extend(losses.into_iter().filter_map(|(at, l)| self.rebuild_step(at, Some(l))));
        }
        if records.is_empty() {
            return;
        }
        let has_grown = records.iter().any(|r| matches!(r, MetadataRecord::NodeJoined { .. }));
        self.admin(ctx, |admin| {
            for record in records {
                // What finds no place comes with the next tick.
                if admin.draft.has_room(1, MEMBERS_BYTES) {
                    admin.draft.put(record);
                }
            }
            if has_grown {
                admin.widen_internal_topics(OWN_REPLICAS);
            }
        });
    }

    /// Nodes that are here with another data directory than the metadata say.
    fn newcomers(&self, ctx: &mut TurnContext<'_>) -> Vec<MetadataRecord> {
        let mut records = Vec::new();
        for node in self.peers.nodes().filter(|node| self.peers.is_alive(*node)) {
            let Some(life) = self.peers.hello(node).map(|hello| hello.life) else { continue };
            let known = self.drafted.nodes().get(&node);
            if known.is_some_and(|known| known.life == life) {
                continue;
            }
            if known.is_some() {
                ctx.facts.push(Fact::Warning(format!(
                    "node {} has come back with another data directory: it is sent what it had",
                    node.0
                )));
            }
            records.push(MetadataRecord::NodeJoined { node, life });
        }
        records
    }

    /// A log has these members now. This node makes its replica if it is to have one, and tells one
    /// that it has.
    pub(super) fn members_changed(
        &mut self,
        ctx: &mut TurnContext<'_>,
        (dir, about): (LogDir, About),
        (members, begins): (Configuration, bool),
    ) {
        let log = about.log;
        // After a crash, changes are applied again that the replica may already be past.
        let hard = self.partitions.get(&log).map(|partition| partition.replicated.replica.hard());
        let hard = hard.or(self.found.get(&log).map(|saved| &saved.kept.hard));
        if hard.is_some_and(|hard| hard.configuration.version > members.version) {
            return;
        }
        // Words about the change may be lost, and a log that rests says nothing twice.
        if self.is_clustered() {
            self.cluster.wakeful.wake(log);
            self.cluster.transfers.displaced.insert(log);
        }
        let now = self.storage.wall(ctx.now);
        let me = self.own_replica(&members);
        if me.is_some_and(|me| self.is_quarantined(log, me)) {
            return;
        }
        // A process that ended behind this may have left it.
        let found = self.found.remove(&log).filter(|_| self.storage.contains(log));
        let is_it = |saved: &Saved| match self.is_clustered() {
            true => {
                !saved.kept.has_left(self.me()) && me.is_some_and(|m| m.life == saved.kept.life)
            }
            // Without a hard state or records, its creation was interrupted.
            false => saved.kept != Kept::default() || self.storage.size(log) > 0,
        };
        if let Some(saved) = found.filter(is_it) {
            self.recover_partition(about.clone(), saved, now);
        }
        if let Some(partition) = self.partitions.get_mut(&log) {
            let is_other = me.is_some_and(|me| me != partition.replicated.replica.me());
            partition.step(Cause::Configure(members.clone()), &mut self.storage);
            self.follow_up(ctx, log);
            if me.is_none() {
                return self.leave(log);
            }
            if !is_other {
                return;
            }
            self.let_go(log);
        }
        if self.storage.contains(log) {
            self.empty(log);
        }
        let Some(me) = me else { return };
        let (topic, index) = (about.name.to_string(), about.index);
        let config = log_config(&about.config);
        if self.storage.contains(log) {
            self.storage.configure(log, config);
        } else {
            self.storage.create(dir, about.topic.0, index as u32, config);
        }
        let storage = &mut self.storage;
        let partition = match begins {
            true => {
                if self.limits.first_offset > 0 {
                    let start = Offset(self.limits.first_offset);
                    storage.restart(log, start, Epoch(0), &Saved::empty_snapshot());
                }
                let epoch = self.limits.first_leader_epoch + (members.version - 1) as u32 * EPOCHS;
                let first = (members.voters[0], epoch);
                Partition::create(about, Replicated::create(me, log, members, first, storage))
            }
            false => {
                let replicated = Replicated::join(me, log, members, storage);
                Partition::recover(about, replicated, Saved::default(), now)
            }
        };
        self.partitions.insert(log, partition);
        if self.is_clustered() {
            self.see_leader(ctx, log);
        }
        ctx.facts.push(Fact::PartitionCreated { topic, partition: index, log });
    }

    /// This node's replica is no member of a log any more: it goes, once another one leads.
    fn leave(&mut self, log: LogId) {
        let Some(partition) = self.partitions.get(&log) else { return };
        let replica = &partition.replicated.replica;
        if replica.standing().leader == Some(replica.me()) || self.cluster.transfers.has(log) {
            self.cluster.changing.leaving.insert(log);
        } else {
            self.let_go(log);
        }
    }

    /// Forgets a replica with all that it has. The log itself stays, empty, until its topic is
    /// deleted: it may be wanted here again, and storage uses no id for two logs.
    fn let_go(&mut self, log: LogId) {
        self.forget_queue(log);
        self.cluster.forget(log);
        self.cluster.changing.leaving.remove(&log);
        if let Some(gone) = self.partitions.remove(&log) {
            self.deleted_traffic.add(&gone.traffic);
        }
        self.lost_lead(log);
        self.report_resignation(log);
        self.empty(log);
    }

    /// How many logs of removed replicas are kept, reset.
    pub fn left_logs(&self) -> usize {
        let logs = self.metadata.topics().flat_map(|topic| &topic.partitions).map(|p| p.log);
        let is_left =
            |log: &LogId| self.storage.contains(*log) && !self.partitions.contains_key(log);
        logs.filter(is_left).filter(|log| self.storage.end(*log) == Offset(0)).count()
    }

    /// Resets a log that no replica has here. Segments, start offset, epochs, producers and the
    /// compaction point all go, so a replica that returns begins like one that was never here.
    pub(super) fn empty(&mut self, log: LogId) {
        if mutant!(R07, false, true) {
            self.storage.truncate(log, self.storage.start(log));
        } else if self.storage.end(log) > Offset(0) {
            self.storage.restart(log, Offset(0), Epoch(0), &Saved::empty_snapshot());
        }
    }

    /// Resets the logs of replicas that were removed, if the last process did not get to it.
    pub(super) fn empty_removed(&mut self) {
        let removed = self.found.iter().filter(|(_, saved)| saved.kept.has_left(self.me()));
        let kept: Vec<LogId> = self.quarantined().into_iter().map(|(_, log)| log).collect();
        let removed = removed.map(|(log, _)| *log).filter(|log| !kept.contains(log));
        for log in removed.collect::<Vec<_>>() {
            self.empty(log);
        }
    }

    /// The metadata log has other members now.
    pub(super) fn metadata_members_changed(&mut self, ctx: &mut TurnContext<'_>) {
        let members = self.metadata.members().clone();
        let partition = self.partitions.get_mut(&LogId::METADATA).expect("there from the start");
        partition.step(Cause::Configure(members), &mut self.storage);
        self.follow_up(ctx, LogId::METADATA);
    }
}
