//! The keys that a broker is given, from the file and the command line, and the fate of each.

use super::peers::Peers;
use super::providers;
use crate::topic::pair;
use anyhow::{Result, anyhow};
use clap::Args;
use sordini_client::Address;
use sordini_core::config::broker::{BrokerConfig, GivenError};
use sordini_core::config::connections::OVERRIDES;
use sordini_core::config::fate::Verdict;
use sordini_core::config::table::{self, Type};
use std::collections::BTreeMap;
use std::net::{IpAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};

const LITERAL: &str = "Its ${...} names no config provider, so that text itself is the secret. To \
    read an environment variable, declare a provider and write ${PROVIDER:VARIABLE}.";

/// Values by key.
pub type Keys = BTreeMap<String, String>;

/// The options that override a configuration file.
#[derive(Args, Clone, Debug)]
pub struct Overrides {
    /// Where to listen; port 0 takes a free one, 0.0.0.0 all addresses of this machine
    /// [default: 127.0.0.1:9092]
    #[arg(long, short, value_name = "HOST:PORT")]
    pub listen: Option<Address>,
    /// Where clients are told to connect, if that is not where the broker listens
    #[arg(long, short, value_name = "HOST:PORT")]
    pub advertise: Option<Address>,
    /// Number of this node; others of its cluster have others [default: node.id, 1]
    #[arg(long, value_name = "NUMBER")]
    pub node: Option<u32>,
    /// All nodes of the cluster, this one too, and where they listen to each other; the same for
    /// each of them. A new cluster begins once all of them are there
    /// [default: controller.quorum.voters or controller.quorum.bootstrap.servers]
    #[arg(long, value_name = "NODE@HOST:PORT,...")]
    pub peers: Option<Peers>,
    /// Directory for all data; made where it is missing [default: sordini-data]
    #[arg(long, short, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// A key of Kafka's broker configuration; wins over the file; may be repeated
    #[arg(long = "set", short, value_name = "KEY=VALUE", value_parser = pair)]
    pub set: Vec<(String, String)>,
    /// Skip unknown keys with a warning, unless they look like settings of access, encryption,
    /// durability or cluster membership
    #[arg(long)]
    pub skip_unknown: bool,
}

/// Why a configuration is refused, and for which key.
#[derive(Debug)]
pub struct BrokerError {
    /// Empty if no single key is at fault.
    pub key: String,
    /// Cause and remedy.
    pub error: anyhow::Error,
}

/// Attributes an error to a key.
pub trait Blame<T> {
    /// The error as a refusal of this key.
    fn blame(self, key: &str) -> Result<T, BrokerError>;
}

impl<T> Blame<T> for Result<T> {
    fn blame(self, key: &str) -> Result<T, BrokerError> {
        self.map_err(|error| BrokerError { key: key.to_owned(), error })
    }
}

impl From<GivenError> for BrokerError {
    fn from(error: GivenError) -> BrokerError {
        let key = error.key().to_owned();
        let default = table::given(&key).and_then(|row| row.default).filter(|d| !d.is_empty());
        let remedy = match (&error, default) {
            // Nobody gave it, and the default will not do.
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
        BrokerError { key, error: anyhow!("{error}{remedy}") }
    }
}

/// What was given.
#[derive(Debug, Default)]
pub struct Given {
    /// The keys that are accepted, with their placeholders resolved.
    pub keys: Keys,
    /// The fate of each of them.
    pub verdicts: BTreeMap<String, Verdict>,
    /// Accepted keys whose value is probably not what was meant, each with the reason.
    pub warnings: Vec<(String, String)>,
    /// Unknown keys that `--skip-unknown` passes over.
    pub skipped: Vec<String>,
    /// All others.
    pub refused: Vec<BrokerError>,
    file: PathBuf,
    /// The line of each key in that file, unless an option overrides it.
    lines: BTreeMap<String, usize>,
}

impl Given {
    /// Reads the file, if any, lays the options over it, and judges every key by itself.
    pub fn read(path: Option<&Path>, overrides: &Overrides) -> Result<Given> {
        let (mut given, mut raw) = (Given::default(), Keys::new());
        if let Some(path) = path {
            given.file = path.to_owned();
            for entry in sordini_client::properties::read(path)? {
                given.lines.insert(entry.key.clone(), entry.line);
                raw.insert(entry.key, entry.value);
            }
        }
        let node = overrides.node.map(|node| ("node.id".to_owned(), node.to_string()));
        for (key, value) in overrides.set.iter().chain(&node) {
            given.lines.remove(key.trim());
            raw.insert(key.trim().to_owned(), value.trim().to_owned());
        }
        for (key, value) in &raw {
            // Before its placeholders: a key that is skipped needs no value.
            let unknown = BrokerConfig::judge(key, "").err();
            if overrides.skip_unknown && unknown.is_some_and(|error| error.is_skippable()) {
                given.skipped.push(key.clone());
            } else if let Err(refusal) = given.accept(key, value, &raw) {
                given.refused.push(refusal);
            }
        }
        Ok(given)
    }

    fn accept(&mut self, key: &str, value: &str, raw: &Keys) -> Result<(), BrokerError> {
        let is_password = table::given(key).is_some_and(|row| row.kind == Type::Password);
        if is_password && providers::has_literal(value) {
            self.warnings.push((key.to_owned(), LITERAL.into()));
        }
        let mut value = providers::resolve(key, value, raw).blame(key)?;
        if key == OVERRIDES {
            value = by_address(&value).blame(key)?;
        }
        self.verdicts.insert(key.to_owned(), BrokerConfig::judge(key, &value)?);
        self.keys.insert(key.to_owned(), value);
        Ok(())
    }

    /// A refusal as an error that says where its key stands.
    pub fn locate(&self, BrokerError { key, error }: BrokerError) -> anyhow::Error {
        match self.lines.get(&key) {
            Some(line) => {
                let file = self.file.display();
                error.context(format!("in the configuration file {file}, line {line}"))
            }
            None => error,
        }
    }

    /// Fails with the first refusal, or logs every key that has no effect.
    pub fn enforce(&mut self) -> Result<()> {
        if !self.refused.is_empty() {
            let first = self.refused.remove(0);
            return Err(self.locate(first));
        }
        for key in &self.skipped {
            tracing::warn!("nobody knows the key {key}: it has no effect");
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
