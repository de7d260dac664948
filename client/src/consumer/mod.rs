//! The consumer, and membership in consumer groups.

mod assignor;
mod json;
mod member;
mod records;

pub use assignor::Assignment;
pub use member::{GroupMember, MemberState};

use crate::admin::describe_topic;
use crate::available::GRACE;
use crate::host::{Instant, sleep};
use crate::offsets::{self, Start};
use crate::{Cluster, Connection, TopicPartition, check_code, error_code};
use crate::{is_disconnected, is_retriable};
use anyhow::{Context, Error, Result, anyhow};
use sordini_wire::batch::RecordView;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use sordini_wire::primitive::{Str, Uuid};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Deref};
use std::time::Duration;

/// How long [`Consumer::poll`] retries a partition whose leader returns retriable errors.
const PARTITION_RETRY_MAX: Duration = Duration::from_secs(10);
/// Backoff between those retries, and between attempts to reconnect.
const BACKOFF: Duration = Duration::from_millis(50);
/// The last Fetch version that uses topic names instead of IDs.
const FETCH_BY_NAME: i16 = 12;

type Handler<'a> = dyn FnMut(ConsumerRecord<'_>) -> ControlFlow<()> + 'a;

/// Kafka's `isolation.level`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Isolation {
    /// All records, including those of open and aborted transactions.
    #[default]
    ReadUncommitted,
    /// Records below the last stable offset, except those of aborted transactions.
    ReadCommitted,
}

/// Options of a [`Consumer`].
#[derive(Clone, Copy, Debug)]
pub struct ConsumerConfig {
    /// Which transactional records are visible. Default: all.
    pub isolation: Isolation,
    /// `fetch.max.wait.ms`: how long a broker waits for records. Default: 500 ms.
    pub max_wait: Duration,
    /// `fetch.max.bytes`: the target size of one broker's response. Default: 16 MiB.
    pub max_bytes: i32,
    /// `max.partition.fetch.bytes`. Default: 4 MiB.
    pub partition_max_bytes: i32,
    /// The largest batch accepted after decompression. Default: 256 MiB.
    pub decompressed_max_bytes: usize,
}

impl Default for ConsumerConfig {
    fn default() -> ConsumerConfig {
        ConsumerConfig {
            isolation: Isolation::default(),
            max_wait: Duration::from_millis(500),
            max_bytes: 16 << 20,
            partition_max_bytes: 4 << 20,
            decompressed_max_bytes: 256 << 20,
        }
    }
}

impl ConsumerConfig {
    /// For reading inside a server: never waits for records, and uses little memory.
    pub fn immediate(max_bytes: i32) -> ConsumerConfig {
        ConsumerConfig {
            max_wait: Duration::ZERO,
            max_bytes,
            partition_max_bytes: max_bytes,
            decompressed_max_bytes: 64 << 20,
            ..ConsumerConfig::default()
        }
    }
}

/// A consumed record, borrowed from the response. It dereferences to its offset, timestamp, key,
/// value and headers.
#[derive(Clone, Copy, Debug)]
pub struct ConsumerRecord<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The partition.
    pub partition: i32,
    /// The record.
    pub record: &'a RecordView<'a>,
}

impl<'a> Deref for ConsumerRecord<'a> {
    type Target = RecordView<'a>;

    fn deref(&self) -> &RecordView<'a> {
        self.record
    }
}

/// The partitions that failed in one [`Consumer::fetch`].
pub type PartitionErrors = Vec<(TopicPartition, Error)>;

/// The state of an assigned partition.
#[derive(Clone, Copy, Debug, Default)]
struct Cursor {
    /// The next offset to consume.
    position: i64,
    /// Where to begin once the partition has a leader. Until then `position` means nothing.
    unresolved: Option<Start>,
    /// The offset at which consumption stops, if any.
    end: Option<i64>,
    leader: Option<i32>,
    /// The high watermark or last stable offset in the latest response.
    log_end: Option<i64>,
    /// Since when the partition has returned only retriable errors.
    failing_since: Option<Instant>,
    /// Since when disconnects have prevented a response for the partition.
    disconnected_since: Option<Instant>,
}

impl Cursor {
    fn is_active(&self) -> bool {
        self.end.is_none_or(|end| self.position < end)
    }
}

/// Reads assigned partitions from their leaders.
///
/// It holds positions but no connections or records, so each call takes a [`Cluster`]. To consume
/// in a group, assign it the partitions that a [`GroupMember`] gets.
#[derive(Debug, Default)]
pub struct Consumer {
    /// The options, which may be changed between calls.
    pub config: ConsumerConfig,
    cursors: BTreeMap<TopicPartition, Cursor>,
    topic_ids: BTreeMap<Str, Uuid>,
    has_leaders: bool,
    /// Rotates the order of partitions, so that a busy one cannot starve the others.
    rotation: usize,
    outlasts_offline: bool,
}

impl Consumer {
    /// A consumer without partitions.
    pub fn new(config: ConsumerConfig) -> Consumer {
        Consumer { config, ..Consumer::default() }
    }

    /// Assigns every partition of a topic, starting at `start`. An offline partition is read once
    /// it returns; see [`Consumer::offline`].
    pub fn assign_topic(&mut self, cluster: &mut Cluster, topic: &str, start: Start) -> Result<()> {
        let timeout = cluster.config().timeout;
        let (topic, ranges) = offsets::resolve_available(cluster, topic, &[], start, timeout)?;
        for partition in &topic.partitions {
            let id = (topic.name.clone(), partition.index);
            match ranges.found.get(&partition.index) {
                Some(range) => self.assign(id, range.start, None),
                None => self.assign_from(id, start),
            }
        }
        Ok(())
    }

    /// Assigns a partition, and resolves `start` in the first fetch for which it has a leader.
    pub fn assign_from(&mut self, partition: TopicPartition, start: Start) {
        self.has_leaders = false;
        self.cursors.insert(partition, Cursor { unresolved: Some(start), ..Cursor::default() });
    }

    /// The assigned partitions that have had no leader for some seconds, or since they were
    /// assigned. [`Consumer::poll`] reads the others meanwhile.
    pub fn offline(&self) -> BTreeSet<TopicPartition> {
        let is_offline = |cursor: &Cursor| {
            let has_lasted = cursor.failing_since.is_some_and(|since| since.elapsed() >= GRACE);
            cursor.leader.is_none() && (cursor.unresolved.is_some() || has_lasted)
        };
        self.cursors.iter().filter(|(_, c)| is_offline(c)).map(|(id, _)| id.clone()).collect()
    }

    /// Keeps offline partitions from failing [`Consumer::poll`] after the timeout, as long as any
    /// assigned partition has a leader.
    pub fn outlast_offline_partitions(&mut self) {
        self.outlasts_offline = true;
    }

    /// Assigns a partition, or moves its position. Consumption stops before `end`, if given, or
    /// with [`Isolation::ReadCommitted`] before an open transaction below `end`.
    pub fn assign(&mut self, partition: TopicPartition, position: i64, end: Option<i64>) {
        let leader = self.cursors.get(&partition).and_then(|cursor| cursor.leader);
        self.has_leaders &= leader.is_some();
        self.cursors.insert(partition, Cursor { position, end, leader, ..Cursor::default() });
    }

    /// Names the topic that the positions belong to, so that a recreated one is not read at them.
    pub fn set_topic_id(&mut self, topic: Str, id: Uuid) {
        self.topic_ids.insert(topic, id);
    }

    /// Removes all partitions.
    pub fn unassign(&mut self) {
        self.cursors.clear();
        self.topic_ids.clear();
    }

    /// The next offset of each assigned partition, unless it is not resolved yet.
    pub fn positions(&self) -> BTreeMap<TopicPartition, i64> {
        let resolved = self.cursors.iter().filter(|(_, cursor)| cursor.unresolved.is_none());
        resolved.map(|(partition, cursor)| (partition.clone(), cursor.position)).collect()
    }

    /// The next offset of a partition, if it is assigned and resolved.
    pub fn position(&self, partition: &TopicPartition) -> Option<i64> {
        self.cursors.get(partition).filter(|c| c.unresolved.is_none()).map(|c| c.position)
    }

    /// How far a partition's position is behind the end that its latest response reported.
    pub fn lag(&self, partition: &TopicPartition) -> Option<i64> {
        let cursor = self.cursors.get(partition)?;
        Some((cursor.log_end? - cursor.position).max(0))
    }

    /// Whether every assigned partition has reached the end given to [`Consumer::assign`].
    pub fn is_finished(&self) -> bool {
        !self.cursors.values().any(Cursor::is_active)
    }

    /// Makes the next fetch look up the leaders again.
    pub fn invalidate_metadata(&mut self) {
        self.has_leaders = false;
    }

    /// Fetches once from every leader and passes the records to `handler`. There may be none, so
    /// call it in a loop.
    ///
    /// Leader changes and disconnects are errors only once they outlast their timeouts.
    pub fn poll(
        &mut self,
        cluster: &mut Cluster,
        mut handler: impl FnMut(ConsumerRecord<'_>),
    ) -> Result<()> {
        self.try_poll(cluster, |record| {
            handler(record);
            ControlFlow::Continue(())
        })
    }

    /// Like [`Consumer::poll`], but `handler` can stop after a record. The next call continues
    /// with the following one.
    pub fn try_poll(
        &mut self,
        cluster: &mut Cluster,
        handler: impl FnMut(ConsumerRecord<'_>) -> ControlFlow<()>,
    ) -> Result<()> {
        match self.fetch(cluster, handler) {
            Ok(errors) if errors.is_empty() => Ok(()),
            Ok(errors) => {
                self.tolerate(errors, Instant::now(), cluster.config().timeout)?;
                sleep(BACKOFF);
                Ok(())
            }
            Err(error) if is_disconnected(&error) => self.reconnect(cluster, error),
            Err(error) => Err(error),
        }
    }

    /// Like [`Consumer::try_poll`] without retries: a disconnect is an error, and the errors of
    /// single partitions are returned for the caller to handle.
    pub fn fetch(
        &mut self,
        cluster: &mut Cluster,
        mut handler: impl FnMut(ConsumerRecord<'_>) -> ControlFlow<()>,
    ) -> Result<PartitionErrors> {
        let mut errors = if self.has_leaders { Vec::new() } else { self.find_leaders(cluster)? };
        let plan = self.plan();
        if let Err(error) = self.exchange(cluster, &plan, &mut errors, &mut handler) {
            // Unread responses would be mistaken for those of the next requests.
            plan.iter().for_each(|(leader, _)| cluster.disconnect(*leader));
            self.has_leaders = false;
            return Err(error);
        }
        self.has_leaders &= errors.is_empty();
        Ok(errors)
    }

    /// Like [`Consumer::fetch`], from one given broker, which may be a follower.
    pub fn fetch_from(
        &mut self,
        broker: &mut Connection,
        handler: impl FnMut(ConsumerRecord<'_>) -> ControlFlow<()>,
    ) -> Result<PartitionErrors> {
        let active = self.cursors.iter().filter(|(_, c)| c.is_active() && c.unresolved.is_none());
        let active: Vec<_> = active.map(|(partition, _)| partition.clone()).collect();
        self.fetch_in_order(broker, &active, handler)
    }

    /// Like [`Consumer::fetch_from`], for these partitions. The first ones fill the response.
    ///
    /// # Panics
    /// If one of them is not assigned.
    pub fn fetch_in_order(
        &mut self,
        broker: &mut Connection,
        partitions: &[TopicPartition],
        mut handler: impl FnMut(ConsumerRecord<'_>) -> ControlFlow<()>,
    ) -> Result<PartitionErrors> {
        let request = self.request(partitions);
        let response = broker.call_at(&request, version_for(broker, &request)?)?;
        let mut errors = Vec::new();
        let _ = self.deliver(response, &mut errors, &mut handler)?;
        Ok(errors)
    }

    /// Refreshes the leaders, and returns the partitions that cannot be fetched.
    fn find_leaders(&mut self, cluster: &mut Cluster) -> Result<PartitionErrors> {
        let names: BTreeSet<Str> = self.cursors.keys().map(|(name, _)| name.clone()).collect();
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let topics = cluster.metadata(Some(names.into_iter().collect()), false)?.topics;
        self.cursors.values_mut().for_each(|cursor| cursor.leader = None);
        let mut errors = Vec::new();
        for topic in topics {
            let name = topic.name.unwrap_or_default().detached();
            let id = topic.topic_id;
            let is_recreated = topic.error_code == 0
                && self.topic_ids.insert(name.clone(), id).is_some_and(|old| old != id);
            let leaders: BTreeMap<i32, i32> =
                topic.partitions.iter().map(|p| (p.partition_index, p.leader_id)).collect();
            let assigned =
                self.cursors.range_mut((name.clone(), i32::MIN)..=(name.clone(), i32::MAX));
            for (partition @ (_, index), cursor) in assigned.filter(|(_, c)| c.is_active()) {
                let code = match leaders.get(index) {
                    _ if topic.error_code != 0 => topic.error_code,
                    None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0,
                    Some(..0) => ErrorCode::LEADER_NOT_AVAILABLE.0,
                    Some(_) => 0,
                };
                let usable = match is_recreated {
                    true => Err(anyhow!(TopicRecreated(name.to_string()))),
                    false => check_code(code, None, || format!("use partition {index} of {name}")),
                };
                match usable {
                    Ok(()) => cursor.leader = leaders.get(index).copied(),
                    Err(error) => {
                        // A broker has responded, so a later disconnect gets its whole timeout.
                        cursor.disconnected_since = None;
                        errors.push((partition.clone(), error));
                    }
                }
            }
        }
        self.resolve_starts(cluster, &mut errors);
        self.has_leaders = true;
        Ok(errors)
    }

    /// Finds the positions of unresolved partitions that have a leader.
    fn resolve_starts(&mut self, cluster: &mut Cluster, errors: &mut PartitionErrors) {
        for (partition @ (name, index), cursor) in &mut self.cursors {
            let (Some(start), Some(leader)) = (cursor.unresolved, cursor.leader) else { continue };
            let topic = describe_topic(cluster, name, false);
            match topic.and_then(|topic| offsets::resolve(cluster, &topic, &[*index], start)) {
                Ok(ranges) => (cursor.position, cursor.unresolved) = (ranges[index].start, None),
                Err(error) => {
                    cluster.disconnect(leader);
                    cursor.leader = None;
                    errors.push((partition.clone(), error));
                }
            }
        }
    }

    /// The partitions to fetch from each leader, in the order in which records are delivered.
    fn plan(&mut self) -> Vec<(i32, Vec<TopicPartition>)> {
        let mut active: Vec<_> = self.cursors.iter().filter(|(_, c)| c.is_active()).collect();
        // Partitions with an end cannot starve others for long, and keep their order.
        if active.iter().any(|(_, cursor)| cursor.end.is_none()) {
            let first = self.rotation % active.len();
            active.rotate_left(first);
            self.rotation = first + 1;
        }
        let mut plan: Vec<(i32, Vec<TopicPartition>)> = Vec::new();
        for (partition, cursor) in active {
            let Some(leader) = cursor.leader else { continue };
            match plan.iter_mut().find(|(node, _)| *node == leader) {
                Some((_, partitions)) => partitions.push(partition.clone()),
                None => plan.push((leader, vec![partition.clone()])),
            }
        }
        plan
    }

    /// Sends all requests before reading any response, so that the leaders wait concurrently.
    fn exchange(
        &mut self,
        cluster: &mut Cluster,
        plan: &[(i32, Vec<TopicPartition>)],
        errors: &mut PartitionErrors,
        handler: &mut Handler<'_>,
    ) -> Result<()> {
        let mut in_flight = Vec::with_capacity(plan.len());
        for (leader, partitions) in plan {
            let request = self.request(partitions);
            let broker = cluster.broker(*leader)?;
            let version = version_for(broker, &request)?;
            in_flight.push((*leader, broker.send(&request, version)?));
        }
        let mut flow = ControlFlow::Continue(());
        for (leader, handle) in in_flight {
            let response = cluster.broker(leader)?.receive::<FetchRequest>(handle)?;
            if flow.is_continue() {
                flow = self.deliver(response, errors, handler)?;
            }
        }
        Ok(())
    }

    fn request(&self, partitions: &[TopicPartition]) -> FetchRequest {
        let topics = partitions.chunk_by(|a, b| a.0 == b.0).map(|same_topic| {
            let name = &same_topic[0].0;
            let partitions = same_topic.iter().map(|partition| FetchPartition {
                partition: partition.1,
                fetch_offset: self.cursors[partition].position,
                partition_max_bytes: self.config.partition_max_bytes,
                ..Default::default()
            });
            FetchTopic {
                topic: name.clone(),
                topic_id: self.topic_ids.get(name).copied().unwrap_or_default(),
                partitions: partitions.collect(),
                ..Default::default()
            }
        });
        FetchRequest {
            max_wait_ms: self.config.max_wait.as_millis().try_into().unwrap_or(i32::MAX),
            min_bytes: 1,
            max_bytes: self.config.max_bytes,
            isolation_level: i8::from(self.config.isolation == Isolation::ReadCommitted),
            topics: topics.collect(),
            ..Default::default()
        }
    }

    fn deliver(
        &mut self,
        response: FetchResponse,
        errors: &mut PartitionErrors,
        handler: &mut Handler<'_>,
    ) -> Result<ControlFlow<()>> {
        check_code(response.error_code, None, || "fetch records".into())?;
        let is_committed = self.config.isolation == Isolation::ReadCommitted;
        for topic in response.responses {
            let by_id = || self.topic_ids.iter().find(|(_, id)| **id == topic.topic_id);
            let name = match topic.topic.is_empty() {
                true => by_id().context("the Fetch response has an unknown topic ID")?.0.clone(),
                false => topic.topic.detached(),
            };
            for data in topic.partitions {
                let index = data.partition_index;
                let partition = (name.clone(), index);
                let cursor = self.cursors.get_mut(&partition).with_context(|| {
                    format!("the Fetch response has the unrequested partition {index} of {name}")
                })?;
                let at = cursor.position;
                let operation = || format!("fetch from partition {index} of {name} at offset {at}");
                if let Err(error) = check_code(data.error_code, None, operation) {
                    errors.push((partition, error));
                    continue;
                }
                (cursor.failing_since, cursor.disconnected_since) = (None, None);
                let log_end =
                    if is_committed { data.last_stable_offset } else { data.high_watermark };
                cursor.log_end = Some(log_end);
                // An open transaction may stay undecided for a long time. But a new leader's last
                // stable offset means nothing until its high watermark has caught up.
                if is_committed && cursor.end.is_some_and(|end| end <= data.high_watermark) {
                    cursor.end = cursor.end.map(|end| end.min(log_end));
                }
                let limit = self.config.decompressed_max_bytes;
                let flow = records::deliver((&name, index), data, cursor, limit, handler);
                let flow = flow.with_context(|| {
                    format!("partition {index} of {name}, offset {}", cursor.position)
                })?;
                if flow.is_break() {
                    return Ok(flow);
                }
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Returns the first error that is not retriable or has lasted too long.
    fn tolerate(&mut self, errors: PartitionErrors, now: Instant, timeout: Duration) -> Result<()> {
        let outlasts = self.outlasts_offline && self.cursors.values().any(|c| c.leader.is_some());
        for (partition, error) in errors {
            let cursor = self.cursors.get_mut(&partition).expect("it was fetched");
            let limit = match (cursor.leader, error_code(&error)) {
                _ if !is_retriable(&error) && !is_disconnected(&error) => return Err(error),
                // The metadata confirms that the topic was deleted.
                (None, Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)) => return Err(error),
                (None, _) if outlasts => Duration::MAX,
                (None, _) => timeout,
                (Some(_), _) => PARTITION_RETRY_MAX,
            };
            if now - *cursor.failing_since.get_or_insert(now) >= limit {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Reconnects after `error`, retrying until the cluster's timeout.
    ///
    /// The timeout counts from a partition's last response: a broker that finds a corrupt batch
    /// while sending closes the connection, and could otherwise do so forever.
    pub fn reconnect(&mut self, cluster: &mut Cluster, mut error: Error) -> Result<()> {
        let (now, timeout) = (Instant::now(), cluster.config().timeout);
        let active = self.cursors.values_mut().filter(|cursor| cursor.is_active());
        let since = active.map(|c| *c.disconnected_since.get_or_insert(now)).min().unwrap_or(now);
        self.has_leaders = false;
        let mut is_reported = false;
        while since.elapsed() < timeout {
            sleep(BACKOFF);
            if cluster.is_cancelled() {
                return Ok(());
            }
            match cluster.reconnect() {
                Ok(()) => {
                    // Errors from now on are unrelated to those before the outage.
                    self.cursors.values_mut().for_each(|cursor| cursor.failing_since = None);
                    return Ok(());
                }
                Err(next) if is_disconnected(&next) => error = next,
                Err(next) => return Err(next),
            }
            if !std::mem::replace(&mut is_reported, true) {
                (cluster.config().on_retry)(&error, timeout);
            }
        }
        Err(error.context(format!("gave up after {} s", timeout.as_secs())))
    }
}

/// The newest version that can name the request's topics.
fn version_for(broker: &Connection, request: &FetchRequest) -> Result<i16> {
    let has_ids = request.topics.iter().all(|topic| !topic.topic_id.is_zero());
    broker.version::<FetchRequest>(if has_ids { i16::MAX } else { FETCH_BY_NAME })
}

/// A topic was deleted and created again, so positions in it are meaningless. Reported once.
#[derive(Clone, Debug)]
pub struct TopicRecreated(String);

impl std::fmt::Display for TopicRecreated {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "the topic {} was deleted and created again while it was read; start over",
            self.0
        )
    }
}

impl std::error::Error for TopicRecreated {}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_wire::batch::BatchBuilder;
    use sordini_wire::codec::Codec;
    use sordini_wire::message::fetch::{FetchableTopicResponse, PartitionData};

    fn consumer(position: i64, end: Option<i64>) -> Consumer {
        let mut consumer = Consumer::default();
        consumer.assign(("orders".into(), 0), position, end);
        consumer.cursors.values_mut().for_each(|cursor| cursor.leader = Some(0));
        consumer
    }

    fn response(data: PartitionData) -> FetchResponse {
        let (topic, partitions) = ("orders".into(), vec![data]);
        let responses = vec![FetchableTopicResponse { topic, partitions, ..Default::default() }];
        FetchResponse { responses, ..FetchResponse::default() }
    }

    #[test]
    fn a_retriable_error_is_returned_only_if_it_persists() {
        let mut consumer = consumer(604, Some(3000));
        let mut receive = |code: ErrorCode, now| {
            let data = PartitionData { error_code: code.0, ..PartitionData::default() };
            let mut errors = Vec::new();
            let _ = consumer.deliver(response(data), &mut errors, &mut |_| unreachable!())?;
            consumer.tolerate(errors, now, Duration::MAX)
        };
        let (start, failed) = (Instant::now(), ErrorCode::KAFKA_STORAGE_ERROR);
        receive(failed, start).unwrap();
        receive(ErrorCode::NONE, start).unwrap();
        receive(failed, start + PARTITION_RETRY_MAX).expect("a success resets the timer");
        let error = receive(failed, start + 2 * PARTITION_RETRY_MAX).unwrap_err().to_string();
        assert!(error.contains("partition 0 of orders at offset 604"), "{error}");
    }

    #[test]
    fn a_handler_can_stop_inside_a_batch_and_resume() {
        for codec in [Codec::None, Codec::Zstd] {
            let mut batch = BatchBuilder::new(codec);
            (0..6).for_each(|_| batch.push(0, None, Some(b"v"), &[]));
            let records = Some(batch.build().into());
            let data = PartitionData { records, high_watermark: 6, ..Default::default() };
            let mut consumer = consumer(1, Some(5));
            let mut seen = Vec::new();
            for position in [3, 5] {
                let mut handler = |record: ConsumerRecord<'_>| {
                    seen.push(record.offset);
                    if record.offset == 2 {
                        ControlFlow::Break(())
                    } else {
                        ControlFlow::Continue(())
                    }
                };
                let _ =
                    consumer.deliver(response(data.clone()), &mut vec![], &mut handler).unwrap();
                assert_eq!(consumer.position(&("orders".into(), 0)), Some(position));
            }
            assert_eq!((seen, consumer.is_finished()), (vec![1, 2, 3, 4], true));
        }
    }

    #[test]
    fn only_an_open_transaction_ends_a_committed_read_early() {
        for (high_watermark, is_finished) in [(40, false), (100, true)] {
            let mut consumer = consumer(40, Some(100));
            consumer.config.isolation = Isolation::ReadCommitted;
            let data =
                PartitionData { high_watermark, last_stable_offset: 40, ..Default::default() };
            let _ = consumer.deliver(response(data), &mut vec![], &mut |_| unreachable!()).unwrap();
            assert_eq!(consumer.is_finished(), is_finished);
        }
    }

    #[test]
    fn partitions_without_an_end_take_turns_to_be_first() {
        let mut consumer = consumer(0, None);
        consumer.assign(("orders".into(), 1), 0, None);
        consumer.cursors.values_mut().for_each(|cursor| cursor.leader = Some(0));
        assert_eq!([(); 3].map(|()| consumer.plan()[0].1[0].1), [0, 1, 0]);
    }
}
