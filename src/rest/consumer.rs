//! Consumers that are remembered between requests: whoever has no client asks for the next records,
//! and what he has read is kept here.
//!
//! A consumer keeps no records and no connection. One thread says for all of them that they are
//! alive, and lets those go that nobody has asked for five minutes.

use super::embedded::Embedded;
use super::{
    ALREADY_SUBSCRIBED, FORMAT_MISMATCH, ILLEGAL_STATE, INSTANCE_EXISTS, INSTANCE_UNKNOWN,
    INVALID_SETTING, Proxy, lock,
};
use crate::http::refused::Refused;
use crate::http::request::{Answer, Asked};
use crate::output::story;
use crate::schemas::Session;
use anyhow::{Context, Result};
use axum::http::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::ConsumerConfig;
use sordini_client::consumer::{GroupMember, MemberState, TopicRecreated};
use sordini_client::group_offsets::{committed, set};
use sordini_client::offsets;
use sordini_client::{BrokerError, Cluster};
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

/// Consumers at a time.
const CONSUMERS_MAX: usize = 256;
/// One that nobody has asked for so long is gone.
const IDLE_MAX: Duration = Duration::from_secs(5 * 60);
/// How often they say that they are alive.
const BEAT_EVERY: Duration = Duration::from_secs(3);
/// How long a group waits for one that nobody asks.
const REJOIN_MS_MAX: i32 = 10_000;
/// How often what was read is committed.
const COMMIT_EVERY: Duration = Duration::from_secs(5);
/// How long an answer waits for records, unless it is told otherwise, and at the most.
const WAIT: Duration = Duration::from_secs(1);
const WAIT_MAX: Duration = Duration::from_secs(30);
/// How often it looks meanwhile.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// Bytes of the records of an answer, unless it is told otherwise, and at the most.
const BYTES: usize = 1 << 20;
const BYTES_MAX: usize = 2 << 20;
/// A response ends once it has this much JSON. Field names can make it far larger than its records.
const JSON_BYTES_MAX: usize = 16 << 20;
/// How long a request may wait for a coordinator.
const PATIENCE: Duration = Duration::from_secs(10);

/// A partition of a topic.
type Place = (Str, i32);

/// All consumers.
#[derive(Default)]
pub struct Consumers(Mutex<Book>);

#[derive(Default)]
struct Book {
    /// By group and name.
    all: BTreeMap<(String, String), Arc<Mutex<Consumer>>>,
    /// Whether a thread looks after them.
    is_kept: bool,
}

/// See the module.
struct Consumer {
    group: Str,
    format: Embedded,
    /// Where it begins where its group has committed nothing: the first record, or behind the last.
    from_start: bool,
    commits: bool,
    wait: Duration,
    /// Whom the group knows, if it gives out the partitions.
    member: Option<GroupMember>,
    topics: BTreeSet<Str>,
    /// Whether the cursors are what the group has given out.
    is_in: bool,
    /// The assigned partitions and their positions.
    reader: sordini_client::Consumer,
    committed: Instant,
    used: Instant,
}

#[derive(Default, Deserialize)]
struct Wish {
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
struct Places {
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
    fn place(&self) -> Place {
        (Str::from(self.topic.as_str()), self.partition)
    }
}

#[derive(Deserialize)]
struct Subscription {
    topics: Option<Vec<String>>,
    topic_pattern: Option<String>,
}

/// A record as it was read.
struct Found {
    place: Place,
    offset: i64,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

/// Answers a request.
pub fn answer(proxy: &Arc<Proxy>, asked: &Asked, path: &[&str]) -> Result<Answer, Refused> {
    let (group, name, rest) = match path {
        [group] if asked.method == Method::POST => return create(proxy, asked, group),
        [group, "instances", name, rest @ ..] => (*group, *name, rest),
        _ => return Err(asked.unknown()),
    };
    let id = (group.to_owned(), name.to_owned());
    let unknown = || Refused::new(INSTANCE_UNKNOWN, format!("{group} has no consumer {name:?}"));
    if rest.is_empty() && asked.method == Method::DELETE {
        let consumer = lock(&proxy.consumers.0).all.remove(&id).ok_or_else(unknown)?;
        proxy.ask(|cluster| lock(&consumer).leave(cluster))?;
        return Ok(Answer::Nothing);
    }
    let consumer = lock(&proxy.consumers.0).all.get(&id).cloned().ok_or_else(unknown)?;
    let mut consumer = lock(&consumer);
    consumer.used = Instant::now();
    let consumer = &mut *consumer;
    let places = || if asked.is_empty() { Ok(Places::default()) } else { asked.body::<Places>() };
    match (&asked.method, rest) {
        (&Method::GET, ["records"]) => return consumer.records(proxy, asked),
        (&Method::POST, ["subscription"]) => consumer.subscribe(proxy, asked.body()?)?,
        (&Method::GET, ["subscription"]) => {
            let topics: Vec<&str> = consumer.topics.iter().map(|topic| &**topic).collect();
            return Ok(json!({ "topics": topics }).into());
        }
        (&Method::DELETE, ["subscription"]) => {
            proxy.ask(|cluster| consumer.leave(cluster))?;
            (consumer.reader, consumer.topics) = Default::default();
        }
        (&Method::POST, ["assignments"]) => {
            if consumer.member.is_some() {
                let why = "it has subscribed to topics: its group gives it partitions";
                return Err(Refused::new(ILLEGAL_STATE, why));
            }
            let wanted = places()?.partitions.iter().map(Position::place).collect();
            proxy.ask(|cluster| consumer.begin(cluster, wanted))?;
        }
        (&Method::GET, ["assignments"]) => {
            let all = consumer.reader.positions().into_keys();
            let all =
                all.map(|(topic, partition)| json!({ "topic": &*topic, "partition": partition }));
            return Ok(json!({ "partitions": all.collect::<Vec<_>>() }).into());
        }
        (&Method::POST, ["positions", whither @ ..]) => {
            let wanted = places()?.partitions;
            for one in &wanted {
                if consumer.reader.position(&one.place()).is_none() {
                    let why =
                        format!("partition {} of {} is not its own", one.partition, one.topic);
                    return Err(Refused::new(ILLEGAL_STATE, why));
                }
            }
            let sought: BTreeMap<Place, i64> = match whither {
                [] => wanted.iter().map(|one| (one.place(), one.offset)).collect(),
                [end @ ("beginning" | "end")] => {
                    let time = match *end {
                        "end" => offsets::LATEST,
                        _ => offsets::EARLIEST,
                    };
                    let places = wanted.iter().map(Position::place).collect();
                    proxy.ask(|cluster| list(cluster, places, time))?
                }
                _ => return Err(asked.unknown()),
            };
            sought
                .into_iter()
                .for_each(|(place, offset)| consumer.reader.assign(place, offset, None));
        }
        (&Method::POST, ["offsets"]) => {
            // The offset of the last record that was read, not of the next one.
            let said = places()?.partitions.into_iter().map(|one| (one.place(), one.offset + 1));
            let said: BTreeMap<Place, i64> = said.collect();
            let offsets = if said.is_empty() { consumer.reader.positions() } else { said };
            proxy.ask(|cluster| consumer.commit(cluster, &offsets))?;
        }
        (&Method::GET, ["offsets"]) => {
            let wanted = places()?.partitions;
            let wanted: BTreeSet<Place> = match wanted.is_empty() {
                true => consumer.reader.positions().into_keys().collect(),
                false => wanted.iter().map(Position::place).collect(),
            };
            let known = proxy.ask(|cluster| of_group(cluster, &consumer.group))?;
            let known = known.into_iter().filter(|(place, _)| wanted.contains(place));
            let known = known.map(|((topic, partition), offset)| {
                json!({ "topic": &*topic, "partition": partition, "offset": offset,
                        "metadata": "" })
            });
            return Ok(json!({ "offsets": known.collect::<Vec<_>>() }).into());
        }
        _ => return Err(asked.unknown()),
    }
    Ok(Answer::Nothing)
}

fn create(proxy: &Arc<Proxy>, asked: &Asked, group: &str) -> Result<Answer, Refused> {
    let wish: Wish = if asked.is_empty() { Wish::default() } else { asked.body()? };
    let refuse = |why: String| Refused::new(INVALID_SETTING, why);
    let format = wish.format.as_deref().unwrap_or("binary");
    let format = Embedded::named(format)
        .ok_or_else(|| refuse(format!("the format is binary, json or avro, not {format:?}")))?;
    let text = |value: Option<Value>| {
        value.map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    };
    let wait = text(wish.wait_ms).map(|ms| ms.parse().map(Duration::from_millis)).transpose();
    let wait = wait.map_err(|_| refuse("consumer.request.timeout.ms is a number".to_owned()))?;
    let from_start = match wish.reset.as_deref() {
        Some("earliest") => true,
        None | Some("latest") => false,
        Some(other) => {
            return Err(refuse(format!("auto.offset.reset is earliest or latest, not {other:?}")));
        }
    };
    let now = Instant::now();
    let consumer = Consumer {
        group: Str::from(group),
        format,
        from_start,
        commits: text(wish.commits).is_none_or(|commits| commits != "false"),
        wait: wait.unwrap_or(WAIT),
        member: None,
        topics: BTreeSet::new(),
        is_in: false,
        reader: sordini_client::Consumer::default(),
        committed: now,
        used: now,
    };
    let Book { all, is_kept } = &mut *lock(&proxy.consumers.0);
    let name = wish.name.unwrap_or_else(|| {
        let new = (0..).map(|n: u32| format!("rest-{}-{n}", proxy.own.node));
        let is_free = |name: &String| !all.contains_key(&(group.to_owned(), name.clone()));
        new.into_iter().find(is_free).expect("some number is free")
    });
    let id = (group.to_owned(), name.clone());
    if all.contains_key(&id) {
        let why = format!("{group} has a consumer {name:?} already");
        return Err(Refused::new(INSTANCE_EXISTS, why));
    }
    if all.len() >= CONSUMERS_MAX {
        let why = format!("there are {CONSUMERS_MAX} consumers already: DELETE some");
        return Err(Refused::new(503, why));
    }
    if !*is_kept {
        let proxy = Arc::clone(proxy);
        let keeper = thread::Builder::new().name("http-consumers".into());
        keeper.spawn(move || keep(&proxy)).context("cannot begin a thread")?;
        *is_kept = true;
    }
    all.insert(id, Arc::new(Mutex::new(consumer)));
    let host = asked.header("host");
    let part = |text: &str| {
        percent_encoding::utf8_percent_encode(text, percent_encoding::NON_ALPHANUMERIC).to_string()
    };
    let base = format!("http://{host}/consumers/{}/instances/{}", part(group), part(&name));
    Ok(json!({ "instance_id": name, "base_uri": base }).into())
}

/// Says that consumers are alive, and lets go those that nobody asks, until there are none.
fn keep(proxy: &Proxy) {
    loop {
        sleep(BEAT_EVERY);
        let all: Vec<_> = {
            let Book { all, is_kept } = &mut *lock(&proxy.consumers.0);
            if all.is_empty() {
                *is_kept = false;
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
            // One that is being asked speaks for itself.
            let Ok(mut consumer) = consumer.try_lock() else { continue };
            let done = proxy.ask(|cluster| match is_idle {
                true => consumer.leave(cluster),
                false => consumer.beat(cluster),
            });
            if let Err(refused) = done {
                tracing::debug!("a consumer of {}: {}", consumer.group, refused.message);
            }
        }
    }
}

impl Consumer {
    fn subscribe(&mut self, proxy: &Proxy, wanted: Subscription) -> Result<(), Refused> {
        if self.member.is_none() && !self.reader.positions().is_empty() {
            let why = "it has partitions of its own choice already";
            return Err(Refused::new(ALREADY_SUBSCRIBED, why));
        }
        let topics: BTreeSet<Str> = match (wanted.topics, wanted.topic_pattern) {
            (Some(topics), None) => topics.iter().map(|topic| Str::from(topic.as_str())).collect(),
            (None, Some(pattern)) => {
                let pattern = regex::Regex::new(&format!("^(?:{pattern})$"));
                let pattern = pattern.map_err(|error| Refused::new(422, error.to_string()))?;
                let found = proxy.ask(|cluster| cluster.metadata(None, false))?.topics;
                let names = found.into_iter().filter_map(|topic| topic.name);
                names.filter(|name| pattern.is_match(name)).map(|name| name.detached()).collect()
            }
            _ => return Err(Refused::new(422, "expected topics or a topic_pattern")),
        };
        proxy.ask(|cluster| self.leave(cluster))?;
        let member = GroupMember::new(self.group.clone(), topics.clone(), PATIENCE);
        self.member = Some(member.with_rebalance_timeout_ms(REJOIN_MS_MAX));
        (self.topics, self.reader) = (topics, Default::default());
        Ok(())
    }

    /// Leaves its group, with everything committed that was read.
    fn leave(&mut self, cluster: &mut Cluster) -> Result<()> {
        let offsets = self.reader.positions();
        let committed = match self.commits && (self.is_in || self.member.is_none()) {
            true => self.commit(cluster, &offsets),
            false => Ok(()),
        };
        self.is_in = false;
        let left = self.member.take().map_or(Ok(()), |mut member| member.leave(cluster));
        committed.and(left)
    }

    fn beat(&mut self, cluster: &mut Cluster) -> Result<()> {
        if let Some(member) = self.member.as_mut().filter(|_| self.is_in) {
            self.is_in = member.heartbeat(cluster)? == MemberState::Stable;
        }
        Ok(())
    }

    fn commit(&mut self, cluster: &mut Cluster, offsets: &BTreeMap<Place, i64>) -> Result<()> {
        self.committed = Instant::now();
        if offsets.is_empty() {
            return Ok(());
        }
        match self.member.as_mut().filter(|_| self.is_in) {
            Some(member) => {
                self.is_in = member.commit(cluster, offsets)? == MemberState::Stable;
                Ok(())
            }
            None => set(cluster, &self.group, offsets, PATIENCE),
        }
    }

    /// Assigns these partitions, at the group's committed offsets or by `auto.offset.reset`.
    fn begin(&mut self, cluster: &mut Cluster, places: BTreeSet<Place>) -> Result<()> {
        let mut known = of_group(cluster, &self.group)?;
        known.retain(|place, _| places.contains(place));
        let others = places.into_iter().filter(|place| !known.contains_key(place)).collect();
        let time = if self.from_start { offsets::EARLIEST } else { offsets::LATEST };
        known.extend(list(cluster, others, time)?);
        self.reader.unassign();
        known.into_iter().for_each(|(place, offset)| self.reader.assign(place, offset, None));
        Ok(())
    }

    /// The next records.
    fn records(&mut self, proxy: &Proxy, asked: &Asked) -> Result<Answer, Refused> {
        if Embedded::of(asked.header("accept")).is_some_and(|format| format != self.format) {
            let why = format!("its records are {}", self.format.kind());
            return Err(Refused::new(FORMAT_MISMATCH, why));
        }
        let number = |name: &str| asked.query.get(name)?.parse::<u64>().ok();
        let wait = number("timeout").map_or(self.wait, Duration::from_millis).min(WAIT_MAX);
        let bytes = number("max_bytes").map_or(BYTES, |bytes| bytes as usize).clamp(1, BYTES_MAX);
        let found = proxy.ask(|cluster| self.read(cluster, Instant::now() + wait, bytes))?;
        let _one = lock(&proxy.converting);
        let (session, mut shown) = (Session::new(&proxy.schemas), String::from("["));
        let mut unread = &found[..];
        let mut failure = None;
        while let [record, rest @ ..] = unread
            && shown.len() < JSON_BYTES_MAX
        {
            match record.to_json(self.format, &session) {
                Ok(json) => shown.extend([if shown.len() > 1 { "," } else { "" }, &json]),
                Err(refused) => {
                    failure = Some(refused);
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
        if let Some(refused) = failure.filter(|_| unread.len() == found.len()) {
            let Found { place: place @ (topic, partition), offset, .. } = &found[0];
            if refused.status().is_client_error() {
                self.reader.assign(place.clone(), offset + 1, None);
            }
            let place = format!("offset {offset} in partition {partition} of {topic}");
            return Err(Refused::new(refused.code, format!("{place}: {}", refused.message)));
        }
        Ok(Answer::Kind(self.format.kind(), shown + "]"))
    }

    /// Reads until there is something, or the time is up.
    fn read(&mut self, cluster: &mut Cluster, until: Instant, bytes: usize) -> Result<Vec<Found>> {
        if self.commits && self.committed.elapsed() >= COMMIT_EVERY {
            let offsets = self.reader.positions();
            // It is tried again, and whoever reads can go on.
            if let Err(error) = self.commit(cluster, &offsets) {
                tracing::debug!("{}", story(&error));
            }
        }
        if let Some(member) = self.member.as_mut().filter(|_| !self.is_in) {
            member.set_join_deadline(until);
            let Some(parts) = member.join(cluster)? else { return Ok(Vec::new()) };
            let places = parts.into_iter().flat_map(|(topic, all)| {
                all.into_iter().map(move |partition| (topic.clone(), partition))
            });
            self.begin(cluster, places.collect())?;
            self.is_in = true;
        }
        loop {
            let found = self.sweep(cluster, bytes)?;
            if !found.is_empty() || Instant::now() + LOOK_EVERY >= until {
                return Ok(found);
            }
            sleep(LOOK_EVERY);
        }
    }

    /// Looks into each partition once.
    fn sweep(&mut self, cluster: &mut Cluster, bytes: usize) -> Result<Vec<Found>> {
        let (mut found, mut size) = (Vec::new(), 0);
        self.reader.config = ConsumerConfig::immediate(bytes as i32);
        // The pooled connection may not know the brokers that the previous one did.
        self.reader.invalidate_metadata();
        let fetched = self.reader.fetch(cluster, |record| {
            let (key, value) = (record.key.map(<[u8]>::to_vec), record.value.map(<[u8]>::to_vec));
            // 100 bytes stand for the other JSON fields.
            size += 100 + key.as_ref().map_or(0, Vec::len) + value.as_ref().map_or(0, Vec::len);
            let place = (Str::from(record.topic), record.partition);
            found.push(Found { place, offset: record.offset, key, value });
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
        errors: Vec<(Place, anyhow::Error)>,
    ) -> Result<()> {
        for (place, error) in errors {
            if is_outside(&error) || error.is::<TopicRecreated>() {
                let time = if self.from_start { offsets::EARLIEST } else { offsets::LATEST };
                for (place, offset) in list(cluster, BTreeSet::from([place]), time)? {
                    self.reader.assign(place, offset, None);
                }
            } else if sordini_client::is_retriable(&error) {
                tracing::debug!("{}", story(&error));
            } else {
                return Err(error);
            }
        }
        Ok(())
    }
}

impl Found {
    fn to_json(&self, format: Embedded, session: &Session<'_>) -> Result<String, Refused> {
        let key = format.read(session, self.key.as_deref())?;
        let value = format.read(session, self.value.as_deref())?;
        let (topic, partition, offset) = (json!(&*self.place.0), self.place.1, self.offset);
        let place = format!(r#""offset":{offset},"partition":{partition},"topic":{topic}"#);
        Ok(format!(r#"{{"key":{key},{place},"value":{value}}}"#))
    }
}

fn is_outside(error: &anyhow::Error) -> bool {
    let refusal = error.downcast_ref::<BrokerError>();
    refusal.is_some_and(|refusal| refusal.code == ErrorCode::OFFSET_OUT_OF_RANGE)
}

/// Who leads these partitions.
fn leaders<'a>(
    cluster: &mut Cluster,
    places: impl Iterator<Item = &'a Place>,
) -> Result<BTreeMap<Place, i32>> {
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
fn list(cluster: &mut Cluster, places: BTreeSet<Place>, time: i64) -> Result<BTreeMap<Place, i64>> {
    let leaders = leaders(cluster, places.iter())?;
    let wanted = leaders.into_iter().filter(|(place, _)| places.contains(place));
    let wanted = wanted.map(|((topic, partition), leader)| (leader, topic, partition));
    let found = offsets::list_all(cluster, wanted.collect::<Vec<_>>(), time)?;
    let found = found.into_iter().filter(|(_, answer)| answer.error_code == 0);
    Ok(found
        .map(|((topic, partition), answer)| ((topic.detached(), partition), answer.offset))
        .collect())
}

/// What a group has committed.
fn of_group(cluster: &mut Cluster, group: &Str) -> Result<BTreeMap<Place, i64>> {
    let mut all = committed(cluster, BTreeSet::from([group.clone()]), PATIENCE)?;
    let known = all.remove(group).context("the broker left the group out of its answer")??;
    Ok(known.into_iter().map(|((t, p), known)| ((t.detached(), p), known.offset)).collect())
}
