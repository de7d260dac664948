//! The properties of a broker, from its file and overrides, each validated on its own.

use super::peers::Peers;
use super::{client_keys, http, jaas_file, plugin_keys, providers, spelling};
use crate::builder::Layout;
use anyhow::{Result, anyhow};
use sordini_client::Address;
use sordini_core::config::broker::{BrokerConfig, GivenError};
use sordini_core::config::connections::OVERRIDES;
use sordini_core::config::fate::Verdict;
use sordini_core::config::table::{self, Type};
use std::collections::BTreeMap;
use std::net::{IpAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};

const LITERAL: &str = "Its ${...} names no config provider, so that literal text is the secret. \
    To read an environment variable, declare a provider and write ${PROVIDER:VARIABLE}.";

const FIXED: &str = "It has no effect: a development or test broker sets this itself.";

const NO_HTTP: &str = "It has no effect: only `sordini serve` reads the http.* keys.";

/// Values by key.
pub type Keys = BTreeMap<String, String>;

/// Settings that take precedence over a configuration file.
#[derive(Clone, Debug, Default)]
pub struct Overrides {
    /// The address of the only client listener.
    pub listen: Option<Address>,
    /// The address advertised for it.
    pub advertise: Option<Address>,
    /// `node.id`.
    pub node: Option<u32>,
    /// All nodes of the cluster.
    pub peers: Option<Peers>,
    /// Peer addresses of a running cluster to join.
    pub join: Vec<Address>,
    /// The data directory.
    pub data: Option<PathBuf>,
    /// Broker properties; a later one wins.
    pub set: Vec<(String, String)>,
    /// Whether unknown keys are skipped, unless they look critical.
    pub skip_unknown: bool,
    /// Whether to load a certificate for an HTTP port.
    pub https: bool,
}

/// An invalid configuration, and the key at fault.
#[derive(Debug)]
pub struct ConfigError {
    /// Empty if no single key is at fault.
    pub key: String,
    /// Cause and remedy.
    pub error: anyhow::Error,
}

/// Attributes an error to a key.
pub trait Blame<T> {
    /// Converts the error into a [`ConfigError`] of `key`.
    fn blame(self, key: &str) -> Result<T, ConfigError>;
}

impl<T> Blame<T> for Result<T> {
    fn blame(self, key: &str) -> Result<T, ConfigError> {
        self.map_err(|error| ConfigError { key: key.to_owned(), error })
    }
}

impl From<GivenError> for ConfigError {
    fn from(error: GivenError) -> ConfigError {
        let key = error.key().to_owned();
        let default = table::given(&key).and_then(|row| row.default).filter(|d| !d.is_empty());
        let remedy = match (&error, default) {
            // The key is unset, and its default is unusable.
            (GivenError::Value(wrong), Some(default)) if wrong.value == default => {
                "; set it".into()
            }
            (GivenError::Value(_), Some(default)) => {
                format!("; correct it, or leave it out for the default {default}")
            }
            (GivenError::Value(_), None) => "; correct it, or leave it out".to_owned(),
            (GivenError::Unknown { .. }, _) if !error.is_skippable() => {
                " (it may affect access, encryption, durability or membership, so --skip-unknown \
                 does not skip it; correct it, or leave it out)"
                    .to_owned()
            }
            (GivenError::Unknown { near: None, .. }, _) => {
                "; leave it out, or use --skip-unknown".to_owned()
            }
            _ => String::new(),
        };
        ConfigError { key, error: anyhow!("{error}{remedy}") }
    }
}

/// The properties after validation.
#[derive(Debug, Default)]
pub struct Properties {
    /// The accepted keys, with placeholders resolved.
    pub keys: Keys,
    /// All keys as they were written.
    pub written: Keys,
    /// The effect of each accepted key.
    pub verdicts: BTreeMap<String, Verdict>,
    /// Accepted keys whose value is probably not what was meant, each with the reason.
    pub warnings: Vec<(String, String)>,
    /// Unknown keys that were skipped on request.
    pub skipped: Vec<String>,
    /// The invalid keys.
    pub invalid: Vec<ConfigError>,
    /// A key that configures a plugin of Kafka's tiered storage.
    pub plugin: Option<String>,
    file: PathBuf,
    /// The line of each key in that file, unless an option overrides it.
    lines: BTreeMap<String, usize>,
}

impl Properties {
    /// Reads the file, if any, applies the overrides, and validates each key.
    pub fn read(path: Option<&Path>, overrides: &Overrides, layout: &Layout) -> Result<Properties> {
        let (mut given, mut raw) = (Properties::default(), Keys::new());
        if let Some(path) = path {
            given.file = path.to_owned();
            for entry in sordini_client::properties::read(path)? {
                given.lines.insert(entry.key.clone(), entry.line);
                raw.insert(entry.key, entry.value);
            }
        }
        for (key, value) in &overrides.set {
            given.lines.remove(key.trim());
            raw.insert(key.trim().to_owned(), value.trim().to_owned());
        }
        for key in layout.fixed.iter().filter(|key| raw.remove(**key).is_some()) {
            given.warnings.push((key.to_string(), FIXED.into()));
        }
        if !layout.serves_http {
            let is_http = |key: &str| key.starts_with(http::PREFIX) && table::broker(key).is_some();
            let dropped = raw.extract_if(.., |key, _| is_http(key));
            given.warnings.extend(dropped.map(|(key, _)| (key, NO_HTTP.into())));
        }
        for (key, value) in &layout.defaults {
            raw.entry(key.to_string()).or_insert_with(|| value.clone());
        }
        if let Some(node) = overrides.node {
            given.lines.remove("node.id");
            raw.insert("node.id".into(), node.to_string());
        }
        given.written = raw.clone();
        let jaas_file = raw.remove(jaas_file::KEY);
        let of_plugins = plugin_keys::take(&mut raw);
        given.plugin = plugin_keys::witness(&raw, &of_plugins);
        given
            .warnings
            .extend(of_plugins.into_iter().map(|key| (key, plugin_keys::NO_EFFECT.into())));
        let (of_clients, raw): (Keys, Keys) =
            raw.into_iter().partition(|(key, _)| client_keys::is_of_client(key));
        for (key, value) in &raw {
            // Checked before placeholders are resolved: a skipped key needs no value.
            let unknown = BrokerConfig::judge(key, "").err();
            if overrides.skip_unknown && unknown.is_some_and(|error| error.is_skippable()) {
                given.skipped.push(key.clone());
            } else if let Err(invalid) = given.accept(key, value, &raw) {
                given.invalid.push(invalid);
            }
        }
        for (key, value) in of_clients {
            match client_keys::check(&key, &value, &given.keys).blame(&key) {
                Ok(warning) => given.warnings.push((key, warning)),
                Err(invalid) => given.invalid.push(invalid),
            }
        }
        if let Some(Err(invalid)) = jaas_file.map(|path| given.accept_jaas_file(&path)) {
            given.invalid.push(invalid);
        }
        Ok(given)
    }

    fn accept_jaas_file(&mut self, path: &str) -> Result<(), ConfigError> {
        let users = jaas_file::users(path, &self.keys).blame(jaas_file::KEY)?;
        let unused = "Only PLAIN users are read from it, and no listener needs those.";
        let verdict = if users.is_empty() { Verdict::Warned(unused) } else { Verdict::Obeyed };
        self.verdicts.insert(jaas_file::KEY.into(), verdict);
        self.keys.extend(users);
        Ok(())
    }

    fn accept(&mut self, key: &str, value: &str, raw: &Keys) -> Result<(), ConfigError> {
        let is_password = table::given(key).is_some_and(|row| row.kind == Type::Password);
        if is_password && providers::has_literal(value) {
            self.warnings.push((key.to_owned(), LITERAL.into()));
        }
        let mut value = spelling::canonical(key, providers::resolve(key, value, raw).blame(key)?);
        if key == OVERRIDES {
            value = by_address(&value).blame(key)?;
        }
        self.verdicts.insert(key.to_owned(), BrokerConfig::judge(key, &value)?);
        self.keys.insert(key.to_owned(), value);
        Ok(())
    }

    /// Adds the file and line of the key to an error.
    pub fn locate(&self, ConfigError { key, error }: ConfigError) -> anyhow::Error {
        match self.lines.get(&key) {
            Some(line) => {
                let file = self.file.display();
                error.context(format!("in the configuration file {file}, line {line}"))
            }
            None => error,
        }
    }

    /// Fails with the first invalid key, or logs every key that has no effect.
    pub fn enforce(&mut self) -> Result<()> {
        if !self.invalid.is_empty() {
            let first = self.invalid.remove(0);
            return Err(self.locate(first));
        }
        for key in &self.skipped {
            tracing::warn!("unknown key {key}: it has no effect");
        }
        for (key, why) in &self.warnings {
            tracing::warn!("{key}: {why}");
        }
        for (key, verdict) in &self.verdicts {
            match verdict {
                Verdict::Irrelevant(why) => tracing::info!("{key} has no effect here: {why}"),
                Verdict::Warned(why) => tracing::warn!("{key} has no effect: {why}"),
                _ => {}
            }
        }
        Ok(())
    }
}

/// Replaces each host name in a list of `HOST:COUNT` by all its addresses.
fn by_address(list: &str) -> Result<String> {
    let mut all = Vec::new();
    for entry in list.split(',').map(str::trim) {
        let is_name = |host: &str| host.trim_matches(['[', ']', ' ']).parse::<IpAddr>().is_err();
        match entry.rsplit_once(':').filter(|(host, _)| is_name(host)) {
            None => all.push(entry.to_owned()),
            Some((host, count)) => {
                let found = (host.trim(), 0).to_socket_addrs().map_err(|error| {
                    anyhow!("{OVERRIDES}: cannot resolve {host} ({error}); give its address")
                })?;
                all.extend(found.map(|address| format!("{}:{count}", address.ip())));
            }
        }
    }
    Ok(all.join(","))
}
