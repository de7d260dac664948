//! PushTelemetry (key 72, version 0): a client's metrics (KIP-714).
//!
//! The payload is not decoded here. Rejected: a reserved or terminated instance (INVALID_REQUEST),
//! an unknown codec, more than `telemetry.max.bytes`, an outdated subscription, and a push within
//! the interval (THROTTLING_QUOTA_EXCEEDED). If no metrics are requested of the client, its push
//! succeeds, as in Kafka, and is discarded.

use super::Stop;
use crate::base::Call;
use crate::node::{Node, TurnContext};
use crate::telemetry::{Push, Sender};
use crate::waits::Served;
use sordini_wire::codec::Codec;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::push_telemetry::{PushTelemetryRequest, PushTelemetryResponse};

/// In the order of their numbers.
const CODECS: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: PushTelemetryRequest,
) -> Result<Served, Stop> {
    let (instance, payload) = (request.client_instance_id, &request.metrics[..]);
    let sender = Sender { instance, conn: call.id.conn, request: &ctx.request, now: ctx.now.mono };
    let done = match CODECS.get(request.compression_type as usize) {
        _ if u128::from_be_bytes(instance.0) <= 1 => Err(ErrorCode::INVALID_REQUEST),
        None => Err(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE),
        _ if payload.len() > node.config().telemetry_bytes_max => {
            Err(ErrorCode::TELEMETRY_TOO_LARGE)
        }
        Some(&codec) => {
            let (subscription, is_last) = (request.subscription_id, request.terminating);
            let push = Push { subscription, is_last, codec, payload };
            node.clients
                .telemetry
                .push(&node.replicas.metadata, &sender, push)
                .map_err(ErrorCode::from)
        }
    };
    let error_code = done.err().map_or(0, |code| code.0);
    Ok(Served::now(PushTelemetryResponse { error_code, ..Default::default() }))
}
