//! A producer with hot partitions, which may shift and cycle.
//!
//! Its traffic is even in time: in each round, a partition gets one record whose size is its share
//! of the bytes since the last round. Random arrivals would be too noisy for short averages to
//! count as constant load. Operations only wake it, so `rate` should be well above its rounds.

use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, spread, wire};
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::ledger::{Part, RecordId};
use crate::routing::Destination;
use crate::scenario::{BadInput, Params};
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::produce::{
    PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData,
};
use sordini_wire::primitive::{Reader, Records};
use std::collections::VecDeque;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "skewed",
    about: "a steady producer with hot partitions, which may shift and cycle",
    parameters: &[
        ("traffic", "10000", "bytes per second, for all partitions together"),
        ("round", "\"100ms\"", "time between two records of a partition"),
        ("hot", "0", "number of hot partitions"),
        ("heat", "10", "traffic of a hot partition, as a multiple of another's"),
        ("stride", "1", "distance between hot partitions; with the node count they share a leader"),
        ("shift", "", "time after which the next partitions become the hot ones"),
        ("cycle", "16", "number of shifts after which the first ones are hot again"),
        ("fill", "0", "bytes that are written at once at the start, with the same skew"),
    ],
    make,
    draw: no_parameters,
};

/// Below what the smallest journal takes as one batch.
const RECORD_BYTES_MAX: u64 = 8000;
/// Traffic that could not be sent for so many rounds is dropped.
const ROUNDS_OWED_MAX: u64 = 3;
const IN_FLIGHT_MAX: usize = 32;

#[derive(Clone, Debug)]
struct Skewed {
    traffic: u64,
    round: Nanos,
    hot: u64,
    heat: u64,
    stride: u64,
    shift: Option<Nanos>,
    cycle: u64,
    fill: u64,
    /// Shifts so far.
    shifts: u64,
    last_round: Nanos,
    /// By partition.
    backlogs: Vec<Backlog>,
    /// The records of each request without a response.
    in_flight: VecDeque<Vec<RecordId>>,
}

/// Bytes that a partition is still to get.
#[derive(Clone, Copy, Debug, Default)]
struct Backlog {
    traffic: u64,
    fill: u64,
    /// Whether this round's record is yet to be sent.
    is_due: bool,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    Ok(Arc::new(Skewed {
        traffic: params.number("traffic", 0..1 << 24)?.unwrap_or(10_000),
        round: params.time("round")?.unwrap_or(100 * MS).clamp(MS, 60 * SECOND),
        hot: params.number("hot", 0..17)?.unwrap_or(0),
        heat: params.number("heat", 1..1001)?.unwrap_or(10),
        stride: params.number("stride", 1..17)?.unwrap_or(1),
        shift: params.time("shift")?.map(|shift| shift.max(MS)),
        cycle: params.number("cycle", 1..17)?.unwrap_or(16),
        fill: params.number("fill", 0..1 << 28)?.unwrap_or(0),
        shifts: 0,
        last_round: 0,
        backlogs: Vec::new(),
        in_flight: VecDeque::new(),
    }))
}

impl Skewed {
    fn weights(&self, partitions: u64) -> Vec<u64> {
        let mut weights = vec![1; partitions as usize];
        for n in 0..self.hot {
            let hot = (self.shifts % self.cycle + n * self.stride) % partitions;
            weights[hot as usize] = self.heat;
        }
        weights
    }

    fn record(&mut self, ctx: &mut ClientContext<'_>, at: usize) -> (RecordId, Records) {
        let backlog = &mut self.backlogs[at];
        let traffic = backlog.traffic.min(RECORD_BYTES_MAX);
        let fill = backlog.fill.min(RECORD_BYTES_MAX - traffic);
        *backlog = Backlog { traffic: 0, fill: backlog.fill - fill, is_due: false };
        let part = Part { topic: ctx.topic, partition: at as i32 };
        let (id, mut value) = (ctx.ledger.send(ctx.client, part, false), Vec::new());
        id.value((traffic + fill) as usize, &mut value);
        ctx.ledger.date(id, ctx.wall_ms, ctx.wall_ms);
        let mut builder = BatchBuilder::new(Codec::None);
        builder.push(ctx.wall_ms, None, Some(&value), &[]);
        let batch = builder.build();
        ctx.ledger.weigh(id, batch.len());
        ctx.ledger.weigh_opened(id, batch.len() as i64 + 128);
        (id, Records::from(batch))
    }
}

impl Load for Skewed {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        let elapsed = ctx.now - self.last_round;
        if elapsed < self.round {
            return;
        }
        self.last_round = ctx.now;
        let balance = &mut ctx.ledger.balance;
        if !balance.is_steady && self.shift.is_some_and(|shift| ctx.now / shift > self.shifts) {
            self.shifts += 1;
            balance.shifted_at = ctx.now;
        }
        let weights = self.weights(ctx.partitions().count() as u64);
        let total: u64 = weights.iter().sum();
        if self.backlogs.is_empty() {
            let first = |weight| Backlog { fill: self.fill * weight / total, ..Backlog::default() };
            self.backlogs = weights.iter().copied().map(first).collect();
        }
        for (backlog, weight) in self.backlogs.iter_mut().zip(weights) {
            let share = |time: Nanos| self.traffic * weight / total * (time / MS) / 1000;
            backlog.traffic =
                (backlog.traffic + share(elapsed)).min(share(ROUNDS_OWED_MAX * self.round));
            backlog.is_due = backlog.traffic + backlog.fill > 0;
            if backlog.fill > 0 {
                ctx.ledger.balance.shifted_at = ctx.now;
            }
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let first = self.backlogs.iter().position(|backlog| backlog.is_due)?;
        if self.in_flight.len() >= IN_FLIGHT_MAX {
            return None;
        }
        let name = ctx.topic_name().to_owned();
        let leader = |at: usize| ctx.routes.resolve(&Destination::Leader(name.clone(), at as i32));
        let known = leader(first);
        let joins = |at: &usize| {
            *at == first || self.backlogs[*at].is_due && known.is_some() && leader(*at) == known
        };
        let together: Vec<usize> = (first..self.backlogs.len()).filter(joins).collect();
        let (mut ids, mut partition_data) = (Vec::new(), Vec::new());
        for at in together {
            let (id, records) = self.record(ctx, at);
            let (index, records) = (at as i32, Some(records));
            partition_data.push(PartitionProduceData { index, records, ..Default::default() });
            ids.push(id);
        }
        self.in_flight.push_back(ids);
        ctx.ledger.tally.begun += 1;
        let name = name.as_str().into();
        let request = ProduceRequest {
            acks: -1,
            timeout_ms: wire::PRODUCE_MS,
            topic_data: vec![TopicProduceData { name, partition_data, ..Default::default() }],
            ..Default::default()
        };
        Some(ctx.ask(&request, 9, 0))
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let response: ProduceResponse = wire::decoded(answer, asked.version)?;
        let results = response.responses.first().map_or(&[][..], |t| &t.partition_responses);
        let mut all = Outcome::Success;
        for id in self.in_flight.pop_front().expect("responses come in order") {
            let index = ctx.ledger.of(id).expect("its own record").part.partition;
            let Some(result) = results.iter().find(|result| result.index == index) else {
                let what = format!("{response:?} omits partition {index}");
                return Err(Failure::new("legal_answers", what));
            };
            match (spread::written(ctx, asked, id, result)?, all) {
                (Outcome::Success, _) | (_, Outcome::Unknown(_)) => {}
                (outcome, _) => all = outcome,
            }
        }
        Ok(all)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        ctx.ledger.tally.unknown += self.in_flight.drain(..).count() as u64;
    }

    fn is_finished(&self) -> bool {
        self.in_flight.is_empty() && self.backlogs.iter().all(|backlog| !backlog.is_due)
    }
}
