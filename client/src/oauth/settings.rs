//! The client properties of OAUTHBEARER, by Java's names and librdkafka's.

use super::{Http, web_url};
use crate::client_properties::{self, Properties};
use anyhow::{Context, Result, bail, ensure};
use oauth2::Scope;
use oauth2::url::Url;
use sordini_core::auth::jaas::Login;
use std::path::PathBuf;

/// The property with the provider's token endpoint, or the `file:` URL of a token.
pub const TOKEN_ENDPOINT: &str = "sasl.oauthbearer.token.endpoint.url";
/// The property with the OAuth client's ID.
pub const CLIENT_ID: &str = "sasl.oauthbearer.client.credentials.client.id";
/// The property with the requested scopes, separated by spaces.
pub const SCOPE: &str = "sasl.oauthbearer.scope";
/// Sordini's property with the issuer of a [`DeviceLogin`](super::DeviceLogin).
pub const ISSUER: &str = "sasl.oauthbearer.issuer.url";
/// Sordini's property with the file that keeps the tokens of such a login.
pub const SESSION: &str = "sasl.oauthbearer.session.location";
pub(crate) const CLIENT_SECRET: &str = "sasl.oauthbearer.client.credentials.client.secret";
pub(crate) const CA_PEM: &str = "https.ca.pem";
const CA_LOCATION: &str = "https.ca.location";
const EXTENSIONS: &str = "sasl.oauthbearer.extensions";
const URLENCODE: &str = "sasl.oauthbearer.header.urlencode";

/// The keys that describe client credentials without naming a file.
pub(crate) const PORTABLE: [&str; 7] =
    [TOKEN_ENDPOINT, CLIENT_ID, CLIENT_SECRET, SCOPE, EXTENSIONS, URLENCODE, CA_PEM];

/// Keys that choose an implementation, with the values that mean ours. Packages are left out.
const CHOICES: [(&str, &[&str]); 5] = [
    ("sasl.login.callback.handler.class", &["OAuthBearerLoginCallbackHandler"]),
    ("sasl.oauthbearer.grant.type", &["client_credentials"]),
    (URLENCODE, &["true", "false"]),
    (
        "sasl.oauthbearer.jwt.retriever.class",
        &["DefaultJwtRetriever", "ClientCredentialsJwtRetriever", "FileJwtRetriever"],
    ),
    ("sasl.oauthbearer.method", &["oidc"]),
];

pub(crate) fn is_supported(key: &str) -> bool {
    PORTABLE.contains(&key)
        || [ISSUER, SESSION, CA_LOCATION].contains(&key)
        || CHOICES.iter().any(|(name, _)| *name == key)
}

/// Where tokens come from.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Grant {
    ClientCredentials(Url),
    /// A file with one token, which another program renews.
    File(PathBuf),
    /// The file of a device login.
    Session(PathBuf),
}

/// The settings under one name each, including those of the JAAS entry.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Settings {
    pub values: Properties,
    pub http: Http,
}

impl Settings {
    pub fn read(given: &Properties) -> Result<Settings> {
        let mut values = client_properties::to_java(given, "sasl.oauthbearer.")?;
        values.retain(|_, value| !value.is_empty());
        for (key, known) in CHOICES {
            let Some(value) = values.get(key) else { continue };
            let name = value.trim().rsplit('.').next().unwrap_or_default();
            let is_known = known.iter().any(|one| one.eq_ignore_ascii_case(name));
            ensure!(is_known, "{key}={value} is not supported: expected {}", known.join(", "));
        }
        let login = values.get("sasl.jaas.config").map(|line| Login::read(line)).transpose();
        let options = login.context("sasl.jaas.config")?.map(|login| login.options);
        let options: Properties = options.into_iter().flatten().collect();
        let extension = |(name, value): (&String, &String)| {
            Some(format!("{}={value}", name.strip_prefix("extension_")?))
        };
        let extensions = Vec::from_iter(options.iter().filter_map(extension)).join(",");
        for (key, option) in [
            (CLIENT_ID, options.get("clientId")),
            (CLIENT_SECRET, options.get("clientSecret")),
            (SCOPE, options.get("scope")),
            (EXTENSIONS, Some(&extensions)),
        ] {
            if let Some(value) = option.filter(|value| !value.is_empty()) {
                values.entry(key.into()).or_insert_with(|| value.clone());
            }
        }
        let mut trust = options;
        for (key, same) in [(CA_LOCATION, "ssl.ca.location"), (CA_PEM, "ssl.ca.pem")] {
            trust.extend(values.get(key).map(|value| (same.to_owned(), value.clone())));
        }
        values.retain(|key, _| is_supported(key));
        Ok(Settings { values, http: Http::new(client_properties::to_java(&trust, "ssl.ca.")?) })
    }

    pub fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    pub fn require(&self, key: &str) -> Result<&str> {
        self.get(key).with_context(|| format!("{key} is not set"))
    }

    pub fn grant(&self) -> Result<Grant> {
        let url = match (self.get(TOKEN_ENDPOINT), self.get(SESSION)) {
            (Some(url), _) => url,
            (None, Some(path)) => return Ok(Grant::Session(path.into())),
            (None, None) => {
                bail!("there is no source of OAuth tokens; set {TOKEN_ENDPOINT}, or run {LOGIN}")
            }
        };
        if url.starts_with("file:") {
            let path = Url::parse(url).ok().and_then(|url| url.to_file_path().ok());
            let path = path.filter(|_| url.starts_with("file:/"));
            return path.map(Grant::File).context("expected file:///PATH").context(TOKEN_ENDPOINT);
        }
        let url = web_url(url).context(TOKEN_ENDPOINT)?;
        self.require(CLIENT_ID).and(self.require(CLIENT_SECRET))?;
        Ok(Grant::ClientCredentials(url))
    }

    pub fn scope(&self) -> Option<Scope> {
        self.get(SCOPE).map(|scope| Scope::new(scope.into()))
    }

    /// Whether the client's ID and secret are URL-encoded. Like Java and librdkafka, and unlike
    /// RFC 6749, the default is not to.
    pub fn encodes_header(&self) -> bool {
        self.get(URLENCODE).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    /// The SASL extensions (KIP-342), each followed by its separator.
    pub fn extensions(&self) -> Result<String> {
        let field = |pair: &str| -> Result<String> {
            let (name, value) = pair.trim().split_once('=').unwrap_or_default();
            let is_valid = !["", "auth"].contains(&name)
                && name.chars().all(|c| c.is_ascii_alphabetic())
                && !value.contains(char::is_control);
            ensure!(is_valid, "{EXTENSIONS}: expected NAME=VALUE, separated by commas");
            Ok(format!("{name}={value}\x01"))
        };
        self.get(EXTENSIONS).into_iter().flat_map(|all| all.split(',')).map(field).collect()
    }
}

pub(super) const LOGIN: &str = "`sordini login`";

#[cfg(test)]
mod tests {
    use super::*;

    fn read(lines: &str) -> Result<Settings> {
        let pairs = lines.lines().filter_map(|line| line.trim().split_once('='));
        Settings::read(&pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
    }

    #[test]
    fn javas_jaas_entry_and_librdkafkas_keys_mean_the_same() {
        let java = "sasl.jaas.config=M required clientId=a clientSecret=b scope=c extension_x=y;";
        let librdkafka = "sasl.oauthbearer.client.id=a\nsasl.oauthbearer.client.secret=b
                          sasl.oauthbearer.scope=c\nsasl.oauthbearer.extensions=x=y";
        assert_eq!(read(java).unwrap().values, read(librdkafka).unwrap().values);
        assert_eq!(read(java).unwrap().extensions().unwrap(), "x=y\x01");
    }

    #[test]
    fn other_ways_to_obtain_a_token_are_refused() {
        assert!(read("sasl.login.callback.handler.class=com.example.Handler").is_err());
        for url in ["token", "file:token", "ftp://a.invalid", "https://a.invalid"] {
            assert!(read(&format!("{TOKEN_ENDPOINT}={url}")).unwrap().grant().is_err(), "{url}");
        }
    }
}
