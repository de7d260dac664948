//! Which runs make room for another.
//!
//! A run that its stream has not passed would be downloaded again. So a reader with more logs than
//! the cache can hold waits for its own runs to be consumed, and takes those of others only up to
//! its share. Of those, the runs of the streams that have waited longest go last, so every stream
//! advances in the end.

use super::cache::{Part, RemoteCache, State};
use super::streams::{Reader, SLOW_MS, Stream, StreamId};
use sordini_btree::BTreeMap;
use sordini_log::Mono;
use std::cmp::Reverse;

/// A reader that is not slow waits so long before it takes a run from another stream, ms.
const STARVED_MS: u64 = 150;
/// A reader's visits within so long of each other count as one request, ms.
const REQUEST_MS: u64 = 100;
/// A reader that has missed a block within this time still waits for it, ms.
const PRESENT_MS: u64 = 250;
/// No reader's share is more than the capacity divided by this.
const SHARES_MIN: u64 = 4;

/// Why a run is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    Now,
    Ahead,
}

/// A run that a stream still needs.
#[derive(Clone, Copy, Debug)]
struct Held {
    part: Part,
    reader: Reader,
    bytes: u64,
    is_ahead: bool,
    is_protected: bool,
    /// Of its stream.
    seen: Mono,
    served: Mono,
}

/// The runs that can be evicted, each list in the order in which they go.
#[derive(Clone, Debug)]
pub(super) struct Census {
    capacity: u64,
    now: Mono,
    /// With their sizes. Nobody holds them, or only an abandoned stream.
    idle: Vec<(Part, u64)>,
    held: Vec<Held>,
    /// What each reader holds, loading or not: all of it, and that in the logs that it asks for.
    holdings: BTreeMap<Reader, (u64, u64)>,
    ahead_bytes: u64,
}

impl Census {
    pub fn take(cache: &RemoteCache, capacity: u64, now: Mono) -> Census {
        let (mut idle, mut held, mut ahead_bytes) = (Vec::new(), Vec::new(), 0);
        let mut holdings = BTreeMap::<Reader, (u64, u64)>::new();
        for (&part, entry) in cache.runs.entries().iter().filter(|(_, entry)| entry.bytes > 0) {
            let (bytes, is_loading) = (entry.bytes, matches!(entry.state, State::Loading(_)));
            let stream = entry.holder.and_then(|r| Some((r, cache.streams.get((part.log, r))?)));
            let Some((reader, stream)) = stream.filter(|(_, s)| !s.is_abandoned(now)) else {
                idle.extend((!is_loading).then_some((stream.is_some(), entry.at, part, bytes)));
                continue;
            };
            let Stream { seen, served, position, .. } = *stream;
            let is_ahead = entry.base.max(part.chunk.base) > position;
            let holding = holdings.entry(reader).or_default();
            holding.0 += bytes;
            holding.1 += if is_asked_for(cache, reader, seen) { bytes } else { 0 };
            ahead_bytes += if is_ahead { bytes } else { 0 };
            let is_protected = entry.is_protected(now);
            let run = Held { part, reader, bytes, is_ahead, is_protected, seen, served };
            held.extend((!is_loading).then_some(run));
        }
        idle.sort_unstable();
        let share = share(capacity, holdings.len());
        held.sort_by_key(|run| {
            let is_above_share = holdings[&run.reader].0 > share;
            Reverse((run.is_ahead, is_above_share, run.served, run.part))
        });
        let idle = idle.into_iter().map(|(_, _, part, bytes)| (part, bytes)).collect();
        Census { capacity, now, idle, held, holdings, ahead_bytes }
    }

    /// Evicts runs until `bytes` fit, or none if that is not possible. A run that is larger than
    /// the cache gets all of it.
    pub fn make_room(
        &mut self,
        cache: &mut RemoteCache,
        id @ (log, reader): StreamId,
        bytes: u64,
        need: Need,
    ) -> bool {
        let (now, stream) = (self.now, cache.streams.get(id).expect("it wants a run"));
        // What a slow reader gets ahead stays for long, so it gets it only while room is plenty.
        let tied_up = || match stream.is_fast {
            true => self.ahead_bytes,
            false => self.holdings.values().map(|(all, _)| all).sum(),
        };
        if need == Need::Ahead && tied_up() + bytes > self.capacity / 2 {
            return false;
        }
        let (holding, asked_for) = self.holdings.get(&reader).copied().unwrap_or_default();
        let queue = cache.streams.queues().get(&reader);
        // A fetch that has left with other records must not evict what would be delivered sooner.
        let is_waiting = queue.zip(stream.blocked_since).is_some_and(|(queue, since)| {
            now < queue.seen.after_ms(PRESENT_MS)
                && (stream.is_slow() || queue.seen >= since.after_ms(STARVED_MS))
        });
        let is_entitled = match need {
            Need::Now => {
                let is_within = holding + bytes <= share(self.capacity, self.holdings.len());
                is_waiting && (is_within || holding == 0)
            }
            Need::Ahead => stream.is_fast && holding + bytes <= self.capacity / SHARES_MIN,
        };
        let is_starved = need == Need::Now && is_waiting && asked_for == 0;
        let may_take = |run: &&Held| match run.reader == reader {
            // These are useless without the run that the stream lacks.
            true if run.part.log == log => need == Need::Now,
            true => is_starved,
            false if now >= run.seen.after_ms(SLOW_MS) => is_entitled || is_starved,
            false => is_starved && !run.is_protected,
        };
        let held = self.held.iter().filter(may_take).map(|run| (run.part, run.bytes));
        // An absent reader may be as abandoned in a moment. And another stream may have come to
        // need an idle run since the census.
        let is_here = now < queue.map_or(stream.seen, |queue| queue.seen).after_ms(PRESENT_MS);
        let is_idle = |(part, _): &(Part, u64)| {
            let holder = cache.runs.entries()[part].holder;
            let stream = holder.and_then(|holder| cache.streams.get((part.log, holder)));
            stream.is_none_or(|stream| is_here && stream.is_abandoned(now))
        };
        let mut candidates = self.idle.iter().copied().filter(is_idle).chain(held);
        let (mut left, mut victims) = (cache.runs.bytes(), Vec::new());
        while left > 0 && left + bytes > self.capacity {
            let Some((part, size)) = candidates.next() else { return false };
            left -= size;
            victims.push(part);
        }
        for part in victims {
            cache.runs.remove(part);
            self.idle.retain(|(other, _)| *other != part);
            self.held.retain(|run| run.part != part);
        }
        *self.holdings.entry(reader).or_default() = (holding + bytes, asked_for + bytes);
        self.ahead_bytes += if need == Need::Ahead { bytes } else { 0 };
        true
    }
}

fn share(capacity: u64, readers: usize) -> u64 {
    capacity / SHARES_MIN.max(readers as u64)
}

/// Whether the requests in which a reader waits name a log that it last asked for at `seen`. A
/// consumer leaves out the partitions that it has paused.
fn is_asked_for(cache: &RemoteCache, reader: Reader, seen: Mono) -> bool {
    cache.streams.queues().get(&reader).is_none_or(|queue| queue.seen < seen.after_ms(REQUEST_MS))
}
