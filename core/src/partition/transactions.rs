//! What a partition knows of transactions: which are open, and which were aborted.
//!
//! Whoever reads committed records only gets nothing behind the first record of an open
//! transaction, and with what it gets the list of those that were aborted: it passes over their
//! records itself.

use super::aborted::{Aborted, AbortedList};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Offset;
use std::collections::VecDeque;

/// A transaction whose marker may not be committed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Ended {
    producer_id: i64,
    first: Offset,
    marker: Offset,
}

/// The transactions of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transactions {
    /// The first record of each open one, by its producer: one has one at a time.
    open: BTreeMap<i64, Offset>,
    /// The same records in their order.
    firsts: BTreeSet<Offset>,
    /// Those that have ended since the log was committed last, by their markers.
    ended: VecDeque<Ended>,
    /// Aborted ones.
    pub aborted: AbortedList,
}

impl Transactions {
    /// A producer has appended to its transaction.
    pub fn wrote(&mut self, producer_id: i64, base: Offset) {
        if let sordini_btree::btree_map::Entry::Vacant(entry) = self.open.entry(producer_id) {
            entry.insert(base);
            self.firsts.insert(base);
        }
    }

    /// The transaction of a producer has ended with the marker at this offset. One that comes twice
    /// changes nothing.
    pub fn ended(&mut self, producer_id: i64, marker: Offset, commits: bool) {
        let Some(first) = self.open.remove(&producer_id) else { return };
        self.firsts.remove(&first);
        self.ended.push_back(Ended { producer_id, first, marker });
        if !commits {
            self.aborted.push(Aborted { producer_id, first, marker });
        }
    }

    /// The producers that have a transaction here.
    pub fn open(&self) -> impl Iterator<Item = i64> {
        self.open.keys().copied()
    }

    /// Whether a producer has a transaction here.
    pub fn is_open(&self, producer_id: i64) -> bool {
        self.open.contains_key(&producer_id)
    }

    /// The first record of a producer's open transaction.
    pub fn first_of(&self, producer_id: i64) -> Option<Offset> {
        self.open.get(&producer_id).copied()
    }

    /// The log is committed up to here.
    pub fn committed(&mut self, high_watermark: Offset) {
        while self.ended.pop_front_if(|ended| ended.marker < high_watermark).is_some() {}
    }

    /// The log was cut here, which is not below what is committed: what began behind it never did,
    /// and what ended there is open again.
    pub fn truncate(&mut self, to: Offset) {
        let gone = self.firsts.split_off(&to);
        self.open.retain(|_, first| !gone.contains(first));
        while let Some(Ended { producer_id, first, .. }) =
            self.ended.pop_back_if(|ended| ended.marker >= to)
        {
            if first < to {
                self.wrote(producer_id, first);
            }
        }
        self.aborted.truncate(to);
    }

    /// The log starts here now: nobody reads what was aborted before.
    pub fn trimmed(&mut self, start: Offset) {
        self.aborted.trim(start);
    }

    /// Everything below belongs to no transaction that might still end one way or the other.
    pub fn stable(&self, start: Offset, high_watermark: Offset) -> Offset {
        let ended = self.ended.iter().filter(|ended| ended.marker >= high_watermark);
        let firsts = self.firsts.first().copied().into_iter().chain(ended.map(|e| e.first));
        firsts.fold(high_watermark, Offset::min).max(start)
    }

    /// Recomputes the index of first offsets.
    pub(crate) fn invariants(&self) {
        let firsts: BTreeSet<Offset> = self.open.values().copied().collect();
        assert_eq!(self.firsts, firsts, "the first offsets of open transactions");
    }

    /// Appends the state to `out`: count u32 and per open transaction producer id i64 and first
    /// offset u64; the aborted ones ([`AbortedList::save`]); count u32 and per one whose marker may
    /// not be committed producer id i64, first offset u64 and the marker's u64; all big endian.
    pub fn save(&self, out: &mut Vec<u8>) {
        out.extend((self.open.len() as u32).to_be_bytes());
        for (producer_id, first) in &self.open {
            out.extend(producer_id.to_be_bytes());
            out.extend(first.0.to_be_bytes());
        }
        self.aborted.save(out);
        out.extend((self.ended.len() as u32).to_be_bytes());
        for ended in &self.ended {
            out.extend(ended.producer_id.to_be_bytes());
            out.extend(ended.first.0.to_be_bytes());
            out.extend(ended.marker.0.to_be_bytes());
        }
    }

    /// Reads what [`Transactions::save`] wrote, from the front of `bytes`; `None` if it is something
    /// else.
    pub fn load(bytes: &mut &[u8]) -> Option<Transactions> {
        let mut found = Transactions::default();
        for _ in 0..take_u32(bytes)? {
            let (producer_id, first) = (take_i64(bytes)?, take_offset(bytes)?);
            found.wrote(producer_id, first);
        }
        found.aborted = AbortedList::load(bytes)?;
        for _ in 0..take_u32(bytes)? {
            let (producer_id, first) = (take_i64(bytes)?, take_offset(bytes)?);
            found.ended.push_back(Ended { producer_id, first, marker: take_offset(bytes)? });
        }
        Some(found)
    }
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (head, rest) = bytes.split_first_chunk::<N>()?;
    *bytes = rest;
    Some(*head)
}

fn take_u32(bytes: &mut &[u8]) -> Option<u32> {
    take(bytes).map(u32::from_be_bytes)
}

fn take_i64(bytes: &mut &[u8]) -> Option<i64> {
    take(bytes).map(i64::from_be_bytes)
}

fn take_offset(bytes: &mut &[u8]) -> Option<Offset> {
    take(bytes).map(u64::from_be_bytes).map(Offset)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const START: Offset = Offset(0);

    #[test]
    fn readers_stop_before_what_is_open_or_whose_end_may_be_lost() {
        let mut all = Transactions::default();
        all.wrote(7, Offset(10));
        all.wrote(8, Offset(12));
        all.wrote(7, Offset(14));
        assert_eq!(all.stable(START, Offset(20)), Offset(10));
        all.ended(7, Offset(20), false);
        assert_eq!(all.stable(START, Offset(20)), Offset(10), "the marker is not committed");
        all.committed(Offset(21));
        assert_eq!(all.stable(START, Offset(21)), Offset(12));
        all.ended(8, Offset(21), true);
        all.ended(8, Offset(22), false);
        assert_eq!(all.stable(START, Offset(23)), Offset(23));
        let aborted = |from, until| all.aborted.between(Offset(from), Offset(until)).count();
        assert_eq!(
            [aborted(0, 10), aborted(0, 11), aborted(20, 30), aborted(21, 30)],
            [0, 1, 1, 0]
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 100, ..ProptestConfig::default() })]

        /// Against a list of all that happened, searched from its start each time.
        #[test]
        fn what_is_stable_and_aborted_is_what_the_log_says(
            acts in prop::collection::vec((0..4i64, 0..4u8), 1..80),
        ) {
            let mut all = Transactions::default();
            let mut log: Vec<(i64, Option<bool>)> = Vec::new();
            for (producer, act) in acts {
                let at = Offset(log.len() as u64);
                let ends = match act {
                    0 | 1 => None,
                    _ if !all.is_open(producer) => continue,
                    _ => Some(act == 2),
                };
                match ends {
                    None => all.wrote(producer, at),
                    Some(commits) => all.ended(producer, at, commits),
                }
                log.push((producer, ends));
                let end = Offset(log.len() as u64);
                all.committed(end);
                let is_open = |(n, (who, ends)): (usize, &(i64, Option<bool>))| {
                    let rest = &log[n..];
                    ends.is_none() && !rest.iter().any(|(other, e)| other == who && e.is_some())
                };
                let stable = log.iter().enumerate().position(is_open).unwrap_or(log.len());
                prop_assert_eq!(all.stable(START, end), Offset(stable as u64));
                let mut bytes = Vec::new();
                all.save(&mut bytes);
                prop_assert_eq!(Transactions::load(&mut &bytes[..]), Some(all.clone()));
            }
        }
    }
}
