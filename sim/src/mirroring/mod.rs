//! A run with two clusters on one clock: a source, and a target that mirrors it.
//!
//! The target is the run's [`World`]. The source is a second one, or a scripted [`Kafka`]. Clients
//! follow topics from one to the other, so they live here. They are futures, which this module
//! polls in a fixed order.
//!
//! | file | what |
//! |---|---|
//! | `acls` | Kafka's ACLs, without which no copy may exist |
//! | `calls` | connections to either cluster, the link's outages, and the adapter of the mirrors |
//! | `kafka` | a Kafka with lagging high watermarks and ACLs, lone markers and lost tails |
//! | `client`, `workload` | the requests of clients; producers and groups |
//! | `operator` | commands, remedies and cut-overs; checks of what it is told, and of idle groups |
//! | `history`, `audit` | what clients were told; the comparison of both clusters with that |

mod acls;
mod audit;
mod calls;
mod client;
mod history;
mod kafka;
mod operator;
mod workload;

use crate::chance::{Chance, Entity, Purpose};
use crate::failure::Failure;
use crate::heap::{Heap, MS, Nanos, SECOND};
use crate::scenario::{Mirroring, Scenario};
use crate::world::{Actor, Kind, World};
use bytes::Bytes;
use calls::{Calls, Outage};
use client::Client;
use history::History;
use kafka::{Kafka, Troubles};
use sordini_btree::BTreeMap;
use sordini_core::seam::Fact;
use std::cell::RefCell;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

/// How long everything may take after the faults have ended.
const PATIENCE: Nanos = 40 * SECOND;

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

/// Something to come outside the worlds.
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

/// Both clusters, and all between them.
struct Pair<'w> {
    new: &'w mut World,
    /// None if the source is `kafka`.
    old: Option<World>,
    kafka: Kafka,
    troubles: Troubles,
    story: Mirroring,
    now: Nanos,
    heap: Heap<Due>,
    chance: Chance,
    calls: Calls,
    history: History,
    /// The clients that can go on, each with its response if it has one.
    ready: BTreeMap<u32, Option<Bytes>>,
    /// What the operator waits for.
    awaited: String,
}

type Task<'a> = Pin<Box<dyn Future<Output = Result<(), Failure>> + 'a>>;

/// Runs a scenario with a `[mirror]`, until the operator has audited both clusters.
pub(crate) fn live(world: &mut World, until: Option<Nanos>) -> Result<(), Failure> {
    let span = world.scenario.span;
    let pair = RefCell::new(Pair::new(world));
    let mut ids = 0..;
    let mut client = || Client::new(&pair, ids.next().expect("endless"));
    let mut tasks: Vec<Option<Task<'_>>> = vec![Some(Box::pin(operator::operate(client())))];
    tasks.extend(workload::tasks(&mut client).into_iter().map(Some));
    (0..tasks.len() as u32).for_each(|id| pair.borrow_mut().heap.push(0, Due::Wake(id)));
    while tasks[0].is_some() {
        let ready: Vec<u32> = {
            let mut pair = pair.borrow_mut();
            if until.is_some_and(|until| pair.now > until) {
                return Ok(());
            }
            pair.step(span)?;
            pair.ready.keys().copied().collect()
        };
        for id in ready {
            let task = &mut tasks[id as usize];
            let polled = task
                .as_mut()
                .map(|task| task.as_mut().poll(&mut Context::from_waker(Waker::noop())));
            if let Some(Poll::Ready(result)) = polled {
                *task = None;
                result?;
            }
            pair.borrow_mut().ready.remove(&id);
        }
    }
    drop(tasks);
    pair.borrow_mut().count();
    Ok(())
}

impl<'w> Pair<'w> {
    fn new(new: &'w mut World) -> Pair<'w> {
        let (seed, scenario) = (new.seed, Arc::clone(&new.scenario));
        let story = scenario.mirror.clone().expect("the caller has seen it");
        let mut chance = Chance::of(seed, Entity::World, Purpose::Cluster);
        let first_offset = scenario.limits.first_offset;
        // Only the source's logs start late. The caller's world has not begun yet.
        let of = |side: Side| {
            let mut scenario = Scenario::clone(&scenario);
            scenario.broker.endpoints[0].host = side.host().into();
            scenario.limits.first_offset = if side == Side::Old { first_offset } else { 0 };
            let mut world =
                World::new(if side == Side::New { seed } else { !seed }, Arc::new(scenario));
            if new.story.is_some() {
                world.begin_story();
            }
            world
        };
        let (old, target) = ((!story.is_kafka).then(|| of(Side::Old)), of(Side::New));
        let hashes = new.hashes.take();
        *new = target;
        new.hashes = hashes;
        let outages =
            (0..story.outages).map(|_| Outage::draw(&mut chance, scenario.span)).collect();
        let has = |names: &[&str]| {
            scenario.faults.iter().any(|f| names.contains(&crate::fault::FAULTS[f.row].name))
        };
        Pair {
            kafka: Kafka::new(
                Chance::of(seed, Entity::Node(u32::MAX), Purpose::Content),
                first_offset as i64,
                story.kafka,
            ),
            history: History::new(has(&["clock_step", "clock_frozen", "clock_drift"])),
            heap: Heap::new(Chance::of(seed, Entity::Node(u32::MAX), Purpose::Ties)),
            calls: Calls::new(outages),
            troubles: Troubles { refused_topics: story.refused_topics, ..Troubles::default() },
            now: 0,
            ready: BTreeMap::new(),
            awaited: String::new(),
            new,
            old,
            story,
            chance,
        }
    }

    fn world(&mut self, side: Side) -> Option<&mut World> {
        if side == Side::New { Some(self.new) } else { self.old.as_mut() }
    }

    fn nodes(&self, side: Side) -> u32 {
        if side == Side::Old && self.old.is_none() {
            kafka::BROKERS
        } else {
            self.new.scenario.nodes
        }
    }

    /// Adds a line to the run's story.
    fn tell(&mut self, text: impl FnOnce() -> String) {
        self.new.tell_as(Kind::Note, Actor::World, text);
    }

    /// The next event of either world, or between them.
    fn step(&mut self, span: Nanos) -> Result<(), Failure> {
        let of_world = |world: &World, side| world.next().map(|(at, _)| (at, Some(side)));
        let old = self.old.as_ref().and_then(|world| of_world(world, Side::Old));
        let own = self.heap.peek().map(|(at, _)| (at, None));
        let (at, side) = [old, of_world(self.new, Side::New), own]
            .into_iter()
            .flatten()
            .min()
            .expect("the operator waits");
        if at > span + PATIENCE {
            return Err(Failure::new(
                "mirror_live",
                format!("the operator still waits: {}", self.awaited),
            ));
        }
        let heals = at >= span && self.new.stormy;
        self.now = if heals { self.now.max(span) } else { at };
        for world in self.old.iter_mut().chain([&mut *self.new]) {
            world.now = self.now;
            if heals {
                world.heal();
            }
        }
        match side {
            _ if heals => Ok(()),
            Some(side) => self.step_world(side),
            None => {
                let (_, due) = self.heap.pop().expect("it was seen");
                self.on_due(due);
                Ok(())
            }
        }
    }

    fn step_world(&mut self, side: Side) -> Result<(), Failure> {
        let world = self.world(side).expect("it has an event");
        let known = world.facts.len();
        let stepped = world.step();
        let facts = world.facts[known..].iter();
        let warnings: Vec<String> = facts
            .filter_map(
                |(.., fact)| if let Fact::Warning(what) = fact { Some(what.clone()) } else { None },
            )
            .collect();
        let guests = world.take_guests();
        if let Some(lines) = self.old.as_mut().and_then(|old| old.story.as_mut()) {
            let is_told = |kind: &Kind| {
                matches!(
                    kind,
                    Kind::Fact | Kind::Fault | Kind::Mended | Kind::Down | Kind::Boot | Kind::Note
                )
            };
            for line in std::mem::take(lines).into_iter().filter(|line| is_told(&line.kind)) {
                self.tell(|| format!("source, {:?}: {}", line.actor, line.text));
            }
        }
        warnings.iter().for_each(|what| self.history.on_warning(what));
        self.on_guests(side, guests);
        if self.old.is_none() {
            acls::check(self.new)?;
            kafka::check(self)?;
        }
        stepped.map(drop).map_err(|failure| match side {
            Side::Old => Failure { what: format!("the source: {}", failure.what), ..failure },
            Side::New => failure,
        })
    }

    /// Adds the source and the clients to the run's report.
    fn count(&mut self) {
        let acked = self.history.sent.iter().filter(|sent| sent.place.is_some()).count() as u64;
        let (sent, tally) = (self.history.sent.len() as u64, &mut self.new.ledger.tally);
        (tally.begun, tally.acked, tally.unknown, tally.records) =
            (sent, acked, sent - acked, [sent, acked, self.history.read]);
        for check in ["mirror_equal", "mirror_groups", "mirror_live"] {
            self.new.looks.entry(check).or_default().judge();
        }
        if let Some(old) = &self.old {
            self.new.events += old.events;
            self.new.hash.number(old.hash.finish());
        }
    }

    fn interval_ms(&self) -> u64 {
        self.new.scenario.limits.mirror_interval_ms
    }

    fn after_ms(&self, ms: u64) -> Nanos {
        self.now + ms * MS
    }
}
