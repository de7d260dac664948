//! DeleteShareGroupOffsets (key 92, version 0): a share group forgets some topics (KIP-932).
//!
//! Rejected: a group with members (NON_EMPTY_GROUP), a missing one or one of another type
//! (GROUP_ID_NOT_FOUND), and a topic in which it has no state (UNKNOWN_TOPIC_OR_PARTITION).

use super::refusal::Refusal;
use super::{Stop, groups};
use crate::acl::{Kind, Operation};
use crate::base::{Call, Need};
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest as Request, DeleteShareGroupOffsetsResponse as Response,
    DeleteShareGroupOffsetsResponseTopic as ResponseTopic,
};
use sordini_wire::primitive::{Str, Uuid};

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _: Call,
    request: Request,
) -> Result<Served, Stop> {
    Ok(match delete(node, ctx, request) {
        Ok((need, responses)) => Served::after(need, Response { responses, ..Default::default() }),
        Err(why) => Served::now(Response {
            error_code: why.code.0,
            error_message: why.text(),
            ..Default::default()
        }),
    })
}

fn delete(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    request: Request,
) -> Result<(Need, Vec<ResponseTopic>), Refusal> {
    let id = &request.group_id;
    groups::admit_named(node, ctx, Operation::Delete, id)?;
    let mut responses = Vec::new();
    for asked in super::distinct(request.topics, |topic| topic.topic_name.clone()) {
        let mut response = ResponseTopic { topic_name: asked.topic_name, ..Default::default() };
        match node.metadata().topic(&response.topic_name) {
            _ if !node.rights(ctx).may(Operation::Read, Kind::Topic, &response.topic_name) => {
                response.error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED.0;
            }
            Some(topic) => response.topic_id = topic.id.into(),
            None => {
                response.error_code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0;
                response.error_message = Some(Str::of("The topic does not exist."));
            }
        }
        responses.push(response);
    }
    let topics: Vec<Uuid> = responses.iter().map(|response| response.topic_id).collect();
    let (done, need) =
        node.coordinate(ctx, id, |groups, turn| groups.delete_windows(turn, id, &topics))?;
    for (response, had_state) in responses.iter_mut().zip(done?) {
        if response.error_code == 0 && !had_state {
            response.topic_id = Uuid::default();
            response.error_code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0;
            response.error_message = Some(Str::of("The group has no offsets in this topic."));
        } else if response.error_code == 0 {
            let detail = format_args!("deleted the offsets of {}", response.topic_name);
            ctx.request.changes.note("group", id, detail, need);
        }
    }
    Ok((need, responses))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::delete_share_group_offsets::*;

    pub fn cases() -> Vec<Case> {
        let topic =
            DeleteShareGroupOffsetsRequestTopic { topic_name: TOPIC.into(), ..Default::default() };
        let (group_id, topics) = (IDLE_SHARE_GROUP.into(), vec![topic]);
        let request = super::Request { group_id, topics, ..Default::default() };
        vec![case(0, 0, GROUP_DENIED, &request), case(1, 0, TOPIC_DENIED, &request)]
    }
}
