//! Converts the records of a request, partitions them and writes them.

use super::embedded::Embedded;
use super::{PARTITION_UNKNOWN, Proxy, lock, to_api_error, with_cluster};
use crate::caller::{Caller, FORBIDDEN};
use crate::error::ApiError;
use crate::registry::Session;
use anyhow::Result;
use serde_json::value::RawValue;
use sordini_client::admin::mirror::is_read_only_copy;
use sordini_client::admin::{ConfigResource, describe_topic};
use sordini_client::producer::{Courier, Partitioner, Stored, Undelivered};
use sordini_client::{Cluster, ErrorCode, RETRY_BACKOFF, Record, Topic};
use sordini_client::{error_code, is_disconnected, is_retriable};
use sordini_core::metadata::json_keys;
use sordini_wire::primitive::Uuid;
use std::cell::{Cell, OnceCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// How long to wait for a new topic, and for a partition without a leader.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a partition is remembered as offline after its last record.
const OFFLINE_MEMORY: Duration = Duration::from_secs(60);
/// How long to wait for a topic that another node may know already.
const METADATA_LAG: Duration = Duration::from_millis(500);
/// The most bytes of a request's keys and values, which a schema's defaults can multiply.
const BYTES_MAX: usize = 32 << 20;
/// The longest error of a record; there can be one for each.
const MESSAGE_BYTES_MAX: usize = 600;

/// Confluent's code for a failure that a retry may overcome.
pub const RETRIABLE: u32 = 50003;

/// An error as the result of one record among many.
pub fn brief(error: ApiError) -> ApiError {
    ApiError { message: crate::error::shorten(error.message, MESSAGE_BYTES_MAX), ..error }
}

/// A record, ready to be written.
#[derive(Clone, Debug, Default)]
pub struct NewRecord {
    /// The partition, if the request names one.
    pub partition: Option<i32>,
    /// Milliseconds since the Unix epoch; `None` for the current time.
    pub time: Option<i64>,
    /// Its key.
    pub key: Option<Vec<u8>>,
    /// Its value.
    pub value: Option<Vec<u8>>,
    /// Its headers.
    pub headers: Vec<(String, Option<Vec<u8>>)>,
}

/// Which part of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The key.
    Key,
    /// The value.
    Value,
}

impl Part {
    /// As in field names and subjects.
    pub fn name(self) -> &'static str {
        match self {
            Part::Key => "key",
            Part::Value => "value",
        }
    }
}

/// What produce requests share.
#[derive(Default)]
pub struct Producers {
    /// Reused, since brokers remember each producer ID for a day.
    idle: Mutex<Vec<Courier>>,
    /// Rotates the partition of records without a key.
    requests: AtomicUsize,
    /// Partitions that a request has waited for in vain. If every request waited, they would
    /// occupy all threads.
    offline: Mutex<BTreeMap<(Uuid, i32), Instant>>,
}

impl Producers {
    /// Those of the topic's partitions that are still offline.
    fn still_offline(&self, topic: &Topic) -> BTreeSet<i32> {
        let mut offline = lock(&self.offline);
        let is_back =
            |index: i32| topic.partitions.get(index as usize).is_none_or(|p| p.leader >= 0);
        offline.retain(|(id, index), seen| {
            seen.elapsed() < OFFLINE_MEMORY && !(*id == topic.id && is_back(*index))
        });
        offline.keys().filter(|(id, _)| *id == topic.id).map(|(_, index)| *index).collect()
    }
}

/// One produce request.
pub struct Writer<'a> {
    proxy: &'a Proxy,
    /// Who writes.
    pub caller: &'a Caller,
    /// The topic's name.
    pub topic: &'a str,
    /// The request's use of the registry.
    pub schemas: Session<'a>,
    /// Whether the topic sorts JSON keys, once a key needs it; `None` for an unknown topic.
    sorts_keys: OnceCell<Result<Option<bool>, ApiError>>,
    bytes: Cell<usize>,
}

impl<'a> Writer<'a> {
    /// Does nothing yet.
    pub fn new(proxy: &'a Proxy, caller: &'a Caller, topic: &'a str) -> Writer<'a> {
        let (schemas, sorts_keys) = (Session::new(&proxy.schemas, caller), OnceCell::new());
        Writer { proxy, caller, topic, schemas, sorts_keys, bytes: Cell::new(0) }
    }

    /// Serializes a key or value.
    pub fn convert(
        &self,
        part: Part,
        format: Embedded,
        json: &RawValue,
        schema: Option<i32>,
    ) -> Result<Option<Vec<u8>>, ApiError> {
        if self.bytes.get() > BYTES_MAX {
            let why =
                format!("the records exceed {} MiB when encoded; send fewer", BYTES_MAX >> 20);
            return Err(ApiError::new(413, why));
        }
        let is_sorted = part == Part::Key
            && format.can_be_sorted()
            && json.get() != "null"
            && self.sorts_keys.get_or_init(|| self.ask_if_sorted()).clone()? == Some(true);
        let bytes = format.write(&self.schemas, json, schema, is_sorted)?;
        self.bytes.set(self.bytes.get() + bytes.as_ref().map_or(0, Vec::len));
        Ok(bytes)
    }

    /// Asks as the operator: the encoding must not depend on the caller's ACLs.
    fn ask_if_sorted(&self) -> Result<Option<bool>, ApiError> {
        with_cluster(&self.proxy.context.operator, |cluster| {
            match config(cluster, ConfigResource::Topic(self.topic), json_keys::KEY) {
                Ok(value) => Ok(Some(value == json_keys::SORTED)),
                Err(error) if is_unknown(&error) => Ok(None),
                Err(error) => Err(error),
            }
        })
    }

    /// The topic's metadata. It is created if the broker and the caller's ACLs allow that.
    pub fn find_topic(&self) -> Result<Topic, ApiError> {
        let (started, creates) = (Instant::now(), OnceCell::new());
        let creates_topics = || {
            let broker = ConfigResource::Broker(self.proxy.context.monitor.local.node);
            let ask = |cluster: &mut Cluster| config(cluster, broker, "auto.create.topics.enable");
            self.proxy.context.operator.with_cluster(ask).is_ok_and(|value| value == "true")
        };
        let topic = loop {
            let error = match self.caller.with_cluster(|c| describe_topic(c, self.topic, true)) {
                Ok(topic) => break topic,
                Err(error) => error,
            };
            let is_missing = is_unknown(&error) && !creates.get_or_init(creates_topics);
            let wait = if is_missing { METADATA_LAG } else { RETRY_TIMEOUT };
            if !(is_retriable(&error) || is_disconnected(&error)) || started.elapsed() >= wait {
                return Err(to_api_error(&error));
            }
            std::thread::sleep(RETRY_BACKOFF / 4);
        };
        // A node that was catching up may have learned of an old topic meanwhile.
        if self.sorts_keys.get() == Some(&Ok(None)) && self.ask_if_sorted()? != Some(false) {
            let why = format!("the topic {} changed during the request; retry", self.topic);
            return Err(ApiError::new(503, why));
        }
        Ok(topic)
    }

    /// Writes records whose partitions were checked, and returns the result of each.
    pub fn write(
        &self,
        topic: &Topic,
        records: &[&NewRecord],
    ) -> Result<Vec<Result<Stored, ApiError>>, ApiError> {
        let producers = &self.proxy.producers;
        // Records without a key share one partition, which has a leader if any has.
        let online: Vec<_> = topic.partitions.iter().filter(|p| p.leader >= 0).collect();
        let turn = producers.requests.fetch_add(1, Ordering::Relaxed);
        let shared = turn.checked_rem(online.len()).map_or(0, |n| online[n].index);
        let partitioner = Partitioner::new(topic.partitions.len());
        let headers: Vec<Vec<_>> = records
            .iter()
            .map(|r| r.headers.iter().map(|(k, v)| (k.as_bytes(), v.as_deref())).collect())
            .collect();
        let records = records.iter().zip(&headers).map(|(record, headers)| {
            let key = record.key.as_deref();
            let chosen = || key.map_or(shared, |_| partitioner.partition(key) as i32);
            let partition = Some(record.partition.unwrap_or_else(chosen));
            let (value, timestamp) = (record.value.as_deref(), record.time);
            Record { key, value, headers, partition, timestamp }
        });
        let records: Vec<Record<'_>> = records.collect();
        let offline = producers.still_offline(topic);
        let partition = |record: &Record<'_>| record.partition.expect("it was just chosen");
        let is_sent = |record: &&Record<'_>| !offline.contains(&partition(record));
        let sent: Vec<Record<'_>> = records.iter().filter(is_sent).copied().collect();
        let mut courier = lock(&producers.idle).pop().unwrap_or_default();
        let results = with_cluster(self.caller, |cluster| {
            // The client may be another than the one that found the leaders.
            cluster.nodes()?;
            courier.deliver(cluster, topic, &sent, RETRY_TIMEOUT)
        });
        lock(&producers.idle).push(courier);
        let mut results = results?.into_iter();
        let result = |record: &Record<'_>| {
            let index = partition(record);
            let result = match is_sent(&record) {
                true => match results.next().expect("each has a result") {
                    // Its partitions are not offline.
                    Err(why) if is_read_only_copy(&why.cause) => return Err(explain(&why)),
                    result => result.map_err(|why| explain(&why)),
                },
                false => {
                    let name = self.topic;
                    let why = format!("partition {index} of {name} is offline");
                    Err(ApiError::new(RETRIABLE, format!("the record was not written: {why}")))
                }
            };
            if result.as_ref().is_err_and(|error| error.code == RETRIABLE) {
                lock(&producers.offline).insert((topic.id, index), Instant::now());
            }
            result
        };
        Ok(records.iter().map(result).collect())
    }
}

/// Refuses a record for a partition that the topic does not have.
pub fn check_partition(topic: &Topic, record: &NewRecord) -> Result<(), ApiError> {
    let checked = record.partition.map_or(Ok(()), |index| topic.check_partition(index));
    checked.map_err(|error| ApiError::new(PARTITION_UNKNOWN, error.to_string()))
}

/// Whether the ACLs denied a record.
pub fn is_forbidden<T>(result: &Result<T, ApiError>) -> bool {
    result.as_ref().is_err_and(|error| error.code == FORBIDDEN)
}

fn explain(Undelivered { cause, may_be_stored }: &Undelivered) -> ApiError {
    let ApiError { code, message } = to_api_error(cause);
    let code = match error_code(cause) {
        Some(ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE) => 413,
        _ if is_unknown(cause) => code,
        _ if is_retriable(cause) || is_disconnected(cause) => RETRIABLE,
        _ => code,
    };
    let fate = if *may_be_stored { "may have been written" } else { "was not written" };
    brief(ApiError::new(code, format!("the record {fate}: {message}")))
}

fn config(cluster: &mut Cluster, resource: ConfigResource<'_>, key: &str) -> Result<String> {
    let found = resource.describe(cluster, Some(vec![key.into()]))?.pop();
    Ok(found.and_then(|config| config.value).unwrap_or_default().to_string())
}

fn is_unknown(error: &anyhow::Error) -> bool {
    error_code(error) == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
}
