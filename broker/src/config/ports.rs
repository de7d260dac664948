//! How each port of a broker is protected, the peer port included.

use super::listeners::Listener;
use super::membership::list;
use super::properties::{Blame, ConfigError, Keys};
use crate::certificates::{HTTP, PEERS};
use crate::resolve;
use anyhow::{Context, anyhow, ensure};
use sordini_client::Address;
use sordini_core::config::listener::{Protocol, setting, tls_setting};
use std::net::IpAddr;

const CONTROLLERS: &str = "controller.listener.names";
const INTER_BROKER: &str = "inter.broker.listener.name";
const PROTOCOL: &str = "security.inter.broker.protocol";
const SSL: Protocol = Protocol { tls: true, sasl: false };

/// A port that the broker listens on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Port {
    /// The name of its listener; `PEERS` for the peer port.
    pub name: String,
    /// Its address.
    pub address: Address,
    /// Its security protocol.
    pub protocol: Protocol,
    /// Whether it serves connections that have not authenticated.
    pub is_open: bool,
}

impl Port {
    /// The port of a client listener.
    pub(crate) fn of_clients(listener: &Listener, keys: &Keys) -> Port {
        let Listener { name, address, protocol } = listener.clone();
        let needs_certificate = tls_setting(keys, &name, "ssl.client.auth") == Some("required");
        let authenticates = protocol.sasl || protocol.tls && needs_certificate;
        Port { name, address, protocol, is_open: !authenticates }
    }

    /// The peer port. With TLS it always requires a certificate.
    pub(crate) fn of_peers(address: &Address, tls: bool) -> Port {
        let protocol = Protocol { tls, sasl: false };
        Port { name: PEERS.into(), address: address.clone(), protocol, is_open: !tls }
    }

    /// The risk of leaving it without authentication, and the remedy.
    pub fn warning(&self) -> String {
        let Port { name, address, .. } = self;
        match self.protocol.tls {
            _ if name == PEERS => format!(
                "the peer port {address} is open without authentication: anyone who can reach it \
                 can read and change all data, regardless of ACLs; make the controller listener \
                 SSL, or set {PROTOCOL}=SSL"
            ),
            true => format!(
                "the listener {name} on {address} is open without authentication: its clients \
                 are User:ANONYMOUS; set ssl.client.auth=required, or make it SASL_SSL"
            ),
            false => format!(
                "the listener {name} on {address} is open without authentication: its clients \
                 are User:ANONYMOUS; make it SASL_SSL, or SSL with ssl.client.auth=required"
            ),
        }
    }
}

/// Rejects two ports that cannot both be bound.
pub fn distinct(ports: &[Port]) -> anyhow::Result<()> {
    let fixed = ports.iter().filter(|port| port.address.port != 0);
    let all: Vec<_> = fixed.filter_map(|port| Some((port, resolve(&port.address).ok()?))).collect();
    let covers = |a: IpAddr, b: IpAddr| a == b || a.is_unspecified() && a.is_ipv4() == b.is_ipv4();
    let shown = |Port { name, address, .. }: &Port| match name.as_str() {
        PEERS => format!("the peer port {address}"),
        HTTP => format!("the HTTP port {address}"),
        _ => format!("the listener {name} on {address}"),
    };
    for (n, (first, a)) in all.iter().enumerate() {
        for (second, b) in &all[n + 1..] {
            ensure!(
                a.port() != b.port() || !(covers(a.ip(), b.ip()) || covers(b.ip(), a.ip())),
                "{} and {} use the same port; give each its own",
                shown(first),
                shown(second)
            );
        }
    }
    Ok(())
}

/// The listener whose `ssl.*` keys secure the peer port; `None` if that is plaintext.
///
/// The peer port carries the traffic of Kafka's controller and inter-broker listeners, so it is
/// protected at least as well as either. Mutual TLS satisfies every protocol.
pub fn peer_tls(keys: &Keys) -> Result<Option<String>, ConfigError> {
    let mut asked: Vec<(&str, String, Protocol)> = Vec::new();
    if let Some(name) = list(keys, CONTROLLERS).first() {
        // As in Kafka, a controller listener that is not in the map is plaintext.
        let protocol = Protocol::of_listener(name, keys).unwrap_or_default();
        asked.push((CONTROLLERS, name.to_uppercase(), protocol));
    }
    if let Some(name) = list(keys, INTER_BROKER).first() {
        let protocol = Protocol::of_listener(name, keys).with_context(|| {
            format!("{INTER_BROKER}={name}: add that listener to listener.security.protocol.map")
        });
        asked.push((INTER_BROKER, name.to_uppercase(), protocol.blame(INTER_BROKER)?));
    }
    if let Some(protocol) = keys.get(PROTOCOL).and_then(|name| Protocol::parse(name)) {
        // Kafka means the listener of that name. Its keys count only if there are no others.
        let has = |key| setting(keys, PEERS, key).is_some();
        let has_own = crate::certificates::KEYSTORES.into_iter().any(has);
        asked.push((PROTOCOL, if has_own { PEERS } else { "SSL" }.into(), protocol));
    }
    if let Some((_, listener, _)) = asked.iter().find(|(.., protocol)| *protocol == SSL) {
        return Ok(Some(listener.clone()));
    }
    match asked.iter().find(|(.., protocol)| protocol.sasl) {
        None => Ok(None),
        Some((key, _, protocol)) => Err(anyhow!(
            "{key}={} asks for {protocol} between nodes, but nodes authenticate each other with \
             certificates only. Map the controller listener to SSL or set {PROTOCOL}=SSL, and \
             give each node a keystore and a truststore (docs/security.md)",
            keys[*key]
        ))
        .blame(key),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_peer_port_is_as_secure_as_the_controller_and_the_inter_broker_listener() {
        let source = |controller: &str, broker: &str, more: &[(&str, &str)]| {
            let map = format!("C:{controller},B:{broker}");
            let named = [(CONTROLLERS, "c"), (INTER_BROKER, "B")];
            let pairs = [&named[..], &[("listener.security.protocol.map", &map)], more].concat();
            let keys = pairs.iter().map(|(key, value)| (key.to_string(), value.to_string()));
            match peer_tls(&keys.collect()) {
                Ok(listener) => listener.unwrap_or("plaintext".into()),
                Err(invalid) => format!("refused {}", invalid.key),
            }
        };
        assert_eq!(source("PLAINTEXT", "PLAINTEXT", &[]), "plaintext");
        assert_eq!(source("SSL", "SSL", &[]), "C");
        assert_eq!(source("SSL", "SASL_SSL", &[(PROTOCOL, "PLAINTEXT")]), "C");
        assert_eq!(source("PLAINTEXT", "SSL", &[]), "B");
        assert_eq!(source("SASL_SSL", "PLAINTEXT", &[]), format!("refused {CONTROLLERS}"));
        assert_eq!(source("PLAINTEXT", "SASL_PLAINTEXT", &[]), format!("refused {INTER_BROKER}"));
        assert_eq!(source("PLAINTEXT", "?", &[]), format!("refused {INTER_BROKER}"));
        assert_eq!(source("SASL_SSL", "SASL_SSL", &[(PROTOCOL, "SSL")]), "SSL");
        let own = [(PROTOCOL, "SSL"), ("ssl.keystore.location", "node.pem")];
        assert_eq!(source("PLAINTEXT", "PLAINTEXT", &own), PEERS);
    }
}
