//! Reads and timestamp lookups below a partition's local start.
//!
//! They never wait. A miss blocks the reader's stream, [`super::loader`] requests what it lacks,
//! and the caller tries again when it is woken. So a slow store delays no other partition of the
//! same request.

use super::cache::{Part, RemoteCache, Run, State, Unavailable};
use super::loader::RUN_BYTES_MAX;
use super::streams::{Reader, StreamId};
use crate::chunk::Footer;
use crate::context::Local;
use crate::metadata::Metadata;
use crate::metadata::remote::Chunk;
use crate::partition::Partition;
use crate::partition::aborted::Aborted;
use sordini_log::disk::Found;
use sordini_log::{Mono, Offset, TimeQuery};
use sordini_wire::batch::{Batch, BatchBuilder};
use sordini_wire::codec::Codec;
use std::sync::Arc;

/// Read-ahead covers at most so many reads or full runs, whichever are larger.
const AHEAD_MAX: u64 = 16;

/// One reader's view of one partition
/// ([`Replicas::remote_reads`](crate::replicas::Replicas::remote_reads)).
pub(crate) struct RemoteReads<'a> {
    pub(super) cache: &'a mut RemoteCache,
    pub(super) partition: &'a Partition,
    pub(super) metadata: &'a Metadata,
    pub(super) local: &'a Local,
    pub(super) reader: Reader,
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
    /// Whether the batch stands for a chunk that was given up.
    pub is_gap: bool,
}

impl<'a> RemoteReads<'a> {
    /// The reader still wants the records at `from`, though its response has no room for them.
    pub fn remind(&mut self, from: Offset) {
        let id = self.id();
        if self.cache.streams.get(id).is_some_and(|stream| stream.position == from) {
            self.cache.visit(id, from, self.now);
        }
    }

    /// Reads up to `bytes_max`, or one batch, for a reader whose reads usually have `usual_bytes`.
    /// All of it is in one chunk, and below the last stable offset. Also returns whether the reader
    /// was away for long.
    ///
    /// The records stay cached until the reader asks for later ones, or
    /// [`RemoteCache::advance`] is called.
    pub fn read(
        &mut self,
        from: Offset,
        bytes_max: u64,
        usual_bytes: u64,
    ) -> (Result<RemoteBatches, Unavailable>, bool) {
        let chunk = match self.chunks_from(from) {
            Ok([chunk, ..]) if chunk.is_gap() => return (Ok(self.gap(chunk)), false),
            Ok(chunks) => &chunks[0],
            Err(why) => return (Err(why), false),
        };
        let id = self.id();
        let ahead_max = AHEAD_MAX * usual_bytes.max(RUN_BYTES_MAX);
        let (stream, has_paused) = self.cache.visit(id, from, self.now);
        stream.resize(usual_bytes.max(1), ahead_max.min(self.local.limits.remote_cache_bytes / 4));
        self.cache.streams.note_moved(id);
        let read = self.read_chunk(chunk, from, bytes_max);
        match read {
            Err(Unavailable::Pending) => self.cache.streams.block(id, self.now),
            _ => self.cache.streams.unblock(id),
        }
        (read, has_paused)
    }

    /// Continues a search up to the local start, and advances `from` past what it has searched.
    /// Returns the record if that ends the search.
    pub fn find(
        &mut self,
        query: &mut TimeQuery,
        from: &mut Offset,
    ) -> Result<Option<Found>, Unavailable> {
        let found = self.search(query, from);
        if !matches!(found, Err(Unavailable::Pending)) {
            self.cache.close(self.id());
        }
        found
    }

    fn search(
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
        let whole = chunks[1..].iter().filter(|c| is_max && c.next <= until && !c.is_gap());
        let mut least = whole.fold(i64::MIN, |least, chunk| least.max(chunk.max_timestamp));
        for chunk in chunks.iter().take_while(|chunk| chunk.name.base < until) {
            let end = chunk.next.min(until);
            if !chunk.is_gap()
                && chunk.max_timestamp >= least
                && query.may_match(*from, chunk.max_timestamp)
            {
                let footer = self.footer(chunk).map_err(|why| self.wait(why, *from, 0))?;
                let blocks = footer.blocks_from(*from);
                let whole = blocks.iter().skip(1).filter(|block| is_max && block.next <= end);
                least = whole.fold(least, |least, block| least.max(block.max_timestamp));
                for block in blocks {
                    let next = block.next.min(end);
                    if *from < end
                        && block.max_timestamp >= least
                        && query.may_match(*from, block.max_timestamp)
                    {
                        let run = self.run(chunk, *from).map_err(|why| self.wait(why, *from, 1))?;
                        if let Some(found) = query.search(&run.batches, *from, next) {
                            return Ok(Some(found));
                        }
                    }
                    *from = next;
                }
            }
            *from = end;
        }
        // A follower's manifest may lag behind its local start.
        if *from < until { Err(Unavailable::Failed) } else { Ok(None) }
    }

    /// A search lacks `bytes` at `from`; with 0, only the footer.
    fn wait(&mut self, why: Unavailable, from: Offset, bytes: u64) -> Unavailable {
        if why == Unavailable::Pending {
            let id = self.id();
            self.cache.visit(id, from, self.now).0.resize(bytes, 0);
            self.cache.streams.block(id, self.now);
        }
        why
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

    /// An empty batch at the last offset of a gap, as compaction would leave.
    fn gap(&self, chunk: &Chunk) -> RemoteBatches {
        let next = chunk.next.min(self.partition.start());
        let last = Offset(next.0 - 1);
        let epoch = self.partition.epoch_of(last).map_or(-1, |epoch| epoch as i32);
        let empty = BatchBuilder::new(Codec::None).base_offset(last.wire()).leader_epoch(epoch);
        let batches = vec![empty.build_batch().reaching(next.wire())];
        RemoteBatches { batches, next, aborted: Vec::new(), is_gap: true }
    }

    fn read_chunk(
        &mut self,
        chunk: &Chunk,
        from: Offset,
        bytes_max: u64,
    ) -> Result<RemoteBatches, Unavailable> {
        let end = chunk.next.min(self.partition.start());
        let (mut batches, mut aborted, mut bytes, mut next) = (Vec::new(), Vec::new(), 0, from);
        'runs: loop {
            let run = match self.run(chunk, next) {
                Ok(run) => run,
                Err(why) if batches.is_empty() => return Err(why),
                Err(_) => break,
            };
            aborted.extend_from_slice(&run.aborted);
            let passed = run.batches.partition_point(|batch| batch.next_offset() <= next.wire());
            // A footer whose offsets are not those of its batches must not make this loop endless.
            if passed == run.batches.len() {
                return Err(Unavailable::Failed);
            }
            for batch in &run.batches[passed..] {
                bytes += batch.size() as u64;
                if bytes > bytes_max && !batches.is_empty() {
                    break 'runs;
                }
                next = Offset(batch.next_offset() as u64);
                batches.push(batch.clone());
                if next >= end || bytes >= bytes_max {
                    break 'runs;
                }
            }
        }
        aborted.retain(|one| one.marker >= from && one.first < next);
        aborted.sort_unstable_by_key(|one| one.marker);
        aborted.dedup();
        Ok(RemoteBatches { batches, next, aborted, is_gap: false })
    }

    fn footer(&mut self, chunk: &Chunk) -> Result<Arc<Footer>, Unavailable> {
        let part = Part { log: self.partition.log, chunk: chunk.name, next: None };
        match self.cache.footers.state(part, self.now) {
            Some(State::Footer(footer)) => Ok(footer.clone()),
            Some(State::Failed) => Err(Unavailable::Failed),
            _ => Err(Unavailable::Pending),
        }
    }

    /// The run with the batch that contains or follows `from`.
    fn run(&mut self, chunk: &Chunk, from: Offset) -> Result<Arc<Run>, Unavailable> {
        let Some((part, _)) = self.cache.find(self.id(), chunk.name, from, self.now) else {
            return Err(self.footer(chunk).err().unwrap_or(Unavailable::Pending));
        };
        let run = match self.cache.runs.state(part, self.now) {
            Some(State::Run(run)) => run.clone(),
            Some(State::Failed) => return Err(Unavailable::Failed),
            _ => return Err(Unavailable::Pending),
        };
        self.cache.runs.note_use(part, self.now);
        Ok(run)
    }

    fn id(&self) -> StreamId {
        (self.partition.log, self.reader)
    }
}
