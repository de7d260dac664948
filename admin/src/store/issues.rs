//! Judges a survey of the store. Pure, so that every rule has a test.

use super::survey::StoreSurvey;
use crate::output::count;
use crate::remedy::{Action, Remedy};
use serde::Serialize;
use sordini_core::base::store_status::{Finding, FindingKind, StoreState, StoreStatus};
use sordini_core::metadata::is_internal;
use sordini_core::metadata::remote::CUT_PREFIX;
use std::collections::BTreeMap;

/// A recovery point is old after three intervals and this time for its uploads, ms.
const POINT_SLACK_MS: u64 = 60_000;

const COPY_ADVICE: &str = "It is a mirror's copy: if the source still has its records, delete the \
    topic here to copy it afresh; otherwise trim it after `sordini mirror stop`";

/// Something that an operator should know.
#[derive(Debug, Default, Serialize)]
pub struct Issue {
    /// For scripts.
    pub kind: &'static str,
    /// For people.
    pub message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition: Option<i32>,
    /// None if it should pass by itself, or with the remedy of another.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remedy: Option<Remedy>,
}

/// What fails a check, and what does not.
#[derive(Debug, Default, Serialize)]
pub struct Issues {
    pub problems: Vec<Issue>,
    pub warnings: Vec<Issue>,
}

impl Issue {
    pub fn new(kind: &'static str, message: String) -> Issue {
        Issue { kind, message, ..Issue::default() }
    }

    pub fn of_node(kind: &'static str, id: i32, what: &str) -> Issue {
        Issue { node: Some(id), ..Issue::new(kind, format!("node {id} {what}")) }
    }

    pub fn with(self, remedy: impl Into<Remedy>) -> Issue {
        Issue { remedy: Some(remedy.into()), ..self }
    }

    fn of_finding(kind: &'static str, of: &Finding, what: &str) -> Issue {
        let (topic, partition) = (Some(of.topic.clone()), Some(of.partition));
        let message = format!("{}-{} {what}", of.topic, of.partition);
        Issue { topic, partition, ..Issue::new(kind, message) }
    }
}

impl Issues {
    fn add(&mut self, is_problem: bool, issue: Issue) {
        let all = if is_problem { &mut self.problems } else { &mut self.warnings };
        all.push(issue);
    }
}

/// What is wrong with the store, and with the records on the disks.
pub fn judge(survey: &StoreSurvey) -> Issues {
    let mut issues = Issues::default();
    nodes(survey, &mut issues);
    // Below feature level 4, the controller may run a release that cannot report.
    let expects_report = |status: &StoreStatus| status.has_tiered_topics && status.detects_copies;
    match survey.controller() {
        Some(status) => objects(status, &survey.down, &mut issues),
        None if survey.statuses.iter().any(expects_report) => {
            let what = "no controller has reported on the object store, so chunks may be lost";
            issues.add(true, Issue::new("store_unknown", what.into()));
        }
        None => {}
    }
    corruption(survey, &mut issues);
    issues
}

fn nodes(survey: &StoreSurvey, issues: &mut Issues) {
    use StoreState::*;
    let all_are = |state| survey.statuses.iter().all(|status| status.state == state);
    let is_needed = survey.statuses.iter().any(|status| status.has_tiered_topics);
    if all_are(ReadOnly) || all_are(Disabled) && !is_needed {
        return;
    }
    for status in survey.statuses.iter().filter(|status| status.state != Ready) {
        let is_problem = match status.state {
            Checking => false,
            // The keys are added in a rolling restart, which must pass the check.
            Disabled | ReadOnly => is_needed || status.is_controller && !status.detects_copies,
            _ => true,
        };
        let what = format!("does not upload to the object store: {}", status.detail);
        // While a node uploads, it is the others that have the wrong store.
        let may_move = status.claim > 0 && survey.statuses.iter().all(|other| other.state != Ready);
        let remedy = match status.state {
            Checking => None,
            Empty | Unclaimed | Incomplete | Behind if may_move => {
                Some(after_upgrade(status, Action::MoveStore.by("store move")))
            }
            _ => Some(Action::Configure.into()),
        };
        let issue = Issue::of_node("store_unusable", status.node, &what);
        issues.add(is_problem, Issue { remedy, ..issue });
    }
    let is_keeping =
        |one: &&StoreStatus| one.state == Ready && super::last_copy::keeps_records(one);
    for status in survey.statuses.iter().filter(is_keeping) {
        let what = status.detail.trim_start_matches("it ");
        issues.add(false, Issue::of_node("last_copy", status.node, what));
    }
    for (node, why) in &survey.silent {
        let what = format!("has not reported on the object store: {why}");
        issues.add(false, Issue::of_node("store_unknown", *node, &what));
    }
}

/// The commands of the store need feature level 4.
fn after_upgrade(status: &StoreStatus, remedy: Remedy) -> Remedy {
    if status.detects_copies { remedy } else { Action::Upgrade.by("cluster features --upgrade") }
}

fn objects(status: &StoreStatus, down: &[i32], issues: &mut Issues) {
    let is_old = |ms: &u64| *ms > 3 * status.point_interval_ms + POINT_SLACK_MS;
    if let Some(ms) = status.point_age_ms.filter(|ms| is_old(ms) && status.claim > 0) {
        let message = format!(
            "a restore from the store would lose {} s; the log of node {} says why",
            ms / 1000,
            status.node
        );
        issues.add(true, Issue::new("recovery_point_old", message));
    }
    for finding @ Finding { topic, partition, from, to, detail, .. } in &status.findings {
        let (remedy, what) = match finding.kind {
            FindingKind::LostChunk => {
                let last = to.saturating_sub(1);
                let advice = "Unless a replica uploads them again, put the object back, or give \
                              them up with `sordini store skip`";
                let skip = format!("store skip {topic} --partition {partition} --offset {last}");
                let remedy = match detail.starts_with(CUT_PREFIX) {
                    true => Action::RestoreObject.into(),
                    false => after_upgrade(status, Action::SkipChunk.by(skip)),
                };
                let mut what =
                    format!("lacks offsets {from} to {last} in the store: {detail}. {advice}");
                if !down.is_empty() {
                    what += ". A node that is down may have them, and may delete them when it \
                             starts: first copy its data directory, for `sordini restore \
                             --local-only`";
                }
                (Some(remedy), what)
            }
            // It is still reported after the partition has returned, until the next point.
            FindingKind::StalePartition => {
                (None, format!("ends at offset {to} in the recovery point, because {detail}"))
            }
            _ => continue,
        };
        let issue = Issue::of_finding(finding.kind.name(), finding, &what);
        issues.add(remedy.is_some(), Issue { remedy, ..issue });
    }
    if let Some(left) = status.left_over.filter(|left| *left > 0) {
        let left = count(left, "left-over object");
        let message = format!("the store has {left}; see `sordini store clean --dry-run`");
        issues.add(
            false,
            Issue::new("left_over", message).with(Action::CleanStore.by("store clean")),
        );
    }
}

/// Records are unrepairable if every replica has marked them as corrupt.
fn corruption(survey: &StoreSurvey, issues: &mut Issues) {
    let mut partitions = BTreeMap::<(String, i32), Vec<(i32, &Finding)>>::new();
    for status in &survey.statuses {
        for one in status.findings.iter().filter(|f| f.kind == FindingKind::CorruptRecords) {
            let place = (one.topic.clone(), one.partition);
            partitions.entry(place).or_default().push((status.node, one));
        }
    }
    for (place, marks) in partitions {
        let lacks = |node: &i32, offset: u64| {
            marks.iter().any(|(of, mark)| of == node && (mark.from..mark.to).contains(&offset))
        };
        let replicas = survey.replicas.get(&place);
        let is_lost = |offset| replicas.is_some_and(|all| all.iter().all(|n| lacks(n, offset)));
        let lost = marks.iter().find(|(_, mark)| is_lost(mark.from));
        let (node, mark) = *lost.unwrap_or(&marks[0]);
        let what = format!("has corrupt records from offset {}", mark.from);
        let is_copy = survey.copies.as_ref().map(|copies| copies.contains(&place.0));
        let (kind, what) = match lost {
            Some(_) if is_copy == Some(true) => {
                ("unrepairable", format!("{what} on all replicas. {COPY_ADVICE}"))
            }
            Some(_) => ("unrepairable", format!("{what} on all replicas; see docs/recovery.md")),
            None => ("corrupt_records", format!("{what} on node {node}, which await repair")),
        };
        let configs = survey.configs.get(&place.0).map_or(&[][..], Vec::as_slice);
        // The broker refuses to trim its own topics, and copies.
        let remedy = lost.and_then(|_| match is_internal(&place.0) {
            true => Some(Action::Restore.into()),
            false if is_copy? => Some(Remedy::copy_again(&place.0, configs)),
            false => Some(Remedy::trim((&place.0, place.1), mark.to, configs)),
        });
        issues.add(lost.is_some(), Issue { remedy, ..Issue::of_finding(kind, mark, &what) });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use StoreState::*;
    use sordini_core::base::store_status::KEEPS_RECORDS;

    fn cluster(states: [StoreState; 3]) -> StoreSurvey {
        let status = |(node, state)| {
            let mut status = StoreStatus::default();
            (status.node, status.state, status.is_controller) = (node, state, node == 1);
            (status.claim, status.detects_copies) = (1, true);
            status
        };
        StoreSurvey { statuses: (1..).zip(states).map(status).collect(), ..Default::default() }
    }

    fn finding(kind: FindingKind, from: u64, to: u64) -> Finding {
        let mut finding = Finding::default();
        (finding.kind, finding.topic, finding.from, finding.to) = (kind, "t".into(), from, to);
        finding
    }

    fn kinds(survey: &StoreSurvey) -> [String; 2] {
        let Issues { problems, warnings } = judge(survey);
        [problems, warnings].map(|all| Vec::from_iter(all.iter().map(|one| one.kind)).join(" "))
    }

    #[test]
    fn a_node_without_the_keys_is_a_problem_once_a_topic_is_tiered() {
        for same in [Ready, Disabled, ReadOnly] {
            assert_eq!(kinds(&cluster([same; 3])), ["", ""]);
        }
        assert_eq!(kinds(&cluster([Ready, Minority, Ready])), ["store_unusable", ""]);
        let mut survey = cluster([Ready, Ready, Disabled]);
        assert_eq!(kinds(&survey), ["", "store_unusable"]);
        survey.statuses[0].has_tiered_topics = true;
        assert_eq!(kinds(&survey), ["store_unusable", ""]);
    }

    #[test]
    fn tiered_topics_are_not_healthy_without_the_controllers_report() {
        let mut survey = cluster([Ready; 3]);
        survey.statuses.remove(0);
        assert_eq!(kinds(&survey), ["", ""]);
        survey.statuses[0].has_tiered_topics = true;
        assert_eq!(kinds(&survey), ["store_unknown", ""]);
    }

    #[test]
    fn old_points_and_lost_chunks_are_problems() {
        let mut survey = cluster([Ready; 3]);
        let controller = &mut survey.statuses[0];
        (controller.point_age_ms, controller.left_over) = (Some(POINT_SLACK_MS + 1), Some(2));
        controller.findings = vec![
            finding(FindingKind::LostChunk, 0, 10),
            finding(FindingKind::StalePartition, 20, 20),
        ];
        assert_eq!(kinds(&survey), ["recovery_point_old lost_chunk", "stale_partition left_over"]);
    }

    #[test]
    fn a_node_that_keeps_a_last_copy_is_named() {
        let mut survey = cluster([Ready; 3]);
        survey.statuses[2].detail = format!("it {KEEPS_RECORDS}");
        assert_eq!(kinds(&survey), ["", "last_copy"]);
        assert_eq!(judge(&survey).warnings[0].message, format!("node 3 {KEEPS_RECORDS}"));
    }

    #[test]
    fn a_move_is_advised_only_if_no_node_has_the_store() {
        let action = |survey: &StoreSurvey| judge(survey).problems.remove(0).remedy.unwrap().action;
        assert_eq!(action(&cluster([Empty, Ready, Ready])), Action::Configure);
        let mut survey = cluster([Empty; 3]);
        assert_eq!(action(&survey), Action::MoveStore);
        survey.statuses[0].detects_copies = false;
        assert_eq!(action(&survey), Action::Upgrade);
    }

    #[test]
    fn corrupt_records_are_a_problem_if_no_replica_has_them() {
        let mut survey = cluster([Disabled; 3]);
        survey.replicas.insert(("t".into(), 0), vec![1, 2]);
        survey.statuses[0].findings = vec![finding(FindingKind::CorruptRecords, 0, 10)];
        survey.statuses[1].findings = vec![finding(FindingKind::CorruptRecords, 10, 20)];
        assert_eq!(kinds(&survey), ["", "corrupt_records"]);
        survey.statuses[1].findings[0].from = 9;
        assert_eq!(kinds(&survey), ["unrepairable", ""]);
    }

    #[test]
    fn internal_topics_and_copies_are_not_trimmed() {
        for (topic, action) in [
            ("t", Action::Trim),
            ("__consumer_offsets", Action::Restore),
            ("copy", Action::CopyAgain),
        ] {
            let mut survey = cluster([Disabled; 3]);
            survey.copies = Some(["copy".into()].into());
            survey.replicas.insert((topic.into(), 0), vec![1]);
            survey.statuses[0].findings = vec![finding(FindingKind::CorruptRecords, 0, 10)];
            survey.statuses[0].findings[0].topic = topic.into();
            assert_eq!(judge(&survey).problems.remove(0).remedy.unwrap().action, action);
            survey.copies = None;
            let remedy = judge(&survey).problems.remove(0).remedy;
            assert_eq!(remedy.is_some(), action == Action::Restore, "{topic} may be a copy");
        }
    }
}
