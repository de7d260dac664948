//! The metadata section of a checkpoint in chunks, which are encoded again only after a change.

use super::balance::{BalanceChange, put_last_move};
use super::remote::{CustodyChange, put_manifest};
use super::save::{put_configs, put_partition, put_topic};
use super::{Committed, Metadata, MetadataRecord, PartitionId, Resource, Topic};
use bytes::{BufMut, Bytes, BytesMut};
use sordini_btree::BTreeSet;
use sordini_log::checkpoint::{Chunk, ChunkCache, Section};
use sordini_log::format::section;
use sordini_log::{LogId, Offset};
use std::ops::{Bound, RangeBounds};

/// The index under which a topic's own fields precede its partitions.
const HEADER: i32 = -1;

/// What the last checkpoint has encoded, and what has changed since.
#[derive(Clone, Debug, Default)]
pub struct SectionCache {
    /// False until the first checkpoint, which encodes everything.
    is_filled: bool,
    topics: ChunkCache<PartitionId>,
    changed_topics: BTreeSet<PartitionId>,
    configs: ChunkCache<Resource>,
    changed_configs: BTreeSet<Resource>,
    access: Option<Chunk>,
    /// With the `changed_at` that it was encoded for.
    mirrors: Option<(Offset, Chunk)>,
    manifests: ChunkCache<PartitionId>,
    changed_manifests: BTreeSet<PartitionId>,
    moves: ChunkCache<LogId>,
    changed_moves: BTreeSet<LogId>,
}

impl SectionCache {
    /// Notes a record, before it is applied to `metadata`.
    pub fn invalidate(&mut self, metadata: &Metadata, record: &MetadataRecord) {
        use MetadataRecord as Record;
        let topics = &mut self.changed_topics;
        match record {
            _ if !self.is_filled => {}
            Record::TopicCreated { topic, .. } => _ = topics.insert((*topic, HEADER)),
            Record::PartitionCreated { topic, partition, .. } => {
                topics.extend([(*topic, HEADER), (*topic, *partition)]);
            }
            Record::PartitionCompacted { topic, partition, .. }
            | Record::PartitionMoves { topic, partition, .. }
            | Record::MembersChanged { topic, partition, .. } => {
                topics.insert((*topic, *partition));
                let place = (*topic, *partition);
                self.changed_manifests.extend(metadata.manifest(place).map(|_| place));
                let log = metadata.partition_at(place).map(|partition| partition.log);
                self.changed_moves
                    .extend(log.filter(|log| metadata.balance.moves.contains_key(log)));
            }
            Record::Balance { change } => {
                if let BalanceChange::Moved { place, .. } = **change {
                    self.changed_moves.extend(metadata.partition_at(place).map(|known| known.log));
                }
            }
            Record::ManifestUpdated { update } => _ = self.changed_manifests.insert(update.place),
            Record::Custody { change } => match **change {
                CustodyChange::Moved { .. } => {
                    self.changed_manifests.extend(metadata.remote.manifests.keys().copied());
                }
                _ => self.changed_manifests.extend(change.place()),
            },
            Record::TopicDeleted { topic } => {
                let Some(topic) = metadata.topic_by_id(*topic) else { return };
                topics.extend(keys(topic, HEADER));
                let logs = topic.partitions.iter().map(|partition| partition.log);
                self.changed_moves
                    .extend(logs.filter(|log| metadata.balance.moves.contains_key(log)));
                self.changed_manifests
                    .extend(keys(topic, 0).filter(|at| metadata.manifest(*at).is_some()));
                self.changed_configs.insert(Resource::topic(&topic.name));
            }
            Record::ConfigSet { resource, .. } | Record::ConfigRemoved { resource, .. } => {
                self.changed_configs.insert(resource.clone());
            }
            Record::AclAdded { .. }
            | Record::AclRemoved { .. }
            | Record::QuotaSet { .. }
            | Record::QuotaRemoved { .. }
            | Record::UserSet { .. }
            | Record::UserRemoved { .. }
            | Record::TokenSet { .. }
            | Record::TokenRemoved { .. }
            | Record::FeatureLevelRaised { .. } => self.access = None,
            Record::Mirror { .. } => {}
            // These are in the head, which is always encoded.
            Record::ClusterId { .. }
            | Record::ProducerIdBlock { .. }
            | Record::StoreClaimed { .. }
            | Record::CutsKept { .. }
            | Record::NodeJoined { .. }
            | Record::NodeLeft { .. } => {}
        }
    }

    /// The same bytes in the form that [`Metadata::given`] reads.
    pub fn snapshot(&mut self, metadata: &Committed<Metadata>, size: usize) -> Vec<Bytes> {
        let mut parts: Vec<_> =
            self.chunks(metadata, size).iter().map(Chunk::bytes).cloned().collect();
        let mut head = encoded(|out| out.put_u16(metadata.version()));
        metadata.put_head(&mut head);
        parts[0] = head.freeze();
        parts
    }

    /// The section, in chunks of at most `size` partitions or resources.
    pub fn chunks(&mut self, metadata: &Committed<Metadata>, size: usize) -> Vec<Chunk> {
        assert!(metadata.newer().is_none(), "a snapshot is applied as soon as it arrives");
        if !std::mem::replace(&mut self.is_filled, true) {
            // In an empty cache, the range of the first key covers all.
            self.changed_topics.extend(metadata.topics.keys().next().map(|id| (*id, HEADER)));
            self.changed_configs.extend(metadata.configs.keys().next().cloned());
            self.changed_manifests.extend(metadata.remote.manifests.keys().next().copied());
            self.changed_moves.extend(metadata.balance.moves.keys().next().copied());
        }
        let mut parts = self.topics.refresh_with(
            size,
            &std::mem::take(&mut self.changed_topics),
            |range| topic_entries(metadata, range),
            |(_, index), topic, out| match topic.partition(*index) {
                Some(partition) => out.put(encoded(|out| put_partition(out, partition))),
                None => out.put(encoded(|out| put_topic(out, topic))),
            },
        );
        parts.push(part(|out| out.put_u32(metadata.configs.len() as u32)));
        parts.extend(self.configs.refresh_with(
            size,
            &std::mem::take(&mut self.changed_configs),
            |range| metadata.configs.range(range).map(|(key, set)| (key.clone(), set)).collect(),
            |resource, set, out| out.put(encoded(|out| put_configs(out, resource, set))),
        ));
        parts.push(self.access.get_or_insert_with(|| part(|out| metadata.put_access(out))).clone());
        parts.extend(self.mirror_parts(metadata).into_iter().flatten());
        let balance = &metadata.balance;
        parts.extend((!balance.is_empty()).then(|| part(|out| metadata.put_balance_head(out))));
        parts.extend(self.moves.refresh_with(
            size,
            &std::mem::take(&mut self.changed_moves),
            |range| balance.moves.range(range).map(|(log, last)| (*log, last)).collect(),
            |log, last, out| out.put(encoded(|out| put_last_move(out, *log, last))),
        ));
        let remote = &metadata.remote;
        parts.extend((!remote.is_empty()).then(|| part(|out| remote.put_head(out))));
        // A manifest can be as large as thousands of partitions.
        parts.extend(self.manifests.refresh_with(
            size.div_ceil(64),
            &std::mem::take(&mut self.changed_manifests),
            |range| remote.manifests.range(range).map(|(place, one)| (*place, one)).collect(),
            |place, manifest, out| out.put(encoded(|out| put_manifest(out, *place, manifest))),
        ));
        parts.extend((!remote.dropped.is_empty()).then(|| part(|out| metadata.put_dropped(out))));
        parts.push(part(|out| metadata.put_tail(out)));
        let bytes = encoded(|out| metadata.put_head(out)).freeze();
        let head =
            Section { name: section::METADATA, log: None, version: metadata.version(), bytes };
        let chunks = Chunk::continued(&head, parts);
        sordini_log::cross_check!(
            chunks.iter().map(|chunk| &chunk.bytes()[..]).collect::<Vec<&[u8]>>().concat()[..]
                == Chunk::of(&[metadata.section()]).bytes()[..],
            "the metadata have changed without invalidating their chunk"
        );
        chunks
    }

    fn mirror_parts(&mut self, metadata: &Metadata) -> Option<[Chunk; 2]> {
        let state = Some(&metadata.mirrors).filter(|state| !state.is_unused())?;
        self.mirrors.take_if(|(at, _)| *at != state.changed_at);
        let (_, chunk) =
            self.mirrors.get_or_insert_with(|| (state.changed_at, part(|out| state.put(out))));
        Some([part(|out| out.put_u16(metadata.version_without_mirrors())), chunk.clone()])
    }
}

fn keys(topic: &Topic, from: i32) -> impl Iterator<Item = PartitionId> {
    (from..topic.partitions.len() as i32).map(|index| (topic.id, index))
}

fn topic_entries(
    metadata: &Metadata,
    range: (Bound<PartitionId>, Bound<PartitionId>),
) -> Vec<(PartitionId, &Topic)> {
    let Bound::Included((first, from)) = range.0 else { unreachable!("a chunk has a first key") };
    let entries = metadata.topics.range(first..).flat_map(|(id, topic)| {
        keys(topic, if *id == first { from } else { HEADER }).map(move |key| (key, topic))
    });
    entries.take_while(|(key, _)| range.contains(key)).collect()
}

fn encoded(put: impl FnOnce(&mut BytesMut)) -> BytesMut {
    let mut out = BytesMut::with_capacity(128);
    put(&mut out);
    out
}

fn part(put: impl FnOnce(&mut BytesMut)) -> Chunk {
    Chunk::part(encoded(put).into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::{Fold, NodeId, TopicId};

    fn commit(
        metadata: &mut Committed<Metadata>,
        cache: &mut SectionCache,
        record: MetadataRecord,
    ) {
        cache.invalidate(metadata, &record);
        let at = metadata.end();
        metadata.drafted(at, record);
        metadata.commit(sordini_log::Offset(at.0 + 1), |state, at, record| {
            state.apply(at, record).unwrap()
        });
    }

    #[test]
    fn a_change_encodes_its_own_chunk_only() {
        let (mut metadata, mut cache) = (Committed::new(Metadata::new()), SectionCache::default());
        let (metadata, cache) = (&mut metadata, &mut cache);
        for n in [2, 3, 1] {
            let topic = TopicId([n; 16]);
            commit(metadata, cache, MetadataRecord::TopicCreated { topic, name: n.to_string() });
            for partition in 0..1000 {
                let (log, replicas) = (metadata.log_next(), vec![NodeId(1)]);
                let record = MetadataRecord::PartitionCreated { topic, partition, log, replicas };
                commit(metadata, cache, record);
            }
            cache.chunks(metadata, 16);
        }
        let topic = TopicId([2; 16]);
        let (resource, key, value) = (Resource::topic("2"), "retention.ms".into(), "1".into());
        for record in [
            MetadataRecord::PartitionMoves { topic, partition: 500, target: vec![NodeId(2)] },
            MetadataRecord::ProducerIdBlock { next: 1000 },
            MetadataRecord::ConfigSet { resource, key, value },
            MetadataRecord::TopicDeleted { topic },
        ] {
            let before = cache.chunks(metadata, 16);
            commit(metadata, cache, record);
            let after = cache.chunks(metadata, 16);
            let whole = Chunk::of(&[metadata.section()]);
            assert!(after.iter().flat_map(Chunk::bytes).eq(whole.bytes()));
            let is_new = |new: &&Chunk| {
                before.iter().all(|old| old.bytes().as_ptr() != new.bytes().as_ptr())
            };
            let encoded: usize = after.iter().filter(is_new).map(|new| new.bytes().len()).sum();
            assert!(encoded < whole.bytes().len() / 50, "{encoded} bytes");
        }
    }
}
