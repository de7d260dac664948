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

/// Warns if a node that is to leave may have the records of lost chunks, and returns whether.
pub fn warn_of_leaving(cluster: &mut Cluster, node: i32) -> bool {
    let statuses = statuses(cluster);
    let keeps = keeping(&statuses).any(|one| one == node);
    let is_silent = statuses.iter().all(|status| status.node != node);
    if keeps {
        warn(&format!(
            "node {node} {KEEPS_RECORDS}, and stays in the cluster while it runs, until their \
             chunks are back or given up: see `sordini store status`"
        ));
    } else if is_silent && lacks_chunks(&statuses) {
        warn(&format!(
            "node {node} does not respond, and {KEEPS_RECORDS}: see `sordini store status`"
        ));
    }
    keeps || lacks_chunks(&statuses)
}

/// Whether a node reports a lost chunk. `None` if the controller, which knows, could not be asked.
pub fn has_lost_chunks(cluster: &mut Cluster) -> Option<bool> {
    let survey = survey::take(cluster).ok()?;
    let is_lacking = lacks_chunks(&survey.statuses);
    // An older release reports nothing, and is no failure.
    let is_known =
        survey.controller().is_some() || survey.statuses.is_empty() && survey.failures.is_empty();
    (is_lacking || is_known).then_some(is_lacking)
}

fn lacks_chunks(statuses: &[StoreStatus]) -> bool {
    let mut findings = statuses.iter().flat_map(|status| &status.findings);
    findings.any(|finding| finding.kind == FindingKind::LostChunk)
}

/// The command may need less access than the survey.
fn statuses(cluster: &mut Cluster) -> Vec<StoreStatus> {
    survey::take(cluster).map(|survey| survey.statuses).unwrap_or_default()
}

fn keeping(statuses: &[StoreStatus]) -> impl Iterator<Item = i32> {
    statuses.iter().filter(|one| one.detail.contains(KEEPS_RECORDS)).map(|one| one.node)
}
