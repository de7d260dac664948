//! The chunks that have left a manifest and whose names do not tell what becomes of them, and the
//! records with which the controller moves the cluster to another store.

use super::{Change, Chunk, ChunkName, KeptCuts, Manifest, Owner, Update, put_owner};
use crate::metadata::records::Reader;
use crate::metadata::{FeatureLevel, Metadata, PartitionId, RecordError, TopicId};
use bytes::{BufMut, BytesMut};
use sordini_log::Offset;
use std::ops::Bound::{Excluded, Unbounded};

const MOVED: u8 = 0;
const LOST: u8 = 1;
const DELETED: u8 = 2;

/// A chunk of a partition.
pub type ChunkId = (PartitionId, ChunkName);

/// What becomes of a chunk that has left its manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fate {
    /// It was inherited from another claim, and this cluster has released it.
    Released,
    /// Its log has lost these records, so it stays until an operator deletes it.
    Spared,
}

/// A decision of the controller about the store.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[allow(missing_docs)] // a variant says what its fields are
pub enum CustodyChange {
    /// The cluster takes a new claim. Its recovery points and the uploads in flight are void.
    Moved { owner: Owner },
    /// The new store lacks the chunks of `from..to`. The leader has the records from `resume` on.
    Lost { place: PartitionId, from: Offset, to: Offset, resume: Offset },
    /// These released or spared chunks were deleted.
    Deleted { chunks: Vec<ChunkId> },
}

impl Manifest {
    /// The chunks become gaps, which the leader fills as far as it has the records, or a later start.
    ///
    /// The end goes back only if no chunk remains. A later leader's disk may begin after `resume`,
    /// and a local start beyond the end deletes all chunks.
    fn lose(&mut self, from: Offset, to: Offset, resume: Offset) {
        let from = from.max(self.start);
        let is_lost = |chunk: &Chunk| from < chunk.next && chunk.next <= to;
        if resume < to && self.objects().all(is_lost) {
            self.truncate(from.max(resume));
        }
        for chunk in self.chunks.iter_mut().filter(|chunk| is_lost(chunk)) {
            *chunk = chunk.gap();
        }
        let start = to.min(resume).min(self.end);
        if from == self.start && from < start {
            self.start = start;
            self.epochs.trim(start.0 - 1);
            self.chunks.drain(..self.chunks.partition_point(|chunk| chunk.next <= start));
        }
    }
}

impl Metadata {
    /// What becomes of a chunk that has left its manifest, if its name does not tell.
    pub fn fate(&self, place: PartitionId, name: ChunkName) -> Option<Fate> {
        self.remote.dropped.get(&(place, name)).copied()
    }

    /// Whether a chunk that has left its manifest stays until an operator deletes it.
    pub fn is_spared(&self, place: PartitionId, name: ChunkName) -> bool {
        self.fate(place, name) == Some(Fate::Spared)
    }

    /// The chunks that have a [`Fate`], from the one after `after` on.
    pub fn dropped_chunks(&self, after: Option<ChunkId>) -> impl Iterator<Item = ChunkId> {
        self.remote.dropped.range((after.map_or(Unbounded, Excluded), Unbounded)).map(|(id, _)| *id)
    }

    /// Whether a change can be applied. It may be a duplicate.
    pub fn accepts_custody(&self, change: &CustodyChange) -> bool {
        let own = self.store_owner().unwrap_or_default();
        match change {
            CustodyChange::Moved { owner } => {
                owner.cluster == own.cluster && owner.number > own.number
            }
            CustodyChange::Lost { place, from, to, .. } => {
                let chunks = self.manifest(*place).map_or(&[][..], |one| one.chunks_from(*from));
                let mut chunks = chunks.iter().take_while(|chunk| chunk.name.base < *to);
                chunks.any(|chunk| !chunk.is_gap() && chunk.name.owner < own.number)
            }
            CustodyChange::Deleted { chunks } => {
                chunks.iter().any(|id| self.remote.dropped.contains_key(id))
            }
        }
    }

    pub(in crate::metadata) fn apply_custody(
        &mut self,
        at: Offset,
        change: &CustodyChange,
    ) -> Result<(), RecordError> {
        if !self.accepts_custody(change) {
            return Err(RecordError::Contradiction(format!("{change:?} does not fit the store")));
        }
        let remote = &mut self.remote;
        match change {
            CustodyChange::Moved { owner } => {
                remote.owner = Some(*owner);
                remote.cuts = KeptCuts { cuts: Vec::new(), seen: at };
                remote.manifests.values_mut().for_each(|manifest| manifest.changed_at = at);
            }
            // It releases nothing: a chunk that turns up later is left over.
            CustodyChange::Lost { place, from, to, resume } => {
                let manifest = remote.manifests.get_mut(place).expect("it was accepted");
                manifest.lose(*from, *to, *resume);
                manifest.changed_at = at;
            }
            CustodyChange::Deleted { chunks } => {
                chunks.iter().for_each(|id| _ = remote.dropped.remove(id));
            }
        }
        Ok(())
    }

    /// Applies a leader's update, and remembers the chunks that it drops.
    pub(in crate::metadata) fn apply_update(
        &mut self,
        at: Offset,
        update: &Update,
    ) -> Result<(), RecordError> {
        let (from, fate) = match update.change {
            Change::Add { .. } => return self.update_manifest(at, update),
            Change::Claim { end } => (end, Fate::Spared),
            _ => (Offset(0), Fate::Released),
        };
        let (place, mut names) = (update.place, self.to_remember(update.place, from, fate));
        let spares_skips = self.feature_level >= FeatureLevel::SPARED_SKIPS;
        let skipped = self.skipped_as_lost(update).filter(|_| spares_skips);
        self.update_manifest(at, update)?;
        names.retain(|name| self.remote.manifests[&place].object(*name).is_none());
        // A skip replaces its chunk piece by piece, and the last one may be a remnant.
        names.retain(|name| !(spares_skips && self.is_spared(place, *name)));
        self.remote.dropped.extend(names.into_iter().map(|name| ((place, name), fate)));
        self.remote.dropped.extend(skipped.map(|name| ((place, name), Fate::Spared)));
        Ok(())
    }

    /// The lost chunk of which an update turns a part into a gap.
    fn skipped_as_lost(&self, update: &Update) -> Option<ChunkName> {
        let Change::Replace { chunk: gap } = update.change else { return None };
        let old = self.manifest(update.place)?.chunks_from(gap.name.base).iter();
        let old = old.take_while(|old| old.next <= gap.next).last()?;
        let is_kept = old.name.keeping_gap(gap.name.base) == gap.name;
        (gap.is_gap() && !old.is_gap() && is_kept).then_some(old.name)
    }

    /// A deleted topic releases all its chunks.
    pub(in crate::metadata) fn drop_manifests(&mut self, topic: TopicId, partitions: usize) {
        for place in (0..partitions as i32).map(|index| (topic, index)) {
            let names = self.to_remember(place, Offset(0), Fate::Released);
            self.remote.dropped.extend(names.into_iter().map(|n| ((place, n), Fate::Released)));
            self.remote.manifests.remove(&place);
        }
        let all = self.remote.dropped.range_mut(((topic, 0), ChunkName::default())..);
        let own = all.take_while(|((place, _), _)| place.0 == topic);
        own.for_each(|(_, fate)| *fate = Fate::Released);
    }

    /// The chunks from an offset on that need an entry if they meet this fate.
    fn to_remember(&self, place: PartitionId, from: Offset, fate: Fate) -> Vec<ChunkName> {
        let manifest = self.manifest(place).filter(|_| self.feature_level >= FeatureLevel::CUSTODY);
        let chunks = manifest.map_or(&[][..], |manifest| manifest.chunks_from(from));
        let owner = self.store_owner().unwrap_or_default();
        let names = chunks.iter().filter(|chunk| !chunk.is_gap()).map(|chunk| chunk.name);
        names.filter(|name| fate == Fate::Spared || !owner.has_written(*name)).collect()
    }

    /// Appends what version 5 of the checkpoint's section adds, if there is any.
    pub(in crate::metadata) fn put_dropped(&self, out: &mut BytesMut) {
        if !self.remote.dropped.is_empty() {
            out.put_u32(self.remote.dropped.len() as u32);
        }
        for (id, fate) in &self.remote.dropped {
            put_chunk_id(out, id);
            out.put_u8(u8::from(*fate == Fate::Spared));
        }
    }

    pub(in crate::metadata) fn load_dropped(
        &mut self,
        r: &mut Reader<'_>,
    ) -> Result<(), RecordError> {
        for _ in 0..r.u32("number of dropped chunks")? {
            let (id, is_spared) = (chunk_id(r)?, r.u8("fate of a chunk")? != 0);
            self.remote.dropped.insert(id, if is_spared { Fate::Spared } else { Fate::Released });
        }
        Ok(())
    }
}

impl CustodyChange {
    /// The partition whose chunks it changes.
    pub fn place(&self) -> Option<PartitionId> {
        match self {
            CustodyChange::Lost { place, .. } => Some(*place),
            _ => None,
        }
    }

    pub(in crate::metadata) fn put(&self, out: &mut BytesMut) {
        match self {
            CustodyChange::Moved { owner } => {
                out.put_u8(MOVED);
                put_owner(out, *owner);
            }
            CustodyChange::Lost { place, from, to, resume } => {
                out.put_u8(LOST);
                put_at(out, *place, &[from.0, to.0, resume.0]);
            }
            CustodyChange::Deleted { chunks } => {
                out.put_u8(DELETED);
                out.put_u32(chunks.len() as u32);
                chunks.iter().for_each(|id| put_chunk_id(out, id));
            }
        }
    }

    pub(in crate::metadata) fn read(r: &mut Reader<'_>) -> Result<CustodyChange, RecordError> {
        Ok(match r.u8("kind of change")? {
            MOVED => CustodyChange::Moved { owner: r.owner()? },
            LOST => {
                let place = (r.topic()?, r.i32("partition")?);
                let mut next = || r.u64("offset").map(Offset);
                CustodyChange::Lost { place, from: next()?, to: next()?, resume: next()? }
            }
            DELETED => {
                let chunks = (0..r.u32("number of chunks")?).map(|_| chunk_id(r));
                CustodyChange::Deleted { chunks: chunks.collect::<Result<_, _>>()? }
            }
            _ => return Err(r.damaged("kind of change")),
        })
    }
}

fn put_at(out: &mut BytesMut, (topic, index): PartitionId, numbers: &[u64]) {
    out.put_slice(&topic.0);
    out.put_i32(index);
    numbers.iter().for_each(|number| out.put_u64(*number));
}

fn put_chunk_id(out: &mut BytesMut, (place, name): &ChunkId) {
    put_at(out, *place, &[name.base.0, name.owner, name.seen.0, name.attempt]);
}

fn chunk_id(r: &mut Reader<'_>) -> Result<ChunkId, RecordError> {
    let place = (r.topic()?, r.i32("partition")?);
    let mut next = || r.u64("name of a chunk");
    let (base, owner, seen) = (Offset(next()?), next()?, Offset(next()?));
    Ok((place, ChunkName { base, owner, seen, attempt: next()? }))
}

#[cfg(test)]
mod tests {
    use super::super::tests::{OWNER, PLACE, change, commit, upload, with_chunks};
    use super::*;
    use crate::metadata::MetadataRecord;

    const MOVE: CustodyChange = CustodyChange::Moved { owner: Owner { number: 2, ..OWNER } };

    fn decide(metadata: &mut Metadata, change: CustodyChange) -> bool {
        commit(metadata, change.into())
    }

    fn at_level_4(count: usize) -> (Metadata, Vec<ChunkName>) {
        let (mut metadata, names) = with_chunks(count);
        let level = FeatureLevel::CUSTODY;
        assert!(commit(&mut metadata, MetadataRecord::FeatureLevelRaised { level }));
        (metadata, names)
    }

    #[test]
    fn dropped_chunks_are_remembered_until_they_are_deleted() {
        let (mut metadata, names) = at_level_4(4);
        let fates = |m: &Metadata| Vec::from_iter(names.iter().map(|name| m.fate(PLACE, *name)));
        let (released, spared) = (Some(Fate::Released), Some(Fate::Spared));
        assert!(change(&mut metadata, 1, Change::Start { start: Offset(10) }));
        assert!(change(&mut metadata, 2, Change::Claim { end: Offset(30) }));
        assert_eq!(fates(&metadata), [None, None, None, spared]);
        assert!(decide(&mut metadata, MOVE));
        assert!(change(&mut metadata, 2, Change::Start { start: Offset(25) }));
        assert_eq!(fates(&metadata), [None, released, None, spared]);
        assert!(commit(&mut metadata, MetadataRecord::TopicDeleted { topic: PLACE.0 }));
        assert_eq!(fates(&metadata), [None, released, released, released]);
        let deleted = CustodyChange::Deleted { chunks: metadata.dropped_chunks(None).collect() };
        assert!(decide(&mut metadata, deleted.clone()) && !decide(&mut metadata, deleted));
        assert_eq!(metadata.version(), 4);
    }

    #[test]
    fn level_5_spares_a_chunk_that_is_skipped_as_lost() {
        let (released, spared) = (Some(Fate::Released), Some(Fate::Spared));
        for (level, is_inherited, fates) in [
            (4, false, [None, None]),
            (4, true, [released, released]),
            (5, false, [spared, None]),
            (5, true, [spared, released]),
        ] {
            let (mut metadata, names) = at_level_4(3);
            let raise = MetadataRecord::FeatureLevelRaised { level: FeatureLevel::SPARED_SKIPS };
            assert!(level == 4 || commit(&mut metadata, raise));
            assert!(!is_inherited || decide(&mut metadata, MOVE));
            let [lost, forced] = [0, 1].map(|at| metadata.manifest(PLACE).unwrap().chunks[at]);
            let gap = Chunk { name: lost.name.keeping_gap(Offset(5)), ..lost.gap() };
            let name = ChunkName { attempt: 1, ..lost.name };
            for chunk in [gap, Chunk { name, next: Offset(5), ..lost }, forced.gap()] {
                assert!(change(&mut metadata, 1, Change::Replace { chunk }));
            }
            assert!(change(&mut metadata, 1, Change::Start { start: Offset(20) }));
            assert_eq!([0, 1].map(|at| metadata.fate(PLACE, names[at])), fates, "level {level}");
        }
    }

    #[test]
    fn level_3_stores_nothing_new() {
        let (mut metadata, _) = with_chunks(2);
        assert!(change(&mut metadata, 2, Change::Claim { end: Offset(10) }));
        assert!(!decide(&mut metadata, MOVE));
        assert_eq!(metadata.version(), 4);
    }

    #[test]
    fn a_move_voids_an_upload_to_the_old_store() {
        let (mut metadata, _) = at_level_4(1);
        let (_, add) = upload(&metadata);
        assert!(decide(&mut metadata, MOVE) && !commit(&mut metadata, add));
    }

    #[test]
    fn a_move_keeps_what_the_store_or_the_leader_has() {
        // The lost range and the leader's start; the manifest's range, and where its gaps begin.
        for (lost, left, gaps) in [
            ([0, 40, 0], [0, 0], &[][..]),
            ([0, 40, 25], [25, 25], &[]),
            ([0, 40, 40], [40, 40], &[]),
            ([0, 20, 40], [20, 40], &[]),
            ([10, 30, 40], [0, 40], &[10, 20]),
            ([10, 30, 20], [0, 40], &[10, 20]),
            ([20, 40, 10], [0, 40], &[20, 30]),
            ([0, 20, 15], [15, 40], &[10]),
            ([0, 20, 0], [0, 40], &[0, 10]),
        ] {
            let (mut metadata, [from, to, resume]) = (at_level_4(4).0, lost.map(Offset));
            let lose = CustodyChange::Lost { place: PLACE, from, to, resume };
            assert!(!decide(&mut metadata, lose.clone()), "it needs a new claim");
            assert!(decide(&mut metadata, MOVE) && decide(&mut metadata, lose.clone()));
            assert!(!decide(&mut metadata, lose), "a duplicate");
            let manifest = metadata.manifest(PLACE).unwrap();
            assert_eq!([manifest.start.0, manifest.end.0], left, "{lost:?}");
            assert_eq!(Vec::from_iter(manifest.gaps().map(|gap| gap.name.base.0)), gaps);
            assert_eq!(metadata.dropped_chunks(None).count(), 0);
        }
    }
}
