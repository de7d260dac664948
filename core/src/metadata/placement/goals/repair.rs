//! The goals up to the leaders' racks, and the cancellation of moves that have gone wrong.

use super::levelling::Dimension;
use super::{Cause, Planner, RANKS, State, magnitude};
use crate::base::balance::{Goal, Obstacle, Reason};
use sordini_btree::BTreeMap;
use sordini_mutant::mutant;

/// A copy is cancelled so many points above the limit at which it could begin, so that it is not
/// planned again at once.
const CANCEL_MARGIN_PERCENT: u64 = 2;
/// A full disk gives only to one that stays emptier by so many millionths.
const SHED_MARGIN: i128 = 10_000;

/// The state of the goal of disk space.
#[derive(Clone, Debug, Default)]
pub(super) struct Shedding {
    /// The nodes that shed replicas, and the gravest obstacle that each has met.
    nodes: BTreeMap<usize, Option<Obstacle>>,
    /// No target has more room, so a larger partition needs no search.
    room_max: Option<i128>,
}

impl Planner {
    /// Cancels a running move whose target has failed, or that is no longer needed.
    pub(super) fn review(&mut self, p: usize) {
        let (layout, config) = (&self.layout, self.rules.config);
        let facts = layout.entries[p].facts;
        let running = layout.running[layout.entries[p].running.expect("it was ranked")].clone();
        let goal = facts.reason.goal();
        let is_required = matches!(facts.reason, Reason::Decommission | Reason::ReplicationFactor);
        let percent = match goal {
            Some(Goal::Replication) | None => config.disk_repair_percent(),
            Some(_) => config.disk_max_percent,
        };
        let is_full = |(node, lacking): &&(usize, u64)| {
            let room = layout.room(*node, (percent + CANCEL_MARGIN_PERCENT).min(100));
            *lacking > 0 && room.is_some_and(|room| room < 0)
        };
        let id = |node: &usize| layout.nodes[*node].id;
        let full = running.copies.iter().find(is_full).map(|(node, _)| Cause::TargetFull(id(node)));
        let unfit = running.copies.iter().find(|(node, _)| layout.nodes[*node].is_unfit);
        let unfit = unfit.map(|(node, _)| Cause::TargetUnfit(id(node)));
        let removed = || running.replicas.iter().filter(|node| !layout.replicas(p).contains(node));
        let is_back = |node: &usize| layout.nodes[*node].is_up && !layout.departs(*node);
        let is_early = running.copies.iter().all(|(_, lacking)| *lacking > layout.bytes(p) / 2);
        let is_needless = facts.reason == Reason::LostNode && is_early && removed().all(is_back);
        let returned = removed().next().filter(|_| is_needless).map(id).map(Cause::Returned);
        let cause = match goal {
            // Without a leader the replica set cannot change, and the copy may be all that is left.
            _ if !facts.has_leader || !facts.is_cancellable || running.replicas.is_empty() => None,
            Some(_) => full.or(unfit).or(returned),
            None => full.filter(|_| is_required),
        };
        if let Some(cause) = cause {
            for (node, lacking) in &running.copies {
                let reserved = i128::from(config.with_growth(*lacking, facts.growth_rate));
                let incoming = &mut self.layout.incoming[*node];
                *incoming = (*incoming - reserved).max(0);
            }
            self.plan(p, &running.replicas, Reason::Cancelled, cause);
        } else if let Some(goal) = goal.filter(|_| facts.is_outrun || !facts.has_leader) {
            let obstacle = if facts.has_leader { Obstacle::Outrun } else { Obstacle::NoLeader };
            self.block(goal, obstacle, None, Some(p));
        } else if facts.reason == Reason::Operator {
            let is_over =
                |(node, _): &&(usize, u64)| layout.room(*node, 100).is_some_and(|r| r < 0);
            if let Some((node, _)) = running.copies.iter().find(is_over) {
                self.block(Goal::DiskSpace, Obstacle::NoSpace, Some(*node), Some(p));
            }
        }
    }

    pub(super) fn has_departing_nodes(&self) -> bool {
        let has_replicas = |node| self.layout.load(Dimension::Replicas, node) > 0;
        (0..self.layout.nodes.len()).any(|node| self.layout.departs(node) && has_replicas(node))
    }

    /// For a partition on a departing node: the higher, the fewer replicas it can spare.
    pub(super) fn danger(&self, p: usize) -> Option<usize> {
        let (layout, replicas) = (&self.layout, self.layout.replicas(p));
        replicas.iter().any(|node| layout.departs(*node)).then(|| {
            let up = replicas.iter().filter(|node| layout.nodes[**node].is_up).count();
            let spare = up.saturating_sub(replicas.len() / 2 + 1).min(RANKS / 2 - 1);
            // One that has lost a replica precedes one that merely has few.
            RANKS - 1 - 2 * spare - usize::from(up == replicas.len())
        })
    }

    /// Replaces a partition's replicas on departing nodes.
    pub(super) fn replace(&mut self, p: usize) {
        let (entry, config) = (self.layout.entries[p], self.rules.config);
        let (before, mut first) = (self.layout.replicas(p).to_vec(), None);
        let mut after = before.clone();
        for from in before {
            let state = self.layout.nodes[from].state;
            // A running move ends by itself, unless it leads to a lost node.
            let is_moving = entry.running.is_some() && state != State::Lost;
            if !self.layout.departs(from) || entry.is_planned || is_moving {
                continue;
            }
            let is_operators = entry.running.is_some() && entry.facts.reason == Reason::Operator;
            let target = match entry.facts {
                _ if is_operators && !config.forces_replacement() => Err(Obstacle::Pinned),
                facts if state == State::Draining && facts.is_pinned => Err(Obstacle::Pinned),
                facts if !facts.has_leader => Err(Obstacle::NoLeader),
                facts if facts.bytes.is_none() => Err(Obstacle::NoReport),
                _ => self.target(p, &after, from, config.disk_repair_percent(), |_, _| true),
            };
            match target {
                Ok(to) => {
                    after = self.layout.replaced(p, &after, from, to);
                    if first.is_none() || state == State::Lost {
                        first = Some((self.layout.nodes[from].id, state));
                    }
                }
                // Internal topics shrink to the nodes that stay.
                Err(Obstacle::NoNode) if entry.facts.is_internal && state == State::Leaving => {}
                Err(obstacle) => self.block(Goal::Replication, obstacle, Some(from), Some(p)),
            }
        }
        let Some((node, state)) = first else { return };
        let reason = match state {
            _ if entry.running.is_some() && entry.facts.reason.goal().is_none() => {
                entry.facts.reason
            }
            State::Lost => Reason::LostNode,
            State::Draining => Reason::DrainedNode,
            _ => Reason::Decommission,
        };
        self.plan(p, &after, reason, Cause::Gone(node, state)).is_redirect =
            entry.running.is_some();
    }

    /// The best open node to take the replica on `from`, among those that `allows` and that stay
    /// below `percent`.
    fn target(
        &mut self,
        p: usize,
        replicas: &[usize],
        from: usize,
        percent: u64,
        allows: impl Fn(&Planner, usize) -> bool,
    ) -> Result<usize, Obstacle> {
        self.work += 2 * self.layout.nodes.len();
        let (layout, need) = (&self.layout, self.layout.need(p));
        // Small partitions would all go to the emptiest node, which they do not fill.
        let is_large = i128::from(layout.bytes(p)) * layout.total_replicas >= layout.total_bytes
            && layout.total_bytes >= i128::from(layout.config.min_bytes);
        let (mut best, mut obstacle) = (None, Obstacle::NoNode);
        for (to, node) in layout.nodes.iter().enumerate() {
            let is_repair = layout.nodes[from].state == State::Lost && node.takes_repairs;
            let is_open = node.state == State::Open || is_repair;
            if !is_open || replicas.contains(&to) || !allows(self, to) {
                continue;
            }
            match layout.room(to, percent) {
                None => obstacle = Obstacle::NoReport,
                Some(room) if room < need => obstacle = obstacle.max(Obstacle::NoSpace),
                Some(_) => {
                    let is_tight = layout.room(to, layout.config.disk_max_percent) < Some(need);
                    let (fill, count) =
                        (layout.fill(to, need), layout.load(Dimension::Replicas, to));
                    let load = if is_large { (fill, count) } else { (count, fill) };
                    let cost = (layout.neighbours(replicas, from, to), is_tight, load, to);
                    best = Some(best.map_or(cost, |best| cost.min(best)));
                }
            }
        }
        best.map(|(.., to)| to).ok_or(obstacle)
    }

    /// Moves one replica of a partition to a rack that has fewer.
    pub(super) fn spread(&mut self, p: usize) {
        if let Err(obstacle) = self.layout.check_copy(p) {
            return obstacle
                .into_iter()
                .for_each(|why| self.block(Goal::Racks, why, None, Some(p)));
        }
        let (layout, replicas) = (&self.layout, self.layout.replicas(p).to_vec());
        let crowding = |n: &usize| (layout.neighbours(&replicas, *n, *n), layout.fill(*n, 0));
        let from = replicas.iter().copied().max_by_key(crowding).expect("it has replicas");
        let now = layout.neighbours(&replicas, from, from);
        let is_better =
            |planner: &Planner, to| planner.layout.neighbours(&replicas, from, to) < now;
        let is_awaited = layout.nodes.iter().enumerate().any(|(to, node)| {
            let is_coming = node.state == State::Down || node.state == State::Open;
            is_coming && !replicas.contains(&to) && is_better(self, to)
        });
        let allows = |planner: &Planner, to: usize| {
            planner.layout.nodes[to].is_steady && is_better(planner, to)
        };
        match self.target(p, &replicas, from, self.rules.config.disk_max_percent, allows) {
            Ok(to) => {
                let after = self.layout.replaced(p, &replicas, from, to);
                let cause = Cause::SharedRack(self.layout.nodes[from].id);
                self.plan(p, &after, Reason::RackSpread, cause);
            }
            Err(Obstacle::NoNode) if is_awaited => {
                self.block(Goal::Racks, Obstacle::Waiting, None, Some(p))
            }
            Err(obstacle) => self.block(Goal::Racks, obstacle, None, Some(p)),
        }
    }

    /// Finds the disks that are above the limit, or are still on their way down from it.
    pub(super) fn begin_shedding(&mut self) -> bool {
        let (layout, config) = (&self.layout, self.rules.config);
        self.shedding.room_max = None;
        for (n, node) in layout.nodes.iter().enumerate() {
            let goes_on = self.rules.momentum.shedding.contains(&node.id);
            let percent =
                if goes_on { config.disk_goal_percent() } else { config.disk_max_percent };
            if node.is_up && !layout.departs(n) && layout.excess(n, percent) > 0 {
                self.shedding.nodes.entry(n).or_default();
                self.outcome.momentum.shedding.insert(node.id);
            }
            if node.state == State::Open {
                let room = layout.room(n, config.disk_max_percent);
                self.shedding.room_max = self.shedding.room_max.max(room);
            }
        }
        self.shedding.nodes.keys().any(|node| self.has_to_shed(*node))
    }

    fn has_to_shed(&self, node: usize) -> bool {
        self.shedding.nodes.contains_key(&node)
            && self.layout.excess(node, self.rules.config.disk_goal_percent()) > 0
    }

    /// The largest partitions go first, but as a last resort the smallest.
    pub(super) fn shedding_rank(&self, p: usize, is_last_resort: bool) -> Option<usize> {
        let rank = magnitude(self.layout.bytes(p));
        let is_there = self.layout.replicas(p).iter().any(|node| self.has_to_shed(*node));
        (is_there && rank > 0).then_some(if is_last_resort { RANKS - rank } else { rank })
    }

    /// Moves a replica off the fullest of a partition's disks.
    pub(super) fn shed(&mut self, p: usize, is_last_resort: bool) {
        let (config, replicas) = (self.rules.config, self.layout.replicas(p).to_vec());
        let full = replicas.iter().copied().filter(|node| self.has_to_shed(*node));
        let Some(from) = full.max_by_key(|node| self.layout.fill(*node, 0)) else { return };
        let (bytes, need) = (i128::from(self.layout.bytes(p)), self.layout.need(p));
        if is_last_resort != (bytes > 2 * self.layout.excess(from, config.disk_goal_percent())) {
            return;
        }
        let (fill, now) =
            (self.layout.fill(from, 0), self.layout.neighbours(&replicas, from, from));
        let keeps_racks =
            |planner: &Planner, to| planner.layout.neighbours(&replicas, from, to) <= now;
        let allows = |planner: &Planner, to: usize| {
            mutant!(X05, keeps_racks(planner, to), true)
                && !planner.shedding.nodes.contains_key(&to)
                && planner.layout.fill(to, need) + SHED_MARGIN <= fill
        };
        let target = match self.layout.check_copy(p) {
            Err(obstacle) => Err(obstacle.unwrap_or(Obstacle::Waiting)),
            Ok(()) if self.shedding.room_max < Some(need) => Err(Obstacle::NoSpace),
            Ok(()) => self.target(p, &replicas, from, config.disk_max_percent, allows),
        };
        match target {
            Ok(to) => {
                let percent = |fill: i128| (fill / 10_000) as u64;
                let (id, after) = (self.layout.nodes[from].id, self.layout.fill(from, -bytes));
                let to = self.layout.replaced(p, &replicas, from, to);
                self.plan(
                    p,
                    &to,
                    Reason::DiskSpace,
                    Cause::Full(id, percent(fill), percent(after)),
                );
            }
            Err(obstacle) => {
                let obstacle = obstacle.max(Obstacle::NoSpace);
                let gravest = self.shedding.nodes.entry(from).or_default();
                *gravest = Some(gravest.map_or(obstacle, |other| other.min(obstacle)));
            }
        }
    }

    pub(super) fn end_shedding(&mut self) {
        for (node, obstacle) in std::mem::take(&mut self.shedding.nodes) {
            if self.layout.excess(node, self.rules.config.disk_max_percent) > 0 {
                self.block(
                    Goal::DiskSpace,
                    obstacle.unwrap_or(Obstacle::NoSpace),
                    Some(node),
                    None,
                );
            }
        }
    }

    pub(super) fn may_misplace_leaders(&self) -> bool {
        let is_demoted = |(n, node): (usize, &super::Node)| {
            node.is_up && !node.may_lead && self.layout.leaders(n) > 0
        };
        self.layout.has_leader_racks() || self.layout.nodes.iter().enumerate().any(is_demoted)
    }

    pub(super) fn has_misplaced_leader(&self, p: usize) -> bool {
        let (entry, leader) = (&self.layout.entries[p], self.layout.leader(p));
        let is_placed =
            self.layout.nodes[leader].may_lead && self.layout.is_in_leader_racks(p, leader);
        !is_placed && entry.facts.has_leader && !entry.is_planned && entry.running.is_none()
    }

    /// Puts a replica in the topic's racks first. Demoted leaders hand over by themselves.
    pub(super) fn place_leader(&mut self, p: usize) {
        let (layout, leader) = (&self.layout, self.layout.leader(p));
        if !layout.nodes[leader].may_lead {
            return self.block(Goal::Leaders, Obstacle::NoNode, Some(leader), Some(p));
        }
        let placed = || layout.replicas(p).iter().filter(|n| layout.is_in_leader_racks(p, **n));
        let able = placed().copied().filter(|node| layout.nodes[*node].may_lead);
        let obstacle = match able.min_by_key(|node| layout.leaders(*node)) {
            None if placed().next().is_none() => Obstacle::NoRack,
            None => Obstacle::Unsettled,
            Some(_) if layout.entries[p].facts.is_pinned => Obstacle::Pinned,
            Some(_) if !self.rules.moves_leaders => Obstacle::Disabled,
            Some(to) => {
                let (to, cause) =
                    (layout.promoted(p, to), Cause::WrongRack(layout.nodes[leader].id));
                self.plan(p, &to, Reason::LeaderRack, cause);
                return;
            }
        };
        self.block(Goal::Leaders, obstacle, None, Some(p));
    }
}
