//! Warns before a node leaves that may have the last copy of offloaded records.

use super::survey;
use crate::output::warn;
use sordini_client::Cluster;
use sordini_core::base::store_status::{
    FindingKind, KEEPS_RECORDS, SET_ASIDE, StoreState, StoreStatus,
};

/// Warns if a node that is to leave may have the records of lost chunks, and returns whether.
/// `None` if the survey fails, or the node does not respond and may have set records aside.
pub fn warn_of_leaving(cluster: &mut Cluster, node: i32) -> Option<bool> {
    // The command may need less access than the survey.
    let statuses = survey::take(cluster).ok()?.statuses;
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
    let may_have = keeps || lacks_chunks(&statuses);
    let is_tiered = statuses.iter().any(|status| status.has_tiered_topics);
    (may_have || !is_silent || !is_tiered).then_some(may_have)
}

/// Whether a node reports a lost chunk. `None` if the controller could not be asked, or is in no
/// state to find one.
pub fn has_lost_chunks(cluster: &mut Cluster) -> Option<bool> {
    let survey = survey::take(cluster).ok()?;
    let is_lacking = lacks_chunks(&survey.statuses);
    // An older release reports nothing, and is no failure.
    let is_known = survey.controller().is_some_and(would_find_losses)
        || survey.statuses.is_empty() && survey.failures.is_empty();
    (is_lacking || is_known).then_some(is_lacking)
}

fn would_find_losses(controller: &StoreStatus) -> bool {
    controller.state == StoreState::Ready || !controller.has_tiered_topics
}

fn lacks_chunks(statuses: &[StoreStatus]) -> bool {
    let mut findings = statuses.iter().flat_map(|status| &status.findings);
    findings.any(|finding| finding.kind == FindingKind::LostChunk)
}

fn keeping(statuses: &[StoreStatus]) -> impl Iterator<Item = i32> {
    statuses.iter().filter(|one| keeps_records(one)).map(|one| one.node)
}

/// Whether a node keeps offloaded records, in a replica or set aside.
pub(super) fn keeps_records(status: &StoreStatus) -> bool {
    [KEEPS_RECORDS, SET_ASIDE].iter().any(|words| status.detail.contains(words))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_controller_that_uses_the_store_vouches_for_its_chunks() {
        for state in StoreState::ALL {
            let mut controller = StoreStatus::default();
            controller.state = state;
            assert!(would_find_losses(&controller), "{state:?} without chunks");
            controller.has_tiered_topics = true;
            assert_eq!(would_find_losses(&controller), state == StoreState::Ready, "{state:?}");
        }
    }
}
