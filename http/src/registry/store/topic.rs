//! Finds, creates and configures `_schemas`.

use anyhow::{Context, Result, ensure};
use sordini_client::admin::{self, NewTopic};
use sordini_client::{Cluster, Topic, check_code, error_code};
use sordini_core::metadata::settings::WANTED_REPLICAS;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::create_topics::{CreatableTopic, CreateTopicsRequest};
use sordini_wire::message::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use sordini_wire::primitive::Str;
use std::time::Duration;

/// The topic. It has one partition.
pub const TOPIC: &str = "_schemas";
/// Its replication factor, if there are enough nodes.
const REPLICAS: i16 = 3;
const POLICY: &str = "cleanup.policy";
const COMPACT: &str = "compact";
/// The timeout of requests that the reader sends.
const TIMEOUT_MS: i32 = 2000;

/// The topic, if this node knows it.
pub fn find(cluster: &mut Cluster) -> Result<Option<Topic>> {
    match cluster.topic(TOPIC, false, Duration::ZERO) {
        Ok(topic) => {
            let count = topic.partitions.len();
            ensure!(
                count == 1,
                "{TOPIC} has {count} partitions, but the order of its records matters; copy them \
                 into a new {TOPIC} with one partition"
            );
            Ok(Some(topic))
        }
        Err(error) if error_code(&error) == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Fails unless the controller agrees that the topic does not exist: this node's metadata may lag.
pub fn confirm_absence(cluster: &mut Cluster) -> Result<()> {
    let topic = CreatableTopic {
        name: Str::of(TOPIC),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: TIMEOUT_MS,
        validate_only: true,
        ..Default::default()
    };
    let response = cluster.call(&request)?;
    let result = response.topics.first().context("the CreateTopics response is empty")?;
    let code = match ErrorCode(result.error_code) {
        ErrorCode::TOPIC_ALREADY_EXISTS => ErrorCode::LEADER_NOT_AVAILABLE,
        code if code.is_retriable() => code,
        _ => ErrorCode::NONE,
    };
    check_code(code.0, None, || format!("find out whether {TOPIC} exists"))
}

/// The log start offset or the last stable offset. Unlike a fetch, this fails on a deposed leader.
pub fn offset(cluster: &mut Cluster, leader: i32, timestamp: i64) -> Result<i64> {
    let partitions = vec![ListOffsetsPartition { timestamp, ..Default::default() }];
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level: 1,
        topics: vec![ListOffsetsTopic { name: Str::of(TOPIC), partitions, ..Default::default() }],
        timeout_ms: TIMEOUT_MS,
        ..Default::default()
    };
    let response = cluster.broker(leader)?.call(&request)?;
    let found = response.topics.first().and_then(|topic| topic.partitions.first());
    let found = found.context("the ListOffsets response is empty")?;
    check_code(found.error_code, None, || format!("list the offsets of {TOPIC}"))?;
    Ok(found.offset)
}

/// Makes sure that the topic exists and keeps what is written to it.
pub fn prepare(cluster: &mut Cluster) -> Result<()> {
    if find(cluster)?.is_none() {
        create(cluster)?;
    }
    stop_retention(cluster)
}

fn create(cluster: &mut Cluster) -> Result<()> {
    // Metadata lists only live brokers, but one that is down for now must get a replica too.
    for replicas in (1..=REPLICAS).rev() {
        let topic = NewTopic::new(TOPIC).partitions(1).replication_factor(replicas);
        let Err(error) = admin::create_topic(cluster, &topic.config(POLICY, COMPACT)) else {
            break;
        };
        match error_code(&error) {
            Some(ErrorCode::INVALID_REPLICATION_FACTOR) if replicas > 1 => {}
            Some(ErrorCode::TOPIC_ALREADY_EXISTS) => break,
            _ => return Err(error),
        }
    }
    cluster.new_topic(TOPIC).map(drop)
}

/// Makes the topic compacted, and lets it grow with the cluster as the internal topics do.
pub fn adopt(cluster: &mut Cluster) -> Result<()> {
    stop_retention(cluster)?;
    let has = find(cluster)?.map_or(usize::MAX, |topic| topic.partitions[0].replicas.len());
    let wanted = config(cluster, WANTED_REPLICAS)?.parse().unwrap_or(0);
    if has >= REPLICAS as usize || wanted >= REPLICAS {
        return Ok(());
    }
    let replicas = REPLICAS.to_string();
    let set =
        admin::alter_configs(cluster, TOPIC, [(WANTED_REPLICAS, Some(&*replicas))].into_iter());
    set.with_context(|| format!("{TOPIC} will not get more replicas as nodes join"))
}

fn stop_retention(cluster: &mut Cluster) -> Result<()> {
    let policy = config(cluster, POLICY)?;
    if !policy.contains("delete") {
        return Ok(());
    }
    let set = admin::alter_configs(cluster, TOPIC, [(POLICY, Some(COMPACT))].into_iter());
    set.with_context(|| {
        format!(
            "{TOPIC} has {POLICY}={policy}, so retention would delete schemas; run `sordini topic \
             alter {TOPIC} --set {POLICY}={COMPACT}`"
        )
    })?;
    tracing::warn!("changed {POLICY} of {TOPIC} from {policy} to {COMPACT}, to keep its schemas");
    Ok(())
}

fn config(cluster: &mut Cluster, key: &'static str) -> Result<String> {
    let mut found = admin::describe_configs(cluster, TOPIC, Some(vec![Str::of(key)]))?;
    let found = found.pop().with_context(|| format!("the DescribeConfigs response omits {key}"))?;
    Ok(found.value.unwrap_or_default().to_string())
}
