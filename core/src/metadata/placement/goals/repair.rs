//! The goals of racks, disk space and leaders, and the review of moves that have gone wrong.

use super::layout::{Layout, Running};
use super::{Cause, Planner, RANKS, State, magnitude};
use crate::base::balance::{Goal, Obstacle, Reason};
use sordini_btree::{BTreeMap, BTreeSet};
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
    /// Those with a replica that only a pin keeps from moving.
    pinned: BTreeSet<usize>,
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
        let is_futile = goal == Some(Goal::Replication) && facts.is_stalled;
        let is_needless =
            (facts.reason == Reason::LostNode && is_early || is_futile) && removed().all(is_back);
        let returned = removed().next().filter(|_| is_needless).map(id).map(Cause::Returned);
        let is_dead = |node: &usize| layout.departs(*node) && !layout.nodes[*node].is_up;
        let dead = removed().copied().find(is_dead);
        let cause = match goal {
            // Without a leader the replica set cannot change, and the copy may be all that is left.
            _ if !facts.has_leader || !facts.is_cancellable || running.replicas.is_empty() => None,
            Some(_) => full.or(unfit).or(returned),
            None => full.filter(|_| is_required),
        };
        let awaited = facts.awaits.and_then(|id| layout.index(id));
        let hung = facts.hung_leader.and_then(|id| layout.index(id));
        if let Some(cause) = cause {
            for (node, lacking) in &running.copies {
                let reserved = self.layout.with_growth(&facts, *lacking);
                let incoming = &mut self.layout.incoming[*node];
                *incoming = (*incoming - reserved).max(0);
            }
            self.plan(p, &running.replicas, Reason::Cancelled, cause);
        } else if facts.is_stalled && facts.has_leader {
            self.review_stalled(p, &running, percent);
        } else if !facts.has_leader && dead.is_some() {
            self.block(Goal::Replication, Obstacle::NoLeader, dead, Some(p));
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
        // A copy to a new target counts as stalled only after a while.
        if hung.is_some() && cause.is_none() && !facts.is_stalled && !running.copies.is_empty() {
            self.block(goal.unwrap_or(Goal::Replication), Obstacle::Stalled, hung, Some(p));
        }
        // Neither a cancellation nor another target gets past that.
        if awaited.is_some() {
            self.block(goal.unwrap_or(Goal::Replication), Obstacle::NoQuorum, awaited, Some(p));
        }
    }

    /// Reports a copy that stands still, and tries another target once in a cool-down.
    fn review_stalled(&mut self, p: usize, running: &Running, percent: u64) {
        let (facts, replicas) = (self.layout.entries[p].facts, self.layout.replicas(p).to_vec());
        let slowest = running.copies.iter().max_by_key(|(_, lacking)| *lacking);
        let Some(&(from, _)) = slowest else { return };
        let goal = facts.reason.goal().unwrap_or(Goal::Replication);
        let obstacle = if facts.is_corrupt { Obstacle::Corrupt } else { Obstacle::Stalled };
        // A hung leader is the likelier cause, but may still be able to send to another target.
        let hung = facts.hung_leader.filter(|_| !facts.is_corrupt);
        let hung = hung.and_then(|id| self.layout.index(id));
        mutant!(Z09, self.block(goal, obstacle, hung.or(Some(from)), Some(p)), ());
        // No other target would get past corrupt records.
        let stays = facts.is_corrupt || matches!(facts.reason, Reason::Operator | Reason::Other);
        if stays || facts.is_resting || !facts.is_cancellable || self.layout.departs(from) {
            return;
        }
        let cause = Cause::Stalled(self.layout.nodes[from].id);
        if goal == Goal::ReplicaLoad {
            self.plan(p, &running.replicas, Reason::Cancelled, cause);
            return;
        }
        let now = self.layout.neighbours(&replicas, from, from);
        let allows = |planner: &Planner, to: usize| {
            let keeps_racks = planner.layout.neighbours(&replicas, from, to) <= now;
            !running.replicas.contains(&to)
                && (goal == Goal::Replication || keeps_racks && planner.layout.nodes[to].is_steady)
        };
        if let Ok(to) = self.target(p, &replicas, Some(from), percent, allows) {
            let after = self.layout.replaced(p, &replicas, from, to);
            self.plan(p, &after, facts.reason, cause);
        }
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
            planner.layout.nodes[to].is_steady
                && !planner.layout.lacks_store(p, to)
                && is_better(planner, to)
        };
        match self.target(p, &replicas, Some(from), self.rules.config.disk_max_percent, allows) {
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

    /// Moves a replica off one of a partition's full disks, the fullest first. Only another one's
    /// rack may have room.
    pub(super) fn shed(&mut self, p: usize, is_last_resort: bool) {
        let mut full = self.layout.replicas(p).to_vec();
        full.retain(|node| self.has_to_shed(*node));
        full.sort_by_key(|node| self.layout.fill(*node, 0));
        while let Some(from) = full.pop()
            && !self.shed_from(p, from, is_last_resort)
        {}
    }

    /// Returns whether a move is planned.
    fn shed_from(&mut self, p: usize, from: usize, is_last_resort: bool) -> bool {
        let (config, replicas) = (self.rules.config, self.layout.replicas(p).to_vec());
        let (bytes, need) = (i128::from(self.layout.bytes(p)), self.layout.need(p));
        if is_last_resort != (bytes > 2 * self.layout.excess(from, config.disk_goal_percent())) {
            return false;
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
        // Near the end of the disk, a node that has only just started is the lesser risk.
        let is_urgent = self.layout.excess(from, config.disk_repair_percent()) > 0;
        let is_fit = |to: usize, layout: &Layout| {
            is_urgent || layout.nodes[to].is_steady && !layout.lacks_store(p, to)
        };
        let percent = config.disk_max_percent;
        let target = match self.layout.check_relief(p) {
            Err(obstacle) => Err(obstacle.unwrap_or(Obstacle::Waiting)),
            Ok(()) if self.shedding.room_max < Some(need) => Err(Obstacle::NoSpace),
            Ok(()) => self.target(p, &replicas, Some(from), percent, allows).and_then(|_| {
                let fits =
                    |planner: &Planner, to| allows(planner, to) && is_fit(to, &planner.layout);
                self.target(p, &replicas, Some(from), percent, fits).or(Err(Obstacle::Waiting))
            }),
        };
        if target == Err(Obstacle::Pinned)
            && !self.shedding.pinned.contains(&from)
            && self.shedding.room_max >= Some(need)
            && self.target(p, &replicas, Some(from), percent, allows).is_ok()
        {
            self.shedding.pinned.insert(from);
        }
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
        target.is_ok()
    }

    pub(super) fn end_shedding(&mut self) {
        for (node, obstacle) in std::mem::take(&mut self.shedding.nodes) {
            let config = self.rules.config;
            let excess = self.layout.excess(node, config.disk_max_percent);
            if excess > 0 {
                let acts = config.pursues(Goal::DiskSpace) && !config.is_paused;
                let is_lasting = obstacle.is_none_or(|obstacle| obstacle <= Obstacle::Pinned);
                if acts && is_lasting && self.layout.offloadable[node] >= excess {
                    self.outcome.offload.insert(self.layout.nodes[node].id);
                }
                let obstacle = obstacle.unwrap_or(Obstacle::NoSpace);
                self.block(Goal::DiskSpace, obstacle, Some(node), None);
                // Another node would not help those, so their remedy must not be hidden.
                if obstacle != Obstacle::Pinned && self.shedding.pinned.contains(&node) {
                    self.block(Goal::DiskSpace, Obstacle::Pinned, Some(node), None);
                }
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
        !is_placed && entry.facts.has_leader && !entry.is_moving()
    }

    /// Puts a replica in the topic's racks first. Demoted leaders hand over by themselves.
    pub(super) fn place_leader(&mut self, p: usize) {
        let (layout, leader) = (&self.layout, self.layout.leader(p));
        if !layout.nodes[leader].may_lead {
            return self.block(Goal::Leaders, Obstacle::NoNode, Some(leader), Some(p));
        }
        let placed = || layout.replicas(p).iter().filter(|n| layout.is_in_leader_racks(p, **n));
        let able = placed().copied().filter(|node| layout.nodes[*node].may_lead);
        let able = able.filter(|node| !layout.lacks_store(p, *node));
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
