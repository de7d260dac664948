//! The plans of `rebalance` and `decommission`. The controller makes them, since it knows all
//! topics, marks and disks. Where it cannot, the same planner runs here.

use super::survey::{ELECTION_WAIT, Move, Partition, Survey};
use crate::cluster::balance::{self as command, show};
use crate::output::{count, visible, warn};
use anyhow::Result;
use clap::ValueEnum;
use sordini_client::admin::balance::{
    self, BalanceStatus, Blocked, Goal, Mark, Mode, NodeLoad, Obstacle, Plan, Unsupported, WhatIf,
};
use sordini_client::host::{Instant, sleep};
use sordini_client::{Cluster, RETRY_BACKOFF};
use sordini_core::config::balance::{LEADER_RACKS, TOPIC_BALANCE};
use sordini_core::metadata::placement::goals::{self, Disk, Planner, Rules, State};
use sordini_core::metadata::placement::planner::{Node, Role, Scope};
use sordini_core::metadata::{NodeId, ResourceKind};
use sordini_wire::message::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What a rebalance evens out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Measure {
    /// Replicas and preferred leaders
    Count,
    /// Traffic and disk fill, as `cluster balance explain --all-goals` shows
    Load,
}

/// The topics with `balance=false`, and the values of `leader.racks`.
#[derive(Default)]
struct TopicRules {
    pinned: BTreeSet<Str>,
    leader_racks: BTreeMap<Str, String>,
}

/// The moves of a rebalance. A cluster without a balancer can only be counted.
pub fn plan(
    cluster: &mut Cluster,
    timeout: Duration,
    survey: &Survey,
    by: Option<Measure>,
) -> Result<Vec<Move>> {
    let status = match cluster.with_retries(timeout, balance::status) {
        Err(error) if error.is::<Unsupported>() && by != Some(Measure::Load) => {
            return Ok(survey.plan(Scope::Rebalance));
        }
        status => status?,
    };
    let by = by.unwrap_or(if status.mode == Mode::Full { Measure::Load } else { Measure::Count });
    let mut what_if = WhatIf::default();
    (what_if.all_goals, what_if.by_count) = (by == Measure::Load, by == Measure::Count);
    let plan = ask(cluster, timeout, survey, what_if)?;
    if by == Measure::Count && (!plan.is_long || plan.omitted > 0) {
        let rules = cluster.with_retries(timeout, |cluster| topic_rules(cluster, survey))?;
        return Ok(plan_here(survey, &status, &plan.before, &rules));
    }
    let binds = |one: &&Blocked| !matches!(one.obstacle, Obstacle::Suspended | Obstacle::Lagging);
    for one in plan.blocked.iter().filter(binds) {
        eprintln!("left out: {}", visible(&show::obstacle(one)));
    }
    if plan.omitted > 0 {
        eprintln!("left out: {}; run the command again afterwards", count(plan.omitted, "move"));
    }
    Ok(surveyed(survey, plan.moves.iter().filter(|one| one.reason.goal().is_some())))
}

/// The moves with which the controller will empty a node; none if it cannot tell. Warns of those
/// that will have to wait.
pub fn decommission(
    cluster: &mut Cluster,
    timeout: Duration,
    survey: &Survey,
    node: NodeId,
) -> Result<Option<Vec<Move>>> {
    let mut what_if = WhatIf::default();
    what_if.without = vec![node.0];
    let plan = match ask(cluster, timeout, survey, what_if) {
        Err(error) if error.is::<Unsupported>() => return Ok(None),
        plan => plan?,
    };
    let own = plan.blocked.iter().filter(|one| one.node == Some(node.0));
    for one in own.filter(|one| one.goal == Goal::Replication && !one.partition.is_empty()) {
        eprintln!("warning: the decommission will wait for {}", visible(&show::obstacle(one)));
    }
    if plan.is_long && plan.omitted > 0 {
        eprintln!("not shown: up to {}", count(plan.omitted, "further move"));
    }
    let leaves = |one: &&balance::Move| one.from.contains(&node.0) && !one.to.contains(&node.0);
    Ok(plan.is_long.then(|| surveyed(survey, plan.moves.iter().filter(leaves))))
}

/// The controller's plan. Waits a moment for the report of a node that has just started.
fn ask(
    cluster: &mut Cluster,
    timeout: Duration,
    survey: &Survey,
    mut what_if: WhatIf,
) -> Result<Plan> {
    what_if.is_long = true;
    let until = Instant::now() + ELECTION_WAIT.min(timeout);
    loop {
        let plan = command::plan(cluster, timeout, &what_if)?;
        let is_known = |node: &Node| {
            node.role != Role::Open
                || plan.before.iter().any(|load| load.node == node.id.0 && load.has_report)
        };
        if survey.nodes.iter().all(is_known) || Instant::now() >= until {
            return Ok(plan);
        }
        sleep(RETRY_BACKOFF);
    }
}

/// The controller's moves of the partitions that the user sees and may move, in the survey's order.
fn surveyed<'a>(survey: &Survey, moves: impl Iterator<Item = &'a balance::Move>) -> Vec<Move> {
    let targets = BTreeMap::from_iter(moves.map(|one| ((&*one.topic, one.partition), &one.to)));
    let free = survey.partitions.iter().enumerate().filter(|(_, p)| !p.layout.is_pinned);
    let moves = free.filter_map(|(at, partition)| {
        let to = targets.get(&(&*partition.topic, partition.index))?;
        Some(survey.move_of(at, to.iter().copied().map(NodeId).collect()))
    });
    moves.filter(|one| one.from != one.to).collect()
}

/// What the topics' configs forbid. Those that the user may not describe forbid nothing.
fn topic_rules(cluster: &mut Cluster, survey: &Survey) -> Result<TopicRules> {
    let resource = |all: &[Partition]| DescribeConfigsResource {
        resource_type: ResourceKind::Topic.code(),
        resource_name: all[0].topic.clone(),
        configuration_keys: Some(vec![TOPIC_BALANCE.into(), LEADER_RACKS.into()]),
        ..Default::default()
    };
    let resources = survey.partitions.chunk_by(|a, b| a.topic == b.topic).map(resource).collect();
    let request = DescribeConfigsRequest { resources, ..Default::default() };
    let mut rules = TopicRules::default();
    let results = cluster.call_controller(&request)?.results;
    if let unread @ 1.. = results.iter().filter(|topic| topic.error_code != 0).count() {
        let topics = count(unread as u64, "topic");
        warn(&format!(
            "cannot read {TOPIC_BALANCE} and {LEADER_RACKS} of {topics}, which may move"
        ));
    }
    for topic in results {
        for config in &topic.configs {
            let value = config.value.as_deref().unwrap_or_default().trim();
            if config.name == *TOPIC_BALANCE && value.eq_ignore_ascii_case("false") {
                rules.pinned.insert(topic.resource_name.clone());
            } else if config.name == *LEADER_RACKS && !value.is_empty() {
                rules.leader_racks.insert(topic.resource_name.clone(), value.to_owned());
            }
        }
    }
    Ok(rules)
}

/// Evens out counts for a controller of an earlier release, or for a plan too long to send.
fn plan_here(
    survey: &Survey,
    status: &BalanceStatus,
    loads: &[NodeLoad],
    topics: &TopicRules,
) -> Vec<Move> {
    let percent = status.disk_max_percent;
    let mut rules = Rules::default();
    (rules.last_goal, rules.evens_counts, rules.moves_leaders) = (Some(Goal::Leaders), true, true);
    (rules.config.disk_max_percent, rules.config.min_bytes) = (percent, u64::MAX);
    let nodes = survey.nodes.iter().map(|node| with_load(node, loads)).collect();
    let (mut planner, mut places) = (Planner::new(rules, nodes), Vec::new());
    for (at, partition) in survey.partitions.iter().enumerate() {
        let racks = topics.leader_racks.get(&partition.topic).into_iter();
        let racks = Vec::from_iter(racks.flat_map(|racks| racks.split(',')).map(str::trim));
        let mut facts = goals::Partition::default();
        (facts.topic, facts.bytes) = (partition.layout.topic, Some(partition.bytes));
        (facts.has_leader, facts.is_cancellable) = (!partition.layout.is_pinned, true);
        facts.is_pinned = topics.pinned.contains(&partition.topic);
        facts.leader_racks = planner.add_leader_racks(&racks);
        places.extend(planner.add(facts, &partition.layout.replicas, &[], &[]).then_some(at));
    }
    let mut outcome = planner.finish();
    if outcome.blocked.keys().any(|(_, obstacle, _)| *obstacle == Obstacle::NoSpace) {
        eprintln!(
            "left out: moves that would fill a disk above {percent} % (balance.disk.max.percent)"
        );
    }
    outcome.steps.sort_by_key(|step| step.partition);
    outcome.steps.into_iter().map(|step| survey.move_of(places[step.partition], step.to)).collect()
}

/// A node with the marks and the disk that the controller knows of.
fn with_load(node: &Node, loads: &[NodeLoad]) -> goals::Node {
    let mut node = goals::Node::from(node);
    let Some(load) = loads.iter().find(|load| load.node == node.id.0) else { return node };
    for one in &load.marks {
        node.may_lead &= !one.is_in_effect;
        node.state = match (one.mark, node.state) {
            (Mark::Lost, _) => State::Lost,
            (Mark::Draining, State::Open | State::Closed) => State::Draining,
            (_, State::Open) if one.is_in_effect => State::Closed,
            (_, state) => state,
        };
    }
    if load.has_report && load.disk_bytes > 0 {
        let free = load.disk_bytes.saturating_sub(load.used_bytes);
        node.disk = Some(Disk::new(Some(load.disk_bytes), free, load.stored_bytes));
        node.room = None;
    }
    node
}
