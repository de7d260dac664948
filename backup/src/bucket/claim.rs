//! Who may write to the prefix after a restore.
//!
//! A copy of a cluster never keeps its identity: two writers would delete each other's objects.

use super::{get, list, retry};
use crate::host::{Host, Total};
use anyhow::{Context, Result, ensure};
use sordini_core::metadata::remote::{Heartbeat, OWNER_PREFIX, Owner};
use sordini_core::seam::store::{StoreErrorKind, StoreRequest};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// A cluster counts as stopped once it has missed so many heartbeats.
const MISSED_HEARTBEATS: u64 = 3;
/// The clocks of that cluster and of this machine are assumed to agree within this, ms.
const SKEW_MS: u64 = 300_000;

/// What the restored cluster may do with the object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// It only reads the history. The restore writes nothing to the store either.
    ReadOnly,
    /// It becomes the only writer, unless the previous one still runs.
    TakeOver,
    /// The same without that check.
    Force,
}

/// The claim for a copy, which matches no object and so permits no write.
pub fn detached(host: &dyn Host, owner: Owner) -> Result<Owner> {
    Ok(Owner { cluster: u128::from_be_bytes(host.random()?) as u64, ..owner })
}

/// The claim of the prefix's writer.
pub fn newest(host: &dyn Host) -> Result<Owner> {
    let number = list(host, OWNER_PREFIX)?.iter().filter_map(|key| Owner::number_of(key)).max();
    let what = "no cluster has used this URL: pass the exact value of its remote.log.storage.url";
    read(host, number.context(what)?)
}

/// The claim that follows `newest`. Nothing is written yet.
pub fn successor(host: &dyn Host, newest: Owner, access: Access) -> Result<Owner> {
    if access == Access::TakeOver {
        refuse_running(host)?;
    }
    let number = newest.number + u64::from(access != Access::ReadOnly);
    detached(host, Owner { number, ..newest })
}

/// Takes the prefix over.
pub fn write(host: &dyn Host, owner: Owner) -> Result<()> {
    let create = StoreRequest::Create { key: Owner::key(owner.number), body: vec![owner.encode()] };
    match retry(host, &create, &Some) {
        // It may be the first attempt of this request.
        Err(error) if error.kind == StoreErrorKind::Exists => {}
        created => _ = created.context("cannot take the object store over")?,
    }
    ensure!(
        read(host, owner.number)? == owner,
        "another restore has just taken the object store over: use its result, or run this again"
    );
    Ok(())
}

/// The controller's last heartbeat.
pub fn heartbeat(host: &dyn Host) -> Result<Option<Heartbeat>> {
    get(host, Heartbeat::KEY, 0..Heartbeat::BYTES_MAX, &|bytes| Heartbeat::decode(&bytes))
}

fn read(host: &dyn Host, number: u64) -> Result<Owner> {
    let key = Owner::key(number);
    let owner = get(host, &key, 0..Owner::BYTES_MAX, &|bytes| Owner::decode(&bytes))?;
    owner.with_context(|| format!("{key} is corrupt: put back an intact version of that object"))
}

fn refuse_running(host: &dyn Host) -> Result<()> {
    let Some(first) = heartbeat(host)? else { return Ok(()) };
    let silence_ms = MISSED_HEARTBEATS * first.interval_ms;
    if host.now_ms().saturating_sub(first.written_ms) > (silence_ms + SKEW_MS) as i64 {
        return Ok(());
    }
    let (seconds, time) = (silence_ms.div_ceil(1000), host.show_time(first.written_ms));
    host.warn(&format!(
        "sordini: a cluster used this store at {time}; watching it for {seconds} s"
    ));
    host.run(1, Total::Pieces(seconds, "seconds"), &|host, _, course| {
        while course.done.fetch_add(1, Relaxed) < seconds && !course.is_over.load(Relaxed) {
            host.sleep(Duration::from_secs(1));
            ensure!(
                heartbeat(host)? == Some(first),
                "a cluster is still writing to this object store. Stop it first, or restore a copy \
                 with --read-only. --force takes the store away from it"
            );
        }
        Ok(())
    })
}
