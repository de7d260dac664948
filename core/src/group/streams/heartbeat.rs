//! StreamsGroupHeartbeat: a member joins, reports its tasks, gets its assignment, and leaves.
//!
//! As in consumer groups, a member that may have missed a response first gets its assignment again.

use super::assignor::Part;
use super::saved::{Change, Saved};
use super::topology::{Condition, Layout};
use super::{KIND, StreamsGroup, put, put_target_epoch, reconcile, show, tasks};
use crate::group::consumer::Refused;
use crate::group::rules::{self, Beat};
use crate::group::stored::Stored;
use crate::group::{Client, Connection, Draft, Groups, Members, Refusal, Turn};
use sordini_mutant::mutant;
use sordini_wire::message::streams_group_heartbeat::{
    Status, StreamsGroupHeartbeatRequest as Request, StreamsGroupHeartbeatResponse as Response,
    TopicInfo,
};
use sordini_wire::primitive::Str;
use sordini_wire::record::group::{
    StreamsGroupCurrentMemberAssignmentValue as Current, StreamsGroupMemberMetadataValue as Member,
    StreamsGroupTopologyValue as Topology,
};

/// The epoch of a member that joins, and of a static one that is away.
const JOINS: i32 = 0;
const AWAY: i32 = -2;

/// The new records of a heartbeat, once they are known to fit.
struct Updates {
    member: Option<Stored<Member>>,
    topology: Option<Stored<Topology>>,
}

impl Groups {
    /// Serves a heartbeat whose form was checked. Also returns the internal topics to create.
    pub fn streams_heartbeat(
        &mut self,
        turn: &mut Turn<'_>,
        client: &Client,
        request: &Request,
    ) -> Result<(Beat<Response>, Vec<TopicInfo>), Refused> {
        let (id, joins) = (&request.group_id, request.member_epoch == JOINS);
        let done = self.with(turn, id, joins, |members, draft| {
            let converts = joins && !members.any() && !matches!(members, Members::Share(_));
            if !(converts || matches!(members, Members::Streams(_))) {
                return Err(rules::wrong_type(id, KIND));
            }
            if let Members::Streams(group) = members {
                group.check_connection(&draft.saved.streams, client.connection, request)?;
            }
            let twin = check_member(draft, request)?;
            if let Members::Streams(group) = members {
                check_tasks(&draft.saved.streams, &group.layout, request)?;
            }
            let updates = check_updates(draft, client, request, twin.as_ref())?;
            if !matches!(members, Members::Streams(_)) {
                convert(members, draft);
            }
            let Members::Streams(group) = members else { unreachable!("just converted") };
            Ok(match request.member_epoch {
                ..JOINS => (group.leave(draft, request), Vec::new()),
                _ => {
                    let beat = group.beat(draft, client.connection, request, twin, updates);
                    (beat, group.layout.missing.clone())
                }
            })
        });
        done.unwrap_or_else(|| Err(rules::not_found(id)))
    }
}

/// Makes an empty group a streams group. Its offsets stay, and its epoch continues.
fn convert(members: &mut Members, draft: &mut Draft<'_, '_>) {
    let epoch = members.epoch(draft.saved);
    if let Members::Classic(classic) = members {
        classic.end(draft, Refusal::Rebalancing);
    }
    members.forget(draft);
    let group = StreamsGroup::default();
    if epoch > 0 {
        put(draft, Change::Group(Some(Stored::new(&group.epoch_record(draft, epoch)))));
        put_target_epoch(draft, epoch);
    }
    *members = Members::Streams(Box::new(group));
}

/// What a member says that it runs.
fn owned(request: &Request) -> Option<Part> {
    let (active, standby) = (request.active_tasks.as_ref()?, request.standby_tasks.as_ref()?);
    Some(Part { active: tasks::read(active), standby: tasks::read(standby) })
}

/// Whether a static member has stopped.
fn is_away(saved: &Saved, id: &Str) -> bool {
    saved.current.get(id).is_none_or(|current| current.member_epoch == AWAY)
}

/// Whether the sender may join or go on. Returns the static member that it replaces, if any.
fn check_member(draft: &Draft<'_, '_>, request: &Request) -> Result<Option<Str>, Refused> {
    let (saved, id, sent) = (&draft.saved.streams, &request.member_id, request.member_epoch);
    let is_instance = |member: &Member| member.instance_id == request.instance_id;
    let is_own = saved.members.get(id).is_some_and(|member| is_instance(member));
    let twin = request.instance_id.as_ref().filter(|_| !is_own).and_then(|instance| {
        saved.members.iter().find(|(_, member)| is_instance(member)).map(|(id, _)| (instance, id))
    });
    if let Some((instance, twin)) = twin {
        let why = if sent == JOINS { Refusal::InstanceTaken } else { Refusal::Fenced };
        return match sent == JOINS && is_away(saved, twin) {
            true => Ok(Some(twin.clone())),
            false => Err(Refused::new(why, format!("Member {twin} has instance ID {instance}."))),
        };
    }
    let members_max = draft.turn.settings.streams.members_max;
    let Some(current) = saved.current.get(id).filter(|_| saved.members.contains_key(id)) else {
        return match sent {
            JOINS if saved.members.len() >= members_max => Err(rules::full(members_max)),
            JOINS => Ok(None),
            _ => Err(rules::unknown_member(draft.id, id)),
        };
    };
    // The response with the new epoch may have been lost.
    let has_missed = || {
        sent == current.previous_member_epoch
            && owned(request)
                .is_some_and(|owned| reconcile::covers(&reconcile::held(current), &owned))
    };
    // Only a join carries the topology, so members must rejoin if its record was corrupt.
    if sent > JOINS && saved.topology.is_none() {
        let why = "The coordinator has lost the group's topology. The member must rejoin.";
        return Err(Refused::new(Refusal::MemberEpoch, why.into()));
    }
    match sent <= JOINS || sent == current.member_epoch || has_missed() {
        true => Ok(None),
        false => Err(rules::fenced_epoch(super::KIND, sent, current.member_epoch)),
    }
}

/// Refuses a task that the topology lacks, unless the member still has it from an earlier one.
fn check_tasks(saved: &Saved, layout: &Layout, request: &Request) -> Result<(), Refused> {
    let current = saved.current.get(&request.member_id);
    let current = current.filter(|current| current.member_epoch == request.member_epoch);
    let (Some(current), Some(owned)) = (current, owned(request)) else { return Ok(()) };
    let given = [
        &current.active_tasks,
        &current.standby_tasks,
        &current.active_tasks_pending_revocation,
        &current.standby_tasks_pending_revocation,
    ];
    let given: tasks::Assigned = given.into_iter().flat_map(|ids| tasks::each(ids)).collect();
    let exists = |(subtopology, partition): &tasks::Task| {
        layout.tasks.get(subtopology).is_some_and(|(count, _)| (0..*count).contains(partition))
    };
    let mut all = owned.active.iter().chain(&owned.standby);
    match all.find(|task| !given.contains_key(*task) && !exists(task)) {
        Some((subtopology, partition)) if !layout.tasks.is_empty() => {
            let why = format!("The topology has no task {subtopology}_{partition}.");
            Err(Refused::new(Refusal::Invalid, why))
        }
        _ => Ok(()),
    }
}

fn check_updates(
    draft: &mut Draft<'_, '_>,
    client: &Client,
    request: &Request,
    twin: Option<&Str>,
) -> Result<Updates, Refused> {
    if request.member_epoch < JOINS {
        return Ok(Updates { member: None, topology: None });
    }
    let (saved, ids) = (&draft.saved.streams, draft.id.len() + request.member_id.len());
    let known = saved.members.get(twin.unwrap_or(&request.member_id));
    let member =
        Some(member(known, client, request)).filter(|new| known.is_none_or(|k| **k != *new));
    let member = member.as_ref().map(Stored::new);
    if let Some(new) = &member {
        let size = (new.encoded_len(), new.memory());
        rules::check_size(draft.turn, ids, known.map(Stored::memory), size)?;
    }
    let topology = new_topology(saved, request)?;
    if let Some(new) = &topology {
        let (known, size) = (saved.topology.as_ref(), (new.encoded_len(), new.memory()));
        rules::check_size(draft.turn, ids, known.map(Stored::memory), size)?;
    }
    Ok(Updates { member, topology })
}

/// A member's record after a request.
fn member(known: Option<&Stored<Member>>, client: &Client, request: &Request) -> Member {
    let nobody = Member { instance_id: None, rack_id: None, ..Default::default() };
    let known = known.map_or(nobody, |known| (**known).clone());
    // A join says everything, so a member can also drop its endpoint.
    let endpoint = known.user_endpoint.filter(|_| request.member_epoch != JOINS);
    // Kafka cannot load a member that has a tag twice.
    let mut keys = sordini_btree::BTreeSet::new();
    let tags = request.client_tags.as_ref();
    let tags = tags.map(|all| all.iter().filter(|tag| keys.insert(&tag.key)).cloned().collect());
    Member {
        instance_id: request.instance_id.clone().or(known.instance_id),
        rack_id: request.rack_id.clone().or(known.rack_id),
        client_id: client.id.clone(),
        client_host: client.host(),
        rebalance_timeout_ms: match request.rebalance_timeout_ms {
            -1 => known.rebalance_timeout_ms,
            ms => ms,
        },
        topology_epoch: request.topology.as_ref().map_or(known.topology_epoch, |t| t.epoch),
        process_id: request.process_id.clone().unwrap_or(known.process_id),
        user_endpoint: request.user_endpoint.clone().or(endpoint),
        client_tags: tags.unwrap_or(known.client_tags),
        ..Default::default()
    }
}

/// The topology that a request gives its group. It can change only while no other member runs.
fn new_topology(saved: &Saved, request: &Request) -> Result<Option<Stored<Topology>>, Refused> {
    let Some(sent) = &request.topology else { return Ok(None) };
    let mut subtopologies = sent.subtopologies.clone();
    subtopologies.sort_by(|a, b| a.subtopology_id.cmp(&b.subtopology_id));
    let new = Topology { epoch: sent.epoch, subtopologies, ..Default::default() };
    let is_idle = |id: &Str| *id == request.member_id || is_away(saved, id);
    match &saved.topology {
        Some(known) if **known == new => Ok(None),
        // Members can outlast a topology whose record was corrupt.
        None => Ok(Some(Stored::new(&new))),
        _ if saved.members.keys().all(is_idle) => Ok(Some(Stored::new(&new))),
        Some(known) if new.epoch < known.epoch => Ok(None),
        _ => {
            let why = "The topology differs from that of the group's members. Stop them first.";
            Err(Refused::new(Refusal::Invalid, why.into()))
        }
    }
}

impl StreamsGroup {
    /// Refuses a heartbeat that may have been delayed beyond a later one, if it joins or frees a task.
    fn check_connection(
        &mut self,
        saved: &Saved,
        connection: Connection,
        request: &Request,
    ) -> Result<(), Refused> {
        let Some(channel) = self.live.channel(&request.member_id) else { return Ok(()) };
        let owned = owned(request).filter(|_| request.member_epoch >= JOINS);
        let releases = owned.zip(saved.current.get(&request.member_id));
        let releases = releases
            .is_some_and(|(owned, current)| !reconcile::covers(&owned, &reconcile::held(current)));
        let matters = releases || request.member_epoch == JOINS;
        if matters { channel.check(connection, releases) } else { Ok(()) }
    }

    fn beat(
        &mut self,
        draft: &mut Draft<'_, '_>,
        connection: Connection,
        request: &Request,
        twin: Option<Str>,
        updates: Updates,
    ) -> Beat<Response> {
        let (id, drafted) = (&request.member_id.detached(), draft.turn.records.len());
        let settings = draft.turn.settings.streams.of(draft.turn.topics, draft.id);
        if !self.has_members() {
            self.delayed_until = Some(draft.turn.now.mono.after_ms(settings.delay_ms as u64));
        }
        if let Some(twin) = twin {
            self.replace(draft, &twin, id);
        }
        let has_changed = self.update(draft, id, request.member_epoch == JOINS, updates);
        self.live.insert(id);
        self.extend_session(draft, id);
        self.follow(draft, has_changed);
        let tells = self.reconcile(draft, id, connection, request);
        let has_written = draft.turn.records.len() > drafted;
        self.endpoints.take_if(|_| has_written);
        if request.shutdown_application {
            self.shutdown_by.get_or_insert(id.clone());
        }
        let mut response = Response {
            member_id: id.clone(),
            member_epoch: draft.saved.streams.current[id].member_epoch,
            heartbeat_interval_ms: self.next_heartbeat_ms(draft, settings.heartbeat_ms),
            status: Some(self.status(&draft.saved.streams, id)),
            ..Default::default()
        };
        let current = &draft.saved.streams.current[id];
        if has_written || tells {
            response.active_tasks = Some(tasks::without_epochs(&current.active_tasks));
            response.standby_tasks = Some(tasks::without_epochs(&current.standby_tasks));
            response.warmup_tasks = Some(Vec::new());
        }
        let saved = &draft.saved.streams;
        let (version, endpoints) =
            self.endpoints.get_or_insert_with(|| show::endpoints(saved, &self.layout));
        response.endpoint_information_epoch = *version;
        if *version != request.endpoint_information_epoch {
            response.partitions_by_user_endpoint = Some(endpoints.clone());
        }
        let is_news =
            response.active_tasks.is_some() || response.partitions_by_user_endpoint.is_some();
        Beat { response, is_news }
    }

    /// Takes a member a step towards its target. Returns whether it may not know its assignment.
    fn reconcile(
        &mut self,
        draft: &mut Draft<'_, '_>,
        id: &Str,
        connection: Connection,
        request: &Request,
    ) -> bool {
        let (saved, owned) = (&draft.saved.streams, owned(request));
        let arrival = self.live.channel(id).expect("a member").arrive(connection, owned.is_some());
        let before = saved.current.get(id).map(|current| current.member_epoch);
        let has_missed = request.member_epoch != JOINS && Some(request.member_epoch) != before;
        let revokes = |next: &Current| next.state == reconcile::REVOKING;
        let waits = |next: &Current| arrival.may_lack_grant && revokes(next);
        let next = match has_missed {
            _ if arrival.may_be_delayed => None,
            true => mutant!(G12, None, reconcile::next(saved, id, None).filter(revokes)),
            false => reconcile::next(saved, id, owned.as_ref()).filter(|next| !waits(next)),
        };
        if let Some(next) = &next {
            put(draft, Change::Current(id.clone(), Some(Stored::new(next))));
            self.time_revocation(draft, id);
        }
        let current = &draft.saved.streams.current[id];
        let is_news = next.is_some() || owned.is_some_and(|owned| owned != assigned(current));
        if is_news {
            self.live.channel(id).expect("a member").announce();
        }
        is_news || has_missed || arrival.has_reconnected || request.member_epoch == JOINS
    }

    /// Stores the updates. Returns whether they affect the assignment.
    fn update(
        &mut self,
        draft: &mut Draft<'_, '_>,
        id: &Str,
        joins: bool,
        updates: Updates,
    ) -> bool {
        let known = draft.saved.streams.members.get(id);
        let has_moved = updates.member.as_ref().is_some_and(|new| {
            let placed = |member: &Member| (member.process_id.clone(), member.topology_epoch);
            known.map(|known| placed(known)) != Some(placed(new))
        });
        let has_changed = has_moved || updates.topology.is_some();
        if updates.topology.is_some() {
            put(draft, Change::Topology(updates.topology));
            self.looked_at = None;
            // A stopped member of an older topology epoch gets no target, so it keeps no tasks.
            let saved = &draft.saved.streams;
            let is_left = |other: &&Str| *other != id && is_away(saved, other);
            let stale = saved.members.keys().filter(is_left).filter(|other| saved.is_stale(other));
            for other in stale.cloned().collect::<Vec<Str>>() {
                self.forget(draft, &other);
            }
        }
        if updates.member.is_some() {
            put(draft, Change::Member(id.clone(), updates.member));
        }
        // Its tasks may conflict with those of its new process, and a member that joins runs none.
        if has_moved && joins && draft.saved.streams.current.contains_key(id) {
            put(draft, Change::Current(id.clone(), None));
            put(draft, Change::Target(id.clone(), None));
        }
        has_changed
    }

    /// A static member is back with a new ID, and takes its own place.
    fn replace(&mut self, draft: &mut Draft<'_, '_>, old: &Str, new: &Str) {
        let saved = &draft.saved.streams;
        let (member, target) = (saved.members.get(old).cloned(), saved.targets.get(old).cloned());
        let current = saved.current.get(old).map(|current| {
            Stored::new(&Current {
                member_epoch: JOINS,
                previous_member_epoch: 0,
                ..(**current).clone()
            })
        });
        let displaces = saved.members.contains_key(new);
        self.forget(draft, old);
        put(draft, Change::Member(new.clone(), member));
        put(draft, Change::Target(new.clone(), target));
        put(draft, Change::Current(new.clone(), current));
        if displaces {
            self.begin_epoch(draft);
        }
    }

    fn leave(&mut self, draft: &mut Draft<'_, '_>, request: &Request) -> Beat<Response> {
        let id = &request.member_id.detached();
        if request.shutdown_application {
            self.shutdown_by.get_or_insert(id.clone());
        }
        if request.member_epoch == AWAY {
            // Its process runs nothing any more, so what it was to revoke is free.
            let current = &draft.saved.streams.current[id];
            let away = Current {
                member_epoch: AWAY,
                state: reconcile::STABLE,
                active_tasks: current.active_tasks.clone(),
                standby_tasks: current.standby_tasks.clone(),
                ..Default::default()
            };
            put(draft, Change::Current(id.clone(), Some(Stored::new(&away))));
            self.time_revocation(draft, id);
            self.extend_session(draft, id);
            // Static members that all shut down would otherwise be told so again on their return.
            let is_away = |current: &Stored<Current>| current.member_epoch == AWAY;
            self.shutdown_by.take_if(|_| draft.saved.streams.current.values().all(is_away));
        } else {
            self.remove(draft, id);
        }
        let (member_id, member_epoch) = (id.clone(), request.member_epoch);
        Beat { response: Response { member_id, member_epoch, ..Default::default() }, is_news: true }
    }

    /// The interval, or less if the first target is due earlier.
    fn next_heartbeat_ms(&self, draft: &Draft<'_, '_>, interval_ms: i32) -> i32 {
        let left = self.delayed_until.map(|until| until.ms_since(draft.turn.now.mono) + 1);
        left.map_or(interval_ms, |left| left.min(interval_ms as u64) as i32)
    }

    fn status(&self, saved: &Saved, id: &Str) -> Vec<Status> {
        let Layout { problem, .. } = &self.layout;
        let stale = "The member's topology epoch is behind the group's, so it gets no tasks.";
        let delayed = "The first assignment waits for more members.";
        let shutdown = |by: &Str| format!("Member {by} has asked the application to shut down.");
        let all = [
            saved.is_stale(id).then(|| (Condition::StaleTopology, stale.to_owned())),
            self.delayed_until.map(|_| (Condition::AssignmentDelayed, delayed.to_owned())),
            problem.clone(),
            self.shutdown_by.as_ref().map(|by| (Condition::ShutdownApplication, shutdown(by))),
        ];
        let status = |(condition, detail): (Condition, String)| Status {
            status_code: condition as i8,
            status_detail: Str::message(&detail),
            ..Default::default()
        };
        all.into_iter().flatten().map(status).collect()
    }
}

fn assigned(current: &Current) -> Part {
    Part {
        active: tasks::each(&current.active_tasks).map(|(task, _)| task).collect(),
        standby: tasks::each(&current.standby_tasks).map(|(task, _)| task).collect(),
    }
}
