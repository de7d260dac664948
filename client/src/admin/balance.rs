//! Sordini's balancer: the load of the nodes, its plan and its history; pausing it, and demoting a
//! node. All calls need Describe on the cluster, and changes also AlterConfigs.
//!
//! ```no_run
//! use sordini_client::admin::balance::{self, WhatIf};
//!
//! # fn example(cluster: &mut sordini_client::Cluster) -> sordini_client::Result<()> {
//! let mut what_if = WhatIf::default();
//! what_if.without.push(3);
//! let plan = balance::explain(cluster, &what_if, |_, _| Ok(()))?;
//! println!("removing node 3 copies {} bytes", plan.bytes);
//! # Ok(())
//! # }
//! ```

pub mod json;

pub use sordini_core::base::balance::{
    BalanceStatus, Blocked, Event, Goal, Mark, Mode, Move, NodeLoad, NodeMark, Obstacle, Plan,
    Reason, WhatIf,
};

use super::ConfigResource;
use super::commands::{self, Command, CommandReply};
use crate::host::sleep;
use crate::{BrokerError, Cluster, ErrorCode, RETRY_BACKOFF, error_code};
use anyhow::{Result, bail, ensure};
use sordini_core::base::balance::{BalanceReply, BalanceRequest};
use sordini_core::config::balance::{DEMOTED, PAUSED};
use std::fmt;

/// How often a plan is begun anew because its controller has forgotten it.
const RESTARTS_MAX: u32 = 3;

/// The cluster has no balancer: it is not Sordini, is a single broker, or is below feature level 4.
/// Errors of this module can be downcast to it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Unsupported {
    /// The cause and the remedy.
    pub reason: String,
}

impl fmt::Display for Unsupported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "this cluster has no balancer: {}", self.reason)
    }
}

impl std::error::Error for Unsupported {}

fn foreign() -> anyhow::Error {
    let reason = "it runs Kafka, or a release of Sordini without feature level 4. Upgrade \
                  Sordini's nodes and run `sordini cluster features --upgrade`, or use `sordini \
                  cluster rebalance`";
    Unsupported { reason: reason.into() }.into()
}

/// The bootstrap broker forwards the request to the controller.
fn ask(cluster: &mut Cluster, request: &BalanceRequest, operation: &str) -> Result<BalanceReply> {
    let result = commands::call(cluster.entry(), Command::Balance(request.clone()), operation);
    // Below level 5 there is one error code. Without arguments, only the cluster can be invalid.
    let is_bare = matches!(request, BalanceRequest::Status | BalanceRequest::History);
    if let Err(error) = &result
        && let Some(BrokerError { code, message, .. }) = error.downcast_ref()
        && (*code == ErrorCode::UNSUPPORTED_VERSION
            || is_bare && *code == ErrorCode::INVALID_REQUEST)
    {
        return Err(message.clone().map_or_else(foreign, |reason| Unsupported { reason }.into()));
    }
    match result? {
        Some(CommandReply::Balance(reply)) => Ok(reply),
        _ => Err(foreign()),
    }
}

/// The mode, the nodes with their load and marks, and the unmet goals, as of the last plan. This
/// costs the controller little.
pub fn status(cluster: &mut Cluster) -> Result<BalanceStatus> {
    match ask(cluster, &BalanceRequest::Status, "describe the balancer")? {
        BalanceReply::Status(status) => Ok(status),
        other => bail!("expected the balancer's status, got {other:?}"),
    }
}

/// The latest moves and marks, oldest first. They survive a change of the controller.
pub fn history(cluster: &mut Cluster) -> Result<Vec<Event>> {
    match ask(cluster, &BalanceRequest::History, "read the balancer's history")? {
        BalanceReply::History(events) => Ok(events),
        other => bail!("expected the balancer's history, got {other:?}"),
    }
}

/// What the controller would do now, or in a changed cluster. Nothing is changed.
///
/// While the controller is planning, `progress` gets the steps that are done and their total. An
/// error from it ends the wait.
pub fn explain(
    cluster: &mut Cluster,
    what_if: &WhatIf,
    mut progress: impl FnMut(u64, u64) -> Result<()>,
) -> Result<Plan> {
    let nodes = status(cluster)?.nodes;
    what_if.without.iter().try_for_each(|node| require_node(&nodes, *node))?;
    let first = BalanceRequest::Explain(what_if.clone());
    let (mut request, mut restarts) = (first.clone(), 0);
    loop {
        match ask(cluster, &request, "explain the balancer's plan") {
            Ok(BalanceReply::Plan(plan)) => return Ok(plan),
            Ok(BalanceReply::Working { job, done, total }) => {
                progress(done, total)?;
                sleep(RETRY_BACKOFF);
                request = BalanceRequest::Poll { job };
            }
            Ok(other) => bail!("expected the balancer's plan, got {other:?}"),
            Err(error)
                if request != first
                    && restarts < RESTARTS_MAX
                    && matches!(
                        error_code(&error),
                        Some(ErrorCode::RESOURCE_NOT_FOUND | ErrorCode::INVALID_REQUEST)
                    ) =>
            {
                (request, restarts) = (first.clone(), restarts + 1);
            }
            Err(error) => return Err(error),
        }
    }
}

/// Pauses or resumes the balancer, and returns its status from before. While it is paused, no move
/// begins; running ones finish.
pub fn set_paused(cluster: &mut Cluster, is_paused: bool) -> Result<BalanceStatus> {
    // First, since Kafka would store the unknown key without complaint.
    let before = status(cluster)?;
    let change = [(PAUSED, is_paused.then_some("true"))];
    ConfigResource::Cluster.alter(cluster, change.into_iter(), false)?;
    Ok(before)
}

/// Demotes a node or ends that, and returns the balancer's status from before. A demoted node hands
/// its leaderships to replicas that are in sync, and keeps its own replicas.
pub fn set_demoted(cluster: &mut Cluster, node: i32, is_demoted: bool) -> Result<BalanceStatus> {
    let before = status(cluster)?;
    require_node(&before.nodes, node)?;
    let change = [(DEMOTED, is_demoted.then_some("true"))];
    ConfigResource::Broker(node).alter(cluster, change.into_iter(), false)?;
    Ok(before)
}

fn require_node(nodes: &[NodeLoad], node: i32) -> Result<()> {
    let known = Vec::from_iter(nodes.iter().map(|load| load.node));
    ensure!(known.contains(&node), "there is no node {node}; the nodes are {known:?}");
    Ok(())
}
