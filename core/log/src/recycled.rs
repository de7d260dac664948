//! A segment file that still has the bytes of a deleted segment beyond its own.
//!
//! No reader goes beyond a segment's length, so this is about when those bytes leave the disk. A
//! truncation inside a block rewrites that block, which only a write of new batches may risk. So
//! every write pads its last block with zeroes, and the file can be truncated between two blocks at
//! any time.

use crate::disk::{DiskOp, Done, LogFile, OpKind};
use crate::id::Offset;
use crate::log::Log;

/// The file of the segment that a log writes to, if it was another segment's before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Recycled {
    /// Base offset of the new segment.
    pub segment: Offset,
    /// No write that was submitted goes beyond this byte.
    end: u64,
    /// The length of the file, apart from what was appended.
    len: u64,
}

impl Recycled {
    pub fn new(segment: Offset, len: u64) -> Recycled {
        Recycled { segment, end: 0, len }
    }

    /// Whether the file goes on beyond `end`.
    pub fn exceeds(&self, end: u64) -> bool {
        end < self.len
    }

    /// The zeroes that follow a write which ends at `end`.
    pub fn padding(&self, end: u64, block: u64) -> u64 {
        end.next_multiple_of(block).min(self.len).saturating_sub(end)
    }

    /// A write that ends at `end`, padding included, is submitted.
    pub fn writes(&mut self, end: u64) {
        self.end = self.end.max(end);
    }

    /// The most that the file should have, once it was truncated or overwritten to its end.
    pub fn final_len(&self) -> Option<u64> {
        (!self.exceeds(self.end)).then_some(self.end)
    }
}

impl Log {
    /// Truncates the old bytes of its recycled file. False if there are none.
    pub fn cut_recycled(&mut self, out: &mut Vec<DiskOp>) -> bool {
        let Some(recycled) = self.writer.recycled.as_mut().filter(|file| file.exceeds(file.end))
        else {
            return false;
        };
        recycled.len = recycled.end;
        let (file, len) = (LogFile::Segment(recycled.segment.into()), recycled.len);
        let kind = OpKind::Truncate { file: self.file(file), len };
        out.push(DiskOp { kind, done: Done::Nothing });
        true
    }
}
