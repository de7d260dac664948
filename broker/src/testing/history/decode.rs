//! Extracts partitions, offsets and error codes from requests and responses. Nothing else is kept,
//! so neither credentials nor the contents of records reach the history.

use super::scan::each_record;
use bytes::{BufMut, Bytes, BytesMut};
use sordini_core::Shard;
use sordini_core::metadata::TopicId;
use sordini_core::seam::{Body, Hidden, Part};
use sordini_wire::api::{ApiKey, response_header_version};
use sordini_wire::batch::{BatchView, RecordView, walk};
use sordini_wire::message::end_txn::EndTxnRequest;
use sordini_wire::message::fetch::{FetchRequest, FetchResponse};
use sordini_wire::message::header::ResponseHeader;
use sordini_wire::message::list_offsets::ListOffsetsResponse;
use sordini_wire::message::offset_commit::{OffsetCommitRequest, OffsetCommitResponse};
use sordini_wire::message::offset_fetch::OffsetFetchResponse;
use sordini_wire::message::produce::{ProduceRequest, ProduceResponse};
use sordini_wire::message::share_acknowledge::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use sordini_wire::message::share_fetch::{FetchTopic, ShareFetchRequest, ShareFetchResponse};
use sordini_wire::message::txn_offset_commit::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use sordini_wire::message::{MESSAGES, Message};
use sordini_wire::primitive::{Reader, Records, Str, Uuid};
use sordini_wire::table::UnknownTags;
use sordini_wire::table::visit::{FieldName, Visitor};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::num::NonZeroU32;
use std::ops::Range;
use std::sync::Arc;

/// A partition. The ID tells a topic from an earlier one of its name; it is zero if unknown.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Partition {
    pub topic: Arc<str>,
    pub id: [u8; 16],
    pub index: i32,
}

/// A producer ID and epoch.
pub(super) type ProducerId = (i64, i16);

/// What identifies a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Fingerprint {
    /// A hash of the key and the value. Headers often hold a new trace ID for each attempt.
    pub content: u64,
    pub timestamp: i64,
    /// Hashes of the key and of the value, which link an input to the output made from it.
    pub key: Link,
    pub value: Link,
}

/// A hash of a key or a value; `None` if it is null or empty.
pub(super) type Link = Option<NonZeroU32>;

impl Fingerprint {
    pub fn of(record: &RecordView<'_>) -> Fingerprint {
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        let (key, value) = (hasher.hash_one(record.key), hasher.hash_one(record.value));
        let link = |bytes: Option<&[u8]>, hash: u64| {
            bytes.filter(|bytes| !bytes.is_empty()).and(NonZeroU32::new(hash as u32))
        };
        Fingerprint {
            content: hasher.hash_one((key, value)),
            timestamp: record.timestamp,
            key: link(record.key, key),
            value: link(record.value, value),
        }
    }

    /// The distinct hashes of its key and value.
    pub fn links(self) -> impl Iterator<Item = NonZeroU32> {
        self.key.into_iter().chain(self.value.filter(|value| Some(*value) != self.key))
    }
}

/// A batch in a Produce request.
pub(super) struct Batch {
    pub partition: Partition,
    /// The producer, if the batch is transactional.
    pub transaction: Option<ProducerId>,
    pub is_idempotent: bool,
    pub records: Vec<Fingerprint>,
}

/// What a request asks for.
pub(super) enum Request {
    Produce(Vec<Batch>),
    Fetch {
        offsets: Vec<(Partition, i64)>,
        read_uncommitted: bool,
    },
    Commit {
        offsets: Vec<(Partition, i64)>,
        transaction: Option<ProducerId>,
    },
    EndTxn {
        transaction: ProducerId,
        commit: bool,
    },
    /// How many offsets a ShareFetch or ShareAcknowledge acknowledges in each partition.
    Share(Vec<(Partition, u64)>),
    Other,
}

/// A response's result for one partition.
#[derive(Clone)]
pub(super) struct PartitionResult {
    pub partition: Partition,
    pub error: i16,
    /// The base offset of a Produce, or the result of a lookup; else -1.
    pub offset: i64,
    /// The offsets of the batches in a Fetch response, or those that a ShareFetch has acquired.
    pub batches: Option<Range<i64>>,
    /// The group of an OffsetFetch.
    pub group: Option<Arc<str>>,
}

#[derive(Clone, Default)]
pub(super) struct Response {
    /// The distinct error codes at any level.
    pub errors: Vec<i16>,
    pub partitions: Vec<PartitionResult>,
}

/// A topic's name and ID.
pub(super) type Topic = (Arc<str>, [u8; 16]);

/// Completes a topic that a message gives by name or by ID.
pub(super) fn resolve(shard: &Shard, name: &str, id: Uuid) -> Topic {
    let metadata = shard.node().metadata();
    let found = match name.is_empty() {
        true => metadata.topic_by_id(TopicId::from(id)),
        false => metadata.topic(name),
    };
    match found {
        Some(topic) => (topic.name.clone(), topic.id.0),
        None if name.is_empty() => (id.to_string().into(), id.0),
        None => (name.into(), [0; 16]),
    }
}

fn partition((topic, id): &Topic, index: i32) -> Partition {
    Partition { topic: topic.clone(), id: *id, index }
}

/// Decodes a request's body; `None` if it is malformed.
pub(super) fn request(key: ApiKey, version: i16, body: &Bytes, shard: &Shard) -> Option<Request> {
    let reader = &mut Reader::new(body.clone());
    let mut offsets = Vec::new();
    let mut add = |name: &Str, id, of_topic: &mut dyn Iterator<Item = (i32, i64)>| {
        let topic = resolve(shard, name, id);
        offsets.extend(of_topic.map(|(index, offset)| (partition(&topic, index), offset)));
    };
    Some(match key {
        ApiKey::PRODUCE => {
            Request::Produce(batches(ProduceRequest::decode(reader, version).ok()?, shard))
        }
        ApiKey::FETCH => {
            let request = FetchRequest::decode(reader, version).ok()?;
            for t in &request.topics {
                let mut of_topic = t.partitions.iter().map(|p| (p.partition, p.fetch_offset));
                add(&t.topic, t.topic_id, &mut of_topic);
            }
            Request::Fetch { offsets, read_uncommitted: request.isolation_level == 0 }
        }
        ApiKey::OFFSET_COMMIT => {
            for t in &OffsetCommitRequest::decode(reader, version).ok()?.topics {
                let all = t.partitions.iter();
                add(&t.name, t.topic_id, &mut all.map(|p| (p.partition_index, p.committed_offset)));
            }
            Request::Commit { offsets, transaction: None }
        }
        ApiKey::TXN_OFFSET_COMMIT => {
            let request = TxnOffsetCommitRequest::decode(reader, version).ok()?;
            for t in &request.topics {
                let all = t.partitions.iter();
                add(&t.name, t.topic_id, &mut all.map(|p| (p.partition_index, p.committed_offset)));
            }
            let transaction = Some((request.producer_id, request.producer_epoch));
            Request::Commit { offsets, transaction }
        }
        ApiKey::END_TXN => {
            let request = EndTxnRequest::decode(reader, version).ok()?;
            let transaction = (request.producer_id, request.producer_epoch);
            Request::EndTxn { transaction, commit: request.committed }
        }
        ApiKey::SHARE_FETCH => {
            share(ShareFetchRequest::decode(reader, version).ok()?.topics, shard)
        }
        ApiKey::SHARE_ACKNOWLEDGE => {
            share(ShareAcknowledgeRequest::decode(reader, version).ok()?.topics, shard)
        }
        _ => Request::Other,
    })
}

fn share(topics: Vec<FetchTopic>, shard: &Shard) -> Request {
    let mut all = Vec::new();
    for t in topics {
        let topic = resolve(shard, "", t.topic_id);
        for p in t.partitions.iter().filter(|p| !p.acknowledgement_batches.is_empty()) {
            let batches = p.acknowledgement_batches.iter();
            let counts = batches.map(|b| b.last_offset.abs_diff(b.first_offset).saturating_add(1));
            all.push((partition(&topic, p.partition_index), counts.fold(0, u64::saturating_add)));
        }
    }
    Request::Share(all)
}

fn batches(request: ProduceRequest, shard: &Shard) -> Vec<Batch> {
    // This runs in the broker's event loop, and a batch may decompress to far more than its size.
    const RECORDS_MAX: usize = 1 << 20;
    let (mut batches, mut count) = (Vec::new(), 0);
    for data in request.topic_data {
        let topic = resolve(shard, &data.name, data.topic_id);
        for data in data.partition_data {
            let bytes = data.records.and_then(|records| records.contiguous()).unwrap_or_default();
            let (mut records, mut transaction, mut is_idempotent) = (Vec::new(), None, false);
            if let Ok(batch) = BatchView::parse(&bytes) {
                let producer = (batch.producer_id(), batch.producer_epoch());
                transaction = batch.attributes().transactional().then_some(producer);
                is_idempotent = batch.producer_id() >= 0;
                count += batch.records_count().max(0) as usize;
                if count <= RECORDS_MAX
                    && each_record(&batch, |record| records.push(Fingerprint::of(&record))).is_err()
                {
                    // The broker rejects it. Further batches are not worth opening.
                    (records, count) = (Vec::new(), RECORDS_MAX);
                }
            }
            let partition = partition(&topic, data.index);
            batches.push(Batch { partition, transaction, is_idempotent, records });
        }
    }
    batches
}

/// Decodes a response frame; `None` if it is malformed. `resolve` completes its topics.
pub(super) fn response(
    (key, version): (ApiKey, i16),
    frame: &Body,
    resolve: &mut dyn FnMut(&str, Uuid) -> Topic,
) -> Option<Response> {
    // Batches that are still in a file become zeros, and their offsets are kept aside.
    let (mut bytes, mut in_files) = (BytesMut::with_capacity(frame.len() as usize), Vec::new());
    for part in &frame.parts {
        match part {
            Part::Memory(part) | Part::Secret(Hidden(part)) => bytes.put_slice(part),
            Part::File { slice, .. } => {
                bytes.put_bytes(0, slice.len as usize);
                in_files.push(slice.base.wire()..slice.next.wire());
            }
        }
    }
    let bytes = bytes.freeze();
    let mut reader = Reader::new(bytes.clone());
    reader.i32().ok()?;
    ResponseHeader::decode(&mut reader, response_header_version(key, version)?).ok()?;
    let body = bytes.slice(reader.position()..);

    let message = MESSAGES.iter().find(|m| m.api_key == key.0 && m.name.ends_with("Response"))?;
    let mut errors = ErrorCodes::default();
    (message.show)(&mut Reader::new(body.clone()), version, &mut errors).ok()?;
    let partitions = results((key, version), body, in_files, resolve)?;
    Some(Response { errors: errors.codes, partitions })
}

fn results(
    (key, version): (ApiKey, i16),
    body: Bytes,
    in_files: Vec<Range<i64>>,
    resolve: &mut dyn FnMut(&str, Uuid) -> Topic,
) -> Option<Vec<PartitionResult>> {
    let reader = &mut Reader::new(body);
    let mut all = Vec::new();
    let result = |topic: &Topic, index, error, offset| {
        let partition = partition(topic, index);
        PartitionResult { partition, error, offset, batches: None, group: None }
    };
    match key {
        ApiKey::PRODUCE => {
            for t in ProduceResponse::decode(reader, version).ok()?.responses {
                let (topic, each) = (resolve(&t.name, t.topic_id), t.partition_responses.iter());
                all.extend(each.map(|p| result(&topic, p.index, p.error_code, p.base_offset)));
            }
        }
        ApiKey::FETCH => {
            let mut in_files = in_files.into_iter();
            for t in FetchResponse::decode(reader, version).ok()?.responses {
                let topic = resolve(&t.topic, t.topic_id);
                for p in t.partitions {
                    let bytes = p.records.and_then(|r| r.contiguous()).filter(|b| !b.is_empty());
                    let batches = bytes.and_then(|b| offsets_in(&b).or_else(|| in_files.next()));
                    let plain = result(&topic, p.partition_index, p.error_code, -1);
                    all.push(PartitionResult { batches, ..plain });
                }
            }
        }
        ApiKey::SHARE_FETCH => {
            for t in ShareFetchResponse::decode(reader, version).ok()?.responses {
                let topic = resolve("", t.topic_id);
                for p in t.partitions {
                    let ranges =
                        p.acquired_records.iter().map(|r| r.first_offset..r.last_offset + 1);
                    let batches = ranges.reduce(|first, next| first.start..next.end);
                    let error =
                        if p.error_code == 0 { p.acknowledge_error_code } else { p.error_code };
                    let plain = result(&topic, p.partition_index, error, -1);
                    all.push(PartitionResult { batches, ..plain });
                }
            }
        }
        ApiKey::SHARE_ACKNOWLEDGE => {
            for t in ShareAcknowledgeResponse::decode(reader, version).ok()?.responses {
                let (topic, each) = (resolve("", t.topic_id), t.partitions.iter());
                all.extend(each.map(|p| result(&topic, p.partition_index, p.error_code, -1)));
            }
        }
        ApiKey::LIST_OFFSETS => {
            for t in ListOffsetsResponse::decode(reader, version).ok()?.topics {
                let (topic, each) = (resolve(&t.name, Uuid::ZERO), t.partitions.iter());
                all.extend(each.map(|p| result(&topic, p.partition_index, p.error_code, p.offset)));
            }
        }
        ApiKey::OFFSET_COMMIT => {
            for t in OffsetCommitResponse::decode(reader, version).ok()?.topics {
                let (topic, each) = (resolve(&t.name, t.topic_id), t.partitions.iter());
                all.extend(each.map(|p| result(&topic, p.partition_index, p.error_code, -1)));
            }
        }
        ApiKey::TXN_OFFSET_COMMIT => {
            for t in TxnOffsetCommitResponse::decode(reader, version).ok()?.topics {
                let (topic, each) = (resolve(&t.name, t.topic_id), t.partitions.iter());
                all.extend(each.map(|p| result(&topic, p.partition_index, p.error_code, -1)));
            }
        }
        ApiKey::OFFSET_FETCH => {
            let response = OffsetFetchResponse::decode(reader, version).ok()?;
            for t in response.topics {
                let topic = resolve(&t.name, Uuid::ZERO);
                for p in t.partitions {
                    all.push(result(&topic, p.partition_index, p.error_code, p.committed_offset));
                }
            }
            for group in response.groups {
                let name: Arc<str> = Arc::from(&*group.group_id);
                for t in group.topics {
                    let topic = resolve(&t.name, t.topic_id);
                    all.extend(t.partitions.iter().map(|p| PartitionResult {
                        group: Some(name.clone()),
                        ..result(&topic, p.partition_index, p.error_code, p.committed_offset)
                    }));
                }
            }
        }
        _ => {}
    }
    Some(all)
}

/// The offsets that whole batches cover.
fn offsets_in(bytes: &[u8]) -> Option<Range<i64>> {
    let batches = walk(bytes).map_while(Result::ok);
    let ranges = batches.map(|placed| placed.batch.base_offset()..placed.batch.next_offset());
    ranges.reduce(|first, next| first.start..next.end)
}

/// Collects the error codes of any response.
#[derive(Default)]
struct ErrorCodes {
    is_at_code: bool,
    codes: Vec<i16>,
}

impl Visitor for ErrorCodes {
    fn field(&mut self, name: FieldName) {
        self.is_at_code = name.0.ends_with("error_code");
    }

    fn int(&mut self, value: i64) {
        if self.is_at_code && value != 0 && !self.codes.contains(&(value as i16)) {
            self.codes.push(value as i16);
        }
    }

    fn begin_struct(&mut self) {}
    fn end_struct(&mut self, _: &UnknownTags) {}
    fn begin_array(&mut self, _: usize) {}
    fn end_array(&mut self) {}
    fn null(&mut self) {}
    fn bool(&mut self, _: bool) {}
    fn float(&mut self, _: f64) {}
    fn uuid(&mut self, _: Uuid) {}
    fn string(&mut self, _: &str) {}
    fn bytes(&mut self, _: &[u8]) {}
    fn records(&mut self, _: &Records) {}
}
