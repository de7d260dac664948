//! CreateDelegationToken (key 38, versions 1-3): issues a delegation token (KIP-48).
//!
//! 2: flexible. 3: another owner (KIP-373).
//!
//! Rejected, in Kafka's order: a client that has not authenticated or has done so with a token, an
//! owner for whom it may not create tokens, a principal that is no user, and a broker without a
//! secret key. Beyond the limits below, the error is POLICY_VIOLATION. A node whose key is not the
//! controller's responds with DELEGATION_TOKEN_AUTH_DISABLED.

use super::refusal::token_timestamp;
use super::{Stop, tokens};
use crate::acl::{Kind, Operation};
use crate::auth::Principal;
use crate::auth::delegation::{self, Token};
use crate::auth::scram::Hash;
use crate::base::Call;
use crate::metadata::MetadataRecord;
use crate::metadata::draft::Admin;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::create_delegation_token::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse,
};

/// Live tokens in the cluster, and of one requester.
const TOKENS_MAX: usize = 10_000;
const OWN_TOKENS_MAX: usize = 1000;
/// Renewers of a token, and the bytes of all its principals.
const RENEWERS_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 8192;
/// An upper bound of a token's record without its principals.
const RECORD_BYTES: usize = 512;
/// Expired tokens that one request removes.
const REMOVED_MAX: usize = 16;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _call: Call,
    request: CreateDelegationTokenRequest,
) -> Result<Served, Stop> {
    let requester = ctx.request.principal.clone();
    let owner = match request.owner_principal_name.clone().filter(|name| !name.is_empty()) {
        None => Some(requester.clone()),
        Some(name) => request.owner_principal_type.clone().map(|kind| Principal { kind, name }),
    };
    let Some(owner) = owner else {
        // A name without a type: Kafka fails before its first check.
        let anonymous = Principal::default();
        return Ok(Served::now(response(ErrorCode::UNKNOWN_SERVER_ERROR, &anonymous, &anonymous)));
    };
    let may_create = || {
        node.rights(ctx).may_for(&owner, Operation::CreateTokens, Kind::User, &owner.to_string())
    };
    // A token would outlast the connection that a deleted user still has.
    let is_deleted =
        ctx.request.was_stored_user && !node.metadata().users().contains_key(&*requester.name);
    let checked = tokens::check_client(node, ctx).and_then(|()| match () {
        () if is_deleted => Err(ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED),
        // A token has no groups, so it would escape their deny entries.
        () if !ctx.request.groups.is_empty() => {
            Err(ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED)
        }
        () if owner != requester && !may_create() => {
            Err(ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED)
        }
        () if request.renewers.iter().any(|renewer| renewer.principal_type != Principal::USER) => {
            Err(ErrorCode::INVALID_PRINCIPAL_TYPE)
        }
        () => tokens::check_enabled(node),
    });
    if let Err(code) = checked {
        return Ok(Served::now(response(code, &owner, &requester)));
    }
    tokens::change(node, ctx, |admin| match issue(admin, &request, &owner) {
        Ok(token) => CreateDelegationTokenResponse {
            issue_timestamp_ms: token.issued_ms,
            expiry_timestamp_ms: token.expires_ms,
            max_timestamp_ms: token.ends_ms,
            // The client's node compares this with its own HMAC, and puts that in its place.
            hmac: token.credentials[0].salt.clone().into(),
            token_id: token.id.into(),
            ..response(ErrorCode::NONE, &owner, &requester)
        },
        Err(code) => response(code, &owner, &requester),
    })
}

fn issue(
    admin: &mut Admin<'_>,
    request: &CreateDelegationTokenRequest,
    owner: &Principal,
) -> Result<Token, ErrorCode> {
    if owner.kind != Principal::USER {
        return Err(ErrorCode::INVALID_PRINCIPAL_TYPE);
    }
    let (now, requester) = (admin.now.wall, admin.asker.principal.clone());
    let renewers = request.renewers.iter().map(|r| Principal::user(r.principal_name.detached()));
    let renewers: Vec<Principal> = renewers.collect();
    let names = [owner, &requester].into_iter().chain(&renewers);
    let bytes: usize = names.map(|p| p.kind.len() + p.name.len() + 4).sum();
    let (expired, live): (Vec<&Token>, Vec<&Token>) =
        admin.metadata().tokens().values().partition(|token| token.has_expired(now));
    let expired: Vec<String> = expired.iter().take(REMOVED_MAX).map(|t| t.id.clone()).collect();
    if renewers.len() > RENEWERS_MAX
        || bytes > NAME_BYTES_MAX
        || live.len() >= TOKENS_MAX
        || live.iter().filter(|token| token.requester == requester).count() >= OWN_TOKENS_MAX
        || !admin.draft.has_room(1 + expired.len(), RECORD_BYTES + bytes)
    {
        return Err(ErrorCode::POLICY_VIOLATION);
    }
    expired.into_iter().for_each(|id| admin.draft.put(MetadataRecord::TokenRemoved { id }));
    let (settings, id) = (&admin.config.tokens, admin.draft.topic_id().to_string());
    let hmac = delegation::hmac(settings.key.as_ref().expect("tokens are enabled"), &id);
    let lifetime_ms = Some(request.max_lifetime_ms).filter(|ms| *ms > 0).unwrap_or(i64::MAX);
    let ends_ms = now.0.saturating_add(lifetime_ms.min(settings.lifetime_ms));
    let token = Token {
        id,
        owner: Principal::user(owner.name.detached()),
        requester,
        renewers,
        issued_ms: now.0,
        expires_ms: now.0.saturating_add(settings.renewal_ms).min(ends_ms),
        ends_ms,
        credentials: Hash::ALL
            .map(|hash| admin.confidence.credential(|| delegation::credential(hash, &hmac))),
    };
    admin.draft.put(MetadataRecord::TokenSet { token: Box::new(token.clone()) });
    Ok(token)
}

fn response(
    code: ErrorCode,
    owner: &Principal,
    requester: &Principal,
) -> CreateDelegationTokenResponse {
    let timestamp = token_timestamp(code);
    CreateDelegationTokenResponse {
        error_code: code.0,
        principal_type: owner.kind.clone(),
        principal_name: owner.name.clone(),
        token_requester_principal_type: requester.kind.clone(),
        token_requester_principal_name: requester.name.clone(),
        issue_timestamp_ms: timestamp,
        expiry_timestamp_ms: timestamp,
        max_timestamp_ms: timestamp,
        ..Default::default()
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::create_delegation_token::*;

    pub fn cases() -> Vec<Case> {
        let request = CreateDelegationTokenRequest {
            owner_principal_type: Some("User".into()),
            owner_principal_name: Some("root".into()),
            ..Default::default()
        };
        vec![case(0, 3, Denial::Code(65), &request)]
    }
}
