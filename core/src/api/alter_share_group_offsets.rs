//! AlterShareGroupOffsets (key 91, version 0): sets start offsets of a share group (KIP-932).
//!
//! The group is created if need be, and forgets its delivery counts there. Rejected: a group with
//! members (NON_EMPTY_GROUP), one of another type (GROUP_ID_NOT_FOUND), and unknown partitions.

use super::refusal::Refusal;
use super::{Stop, groups};
use crate::acl::{Kind, Operation};
use crate::base::{Call, Need};
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest as Request, AlterShareGroupOffsetsResponse as Response,
    AlterShareGroupOffsetsResponsePartition as ResponsePartition,
    AlterShareGroupOffsetsResponseTopic as ResponseTopic,
};
use sordini_wire::primitive::Str;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _: Call,
    request: Request,
) -> Result<Served, Stop> {
    Ok(match alter(node, ctx, &request) {
        Ok((need, responses)) => Served::after(need, Response { responses, ..Default::default() }),
        Err(why) => Served::now(Response {
            error_code: why.code.0,
            error_message: why.text(),
            ..Default::default()
        }),
    })
}

fn alter(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    request: &Request,
) -> Result<(Need, Vec<ResponseTopic>), Refusal> {
    let id = &request.group_id;
    groups::admit_named(node, ctx, Operation::Read, id).map_err(Refusal::explained)?;
    groups::check_space(node, id)?;
    let (mut starts, mut responses) = (Vec::new(), Vec::new());
    for asked in &request.topics {
        let may_read = node.rights(ctx).may(Operation::Read, Kind::Topic, &asked.topic_name);
        let topic = node.metadata().topic(&asked.topic_name).filter(|_| may_read);
        let topic_id = topic.map(|topic| topic.id.into()).unwrap_or_default();
        let mut partitions = Vec::new();
        for partition in &asked.partitions {
            let partition_index = partition.partition_index;
            let code = match topic.and_then(|topic| topic.partition(partition_index)) {
                Some(_) => ErrorCode::NONE,
                None if may_read => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                None => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            };
            let start = ((topic_id, partition_index), partition.start_offset);
            starts.extend((code == ErrorCode::NONE).then_some(start));
            let error_code = code.0;
            partitions.push(ResponsePartition {
                partition_index,
                error_code,
                error_message: (error_code != 0).then(|| Str::of(code.message())),
                ..Default::default()
            });
        }
        let topic_name = asked.topic_name.clone();
        responses.push(ResponseTopic { topic_name, topic_id, partitions, ..Default::default() });
    }
    let (done, need) =
        node.coordinate(ctx, id, |groups, turn| groups.reset_windows(turn, id, &starts))?;
    done?;
    for ((topic, index), start) in starts {
        let topic = node.metadata().topic_by_id(crate::metadata::TopicId(topic.0));
        let detail = format!("set {}-{index}={start}", topic.map_or("", |topic| &topic.name));
        ctx.request.changes.note("group", id, detail, need);
    }
    Ok((need, responses))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::alter_share_group_offsets::*;

    pub fn cases() -> Vec<Case> {
        let (topic_name, partitions) = (TOPIC.into(), vec![Default::default()]);
        let topic =
            AlterShareGroupOffsetsRequestTopic { topic_name, partitions, ..Default::default() };
        let request =
            super::Request { group_id: "other".into(), topics: vec![topic], ..Default::default() };
        vec![case(0, 0, GROUP_DENIED, &request), case(1, 0, TOPIC_DENIED, &request)]
    }
}
