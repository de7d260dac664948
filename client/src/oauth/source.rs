//! Supplies connections with an access token, and renews it after half of its lifetime.

use super::settings::{CLIENT_ID, CLIENT_SECRET, Grant, Settings};
use super::{Refused, explain, session, shown};
use crate::client_properties::Properties;
use crate::time::now_ms;
use crate::{AuthenticationFailed, error_chain, is_disconnected, text};
use anyhow::{Context, Error, Result, anyhow, ensure};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use oauth2::basic::{BasicClient, BasicTokenResponse};
use oauth2::http::header::{AUTHORIZATION, HeaderValue};
use oauth2::url::Url;
use oauth2::{ClientId, ClientSecret, HttpRequest, HttpResponse};
use oauth2::{SyncHttpClient, TokenResponse, TokenUrl};
use serde_json::Value;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};
use std::{fmt, io};

/// The pause after a failed request to the provider.
const BACKOFF: Duration = Duration::from_secs(1);
/// The lifetime of a token that states none, ms.
const LIFETIME_MS: i64 = 60_000;
/// How long a token is still used after a broker has rejected it, ms.
const REJECTED_MS: i64 = 5000;

/// An access token. Its times are the wall clock's, which also runs while a machine is suspended.
#[derive(Clone)]
pub(super) struct Token {
    pub text: String,
    pub renew_ms: i64,
    pub expires_ms: i64,
}

impl Token {
    /// From the response to a request that was sent at `asked_ms`.
    pub fn of(response: &BasicTokenResponse, asked_ms: i64) -> Result<Token> {
        let text = checked(response.access_token().secret())?;
        let claimed = || {
            let claims = URL_SAFE_NO_PAD.decode(text.split('.').nth(1)?).ok()?;
            let expiry = serde_json::from_slice::<Value>(&claims).ok()?["exp"].as_f64()?;
            Some((expiry * 1000.0 - asked_ms as f64) as i64)
        };
        // `exp` has whole seconds, so it can be up to one earlier.
        let stated = response.expires_in().map(|left| (left.as_secs_f64() * 1000.0) as i64 - 1000);
        let left_ms = stated.or_else(claimed).unwrap_or(LIFETIME_MS);
        let [renew_ms, expires_ms] = [left_ms / 2, left_ms].map(|ms| asked_ms.saturating_add(ms));
        Ok(Token { text, renew_ms, expires_ms })
    }

    /// Keeps it in use after a failed renewal; false if it has expired. A silent provider blocks
    /// each attempt, so there are few.
    pub fn postpone(&mut self, now_ms: i64) -> bool {
        self.renew_ms = now_ms.midpoint(self.expires_ms);
        now_ms < self.expires_ms
    }
}

fn checked(token: &str) -> Result<String> {
    let is_valid = !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
    ensure!(is_valid, "expected one token of printable ASCII characters");
    Ok(token.to_owned())
}

/// The context of an error for which no broker is to blame.
#[derive(Debug)]
pub(crate) struct NoToken(String);

impl fmt::Display for NoToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot obtain an OAuth token from {}", self.0)
    }
}

#[derive(Default)]
struct Cache {
    token: Option<Token>,
    failure: Option<(Instant, Error)>,
}

impl Cache {
    fn get(&mut self, fetch: impl FnOnce() -> Result<Token>) -> Result<String> {
        if let Some(token) = self.token.as_ref().filter(|token| now_ms() < token.renew_ms) {
            return Ok(token.text.clone());
        }
        let failure = match self.failure.take().filter(|(at, _)| at.elapsed() < BACKOFF) {
            Some(recent) => recent,
            None => match fetch() {
                Ok(token) => return Ok(self.token.insert(token).text.clone()),
                Err(error) => (Instant::now(), error),
            },
        };
        let (_, error) = &*self.failure.insert(failure);
        if let Some(token) = &mut self.token
            && token.postpone(now_ms())
        {
            return Ok(token.text.clone());
        }
        let why = error_chain(error);
        Err(match () {
            () if error.is::<Refused>() => AuthenticationFailed(why).into(),
            () if is_disconnected(error) => io::Error::other(why).into(),
            () => anyhow!(why),
        })
    }
}

/// The tokens of one set of client properties.
pub(crate) struct TokenSource {
    settings: Settings,
    grant: Grant,
    /// See [`Settings::extensions`].
    pub extensions: String,
    cache: Mutex<Cache>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl TokenSource {
    /// Equal settings share a source, so that all connections of a mirror need one token.
    pub fn shared(given: &Properties) -> Result<Arc<TokenSource>> {
        static ALL: Mutex<Vec<Weak<TokenSource>>> = Mutex::new(Vec::new());
        let settings = Settings::read(given)?;
        let (grant, extensions) = (settings.grant()?, settings.extensions()?);
        let mut all = lock(&ALL);
        all.retain(|source| source.strong_count() > 0);
        if let Some(same) = all.iter().filter_map(Weak::upgrade).find(|s| s.settings == settings) {
            return Ok(same);
        }
        let source = Arc::new(TokenSource { settings, grant, extensions, cache: Mutex::default() });
        all.push(Arc::downgrade(&source));
        Ok(source)
    }

    /// A token that has not expired. While the provider fails, that is the previous one.
    pub fn token(&self) -> Result<String> {
        let mut cache = lock(&self.cache);
        let (token, from) = match &self.grant {
            Grant::ClientCredentials(url) => (cache.get(|| self.request(url)), shown(url)),
            Grant::File(path) => (read(path), path.display().to_string()),
            Grant::Session(path) => {
                (cache.get(|| session::token(path, &self.settings)), "the saved login".into())
            }
        };
        token.context(NoToken(from))
    }

    /// A broker has rejected the token, perhaps because its key was withdrawn.
    pub fn note_rejection(&self) {
        if let Some(token) = &mut lock(&self.cache).token {
            token.renew_ms = token.renew_ms.min(now_ms() + REJECTED_MS);
        }
    }

    fn request(&self, url: &Url) -> Result<Token> {
        let settings = &self.settings;
        let (id, secret) = (settings.require(CLIENT_ID)?, settings.require(CLIENT_SECRET)?);
        let client = BasicClient::new(ClientId::new(id.into()))
            .set_client_secret(ClientSecret::new(secret.into()))
            .set_token_uri(TokenUrl::from_url(url.clone()));
        let unencoded = format!("Basic {}", STANDARD.encode(format!("{id}:{secret}")));
        let unencoded = HeaderValue::try_from(unencoded)?;
        let http = |mut request: HttpRequest| -> io::Result<HttpResponse> {
            if !settings.encodes_header() {
                request.headers_mut().insert(AUTHORIZATION, unencoded.clone());
            }
            Ok(settings.http.call(request)?.map(standardize))
        };
        let asked_ms = now_ms();
        let request = client.exchange_client_credentials().add_scopes(settings.scope());
        Token::of(&request.request(&http).map_err(explain)?, asked_ms)
    }
}

/// Kafka's clients read only `access_token`, so providers get by with other members amiss.
fn standardize(body: Vec<u8>) -> Vec<u8> {
    let said: Value = serde_json::from_slice(&body).unwrap_or_default();
    let Some(token) = said["access_token"].as_str() else { return body };
    let left = said["expires_in"].as_u64();
    let said =
        serde_json::json!({"access_token": token, "token_type": "bearer", "expires_in": left});
    said.to_string().into_bytes()
}

fn read(path: &Path) -> Result<String> {
    checked(text::read(path).map_err(not_retriable)?.trim())
}

/// A file's `io::Error` would pass for a network failure.
pub(super) fn not_retriable(error: Error) -> Error {
    anyhow!(error_chain(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_bridges_an_outage_until_it_expires() {
        let outage = || -> Result<Token> { Err(io::Error::other("down").into()) };
        let cache = |expires_ms: i64| Cache {
            token: Some(Token { text: "old".into(), renew_ms: 0, expires_ms }),
            failure: None,
        };
        let mut valid = cache(i64::MAX);
        assert_eq!(valid.get(outage).unwrap(), "old");
        assert_eq!(valid.get(|| unreachable!("the renewal was postponed")).unwrap(), "old");
        assert!(is_disconnected(&cache(0).get(outage).unwrap_err()));
        let refused = cache(0).get(|| Err(Refused("invalid_client".into()).into())).unwrap_err();
        assert!(refused.is::<AuthenticationFailed>() && !is_disconnected(&refused));
    }
}
