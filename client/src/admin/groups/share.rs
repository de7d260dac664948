//! Describes share groups (KIP-932).

use super::{Described, Group, Member, SHARE, host, refused};
use crate::Connection;
use anyhow::Result;
use sordini_wire::message::share_group_describe::{
    self as wire, DescribedGroup, ShareGroupDescribeRequest,
};
use sordini_wire::primitive::Str;

/// Nothing, if the broker has no share groups.
pub(super) fn describe(link: &mut Connection, group_ids: Vec<Str>) -> Result<Described> {
    if link.version::<ShareGroupDescribeRequest>(i16::MAX).is_err() {
        return Ok(Vec::new());
    }
    let groups = link.call(&ShareGroupDescribeRequest { group_ids, ..Default::default() })?.groups;
    Ok(groups.into_iter().map(|group| (group.group_id.clone(), convert(group))).collect())
}

fn convert(group: DescribedGroup) -> Result<Group> {
    refused(group.error_code, group.error_message.as_ref(), &group.group_id)?;
    let member = |member: wire::Member| {
        let partitions = member.assignment.topic_partitions.into_iter();
        let shown = Member {
            client: member.client_id,
            host: host(&member.client_host),
            wants: member.subscribed_topic_names,
            owns: partitions.map(|topic| (topic.topic_name, topic.partitions)).collect(),
            ..Member::default()
        };
        (member.member_id, shown)
    };
    Ok(Group {
        state: group.group_state,
        kind: SHARE,
        protocol: Str::of(SHARE),
        assignor: group.assignor_name,
        members: group.members.into_iter().map(member).collect(),
        topology: None,
    })
}
