//! OAuth 2.0 for clients: an identity provider's endpoints, and access tokens from them.
//!
//! Everything here blocks. No error quotes a token, a secret or the body of a response.

mod http;
mod session;
pub(crate) mod settings;
pub(crate) mod source;
mod tls;

pub use http::{Http, proxy_for};
pub use oauth2;
pub use session::{DeviceLogin, log_out};
pub use settings::{CLIENT_ID, ISSUER, SCOPE, SESSION, TOKEN_ENDPOINT};
pub use tls::TlsConnector;

use anyhow::{Context, Error, Result, anyhow, ensure};
use oauth2::url::Url;
use oauth2::{AuthUrl, DeviceAuthorizationUrl, RevocationUrl, TokenUrl};
use oauth2::{ErrorResponse, RequestTokenError, SyncHttpClient};
use serde_json::Value;
use std::{fmt, io};

/// How much of a provider's error message is shown.
const MESSAGE_CHARS_MAX: usize = 300;

/// The endpoints of an OpenID provider.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Provider {
    /// Issues tokens.
    pub token_endpoint: TokenUrl,
    /// Signs a browser in.
    pub authorization_endpoint: Option<AuthUrl>,
    /// Starts the device flow (RFC 8628).
    pub device_authorization_endpoint: Option<DeviceAuthorizationUrl>,
    /// Revokes tokens (RFC 7009).
    pub revocation_endpoint: Option<RevocationUrl>,
    /// Signs a browser out.
    pub end_session_endpoint: Option<Url>,
}

impl Provider {
    /// Fetches the discovery document, which must name the same issuer.
    pub fn discover(http: &Http, issuer: &str) -> Result<Provider> {
        let issuer = issuer.trim_end_matches('/');
        let url = web_url(&format!("{issuer}/.well-known/openid-configuration"));
        let url = url.context("invalid issuer")?;
        let fetch = || {
            let response = http.call(oauth2::http::Request::get(url.as_str()).body(Vec::new())?)?;
            let status = response.status();
            ensure!(status.is_success(), "got status {status}; is that the issuer's URL?");
            Provider::read(response.body(), issuer)
        };
        fetch().with_context(|| format!("cannot use {}", shown(&url)))
    }

    fn read(document: &[u8], issuer: &str) -> Result<Provider> {
        let document: Value = serde_json::from_slice(document).ok().context("it is not JSON")?;
        let named = document["issuer"].as_str().unwrap_or_default();
        ensure!(named.trim_end_matches('/') == issuer, "it names the issuer {:?}", brief(named));
        let has_tls = web_url(issuer)?.scheme() == "https";
        let url = |name: &'static str| -> Result<Option<Url>> {
            let Some(text) = document[name].as_str() else { return Ok(None) };
            let url = web_url(text).context(name)?;
            ensure!(!has_tls || url.scheme() == "https", "its {name} has no TLS");
            Ok(Some(url))
        };
        let token_endpoint = url("token_endpoint")?.context("it has no token_endpoint")?;
        Ok(Provider {
            token_endpoint: TokenUrl::from_url(token_endpoint),
            authorization_endpoint: url("authorization_endpoint")?.map(AuthUrl::from_url),
            device_authorization_endpoint: url("device_authorization_endpoint")?
                .map(DeviceAuthorizationUrl::from_url),
            revocation_endpoint: url("revocation_endpoint")?.map(RevocationUrl::from_url),
            end_session_endpoint: url("end_session_endpoint")?,
        })
    }
}

/// The cause of an error if the provider has rejected a request, so that a retry cannot help.
#[derive(Debug)]
pub struct Refused(String);

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the identity provider refuses: {}", self.0)
    }
}

impl std::error::Error for Refused {}

/// Converts the error of a grant. An outage satisfies [`is_disconnected`](crate::is_disconnected).
pub fn explain<T: ErrorResponse + 'static>(error: RequestTokenError<io::Error, T>) -> Error {
    match error {
        RequestTokenError::ServerResponse(said) => Refused(brief(&said.to_string())).into(),
        RequestTokenError::Request(error) if error.kind() == io::ErrorKind::InvalidData => {
            anyhow!("{error}")
        }
        RequestTokenError::Request(error) => error.into(),
        RequestTokenError::Parse(..) => anyhow!("the response is not OAuth's JSON; check the URL"),
        RequestTokenError::Other(why) => anyhow!("{}; check the URL", brief(&why)),
    }
}

fn brief(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(MESSAGE_CHARS_MAX).collect()
}

fn web_url(text: &str) -> Result<Url> {
    let url = Url::parse(text).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
    url.context("expected an https:// or http:// URL")
}

/// Leaves out user, password and query.
pub(crate) fn shown(url: &Url) -> String {
    url.origin().ascii_serialization() + url.path()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_discovery_document_keeps_its_issuer_and_tls() {
        let read = |issuer: &str, endpoint: &str| {
            let document = serde_json::json!({"issuer": issuer, "token_endpoint": endpoint});
            Provider::read(document.to_string().as_bytes(), "https://id.invalid").is_ok()
        };
        assert!(read("https://id.invalid/", "https://tokens.invalid/"));
        assert!(!read("https://other.invalid", "https://tokens.invalid/"));
        assert!(!read("https://id.invalid", "http://tokens.invalid/"));
        assert!(!read("https://id.invalid", "file:///token"));
    }
}
