//! Reads partitions batch by batch through an in-process connection, which no fault or ACL affects.

use crate::testing::TestBroker;
use anyhow::{Context, Result, ensure};
use sordini_client::{Cluster, Str, check_code, is_disconnected, is_retriable};
use sordini_wire::batch::{BatchView, Marker, RecordView, walk};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use sordini_wire::message::metadata::MetadataResponseTopic;
use sordini_wire::primitive::Uuid;
use std::ops::{ControlFlow, Range};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// How long a read or write waits for leaders.
pub(super) const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause between two looks at a condition.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(20);
const FETCH_BYTES: i32 = 4 << 20;
/// The largest batch that is opened, after decompression.
const BATCH_BYTES_MAX: usize = 64 << 20;
/// The last Fetch version that uses topic names instead of IDs.
const FETCH_BY_NAME: i16 = 12;

/// A topic, and the leader of each partition; -1 if there is none.
pub(super) struct Leaders {
    pub name: Str,
    pub id: Uuid,
    pub partitions: Vec<(i32, i32)>,
}

impl Leaders {
    pub fn of(topic: MetadataResponseTopic) -> Leaders {
        let mut partitions: Vec<_> =
            topic.partitions.iter().map(|p| (p.partition_index, p.leader_id)).collect();
        partitions.sort_unstable();
        Leaders { name: topic.name.unwrap_or_default(), id: topic.topic_id, partitions }
    }
}

/// The context of errors that end when the cluster recovers.
#[derive(Debug)]
pub(super) struct Unavailable;

impl std::fmt::Display for Unavailable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("no leader responds (if nodes are stopped or cut off, use the action calm)")
    }
}

/// Runs `work`, on a new connection each time, until it has no transient error or time is up.
pub(super) fn with_cluster<T>(
    broker: &TestBroker,
    timeout: Duration,
    mut work: impl FnMut(&mut Cluster) -> Result<T>,
) -> Result<T> {
    let deadline = Instant::now() + timeout;
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let result = broker.connect().and_then(|mut cluster| {
            cluster.set_response_timeout(left.max(Duration::from_secs(1)))?;
            work(&mut cluster)
        });
        match result {
            Err(error) if is_disconnected(&error) || is_retriable(&error) => {
                if Instant::now() >= deadline {
                    return Err(error.context(Unavailable));
                }
                sleep(POLL_INTERVAL);
            }
            result => return result,
        }
    }
}

/// The leaders of a topic, or `None` if it does not exist.
pub(super) fn leaders(cluster: &mut Cluster, name: &str) -> Result<Option<Leaders>> {
    let mut found = cluster.metadata(Some(vec![Str::from(name)]), false)?.topics;
    let topic = found.pop().context("the Metadata response omits the topic")?;
    if ErrorCode(topic.error_code) == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
        return Ok(None);
    }
    check_code(topic.error_code, None, || format!("use the topic {name}"))?;
    Ok(Some(Leaders::of(topic)))
}

/// Like [`leaders`], for a topic that must exist.
pub(super) fn existing(cluster: &mut Cluster, name: &str) -> Result<Leaders> {
    leaders(cluster, name)?.with_context(|| {
        format!("the topic {name} does not exist; list it in `topics` when you create the broker")
    })
}

/// Visits a partition's batches, markers included, from the one that holds `from` up to the high
/// watermark. Returns the log start offset and that high watermark.
pub(super) fn scan(
    cluster: &mut Cluster,
    topic: &Leaders,
    (partition, leader): (i32, i32),
    from: i64,
    mut visit: impl FnMut(&BatchView<'_>) -> Result<ControlFlow<()>>,
) -> Result<Range<i64>> {
    let operation = || format!("read partition {partition} of {}", topic.name);
    if leader < 0 {
        check_code(ErrorCode::LEADER_NOT_AVAILABLE.0, None, operation)?;
    }
    let mut offset_at = |timestamp| {
        let wanted = [(leader, topic.name.clone(), partition)];
        let found = sordini_client::offsets::list_all(cluster, wanted, timestamp)?.pop_first();
        let (_, found) = found.context("the ListOffsets response omits the partition")?;
        check_code(found.error_code, None, operation)?;
        anyhow::Ok(found.offset)
    };
    let range =
        offset_at(sordini_client::offsets::EARLIEST)?..offset_at(sordini_client::offsets::LATEST)?;
    let mut position = from.max(range.start);
    while position < range.end {
        let data = fetch(cluster, topic, (partition, leader), position)?;
        check_code(data.error_code, None, operation)?;
        let bytes = data.records.and_then(|records| records.contiguous()).unwrap_or_default();
        let before = position;
        for placed in walk(&bytes) {
            let batch = placed?.batch;
            if batch.base_offset() >= range.end || visit(&batch)?.is_break() {
                return Ok(range);
            }
            position = batch.next_offset();
        }
        ensure!(position > before, "cannot {}: no records at offset {position}", operation());
    }
    Ok(range)
}

fn fetch(
    cluster: &mut Cluster,
    topic: &Leaders,
    (partition, leader): (i32, i32),
    fetch_offset: i64,
) -> Result<PartitionData> {
    let partition_max_bytes = FETCH_BYTES;
    let partitions =
        vec![FetchPartition { partition, fetch_offset, partition_max_bytes, ..Default::default() }];
    let request = FetchRequest {
        // The records exist, so this only covers a read from a slow disk.
        max_wait_ms: 10_000,
        min_bytes: 1,
        topics: vec![FetchTopic { topic: topic.name.clone(), partitions, ..Default::default() }],
        ..Default::default()
    };
    let response = cluster.broker(leader)?.call_at(&request, FETCH_BY_NAME)?;
    check_code(response.error_code, None, || "fetch records".into())?;
    let mut partitions = response.responses.into_iter().flat_map(|topic| topic.partitions);
    partitions.next().context("the Fetch response omits the partition")
}

/// Visits the records of a batch.
pub(super) fn each_record(
    batch: &BatchView<'_>,
    mut visit: impl FnMut(RecordView<'_>),
) -> Result<()> {
    match batch.records_plain() {
        Some(mut records) => records.try_for_each(|record| record.map(&mut visit))?,
        None => batch.records(BATCH_BYTES_MAX)?.views().try_for_each(|r| r.map(&mut visit))?,
    }
    Ok(())
}

/// The transaction marker that a batch holds, if any.
pub(super) fn marker(batch: &BatchView<'_>) -> Option<Marker> {
    let mut records = batch.records_plain().filter(|_| batch.attributes().control())?;
    Marker::of(&records.next()?.ok()?)
}
