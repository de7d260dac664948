//! The verified footers and blocks that were read from the object store.
//!
//! Memory is reserved before a request is sent, and concurrent readers share that request. What
//! has arrived is not evicted before its reader had time to take it, so many readers slow each
//! other down but all make progress.

use super::tasks::{Purpose, StoreTasks};
use crate::chunk::{Block, Footer};
use crate::metadata::PartitionId;
use crate::metadata::remote::{Chunk, ChunkName};
use crate::seam::store::{StoreOk, StoreRequest, StoreResult};
use crate::waits::Waits;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono};
use sordini_wire::batch::Batch;
use std::sync::Arc;

/// How long a part that a reader waits for is protected from eviction, ms.
const PROTECTED_MS: u64 = 100;
/// How long a part that was read ahead is protected from further read-ahead, ms.
const AHEAD_MS: u64 = 2000;
/// How long an idle part is kept, ms.
const IDLE_MS: u64 = 10_000;
/// How long readers get the error of a failed request before it is repeated, and the period of
/// the expiry, ms.
const RETRY_MS: u64 = 250;
/// The most parts of each kind, which bounds the search for one to evict.
const PARTS_MAX: u64 = 512;
/// So many footers are kept whatever their size, since a block is useless without its footer.
const FOOTERS_MIN: usize = 8;
/// The most requests in flight.
const LOADING_MAX: usize = 32;

/// A footer or a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Part {
    log: LogId,
    chunk: ChunkName,
    /// The position of the block; none for the footer.
    block: Option<u64>,
}

/// Why remote records cannot be returned now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unavailable {
    /// The log's readers are woken when that may have changed.
    Pending,
    /// The store has failed, or has returned wrong bytes. A retry may succeed.
    Failed,
}

/// A part, with all that reading and verifying it takes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wanted {
    pub log: LogId,
    pub place: PartitionId,
    pub chunk: Chunk,
    /// None for the footer.
    pub block: Option<Block>,
    /// Whether no reader waits for it yet.
    pub is_ahead: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Contents {
    Footer(Arc<Footer>),
    Block(Arc<[Batch]>),
}

#[derive(Clone, Debug)]
enum State {
    Loading(Box<Wanted>),
    Ready(Contents),
    Failed,
}

#[derive(Clone, Debug)]
struct Entry {
    state: State,
    bytes: u64,
    /// When it arrived, or was last used.
    at: Mono,
    is_used: bool,
    /// Whether no reader has asked for it yet.
    is_ahead: bool,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct RemoteCache {
    entries: BTreeMap<Part, Entry>,
    loading: usize,
    /// The logs with a reader that has found no room.
    starved: BTreeSet<LogId>,
    /// Whether a part has left its protection in this turn, so that those may find room.
    has_room: bool,
    /// Whether a pending read may go on.
    has_progress: bool,
    expires_at: Option<Mono>,
}

impl Entry {
    fn is_protected(&self, now: Mono, from: &Wanted) -> bool {
        let ms = match (self.is_ahead, from.is_ahead) {
            (_, true) => AHEAD_MS,
            (true, false) => 0,
            (false, false) => PROTECTED_MS,
        };
        matches!(self.state, State::Loading(_)) || !self.is_used && now < self.at.after_ms(ms)
    }
}

impl RemoteCache {
    /// Returns a part, or requests it if there is room within `capacity` bytes.
    pub(super) fn get(
        &mut self,
        tasks: &mut StoreTasks,
        (now, capacity): (Mono, u64),
        wanted: Wanted,
    ) -> Result<Contents, Unavailable> {
        let Wanted { log, place, chunk, block, is_ahead } = wanted;
        let part = Part { log, chunk: chunk.name, block: block.map(|block| block.at) };
        if let Some(entry) = self.entries.get_mut(&part) {
            entry.is_ahead &= is_ahead;
            let contents = match &entry.state {
                State::Loading(_) => return Err(Unavailable::Pending),
                State::Failed => return Err(Unavailable::Failed),
                State::Ready(contents) => contents.clone(),
            };
            if !is_ahead {
                self.has_room |= !entry.is_used;
                (entry.at, entry.is_used) = (now, true);
            }
            return Ok(contents);
        }
        let (at, len, capacity) = match block {
            Some(block) => (block.at, block.len.into(), capacity - capacity / 8),
            None => (chunk.bytes, chunk.footer_bytes.into(), capacity / 8),
        };
        let bytes = u64::max(len, capacity / PARTS_MAX);
        self.expires_at.get_or_insert(now.after_ms(RETRY_MS));
        if self.make_room(now, &wanted, bytes, capacity) {
            let state = State::Loading(Box::new(wanted));
            self.entries.insert(part, Entry { state, bytes, at: now, is_used: false, is_ahead });
            self.loading += 1;
            let request = StoreRequest::Get { key: chunk.name.key(place), at, len };
            tasks.submit(request, Purpose::Read(part));
        } else if !is_ahead {
            self.starved.insert(log);
        }
        Err(Unavailable::Pending)
    }

    /// Evicts the least recently used parts of the same kind. Read-ahead may tie up only half of
    /// the memory and of the requests.
    fn make_room(&mut self, now: Mono, wanted: &Wanted, bytes: u64, capacity: u64) -> bool {
        let share = u32::from(wanted.is_ahead);
        if self.loading >= LOADING_MAX >> share {
            return false;
        }
        let (mut total, mut protected, mut count, mut idle) = (bytes, bytes, 0, Vec::new());
        for (part, entry) in &self.entries {
            if part.block.is_some() == wanted.block.is_some() && entry.bytes > 0 {
                (total, count) = (total + entry.bytes, count + 1);
                // The reader that asks for read-ahead is not done with its own block.
                match entry.is_protected(now, wanted) || wanted.is_ahead && entry.at == now {
                    true => protected += entry.bytes,
                    false => idle.push((
                        !entry.is_used && entry.at.after_ms(AHEAD_MS) > now,
                        entry.at,
                        *part,
                    )),
                }
            }
        }
        let count_min = if wanted.block.is_some() { 1 } else { FOOTERS_MIN };
        let is_entitled = !wanted.is_ahead && count - idle.len() < count_min;
        if protected > capacity >> share && !is_entitled {
            return false;
        }
        idle.sort_unstable();
        for (.., part) in idle.into_iter().take((count + 1).saturating_sub(count_min)) {
            if total > capacity {
                total -= self.entries.remove(&part).expect("just listed").bytes;
            }
        }
        true
    }

    /// A request has completed.
    ///
    /// # Errors
    /// A warning, if the request failed or its bytes are wrong.
    pub fn on_read(
        &mut self,
        tasks: &mut StoreTasks,
        waits: &mut Waits,
        now: Mono,
        part: Part,
        result: StoreResult,
    ) -> Result<(), String> {
        self.loading -= 1;
        self.wake(waits);
        waits.look_again(part.log);
        let entry = self.entries.get_mut(&part).expect("a part is not evicted while it loads");
        let State::Loading(wanted) = std::mem::replace(&mut entry.state, State::Failed) else {
            unreachable!("a request completes once")
        };
        entry.at = now;
        let verified = result.map_err(|error| error.detail).and_then(|read| {
            let StoreOk::Bytes(bytes) = read else { panic!("a read returned {read:?}") };
            let contents = match wanted.block {
                Some(block) => block.verify(bytes).map(|batches| Contents::Block(batches.into())),
                None => Footer::verify(&wanted.chunk, &bytes).map(|f| Contents::Footer(f.into())),
            };
            tasks.counts.corrupt_reads += u64::from(contents.is_none());
            contents.ok_or_else(|| "its checksum is wrong".into())
        });
        verified.map(|contents| entry.state = State::Ready(contents)).map_err(|why| {
            entry.bytes = 0;
            format!("cannot read {}: {why}", part.chunk.key(wanted.place))
        })
    }

    /// Drops idle parts and old failures, and wakes the readers that may find room now.
    pub fn tick(&mut self, waits: &mut Waits, now: Mono) {
        if self.expires_at.is_some_and(|at| at <= now) {
            self.entries.retain(|_, entry| match entry.state {
                State::Loading(_) => true,
                State::Ready(_) => now < entry.at.after_ms(IDLE_MS),
                State::Failed => now < entry.at.after_ms(RETRY_MS),
            });
            self.expires_at = (!self.entries.is_empty()).then(|| now.after_ms(RETRY_MS));
            self.has_room = true;
        }
        if self.has_room {
            self.wake(waits);
        }
    }

    fn wake(&mut self, waits: &mut Waits) {
        (self.has_room, self.has_progress) = (false, true);
        std::mem::take(&mut self.starved).into_iter().for_each(|log| waits.look_again(log));
    }

    /// Whether a pending read may go on since the last call.
    pub fn take_progress(&mut self) -> bool {
        std::mem::take(&mut self.has_progress)
    }

    pub fn deadline(&self) -> Option<Mono> {
        if self.has_room && !self.starved.is_empty() { Some(Mono(0)) } else { self.expires_at }
    }

    /// The memory that is used or reserved.
    pub fn bytes(&self) -> u64 {
        self.entries.values().map(|entry| entry.bytes).sum()
    }
}
