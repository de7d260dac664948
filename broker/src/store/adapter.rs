//! Connects `sordini-store` to the event loop.

pub use super::probe::probe;
use anyhow::Result;
use sordini_core::config::remote::RemoteSettings;
use sordini_core::seam::store::StoreOp;
use sordini_net::{ObjectStore, StoreReply};
use sordini_store::{Options, Store};
use std::fmt;
use std::sync::Arc;

pub fn open(url: &str, remote: &RemoteSettings) -> Result<Arc<dyn ObjectStore>> {
    let store = Store::open(url, &options(remote))?;
    if let Some(route) = store.route() {
        tracing::info!("the object store is at {route}");
    }
    Ok(Arc::new(Adapter(store)))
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
        ..Options::default()
    }
}

struct Adapter(Store);

impl ObjectStore for Adapter {
    fn submit(&self, op: StoreOp, reply: StoreReply) {
        self.0.submit(op, reply);
    }
}

impl fmt::Debug for Adapter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Store")
    }
}
