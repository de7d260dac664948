//! DescribeDelegationToken (key 41, versions 1-3): lists delegation tokens (KIP-48).
//!
//! 2: flexible. 3: each token's requester (KIP-373). Tokens are not supported, so every request is
//! rejected, as by a Kafka without a secret key.

use super::Stop;
use super::refusal::token_error;
use crate::base::Call;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::message::describe_delegation_token::{
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse,
};

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _call: Call,
    _request: DescribeDelegationTokenRequest,
) -> Result<Served, Stop> {
    let error_code = token_error(node, ctx).0;
    Ok(Served::now(DescribeDelegationTokenResponse { error_code, ..Default::default() }))
}
