//! Chooses and opens the object store of tiered storage.

#[cfg(feature = "tiered")]
mod adapter;
#[cfg(not(feature = "tiered"))]
#[path = "store/missing.rs"]
mod adapter;
#[cfg(feature = "tiered")]
mod conformance;
#[cfg(feature = "tiered")]
mod gate;
#[cfg(feature = "tiered")]
mod probe;

use crate::config::{ConfigError, Membership, Properties, Settings, StoreReport};
use crate::reload::Reloader;
use anyhow::{Context, Result, ensure};
use sordini_core::config::broker::BrokerConfig;
use sordini_core::config::remote::RemoteSettings;
use sordini_net::ObjectStore;
use std::path::PathBuf;
use std::sync::Arc;

pub const ENABLE: &str = "remote.log.storage.system.enable";
pub const URL: &str = "remote.log.storage.url";
/// The keys that describe the store.
pub const KEYS: [&str; 3] =
    [URL, "remote.log.storage.read.only", "remote.log.storage.instance.metadata.enable"];
/// The name of the default store within a data directory.
pub const DIRECTORY: &str = "remote";
/// An upper bound of the core's requests in flight, each of which has a socket or a file.
pub const DESCRIPTORS: u64 = 96;

/// The store of a node that is given no URL.
#[derive(Clone, Debug, Default)]
pub enum DefaultStore {
    /// In its data directory, unless it is part of a cluster.
    #[default]
    Own,
    /// The directory that the nodes in one process share.
    Shared(PathBuf),
    /// A shared directory that is created on first use, and removed with the last node.
    #[cfg(feature = "testing")]
    Temporary(Arc<std::sync::OnceLock<tempfile::TempDir>>),
}

impl DefaultStore {
    fn url(&self, settings: &Settings) -> Result<String> {
        let path = match self {
            DefaultStore::Own => {
                ensure!(
                    settings.membership == Membership::Alone,
                    "a cluster needs an object store that all nodes share: set it to \
                     s3://BUCKET/PREFIX, az://CONTAINER/PREFIX or gs://BUCKET/PREFIX, or to \
                     file:///DIRECTORY on a shared file system"
                );
                settings.data.join(DIRECTORY)
            }
            DefaultStore::Shared(path) => path.clone(),
            #[cfg(feature = "testing")]
            DefaultStore::Temporary(shared) => {
                let new = tempfile::tempdir().context("cannot create a temporary directory")?;
                shared.get_or_init(|| new).path().into()
            }
        };
        let path = std::path::absolute(path)?;
        Ok(format!("file://{}", path.to_str().context("the default is not UTF-8; set the key")?))
    }

    /// Whoever has configured a plugin believes that history leaves the disk. It is only a warning
    /// if the node must still reach what it has stored here, or is one for development.
    fn beside_plugin(&self, key: &str, url: &str, settings: &Settings) -> Result<String> {
        let cause = format!("{key} is for a plugin of Kafka, and has no effect");
        let is_new = matches!(self, DefaultStore::Own) && !settings.data.join(DIRECTORY).is_dir();
        ensure!(
            !is_new,
            "it is not set, and {cause}, so history would stay in this node's data directory. Set \
             it to s3://BUCKET/PREFIX, or to {url} if that is intended"
        );
        Ok(format!(
            "It is not set, and {cause}: history stays on this machine, in {url}. To move it, stop \
             the node, copy that directory to a bucket, and set this key to s3://BUCKET/PREFIX."
        ))
    }
}

/// A valid URL, for which there are credentials.
pub struct StoreChoice {
    pub url: String,
    /// Keys and variables that may not do what was meant, each with the reason.
    pub warnings: Vec<(String, String)>,
    remote: RemoteSettings,
}

impl StoreChoice {
    /// None if tiered storage is disabled. It sends no request, since a node must start during an
    /// outage of its store.
    pub fn new(
        given: &Properties,
        settings: &Settings,
        config: &BrokerConfig,
        default: &DefaultStore,
    ) -> Result<Option<StoreChoice>, ConfigError> {
        let choose = || {
            let url = config.remote.url.clone().map_or_else(|| default.url(settings), Ok)?;
            let mut warnings = adapter::check(&url, &config.remote)?;
            if let Some(key) = given.plugin.as_ref().filter(|_| config.remote.url.is_none()) {
                warnings.push((URL.into(), default.beside_plugin(key, &url, settings)?));
            }
            anyhow::Ok(StoreChoice { url, warnings, remote: config.remote.clone() })
        };
        let key = if cfg!(feature = "tiered") { URL } else { ENABLE };
        let chosen = config.remote.is_enabled.then(choose).transpose();
        chosen.map_err(|error| ConfigError { key: key.into(), error: error.context(key) })
    }

    pub fn open(&self, reloader: &Arc<Reloader>) -> Result<Arc<dyn ObjectStore>> {
        tracing::info!(url = self.url, read_only = self.remote.is_read_only, "tiered storage");
        for (key, why) in &self.warnings {
            tracing::warn!("{key}: {why}");
        }
        adapter::open(&self.url, &self.remote, reloader).context(URL)
    }

    /// Tries each kind of request that the broker will send.
    pub fn probe(self) -> StoreReport {
        StoreReport { outcome: adapter::probe(&self.url, &self.remote), url: self.url }
    }
}
