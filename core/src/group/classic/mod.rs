//! Groups whose members assign the partitions among themselves: the classic protocol.
//!
//! A generation begins when all members have joined ([`join`], [`rebalance`]). The broker chooses a
//! protocol that all of them speak and a leader, which is told of all members and hands in the
//! assignment; every member fetches its part ([`sync`]). Whoever joins, leaves or falls silent has
//! the others join again, which they learn from the answers to their heartbeats.
//!
//! The log holds a generation from its assignment on. One that was only joined is forgotten in a
//! crash: its members have got nothing from it yet.

mod convert;
mod invariants;
mod join;
mod rebalance;
mod show;
mod sync;

pub(super) use join::{ID_REQUIRED, new_id};

use super::offsets::Committer;
use super::saved::Change;
use super::timers::Timer;
use super::{Answer, Draft, Leaves, Refusal, Reply};
use crate::base::{Call, ConnId};
use sordini_btree::BTreeMap;
use sordini_log::Mono;
use sordini_mutant::mutant;
use sordini_wire::primitive::{Bytes, Str};
use sordini_wire::record::group::{GroupMetadataValue, MemberMetadata};

/// What a member takes in a record beside its texts and what the protocol wants to know, bytes.
const MEMBER_BYTES: usize = 32;

/// What the group's record takes beside its members and texts, bytes.
const RECORD_BYTES: usize = 96;
/// Memory of a member or a promised id, and of a protocol, beside their strings, bytes.
const MEMBER_MEMORY: usize = 500;
const PROTOCOL_MEMORY: usize = 150;

/// What a group is doing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Phase {
    /// It has no members.
    #[default]
    Empty,
    /// Its members join the next generation.
    Joining(Joining),
    /// All have joined, and the leader makes the assignment.
    Assigning,
    /// Its members work.
    Stable,
}

/// Waiting for members.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Joining {
    /// When it ends, whoever is missing.
    until: Mono,
    /// A group that was empty waits for its time even if all that are known are there.
    first: Option<FirstMembers>,
}

/// The first members of a group come one after the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FirstMembers {
    /// How long the group has waited this time, ms.
    waited_ms: u64,
    /// How much longer it may wait in all, ms.
    left_ms: u64,
    /// Whether somebody came meanwhile.
    grew: bool,
}

/// A protocol that a member speaks.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Protocol {
    name: Str,
    /// What the protocol wants to know of the member.
    metadata: Bytes,
}

/// A member.
#[derive(Clone, Debug)]
struct Member {
    /// `group.instance.id` of a static member.
    instance: Option<Str>,
    client_id: Str,
    client_host: Str,
    rebalance_ms: i32,
    session_ms: i32,
    /// The one that it likes best first.
    protocols: Vec<Protocol>,
    assignment: Bytes,
    /// Its JoinGroup, while it waits for the others: then it belongs to the next generation.
    joining: Option<Call>,
    /// Its SyncGroup, while it waits for the leader's.
    syncing: Option<Call>,
    /// Whether it has never been in a generation: then it sends no heartbeat yet.
    is_new: bool,
    /// The connection to which it will be told its id, if it does not know it yet.
    unaware: Option<ConnId>,
    /// Whether it has asked for its part of the assignment.
    synced: bool,
    /// It is dead if nothing is heard of it until then.
    expires: Mono,
    /// When its timer looks at that.
    timer: Option<Mono>,
}

/// An id that was handed out and not used yet.
#[derive(Clone, Copy, Debug)]
struct Promise {
    /// The others stop waiting for it when this connection closes.
    conn: ConnId,
    /// The others wait for it until then.
    held_until: Mono,
    /// It cannot be used any more from then on.
    expires: Mono,
}

/// The members of a group and their generation.
#[derive(Clone, Debug, Default)]
pub(super) struct Classic {
    phase: Phase,
    /// Since when the group is in its phase, ms since 1970; -1 if nobody knows.
    since: i64,
    generation: i32,
    /// What kind of group it is; none has only offsets.
    protocol_type: Option<Str>,
    /// The protocol of this generation.
    protocol: Option<Str>,
    /// The member that makes the assignment; there if there are members.
    leader: Option<Str>,
    /// By their ids.
    members: BTreeMap<Str, Member>,
    /// Ids of static members by their instance ids.
    instances: BTreeMap<Str, Str>,
    /// How many members speak each protocol.
    speakers: BTreeMap<Str, usize>,
    /// How many members wait for the next generation.
    joined: usize,
    /// Ids that were handed out and not used yet.
    promised: BTreeMap<Str, Promise>,
    /// When those who have not fetched their assignment are put out; live while there are any.
    sync_until: Option<Mono>,
    /// The most that the members take in the group's record, bytes.
    bytes: usize,
    /// Memory of the members and promises, but for their copies of the group id, bytes.
    memory: usize,
}

impl Classic {
    /// The group as the log has it. Its members have one session timeout to be heard of.
    pub fn restore(draft: &mut Draft<'_, '_>) -> Classic {
        let Some(saved) = draft.saved.classic.clone() else { return Classic::default() };
        let mut classic = Classic {
            since: saved.current_state_timestamp,
            generation: saved.generation,
            protocol_type: Some(saved.protocol_type).filter(|text| !text.is_empty()),
            protocol: saved.protocol.clone().filter(|text| !text.is_empty()),
            leader: saved.leader.filter(|id| saved.members.iter().any(|m| m.member_id == *id)),
            ..Classic::default()
        };
        for member in saved.members {
            // Format 2 truncated long ids, so two may be equal. Neither client has the stored one.
            if classic.members.contains_key(&member.member_id) {
                continue;
            }
            let protocol = Protocol {
                name: saved.protocol.clone().unwrap_or_default(),
                metadata: member.subscription,
            };
            let session_ms = member.session_timeout;
            let id = member.member_id;
            classic.phase = Phase::Stable;
            classic.insert(
                id.clone(),
                Member {
                    instance: member.group_instance_id,
                    client_id: member.client_id,
                    client_host: member.client_host,
                    rebalance_ms: waits_ms(member.rebalance_timeout, session_ms),
                    session_ms,
                    protocols: vec![protocol],
                    assignment: member.assignment,
                    joining: None,
                    syncing: None,
                    is_new: false,
                    unaware: None,
                    synced: true,
                    expires: Mono(0),
                    timer: None,
                },
            );
            classic.heard(draft, &id);
        }
        classic
    }

    /// About how much memory it takes beside what is saved, in bytes.
    pub fn memory(&self, group: &str) -> u64 {
        (self.memory + 2 * group.len() * (self.members.len() + self.promised.len())) as u64
    }

    /// Whether the group's record fits the log with assignments of so many bytes.
    fn fits(&self, draft: &Draft<'_, '_>, assignments: usize) -> bool {
        let texts = [&self.protocol_type, &self.protocol, &self.leader].into_iter().flatten();
        let texts = texts.chain([draft.id]).map(|text| text.len()).sum::<usize>();
        RECORD_BYTES + texts + self.bytes + assignments <= draft.turn.record_bytes_max
    }

    fn assigned_bytes(&self) -> usize {
        self.members.values().map(|member| member.assignment.len()).sum()
    }

    /// Whether it has neither members nor promises.
    pub fn is_idle(&self) -> bool {
        self.members.is_empty() && self.promised.is_empty() && self.phase == Phase::Empty
    }

    /// Whether somebody is a member.
    pub fn has_members(&self) -> bool {
        !self.members.is_empty()
    }

    /// Requests that wait for other members.
    pub fn waiting(&self) -> usize {
        let waits =
            |m: &Member| usize::from(m.joining.is_some()) + usize::from(m.syncing.is_some());
        self.members.values().map(waits).sum()
    }

    /// Something is due.
    pub fn timer(&mut self, draft: &mut Draft<'_, '_>, timer: Timer) {
        match timer {
            Timer::Join => self.join_due(draft),
            Timer::Sync => self.sync_due(draft),
            Timer::Member(id) => self.member_due(draft, &id),
            Timer::Promise(id) => self.promise_due(draft, &id),
            Timer::Duty(_) | Timer::DeadLetters => {} // of the time before the group moved here
        }
    }

    /// Answers all that wait with `why`.
    pub fn dismiss(&mut self, answers: &mut Vec<Answer>, why: Refusal) {
        let mut answer = |call, reply| answers.push(Answer { call, reply, leaves: Leaves::Now });
        for (id, member) in &mut self.members {
            if let Some(call) = member.joining.take() {
                self.joined -= 1;
                answer(call, Reply::Join { member: id.clone(), done: Err(why) });
            }
            if let Some(call) = member.syncing.take() {
                answer(call, Reply::Sync(Err(why)));
            }
        }
    }

    /// Whether somebody may commit offsets now. A commit of a member also says that it is alive.
    pub fn may_commit(
        &mut self,
        draft: &mut Draft<'_, '_>,
        who: Committer<'_>,
    ) -> Result<(), Refusal> {
        let is_member = who.generation >= 0 || !who.member.is_empty() || who.instance.is_some();
        if self.phase == Phase::Empty && who.generation < 0 {
            return Ok(());
        }
        if !is_member {
            return Err(Refusal::UnknownMember);
        }
        self.check_member(who.member, who.instance)?;
        if mutant!(K09, who.generation != self.generation, who.generation > self.generation) {
            return Err(Refusal::Generation);
        }
        if self.phase == Phase::Assigning && !who.is_transactional {
            return Err(Refusal::Rebalancing);
        }
        self.heard(draft, &Str::from(who.member));
        Ok(())
    }

    /// Whether the group has this member.
    fn check_member(&self, id: &str, instance: Option<&str>) -> Result<(), Refusal> {
        if let Some(instance) = instance {
            let owner = self.instances.get(instance).ok_or(Refusal::UnknownMember)?;
            if owner != id {
                return Err(Refusal::Fenced);
            }
        }
        match self.members.contains_key(id) {
            true => Ok(()),
            false => Err(Refusal::UnknownMember),
        }
    }

    fn enter(&mut self, draft: &Draft<'_, '_>, phase: Phase) {
        self.phase = phase;
        self.since = draft.turn.now.wall.0;
    }

    fn insert(&mut self, id: Str, member: Member) {
        if let Some(instance) = &member.instance {
            self.instances.insert(instance.clone(), id.clone());
        }
        for protocol in &member.protocols {
            *self.speakers.entry(protocol.name.clone()).or_default() += 1;
        }
        self.joined += usize::from(member.joining.is_some());
        self.bytes += member.bytes(&id);
        self.memory += member.memory(&id);
        self.leader.get_or_insert_with(|| id.clone());
        let before = self.members.insert(id, member);
        assert!(before.is_none(), "a member id is given once");
    }

    /// Takes a member out. Whoever waits in its name must have been answered.
    fn remove(&mut self, draft: &mut Draft<'_, '_>, id: &str) -> Option<Member> {
        let (id, member) = self.members.remove_entry(id)?;
        if let Some(at) = member.timer {
            draft.unset_timer(at, Timer::Member(id.clone()));
        }
        if let Some(instance) = &member.instance
            && self.instances.get(instance) == Some(&id)
        {
            self.instances.remove(instance);
        }
        if let Some(conn) = member.unaware {
            draft.conns.untie(conn, draft.id, &id);
        }
        self.forget_protocols(&member.protocols);
        self.joined -= usize::from(member.joining.is_some());
        self.bytes -= member.bytes(&id);
        self.memory -= member.memory(&id);
        if self.leader.as_ref() == Some(&id) {
            self.leader = self.members.keys().next().cloned();
        }
        Some(member)
    }

    fn forget_protocols(&mut self, protocols: &[Protocol]) {
        for protocol in protocols {
            let speakers = self.speakers.get_mut(&protocol.name).expect("counted when it came");
            *speakers -= 1;
            if *speakers == 0 {
                self.speakers.remove(&protocol.name);
            }
        }
    }

    /// A member is alive: its session begins anew.
    fn heard(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        let Some(session_ms) = self.members.get(id).map(|member| member.session_ms) else { return };
        self.expect(draft, id, session_ms.max(0) as u64);
    }

    /// The member must be heard of within `ms`. A timer that is set looks again by itself, so that
    /// a heartbeat moves none.
    fn expect(&mut self, draft: &mut Draft<'_, '_>, id: &Str, ms: u64) {
        let Some(member) = self.members.get_mut(id) else { return };
        member.expires = draft.turn.now.mono.after_ms(ms);
        if member.timer.is_some_and(|at| at <= member.expires) {
            return;
        }
        if let Some(at) = member.timer.replace(member.expires) {
            draft.unset_timer(at, Timer::Member(id.clone()));
        }
        draft.set_timer(member.expires, Timer::Member(id.detached()));
    }

    /// Remembers the group as it is.
    fn save(&self, draft: &mut Draft<'_, '_>) {
        draft.put(Change::Classic(Some(self.record())));
    }

    fn record(&self) -> GroupMetadataValue {
        let member = |(id, member): (&Str, &Member)| MemberMetadata {
            member_id: id.clone(),
            group_instance_id: member.instance.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout: member.rebalance_ms,
            session_timeout: member.session_ms,
            subscription: member.metadata(self.protocol.as_ref()),
            assignment: member.assignment.clone(),
            ..Default::default()
        };
        GroupMetadataValue {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            current_state_timestamp: self.since,
            members: self.members.iter().map(member).collect(),
            ..Default::default()
        }
    }
}

impl Member {
    /// The most that it takes in the group's record but for its assignment, bytes.
    fn bytes(&self, id: &str) -> usize {
        let subscription = self.protocols.iter().map(|p| p.metadata.len()).max().unwrap_or(0);
        let instance = self.instance.as_ref().map_or(0, |instance| instance.len());
        let texts = id.len() + instance + self.client_id.len() + self.client_host.len();
        MEMBER_BYTES + texts + subscription
    }

    fn memory(&self, id: &str) -> usize {
        let protocols = self.protocols.iter().map(|p| (&p.name, &p.metadata));
        let instance = self.instance.as_ref().map_or(0, |instance| instance.len());
        MEMBER_MEMORY + 2 * id.len() + instance + self.client_id.len() + protocols_memory(protocols)
    }

    /// What a protocol wants to know of the member.
    fn metadata(&self, protocol: Option<&Str>) -> Bytes {
        let found = self.protocols.iter().find(|known| Some(&known.name) == protocol);
        found.map(|known| known.metadata.clone()).unwrap_or_default()
    }
}

fn protocols_memory<'a>(protocols: impl Iterator<Item = (&'a Str, &'a Bytes)>) -> usize {
    protocols.map(|(name, metadata)| PROTOCOL_MEMORY + name.len() + metadata.len()).sum()
}

/// How long the group waits for a member that must join again: the session's time where none is
/// given.
fn waits_ms(rebalance_ms: i32, session_ms: i32) -> i32 {
    if rebalance_ms < 0 { session_ms } else { rebalance_ms }
}
