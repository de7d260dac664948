//! `sordini store status`

use super::issues::{Issues, judge};
use super::survey::{self, StoreSurvey};
use crate::connect::BrokerArg;
use crate::output::{json_text, print, table, visible};
use anyhow::{Result, bail};
use clap::Args;
use serde_json::{Value, json};
use sordini_core::base::store_status::{Finding, StoreState, StoreStatus};
use std::collections::BTreeMap;

/// For the help text.
pub const EXAMPLES: &str = "\
Examples:
  sordini store status
  sordini store status --json | jq .problems

`sordini cluster check` fails for the same problems.";

/// `sordini store status`
#[derive(Args, Debug)]
pub struct StatusArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Runs the command.
pub fn run(args: &StatusArgs) -> Result<()> {
    let survey = args.broker.connect()?.with_retries(args.broker.timeout(), survey::take)?;
    if let (None, Some((node, why))) = (survey.statuses.first(), survey.silent.first()) {
        bail!("node {node}: {why}");
    }
    let issues = judge(&survey);
    Ok(print(&if args.json {
        json_text(as_json(&survey, &issues))
    } else {
        text(&survey, &issues)
    })?)
}

/// Each node's state and its cause.
fn states(survey: &StoreSurvey) -> BTreeMap<i32, (&'static str, &str)> {
    let known = survey.statuses.iter().map(|s| (s.node, (s.state.name(), s.detail.as_str())));
    let silent = survey.silent.iter().map(|(node, why)| (*node, ("unknown", why.as_str())));
    known.chain(silent).chain(survey.down.iter().map(|node| (*node, ("down", "")))).collect()
}

pub fn as_json(survey: &StoreSurvey, issues: &Issues) -> Value {
    let node = |(id, (state, detail))| json!({ "id": id, "state": state, "detail": detail });
    let findings = survey.statuses.iter().flat_map(|status| {
        status.findings.iter().map(
            |Finding { kind, topic, partition, from, to, detail, .. }| {
                json!({ "kind": kind.name(), "node": status.node, "topic": topic,
                    "partition": partition, "start_offset": from, "end_offset": to,
                    "detail": detail })
            },
        )
    });
    let controller = survey.controller();
    json!({
        "nodes": states(survey).into_iter().map(node).collect::<Vec<Value>>(),
        "controller": controller.map(|status| status.node),
        "claim": controller.map(|status| status.claim),
        "detects_copies": controller.map(|status| status.detects_copies),
        "has_recovery_point": controller.map(has_point),
        "recovery_point_age_ms": controller.and_then(|status| status.point_age_ms),
        "left_over_objects": controller.and_then(|status| status.left_over),
        "findings": findings.collect::<Vec<_>>(),
        "findings_omitted": omitted(survey),
        "problems": issues.problems,
        "warnings": issues.warnings,
    })
}

fn has_point(status: &StoreStatus) -> bool {
    status.has_point && status.state != StoreState::Empty
}

fn omitted(survey: &StoreSurvey) -> u64 {
    survey.statuses.iter().map(|status| status.omitted).sum()
}

fn text(survey: &StoreSurvey, issues: &Issues) -> String {
    let row = |(id, (state, _)): (i32, (&str, &str))| vec![id.to_string(), state.into()];
    let rows: Vec<Vec<String>> = states(survey).into_iter().map(row).collect();
    let mut lines = Vec::new();
    match survey.controller() {
        None => lines.push("no controller has reported on recovery points and objects".into()),
        Some(status) if status.state == StoreState::Disabled => {}
        Some(status) => {
            lines.push(match status.point_age_ms {
                Some(_) if !has_point(status) => "there is no current recovery point".into(),
                Some(ms) => format!("a restore would lose the last {} s", ms / 1000),
                None => "no recovery points are taken".into(),
            });
            if !status.detects_copies && rows.len() > 1 {
                lines.push("a node on a copy of the store is detected from feature level 4".into());
            }
        }
    }
    lines.extend(issues.problems.iter().map(|issue| format!("problem: {}", issue.message)));
    lines.extend(issues.warnings.iter().map(|issue| format!("warning: {}", issue.message)));
    lines.extend((omitted(survey) > 0).then(|| format!("and {} more", omitted(survey))));
    let lines: String = lines.iter().map(|line| format!("\n{}", visible(line))).collect();
    format!("{}{lines}\n", table(&["node", "store"], &rows))
}
