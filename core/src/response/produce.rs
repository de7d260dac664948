//! The Produce response: a result for each batch, with Kafka's error codes.

use super::Response;
use crate::base::{Call, Need, Needs};
use crate::partition::produce::Refusal;
use crate::partition_answers::{PartDone, PartitionAnswers};
use crate::validation::Unfit;
use crate::waits::Served;
use sordini_log::{LogId, Mono};
use sordini_wire::batch::BatchError;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::produce::{
    BatchIndexAndErrorMessage, NodeEndpoint, PartitionProduceResponse, ProduceResponse,
    TopicProduceResponse,
};
use sordini_wire::primitive::{Str, Uuid};

/// Versions from this one on name topics by id.
pub(crate) const BY_ID: i16 = 13;

/// Bytes that a record of Kafka's first formats takes at least: a batch that claims less is told so.
const RECORD_OVERHEAD_MIN: i32 = 14;

/// What a producer is told while the disk is full.
const DISK_FULL: &str = "the broker's disk is nearly full or has no free inodes: writes are \
     rejected until space is freed; delete topics, lower their retention, or enlarge the file \
     system";

/// A Produce response under construction. It waits while workers validate its batches or earlier
/// ones of the same partitions.
#[derive(Clone, Debug)]
pub struct Produce {
    pub(crate) answers: PartitionAnswers<PartitionProduceResponse>,
    /// Name or id of the topic, and the partition, of each part.
    pub(crate) places: Vec<(Str, Uuid, i32)>,
    /// The log that each part's result depends on. Empty if there is only one part.
    pub(crate) logs: Vec<Option<LogId>>,
    /// Who leads partitions that this node does not lead.
    pub(crate) leaders: Vec<NodeEndpoint>,
    /// Whether the client wants no response (acks=0).
    pub(crate) silent: bool,
    /// Whether what is committed is not enough: the topic wants more copies than a majority has.
    pub(crate) wants_copies: bool,
    /// The timeout of the request; none with acks=0.
    pub due: Option<Mono>,
}

impl Produce {
    /// The request.
    pub fn call(&self) -> Call {
        self.answers.call
    }

    /// A batch that waited is appended or refused. Says whether it was the last.
    pub fn fill(&mut self, slot: usize, done: PartDone) -> bool {
        let result = batch_result(done, self.call().version).expect("it says what became of it");
        self.put(slot, result);
        self.answers.is_complete()
    }

    /// Sets the result of a part.
    pub(crate) fn put(&mut self, slot: usize, (answer, needs): PartitionResult) {
        if let Some(log) = self.logs.get_mut(slot) {
            *log = needs.iter().find(|need| need.epoch().is_some()).map(Need::log);
        }
        self.answers.fill(slot, answer, needs);
    }

    /// The request has timed out. Batches that wait for workers may still be appended. The response
    /// is overdue, so it does not wait for the others.
    pub fn time_out(mut self) -> Served {
        self.answers.fill_rest(&failed(ErrorCode::REQUEST_TIMED_OUT).0);
        self.finish()
    }

    /// The response, once every partition has its result.
    pub fn finish(self) -> Served {
        let (answers, mut needs) = self.answers.finish();
        if self.wants_copies {
            let copied = |need| match need {
                Need::Committed { log, epoch, end } => Some(Need::Copied { log, epoch, end }),
                Need::Received { log, epoch, end, .. } => {
                    Some(Need::Received { log, epoch, end, min_isr: true })
                }
                _ => None,
            };
            needs.add(needs.clone().into_iter().filter_map(copied).collect::<Needs>());
        }
        if !self.silent {
            let answer = Response::Produce(shape(self.places, answers, self.leaders), self.logs);
            return Served::Answer { answer, needs, due: self.due };
        }
        let bad = self.places.iter().zip(&answers).find(|(_, answer)| answer.error_code != 0);
        match bad {
            None => Served::Silence,
            Some(((.., index), answer)) => Served::Close(format!(
                "partition {index} failed with error {}; closing the connection because acks=0 has \
                 no response",
                answer.error_code
            )),
        }
    }
}

pub(crate) type PartitionResult = (PartitionProduceResponse, Needs);

/// An error that was found before the log was looked at.
pub(crate) fn failed(code: ErrorCode) -> PartitionResult {
    let answer = PartitionProduceResponse {
        error_code: code.0,
        base_offset: -1,
        ..PartitionProduceResponse::default()
    };
    (answer, Needs::none())
}

/// The records are not to blame, and none is named.
pub(crate) fn disk_full() -> PartitionResult {
    let mut answer = failed(ErrorCode::KAFKA_STORAGE_ERROR);
    answer.0.error_message = Some(Str::of(DISK_FULL));
    answer
}

/// The topic or the partition is not there. `no_id`: the topic was named by an id that nobody has.
pub(crate) fn unknown(no_id: bool) -> PartitionResult {
    failed(match no_id {
        true => ErrorCode::UNKNOWN_TOPIC_ID,
        false => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
    })
}

/// The result of a batch, or none if it is not known yet.
pub(crate) fn batch_result(done: PartDone, version: i16) -> Option<PartitionResult> {
    Some(match done {
        PartDone::Later => return None,
        PartDone::Deleted => unknown(version >= BY_ID),
        PartDone::NotLeader => failed(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        PartDone::Full => disk_full(),
        PartDone::Appended { done, log_start } => {
            let answer = PartitionProduceResponse {
                base_offset: done.base.wire(),
                log_append_time_ms: done.append_time,
                log_start_offset: log_start.wire(),
                ..PartitionProduceResponse::default()
            };
            (answer, done.needs)
        }
        PartDone::Refused { why, log_start, need } => {
            let mut answer = failed(refusal_code(&why));
            if !matches!(why, Refusal::Batch(BatchError::TooLarge { .. })) {
                answer.0.log_start_offset = log_start.wire();
            }
            answer.1.add(need);
            answer.0.record_errors = record_errors(&why);
            with_message(answer, &why)
        }
        PartDone::Trimmed { .. } | PartDone::OutOfRange => unreachable!("not what was asked"),
    })
}

/// Says why where Kafka does: a client takes a message for the sign that single records are to blame.
pub(crate) fn with_message(mut answer: PartitionResult, why: &Refusal) -> PartitionResult {
    let told = match why {
        Refusal::Unfit(Unfit::Records { .. }) | Refusal::Batch(BatchError::MagicUnknown(_)) => true,
        Refusal::Batch(BatchError::Length(length)) => *length < RECORD_OVERHEAD_MIN,
        _ => false,
    };
    answer.0.error_message = told.then(|| why.to_string().into());
    answer
}

/// The records to blame, if the header tells.
fn record_errors(why: &Refusal) -> Vec<BatchIndexAndErrorMessage> {
    match why {
        Refusal::Unfit(Unfit::Records { bad, .. }) => bad
            .iter()
            .map(|(index, message)| BatchIndexAndErrorMessage {
                batch_index: *index,
                batch_index_error_message: Some(message.clone().into()),
                ..BatchIndexAndErrorMessage::default()
            })
            .collect(),
        _ => Vec::new(),
    }
}

fn refusal_code(why: &Refusal) -> ErrorCode {
    match why {
        Refusal::Batch(why) => batch_error_code(why),
        Refusal::Unfit(Unfit::Records { timestamp: true, .. }) => ErrorCode::INVALID_TIMESTAMP,
        Refusal::Unfit(Unfit::Codec(_)) => ErrorCode::UNKNOWN_SERVER_ERROR,
        Refusal::Unfit(_) => ErrorCode::INVALID_RECORD,
        Refusal::Transaction { .. } => ErrorCode::INVALID_TXN_STATE,
        Refusal::OutOfOrder { .. } => ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        Refusal::Fenced { .. } => ErrorCode::INVALID_PRODUCER_EPOCH,
    }
}

/// Kafka's name for what is wrong with a batch.
pub(crate) fn batch_error_code(why: &BatchError) -> ErrorCode {
    match why {
        BatchError::Empty
        | BatchError::Partial { .. }
        | BatchError::MoreThanOne { .. }
        | BatchError::MagicLegacy(_)
        | BatchError::BaseOffset(_)
        | BatchError::Count { .. }
        | BatchError::Crowded { .. }
        | BatchError::Control
        | BatchError::Sequence { .. }
        | BatchError::TransactionalWithoutProducer => ErrorCode::INVALID_RECORD,
        BatchError::Length(_) | BatchError::MagicUnknown(_) | BatchError::Crc { .. } => {
            ErrorCode::CORRUPT_MESSAGE
        }
        BatchError::TooLarge { .. } => ErrorCode::MESSAGE_TOO_LARGE,
        BatchError::Codec(_) | BatchError::ZstdTooEarly(_) => {
            ErrorCode::UNSUPPORTED_COMPRESSION_TYPE
        }
        BatchError::AppendTimeFromClient | BatchError::Timestamp { .. } => {
            ErrorCode::INVALID_TIMESTAMP
        }
    }
}

/// Puts the partitions of a topic together again.
fn shape(
    places: Vec<(Str, Uuid, i32)>,
    answers: Vec<PartitionProduceResponse>,
    node_endpoints: Vec<NodeEndpoint>,
) -> ProduceResponse {
    let mut responses: Vec<TopicProduceResponse> = Vec::new();
    for ((name, topic_id, index), mut answer) in places.into_iter().zip(answers) {
        answer.index = index;
        let same = |t: &&mut TopicProduceResponse| t.name == name && t.topic_id == topic_id;
        match responses.last_mut().filter(same) {
            Some(topic) => topic.partition_responses.push(answer),
            None => responses.push(TopicProduceResponse {
                topic_id,
                name,
                partition_responses: vec![answer],
                ..TopicProduceResponse::default()
            }),
        }
    }
    ProduceResponse { responses, node_endpoints, ..ProduceResponse::default() }
}
