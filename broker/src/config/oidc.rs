//! The `http.oidc.*` keys, with which the console signs users in through an OpenID provider.

use super::properties::{Blame, ConfigError, Keys};
use anyhow::{Context, Result, anyhow, ensure};
use sordini_client::oauth::oauth2::url::Url;
use std::collections::BTreeMap;

const PREFIX: &str = "http.oidc.";
const ISSUER: &str = "http.oidc.issuer";
const CLIENT_ID: &str = "http.oidc.client.id";
const CLIENT_SECRET: &str = "http.oidc.client.secret";
const REDIRECT_URL: &str = "http.oidc.redirect.url";
const SCOPE: &str = "http.oidc.scope";
const TRUSTSTORE: &str = "http.oidc.ssl.truststore.location";
/// The route to which the provider returns the browser. A proxy may add a prefix.
const CALLBACK: &str = "/console/oidc-callback";

/// The console's registration with an OpenID provider.
#[derive(Clone)]
#[non_exhaustive]
pub struct OidcSettings {
    /// `http.oidc.issuer`.
    pub issuer: String,
    /// `http.oidc.client.id`.
    pub client_id: String,
    /// `http.oidc.client.secret`; `None` for a public client.
    pub client_secret: Option<String>,
    /// `http.oidc.redirect.url`.
    pub redirect_url: String,
    /// `http.oidc.scope`.
    pub scopes: Vec<String>,
    /// The `ssl.truststore.*` keys for the provider's certificate.
    pub trust: BTreeMap<String, String>,
}

fn value(keys: &Keys, key: &str) -> Option<String> {
    keys.get(key).map(|text| text.trim().to_owned()).filter(|text| !text.is_empty())
}

impl OidcSettings {
    /// The key of [`OidcSettings::client_secret`].
    pub const CLIENT_SECRET: &str = CLIENT_SECRET;

    /// `None` if a required key is missing, which [`check`] reports.
    pub(super) fn new(keys: &Keys) -> Option<OidcSettings> {
        let scope = value(keys, SCOPE).unwrap_or_else(|| "openid".into()).replace(',', " ");
        let trust = value(keys, TRUSTSTORE).map(|file| (TRUSTSTORE[PREFIX.len()..].into(), file));
        Some(OidcSettings {
            issuer: value(keys, ISSUER)?,
            client_id: value(keys, CLIENT_ID)?,
            client_secret: value(keys, CLIENT_SECRET),
            redirect_url: value(keys, REDIRECT_URL)?,
            scopes: scope.split_whitespace().map(str::to_owned).collect(),
            trust: trust.into_iter().collect(),
        })
    }
}

/// Refuses keys with which nobody could sign in. The provider is not contacted.
pub(super) fn check(keys: &Keys, accepts_tokens: bool) -> Result<(), ConfigError> {
    let Some(settings) = OidcSettings::new(keys) else {
        let all = [ISSUER, CLIENT_ID, CLIENT_SECRET, REDIRECT_URL, SCOPE, TRUSTSTORE];
        let Some(key) = all.into_iter().find(|key| value(keys, key).is_some()) else {
            return Ok(());
        };
        let why = anyhow!("single sign-on needs all of {ISSUER}, {CLIENT_ID} and {REDIRECT_URL}");
        return Err(why).blame(key);
    };
    check_url(&settings.issuer, "").context(ISSUER).blame(ISSUER)?;
    check_url(&settings.redirect_url, CALLBACK).context(REDIRECT_URL).blame(REDIRECT_URL)?;
    if !settings.trust.is_empty() {
        let trust = |key: &str| settings.trust.get(key).map(String::as_str);
        sordini_client::tls::client(&trust).context(TRUSTSTORE).blame(TRUSTSTORE)?;
    }
    if !accepts_tokens {
        let why = anyhow!(
            "{ISSUER} needs a listener that verifies the provider's tokens; add OAUTHBEARER to \
             sasl.enabled.mechanisms"
        );
        return Err(why).blame(ISSUER);
    }
    Ok(())
}

fn check_url(text: &str, suffix: &str) -> Result<()> {
    let url = Url::parse(text).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
    let url = url.context("expected a URL that begins with https:// or http://")?;
    let is_bare = url.query().or(url.fragment()).or(url.password()).is_none();
    ensure!(is_bare, "the URL must have no query, fragment or password");
    ensure!(url.path().ends_with(suffix), "expected the console's URL followed by {suffix}");
    Ok(())
}
