//! SaslHandshake (key 17, versions 0-1): by which mechanism a client will say who it is.
//!
//! 1: what follows comes in SaslAuthenticate (KIP-152); before, in frames without a header.
//!
//! An unknown mechanism is UNSUPPORTED_SASL_MECHANISM, with those that are known, and ends the
//! connection. Where nobody is asked who he is, it is ILLEGAL_SASL_STATE.

use super::Stop;
use crate::auth::mechanism::Mechanism;
use crate::base::Call;
use crate::node::{Node, TurnContext};
use crate::response::Response;
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use sordini_wire::primitive::Str;

/// The API key.
pub const KEY: i16 = 17;

/// Serves a request where nobody is asked who he is.
pub fn handle(
    _node: &mut Node,
    _ctx: &mut TurnContext<'_>,
    _call: Call,
    _request: SaslHandshakeRequest,
) -> Result<Served, Stop> {
    let error_code = ErrorCode::ILLEGAL_SASL_STATE.0;
    Ok(Served::now(SaslHandshakeResponse { error_code, ..Default::default() }))
}

/// What a client is told that has chosen one of these mechanisms, or another one.
pub fn answer(enabled: &[Mechanism], chosen: Option<Mechanism>) -> Response {
    let code = match chosen {
        Some(_) => ErrorCode::NONE,
        None => ErrorCode::UNSUPPORTED_SASL_MECHANISM,
    };
    let mechanisms = enabled.iter().map(|mechanism| Str::of(mechanism.name())).collect();
    SaslHandshakeResponse { error_code: code.0, mechanisms, ..Default::default() }.into()
}
