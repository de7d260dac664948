//! TxnOffsetCommit (key 28, versions 0-6): offsets that count once their transaction is committed.
//!
//! 2: leader epochs (KIP-320). 3: members and generations (KIP-447), flexible. 4: TRANSACTION_ABORTABLE.
//! 5: the broker makes the offsets part of the transaction by itself (KIP-890).
//! 6: topics by id (KIP-1319); GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH, which were ILLEGAL_GENERATION.
//!
//! Answered when they are durable. Refused: all of a request whose producer or member has been
//! replaced, or that names a share group; per partition an unknown one, and too much metadata.

use super::offset_commit::{check, named_topics};
use super::transactions::{Knows, join};
use super::{Stop, wait_as_coordinator};
use crate::acl::{Kind, Operation};
use crate::base::{Call, Needs};
use crate::group::Refusal;
use crate::group::offsets::{Commit, Committer};
use crate::metadata::TopicId;
use crate::metadata::internal::OFFSETS_TOPIC;
use crate::node::{Node, TurnContext};
use crate::txn::Producer;
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::offset_commit::OffsetCommitRequestPartition;
use sordini_wire::message::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitResponse, TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
};

/// Versions from this one on name topics by id, and know what the group's new protocol refuses.
const BY_ID: i16 = 6;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: TxnOffsetCommitRequest,
) -> Result<Served, Stop> {
    wait_as_coordinator(node, ctx, OFFSETS_TOPIC, &request.group_id)?;
    let mut commits = Vec::new();
    let mut topics = Vec::new();
    let rights = node.rights(ctx);
    let by_id = call.version >= BY_ID;
    let id = &request.transactional_id;
    let denied = match () {
        () if !rights.may(Operation::Write, Kind::TransactionalId, id) => {
            Some(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
        }
        () if !rights.may(Operation::Read, Kind::Group, &request.group_id) => {
            Some(ErrorCode::GROUP_AUTHORIZATION_FAILED)
        }
        () => None,
    };
    for topic in &request.topics {
        let known = match by_id {
            true => node.metadata().topic_by_id(TopicId(topic.topic_id.0)),
            false => node.metadata().topic(&topic.name),
        };
        let name = known.map_or(&*topic.name, |topic| &topic.name);
        // Whoever names an id that nobody has is told of nothing.
        let may_read = by_id && known.is_none() || rights.may(Operation::Read, Kind::Topic, name);
        let denied = denied.or((!may_read).then_some(ErrorCode::TOPIC_AUTHORIZATION_FAILED));
        let mut partitions = Vec::new();
        for partition in &topic.partitions {
            let asked = OffsetCommitRequestPartition {
                partition_index: partition.partition_index,
                committed_offset: partition.committed_offset,
                committed_leader_epoch: partition.committed_leader_epoch,
                committed_metadata: partition.committed_metadata.clone(),
                ..Default::default()
            };
            let checked = match denied {
                Some(code) => Err(code),
                None => check(node, by_id, known, &asked, -1),
            };
            let error_code = checked.map_or_else(
                |code| code.0,
                |commit| {
                    commits.push(commit);
                    0
                },
            );
            partitions.push(TxnOffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code,
                ..Default::default()
            });
        }
        topics.push(TxnOffsetCommitResponseTopic {
            topic_id: topic.topic_id,
            name: topic.name.clone(),
            partitions,
            ..Default::default()
        });
    }
    let mut answer = TxnOffsetCommitResponse { topics, ..Default::default() };
    let named = named_topics(by_id, &commits);
    let done = match commits.is_empty() {
        true => Ok(Needs::none()),
        false => commit(node, ctx, call.version, &request, commits)?,
    };
    match done {
        Ok(needs) => Ok(node.coordinators.respond_by_name(
            &mut node.replicas,
            &mut node.peers,
            ctx,
            call,
            named,
            (needs, answer.into()),
        )),
        Err(code) => {
            let partitions = answer.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
            partitions.filter(|p| p.error_code == 0).for_each(|p| p.error_code = code.0);
            Ok(Served::now(answer))
        }
    }
}

fn commit(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    version: i16,
    request: &TxnOffsetCommitRequest,
    commits: Vec<Commit>,
) -> Result<Result<Needs, ErrorCode>, Stop> {
    if request.group_id.is_empty() {
        return Ok(Err(ErrorCode::INVALID_GROUP_ID));
    }
    if let Err(why) = super::groups::check_space(node, &request.group_id) {
        return Ok(Err(why.code));
    }
    let producer = Producer { id: request.producer_id, epoch: request.producer_epoch };
    let log = match node.coordinators.offsets_log(&node.replicas, &request.group_id) {
        Ok(log) => log,
        Err(why) => return Ok(Err(why.into())),
    };
    // This node answers for the group, and only the transaction's coordinator is out of reach:
    // clients must not look for another one of the group.
    let again = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
    let knows = Knows { joining: version >= 5, abortable: version >= 4, again };
    if let Err(code) = join(node, ctx, knows, &request.transactional_id, producer, log)? {
        return Ok(Err(code));
    }
    if ctx.request.is_librdkafka && !knows.joining && ctx.request.held_since.is_none() {
        node.coordinators.report_offsets(&node.replicas, log, &request.transactional_id, producer);
    }
    let who = Committer {
        member: &request.member_id,
        instance: request.group_instance_id.as_deref(),
        generation: request.generation_id_or_member_epoch,
        knows_epochs: true,
        is_transactional: true,
    };
    let group = &request.group_id;
    let done = node.coordinate(ctx, group, |groups, turn| {
        (groups.commit_later(turn, group, who, producer, commits), groups.is_share_group(group))
    });
    Ok(match done {
        Ok(((Ok(()), _), need)) => Ok(need.into()),
        Ok(((Err(Refusal::NotFound | Refusal::StaleEpoch), false), _)) if version < BY_ID => {
            Err(ErrorCode::ILLEGAL_GENERATION)
        }
        Ok(((Err(why), _), _)) | Err(why) => Err(why.into()),
    })
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::txn_offset_commit::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let topic = Str::from(TOPIC);
        let group = Str::from(GROUP);
        let transaction = Str::from(TRANSACTION);
        let partitions = vec![TxnOffsetCommitRequestPartition::default()];
        let topic = TxnOffsetCommitRequestTopic { name: topic, partitions, ..Default::default() };
        let request = TxnOffsetCommitRequest {
            transactional_id: transaction,
            group_id: group,
            topics: vec![topic],
            ..Default::default()
        };
        vec![
            case(0, 3, TRANSACTION_DENIED, &request),
            case(1, 3, GROUP_DENIED, &request),
            case(2, 3, TOPIC_DENIED, &request),
        ]
    }
}
