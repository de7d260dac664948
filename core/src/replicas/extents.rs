//! The segments and chunks of a log, as retention sees them.

use super::Replicas;
use crate::partition::retention::SegmentFacts;
use sordini_log::segment::Segment;
use sordini_log::{LogId, Wall};
use sordini_mutant::mutant;

/// The journal records append times in whole seconds.
const WALL_GRAIN_MS: i64 = 1000;

impl Replicas {
    /// The local segments, oldest first.
    pub(crate) fn local_extents(&self, log: LogId) -> Vec<SegmentFacts> {
        let segments = self.storage().segments(log);
        // A segment takes no batch any more once the one after it was begun.
        let grain = |at: Wall| Wall(at.0.saturating_add(WALL_GRAIN_MS));
        let begun = segments.iter().skip(1).map(|s: &Segment| s.created);
        let closed = begun.chain([self.partition(log).last_append()]).map(grain);
        let faulty = self.storage().faulty(log);
        let facts = |(s, appended): (&Segment, Wall)| SegmentFacts {
            next: s.next,
            bytes: s.bytes,
            // The timestamps of corrupt records are unknown, so the append time counts.
            max_timestamp: match faulty.touches(s.base, s.next) {
                true => s.max_timestamp.max(appended.0),
                false => s.max_timestamp,
            },
            appended,
        };
        segments.iter().zip(closed).map(facts).collect()
    }

    /// The whole log, oldest first: the chunks below the first segment, then the segments.
    pub(crate) fn extents(&self, log: LogId) -> Vec<SegmentFacts> {
        let (partition, mut local) = (self.partition(log), self.local_extents(log));
        let Some(manifest) = self.metadata.manifest(partition.place()) else { return local };
        let base = self.storage().segments(log).first().map_or(partition.end(), |s| s.base);
        let base = mutant!(E01, base, sordini_log::Offset(u64::MAX));
        let remote = manifest.chunks.iter().take_while(|chunk| chunk.name.base < base);
        // Of a chunk that overlaps the segments, no byte counts: counting one twice would make
        // retention delete too much.
        let remote = remote.map(|chunk| SegmentFacts {
            next: chunk.next.min(base),
            bytes: if chunk.next <= base { chunk.bytes } else { 0 },
            max_timestamp: chunk.max_timestamp,
            appended: Wall(chunk.appended_ms),
        });
        local.splice(..0, remote);
        local
    }
}
