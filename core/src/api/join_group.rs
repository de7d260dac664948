//! JoinGroup (key 11, versions 0-9): become a member of a classic group, or stay one in its next
//! generation.
//!
//! 1: a time limit for rebalancing (KIP-62). 4: who comes without an id is given one and comes
//! again (KIP-394). 5: static members (KIP-345). 6: flexible. 7: protocol type (KIP-559). 8: a
//! reason (KIP-800). 9: the leader may be told to leave the assignment as it is (KIP-814).
//!
//! The answer waits until all members have joined, or the time for it is over. Refused: an empty
//! group id (INVALID_GROUP_ID), a session timeout outside the broker's bounds
//! (INVALID_SESSION_TIMEOUT), and what the group itself does not take.

use super::Stop;
use crate::acl::{Kind, Operation};
use crate::base::Call;
use crate::group::Refusal;
use crate::node::{Node, TurnContext};
use crate::response::group::join_error;
pub use crate::response::group::join_response as answer;
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::join_group::JoinGroupRequest;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: JoinGroupRequest,
) -> Result<Served, Stop> {
    let settings = &node.config().groups;
    let session = settings.session_ms_min..=settings.session_ms_max;
    let wrong = match () {
        () if !node.rights(ctx).may(Operation::Read, Kind::Group, &request.group_id) => {
            Some(ErrorCode::GROUP_AUTHORIZATION_FAILED)
        }
        () if request.group_id.is_empty() => Some(ErrorCode::INVALID_GROUP_ID),
        () if !session.contains(&request.session_timeout_ms) => {
            Some(ErrorCode::INVALID_SESSION_TIMEOUT)
        }
        () => super::groups::check_space(node, &request.group_id).err().map(|why| why.code),
    };
    let member = request.member_id.clone();
    if let Some(code) = wrong {
        return Ok(Served::now(join_error(call.version, member, code)));
    }
    let client = ctx.request.client.clone();
    let served = node.gather(ctx, call, &request.group_id, |groups, turn| {
        groups.join(turn, call, &client, &request);
    });
    let refused = |why: Refusal| Served::now(join_error(call.version, member, why.into()));
    Ok(served.unwrap_or_else(refused))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::join_group::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let group = Str::from(GROUP);
        let request = JoinGroupRequest {
            group_id: group,
            session_timeout_ms: 10_000,
            rebalance_timeout_ms: 10_000,
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupRequestProtocol::default()],
            ..Default::default()
        };
        vec![case(0, 9, GROUP_DENIED, &request)]
    }
}
