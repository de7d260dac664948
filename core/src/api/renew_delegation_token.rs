//! RenewDelegationToken (key 39, versions 1-2): extends a delegation token (KIP-48).
//!
//! 2: flexible. It lasts for the requested time, within the limits of the broker and the token.
//! Only its owner, requester and renewers may do that, and not when logged in with a token.

use super::refusal::token_timestamp;
use super::{Stop, tokens};
use crate::base::Call;
use crate::metadata::MetadataRecord;
use crate::metadata::draft::Admin;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::renew_delegation_token::{
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _call: Call,
    request: RenewDelegationTokenRequest,
) -> Result<Served, Stop> {
    let response = |done: Result<i64, ErrorCode>| RenewDelegationTokenResponse {
        error_code: done.err().map_or(0, |code| code.0),
        expiry_timestamp_ms: done.unwrap_or_else(token_timestamp),
        ..Default::default()
    };
    match tokens::check_client(node, ctx).and_then(|()| tokens::check_enabled(node)) {
        Ok(()) => tokens::change(node, ctx, |admin| response(renew(admin, &request))),
        Err(code) => Ok(Served::now(response(Err(code)))),
    }
}

/// Returns the new expiry time.
fn renew(admin: &mut Admin<'_>, request: &RenewDelegationTokenRequest) -> Result<i64, ErrorCode> {
    let (mut token, now) = (tokens::find(admin, &request.hmac)?, admin.now.wall);
    tokens::check_own(admin, &token)?;
    if token.has_expired(now) {
        return Err(ErrorCode::DELEGATION_TOKEN_EXPIRED);
    }
    let wanted_ms = Some(request.renew_period_ms).filter(|ms| *ms > 0).unwrap_or(i64::MAX);
    let period_ms = wanted_ms.min(admin.config.tokens.renewal_ms);
    let expires_ms = now.0.saturating_add(period_ms).min(token.ends_ms);
    token.expires_ms = expires_ms;
    admin.draft.put(MetadataRecord::TokenSet { token: Box::new(token) });
    Ok(expires_ms)
}
