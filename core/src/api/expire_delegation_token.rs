//! ExpireDelegationToken (key 40, versions 1-2): ends a delegation token (KIP-48).
//!
//! 2: flexible. A negative period removes it at once. Connections that have logged in stay open.
//! Only its owner, requester and renewers and super users may do that, and not when logged in with
//! a token.

use super::refusal::token_timestamp;
use super::{Stop, tokens};
use crate::base::Call;
use crate::metadata::MetadataRecord;
use crate::metadata::draft::Admin;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::expire_delegation_token::{
    ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
};

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _call: Call,
    request: ExpireDelegationTokenRequest,
) -> Result<Served, Stop> {
    let response = |done: Result<i64, ErrorCode>| ExpireDelegationTokenResponse {
        error_code: done.err().map_or(0, |code| code.0),
        expiry_timestamp_ms: done.unwrap_or_else(token_timestamp),
        ..Default::default()
    };
    match tokens::check_client(node, ctx).and_then(|()| tokens::check_enabled(node)) {
        Ok(()) => tokens::change(node, ctx, |admin| response(expire(admin, &request))),
        Err(code) => Ok(Served::now(response(Err(code)))),
    }
}

/// Returns the new expiry time.
fn expire(admin: &mut Admin<'_>, request: &ExpireDelegationTokenRequest) -> Result<i64, ErrorCode> {
    let (mut token, now) = (tokens::find(admin, &request.hmac)?, admin.now.wall);
    if !admin.rights().is_super_user() {
        tokens::check_own(admin, &token)?;
    }
    if request.expiry_time_period_ms < 0 {
        admin.draft.put(MetadataRecord::TokenRemoved { id: token.id });
        return Ok(now.0);
    }
    if token.has_expired(now) {
        return Err(ErrorCode::DELEGATION_TOKEN_EXPIRED);
    }
    let period_ms = request.expiry_time_period_ms;
    let expires_ms = now.0.saturating_add(period_ms).min(token.ends_ms);
    token.expires_ms = expires_ms;
    admin.draft.put(MetadataRecord::TokenSet { token: Box::new(token) });
    Ok(expires_ms)
}
