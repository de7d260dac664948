//! The console's cookies.

use axum::http::{HeaderMap, HeaderName, header};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// The purpose of a cookie.
#[derive(Clone, Copy, Debug)]
pub enum Cookie {
    /// The ID of a session. It lasts until the browser is closed.
    Session,
    /// The `state` and PKCE verifier of a pending sign-in, which so costs the node no memory.
    Flow,
    /// Why a sign-in failed. In a URL, anybody could choose the text that the page shows.
    Error,
}

/// The cookies of one request.
pub struct Jar<'a> {
    /// The request's headers.
    pub headers: &'a HeaderMap,
    /// Tells servers apart, since browsers share cookies between the ports of a host.
    pub instance: &'a str,
    /// Whether the browser uses HTTPS.
    pub is_secure: bool,
}

impl Jar<'_> {
    fn name(&self, cookie: Cookie) -> String {
        // Browsers accept this prefix only from the host itself, not from a sibling domain.
        let prefix = if self.is_secure { "__Host-" } else { "" };
        format!("{prefix}Sordini{cookie:?}-{}", self.instance)
    }

    /// The value that the browser has sent.
    pub fn get(&self, cookie: Cookie) -> Option<String> {
        let name = self.name(cookie) + "=";
        // Other applications' cookies need not be ASCII.
        let lines = self.headers.get_all(header::COOKIE).iter();
        let mut pairs = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
        let value = pairs.find_map(|pair| pair.trim_ascii().strip_prefix(name.as_bytes()))?;
        let value = percent_decode_str(std::str::from_utf8(value).ok()?).decode_utf8().ok()?;
        Some(value.into_owned())
    }

    /// The header that sets a cookie, or deletes it if the value is empty.
    pub fn set(&self, cookie: Cookie, value: &str) -> (HeaderName, String) {
        let age = match cookie {
            _ if value.is_empty() => "; Max-Age=0",
            Cookie::Session => "",
            Cookie::Flow | Cookie::Error => "; Max-Age=900",
        };
        let secure = if self.is_secure { "; Secure" } else { "" };
        let pair = format!("{}={}", self.name(cookie), utf8_percent_encode(value, ESCAPED));
        (header::SET_COOKIE, format!("{pair}; Path=/; HttpOnly; SameSite=Lax{secure}{age}"))
    }
}
