//! What the swarm draws about recycled segment files.
//!
//! It has its own RNG stream, so it changes no other draw of a seed.

use super::draft::{Draft, keys, set};
use super::shape::Shape;
use super::stream::Stream;

/// The marks that only runs with recycling reach.
pub(super) const MARKS: &[&str] = &["SegmentRecycled", "RecycledFileCut"];

/// Half of the runs recycle files of any size. In half of those that also have retention, a node
/// goes down at the moment when it reuses or truncates a file.
pub(super) fn draw(seed: u64, draft: &mut Draft, shape: &Shape) {
    let chance = &mut Stream::Recycling.of(seed);
    if chance.odds(1, 2) {
        return;
    }
    let (bytes, ms) = (*chance.pick(&[20_000, 1 << 30]), *chance.pick(&[150, 500, 1500]));
    set!(draft.storage, recycle_bytes_max = bytes, recycle_ms = ms, recycle_file_bytes_min = 1);
    let kind = *chance.pick(&["power_loss", "power_loss", "process_crash"]);
    if draft.has_retention() && chance.odds(1, 2) && shape.allows(kind) {
        let own = keys!(on = MARKS.join(" "));
        draft.fault(kind, 1 + chance.below(3), (0, shape.span_s), "1ms..50ms", own);
    }
}
