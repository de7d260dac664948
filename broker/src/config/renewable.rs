//! The keys whose values are read again while the broker runs.

use super::properties::{Keys, Properties};
use super::{jaas_file, providers};
use crate::builder::Builder;
use crate::reload::{Reloader, is_stream};
use anyhow::{Result, ensure};
use sordini_core::config::table;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Keys that are renewed together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Group {
    Tls,
    Logins,
    Http,
}

impl Group {
    pub fn of(key: &str) -> Option<Group> {
        let name = if key == jaas_file::KEY { key } else { table::given(key)?.name };
        match name {
            jaas_file::KEY | "sasl.jaas.config" | "delegation.token.secret.key" => {
                Some(Group::Logins)
            }
            "http.token" | "http.metrics.token" | "http.oidc.client.secret" => Some(Group::Http),
            "ssl.key.password" => Some(Group::Tls),
            name => {
                let is_store =
                    name.starts_with("ssl.keystore.") || name.starts_with("ssl.truststore.");
                is_store.then_some(Group::Tls)
            }
        }
    }
}

/// A broker's configuration as the source of renewed values.
pub(crate) struct Renewable {
    /// The values at the start.
    pub initial: Keys,
    /// The keys with their placeholders, as of the start or the last SIGHUP.
    written: Mutex<Keys>,
}

impl Renewable {
    /// Only SIGHUP rereads the configuration file: an edit may be meant for the next restart.
    pub fn new(
        given: &Properties,
        builder: &Builder,
        reloader: &Arc<Reloader>,
    ) -> Result<Arc<Self>> {
        let written = Mutex::new(given.written.clone());
        let renewable = Arc::new(Renewable { initial: given.keys.clone(), written });
        let Some(path) = builder.config_file.clone().filter(|path| !is_stream(path)) else {
            return Ok(renewable);
        };
        let (overrides, layout) = (builder.overrides.clone(), builder.layout.clone());
        let (shared, first) = (renewable.clone(), given.written.clone());
        reloader.watch("the configuration file", Vec::new, move || {
            let mut given = Properties::read(Some(&path), &overrides, &layout)?;
            // A group reports its own errors.
            given.invalid.retain(|invalid| Group::of(&invalid.key).is_none());
            if let Some(invalid) = given.invalid.pop() {
                return Err(given.locate(invalid));
            }
            let keys = BTreeSet::from_iter(first.keys().chain(given.written.keys()));
            for key in keys.into_iter().filter(|key| Group::of(key).is_none()) {
                if first.get(key) != given.written.get(key) && !key.starts_with(providers::NAMES) {
                    tracing::warn!("{key} has changed, which takes effect at the next restart");
                }
            }
            *shared.written() = given.written;
            Ok(())
        })?;
        Ok(renewable)
    }

    /// The files from which the values of a group come.
    pub fn files(&self, group: Group) -> Vec<PathBuf> {
        let (written, mut all) = (self.written(), Vec::new());
        for (key, value) in written.iter().filter(|(key, _)| Group::of(key) == Some(group)) {
            match key.as_str() {
                jaas_file::KEY => all.push(PathBuf::from(value)),
                _ => all.extend(providers::files(value, &written)),
            }
        }
        all
    }

    /// The initial keys, with the current values of a group.
    pub fn read(&self, group: Group) -> Result<Keys> {
        let (written, mut keys) = (self.written().clone(), self.initial.clone());
        keys.retain(|key, _| Group::of(key) != Some(group));
        for (key, value) in written.iter().filter(|(key, _)| Group::of(key) == Some(group)) {
            if key == jaas_file::KEY {
                continue;
            }
            let resolved = match (providers::resolve(key, value, &written), self.initial.get(key)) {
                // A store's password file may be deleted after the start. A wrong password shows.
                (Err(_), Some(initial)) if key.ends_with(".password") => initial.clone(),
                (resolved, _) => resolved?,
            };
            let was_empty = value.is_empty() || self.initial.get(key).is_some_and(String::is_empty);
            ensure!(was_empty || !resolved.is_empty(), "{key} is empty; check its file");
            keys.insert(key.clone(), resolved);
        }
        if let Some(path) = written.get(jaas_file::KEY).filter(|_| group == Group::Logins) {
            let users = jaas_file::users(path, &keys)?;
            keys.extend(users);
        }
        Ok(keys)
    }

    fn written(&self) -> MutexGuard<'_, Keys> {
        self.written.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
