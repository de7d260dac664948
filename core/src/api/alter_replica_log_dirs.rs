//! AlterReplicaLogDirs (key 34, versions 1-2): moves replicas between log directories (KIP-113).
//!
//! 2: flexible. A node has one directory, so a replica is already in the only valid destination.
//! Rejected: any other path (LOG_DIR_NOT_FOUND), an unknown partition, and one that is not assigned
//! to this node (REPLICA_NOT_AVAILABLE, which `kafka-reassign-partitions` retries).

use crate::acl::Operation;
use crate::metadata::draft::Admin;
use sordini_btree::BTreeMap;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};
use sordini_wire::primitive::Str;

/// The response to a request.
pub fn answer(
    admin: &Admin<'_>,
    request: &AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    let is_allowed = admin.rights().may_cluster(Operation::Alter);
    // As in Kafka, the last destination of a replica counts.
    let mut topics: BTreeMap<&Str, BTreeMap<i32, bool>> = BTreeMap::new();
    for dir in &request.dirs {
        let is_own = dir.path.trim_end_matches('/') == admin.config.log_dir.trim_end_matches('/');
        for topic in dir.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
            let partitions = topic.partitions.iter().map(|index| (*index, is_own));
            topics.entry(&topic.name).or_default().extend(partitions);
        }
    }
    let results = topics.into_iter().map(|(name, partitions)| {
        let topic = admin.metadata().topic(name);
        let partitions = partitions.into_iter().map(|(partition_index, is_own)| {
            let code = match topic.and_then(|topic| topic.partition(partition_index)) {
                _ if !is_allowed => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
                _ if !is_own => ErrorCode::LOG_DIR_NOT_FOUND,
                None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                Some(p) if p.replicas.iter().chain(&p.target).any(|node| *node == admin.node()) => {
                    ErrorCode::NONE
                }
                Some(_) => ErrorCode::REPLICA_NOT_AVAILABLE,
            };
            let error_code = code.0;
            AlterReplicaLogDirPartitionResult { partition_index, error_code, ..Default::default() }
        });
        AlterReplicaLogDirTopicResult {
            topic_name: name.clone(),
            partitions: partitions.collect(),
            ..Default::default()
        }
    });
    AlterReplicaLogDirsResponse { results: results.collect(), ..Default::default() }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::alter_replica_log_dirs::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let topic = Str::from(TOPIC);
        let topic =
            AlterReplicaLogDirTopic { name: topic, partitions: vec![0], ..Default::default() };
        let dirs = vec![AlterReplicaLogDir { topics: vec![topic], ..Default::default() }];
        let request = AlterReplicaLogDirsRequest { dirs, ..Default::default() };
        vec![case(0, 2, CLUSTER_DENIED, &request)]
    }
}
