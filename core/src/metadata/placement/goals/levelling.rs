//! The goals of even load, one dimension after the other.
//!
//! A node's *level* is its load in millionths of its share. A dimension's score is the sum of the
//! squared distances of the levels from the band around the share. A move must lower that score,
//! keep a margin, and raise no earlier score. Under constant load the scores therefore fall in
//! lexicographic order, and no layout can recur.

use super::layout::Layout;
use super::{Cause, Planner, State, magnitude};
use crate::base::balance::{Goal, Obstacle, Reason};
use sordini_mutant::mutant;

/// The level of a node that has exactly its share.
const SHARE: i128 = 1_000_000;
/// A dimension starts if a level is so far from the share.
const START: i128 = SHARE / 5;
/// It stops once all are so near.
const BAND: i128 = SHARE / 10;
/// A target ends at least so far below the level that the source had, so noise moves nothing back.
const MARGIN: i128 = SHARE / 20;
/// The same for a leadership that has been moved for its load before. Bursty traffic is noisier.
const REPEAT_MARGIN: i128 = 3 * MARGIN;
/// Of all stored bytes, one in so many may be copied in a window.
const BUDGET_DIVISOR: i128 = 10;
/// A replica is offered to at most so many nodes, and to so many of one rack.
const TARGETS_MAX: usize = 16;
const RACK_TARGETS_MAX: usize = 9;

/// What is levelled, in order of priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Dimension {
    LeaderBytes,
    Requests,
    Stored,
    Writes,
    Replicas,
}

impl Dimension {
    pub const ALL: [Dimension; 5] = {
        use Dimension::*;
        [LeaderBytes, Requests, Stored, Writes, Replicas]
    };

    pub fn goal(self) -> Goal {
        if self <= Dimension::Requests { Goal::LeaderLoad } else { Goal::ReplicaLoad }
    }

    fn reason(self) -> Reason {
        match self {
            Dimension::LeaderBytes => Reason::LeaderTraffic,
            Dimension::Requests => Reason::LeaderRequests,
            Dimension::Stored => Reason::DiskFill,
            Dimension::Writes => Reason::WriteTraffic,
            Dimension::Replicas => Reason::ReplicaCount,
        }
    }

    /// The load below which a node is not worth relieving.
    fn minimum(self, layout: &Layout) -> i128 {
        i128::from(match self {
            // Requests are counted per 1,000 seconds.
            Dimension::Requests => layout.config.min_rate.max(1000),
            Dimension::LeaderBytes | Dimension::Writes => layout.config.min_rate,
            Dimension::Stored => layout.config.min_bytes,
            Dimension::Replicas => 0,
        })
    }

    fn weight(self, layout: &Layout, p: usize) -> u64 {
        let facts = &layout.entries[p].facts;
        match self {
            Dimension::LeaderBytes => facts.leader_rate,
            Dimension::Requests => facts.request_rate,
            Dimension::Stored => layout.bytes(p),
            Dimension::Writes => facts.write_rate,
            Dimension::Replicas => 1,
        }
    }

    /// The nodes' shares in thousandths; 0 for those that take no part. A node that is down or lost
    /// is not spare capacity.
    fn shares(self, layout: &Layout) -> Vec<i128> {
        let size = |node: &super::Node| node.disk.and_then(|disk| disk.size);
        let mut open = layout.nodes.iter().filter(|node| node.state == State::Open);
        let is_by_size = self == Dimension::Stored && open.all(|node| size(node).is_some());
        let claim = |node: &super::Node| match node.state {
            State::Open | State::Closed if self.goal() == Goal::LeaderLoad => node.may_lead.into(),
            State::Open if is_by_size => size(node).map_or(0, i128::from),
            State::Open => 1,
            _ => 0,
        };
        let claims: Vec<i128> = layout.nodes.iter().map(claim).collect();
        let members = (0..claims.len()).filter(|node| claims[*node] > 0);
        let total: i128 = members.map(|node| layout.load(self, node)).sum();
        let all = claims.iter().sum::<i128>().max(1);
        // Below the minimum the dimension can never start, so it restricts no later one.
        let total = if total < self.minimum(layout) { 0 } else { total };
        claims.iter().map(|claim| (1000 * total).saturating_mul(*claim) / all).collect()
    }
}

/// The state of these goals.
#[derive(Clone, Debug, Default)]
pub(super) struct Levelling {
    /// By dimension and node.
    shares: Vec<Vec<i128>>,
    /// The bytes that may still be copied.
    budget: i128,
    /// The rest is about the current dimension.
    is_active: bool,
    /// By node; 0 for those that take no part.
    levels: Vec<i128>,
    /// Those that do, by rack. Racks and their nodes are sorted by level.
    racks: Vec<Vec<usize>>,
    /// Lighter partitions are not worth a move.
    weight_min: i128,
    /// By node: how many of its partitions exceed a share, and one of them.
    oversized: Vec<(usize, usize)>,
    /// What has held back a move that would have helped.
    obstacle: Option<Obstacle>,
}

fn penalty(level: i128) -> i128 {
    let distance = ((level - SHARE).abs() - BAND).clamp(0, i64::MAX.into());
    distance * distance
}

impl Planner {
    /// The level of a node with so much more load; none if it takes no part.
    fn level_with(&self, dimension: Dimension, node: usize, more: i128) -> Option<i128> {
        let share = self.levelling.shares[dimension as usize][node];
        (share > 0).then(|| (self.layout.load(dimension, node) + more) * 1000 * SHARE / share)
    }

    /// By how much the score changes if a weight goes from one node to another.
    fn score_change(&self, dimension: Dimension, from: usize, to: usize, weight: u64) -> i128 {
        let change = |node, more| {
            let [before, after] = [0, more].map(|more| self.level_with(dimension, node, more));
            after.map_or(0, penalty) - before.map_or(0, penalty)
        };
        let weight = i128::from(weight);
        if from == to { 0 } else { change(from, -weight) + change(to, weight) }
    }

    /// The node that is furthest from its share, if that is enough to start.
    fn outlier(&self, dimension: Dimension) -> Option<usize> {
        let minimum = dimension.minimum(&self.layout);
        let distance = |node: usize| {
            let distance = (self.level_with(dimension, node, 0)? - SHARE).abs();
            let share = self.levelling.shares[dimension as usize][node];
            let load = 1000 * self.layout.load(dimension, node);
            let matters = load.max(share) >= 1000 * minimum && (load - share).abs() >= 2000;
            (distance > START && matters).then_some((load > share, distance, node))
        };
        (0..self.layout.nodes.len()).filter_map(distance).max().map(|(.., node)| node)
    }

    pub(super) fn begin_levelling(&mut self, dimension: Dimension) -> bool {
        let layout = &self.layout;
        if self.levelling.shares.is_empty() {
            self.levelling.shares = Dimension::ALL.iter().map(|one| one.shares(layout)).collect();
            self.levelling.budget = layout.total_bytes / BUDGET_DIVISOR - layout.spent_bytes;
        }
        let is_uneven = self.outlier(dimension).is_some();
        let obstacle = match mutant!(V06, self.unsettled, self.unsettled.filter(|_| false)) {
            Some(node) => Some((Obstacle::Unsettled, layout.index(node))),
            None if dimension.goal() == Goal::LeaderLoad && !self.rules.moves_leaders => {
                Some((Obstacle::Disabled, None))
            }
            None => None,
        };
        let goes_on = self.rules.momentum.levelling[dimension as usize];
        let shares = &self.levelling.shares[dimension as usize];
        let share_min = shares.iter().copied().filter(|share| *share > 0).min().unwrap_or(0);
        let mean_weight = shares.iter().sum::<i128>() / layout.total_replicas.max(1);
        self.levelling.weight_min = (mean_weight / 16).min(share_min / 100) / 1000;
        self.levelling.oversized = vec![(0, 0); layout.nodes.len()];
        self.levelling.obstacle = None;
        self.levelling.is_active = obstacle.is_none() && (is_uneven || goes_on) && share_min > 0;
        if let Some((obstacle, node)) = obstacle.filter(|_| is_uneven) {
            self.block_once(dimension.goal(), obstacle, node, None);
        }
        if self.levelling.is_active {
            self.sort_levels(dimension);
        }
        self.levelling.is_active
    }

    fn sort_levels(&mut self, dimension: Dimension) {
        let count = self.layout.nodes.len();
        let levels: Vec<Option<i128>> =
            (0..count).map(|n| self.level_with(dimension, n, 0)).collect();
        let mut nodes: Vec<usize> = (0..count).filter(|node| levels[*node].is_some()).collect();
        nodes.sort_by_key(|node| levels[*node]);
        let (mut racks, mut places) = (Vec::<Vec<usize>>::new(), vec![None; count]);
        for node in nodes {
            let place = *places[self.layout.racks[node]].get_or_insert(racks.len());
            racks.resize(racks.len().max(place + 1), Vec::new());
            racks[place].push(node);
        }
        self.levelling.racks = racks;
        self.levelling.levels = levels.into_iter().map(|level| level.unwrap_or(0)).collect();
        self.work += 2 * count;
    }

    /// The replicas that carry a partition's weight.
    fn carriers(&self, dimension: Dimension, p: usize) -> Vec<usize> {
        match dimension.goal() {
            Goal::LeaderLoad => vec![self.layout.leader(p)],
            _ => self.layout.replicas(p).to_vec(),
        }
    }

    fn is_oversized(&self, dimension: Dimension, p: usize, node: usize) -> bool {
        let share = self.levelling.shares[dimension as usize][node];
        let weight = i128::from(dimension.weight(&self.layout, p));
        dimension != Dimension::Replicas
            && share > 0
            && weight * 1000 * SHARE > share * (SHARE + START)
    }

    /// Heavy partitions go first, since fewer of them have to move. For counts, small ones do.
    pub(super) fn levelling_rank(&mut self, dimension: Dimension, p: usize) -> Option<usize> {
        let weight = dimension.weight(&self.layout, p);
        if weight == 0 || i128::from(weight) < self.levelling.weight_min {
            return None;
        }
        for node in self.carriers(dimension, p) {
            if self.is_oversized(dimension, p, node) {
                self.levelling.oversized[node] = (self.levelling.oversized[node].0 + 1, p);
            }
        }
        self.work += 1;
        Some(match dimension {
            Dimension::Replicas => magnitude(u64::MAX) - magnitude(self.layout.bytes(p)),
            _ => magnitude(weight),
        })
    }

    /// Moves a partition's leadership or one of its replicas, if that helps.
    pub(super) fn level(&mut self, dimension: Dimension, p: usize) {
        if self.layout.entries[p].is_moving() {
            return;
        }
        self.work += 2;
        let levels = &self.levelling.levels;
        let lowest = levels[self.levelling.racks[0][0]];
        let mut sources = self.carriers(dimension, p);
        sources.retain(|node| {
            let is_beyond = levels[*node] > SHARE + BAND || lowest < SHARE - BAND;
            is_beyond && levels[*node] > lowest
        });
        sources.sort_by_key(|node| -levels[*node]);
        for from in sources {
            let is_oversized = self.is_oversized(dimension, p, from);
            if mutant!(V02, is_oversized && self.levelling.oversized[from].0 < 2, false) {
                continue;
            }
            let found = match dimension.goal() {
                Goal::LeaderLoad => self.find_leader(dimension, p, from),
                _ => self.find_replica(dimension, p, from),
            };
            if let Some((to, replicas)) = found
                && self.try_move(dimension, p, (from, to), &replicas)
            {
                if is_oversized {
                    self.levelling.oversized[from].0 -= 1;
                    self.levelling.oversized[to] = (self.levelling.oversized[to].0 + 1, p);
                }
                return;
            }
        }
    }

    /// Whether a move lowers the dimension's score, and keeps the margin.
    fn gains(&self, dimension: Dimension, p: usize, from: usize, to: usize) -> bool {
        let (weight, levels) = (dimension.weight(&self.layout, p), &self.levelling.levels);
        let Some(after) = self.level_with(dimension, to, weight.into()) else { return false };
        let goals = (dimension.goal(), self.layout.entries[p].facts.reason.goal());
        let is_repeat = goals == (Goal::LeaderLoad, Some(Goal::LeaderLoad));
        let margin = if is_repeat { REPEAT_MARGIN } else { MARGIN };
        mutant!(
            V02,
            after + margin <= levels[from] && self.score_change(dimension, from, to, weight) < 0,
            levels[to] < levels[from] && after > 0
        )
    }

    /// Whether a move that leads to `replicas` raises the score of an earlier dimension.
    fn harms(
        &self,
        dimension: Dimension,
        p: usize,
        pair: (usize, usize),
        replicas: &[usize],
    ) -> bool {
        let leaders = (self.layout.leader(p), self.layout.leader_among(replicas));
        Dimension::ALL[..dimension as usize].iter().any(|earlier| {
            let (from, to) = if earlier.goal() == Goal::LeaderLoad { leaders } else { pair };
            self.score_change(*earlier, from, to, earlier.weight(&self.layout, p)) > 0
        })
    }

    fn find_leader(
        &self,
        dimension: Dimension,
        p: usize,
        from: usize,
    ) -> Option<(usize, Vec<usize>)> {
        let layout = &self.layout;
        let is_bound = layout.is_in_leader_racks(p, from);
        let mut targets = layout.replicas(p).to_vec();
        targets.retain(|to| *to != from && (!is_bound || layout.is_in_leader_racks(p, *to)));
        targets.retain(|to| !layout.lacks_store(p, *to));
        targets.sort_by_key(|to| self.levelling.levels[*to]);
        let helpful = targets.into_iter().filter(|to| self.gains(dimension, p, from, *to));
        let mut moves = helpful.map(|to| (to, layout.promoted(p, to)));
        moves.find(|(to, replicas)| !self.harms(dimension, p, (from, *to), replicas))
    }

    fn find_replica(
        &mut self,
        dimension: Dimension,
        p: usize,
        from: usize,
    ) -> Option<(usize, Vec<usize>)> {
        let (layout, levels) = (&self.layout, &self.levelling.levels);
        let replicas = layout.replicas(p);
        let now = layout.neighbours(replicas, from, from);
        let racks = self.levelling.racks.iter().take_while(|rack| levels[rack[0]] < levels[from]);
        let racks = racks.filter(|rack| layout.neighbours(replicas, from, rack[0]) <= now);
        let targets = racks.flat_map(|rack| rack.iter().take(RACK_TARGETS_MAX)).copied();
        let targets = targets.filter(|to| levels[*to] < levels[from] && !replicas.contains(to));
        let mut targets: Vec<usize> = targets.take(TARGETS_MAX).collect();
        targets.sort_by_key(|to| levels[*to]);
        let work = 2 * targets.len();
        let percent = layout.config.disk_goal_percent();
        let found = targets.into_iter().find_map(|to| {
            if !self.gains(dimension, p, from, to) || !layout.is_harmless(p, from, to, percent) {
                return None;
            }
            let after = layout.replaced(p, replicas, from, to);
            (!self.harms(dimension, p, (from, to), &after)).then_some((to, after))
        });
        self.work += work;
        found
    }

    /// Plans a move that would help, unless a pin, a cool-down or the budget forbids it.
    fn try_move(
        &mut self,
        dimension: Dimension,
        p: usize,
        (from, to): (usize, usize),
        replicas: &[usize],
    ) -> bool {
        let (facts, copies) = (self.layout.entries[p].facts, dimension.goal() == Goal::ReplicaLoad);
        let bytes = i128::from(self.layout.bytes(p));
        let is_empty = |one| self.level_with(one, to, 0).map(|level| level < SHARE / 2);
        let has_joined =
            is_empty(Dimension::Stored).or(is_empty(Dimension::Replicas)) == Some(true);
        let is_charged = copies && !has_joined;
        let obstacle = match self.layout.check_copy(p) {
            _ if facts.is_pinned => Some(Obstacle::Pinned),
            _ if !facts.has_leader || !facts.is_in_sync => Some(Obstacle::Unsettled),
            Err(obstacle) if copies => obstacle.or(Some(Obstacle::Waiting)),
            _ if facts.is_resting || copies && facts.was_copied => Some(Obstacle::Waiting),
            _ if is_charged && bytes > self.levelling.budget.max(0) => Some(Obstacle::Budget),
            _ => None,
        };
        if obstacle.is_some() {
            self.levelling.obstacle = self.levelling.obstacle.max(obstacle);
            return false;
        }
        if is_charged {
            self.levelling.budget -= bytes;
        }
        let percent = |node: usize| {
            (self.layout.nodes[node].id, (self.levelling.levels[node] * 100 / SHARE) as u64)
        };
        let cause = Cause::Uneven(percent(from), percent(to));
        self.plan(p, replicas, dimension.reason(), cause).is_charged = is_charged;
        self.outcome.momentum.levelling[dimension as usize] = true;
        self.sort_levels(dimension);
        true
    }

    pub(super) fn end_levelling(&mut self, dimension: Dimension) {
        if !std::mem::take(&mut self.levelling.is_active) {
            return;
        }
        let Some(node) = self.outlier(dimension) else { return };
        let (obstacle, partition) = match self.levelling.oversized[node] {
            (0, _) => (self.levelling.obstacle.unwrap_or(Obstacle::NoGain), None),
            (_, p) => (Obstacle::Oversized, Some(p)),
        };
        self.block_once(dimension.goal(), obstacle, Some(node), partition);
    }

    /// The dimensions of a goal often meet the same obstacle.
    fn block_once(
        &mut self,
        goal: Goal,
        obstacle: Obstacle,
        node: Option<usize>,
        p: Option<usize>,
    ) {
        let id = node.map(|node| self.layout.nodes[node].id);
        self.outcome.blocked.entry((goal, obstacle, id)).or_insert((p, 1));
    }
}
