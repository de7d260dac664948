//! SaslAuthenticate (key 36, versions 0-2): a client says or proves who it is.
//!
//! 1: how long the proof holds (KIP-368). 2: flexible.
//!
//! Whoever is not known is told SASL_AUTHENTICATION_FAILED after
//! `connection.failed.authentication.delay.ms`, whatever was wrong. Where nobody is asked, or who
//! has answered already, it is ILLEGAL_SASL_STATE.

use super::Stop;
use crate::auth::accounts::Verdict;
use crate::auth::token::is_about_token;
use crate::base::Call;
use crate::node::{Node, TurnContext};
use crate::response::Response;
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};

/// The API key.
pub const KEY: i16 = 36;

/// Serves a request where there is nothing to prove.
pub fn handle(
    _node: &mut Node,
    _ctx: &mut TurnContext<'_>,
    _call: Call,
    _request: SaslAuthenticateRequest,
) -> Result<Served, Stop> {
    let why = "SaslAuthenticate request received after successful authentication";
    Ok(Served::now(SaslAuthenticateResponse {
        error_code: ErrorCode::ILLEGAL_SASL_STATE.0,
        error_message: Some(why.into()),
        ..Default::default()
    }))
}

/// What a client is told; a proof holds for so many milliseconds, 0 is for ever.
pub fn answer(verdict: &Verdict, lifetime_ms: u64) -> Response {
    let answer = match verdict {
        Verdict::More(word) | Verdict::UnknownKey(word) => {
            SaslAuthenticateResponse { auth_bytes: word.0.clone(), ..Default::default() }
        }
        Verdict::Known { word, .. } => SaslAuthenticateResponse {
            auth_bytes: word.0.clone(),
            session_lifetime_ms: lifetime_ms as i64,
            ..Default::default()
        },
        Verdict::Member { .. } => SaslAuthenticateResponse {
            session_lifetime_ms: lifetime_ms as i64,
            ..Default::default()
        },
        Verdict::Unknown(why) if is_about_token(why) => SaslAuthenticateResponse {
            error_code: ErrorCode::SASL_AUTHENTICATION_FAILED.0,
            error_message: Some(format!("Authentication failed: {why}").into()),
            ..Default::default()
        },
        Verdict::Unknown(_) => SaslAuthenticateResponse {
            error_code: ErrorCode::SASL_AUTHENTICATION_FAILED.0,
            error_message: Some("Authentication failed: Invalid username or password".into()),
            ..Default::default()
        },
    };
    answer.into()
}
