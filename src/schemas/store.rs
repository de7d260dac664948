//! The topic `_schemas`: what all registries of a cluster know.
//!
//! Nothing is kept but what the topic says. Whoever asks is answered from memory, once the records
//! that have come meanwhile are read. So every node answers alike, and a broker that nobody asks for
//! schemas never reads the topic.
//!
//! Two nodes may want to write at once, and each number must be given once. They all write as one
//! producer of transactions: whoever begins takes its name from the one before, whose records are then
//! refused. So what was read between the beginning and the end of a transaction still holds when its
//! records are committed.

use super::record::Record;
use super::session::Shared;
use super::state::State;
use super::{FORBIDDEN, TOO_LARGE};
use crate::client::cluster::RETRY_WAIT;
use crate::client::connection::is_away;
use crate::client::reading::{Isolation, read_as};
use crate::client::refusal::passes;
use crate::client::{Cluster, Own, Refusal, Security, accepted};
use crate::http::refused::Refused;
use crate::output::story;
use anyhow::{Context, Result, bail, ensure};
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use sordini_wire::message::end_txn::EndTxnRequest;
use sordini_wire::message::find_coordinator::FindCoordinatorRequest;
use sordini_wire::message::init_producer_id::InitProducerIdRequest;
use sordini_wire::message::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use sordini_wire::primitive::Str;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

/// The topic. It has one partition.
const TOPIC: &str = "_schemas";
/// Replicas that it gets, if there are so many nodes.
const REPLICAS: usize = 3;
/// The name of the producer that all nodes are, in turn.
const PRODUCER: Str = Str::of("sordini-schemas");
/// The coordinator that is looked for is one of transactions.
const OF_TRANSACTIONS: i8 = 1;
/// The last version of Produce that names topics instead of their ids. Its first batch opens the
/// transaction.
const BY_NAME: i16 = 12;
/// How long somebody waits for a cluster that is electing leaders.
const PATIENCE: Duration = Duration::from_secs(20);
/// The first pause before asking again; each is longer than the one before.
const WAIT_MIN: Duration = Duration::from_millis(1);
/// How long a node stands back, at the most, when another has taken the producer's name.
const PAUSE_MAX: Duration = Duration::from_secs(4);
/// What is left undone for so long was left by a node that died.
const TRANSACTION_MS_MAX: i32 = 10_000;
/// Bytes that are read at a time.
const BYTES: i32 = 4 << 20;

/// See the module.
pub struct Store {
    own: Own,
    security: Security,
    may_write: bool,
    reader: Mutex<Reader>,
    /// Workers and caches for the schema work of requests.
    pub(super) shared: Shared,
    /// Nodes take turns by their transactions, the requests of one node by this.
    turn: Mutex<()>,
}

#[derive(Default)]
struct Reader {
    cluster: Option<Cluster>,
    /// The node that leads the topic, if it is known.
    leader: Option<i32>,
    /// The coordinator of the producer, if it is known.
    coordinator: Option<i32>,
    /// The offset to go on at.
    next: i64,
    /// A record of which nobody said whether it is committed, and whether it has come.
    doubtful: Option<(i64, bool)>,
    state: Arc<State>,
}

/// A transaction that may write.
struct Transaction {
    producer: (i64, i16),
    coordinator: i32,
}

impl Store {
    /// Nothing is read yet. `may_write` says whether anything can be changed here.
    pub fn new(own: Own, security: Security, may_write: bool) -> Store {
        let (reader, turn) = (Mutex::default(), Mutex::default());
        Store { own, security, may_write, reader, shared: Shared::new(), turn }
    }

    /// Refuses unless callers may change the registry.
    pub fn authorize(&self) -> Result<(), Refused> {
        let why = "this broker asks its clients who they are; whoever writes schemas must know \
                   its token: start it with --http-token";
        if self.may_write { Ok(()) } else { Err(Refused::new(FORBIDDEN, why)) }
    }

    /// Everything that is committed by now.
    pub fn now(&self) -> Result<Arc<State>> {
        let mut reader = lock(&self.reader);
        self.patiently(&mut reader, |reader, cluster| reader.catch_up(cluster))?;
        Ok(reader.state.clone())
    }

    /// Writes what `decide` makes of everything that is committed, and gives its result. It may be
    /// asked several times.
    pub fn change<T>(
        &self,
        decide: impl Fn(&State) -> Result<(Vec<Record>, T), Refused>,
    ) -> Result<T, Refused> {
        self.authorize()?;
        // Most who register a schema have done so before.
        let (records, done) = decide(&*self.now()?)?;
        if records.is_empty() {
            return Ok(done);
        }
        let _turn = lock(&self.turn);
        let (begun, mut pause) = (Instant::now(), Duration::ZERO);
        let mut doubtful = None;
        loop {
            let attempt = Instant::now();
            let transaction = self.begin()?;
            let state = self.now()?;
            if let Some(done) = doubtful.take()
                && lock(&self.reader).doubtful.is_some_and(|(_, has_come)| has_come)
            {
                return Ok(done);
            }
            let (records, done) = decide(&state)?;
            if records.is_empty() {
                return Ok(done);
            }
            match self.write(&transaction, &records) {
                Ok(last) => return self.wait_for(last).map(|()| done).map_err(Refused::from),
                // The next transaction ends this one, in whatever way, before it begins.
                Err(error) if is_taken(&error) || passes(&error) || is_away(&error) => {
                    if begun.elapsed() >= PATIENCE {
                        return Err(error.into());
                    }
                    doubtful = Some(done);
                    // Nodes that always began at once would take the name from each other for ever:
                    // one of them must have the time that an attempt takes for itself.
                    pause = (2 * pause.max(attempt.elapsed())).min(PAUSE_MAX);
                    let chance = RandomState::new().hash_one(attempt);
                    sleep(pause.mul_f64((chance % 1000) as f64 / 1000.0));
                }
                Err(error) if is(&error, ErrorCode::MESSAGE_TOO_LARGE) => {
                    let why = format!(
                        "{}; to store a schema of this size, raise max.message.bytes of {TOPIC}",
                        story(&error)
                    );
                    return Err(Refused::new(TOO_LARGE, why));
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Waits until everybody sees what was committed, up to this offset: the markers of a transaction
    /// are written after its end is decided.
    fn wait_for(&self, last: i64) -> Result<()> {
        let begun = Instant::now();
        loop {
            self.now()?;
            if lock(&self.reader).next > last {
                return Ok(());
            }
            ensure!(begun.elapsed() < PATIENCE, "what was written to {TOPIC} does not come back");
            sleep(WAIT_MIN);
        }
    }

    /// Does something with the cluster, again while it is electing somebody.
    fn patiently<T>(
        &self,
        reader: &mut Reader,
        mut work: impl FnMut(&mut Reader, &mut Cluster) -> Result<T>,
    ) -> Result<T> {
        let (begun, mut wait) = (Instant::now(), WAIT_MIN);
        loop {
            let mut cluster = match reader.cluster.take() {
                Some(cluster) => cluster,
                None => {
                    // A new connection knows nobody yet.
                    (reader.leader, reader.coordinator) = (None, None);
                    Cluster::own(&self.own, self.security.clone())?
                }
            };
            match work(reader, &mut cluster) {
                Ok(done) => {
                    reader.cluster = Some(cluster);
                    return Ok(done);
                }
                Err(error) => {
                    (reader.leader, reader.coordinator) = (None, None);
                    if !(passes(&error) || is_away(&error)) || begun.elapsed() >= PATIENCE {
                        return Err(error);
                    }
                    sleep(wait);
                    wait = (2 * wait).min(RETRY_WAIT);
                }
            }
        }
    }

    /// Takes the producer's name, so that nobody else can write what he decided before.
    fn begin(&self) -> Result<Transaction> {
        let mut reader = lock(&self.reader);
        self.patiently(&mut reader, |reader, cluster| {
            if reader.leader.is_none() {
                create(cluster)?;
            }
            let coordinator = match reader.coordinator {
                Some(known) => known,
                None => *reader.coordinator.insert(coordinator(cluster)?),
            };
            let request = InitProducerIdRequest {
                transactional_id: Some(PRODUCER),
                transaction_timeout_ms: TRANSACTION_MS_MAX,
                ..Default::default()
            };
            let named = cluster.broker(coordinator)?.call(&request)?;
            accepted(named.error_code, None, || format!("write to {TOPIC}"))?;
            let producer = (named.producer_id, named.producer_epoch);
            Ok(Transaction { producer, coordinator })
        })
    }

    /// Writes these records, all or none, and gives the offset of the last one.
    fn write(&self, transaction: &Transaction, records: &[Record]) -> Result<i64> {
        let mut reader = lock(&self.reader);
        let leader = reader.leader.context("nobody leads the topic any more")?;
        let mut cluster = reader.cluster.take().context("the connection is gone")?;
        reader.doubtful = None;
        let first = write(&mut cluster, leader, transaction, records)?;
        reader.doubtful = Some((first, false));
        commit(&mut cluster, transaction)?;
        reader.cluster = Some(cluster);
        Ok(first + records.len() as i64 - 1)
    }
}

/// Writes records as part of a transaction, and gives the offset of the first one.
fn write(
    cluster: &mut Cluster,
    leader: i32,
    transaction: &Transaction,
    records: &[Record],
) -> Result<i64> {
    let (id, epoch) = transaction.producer;
    let mut batch = BatchBuilder::new(Codec::None).producer(id, epoch, 0).transactional();
    let now = SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as i64);
    for record in records {
        let (key, value) = record.write();
        batch.push(now, Some(&key), value.as_deref(), &[]);
    }
    let part = PartitionProduceData { records: Some(batch.build().into()), ..Default::default() };
    let topic =
        TopicProduceData { name: Str::of(TOPIC), partition_data: vec![part], ..Default::default() };
    let request = ProduceRequest {
        transactional_id: Some(PRODUCER),
        acks: -1,
        timeout_ms: TRANSACTION_MS_MAX,
        topic_data: vec![topic],
        ..Default::default()
    };
    let link = cluster.broker(leader)?;
    let answer = link.call_at(&request, link.version::<ProduceRequest>(BY_NAME)?)?;
    let parts = answer.responses.iter().flat_map(|topic| &topic.partition_responses);
    let what = || format!("write to {TOPIC}");
    let mut first = None;
    for part in parts {
        accepted(part.error_code, part.error_message.as_deref(), what)?;
        first = Some(part.base_offset);
    }
    first.with_context(|| format!("no answer for {TOPIC}"))
}

fn commit(cluster: &mut Cluster, transaction: &Transaction) -> Result<()> {
    let request = EndTxnRequest {
        transactional_id: PRODUCER,
        producer_id: transaction.producer.0,
        producer_epoch: transaction.producer.1,
        committed: true,
        ..Default::default()
    };
    let ended = cluster.broker(transaction.coordinator)?.call(&request)?;
    accepted(ended.error_code, None, || format!("write to {TOPIC}"))
}

/// The node that coordinates the transactions of the producer.
fn coordinator(cluster: &mut Cluster) -> Result<i32> {
    let asked = FindCoordinatorRequest {
        key: PRODUCER,
        key_type: OF_TRANSACTIONS,
        coordinator_keys: vec![PRODUCER],
        ..Default::default()
    };
    let what = || format!("write to {TOPIC}");
    let found = cluster.call(&asked)?;
    accepted(found.error_code, found.error_message.as_deref(), what)?;
    let Some(of_key) = found.coordinators.first() else { return Ok(found.node_id) };
    accepted(of_key.error_code, of_key.error_message.as_deref(), what)?;
    Ok(of_key.node_id)
}

impl Reader {
    /// Reads what has come.
    fn catch_up(&mut self, cluster: &mut Cluster) -> Result<()> {
        let leader = match self.leader {
            Some(leader) => leader,
            None => match lead(cluster)? {
                Some(leader) => *self.leader.insert(leader),
                // There is no topic before somebody has written a schema.
                None => {
                    *self = Reader::default();
                    return Ok(());
                }
            },
        };
        loop {
            let mut records = Vec::new();
            let how = (Duration::ZERO, BYTES, Isolation::Committed);
            let link = cluster.broker(leader)?;
            let doubtful = &mut self.doubtful;
            let piece = read_as(link, (TOPIC, 0), self.next, how, |record| {
                if let Some((offset, has_come)) = doubtful {
                    *has_come |= *offset == record.offset;
                }
                match Record::read(record.key.unwrap_or_default(), record.value) {
                    Ok(known) => records.extend(known),
                    Err(error) => {
                        tracing::warn!("{TOPIC}, offset {}: {}", record.offset, story(&error));
                    }
                }
            });
            let piece = match piece {
                Err(error) if is(&error, ErrorCode::OFFSET_OUT_OF_RANGE) && self.next > 0 => {
                    // Somebody has made the topic anew.
                    (self.next, self.state) = (0, Arc::default());
                    continue;
                }
                piece => piece?,
            };
            if !records.is_empty() {
                let state = Arc::make_mut(&mut self.state);
                records.into_iter().for_each(|record| state.apply(record));
            }
            let is_stuck = piece.next == self.next;
            self.next = piece.next;
            if self.next >= piece.end {
                return Ok(());
            }
            ensure!(!is_stuck, "{TOPIC} cannot be read behind offset {}", self.next);
        }
    }
}

/// Who leads the topic; nobody if there is none.
fn lead(cluster: &mut Cluster) -> Result<Option<i32>> {
    match cluster.topic(TOPIC, false, Duration::ZERO) {
        Ok(topic) => {
            let partitions = topic.partitions.len();
            ensure!(partitions == 1, "{TOPIC} has {partitions} partitions, expected one");
            Ok(Some(topic.partitions[0].leader))
        }
        Err(error) if is(&error, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Makes the topic, if it is not there.
fn create(cluster: &mut Cluster) -> Result<()> {
    let replicas = cluster.nodes()?.len().clamp(1, REPLICAS);
    let policy = CreatableTopicConfig {
        name: Str::of("cleanup.policy"),
        value: Some(Str::of("compact")),
        ..Default::default()
    };
    let topic = CreatableTopic {
        name: Str::of(TOPIC),
        num_partitions: 1,
        replication_factor: replicas as i16,
        configs: vec![policy],
        ..Default::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: TRANSACTION_MS_MAX,
        ..Default::default()
    };
    let answer = cluster.call_controller(&request)?;
    let Some(result) = answer.topics.first() else { bail!("no answer for {TOPIC}") };
    if result.error_code != ErrorCode::TOPIC_ALREADY_EXISTS.0 {
        let why = result.error_message.as_deref();
        accepted(result.error_code, why, || format!("create the topic {TOPIC}"))?;
    }
    cluster.new_topic(TOPIC).map(drop)
}

/// Whether another node has begun a transaction meanwhile.
fn is_taken(error: &anyhow::Error) -> bool {
    [
        ErrorCode::INVALID_PRODUCER_EPOCH,
        ErrorCode::PRODUCER_FENCED,
        ErrorCode::INVALID_PRODUCER_ID_MAPPING,
        ErrorCode::INVALID_TXN_STATE,
        ErrorCode::TRANSACTION_ABORTABLE,
    ]
    .into_iter()
    .any(|code| is(error, code))
}

fn is(error: &anyhow::Error, code: ErrorCode) -> bool {
    error.downcast_ref::<Refusal>().is_some_and(|refusal| refusal.code == code)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
