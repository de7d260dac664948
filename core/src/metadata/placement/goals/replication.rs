//! The first goal: each partition has the wanted number of replicas, on nodes that stay. Whatever
//! falls short of that either moves or is reported.

use super::levelling::Dimension;
use super::{Cause, Partition, Planner, RANKS, State};
use crate::base::balance::{Goal, Obstacle, Reason};

pub(super) fn is_degraded(facts: &Partition) -> bool {
    facts.is_stranded || facts.lagging.is_some()
}

impl Planner {
    pub(super) fn has_departing_nodes(&self) -> bool {
        let layout = &self.layout;
        (0..layout.nodes.len()).any(|node| layout.departs(node) && layout.count_on(node) > 0)
    }

    /// Whether the mode and a pause let the controller move the replicas off a node.
    fn may_empty(&self, node: usize) -> bool {
        let config = &self.rules.config;
        match self.layout.nodes[node].state {
            State::Leaving => true,
            State::Lost => config.replaces() && !config.is_paused,
            State::Draining => config.pursues(Goal::Replication) && !config.is_paused,
            State::Open | State::Closed | State::Down => false,
        }
    }

    /// For a partition that has to change: the higher, the fewer replicas it can spare. Moves that
    /// are only advised come last, so that they take no room from those that run.
    pub(super) fn danger(&self, p: usize) -> Option<usize> {
        const HALF: usize = RANKS / 2;
        let (layout, replicas) = (&self.layout, self.layout.replicas(p));
        if !replicas.iter().any(|node| layout.departs(*node)) {
            return layout.entries[p].facts.wanted.filter(|n| *n != replicas.len()).map(|_| HALF);
        }
        let up = replicas.iter().filter(|node| layout.nodes[**node].is_up).count();
        let spare = up.saturating_sub(replicas.len() / 2 + 1).min(HALF / 2 - 1);
        let top = if replicas.iter().any(|node| self.may_empty(*node)) { RANKS } else { HALF };
        // One that has lost a replica precedes one that merely has few.
        Some(top - 1 - 2 * spare - usize::from(up == replicas.len()))
    }

    /// Gives a partition the wanted number of replicas, and replaces those on departing nodes.
    pub(super) fn replace(&mut self, p: usize) {
        let (entry, before) = (self.layout.entries[p], self.layout.replicas(p).to_vec());
        if entry.step.is_some() {
            return;
        }
        let (mut after, wanted) = (before.clone(), entry.facts.wanted.unwrap_or(before.len()));
        if entry.facts.has_leader {
            self.shrink(p, &mut after, wanted.max(1));
        }
        let departing = after.iter().copied().filter(|node| self.layout.departs(*node));
        let (due, advised): (Vec<usize>, Vec<usize>) = departing.partition(|n| self.may_empty(*n));
        due.into_iter().for_each(|from| self.replace_one(p, &mut after, from));
        if entry.running.is_none() {
            self.grow(p, &mut after, wanted);
        }
        // A step either runs or is advice.
        let advises = after == before && self.rules.last_goal.is_some();
        for from in advised {
            self.block(Goal::Replication, Obstacle::Suspended, Some(from), Some(p));
            if advises {
                self.replace_one(p, &mut after, from);
            }
        }
        let gone = before.iter().filter(|n| self.layout.departs(**n) && !after.contains(n));
        let gone = gone.map(|node| &self.layout.nodes[*node]);
        let gone = gone.min_by_key(|n| (n.state != State::Lost, n.state != State::Leaving));
        let cause = gone.map_or(Cause::Resized, |node| Cause::Gone(node.id, node.state));
        let reason = match cause {
            // It stays theirs, so that it is never cancelled.
            _ if self.is_operators(p) => Reason::Operator,
            Cause::Gone(_, State::Leaving) => Reason::Decommission,
            _ if entry.running.is_some() && entry.facts.reason.goal().is_none() => {
                entry.facts.reason
            }
            Cause::Gone(_, State::Lost) => Reason::LostNode,
            Cause::Gone(..) => Reason::DrainedNode,
            _ => Reason::ReplicationFactor,
        };
        if after != before {
            self.plan(p, &after, reason, cause);
        }
    }

    fn is_operators(&self, p: usize) -> bool {
        let entry = &self.layout.entries[p];
        entry.running.is_some() && entry.facts.reason == Reason::Operator
    }

    /// Drops the replicas that the partition needs least.
    fn shrink(&self, p: usize, replicas: &mut Vec<usize>, wanted: usize) {
        let layout = &self.layout;
        while replicas.len() > wanted {
            let dispensable = |at: &usize| {
                let (n, node) = (replicas[*at], &layout.nodes[replicas[*at]]);
                let state = (node.state == State::Leaving, layout.departs(n), !node.is_up);
                (
                    state,
                    layout.neighbours(replicas, n, n),
                    layout.count_on(n),
                    layout.of_topic(p, n),
                )
            };
            let at = (0..replicas.len()).max_by_key(dispensable).expect("it has replicas");
            replicas.remove(at);
            if at == 0 {
                let leader = layout.leader_among(replicas);
                replicas.sort_by_key(|node| *node != leader);
            }
        }
    }

    fn grow(&mut self, p: usize, replicas: &mut Vec<usize>, wanted: usize) {
        let facts = self.layout.entries[p].facts;
        while replicas.len() < wanted {
            // Without a leader its size may stay unknown. If it proves too large, it is cancelled.
            let target = match facts.bytes.is_none() && facts.has_leader {
                true => Err(Obstacle::NoReport),
                false => self.repair_target(p, replicas, None),
            };
            match target {
                Ok(to) => replicas.push(to),
                Err(why) => {
                    let why = if why == Obstacle::NoNode { Obstacle::Waiting } else { why };
                    return self.block(Goal::Replication, why, None, Some(p));
                }
            }
        }
    }

    fn replace_one(&mut self, p: usize, replicas: &mut Vec<usize>, from: usize) {
        let entry = self.layout.entries[p];
        let is_held = self.is_operators(p) && !self.rules.config.forces_replacement();
        let target = match self.layout.nodes[from].state {
            // The running move can end by itself.
            State::Draining if entry.running.is_some() => Err(Obstacle::Waiting),
            State::Draining if entry.facts.is_pinned => Err(Obstacle::Pinned),
            State::Lost if is_held => Err(Obstacle::Pinned),
            _ if !entry.facts.has_leader => Err(Obstacle::NoLeader),
            _ if entry.facts.bytes.is_none() => Err(Obstacle::NoReport),
            _ => self.repair_target(p, replicas, Some(from)),
        };
        match target {
            Ok(to) => *replicas = self.layout.replaced(p, replicas, from, to),
            Err(obstacle) => self.block(Goal::Replication, obstacle, Some(from), Some(p)),
        }
    }

    /// A target for this goal. If none has room, asks for uploaded segments to make some.
    fn repair_target(
        &mut self,
        p: usize,
        replicas: &[usize],
        from: Option<usize>,
    ) -> Result<usize, Obstacle> {
        let percent = self.rules.config.disk_repair_percent();
        let target = self.target(p, replicas, from, percent, |_, _| true);
        if target == Err(Obstacle::NoSpace) && from.is_none_or(|from| self.may_empty(from)) {
            let layout = &self.layout;
            let is_free =
                |n: &usize| layout.nodes[*n].state == State::Open && !replicas.contains(n);
            let at_best = |n: usize| Some((layout.room(n, percent)? + layout.offloadable[n], n));
            let best = (0..layout.nodes.len()).filter(is_free).filter_map(at_best).max();
            let nodes = match best {
                Some((room, to)) if room >= layout.need(p) => vec![to],
                // The partition itself has to shrink.
                Some((room, to)) if room > 0 && layout.entries[p].facts.can_offload => {
                    vec![to, layout.leader(p)]
                }
                _ => Vec::new(),
            };
            self.outcome.offload.extend(layout.ids(&nodes));
        }
        target
    }

    /// The best node for a new replica, which may replace the one on `from`, among those that
    /// `allows` and that stay below `percent`.
    pub(super) fn target(
        &mut self,
        p: usize,
        replicas: &[usize],
        from: Option<usize>,
        percent: u64,
        allows: impl Fn(&Planner, usize) -> bool,
    ) -> Result<usize, Obstacle> {
        self.work += 2 * self.layout.nodes.len();
        let (layout, need) = (&self.layout, self.layout.need(p));
        let source = from.map(|from| layout.nodes[from].state);
        let is_required = matches!(source, None | Some(State::Leaving));
        // Small partitions would all go to the emptiest node, which they do not fill.
        let is_large = i128::from(layout.bytes(p)) * layout.total_replicas >= layout.total_bytes
            && layout.total_bytes >= i128::from(layout.config.min_bytes);
        let (mut best, mut obstacle) = (None, Obstacle::NoNode);
        for (to, node) in layout.nodes.iter().enumerate() {
            let is_open = node.state == State::Open
                || node.takes_repairs && source == Some(State::Lost) && !layout.departs(to);
            let is_last_resort = node.state == State::Closed && node.is_last_resort && is_required;
            if !(is_open || is_last_resort) || replicas.contains(&to) || !allows(self, to) {
                continue;
            }
            match layout.room(to, percent) {
                None => obstacle = Obstacle::NoReport,
                Some(room) if room < need => obstacle = obstacle.max(Obstacle::NoSpace),
                Some(_) => {
                    let is_tight = layout.room(to, layout.config.disk_max_percent) < Some(need);
                    // An operator often adds a node just before, to take these replicas.
                    let is_unproven = !node.is_steady && !is_required && !self.rules.evens_counts;
                    let fitness =
                        (is_last_resort, layout.lacks_store(p, to), is_tight, is_unproven);
                    // Free space varies between reports. In whole percents that seldom changes a
                    // choice, so a preview holds.
                    let fill = layout.fill(to, need) / 10_000;
                    let stored = layout.load(Dimension::Stored, to);
                    let (count, of_topic) = (layout.count_on(to), layout.of_topic(p, to));
                    let load =
                        if is_large { (fill, stored, count) } else { (count, of_topic, stored) };
                    let neighbours = layout.neighbours(replicas, from.unwrap_or(to), to);
                    let cost = (neighbours, fitness, load, to);
                    best = Some(best.map_or(cost, |best| cost.min(best)));
                }
            }
        }
        best.map(|(.., to)| to).ok_or(obstacle)
    }

    /// Reports a degraded partition that no move helps.
    pub(super) fn report(&mut self, p: usize) {
        let (layout, entry) = (&self.layout, self.layout.entries[p]);
        let stays = |node: &usize| layout.replicas(p).contains(node) && !layout.departs(*node);
        let node = entry.facts.lagging.and_then(|id| layout.index(id)).filter(stays);
        let obstacle = match entry.facts {
            Partition { is_stranded: true, .. } => Obstacle::NoLeader,
            _ if node.is_none() => return,
            _ if entry.is_moving() => Obstacle::Lagging,
            Partition { is_corrupt: true, .. } => Obstacle::Corrupt,
            Partition { is_stalled: true, .. } => Obstacle::Stalled,
            _ => Obstacle::Lagging,
        };
        let hung = entry.facts.hung_leader.filter(|_| obstacle == Obstacle::Stalled);
        let node = hung.and_then(|id| layout.index(id)).or(node);
        self.block(Goal::Replication, obstacle, node, Some(p));
    }
}
