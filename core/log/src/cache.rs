//! The tail of a log in memory: every batch that is not in its segment file yet, and as many of those
//! before it as the shard's budget allows. Followers, live consumers and the segment writer feed on it.
//!
//! Nothing here decides what may go: the log drops from the front, and never beyond what is written.

use crate::id::Offset;
use bytes::Bytes;
use smallvec::SmallVec;
use std::collections::VecDeque;

/// So many entries at the end are searched linearly.
const RECENT: usize = 16;

/// A batch in memory, or the place of one whose bytes are lost (then `bytes` is empty).
#[derive(Clone, Debug)]
pub(crate) struct Cached {
    pub base: Offset,
    pub next: Offset,
    /// Base of the segment it belongs to.
    pub segment: Offset,
    /// Where in that segment it starts.
    pub at: u64,
    pub bytes: Bytes,
}

/// Batches without a gap, up to the end of the log.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cache {
    entries: VecDeque<Cached>,
    bytes: u64,
}

impl Cache {
    /// Bytes of all batches in it.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Offset of its first batch, if it has one.
    pub fn front(&self) -> Option<&Cached> {
        self.entries.front()
    }

    pub fn push(&mut self, entry: Cached) {
        debug_assert!(self.entries.back().is_none_or(|last| last.next == entry.base));
        self.bytes += entry.bytes.len() as u64;
        self.entries.push_back(entry);
    }

    /// Drops its first batch; returns how many bytes that was.
    pub fn pop_front(&mut self) -> u64 {
        let Some(entry) = self.entries.pop_front() else { return 0 };
        self.bytes -= entry.bytes.len() as u64;
        entry.bytes.len() as u64
    }

    /// Frees the capacity that an earlier load has left.
    pub fn shrink(&mut self) {
        if self.entries.capacity() > 4 * self.entries.len() {
            self.entries.shrink_to(2 * self.entries.len());
        }
    }

    /// Drops everything.
    pub fn clear(&mut self) {
        *self = Cache::default();
    }

    /// The batches of a segment that reach beyond this byte of it; it must be the last segment.
    pub fn last_from(&self, segment: Offset, at: u64) -> impl Iterator<Item = &Cached> + Clone {
        let reaches = |e: &&Cached| e.segment == segment && e.at + e.bytes.len() as u64 > at;
        let count = self.entries.iter().rev().take_while(reaches).count();
        self.entries.range(self.entries.len() - count..)
    }

    /// Takes out every batch that begins at `to` or behind it.
    pub fn cut(&mut self, to: Offset) -> Vec<Cached> {
        let kept = self.entries.partition_point(|e| e.base < to);
        let gone: Vec<_> = self.entries.drain(kept..).collect();
        self.bytes -= gone.iter().map(|e| e.bytes.len() as u64).sum::<u64>();
        gone
    }

    /// Ends its last batch at `to` if it reaches beyond, and returns it then. Its bytes stay.
    pub fn shorten(&mut self, to: Offset) -> Option<&Cached> {
        let last = self.entries.back_mut().filter(|last| last.next > to)?;
        last.next = to;
        Some(last)
    }

    /// Number of the batch that holds `offset`, or of the first one behind it.
    fn position(&self, offset: Offset) -> usize {
        // Followers and live consumers read near the end, and old entries are CPU cache misses.
        let after = self.entries.iter().rev().take(RECENT).take_while(|e| e.next > offset).count();
        match after < RECENT {
            true => self.entries.len() - after,
            false => self.entries.partition_point(|e| e.next <= offset),
        }
    }

    /// The batches from the one that holds `offset` on.
    pub fn from(&self, offset: Offset) -> impl Iterator<Item = &Cached> {
        self.entries.range(self.position(offset)..)
    }

    /// Whole batches from the one that holds `from`, none that ends beyond `until`, as many as fit in
    /// `bytes_max`; the first comes however large it is. `None` if `from` lies before the cache.
    pub fn read(
        &self,
        from: Offset,
        until: Offset,
        bytes_max: u32,
    ) -> Option<(SmallVec<[Bytes; 4]>, Offset)> {
        if self.front().is_none_or(|first| from < first.base) {
            return None;
        }
        let (mut batches, mut next, mut total) = (SmallVec::new(), from, 0);
        for entry in self.from(from) {
            total += entry.bytes.len() as u64;
            let fits = batches.is_empty() || total <= u64::from(bytes_max);
            if entry.next > until || !fits || entry.bytes.is_empty() {
                break;
            }
            batches.push(entry.bytes.clone());
            next = entry.next;
        }
        Some((batches, next))
    }
}
