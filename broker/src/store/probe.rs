//! The requests with which `sordini config check` tests an object store.

use super::adapter::options;
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use sordini_core::config::remote::RemoteSettings;
use sordini_core::limits::Limits;
use sordini_core::metadata::remote::{OWNER_PREFIX, Owner};
use sordini_core::seam::store::{StoreErrorKind, StoreOk, StoreRequest};
use sordini_store::{Location, Options, Store};
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::time::Duration;

const BODY: Bytes = Bytes::from_static(b"Written by `sordini config check`; safe to delete.\n");

/// Returns what has worked, and whether the prefix is claimed.
pub fn probe(url: &str, remote: &RemoteSettings) -> Result<String> {
    let mut location = url.parse()?;
    let stand_in = match &location {
        Location::Directory(root) if !remote.is_read_only => stand_in(root),
        _ => None,
    };
    if let Some(directory) = &stand_in {
        location = Location::Directory(directory.clone());
    }
    let timeout = Duration::from_millis(Limits::default().store_timeout_ms);
    let store = Store::at(&location, &Options { timeout, ..options(remote) });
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

fn unique_name() -> String {
    format!("config-check-{:016x}", RandomState::new().hash_one(()))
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
    let prefix = format!("{}/", unique_name());
    let key = format!("{prefix}object");
    let put = store.execute(StoreRequest::Create { key: key.clone(), body: vec![BODY] });
    let tested = put.context("cannot put").and_then(|_| test_object(store, &key));
    let tested = tested.and_then(|()| test_listing(store, &prefix, &key));
    // Also after a failure, which may have had an effect.
    let deleted = store.execute(StoreRequest::Delete { key });
    tested.and(deleted.context("cannot delete"))?;
    Ok(format!("list, put, get and delete work. {claim}"))
}

fn test_object(store: &Store, key: &str) -> Result<()> {
    let get = StoreRequest::Get { key: key.into(), at: 2, len: 8 };
    let read = store.execute(get).context("cannot get")?;
    ensure!(read == StoreOk::Bytes(BODY.slice(2..10)), "a ranged get has returned wrong bytes");
    match store.execute(StoreRequest::Create { key: key.into(), body: vec![BODY] }) {
        Err(error) if error.kind == StoreErrorKind::Exists => Ok(()),
        Err(error) => Err(error).context("cannot put conditionally"),
        Ok(_) => bail!(
            "the store ignores If-None-Match, so two clusters could claim one prefix; use a \
             version with conditional writes"
        ),
    }
}

/// The adapter rejects a listing that ignores its prefix or `after`.
fn test_listing(store: &Store, prefix: &str, key: &str) -> Result<()> {
    let list = |after| store.execute(StoreRequest::List { prefix: prefix.into(), after });
    let listed = list(None).context("cannot list")?;
    ensure!(
        matches!(&listed, StoreOk::Keys { keys, .. } if *keys == [key]),
        "a listing lacks the object that was just put; use a store with consistent listings, and \
         no cache in front of it"
    );
    list(Some(key.into())).map(drop).context("cannot continue a listing")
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
