//! `sordini cluster rebalance`, `decommission` and `allow`, and `sordini topic alter --replicas`.
//!
//! A command shows its plan and hands it to the controller. It then only watches, so it may be
//! interrupted.

mod advice;
mod plan;
pub mod survey;
mod watch;

use crate::cluster::visibility::Visibility;
use crate::connect::BrokerArg;
use crate::output::{complete, count, print, remark};
use crate::store::last_copy;
use anyhow::{Context, Result, ensure};
use clap::Args;
use sordini_client::admin::{alter_configs, describe_configs};
use sordini_client::{Cluster, ErrorCode, check_code};
use sordini_core::config::throttle::MOVE_RATE;
use sordini_core::metadata::members::nodes::DECOMMISSION;
use sordini_core::metadata::placement::planner::{Role, Scope};
use sordini_core::metadata::settings::WANTED_REPLICAS;
use sordini_core::metadata::{NodeId, ResourceKind};
use sordini_wire::message::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use sordini_wire::message::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use std::time::Duration;
use survey::{Move, Place, Survey};

/// Partitions in one request, well below what a batch of the metadata log holds.
const MOVES_PER_REQUEST: usize = 2000;
/// A plan that is carried out shows at most so many partitions.
const SHOWN_MAX: usize = 20;

/// The operations of IncrementalAlterConfigs.
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// How a plan is carried out.
#[derive(Args, Debug)]
pub struct MoveArgs {
    /// Show the whole plan, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask, even if the change deletes replicas, or the environment overrides the profile
    #[arg(long, short)]
    pub yes: bool,
    /// Bytes per second that each node may send, and receive, for new replicas, such as 50M
    #[arg(long, value_name = "RATE", value_parser = rate)]
    pub throttle: Option<u64>,
    /// Return once the controller has the plan
    #[arg(long)]
    pub no_wait: bool,
    /// Print the plan as JSON
    #[arg(long)]
    pub json: bool,
}

impl MoveArgs {
    /// Connects for an `action` that may delete records or replicas.
    pub fn connect(&self, broker: &BrokerArg, action: &str) -> Result<Cluster> {
        match self.yes || self.dry_run {
            true => broker.connect().inspect(|_| crate::confirm::announce()),
            false => broker.connect_for(action),
        }
    }
}

/// `sordini cluster rebalance`
#[derive(Args, Debug)]
pub struct RebalanceArgs {
    /// What to even out, besides the moves that the controller plans itself [default: load if
    /// balance.mode is full, otherwise count]
    #[arg(long, value_name = "MEASURE")]
    by: Option<advice::Measure>,
    #[command(flatten)]
    moves: MoveArgs,
    #[command(flatten)]
    broker: BrokerArg,
}

/// `sordini cluster decommission`
#[derive(Args, Debug)]
pub struct DecommissionArgs {
    /// ID of the node, which may be running or dead
    node: i32,
    /// Keep the node after all; reassignments that were planned continue
    #[arg(long, conflicts_with_all = ["dry_run", "throttle", "no_wait", "json"])]
    cancel: bool,
    #[command(flatten)]
    moves: MoveArgs,
    #[command(flatten)]
    broker: BrokerArg,
}

/// `sordini cluster allow`
#[derive(Args, Debug)]
pub struct AllowArgs {
    /// Host name or IP address of the new node's peer address, as its certificate has it
    #[arg(value_parser = host)]
    host: String,
    /// Withdraw the permission; a node that has joined no longer needs it
    #[arg(long)]
    remove: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Evens out replicas and preferred leaders, or the load.
pub fn rebalance(args: &RebalanceArgs) -> Result<()> {
    let (mut cluster, timeout) =
        (args.moves.connect(&args.broker, "rebalance")?, args.broker.timeout());
    let survey = Survey::take(&mut cluster, timeout)?;
    let pinned = survey.partitions.iter().filter(|partition| partition.layout.is_pinned).count();
    if pinned > 0 {
        let partitions = count(pinned as u64, "partition");
        eprintln!("left out: {partitions} without a leader, or already being reassigned");
    }
    Visibility::of(&mut cluster).warn();
    let moves = advice::plan(&mut cluster, timeout, &survey, args.by)?;
    execute(&mut cluster, timeout, (&survey, &moves), &args.moves)
}

/// Shows a plan, and carries it out.
pub fn execute(
    cluster: &mut Cluster,
    timeout: Duration,
    (survey, moves): (&Survey, &[Move]),
    args: &MoveArgs,
) -> Result<()> {
    if args.json || !moves.is_empty() {
        plan::show(survey, moves, args)?;
    }
    match moves.is_empty() {
        true => remark(args.json, "nothing to move\n"),
        false => carry_out(cluster, timeout, moves, args),
    }
}

/// Has the controller drain a node and remove it.
pub fn decommission(args: &DecommissionArgs) -> Result<()> {
    let (mut cluster, timeout) =
        (args.moves.connect(&args.broker, "decommission")?, args.broker.timeout());
    let (id, node) = (args.node, NodeId(args.node));
    let mut survey = Survey::take(&mut cluster, timeout)?;
    let staying = survey.nodes.len() - 1;
    let leaving = survey.nodes.iter_mut().find(|known| known.id == node);
    let leaving = leaving.with_context(|| {
        format!("node {id} does not belong to the cluster; `sordini cluster` lists the nodes")
    })?;
    leaving.role = Role::Leaving;
    let mark = |cluster: &mut Cluster, operation, validate_only| {
        let change = (DECOMMISSION, operation, "true");
        cluster.with_retries(timeout, |c| alter_broker(c, Some(id), change, validate_only))
    };
    if args.cancel {
        mark(&mut cluster, DELETE, false)?;
        print(&format!("node {id} stays in the cluster\n"))?;
        let moving = cluster.with_retries(timeout, survey::reassignments).unwrap_or_default();
        if !moving.is_empty() {
            eprintln!(
                "still being reassigned: {}. Afterwards, `sordini cluster rebalance` gives the \
                 node its share again",
                count(moving.len() as u64, "partition")
            );
        }
        return Ok(());
    }
    mark(&mut cluster, SET, true)?;
    Visibility::of(&mut cluster).warn();
    for partition in &mut survey.partitions {
        partition.layout.is_pinned &= !partition.layout.replicas.contains(&node);
        if partition.is_internal {
            partition.layout.wanted = partition.layout.wanted.min(staying);
        }
    }
    let moves = survey.plan(Scope::Required);
    let on_node = survey.partitions.iter().filter(|p| p.layout.replicas.contains(&node));
    let offline: Vec<String> =
        on_node.clone().filter(|p| !p.has_leader).map(|p| p.name()).collect();
    let pairs = match on_node.clone().any(|p| !p.has_leader && p.layout.replicas.len() == 2) {
        true => {
            ". From feature level 5 on, a partition with two replicas is copied from the survivor \
             once the node is replaced as lost: see balance.mode and dead.broker.replacement.ms"
        }
        false => "",
    };
    ensure!(
        offline.is_empty(),
        "node {id} has replicas of {} without a leader, which cannot be copied: {}. Start the \
         missing nodes, or see `sordini cluster recover --help`{pairs}",
        count(offline.len() as u64, "partition"),
        offline[..offline.len().min(SHOWN_MAX)].join(", ")
    );
    let stuck = on_node.count() - moves.iter().filter(|one| !one.to.contains(&node)).count();
    ensure!(
        stuck == 0,
        "no node can take the replicas of {} from node {id}: the others have one already, are \
         down or are cordoned. Start, uncordon or add a node",
        count(stuck as u64, "partition")
    );
    let planned = advice::decommission(&mut cluster, timeout, &survey, node).inspect_err(|error| {
        eprintln!("warning: the controller may choose other nodes, or lack the space: {error:#}")
    });
    let moves = planned.ok().flatten().unwrap_or(moves);
    plan::show(&survey, &moves, &args.moves)?;
    let had_losses = last_copy::warn_of_leaving(&mut cluster, id);
    if args.moves.dry_run {
        return Ok(());
    }
    throttled(&mut cluster, timeout, &args.moves, |cluster| mark(cluster, SET, false))?;
    if args.moves.no_wait {
        return remark(args.moves.json, &format!("node {id} is being decommissioned\n"));
    }
    watch::until_removed(&mut cluster, timeout, node, &moves)?;
    end_throttle(&mut cluster, timeout, &args.moves)?;
    // A new controller has to find the losses again, so their absence now proves nothing.
    let has_losses = match had_losses {
        Some(false) => last_copy::has_lost_chunks(&mut cluster),
        other => other,
    };
    let advice = match has_losses {
        Some(true) => {
            "keep its data directory while `sordini store status` shows lost chunks; after an \
             election, consume the tiered topics from their start to find them again. `sordini \
             restore --local-only` reads its replicas, and `sordini import` its -kept directories"
        }
        Some(false) => "its data directory can be deleted",
        None => {
            "its data directory can be deleted unless it has -kept directories, or `sordini store \
             status` shows lost chunks or an outage"
        }
    };
    remark(args.moves.json, &format!("node {id} has left the cluster; {advice}\n"))
}

/// Gives every partition of a topic so many replicas. One without a leader cannot be copied.
pub fn set_replicas(broker: &BrokerArg, topic: &str, replicas: u16, args: &MoveArgs) -> Result<()> {
    let (mut cluster, timeout) = (broker.connect()?, broker.timeout());
    let known = cluster.available_topic(topic, &[], timeout)?;
    let (mut survey, wanted) = (Survey::take(&mut cluster, timeout)?, replicas.into());
    for partition in &mut survey.partitions {
        partition.layout.is_pinned = partition.topic != *topic || !partition.has_leader;
        partition.layout.wanted = wanted;
    }
    let moves = survey.plan(Scope::Required);
    let own = survey.partitions.iter().filter(|partition| partition.topic == *topic);
    let wrong = own.filter(|partition| partition.layout.replicas.len() != wanted);
    let offline = Vec::from_iter(wrong.clone().filter(|p| !p.has_leader).map(|p| p.index));
    let wrong = wrong.count() - offline.len();
    ensure!(
        moves.iter().filter(|one| one.to.len() == wanted).count() == wrong,
        "{wanted} replicas need as many nodes that are up and not cordoned, and there are {}. Add \
         nodes, or use --set {WANTED_REPLICAS}={wanted} to grow the topic as they join",
        survey.nodes.iter().filter(|node| node.role == Role::Open).count()
    );
    if args.json || !moves.is_empty() {
        plan::show(&survey, &moves, args)?;
    }
    // The controller would go on growing the topic to an older number.
    let configs = describe_configs(&mut cluster, topic, None)?;
    if !args.dry_run && configs.iter().any(|config| config.name == *WANTED_REPLICAS) {
        alter_configs(&mut cluster, topic, [(WANTED_REPLICAS, None)].into_iter())?;
    }
    if !moves.is_empty() {
        carry_out(&mut cluster, timeout, &moves, args)?;
    } else if offline.is_empty() {
        let replicas = count(wanted as u64, "replica");
        remark(args.json, &format!("topic {topic} already has {replicas}\n"))?;
    }
    let missing = || format!("no leader for {}", known.name_partitions(&offline));
    complete(Vec::from_iter((!offline.is_empty()).then(missing)))
}

/// Lets a host connect to the peer ports of a cluster that uses mTLS.
pub fn allow(args: &AllowArgs) -> Result<()> {
    let (operation, verb) = if args.remove { (SUBTRACT, "may no longer") } else { (APPEND, "may") };
    let change = ("peer.join.hosts", operation, args.host.as_str());
    let mut cluster = args.broker.connect()?;
    cluster.with_retries(args.broker.timeout(), |c| alter_broker(c, None, change, false))?;
    Ok(print(&format!("a node with a certificate for {} {verb} join\n", args.host))?)
}

fn carry_out(
    cluster: &mut Cluster,
    timeout: Duration,
    moves: &[Move],
    args: &MoveArgs,
) -> Result<()> {
    if args.dry_run {
        return Ok(());
    }
    throttled(cluster, timeout, args, |cluster| {
        let target = |one: &Move| (one.place(), Some(one.to.iter().map(|node| node.0).collect()));
        reassign(cluster, timeout, &Vec::from_iter(moves.iter().map(target)))
    })?;
    let partitions = count(moves.len() as u64, "partition");
    if args.no_wait {
        return remark(args.json, &format!("reassigning {partitions}\n"));
    }
    watch::until_moved(cluster, timeout, moves)?;
    end_throttle(cluster, timeout, args)?;
    remark(args.json, &format!("reassigned {partitions}\n"))
}

/// Sets the throttle, if there is one, and begins the work.
fn throttled(
    cluster: &mut Cluster,
    timeout: Duration,
    args: &MoveArgs,
    begin: impl FnOnce(&mut Cluster) -> Result<()>,
) -> Result<()> {
    let Some(rate) = args.throttle.map(|rate| rate.to_string()) else { return begin(cluster) };
    cluster.with_retries(timeout, |c| alter_broker(c, None, (MOVE_RATE, SET, &rate), false))?;
    begin(cluster).inspect_err(|_| drop(end_throttle(cluster, timeout, args)))
}

/// The controller does the same, unless it was replaced at the last moment.
fn end_throttle(cluster: &mut Cluster, timeout: Duration, args: &MoveArgs) -> Result<()> {
    cluster.with_retries(timeout, |cluster| {
        match args.throttle.is_some() && survey::reassignments(cluster)?.is_empty() {
            true => alter_broker(cluster, None, (MOVE_RATE, DELETE, ""), false),
            false => Ok(()),
        }
    })
}

/// A partition and its new replicas; none cancels its reassignment.
pub type Target = (Place, Option<Vec<i32>>);

/// Hands targets to the controller.
pub fn reassign(cluster: &mut Cluster, timeout: Duration, targets: &[Target]) -> Result<()> {
    let mut requests = targets.chunks(MOVES_PER_REQUEST);
    requests.try_for_each(|some| cluster.with_retries(timeout, |c| reassign_once(c, some)))
}

fn reassign_once(cluster: &mut Cluster, targets: &[Target]) -> Result<()> {
    let partition = |((_, index), replicas): &Target| ReassignablePartition {
        partition_index: *index,
        replicas: replicas.clone(),
        ..Default::default()
    };
    let topics = targets.chunk_by(|a, b| a.0.0 == b.0.0).map(|all| ReassignableTopic {
        name: all[0].0.0.clone(),
        partitions: all.iter().map(partition).collect(),
        ..Default::default()
    });
    let request =
        AlterPartitionReassignmentsRequest { topics: topics.collect(), ..Default::default() };
    let response = cluster.call_controller(&request)?;
    check_code(response.error_code, response.error_message.as_deref(), || "reassign".into())?;
    for topic in &response.responses {
        // One that has just ended needs no cancellation.
        let ended = ErrorCode::NO_REASSIGNMENT_IN_PROGRESS.0;
        for done in topic.partitions.iter().filter(|done| done.error_code != ended) {
            let what = || format!("reassign {}-{}", topic.name, done.partition_index);
            check_code(done.error_code, done.error_message.as_deref(), what)?;
        }
    }
    Ok(())
}

/// Changes a dynamic config of a node, or of all.
fn alter_broker(
    cluster: &mut Cluster,
    node: Option<i32>,
    (key, config_operation, value): (&str, i8, &str),
    validate_only: bool,
) -> Result<()> {
    let (name, value) = (key.into(), Some(value.into()));
    let resources = vec![AlterConfigsResource {
        resource_type: ResourceKind::Broker.code(),
        resource_name: node.map(|node| node.to_string()).unwrap_or_default().into(),
        configs: vec![AlterableConfig { name, config_operation, value, ..Default::default() }],
        ..Default::default()
    }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only, ..Default::default() };
    for done in cluster.call_controller(&request)?.responses {
        // The broker's message begins with the key and the value, which the user did not type.
        let message = done.error_message.as_deref();
        let message = message.map(|all| all.split_once(&format!("{key}: ")).map_or(all, |m| m.1));
        check_code(done.error_code, message, || match node {
            Some(node) => format!("decommission node {node}"),
            None => format!("change {key}"),
        })?;
    }
    Ok(())
}

/// Bytes per second, with an optional unit.
fn rate(text: &str) -> Result<u64> {
    let rate = crate::units::bytes(text).filter(|rate| *rate > 0);
    Ok(rate.context("expected bytes per second above 0, such as 500000, 800K or 50M")? as u64)
}

fn host(text: &str) -> Result<String> {
    let is_name =
        !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || ".-_".contains(c));
    ensure!(is_name || text.parse::<std::net::IpAddr>().is_ok(), "expected a host without a port");
    Ok(text.to_owned())
}

/// For `--help`.
pub const REBALANCE_EXAMPLES: &str = "\
Examples:
  sordini cluster rebalance --dry-run
  sordini cluster rebalance --by load --dry-run            by traffic and disk fill
  sordini cluster rebalance --throttle 50M                 Ctrl-C only stops watching";

/// For `--help`.
pub const DECOMMISSION_EXAMPLES: &str = "\
Examples:
  sordini cluster decommission 4 --dry-run
  sordini cluster decommission 4 --throttle 50M            run it again to go on watching
  sordini cluster decommission 4 --cancel";

/// For `--help`.
pub const ALLOW_EXAMPLES: &str = "\
Examples:
  sordini cluster allow node4.example                      then start it with serve --join";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_has_an_optional_binary_suffix() {
        let rates = ["500", "2k", "50M", "1GiB"].map(|text| rate(text).unwrap());
        assert_eq!(rates, [500, 2 << 10, 50 << 20, 1 << 30]);
        for wrong in ["", "0", "-1", "M", "1.5", "5X", "99999999999G"] {
            assert!(rate(wrong).is_err(), "{wrong}");
        }
    }
}
