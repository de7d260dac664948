//! Damaged segments whose records the object store has too. The restored log then starts at the end
//! of its manifest, as if it had been offloaded.

use super::Found;
use super::later::name_of;
use crate::bucket::inventory::Inventory;
use crate::bucket::survey::{Object, Survey};
use crate::host::{Host, Total};
use crate::import::batches;
use crate::import::kafka::KafkaLog;
use crate::workers;
use anyhow::Result;
use sordini_core::metadata::remote::Manifest;
use sordini_log::Offset;
use std::ops::ControlFlow;

/// Replaces such segments by their chunks, if all of those are intact.
pub(super) fn prefer_store(host: &dyn Host, found: &mut Found, survey: &Survey) -> Result<()> {
    let Found { metadata, logs, source, .. } = found;
    let jobs = logs.iter_mut().filter_map(|(&(id, index), log)| {
        let place = (id, index as i32);
        Some((place, metadata.manifest(place).filter(|manifest| covers(manifest, log))?, log))
    });
    let jobs = Vec::from_iter(jobs);
    let segments = jobs.iter().flat_map(|(_, manifest, log)| {
        log.segments.iter().filter(|segment| segment.base < manifest.end.0)
    });
    let total = Total::Bytes(segments.map(|segment| segment.bytes).sum());
    let damaged = workers::run(host, jobs, total, |host, (place, manifest, log), course| {
        let damage = batches::read(host.disk(), log, course, &mut |batch, _| {
            let is_last = batch.next_offset() >= manifest.end.wire();
            Ok(if is_last { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        Ok(damage.places.into_iter().next().map(|what| (place, manifest, log, what)))
    })?;
    for (place, manifest, log, what) in damaged.into_iter().flatten() {
        let chunks = manifest.chunks_from(Offset(log.first())).iter();
        let objects = chunks.map(|c| (Object { place, is_tail: false, name: c.name }, *c));
        if !Inventory::new(survey).verify(host, objects)? {
            let (name, first) = (name_of(&[metadata], place), log.first().max(manifest.start.0));
            let last = manifest.end.0 - 1;
            source.notes.push(format!(
                "{what}; offsets {first} to {last} of {name} are read from the object store"
            ));
            start_after(log, manifest);
        }
    }
    Ok(())
}

/// Whether the chunks have the log's first records, and the log goes on from their end.
fn covers(manifest: &Manifest, log: &KafkaLog) -> bool {
    let (first, end) = (log.first().max(manifest.start.0), manifest.end.0);
    let epoch = log.history.iter().rfind(|(_, start)| *start < end).map(|(epoch, _)| *epoch);
    (first + 1..=log.end).contains(&end)
        && epoch == manifest.epochs.last()
        && !manifest.chunks_from(Offset(first)).iter().any(|chunk| chunk.is_gap())
        && !manifest.markers.iter().any(|marker| marker.is_open)
}

fn start_after(log: &mut KafkaLog, manifest: &Manifest) {
    let start = manifest.end.0;
    log.start = start;
    log.segments.retain(|segment| segment.next > Some(start));
    if let Some(first) = log.segments.first_mut().filter(|first| first.base < start) {
        (first.base, first.is_excerpt) = (start, true);
    }
    log.lost.retain_mut(|lost| {
        lost.start = lost.start.max(start);
        !lost.is_empty()
    });
    log.set_tiered_aborts(manifest);
}
