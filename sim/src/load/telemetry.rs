//! A client that subscribes all clients to metrics (KIP-714), and then pushes its own: on time, too
//! early, and under a wrong subscription ID.

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, wire};
use crate::failure::Failure;
use crate::heap::Nanos;
use sordini_wire::message::get_telemetry_subscriptions::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use sordini_wire::message::push_telemetry::{PushTelemetryRequest, PushTelemetryResponse};
use sordini_wire::primitive::{Bytes, Reader, Uuid};
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "telemetry",
    about: "creates a client metrics subscription, and pushes metrics",
    parameters: &[],
    make: |_| Ok(Arc::new(Reporter::default())),
    draw: no_parameters,
};

const METRICS: &str = "org.apache.kafka.producer.";
/// Each selects the client ID `sim`. With `\Q`, a pattern needs the translation from Java's syntax.
const MATCHES: &[&str] = &[
    "client_id=s.*",
    r"client_id=\Qs\E[a-z&&[^x]]{2}\h*",
    r"client_id=(?i)^(?:\QSI\E|\d+?)\p{Lower}",
    r"client_id=(?<first>\x73)\Qi\E\w.?",
];
const INTERVAL_MS: u64 = 100;
const THROTTLED: i16 = 89;
const UNKNOWN_SUBSCRIPTION_ID: i16 = 117;
/// OTLP's `MetricsData`: empty, and with one empty `ResourceMetrics`.
const PAYLOADS: [&[u8]; 2] = [&[], &[0x0a, 0]];

#[derive(Clone, Copy, Debug)]
enum Act {
    Subscribe,
    Get,
    Push { is_wrong: bool },
}

#[derive(Clone, Debug, Default)]
struct Reporter {
    at_hand: Single<Act, ()>,
    /// When the subscription was confirmed, by the wall clock, ms.
    subscribed_ms: Option<i64>,
    /// The instance ID and the subscription ID that it got on this connection.
    ids: Option<(Uuid, i32)>,
    /// When its last accepted push was sent.
    accepted: Option<Nanos>,
    /// When it last had a response.
    answered: Nanos,
}

impl Reporter {
    fn on_push(
        &mut self,
        ctx: &ClientContext<'_>,
        asked: &Asked,
        is_wrong: bool,
        code: i16,
    ) -> bool {
        let is_early = |at| ctx.now < at + ctx.ledger.soonest(INTERVAL_MS / 2);
        let is_late = asked.at >= self.answered + ctx.ledger.latest(INTERVAL_MS);
        let is_right = match code {
            0 => !is_wrong && !self.accepted.is_some_and(is_early),
            THROTTLED => !is_late,
            UNKNOWN_SUBSCRIPTION_ID => is_wrong,
            _ => false,
        };
        self.accepted = (code == 0).then_some(asked.at).or(self.accepted);
        is_right
    }
}

impl Load for Reporter {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        let act = match self.ids {
            _ if self.subscribed_ms.is_none() => Act::Subscribe,
            _ if !ctx.ledger.has_propagated(self.subscribed_ms, ctx.wall_ms) => return,
            Some(_) if !ctx.chance.odds(1, 10) => Act::Push { is_wrong: ctx.chance.odds(1, 8) },
            _ => Act::Get,
        };
        if self.at_hand.begins(ctx) {
            self.at_hand.want(act);
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let act = self.at_hand.due()?;
        self.at_hand.sent(());
        Some(match (act, self.ids) {
            (Act::Subscribe, _) => {
                let configs = [
                    ("metrics", METRICS.into()),
                    ("interval.ms", INTERVAL_MS.to_string()),
                    ("match", MATCHES[ctx.chance.index(MATCHES.len())].into()),
                ];
                ctx.ask(&wire::set_configs((wire::CLIENT_METRICS_RESOURCE, "all"), &configs), 1, 0)
            }
            (Act::Push { is_wrong }, Some((client_instance_id, id))) => {
                let request = PushTelemetryRequest {
                    client_instance_id,
                    subscription_id: id ^ i32::from(is_wrong),
                    metrics: Bytes::from_static(ctx.chance.pick::<&[u8]>(&PAYLOADS)),
                    ..Default::default()
                };
                ctx.ask(&request, 0, 0)
            }
            _ => {
                self.at_hand.want(Act::Get);
                ctx.ask(&GetTelemetrySubscriptionsRequest::default(), 0, 0)
            }
        })
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let act = *self.at_hand.asked()?.0;
        self.at_hand.done();
        let (code, is_right) = match act {
            Act::Subscribe => {
                let outcome = ctx.configured(asked, body)?;
                self.subscribed_ms = (outcome == Outcome::Success).then_some(ctx.wall_ms);
                return Ok(outcome);
            }
            Act::Get => {
                let got: GetTelemetrySubscriptionsResponse = wire::decoded(body, asked.version)?;
                (self.ids, self.accepted) =
                    (Some((got.client_instance_id, got.subscription_id)), None);
                let is_own = got.push_interval_ms == INTERVAL_MS as i32
                    && got.requested_metrics.iter().map(|name| &**name).eq([METRICS]);
                (got.error_code, is_own && got.client_instance_id != Uuid::ZERO)
            }
            Act::Push { is_wrong } => {
                let code = wire::decoded::<PushTelemetryResponse>(body, asked.version)?.error_code;
                (code, self.on_push(ctx, asked, is_wrong, code))
            }
        };
        self.answered = ctx.now;
        if is_right {
            return Ok(if code == 0 { Outcome::Success } else { Outcome::Refused(code) });
        }
        let is_stale = !ctx.ledger.has_propagated(self.subscribed_ms, ctx.asked_ms(asked));
        match ctx.ledger.tolerates("a node without the metrics subscription", is_stale) {
            true => Ok(Outcome::Unknown(code)),
            false => Err(Failure::new("legal_answers", format!("{act:?} got {code}: {self:?}"))),
        }
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.at_hand.lost(ctx);
        self.ids = None;
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}
