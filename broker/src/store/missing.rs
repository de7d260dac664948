//! Takes the place of the adapter in a build without tiered storage.

use crate::reload::Reloader;
use anyhow::{Result, bail};
use sordini_core::config::remote::RemoteSettings;
use sordini_net::ObjectStore;
use std::sync::Arc;

const MISSING: &str = "this build has no tiered storage (Cargo feature `tiered`); `cargo build \
                       --release` builds the whole program as target/release/sordini";

pub fn open(_: &str, _: &RemoteSettings, _: &Arc<Reloader>) -> Result<Arc<dyn ObjectStore>> {
    bail!(MISSING)
}

pub fn check(_: &str, _: &RemoteSettings) -> Result<Vec<(String, String)>> {
    bail!(MISSING)
}

pub fn probe(_: &str, _: &RemoteSettings) -> Result<String> {
    bail!(MISSING)
}
