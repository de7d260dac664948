//! What an object is, judged by its key and its bytes alone.

use bytes::Bytes;
use sordini_core::metadata::PartitionId;
use sordini_core::metadata::remote::{ChunkName, CutId, Heartbeat, Owner};
use sordini_wire::batch::{Batch, split};
use std::ops::Range;

/// The kinds of objects that a fault can aim at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // their names say it
pub enum Kind {
    Chunk,
    Tail,
    Point,
    Claim,
    Heartbeat,
    Everything,
}

impl Kind {
    /// By their names in scenarios.
    pub const ALL: [(&str, Kind); 6] = [
        ("chunk", Kind::Chunk),
        ("tail", Kind::Tail),
        ("point", Kind::Point),
        ("claim", Kind::Claim),
        ("heartbeat", Kind::Heartbeat),
        ("everything", Kind::Everything),
    ];

    /// Whether a key is of this kind.
    pub fn has(self, key: &str) -> bool {
        match self {
            Kind::Chunk => ChunkName::parse(key).is_some(),
            Kind::Tail => ChunkName::parse_tail(key).is_some(),
            Kind::Point => CutId::parse(key).is_some(),
            Kind::Claim => Owner::number_of(key).is_some(),
            Kind::Heartbeat => key == Heartbeat::KEY,
            Kind::Everything => true,
        }
    }
}

/// The partition and the name of a chunk or a tail.
pub fn name_of(key: &str) -> Option<(PartitionId, ChunkName)> {
    ChunkName::parse(key).or_else(|| ChunkName::parse_tail(key))
}

/// The number of the claim under which an object was written.
pub fn owner_of(key: &str) -> Option<u64> {
    let of_point = || CutId::parse(key).map(|id| id.owner);
    name_of(key).map(|(_, name)| name.owner).or_else(of_point).or_else(|| Owner::number_of(key))
}

/// The batches of an intact chunk or tail, which ends with the size of its footer.
pub fn batches(object: &Bytes) -> Vec<Batch> {
    let footer = object.last_chunk().map(|size| u32::from_be_bytes(*size) as usize);
    let end = footer.and_then(|footer| object.len().checked_sub(footer)).unwrap_or(0);
    split(object.slice(..end)).unwrap_or_default().into_vec()
}

/// The partition and the offsets of an intact chunk or tail.
pub fn offsets(key: &str, object: &Bytes) -> Option<(PartitionId, Range<u64>)> {
    let (place, name) = name_of(key)?;
    Some((place, name.base.0..batches(object).last()?.next_offset() as u64))
}
