//! The topic `_schemas`, shared by the registries of all nodes.
//!
//! The topic is the only state. Each request first reads new records and is then served from
//! memory, so all nodes agree, and a broker without registry requests never reads the topic.
//!
//! Each ID must be assigned once, although nodes may write concurrently. So all nodes use one
//! transactional ID: beginning a transaction fences the previous writer, and whatever was read
//! within a transaction still holds when it commits.

mod services;

use super::TOO_LARGE;
use super::record::Record;
use super::session::Shared;
use super::state::State;
use crate::caller::{Caller, Client};
use crate::error::ApiError;
use anyhow::{Context, Result, ensure};
use sordini_client::RETRY_BACKOFF;
use sordini_client::admin::{self, NewTopic};
use sordini_client::consumer::Isolation;
use sordini_client::error_chain;
use sordini_client::is_disconnected;
use sordini_client::is_retriable;
use sordini_client::producer::Transaction;
use sordini_client::{BrokerError, Cluster};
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
/// Its replication factor, if there are enough nodes.
const REPLICAS: usize = 3;
/// The transactional ID of all nodes.
const PRODUCER: &str = "sordini-schemas";
/// How long to retry during elections.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
/// The initial retry backoff.
const BACKOFF_MIN: Duration = Duration::from_millis(1);
/// The longest backoff after being fenced by another node.
const FENCED_BACKOFF_MAX: Duration = Duration::from_secs(4);
/// Aborts the transaction of a node that died.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(10);
/// The fetch size.
const BYTES: i32 = 4 << 20;

/// The registry's state and its backing topic.
pub struct Store {
    operator: Caller,
    reader: Mutex<Reader>,
    /// Workers and caches for the schema work of requests.
    pub(super) shared: Shared,
    /// Serializes the writes of this node; transactions serialize those of different nodes.
    write_lock: Mutex<()>,
}

#[derive(Default)]
struct Reader {
    cluster: Option<Client>,
    /// The node that leads the topic, if it is known.
    leader: Option<i32>,
    /// The next offset to read.
    next: i64,
    /// The offset of a write whose commit is in doubt, and whether it has been read since.
    in_doubt: Option<(i64, bool)>,
    state: Arc<State>,
}

impl Store {
    /// A store that has read nothing yet.
    pub fn new(operator: Caller) -> Store {
        let (reader, write_lock) = (Mutex::default(), Mutex::default());
        Store { operator, reader, shared: Shared::new(), write_lock }
    }

    /// The state with everything that is committed.
    pub fn current(&self) -> Result<Arc<State>> {
        let mut reader = lock(&self.reader);
        self.with_retries(&mut reader, |reader, cluster| reader.catch_up(cluster))?;
        Ok(reader.state.clone())
    }

    /// Writes the records that `decide` derives from the committed state, and returns its result.
    /// It may be called several times.
    pub fn change<T>(
        &self,
        decide: impl Fn(&State) -> Result<(Vec<Record>, T), ApiError>,
    ) -> Result<T, ApiError> {
        // Most registrations are of an existing schema.
        let (records, done) = decide(&*self.current()?)?;
        if records.is_empty() {
            return Ok(done);
        }
        let _writing = lock(&self.write_lock);
        let (begun, mut pause) = (Instant::now(), Duration::ZERO);
        let mut in_doubt = None;
        loop {
            let attempt = Instant::now();
            let transaction = self.begin()?;
            let state = self.current()?;
            if let Some(done) = in_doubt.take()
                && lock(&self.reader).in_doubt.is_some_and(|(_, is_committed)| is_committed)
            {
                return Ok(done);
            }
            let (records, done) = decide(&state)?;
            if records.is_empty() {
                return Ok(done);
            }
            match self.write(&transaction, &records) {
                Ok(last) => return self.wait_for(last).map(|()| done).map_err(ApiError::from),
                // The next transaction completes or aborts this one before it begins.
                Err(error)
                    if is_fenced(&error) || is_retriable(&error) || is_disconnected(&error) =>
                {
                    if begun.elapsed() >= RETRY_TIMEOUT {
                        return Err(error.into());
                    }
                    in_doubt = Some(done);
                    // Randomized backoff, at least as long as an attempt, so that nodes do not
                    // fence each other forever.
                    pause = (2 * pause.max(attempt.elapsed())).min(FENCED_BACKOFF_MAX);
                    let random = RandomState::new().hash_one(attempt);
                    sleep(pause.mul_f64((random % 1000) as f64 / 1000.0));
                }
                Err(error) if is(&error, ErrorCode::MESSAGE_TOO_LARGE) => {
                    let why = format!(
                        "{}; to store a schema of this size, raise max.message.bytes of {TOPIC}",
                        error_chain(&error)
                    );
                    return Err(ApiError::new(TOO_LARGE, why));
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Waits until the records up to `last` are visible: transaction markers are written after the
    /// commit.
    fn wait_for(&self, last: i64) -> Result<()> {
        let begun = Instant::now();
        loop {
            self.current()?;
            if lock(&self.reader).next > last {
                return Ok(());
            }
            ensure!(
                begun.elapsed() < RETRY_TIMEOUT,
                "timed out waiting for the records committed to {TOPIC} to become readable"
            );
            sleep(BACKOFF_MIN);
        }
    }

    /// Runs `work`, retrying after disconnects and retriable errors.
    fn with_retries<T>(
        &self,
        reader: &mut Reader,
        mut work: impl FnMut(&mut Reader, &mut Cluster) -> Result<T>,
    ) -> Result<T> {
        let (begun, mut wait) = (Instant::now(), BACKOFF_MIN);
        loop {
            let mut cluster = match reader.cluster.take() {
                Some(cluster) => cluster,
                None => {
                    // A new connection has no metadata.
                    reader.leader = None;
                    self.operator.client()?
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
                        || begun.elapsed() >= RETRY_TIMEOUT
                    {
                        return Err(error);
                    }
                    sleep(wait);
                    wait = (2 * wait).min(RETRY_BACKOFF);
                }
            }
        }
    }

    /// Begins a transaction, fencing any other writer.
    fn begin(&self) -> Result<Transaction> {
        let mut reader = lock(&self.reader);
        self.with_retries(&mut reader, |reader, cluster| {
            if reader.leader.is_none() {
                create(cluster)?;
            }
            Transaction::begin(cluster, PRODUCER, TRANSACTION_TIMEOUT)
        })
    }

    /// Writes and commits records, and returns the offset of the last.
    fn write(&self, transaction: &Transaction, records: &[Record]) -> Result<i64> {
        let mut reader = lock(&self.reader);
        let mut cluster = reader.cluster.take().context("the connection was lost")?;
        reader.in_doubt = None;
        let first = write(&mut cluster, transaction, records)?;
        reader.in_doubt = Some((first, false));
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
    /// Applies the newly committed records.
    fn catch_up(&mut self, cluster: &mut Cluster) -> Result<()> {
        let leader = match self.leader {
            Some(leader) => leader,
            None => match find_leader(cluster)? {
                Some(leader) => *self.leader.insert(leader),
                // The topic is created by the first write.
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
            let in_doubt = &mut self.in_doubt;
            consumer.assign(partition.clone(), self.next, None);
            let mut errors = consumer.fetch_from(cluster.broker(leader)?, |record| {
                if let Some((offset, is_committed)) = in_doubt {
                    *is_committed |= *offset == record.offset;
                }
                match Record::read(record.key.unwrap_or_default(), record.value) {
                    Ok(known) => records.extend(known),
                    Err(error) => {
                        tracing::warn!(
                            "{TOPIC}, offset {}: {}",
                            record.offset,
                            error_chain(&error)
                        );
                    }
                }
                ControlFlow::Continue(())
            })?;
            match errors.pop() {
                Some((_, error)) if is(&error, ErrorCode::OFFSET_OUT_OF_RANGE) && self.next > 0 => {
                    // The topic was recreated.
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
            ensure!(!is_stuck, "{TOPIC} cannot be read beyond offset {}", self.next);
        }
    }
}

/// The topic's leader; `None` if the topic does not exist.
fn find_leader(cluster: &mut Cluster) -> Result<Option<i32>> {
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

/// Creates the topic unless it exists.
fn create(cluster: &mut Cluster) -> Result<()> {
    // Metadata lists only live brokers, but one that is down for now must get a replica too.
    for replicas in (1..=REPLICAS).rev() {
        let topic = NewTopic::new(TOPIC).partitions(1).replication_factor(replicas as i16);
        match admin::create_topic(cluster, &topic.config("cleanup.policy", "compact")) {
            Err(error) if replicas > 1 && is(&error, ErrorCode::INVALID_REPLICATION_FACTOR) => {}
            Err(error) if !is(&error, ErrorCode::TOPIC_ALREADY_EXISTS) => return Err(error),
            _ => break,
        }
    }
    cluster.new_topic(TOPIC).map(drop)
}

/// Whether another node has fenced this transaction.
fn is_fenced(error: &anyhow::Error) -> bool {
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
    error.downcast_ref::<BrokerError>().is_some_and(|error| error.code == code)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
