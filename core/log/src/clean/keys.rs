//! The newest offset of each key, in bounded memory.
//!
//! Keys are told apart by 128 bits of their hash, as Kafka does it: two of a billion keys share one
//! with a chance of 1 in 10^20. The table is cut into shards that grow one at a time, so that no
//! insertion takes longer than some microseconds.

use std::fmt;
use twox_hash::XxHash3_128;

/// Hash of a key.
pub type KeyHash = (u64, u64);

/// Hashes a key.
pub fn hash(key: &[u8]) -> KeyHash {
    let hash = XxHash3_128::oneshot(key);
    ((hash >> 64) as u64, hash as u64)
}

/// The key under which a producer's markers supersede each other. No record key maps to it.
pub fn marker_key(producer_id: i64) -> KeyHash {
    let (high, low) = hash(&producer_id.to_be_bytes());
    (high, !low)
}

/// See the module.
#[derive(Clone)]
pub struct NewestOffsets {
    shards: Vec<Shard>,
    len: usize,
    /// Changes with every entry: it stands for them where states are compared.
    digest: u64,
}

const SHARD_BITS: u32 = 10;
const SLOTS_MIN: usize = 8;

#[derive(Clone, Default)]
struct Shard {
    /// A power of two of them, at most three quarters used; or none.
    slots: Vec<Slot>,
    used: usize,
}

#[derive(Clone, Copy, Default)]
struct Slot {
    key: KeyHash,
    /// The offset behind the record; 0 if the slot is free.
    next: u64,
}

impl Default for NewestOffsets {
    fn default() -> NewestOffsets {
        let shards = vec![Shard::default(); 1 << SHARD_BITS];
        NewestOffsets { shards, len: 0, digest: 0 }
    }
}

impl fmt::Debug for NewestOffsets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NewestOffsets({} keys, {:#x})", self.len, self.digest)
    }
}

impl NewestOffsets {
    /// How many keys fit into so many bytes, whichever they are.
    pub fn capacity(bytes: u64) -> usize {
        let slots = (bytes / size_of::<Slot>() as u64) >> SHARD_BITS;
        // Shards have powers of two, and a little more to do than others if keys want it so.
        let slots = slots.checked_ilog2().map_or(0, |bits| 1_u64 << bits);
        (slots << SHARD_BITS) as usize / 10 * 7
    }

    /// How many keys it has.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether it has none.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// A number that two tables share if they have the same entries.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// The key has a record at `offset`, which is newer than all others of it so far.
    pub fn put(&mut self, key: KeyHash, offset: u64) {
        let shard = &mut self.shards[(key.0 >> (64 - SHARD_BITS)) as usize];
        if shard.used * 4 >= shard.slots.len() * 3 {
            shard.grow();
        }
        let slot = shard.find(key);
        let slot = &mut shard.slots[slot];
        if slot.next == 0 {
            shard.used += 1;
            self.len += 1;
        } else {
            self.digest = self.digest.wrapping_sub(slot.weight());
        }
        *slot = Slot { key, next: offset + 1 };
        self.digest = self.digest.wrapping_add(slot.weight());
    }

    /// The offset of the key's newest record, if it has one.
    pub fn get(&self, key: KeyHash) -> Option<u64> {
        let shard = &self.shards[(key.0 >> (64 - SHARD_BITS)) as usize];
        if shard.slots.is_empty() {
            return None;
        }
        shard.slots[shard.find(key)].next.checked_sub(1)
    }
}

impl Shard {
    /// Where the key is, or would be.
    fn find(&self, key: KeyHash) -> usize {
        let mask = self.slots.len() - 1;
        let mut at = key.1 as usize & mask;
        while self.slots[at].next > 0 && self.slots[at].key != key {
            at = (at + 1) & mask;
        }
        at
    }

    fn grow(&mut self) {
        let slots = (2 * self.slots.len()).max(SLOTS_MIN);
        let old = std::mem::replace(&mut self.slots, vec![Slot::default(); slots]);
        for slot in old.into_iter().filter(|slot| slot.next > 0) {
            let at = self.find(slot.key);
            self.slots[at] = slot;
        }
    }
}

impl Slot {
    fn weight(&self) -> u64 {
        (self.key.0 ^ self.next).wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ self.key.1
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_btree::BTreeMap;

    #[test]
    fn it_knows_what_a_map_knows() {
        let (mut newest, mut map) = (NewestOffsets::default(), BTreeMap::new());
        for offset in 0..50_000u64 {
            let key = (offset * offset % 9973).to_string();
            newest.put(hash(key.as_bytes()), offset);
            map.insert(key, offset);
        }
        assert_eq!(newest.len(), map.len());
        assert!(map.iter().all(|(key, at)| newest.get(hash(key.as_bytes())) == Some(*at)));
        assert_eq!(newest.get(hash(b"another")), None);
        let mut again = NewestOffsets::default();
        map.iter().rev().for_each(|(key, at)| again.put(hash(key.as_bytes()), *at));
        assert_eq!(again.digest(), newest.digest(), "in any order");
    }

    #[test]
    fn as_many_keys_as_fit_need_no_more_memory_than_there_is() {
        assert_eq!(NewestOffsets::capacity(1), 0);
        for bytes in [16 << 20, 100 << 20] {
            let mut newest = NewestOffsets::default();
            for n in 0..NewestOffsets::capacity(bytes) as u64 {
                newest.put(hash(&n.to_be_bytes()), n);
            }
            let slots: usize = newest.shards.iter().map(|shard| shard.slots.len()).sum();
            let used = (slots * size_of::<Slot>()) as u64;
            assert!(used <= bytes + bytes / 10 && used >= bytes / 4, "{used} of {bytes}");
        }
    }
}
