//! Decides at the end of a turn what is read from the object store.
//!
//! Blocked streams come first: their readers take turns, and so do the logs of each reader. A
//! request is about as large as its reader's fetches, so that little is left in the cache between
//! two of them. Read-ahead gets what remains of the link and of the cache.

use super::cache::{Load, Part, RemoteCache, State};
use super::eviction::{Census, Need};
use super::streams::StreamId;
use super::tasks::StoreTasks;
use crate::context::Local;
use crate::metadata::remote::Chunk;
use crate::metadata::{Metadata, PartitionId};
use crate::partition::aborted::Aborted;
use crate::replicas::partitions::Partitions;
use sordini_log::{LogId, Mono, Offset};
use sordini_mutant::mutant;
use std::collections::VecDeque;

/// The most bytes that one request reads, unless they are a single block.
pub(super) const RUN_BYTES_MAX: u64 = 1 << 20;
/// The most requests in flight. Read-ahead begins none above half of that.
const LOADING_MAX: usize = 32;
/// The most runs, which bounds the search for one to evict.
const RUNS_MAX: u64 = 1024;
/// The memory of a footer's entry, beside its contents.
const ENTRY_BYTES: u64 = 256;
/// So many footers are kept whatever their size, since no block is found without its footer.
const FOOTERS_MIN: usize = 8;

/// What is cached or requested at an offset.
#[derive(Clone, Copy, Debug)]
enum Found {
    /// A run of `bytes`, or a gap, up to `next`.
    Run { next: Offset, bytes: u64, is_loading: bool },
    /// The footer of a chunk of `bytes` is on its way.
    Footer { next: Offset, bytes: u64 },
    /// Nothing can be loaded, or nothing more is wanted.
    End,
}

/// Why a request must wait.
#[derive(Clone, Copy, Debug)]
enum Lack {
    Link,
    Memory,
}

/// One pass.
pub(super) struct Loader<'a> {
    pub cache: &'a mut RemoteCache,
    pub tasks: &'a mut StoreTasks,
    pub partitions: &'a Partitions,
    pub metadata: &'a Metadata,
    pub local: &'a Local,
    pub now: Mono,
    /// Taken when memory is first needed.
    pub census: Option<Census>,
}

impl Loader<'_> {
    pub fn run(mut self) {
        if self.serve_blocked().is_ok() {
            while let Some(id) = self.cache.streams.moved.pop_first() {
                match self.read_ahead(id) {
                    Ok(()) => {}
                    Err(Lack::Link) => {
                        self.cache.streams.moved.insert(id);
                        break;
                    }
                    Err(Lack::Memory) => break,
                }
            }
        }
        self.cache.rest(self.now);
    }

    fn serve_blocked(&mut self) -> Result<(), Lack> {
        let (mut readers, mut result) = (VecDeque::from(self.cache.streams.waiting()), Ok(()));
        while let Some(reader) = readers.pop_front() {
            let Some(id) = self.cache.streams.first(reader) else { continue };
            let stream = self.cache.streams.get(id).expect("it is queued");
            // A fast reader gets larger runs, and so needs fewer requests.
            let bytes = stream.read_bytes.max(stream.ahead_bytes / 2);
            let (from, before) = (stream.position, self.cache.loading);
            let found = match stream.is_abandoned(self.now) {
                true => Ok(Found::End),
                false => self.load(id, from, bytes, Need::Now),
            };
            match found {
                Ok(Found::Run { is_loading: true, .. } | Found::Footer { .. }) => {
                    self.cache.streams.dequeue(id);
                }
                Ok(_) => self.cache.streams.unblock(id),
                Err(Lack::Link) => return Err(Lack::Link),
                Err(Lack::Memory) => {
                    result = Err(Lack::Memory);
                    continue;
                }
            }
            if self.cache.loading == before {
                readers.push_front(reader);
            } else {
                self.cache.streams.send_back(reader);
                readers.push_back(reader);
            }
        }
        result
    }

    fn read_ahead(&mut self, id: StreamId) -> Result<(), Lack> {
        let stream = self.cache.streams.get(id).filter(|stream| !stream.is_abandoned(self.now));
        let Some(stream) = stream else { return Ok(()) };
        let (mut from, mut left) = (stream.position, stream.ahead_bytes);
        let size = stream.read_bytes.max(left / 2).min(RUN_BYTES_MAX);
        // Tiny chunks must not make this walk long.
        for _ in 0..LOADING_MAX {
            if left <= size / 2 {
                break;
            }
            match self.load(id, from, size, Need::Ahead)? {
                Found::Run { next, bytes, .. } | Found::Footer { next, bytes } => {
                    (from, left) = (next, left.saturating_sub(bytes));
                }
                Found::End => break,
            }
        }
        Ok(())
    }

    /// Requests about `bytes` at `from`, or first their footer, unless that is done.
    fn load(&mut self, id: StreamId, from: Offset, bytes: u64, need: Need) -> Result<Found, Lack> {
        let Some((place, chunk, end)) = self.chunk_at(id.0, from) else { return Ok(Found::End) };
        if chunk.is_gap() {
            return Ok(Found::Run { next: end, bytes: 0, is_loading: false });
        }
        // A lookup needs the footer, which may have expired while a stream still holds a run.
        if mutant!(P01, bytes > 0, true)
            && let Some((part, entry)) = self.cache.find(id, chunk.name, from, self.now)
        {
            let is_loading = matches!(entry.state, State::Loading(_));
            return Ok(match (&entry.state, part.next) {
                (State::Failed, _) | (_, None) => Found::End,
                (_, Some(next)) => {
                    Found::Run { next: next.min(end), bytes: entry.bytes, is_loading }
                }
            });
        }
        let mut load = Load { place, chunk, blocks: Vec::new(), aborted: Vec::new() };
        let awaited = Found::Footer { next: end, bytes: chunk.bytes };
        let part = Part { log: id.0, chunk: chunk.name, next: None };
        let footer = match self.cache.footers.state(part, self.now) {
            Some(State::Footer(footer)) if bytes > 0 => footer.clone(),
            Some(State::Loading(_)) => return Ok(awaited),
            Some(_) => return Ok(Found::End),
            None => return self.load_footer(id, load, need).map(|()| awaited),
        };
        let blocks = footer.blocks_from(from);
        let before = footer.blocks[..footer.blocks.len() - blocks.len()].last();
        let base = before.map_or(Offset(0), |block| block.next);
        let cached = self.cache.runs.after(id.0, chunk.name, from).map(|(_, run)| run.base);
        let until = cached.map_or(end, |base| base.min(end));
        let capacity = self.local.limits.remote_cache_bytes / 8 * 7;
        let bytes_max = bytes.min(RUN_BYTES_MAX).min(self.window() / 2).min(capacity / 4);
        let (mut len, mut next) = (0, base);
        for block in blocks {
            if len > 0 && (next >= until || len + u64::from(block.len) > bytes_max) {
                break;
            }
            (len, next) = (len + u64::from(block.len), block.next);
            load.blocks.push(*block);
        }
        self.reserve_link(len, need)?;
        load.aborted = footer.aborted_between(base, next);
        let charge = len + (load.aborted.len() * size_of::<Aborted>()) as u64;
        let charge = charge.max(capacity / RUNS_MAX);
        let (cache, now) = (&mut *self.cache, self.now);
        let census = self.census.get_or_insert_with(|| Census::take(cache, capacity, now));
        if !census.make_room(cache, id, charge, need) {
            return Err(Lack::Memory);
        }
        cache.footers.note_use(part, now);
        cache.request(self.tasks, id, (base, charge), load, now);
        Ok(Found::Run { next: next.min(end), bytes: charge, is_loading: true })
    }

    /// Footers have an eighth of the cache. The least recently used go first.
    fn load_footer(&mut self, id: StreamId, load: Load, need: Need) -> Result<(), Lack> {
        let len = u64::from(load.chunk.footer_bytes);
        self.reserve_link(len, need)?;
        // A block takes 32 bytes in memory, and 24 in the object.
        let charge = ENTRY_BYTES + len / 3 * 4;
        let footers = &mut self.cache.footers;
        while footers.bytes() + charge > self.local.limits.remote_cache_bytes / 8
            && footers.entries().len() >= FOOTERS_MIN
        {
            let idle = footers.entries().iter().filter(|(_, entry)| match entry.state {
                State::Loading(_) => false,
                _ => !entry.is_protected(self.now),
            });
            let oldest = idle.min_by_key(|(_, entry)| entry.at).map(|(part, _)| *part);
            footers.remove(oldest.ok_or(Lack::Memory)?);
        }
        self.cache.request(self.tasks, id, (Offset(0), charge), load, self.now);
        Ok(())
    }

    fn reserve_link(&self, len: u64, need: Need) -> Result<(), Lack> {
        let (count, bytes) = self.cache.loading;
        let count_max = if need == Need::Now { LOADING_MAX } else { LOADING_MAX / 2 };
        let has_room = count == 0 || count < count_max && bytes + len <= self.window();
        if has_room { Ok(()) } else { Err(Lack::Link) }
    }

    fn window(&self) -> u64 {
        self.tasks.read_window(self.local.limits.store_timeout_ms)
    }

    /// The chunk with an offset below the local start, and up to where it is read.
    fn chunk_at(&self, log: LogId, offset: Offset) -> Option<(PartitionId, Chunk, Offset)> {
        let partition = self.partitions.get(&log)?;
        let manifest = self.metadata.manifest(partition.place())?;
        let chunk = *manifest.chunks_from(offset).first()?;
        let is_remote = (manifest.start..partition.start()).contains(&offset);
        is_remote.then(|| (partition.place(), chunk, chunk.next.min(partition.start())))
    }
}
