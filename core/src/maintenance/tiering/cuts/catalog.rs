//! The indexes of the kept cuts. A new controller reads them back from the store, in slices.

use super::Index;
use super::writer::SLICE_BYTES;
use crate::context::Context;
use crate::maintenance::tiering::Warning;
use crate::metadata::Metadata;
use crate::metadata::remote::{ChunkId, CutEntry, CutHeader, CutId};
use crate::replicas::Replicas;
use crate::replicas::remote::{CutTask, Purpose};
use crate::seam::store::{StoreErrorKind, StoreOk, StoreRequest, StoreResult};
use bytes::{Buf, BytesMut};
use sordini_btree::BTreeMap;
use sordini_log::{Epoch, Offset};
use std::collections::VecDeque;

/// A cut that was missing or corrupt so often is not read again.
const STRIKES_MAX: u8 = 3;
/// The ends of tails are remembered for so many dropped cuts.
const DROPPED_MAX: usize = 4;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Catalog {
    strikes: BTreeMap<CutId, u8>,
    indexes: BTreeMap<CutId, Index>,
    /// Where the tails of the last dropped cuts end, which their keys do not tell.
    dropped: VecDeque<BTreeMap<ChunkId, Offset>>,
    loading: Option<Loading>,
    warning: Warning,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Loading {
    pub header: CutHeader,
    /// The size and CRC of what was read.
    pub read: (u64, u32),
    /// The beginning of the next entry.
    pub rest: BytesMut,
    pub index: Index,
}

impl Catalog {
    pub fn get(&self, id: CutId) -> Option<&Index> {
        self.indexes.get(&id)
    }

    /// The index of the newest kept cut.
    pub fn newest(&self, metadata: &Metadata) -> Option<&Index> {
        self.get(metadata.kept_cuts().cuts.last()?.id)
    }

    /// The newest kept cut that is not lost for good. Its index may not be read yet.
    pub fn base(&self, metadata: &Metadata) -> Option<CutHeader> {
        metadata.kept_cuts().cuts.iter().rfind(|cut| !self.is_lost(cut.id)).copied()
    }

    /// The end of a tail that a recently dropped cut has named.
    pub fn end_of_dropped(&self, tail: ChunkId) -> Option<Offset> {
        self.dropped.iter().find_map(|ends| ends.get(&tail)).copied()
    }

    fn is_lost(&self, id: CutId) -> bool {
        self.strikes.get(&id) >= Some(&STRIKES_MAX)
    }

    pub fn is_loading(&self) -> bool {
        self.loading.is_some()
    }

    /// Adds an index, and drops those of cuts that are not kept.
    pub fn insert(&mut self, metadata: &Metadata, id: CutId, index: Index) {
        self.indexes.insert(id, index);
        let is_kept = |id: &CutId| metadata.kept_cuts().cuts.iter().any(|cut| cut.id == *id);
        for (_, index) in self.indexes.iter().filter(|(id, _)| !is_kept(id)) {
            let ends = index.iter().flat_map(|(place, entry)| {
                entry.tail.iter().map(|chunk| ((*place, chunk.name), chunk.next))
            });
            self.dropped.push_front(ends.collect());
        }
        self.dropped.truncate(DROPPED_MAX);
        self.indexes.retain(|id, _| is_kept(id));
        self.strikes.retain(|id, _| is_kept(id));
    }

    /// Begins to read the newest index that is missing.
    pub fn load(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>, epoch: Epoch) {
        let mut kept = replicas.metadata.kept_cuts().cuts.iter();
        if self.loading.is_none()
            && let Some(&header) =
                kept.rfind(|cut| !self.indexes.contains_key(&cut.id) && !self.is_lost(cut.id))
        {
            self.proceed(replicas, cx, epoch, Loading { header, ..Loading::default() });
        }
    }

    pub fn on_store(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        epoch: Epoch,
        result: StoreResult,
    ) {
        let Some(mut loading) = self.loading.take() else { return };
        match result {
            Ok(StoreOk::Bytes(bytes)) if loading.take(&bytes) => {
                self.proceed(replicas, cx, epoch, loading)
            }
            Ok(_) => self.strike(cx, &loading, "it is corrupt"),
            Err(error) if error.kind == StoreErrorKind::NotFound => {
                self.strike(cx, &loading, &error.detail)
            }
            Err(error) => self.fail(cx, &loading, &error.detail),
        }
    }

    fn proceed(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        epoch: Epoch,
        loading: Loading,
    ) {
        let Loading { header, read, .. } = loading;
        if read.0 < header.index.0 {
            let len = (header.index.0 - read.0).min(SLICE_BYTES as u64);
            let get =
                StoreRequest::Get { key: header.id.key(), at: CutHeader::BYTES + read.0, len };
            replicas.store_tasks.submit(get, Purpose::Cut(CutTask::Index(epoch)));
            self.loading = Some(loading);
        } else if read == header.index {
            self.insert(&replicas.metadata, header.id, loading.index);
            self.load(replicas, cx, epoch);
        } else {
            self.strike(cx, &loading, "it is corrupt");
        }
    }

    fn strike(&mut self, cx: &mut Context<'_, '_>, loading: &Loading, why: &str) {
        *self.strikes.entry(loading.header.id).or_default() += 1;
        self.fail(cx, loading, why);
    }

    fn fail(&mut self, cx: &mut Context<'_, '_>, loading: &Loading, why: &str) {
        let what = format!(
            "expired objects stay until the recovery point {} is read or replaced: {why}",
            loading.header.id.key()
        );
        self.warning.report(cx.turn, &what);
    }
}

impl Loading {
    /// Decodes the entries that these bytes complete. False if they are corrupt.
    pub fn take(&mut self, bytes: &[u8]) -> bool {
        let mut hasher = crc32fast::Hasher::new_with_initial(self.read.1);
        hasher.update(bytes);
        self.read = (self.read.0 + bytes.len() as u64, hasher.finalize());
        self.rest.extend_from_slice(bytes);
        while let Ok(len) = (&self.rest[..]).try_get_u32().map(|len| 4 + len as usize)
            && len <= self.rest.len()
        {
            let Ok((place, entry)) = CutEntry::take(&mut self.rest.split_to(len).freeze()) else {
                return false;
            };
            self.index.insert(place, entry);
        }
        !bytes.is_empty()
    }
}
