//! Reads and timestamp lookups below a partition's local start.
//!
//! They never wait. What is not cached is requested, and the caller tries again when it is woken.
//! So a slow store delays no other partition of the same request.

use super::cache::{Contents, RemoteCache, Unavailable, Wanted};
use super::tasks::StoreTasks;
use crate::chunk::{Block, Footer};
use crate::context::Local;
use crate::metadata::Metadata;
use crate::metadata::remote::Chunk;
use crate::partition::Partition;
use crate::partition::aborted::Aborted;
use sordini_log::disk::Found;
use sordini_log::{Mono, Offset, TimeQuery};
use sordini_wire::batch::Batch;
use std::sync::Arc;

/// Read-ahead covers at most so many reads of the same size, and so many chunks.
const AHEAD_MAX: usize = 16;

/// A view of one partition ([`Replicas::remote_reads`](crate::replicas::Replicas::remote_reads)).
pub(crate) struct RemoteReads<'a> {
    pub(super) cache: &'a mut RemoteCache,
    pub(super) tasks: &'a mut StoreTasks,
    pub(super) partition: &'a Partition,
    pub(super) metadata: &'a Metadata,
    pub(super) local: &'a Local,
    pub(super) now: Mono,
}

/// The result of a read.
pub(crate) struct RemoteBatches {
    /// At least one, beginning with the batch that contains or follows the offset.
    pub batches: Vec<Batch>,
    /// The offset after the last.
    pub next: Offset,
    /// The aborted transactions among them.
    pub aborted: Vec<Aborted>,
}

impl<'a> RemoteReads<'a> {
    /// Reads up to `bytes_max`, or one batch. All of it is below the last stable offset.
    pub fn read(&mut self, from: Offset, bytes_max: u64) -> Result<RemoteBatches, Unavailable> {
        let read = self.read_chunk(&self.chunks_from(from)?[0], from, bytes_max);
        if !matches!(read, Err(Unavailable::Failed)) {
            self.read_ahead(read.as_ref().map_or(from, |read| read.next), bytes_max);
        }
        read
    }

    /// Continues a search up to the local start, and advances `from` past what it has searched.
    /// Returns the record if that ends the search.
    pub fn find(
        &mut self,
        query: &mut TimeQuery,
        from: &mut Offset,
    ) -> Result<Option<Found>, Unavailable> {
        let until = self.partition.start();
        *from = self.partition.log_start().max(*from);
        if *from >= until {
            return Ok(None);
        }
        let chunks = self.chunks_from(*from).or(Err(Unavailable::Failed))?;
        // The largest timestamp is at least that of any chunk or block that is wholly in range.
        let is_max = matches!(query, TimeQuery::Max(_));
        let whole = chunks[1..].iter().filter(|chunk| is_max && chunk.next <= until);
        let mut least = whole.fold(i64::MIN, |least, chunk| least.max(chunk.max_timestamp));
        for chunk in chunks.iter().take_while(|chunk| chunk.name.base < until) {
            let end = chunk.next.min(until);
            if chunk.max_timestamp >= least && query.may_match(*from, chunk.max_timestamp) {
                let footer = self.footer(chunk, false)?;
                let blocks = footer.blocks_from(*from);
                let whole = blocks.iter().skip(1).filter(|block| is_max && block.next <= end);
                least = whole.fold(least, |least, block| least.max(block.max_timestamp));
                for block in blocks {
                    if *from < end
                        && block.max_timestamp >= least
                        && query.may_match(*from, block.max_timestamp)
                        && let Some(found) = query.search(&self.block(chunk, block)?, *from, end)
                    {
                        return Ok(Some(found));
                    }
                    *from = block.next.min(end);
                }
            }
            *from = end;
        }
        // A follower's manifest may lag behind its local start.
        if *from < until { Err(Unavailable::Failed) } else { Ok(None) }
    }

    /// At least one chunk.
    fn chunks_from(&self, from: Offset) -> Result<&'a [Chunk], Unavailable> {
        if !self.local.config.remote.is_enabled {
            return Err(Unavailable::Failed);
        }
        // An earlier leader may have deleted these records.
        if self.partition.leads().is_some() && !self.partition.knows_log_start() {
            return Err(Unavailable::Pending);
        }
        let chunks = self.metadata.manifest(self.partition.place()).map(|m| m.chunks_from(from));
        chunks.filter(|chunks| !chunks.is_empty()).ok_or(Unavailable::Pending)
    }

    fn read_chunk(
        &mut self,
        chunk: &Chunk,
        from: Offset,
        bytes_max: u64,
    ) -> Result<RemoteBatches, Unavailable> {
        let footer = self.footer(chunk, false)?;
        let end = chunk.next.min(self.partition.start());
        let (mut batches, mut bytes, mut next) = (Vec::new(), 0, from);
        'blocks: for block in footer.blocks_from(from) {
            let all = match self.block(chunk, block) {
                Ok(all) => all,
                Err(why) if batches.is_empty() => return Err(why),
                Err(_) => break,
            };
            for batch in &all[all.partition_point(|batch| batch.next_offset() <= from.wire())..] {
                bytes += batch.size() as u64;
                if bytes > bytes_max && !batches.is_empty() {
                    break 'blocks;
                }
                next = Offset(batch.next_offset() as u64);
                batches.push(batch.clone());
                if next >= end || bytes >= bytes_max {
                    break 'blocks;
                }
            }
        }
        Ok(RemoteBatches { batches, next, aborted: footer.aborted_between(from, next) })
    }

    fn read_ahead(&mut self, from: Offset, read_bytes: u64) {
        let mut left =
            (read_bytes * AHEAD_MAX as u64).min(self.local.limits.remote_cache_bytes / 4);
        for chunk in self.chunks_from(from).unwrap_or_default().iter().take(AHEAD_MAX) {
            if left == 0 || chunk.name.base.max(from) >= self.partition.start() {
                return;
            }
            let Ok(footer) = self.footer(chunk, true) else {
                left = left.saturating_sub(chunk.bytes);
                continue;
            };
            for block in footer.blocks_from(from) {
                if left > 0 {
                    _ = self.get(chunk, Some(*block), true);
                    left = left.saturating_sub(block.len.into());
                }
            }
        }
    }

    fn footer(&mut self, chunk: &Chunk, is_ahead: bool) -> Result<Arc<Footer>, Unavailable> {
        match self.get(chunk, None, is_ahead)? {
            Contents::Footer(footer) => Ok(footer),
            Contents::Block(_) => unreachable!("a footer was requested"),
        }
    }

    fn block(&mut self, chunk: &Chunk, block: &Block) -> Result<Arc<[Batch]>, Unavailable> {
        match self.get(chunk, Some(*block), false)? {
            Contents::Block(batches) => Ok(batches),
            Contents::Footer(_) => unreachable!("a block was requested"),
        }
    }

    fn get(
        &mut self,
        chunk: &Chunk,
        block: Option<Block>,
        is_ahead: bool,
    ) -> Result<Contents, Unavailable> {
        let (log, place) = (self.partition.log, self.partition.place());
        let wanted = Wanted { log, place, chunk: *chunk, block, is_ahead };
        self.cache.get(self.tasks, (self.now, self.local.limits.remote_cache_bytes), wanted)
    }
}
