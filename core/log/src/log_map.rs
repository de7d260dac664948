//! An ordered map of logs whose lookups take constant time.
//!
//! A request looks its log up dozens of times, and among thousands of large entries every step of
//! a search is a CPU cache miss. So a table, indexed by the low bits of the ID, remembers where
//! each entry is. Log IDs are consecutive and rarely collide. A wrong hint only costs the search.

use crate::id::LogId;
use sordini_btree::{BTreeMap, Hint, btree_map};
use std::fmt;
use std::ops::Deref;

/// After an insertion or removal, the hints are rebuilt once there has been one mutable access for
/// so many entries. That bounds the cost of each access.
const ENTRIES_PER_ACCESS: usize = 16;

/// See the module. Iteration and ranges are those of the map.
#[derive(Clone)]
pub struct LogMap<V> {
    entries: BTreeMap<LogId, V>,
    /// Its length is a power of two.
    hints: Vec<Hint>,
    /// Mutable accesses until the hints are rebuilt; `None` while they are current.
    rebuild_in: Option<usize>,
}

impl<V> LogMap<V> {
    /// The entry of a log.
    #[inline]
    pub fn get(&self, log: &LogId) -> Option<&V> {
        self.entries.get_hinted(log, self.hint(*log)?)
    }

    /// Whether a log has an entry.
    #[inline]
    pub fn contains_key(&self, log: &LogId) -> bool {
        self.get(log).is_some()
    }

    /// The entry of a log.
    #[inline]
    pub fn get_mut(&mut self, log: &LogId) -> Option<&mut V> {
        match &mut self.rebuild_in {
            None => {}
            Some(0) => self.rebuild(),
            Some(accesses) => *accesses -= 1,
        }
        let hint = self.hint(*log)?;
        self.entries.get_hinted_mut(log, hint)
    }

    /// The entry of a log, which is added if it is missing.
    pub fn or_default(&mut self, log: LogId) -> &mut V
    where
        V: Default,
    {
        if !self.contains_key(&log) {
            self.insert(log, V::default());
        }
        self.get_mut(&log).expect("it was just added")
    }

    /// Adds or replaces an entry.
    pub fn insert(&mut self, log: LogId, value: V) {
        if self.entries.insert(log, value).is_none() {
            self.outdate();
        }
    }

    /// Removes an entry.
    pub fn remove(&mut self, log: &LogId) -> Option<V> {
        self.entries.remove(log).inspect(|_| self.outdate())
    }

    /// All entries.
    pub fn iter_mut(&mut self) -> btree_map::IterMut<'_, LogId, V> {
        self.entries.iter_mut()
    }

    /// Where to look for a log, unless it is certainly missing.
    #[inline]
    fn hint(&self, log: LogId) -> Option<Hint> {
        let hint = self.hints[log.0 as usize & (self.hints.len() - 1)];
        (hint != Hint::NONE || self.rebuild_in.is_some()).then_some(hint)
    }

    fn outdate(&mut self) {
        self.rebuild_in.get_or_insert(self.entries.len() / ENTRIES_PER_ACCESS);
    }

    #[cold]
    fn rebuild(&mut self) {
        let len = (2 * self.entries.len()).next_power_of_two();
        let mut hints = vec![Hint::NONE; len];
        self.entries.for_each_hint(|log, hint| hints[log.0 as usize & (len - 1)] = hint);
        (self.hints, self.rebuild_in) = (hints, None);
    }
}

impl<V> Default for LogMap<V> {
    fn default() -> Self {
        LogMap::from(BTreeMap::new())
    }
}

impl<V> From<BTreeMap<LogId, V>> for LogMap<V> {
    fn from(entries: BTreeMap<LogId, V>) -> Self {
        let mut map = LogMap { entries, hints: Vec::new(), rebuild_in: None };
        map.rebuild();
        map
    }
}

impl<V> Deref for LogMap<V> {
    type Target = BTreeMap<LogId, V>;

    fn deref(&self) -> &Self::Target {
        &self.entries
    }
}

/// Hints decide nothing, so they are no part of a digest.
impl<V: fmt::Debug> fmt::Debug for LogMap<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.entries.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_finds_what_a_search_finds_after_any_changes() {
        // Large values make small leaves, and a stride of 64 makes IDs collide.
        for stride in [1, 64] {
            let (mut map, mut plain) = (LogMap::default(), BTreeMap::new());
            let mut state = 1_u32;
            for step in 0..5000_u64 {
                state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                let log = LogId(u64::from(state >> 25) * stride);
                match (state >> 8) % 16 {
                    0 | 1 => {
                        map.insert(log, [step; 32]);
                        plain.insert(log, [step; 32]);
                    }
                    2 => assert_eq!(map.remove(&log), plain.remove(&log)),
                    3 => assert_eq!(map.or_default(log), plain.entry(log).or_default()),
                    4..10 => assert_eq!(map.get_mut(&log), plain.get_mut(&log)),
                    _ => assert_eq!(map.get(&log), plain.get(&log)),
                }
            }
        }
    }

    #[test]
    fn hints_are_current_again_soon_after_a_change() {
        let mut map = LogMap::default();
        (0..1600).for_each(|log| *map.or_default(LogId(log)) = log);
        (0..=100).for_each(|log| _ = map.get_mut(&LogId(log)));
        assert_eq!(map.rebuild_in, None);
        map.entries.for_each_hint(|log, hint| assert_eq!(map.hint(*log), Some(hint)));
    }
}
