//! ShareGroupDescribe (key 77, version 1): state and members of share groups (KIP-932).
//!
//! Rejected for each group: a missing one or one of another type (GROUP_ID_NOT_FOUND), and one
//! with a topic that the client may not describe (TOPIC_AUTHORIZATION_FAILED).

use super::{Stop, groups};
use crate::base::{Call, Needs};
use crate::group::Groups;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::message::share_group_describe::{
    DescribedGroup, ShareGroupDescribeRequest, ShareGroupDescribeResponse,
};
use sordini_wire::primitive::Str;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _: Call,
    request: ShareGroupDescribeRequest,
) -> Result<Served, Stop> {
    let (mut needs, mut response) = (Needs::none(), ShareGroupDescribeResponse::default());
    for group_id in super::distinct(request.group_ids, Str::clone) {
        let described =
            groups::describe(node, ctx, (&group_id, &mut needs), Groups::describe_share).and_then(
                |group| {
                    groups::check_visible(node, ctx, &mut topics(&group))?;
                    Ok(group)
                },
            );
        let is_asked = request.include_authorized_operations;
        response.groups.push(match described {
            Ok(group) => DescribedGroup {
                authorized_operations: groups::operations(node, ctx, &group_id, is_asked),
                ..group
            },
            Err(why) => DescribedGroup {
                group_id,
                error_code: why.code.0,
                error_message: why.text(),
                ..Default::default()
            },
        });
    }
    Ok(Served::after(needs, response))
}

/// The topics that a description names.
fn topics(group: &DescribedGroup) -> impl Iterator<Item = &Str> {
    group.members.iter().flat_map(|member| {
        let assigned = member.assignment.topic_partitions.iter().map(|topic| &topic.topic_name);
        member.subscribed_topic_names.iter().chain(assigned)
    })
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;

    pub fn cases() -> Vec<Case> {
        let group_ids = vec![SHARE_GROUP.into()];
        let request = super::ShareGroupDescribeRequest { group_ids, ..Default::default() };
        vec![case(0, 1, GROUP_DENIED, &request), case(1, 1, TOPIC_DENIED, &request)]
    }
}
