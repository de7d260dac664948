//! When a checkpoint is due, and its sections: all state that a start would otherwise replay from
//! the journal.

use super::partitions::Partitions;
use crate::context::Stage;
use bytes::Bytes;
use sordini_btree::BTreeSet;
use sordini_log::checkpoint::{Chunk, ChunkCache};
use sordini_log::format::section;
use sordini_log::storage::Urgency;
use sordini_log::{LogId, Room, Section, Storage};

/// The request for the next checkpoint, and what the last one has encoded of the partitions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Checkpoints {
    is_requested: bool,
    encoded: ChunkCache,
    /// The partitions that had changed before the last checkpoint.
    changed: BTreeSet<LogId>,
}

impl Checkpoints {
    /// Asks for a checkpoint at the end of this turn.
    pub fn request_if(&mut self, is_needed: bool) {
        self.is_requested |= is_needed;
    }

    /// Asks for a checkpoint soon. Before recovery is over there is nothing to save.
    pub fn request(&mut self, stage: Stage) {
        self.request_if(stage == Stage::Serving);
    }

    /// Whether no checkpoint is due. A full disk needs none, since the journal has everything.
    pub(super) fn is_saved(&self, storage: &Storage) -> bool {
        let is_saving = self.is_requested || storage.is_checkpointing();
        !is_saving || storage.room() == Room::ReadOnly
    }

    /// Takes the request, if a checkpoint can begin now. Otherwise hurries the one in its way.
    pub(super) fn take_due(&mut self, storage: &mut Storage) -> bool {
        if self.is_requested {
            storage.hurry_checkpoint(Urgency::Awaited);
        }
        let is_due = self.is_requested && !storage.is_checkpointing();
        self.is_requested &= !is_due;
        is_due
    }

    /// Adds the sections of all partitions. Only those that have changed are encoded again.
    pub(super) fn encode(&mut self, partitions: &mut Partitions, chunks: &mut Vec<Chunk>) {
        let partitions = partitions.tracked();
        self.changed = partitions.take_dirty();
        chunks.extend(self.encoded.refresh(partitions, &self.changed, |partition, out| {
            let mut bytes = Vec::new();
            partition.save(&mut bytes);
            Section::new(section::PARTITION, Some(partition.log), Bytes::from(bytes)).encode(out);
        }));
    }

    /// The partitions that have changed since the checkpoint before the last one began.
    pub(super) fn recently_changed(&self, partitions: &Partitions) -> Vec<LogId> {
        let changed = self.changed.union(partitions.dirty()).copied();
        changed.filter(|log| partitions.contains_key(log)).collect()
    }
}
