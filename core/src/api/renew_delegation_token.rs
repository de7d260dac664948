//! RenewDelegationToken (key 39, versions 1-2): extends a delegation token (KIP-48).
//!
//! 2: flexible. Tokens are not supported, so every request is rejected, as by a Kafka without a
//! secret key.

use super::Stop;
use super::refusal::{token_error, token_timestamp};
use crate::base::Call;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::message::renew_delegation_token::{
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _call: Call,
    _request: RenewDelegationTokenRequest,
) -> Result<Served, Stop> {
    let code = token_error(node, ctx);
    Ok(Served::now(RenewDelegationTokenResponse {
        error_code: code.0,
        expiry_timestamp_ms: token_timestamp(code),
        ..Default::default()
    }))
}
