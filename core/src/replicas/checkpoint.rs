//! The sections of a checkpoint: all state that a start would otherwise replay from the journal.

use super::Replicas;
use crate::env::{Env, TurnContext};
use crate::metadata::SectionCache;
use bytes::Bytes;
use sordini_btree::BTreeSet;
use sordini_log::checkpoint::{Chunk, ChunkCache};
use sordini_log::format::section;
use sordini_log::{LogId, Section};

/// What the last checkpoint has encoded.
#[derive(Clone, Debug, Default)]
pub(super) struct Sections {
    pub metadata: SectionCache,
    partitions: ChunkCache,
    /// The partitions that had changed.
    pub changed: BTreeSet<LogId>,
}

impl Replicas {
    /// Begins a checkpoint. Only what has changed since the last one is encoded.
    pub(super) fn checkpoint(&mut self, env: &Env, ctx: &mut TurnContext<'_>) {
        let mut chunks = self.sections.metadata.chunks(&env.metadata, env.limits.scan_items_max);
        let Sections { partitions, changed, .. } = &mut self.sections;
        *changed = self.partitions.take_dirty();
        chunks.extend(partitions.refresh(&self.partitions, changed, |partition, out| {
            let mut bytes = Vec::new();
            partition.save(&mut bytes);
            Section::new(section::PARTITION, Some(partition.log), Bytes::from(bytes)).encode(out);
        }));
        // Metadata that are not applied yet may still claim these logs.
        let mut unclaimed = Vec::new();
        for (log, saved) in &self.unclaimed {
            let is_unclaimed = self.storage.contains(*log) && !self.partitions.contains_key(log);
            if is_unclaimed && self.storage.start(*log) < self.storage.end(*log) {
                unclaimed.push(Section::new(section::PARTITION, Some(*log), saved.save().into()));
            }
        }
        chunks.push(Chunk::of(&unclaimed));
        self.metadata_saved = env.metadata.end();
        self.storage.checkpoint_encoded(ctx.now, chunks, ctx.disk);
    }
}
