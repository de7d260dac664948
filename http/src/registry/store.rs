//! The topic `_schemas`, shared by the registries of all nodes.
//!
//! The topic is the only state. One thread [reads](reader) it, and requests are served from
//! snapshots. A request first waits until that thread has seen the end of the topic, so all nodes
//! agree; if that fails, it [goes on](progress) with what is in memory.
//!
//! Each ID must be assigned once, although nodes may write concurrently. So all nodes use one
//! transactional ID: beginning a transaction fences the previous writer, and whatever was read
//! within a transaction still holds when it commits.

mod progress;
mod reader;
mod services;
mod topic;

pub use progress::{Patience, Snapshot};

use super::operations::Change;
use super::record::Encoded;
use super::session::Shared;
use super::state::State;
use super::{NOT_PERMITTED, TOO_LARGE};
use crate::caller::Caller;
use crate::error::ApiError;
use anyhow::Result;
use progress::Progress;
use sordini_client::producer::Transaction;
use sordini_client::{Cluster, Producer, ProducerConfig, RETRY_BACKOFF};
use sordini_client::{error_chain, error_code, is_disconnected, is_retriable};
use sordini_wire::error::ErrorCode;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};
use topic::TOPIC;

/// The transactional ID of all nodes.
const PRODUCER: &str = "sordini-schemas";
/// How long a write is retried during elections.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
/// The initial retry backoff.
const BACKOFF_MIN: Duration = Duration::from_millis(1);
/// The longest backoff after being fenced by another node.
const FENCED_BACKOFF_MAX: Duration = Duration::from_secs(4);
/// Aborts the transaction of a node that died.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(10);
/// The size of a batch of several records.
const BATCH_BYTES_MAX: usize = 64 << 10;

/// The registry's state and its backing topic.
pub struct Store {
    operator: Caller,
    progress: Arc<Progress>,
    /// Workers and caches for the schema work of requests.
    pub(super) shared: Shared,
    /// Serializes the writes of this node; transactions serialize those of different nodes.
    /// Reads never take it.
    write_lock: Mutex<()>,
}

impl Store {
    /// Starts to read the topic, so that its schemas are in memory before an outage.
    pub fn new(operator: Caller) -> Store {
        let progress = Arc::new(Progress::default());
        reader::spawn(operator.clone(), progress.clone());
        Store { operator, progress, shared: Shared::new(), write_lock: Mutex::default() }
    }

    /// The state with everything that is committed or, failing that, the one in memory.
    pub async fn snapshot(&self, patience: Patience) -> Snapshot {
        self.progress.wait(patience).await
    }

    /// Answers a query, also while the topic is unavailable. A failure counts only if the state is
    /// current, since what is missing may have been registered meanwhile. Blocks.
    pub fn read<T>(
        &self,
        query: impl Fn(&Arc<State>) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        let snapshot = self.progress.block(Patience::Known);
        match snapshot.state().map(&query) {
            Some(result) if result.is_ok() || snapshot.is_current() => result,
            _ => query(&self.progress.block(Patience::Unknown).current()?),
        }
    }

    /// Writes the records that `decide` derives from the committed state, and returns its result.
    /// It may be called several times. Blocks.
    pub fn change<T>(&self, decide: impl Fn(&State) -> Change<T>) -> Result<T, ApiError> {
        let current = |deadline| self.progress.block(Patience::Until(deadline)).current();
        // Schema work is cached, so this keeps it out of the transaction.
        let (records, done) = decide(&*current(Instant::now() + RETRY_TIMEOUT)?)?;
        if records.is_empty() {
            return Ok(done);
        }
        if let Some(mirror) = self.operator.mirror_of(TOPIC)? {
            let why = format!(
                "the registry is read-only while {TOPIC} is a copy: change schemas on the source, \
                 or cut over with `sordini mirror stop {mirror} {TOPIC}`"
            );
            return Err(ApiError::new(NOT_PERMITTED, why));
        }
        let _writing = self.write_lock.lock().unwrap_or_else(PoisonError::into_inner);
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let (mut in_doubt, mut pause) = (None, Duration::ZERO);
        loop {
            let attempt = Instant::now();
            let transaction = self.begin(deadline)?;
            let state = current(deadline)?;
            if let Some(done) = in_doubt.take()
                && self.progress.is_committed()
            {
                return Ok(done);
            }
            let (records, done) = decide(&state)?;
            if records.is_empty() {
                return Ok(done);
            }
            let records = state.encode(&records);
            match self.operator.with_cluster(|cluster| self.write(cluster, &transaction, &records))
            {
                Ok(()) => return self.wait_for_commit().map(|()| done),
                // The next transaction completes or aborts this one before it begins.
                Err(error) if is_transient(&error) && Instant::now() < deadline => {
                    in_doubt = Some(done);
                    // Randomized backoff, at least as long as an attempt, so that nodes do not
                    // fence each other forever.
                    pause = (2 * pause.max(attempt.elapsed())).min(FENCED_BACKOFF_MAX);
                    let random = RandomState::new().hash_one(attempt);
                    sleep(pause.mul_f64((random % 1000) as f64 / 1000.0));
                }
                Err(error) if error_code(&error) == Some(ErrorCode::MESSAGE_TOO_LARGE) => {
                    let why = format!(
                        "the schema is too large: {}; to store it, raise max.message.bytes of \
                         {TOPIC}",
                        error_chain(&error)
                    );
                    return Err(ApiError::new(TOO_LARGE, why));
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Begins a transaction, fencing any other writer.
    fn begin(&self, deadline: Instant) -> Result<Transaction> {
        let (mut wait, mut timeout) = (BACKOFF_MIN, TRANSACTION_TIMEOUT);
        loop {
            let begun = self.operator.with_cluster(|cluster| {
                topic::prepare(cluster)?;
                Transaction::begin(cluster, PRODUCER, timeout)
            });
            match begun {
                // Only the coordinator knows its `transaction.max.timeout.ms`.
                Err(error)
                    if error_code(&error) == Some(ErrorCode::INVALID_TRANSACTION_TIMEOUT)
                        && timeout.as_millis() > 1 =>
                {
                    timeout /= 2;
                    continue;
                }
                Err(error) if is_transient(&error) && Instant::now() < deadline => sleep(wait),
                begun => return begun,
            }
            wait = (2 * wait).min(RETRY_BACKOFF);
        }
    }

    /// Writes and commits records.
    fn write(
        &self,
        cluster: &mut Cluster,
        transaction: &Transaction,
        mut records: &[Encoded],
    ) -> Result<()> {
        self.progress.watch(None);
        // No retries: the caller begins a new transaction and decides again.
        let config = ProducerConfig {
            transaction: Some(transaction.clone()),
            create_topic: false,
            timeout: Duration::ZERO,
            request_timeout: TRANSACTION_TIMEOUT,
            ..ProducerConfig::default()
        };
        let mut producer = Producer::new(&mut *cluster, TOPIC, config)?;
        while !records.is_empty() {
            let mut bytes = 0;
            let fits = |(key, value): &&Encoded| {
                bytes += key.len() + value.as_ref().map_or(0, Vec::len);
                bytes <= BATCH_BYTES_MAX
            };
            let (batch, rest) = records.split_at(records.iter().take_while(fits).count().max(1));
            let batch = batch.iter().map(|(key, value)| sordini_client::Record {
                key: Some(key),
                value: value.as_deref(),
                ..Default::default()
            });
            let count = batch.len() as i64;
            self.progress.watch(Some(producer.send_batch(0, batch)? + count - 1));
            records = rest;
        }
        drop(producer);
        transaction.commit(cluster)
    }

    /// Waits until the write is visible: transaction markers are written after the commit.
    fn wait_for_commit(&self) -> Result<(), ApiError> {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        loop {
            self.progress.block(Patience::Until(deadline)).current()?;
            if self.progress.is_committed() {
                return Ok(());
            }
            if Instant::now() >= deadline {
                let why =
                    format!("the records committed to {TOPIC} did not become readable; retry");
                return Err(anyhow::Error::msg(why).into());
            }
            sleep(BACKOFF_MIN);
        }
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        self.progress.close();
    }
}

/// Whether a retry may succeed, as after an election or after being fenced by another node.
fn is_transient(error: &anyhow::Error) -> bool {
    const FENCED: [ErrorCode; 5] = [
        ErrorCode::INVALID_PRODUCER_EPOCH,
        ErrorCode::PRODUCER_FENCED,
        ErrorCode::INVALID_PRODUCER_ID_MAPPING,
        ErrorCode::INVALID_TXN_STATE,
        ErrorCode::TRANSACTION_ABORTABLE,
    ];
    is_retriable(error)
        || is_disconnected(error)
        || error_code(error).is_some_and(|code| FENCED.contains(&code))
}
