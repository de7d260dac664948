//! ConsumerGroupHeartbeat: a member joins, says what it wants and what it reads, and goes.
//!
//! Clients report their partitions only when these change, and once after a failed heartbeat. So a
//! member that may have missed a response first gets its assignment again, and moves on from there.

use super::saved::{AWAY, Change, Held, HeldParts, Progress, detached};
use super::{Consumers, Member, check_size, is_classic, patterns, plain, put, reconcile};
use crate::group::{Client, Draft, Groups, Leaves, Members, Refusal, Turn};
use rand_core::Rng;
use sordini_mutant::mutant;
use sordini_wire::message::consumer_group_heartbeat::{
    Assignment, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use sordini_wire::primitive::{Str, Uuid};

/// Epoch of whoever joins.
const JOINS: i32 = 0;

/// The answer to a heartbeat.
#[derive(Clone, Debug)]
pub struct Heard {
    /// What the member is told.
    pub response: ConsumerGroupHeartbeatResponse,
    /// When.
    pub leaves: Leaves,
}

/// Why a heartbeat is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The kind of it, for the client.
    pub why: Refusal,
    /// For people.
    pub words: String,
}

impl Refused {
    /// With words.
    pub fn new(why: Refusal, words: String) -> Refused {
        Refused { why, words }
    }

    fn too_large(why: Refusal) -> Refused {
        let words = match why {
            Refusal::Capped => "The broker has reached max.group.state.bytes.",
            _ => "The subscribed topics exceed one record: see journal.file.bytes.",
        };
        Refused::new(why, words.into())
    }
}

impl Groups {
    /// A member of the new protocol is heard of. What cannot be in any group was refused before.
    pub fn consumer_heartbeat(
        &mut self,
        turn: &mut Turn<'_>,
        client: &Client,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<Heard, Refused> {
        let (id, joins) = (&request.group_id, request.member_epoch == JOINS);
        if request.member_epoch >= JOINS {
            self.check_member_size(turn, client, request)?;
        }
        let done = self.with(turn, id, joins, |members, draft| {
            if joins {
                members.leave_streams(draft);
                Consumers::take_over(members, draft)?;
            }
            let Members::Consumer(group) = members else {
                let words = format!("Group {id} is not a consumer group.");
                return Err(Refused::new(Refusal::NotFound, words));
            };
            group.check_connection(draft, client, request)?;
            match request.member_epoch {
                ..0 => group.leave(draft, request),
                _ => group.beat(draft, client, request),
            }
        });
        let not_found = || Refused::new(Refusal::NotFound, format!("Group {id} not found."));
        done.unwrap_or_else(|| Err(not_found()))
    }

    /// Refuses what is too large before the request has changed anything.
    fn check_member_size(
        &self,
        turn: &mut Turn<'_>,
        client: &Client,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<(), Refused> {
        let known = self.groups.get(&request.group_id).and_then(|group| {
            let Members::Consumer(members) = &group.members else { return None };
            let twin = request.instance_id.as_ref().and_then(|id| members.instances.get(id));
            group.saved.consumer.members.get(twin.unwrap_or(&request.member_id))
        });
        let is_member = known.is_some() || request.member_epoch == JOINS;
        let Some(said) = said(known, client, request).filter(|_| is_member) else { return Ok(()) };
        check_size(turn, (&request.group_id, &request.member_id), known, &said)
            .map_err(Refused::too_large)
    }
}

impl Consumers {
    /// Refuses a heartbeat that may have been delayed beyond a later one, unless it changes nothing.
    /// A leave is always served, since clients do not retry it.
    fn check_connection(
        &mut self,
        draft: &Draft<'_, '_>,
        client: &Client,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<(), Refused> {
        let Some(channel) = self.live.channel(&request.member_id) else { return Ok(()) };
        let held = draft.saved.consumer.held(&request.member_id);
        let owned = request.topic_partitions.as_deref().filter(|_| request.member_epoch >= JOINS);
        let keeps = |owned| reconcile::reads_all(owned, &[&held.assigned, &held.revoking]);
        let (releases, epoch) = (!owned.is_none_or(keeps), request.member_epoch);
        let known = draft.saved.consumer.members.get(&request.member_id);
        let updates = epoch == JOINS || epoch > JOINS && said(known, client, request).is_some();
        if releases || updates { channel.check(client.connection, releases) } else { Ok(()) }
    }

    fn beat(
        &mut self,
        draft: &mut Draft<'_, '_>,
        client: &Client,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<Heard, Refused> {
        let drafted = draft.turn.records.len();
        let id = self.admit(draft, request)?;
        let known = draft.saved.consumer.members.get(&id);
        let said = said(known, client, request);
        let wishes_changed = said.is_some_and(|said| self.hear(draft, &id, said));
        self.follow(draft, wishes_changed);
        let owned = request.topic_partitions.as_deref();
        let channel = self.live.channel(&id).expect("a member");
        let arrival = channel.arrive(client.connection, owned.is_some());
        let saved = &draft.saved.consumer;
        let has_missed = ![JOINS, saved.held(&id).epoch].contains(&request.member_epoch);
        let revokes = |next: &Held| next.progress == Progress::Revoking;
        let waits = |next: &Held| arrival.may_lack_grant && revokes(next);
        let next = match has_missed {
            _ if arrival.may_be_delayed => None,
            true => mutant!(G11, None, reconcile::next(saved, &id, None).filter(revokes)),
            false => reconcile::next(saved, &id, owned).filter(|next| !waits(next)),
        };
        let changed = next.is_some_and(|next| self.advance(draft, &id, next));
        self.heard(draft, &id);
        if let Some(why) = self.lookups.refusal(&draft.saved.consumer.members[&id]) {
            return Err(Refused::too_large(why));
        }

        let held = draft.saved.consumer.held(&id);
        let names_topics =
            request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some();
        let is_full = request.rebalance_timeout_ms != -1 && names_topics && owned.is_some();
        let differs = owned.map(|owned| {
            let assigned = &[&held.assigned];
            !(reconcile::reads_all(owned, assigned) && reconcile::reads_only(owned, assigned))
        });
        if changed || differs == Some(true) {
            self.live.channel(&id).expect("a member").announce();
        }
        let repeats = mutant!(G14, arrival.has_reconnected, false);
        let tells = request.member_epoch == JOINS
            || is_full
            || changed
            || repeats && differs != Some(false);
        let response = ConsumerGroupHeartbeatResponse {
            member_id: Some(id.clone()),
            member_epoch: held.epoch,
            heartbeat_interval_ms: heartbeat_ms(draft),
            assignment: tells.then(|| Assignment {
                topic_partitions: plain(&held.assigned).map(topic_partitions).collect(),
                ..Default::default()
            }),
            ..Default::default()
        };
        // Whoever is told nothing new need not wait for the disk.
        let is_news =
            tells || held.epoch != request.member_epoch || draft.turn.records.len() > drafted;
        let leaves = if is_news { Leaves::Committed } else { Leaves::Now };
        Ok(Heard { response, leaves })
    }

    /// Whether somebody is a member, or becomes one; and under which id.
    fn admit(
        &mut self,
        draft: &mut Draft<'_, '_>,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<Str, Refused> {
        let joins = request.member_epoch == JOINS;
        let saved = &draft.saved.consumer;
        let is_known = saved.members.contains_key(&request.member_id);
        let max = draft.turn.settings.consumer.members_max;
        let instance = request.instance_id.as_ref();
        let twin = instance.and_then(|instance| self.instances.get(instance)).cloned();
        if saved.members.len() >= max && !is_known && twin.is_none() {
            let words =
                format!("The consumer group has reached its maximum capacity of {max} members.");
            return Err(Refused::new(Refusal::Full, words));
        }
        if !joins {
            return self.check(draft, request, twin).map(|()| request.member_id.detached());
        }
        let id = match request.member_id.is_empty() {
            true => random_id(draft),
            false => request.member_id.detached(),
        };
        if let (Some(instance), Some(twin)) = (instance, twin)
            && twin != id
        {
            let saved = &draft.saved.consumer;
            let is_away = saved.held(&twin).epoch == AWAY;
            if !is_away && !is_classic(&saved.members[&twin]) {
                let words = format!(
                    "Static member {id} with instance id {instance} cannot join the group because \
                     the instance id is owned by {twin} member."
                );
                return Err(Refused::new(Refusal::InstanceTaken, words));
            }
            self.replace(draft, &twin, &id);
        }
        Ok(id)
    }

    /// Whether a member may go on in the epoch that it tells.
    fn check(
        &self,
        draft: &Draft<'_, '_>,
        request: &ConsumerGroupHeartbeatRequest,
        twin: Option<Str>,
    ) -> Result<(), Refused> {
        self.check_member(draft, request, twin)?;
        let held = draft.saved.consumer.held(&request.member_id);
        let told = request.member_epoch;
        let compared = match told.cmp(&held.epoch) {
            std::cmp::Ordering::Equal => return Ok(()),
            std::cmp::Ordering::Greater => "greater",
            std::cmp::Ordering::Less => "smaller",
        };
        // The answer with the new epoch may have been lost.
        let owned = request.topic_partitions.as_deref();
        let given = [&held.assigned, &held.revoking];
        if told == held.previous_epoch && owned.is_some_and(|o| reconcile::reads_only(o, &given)) {
            return Ok(());
        }
        let words = format!(
            "The consumer group member has a {compared} member epoch ({told}) than the one known \
             by the group coordinator ({}). The member must abandon all its partitions and rejoin.",
            held.epoch
        );
        Err(Refused::new(Refusal::MemberEpoch, words))
    }

    /// Whether the group has this member, as the instance that it says it is.
    fn check_member(
        &self,
        draft: &Draft<'_, '_>,
        request: &ConsumerGroupHeartbeatRequest,
        twin: Option<Str>,
    ) -> Result<(), Refused> {
        let id = &request.member_id;
        let (why, words) = match (&request.instance_id, twin) {
            (Some(instance), None) => {
                (Refusal::UnknownMember, format!("Instance id {instance} is unknown."))
            }
            (Some(instance), Some(twin)) if twin != *id => {
                let words = format!(
                    "Static member {id} with instance id {instance} was fenced by member {twin}."
                );
                (Refusal::Fenced, words)
            }
            _ if draft.saved.consumer.members.contains_key(id) => return Ok(()),
            _ => {
                let group = draft.id;
                let words = format!("Member {id} is not a member of group {group}.");
                (Refusal::UnknownMember, words)
            }
        };
        Err(Refused::new(why, words))
    }

    /// An instance comes back from a new process, with a new id: it takes its own place.
    pub(super) fn replace(&mut self, draft: &mut Draft<'_, '_>, old: &Str, new: &Str) {
        let saved = &draft.saved.consumer;
        let said = saved.members[old].clone();
        let (target, held) = (saved.target(old).clone(), saved.held(old).clone());
        self.take_out(draft, old);
        // A client chooses its id, and may choose that of a member.
        self.take_out(draft, new);
        put(draft, Change::Member { id: new.clone(), said: Some(said) });
        self.note(draft, new);
        put(draft, Change::Target { member: new.clone(), parts: Some(target) });
        let held = Held { epoch: 0, previous_epoch: 0, ..held };
        put(draft, Change::Held { member: new.clone(), held: Some(held) });
    }

    /// Remembers what a member says of itself. Returns whether it wants to read other topics now.
    pub(super) fn hear(&mut self, draft: &mut Draft<'_, '_>, id: &Str, said: Member) -> bool {
        let known = draft.saved.consumer.members.get(id);
        let wishes =
            |said: &Member| (said.subscribed_topic_names.clone(), patterns::of(said).cloned());
        let changed = known.map(wishes).unwrap_or_default() != wishes(&said);
        let was_classic = known.map(is_classic);
        let is_classic = is_classic(&said);
        if let Some(known) = known {
            self.release_instance(id, known);
            self.instances.extend(said.instance_id.clone().map(|instance| (instance, id.clone())));
        }
        put(draft, Change::Member { id: id.clone(), said: Some(said) });
        match was_classic {
            None => self.note(draft, id),
            Some(was) => {
                self.classics = self.classics + usize::from(is_classic) - usize::from(was);
            }
        }
        changed
    }

    /// Takes a member a step further to its target.
    pub(super) fn reconcile(
        &mut self,
        draft: &mut Draft<'_, '_>,
        id: &Str,
        owned: Option<&[TopicPartitions]>,
    ) {
        if let Some(held) = reconcile::next(&draft.saved.consumer, id, owned) {
            self.advance(draft, id, held);
        }
    }

    /// Stores such a step. Returns whether the member may read other partitions now.
    fn advance(&mut self, draft: &mut Draft<'_, '_>, id: &Str, held: Held) -> bool {
        let changed = !same_parts(&held.assigned, &draft.saved.consumer.held(id).assigned);
        put(draft, Change::Held { member: id.clone(), held: Some(held) });
        self.settled(draft, id);
        self.owe_revocation(draft, id);
        changed
    }

    /// A member that has partitions to give back has its rebalance timeout for it.
    pub(super) fn owe_revocation(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        if draft.saved.consumer.held(id).progress == Progress::Revoking {
            self.owe(draft, id);
        }
    }

    /// A member goes. A static one may say that it comes back.
    fn leave(
        &mut self,
        draft: &mut Draft<'_, '_>,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<Heard, Refused> {
        let instance = request.instance_id.as_ref();
        let twin = instance.and_then(|instance| self.instances.get(instance)).cloned();
        self.check_member(draft, request, twin)?;
        let id = &request.member_id.detached();
        if request.member_epoch == AWAY {
            let held = draft.saved.consumer.held(id).clone();
            // Its process reads nothing any more: what it was to give back is free.
            let (revoking, progress) = (HeldParts::new(), Progress::Stable);
            let held = Held { epoch: AWAY, progress, revoking, ..held };
            put(draft, Change::Held { member: id.clone(), held: Some(held) });
            self.settled(draft, id);
            self.heard(draft, id);
        } else {
            self.remove(draft, std::slice::from_ref(id));
        }
        let response = ConsumerGroupHeartbeatResponse {
            member_id: Some(id.clone()),
            member_epoch: request.member_epoch,
            ..Default::default()
        };
        Ok(Heard { response, leaves: Leaves::Committed })
    }
}

/// What a member says of itself with a request; `None` if that is known.
fn said(
    known: Option<&Member>,
    client: &Client,
    request: &ConsumerGroupHeartbeatRequest,
) -> Option<Member> {
    let host = client.host();
    let names = request.subscribed_topic_names.as_deref().map(sorted);
    let rebalance_ms = request.rebalance_timeout_ms;
    if let Some(known) = known {
        let same = |said: &Option<Str>, known: &Option<Str>| said.is_none() || said == known;
        let is_same = same(&request.instance_id, &known.instance_id)
            && same(&request.rack_id, &known.rack_id)
            && same(&request.subscribed_topic_regex, &known.subscribed_topic_regex)
            && same(&request.server_assignor, &known.server_assignor)
            && names.as_ref().is_none_or(|names| *names == known.subscribed_topic_names)
            && [-1, known.rebalance_timeout_ms].contains(&rebalance_ms)
            && (client.id == known.client_id && host == known.client_host)
            && !is_classic(known);
        if is_same {
            return None;
        }
    }
    let known = known.cloned().unwrap_or_else(nobody);
    Some(detached(Member {
        instance_id: request.instance_id.clone().or(known.instance_id),
        rack_id: request.rack_id.clone().or(known.rack_id),
        client_id: client.id.clone(),
        client_host: host,
        subscribed_topic_names: names.unwrap_or(known.subscribed_topic_names),
        subscribed_topic_regex: request
            .subscribed_topic_regex
            .clone()
            .or(known.subscribed_topic_regex),
        rebalance_timeout_ms: match rebalance_ms {
            -1 => known.rebalance_timeout_ms,
            ms => ms,
        },
        server_assignor: request.server_assignor.clone().or(known.server_assignor),
        classic_member_metadata: None,
        unknown_tags: Default::default(),
    }))
}

/// A member that has said nothing yet.
pub(super) fn nobody() -> Member {
    Member {
        instance_id: None,
        rack_id: None,
        subscribed_topic_regex: Some(Str::EMPTY),
        server_assignor: None,
        ..Default::default()
    }
}

/// Names in their order, each once: two lists of the same topics are the same wish.
pub(super) fn sorted(names: &[Str]) -> Vec<Str> {
    let mut names = names.to_vec();
    names.sort_unstable();
    names.dedup();
    names
}

/// Whether two members would read the same, whenever they got it.
fn same_parts(a: &HeldParts, b: &HeldParts) -> bool {
    a.len() == b.len() && plain(a).eq(plain(b))
}

fn topic_partitions((topic_id, partitions): (Uuid, Vec<i32>)) -> TopicPartitions {
    TopicPartitions { topic_id, partitions, ..Default::default() }
}

fn heartbeat_ms(draft: &Draft<'_, '_>) -> i32 {
    draft.turn.settings.consumer.heartbeat_ms(draft.turn.topics, draft.id)
}

/// An id that nobody has, for clients that do not make their own: 122 random bits.
fn random_id(draft: &mut Draft<'_, '_>) -> Str {
    let mut bytes = [0; 16];
    draft.turn.chance.fill_bytes(&mut bytes);
    (bytes[6], bytes[8]) = (bytes[6] & 0x0f | 0x40, bytes[8] & 0x3f | 0x80);
    Str::from(Uuid(bytes).to_string())
}
