//! DescribeGroups (key 15, versions 0-6): state and members of classic groups.
//!
//! 3: authorized operations (KIP-430). 4: static members (KIP-345). 5: flexible. 6: a group that
//! there is not is GROUP_ID_NOT_FOUND, with a message (KIP-1043); before, it was Dead without an
//! error. A group of the new protocol is none here.

use super::Stop;
use super::metadata::NOT_ASKED;
use crate::acl::{Kind, Operation};
use crate::base::{Call, Need, Needs};
use crate::group::describe::Described;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_groups::{
    DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup,
};
use sordini_wire::primitive::Str;

/// From this version on, a group that there is not is an error.
const NOT_FOUND: i16 = 6;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: DescribeGroupsRequest,
) -> Result<Served, Stop> {
    let mut needs = Needs::none();
    let mut groups = Vec::with_capacity(request.groups.len());
    for id in super::distinct(request.groups, Str::clone) {
        let operations = match request.include_authorized_operations {
            true => node.rights(ctx).operations(Kind::Group, &id),
            false => NOT_ASKED,
        };
        let (group, need) = describe(node, ctx, call.version, id, operations);
        needs.add(need);
        groups.push(group);
    }
    let answer = DescribeGroupsResponse { groups, ..DescribeGroupsResponse::default() };
    Ok(Served::after(needs, answer))
}

fn describe(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    version: i16,
    id: Str,
    operations: i32,
) -> (DescribedGroup, Option<Need>) {
    let failed = |group_id: Str, code: ErrorCode, message: Option<Str>| DescribedGroup {
        group_id,
        error_code: code.0,
        error_message: message,
        ..DescribedGroup::default()
    };
    if !node.rights(ctx).may(Operation::Describe, Kind::Group, &id) {
        return (failed(id, ErrorCode::GROUP_AUTHORIZATION_FAILED, None), None);
    }
    match node.coordinate(ctx, &id, |groups, _| groups.describe(&id)) {
        Err(why) => (failed(id, why.into(), None), None),
        Ok((Err(words), need)) => {
            let (code, message) = match version {
                NOT_FOUND.. => (ErrorCode::GROUP_ID_NOT_FOUND, Some(Str::message(&words))),
                _ => (ErrorCode::NONE, None),
            };
            let group = DescribedGroup {
                group_state: Str::of("Dead"),
                authorized_operations: if code == ErrorCode::NONE { operations } else { NOT_ASKED },
                ..failed(id, code, message)
            };
            (group, Some(need))
        }
        Ok((Ok(Described { state, protocol_type, protocol, members }), need)) => {
            let group = DescribedGroup {
                group_id: id,
                group_state: Str::of(state),
                protocol_type,
                protocol_data: protocol,
                members,
                authorized_operations: operations,
                ..DescribedGroup::default()
            };
            (group, Some(need))
        }
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::describe_groups::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let group = Str::from(GROUP);
        let request = DescribeGroupsRequest { groups: vec![group], ..Default::default() };
        vec![case(0, 5, GROUP_DENIED, &request)]
    }
}
