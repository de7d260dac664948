//! An operator's rebalance: spreads replicas over racks, and evens out their counts with the fewest
//! copies. It needs no load reports, so it also plans for a cluster without a balancer.

use super::{Cause, Planner, State};
use crate::base::balance::{Goal, Obstacle, Reason};
use sordini_btree::{BTreeMap, BTreeSet};
use std::cmp::Reverse;

/// Of so many partitions that could move, the one that best evens out its topic does.
const CANDIDATES: usize = 32;

/// The state of this goal.
#[derive(Clone, Debug, Default)]
pub(super) struct Counts {
    /// By node, its movable partitions. They are ordered by their relative position in the topic,
    /// so that the first candidates are of many topics.
    held: Vec<BTreeSet<(i128, usize)>>,
    /// How many of those there are, by topic and node.
    seen: BTreeMap<(usize, usize), i128>,
    /// The sources and targets between which nothing can move.
    exhausted: BTreeSet<(usize, usize)>,
    /// By source and target, the last candidates if more may follow. The next search continues
    /// after them, since passing the unmovable partitions again for each move is quadratic.
    candidates: BTreeMap<(usize, usize), Vec<(i128, usize)>>,
    has_moved: bool,
}

impl Planner {
    /// Whether counts may move a partition. They may amend a step, unless it is a repair.
    pub(super) fn is_countable(&self, p: usize) -> bool {
        let (entry, facts) = (&self.layout.entries[p], &self.layout.entries[p].facts);
        let step = entry.step.map(|at| &self.outcome.steps[at]);
        let is_free = step.is_none_or(|s| matches!(s.cause, Cause::Counts | Cause::SharedRack(_)));
        let is_wanted = step.is_some_and(|s| s.is_required()) || self.rules.evens_counts && is_free;
        let is_known = facts.has_leader && facts.bytes.is_some();
        is_wanted && is_known && !facts.is_pinned && entry.running.is_none()
    }

    /// Whether counts may take replicas and leaderships from a node.
    pub(super) fn may_give(&self, node: usize) -> bool {
        matches!(self.layout.nodes[node].state, State::Open | State::Closed)
    }

    /// Moves a partition's replicas to emptier racks for as long as there are any.
    pub(super) fn spread_fully(&mut self, p: usize) {
        let percent = self.rules.config.disk_max_percent;
        while self.is_countable(p) {
            let (layout, replicas) = (&self.layout, self.layout.replicas(p).to_vec());
            let givers = replicas.iter().copied().filter(|node| self.may_give(*node));
            let crowded =
                givers.map(|n| (layout.neighbours(&replicas, n, n), layout.count_on(n), n));
            let Some((now, _, from)) = crowded.max() else { return };
            let allows = |planner: &Planner, to: usize| {
                planner.layout.neighbours(&replicas, from, to) < now
                    && !planner.layout.lacks_store(p, to)
            };
            match self.target(p, &replicas, Some(from), percent, allows) {
                Ok(to) => {
                    let after = self.layout.replaced(p, &replicas, from, to);
                    let cause = Cause::SharedRack(self.layout.nodes[from].id);
                    self.plan(p, &after, Reason::RackSpread, cause);
                }
                Err(Obstacle::NoNode) => return,
                Err(obstacle) => return self.block(Goal::Racks, obstacle, None, Some(p)),
            }
        }
    }

    pub(super) fn count_replicas(&mut self, p: usize) {
        let (layout, Counts { held, seen, .. }) = (&self.layout, &mut self.counts);
        held.resize_with(layout.nodes.len(), BTreeSet::new);
        for node in layout.replicas(p) {
            let position = seen.entry((layout.entries[p].facts.topic, *node)).or_default();
            held[*node].insert((*position * 1024 / layout.of_topic(p, *node), p));
            *position += 1;
            self.work += 2;
        }
    }

    /// Tries to move a replica from the fullest to the emptiest node. False once none can move.
    pub(super) fn even_replicas(&mut self) -> bool {
        self.work += self.counts.held.len().pow(2);
        let Some((from, to)) = self.widest_gap() else {
            // A move between other nodes may have made room in a rack.
            self.counts.exhausted.clear();
            return std::mem::take(&mut self.counts.has_moved);
        };
        let (layout, config) = (&self.layout, self.rules.config);
        let sheds = self.outcome.momentum.shedding.contains(&layout.nodes[to].id);
        let percent = if sheds { config.disk_goal_percent() } else { config.disk_max_percent };
        let (room, mut is_full, mut looks) = (layout.room(to, percent), false, 0);
        let earlier = self.counts.candidates.remove(&(from, to)).unwrap_or_default();
        let next: (i128, usize) = earlier.last().map_or((0, 0), |&(position, p)| (position, p + 1));
        let held = &self.counts.held[from];
        let kept = earlier.iter().copied().filter(|one| held.contains(one));
        let movable = kept.chain(held.range(next..).copied()).filter(|&(_, p)| {
            looks += 1;
            is_full |= room < Some(layout.need(p));
            layout.is_harmless(p, from, to, percent)
        });
        let candidates: Vec<(i128, usize)> = movable.take(CANDIDATES).collect();
        let gain = |p| layout.of_topic(p, from) - layout.of_topic(p, to);
        let best = candidates.iter().copied().min_by_key(|&(_, p)| Reverse(gain(p)));
        self.work += looks;
        if candidates.len() == CANDIDATES {
            self.counts.candidates.insert((from, to), candidates);
        } else if !earlier.is_empty() {
            // Partitions that were passed may have become movable, so the search starts over.
            return true;
        }
        let Some((position, p)) = best else {
            self.counts.exhausted.insert((from, to));
            if is_full {
                let obstacle = if room.is_some() { Obstacle::NoSpace } else { Obstacle::NoReport };
                self.outcome.blocked.insert((Goal::ReplicaLoad, obstacle, None), (None, 1));
            }
            return true;
        };
        let after = layout.replaced(p, layout.replicas(p), from, to);
        self.plan(p, &after, Reason::ReplicaCount, Cause::Counts);
        self.counts.held[from].remove(&(position, p));
        self.counts.held[to].insert((position, p));
        self.counts.has_moved = true;
        true
    }

    /// The two nodes whose replica counts differ most, if a move would bring them closer.
    fn widest_gap(&self) -> Option<(usize, usize)> {
        let (layout, nodes) = (&self.layout, 0..self.counts.held.len());
        let takers = nodes.clone().filter(|n| layout.nodes[*n].state == State::Open);
        let takers = takers.filter(|n| layout.nodes[*n].may_lead);
        let givers = nodes.filter(|n| self.may_give(*n));
        let pairs = givers.flat_map(|from| takers.clone().map(move |to| (from, to)));
        let gap = |(from, to): &(usize, usize)| layout.count_on(*from) - layout.count_on(*to);
        pairs.filter(|pair| gap(pair) >= 2 && !self.counts.exhausted.contains(pair)).max_by_key(gap)
    }
}
