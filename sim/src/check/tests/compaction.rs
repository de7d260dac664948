//! What keys had come to, and what readers of compacted logs found.

use super::*;
use crate::ledger::tables::{KeyRead, Value};
use sordini_btree::BTreeSet;

/// A key that may have come to `may`, of which a reader found `found`.
fn read(may: &[Value], found: Value, was_slow: bool) -> Vec<&'static str> {
    failing(|ledger, _| {
        let may = BTreeSet::from_iter(may.iter().copied());
        ledger.tables.push(KeyRead { key: (1, 0), may, found, was_slow });
    })
}

#[test]
fn a_key_that_lost_its_newest_value_is_seen() {
    assert!(read(&[Some(7)], Some(7), false).is_empty());
    assert_eq!(read(&[Some(7)], Some(6), false), ["compaction"], "an older one is back");
    assert_eq!(read(&[Some(7)], None, false), ["compaction"], "it is gone");
    assert_eq!(read(&[Some(7)], Some(8), false), ["compaction"], "it was never committed");
    assert_eq!(read(&[None], Some(7), false), ["compaction"], "it was deleted");
    // Nobody knows whether the last transaction was committed.
    assert!(read(&[Some(7), Some(8)], Some(7), false).is_empty());
    assert_eq!(read(&[Some(7), Some(8)], Some(6), false), ["compaction"]);
}

#[test]
fn who_reads_slowly_may_miss_a_tombstone_and_nothing_else() {
    assert!(read(&[None], Some(7), true).is_empty());
    assert_eq!(read(&[Some(7)], Some(6), true), ["compaction"]);
}
