//! The tiered records of data directories. They stay in the object store, and the restored
//! manifests list them.

use super::choice::without_tails;
use super::later::name_of;
use super::salvage::Layout;
use super::takeover::{self, Newest};
use super::{Access, Found, Point, overlap, replacements};
use crate::Remedy;
use crate::bucket::claim::{self, Succession};
use crate::bucket::inventory::Inventory;
use crate::bucket::point::Index;
use crate::bucket::survey::Survey;
use crate::host::Host;
use crate::import::kafka::{KafkaLog, Place, Source, TieredCommits};
use crate::import::log::Cut;
use crate::text::names;
use anyhow::{Result, ensure};
use sordini_core::metadata::remote::{Chunk, CutEntry, Manifest, Position};
use sordini_log::Offset;
use std::collections::BTreeMap;

/// Gives the logs their manifests, and the result its own claim.
pub(super) fn attach(
    host: &dyn Host,
    found: &mut Found,
    access: Access,
    skips_damage: bool,
    point: &Point,
) -> Result<()> {
    let own = found.metadata.store_owner().filter(|owner| owner.number > 0);
    if access == Access::ReadOnly {
        let store = own.map(|own| Succession::new(host, own, access, Survey::default()));
        found.source.store = store.transpose()?;
        join(found);
        return Ok(());
    }
    let own = own.ok_or_else(|| {
        Remedy::OmitTakeOver.error("the source has never used an object store: omit --take-over")
    })?;
    let survey = claim::survey(host, access)?;
    let newest = Newest::read(host, &survey, found, access)?;
    let is_insistent = access == Access::Force && skips_damage;
    takeover::refuse_foreign(host, (&survey, &newest), (found, own), is_insistent)?;
    claim::refuse_running(host, &survey, access)?;
    let notes = takeover::refuse_later(host, (&survey, &newest), (found, own), access)?;
    claim::refuse_silenced(host, &survey, own.number, access)?;
    found.source.notes.extend(notes);
    // Only local records can be rewound.
    if skips_damage && !point.is_rewind() {
        overlap::prefer_store(host, found, &survey)?;
    }
    join(found);
    let donor = newest.point.filter(|point| point.header.id.owner == own.number);
    let donors = Vec::from_iter(donor.map(|point| without_tails(&point.index)));
    mend(host, found, &survey, own.number, donors)?;
    found.source.store = Some(Succession::new(host, own, access, survey)?);
    Ok(())
}

/// Leaves the logs without their manifests, and says which offsets that leaves out.
pub(super) fn omit(Found { metadata, logs, source, .. }: &mut Found) {
    let mut omitted = Vec::new();
    for (place @ (id, index), manifest) in metadata.manifests() {
        let (start, end) = (manifest.start.0, manifest.end.0);
        let log = logs.entry((id, index as u32)).or_default();
        if log.end <= start.max(log.first()) {
            let end = end.max(log.end);
            *log = KafkaLog { start: end, end, epoch: log.epoch, ..KafkaLog::default() };
        }
        log.start = log.start.max(start);
        for offsets in [start..log.first(), log.end..end].into_iter().filter(|r| !r.is_empty()) {
            let name = name_of(&[metadata], place);
            omitted.push(format!("{name} {} to {}", offsets.start, offsets.end - 1));
        }
    }
    if !omitted.is_empty() {
        let omitted = names(omitted);
        source.notes.push(format!(
            "LOST, since they were uploaded, and this disk lacks them: offsets {omitted}"
        ));
    }
    if metadata.manifests().next().is_some() {
        let advice = "its tiered topics need remote.log.storage.system.enable=true, and a new \
                      remote.log.storage.url";
        source.notes.push(advice.into());
    }
}

/// Puts each manifest before its log.
fn join(Found { metadata, logs, source, .. }: &mut Found) {
    for (place @ (id, index), manifest) in metadata.manifests() {
        let (name, end) = (name_of(&[metadata], place), manifest.end.0);
        let log = logs.entry((id, index as u32)).or_default();
        let epoch = log.epoch.map_or(0, |(epoch, _)| epoch).max(manifest.epoch);
        if is_behind(log, manifest) {
            let mut note = format!("{name} ends with its tiered records, at offset {end}");
            if log.first().max(manifest.start.0) < log.end {
                note += ". Its replica is behind, and is read only with --local-only";
            }
            source.notes.push(note);
            *log = KafkaLog { start: end, end, ..KafkaLog::default() };
        }
        (log.start, log.epoch) = (log.start.max(manifest.start.0), Some((epoch, log.end)));
        log.tiered_commits = TieredCommits::of(manifest);
        log.tiered = manifest.clone();
        log.tiered.truncate(Offset(log.first()));
        if log.first() > end && !manifest.chunks.is_empty() {
            source.notes.push(format!(
                "LOST, since these metadata are older than its log, and lack their chunks: offsets \
                 {end} to {} of {name}",
                log.first() - 1
            ));
        }
    }
}

/// Replaces the chunks that the store no longer has: by merged or repaired ones, or else by gaps.
fn mend(
    host: &dyn Host,
    found: &mut Found,
    survey: &Survey,
    owner: u64,
    mut donors: Vec<Index>,
) -> Result<()> {
    let Found { metadata, logs, source, lost, .. } = found;
    let tiered = logs.iter_mut().filter(|(_, log)| !log.tiered.chunks.is_empty());
    let entry = |manifest: Manifest| {
        let position = Position { stable: manifest.end, end: manifest.end, ..Position::default() };
        CutEntry { position, manifest, ..CutEntry::default() }
    };
    let all = tiered.map(|(&(id, n), log)| ((id, n as i32), entry(log.tiered.clone()), log));
    let (all, mut inventory): (Vec<_>, _) = (all.collect(), Inventory::new(survey));
    let mut has_searched = false;
    let layouts = loop {
        let layouts = all.iter().map(|(at, entry, _)| Layout::of(*at, entry, &donors, &inventory));
        let layouts: Vec<Layout> = layouts.collect();
        if inventory.look_for(host, layouts.iter().flat_map(Layout::objects))? {
            continue;
        }
        if std::mem::replace(&mut has_searched, true) || !layouts.iter().any(Layout::has_losses) {
            break layouts;
        }
        let each =
            all.iter().zip(&layouts).map(|((at, entry, _), one)| (*at, &entry.manifest, one));
        donors.extend(replacements::find(host, survey, owner, each)?);
    };
    for ((place, entry, log), layout) in all.into_iter().zip(layouts) {
        log.tiered = layout.manifest(&entry.manifest);
        for loss in layout.losses() {
            source.notes.push(loss.describe(host, &name_of(&[metadata], place)));
            lost.push((place, loss.offsets));
        }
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
             nodes with remote.log.storage.system.enable=true and that remote.log.storage.url. The \
             objects that were not restored stay there until you run `sordini store clean`"
        }
    }
}
