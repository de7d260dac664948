//! What readers of compacted logs found.
//!
//! Each key has one client that writes it, and that knows what it may come to: the value of its
//! last committed record, or one whose transaction may have been committed.

use crate::heap::Nanos;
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

/// What clients know of a compacted topic whose log start offset moves.
#[derive(Clone, Debug, Default)]
pub struct Deletions {
    /// The highest log start offset that a client was told.
    pub start: i64,
    /// The highest that DeleteRecords has asked for.
    pub requested: i64,
    /// Whether the topic has `retention.bytes`.
    pub has_size_limit: bool,
    /// Its value.
    pub size_limit: Option<u64>,
    /// The highest offset from which on a replica has ever stored so many bytes.
    pub oversized_below: i64,
    /// By client and number: the offset of each acknowledged value, and when it was sent.
    pub values: BTreeMap<(u32, u32), (i64, Nanos)>,
}

impl Deletions {
    /// What one of a client's keys may be for a reader who begins at `start`.
    pub fn visible(&self, client: u32, may: &BTreeSet<Value>, start: i64) -> BTreeSet<Value> {
        let is_kept = |n: &u32| self.values.get(&(client, *n)).is_none_or(|(at, _)| *at >= start);
        may.iter().map(|value| value.filter(is_kept)).collect()
    }
}
