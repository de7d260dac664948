//! The scripted Kafka's logs and transactions.

use super::{Kafka, Partition, Stored, TRIMMED, versions};
use crate::heap::{MS, Nanos};
use bytes::BytesMut;
use sordini_wire::batch::{Batch, Marker, stamp};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::{add_partitions_to_txn as add, delete_records, end_txn, fetch};
use sordini_wire::message::{init_producer_id as init, list_offsets, produce};

/// The ID of the only transactional producer.
const TRANSACTIONAL: i64 = 0;
/// Until then, a first copy that is outrun gets only the first batch of a log.
const OUTRUN_UNTIL: Nanos = 2300 * MS;

impl Partition {
    fn append(&mut self, batch: Batch, replicated_at: Nanos) -> i64 {
        let base = self.end;
        let batch = Batch::parse(stamp(batch.into_bytes(), base, self.epoch)).expect("a batch");
        self.end = batch.next_offset();
        self.log.push(Stored { batch, replicated_at, expires_at: None });
        base
    }
}

impl Kafka {
    /// A partition that this broker leads in this epoch.
    fn led(
        &mut self,
        broker: u32,
        (topic, index): (&str, i32),
        epoch: i32,
    ) -> Result<&mut Partition, ErrorCode> {
        let partition =
            self.partition(topic, index).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        match partition.leader(index) {
            _ if (0..partition.epoch).contains(&epoch) => Err(ErrorCode::FENCED_LEADER_EPOCH),
            _ if epoch > partition.epoch => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
            leader if leader != broker => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            _ => Ok(partition),
        }
    }

    fn replicated_at(&mut self) -> Nanos {
        let ms = if self.chance.odds(1, 60) { 400 } else { *self.chance.pick(&[0, 0, 5]) };
        self.now + ms * MS
    }

    pub(super) fn produce(
        &mut self,
        broker: u32,
        request: produce::ProduceRequest,
    ) -> produce::ProduceResponse {
        let (topic, data) = (&request.topic_data[0].name, &request.topic_data[0].partition_data[0]);
        let batch = Batch::parse(
            data.records.as_ref().and_then(|all| all.contiguous()).unwrap_or_default(),
        )
        .expect("a batch");
        let (now, replicated_at, cleans) = (self.now, self.replicated_at(), self.chance.odds(1, 4));
        let is_fenced = self.topics.get(topic).is_some_and(|topic| topic.is_fenced_at(broker, now));
        let is_compacted = self.topics.get(topic).is_some_and(|topic| {
            topic.configs.iter().any(|(_, value)| value.as_deref() == Some("compact"))
        });
        let is_transactional = batch.attributes().transactional();
        let is_added = self.transaction.0 == batch.producer_epoch()
            && self.transaction.1.contains(&(topic.clone(), data.index));
        let old_end = if is_transactional { 0 } else { self.old_end() };
        let appended = self.led(broker, (topic, data.index), -1).and_then(|partition| {
            let key = (batch.producer_id(), batch.producer_epoch(), batch.base_sequence());
            match partition.sequences.get(&key) {
                _ if is_fenced => return Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED),
                _ if is_transactional && !is_added => return Err(ErrorCode::INVALID_TXN_STATE),
                Some(offset) => return Ok(*offset),
                None => {}
            }
            let batch = if partition.end < old_end { versions::downgraded(&batch) } else { batch };
            let offset = partition.append(batch, replicated_at);
            partition.sequences.insert(key, offset);
            partition.open = partition.open.or(is_transactional.then_some(offset));
            if cleans && is_compacted {
                partition.clean(now);
            }
            Ok(offset)
        });
        let (error_code, base_offset) =
            appended.map_or_else(|code| (code.0, -1), |offset| (0, offset));
        let partition_responses = vec![produce::PartitionProduceResponse {
            index: data.index,
            error_code,
            base_offset,
            ..Default::default()
        }];
        let responses = vec![produce::TopicProduceResponse {
            name: topic.clone(),
            partition_responses,
            ..Default::default()
        }];
        produce::ProduceResponse { responses, ..Default::default() }
    }

    pub(super) fn fetch(
        &mut self,
        broker: u32,
        request: fetch::FetchRequest,
        is_mirror: bool,
        wait: &mut Nanos,
    ) -> fetch::FetchResponse {
        let (now, mut responses, mut room) = (self.now, Vec::new(), request.max_bytes as usize);
        let mut is_empty = true;
        for topic in request.topics {
            let by_id = self.topics.iter().find(|(_, known)| known.id == topic.topic_id);
            let name = by_id.map_or(topic.topic.clone(), |(name, _)| name.clone());
            let mut partitions = Vec::new();
            for asked in topic.partitions {
                let mut data = fetch::PartitionData {
                    partition_index: asked.partition,
                    high_watermark: -1,
                    ..Default::default()
                };
                let is_outrun = is_mirror
                    && self.traits.outruns_first_copy
                    && now < OUTRUN_UNTIL
                    && (&*name, asked.partition) == TRIMMED;
                match self.led(broker, (&name, asked.partition), asked.current_leader_epoch) {
                    Err(code) => data.error_code = code.0,
                    Ok(one) if !(one.start..=one.end).contains(&asked.fetch_offset) => {
                        data.error_code = ErrorCode::OFFSET_OUT_OF_RANGE.0
                    }
                    Ok(one) if is_outrun && asked.fetch_offset > one.start => {
                        data.error_code = ErrorCode::KAFKA_STORAGE_ERROR.0
                    }
                    Ok(one) => {
                        (data.log_start_offset, data.high_watermark) =
                            (one.start, one.high_watermark(now));
                        data.last_stable_offset =
                            one.open.unwrap_or(i64::MAX).min(data.high_watermark);
                        let end = if request.isolation_level == 1 {
                            data.last_stable_offset
                        } else {
                            data.high_watermark
                        };
                        let mut records = BytesMut::new();
                        let batches = one.log.iter().map(|stored| &stored.batch);
                        let batches = batches.filter(|batch| {
                            (asked.fetch_offset + 1..=end).contains(&batch.next_offset())
                        });
                        let encoded = batches.map(|batch| match is_mirror {
                            true => versions::on_disk(batch, asked.fetch_offset),
                            false => batch.bytes().clone(),
                        });
                        let count = if is_outrun { 1 } else { usize::MAX };
                        for bytes in encoded.filter(|bytes| !bytes.is_empty()).take(count) {
                            // Only the response's first batch may exceed the limit. Others are cut off.
                            let len = if std::mem::take(&mut is_empty) {
                                bytes.len()
                            } else {
                                bytes.len().min(room)
                            };
                            records.extend_from_slice(&bytes[..len]);
                            room = room.saturating_sub(len);
                        }
                        data.records = Some(records.freeze().into());
                        let aborted =
                            one.aborted.iter().filter(|(.., marker)| *marker >= asked.fetch_offset);
                        let aborted = aborted.map(|&(producer_id, first_offset, _)| {
                            fetch::AbortedTransaction {
                                producer_id,
                                first_offset,
                                ..Default::default()
                            }
                        });
                        data.aborted_transactions =
                            (request.isolation_level == 1).then(|| aborted.collect());
                    }
                }
                partitions.push(data);
            }
            responses.push(fetch::FetchableTopicResponse {
                topic_id: topic.topic_id,
                topic: name,
                partitions,
                ..Default::default()
            });
        }
        let is_quiet = is_empty
            && responses
                .iter()
                .flat_map(|topic| &topic.partitions)
                .all(|data| data.error_code == 0);
        *wait = if is_quiet { request.max_wait_ms as u64 * MS } else { 0 };
        fetch::FetchResponse { responses, ..Default::default() }
    }

    pub(super) fn list_offsets(
        &mut self,
        broker: u32,
        request: list_offsets::ListOffsetsRequest,
    ) -> list_offsets::ListOffsetsResponse {
        let (now, mut topics) = (self.now, Vec::new());
        for topic in request.topics {
            let one = |asked: &list_offsets::ListOffsetsPartition| {
                let led = self.led(
                    broker,
                    (&topic.name, asked.partition_index),
                    asked.current_leader_epoch,
                );
                let (error_code, offset) = led.map_or_else(
                    |code| (code.0, -1),
                    |one| match (asked.timestamp, request.replica_id) {
                        (-2, _) => (0, one.start),
                        (_, -2) => (0, one.end),
                        _ => (0, one.high_watermark(now)),
                    },
                );
                list_offsets::ListOffsetsPartitionResponse {
                    partition_index: asked.partition_index,
                    error_code,
                    offset,
                    ..Default::default()
                }
            };
            let partitions = topic.partitions.iter().map(one).collect();
            topics.push(list_offsets::ListOffsetsTopicResponse {
                name: topic.name,
                partitions,
                ..Default::default()
            });
        }
        list_offsets::ListOffsetsResponse { topics, ..Default::default() }
    }

    pub(super) fn delete_records(
        &mut self,
        request: delete_records::DeleteRecordsRequest,
    ) -> delete_records::DeleteRecordsResponse {
        let (topic, asked) = (&request.topics[0].name, &request.topics[0].partitions[0]);
        if let Some(partition) = self.partition(topic, asked.partition_index) {
            partition.start = asked.offset.clamp(partition.start, partition.end);
        }
        let topics = vec![delete_records::DeleteRecordsTopicResult {
            partitions: vec![Default::default()],
            ..Default::default()
        }];
        delete_records::DeleteRecordsResponse { topics, ..Default::default() }
    }

    /// Writes a marker to every partition of the transaction.
    fn write_markers(&mut self, marker: Marker) {
        for (topic, index) in std::mem::take(&mut self.transaction.1) {
            let batch = marker
                .batch((self.now / MS) as i64, TRANSACTIONAL, self.transaction.0, 0)
                .build_batch();
            let replicated_at = self.replicated_at();
            let Some(partition) = self.partition(&topic, index) else { continue };
            let offset = partition.append(batch, replicated_at);
            let first = partition.open.take().filter(|_| marker == Marker::Abort);
            partition.aborted.extend(first.map(|first| (TRANSACTIONAL, first, offset)));
        }
    }

    pub(super) fn init_producer(
        &mut self,
        request: init::InitProducerIdRequest,
    ) -> init::InitProducerIdResponse {
        if request.transactional_id.is_none() {
            self.next_producer += 1;
            return init::InitProducerIdResponse {
                producer_id: self.next_producer - 1,
                ..Default::default()
            };
        }
        self.transaction.0 += 1;
        self.write_markers(Marker::Abort);
        init::InitProducerIdResponse {
            producer_id: TRANSACTIONAL,
            producer_epoch: self.transaction.0,
            ..Default::default()
        }
    }

    pub(super) fn add_partitions(
        &mut self,
        request: add::AddPartitionsToTxnRequest,
    ) -> add::AddPartitionsToTxnResponse {
        // It needs Write on the topics. The client then fails at its first batch.
        let is_fenced = self.topics.values().any(|topic| topic.is_fenced_at(0, self.now));
        if request.v3_and_below_producer_epoch == self.transaction.0 && !is_fenced {
            self.transaction.1.extend(
                request
                    .v3_and_below_topics
                    .into_iter()
                    .map(|topic| (topic.name, topic.partitions[0])),
            );
        }
        add::AddPartitionsToTxnResponse::default()
    }

    pub(super) fn end_transaction(
        &mut self,
        request: end_txn::EndTxnRequest,
    ) -> end_txn::EndTxnResponse {
        if request.producer_epoch != self.transaction.0 {
            return end_txn::EndTxnResponse {
                error_code: ErrorCode::PRODUCER_FENCED.0,
                ..Default::default()
            };
        }
        self.write_markers(if request.committed { Marker::Commit } else { Marker::Abort });
        end_txn::EndTxnResponse::default()
    }
}
