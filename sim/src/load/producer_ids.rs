//! Applications that are started and ended again soon: each wants a producer id, and is gone before it has produced anything.
//!
//! An id belongs to whoever was told it first, for ever: batches of two producers under one id would pass for repetitions of each
//! other. So what counts is every answer, also of a broker that dies right after.
//!
//! Some tell the id that they had, to get a new epoch (KIP-360): without transactions they get
//! another id all the same, as in Kafka.
//!
//! It has no parameters.

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, wire};
use crate::failure::Failure;
use crate::scenario::{BadInput, Params};
use sordini_wire::message::init_producer_id::InitProducerIdResponse;
use sordini_wire::primitive::Reader;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "producer_ids",
    about: "short-lived producers that only request a producer ID",
    parameters: &[],
    make,
    draw: no_parameters,
};

#[derive(Clone, Debug, Default)]
struct ProducerIds {
    at_hand: Single<(), ()>,
    /// The last one that it was told.
    last: Option<(i64, i16)>,
}

fn make(_: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    Ok(Arc::new(ProducerIds::default()))
}

impl Load for ProducerIds {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.at_hand.begins(ctx) {
            self.at_hand.want(());
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        self.at_hand.due()?;
        self.at_hand.sent(());
        let version = *ctx.chance.pick(&[0, 1, 2, 3, 4, 5]);
        let mut request = wire::producer_id();
        if let Some((id, epoch)) = self.last.filter(|_| ctx.chance.odds(1, 3)) {
            (request.producer_id, request.producer_epoch) = (id, epoch);
        }
        Some(ctx.ask(&request, version, 0))
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let answer: InitProducerIdResponse = wire::decoded(answer, asked.version)?;
        let outcome = match answer.error_code {
            0 if answer.producer_epoch == 0 => {
                ctx.ledger.producer(ctx.topic, answer.producer_id, ctx.client)?;
                self.last = Some((answer.producer_id, answer.producer_epoch));
                Outcome::Success
            }
            // The node cannot get a block of ids from the controller.
            code @ (14 | 15) if ctx.ledger.is_cluster => Outcome::Unknown(code),
            _ => {
                let what = format!("InitProducerId returned {answer:?}");
                return Err(Failure::new("legal_answers", what));
            }
        };
        self.at_hand.done();
        Ok(outcome)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.at_hand.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}
