//! Finds configurations that ask for TLS or SASL, and would open a port without it.

use super::listeners::{Listener, for_clients};
use super::membership::list;
use super::properties::{Blame, ConfigError, Keys};
use anyhow::{Context, Result, bail, ensure};
use sordini_core::config::listener::Protocol;
use std::collections::BTreeMap;

const MAP: &str = "listener.security.protocol.map";
const ADVERTISED: &str = "advertised.listeners";

/// The entries of the protocol map, by name in upper case. One that is misspelt or contradicts
/// another is an error, since its listener could otherwise default to plaintext.
pub fn read_map(keys: &Keys) -> Result<BTreeMap<String, Protocol>, ConfigError> {
    let mut all = BTreeMap::new();
    let read = list(keys, MAP).into_iter().try_for_each(|entry| {
        let parsed = entry.split_once(':').and_then(|(name, protocol)| {
            Some((name.trim().to_uppercase(), Protocol::parse(protocol)?))
        });
        let (name, protocol) = parsed.with_context(|| {
            format!(
                "{MAP}: expected NAME:PROTOCOL with PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL, \
                 got {entry:?}"
            )
        })?;
        let first = *all.entry(name.clone()).or_insert(protocol);
        ensure!(first == protocol, "{MAP} makes {name} both {first} and {protocol}; remove one");
        Ok(())
    });
    read.map(|()| all).blame(MAP)
}

/// Whether `served` has every protection of `asked`.
fn covers(served: Protocol, asked: Protocol) -> bool {
    served.tls >= asked.tls && served.sasl >= asked.sasl
}

/// Rejects an advertised listener that promises more than the only listener, which would serve it.
pub fn check_stand_in(keys: &Keys, advertised: &str, listener: &Listener) -> Result<()> {
    let Listener { name, address, protocol } = listener;
    if advertised == name {
        return Ok(());
    }
    let remedy = format!("set listeners={advertised}://:{}", address.port);
    match Protocol::of_listener(advertised, keys) {
        Some(asked) if covers(*protocol, asked) => Ok(()),
        Some(asked) => bail!(
            "no listener is called {advertised}, and the listener {name} uses {protocol}, not \
             {asked}; {remedy}"
        ),
        None => bail!(
            "no listener is called {advertised}, and its security protocol is unknown; advertise \
             {name}, or {remedy} and add it to {MAP}"
        ),
    }
}

/// `--advertise` replaces the addresses in `advertised.listeners`, but not their protocols.
pub fn check_overridden(keys: &Keys, listener: &Listener) -> Result<(), ConfigError> {
    let Some(value) = keys.get(ADVERTISED) else { return Ok(()) };
    let all = for_clients(ADVERTISED, value, keys).unwrap_or_default();
    let mut known = all.iter().filter(|one| Protocol::of_listener(&one.name, keys).is_some());
    let checked = known.try_for_each(|one| check_stand_in(keys, &one.name, listener));
    checked.with_context(|| format!("{ADVERTISED}={value}")).blame(ADVERTISED)
}

/// Security keys that protect no port, each with the reason. `has_other_tls` is about the peer
/// port and the HTTP port.
pub fn unused(keys: &Keys, listeners: &[Listener], has_other_tls: bool) -> Vec<(String, String)> {
    let mut all = Vec::new();
    let mut warn = |key: &str, lacking: &str| {
        if keys.get(key).is_some_and(|value| !["", "none"].contains(&value.as_str())) {
            let why = format!(
                "It has no effect: no listener uses {lacking}. Choose the protocol in listeners or \
                 {MAP}."
            );
            all.push((key.to_owned(), why));
        }
    };
    if !listeners.iter().any(|listener| listener.protocol.tls) {
        warn("ssl.client.auth", "TLS");
        if !has_other_tls {
            crate::certificates::KEYSTORES.into_iter().for_each(|key| warn(key, "TLS"));
        }
    }
    if !listeners.iter().any(|listener| listener.protocol.sasl) {
        warn("sasl.enabled.mechanisms", "SASL");
    }
    let named = [list(keys, "controller.listener.names"), list(keys, "inter.broker.listener.name")];
    let names = listeners.iter().map(|listener| listener.name.as_str()).chain(named.concat());
    let mut map = read_map(keys).unwrap_or_default();
    names.for_each(|name| _ = map.remove(&name.to_uppercase()));
    // Kafka's default map has an entry for the name of each protocol.
    map.retain(|name, protocol| {
        *protocol != Protocol::default() && Protocol::parse(name).is_none()
    });
    if let Some((name, protocol)) = map.first_key_value() {
        let why = format!("{name}:{protocol} has no effect: no listener is called {name}.");
        all.push((MAP.into(), why));
    }
    all
}
