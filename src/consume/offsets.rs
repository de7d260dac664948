//! Offsets of partitions: by time, first and last.

use super::start::Start;
use crate::client::{Cluster, Refusal, Topic, accepted};
use anyhow::{Context, Result};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsTopic,
};
use sordini_wire::primitive::Str;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a lookup waits for a new leader.
const ELECTION_WAIT: Duration = Duration::from_secs(10);

/// Asks for the first offset that is still there.
pub const EARLIEST: i64 = -2;
/// Asks for the offset that the next record gets.
pub const LATEST: i64 = -1;

/// What a partition holds, and where a [`Start`] is in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    /// The first offset that is still there.
    pub first: i64,
    /// The offset that the next record gets.
    pub end: i64,
    /// The offset that was asked for; one that was named as a number may be outside.
    pub start: i64,
}

/// Finds `start` in partitions of a topic.
pub fn places(
    cluster: &mut Cluster,
    topic: &Topic,
    indexes: &[i32],
    start: Start,
) -> Result<BTreeMap<i32, Place>> {
    let firsts = list(cluster, topic, indexes, EARLIEST)?;
    let ends = list(cluster, topic, indexes, LATEST)?;
    let times = match start {
        Start::Time(ms) => list(cluster, topic, indexes, ms)?,
        _ => BTreeMap::new(),
    };
    let place = |index: &i32| {
        let (first, end) = (firsts[index].offset, ends[index].offset);
        let start = match start {
            Start::Beginning => first,
            Start::End => end,
            Start::Before(n) => end.saturating_sub(n).max(first),
            // -1: no record is that late.
            Start::Time(_) if times[index].offset < 0 => end,
            Start::Time(_) => times[index].offset,
            Start::Offset(offset) => offset,
        };
        (*index, Place { first, end, start })
    };
    Ok(indexes.iter().map(place).collect())
}

/// What the leaders say of a timestamp (ms since 1970, [`EARLIEST`] or [`LATEST`]), by partition.
/// Follows leaders that have moved since `topic` was described.
pub fn list(
    cluster: &mut Cluster,
    topic: &Topic,
    indexes: &[i32],
    timestamp: i64,
) -> Result<BTreeMap<i32, ListOffsetsPartitionResponse>> {
    match list_once(cluster, topic, indexes, timestamp) {
        Err(error) if has_moved(&error) => cluster.patiently(ELECTION_WAIT, |cluster| {
            let topic = cluster.topic(&topic.name, false, ELECTION_WAIT)?;
            list_once(cluster, &topic, indexes, timestamp)
        }),
        result => result,
    }
}

fn has_moved(error: &anyhow::Error) -> bool {
    let code = error.downcast_ref::<Refusal>().map(|refusal| refusal.code);
    code == Some(ErrorCode::NOT_LEADER_OR_FOLLOWER)
}

fn list_once(
    cluster: &mut Cluster,
    topic: &Topic,
    indexes: &[i32],
    timestamp: i64,
) -> Result<BTreeMap<i32, ListOffsetsPartitionResponse>> {
    let wanted = topic.partitions.iter().filter(|p| indexes.contains(&p.index));
    let wanted = wanted.map(|p| (p.leader, topic.name.clone(), p.index));
    let mut found = BTreeMap::new();
    for ((_, index), answer) in list_all(cluster, wanted, timestamp)? {
        accepted(answer.error_code, None, || {
            format!("find an offset of partition {index} of {}", topic.name)
        })?;
        found.insert(index, answer);
    }
    for index in indexes {
        found.get(index).with_context(|| {
            format!("expected an offset of partition {index} of {}, none came", topic.name)
        })?;
    }
    Ok(found)
}

/// The same for partitions of any topics, named with their leaders; refusals are among the answers.
pub fn list_all(
    cluster: &mut Cluster,
    wanted: impl IntoIterator<Item = (i32, Str, i32)>,
    timestamp: i64,
) -> Result<BTreeMap<(Str, i32), ListOffsetsPartitionResponse>> {
    let mut by_leader: BTreeMap<i32, BTreeMap<Str, Vec<ListOffsetsPartition>>> = BTreeMap::new();
    for (leader, topic, partition_index) in wanted {
        let partition = ListOffsetsPartition { partition_index, timestamp, ..Default::default() };
        by_leader.entry(leader).or_default().entry(topic).or_default().push(partition);
    }
    let mut found = BTreeMap::new();
    for (leader, topics) in by_leader {
        let topic =
            |(name, partitions)| ListOffsetsTopic { name, partitions, ..Default::default() };
        let request = ListOffsetsRequest {
            replica_id: -1,
            topics: topics.into_iter().map(topic).collect(),
            timeout_ms: 30_000,
            ..Default::default()
        };
        for topic in cluster.broker(leader)?.call(&request)?.topics {
            let name = topic.name;
            let of_topic = topic.partitions.into_iter();
            found.extend(of_topic.map(|p| ((name.clone(), p.partition_index), p)));
        }
    }
    Ok(found)
}
