//! JoinGroup: who comes in, with which id, and whether the others must join again for it.

use super::{Classic, FirstMembers, Joining, MEMBER_MEMORY, Member, Phase, Promise, Protocol};
use super::{protocols_memory, waits_ms};
use crate::base::Call;
use crate::group::consumer::Consumers;
use crate::group::timers::Timer;
use crate::group::{Client, Draft, Groups, Leaves, Members, Refusal, Reply, Turn};
use rand_core::Rng;
use sordini_btree::BTreeSet;
use sordini_log::Mono;
use sordini_mutant::mutant;
use sordini_wire::message::join_group::{
    JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse, JoinGroupResponseMember,
};
use sordini_wire::primitive::{Bytes, STRING_BYTES_MAX, Str, Uuid};

/// From this version on, whoever comes without an id is told one and comes again (KIP-394).
pub const ID_REQUIRED: i16 = 4;
/// From this version on, a leader can be told to leave the assignment as it is (KIP-814).
const MAY_SKIP: i16 = 9;
/// How long a member that does not know its id yet may wait for the others, ms: it may have gone
/// and come again.
const NEW_MEMBER_MS: u64 = 5 * 60 * 1000;
/// How long the others wait for the use of an id that was handed out, ms: a client comes back at
/// once.
const PROMISE_AWAITED_MS: u64 = 1000;

impl Groups {
    /// Somebody wants to be a member. The answer may have to wait for the other members.
    pub fn join(
        &mut self,
        turn: &mut Turn<'_>,
        call: Call,
        client: &Client,
        request: &JoinGroupRequest,
    ) {
        let is_new = request.member_id.is_empty();
        let done = self.with(turn, &request.group_id, is_new, |members, draft| {
            if is_new {
                members.leave_streams(draft);
            }
            if let Members::Consumer(group) = members {
                if group.has_members() {
                    return group.join(draft, call, client, request);
                }
                if !is_new {
                    return refuse(draft.turn, call, &request.member_id, Refusal::UnknownMember);
                }
                Consumers::give_up(members, draft);
            }
            let Members::Classic(classic) = members else {
                return refuse(draft.turn, call, &Str::EMPTY, Refusal::Protocol);
            };
            classic.join(draft, call, client, request);
        });
        if done.is_none() {
            refuse(turn, call, &request.member_id, Refusal::UnknownMember);
        }
    }
}

fn refuse(turn: &mut Turn<'_>, call: Call, member: &Str, why: Refusal) {
    turn.answer(call, Leaves::Now, Reply::Join { member: member.clone(), done: Err(why) });
}

impl Classic {
    fn join(
        &mut self,
        draft: &mut Draft<'_, '_>,
        call: Call,
        client: &Client,
        request: &JoinGroupRequest,
    ) {
        let id = &request.member_id;
        let instance = request.group_instance_id.as_deref();
        let known = self.members.contains_key(id);
        let checked = if !self.has_room(draft, id) {
            if known {
                self.put_out(draft, id, Refusal::Full);
            }
            Err((Str::EMPTY, Refusal::Full))
        } else if !self.speaks(request) {
            Err((id.clone(), Refusal::Protocol))
        } else if id.is_empty() || instance.is_none() && self.promised.contains_key(id) {
            Ok(())
        } else {
            self.check_member(id, instance).map_err(|why| (id.clone(), why))
        };
        let checked = checked
            .and_then(|()| self.check_size(draft, client, request).map_err(|e| (id.clone(), e)));
        if let Err((id, why)) = checked {
            return refuse(draft.turn, call, &id, why);
        }
        if known {
            return self.join_again(draft, call, request);
        }
        if !id.is_empty() {
            return self.add(draft, call, client, request, id.detached());
        }
        if draft.saved.is_empty() && self.is_idle() {
            // As in Kafka, whose tools read this log, a group begins with an empty record.
            self.enter(draft, Phase::Empty);
            self.save(draft);
        }
        let new = new_id(draft, client, request);
        if let Some(old) = instance.and_then(|instance| self.instances.get(instance)).cloned() {
            self.replace(draft, call, request, &old, new);
        } else if instance.is_none() && call.version >= ID_REQUIRED {
            self.promise(draft, call, request, new);
        } else {
            self.add(draft, call, client, request, new);
        }
    }

    /// Whether the group takes one more, or this one again.
    fn has_room(&self, draft: &Draft<'_, '_>, id: &str) -> bool {
        let member = self.members.get(id);
        let max = draft.turn.settings.members_max;
        // The record of the group must fit into the log, and assignments take as much again.
        if member.is_none() && 2 * self.bytes > draft.turn.record_bytes_max {
            return false;
        }
        match self.phase {
            Phase::Empty => true,
            // Those count who are there again: the last to come may find that there are fewer
            // places now.
            Phase::Joining(_) => member.is_some_and(|m| m.joining.is_some()) || self.joined < max,
            Phase::Assigning | Phase::Stable => member.is_some() || self.members.len() < max,
        }
    }

    /// Whether what a member says of itself fits the group's record and the node's cap.
    fn check_size(
        &self,
        draft: &mut Draft<'_, '_>,
        client: &Client,
        request: &JoinGroupRequest,
    ) -> Result<(), Refusal> {
        let twin = request.group_instance_id.as_ref().and_then(|id| self.instances.get(id));
        let known = self.members.get(twin.unwrap_or(&request.member_id));
        let longest = request.protocols.iter().map(|p| p.metadata.len()).max().unwrap_or(0);
        let replaced = known.and_then(|m| m.protocols.iter().map(|p| p.metadata.len()).max());
        if self.bytes - replaced.unwrap_or(0) + longest > draft.turn.record_bytes_max {
            return Err(Refusal::Full);
        }
        let before =
            known.map(|m| protocols_memory(m.protocols.iter().map(|p| (&p.name, &p.metadata))));
        let mut after = protocols_memory(request.protocols.iter().map(|p| (&p.name, &p.metadata)));
        if known.is_none() {
            after += MEMBER_MEMORY + 3 * (client.id.len() + draft.id.len());
        }
        let fits = draft.turn.budget.admits_one(before.map(|bytes| bytes as u64), after as u64);
        fits.then_some(()).ok_or(Refusal::Capped)
    }

    /// Whether the request names a protocol that all members speak.
    fn speaks(&self, request: &JoinGroupRequest) -> bool {
        if self.members.is_empty() {
            return !request.protocol_type.is_empty() && !request.protocols.is_empty();
        }
        let by_all = |p: &JoinGroupRequestProtocol| {
            self.speakers.get(&p.name).is_some_and(|speakers| *speakers == self.members.len())
        };
        self.protocol_type.as_ref() == Some(&request.protocol_type)
            && request.protocols.iter().any(by_all)
    }

    /// Tells a client its id, with which it must come again.
    fn promise(
        &mut self,
        draft: &mut Draft<'_, '_>,
        call: Call,
        request: &JoinGroupRequest,
        id: Str,
    ) {
        let now = draft.turn.now.mono;
        let expires = now.after_ms(request.session_timeout_ms.max(0) as u64);
        let held_until = expires.min(now.after_ms(PROMISE_AWAITED_MS));
        let conn = call.id.conn;
        draft.conns.tie(conn, draft.id, &id);
        self.memory += MEMBER_MEMORY + id.len();
        self.promised.insert(id.clone(), Promise { conn, held_until, expires });
        draft.set_timer(held_until, Timer::Promise(id.clone()));
        refuse(draft.turn, call, &id, Refusal::IdRequired);
    }

    /// An id was not used for a while.
    pub(super) fn promise_due(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        let Some(promise) = self.promised.get(id).copied() else { return };
        match promise.expires <= draft.turn.now.mono {
            true => drop(self.break_promise(draft, id)),
            false => draft.set_timer(promise.expires, Timer::Promise(id.clone())),
        }
        self.complete_if_all_joined(draft);
    }

    /// The connection that requested an ID has closed. A client that was told the ID may still join
    /// with it on another connection.
    pub fn abandoned(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        if let Some(promise) = self.promised.get_mut(id) {
            draft.unset_timer(promise.held_until, Timer::Promise(id.clone()));
            promise.held_until = Mono(0);
            mutant!(G10, (), promise.expires = draft.turn.now.mono);
            draft.set_timer(promise.expires, Timer::Promise(id.clone()));
            self.complete_if_all_joined(draft);
        } else if self.put_out(draft, id, Refusal::UnknownMember).is_some() {
            self.rebalance(draft);
        }
    }

    /// Forgets an id that was handed out. Returns whether there was one.
    pub(super) fn break_promise(&mut self, draft: &mut Draft<'_, '_>, id: &str) -> bool {
        let Some((id, promise)) = self.promised.remove_entry(id) else { return false };
        self.memory -= MEMBER_MEMORY + id.len();
        draft.unset_timer(promise.held_until, Timer::Promise(id.clone()));
        draft.unset_timer(promise.expires, Timer::Promise(id.clone()));
        draft.conns.untie(promise.conn, draft.id, &id);
        true
    }

    /// A new member.
    fn add(
        &mut self,
        draft: &mut Draft<'_, '_>,
        call: Call,
        client: &Client,
        request: &JoinGroupRequest,
        id: Str,
    ) {
        self.break_promise(draft, &id);
        let instance = request.group_instance_id.as_ref().map(Str::detached);
        // A static member that comes again is known by its instance.
        let unaware = request.member_id.is_empty() && instance.is_none();
        if unaware {
            draft.conns.tie(call.id.conn, draft.id, &id);
        }
        if self.members.is_empty() {
            self.protocol_type = Some(request.protocol_type.detached());
        }
        let member = Member {
            instance,
            client_id: client.id.detached(),
            client_host: client.host(),
            rebalance_ms: waits_ms(request.rebalance_timeout_ms, request.session_timeout_ms),
            session_ms: request.session_timeout_ms,
            protocols: protocols(request),
            assignment: Bytes::new(),
            joining: Some(call),
            syncing: None,
            is_new: true,
            unaware: unaware.then_some(call.id.conn),
            synced: false,
            expires: Mono(0),
            timer: None,
        };
        self.insert(id.clone(), member);
        self.expect(draft, &id, NEW_MEMBER_MS);
        if let Phase::Joining(Joining { first: Some(FirstMembers { grew, .. }), .. }) =
            &mut self.phase
        {
            *grew = true;
        }
        self.rebalance(draft);
    }

    /// A member of before comes again.
    fn join_again(&mut self, draft: &mut Draft<'_, '_>, call: Call, request: &JoinGroupRequest) {
        let id = request.member_id.detached();
        let changed = !self.members[&id].speaks_as(request);
        let leads = self.leader.as_ref() == Some(&id);
        let must_rebalance = match self.phase {
            Phase::Empty => return refuse(draft.turn, call, &id, Refusal::UnknownMember),
            Phase::Joining(_) => true,
            Phase::Assigning => changed,
            // A leader that joins has seen a change that is none of its own, like new partitions.
            Phase::Stable => changed || leads,
        };
        if !must_rebalance {
            // It may have missed the answer: the generation is the same.
            let joined = self.joined(&id, false);
            let reply = Reply::Join { member: id, done: Ok(joined) };
            return draft.turn.answer(call, Leaves::Now, reply);
        }
        self.update(draft, call, request, &id);
        self.rebalance(draft);
    }

    /// What a member says anew of itself; it waits for the next generation from now on.
    fn update(
        &mut self,
        draft: &mut Draft<'_, '_>,
        call: Call,
        request: &JoinGroupRequest,
        id: &Str,
    ) {
        let member = self.members.get_mut(id).expect("the caller found it");
        let new = protocols(request);
        new.iter().for_each(|p| *self.speakers.entry(p.name.clone()).or_default() += 1);
        self.bytes -= member.bytes(id);
        self.memory -= member.memory(id);
        let old = std::mem::replace(&mut member.protocols, new);
        self.bytes += member.bytes(id);
        self.memory += member.memory(id);
        member.session_ms = request.session_timeout_ms;
        member.rebalance_ms = waits_ms(request.rebalance_timeout_ms, member.session_ms);
        match member.joining.replace(call) {
            // The client has given the older request up, or it would not ask again.
            Some(older) => refuse(draft.turn, older, id, Refusal::Rebalancing),
            None => self.joined += 1,
        }
        self.forget_protocols(&old);
    }

    /// A static member comes again without its id, from a new process: it takes its own place.
    /// Whoever still works under the old id is told that somebody else does.
    fn replace(
        &mut self,
        draft: &mut Draft<'_, '_>,
        call: Call,
        request: &JoinGroupRequest,
        old: &Str,
        new: Str,
    ) {
        let led = self.leader.as_ref() == Some(old);
        let leader_before = self.leader.clone();
        let mut member = self.put_out(draft, old, Refusal::Fenced).expect("an instance's member");
        (member.is_new, member.timer) = (false, None);
        let subscribed = member.topics(self.protocol.as_ref());
        self.insert(new.clone(), member);
        if led {
            self.leader = Some(new.clone());
        }
        self.heard(draft, &new);
        self.update(draft, call, request, &new);
        // Without a rebalance, nobody would be assigned a topic that the new process adds.
        let has_other_topics = self.is_of_consumers()
            && self.members[&new].topics(self.protocol.as_ref()) != subscribed;
        match self.phase {
            Phase::Stable
                if self.protocol == self.choose()
                    && !has_other_topics
                    && self.fits(draft, self.assigned_bytes()) =>
            {
                // The SyncGroup deadline was that of the old process.
                self.members.get_mut(&new).expect("it was inserted").synced = true;
                mutant!(G08, self.save(draft), ());
                self.take_joining(&new);
                let skips = led && call.version >= MAY_SKIP;
                let mut joined = self.joined(&new, skips);
                if call.version < MAY_SKIP {
                    // An older leader would make an assignment: it is not told that it leads.
                    joined.members.clear();
                    joined.leader = leader_before.unwrap_or_default();
                }
                let reply = Reply::Join { member: new, done: Ok(joined) };
                draft.turn.answer(call, Leaves::Committed, reply);
            }
            // The leader may assign to the old id already.
            Phase::Stable | Phase::Assigning => self.rebalance(draft),
            Phase::Joining(_) | Phase::Empty => self.complete_if_all_joined(draft),
        }
    }

    /// Takes a member out and tells whoever waits in its name why.
    pub(super) fn put_out(
        &mut self,
        draft: &mut Draft<'_, '_>,
        id: &Str,
        why: Refusal,
    ) -> Option<Member> {
        if let Some(call) = self.take_joining(id) {
            let told = if why == Refusal::Fenced { id.clone() } else { Str::EMPTY };
            refuse(draft.turn, call, &told, why);
        }
        let mut member = self.remove(draft, id)?;
        if let Some(call) = member.syncing.take() {
            draft.turn.answer(call, Leaves::Now, Reply::Sync(Err(why)));
        }
        Some(member)
    }

    /// Takes the request of a member that waits for the next generation.
    pub(super) fn take_joining(&mut self, id: &str) -> Option<Call> {
        let call = self.members.get_mut(id)?.joining.take()?;
        self.joined -= 1;
        Some(call)
    }

    /// What a member is told of its generation.
    pub(super) fn joined(&self, id: &Str, skip_assignment: bool) -> JoinGroupResponse {
        let leads = self.leader.as_ref() == Some(id);
        let member = |(id, member): (&Str, &Member)| JoinGroupResponseMember {
            member_id: id.clone(),
            group_instance_id: member.instance.clone(),
            metadata: member.metadata(self.protocol.as_ref()),
            ..Default::default()
        };
        JoinGroupResponse {
            generation_id: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol.clone(),
            leader: self.leader.clone().unwrap_or_default(),
            skip_assignment,
            member_id: id.clone(),
            members: if leads { self.members.iter().map(member).collect() } else { Vec::new() },
            ..Default::default()
        }
    }
}

impl Member {
    /// Whether the request says of the member what is known of it.
    fn speaks_as(&self, request: &JoinGroupRequest) -> bool {
        let same = |(known, said): (&Protocol, &JoinGroupRequestProtocol)| {
            known.name == said.name && known.metadata == said.metadata
        };
        self.protocols.len() == request.protocols.len()
            && self.protocols.iter().zip(&request.protocols).all(same)
    }
}

/// The protocols of a request; one that is named twice counts once.
fn protocols(request: &JoinGroupRequest) -> Vec<Protocol> {
    let mut protocols: Vec<Protocol> = Vec::with_capacity(request.protocols.len());
    let mut names = BTreeSet::new();
    for said in &request.protocols {
        if names.insert(&said.name) {
            let metadata = Bytes::copy_from_slice(&said.metadata);
            protocols.push(Protocol { name: said.name.detached(), metadata });
        }
    }
    protocols
}

/// An id that nobody has: what the client calls itself, or its instance, and 122 random bits.
pub fn new_id(draft: &mut Draft<'_, '_>, client: &Client, request: &JoinGroupRequest) -> Str {
    let mut bytes = [0; 16];
    draft.turn.chance.fill_bytes(&mut bytes);
    (bytes[6], bytes[8]) = (bytes[6] & 0x0f | 0x40, bytes[8] & 0x3f | 0x80);
    let hex: String = Uuid(bytes).0.iter().map(|byte| format!("{byte:02x}")).collect();
    let uuid = [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-");
    let name = request.group_instance_id.as_ref().unwrap_or(&client.id);
    // The id must fit a string, and the name is only a hint for people.
    let name = &name[..name.floor_char_boundary(STRING_BYTES_MAX - uuid.len() - 1)];
    Str::from(format!("{name}-{uuid}"))
}
