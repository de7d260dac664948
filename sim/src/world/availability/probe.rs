//! The client of the availability check. It knows only the healthy nodes, finds leaders as any
//! client does, and retries until its operation succeeds or the bound is over.

use super::Majority;
use crate::chance::{Chance, Entity, Purpose};
use crate::check::AVAILABLE;
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::ledger::{Part, RecordId};
use crate::load::transactional::create_topic;
use crate::load::{Asked, wire};
use crate::routing::{Destination, Routes};
use crate::world::{Actor, Kind, World};
use bytes::BytesMut;
use sordini_core::metadata::Partition;
use sordini_core::node::coordinators::partition_of;
use sordini_core::node::groups::OFFSETS_TOPIC;
use sordini_core::node::transactions::TRANSACTION_TOPIC;
use sordini_wire::batch::{Batch, BatchBuilder};
use sordini_wire::codec::Codec;
use sordini_wire::message::Message;
use sordini_wire::message::create_topics::CreateTopicsResponse;
use sordini_wire::message::end_txn::EndTxnResponse;
use sordini_wire::message::fetch::FetchResponse;
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::message::list_offsets::ListOffsetsResponse;
use sordini_wire::message::offset_commit::OffsetCommitResponse;
use sordini_wire::primitive::{Reader, Str, Uuid};

/// The probe's topic, group and transactional id.
const NAME: &str = "availability-probe";
/// Existing partitions that are probed.
const PARTITIONS_MAX: usize = 4;
/// Partitions of its own topic.
const OWN_PARTITIONS: i32 = 2;
const BACKOFF: Nanos = 50 * MS;
/// How long it waits for a response at first. A slow node gets longer with each attempt.
const TIMEOUT: Nanos = SECOND;

/// What an operation needs the majority to hold.
#[derive(Clone, Copy, Debug)]
pub(super) enum Need<'a> {
    Partition(&'a str, i32),
    /// A partition, and its old records too.
    Records(&'a str, i32),
    /// The partition of this internal topic that coordinates the probe.
    Coordinator(&'a str),
}

/// Why an attempt did not succeed.
pub(super) enum Miss {
    Retry(String),
    Fatal(Failure),
}

impl From<Failure> for Miss {
    fn from(failure: Failure) -> Miss {
        Miss::Fatal(failure)
    }
}

pub(super) type Attempt<T> = Result<T, Miss>;

pub(super) struct Probe<'a> {
    pub world: &'a mut World,
    pub majority: &'a Majority,
    chance: Chance,
    timeout: Nanos,
    /// How long a failover may take.
    within: Nanos,
}

fn require(code: i16) -> Attempt<()> {
    if code == 0 { Ok(()) } else { Err(Miss::Retry(format!("error {code}"))) }
}

fn first<T>(items: Vec<T>) -> Attempt<T> {
    items.into_iter().next().ok_or(Miss::Retry("an empty response".into()))
}

/// Names the workloads' records. Those of the probe get number 0.
fn own_or_probe(batch: &Batch, into: &mut Vec<(i64, RecordId)>) -> Result<(), String> {
    if wire::by_value(batch, into).is_err() {
        into.push((batch.base_offset(), RecordId(0)));
    }
    Ok(())
}

impl World {
    /// Produces, fetches, creates a topic, commits an offset and a transaction, and reads Metadata.
    pub(super) fn probe(&mut self, majority: &Majority, within: Nanos) -> Result<(), Failure> {
        let chance = Chance::of(self.seed, Entity::World, Purpose::Content);
        let probe = &mut Probe { world: self, majority, chance, timeout: TIMEOUT, within };
        let is_up = |probe: &mut Probe<'_>| match probe.world.informed(probe.majority) {
            Some(_) => Ok(()),
            None => Err(Miss::Retry("no node serves".into())),
        };
        if probe.operation("the start of the majority", &[], 0, is_up)?.is_none() {
            return Ok(());
        }
        for (topic, index) in probe.sample_partitions() {
            probe.write_and_read(&topic, index)?;
        }
        if probe.operation("CreateTopics", &[], 0, Probe::create)? == Some(true) {
            (0..OWN_PARTITIONS).try_for_each(|index| probe.write_and_read(NAME, index))?;
            probe.operation(
                "OffsetCommit",
                &[Need::Coordinator(OFFSETS_TOPIC)],
                0,
                Probe::commit,
            )?;
            probe.transact()?;
        }
        probe.compare_metadata()
    }
}

impl Probe<'_> {
    /// Repeats `attempt` until it succeeds. None if the majority lacks what it needs.
    pub fn operation<T>(
        &mut self,
        what: &str,
        needs: &[Need<'_>],
        grace: Nanos,
        mut attempt: impl FnMut(&mut Self) -> Attempt<T>,
    ) -> Result<Option<T>, Failure> {
        let (began, bound) = (self.world.now, self.world.availability_bound(self.within) + grace);
        self.timeout = TIMEOUT + 20 * self.world.scenario.pace.sync;
        // A healed disk still has to complete what it began while it was slow.
        let healthy = self.majority.0.iter().map(|id| &self.world.nodes[*id as usize]);
        let slow_until = healthy.map(|node| node.slow_until).max().unwrap_or(0);
        loop {
            let is_fair = self.world.now >= slow_until;
            if !self.is_possible(needs) {
                self.world.looks.entry(AVAILABLE).or_default().excuses(true);
                return Ok(None);
            }
            let why = match attempt(self) {
                Ok(done) => {
                    let world = &mut *self.world;
                    world.looks.entry(AVAILABLE).or_default().judge();
                    if grace == 0 {
                        world.longest_outage = world.longest_outage.max(Some(world.now - began));
                    }
                    return Ok(Some(done));
                }
                Err(Miss::Fatal(failure)) => return Err(failure),
                Err(Miss::Retry(why)) => why,
            };
            self.world.tell_as(Kind::Note, Actor::World, || format!("probe: {what}: {why}"));
            if is_fair && self.world.now - began > bound && self.is_possible(needs) {
                let (from, to, healthy) = (began / MS, self.world.now / MS, &self.majority.0);
                let what = format!(
                    "{what} failed from {from} ms to {to} ms, with nodes {healthy:?} healthy: {why}"
                );
                let story = self.world.troubled_replicas();
                return Err(Failure { story, ..Failure::new(AVAILABLE, what) });
            }
            let pause = BACKOFF.max((self.world.now - began) / 8).min(SECOND / 2);
            self.wait(pause, |_| false)?;
        }
    }

    fn is_possible(&self, needs: &[Need<'_>]) -> bool {
        let (world, majority) = (&*self.world, self.majority);
        let is_met = |need: &Need<'_>| {
            let Some(metadata) = world.informed(majority).map(|node| node.metadata()) else {
                return true;
            };
            let can_serve = |partition: &Partition| world.can_serve(majority, partition);
            let can_read = |p: &Partition| can_serve(p) && world.can_read(majority, p.log);
            let holds = |name, index, can: &dyn Fn(&Partition) -> bool| match metadata.topic(name) {
                Some(topic) => topic.partition(index).is_some_and(can),
                None => name == NAME,
            };
            match *need {
                Need::Partition(name, index) => holds(name, index, &can_serve),
                Need::Records(name, index) => holds(name, index, &can_read),
                Need::Coordinator(name) => metadata.topic(name).is_none_or(|topic| {
                    can_read(&topic.partitions[partition_of(NAME, topic.partitions.len()) as usize])
                }),
            }
        };
        world.can_control(majority) && needs.iter().all(is_met)
    }

    fn wait(&mut self, limit: Nanos, done: impl Fn(&World) -> bool) -> Result<(), Failure> {
        let end = self.world.now + limit;
        while !done(self.world) {
            if self.world.next().is_none_or(|(at, _)| at > end) {
                self.world.now = end;
                break;
            }
            self.world.step()?;
        }
        Ok(())
    }

    /// One request on a connection of its own.
    fn exchange(&mut self, node: u32, frame: BytesMut, asked: &Asked) -> Attempt<Reader> {
        let conn = self.world.connect(None, node);
        self.world.audit = Default::default();
        self.world.transmit(conn, frame);
        // A response that is on its way over a slow client link is no outage.
        let (mut patience, mut granted) = (self.timeout, 0);
        while patience > 0 && !self.world.audit.is_done() {
            self.wait(patience, |world| world.audit.is_done())?;
            let transit = self.world.links.find(conn).map_or(granted, |link| link.transit);
            (patience, granted) = (transit - granted, transit);
        }
        self.world.hang_up(conn);
        if let Some(frame) = self.world.audit.take_frame() {
            return Ok(wire::opened(frame, asked)?);
        }
        if self.world.audit.is_done() {
            return Err(Miss::Retry(format!("node {node} closed the connection")));
        }
        self.timeout += self.timeout / 2;
        Err(Miss::Retry(format!("node {node} did not respond")))
    }

    pub fn ask_node<M: Message, R: Message>(
        &mut self,
        node: u32,
        request: &M,
        version: i16,
    ) -> Attempt<R> {
        let asked = Asked::new(M::API_KEY, version, 1, 0, self.world.now);
        let mut body = self.exchange(node, wire::framed(request, version, 1), &asked)?;
        Ok(wire::decoded(&mut body, version)?)
    }

    /// Asks a healthy node who is responsible, and then that one.
    fn ask<M: Message + 'static, R: Message>(&mut self, request: &M, version: i16) -> Attempt<R> {
        let healthy: Vec<u32> = self.majority.0.iter().copied().collect();
        let (mut node, to) = (*self.chance.pick(&healthy), Destination::of(request));
        if let Some(lookup) = to.lookup(1, self.world.now) {
            let mut routes = Routes::default();
            let mut body = self.exchange(node, lookup.frame, &lookup.asked)?;
            routes.update(&to, &lookup.asked, &mut body)?;
            node = routes
                .resolve(&to)
                .ok_or(Miss::Retry(format!("node {node} does not know {to}")))?;
        }
        self.ask_node(node, request, version).map_err(|miss| match miss {
            Miss::Retry(why) => Miss::Retry(format!("{why}, as {to}")),
            fatal => fatal,
        })
    }

    fn sample_partitions(&mut self) -> Vec<(String, i32)> {
        let topics =
            self.world.informed(self.majority).into_iter().flat_map(|n| n.metadata().topics());
        let mut all: Vec<(String, i32)> = topics
            .filter(|topic| !topic.internal() && !self.world.may_be_read_only(&topic.name))
            .flat_map(|t| (0..t.partitions.len() as i32).map(|index| (t.name.to_string(), index)))
            .collect();
        let count = all.len().min(PARTITIONS_MAX);
        (0..count).map(|_| all.swap_remove(self.chance.index(all.len()))).collect()
    }

    fn write_and_read(&mut self, topic: &str, index: i32) -> Result<(), Failure> {
        let needs = [Need::Partition(topic, index)];
        self.operation(&format!("Produce to {topic}-{index}"), &needs, 0, |probe| {
            match probe.produce(topic, index, None)? {
                // The leader's verdict on the batch, under the topic's limits of size and time.
                (10 | 32, _) => Ok(()),
                (code, _) => require(code),
            }
        })?;
        // Writes must succeed without the object store, but old records are only there.
        self.world.store.recover();
        let needs = [Need::Records(topic, index)];
        self.operation(&format!("Fetch from {topic}-{index}"), &needs, 0, |probe| {
            let start = probe.list_offset(topic, index, -2)?;
            let response: FetchResponse =
                probe.ask(&wire::fetch(topic, index, start, 1000, 0), 12)?;
            require(first(first(response.responses)?.partitions)?.error_code)
        })?;
        self.find_last_acknowledged(topic, index)
    }

    /// The fork is dropped, so only this shows a record that the majority's failover has lost.
    fn find_last_acknowledged(&mut self, topic: &str, index: i32) -> Result<(), Failure> {
        let ledger = &self.world.ledger;
        let known = ledger.named(topic).find(|topic| ledger.topics[usize::from(topic.0)].known);
        let Some(part) = known.map(|topic| Part { topic, partition: index }) else { return Ok(()) };
        let sent = ledger.sent().filter(|(_, sent)| sent.part == part);
        let Some((offset, id)) = sent.filter_map(|(id, sent)| Some((sent.sure()?, id))).max()
        else {
            return Ok(());
        };
        let may_be_gone = offset < ledger.start_max(part);
        let what = format!("Fetch of the last acknowledged record of {topic}-{index}");
        self.operation(&what, &[Need::Records(topic, index)], 0, |probe| {
            let response: FetchResponse =
                probe.ask(&wire::fetch(topic, index, offset, 1, 0), 12)?;
            let data = first(first(response.responses)?.partitions)?;
            match wire::brought(&data, part, own_or_probe)? {
                Err(1) if may_be_gone => Ok(()),
                Err(code) => require(code),
                Ok(view) if view.records.is_empty() => Err(Miss::Retry("no records".into())),
                Ok(view) if view.at(offset) == Some(id) => Ok(()),
                Ok(_) => {
                    let what = format!("after a failover, {id:?} is not at {offset} of {part:?}");
                    Err(Miss::Fatal(Failure::new("acked_durability", what)))
                }
            }
        })?;
        Ok(())
    }

    /// The error code and the offset.
    fn produce(&mut self, topic: &str, index: i32, of: Option<(i64, i16)>) -> Attempt<(i16, i64)> {
        let mut batch = BatchBuilder::new(Codec::None);
        if let Some((id, epoch)) = of {
            batch = batch.producer(id, epoch, 0).transactional();
        }
        batch.push(self.world.wall_ms(), Some(b"probe"), Some(b"probe"), &[]);
        let mut request = wire::produce(Str::from(topic), Uuid::ZERO, index, batch.build());
        request.transactional_id = of.map(|_| Str::of(NAME));
        let response: sordini_wire::message::produce::ProduceResponse = self.ask(&request, 12)?;
        let partition = first(first(response.responses)?.partition_responses)?;
        Ok((partition.error_code, partition.base_offset))
    }

    fn list_offset(&mut self, topic: &str, index: i32, timestamp: i64) -> Attempt<i64> {
        let mut request = wire::list_offsets(topic, &[(index, timestamp)]);
        request.isolation_level = 1;
        let response: ListOffsetsResponse = self.ask(&request, 7)?;
        let partition = first(first(response.topics)?.partitions)?;
        require(partition.error_code).map(|()| partition.offset)
    }

    /// False if the cluster has too few nodes, or too many partitions.
    fn create(&mut self) -> Attempt<bool> {
        let response: CreateTopicsResponse = self.ask(&create_topic(NAME, OWN_PARTITIONS), 7)?;
        match first(response.topics)?.error_code {
            36 => Ok(true),
            37 | 38 | 44 => Ok(false),
            code => require(code).map(|()| true),
        }
    }

    fn commit(&mut self) -> Attempt<()> {
        let request = wire::commit_offsets(Str::of(NAME), Str::of(NAME), [(0, 0)]);
        let response: OffsetCommitResponse = self.ask(&request, 8)?;
        require(first(first(response.topics)?.partitions)?.error_code)
    }

    /// Commits a record in a transaction, and waits until `read_committed` shows it.
    fn transact(&mut self) -> Result<(), Failure> {
        let index = self.chance.index(OWN_PARTITIONS as usize) as i32;
        let needs = [Need::Coordinator(TRANSACTION_TOPIC), Need::Partition(NAME, index)];
        let init = InitProducerIdRequest {
            transactional_id: Some(Str::of(NAME)),
            transaction_timeout_ms: 600_000,
            ..Default::default()
        };
        let mut unanswered = 0;
        let producer = self.operation("InitProducerId", &needs, 0, |probe| {
            unanswered += 1;
            let response: InitProducerIdResponse = probe.ask(&init, 4)?;
            unanswered -= 1;
            require(response.error_code).map(|()| (response.producer_id, response.producer_epoch))
        })?;
        let Some(producer) = producer else { return Ok(()) };
        // A delayed copy of that request may fence the producer, which also shows that all works.
        let is_fenced = |code| matches!(code, 47 | 49 | 90);
        let offset = self.operation("a transactional Produce", &needs, 0, |probe| {
            match probe.produce(NAME, index, Some(producer))? {
                (code, _) if is_fenced(code) => Ok(None),
                (code, offset) => require(code).map(|()| Some(offset)),
            }
        })?;
        let Some(offset) = offset.flatten() else { return Ok(()) };
        let end = wire::end_txn(Str::of(NAME), producer, true);
        let ended = self.operation("EndTxn", &needs, 0, |probe| {
            let code = probe.ask::<_, EndTxnResponse>(&end, 5)?.error_code;
            // The abort bumps the epoch by one, which EndTxn v5 takes for a retry of the producer.
            let is_aborted = code == 48 && unanswered > 0;
            require(if is_fenced(code) || is_aborted { 0 } else { code })
        })?;
        if ended.is_some() {
            self.operation("the transaction's marker", &needs, 0, |probe| {
                match probe.list_offset(NAME, index, -1)? {
                    stable if stable > offset => Ok(()),
                    stable => Err(Miss::Retry(format!("the last stable offset is {stable}"))),
                }
            })?;
        }
        Ok(())
    }
}
