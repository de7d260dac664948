//! Error responses: for each API, the shape that its clients expect, with one error code.

use bytes::Bytes;
use sordini_wire::api::ApiKey;
use sordini_wire::message::Message;
use sordini_wire::message::add_offsets_to_txn::*;
use sordini_wire::message::add_partitions_to_txn::*;
use sordini_wire::message::consumer_group_heartbeat::*;
use sordini_wire::message::create_topics::*;
use sordini_wire::message::delete_topics::*;
use sordini_wire::message::end_txn::*;
use sordini_wire::message::fetch::{
    FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData,
};
use sordini_wire::message::find_coordinator::*;
use sordini_wire::message::header::ResponseHeader;
use sordini_wire::message::heartbeat::*;
use sordini_wire::message::init_producer_id::*;
use sordini_wire::message::join_group::*;
use sordini_wire::message::leave_group::*;
use sordini_wire::message::list_offsets::*;
use sordini_wire::message::metadata::*;
use sordini_wire::message::offset_commit::*;
use sordini_wire::message::offset_fetch::*;
use sordini_wire::message::produce::{
    PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceResponse,
};
use sordini_wire::message::sync_group::*;
use sordini_wire::message::txn_offset_commit::*;
use sordini_wire::primitive::{DecodeError, Part, Reader, Str, Uuid, Writer};

/// The APIs for which an error can be injected.
pub const ERROR_APIS: &[ApiKey] = &[
    ApiKey::PRODUCE,
    ApiKey::FETCH,
    ApiKey::LIST_OFFSETS,
    ApiKey::METADATA,
    ApiKey::OFFSET_COMMIT,
    ApiKey::OFFSET_FETCH,
    ApiKey::FIND_COORDINATOR,
    ApiKey::JOIN_GROUP,
    ApiKey::HEARTBEAT,
    ApiKey::LEAVE_GROUP,
    ApiKey::SYNC_GROUP,
    ApiKey::CREATE_TOPICS,
    ApiKey::DELETE_TOPICS,
    ApiKey::INIT_PRODUCER_ID,
    ApiKey::ADD_PARTITIONS_TO_TXN,
    ApiKey::ADD_OFFSETS_TO_TXN,
    ApiKey::END_TXN,
    ApiKey::TXN_OFFSET_COMMIT,
    ApiKey::CONSUMER_GROUP_HEARTBEAT,
];

/// The resources that a request names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subject {
    /// Names of topics.
    pub topics: Vec<Str>,
    /// Topics that are identified only by ID.
    pub ids: Vec<Uuid>,
    /// The consumer group.
    pub group: Option<Str>,
    /// The transactional id.
    pub transactional_id: Option<Str>,
    /// Whether the request has no response (a Produce with `acks=0`).
    pub has_no_response: bool,
}

impl Subject {
    fn topics(names: impl Iterator<Item = (Str, Uuid)>) -> Subject {
        let mut subject = Subject::default();
        for (name, id) in names {
            match name.is_empty() {
                true => subject.ids.push(id),
                false => subject.topics.push(name),
            }
        }
        subject
    }

    fn group(id: Str) -> Subject {
        Subject { group: Some(id), ..Subject::default() }
    }

    fn transaction(id: Option<Str>) -> Subject {
        Subject { transactional_id: id, ..Subject::default() }
    }
}

fn request<M: Message>(body: &Bytes, version: i16) -> Result<M, DecodeError> {
    M::decode(&mut Reader::new(body.clone()), version)
}

/// The resources that a request names; empty for other APIs.
pub fn subject(key: ApiKey, version: i16, body: &Bytes) -> Result<Subject, DecodeError> {
    Ok(match key {
        ApiKey::PRODUCE => {
            let r: ProduceRequest = request(body, version)?;
            let topics = r.topic_data.into_iter().map(|t| (t.name, t.topic_id));
            let has_no_response = r.acks == 0;
            Subject {
                transactional_id: r.transactional_id,
                has_no_response,
                ..Subject::topics(topics)
            }
        }
        ApiKey::FETCH => {
            let r: FetchRequest = request(body, version)?;
            Subject::topics(r.topics.into_iter().map(|t| (t.topic, t.topic_id)))
        }
        ApiKey::LIST_OFFSETS => {
            let r: ListOffsetsRequest = request(body, version)?;
            Subject::topics(r.topics.into_iter().map(|t| (t.name, Uuid::ZERO)))
        }
        ApiKey::METADATA => {
            let r: MetadataRequest = request(body, version)?;
            let topics = r.topics.unwrap_or_default().into_iter();
            Subject::topics(topics.map(|t| (t.name.unwrap_or_default(), t.topic_id)))
        }
        ApiKey::OFFSET_COMMIT => {
            let r: OffsetCommitRequest = request(body, version)?;
            let topics = r.topics.into_iter().map(|t| (t.name, t.topic_id));
            Subject { group: Some(r.group_id), ..Subject::topics(topics) }
        }
        ApiKey::OFFSET_FETCH => {
            let r: OffsetFetchRequest = request(body, version)?;
            Subject::group(r.groups.into_iter().next().map_or(r.group_id, |g| g.group_id))
        }
        ApiKey::FIND_COORDINATOR => {
            let r: FindCoordinatorRequest = request(body, version)?;
            let id = r.coordinator_keys.into_iter().next().unwrap_or(r.key);
            if r.key_type == 0 { Subject::group(id) } else { Subject::transaction(Some(id)) }
        }
        ApiKey::JOIN_GROUP => Subject::group(request::<JoinGroupRequest>(body, version)?.group_id),
        ApiKey::HEARTBEAT => Subject::group(request::<HeartbeatRequest>(body, version)?.group_id),
        ApiKey::LEAVE_GROUP => {
            Subject::group(request::<LeaveGroupRequest>(body, version)?.group_id)
        }
        ApiKey::SYNC_GROUP => Subject::group(request::<SyncGroupRequest>(body, version)?.group_id),
        ApiKey::CREATE_TOPICS => {
            let r: CreateTopicsRequest = request(body, version)?;
            Subject::topics(r.topics.into_iter().map(|t| (t.name, Uuid::ZERO)))
        }
        ApiKey::DELETE_TOPICS => {
            let r: DeleteTopicsRequest = request(body, version)?;
            let names = r.topic_names.into_iter().map(|name| (name, Uuid::ZERO));
            let states = r.topics.into_iter().map(|t| (t.name.unwrap_or_default(), t.topic_id));
            Subject::topics(names.chain(states))
        }
        ApiKey::INIT_PRODUCER_ID => {
            Subject::transaction(request::<InitProducerIdRequest>(body, version)?.transactional_id)
        }
        ApiKey::ADD_PARTITIONS_TO_TXN => {
            let r: AddPartitionsToTxnRequest = request(body, version)?;
            let (id, topics) = match r.transactions.into_iter().next() {
                Some(transaction) => (transaction.transactional_id, transaction.topics),
                None => (r.v3_and_below_transactional_id, r.v3_and_below_topics),
            };
            let topics = topics.into_iter().map(|t| (t.name, Uuid::ZERO));
            Subject { transactional_id: Some(id), ..Subject::topics(topics) }
        }
        ApiKey::ADD_OFFSETS_TO_TXN => {
            let r: AddOffsetsToTxnRequest = request(body, version)?;
            Subject { group: Some(r.group_id), ..Subject::transaction(Some(r.transactional_id)) }
        }
        ApiKey::END_TXN => {
            Subject::transaction(Some(request::<EndTxnRequest>(body, version)?.transactional_id))
        }
        ApiKey::TXN_OFFSET_COMMIT => {
            let r: TxnOffsetCommitRequest = request(body, version)?;
            let topics = r.topics.into_iter().map(|t| (t.name, t.topic_id));
            let transactional_id = Some(r.transactional_id);
            Subject { group: Some(r.group_id), transactional_id, ..Subject::topics(topics) }
        }
        ApiKey::CONSUMER_GROUP_HEARTBEAT => {
            Subject::group(request::<ConsumerGroupHeartbeatRequest>(body, version)?.group_id)
        }
        _ => Subject::default(),
    })
}

/// The frame of an error response. `key` must be in [`ERROR_APIS`].
pub fn error_response(
    (key, version, correlation): (ApiKey, i16, i32),
    body: &Bytes,
    code: i16,
) -> Result<Bytes, DecodeError> {
    let frame = Frame { key, version, correlation };
    match key {
        ApiKey::PRODUCE => produce(&frame, body, code),
        ApiKey::FETCH => fetch(&frame, body, code),
        ApiKey::LIST_OFFSETS => {
            let r: ListOffsetsRequest = request(body, version)?;
            let topics = r.topics.into_iter().map(|t| ListOffsetsTopicResponse {
                name: t.name,
                partitions: t.partitions.into_iter().map(|p| offset_error(&p, code)).collect(),
                ..Default::default()
            });
            Ok(frame.of(&ListOffsetsResponse { topics: topics.collect(), ..Default::default() }))
        }
        ApiKey::METADATA => {
            let r: MetadataRequest = request(body, version)?;
            let topics = r.topics.unwrap_or_default().into_iter().map(|t| MetadataResponseTopic {
                error_code: code,
                name: t.name.or(Some(Str::EMPTY)),
                topic_id: t.topic_id,
                ..Default::default()
            });
            let topics = topics.collect();
            Ok(frame.of(&MetadataResponse { topics, error_code: code, ..Default::default() }))
        }
        ApiKey::OFFSET_COMMIT => {
            let r: OffsetCommitRequest = request(body, version)?;
            let partition = |p: OffsetCommitRequestPartition| OffsetCommitResponsePartition {
                partition_index: p.partition_index,
                error_code: code,
                ..Default::default()
            };
            let topics = r.topics.into_iter().map(|t| OffsetCommitResponseTopic {
                topic_id: t.topic_id,
                name: t.name,
                partitions: t.partitions.into_iter().map(partition).collect(),
                ..Default::default()
            });
            Ok(frame.of(&OffsetCommitResponse { topics: topics.collect(), ..Default::default() }))
        }
        ApiKey::OFFSET_FETCH => offset_fetch(&frame, body, code),
        ApiKey::FIND_COORDINATOR => {
            let r: FindCoordinatorRequest = request(body, version)?;
            let coordinators = r.coordinator_keys.into_iter().map(|key| Coordinator {
                key,
                node_id: -1,
                port: -1,
                error_code: code,
                ..Default::default()
            });
            Ok(frame.of(&FindCoordinatorResponse {
                coordinators: coordinators.collect(),
                error_code: code,
                node_id: -1,
                port: -1,
                ..Default::default()
            }))
        }
        ApiKey::JOIN_GROUP => {
            let member_id = request::<JoinGroupRequest>(body, version)?.member_id;
            Ok(frame.of(&JoinGroupResponse { error_code: code, member_id, ..Default::default() }))
        }
        ApiKey::HEARTBEAT => {
            Ok(frame.of(&HeartbeatResponse { error_code: code, ..Default::default() }))
        }
        ApiKey::LEAVE_GROUP => {
            Ok(frame.of(&LeaveGroupResponse { error_code: code, ..Default::default() }))
        }
        ApiKey::SYNC_GROUP => {
            Ok(frame.of(&SyncGroupResponse { error_code: code, ..Default::default() }))
        }
        ApiKey::CREATE_TOPICS => {
            let r: CreateTopicsRequest = request(body, version)?;
            let topics = r.topics.into_iter().map(|t| CreatableTopicResult {
                name: t.name,
                error_code: code,
                ..Default::default()
            });
            Ok(frame.of(&CreateTopicsResponse { topics: topics.collect(), ..Default::default() }))
        }
        ApiKey::DELETE_TOPICS => {
            let r: DeleteTopicsRequest = request(body, version)?;
            let result = |name, topic_id| DeletableTopicResult {
                name,
                topic_id,
                error_code: code,
                ..Default::default()
            };
            let names = r.topic_names.into_iter().map(|name| result(Some(name), Uuid::ZERO));
            let states = r.topics.into_iter().map(|t| result(t.name, t.topic_id));
            let responses = names.chain(states).collect();
            Ok(frame.of(&DeleteTopicsResponse { responses, ..Default::default() }))
        }
        ApiKey::INIT_PRODUCER_ID => {
            Ok(frame.of(&InitProducerIdResponse { error_code: code, ..Default::default() }))
        }
        ApiKey::ADD_PARTITIONS_TO_TXN => add_partitions(&frame, body, code),
        ApiKey::ADD_OFFSETS_TO_TXN => {
            Ok(frame.of(&AddOffsetsToTxnResponse { error_code: code, ..Default::default() }))
        }
        ApiKey::END_TXN => Ok(frame.of(&EndTxnResponse { error_code: code, ..Default::default() })),
        ApiKey::TXN_OFFSET_COMMIT => {
            let r: TxnOffsetCommitRequest = request(body, version)?;
            let partition = |p: TxnOffsetCommitRequestPartition| TxnOffsetCommitResponsePartition {
                partition_index: p.partition_index,
                error_code: code,
                ..Default::default()
            };
            let topics = r.topics.into_iter().map(|t| TxnOffsetCommitResponseTopic {
                topic_id: t.topic_id,
                name: t.name,
                partitions: t.partitions.into_iter().map(partition).collect(),
                ..Default::default()
            });
            let topics = topics.collect();
            Ok(frame.of(&TxnOffsetCommitResponse { topics, ..Default::default() }))
        }
        ApiKey::CONSUMER_GROUP_HEARTBEAT => {
            Ok(frame.of(&ConsumerGroupHeartbeatResponse { error_code: code, ..Default::default() }))
        }
        other => unreachable!("{other} is not in ERROR_APIS"),
    }
}

/// Identifies the request being answered.
struct Frame {
    key: ApiKey,
    version: i16,
    correlation: i32,
}

impl Frame {
    fn of<M: Message>(&self, response: &M) -> Bytes {
        let api = self.key.api().expect("it is in the list");
        let header = ResponseHeader { correlation_id: self.correlation, ..Default::default() };
        let mut writer = Writer::frame();
        header.encode(&mut writer, api.response_header_version(self.version));
        response.encode(&mut writer, self.version);
        let parts = writer.finish();
        let bytes = parts.iter().map(|part| match part {
            Part::Bytes(bytes) => &bytes[..],
            Part::External { .. } => unreachable!("an error comes without records"),
        });
        Bytes::from(bytes.collect::<Vec<&[u8]>>().concat())
    }
}

fn offset_error(p: &ListOffsetsPartition, code: i16) -> ListOffsetsPartitionResponse {
    ListOffsetsPartitionResponse {
        partition_index: p.partition_index,
        error_code: code,
        ..Default::default()
    }
}

fn produce(frame: &Frame, body: &Bytes, code: i16) -> Result<Bytes, DecodeError> {
    let r: ProduceRequest = request(body, frame.version)?;
    let responses = r.topic_data.into_iter().map(|t| TopicProduceResponse {
        topic_id: t.topic_id,
        name: t.name,
        partition_responses: (t.partition_data.iter())
            .map(|p| PartitionProduceResponse {
                index: p.index,
                error_code: code,
                base_offset: -1,
                ..Default::default()
            })
            .collect(),
        ..Default::default()
    });
    Ok(frame.of(&ProduceResponse { responses: responses.collect(), ..Default::default() }))
}

fn fetch(frame: &Frame, body: &Bytes, code: i16) -> Result<Bytes, DecodeError> {
    let r: FetchRequest = request(body, frame.version)?;
    let responses = r.topics.into_iter().map(|t| FetchableTopicResponse {
        topic_id: t.topic_id,
        topic: t.topic,
        partitions: (t.partitions.iter())
            .map(|p| PartitionData {
                partition_index: p.partition,
                error_code: code,
                high_watermark: -1,
                ..Default::default()
            })
            .collect(),
        ..Default::default()
    });
    // An incremental fetch may name no topic; the error is then top-level.
    let responses: Vec<_> = responses.collect();
    let error_code = if responses.is_empty() { code } else { 0 };
    Ok(frame.of(&FetchResponse { error_code, responses, ..Default::default() }))
}

fn offset_fetch(frame: &Frame, body: &Bytes, code: i16) -> Result<Bytes, DecodeError> {
    let r: OffsetFetchRequest = request(body, frame.version)?;
    let groups = r.groups.into_iter().map(|group| OffsetFetchResponseGroup {
        group_id: group.group_id,
        error_code: code,
        ..Default::default()
    });
    let topics = r.topics.unwrap_or_default().into_iter().map(|t| OffsetFetchResponseTopic {
        name: t.name,
        partitions: (t.partition_indexes.iter())
            .map(|index| OffsetFetchResponsePartition {
                partition_index: *index,
                committed_offset: -1,
                error_code: code,
                ..Default::default()
            })
            .collect(),
        ..Default::default()
    });
    Ok(frame.of(&OffsetFetchResponse {
        groups: groups.collect(),
        topics: topics.collect(),
        error_code: code,
        ..Default::default()
    }))
}

fn add_partitions(frame: &Frame, body: &Bytes, code: i16) -> Result<Bytes, DecodeError> {
    let r: AddPartitionsToTxnRequest = request(body, frame.version)?;
    let results = |topics: Vec<AddPartitionsToTxnTopic>| {
        let results = topics.into_iter().map(|t| AddPartitionsToTxnTopicResult {
            name: t.name,
            results_by_partition: (t.partitions.iter())
                .map(|index| AddPartitionsToTxnPartitionResult {
                    partition_index: *index,
                    partition_error_code: code,
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        });
        results.collect::<Vec<_>>()
    };
    let by_transaction = r.transactions.into_iter().map(|t| AddPartitionsToTxnResult {
        transactional_id: t.transactional_id,
        topic_results: results(t.topics),
        ..Default::default()
    });
    Ok(frame.of(&AddPartitionsToTxnResponse {
        results_by_transaction: by_transaction.collect(),
        results_by_topic_v3_and_below: results(r.v3_and_below_topics),
        ..Default::default()
    }))
}
