//! What the metadata know of the object store: who owns it, and each partition's manifest.
//!
//! An object counts only once a manifest lists it. A proposal names the metadata that its leader
//! had seen, and is void if the manifest has changed since. That fences deposed leaders without
//! conditional writes, and tells for good which unlisted objects are garbage.

mod codec;
mod custody;
mod cut;
mod heartbeat;
mod keys;
pub mod offline;
mod stale;
#[cfg(test)]
mod tests;

pub(super) use codec::{put_manifest, put_owner, put_update};
pub use custody::{ChunkId, CustodyChange, Fate};
pub use cut::{CUT_PREFIX, CutEntry, CutHeader, CutId, KeptCuts, POINT_PREFIX, Position};
pub use heartbeat::Heartbeat;
pub use keys::{CHUNK_PREFIX, OWNER_PREFIX, claim_number, partition_prefix};
pub use stale::{Rollback, Stale, StaleCause};

use super::{Metadata, MetadataRecord, PartitionId, RecordError};
use sordini_btree::BTreeMap;
use sordini_log::Offset;
use sordini_mutant::mutant;
use sordini_raft::EpochHistory;

/// A cluster's claim on its prefix of the bucket, in the metadata and in the object `owner/NUMBER`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Owner {
    /// Random. The cluster ID would not do, because it can be configured.
    pub cluster: u64,
    /// The highest number owns the prefix; a restore takes the next. 0 before the first claim.
    pub number: u64,
    /// It tells two buckets apart that nodes of one cluster have claimed.
    pub bucket: u64,
}

/// What makes the key of a chunk unique within its partition. Keys are never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChunkName {
    /// Its first offset. Its first batch begins earlier if the log started inside that batch.
    pub base: Offset,
    /// [`Owner::number`] of its uploader.
    pub owner: u64,
    /// The end of the uploader's metadata when the upload began.
    pub seen: Offset,
    /// Random.
    pub attempt: u64,
}

/// An object with whole batches, followed by a footer ([`crate::chunk`]), or a gap.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Chunk {
    /// Its name.
    pub name: ChunkName,
    /// The offset after its last record.
    pub next: Offset,
    /// The size of its batches, and so the position of its footer.
    pub bytes: u64,
    /// The size of its footer.
    pub footer_bytes: u32,
    /// The CRC-32 of its footer, which has those of all other bytes.
    pub footer_crc: u32,
    /// Its largest timestamp; negative if no record has one.
    pub max_timestamp: i64,
    /// No record was appended later than this, ms.
    pub appended_ms: i64,
}

/// A transaction with records in a manifest's chunks, whose marker comes after them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingMarker {
    /// Its producer.
    pub producer_id: i64,
    /// The epoch of its last batch.
    pub producer_epoch: i16,
    /// Its outcome, which was committed before the upload.
    pub is_aborted: bool,
    /// Whether it has no outcome yet, because the log has lost its end. That needs feature level 4.
    pub is_open: bool,
}

/// The remote part of a partition. The chunks cover `start..end`, each offset once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    /// The epoch of the only leader that may change it.
    pub epoch: u32,
    /// The offset of the metadata record that last changed `epoch`, `end` or the replica set.
    pub changed_at: Offset,
    /// The log start offset.
    pub start: Offset,
    /// The next offset to upload.
    pub end: Offset,
    /// The leader epochs of those offsets.
    pub epochs: EpochHistory,
    /// Oldest first.
    pub chunks: Vec<Chunk>,
    /// The markers that are only on the disks. A log that loses them writes them again.
    pub markers: Vec<PendingMarker>,
}

/// A leader's change to a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Update {
    /// The partition.
    pub place: PartitionId,
    /// The leader's epoch.
    pub epoch: u32,
    /// The end of the metadata on which the change is based.
    pub seen: Offset,
    /// The change.
    pub change: Change,
}

/// The kinds of [`Update`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Change {
    /// The leader takes the manifest over. A new one begins at `end`. An existing one is truncated
    /// there, which removes something only if the log has lost committed records.
    Claim { end: Offset },
    /// A chunk was uploaded. `epochs` are the leader epochs of its offsets.
    Add { chunk: Chunk, epochs: EpochHistory, markers: Vec<PendingMarker> },
    /// Retention or DeleteRecords raises the log start offset.
    Start { start: Offset },
    /// Tiering was turned off: all chunks go, and the log starts at its local start.
    Clear { start: Offset },
    /// A merged or repaired chunk, or a gap, takes the place of the chunks with its offsets.
    Replace { chunk: Chunk },
    /// The transactions within which a truncated manifest ends, or their outcomes.
    Markers { markers: Vec<PendingMarker> },
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Remote {
    pub owner: Option<Owner>,
    pub cuts: KeptCuts,
    /// Kept until the topic is deleted, also if tiering is turned off.
    pub manifests: BTreeMap<PartitionId, Manifest>,
    /// Chunks that have left a manifest, until they are deleted. Empty below feature level 4.
    pub dropped: BTreeMap<ChunkId, Fate>,
}

impl Remote {
    pub fn is_empty(&self) -> bool {
        self.owner.is_none()
            && self.manifests.is_empty()
            && self.dropped.is_empty()
            && self.cuts == KeptCuts::default()
    }
}

impl ChunkName {
    /// The name of a gap that keeps this chunk in the store, because it was lost and may return.
    /// A gap with the chunk's own `attempt` releases it.
    pub(crate) fn keeping_gap(self, base: Offset) -> ChunkName {
        ChunkName { base, attempt: !self.attempt, ..self }
    }
}

impl Chunk {
    /// Whether it has no object, because an operator has given up its records. Readers pass over
    /// its offsets.
    pub fn is_gap(&self) -> bool {
        self.bytes == 0 && self.footer_bytes == 0
    }

    /// The gap that replaces it. It expires when the chunk would have.
    pub fn gap(&self) -> Chunk {
        Chunk { bytes: 0, footer_bytes: 0, footer_crc: 0, ..*self }
    }
}

impl Manifest {
    /// The chunks that have an object.
    pub fn objects(&self) -> impl Iterator<Item = &Chunk> {
        self.chunks.iter().filter(|chunk| !chunk.is_gap())
    }

    /// Those that have none.
    pub fn gaps(&self) -> impl Iterator<Item = &Chunk> {
        self.chunks.iter().filter(|chunk| chunk.is_gap())
    }

    /// The chunk with this name, if it is listed and has an object.
    pub fn object(&self, name: ChunkName) -> Option<&Chunk> {
        self.chunks_from(name.base).first().filter(|chunk| chunk.name == name && !chunk.is_gap())
    }

    /// Turns the chunk that begins at `base`, if any, into a gap. That needs feature level 4.
    pub fn skip(&mut self, base: Offset) {
        if let Ok(at) = self.chunks.binary_search_by_key(&base, |chunk| chunk.name.base) {
            self.chunks[at] = self.chunks[at].gap();
        }
    }

    /// The chunks from the one that has `offset` on.
    pub fn chunks_from(&self, offset: Offset) -> &[Chunk] {
        &self.chunks[self.chunks.partition_point(|chunk| chunk.next <= offset)..]
    }

    /// The size of all batches.
    pub fn bytes(&self) -> u64 {
        self.chunks.iter().map(|chunk| chunk.bytes).sum()
    }

    fn accepts(&self, Update { epoch, seen, change, .. }: &Update) -> bool {
        let (is_leader, is_current) = (*epoch == self.epoch, *seen > self.changed_at);
        match change {
            Change::Claim { .. } => *epoch >= self.epoch && is_current,
            Change::Add { chunk, .. } => {
                let continues = chunk.name.base == self.end;
                mutant!(O02, is_leader && is_current && continues, true) && chunk.next > self.end
            }
            Change::Start { start } => {
                is_leader && *start > self.start && (is_current || *start <= self.end)
            }
            Change::Clear { start } => is_leader && is_current && *start >= self.start,
            Change::Markers { .. } => is_leader && is_current,
            Change::Replace { chunk } => {
                // It is accepted even if its records have expired, which makes its object garbage.
                let ends = self.chunks.binary_search_by_key(&chunk.next, |old| old.next).is_ok();
                let fits = chunk.name.base < chunk.next && (ends || chunk.next <= self.start);
                is_leader && is_current && fits
            }
        }
    }

    fn apply(&mut self, at: Offset, update: &Update) {
        match &update.change {
            Change::Claim { end } => {
                self.epoch = update.epoch;
                self.truncate(*end);
            }
            Change::Add { chunk, epochs, markers } => {
                self.markers.clone_from(markers);
                extend_epochs(&mut self.epochs, epochs, self.end);
                self.end = chunk.next;
                self.chunks.push(*chunk);
            }
            Change::Start { start } if *start <= self.end => {
                self.start = *start;
                self.epochs.trim(start.0.saturating_sub(1));
                self.chunks.drain(..self.chunks.partition_point(|chunk| chunk.next <= *start));
                return; // an upload in flight still continues the manifest
            }
            Change::Start { start } | Change::Clear { start } => self.restart(*start),
            Change::Replace { chunk } if chunk.next <= self.start => {}
            Change::Replace { chunk } => self.replace(*chunk),
            Change::Markers { markers } => self.markers.clone_from(markers),
        }
        self.changed_at = at;
    }

    /// A chunk within which the new one begins keeps its earlier offsets.
    fn replace(&mut self, new: Chunk) {
        let base = new.name.base;
        let kept = self.chunks.partition_point(|old| old.name.base.max(self.start) < base);
        let end = self.chunks.partition_point(|old| old.next <= new.next);
        self.chunks.splice(kept..end, [new]);
        if let Some(before) = self.chunks[..kept].last_mut() {
            before.next = base;
        }
    }

    fn restart(&mut self, start: Offset) {
        *self = Manifest { epoch: self.epoch, start, end: start, ..Manifest::default() };
    }

    /// Drops the offsets from `end` on. The last chunk may then have more than it is listed with.
    pub fn truncate(&mut self, end: Offset) {
        if end <= self.start {
            self.restart(end);
        } else if end < self.end {
            self.end = end;
            self.epochs.truncate(end.0);
            self.markers.clear();
            self.chunks.retain(|chunk| chunk.name.base < end);
            self.chunks.last_mut().expect("the chunks cover the start").next = end;
        }
    }
}

/// Appends the epochs of `later` that `history` lacks. None of them begins before `from`.
pub(crate) fn extend_epochs(history: &mut EpochHistory, later: &EpochHistory, from: Offset) {
    for &(epoch, start) in later.entries() {
        let last = history.entries().last().copied();
        if last.is_none_or(|(known, _)| known < epoch) {
            history.begin(epoch, start.max(from.0).max(last.map_or(0, |(_, at)| at)));
        }
    }
}

impl Metadata {
    /// The cluster's claim on the object store, once a node has tiering enabled.
    pub fn store_owner(&self) -> Option<Owner> {
        self.remote.owner
    }

    /// The cuts whose objects must stay in the store.
    pub fn kept_cuts(&self) -> &KeptCuts {
        &self.remote.cuts
    }

    /// The manifest of a partition that is or was tiered.
    pub fn manifest(&self, place: PartitionId) -> Option<&Manifest> {
        self.remote.manifests.get(&place)
    }

    /// All manifests.
    pub fn manifests(&self) -> impl Iterator<Item = (PartitionId, &Manifest)> {
        self.remote.manifests.iter().map(|(place, manifest)| (*place, manifest))
    }

    /// Those from this partition on.
    pub(crate) fn manifests_from(
        &self,
        first: PartitionId,
    ) -> impl Iterator<Item = (PartitionId, &Manifest)> {
        self.remote.manifests.range(first..).map(|(place, manifest)| (*place, manifest))
    }

    /// Whether an update can be applied. It may be a duplicate, late, or from a deposed leader.
    pub fn accepts(&self, update: &Update) -> bool {
        match self.manifest(update.place) {
            Some(manifest) => manifest.accepts(update),
            None => {
                matches!(update.change, Change::Claim { .. })
                    && self.partition_at(update.place).is_some()
            }
        }
    }

    /// Whether no manifest lists a chunk, and none ever will. Outdated metadata err towards false.
    pub fn is_garbage(&self, place: PartitionId, name: ChunkName) -> bool {
        let manifest = self.manifest(place);
        if manifest.and_then(|manifest| manifest.object(name)).is_some()
            && mutant!(O04, true, manifest.is_some_and(|m| m.start <= name.base))
        {
            return false;
        }
        let owner = self.store_owner().unwrap_or_default().number;
        let settled = manifest.map_or(self.end, |manifest| manifest.changed_at);
        name.owner < owner || name.owner == owner && name.seen <= settled
    }

    /// Adds the manifests that a record is about to change, and whether that may leave garbage.
    pub(crate) fn note_manifests(
        &self,
        record: &MetadataRecord,
        out: &mut Vec<(PartitionId, bool)>,
    ) {
        let places = match record {
            MetadataRecord::ManifestUpdated { update } => {
                return out.push((update.place, !matches!(update.change, Change::Add { .. })));
            }
            MetadataRecord::Custody { change } => {
                return out.extend(change.place().map(|place| (place, false)));
            }
            MetadataRecord::MembersChanged { topic, partition, .. } => {
                (*topic, *partition)..=(*topic, *partition)
            }
            MetadataRecord::TopicDeleted { topic } => (*topic, 0)..=(*topic, i32::MAX),
            _ => return,
        };
        out.extend(self.remote.manifests.range(places).map(|(place, _)| (*place, true)));
    }

    /// A new replica set voids the proposals in flight: after an unclean election, their leader's
    /// records may not be those of the log.
    pub(super) fn fence_manifest(&mut self, at: Offset, place: PartitionId) {
        if let Some(manifest) = self.remote.manifests.get_mut(&place) {
            manifest.changed_at = at;
        }
    }

    pub(super) fn update_manifest(
        &mut self,
        at: Offset,
        update: &Update,
    ) -> Result<(), RecordError> {
        if !self.accepts(update) {
            return Err(RecordError::Contradiction(format!(
                "{update:?} does not fit the manifest"
            )));
        }
        let manifest = self.remote.manifests.entry(update.place).or_insert_with(|| {
            let Change::Claim { end } = update.change else { unreachable!("it was accepted") };
            Manifest { start: end, end, ..Manifest::default() }
        });
        manifest.apply(at, update);
        Ok(())
    }
}
