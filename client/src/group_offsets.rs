//! Committed offsets of consumer groups.

use crate::{Cluster, Connection, TopicPartition, check_code, error_code};
use anyhow::Result;
use sordini_wire::message::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use sordini_wire::message::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchResponse,
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use sordini_wire::primitive::{Str, Uuid};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The last OffsetFetch and OffsetCommit version that uses topic names instead of IDs.
const BY_NAME: i16 = 9;
/// The first OffsetFetch version with batched groups (KIP-709).
const SEVERAL_GROUPS: i16 = 8;

/// A group's committed offsets, by topic and partition.
pub type Offsets = BTreeMap<(Str, i32), Committed>;

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The offset of the next record to consume.
    pub offset: i64,
    /// The metadata that was committed with it.
    pub metadata: Str,
}

/// Fetches all committed offsets of each group. An unknown group has none.
pub fn committed(
    cluster: &mut Cluster,
    groups: BTreeSet<Str>,
    wait: Duration,
) -> Result<BTreeMap<Str, Result<Offsets>>> {
    cluster.call_coordinators(groups, wait, |link, groups| {
        let found = fetch(link, groups)?.into_iter();
        Ok(found.map(|group| (group.group_id.clone(), read(group))).collect())
    })
}

/// Fetches a group's committed offsets in some partitions. Unlike [`committed`], this waits for a
/// mirror to copy the latest ones.
pub fn committed_in(
    cluster: &mut Cluster,
    group: &Str,
    partitions: &[TopicPartition],
    wait: Duration,
) -> Result<Offsets> {
    let mut all = cluster.call_coordinators([group.clone()].into(), wait, |link, _| {
        match fetch_named(link, group, partitions, false) {
            Err(error) if error_code(&error).is_none() => Err(error),
            offsets => Ok(vec![(group.clone(), offsets)]),
        }
    })?;
    all.remove(group).expect("it was asked for")
}

/// Asks a group's coordinator, once, for the committed offsets of some partitions. An offset that
/// an open transaction may change is a retriable error.
pub fn committed_at(
    coordinator: &mut Connection,
    group: &Str,
    partitions: &[TopicPartition],
) -> Result<Offsets> {
    fetch_named(coordinator, group, partitions, true)
}

fn fetch_named(
    coordinator: &mut Connection,
    group: &Str,
    partitions: &[TopicPartition],
    require_stable: bool,
) -> Result<Offsets> {
    let topic = |same: &[TopicPartition]| OffsetFetchRequestTopic {
        name: same[0].0.clone(),
        partition_indexes: same.iter().map(|(_, index)| *index).collect(),
        ..Default::default()
    };
    let request = OffsetFetchRequest {
        group_id: group.clone(),
        topics: Some(partitions.chunk_by(|a, b| a.0 == b.0).map(topic).collect()),
        require_stable,
        ..Default::default()
    };
    let version = coordinator.version::<OffsetFetchRequest>(SEVERAL_GROUPS - 1)?;
    read(as_newer(group.clone(), coordinator.call_at(&request, version)?))
}

/// Sends one commit to a group's coordinator. `member` is the sender's member ID and generation.
/// If `ids` has all topics, a topic that was recreated since is refused with UNKNOWN_TOPIC_ID.
pub fn commit_at(
    coordinator: &mut Connection,
    group: &Str,
    member: Option<(Str, i32)>,
    offsets: &Offsets,
    ids: &BTreeMap<Str, Uuid>,
) -> Result<()> {
    let plain = offsets.iter().map(|(partition, one)| (partition.clone(), one.offset));
    let mut request = commit_request(group, &plain.collect());
    let partitions = request.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
    for (partition, one) in partitions.zip(offsets.values()) {
        partition.committed_metadata = Some(one.metadata.clone());
    }
    if let Some(member) = member {
        (request.member_id, request.generation_id_or_member_epoch) = member;
    }
    for topic in &mut request.topics {
        topic.topic_id = ids.get(&topic.name).copied().unwrap_or_default();
    }
    let has_ids = request.topics.iter().all(|topic| !topic.topic_id.is_zero());
    let newest = if has_ids { i16::MAX } else { BY_NAME };
    let version = coordinator.version::<OffsetCommitRequest>(newest)?;
    for topic in coordinator.call_at(&request, version)?.topics {
        for p in topic.partitions {
            check_code(p.error_code, None, || {
                let by_id = ids.iter().find(|(_, id)| **id == topic.topic_id);
                let (index, topic) = (p.partition_index, by_id.map_or(&topic.name, |one| one.0));
                format!("commit the offset of the group {group} in partition {index} of {topic}")
            })?;
        }
    }
    Ok(())
}

fn fetch(link: &mut Connection, groups: Vec<Str>) -> Result<Vec<OffsetFetchResponseGroup>> {
    let version = link.version::<OffsetFetchRequest>(BY_NAME)?;
    if version >= SEVERAL_GROUPS {
        let all =
            |group_id| OffsetFetchRequestGroup { group_id, topics: None, ..Default::default() };
        let groups = groups.into_iter().map(all).collect();
        let request = OffsetFetchRequest { groups, ..Default::default() };
        return Ok(link.call_at(&request, version)?.groups);
    }
    let one = |group_id: Str| {
        let request = OffsetFetchRequest { group_id, topics: None, ..Default::default() };
        let response = link.call_at(&request, version)?;
        Ok(as_newer(request.group_id, response))
    };
    groups.into_iter().map(one).collect()
}

/// Converts a single-group response to the batched form.
fn as_newer(group_id: Str, response: OffsetFetchResponse) -> OffsetFetchResponseGroup {
    let partition = |p: OffsetFetchResponsePartition| OffsetFetchResponsePartitions {
        partition_index: p.partition_index,
        committed_offset: p.committed_offset,
        committed_leader_epoch: p.committed_leader_epoch,
        metadata: p.metadata,
        error_code: p.error_code,
        ..Default::default()
    };
    let topic = |topic: OffsetFetchResponseTopic| OffsetFetchResponseTopics {
        name: topic.name,
        partitions: topic.partitions.into_iter().map(partition).collect(),
        ..Default::default()
    };
    OffsetFetchResponseGroup {
        group_id,
        topics: response.topics.into_iter().map(topic).collect(),
        error_code: response.error_code,
        ..Default::default()
    }
}

fn read(group: OffsetFetchResponseGroup) -> Result<Offsets> {
    let what = || format!("fetch the committed offsets of the group {}", group.group_id);
    check_code(group.error_code, None, what)?;
    let mut offsets = Offsets::new();
    for topic in &group.topics {
        for p in &topic.partitions {
            check_code(p.error_code, None, what)?;
            if p.committed_offset >= 0 {
                let metadata = p.metadata.clone().unwrap_or_default();
                let committed = Committed { offset: p.committed_offset, metadata };
                offsets.insert((topic.name.clone(), p.partition_index), committed);
            }
        }
    }
    Ok(offsets)
}

/// An OffsetCommit request without a member ID or generation.
pub(crate) fn commit_request(
    group: &Str,
    offsets: &BTreeMap<(Str, i32), i64>,
) -> OffsetCommitRequest {
    let mut topics: Vec<OffsetCommitRequestTopic> = Vec::new();
    for ((name, partition), offset) in offsets {
        if topics.last().is_none_or(|topic| topic.name != *name) {
            topics.push(OffsetCommitRequestTopic { name: name.clone(), ..Default::default() });
        }
        topics.last_mut().expect("just pushed").partitions.push(OffsetCommitRequestPartition {
            partition_index: *partition,
            committed_offset: *offset,
            ..Default::default()
        });
    }
    OffsetCommitRequest { group_id: group.clone(), topics, ..Default::default() }
}

/// Commits offsets for a group that has no active members.
pub fn set(
    cluster: &mut Cluster,
    group: &Str,
    offsets: &BTreeMap<(Str, i32), i64>,
    wait: Duration,
) -> Result<()> {
    let request = commit_request(group, offsets);
    let done = cluster.call_coordinators(BTreeSet::from([group.clone()]), wait, |link, _| {
        let response = link.call_at(&request, link.version::<OffsetCommitRequest>(BY_NAME)?)?;
        let mut results =
            response.topics.iter().flat_map(|t| t.partitions.iter().map(|p| (&t.name, p)));
        let done = results.try_for_each(|(topic, p)| {
            check_code(p.error_code, None, || {
                format!("set the offset of {group} in partition {} of {topic}", p.partition_index)
            })
        });
        Ok(vec![(group.clone(), done)])
    })?;
    done.into_values().collect()
}
