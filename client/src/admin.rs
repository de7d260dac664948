//! Administration: topics, configs, groups, balancing and mirrors.

pub mod balance;
pub mod commands;
mod configs;
pub mod groups;
pub mod mirror;
mod topics;

pub use configs::{
    ConfigResource, alter_configs, alter_group_configs, alter_subscription, describe_configs,
    describe_group_configs, describe_subscription, validate_group_configs,
};
pub use topics::{describe_topic, describe_topics};

use crate::{BrokerError, Cluster, Connection, ErrorCode, Topic, check_code};
use anyhow::{Context, Result, bail, ensure};
use sordini_wire::message::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use sordini_wire::message::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
    CreateTopicsResponse,
};
use sordini_wire::message::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use sordini_wire::message::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use sordini_wire::primitive::{Str, Uuid};
use std::collections::{BTreeMap, BTreeSet};

/// How long the controller may take for a change.
const CHANGE_MS_MAX: i32 = 30_000;

/// A topic to create.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewTopic {
    /// Topic name.
    pub name: String,
    /// Partition count; `None` for the broker's `num.partitions`.
    pub partitions: Option<i32>,
    /// Replication factor; `None` for the broker's `default.replication.factor`.
    pub replication_factor: Option<i16>,
    /// Topic configs. The broker rejects a null value.
    pub configs: Vec<(String, Option<String>)>,
}

impl NewTopic {
    /// A topic with the broker's defaults.
    pub fn new(name: impl Into<String>) -> NewTopic {
        NewTopic { name: name.into(), ..NewTopic::default() }
    }

    /// Sets the partition count.
    pub fn partitions(self, count: i32) -> NewTopic {
        NewTopic { partitions: Some(count), ..self }
    }

    /// Sets the replication factor.
    pub fn replication_factor(self, factor: i16) -> NewTopic {
        NewTopic { replication_factor: Some(factor), ..self }
    }

    /// Adds a topic config.
    pub fn config(mut self, key: impl Into<String>, value: impl Into<String>) -> NewTopic {
        self.configs.push((key.into(), Some(value.into())));
        self
    }
}

impl From<&str> for NewTopic {
    fn from(name: &str) -> NewTopic {
        NewTopic::new(name)
    }
}

/// Creates topics in one request. Each result is the partition count, if the broker reports it.
pub fn create_topics(
    cluster: &mut Cluster,
    topics: &[NewTopic],
    validate_only: bool,
) -> Result<Vec<Result<Option<i32>>>> {
    cluster.call_controller(&create_request(topics, validate_only)).map(create_results)
}

/// Like [`create_topics`], through one given broker, which forwards the request to the controller.
pub fn create_topics_on(
    broker: &mut Connection,
    topics: &[NewTopic],
) -> Result<Vec<Result<Option<i32>>>> {
    broker.call(&create_request(topics, false)).map(create_results)
}

fn create_request(topics: &[NewTopic], validate_only: bool) -> CreateTopicsRequest {
    let config = |(name, value): &(String, Option<String>)| CreatableTopicConfig {
        name: name.as_str().into(),
        value: value.as_deref().map(Str::from),
        ..Default::default()
    };
    let topic = |topic: &NewTopic| CreatableTopic {
        name: topic.name.as_str().into(),
        num_partitions: topic.partitions.unwrap_or(-1),
        replication_factor: topic.replication_factor.unwrap_or(-1),
        configs: topic.configs.iter().map(config).collect(),
        ..Default::default()
    };
    CreateTopicsRequest {
        topics: topics.iter().map(topic).collect(),
        timeout_ms: CHANGE_MS_MAX,
        validate_only,
        ..Default::default()
    }
}

fn create_results(response: CreateTopicsResponse) -> Vec<Result<Option<i32>>> {
    let results = response.topics.into_iter().map(|result| {
        let operation = || format!("create the topic {}", result.name);
        check_code(result.error_code, result.error_message.as_deref(), operation)?;
        Ok(Some(result.num_partitions).filter(|count| *count >= 0))
    });
    results.collect()
}

/// Creates a topic and returns its partition count, if the broker reports it.
/// [`Cluster::new_topic`] waits until it can be used.
pub fn create_topic(cluster: &mut Cluster, topic: &NewTopic) -> Result<Option<i32>> {
    let result = create_topics(cluster, std::slice::from_ref(topic), false)?.pop();
    result.with_context(|| format!("the CreateTopics response omits {}", topic.name))?
}

/// Creates a topic with the nodes of each partition, unless `assigned` is empty. Returns the
/// partition count and the replication factor, which are -1 unless the broker reports them.
pub fn create_assigned_topic(
    cluster: &mut Cluster,
    topic: &NewTopic,
    assigned: &BTreeMap<i32, Vec<i32>>,
    validate_only: bool,
) -> Result<(i32, i16)> {
    let assignment = |(index, nodes): (&i32, &Vec<i32>)| CreatableReplicaAssignment {
        partition_index: *index,
        broker_ids: nodes.clone(),
        ..Default::default()
    };
    let mut request = create_request(std::slice::from_ref(topic), validate_only);
    request.topics[0].assignments = assigned.iter().map(assignment).collect();
    let result = cluster.call_controller(&request)?.topics.pop();
    let result =
        result.with_context(|| format!("the CreateTopics response omits {}", topic.name))?;
    let operation = || format!("create the topic {}", topic.name);
    check_code(result.error_code, result.error_message.as_deref(), operation)?;
    Ok((result.num_partitions, result.replication_factor))
}

/// Deletes topics in one request, and returns the result for each name.
pub fn delete_topics(
    cluster: &mut Cluster,
    names: &[impl AsRef<str>],
) -> Result<Vec<(Str, Result<()>)>> {
    let names: Vec<Str> = names.iter().map(|name| Str::from(name.as_ref())).collect();
    let state = |name: &Str| DeleteTopicState { name: Some(name.clone()), ..Default::default() };
    // Versions below 6 encode `topic_names`, later ones `topics`.
    let request = DeleteTopicsRequest {
        topics: names.iter().map(state).collect(),
        topic_names: names,
        timeout_ms: CHANGE_MS_MAX,
        ..Default::default()
    };
    let results = cluster.call_controller(&request)?.responses.into_iter().map(|result| {
        let name = result.name.unwrap_or_default();
        let operation = || format!("delete the topic {name}");
        let deleted = check_code(result.error_code, result.error_message.as_deref(), operation);
        (name, deleted)
    });
    let results = Vec::from_iter(results);
    let answered = BTreeSet::from_iter(results.iter().map(|(name, _)| name));
    if let Some(name) = request.topic_names.iter().find(|name| !answered.contains(name)) {
        bail!("the DeleteTopics response omits {name}");
    }
    Ok(results)
}

/// Deletes the topic with this ID, and never a successor of the same `name`.
pub fn delete_topic_by_id(cluster: &mut Cluster, name: &str, topic_id: Uuid) -> Result<()> {
    let topics = vec![DeleteTopicState { name: None, topic_id, ..Default::default() }];
    let request = DeleteTopicsRequest { topics, timeout_ms: CHANGE_MS_MAX, ..Default::default() };
    let result = cluster.call_controller(&request)?.responses.pop();
    let result = result.with_context(|| format!("the DeleteTopics response omits {name}"))?;
    let operation = || format!("delete the topic {name}");
    check_code(result.error_code, result.error_message.as_deref(), operation)
}

/// Increases the partition count of a topic to `partitions`.
pub fn add_partitions(
    cluster: &mut Cluster,
    name: &str,
    partitions: i32,
    validate_only: bool,
) -> Result<()> {
    let topic = CreatePartitionsTopic {
        name: Str::from(name),
        count: partitions,
        assignments: None,
        ..Default::default()
    };
    let request = CreatePartitionsRequest {
        topics: vec![topic],
        timeout_ms: CHANGE_MS_MAX,
        validate_only,
        ..Default::default()
    };
    let response = cluster.call_controller(&request)?;
    ensure!(!response.results.is_empty(), "the CreatePartitions response omits {name}");
    for result in &response.results {
        check_code(result.error_code, result.error_message.as_deref(), || {
            format!("increase the partition count of {name} to {partitions}")
        })?;
    }
    Ok(())
}

/// Deletes the records of a partition below `offset`, and returns its new log start offset.
pub fn delete_records(
    cluster: &mut Cluster,
    topic: &Topic,
    partition: i32,
    offset: i64,
) -> Result<i64> {
    let (name, timeout) = (&topic.name, cluster.config().timeout);
    let wanted =
        DeleteRecordsPartition { partition_index: partition, offset, ..Default::default() };
    let wanted =
        DeleteRecordsTopic { name: name.clone(), partitions: vec![wanted], ..Default::default() };
    let request = DeleteRecordsRequest {
        topics: vec![wanted],
        timeout_ms: CHANGE_MS_MAX,
        ..Default::default()
    };
    // The inner error is not retried.
    cluster.with_retries(timeout, |cluster| {
        let current = cluster.available_topic(name, &[partition], timeout)?;
        // The request names the topic, and its offset means nothing in a successor.
        if current.id != topic.id {
            bail!("the topic {name} was deleted and recreated");
        }
        let found = current.partitions.iter().find(|p| p.index == partition);
        let leader = found.with_context(|| format!("{name} has no partition {partition}"))?.leader;
        let operation = format!("delete records of {name}-{partition}");
        if leader < 0 {
            let code = ErrorCode::LEADER_NOT_AVAILABLE;
            return Ok(Err(BrokerError { code, operation, message: None }.into()));
        }
        let response = cluster.broker(leader)?.call(&request)?;
        let result = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
        let result = result.context("the DeleteRecords response is empty")?;
        check_code(result.error_code, trim_refusal(result.error_code), || operation)?;
        Ok(Ok(result.low_watermark))
    })?
}

/// The possible causes of an error of DeleteRecords, whose response has no message.
pub fn trim_refusal(code: i16) -> Option<&'static str> {
    (code == ErrorCode::POLICY_VIOLATION.0).then_some(
        "the topic's cleanup.policy does not include delete, or it has deletion.protection, or it \
         is a mirror's copy",
    )
}
