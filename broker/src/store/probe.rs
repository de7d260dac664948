//! The requests with which `sordini config check` tests an object store.

use super::adapter::options;
use super::conformance::{self, Conditions, IGNORES_CONDITIONS, unique_name};
use anyhow::{Context, Result, ensure};
use sordini_core::config::remote::RemoteSettings;
use sordini_core::metadata::remote::{OWNER_PREFIX, Owner};
use sordini_core::seam::store::{StoreOk, StoreRequest};
use sordini_store::{Location, Store};
use std::path::{Path, PathBuf};

/// Returns what has worked, and whether the prefix is claimed.
pub fn probe(url: &str, remote: &RemoteSettings) -> Result<String> {
    let stand_in = match &url.parse() {
        Ok(Location::Directory(root)) if !remote.is_read_only => stand_in(root),
        _ => None,
    };
    let store = match &stand_in {
        Some(directory) => Store::at(&Location::Directory(directory.clone()), &options(remote)),
        None => Store::open(url, &options(remote)),
    };
    let outcome = store.and_then(|store| test(&store, remote.is_read_only));
    // A check leaves nothing behind.
    _ = stand_in.map(std::fs::remove_dir);
    outcome
}

/// A directory to test in place of a missing one, where that would be created. The real one could
/// not be removed afterwards, since other checks and nodes may have begun to use it.
fn stand_in(root: &Path) -> Option<PathBuf> {
    let outermost = root.ancestors().take_while(|path| path.symlink_metadata().is_err()).last()?;
    Some(outermost.with_file_name(format!(".sordini-{}", unique_name())))
}

fn test(store: &Store, is_read_only: bool) -> Result<String> {
    let list = StoreRequest::List { prefix: OWNER_PREFIX.into(), after: None };
    let StoreOk::Keys { keys, .. } = store.execute(list).context("cannot list")? else {
        unreachable!("a listing returns keys")
    };
    let claim = match keys.iter().rfind(|key| Owner::number_of(key).is_some()) {
        Some(key) => format!("The prefix is already claimed ({key}): only its cluster can upload."),
        None => "No cluster has claimed the prefix.".into(),
    };
    if is_read_only {
        return Ok(format!("list works (read-only). {claim}"));
    }
    let outcome = conformance::run(store, &unique_name());
    ensure!(outcome.tested? == Conditions::Enforced, IGNORES_CONDITIONS);
    outcome.deleted?;
    Ok(format!("list, put, get and delete work. {claim}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_core::config::broker::BrokerConfig;

    #[test]
    fn concurrent_checks_of_a_missing_directory_all_pass() {
        let dir = tempfile::tempdir().expect("a scratch directory");
        let url = format!("file://{}/shared/store", dir.path().display());
        let remote = BrokerConfig::new(Default::default()).expect("the defaults").remote;
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| (0..20).for_each(|_| drop(probe(&url, &remote).expect("it works"))));
            }
        });
        assert_eq!(std::fs::read_dir(dir.path()).expect("it is there").count(), 0);
    }
}
