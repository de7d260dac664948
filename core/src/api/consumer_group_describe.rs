//! ConsumerGroupDescribe (key 69, versions 0-1): state and members of groups of the new protocol
//! (KIP-848).
//!
//! 1: whether a member speaks the classic protocol (KIP-1099).
//!
//! Refused per group: one that there is not, and a classic one (GROUP_ID_NOT_FOUND, with words).

use super::Stop;
use super::metadata::NOT_ASKED;
use crate::acl::{Kind, Operation};
use crate::base::{Call, Needs};
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::consumer_group_describe::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribedGroup,
};
use sordini_wire::primitive::Str;

/// What is said of a group that would tell of topics which the asker may not see; Kafka's words.
const HIDDEN: &str =
    "The group has described topic(s) that the client is not authorized to describe.";

/// The topics that the description of a group names.
fn topics(group: &DescribedGroup) -> impl Iterator<Item = &Str> {
    group.members.iter().flat_map(|member| {
        let assigned = [&member.assignment, &member.target_assignment];
        let assigned = assigned.into_iter().flat_map(|assignment| &assignment.topic_partitions);
        member.subscribed_topic_names.iter().chain(assigned.map(|topic| &topic.topic_name))
    })
}

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _: Call,
    request: ConsumerGroupDescribeRequest,
) -> Result<Served, Stop> {
    let mut needs = Needs::none();
    let mut groups = Vec::with_capacity(request.group_ids.len());
    for group_id in super::distinct(request.group_ids, Str::clone) {
        let authorized_operations = match request.include_authorized_operations {
            true => node.rights(ctx).operations(Kind::Group, &group_id),
            false => NOT_ASKED,
        };
        let described = match () {
            () if !node.rights(ctx).may(Operation::Describe, Kind::Group, &group_id) => {
                Err((ErrorCode::GROUP_AUTHORIZATION_FAILED, None))
            }
            () if group_id.is_empty() => Err((ErrorCode::INVALID_GROUP_ID, None)),
            () => match node.coordinate(ctx, &group_id, |groups, turn| {
                groups.describe_consumers(turn, &group_id)
            }) {
                Err(why) => Err((why.into(), None)),
                Ok((described, need)) => {
                    needs.add([need]);
                    let not_found =
                        |words: String| (ErrorCode::GROUP_ID_NOT_FOUND, Some(Str::message(&words)));
                    described.map_err(not_found)
                }
            },
        };
        let rights = node.rights(ctx);
        let may_see = |topic: &Str| rights.may(Operation::Describe, Kind::Topic, topic);
        let hidden = || (ErrorCode::TOPIC_AUTHORIZATION_FAILED, Some(Str::of(HIDDEN)));
        let described = described.and_then(|group| {
            let is_shown = topics(&group).all(may_see);
            if is_shown { Ok(group) } else { Err(hidden()) }
        });
        groups.push(match described {
            Ok(group) => DescribedGroup { authorized_operations, ..group },
            Err((code, error_message)) => DescribedGroup {
                group_id,
                error_code: code.0,
                error_message,
                ..DescribedGroup::default()
            },
        });
    }
    let answer = ConsumerGroupDescribeResponse { groups, ..Default::default() };
    Ok(Served::after(needs, answer))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::consumer_group_describe::*;

    pub fn cases() -> Vec<Case> {
        let group_ids = vec![NEW_GROUP.into()];
        let request = ConsumerGroupDescribeRequest { group_ids, ..Default::default() };
        vec![case(0, 1, GROUP_DENIED, &request), case(1, 1, TOPIC_DENIED, &request)]
    }
}
