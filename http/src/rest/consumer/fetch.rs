//! Fetches from one leader and converts the records. It changes nothing in the instance.

use super::instance::Instance;
use super::nodes::{Refusal, Work, with_cluster};
use crate::registry::Session;
use crate::rest::embedded::Embedded;
use crate::rest::{Proxy, lock};
use anyhow::{Error, Result};
use serde_json::json;
use sordini_client::{Cluster, Consumer, ConsumerConfig, TopicPartition, is_disconnected};
use sordini_wire::primitive::Uuid;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

/// What a record counts besides its key and value, for its other JSON fields.
const RECORD_OVERHEAD: usize = 100;

/// Where a partition is fetched.
#[derive(Clone)]
pub struct Start {
    pub partition: TopicPartition,
    pub topic_id: Option<Uuid>,
    /// The version of its cursor.
    pub version: u64,
    pub offset: i64,
}

/// An amount of records, or the room for them.
#[derive(Clone, Copy, Default)]
pub struct Size {
    /// Keys, values and the overhead of each record.
    pub bytes: usize,
    /// The JSON text.
    pub json: usize,
}

/// Consecutive records of one partition.
#[derive(Default)]
pub struct Part {
    /// The version of the cursor that they follow.
    pub version: u64,
    /// The offset after them.
    pub next: i64,
    /// Each of them, after a comma.
    pub json: String,
    pub records: usize,
    /// The size of their keys and values.
    pub payload: usize,
}

impl Part {
    /// How much of a response it takes.
    pub fn size(&self) -> Size {
        Size { bytes: self.payload + self.records * RECORD_OVERHEAD, json: self.json.len() }
    }
}

/// What was read from a partition, and the error that stopped it, if any.
pub type Fetched = (Start, Part, Option<Error>);

struct Record {
    offset: i64,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

impl Record {
    fn payload(&self) -> usize {
        [&self.key, &self.value].into_iter().flatten().map(Vec::len).sum()
    }
}

/// The unconverted records of a partition.
#[derive(Default)]
struct Raw {
    records: Vec<Record>,
    /// The offset after them and after what is invisible, such as transaction markers.
    next: i64,
    error: Option<Error>,
}

/// The kind of work that fetching in a format is.
pub fn work(format: Embedded) -> Work {
    if matches!(format, Embedded::Binary | Embedded::Json) { Work::Fetch } else { Work::Decode }
}

/// Reads partitions in order, until a record has used up `room`.
pub async fn fetch(
    proxy: &Arc<Proxy>,
    instance: &Instance,
    leader: i32,
    starts: Vec<Start>,
    room: Size,
) -> Result<Vec<Fetched>> {
    let (proxy, caller, format) = (proxy.clone(), instance.caller(), instance.settings.format);
    let isolation = instance.settings.isolation;
    let config = ConsumerConfig { isolation, ..ConsumerConfig::immediate(room.bytes as i32) };
    // One job does both, so that unconverted records never wait in a queue.
    let job = move || {
        let raw = with_cluster(&caller, |cluster| read(cluster, leader, config, &starts))?;
        let needs_turn = work(format) == Work::Decode && raw.iter().any(|r| !r.records.is_empty());
        let _turn = needs_turn.then(|| lock(&proxy.converting));
        let (session, mut json_left) = (Session::new(&proxy.schemas, &caller), room.json);
        let converted = starts.into_iter().zip(raw).map(|(start, raw)| {
            let (part, error) = convert(format, &session, &start, raw, json_left);
            json_left = json_left.saturating_sub(part.json.len());
            (start, part, error)
        });
        Ok(converted.collect())
    };
    instance.shared.nodes.run(leader, work(format), job).await
}

/// Returns an entry for each of `starts`.
fn read(
    cluster: &mut Cluster,
    leader: i32,
    config: ConsumerConfig,
    starts: &[Start],
) -> Result<Vec<Raw>> {
    let mut consumer = Consumer::new(config);
    for start in starts {
        consumer.assign(start.partition.clone(), start.offset, None);
        if let Some(id) = start.topic_id {
            consumer.set_topic_id(start.partition.0.clone(), id);
        }
    }
    let order: Vec<_> = starts.iter().map(|start| start.partition.clone()).collect();
    let places: BTreeMap<_, _> = order.iter().map(|(t, index)| (&**t, *index)).zip(0..).collect();
    let mut all: Vec<Raw> = starts.iter().map(|_| Raw::default()).collect();
    let (mut size, mut last) = (0, 0);
    let fetched = consumer.fetch_in_order(cluster.broker(leader)?, &order, |found| {
        let (key, value) = (found.key.map(<[u8]>::to_vec), found.value.map(<[u8]>::to_vec));
        let record = Record { offset: found.offset, key, value };
        size += RECORD_OVERHEAD + record.payload();
        last = places[&(found.topic, found.partition)];
        all[last].records.push(record);
        let is_full = size >= config.max_bytes as usize;
        if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    match fetched {
        Ok(errors) => {
            for ((topic, index), error) in errors {
                all[places[&(&*topic, index)]].error = Some(error);
            }
        }
        Err(error) if is_disconnected(&error) => return Err(error),
        // The records before an unreadable batch are still good.
        Err(error) => all[last].error = Some(error),
    }
    for (raw, start) in all.iter_mut().zip(starts) {
        raw.next = consumer.position(&start.partition).unwrap_or(start.offset);
    }
    Ok(all)
}

/// Converts records up to the first that does not fit or cannot be converted.
fn convert(
    format: Embedded,
    session: &Session<'_>,
    start: &Start,
    raw: Raw,
    json_max: usize,
) -> (Part, Option<Error>) {
    let mut part = Part { version: start.version, next: raw.next, ..Part::default() };
    let (topic, index) = &start.partition;
    let place = format!(r#""partition":{index},"topic":{}"#, json!(&**topic));
    for record @ Record { offset, key, value } in &raw.records {
        if part.json.len() >= json_max {
            return (Part { next: *offset, ..part }, None);
        }
        let key = format.read(session, key.as_deref());
        let (key, value) = match key.and_then(|k| Ok((k, format.read(session, value.as_deref())?)))
        {
            Ok(both) => both,
            Err(error) => {
                let why = format!(
                    "offset {offset} in partition {index} of {topic}: {}; to skip this record, \
                     seek to offset {} with POST .../positions",
                    error.message,
                    offset + 1
                );
                return (Part { next: *offset, ..part }, Some(Refusal::error(error.code, why)));
            }
        };
        part.json += &format!(r#",{{"key":{key},"offset":{offset},{place},"value":{value}}}"#);
        part.records += 1;
        part.payload += record.payload();
    }
    (part, raw.error)
}
