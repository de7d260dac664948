//! Opens the object store that a restore or a fork reads.

use anyhow::Result;
use sordini_core::seam::store::{StoreRequest, StoreResult};

/// Sends a request, and waits for its result.
pub type Execute = Box<dyn Fn(StoreRequest) -> StoreResult + Sync>;

/// `config` is that of the broker, which says where credentials may come from.
#[cfg(feature = "tiered")]
pub fn open(url: &str, is_read_only: bool, config: &[(String, String)]) -> Result<Execute> {
    use sordini_store::{Options, Store};
    let key = config.iter().rfind(|(key, _)| key == "remote.log.storage.instance.metadata.enable");
    let uses_instance_metadata = key.is_some_and(|(_, on)| on.trim().eq_ignore_ascii_case("true"));
    let store =
        Store::open(url, &Options { is_read_only, uses_instance_metadata, ..Options::default() })?;
    for (variable, why) in store.warnings() {
        eprintln!("sordini: warning: {variable}: {why}");
    }
    Ok(Box::new(move |request| store.execute(request)))
}

#[cfg(not(feature = "tiered"))]
pub fn open(_: &str, _: bool, _: &[(String, String)]) -> Result<Execute> {
    Err(crate::missing::error("tiered storage", "tiered"))
}
