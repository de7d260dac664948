//! The current JAAS users, delegation token key and HTTP secrets of a running broker.

use crate::config::renewable::{Group, Renewable};
use crate::config::{HttpSettings, OidcSettings, require_passwords};
use crate::reload::Reloader;
use anyhow::{Result, ensure};
use sordini_core::auth::accounts::Mechanism;
use sordini_core::auth::renewal::Renewal;
use sordini_core::config::broker::BrokerConfig;
use sordini_core::seam::Event;
use sordini_net::LoopWaker;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

const HTTP_KEYS: [&str; 3] =
    [HttpSettings::TOKEN, HttpSettings::METRICS_TOKEN, OidcSettings::CLIENT_SECRET];

pub(crate) struct Secrets {
    source: Arc<Renewable>,
    waker: LoopWaker,
    current: Mutex<Current>,
}

struct Current {
    /// Only its users and its token key are used.
    config: BrokerConfig,
    /// The same for the core, once they have changed.
    renewal: Option<Renewal>,
    http: BTreeMap<String, String>,
}

impl Secrets {
    /// Follows the secrets of `config`, which was just read from `source`.
    pub fn watch(
        source: &Arc<Renewable>,
        config: &BrokerConfig,
        waker: &LoopWaker,
        reloader: &Arc<Reloader>,
    ) -> Result<Arc<Secrets>> {
        let http = source.initial.clone();
        let current = Mutex::new(Current { config: config.clone(), renewal: None, http });
        let secrets = Arc::new(Secrets { source: source.clone(), waker: waker.clone(), current });
        let watch = |name: &str, group: Group, reload: fn(&Secrets) -> Result<()>| {
            let (source, secrets) = (source.clone(), secrets.clone());
            reloader.watch(name, move || source.files(group), move || reload(&secrets))
        };
        watch("the SASL secrets", Group::Logins, Secrets::reload_logins)?;
        watch("the HTTP secrets", Group::Http, Secrets::reload_http)?;
        Ok(secrets)
    }

    /// Gives the core the secrets that have changed since the configuration was first read.
    pub fn publish(&self) {
        if let Some(renewal) = &self.current().renewal {
            self.waker.tell(Event::Secrets(Box::new(renewal.clone())));
        }
    }

    /// Whether the JAAS configuration has a SCRAM password for a user.
    pub fn has_scram_user(&self, name: &str) -> bool {
        let current = self.current();
        let sasl = current.config.listeners.iter().filter_map(|listener| listener.sasl.as_ref());
        let mut users = sasl.flat_map(|sasl| sasl.users.keys());
        users.any(|(mechanism, user)| *mechanism != Mechanism::Plain && user == name)
    }

    /// See [`Monitor::http_secret`](crate::Monitor::http_secret).
    pub fn http(&self, key: &str, initial: &str) -> String {
        let is_of_key = self.source.initial.get(key).is_some_and(|value| value == initial);
        let current = self.current().http.get(key).filter(|_| is_of_key).cloned();
        current.unwrap_or_else(|| initial.to_owned())
    }

    fn reload_logins(&self) -> Result<()> {
        let old = self.current().config.clone();
        let is_login = |key: &str| Group::of(key) == Some(Group::Logins);
        let mut given = old.given.clone();
        given.retain(|key, _| !is_login(key));
        given.extend(self.source.read(Group::Logins)?.into_iter().filter(|(key, _)| is_login(key)));
        if given == old.given {
            return Ok(());
        }
        let config = BrokerConfig::new(given)?;
        require_passwords(&config).map_err(|invalid| invalid.error)?;
        ensure!(
            config.tokens.key.is_some() == old.tokens.key.is_some(),
            "adding or removing delegation.token.secret.key needs a restart"
        );
        if config.tokens.key != old.tokens.key {
            tracing::warn!("delegation.token.secret.key has changed: earlier tokens are invalid");
        }
        let renewal = Renewal::new(&config, crate::server::seed()?);
        self.current().config = config;
        self.current().renewal = Some(renewal);
        self.publish();
        tracing::info!("SASL secrets reloaded");
        Ok(())
    }

    fn reload_http(&self) -> Result<()> {
        let keys = self.source.read(Group::Http)?;
        // Whether there is a token decides who needs none, which is checked only at the start.
        for key in HTTP_KEYS {
            let [had, has] = [&self.source.initial, &keys]
                .map(|keys| keys.get(key).is_some_and(|value| !value.is_empty()));
            ensure!(had == has, "adding or removing {key} needs a restart");
        }
        let token = keys.get(HttpSettings::TOKEN).filter(|token| !token.is_empty());
        ensure!(
            token.is_none() || token != keys.get(HttpSettings::METRICS_TOKEN),
            "http.metrics.token must differ from http.token, which can change everything"
        );
        if self.current().http != keys {
            self.current().http = keys;
            tracing::info!("HTTP secrets reloaded");
        }
        Ok(())
    }

    fn current(&self) -> MutexGuard<'_, Current> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
