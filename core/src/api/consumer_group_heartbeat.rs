//! ConsumerGroupHeartbeat (key 68, versions 0-1): join, stay in and leave a group of the new
//! protocol (KIP-848).
//!
//! 1: subscriptions by regular expression; members make their own id (KIP-1082).
//!
//! A member that is told nothing new is answered at once, whatever the disk does. Refused: what
//! says too little or contradicts itself (INVALID_REQUEST), an unknown assignor
//! (UNSUPPORTED_ASSIGNOR), a regular expression that is none (INVALID_REGULAR_EXPRESSION), and what
//! the group itself does not take. Once groups have used their part of a full disk's reserve, a
//! join gets COORDINATOR_NOT_AVAILABLE.

use super::Stop;
use super::groups::check_space;
use crate::acl::{Kind, Operation};
use crate::base::{Call, Needs};
use crate::config::group_coordinator::GroupSettings;
use crate::group::consumer::{Heard, check_pattern};
use crate::group::{Leaves, consumer};
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};
use sordini_wire::primitive::Str;

/// From this version on, members make their own id.
const OWN_ID: i16 = 1;
/// Epoch of a member that joins, of one that leaves, and of a static one that leaves for a while.
const JOINS: i32 = 0;
const LEAVES: i32 = -1;
const LEAVES_FOR_A_WHILE: i32 = -2;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: ConsumerGroupHeartbeatRequest,
) -> Result<Served, Stop> {
    let refused = |code: ErrorCode, words: Option<String>| ConsumerGroupHeartbeatResponse {
        error_code: code.0,
        error_message: words.as_deref().map(Str::message),
        ..Default::default()
    };
    let rights = node.rights(ctx);
    if !rights.may(Operation::Read, Kind::Group, &request.group_id) {
        return Ok(Served::now(refused(ErrorCode::GROUP_AUTHORIZATION_FAILED, None)));
    }
    let mut names = request.subscribed_topic_names.iter().flatten();
    if !names.all(|name| rights.may(Operation::Describe, Kind::Topic, name)) {
        return Ok(Served::now(refused(ErrorCode::TOPIC_AUTHORIZATION_FAILED, None)));
    }
    if let Err((code, words)) = check(call.version, &node.config().groups, &request) {
        return Ok(Served::now(refused(code, Some(words))));
    }
    if request.member_epoch == JOINS
        && let Err(why) = check_space(node, &request.group_id)
    {
        let error_message = why.text();
        let response = ConsumerGroupHeartbeatResponse { error_message, ..refused(why.code, None) };
        return Ok(Served::now(response));
    }
    let client = ctx.request.client.clone();
    let heard = node.coordinate(ctx, &request.group_id, |groups, turn| {
        groups.consumer_heartbeat(turn, &client, &request)
    });
    Ok(match heard {
        Err(why) => Served::now(refused(why.into(), None)),
        Ok((Err(consumer::Refused { why, words }), _)) => {
            Served::now(refused(why.into(), Some(words)))
        }
        Ok((Ok(Heard { response, leaves }), need)) => {
            let needs = match leaves {
                Leaves::Now => Needs::none(),
                Leaves::Committed => need.into(),
            };
            Served::after(needs, response)
        }
    })
}

/// What is wrong with a request, whatever its group.
fn check(
    version: i16,
    settings: &GroupSettings,
    request: &ConsumerGroupHeartbeatRequest,
) -> Result<(), (ErrorCode, String)> {
    let epoch = request.member_epoch;
    let blank = |text: &Option<Str>| text.as_ref().is_some_and(|text| text.trim().is_empty());
    let needs_id = version >= OWN_ID || epoch != JOINS;
    let topics = request.topic_partitions.as_ref();
    let names_no_topics =
        request.subscribed_topic_names.is_none() && request.subscribed_topic_regex.is_none();
    let wrong = match () {
        () if needs_id && request.member_id.trim().is_empty() => "MemberId can't be empty.",
        () if request.group_id.trim().is_empty() => "GroupId can't be empty.",
        () if blank(&request.instance_id) => "InstanceId can't be empty.",
        () if blank(&request.rack_id) => "RackId can't be empty.",
        () if epoch == JOINS && request.rebalance_timeout_ms == -1 => {
            "RebalanceTimeoutMs must be provided in first request."
        }
        () if epoch == JOINS && topics.is_none_or(|topics| !topics.is_empty()) => {
            "TopicPartitions must be empty when (re-)joining."
        }
        () if epoch == JOINS && names_no_topics => {
            "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when \
             (re-)joining."
        }
        () if epoch == LEAVES_FOR_A_WHILE && request.instance_id.is_none() => {
            "InstanceId can't be null."
        }
        () if epoch < LEAVES.min(LEAVES_FOR_A_WHILE) => "MemberEpoch is invalid.",
        () => "",
    };
    if !wrong.is_empty() {
        return Err((ErrorCode::INVALID_REQUEST, wrong.into()));
    }
    let assignors = settings.consumer.assignors.iter().map(|assignor| assignor.name());
    if let Some(name) = &request.server_assignor
        && !assignors.clone().any(|known| known == &**name)
    {
        let known = assignors.collect::<Vec<_>>().join(", ");
        let words =
            format!("ServerAssignor {name} is not supported. Supported assignors: {known}.");
        return Err((ErrorCode::UNSUPPORTED_ASSIGNOR, words));
    }
    let pattern = request.subscribed_topic_regex.as_ref().filter(|pattern| !pattern.is_empty());
    match pattern.map(|pattern| (pattern, check_pattern(pattern))) {
        Some((pattern, Err(why))) => {
            let words = format!(
                "SubscribedTopicRegex `{pattern}` is not a valid regular expression: {why}."
            );
            Err((ErrorCode::INVALID_REGULAR_EXPRESSION, words))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;

    pub fn cases() -> Vec<Case> {
        vec![case(0, 1, GROUP_DENIED, &join("other")), case(1, 1, TOPIC_DENIED, &join("other"))]
    }
}
