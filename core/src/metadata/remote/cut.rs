//! A cut, or recovery point: a consistent state of the cluster in the object store.
//!
//! Its object has an index of the partitions, and the metadata (docs/internals/formats.md). Each
//! has its own CRC, so a controller reads back the index without the credentials.

use super::codec::{put_chunk, put_manifest};
use super::{Chunk, ChunkName, Manifest, Rollback, Stale};
use crate::metadata::records::Reader;
use crate::metadata::{PartitionId, RecordError};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use sordini_log::Offset;
use sordini_log::clean::CleanPoint;

/// The prefix of all cuts and their tails.
pub const CUT_PREFIX: &str = "cuts/";
/// The prefix of the objects that commit cuts.
pub const POINT_PREFIX: &str = "cuts/points/";
const MAGIC: &[u8; 8] = b"sordcut1";

/// Names an attempt to take a cut. A later one is greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct CutId {
    /// [`Owner::number`](super::Owner::number).
    pub owner: u64,
    /// The controller's epoch in the upper half, and a count in the lower.
    pub number: u64,
}

/// The first bytes of a cut's object.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CutHeader {
    /// The cut.
    pub id: CutId,
    /// It has everything that was committed before this time, ms.
    pub taken_ms: i64,
    /// The size and CRC-32 of the index, which follows the header.
    pub index: (u64, u32),
    /// Those of the metadata, which follow the index.
    pub metadata: (u64, u32),
}

/// The cuts whose objects must stay.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeptCuts {
    /// Oldest first.
    pub cuts: Vec<CutHeader>,
    /// The newest reflects the metadata records below this offset.
    pub seen: Offset,
}

/// A leader's view of its log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The leader epoch.
    pub epoch: u32,
    /// The local start offset.
    pub start: Offset,
    /// The last stable offset.
    pub stable: Offset,
    /// The high watermark.
    pub end: Offset,
    /// The epoch of the record before `end`. It tells this log from one that has lost records.
    pub last_epoch: Option<u32>,
}

/// A partition in a cut's index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CutEntry {
    /// Where the cut ends.
    pub position: Position,
    /// Its tiered records, whose last chunk may reach beyond the cut.
    pub manifest: Manifest,
    /// The records after the manifest, in objects of this cut or of earlier ones.
    pub tail: Vec<Chunk>,
    /// The compaction that was decided when the tail was read.
    pub decided: CleanPoint,
    /// The compaction that the leader's files had then.
    pub cleaned: CleanPoint,
    /// Set if the partition could not be read for this cut.
    pub stale: Option<Stale>,
    /// Sorted by producer.
    pub rollbacks: Vec<Rollback>,
    /// The end of a transaction coordinator's log. Such an entry has no records.
    pub decisions: Option<Offset>,
}

impl CutId {
    /// The key of the object that commits it.
    pub fn key(self) -> String {
        format!("{POINT_PREFIX}{:010}-{:016x}", self.owner, self.number)
    }

    /// The inverse of [`CutId::key`].
    pub fn parse(key: &str) -> Option<CutId> {
        let (owner, number) = key.strip_prefix(POINT_PREFIX)?.split_once('-')?;
        let id =
            CutId { owner: owner.parse().ok()?, number: u64::from_str_radix(number, 16).ok()? };
        (id.key() == key).then_some(id)
    }
}

impl ChunkName {
    /// The key of a chunk of a tail. Its `seen` is the number of the cut that uploaded it.
    pub fn tail_key(&self, place: PartitionId) -> String {
        format!("{CUT_PREFIX}{}", self.key(place))
    }

    /// The inverse of [`ChunkName::tail_key`].
    pub fn parse_tail(key: &str) -> Option<(PartitionId, ChunkName)> {
        ChunkName::parse(key.strip_prefix(CUT_PREFIX)?)
    }
}

impl CutHeader {
    /// Its size.
    pub const BYTES: u64 = 60;

    /// Its bytes, which end with their CRC-32.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::from(&MAGIC[..]);
        [self.id.owner, self.id.number, self.taken_ms as u64].iter().for_each(|n| out.put_u64(*n));
        for (len, crc) in [self.index, self.metadata] {
            out.put_u64(len);
            out.put_u32(crc);
        }
        out.put_u32(crc32fast::hash(&out));
        out.freeze()
    }

    /// The inverse of [`CutHeader::encode`].
    pub fn decode(bytes: &[u8]) -> Option<CutHeader> {
        let mut rest = bytes.strip_prefix(MAGIC).filter(|_| bytes.len() as u64 == Self::BYTES)?;
        let header = CutHeader {
            id: CutId { owner: rest.get_u64(), number: rest.get_u64() },
            taken_ms: rest.get_i64(),
            index: (rest.get_u64(), rest.get_u32()),
            metadata: (rest.get_u64(), rest.get_u32()),
        };
        (header.encode() == bytes).then_some(header)
    }
}

impl KeptCuts {
    pub(in crate::metadata) fn put(&self, out: &mut BytesMut) {
        out.put_u64(self.seen.0);
        out.put_u32(self.cuts.len() as u32);
        self.cuts.iter().for_each(|header| out.put(header.encode()));
    }
}

impl Position {
    pub(crate) fn to_numbers(self) -> [u64; 5] {
        let last_epoch = self.last_epoch.map_or(u64::MAX, u64::from);
        [self.epoch.into(), self.start.0, self.stable.0, self.end.0, last_epoch]
    }

    pub(crate) fn from_numbers([epoch, start, stable, end, last_epoch]: [u64; 5]) -> Position {
        let [start, stable, end] = [start, stable, end].map(Offset);
        Position { epoch: epoch as u32, start, stable, end, last_epoch: last_epoch.try_into().ok() }
    }
}

impl CutEntry {
    /// Its chunks with their keys, oldest first, without the gaps.
    pub fn objects(&self, place: PartitionId) -> impl Iterator<Item = (String, &Chunk)> {
        let tiered = self.manifest.objects().map(move |chunk| (chunk.name.key(place), chunk));
        tiered.chain(self.tail.iter().map(move |chunk| (chunk.name.tail_key(place), chunk)))
    }

    /// Appends it to an index.
    pub fn put(&self, place: PartitionId, index: &mut BytesMut) {
        let mut out = BytesMut::new();
        put_manifest(&mut out, place, &self.manifest);
        self.position.to_numbers().iter().for_each(|n| out.put_u64(*n));
        for point in [self.decided, self.cleaned] {
            out.put_u64(point.through.0);
            out.put_u64(point.horizon.0);
        }
        out.put_u32(self.tail.len() as u32);
        self.tail.iter().for_each(|chunk| put_chunk(&mut out, chunk));
        self.put_extension(&mut out);
        index.put_u32(out.len() as u32);
        index.put(out);
    }

    /// Takes the first entry off an index.
    pub fn take(index: &mut Bytes) -> Result<(PartitionId, CutEntry), RecordError> {
        let mut all = Reader::new(index);
        let len = all.u32("size of an entry")? as usize;
        let mut r = Reader::new(all.take(len, "entry")?);
        let (place, manifest) = r.manifest()?;
        let mut next = || r.u64("position");
        let position = Position::from_numbers([next()?, next()?, next()?, next()?, next()?]);
        let decided = CleanPoint { through: Offset(next()?), horizon: Offset(next()?) };
        let cleaned = CleanPoint { through: Offset(next()?), horizon: Offset(next()?) };
        let tail = (0..r.u32("number of chunks")?).map(|_| r.chunk()).collect::<Result<_, _>>()?;
        let mut entry =
            CutEntry { position, manifest, tail, decided, cleaned, ..CutEntry::default() };
        if r.finish().is_err() {
            entry.read_extension(&mut r)?;
        }
        r.finish()?;
        index.advance(4 + len);
        Ok((place, entry))
    }
}

impl Reader<'_> {
    pub fn kept_cuts(&mut self) -> Result<KeptCuts, RecordError> {
        let mut kept = KeptCuts { seen: Offset(self.u64("offset")?), cuts: Vec::new() };
        for _ in 0..self.u32("number of cuts")? {
            let header = CutHeader::decode(self.take(CutHeader::BYTES as usize, "cut")?);
            kept.cuts.push(header.ok_or_else(|| self.damaged("cut"))?);
        }
        Ok(kept)
    }
}
