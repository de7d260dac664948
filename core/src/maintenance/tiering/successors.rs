//! An object that nothing names may still have the last copy of records. Its *successors* are the
//! objects that should have them now, and it is deleted only after they were read back.

use super::scrub::{Check, Finding, Object, Part};
use crate::metadata::remote::{Chunk, ChunkName};
use crate::metadata::{Metadata, PartitionId};
use crate::seam::store::{StoreRequest, StoreResult};
use sordini_btree::BTreeMap;
use sordini_mutant::mutant;

/// The most chunks that an object of unknown length is taken to overlap. No merge has more.
const OVERLAPS_MAX: usize = 64;

/// The checks that must pass before an object is deleted.
#[derive(Clone, Debug, Default)]
pub(super) struct Successors {
    pub checks: Vec<Check>,
    /// Whether it may have records of a gap, which nothing else has.
    pub overlaps_gap: bool,
}

/// The objects that were just found intact, by key, and whether all their bytes were read.
#[derive(Clone, Debug, Default)]
pub(super) struct Verified(BTreeMap<String, bool>);

impl Successors {
    /// Those of a chunk, a tail or a recovery point.
    pub fn of(metadata: &Metadata, key: &str, chunk_bytes_max: u64) -> Successors {
        let later = |place, name: ChunkName| {
            metadata.manifest(place).map_or(&[][..], |manifest| manifest.chunks_from(name.base))
        };
        let mut all = Successors::default();
        if mutant!(O46, false, true) {
            return all;
        }
        if let Some((place, name)) = ChunkName::parse(key) {
            let chunks = later(place, name);
            // Otherwise its records have expired, are only on the disks, or were given up.
            let first = chunks.first().filter(|c| c.name.base <= name.base && c.name != name);
            match first {
                Some(first) if (name.owner, name.seen) < (first.name.owner, first.name.seen) => {
                    all.add(place, &chunks[..1], Part::Whole);
                }
                // A merge that was never committed.
                Some(_) => all.add(place, overlapped(chunks, chunk_bytes_max), Part::Summary),
                None => {}
            }
            return all;
        }
        if let Some((place, name)) = ChunkName::parse_tail(key) {
            // Whole reads would download a chunk of every busy partition for each point.
            all.add(place, overlapped(later(place, name), chunk_bytes_max), Part::Summary);
        }
        let newest = metadata.kept_cuts().cuts.last();
        all.checks.extend(newest.map(|header| Check::new(Object::Point(*header), Part::Summary)));
        all
    }

    fn add(&mut self, place: PartitionId, chunks: &[Chunk], part: Part) {
        self.overlaps_gap |= chunks.iter().any(Chunk::is_gap);
        let objects = chunks.iter().filter(|chunk| !chunk.is_gap());
        self.checks.extend(objects.map(|chunk| Check::new(Object::Chunk(place, *chunk), part)));
    }
}

impl Verified {
    /// Judges the result of a check, and remembers a success.
    pub fn take(&mut self, check: &Check, result: &StoreResult) -> Finding {
        let finding = check.judge(result);
        if let Finding::Intact(_) = finding {
            *self.0.entry(check.object.key()).or_default() |= check.is_whole();
        }
        finding
    }

    /// The request that deletes an object, if all its successors were found intact.
    pub fn deletion(&self, key: &str, successors: &Successors) -> Option<StoreRequest> {
        let has_passed = |check: &Check| {
            self.0.get(&check.object.key()).is_some_and(|is_whole| *is_whole || !check.is_whole())
        };
        let is_safe = !successors.overlaps_gap && successors.checks.iter().all(has_passed);
        is_safe.then(|| StoreRequest::Delete { key: key.into() })
    }
}

/// The chunks that an object can reach which begins in the first. Its key does not tell its end.
fn overlapped(chunks: &[Chunk], chunk_bytes_max: u64) -> &[Chunk] {
    let (mut count, mut bytes) = (chunks.len().min(1), 0);
    while count < chunks.len().min(OVERLAPS_MAX) && bytes < chunk_bytes_max {
        bytes += chunks[count].bytes;
        count += 1;
    }
    &chunks[..count]
}
