//! An object that nothing names may still have the last copy of records. Its *successors* are the
//! objects that should have them now, and it is deleted only after they were read back in full.
//!
//! A leader's earlier read does not count. Once it has let its segments go, the object is all that
//! can repair a successor that has been corrupted since.

use super::batch::BATCH_MAX;
use super::cuts::Schedule;
use super::scrub::{Check, Finding, Object, Part};
use crate::metadata::remote::{Chunk, ChunkName, POINT_PREFIX};
use crate::metadata::{Metadata, PartitionId};
use crate::seam::store::{StoreRequest, StoreResult};
use sordini_btree::BTreeSet;
use sordini_log::Offset;
use sordini_mutant::mutant;

/// The most chunks that an object of unknown length is taken to overlap. No merge has more.
const OVERLAPS_MAX: usize = 64;
/// No further read joins a batch that has so many times the size of the largest chunk.
const BATCH_CHUNKS_MAX: u64 = 2;

/// The checks that must pass before an object is deleted.
#[derive(Clone, Debug, Default)]
pub(super) struct Successors {
    pub checks: Vec<Check>,
    /// Whether it may have records of a gap, which nothing else has.
    pub overlaps_gap: bool,
}

/// The objects that were just found intact, by key.
#[derive(Clone, Debug, Default)]
pub(super) struct Verified(BTreeSet<String>);

impl Successors {
    /// Those of a chunk, a tail or a recovery point.
    pub fn of(
        metadata: &Metadata,
        schedule: &Schedule,
        key: &str,
        chunk_bytes_max: u64,
    ) -> Successors {
        let later = |place, name: ChunkName| {
            metadata.manifest(place).map_or(&[][..], |manifest| manifest.chunks_from(name.base))
        };
        let mut all = Successors::default();
        if mutant!(O46, false, true) {
            return all;
        }
        if let Some((place, name)) = ChunkName::parse(key) {
            let chunks = later(place, name);
            let keeps_it = |c: &Chunk| c.is_gap() && c.name == name.keeping_gap(c.name.base);
            // Remnants may lie between its gaps, and the first ones may have expired.
            all.overlaps_gap = chunks.iter().take(2 * OVERLAPS_MAX + 1).any(keeps_it);
            // Otherwise its records have expired, are only on the disks, or were given up.
            let first = chunks.first().filter(|c| c.name.base <= name.base && c.name != name);
            match first {
                Some(first) if (name.owner, name.seen) < (first.name.owner, first.name.seen) => {
                    all.add(place, &chunks[..1]);
                }
                // A merge that was never committed.
                Some(_) => {
                    all.add(place, overlapped(chunks, None, chunk_bytes_max));
                    return all;
                }
                None => {}
            }
            // Such a merge also reaches beyond a first part that was replaced or has expired.
            let reach = overlapped(chunks, None, chunk_bytes_max).iter();
            let reach = reach.skip(usize::from(first.is_some())).map(|c| Object::Chunk(place, *c));
            all.checks.extend(reach.filter(|one| schedule.scrub.losses.has(*one)).map(whole));
            return all;
        }
        if let Some((place, name)) = ChunkName::parse_tail(key) {
            let end = schedule.end_of_dropped(place, name);
            all.add(place, overlapped(later(place, name), end, chunk_bytes_max));
            let tail = schedule.newest_tail(metadata, place);
            let tail = &tail[tail.partition_point(|chunk| chunk.next <= name.base)..];
            let newer = overlapped(tail, end, chunk_bytes_max).iter();
            all.checks.extend(newer.map(|chunk| whole(Object::Tail(place, *chunk))));
        }
        let newest = metadata.kept_cuts().cuts.last();
        all.checks.extend(newest.map(|header| whole(Object::Point(*header))));
        all
    }

    fn add(&mut self, place: PartitionId, chunks: &[Chunk]) {
        self.overlaps_gap |= chunks.iter().any(Chunk::is_gap);
        let objects = chunks.iter().filter(|chunk| !chunk.is_gap());
        self.checks.extend(objects.map(|chunk| whole(Object::Chunk(place, *chunk))));
    }
}

impl Verified {
    /// Judges the result of a check, and remembers a success.
    pub fn take(&mut self, check: &Check, result: &StoreResult) -> Finding {
        let finding = check.judge(result);
        if let Finding::Intact(_) = finding {
            self.0.insert(check.object.key());
        }
        finding
    }

    pub fn has(&self, check: &Check) -> bool {
        self.0.contains(&check.object.key())
    }

    /// Forgets all but the recovery point, which is a successor of every tail.
    pub fn keep_point(&mut self) {
        self.0.retain(|key| key.starts_with(POINT_PREFIX));
    }

    /// The request that deletes an object, if all its successors were found intact.
    pub fn deletion(&self, key: &str, successors: &Successors) -> Option<StoreRequest> {
        let is_safe = !successors.overlaps_gap && successors.checks.iter().all(|c| self.has(c));
        is_safe.then(|| StoreRequest::Delete { key: key.into() })
    }
}

/// The reads of the first checks: as many as may be in memory together.
pub(super) fn next_reads<'a>(
    checks: impl Iterator<Item = &'a Check>,
    chunk_bytes_max: u64,
) -> Vec<StoreRequest> {
    let mut bytes = 0;
    let has_room = |check: &&Check| {
        let before = bytes;
        bytes += check.object.size();
        before <= BATCH_CHUNKS_MAX * chunk_bytes_max
    };
    checks.take(BATCH_MAX).take_while(has_room).map(Check::request).collect()
}

fn whole(object: Object) -> Check {
    Check::new(object, Part::Whole)
}

/// The chunks that an object can reach which begins in the first. Its key does not tell its `end`.
fn overlapped(chunks: &[Chunk], end: Option<Offset>, chunk_bytes_max: u64) -> &[Chunk] {
    if let Some(end) = end {
        return &chunks[..chunks.partition_point(|chunk| chunk.name.base < end)];
    }
    let (mut count, mut bytes) = (chunks.len().min(1), 0);
    while count < chunks.len().min(OVERLAPS_MAX) && bytes < chunk_bytes_max {
        bytes += chunks[count].bytes;
        count += 1;
    }
    &chunks[..count]
}
