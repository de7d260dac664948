//! StreamsGroupDescribe (key 89, version 0): state and members of streams groups (KIP-1071).
//!
//! Rejected for each group: a missing one or one of another type (GROUP_ID_NOT_FOUND), and one
//! with a topic that the client may not describe (TOPIC_AUTHORIZATION_FAILED).

use super::{Stop, groups};
use crate::base::{Call, Needs};
use crate::group::Groups;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::message::streams_group_describe::{
    DescribedGroup, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
};
use sordini_wire::primitive::Str;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _: Call,
    request: StreamsGroupDescribeRequest,
) -> Result<Served, Stop> {
    let (mut needs, mut response) = (Needs::none(), StreamsGroupDescribeResponse::default());
    for group_id in super::distinct(request.group_ids, Str::clone) {
        let described =
            groups::describe(node, ctx, (&group_id, &mut needs), |groups: &Groups, _, id| {
                groups.describe_streams(id)
            })
            .and_then(|group| {
                groups::check_visible(node, ctx, &mut topics(&group))?;
                Ok(group)
            });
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
    let all = group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
    all.flat_map(|s| {
        let internal = s.state_changelog_topics.iter().chain(&s.repartition_source_topics);
        s.source_topics.iter().chain(&s.repartition_sink_topics).chain(internal.map(|t| &t.name))
    })
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;

    pub fn cases() -> Vec<Case> {
        let group_ids = vec![STREAMS_GROUP.into()];
        let request = super::StreamsGroupDescribeRequest { group_ids, ..Default::default() };
        vec![case(0, 0, GROUP_DENIED, &request), case(1, 0, TOPIC_DENIED, &request)]
    }
}
