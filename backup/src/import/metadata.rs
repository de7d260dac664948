//! What a KRaft node knows of topics: its newest snapshot, and the log behind it.
//!
//! Both are record batches. The value of a record begins with three numbers (base 128): the version
//! of this frame, the kind of the record and its version; its fields are those of Kafka's schemas.
//! Kinds that speak of brokers are passed over. A transaction of the controller is taken as it
//! comes: it is committed or the controller was never ready.

use super::rights::Rights;
use crate::disk::Disk;
use anyhow::{Context, Result, anyhow, ensure};
use bytes::Bytes;
use sordini_core::metadata::TopicId;
use sordini_wire::batch::{Batch, split_prefix};
use sordini_wire::primitive::{DecodeError, Reader};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Most bytes that a batch of this log opens to.
const BATCH_BYTES_MAX: usize = 64 << 20;
/// The only version of the frame around a record.
const FRAME: u32 = 1;
/// The kind of resource that a topic is.
const TOPIC: i8 = 2;

/// Kinds of records.
mod kind {
    pub const TOPIC: u32 = 2;
    pub const PARTITION: u32 = 3;
    pub const CONFIG: u32 = 4;
    pub const PARTITION_CHANGE: u32 = 5;
    pub const REMOVE_TOPIC: u32 = 9;
    pub const TOKEN: u32 = 10;
    pub const PRODUCER_IDS: u32 = 15;
    pub const REMOVE_TOKEN: u32 = 26;
}

/// A topic, as Kafka's controller knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KafkaTopic {
    /// Its identity.
    pub id: TopicId,
    /// How many partitions it has.
    pub partitions: u32,
    /// What was set on it.
    pub settings: BTreeMap<String, String>,
    /// Where its partitions were, by index.
    pub replicas: BTreeMap<u32, Replicas>,
    /// Whether `rest.json.keys` defaults to `sorted`; only a topic from a backup can have that.
    pub sorts_json_keys: bool,
}

impl KafkaTopic {
    /// The most replicas that a partition has, or would have had after its reassignment.
    pub fn replication_factor(&self) -> usize {
        let staying = |r: &Replicas| r.nodes.iter().filter(|n| !r.removing.contains(n)).count();
        self.replicas.values().map(staying).max().unwrap_or(1)
    }
}

/// The replicas of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replicas {
    /// Their nodes.
    pub nodes: Vec<i32>,
    /// Those in the ISR.
    pub isr: Vec<i32>,
    /// Those that a reassignment removes.
    pub removing: Vec<i32>,
}

/// What the controller knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KafkaMetadata {
    /// Topics by name.
    pub topics: BTreeMap<String, KafkaTopic>,
    /// Producer ids below were given out.
    pub producer_id_next: i64,
    /// Who may do what.
    pub rights: Rights,
    /// The dynamic configs of everything but topics, by resource type and name.
    pub configs: BTreeMap<(i8, String), BTreeMap<String, String>>,
    /// The IDs of delegation tokens.
    pub tokens: BTreeSet<String>,
    /// The offset after the last record that was read.
    pub end: i64,
    /// The leader epoch of that record.
    pub epoch: i32,
    names: BTreeMap<TopicId, String>,
}

/// Reads a directory `__cluster_metadata-0`.
pub fn read(disk: &dyn Disk, dir: &Path) -> Result<KafkaMetadata> {
    let files = disk.names(dir)?;
    let numbered = |name: &str| name.get(..20).and_then(|number| number.parse::<i64>().ok());
    let mut metadata = KafkaMetadata::default();
    let mut next = 0;
    if let Some(snapshot) = files.iter().rfind(|name| name.ends_with(".checkpoint")) {
        next = numbered(snapshot).with_context(|| format!("the name of {snapshot}"))?;
        metadata.read(disk, &dir.join(snapshot), i64::MIN)?;
        metadata.end = next;
    }
    for segment in files.iter().filter(|name| name.ends_with(".log") && numbered(name).is_some()) {
        metadata.read(disk, &dir.join(segment), next)?;
    }
    Ok(metadata)
}

impl KafkaMetadata {
    /// Takes the batches of a file from this offset on.
    fn read(&mut self, disk: &dyn Disk, path: &Path, from: i64) -> Result<()> {
        let named = || format!("in {}", path.display());
        let bytes = Bytes::from(disk.read(path).with_context(named)?);
        let (batches, rest) =
            split_prefix(bytes).map_err(|e| anyhow!("{e}")).with_context(named)?;
        ensure!(rest.is_empty(), "{} ends in the middle of a batch", path.display());
        for batch in batches.iter().filter(|batch| batch.header().base_offset() >= from) {
            batch.check_crc().map_err(|e| anyhow!("{e}")).with_context(named)?;
            (self.epoch, self.end) = (batch.header().partition_leader_epoch(), batch.next_offset());
            if !batch.attributes().control() {
                self.take(batch).with_context(named)?;
            }
        }
        Ok(())
    }

    fn take(&mut self, batch: &Batch) -> Result<()> {
        for record in batch.records(BATCH_BYTES_MAX)? {
            if let Some(value) = record?.value {
                self.apply(&mut Reader::new(value)).map_err(|error| anyhow!("{error}"))?;
            }
        }
        Ok(())
    }

    fn apply(&mut self, r: &mut Reader) -> Result<(), DecodeError> {
        let (frame, kind, _version) = (r.uvarint()?, r.uvarint()?, r.uvarint()?);
        if frame != FRAME {
            return Ok(());
        }
        match kind {
            kind::TOPIC => {
                let (name, id) = (text(r)?, TopicId::from(r.uuid()?));
                self.names.insert(id, name.clone());
                self.topics.entry(name).or_default().id = id;
            }
            kind::PARTITION => {
                let (index, id) = (r.i32()?, TopicId::from(r.uuid()?));
                let replicas = Replicas { nodes: nodes(r)?, isr: nodes(r)?, removing: nodes(r)? };
                if let Some(topic) = self.topic(id) {
                    topic.partitions = topic.partitions.max(index.max(0) as u32 + 1);
                    topic.replicas.insert(index.max(0) as u32, replicas);
                }
            }
            kind::PARTITION_CHANGE => {
                let (index, id) = (r.i32()? as u32, TopicId::from(r.uuid()?));
                if let Some(replicas) = self.topic(id).and_then(|t| t.replicas.get_mut(&index)) {
                    replicas.change(r)?;
                }
            }
            kind::CONFIG => {
                let (what, name) = (r.i8()?, text(r)?);
                let (key, value) = (text(r)?, r.string(true)?);
                // A topic's settings come behind it, and a deleted one's before.
                let settings = match self.topics.get_mut(&name) {
                    _ if what != TOPIC => self.configs.entry((what, name)).or_default(),
                    Some(topic) => &mut topic.settings,
                    None => return Ok(()),
                };
                match value {
                    Some(value) => settings.insert(key, value.to_string()),
                    None => settings.remove(&key),
                };
            }
            kind::REMOVE_TOPIC => {
                let name = self.names.remove(&TopicId::from(r.uuid()?));
                name.and_then(|name| self.topics.remove(&name));
            }
            kind::TOKEN => {
                let (_owner, _requester) = (text(r)?, text(r)?);
                (1..r.uvarint()?).try_for_each(|_renewer| text(r).map(drop))?;
                let _timestamps = r.array::<24>()?;
                self.tokens.insert(text(r)?);
            }
            kind::REMOVE_TOKEN => _ = self.tokens.remove(&text(r)?),
            kind::PRODUCER_IDS => {
                let (_broker, _epoch) = (r.i32()?, r.i64()?);
                self.producer_id_next = r.i64()?.max(self.producer_id_next);
            }
            kind => self.rights.apply(kind, r)?,
        }
        Ok(())
    }

    fn topic(&mut self, id: TopicId) -> Option<&mut KafkaTopic> {
        self.topics.get_mut(self.names.get(&id)?)
    }
}

impl Replicas {
    /// Takes the tagged fields of a PartitionChangeRecord, which has only those that change.
    fn change(&mut self, r: &mut Reader) -> Result<(), DecodeError> {
        for _ in 0..r.uvarint()? {
            let (tag, len) = (r.uvarint()?, r.uvarint()?);
            let field = &mut Reader::new(r.slice(len as usize)?);
            match tag {
                // It is emptied when its last member stops, which still has every record.
                0 => match nodes(field)? {
                    isr if isr.is_empty() => {}
                    isr => self.isr = isr,
                },
                2 => self.nodes = nodes(field)?,
                3 => self.removing = nodes(field)?,
                _ => {}
            }
        }
        Ok(())
    }
}

fn nodes(r: &mut Reader) -> Result<Vec<i32>, DecodeError> {
    (1..r.uvarint()?).map(|_| r.i32()).collect()
}

/// A string that is always there.
pub fn text(r: &mut Reader) -> Result<String, DecodeError> {
    Ok(r.string(true)?.unwrap_or_default().to_string())
}
