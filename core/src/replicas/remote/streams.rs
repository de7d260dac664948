//! Who reads which log from the object store, where, and how fast.
//!
//! A *stream* is one reader's progress in one log. It outlives the reader's requests, so that what
//! a request has missed is loaded meanwhile, and kept for the next.

mod invariants;

use crate::base::ConnId;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono, Offset};
use sordini_mutant::mutant;

/// A reader that stays away for so long is slow, ms.
pub(super) const SLOW_MS: u64 = 2000;
/// Read-ahead covers about twice what a reader consumes in this time, ms.
const HORIZON_MS: u64 = 1000;
/// A stream is abandoned after twice its reader's recent pause, and this, ms.
const GRACE_MS: u64 = 5000;
/// An abandoned stream keeps the run that it has missed for so long, unless room is short, ms.
const FORGET_MS: u64 = 3_600_000;
/// It keeps its other runs for so long, ms. If it returns, its pause is known from then on.
const LEFT_MS: u64 = 120_000;
/// A slow reader gets its next read loaded ahead once it has consumed so many.
const PROVEN_READS: u64 = 8;
const STREAMS_MAX: usize = 32_768;

/// Readers share the link and the cache equally, however many logs each reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reader {
    /// The fetches of a connection, with or without a session.
    Fetch(ConnId),
    /// Its offset lookups.
    Lookup(ConnId),
    /// A share group, by the hash of its name. Redeliveries, dead letters and the search for its
    /// first position are `is_aside`.
    Share { group: u32, is_aside: bool },
    /// The comparisons of mirrors.
    Mirror,
}

pub(super) type StreamId = (LogId, Reader);

#[derive(Clone, Debug, Default)]
pub(super) struct Stream {
    /// Everything below was delivered.
    pub position: Offset,
    /// The size of its reads; 0 if it wants only a footer.
    pub read_bytes: u64,
    /// How much may be loaded beyond what it waits for.
    pub ahead_bytes: u64,
    /// Whether its reader has come back soon after its last records.
    pub is_fast: bool,
    /// When its reader last asked for it.
    pub seen: Mono,
    /// When it last advanced, or began.
    pub served: Mono,
    /// Since when it lacks the block at its position.
    pub blocked_since: Option<Mono>,
    /// The longest recent absence of its reader in ms, and when that ended.
    pause: (u64, Mono),
    /// What it has consumed: in its last step, recently, and since its last seek.
    last_bytes: u64,
    recent_bytes: u64,
    total_bytes: u64,
}

/// The blocked streams of a reader for which nothing is being loaded.
#[derive(Clone, Debug)]
pub(super) struct Queue {
    /// By [`Stream::served`], so that the logs take turns.
    logs: BTreeSet<(Mono, LogId)>,
    /// Its place among the readers.
    turn: u64,
    /// When the reader last missed a block, and in which log.
    pub seen: Mono,
    pub last_log: LogId,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Streams {
    all: BTreeMap<StreamId, Stream>,
    queues: BTreeMap<Reader, Queue>,
    turns: u64,
    /// Those that may want to read ahead.
    pub moved: BTreeSet<StreamId>,
}

impl Reader {
    pub(crate) fn share(group: &str, is_aside: bool) -> Reader {
        Reader::Share { group: crc32fast::hash(group.as_bytes()), is_aside }
    }
}

impl Stream {
    pub fn is_abandoned(&self, now: Mono) -> bool {
        now.ms_since(self.seen) > 2 * self.pause.0 + GRACE_MS
    }

    /// Whether its reader has probably left for good.
    pub fn is_left(&self, now: Mono) -> bool {
        self.is_abandoned(now) && now.ms_since(self.seen) > LEFT_MS
    }

    pub fn is_slow(&self) -> bool {
        self.pause.0 >= SLOW_MS
    }

    /// Its reader asks for it. Returns whether it was away for long.
    pub fn visit(&mut self, now: Mono) -> bool {
        let away_ms = now.ms_since(std::mem::replace(&mut self.seen, now));
        if away_ms >= self.pause.0 || now.ms_since(self.pause.1) > self.pause.0 {
            self.pause = (away_ms, now);
        }
        // The time that it has waited for the store says nothing about the reader.
        if self.blocked_since.is_none() || away_ms >= SLOW_MS {
            self.recent_bytes = self.recent_bytes * HORIZON_MS.saturating_sub(away_ms) / HORIZON_MS;
        }
        away_ms >= SLOW_MS
    }

    /// Sets the size of its reads, and its read-ahead up to `ahead_max`.
    pub fn resize(&mut self, read_bytes: u64, ahead_max: u64) {
        let is_proven = self.total_bytes / PROVEN_READS >= read_bytes.max(self.last_bytes);
        (self.read_bytes, self.is_fast) = (read_bytes, self.recent_bytes > 0);
        self.recent_bytes = self.recent_bytes.min(ahead_max);
        let ahead = 2 * self.recent_bytes + if is_proven { read_bytes } else { 0 };
        self.ahead_bytes = mutant!(O30, ahead.min(ahead_max), ahead_max);
    }
}

impl Streams {
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub fn get(&self, id: StreamId) -> Option<&Stream> {
        self.all.get(&id)
    }

    pub fn get_mut(&mut self, id: StreamId) -> Option<&mut Stream> {
        self.all.get_mut(&id)
    }

    pub fn of_log(&self, log: LogId) -> impl Iterator<Item = (Reader, &Stream)> {
        let from = self.all.range((log, Reader::Fetch(ConnId(0)))..);
        from.take_while(move |(id, _)| id.0 == log).map(|(id, stream)| (id.1, stream))
    }

    /// Begins a stream. One of another connection that has stopped at this position goes on as the
    /// new one, since slow consumers reconnect. Returns the stream that has ended for it, if any.
    pub fn open(&mut self, id: StreamId, position: Offset, now: Mono) -> Option<StreamId> {
        let continues = |(reader, stream): &(Reader, &Stream)| {
            matches!((reader, id.1), (Reader::Fetch(_), Reader::Fetch(_)))
                && stream.position == position
                && (stream.blocked_since.is_none() || now.ms_since(stream.seen) >= SLOW_MS)
        };
        let earlier = self.of_log(id.0).find(continues).map(|(reader, _)| (id.0, reader));
        let ended = earlier.or_else(|| self.surplus());
        let stream = ended.and_then(|ended| self.remove(ended)).filter(|_| earlier.is_some());
        let new = || Stream { position, seen: now, served: now, ..Stream::default() };
        self.all.insert(id, stream.unwrap_or_else(new));
        ended
    }

    pub fn remove(&mut self, id: StreamId) -> Option<Stream> {
        self.unblock(id);
        self.moved.remove(&id);
        self.all.remove(&id)
    }

    /// Removes the streams that were abandoned long ago, and returns them.
    pub fn expire(&mut self, now: Mono) -> Vec<StreamId> {
        let is_old = |stream: &Stream| {
            let away_ms = now.ms_since(stream.seen);
            mutant!(O31, stream.is_abandoned(now) && away_ms > FORGET_MS, away_ms > 5000)
        };
        let old: Vec<_> = self.all.iter().filter(|(_, s)| is_old(s)).map(|(id, _)| *id).collect();
        old.iter().for_each(|id| _ = self.remove(*id));
        old
    }

    /// Moves a stream: on by `consumed` bytes, or without those by a seek.
    pub fn set_position(&mut self, id: StreamId, to: Offset, consumed: Option<u64>, now: Mono) {
        self.unblock(id);
        let Some(stream) = self.all.get_mut(&id) else { return };
        (stream.position, stream.served) = (to, now);
        (stream.recent_bytes, stream.total_bytes) = consumed
            .map_or((0, 0), |bytes| (stream.recent_bytes + bytes, stream.total_bytes + bytes));
        stream.last_bytes = consumed.filter(|bytes| *bytes > 0).unwrap_or(stream.last_bytes);
        self.note_moved(id);
    }

    pub fn note_moved(&mut self, id: StreamId) {
        if self.all.get(&id).is_some_and(|stream| stream.ahead_bytes > 0) {
            self.moved.insert(id);
        }
    }

    /// Its reader has missed the block at its position.
    pub fn block(&mut self, id: StreamId, now: Mono) {
        let Some(stream) = self.all.get_mut(&id) else { return };
        stream.blocked_since.get_or_insert(now);
        self.enqueue(id);
    }

    pub fn unblock(&mut self, id: StreamId) {
        if self.all.get_mut(&id).is_some_and(|stream| stream.blocked_since.take().is_some()) {
            self.dequeue(id);
        }
    }

    /// A request for a log has completed, so its streams may want the next.
    pub fn wake(&mut self, log: LogId) {
        let all = self.of_log(log).map(|(reader, s)| ((log, reader), s.blocked_since.is_some()));
        for (id, is_blocked) in all.collect::<Vec<_>>() {
            if is_blocked {
                self.enqueue(id);
            }
            self.note_moved(id);
        }
    }

    pub fn queues(&self) -> &BTreeMap<Reader, Queue> {
        &self.queues
    }

    /// The readers with a queue, in the order of their turns.
    pub fn waiting(&self) -> Vec<Reader> {
        let mut all: Vec<_> = self.queues.iter().map(|(reader, q)| (q.turn, *reader)).collect();
        all.sort_unstable();
        all.into_iter().map(|(_, reader)| reader).collect()
    }

    /// The queued stream of a reader that has waited longest.
    pub fn first(&self, reader: Reader) -> Option<StreamId> {
        self.queues.get(&reader)?.logs.first().map(|(_, log)| (*log, reader))
    }

    /// A reader has had its turn.
    pub fn send_back(&mut self, reader: Reader) {
        self.turns += 1;
        if let Some(queue) = self.queues.get_mut(&reader) {
            queue.turn = self.turns;
        }
    }

    pub fn dequeue(&mut self, id @ (log, reader): StreamId) {
        if let (Some(stream), Some(queue)) = (self.all.get(&id), self.queues.get_mut(&reader)) {
            queue.logs.remove(&(stream.served, log));
            if queue.logs.is_empty() {
                self.queues.remove(&reader);
            }
        }
    }

    fn enqueue(&mut self, id @ (log, reader): StreamId) {
        let (Stream { served, seen, .. }, turn) = (&self.all[&id], self.turns);
        let new = || Queue { logs: BTreeSet::new(), turn, seen: *seen, last_log: log };
        let queue = self.queues.entry(reader).or_insert_with(new);
        queue.logs.insert((*served, log));
        if *seen > queue.seen {
            (queue.seen, queue.last_log) = (*seen, log);
        }
    }

    /// A stream that must go to make room for another: if possible, one that holds nothing.
    fn surplus(&self) -> Option<StreamId> {
        if self.all.len() < STREAMS_MAX {
            return None;
        }
        let longest = self.queues.iter().max_by_key(|(_, queue)| queue.logs.len());
        let last = longest.and_then(|(reader, queue)| Some((queue.logs.last()?.1, *reader)));
        last.or_else(|| self.all.keys().next().copied())
    }
}
