//! Streams groups (KIP-1071): the coordinator assigns the tasks of a Kafka Streams topology.
//!
//! Epochs, targets and reconciliation work as in consumer groups, with tasks in place of
//! partitions. The number of tasks follows from the topology and the topics ([`topology`]).

mod assignor;
mod heartbeat;
mod reconcile;
pub mod saved;
pub mod show;
mod tasks;
pub mod topology;

use super::liveness::Liveness;
use super::offsets::{Commit, Committer};
use super::stored::Stored;
use super::timers::Timer;
use super::{Change as GroupChange, Draft, Refusal, rules};
use crate::config::group::STREAMS_STANDBYS;
use crate::metadata::Metadata;
use saved::{Change, Saved};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Mono, Offset};
use sordini_wire::message::leave_group::MemberIdentity;
use sordini_wire::message::streams_group_heartbeat::{EndpointToPartitions, KeyValue, Subtopology};
use sordini_wire::primitive::Str;
use sordini_wire::record::group::{
    StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMemberValue,
    StreamsGroupTargetAssignmentMetadataValue,
};
use tasks::Task;
use topology::Layout;

/// The group type, as Kafka calls it.
pub const KIND: &str = "streams";

/// What of a streams group ends with its coordinator.
#[derive(Clone, Debug, Default)]
pub(super) struct StreamsGroup {
    pub(super) live: Liveness,
    layout: Layout,
    /// The end of the metadata log when the layout was derived.
    looked_at: Option<Offset>,
    /// The first target waits until then for more members.
    delayed_until: Option<Mono>,
    /// The member that has asked all to shut down.
    shutdown_by: Option<Str>,
    /// The partitions at each endpoint and their version, until an assignment changes.
    endpoints: Option<(i32, Vec<EndpointToPartitions>)>,
}

impl StreamsGroup {
    /// The group as the log has it. Its members get one session timeout to send a heartbeat.
    pub fn restore(draft: &mut Draft<'_, '_>) -> StreamsGroup {
        let (mut group, saved) = (StreamsGroup::default(), &draft.saved.streams);
        group.layout = Layout::of(saved.subtopologies(), draft.turn.topics);
        let ids = saved.members.keys().chain(saved.targets.keys()).chain(saved.current.keys());
        for id in ids.cloned().collect::<BTreeSet<Str>>() {
            // A change that took several batches may have been cut by a crash.
            if !draft.saved.streams.members.contains_key(&id) {
                group.forget(draft, &id);
                continue;
            }
            group.live.load(&id, draft.turn.now.mono);
            group.extend_session(draft, &id);
            group.time_revocation(draft, &id);
        }
        let saved = &draft.saved.streams;
        let members = saved.current.values().map(|current| current.member_epoch);
        if let Some(last) = rules::last_lost_epoch(saved.epoch(), saved.target_epoch(), members) {
            group.begin_epoch_after(draft, last);
        }
        group
    }

    pub fn has_members(&self) -> bool {
        !self.live.is_empty()
    }

    pub fn timer(&mut self, draft: &mut Draft<'_, '_>, timer: Timer) {
        if let Some(id) = self.live.on_timer(draft, timer) {
            self.remove(draft, &id);
        }
    }

    /// An administrator removes members, each named by its ID or its instance ID.
    pub fn dismiss(
        &mut self,
        draft: &mut Draft<'_, '_>,
        leaving: &[MemberIdentity],
    ) -> Vec<Result<(), Refusal>> {
        let members = &draft.saved.streams.members;
        let instances =
            members.iter().filter_map(|(id, m)| Some((m.instance_id.clone()?, id.clone())));
        let instances: BTreeMap<Str, Str> = instances.collect();
        let dismiss = |who: &MemberIdentity| {
            let id = match &who.group_instance_id {
                Some(instance) => instances.get(instance).ok_or(Refusal::UnknownMember)?,
                None => &who.member_id,
            };
            match () {
                () if !who.member_id.is_empty() && who.member_id != *id => Err(Refusal::Fenced),
                () if !draft.saved.streams.members.contains_key(id) => Err(Refusal::UnknownMember),
                () => {
                    self.remove(draft, &id.detached());
                    Ok(())
                }
            }
        };
        leaving.iter().map(dismiss).collect()
    }

    fn extend_session(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        let ms = draft.turn.settings.streams.of(draft.turn.topics, draft.id).session_ms;
        self.live.expect(draft, id, ms as u64);
    }

    /// A member that must revoke tasks has its rebalance timeout for it.
    fn time_revocation(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        self.live.settled(draft, id);
        let saved = &draft.saved.streams;
        if saved.current.get(id).is_some_and(|current| current.state == reconcile::REVOKING) {
            let ms = saved.members[id].rebalance_timeout_ms;
            self.live.owe(draft, id, ms);
        }
    }

    fn remove(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        self.forget(draft, id);
        self.begin_epoch(draft);
        if !self.has_members() {
            (self.shutdown_by, self.delayed_until) = (None, None);
            // Offsets are retained from now on.
            put_target_epoch(draft, draft.saved.streams.target_epoch());
        }
    }

    fn forget(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        self.live.remove(draft, id);
        put(draft, Change::Current(id.clone(), None));
        put(draft, Change::Target(id.clone(), None));
        put(draft, Change::Member(id.clone(), None));
        self.endpoints = None;
    }

    /// Begins an epoch if members, topics or settings have changed, and computes its target.
    fn follow(&mut self, draft: &mut Draft<'_, '_>, mut has_changed: bool) {
        let (saved, metadata) = (&draft.saved.streams, draft.turn.topics);
        if self.looked_at.replace(metadata.end()) != Some(metadata.end()) {
            (self.layout, self.endpoints) = (Layout::of(saved.subtopologies(), metadata), None);
            let next = self.epoch_record(draft, saved.epoch());
            has_changed |= saved.group.as_deref() != Some(&next);
        }
        if has_changed {
            self.begin_epoch(draft);
        }
        self.delayed_until.take_if(|until| *until <= draft.turn.now.mono);
        let saved = &draft.saved.streams;
        if self.delayed_until.is_none() && saved.epoch() > saved.target_epoch() {
            self.assign(draft);
        }
    }

    fn begin_epoch(&mut self, draft: &mut Draft<'_, '_>) {
        self.begin_epoch_after(draft, draft.saved.streams.epoch());
    }

    fn begin_epoch_after(&self, draft: &mut Draft<'_, '_>, last: i32) {
        let epoch = last.max(1).saturating_add(1);
        put(draft, Change::Group(Some(Stored::new(&self.epoch_record(draft, epoch)))));
    }

    /// The group's record, with all that its assignment depends on besides the members.
    fn epoch_record(&self, draft: &Draft<'_, '_>, epoch: i32) -> StreamsGroupMetadataValue {
        let (saved, metadata) = (&draft.saved.streams, draft.turn.topics);
        let standbys = draft.turn.settings.streams.of(metadata, draft.id).standbys;
        let key = Str::of(STREAMS_STANDBYS.trim_start_matches("streams."));
        let setting = KeyValue { key, value: standbys.to_string().into(), ..Default::default() };
        let topology = saved.topology.as_ref().filter(|_| self.layout.problem.is_none());
        StreamsGroupMetadataValue {
            epoch,
            metadata_hash: saved.topics_hash(metadata),
            validated_topology_epoch: topology.map_or(-1, |topology| topology.epoch),
            last_assignment_configs: Some(vec![setting]),
            ..Default::default()
        }
    }

    /// Computes the target of the current epoch. A member with a stale topology gets nothing.
    fn assign(&mut self, draft: &mut Draft<'_, '_>) {
        let saved = &draft.saved.streams;
        let tasks = |wanted: bool| -> Vec<Task> {
            let all = self.layout.tasks.iter().filter(|(_, (_, has_state))| *has_state == wanted);
            all.flat_map(|(id, (count, _))| (0..*count).map(|index| (id.clone(), index))).collect()
        };
        let ids: Vec<Str> =
            saved.members.keys().filter(|id| !saved.is_stale(id)).cloned().collect();
        let member =
            |id: &Str| (saved.members[id].process_id.clone(), reconcile::target(saved, id));
        let members: Vec<assignor::Member> = ids.iter().map(member).collect();
        let standbys = draft.turn.settings.streams.of(draft.turn.topics, draft.id).standbys;
        let parts = assignor::assign(&members, &tasks(true), &tasks(false), standbys as usize);
        for ((id, (_, before)), part) in ids.into_iter().zip(members).zip(parts) {
            if part != before {
                let target = StreamsGroupTargetAssignmentMemberValue {
                    active_tasks: tasks::write(&part.active),
                    standby_tasks: tasks::write(&part.standby),
                    ..Default::default()
                };
                put(draft, Change::Target(id, Some(Stored::new(&target))));
            }
        }
        put_target_epoch(draft, draft.saved.streams.epoch());
    }
}

impl Saved {
    pub fn subtopologies(&self) -> &[Subtopology] {
        self.topology.as_ref().map_or(&[], |topology| &topology.subtopologies)
    }

    fn is_stale(&self, member: &Str) -> bool {
        self.topology.as_ref().is_some_and(|t| self.members[member].topology_epoch < t.epoch)
    }

    fn topics_hash(&self, metadata: &Metadata) -> i64 {
        rules::topics_hash(topology::topics(self.subtopologies()).into_iter(), metadata)
    }

    /// Whether the topics are as they were when the epoch began.
    pub fn agrees_with(&self, metadata: &Metadata) -> bool {
        let hash = self.group.as_ref().map(|group| group.metadata_hash);
        self.members.is_empty() || hash == Some(self.topics_hash(metadata))
    }

    /// The topics that members read.
    pub fn subscribed(&self) -> BTreeSet<Str> {
        let inputs = self.subtopologies().iter().flat_map(topology::inputs);
        inputs.filter(|_| !self.members.is_empty()).cloned().collect()
    }

    /// Since when the group has had no members, in ms since 1970.
    pub fn empty_since(&self) -> Option<i64> {
        let target = self.target.as_ref().filter(|_| self.members.is_empty());
        target.map(|target| target.assignment_timestamp)
    }

    /// Whether a client may commit these offsets.
    pub fn may_commit(&self, who: Committer<'_>, commits: &[Commit]) -> Result<(), Refusal> {
        // A transactional producer need not say which member it works for.
        let is_anonymous = who.is_transactional && who.member.is_empty() && who.instance.is_none();
        if who.generation < 0 && (self.members.is_empty() || is_anonymous) {
            return Ok(());
        }
        let current = self.current.get(who.member).ok_or(Refusal::UnknownMember)?;
        if !who.knows_epochs {
            return Err(Refusal::Version);
        }
        if who.generation == current.member_epoch {
            return Ok(());
        }
        // It may not know its new epoch yet: what it had then and still has, it may commit.
        let held = [&current.active_tasks, &current.active_tasks_pending_revocation];
        let held = held.into_iter().flat_map(|ids| tasks::each(ids));
        let held: tasks::Tasks =
            held.filter(|(_, since)| *since <= who.generation).map(|(task, _)| task).collect();
        let readers = self.subtopologies().iter().flat_map(|subtopology| {
            topology::inputs(subtopology).map(|topic| (topic, &subtopology.subtopology_id))
        });
        let readers: BTreeMap<&Str, &Str> = readers.collect();
        let had = |commit: &Commit| {
            let reader = readers.get(&commit.topic);
            reader.is_some_and(|id| held.contains(&((*id).clone(), commit.partition)))
        };
        let is_valid = who.generation < current.member_epoch && commits.iter().all(had);
        is_valid.then_some(()).ok_or(Refusal::StaleEpoch)
    }

    /// Whether a member may fetch committed offsets in this epoch.
    pub fn may_fetch(&self, member: &str, epoch: i32) -> Result<(), Refusal> {
        let current = self.current.get(member).ok_or(Refusal::UnknownMember)?;
        (epoch == current.member_epoch).then_some(()).ok_or(Refusal::StaleEpoch)
    }
}

/// Deletes all records of the group but its offsets.
pub(super) fn end(draft: &mut Draft<'_, '_>) {
    for change in draft.saved.streams.changes(false) {
        put(draft, change);
    }
}

fn put_target_epoch(draft: &mut Draft<'_, '_>, assignment_epoch: i32) {
    let target = StreamsGroupTargetAssignmentMetadataValue {
        assignment_epoch,
        assignment_timestamp: draft.turn.now.wall.0,
        ..Default::default()
    };
    put(draft, Change::TargetEpoch(Some(Stored::new(&target))));
}

fn put(draft: &mut Draft<'_, '_>, change: Change) {
    draft.put(GroupChange::Streams(change));
}
