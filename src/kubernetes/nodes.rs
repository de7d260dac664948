//! Follows a change of `replicas`: a node is decommissioned before its pod and volume go.

use super::api::POLL;
use super::objects::{Claim, KEEP, LEAVING, Object, StatefulSet};
use super::release::Release;
use crate::cli::BrokerArg;
use crate::cluster::status::survey::{self, Configs, Survey};
use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use sordini_admin::store::last_copy::{has_lost_chunks, warn_of_leaving};
use sordini_core::base::store_status::KEEPS_RECORDS;
use sordini_core::metadata::is_internal;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// For a request that can meet an election.
const ATTEMPTS: u32 = 10;
/// For a pod that a Job has brought back.
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// Nodes whose replicas the others can take.
pub struct Departure {
    cluster_id: String,
    nodes: Vec<i32>,
}

/// The cluster as its controller sees it. Only that proves that a node has left.
struct Members(Survey);

impl Members {
    fn read(broker: &BrokerArg) -> Result<Members> {
        let (survey, is_current) = survey::take_current(broker, Configs::Skip)?;
        ensure!(is_current, "the cluster has no controller that responds");
        Ok(Members(survey))
    }

    fn has(&self, node: i32) -> bool {
        self.0.nodes.contains_key(&node)
    }

    fn is_down(&self, node: i32) -> bool {
        self.0.nodes.get(&node).is_some_and(|member| member.address.is_none())
    }

    /// The members among the pods from `replicas` up to `end`. Nodes outside the chart stay.
    fn surplus(&self, replicas: i32, end: i32) -> Vec<i32> {
        (replicas..end).filter(|node| self.has(*node)).collect()
    }

    fn departure(&self, nodes: Vec<i32>) -> Result<Departure> {
        let staying = self.0.nodes.len() - nodes.len();
        let mut own = self.0.partitions.iter().filter(|one| !is_internal(&one.topic));
        if let Some(wide) = own.find(|one| one.target().len() > staying) {
            bail!(
                "the topic {0} has more than {staying} replicas: first run `sordini topic alter \
                 {0} --replicas {staying}`",
                wide.topic
            );
        }
        let is_down = |node: &&i32| self.is_down(**node) && !nodes.contains(node);
        if let Some(node) = self.0.nodes.keys().find(is_down) {
            bail!("node {node} is down, and cannot take replicas: repair it first");
        }
        nodes.iter().try_for_each(|node| decommission(*node, "--dry-run"))?;
        Ok(Departure { cluster_id: self.0.cluster_id.clone(), nodes })
    }
}

fn decommission(node: i32, option: &str) -> Result<()> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["cluster", "decommission", node.to_string().as_str(), option]);
    let status = command.stdin(Stdio::null()).stdout(Stdio::null()).status()?;
    ensure!(status.success(), "`sordini cluster decommission {node} {option}` failed; see above");
    Ok(())
}

fn mark(release: &Release, claim: &Claim, cluster_id: Value, is_kept: bool) -> Result<()> {
    let annotations = json!({ LEAVING: cluster_id, KEEP: is_kept.then_some(KEEPS_RECORDS) });
    release.api.patch(&claim.path(), &json!({ "metadata": { "annotations": annotations } }))
}

/// It is asked before the node leaves: a new controller takes a while to find lost chunks again.
fn may_have_last_copy(broker: &BrokerArg, node: i32) -> bool {
    for _ in 0..ATTEMPTS {
        let mut cluster = broker.connect().ok();
        if let Some(answer) = cluster.as_mut().and_then(|cluster| warn_of_leaving(cluster, node)) {
            return answer;
        }
        std::thread::sleep(POLL);
    }
    true
}

/// Gives stopped nodes time to start. The claims of those that do not may be kept.
fn await_return(broker: &BrokerArg, nodes: &[i32]) {
    let deadline = Instant::now() + START_TIMEOUT;
    let are_up = |members: Members| nodes.iter().all(|node| !members.is_down(*node));
    while !Members::read(broker).is_ok_and(are_up) && Instant::now() < deadline {
        std::thread::sleep(POLL);
    }
}

/// The number of pods that would use all volumes.
fn extent(claims: &[Claim]) -> i32 {
    claims.iter().filter(|claim| claim.is_bound()).map(|claim| claim.node + 1).max().unwrap_or(0)
}

/// Before an upgrade: the nodes that must leave.
pub fn plan(
    release: &Release,
    broker: &BrokerArg,
    live: &StatefulSet,
    claims: &[Claim],
) -> Result<Option<Departure>> {
    let (old, new, extent) = (live.replicas(), release.wanted.replicas(), extent(claims));
    if new == 0 || new == old || release.is_applied(live) {
        return Ok(None);
    }
    if old == 0 {
        ensure!(
            extent <= new,
            "the stopped cluster has the volumes of {extent} nodes: start it with \
             replicas={extent}, or delete the claims of nodes that were decommissioned"
        );
        return Ok(None);
    }
    if new > old {
        let reused = claims.iter().filter(|claim| (old..new).contains(&claim.node));
        let stays = |claim: &Claim| claim.leaving().is_none() || claim.is_kept();
        for claim in reused.filter(|claim| claim.is_bound() && stays(claim)) {
            // These may be the very nodes that the quorum lacks.
            let Ok(members) = Members::read(broker) else { break };
            let caution = match claim.is_kept() {
                true => format!(
                    ". That volume {KEEPS_RECORDS}: copy it before, if `sordini store status` \
                     shows lost chunks or an outage"
                ),
                false => String::new(),
            };
            ensure!(
                members.has(claim.node),
                "node {} has left the cluster, and cannot return with its old volume: first run \
                 `kubectl delete pvc {}`{caution}",
                claim.node,
                claim.object.name()
            );
        }
        return Ok(None);
    }
    let members = match Members::read(broker) {
        // The surplus pods have no data, as after an installation that failed.
        Err(_) if extent <= new => return Ok(None),
        members => members.with_context(|| {
            format!(
                "only a working cluster can shrink, with a login that may alter it: make all \
                 other changes with replicas={old} first"
            )
        })?,
    };
    let nodes = members.surplus(new, old.max(extent));
    (!nodes.is_empty()).then(|| members.departure(nodes)).transpose()
}

impl Departure {
    pub fn carry_out(self, release: &Release, broker: &BrokerArg) -> Result<()> {
        for claim in release.claims()?.iter().filter(|claim| self.nodes.contains(&claim.node)) {
            let is_kept = claim.is_kept() || may_have_last_copy(broker, claim.node);
            mark(release, claim, json!(self.cluster_id), is_kept)?;
        }
        // All are marked first, so that few replicas move to a node that leaves too.
        for option in ["--no-wait", "--yes"] {
            for node in &self.nodes {
                leave(broker, *node, option)?;
            }
        }
        eprintln!("the nodes {:?} have left the cluster", self.nodes);
        Ok(())
    }
}

/// The command fails if the node has just left, or if it meets an election.
fn leave(broker: &BrokerArg, node: i32, option: &str) -> Result<()> {
    let mut outcome = Ok(());
    for _ in 0..ATTEMPTS {
        outcome = Members::read(broker).and_then(|members| match members.has(node) {
            true => decommission(node, option),
            false => Ok(()),
        });
        if outcome.is_ok() {
            break;
        }
        std::thread::sleep(POLL);
    }
    outcome
}

/// After an upgrade: completes or reverts what [`plan`] began, or had no chance to begin.
pub fn settle(release: &Release, broker: &BrokerArg) -> Result<()> {
    let (replicas, claims) = (release.wanted.replicas(), release.claims()?);
    let is_marked = claims.iter().any(|claim| claim.leaving().is_some());
    if replicas == 0 || extent(&claims) <= replicas && !is_marked {
        return Ok(());
    }
    let members = Members::read(broker)?;
    for claim in claims.iter().filter(|claim| claim.node < replicas) {
        if claim.leaving().is_some() && members.has(claim.node) {
            decommission(claim.node, "--cancel")?;
            mark(release, claim, Value::Null, false)?;
        }
    }
    let nodes = members.surplus(replicas, extent(&claims));
    if let Some(last) = nodes.last().copied() {
        // The StatefulSet was applied unprepared. The stop lease has kept the needed nodes running.
        release.scale(last + 1)?;
        await_return(broker, &nodes);
        members.departure(nodes)?.carry_out(release, broker)?;
    }
    release.scale(replicas)?;
    let members = Members::read(broker)?;
    for claim in release.claims()? {
        if claim.leaving() == Some(members.0.cluster_id.as_str()) && !members.has(claim.node) {
            // It stays marked, so the next upgrade tries again.
            if claim.is_kept() || has_lost_chunks(&mut broker.connect()?) != Some(false) {
                // A new controller knows of a corrupt chunk only once it has been read again.
                eprintln!(
                    "keeping {}, which {KEEPS_RECORDS}: consume the tiered topics from their \
                     start, and delete it if `sordini store status` then shows no lost chunks",
                    claim.object.name()
                );
                continue;
            }
            eprintln!("deleting {}, whose node has left the cluster", claim.object.name());
            release.delete_claim(&claim)?;
        }
    }
    Ok(())
}
