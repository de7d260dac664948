//! The check `replays_advance`: consumers of offloaded records advance at any pace and over a
//! narrow link, and the node downloads little more than they get.
//!
//! The history is a new topic with one replica. It needs a fork, since the ledger is not told.

use super::World;
use super::audit::{CLOSED, PATIENCE};
use crate::check::REPLAYS;
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::load::replay::ReplayPlan;
use crate::load::wire;
use sordini_core::metadata::remote::ChunkName;
use sordini_core::partition::Partition;
use sordini_core::seam::ConnId;
use sordini_wire::batch::{BatchBuilder, split};
use sordini_wire::codec::Codec;
use sordini_wire::message::Message;
use sordini_wire::message::create_topics::{
    CreatableReplicaAssignment, CreatableTopicConfig, CreateTopicsResponse,
};
use sordini_wire::message::fetch::FetchResponse;
use sordini_wire::message::produce::ProduceResponse;
use sordini_wire::primitive::{Records, Uuid};
use std::sync::Arc;

const BATCH_BYTES: usize = 32_000;
/// The key of the narrow link among those of faults.
const LINK: u32 = u32::MAX;
/// A consumer that keeps fetching gets records at least so often, per consumer.
const STALL_MAX: Nanos = 10 * SECOND;
/// The pause between the fetches of a fast consumer.
const BRIEF: Nanos = 20 * MS;
/// So many fetches in a row may lack old records. The first only tells what is wanted.
const MISSES_MAX: u64 = 2;
const STORAGE_ERROR: i16 = 56;

/// Why a replay ends early.
enum Stop {
    Failed(Failure),
    /// The run's settings, quotas or lasting faults do not allow it.
    Excused,
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Stop {
        Stop::Failed(failure)
    }
}

struct Consumer {
    conn: ConnId,
    /// Its unfinished partitions, with their positions and end offsets.
    left: Vec<(i32, i64, i64)>,
    /// Its fetches without old records since the last with some, and when that was.
    misses: u64,
    served_at: Nanos,
}

struct Replay<'a> {
    world: &'a mut World,
    plan: ReplayPlan,
    node: u32,
    topic: String,
    local_topic: String,
    delivered: u64,
}

impl World {
    /// Runs the plan of every `replay` load.
    pub fn audit_replays(&mut self) -> Result<(), Failure> {
        let scenario = Arc::clone(&self.scenario);
        let plans = scenario.loads.iter().filter_map(|spec| spec.load.replay());
        for (n, plan) in plans.filter(|_| scenario.broker.remote.is_writable()).enumerate() {
            let (topic, local_topic) = (format!("replayed-{n}"), format!("beside-{n}"));
            let (node, facts) = (self.home(0), self.facts.len());
            let result = Replay { world: self, plan, node, topic, local_topic, delivered: 0 }.run();
            self.store.link.rates.remove(&LINK);
            self.looks.entry(REPLAYS).or_default().excuses(result.is_err());
            let may_close = self.was_deposed_since(facts) || self.has_harmed_a_disk();
            if let Err(Stop::Failed(failure)) = result
                && !(failure.check == CLOSED && may_close)
            {
                return Err(failure);
            }
        }
        Ok(())
    }
}

impl Replay<'_> {
    fn run(mut self) -> Result<(), Stop> {
        if let Some(rate) = self.plan.link {
            self.world.store.link.rates.insert(LINK, (Some(self.node), rate));
        }
        let narrowed_at = self.world.now;
        self.write_history()?;
        let (before, chunks) = (self.core().remote_bytes_requested(), self.chunks());
        // One round may time out if the link has less to spare than the node has measured: it has
        // just narrowed, or uploads are being read back.
        let timeout = self.world.ledger.latest(self.world.scenario.limits.store_timeout_ms);
        let is_surprised = self.plan.link.is_some() && self.world.now < narrowed_at + timeout
            || self.world.store.link.backlog(self.node) > timeout / 4;
        let mut consumers: Vec<_> = (0..self.plan.consumers).map(|n| self.consumer(n)).collect();
        if let Some(pause) = self.plan.pause {
            self.fetch_slowly(&mut consumers, pause)?;
        }
        self.fetch_rest(&mut consumers)?;
        consumers.iter().for_each(|consumer| self.world.hang_up(consumer.conn));

        let (requested, delivered) =
            (self.core().remote_bytes_requested() - before, self.delivered);
        let round = if is_surprised { delivered } else { 0 };
        // A merge voids what is cached of its chunks, and consumers take runs from each other.
        let is_exact =
            chunks == self.chunks() && (self.plan.consumers == 1 || self.has_small_blocks());
        if is_exact && requested > delivered + delivered / 4 + round {
            return Err(fail(format!("{requested} bytes were downloaded to deliver {delivered}")));
        }
        Ok(())
    }

    fn fetch_slowly(&mut self, consumers: &mut [Consumer], pause: Nanos) -> Result<(), Stop> {
        for round in 0..=self.plan.pauses {
            let chunks = self.chunks();
            self.world.pause(if round == 0 { 0 } else { pause })?;
            let was_merged = chunks != self.chunks();
            for consumer in consumers.iter_mut() {
                consumer.misses *= u64::from(!was_merged);
                self.fetch(consumer)?;
                if consumer.misses > MISSES_MAX {
                    return Err(fail(format!(
                        "a consumer that fetches every {} ms got no old records in {} fetches",
                        pause / MS,
                        consumer.misses
                    )));
                }
            }
        }
        Ok(())
    }

    fn fetch_rest(&mut self, consumers: &mut [Consumer]) -> Result<(), Stop> {
        consumers.iter_mut().for_each(|consumer| consumer.served_at = self.world.now);
        while consumers.iter().any(|consumer| !consumer.left.is_empty()) {
            for consumer in consumers.iter_mut().filter(|consumer| !consumer.left.is_empty()) {
                self.fetch(consumer)?;
                let stall = self.world.now - consumer.served_at;
                if stall > STALL_MAX * self.plan.consumers as u64 {
                    let (ms, left) = (stall / MS, &consumer.left);
                    return Err(fail(format!("a consumer got nothing of {left:?} for {ms} ms")));
                }
            }
            self.world.pause(BRIEF)?;
        }
        Ok(())
    }

    /// One fetch without a session, with its partitions always in the same order.
    fn fetch(&mut self, consumer: &mut Consumer) -> Result<(), Stop> {
        let Some(&(first, ..)) = consumer.left.first() else { return Ok(()) };
        let one = |index, at| wire::fetch(&self.topic, index, at, self.plan.fetch_bytes, 500);
        let mut request = one(first, 0);
        let all = consumer.left.iter().map(|(index, at, _)| one(*index, *at).topics.remove(0));
        request.topics[0].partitions = all.flat_map(|topic| topic.partitions).collect();
        if self.plan.is_beside_local {
            let start = self.world.ledger.first_offset;
            request.topics.extend(wire::fetch(&self.local_topic, 0, start, 1000, 0).topics);
        }
        let response: FetchResponse = self.ask(consumer.conn, &request, 12)?;
        if response.error_code != 0 || response.throttle_time_ms > 0 {
            return Err(Stop::Excused);
        }
        let before = self.delivered;
        for data in response.responses.iter().take(1).flat_map(|topic| &topic.partitions) {
            if ![0, STORAGE_ERROR].contains(&data.error_code) {
                return Err(Stop::Excused);
            }
            let bytes = data.records.as_ref().and_then(Records::contiguous).unwrap_or_default();
            if bytes.is_empty() {
                continue;
            }
            self.delivered += bytes.len() as u64;
            let mut all = consumer.left.iter_mut();
            let (_, at, _) = all.find(|left| left.0 == data.partition_index).expect("it was named");
            for batch in split(bytes).map_err(|error| fail(error.to_string()))? {
                if batch.base_offset() != *at || batch.check_crc().is_err() {
                    return Err(fail(format!("no intact batch at offset {at}")));
                }
                *at = batch.next_offset();
            }
        }
        consumer.left.retain(|(_, at, end)| at < end);
        consumer.misses += 1;
        if self.delivered > before {
            (consumer.misses, consumer.served_at) = (0, self.world.now);
        }
        Ok(())
    }

    fn write_history(&mut self) -> Result<(), Stop> {
        let host = &self.world.nodes[self.node as usize];
        if !host.listening || self.world.nodes.iter().any(|node| node.platter.capacity < 1 << 30) {
            return Err(Stop::Excused);
        }
        let conn = self.world.connect(None, self.node);
        let (topic, local_topic) = (self.topic.clone(), self.local_topic.clone());
        self.create(conn, &local_topic, 1, false)?;
        self.create(conn, &topic, self.plan.partitions, true)?;
        self.produce(conn, &local_topic, 0, 10)?;
        let bytes = BATCH_BYTES.min(self.world.ledger.batch_bytes_max as usize / 2);
        for n in 0..self.plan.batches {
            self.produce(conn, &topic, n % self.plan.partitions, bytes)?;
        }
        self.world.hang_up(conn);
        let began = self.world.now;
        while self.partitions().any(|partition| partition.start() < partition.end()) {
            let now = self.world.nodes[self.node as usize].clock.mono(self.world.now);
            let waited = self.world.now - began;
            if waited > 2 * SECOND && !self.core().tiering_status(now).owns_store {
                return Err(Stop::Excused);
            }
            let transfer = self.plan.batches as u64 * bytes as u64 * 4 * SECOND;
            if waited > PATIENCE + self.plan.link.map_or(0, |rate| transfer / rate) {
                return Err(fail(format!("{topic} is not offloaded after {} ms", waited / MS)));
            }
            self.world.pause(100 * MS)?;
        }
        Ok(())
    }

    fn create(&mut self, conn: ConnId, name: &str, count: i32, tiers: bool) -> Result<(), Stop> {
        let mut configs = vec![
            ("cleanup.policy", "delete"),
            ("compression.type", "producer"),
            ("internal.segment.bytes", "1000000"),
            ("max.message.bytes", "1000000"),
            ("min.insync.replicas", "1"),
            ("retention.bytes", "-1"),
            ("retention.ms", "-1"),
        ];
        if tiers {
            configs.extend([("remote.storage.enable", "true"), ("local.retention.bytes", "0")]);
        }
        let config = |(name, value): (&str, &str)| CreatableTopicConfig {
            name: name.into(),
            value: Some(value.into()),
            ..Default::default()
        };
        let assignment = |partition_index| CreatableReplicaAssignment {
            partition_index,
            broker_ids: vec![self.core().me().0],
            ..Default::default()
        };
        let mut request = wire::create_topic(name, -1, 5000);
        request.topics[0].configs = configs.into_iter().map(config).collect();
        request.topics[0].assignments = (0..count).map(assignment).collect();
        let response: CreateTopicsResponse = self.ask(conn, &request, 7)?;
        let is_created = response.topics.first().is_some_and(|topic| topic.error_code == 0);
        if is_created { Ok(()) } else { Err(Stop::Excused) }
    }

    fn produce(&mut self, conn: ConnId, topic: &str, index: i32, bytes: usize) -> Result<(), Stop> {
        let mut batch = BatchBuilder::new(Codec::None);
        batch.push(self.world.wall_ms(), None, Some(&vec![7; bytes]), &[]);
        let request = wire::produce(topic.into(), Uuid::ZERO, index, batch.build());
        // The new partition may not have its leader yet.
        for _ in 0..30 {
            let response: ProduceResponse = self.ask(conn, &request, 9)?;
            let mut results = response.responses.iter().flat_map(|t| &t.partition_responses);
            if results.next().is_some_and(|result| result.error_code == 0) {
                return Ok(());
            }
            self.world.pause(100 * MS)?;
        }
        Err(Stop::Excused)
    }

    fn consumer(&mut self, number: i32) -> Consumer {
        let own = self.partitions().filter(|p| p.index % self.plan.consumers == number);
        let left = own.map(|p| (p.index, p.log_start().wire(), p.end().wire()));
        let left = left.filter(|(_, start, end)| start < end).collect();
        Consumer { conn: self.world.connect(None, self.node), left, misses: 0, served_at: 0 }
    }

    fn ask<M: Message, R: Message>(
        &mut self,
        conn: ConnId,
        request: &M,
        version: i16,
    ) -> Result<R, Stop> {
        Ok(wire::decoded(&mut self.world.ask(conn, request, version, M::API_KEY)?, version)?)
    }

    /// Whether a fetch leaves no part of a block in the cache.
    fn has_small_blocks(&self) -> bool {
        self.world.scenario.limits.chunk_block_bytes <= BATCH_BYTES
    }

    fn core(&self) -> &sordini_core::node::Node {
        self.world.nodes[self.node as usize].shard.node()
    }

    fn partitions(&self) -> impl Iterator<Item = &Partition> {
        self.core().partitions().values().filter(|partition| *partition.name == *self.topic)
    }

    fn chunks(&self) -> Vec<ChunkName> {
        let manifests =
            self.partitions().filter_map(|p| self.core().metadata().manifest(p.place()));
        manifests.flat_map(|manifest| &manifest.chunks).map(|chunk| chunk.name).collect()
    }
}

fn fail(what: String) -> Stop {
    Stop::Failed(Failure::new(REPLAYS, what))
}
