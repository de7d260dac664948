//! Warns before a command deletes a replica that may be the last copy of offloaded records.

use super::survey;
use crate::confirm::despite;
use crate::output::warn;
use anyhow::Result;
use sordini_client::Cluster;
use sordini_core::base::store_status::{FindingKind, KEEPS_RECORDS};
use std::collections::BTreeSet;

/// A topic, a partition, and a running node whose replica is not in sync.
pub type Replica<'a> = (&'a str, i32, i32);

/// Warns of those whose node keeps records, or whose partition has a lost chunk.
pub fn guard(cluster: &mut Cluster, replicas: &[Replica<'_>], may_ask: bool) -> Result<()> {
    // The command may need less access than the survey.
    let survey = (!replicas.is_empty()).then(|| survey::take(cluster).ok()).flatten();
    let statuses = survey.map(|survey| survey.statuses).unwrap_or_default();
    let findings = statuses.iter().flat_map(|status| &status.findings);
    let lost = findings.filter(|finding| finding.kind == FindingKind::LostChunk);
    let lost = BTreeSet::from_iter(lost.map(|finding| (&*finding.topic, finding.partition)));
    let is_at_risk = |&&(topic, index, node): &&Replica<'_>| {
        lost.contains(&(topic, index))
            || statuses.iter().any(|one| one.node == node && one.detail.contains(KEEPS_RECORDS))
    };
    for node in BTreeSet::from_iter(replicas.iter().filter(is_at_risk).map(|replica| replica.2)) {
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
