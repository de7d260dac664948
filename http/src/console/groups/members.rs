//! The members of groups, in either group protocol.

use anyhow::Result;
use sordini_client::{Connection, Str, TopicPartition, check_code};
use sordini_wire::message::consumer_group_describe::ConsumerGroupDescribeRequest;
use sordini_wire::message::describe_groups::DescribeGroupsRequest;
use sordini_wire::message::list_groups::ListedGroup;
use sordini_wire::record::group::subscription::{ConsumerProtocolAssignment, read};
use std::collections::BTreeMap;

/// A member of a group.
pub struct Member {
    /// The member ID.
    pub id: Str,
    /// `group.instance.id` of a static member.
    pub instance: Option<Str>,
    /// Its `client.id`.
    pub client: Str,
    /// Its address.
    pub host: Str,
    /// The partitions assigned to it, sorted.
    pub partitions: Vec<TopicPartition>,
}

/// Asks a coordinator for the members of its groups.
pub fn describe(
    link: &mut Connection,
    groups: &[&ListedGroup],
) -> Result<BTreeMap<Str, Result<Vec<Member>>>> {
    let named = |is_new: bool| -> Vec<Str> {
        let groups = groups.iter().filter(|one| (&*one.group_type == "consumer") == is_new);
        groups.map(|one| one.group_id.clone()).collect()
    };
    let mut found = BTreeMap::new();
    let mut add = |name: Str, code, mut members: Vec<Member>| {
        members.sort_by(|a, b| a.id.cmp(&b.id));
        members.iter_mut().for_each(|member| member.partitions.sort());
        let checked = check_code(code, None, || "describe a group".into());
        found.insert(name, checked.map(|()| members));
    };
    let request = ConsumerGroupDescribeRequest { group_ids: named(true), ..Default::default() };
    if !request.group_ids.is_empty() {
        for group in link.call(&request)?.groups {
            let members = group.members.into_iter().map(|member| {
                let topics = member.assignment.topic_partitions.into_iter();
                Member {
                    id: member.member_id,
                    instance: member.instance_id,
                    client: member.client_id,
                    host: member.client_host,
                    partitions: flatten(topics.map(|one| (one.topic_name, one.partitions))),
                }
            });
            add(group.group_id, group.error_code, members.collect());
        }
    }
    let request = DescribeGroupsRequest { groups: named(false), ..Default::default() };
    if !request.groups.is_empty() {
        for group in link.call(&request)?.groups {
            let is_consumer = &*group.protocol_type == "consumer";
            let members = group.members.into_iter().map(|member| {
                // The members choose these bytes, and have none during a rebalance.
                let assignment = read::<ConsumerProtocolAssignment>(member.member_assignment);
                let assignment = assignment.ok().filter(|_| is_consumer).unwrap_or_default();
                let topics = assignment.assigned_partitions.into_iter();
                Member {
                    id: member.member_id,
                    instance: member.group_instance_id,
                    client: member.client_id,
                    host: member.client_host,
                    partitions: flatten(topics.map(|one| (one.topic, one.partitions))),
                }
            });
            add(group.group_id, group.error_code, members.collect());
        }
    }
    Ok(found)
}

fn flatten(topics: impl Iterator<Item = (Str, Vec<i32>)>) -> Vec<TopicPartition> {
    topics.flat_map(|(name, all)| all.into_iter().map(move |index| (name.clone(), index))).collect()
}
