//! A log's replicas, their disks and what is between them, as a model of Stateright.
//!
//! Each node is a driver around the production [`Replica`]: it does what the effects say, with
//! records that have a value of their own, so that the checks here look at contents and not at what
//! a replica believes. A message may be lost (it is never delivered), doubled or overtaken; a crash
//! keeps any first part of what was written and not synced; a durable record may rot, on one disk
//! at a time.

use crate::NodeId;
use crate::consensus::clause::Clause;
use crate::consensus::*;
use stateright::{Model, Property};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

/// A record's content. 0: there is none, or it cannot be read.
pub type Value = u8;

pub fn id(node: usize) -> ReplicaId {
    ReplicaId { node: NodeId(node as i32 + 1), life: 0 }
}

/// Where a replica is.
pub fn node_of(id: ReplicaId) -> usize {
    id.node.0 as usize - 1
}

pub fn ids(nodes: &[usize]) -> Vec<ReplicaId> {
    nodes.iter().map(|n| id(*n)).collect()
}

pub fn simple(version: u64, voters: &[usize], learners: &[usize]) -> Configuration {
    let (voters, learners) = (ids(voters), ids(learners));
    Configuration { version, voters, learners, ..Configuration::default() }
}

/// How often things may happen in one history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Budget {
    pub ticks: u16,
    pub proposals: u8,
    pub crashes: u8,
    pub repeats: u8,
    pub rots: u8,
    pub trims: u8,
    pub hand_overs: u8,
    pub wipes: u8,
}

/// The model: what there is at the beginning, and what may happen.
#[derive(Clone, Debug)]
pub struct World {
    pub nodes: usize,
    pub budget: Budget,
    /// The configurations that are issued, one after the other.
    pub configurations: Vec<Configuration>,
    /// The next one is issued without waiting until the last is settled.
    pub hasty: bool,
    /// The same, for these versions only.
    pub unsettled: Vec<u64>,
    pub weakened: Option<Clause>,
    /// Ticks without a leader until somebody stands, and by how many more they differ.
    pub election: u16,
    pub spread: u16,
    /// What happened already, if not nothing.
    pub opening: Option<State>,
    /// What begins on an emptied disk has the name of what was there.
    pub same_name: bool,
    /// Counts steps, so that no two states of a walk are equal: a walk ends where it has been
    /// before.
    pub counted: bool,
    /// The marks that were reached in any history.
    pub reached: Arc<AtomicU16>,
}

impl World {
    pub fn of(nodes: usize, budget: Budget) -> World {
        let voters: Vec<usize> = (0..nodes).collect();
        let configurations = vec![simple(1, &voters, &[])];
        World {
            nodes,
            budget,
            configurations,
            hasty: false,
            unsettled: Vec::new(),
            weakened: None,
            election: 1,
            spread: 0,
            opening: None,
            same_name: false,
            counted: false,
            reached: Arc::default(),
        }
    }
}

/// A write on its way to the disk, and the records that it brings.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Pending {
    pub write: Write,
    pub mark: Mark,
    pub values: Vec<Value>,
}

/// What is on a disk, or will be.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Records(pub Vec<Value>);

impl Records {
    pub fn at(&self, offset: Offset) -> Value {
        self.0.get(offset as usize).copied().unwrap_or(0)
    }

    fn put(&mut self, from: Offset, values: &[Value]) {
        self.0.resize(self.0.len().max(from as usize + values.len()), 0);
        self.0[from as usize..][..values.len()].copy_from_slice(values);
    }

    fn replay(&mut self, write: &Write, values: &[Value]) {
        match write {
            Write::Hard(_) => {}
            Write::Append { span } => {
                self.0.truncate(span.from as usize);
                self.put(span.from, values);
            }
            Write::Repair { span } => self.put(span.from, values),
            Write::Truncate { to } => self.0.truncate(*to as usize),
            Write::Restart { start, .. } => self.0 = vec![0; *start as usize],
            Write::Trim { start } => self.0[..*start as usize].fill(0),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Node {
    pub replica: Replica,
    pub records: Records,
    pub disk: Image,
    pub disk_records: Records,
    pub pending: Vec<Pending>,
    pub boot: u64,
}

/// A message and the records that go with it. Sorted by epoch.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Packet {
    pub message: Message,
    pub from: ReplicaId,
    pub to: ReplicaId,
    pub values: Vec<Value>,
}

/// What must never happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Broken {
    /// A committed record is another one than it was, or gone where a later leader must have it.
    Committed,
    /// Two replicas lead one epoch.
    Leaders,
    /// Two logs have the same record of the same epoch, and differ there or before.
    Matching,
    /// The high watermark is beyond what a quorum holds durably, or an acknowledgement is not true.
    Durable,
    /// A replica gave up, because something cannot be.
    Asserted,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    pub nodes: Vec<Arc<Node>>,
    pub net: Vec<Packet>,
    /// What was committed first at each offset.
    pub ledger: Vec<Value>,
    /// Nobody must be shown what is below.
    pub given_up: Offset,
    pub leaders: BTreeMap<Epoch, usize>,
    pub left: Budget,
    pub values: Value,
    /// How many configurations were issued, and the last version that is settled.
    pub issued: usize,
    pub settled: u64,
    pub broken: Option<Broken>,
    pub steps: u32,
}

/// Rare things that a search should have seen.
pub mod mark {
    pub const COMMITTED: u16 = 1;
    pub const FAILED_OVER: u16 = 2;
    pub const TRUNCATED: u16 = 4;
    pub const RESTARTED: u16 = 8;
    pub const REPAIRED: u16 = 16;
    pub const RESOLVED: u16 = 32;
    pub const CHANGED: u16 = 64;
    pub const CHANGED_AND_COMMITTED: u16 = 128;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Act {
    Tick(usize),
    Deliver(usize),
    Repeat(usize),
    Sync(usize),
    Crash(usize, usize),
    Propose(usize),
    Rot(usize, Offset),
    Trim(usize),
    Issue,
    Configure(usize),
    HandOver(usize, usize),
    /// A disk is emptied. What begins there has another name.
    Wipe(usize),
}

impl Node {
    fn new(replica: Replica, disk: Image) -> Node {
        let records = Records::default();
        let disk_records = records.clone();
        Node { replica, records, disk, disk_records, pending: Vec::new(), boot: 1 }
    }
}

impl Act {
    /// Whom it happens to; `None` for what concerns nobody yet.
    pub fn node(&self, state: &State) -> Option<usize> {
        match *self {
            Act::Tick(n) | Act::Sync(n) | Act::Crash(n, _) | Act::Propose(n) | Act::Rot(n, _) => {
                Some(n)
            }
            Act::Trim(n) | Act::Configure(n) | Act::HandOver(n, _) | Act::Wipe(n) => Some(n),
            Act::Deliver(packet) | Act::Repeat(packet) => Some(node_of(state.net[packet].to)),
            Act::Issue => None,
        }
    }
}

/// At most so many packets are under way; those of the oldest epochs are lost first.
const NET: usize = 24;

impl Model for World {
    type State = State;
    type Action = Act;

    fn init_states(&self) -> Vec<State> {
        if let Some(opening) = &self.opening {
            return vec![opening.clone()];
        }
        let node = |n| {
            let disk = Image::new(self.configurations[0].clone());
            let replica = self.recover(id(n), 1, &disk);
            Arc::new(Node::new(replica, disk))
        };
        vec![State {
            nodes: (0..self.nodes).map(node).collect(),
            net: Vec::new(),
            ledger: Vec::new(),
            given_up: 0,
            leaders: BTreeMap::new(),
            left: self.budget,
            values: 0,
            issued: 1,
            settled: 0,
            broken: None,
            steps: 0,
        }]
    }

    fn actions(&self, state: &State, acts: &mut Vec<Act>) {
        if state.broken.is_some() {
            return;
        }
        let left = &state.left;
        acts.extend((0..state.net.len()).map(Act::Deliver));
        if left.repeats > 0 {
            acts.extend((0..state.net.len()).map(Act::Repeat));
        }
        let is_hasty = self.hasty || self.unsettled.contains(&(state.issued as u64 + 1));
        if (state.settled == state.issued as u64 || is_hasty)
            && state.issued < self.configurations.len()
        {
            acts.push(Act::Issue);
        }
        // So many disks may be damaged at once that the others are still a quorum.
        let damaged = |n: &&Arc<Node>| {
            !n.replica.log().faulty().is_empty() || !n.disk.log.faulty().is_empty()
        };
        let rotten = state.nodes.iter().filter(damaged).count() >= (self.nodes - 1) / 2;
        // What the only voter loses is lost.
        let issued = &self.configurations[state.issued - 1];
        let alone = issued.voters.len() == 1 || issued.incoming.len() == 1;
        for (n, node) in state.nodes.iter().enumerate() {
            let (replica, serves) = (&node.replica, node.replica.serves());
            if left.ticks > 0 {
                acts.push(Act::Tick(n));
            }
            if !node.pending.is_empty() {
                acts.push(Act::Sync(n));
            }
            if left.crashes > 0 {
                acts.extend((0..=node.pending.len()).map(|kept| Act::Crash(n, kept)));
            }
            if left.proposals > 0 && serves {
                acts.push(Act::Propose(n));
            }
            if left.trims > 0 && replica.log().start() < replica.high_watermark() {
                acts.push(Act::Trim(n));
            }
            if replica.hard().configuration.version < state.issued as u64 {
                acts.push(Act::Configure(n));
            }
            if left.wipes > 0 && n + 1 == self.nodes {
                acts.push(Act::Wipe(n));
            }
            if left.hand_overs > 0 && serves {
                acts.extend((0..self.nodes).filter(|to| *to != n).map(|to| Act::HandOver(n, to)));
            }
            if left.rots > 0 && !rotten && !alone && node.pending.is_empty() {
                acts.extend((replica.log().start()..replica.log().end()).map(|at| Act::Rot(n, at)));
            }
        }
    }

    fn next_state(&self, last: &State, act: Act) -> Option<State> {
        let mut state = last.clone();
        state.steps += u32::from(self.counted);
        self.act(&mut state, act);
        Some(state)
    }

    fn properties(&self) -> Vec<Property<World>> {
        fn never(what: Broken) -> fn(&World, &State) -> bool {
            match what {
                Broken::Committed => |_, s| s.broken != Some(Broken::Committed),
                Broken::Leaders => |_, s| s.broken != Some(Broken::Leaders),
                Broken::Matching => |_, s| s.broken != Some(Broken::Matching),
                Broken::Durable => |_, s| s.broken != Some(Broken::Durable),
                Broken::Asserted => |_, s| s.broken != Some(Broken::Asserted),
            }
        }
        vec![
            Property::always("what is committed stays as it is", never(Broken::Committed)),
            Property::always("an epoch has one leader", never(Broken::Leaders)),
            Property::always("logs match", never(Broken::Matching)),
            Property::always("a quorum holds durably what is committed", never(Broken::Durable)),
            Property::always("no replica gives up", never(Broken::Asserted)),
        ]
    }
}

impl World {
    fn recover(&self, me: ReplicaId, boot: u64, disk: &Image) -> Replica {
        let timing = Timing { election: self.election, spread: self.spread };
        let mut replica = Replica::recover(me, timing, boot, disk.clone(), 0);
        replica.weakened = self.weakened;
        replica
    }

    /// Lets something happen. Returns what the replica that it happened to wanted done.
    pub fn act(&self, state: &mut State, act: Act) -> Vec<Effect> {
        let left = &mut state.left;
        let effects = match act {
            Act::Tick(n) => {
                left.ticks -= 1;
                let chance = u32::from(left.ticks).wrapping_mul(0x9E37_79B9) >> 8;
                self.step(state, n, Cause::Tick { chance }, &[])
            }
            Act::Deliver(packet) => {
                let packet = state.net.remove(packet);
                self.receive(state, packet)
            }
            Act::Repeat(packet) => {
                left.repeats -= 1;
                let packet = state.net[packet].clone();
                self.receive(state, packet)
            }
            Act::Sync(n) => {
                let node = Arc::make_mut(&mut state.nodes[n]);
                let pending = node.pending.remove(0);
                node.disk.replay(&pending.write);
                node.disk_records.replay(&pending.write, &pending.values);
                self.step(state, n, Cause::Durable(pending.mark), &[])
            }
            Act::Crash(n, kept) => {
                left.crashes -= 1;
                let node = Arc::make_mut(&mut state.nodes[n]);
                for pending in node.pending.drain(..).take(kept) {
                    node.disk.replay(&pending.write);
                    node.disk_records.replay(&pending.write, &pending.values);
                }
                node.boot += 1;
                node.records = node.disk_records.clone();
                node.replica = self.recover(node.replica.me, node.boot, &node.disk);
                Vec::new()
            }
            Act::Propose(n) => {
                left.proposals -= 1;
                state.values += 1;
                let value = state.values;
                let mut effects = self.step(state, n, Cause::Propose { records: 1 }, &[value]);
                effects.extend(self.step(state, n, Cause::Replicate, &[]));
                effects
            }
            Act::Rot(n, at) => {
                left.rots -= 1;
                let node = Arc::make_mut(&mut state.nodes[n]);
                let span = Span { to: at + 1, ..node.replica.log().run(at) };
                node.disk.log.lose(span);
                node.disk_records.0[at as usize] = 0;
                node.records.0[at as usize] = 0;
                self.step(state, n, Cause::Unreadable(span), &[])
            }
            Act::Trim(n) => {
                left.trims -= 1;
                let start = state.nodes[n].replica.high_watermark();
                let mut effects = Vec::new();
                if state.nodes[n].replica.serves() {
                    effects = self.step(state, n, Cause::GiveUp { floor: start }, &[]);
                }
                effects.extend(self.step(state, n, Cause::Trim { start }, &[]));
                effects
            }
            Act::Issue => {
                state.issued += 1;
                Vec::new()
            }
            Act::Configure(n) => {
                let configuration = self.configurations[state.issued - 1].clone();
                self.step(state, n, Cause::Configure(configuration), &[])
            }
            Act::Wipe(n) => {
                left.wipes -= 1;
                let (old, disk) = (&state.nodes[n], Image::new(self.configurations[0].clone()));
                let life = old.replica.me.life + u64::from(!self.same_name);
                let me = ReplicaId { life, ..old.replica.me };
                let boot = old.boot + 1;
                let replica = self.recover(me, boot, &disk);
                state.nodes[n] = Arc::new(Node { boot, ..Node::new(replica, disk) });
                Vec::new()
            }
            Act::HandOver(n, to) => {
                left.hand_overs -= 1;
                let cause = match left.hand_overs % 2 {
                    0 => Cause::HandOver { to: id(to) },
                    _ => Cause::Resign { to: id(to) },
                };
                self.step(state, n, cause, &[])
            }
        };
        state.net.sort();
        state.net.dedup();
        if state.net.len() > NET {
            state.net.drain(..state.net.len() - NET);
        }
        effects
    }

    fn receive(&self, state: &mut State, packet: Packet) -> Vec<Effect> {
        let cause = Cause::Received { from: packet.from, message: packet.message };
        match state.nodes[node_of(packet.to)].replica.me == packet.to {
            true => self.step(state, node_of(packet.to), cause, &packet.values),
            false => Vec::new(),
        }
    }

    /// Lets a replica take a cause, does what it wants, and looks whether all is well. `values`
    /// came with the cause.
    fn step(&self, state: &mut State, n: usize, cause: Cause, values: &[Value]) -> Vec<Effect> {
        let came_at = match &cause {
            Cause::Received { message: Message { body: Body::Append(append), .. }, .. } => {
                append.span.from
            }
            Cause::Received {
                message: Message { body: Body::Answer { span, .. }, .. }, ..
            } => span.from,
            _ => state.nodes[n].replica.log().end(),
        };
        let resolving = state.nodes[n].replica.standing().leader == Some(state.nodes[n].replica.me)
            && !state.nodes[n].replica.serves();
        let node = Arc::make_mut(&mut state.nodes[n]);
        let committed = node.replica.high_watermark();
        let mut effects = Vec::new();
        if catch_unwind(AssertUnwindSafe(|| node.replica.checked(cause, &mut effects))).is_err() {
            state.broken = Some(Broken::Asserted);
            return effects;
        }
        for effect in &effects {
            match effect {
                Effect::Write(write, mark) => {
                    let values = match write {
                        Write::Append { span } | Write::Repair { span } => {
                            let skip = (span.from - came_at) as usize;
                            values[skip..][..(span.to - span.from) as usize].to_vec()
                        }
                        _ => Vec::new(),
                    };
                    let reached = match write {
                        Write::Truncate { .. } if resolving => mark::RESOLVED,
                        Write::Truncate { .. } => mark::TRUNCATED,
                        Write::Restart { .. } => mark::RESTARTED,
                        Write::Repair { .. } => mark::REPAIRED,
                        _ => 0,
                    };
                    self.reach(reached);
                    node.records.replay(write, &values);
                    node.pending.push(Pending { write: write.clone(), mark: *mark, values });
                }
                Effect::Send(to, message) => {
                    let span = match message.body {
                        Body::Append(append) => Some(append.span),
                        Body::Answer { span, holding: Holding::Have { to } } => {
                            Some(Span { to, ..span })
                        }
                        _ => None,
                    };
                    let values = span.map_or(Vec::new(), |s| {
                        (s.from..s.to).map(|o| node.records.at(o)).collect()
                    });
                    assert!(!values.contains(&0), "n{n} sends what it cannot read: {message}");
                    let ack = match message.body {
                        Body::Appended { ack, .. } | Body::Synced(ack) => ack.held.unwrap_or(0),
                        _ => 0,
                    };
                    let (from, disk) = (node.replica.high_watermark(), &node.disk_records);
                    if (from..ack).any(|o| disk.at(o) == 0 || disk.at(o) != node.records.at(o)) {
                        state.broken = Some(Broken::Durable);
                    }
                    let from = node.replica.me;
                    state.net.push(Packet { message: *message, from, to: *to, values });
                }
                Effect::Committed(_) | Effect::Standing(_) => {}
                Effect::GivenUp(floor) => state.given_up = state.given_up.max(*floor),
                Effect::Settled(version) => {
                    state.settled = state.settled.max(*version);
                    self.reach(if *version > 1 { mark::CHANGED } else { 0 });
                }
            }
        }
        self.check(state, n, committed);
        effects
    }

    fn reach(&self, marks: u16) {
        self.reached.fetch_or(marks, Ordering::Relaxed);
    }

    /// Looks at the node that took a step.
    fn check(&self, state: &mut State, n: usize, committed_before: Offset) {
        let node = state.nodes[n].clone();
        let (replica, log) = (&node.replica, node.replica.log());
        let epoch_of = |log: &Log, at: Offset| log.epoch_before(at + 1);
        let mut broken = None;
        // One leader in an epoch.
        if replica.standing().leader == Some(replica.me)
            && *state.leaders.entry(replica.epoch()).or_insert(n) != n
        {
            broken = Some(Broken::Leaders);
        }
        // Logs match.
        for other in state.nodes.iter().filter(|other| !Arc::ptr_eq(other, &node)) {
            let (theirs, mut same) = (other.replica.log(), false);
            for at in (log.start().max(theirs.start())..log.end().min(theirs.end())).rev() {
                same |= epoch_of(log, at) == epoch_of(theirs, at);
                let (a, b) = (node.records.at(at), other.records.at(at));
                if same
                    && (epoch_of(log, at) != epoch_of(theirs, at) || (a != b && a != 0 && b != 0))
                {
                    broken = Some(Broken::Matching);
                }
            }
        }
        // What is committed is the same for everybody, and was on a quorum's disks.
        let shown = replica.high_watermark();
        if shown > committed_before && replica.serves() {
            let sets = replica.configuration();
            // Of what was committed before, it may have heard from somebody else.
            for at in committed_before.max(state.ledger.len() as Offset)..shown {
                let value = node.records.at(at);
                let holds = |id: ReplicaId| {
                    let other = &state.nodes[node_of(id)];
                    let held = other.disk_records.at(at);
                    // What was lost since it was acknowledged was there.
                    let same = held == value || held == 0 || value == 0;
                    other.replica.me != id || (at < other.disk.log.end() && same)
                };
                if !sets.is_quorum(holds) {
                    broken = Some(Broken::Durable);
                }
            }
            self.reach(mark::COMMITTED);
            self.reach(if state.leaders.len() > 1 { mark::FAILED_OVER } else { 0 });
            self.reach(if sets.version > 1 { mark::CHANGED_AND_COMMITTED } else { 0 });
        }
        for at in log.start()..shown {
            let value = node.records.at(at);
            match state.ledger.get(at as usize) {
                None => state.ledger.push(value),
                Some(0) => state.ledger[at as usize] = value,
                Some(known) if value != 0 && *known != value => broken = Some(Broken::Committed),
                Some(_) => {}
            }
        }
        // The leader of the last epoch has all of it.
        let last =
            state.leaders.last_key_value().is_some_and(|(epoch, _)| *epoch == replica.epoch());
        if replica.serves() && last {
            let lost = |at: Offset| {
                let (value, known) = (node.records.at(at), state.ledger[at as usize]);
                at >= log.end() || (value != known && value != 0 && known != 0)
            };
            let shows_again = replica.hard().floor < state.given_up;
            if shows_again || (log.start()..state.ledger.len() as Offset).any(lost) {
                broken = Some(Broken::Committed);
            }
        }
        state.broken = state.broken.or(broken);
    }
}
