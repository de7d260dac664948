//! DescribeQuorum (key 55, versions 0-2): who votes on the metadata, and how far each has come
//! (KIP-595).
//!
//! 1: when each was heard (KIP-836). 2: ids of directories, and where the nodes are reached
//! (KIP-853). Any log but the metadata's is unknown here.
//!
//! A node that has lost contact with the controller responds itself, with NOT_LEADER_OR_FOLLOWER
//! and the voters that it knows. A request with Sordini's tagged field is a command instead.

use super::refusal::Refusal;
use super::{Stop, needs_controller};
use crate::acl::Operation;
use crate::admission::reported_condition;
use crate::base::{Call, Condition, Need};
use crate::metadata::settings::elements;
use crate::metadata::topics::METADATA_TOPIC;
use crate::node::{Node, TurnContext};
use crate::partition::replica::TICK_MS;
use crate::waits::Served;
use bytes::Bytes;
use sordini_btree::BTreeSet;
use sordini_log::LogId;
use sordini_raft::NodeId;
use sordini_raft::consensus::ReplicaId;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_quorum::{
    self, DescribeQuorumRequest, DescribeQuorumResponse, Listener, QuorumPartition, QuorumTopic,
    ReplicaState,
};
use sordini_wire::primitive::{Str, Uuid};
use sordini_wire::table::UnknownTags;

/// A tagged field with which `sordini cluster` asks for more. The response then has the number of
/// topics (u64) under this tag, and each live replica the [`Condition`] of its node (u8). The
/// controller first has the nodes sync their journals, so an idle one shows a hung disk too.
pub const HEALTH_TAG: u32 = 10_000;
/// As the data of [`HEALTH_TAG`] in a request: only the number of topics matters, so no node syncs.
pub const WITHOUT_PROBE: &[u8] = &[1];

/// The first pause of a request that waits for the disk probe, ms.
const PROBE_POLL_MS: u64 = 5;
/// Every probe ends earlier, unless this process pauses. A request that its forwarder cannot repeat
/// seems to be so old.
const PROBE_WAIT_MS: u64 = 60_000;

/// The name of the peer port, unless `controller.listener.names` gives one.
const PEER_LISTENER: &str = "CONTROLLER";
/// The name of the client port, which a node without peers shows instead.
const CLIENT_LISTENER: &str = "CLIENT";

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: DescribeQuorumRequest,
) -> Result<Served, Stop> {
    if let Some(served) = super::commands::handle_tagged(node, ctx, call, &request.unknown_tags, 0)
    {
        return served;
    }
    if let Err(why) = Refusal::unless_cluster(node.rights(ctx), Operation::Describe) {
        return Ok(Served::now(DescribeQuorumResponse {
            error_code: why.code.0,
            error_message: why.text(),
            ..DescribeQuorumResponse::default()
        }));
    }
    if !node.replicas.health.is_cut_off() {
        needs_controller(node)?;
    }
    let tag = request.unknown_tags.as_slice().iter().find(|one| one.tag == HEALTH_TAG);
    let wants_health = tag.is_some();
    let is_probed =
        tag.is_some_and(|tag| tag.data != WITHOUT_PROBE) && node.replicas.is_controller();
    let Some(hung) = (if is_probed { probe_disks(node, ctx)? } else { Some(Vec::new()) }) else {
        return Ok(Served::now(DescribeQuorumResponse {
            error_code: ErrorCode::REQUEST_TIMED_OUT.0,
            error_message: Some(Str::of("the probe of the disks has not ended")),
            ..DescribeQuorumResponse::default()
        }));
    };
    let mut topics = Vec::new();
    for topic in super::distinct(request.topics, |topic| topic.topic_name.clone()) {
        let asked = super::distinct(topic.partitions, |partition| partition.partition_index);
        let describe = |index: i32| match *topic.topic_name == *METADATA_TOPIC && index == 0 {
            true => quorum(node, ctx, wants_health, &hung),
            false => unknown(index),
        };
        topics.push(QuorumTopic {
            topic_name: topic.topic_name.clone(),
            partitions: asked.iter().map(|p| describe(p.partition_index)).collect(),
            ..QuorumTopic::default()
        });
    }
    let mut partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let is_described = partitions.any(|partition| !partition.current_voters.is_empty());
    Ok(Served::now(DescribeQuorumResponse {
        error_message: Some(Str::EMPTY),
        topics,
        nodes: if is_described { nodes(node) } else { Vec::new() },
        unknown_tags: health(wants_health.then(|| {
            Bytes::copy_from_slice(&(node.metadata().topic_count() as u64).to_be_bytes())
        })),
        ..DescribeQuorumResponse::default()
    }))
}

/// The voters, and where their peers reach them.
fn nodes(node: &Node) -> Vec<describe_quorum::Node> {
    let config = node.config();
    let names = config.given.get("controller.listener.names");
    let name = names.and_then(|names| elements(names).next()).unwrap_or(PEER_LISTENER);
    let listener = |id: NodeId| {
        let (name, host, port) = match node.peers().address(id) {
            Some(address) => {
                let (host, port) = address.rsplit_once(':')?;
                (name, host.trim_matches(['[', ']']), port.parse().ok()?)
            }
            None => {
                let own = config.endpoints.first().filter(|_| id == node.me())?;
                (CLIENT_LISTENER, own.host.as_str(), own.port)
            }
        };
        Some(Listener { name: name.into(), host: host.into(), port, ..Listener::default() })
    };
    let describe = |id: NodeId| {
        let listeners = vec![listener(id)?];
        Some(describe_quorum::Node { node_id: id.0, listeners, ..Default::default() })
    };
    let members = node.replicas.partitions.metadata_replicas();
    let voters: BTreeSet<NodeId> =
        members.voters.iter().chain(&members.incoming).map(|voter| voter.node).collect();
    voters.into_iter().filter_map(describe).collect()
}

fn health(data: Option<Bytes>) -> UnknownTags {
    let mut tags = UnknownTags::default();
    data.into_iter().for_each(|data| tags.insert(HEALTH_TAG, data));
    tags
}

/// Waits for the disk probe. Returns the nodes that have failed it, or none if that stays unknown.
fn probe_disks(node: &mut Node, ctx: &mut TurnContext<'_>) -> Result<Option<Vec<NodeId>>, Stop> {
    let stalled_ms = ctx.request.stalled_ms;
    match node.probe_disks(ctx) {
        None if stalled_ms < PROBE_WAIT_MS => Err(Stop::Until {
            need: Need::Told { log: LogId::METADATA },
            wait_ms: stalled_ms + stalled_ms.clamp(PROBE_POLL_MS, TICK_MS),
        }),
        hung => Ok(hung),
    }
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

fn quorum(
    node: &Node,
    ctx: &TurnContext<'_>,
    wants_health: bool,
    hung: &[NodeId],
) -> QuorumPartition {
    let replica = &node.replicas.partition(LogId::METADATA).replicated.replica;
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
        let condition = match hung.contains(&id.node) {
            true => Some(Condition::Stalled),
            false => reported_condition(&node.replicas, &node.local, node.peers(), id.node),
        };
        let condition = condition.filter(|_| wants_health);
        let mut directory = [0; 16];
        directory[..8].copy_from_slice(&id.life.to_be_bytes());
        ReplicaState {
            replica_id: id.node.0,
            replica_directory_id: Uuid(directory),
            log_end_offset,
            last_fetch_timestamp: heard_ms,
            last_caught_up_timestamp: if log_end_offset == end as i64 { heard_ms } else { -1 },
            unknown_tags: health(condition.map(|condition| vec![condition as u8].into())),
        }
    };
    let members = &replica.hard().configuration;
    let joining = members.incoming.iter().filter(|id| !members.voters.contains(id));
    let (code, leader_id) = match node.replicas.is_controller() {
        true => (ErrorCode::NONE, me.node.0),
        false => (ErrorCode::NOT_LEADER_OR_FOLLOWER, -1),
    };
    QuorumPartition {
        error_code: code.0,
        error_message: Some(Str::of(if leader_id < 0 {
            "this node cannot reach a controller"
        } else {
            ""
        })),
        leader_id,
        leader_epoch: replica.epoch() as i32,
        high_watermark: node.replicas.partition(LogId::METADATA).high_watermark().wire(),
        current_voters: members.voters.iter().chain(joining).map(describe).collect(),
        observers: members.learners.iter().map(describe).collect(),
        ..QuorumPartition::default()
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::describe_quorum::*;

    pub fn cases() -> Vec<Case> {
        vec![case(0, 2, CLUSTER_DENIED, &DescribeQuorumRequest::default())]
    }
}
