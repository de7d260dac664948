//! Writes a list of records and reports the fate of each, for proxies.
//!
//! Each round sends one batch per partition, in one request per leader. A partition that fails is
//! set aside until the others are done, so it does not hold them up. A batch that is rejected for
//! its content is split until the offending record is alone.

use super::batch::OpenBatch;
use super::limits::TopicLimits;
use super::sender::{PRODUCE_BY_NAME, identity};
use super::{Acks, Record};
use crate::admin::describe_topic;
use crate::admin::mirror::is_read_only_copy;
use crate::connection::RequestHandle;
use crate::host::{Instant, sleep};
use crate::time::now_ms;
use crate::{BrokerError, Cluster, RETRY_BACKOFF, Topic};
use crate::{error_code, is_disconnected, is_retriable};
use anyhow::{Error, Result, anyhow, ensure};
use bytes::Bytes;
use sordini_wire::codec::Codec;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, TopicProduceData,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long a leader may wait for its replicas, and how much longer its response may take.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(4);
const RESPONSE_MARGIN: Duration = Duration::from_secs(2);

/// Where a record was stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The partition.
    pub partition: i32,
    /// The offset.
    pub offset: i64,
    /// Its timestamp, which is the broker's for a topic with `LogAppendTime`.
    pub timestamp: i64,
}

/// Why a record was not acknowledged.
#[derive(Clone, Debug)]
pub struct Undelivered {
    /// The last error.
    pub cause: Arc<Error>,
    /// Whether it may have been stored nevertheless, so that sending it again can duplicate it.
    pub may_be_stored: bool,
}

/// An idempotent producer for one list of records at a time, on any client of one cluster.
///
/// Each list gets a new epoch of the same producer ID. Sequence numbers thus start at 0, and
/// brokers keep one producer's state however many lists there are.
#[derive(Debug, Default)]
pub struct Courier {
    identity: Option<(i64, i16)>,
}

impl Courier {
    /// Writes `records` with `acks=all`, in order within each partition. Each must name one of the
    /// topic's partitions. Retries end after `timeout`, and first attempts after twice that.
    ///
    /// Without a producer ID, a batch that may have been stored is not retried. The cluster's
    /// response timeout is changed.
    pub fn deliver(
        &mut self,
        cluster: &mut Cluster,
        topic: &Topic,
        records: &[Record<'_>],
        timeout: Duration,
    ) -> Result<Vec<Result<Stored, Undelivered>>> {
        let started = Instant::now();
        let mut queues: BTreeMap<i32, Queue> = BTreeMap::new();
        for (position, record) in records.iter().enumerate() {
            let partition = record.partition.unwrap_or(-1);
            topic.check_partition(partition)?;
            queues.entry(partition).or_insert_with(Queue::new).positions.push(position);
        }
        cluster.set_response_timeout(ATTEMPT_TIMEOUT + RESPONSE_MARGIN)?;
        self.next_epoch(cluster)?;
        let mut delivery = Delivery {
            cluster,
            topic: topic.clone(),
            records,
            identity: self.identity,
            limits: None,
            now: now_ms(),
            results: vec![None; records.len()],
        };
        loop {
            while started.elapsed() < 2 * timeout && queues.values().any(Queue::is_ready) {
                delivery.round(&mut queues);
            }
            queues.retain(|_, queue| !queue.rest().is_empty());
            if queues.is_empty() || started.elapsed() >= timeout {
                break;
            }
            sleep(RETRY_BACKOFF);
            if let Err(error) = delivery.refresh() {
                let error = Arc::new(error);
                queues.values_mut().for_each(|queue| queue.error = Some(error.clone()));
                break;
            }
            queues.values_mut().for_each(|queue| queue.error = None);
        }
        for queue in queues.values_mut() {
            let late = || Arc::new(anyhow!("the request took too long; send fewer records"));
            let cause = queue.error.take().unwrap_or_else(late);
            delivery.abandon(queue, &cause);
        }
        Ok(delivery.results.into_iter().map(|one| one.expect("each queue was emptied")).collect())
    }

    fn next_epoch(&mut self, cluster: &mut Cluster) -> Result<()> {
        self.identity = match self.identity.take() {
            Some((id, epoch)) if epoch < i16::MAX - 1 => Some((id, epoch + 1)),
            _ => match identity(cluster, Duration::from_secs(1)) {
                Ok(identity) => Some(identity),
                Err(error) if is_disconnected(&error) => return cluster.reconnect(),
                // Partitions can take records while there is no controller to allocate IDs.
                Err(_) => None,
            },
        };
        Ok(())
    }
}

/// The records of one partition.
struct Queue {
    /// Their positions in the list.
    positions: Vec<usize>,
    /// How many of them have a result.
    done: usize,
    sequence: i32,
    /// The most records in the next batch. It shrinks when a batch is rejected.
    records_max: usize,
    /// The unacknowledged batch and its record count. A retry must not change it.
    batch: Option<(Bytes, usize)>,
    /// Whether an attempt may have stored that batch.
    is_in_doubt: bool,
    /// Why the partition is set aside.
    error: Option<Arc<Error>>,
}

impl Queue {
    fn new() -> Queue {
        Queue {
            positions: Vec::new(),
            done: 0,
            sequence: 0,
            records_max: usize::MAX,
            batch: None,
            is_in_doubt: false,
            error: None,
        }
    }

    fn rest(&self) -> &[usize] {
        &self.positions[self.done..]
    }

    fn is_ready(&self) -> bool {
        self.error.is_none() && !self.rest().is_empty()
    }

    fn batch_len(&self) -> usize {
        self.batch.as_ref().map_or(0, |(_, len)| *len)
    }
}

struct Delivery<'a> {
    cluster: &'a mut Cluster,
    topic: Topic,
    records: &'a [Record<'a>],
    identity: Option<(i64, i16)>,
    /// Fetched once a batch has been rejected.
    limits: Option<TopicLimits>,
    now: i64,
    results: Vec<Option<Result<Stored, Undelivered>>>,
}

impl Delivery<'_> {
    fn round(&mut self, queues: &mut BTreeMap<i32, Queue>) {
        let mut by_leader: BTreeMap<i32, Vec<(i32, &mut Queue)>> = BTreeMap::new();
        for (index, queue) in queues.iter_mut().filter(|(_, queue)| queue.is_ready()) {
            match self.topic.partitions[*index as usize].leader {
                ..0 => {
                    let error = self.error(*index, ErrorCode::LEADER_NOT_AVAILABLE, None);
                    queue.error = Some(error);
                }
                leader => by_leader.entry(leader).or_default().push((*index, queue)),
            }
        }
        let mut in_flight = Vec::new();
        for (leader, mut queues) in by_leader {
            match self.send(leader, &mut queues) {
                Ok(handle) => in_flight.push((leader, handle, queues)),
                // A request that was not sent completely is not served.
                Err(error) => self.lost(leader, queues, error, false),
            }
        }
        for (leader, handle, queues) in in_flight {
            match self.receive(leader, handle, &queues) {
                Ok(responses) => {
                    for ((index, queue), response) in queues.into_iter().zip(responses) {
                        self.answered(index, queue, &response);
                    }
                }
                Err(error) => self.lost(leader, queues, error, true),
            }
        }
        if self.limits.is_none() && queues.values().any(|queue| queue.records_max < usize::MAX) {
            let limits = TopicLimits::fetch(self.cluster, &self.topic.name);
            let limits = limits.inspect_err(|_| drop(self.cluster.reconnect()));
            self.limits = Some(limits.unwrap_or_default());
        }
    }

    fn send(&mut self, leader: i32, queues: &mut [(i32, &mut Queue)]) -> Result<RequestHandle> {
        let data = |(index, queue): &mut (i32, &mut Queue)| {
            let batch = queue.batch.take().unwrap_or_else(|| self.next_batch(*index, queue));
            let records = Some(queue.batch.insert(batch).0.clone().into());
            PartitionProduceData { index: *index, records, ..Default::default() }
        };
        let topic = TopicProduceData {
            topic_id: self.topic.id,
            name: self.topic.name.clone(),
            partition_data: queues.iter_mut().map(data).collect(),
            ..Default::default()
        };
        let request = ProduceRequest {
            acks: Acks::All.code(),
            timeout_ms: ATTEMPT_TIMEOUT.as_millis() as i32,
            topic_data: vec![topic],
            ..Default::default()
        };
        let link = self.cluster.broker(leader)?;
        let newest = if self.topic.id.is_zero() { PRODUCE_BY_NAME } else { i16::MAX };
        link.send(&request, link.version::<ProduceRequest>(newest)?)
    }

    /// A record that exceeds the limit is sent alone: the broker may still compress it.
    fn next_batch(&self, partition: i32, queue: &Queue) -> (Bytes, usize) {
        let bytes_max = self.limits.unwrap_or_default().batch_bytes_max;
        let mut batch = OpenBatch::new(Codec::None);
        for position in queue.rest().iter().take(queue.records_max) {
            let record = self.records[*position];
            if batch.len() > 0 && batch.size() + record.size() > bytes_max {
                break;
            }
            batch.push(0, record.timestamp.unwrap_or(self.now), record);
        }
        let len = batch.len() as usize;
        let producer = self.identity.map(|(id, epoch)| (id, epoch, queue.sequence));
        (batch.close(partition, producer).batch, len)
    }

    /// The response for each of `queues`, in that order.
    fn receive(
        &mut self,
        leader: i32,
        handle: RequestHandle,
        queues: &[(i32, &mut Queue)],
    ) -> Result<Vec<PartitionProduceResponse>> {
        let response = self.cluster.broker(leader)?.receive::<ProduceRequest>(handle)?;
        let all = response.responses.into_iter().flat_map(|topic| topic.partition_responses);
        let mut all: Vec<_> = all.collect();
        all.sort_by_key(|one| one.index);
        let is_complete = all.iter().map(|one| one.index).eq(queues.iter().map(|(n, _)| *n));
        ensure!(is_complete, "the Produce response names other partitions than the request");
        Ok(all)
    }

    fn lost(&mut self, leader: i32, queues: Vec<(i32, &mut Queue)>, error: Error, was_sent: bool) {
        self.cluster.disconnect(leader);
        let error = Arc::new(error);
        for (_, queue) in queues {
            queue.is_in_doubt |= was_sent;
            self.failed(queue, &error);
        }
    }

    fn answered(&mut self, partition: i32, queue: &mut Queue, response: &PartitionProduceResponse) {
        let (code, len) = (ErrorCode(response.error_code), queue.batch_len());
        if code == ErrorCode::NONE {
            for (position, offset) in queue.rest()[..len].iter().zip(response.base_offset..) {
                let timestamp = match response.log_append_time_ms {
                    -1 => self.records[*position].timestamp.unwrap_or(self.now),
                    time => time,
                };
                self.results[*position] = Some(Ok(Stored { partition, offset, timestamp }));
            }
            (queue.batch, queue.is_in_doubt) = (None, false);
            queue.done += len;
            queue.sequence += len as i32;
            queue.records_max = queue.records_max.saturating_mul(2);
            return;
        }
        let cause = self.error(partition, code, explain(response, queue));
        if !is_about_content(code) || queue.is_in_doubt {
            queue.is_in_doubt |= may_follow_append(code);
            return self.failed(queue, &cause);
        }
        if len == 1 {
            self.results[queue.rest()[0]] = Some(Err(Undelivered { cause, may_be_stored: false }));
            queue.done += 1;
        }
        (queue.batch, queue.records_max) = (None, len.div_ceil(2));
    }

    /// Sets the partition aside if a retry may succeed and cannot duplicate records.
    fn failed(&mut self, queue: &mut Queue, error: &Arc<Error>) {
        let is_safe = self.identity.is_some() || !queue.is_in_doubt;
        let may_pass = is_retriable(error) && !is_read_only_copy(error) || is_disconnected(error);
        match is_safe && may_pass {
            true => queue.error = Some(error.clone()),
            false => self.abandon(queue, error),
        }
    }

    /// Fails the partition's remaining records.
    fn abandon(&mut self, queue: &mut Queue, cause: &Arc<Error>) {
        for (n, position) in queue.rest().iter().enumerate() {
            let may_be_stored = queue.is_in_doubt && n < queue.batch_len();
            self.results[*position] =
                Some(Err(Undelivered { cause: cause.clone(), may_be_stored }));
        }
        queue.done = queue.positions.len();
    }

    /// Looks for new leaders. Fails only if retrying is pointless.
    fn refresh(&mut self) -> Result<()> {
        match describe_topic(self.cluster, &self.topic.name, false) {
            Ok(topic) => {
                let name = &topic.name;
                ensure!(topic.id == self.topic.id, "the topic {name} was deleted and recreated");
                self.topic = topic;
                Ok(())
            }
            Err(error) if is_disconnected(&error) => self.cluster.reconnect(),
            Err(error) if error_code(&error) == Some(ErrorCode::LEADER_NOT_AVAILABLE) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn error(&self, partition: i32, code: ErrorCode, why: Option<String>) -> Arc<Error> {
        let operation = format!("produce to partition {partition} of {}", self.topic.name);
        Arc::new(BrokerError { code, operation, message: why }.into())
    }
}

fn explain(response: &PartitionProduceResponse, queue: &Queue) -> Option<String> {
    let of_record = response.record_errors.first().map(|one| &one.batch_index_error_message);
    let message = of_record.and_then(Option::as_deref).or(response.error_message.as_deref());
    let too_large = || {
        let bytes = queue.batch.as_ref().map_or(0, |(batch, _)| batch.len());
        format!("{bytes} bytes exceed max.message.bytes, or the broker's journal.file.bytes")
    };
    let is_too_large = response.error_code == ErrorCode::MESSAGE_TOO_LARGE.0;
    message.map(str::to_owned).or_else(|| is_too_large.then(too_large))
}

/// Whether a part of the rejected batch may be accepted.
fn is_about_content(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::MESSAGE_TOO_LARGE
            | ErrorCode::RECORD_LIST_TOO_LARGE
            | ErrorCode::INVALID_RECORD
            | ErrorCode::INVALID_TIMESTAMP
    )
}

/// Whether a broker can return this error for a batch that it has appended.
pub(super) fn may_follow_append(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::UNKNOWN_SERVER_ERROR
            | ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::REQUEST_TIMED_OUT
            | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND
            | ErrorCode::KAFKA_STORAGE_ERROR
            | ErrorCode::DUPLICATE_SEQUENCE_NUMBER
    )
}
