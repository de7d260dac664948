//! Topics: list, create, add partitions and delete.

use super::acls::OPERATIONS;
use super::kafka::{await_change, change, read};
use super::links::Place;
use super::{Call, Response, with_status};
use crate::error::ApiError;
use crate::request::ApiResponse;
use crate::rest::embedded::{Fields, Open};
use axum::http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::admin::{self, NewTopic, describe_topic, describe_topics};
use sordini_client::{Cluster, Str, Topic, is_retriable};
use sordini_core::metadata::is_internal;
use sordini_core::metadata::topics::check_name;
use sordini_wire::message::metadata::{MetadataRequest, MetadataRequestTopic};
use std::collections::BTreeMap;

/// Confluent's code for an invalid topic name.
const INVALID_PAYLOAD: u32 = 42206;

#[derive(Deserialize)]
struct Creation {
    topic_name: String,
    partitions_count: Option<i32>,
    replication_factor: Option<i16>,
    replicas_assignments: Option<BTreeMap<i32, Vec<i32>>>,
    configs: Option<Vec<Open<Config>>>,
    validate_only: Option<bool>,
}

impl Fields for Creation {
    const REFUSED: &'static [&'static str] = &["partitions", "num_partitions", "replicas"];
}

#[derive(Deserialize)]
struct Config {
    name: String,
    value: Option<String>,
}

impl Fields for Config {
    const MAIN: &'static [&'static str] = &["value"];
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Growth {
    partitions_count: i32,
}

/// The bit set of the operations that the caller may do, by topic.
type Permitted = BTreeMap<Str, i32>;

/// Lists the topics.
pub(super) fn list(call: &Call<'_>) -> Response {
    let (topics, permitted) = (read(call.caller, describe_topics)?, permitted(call, None)?);
    let all = topics.iter().map(|topic| shown(call, topic, &permitted));
    call.list("KafkaTopicList", &Place::default().join("topics"), all)
}

/// Shows a topic.
pub(super) fn get(call: &Call<'_>, name: &str) -> Response {
    Ok(shown(call, &find(call, name)?, &permitted(call, Some(name))?).into())
}

/// A topic, with its offline partitions.
pub(super) fn find(call: &Call<'_>, name: &str) -> Result<Topic, ApiError> {
    read(call.caller, |cluster| describe_topic(cluster, name, false))
}

/// Creates a topic, or checks whether that is possible.
pub(super) fn create(call: &Call<'_>) -> Response {
    let wanted: Creation = call.open_body()?;
    let name = &wanted.topic_name;
    check_name(name).map_err(|error| ApiError::new(INVALID_PAYLOAD, error.to_string()))?;
    let configs = wanted.configs.into_iter().flatten().map(|one| one.take(call.request));
    let topic = NewTopic {
        name: name.clone(),
        partitions: wanted.partitions_count,
        replication_factor: wanted.replication_factor,
        configs: configs.map(|one| (one.name, one.value)).collect(),
    };
    let assigned = wanted.replicas_assignments.unwrap_or_default();
    let validate_only = wanted.validate_only.unwrap_or(false);
    let (partitions, replicas) = change(call.caller, |cluster| {
        admin::create_assigned_topic(cluster, &topic, &assigned, validate_only)
    })?;
    // The broker reports the size only to a caller who may describe the topic's configs.
    let mut size = (partitions.max(0) as usize, replicas.max(0) as usize);
    if !validate_only {
        await_change(call.caller, |cluster| {
            let topic = visible(cluster, name)?;
            size = topic.as_ref().map_or(size, size_of);
            Ok(topic.is_some())
        });
    }
    let status = if validate_only { StatusCode::OK } else { StatusCode::CREATED };
    Ok(with_status(status, resource(call, name, size, 0)))
}

/// Raises a topic's partition count.
pub(super) fn add_partitions(call: &Call<'_>, name: &str) -> Response {
    let Growth { partitions_count: count } = call.body()?;
    change(call.caller, |cluster| admin::add_partitions(cluster, name, count, false))?;
    await_change(call.caller, |cluster| {
        Ok(visible(cluster, name)?.is_some_and(|topic| topic.partitions.len() as i32 >= count))
    });
    get(call, name)
}

/// Deletes a topic.
pub(super) fn delete(call: &Call<'_>, name: &str) -> Response {
    change(call.caller, |cluster| {
        admin::delete_topics(cluster, &[name])?.into_iter().try_for_each(|(_, done)| done)
    })?;
    await_change(call.caller, |cluster| Ok(visible(cluster, name)?.is_none()));
    Ok(ApiResponse::NoContent)
}

/// The topic, if this node knows it.
fn visible(cluster: &mut Cluster, name: &str) -> anyhow::Result<Option<Topic>> {
    match describe_topic(cluster, name, false) {
        Err(error) if is_retriable(&error) => Ok(None),
        found => found.map(Some),
    }
}

/// Empty unless the query asks for it. Confluent spells the parameter both ways.
fn permitted(call: &Call<'_>, topic: Option<&str>) -> Result<Permitted, ApiError> {
    let names = ["include_authorized_operations", "includeAuthorizedOperations"];
    if !names.iter().any(|name| call.request.has(name)) {
        return Ok(Permitted::new());
    }
    let named = |name: &str| MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
    let request = MetadataRequest {
        topics: topic.map(|name| vec![named(name)]),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..Default::default()
    };
    let topics = read(call.caller, |cluster| cluster.call(&request))?.topics.into_iter();
    Ok(topics.filter_map(|topic| Some((topic.name?, topic.topic_authorized_operations))).collect())
}

/// The partition count and the replication factor.
fn size_of(topic: &Topic) -> (usize, usize) {
    (topic.partitions.len(), topic.partitions.first().map_or(0, |first| first.replicas.len()))
}

fn shown(call: &Call<'_>, topic: &Topic, permitted: &Permitted) -> Value {
    resource(call, &topic.name, size_of(topic), permitted.get(&topic.name).copied().unwrap_or(0))
}

fn resource(call: &Call<'_>, name: &str, size: (usize, usize), permitted: i32) -> Value {
    let place = Place::topic(name);
    let operations = (0..).zip(OPERATIONS).filter(|(code, _)| permitted & (1 << code) != 0);
    let fields = json!({
        "topic_name": name,
        "is_internal": is_internal(name),
        "replication_factor": size.1,
        "partitions_count": size.0,
        "partitions": call.related(&place.join("partitions")),
        "configs": call.related(&place.join("configs")),
        "partition_reassignments": call.related(&place.join("partitions/-/reassignment")),
        "authorized_operations": operations.map(|(_, name)| *name).collect::<Value>(),
    });
    call.resource("KafkaTopic", &place, fields)
}
