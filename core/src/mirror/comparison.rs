//! Decides whether a source still has the log that was copied from it.
//!
//! A record that both logs have at the same offset is an *anchor*: they agree up to it. Usually the
//! copy's last record is one. If compaction has removed that, the window grows backwards until it
//! has an anchor or covers the log. A record after the last anchor that only one side has must then
//! be superseded by a later record of the source. Otherwise the two tables differ in its key.
//!
//! Leader epochs would not do, since a sole replica can lose its tail within one epoch.

use super::batches::{Fingerprint, fingerprints};
use crate::base::mirror::{COPIED_PRODUCER, Cause};
use crate::partition::marker_of;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_mutant::mutant;
use sordini_wire::batch::{Batch, Marker};
use std::ops::{Range, RangeInclusive};

/// The first window in offsets, and the factor by which it grows.
const WINDOW: u64 = 16;
/// A shorter retention of tombstones does not make a waiting comparison restart more often.
const LIFE_MS_MIN: u64 = 10_000;
/// The first window is shorter if its batches exceed this many bytes.
const WINDOW_BYTES: usize = 256 << 10;
/// The copy's last records that are compared by offset, whatever their keys.
const RECENT_MAX: usize = 256;
/// The most keys in memory. More take several passes, each for a range of hashes.
const KEYS_MAX: usize = if cfg!(test) { 8 } else { 1 << 17 };

/// What is known of the copy when a comparison begins.
#[derive(Clone, Debug, Default)]
pub(super) struct Premises {
    pub log: Range<u64>,
    /// The first offset of each open transaction, by producer.
    pub open: BTreeMap<i64, u64>,
    /// Whether to find out which of those the source has no record of.
    pub covers_open: bool,
    /// Tombstones with these timestamps cannot have expired.
    pub unexpired: Range<i64>,
    /// Whether the source may have dropped tombstones and markers that were never copied.
    pub is_overdue: bool,
    pub accepts_stale_keys: bool,
}

/// Proof that a comparison has succeeded. A copier appends only while it holds one.
#[derive(Clone, Debug)]
pub(super) struct Agreement {
    end: u64,
    vanished: Option<Vec<i64>>,
    /// Whether all offsets of those transactions were searched.
    is_conclusive: bool,
}

impl Agreement {
    /// The producers of whose open transactions the source has no copied record left, if that was
    /// checked for a log with this end. An error if the check could not tell.
    pub fn vanished(&self, end: u64) -> Option<Result<&[i64], Cause>> {
        let vanished = self.vanished.as_deref().filter(|_| self.end == end)?;
        Some(if self.is_conclusive { Ok(vanished) } else { Err(Cause::Tombstones) })
    }
}

/// What a comparison needs next, or its result.
#[derive(Debug)]
pub(super) enum Verdict {
    /// The source's batches from [`Comparison::position`] on.
    Fetch,
    /// The copy's batches from there on, and then the source's.
    Reread,
    Agreed(Agreement),
    /// The logs have different records at this offset.
    Diverged(u64),
}

/// Why a key's last record below the copy's end needs a successor on the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Doubt {
    OnlyHere,
    OnlyThere,
    /// As `OnlyHere`, unless this producer aborts its open transaction.
    Open(i64),
    /// An old tombstone, which needs none unless the source has a value that it deleted.
    Expirable,
    /// The record may have been aborted, and needs none.
    Excused,
}

#[derive(Clone, Copy, Debug)]
struct Last {
    offset: u64,
    checksum: u32,
    doubt: Doubt,
}

/// The comparison of one partition. The copy does not grow meanwhile.
#[derive(Clone, Debug)]
pub(super) struct Comparison {
    premises: Premises,
    /// `premises.log.start <= from <= position`: the window's start, and the next offset to fetch.
    from: u64,
    position: u64,
    passes: u32,
    bytes: usize,
    recent: BTreeMap<u64, u32>,
    /// By the hash of the key, for the `hashes` of this pass.
    keys: BTreeMap<u64, Last>,
    hashes: RangeInclusive<u64>,
    anchor: Option<u64>,
    /// The open transactions of which the source has shown no record, and no marker.
    unseen: BTreeSet<i64>,
    undecided: BTreeSet<i64>,
    /// Below this offset, the source may have records that were not looked at.
    unsearched: u64,
    /// Whether the source's log start has narrowed it.
    is_narrowed: bool,
}

impl Comparison {
    pub fn new(premises: Premises) -> Comparison {
        let firsts = premises.open.values().copied().filter(|_| premises.covers_open);
        let from = firsts.fold(premises.log.end.saturating_sub(WINDOW), u64::min);
        let from = from.max(premises.log.start);
        Comparison {
            from,
            position: from,
            passes: 0,
            bytes: 0,
            recent: BTreeMap::new(),
            keys: BTreeMap::new(),
            hashes: 0..=u64::MAX,
            anchor: None,
            unsearched: 0,
            is_narrowed: false,
            unseen: premises.open.keys().copied().collect(),
            undecided: premises.open.keys().copied().collect(),
            premises,
        }
    }

    pub fn position(&self) -> u64 {
        self.position
    }

    /// Whether it may hold many keys.
    pub fn is_wide(&self) -> bool {
        self.premises.log.end.saturating_sub(self.from) > RECENT_MAX as u64
    }

    /// Whether it relies on something that the source has sent.
    pub fn has_begun(&self) -> bool {
        self.passes > 0 || self.position > self.from || self.is_narrowed
    }

    /// Whether tombstones that it takes for unexpired may soon be gone from the source.
    pub fn is_outdated(&self, wall_ms: i64) -> bool {
        let Range { start, end } = self.premises.unexpired;
        start < end && wall_ms.abs_diff(end) > (end.abs_diff(start) / 2).max(LIFE_MS_MIN)
    }

    /// The source has nothing below `start`.
    pub fn on_source_start(&mut self, start: u64) {
        self.is_narrowed = true;
        self.start_at(start);
    }

    /// The copy's records before `to` cannot be read.
    pub fn skip_unreadable(&mut self, to: u64) {
        self.unsearched = self.unsearched.max(to);
        self.start_at(to);
    }

    /// One of the logs has nothing below `start`.
    pub fn start_at(&mut self, start: u64) {
        self.premises.log.start = self.premises.log.start.max(start);
        (self.from, self.position) = (self.from.max(start), self.position.max(start));
    }

    /// The agreement, if the logs have no offset in common.
    pub fn if_disjoint(&self) -> Option<Agreement> {
        self.premises.log.is_empty().then(|| self.agreement())
    }

    /// Takes the copy's next batch. `is_aborted` is none if that is unknown.
    pub fn read(&mut self, batch: &Batch, is_aborted: Option<bool>) {
        let Some(records) = fingerprints(batch, self.from) else {
            return self.skip_unreadable(batch.next_offset() as u64);
        };
        self.bytes += batch.size();
        if self.bytes > WINDOW_BYTES && self.passes == 0 && !self.premises.covers_open {
            self.from = self.from.max(batch.base_offset() as u64);
            (self.position, self.bytes) = (self.from, batch.size());
        }
        for record in records {
            self.recent.insert(record.offset, record.checksum);
            if self.recent.len() > RECENT_MAX {
                self.recent.pop_first();
            }
            let doubt = match (self.open_producer(batch, record.offset), is_aborted) {
                (_, Some(true)) => continue,
                (Some(id), _) if !self.premises.is_overdue => Doubt::Open(id),
                (Some(_), _) | (_, None) => Doubt::Excused,
                _ if self.is_expirable(&record) => Doubt::Expirable,
                _ => Doubt::OnlyHere,
            };
            self.note(&record, doubt);
        }
    }

    /// Takes the source's next batch.
    pub fn compare(&mut self, batch: &Batch) -> Verdict {
        let (before, end) = (self.position, self.premises.log.end);
        let records = fingerprints(batch, before);
        if records.is_none() && batch.base_offset() < end as i64 {
            self.unsearched = self.unsearched.max(batch.next_offset() as u64);
        }
        let records = records.unwrap_or_default();
        let (copied, later) = records.split_at(records.partition_point(|one| one.offset < end));
        for record in copied {
            if self.recent.get(&record.offset).is_some_and(|own| *own != record.checksum) {
                return Verdict::Diverged(record.offset);
            }
            self.compare_record(batch, record);
        }
        self.position = before.max(batch.next_offset() as u64);
        if self.position < end {
            return Verdict::Fetch;
        }
        if before < end {
            if self.anchor.is_none() && self.from > self.premises.log.start {
                return self
                    .rewind(end.saturating_sub((end - self.from).saturating_mul(WINDOW)), 0);
            }
            self.keep_doubts();
        }
        for key in later.iter().filter_map(|record| record.key) {
            self.keys.remove(&key);
        }
        let producer = batch.producer_id() | COPIED_PRODUCER;
        if let Some((marker, _)) = marker_of(batch).filter(|_| !later.is_empty())
            && self.undecided.remove(&producer)
            && marker == Marker::Abort
        {
            self.keys.retain(|_, last| last.doubt != Doubt::Open(producer));
        }
        match self.hashes.end().checked_add(1) {
            _ if mutant!(W10, !self.keys.is_empty(), false) => Verdict::Fetch,
            Some(hash) if self.agreed_end() < end => self.rewind(self.agreed_end(), hash),
            _ => Verdict::Agreed(self.agreement()),
        }
    }

    /// The first record that the source has not superseded so far, and whether only the copy has
    /// such records.
    pub fn unexplained(&self) -> (u64, bool) {
        let first = self.keys.values().map(|last| last.offset).min();
        let is_only_here = self.keys.values().all(|last| last.doubt != Doubt::OnlyThere);
        (first.unwrap_or(self.premises.log.end), is_only_here)
    }

    fn compare_record(&mut self, batch: &Batch, record: &Fingerprint) {
        if let Some(id) = self.open_producer(batch, record.offset) {
            self.unseen.remove(&id);
        }
        // Before the copy's last record, a cleaner that has removed that has left no aborted one.
        let may_be_aborted = batch.attributes().transactional()
            && self.recent.last_key_value().is_none_or(|(last, _)| *last < record.offset);
        let is_excused = may_be_aborted || self.is_expirable(record);
        match record.key.and_then(|key| self.keys.get_mut(&key)) {
            _ if self.recent.contains_key(&record.offset) => self.anchor = Some(record.offset),
            Some(last) if (last.offset, last.checksum) == (record.offset, record.checksum) => {
                self.anchor = Some(record.offset);
            }
            Some(last) if last.offset > record.offset => {
                if last.doubt == Doubt::Expirable && record.deleted_at.is_none() {
                    last.doubt = Doubt::OnlyThere;
                }
            }
            Some(last) if is_excused && last.doubt == Doubt::OnlyHere => {}
            _ => self.note(record, if is_excused { Doubt::Excused } else { Doubt::OnlyThere }),
        }
    }

    /// The batch's producer, if its record at `offset` is in a transaction that is open here.
    fn open_producer(&self, batch: &Batch, offset: u64) -> Option<i64> {
        let id = batch.producer_id() | COPIED_PRODUCER;
        let is_data = batch.attributes().transactional() && !batch.attributes().control();
        (is_data && *self.premises.open.get(&id)? <= offset).then_some(id)
    }

    fn is_expirable(&self, record: &Fingerprint) -> bool {
        record.deleted_at.is_some_and(|at| !self.premises.unexpired.contains(&at))
    }

    fn note(&mut self, record: &Fingerprint, doubt: Doubt) {
        let Some(key) = record.key.filter(|key| self.hashes.contains(key)) else { return };
        self.keys.insert(key, Last { offset: record.offset, checksum: record.checksum, doubt });
        if self.keys.len() > KEYS_MAX
            && let Some((highest, _)) = self.keys.pop_last()
        {
            self.hashes = *self.hashes.start()..=highest - 1;
        }
    }

    fn agreed_end(&self) -> u64 {
        self.anchor.map_or(0, |anchor| anchor + 1).max(self.premises.log.start)
    }

    /// Keeps only the keys that the source must supersede.
    fn keep_doubts(&mut self) {
        let (from, accepts_stale_keys) = (self.agreed_end(), self.premises.accepts_stale_keys);
        self.keys.retain(|_, last| match last.doubt {
            _ if last.offset < from => false,
            Doubt::OnlyThere | Doubt::Open(_) => true,
            Doubt::OnlyHere => !accepts_stale_keys,
            Doubt::Expirable | Doubt::Excused => false,
        });
    }

    fn rewind(&mut self, from: u64, first_hash: u64) -> Verdict {
        self.from = from.max(self.premises.log.start);
        (self.position, self.passes) = (self.from, self.passes + 1);
        (self.keys, self.recent) = Default::default();
        self.hashes = first_hash..=u64::MAX;
        self.undecided = self.premises.open.keys().copied().collect();
        Verdict::Reread
    }

    fn agreement(&self) -> Agreement {
        let vanished = self.premises.covers_open.then(|| self.unseen.iter().copied().collect());
        let is_conclusive = self.unseen.iter().all(|id| self.premises.open[id] >= self.unsearched);
        Agreement { end: self.premises.log.end, vanished, is_conclusive }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use sordini_wire::batch::BatchBuilder;
    use sordini_wire::codec::Codec;

    /// An offset, a key and a value; 0 is a tombstone.
    type Row = (u64, u8, u8);

    fn builder(offset: u64) -> BatchBuilder {
        BatchBuilder::new(Codec::None).base_offset(offset as i64)
    }

    fn log(rows: &[Row]) -> Vec<Batch> {
        let batch = |&(offset, key, value): &Row| {
            let mut builder = builder(offset);
            builder.push(1000, Some(&[key]), (value > 0).then_some(&[value][..]), &[]);
            builder.build_batch()
        };
        rows.iter().map(batch).collect()
    }

    /// The agreement, or the offset of a difference.
    fn run(copy: &[Batch], source: &[Batch], premises: Premises) -> Result<Agreement, u64> {
        let log = 0..copy.last().unwrap().next_offset() as u64;
        let mut comparison = Comparison::new(Premises { log, ..premises });
        'passes: loop {
            let from = comparison.position() as i64;
            let is_wanted = |batch: &&Batch| batch.next_offset() > from;
            copy.iter().filter(is_wanted).for_each(|batch| comparison.read(batch, Some(false)));
            for batch in source.iter().filter(is_wanted) {
                assert!(comparison.keys.len() <= KEYS_MAX);
                match comparison.compare(batch) {
                    Verdict::Fetch => {}
                    Verdict::Reread => continue 'passes,
                    Verdict::Agreed(agreement) => return Ok(agreement),
                    Verdict::Diverged(offset) => return Err(offset),
                }
            }
            return Err(comparison.unexplained().0);
        }
    }

    fn compacted(rows: &[Row], below: u64) -> Vec<Row> {
        let is_kept = |row: &&Row| !rows.iter().any(|r| r.1 == row.1 && row.0 < r.0 && r.0 < below);
        rows.iter().filter(is_kept).copied().collect()
    }

    #[test]
    fn a_lost_record_is_found_behind_any_number_of_superseded_ones() {
        let mut copy = vec![(0, 1, 1), (1, 2, 1)];
        copy.extend((2..600).map(|offset| (offset, 3, 1)));
        let differs = |source: &[Row]| run(&log(&copy), &log(source), Premises::default()).err();
        assert_eq!(differs(&[(0, 1, 1), (700, 3, 2)]), Some(1));
        assert_eq!(differs(&[(0, 1, 1), (700, 3, 2), (701, 2, 2)]), None);
        assert_eq!(differs(&[(1, 2, 1), (5, 4, 2), (700, 3, 2)]), Some(5));
    }

    #[test]
    fn a_missing_tombstone_has_expired_only_if_it_is_old() {
        let (copy, source) = (log(&[(0, 1, 1), (1, 2, 0)]), log(&[(0, 1, 1), (2, 3, 1)]));
        let differs = |unexpired| run(&copy, &source, Premises { unexpired, ..Default::default() });
        assert_eq!((differs(0..2000).err(), differs(1500..2000).err()), (Some(1), None));
    }

    #[test]
    fn an_open_transaction_has_vanished_only_if_none_of_its_records_is_left() {
        let record = |offset: u64| {
            let mut builder = builder(offset).producer(7, 0, 0).transactional();
            builder.push(1000, Some(&[offset as u8]), Some(b"v"), &[]);
            builder.build_batch()
        };
        let (copy, id) = ([record(0), record(99)], 7 | COPIED_PRODUCER);
        let vanished = |source: &[Batch], is_overdue| {
            let open = [(id, 0)].into_iter().collect();
            let premises = Premises { open, covers_open: true, is_overdue, ..Default::default() };
            run(&copy, source, premises)
                .map(|agreement| agreement.vanished(100).unwrap().unwrap().to_vec())
        };
        assert_eq!(vanished(&[record(0), record(105)], true), Ok(vec![]));
        assert_eq!(vanished(&[record(105)], true), Ok(vec![id]));
        let marker = |marker: Marker| [marker.batch(0, 7, 0, 0).base_offset(100).build_batch()];
        assert_eq!(vanished(&marker(Marker::Abort), false), Ok(vec![id]));
        assert_eq!(vanished(&marker(Marker::Commit), false), Err(0));
    }

    #[test]
    fn a_transaction_that_was_not_searched_for_has_not_vanished() {
        let open = [(COPIED_PRODUCER, 3)].into_iter().collect();
        let premises = Premises { log: 0..9, open, covers_open: true, ..Default::default() };
        let mut comparison = Comparison::new(premises);
        comparison.skip_unreadable(9);
        assert_eq!(comparison.if_disjoint().unwrap().vanished(9), Some(Err(Cause::Tombstones)));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

        #[test]
        fn compaction_raises_no_alarm_and_hides_no_difference(
            keys in prop::collection::vec(0..24u8, 60..160),
            lost in prop::collection::vec(0..26u8, 1..4),
            (end, here, there) in (4..60usize, 0..60u64, 0..400u64),
        ) {
            let all: Vec<Row> = (0..).zip(keys).map(|(offset, key)| (offset, key, 1)).collect();
            let source = compacted(&all, there);
            let agrees = |copy: &[Row]| {
                run(&log(&compacted(copy, here)), &log(&source), Premises::default()).is_ok()
            };
            let mut copy = all[..end].to_vec();
            prop_assert!(agrees(&copy));
            copy.iter_mut().rev().zip(lost).for_each(|(row, key)| *row = (row.0, key, 2));
            if agrees(&copy) {
                copy.extend(source.iter().filter(|row| row.0 >= end as u64));
                prop_assert_eq!(compacted(&copy, u64::MAX), compacted(&source, u64::MAX));
            }
        }
    }
}
