//! The consumer instances of the v2 API, which keep their positions between requests.
//!
//! An instance holds no records and no connection. One thread sends the heartbeats of all instances
//! and removes those that have been idle for five minutes.

use super::embedded::Embedded;
use super::{
    ALREADY_SUBSCRIBED, FORMAT_MISMATCH, ILLEGAL_STATE, INSTANCE_EXISTS, INSTANCE_UNKNOWN,
    INVALID_SETTING, Proxy, lock,
};
use crate::error::ApiError;
use crate::registry::Session;
use crate::request::{ApiRequest, ApiResponse};
use anyhow::{Context, Result};
use axum::http::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::consumer::{GroupMember, MemberState, TopicRecreated};
use sordini_client::error_chain;
use sordini_client::group_offsets::{committed, set};
use sordini_client::offsets;
use sordini_client::{BrokerError, Cluster};
use sordini_client::{ConsumerConfig, TopicPartition};
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

/// The most instances at a time.
const CONSUMERS_MAX: usize = 256;
/// An instance without requests for this long is removed.
const IDLE_MAX: Duration = Duration::from_secs(5 * 60);
/// The heartbeat interval.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
/// The rebalance timeout: how long a group waits for an instance that is not being polled.
const REJOIN_MS_MAX: i32 = 10_000;
/// The auto-commit interval.
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);
/// The default and the longest time that a request waits for records.
const WAIT: Duration = Duration::from_secs(1);
const WAIT_MAX: Duration = Duration::from_secs(30);
/// How often partitions are polled during that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The default and the largest size of the records in a response.
const BYTES: usize = 1 << 20;
const BYTES_MAX: usize = 2 << 20;
/// A response ends once it has this much JSON. Field names can make it far larger than its records.
const JSON_BYTES_MAX: usize = 16 << 20;
/// How long a request may wait for a coordinator.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);

/// All consumers.
pub struct Consumers(Mutex<Instances>);

impl Consumers {
    /// None yet.
    pub fn new(_: &crate::context::Context) -> Consumers {
        Consumers(Mutex::default())
    }
}

#[derive(Default)]
struct Instances {
    /// By group and name.
    all: BTreeMap<(String, String), Arc<Mutex<Consumer>>>,
    /// Whether the heartbeat thread is running.
    has_heartbeat_thread: bool,
}

/// A consumer instance.
struct Consumer {
    group: Str,
    format: Embedded,
    /// Whether `auto.offset.reset` is `earliest`.
    from_start: bool,
    commits: bool,
    wait: Duration,
    /// Its group membership, if it has subscribed to topics.
    member: Option<GroupMember>,
    topics: BTreeSet<Str>,
    /// Whether the assignment belongs to the group's current generation.
    is_assigned: bool,
    /// The assigned partitions and their positions.
    reader: sordini_client::Consumer,
    committed: Instant,
    used: Instant,
}

#[derive(Default, Deserialize)]
struct InstanceConfig {
    name: Option<String>,
    format: Option<String>,
    #[serde(rename = "auto.offset.reset")]
    reset: Option<String>,
    #[serde(rename = "auto.commit.enable")]
    commits: Option<Value>,
    #[serde(rename = "consumer.request.timeout.ms")]
    wait_ms: Option<Value>,
}

#[derive(Default, Deserialize)]
struct PartitionList {
    #[serde(default, alias = "offsets")]
    partitions: Vec<Position>,
}

#[derive(Clone, Deserialize)]
struct Position {
    topic: String,
    partition: i32,
    #[serde(default)]
    offset: i64,
}

impl Position {
    fn place(&self) -> TopicPartition {
        (Str::from(self.topic.as_str()), self.partition)
    }
}

#[derive(Deserialize)]
struct Subscription {
    topics: Option<Vec<String>>,
    topic_pattern: Option<String>,
}

/// A record as it was read.
struct FetchedRecord {
    place: TopicPartition,
    offset: i64,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

/// Handles a request.
pub async fn handle(proxy: &Arc<Proxy>, request: ApiRequest) -> Result<ApiResponse, ApiError> {
    if request.caller.name().is_some() {
        return Err(ApiError::new(403, "consumer instances need --http-token"));
    }
    let shared = proxy.clone();
    proxy.lane.run(move || route(&shared, &request, &request.segments_as_str()[1..])).await
}

fn route(proxy: &Arc<Proxy>, request: &ApiRequest, path: &[&str]) -> Result<ApiResponse, ApiError> {
    let (group, name, rest) = match path {
        [group] if request.method == Method::POST => return create(proxy, request, group),
        [group, "instances", name, rest @ ..] => (*group, *name, rest),
        _ => return Err(request.unknown()),
    };
    let id = (group.to_owned(), name.to_owned());
    let unknown = || {
        ApiError::new(
            INSTANCE_UNKNOWN,
            format!("consumer instance {name:?} not found in the group {group}"),
        )
    };
    if rest.is_empty() && request.method == Method::DELETE {
        let consumer = lock(&proxy.consumers.0).all.remove(&id).ok_or_else(unknown)?;
        super::with_cluster(&proxy.context.operator, |cluster| lock(&consumer).leave(cluster))?;
        return Ok(ApiResponse::NoContent);
    }
    let consumer = lock(&proxy.consumers.0).all.get(&id).cloned().ok_or_else(unknown)?;
    let mut consumer = lock(&consumer);
    consumer.used = Instant::now();
    let consumer = &mut *consumer;
    let places = || {
        if request.is_empty() {
            Ok(PartitionList::default())
        } else {
            request.body::<PartitionList>()
        }
    };
    match (&request.method, rest) {
        (&Method::GET, ["records"]) => return consumer.records(proxy, request),
        (&Method::POST, ["subscription"]) => consumer.subscribe(proxy, request.body()?)?,
        (&Method::GET, ["subscription"]) => {
            let topics: Vec<&str> = consumer.topics.iter().map(|topic| &**topic).collect();
            return Ok(json!({ "topics": topics }).into());
        }
        (&Method::DELETE, ["subscription"]) => {
            super::with_cluster(&proxy.context.operator, |cluster| consumer.leave(cluster))?;
            (consumer.reader, consumer.topics) = Default::default();
        }
        (&Method::POST, ["assignments"]) => {
            if consumer.member.is_some() {
                let why = "the consumer has a subscription, so its group assigns the partitions";
                return Err(ApiError::new(ILLEGAL_STATE, why));
            }
            let wanted = places()?.partitions.iter().map(Position::place).collect();
            super::with_cluster(&proxy.context.operator, |cluster| {
                consumer.begin(cluster, wanted)
            })?;
        }
        (&Method::GET, ["assignments"]) => {
            let all = consumer.reader.positions().into_keys();
            let all =
                all.map(|(topic, partition)| json!({ "topic": &*topic, "partition": partition }));
            return Ok(json!({ "partitions": all.collect::<Vec<_>>() }).into());
        }
        (&Method::POST, ["positions", target @ ..]) => {
            let wanted = places()?.partitions;
            for one in &wanted {
                if consumer.reader.position(&one.place()).is_none() {
                    let why = format!(
                        "partition {} of {} is not assigned to this consumer",
                        one.partition, one.topic
                    );
                    return Err(ApiError::new(ILLEGAL_STATE, why));
                }
            }
            let sought: BTreeMap<TopicPartition, i64> = match target {
                [] => wanted.iter().map(|one| (one.place(), one.offset)).collect(),
                [end @ ("beginning" | "end")] => {
                    let time = match *end {
                        "end" => offsets::LATEST,
                        _ => offsets::EARLIEST,
                    };
                    let places = wanted.iter().map(Position::place).collect();
                    super::with_cluster(&proxy.context.operator, |cluster| {
                        list(cluster, places, time)
                    })?
                }
                _ => return Err(request.unknown()),
            };
            sought
                .into_iter()
                .for_each(|(place, offset)| consumer.reader.assign(place, offset, None));
        }
        (&Method::POST, ["offsets"]) => {
            // The offset of the last record that was read, not of the next one.
            let given = places()?.partitions.into_iter().map(|one| (one.place(), one.offset + 1));
            let given: BTreeMap<TopicPartition, i64> = given.collect();
            let offsets = if given.is_empty() { consumer.reader.positions() } else { given };
            super::with_cluster(&proxy.context.operator, |cluster| {
                consumer.commit(cluster, &offsets)
            })?;
        }
        (&Method::GET, ["offsets"]) => {
            let wanted = places()?.partitions;
            let wanted: BTreeSet<TopicPartition> = match wanted.is_empty() {
                true => consumer.reader.positions().into_keys().collect(),
                false => wanted.iter().map(Position::place).collect(),
            };
            let known = super::with_cluster(&proxy.context.operator, |cluster| {
                committed_offsets(cluster, &consumer.group)
            })?;
            let known = known.into_iter().filter(|(place, _)| wanted.contains(place));
            let known = known.map(|((topic, partition), offset)| {
                json!({ "topic": &*topic, "partition": partition, "offset": offset,
                        "metadata": "" })
            });
            return Ok(json!({ "offsets": known.collect::<Vec<_>>() }).into());
        }
        _ => return Err(request.unknown()),
    }
    Ok(ApiResponse::NoContent)
}

fn create(proxy: &Arc<Proxy>, request: &ApiRequest, group: &str) -> Result<ApiResponse, ApiError> {
    let config: InstanceConfig =
        if request.is_empty() { InstanceConfig::default() } else { request.body()? };
    let reject = |why: String| ApiError::new(INVALID_SETTING, why);
    let format = config.format.as_deref().unwrap_or("binary");
    let format = Embedded::named(format).ok_or_else(|| {
        reject(format!("invalid format {format:?}: expected binary, json or avro"))
    })?;
    let text = |value: Option<Value>| {
        value.map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    };
    let wait = text(config.wait_ms).map(|ms| ms.parse().map(Duration::from_millis)).transpose();
    let wait =
        wait.map_err(|_| reject("consumer.request.timeout.ms must be a number".to_owned()))?;
    let from_start = match config.reset.as_deref() {
        Some("earliest") => true,
        None | Some("latest") => false,
        Some(other) => {
            return Err(reject(format!(
                "invalid auto.offset.reset {other:?}: expected earliest or latest"
            )));
        }
    };
    let now = Instant::now();
    let consumer = Consumer {
        group: Str::from(group),
        format,
        from_start,
        commits: text(config.commits).is_none_or(|commits| commits != "false"),
        wait: wait.unwrap_or(WAIT),
        member: None,
        topics: BTreeSet::new(),
        is_assigned: false,
        reader: sordini_client::Consumer::default(),
        committed: now,
        used: now,
    };
    let Instances { all, has_heartbeat_thread } = &mut *lock(&proxy.consumers.0);
    let name = config.name.unwrap_or_else(|| {
        let new = (0..).map(|n: u32| format!("rest-{}-{n}", proxy.context.monitor.local.node));
        let is_free = |name: &String| !all.contains_key(&(group.to_owned(), name.clone()));
        new.into_iter().find(is_free).expect("some number is free")
    });
    let id = (group.to_owned(), name.clone());
    if all.contains_key(&id) {
        let why = format!("consumer instance {name:?} already exists in the group {group}");
        return Err(ApiError::new(INSTANCE_EXISTS, why));
    }
    if all.len() >= CONSUMERS_MAX {
        let why =
            format!("the limit of {CONSUMERS_MAX} consumer instances is reached; DELETE some");
        return Err(ApiError::new(503, why));
    }
    if !*has_heartbeat_thread {
        let proxy = Arc::clone(proxy);
        let thread = thread::Builder::new().name("http-consumers".into());
        thread.spawn(move || heartbeat_loop(&proxy)).context("cannot start a thread")?;
        *has_heartbeat_thread = true;
    }
    all.insert(id, Arc::new(Mutex::new(consumer)));
    let host = request.header("host");
    let part = |text: &str| {
        percent_encoding::utf8_percent_encode(text, percent_encoding::NON_ALPHANUMERIC).to_string()
    };
    let base = format!("http://{host}/consumers/{}/instances/{}", part(group), part(&name));
    Ok(json!({ "instance_id": name, "base_uri": base }).into())
}

/// Sends heartbeats and removes idle instances, until none is left.
fn heartbeat_loop(proxy: &Proxy) {
    loop {
        sleep(HEARTBEAT_INTERVAL);
        let all: Vec<_> = {
            let Instances { all, has_heartbeat_thread } = &mut *lock(&proxy.consumers.0);
            if all.is_empty() {
                *has_heartbeat_thread = false;
                return;
            }
            let is_idle = |_: &_, consumer: &mut Arc<Mutex<Consumer>>| {
                consumer.try_lock().is_ok_and(|one| one.used.elapsed() > IDLE_MAX)
            };
            let idle: Vec<_> = all.extract_if(.., is_idle).map(|(_, one)| (one, true)).collect();
            let others = all.values().map(|one| (one.clone(), false));
            idle.into_iter().chain(others).collect()
        };
        for (consumer, is_idle) in all {
            // Skip an instance that is serving a request.
            let Ok(mut consumer) = consumer.try_lock() else { continue };
            let done = super::with_cluster(&proxy.context.operator, |cluster| match is_idle {
                true => consumer.leave(cluster),
                false => consumer.heartbeat(cluster),
            });
            if let Err(error) = done {
                tracing::debug!("a consumer of {}: {}", consumer.group, error.message);
            }
        }
    }
}

impl Consumer {
    fn subscribe(&mut self, proxy: &Proxy, wanted: Subscription) -> Result<(), ApiError> {
        if self.member.is_none() && !self.reader.positions().is_empty() {
            let why = "the consumer already has manually assigned partitions";
            return Err(ApiError::new(ALREADY_SUBSCRIBED, why));
        }
        let topics: BTreeSet<Str> = match (wanted.topics, wanted.topic_pattern) {
            (Some(topics), None) => topics.iter().map(|topic| Str::from(topic.as_str())).collect(),
            (None, Some(pattern)) => {
                let pattern = regex::Regex::new(&format!("^(?:{pattern})$"));
                let pattern = pattern.map_err(|error| ApiError::new(422, error.to_string()))?;
                let found = super::with_cluster(&proxy.context.operator, |cluster| {
                    cluster.metadata(None, false)
                })?
                .topics;
                let names = found.into_iter().filter_map(|topic| topic.name);
                names.filter(|name| pattern.is_match(name)).map(|name| name.detached()).collect()
            }
            _ => return Err(ApiError::new(422, "expected topics or a topic_pattern")),
        };
        super::with_cluster(&proxy.context.operator, |cluster| self.leave(cluster))?;
        let member = GroupMember::new(self.group.clone(), topics.clone(), RETRY_TIMEOUT);
        self.member = Some(member.with_rebalance_timeout_ms(REJOIN_MS_MAX));
        (self.topics, self.reader) = (topics, Default::default());
        Ok(())
    }

    /// Commits, if auto-commit is on, and leaves the group.
    fn leave(&mut self, cluster: &mut Cluster) -> Result<()> {
        let offsets = self.reader.positions();
        let committed = match self.commits && (self.is_assigned || self.member.is_none()) {
            true => self.commit(cluster, &offsets),
            false => Ok(()),
        };
        self.is_assigned = false;
        let left = self.member.take().map_or(Ok(()), |mut member| member.leave(cluster));
        committed.and(left)
    }

    fn heartbeat(&mut self, cluster: &mut Cluster) -> Result<()> {
        if let Some(member) = self.member.as_mut().filter(|_| self.is_assigned) {
            self.is_assigned = member.heartbeat(cluster)? == MemberState::Stable;
        }
        Ok(())
    }

    fn commit(
        &mut self,
        cluster: &mut Cluster,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Result<()> {
        self.committed = Instant::now();
        if offsets.is_empty() {
            return Ok(());
        }
        match self.member.as_mut().filter(|_| self.is_assigned) {
            Some(member) => {
                self.is_assigned = member.commit(cluster, offsets)? == MemberState::Stable;
                Ok(())
            }
            None => set(cluster, &self.group, offsets, RETRY_TIMEOUT),
        }
    }

    /// Assigns these partitions, at the group's committed offsets or by `auto.offset.reset`.
    fn begin(&mut self, cluster: &mut Cluster, places: BTreeSet<TopicPartition>) -> Result<()> {
        let mut known = committed_offsets(cluster, &self.group)?;
        known.retain(|place, _| places.contains(place));
        let others = places.into_iter().filter(|place| !known.contains_key(place)).collect();
        let time = if self.from_start { offsets::EARLIEST } else { offsets::LATEST };
        known.extend(list(cluster, others, time)?);
        self.reader.unassign();
        known.into_iter().for_each(|(place, offset)| self.reader.assign(place, offset, None));
        Ok(())
    }

    /// The next records.
    fn records(&mut self, proxy: &Proxy, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
        if Embedded::of(request.header("accept")).is_some_and(|format| format != self.format) {
            let why = format!(
                "the consumer's format does not match the Accept header; use {}",
                self.format.kind()
            );
            return Err(ApiError::new(FORMAT_MISMATCH, why));
        }
        let number = |name: &str| request.query.get(name)?.parse::<u64>().ok();
        let wait = number("timeout").map_or(self.wait, Duration::from_millis).min(WAIT_MAX);
        let bytes = number("max_bytes").map_or(BYTES, |bytes| bytes as usize).clamp(1, BYTES_MAX);
        let found = super::with_cluster(&proxy.context.operator, |cluster| {
            self.read(cluster, Instant::now() + wait, bytes)
        })?;
        let _one = lock(&proxy.converting);
        let (session, mut shown) = (Session::new(&proxy.schemas), String::from("["));
        let mut unread = &found[..];
        let mut failure = None;
        while let [record, rest @ ..] = unread
            && shown.len() < JSON_BYTES_MAX
        {
            match record.to_json(self.format, &session) {
                Ok(json) => shown.extend([if shown.len() > 1 { "," } else { "" }, &json]),
                Err(error) => {
                    failure = Some(error);
                    break;
                }
            }
            unread = rest;
        }
        for record in unread.iter().rev() {
            self.reader.assign(record.place.clone(), record.offset, None);
        }
        // A failure is reported once its record is the first. The record is then skipped, unless
        // the failure is the broker's and a retry can succeed.
        if let Some(error) = failure.filter(|_| unread.len() == found.len()) {
            let FetchedRecord { place: place @ (topic, partition), offset, .. } = &found[0];
            if error.status().is_client_error() {
                self.reader.assign(place.clone(), offset + 1, None);
            }
            let place = format!("offset {offset} in partition {partition} of {topic}");
            return Err(ApiError::new(error.code, format!("{place}: {}", error.message)));
        }
        Ok(ApiResponse::Kind(self.format.kind(), shown + "]"))
    }

    /// Polls until there are records or the time is up.
    fn read(
        &mut self,
        cluster: &mut Cluster,
        until: Instant,
        bytes: usize,
    ) -> Result<Vec<FetchedRecord>> {
        if self.commits && self.committed.elapsed() >= COMMIT_INTERVAL {
            let offsets = self.reader.positions();
            // Consumption continues, and the commit is retried later.
            if let Err(error) = self.commit(cluster, &offsets) {
                tracing::debug!("{}", error_chain(&error));
            }
        }
        if let Some(member) = self.member.as_mut().filter(|_| !self.is_assigned) {
            member.set_join_deadline(until);
            let Some(parts) = member.join(cluster)? else { return Ok(Vec::new()) };
            let places = parts.into_iter().flat_map(|(topic, all)| {
                all.into_iter().map(move |partition| (topic.clone(), partition))
            });
            self.begin(cluster, places.collect())?;
            self.is_assigned = true;
        }
        loop {
            let found = self.fetch(cluster, bytes)?;
            if !found.is_empty() || Instant::now() + POLL_INTERVAL >= until {
                return Ok(found);
            }
            sleep(POLL_INTERVAL);
        }
    }

    /// Fetches once from every assigned partition.
    fn fetch(&mut self, cluster: &mut Cluster, bytes: usize) -> Result<Vec<FetchedRecord>> {
        let (mut found, mut size) = (Vec::new(), 0);
        self.reader.config = ConsumerConfig::immediate(bytes as i32);
        // The pooled connection may not know the brokers that the previous one did.
        self.reader.invalidate_metadata();
        let fetched = self.reader.fetch(cluster, |record| {
            let (key, value) = (record.key.map(<[u8]>::to_vec), record.value.map(<[u8]>::to_vec));
            // 100 bytes stand for the other JSON fields.
            size += 100 + key.as_ref().map_or(0, Vec::len) + value.as_ref().map_or(0, Vec::len);
            let place = (Str::from(record.topic), record.partition);
            found.push(FetchedRecord { place, offset: record.offset, key, value });
            if size < bytes { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        if let Err(error) = fetched.and_then(|errors| self.recover(cluster, errors)) {
            // The caller gets none of these records, so they must be read again.
            for record in found.iter().rev() {
                self.reader.assign(record.place.clone(), record.offset, None);
            }
            return Err(error);
        }
        Ok(found)
    }

    /// Resets positions that are out of range, and leaves retriable errors to the next fetch.
    fn recover(
        &mut self,
        cluster: &mut Cluster,
        errors: Vec<(TopicPartition, anyhow::Error)>,
    ) -> Result<()> {
        for (place, error) in errors {
            if is_out_of_range(&error) || error.is::<TopicRecreated>() {
                let time = if self.from_start { offsets::EARLIEST } else { offsets::LATEST };
                for (place, offset) in list(cluster, BTreeSet::from([place]), time)? {
                    self.reader.assign(place, offset, None);
                }
            } else if sordini_client::is_retriable(&error) {
                tracing::debug!("{}", error_chain(&error));
            } else {
                return Err(error);
            }
        }
        Ok(())
    }
}

impl FetchedRecord {
    fn to_json(&self, format: Embedded, session: &Session<'_>) -> Result<String, ApiError> {
        let key = format.read(session, self.key.as_deref())?;
        let value = format.read(session, self.value.as_deref())?;
        let (topic, partition, offset) = (json!(&*self.place.0), self.place.1, self.offset);
        let place = format!(r#""offset":{offset},"partition":{partition},"topic":{topic}"#);
        Ok(format!(r#"{{"key":{key},{place},"value":{value}}}"#))
    }
}

fn is_out_of_range(error: &anyhow::Error) -> bool {
    let rejected = error.downcast_ref::<BrokerError>();
    rejected.is_some_and(|error| error.code == ErrorCode::OFFSET_OUT_OF_RANGE)
}

/// The leaders of these partitions.
fn leaders<'a>(
    cluster: &mut Cluster,
    places: impl Iterator<Item = &'a TopicPartition>,
) -> Result<BTreeMap<TopicPartition, i32>> {
    let topics: BTreeSet<Str> = places.map(|(topic, _)| topic.clone()).collect();
    if topics.is_empty() {
        return Ok(BTreeMap::new());
    }
    let found = cluster.metadata(Some(topics.into_iter().collect()), false)?.topics;
    let all = found.into_iter().flat_map(|topic| {
        let name = topic.name.unwrap_or_default().detached();
        topic.partitions.into_iter().map(move |p| ((name.clone(), p.partition_index), p.leader_id))
    });
    Ok(all.filter(|(_, leader)| *leader >= 0).collect())
}

/// The offsets of these partitions at a time.
fn list(
    cluster: &mut Cluster,
    places: BTreeSet<TopicPartition>,
    time: i64,
) -> Result<BTreeMap<TopicPartition, i64>> {
    let leaders = leaders(cluster, places.iter())?;
    let wanted = leaders.into_iter().filter(|(place, _)| places.contains(place));
    let wanted = wanted.map(|((topic, partition), leader)| (leader, topic, partition));
    let found = offsets::list_all(cluster, wanted.collect::<Vec<_>>(), time)?;
    let found = found.into_iter().filter(|(_, response)| response.error_code == 0);
    Ok(found
        .map(|((topic, partition), response)| ((topic.detached(), partition), response.offset))
        .collect())
}

/// A group's committed offsets.
fn committed_offsets(cluster: &mut Cluster, group: &Str) -> Result<BTreeMap<TopicPartition, i64>> {
    let mut all = committed(cluster, BTreeSet::from([group.clone()]), RETRY_TIMEOUT)?;
    let known = all.remove(group).context("the response omits the group")??;
    Ok(known.into_iter().map(|((t, p), known)| ((t.detached(), p), known.offset)).collect())
}
