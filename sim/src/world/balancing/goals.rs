//! The goals that a settled cluster meets, and the time in which a lost node is replaced.
//!
//! A goal counts as unmet only if it is clearly violated, and one permitted move would help.

use super::layout::{Layout, Machine, Placed};
use super::timeline::State;
use super::{HEALS, LEADERS, NOTICE, REACHES, REACTION, VOTES};
use crate::failure::Failure;
use crate::heap::{MS, SECOND};
use crate::world::World;
use sordini_core::base::balance::Goal;

/// Percentages of a node's share. The controller starts at 120 and 80.
const OVERLOADED: u64 = 135;
const UNDERLOADED: u64 = 65;

/// A check, the goal that the mode must include for it, and what finds a violation.
type Rule = (&'static str, Option<Goal>, fn(&Layout) -> Option<String>);

const RULES: [Rule; 10] = [
    (HEALS, Some(Goal::Replication), Layout::replica_on_lost_node),
    (VOTES, Some(Goal::Replication), Layout::vote_on_lost_node),
    (VOTES, Some(Goal::Racks), Layout::crowded_votes),
    (REACHES, Some(Goal::Racks), Layout::shared_rack),
    (REACHES, Some(Goal::DiskSpace), Layout::full_disk),
    (LEADERS, None, Layout::unfit_leader),
    (REACHES, Some(Goal::Leaders), Layout::stale_mark),
    (REACHES, Some(Goal::Leaders), Layout::leader_in_wrong_rack),
    (REACHES, Some(Goal::LeaderLoad), Layout::busy_leader),
    (REACHES, Some(Goal::ReplicaLoad), Layout::uneven_replicas),
];

/// A quantity that is spread over the nodes.
struct Dimension {
    name: &'static str,
    of: fn(&Placed) -> u64,
    /// A node's share is proportional to this.
    weight: fn(&Machine) -> u64,
}

const STORED: Dimension =
    Dimension { name: "stored bytes", of: |p| p.bytes, weight: |node| node.disk.unwrap_or(1) };
const WRITES: Dimension = Dimension { name: "write traffic", of: |p| p.rate, weight: |_| 1 };
const COUNT: Dimension = Dimension { name: "replicas", of: |_| 1, weight: |_| 1 };

impl Layout {
    /// The first goal that is not met.
    pub(super) fn unmet_goal(&self) -> Option<Failure> {
        let applies = |goal: Option<Goal>| goal.is_none_or(|goal| self.settings.pursues(goal));
        let mut rules = RULES.iter().filter(|(_, goal, _)| applies(*goal));
        rules.find_map(|(check, _, find)| Some(Failure::new(check, find(self)?)))
    }

    /// The nodes that are down, and that no brake protects.
    fn due_for_replacement(&self) -> impl Iterator<Item = &Machine> {
        let down = self.nodes.values().filter(|node| node.state == State::Down);
        down.filter(|node| !self.settings.is_forced && !self.may_spare(node))
    }

    fn replaceable_on(&self, node: &Machine) -> Option<String> {
        let limit = self.settings.disk_limit(Goal::Replication);
        let own = self.partitions.iter().filter(|p| p.replicas.contains(&node.id));
        // The survivor of two replicas is copied without a leader.
        let is_open = |id: &u32| self.nodes.get(id).is_some_and(Machine::is_open);
        let has_survivor = |p: &Placed| p.replicas.len() == 2 && p.replicas.iter().any(is_open);
        own.filter(|p| (p.leader.is_some() || has_survivor(p)) && !p.is_moving).find_map(
            |partition| {
                let (name, id, to) =
                    (&partition.name, node.id, self.targets(partition, limit).next()?);
                Some(format!("{name} has a replica on node {id}, and node {} could take it", to.id))
            },
        )
    }

    fn replica_on_lost_node(&self) -> Option<String> {
        self.due_for_replacement().find_map(|node| self.replaceable_on(node))
    }

    fn vote_on_lost_node(&self) -> Option<String> {
        let drained = self.nodes.values().filter(|node| node.is_draining);
        let voter = self.due_for_replacement().chain(drained).find(|node| node.is_voter)?;
        let open = self.nodes.values().filter(|node| node.is_open());
        let others =
            self.nodes.values().filter(|n| n.state != State::Down && !n.is_draining).count();
        (others >= 3 && open.count() == others)
            .then(|| format!("node {} is down or drained, and keeps its vote", voter.id))
    }

    fn crowded_votes(&self) -> Option<String> {
        let voters = || self.nodes.values().filter(|node| node.is_voter);
        let votes = |of: &Machine| voters().filter(|voter| voter.rack == of.rack).count();
        let crowded = voters().max_by_key(|voter| votes(voter))?;
        let mut learners = self.nodes.values().filter(|node| !node.is_voter && node.is_open());
        let better = learners.find(|learner| votes(learner) + 2 <= votes(crowded))?;
        voters().all(|voter| voter.state == State::Well).then(|| {
            let (many, few) = (votes(crowded), votes(better));
            let (crowded, better) = (crowded.id, better.id);
            format!("the rack of node {crowded} has {many} votes, and that of node {better} {few}")
        })
    }

    fn movable(&self) -> impl Iterator<Item = &Placed> {
        self.partitions.iter().filter(|partition| self.is_movable(partition))
    }

    /// The copies that keep the rack spread and the disk limit: partition, source and target.
    fn copies(&self) -> impl Iterator<Item = (&Placed, &Machine, &Machine)> {
        self.movable().flat_map(move |partition| {
            let spread = self.spread(partition.replicas.iter().copied());
            self.targets(partition, self.settings.disk_percent).flat_map(move |to| {
                let keeps = move |id: &&u32| self.spread_after(partition, **id, to.id) >= spread;
                let sources = partition.replicas.iter().filter(keeps);
                sources.map(move |from| (partition, &self.nodes[from], to))
            })
        })
    }

    fn shared_rack(&self) -> Option<String> {
        let (partition, _, to) = self.copies().find(|(partition, from, to)| {
            self.spread_after(partition, from.id, to.id)
                > self.spread(partition.replicas.iter().copied())
        })?;
        let Placed { name, replicas, .. } = partition;
        Some(format!("{name} on nodes {replicas:?} shares a rack, and node {} has room", to.id))
    }

    fn full_disk(&self) -> Option<String> {
        let (partition, from, to) = self.copies().find(|(partition, from, _)| {
            from.fill_with(0) > self.settings.disk_percent + 3
                && from.fill_with(partition.bytes) >= from.fill_with(0) + 3
        })?;
        let (id, fill, name) = (from.id, from.fill_with(0), &partition.name);
        Some(format!("node {id} is {fill} % full, and node {} has room for {name}", to.id))
    }

    fn unfit_leader(&self) -> Option<String> {
        self.partitions.iter().filter(|partition| !partition.is_moving).find_map(|partition| {
            let leader = self.nodes.get(&partition.leader?)?;
            let is_watched = self.settings.pursues(Goal::Leaders) && !self.may_spare(leader);
            let why = match leader.state {
                // Without writes, a slow disk does not show.
                State::Slow if is_watched && partition.rate > 0 => "is slow",
                State::Flapping if is_watched => "is flapping",
                State::Well if leader.is_demoted => "is demoted",
                _ => return None,
            };
            let is_open = |id: &&u32| self.nodes.get(*id).is_some_and(Machine::is_open);
            let other = partition.replicas.iter().find(is_open)?;
            let (id, name) = (leader.id, &partition.name);
            Some(format!("node {id} {why}, and leads {name} although node {other} could"))
        })
    }

    fn stale_mark(&self) -> Option<String> {
        let is_stale = |n: &&Machine| n.state == State::Well && (n.is_lost || n.mark == Some(true));
        let node = self.nodes.values().find(is_stale)?;
        Some(format!("node {} has recovered, and keeps its mark", node.id))
    }

    fn leader_in_wrong_rack(&self) -> Option<String> {
        self.movable().filter(|_| self.settings.moves_leaders).find_map(|partition| {
            let is_wanted = |id: &u32| {
                self.nodes[id].rack.as_ref().is_some_and(|r| partition.leader_racks.contains(r))
            };
            let leader = partition.leader.filter(|leader| self.nodes.contains_key(leader))?;
            let mut replicas = partition.replicas.iter().filter(|_| !is_wanted(&leader));
            let better = replicas.find(|id| is_wanted(id) && self.nodes[*id].is_open())?;
            Some(format!("node {leader} leads {}, and only node {better} is in leader.racks", {
                &partition.name
            }))
        })
    }

    /// The nodes among which load is shared, if all of them can take their share.
    fn sharing(&self) -> Option<Vec<&Machine>> {
        let nodes: Vec<&Machine> = self.nodes.values().filter(|node| !node.is_lost).collect();
        let is_placed = |partition: &Placed| {
            !partition.is_moving
                && partition.replicas.iter().all(|id| nodes.iter().any(|node| node.id == *id))
        };
        let is_settled = nodes.iter().all(|node| node.is_open());
        (is_settled && self.partitions.iter().all(is_placed)).then_some(nodes)
    }

    fn busy_leader(&self) -> Option<String> {
        let total: u64 = self.partitions.iter().map(|partition| partition.rate).sum();
        let share = total / self.sharing().filter(|_| self.settings.moves_leaders)?.len() as u64;
        let load = |id: u32| -> u64 {
            self.partitions.iter().filter(|p| p.leader == Some(id)).map(|p| p.rate).sum()
        };
        let is_light =
            |p: &&Placed| p.leader_racks.is_empty() && (share / 5..share).contains(&p.rate);
        self.movable().filter(is_light).find_map(|partition| {
            let (from, rate) = (partition.leader?, partition.rate);
            let is_busy = load(from) * 100 > OVERLOADED * share;
            let to = partition.replicas.iter().find(|to| load(**to) + rate <= share)?;
            (is_busy && share >= 2 * self.settings.rate_min).then(|| {
                format!(
                    "node {from} leads {} B/s of a mean of {share}, and node {to} with {} could \
                     lead {} with {rate}",
                    load(from),
                    load(*to),
                    partition.name
                )
            })
        })
    }

    fn uneven_replicas(&self) -> Option<String> {
        let nodes = self.sharing()?;
        let load = |by: &Dimension, node: &Machine| -> u64 {
            self.partitions.iter().filter(|p| p.replicas.contains(&node.id)).map(by.of).sum()
        };
        let total = |by: &Dimension| nodes.iter().map(|node| load(by, node)).sum::<u64>();
        let percent = |by: &Dimension, node: &Machine, load: u64| {
            let weights: u64 = nodes.iter().map(|node| (by.weight)(node)).sum();
            let share = u128::from(total(by)) * u128::from((by.weight)(node));
            (u128::from(load) * 100 * u128::from(weights) / share.max(1)) as u64
        };
        let minima = [2 * self.settings.bytes_min, 2 * self.settings.rate_min, 8];
        self.copies().find_map(|(partition, from, to)| {
            // It fits the budget, changes no leader, and harms no dimension.
            let narrows = |by: &Dimension| {
                let moved = (by.of)(partition);
                percent(by, to, load(by, to) + moved)
                    <= percent(by, from, load(by, from).saturating_sub(moved))
            };
            if 25 * partition.bytes > total(&STORED)
                || to.fill_with(2 * partition.bytes) + 15 > self.settings.disk_percent
                || partition.leader == Some(from.id)
                || partition.replicas[0] == from.id
                || ![STORED, WRITES, COUNT].iter().all(narrows)
            {
                return None;
            }
            let level = |by: &Dimension, node: &Machine| percent(by, node, load(by, node));
            let (by, _) = [STORED, WRITES, COUNT].into_iter().zip(minima).find(|(by, least)| {
                (level(by, from) > OVERLOADED || level(by, to) < UNDERLOADED)
                    && load(by, from) >= *least
                    && percent(by, from, (by.of)(partition)) >= 5
            })?;
            let (high, low, name) = (level(&by, from), level(&by, to), &partition.name);
            Some(format!(
                "node {} has {high} % of its share of {}, and node {} with {low} % could take \
                 {name}",
                from.id, by.name, to.id
            ))
        })
    }
}

impl World {
    /// A node's time runs from when any controller could notice its loss. Once it is over, each
    /// controller that has watched the node for a moment must be moving its replicas.
    pub(super) fn judge_replacement(&mut self) -> Result<(), Failure> {
        let (timeline, now) = (&self.balancing.timeline, self.now);
        let is_idle = self.balancing.decisions.active_at() + SECOND < now;
        let down = |id: &u32| timeline.was(*id, State::Down, now, NOTICE);
        if !is_idle || !self.ledger.fleet.members.iter().any(down) {
            return Ok(());
        }
        let Some(layout) = self.layout() else { return Ok(()) };
        let watch = layout.settings.watch() + REACTION;
        // Time in which the whole cluster was down does not count.
        let has_served =
            |id: &u32| timeline.was(*id, State::Well, now, layout.settings.timeout + REACTION);
        if !layout.nodes.keys().any(has_served)
            || !timeline.had_one_controller(now, watch)
            || !timeline.always(now, watch, |sample| sample.repairs)
            || !layout.nodes.keys().all(|id| timeline.is_plain(*id, now, watch))
            || layout.nodes.values().any(|node| node.mark.is_some())
        {
            return Ok(());
        }
        for node in layout.due_for_replacement() {
            let is_down = |s: &&super::timeline::Sample| s.states[node.id as usize] == State::Down;
            let outage = timeline.samples().iter().rev().take_while(is_down);
            let noticed = outage.map(|sample| sample.at).filter(|at| {
                timeline.was(node.id, State::Down, *at, NOTICE)
                    && timeline.had_one_controller(*at, REACTION)
                    && timeline.always(*at, REACTION, |sample| sample.repairs)
            });
            let Some(noticed) = noticed.last() else { continue };
            if now >= noticed + layout.settings.timeout
                && let Some(what) = layout.replaceable_on(node)
            {
                let (id, ms) = (node.id, noticed / MS);
                let what = format!("node {id} was known to be down at {ms} ms, but {what}");
                return Err(Failure::new(HEALS, what));
            }
        }
        self.looks.entry(HEALS).or_default().judge();
        Ok(())
    }
}
