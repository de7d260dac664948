//! What becomes of a key with a given value: it is obeyed, irrelevant or refused.
//!
//! The start, `sordini config check` and dynamic changes all ask here, so they cannot disagree.

use super::table::{self, Fate, Row, Satisfied, Value};
use crate::auth::jaas::Login;

/// The only replica selector that has an effect.
pub const RACK_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// The fate of one setting. Each text is one or more whole sentences.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It takes effect.
    Obeyed,
    /// Sordini always behaves as the value asks.
    Satisfied(&'static str),
    /// It has no effect, and needs none.
    Irrelevant(&'static str),
    /// It has no effect, and the operator must know.
    Warned(&'static str),
    /// Sordini cannot do what it asks.
    Refused(&'static str),
}

/// The fate of a well-formed value. `name` is the key as it was given, with its prefixes.
pub fn verdict(name: &str, row: &Row, value: &Value) -> Verdict {
    let text = value.to_string();
    let default = row.default.and_then(|default| row.parse(default).ok());
    let is_default = text.is_empty() || default.as_ref() == Some(value);
    match row.fate {
        Fate::Obeyed => exception(name, row, &text).unwrap_or(Verdict::Obeyed),
        Fate::Irrelevant => Verdict::Irrelevant(row.doc),
        Fate::Warned if is_default => Verdict::Satisfied("The default value has no effect."),
        Fate::Warned => Verdict::Warned(row.doc),
        Fate::Fixed(satisfied) => {
            let is_satisfied = match (satisfied, value) {
                (Satisfied::All, _) => return Verdict::Satisfied(row.doc),
                (Satisfied::Also(values), _) => values.contains(&text.as_str()),
                (Satisfied::AtMost(most), Value::Number(n)) => *n <= most,
                (Satisfied::AtLeast(least), Value::Number(n)) => *n >= least,
                _ => false,
            };
            match is_default || is_satisfied {
                true => Verdict::Satisfied("Sordini already behaves this way."),
                false => Verdict::Refused(row.doc),
            }
        }
    }
}

/// Values for which an obeyed key is not.
fn exception(name: &str, row: &Row, text: &str) -> Option<Verdict> {
    match row.name {
        "replica.selector.class" if !text.is_empty() && text != RACK_SELECTOR => {
            Some(Verdict::Warned(
                "Only RackAwareReplicaSelector is implemented: consumers read from the leader.",
            ))
        }
        "num.network.threads" if name != row.name => Some(Verdict::Warned(
            "All listeners share the network threads; set the key without a prefix.",
        )),
        "sasl.jaas.config" if table::split(name).is_some_and(|key| key.mechanism.is_none()) => {
            let has_users = Login::read(text).is_ok_and(|login| login.users().next().is_some());
            Some(match has_users {
                true => Verdict::Refused(
                    "Users are read only from listener.name.LISTENER.MECHANISM.sasl.jaas.config; \
                     move them there.",
                ),
                false => Verdict::Satisfied(
                    "It defines no users, and the broker makes no outgoing SASL connections.",
                ),
            })
        }
        _ => None,
    }
}

/// Whether a key, known or not, looks as if it affects access, encryption, durability or
/// membership. Such a key is never skipped as unknown.
pub fn is_critical(name: &str) -> bool {
    #[rustfmt::skip]
    const WORDS: [&str; 24] = [
        "acl", "acls", "auth", "authentication", "authorization", "authorizer", "connections",
        "encryption", "flush", "insync", "isr", "jaas", "keystore", "listener", "listeners",
        "principal", "quorum", "roles", "sasl", "security", "ssl", "super", "tls", "truststore",
    ];
    const KEYS: [&str; 11] = [
        "alter.config.policy.class.name",
        "broker.id",
        "broker.rack",
        "cluster.id",
        "create.topic.policy.class.name",
        "default.replication.factor",
        "http.metrics.token",
        "http.token",
        "log.dir",
        "log.dirs",
        "node.id",
    ];
    let name = name.to_lowercase();
    let mut words = name.split(['.', '_', '-']);
    // A metrics reporter's settings are those of a client that does not exist here.
    let is_reporter = words.clone().any(|word| word == "reporter");
    KEYS.contains(&name.as_str())
        || name.starts_with("config.providers")
        || !is_reporter && words.any(|word| WORDS.contains(&word))
}
