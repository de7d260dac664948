//! ExpireDelegationToken (key 40, versions 1-2): ends a delegation token early (KIP-48).
//!
//! 2: flexible. Tokens are not supported, so every request is rejected, as by a Kafka without a
//! secret key.

use super::Stop;
use super::refusal::{token_error, token_timestamp};
use crate::base::Call;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::message::expire_delegation_token::{
    ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
};

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _call: Call,
    _request: ExpireDelegationTokenRequest,
) -> Result<Served, Stop> {
    let code = token_error(node, ctx);
    Ok(Served::now(ExpireDelegationTokenResponse {
        error_code: code.0,
        expiry_timestamp_ms: token_timestamp(code),
        ..Default::default()
    }))
}
