//! What is done with a piece of a segment: work for any thread, which needs nothing but what is
//! here.
//!
//! A piece ends anywhere. What is left of its last batch comes again with the next piece. Every
//! batch is checked before it counts: its CRC, and that it begins where the one before it ends.

use super::gaps::{BATCH_OFFSETS_MAX, RecentBatches};
use super::keys::{KeyHash, NewestOffsets, hash, marker_key};
use crate::disk::{DiskError, DiskErrorKind};
use crate::id::Offset;
use crate::segment::OPENED_BYTES_MAX;
use bytes::Bytes;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_mutant::mutant;
use sordini_wire::batch::{
    Batch, BatchBuilder, Marker, NO_SEQUENCE, RecordView, Retained, correct_max_timestamp,
    split_prefix,
};
use sordini_wire::codec::Codec;
use std::ops::Range;
use std::sync::Arc;

/// The transactions of a log that were aborted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Aborted(BTreeMap<(i64, Offset), Offset>);

impl Aborted {
    /// Adds one: its producer, its first record and its marker.
    pub fn add(&mut self, producer_id: i64, first: Offset, marker: Offset) {
        self.0.insert((producer_id, marker), first);
    }

    /// A number that stands for all of them where runs are compared.
    pub fn digest(&self) -> u64 {
        let weight = |((id, marker), first): (&(i64, Offset), &Offset)| {
            (*id as u64 ^ marker.0.rotate_left(20)).wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ first.0
        };
        self.0.iter().map(weight).fold(0, u64::wrapping_add)
    }

    /// Whether a batch is part of one.
    pub(super) fn has(&self, batch: &Batch) -> bool {
        self.transaction_of(batch).is_some()
    }

    /// First offset and marker of the one that a batch is part of.
    fn transaction_of(&self, batch: &Batch) -> Option<(Offset, Offset)> {
        let base = base_of(batch);
        let mut ended = self.0.range((batch.producer_id(), base)..);
        let ((_, marker), first) =
            ended.next().filter(|((id, _), _)| *id == batch.producer_id())?;
        (batch.attributes().transactional() && *first <= base).then_some((*first, *marker))
    }
}

/// What a cleaning preserves for replicas that derive their state from the compacted log.
#[derive(Clone, Debug, Default)]
pub struct Preserved {
    /// Producers that have not expired. Each keeps its last marker, which carries its epoch.
    pub producers: BTreeSet<i64>,
    /// Their last batches.
    pub recent: RecentBatches,
    /// All markers from this offset on.
    pub markers_from: Offset,
    /// The leader epoch from each offset on, if it is known. No CRC covers a batch's own, and a
    /// corrupt one would no longer be noticed in a compacted segment.
    pub epochs: BTreeMap<Offset, i32>,
}

/// Which records stay.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    /// From here on everything stays.
    pub through: Offset,
    /// Below, tombstones and markers have served their time.
    pub horizon: Offset,
    /// Aborted transactions.
    pub aborted: Aborted,
    /// The newest record of each key that has one between the last cleaning and `through`.
    pub newest: NewestOffsets,
    /// What stays regardless.
    pub preserved: Preserved,
}

/// What goes from one piece to the next.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Carry {
    /// The last batch that stays: it reaches to where the next one begins.
    pub held: Option<Batch>,
    /// Where the current run of adjacent segments begins, while none of its batches has stayed.
    pub gap_from: Option<Offset>,
    /// Producers whose current transaction has a batch in the source segments, sorted.
    pub writers: Vec<i64>,
    /// An estimate of the bytes that have stayed only because the horizon has not passed them.
    pub expiring_bytes: u64,
}

/// What is done.
#[derive(Clone, Debug)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Aim {
    /// Finds the keys of batches that have records in this range.
    Keys { range: Range<Offset>, aborted: Arc<Aborted> },
    /// Leaves out what the rules do not want. With `Some`, nothing follows on the segment before
    /// this offset.
    Sift { rules: Arc<Rules>, carry: Box<Carry>, until: Option<Offset> },
}

/// A piece, and what is done with it.
#[derive(Clone, Debug)]
pub struct Task {
    /// Bytes of a segment, from where a batch begins.
    pub bytes: Bytes,
    /// Offset of that batch.
    pub due: Offset,
    /// Where the segment ends. Its file may have batches behind that, which were cut off.
    pub end: Offset,
    /// What for.
    pub aim: Aim,
}

/// Keys that were found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keys {
    /// By batch: the offset behind it, and how many of the keys are its.
    pub batches: Vec<(Offset, u64)>,
    /// Each with its record's offset.
    pub found: Vec<(KeyHash, u64)>,
}

/// What came of a task.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Output {
    /// Of [`Aim::Keys`].
    Keys { consumed: u64, next: Offset, keys: Keys },
    /// Of [`Aim::Sift`]: whole batches.
    Sifted { consumed: u64, next: Offset, bytes: Bytes, carry: Box<Carry> },
}

impl Task {
    /// Does it. An error says that the bytes are not what was written.
    pub fn run(self) -> Result<Output, DiskError> {
        let len = self.bytes.len() as u64;
        let (mut batches, rest) = split_prefix(self.bytes).map_err(|e| damaged(&e))?;
        let consumed = len - rest.len() as u64;
        let mut next = self.due;
        // A truncated tail is told by its position: no CRC covers a batch's own base offset.
        let mut count = 0;
        while let Some(batch) = batches.get(count).filter(|_| next < self.end) {
            count += 1;
            batch.check_crc().map_err(|e| damaged(&e))?;
            if batch.base_offset() != next.wire() || batch.next_offset() <= batch.base_offset() {
                let base = batch.base_offset();
                return Err(damaged(&format!("expected offset {next}, got {base}")));
            }
            next = next_of(batch);
        }
        batches.truncate(count);
        Ok(match self.aim {
            Aim::Keys { range, aborted } => {
                let mut keys = Keys::default();
                batches.iter().for_each(|batch| keys.add(batch, &range, &aborted));
                Output::Keys { consumed, next, keys }
            }
            Aim::Sift { rules, mut carry, until } => {
                let mut bytes = Vec::with_capacity(consumed as usize);
                if carry.held.is_none() {
                    carry.gap_from.get_or_insert(self.due);
                }
                for batch in batches {
                    if let Some(kept) = rules.apply(batch, &mut carry) {
                        carry.hand_over(kept.base_offset(), &rules, &mut bytes);
                        carry.held = Some(kept);
                    }
                }
                if let Some(until) = until.filter(|_| next == self.end) {
                    carry.hand_over(until.wire(), &rules, &mut bytes);
                }
                Output::Sifted { consumed, next, bytes: bytes.into(), carry }
            }
        })
    }
}

impl Carry {
    /// Writes the held batch and whatever covers the gap up to `next`.
    pub(super) fn hand_over(&mut self, next: i64, rules: &Rules, bytes: &mut Vec<u8>) {
        let (recent, mut batches) = (&rules.preserved.recent, Vec::new());
        match (self.held.take(), self.gap_from.take()) {
            (Some(held), _) => recent.cover(held, next, &mut batches),
            (None, Some(from)) => {
                if let Some((base, first)) = recent.0.range(from.wire()..).next() {
                    recent.fill(*base..next, first.leader_epoch, &mut batches);
                }
            }
            (None, None) => {}
        }
        // Padding that would take a whole segment is left out: segments need not be adjacent.
        let is_hole = |batch: &Batch| {
            let offsets = batch.next_offset() - batch.base_offset();
            offsets == BATCH_OFFSETS_MAX && batch.records_count() == 0 && batch.producer_id() < 0
        };
        for batch in batches.iter().filter(|batch| !is_hole(batch)) {
            bytes.extend_from_slice(batch.bytes());
        }
    }
}

/// An empty batch that opens the same transaction as `batch`.
fn transaction_start(batch: &Batch) -> Batch {
    let empty = BatchBuilder::new(Codec::None)
        .base_offset(batch.base_offset())
        .leader_epoch(batch.partition_leader_epoch())
        .producer(batch.producer_id(), batch.producer_epoch(), NO_SEQUENCE)
        .transactional();
    correct_max_timestamp(empty.build_batch().reaching(batch.next_offset()), batch.max_timestamp())
}

fn base_of(batch: &Batch) -> Offset {
    Offset(batch.base_offset().max(0) as u64)
}

fn next_of(batch: &Batch) -> Offset {
    Offset(batch.next_offset().max(0) as u64)
}

fn damaged(what: &dyn std::fmt::Display) -> DiskError {
    let detail = format!("cannot compact a corrupt segment: {what}");
    DiskError { kind: DiskErrorKind::Corrupt, detail }
}

impl Keys {
    /// A batch that cannot be opened has no keys, and stays as it is.
    fn add(&mut self, batch: &Batch, range: &Range<Offset>, aborted: &Aborted) {
        let before = self.found.len();
        let is_within = next_of(batch) > range.start && base_of(batch) < range.end;
        let counts = is_within && !batch.attributes().control() && !aborted.has(batch);
        if counts && let Ok(records) = batch.records(OPENED_BYTES_MAX) {
            let records = records.views().map_while(Result::ok);
            let keyed = records.filter_map(|r| Some((hash(r.key?), r.offset as u64)));
            self.found.extend(keyed.filter(|(_, offset)| *offset >= range.start.0));
        }
        if batch.attributes().control() && range.contains(&base_of(batch)) {
            self.found.push((marker_key(batch.producer_id()), base_of(batch).0));
        }
        self.batches.push((next_of(batch), (self.found.len() - before) as u64));
    }
}

impl Rules {
    /// A number that stands for them where runs are compared.
    pub fn digest(&self) -> u64 {
        let points = self.through.0.rotate_left(32) ^ self.horizon.0;
        let Preserved { producers, recent, markers_from, .. } = &self.preserved;
        let mix = |sum: u64, number: &i64| sum.rotate_left(5) ^ *number as u64;
        let preserved = producers.iter().chain(recent.0.keys()).fold(markers_from.0, mix);
        points
            ^ preserved.rotate_left(16)
            ^ self.aborted.digest()
            ^ self.newest.digest().rotate_left(7)
    }

    /// What is left of a batch, if anything is.
    fn apply(&self, batch: Batch, carry: &mut Carry) -> Option<Batch> {
        let Carry { writers, expiring_bytes, .. } = carry;
        let base = base_of(&batch);
        let batch = match self.preserved.epochs.range(..=base).next_back() {
            Some((_, epoch)) => batch.with_leader_epoch(*epoch),
            None => batch,
        };
        if base >= self.through {
            return Some(batch);
        }
        let producer_id = batch.producer_id();
        if batch.attributes().control() {
            *expiring_bytes += if self.is_young_marker(base) { batch.size() as u64 } else { 0 };
            return self.keeps_marker(&batch, writers).then_some(batch);
        }
        if batch.attributes().transactional()
            && let Err(at) = writers.binary_search(&producer_id)
        {
            writers.insert(at, producer_id);
        }
        if let Some((first, marker)) = self.aborted.transaction_of(&batch) {
            // Every replica must know of the abort while a repair can bring its records back.
            let start =
                (base == first && marker >= self.horizon).then(|| transaction_start(&batch));
            return start.inspect(|start| *expiring_bytes += start.size() as u64);
        }
        let (mut payload, mut tombstones) = (0, 0);
        let retained = batch.retain(OPENED_BYTES_MAX, |record| {
            let stays = self.keeps(record);
            let len =
                1 + record.key.unwrap_or_default().len() + record.value.map_or(0, <[u8]>::len);
            let len = if stays { len as u64 } else { 0 };
            payload += len;
            tombstones += if record.key.is_some() && record.value.is_none() { len } else { 0 };
            stays
        });
        let kept = match retained {
            Ok(Retained::Some(left)) => left,
            Ok(Retained::Nothing) => return None,
            // One that cannot be opened stays: nobody knows what is in it.
            Ok(Retained::All) | Err(_) => batch,
        };
        *expiring_bytes += kept.size() as u64 * tombstones / payload.max(1);
        // A new replica must not take an older batch of an expired producer for its last one.
        let has_expired = producer_id >= 0 && !self.preserved.producers.contains(&producer_id);
        Some(if has_expired { kept.with_base_sequence(NO_SEQUENCE) } else { kept })
    }

    /// A record without a key was written before the topic was compacted; nothing says that it may
    /// go.
    fn keeps(&self, record: &RecordView<'_>) -> bool {
        let Some(key) = record.key else { return true };
        let offset = record.offset as u64;
        let is_newest = self.newest.get(hash(key)).is_none_or(|newest| newest <= offset);
        is_newest && (record.value.is_some() || offset >= self.horizon.0)
    }

    fn is_young_marker(&self, offset: Offset) -> bool {
        offset >= self.horizon.min(self.preserved.markers_from)
    }

    /// A marker outlives the last batch of its transaction by one cleaning. Otherwise a replica
    /// could copy the batch before the cleaning, miss the marker after it, and wait for it forever.
    fn keeps_marker(&self, batch: &Batch, writers: &mut Vec<i64>) -> bool {
        let wrote = writers.binary_search(&batch.producer_id()).map(|at| writers.remove(at));
        let record = batch.records(OPENED_BYTES_MAX).ok();
        let marker = record.and_then(|r| Marker::of(&r.views().next()?.ok()?));
        let (producer_id, base) = (batch.producer_id(), base_of(batch));
        let is_last = self.preserved.producers.contains(&producer_id)
            && self.newest.get(marker_key(producer_id)).is_none_or(|newest| newest <= base.0);
        let is_needed = self.is_young_marker(base) || is_last || wrote.is_ok();
        marker.is_none() || mutant!(K08, is_needed, wrote.is_ok() && marker != Some(Marker::Abort))
    }
}
