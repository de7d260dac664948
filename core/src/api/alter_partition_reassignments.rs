//! AlterPartitionReassignments (key 45, versions 0-1): move replicas to other nodes (KIP-455).
//!
//! 1: the number of replicas may be told to stay (KIP-860). The answer says that the move was
//! decided; ListPartitionReassignments says how long it goes on.
//!
//! Only a super user reduces the audit topic's replicas (TOPIC_AUTHORIZATION_FAILED).

use super::refusal::Refusal;
use crate::acl::Operation;
use crate::audit;
use crate::metadata::draft::Admin;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignablePartition,
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use sordini_wire::primitive::Str;

/// Its name says it all, so it has no message.
const NOT_MOVING: ErrorCode = ErrorCode::NO_REASSIGNMENT_IN_PROGRESS;

/// The answer to a request.
pub fn answer(
    admin: &mut Admin<'_>,
    request: &AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let allow_replication_factor_change = request.allow_replication_factor_change;
    if let Err(why) = Refusal::unless_cluster(admin.rights(), Operation::Alter) {
        return AlterPartitionReassignmentsResponse {
            allow_replication_factor_change,
            error_code: why.code.0,
            error_message: why.text(),
            ..AlterPartitionReassignmentsResponse::default()
        };
    }
    let mut responses = Vec::new();
    for topic in &request.topics {
        let mut partitions = Vec::new();
        for asked in &topic.partitions {
            let done = move_one(admin, &topic.name, asked, allow_replication_factor_change);
            partitions.push(ReassignablePartitionResponse {
                partition_index: asked.partition_index,
                error_code: done.as_ref().map_or_else(|why| why.code.0, |()| 0),
                error_message: done
                    .err()
                    .filter(|why| why.code != NOT_MOVING)
                    .and_then(|why| why.text()),
                ..ReassignablePartitionResponse::default()
            });
        }
        responses.push(ReassignableTopicResponse {
            name: topic.name.clone(),
            partitions,
            ..ReassignableTopicResponse::default()
        });
    }
    AlterPartitionReassignmentsResponse {
        allow_replication_factor_change,
        error_message: request.topics.is_empty().then_some(Str::EMPTY),
        responses,
        ..AlterPartitionReassignmentsResponse::default()
    }
}

fn move_one(
    admin: &mut Admin<'_>,
    name: &str,
    asked: &ReassignablePartition,
    may_resize: bool,
) -> Result<(), Refusal> {
    let unknown = |words| Refusal::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, words);
    let index = asked.partition_index;
    let topic = admin.metadata().topic(name);
    let topic = topic.ok_or_else(|| unknown(format!("Unable to find a topic named {name}.")))?;
    let partition = topic.partition(index);
    let partition =
        partition.ok_or_else(|| unknown(format!("Unable to find partition {name}:{index}.")))?;
    let (id, moves) = (topic.id, !partition.target.is_empty());
    let now = if moves { partition.target.len() } else { partition.replicas.len() };
    let then = asked.replicas.as_ref().map_or(partition.replicas.len(), Vec::len);
    if name == audit::TOPIC && then < now && !admin.rights().may_alter_audit_topic() {
        let why = format!("only a super user can reduce the replicas of {name}");
        return Err(Refusal::new(ErrorCode::TOPIC_AUTHORIZATION_FAILED, why));
    }
    let Some(nodes) = &asked.replicas else {
        if !moves {
            return Err(Refusal::new(NOT_MOVING, NOT_MOVING.message()));
        }
        return Ok(admin.move_partition((id, index), &[])?);
    };
    if nodes.is_empty() {
        let words = "The replica list is empty; null cancels a reassignment.";
        return Err(Refusal::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, words));
    }
    if !may_resize && nodes.len() != now {
        admin.check_target(partition, nodes)?;
        let words = format!("The replication factor is changed from {now} to {}", nodes.len());
        return Err(Refusal::new(ErrorCode::INVALID_REPLICATION_FACTOR, words));
    }
    Ok(admin.move_partition((id, index), nodes)?)
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::alter_partition_reassignments::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let topic = Str::from(TOPIC);
        let partitions =
            vec![ReassignablePartition { replicas: Some(vec![1]), ..Default::default() }];
        let topic = ReassignableTopic { name: topic, partitions, ..Default::default() };
        let request =
            AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() };
        vec![case(0, 1, CLUSTER_DENIED, &request)]
    }
}
