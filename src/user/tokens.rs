//! The delegation tokens of a deleted user, which outlast its password.

use crate::output::{count, print, story, visible};
use anyhow::Result;
use sordini_client::time::rfc3339;
use sordini_client::{Cluster, ErrorCode, check_code};
use sordini_wire::message::describe_delegation_token::{
    DescribeDelegationTokenOwner, DescribeDelegationTokenRequest, DescribedDelegationToken,
};
use sordini_wire::message::expire_delegation_token::ExpireDelegationTokenRequest;

/// The unexpired tokens that a user owns or has requested.
pub fn live(cluster: &mut Cluster, user: &str) -> Result<Vec<DescribedDelegationToken>> {
    let owner = DescribeDelegationTokenOwner {
        principal_type: "User".into(),
        principal_name: user.into(),
        ..Default::default()
    };
    let request =
        DescribeDelegationTokenRequest { owners: Some(vec![owner]), ..Default::default() };
    let mut response = cluster.call(&request)?;
    let none = [ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED, ErrorCode::UNSUPPORTED_VERSION];
    if !none.contains(&ErrorCode(response.error_code)) {
        check_code(response.error_code, None, || "list delegation tokens".into())?;
    }
    // The response also has those that the user may renew.
    response.tokens.retain(|token| {
        *token.principal_name == *user || *token.token_requester_principal_name == *user
    });
    Ok(response.tokens)
}

/// Lists the users' tokens on standard error.
pub fn warn(cluster: &mut Cluster, users: &[String]) {
    for user in users {
        let tokens = match live(cluster, user) {
            Ok(tokens) if tokens.is_empty() => continue,
            Ok(tokens) => tokens,
            Err(error) => {
                return eprintln!("warning: any delegation tokens stay valid: {}", story(&error));
            }
        };
        eprintln!(
            "warning: {} can still log in with {}; to revoke them, repeat the command with \
             --revoke-tokens",
            visible(user),
            count(tokens.len() as u64, "delegation token")
        );
        for token in tokens {
            eprintln!(
                "  {} acts as {}, expires at {}, and can be renewed until {}",
                visible(&token.token_id),
                visible(&token.principal_name),
                rfc3339(token.expiry_timestamp),
                rfc3339(token.max_timestamp)
            );
        }
    }
}

/// Revokes a user's tokens.
pub fn revoke(cluster: &mut Cluster, user: &str) -> Result<()> {
    let tokens = live(cluster, user)?;
    if tokens.is_empty() {
        crate::output::warn(&format!(
            "no token was revoked: {user} has none, or you lack DescribeTokens on that user"
        ));
    }
    for token in tokens {
        let (id, hmac) = (visible(&token.token_id), token.hmac);
        let request =
            ExpireDelegationTokenRequest { hmac, expiry_time_period_ms: -1, ..Default::default() };
        let code = cluster.call(&request)?.error_code;
        if code == ErrorCode::DELEGATION_TOKEN_NOT_FOUND.0 {
            eprintln!(
                "warning: the token {id} was not revoked: it is gone, or was issued under another \
                 delegation.token.secret.key and works only on nodes with that key"
            );
            continue;
        }
        check_code(code, None, || format!("revoke the token {id}"))?;
        print(&format!("revoked the token {id} of {}\n", visible(user)))?;
    }
    Ok(())
}
