//! The client's epoch: how it gets one, and what must happen once it has lost it.

use super::state::End;
use super::{Transactor, wrong};
use crate::failure::Failure;
use crate::load::transactional::{is_invalid_state, patient};
use crate::load::{Ask, Asked, ClientContext, Outcome, wire};
use sordini_wire::message::describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse,
};
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::primitive::Reader;

const TRANSACTIONAL_ID_NOT_FOUND: i16 = 105;

impl Transactor {
    pub(super) fn ask_producer(&mut self, ctx: &mut ClientContext<'_>) -> Ask {
        self.tenure.claim(ctx, &self.id(ctx), self.timeout_ms);
        let former = self.former.filter(|_| self.bumps).map(|(producer, _)| producer);
        let (producer_id, producer_epoch) = former.unwrap_or((-1, -1));
        let request = InitProducerIdRequest {
            transactional_id: Some(self.id(ctx)),
            transaction_timeout_ms: self.timeout_ms,
            producer_id,
            producer_epoch,
            ..Default::default()
        };
        let version = *ctx.chance.pick(&[if former.is_some() { 3 } else { 1 }, 4, 5]);
        patient(ctx.ask(&request, version, 0), self.patience)
    }

    /// The client has an identity: whatever was open before is over.
    pub(super) fn named(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let named: InitProducerIdResponse = wire::decoded(answer, asked.version)?;
        let producer = (named.producer_id, named.producer_epoch);
        self.tenure.claimed(ctx, (named.error_code == 0).then_some(producer));
        match named.error_code {
            0 => {}
            code @ (47 | 90) if self.may_refuse_bump(ctx) => {
                self.former = None;
                return Ok(Outcome::Refused(code));
            }
            code if self.gives_up(ctx, asked, code) => {
                return Ok(Outcome::Unknown(code));
            }
            code => return Err(wrong(format!("{} got no producer ID: {code}", ctx.client))),
        }
        (self.producer, self.former) = (Some(producer), Some((producer, asked.at)));
        self.sequences.clear();
        let transaction = self.transaction.as_mut().expect("it asks for one");
        transaction.end = match transaction.end {
            End::Open if transaction.writes.iter().any(|write| write.sent) => {
                End::Decided { commits: false }
            }
            End::Asked { commits: true } => End::Unknown,
            End::Asked { commits: false } => End::Decided { commits: false },
            known => known,
        };
        transaction.added = self.own_epochs;
        Ok(Outcome::Step)
    }

    /// Whether the coordinator may not know the client's epoch as the last one or the one before.
    /// As in Kafka, the latter is not in its log.
    fn may_refuse_bump(&self, ctx: &mut ClientContext<'_>) -> bool {
        let Some((_, since)) = self.former.filter(|_| self.bumps) else { return false };
        let has_cause =
            ctx.ledger.causes.failover_at >= since || self.has_lost_init || self.is_damaged(ctx);
        ctx.ledger.tolerates("a refused epoch bump after a failover or a lost request", has_cause)
    }

    pub(super) fn shut_out(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        code: i16,
    ) -> Result<(), Failure> {
        self.producer = None;
        // A partition that has lost a transaction's beginning no longer knows that it is open.
        let is_damaged = ctx.ledger.is_topic_damaged(&self.topic());
        if ctx.ledger.tolerates("any error after corruption", is_damaged) {
            return Ok(());
        }
        if is_invalid_state(code) {
            self.require_open(ctx, asked)?;
        }
        self.tenure.fenced(ctx, asked, code)
    }

    pub(super) fn ask_state(&self, ctx: &mut ClientContext<'_>) -> Ask {
        let transactional_ids = vec![self.id(ctx)];
        ctx.ask(&DescribeTransactionsRequest { transactional_ids, ..Default::default() }, 0, 0)
    }

    /// A write of the transaction was acknowledged, so the state is not that of an earlier one.
    pub(super) fn described(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let mut response: DescribeTransactionsResponse = wire::decoded(answer, asked.version)?;
        let found = response.transaction_states.pop();
        let found = found.ok_or_else(|| Failure::new("wire", "a response without a state"))?;
        if !matches!(found.error_code, 0 | TRANSACTIONAL_ID_NOT_FOUND) {
            return ctx.outcome(asked, found.error_code);
        }
        let transaction = self.transaction.as_mut().expect("it asked");
        transaction.is_aborted = &*found.transaction_state == "CompleteAbort";
        Ok(Outcome::Step)
    }

    /// A request was not fenced, so its transaction must not be known as aborted.
    pub(super) fn require_open(
        &self,
        ctx: &ClientContext<'_>,
        asked: &Asked,
    ) -> Result<(), Failure> {
        let transaction = self.transaction.as_ref().expect("it asked");
        if !transaction.is_aborted || self.is_damaged(ctx) {
            return Ok(());
        }
        let (client, number) = (ctx.client, transaction.number);
        Err(wrong(format!(
            "client {client}'s {asked:?} was not fenced, although its transaction {number} had \
             been aborted"
        )))
    }
}
