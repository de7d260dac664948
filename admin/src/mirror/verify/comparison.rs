//! Compares the records of one partition. Each pair has the source first, and then the copy.
//!
//! The two clusters compact at different times, so a compacted topic may lack any record on either
//! side. There, the last value of each key must be the same instead.

use std::collections::{BTreeMap, HashMap};

/// The most live keys that are tracked in a partition; they take up to 500 MB.
const KEYS_MAX: usize = 7_000_000;

/// A record, reduced to hashes.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    pub key: Option<u64>,
    pub content: u64,
    pub is_tombstone: bool,
    pub is_committed: bool,
}

/// Records by offset.
pub type Window = BTreeMap<i64, Entry>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Difference {
    Content,
    Outcome,
    Missing,
    Extra,
    Key,
}

#[derive(Debug, Default)]
pub struct Comparison {
    pub equal: u64,
    /// Records of a compacted topic that only one side has.
    pub compacted: u64,
    /// Whether some keys were not tracked.
    pub has_overflowed: bool,
    /// The number and the lowest offset of each kind.
    differences: BTreeMap<Difference, (u64, i64)>,
    /// The offsets of each key's last value.
    values: HashMap<u64, [Option<i64>; 2]>,
}

impl Comparison {
    /// Adds both sides' records of the next range of offsets.
    pub fn add(&mut self, windows: &[Window; 2], is_compacted: bool) {
        let [source, copy] = windows;
        let extra = copy.keys().filter(|offset| !source.contains_key(offset));
        let mut offsets = Vec::from_iter(source.keys().chain(extra).copied());
        offsets.sort_unstable();
        for offset in offsets {
            let entries = [source.get(&offset), copy.get(&offset)];
            match entries {
                [Some(a), Some(b)] if a.content != b.content => {
                    self.differ(Difference::Content, offset);
                }
                [Some(a), Some(b)] if a.is_committed != b.is_committed => {
                    self.differ(Difference::Outcome, offset);
                }
                [Some(_), Some(_)] => self.equal += 1,
                _ if is_compacted => self.compacted += 1,
                [Some(_), None] => self.differ(Difference::Missing, offset),
                [None, _] => self.differ(Difference::Extra, offset),
            }
            for (side, entry) in entries.into_iter().enumerate().filter(|_| is_compacted) {
                if let Some(Entry { key: Some(key), is_committed: true, is_tombstone, .. }) = entry
                {
                    self.track(*key, side, (!is_tombstone).then_some(offset));
                }
            }
        }
    }

    fn track(&mut self, key: u64, side: usize, value: Option<i64>) {
        if !self.values.contains_key(&key) {
            // Begin to track no more keys, and never between the two sides of one record.
            self.has_overflowed |= self.values.len() >= KEYS_MAX;
            if self.has_overflowed {
                return;
            }
        }
        let values = self.values.entry(key).or_default();
        values[side] = value;
        if *values == [None, None] {
            self.values.remove(&key);
        }
    }

    fn differ(&mut self, kind: Difference, offset: i64) {
        let (number, first) = self.differences.entry(kind).or_insert((0, offset));
        (*number, *first) = (*number + 1, offset.min(*first));
    }

    /// Whether the last values of any key differ so far.
    pub fn has_unequal_keys(&mut self) -> bool {
        self.values.retain(|_, [source, copy]| source != copy);
        !self.values.is_empty()
    }

    /// A record beyond the compared range explains why its `side` lacks the key's last value.
    pub fn supersede(&mut self, side: usize, later: &Window) {
        for key in later.values().filter(|entry| entry.is_committed).filter_map(|entry| entry.key) {
            if self.values.get(&key).is_some_and(|values| values[side] < values[1 - side]) {
                self.values.remove(&key);
            }
        }
    }

    /// The differences. Keys count only if every offset was added.
    pub fn finish(mut self, judges_keys: bool) -> BTreeMap<Difference, (u64, i64)> {
        if judges_keys && self.has_unequal_keys() {
            for [source, copy] in std::mem::take(&mut self.values).into_values() {
                self.differ(Difference::Key, source.max(copy).expect("they differ"));
            }
        }
        self.differences
    }
}

#[cfg(test)]
mod tests {
    use super::Difference::*;
    use super::*;

    /// One word for each offset: a key and a value, `-` for a tombstone, `!` if aborted; or a gap.
    fn window(text: &str) -> Window {
        let entry = |word: &[u8]| Entry {
            key: Some(word[0].into()),
            content: u16::from_be_bytes([word[0], word[1]]).into(),
            is_tombstone: word[1] == b'-',
            is_committed: word.len() == 2,
        };
        let words = (0..).zip(text.split_whitespace()).filter(|(_, word)| *word != "..");
        words.map(|(offset, word)| (offset, entry(word.as_bytes()))).collect()
    }

    #[test]
    fn compaction_explains_only_superseded_records() {
        for (source, copy, is_compacted, later, expected) in [
            ("a1 b1!", "a1 b1!", false, "", None),
            ("a1 b1", "a1 b2", false, "", Some((Content, 1))),
            ("a1 b1", "a1 b1!", false, "", Some((Outcome, 1))),
            ("a1 a2", ".. a2", false, "", Some((Missing, 0))),
            (".. a2", "a1 a2", false, "", Some((Extra, 0))),
            ("a1 a2", ".. a2", true, "", None),
            (".. .. ..", "a1 a- b1!", true, "", None),
            ("a1 a2", "a1 ..", true, "", Some((Key, 1))),
            (".. ..", "a1 ..", true, "", Some((Key, 0))),
            ("a1 a-", "a1 ..", true, "", Some((Key, 0))),
            ("..", "a1", true, "a2", None),
            ("..", "a1", true, "a2!", Some((Key, 0))),
            ("a1", "..", true, "a2", Some((Key, 0))),
        ] {
            let mut comparison = Comparison::default();
            comparison.add(&[window(source), window(copy)], is_compacted);
            comparison.supersede(0, &window(later));
            let expected = expected.map(|(kind, offset)| (kind, (1, offset)));
            assert_eq!(comparison.finish(true), BTreeMap::from_iter(expected), "{source}; {copy}");
        }
    }
}
