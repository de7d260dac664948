//! Encoded parts of a checkpoint file, which are reused while their logs do not change.
//!
//! The file is a list of shared buffers, and its CRC is combined from theirs. So a checkpoint costs
//! the event loop time for the logs that changed, and almost none for the others.

use super::Section;
use crate::id::LogId;
use bytes::Bytes;
use sordini_btree::{BTreeMap, BTreeSet};
use std::ops::Bound::{self, Excluded, Included, Unbounded};

/// The most logs in a chunk. One change encodes its whole chunk again.
const CHUNK_LOGS_MAX: usize = 64;

/// Consecutive entries of the file.
#[derive(Clone, Debug)]
pub struct Chunk {
    pub(super) entries: usize,
    pub(super) bytes: Bytes,
    pub(super) crc: u32,
}

impl Chunk {
    pub(super) fn new(entries: usize, bytes: Vec<u8>) -> Chunk {
        // Spare capacity would stay allocated for as long as the chunk is cached.
        Chunk { entries, crc: crc32fast::hash(&bytes), bytes: bytes.into_boxed_slice().into() }
    }

    /// Bytes that are no entry of their own.
    pub fn part(bytes: Vec<u8>) -> Chunk {
        Chunk::new(0, bytes)
    }

    /// One section, whose bytes continue with those of `parts`.
    pub fn continued(section: &Section, parts: Vec<Chunk>) -> Vec<Chunk> {
        let len = section.bytes.len() + parts.iter().map(|part| part.bytes.len()).sum::<usize>();
        let mut head = Vec::new();
        section.encode_with_len(len, &mut head);
        let parts = parts.into_iter().map(|part| Chunk { entries: 0, ..part });
        [Chunk::new(1, head)].into_iter().chain(parts).collect()
    }

    /// Its bytes in the file.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Encodes sections.
    pub fn of(sections: &[Section]) -> Chunk {
        let mut bytes = Vec::new();
        sections.iter().for_each(|section| section.encode(&mut bytes));
        Chunk::new(sections.len(), bytes)
    }
}

/// One encoded entry for each key of a map, in the order of the keys.
#[derive(Clone, Debug)]
pub struct ChunkCache<K = LogId> {
    /// A chunk has the entries from its key up to the next key.
    chunks: BTreeMap<K, Chunk>,
}

impl<K> Default for ChunkCache<K> {
    fn default() -> Self {
        ChunkCache { chunks: BTreeMap::new() }
    }
}

impl<K: Ord + Clone> ChunkCache<K> {
    /// The entries of all `logs`. `dirty` names those that were changed, added or removed since the
    /// last call.
    pub fn refresh<V>(
        &mut self,
        logs: &BTreeMap<K, V>,
        dirty: &BTreeSet<K>,
        mut encode: impl FnMut(&V, &mut Vec<u8>),
    ) -> Vec<Chunk> {
        // Small brokers get several chunks too, so that the simulator covers their reuse.
        let size = logs.len().isqrt().clamp(1, CHUNK_LOGS_MAX);
        let entries = |range| logs.range(range).map(|(key, value)| (key.clone(), value)).collect();
        let chunks = self.refresh_with(size, dirty, entries, |_, value, out| encode(value, out));
        if crate::cross_check::is_enabled() {
            let mut fresh = Vec::new();
            logs.values().for_each(|value| encode(value, &mut fresh));
            let cached: Vec<&[u8]> = chunks.iter().map(|chunk| &chunk.bytes[..]).collect();
            assert!(cached.concat() == fresh, "a log has changed without being marked as dirty");
        }
        chunks
    }

    /// The same for any sorted collection, in chunks of `size`. `entries` lists a range of it.
    pub fn refresh_with<V>(
        &mut self,
        size: usize,
        dirty: &BTreeSet<K>,
        entries: impl Fn((Bound<K>, Bound<K>)) -> Vec<(K, V)>,
        mut encode: impl FnMut(&K, &V, &mut Vec<u8>),
    ) -> Vec<Chunk> {
        let mut next = dirty.first();
        while let Some(key) = next {
            let from = self.chunks.range(..=key).next_back().map_or(key, |(from, _)| from).clone();
            self.chunks.remove(&from);
            let until = self.chunks.range(&from..).next().map(|(until, _)| until.clone());
            next = until.as_ref().and_then(|until| dirty.range(until..).next());
            let entries = entries((Included(from), until.map_or(Unbounded, Excluded)));
            // Equal parts, or insertions into a full chunk would each split off a tiny one.
            let size = entries.len().div_ceil(entries.len().div_ceil(size).max(1)).max(1);
            for group in entries.chunks(size) {
                let mut bytes = Vec::new();
                group.iter().for_each(|(key, value)| encode(key, value, &mut bytes));
                self.chunks.insert(group[0].0.clone(), Chunk::new(group.len(), bytes));
            }
        }
        self.chunks.values().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tracked::Tracked;

    fn refresh(cache: &mut ChunkCache, logs: &mut Tracked<u32>) -> Vec<Chunk> {
        let dirty = logs.take_dirty();
        let chunks = cache.refresh(logs, &dirty, |value, out| out.extend(value.to_le_bytes()));
        let fresh: Vec<u8> = logs.values().flat_map(|value| value.to_le_bytes()).collect();
        assert_eq!(chunks.iter().flat_map(|c| c.bytes.to_vec()).collect::<Vec<_>>(), fresh);
        assert_eq!(chunks.iter().map(|chunk| chunk.entries).sum::<usize>(), logs.len());
        chunks
    }

    #[test]
    fn only_the_chunks_of_changed_logs_are_encoded_again() {
        let mut logs = Tracked::from(BTreeMap::from_iter((10..10_010).map(|n| (LogId(n), 0))));
        let mut cache = ChunkCache::default();
        let before = refresh(&mut cache, &mut logs);
        *logs.get_mut(&LogId(5000)).unwrap() = 7;
        logs.remove(&LogId(10));
        logs.insert(LogId(3), 8);
        let after = refresh(&mut cache, &mut logs);
        let is_new = |c: &&Chunk| before.iter().all(|old| old.bytes.as_ptr() != c.bytes.as_ptr());
        assert_eq!(after.iter().filter(is_new).map(|c| c.entries).sum::<usize>(), 1 + 63 + 64);
    }

    #[test]
    fn any_sequence_of_changes_gives_the_bytes_of_a_fresh_encoding() {
        let (mut logs, mut cache) = (Tracked::default(), ChunkCache::default());
        let mut state = 1_u32;
        for step in 0..3000 {
            state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            let log = LogId(u64::from(state >> 26));
            match (state >> 8) % 5 {
                0 | 1 => logs.insert(log, step),
                2 => _ = logs.remove(&log),
                3 => logs.get_mut(&log).into_iter().for_each(|value| *value = step),
                _ => _ = refresh(&mut cache, &mut logs),
            }
        }
    }
}
