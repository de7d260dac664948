//! The delegation tokens of a deleted user, which outlast its password.

use crate::output::{count, print, story, visible};
use anyhow::{Result, ensure};
use sordini_client::time::rfc3339;
use sordini_client::{Cluster, ErrorCode, check_code};
use sordini_core::base::store_status::Tagged;
use sordini_wire::message::describe_delegation_token::{
    DescribeDelegationTokenOwner, DescribeDelegationTokenRequest, DescribedDelegationToken,
};
use sordini_wire::message::expire_delegation_token::ExpireDelegationTokenRequest;

const HIDDEN: &str = "can still log in with delegation tokens that ACLs hide; a super user must \
                      repeat the command with --revoke-tokens";

/// The unexpired tokens that a user owns or has requested.
pub struct Live {
    tokens: Vec<DescribedDelegationToken>,
    /// Whether ACLs hide others. Kafka and releases before 0.6.0 do not tell.
    has_hidden: Option<bool>,
}

impl Live {
    pub fn is_empty(&self) -> bool {
        self.tokens.is_empty() && self.has_hidden != Some(true)
    }
}

/// Asks the controller, since another node may lack the latest tokens, or the key.
pub fn live(cluster: &mut Cluster, user: &str) -> Result<Live> {
    let owner = DescribeDelegationTokenOwner {
        principal_type: "User".into(),
        principal_name: user.into(),
        ..Default::default()
    };
    let request =
        DescribeDelegationTokenRequest { owners: Some(vec![owner]), unknown_tags: ().to_tags() };
    let mut response = cluster.call_controller(&request)?;
    let none = [ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED, ErrorCode::UNSUPPORTED_VERSION];
    if !none.contains(&ErrorCode(response.error_code)) {
        check_code(response.error_code, None, || "list delegation tokens".into())?;
    }
    // The response also has those that the user may renew.
    response.tokens.retain(|token| {
        *token.principal_name == *user || *token.token_requester_principal_name == *user
    });
    Ok(Live { tokens: response.tokens, has_hidden: bool::from_tags(&response.unknown_tags) })
}

/// Lists the users' tokens on standard error.
pub fn warn(cluster: &mut Cluster, users: &[String]) {
    for user in users {
        let tokens = match live(cluster, user) {
            Ok(live) if live.is_empty() => continue,
            Ok(Live { has_hidden: Some(true), .. }) => {
                eprintln!("warning: {} {HIDDEN}", visible(user));
                continue;
            }
            Ok(live) => live.tokens,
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
    let Live { tokens, has_hidden } = live(cluster, user)?;
    if has_hidden.is_none() {
        crate::output::warn(&format!(
            "this covers only the tokens of {user} that you may describe"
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
        // A failed write must not spare the other tokens.
        let _ = print(&format!("revoked the token {id} of {}\n", visible(user)));
    }
    ensure!(has_hidden != Some(true), "{user} {HIDDEN}");
    Ok(())
}
