//! The `http.*` keys. The broker only reads them; the program that runs it opens the port.

use super::oidc::OidcSettings;
use super::ports::Port;
use super::properties::{Blame, ConfigError, Keys};
use crate::certificates::HTTP;
use crate::resolve;
use anyhow::{Context, anyhow};
use sordini_client::Address;
use sordini_core::config::listener::Protocol;

/// The prefix of all these keys.
pub(super) const PREFIX: &str = "http.";

/// The HTTP port that a configuration asks for.
#[derive(Clone)]
#[non_exhaustive]
pub struct HttpSettings {
    /// `http.address`.
    pub address: Address,
    /// `http.tls.enable`.
    pub tls: bool,
    /// `http.messages.enable`.
    pub messages: bool,
    /// `http.writes.enable`.
    pub writes: bool,
    /// `http.admin.enable`.
    pub admin: bool,
    /// `http.rest.enable`.
    pub rest: bool,
    /// `http.token`.
    pub token: Option<String>,
    /// `http.metrics.token`.
    pub metrics_token: Option<String>,
    /// `http.oidc.*`.
    pub oidc: Option<OidcSettings>,
    /// Whether the broker has users who can log in.
    pub has_users: bool,
    /// Whether the broker has an authorizer, or authenticates on all its listeners.
    pub is_secured: bool,
}

impl HttpSettings {
    /// The key of [`HttpSettings::address`].
    pub const ADDRESS: &str = "http.address";
    /// The key of [`HttpSettings::tls`].
    pub const TLS: &str = "http.tls.enable";
    /// The key of [`HttpSettings::messages`].
    pub const MESSAGES: &str = "http.messages.enable";
    /// The key of [`HttpSettings::writes`].
    pub const WRITES: &str = "http.writes.enable";
    /// The key of [`HttpSettings::admin`].
    pub const ADMIN: &str = "http.admin.enable";
    /// The key of [`HttpSettings::rest`].
    pub const REST: &str = "http.rest.enable";
    /// The key of [`HttpSettings::token`].
    pub const TOKEN: &str = "http.token";
    /// The key of [`HttpSettings::metrics_token`].
    pub const METRICS_TOKEN: &str = "http.metrics.token";

    pub(super) fn new(address: Address, keys: &Keys, has_users: bool, is_secured: bool) -> Self {
        HttpSettings {
            address,
            tls: is_on(keys, Self::TLS),
            messages: is_on(keys, Self::MESSAGES),
            writes: is_on(keys, Self::WRITES),
            admin: is_on(keys, Self::ADMIN),
            rest: is_on(keys, Self::REST),
            token: keys.get(Self::TOKEN).cloned(),
            metrics_token: keys.get(Self::METRICS_TOKEN).cloned(),
            oidc: OidcSettings::new(keys),
            has_users,
            is_secured,
        }
    }

    /// The port. It is open if it serves local requests without credentials.
    pub fn port(&self) -> Port {
        let is_local = resolve(&self.address).is_ok_and(|address| address.ip().is_loopback());
        let protocol = Protocol { tls: self.tls, sasl: false };
        let is_open = is_local && self.token.is_none();
        Port { name: HTTP.into(), address: self.address.clone(), protocol, is_open }
    }
}

pub(super) fn is_on(keys: &Keys, key: &str) -> bool {
    keys.get(key).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// The address of the port, if there is one.
pub(super) fn address(keys: &Keys) -> Result<Option<Address>, ConfigError> {
    const KEY: &str = HttpSettings::ADDRESS;
    let Some(text) = keys.get(KEY).map(|text| text.trim()).filter(|text| !text.is_empty()) else {
        return Ok(None);
    };
    // An empty variable or file resolves to this, and the port would then need no token.
    for key in [HttpSettings::TOKEN, HttpSettings::METRICS_TOKEN] {
        if keys.get(key).is_some_and(|token| token.trim().is_empty()) {
            let why = anyhow!(
                "{key} is empty; set a token, or leave the key out. If a config provider supplies \
                 it, check its variable or file"
            );
            return Err(why).blame(key);
        }
    }
    text.parse::<Address>().map(Some).context(KEY).blame(KEY)
}

/// The keys that need a port, each with its warning.
pub(super) fn without_port(keys: &Keys) -> Vec<(String, String)> {
    let why = format!("It has no effect without {} or --http.", HttpSettings::ADDRESS);
    let set = keys.iter().filter(|(key, value)| {
        key.starts_with(PREFIX) && !value.is_empty() && !value.eq_ignore_ascii_case("false")
    });
    set.map(|(key, _)| (key.clone(), why.clone())).collect()
}
