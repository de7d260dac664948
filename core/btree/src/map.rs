//! The map: searching, splitting and merging leaves.

use crate::entry::{Entry, OccupiedEntry, VacantEntry};
use crate::iter::{IntoIter, IntoKeys, IntoValues, Iter, IterMut, Keys, Values, ValuesMut};
use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::mem;
use std::ops::{Bound, Index, RangeBounds};

/// The size of a full leaf, unless that would be fewer than 8 or more than 128 entries.
const LEAF_BYTES: usize = 2048;

/// An ordered map.
#[derive(Clone)]
pub struct BTreeMap<K, V> {
    /// Only the sole leaf of an empty map is empty. It is kept, so that a map that is often
    /// emptied does not allocate each time.
    pub(crate) leaves: Vec<Vec<(K, V)>>,
    len: usize,
}

/// Where an entry is, or where it would be inserted. `slot` may be the length of its leaf.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub leaf: usize,
    pub slot: usize,
}

/// Where an entry was when it was last seen. Insertions and removals may move it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hint {
    leaf: u32,
    slot: u32,
}

impl Hint {
    /// Leads to no entry.
    pub const NONE: Hint = Hint { leaf: u32::MAX, slot: 0 };
}

const START: Position = Position { leaf: 0, slot: 0 };

impl<K, V> BTreeMap<K, V> {
    pub(crate) const LEAF_MAX: usize = match LEAF_BYTES.checked_div(size_of::<(K, V)>()) {
        Some(..8) => 8,
        Some(fit @ ..128) => fit,
        _ => 128,
    };

    pub const fn new() -> Self {
        BTreeMap { leaves: Vec::new(), len: 0 }
    }

    pub const fn len(&self) -> usize {
        self.len
    }

    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn clear(&mut self) {
        *self = Self::new();
    }

    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter { front: &[], middle: &self.leaves, back: &[], len: Some(self.len) }
    }

    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut { front: &mut [], middle: &mut self.leaves, back: &mut [] }
    }

    pub fn keys(&self) -> Keys<'_, K, V> {
        Keys(self.iter())
    }

    pub fn values(&self) -> Values<'_, K, V> {
        Values(self.iter())
    }

    pub fn values_mut(&mut self) -> ValuesMut<'_, K, V> {
        ValuesMut(self.iter_mut())
    }

    pub fn into_keys(self) -> IntoKeys<K, V> {
        IntoKeys(self.into_iter())
    }

    pub fn into_values(self) -> IntoValues<K, V> {
        IntoValues(self.into_iter())
    }

    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        match &*self.leaves {
            [first, ..] if let [(key, value), ..] = &**first => Some((key, value)),
            _ => None,
        }
    }

    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        match &*self.leaves {
            [.., last] if let [.., (key, value)] = &**last => Some((key, value)),
            _ => None,
        }
    }

    pub fn first_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        if self.len == 0 { None } else { Some(OccupiedEntry { map: self, at: START }) }
    }

    pub fn pop_first(&mut self) -> Option<(K, V)> {
        if self.len == 0 { None } else { Some(self.remove_at(START)) }
    }

    pub fn pop_last(&mut self) -> Option<(K, V)> {
        let end = self.end();
        if self.len == 0 {
            None
        } else {
            Some(self.remove_at(Position { slot: end.slot - 1, ..end }))
        }
    }

    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.retain_dyn(&mut keep);
    }

    fn retain_dyn(&mut self, keep: &mut dyn FnMut(&K, &mut V) -> bool) {
        let before = mem::take(&mut self.len);
        for leaf in &mut self.leaves {
            leaf.retain_mut(|(key, value)| keep(key, value));
            self.len += leaf.len();
        }
        if self.len < before && self.leaves.len() > 1 {
            for mut leaf in mem::take(&mut self.leaves) {
                match self.leaves.last_mut() {
                    Some(last) if Self::should_merge(last, &leaf) => last.append(&mut leaf),
                    _ => self.leaves.push(leaf),
                }
            }
        }
    }

    /// Calls `visit` with each key and its current place.
    pub fn for_each_hint(&self, mut visit: impl FnMut(&K, Hint)) {
        for (entries, leaf) in self.leaves.iter().zip(0..) {
            for ((key, _), slot) in entries.iter().zip(0..) {
                visit(key, Hint { leaf, slot });
            }
        }
    }

    /// The position after the last entry.
    fn end(&self) -> Position {
        match &*self.leaves {
            [others @ .., last] => Position { leaf: others.len(), slot: last.len() },
            [] => START,
        }
    }

    pub(crate) fn at(&self, at: Position) -> &(K, V) {
        &self.leaves.as_slice()[at.leaf].as_slice()[at.slot]
    }

    pub(crate) fn at_mut(&mut self, at: Position) -> &mut (K, V) {
        &mut self.leaves.as_mut_slice()[at.leaf].as_mut_slice()[at.slot]
    }

    pub(crate) fn insert_at(&mut self, mut at: Position, entry: (K, V)) -> &mut V {
        if self.leaves.is_empty() {
            self.leaves = Vec::with_capacity(1);
            self.leaves.insert(0, Vec::new());
        }
        let leaf = &mut self.leaves.as_mut_slice()[at.leaf];
        if leaf.len() == Self::LEAF_MAX {
            // Ascending keys leave full leaves behind.
            let kept = if at.slot == Self::LEAF_MAX { at.slot } else { Self::LEAF_MAX / 2 };
            let upper = leaf.split_off(kept);
            self.leaves.insert(at.leaf + 1, upper);
            if at.slot >= kept {
                at = Position { leaf: at.leaf + 1, slot: at.slot - kept };
            }
        }
        self.len += 1;
        self.leaves.as_mut_slice()[at.leaf].insert(at.slot, entry);
        &mut self.at_mut(at).1
    }

    pub(crate) fn remove_at(&mut self, at: Position) -> (K, V) {
        self.len -= 1;
        let entry = self.leaves.as_mut_slice()[at.leaf].remove(at.slot);
        if !self.merge_with_next(at.leaf) && at.leaf > 0 {
            self.merge_with_next(at.leaf - 1);
        }
        entry
    }

    /// Merging bounds the unused memory. Half a leaf of slack keeps a split from following at once.
    fn should_merge(left: &[(K, V)], right: &[(K, V)]) -> bool {
        left.is_empty() || right.is_empty() || left.len() + right.len() <= Self::LEAF_MAX / 2
    }

    fn merge_with_next(&mut self, leaf: usize) -> bool {
        let leaves = self.leaves.as_slice();
        if leaf + 1 >= leaves.len() || !Self::should_merge(&leaves[leaf], &leaves[leaf + 1]) {
            return false;
        }
        let mut next = self.leaves.remove(leaf + 1);
        self.leaves.as_mut_slice()[leaf].append(&mut next);
        true
    }
}

impl<K: Ord, V> BTreeMap<K, V> {
    /// The position of the first entry that is not less than `key`, or else the end, and whether
    /// that entry has the key.
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> (Position, bool)
    where
        K: Borrow<Q>,
    {
        if self.len == 0 {
            return (START, false);
        }
        let leaves = self.leaves.as_slice();
        let (mut leaf, mut high) = (0, leaves.len() - 1);
        while leaf < high {
            let middle = (leaf + high) / 2;
            let entries = leaves[middle].as_slice();
            match entries[entries.len() - 1].0.borrow().cmp(key) {
                Ordering::Less => leaf = middle + 1,
                _ => high = middle,
            }
        }
        let entries = leaves[leaf].as_slice();
        let (mut slot, mut high) = (0, entries.len());
        while slot < high {
            let middle = (slot + high) / 2;
            match entries[middle].0.borrow().cmp(key) {
                Ordering::Less => slot = middle + 1,
                Ordering::Equal => return (Position { leaf, slot: middle }, true),
                Ordering::Greater => high = middle,
            }
        }
        (Position { leaf, slot }, false)
    }

    /// The positions that enclose a range, unless it is plainly empty.
    fn enclose<Q: Ord + ?Sized>(&self, from: Bound<&Q>, to: Bound<&Q>) -> Option<[Position; 2]>
    where
        K: Borrow<Q>,
    {
        let after = |key| {
            let (at, found) = self.search(key);
            Position { slot: at.slot + usize::from(found), ..at }
        };
        let from = match from {
            Bound::Included(key) => self.search(key).0,
            Bound::Excluded(key) => after(key),
            Bound::Unbounded => START,
        };
        let to = match to {
            Bound::Included(key) => after(key),
            Bound::Excluded(key) => self.search(key).0,
            Bound::Unbounded => self.end(),
        };
        if from < to { Some([from, to]) } else { None }
    }

    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        let (at, true) = self.search(key) else { return None };
        let (key, value) = self.at(at);
        Some((key, value))
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let (at, true) = self.search(key) else { return None };
        Some(&self.at(at).1)
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let (at, true) = self.search(key) else { return None };
        Some(&mut self.at_mut(at).1)
    }

    /// Like `get`, without a search if the entry is still where `hint` says.
    #[inline]
    pub fn get_hinted(&self, key: &K, hint: Hint) -> Option<&V> {
        Some(&self.at(self.follow(key, hint)?).1)
    }

    #[inline]
    pub fn get_hinted_mut(&mut self, key: &K, hint: Hint) -> Option<&mut V> {
        let at = self.follow(key, hint)?;
        Some(&mut self.at_mut(at).1)
    }

    #[inline]
    fn follow(&self, key: &K, hint: Hint) -> Option<Position> {
        let (leaf, slot) = (hint.leaf as usize, hint.slot as usize);
        let leaves = self.leaves.as_slice();
        if leaf < leaves.len() && slot < leaves[leaf].len() && leaves[leaf][slot].0 == *key {
            return Some(Position { leaf, slot });
        }
        let (at, true) = self.search(key) else { return None };
        Some(at)
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.search(key).1
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.search(&key) {
            (at, true) => Some(mem::replace(&mut self.at_mut(at).1, value)),
            (at, false) => {
                self.insert_at(at, (key, value));
                None
            }
        }
    }

    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        match self.search(&key) {
            (at, true) => Entry::Occupied(OccupiedEntry { map: self, at }),
            (at, false) => Entry::Vacant(VacantEntry { map: self, at, key }),
        }
    }

    pub fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let (at, true) = self.search(key) else { return None };
        Some(self.remove_at(at))
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let (at, true) = self.search(key) else { return None };
        Some(self.remove_at(at).1)
    }

    /// Unlike the standard library's, a range that ends before its start is empty, not a panic.
    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, range: R) -> Iter<'_, K, V>
    where
        K: Borrow<Q>,
    {
        Iter::between(&self.leaves, self.enclose(range.start_bound(), range.end_bound()))
    }

    pub fn range_mut<Q: Ord + ?Sized, R: RangeBounds<Q>>(&mut self, range: R) -> IterMut<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let bounds = self.enclose(range.start_bound(), range.end_bound());
        IterMut::between(&mut self.leaves, bounds)
    }

    /// Removes the matching entries at once, whether or not the result is consumed.
    pub fn extract_if(
        &mut self,
        range: impl RangeBounds<K>,
        mut matches: impl FnMut(&K, &mut V) -> bool,
    ) -> std::vec::IntoIter<(K, V)> {
        let mut removed: Vec<(K, V)> = Vec::new();
        let mut left = self.enclose(range.start_bound(), range.end_bound());
        while let Some([mut at, end]) = left {
            if at.slot == self.leaves[at.leaf].len() {
                at = Position { leaf: at.leaf + 1, slot: 0 };
            } else if let (key, value) = self.at_mut(at)
                && !matches(key, value)
            {
                at.slot += 1;
            } else {
                // A removal can merge leaves, which moves both positions.
                let entry = self.remove_at(at);
                left = self.enclose(Bound::Excluded(&entry.0), range.end_bound());
                removed.push(entry);
                continue;
            }
            left = (at < end).then_some([at, end]);
        }
        removed.into_iter()
    }

    pub fn split_off<Q: Ord + ?Sized>(&mut self, key: &Q) -> Self
    where
        K: Borrow<Q>,
    {
        let (at, _) = self.search(key);
        if at == self.end() {
            return Self::new();
        }
        let mut leaves = self.leaves.split_off(at.leaf);
        if at.slot > 0 {
            let upper = leaves[0].split_off(at.slot);
            self.leaves.push(mem::replace(&mut leaves[0], upper));
        }
        let len = leaves.iter().map(Vec::len).sum();
        self.len -= len;
        BTreeMap { leaves, len }
    }

    pub fn append(&mut self, other: &mut Self) {
        if self.is_empty() { mem::swap(self, other) } else { self.extend(mem::take(other)) }
    }
}

impl<K, V> Default for BTreeMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: Debug, V: Debug> Debug for BTreeMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut map = f.debug_map();
        for (key, value) in self {
            map.entry(key, value);
        }
        map.finish()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for BTreeMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        if self.len != other.len {
            return false;
        }
        let mut theirs = other.iter();
        for entry in self {
            if theirs.next() != Some(entry) {
                return false;
            }
        }
        true
    }
}

impl<K: Eq, V: Eq> Eq for BTreeMap<K, V> {}

impl<K: PartialOrd, V: PartialOrd> PartialOrd for BTreeMap<K, V> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.iter().partial_cmp(other)
    }
}

impl<K: Ord, V: Ord> Ord for BTreeMap<K, V> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.iter().cmp(other)
    }
}

impl<K: Hash, V: Hash> Hash for BTreeMap<K, V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_usize(self.len);
        for entry in self {
            entry.hash(state);
        }
    }
}

impl<K: Ord + Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for BTreeMap<K, V> {
    type Output = V;

    #[track_caller]
    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("no entry found for key")
    }
}

impl<K: Ord, V> Extend<(K, V)> for BTreeMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<'a, K: Ord + Copy, V: Copy> Extend<(&'a K, &'a V)> for BTreeMap<K, V> {
    fn extend<I: IntoIterator<Item = (&'a K, &'a V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(*key, *value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for BTreeMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for BTreeMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        Self::from_iter(entries)
    }
}

impl<K, V> IntoIterator for BTreeMap<K, V> {
    type Item = (K, V);
    type IntoIter = IntoIter<K, V>;

    fn into_iter(self) -> IntoIter<K, V> {
        let (front, back) = (Vec::new().into_iter(), Vec::new().into_iter());
        IntoIter { front, middle: self.leaves.into_iter(), back, len: self.len }
    }
}

impl<'a, K, V> IntoIterator for &'a BTreeMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Iter<'a, K, V> {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut BTreeMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> IterMut<'a, K, V> {
        self.iter_mut()
    }
}
