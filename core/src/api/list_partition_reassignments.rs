//! ListPartitionReassignments (key 46, version 0): which replicas are on the move (KIP-455).

use super::refusal::Refusal;
use crate::acl::Operation;
use crate::metadata::draft::Admin;
use crate::metadata::{NodeId, Partition};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::message::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use sordini_wire::primitive::Str;

/// The answer to a request.
pub fn answer(
    admin: &Admin<'_>,
    request: &ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    if let Err(why) = Refusal::unless_cluster(admin.rights(), Operation::Describe) {
        return ListPartitionReassignmentsResponse {
            error_code: why.code.0,
            error_message: why.text(),
            ..ListPartitionReassignmentsResponse::default()
        };
    }
    let mut named: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
    for topic in request.topics.iter().flatten() {
        named.entry(&topic.name).or_default().extend(&topic.partition_indexes);
    }
    let is_asked = |name: &str, index: i32| {
        request.topics.is_none() || named.get(name).is_some_and(|named| named.contains(&index))
    };
    let mut topics = Vec::new();
    for topic in admin.metadata().topics() {
        let moving = (0..).zip(&topic.partitions).filter(|(_, p)| !p.target.is_empty());
        let asked = moving.filter(|(index, _)| is_asked(&topic.name, *index));
        let partitions: Vec<_> = asked.map(|(index, p)| under_way(index, p)).collect();
        if !partitions.is_empty() {
            topics.push(OngoingTopicReassignment {
                name: Str::from(&*topic.name),
                partitions,
                ..OngoingTopicReassignment::default()
            });
        }
    }
    ListPartitionReassignmentsResponse {
        error_message: None,
        topics,
        ..ListPartitionReassignmentsResponse::default()
    }
}

fn under_way(partition_index: i32, partition: &Partition) -> OngoingPartitionReassignment {
    let Partition { replicas, target, .. } = partition;
    let without = |all: &[NodeId], others: &[NodeId]| -> Vec<i32> {
        all.iter().filter(|node| !others.contains(node)).map(|node| node.0).collect()
    };
    let removing_replicas = without(replicas, target);
    OngoingPartitionReassignment {
        partition_index,
        replicas: target.iter().map(|node| node.0).chain(removing_replicas.clone()).collect(),
        adding_replicas: without(target, replicas),
        removing_replicas,
        ..OngoingPartitionReassignment::default()
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::list_partition_reassignments::*;

    pub fn cases() -> Vec<Case> {
        vec![case(0, 0, CLUSTER_DENIED, &ListPartitionReassignmentsRequest::default())]
    }
}
