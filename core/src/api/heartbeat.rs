//! Heartbeat (key 12, versions 0-4): a member of a classic group is alive, and asks whether it must
//! join again.
//!
//! 3: static members (KIP-345). 4: flexible.
//!
//! It is answered at once, whatever the disk does. REBALANCE_IN_PROGRESS: join again.

use super::Stop;
use crate::acl::{Kind, Operation};
use crate::base::Call;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::heartbeat::{HeartbeatRequest, HeartbeatResponse};

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _: Call,
    request: HeartbeatRequest,
) -> Result<Served, Stop> {
    let code = match () {
        () if !node.rights(ctx).may(Operation::Read, Kind::Group, &request.group_id) => {
            ErrorCode::GROUP_AUTHORIZATION_FAILED
        }
        () if request.group_id.is_empty() => ErrorCode::INVALID_GROUP_ID,
        () => {
            let heard = node.coordinate(ctx, &request.group_id, |groups, turn| {
                groups.heartbeat(turn, &request)
            });
            heard.and_then(|(done, _)| done).map_or_else(ErrorCode::from, |()| ErrorCode::NONE)
        }
    };
    let answer = HeartbeatResponse { error_code: code.0, ..HeartbeatResponse::default() };
    Ok(Served::now(answer))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::heartbeat::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let group = Str::from(GROUP);
        let request = HeartbeatRequest { group_id: group, ..Default::default() };
        vec![case(0, 4, GROUP_DENIED, &request)]
    }
}
