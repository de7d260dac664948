//! Access control: programs and the operator's browser are allowed, other web pages are not.
//!
//! Without a token, the server must listen on loopback and accepts only loopback host names. A
//! program sends the token as `Authorization: Bearer TOKEN`, and a browser as the password of any
//! user.

use anyhow::{Result, ensure};
use axum::http::{HeaderMap, StatusCode, header};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::net::{IpAddr, SocketAddr};

/// Rejects a non-loopback address without a token. `harm` is what an intruder could do.
pub fn check(http: SocketAddr, token: Option<&str>, harm: &str, remedy: &str) -> Result<()> {
    ensure!(
        http.ip().is_loopback() || token.is_some(),
        "--http {http} can be reached from other machines, and anyone there could {harm}; \
         {remedy}, or listen on 127.0.0.1"
    );
    Ok(())
}

/// The status and reason with which to reject a request, if any.
pub fn reject(headers: &HeaderMap, token: Option<&str>) -> Option<(StatusCode, &'static str)> {
    if headers.contains_key(header::ORIGIN) {
        return Some((StatusCode::FORBIDDEN, "requests with an Origin header are not allowed"));
    }
    match token {
        Some(token) if !has_token(headers, token) => {
            Some((StatusCode::UNAUTHORIZED, "send the token: Authorization: Bearer ..."))
        }
        None if !is_loopback_host(headers) => Some((
            StatusCode::FORBIDDEN,
            "the Host must be 127.0.0.1 or localhost; other names need a token",
        )),
        _ => None,
    }
}

fn has_token(headers: &HeaderMap, token: &str) -> bool {
    let given = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let Some((scheme, given)) = given.and_then(|given| given.split_once(' ')) else { return false };
    if scheme.eq_ignore_ascii_case("bearer") {
        return constant_time_eq(given.trim().as_bytes(), token.as_bytes());
    }
    let user = STANDARD.decode(given.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"));
    let password = user.as_deref().and_then(|user| user.splitn(2, |byte| *byte == b':').nth(1));
    password.is_some_and(|password| constant_time_eq(password, token.as_bytes()))
}

/// Compares in constant time.
fn constant_time_eq(given: &[u8], wanted: &[u8]) -> bool {
    let differ = given.iter().zip(wanted).fold(0, |all, (a, b)| all | (a ^ b));
    given.len() == wanted.len() && differ == 0
}

/// Whether `Host` is a loopback name. Any other name may come from DNS rebinding.
fn is_loopback_host(headers: &HeaderMap) -> bool {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next(),
        None => host.split(':').next(),
    };
    let name = name.unwrap_or_default();
    name == "localhost" || name.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(token: Option<&str>, headers: &[(&str, &str)]) -> Option<u16> {
        let headers = headers.iter().map(|(name, value)| {
            let name: header::HeaderName = name.parse().expect("a name");
            (name, value.parse().expect("a value"))
        });
        reject(&headers.collect(), token).map(|(status, _)| status.as_u16())
    }

    #[test]
    fn only_the_machine_itself_and_who_knows_the_token_may_ask() {
        for ours in ["localhost", "localhost:9080", "127.0.0.1:9080", "[::1]:9080"] {
            assert_eq!(refused(None, &[("host", ours)]), None, "{ours}");
        }
        for foreign in ["rebound.example", "10.0.0.1:9080", "", "localhost.example"] {
            assert_eq!(refused(None, &[("host", foreign)]), Some(403), "{foreign}");
        }
        let origin = ("origin", "http://127.0.0.1:9080");
        assert_eq!(refused(None, &[("host", "localhost"), origin]), Some(403));
        // dTpzZWNyZXQ= is u:secret.
        for good in ["Bearer secret", "bearer secret", "Basic dTpzZWNyZXQ="] {
            assert_eq!(refused(Some("secret"), &[("authorization", good)]), None, "{good}");
        }
        for bad in ["Bearer secre", "Bearer", "secret", "Basic secret", "Basic c2VjcmV0", ""] {
            assert_eq!(refused(Some("secret"), &[("authorization", bad)]), Some(401), "{bad}");
        }
        assert_eq!(refused(Some("secret"), &[("host", "localhost")]), Some(401));
    }
}
