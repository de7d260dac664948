//! A record's identity, and the value that encodes it.

use std::fmt;

/// Number of a record, unique in a run: its client in the upper half, a count from 1 in the lower.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordId(pub u64);

impl fmt::Debug for RecordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "record {}/{}", self.client(), self.0 as u32)
    }
}

impl RecordId {
    /// Who sent it.
    pub fn client(self) -> u32 {
        (self.0 >> 32) as u32
    }

    /// The value that goes with this number, `len` bytes and eight more, appended to `out`.
    pub fn value(self, len: usize, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0.to_le_bytes());
        let first = (self.0 as u8).wrapping_mul(31);
        out.extend((0..len).map(|at| first.wrapping_add(at as u8)));
    }

    /// The number of a value, if it is one of ours, whole.
    pub fn of(value: &[u8]) -> Option<RecordId> {
        let (number, filler) = value.split_first_chunk()?;
        let id = RecordId(u64::from_le_bytes(*number));
        let first = (id.0 as u8).wrapping_mul(31);
        let ours = filler.iter().enumerate().all(|(at, b)| *b == first.wrapping_add(at as u8));
        ours.then_some(id)
    }
}
