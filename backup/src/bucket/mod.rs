//! The object store of a tiered cluster, as the tools read it: with retries, and verified.

pub(crate) mod chunks;
pub(crate) mod claim;
pub(crate) mod point;

use crate::host::{Host, Total};
use crate::workers;
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use sordini_core::seam::store::{StoreError, StoreErrorKind, StoreOk, StoreRequest};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The pauses between the attempts of a request, ms.
const BACKOFF_MS: [u64; 8] = [10, 50, 100, 200, 400, 800, 1600, 3200];

/// Repeats a request until `accept` takes its result. `None` if the last result was not accepted.
fn retry<T>(
    host: &dyn Host,
    request: &StoreRequest,
    accept: &dyn Fn(StoreOk) -> Option<T>,
) -> Result<Option<T>, StoreError> {
    // Failures in a row have their own limit: a missing object uses up all the other attempts.
    let (mut after_response, mut after_failure) = (BACKOFF_MS.iter(), BACKOFF_MS.iter());
    loop {
        let result = host.store(request.clone()).map(accept);
        let pause = if result.as_ref().is_err_and(|error| error.kind != StoreErrorKind::NotFound) {
            after_failure.next()
        } else {
            after_failure = BACKOFF_MS.iter();
            after_response.next()
        };
        match (result, pause.copied()) {
            (result @ Ok(Some(_)), _) | (result, None) => return result,
            (Err(error), _) if error.kind == StoreErrorKind::Exists => return Err(error),
            (_, Some(ms)) => host.sleep(Duration::from_millis(ms)),
        }
    }
}

/// Reads a range of an object. `None` if it is missing, or `verify` keeps rejecting it.
fn get<T>(
    host: &dyn Host,
    key: &str,
    range: Range<u64>,
    verify: &dyn Fn(Bytes) -> Option<T>,
) -> Result<Option<T>> {
    let get = StoreRequest::Get { key: key.into(), at: range.start, len: range.end - range.start };
    let accept = |read| if let StoreOk::Bytes(bytes) = read { verify(bytes) } else { None };
    match retry(host, &get, &accept) {
        Err(error) if error.kind == StoreErrorKind::NotFound => Ok(None),
        read => read.with_context(|| format!("cannot read {key} in the object store")),
    }
}

/// All keys with a prefix.
fn list(host: &dyn Host, prefix: &str) -> Result<Vec<String>> {
    let mut all = Vec::new();
    loop {
        let request = StoreRequest::List { prefix: prefix.into(), after: all.last().cloned() };
        let page = retry(host, &request, &Some).context("cannot list the object store")?;
        let Some(StoreOk::Keys { keys, has_more }) = page else { bail!("a listing has no keys") };
        all.extend(keys);
        if !has_more {
            return Ok(all);
        }
    }
}

/// Which of these keys have no object.
pub(crate) fn missing(host: &dyn Host, mut keys: BTreeSet<String>) -> Result<BTreeSet<String>> {
    let prefixes = keys.iter().filter_map(|key| Some(key[..=key.rfind('/')?].to_owned()));
    let prefixes = Vec::from_iter(prefixes.collect::<BTreeSet<_>>());
    let total = Total::Pieces(prefixes.len() as u64, "prefixes listed");
    let found = workers::run(host, prefixes, total, |host, prefix, course| {
        ensure!(!course.is_over.load(Relaxed), "cancelled");
        list(host, &prefix).inspect(|_| _ = course.done.fetch_add(1, Relaxed))
    })?;
    found.iter().flatten().for_each(|key| _ = keys.remove(key));
    Ok(keys)
}
