//! A producer whose requests carry batches for several partitions, in any codec, which are answered
//! together: once, and only when all of them are durable. Some requests want no answer; then nobody
//! knows what became of them until somebody reads it.
//!
//! It has no parameters.

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, wire};
use crate::failure::Failure;
use crate::ledger::{Part, RecordId};
use crate::scenario::{BadInput, Params};
use bytes::Bytes;
use sordini_wire::batch::{BatchBuilder, HEADER_SIZE};
use sordini_wire::codec::Codec;
use sordini_wire::message::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, ProduceResponse,
    TopicProduceData,
};
use sordini_wire::primitive::{Reader, Records, Str};
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "spread",
    about: "a producer that writes to several partitions per request, also with acks=0",
    parameters: &[],
    make,
    draw: no_parameters,
};

#[derive(Clone, Debug, Default)]
struct Spread {
    at_hand: Single<Wish, ()>,
}

#[derive(Clone, Debug)]
struct Wish {
    /// One for each partition.
    records: Vec<RecordId>,
    acks: i16,
    codec: Codec,
    /// Length of each value beyond its number.
    len: usize,
}

/// What a record has besides the rest of its value, and what a codec may add to it.
const RECORD_BYTES_MORE: usize = 128;

const CODECS: [Codec; 8] = [
    Codec::None,
    Codec::None,
    Codec::None,
    Codec::None,
    Codec::Gzip,
    Codec::Snappy,
    Codec::Lz4,
    Codec::Zstd,
];

fn make(_: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    Ok(Arc::new(Spread::default()))
}

impl Load for Spread {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if !self.at_hand.begins(ctx) {
            return;
        }
        let parts = ctx.some_partitions();
        let send = |part| ctx.ledger.send(ctx.client, part, false);
        self.at_hand.want(Wish {
            records: parts.into_iter().map(send).collect(),
            acks: *ctx.chance.pick(&[-1, -1, -1, 1, 0]),
            codec: *ctx.chance.pick(&CODECS),
            len: ctx.chance.index(200),
        });
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let wish = self.at_hand.due()?;
        let partition = |id: &RecordId| PartitionProduceData {
            index: part(ctx, *id).partition,
            records: Some(Records::from(batch(ctx, *id, &wish))),
            ..Default::default()
        };
        let partition_data = wish.records.iter().map(partition).collect();
        let topic = TopicProduceData {
            name: Str::from(ctx.ledger.topics[usize::from(ctx.topic.0)].name.as_str()),
            partition_data,
            ..Default::default()
        };
        let request = ProduceRequest {
            acks: wish.acks,
            timeout_ms: *ctx.chance.pick(&[wire::PRODUCE_MS, wire::PRODUCE_MS, 100]),
            topic_data: vec![topic],
            ..Default::default()
        };
        let version = *ctx.chance.pick(&[7, 9, 12]);
        let mut ask = ctx.ask(&request, version, 0);
        match wish.acks {
            0 => {
                ask.asked.is_silent = true;
                self.at_hand.done();
            }
            _ => self.at_hand.sent(()),
        }
        Some(ask)
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let answer: ProduceResponse = wire::decoded(answer, asked.version)?;
        let told = answer.responses.first().map_or(&[][..], |topic| &topic.partition_responses);
        let (wish, ()) = self.at_hand.asked()?;
        let mut all = Outcome::Success;
        for id in &wish.records {
            let partition = part(ctx, *id).partition;
            let mut its = told.iter().filter(|told| told.index == partition);
            let (Some(told), None) = (its.next(), its.next()) else {
                let what = format!("{wish:?} returned {answer:?}");
                return Err(Failure::new("legal_answers", what));
            };
            match (written(ctx, asked, *id, told)?, all) {
                (Outcome::Success, _) | (_, Outcome::Unknown(_)) => {}
                (outcome, _) => all = outcome,
            }
        }
        self.at_hand.done();
        Ok(all)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.at_hand.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}

fn part(ctx: &ClientContext<'_>, id: RecordId) -> Part {
    ctx.ledger.of(id).expect("its own record").part
}

/// The batch of one record.
fn batch(ctx: &mut ClientContext<'_>, id: RecordId, wish: &Wish) -> Bytes {
    let mut value = Vec::new();
    id.value(wish.len, &mut value);
    ctx.ledger.date(id, ctx.wall_ms, ctx.wall_ms);
    let mut builder = BatchBuilder::new(wish.codec);
    builder.push(ctx.wall_ms, None, Some(&value), &[]);
    let bytes = builder.build();
    ctx.ledger.weigh(id, bytes.len());
    ctx.ledger.weigh_opened(id, (HEADER_SIZE + value.len() + RECORD_BYTES_MORE) as i64);
    bytes
}

/// What became of one record.
pub(super) fn written(
    ctx: &mut ClientContext<'_>,
    asked: &Asked,
    id: RecordId,
    told: &PartitionProduceResponse,
) -> Result<Outcome, Failure> {
    let sent = *ctx.ledger.of(id).expect("its own record");
    let (topic, bytes) = (ctx.topic, i64::from(sent.bytes));
    let (bytes_max, within) = (i64::from(sent.bytes_max), (sent.sent_ms, ctx.wall_ms));
    match told.error_code {
        0 if told.base_offset >= 0 && ctx.ledger.may_take(topic, bytes, within) => {
            ctx.ack(asked, id, told.base_offset);
            ctx.ledger.stamped(id, 1, told.log_append_time_ms, ctx.wall_ms)?;
            Ok(Outcome::Success)
        }
        code @ (2 | 6 | 7 | 56) => Ok(Outcome::Unknown(code)),
        code if ctx.is_retriable(asked, code) => Ok(Outcome::Unknown(code)),
        code @ (10 | 32 | 87)
            if ctx.ledger.may_refuse(topic, code, bytes, within)
                || code == 10 && ctx.ledger.may_outgrow(topic, bytes_max, within) =>
        {
            ctx.ledger.refuse(id);
            Ok(Outcome::Refused(code))
        }
        code => {
            let what = format!("producing {id:?}, {bytes} bytes, returned {code}: {told:?}");
            Err(Failure::new("legal_answers", what))
        }
    }
}
