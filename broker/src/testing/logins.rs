//! SASL users from names and passwords, without JAAS syntax.

use crate::Builder;
use crate::config::{Properties, listeners};
use anyhow::{Result, ensure};
use sordini_core::auth::accounts::Mechanism;
use sordini_core::config::listener::{own_key, setting};
use std::collections::BTreeMap;

const MECHANISMS: &str = "sasl.enabled.mechanisms";
/// Every node derives the SCRAM keys of every user at each start.
const USERS_MAX: usize = 100;

impl Builder {
    /// Lets these users, given with their passwords, log in on every SASL listener. Call it after
    /// setting the listeners.
    ///
    /// The mechanisms default to PLAIN and both SCRAM variants. If `listeners` is not set, the
    /// one listener becomes SASL_PLAINTEXT.
    pub fn users(mut self, users: &BTreeMap<String, String>) -> Result<Builder> {
        if users.is_empty() {
            return Ok(self);
        }
        let options = jaas_options(users)?;
        let defaults = &mut self.layout.defaults;
        defaults.retain(|(key, _)| *key != "listeners");
        defaults.push(("listeners", "SASL_PLAINTEXT://127.0.0.1:0".into()));
        defaults.push((MECHANISMS, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512".into()));
        let mut given =
            Properties::read(self.config_file.as_deref(), &self.overrides, &self.layout)?;
        if !given.invalid.is_empty() {
            given.enforce()?;
        }
        let (keys, mut has_login) = (&given.keys, false);
        for listener in listeners::listen(keys, None)?.iter().filter(|one| one.protocol.sasl) {
            let enabled = setting(keys, &listener.name, MECHANISMS).unwrap_or_default();
            for mechanism in enabled.split(',').filter_map(|name| Mechanism::parse(name.trim())) {
                let module = match mechanism {
                    Mechanism::Plain => "plain.PlainLoginModule",
                    Mechanism::Scram(_) => "scram.ScramLoginModule",
                    Mechanism::Bearer => continue,
                };
                let key = format!("{}.sasl.jaas.config", mechanism.name().to_lowercase());
                let key = own_key(&listener.name, &key);
                ensure!(
                    !keys.contains_key(&key),
                    "users would replace {key}; set only one of them"
                );
                let line = format!("org.apache.kafka.common.security.{module} required{options};");
                (self, has_login) = (self.set(key, line), true);
            }
        }
        ensure!(
            has_login,
            "users need a listener with SASL and PLAIN or SCRAM; add one to listeners, such as \
             SASL_PLAINTEXT://127.0.0.1:0"
        );
        Ok(self)
    }
}

fn jaas_options(users: &BTreeMap<String, String>) -> Result<String> {
    ensure!(users.len() <= USERS_MAX, "there can be at most {USERS_MAX} users");
    let mut options = String::new();
    for (name, password) in users {
        let is_special = |c: char| c.is_whitespace() || c.is_control() || "=;\"'$".contains(c);
        ensure!(
            !name.is_empty() && !name.contains(is_special),
            "invalid user name {name:?}: it must not be empty or contain spaces, quotes, =, ; or $"
        );
        ensure!(!password.is_empty(), "the password of user {name} is empty; set one");
        // Escaping the brace keeps ${...} from being taken for a config provider.
        let escaped = password.replace('\\', "\\\\").replace('"', "\\\"").replace('{', "\\{");
        options += &format!(" user_{name}=\"{escaped}\"");
    }
    Ok(options)
}
