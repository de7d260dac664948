//! What of a group outlasts a crash, and the records that say it, in Kafka's formats.

use super::consumer::saved as consumer;
use super::share::saved as share;
use super::streams::saved as streams;
pub use crate::base::Record;
use sordini_btree::BTreeMap;
use sordini_wire::message::Message;
use sordini_wire::primitive::{Bytes, Str};
use sordini_wire::record::group::{
    GroupMetadataKey, GroupMetadataValue, GroupRecordKey, LegacyOffsetCommitKey, MemberMetadata,
    OffsetCommitKey, OffsetCommitValue,
};
use sordini_wire::record::{RecordKey, write_versioned};

/// Version of a committed offset that may have a time of its own to expire at.
const EXPIRES: i16 = 1;

/// Memory of a record's state beside its strings and arrays, in bytes.
pub(super) const ENTRY_BYTES: usize = 250;

/// A change of one group.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Change {
    /// How far a partition is read; `None` forgets it.
    Offset { topic: Str, partition: i32, committed: Option<OffsetCommitValue> },
    /// The members and their generation; `None` forgets them.
    Classic(Option<GroupMetadataValue>),
    /// Something of a group of the new protocol.
    Consumer(consumer::Change),
    /// Something of a share group.
    Share(share::Change),
    /// Something of a streams group.
    Streams(streams::Change),
}

/// What the log says of one group. Nothing in it keeps a request or a batch alive.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Saved {
    /// The last generation of the classic protocol.
    pub classic: Option<GroupMetadataValue>,
    /// What there is of a group of the new protocol.
    pub consumer: consumer::Saved,
    /// What there is of a share group.
    pub share: share::Saved,
    /// What there is of a streams group.
    pub streams: streams::Saved,
    /// Committed offsets by topic and partition; a topic without any is absent.
    pub offsets: BTreeMap<Str, BTreeMap<i32, OffsetCommitValue>>,
    /// How many records say all this, and the bytes in them that vary.
    records: usize,
    bytes: usize,
}

impl Saved {
    /// Takes a change: no clock, no chance, no way out.
    pub fn apply(&mut self, change: Change) {
        let (before, after) = self.sizes(&change);
        self.records = self.records + usize::from(after.is_some()) - usize::from(before.is_some());
        self.bytes = self.bytes + after.unwrap_or(0) - before.unwrap_or(0);
        match change {
            Change::Classic(group) => self.classic = group,
            Change::Consumer(change) => self.consumer.apply(change),
            Change::Share(change) => self.share.apply(change),
            Change::Streams(change) => self.streams.apply(change),
            Change::Offset { topic, partition, committed: Some(committed) } => {
                match self.offsets.get_mut(&topic) {
                    Some(partitions) => drop(partitions.insert(partition, committed)),
                    None => {
                        let partitions = BTreeMap::from([(partition, committed)]);
                        self.offsets.insert(topic.detached(), partitions);
                    }
                }
            }
            Change::Offset { topic, partition, committed: None } => {
                if let Some(partitions) = self.offsets.get_mut(&topic) {
                    partitions.remove(&partition);
                    if partitions.is_empty() {
                        self.offsets.remove(&topic);
                    }
                }
            }
        }
    }

    /// The variable bytes of what a change replaces and of what it stores; `None` is nothing.
    pub(super) fn sizes(&self, change: &Change) -> (Option<usize>, Option<usize>) {
        match change {
            Change::Offset { topic, partition, committed } => {
                let size = |committed: &OffsetCommitValue| topic.len() + committed.metadata.len();
                let before = self.offsets.get(topic).and_then(|all| all.get(partition));
                (before.map(size), committed.as_ref().map(size))
            }
            Change::Classic(group) => {
                (self.classic.as_ref().map(classic_size), group.as_ref().map(classic_size))
            }
            Change::Consumer(change) => self.consumer.sizes(change),
            Change::Share(change) => self.share.sizes(change),
            Change::Streams(change) => self.streams.sizes(change),
        }
    }

    /// About how much memory it takes, in bytes. The id counts for each record, as in the log.
    pub fn memory(&self, group: &str) -> u64 {
        (self.bytes + self.records * (ENTRY_BYTES + group.len())) as u64
    }

    /// The records that say all of it.
    pub fn records<'a>(&'a self, group: &'a Str) -> impl Iterator<Item = Record> + 'a {
        self.changes().map(|change| change.record(group))
    }

    /// The changes that rebuild it.
    fn changes(&self) -> impl Iterator<Item = Change> {
        let classic = self.classic.iter().map(|known| Change::Classic(Some(known.clone())));
        let offsets = self.offsets.iter().flat_map(|(topic, partitions)| {
            partitions.iter().map(|(partition, committed)| Change::Offset {
                topic: topic.clone(),
                partition: *partition,
                committed: Some(committed.clone()),
            })
        });
        let consumer = self.consumer.changes().map(Change::Consumer);
        let share = self.share.changes(true).into_iter().map(Change::Share);
        let streams = self.streams.changes(true).into_iter().map(Change::Streams);
        classic.chain(consumer).chain(share).chain(streams).chain(offsets)
    }

    /// Its counters and indexes do not depend on the changes that have led to it.
    pub(super) fn invariants(&self, group: &Str) {
        let mut rebuilt = Saved::default();
        self.changes().for_each(|change| rebuilt.apply(change));
        assert_eq!(*self, rebuilt, "the stored state of {group:?}");
    }

    /// About how many bytes these records have.
    pub fn bytes(&self, group: &Str) -> u64 {
        self.records(group).map(|record| record.bytes() as u64).sum()
    }

    /// Whether the log might as well never have heard of the group.
    pub fn is_empty(&self) -> bool {
        self.records == 0
    }
}

impl Change {
    /// The change as a record of the log of `group`.
    pub fn record(&self, group: &Str) -> Record {
        match self {
            Change::Offset { topic, partition, committed } => {
                let (group, topic, partition) = (group.clone(), topic.clone(), *partition);
                let key = OffsetCommitKey { group, topic, partition, ..Default::default() };
                // A time of its own to expire at is known to one version alone.
                let value = committed.as_ref().map(|committed| match committed.expire_timestamp {
                    ..0 => OffsetCommitKey::to_value(committed),
                    _ => write_versioned(committed, EXPIRES),
                });
                Record { key: key.to_key(), value }
            }
            Change::Classic(metadata) => {
                let key = GroupMetadataKey { group: group.clone(), ..Default::default() };
                let value = metadata.as_ref().map(GroupMetadataKey::to_value);
                Record { key: key.to_key(), value }
            }
            Change::Consumer(change) => change.record(group),
            Change::Share(change) => change.record(group),
            Change::Streams(change) => change.record(group),
        }
    }

    /// The group and the change that a record speaks of; `None` if it is no record of ours.
    pub fn read(key: Bytes, value: Option<Bytes>) -> Option<(Str, Change)> {
        let offset = |group: Str, topic: Str, partition, committed: Option<OffsetCommitValue>| {
            let committed = committed.map(|c| OffsetCommitValue {
                metadata: c.metadata.detached(),
                unknown_tags: super::copied::mark_of(&c),
                ..c
            });
            (group.detached(), Change::Offset { topic, partition, committed })
        };
        Some(match GroupRecordKey::read(key).ok()? {
            GroupRecordKey::OffsetCommit(OffsetCommitKey { group, topic, partition, .. }) => {
                offset(group, topic, partition, decoded::<OffsetCommitKey>(value)?)
            }
            GroupRecordKey::LegacyOffsetCommit(key) => {
                let LegacyOffsetCommitKey { group, topic, partition, .. } = key;
                let old = decoded::<LegacyOffsetCommitKey>(value)?;
                let committed = old.map(|old| OffsetCommitValue {
                    offset: old.offset,
                    metadata: old.metadata,
                    commit_timestamp: old.commit_timestamp,
                    ..Default::default()
                });
                offset(group, topic, partition, committed)
            }
            GroupRecordKey::GroupMetadata(key) => {
                let group = decoded::<GroupMetadataKey>(value)?;
                (key.group.detached(), Change::Classic(group.map(detached)))
            }
            key if let Some((group, change)) = share::Change::read(&key, value.clone()) => {
                (group, Change::Share(change))
            }
            key if let Some((group, change)) = streams::Change::read(&key, value.clone()) => {
                (group, Change::Streams(change))
            }
            key => {
                let (group, change) = consumer::Change::read(key, value)?;
                (group, Change::Consumer(change))
            }
        })
    }
}

fn classic_size(group: &GroupMetadataValue) -> usize {
    let member = |member: &MemberMetadata| {
        let instance = member.group_instance_id.as_ref().map_or(0, |instance| instance.len());
        let names = member.member_id.len() + member.client_id.len() + instance;
        ENTRY_BYTES + names + member.subscription.len() + member.assignment.len()
    };
    let protocol = group.protocol.as_ref().map_or(0, |protocol| protocol.len());
    group.protocol_type.len() + protocol + group.members.iter().map(member).sum::<usize>()
}

/// The value of a record: `Some(None)` if it has none, `None` if it cannot be read.
fn decoded<K: RecordKey>(value: Option<Bytes>) -> Option<Option<K::Value>>
where
    K::Value: Message,
{
    value.map(K::read_value).transpose().ok()
}

/// A copy that keeps no batch alive.
fn detached(group: GroupMetadataValue) -> GroupMetadataValue {
    let text = |text: Option<Str>| text.map(|text| text.detached());
    let member = |member: MemberMetadata| MemberMetadata {
        member_id: member.member_id.detached(),
        group_instance_id: text(member.group_instance_id),
        client_id: member.client_id.detached(),
        client_host: member.client_host.detached(),
        subscription: Bytes::copy_from_slice(&member.subscription),
        assignment: Bytes::copy_from_slice(&member.assignment),
        unknown_tags: Default::default(),
        ..member
    };
    GroupMetadataValue {
        protocol_type: group.protocol_type.detached(),
        protocol: text(group.protocol),
        leader: text(group.leader),
        members: group.members.into_iter().map(member).collect(),
        unknown_tags: Default::default(),
        ..group
    }
}
