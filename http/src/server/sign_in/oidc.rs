//! The authorization code flow (RFC 6749) with PKCE (RFC 7636). Calls to the provider block.
//!
//! The ID token is not used: the brokers verify the access token, as they do a Kafka client's.

use anyhow::{Context, Result, ensure};
use sordini_broker::Monitor;
use sordini_broker::config::OidcSettings;
use sordini_client::oauth::oauth2::basic::{BasicClient, BasicTokenResponse};
use sordini_client::oauth::oauth2::{
    AuthorizationCode, ClientId, ClientSecret, CsrfToken, EndpointNotSet, EndpointSet,
    PkceCodeChallenge, PkceCodeVerifier, RedirectUrl, RefreshToken, Scope, TokenResponse,
};
use sordini_client::oauth::{Http, Provider, explain};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use subtle::ConstantTimeEq;

/// How long the provider's discovery document is cached.
const DISCOVERY_AGE_MAX: Duration = Duration::from_secs(300);
/// The most that a session stores of its tokens.
const TOKENS_BYTES_MAX: usize = 64 << 10;

type Client = BasicClient<EndpointSet, EndpointNotSet, EndpointNotSet, EndpointNotSet, EndpointSet>;

/// The console as a client of a provider.
pub struct Oidc {
    settings: OidcSettings,
    monitor: Monitor,
    redirect: RedirectUrl,
    http: Http,
    discovered: Mutex<Option<(Instant, Provider)>>,
}

/// An authorization code whose `state` has matched the browser's cookie.
pub struct Grant(AuthorizationCode, PkceCodeVerifier);

/// A response of the token endpoint.
pub struct Tokens {
    /// The JWT for the brokers.
    pub access: String,
    /// The token that obtains the next one.
    pub refresh: Option<RefreshToken>,
    /// The access token's lifetime, if the provider tells it.
    pub lifetime: Option<Duration>,
}

impl Oidc {
    /// Does not contact the provider, so that its outage cannot keep a node from starting.
    pub fn new(settings: OidcSettings, monitor: Monitor) -> Result<Oidc> {
        if !settings.issuer.starts_with("https:") {
            tracing::warn!("http.oidc.issuer lacks https, so tokens travel in clear text");
        }
        let redirect = RedirectUrl::new(settings.redirect_url.clone());
        let redirect = redirect.context("invalid http.oidc.redirect.url")?;
        let http = Http::new(settings.trust.clone());
        Ok(Oidc { settings, monitor, redirect, http, discovered: Mutex::default() })
    }

    /// Where a sign-in begins: on the redirect URL's host, which must get the cookie back.
    pub fn start_url(&self) -> Option<String> {
        self.redirect.url().join("oidc-start").ok().map(String::from)
    }

    /// Whether browsers reach the console over HTTPS.
    pub fn is_secure(&self) -> bool {
        self.redirect.url().scheme() == "https"
    }

    /// The URL of the provider's login, and the cookie that [`Oidc::accept`] needs. With
    /// `must_ask`, a session at the provider does not suffice.
    pub fn begin(&self, must_ask: bool) -> Result<(String, String)> {
        let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
        let (client, scopes) = (self.client()?, self.settings.scopes.iter().cloned());
        let request = client.authorize_url(CsrfToken::new_random).set_pkce_challenge(challenge);
        let request = request.add_scopes(scopes.map(Scope::new));
        let request = if must_ask { request.add_extra_param("prompt", "login") } else { request };
        let (url, state) = request.url();
        Ok((url.into(), format!("{}.{}", state.secret(), verifier.secret())))
    }

    /// Checks the query of the provider's redirect.
    pub fn accept(&self, query: &BTreeMap<String, String>, cookie: Option<&str>) -> Result<Grant> {
        let given = |name: &str| query.get(name).map_or("", String::as_str);
        let (state, verifier) = cookie.and_then(|cookie| cookie.split_once('.')).context(
            "this sign-in has expired, or did not begin in this browser and on this node; try \
             again. A load balancer needs session affinity",
        )?;
        ensure!(
            !state.is_empty() && bool::from(state.as_bytes().ct_eq(given("state").as_bytes())),
            "the state does not match this browser's latest sign-in; try again"
        );
        // RFC 9207.
        let issuers = ["", self.settings.issuer.trim_end_matches('/')];
        ensure!(
            issuers.contains(&given("iss").trim_end_matches('/')),
            "the response comes from another issuer than http.oidc.issuer"
        );
        ensure!(
            !given("code").is_empty(),
            "the identity provider has refused the sign-in: {} ({})",
            given("error_description"),
            given("error")
        );
        let code = AuthorizationCode::new(given("code").to_owned());
        Ok(Grant(code, PkceCodeVerifier::new(verifier.to_owned())))
    }

    /// Exchanges a code for tokens.
    pub fn redeem(&self, Grant(code, verifier): Grant) -> Result<Tokens> {
        let client = self.client()?;
        let response = client.exchange_code(code).set_pkce_verifier(verifier).request(&self.http);
        tokens(&response.map_err(explain)?)
    }

    /// Obtains the next tokens. A provider that sends no refresh token keeps the old one valid.
    pub fn refresh(&self, token: RefreshToken) -> Result<Tokens> {
        let response = self.client()?.exchange_refresh_token(&token).request(&self.http);
        let mut next = tokens(&response.map_err(explain)?)?;
        next.refresh.get_or_insert(token);
        Ok(next)
    }

    fn client(&self) -> Result<Client> {
        let cache = || self.discovered.lock().unwrap_or_else(PoisonError::into_inner);
        let cached = cache().clone().filter(|(since, _)| since.elapsed() < DISCOVERY_AGE_MAX);
        let provider = match cached {
            Some((_, provider)) => provider,
            None => {
                let provider = Provider::discover(&self.http, &self.settings.issuer)?;
                *cache() = Some((Instant::now(), provider.clone()));
                provider
            }
        };
        let login = provider.authorization_endpoint;
        let client = BasicClient::new(ClientId::new(self.settings.client_id.clone()))
            .set_auth_uri(login.context("http.oidc.issuer has no authorization endpoint")?)
            .set_token_uri(provider.token_endpoint)
            .set_redirect_uri(self.redirect.clone());
        let initial = self.settings.client_secret.as_deref();
        Ok(match self.monitor.http_secret(OidcSettings::CLIENT_SECRET, initial) {
            Some(secret) => client.set_client_secret(ClientSecret::new(secret)),
            None => client,
        })
    }
}

fn tokens(response: &BasicTokenResponse) -> Result<Tokens> {
    let (access, refresh) = (response.access_token().secret(), response.refresh_token());
    ensure!(
        access.split('.').count() == 3,
        "the identity provider has issued an opaque access token, which the brokers cannot \
         verify; have it issue JWTs, for example through a scope in http.oidc.scope"
    );
    ensure!(
        access.len() + refresh.map_or(0, |token| token.secret().len()) <= TOKENS_BYTES_MAX,
        "the identity provider's tokens exceed {TOKENS_BYTES_MAX} bytes; have it send fewer claims"
    );
    Ok(Tokens {
        access: access.clone(),
        refresh: refresh.cloned(),
        lifetime: response.expires_in(),
    })
}
