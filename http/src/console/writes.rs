//! Creates topics and produces records.

use super::cluster::registered;
use super::format::Format;
use super::listing::check_name;
use super::partitions;
use super::survey::{Survey, reason, refusal};
use crate::caller::{Kind, Operation};
use crate::error::ApiError;
use crate::registry::{Session, Store};
use anyhow::Context;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::admin::{self, NewTopic};
use sordini_client::producer::{Acks, Partitioner, produce_request};
use sordini_client::time::now_ms;
use sordini_client::{Codec, check_code, is_disconnected};
use sordini_wire::batch::BatchBuilder;
use std::collections::BTreeMap;

/// The last Produce version with topic names.
const BY_NAME: i16 = 12;

/// The body that creates a topic. What it leaves out is the broker's default.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Creation {
    name: String,
    partitions: Option<i32>,
    replication_factor: Option<i16>,
    #[serde(default)]
    configs: Vec<(String, String)>,
    #[serde(default)]
    validate_only: bool,
}

/// Creates a topic, or checks that it could be created.
pub fn create_topic(survey: &Survey, creation: Creation) -> Result<Value, ApiError> {
    let Creation { name, partitions, replication_factor, configs, validate_only } = creation;
    check_name(&name)?;
    configs.iter().try_for_each(|(key, value)| check_name(key).and(check_name(value)))?;
    let mut topic = NewTopic::new(&name);
    (topic.partitions, topic.replication_factor) = (partitions, replication_factor);
    topic.configs = configs.into_iter().map(|(key, value)| (key, Some(value))).collect();
    let created = survey.caller.with_cluster(|cluster| {
        admin::create_assigned_topic(cluster, &topic, &BTreeMap::new(), validate_only)
    });
    let (count, factor) = created.map_err(refusal)?;
    // The broker reports both only to those who may describe the topic's configs.
    let count = Some(count).filter(|count| *count > 0).or(partitions);
    let factor = Some(factor).filter(|factor| *factor > 0).or(replication_factor);
    let nodes = survey.or_note("Brokers", registered(survey)).map_or(1, |all| all.len());
    let warning = (factor == Some(1) && nodes > 1).then(|| {
        format!(
            "The topic has one replica, although the cluster has {nodes} nodes. A partition is \
             offline while its node is down, and is lost with that node's disk."
        )
    });
    Ok(json!({
        "name": name, "partitions": count, "replication_factor": factor, "warning": warning,
    }))
}

/// The body that produces a record.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewRecord {
    topic: String,
    partition: Option<i32>,
    key: Option<Data>,
    /// Null is a tombstone. It must be given, so that none is written by mistake.
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<Data>,
    #[serde(default)]
    headers: Vec<(String, String)>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Data {
    format: Format,
    text: String,
    /// The ID of the schema with which JSON is encoded.
    schema: Option<i32>,
}

impl Data {
    fn into_bytes(self, schemas: &Session<'_>, what: &str) -> Result<Vec<u8>, ApiError> {
        let invalid = |why: String| ApiError::new(400, format!("the {what} {why}"));
        match (self.format, self.schema) {
            (Format::Schema, Some(schema)) => {
                let data = schemas.accept(schema, &self.text)?;
                let data =
                    data.map_err(|why| invalid(format!("does not fit its schema: {why}")))?;
                Ok([&[0][..], &schema.to_be_bytes(), &data].concat())
            }
            (_, Some(_)) => Err(invalid("has a schema ID, but not the format schema".into())),
            (format, None) => {
                format.parse(&self.text).map_err(|expected| invalid(format!("is not {expected}")))
            }
        }
    }
}

/// Produces one record with `acks=all`. It is sent once, and needs no leader but its own.
pub fn produce(survey: &Survey, store: &Store, record: NewRecord) -> Result<Value, ApiError> {
    survey.caller.require(Operation::Write, Kind::Topic, &record.topic)?;
    let topic = partitions::topic(survey, &record.topic)?;
    let schemas = Session::new(store, &survey.caller);
    let key = record.key.map(|data| data.into_bytes(&schemas, "key")).transpose()?;
    let value = record.value.map(|data| data.into_bytes(&schemas, "value")).transpose()?;
    let (now, count) = (now_ms(), topic.partitions.len());
    let index = match (record.partition, &key) {
        (Some(index), _) => index,
        (None, Some(key)) => Partitioner::new(count).partition(Some(key)) as i32,
        (None, None) => {
            let online = topic.partitions.iter().filter(|one| one.leader.is_some());
            online.cycle().nth(now as usize % count).map_or(0, |one| one.id.1)
        }
    };
    let name = format!("{}-{index}", topic.name);
    let partition = topic.partitions.iter().find(|one| one.id.1 == index);
    let unknown = || ApiError::new(404, format!("the partition {name} does not exist"));
    let offline = || ApiError::new(503, format!("the partition {name} has no leader"));
    let leader = partition.ok_or_else(unknown)?.leader.ok_or_else(offline)?;

    let headers = record.headers.iter().map(|(k, v)| (k.as_bytes(), Some(v.as_bytes())));
    let mut batch = BatchBuilder::new(Codec::None);
    batch.push(now, key.as_deref(), value.as_deref(), &Vec::from_iter(headers));
    let named =
        sordini_client::Topic { name: topic.name, id: Default::default(), partitions: Vec::new() };
    let request = produce_request(&named, index, batch.build(), Acks::All);
    let written = survey.caller.with_cluster(|cluster| {
        cluster.nodes()?;
        let topics = cluster.broker(leader)?.call_at(&request, BY_NAME)?.responses;
        let result = topics.into_iter().flat_map(|topic| topic.partition_responses).next();
        let result = result.context("the Produce response is empty")?;
        let operation = || format!("produce to {name}");
        check_code(result.error_code, result.error_message.as_deref(), operation)?;
        Ok(result.base_offset)
    });
    let offset = written.map_err(|error| {
        if !is_disconnected(&error) && !sordini_client::is_retriable(&error) {
            return refusal(error);
        }
        let why = reason(&error);
        ApiError::new(503, format!("{why}; look for the record before you send it again"))
    })?;
    Ok(json!({ "partition": index, "offset": offset.to_string() }))
}
