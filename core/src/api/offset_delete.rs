//! OffsetDelete (key 47, version 0): forget what a group committed for some partitions (KIP-496).
//!
//! Refused: an unknown group (GROUP_ID_NOT_FOUND), a group with members that is none of consumers
//! (NON_EMPTY_GROUP); per partition an unknown one, and those of topics to which members are
//! subscribed (GROUP_SUBSCRIBED_TO_TOPIC). A partition for which nothing was committed is no error.

use super::Stop;
use crate::acl::{Kind, Operation};
use crate::base::Call;
use crate::group::offsets::Forgotten;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestTopic, OffsetDeleteResponse,
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use sordini_wire::primitive::Str;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _: Call,
    request: OffsetDeleteRequest,
) -> Result<Served, Stop> {
    let failed =
        |code: ErrorCode| OffsetDeleteResponse { error_code: code.0, ..Default::default() };
    let rights = node.rights(ctx);
    if !rights.may(Operation::Delete, Kind::Group, &request.group_id) {
        return Ok(Served::now(failed(ErrorCode::GROUP_AUTHORIZATION_FAILED)));
    }
    let may_read =
        |topic: &OffsetDeleteRequestTopic| rights.may(Operation::Read, Kind::Topic, &topic.name);
    let may_read: Vec<bool> = request.topics.iter().map(may_read).collect();
    if request.group_id.is_empty() {
        return Ok(Served::now(failed(ErrorCode::INVALID_GROUP_ID)));
    }
    let asked: Vec<(Str, i32)> = request
        .topics
        .iter()
        .zip(&may_read)
        .filter(|(_, may_read)| **may_read)
        .flat_map(|(topic, _)| partitions(topic))
        .collect();
    let done = node.coordinate(ctx, &request.group_id, |groups, turn| {
        groups.forget_offsets(turn, &request.group_id, &asked)
    });
    let (forgotten, need) = match done {
        Ok((Ok(forgotten), need)) => (forgotten, need),
        Ok((Err(why), _)) | Err(why) => {
            return Ok(Served::now(failed(why.into())));
        }
    };
    for ((topic, index), what) in asked.iter().zip(&forgotten) {
        if matches!(what, Forgotten::Done) {
            let detail = format_args!("deleted the offset of {topic}-{index}");
            ctx.request.changes.note("group", &request.group_id, detail, need);
        }
    }
    let code = |what: Forgotten| match what {
        Forgotten::Done => ErrorCode::NONE,
        Forgotten::UnknownPartition => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        Forgotten::Subscribed => ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC,
    };
    let mut codes = forgotten.into_iter().map(code);
    let mut code = |may_read: bool| match may_read {
        true => codes.next().expect("one for each that was asked for"),
        false => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
    };
    let topic = |(topic, may_read): (OffsetDeleteRequestTopic, bool)| OffsetDeleteResponseTopic {
        partitions: topic
            .partitions
            .iter()
            .map(|partition| OffsetDeleteResponsePartition {
                partition_index: partition.partition_index,
                error_code: code(may_read).0,
                ..Default::default()
            })
            .collect(),
        name: topic.name,
        ..Default::default()
    };
    let topics = request.topics.into_iter().zip(may_read).map(topic).collect();
    let answer = OffsetDeleteResponse { topics, ..OffsetDeleteResponse::default() };
    Ok(Served::after(need, answer))
}

fn partitions(topic: &OffsetDeleteRequestTopic) -> impl Iterator<Item = (Str, i32)> {
    topic.partitions.iter().map(|partition| (topic.name.clone(), partition.partition_index))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::offset_delete::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let topic = Str::from(TOPIC);
        let group = Str::from(GROUP);
        let partitions = vec![OffsetDeleteRequestPartition::default()];
        let topic = OffsetDeleteRequestTopic { name: topic, partitions, ..Default::default() };
        let topics = vec![topic];
        let request = OffsetDeleteRequest { group_id: group, topics, ..Default::default() };
        vec![case(0, 0, GROUP_DENIED, &request), case(1, 0, TOPIC_DENIED, &request)]
    }
}
