//! Fetch (key 1, versions 4-18): record batches from offsets on.
//!
//! 5: log start offset (KIP-107). 7: incremental sessions (KIP-227). 9: leader epoch of the client (KIP-320).
//! 11: rack of the client, and a replica that is nearer (KIP-392). 12: flexible; epoch of the last record fetched, diverging epoch
//! (KIP-595). 13: topic ids (KIP-516). 15: replica state (KIP-903). 16: the leader, where
//! the client knows an older one (KIP-951). 17: directory id
//! (KIP-853). 18: high watermark known to a follower (KIP-1166).
//!
//! Waits until `min_bytes` are there, `max_wait_ms` have passed or a partition has an error. The first batch of the
//! answer comes however large it is, so that a client always gets on.

use super::Stop;
use crate::acl::{Kind, Operation};
use crate::api::answer::Answer;
use crate::fetch::session::{SessionError, SessionRequest, SessionUse};
use crate::fetch::{Fetch, FetchOptions, Outcome, PartRead, ReadError, Target, TopicKey};
use crate::metadata::TopicId;
use crate::metadata::draft::Broker;
use crate::node::{Node, TurnContext};
use crate::partition_answers::Call;
use crate::quota::{self, Client, Limit};
use crate::seam::Part;
use crate::waits::{Needs, Served};
use rand_core::Rng;
use sordini_log::Offset;
use sordini_raft::NodeId;
use sordini_wire::batch::BatchView;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::{
    AbortedTransaction, EpochEndOffset, FetchRequest, FetchResponse, FetchableTopicResponse,
    LeaderIdAndEpoch, NodeEndpoint, PartitionData,
};
use sordini_wire::primitive::{Records, Str, Uuid};
use std::collections::BTreeMap;

/// Versions from this one on say where the client is, and may be sent to a follower.
const KNOWS_FOLLOWERS: i16 = 11;
/// Versions from this one on name topics by id.
const BY_ID: i16 = 13;
/// Versions from this one on name the leader where the client knows another one.
const NAMES_LEADER: i16 = 16;
/// Partitions that do not exist, in one session.
const MISSING_MAX: usize = 100;
/// No topic has a longer name.
const NAME_BYTES_MAX: usize = 249;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: FetchRequest,
) -> Result<Served, Stop> {
    let (allowance, is_in_debt) = allowance(node, ctx);
    // A client must not escape its quota by connecting again.
    let is_throttled = is_in_debt && !ctx.has_waited;
    let wait_ms = if is_throttled { 0 } else { request.max_wait_ms.max(0) as u64 };
    let wait_ms = wait_ms.min(node.limits.fetch_wait_ms_max);
    let bytes_max = u64::from(node.limits.fetch_bytes_max).min(request.max_bytes.max(0) as u64);
    let bytes_max = bytes_max.min(allowance);
    let options = FetchOptions {
        bytes_min: bytes_max.min(request.min_bytes.max(0) as u64),
        bytes_max,
        read_committed: request.isolation_level == 1,
        deadline: ctx.now.mono.after_ms(wait_ms),
        listener: ctx.listener,
        is_throttled,
        knows_followers: call.version >= KNOWS_FOLLOWERS && node.config.reads_nearby,
    };
    let by_id = call.version >= BY_ID;
    let mut session = SessionRequest {
        id: request.session_id,
        epoch: request.session_epoch,
        by_id,
        targets: targets(&request, by_id),
        forgotten: forgotten(&request, by_id),
    };
    let (now, cap) = (ctx.now.mono, node.config.caps.session_partitions);
    if session.epoch == 0 {
        node.fetch_sessions.close(session.id);
        let is_cached = authorize(node, ctx, &mut session.targets)
            && node.fetch_sessions.fit(now, session.targets.len(), cap);
        session.epoch = if is_cached { 0 } else { -1 };
    }
    let rng = &mut node.rng;
    let opened =
        node.fetch_sessions.open(ctx.now.mono, session, node.limits.fetch_sessions_max, || {
            (rng.next_u32() >> 1) as i32
        });
    let (mut session, mut targets) = match opened {
        Ok(opened) => opened,
        Err(why) => {
            let error_code = match why {
                SessionError::NotFound => ErrorCode::FETCH_SESSION_ID_NOT_FOUND,
                SessionError::Epoch => ErrorCode::INVALID_FETCH_SESSION_EPOCH,
                SessionError::TopicId => ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR,
            };
            let answer = FetchResponse { error_code: error_code.0, ..FetchResponse::default() };
            return Ok(Served::now(Answer::Fetch(answer, Vec::new())));
        }
    };
    let may_cache = authorize(node, ctx, &mut targets);
    if let SessionUse::Incremental { id } = session
        && !(may_cache && node.fetch_sessions.fit(now, 0, cap))
    {
        node.fetch_sessions.close(id);
        session = SessionUse::None;
    }
    if options.knows_followers && !request.rack_id.is_empty() {
        for target in &mut targets {
            target.nearer = nearer(node, target, &request.rack_id);
        }
    }
    let reads = Vec::new();
    Ok(node.fetch(ctx, Fetch { call, options, targets, session, reads, outstanding: 0 }))
}

/// Marks the partitions that the client may not read. Returns whether a session may hold them: it
/// is memory that outlasts the connection, so only for what is authorized and, mostly, exists.
fn authorize(node: &Node, ctx: &TurnContext<'_>, targets: &mut [Target]) -> bool {
    let (rights, mut may_cache, mut missing) = (node.rights(ctx), true, 0);
    for of_topic in targets.chunk_by_mut(|a, b| a.topic == b.topic) {
        let key = of_topic[0].topic.clone();
        let name = node.topic_name(&key.as_ref());
        let is_denied = name.is_some_and(|name| !rights.may(Operation::Read, Kind::Topic, name));
        may_cache &=
            !is_denied && name.map_or(!rights.are_checked(), |n| n.len() <= NAME_BYTES_MAX);
        let topic = name.and_then(|name| node.metadata.topic(name));
        for target in of_topic {
            target.is_denied = is_denied;
            missing += usize::from(topic.and_then(|t| t.partition(target.partition)).is_none());
        }
    }
    may_cache && missing <= MISSING_MAX
}

/// The follower in a client's rack that has what he asks for, if this node leads the partition from
/// another rack.
fn nearer(node: &Node, target: &Target, rack: &str) -> Option<NodeId> {
    let topic = target.topic.as_ref();
    let log = node.log_of(&topic, target.partition).filter(|log| node.leads(*log))?;
    let from = Offset(u64::try_from(target.offset).ok()?);
    (node.config.rack.as_deref() != Some(rack)).then(|| node.follower_in(log, rack, from))?
}

fn key(by_id: bool, name: &Str, id: Uuid) -> TopicKey {
    if by_id { TopicKey::Id(TopicId(id.0)) } else { TopicKey::Name(name.detached()) }
}

/// The most bytes that a client's quota lets it get at once, and whether it has exceeded the quota.
fn allowance(node: &mut Node, ctx: &TurnContext<'_>) -> (u64, bool) {
    let client = Client { user: &ctx.principal.name, id: &ctx.client.id };
    let Some(account) = quota::account(node.metadata.quotas(), Limit::Fetched, client) else {
        return (u64::MAX, false);
    };
    let window = node.config.quota_windows.requests;
    let bytes = (account.rate * window.as_secs_f64()) as u64;
    (bytes, !node.meters.purse(ctx.now.mono, window, Some(account)).owed().is_zero())
}

fn targets(request: &FetchRequest, by_id: bool) -> Vec<Target> {
    let mut targets = Vec::with_capacity(request.topics.iter().map(|t| t.partitions.len()).sum());
    for topic in &request.topics {
        let key = key(by_id, &topic.topic, topic.topic_id);
        for p in &topic.partitions {
            targets.push(Target {
                topic: key.clone(),
                partition: p.partition,
                offset: p.fetch_offset,
                leader_epoch: p.current_leader_epoch,
                last_fetched_epoch: p.last_fetched_epoch,
                bytes_max: p.partition_max_bytes,
                is_denied: false,
                nearer: None,
            });
        }
    }
    targets
}

fn forgotten(request: &FetchRequest, by_id: bool) -> Vec<(TopicKey, i32)> {
    let mut forgotten = Vec::new();
    for topic in &request.forgotten_topics_data {
        let key = key(by_id, &topic.topic, topic.topic_id);
        forgotten.extend(topic.partitions.iter().map(|p| (key.clone(), *p)));
    }
    forgotten
}

/// Shapes the answer of a fetch that has read enough.
pub fn answer(node: &mut Node, fetch: Fetch) -> Served {
    let Fetch { call, options, targets, session, reads, .. } = fetch;
    let session_id = match session {
        SessionUse::None => 0,
        SessionUse::Full { id } | SessionUse::Incremental { id } => id,
    };
    let mut answer = FetchResponse { session_id, ..FetchResponse::default() };
    let mut files = Vec::new();
    let mut bytes = 0;
    let (mut needs, mut leaders) = (Needs::none(), BTreeMap::new());
    // An incremental response leaves out most partitions. Any other has them all.
    let is_full = !matches!(session, SessionUse::Incremental { .. });
    for (at, (target, mut read)) in targets.iter().zip(reads).enumerate() {
        if options.read_committed && is_outdated(node, &read) {
            read.outcome = Outcome::Empty; // the client asks again
        }
        needs.add(node.started(read.log.map(|(log, _)| log)));
        let log = read.log.map(|(log, _)| log);
        if matches!(read.outcome, Outcome::Error(ReadError::OutOfRange) | Outcome::Diverging { .. })
        {
            // The consumer will reset its position, which a replaced leader must not cause.
            needs.add(log.and_then(|log| node.still_leads(log)));
        }
        let aborted = match options.read_committed {
            true => aborted(node, target, &read),
            false => Vec::new(),
        };
        let before = bytes;
        let mut data = partition_data(target, read, options, &mut files, &mut bytes);
        if let Some(log) = log.filter(|_| bytes > before) {
            node.sends(log, bytes - before);
        }
        if let Some(told) = &mut data.aborted_transactions {
            *told = aborted;
        }
        if call.version >= NAMES_LEADER && leads_elsewhere(data.error_code) {
            let log = node.log_of(&target.topic.as_ref(), target.partition);
            if let Some((broker, epoch)) = log.and_then(|l| node.leader_for(l, options.listener)) {
                data.current_leader = LeaderIdAndEpoch {
                    leader_id: broker.node.0,
                    leader_epoch: epoch.wire(),
                    ..LeaderIdAndEpoch::default()
                };
                leaders.insert(broker.node, broker);
            }
        }
        let has_data = data.records.as_ref().is_some_and(|r| !r.is_empty());
        let is_error = data.error_code != 0
            || data.diverging_epoch != EpochEndOffset::default()
            || data.preferred_read_replica >= 0;
        let (high_watermark, log_start) = (data.high_watermark, data.log_start_offset);
        let sessions = &mut node.fetch_sessions;
        if sessions.tell(session, target, high_watermark, log_start, has_data, is_error) {
            let of_topic = || targets[at..].iter().take_while(|t| t.topic == target.topic).count();
            push(&mut answer, &target.topic, data, || if is_full { of_topic() } else { 1 });
        }
    }
    answer.node_endpoints = leaders.into_values().map(endpoint).collect();
    Served::after(needs, Answer::Fetch(answer, files))
}

/// Whether records out of memory were compacted while the disk read for other partitions: nobody
/// knows any more which of them were aborted.
fn is_outdated(node: &Node, read: &PartRead) -> bool {
    let Some((log, _)) = read.log.filter(|(log, _)| node.storage.contains(*log)) else {
        return false;
    };
    let horizon = node.storage.clean_point(log).horizon;
    let Outcome::Hot(batches) = &read.outcome else { return false };
    let first = batches.first().and_then(|bytes| BatchView::parse(bytes).ok());
    first.is_some_and(|batch| batch.base_offset() < horizon.wire())
}

/// The aborted transactions with records among those that were read: the client passes over them.
fn aborted(node: &Node, target: &Target, read: &PartRead) -> Vec<AbortedTransaction> {
    let until = match &read.outcome {
        Outcome::Hot(batches) => {
            let last = batches.last().and_then(|bytes| BatchView::parse(bytes).ok());
            last.map(|batch| Offset(batch.next_offset() as u64))
        }
        Outcome::Cold { slice, .. } => Some(slice.next),
        _ => None,
    };
    let partition = read.log.and_then(|(log, _)| node.partitions.get(&log));
    let Some((until, partition)) = until.zip(partition) else { return Vec::new() };
    let told = partition.transactions.aborted.between(Offset(target.offset.max(0) as u64), until);
    told.map(|aborted| AbortedTransaction {
        producer_id: aborted.producer_id,
        first_offset: aborted.first.wire(),
        ..AbortedTransaction::default()
    })
    .collect()
}

/// Whether the client should hear who leads (KIP-951).
fn leads_elsewhere(code: i16) -> bool {
    [ErrorCode::FENCED_LEADER_EPOCH.0, ErrorCode::NOT_LEADER_OR_FOLLOWER.0].contains(&code)
}

/// Where clients reach a node.
fn endpoint(broker: Broker) -> NodeEndpoint {
    NodeEndpoint {
        node_id: broker.node.0,
        host: broker.endpoint.host.as_str().into(),
        port: i32::from(broker.endpoint.port),
        rack: broker.rack.as_deref().map(Str::from),
        ..NodeEndpoint::default()
    }
}

/// Adds a partition to the answer; those of one topic stay together while they follow each other.
fn push(
    answer: &mut FetchResponse,
    topic: &TopicKey,
    data: PartitionData,
    expected: impl FnOnce() -> usize,
) {
    let (name, id) = match topic {
        TopicKey::Name(name) => (name.clone(), Uuid::default()),
        TopicKey::Id(id) => (Default::default(), Uuid(id.0)),
    };
    match answer.responses.last_mut() {
        Some(last) if last.topic == name && last.topic_id == id => last.partitions.push(data),
        _ => {
            let mut partitions = Vec::with_capacity(expected());
            partitions.push(data);
            let topic = FetchableTopicResponse {
                topic: name,
                topic_id: id,
                partitions,
                ..Default::default()
            };
            answer.responses.push(topic);
        }
    }
}

fn partition_data(
    target: &Target,
    read: PartRead,
    options: FetchOptions,
    files: &mut Vec<Part>,
    bytes: &mut u64,
) -> PartitionData {
    let mut data = PartitionData {
        partition_index: target.partition,
        high_watermark: read.high_watermark.wire(),
        last_stable_offset: read.last_stable_offset.wire(),
        log_start_offset: read.log_start.wire(),
        aborted_transactions: options.read_committed.then(Vec::new),
        ..PartitionData::default()
    };
    let mut records = Records::empty();
    match read.outcome {
        Outcome::Empty | Outcome::Gap | Outcome::Locating { .. } => {}
        Outcome::Hot(batches) => {
            for batch in batches {
                *bytes += batch.len() as u64;
                records.push_bytes(batch);
            }
        }
        Outcome::Cold { slice, allowed } => {
            let len = u64::from(slice.len);
            if len <= allowed || *bytes == 0 {
                let (log, generation) = read.log.expect("a file belongs to a log");
                *bytes += len;
                records.push_external(files.len() as u32, slice.len);
                files.push(Part::File { log, generation, slice });
            }
        }
        Outcome::Nearer(node) => data.preferred_read_replica = node.0,
        Outcome::Diverging { epoch, end } => {
            data.diverging_epoch =
                EpochEndOffset { epoch, end_offset: end.wire(), ..EpochEndOffset::default() };
        }
        Outcome::Error(why) => {
            data.error_code = error_code(why).0;
            data.high_watermark = -1;
            data.last_stable_offset = -1;
            data.log_start_offset = -1;
            let unknown = matches!(why, ReadError::UnknownPartition | ReadError::UnknownTopicId);
            data.aborted_transactions = unknown.then(Vec::new);
        }
    }
    data.records = Some(records);
    data
}

/// Kafka's name for it.
pub fn error_code(why: ReadError) -> ErrorCode {
    match why {
        ReadError::UnknownPartition => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ReadError::UnknownTopicId => ErrorCode::UNKNOWN_TOPIC_ID,
        ReadError::FencedEpoch => ErrorCode::FENCED_LEADER_EPOCH,
        ReadError::UnknownEpoch => ErrorCode::UNKNOWN_LEADER_EPOCH,
        ReadError::OutOfRange => ErrorCode::OFFSET_OUT_OF_RANGE,
        ReadError::Storage => ErrorCode::KAFKA_STORAGE_ERROR,
        ReadError::NotLeader => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ReadError::TimedOut => ErrorCode::REQUEST_TIMED_OUT,
        ReadError::Denied => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
    }
}
