//! Which records of a partition a cut must upload, and which chunks of the last cut it reuses.
//!
//! All chunks of a tail are of one compaction. A mix could have a record without its tombstone.

use crate::metadata::remote::{Chunk, CutEntry, Manifest, Position};
use crate::peers::frame::CutBody;
use sordini_log::Offset;
use sordini_log::clean::CleanPoint;

/// So many small chunks of similar size are uploaded again as one.
const MERGED_MIN: usize = 4;

/// An entry that is being completed.
#[derive(Clone, Debug, Default)]
pub(super) struct Tail {
    pub entry: CutEntry,
    /// Where the cut ended whose chunks it reuses.
    previous: Position,
    is_exhausted: bool,
}

/// Why a partition no longer has the records of the cut.
#[derive(Clone, Copy, Debug)]
pub(super) enum Spoilt {
    Compacted,
    Diverged,
}

impl Tail {
    /// `decided` must be from before the position is read.
    pub fn new(decided: CleanPoint) -> Tail {
        Tail { entry: CutEntry { decided, ..CutEntry::default() }, ..Tail::default() }
    }

    /// Takes over the old chunks, up to the first that is lost.
    pub fn reuse(
        &mut self,
        old: &CutEntry,
        chunk_bytes_max: u64,
        is_lost: impl Fn(&Chunk) -> bool,
    ) {
        let (before, now) = (old.position, self.entry.position);
        let kept = match old.decided == self.entry.decided {
            true if before.end < now.end => unmerged(&old.tail, chunk_bytes_max),
            true if (before.end, before.last_epoch) == (now.end, now.last_epoch) => &old.tail,
            _ => return,
        };
        let kept = kept.iter().take_while(|chunk| !is_lost(chunk)).copied().collect();
        (self.entry.tail, self.entry.cleaned, self.previous) = (kept, old.cleaned, before);
    }

    /// Takes the response to an upload. The metadata have a compaction before any file does, so
    /// `decided` covers all that the leader has read.
    pub fn on_response(&mut self, response: CutBody, decided: CleanPoint) -> Result<(), Spoilt> {
        let entry = &mut self.entry;
        match response {
            // Records that are not in the cut, or open in it, may have replaced some that are.
            _ if decided != entry.decided && decided.through > entry.position.stable => {
                return Err(Spoilt::Compacted);
            }
            _ if decided != entry.decided => (entry.decided, entry.tail) = (decided, Vec::new()),
            CutBody::Uploaded { chunk, cleaned } => {
                entry.tail.push(chunk);
                (entry.cleaned, self.previous) = (cleaned, Position::default());
            }
            CutBody::Restart { start } => {
                (entry.position.start, entry.tail) = (start.max(entry.position.start), Vec::new());
            }
            CutBody::Exhausted => self.is_exhausted = true,
            _ => return Err(Spoilt::Diverged),
        }
        Ok(())
    }

    /// The next upload. Without one, the entry is complete and names the manifest's chunks.
    pub fn next(&mut self, manifest: Option<&Manifest>) -> Result<Option<CutBody>, Spoilt> {
        let (entry, previous) = (&mut self.entry, self.previous);
        let target @ Position { start, end, .. } = entry.position;
        // If the local log starts after the manifest, all tiered records were deleted.
        let manifest = manifest.filter(|manifest| manifest.end >= start);
        let floor = manifest.map_or(start, |manifest| manifest.end);
        entry.tail.retain(|chunk| chunk.next > floor);
        if entry.tail.first().is_some_and(|first| first.name.base > floor) {
            (entry.tail, self.is_exhausted) = (Vec::new(), false);
        }
        let from = entry.tail.last().map_or(floor, |last| last.next);
        if from < end && !self.is_exhausted {
            let cleaned = entry.tail.last().map(|_| entry.cleaned);
            return Ok(Some(CutBody::Upload { from, target, previous, cleaned }));
        }
        let empty = || Manifest { start, end: start, ..Manifest::default() };
        entry.manifest = manifest.cloned().unwrap_or_else(empty);
        let has_end = entry.manifest.start < end && end <= floor;
        let tiered = has_end.then(|| entry.manifest.epochs.epoch_of(end.0 - 1)).flatten();
        if tiered.zip(target.last_epoch).is_some_and(|(tiered, local)| tiered != local) {
            return Err(Spoilt::Diverged);
        }
        entry.manifest.truncate(end);
        Ok(None)
    }
}

/// The position of a partition whose uploads are disabled: only what is tiered counts.
pub(super) fn frozen(position: Position, tiered_end: Offset) -> Position {
    let end = position.stable.min(tiered_end.max(position.start));
    Position { stable: end, end, last_epoch: None, ..position }
}

/// Without the last chunks if they are worth merging. Otherwise a slow partition would gain an
/// object with every cut. Sizes grow geometrically, so a record is uploaded only a few times.
fn unmerged(tail: &[Chunk], chunk_bytes_max: u64) -> &[Chunk] {
    let mut later = 0;
    let is_small = |chunk: &&Chunk| {
        let is_similar = later == 0 || chunk.bytes <= 2 * later;
        later += chunk.bytes;
        is_similar && later <= chunk_bytes_max
    };
    let small = tail.iter().rev().take_while(is_small).count();
    if small >= MERGED_MIN { &tail[..tail.len() - small] } else { tail }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_partition_has_few_chunks_and_uploads_each_record_a_few_times() {
        let (mut tail, mut uploaded) = (Vec::new(), 0);
        for cut in 1..=2000 {
            tail.truncate(unmerged(&tail, 1 << 24).len());
            let bytes = cut * 100 - tail.iter().map(|chunk| chunk.bytes).sum::<u64>();
            tail.push(Chunk { bytes, ..Chunk::default() });
            uploaded += bytes;
            assert!(tail.len() <= 12);
        }
        assert!(uploaded <= 12 * 2000 * 100);
    }
}
