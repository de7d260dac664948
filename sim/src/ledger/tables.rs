//! What readers of compacted logs found.
//!
//! Each key has one client that writes it, and that knows what it may come to: the value of its
//! last committed record, or one whose transaction may have been committed.

use sordini_btree::{BTreeMap, BTreeSet};

/// The number of a value; `None` where a key has none.
pub type Value = Option<u32>;

/// What each key of one client may have come to. A key that is not listed has no value.
pub type Keys = BTreeMap<u8, BTreeSet<Value>>;

/// What a reader of committed records, who began with the start of a log, found of a key in the
/// end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRead {
    /// The client that writes it, and the key.
    pub key: (u32, u8),
    /// What the key may have come to when he began.
    pub may: BTreeSet<Value>,
    /// What he found.
    pub found: Value,
    /// Whether a tombstone may have been removed between two of its fetches.
    pub was_slow: bool,
}
