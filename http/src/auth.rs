//! The credentials and the origin of a request.
//!
//! A browser sends its user's credentials along with requests that any web page makes, and a page
//! can reach loopback ports through DNS rebinding. So both `Origin` and `Host` are checked.

use crate::error::ApiError;
use anyhow::{Result, ensure};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, header};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sordini_client::Credentials;
use std::net::{IpAddr, SocketAddr};
use subtle::ConstantTimeEq;

/// The remedy for a missing token.
pub const TOKEN_MISSING: &str = "send the token: Authorization: Bearer ...";
/// Why a request without credentials is refused.
pub const FOREIGN_HOST: &str = "the Host must be 127.0.0.1 or localhost; other names need a token";
const FOREIGN_SITE: &str = "requests from other sites are not allowed";
const FOREIGN_ORIGIN: &str = "requests with an Origin header are not allowed";
/// The header of the console's changes. No other site can send it without a CORS preflight.
const CONSOLE_HEADER: &str = "x-sordini-console";
/// Marks the requests of the console's page, as opposed to those of programs.
pub const PAGE_HEADER: &str = "x-sordini-page";

/// Rejects a non-loopback address without a token. `harm` is what an intruder could do.
pub fn check(http: SocketAddr, token: Option<&str>, harm: &str, remedy: &str) -> Result<()> {
    ensure!(
        http.ip().is_loopback() || token.is_some(),
        "--http {http} can be reached from other machines, and anyone there could {harm}; \
         {remedy}, or listen on 127.0.0.1"
    );
    Ok(())
}

/// The status and reason with which a server that has only a token rejects a request, if any.
#[cfg(any(test, feature = "testing"))]
pub fn reject(
    headers: &HeaderMap,
    token: &Option<String>,
) -> Option<(axum::http::StatusCode, &'static str)> {
    use axum::http::StatusCode;
    if headers.contains_key(header::ORIGIN) {
        return Some((StatusCode::FORBIDDEN, FOREIGN_ORIGIN));
    }
    match token {
        Some(_) if !Presented::of(headers).is_some_and(|presented| presented.is(token)) => {
            Some((StatusCode::UNAUTHORIZED, TOKEN_MISSING))
        }
        None if !is_loopback_host(headers) => Some((StatusCode::FORBIDDEN, FOREIGN_HOST)),
        _ => None,
    }
}

/// Refuses what a page of another site may have made a browser send. `root` begins the path.
pub fn check_site(request: &Parts, root: &str) -> Result<(), ApiError> {
    let text = |name: &str| request.headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    let is_safe = [Method::GET, Method::HEAD].contains(&request.method);
    let site = text("sec-fetch-site");
    // Browsers send Sec-Fetch-Site only over TLS and to loopback. A proxy may rewrite Host.
    let is_own = |origin: &str| match site {
        Some(site) => site == "same-origin",
        None => origin.split_once("://").is_some_and(|(_, host)| Some(host) == text("host")),
    };
    let why = match text("origin") {
        Some(origin) if root != "console" || !is_own(origin) => FOREIGN_ORIGIN,
        // An image or a link has no Origin, and a poll moves its consumer.
        _ if matches!(site, Some("cross-site" | "same-site"))
            && (!is_safe || root == "consumers") =>
        {
            FOREIGN_SITE
        }
        _ if root == "console" && !is_safe && text(CONSOLE_HEADER).is_none() => {
            "a change through the console's API needs the header X-Sordini-Console"
        }
        _ => return Ok(()),
    };
    Err(ApiError::new(403, why))
}

/// Refuses even a link from another site, with which a browser sends its session's cookie.
pub fn require_own_site(headers: &HeaderMap) -> Result<(), ApiError> {
    match headers.get("sec-fetch-site").map(|site| site.as_bytes()) {
        None | Some(b"same-origin" | b"none") => Ok(()),
        Some(_) => Err(ApiError::new(403, FOREIGN_SITE)),
    }
}

/// Whether a browser will show the response as a page.
pub fn is_navigation(headers: &HeaderMap) -> bool {
    let accept = headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok());
    accept.is_some_and(|accept| accept.contains("text/html"))
}

/// The contents of an `Authorization` header.
#[derive(Clone)]
pub struct Presented {
    /// `None` for a Bearer token.
    user: Option<Vec<u8>>,
    secret: Vec<u8>,
}

impl Presented {
    /// Reads Basic or Bearer credentials.
    pub fn of(headers: &HeaderMap) -> Option<Presented> {
        let (scheme, given) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        if scheme.eq_ignore_ascii_case("bearer") {
            return Some(Presented { user: None, secret: given.trim().into() });
        }
        let pair = STANDARD.decode(given.trim()).ok();
        let pair = pair.filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
        let colon = pair.iter().position(|byte| *byte == b':')?;
        Some(Presented { user: Some(pair[..colon].into()), secret: pair[colon + 1..].into() })
    }

    /// A Bearer token.
    pub fn bearer(token: String) -> Presented {
        Presented { user: None, secret: token.into() }
    }

    /// Whether it is this token, which may be the password of any user name.
    pub fn is(&self, token: &Option<String>) -> bool {
        token.as_ref().is_some_and(|token| self.secret.ct_eq(token.as_bytes()).into())
    }

    /// As SASL credentials; `None` unless they are UTF-8.
    pub fn credentials(&self) -> Option<Credentials> {
        let text = |bytes: &Vec<u8>| String::from_utf8(bytes.clone()).ok();
        Some(match &self.user {
            Some(user) => {
                Credentials::Password { user: text(user)?, password: text(&self.secret)? }
            }
            None => Credentials::Token(text(&self.secret)?),
        })
    }

    /// Bytes that differ for different credentials.
    pub fn fingerprint(&self) -> Vec<u8> {
        let user = self.user.as_deref();
        [&[user.is_some().into()], user.unwrap_or_default(), b":", &self.secret].concat()
    }
}

/// Whether `Host` is a loopback name. Any other name may come from DNS rebinding.
pub fn is_loopback_host(headers: &HeaderMap) -> bool {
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
        reject(&headers.collect(), &token.map(String::from)).map(|(status, _)| status.as_u16())
    }

    #[test]
    fn only_the_console_itself_may_send_changes_from_a_browser() {
        let passes = |method: &str, root: &str, headers: &[(&str, &str)]| {
            let request = axum::http::Request::builder().method(method).header("host", "a:1");
            let request = headers.iter().fold(request, |all, (k, v)| all.header(*k, *v));
            check_site(&request.body(()).expect("valid").into_parts().0, root).is_ok()
        };
        let (own, marked) = (("origin", "https://a:1"), (CONSOLE_HEADER, "1"));
        let (proxied, foreign) = (("origin", "https://b"), ("sec-fetch-site", "cross-site"));
        assert!(passes("POST", "console", &[own, marked]));
        assert!(passes("POST", "console", &[proxied, marked, ("sec-fetch-site", "same-origin")]));
        assert!(passes("GET", "", &[foreign]) && passes("POST", "topics", &[]));
        assert!(!passes("POST", "console", &[own]) && !passes("POST", "topics", &[own, marked]));
        assert!(!passes("POST", "console", &[proxied, marked]));
        assert!(!passes("POST", "console", &[("origin", "null"), marked]));
        assert!(!passes("POST", "console", &[own, marked, ("sec-fetch-site", "same-site")]));
        assert!(!passes("GET", "consumers", &[foreign]));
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
