//! ListOffsets (key 2, versions 1-11): offsets by time, and the ends of a log.
//!
//! 2: isolation level (KIP-98). 4: leader epoch (KIP-320). 6: flexible. 7: largest timestamp, -3 (KIP-734). 8: earliest
//! local offset, -4 (KIP-405). 9: last tiered offset, -5 (KIP-1005). 10: timeout (KIP-1075). 11: earliest offset to be uploaded, -6 (KIP-1023).
//!
//! By time: the first record whose timestamp is at least the one asked for, exact inside the batch. A special
//! timestamp that the request's version does not know yet is UNSUPPORTED_VERSION, a partition that is named twice INVALID_REQUEST.
//!
//! Followers respond to replica id -2, which debugging tools send, with committed offsets.

use super::Stop;
use crate::acl::{Kind, Operation};
use crate::base::{Call, ListenerId};
use crate::fetch::check_epoch;
use crate::metadata::{NodeId, TopicRef};
use crate::node::{Node, TurnContext};
pub use crate::offsets::Shape;
use crate::offsets::{Asked, Lookup, Search};
use crate::response::read_error_code;
use crate::waits::Served;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Latest, Offset, TimeQuery};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest,
};
use sordini_wire::primitive::Str;

/// The replica id of a request that any replica serves.
const DEBUGGING: i32 = -2;
/// The end of what may be read.
const LATEST: i64 = -1;
/// The start of the log.
const EARLIEST: i64 = -2;
/// The record with the largest timestamp.
const MAX_TIMESTAMP: i64 = -3;
/// The start of what is on local disks.
const EARLIEST_LOCAL: i64 = -4;
/// The last offset in the object store.
const LATEST_TIERED: i64 = -5;
/// The next offset to be uploaded.
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: ListOffsetsRequest,
) -> Result<Served, Stop> {
    // Services in this process, such as the metrics, have no credentials for other nodes.
    if ctx.request.listener == ListenerId::OWN
        && !node.peers().knows(call.id.conn)
        && let Some(leader) = remote_leader(node, &request)
    {
        return Err(Stop::AtLeader(leader));
    }
    let mut times: BTreeMap<(Str, i32), u32> = BTreeMap::new();
    for topic in &request.topics {
        for p in &topic.partitions {
            *times.entry((topic.name.clone(), p.partition_index)).or_default() += 1;
        }
    }
    // Clients that say nothing of it send 0.
    let due = (request.timeout_ms > 0).then(|| super::due(ctx, request.timeout_ms));
    let is_debugging = request.replica_id == DEBUGGING;
    let mut shape = Shape::default();
    let mut slots = Vec::new();
    for topic in request.topics {
        let may_see = node.rights(ctx).may(Operation::Describe, Kind::Topic, &topic.name);
        let (mut partitions, mut refused) = (Vec::new(), BTreeSet::new());
        for asked in topic.partitions {
            let partition = asked.partition_index;
            let twice = times[&(topic.name.clone(), partition)] > 1;
            if twice && !refused.insert(partition) {
                continue;
            }
            let log = node.replicas.metadata.log_of(&TopicRef::Name(&topic.name), partition);
            shape.needs.add(node.replicas.partitions.log_start_need(&node.waits, log));
            // A replaced leader would show an end offset below one that its successor has shown.
            shape.needs.add(log.filter(|_| may_see).and_then(|log| {
                node.replicas.read_index.confirm_leadership(
                    &mut node.replicas.partitions,
                    &mut node.peers,
                    log,
                )
            }));
            let ready = match (twice, request.isolation_level) {
                _ if !may_see => Err(failed(ErrorCode::TOPIC_AUTHORIZATION_FAILED)),
                (true, _) => Err(failed(ErrorCode::INVALID_REQUEST)),
                (_, 0 | 1) => ask(
                    node,
                    call.version,
                    &topic.name,
                    &asked,
                    &request.isolation_level,
                    is_debugging,
                ),
                _ => Err(failed(ErrorCode::UNKNOWN_SERVER_ERROR)),
            };
            let ready = match ready {
                Ok(search) => {
                    slots.push(search);
                    None
                }
                Err(answer) => {
                    Some(ListOffsetsPartitionResponse { partition_index: partition, ..answer })
                }
            };
            partitions.push(Asked { partition, ready });
        }
        shape.topics.push((topic.name, partitions));
    }
    Ok(node.reads.look_up(
        &mut node.replicas,
        &node.local,
        &node.waits,
        ctx,
        Lookup::new(call, shape, slots, due),
    ))
}

/// The reachable peer that leads the first partition of a request, if this node leads none.
fn remote_leader(node: &Node, request: &ListOffsetsRequest) -> Option<NodeId> {
    let logs = request.topics.iter().flat_map(|topic| {
        let log = |index| node.replicas.metadata.log_of(&TopicRef::Name(&topic.name), index);
        topic.partitions.iter().filter_map(move |p| log(p.partition_index))
    });
    let mut leaders = logs.filter_map(|log| Some(node.replicas.leader_of(log)?.0));
    let first = leaders.next().filter(|leader| node.peers().is_heard(*leader))?;
    leaders.all(|leader| leader != node.me()).then_some(first)
}

fn failed(code: ErrorCode) -> ListOffsetsPartitionResponse {
    ListOffsetsPartitionResponse { error_code: code.0, ..Default::default() }
}

/// The first version that knows a special timestamp.
fn known_since(timestamp: i64) -> Option<i16> {
    match timestamp {
        LATEST | EARLIEST | 0.. => Some(1),
        MAX_TIMESTAMP => Some(7),
        EARLIEST_LOCAL => Some(8),
        LATEST_TIERED => Some(9),
        EARLIEST_PENDING_UPLOAD => Some(11),
        _ => None,
    }
}

/// What one partition needs: a search, or its answer.
fn ask(
    node: &Node,
    version: i16,
    topic: &str,
    asked: &ListOffsetsPartition,
    isolation_level: &i8,
    is_debugging: bool,
) -> Result<Search, ListOffsetsPartitionResponse> {
    if known_since(asked.timestamp).is_none_or(|since| version < since) {
        return Err(failed(ErrorCode::UNSUPPORTED_VERSION));
    }
    let log =
        node.replicas.metadata.log_of(&TopicRef::Name(topic), asked.partition_index).ok_or_else(
            || {
                failed(match node.replicas.is_controller() {
                    true => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                    false => ErrorCode::NOT_LEADER_OR_FOLLOWER,
                })
            },
        )?;
    if !(node.replicas.partitions.leads(log)
        || is_debugging && node.replicas.partitions.follows(log))
    {
        return Err(failed(ErrorCode::NOT_LEADER_OR_FOLLOWER));
    }
    let partition = node.replicas.partition(log);
    check_epoch(partition, asked.current_leader_epoch).map_err(|e| failed(read_error_code(e)))?;
    let until = match isolation_level {
        1 => partition.last_stable_offset(),
        _ => partition.high_watermark(),
    };
    let at = |offset: i64, epoch: i32| {
        Err(ListOffsetsPartitionResponse { offset, leader_epoch: epoch, ..Default::default() })
    };
    let with_epoch =
        |offset: Offset| at(offset.wire(), partition.epoch_of(offset).map_or(-1, |e| e as i32));
    let start = partition.log_start();
    let query = match asked.timestamp {
        LATEST => return at(until.wire(), partition.epoch().wire()),
        // A new leader learns it with its claim on the manifest, and clients retry this error.
        _ if !partition.knows_log_start() && partition.leads().is_some() => {
            return Err(failed(ErrorCode::NOT_LEADER_OR_FOLLOWER));
        }
        EARLIEST => return with_epoch(start),
        EARLIEST_LOCAL => return with_epoch(partition.start()),
        LATEST_TIERED | EARLIEST_PENDING_UPLOAD => {
            let manifest = node.replicas.metadata.manifest(partition.place());
            let end = manifest.map(|manifest| manifest.end).filter(|end| *end > start);
            return match (asked.timestamp, end) {
                _ if !partition.config.tiering.is_enabled => at(-1, -1),
                (LATEST_TIERED, Some(end)) => with_epoch(Offset(end.0 - 1)),
                (LATEST_TIERED, None) => at(-1, -1),
                _ => with_epoch(end.unwrap_or(start)),
            };
        }
        MAX_TIMESTAMP => TimeQuery::Max(Latest::default()),
        timestamp => TimeQuery::At(timestamp),
    };
    let generation = node.storage().generation(log);
    Ok(Search { log, generation, query, from: start, until, segment: None })
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::list_offsets::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let topic = Str::from(TOPIC);
        let partition = ListOffsetsPartition { timestamp: -1, ..Default::default() };
        let topic =
            ListOffsetsTopic { name: topic, partitions: vec![partition], ..Default::default() };
        let request = ListOffsetsRequest { topics: vec![topic], ..Default::default() };
        vec![case(0, 7, TOPIC_DENIED, &request)]
    }
}
