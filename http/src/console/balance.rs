//! The load and the marks of the nodes, and the controller's plan and history.

use super::survey::{Survey, reason, refusal};
use crate::caller::{CLUSTER, Kind, Operation};
use crate::error::ApiError;
use anyhow::ensure;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::admin::balance::{self, Unsupported, WhatIf};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The most rows of each list.
const ROWS_MAX: usize = 50;
/// How long the view waits for a plan.
const PLAN_TIMEOUT: Duration = Duration::from_secs(10);

/// A "what if".
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BalanceQuery {
    /// A node that is decommissioned.
    without: Option<i32>,
    /// How many nodes join.
    add: usize,
}

/// The view. A cluster without a balancer gets the reason as `unsupported`.
pub fn view(survey: &Survey, query: &BalanceQuery) -> Result<Value, ApiError> {
    survey.caller.require(Operation::Describe, Kind::Cluster, CLUSTER)?;
    let status = match survey.local(balance::status) {
        Err(error) if error.is::<Unsupported>() => {
            return Ok(json!({ "unsupported": reason(&error) }));
        }
        status => status.map_err(refusal)?,
    };
    if query.add > WhatIf::ADDED_MAX {
        return Err(ApiError::new(400, format!("add: expected at most {}", WhatIf::ADDED_MAX)));
    }
    if let Some(id) = query.without.filter(|id| status.nodes.iter().all(|node| node.node != *id)) {
        return Err(ApiError::new(400, format!("there is no node {id}")));
    }
    let mut what_if = WhatIf::default();
    (what_if.without, what_if.add) =
        (Vec::from_iter(query.without), vec![String::new(); query.add]);
    let started = Instant::now();
    let plan = survey.local(|cluster| {
        balance::explain(cluster, &what_if, |_, _| {
            let late = "planning takes long; `sordini cluster balance explain` waits for it";
            ensure!(started.elapsed() < PLAN_TIMEOUT, late);
            Ok(())
        })
    });
    let plan = survey.or_note("The planned moves", plan).map(|mut plan| {
        plan.omitted += plan.moves.len().saturating_sub(ROWS_MAX) as u64;
        plan.moves.truncate(ROWS_MAX);
        plan.running.truncate(ROWS_MAX);
        balance::json::plan(&plan)
    });
    let history = survey.or_note("Past moves", survey.local(balance::history)).unwrap_or_default();
    let history: Value = history.iter().rev().take(ROWS_MAX).map(balance::json::event).collect();
    Ok(json!({ "status": balance::json::status(&status), "plan": plan, "history": history }))
}

/// The marks of the nodes that are up, as far as the controller tells them.
pub fn marks(survey: &Survey) -> BTreeMap<i32, Vec<&'static str>> {
    let nodes = survey.local(balance::status).map(|status| status.nodes).unwrap_or_default();
    let up = nodes.into_iter().filter(|node| node.is_up);
    up.map(|node| (node.node, node.marks.iter().map(|one| one.mark.name()).collect())).collect()
}
