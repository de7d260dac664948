//! The format of a chunk in the object store: blocks of whole batches, and a footer.
//!
//! ```text
//! batches, as in a segment
//! u16 version
//! u32 blocks:  u64 next offset | u32 size | u32 CRC-32 | i64 largest timestamp
//! u32 aborted: i64 producer ID | u64 first offset | u64 offset of the marker
//! u32 size of the footer, for tools that have no manifest
//! ```
//!
//! The manifest has the CRC of the footer, and the footer those of the blocks. So a read verifies
//! every byte, also the base offsets and leader epochs that a batch's own CRC omits.

mod unlisted;

pub use unlisted::{Unlisted, rebuild};

use crate::metadata::remote::{Chunk, ChunkName};
use crate::partition::aborted::Aborted;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use sordini_log::Offset;
use sordini_mutant::mutant;
use sordini_wire::batch::{self, Batch, NO_TIMESTAMP};

const VERSION: u16 = 1;

/// The unit of reading and verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Block {
    /// The offset after its last batch.
    pub next: Offset,
    /// Its position in the object.
    pub at: u64,
    /// Its size.
    pub len: u32,
    /// The CRC-32 of its bytes.
    pub crc: u32,
    /// Its largest timestamp.
    pub max_timestamp: i64,
}

/// The indexes of a chunk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Footer {
    /// In the order of their offsets.
    pub blocks: Vec<Block>,
    /// Every aborted transaction that overlaps the chunk, even if its marker comes later. In the
    /// order of their markers.
    pub aborted: Vec<Aborted>,
}

/// Assembles a chunk. It copies the batches, which may be slices of much larger buffers.
#[derive(Clone, Debug)]
pub struct ChunkBuilder {
    block_bytes: usize,
    body: Vec<Bytes>,
    blocks: Vec<Block>,
    /// The batches of the next block, and their size.
    open: (Vec<Batch>, usize),
    bytes: u64,
}

/// The footer and the batches of a chunk, if `object` is what was uploaded.
pub fn open(chunk: &Chunk, object: &Bytes) -> Option<(Footer, Vec<Batch>)> {
    let (footer, mut batches) =
        (Footer::verify(chunk, object.get(chunk.bytes as usize..)?)?, Vec::new());
    for block in &footer.blocks {
        let at = block.at as usize;
        batches.extend(block.verify(object.slice(at..at + block.len as usize))?);
    }
    Some((footer, batches))
}

impl Block {
    /// The batches, if `bytes` are those that were uploaded.
    pub fn verify(&self, bytes: Bytes) -> Option<Vec<Batch>> {
        let is_intact = bytes.len() == self.len as usize
            && mutant!(O05, crc32fast::hash(&bytes) == self.crc, true);
        is_intact.then(|| batch::split(bytes).ok())?.map(|batches| batches.into_vec())
    }
}

impl Footer {
    /// The footer of a chunk, if `bytes` are those that were uploaded.
    pub fn verify(chunk: &Chunk, mut bytes: &[u8]) -> Option<Footer> {
        if crc32fast::hash(bytes) != chunk.footer_crc || bytes.try_get_u16() != Ok(VERSION) {
            return None;
        }
        let (mut footer, mut at) = (Footer::default(), 0);
        for _ in 0..bytes.try_get_u32().ok()? {
            let (next, len) = (Offset(bytes.try_get_u64().ok()?), bytes.try_get_u32().ok()?);
            let (crc, max_timestamp) = (bytes.try_get_u32().ok()?, bytes.try_get_i64().ok()?);
            footer.blocks.push(Block { next, at, len, crc, max_timestamp });
            at += u64::from(len);
        }
        for _ in 0..bytes.try_get_u32().ok()? {
            let producer_id = bytes.try_get_i64().ok()?;
            let mut offset = || bytes.try_get_u64().ok().map(Offset);
            footer.aborted.push(Aborted { producer_id, first: offset()?, marker: offset()? });
        }
        (at == chunk.bytes && footer.blocks.last()?.next >= chunk.next).then_some(footer)
    }

    /// The blocks from the one that has `offset` on.
    pub fn blocks_from(&self, offset: Offset) -> &[Block] {
        &self.blocks[self.blocks.partition_point(|block| block.next <= offset)..]
    }

    /// The aborted transactions that overlap `from..until`.
    pub fn aborted_between(&self, from: Offset, until: Offset) -> Vec<Aborted> {
        let later = &self.aborted[self.aborted.partition_point(|one| one.marker < from)..];
        later.iter().filter(|one| one.first < until).copied().collect()
    }

    fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u16(VERSION);
        out.put_u32(self.blocks.len() as u32);
        for block in &self.blocks {
            out.put_u64(block.next.0);
            out.put_u32(block.len);
            out.put_u32(block.crc);
            out.put_i64(block.max_timestamp);
        }
        out.put_u32(self.aborted.len() as u32);
        for aborted in &self.aborted {
            out.put_i64(aborted.producer_id);
            out.put_u64(aborted.first.0);
            out.put_u64(aborted.marker.0);
        }
        out.put_u32(out.len() as u32 + 4);
        out.freeze()
    }
}

impl ChunkBuilder {
    /// A block has at most `block_bytes`, or one batch.
    pub fn new(block_bytes: usize) -> ChunkBuilder {
        let (body, blocks, open) = Default::default();
        ChunkBuilder { block_bytes, body, blocks, open, bytes: 0 }
    }

    /// The size of the batches so far.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The offset after the last batch, if there is one.
    pub fn next(&self) -> Option<Offset> {
        self.open.0.last().map(|batch| Offset(batch.next_offset() as u64))
    }

    /// Adds the next batch.
    pub fn push(&mut self, batch: Batch) {
        if self.open.1 + batch.size() > self.block_bytes {
            self.close_block();
        }
        self.bytes += batch.size() as u64;
        self.open.1 += batch.size();
        self.open.0.push(batch);
    }

    /// The manifest's entry and the object.
    ///
    /// # Panics
    /// If no batch was added.
    pub fn finish(
        mut self,
        name: ChunkName,
        appended_ms: i64,
        aborted: Vec<Aborted>,
    ) -> (Chunk, Vec<Bytes>) {
        let next = self.next().expect("a chunk has a batch");
        self.close_block();
        let max_timestamp = self.blocks.iter().fold(NO_TIMESTAMP, |t, b| t.max(b.max_timestamp));
        let footer = Footer { blocks: self.blocks, aborted }.encode();
        let (footer_bytes, footer_crc) = (footer.len() as u32, crc32fast::hash(&footer));
        self.body.push(footer);
        let bytes = self.bytes;
        (
            Chunk { name, next, bytes, footer_bytes, footer_crc, max_timestamp, appended_ms },
            self.body,
        )
    }

    fn close_block(&mut self) {
        let Some(next) = self.next() else { return };
        let (batches, len) = std::mem::take(&mut self.open);
        let (mut bytes, mut max_timestamp) = (BytesMut::with_capacity(len), NO_TIMESTAMP);
        for batch in batches {
            bytes.extend_from_slice(batch.bytes());
            if batch.records_count() > 0 {
                max_timestamp = max_timestamp.max(batch.max_timestamp());
            }
        }
        let (at, crc) = (self.bytes - len as u64, crc32fast::hash(&bytes));
        self.blocks.push(Block { next, at, len: len as u32, crc, max_timestamp });
        self.body.push(bytes.freeze());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_wire::batch::BatchBuilder;
    use sordini_wire::codec::Codec;

    #[test]
    fn every_byte_of_a_chunk_is_verified() {
        let mut builder = ChunkBuilder::new(200);
        for offset in 0..5 {
            let mut batch = BatchBuilder::new(Codec::None).base_offset(offset);
            batch.push(100 - offset, None, Some(b"value"), &[]);
            builder.push(batch.build_batch());
        }
        let aborted = vec![Aborted { producer_id: 1, first: Offset(3), marker: Offset(9) }];
        let (chunk, body) = builder.finish(ChunkName::default(), 0, aborted.clone());
        assert_eq!((chunk.next, chunk.max_timestamp), (Offset(5), 100));
        let read = |object: Bytes| {
            let footer = Footer::verify(&chunk, &object[chunk.bytes as usize..])?;
            let batches = footer.blocks.iter().map(|block| {
                let bytes = object.slice(block.at as usize..).slice(..block.len as usize);
                Some(block.verify(bytes)?.len())
            });
            Some((batches.collect::<Option<Vec<_>>>()?, footer.aborted))
        };
        assert_eq!(read(body.concat().into()), Some((vec![2, 2, 1], aborted)));
        for at in 0..body.concat().len() {
            let mut object = body.concat();
            object[at] ^= 1;
            assert_eq!(read(object.into()), None, "byte {at}");
        }
    }
}
