//! What the metadata log says, record by record.
//!
//! A record is the value of one Kafka record in the log [`LogId::METADATA`]; the key is null. The encoding
//! is our own and written by hand, so that a data directory can be read by every later version:
//!
//! ```text
//! u16 kind | u16 version | fields
//! ```
//!
//! All integers are big-endian. A string is `u16 length | UTF-8`; a config value is `u32 length | UTF-8`; a
//! list is `u32 count | elements`. A kind or version that has no row in [`sordini_log::format`] is
//! refused: it was written by a newer program, and to skip it would build another state than its
//! writer had.

use super::balance::BalanceChange;
use super::mirrors::MirrorChange;
use super::quotas::put_quota;
use super::remote::{CustodyChange, KeptCuts, Owner, Update, put_owner, put_update};
use super::users::{put_credential, put_user};
use super::{Compaction, FeatureLevel, NodeId, Resource, ResourceKind, TopicId};
use crate::acl::{Acl, Grant, Kind, Operation, Pattern};
use crate::auth::Principal;
use crate::auth::delegation::Token;
use crate::auth::scram::{Credential, Hash};
use crate::base::replica_set;
use crate::quota::{Amount, Entity, Limit};
use bytes::{BufMut, Bytes, BytesMut};
use sordini_log::clean::CleanPoint;
use sordini_log::format::{self, Part};
use sordini_log::{LogId, Offset};
use sordini_raft::consensus::Configuration;

/// One change of the cluster's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum MetadataRecord {
    /// The cluster got its id; once, before anything else.
    ClusterId { id: String },
    /// The cluster uses this feature level from now on.
    FeatureLevelRaised { level: FeatureLevel },
    /// A topic came to be, still without partitions.
    TopicCreated { topic: TopicId, name: String },
    /// A topic's next partition came to be: `partition` is the number of those before it.
    PartitionCreated { topic: TopicId, partition: i32, log: LogId, replicas: Vec<NodeId> },
    /// A topic went, with its partitions and configs.
    TopicDeleted { topic: TopicId },
    /// A config was set on a resource.
    ConfigSet { resource: Resource, key: String, value: String },
    /// A config of a resource was taken away.
    ConfigRemoved { resource: Resource, key: String },
    /// It was decided how far a partition is compacted.
    PartitionCompacted { topic: TopicId, partition: i32, compaction: Compaction },
    /// All producer ids below `next` may have been given out.
    ProducerIdBlock { next: i64 },
    /// A node belongs to the cluster, with the data directory of this life.
    NodeJoined { node: NodeId, life: u64 },
    /// A node does not belong to the cluster any more.
    NodeLeft { node: NodeId },
    /// A partition is to be on these nodes; none of them: it stays where it is.
    PartitionMoves { topic: TopicId, partition: i32, target: Vec<NodeId> },
    /// A log has these members from now on: a partition's, or the metadata log.
    MembersChanged { topic: TopicId, partition: i32, members: Configuration },
    /// An entry of an access control list came to be.
    AclAdded { acl: Acl },
    /// One went.
    AclRemoved { acl: Acl },
    /// An entity got a quota, or another one.
    QuotaSet { entity: Entity, limit: Limit, amount: Amount },
    /// An entity lost a quota.
    QuotaRemoved { entity: Entity, limit: Limit },
    /// A user got a password, or another one.
    UserSet { name: String, hash: Hash, credential: Credential },
    /// A user lost a password.
    UserRemoved { name: String, hash: Hash },
    /// A delegation token was issued, or has a new expiry time.
    TokenSet { token: Box<Token> },
    /// A delegation token was revoked, or has expired.
    TokenRemoved { id: String },
    /// The cluster has this claim on the object store.
    StoreClaimed { owner: Owner },
    /// A leader has changed the manifest of its partition.
    ManifestUpdated { update: Box<Update> },
    /// The controller keeps these cuts in the object store, and no others.
    CutsKept { kept: KeptCuts },
    /// The controller has moved the cluster to another store, or has deleted chunks.
    Custody { change: Box<CustodyChange> },
    /// The controller has marked a node, or says why a partition moves.
    Balance { change: Box<BalanceChange> },
    /// A mirror, or the state of one of its topics, has changed.
    Mirror { change: Box<MirrorChange> },
}

impl From<CustodyChange> for MetadataRecord {
    fn from(change: CustodyChange) -> MetadataRecord {
        MetadataRecord::Custody { change: Box::new(change) }
    }
}

/// Why bytes are no metadata record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// Written by a newer program.
    #[error(
        "unknown metadata record of kind {kind} version {version}: it was written by a newer \
         sordini; run that version"
    )]
    Unknown {
        /// Kind as read.
        kind: u16,
        /// Version as read.
        version: u16,
    },
    /// A checkpoint's section written by a newer program.
    #[error(
        "unknown metadata section version {version}: it was written by a newer sordini; run that \
         version"
    )]
    UnknownSave {
        /// Version as read.
        version: u16,
    },
    /// A level that only a newer program supports.
    #[error("unknown feature level {level}: it was set by a newer sordini; run that version")]
    UnknownLevel {
        /// Level as read.
        level: FeatureLevel,
    },
    /// The bytes end early, or hold what cannot be.
    #[error("metadata record is corrupt: {what} at byte {at} of {len}")]
    Damaged {
        /// Which field, and what is wrong with it.
        what: &'static str,
        /// Where the field starts.
        at: usize,
        /// Length of the whole.
        len: usize,
    },
    /// The record is sound, but contradicts the state that it is applied to.
    #[error("metadata record conflicts with earlier records: {0}")]
    Contradiction(String),
}

const CLUSTER_ID: u16 = 1;
const TOPIC_CREATED: u16 = 2;
const PARTITION_CREATED: u16 = 3;
const TOPIC_DELETED: u16 = 4;
const CONFIG_SET: u16 = 5;
const CONFIG_REMOVED: u16 = 6;
const PRODUCER_ID_BLOCK: u16 = 7;
const PARTITION_COMPACTED: u16 = 8;
const NODE_JOINED: u16 = 9;
const MEMBERS_CHANGED: u16 = 10;
const NODE_LEFT: u16 = 11;
const PARTITION_MOVES: u16 = 12;
const ACL_ADDED: u16 = 20;
const ACL_REMOVED: u16 = 21;
const QUOTA_SET: u16 = 22;
const QUOTA_REMOVED: u16 = 23;
const USER_SET: u16 = 30;
const USER_REMOVED: u16 = 31;
const TOKEN_SET: u16 = 32;
const TOKEN_REMOVED: u16 = 33;
const FEATURE_LEVEL_RAISED: u16 = 40;
const STORE_CLAIMED: u16 = 50;
const MANIFEST_UPDATED: u16 = 51;
const CUTS_KEPT: u16 = 52;
const CUSTODY: u16 = 53;
const BALANCE: u16 = 60;
const MIRROR: u16 = 70;

impl MetadataRecord {
    /// The record's bytes, all of them in the newest version.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(64);
        match self {
            MetadataRecord::ClusterId { id } => {
                head(&mut out, CLUSTER_ID);
                put_str(&mut out, id);
            }
            MetadataRecord::FeatureLevelRaised { level } => {
                head(&mut out, FEATURE_LEVEL_RAISED);
                out.put_u16(level.0);
            }
            MetadataRecord::TopicCreated { topic, name } => {
                head(&mut out, TOPIC_CREATED);
                out.put_slice(&topic.0);
                put_str(&mut out, name);
            }
            MetadataRecord::PartitionCreated { topic, partition, log, replicas } => {
                head(&mut out, PARTITION_CREATED);
                out.put_slice(&topic.0);
                out.put_i32(*partition);
                out.put_u64(log.0);
                put_nodes(&mut out, replicas);
            }
            MetadataRecord::TopicDeleted { topic } => {
                head(&mut out, TOPIC_DELETED);
                out.put_slice(&topic.0);
            }
            MetadataRecord::ConfigSet { resource, key, value } => {
                head(&mut out, CONFIG_SET);
                put_resource(&mut out, resource);
                put_str(&mut out, key);
                put_text(&mut out, value);
            }
            MetadataRecord::ConfigRemoved { resource, key } => {
                head(&mut out, CONFIG_REMOVED);
                put_resource(&mut out, resource);
                put_str(&mut out, key);
            }
            MetadataRecord::PartitionCompacted { topic, partition, compaction } => {
                head(&mut out, PARTITION_COMPACTED);
                out.put_slice(&topic.0);
                out.put_i32(*partition);
                put_compaction(&mut out, compaction);
            }
            MetadataRecord::ProducerIdBlock { next } => {
                head(&mut out, PRODUCER_ID_BLOCK);
                out.put_i64(*next);
            }
            MetadataRecord::NodeJoined { node, life } => {
                head(&mut out, NODE_JOINED);
                out.put_i32(node.0);
                out.put_u64(*life);
            }
            MetadataRecord::NodeLeft { node } => {
                head(&mut out, NODE_LEFT);
                out.put_i32(node.0);
            }
            MetadataRecord::PartitionMoves { topic, partition, target } => {
                head(&mut out, PARTITION_MOVES);
                out.put_slice(&topic.0);
                out.put_i32(*partition);
                put_nodes(&mut out, target);
            }
            MetadataRecord::MembersChanged { topic, partition, members } => {
                head(&mut out, MEMBERS_CHANGED);
                out.put_slice(&topic.0);
                out.put_i32(*partition);
                replica_set::put_configuration(&mut out, members);
            }
            MetadataRecord::AclAdded { acl } => {
                head(&mut out, ACL_ADDED);
                put_acl(&mut out, acl);
            }
            MetadataRecord::AclRemoved { acl } => {
                head(&mut out, ACL_REMOVED);
                put_acl(&mut out, acl);
            }
            MetadataRecord::QuotaSet { entity, limit, amount } => {
                head(&mut out, QUOTA_SET);
                put_quota(&mut out, entity, *limit);
                out.put_u64(amount.bits());
            }
            MetadataRecord::QuotaRemoved { entity, limit } => {
                head(&mut out, QUOTA_REMOVED);
                put_quota(&mut out, entity, *limit);
            }
            MetadataRecord::UserSet { name, hash, credential } => {
                head(&mut out, USER_SET);
                put_user(&mut out, name, *hash);
                put_credential(&mut out, credential);
            }
            MetadataRecord::TokenSet { token } => {
                head(&mut out, TOKEN_SET);
                super::tokens::put_token(&mut out, token);
            }
            MetadataRecord::CutsKept { kept } => {
                head(&mut out, CUTS_KEPT);
                kept.put(&mut out);
            }
            MetadataRecord::Custody { change } => {
                head(&mut out, CUSTODY);
                change.put(&mut out);
            }
            MetadataRecord::Balance { change } => {
                head(&mut out, BALANCE);
                change.put(&mut out);
            }
            MetadataRecord::Mirror { change } => {
                head(&mut out, MIRROR);
                change.put(&mut out);
            }
            MetadataRecord::StoreClaimed { owner } => {
                head(&mut out, STORE_CLAIMED);
                put_owner(&mut out, *owner);
            }
            MetadataRecord::ManifestUpdated { update } => {
                head(&mut out, MANIFEST_UPDATED);
                put_update(&mut out, update);
            }
            MetadataRecord::TokenRemoved { id } => {
                head(&mut out, TOKEN_REMOVED);
                put_str(&mut out, id);
            }
            MetadataRecord::UserRemoved { name, hash } => {
                head(&mut out, USER_REMOVED);
                put_user(&mut out, name, *hash);
            }
        }
        out.freeze()
    }

    /// Reads one record; every byte must belong to it.
    pub fn decode(bytes: &[u8]) -> Result<MetadataRecord, RecordError> {
        let mut r = Reader::new(bytes);
        let (kind, version) = (r.u16("kind")?, r.u16("version")?);
        let record = match (kind, version) {
            (CLUSTER_ID, 0) => MetadataRecord::ClusterId { id: r.str("cluster id")? },
            (FEATURE_LEVEL_RAISED, 0) => MetadataRecord::FeatureLevelRaised { level: r.level()? },
            (TOPIC_CREATED, 0) => {
                MetadataRecord::TopicCreated { topic: r.topic()?, name: r.str("topic name")? }
            }
            (PARTITION_CREATED, 0) => MetadataRecord::PartitionCreated {
                topic: r.topic()?,
                partition: r.i32("partition")?,
                log: LogId(r.u64("log")?),
                replicas: r.nodes()?,
            },
            (TOPIC_DELETED, 0) => MetadataRecord::TopicDeleted { topic: r.topic()? },
            (CONFIG_SET, 0) => MetadataRecord::ConfigSet {
                resource: r.resource()?,
                key: r.str("config key")?,
                value: r.text("config value")?,
            },
            (CONFIG_REMOVED, 0) => {
                MetadataRecord::ConfigRemoved { resource: r.resource()?, key: r.str("config key")? }
            }
            (PARTITION_COMPACTED, 0) => MetadataRecord::PartitionCompacted {
                topic: r.topic()?,
                partition: r.i32("partition")?,
                compaction: r.compaction()?,
            },
            (PRODUCER_ID_BLOCK, 0) => {
                MetadataRecord::ProducerIdBlock { next: r.i64("producer id")? }
            }
            (NODE_JOINED, 0) => {
                MetadataRecord::NodeJoined { node: NodeId(r.i32("node")?), life: r.u64("life")? }
            }
            (NODE_LEFT, 0) => MetadataRecord::NodeLeft { node: NodeId(r.i32("node")?) },
            (PARTITION_MOVES, 0) => MetadataRecord::PartitionMoves {
                topic: r.topic()?,
                partition: r.i32("partition")?,
                target: r.nodes()?,
            },
            (MEMBERS_CHANGED, 0) => MetadataRecord::MembersChanged {
                topic: r.topic()?,
                partition: r.i32("partition")?,
                members: r.members()?,
            },
            (ACL_ADDED, 0) => MetadataRecord::AclAdded { acl: r.acl()? },
            (ACL_REMOVED, 0) => MetadataRecord::AclRemoved { acl: r.acl()? },
            (QUOTA_SET, 0) => {
                let (entity, limit) = r.quota()?;
                MetadataRecord::QuotaSet { entity, limit, amount: r.amount()? }
            }
            (QUOTA_REMOVED, 0) => {
                let (entity, limit) = r.quota()?;
                MetadataRecord::QuotaRemoved { entity, limit }
            }
            (USER_SET, 0) => {
                let (name, hash) = r.user()?;
                MetadataRecord::UserSet { name, hash, credential: r.credential()? }
            }
            (USER_REMOVED, 0) => {
                let (name, hash) = r.user()?;
                MetadataRecord::UserRemoved { name, hash }
            }
            (TOKEN_SET, 0) => MetadataRecord::TokenSet { token: Box::new(r.token()?) },
            (CUTS_KEPT, 0) => MetadataRecord::CutsKept { kept: r.kept_cuts()? },
            (CUSTODY, 0) => CustodyChange::read(&mut r)?.into(),
            (BALANCE, 0) => BalanceChange::read(&mut r)?.into(),
            (MIRROR, 0) => MirrorChange::read(&mut r)?.into(),
            (STORE_CLAIMED, 0) => MetadataRecord::StoreClaimed { owner: r.owner()? },
            (MANIFEST_UPDATED, 0) => {
                MetadataRecord::ManifestUpdated { update: Box::new(r.update()?) }
            }
            (TOKEN_REMOVED, 0) => MetadataRecord::TokenRemoved { id: r.str("token ID")? },
            _ => return Err(RecordError::Unknown { kind, version }),
        };
        r.finish()?;
        Ok(record)
    }
}

fn head(out: &mut BytesMut, kind: u16) {
    out.put_u16(kind);
    out.put_u16(u16::try_from(format::version(Part::Record(kind))).expect("a version that fits"));
}

/// Writes a short string: names and keys. All of them are checked to be short long before they come here.
pub(super) fn put_str(out: &mut BytesMut, s: &str) {
    out.put_u16(u16::try_from(s.len()).expect("names and keys are shorter than 64 KiB"));
    out.put_slice(s.as_bytes());
}

/// Writes a config value, which may be long.
pub(super) fn put_text(out: &mut BytesMut, s: &str) {
    out.put_u32(
        u32::try_from(s.len()).expect("a value came in a frame, so it is shorter than 2 GiB"),
    );
    out.put_slice(s.as_bytes());
}

/// Writes which resource.
pub(super) fn put_resource(out: &mut BytesMut, resource: &Resource) {
    out.put_u8(resource.kind.code() as u8);
    put_str(out, &resource.name);
}

/// Adds nodes, with their number before them.
pub(super) fn put_nodes(out: &mut BytesMut, nodes: &[NodeId]) {
    out.put_u32(nodes.len() as u32);
    nodes.iter().for_each(|node| out.put_i32(node.0));
}

/// Writes how far a partition is compacted.
pub(super) fn put_compaction(out: &mut BytesMut, compaction: &Compaction) {
    let Compaction { point, next, next_ms } = compaction;
    [point.through, point.horizon, *next].iter().for_each(|offset| out.put_u64(offset.0));
    out.put_i64(*next_ms);
}

/// Writes an entry of an access control list.
pub(super) fn put_acl(out: &mut BytesMut, acl: &Acl) {
    let Acl { principal, pattern, grant } = acl;
    put_str(out, &principal.kind);
    put_str(out, &principal.name);
    out.put_u8(pattern.kind as u8);
    out.put_u8(u8::from(pattern.is_prefix));
    put_str(out, &pattern.name);
    put_str(out, &grant.host);
    out.put_u8(grant.operation as u8);
    out.put_u8(u8::from(grant.allows));
}

/// Takes fields off the front of a slice; says which one was wrong, and where.
pub(super) struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader { bytes, at: 0 }
    }

    pub(super) fn damaged(&self, what: &'static str) -> RecordError {
        RecordError::Damaged { what, at: self.at, len: self.bytes.len() }
    }

    pub(super) fn take(&mut self, len: usize, what: &'static str) -> Result<&'a [u8], RecordError> {
        let end = self.at.checked_add(len).filter(|end| *end <= self.bytes.len());
        let end = end.ok_or_else(|| self.damaged(what))?;
        let piece = &self.bytes[self.at..end];
        self.at = end;
        Ok(piece)
    }

    fn array<const N: usize>(&mut self, what: &'static str) -> Result<[u8; N], RecordError> {
        Ok(self.take(N, what)?.try_into().expect("take gives what was asked"))
    }

    pub(super) fn u8(&mut self, what: &'static str) -> Result<u8, RecordError> {
        Ok(self.array::<1>(what)?[0])
    }

    pub(super) fn u16(&mut self, what: &'static str) -> Result<u16, RecordError> {
        Ok(u16::from_be_bytes(self.array(what)?))
    }

    pub(super) fn u32(&mut self, what: &'static str) -> Result<u32, RecordError> {
        Ok(u32::from_be_bytes(self.array(what)?))
    }

    pub(super) fn i32(&mut self, what: &'static str) -> Result<i32, RecordError> {
        Ok(i32::from_be_bytes(self.array(what)?))
    }

    pub(super) fn u64(&mut self, what: &'static str) -> Result<u64, RecordError> {
        Ok(u64::from_be_bytes(self.array(what)?))
    }

    pub(super) fn i64(&mut self, what: &'static str) -> Result<i64, RecordError> {
        Ok(i64::from_be_bytes(self.array(what)?))
    }

    fn utf8(&mut self, len: usize, what: &'static str) -> Result<String, RecordError> {
        let at = self.at;
        let bytes = self.take(len, what)?;
        std::str::from_utf8(bytes).map(str::to_owned).map_err(|_| RecordError::Damaged {
            what,
            at,
            len: self.bytes.len(),
        })
    }

    pub(super) fn str(&mut self, what: &'static str) -> Result<String, RecordError> {
        let len = self.u16(what)?;
        self.utf8(usize::from(len), what)
    }

    pub(super) fn text(&mut self, what: &'static str) -> Result<String, RecordError> {
        let len = self.u32(what)?;
        self.utf8(len as usize, what)
    }

    pub(super) fn level(&mut self) -> Result<FeatureLevel, RecordError> {
        match FeatureLevel(self.u16("feature level")?) {
            level if level > FeatureLevel::LATEST => Err(RecordError::UnknownLevel { level }),
            level => Ok(level),
        }
    }

    pub(super) fn topic(&mut self) -> Result<TopicId, RecordError> {
        Ok(TopicId(self.array("topic id")?))
    }

    pub(super) fn nodes(&mut self) -> Result<Vec<NodeId>, RecordError> {
        let count = self.u32("number of replicas")?;
        // The vector grows as its elements are read, so a wrong count costs nothing.
        (0..count).map(|_| Ok(NodeId(self.i32("replica")?))).collect()
    }

    pub(super) fn members(&mut self) -> Result<Configuration, RecordError> {
        let mut rest = &self.bytes[self.at..];
        let members =
            replica_set::configuration(&mut rest).ok_or_else(|| self.damaged("members"))?;
        self.at = self.bytes.len() - rest.len();
        Ok(members)
    }

    pub(super) fn compaction(&mut self) -> Result<Compaction, RecordError> {
        let through = Offset(self.u64("compacted")?);
        let horizon = Offset(self.u64("horizon of tombstones")?);
        let next = Offset(self.u64("next horizon")?);
        let next_ms = self.i64("time of the next horizon")?;
        Ok(Compaction { point: CleanPoint { through, horizon }, next, next_ms })
    }

    pub(super) fn resource(&mut self) -> Result<Resource, RecordError> {
        let code = self.u8("resource type")?;
        let kind =
            ResourceKind::from_code(code as i8).ok_or_else(|| self.damaged("resource type"))?;
        Ok(Resource { kind, name: self.str("resource name")? })
    }

    fn flag(&mut self, what: &'static str) -> Result<bool, RecordError> {
        match self.u8(what)? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(self.damaged(what)),
        }
    }

    pub(super) fn acl(&mut self) -> Result<Acl, RecordError> {
        let principal = Principal {
            kind: self.str("kind of principal")?.into(),
            name: self.str("principal")?.into(),
        };
        let kind = Kind::from_code(self.u8("resource type")? as i8);
        let pattern = Pattern {
            kind: kind.ok_or_else(|| self.damaged("resource type"))?,
            is_prefix: self.flag("whether the name is a prefix")?,
            name: self.str("resource name")?,
        };
        let host = self.str("host")?;
        let operation = Operation::from_code(self.u8("operation")? as i8);
        let operation = operation.ok_or_else(|| self.damaged("operation"))?;
        let grant = Grant { host, operation, allows: self.flag("whether it allows")? };
        Ok(Acl { principal, pattern, grant })
    }

    pub(super) fn finish(&self) -> Result<(), RecordError> {
        if self.at == self.bytes.len() {
            Ok(())
        } else {
            Err(self.damaged("bytes after the last field"))
        }
    }
}
