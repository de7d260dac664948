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
use crate::http::refused::Refused;
use crate::output::story;
use anyhow::{Context, Result, ensure};
use sordini_client::RETRY_BACKOFF;
use sordini_client::admin::{self, NewTopic};
use sordini_client::consumer::Isolation;
use sordini_client::is_disconnected;
use sordini_client::is_retriable;
use sordini_client::producer::Transaction;
use sordini_client::{BrokerError, Cluster, LocalBroker, Security};
use sordini_client::{Consumer, ConsumerConfig, Producer, ProducerConfig};
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::Str;
use std::hash::{BuildHasher, RandomState};
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The topic. It has one partition.
const TOPIC: &str = "_schemas";
/// Replicas that it gets, if there are so many nodes.
const REPLICAS: usize = 3;
/// The name of the producer that all nodes are, in turn.
const PRODUCER: &str = "sordini-schemas";
/// How long somebody waits for a cluster that is electing leaders.
const PATIENCE: Duration = Duration::from_secs(20);
/// The first pause before asking again; each is longer than the one before.
const WAIT_MIN: Duration = Duration::from_millis(1);
/// How long a node stands back, at the most, when another has taken the producer's name.
const PAUSE_MAX: Duration = Duration::from_secs(4);
/// What is left undone for so long was left by a node that died.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes that are read at a time.
const BYTES: i32 = 4 << 20;

/// See the module.
pub struct Store {
    own: LocalBroker,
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
    /// The offset to go on at.
    next: i64,
    /// A record of which nobody said whether it is committed, and whether it has come.
    doubtful: Option<(i64, bool)>,
    state: Arc<State>,
}

impl Store {
    /// Nothing is read yet. `may_write` says whether anything can be changed here.
    pub fn new(own: LocalBroker, security: Security, may_write: bool) -> Store {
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
                Err(error)
                    if is_taken(&error) || is_retriable(&error) || is_disconnected(&error) =>
                {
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
                    reader.leader = None;
                    Cluster::local(&self.own, self.security.clone())?
                }
            };
            match work(reader, &mut cluster) {
                Ok(done) => {
                    reader.cluster = Some(cluster);
                    return Ok(done);
                }
                Err(error) => {
                    reader.leader = None;
                    if !(is_retriable(&error) || is_disconnected(&error))
                        || begun.elapsed() >= PATIENCE
                    {
                        return Err(error);
                    }
                    sleep(wait);
                    wait = (2 * wait).min(RETRY_BACKOFF);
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
            Transaction::begin(cluster, PRODUCER, TRANSACTION_TIMEOUT)
        })
    }

    /// Writes these records, all or none, and gives the offset of the last one.
    fn write(&self, transaction: &Transaction, records: &[Record]) -> Result<i64> {
        let mut reader = lock(&self.reader);
        let mut cluster = reader.cluster.take().context("the connection is gone")?;
        reader.doubtful = None;
        let first = write(&mut cluster, transaction, records)?;
        reader.doubtful = Some((first, false));
        transaction.commit(&mut cluster)?;
        reader.cluster = Some(cluster);
        Ok(first + records.len() as i64 - 1)
    }
}

/// Writes records as part of a transaction, and gives the offset of the first one.
fn write(cluster: &mut Cluster, transaction: &Transaction, records: &[Record]) -> Result<i64> {
    // No retries: the caller begins a new transaction and decides again.
    let config = ProducerConfig {
        transaction: Some(transaction.clone()),
        create_topic: false,
        timeout: Duration::ZERO,
        request_timeout: TRANSACTION_TIMEOUT,
        ..ProducerConfig::default()
    };
    let encoded: Vec<_> = records.iter().map(Record::write).collect();
    let batch = encoded.iter().map(|(key, value)| sordini_client::Record {
        key: Some(key),
        value: value.as_deref(),
        ..Default::default()
    });
    Producer::new(cluster, TOPIC, config)?.send_batch(0, batch)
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
        let partition = (Str::of(TOPIC), 0);
        let isolation = Isolation::ReadCommitted;
        let mut consumer =
            Consumer::new(ConsumerConfig { isolation, ..ConsumerConfig::immediate(BYTES) });
        loop {
            let mut records = Vec::new();
            let doubtful = &mut self.doubtful;
            consumer.assign(partition.clone(), self.next, None);
            let mut errors = consumer.fetch_from(cluster.broker(leader)?, |record| {
                if let Some((offset, has_come)) = doubtful {
                    *has_come |= *offset == record.offset;
                }
                match Record::read(record.key.unwrap_or_default(), record.value) {
                    Ok(known) => records.extend(known),
                    Err(error) => {
                        tracing::warn!("{TOPIC}, offset {}: {}", record.offset, story(&error));
                    }
                }
                ControlFlow::Continue(())
            })?;
            match errors.pop() {
                Some((_, error)) if is(&error, ErrorCode::OFFSET_OUT_OF_RANGE) && self.next > 0 => {
                    // Somebody has made the topic anew.
                    (self.next, self.state) = (0, Arc::default());
                    continue;
                }
                Some((_, error)) => return Err(error),
                None => {}
            }
            if !records.is_empty() {
                let state = Arc::make_mut(&mut self.state);
                records.into_iter().for_each(|record| state.apply(record));
            }
            let next = consumer.position(&partition).expect("it is assigned");
            let is_stuck = next == std::mem::replace(&mut self.next, next);
            if consumer.lag(&partition) == Some(0) {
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
    let topic = NewTopic::new(TOPIC).partitions(1).replication_factor(replicas as i16);
    match admin::create_topic(cluster, &topic.config("cleanup.policy", "compact")) {
        Err(error) if !is(&error, ErrorCode::TOPIC_ALREADY_EXISTS) => return Err(error),
        _ => {}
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
    error.downcast_ref::<BrokerError>().is_some_and(|refusal| refusal.code == code)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
