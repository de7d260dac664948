//! `sordini test --from`: a test cluster on the newest recovery point of an object store.

use super::{System, store};
use crate::output::visible;
use anyhow::{Context, Result, anyhow, ensure};
use sordini_backup::import::Target;
use sordini_backup::restore::{self, Access};
use sordini_broker::testing::DataImage;
use sordini_core::seam::NodeId;
use sordini_http::testing::BrokerSpec;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;

/// How the notes begin that tell an operator how to start the result.
const ADVICE: [&str; 3] = ["tiered records", "the cluster ID", "every partition has one"];

/// Gives a spec the restored data, and read-only access to the history.
pub fn prepare(spec: &mut BrokerSpec, url: &str) -> Result<()> {
    let fixed = [
        ("remote.log.storage.system.enable", "true"),
        ("remote.log.storage.read.only", "true"),
        ("remote.log.storage.url", url),
    ];
    for key in fixed.map(|(key, _)| key).into_iter().chain(["node.id", "broker.id", "cluster.id"]) {
        ensure!(!spec.config.contains_key(key), "--from determines {key}: do not set it");
    }
    spec.config.extend(fixed.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let scratch = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir();
    let scratch = scratch.context("cannot create a temporary directory; set TMPDIR")?;
    let target = Target {
        data: scratch.path().into(),
        node: Some(NodeId(1)),
        config: spec.config.clone().into_iter().collect(),
        // The source's defaults are in its configuration files, and ours may be lower.
        keep_expired: true,
        skip_damaged: false,
    };
    let system = System::default().with_store(store::open(url, true, &target.config)?);
    let report = restore::from_store(&system, None, &target, Access::ReadOnly).map_err(
        |error| match error.to_string().contains("--skip-damaged") {
            true => anyhow!(
                "{error}. A fork skips nothing: use `sordini restore {url} --read-only \
                 --skip-damaged`, and serve its result"
            ),
            false => error,
        },
    )?;
    for note in report.notes.iter().filter(|note| !ADVICE.iter().any(|a| note.starts_with(a))) {
        eprintln!("sordini: {}", visible(note));
    }
    spec.image = Some(DataImage::read(&target.data)?);
    Ok(())
}
