//! Plans reassignments: a pure function from a cluster's layout to the partitions that must move.
//!
//! In order of priority, a plan gives each partition the wanted number of replicas on nodes that
//! stay, spreads them over racks, evens out the replica counts, and evens out preferred leaders.
//! The controller, the command line and the simulator all use it.

mod leaders;
#[cfg(test)]
mod tests;

use crate::metadata::NodeId;
use sordini_btree::{BTreeMap, BTreeSet};
use std::cmp::Reverse;

/// Of so many partitions that could move, the one that best evens out its topic does.
const CANDIDATES: usize = 32;

/// What a plan may do with a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It may gain and lose replicas.
    Open,
    /// It gains no replicas.
    Cordoned,
    /// It is expected back: it gains nothing, and is not rebalanced.
    Down,
    /// Its replicas move to other nodes.
    Leaving,
}

/// A node of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Its id.
    pub id: NodeId,
    /// Its rack, if it has one and that is known.
    pub rack: Option<String>,
    /// See [`Role`].
    pub role: Role,
}

/// A partition of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    /// Equal for the partitions of one topic.
    pub topic: usize,
    /// Its replicas, the preferred leader first; during a reassignment, the target.
    pub replicas: Vec<NodeId>,
    /// How many replicas it should have.
    pub wanted: usize,
    /// It counts as load, but does not move.
    pub is_pinned: bool,
}

/// How much a plan changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Only partitions with a replica on a leaving node, or with the wrong number of replicas.
    Required,
    /// Also whatever improves rack spread and balance.
    Rebalance,
}

/// What the disks can take.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Space {
    /// By partition, what a copy takes. One whose size is unknown does not move.
    pub needs: Vec<Option<u64>>,
    /// By node, the bytes up to its limit, and up to the higher one that it may reach if no other
    /// node can help. One that is missing gains nothing.
    pub room: BTreeMap<NodeId, [i128; 2]>,
}

/// The new replicas of the partitions that change, by their index in `partitions`.
///
/// A replica stays on a leaving node if no other node can take it. A node that is missing from
/// `nodes` counts as down.
pub fn plan(nodes: &[Node], partitions: &[Layout], scope: Scope) -> Vec<(usize, Vec<NodeId>)> {
    plan_within(nodes, partitions, scope, None)
}

/// The same. With `space`, no node gets more than it has room for by a [`Scope::Required`] move.
pub fn plan_within(
    nodes: &[Node],
    partitions: &[Layout],
    scope: Scope,
    space: Option<Space>,
) -> Vec<(usize, Vec<NodeId>)> {
    let mut state = State::new(nodes, partitions);
    state.space = space;
    let before = state.replicas.clone();
    let mut movable: Vec<usize> = (0..partitions.len())
        .filter(|p| !partitions[*p].is_pinned && state.need(*p).is_some())
        .collect();
    for p in &movable {
        state.resize(*p, partitions[*p].wanted.max(1));
    }
    match scope {
        Scope::Required => movable.retain(|p| state.replicas[*p] != before[*p]),
        Scope::Rebalance => {
            movable.iter().for_each(|p| state.spread_over_racks(*p));
            state.balance_replicas(&movable);
        }
    }
    // Removing a preferred leader promotes the next replica, whose node may be down.
    for p in &movable {
        let (replicas, roles) = (&mut state.replicas[*p], &state.roles);
        if replicas.first() != before[*p].first() {
            let running = replicas.iter().position(|node| roles[*node] != Role::Down);
            replicas[..=running.unwrap_or(0)].rotate_right(1);
        }
    }
    state.balance_leaders(&movable);
    let changed = movable.into_iter().filter(|p| state.replicas[*p] != before[*p]);
    changed.map(|p| (p, state.replicas[p].iter().map(|n| state.ids[*n]).collect())).collect()
}

/// The layout as the plan has it so far. Nodes and partitions are indexes.
struct State {
    ids: Vec<NodeId>,
    roles: Vec<Role>,
    /// The first node of each node's rack. A node without a rack is alone in its own.
    racks: Vec<usize>,
    topics: Vec<usize>,
    replicas: Vec<Vec<usize>>,
    /// Replicas by node.
    load: Vec<usize>,
    /// Replicas by topic and node.
    topic_load: BTreeMap<(usize, usize), usize>,
    space: Option<Space>,
}

impl State {
    fn new(nodes: &[Node], partitions: &[Layout]) -> State {
        let mut known: BTreeMap<NodeId, (Option<&str>, Role)> =
            nodes.iter().map(|node| (node.id, (node.rack.as_deref(), node.role))).collect();
        for id in partitions.iter().flat_map(|partition| &partition.replicas) {
            known.entry(*id).or_insert((None, Role::Down));
        }
        let first_in = |rack| known.values().position(|(other, _)| *other == Some(rack));
        let racks = known.values().enumerate();
        let mut state = State {
            ids: known.keys().copied().collect(),
            roles: known.values().map(|(_, role)| *role).collect(),
            racks: racks.map(|(n, (rack, _))| rack.and_then(first_in).unwrap_or(n)).collect(),
            topics: partitions.iter().map(|partition| partition.topic).collect(),
            replicas: vec![Vec::new(); partitions.len()],
            load: vec![0; known.len()],
            topic_load: BTreeMap::new(),
            space: None,
        };
        for (p, partition) in partitions.iter().enumerate() {
            for id in &partition.replicas {
                state.add(p, state.ids.binary_search(id).expect("entered above"));
            }
        }
        state
    }

    fn need(&self, p: usize) -> Option<i128> {
        self.space.as_ref().map_or(Some(0), |space| space.needs[p].map(i128::from))
    }

    /// How many of its two limits a node would exceed with a copy of a partition.
    fn overflow(&self, p: usize, node: usize) -> usize {
        let Some(space) = &self.space else { return 0 };
        let exceeded = |room: &[i128; 2]| room.iter().filter(|r| Some(**r) < self.need(p)).count();
        space.room.get(&self.ids[node]).map_or(2, exceeded)
    }

    fn add(&mut self, p: usize, node: usize) {
        let need = self.need(p).unwrap_or(0);
        if let Some(room) = self.space.as_mut().and_then(|s| s.room.get_mut(&self.ids[node])) {
            *room = room.map(|room| room - need);
        }
        self.replicas[p].push(node);
        self.load[node] += 1;
        *self.topic_load.entry((self.topics[p], node)).or_default() += 1;
    }

    fn remove(&mut self, p: usize, node: usize) {
        self.replicas[p].retain(|other| *other != node);
        self.load[node] -= 1;
        *self.topic_load.entry((self.topics[p], node)).or_default() -= 1;
    }

    /// How many replicas of this partition's topic a node has.
    fn of_topic(&self, p: usize, node: usize) -> usize {
        self.topic_load.get(&(self.topics[p], node)).copied().unwrap_or(0)
    }

    /// The replicas in `node`'s rack that stay, other than the one on `except`.
    fn neighbours(&self, p: usize, node: usize, except: usize) -> usize {
        let stays = |other: &&usize| **other != except && self.roles[**other] != Role::Leaving;
        let others = self.replicas[p].iter().filter(stays);
        others.filter(|other| self.racks[**other] == self.racks[node]).count()
    }

    /// The best node for a new replica, which may replace the one on `from`.
    fn destination(&self, p: usize, from: Option<usize>) -> Option<usize> {
        let is_free = |n: &usize| self.roles[*n] == Role::Open && !self.replicas[p].contains(n);
        let cost = |n: &usize| {
            let neighbours = self.neighbours(p, *n, from.unwrap_or(*n));
            (neighbours, self.overflow(p, *n), self.load[*n], self.of_topic(p, *n))
        };
        (0..self.ids.len()).filter(is_free).filter(|n| self.overflow(p, *n) < 2).min_by_key(cost)
    }

    /// The replica that the partition needs least.
    fn surplus(&self, p: usize) -> usize {
        let dispensable = |n: &usize| {
            let (is_leaving, is_down) =
                (self.roles[*n] == Role::Leaving, self.roles[*n] == Role::Down);
            (is_leaving, is_down, self.neighbours(p, *n, *n), self.load[*n], self.of_topic(p, *n))
        };
        self.replicas[p].iter().copied().max_by_key(dispensable).expect("it has replicas")
    }

    fn resize(&mut self, p: usize, wanted: usize) {
        let is_leaving = |n: &&usize| self.roles[**n] == Role::Leaving;
        let leaving = self.replicas[p].iter().filter(is_leaving).count();
        while self.replicas[p].len() < wanted + leaving {
            let Some(node) = self.destination(p, None) else { break };
            self.add(p, node);
        }
        while self.replicas[p].len() > wanted {
            self.remove(p, self.surplus(p));
        }
    }

    /// Whether rebalancing may take replicas from a node.
    fn may_give(&self, node: usize) -> bool {
        matches!(self.roles[node], Role::Open | Role::Cordoned)
    }

    fn spread_over_racks(&mut self, p: usize) {
        loop {
            let givers = self.replicas[p].iter().copied().filter(|n| self.may_give(*n));
            let crowded = givers.max_by_key(|n| (self.neighbours(p, *n, *n), self.load[*n]));
            let Some(from) = crowded else { return };
            let is_better =
                |to: &usize| self.neighbours(p, *to, from) < self.neighbours(p, from, from);
            let Some(to) = self.destination(p, Some(from)).filter(is_better) else { return };
            self.remove(p, from);
            self.add(p, to);
        }
    }

    /// Moves replicas from the fullest to the emptiest node, unless rack spread would suffer.
    fn balance_replicas(&mut self, movable: &[usize]) {
        // Ordered by position in the topic, so that the first candidates are of many topics.
        let mut held = vec![BTreeSet::new(); self.ids.len()];
        let mut seen = BTreeMap::<(usize, usize), usize>::new();
        for p in movable {
            for node in &self.replicas[*p] {
                let position = seen.entry((self.topics[*p], *node)).or_default();
                held[*node].insert((*position * 1024 / self.of_topic(*p, *node), *p));
                *position += 1;
            }
        }
        let (mut exhausted, mut has_moved) = (BTreeSet::new(), false);
        loop {
            let Some((from, to)) = self.widest_gap(&exhausted) else {
                // A move between other nodes may have made room in a rack.
                if !std::mem::take(&mut has_moved) {
                    return;
                }
                exhausted.clear();
                continue;
            };
            let fits = |(_, p): &&(usize, usize)| {
                !self.replicas[*p].contains(&to)
                    && self.neighbours(*p, to, from) <= self.neighbours(*p, from, from)
            };
            let gain = |(_, p): &&(usize, usize)| {
                self.of_topic(*p, from) as isize - self.of_topic(*p, to) as isize
            };
            let candidates = held[from].iter().filter(fits).take(CANDIDATES);
            let Some(&(position, p)) = candidates.min_by_key(|p| Reverse(gain(p))) else {
                exhausted.insert((from, to));
                continue;
            };
            held[from].remove(&(position, p));
            held[to].insert((position, p));
            self.remove(p, from);
            self.add(p, to);
            has_moved = true;
        }
    }

    /// The two nodes whose replica counts differ most, if a move would bring them closer.
    fn widest_gap(&self, exhausted: &BTreeSet<(usize, usize)>) -> Option<(usize, usize)> {
        let nodes = 0..self.ids.len();
        let takers = nodes.clone().filter(|n| self.roles[*n] == Role::Open);
        let givers = nodes.filter(|n| self.may_give(*n));
        let pairs = givers.flat_map(|from| takers.clone().map(move |to| (from, to)));
        pairs
            .filter(|(from, to)| self.load[*from] >= self.load[*to] + 2)
            .filter(|pair| !exhausted.contains(pair))
            .max_by_key(|(from, to)| self.load[*from] - self.load[*to])
    }
}
