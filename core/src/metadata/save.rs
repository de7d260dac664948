//! The fold in a checkpoint: what is committed, and the records behind it.
//!
//! ```text
//! u16 version, but 1 in version 0
//! u64 end | u64 log_next | i64 producer_id_next
//! u8 has cluster id | str cluster id
//! members of the metadata log
//! u32 nodes:     i32 node | u64 life
//! u32 topics:    16 bytes id | str name
//!                u32 partitions: u64 log | members | u32 target: i32 node | compaction
//! u32 resources: u8 type | str name | u32 configs: str key | text value
//! u32 entries of access control lists, as in their records
//! u32 quotas, as in their records
//! u32 passwords of users, as in their records
//! from version 2 on: u16 feature level
//! from version 3 on: u32 delegation tokens, as in their records
//! in version 7: u16 the version that the rest has | the mirrors (`mirrors/codec.rs`)
//! in version 6: u16 the version that the rest has | the balancer's state (`balance/codec.rs`)
//! from version 4 on: the owner of the object store, and the manifests (`remote/codec.rs`)
//! from version 5 on: u32 dropped chunks (`remote/custody.rs`)
//! u32 records that are not committed: u32 length | the record
//! ```
//!
//! A compaction is three offsets, u64 each, and an i64; members are those of hard states. Version 0
//! has neither, but `u32 replicas: i32 node`, and no nodes, no lists and no records. Integers, `str`
//! and `text` are those of [`super::records`]. Topics come sorted by id, the rest by name, so that
//! equal states have equal bytes. Versions 2 and 3 are written from the same feature level on, so
//! that a node can be rolled back until then. Version 4 is written once tiered storage is used,
//! version 5 while there are dropped chunks, version 6 once the balancer has stored something, and
//! version 7 once there has been a mirror or a fence.

use super::balance::{BalanceState, put_last_move};
use super::quotas::put_quotas;
use super::records::{Reader, put_acl, put_compaction, put_nodes, put_resource, put_str, put_text};
use super::remote::put_manifest;
use super::settings::Settings;
use super::users::{Users, put_users};
use super::{
    Committed, Compaction, Member, Metadata, MetadataRecord, NodeId, Partition, RecordError,
};
use super::{FeatureLevel, Resource, Topic};
use crate::base::replica_set::put_configuration;
use crate::quota::Quotas;
use bytes::{BufMut, Bytes, BytesMut};
use sordini_log::checkpoint::Section;
use sordini_log::format::section;
use sordini_log::{LogId, Offset};

/// The newest version of the section.
const VERSION: u16 = 7;

impl Committed<Metadata> {
    /// Offset of the next record, whether those before it are committed or not.
    pub fn drafted_end(&self) -> Offset {
        let known = self.newer().unwrap_or(self.state());
        Offset(known.end().0 + self.tail().len() as u64)
    }

    /// What is committed, for another node, which reads it with [`Metadata::given`].
    pub fn give(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u16(self.version());
        out.extend_from_slice(&Committed::new(self.state().clone()).save());
        out.freeze()
    }

    /// The checkpoint's section, in the version that the feature level allows.
    pub fn section(&self) -> Section {
        Section { name: section::METADATA, log: None, version: self.version(), bytes: self.save() }
    }

    /// The contents of that section.
    pub fn save(&self) -> Bytes {
        assert!(self.newer().is_none(), "whoever gets a newer state carries it out at once");
        let mut out = BytesMut::new();
        self.put(&mut out);
        self.put_tail(&mut out);
        out.freeze()
    }

    pub(super) fn put_tail(&self, out: &mut BytesMut) {
        out.put_u32(self.tail().len() as u32);
        for (_, record) in self.tail() {
            let record = record.encode();
            out.put_u32(record.len() as u32);
            out.put_slice(&record);
        }
    }

    /// Reads the checkpoint's section in this version, as [`Committed::save`] writes it or an
    /// earlier program wrote it.
    pub fn load(version: u16, bytes: &[u8]) -> Result<Committed<Metadata>, RecordError> {
        if version > VERSION {
            return Err(RecordError::UnknownSave { version });
        }
        let mut r = Reader::new(bytes);
        let mut metadata = Committed::new(Metadata::load(version, &mut r)?);
        let count = if version == 0 { 0 } else { r.u32("number of records")? };
        for at in (metadata.end().0..).take(count as usize) {
            let len = r.u32("length of a record")?;
            let record = MetadataRecord::decode(r.take(len as usize, "record")?)?;
            metadata.drafted(Offset(at), record);
        }
        r.finish()?;
        Ok(metadata)
    }
}

impl Metadata {
    /// Reads what [`Committed::give`] has written.
    pub fn given(bytes: &[u8]) -> Result<Metadata, RecordError> {
        let (version, bytes) = bytes.split_first_chunk().unwrap_or((&[0; 2], &[]));
        Committed::load(u16::from_be_bytes(*version), bytes).map(|given| given.state().clone())
    }

    /// The state, in bytes that only equal ones share.
    pub(super) fn save(&self) -> Bytes {
        let mut out = BytesMut::new();
        self.put(&mut out);
        out.freeze()
    }

    pub(super) fn version(&self) -> u16 {
        if self.mirrors.is_unused() { self.version_without_mirrors() } else { 7 }
    }

    pub(super) fn version_without_mirrors(&self) -> u16 {
        if self.balance.is_empty() { self.version_without_balance() } else { 6 }
    }

    fn version_without_balance(&self) -> u16 {
        if !self.remote.is_empty() {
            return if self.remote.dropped.is_empty() { 4 } else { 5 };
        }
        let levels = [FeatureLevel::STORED, FeatureLevel::QUEUES];
        1 + levels.into_iter().filter(|level| self.feature_level >= *level).count() as u16
    }

    fn put(&self, out: &mut BytesMut) {
        self.put_head(out);
        for topic in self.topics.values() {
            put_topic(out, topic);
            topic.partitions.iter().for_each(|partition| put_partition(out, partition));
        }
        out.put_u32(self.configs.len() as u32);
        self.configs.iter().for_each(|(resource, set)| put_configs(out, resource, set));
        self.put_access(out);
        self.put_mirrors(out);
        self.put_balance_head(out);
        self.balance.moves.iter().for_each(|(log, last)| put_last_move(out, *log, last));
        if !self.remote.is_empty() {
            self.remote.put_head(out);
            self.manifests().for_each(|(place, manifest)| put_manifest(out, place, manifest));
            self.put_dropped(out);
        }
    }

    /// Everything before the first topic.
    pub(super) fn put_head(&self, out: &mut BytesMut) {
        out.put_u16(self.version());
        out.put_u64(self.end.0);
        out.put_u64(self.log_next.0);
        out.put_i64(self.producer_id_next);
        out.put_u8(u8::from(self.cluster_id.is_some()));
        put_str(out, self.cluster_id.as_deref().unwrap_or_default());
        put_configuration(out, &self.members);
        out.put_u32(self.nodes.len() as u32);
        for (node, member) in &self.nodes {
            out.put_i32(node.0);
            out.put_u64(member.life);
        }
        out.put_u32(self.topics.len() as u32);
    }

    /// The mirrors, if there ever were any.
    fn put_mirrors(&self, out: &mut BytesMut) {
        if !self.mirrors.is_unused() {
            out.put_u16(self.version_without_mirrors());
            self.mirrors.put(out);
        }
    }

    /// The balancer's state before its partitions, if it has any.
    pub(super) fn put_balance_head(&self, out: &mut BytesMut) {
        if !self.balance.is_empty() {
            out.put_u16(self.version_without_balance());
            self.balance.put_head(out);
        }
    }

    /// ACLs, quotas, users, the feature level and tokens.
    pub(super) fn put_access(&self, out: &mut BytesMut) {
        out.put_u32(self.acls.iter().count() as u32);
        self.acls.iter().for_each(|acl| put_acl(out, &acl));
        put_quotas(out, &self.quotas);
        put_users(out, &self.users);
        if self.version() >= 2 {
            out.put_u16(self.feature_level.0);
        }
        if self.version() >= 3 {
            out.put_u32(self.tokens.len() as u32);
            self.tokens.values().for_each(|token| super::tokens::put_token(out, token));
        }
    }

    fn load(version: u16, r: &mut Reader<'_>) -> Result<Metadata, RecordError> {
        // Versions 0 and 1 both begin with 1.
        let mut front = r.u16("front")?;
        if !(1..=version.max(1)).contains(&front) {
            return Err(r.damaged("front"));
        }
        let mut metadata = Metadata {
            end: Offset(r.u64("end")?),
            log_next: LogId(r.u64("next log")?),
            producer_id_next: r.i64("next producer id")?,
            ..Metadata::default()
        };
        let named = r.u8("whether there is a cluster id")? != 0;
        let cluster_id = r.str("cluster id")?;
        metadata.cluster_id = named.then_some(cluster_id);
        if version > 0 {
            metadata.members = r.members()?;
            for _ in 0..r.u32("number of nodes")? {
                let (node, life) = (NodeId(r.i32("node")?), r.u64("life")?);
                metadata.nodes.insert(node, Member { life });
            }
        }
        for _ in 0..r.u32("number of topics")? {
            let topic = metadata.load_topic(version, r)?;
            metadata.add(topic);
        }
        for _ in 0..r.u32("number of resources")? {
            let (resource, set) = load_configs(r)?;
            metadata.configs.insert(resource, set);
        }
        let acls = if version > 0 { r.u32("number of access control entries")? } else { 0 };
        for _ in 0..acls {
            metadata.acls.add(&r.acl()?);
        }
        metadata.quotas = if version > 0 { r.quotas()? } else { Quotas::new() };
        metadata.users = if version > 0 { r.users()? } else { Users::new() };
        if front >= 2 {
            metadata.feature_level = r.level()?;
            metadata.acls.set_level(metadata.feature_level);
        }
        for _ in 0..if front >= 3 { r.u32("number of tokens")? } else { 0 } {
            let token = r.token()?;
            metadata.tokens.insert(token.id.clone(), token);
        }
        if front >= 7 {
            front = r.u16("version of the rest")?;
            metadata.load_mirrors(r)?;
        }
        if front >= 6 {
            front = r.u16("version of the rest")?;
            metadata.balance = BalanceState::load(r)?;
        }
        if front >= 4 {
            metadata.remote = r.remote()?;
        }
        if front >= 5 {
            metadata.load_dropped(r)?;
        }
        metadata.changing = metadata.find_changing();
        Ok(metadata)
    }

    fn load_topic(&self, version: u16, r: &mut Reader<'_>) -> Result<Topic, RecordError> {
        let (id, name) = (r.topic()?, r.str("topic name")?);
        let mut partitions = Vec::new();
        for _ in 0..r.u32("number of partitions")? {
            let log = LogId(r.u64("log")?);
            let (members, target, compaction) = match version {
                0 => (self.first_members(&r.nodes()?), Vec::new(), Compaction::default()),
                _ => (r.members()?, r.nodes()?, r.compaction()?),
            };
            let replicas = members.voters.iter().map(|id| id.node).collect();
            partitions.push(Partition { log, replicas, members, target, compaction });
        }
        Ok(Topic { id, name: name.into(), partitions })
    }
}

/// A topic, without its partitions.
pub(super) fn put_topic(out: &mut BytesMut, topic: &Topic) {
    out.put_slice(&topic.id.0);
    put_str(out, &topic.name);
    out.put_u32(topic.partitions.len() as u32);
}

pub(super) fn put_partition(out: &mut BytesMut, partition: &Partition) {
    out.put_u64(partition.log.0);
    put_configuration(out, &partition.members);
    put_nodes(out, &partition.target);
    put_compaction(out, &partition.compaction);
}

pub(super) fn put_configs(out: &mut BytesMut, resource: &Resource, set: &Settings) {
    put_resource(out, resource);
    out.put_u32(set.len() as u32);
    for (key, value) in set {
        put_str(out, key);
        put_text(out, value);
    }
}

fn load_configs(r: &mut Reader<'_>) -> Result<(Resource, Settings), RecordError> {
    let resource = r.resource()?;
    let mut set = Settings::new();
    for _ in 0..r.u32("number of configs")? {
        let key = r.str("config key")?;
        set.insert(key, r.text("config value")?);
    }
    Ok((resource, set))
}
