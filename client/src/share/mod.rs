//! The share consumer (KIP-932), which reads topics as work queues.
//!
//! Members of a share group read the same partitions. The broker locks each record for one member,
//! and delivers it again unless that member accepts or rejects it in time.
//!
//! ```no_run
//! use sordini_client::share::{Acknowledgement, ShareConsumer};
//! use sordini_client::{ClientConfig, Cluster};
//!
//! # fn main() -> sordini_client::Result<()> {
//! let cluster = Cluster::connect(&"127.0.0.1:9092".parse()?, ClientConfig::default())?;
//! let mut consumer = ShareConsumer::join(cluster, "workers", &["jobs"], Default::default())?;
//! for record in consumer.poll()? {
//!     println!("{:?}, delivery {}", record.value, record.delivery_count);
//!     consumer.acknowledge(&record, Acknowledgement::Accept);
//! }
//! for result in consumer.commit() {
//!     result.outcome.into_result()?;
//! }
//! consumer.close()?;
//! # Ok(())
//! # }
//! ```

mod acknowledgements;
mod membership;
mod records;
mod session;

pub use acknowledgements::{Acknowledgement, CommitResult, Outcome};
pub use records::ShareRecord;

use crate::cluster::Dialer;
use crate::{Cluster, RETRY_BACKOFF, TopicPartition, check_code, is_disconnected, is_retriable};
use acknowledgements::Acknowledgements;
use anyhow::{Context, Error, Result, anyhow, ensure};
use membership::{Assignment, Membership};
use session::{Limits, Session};
use sordini_wire::message::share_fetch::ShareFetchResponse;
use sordini_wire::primitive::{Str, Uuid};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The longest wait in one fetch while there are several leaders. A round ends when all have
/// responded, so this bounds how long an idle leader delays the records of another.
const SHARED_WAIT_MAX: Duration = Duration::from_millis(100);
/// How long a round waits for a leader beyond that. A later round takes up its response.
const GRACE: Duration = Duration::from_secs(1);
/// The pause before a leader is tried again after a failure.
const LEADER_BACKOFF: Duration = Duration::from_millis(250);

/// A topic ID and a partition index.
type PartitionId = (Uuid, i32);

/// Kafka's `share.acquire.mode` (KIP-1206).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AcquireMode {
    /// Acquires whole batches, so a poll may return more than `max_records`.
    #[default]
    BatchOptimized,
    /// Never returns more than `max_records`. Needs Kafka 4.2 or later.
    RecordLimit,
}

/// Options of a [`ShareConsumer`]. The start position, the isolation level and the lock duration
/// are [configs of the group](crate::admin::alter_group_configs).
#[derive(Clone, Copy, Debug)]
pub struct ShareConsumerConfig {
    /// How `max_records` is applied. Default: to whole batches.
    pub acquire_mode: AcquireMode,
    /// `max.poll.records`. Default: 500.
    pub max_records: i32,
    /// How long a poll waits for records. Default: 500 ms.
    pub max_wait: Duration,
    /// `fetch.max.bytes`: the target size of one broker's response. Default: 16 MiB.
    pub max_bytes: i32,
    /// The largest batch accepted after decompression. Default: 256 MiB.
    pub decompressed_max_bytes: usize,
}

impl Default for ShareConsumerConfig {
    fn default() -> ShareConsumerConfig {
        ShareConsumerConfig {
            acquire_mode: AcquireMode::default(),
            max_records: 500,
            max_wait: Duration::from_millis(500),
            max_bytes: 16 << 20,
            decompressed_max_bytes: 256 << 20,
        }
    }
}

/// What has to work for a poll to succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Leader(i32),
    Partition(PartitionId),
}

/// A member of a share group.
///
/// A thread sends its heartbeats, also while the application works. It does not fetch ahead, so
/// locks start in the poll that returns their records. Dropping it releases all its records and
/// discards uncommitted acknowledgements.
#[derive(Debug)]
pub struct ShareConsumer {
    /// The options, which may be changed between calls.
    pub config: ShareConsumerConfig,
    /// By node ID. They are dropped first, which releases the records before the member leaves.
    sessions: BTreeMap<i32, Session>,
    membership: Membership,
    dialer: Dialer,
    timeout: Duration,
    is_cancelled: fn() -> bool,
    sessions_opened: u64,
    /// Acquired records that no poll has returned yet.
    ready: VecDeque<ShareRecord>,
    pending: Acknowledgements,
    lock_duration: Option<Duration>,
    /// The first and the latest of each source's consecutive failures.
    failures: BTreeMap<Source, (Instant, Instant)>,
    /// The error that a poll returns once no records are ready.
    error: Option<Error>,
    /// The leader that was asked last. The next round begins after it.
    last_asked: i32,
    /// The leaders whose latest response had no records. Fetches wait only if all are.
    drained: BTreeSet<i32>,
}

impl ShareConsumer {
    /// Joins `group`, subscribed to `topics`. It keeps `cluster` for heartbeats and metadata.
    pub fn join(
        cluster: Cluster,
        group: &str,
        topics: &[impl AsRef<str>],
        config: ShareConsumerConfig,
    ) -> Result<ShareConsumer> {
        ensure!(!topics.is_empty(), "a share consumer needs at least one topic");
        let topics = topics.iter().map(|topic| Str::from(topic.as_ref())).collect();
        let (timeout, is_cancelled) = (cluster.config().timeout, cluster.config().is_cancelled);
        Ok(ShareConsumer {
            config,
            sessions: BTreeMap::new(),
            dialer: cluster.dialer(),
            membership: Membership::join(cluster, group.into(), topics)?,
            timeout,
            is_cancelled,
            sessions_opened: 0,
            ready: VecDeque::new(),
            pending: Acknowledgements::default(),
            lock_duration: None,
            failures: BTreeMap::new(),
            error: None,
            last_asked: -1,
            drained: BTreeSet::new(),
        })
    }

    /// Its member ID.
    pub fn member_id(&self) -> &str {
        &self.membership.member
    }

    /// The partitions that it reads now. Other members may read them too.
    pub fn assignment(&self) -> BTreeSet<TopicPartition> {
        let assignment = self.membership.assignment();
        assignment.partitions.iter().map(|(id, at)| (at.topic.clone(), id.1)).collect()
    }

    /// How long a lock lasts from the poll or the renewal; known once a poll has returned records.
    pub fn lock_duration(&self) -> Option<Duration> {
        self.lock_duration
    }

    /// Acquires records, waiting up to `max_wait` for the first. Records of earlier polls that are
    /// not acknowledged stay locked.
    ///
    /// # Errors
    /// If acknowledgements are uncommitted. Leader changes and disconnects are errors only once
    /// they outlast the cluster's timeout. The consumer remains usable after any error.
    pub fn poll(&mut self) -> Result<Vec<ShareRecord>> {
        let max_records = self.config.max_records;
        ensure!(max_records > 0, "max_records must be at least 1, not {max_records}");
        ensure!(self.pending.is_empty(), "acknowledgements are pending; commit before polling");
        let started = Instant::now();
        let mut unasked: Option<BTreeSet<i32>> = None;
        loop {
            // The others have lost their locks.
            let sessions = &self.sessions;
            self.ready.retain(|record| sessions.values().any(|s| s.number == record.session));
            if !self.ready.is_empty() {
                let count = match self.config.acquire_mode {
                    AcquireMode::BatchOptimized => self.ready.len(),
                    AcquireMode::RecordLimit => self.ready.len().min(max_records as usize),
                };
                return Ok(self.ready.drain(..count).collect());
            }
            if let Some(error) = self.error.take().or_else(|| self.membership.take_error()) {
                return Err(error);
            }
            let left = self.config.max_wait.saturating_sub(started.elapsed());
            let is_over = left.is_zero() && unasked.as_ref().is_some_and(BTreeSet::is_empty);
            if is_over || (self.is_cancelled)() {
                return Ok(Vec::new());
            }
            // Even a poll without a wait asks every leader.
            let skipped = self.round(left);
            unasked = Some(unasked.map_or(skipped.clone(), |unasked| &unasked & &skipped));
        }
    }

    /// Notes what to do with a record; [`ShareConsumer::commit`] sends it. A later call for the
    /// same record replaces it.
    pub fn acknowledge(&mut self, record: &ShareRecord, acknowledgement: Acknowledgement) {
        self.pending.insert(record, acknowledgement);
    }

    /// Sends the pending acknowledgements, and returns the outcome for each partition. They are not
    /// retried: a record whose acceptance did not take effect is delivered again.
    #[must_use = "acknowledgements may have failed"]
    pub fn commit(&mut self) -> Vec<CommitResult> {
        let mut results = Vec::new();
        let mut sent = Vec::new();
        let assignment = self.membership.assignment();
        for (number, batch) in std::mem::take(&mut self.pending).by_session() {
            let node = self.sessions.iter().find(|(_, s)| s.number == number).map(|(n, _)| *n);
            // A fetch that is still in flight comes first.
            if let Some(node) = node {
                self.receive(node, Duration::MAX, &assignment);
            }
            let Some((node, session)) = node.and_then(|n| Some((n, self.sessions.get_mut(&n)?)))
            else {
                let why = "the locks ended with the connection to the partition's leader";
                results.extend(batch.results(|_| Outcome::Failed(anyhow!(why))));
                continue;
            };
            match session.send_acknowledgements(&batch) {
                Ok(handle) => sent.push((node, handle, batch)),
                Err(error) if is_disconnected(&error) => {
                    results.extend(batch.failed(&error));
                    self.end_session(node);
                }
                // Nothing was sent.
                Err(error) => {
                    results.extend(batch.results(|_| Outcome::Failed(anyhow!("{error:#}"))));
                }
            }
        }
        for (node, handle, batch) in sent {
            let session = self.sessions.get_mut(&node).expect("the request was sent in it");
            match session.receive_acknowledgements(handle) {
                Ok(response) => {
                    self.note_lock_duration(response.acquisition_lock_timeout_ms);
                    results.extend(batch.answered(&response));
                }
                Err(error) => {
                    results.extend(batch.failed(&error));
                    self.end_session(node);
                }
            }
        }
        results
    }

    /// Commits the pending acknowledgements, releases all other records and leaves the group.
    pub fn close(mut self) -> Result<Vec<CommitResult>> {
        let results = self.commit();
        std::mem::take(&mut self.sessions).into_values().for_each(Session::close);
        self.membership.leave()?;
        Ok(results)
    }

    /// Fetches once from as many leaders as `max_records` allows, and returns the others.
    fn round(&mut self, left: Duration) -> BTreeSet<i32> {
        let assignment = self.membership.assignment();
        let led = assignment.by_leader();
        self.failures.retain(|source, _| match source {
            Source::Leader(node) => led.contains_key(node),
            Source::Partition(id) => assignment.partitions.contains_key(id),
        });
        for (id, _) in assignment.partitions.iter().filter(|(_, at)| at.leader.is_none()) {
            let code = crate::ErrorCode::LEADER_NOT_AVAILABLE.0;
            let failed = check_code(code, None, || assignment.operation(*id));
            failed.unwrap_or_else(|error| self.fail(Source::Partition(*id), error));
        }
        let mut leaders: Vec<i32> = led.keys().copied().filter(|n| self.is_usable(*n)).collect();
        let first = leaders.partition_point(|node| *node <= self.last_asked);
        leaders.rotate_left(first);
        let max_wait = match led.len() {
            _ if leaders.iter().any(|node| !self.drained.contains(node)) => Duration::ZERO,
            1 => left,
            _ => left.min(SHARED_WAIT_MAX),
        };
        let max_records = self.config.max_records;
        let skipped = leaders.split_off(leaders.len().min(max_records as usize));
        let mut asked = Vec::new();
        for (node, index) in leaders.iter().copied().zip(0..) {
            let records = (max_records - 1 - index) / leaders.len() as i32 + 1;
            let limits = Limits { max_wait, records, config: self.config };
            self.last_asked = node;
            match self.send_fetch(node, &assignment, &led[&node], limits) {
                Ok(()) => asked.push(node),
                Err(error) => self.fail_session(node, error),
            }
        }
        if asked.is_empty() && self.error.is_none() {
            sleep(left.min(RETRY_BACKOFF));
        }
        let due = Instant::now() + max_wait + GRACE;
        for node in Vec::from_iter(self.sessions.keys().copied()) {
            let wait = due.saturating_duration_since(Instant::now());
            let wait = if asked.contains(&node) { wait } else { Duration::ZERO };
            self.receive(node, wait, &assignment);
        }
        skipped.into_iter().collect()
    }

    fn is_usable(&self, node: i32) -> bool {
        let failure = self.failures.get(&Source::Leader(node));
        failure.is_none_or(|(_, latest)| latest.elapsed() >= LEADER_BACKOFF)
            && self.sessions.get(&node).is_none_or(Session::is_ready)
    }

    fn send_fetch(
        &mut self,
        node: i32,
        assignment: &Assignment,
        partitions: &BTreeSet<PartitionId>,
        limits: Limits,
    ) -> Result<()> {
        if !self.sessions.contains_key(&node) {
            let link = self.dialer.open(node, &assignment.brokers[&node], session::CONNECT_MAX)?;
            self.sessions_opened += 1;
            let ids = (self.membership.group.clone(), self.membership.member.clone());
            self.sessions.insert(node, Session::new(link, ids, self.sessions_opened)?);
        }
        self.sessions.get_mut(&node).expect("just opened").send_fetch(partitions, limits)
    }

    /// Waits up to `wait` for the response to a leader's fetch, if one is in flight.
    fn receive(&mut self, node: i32, wait: Duration, assignment: &Assignment) {
        let Some(session) = self.sessions.get_mut(&node) else { return };
        match session.receive_fetch(wait) {
            Ok(None) => {}
            Ok(Some(response)) => self.take(node, response, assignment),
            Err(error) => self.fail_session(node, error),
        }
    }

    fn take(&mut self, node: i32, response: ShareFetchResponse, assignment: &Assignment) {
        self.failures.remove(&Source::Leader(node));
        self.note_lock_duration(response.acquisition_lock_timeout_ms);
        let session = self.sessions.get_mut(&node).expect("it has responded");
        let (before, mut errors) = (self.ready.len(), BTreeMap::new());
        for topic in response.responses {
            for data in topic.partitions {
                let id = (topic.topic_id, data.partition_index);
                let (code, message) = (data.error_code, data.error_message.clone());
                let limit = self.config.decompressed_max_bytes;
                let read = check_code(code, message.as_deref(), || assignment.operation(id))
                    .and_then(|()| {
                        let origin = (&assignment.name(id.0), id.0, session.number);
                        records::acquired(origin, data, limit)
                            .with_context(|| format!("cannot {}", assignment.operation(id)))
                    });
                match read {
                    Ok((records, gaps)) => {
                        self.ready.extend(records);
                        session.add_gaps(id, gaps);
                    }
                    Err(error) => drop(errors.insert(id, error)),
                }
            }
        }
        for id in session.partitions().iter().filter(|id| !errors.contains_key(id)) {
            self.failures.remove(&Source::Partition(*id));
        }
        if self.ready.len() > before {
            self.drained.remove(&node);
        } else {
            self.drained.insert(node);
            // A broker may respond to errors at once.
            if !errors.is_empty() {
                session.pause(RETRY_BACKOFF);
            }
        }
        errors.into_iter().for_each(|(id, error)| self.fail(Source::Partition(id), error));
    }

    fn note_lock_duration(&mut self, ms: i32) {
        if ms > 0 {
            self.lock_duration = Some(Duration::from_millis(ms as u64));
        }
    }

    /// Closes the connection, which ends the session and releases its records.
    fn end_session(&mut self, node: i32) {
        self.sessions.remove(&node);
        self.membership.refresh();
    }

    fn fail_session(&mut self, node: i32, error: Error) {
        self.end_session(node);
        self.fail(Source::Leader(node), error);
    }

    /// Keeps an error for the application, unless it may pass and has not outlasted the timeout.
    fn fail(&mut self, source: Source, error: Error) {
        self.membership.refresh();
        let now = Instant::now();
        let (first, latest) = self.failures.entry(source).or_insert((now, now));
        // A gap means that the application did not poll, not that the failure lasted.
        if now - std::mem::replace(latest, now) > 2 * session::RESPONSE_MAX {
            *first = now;
        }
        if !is_retriable(&error) && !is_disconnected(&error) {
            self.error.get_or_insert(error);
        } else if now - *first > self.timeout {
            *first = now;
            let seconds = self.timeout.as_secs();
            self.error.get_or_insert(error.context(format!("gave up after {seconds} s")));
        }
    }
}
