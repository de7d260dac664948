//! Partitions the records of a request and writes them.

use super::{PARTITION_UNKNOWN, with_cluster};
use crate::caller::Caller;
use crate::error::ApiError;
use sordini_client::producer::Partitioner;
use sordini_client::time::now_ms;
use sordini_client::{Producer, ProducerConfig, Record};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long to wait for a partition without a leader.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);

/// The most records in a request; each takes memory, however small it is.
const RECORDS_MAX: usize = 10_000;

/// Refuses a request with too many records.
pub fn check_count(records: usize) -> Result<(), ApiError> {
    match records {
        0..=RECORDS_MAX => Ok(()),
        _ => Err(ApiError::new(413, format!("send at most {RECORDS_MAX} records at once"))),
    }
}

/// A record, ready to be written.
#[derive(Clone, Debug, Default)]
pub struct NewRecord {
    /// The partition, if the request names one.
    pub partition: Option<i32>,
    /// Milliseconds since the Unix epoch; `None` for the current time.
    pub time: Option<i64>,
    /// Its key.
    pub key: Option<Vec<u8>>,
    /// Its value.
    pub value: Option<Vec<u8>>,
    /// Its headers.
    pub headers: Vec<(String, Option<Vec<u8>>)>,
}

/// Where a record was written.
#[derive(Clone, Debug)]
pub struct Written {
    /// The partition.
    pub partition: i32,
    /// Its offset there.
    pub offset: i64,
    /// Its time.
    pub time: i64,
}

/// Writes one batch per partition, and returns the result of each record.
pub fn write(
    caller: &Caller,
    topic: &str,
    records: &[NewRecord],
) -> Result<Vec<Result<Written, ApiError>>, ApiError> {
    let known = with_cluster(caller, |cluster| cluster.topic(topic, true, RETRY_TIMEOUT))?;
    let count = known.partitions.len();
    let now = now_ms();
    let mut partitioner = Partitioner::new(count);
    // Records without a key share one partition, which varies between requests.
    (0..now as usize % count).for_each(|_| partitioner.advance());
    let mut parts: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
    for (n, record) in records.iter().enumerate() {
        let chosen = || partitioner.partition(record.key.as_deref()) as i32;
        let partition = record.partition.unwrap_or_else(chosen);
        if !(0..count as i32).contains(&partition) {
            let why = format!("{topic} has no partition {partition}");
            return Err(ApiError::new(PARTITION_UNKNOWN, why));
        }
        parts.entry(partition).or_default().push(n);
    }
    let mut done: Vec<Option<Result<Written, ApiError>>> = vec![None; records.len()];
    for (partition, numbers) in parts {
        let group = || numbers.iter().map(|n| &records[*n]);
        let headers: Vec<Vec<_>> = group()
            .map(|r| r.headers.iter().map(|(k, v)| (k.as_bytes(), v.as_deref())).collect())
            .collect();
        let batch = group().zip(&headers).map(|(record, headers)| Record {
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers,
            partition: Some(partition),
            timestamp: Some(record.time.unwrap_or(now)),
        });
        let config = ProducerConfig {
            create_topic: false,
            timeout: RETRY_TIMEOUT,
            request_timeout: RETRY_TIMEOUT,
            ..ProducerConfig::default()
        };
        let first = with_cluster(caller, |cluster| {
            Producer::new(cluster, topic, config)?.send_batch(partition, batch)
        });
        for (n, at) in numbers.into_iter().zip(0..) {
            let time = records[n].time.unwrap_or(now);
            let written = |first| Written { partition, offset: first + at, time };
            done[n] = Some(first.clone().map(written));
        }
    }
    Ok(done.into_iter().map(|one| one.expect("each went somewhere")).collect())
}
