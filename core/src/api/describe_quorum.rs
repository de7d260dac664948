//! DescribeQuorum (key 55, versions 0-2): who votes on the metadata, and how far each has come
//! (KIP-595).
//!
//! 1: when each was heard (KIP-836). 2: ids of directories, and where the nodes are reached
//! (KIP-853). Any log but the metadata's is unknown here.

use super::refusal::Refusal;
use super::{Stop, needs_controller};
use crate::acl::Operation;
use crate::base::Call;
use crate::metadata::topics::METADATA_TOPIC;
use crate::node::{Node, TurnContext};
use crate::partition::replica::TICK_MS;
use crate::waits::Served;
use sordini_log::LogId;
use sordini_raft::consensus::ReplicaId;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_quorum::{
    self, DescribeQuorumRequest, DescribeQuorumResponse, Listener, QuorumPartition, QuorumTopic,
    ReplicaState,
};
use sordini_wire::primitive::{Str, Uuid};

/// What the only listener that is told of is called.
const LISTENER: &str = "CLIENT";

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _call: Call,
    request: DescribeQuorumRequest,
) -> Result<Served, Stop> {
    if let Err(why) = Refusal::unless_cluster(node.rights(ctx), Operation::Describe) {
        return Ok(Served::now(DescribeQuorumResponse {
            error_code: why.code.0,
            error_message: why.text(),
            ..DescribeQuorumResponse::default()
        }));
    }
    needs_controller(node)?;
    let mut topics = Vec::new();
    for topic in super::distinct(request.topics, |topic| topic.topic_name.clone()) {
        let asked = super::distinct(topic.partitions, |partition| partition.partition_index);
        let describe = |index: i32| match *topic.topic_name == *METADATA_TOPIC && index == 0 {
            true => quorum(node, ctx),
            false => unknown(index),
        };
        topics.push(QuorumTopic {
            topic_name: topic.topic_name.clone(),
            partitions: asked.iter().map(|p| describe(p.partition_index)).collect(),
            ..QuorumTopic::default()
        });
    }
    let brokers = node.read_metadata(ctx, |admin| admin.partitions.brokers(admin.listener));
    let nodes = brokers.unwrap_or_default().into_iter().map(|broker| describe_quorum::Node {
        node_id: broker.node.0,
        listeners: vec![Listener {
            name: Str::from(LISTENER),
            host: broker.endpoint.host.as_str().into(),
            port: broker.endpoint.port,
            ..Listener::default()
        }],
        ..describe_quorum::Node::default()
    });
    Ok(Served::now(DescribeQuorumResponse {
        error_message: None,
        topics,
        nodes: nodes.collect(),
        ..DescribeQuorumResponse::default()
    }))
}

fn unknown(partition_index: i32) -> QuorumPartition {
    let code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    QuorumPartition {
        partition_index,
        error_code: code.0,
        error_message: Some(Str::of(code.message())),
        ..QuorumPartition::default()
    }
}

fn quorum(node: &Node, ctx: &TurnContext<'_>) -> QuorumPartition {
    let replica = &node.partition(LogId::METADATA).replicated.replica;
    let (me, end, now_ms) = (replica.me(), replica.log().end(), ctx.now.wall.0);
    let describe = |id: &ReplicaId| {
        let follower = replica.followers().iter().find(|follower| follower.id == *id);
        let held = follower.and_then(|follower| follower.ack.held);
        let quiet_ms = follower.map_or(0, |follower| i64::from(follower.quiet) * TICK_MS as i64);
        let (log_end_offset, heard_ms) = match (*id == me, held) {
            (true, _) => (end as i64, now_ms),
            (_, Some(held)) => (held as i64, now_ms - quiet_ms),
            (_, None) => (-1, -1),
        };
        let mut directory = [0; 16];
        directory[..8].copy_from_slice(&id.life.to_be_bytes());
        ReplicaState {
            replica_id: id.node.0,
            replica_directory_id: Uuid(directory),
            log_end_offset,
            last_fetch_timestamp: heard_ms,
            last_caught_up_timestamp: if log_end_offset == end as i64 { heard_ms } else { -1 },
            ..ReplicaState::default()
        }
    };
    let members = &replica.hard().configuration;
    let joining = members.incoming.iter().filter(|id| !members.voters.contains(id));
    QuorumPartition {
        error_message: None,
        leader_id: me.node.0,
        leader_epoch: replica.epoch() as i32,
        high_watermark: node.partition(LogId::METADATA).high_watermark().wire(),
        current_voters: members.voters.iter().chain(joining).map(describe).collect(),
        observers: members.learners.iter().map(describe).collect(),
        ..QuorumPartition::default()
    }
}
