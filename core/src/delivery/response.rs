//! The responses to ShareFetch and ShareAcknowledge.

use crate::base::{Call, ListenerId};
use crate::context::Context;
use crate::metadata::TopicRef;
use crate::replicas::Replicas;
use crate::response::Response;
use crate::share::messages::PartitionKey;
use crate::share::window::Span;
use sordini_btree::BTreeMap;
use sordini_log::LogId;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::share_acknowledge::{
    self, ShareAcknowledgeResponse, ShareAcknowledgeTopicResponse,
};
use sordini_wire::message::share_fetch::{
    AcquiredRecords, LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareFetchResponse,
    ShareFetchableTopicResponse,
};
use sordini_wire::primitive::{Records, Str};

/// Why a partition cannot be fetched from, or acknowledgements fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    UnknownTopic,
    UnknownPartition,
    /// There is no such share group, or it does not read the topic.
    UnknownGroup,
    Denied,
    /// Acknowledgements may have been committed all the same, as after `TimedOut`.
    NotLeader,
    TimedOut,
    Storage,
    Capped,
    /// The member does not hold this offset.
    NotHeld(u64),
    RenewalDisabled,
    Invalid(&'static str),
}

impl Failure {
    fn error(self) -> (i16, Option<Str>) {
        let (code, message) = match self {
            Failure::UnknownTopic => (ErrorCode::UNKNOWN_TOPIC_ID, None),
            Failure::UnknownPartition => (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None),
            Failure::UnknownGroup => (
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                Some("no member of this share group is subscribed to the topic".into()),
            ),
            Failure::Denied => (ErrorCode::TOPIC_AUTHORIZATION_FAILED, None),
            Failure::NotLeader => (ErrorCode::NOT_LEADER_OR_FOLLOWER, None),
            Failure::TimedOut => (
                ErrorCode::REQUEST_TIMED_OUT,
                Some("the group's coordinator has not committed the acknowledgements yet".into()),
            ),
            Failure::Storage => (ErrorCode::KAFKA_STORAGE_ERROR, None),
            Failure::Capped => (
                ErrorCode::POLICY_VIOLATION,
                Some("max.share.state.bytes or max.group.state.bytes is reached".into()),
            ),
            Failure::NotHeld(offset) => (
                ErrorCode::INVALID_RECORD_STATE,
                Some(format!(
                    "the member does not hold offset {offset}: its lock has expired, or ended with \
                     a session or a leader"
                )),
            ),
            Failure::RenewalDisabled => (
                ErrorCode::INVALID_RECORD_STATE,
                Some("share.renew.acknowledge.enable is false for this group".into()),
            ),
            Failure::Invalid(why) => (ErrorCode::INVALID_REQUEST, Some(why.into())),
        };
        (code.0, message.map(Str::from))
    }
}

/// What a fetch has acquired in one partition.
pub(super) struct Fetched {
    pub log: LogId,
    pub records: Records,
    pub acquired: Vec<(Span, i16)>,
}

/// What a request has come to.
#[derive(Default)]
pub(super) struct Results {
    pub fetched: BTreeMap<PartitionKey, Result<Fetched, Failure>>,
    pub acks: Vec<(PartitionKey, Result<(), Failure>)>,
    /// Partitions that the response has even without records or an error.
    pub listed: Vec<PartitionKey>,
    pub has_nothing_to_wait_for: bool,
}

impl Results {
    /// Whether to respond before the deadline. Other errors wait for it, since clients retry
    /// without a pause.
    pub fn is_urgent(&self) -> bool {
        let is_urgent = |result| matches!(result, &Ok(_) | &Err(Failure::NotLeader));
        self.has_nothing_to_wait_for || self.fetched.values().any(is_urgent)
    }

    pub fn delivering_logs(&self) -> Vec<LogId> {
        self.fetched.values().flatten().map(|fetched| fetched.log).collect()
    }
}

/// The response to either request.
pub(super) fn build(
    replicas: &Replicas,
    cx: &Context<'_, '_>,
    (call, listener): (Call, ListenerId),
    lock_ms: u64,
    results: Results,
) -> Response {
    let mut partitions: BTreeMap<PartitionKey, PartitionData> =
        results.listed.into_iter().map(|key| (key, PartitionData::default())).collect();
    for (key, fetched) in results.fetched {
        let data = partitions.entry(key).or_default();
        match fetched {
            Ok(Fetched { records, acquired, .. }) => {
                data.records = records;
                data.acquired_records = acquired.into_iter().map(acquired_records).collect();
            }
            Err(failure) => (data.error_code, data.error_message) = failure.error(),
        }
    }
    for (key, result) in results.acks {
        let data = partitions.entry(key).or_default();
        if let Err(failure) = result {
            (data.acknowledge_error_code, data.acknowledge_error_message) = failure.error();
        }
    }
    let mut response =
        ShareFetchResponse { acquisition_lock_timeout_ms: lock_ms as i32, ..Default::default() };
    for ((topic_id, index), mut data) in partitions {
        data.partition_index = index;
        let moved = ErrorCode::NOT_LEADER_OR_FOLLOWER.0;
        if [data.error_code, data.acknowledge_error_code].contains(&moved) {
            let endpoints = &mut response.node_endpoints;
            data.current_leader = leader(replicas, cx, (topic_id, index), listener, endpoints);
        }
        match response.responses.last_mut() {
            Some(topic) if topic.topic_id == topic_id => topic.partitions.push(data),
            _ => response.responses.push(ShareFetchableTopicResponse {
                topic_id,
                partitions: vec![data],
                ..Default::default()
            }),
        }
    }
    match call.key == ApiKey::SHARE_FETCH.0 {
        true => response.into(),
        false => without_records(response).into(),
    }
}

fn acquired_records((span, delivery_count): (Span, i16)) -> AcquiredRecords {
    let (first_offset, last_offset) = (span.start as i64, span.end as i64 - 1);
    AcquiredRecords { first_offset, last_offset, delivery_count, ..Default::default() }
}

/// The leader of a partition, whose address is added to `endpoints`.
fn leader(
    replicas: &Replicas,
    cx: &Context<'_, '_>,
    (topic, index): PartitionKey,
    listener: ListenerId,
    endpoints: &mut Vec<NodeEndpoint>,
) -> LeaderIdAndEpoch {
    let log = replicas.metadata.log_of(&TopicRef::Id(topic.into()), index);
    let leader = log.and_then(|log| replicas.leader_for(cx.local, cx.peers, log, listener));
    let Some((broker, epoch)) = leader else {
        return LeaderIdAndEpoch { leader_id: -1, leader_epoch: -1, ..Default::default() };
    };
    if endpoints.iter().all(|known| known.node_id != broker.node.0) {
        endpoints.push(NodeEndpoint {
            node_id: broker.node.0,
            host: broker.endpoint.host.as_str().into(),
            port: i32::from(broker.endpoint.port),
            rack: broker.rack.as_deref().map(Str::from),
            ..Default::default()
        });
    }
    LeaderIdAndEpoch { leader_id: broker.node.0, leader_epoch: epoch.wire(), ..Default::default() }
}

fn without_records(response: ShareFetchResponse) -> ShareAcknowledgeResponse {
    let partition = |data: PartitionData| share_acknowledge::PartitionData {
        partition_index: data.partition_index,
        error_code: data.acknowledge_error_code,
        error_message: data.acknowledge_error_message,
        current_leader: data.current_leader,
        ..Default::default()
    };
    let topic = |topic: ShareFetchableTopicResponse| ShareAcknowledgeTopicResponse {
        topic_id: topic.topic_id,
        partitions: topic.partitions.into_iter().map(partition).collect(),
        ..Default::default()
    };
    ShareAcknowledgeResponse {
        acquisition_lock_timeout_ms: response.acquisition_lock_timeout_ms,
        responses: response.responses.into_iter().map(topic).collect(),
        node_endpoints: response.node_endpoints,
        ..Default::default()
    }
}
