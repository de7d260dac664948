//! Parses the requests to an instance, except polls.

use super::subscription::Wanted;
use crate::error::ApiError;
use crate::request::ApiRequest;
use crate::rest::ILLEGAL_STATE;
use crate::rest::embedded::{Fields, Open};
use axum::http::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use sordini_client::group_offsets::{Committed, Offsets};
use sordini_client::offsets::{EARLIEST, LATEST};
use sordini_client::time::parse_ms;
use sordini_client::{Str, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};

/// The most topics and partitions that a request may name. They bound an instance's memory.
const TOPICS_MAX: usize = 1000;
const PARTITIONS_MAX: usize = 10_000;
/// Kafka's limit.
const TOPIC_BYTES_MAX: usize = 249;
/// The longest string of the protocol. The broker's `offset.metadata.max.bytes` applies too.
const METADATA_BYTES_MAX: usize = i16::MAX as usize;

/// A request that only reads.
pub enum Query {
    Subscription,
    Assignment,
    /// The committed offsets of these partitions, or of the assigned ones if there are none.
    Offsets(BTreeSet<TopicPartition>),
}

/// A request that changes an instance or its group.
pub enum Change {
    Delete,
    Subscribe(Wanted),
    Unsubscribe,
    Assign(BTreeSet<TopicPartition>),
    /// To offsets and to timestamps.
    Seek {
        offsets: BTreeMap<TopicPartition, i64>,
        times: BTreeMap<TopicPartition, i64>,
    },
    /// To [`EARLIEST`] or [`LATEST`], in these partitions or in all if there are none.
    SeekToEnd(BTreeSet<TopicPartition>, i64),
    /// These offsets, or else all positions.
    Commit(Option<Offsets>),
}

/// A valid request.
pub enum Command {
    Query(Query),
    Change(Change),
}

#[derive(Default, Deserialize)]
struct Topics {
    topics: Option<Vec<String>>,
    topic_pattern: Option<String>,
}

impl Fields for Topics {}

#[derive(Default, Deserialize)]
struct Partitions {
    #[serde(alias = "offsets")]
    partitions: Option<Vec<Entry>>,
}

impl Fields for Partitions {
    const MAIN: &'static [&'static str] = &["partitions", "offsets"];
}

#[derive(Default, Deserialize)]
struct Seeks {
    #[serde(alias = "partitions")]
    offsets: Option<Vec<Entry>>,
    timestamps: Option<Vec<Entry>>,
}

impl Fields for Seeks {
    const MAIN: &'static [&'static str] = &["offsets", "partitions", "timestamps"];
}

#[derive(Deserialize)]
struct Entry {
    topic: String,
    partition: i32,
    offset: Option<i64>,
    timestamp: Option<String>,
    metadata: Option<String>,
}

impl Command {
    /// Parses a request. `path` follows the instance's name.
    pub fn parse(request: &ApiRequest, path: &[&str]) -> Result<Command, ApiError> {
        let partitions = || -> Result<BTreeSet<_>, ApiError> {
            let all = by_partition(open_body::<Partitions>(request)?.partitions, |_| Ok(()))?;
            Ok(all.into_keys().collect())
        };
        let change = match (&request.method, path) {
            (&Method::GET, ["subscription"]) => return Ok(Command::Query(Query::Subscription)),
            (&Method::GET, ["assignments"]) => return Ok(Command::Query(Query::Assignment)),
            (&Method::GET, ["offsets"]) => {
                return Ok(Command::Query(Query::Offsets(partitions()?)));
            }
            (&Method::DELETE, []) => Change::Delete,
            (&Method::DELETE, ["subscription"]) => Change::Unsubscribe,
            (&Method::POST, ["subscription"]) => subscription(open_body(request)?)?,
            (&Method::POST, ["assignments"]) => Change::Assign(partitions()?),
            (&Method::POST, ["positions"]) => {
                let Seeks { offsets, timestamps } = open_body(request)?;
                let offsets = by_partition(offsets, |entry| entry.offset(0))?;
                Change::Seek { offsets, times: by_partition(timestamps, Entry::time)? }
            }
            (&Method::POST, ["positions", "beginning"]) => {
                Change::SeekToEnd(partitions()?, EARLIEST)
            }
            (&Method::POST, ["positions", "end"]) => Change::SeekToEnd(partitions()?, LATEST),
            (&Method::POST, ["offsets"]) => {
                let given = open_body::<Partitions>(request)?.partitions;
                let given = given.map(|all| by_partition(Some(all), Entry::committed));
                Change::Commit(given.transpose()?)
            }
            _ => return Err(request.unknown()),
        };
        Ok(Command::Change(change))
    }
}

/// A body that may be empty or null.
pub fn body<T: DeserializeOwned + Default>(request: &ApiRequest) -> Result<T, ApiError> {
    // An entry has up to six values.
    request.limit_values(10 * PARTITIONS_MAX).map_err(|_| too_many())?;
    let given: Option<T> = if request.is_empty() { None } else { request.body()? };
    Ok(given.unwrap_or_default())
}

fn open_body<T: DeserializeOwned + Default + Fields>(request: &ApiRequest) -> Result<T, ApiError> {
    Ok(body::<Open<T>>(request)?.take(request))
}

fn subscription(given: Topics) -> Result<Change, ApiError> {
    match (given.topics, given.topic_pattern) {
        (Some(topics), None) if topics.is_empty() => Ok(Change::Unsubscribe),
        (Some(topics), None) => {
            let mut names = BTreeSet::new();
            topics.iter().try_for_each(|topic| intern(&mut names, topic).map(drop))?;
            Ok(Change::Subscribe(Wanted::Topics(names)))
        }
        (None, Some(pattern)) => Ok(Change::Subscribe(Wanted::Pattern(pattern))),
        (Some(_), Some(_)) => {
            Err(ApiError::new(ILLEGAL_STATE, "give either topics or a topic_pattern, not both"))
        }
        (None, None) => Err(ApiError::new(422, "expected topics or a topic_pattern")),
    }
}

fn by_partition<T>(
    entries: Option<Vec<Entry>>,
    read: impl Fn(&Entry) -> Result<T, ApiError>,
) -> Result<BTreeMap<TopicPartition, T>, ApiError> {
    let (mut names, mut all) = (BTreeSet::new(), BTreeMap::new());
    for entry in entries.unwrap_or_default() {
        if entry.partition < 0 {
            return Err(entry.expected("a partition of 0 or more"));
        }
        all.insert((intern(&mut names, &entry.topic)?, entry.partition), read(&entry)?);
    }
    if all.len() > PARTITIONS_MAX { Err(too_many()) } else { Ok(all) }
}

/// Checks a topic's name, and keeps one copy of it.
fn intern(names: &mut BTreeSet<Str>, name: &str) -> Result<Str, ApiError> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if !(1..=TOPIC_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_legal) {
        let rule = format!("1 to {TOPIC_BYTES_MAX} letters, digits, '.', '_' and '-'");
        return Err(ApiError::new(422, format!("invalid topic {name:?}: expected {rule}")));
    }
    let name = names.get(name).cloned().unwrap_or_else(|| name.into());
    names.insert(name.clone());
    if names.len() > TOPICS_MAX { Err(too_many()) } else { Ok(name) }
}

fn too_many() -> ApiError {
    let why = format!(
        "a request can name {TOPICS_MAX} topics and {PARTITIONS_MAX} partitions; use several \
         requests or instances, or a topic_pattern"
    );
    ApiError::new(422, why)
}

impl Entry {
    fn offset(&self, min: i64) -> Result<i64, ApiError> {
        let offset = self.offset.filter(|offset| (min..i64::MAX).contains(offset));
        offset.ok_or_else(|| self.expected(&format!("an offset of {min} or more")))
    }

    /// A number is refused: Confluent would read it as seconds, and Kafka as milliseconds.
    fn time(&self) -> Result<i64, ApiError> {
        let text = self.timestamp.as_deref().filter(|text| text.contains(':'));
        let time = text.and_then(|text| parse_ms(text).ok()).map(|ms| ms.max(0));
        time.ok_or_else(|| self.expected("a timestamp such as \"2026-11-20T18:00:00Z\""))
    }

    /// The request has the offset of the last record that was read, not of the next one.
    fn committed(&self) -> Result<Committed, ApiError> {
        let metadata = self.metadata.as_deref().unwrap_or_default();
        if metadata.len() > METADATA_BYTES_MAX {
            return Err(self.expected("metadata within offset.metadata.max.bytes"));
        }
        Ok(Committed { offset: self.offset(-1)? + 1, metadata: metadata.into() })
    }

    fn expected(&self, what: &str) -> ApiError {
        let Entry { topic, partition, .. } = self;
        ApiError::new(422, format!("partition {partition} of {topic}: expected {what}"))
    }
}
