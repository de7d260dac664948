//! Record values of share and streams groups, kept in memory as they are in the log.

use crate::base::Record;
use sordini_btree::BTreeMap;
use sordini_wire::message::Message;
use sordini_wire::primitive::{Bytes, Reader};
use sordini_wire::record::{RecordKey, write_versioned};
use std::ops::Deref;

/// Memory of a value for each byte of its encoding, which is kept too.
const MEMORY_PER_BYTE: usize = 4;

/// A value with its encoding. Its strings point into that, so it pins no request or batch.
#[derive(Clone, Debug, PartialEq)]
pub struct Stored<V> {
    value: V,
    bytes: Bytes,
}

impl<V: Message> Stored<V> {
    pub fn new(value: &V) -> Stored<V> {
        Stored::read(&write_versioned(value, 0)).expect("it was just encoded")
    }

    fn read(bytes: &[u8]) -> Option<Stored<V>> {
        let bytes = Bytes::copy_from_slice(bytes);
        let mut reader = Reader::trusted(bytes.clone());
        let version = reader.i16().ok()?;
        Some(Stored { value: V::decode(&mut reader, version).ok()?, bytes })
    }

    /// The value of a record: `Some(None)` for a tombstone, `None` if it cannot be decoded.
    pub(super) fn of_record(value: Option<Bytes>) -> Option<Option<Stored<V>>> {
        value.map_or(Some(None), |bytes| Stored::read(&bytes).map(Some))
    }

    /// The size of its encoding.
    pub fn encoded_len(&self) -> usize {
        self.bytes.len()
    }

    /// About how much memory it takes.
    pub fn memory(&self) -> usize {
        MEMORY_PER_BYTE * self.bytes.len()
    }
}

impl<V> Deref for Stored<V> {
    type Target = V;

    fn deref(&self) -> &V {
        &self.value
    }
}

/// The record that stores or deletes a value.
pub(super) fn record<K: RecordKey>(key: K, value: &Option<Stored<K::Value>>) -> Record {
    Record { key: key.to_key(), value: value.as_ref().map(|value| value.bytes.clone()) }
}

/// The memory of an old and a new value.
pub(super) fn sizes<V: Message>(
    old: Option<&Stored<V>>,
    new: &Option<Stored<V>>,
) -> (Option<usize>, Option<usize>) {
    (old.map(Stored::memory), new.as_ref().map(Stored::memory))
}

pub(super) fn set<K: Ord + Clone, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}
