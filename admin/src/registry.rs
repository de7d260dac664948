//! The client properties of a schema registry, which profiles store beside those of the brokers.

use anyhow::{Context, Result, ensure};
use sordini_client::client_properties;
use ureq::http::Uri;

/// The property that has the URLs.
pub const URL: &str = "schema.registry.url";
/// The environment variable that has them.
pub const URL_VARIABLE: &str = "SORDINI_REGISTRY";
/// The keys below may also begin with this, and so may any `ssl.*` key.
pub const PREFIX: &str = "schema.registry.";
pub const USER_INFO: &str = "basic.auth.user.info";
pub const SOURCE: &str = "basic.auth.credentials.source";
pub const TOKEN: &str = "bearer.auth.token";

/// Whether a client property is one of the registry's.
pub fn is_supported(key: &str) -> bool {
    let own = key.strip_prefix(PREFIX);
    key == URL
        || [USER_INFO, SOURCE, TOKEN].contains(&own.unwrap_or(key))
        || own.is_some_and(|key| key.starts_with("ssl.") && client_properties::is_supported(key))
}

/// Splits URLs at commas, and checks them.
pub fn urls(text: &str) -> Result<Vec<Uri>> {
    let parse = |url: &str| {
        let uri = url.trim().parse::<Uri>().ok();
        let uri = uri.filter(|uri| matches!(uri.scheme_str(), Some("http" | "https")));
        let uri = uri.context("expected a URL such as http://127.0.0.1:8081")?;
        let has_login = uri.authority().is_some_and(|host| host.as_str().contains('@'));
        ensure!(!has_login, "give the credentials as -X {USER_INFO}=NAME:PASSWORD, not in the URL");
        Ok(uri)
    };
    text.split(',').map(parse).collect()
}
