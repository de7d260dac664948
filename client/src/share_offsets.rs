//! Start offsets and lag of share groups.

use crate::{Cluster, Connection, ErrorCode, TopicPartition, check_code};
use anyhow::Result;
use bytes::Bytes;
use sordini_wire::message::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition,
    AlterShareGroupOffsetsRequestTopic,
};
use sordini_wire::message::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
};
use sordini_wire::message::describe_share_group_offsets::{
    DELIVERY_TAG, DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
};
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A share group's progress, by topic and partition.
pub type ShareOffsets = BTreeMap<TopicPartition, Progress>;

/// A share group's progress in one partition. A figure is `None` if the broker does not report it,
/// as while the partition has no leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The first offset that is not settled; `None` until the group has a position.
    pub start: Option<i64>,
    /// The number of records that are not settled (KIP-1226).
    pub lag: Option<i64>,
    /// The number of records that members have locked. Only Sordini reports it.
    pub in_flight: Option<i64>,
    /// The number of unsettled records whose first delivery has failed. Only Sordini reports it.
    pub redelivering: Option<i64>,
}

/// Fetches the progress of each group in all its partitions.
pub fn list(
    cluster: &mut Cluster,
    groups: BTreeSet<Str>,
    wait: Duration,
) -> Result<BTreeMap<Str, Result<ShareOffsets>>> {
    cluster.call_coordinators(groups, wait, list_on)
}

/// Like [`list`], for one group.
pub fn of_group(cluster: &mut Cluster, group: &Str, wait: Duration) -> Result<ShareOffsets> {
    list(cluster, [group.clone()].into(), wait)?.remove(group).expect("it was asked for")
}

/// Like [`list`], for groups that one given broker coordinates.
pub fn list_on(link: &mut Connection, ids: Vec<Str>) -> Result<Vec<(Str, Result<ShareOffsets>)>> {
    let all = |group_id| DescribeShareGroupOffsetsRequestGroup {
        group_id,
        topics: None,
        ..Default::default()
    };
    let groups = ids.into_iter().map(all).collect();
    let mut request = DescribeShareGroupOffsetsRequest { groups, ..Default::default() };
    request.unknown_tags.insert(DELIVERY_TAG, Bytes::new());
    let groups = link.call(&request)?.groups.into_iter();
    Ok(groups.map(|group| (group.group_id.clone(), read(group))).collect())
}

fn read(group: DescribeShareGroupOffsetsResponseGroup) -> Result<ShareOffsets> {
    let operation = || format!("fetch the offsets of the share group {}", group.group_id);
    check_code(group.error_code, group.error_message.as_deref(), operation)?;
    let mut offsets = ShareOffsets::new();
    for topic in &group.topics {
        for p in &topic.partitions {
            // One offline partition must not hide the others.
            if !ErrorCode(p.error_code).is_retriable() {
                check_code(p.error_code, p.error_message.as_deref(), operation)?;
            }
            let progress = if p.error_code == 0 { progress(p) } else { Progress::default() };
            offsets.insert((topic.topic_name.clone(), p.partition_index), progress);
        }
    }
    Ok(offsets)
}

fn progress(partition: &DescribeShareGroupOffsetsResponsePartition) -> Progress {
    let known = |number: i64| (number >= 0).then_some(number);
    let tag = partition.unknown_tags.as_slice().iter().find(|tag| tag.tag == DELIVERY_TAG);
    let count = |at: usize| known(i64::from_be_bytes(*tag?.data.get(at..)?.first_chunk()?));
    Progress {
        start: known(partition.start_offset),
        lag: known(partition.lag),
        in_flight: count(0),
        redelivering: count(8),
    }
}

/// Sets start offsets of a share group without members, which is created if need be. This also
/// discards the delivery counts and acknowledgements in those partitions.
pub fn set(
    cluster: &mut Cluster,
    group: &Str,
    offsets: &BTreeMap<TopicPartition, i64>,
    wait: Duration,
) -> Result<()> {
    let all = Vec::from_iter(offsets);
    let topics = all.chunk_by(|a, b| a.0.0 == b.0.0).map(|same| {
        let partitions = same.iter().map(|(id, offset)| AlterShareGroupOffsetsRequestPartition {
            partition_index: id.1,
            start_offset: **offset,
            ..Default::default()
        });
        let (topic_name, partitions) = (same[0].0.0.clone(), partitions.collect());
        AlterShareGroupOffsetsRequestTopic { topic_name, partitions, ..Default::default() }
    });
    let (group_id, topics) = (group.clone(), topics.collect());
    let request = AlterShareGroupOffsetsRequest { group_id, topics, ..Default::default() };
    change(cluster, group, wait, |link| {
        let response = link.call(&request)?;
        let operation = format!("set the offsets of the share group {group}");
        let partitions = response.responses.into_iter().flat_map(|topic| {
            let (name, operation) = (topic.topic_name, &operation);
            topic.partitions.into_iter().map(move |p| {
                let operation = format!("{operation} in partition {} of {name}", p.partition_index);
                (p.error_code, p.error_message, operation)
            })
        });
        let whole = (response.error_code, response.error_message, operation.clone());
        Ok([whole].into_iter().chain(partitions).collect())
    })
}

/// Deletes the state that a share group without members has in some topics. It then starts there
/// as a new group does.
pub fn delete(
    cluster: &mut Cluster,
    group: &Str,
    topics: &[impl AsRef<str>],
    wait: Duration,
) -> Result<()> {
    let topics = topics.iter().map(|name| DeleteShareGroupOffsetsRequestTopic {
        topic_name: name.as_ref().into(),
        ..Default::default()
    });
    let (group_id, topics) = (group.clone(), topics.collect());
    let request = DeleteShareGroupOffsetsRequest { group_id, topics, ..Default::default() };
    change(cluster, group, wait, |link| {
        let response = link.call(&request)?;
        let operation = format!("delete the offsets of the share group {group}");
        let topics = response.responses.into_iter();
        let topics = topics
            .map(|t| (t.error_code, t.error_message, format!("{operation} in {}", t.topic_name)));
        let whole = (response.error_code, response.error_message, operation.clone());
        Ok([whole].into_iter().chain(topics).collect())
    })
}

/// Calls the group's coordinator. `ask` returns each error code with its message and operation.
fn change(
    cluster: &mut Cluster,
    group: &Str,
    wait: Duration,
    ask: impl Fn(&mut Connection) -> Result<Vec<(i16, Option<Str>, String)>>,
) -> Result<()> {
    let done = cluster.call_coordinators([group.clone()].into(), wait, |link, _| {
        let checked = ask(link)?.into_iter().try_for_each(|(code, message, operation)| {
            check_code(code, message.as_deref(), || operation)
        });
        Ok(vec![(group.clone(), checked)])
    })?;
    done.into_values().collect()
}
