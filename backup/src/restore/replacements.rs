//! The chunks that were merged or repaired after both the source and the newest recovery point.
//! The objects that they have replaced may be deleted by now, and only a listing has them.

use super::salvage::Layout;
use crate::bucket::chunks;
use crate::bucket::point::Index;
use crate::bucket::survey::{Object, Survey};
use crate::host::{Host, Total};
use crate::workers;
use anyhow::Result;
use sordini_core::chunk::Unlisted;
use sordini_core::limits;
use sordini_core::metadata::PartitionId;
use sordini_core::metadata::remote::{Chunk, ChunkName, CutEntry, Manifest, Position};
use sordini_mutant::mutant;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;

/// A key does not tell where its object ends, so this many of those before a loss are read.
const EARLIER_MAX: usize = 4;

/// Those that may have lost offsets of the claim `owner`, as if other points had named them.
/// [`Layout`] takes one only if its leader epochs prove that it is of the same log.
pub fn find<'a>(
    host: &dyn Host,
    survey: &Survey,
    owner: u64,
    layouts: impl Iterator<Item = (PartitionId, &'a Manifest, &'a Layout)>,
) -> Result<Vec<Index>> {
    let mut jobs = Vec::new();
    for (place, manifest, layout) in layouts {
        jobs.extend(candidates(survey, place, layout).into_iter().map(|at| (at, manifest)));
    }
    if jobs.is_empty() {
        return Ok(Vec::new());
    }
    let total = Total::Pieces(jobs.len() as u64, "replacements of lost objects read");
    let entries = workers::run(host, jobs, total, |host, (object, manifest), course| {
        course.done.fetch_add(1, Relaxed);
        let found = chunks::read_replacement(host, &object.key(), object.name)?;
        Ok(found.and_then(|found| Some((object.place, entry(manifest, owner, &found)?))))
    })?;
    let mut donors: Vec<Index> = Vec::new();
    for (place, entry) in entries.into_iter().flatten() {
        match donors.iter_mut().find(|index| !index.contains_key(&place)) {
            Some(index) => _ = index.insert(place, entry),
            None => donors.push(Index::from([(place, entry)])),
        }
    }
    Ok(donors)
}

fn candidates(survey: &Survey, place: PartitionId, layout: &Layout) -> BTreeSet<Object> {
    let (losses, mut found) = (layout.losses(), BTreeSet::new());
    if losses.is_empty() {
        return found;
    }
    let used: BTreeSet<Object> = layout.objects().collect();
    let later =
        survey.objects.range(Object { place, is_tail: false, name: ChunkName::default() }..);
    let chunks = later.take_while(|object| object.place == place && !object.is_tail);
    let unused: Vec<&Object> = chunks.filter(|object| !used.contains(object)).collect();
    for loss in losses {
        let within = unused.partition_point(|object| object.name.base.0 <= loss.offsets.start);
        let end = unused.partition_point(|object| object.name.base.0 < loss.offsets.end);
        found.extend(unused[within.saturating_sub(EARLIER_MAX)..end].iter().copied());
    }
    found
}

/// An entry with this chunk alone. It expires with the last one of `own` that it overlaps.
fn entry(own: &Manifest, owner: u64, found: &Unlisted) -> Option<CutEntry> {
    // After a take-over, equal leader epochs no longer prove equal records.
    let chunk = match found.chunk.name.owner == owner {
        true => found.chunk,
        false => mutant!(O45, found.replacement(own, limits::DEFAULT.chunk_block_bytes), None)?,
    };
    let (start, end) = (chunk.name.base, chunk.next);
    let replaced = own.chunks_from(start).iter().take_while(|old| old.name.base < end);
    let chunk = Chunk { appended_ms: replaced.map(|old| old.appended_ms).max()?, ..chunk };
    let mut manifest = Manifest { start, end, chunks: vec![chunk], ..Manifest::default() };
    let mut last = (0, 0);
    for batch in found.batches.iter().take_while(|batch| batch.base_offset() < end.wire()) {
        let epoch = u32::try_from(batch.header().partition_leader_epoch()).ok()?;
        let base = u64::try_from(batch.base_offset()).ok()?;
        if epoch < last.0 || base < last.1 {
            return None;
        }
        manifest.epochs.begin(epoch, base);
        last = (epoch, base);
    }
    let position = Position { stable: end, end, ..Position::default() };
    Some(CutEntry { position, manifest, ..CutEntry::default() })
}
