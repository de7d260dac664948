//! GetTelemetrySubscriptions (key 71, version 0): which metrics a client is to push (KIP-714).
//!
//! Advertised only while a subscription exists. Rejected: a repetition within the push interval
//! (THROTTLING_QUOTA_EXCEEDED), and the instance ID of another principal (INVALID_REQUEST).

use super::Stop;
use crate::base::Call;
use crate::node::{Node, TurnContext};
use crate::telemetry::{Sender, TelemetryError};
use crate::waits::Served;
use rand_core::Rng;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::get_telemetry_subscriptions::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};

/// zstd, lz4, gzip and snappy.
const CODECS: [i8; 4] = [4, 3, 1, 2];

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: GetTelemetrySubscriptionsRequest,
) -> Result<Served, Stop> {
    let mut instance = request.client_instance_id;
    if instance.is_zero() {
        node.rng.fill_bytes(&mut instance.0);
    }
    let sender = Sender { instance, conn: call.id.conn, request: &ctx.request, now: ctx.now.mono };
    Ok(Served::now(match node.clients.telemetry.subscribe(&node.replicas.metadata, &sender) {
        Ok(subscription) => GetTelemetrySubscriptionsResponse {
            client_instance_id: instance,
            subscription_id: subscription.id,
            accepted_compression_types: CODECS.into(),
            push_interval_ms: subscription.interval_ms,
            telemetry_max_bytes: node.config().telemetry_bytes_max as i32,
            requested_metrics: subscription.metrics,
            ..Default::default()
        },
        Err(why) => GetTelemetrySubscriptionsResponse {
            error_code: ErrorCode::from(why).0,
            ..Default::default()
        },
    }))
}

impl From<TelemetryError> for ErrorCode {
    fn from(why: TelemetryError) -> ErrorCode {
        match why {
            TelemetryError::Throttled => ErrorCode::THROTTLING_QUOTA_EXCEEDED,
            TelemetryError::UnknownSubscription => ErrorCode::UNKNOWN_SUBSCRIPTION_ID,
            TelemetryError::Invalid => ErrorCode::INVALID_REQUEST,
        }
    }
}
