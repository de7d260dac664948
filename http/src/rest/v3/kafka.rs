//! Calls to the brokers in the caller's name, which outlast the loss of a node.

use crate::caller::Caller;
use crate::error::ApiError;
use crate::rest::records::RETRIABLE;
use crate::rest::to_api_error;
use anyhow::{Context, Result};
use sordini_client::admin::describe_topic;
use sordini_client::offsets::{EARLIEST, LATEST, list_all};
use sordini_client::{Cluster, ErrorCode, RETRY_BACKOFF};
use sordini_client::{check_code, error_code, is_disconnected, is_retriable};
use sordini_wire::message::describe_cluster::DescribeClusterRequest;
use std::time::{Duration, Instant};

/// A node that has died stays in the metadata for some seconds.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a node may take to answer a question.
const READ_TIMEOUT: Duration = Duration::from_secs(6);
/// How long this node may take to learn of a change.
const METADATA_LAG: Duration = Duration::from_secs(3);

/// Runs `work`, which changes nothing, again after errors that may pass.
pub fn read<T>(
    caller: &Caller,
    mut work: impl FnMut(&mut Cluster) -> Result<T>,
) -> Result<T, ApiError> {
    let may_pass = |error: &anyhow::Error| {
        let is_unknown = error_code(error) == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        is_disconnected(error) || is_retriable(error) && !is_unknown
    };
    retry(caller, may_pass, |cluster| {
        cluster.set_response_timeout(READ_TIMEOUT)?;
        work(cluster)
    })
}

/// Runs `work` on the controller. It is repeated only if it is known to have had no effect.
pub fn change<T>(
    caller: &Caller,
    work: impl FnMut(&mut Cluster) -> Result<T>,
) -> Result<T, ApiError> {
    read(caller, |cluster| cluster.call_controller(&DescribeClusterRequest::default()))?;
    retry(caller, |error| error_code(error) == Some(ErrorCode::NOT_CONTROLLER), work)
}

/// Waits briefly until this node shows a change, so that the caller's next request sees it.
pub fn await_change(caller: &Caller, mut is_visible: impl FnMut(&mut Cluster) -> Result<bool>) {
    let started = Instant::now();
    while caller.with_cluster(&mut is_visible).is_ok_and(|is_visible| !is_visible)
        && started.elapsed() < METADATA_LAG
    {
        std::thread::sleep(RETRY_BACKOFF / 10);
    }
}

fn retry<T>(
    caller: &Caller,
    may_pass: impl Fn(&anyhow::Error) -> bool,
    mut work: impl FnMut(&mut Cluster) -> Result<T>,
) -> Result<T, ApiError> {
    let started = Instant::now();
    loop {
        match caller.with_cluster(&mut work) {
            Ok(done) => return Ok(done),
            Err(error) if !may_pass(&error) => return Err(api_error(&error)),
            Err(error) if started.elapsed() >= RETRY_TIMEOUT => {
                return Err(ApiError { code: RETRIABLE, ..api_error(&error) });
            }
            Err(_) => std::thread::sleep(RETRY_BACKOFF),
        }
    }
}

fn api_error(error: &anyhow::Error) -> ApiError {
    match error_code(error) {
        Some(ErrorCode::GROUP_ID_NOT_FOUND) => ApiError { code: 404, ..to_api_error(error) },
        _ => to_api_error(error),
    }
}

/// The log start offset and the high watermark of a partition.
pub fn offset_range(caller: &Caller, topic: &str, index: i32) -> Result<(i64, i64), ApiError> {
    let operation = || format!("find the offsets of partition {index} of {topic}");
    read(caller, |cluster| {
        let found = describe_topic(cluster, topic, false)?;
        found.check_partition(index)?;
        let leader = found.partitions[index as usize].leader;
        if leader < 0 {
            check_code(ErrorCode::LEADER_NOT_AVAILABLE.0, None, operation)?;
        }
        let mut offset = |timestamp| {
            let all = list_all(cluster, [(leader, found.name.clone(), index)], timestamp)?;
            let found = all.into_values().next().context("the ListOffsets response is empty")?;
            check_code(found.error_code, None, operation).map(|()| found.offset)
        };
        Ok((offset(EARLIEST)?, offset(LATEST)?))
    })
}
