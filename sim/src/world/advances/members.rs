//! Group members of all protocols: each catches up with its group, every partition and task gets
//! an owner, and a classic rebalance completes.
//!
//! Only successful heartbeats count as tries. So a member that is silent, dead or slow to revoke
//! stops its group's clock, whatever the timeouts are.

use super::tap::{Exchange, Request, Tap};
use super::{Advances, Party, Survey, Tries};
use crate::check::ADVANCES;
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::world::World;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::config::lookup::Lookup;
use sordini_core::metadata::Metadata;
use sordini_core::seam::ConnId;
use sordini_wire::message::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use sordini_wire::message::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use sordini_wire::message::join_group::{JoinGroupRequest, JoinGroupResponse};
use sordini_wire::message::leave_group::{LeaveGroupRequest, LeaveGroupResponse};
use sordini_wire::message::share_group_heartbeat::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};
use sordini_wire::message::streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, TaskIds,
};
use sordini_wire::message::sync_group::{SyncGroupRequest, SyncGroupResponse};
use sordini_wire::primitive::{Str, Uuid};

/// From this rebalance timeout on, a member counts as having Kafka's default, ms.
const LONG_REBALANCE_MS: i32 = 60_000;
const UNKNOWN_MEMBER: [i16; 2] = [25, 69];

/// What has partitions that can be assigned.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Topic(Uuid),
    Active(Str),
    Standby(Str),
}

type Units = BTreeSet<(Source, i32)>;

/// A heartbeat and its response, in any protocol whose coordinator assigns.
#[derive(Debug, Default)]
struct Beat {
    group: Str,
    member: Str,
    sent_epoch: i32,
    owned: Option<Units>,
    /// Topic names, each with the subtopology that reads it.
    topics: Option<Vec<(Option<Str>, Str)>>,
    code: i16,
    epoch: i32,
    assigned: Option<Units>,
    /// Whether the coordinator has given a reason for assigning nothing.
    has_status: bool,
}

#[derive(Clone, Debug, Default)]
struct Member {
    epoch: i32,
    /// What it was last told, and what it last reported.
    assigned: Units,
    owned: Units,
    topics: Vec<(Option<Str>, Str)>,
    /// Its joins without a response, which may arrive even after it has left.
    open_joins: u32,
    /// When anything about it last changed.
    changed_at: Nanos,
    /// When another member was first told a later epoch after that.
    overtaken_at: Option<Nanos>,
    /// The connection of its last heartbeat. The first on a new one only repeats what was lost.
    conn: ConnId,
    node: u32,
    /// Its heartbeats since any of these, in which it owed nothing.
    beats: Tries,
}

#[derive(Clone, Debug, Default)]
struct Group {
    /// By instance ID, or else by member ID.
    members: BTreeMap<Str, Member>,
    /// The classic members, with their successful heartbeats since they last joined.
    classic: BTreeMap<Str, Tries>,
    has_had_classic: bool,
    /// The longest session timeout of any of them.
    session: Nanos,
    /// When a classic member first left since the last stored generation. As in Kafka, a failover
    /// brings it back until its session ends. A sync in the generation of that time stores nothing.
    left_at: Option<(Nanos, i32)>,
    /// The highest generation in a JoinGroup response.
    generation: i32,
    changes: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Groups {
    all: BTreeMap<Str, Group>,
    /// The clients with a default rebalance timeout, and whether each is a classic member.
    patient: BTreeMap<u32, bool>,
}

fn identity(instance: Option<&Str>, member: &Str) -> Str {
    instance.unwrap_or(member).clone()
}

/// Before version 4, a first join adds a member whose ID only the response tells.
fn joiner(request: &Request, join: &JoinGroupRequest) -> Str {
    match identity(join.group_instance_id.as_ref(), &join.member_id) {
        id if id.is_empty() && request.version < 4 => format!("{:?}", request.conn).into(),
        id => id,
    }
}

fn partitions(all: &[TopicPartitions]) -> Units {
    let each =
        all.iter().flat_map(|t| t.partitions.iter().map(|p| (Source::Topic(t.topic_id), *p)));
    each.collect()
}

fn tasks(active: Option<&[TaskIds]>, standby: Option<&[TaskIds]>) -> Option<Units> {
    let mut units = Units::new();
    for (all, source) in
        [(active?, Source::Active as fn(Str) -> Source), (standby?, Source::Standby)]
    {
        for ids in all {
            units.extend(ids.partitions.iter().map(|p| (source(ids.subtopology_id.clone()), *p)));
        }
    }
    Some(units)
}

fn unnamed(topics: impl IntoIterator<Item = Str>) -> Vec<(Option<Str>, Str)> {
    topics.into_iter().map(|topic| (None, topic)).collect()
}

impl Beat {
    fn of_consumer(exchange: &Exchange<'_>) -> Option<Beat> {
        let (q, r) =
            exchange.bodies::<ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse>()?;
        // Of a pattern, only the topic with that very name is demanded.
        let (names, pattern) = (q.subscribed_topic_names, q.subscribed_topic_regex);
        let is_said = names.is_some() || pattern.is_some();
        Some(Beat {
            member: identity(q.instance_id.as_ref(), &q.member_id),
            group: q.group_id,
            sent_epoch: q.member_epoch,
            owned: q.topic_partitions.as_deref().map(partitions),
            topics: is_said.then(|| unnamed(names.into_iter().flatten().chain(pattern))),
            code: r.error_code,
            epoch: r.member_epoch,
            assigned: r.assignment.map(|all| partitions(&all.topic_partitions)),
            has_status: false,
        })
    }

    fn of_share(exchange: &Exchange<'_>) -> Option<Beat> {
        let (q, r) =
            exchange.bodies::<ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse>()?;
        Some(Beat {
            group: q.group_id,
            member: q.member_id,
            sent_epoch: q.member_epoch,
            topics: q.subscribed_topic_names.map(unnamed),
            code: r.error_code,
            epoch: r.member_epoch,
            assigned: r.assignment.map(|all| partitions(&all.topic_partitions)),
            ..Beat::default()
        })
    }

    fn of_streams(exchange: &Exchange<'_>) -> Option<Beat> {
        let (q, r) =
            exchange.bodies::<StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse>()?;
        let topics = q.topology.as_ref().map(|topology| {
            let each = topology.subtopologies.iter().flat_map(|part| {
                let internal = part.repartition_source_topics.iter().map(|topic| &topic.name);
                let names = part.source_topics.iter().chain(internal);
                names.map(|name| (Some(part.subtopology_id.clone()), name.clone()))
            });
            each.collect()
        });
        Some(Beat {
            member: identity(q.instance_id.as_ref(), &q.member_id),
            group: q.group_id,
            sent_epoch: q.member_epoch,
            owned: tasks(q.active_tasks.as_deref(), q.standby_tasks.as_deref()),
            topics,
            code: r.error_code,
            epoch: r.member_epoch,
            assigned: tasks(r.active_tasks.as_deref(), r.standby_tasks.as_deref()),
            has_status: r.status.is_some_and(|all| !all.is_empty()),
        })
    }
}

impl Advances {
    /// Whether a group has never had a classic member, whose leader may assign as it likes.
    pub(in crate::world) fn is_assigned_by_coordinator(&self, group: &Str) -> bool {
        self.groups.all.get(group).is_some_and(|group| !group.has_had_classic)
    }
}

impl Groups {
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// All clients with a default rebalance timeout, and the classic members among them.
    pub fn patient_clients(&self) -> (Vec<u32>, Vec<u32>) {
        let classic = self.patient.iter().filter(|(_, is_classic)| **is_classic);
        (self.patient.keys().copied().collect(), classic.map(|(id, _)| *id).collect())
    }

    /// A join adds a member, whether its response arrives or not.
    pub fn on_request(&mut self, request: &Request, client: Option<u32>) {
        if let Some(join) = request.body::<JoinGroupRequest>() {
            let is_patient = join.rebalance_timeout_ms >= LONG_REBALANCE_MS;
            self.patient.extend(client.filter(|_| is_patient).map(|id| (id, true)));
            let (id, group) = (joiner(request, &join), self.all.entry(join.group_id).or_default());
            (group.changes, group.has_had_classic) = (group.changes + 1, true);
            group.session = group.session.max(join.session_timeout_ms.max(0) as u64 * MS);
            group.classic.extend((!id.is_empty()).then_some((id, Tries::default())));
            return;
        }
        let (group, id, epoch, rebalance_ms) =
            if let Some(q) = request.body::<ConsumerGroupHeartbeatRequest>() {
                let id = identity(q.instance_id.as_ref(), &q.member_id);
                (q.group_id, id, q.member_epoch, q.rebalance_timeout_ms)
            } else if let Some(q) = request.body::<StreamsGroupHeartbeatRequest>() {
                let id = identity(q.instance_id.as_ref(), &q.member_id);
                (q.group_id, id, q.member_epoch, q.rebalance_timeout_ms)
            } else if let Some(q) = request.body::<ShareGroupHeartbeatRequest>() {
                (q.group_id, q.member_id, q.member_epoch, 0)
            } else {
                return;
            };
        if epoch <= 0 {
            let is_patient = rebalance_ms >= LONG_REBALANCE_MS;
            self.patient.extend(client.filter(|_| is_patient).map(|id| (id, false)));
            let group = self.all.entry(group).or_default();
            let member = group.members.entry(id).or_default();
            member.open_joins += u32::from(epoch == 0);
            (member.changed_at, member.beats) = (request.at, Tries::default());
            group.changes += 1;
        }
    }

    /// Fails if three heartbeats in a row leave a member behind. No timer is involved in that.
    pub fn on_exchange(&mut self, world: &World, exchange: &Exchange<'_>) -> Result<(), Failure> {
        let now = world.now;
        let beat = Beat::of_consumer(exchange).or_else(|| Beat::of_share(exchange));
        if let Some(beat) = beat.or_else(|| Beat::of_streams(exchange)) {
            let group = self.all.entry(beat.group.clone()).or_default();
            return group.on_beat(beat, exchange.request, now);
        }
        if let Some((q, r)) = exchange.bodies::<JoinGroupRequest, JoinGroupResponse>() {
            let id = joiner(exchange.request, &q);
            let group = self.all.entry(q.group_id).or_default();
            group.changes += 1;
            if r.error_code == 0 {
                group.generation = group.generation.max(r.generation_id);
                group.classic.remove(&id);
                let id = identity(q.group_instance_id.as_ref(), &r.member_id);
                group.classic.insert(id, Tries::default());
            }
        } else if let Some((q, r)) = exchange.bodies::<HeartbeatRequest, HeartbeatResponse>() {
            let id = identity(q.group_instance_id.as_ref(), &q.member_id);
            let beats = self.all.entry(q.group_id).or_default().classic.entry(id).or_default();
            match r.error_code {
                0 => beats.add(now),
                _ => *beats = Tries::default(),
            }
        } else if let Some((q, r)) = exchange.bodies::<SyncGroupRequest, SyncGroupResponse>() {
            let left_at = &mut self.all.entry(q.group_id).or_default().left_at;
            left_at.take_if(|(at, generation)| {
                r.error_code == 0 && *at < exchange.request.at && *generation < q.generation_id
            });
        } else if let Some((q, r)) = exchange.bodies::<LeaveGroupRequest, LeaveGroupResponse>()
            && r.error_code == 0
        {
            let group = self.all.entry(q.group_id).or_default();
            group.left_at = Some((group.left_at.map_or(now, |(at, _)| at), group.generation));
            group.classic.remove(&q.member_id);
            for left in r.members.iter().filter(|member| member.error_code == 0) {
                let instance = left.group_instance_id.as_ref().filter(|id| !id.is_empty());
                group.classic.remove(&identity(instance, &left.member_id));
            }
        }
        Ok(())
    }

    pub fn survey(&self, survey: &mut Survey<'_>, taps: &BTreeMap<ConnId, Tap>) {
        let (world, metadata, now) = (survey.world, survey.calm.metadata, survey.world.now);
        let lookup = Lookup { metadata, config: &world.scenario.broker };
        let delay = |key| 2 * lookup.number(key) as u64 * MS;
        let mut joining: BTreeMap<Str, BTreeSet<Str>> = BTreeMap::new();
        for (conn, tap) in taps {
            let is_with_node = world.links.find(*conn).is_some_and(|link| link.is_with_node());
            if let Some(request) = tap.pending.front().filter(|_| is_with_node)
                && let Some(join) = request.body::<JoinGroupRequest>()
            {
                let id = joiner(request, &join);
                joining.entry(join.group_id).or_default().insert(id);
            }
        }
        for (name, group) in &self.all {
            for (id, member) in &group.members {
                if member.overtaken_at.is_some() && member.beats.is_recent(now) {
                    let party = Party::Member(name.clone(), id.clone());
                    survey.note(party, member.changed_at, 0, member.beats);
                }
            }
            let beats = group.members.values().map(|member| member.beats).reduce(Tries::least);
            if let Some(beats) =
                beats.filter(|beats| beats.is_recent(now) && !group.has_had_classic)
                && let Some(count) = group.unassigned(metadata)
            {
                let wait = delay("group.streams.initial.rebalance.delay.ms");
                let party = Party::Assignment(name.clone());
                survey.note(party, group.changes ^ count << 32, wait, beats);
            }
            // The others must at least be told to join.
            if let Some(joined) = joining.get(name).filter(|_| group.members.is_empty()) {
                let absent = group.classic.iter().filter(|(id, _)| !joined.contains(*id));
                let beats = absent.map(|(_, beats)| *beats).fold(Tries::always(now), Tries::least);
                let wait = delay("group.initial.rebalance.delay.ms");
                let is_back =
                    group.left_at.is_some_and(|(at, _)| at <= world.ledger.causes.failover_at);
                let wait = wait + if is_back { group.session } else { 0 };
                survey.note(Party::Rebalance(name.clone()), group.changes, wait, beats);
            }
        }
    }
}

impl Group {
    fn on_beat(&mut self, beat: Beat, request: &Request, now: Nanos) -> Result<(), Failure> {
        let sent = request.at;
        let is_success = beat.code == 0 && beat.sent_epoch >= 0;
        // A deposed coordinator knows nothing of the epochs of the next.
        for other in self.members.values_mut().filter(|m| is_success && m.node == request.node) {
            if other.overtaken_at.is_none() && other.changed_at < sent && other.epoch < beat.epoch {
                (other.overtaken_at, other.beats) = (Some(now), Tries::default());
            }
        }
        let member = self.members.entry(beat.member.clone()).or_default();
        member.open_joins = member.open_joins.saturating_sub(u32::from(beat.sent_epoch == 0));
        member.node = request.node;
        let has_reconnected = std::mem::replace(&mut member.conn, request.conn) != request.conn;
        let mut has_changed = !is_success || beat.has_status || has_reconnected;
        if is_success {
            has_changed |= std::mem::replace(&mut member.epoch, beat.epoch) != beat.epoch;
            has_changed |= update(&mut member.owned, beat.owned);
            has_changed |= update(&mut member.assigned, beat.assigned);
            has_changed |= update(&mut member.topics, beat.topics);
        }
        if !has_changed && member.owned.is_subset(&member.assigned) {
            if member.overtaken_at.is_none_or(|at| at < sent) {
                member.beats.add(now);
            }
            if member.overtaken_at.is_some() && member.beats.0[0].is_some() {
                let what = format!("{} owes nothing, but stays behind {}", beat.member, beat.group);
                return Err(Failure::new(ADVANCES, what));
            }
            return Ok(());
        }
        (member.changed_at, member.overtaken_at, member.beats) = (now, None, Tries::default());
        self.changes += 1;
        let is_gone =
            beat.code == 0 && beat.sent_epoch == -1 || UNKNOWN_MEMBER.contains(&beat.code);
        if is_gone && member.open_joins == 0 {
            self.members.remove(&beat.member);
        }
        Ok(())
    }

    /// How many wanted partitions and active tasks no member has, if any.
    fn unassigned(&self, metadata: &Metadata) -> Option<u64> {
        let mut wanted = Units::new();
        for (subtopology, name) in self.members.values().flat_map(|member| &member.topics) {
            let Some(topic) = metadata.topic(name) else { continue };
            let source = subtopology.clone().map_or(Source::Topic(topic.id.into()), Source::Active);
            wanted.extend((0..topic.partitions.len() as i32).map(|index| (source.clone(), index)));
        }
        wanted.retain(|unit| self.members.values().all(|member| !member.assigned.contains(unit)));
        (!wanted.is_empty()).then_some(wanted.len() as u64)
    }
}

/// Takes what a message has said, and returns whether that is a change.
fn update<T: PartialEq>(known: &mut T, said: Option<T>) -> bool {
    said.filter(|said| said != known).map(|said| *known = said).is_some()
}
