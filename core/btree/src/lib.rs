//! Ordered maps and sets with the interface of the standard library's, at a fraction of their
//! compile time.
//!
//! The core and the simulator have hundreds of map types, and the standard B-tree's instantiations
//! were half of their machine code. This tree has two levels: a vector of sorted leaves. A lookup
//! is O(log n). An insertion or removal moves at most one leaf; a split or merge also moves
//! 24 bytes for each later leaf, which stays cheap up to tens of millions of entries.
//!
//! Types that users of the broker's library see keep the standard collections.

#![allow(missing_docs, reason = "undocumented items behave like their namesakes in std")]

mod entry;
mod iter;
mod map;
mod set;
#[cfg(test)]
mod tests;

pub use map::{BTreeMap, Hint};
pub use set::BTreeSet;

/// Entries and iterators of [`BTreeMap`].
pub mod btree_map {
    pub use crate::entry::{Entry, OccupiedEntry, VacantEntry};
    pub use crate::iter::{IntoIter, Iter, IterMut, Keys, Values, ValuesMut};
}
