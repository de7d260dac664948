//! WriteTxnMarkers (key 27, versions 1-2): ends transactions in partitions, past their coordinator.
//!
//! Coordinators of other nodes use it, and administrators (`kafka-transactions abort`) where a
//! transaction hangs. 2: the version of the transaction (KIP-1228).
//!
//! Refused: a coordinator that another one has followed, and a producer that has gone on since.

use super::{Stop, wait_as_leader};
use crate::acl::Operation;
use crate::base::{Call, Needs};
use crate::metadata::TopicRef;
use crate::node::{Node, TurnContext};
use crate::partition::produce::Stale;
use crate::txn::Producer;
use crate::txn::messages::Marker;
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::write_txn_markers::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
    WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _call: Call,
    request: WriteTxnMarkersRequest,
) -> Result<Served, Stop> {
    let logs = request.markers.iter().flat_map(|marker| &marker.topics).flat_map(|topic| {
        let log = |index| node.replicas.metadata.log_of(&TopicRef::Name(&topic.name), index);
        topic.partition_indexes.iter().copied().filter_map(log)
    });
    wait_as_leader(node, ctx, logs)?;
    let rights = node.rights(ctx);
    let may_end = rights.quiet().may_cluster(Operation::ClusterAction)
        || rights.may_cluster(Operation::Alter);
    let mut needs = Needs::none();
    let mut markers = Vec::new();
    for came in request.markers {
        let marker = Marker {
            producer: Producer { id: came.producer_id, epoch: came.producer_epoch },
            commits: came.transaction_result,
            version: came.transaction_version.into(),
        };
        let mut topics = Vec::new();
        for topic in came.topics {
            let mut partitions = Vec::new();
            for index in topic.partition_indexes {
                let log = node.replicas.metadata.log_of(&TopicRef::Name(&topic.name), index);
                let error_code = match log {
                    _ if !may_end => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
                    None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                    Some(log) if !node.replicas.partitions.leads(log) => {
                        ErrorCode::NOT_LEADER_OR_FOLLOWER
                    }
                    Some(log) => {
                        match node.end_transaction(ctx, log, &marker, came.coordinator_epoch) {
                            Ok(need) => {
                                needs.add([need]);
                                let verb = if marker.commits { "committed" } else { "aborted" };
                                let id = came.producer_id;
                                let detail = format!("{verb} producer {id} in partition {index}");
                                ctx.request.changes.note("topic", &topic.name, detail, need);
                                ErrorCode::NONE
                            }
                            Err(Stale::Coordinator) => ErrorCode::TRANSACTION_COORDINATOR_FENCED,
                            Err(Stale::Producer) => ErrorCode::INVALID_PRODUCER_EPOCH,
                        }
                    }
                };
                partitions.push(WritableTxnMarkerPartitionResult {
                    partition_index: index,
                    error_code: error_code.0,
                    ..Default::default()
                });
            }
            let name = topic.name;
            topics.push(WritableTxnMarkerTopicResult { name, partitions, ..Default::default() });
        }
        let producer_id = came.producer_id;
        markers.push(WritableTxnMarkerResult { producer_id, topics, ..Default::default() });
    }
    Ok(Served::after(needs, WriteTxnMarkersResponse { markers, ..Default::default() }))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::write_txn_markers::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let topic = Str::from(TOPIC);
        let topic = WritableTxnMarkerTopic {
            name: topic,
            partition_indexes: vec![0],
            ..Default::default()
        };
        let marker = WritableTxnMarker { topics: vec![topic], ..Default::default() };
        let request = WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() };
        vec![case(0, 1, CLUSTER_DENIED, &request)]
    }
}
