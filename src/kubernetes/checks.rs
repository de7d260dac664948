//! Refuses values with which the nodes would not start, or not find their cluster and data.

use super::JobArgs;
use super::objects::{Pod, StatefulSet};
use crate::output::{combine_errors, story, warn};
use anyhow::{Context, Result, ensure};
use sordini_broker::config::{self, ConfigError, Overrides};

/// A file that a Job lacks in these directories is missing in the nodes' pods too.
const MOUNTED: [&str; 2] = ["/etc/sordini/tls/", "/etc/sordini/external/"];

/// Judges the configuration as `serve` will.
pub fn configuration(args: &JobArgs) -> Result<()> {
    ensure!(
        args.missing_secret.is_empty(),
        "create the Secret {} first, or correct its name",
        args.missing_secret.join(" and the Secret ")
    );
    let Some(file) = &args.config else { return Ok(()) };
    let overrides = Overrides { skip_unknown: true, ..Overrides::default() };
    let mut errors = Vec::new();
    for ConfigError { key, error } in config::check(file, &overrides)?.errors {
        let text = story(&error);
        let depends_on_the_pod = key == "remote.log.storage.url"
            || ["cannot resolve", "os error"].iter().any(|words| text.contains(*words));
        let is_mounted_here = MOUNTED.iter().any(|directory| text.contains(*directory));
        if args.partial && depends_on_the_pod && !is_mounted_here {
            // Later errors may follow from this one.
            warn(&format!("the configuration cannot be checked outside a node's pod: {text}"));
            break;
        }
        errors.push(error);
    }
    combine_errors(errors).context("the nodes would not start with this configuration")
}

/// Refuses to change what the data directories depend on.
pub fn transition(live: &StatefulSet, wanted: &StatefulSet, pods: &[Pod]) -> Result<()> {
    // After a mistake that was applied unchecked, the pods that still work know better.
    let working = pods.iter().find(|pod| pod.is_ready()).map(Pod::spec);
    let (old, new) = (working.unwrap_or(live.pod()), wanted.pod());
    // The chart renders `founders: 1` as 3 while there are several replicas.
    let is_stopping = wanted.replicas() == 0 && (old.founders(), new.founders()) == (3, 1);
    ensure!(
        old.founders() == new.founders() || old.founders() == 1 || is_stopping,
        "this cluster has {0} founders for good: set founders={0}, and at least as many replicas. \
         To start anew without its data, uninstall it and delete its PersistentVolumeClaims",
        old.founders()
    );
    if working.is_none() {
        return Ok(());
    }
    ensure!(
        old.domain() == new.domain(),
        "the nodes know each other in the domain {}: restore clusterDomain",
        old.domain()
    );
    let (id, new_id) = (old.variable("KAFKA_CLUSTER_ID"), new.variable("KAFKA_CLUSTER_ID"));
    ensure!(
        id.is_empty() || new_id.is_empty() || id == new_id,
        "the volumes belong to the cluster {id}: restore cluster.id"
    );
    let (old, new) = (&old.0["securityContext"], &new.0["securityContext"]);
    ensure!(
        new["runAsUser"].is_null()
            || old["runAsUser"] == new["runAsUser"]
            || old["fsGroup"] != new["fsGroup"]
            || new["fsGroupChangePolicy"] != "OnRootMismatch",
        "user {} could not write the existing files: change podSecurityContext.fsGroup too, so \
         that Kubernetes hands them over",
        new["runAsUser"]
    );
    Ok(())
}
