//! The plan of `rebalance`: the controller's own, and even counts where that leaves room.

use super::survey::{Move, Partition, Survey};
use crate::cluster::balance::{self as command, show};
use crate::output::{count, visible, warn};
use anyhow::Result;
use clap::ValueEnum;
use sordini_client::Cluster;
use sordini_client::admin::balance::{
    self, Blocked, Goal, Mode, NodeLoad, Obstacle, Plan, Unsupported, WhatIf,
};
use sordini_core::config::balance::{LEADER_RACKS, TOPIC_BALANCE};
use sordini_core::metadata::placement::planner::{self, Layout, Role, Scope};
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

/// The new replicas of partitions, by their index in the survey.
type Targets = BTreeMap<usize, Vec<NodeId>>;

/// The topics with `balance=false`, and those whose leaders `leader.racks` places.
#[derive(Default)]
struct TopicRules {
    pinned: BTreeSet<Str>,
    keep_leaders: BTreeSet<Str>,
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
    what_if.all_goals = by == Measure::Load;
    let plan = command::plan(cluster, timeout, &what_if)?;
    let is_wanted = |goal: Goal| by == Measure::Load || goal < Goal::LeaderLoad;
    // A day's pin does not bind the operator.
    let binds = |one: &&Blocked| by == Measure::Load || one.obstacle != Obstacle::Pinned;
    for one in plan.blocked.iter().filter(|one| is_wanted(one.goal)).filter(binds) {
        eprintln!("left out: {}", visible(&show::obstacle(one)));
    }
    if plan.omitted > 0 {
        eprintln!("left out: {}; run the command again afterwards", count(plan.omitted, "move"));
    }
    let places = survey.partitions.iter().enumerate().filter(|(_, p)| !p.layout.is_pinned);
    let places = BTreeMap::from_iter(places.map(|(at, p)| ((&*p.topic, p.index), at)));
    let mut targets = Targets::new();
    for one in plan.moves.iter().filter(|one| one.reason.goal().is_some_and(is_wanted)) {
        let at = places.get(&(one.topic.as_str(), one.partition));
        targets.extend(at.map(|at| (*at, one.to.iter().copied().map(NodeId).collect())));
    }
    if by == Measure::Count {
        let rules = cluster.with_retries(timeout, |cluster| topic_rules(cluster, survey))?;
        even_out(survey, (&plan, &rules), status.disk_max_percent, &mut targets);
    }
    let moves = targets.into_iter().map(|(at, to)| survey.move_of(at, to));
    Ok(moves.filter(|one| one.from != one.to).collect())
}

/// Warns if the other nodes lack the space for a node's replicas, since the controller then waits.
pub fn warn_of_space(cluster: &mut Cluster, timeout: Duration, node: NodeId) -> Result<()> {
    let mut what_if = WhatIf::default();
    what_if.without = vec![node.0];
    let plan = match command::plan(cluster, timeout, &what_if) {
        Err(error) if error.is::<Unsupported>() => return Ok(()),
        plan => plan?,
    };
    let own = plan.blocked.iter().filter(|one| one.node == Some(node.0));
    for one in own.filter(|one| (one.goal, one.obstacle) == (Goal::Replication, Obstacle::NoSpace))
    {
        eprintln!("warning: the decommission will wait for {}", visible(&show::obstacle(one)));
    }
    Ok(())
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
                rules.keep_leaders.insert(topic.resource_name.clone());
            }
        }
    }
    Ok(rules)
}

/// Adds the moves that even out counts, within the controller's rules for topics, marks and disks.
fn even_out(
    survey: &Survey,
    (plan, rules): (&Plan, &TopicRules),
    percent_max: u64,
    targets: &mut Targets,
) {
    let mut loads = BTreeMap::from_iter(plan.before.iter().map(|load| (load.node, load.clone())));
    let mut nodes = survey.nodes.clone();
    for node in nodes.iter_mut().filter(|node| node.role == Role::Open) {
        if loads.get(&node.id.0).is_some_and(is_marked) {
            node.role = Role::Cordoned;
        }
    }
    let mut layouts: Vec<Layout> = survey.partitions.iter().map(|p| p.layout.clone()).collect();
    for (layout, partition) in layouts.iter_mut().zip(&survey.partitions) {
        layout.is_pinned |= rules.pinned.contains(&partition.topic);
    }
    for (at, to) in targets.iter() {
        (layouts[*at].replicas, layouts[*at].is_pinned) = (to.clone(), true);
        reserve(&mut loads, &survey.move_of(*at, to.clone()));
    }
    let mut overfilling = 0;
    for (at, to) in planner::plan(&nodes, &layouts, Scope::Rebalance) {
        let mut one = survey.move_of(at, to);
        if rules.keep_leaders.contains(&one.topic) {
            let Some(leader) = one.to.iter().position(|node| *node == one.from[0]) else {
                continue;
            };
            one.to[..=leader].rotate_right(1);
            if one.added().next().is_none() {
                continue;
            }
        }
        // A marked node would not take the leadership.
        let first = loads.get(&one.to[0].0).filter(|_| one.added().next().is_none());
        if first.is_some_and(is_marked) {
            continue;
        }
        let fits = |load| has_room(load, one.bytes, percent_max);
        if !one.added().filter_map(|node| loads.get(&node.0)).all(fits) {
            overfilling += 1;
            continue;
        }
        reserve(&mut loads, &one);
        targets.insert(at, one.to);
    }
    if overfilling > 0 {
        eprintln!(
            "left out: {} that would fill a disk above {percent_max} % (balance.disk.max.percent)",
            count(overfilling, "move")
        );
    }
}

fn is_marked(load: &NodeLoad) -> bool {
    load.marks.iter().any(|mark| mark.is_in_effect)
}

/// The space that a move frees does not count, since it may come last.
fn reserve(loads: &mut BTreeMap<i32, NodeLoad>, one: &Move) {
    for node in one.added() {
        loads.entry(node.0).and_modify(|load| {
            load.used_bytes += one.bytes;
            load.stored_bytes += one.bytes;
        });
    }
}

/// Logs that take under 1 % of a disk are not what fills it.
fn has_room(load: &NodeLoad, bytes: u64, percent_max: u64) -> bool {
    !load.has_report
        || load.disk_bytes == 0
        || load.stored_bytes + bytes < load.disk_bytes / 100
        || load.used_bytes + bytes <= load.disk_bytes / 100 * percent_max
}
