//! Warns before a command deletes a replica that may be the last copy of offloaded records.

use super::survey;
use crate::confirm::despite;
use crate::output::warn;
use anyhow::Result;
use sordini_client::Cluster;
use sordini_core::base::store_status::{FindingKind, KEEPS_RECORDS, StoreStatus};
use std::collections::BTreeSet;

/// A topic, a partition, and a running node with a replica of it.
pub type Replica<'a> = (&'a str, i32, i32);

/// Before an unclean election: warns of the nodes that keep records, and of the survivors whose
/// partition has a lost chunk.
pub fn guard(cluster: &mut Cluster, survivors: &[Replica<'_>], may_ask: bool) -> Result<()> {
    let statuses = statuses(cluster);
    let findings = statuses.iter().flat_map(|status| &status.findings);
    let lost = findings.filter(|finding| finding.kind == FindingKind::LostChunk);
    let lost = BTreeSet::from_iter(lost.map(|finding| (&*finding.topic, finding.partition)));
    let at_risk = survivors.iter().filter(|(topic, index, _)| lost.contains(&(*topic, *index)));
    for node in BTreeSet::from_iter(at_risk.map(|replica| replica.2).chain(keeping(&statuses))) {
        let risk = format!(
            "node {node} {KEEPS_RECORDS}, which this change can delete: see `sordini store \
             status`. First stop it and copy its data directory, for `sordini restore --local-only`"
        );
        match may_ask {
            true => despite(&risk, "go on")?,
            false => warn(&risk),
        }
    }
    Ok(())
}

/// Explains why the decommissioning of a node that keeps records will not end.
pub fn warn_of_wait(cluster: &mut Cluster, node: i32) {
    if keeping(&statuses(cluster)).any(|one| one == node) {
        warn(&format!(
            "node {node} {KEEPS_RECORDS}, and stays in the cluster until their chunks are back or \
             given up: see `sordini store status`"
        ));
    }
}

/// The command may need less access than the survey.
fn statuses(cluster: &mut Cluster) -> Vec<StoreStatus> {
    survey::take(cluster).map(|survey| survey.statuses).unwrap_or_default()
}

fn keeping(statuses: &[StoreStatus]) -> impl Iterator<Item = i32> {
    statuses.iter().filter(|one| one.detail.contains(KEEPS_RECORDS)).map(|one| one.node)
}
