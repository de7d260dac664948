//! A map of logs that remembers which entries may have changed, so that a checkpoint need not
//! visit the idle ones.

use crate::id::LogId;
use crate::log_map::LogMap;
use sordini_btree::{BTreeMap, BTreeSet, btree_map};
use std::ops::Deref;

/// Reads go to the map. Every mutable access marks its entry as dirty.
#[derive(Clone, Debug)]
pub struct Tracked<V> {
    entries: LogMap<V>,
    /// Includes removed entries.
    dirty: BTreeSet<LogId>,
    /// The entry that was marked last: one request accesses the same entry many times.
    last: Option<LogId>,
}

impl<V> Default for Tracked<V> {
    fn default() -> Self {
        Tracked::from(BTreeMap::new())
    }
}

impl<V> From<BTreeMap<LogId, V>> for Tracked<V> {
    fn from(entries: BTreeMap<LogId, V>) -> Self {
        Tracked { dirty: entries.keys().copied().collect(), entries: entries.into(), last: None }
    }
}

impl<V> Deref for Tracked<V> {
    type Target = BTreeMap<LogId, V>;

    fn deref(&self) -> &Self::Target {
        &self.entries
    }
}

impl<V> Tracked<V> {
    /// An entry.
    #[inline]
    pub fn get(&self, log: &LogId) -> Option<&V> {
        self.entries.get(log)
    }

    /// Whether a log has an entry.
    #[inline]
    pub fn contains_key(&self, log: &LogId) -> bool {
        self.entries.contains_key(log)
    }

    /// Marks an entry as dirty.
    pub fn mark(&mut self, log: LogId) {
        self.dirty.insert(log);
    }

    /// An entry, which is dirty from now on.
    pub fn get_mut(&mut self, log: &LogId) -> Option<&mut V> {
        let value = self.entries.get_mut(log)?;
        if self.last.replace(*log) != Some(*log) {
            self.dirty.insert(*log);
        }
        Some(value)
    }

    /// An entry, for a change that no checkpoint contains or has to act on.
    pub fn get_mut_unmarked(&mut self, log: &LogId) -> Option<&mut V> {
        self.entries.get_mut(log)
    }

    /// All entries, which are dirty from now on.
    pub fn iter_mut(&mut self) -> btree_map::IterMut<'_, LogId, V> {
        self.dirty.extend(self.entries.keys());
        self.entries.iter_mut()
    }

    /// The same without their ids.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }

    /// Adds or replaces an entry.
    pub fn insert(&mut self, log: LogId, value: V) {
        self.mark(log);
        self.entries.insert(log, value);
    }

    /// Removes an entry.
    pub fn remove(&mut self, log: &LogId) -> Option<V> {
        self.mark(*log);
        self.entries.remove(log)
    }

    /// The ids that were marked since [`Self::take_dirty`]. Some may have no entry.
    pub fn dirty(&self) -> &BTreeSet<LogId> {
        &self.dirty
    }

    /// Takes them: all entries are clean afterwards.
    pub fn take_dirty(&mut self) -> BTreeSet<LogId> {
        self.last = None;
        std::mem::take(&mut self.dirty)
    }
}
