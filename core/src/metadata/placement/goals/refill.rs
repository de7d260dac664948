//! Gives a node that was lost or drained its share of replicas again.
//!
//! Only a partition whose last move was a repair is taken. So each repair is undone at most once,
//! and a node that an operator has emptied or added stays as it is.

use super::{Cause, Planner, RANKS, State, magnitude};
use crate::base::balance::{Goal, Obstacle, Reason};
use sordini_mutant::mutant;

/// A refill begins below this percentage of a node's share, and goes on to the whole share.
const START_PERCENT: i128 = 80;

impl Planner {
    fn replica_share(&self) -> i128 {
        let staying = (0..self.layout.nodes.len()).filter(|node| !self.layout.departs(*node));
        self.layout.total_replicas / staying.count().max(1) as i128
    }

    pub(super) fn begin_refilling(&mut self) -> bool {
        let share = self.replica_share();
        for (n, node) in self.layout.nodes.iter().enumerate() {
            let goes_on = self.rules.momentum.refilling.contains(&node.id);
            let percent = if goes_on { 100 } else { START_PERCENT };
            let is_short = 100 * self.layout.count_on(n) < percent * share;
            if node.state == State::Open && node.was_marked && mutant!(Z07, is_short, false) {
                self.refilling.push(n);
                self.outcome.momentum.refilling.insert(node.id);
            }
        }
        !self.refilling.is_empty()
    }

    /// The smallest go first.
    pub(super) fn refill_rank(&self, p: usize) -> Option<usize> {
        let entry = &self.layout.entries[p];
        (entry.facts.reason.goal() == Some(Goal::Replication) && !entry.is_moving())
            .then(|| RANKS - 1 - magnitude(self.layout.bytes(p)))
    }

    pub(super) fn refill(&mut self, p: usize) {
        self.work += self.layout.nodes.len();
        let (layout, share) = (&self.layout, self.replica_share());
        let targets = self.refilling.iter().copied().filter(|to| layout.count_on(*to) < share);
        let pairs = targets.flat_map(|to| layout.replicas(p).iter().map(move |from| (*from, to)));
        let gap = |from, to| layout.count_on(from) - layout.count_on(to);
        let percent = layout.config.disk_goal_percent();
        let best = pairs
            .filter(|&(from, to)| gap(from, to) >= 2 && layout.is_harmless(p, from, to, percent))
            .max_by_key(|&(from, to)| {
                let leader = layout.leader(p);
                let should_lead = layout.leaders(leader) > layout.leaders(to) + 1;
                (gap(from, to), (from == leader) == should_lead)
            });
        let Some((from, to)) = best else { return };
        let (obstacle, node) = match (self.unsettled, layout.check_copy(p)) {
            (Some(node), _) => (Obstacle::Unsettled, layout.index(node)),
            (_, Err(obstacle)) => (obstacle.unwrap_or(Obstacle::Waiting), Some(to)),
            _ if layout.entries[p].facts.is_resting => (Obstacle::Waiting, Some(to)),
            _ => {
                let after = layout.replaced(p, layout.replicas(p), from, to);
                let cause = Cause::Refill(layout.nodes[to].id);
                self.plan(p, &after, Reason::ReplicaCount, cause);
                return;
            }
        };
        self.block(Goal::ReplicaLoad, obstacle, node, Some(p));
    }
}
