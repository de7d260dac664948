//! What a partition remembers of idempotent producers (KIP-98).
//!
//! Per producer id: its epoch, and first and last sequence number, base offset and timestamp of its last
//! five batches, as many as a client may have in flight. A batch that is remembered is a
//! duplicate and is answered with what was answered first; one that continues the sequence is
//! appended; everything else is refused, so that a record can neither double nor swap places.

mod invariants;

use crate::limits::PRODUCER_BATCHES;
use sha2::{Digest, Sha256};
use smallvec::SmallVec;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Offset, Wall};
use sordini_mutant::mutant;
use std::collections::VecDeque;
use std::ops::Range;

/// Every cluster, Kafka too, issues IDs from 0 on, and none gets this far.
pub(crate) const COMMON_IDS_END: i64 = 1 << 40;

/// Where the IDs of a cluster begin that shares producers with others. They are below those of a
/// restore, which come from the clock, and exact as JSON numbers.
pub fn first_unique_id(cluster_id: &str) -> i64 {
    let hash = Sha256::digest(cluster_id.as_bytes());
    let hash = hash.iter().take(7).fold(0, |number, byte| number << 8 | i64::from(*byte));
    COMMON_IDS_END + hash % (1 << 50)
}

/// Producer fields of a batch, as its header carries them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sequenced {
    /// Producer id, not negative.
    pub producer_id: i64,
    /// Producer epoch.
    pub epoch: i16,
    /// Sequence number of the first record.
    pub first: i32,
    /// Sequence number of the last record; wraps to 0 after `i32::MAX`.
    pub last: i32,
}

/// A batch that was appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Remembered {
    first: i32,
    last: i32,
    base: Offset,
    /// The batch's largest timestamp: what a duplicate is answered with.
    timestamp: i64,
}

/// One producer.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Producer {
    epoch: i16,
    /// Oldest first; empty only after a transaction was ended under a new epoch.
    batches: SmallVec<[Remembered; PRODUCER_BATCHES]>,
    /// When its last batch was appended, by the wall clock: expiry counts from here.
    last_append: Wall,
    /// Whether it has an open transaction: then it is never forgotten.
    is_open: bool,
    /// Leader epoch of the coordinator that ended its last transaction here, or -1.
    coordinator_epoch: i32,
}

/// What people see of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    /// Its id.
    pub id: i64,
    /// Its epoch.
    pub epoch: i16,
    /// Sequence number of its last record, or -1.
    pub last_sequence: i32,
    /// The largest timestamp of its last batch, or -1.
    pub last_timestamp: i64,
    /// Leader epoch of the coordinator that ended its last transaction here, or -1.
    pub coordinator_epoch: i32,
}

impl Producer {
    fn seen(&self, id: i64) -> Seen {
        let last = self.batches.last();
        Seen {
            id,
            epoch: self.epoch,
            last_sequence: last.map_or(-1, |batch| batch.last),
            last_timestamp: last.map_or(-1, |batch| batch.timestamp),
            coordinator_epoch: self.coordinator_epoch,
        }
    }

    fn save(&self, out: &mut Vec<u8>) {
        out.extend(self.epoch.to_be_bytes());
        out.extend(self.coordinator_epoch.to_be_bytes());
        out.extend(self.last_append.0.to_be_bytes());
        self.save_window(out);
    }

    fn load(version: u16, bytes: &mut &[u8]) -> Option<Producer> {
        let epoch = i16::from_be_bytes(take(bytes)?);
        let coordinator_epoch = match version {
            0 => -1,
            _ => i32::from_be_bytes(take(bytes)?),
        };
        let last_append = Wall(i64::from_be_bytes(take(bytes)?));
        let [count] = take(bytes)?;
        let mut batches = SmallVec::new();
        for _ in 0..count {
            let first = i32::from_be_bytes(take(bytes)?);
            let last = i32::from_be_bytes(take(bytes)?);
            let base = Offset(u64::from_be_bytes(take(bytes)?));
            let timestamp = i64::from_be_bytes(take(bytes)?);
            batches.push(Remembered { first, last, base, timestamp });
        }
        let producer = Producer { epoch, batches, last_append, is_open: false, coordinator_epoch };
        (usize::from(count) <= PRODUCER_BATCHES).then_some(producer)
    }

    fn save_window(&self, out: &mut Vec<u8>) {
        out.push(self.batches.len() as u8);
        for b in &self.batches {
            out.extend(b.first.to_be_bytes());
            out.extend(b.last.to_be_bytes());
            out.extend(b.base.0.to_be_bytes());
            out.extend(b.timestamp.to_be_bytes());
        }
    }
}

/// What to do with a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Verdict {
    /// It continues the sequence.
    Append,
    /// It was appended before, at this offset with this largest timestamp.
    Duplicate { base: Offset, timestamp: i64 },
    /// Kafka's OUT_OF_ORDER_SEQUENCE_NUMBER: the producer's last sequence number is `expected - 1`.
    OutOfOrder { expected: i32 },
    /// Kafka's INVALID_PRODUCER_EPOCH: a newer instance of this producer, with this epoch, was seen.
    Fenced { epoch: i16 },
}

/// All producers of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Producers {
    by_id: BTreeMap<i64, Producer>,
    /// The same, whoever has been idle for longest first.
    by_age: BTreeSet<(Wall, i64)>,
    /// What they were before each batch that may still be cut off, in the order of the log.
    before: VecDeque<Before>,
}

/// What a producer was before a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Before {
    /// Offset of the batch's first record.
    base: Offset,
    id: i64,
    /// `None`: it was not known.
    producer: Option<Producer>,
}

/// The sequence number after `sequence`.
pub(crate) fn next(sequence: i32) -> i32 {
    mutant!(K12, if sequence == i32::MAX { 0 } else { sequence + 1 }, sequence.wrapping_add(1))
}

impl Producers {
    /// Judges a batch; changes nothing.
    pub fn judge(&self, batch: Sequenced) -> Verdict {
        let Some(producer) = self.by_id.get(&batch.producer_id) else {
            // Its records may have been deleted by retention, so any first sequence number will do (KIP-360).
            return Verdict::Append;
        };
        if batch.epoch < producer.epoch {
            return Verdict::Fenced { epoch: producer.epoch };
        }
        if batch.epoch > producer.epoch {
            return match batch.first {
                0 => Verdict::Append,
                _ => Verdict::OutOfOrder { expected: 0 },
            };
        }
        let same = |b: &&Remembered| b.first == batch.first && b.last == batch.last;
        let from = mutant!(B17, 0, producer.batches.len().saturating_sub(1));
        if let Some(known) = producer.batches[from..].iter().find(same) {
            return Verdict::Duplicate { base: known.base, timestamp: known.timestamp };
        }
        let expected = producer.batches.last().map_or(0, |last| next(last.last));
        match mutant!(K02, batch.first == expected, batch.first >= expected) {
            true => Verdict::Append,
            false => Verdict::OutOfOrder { expected },
        }
    }

    /// The producers that may have ended a transaction with records from this offset on.
    pub(crate) fn transactional_since(&self, from: Offset) -> impl Iterator<Item = i64> {
        let is_recent = move |p: &Producer| p.batches.last().is_none_or(|last| last.base >= from);
        let all = self.by_id.iter().filter(move |(_, p)| p.coordinator_epoch >= 0 && is_recent(p));
        all.map(|(id, _)| *id)
    }

    /// Whether a remembered batch of a producer begins at one of these offsets.
    pub(crate) fn has_batch_in(&self, id: i64, offsets: Range<Offset>) -> bool {
        self.by_id.get(&id).is_some_and(|p| p.batches.iter().any(|b| offsets.contains(&b.base)))
    }

    /// Notes an appended batch, also when the log is replayed. At most `producers_max` are kept.
    pub fn appended(
        &mut self,
        batch: Sequenced,
        base: Offset,
        timestamp: i64,
        at: Wall,
        producers_max: usize,
    ) {
        let producer = self.known(batch.producer_id, batch.epoch, at, producers_max);
        if producer.batches.len() == PRODUCER_BATCHES {
            producer.batches.remove(0);
        }
        let Sequenced { first, last, .. } = batch;
        producer.batches.push(Remembered { first, last, base, timestamp });
    }

    /// Notes a batch of a transaction whose producer counts nothing.
    pub fn uncounted(&mut self, id: i64, epoch: i16, at: Wall, producers_max: usize) {
        self.known(id, epoch, at, producers_max);
    }

    /// A producer that writes under this epoch now.
    fn known(&mut self, id: i64, epoch: i16, at: Wall, producers_max: usize) -> &mut Producer {
        let Producers { by_id, by_age, .. } = self;
        if by_id.len() >= producers_max && !by_id.contains_key(&id) {
            let idle = by_age.pop_first();
            idle.map(|(_, id)| by_id.remove(&id));
        }
        let fresh = Producer {
            epoch,
            batches: SmallVec::new(),
            last_append: at,
            is_open: false,
            coordinator_epoch: -1,
        };
        let producer = by_id.entry(id).or_insert(fresh);
        if producer.epoch != epoch {
            producer.epoch = epoch;
            producer.batches.clear();
        }
        let before = producer.last_append;
        producer.last_append = before.max(at);
        if before < at {
            by_age.remove(&(before, id));
        }
        if !producer.is_open {
            by_age.insert((producer.last_append, id));
        }
        producer
    }

    /// A producer that is known has an open transaction from now on.
    pub fn begun(&mut self, producer_id: i64) {
        if let Some(producer) = self.by_id.get_mut(&producer_id) {
            producer.is_open = true;
            self.by_age.remove(&(producer.last_append, producer_id));
        }
    }

    /// The transaction of a producer has ended. Nobody writes under an epoch before `epoch` any
    /// more; what comes under that one begins at 0.
    pub fn ended(&mut self, producer_id: i64, epoch: i16, coordinator_epoch: i32) {
        let Some(producer) = self.by_id.get_mut(&producer_id) else { return };
        producer.coordinator_epoch = coordinator_epoch;
        if producer.epoch < epoch {
            producer.epoch = epoch;
            producer.batches.clear();
        }
        producer.is_open = false;
        self.by_age.insert((producer.last_append, producer_id));
    }

    /// A batch of a producer comes that may be cut off again: what the producer is now is kept until
    /// the batch is committed.
    pub fn keep(&mut self, id: i64, base: Offset) {
        let producer = self.by_id.get(&id).cloned();
        self.before.push_back(Before { base, id, producer });
    }

    /// The log is committed up to here.
    pub fn committed(&mut self, high_watermark: Offset) {
        while self.before.pop_front_if(|before| before.base < high_watermark).is_some() {}
    }

    /// The log was cut here: its producers are again what they were.
    pub fn truncate(&mut self, to: Offset) {
        while let Some(Before { id, producer, .. }) =
            self.before.pop_back_if(|before| before.base >= to)
        {
            if let Some(gone) = self.by_id.remove(&id) {
                self.by_age.remove(&(gone.last_append, id));
            }
            if let Some(producer) = producer {
                if !producer.is_open {
                    self.by_age.insert((producer.last_append, id));
                }
                self.by_id.insert(id, producer);
            }
        }
    }

    /// All of them, by their ids.
    pub fn list(&self) -> impl Iterator<Item = Seen> {
        self.by_id.iter().map(|(id, producer)| producer.seen(*id))
    }

    /// Every batch that is in a window, or returns to one if the uncommitted tail is truncated,
    /// with its base offset and timestamp. A batch may be listed more than once.
    pub fn recent(&self) -> impl Iterator<Item = (Sequenced, Offset, i64)> {
        let before = self.before.iter().filter_map(|b| Some((&b.id, b.producer.as_ref()?)));
        self.by_id.iter().chain(before).flat_map(|(&producer_id, producer)| {
            producer.batches.iter().map(move |&Remembered { first, last, base, timestamp }| {
                (Sequenced { producer_id, epoch: producer.epoch, first, last }, base, timestamp)
            })
        })
    }

    /// One of them.
    pub fn seen(&self, id: i64) -> Option<Seen> {
        self.by_id.get(&id).map(|producer| producer.seen(id))
    }

    /// The timestamp of a producer's last batch. A new epoch forgets the batches, so then it is the
    /// time of the append.
    pub fn last_timestamp(&self, id: i64) -> i64 {
        let last = |p: &Producer| p.batches.last().map_or(p.last_append.0, |batch| batch.timestamp);
        self.by_id.get(&id).map_or(-1, last)
    }

    /// Forgets producers whose last batch is older than `expiry_ms` (Kafka's `producer.id.expiration.ms`).
    /// Returns whether there were any.
    pub fn expire(&mut self, now: Wall, expiry_ms: i64) -> bool {
        let before = self.by_age.len();
        let is_old = |at: Wall| now.0.saturating_sub(at.0) >= expiry_ms;
        while let Some(&(at, id)) = self.by_age.first().filter(|(at, _)| is_old(*at)) {
            self.by_age.remove(&(at, id));
            self.by_id.remove(&id);
        }
        self.by_age.len() < before
    }

    /// How many are remembered.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether none is.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Appends the state to `out`: count u32, then per producer id i64, epoch i16, coordinator's
    /// epoch i32, last append i64, count u8 and per batch first i32, last i32, base u64, timestamp
    /// i64. Then what may still come back: count u32, and for each batch that is not committed its
    /// base u64, and its producer as above, but for a byte between the id and the rest: 0 if it was
    /// not known, and nothing follows, 2 if it had an open transaction, else 1. All big endian.
    pub fn save(&self, out: &mut Vec<u8>) {
        out.extend((self.by_id.len() as u32).to_be_bytes());
        for (id, p) in &self.by_id {
            out.extend(id.to_be_bytes());
            p.save(out);
        }
        out.extend((self.before.len() as u32).to_be_bytes());
        for Before { base, id, producer } in &self.before {
            out.extend(base.0.to_be_bytes());
            out.extend(id.to_be_bytes());
            out.push(producer.as_ref().map_or(0, |p| 1 + u8::from(p.is_open)));
            producer.iter().for_each(|p| p.save(out));
        }
    }

    /// Each producer with a digest of what its next batch is compared with.
    pub fn windows(&self) -> impl Iterator<Item = (i64, u32)> {
        self.compacted_windows(Offset(0))
    }

    /// The same without the timestamps of batches below `point`, which compaction may have lowered.
    pub fn compacted_windows(&self, point: Offset) -> impl Iterator<Item = (i64, u32)> {
        self.by_id.iter().map(move |(id, p)| {
            let mut p = p.clone();
            p.batches.iter_mut().filter(|b| b.base < point).for_each(|b| b.timestamp = -1);
            let mut window = p.epoch.to_be_bytes().to_vec();
            p.save_window(&mut window);
            (*id, crc32fast::hash(&window))
        })
    }

    /// Reads what [`Producers::save`] wrote, from the front of `bytes`; `None` if it is something
    /// else. Version 0 had no epochs of coordinators, and nothing that could come back.
    pub fn load(version: u16, bytes: &mut &[u8]) -> Option<Producers> {
        let mut found = Producers::default();
        for _ in 0..u32::from_be_bytes(take(bytes)?) {
            let id = i64::from_be_bytes(take(bytes)?);
            found.by_id.insert(id, Producer::load(version, bytes)?);
        }
        found.by_age = found.by_id.iter().map(|(id, p)| (p.last_append, *id)).collect();
        let count = if version == 0 { 0 } else { u32::from_be_bytes(take(bytes)?) };
        for _ in 0..count {
            let base = Offset(u64::from_be_bytes(take(bytes)?));
            let id = i64::from_be_bytes(take(bytes)?);
            let producer = match take(bytes)? {
                [0] => None,
                [known @ (1 | 2)] => {
                    Some(Producer { is_open: known == 2, ..Producer::load(version, bytes)? })
                }
                _ => return None,
            };
            found.before.push_back(Before { base, id, producer });
        }
        found.before.iter().is_sorted_by_key(|before| before.base).then_some(found)
    }
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (head, rest) = bytes.split_first_chunk::<N>()?;
    *bytes = rest;
    Some(*head)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn seq(epoch: i16, first: i32, count: i32) -> Sequenced {
        let last = (i64::from(first) + i64::from(count) - 1) % (1 << 31);
        Sequenced { producer_id: 7, epoch, first, last: last as i32 }
    }

    fn with(batches: &[(Sequenced, u64)]) -> Producers {
        let mut p = Producers::default();
        for (b, base) in batches {
            p.appended(*b, Offset(*base), 1000 + *base as i64, Wall(5), 10);
        }
        p
    }

    #[test]
    fn a_remembered_batch_is_a_duplicate_with_its_first_offset() {
        let p = with(&[(seq(0, 0, 2), 0), (seq(0, 2, 3), 2)]);
        assert_eq!(p.judge(seq(0, 0, 2)), Verdict::Duplicate { base: Offset(0), timestamp: 1000 });
        assert_eq!(p.judge(seq(0, 2, 3)), Verdict::Duplicate { base: Offset(2), timestamp: 1002 });
        assert_eq!(p.judge(seq(0, 5, 1)), Verdict::Append);
        assert_eq!(p.judge(seq(0, 2, 2)), Verdict::OutOfOrder { expected: 5 });
        assert_eq!(p.judge(seq(0, 6, 1)), Verdict::OutOfOrder { expected: 5 });
    }

    #[test]
    fn the_window_holds_five_batches() {
        let all: Vec<_> = (0..6).map(|i| (seq(0, i, 1), i as u64)).collect();
        let p = with(&all);
        assert_eq!(p.judge(seq(0, 0, 1)), Verdict::OutOfOrder { expected: 6 });
        assert_eq!(p.judge(seq(0, 1, 1)), Verdict::Duplicate { base: Offset(1), timestamp: 1001 });
    }

    #[test]
    fn a_newer_epoch_starts_at_zero_and_fences_the_older() {
        let mut p = with(&[(seq(0, 0, 2), 0)]);
        assert_eq!(p.judge(seq(1, 3, 1)), Verdict::OutOfOrder { expected: 0 });
        assert_eq!(p.judge(seq(1, 0, 1)), Verdict::Append);
        p.appended(seq(1, 0, 1), Offset(2), 0, Wall(6), 10);
        assert_eq!(p.judge(seq(0, 2, 1)), Verdict::Fenced { epoch: 1 });
    }

    #[test]
    fn an_unknown_producer_may_start_anywhere_and_the_sequence_wraps() {
        let mut p = Producers::default();
        assert_eq!(p.judge(seq(0, 44, 1)), Verdict::Append);
        p.appended(seq(0, i32::MAX - 1, 3), Offset(0), 0, Wall(0), 10);
        assert_eq!(p.judge(seq(0, 1, 1)), Verdict::Append);
    }

    #[test]
    fn idle_producers_expire_and_the_longest_idle_makes_room() {
        let mut p = Producers::default();
        for id in 0..4 {
            let s = Sequenced { producer_id: id, epoch: 0, first: 0, last: 0 };
            p.appended(s, Offset(id as u64), 0, Wall(id * 10), 3);
        }
        assert_eq!(p.len(), 3);
        assert!(!p.by_id.contains_key(&0));
        // Whoever appends again is not idle, and a clock that went back makes nobody older.
        for at in [Wall(31), Wall(5)] {
            let s = Sequenced { producer_id: 1, epoch: 0, first: 1, last: 1 };
            p.appended(s, Offset(4), 0, at, 3);
        }
        let ages: Vec<_> = p.by_age.iter().map(|(at, id)| (at.0, *id)).collect();
        assert_eq!(ages, [(20, 2), (30, 3), (31, 1)], "each once: no further one looks at all");
        p.expire(Wall(40), 10);
        assert_eq!((p.by_id.keys().copied().collect::<Vec<_>>(), p.by_age.len()), (vec![1], 1));
    }

    #[test]
    fn state_survives_its_encoding_and_a_cut_one_is_refused() {
        let p = with(&[(seq(0, 0, 2), 0), (seq(0, 2, 3), 2)]);
        let mut bytes = Vec::new();
        p.save(&mut bytes);
        assert_eq!(Producers::load(1, &mut &bytes[..]), Some(p));
        for cut in 0..bytes.len() {
            assert_eq!(Producers::load(1, &mut &bytes[..cut]), None);
        }
    }

    /// The sequence number that Kafka's clients give the next record: all 31 bits, then 0 again.
    fn after(sequence: i32) -> i32 {
        ((i64::from(sequence) + 1) % (1 << 31)) as i32
    }

    /// What a client sends next: its next batch, an older one again, one too far ahead, another of the same beginning, or
    /// something with another epoch.
    #[derive(Clone, Debug)]
    enum Act {
        Next(i32),
        Again(usize),
        Ahead(i32),
        Changed(usize),
        Bump,
        Stale,
    }

    fn act() -> impl Strategy<Value = Act> {
        prop_oneof![
            4 => (1..5i32).prop_map(Act::Next),
            3 => (0..8usize).prop_map(Act::Again),
            1 => (1..1000i32).prop_map(Act::Ahead),
            1 => (0..8usize).prop_map(Act::Changed),
            1 => Just(Act::Bump),
            1 => Just(Act::Stale),
        ]
    }

    proptest! {
        /// Judged against a client that remembers everything it ever sent.
        #[test]
        fn every_batch_is_taken_once_and_in_order(
            start in prop_oneof![Just(0), 0..i32::MAX, i32::MAX - 20..=i32::MAX],
            acts in prop::collection::vec(act(), 0..60),
        ) {
            let mut window = Producers::default();
            let (mut epoch, mut end) = (5i16, 0u64);
            let mut sent: Vec<(Sequenced, u64)> = Vec::new();
            for act in acts {
                let due = sent.last().map_or(start, |(batch, _)| after(batch.last));
                let recent = |back: usize| sent.len().checked_sub(back + 1).map(|i| (sent[i], back));
                let batch = match act {
                    Act::Next(count) => {
                        let batch = seq(epoch, due, count);
                        prop_assert_eq!(window.judge(batch), Verdict::Append);
                        Some(batch)
                    }
                    Act::Bump => {
                        prop_assume!(epoch < i16::MAX);
                        if !sent.is_empty() {
                            let wrong = window.judge(seq(epoch + 1, 1, 1));
                            prop_assert_eq!(wrong, Verdict::OutOfOrder { expected: 0 });
                            epoch += 1;
                            sent.clear();
                            prop_assert_eq!(window.judge(seq(epoch, 0, 1)), Verdict::Append);
                            Some(seq(epoch, 0, 1))
                        } else {
                            None
                        }
                    }
                    Act::Again(back) => {
                        if let Some(((batch, base), back)) = recent(back) {
                            let timestamp = 1000 + base as i64;
                            let known = Verdict::Duplicate { base: Offset(base), timestamp };
                            let forgotten = Verdict::OutOfOrder { expected: due };
                            let want = if back < PRODUCER_BATCHES { known } else { forgotten };
                            prop_assert_eq!(window.judge(batch), want);
                        }
                        None
                    }
                    Act::Changed(back) => {
                        if let Some(((batch, _), _)) = recent(back) {
                            let changed = Sequenced { last: after(batch.last), ..batch };
                            let want = Verdict::OutOfOrder { expected: due };
                            prop_assert_eq!(window.judge(changed), want);
                        }
                        None
                    }
                    Act::Ahead(gap) if !sent.is_empty() => {
                        let first = (i64::from(due) + i64::from(gap)) % (1 << 31);
                        let want = Verdict::OutOfOrder { expected: due };
                        prop_assert_eq!(window.judge(seq(epoch, first as i32, 1)), want);
                        None
                    }
                    Act::Stale if !sent.is_empty() => {
                        prop_assert_eq!(window.judge(seq(epoch - 1, due, 1)), Verdict::Fenced { epoch });
                        None
                    }
                    Act::Ahead(_) | Act::Stale => None,
                };
                if let Some(batch) = batch {
                    window.appended(batch, Offset(end), 1000 + end as i64, Wall(5), 10);
                    sent.push((batch, end));
                    end += (i64::from(batch.last) - i64::from(batch.first)).rem_euclid(1 << 31) as u64 + 1;
                }
                let mut bytes = Vec::new();
                window.save(&mut bytes);
                prop_assert_eq!(Producers::load(1, &mut &bytes[..]), Some(window.clone()));
            }
        }

        #[test]
        fn bytes_that_nobody_saved_are_read_or_refused_and_never_believed_in_their_length(
            bytes in prop::collection::vec(any::<u8>(), 0..200),
        ) {
            let mut rest = &bytes[..];
            if let Some(window) = Producers::load(1, &mut rest) {
                prop_assert!(window.len() <= bytes.len());
            }
        }
    }
}
