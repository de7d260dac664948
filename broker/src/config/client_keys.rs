//! Keys of clients in a broker's configuration.
//!
//! Compose files often give one set of variables to a broker and to the tools beside it, and Kafka
//! ignores those that it does not know. Such a key is harmless, unless its author may believe that
//! it protects a broker that has no protection.

use super::listeners;
use super::properties::Keys;
use anyhow::{Result, bail};
use sordini_core::config::listener::Protocol;
use sordini_core::config::table;

/// Prefixes that say whose key it is.
const CLIENTS: [&str; 6] = ["admin.", "client.", "connect.", "consumer.", "producer.", "streams."];
const SASL: [&str; 4] = ["sasl.mechanism", "sasl.mechanisms", "sasl.password", "sasl.username"];
const TLS: [&str; 7] = [
    "enable.ssl.certificate.verification",
    "ssl.ca.location",
    "ssl.ca.pem",
    "ssl.certificate.location",
    "ssl.certificate.pem",
    "ssl.key.location",
    "ssl.key.pem",
];
const PROTOCOL: &str = "security.protocol";

/// Whether a key configures the TLS or SASL of a client, and is none of a broker's.
pub fn is_of_client(key: &str) -> bool {
    let is_own = |key| key == PROTOCOL || SASL.contains(&key) || TLS.contains(&key);
    let is_shared = |key: &str| {
        let is_security = key.starts_with("ssl.") || key.starts_with("sasl.");
        is_security && key != "ssl.client.auth" && table::broker(key).is_some()
    };
    match CLIENTS.iter().find_map(|prefix| key.strip_prefix(prefix)) {
        Some(rest) => is_own(rest) || is_shared(rest),
        None => is_own(key),
    }
}

/// The warning for such a key. Without a prefix, it is an error if no listener has the protection
/// that the key is about.
pub fn check(key: &str, value: &str, broker: &Keys) -> Result<String> {
    let needed = match key {
        PROTOCOL if !value.is_empty() => match Protocol::parse(value) {
            Some(protocol) => protocol,
            None => bail!("{key}={value}: expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"),
        },
        _ if value.is_empty() => Protocol::default(),
        _ => Protocol { tls: TLS.contains(&key), sasl: SASL.contains(&key) },
    };
    // Invalid listeners get their own error.
    if let Ok(listeners) = listeners::listen(broker, None) {
        let mut served: Vec<Protocol> = listeners.iter().map(|one| one.protocol).collect();
        served.extend(Protocol::of_listener("PLAINTEXT", broker).filter(|_| listeners.is_empty()));
        let covers = |one: &Protocol| one.tls >= needed.tls && one.sasl >= needed.sasl;
        if needed != Protocol::default() && !served.iter().any(covers) {
            bail!(
                "{key} is a key of clients, and no listener uses {needed}; choose the broker's \
                 protocols in listeners or listener.security.protocol.map, or leave it out"
            );
        }
    }
    Ok("It has no effect: it is a key of clients.".into())
}
