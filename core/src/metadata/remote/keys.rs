//! The keys of objects. A key that does not parse is not ours, and is never deleted.

use super::{ChunkName, CutId, Owner};
use crate::metadata::PartitionId;
use bytes::Bytes;
use sordini_log::Offset;
use sordini_wire::primitive::Uuid;

/// The prefix of all chunks that manifests list.
pub const CHUNK_PREFIX: &str = "topics/";
/// The prefix of the claims.
pub const OWNER_PREFIX: &str = "owner/";
/// The upper half of an [`Owner::cluster`] whose lower half is in the name of every upload.
const SIGNS_UPLOADS: u64 = 0x7369_676e;

/// The prefix of a partition's chunks.
pub fn partition_prefix((topic, index): PartitionId) -> String {
    format!("{CHUNK_PREFIX}{topic}/{index}/")
}

/// The claim number in the key of a claim, a chunk, a tail or a recovery point.
pub fn claim_number(key: &str) -> Option<u64> {
    let chunk = ChunkName::parse(key).or_else(|| ChunkName::parse_tail(key));
    let point = || CutId::parse(key).map(|id| id.owner);
    chunk.map(|(_, name)| name.owner).or_else(point).or_else(|| Owner::number_of(key))
}

impl ChunkName {
    /// The key of its object.
    pub fn key(&self, place: PartitionId) -> String {
        let ChunkName { base, owner, seen, attempt } = self;
        format!("{}{:020}-{owner}-{}-{attempt:016x}", partition_prefix(place), base.0, seen.0)
    }

    /// The inverse of [`ChunkName::key`].
    pub fn parse(key: &str) -> Option<(PartitionId, ChunkName)> {
        let mut path = key.strip_prefix(CHUNK_PREFIX)?.split('/');
        let place = (path.next()?.parse::<Uuid>().ok()?.into(), path.next()?.parse().ok()?);
        let mut fields = path.next()?.split('-');
        let mut number = |radix| u64::from_str_radix(fields.next()?, radix).ok();
        let (base, owner, seen) = (Offset(number(10)?), number(10)?, Offset(number(10)?));
        let name = ChunkName { base, owner, seen, attempt: number(16)? };
        (name.key(place) == key).then_some((place, name))
    }
}

impl Owner {
    /// An upper bound of the size of its object.
    pub const BYTES_MAX: u64 = 256;

    /// An [`Owner::cluster`] that signs its uploads. It needs feature level 4, since earlier
    /// releases do not sign theirs.
    pub fn signing_identity(random: u64) -> u64 {
        SIGNS_UPLOADS << 32 | random >> 32
    }

    /// This cluster's claim with a number, for the URL with this hash. It has no random part.
    pub fn claim(&self, number: u64, url: u32) -> Owner {
        let mixed = crc32fast::hash(&[self.cluster, number].map(u64::to_be_bytes).concat());
        Owner { cluster: self.cluster, number, bucket: u64::from(mixed) << 32 | u64::from(url) }
    }

    /// Whether [`Owner::claim`] has made it for the URL with this hash.
    pub fn was_made_at(&self, url: u32) -> bool {
        self.bucket as u32 == url
    }

    /// What tells its chunks from those of another cluster that has the same number.
    pub fn signature(&self) -> Option<u64> {
        (self.cluster >> 32 == SIGNS_UPLOADS).then_some(self.cluster & u64::from(u32::MAX))
    }

    /// The [`ChunkName::attempt`] of a new chunk or tail.
    pub fn attempt(&self, random: u64) -> u64 {
        self.signature().map_or(random, |signature| signature << 32 | random >> 32)
    }

    /// Whether a node began this upload under this claim.
    pub fn has_written(&self, name: ChunkName) -> bool {
        name.owner == self.number && self.signature().is_none_or(|own| own == name.attempt >> 32)
    }

    /// The key of the claim with this number.
    pub fn key(number: u64) -> String {
        format!("{OWNER_PREFIX}{number:010}")
    }

    /// The inverse of [`Owner::key`].
    pub fn number_of(key: &str) -> Option<u64> {
        key.strip_prefix(OWNER_PREFIX)?.parse().ok().filter(|number| Owner::key(*number) == key)
    }

    /// The contents of its object: a line of text that ends with its CRC-32.
    pub fn encode(&self) -> Bytes {
        let Owner { cluster, number, bucket } = self;
        let line = format!("sordini-owner-1 {cluster:016x} {number:x} {bucket:016x}");
        format!("{line} {:08x}\n", crc32fast::hash(line.as_bytes())).into()
    }

    /// The inverse of [`Owner::encode`].
    pub fn decode(bytes: &[u8]) -> Option<Owner> {
        let mut fields = std::str::from_utf8(bytes).ok()?.split(' ').skip(1);
        let mut next = || u64::from_str_radix(fields.next()?, 16).ok();
        let owner = Owner { cluster: next()?, number: next()?, bucket: next()? };
        (owner.encode() == bytes).then_some(owner)
    }
}
