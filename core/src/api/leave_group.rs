//! LeaveGroup (key 13, versions 0-5): members of a classic group go.
//!
//! 3: several members, static ones too (KIP-345). 4: flexible. 5: a reason (KIP-800).
//!
//! An administrator sends static members away by their instance id alone.

use super::Stop;
use crate::acl::{Kind, Operation};
use crate::base::{Call, Need};
use crate::group::Refusal;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::leave_group::{
    LeaveGroupRequest, LeaveGroupResponse, MemberIdentity, MemberResponse,
};

/// From this version on, several members go at a time.
const SEVERAL: i16 = 3;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: LeaveGroupRequest,
) -> Result<Served, Stop> {
    let failed = |code: ErrorCode| LeaveGroupResponse { error_code: code.0, ..Default::default() };
    if !node.rights(ctx).may(Operation::Read, Kind::Group, &request.group_id) {
        return Ok(Served::now(failed(ErrorCode::GROUP_AUTHORIZATION_FAILED)));
    }
    if request.group_id.is_empty() {
        return Ok(Served::now(failed(ErrorCode::INVALID_GROUP_ID)));
    }
    let leaving = match call.version {
        SEVERAL.. => request.members,
        _ => vec![MemberIdentity { member_id: request.member_id, ..Default::default() }],
    };
    let done = node.coordinate(ctx, &request.group_id, |groups, turn| {
        groups.leave(turn, &request.group_id, &leaving)
    });
    let (left, need) = match done {
        Ok((Some(left), need)) => (left, need),
        Ok((None, _)) => (vec![Err(Refusal::UnknownMember); leaving.len()], Need::Nothing),
        Err(why) => {
            return Ok(Served::now(failed(why.into())));
        }
    };
    let codes = left.into_iter().map(|l| l.map_or_else(ErrorCode::from, |()| ErrorCode::NONE));
    let member = |(member, code): (MemberIdentity, ErrorCode)| MemberResponse {
        member_id: member.member_id,
        group_instance_id: member.group_instance_id,
        error_code: code.0,
        ..Default::default()
    };
    let members: Vec<MemberResponse> = leaving.into_iter().zip(codes).map(member).collect();
    let answer = match call.version {
        SEVERAL.. => LeaveGroupResponse { members, ..Default::default() },
        _ => LeaveGroupResponse { error_code: members[0].error_code, ..Default::default() },
    };
    Ok(Served::after(need, answer))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::leave_group::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let group = Str::from(GROUP);
        let members = vec![MemberIdentity::default()];
        let request = LeaveGroupRequest { group_id: group, members, ..Default::default() };
        vec![case(0, 5, GROUP_DENIED, &request)]
    }
}
