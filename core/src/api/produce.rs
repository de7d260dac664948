//! Produce (key 0, versions 3-13): record batches to be appended.
//!
//! 5: log start offset (KIP-107). 7: zstd (KIP-110). 8: which records are to blame (KIP-467). 9: flexible. 10: the
//! leader, when the wrong broker was asked (KIP-951). 12: the broker adds partitions to transactions itself (KIP-890). 13: topic ids (KIP-516).
//!
//! acks -1 and 1 are answered once the batches are durable on a quorum (with `flush=relaxed`, once
//! a quorum has them in memory); 0 is not answered, and an error then closes
//! the connection. One batch per partition: if one is named twice, the last batch counts, and there
//! is one answer.
//!
//! A batch whose records take long to look at waits for a worker, and later ones of its partition
//! wait behind it. Where workers have too much to do or the disk hangs, the answer is
//! REQUEST_TIMED_OUT after the request's own time; the batches may become durable later.
//!
//! As in Kafka, a partition that has or gets another leader does not end the wait of the others,
//! nor does its timeout fail them: that would lose records of producers that do not retry, and
//! reorder or duplicate those without idempotence.
//!
//! A transactional batch waits until its partition is part of the transaction for good.
//!
//! Refused: records for the broker's own topics (INVALID_TOPIC_EXCEPTION), and everything while the
//! disk is full (KAFKA_STORAGE_ERROR, with the cause and the remedy in words). New connections far
//! beyond their quota get REQUEST_TIMED_OUT with the throttle time (`shard/throttle.rs`).

mod order;

use super::Stop;
use super::transactions::{self, Knows};
use crate::acl::{Kind, Operation};
use crate::audit;
use crate::base::commands::READ_ONLY_COPY;
use crate::base::{Call, Need};
use crate::config::topic::Flush;
use crate::metadata::{TopicId, TopicRef};
use crate::node::{Lent, Node, TurnContext};
use crate::partition::produce::Refusal;
use crate::partition::queue::Asker;
use crate::partition_answers::{PartDone, PartitionAnswers};
use crate::replicas::Replicas;
use crate::replicas::append_checks::Rejection;
pub use crate::response::produce::Produce;
use crate::response::produce::{
    BY_ID, PartitionResult, batch_error_code, batch_result, disk_full, failed, unknown,
    with_message,
};
use crate::txn::Producer;
use crate::waits::{Served, Wait};
use order::PipelinedBatch;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Room};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use sordini_wire::batch::Batch;
use sordini_wire::batch::validate::from_client;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::produce::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionProduceData, ProduceRequest,
};
use sordini_wire::primitive::{Str, Uuid};

/// How long a request is held for leadership transfers, ms.
const TRANSFER_WAIT_MS: u64 = 5000;

const TOO_MANY_PRODUCERS: &str = "the broker has reached max.producer.states: reuse producers, \
     lower producer.id.expiration.ms, or raise the cap";

const OVER_QUOTA: &str = "the client is over its producer_byte_rate on other connections: retry \
     on this connection after the throttle time, or raise the quota";

const FENCED: &str = "another cluster has taken the topic over: write there, or lift the fence \
     with `sordini mirror unfence`";

const COPIED_PRODUCER: &str =
    "producer IDs from 2^62 on are reserved for mirrors: get one with InitProducerId";

/// A partition's place in the answer.
#[derive(Clone, Debug)]
struct Place {
    name: Str,
    id: Uuid,
    index: i32,
    data: PartitionProduceData,
    /// None if this node's metadata lack the partition.
    log: Option<LogId>,
    /// Why the batch is not looked at: its producer has no right to write there, or it is no part
    /// of his transaction.
    excluded: Option<ErrorCode>,
}

impl Place {
    fn topic(&self, version: i16) -> TopicRef<'_> {
        match version >= BY_ID {
            true => TopicRef::Id(TopicId(self.id.0)),
            false => TopicRef::Name(&self.name),
        }
    }

    /// Its batch, if that is well-formed. The CRC is not checked.
    fn batch(&self) -> Option<Batch> {
        Batch::parse(self.data.records.as_ref()?.contiguous()?).ok()
    }
}

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: ProduceRequest,
) -> Result<Served, Stop> {
    let timeout_ms = request.timeout_ms.max(0) as u64;
    let due = (request.acks != 0).then(|| super::due(ctx, request.timeout_ms));
    let (acks, transactional_id) = (request.acks, request.transactional_id.clone());
    let mut places = places(request, call.version);
    for place in &mut places {
        place.log = node.replicas.metadata.log_of(&place.topic(call.version), place.index);
    }
    check_rights(node, ctx, call.version, transactional_id.as_deref(), &mut places);
    guard_audit_topic(node, ctx, call, &mut places)?;
    let is_over_quota = ctx.request.is_over_quota;
    if !is_over_quota {
        hold_for_transfer(&node.replicas, ctx, &places, timeout_ms)?;
    }
    let room = node.replicas.room_for(&node.local, places.iter().filter_map(|place| place.log));
    let allowed = places.iter().filter(|place| place.excluded.is_none());
    let batches = allowed.filter_map(|place| Some((place.log?, place.batch()?)));
    let scarce = node.replicas.scarcity(&node.local, ctx.now, room, batches);
    if let Some(scarce) = scarce
        && !is_over_quota
        && ctx.request.stalled_ms < timeout_ms
    {
        return Err(Stop::Stalled { scarce, wait_ms: timeout_ms });
    }
    let refused = match acks {
        -1..=1 if is_over_quota || scarce.is_some() => Some(ErrorCode::REQUEST_TIMED_OUT),
        -1..=1 if room == Room::ReadOnly => Some(ErrorCode::KAFKA_STORAGE_ERROR),
        -1..=1 => None,
        _ => Some(ErrorCode::INVALID_REQUIRED_ACKS),
    };
    node.replicas.store.marks().mark_if(Mark::WriteRefused, room == Room::ReadOnly);
    if let (Some(id), None) = (&transactional_id, refused) {
        join(node, ctx, call.version, id, &mut places)?;
    }
    let mut produce = Produce {
        answers: PartitionAnswers::new(call, places.len()),
        places: Vec::with_capacity(places.len()),
        logs: if places.len() > 1 { vec![None; places.len()] } else { Vec::new() },
        leaders: Vec::new(),
        silent: acks == 0,
        wants_copies: false,
        due,
    };
    for (slot, mut place) in places.into_iter().enumerate() {
        let pipelined = PipelinedBatch::of(node, call, &place);
        let mut answer = match refused {
            _ if let Some(code) = place.excluded => Some(excluded(code)),
            Some(ErrorCode::REQUEST_TIMED_OUT) if is_over_quota => Some(over_quota()),
            // This node's lack of capacity says nothing about another leader's partition.
            Some(ErrorCode::REQUEST_TIMED_OUT | ErrorCode::KAFKA_STORAGE_ERROR)
                if node.local.is_clustered()
                    && place.log.is_some_and(|log| !node.replicas.partitions.leads(log)) =>
            {
                Some(failed(ErrorCode::NOT_LEADER_OR_FOLLOWER))
            }
            Some(ErrorCode::KAFKA_STORAGE_ERROR) => Some(disk_full()),
            Some(code) => Some(failed(code)),
            None if acks == -1 && is_below_min_isr(node, &place, &mut produce) => {
                Some(failed(ErrorCode::NOT_ENOUGH_REPLICAS))
            }
            None if pipelined.as_ref().is_some_and(|pipelined| pipelined.overtakes) => {
                Some(order::refusal())
            }
            None => append(node, ctx, call, slot, &mut place, acks, transactional_id.is_some()),
        };
        if let Some(pipelined) = pipelined {
            pipelined.finish(node, answer.as_ref());
        }
        if let Some((answer, _)) = &mut answer
            && answer.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER.0
        {
            answer.current_leader = leader(node, ctx, &place, &mut produce).unwrap_or_default();
        }
        if let Some(result) = answer {
            produce.put(slot, result);
        }
        // The name would keep the whole request in memory until it is committed.
        produce.places.push((place.name.detached(), place.id, place.index));
    }
    if !produce.answers.is_complete() {
        return Ok(Served::Waits(Wait::Produce(Box::new(produce))));
    }
    match produce.finish() {
        Served::Close(why) => Err(Stop::Close(why)),
        served => Ok(served),
    }
}

/// Holds a request while one of its partitions changes leaders.
fn hold_for_transfer(
    replicas: &Replicas,
    ctx: &TurnContext<'_>,
    places: &[Place],
    timeout_ms: u64,
) -> Result<(), Stop> {
    let wait_ms = timeout_ms.min(TRANSFER_WAIT_MS);
    let is_calm = !replicas.transfers.is_active() && replicas.metadata.mirrors().is_unused();
    if is_calm || ctx.request.stalled_ms >= wait_ms {
        return Ok(());
    }
    let changes =
        |log: &_| replicas.transfers.has(*log) || replicas.epoch_for_writes(*log).is_some();
    match places.iter().filter_map(|place| place.log).find(changes) {
        Some(log) => Err(Stop::Until { need: Need::Told { log }, wait_ms }),
        None => Ok(()),
    }
}

/// Also notes whether the response must wait for more replicas than a majority.
fn is_below_min_isr(node: &Node, place: &Place, produce: &mut Produce) -> bool {
    let Some(log) = place.log else { return false };
    produce.wants_copies |= node.replicas.waits_for_min_isr(&node.local, log);
    node.replicas.is_below_min_isr(&node.local, &node.peers, log)
}

/// Who leads a partition, for a client that came to the wrong node.
fn leader(
    node: &Node,
    ctx: &TurnContext<'_>,
    place: &Place,
    produce: &mut Produce,
) -> Option<LeaderIdAndEpoch> {
    let (broker, epoch) =
        node.replicas.leader_for(&node.local, &node.peers, place.log?, ctx.request.listener)?;
    if produce.leaders.iter().all(|leader| leader.node_id != broker.node.0) {
        produce.leaders.push(NodeEndpoint {
            node_id: broker.node.0,
            host: broker.endpoint.host.as_str().into(),
            port: i32::from(broker.endpoint.port),
            rack: broker.rack.as_deref().map(Str::from),
            ..NodeEndpoint::default()
        });
    }
    Some(LeaderIdAndEpoch {
        leader_id: broker.node.0,
        leader_epoch: epoch.wire(),
        ..LeaderIdAndEpoch::default()
    })
}

/// Excludes what the asker may not write to.
fn check_rights(
    node: &Node,
    ctx: &TurnContext<'_>,
    version: i16,
    transactional_id: Option<&str>,
    places: &mut [Place],
) {
    let rights = node.rights(ctx);
    if !rights.are_checked() {
        return;
    }
    let may_transact =
        transactional_id.is_none_or(|id| rights.may(Operation::Write, Kind::TransactionalId, id));
    for place in places {
        let name = node.replicas.metadata.topic_name(&place.topic(version));
        let may_write = name.is_none_or(|name| rights.may(Operation::Write, Kind::Topic, name));
        place.excluded = match (may_transact, may_write) {
            (false, _) => Some(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
            (_, false) => Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED),
            _ => None,
        };
    }
}

/// Only the audit log's writer may produce to its topic, also without an authorizer. It has no
/// credentials for other nodes, so its requests are forwarded.
fn guard_audit_topic(
    node: &Node,
    ctx: &TurnContext<'_>,
    call: Call,
    places: &mut [Place],
) -> Result<(), Stop> {
    let Some(topic) = node.replicas.metadata.topic(audit::TOPIC) else { return Ok(()) };
    for place in places {
        let log = topic.partition(place.index).map(|partition| partition.log);
        let Some(log) = log.filter(|log| place.log == Some(*log)) else { continue };
        if ctx.request.principal != audit::WRITER {
            ctx.request.denials.note(Operation::Write, Kind::Topic, audit::TOPIC);
            place.excluded = Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        } else if let Some((leader, _)) = node.replicas.leader_of(log)
            && leader != node.me()
            && node.peers().is_heard(leader)
            && !node.peers().knows(call.id.conn)
        {
            return Err(Stop::AtLeader(leader));
        }
    }
    Ok(())
}

/// Sees to it that every partition is part of the transaction before anything is written.
fn join(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    version: i16,
    id: &Str,
    places: &mut [Place],
) -> Result<(), Stop> {
    let again = ErrorCode::NOT_ENOUGH_REPLICAS;
    let knows = Knows { joining: version >= 12, abortable: version >= 11, again };
    let mut stop = None;
    for place in places.iter_mut().filter(|place| place.excluded.is_none()) {
        let (Some(log), Some(batch)) = (place.log, place.batch()) else {
            continue; // the answer will say what is wrong
        };
        if batch.attributes().transactional() && node.replicas.partitions.leads(log) {
            if id.is_empty() {
                place.excluded = Some(ErrorCode::INVALID_REQUEST);
                continue;
            }
            let who = Producer { id: batch.producer_id(), epoch: batch.producer_epoch() };
            match transactions::join(node, ctx, knows, id, who, log) {
                Ok(joined) => place.excluded = joined.err(),
                // The others are asked about meanwhile.
                Err(why) => stop = Some(why),
            }
        }
    }
    stop.map_or(Ok(()), Err)
}

/// Flattens the request. A partition that is named again replaces what was said of it before, in its old place.
fn places(request: ProduceRequest, version: i16) -> Vec<Place> {
    let mut places: Vec<Place> = Vec::new();
    let several = request.topic_data.len() > 1
        || request.topic_data.first().is_some_and(|t| t.partition_data.len() > 1);
    let mut known: BTreeMap<(i32, Uuid, Option<Str>), usize> = BTreeMap::new();
    for topic in request.topic_data {
        for data in topic.partition_data {
            let index = data.index;
            let place = Place {
                name: topic.name.clone(),
                id: topic.topic_id,
                index,
                data,
                log: None,
                excluded: None,
            };
            if several {
                let name = (version < BY_ID).then(|| topic.name.clone());
                let at = *known.entry((index, topic.topic_id, name)).or_insert(places.len());
                if at < places.len() {
                    places[at] = place;
                    continue;
                }
            }
            places.push(place);
        }
    }
    places
}

/// Unlike THROTTLING_QUOTA_EXCEEDED, every producer retries this error.
fn over_quota() -> PartitionResult {
    let mut answer = failed(ErrorCode::REQUEST_TIMED_OUT);
    answer.0.error_message = Some(Str::of(OVER_QUOTA));
    answer
}

/// The batch is no part of its producer's transaction.
fn excluded(code: ErrorCode) -> PartitionResult {
    let mut answer = failed(code);
    if code == ErrorCode::INVALID_TXN_STATE {
        answer.0.error_message = Some(Str::of("the partition is not in the transaction yet"));
    }
    answer
}

/// Appends to one partition; none if that has to wait.
fn append(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    slot: usize,
    place: &mut Place,
    acks: i16,
    has_transactional_id: bool,
) -> Option<PartitionResult> {
    let records = place.data.records.take().and_then(|r| r.contiguous()).unwrap_or_default();
    let batch = match from_client(records, call.version) {
        Ok(batch) => batch,
        Err(why) => {
            return Some(with_message(failed(batch_error_code(&why)), &Refusal::Batch(why)));
        }
    };
    if batch.attributes().transactional() && !has_transactional_id {
        return Some(failed(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED));
    }
    let Some(log) = place.log else {
        if !node.replicas.is_controller() {
            // It may be too new for this node to have heard of it.
            return Some(failed(ErrorCode::NOT_LEADER_OR_FOLLOWER));
        }
        let topic = place.topic(call.version);
        let no_id = matches!(topic, TopicRef::Id(id) if node.metadata().topic_by_id(id).is_none());
        return Some(unknown(no_id));
    };
    let (Lent { replicas, .. }, mut cx) = node.lend(ctx);
    let done = match replicas.produce(&mut cx, log, batch, Asker { id: call.id, slot }) {
        Ok(done) => done,
        Err(why) => return Some(rejected(why)),
    };
    // The setting may change while a batch waits for a worker.
    let may_be_relaxed =
        replicas.partition(log).config.flush == Flush::Relaxed || matches!(done, PartDone::Later);
    if mutant!(K16, acks == 0 || may_be_relaxed, false) {
        ctx.request.uncommitted.push(log);
    }
    batch_result(done, call.version)
}

fn explained(code: ErrorCode, message: &'static str) -> PartitionResult {
    let mut result = failed(code);
    result.0.error_message = Some(Str::of(message));
    result
}

fn rejected(why: Rejection) -> PartitionResult {
    match why {
        Rejection::NotLeader => failed(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        Rejection::InternalTopic => failed(ErrorCode::INVALID_TOPIC_EXCEPTION),
        Rejection::DiskFull => disk_full(),
        Rejection::TooManyProducers => explained(ErrorCode::POLICY_VIOLATION, TOO_MANY_PRODUCERS),
        // Producers that have moved early retry until the cut-over.
        Rejection::Copy => explained(ErrorCode::NOT_ENOUGH_REPLICAS, READ_ONLY_COPY),
        Rejection::Fenced => explained(ErrorCode::TOPIC_AUTHORIZATION_FAILED, FENCED),
        Rejection::CopiedProducer => explained(ErrorCode::INVALID_RECORD, COPIED_PRODUCER),
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use crate::shard::tests::{batch, produce};
    use sordini_wire::codec::Codec;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let transaction = Str::from(TRANSACTION);
        let by_name = produce(TOPIC, batch(Codec::None, 1, b"x"));
        let transactional_id = Some(transaction);
        let mut transactional = by_name.clone();
        transactional.transactional_id = transactional_id;
        vec![case(0, 9, TRANSACTION_DENIED, &transactional), case(1, 9, TOPIC_DENIED, &by_name)]
    }
}
