//! DescribeDelegationToken (key 41, versions 1-3): lists delegation tokens with their HMACs
//! (KIP-48).
//!
//! 2: flexible. 3: each token's requester (KIP-373).
//!
//! A client sees the tokens that it owns, has requested or may renew, and those for which it has
//! the ACL Describe on the token or DescribeTokens on the owner. With Sordini's tagged field, one
//! with a right on the cluster also learns whether the named users have further tokens.

use super::{Stop, tokens};
use crate::acl::{CLUSTER, Kind, Operation};
use crate::auth::Principal;
use crate::auth::delegation::Token;
use crate::base::store_status::Tagged;
use crate::base::{Call, Need};
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_btree::BTreeSet;
use sordini_wire::message::describe_delegation_token::{
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse, DescribedDelegationToken,
    DescribedDelegationTokenRenewer,
};

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _call: Call,
    request: DescribeDelegationTokenRequest,
) -> Result<Served, Stop> {
    let mut response = DescribeDelegationTokenResponse::default();
    if let Err(code) = tokens::check_client(node, ctx).and_then(|()| tokens::check_enabled(node)) {
        response.error_code = code.0;
        return Ok(Served::now(response));
    }
    let named = request.owners.as_ref().map(|owners| {
        owners.iter().map(|o| (&o.principal_type, &o.principal_name)).collect::<BTreeSet<_>>()
    });
    let rights = node.rights(ctx).quiet();
    let is_shown = |token: &&Token| {
        let mut principals = [&token.owner, &token.requester].into_iter().chain(&token.renewers);
        let is_named =
            |named: &BTreeSet<_>| principals.any(|p| named.contains(&(&p.kind, &p.name)));
        let may = |operation, kind, name: &str| rights.may_for(&token.owner, operation, kind, name);
        let is_visible = || {
            token.belongs_to(&ctx.request.principal)
                || may(Operation::Describe, Kind::DelegationToken, &token.id)
                || may(Operation::DescribeTokens, Kind::User, &token.owner.to_string())
        };
        !token.has_expired(ctx.now.wall) && named.as_ref().is_none_or(is_named) && is_visible()
    };
    response.tokens = node.metadata().tokens().values().filter(is_shown).map(describe).collect();
    if let Some(named) = &named
        && <()>::from_tags(&request.unknown_tags).is_some()
        && rights.may_name(Kind::Cluster, CLUSTER)
    {
        let is_hidden = |token: &Token| {
            [&token.owner, &token.requester].iter().any(|p| named.contains(&(&p.kind, &p.name)))
                && !token.has_expired(ctx.now.wall)
                && !is_shown(&token)
        };
        response.unknown_tags = node.metadata().tokens().values().any(is_hidden).to_tags();
    }
    // An HMAC is its owner's password.
    let is_foreign = |token: &&Token| !token.belongs_to(&ctx.request.principal);
    let foreign = node.metadata().tokens().values().filter(is_shown).filter(is_foreign);
    let ids = Vec::from_iter(foreign.map(|token| token.id.as_str()));
    if !ids.is_empty() {
        let detail = format!("exported the HMACs of {}", ids.join(", "));
        ctx.request.changes.note("delegation-token", "*", detail, Need::Nothing);
    }
    Ok(Served::now(response))
}

fn describe(token: &Token) -> DescribedDelegationToken {
    let renewer = |Principal { kind, name }: &Principal| DescribedDelegationTokenRenewer {
        principal_type: kind.clone(),
        principal_name: name.clone(),
        ..Default::default()
    };
    DescribedDelegationToken {
        principal_type: token.owner.kind.clone(),
        principal_name: token.owner.name.clone(),
        token_requester_principal_type: token.requester.kind.clone(),
        token_requester_principal_name: token.requester.name.clone(),
        issue_timestamp: token.issued_ms,
        expiry_timestamp: token.expires_ms,
        max_timestamp: token.ends_ms,
        token_id: token.id.as_str().into(),
        renewers: token.renewers.iter().map(renewer).collect(),
        ..Default::default()
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;

    pub fn cases() -> Vec<Case> {
        let request = super::DescribeDelegationTokenRequest { owners: None, ..Default::default() };
        vec![case(0, 3, Denial::Nothing("root"), &request)]
    }
}
