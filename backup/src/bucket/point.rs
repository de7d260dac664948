//! Chooses and reads a recovery point.
//!
//! The newest object may be the late put of a deposed controller, whose chunks are gone. So a
//! point counts only if all its objects exist.

use super::{get, list, missing};
use crate::host::Host;
use crate::import::apply;
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use sordini_core::metadata::remote::{CutEntry, CutHeader, CutId, POINT_PREFIX};
use sordini_core::metadata::{Metadata, MetadataRecord, PartitionId};
use std::collections::{BTreeMap, BTreeSet};

/// The contents of a cut's object.
pub struct RecoveryPoint {
    pub header: CutHeader,
    pub index: BTreeMap<PartitionId, CutEntry>,
    pub metadata: Metadata,
    /// The keys that it names and the store lacks.
    pub missing: BTreeSet<String>,
}

/// The newest complete point that is not later than `until_ms`.
pub fn choose(
    host: &dyn Host,
    until_ms: Option<i64>,
    skips_damage: bool,
    notes: &mut Vec<String>,
) -> Result<RecoveryPoint> {
    let ids: Vec<CutId> =
        list(host, POINT_PREFIX)?.iter().filter_map(|k| CutId::parse(k)).collect();
    ensure!(
        !ids.is_empty(),
        "the object store has no recovery point: its cluster has not completed one, or has \
         remote.log.recovery.points=0"
    );
    let (mut newest, mut passed) = (None, Vec::new());
    for id in ids.into_iter().rev() {
        let Some(mut point) = read(host, id)? else {
            passed.push(format!("{} is corrupt, or of a newer release", id.key()));
            continue;
        };
        let time = host.show_time(point.header.taken_ms);
        if until_ms.is_some_and(|until_ms| point.header.taken_ms > until_ms) {
            passed.push(format!("that of {time} is later than --until"));
        } else {
            let objects = point.index.iter().flat_map(|(place, entry)| entry.objects(*place));
            point.missing = missing(host, objects.map(|(key, _)| key).collect())?;
            let deleted = newest.as_ref().map(|newest| point.drop_deleted(newest)).transpose()?;
            let Some(key) = point.missing.first().filter(|_| !skips_damage) else {
                notes.extend(
                    passed.iter().map(|why| format!("NOT THE NEWEST recovery point: {why}")),
                );
                notes.extend(deleted.into_iter().flatten());
                return Ok(point);
            };
            passed.push(format!("that of {time} lacks {key} (--skip-damaged restores the rest)"));
        }
        newest.get_or_insert(point.metadata);
    }
    bail!("no recovery point can be used: {}", passed.join("; "))
}

impl RecoveryPoint {
    /// Leaves out the topics that were deleted later and have lost objects. Returns the notes.
    fn drop_deleted(&mut self, later: &Metadata) -> Result<Vec<String>> {
        let (mut deleted, mut notes) = (BTreeSet::new(), Vec::new());
        for (place, entry) in self.index.iter().filter(|(at, _)| later.topic_by_id(at.0).is_none())
        {
            let gone = entry.objects(*place).filter(|(key, _)| self.missing.remove(key));
            deleted.extend(gone.map(|_| place.0));
        }
        for topic in deleted {
            let name = &self.metadata.topic_by_id(topic).context("an unknown topic")?.name;
            notes.push(format!("{name} is left out: it was deleted later, with its objects"));
            apply(&mut self.metadata, MetadataRecord::TopicDeleted { topic })?;
        }
        Ok(notes)
    }
}

fn read(host: &dyn Host, id: CutId) -> Result<Option<RecoveryPoint>> {
    let key = id.key();
    let Some(header) = get(host, &key, 0..CutHeader::BYTES, &|b| CutHeader::decode(&b))? else {
        return Ok(None);
    };
    let verify = |mut rest: Bytes| {
        let parts = [rest.split_to(rest.len().min(header.index.0 as usize)), rest];
        let found = parts.each_ref().map(|part| (part.len() as u64, crc32fast::hash(part)));
        (found == [header.index, header.metadata]).then_some(parts)
    };
    let body = CutHeader::BYTES..CutHeader::BYTES + header.index.0 + header.metadata.0;
    let Some([mut entries, metadata]) = get(host, &key, body, &verify)? else { return Ok(None) };
    let failed = || format!("cannot read {key}: run the release that wrote it");
    let (metadata, mut index) = (Metadata::given(&metadata).with_context(failed)?, BTreeMap::new());
    while !entries.is_empty() {
        index.extend([CutEntry::take(&mut entries).with_context(failed)?]);
    }
    Ok(Some(RecoveryPoint { header, index, metadata, missing: BTreeSet::new() }))
}
