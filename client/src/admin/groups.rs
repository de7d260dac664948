//! Groups of all types: their list, their state and members, and where their partitions end.
//!
//! Each type has its own API to describe it, which does not find groups of the other types. They
//! are tried in turn: those of consumer, classic, share and streams groups.

mod share;
mod streams;

pub use streams::{Subtopology, Task, Tasks, Topology};

use crate::offsets::{LATEST, list_all};
use crate::{Cluster, Connection, Partial, TopicPartition};
use crate::{check_code, error_code, is_disconnected};
use anyhow::Result;
use sordini_core::metadata::OFFSETS_TOPIC;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::consumer_group_describe as new;
use sordini_wire::message::describe_groups as classic;
use sordini_wire::message::list_groups::{ListGroupsRequest, ListedGroup};
use sordini_wire::primitive::Str;
use sordini_wire::record::group::subscription::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, read,
};
use sordini_wire::table::UnknownTags;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The [`Group::kind`] of a share group.
pub const SHARE: &str = "share";
/// The [`Group::kind`] of a streams group.
pub const STREAMS: &str = "streams";

/// The protocol type of those who read topics.
const CONSUMERS: &str = "consumer";
/// What older brokers call a group that does not exist.
const DEAD: &str = "Dead";
/// The type of a member that uses the classic protocol (KIP-1099).
const CLASSIC_MEMBER: i8 = 0;

type Described = Vec<(Str, Result<Group>)>;

/// A group as its coordinator describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// What it is doing, in Kafka's words.
    pub state: Str,
    /// Its type: `classic`, `consumer`, [`SHARE`] or [`STREAMS`].
    pub kind: &'static str,
    /// What its members are: `consumer`, `connect`; empty if it never had any.
    pub protocol: Str,
    /// How partitions are assigned, or empty.
    pub assignor: Str,
    /// Its members, by id.
    pub members: BTreeMap<Str, Member>,
    /// The topology of a streams group.
    pub topology: Option<Topology>,
}

/// A member of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// `group.instance.id` of a static member.
    pub instance: Option<Str>,
    /// What the client calls itself.
    pub client: Str,
    /// Where it comes from.
    pub host: Str,
    /// Topics that it wants to read, and the regular expression for them.
    pub wants: Vec<Str>,
    /// The partitions that it reads, by topic. In a streams group they follow from its active
    /// tasks, so a topic with fewer partitions than its subtopology has tasks may lack some.
    pub owns: BTreeMap<Str, Vec<i32>>,
    /// Whether it uses the classic protocol in a group of the consumer protocol.
    pub is_classic: bool,
    /// Its tasks, in a streams group.
    pub tasks: Option<Tasks>,
}

/// All groups with the node IDs of their coordinators, sorted by name.
pub fn list(cluster: &mut Cluster) -> Result<Vec<(i32, ListedGroup)>> {
    let nodes: Vec<i32> = cluster.nodes()?.keys().copied().collect();
    let mut groups = Vec::new();
    for node in nodes {
        groups.extend(list_on(cluster, node, UnknownTags::default())?.0);
    }
    groups.sort_by(|(_, a), (_, b)| a.group_id.cmp(&b.group_id));
    Ok(groups)
}

/// Like [`list`], but it waits up to `wait` for elections, and names the coordinators that stay
/// unavailable instead of failing or omitting their groups silently.
pub fn list_available(
    cluster: &mut Cluster,
    wait: Duration,
) -> Result<Partial<Vec<(i32, ListedGroup)>>> {
    Ok(cluster.list_from_coordinators(OFFSETS_TOPIC, wait, list_on)?.0.map(|lists| {
        let named = lists.into_iter().flatten().map(|one| (one.1.group_id.clone(), one));
        named.collect::<BTreeMap<_, _>>().into_values().collect()
    }))
}

fn list_on(
    cluster: &mut Cluster,
    node: i32,
    unknown_tags: UnknownTags,
) -> Result<(Vec<(i32, ListedGroup)>, UnknownTags)> {
    let request = ListGroupsRequest { unknown_tags, ..Default::default() };
    let response = cluster.broker(node)?.call(&request)?;
    check_code(response.error_code, None, || format!("list the groups of node {node}"))?;
    Ok((response.groups.into_iter().map(|group| (node, group)).collect(), response.unknown_tags))
}

/// The high watermarks of those of the partitions that exist and have a reachable leader.
pub fn end_offsets(
    cluster: &mut Cluster,
    wanted: &BTreeSet<TopicPartition>,
) -> Result<BTreeMap<TopicPartition, i64>> {
    let topics: BTreeSet<Str> = wanted.iter().map(|(topic, _)| topic.clone()).collect();
    if topics.is_empty() {
        return Ok(BTreeMap::new());
    }
    let topics = cluster.metadata(Some(topics.into_iter().collect()), false)?.topics;
    let known = topics.into_iter().flat_map(|topic| {
        let name = topic.name.unwrap_or_default();
        let led = topic.partitions.into_iter().filter(|partition| partition.leader_id >= 0);
        led.map(move |partition| (partition.leader_id, name.clone(), partition.partition_index))
    });
    let known = known.filter(|(_, topic, index)| wanted.contains(&(topic.clone(), *index)));
    let mut known: Vec<_> = known.collect();
    known.sort_by_key(|(leader, ..)| *leader);
    let mut found = BTreeMap::new();
    for led in known.chunk_by(|a, b| a.0 == b.0) {
        match list_all(cluster, led.iter().cloned(), LATEST) {
            Err(error) if is_disconnected(&error) => cluster.disconnect(led[0].0),
            ends => found.extend(ends?),
        }
    }
    let found = found.into_iter();
    Ok(found.filter(|(_, p)| p.error_code == 0).map(|(place, p)| (place, p.offset)).collect())
}

/// Describes groups, or says why that cannot be.
pub fn describe(
    cluster: &mut Cluster,
    groups: BTreeSet<Str>,
    wait: Duration,
) -> Result<BTreeMap<Str, Result<Group>>> {
    cluster.call_coordinators(groups, wait, describe_on)
}

/// Like [`describe`], for groups that one given broker coordinates.
pub fn describe_on(link: &mut Connection, groups: Vec<Str>) -> Result<Vec<(Str, Result<Group>)>> {
    let mut found = Vec::with_capacity(groups.len());
    let mut others = groups;
    if link.version::<new::ConsumerGroupDescribeRequest>(i16::MAX).is_ok() {
        let request = new::ConsumerGroupDescribeRequest { group_ids: others, ..Default::default() };
        others = Vec::new();
        for group in link.call(&request)?.groups {
            match ErrorCode(group.error_code) {
                ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::UNSUPPORTED_VERSION => {
                    others.push(group.group_id);
                }
                _ => found.push((group.group_id.clone(), of_new(group))),
            }
        }
    }
    if !others.is_empty() {
        let request = classic::DescribeGroupsRequest { groups: others, ..Default::default() };
        let groups = link.call(&request)?.groups;
        found.extend(groups.into_iter().map(|group| (group.group_id.clone(), of_classic(group))));
    }
    for describe in [share::describe, streams::describe] {
        let missing = found.iter().filter(|(_, group)| is_missing(group));
        let missing: Vec<Str> = missing.map(|(name, _)| name.clone()).collect();
        if missing.is_empty() {
            break;
        }
        let mut others: BTreeMap<_, _> = describe(link, missing)?.into_iter().collect();
        for (name, group) in &mut found {
            if let Some(other) = others.remove(name).filter(|other| !is_missing(other)) {
                *group = other;
            }
        }
    }
    Ok(found)
}

/// Whether a group is not of the type that was asked for, or that type is disabled.
fn is_missing(group: &Result<Group>) -> bool {
    let code = group.as_ref().err().and_then(error_code);
    matches!(code, Some(ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::UNSUPPORTED_VERSION))
}

fn refused(code: i16, why: Option<&Str>, group: &Str) -> Result<()> {
    check_code(code, why.map(|why| &**why), || format!("describe the group {group}"))
}

fn of_new(group: new::DescribedGroup) -> Result<Group> {
    refused(group.error_code, group.error_message.as_ref(), &group.group_id)?;
    let member = |member: new::Member| {
        let partitions = member.assignment.topic_partitions.into_iter();
        let shown = Member {
            instance: member.instance_id,
            client: member.client_id,
            host: host(&member.client_host),
            wants: member
                .subscribed_topic_names
                .into_iter()
                .chain(member.subscribed_topic_regex.filter(|regex| !regex.is_empty()))
                .collect(),
            owns: partitions.map(|topic| (topic.topic_name, topic.partitions)).collect(),
            is_classic: member.member_type == CLASSIC_MEMBER,
            tasks: None,
        };
        (member.member_id, shown)
    };
    Ok(Group {
        state: group.group_state,
        kind: "consumer",
        protocol: Str::of(CONSUMERS),
        assignor: group.assignor_name,
        topology: None,
        members: group.members.into_iter().map(member).collect(),
    })
}

fn of_classic(group: classic::DescribedGroup) -> Result<Group> {
    let code = match group.error_code {
        0 if *group.group_state == *DEAD => ErrorCode::GROUP_ID_NOT_FOUND.0,
        code => code,
    };
    refused(code, group.error_message.as_ref(), &group.group_id)?;
    let reads = *group.protocol_type == *CONSUMERS;
    let member = |member: classic::DescribedGroupMember| {
        // Nobody but the members has a say in these bytes; while they join there are none.
        let wants = read::<ConsumerProtocolSubscription>(member.member_metadata);
        let owns = read::<ConsumerProtocolAssignment>(member.member_assignment);
        let owns = owns.ok().filter(|_| reads).unwrap_or_default().assigned_partitions.into_iter();
        let shown = Member {
            instance: member.group_instance_id,
            client: member.client_id,
            host: host(&member.client_host),
            wants: wants.ok().filter(|_| reads).unwrap_or_default().topics,
            owns: owns.map(|topic| (topic.topic, topic.partitions)).collect(),
            is_classic: false,
            tasks: None,
        };
        (member.member_id, shown)
    };
    Ok(Group {
        state: group.group_state,
        kind: "classic",
        protocol: group.protocol_type,
        assignor: group.protocol_data,
        topology: None,
        members: group.members.into_iter().map(member).collect(),
    })
}

/// The address alone: Java writes a name in front of it, which is empty here, and a slash.
fn host(shown: &Str) -> Str {
    Str::from(shown.trim_start_matches('/'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_wire::primitive::Bytes;

    #[test]
    fn an_older_broker_says_dead_for_a_group_that_does_not_exist() {
        let dead = classic::DescribedGroup {
            group_id: "billing".into(),
            group_state: DEAD.into(),
            ..Default::default()
        };
        let error = of_classic(dead).unwrap_err().to_string();
        assert!(error.contains("GROUP_ID_NOT_FOUND 69); `sordini group list`"), "{error}");
    }

    #[test]
    fn a_member_whose_bytes_mean_nothing_is_shown_without_partitions() {
        let member = classic::DescribedGroupMember {
            member_id: "m".into(),
            client_host: "/127.0.0.1".into(),
            member_metadata: Bytes::from_static(&[0, 1, 255, 255]),
            member_assignment: Bytes::from_static(&[0]),
            ..Default::default()
        };
        let group = classic::DescribedGroup {
            protocol_type: CONSUMERS.into(),
            members: vec![member],
            ..Default::default()
        };
        let shown = &of_classic(group).unwrap().members["m"];
        assert_eq!(*shown, Member { host: "127.0.0.1".into(), ..Default::default() });
    }
}
