//! A client that pipelines different APIs on one connection, as Kafka Streams does: ListOffsets
//! behind a Produce, and behind a Fetch that waits. The end offset must never go back.

use super::spread::written;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, wire};
use crate::check::ORDERED;
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::ledger::{Part, RecordId};
use sordini_wire::batch::{BatchBuilder, HEADER_SIZE};
use sordini_wire::codec::Codec;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::list_offsets::ListOffsetsResponse;
use sordini_wire::primitive::{Reader, Uuid};
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "mixed",
    about: "pipelines ListOffsets behind Produce and behind a waiting Fetch",
    parameters: &[],
    make: |_| Ok(Arc::new(Mixed::default())),
    draw: no_parameters,
};

const STEPS: [Step; 4] = [Step::Produce, Step::ListOffsets, Step::Fetch, Step::ListOffsets];
const FETCH_WAIT_MS: i32 = 100;
/// How long a read waits for the commit of a record with `flush=relaxed`, ms.
const RELAXED_WAIT_MS: u64 = 5000;
/// More than a record takes besides its value, in any codec.
const RECORD_OVERHEAD: usize = 128;

#[derive(Clone, Copy, Debug)]
enum Step {
    Produce,
    Fetch,
    ListOffsets,
}

#[derive(Clone, Debug, Default)]
struct Mixed {
    /// The record of the current operation.
    record: Option<(Part, RecordId)>,
    /// How many of [`STEPS`] were sent, and how many have their response.
    sent: usize,
    answered: usize,
    /// The end offset that the last response implied, and when its connection was accepted.
    end: Option<(i64, Nanos)>,
}

impl Load for Mixed {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.record.is_none() {
            ctx.ledger.tally.begun += 1;
            let part = ctx.wanted_partitions(false)[0];
            let record = Some((part, ctx.ledger.send(ctx.client, part, false)));
            *self = Mixed { record, ..Mixed::default() };
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let ((part, id), topic) = (self.record?, ctx.topic_name().to_owned());
        let ask = match STEPS.get(self.sent)? {
            Step::Produce => {
                let mut value = Vec::new();
                id.value(0, &mut value);
                let mut batch = BatchBuilder::new(Codec::None);
                batch.push(ctx.wall_ms, None, Some(&value), &[]);
                let batch = batch.build();
                ctx.ledger.date(id, ctx.wall_ms, ctx.wall_ms);
                ctx.ledger.weigh(id, batch.len());
                ctx.ledger.weigh_opened(id, (HEADER_SIZE + value.len() + RECORD_OVERHEAD) as i64);
                ctx.ask(&wire::produce(topic.into(), Uuid::ZERO, part.partition, batch), 9, 0)
            }
            Step::Fetch => {
                let (end, _) = self.end.filter(|_| self.answered == self.sent)?;
                let request = wire::fetch(&topic, part.partition, end, 1, FETCH_WAIT_MS);
                let mut ask = ctx.ask(&request, 4, 0);
                ask.asked.patience = FETCH_WAIT_MS as Nanos * MS;
                ask
            }
            Step::ListOffsets => {
                ctx.ask(&wire::list_offsets(&topic, &[(part.partition, -1)]), 7, 0)
            }
        };
        self.sent += 1;
        Some(ask)
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let (part, id) = self.record.expect("a request was sent");
        let (step, earlier) = (STEPS[self.answered], self.end.take());
        self.answered += 1;
        let end = match step {
            Step::Produce => {
                let result = wire::produced(body, asked.version)?;
                match written(ctx, asked, id, &result)? {
                    Outcome::Success => result.base_offset + 1,
                    Outcome::Refused(_) => return Ok(Outcome::Step),
                    unknown => return Ok(unknown),
                }
            }
            Step::Fetch => match wire::fetched(body, asked.version, part)? {
                Ok(view) => view.end,
                // Whether the offset may be out of range is for the consumers to judge.
                Err(code) if code == ErrorCode::OFFSET_OUT_OF_RANGE.0 => return Ok(Outcome::Step),
                Err(code) => return ctx.outcome(asked, code),
            },
            Step::ListOffsets => {
                let response: ListOffsetsResponse = wire::decoded(body, asked.version)?;
                let Some(found) = response.topics.first().and_then(|t| t.partitions.first()) else {
                    return Err(Failure::new("wire", "ListOffsets has no partition"));
                };
                if found.error_code != 0 {
                    return ctx.outcome(asked, found.error_code);
                }
                check(ctx, asked, part, earlier, found.offset)?;
                found.offset
            }
        };
        self.end = Some((end, asked.accepted));
        if self.answered < STEPS.len() {
            return Ok(Outcome::Step);
        }
        self.record = None;
        Ok(Outcome::Success)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        if self.sent > 0 && self.record.take().is_some() {
            ctx.ledger.tally.unknown += 1;
        }
    }

    fn is_finished(&self) -> bool {
        self.record.is_none()
    }
}

/// Compares an end offset with that of the preceding response on the same connection.
fn check(
    ctx: &mut ClientContext<'_>,
    asked: &Asked,
    part: Part,
    earlier: Option<(i64, Nanos)>,
    end: i64,
) -> Result<(), Failure> {
    let is_ahead =
        |(earlier, accepted): &(i64, Nanos)| *accepted == asked.accepted && *earlier > end;
    let Some((earlier, _)) = earlier.filter(is_ahead) else { return Ok(()) };
    let is_relaxed = ctx.ledger.may_be_relaxed(part.topic, (ctx.asked_ms(asked), ctx.wall_ms));
    let has_timed_out = ctx.now >= asked.at + ctx.ledger.soonest(RELAXED_WAIT_MS);
    let may_lack = is_relaxed && (has_timed_out || ctx.ledger.may_have_lost(ctx.client, part));
    if ctx.ledger.tolerates("a relaxed record that is lost or not committed in time", may_lack) {
        return Ok(());
    }
    let what = format!("{asked:?} returned the end offset {end} of {part:?} after {earlier}");
    Err(Failure::new(ORDERED, what))
}
