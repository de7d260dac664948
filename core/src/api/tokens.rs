//! What the delegation token APIs have in common.

use super::refusal::token_timestamp;
use super::{Stop, everywhere, needs_controller, wait_for_room};
use crate::auth::Principal;
use crate::auth::accounts::Verdict;
use crate::auth::confidence::{Confidence, Hidden};
use crate::auth::delegation::{self, Token};
use crate::base::{Call, RequestId};
use crate::config::listener::Secret;
use crate::metadata::FeatureLevel;
use crate::metadata::draft::Admin;
use crate::node::{Node, TurnContext};
use crate::response::Response;
use crate::seam::{Body, Fact};
use crate::waits::Served;
use bytes::Bytes;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::create_delegation_token::CreateDelegationTokenResponse;
use sordini_wire::message::describe_delegation_token::DescribeDelegationTokenResponse;
use sordini_wire::primitive::{Reader, Str};

/// Whether a client may use these APIs: it has authenticated, and not with a token.
pub(super) fn check_client(node: &Node, ctx: &TurnContext<'_>) -> Result<(), ErrorCode> {
    let has_sasl = node.config().sasl(ctx.request.listener).is_some();
    let is_known = has_sasl || ctx.request.principal != Principal::default();
    let is_allowed = is_known && !ctx.request.has_delegation_token;
    is_allowed.then_some(()).ok_or(ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED)
}

/// Whether this node issues tokens.
pub(super) fn check_enabled(node: &Node) -> Result<(), ErrorCode> {
    match () {
        () if node.config().tokens.key.is_none() => Err(ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED),
        () if node.metadata().feature_level() < FeatureLevel::QUEUES => {
            Err(ErrorCode::UNSUPPORTED_VERSION)
        }
        () => Ok(()),
    }
}

/// Runs `change` on the controller. The response waits until all live nodes know the result.
pub(super) fn change<R: Into<Response>>(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    change: impl FnOnce(&mut Admin<'_>) -> R,
) -> Result<Served, Stop> {
    needs_controller(node)?;
    wait_for_room(node, ctx)?;
    let (response, need) = node.propose(ctx, change);
    Ok(Served::after(everywhere(node, need), response))
}

/// The token with this HMAC.
pub(super) fn find(admin: &mut Admin<'_>, hmac: &[u8]) -> Result<Token, ErrorCode> {
    let tokens = admin.draft.metadata().tokens();
    // A recording has no HMACs, so it keeps the result.
    let found = admin.confidence.verdict(|| {
        let fingerprint = delegation::fingerprint(hmac);
        match tokens.values().find(|token| token.has_fingerprint(&fingerprint)) {
            Some(token) => {
                Verdict::Known { user: token.id.clone(), word: Hidden::default(), until: None }
            }
            None => Verdict::Unknown(Str::EMPTY),
        }
    });
    let Verdict::Known { user: id, .. } = found else {
        return Err(ErrorCode::DELEGATION_TOKEN_NOT_FOUND);
    };
    tokens.get(&id).cloned().ok_or(ErrorCode::DELEGATION_TOKEN_NOT_FOUND)
}

/// Whether a token belongs to the client.
pub(super) fn check_own(admin: &Admin<'_>, token: &Token) -> Result<(), ErrorCode> {
    let is_own = token.belongs_to(admin.asker.principal);
    is_own.then_some(()).ok_or(ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH)
}

/// Replaces the fingerprint in a new token's response by the HMAC. If the controller has used
/// another key, no node would accept that HMAC, and the response becomes an error.
fn complete(
    key: &Secret,
    confidence: &mut Confidence,
    response: &mut CreateDelegationTokenResponse,
    facts: &mut Vec<Fact>,
) {
    let hmac = delegation::hmac(key, &response.token_id);
    // A recording has no key, so it keeps the result.
    let compare = || match delegation::fingerprint(&hmac) == response.hmac {
        true => Verdict::More(Hidden::default()),
        false => Verdict::Unknown(Str::EMPTY),
    };
    // Controllers of earlier releases send no fingerprint.
    if response.hmac.is_empty() || matches!(confidence.verdict(compare), Verdict::More(_)) {
        response.hmac = hmac.into();
        return;
    }
    facts.push(Fact::Warning(format!(
        "the new delegation token {} was withheld from its client, because this node and the \
         controller have different values of delegation.token.secret.key; make them equal",
        response.token_id
    )));
    let code = ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED;
    let timestamp = token_timestamp(code);
    *response = CreateDelegationTokenResponse {
        error_code: code.0,
        issue_timestamp_ms: timestamp,
        expiry_timestamp_ms: timestamp,
        max_timestamp_ms: timestamp,
        token_id: Str::EMPTY,
        hmac: Bytes::new(),
        ..std::mem::take(response)
    };
}

/// Adds the HMACs to a response as it leaves for its client, if its API has any.
pub(crate) fn add_hmacs(
    key: &Secret,
    confidence: &mut Confidence,
    (api, version): (i16, i16),
    body: &mut Body,
    facts: &mut Vec<Fact>,
) {
    let hmac = |id: &Str| Bytes::from(delegation::hmac(key, id));
    let signed = match ApiKey(api) {
        ApiKey::CREATE_DELEGATION_TOKEN => {
            rewrite(api, version, body, |response: &mut CreateDelegationTokenResponse| {
                if response.error_code == 0 {
                    complete(key, confidence, response, facts);
                }
            })
        }
        ApiKey::DESCRIBE_DELEGATION_TOKEN => {
            rewrite(api, version, body, |response: &mut DescribeDelegationTokenResponse| {
                response.tokens.iter_mut().for_each(|token| token.hmac = hmac(&token.token_id));
            })
        }
        _ => None,
    };
    if let Some(signed) = signed {
        *body = signed.secret();
    }
}

fn rewrite<M: Message + Into<Response>>(
    key: i16,
    version: i16,
    body: &Body,
    change: impl FnOnce(&mut M),
) -> Option<Body> {
    let mut reader = Reader::trusted(body.clone().joined()?);
    let (_length, correlation) = (reader.i32().ok()?, reader.i32().ok()?);
    if M::FLEXIBLE <= version {
        reader.i8().ok()?; // the header has no tagged fields
    }
    let mut response = M::decode(&mut reader, version).ok()?;
    change(&mut response);
    let id = RequestId { conn: Default::default(), seq: 0 };
    Some(response.into().encode(Call { id, key, version, correlation }))
}
