//! A scripted Kafka, with the habits in which it differs from Sordini.
//!
//! It acknowledges before its high watermark moves, and can lose what it has acknowledged. Its
//! ACLs reach each broker late. It writes markers to partitions without records, its cleaner
//! leaves gaps and sparse batches, and it grants no fetch session. A broker that has lost its
//! controller keeps responding from the state that it had.

mod admin;
mod checks;
mod cleaner;
mod data;
mod troubles;
mod versions;

pub(super) use checks::check;
pub(super) use troubles::Troubles;

use super::calls::{Outage, Request};
use super::history::{CONSUMED, Place, TABLE, TRIMMED};
use super::{Pair, acls};
use crate::chance::Chance;
use crate::heap::{MS, Nanos};
use crate::scenario::KafkaTraits;
use bytes::Bytes;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::acl::{Acl, Kind};
use sordini_wire::api::ApiKey;
use sordini_wire::batch::{Batch, BatchBuilder};
use sordini_wire::codec::Codec;
use sordini_wire::message::Message;
use sordini_wire::primitive::{Reader, Str, Uuid};

pub(super) const BROKERS: u32 = 2;
/// `delete.retention.ms`.
pub(super) const TOMBSTONES_MS: &str = "1500";

/// A batch in a log.
#[derive(Clone, Debug)]
struct Stored {
    batch: Batch,
    /// When the high watermark passes it.
    replicated_at: Nanos,
    /// The delete horizon of a marker.
    expires_at: Option<Nanos>,
}

#[derive(Clone, Debug, Default)]
struct Partition {
    log: Vec<Stored>,
    start: i64,
    end: i64,
    epoch: i32,
    /// The end of what was compacted, which is never lost.
    cleaned: i64,
    /// The offset of each batch by its producer, epoch and sequence.
    sequences: BTreeMap<(i64, i16, i32), i64>,
    /// The first offset of the open transaction, and the producer, first offset and marker of the
    /// aborted ones.
    open: Option<i64>,
    aborted: Vec<(i64, i64, i64)>,
}

#[derive(Clone, Debug)]
struct Topic {
    id: Uuid,
    configs: Vec<(Str, Option<Str>)>,
    partitions: Vec<Partition>,
    /// Whether an ACL denies Write, and from when on each broker knows that.
    fence: (bool, [Nanos; BROKERS as usize]),
    /// Whether the fence has the ACL that allows everything else.
    is_opened: bool,
}

/// See the module.
#[derive(Clone, Debug)]
pub(super) struct Kafka {
    /// A restart ends all connections.
    pub life: u64,
    pub first_offset: i64,
    /// The drawn ACLs.
    pub acls: Vec<Acl>,
    traits: KafkaTraits,
    watch: checks::Watch,
    down_until: Nanos,
    now: Nanos,
    chance: Chance,
    topics: BTreeMap<Str, Topic>,
    offsets: BTreeMap<(Str, Str, i32), i64>,
    next_producer: i64,
    /// The epoch of the only transactional producer, and the partitions of its transaction.
    transaction: (i16, BTreeSet<(Str, i32)>),
    stale: Option<Box<Stale>>,
}

/// A broker without a controller, and the cluster as it last knew it.
#[derive(Clone, Debug)]
struct Stale {
    broker: u32,
    until: Nanos,
    state: Kafka,
}

impl Partition {
    fn leader(&self, index: i32) -> u32 {
        (self.epoch + index) as u32 % BROKERS
    }

    fn high_watermark(&self, now: Nanos) -> i64 {
        let first = self.log.iter().find(|stored| stored.replicated_at > now);
        first.map_or(self.end, |stored| stored.batch.base_offset()).max(self.start)
    }
}

impl Topic {
    fn is_fenced_at(&self, broker: u32, now: Nanos) -> bool {
        self.fence.0 == (self.fence.1[broker as usize] <= now)
    }
}

impl Kafka {
    pub fn new(mut chance: Chance, first_offset: i64, traits: KafkaTraits) -> Kafka {
        let (topics, offsets, transaction) = Default::default();
        Kafka {
            life: 0,
            first_offset,
            acls: if traits.has_acls { acls::draw(&mut chance) } else { Vec::new() },
            traits,
            watch: Default::default(),
            down_until: 0,
            now: 0,
            chance,
            topics,
            offsets,
            next_producer: 1,
            transaction,
            stale: None,
        }
    }

    fn partition(&mut self, topic: &str, index: i32) -> Option<&mut Partition> {
        self.topics.get_mut(topic)?.partitions.get_mut(usize::try_from(index).ok()?)
    }

    /// Whether a producer's batch is still at the offset that it was given.
    pub fn has(&mut self, (topic, index): Place, offset: i64, sent: &Bytes) -> bool {
        let batch = Batch::parse(sent.clone()).expect("a batch");
        let key = (batch.producer_id(), batch.producer_epoch(), batch.base_sequence());
        self.partition(topic, index)
            .is_some_and(|partition| partition.sequences.get(&key) == Some(&offset))
    }

    /// Whether a topic has had its fence for so long that a mirror must have seen it.
    pub fn is_fenced(&self, now: Nanos) -> bool {
        self.topics.values().any(|topic| topic.fence.0 && topic.fence.1[0] + 3000 * MS < now)
    }

    /// Whether everyone could read a topic, but for its fence.
    pub fn locks_out(&self, name: &str) -> bool {
        let has_acl = acls::of_topic(name).is_some()
            || self.acls.iter().any(|acl| acl.pattern.covers(Kind::Topic, name));
        let is_closed = self.topics.get(name).is_some_and(|one| one.fence.0 && !one.is_opened);
        self.traits.allows_everyone && !has_acl && is_closed
    }

    /// The brokers that have a controller. The first coordinates everything.
    fn brokers(&self) -> Vec<u32> {
        (0..BROKERS).filter(|id| self.stale.as_ref().is_none_or(|one| one.broker != *id)).collect()
    }

    /// As [`Kafka::serve`], for a mirror. The workload's clients never meet a stale state.
    pub fn serve_mirror(
        &mut self,
        now: Nanos,
        broker: u32,
        request: &Request,
    ) -> (Option<Bytes>, Nanos) {
        let is_write = matches!(ApiKey(request.key), ApiKey::CREATE_ACLS | ApiKey::DELETE_ACLS);
        match self.stale.as_mut().filter(|stale| stale.broker == broker && now < stale.until) {
            Some(_) if is_write => (None, 0),
            Some(stale) => {
                // The worst moment to rejoin: the mirror's check then finds the broker listed.
                if stale.until < Nanos::MAX && ApiKey(request.key) == ApiKey::OFFSET_FETCH {
                    stale.until = now;
                }
                stale.state.respond(now, broker, request, true)
            }
            None => self.respond(now, broker, request, true),
        }
    }

    /// The response, and how long it is held. None if the broker is down.
    pub fn serve(&mut self, now: Nanos, broker: u32, request: &Request) -> (Option<Bytes>, Nanos) {
        self.respond(now, broker, request, false)
    }

    fn respond(
        &mut self,
        now: Nanos,
        broker: u32,
        request: &Request,
        is_mirror: bool,
    ) -> (Option<Bytes>, Nanos) {
        fn run<Q: Message, R: Message>(request: &Request, handle: impl FnOnce(Q) -> R) -> Bytes {
            let decoded = Q::decode(&mut Reader::new(request.body.clone()), request.version);
            handle(decoded.expect("a request can be read")).to_bytes(request.version)
        }
        if now < self.down_until {
            return (None, 0);
        }
        self.now = now;
        self.stale.take_if(|stale| stale.until <= now);
        if let Some(stale) = &self.stale {
            for (index, one) in self.topics.values_mut().flat_map(|t| (0..).zip(&mut t.partitions))
            {
                one.epoch += i32::from(one.leader(index) == stale.broker);
            }
        }
        let mut wait = 0;
        let response = match ApiKey(request.key) {
            ApiKey::PRODUCE => run(request, |r| self.produce(broker, r)),
            ApiKey::FETCH => run(request, |r| self.fetch(broker, r, is_mirror, &mut wait)),
            ApiKey::LIST_OFFSETS => run(request, |r| self.list_offsets(broker, r)),
            ApiKey::DELETE_RECORDS => run(request, |r| self.delete_records(r)),
            ApiKey::INIT_PRODUCER_ID => run(request, |r| self.init_producer(r)),
            ApiKey::ADD_PARTITIONS_TO_TXN => run(request, |r| self.add_partitions(r)),
            ApiKey::END_TXN => run(request, |r| self.end_transaction(r)),
            ApiKey::METADATA => run(request, |r| self.metadata(r)),
            ApiKey::FIND_COORDINATOR => run(request, |r| self.coordinator(r)),
            ApiKey::LIST_GROUPS => run(request, |r| self.list_groups(broker, r)),
            ApiKey::OFFSET_COMMIT => run(request, |r| self.commit(r)),
            ApiKey::API_VERSIONS => self.api_versions().to_bytes(request.version),
            ApiKey::OFFSET_FETCH if request.version < 8 => {
                run(request, |r| self.committed_of_one(r))
            }
            ApiKey::OFFSET_FETCH => run(request, |r| self.committed(r)),
            ApiKey::CREATE_TOPICS => run(request, |r| self.create_topic(r)),
            ApiKey::CREATE_PARTITIONS => run(request, |r| self.grow_topic(r)),
            ApiKey::DESCRIBE_CONFIGS => run(request, |r| self.describe_configs(r)),
            ApiKey::DESCRIBE_ACLS => run(request, |r| self.describe_acls(broker, r)),
            ApiKey::CREATE_ACLS => run(request, |r| self.create_acls(r)),
            ApiKey::DELETE_ACLS => run(request, |r| self.delete_acls(r)),
            key => admin::empty_response(key, request.version),
        };
        (Some(response), wait)
    }
}

/// A broker loses its controller, for a while or for good. The other one takes over.
pub(super) fn cut_off(pair: &mut Pair) {
    // Mostly the one that mirrors ask first.
    let broker = u32::from(pair.chance.odds(1, 4));
    let until = if pair.chance.odds(1, 4) { pair.after_ms(1500) } else { Nanos::MAX };
    pair.kafka.stale = Some(Box::new(Stale { broker, until, state: pair.kafka.clone() }));
    pair.tell(|| format!("Kafka: broker {broker} loses its controller"));
}

/// The table loses a key that is written only once, and the cleaner leaves only a header of the
/// batches that take its offsets. False if the tail has no such key that a mirror may have copied.
pub(super) fn hide_loss(pair: &mut Pair) -> bool {
    let now = pair.now;
    let partition = pair.kafka.partition(TABLE.0, TABLE.1).expect("the operator has created it");
    let (cleaned, high_watermark) =
        (partition.cleaned, partition.high_watermark(now.saturating_sub(150 * MS)));
    let is_lost = |stored: &Stored| {
        let records = stored.batch.records(1 << 20).expect("a batch opens").flatten();
        // A lost tombstone looks like an expired one.
        let mut records = records.filter(|one| one.value.is_some());
        (cleaned..high_watermark).contains(&stored.batch.base_offset())
            && records.any(|one| one.key.unwrap_or_default().starts_with(b"unique"))
    };
    let Some(kept) = partition.log.iter().position(is_lost) else { return false };
    let from = partition.log[kept].batch.base_offset();
    let header = BatchBuilder::new(Codec::None).base_offset(from).build_batch();
    let batch = header.reaching(partition.end);
    partition.log.truncate(kept);
    partition.log.push(Stored { batch, replicated_at: now, expires_at: None });
    partition.sequences.retain(|_, offset| *offset < from);
    partition.epoch += 1;
    pair.history.lose(TABLE, from);
    pair.tell(|| format!("Kafka: {TABLE:?} loses from {from}, and is refilled and compacted"));
    true
}

/// A restart or an election. With `loses`, the new leader lacks the last batches.
pub(super) fn upset(pair: &mut Pair, loses: bool) {
    let (kafka, place) =
        (&mut pair.kafka, *pair.chance.pick(&[TRIMMED, CONSUMED, CONSUMED, TABLE, TABLE]));
    let (restarts, count) = (pair.chance.odds(1, 2), 1 + pair.chance.index(4));
    if restarts {
        (kafka.life, kafka.down_until) = (kafka.life + 1, pair.now + pair.chance.below(200) * MS);
    }
    let partition = kafka.partition(place.0, place.1).expect("the operator has created it");
    // A sole replica that has lost its page cache may keep its epoch.
    partition.epoch += i32::from(!restarts || pair.chance.odds(1, 2));
    let clean = partition.log.partition_point(|one| one.batch.base_offset() < partition.cleaned);
    let kept = partition.log.len().saturating_sub(count).max(clean);
    let first = partition.log.get(kept).map(|stored| stored.batch.base_offset());
    let deleted = if place == TABLE { 0 } else { pair.history.deleted };
    let lost = first.filter(|first| loses && *first >= partition.start.max(deleted));
    if let Some(from) = lost {
        partition.log.truncate(kept);
        partition.end = from;
        partition.sequences.retain(|_, offset| *offset < from);
        pair.history.lose(place, from);
        // Producers may refill the offsets before the mirror looks again.
        let during = pair.now..pair.now + pair.chance.pick(&[0, 600, 600]) * MS;
        pair.calls.outages.push(Outage { during, stalls: false, is_of_fetches: true, node: None });
    }
    pair.tell(|| {
        format!("Kafka: {place:?} has a new leader (restart: {restarts}), and loses from {lost:?}")
    });
}
