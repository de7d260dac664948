//! DeleteGroups (key 42, versions 0-3): forget groups without members, and their offsets (KIP-229).
//!
//! 2: flexible. 3: a text for each error, where there is more to say. Refused per group: one that there is not (GROUP_ID_NOT_FOUND), and one with members
//! (NON_EMPTY_GROUP).

use super::Stop;
use crate::acl::{Kind, Operation};
use crate::base::{Call, Needs};
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::delete_groups::{
    DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse,
};

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _: Call,
    request: DeleteGroupsRequest,
) -> Result<Served, Stop> {
    let mut needs = Needs::none();
    let mut results = Vec::with_capacity(request.groups_names.len());
    for group_id in super::distinct(request.groups_names, Clone::clone) {
        let done = match () {
            () if !node.rights(ctx).may(Operation::Delete, Kind::Group, &group_id) => {
                Err(ErrorCode::GROUP_AUTHORIZATION_FAILED)
            }
            () => match node
                .coordinate(ctx, &group_id, |groups, turn| groups.delete(turn, &group_id))
            {
                Ok((done, need)) => {
                    needs.add([need]);
                    if done.is_ok() {
                        ctx.request.changes.note("group", &group_id, "deleted", need);
                    }
                    done.map_err(ErrorCode::from)
                }
                Err(why) => Err(why.into()),
            },
        };
        let error_code = done.map_or_else(|code| code.0, |()| 0);
        results.push(DeletableGroupResult { group_id, error_code, ..Default::default() });
    }
    let answer = DeleteGroupsResponse { results, ..DeleteGroupsResponse::default() };
    Ok(Served::after(needs, answer))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::delete_groups::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let group = Str::from(GROUP);
        let request = DeleteGroupsRequest { groups_names: vec![group], ..Default::default() };
        vec![case(0, 2, GROUP_DENIED, &request)]
    }
}
