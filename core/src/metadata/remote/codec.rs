//! Manifests and their updates, in metadata records and in the checkpoint.

use super::{Change, Chunk, ChunkName, Manifest, Owner, PendingMarker, Remote, Update};
use crate::metadata::records::Reader;
use crate::metadata::{PartitionId, RecordError};
use bytes::{BufMut, BytesMut};
use sordini_log::Offset;
use sordini_raft::EpochHistory;

const CLAIM: u8 = 0;
const ADD: u8 = 1;
const START: u8 = 2;
const CLEAR: u8 = 3;
const REPLACE: u8 = 14;
const MARKERS: u8 = 15;
/// The outcome of a marker that has none, after 0 for a commit and 1 for an abort.
const OPEN: u8 = 2;

pub fn put_owner(out: &mut BytesMut, owner: Owner) {
    [owner.cluster, owner.number, owner.bucket].into_iter().for_each(|n| out.put_u64(n));
}

pub fn put_update(out: &mut BytesMut, update: &Update) {
    put_place(out, update.place);
    out.put_u32(update.epoch);
    out.put_u64(update.seen.0);
    let (kind, offset) = match &update.change {
        Change::Claim { end } => (CLAIM, end),
        Change::Start { start } => (START, start),
        Change::Clear { start } => (CLEAR, start),
        Change::Replace { chunk } => {
            out.put_u8(REPLACE);
            return put_chunk(out, chunk);
        }
        Change::Markers { markers } => {
            out.put_u8(MARKERS);
            return put_markers(out, markers);
        }
        Change::Add { chunk, epochs, markers } => {
            out.put_u8(ADD);
            put_chunk(out, chunk);
            put_epochs(out, epochs);
            return put_markers(out, markers);
        }
    };
    out.put_u8(kind);
    out.put_u64(offset.0);
}

pub fn put_manifest(out: &mut BytesMut, place: PartitionId, manifest: &Manifest) {
    put_place(out, place);
    out.put_u32(manifest.epoch);
    [manifest.changed_at, manifest.start, manifest.end].iter().for_each(|at| out.put_u64(at.0));
    put_epochs(out, &manifest.epochs);
    out.put_u32(manifest.chunks.len() as u32);
    manifest.chunks.iter().for_each(|chunk| put_chunk(out, chunk));
    put_markers(out, &manifest.markers);
}

impl Remote {
    /// Everything before the first manifest.
    pub fn put_head(&self, out: &mut BytesMut) {
        out.put_u8(u8::from(self.owner.is_some()));
        put_owner(out, self.owner.unwrap_or_default());
        self.cuts.put(out);
        out.put_u32(self.manifests.len() as u32);
    }
}

fn put_place(out: &mut BytesMut, (topic, index): PartitionId) {
    out.put_slice(&topic.0);
    out.put_i32(index);
}

pub(super) fn put_chunk(out: &mut BytesMut, chunk: &Chunk) {
    let ChunkName { base, owner, seen, attempt } = chunk.name;
    [base.0, owner, seen.0, attempt, chunk.next.0, chunk.bytes]
        .iter()
        .for_each(|n| out.put_u64(*n));
    out.put_u32(chunk.footer_bytes);
    out.put_u32(chunk.footer_crc);
    out.put_i64(chunk.max_timestamp);
    out.put_i64(chunk.appended_ms);
}

fn put_markers(out: &mut BytesMut, markers: &[PendingMarker]) {
    out.put_u32(markers.len() as u32);
    for marker in markers {
        out.put_i64(marker.producer_id);
        out.put_i16(marker.producer_epoch);
        out.put_u8(if marker.is_open { OPEN } else { marker.is_aborted.into() });
    }
}

fn put_epochs(out: &mut BytesMut, epochs: &EpochHistory) {
    out.put_u32(epochs.entries().len() as u32);
    for (epoch, start) in epochs.entries() {
        out.put_u32(*epoch);
        out.put_u64(*start);
    }
}

impl Reader<'_> {
    pub fn owner(&mut self) -> Result<Owner, RecordError> {
        let mut next = || self.u64("owner of the object store");
        Ok(Owner { cluster: next()?, number: next()?, bucket: next()? })
    }

    pub fn update(&mut self) -> Result<Update, RecordError> {
        let (place, epoch, seen) = (self.place()?, self.u32("leader epoch")?, self.offset()?);
        let change = match self.u8("kind of update")? {
            CLAIM => Change::Claim { end: self.offset()? },
            ADD => Change::Add {
                chunk: self.chunk()?,
                epochs: self.epochs()?,
                markers: self.markers()?,
            },
            START => Change::Start { start: self.offset()? },
            CLEAR => Change::Clear { start: self.offset()? },
            REPLACE => Change::Replace { chunk: self.chunk()? },
            MARKERS => Change::Markers { markers: self.markers()? },
            _ => return Err(self.damaged("kind of update")),
        };
        Ok(Update { place, epoch, seen, change })
    }

    pub fn remote(&mut self) -> Result<Remote, RecordError> {
        let (has_owner, owner) = (self.u8("whether there is an owner")? != 0, self.owner()?);
        let cuts = self.kept_cuts()?;
        let mut remote = Remote { owner: has_owner.then_some(owner), cuts, ..Remote::default() };
        for _ in 0..self.u32("number of manifests")? {
            let (place, manifest) = self.manifest()?;
            remote.manifests.insert(place, manifest);
        }
        Ok(remote)
    }

    pub(super) fn manifest(&mut self) -> Result<(PartitionId, Manifest), RecordError> {
        let (place, epoch) = (self.place()?, self.u32("leader epoch")?);
        let (changed_at, start, end) = (self.offset()?, self.offset()?, self.offset()?);
        let (epochs, count) = (self.epochs()?, self.u32("number of chunks")?);
        let chunks = (0..count).map(|_| self.chunk()).collect::<Result<_, _>>()?;
        Ok((
            place,
            Manifest { epoch, changed_at, start, end, epochs, chunks, markers: self.markers()? },
        ))
    }

    fn offset(&mut self) -> Result<Offset, RecordError> {
        self.u64("offset").map(Offset)
    }

    fn place(&mut self) -> Result<PartitionId, RecordError> {
        Ok((self.topic()?, self.i32("partition")?))
    }

    pub(super) fn chunk(&mut self) -> Result<Chunk, RecordError> {
        let (base, owner, seen) = (self.offset()?, self.u64("owner")?, self.offset()?);
        Ok(Chunk {
            name: ChunkName { base, owner, seen, attempt: self.u64("attempt")? },
            next: self.offset()?,
            bytes: self.u64("size of a chunk")?,
            footer_bytes: self.u32("size of a footer")?,
            footer_crc: self.u32("CRC of a footer")?,
            max_timestamp: self.i64("timestamp")?,
            appended_ms: self.i64("append time")?,
        })
    }

    fn markers(&mut self) -> Result<Vec<PendingMarker>, RecordError> {
        let mut markers = Vec::new();
        for _ in 0..self.u32("number of markers")? {
            let producer_id = self.i64("producer ID")?;
            let (producer_epoch, outcome) =
                (self.u16("producer epoch")? as i16, self.u8("outcome")?);
            let (is_aborted, is_open) = (outcome == 1, outcome == OPEN);
            markers.push(PendingMarker { producer_id, producer_epoch, is_aborted, is_open });
        }
        Ok(markers)
    }

    fn epochs(&mut self) -> Result<EpochHistory, RecordError> {
        let mut entries = Vec::new();
        for _ in 0..self.u32("number of epochs")? {
            entries.push((self.u32("leader epoch")?, self.u64("start of an epoch")?));
        }
        EpochHistory::from_entries(entries).ok_or_else(|| self.damaged("order of epochs"))
    }
}
