//! Consumer groups: who reads what, and how far.
//!
//! [`Groups`] is the coordinator of one partition of `__consumer_offsets`, as a pure value that
//! knows no node. What must outlast a crash ([`saved`]) is a fold over that partition's log, and
//! changes by [`saved::Saved::apply`] alone: a handler puts a change into its [`Draft`], which
//! applies it and remembers its record for the log in one act. So a coordinator that reads the log
//! from its start knows what the one before it knew.
//!
//! What need not outlast one is kept beside it: requests that wait for other members, ids that were
//! handed out, and timers. There is one ordered set of timers, and a group without members has
//! none.
//!
//! Members of the classic protocol ([`classic`]) assign the partitions among themselves, those of
//! the new one ([`consumer`]) are told by the coordinator what to read. So are those of [`share`]
//! and [`streams`] groups.

mod by_topic;
pub mod channel;
pub mod classic;
mod conns;
pub mod consumer;
pub(crate) mod copied;
pub mod describe;
mod expire;
mod invariants;
pub mod kafka;
mod liveness;
pub mod offsets;
pub mod pending;
mod rules;
pub mod saved;
pub mod share;
pub mod stored;
pub mod streams;

mod timers;

#[cfg(test)]
mod stored_tests;
#[cfg(test)]
mod tests;

use crate::acl::Rights;
use crate::base::{Call, ConnId};
use crate::caps::Budget;
pub use crate::config::group_coordinator as settings;
use crate::metadata::Metadata;
use crate::share::messages::WindowKey;
use crate::txn::Producer;
use by_topic::ByTopic;
pub use channel::Connection;
use classic::Classic;
use conns::Conns;
use consumer::Consumers;
use pending::Pending;
use rand_chacha::ChaCha8Rng;
pub use rules::Beat;
use saved::{Change, Record, Saved};
use settings::GroupSettings;
use share::ShareGroup;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Mono, Now};
use sordini_wire::message::join_group::JoinGroupResponse;
use sordini_wire::message::sync_group::SyncGroupResponse;
use sordini_wire::primitive::{Bytes, Str};
use std::net::IpAddr;
use streams::StreamsGroup;
use timers::{Timer, Timers};

/// Memory of a group without members and offsets, beside its id, in bytes.
const GROUP_BYTES: u64 = 1000;

/// Why a request about a group is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// This node does not answer for the group.
    NotCoordinator,
    /// Nobody can answer for the group at present.
    NotAvailable,
    /// The log of the group is being read.
    Loading,
    /// There is no such group.
    NotFound,
    /// The group has members.
    NotEmpty,
    /// The group has no such member.
    UnknownMember,
    /// Another member has the instance id.
    Fenced,
    /// The generation is not that of the group.
    Generation,
    /// The member must join again.
    Rebalancing,
    /// The member has no protocol that all others speak.
    Protocol,
    /// The member must come again with the id that it is told.
    IdRequired,
    /// The group takes no more members.
    Full,
    /// The epoch is not that of the member: it must join again.
    MemberEpoch,
    /// The epoch of the member is over: it must ask again with its present one.
    StaleEpoch,
    /// Another member has the instance id, and has not left.
    InstanceTaken,
    /// Only a newer version of the request says all that is needed.
    Version,
    /// The node has reached `max.group.state.bytes`.
    Capped,
    /// A record would be too long for the log.
    TooLarge,
    /// The request contradicts the group, or exceeds a record.
    Invalid,
}

/// The answer to a request that may have waited for other members.
#[derive(Clone, Debug)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Reply {
    /// To a JoinGroup. `member`: the id that the client is told.
    Join { member: Str, done: Result<JoinGroupResponse, Refusal> },
    /// To a SyncGroup.
    Sync(Result<SyncGroupResponse, Refusal>),
}

/// When an answer may leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leaves {
    /// At once: it hands out nothing that a crash could take back.
    Now,
    /// When everything that the group's log holds by the end of the step is committed.
    Committed,
}

/// An answer and its request.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The request.
    pub call: Call,
    /// What it is told.
    pub reply: Reply,
    /// When.
    pub leaves: Leaves,
}

impl Answer {
    /// What it tells of was undone: the member must find its coordinator again.
    pub fn withdraw(&mut self) {
        self.leaves = Leaves::Now;
        match &mut self.reply {
            Reply::Join { done, .. } => *done = Err(Refusal::NotCoordinator),
            Reply::Sync(done) => *done = Err(Refusal::NotCoordinator),
        }
    }
}

/// Who asks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Client {
    /// What the client calls itself.
    pub id: Str,
    /// Its address.
    pub host: Option<IpAddr>,
    /// The connection that the request came on.
    pub connection: Connection,
}

impl Client {
    /// The address as Kafka shows it.
    fn host(&self) -> Str {
        self.host.map_or(Str::EMPTY, |host| Str::from(format!("/{host}")))
    }
}

/// What a step of the node lends to the coordinator, and what it takes back.
#[derive(Debug)]
pub struct Turn<'a> {
    /// Both clocks.
    pub now: Now,
    /// What the operator has set.
    pub settings: &'a GroupSettings,
    /// Gives member ids, and nothing else.
    pub chance: &'a mut ChaCha8Rng,
    /// What topics there are.
    pub topics: &'a Metadata,
    /// What whoever sent the request at hand may do.
    pub rights: Rights<'a>,
    /// Longest record that the log takes, in bytes.
    pub record_bytes_max: usize,
    /// What is left of `max.group.state.bytes`.
    pub budget: Budget,
    /// Records for the log, in this order; applied already.
    pub records: Vec<Record>,
    /// Whose transaction the records belong to, if they do: then they are not applied.
    pub producer: Option<Producer>,
    /// Answers of requests that waited, or that need not wait.
    pub answers: Vec<Answer>,
}

impl Turn<'_> {
    fn answer(&mut self, call: Call, leaves: Leaves, reply: Reply) {
        self.answers.push(Answer { call, reply, leaves });
    }
}

/// One group, lent for one request or timer.
struct Draft<'a, 'b> {
    /// The group's id.
    id: &'a Str,
    saved: &'a mut Saved,
    timers: &'a mut Timers,
    conns: &'a mut Conns,
    pending: &'a mut Pending,
    by_topic: &'a mut ByTopic,
    turn: &'a mut Turn<'b>,
}

impl Draft<'_, '_> {
    /// Applies a change and remembers its record for the log.
    fn put(&mut self, change: Change) {
        self.pending.outdate(self.id, &change);
        self.turn.records.extend(kafka::preceding(self.id, self.saved, &change));
        self.turn.records.push(change.record(self.id));
        self.apply(change);
    }

    /// Applies a change that the log has already.
    fn apply(&mut self, change: Change) {
        self.by_topic.apply(self.id, self.saved, change);
    }

    /// Whether the group ID is free for any type of group.
    fn is_unused(&self, members: &Members) -> bool {
        self.saved.is_empty() && members.is_idle() && !self.pending.has_group(self.id)
    }

    fn set_timer(&mut self, at: Mono, timer: Timer) {
        self.timers.set(at, self.id, timer);
    }

    fn unset_timer(&mut self, at: Mono, timer: Timer) {
        self.timers.unset(at, self.id, timer);
    }
}

/// A group.
#[derive(Clone, Debug)]
struct Group {
    /// What the log says.
    saved: Saved,
    /// What its members do.
    members: Members,
    /// Whether it was ever in the log: then it goes when old groups are looked for, not before.
    lasts: bool,
    /// Its share of [`Groups::memory`].
    memory: u64,
}

/// The members of a group, by the protocol that they speak.
#[derive(Clone, Debug)]
enum Members {
    /// They assign the partitions among themselves; also a group that has never had any.
    Classic(Classic),
    /// They are told what to read.
    Consumer(Consumers),
    /// They share the records of their partitions.
    Share(ShareGroup),
    /// They are told which tasks to run.
    Streams(Box<StreamsGroup>),
}

impl Default for Members {
    fn default() -> Members {
        Members::Classic(Classic::default())
    }
}

impl Group {
    fn new(lasts: bool) -> Group {
        Group { saved: Saved::default(), members: Members::default(), lasts, memory: 0 }
    }

    fn current_memory(&self, id: &str) -> u64 {
        let members = match &self.members {
            Members::Classic(classic) => classic.memory(id),
            _ => 0,
        };
        GROUP_BYTES + id.len() as u64 + self.saved.memory(id) + members
    }

    /// Brings its share of a total up to date.
    fn charge(&mut self, id: &str, total: &mut u64) {
        let memory = self.current_memory(id);
        *total = *total + memory - std::mem::replace(&mut self.memory, memory);
    }

    /// Whether nothing would be lost if nobody had ever heard of it.
    fn is_nothing(&self) -> bool {
        self.saved.is_empty() && self.members.is_idle()
    }
}

impl Members {
    /// Whether somebody is a member.
    fn any(&self) -> bool {
        match self {
            Members::Classic(classic) => classic.has_members(),
            Members::Consumer(group) => group.has_members(),
            Members::Share(group) => group.has_members(),
            Members::Streams(group) => group.has_members(),
        }
    }

    /// Whether there is nobody, and nobody is expected.
    fn is_idle(&self) -> bool {
        match self {
            Members::Classic(classic) => classic.is_idle(),
            _ => !self.any(),
        }
    }

    /// Forgets a group that nobody is in, but for its offsets.
    fn forget(&mut self, draft: &mut Draft<'_, '_>) {
        if draft.saved.classic.is_some() {
            draft.put(Change::Classic(None));
        }
        if let Members::Consumer(group) = self {
            group.end(draft);
        }
        share::end(draft);
        streams::end(draft);
    }

    /// The group's generation or epoch.
    fn epoch(&self, saved: &Saved) -> i32 {
        match self {
            Members::Classic(classic) => classic.generation(),
            Members::Consumer(_) => saved.consumer.epoch(),
            Members::Share(_) => saved.share.epoch(),
            Members::Streams(_) => saved.streams.epoch(),
        }
    }

    /// Makes an empty streams group a classic one, for a member of another protocol that joins.
    fn leave_streams(&mut self, draft: &mut Draft<'_, '_>) {
        if matches!(self, Members::Streams(group) if !group.has_members()) {
            let epoch = self.epoch(draft.saved);
            streams::end(draft);
            *self = Members::Classic(Classic::after(draft, epoch));
            kafka::move_offsets(draft);
        }
    }

    /// The members that the log says a group has. An import can bring records of a share or streams
    /// group, which earlier releases have ignored while the ID was in other use.
    fn restore(draft: &mut Draft<'_, '_>) -> Members {
        let saved = &*draft.saved;
        let is_older = saved.classic.is_some() || saved.consumer.group.is_some();
        let is_streams = !is_older && saved.streams.group.is_some();
        let has_share_epoch = saved.share.group.is_some() && saved.offsets.is_empty();
        // Windows are progress that cannot be derived again, so they outlast a lost epoch.
        let is_share =
            !is_older && !is_streams && (has_share_epoch || !saved.share.windows.is_empty());
        // Without its epoch, which a damaged record may have held, no member can go on.
        if saved.consumer.group.is_none() {
            saved
                .consumer
                .ends()
                .into_iter()
                .for_each(|change| draft.put(Change::Consumer(change)));
        }
        if !is_streams {
            streams::end(draft);
        }
        if !is_share {
            share::end(draft);
        }
        match () {
            () if is_share => Members::Share(ShareGroup::restore(draft)),
            () if is_streams => Members::Streams(Box::new(StreamsGroup::restore(draft))),
            () if draft.saved.consumer.group.is_some() => {
                Members::Consumer(Consumers::restore(draft))
            }
            () => Members::Classic(Classic::restore(draft)),
        }
    }
}

/// The coordinator of the groups of one partition of `__consumer_offsets`.
#[derive(Clone, Debug, Default)]
pub struct Groups {
    groups: BTreeMap<Str, Group>,
    timers: Timers,
    conns: Conns,
    pending: Pending,
    by_topic: ByTopic,
    /// The groups that have windows, which go with their topics.
    share_groups: BTreeSet<Str>,
    /// The sum of what the groups are charged.
    memory: u64,
}

impl Groups {
    /// What it counts towards `max.group.state.bytes`.
    pub fn memory(&self) -> u64 {
        self.memory + self.pending.memory()
    }

    /// Whether there is a group with this ID.
    pub(crate) fn contains(&self, id: &str) -> bool {
        self.groups.contains_key(id)
    }

    fn remove(&mut self, id: &str) {
        self.share_groups.remove(id);
        self.memory -= self.groups.remove(id).map_or(0, |group| group.memory);
    }

    /// Takes a record of the log; what is not ours is passed over.
    pub fn replay(&mut self, key: Option<Bytes>, value: Option<Bytes>) {
        if let Some((id, change)) = key.and_then(|key| Change::read(key, value)) {
            self.pending.outdate(&id, &change);
            self.replay_change(id, change);
        }
    }

    fn replay_change(&mut self, id: Str, change: Change) {
        let group = self.groups.entry(id.clone()).or_insert_with(|| Group::new(true));
        self.by_topic.apply(&id, &mut group.saved, change);
        group.charge(&id, &mut self.memory);
        // Its tombstones must not bring a deleted group back.
        if group.saved.is_empty() {
            self.remove(&id);
        }
    }

    /// The log was read to its end: members of before get one session timeout to be heard of.
    pub fn open(&mut self, turn: &mut Turn<'_>) {
        let ids: Vec<Str> = self.groups.keys().cloned().collect();
        for id in ids {
            self.with(turn, &id, false, |members, draft| *members = Members::restore(draft));
        }
        self.forget_topics(turn);
    }

    /// Lends a group to `act`, made if it is missing and `make` says so.
    fn with<'b, R>(
        &mut self,
        turn: &mut Turn<'b>,
        id: &Str,
        make: bool,
        act: impl FnOnce(&mut Members, &mut Draft<'_, 'b>) -> R,
    ) -> Option<R> {
        if make && !self.groups.contains_key(id) {
            self.groups.insert(id.detached(), Group::new(false));
        }
        let Group { saved, members, .. } = self.groups.get_mut(id)?;
        let Groups { timers, conns, pending, by_topic, .. } = self;
        let mut draft = Draft { id, saved, timers, conns, pending, by_topic, turn };
        let done = act(members, &mut draft);
        Consumers::settle(members, &mut draft);
        let group = self.groups.get_mut(id).expect("it was lent");
        group.lasts |= !group.saved.is_empty();
        group.charge(id, &mut self.memory);
        if !group.saved.share.windows.is_empty() && !self.share_groups.contains(id) {
            self.share_groups.insert(id.detached());
        }
        if group.is_nothing() && !group.lasts {
            self.remove(id);
        }
        Some(done)
    }

    /// When [`Groups::tick`] is wanted.
    pub fn deadline(&self) -> Option<Mono> {
        self.timers.first()
    }

    /// Does what is due. Returns the windows whose leaders are to be reminded of dead letters.
    pub fn tick(&mut self, turn: &mut Turn<'_>) -> Vec<WindowKey> {
        let mut reminders = Vec::new();
        // What is set now for now has its turn in the next step.
        for (id, timer) in self.timers.due(turn.now.mono) {
            self.with(turn, &id, false, |members, draft| match members {
                Members::Share(group) if timer == Timer::DeadLetters => {
                    reminders.extend(group.remind(draft));
                }
                Members::Classic(classic) => classic.timer(draft, timer),
                Members::Consumer(group) => group.timer(draft, timer),
                Members::Share(group) => group.timer(draft, timer),
                Members::Streams(group) => group.timer(draft, timer),
            });
        }
        reminders
    }

    /// Forgets a group without members, and its offsets.
    pub fn delete(&mut self, turn: &mut Turn<'_>, id: &Str) -> Result<(), Refusal> {
        let done = self.with(turn, id, false, |members, draft| {
            if members.any() {
                return Err(Refusal::NotEmpty);
            }
            let offsets = draft.saved.offsets.iter();
            let offsets = offsets.flat_map(|(topic, all)| all.keys().map(|p| (topic.clone(), *p)));
            for (topic, partition) in offsets.collect::<Vec<_>>() {
                draft.put(Change::Offset { topic, partition, committed: None });
            }
            // Otherwise the commit of an open transaction would bring the group back.
            for (topic, partition) in draft.pending.unstable(id) {
                draft.put(Change::Offset { topic, partition, committed: None });
            }
            members.forget(draft);
            Ok(())
        });
        if done == Some(Ok(())) {
            self.remove(id);
        }
        done.unwrap_or(Err(Refusal::NotFound))
    }

    /// A connection has closed. Rebalances stop waiting for the IDs that it requested.
    pub fn forget(&mut self, turn: &mut Turn<'_>, conn: ConnId) {
        for (id, member) in self.conns.closed(conn) {
            self.with(turn, &id, false, |members, draft| {
                if let Members::Classic(classic) = members {
                    classic.abandoned(draft, &member);
                }
            });
        }
    }

    /// Whether ids are known to this connection alone.
    pub fn knows(&self, conn: ConnId) -> bool {
        self.conns.contains(conn)
    }

    /// Answers whoever waits that somebody else is asked from now on.
    pub fn close(&mut self, turn: &mut Turn<'_>) {
        self.dismiss_all(&mut turn.answers);
    }

    /// The same outside a turn.
    pub fn dismiss_all(&mut self, answers: &mut Vec<Answer>) {
        for group in self.groups.values_mut() {
            if let Members::Classic(classic) = &mut group.members {
                classic.dismiss(answers, Refusal::NotCoordinator);
            }
        }
    }

    /// Requests that wait for other members.
    pub fn waiting(&self) -> usize {
        let waiting = |group: &Group| match &group.members {
            Members::Classic(classic) => classic.waiting(),
            _ => 0, // they wait for nobody
        };
        self.groups.values().map(waiting).sum()
    }

    /// What of the groups outlasts a crash, by their ids.
    pub fn saved(&self) -> impl Iterator<Item = (&Str, &Saved)> {
        let durable = self.groups.iter().filter(|(_, group)| !group.saved.is_empty());
        durable.map(|(id, group)| (id, &group.saved))
    }
}
