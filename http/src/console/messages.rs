//! `/messages`: the records of one partition, from an offset on.

use super::survey::{TIMEOUT, refusal};
use crate::caller::FORBIDDEN;
use crate::error::ApiError;
use anyhow::{Context, Error, Result};
use serde::Deserialize;
use serde_json::Value;
use sordini_client::{Cluster, Consumer, ConsumerConfig, Str, error_chain, is_disconnected};
use std::ops::ControlFlow;

/// The most records in a response.
const RECORDS_MAX: usize = 50;

/// The query of `/messages`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MessageQuery {
    topic: String,
    partition: i32,
    /// The offset of the first record.
    from: i64,
}

/// The response to a failed [`read`].
pub fn failure(error: Error) -> ApiError {
    let (why, is_silent) = (error_chain(&error), is_disconnected(&error));
    match refusal(error) {
        refused if is_silent || refused.code == FORBIDDEN => refused,
        _ => ApiError::new(400, why),
    }
}

/// One page of records, read from the leader. `node` is the ID of this node.
pub fn read(cluster: &mut Cluster, node: i32, query: &MessageQuery) -> Result<Vec<Value>> {
    let MessageQuery { topic, partition, from } = query;
    cluster.set_response_timeout(TIMEOUT)?;
    let metadata = cluster.metadata(Some(vec![Str::from(topic.as_str())]), false)?;
    let mut partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
    // This node's response says what is wrong with a partition that has no leader.
    let leader = partitions.find(|p| p.partition_index == *partition && p.leader_id >= 0);
    let leader = leader.map_or(node, |p| p.leader_id);
    let connection = cluster.broker(leader).with_context(|| format!("node {leader} leads it"))?;
    let mut records = Vec::new();
    let partition = (Str::from(topic.as_str()), *partition);
    let mut consumer = Consumer::new(ConsumerConfig::immediate(1 << 20));
    consumer.assign(partition.clone(), *from, None);
    loop {
        let before = consumer.position(&partition);
        let mut errors = consumer.fetch_from(connection, |record| {
            records.push(record.to_json());
            if records.len() < RECORDS_MAX {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })?;
        if let Some((_, error)) = errors.pop() {
            return Err(error);
        }
        // A response may hold only transaction markers, with records after them.
        let is_at_end = consumer.lag(&partition) == Some(0);
        if records.len() == RECORDS_MAX || is_at_end || consumer.position(&partition) == before {
            return Ok(records);
        }
    }
}
