//! DeleteRecords (key 21, versions 0-2): lets logs start later (KIP-107).
//!
//! 2: flexible. Offset -1 means the high watermark. The answer carries the new log start once it is durable; segments wholly
//! below it are removed in the background. Refused with POLICY_VIOLATION on topics that are only compacted,
//! on copies, and with `deletion.protection`.

use super::{Stop, due, wait_as_leader};
use crate::acl::{Kind, Operation};
use crate::base::{Call, Need};
use crate::metadata::{TopicRef, is_internal};
use crate::node::{Node, TurnContext};
use crate::partition_answers::{PartDone, PartOp, PartitionAnswers};
use crate::waits::Served;
use sordini_btree::BTreeMap;
use sordini_log::Offset;
use sordini_mutant::mutant;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::delete_records::{
    DeleteRecordsPartition, DeleteRecordsPartitionResult, DeleteRecordsRequest,
    DeleteRecordsResponse, DeleteRecordsTopicResult,
};
use sordini_wire::primitive::Str;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: DeleteRecordsRequest,
) -> Result<Served, Stop> {
    let logs = request.topics.iter().flat_map(|topic| {
        let log = |index| node.replicas.metadata.log_of(&TopicRef::Name(&topic.name), index);
        topic.partitions.iter().filter_map(move |asked| log(asked.partition_index))
    });
    wait_as_leader(node, ctx, logs)?;
    let due = Some(due(ctx, request.timeout_ms));
    // A partition that is named twice is cut where it was named last.
    let mut asked: BTreeMap<Str, BTreeMap<i32, i64>> = BTreeMap::new();
    for topic in request.topics {
        let partitions = asked.entry(topic.name).or_default();
        for DeleteRecordsPartition { partition_index, offset, .. } in topic.partitions {
            partitions.insert(partition_index, offset);
        }
    }
    let mut answers = PartitionAnswers::new(call, asked.values().map(BTreeMap::len).sum());
    let mut slot = 0;
    for (name, partitions) in &asked {
        for (&index, &offset) in partitions {
            let (result, need) = delete(node, ctx, name, index, offset);
            answers.fill(slot, result, mutant!(B29, need, need.filter(|_| slot == 0)));
            slot += 1;
        }
    }
    let (results, needs) = answers.finish();
    let mut results = results.into_iter();
    let topics = asked
        .into_iter()
        .map(|(name, partitions)| DeleteRecordsTopicResult {
            name,
            partitions: results.by_ref().take(partitions.len()).collect(),
            ..DeleteRecordsTopicResult::default()
        })
        .collect();
    let answer = DeleteRecordsResponse { topics, ..DeleteRecordsResponse::default() };
    Ok(Served::Answer { answer: answer.into(), needs, due })
}

fn delete(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    topic: &str,
    partition_index: i32,
    offset: i64,
) -> (DeleteRecordsPartitionResult, Option<Need>) {
    let result = |low_watermark, code: ErrorCode| DeleteRecordsPartitionResult {
        partition_index,
        low_watermark,
        error_code: code.0,
        ..DeleteRecordsPartitionResult::default()
    };
    if !node.rights(ctx).may(Operation::Delete, Kind::Topic, topic) {
        return (result(-1, ErrorCode::TOPIC_AUTHORIZATION_FAILED), None);
    }
    let Some(log) = node.replicas.metadata.log_of(&TopicRef::Name(topic), partition_index) else {
        let code = match node.replicas.is_controller() {
            true => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            false => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        };
        return (result(-1, code), None);
    };
    if is_internal(topic) {
        return (result(-1, ErrorCode::INVALID_TOPIC_EXCEPTION), None);
    }
    if !node.replicas.partitions.leads(log) || !node.replicas.partition(log).knows_log_start() {
        return (result(-1, ErrorCode::NOT_LEADER_OR_FOLLOWER), None);
    }
    let config = &node.replicas.partition(log).config;
    if config.cleanup_compact && !config.cleanup_delete
        || node.replicas.is_copy(log)
        || node.metadata().is_protected(topic)
    {
        return (result(-1, ErrorCode::POLICY_VIOLATION), None);
    }
    let to = match offset {
        -1 => None,
        offset => match u64::try_from(offset) {
            Ok(offset) => Some(Offset(offset)),
            Err(_) => return (result(-1, ErrorCode::OFFSET_OUT_OF_RANGE), None),
        },
    };
    match node.replicas.run(&node.local, &mut node.peers, ctx, PartOp::DeleteRecords { log, to }) {
        PartDone::Trimmed { low_watermark, need } => {
            let detail = format_args!("partition {partition_index} starts at {low_watermark}");
            ctx.request.changes.note("topic", topic, detail, need);
            (result(low_watermark.wire(), ErrorCode::NONE), Some(need))
        }
        _ => (result(-1, ErrorCode::OFFSET_OUT_OF_RANGE), None),
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::delete_records::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let topic = Str::from(TOPIC);
        let partition = DeleteRecordsPartition { offset: -1, ..Default::default() };
        let partitions = vec![partition];
        let topic = DeleteRecordsTopic { name: topic, partitions, ..Default::default() };
        let request =
            DeleteRecordsRequest { topics: vec![topic], timeout_ms: 1000, ..Default::default() };
        vec![case(0, 2, TOPIC_DENIED, &request)]
    }
}
