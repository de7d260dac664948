//! Error responses: for each API, the shape that its clients expect.
//!
//! A failed entry has nothing of the real one, and no leader hint (KIP-951): the leader has not
//! changed, so there is no newer one to name. The client falls back to Metadata.

use super::fetch::FetchSession;
use super::frame::{Files, Request};
use super::partitions::{complete, replace, select, set};
use super::scope::{Scope, TopicKey};
use super::share;
use sordini_btree::BTreeSet;
use sordini_core::seam::Body;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::add_offsets_to_txn::*;
use sordini_wire::message::add_partitions_to_txn::*;
use sordini_wire::message::consumer_group_heartbeat::*;
use sordini_wire::message::create_partitions::*;
use sordini_wire::message::create_topics::*;
use sordini_wire::message::delete_records::*;
use sordini_wire::message::delete_topics::*;
use sordini_wire::message::end_txn::*;
use sordini_wire::message::find_coordinator::*;
use sordini_wire::message::heartbeat::*;
use sordini_wire::message::init_producer_id::*;
use sordini_wire::message::join_group::*;
use sordini_wire::message::leave_group::*;
use sordini_wire::message::list_offsets::*;
use sordini_wire::message::metadata::*;
use sordini_wire::message::offset_commit::*;
use sordini_wire::message::offset_fetch::*;
use sordini_wire::message::offset_for_leader_epoch::*;
use sordini_wire::message::produce::{PartitionProduceResponse, ProduceResponse};
use sordini_wire::message::sasl_authenticate::*;
use sordini_wire::message::share_group_heartbeat::ShareGroupHeartbeatResponse;
use sordini_wire::message::streams_group_heartbeat::StreamsGroupHeartbeatResponse;
use sordini_wire::message::sync_group::*;
use sordini_wire::message::txn_offset_commit::*;
use sordini_wire::primitive::{Str, Uuid};

/// The errors that Kafka reports per partition in OffsetFetch; the others are the group's.
const OFFSET_FETCH_PARTITION_ERRORS: [ErrorCode; 4] = [
    ErrorCode::UNSTABLE_OFFSET_COMMIT,
    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode::UNKNOWN_TOPIC_ID,
    ErrorCode::TOPIC_AUTHORIZATION_FAILED,
];

/// A struct with these fields, and defaults for the others.
macro_rules! with {
    ($Struct:ident { $($field:ident $(: $value:expr)?),* $(,)? }) => {
        $Struct { $($field $(: $value)?,)* ..Default::default() }
    };
}

/// The response to a request in which `scope` fails. `response` is the broker's, unless the
/// [`Remainder`](super::Remainder) was nothing.
pub fn with_error(
    request: &Request,
    response: Option<&Body>,
    (scope, code): (&Scope, ErrorCode),
    session: &mut FetchSession,
) -> Body {
    let (frame, error_code) = (Frame { request, response }, code.0);
    match request.key {
        ApiKey::PRODUCE => frame.edit(|r: &mut ProduceResponse| {
            set(&mut r.responses, scope, |index| {
                with!(PartitionProduceResponse { index, error_code, base_offset: -1 })
            });
        }),
        ApiKey::FETCH => {
            session.with_error(request, response.expect("it is always forwarded"), scope, code)
        }
        ApiKey::LIST_OFFSETS => frame.edit(|r: &mut ListOffsetsResponse| {
            set(&mut r.topics, scope, |partition_index| {
                with!(ListOffsetsPartitionResponse { partition_index, error_code })
            });
        }),
        ApiKey::METADATA => frame.edit(|r| metadata(request, r, scope, code)),
        ApiKey::OFFSET_COMMIT => frame.edit(|r: &mut OffsetCommitResponse| {
            set(&mut r.topics, scope, |partition_index| {
                with!(OffsetCommitResponsePartition { partition_index, error_code })
            });
        }),
        ApiKey::TXN_OFFSET_COMMIT => frame.edit(|r: &mut TxnOffsetCommitResponse| {
            set(&mut r.topics, scope, |partition_index| {
                with!(TxnOffsetCommitResponsePartition { partition_index, error_code })
            });
        }),
        ApiKey::DELETE_RECORDS => frame.edit(|r: &mut DeleteRecordsResponse| {
            let low_watermark = -1;
            set(&mut r.topics, scope, |partition_index| {
                with!(DeleteRecordsPartitionResult { partition_index, error_code, low_watermark })
            });
        }),
        ApiKey::OFFSET_FOR_LEADER_EPOCH => frame.edit(|r: &mut OffsetForLeaderEpochResponse| {
            set(&mut r.topics, scope, |partition| with!(EpochEndOffset { partition, error_code }));
        }),
        ApiKey::ADD_PARTITIONS_TO_TXN => frame.edit(|r| add_partitions(request, r, scope, code)),
        ApiKey::OFFSET_FETCH => frame.edit(|r| offset_fetch(request, r, scope, code)),
        ApiKey::FIND_COORDINATOR => frame.edit(|r| find_coordinator(r, scope, code)),
        ApiKey::CREATE_TOPICS => frame.edit(|r: &mut CreateTopicsResponse| {
            r.topics.retain(|topic| scope.topic(Some(&topic.name), Uuid::ZERO).is_none());
            let failed = |(name, _)| with!(CreatableTopicResult { name, error_code });
            r.topics.extend(scope.topics.keys().map(TopicKey::fields).map(failed));
        }),
        ApiKey::CREATE_PARTITIONS => frame.edit(|r: &mut CreatePartitionsResponse| {
            r.results.retain(|topic| scope.topic(Some(&topic.name), Uuid::ZERO).is_none());
            let failed = |(name, _)| with!(CreatePartitionsTopicResult { name, error_code });
            r.results.extend(scope.topics.keys().map(TopicKey::fields).map(failed));
        }),
        ApiKey::DELETE_TOPICS => frame.edit(|r: &mut DeleteTopicsResponse| {
            r.responses.retain(|topic| scope.topic(topic.name.as_ref(), topic.topic_id).is_none());
            r.responses.extend(scope.topics.keys().map(|key| {
                let (name, topic_id) = key.fields();
                let name = matches!(key, TopicKey::Name(_)).then_some(name);
                with!(DeletableTopicResult { name, topic_id, error_code })
            }));
        }),
        ApiKey::JOIN_GROUP => {
            let member_id = request.message::<JoinGroupRequest>().member_id;
            frame.replace(with!(JoinGroupResponse { error_code, member_id }))
        }
        ApiKey::HEARTBEAT => frame.replace(with!(HeartbeatResponse { error_code })),
        ApiKey::LEAVE_GROUP => frame.replace(with!(LeaveGroupResponse { error_code })),
        ApiKey::SYNC_GROUP => frame.replace(with!(SyncGroupResponse { error_code })),
        ApiKey::INIT_PRODUCER_ID => frame.replace(with!(InitProducerIdResponse { error_code })),
        ApiKey::ADD_OFFSETS_TO_TXN => frame.replace(with!(AddOffsetsToTxnResponse { error_code })),
        ApiKey::END_TXN => frame.replace(with!(EndTxnResponse { error_code })),
        ApiKey::SASL_AUTHENTICATE => {
            let error_message = Some(Str::of("injected fault"));
            frame.replace(with!(SaslAuthenticateResponse { error_code, error_message }))
        }
        ApiKey::CONSUMER_GROUP_HEARTBEAT => {
            frame.replace(with!(ConsumerGroupHeartbeatResponse { error_code }))
        }
        ApiKey::SHARE_GROUP_HEARTBEAT => {
            frame.replace(with!(ShareGroupHeartbeatResponse { error_code }))
        }
        ApiKey::STREAMS_GROUP_HEARTBEAT => {
            frame.replace(with!(StreamsGroupHeartbeatResponse { error_code }))
        }
        ApiKey::SHARE_FETCH | ApiKey::SHARE_ACKNOWLEDGE => {
            share::with_error(request, response.expect("it is always forwarded"), scope, code)
        }
        other => unreachable!("an error for {other} is refused when it is injected"),
    }
}

/// The request being answered, and the broker's response.
struct Frame<'a> {
    request: &'a Request,
    response: Option<&'a Body>,
}

impl Frame<'_> {
    fn replace(&self, message: impl Message) -> Body {
        self.request.respond(&message, &Files::default())
    }

    fn edit<M: Message + Default>(&self, change: impl FnOnce(&mut M)) -> Body {
        let decoded = self.response.map(|response| self.request.response(response).message);
        let mut message = decoded.unwrap_or_default();
        change(&mut message);
        self.replace(message)
    }
}

fn metadata(request: &Request, response: &mut MetadataResponse, scope: &Scope, code: ErrorCode) {
    let error_code = code.0;
    if code == ErrorCode::REBOOTSTRAP_REQUIRED {
        response.error_code = error_code;
    }
    let failed = |name, topic_id| with!(MetadataResponseTopic { error_code, name, topic_id });
    let asked = request.message::<MetadataRequest>().topics.unwrap_or_default();
    if asked.is_empty() {
        for topic in &mut response.topics {
            *topic = failed(topic.name.take(), topic.topic_id);
        }
    } else if scope.topics.values().all(BTreeSet::is_empty) {
        if request.version == 0 {
            // An emptied request has returned all topics.
            let names: BTreeSet<_> = asked.iter().map(|topic| &topic.name).collect();
            response.topics.retain(|topic| names.contains(&topic.name));
        }
        response.topics.retain(|topic| scope.topic(topic.name.as_ref(), topic.topic_id).is_none());
        let fields = scope.topics.keys().map(TopicKey::fields);
        response.topics.extend(fields.map(|(name, id)| failed(Some(name), id)));
    } else {
        for topic in &mut response.topics {
            let Some(indexes) = scope.topic(topic.name.as_ref(), topic.topic_id) else { continue };
            let partitions = topic.partitions.iter_mut();
            for partition in partitions.filter(|p| indexes.contains(&p.partition_index)) {
                partition.error_code = error_code;
                if code == ErrorCode::LEADER_NOT_AVAILABLE {
                    partition.leader_id = -1;
                }
            }
        }
    }
}

fn offset_fetch(
    request: &Request,
    response: &mut OffsetFetchResponse,
    scope: &Scope,
    code: ErrorCode,
) {
    let (error_code, committed_offset) = (code.0, -1);
    let is_per_partition = scope.is_narrow
        || !scope.topics.is_empty() && OFFSET_FETCH_PARTITION_ERRORS.contains(&code);
    let groups: BTreeSet<&Str> = scope.groups.iter().collect();
    for group in response.groups.iter_mut().filter(|group| groups.contains(&group.group_id)) {
        if is_per_partition {
            replace(&mut group.topics, scope, |partition_index| {
                with!(OffsetFetchResponsePartitions {
                    partition_index,
                    committed_offset,
                    error_code
                })
            });
        } else {
            (group.error_code, group.topics) = (error_code, Vec::new());
        }
    }
    // Version 1 has no top-level error.
    if is_per_partition || request.version == 1 {
        replace(&mut response.topics, scope, |partition_index| {
            with!(OffsetFetchResponsePartition { partition_index, committed_offset, error_code })
        });
    } else {
        (response.error_code, response.topics) = (error_code, Vec::new());
    }
}

fn find_coordinator(response: &mut FindCoordinatorResponse, scope: &Scope, code: ErrorCode) {
    let (error_code, node_id, port) = (code.0, -1, -1);
    let keys: BTreeSet<&Str> = scope.groups.iter().chain(&scope.transactional_ids).collect();
    let mut coordinators = std::mem::take(&mut response.coordinators);
    // A key of another type is in neither list, and only matches a fault without a key.
    for found in coordinators.iter_mut().filter(|c| keys.is_empty() || keys.contains(&c.key)) {
        *found = with!(Coordinator { key: found.key.clone(), error_code, node_id, port });
    }
    *response = with!(FindCoordinatorResponse { coordinators, error_code, node_id, port });
}

fn add_partitions(
    request: &Request,
    response: &mut AddPartitionsToTxnResponse,
    scope: &Scope,
    code: ErrorCode,
) {
    let request: AddPartitionsToTxnRequest = request.message();
    let (mut asked, topics) = match request.transactions.into_iter().next() {
        None => (request.v3_and_below_topics, &mut response.results_by_topic_v3_and_below),
        Some(AddPartitionsToTxnTransaction { transactional_id, topics, .. }) => {
            let results = &mut response.results_by_transaction;
            if results.first().is_none_or(|first| first.transactional_id != transactional_id) {
                results.insert(0, with!(AddPartitionsToTxnResult { transactional_id }));
            }
            (topics, &mut results[0].topic_results)
        }
    };
    let result = |partition_index, ErrorCode(partition_error_code)| {
        with!(AddPartitionsToTxnPartitionResult { partition_index, partition_error_code })
    };
    // Kafka checks each topic first. Any other error is the coordinator's, for all partitions;
    // librdkafka would abort on OPERATION_NOT_ATTEMPTED, even next to a retriable error.
    let others = match code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
            ErrorCode::OPERATION_NOT_ATTEMPTED
        }
        _ => code,
    };
    // Partitions lack a result only if the error has kept the transaction from the broker.
    let skipped = |(topic, index)| (topic, result(index, others));
    complete(topics, select(&mut asked, |_| true).into_iter().map(skipped));
    replace(topics, scope, |index| result(index, code));
}
