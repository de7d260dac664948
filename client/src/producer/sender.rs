//! Sends batches to partition leaders, with pipelining and retries.
//!
//! After a retriable error or a disconnect, the sender waits for all in-flight requests, refreshes
//! the metadata and resends the failed batches one at a time, in order. Without idempotence, a
//! disconnect can duplicate a batch.
//!
//! A batch that is rejected for its content is bisected down to the offending record, so that every
//! earlier record of the partition is stored.

use super::batch::{OpenBatch, PendingBatch};
use super::delivery::may_follow_append;
use super::limits::TopicLimits;
use super::transaction::PRODUCE_V1;
use super::{ProducerConfig, produce_request};
use crate::admin::describe_topic;
use crate::admin::mirror::is_read_only_copy;
use crate::available::is_transient;
use crate::connection::RequestHandle;
use crate::host::{Instant, sleep};
use crate::{BrokerError, Cluster, RETRY_BACKOFF, Topic, check_code, error_code, is_disconnected};
use anyhow::{Result, anyhow, bail};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::init_producer_id::InitProducerIdRequest;
use sordini_wire::message::produce::{PartitionProduceResponse, ProduceRequest};
use std::borrow::BorrowMut;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::str::FromStr;
use std::time::Duration;

/// Brokers deduplicate only the last five batches of an idempotent producer.
const IN_FLIGHT_MAX: usize = 5;
/// Records up to this size are batched without a trial, unless the topic's limit is lower.
const UNTRIED_BYTES_MAX: usize = 256 << 10;
/// How often offline partitions are looked up, so that records without a key return to them.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(5);
/// The last Produce version that uses topic names instead of IDs.
pub const PRODUCE_BY_NAME: i16 = 12;

/// Kafka's `acks`: who must have a record before it is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// `0`: the broker sends no response.
    None,
    /// `1`: the leader.
    Leader,
    /// `all`: the in-sync replicas.
    All,
}

impl FromStr for Acks {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Acks> {
        match text {
            "0" => Ok(Acks::None),
            "1" => Ok(Acks::Leader),
            "all" | "-1" => Ok(Acks::All),
            _ => bail!("expected all, 1 or 0, got {text:?}"),
        }
    }
}

impl Acks {
    /// The value in a Produce request.
    pub fn code(self) -> i16 {
        match self {
            Acks::None => 0,
            Acks::Leader => 1,
            Acks::All => -1,
        }
    }
}

impl std::fmt::Display for Acks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Acks::None => "0",
            Acks::Leader => "1",
            Acks::All => "all",
        })
    }
}

/// What a producer has delivered.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// Number of records.
    pub records: u64,
    /// Size of their batches.
    pub bytes: u64,
    /// First and last offset by partition; empty with [`Acks::None`].
    pub offsets: BTreeMap<i32, (i64, i64)>,
}

/// The batches of one producer to one topic.
pub struct Sender<C> {
    cluster: C,
    pub topic: Topic,
    pub config: ProducerConfig,
    /// Producer ID and epoch of an idempotent or transactional producer.
    identity: Option<(i64, i16)>,
    /// Why there is no producer ID, although the configuration asked for one.
    pub idempotence_denied: Option<anyhow::Error>,
    /// The next sequence number of each partition.
    sequences: BTreeMap<i32, i32>,
    /// The partitions that were added to the transaction explicitly.
    added: BTreeSet<i32>,
    in_flight: VecDeque<(i32, RequestHandle, PendingBatch)>,
    /// Fetched on first use.
    limits: Option<TopicLimits>,
    /// The largest record that the topic has accepted in a trial.
    accepted_bytes: usize,
    pub summary: Summary,
    /// The ordinal of the first record of the batch that failed.
    pub failed: Option<u64>,
    /// For each unacknowledged batch, by its first ordinal, the attempts that may have stored it.
    open_attempts: BTreeMap<u64, u32>,
    /// Offline partitions that are not waited for.
    pub rejected: BTreeSet<i32>,
    /// Whether a mirror's copy is waited for until its cut-over.
    pub awaits_cutover: bool,
    looked_up: Instant,
}

impl<C: BorrowMut<Cluster>> Sender<C> {
    /// Obtains a producer ID if the configuration needs one.
    pub fn new(mut cluster: C, topic: Topic, config: ProducerConfig) -> Result<Sender<C>> {
        let mut idempotence_denied = None;
        let identity = match &config.transaction {
            Some(transaction) => Some((transaction.producer_id, transaction.producer_epoch)),
            None if config.idempotent => match identity(cluster.borrow_mut(), config.timeout) {
                Err(error) if config.idempotence_optional && !is_disconnected(&error) => {
                    idempotence_denied = Some(error);
                    None
                }
                identity => Some(identity?),
            },
            None => None,
        };
        Ok(Sender {
            cluster,
            topic,
            config,
            identity,
            idempotence_denied,
            sequences: BTreeMap::new(),
            added: BTreeSet::new(),
            in_flight: VecDeque::new(),
            limits: None,
            accepted_bytes: 0,
            summary: Summary::default(),
            failed: None,
            open_attempts: BTreeMap::new(),
            rejected: BTreeSet::new(),
            awaits_cutover: true,
            looked_up: Instant::now(),
        })
    }

    /// Whether a batch that was not acknowledged may have been stored.
    pub fn is_in_doubt(&self) -> bool {
        self.open_attempts.values().any(|attempts| *attempts > 0)
    }

    /// The topic's limits.
    pub fn limits(&mut self) -> Result<TopicLimits> {
        match self.limits {
            Some(limits) => Ok(limits),
            None => {
                let fetch = |cluster: &mut Cluster| TopicLimits::fetch(cluster, &self.topic.name);
                let limits = self.cluster.borrow_mut().with_retries(self.config.timeout, fetch)?;
                Ok(*self.limits.insert(limits))
            }
        }
    }

    /// Whether the topic may reject a record, which must then go through [`Sender::send_alone`].
    pub fn may_reject(&self, limits: TopicLimits, has_key: bool, bytes: usize) -> bool {
        let safe_bytes = UNTRIED_BYTES_MAX.min(limits.batch_bytes_max).max(self.accepted_bytes);
        bytes > safe_bytes || limits.needs_keys && !has_key
    }

    /// Sends a single-record batch while nothing else is in flight, and waits for it.
    pub fn send_alone(&mut self, partition: i32, batch: OpenBatch, has_key: bool) -> Result<()> {
        assert!(self.in_flight.is_empty() && batch.len() == 1, "it goes alone");
        let bytes = batch.size();
        let batch = self.close(partition, batch);
        // The limits may have changed.
        match TopicLimits::fetch(self.cluster.borrow_mut(), &self.topic.name) {
            Ok(limits) => self.limits = Some(limits),
            Err(error) if is_transient(&error) => {}
            Err(error) => return Err(self.fail(&batch, error)),
        }
        let limits = self.limits()?;
        if let Some(error) = limits.violation(&self.topic.name, has_key, batch.batch.len()) {
            return Err(self.fail(&batch, error.into()));
        }
        self.join_transaction(&batch)?;
        self.send_with_retries(&batch, false)?;
        self.accepted_bytes = self.accepted_bytes.max(bytes);
        Ok(())
    }

    /// Sends a batch while nothing else is in flight, and returns its base offset. It is never
    /// split, and resent only if that cannot duplicate it.
    pub fn send_atomic(&mut self, partition: i32, batch: OpenBatch) -> Result<i64> {
        let batch = self.close(partition, batch);
        self.join_transaction(&batch)?;
        let deadline = Instant::now() + self.config.timeout;
        let mut result = self.store(&batch);
        while let Err(error) = &result
            && (is_wrong_leader(error) || self.identity.is_some() && is_transient(error))
            && Instant::now() < deadline
        {
            sleep(RETRY_BACKOFF);
            result = self.refresh(partition, deadline).and_then(|()| self.store(&batch));
        }
        result.map_err(|error| self.fail(&batch, error))
    }

    /// Sends a batch, first waiting for older ones if too many are in flight.
    pub fn send(&mut self, partition: i32, batch: OpenBatch) -> Result<()> {
        let batch = self.close(partition, batch);
        self.join_transaction(&batch)?;
        while self.in_flight.len() >= IN_FLIGHT_MAX {
            self.complete_oldest()?;
        }
        match self.begin(&batch) {
            Ok(()) => Ok(()),
            // In-flight batches are older, so they are resent first.
            Err(error) if is_transient(&error) => self.resend(Vec::new(), Some(batch), true),
            Err(error) => Err(self.fail(&batch, error)),
        }
    }

    /// Adds a batch's partition to the transaction, if the cluster does not do that itself.
    fn join_transaction(&mut self, batch: &PendingBatch) -> Result<()> {
        let is_needed = self.config.transaction.as_ref().filter(|transaction| transaction.is_v1);
        let Some(transaction) = is_needed.cloned() else { return Ok(()) };
        if !self.added.insert(batch.partition) {
            return Ok(());
        }
        self.flush()?;
        let add =
            |cluster: &mut Cluster| transaction.add(cluster, &self.topic.name, batch.partition);
        let added = self.cluster.borrow_mut().with_retries(self.config.timeout, add);
        added.map_err(|error| self.fail(batch, error))
    }

    /// Encodes a batch and assigns its sequence numbers.
    fn close(&mut self, partition: i32, batch: OpenBatch) -> PendingBatch {
        let producer = self.identity.map(|(id, epoch)| {
            let next = self.sequences.entry(partition).or_insert(0);
            let sequence = *next;
            *next = next.wrapping_add(batch.len()) & i32::MAX;
            (id, epoch, sequence)
        });
        let batch = if self.config.transaction.is_some() { batch.transactional() } else { batch };
        batch.close(partition, producer)
    }

    /// Waits for all in-flight batches.
    pub fn flush(&mut self) -> Result<()> {
        while !self.in_flight.is_empty() {
            self.complete_oldest()?;
        }
        Ok(())
    }

    /// Closes connections with unread responses, so that a borrowed cluster stays usable.
    pub fn abandon(&mut self) {
        for (leader, ..) in self.in_flight.drain(..) {
            self.cluster.borrow_mut().disconnect(leader);
        }
    }

    fn begin(&mut self, pending: &PendingBatch) -> Result<()> {
        let leader = self.leader(pending.partition)?;
        let (config, batch) = (&self.config, pending.batch.clone());
        let request = ProduceRequest {
            transactional_id: config.transaction.as_ref().map(|t| t.id.clone()),
            timeout_ms: config.request_timeout.as_millis().try_into().unwrap_or(i32::MAX),
            ..produce_request(&self.topic, pending.partition, batch, config.acks)
        };
        let link = self.cluster.borrow_mut().broker(leader)?;
        let newest = match &config.transaction {
            Some(transaction) if transaction.is_v1 => PRODUCE_V1,
            _ if self.topic.id.is_zero() => PRODUCE_BY_NAME,
            _ => i16::MAX,
        };
        let version = link.version::<ProduceRequest>(newest)?;
        let handle = link.send(&request, version)?;
        *self.open_attempts.entry(pending.ordinals[0]).or_default() += 1;
        match self.config.acks {
            Acks::None => self.stored(pending, -1),
            _ => self.in_flight.push_back((leader, handle, pending.clone())),
        }
        Ok(())
    }

    /// Waits for the oldest in-flight batch.
    fn complete_oldest(&mut self) -> Result<()> {
        let Some((leader, handle, pending)) = self.in_flight.pop_front() else { return Ok(()) };
        match self.receive(leader, handle, &pending) {
            Ok(base_offset) => {
                self.stored(&pending, base_offset);
                Ok(())
            }
            Err(error) if can_resend(&error) => {
                self.resend(vec![pending], None, is_transient(&error))
            }
            Err(error) => Err(self.fail(&pending, error)),
        }
    }

    /// Receives the response for a batch and returns its base offset.
    fn receive(
        &mut self,
        leader: i32,
        handle: RequestHandle,
        pending: &PendingBatch,
    ) -> Result<i64> {
        let response =
            self.cluster.borrow_mut().broker(leader)?.receive::<ProduceRequest>(handle)?;
        let topics = response.responses.into_iter();
        let mut results = topics.flat_map(|t| t.partition_responses);
        let Some(result) = results.find(|r| r.index == pending.partition) else {
            bail!("the Produce response omits partition {}", pending.partition);
        };
        if !may_follow_append(ErrorCode(result.error_code)) {
            self.open_attempts.entry(pending.ordinals[0]).and_modify(|attempts| *attempts -= 1);
        }
        // A duplicate was stored by an earlier attempt whose response was lost.
        if result.error_code != ErrorCode::DUPLICATE_SEQUENCE_NUMBER.0 {
            let why = why(&result).or_else(|| self.explain_journal_limit(&result, pending));
            check_code(result.error_code, why.as_deref(), || {
                format!("produce to partition {} of {}", result.index, self.topic.name)
            })?;
        }
        Ok(result.base_offset)
    }

    /// Explains MESSAGE_TOO_LARGE for a batch that is within the topic's limit.
    fn explain_journal_limit(
        &self,
        result: &PartitionProduceResponse,
        pending: &PendingBatch,
    ) -> Option<String> {
        let bytes = pending.batch.len();
        let is_it = result.error_code == ErrorCode::MESSAGE_TOO_LARGE.0
            && bytes <= self.limits.map_or(0, |limits| limits.batch_bytes_max);
        is_it.then(|| {
            format!(
                "its {bytes} bytes are within the topic's limit but exceed the broker's journal \
                 limit (journal.file.bytes, set at broker startup)"
            )
        })
    }

    /// Resends in the original order: `unsent`, the in-flight batches that fail, then `last`, which
    /// was never sent. `is_broken` means that a connection or a leader was lost.
    fn resend(
        &mut self,
        mut unsent: Vec<PendingBatch>,
        last: Option<PendingBatch>,
        mut is_broken: bool,
    ) -> Result<()> {
        for (leader, handle, pending) in std::mem::take(&mut self.in_flight) {
            match self.receive(leader, handle, &pending) {
                Ok(base_offset) => self.stored(&pending, base_offset),
                Err(error) if can_resend(&error) => {
                    is_broken |= is_transient(&error);
                    unsent.push(pending);
                }
                Err(error) => return Err(self.fail(&pending, error)),
            }
        }
        for pending in unsent.into_iter().chain(last) {
            self.send_with_retries(&pending, is_broken)?;
            is_broken = false;
        }
        Ok(())
    }

    /// Sends one batch until it is stored, one of its records is rejected, or the timeout expires.
    fn send_with_retries(&mut self, pending: &PendingBatch, mut is_broken: bool) -> Result<()> {
        let deadline = Instant::now() + self.config.timeout;
        loop {
            let ready = match is_broken {
                true => {
                    sleep(RETRY_BACKOFF);
                    self.refresh(pending.partition, deadline)
                }
                false => Ok(()),
            };
            match ready.and_then(|()| self.store(pending)) {
                Ok(_) => return Ok(()),
                Err(error) if is_read_only_copy(&error) && !self.awaits_cutover => {
                    return Err(self.fail(pending, error));
                }
                Err(error) if is_transient(&error) && Instant::now() < deadline => is_broken = true,
                Err(error) if is_record_error(&error) && pending.ordinals.len() > 1 => {
                    let halves = pending.halves()?;
                    // An earlier attempt may have stored both.
                    let open = self.open_attempts.get(&pending.ordinals[0]).copied().unwrap_or(0);
                    self.open_attempts.extend(halves.iter().map(|half| (half.ordinals[0], open)));
                    return halves.iter().try_for_each(|half| self.send_with_retries(half, false));
                }
                Err(error) => return Err(self.fail(pending, error)),
            }
        }
    }

    /// Sends a batch while nothing else is in flight, and waits for its response.
    fn store(&mut self, pending: &PendingBatch) -> Result<i64> {
        self.begin(pending)?;
        let Some((leader, handle, _)) = self.in_flight.pop_front() else { return Ok(-1) };
        let base_offset = self.receive(leader, handle, pending)?;
        self.stored(pending, base_offset);
        Ok(base_offset)
    }

    /// Records that `batch` failed, and abandons the requests behind it.
    fn fail(&mut self, batch: &PendingBatch, error: anyhow::Error) -> anyhow::Error {
        self.failed = Some(batch.ordinals[0]);
        // Unread responses would be mistaken for those of the cluster's next requests.
        for partition in &self.topic.partitions {
            self.cluster.borrow_mut().disconnect(partition.leader);
        }
        self.in_flight.clear();
        error
    }

    /// Waits, while nothing is in flight, for a leader of the partition of the record `ordinal`.
    pub fn await_leader(&mut self, partition: i32, ordinal: u64) -> Result<()> {
        let deadline = Instant::now() + self.config.timeout;
        loop {
            let found = self.refresh(partition, deadline).and_then(|()| self.leader(partition));
            let Err(error) = found else { return Ok(()) };
            let is_over = self.rejected.contains(&partition) || Instant::now() >= deadline;
            if is_over || !is_transient(&error) {
                self.failed = Some(ordinal);
                return Err(error);
            }
            sleep(RETRY_BACKOFF);
        }
    }

    /// Call it while nothing is in flight. A failure is left for the next batch to find.
    pub fn look_for_returned_leaders(&mut self) {
        let is_due = self.looked_up.elapsed() >= LOOKUP_INTERVAL;
        if is_due && self.topic.partitions.iter().any(|partition| partition.leader < 0) {
            let found = describe_topic(self.cluster.borrow_mut(), &self.topic.name, false);
            let _ = found.and_then(|topic| self.adopt(topic));
            self.looked_up = Instant::now();
        }
    }

    /// Reconnects and looks the leaders up. Only an election in `partition` is waited for.
    fn refresh(&mut self, partition: i32, deadline: Instant) -> Result<()> {
        let cluster = self.cluster.borrow_mut();
        cluster.reconnect()?;
        let left = deadline.saturating_duration_since(Instant::now());
        let topic = cluster.available_topic(&self.topic.name, &[partition], left)?;
        self.adopt(topic)
    }

    fn adopt(&mut self, topic: Topic) -> Result<()> {
        if topic.id != self.topic.id {
            bail!("the topic {} was deleted and recreated", topic.name);
        }
        self.rejected.retain(|partition| !topic.has_leader(*partition));
        self.topic = topic;
        Ok(())
    }

    fn leader(&self, partition: i32) -> Result<i32> {
        let name = &self.topic.name;
        let found = self.topic.partitions.iter().find(|p| p.index == partition);
        let leader = found.ok_or_else(|| anyhow!("{name} has no partition {partition}"))?.leader;
        let code = if leader < 0 { ErrorCode::LEADER_NOT_AVAILABLE } else { ErrorCode::NONE };
        check_code(code.0, None, || format!("produce to partition {partition} of {name}"))?;
        Ok(leader)
    }

    fn stored(&mut self, pending: &PendingBatch, base_offset: i64) {
        self.open_attempts.remove(&pending.ordinals[0]);
        let records = pending.ordinals.len();
        self.summary.records += records as u64;
        self.summary.bytes += pending.batch.len() as u64;
        if base_offset >= 0 {
            let last = base_offset + records as i64 - 1;
            let offsets = &mut self.summary.offsets;
            offsets.entry(pending.partition).or_insert((base_offset, last)).1 = last;
        }
    }
}

/// Obtains a producer ID and epoch, retrying after disconnects and retriable errors.
pub fn identity(cluster: &mut Cluster, timeout: Duration) -> Result<(i64, i16)> {
    let request = InitProducerIdRequest {
        transactional_id: None,
        transaction_timeout_ms: i32::MAX,
        ..Default::default()
    };
    cluster.with_retries(timeout, |cluster| {
        let response = cluster.call(&request)?;
        check_code(response.error_code, None, || "obtain a producer ID".into())?;
        Ok((response.producer_id, response.producer_epoch))
    })
}

/// The broker's error message, naming the offending record if the response does.
fn why(result: &PartitionProduceResponse) -> Option<String> {
    let message = result.error_message.as_deref();
    match result.record_errors.first() {
        Some(record) => {
            let about = record.batch_index_error_message.as_deref().or(message).unwrap_or_default();
            Some(format!("record {} of the batch: {about}", record.batch_index))
        }
        None => message.map(str::to_owned),
    }
}

/// Whether a batch was not stored, or may not have been, and can be resent.
fn can_resend(error: &anyhow::Error) -> bool {
    error.is::<BrokerError>() || is_transient(error)
}

/// Whether a batch was rejected for its content, so that part of it may be accepted.
fn is_record_error(error: &anyhow::Error) -> bool {
    error.downcast_ref::<BrokerError>().is_some_and(|error| {
        matches!(
            error.code,
            ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::INVALID_RECORD | ErrorCode::INVALID_TIMESTAMP
        )
    })
}

/// Whether a batch reached a broker that does not lead its partition, and so was not stored.
fn is_wrong_leader(error: &anyhow::Error) -> bool {
    let code = error_code(error);
    matches!(code, Some(ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::LEADER_NOT_AVAILABLE))
}
