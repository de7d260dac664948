//! Finds a chunk's records in objects with other names.
//!
//! A manifest entry has the CRC of its footer, which has those of all blocks. If other objects'
//! batches yield the same footer, they are the same records with the same transaction outcomes,
//! whichever cluster has uploaded them.

use super::{ChunkBuilder, Footer, open};
use crate::metadata::remote::{Chunk, ChunkName, Manifest};
use crate::partition::aborted::Aborted;
use bytes::Bytes;
use sordini_btree::BTreeMap;
use sordini_log::Offset;
use sordini_wire::batch::{Batch, NO_TIMESTAMP};

/// An object without a manifest entry. No checksum covers its list of aborted transactions.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Unlisted {
    /// The entry that it would have, except for the append time.
    pub chunk: Chunk,
    /// Its verified batches; at least one.
    pub batches: Vec<Batch>,
    footer: Footer,
}

impl Unlisted {
    /// `None` if the object is truncated or corrupt.
    pub fn open(name: ChunkName, object: &Bytes) -> Option<Unlisted> {
        let footer_bytes = u32::from_be_bytes(*object.last_chunk()?);
        let at = object.len().checked_sub(footer_bytes as usize)?;
        let (bytes, footer_crc) = (at as u64, crc32fast::hash(&object[at..]));
        let mut chunk = Chunk { name, bytes, footer_bytes, footer_crc, ..Chunk::default() };
        let (footer, batches) = open(&chunk, object)?;
        let mut rest = batches.iter();
        chunk.max_timestamp = NO_TIMESTAMP;
        for block in &footer.blocks {
            let (mut size, mut max_timestamp) = (0, NO_TIMESTAMP);
            while size < block.len as usize {
                let batch = rest.next()?;
                (size, chunk.next) = (size + batch.size(), Offset(batch.next_offset() as u64));
                if batch.records_count() > 0 {
                    max_timestamp = max_timestamp.max(batch.max_timestamp());
                }
            }
            ((block.next, block.max_timestamp) == (chunk.next, max_timestamp)).then_some(())?;
            chunk.max_timestamp = chunk.max_timestamp.max(max_timestamp);
        }
        (name.base < chunk.next).then_some(Unlisted { chunk, batches, footer })
    }

    /// Its entry in place of the chunks of a manifest that it provably contains, from its own
    /// first offset on.
    pub fn replacement(&self, manifest: &Manifest, block_bytes: usize) -> Option<Chunk> {
        let contains = |old: &&Chunk| rebuild(old, &[self], block_bytes).is_some();
        let run = manifest.chunks_from(self.chunk.name.base).iter().take_while(contains);
        let ends = run.map(|old| (old.next, old.appended_ms));
        let (next, appended_ms) = ends.reduce(|before, last| (last.0, last.1.max(before.1)))?;
        Some(Chunk { next, appended_ms, ..self.chunk })
    }
}

/// The exact bytes of a chunk's object, if the sources have all its batches. Where sources overlap,
/// the later one counts.
pub fn rebuild(chunk: &Chunk, sources: &[&Unlisted], block_bytes: usize) -> Option<Vec<Bytes>> {
    let (base, mut builder) = (chunk.name.base, ChunkBuilder::new(block_bytes));
    // A truncated chunk has batches beyond its `next`, so only its size tells where it ends.
    while builder.bytes() < chunk.bytes {
        let at = builder.next().unwrap_or(base);
        let has = |source: &&&Unlisted| (source.chunk.name.base..source.chunk.next).contains(&at);
        let batches = &sources.iter().rfind(has)?.batches;
        builder
            .push(batches.get(batches.partition_point(|b| b.next_offset() <= at.wire()))?.clone());
    }
    let (next, mut aborted) = (builder.next()?, BTreeMap::<(Offset, i64), Aborted>::new());
    for one in sources.iter().flat_map(|source| source.footer.aborted_between(base, next)) {
        let known = aborted.entry((one.marker, one.producer_id)).or_insert(one);
        known.first = known.first.min(one.first);
    }
    let (built, body) =
        builder.finish(chunk.name, chunk.appended_ms, aborted.into_values().collect());
    let identity = |chunk: &Chunk| (chunk.bytes, chunk.footer_bytes, chunk.footer_crc);
    (identity(&built) == identity(chunk)).then_some(body)
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_wire::batch::BatchBuilder;
    use sordini_wire::codec::Codec;
    use std::ops::Range;

    const BLOCK_BYTES: usize = 200;
    const ABORTED: Aborted = Aborted { producer_id: 1, first: Offset(1), marker: Offset(9) };

    fn object(offsets: Range<u64>, value: &[u8], aborted: &[Aborted]) -> (Unlisted, Vec<u8>) {
        let name = ChunkName { base: Offset(offsets.start), ..ChunkName::default() };
        let mut builder = ChunkBuilder::new(BLOCK_BYTES);
        for offset in offsets {
            let mut batch = BatchBuilder::new(Codec::None).base_offset(offset as i64);
            batch.push(100, None, Some(value), &[]);
            builder.push(batch.build_batch());
        }
        let (chunk, body) = builder.finish(name, 0, aborted.to_vec());
        let found = Unlisted::open(name, &body.concat().into()).expect("it is intact");
        assert_eq!(found.chunk, chunk);
        (found, body.concat())
    }

    #[test]
    fn a_merged_chunk_and_its_parts_yield_each_other() {
        let [merged, first, second] = [0..7, 0..3, 3..7].map(|at| object(at, b"a", &[ABORTED]));
        let bytes = |of: &Unlisted, from: &[&Unlisted]| {
            rebuild(&of.chunk, from, BLOCK_BYTES).map(|body| body.concat())
        };
        assert_eq!(bytes(&merged.0, &[&first.0, &second.0]), Some(merged.1));
        assert_eq!(bytes(&second.0, &[&merged.0]), Some(second.1));
        assert_eq!(bytes(&merged.0, &[&first.0]), None);
    }

    #[test]
    fn other_records_or_outcomes_replace_nothing() {
        let parts = [(0..2, b"a"), (2..4, b"a"), (4..6, b"b")];
        let chunks = parts.map(|(at, value)| object(at, value, &[]).0.chunk).into();
        let manifest = Manifest { end: Offset(6), chunks, ..Manifest::default() };
        let end = |value: &[u8], aborted: &[Aborted]| {
            let (merged, _) = object(0..9, value, aborted);
            merged.replacement(&manifest, BLOCK_BYTES).map(|chunk| chunk.next.0)
        };
        assert_eq!([end(b"a", &[]), end(b"b", &[]), end(b"a", &[ABORTED])], [Some(4), None, None]);
    }

    #[test]
    fn corrupt_batches_and_indexes_are_rejected() {
        let (found, intact) = object(0..5, b"a", &[]);
        for at in 0..intact.len() {
            let mut bytes = intact.clone();
            bytes[at] ^= 1;
            assert!(Unlisted::open(found.chunk.name, &bytes.into()).is_none(), "byte {at}");
        }
    }
}
