//! OffsetForLeaderEpoch (key 23, versions 2-4): where a leader epoch ended (KIP-101, KIP-320).
//!
//! 3: replica id. 4: flexible. A client compares the answer with its own position to find out
//! whether the log was cut under it. An epoch of which everything was deleted ended where the log
//! starts now; one that is newer than the leader's is answered with -1 and -1.
//!
//! A consumer's epoch may be another cluster's: see [`crate::partition::eras`]. A request with a
//! replica ID gets this log's own history.

use super::Stop;
use super::fetch::error_code;
use crate::acl::{Kind, Operation};
use crate::base::{Call, Needs};
use crate::fetch::{ReadError, check_epoch};
use crate::metadata::TopicRef;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_mutant::mutant;
use sordini_wire::message::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
    OffsetForLeaderPartition, OffsetForLeaderTopicResult,
};

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _call: Call,
    request: OffsetForLeaderEpochRequest,
) -> Result<Served, Stop> {
    let mut answer = OffsetForLeaderEpochResponse::default();
    let mut needs = Needs::none();
    for topic in request.topics {
        let mut result = OffsetForLeaderTopicResult { topic: topic.topic, ..Default::default() };
        let rights = node.rights(ctx);
        let may_see = rights.quiet().may_cluster(Operation::ClusterAction)
            || rights.may(Operation::Describe, Kind::Topic, &result.topic);
        for asked in topic.partitions {
            let mut end = EpochEndOffset { partition: asked.partition, ..Default::default() };
            let found = match may_see {
                true => end_of(node, &result.topic, &asked, request.replica_id < 0),
                false => Err(ReadError::Denied),
            };
            match found {
                Ok(Some((epoch, offset))) => (end.leader_epoch, end.end_offset) = (epoch, offset),
                Ok(None) => {}
                Err(why) => end.error_code = error_code(why).0,
            }
            // Where the log starts may be the end that was told.
            let log =
                node.replicas.metadata.log_of(&TopicRef::Name(&result.topic), asked.partition);
            needs.add(node.replicas.partitions.log_start_need(&node.waits, log));
            // A client would take a replaced leader's end offset for a truncation.
            needs.add(log.filter(|_| may_see).and_then(|log| {
                node.replicas.read_index.confirm_leadership(
                    &mut node.replicas.partitions,
                    &mut node.peers,
                    log,
                )
            }));
            result.partitions.push(end);
        }
        answer.topics.push(result);
    }
    Ok(Served::after(needs, answer))
}

fn end_of(
    node: &Node,
    topic: &str,
    asked: &OffsetForLeaderPartition,
    is_consumer: bool,
) -> Result<Option<(i32, i64)>, ReadError> {
    let log = node.replicas.metadata.log_of(&TopicRef::Name(topic), asked.partition);
    let log = log.ok_or(match node.replicas.is_controller() {
        true => ReadError::UnknownPartition,
        false => ReadError::NotLeader,
    })?;
    if !node.replicas.partitions.leads(log) {
        return Err(ReadError::NotLeader);
    }
    let partition = node.replicas.partition(log);
    check_epoch(partition, asked.current_leader_epoch)?;
    let Ok(epoch) = u32::try_from(asked.leader_epoch) else { return Ok(None) };
    if !partition.knows_end_of(epoch) {
        return Err(ReadError::NotLeader);
    }
    // A client may not learn of an end that could still vanish.
    let end = partition.high_watermark();
    if mutant!(W21, is_consumer, false) {
        if let Some(cutover) = partition.cutover_after(epoch) {
            return Ok(Some((asked.leader_epoch, cutover.min(end).wire())));
        }
        if node.replicas.may_trail_consumers(log) {
            // No position is refuted yet. A client that tracks the leader's epoch asks again after
            // the cut-over.
            let end = if asked.current_leader_epoch < 0 { end.wire() } else { i64::MAX };
            return Ok(Some((asked.leader_epoch, end)));
        }
        if partition.is_epoch_of_copy(epoch) {
            return Ok(Some((partition.epoch().wire(), end.wire())));
        }
        // The cluster that has taken over is ahead, and -1 would reset the consumer.
        if epoch > partition.epoch().0
            && !node.replicas.metadata.mirrors().is_writable(partition.topic)
        {
            return Err(ReadError::UnknownEpoch);
        }
    }
    let found = partition.end_of(epoch, end);
    Ok(found.map(|(epoch, offset)| (epoch as i32, offset.min(end).wire())))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::offset_for_leader_epoch::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let topic = Str::from(TOPIC);
        let partitions = vec![OffsetForLeaderPartition::default()];
        let topic = OffsetForLeaderTopic { topic, partitions, ..Default::default() };
        let request = OffsetForLeaderEpochRequest { topics: vec![topic], ..Default::default() };
        vec![case(0, 4, TOPIC_DENIED, &request)]
    }
}
