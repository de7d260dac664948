//! The last block of a log's last segment, which the next write completes: a power failure may
//! destroy it then.
//!
//! So a checkpoint has its bytes, and a start writes them again. Most of them are in the log's
//! cache; what leaves that is kept here, less than a block for each log.

use crate::cache::{Cache, Cached};
use crate::disk::BLOCK_BYTES;
use crate::id::Offset;
use crate::journal::Stored;
use crate::segment::Segment;
use bytes::Bytes;

/// Bytes of a segment's last block that the cache does not have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tail {
    /// Base of the segment.
    pub segment: Offset,
    /// Where they begin.
    pub at: u64,
    pub bytes: Bytes,
}

/// Where the last block of so many bytes begins.
fn last_block(bytes: u64) -> u64 {
    bytes - bytes % BLOCK_BYTES as u64
}

impl Tail {
    /// What a checkpoint has of a log.
    pub fn saved(last: Option<&Segment>, bytes: Bytes) -> Tail {
        let Some(last) = last else { return Tail::default() };
        // A slice would keep the whole file in memory while the log is idle.
        let bytes = Bytes::copy_from_slice(&bytes);
        Tail { segment: last.base, at: last.bytes - bytes.len() as u64, bytes }
    }

    /// What the journal has of a batch.
    pub fn of(stored: &Stored) -> Tail {
        let end = stored.at() + stored.head().map_or(0, |head| u64::from(head.bytes));
        let bytes = Bytes::copy_from_slice(&stored.tail);
        Tail { segment: stored.segment(), at: end - bytes.len() as u64, bytes }
    }

    /// A batch leaves the cache; `last` is the log's last segment.
    pub fn keep(&mut self, batch: &Cached, last: Option<&Segment>) {
        let end = batch.at + batch.bytes.len() as u64;
        let Some(last) = last.filter(|last| last.base == batch.segment) else { return };
        let block = last_block(last.bytes);
        if end > block {
            let mut bytes = self.until(last.base, block, batch.at).to_vec();
            bytes.extend(&batch.bytes[block.saturating_sub(batch.at) as usize..]);
            let at = end - bytes.len() as u64;
            *self = Tail { segment: last.base, at, bytes: Bytes::from(bytes) };
        }
    }

    /// Its bytes from `from` on, if they go on without a gap until `to`.
    fn until(&self, segment: Offset, from: u64, to: u64) -> &[u8] {
        let end = self.at + self.bytes.len() as u64;
        let from = from.max(self.at);
        let is_here = segment == self.segment && from < to && to <= end;
        if is_here { &self.bytes[(from - self.at) as usize..(to - self.at) as usize] } else { &[] }
    }

    /// The bytes of the last block of `last`, from the first on that is known.
    pub fn with(&self, cache: &Cache, last: &Segment) -> Vec<u8> {
        let block = last_block(last.bytes);
        let cached = cache.last_from(last.base, block);
        let first = cached.clone().next().map_or(last.bytes, |batch| batch.at);
        let mut bytes = self.until(last.base, block, first).to_vec();
        for batch in cached {
            bytes.extend(&batch.bytes[block.saturating_sub(batch.at) as usize..]);
        }
        bytes
    }
}
