//! Connects `sordini-store` to the event loop.

use super::gate::Gate;
pub use super::probe::probe;
use crate::reload::Reloader;
use anyhow::Result;
use sordini_core::config::remote::RemoteSettings;
use sordini_core::limits::Limits;
use sordini_core::seam::store::StoreOp;
use sordini_net::{ObjectStore, StoreReply};
use sordini_store::{Location, Options, Store};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

pub fn open(
    url: &str,
    remote: &RemoteSettings,
    reloader: &Arc<Reloader>,
) -> Result<Arc<dyn ObjectStore>> {
    let store = Arc::new(Store::open(url, &options(remote))?);
    if let Some(route) = store.route() {
        tracing::info!("the object store is at {route}");
    }
    let (files, weak) = (store.files().to_vec(), Arc::downgrade(&store));
    if !files.is_empty() {
        let reload = move || {
            weak.upgrade().map_or(Ok(()), |store| store.reload())?;
            tracing::info!("the object store's CAs and credentials were reloaded");
            anyhow::Ok(())
        };
        reloader.watch("the object store's CAs and credentials", move || files.clone(), reload)?;
    }
    let needs_test = !remote.is_read_only && !matches!(url.parse(), Ok(Location::Directory(_)));
    let gate = needs_test.then(|| Gate::start(&store, url)).transpose()?;
    Ok(Arc::new(Adapter { store, gate }))
}

/// Validates the URL and the variables, and returns the warnings about those.
pub fn check(url: &str, remote: &RemoteSettings) -> Result<Vec<(String, String)>> {
    // A read-only store creates no directory.
    let store = Store::open(url, &Options { is_read_only: true, ..options(remote) })?;
    Ok(store.warnings().clone().into_iter().collect())
}

pub fn options(remote: &RemoteSettings) -> Options {
    Options {
        is_read_only: remote.is_read_only,
        uses_instance_metadata: remote.uses_instance_metadata,
        timeout: Duration::from_millis(Limits::default().store_timeout_ms),
        ..Options::default()
    }
}

struct Adapter {
    store: Arc<Store>,
    gate: Option<Gate>,
}

impl ObjectStore for Adapter {
    fn submit(&self, op: StoreOp, reply: StoreReply) {
        match &self.gate {
            Some(gate) => gate.submit(&self.store, op, reply),
            None => self.store.submit(op, reply),
        }
    }
}

impl fmt::Debug for Adapter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Store")
    }
}
