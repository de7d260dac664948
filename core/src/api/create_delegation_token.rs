//! CreateDelegationToken (key 38, versions 1-3): issues a delegation token (KIP-48).
//!
//! 2: flexible. 3: another owner (KIP-373). Tokens are not supported, so every request is rejected,
//! in the order of a Kafka without a secret key: an unauthenticated connection, an owner for whom
//! the client may not create tokens, a renewer who is no user, and DELEGATION_TOKEN_AUTH_DISABLED.

use super::Stop;
use super::refusal::{token_error, token_timestamp};
use crate::acl::{Kind, Operation};
use crate::auth::Principal;
use crate::base::Call;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::create_delegation_token::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse,
};

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _call: Call,
    request: CreateDelegationTokenRequest,
) -> Result<Served, Stop> {
    let requester = &ctx.request.principal;
    let owner = match request.owner_principal_name.filter(|name| !name.is_empty()) {
        None => Some(requester.clone()),
        Some(name) => request.owner_principal_type.map(|kind| Principal { kind, name }),
    };
    let Some(owner) = owner else {
        // A name without a type: Kafka fails before its first check.
        let anonymous = Principal::default();
        return Ok(rejected(ErrorCode::UNKNOWN_SERVER_ERROR, &anonymous, &anonymous));
    };
    let may_create =
        || node.rights(ctx).may(Operation::CreateTokens, Kind::User, &owner.to_string());
    let code = match token_error(node, ctx) {
        code @ ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED => code,
        _ if owner != *requester && !may_create() => {
            ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED
        }
        _ if request.renewers.iter().any(|renewer| renewer.principal_type != Principal::USER) => {
            ErrorCode::INVALID_PRINCIPAL_TYPE
        }
        code => code,
    };
    Ok(rejected(code, &owner, requester))
}

fn rejected(code: ErrorCode, owner: &Principal, requester: &Principal) -> Served {
    let timestamp = token_timestamp(code);
    Served::now(CreateDelegationTokenResponse {
        error_code: code.0,
        principal_type: owner.kind.clone(),
        principal_name: owner.name.clone(),
        token_requester_principal_type: requester.kind.clone(),
        token_requester_principal_name: requester.name.clone(),
        issue_timestamp_ms: timestamp,
        expiry_timestamp_ms: timestamp,
        max_timestamp_ms: timestamp,
        ..Default::default()
    })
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
