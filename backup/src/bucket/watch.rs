//! Whether a cluster still writes to the store.
//!
//! No wall clock is consulted: a heartbeat that looks hours old may be that of a running cluster
//! whose clock is wrong, or ours may be. Only a change in the store is a sign of life.

use super::survey::{Survey, heartbeat};
use super::{confirmed_page, get, page};
use crate::host::{Host, Total};
use anyhow::{Context, Result, bail};
use bytes::Bytes;
use sordini_core::metadata::remote::{Heartbeat, Owner, POINT_PREFIX};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// A cluster counts as stopped once it has missed so many heartbeats.
const MISSED_HEARTBEATS: u64 = 3;
/// No cluster has a longer time between two heartbeats, ms.
const INTERVAL_MS_MAX: u64 = 30_000;
/// Where each node writes a new probe when it or a peer starts, also without a controller.
const PROBE_PREFIX: &str = "probes/";
const PROBE_BYTES_MAX: u64 = 256;

/// A survey with the heartbeat and the probes, which a take-over must be able to ask for.
pub fn survey(host: &dyn Host) -> Result<Survey> {
    let keys = Survey::list(host)?;
    Ok(Survey { heartbeat: read_heartbeat(host)?, probes: probes(host)?, ..keys })
}

/// Fails unless the store stays as it is for longer than a running cluster would leave it.
pub fn await_silence(host: &dyn Host, before: &Survey) -> Result<()> {
    let interval_ms = before.heartbeat.map_or(INTERVAL_MS_MAX, |beat| beat.interval_ms);
    let seconds = (MISSED_HEARTBEATS * interval_ms.min(INTERVAL_MS_MAX)).div_ceil(1000);
    let what = match before.heartbeat {
        Some(beat) => format!("a cluster used this store at {}", host.show_time(beat.written_ms)),
        None => format!("{} is missing or corrupt", Heartbeat::KEY),
    };
    host.warn(&format!("sordini: {what}; watching it for {seconds} s"));
    host.run(1, Total::Pieces(seconds, "seconds"), &|host, _, course| {
        while course.done.fetch_add(1, Relaxed) < seconds && !course.is_over.load(Relaxed) {
            host.sleep(Duration::from_secs(1));
            let mut now = Survey { heartbeat: read_heartbeat(host)?, ..Survey::default() };
            now.add(&page(host, POINT_PREFIX, None)?.0);
            compare(before, &now)?;
        }
        Ok(())
    })?;
    // Leaders upload chunks without a controller, which writes the heartbeat.
    refuse_changes(host, before)
}

/// Fails if anything has been written since a survey.
pub fn refuse_changes(host: &dyn Host, before: &Survey) -> Result<()> {
    compare(before, &survey(host)?)
}

fn read_heartbeat(host: &dyn Host) -> Result<Option<Heartbeat>> {
    heartbeat(host).context("cannot tell whether a cluster still runs (--force does not ask)")
}

fn probes(host: &dyn Host) -> Result<BTreeMap<String, Bytes>> {
    // A line of text that ends with its CRC-32.
    let verify = |bytes: Bytes| {
        let (line, crc) = std::str::from_utf8(&bytes).ok()?.rsplit_once(' ')?;
        (crc == format!("{:08x}\n", crc32fast::hash(line.as_bytes()))).then(|| bytes.clone())
    };
    let is_ours =
        |key: &String| key.strip_prefix(PROBE_PREFIX).is_some_and(|n| n.parse::<i32>().is_ok());
    let mut probes = BTreeMap::new();
    for key in confirmed_page(host, PROBE_PREFIX, None)?.0.into_iter().filter(is_ours) {
        probes.extend(get(host, &key, 0..PROBE_BYTES_MAX, &verify)?.map(|bytes| (key, bytes)));
    }
    Ok(probes)
}

/// Objects that have gone mean nothing: a lifecycle rule or an incomplete listing does that too.
fn compare(before: &Survey, now: &Survey) -> Result<()> {
    let has_beaten = now.heartbeat.is_some() && now.heartbeat != before.heartbeat;
    let probe = now.probes.iter().find(|(key, bytes)| before.probes.get(*key) != Some(*bytes));
    let new = (has_beaten.then(|| Heartbeat::KEY.to_owned()))
        .or_else(|| probe.map(|(key, _)| key.clone()))
        .or_else(|| now.points.difference(&before.points).next().map(|id| id.key()))
        .or_else(|| now.objects.difference(&before.objects).next().map(|object| object.key()))
        .or_else(|| now.claims.difference(&before.claims).next().map(|n| Owner::key(*n)));
    let Some(key) = new else { return Ok(()) };
    bail!(
        "a cluster is still writing to this object store ({key} is new). Stop it first, or restore \
         a copy with --read-only. --force takes the store away from it"
    )
}
