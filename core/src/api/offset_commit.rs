//! OffsetCommit (key 8, versions 2-10): remember how far a group has read.
//!
//! 5: how long offsets are kept is the broker's business alone (KIP-211). 6: leader epochs
//! (KIP-320). 7: static members (KIP-345). 8: flexible. 9: members of the new protocol (KIP-848).
//! GROUP_ID_NOT_FOUND. 10: topics by id.
//!
//! Answered when the offsets are durable, and topics that were given by name are known to be the
//! current ones of that name. Refused: all of a request whose member, generation or epoch is not
//! the group's; per partition an unknown topic or partition, and too much metadata
//! (OFFSET_METADATA_TOO_LARGE). On a full disk nothing is committed (COORDINATOR_NOT_AVAILABLE):
//! clients try again.

use super::{Stop, wait_as_coordinator};
use crate::acl::{Kind, Operation};
use crate::base::{Call, Needs};
use crate::group::offsets::{Commit, Committer};
use crate::metadata::internal::OFFSETS_TOPIC;
use crate::metadata::{Topic, TopicId};
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitResponse,
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use sordini_wire::primitive::Str;

/// Members of the new protocol need this version: those before know no epochs.
const KNOWS_EPOCHS: i16 = 9;
/// Versions from this one on name topics by id.
const BY_ID: i16 = 10;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: OffsetCommitRequest,
) -> Result<Served, Stop> {
    wait_as_coordinator(node, ctx, OFFSETS_TOPIC, &request.group_id)?;
    let mut answer = OffsetCommitResponse::default();
    let mut commits = Vec::new();
    // A node that does not coordinate the member may lag, and lack its topics too.
    let is_member = node.local.is_clustered() && request.generation_id_or_member_epoch >= 0;
    let log = is_member.then(|| node.coordinators.offsets_log(&node.replicas, &request.group_id));
    let misdirected = log.and_then(Result::err).map(ErrorCode::from);
    let rights = node.rights(ctx);
    let by_id = call.version >= BY_ID;
    let may_join = rights.may(Operation::Read, Kind::Group, &request.group_id);
    for topic in &request.topics {
        let known = match by_id {
            true => node.metadata().topic_by_id(TopicId(topic.topic_id.0)),
            false => node.metadata().topic(&topic.name),
        };
        let name = known.map_or(&*topic.name, |topic| &topic.name);
        let denied = match () {
            () if !may_join => Some(ErrorCode::GROUP_AUTHORIZATION_FAILED),
            () if by_id && known.is_none() => None,
            () if rights.may(Operation::Read, Kind::Topic, name) => None,
            () => Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED),
        };
        if topic.partitions.is_empty() && known.is_some() && denied.is_none() {
            continue;
        }
        let mut partitions = Vec::new();
        for partition in &topic.partitions {
            let checked = match denied.or(misdirected.filter(|_| known.is_none())) {
                Some(code) => Err(code),
                None => check(node, by_id, known, partition, request.retention_time_ms),
            };
            let code = match checked {
                Ok(commit) => {
                    commits.push(commit);
                    ErrorCode::NONE
                }
                Err(code) => code,
            };
            partitions.push(OffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code: code.0,
                ..Default::default()
            });
        }
        answer.topics.push(OffsetCommitResponseTopic {
            topic_id: topic.topic_id,
            name: topic.name.clone(),
            partitions,
            ..Default::default()
        });
    }
    let mut named = named_topics(by_id, &commits);
    let (done, needs) = match commits.is_empty() {
        true => (Ok(()), Needs::none()),
        false => commit(node, ctx, call.version, &request, commits),
    };
    if let Err(code) = done {
        // What was wrong with single partitions is told; all others were not committed.
        let partitions = answer.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.filter(|p| p.error_code == 0).for_each(|p| p.error_code = code.0);
        named.clear();
    }
    Ok(node.coordinators.respond_by_name(
        &mut node.replicas,
        &mut node.peers,
        ctx,
        call,
        named,
        (needs, answer.into()),
    ))
}

/// The topics that this node has taken the names in a request for.
pub(super) fn named_topics(by_id: bool, commits: &[Commit]) -> Vec<TopicId> {
    let named = commits.iter().filter(|_| !by_id);
    let mut topics: Vec<TopicId> = named.map(|commit| commit.topic_id.into()).collect();
    topics.dedup();
    topics
}

fn commit(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    version: i16,
    request: &OffsetCommitRequest,
    commits: Vec<Commit>,
) -> (Result<(), ErrorCode>, Needs) {
    if let Err(why) = super::groups::check_space(node, &request.group_id) {
        return (Err(why.code), Needs::none());
    }
    let who = Committer {
        member: &request.member_id,
        instance: request.group_instance_id.as_deref(),
        generation: request.generation_id_or_member_epoch,
        knows_epochs: version >= KNOWS_EPOCHS,
        is_transactional: false,
    };
    // A commit from outside the group is how tools reset it.
    let resets = commits.iter().filter(|_| who.generation < 0 && who.member.is_empty());
    let resets = resets.map(|one| format!("set {}-{}={}", one.topic, one.partition, one.offset));
    let resets: Vec<String> = resets.collect();
    let done = node.coordinate(ctx, &request.group_id, |groups, turn| {
        groups.commit(turn, &request.group_id, who, commits)
    });
    match done {
        Ok((Ok(()), need)) => {
            if !resets.is_empty() {
                ctx.request.changes.note("group", &request.group_id, resets.join("; "), need);
            }
            (Ok(()), need.into())
        }
        Ok((Err(why), _)) | Err(why) => (Err(why.into()), Needs::none()),
    }
}

/// What is to be committed for a partition, if there is such a partition. The request may have named
/// its topic by id.
pub(super) fn check(
    node: &Node,
    by_id: bool,
    topic: Option<&Topic>,
    asked: &OffsetCommitRequestPartition,
    retention_ms: i64,
) -> Result<Commit, ErrorCode> {
    let Some(topic) = topic else {
        return Err(match by_id {
            true => ErrorCode::UNKNOWN_TOPIC_ID,
            false => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        });
    };
    if topic.partition(asked.partition_index).is_none() {
        return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    }
    let metadata = asked.committed_metadata.clone().unwrap_or_default();
    if metadata.len() > node.config().groups.metadata_bytes_max {
        return Err(ErrorCode::OFFSET_METADATA_TOO_LARGE);
    }
    Ok(Commit {
        topic: Str::from(&*topic.name),
        topic_id: topic.id.into(),
        partition: asked.partition_index,
        offset: asked.committed_offset,
        leader_epoch: asked.committed_leader_epoch,
        metadata,
        // -1 leaves it to the broker.
        kept_ms: (retention_ms >= 0).then_some(retention_ms),
    })
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;

    pub fn cases() -> Vec<Case> {
        vec![case(0, 9, GROUP_DENIED, &commit()), case(1, 9, TOPIC_DENIED, &commit())]
    }
}
