//! A hash table of the broker's keys, built by the compiler. The event loop looks some up each turn.

use super::table::{BROKER_TABLES, Row};

/// A power of two, and at least twice the number of keys.
const SLOTS: usize = 2048;

/// Open addressing with linear probing.
static INDEX: [Option<&Row>; SLOTS] = {
    let mut index = [None; SLOTS];
    let (mut table, mut count) = (0, 0);
    while table < BROKER_TABLES.len() {
        let mut rows = BROKER_TABLES[table];
        while let [row, rest @ ..] = rows {
            count += 1;
            assert!(count <= SLOTS / 2, "double SLOTS");
            let mut slot = first_slot(row.name);
            while index[slot].is_some() {
                slot = (slot + 1) % SLOTS;
            }
            index[slot] = Some(row);
            rows = rest;
        }
        table += 1;
    }
    index
};

const fn first_slot(name: &str) -> usize {
    let (mut bytes, mut hash) = (name.as_bytes(), name.len() as u64);
    // Keys differ within any few bytes, so every other one is enough.
    while let [byte, _, rest @ ..] = bytes {
        hash = hash.wrapping_mul(31).wrapping_add(*byte as u64);
        bytes = rest;
    }
    (hash.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as usize % SLOTS
}

pub(super) fn find(name: &str) -> Option<&'static Row> {
    (first_slot(name)..).map_while(|slot| INDEX[slot % SLOTS]).find(|row| row.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_is_found_and_nothing_else() {
        for row in BROKER_TABLES.into_iter().flatten() {
            assert_eq!(find(row.name).map(|found| found.name), Some(row.name));
            assert!(find(&format!("{}x", row.name)).is_none());
        }
        assert!(find("").is_none());
    }
}
