//! The object store of a tiered cluster, as the tools read it: with retries, and verified.
//!
//! Any object may be missing, empty or corrupt, and any listing incomplete. None of that permits
//! anything, and an object counts as lost only when repeated GETs agree.

pub(crate) mod chunks;
pub(crate) mod claim;
pub(crate) mod inventory;
pub(crate) mod point;
pub(crate) mod survey;
mod watch;

use crate::host::{Course, Host, Total};
use crate::workers;
use anyhow::{Context, Result, bail, ensure};
use bytes::{Bytes, BytesMut};
use sordini_core::seam::store::{StoreErrorKind, StoreOk, StoreRequest, StoreResult};
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The pauses after failed requests, ms.
const BACKOFF_MS: [u64; 8] = [10, 50, 100, 200, 400, 800, 1600, 3200];
/// The pauses after responses that call an object missing, or have wrong bytes, ms.
const REREAD_MS: [u64; 7] = [5, 5, 10, 10, 20, 40, 80];
/// The pauses before the requests that confirm an absence, ms.
const CONFIRM_MS: [u64; 4] = [0, 5, 20, 100];
/// The most that one GET asks for, so that it ends within its timeout on a slow link.
const SLICE_BYTES: u64 = 4 << 20;
/// A larger read is repeated only twice.
const LARGE_BYTES: u64 = 64 << 20;

/// Repeats a request until the store responds to it.
fn retry(host: &dyn Host, request: &StoreRequest) -> StoreResult {
    let mut pauses = BACKOFF_MS.iter();
    loop {
        let result = host.store(request.clone());
        let is_response = match result.as_ref().map_err(|error| error.kind) {
            Ok(_) | Err(StoreErrorKind::Exists) => true,
            Err(StoreErrorKind::NotFound) => matches!(request, StoreRequest::Get { .. }),
            Err(_) => false,
        };
        match pauses.next().filter(|_| !is_response) {
            Some(ms) => host.sleep(Duration::from_millis(*ms)),
            None => return result,
        }
    }
}

/// Repeats a read after each of the pauses, until it has a result.
fn reread<T>(
    host: &dyn Host,
    pauses_ms: &[u64],
    read: &dyn Fn() -> Result<Option<T>>,
) -> Result<Option<T>> {
    for ms in pauses_ms {
        if let Some(found) = read()? {
            return Ok(Some(found));
        }
        host.sleep(Duration::from_millis(*ms));
    }
    read()
}

/// One GET, unverified. `None` if there is no such object.
fn slice(host: &dyn Host, key: &str, at: u64, len: u64) -> Result<Option<Bytes>> {
    match retry(host, &StoreRequest::Get { key: key.into(), at, len }) {
        Ok(StoreOk::Bytes(bytes)) => Ok(Some(bytes)),
        Ok(_) => bail!("the object store has answered a read of {key} without bytes"),
        Err(error) if error.kind == StoreErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).context(format!("cannot read {key} in the object store")),
    }
}

/// Reads a range of an object, in slices. `None` if it is missing, or `verify` keeps rejecting it.
fn download<T>(
    host: &dyn Host,
    key: &str,
    range: Range<u64>,
    course: &Course,
    verify: &dyn Fn(Bytes) -> Option<T>,
) -> Result<Option<T>> {
    let is_large = range.end - range.start > LARGE_BYTES;
    reread(host, if is_large { &REREAD_MS[..2] } else { &REREAD_MS }, &|| {
        let mut all = BytesMut::new();
        for at in range.clone().step_by(SLICE_BYTES as usize) {
            ensure!(!course.is_over.load(Relaxed), "cancelled");
            let len = SLICE_BYTES.min(range.end - at);
            let Some(bytes) = slice(host, key, at, len)? else { return Ok(None) };
            course.done.fetch_add(bytes.len() as u64, Relaxed);
            all.extend_from_slice(&bytes);
            if (bytes.len() as u64) < len {
                break;
            }
        }
        Ok(verify(all.freeze()))
    })
}

/// The same without progress.
fn get<T>(
    host: &dyn Host,
    key: &str,
    range: Range<u64>,
    verify: &dyn Fn(Bytes) -> Option<T>,
) -> Result<Option<T>> {
    download(host, key, range, &Course::default(), verify)
}

/// Which of these have no object. All are asked for in rounds, so that they share the pauses.
pub(crate) fn absent<T: Send>(
    host: &dyn Host,
    mut all: Vec<T>,
    key: impl Fn(&T) -> String + Sync,
) -> Result<Vec<T>> {
    for ms in CONFIRM_MS {
        if all.is_empty() {
            break;
        }
        host.sleep(Duration::from_millis(ms));
        let total = Total::Pieces(all.len() as u64, "objects looked for");
        let left = workers::run(host, all, total, |host, one, course| {
            course.done.fetch_add(1, Relaxed);
            Ok(slice(host, &key(&one), 0, 1)?.is_none().then_some(one))
        })?;
        all = left.into_iter().flatten().collect();
    }
    Ok(all)
}

/// The first keys with a prefix above `after`, and whether there are more.
fn page(host: &dyn Host, prefix: &str, after: Option<&str>) -> Result<(Vec<String>, bool)> {
    let request = StoreRequest::List { prefix: prefix.into(), after: after.map(Into::into) };
    match retry(host, &request).context("cannot list the object store")? {
        StoreOk::Keys { keys, has_more } if !(has_more && keys.is_empty()) => Ok((keys, has_more)),
        _ => bail!("the object store has answered a listing without keys"),
    }
}

/// Like [`page`], but an empty one is asked for again.
fn confirmed_page(
    host: &dyn Host,
    prefix: &str,
    after: Option<&str>,
) -> Result<(Vec<String>, bool)> {
    let read = || Ok(Some(page(host, prefix, after)?).filter(|(keys, _)| !keys.is_empty()));
    Ok(reread(host, &CONFIRM_MS[1..], &read)?.unwrap_or_default())
}
