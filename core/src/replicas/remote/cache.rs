//! The verified footers and blocks that were read from the object store.
//!
//! One request reads a footer, or a *run* of consecutive blocks. Memory is reserved before it is
//! sent, and concurrent readers share it. A stream holds a run until it has passed it; what nobody
//! holds stays for other readers while there is room. [`super::loader`] decides what is requested.

mod invariants;

use super::missing::MissingChunks;
use super::streams::{Reader, Stream, StreamId, Streams};
use super::tasks::{Purpose, StoreTasks};
use crate::chunk::{Block, Footer};
use crate::metadata::PartitionId;
use crate::metadata::remote::{Chunk, ChunkName};
use crate::partition::aborted::Aborted;
use crate::seam::store::{StoreError, StoreErrorKind, StoreOk, StoreRequest, StoreResult};
use crate::waits::Waits;
use bytes::Bytes;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono, Offset};
use sordini_mutant::mutant;
use sordini_wire::batch::Batch;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// The time for a waiting request to take what has arrived, ms.
const PROTECTED_MS: u64 = 100;
/// How long a part is kept that no stream holds, ms.
const IDLE_MS: u64 = 10_000;
/// How long readers get the error of a failed request before it is repeated, ms.
const FAILED_MS: u64 = 250;
/// How often readers that wait for room are woken, and so show that they are still there, ms.
const WAKE_MS: u64 = 100;
/// The period of the expiry, ms.
const EXPIRY_MS: u64 = 5000;
/// How long a first failure is remembered, ms. The second attempt may run into its timeout.
const SUSPECT_MS: u64 = 120_000;

/// A footer or a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Part {
    pub log: LogId,
    pub chunk: ChunkName,
    /// The offset after the run; none for the footer.
    pub(super) next: Option<Offset>,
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
#[derive(Clone, Debug)]
pub(super) struct Load {
    pub place: PartitionId,
    pub chunk: Chunk,
    /// Empty for the footer.
    pub blocks: Vec<Block>,
    /// The aborted transactions among them, so that a run is useful without its footer.
    pub aborted: Vec<Aborted>,
}

#[derive(Clone, Debug)]
pub(super) struct Run {
    pub batches: Vec<Batch>,
    pub aborted: Vec<Aborted>,
}

#[derive(Clone, Debug)]
pub(super) enum State {
    Loading(Box<Load>),
    Footer(Arc<Footer>),
    Run(Arc<Run>),
    Failed,
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub state: State,
    /// A run has no record below this offset.
    pub base: Offset,
    /// The memory that it is charged.
    pub bytes: u64,
    /// When it arrived, or was last used.
    pub at: Mono,
    pub is_used: bool,
    pub holder: Option<Reader>,
}

/// The parts of one kind.
#[derive(Clone, Debug, Default)]
pub(super) struct Pool {
    entries: BTreeMap<Part, Entry>,
    bytes: u64,
}

/// A read that has failed for its readers.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    pub place: PartitionId,
    pub chunk: ChunkName,
    pub error: StoreError,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct RemoteCache {
    pub(super) footers: Pool,
    pub(super) runs: Pool,
    pub(super) streams: Streams,
    /// The number and the size of the requests in flight.
    pub(super) loading: (usize, u64),
    /// The size of all requests so far.
    pub requested_bytes: u64,
    /// Whether the loader may have work.
    pub(super) is_dirty: bool,
    /// The positions in chunks at which one read has failed, and when.
    suspects: BTreeMap<(LogId, ChunkName, u64), Mono>,
    missing: MissingChunks,
    /// Whether a pending read may go on.
    has_progress: bool,
    wakes_at: Option<Mono>,
    expires_at: Option<Mono>,
}

impl Entry {
    /// Whether the request that has waited for it may not have had it yet.
    pub fn is_protected(&self, now: Mono) -> bool {
        !self.is_used && now < self.at.after_ms(PROTECTED_MS)
    }
}

impl Load {
    /// Its position in the object, and its size.
    pub fn range(&self) -> (u64, u64) {
        match self.blocks.first() {
            Some(first) => (first.at, self.blocks.iter().map(|block| u64::from(block.len)).sum()),
            None => (self.chunk.bytes, self.chunk.footer_bytes.into()),
        }
    }

    /// The footer, or the blocks before the first corrupt one and the offset after them.
    fn verify(&mut self, mut bytes: Bytes) -> Option<(State, Option<Offset>)> {
        if self.blocks.is_empty() {
            return Some((State::Footer(Footer::verify(&self.chunk, &bytes)?.into()), None));
        }
        let (mut batches, mut next) = (Vec::new(), None);
        for block in &self.blocks {
            let Some(more) = block.verify(bytes.split_to(bytes.len().min(block.len as usize)))
            else {
                break;
            };
            batches.extend(more);
            next = Some(block.next);
        }
        next?;
        Some((State::Run(Run { batches, aborted: std::mem::take(&mut self.aborted) }.into()), next))
    }
}

impl Pool {
    pub fn entries(&self) -> &BTreeMap<Part, Entry> {
        &self.entries
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The first run of a chunk that ends after `from`.
    pub fn after(&self, log: LogId, chunk: ChunkName, from: Offset) -> Option<(Part, &Entry)> {
        let range = Part { log, chunk, next: Some(Offset(from.0 + 1)) }..;
        let first = self.entries.range(range).next().map(|(part, entry)| (*part, entry));
        first.filter(|(part, _)| (part.log, part.chunk) == (log, chunk))
    }

    /// The state of a part. An old failure is forgotten.
    pub fn state(&mut self, part: Part, now: Mono) -> Option<&State> {
        self.forget_failure(part, now);
        self.entries.get(&part).map(|entry| &entry.state)
    }

    pub fn note_use(&mut self, part: Part, now: Mono) {
        if let Some(entry) = self.entries.get_mut(&part) {
            (entry.at, entry.is_used) = (now, true);
        }
    }

    pub fn remove(&mut self, part: Part) -> Option<Entry> {
        self.entries.remove(&part).inspect(|entry| self.bytes -= entry.bytes)
    }

    fn insert(&mut self, part: Part, entry: Entry) {
        self.bytes += entry.bytes;
        let before = self.entries.insert(part, entry);
        assert!(before.is_none(), "runs do not overlap");
    }

    fn forget_failure(&mut self, part: Part, now: Mono) {
        let is_old =
            |e: &Entry| matches!(e.state, State::Failed) && now >= e.at.after_ms(FAILED_MS);
        if self.entries.get(&part).is_some_and(is_old) {
            self.remove(part);
        }
    }

    fn expire(&mut self, now: Mono) {
        self.entries.retain(|_, entry| match entry.state {
            State::Loading(_) => true,
            State::Failed => now < entry.at.after_ms(FAILED_MS),
            _ => entry.holder.is_some() || now < entry.at.after_ms(mutant!(O31, IDLE_MS, 5000)),
        });
        self.bytes = self.entries.values().map(|entry| entry.bytes).sum();
    }
}

impl RemoteCache {
    /// A reader asks for a log at `from`. Also returns whether it was away for long.
    pub(super) fn visit(&mut self, id: StreamId, from: Offset, now: Mono) -> (&mut Stream, bool) {
        self.expires_at.get_or_insert(now.after_ms(EXPIRY_MS));
        self.is_dirty = true;
        match self.streams.get(id).map(|stream| stream.position) {
            None => self.streams.open(id, from, now).into_iter().for_each(|id| self.release(id)),
            Some(position) if position > from => {
                self.release(id);
                self.streams.set_position(id, from, None, now);
            }
            Some(_) => self.advance(id.0, id.1, from, now),
        }
        let stream = self.streams.get_mut(id).expect("it was opened");
        let has_paused = stream.visit(now);
        (stream, has_paused)
    }

    /// A reader has received the records below `to`.
    pub fn advance(&mut self, log: LogId, reader: Reader, to: Offset, now: Mono) {
        let position = self.streams.get((log, reader)).map(|stream| stream.position);
        let Some(from) = position.filter(|from| *from < to) else { return };
        let mut consumed = 0;
        for (part, entry) in self.runs.entries.range_mut(parts_of(log)) {
            let Some(next) = part.next.filter(|next| *next <= to) else { continue };
            consumed += if next > from { entry.bytes } else { 0 };
            if entry.holder == Some(reader) {
                let needs = |(other, stream): &(Reader, &Stream)| {
                    *other != reader
                        && (entry.base.max(part.chunk.base)..next).contains(&stream.position)
                };
                let heir = self.streams.of_log(log).find(needs).map(|(other, _)| other);
                entry.holder = heir;
            }
        }
        self.streams.set_position((log, reader), to, Some(consumed), now);
        self.is_dirty = true;
    }

    /// Ends a stream.
    pub(super) fn close(&mut self, id: StreamId) {
        if self.streams.remove(id).is_some() {
            self.release(id);
        }
    }

    /// The run with the record at `from`, which the stream then holds unless another one does.
    pub(super) fn find(
        &mut self,
        (log, reader): StreamId,
        chunk: ChunkName,
        from: Offset,
        now: Mono,
    ) -> Option<(Part, &Entry)> {
        let (part, _) = self.runs.after(log, chunk, from).filter(|(_, run)| run.base <= from)?;
        self.runs.forget_failure(part, now);
        let entry = self.runs.entries.get_mut(&part)?;
        let holder = entry.holder.and_then(|holder| self.streams.get((log, holder)));
        if holder.is_none_or(|stream| stream.is_abandoned(now)) {
            entry.holder = Some(reader);
        }
        Some((part, &*entry))
    }

    /// Reserves `bytes` for a part, and requests it.
    pub(super) fn request(
        &mut self,
        tasks: &mut StoreTasks,
        (log, reader): StreamId,
        (base, bytes): (Offset, u64),
        load: Load,
        now: Mono,
    ) {
        let (at, len) = load.range();
        let part = Part { log, chunk: load.chunk.name, next: load.blocks.last().map(|b| b.next) };
        let key = part.chunk.key(load.place);
        tasks.submit(StoreRequest::Get { key, at, len }, Purpose::Read(part));
        self.loading = (self.loading.0 + 1, self.loading.1 + len);
        self.requested_bytes += len;
        let (state, holder) = (State::Loading(Box::new(load)), part.next.map(|_| reader));
        self.pool(part).insert(part, Entry { state, base, bytes, at: now, is_used: false, holder });
    }

    /// A request has completed. Readers see only its second failure in a row, unless the object is
    /// missing: wrong bytes and timeouts are often transient too. If this node's metadata `may_lag`,
    /// a missing object may have expired ([`super::missing`]).
    pub(super) fn on_read(
        &mut self,
        tasks: &mut StoreTasks,
        waits: &mut Waits,
        now: Mono,
        part: Part,
        result: StoreResult,
        may_lag: bool,
    ) -> Option<Failure> {
        let entry = self.pool(part).remove(part).expect("a part is not evicted while it loads");
        let Entry { state: State::Loading(mut load), base, bytes, holder, .. } = entry else {
            unreachable!("a request completes once")
        };
        let entry = |state, bytes| Entry { state, base, bytes, at: now, is_used: false, holder };
        let (at, len) = load.range();
        self.loading = (self.loading.0 - 1, self.loading.1 - len);
        (self.is_dirty, self.has_progress) = (true, true);
        self.streams.wake(part.log);
        waits.look_again(part.log);
        let verified = result.and_then(|read| {
            let StoreOk::Bytes(read) = read else { panic!("a read returned {read:?}") };
            let verified = load.verify(read);
            let is_whole = verified.as_ref().is_some_and(|(_, next)| *next == part.next);
            tasks.counts.corrupt_reads += u64::from(!is_whole);
            let detail = "its checksum is wrong".into();
            verified.ok_or(StoreError { kind: StoreErrorKind::Unknown, detail })
        });
        let suspect = (part.log, part.chunk, at);
        let error = match verified {
            Ok((state, next)) => {
                self.suspects.remove(&suspect);
                self.missing.found(part);
                self.pool(part).insert(Part { next, ..part }, entry(state, bytes));
                return None;
            }
            Err(error) => error,
        };
        let is_missing = error.kind == StoreErrorKind::NotFound;
        if is_missing && may_lag && self.missing.must_wait(part, now) {
            self.pool(part).insert(part, entry(State::Loading(load), 0));
            return None;
        }
        if self.suspects.insert(suspect, now).is_none() && !is_missing {
            return None;
        }
        // The later blocks may be intact.
        let next = load.blocks.first().map(|block| block.next);
        self.pool(part).insert(Part { next, ..part }, entry(State::Failed, 0));
        Some(Failure { place: load.place, chunk: part.chunk, error })
    }

    /// Creates a metadata barrier if chunks have been missing since the last call.
    pub fn ask_barrier(&mut self, create: impl FnMut() -> u64) {
        self.missing.ask(create);
    }

    /// The readers whose barriers are passed ask again, with current metadata.
    pub fn pass_barriers(
        &mut self,
        waits: &mut Waits,
        now: Mono,
        has_passed: impl Fn(u64) -> bool,
    ) {
        for part in self.missing.take_passed(has_passed, now) {
            self.pool(part).remove(part);
            (self.is_dirty, self.has_progress) = (true, true);
            self.streams.wake(part.log);
            waits.look_again(part.log);
        }
    }

    /// Drops what is idle, and wakes the readers that wait for room.
    pub fn tick(&mut self, waits: &mut Waits, now: Mono) {
        if self.wakes_at.take_if(|at| *at <= now).is_some() {
            self.streams.queues().values().for_each(|queue| waits.look_again(queue.last_log));
            (self.is_dirty, self.has_progress) = (true, true);
        }
        if self.expires_at.take_if(|at| *at <= now).is_some() {
            self.expire_runs(now);
            self.footers.expire(now);
            self.suspects.retain(|_, at| now < at.after_ms(SUSPECT_MS));
            let is_empty = self.streams.is_empty() && self.bytes() == 0;
            self.expires_at = (!is_empty).then(|| now.after_ms(EXPIRY_MS));
        }
    }

    /// The loader has done what it could.
    pub(super) fn rest(&mut self, now: Mono) {
        self.is_dirty = false;
        if !self.streams.queues().is_empty() {
            self.wakes_at.get_or_insert(now.after_ms(WAKE_MS));
        }
    }

    /// Whether a pending read may go on since the last call.
    pub fn take_progress(&mut self) -> bool {
        std::mem::take(&mut self.has_progress)
    }

    pub fn deadline(&self) -> Option<Mono> {
        self.wakes_at.into_iter().chain(self.expires_at).min()
    }

    /// The memory that is used or reserved.
    pub fn bytes(&self) -> u64 {
        self.footers.bytes + self.runs.bytes
    }

    fn expire_runs(&mut self, now: Mono) {
        self.streams.expire(now).into_iter().for_each(|id| self.release(id));
        for (part, entry) in self.runs.entries.iter_mut() {
            let stream = entry.holder.and_then(|holder| self.streams.get((part.log, holder)));
            let Some(stream) = stream.filter(|stream| stream.is_left(now)) else { continue };
            if entry.is_used || entry.base.max(part.chunk.base) > stream.position {
                entry.holder = None;
            }
        }
        self.runs.expire(now);
    }

    fn release(&mut self, (log, reader): StreamId) {
        for (_, entry) in self.runs.entries.range_mut(parts_of(log)) {
            entry.holder.take_if(|holder| *holder == reader);
        }
        self.is_dirty = true;
    }

    fn pool(&mut self, part: Part) -> &mut Pool {
        if part.next.is_some() { &mut self.runs } else { &mut self.footers }
    }
}

fn parts_of(log: LogId) -> RangeInclusive<Part> {
    let first = Part { log, chunk: ChunkName::default(), next: None };
    let chunk = ChunkName { base: Offset(u64::MAX), ..first.chunk };
    first..=Part { chunk, ..first }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ConnId;

    #[test]
    fn an_absent_reader_keeps_only_the_run_that_it_has_missed() {
        assert_eq!(cached_after([1, 3, 59, 61], false), [101, 1, 1, 0]);
        assert_eq!(cached_after([1, 3, 59, 61], true), [101, 0, 0, 0]);
    }

    fn cached_after(minutes: [u64; 4], is_used: bool) -> [u64; 4] {
        let (mut cache, at) = (RemoteCache::default(), Mono::default());
        let (log, reader) = (LogId(1), Reader::Fetch(ConnId(1)));
        cache.visit((log, reader), Offset(0), at);
        for (base, bytes) in [(Offset(0), 1), (Offset(10), 100)] {
            let part = Part { log, chunk: ChunkName::default(), next: Some(Offset(base.0 + 10)) };
            let state = State::Run(Run { batches: Vec::new(), aborted: Vec::new() }.into());
            let holder = Some(reader);
            cache.runs.insert(part, Entry { state, base, bytes, at, is_used, holder });
        }
        minutes.map(|minutes| {
            cache.expire_runs(at.after_ms(minutes * 60_000));
            cache.bytes()
        })
    }
}
