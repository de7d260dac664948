//! A transactional producer is restarted again and again, and its earlier instances keep sending
//! requests to the coordinator. All clients also write as one producer that it does not know. None
//! of those requests may succeed.

use super::single::Single;
use super::tenure::Tenure;
use super::transactional::{PATIENCE, ask_coordinator, is_invalid_state, is_shut_out, patient};
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, wire};
use crate::failure::Failure;
use crate::ledger::Part;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use sordini_wire::message::add_partitions_to_txn::AddPartitionsToTxnResponse;
use sordini_wire::message::end_txn::EndTxnResponse;
use sordini_wire::message::find_coordinator::FindCoordinatorResponse;
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::message::produce::{PartitionProduceData, ProduceRequest, ProduceResponse};
use sordini_wire::primitive::{Reader, Str, Uuid};
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "old_epochs",
    about: "fenced and unknown transactional producers write, add partitions and end transactions",
    parameters: &[],
    make: |_| Ok(Arc::new(Restarts::default())),
    draw: no_parameters,
};

const TIMEOUT_MS: i32 = 1000;

/// A producer ID and epoch.
type Producer = (i64, i16);

#[derive(Clone, Copy, Debug)]
enum Act {
    FindCoordinator,
    Init,
    AddPartition(Producer),
    AddOffsets(Producer),
    Abort(Producer),
    Produce,
}

#[derive(Clone, Debug, Default)]
struct Restarts {
    at_hand: Single<Act, ()>,
    tenure: Tenure,
    knows_coordinator: bool,
    /// Every instance so far. All but the last are fenced.
    instances: Vec<Producer>,
}

fn id(ctx: &ClientContext<'_>) -> Str {
    format!("restarted-{}", ctx.client).into()
}

fn unknown_producer(ctx: &mut ClientContext<'_>) -> ProduceRequest {
    let mut batch = BatchBuilder::new(Codec::None).transactional().producer(i64::MAX / 2, 0, 0);
    batch.push(ctx.wall_ms, Some(b"key"), Some(b"never to be read"), &[]);
    let mut request = wire::produce(ctx.topic_name().into(), Uuid::ZERO, 0, batch.build());
    request.transactional_id = Some(Str::of("unknown"));
    let partitions = &mut request.topic_data[0].partition_data;
    let data = partitions.remove(0);
    let one = |part: Part| PartitionProduceData { index: part.partition, ..data.clone() };
    partitions.extend(ctx.some_partitions().into_iter().map(one));
    request
}

impl Restarts {
    /// Reads a response, and returns its error code.
    fn read(
        &mut self,
        ctx: &mut ClientContext<'_>,
        (act, version): (Act, i16),
        body: &mut Reader,
    ) -> Result<i16, Failure> {
        Ok(match act {
            Act::FindCoordinator => {
                let response: FindCoordinatorResponse = wire::decoded(body, version)?;
                self.knows_coordinator = response.error_code == 0;
                response.error_code
            }
            Act::Init => {
                let response: InitProducerIdResponse = wire::decoded(body, version)?;
                let producer = (response.producer_id, response.producer_epoch);
                let producer = (response.error_code == 0).then_some(producer);
                self.tenure.claimed(ctx, producer);
                self.instances.extend(producer);
                response.error_code
            }
            Act::AddPartition(_) => {
                let response: AddPartitionsToTxnResponse = wire::decoded(body, version)?;
                let topic = response.results_by_topic_v3_and_below.first();
                let partition = topic.and_then(|topic| topic.results_by_partition.first());
                partition.map_or(-1, |partition| partition.partition_error_code)
            }
            Act::AddOffsets(_) => {
                wire::decoded::<AddOffsetsToTxnResponse>(body, version)?.error_code
            }
            Act::Produce => {
                let response: ProduceResponse = wire::decoded(body, version)?;
                let partitions = response.responses.iter().flat_map(|t| &t.partition_responses);
                partitions.map(|partition| partition.error_code).min().unwrap_or(-1)
            }
            Act::Abort(_) => wire::decoded::<EndTxnResponse>(body, version)?.error_code,
        })
    }
}

impl Load for Restarts {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if !self.at_hand.begins(ctx) {
            return;
        }
        let act = match self.instances.split_last() {
            _ if !self.knows_coordinator => Act::FindCoordinator,
            _ if ctx.chance.odds(1, 2) => Act::Produce,
            Some((_, fenced @ [.., previous])) => {
                let old = if ctx.chance.odds(2, 3) { *previous } else { *ctx.chance.pick(fenced) };
                let acts =
                    [Act::Init, Act::AddPartition(old), Act::AddOffsets(old), Act::Abort(old)];
                *ctx.chance.pick(&acts)
            }
            _ => Act::Init,
        };
        self.at_hand.want(act);
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let (act, transactional_id) = (self.at_hand.due()?, id(ctx));
        self.at_hand.sent(());
        let ask = match act {
            Act::FindCoordinator => ask_coordinator(ctx, transactional_id),
            Act::Init => {
                self.tenure.claim(ctx, &transactional_id, TIMEOUT_MS);
                let request = InitProducerIdRequest {
                    transactional_id: Some(transactional_id),
                    transaction_timeout_ms: TIMEOUT_MS,
                    ..Default::default()
                };
                ctx.ask(&request, 4, 0)
            }
            Act::AddPartition(producer) => {
                let topic = (ctx.topic_name().into(), vec![0]);
                ctx.ask(&wire::add_partitions(transactional_id, producer, [topic]), 3, 0)
            }
            Act::AddOffsets((producer_id, producer_epoch)) => {
                let request = AddOffsetsToTxnRequest {
                    group_id: transactional_id.clone(),
                    transactional_id,
                    producer_id,
                    producer_epoch,
                    ..Default::default()
                };
                ctx.ask(&request, 3, 0)
            }
            Act::Produce => {
                let (request, version) = (unknown_producer(ctx), *ctx.chance.pick(&[9, 12]));
                ctx.ask(&request, version, 0)
            }
            Act::Abort(producer) => {
                ctx.ask(&wire::end_txn(transactional_id, producer, false), 3, 0)
            }
        };
        Some(patient(ask, PATIENCE))
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let act = *self.at_hand.asked()?.0;
        self.at_hand.done();
        let code = self.read(ctx, (act, asked.version), body)?;
        let is_fenced = !matches!(act, Act::FindCoordinator | Act::Init);
        if code == 0 && !is_fenced {
            return Ok(Outcome::Success);
        }
        if is_fenced && is_shut_out(code) && !is_invalid_state(code) {
            return Ok(Outcome::Refused(code));
        }
        let is_damaged = self.tenure.is_damaged(ctx.ledger);
        if ctx.is_passing(asked, code)
            || ctx.ledger.tolerates("any error after corruption", is_damaged)
        {
            self.knows_coordinator = false;
            return Ok(Outcome::Unknown(code));
        }
        let (code, last) = (ErrorCode(code), self.instances.last());
        Err(Failure::new("transactions", format!("{act:?} returned {code} after {last:?} began")))
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.at_hand.lost(ctx);
        self.tenure.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}
