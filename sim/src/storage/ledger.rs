//! What the storage of a shard was asked to keep, and what it said is durable: the simulator's own books.
//!
//! The ledger never looks into the storage. It knows every frame that was put, in order, with the
//! group it joined; a crash may lose groups from the end, but only those that were never said to be
//! durable. So a recovered storage must equal the ledger at one of a few points: the *cuts*.

use crate::digest::Digest;
use bytes::Bytes;
use sordini_btree::BTreeMap;
use sordini_log::{GroupSeq, LogDir, LogId, Offset};
use std::collections::VecDeque;

/// A batch as it was appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Appended {
    /// Offset of its first record.
    pub base: Offset,
    /// Offset after its last record.
    pub next: Offset,
    /// All its bytes.
    pub bytes: Bytes,
}

/// A log as it must be.
#[derive(Clone, Debug)]
pub struct LogState {
    /// Its directory and id.
    pub dir: LogDir,
    /// Topic id it was created with.
    pub topic_id: [u8; 16],
    /// Partition number it was created with.
    pub partition: u32,
    /// First offset.
    pub start: Offset,
    /// The last hard state.
    pub hard_state: Bytes,
    /// Every batch that was appended and not cut off, also those below the start.
    pub batches: Vec<Appended>,
    /// Digest of all batches in order: what a fold over the log would hold.
    pub fold: u64,
}

impl LogState {
    /// Offset of the next record.
    pub fn end(&self) -> Offset {
        self.batches.last().map_or(Offset(0), |batch| batch.next)
    }

    /// The batch that begins at `base`.
    pub fn batch(&self, base: Offset) -> Option<&Appended> {
        let at = self.batches.binary_search_by_key(&base, |batch| batch.base).ok()?;
        self.batches.get(at)
    }
}

/// A fold over the batches below `to`.
pub fn fold_until(batches: &[Appended], to: Offset) -> u64 {
    let kept = batches.iter().take_while(|batch| batch.next <= to);
    kept.fold(0, |at, batch| fold(at, &batch.bytes))
}

/// The next value of a fold over a log.
pub fn fold(before: u64, batch: &[u8]) -> u64 {
    let mut digest = Digest::default();
    digest.number(before);
    digest.bytes(batch);
    digest.finish()
}

/// Something that was put into a journal group.
#[derive(Clone, Debug)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum JournalEntry {
    Create { dir: LogDir, topic_id: [u8; 16], partition: u32 },
    Append { log: LogId, batch: Appended },
    Truncate { log: LogId, to: Offset },
    Start { log: LogId, start: Offset },
    HardState { log: LogId, state: Bytes },
    Delete { log: LogId },
}

/// All logs at one point of the journal.
pub type LogStates = BTreeMap<LogId, LogState>;

/// The books: what is durable, and what was put since.
#[derive(Clone, Debug, Default)]
pub struct Ledger {
    settled: LogStates,
    pending: Vec<(GroupSeq, JournalEntry)>,
    /// Batches that are in no group yet: their segment is to have them first.
    untold: BTreeMap<LogId, VecDeque<Appended>>,
    /// With everything that was put.
    newest: LogStates,
}

impl Ledger {
    /// Something was put into group `seq`.
    pub fn put(&mut self, seq: GroupSeq, deed: JournalEntry) {
        // No group will ever have what is gone by now.
        if let JournalEntry::Delete { log } | JournalEntry::Truncate { log, .. } = &deed {
            self.untold.remove(log);
        }
        apply(&mut self.newest, &deed);
        self.pending.push((seq, deed));
    }

    /// A batch was appended that no group has yet.
    pub fn put_untold(&mut self, log: LogId, batch: Appended) {
        apply(&mut self.newest, &JournalEntry::Append { log, batch: batch.clone() });
        self.untold.entry(log).or_default().push_back(batch);
    }

    /// Logs with batches that no group had when this was last looked at.
    pub fn untold(&self) -> Vec<LogId> {
        self.untold.keys().copied().collect()
    }

    /// The log's batches that end at or below `end` are in group `seq`, or one before.
    pub fn told(&mut self, log: LogId, seq: GroupSeq, end: Offset) {
        let Some(untold) = self.untold.get_mut(&log) else { return };
        while let Some(batch) = untold.pop_front_if(|batch| batch.next <= end) {
            self.pending.push((seq, JournalEntry::Append { log, batch }));
        }
        if untold.is_empty() {
            self.untold.remove(&log);
        }
    }

    /// Logs that the groups through this one append to or cut, beyond what is durable, each with
    /// its end after them; in the order of the first news, without logs that are deleted by now.
    pub fn appended(&self, through: GroupSeq) -> Vec<(LogId, Offset)> {
        let mut ends: Vec<(LogId, Offset)> = Vec::new();
        for (_, deed) in self.pending.iter().take_while(|(seq, _)| *seq <= through) {
            let (log, next) = match deed {
                JournalEntry::Append { log, batch } => (log, batch.next),
                JournalEntry::Truncate { log, to } => (log, *to),
                _ => continue,
            };
            match ends.iter_mut().find(|(id, _)| id == log) {
                Some((_, end)) => *end = next,
                None if self.newest.contains_key(log) => ends.push((*log, next)),
                None => {}
            }
        }
        // What is cut by now is not said to be durable, though the cut is not either.
        for (_, deed) in self.pending.iter().skip_while(|(seq, _)| *seq <= through) {
            if let JournalEntry::Truncate { log, to } = deed
                && let Some((_, end)) = ends.iter_mut().find(|(id, _)| id == log)
            {
                *end = (*end).min(*to);
            }
        }
        ends
    }

    /// The storage said that this group is durable, with all before it. Returns how many batches that acknowledges.
    pub fn durable(&mut self, through: GroupSeq) -> u64 {
        let count = self.pending.iter().take_while(|(seq, _)| *seq <= through).count();
        let mut batches = 0;
        for (_, deed) in self.pending.drain(..count) {
            batches += u64::from(matches!(deed, JournalEntry::Append { .. }));
            apply(&mut self.settled, &deed);
        }
        batches
    }

    /// The logs with everything that was put.
    pub fn newest(&self) -> &LogStates {
        &self.newest
    }

    /// The logs as far as they were said to be durable.
    pub fn settled(&self) -> &LogStates {
        &self.settled
    }

    /// Every state that a crash may leave behind: what is durable, then one for each group that may
    /// have been under way.
    pub fn cuts(&self) -> Vec<LogStates> {
        let mut cuts = vec![self.settled.clone()];
        let mut seq = None;
        for (group, deed) in &self.pending {
            if seq.replace(*group) != Some(*group) {
                cuts.push(cuts.last().expect("one is always there").clone());
            }
            apply(cuts.last_mut().expect("one is always there"), deed);
        }
        cuts
    }

    /// Recovery decided: these are the books now, and all of it is durable.
    pub fn recovered(&mut self, books: LogStates) {
        *self = Ledger { settled: books.clone(), newest: books, ..Ledger::default() };
    }
}

fn apply(books: &mut LogStates, deed: &JournalEntry) {
    let known = "the load only names logs that exist";
    match deed {
        JournalEntry::Create { dir, topic_id, partition } => {
            let book = LogState {
                dir: dir.clone(),
                topic_id: *topic_id,
                partition: *partition,
                start: Offset(0),
                hard_state: Bytes::new(),
                batches: Vec::new(),
                fold: 0,
            };
            assert!(books.insert(dir.log, book).is_none(), "log ids are not reused");
        }
        JournalEntry::Append { log, batch } => {
            let book = books.get_mut(log).expect(known);
            assert_eq!(batch.base, book.end(), "{log}: offsets are dense");
            book.fold = fold(book.fold, &batch.bytes);
            book.batches.push(batch.clone());
        }
        JournalEntry::Truncate { log, to } => {
            let book = books.get_mut(log).expect(known);
            book.batches.retain(|batch| batch.next <= *to);
            book.fold = fold_until(&book.batches, *to);
            assert_eq!(book.end(), *to, "{log}: a cut is between batches");
        }
        JournalEntry::Start { log, start } => books.get_mut(log).expect(known).start = *start,
        JournalEntry::HardState { log, state } => {
            books.get_mut(log).expect(known).hard_state = state.clone();
        }
        JournalEntry::Delete { log } => {
            books.remove(log).expect(known);
        }
    }
}
