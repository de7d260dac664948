//! A world with two clusters on one clock: a source, and a target that mirrors it.
//!
//! The scenario describes the *first* cluster, which has its workloads and may be on either side.
//! Its [`World`] owns a [`Pair`] with the *second* cluster or a scripted [`Kafka`], and with the
//! link. Stepping, healing or forking that world does so to both. A check sees one cluster, so
//! [`World::on_each_cluster`] lets them take turns as the owner.
//!
//! | file | what |
//! |---|---|
//! | `acls` | Kafka's ACLs, and which of them a mirror may copy |
//! | `calls` | connections to either cluster, the link's outages, and the adapter of the mirrors |
//! | `kafka` | a Kafka with lagging high watermarks and ACLs, lone markers and lost tails |
//! | `tasks` | polls the operator and the clients of a migration |
//! | `client`, `commands` | their requests; the program's real commands |
//! | `workload` | producers and groups that change clusters during the faults |
//! | `operator` | remedies and cut-overs; checks of what it is told, and of idle groups |
//! | `history`, `audit` | what those clients were told; the comparison of both clusters with that |
//! | `standby` | a mirror of the ordinary workloads' topics, and their move after the faults |

mod acls;
mod audit;
mod calls;
mod client;
mod commands;
mod history;
mod kafka;
mod operator;
mod standby;
mod tasks;
mod workload;

pub(crate) use tasks::{Shared, Tasks};

use crate::chance::{Chance, Entity, Purpose};
use crate::failure::Failure;
use crate::heap::{Heap, MS, Nanos};
use crate::scenario::{Mirroring, Scenario};
use crate::world::{Actor, Kind, Line, World};
use bytes::Bytes;
use calls::{Calls, Outage};
use history::History;
use kafka::{Kafka, Troubles};
use sordini_btree::BTreeMap;
use sordini_core::seam::Fact;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

/// How the names of the migration's topics begin.
pub(crate) const PREFIX: &str = "m-";

/// One of the two clusters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    #[default]
    Old,
    New,
}

impl Side {
    fn other(self) -> Side {
        if self == Side::Old { Side::New } else { Side::Old }
    }

    fn host(self) -> &'static str {
        if self == Side::Old { "old" } else { "new" }
    }
}

/// Something to come outside the clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Due {
    /// A client has slept.
    Wake(u32),
    /// A step of the call with this number.
    Send(u64),
    Arrive(u64),
    Finish(u64),
    Timeout(u64),
}

/// Both clusters, and all between them. While a world owns it, an empty world has the owner's
/// place here. [`World::with_pair`] exchanges the two.
#[derive(Clone, Debug)]
pub(crate) struct Pair {
    new: World,
    /// None if the source is `kafka`.
    old: Option<World>,
    first: Side,
    owner: Side,
    kafka: Kafka,
    troubles: Troubles,
    story: Mirroring,
    now: Nanos,
    healed_at: Option<Nanos>,
    audited_at: Option<Nanos>,
    heap: Heap<Due>,
    chance: Chance,
    calls: Calls,
    history: History,
    /// How many clients the tasks have created.
    clients: u32,
    /// Those that can go on, each with its response if it has one.
    ready: BTreeMap<u32, Option<Bytes>>,
    /// What the operator waits for.
    awaited: String,
}

impl World {
    /// The first cluster of a scenario with a mirror.
    pub(crate) fn with_mirror(seed: u64, scenario: &Scenario, story: &Mirroring) -> World {
        let mut empty = Scenario { nodes: 0, founders: 0, ..scenario.without_clients() };
        empty.faults.clear();
        let mut world = World::of_one_cluster(seed, Arc::new(empty));
        world.put_pair(Box::new(Pair::new(seed, scenario, story.clone())));
        world
    }

    fn take_pair(&mut self) -> Box<Pair> {
        let (pair, now) = (self.pair.take().expect("the scenario has a mirror"), self.now);
        let mut pair = self.exchange_with_owner(pair);
        pair.set_time(now);
        pair
    }

    fn put_pair(&mut self, pair: Box<Pair>) {
        let pair = self.exchange_with_owner(pair);
        self.pair = Some(pair);
    }

    /// Without full optimization, `mem::swap` goes word by word and takes a third of a run.
    fn exchange_with_owner(&mut self, mut pair: Box<Pair>) -> Box<Pair> {
        match pair.owner {
            Side::New => pair.new = std::mem::replace(self, pair.new),
            Side::Old => pair.old = pair.old.take().map(|old| std::mem::replace(self, old)),
        }
        pair
    }

    /// Lends both clusters. A panic leaves this world whole, for the sake of its story.
    pub(crate) fn with_pair<R>(&mut self, act: impl FnOnce(&mut Pair) -> R) -> R {
        let mut pair = self.take_pair();
        let result = catch_unwind(AssertUnwindSafe(|| act(&mut pair)));
        self.put_pair(pair);
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Runs a phase on this cluster, and then on the second one, if there is one.
    pub(crate) fn on_each_cluster(
        &mut self,
        phase: impl Fn(&mut World) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        phase(self)?;
        let has_second = self.pair.as_ref().is_some_and(|pair| pair.old.is_some());
        if has_second { self.on_second_cluster(phase) } else { Ok(()) }
    }

    fn on_second_cluster(
        &mut self,
        phase: impl FnOnce(&mut World) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        self.with_pair(|pair| pair.owner = pair.first.other());
        let result = catch_unwind(AssertUnwindSafe(|| phase(self)));
        self.with_pair(|pair| pair.owner = pair.first);
        result.unwrap_or_else(|panic| resume_unwind(panic)).map_err(of_second)
    }

    /// Whether a topic may refuse writes, as a copy or behind a fence.
    pub(crate) fn may_be_read_only(&self, topic: &str) -> bool {
        let is_standby = |pair: &Pair| pair.first == Side::Old && pair.owner == Side::New;
        self.pair.as_deref().is_some_and(|pair| topic.starts_with(PREFIX) || is_standby(pair))
    }

    /// Ends the mirrors, so that the clusters can come to rest. The second one is then audited by
    /// itself, and added to this world's report.
    pub(crate) fn end_mirroring(
        &mut self,
        audit: impl FnOnce(&mut World) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        if self.pair.is_none() {
            return Ok(());
        }
        let shared = Shared::default();
        Tasks::one(&shared, self, operator::retire)?.finish(self)?;
        let Pair { new, old, first, history, .. } = *self.pair.take().expect("it was seen");
        let acked = history.sent.iter().filter(|sent| sent.place.is_some()).count() as u64;
        let begun = history.sent.len() as u64;
        let (unknown, records) = (begun - acked, [begun, acked, history.read]);
        self.ledger.tally.add(&crate::ledger::Tally { begun, acked, refused: 0, unknown, records });
        for check in ["mirror_equal", "mirror_groups", "mirror_live"] {
            self.looks.entry(check).or_default().judge();
        }
        let second = if first == Side::Old { Some(new) } else { old };
        let Some(mut second) = second else { return Ok(()) };
        second.ledger.configs.mirror(&self.ledger.configs);
        let audited = audit(&mut second);
        if audited.is_err() {
            self.now = second.now;
            self.copy_story(&mut second);
        }
        (self.events, self.armed) = (self.events + second.events, self.armed + second.armed);
        self.struck.iter_mut().zip(&second.struck).for_each(|(sum, count)| *sum += count);
        self.hash.number(second.hash.finish());
        self.reached.add(&second.all_marks());
        audited.map_err(of_second)
    }

    /// Takes the important lines of the second cluster's story.
    fn copy_story(&mut self, second: &mut World) {
        let Some(story) = &mut self.story else { return };
        for Line { at, kind, actor, text } in second.story.get_or_insert_default().drain(..) {
            if kind == Kind::Note || kind.is_telling() && kind != Kind::Sync {
                let text = format!("second cluster, {actor}: {text}");
                story.push(Line { at, kind: Kind::Note, actor: Actor::World, text });
            }
        }
    }
}

fn of_second(failure: Failure) -> Failure {
    const SECOND: &str = "the second cluster: ";
    Failure { what: format!("{SECOND}{}", failure.what.trim_start_matches(SECOND)), ..failure }
}

impl Pair {
    fn new(seed: u64, scenario: &Scenario, story: Mirroring) -> Pair {
        let mut chance = Chance::of(seed, Entity::World, Purpose::Cluster);
        let first = if story.is_first_source { Side::Old } else { Side::New };
        let of = |side: Side| {
            let mut own = match scenario.second.as_deref() {
                _ if side == first => scenario.clone(),
                second => second.unwrap_or(scenario).without_clients(),
            };
            own.broker.endpoints[0].host = side.host().into();
            // Only the source's logs start late.
            own.limits.first_offset *= u64::from(side == Side::Old);
            World::of_one_cluster(if side == first { seed } else { !seed }, Arc::new(own))
        };
        let (old, new) = ((!story.is_kafka).then(|| of(Side::Old)), of(Side::New));
        let outages =
            (0..story.outages).map(|_| Outage::draw(&mut chance, scenario.span)).collect();
        let has_wrong_clocks = (old.iter().chain([&new]))
            .flat_map(|world| &world.scenario.faults)
            .any(|fault| fault.name().starts_with("clock_"));
        let first_offset = old.as_ref().map_or(scenario, |old| &*old.scenario).limits.first_offset;
        Pair {
            kafka: Kafka::new(
                Chance::of(seed, Entity::Node(u32::MAX), Purpose::Content),
                first_offset as i64,
                story.kafka,
            ),
            history: History::new(has_wrong_clocks),
            heap: Heap::new(Chance::of(seed, Entity::Node(u32::MAX), Purpose::Ties)),
            calls: Calls::new(outages),
            troubles: Troubles { refused_topics: story.refused_topics, ..Troubles::default() },
            now: 0,
            healed_at: None,
            audited_at: None,
            clients: 0,
            ready: BTreeMap::new(),
            awaited: String::new(),
            owner: first,
            first,
            new,
            old,
            story,
            chance,
        }
    }

    fn world(&mut self, side: Side) -> Option<&mut World> {
        if side == Side::New { Some(&mut self.new) } else { self.old.as_mut() }
    }

    fn scenario(&self, side: Side) -> Option<&Scenario> {
        let world = if side == Side::New { Some(&self.new) } else { self.old.as_ref() };
        world.map(|world| &*world.scenario)
    }

    /// Whether that holds for the scenario of either cluster.
    fn has(&self, test: impl Fn(&Scenario) -> bool) -> bool {
        [Side::Old, Side::New].into_iter().filter_map(|side| self.scenario(side)).any(test)
    }

    fn nodes(&self, side: Side) -> u32 {
        self.scenario(side).map_or(kafka::BROKERS, |scenario| scenario.nodes)
    }

    /// Adds a line to the run's story.
    fn tell(&mut self, text: impl FnOnce() -> String) {
        let first = self.first;
        self.world(first).expect("it is a world").tell(Actor::World, text);
    }

    fn set_time(&mut self, now: Nanos) {
        self.now = now;
        self.old.iter_mut().chain([&mut self.new]).for_each(|world| world.now = now);
    }

    pub(crate) fn heal(&mut self) {
        self.healed_at = Some(self.now);
        self.old.iter_mut().chain([&mut self.new]).for_each(World::heal);
    }

    fn next_event(&self) -> Option<(Nanos, Option<Side>)> {
        let of_world = |world: &World, side| world.next().map(|(at, _)| (at, Some(side)));
        let old = self.old.as_ref().and_then(|world| of_world(world, Side::Old));
        let own = self.heap.peek().map(|(at, _)| (at, None));
        [old, of_world(&self.new, Side::New), own].into_iter().flatten().min()
    }

    pub(crate) fn next_at(&self) -> Option<Nanos> {
        self.next_event().map(|(at, _)| at)
    }

    /// The next event of either cluster, or between them. False if there is none.
    pub(crate) fn step(&mut self) -> Result<bool, Failure> {
        let Some((at, side)) = self.next_event() else { return Ok(false) };
        self.set_time(at);
        match side {
            Some(side) => self.step_world(side)?,
            None => {
                let (_, due) = self.heap.pop().expect("it was seen");
                self.on_due(due);
            }
        }
        Ok(true)
    }

    fn step_world(&mut self, side: Side) -> Result<(), Failure> {
        let world = self.world(side).expect("it has an event");
        let known = world.facts.len();
        let stepped = world.happen();
        let facts = world.facts[known..].iter();
        let warnings: Vec<String> = facts
            .filter_map(
                |(.., fact)| if let Fact::Warning(what) = fact { Some(what.clone()) } else { None },
            )
            .collect();
        let guests = world.take_guests();
        match (&mut self.old, self.first) {
            (Some(old), Side::Old) => old.copy_story(&mut self.new),
            (Some(old), Side::New) => self.new.copy_story(old),
            (None, _) => {}
        }
        stepped.map_err(|failure| if side == self.first { failure } else { of_second(failure) })?;
        warnings.iter().for_each(|what| self.history.on_warning(side, what));
        self.on_guests(side, guests);
        if self.old.is_none() {
            acls::check(self)?;
            kafka::check(self)?;
        }
        Ok(())
    }

    fn interval_ms(&self) -> u64 {
        self.new.scenario.limits.mirror_interval_ms
    }

    fn after_ms(&self, ms: u64) -> Nanos {
        self.now + ms * MS
    }
}
