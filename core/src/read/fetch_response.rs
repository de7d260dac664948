//! The Fetch response, built from what was read.

use super::Reads;
use super::idle_response::Partial;
use crate::base::Needs;
use crate::context::Context;
use crate::fetch::session::SessionUse;
use crate::fetch::{
    Fetch, FetchOptions, Outcome, PartRead, ReadError, Target, TopicKey, check_epoch,
};
use crate::metadata::draft::Broker;
use crate::replicas::Replicas;
use crate::replicas::remote::Reader;
use crate::response::{Response, read_error_code};
use crate::seam::Part;
use crate::waits::Served;
use sordini_btree::BTreeMap;
use sordini_log::Offset;
use sordini_wire::batch::BatchView;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::{
    AbortedTransaction, EpochEndOffset, FetchResponse, FetchableTopicResponse, LeaderIdAndEpoch,
    NodeEndpoint, PartitionData,
};
use sordini_wire::primitive::{Records, Str, Uuid};

/// Versions from this one on name the leader where the client knows another one.
const NAMES_LEADER: i16 = 16;

impl Reads {
    /// Builds the response to a fetch that has read enough.
    pub(super) fn fetch_response(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        fetch: Fetch,
    ) -> Served {
        let (now, local, peers, waits) = (cx.now(), cx.local, &mut *cx.peers, &*cx.waits);
        let Fetch { call, options, targets, session, reads, layout, .. } = fetch;
        let session_id = match session {
            SessionUse::None => 0,
            SessionUse::Full { id } | SessionUse::Incremental { id } => id,
        };
        let mut response = FetchResponse { session_id, ..FetchResponse::default() };
        let mut files = Vec::new();
        let mut bytes = 0;
        let (mut needs, mut leaders) = (Needs::none(), BTreeMap::new());
        // An incremental response leaves out most partitions. Any other has them all.
        let is_full = !matches!(session, SessionUse::Incremental { .. });
        for (at, (target, read)) in targets.iter().zip(reads).enumerate() {
            needs.add(replicas.partitions.log_start_need(waits, read.log.map(|(log, _)| log)));
            let log = read.log.map(|(log, _)| log);
            if matches!(
                read.outcome,
                Outcome::Error(ReadError::OutOfRange) | Outcome::Diverging { .. }
            ) {
                // The consumer will reset its position, which a replaced leader must not cause.
                needs.add(log.and_then(|log| replicas.confirm_leadership(peers, log)));
            }
            let aborted = match options.read_committed {
                true => aborted_in(replicas, target, &read),
                false => Vec::new(),
            };
            if let Some((log, next)) = log.filter(|_| read.remote.is_some()).zip(end_of(&read)) {
                replicas.remote_cache.advance(log, Reader::Fetch(call.id.conn), next, now);
            }
            let idle_on =
                log.filter(|_| session_id != 0 && is_caught_up(replicas, target, &read, options));
            let before = bytes;
            let mut data = partition_data(target, read, options, &mut files, &mut bytes);
            if let Some(log) = log.filter(|_| bytes > before) {
                replicas.partitions.count_bytes_out(log, bytes - before);
            }
            if let Some(told) = &mut data.aborted_transactions {
                *told = aborted;
            }
            if call.version >= NAMES_LEADER && leads_elsewhere(data.error_code) {
                let log = replicas.metadata.log_of(&target.topic.as_ref(), target.partition);
                if let Some((broker, epoch)) =
                    log.and_then(|l| replicas.leader_for(local, peers, l, options.listener))
                {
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
            let sessions = &mut self.fetch_sessions;
            if sessions.tell(session, target, high_watermark, log_start, has_data, is_error) {
                let of_topic =
                    || targets[at..].iter().take_while(|t| t.topic == target.topic).count();
                push(&mut response, &target.topic, data, || if is_full { of_topic() } else { 1 });
            }
            if let Some(log) = idle_on {
                sessions.set_idle(session, call.id, target, log);
            }
        }
        response.node_endpoints = leaders.into_values().map(endpoint).collect();
        match &layout {
            None => Served::after(needs, Response::Fetch(response, files)),
            Some(layout) => {
                let read_committed = options.read_committed;
                Partial { layout, read_committed, response, files }.respond(cx.waits, call, needs)
            }
        }
    }
}

/// Whether reading a partition again would find nothing new until its log moves.
fn is_caught_up(
    replicas: &Replicas,
    target: &Target,
    read: &PartRead,
    options: FetchOptions,
) -> bool {
    // A throttled fetch has checked neither offset nor epoch.
    let is_empty = matches!(read.outcome, Outcome::Empty) && !options.is_throttled;
    let Some((log, _)) = read.log.filter(|of| is_empty && replicas.store.is_current(*of)) else {
        return false;
    };
    let until = if options.read_committed { read.last_stable_offset } else { read.high_watermark };
    // It may have moved while the disk read for other partitions.
    replicas.partitions.get(&log).is_some_and(|now| {
        now.leads().is_some()
            && check_epoch(now, target.leader_epoch.max(-1)).is_ok()
            && target.offset >= until.wire()
            && (now.high_watermark(), now.last_stable_offset(), now.start_shown())
                == (read.high_watermark, read.last_stable_offset, read.log_start)
    })
}

/// The offset after the batches that were read, if there are any.
fn end_of(read: &PartRead) -> Option<Offset> {
    match &read.outcome {
        Outcome::Hot(batches) => {
            let last = batches.last().and_then(|bytes| BatchView::parse(bytes).ok());
            last.map(|batch| Offset(batch.next_offset() as u64))
        }
        Outcome::Cold { slice, .. } => Some(slice.next),
        _ => None,
    }
}

/// The aborted transactions among the records that were read, which the client skips.
fn aborted_in(replicas: &Replicas, target: &Target, read: &PartRead) -> Vec<AbortedTransaction> {
    let until = end_of(read);
    let partition = read.log.and_then(|(log, _)| replicas.partitions.get(&log));
    let local = until.zip(partition).filter(|_| read.remote.is_none());
    let from = Offset(target.offset.max(0) as u64);
    let local =
        local.into_iter().flat_map(|(until, p)| p.transactions.aborted.between(from, until));
    local
        .chain(until.and(read.remote.as_ref()).into_iter().flatten())
        .map(|aborted| AbortedTransaction {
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

/// Adds a partition to the response. Adjacent partitions of one topic share an entry.
pub(super) fn push(
    response: &mut FetchResponse,
    topic: &TopicKey,
    data: PartitionData,
    expected: impl FnOnce() -> usize,
) {
    let (name, id) = match topic {
        TopicKey::Name(name) => (name.clone(), Uuid::default()),
        TopicKey::Id(id) => (Default::default(), Uuid(id.0)),
    };
    match response.responses.last_mut() {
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
            response.responses.push(topic);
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
        log_start_offset: if read.is_start_unknown { -1 } else { read.log_start.wire() },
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
            data.error_code = read_error_code(why).0;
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
