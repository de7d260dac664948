//! The tiered records of data directories. They stay in the object store, and the restored
//! manifests list them.

use super::{Access, Found, Point};
use crate::bucket::{claim, missing, point};
use crate::host::Host;
use crate::import::kafka::{KafkaLog, Place, Source};
use crate::import::log::Cut;
use crate::text::names;
use anyhow::{Context, Result, ensure};
use sordini_core::metadata::PartitionId;
use sordini_core::metadata::remote::{Chunk, Manifest};
use sordini_log::Offset;
use std::collections::{BTreeMap, BTreeSet};

/// Gives the logs their manifests, and the result its own claim.
pub(super) fn attach(host: &dyn Host, found: &mut Found, access: Access) -> Result<()> {
    let Found { metadata, logs, source, .. } = found;
    let old = metadata.store_owner().filter(|owner| owner.number > 0);
    let mut absent = BTreeSet::new();
    let owner = if access == Access::ReadOnly {
        old.map(|old| claim::detached(host, old)).transpose()?
    } else {
        let old = old.context("the source has never used an object store: omit --take-over")?;
        let newest = claim::newest(host)?;
        ensure!(
            newest.bucket == old.bucket,
            "--take-over names the object store of another cluster: pass the source's \
             remote.log.storage.url"
        );
        let owner = claim::successor(host, newest, access)?;
        if access == Access::TakeOver
            && let Ok(point) = point::choose(host, None, false, &mut Vec::new())
        {
            // The new owner deletes that point, which may have the only copy of these records.
            let ahead = point.index.iter().filter_map(|(&(id, index), entry)| {
                let local = logs.get(&(id, index as u32)).map_or(0, |log| log.end);
                let tiered = metadata.manifest((id, index)).map_or(0, |manifest| manifest.end.0);
                let topic = point.metadata.topic_by_id(id)?;
                let is_deleted =
                    metadata.topic_by_id(id).is_none() && metadata.end() > point.metadata.end();
                (entry.position.end.0 > local.max(tiered) && !is_deleted)
                    .then(|| format!("{}-{index}", topic.name))
            });
            let ahead = names(ahead);
            ensure!(
                ahead.is_empty(),
                "the newest recovery point has later records of {ahead}. Restore from the URL, add \
                 the directories of other nodes, or give those records up with --force"
            );
        }
        let keys =
            metadata.manifests().flat_map(|(at, m)| m.chunks.iter().map(move |c| c.name.key(at)));
        absent = missing(host, keys.collect())?;
        Some(owner)
    };
    source.store = owner.map(|owner| (owner, access));
    source.notes.extend(owner.map(|_| advice(access).to_owned()));
    for (place @ (id, index), manifest) in metadata.manifests() {
        let name = format!("{}-{index}", metadata.topic_by_id(id).context("no topic")?.name);
        let log = logs.entry((id, index as u32)).or_default();
        let epoch = log.epoch.map_or(0, |(epoch, _)| epoch).max(manifest.epoch);
        if is_behind(log, manifest) {
            let end = manifest.end.0;
            source.notes.push(format!("{name} ends with its tiered records, at offset {end}"));
            *log = KafkaLog { start: end, end, ..KafkaLog::default() };
        }
        (log.start, log.epoch) = (log.start.max(manifest.start.0), Some((epoch, log.end)));
        log.tiered = manifest.clone();
        log.tiered.truncate(Offset(log.first()));
        source.notes.extend(drop_missing(&name, place, &mut log.tiered, &absent));
    }
    Ok(())
}

/// Whether the store has committed records that a replica lacks. One with a later epoch than the
/// manifest's has lost them for good, and reused their offsets.
fn is_behind(log: &KafkaLog, manifest: &Manifest) -> bool {
    let last = log.history.last().map(|(epoch, _)| *epoch);
    let is_older = last.is_some() && last < manifest.epochs.last();
    log.end < manifest.start.0
        || is_older
        || log.end < manifest.end.0 && last <= Some(manifest.epoch)
}

/// A manifest has no gaps, so it begins after its last missing chunk. Returns the note.
pub(super) fn drop_missing(
    name: &str,
    place: PartitionId,
    manifest: &mut Manifest,
    missing: &BTreeSet<String>,
) -> Option<String> {
    let last =
        manifest.chunks.iter().rposition(|chunk| missing.contains(&chunk.name.key(place)))?;
    let (from, Chunk { name: chunk, next, .. }) = (manifest.start, manifest.chunks[last]);
    manifest.start = next;
    manifest.chunks.drain(..=last);
    let (to, key) = (next.0 - 1, chunk.key(place));
    Some(format!("LOST, since {key} has expired or is missing: offsets {from} to {to} of {name}"))
}

/// Only local records are scanned and rewritten, so no partition can end among its tiered ones.
pub(super) fn refuse_rewind(
    source: &Source,
    point: &Point,
    cuts: &BTreeMap<Place, Cut>,
) -> Result<()> {
    for (place @ (topic, index), log) in &source.logs {
        let Manifest { end, chunks, .. } = &log.tiered;
        let is_late = |chunk: &Chunk| point.time_ms.is_some_and(|ms| chunk.max_timestamp > ms);
        let keeps_local = cuts.get(place).and_then(|cut| cut.end).unwrap_or(log.end) > end.0;
        ensure!(
            chunks.is_empty()
                || point.offsets.get(place).is_none_or(|offset| *offset >= end.0)
                    && (keeps_local || !chunks.iter().any(is_late)),
            "{topic}-{index} cannot be rewound that far: its records below offset {end} are only \
             in the object store. Choose a later point, or a backup made with --broker"
        );
    }
    Ok(())
}

/// How the result must be started.
pub(super) fn advice(access: Access) -> &'static str {
    match access {
        Access::ReadOnly => {
            "tiered records were not copied. This copy reads them from the source's object store \
             until they expire there, and NEVER UPLOADS: start it with \
             remote.log.storage.system.enable=true, the source's remote.log.storage.url (by \
             default, file:// and the directory `remote` in its data directory) and \
             remote.log.storage.read.only=true. To replace the source, see docs/bucket-restore.md"
        }
        Access::TakeOver | Access::Force => {
            "tiered records stay in the object store, which now belongs to this cluster: start all \
             nodes with remote.log.storage.system.enable=true and that remote.log.storage.url. It \
             then deletes the objects that were not restored"
        }
    }
}
