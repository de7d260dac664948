//! Encodes and checksums the object of a cut, a slice in each turn.

use super::Index;
use crate::metadata::PartitionId;
use crate::metadata::remote::{CutHeader, CutId};
use bytes::{Bytes, BytesMut};
use std::collections::VecDeque;
use std::ops::Bound::{Excluded, Unbounded};

/// About how many bytes of an index one turn encodes or decodes.
pub(super) const SLICE_BYTES: usize = 256 << 10;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Writer {
    pub header: CutHeader,
    /// The parts of the metadata that are not in the body yet.
    metadata: VecDeque<Bytes>,
    last: Option<PartitionId>,
    body: Vec<Bytes>,
}

impl Writer {
    pub fn new(id: CutId, taken_ms: i64, metadata: Vec<Bytes>) -> Writer {
        let header = CutHeader { id, taken_ms, ..CutHeader::default() };
        Writer { header, metadata: metadata.into(), ..Writer::default() }
    }

    /// Returns the object once it is complete.
    pub fn advance(&mut self, index: &Index) -> Option<Vec<Bytes>> {
        let mut slice = BytesMut::new();
        for (place, entry) in index.range((self.last.map_or(Unbounded, Excluded), Unbounded)) {
            if slice.len() >= SLICE_BYTES {
                break;
            }
            entry.put(*place, &mut slice);
            self.last = Some(*place);
        }
        let mut bytes = slice.len();
        append(&mut self.body, &mut self.header.index, slice.freeze());
        while bytes < SLICE_BYTES {
            let Some(part) = self.metadata.pop_front() else {
                self.body.insert(0, self.header.encode());
                return Some(std::mem::take(&mut self.body));
            };
            bytes += part.len();
            append(&mut self.body, &mut self.header.metadata, part);
        }
        None
    }
}

fn append(body: &mut Vec<Bytes>, (len, crc): &mut (u64, u32), part: Bytes) {
    let mut hasher = crc32fast::Hasher::new_with_initial(*crc);
    hasher.update(&part);
    (*len, *crc) = (*len + part.len() as u64, hasher.finalize());
    body.extend((!part.is_empty()).then_some(part));
}
