//! A record that a coordinator appends to its log.

use bytes::Bytes;

/// The most that a batch puts around a record without headers.
const BATCHED_BYTES: usize = 32;

/// A key and its value. Without a value it is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The key.
    pub key: Bytes,
    /// The value.
    pub value: Option<Bytes>,
}

impl Record {
    /// An upper bound of its size in a batch.
    pub fn bytes(&self) -> usize {
        BATCHED_BYTES + self.key.len() + self.value.as_ref().map_or(0, |value| value.len())
    }
}
