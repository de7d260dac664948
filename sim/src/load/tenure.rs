//! A client's hold on a transactional ID, and the causes for which it may be fenced.

use super::transactional::is_invalid_state;
use super::{Asked, ClientContext};
use crate::failure::Failure;
use crate::heap::Nanos;
use crate::ledger::Ledger;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::produce::ProduceRequest;

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Tenure {
    id: String,
    timeout_ms: u64,
    /// The number of its last InitProducerId among the ID's claims.
    claim: usize,
    is_claiming: bool,
    /// When the coordinator may first have heard of the transaction, and the clock skew then, ms.
    begun: Option<(Nanos, u64)>,
    /// The ID's expiry counts from then or later.
    used: Nanos,
}

impl Tenure {
    /// InitProducerId is sent.
    pub fn claim(&mut self, ctx: &mut ClientContext<'_>, id: &str, timeout_ms: i32) {
        let (known, timeout_ms) = (&mut ctx.ledger.transactions, timeout_ms as u64);
        known.timeout_ms_max = known.timeout_ms_max.max(timeout_ms);
        let claim = known.ids.entry(id.to_owned()).or_default().claims.send();
        let (id, used) = (id.to_owned(), ctx.now);
        *self = Tenure { id, timeout_ms, claim, is_claiming: true, begun: None, used };
    }

    /// Its response, with the producer ID and epoch if it succeeded.
    pub fn claimed(&mut self, ctx: &mut ClientContext<'_>, producer: Option<(i64, i16)>) {
        self.is_claiming = false;
        let identity = ctx.ledger.transactions.ids.entry(self.id.clone()).or_default();
        identity.claims.answer(self.claim);
        identity.producer = producer.or(identity.producer);
    }

    /// The connection is gone.
    pub fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        if std::mem::take(&mut self.is_claiming) {
            ctx.ledger.transactions.ids.entry(self.id.clone()).or_default().claims.lose(self.claim);
        }
    }

    /// A request of the transaction with this number is sent.
    pub fn begin(&mut self, ctx: &mut ClientContext<'_>, number: u32) {
        ctx.ledger.transactions.begin((ctx.client, number), &self.id);
        self.begun.get_or_insert((ctx.now, ctx.ledger.clock_skew_ms));
    }

    /// EndTxn has succeeded.
    pub fn ended(&mut self) {
        self.used = self.begun.take().map_or(self.used, |(begun, _)| begun);
    }

    /// Whether corrupt records were read in the log of the ID's coordinator.
    pub fn is_damaged(&self, ledger: &Ledger) -> bool {
        ledger.is_id_damaged(&self.id)
    }

    /// The name of a cause for which the transaction may have been aborted, if there is one.
    pub fn abort_cause(&self, ctx: &mut ClientContext<'_>) -> Option<&'static str> {
        let (ledger, now) = (&mut *ctx.ledger, ctx.now);
        // A new coordinator compares its wall clock with the start time that another one wrote.
        let is_over = |(begun, skew_ms): (Nanos, u64)| {
            now - begun >= ledger.soonest(self.timeout_ms.saturating_sub(skew_ms))
                || ledger.wall_jumped >= Some(begun)
        };
        if self.begun.is_some_and(is_over) {
            Some("fencing after a transaction timeout")
        } else if ledger.may_age(now - self.used, ledger.expiry.ids_ms) {
            Some("fencing after the expiry of a transactional ID")
        } else if self.is_damaged(ledger) {
            Some("fencing by a coordinator whose log is corrupt")
        } else {
            let claims = &mut ledger.transactions.ids.entry(self.id.clone()).or_default().claims;
            claims.has_rival(self.claim).then_some("fencing by another InitProducerId")
        }
    }

    /// The producer was fenced, which needs a cause.
    pub fn fenced(
        &self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        code: i16,
    ) -> Result<(), Failure> {
        // As in Kafka, a batch may be verified before the abort, and reach the log after it.
        let may_race = asked.key == ProduceRequest::API_KEY && code == 48;
        if is_invalid_state(code) && !may_race && !self.is_damaged(ctx.ledger) {
            let (client, code) = (ctx.client, ErrorCode(code));
            let what = format!("client {client} got {code} for {asked:?}, which is no fence");
            return Err(Failure::new("transactions", what));
        }
        let Some(cause) = self.abort_cause(ctx) else {
            let (client, code) = (ctx.client, ErrorCode(code));
            let what =
                format!("client {client} got {code} for {asked:?} without a cause: {self:?}");
            return Err(Failure::new("transactions", what));
        };
        ctx.ledger.tolerates(cause, true);
        Ok(())
    }
}
