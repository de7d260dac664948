//! A segment whose batches are written one after the other, with indexes that are written once it
//! has all of them: what a cleaning leaves, and what comes from elsewhere.

use super::{Head, LogConfig, Segment};
use crate::id::Offset;
use crate::time::Wall;
use sordini_wire::batch::Header;

/// A segment and its indexes, as far as it has come.
#[derive(Clone, Debug)]
pub struct Whole {
    /// The segment.
    pub segment: Segment,
    /// The bytes of its offset index.
    pub index: Vec<u8>,
    /// The bytes of its time index.
    pub time_index: Vec<u8>,
}

impl Whole {
    /// A segment without batches.
    pub fn new(segment: Segment) -> Whole {
        Whole { segment, index: Vec::new(), time_index: Vec::new() }
    }

    /// Takes a batch at its end, which goes on where the one before ended. False if its offsets are
    /// none that this segment can have.
    pub fn push(&mut self, batch: &Header<'_>, config: &LogConfig) -> bool {
        let (base, next) = (batch.base_offset(), batch.next_offset());
        let fits = u64::try_from(base).is_ok_and(|base| base == self.segment.next.0) && next > base;
        if fits {
            let (base, next) = (Offset(base as u64), Offset(next as u64));
            let (bytes, max_timestamp) = (batch.size() as u32, batch.max_record_timestamp());
            let head = Head { base, next, bytes, max_timestamp };
            // What was in one file stays together, as long as its places can be expressed.
            let (segment_bytes, segment_ms) = (u32::MAX, u64::MAX);
            let config =
                LogConfig { segment_bytes, segment_ms, index_bytes_max: u32::MAX, ..*config };
            if self.segment.is_full_for(&head, &config, Wall(0)) {
                return false;
            }
            self.add(&head, &config);
        }
        fits
    }

    /// Takes a batch that fits.
    pub(crate) fn add(&mut self, batch: &Head, config: &LogConfig) {
        if let Some(mark) = self.segment.add(batch, config) {
            self.index.extend(mark.entry.encode());
            self.time_index.extend(mark.time.iter().flat_map(|(_, entry)| entry.encode()));
        }
    }
}
