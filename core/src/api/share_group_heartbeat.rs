//! ShareGroupHeartbeat (key 76, version 1): join, stay in and leave a share group (KIP-932).
//!
//! A member gets its partitions with its first heartbeat. One that is told nothing new is answered
//! at once. Rejected: an incomplete request (INVALID_REQUEST), a group of another type
//! (GROUP_ID_NOT_FOUND), and a join once groups have used their part of a full disk's reserve
//! (COORDINATOR_NOT_AVAILABLE). The first member for a mirrored topic retries until the start
//! offsets are copied (COORDINATOR_LOAD_IN_PROGRESS).

use super::Stop;
use super::groups::{JOINS, admit_heartbeat, beat, check_member_id};
use super::refusal::Refusal;
use crate::base::{Call, Needs};
use crate::mirror::Asker;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::share_group_heartbeat::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _: Call,
    request: ShareGroupHeartbeatRequest,
) -> Result<Served, Stop> {
    Ok(match serve(node, ctx, &request) {
        Ok((needs, response)) => Served::after(needs, response),
        Err(why) => Served::now(ShareGroupHeartbeatResponse {
            error_code: why.code.0,
            error_message: why.text(),
            ..Default::default()
        }),
    })
}

fn serve(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    request: &ShareGroupHeartbeatRequest,
) -> Result<(Needs, ShareGroupHeartbeatResponse), Refusal> {
    let (group, epoch) = (&request.group_id, request.member_epoch);
    let topics = request.subscribed_topic_names.as_deref().unwrap_or_default();
    admit_heartbeat(node, ctx, (group, epoch), &mut topics.iter())?;
    check_member_id(&request.member_id)?;
    let wrong = match () {
        () if group.trim().is_empty() => Some("GroupId can't be empty."),
        () if request.rack_id.as_ref().is_some_and(|rack| rack.trim().is_empty()) => {
            Some("RackId can't be empty.")
        }
        () if epoch == JOINS && topics.is_empty() => {
            Some("SubscribedTopicNames must be set in first request.")
        }
        () if epoch < -1 => Some("MemberEpoch is invalid."),
        () => None,
    };
    wrong.map_or(Ok(()), |why| Err(Refusal::invalid(why)))?;
    if epoch == JOINS && !node.metadata().mirrors().mirrors.is_empty() {
        let ids = topics.iter().filter_map(|name| Some(node.metadata().topic(name)?.id)).collect();
        if node.awaits_offsets(ctx, group, &ids, Asker::ShareJoin) {
            let why = "the group's start offsets are being copied from a mirror's source";
            return Err(Refusal::new(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, why));
        }
    }
    let client = ctx.request.client.clone();
    let ((done, surplus), need) = node.coordinate(ctx, group, |groups, turn| {
        let done = groups.share_heartbeat(turn, &client, request);
        (done, groups.share_surplus(group, &request.member_id))
    })?;
    let done = done?;
    if let Some(surplus) = surplus {
        // Until the member has acted on the response to its next heartbeat.
        let ms = 2 * done.response.heartbeat_interval_ms.max(0) as u64;
        node.deliveries.request_drain(&node.replicas, &node.local, &surplus, ms);
    }
    Ok(beat(done, need))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;

    pub fn cases() -> Vec<Case> {
        let request = join_share("other");
        vec![case(0, 1, GROUP_DENIED, &request), case(1, 1, TOPIC_DENIED, &request)]
    }
}
