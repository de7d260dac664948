//! SyncGroup (key 14, versions 0-5): the leader of a classic group hands in the assignment, every
//! member fetches its part.
//!
//! 3: static members (KIP-345). 4: flexible. 5: protocol type and name are compared (KIP-559).
//!
//! The answer waits for the leader's request, and until the assignment is durable.

use super::Stop;
use crate::acl::{Kind, Operation};
use crate::base::Call;
use crate::node::{Node, TurnContext};
use crate::response::group::sync_error;
pub use crate::response::group::sync_response as answer;
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::sync_group::SyncGroupRequest;

/// From this version on, the request must name protocol type and protocol.
const NAMES_PROTOCOL: i16 = 5;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: SyncGroupRequest,
) -> Result<Served, Stop> {
    let names = request.protocol_type.is_some() && request.protocol_name.is_some();
    let wrong = match () {
        () if !node.rights(ctx).may(Operation::Read, Kind::Group, &request.group_id) => {
            Some(ErrorCode::GROUP_AUTHORIZATION_FAILED)
        }
        () if call.version >= NAMES_PROTOCOL && !names => {
            Some(ErrorCode::INCONSISTENT_GROUP_PROTOCOL)
        }
        () if request.group_id.is_empty() => Some(ErrorCode::INVALID_GROUP_ID),
        () => None,
    };
    if let Some(code) = wrong {
        return Ok(Served::now(sync_error(code)));
    }
    let served = node.gather(ctx, call, &request.group_id, |groups, turn| {
        groups.sync(turn, call, &request);
    });
    Ok(served.unwrap_or_else(|why| Served::now(sync_error(why.into()))))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::sync_group::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let group = Str::from(GROUP);
        let request = SyncGroupRequest { group_id: group, ..Default::default() };
        vec![case(0, 4, GROUP_DENIED, &request)]
    }
}
