//! Offset lookups: earliest, latest and by timestamp.

use crate::time::parse_time;
use crate::{BrokerError, Cluster, Partial, Partition, Topic, check_code};
use anyhow::{Context, Result, ensure};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsTopic,
};
use sordini_wire::primitive::Str;
use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

/// How long a lookup waits for a new leader.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// The timestamp that selects the log start offset.
pub const EARLIEST: i64 = -2;
/// The timestamp that selects the log end offset.
pub const LATEST: i64 = -1;
/// The timestamp that selects the first offset on the leader's disk (KIP-405).
pub const EARLIEST_LOCAL: i64 = -4;
/// The timestamp that selects the last offset in the object store, or -1 (KIP-1005).
pub const LATEST_TIERED: i64 = -5;

/// A position to start consuming from. Parsed from `beginning` (`earliest`), `end` (`latest`),
/// `OFFSET`, `-N`, `@TIME` (see [`parse_time`]) or a relative time without the `@`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// The log start offset.
    Beginning,
    /// The log end offset.
    End,
    /// This offset.
    Offset(i64),
    /// This many offsets before the end.
    Before(i64),
    /// The first record at or after this time, in milliseconds since the Unix epoch.
    Time(i64),
}

impl FromStr for Start {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Start> {
        let wrong = || {
            format!(
                "expected beginning, end, an offset, -N for N before the end, or @TIME \
                 (milliseconds since 1970, 2026-11-20T18:00:00Z or -1h), got {text:?}"
            )
        };
        Ok(match text {
            "beginning" | "earliest" => Start::Beginning,
            "end" | "latest" => Start::End,
            _ => match (text.strip_prefix('@'), text.strip_prefix('-')) {
                (Some(time), _) => Start::Time(parse_time(time).with_context(wrong)?),
                (_, Some(age)) if age.ends_with(char::is_alphabetic) => {
                    Start::Time(parse_time(text).with_context(wrong)?)
                }
                (_, Some(before)) => {
                    Start::Before(before.parse::<u32>().with_context(wrong)?.into())
                }
                _ => Start::Offset(offset(text).with_context(wrong)?),
            },
        })
    }
}

/// Parses an offset, which has no sign.
fn offset(text: &str) -> Result<i64> {
    ensure!(text.bytes().all(|b| b.is_ascii_digit()), "an offset is a number");
    Ok(text.parse()?)
}

/// The offsets of a partition, and a [`Start`] resolved within them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetRange {
    /// The log start offset.
    pub first: i64,
    /// The offset of the next record to be written.
    pub end: i64,
    /// The resolved position. A [`Start::Offset`] may be out of range.
    pub start: i64,
}

/// Resolves `start` in the given partitions of a topic.
pub fn resolve(
    cluster: &mut Cluster,
    topic: &Topic,
    indexes: &[i32],
    start: Start,
) -> Result<BTreeMap<i32, OffsetRange>> {
    resolve_with(indexes, start, |timestamp| list(cluster, topic, indexes, timestamp))
}

fn resolve_with(
    indexes: &[i32],
    start: Start,
    mut list: impl FnMut(i64) -> Result<BTreeMap<i32, ListOffsetsPartitionResponse>>,
) -> Result<BTreeMap<i32, OffsetRange>> {
    let (firsts, ends) = (list(EARLIEST)?, list(LATEST)?);
    let times = match start {
        Start::Time(ms) => list(ms)?,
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
        (*index, OffsetRange { first, end, start })
    };
    Ok(indexes.iter().map(place).collect())
}

/// Like [`resolve`], for those of the `wanted` partitions that are available; for all if it is
/// empty. Also returns the topic's metadata.
pub fn resolve_available(
    cluster: &mut Cluster,
    topic: &str,
    wanted: &[i32],
    start: Start,
    wait: Duration,
) -> Result<(Topic, Partial<BTreeMap<i32, OffsetRange>>)> {
    let (topic, ranges) =
        cluster.call_leaders(topic, wanted, wait, |cluster, topic, _, some| {
            resolve_with(some, start, |timestamp| list_once(cluster, topic, some, timestamp))
        })?;
    Ok((topic, ranges.map(|all| all.into_iter().flatten().collect())))
}

/// Looks up a timestamp (milliseconds, [`EARLIEST`] or [`LATEST`]) in each partition. Follows
/// leader changes since `topic` was fetched.
pub fn list(
    cluster: &mut Cluster,
    topic: &Topic,
    indexes: &[i32],
    timestamp: i64,
) -> Result<BTreeMap<i32, ListOffsetsPartitionResponse>> {
    match list_once(cluster, topic, indexes, timestamp) {
        Err(error) if has_moved(&error) => cluster.with_retries(ELECTION_TIMEOUT, |cluster| {
            let topic = cluster.available_topic(&topic.name, indexes, ELECTION_TIMEOUT)?;
            list_once(cluster, &topic, indexes, timestamp)
        }),
        result => result,
    }
}

fn has_moved(error: &anyhow::Error) -> bool {
    let code = error.downcast_ref::<BrokerError>().map(|error| error.code);
    code == Some(ErrorCode::NOT_LEADER_OR_FOLLOWER)
}

fn list_once(
    cluster: &mut Cluster,
    topic: &Topic,
    indexes: &[i32],
    timestamp: i64,
) -> Result<BTreeMap<i32, ListOffsetsPartitionResponse>> {
    let wanted = topic.partitions.iter().filter(|p| indexes.contains(&p.index));
    if let Some(Partition { index, .. }) = wanted.clone().find(|p| p.leader < 0) {
        let code = ErrorCode::LEADER_NOT_AVAILABLE.0;
        check_code(code, None, || format!("use partition {index} of {}", topic.name))?;
    }
    let wanted = wanted.map(|p| (p.leader, topic.name.clone(), p.index));
    let mut found = BTreeMap::new();
    for ((_, index), response) in list_all(cluster, wanted, timestamp)? {
        check_code(response.error_code, None, || {
            format!("find an offset of partition {index} of {}", topic.name)
        })?;
        found.insert(index, response);
    }
    for index in indexes {
        found.get(index).with_context(|| {
            format!("the ListOffsets response omits partition {index} of {}", topic.name)
        })?;
    }
    Ok(found)
}

/// Looks up a timestamp for `(leader, topic, partition)` triples. Error codes are left in the
/// results.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_positions_are_parsed() {
        let read = |text: &str| text.parse::<Start>().unwrap();
        assert_eq!(read("beginning"), Start::Beginning);
        assert_eq!(read("end"), Start::End);
        assert_eq!((read("earliest"), read("latest")), (Start::Beginning, Start::End));
        assert_eq!(read("17"), Start::Offset(17));
        assert_eq!(read("9000000000"), Start::Offset(9_000_000_000));
        assert_eq!(read("-5"), Start::Before(5));
        assert_eq!(read("@1000"), Start::Time(1000));
        for wrong in ["", "start", "@", "@today", "--5", "1.5"] {
            assert!(wrong.parse::<Start>().is_err(), "{wrong:?}");
        }
    }
}
