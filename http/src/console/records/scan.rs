//! Reads partitions forward or backward, in bounded memory.

use super::field::{Entry, Sieve};
use crate::console::survey::{Survey, reason};
use anyhow::{Result, ensure};
use sordini_client::consumer::Isolation;
use sordini_client::{Connection, Consumer, ConsumerConfig, TopicPartition};
use std::collections::{BTreeMap, VecDeque};
use std::ops::{ControlFlow, Range};

/// The size of one node's Fetch response.
const RESPONSE_BYTES: i32 = 4 << 20;
/// The factor by which backward reads grow while they take one fetch.
const WINDOW_GROWTH: i64 = 4;
/// The fetches after which a backward read is too large.
const WINDOW_FETCHES_MAX: u32 = 4;

/// How a request reads.
pub struct Plan {
    /// Whether it goes from new to old.
    pub is_backward: bool,
    /// What is kept of each record.
    pub sieve: Sieve,
    /// The most records that a partition buffers.
    pub records_max: usize,
    /// The most bytes, unless a single record has more.
    pub bytes_max: usize,
    /// `max.partition.fetch.bytes`.
    pub fetch_bytes: i32,
    /// The offsets of a first backward read.
    pub window: i64,
}

/// The records of a partition, in the order of the plan.
pub struct Stream {
    /// The partition.
    pub id: TopicPartition,
    /// The boundary between the offsets that have been taken and the others.
    pub position: i64,
    /// Whether it cannot be read; the survey has a note.
    pub has_failed: bool,
    leader: i32,
    bounds: Range<i64>,
    buffer: VecDeque<Entry>,
    /// The position after the buffer.
    frontier: i64,
    /// The offsets of the next backward read, after the first.
    window: Option<i64>,
}

impl Stream {
    /// A stream at the nearest position within `bounds`.
    pub fn new(id: TopicPartition, leader: i32, bounds: Range<i64>, position: i64) -> Stream {
        let position = position.min(bounds.end).max(bounds.start);
        let (buffer, frontier, window) = (VecDeque::new(), position, None);
        Stream { id, position, has_failed: false, leader, bounds, buffer, frontier, window }
    }

    /// The offsets that have not been taken.
    pub fn remaining(&self, plan: &Plan) -> i64 {
        match plan.is_backward {
            true => self.position - self.bounds.start,
            false => (self.bounds.end - self.position).max(0),
        }
    }

    /// Whether its next record has yet to be fetched.
    pub fn needs_records(&self, plan: &Plan) -> bool {
        self.buffer.is_empty() && !self.has_failed && self.remaining(plan) > 0
    }

    /// The timestamp of the next buffered record.
    pub fn next_timestamp(&self) -> Option<i64> {
        self.buffer.front().map(|entry| entry.timestamp)
    }

    /// Takes the next buffered record.
    pub fn take(&mut self, plan: &Plan) -> Option<Entry> {
        let entry = self.buffer.pop_front()?;
        let passed = if plan.is_backward { entry.offset } else { entry.offset + 1 };
        self.position = if self.buffer.is_empty() { self.frontier } else { passed };
        Some(entry)
    }
}

/// One read of a partition. `entries` has every committed record in `covered`.
struct Read {
    id: TopicPartition,
    covered: Range<i64>,
    /// Where the read ends.
    end: i64,
    entries: VecDeque<Entry>,
    bytes: usize,
    /// The fetches that have added to `covered`.
    fetches: u32,
    /// Whether records were dropped for lack of room.
    has_overflowed: bool,
    has_failed: bool,
}

impl Read {
    fn new(stream: &Stream, plan: &Plan) -> Read {
        let window = stream.window.unwrap_or(plan.window);
        let (from, end) = match plan.is_backward {
            true => ((stream.position - window).max(stream.bounds.start), stream.position),
            false => (stream.position, stream.bounds.end),
        };
        Read {
            id: stream.id.clone(),
            covered: from..from,
            end,
            entries: VecDeque::new(),
            bytes: 0,
            fetches: 0,
            has_overflowed: false,
            has_failed: false,
        }
    }

    fn is_full(&self, plan: &Plan) -> bool {
        self.entries.len() >= plan.records_max || self.bytes >= plan.bytes_max
    }

    /// Going backward the last records are kept, going forward the first.
    fn push(&mut self, plan: &Plan, entry: impl FnOnce() -> Entry) {
        while self.is_full(plan) {
            self.has_overflowed = true;
            let dropped = plan.is_backward.then(|| self.entries.pop_front()).flatten();
            let Some(dropped) = dropped else { return };
            (self.bytes, self.covered.start) = (self.bytes - dropped.bytes(), dropped.offset + 1);
        }
        let entry = entry();
        (self.bytes, self.covered.end) = (self.bytes + entry.bytes(), entry.offset + 1);
        self.entries.push_back(entry);
    }

    /// Notes that a fetch has got as far as `position`.
    fn advance(&mut self, plan: &Plan, position: i64) {
        self.fetches += 1;
        let is_too_large = self.has_overflowed || self.fetches >= WINDOW_FETCHES_MAX;
        if plan.is_backward && is_too_large && position < self.end {
            // The window is too large, and only its end is wanted: skip half of the rest.
            let from = position + (self.end - position) / 2;
            self.entries.clear();
            self.fetches = 0;
            (self.covered, self.bytes, self.has_overflowed) = (from..from, 0, false);
        } else if plan.is_backward || !self.has_overflowed {
            self.covered.end = position;
        }
    }

    fn is_done(&self, plan: &Plan) -> bool {
        let has_some = !plan.is_backward && !self.covered.is_empty();
        self.has_failed || has_some || self.covered.end >= self.end
    }
}

/// Refills the empty buffers. Returns whether a position has moved over offsets without records.
pub fn fill(survey: &Survey, plan: &Plan, streams: &mut [Stream]) -> bool {
    let mut work = BTreeMap::<i32, Vec<Read>>::new();
    for stream in streams.iter().filter(|stream| stream.needs_records(plan)) {
        work.entry(stream.leader).or_default().push(Read::new(stream, plan));
    }
    let done = survey.each("Records", work, |link, reads| fetch(survey, plan, link, reads));
    let done = done.into_values().flatten().filter(|read| !read.has_failed);
    let mut done: BTreeMap<i32, Read> = done.map(|read| (read.id.1, read)).collect();
    let mut has_moved = false;
    for stream in streams.iter_mut().filter(|stream| stream.needs_records(plan)) {
        let Some(mut read) = done.remove(&stream.id.1) else {
            stream.has_failed = true;
            continue;
        };
        stream.frontier = if plan.is_backward { read.covered.start } else { read.covered.end };
        if plan.is_backward {
            let growth = if read.is_full(plan) || read.fetches > 1 { 1 } else { WINDOW_GROWTH };
            stream.window = Some((read.end - read.covered.start).saturating_mul(growth));
            read.entries.make_contiguous().reverse();
        }
        stream.buffer = read.entries;
        if stream.buffer.is_empty() {
            (stream.position, has_moved) = (stream.frontier, true);
        }
    }
    has_moved
}

/// Completes reads, sorted by partition, at their leader.
fn fetch(
    survey: &Survey,
    plan: &Plan,
    link: &mut Connection,
    mut reads: Vec<Read>,
) -> Result<Vec<Read>> {
    let mut config = ConsumerConfig::immediate(RESPONSE_BYTES);
    (config.isolation, config.partition_max_bytes) = (Isolation::ReadCommitted, plan.fetch_bytes);
    loop {
        let mut open: Vec<&mut Read> = reads.iter_mut().filter(|one| !one.is_done(plan)).collect();
        if open.is_empty() {
            return Ok(reads);
        }
        let mut consumer = Consumer::new(config);
        open.iter().for_each(|one| consumer.assign(one.id.clone(), one.covered.end, Some(one.end)));
        let before = consumer.positions();
        let errors = consumer.fetch_from(link, |record| {
            if let Ok(at) = open.binary_search_by_key(&record.partition, |read| read.id.1) {
                open[at].push(plan, || plan.sieve.keep(&record));
            }
            ControlFlow::Continue(())
        })?;
        let after = consumer.positions();
        ensure!(after != before || !errors.is_empty(), "it sends none, perhaps because of a quota");
        for read in open {
            if after[&read.id] != before[&read.id] {
                read.advance(plan, after[&read.id]);
            }
            if let Some((_, error)) = errors.iter().find(|(id, _)| *id == read.id) {
                survey.note(format!("Records are missing: {}.", reason(error)));
                read.has_failed = true;
            }
        }
    }
}
