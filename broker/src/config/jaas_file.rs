//! The PLAIN users of the JAAS file that Kafka takes from a system property.

use super::listeners;
use super::properties::Keys;
use anyhow::{Context, Result, anyhow};
use sordini_core::auth::jaas::Login;
use sordini_core::config::listener::own_key;
use std::path::Path;

/// The name of that property, which is a key here.
pub const KEY: &str = "java.security.auth.login.config";
const MECHANISMS: &str = "sasl.enabled.mechanisms";

/// A `sasl.jaas.config` for each listener that has PLAIN and no such key. The file is read only
/// if there is one.
pub fn users(path: &str, keys: &Keys) -> Result<Keys> {
    let mut found = Keys::new();
    // Invalid listeners get their own error.
    let all = listeners::listen(keys, None).unwrap_or_default();
    for name in all.iter().filter(|one| one.protocol.sasl).map(|one| &one.name) {
        let key = own_key(name, "plain.sasl.jaas.config");
        let mechanisms = keys.get(&own_key(name, MECHANISMS)).or(keys.get(MECHANISMS));
        let has_plain = mechanisms.is_some_and(|all| all.split(',').any(|m| m.trim() == "PLAIN"));
        if !has_plain || keys.contains_key(&key) {
            continue;
        }
        let text = sordini_client::text::read(Path::new(path)).context(KEY)?;
        let sections = Login::read_file(&text)
            .map_err(|why| anyhow!("{KEY}: in each NAME {{ ... }}; of {path}, {why}"))?;
        let own = sections.get(&format!("{}.KafkaServer", name.to_lowercase()));
        let logins = own.or(sections.get("KafkaServer"));
        let logins = logins.with_context(|| format!("{KEY}: {path} has no section KafkaServer"))?;
        let plain = logins.iter().filter(|login| login.module == "PlainLoginModule");
        let quoted = |text: &str| format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\""));
        let mut options = Vec::new();
        for (user, password) in plain.flat_map(Login::users) {
            options.push(format!("{}={}", quoted(&format!("user_{user}")), quoted(password)));
        }
        // As in Kafka, the first module that has a user counts.
        options.reverse();
        found.insert(key, format!("PlainLoginModule required {};", options.join(" ")));
    }
    Ok(found)
}
