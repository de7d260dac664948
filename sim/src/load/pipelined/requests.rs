//! The request and the response of each step.

use super::{PARTITIONS, Pipelined, Step, id, logs, topic, wrong};
use crate::failure::Failure;
use crate::ledger::Part;
use crate::ledger::transactions::LogName;
use crate::load::transactional::create_topic;
use crate::load::{Ask, Asked, ClientContext, wire};
use sordini_wire::message::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use sordini_wire::message::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
};
use sordini_wire::message::create_topics::CreateTopicsResponse;
use sordini_wire::message::delete_records::DeleteRecordsResponse;
use sordini_wire::message::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, TopicRequest,
};
use sordini_wire::message::end_txn::EndTxnResponse;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::message::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
    TxnOffsetCommitResponse,
};
use sordini_wire::message::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use sordini_wire::primitive::{Reader, Str};

const OPERATION_NOT_ATTEMPTED: i16 = 55;

/// The code that explains why a request for several partitions has failed, or 0.
fn first_error(mut codes: impl Iterator<Item = i16>) -> i16 {
    codes.find(|code| ![0, OPERATION_NOT_ATTEMPTED].contains(code)).unwrap_or(0)
}

fn add_partitions(id: Str, producer: (i64, i16), logs: &[&LogName]) -> AddPartitionsToTxnRequest {
    let topic =
        |logs: &[&LogName]| (logs[0].0.as_str().into(), logs.iter().map(|log| log.1).collect());
    wire::add_partitions(id, producer, logs.chunk_by(|a, b| a.0 == b.0).map(topic))
}

impl Pipelined {
    /// `None` if no further Produce request may be sent now.
    pub(super) fn request(&mut self, ctx: &mut ClientContext<'_>, step: Step) -> Option<Ask> {
        let producer @ (producer_id, producer_epoch) = self.producer.unwrap_or_default();
        let (transactional_id, v2) = (Str::from(id(ctx)), self.own_epochs);
        if matches!(step, Step::AddPartitions | Step::Produce) {
            self.tenure.begin(ctx, self.number);
        }
        Some(match step {
            Step::CreateTopic(index) => ctx.ask(&create_topic(&topic(index), PARTITIONS), 7, 0),
            Step::FindCoordinator(key_type) => {
                let key = transactional_id;
                ctx.ask(&FindCoordinatorRequest { key, key_type, ..Default::default() }, 3, 0)
            }
            Step::Init => {
                self.tenure.claim(ctx, &transactional_id, self.timeout_ms);
                let request = InitProducerIdRequest {
                    transactional_id: Some(transactional_id),
                    transaction_timeout_ms: self.timeout_ms,
                    ..Default::default()
                };
                ctx.ask(&request, 5, 0)
            }
            Step::AddPartitions => {
                let logs = self.batches.logs().into_iter().collect::<Vec<_>>();
                ctx.ask(&add_partitions(transactional_id, producer, &logs), 3, 0)
            }
            Step::Produce => {
                match self.batches.request(ctx, (producer, self.number), 11 + i16::from(v2)) {
                    Some(ask) => ask,
                    None => {
                        let log = self.batches.add_next()?;
                        ctx.ask(&add_partitions(transactional_id, producer, &[log]), 0, 0)
                    }
                }
            }
            Step::AddOffsets => {
                let request = AddOffsetsToTxnRequest {
                    group_id: transactional_id.clone(),
                    transactional_id,
                    producer_id,
                    producer_epoch,
                    ..Default::default()
                };
                ctx.ask(&request, 4, 0)
            }
            Step::CommitOffsets => {
                let request = self.commit_offsets(ctx, producer);
                ctx.ask(&request, 4 + i16::from(v2), 0)
            }
            Step::End { commits } => {
                if commits {
                    ctx.ledger.transactions.committing((ctx.client, self.number), ctx.now);
                }
                let request = wire::end_txn(transactional_id, producer, commits);
                ctx.ask(&request, 4 + i16::from(v2), 0)
            }
            Step::DescribeProducers | Step::WriteMarker(_) | Step::Trim | Step::Read => {
                self.operator_request(ctx, step, producer)
            }
        })
    }

    fn operator_request(
        &self,
        ctx: &mut ClientContext<'_>,
        step: Step,
        producer: (i64, i16),
    ) -> Ask {
        let (log, offset) = match step {
            Step::Trim | Step::Read => self.batches.last_record(),
            _ => self.batches.first_record(),
        };
        let (name, partition_indexes) = (Str::from(log.0.as_str()), vec![log.1]);
        match step {
            Step::DescribeProducers => {
                let topics = vec![TopicRequest { name, partition_indexes, ..Default::default() }];
                ctx.ask(&DescribeProducersRequest { topics, ..Default::default() }, 0, 0)
            }
            Step::WriteMarker(coordinator_epoch) => {
                let topic =
                    WritableTxnMarkerTopic { name, partition_indexes, ..Default::default() };
                let markers = vec![WritableTxnMarker {
                    producer_id: producer.0,
                    producer_epoch: producer.1,
                    topics: vec![topic],
                    coordinator_epoch,
                    ..Default::default()
                }];
                ctx.ask(&WriteTxnMarkersRequest { markers, ..Default::default() }, 1, 0)
            }
            Step::Trim => {
                let partition_index = log.1;
                let known = ctx.ledger.transactions.logs.entry(log).or_default();
                known.trimmed_to = known.trimmed_to.max(offset);
                ctx.ask(&wire::delete_records(name, [(partition_index, offset)], 5000), 2, 0)
            }
            _ => {
                let mut request = wire::fetch(&name, log.1, offset, 10_000, 50);
                request.isolation_level = 1;
                ctx.ask(&request, 12, 0)
            }
        }
    }

    /// Commits the transaction's number for all partitions of both topics.
    fn commit_offsets(
        &mut self,
        ctx: &mut ClientContext<'_>,
        producer: (i64, i16),
    ) -> TxnOffsetCommitRequest {
        let (id, committed_offset) = (id(ctx), i64::from(self.number));
        let groups = &mut ctx.ledger.groups;
        if self.commits.is_empty() {
            self.commits.extend(logs().map(|(name, partition)| {
                let part = (groups.number(&id), Part { topic: groups.topic(&name), partition });
                let number = groups.commit(part, committed_offset, ctx.now);
                groups.within(part, number, (ctx.client, self.number));
                (part, number)
            }));
        }
        let partition = |partition_index| TxnOffsetCommitRequestPartition {
            partition_index,
            committed_offset,
            ..Default::default()
        };
        let topics = (0..2).map(|index| TxnOffsetCommitRequestTopic {
            name: topic(index).into(),
            partitions: (0..PARTITIONS).map(partition).collect(),
            ..Default::default()
        });
        TxnOffsetCommitRequest {
            transactional_id: id.as_str().into(),
            group_id: id.into(),
            producer_id: producer.0,
            producer_epoch: producer.1,
            topics: topics.collect(),
            ..Default::default()
        }
    }

    /// Takes the response to a step other than Produce and Read, and returns its error code.
    pub(super) fn response(
        &mut self,
        ctx: &mut ClientContext<'_>,
        step: Step,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<i16, Failure> {
        let version = asked.version;
        Ok(match step {
            Step::CreateTopic(_) => {
                let response: CreateTopicsResponse = wire::decoded(body, version)?;
                first_error(response.topics.iter().map(|t| t.error_code).filter(|code| *code != 36))
            }
            Step::FindCoordinator(_) => {
                wire::decoded::<FindCoordinatorResponse>(body, version)?.error_code
            }
            Step::Init => {
                let given: InitProducerIdResponse = wire::decoded(body, version)?;
                self.producer =
                    (given.error_code == 0).then_some((given.producer_id, given.producer_epoch));
                self.tenure.claimed(ctx, self.producer);
                self.batches.restart(given.producer_id);
                self.has_lost = false;
                given.error_code
            }
            Step::AddPartitions => {
                let response: AddPartitionsToTxnResponse = wire::decoded(body, version)?;
                let topics = response.results_by_topic_v3_and_below.iter();
                first_error(
                    topics.flat_map(|t| &t.results_by_partition).map(|p| p.partition_error_code),
                )
            }
            Step::AddOffsets => wire::decoded::<AddOffsetsToTxnResponse>(body, version)?.error_code,
            Step::CommitOffsets => {
                let response: TxnOffsetCommitResponse = wire::decoded(body, version)?;
                let code = first_error(
                    response.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code),
                );
                for (part, number) in self.commits.iter().filter(|_| code == 0) {
                    ctx.ledger.groups.acked(*part, *number, ctx.now);
                }
                code
            }
            Step::End { commits } => {
                let ended: EndTxnResponse = wire::decoded(body, version)?;
                if ended.error_code == 0 {
                    ctx.ledger.ended((ctx.client, self.number), commits, ctx.now)?;
                    self.tenure.ended();
                    if self.own_epochs {
                        self.producer = Some((ended.producer_id, ended.producer_epoch));
                        self.batches.restart(ended.producer_id);
                    }
                }
                ended.error_code
            }
            Step::DescribeProducers => self.described(ctx, asked, wire::decoded(body, version)?)?,
            Step::WriteMarker(_) => {
                let response: WriteTxnMarkersResponse = wire::decoded(body, version)?;
                let topics = response.markers.iter().flat_map(|marker| &marker.topics);
                let code = first_error(topics.flat_map(|t| &t.partitions).map(|p| p.error_code));
                self.producer.take_if(|_| code == 0);
                // The coordinator's own marker came first.
                if code == 52 { 47 } else { code }
            }
            Step::Trim | Step::Produce | Step::Read => {
                let response: DeleteRecordsResponse = wire::decoded(body, version)?;
                first_error(
                    response.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code),
                )
            }
        })
    }

    /// The partition's leader must show the open transaction, from its first record on.
    fn described(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        response: DescribeProducersResponse,
    ) -> Result<i16, Failure> {
        let partitions = || response.topics.iter().flat_map(|topic| &topic.partitions);
        let code = first_error(partitions().map(|partition| partition.error_code));
        let mut producers = partitions().flat_map(|partition| &partition.active_producers);
        let found = producers.find(|found| Some(found.producer_id) == self.producer.map(|p| p.0));
        let (log, first) = self.batches.first_record();
        let trimmed_to = ctx.ledger.transactions.logs[&log].trimmed_to;
        let is_open = |start: i64| (first..=first.max(trimmed_to)).contains(&start);
        let may_differ = asked.is_stale_fetch
            || self.is_damaged(ctx)
            || ctx.ledger.may_have_expired_producers(ctx.now);
        match found.filter(|found| is_open(found.current_txn_start_offset)) {
            _ if code != 0 => {}
            Some(found) => self.script.insert(1, Step::WriteMarker(found.coordinator_epoch)),
            None if may_differ || self.tenure.abort_cause(ctx).is_some() => self.producer = None,
            None => return Err(wrong(format!("{log:?} shows {found:?}, not offset {first}"))),
        }
        Ok(code)
    }
}
