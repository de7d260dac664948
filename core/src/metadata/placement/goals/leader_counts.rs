//! Evens out preferred leaders by reordering replica lists, which copies no data.
//!
//! Each topic is levelled first, since its partitions carry similar traffic. The totals are then
//! levelled with changes that leave every topic as even as it was. A leadership may have to pass
//! along a chain of nodes, so each change is an augmenting path.

use super::{Cause, Planner};
use crate::base::balance::Reason;
use sordini_btree::{BTreeMap, BTreeSet};
use std::cell::Cell;
use std::cmp::Reverse;
use std::collections::VecDeque;

/// Preferred leaderships by topic and node.
type ByTopic = BTreeMap<(usize, usize), usize>;

/// A partition, its preferred leader, and the replica that takes over.
type Handover = (usize, usize, usize);

/// By leader and follower, the partitions in which they can trade places.
type Edges = BTreeMap<(usize, usize), BTreeSet<usize>>;

/// The state of this goal. It makes a pass for each topic, and a last one for the totals.
#[derive(Clone, Debug, Default)]
pub(super) struct LeaderCounts {
    by_topic: ByTopic,
    totals: Vec<usize>,
    /// The movable partitions of the passes to come, by topic or none for all.
    passes: BTreeMap<Option<usize>, Vec<usize>>,
    /// The topic of the current pass, and its partitions that `edges` still lacks.
    topic: Option<usize>,
    unlinked: Vec<usize>,
    edges: Edges,
}

impl Planner {
    pub(super) fn count_leader(&mut self, p: usize) {
        let Some(&leader) = self.layout.replicas(p).first() else { return };
        let facts = self.layout.entries[p].facts;
        let is_movable = self.is_countable(p) && facts.leader_racks == 0;
        let state = &mut self.leader_counts;
        state.totals.resize(self.layout.nodes.len(), 0);
        state.totals[leader] += 1;
        *state.by_topic.entry((facts.topic, leader)).or_default() += 1;
        if is_movable {
            state.passes.entry(Some(facts.topic)).or_default().push(p);
            state.passes.entry(None).or_default().push(p);
        }
    }

    /// Takes one step of the current pass, or begins the next. False after the last.
    pub(super) fn even_leaders(&mut self) -> bool {
        if let Some(p) = self.leader_counts.unlinked.pop() {
            self.link(p);
        } else if let Some(path) = self.next_path() {
            path.into_iter().for_each(|handover| self.hand_over(handover));
        } else {
            let state = &mut self.leader_counts;
            let Some((topic, partitions)) = state.passes.pop_last() else { return false };
            (state.topic, state.unlinked, state.edges) = (topic, partitions, Edges::new());
        }
        true
    }

    fn next_path(&mut self) -> Option<Vec<Handover>> {
        let LeaderCounts { by_topic, totals, topic, edges, .. } = &self.leader_counts;
        let led = |topic: usize, node: usize| by_topic.get(&(topic, node)).copied().unwrap_or(0);
        let count = |node: usize| topic.map_or(totals[node], |topic| led(topic, node));
        let counts: Vec<usize> = (0..totals.len()).map(count).collect();
        let (layout, looks) = (&self.layout, Cell::new(counts.len()));
        let is_allowed = |(p, from, to): Handover| {
            looks.set(looks.get() + 1);
            let own = layout.entries[p].facts.topic;
            topic.is_some() || led(own, from) > led(own, to)
        };
        let mut sources: Vec<usize> = (0..counts.len()).collect();
        sources.sort_by_key(|node| Reverse(counts[*node]));
        let found = sources.into_iter().find_map(|from| path(edges, &counts, from, is_allowed));
        self.work += looks.get();
        found
    }

    fn hand_over(&mut self, (p, from, to): Handover) {
        let (state, topic) = (&mut self.leader_counts, self.layout.entries[p].facts.topic);
        for follower in self.layout.replicas(p) {
            state.edges.entry((from, *follower)).or_default().remove(&p);
        }
        state.totals[from] -= 1;
        state.totals[to] += 1;
        *state.by_topic.entry((topic, from)).or_default() -= 1;
        *state.by_topic.entry((topic, to)).or_default() += 1;
        let after = self.layout.promoted(p, to);
        self.plan(p, &after, Reason::ReplicaCount, Cause::Counts);
        self.link(p);
    }

    fn link(&mut self, p: usize) {
        let layout = &self.layout;
        let (&leader, followers) = layout.replicas(p).split_first().expect("it was counted");
        for &to in followers {
            let may_lead = layout.nodes[to].may_lead && !layout.lacks_store(p, to);
            if may_lead && self.may_give(leader) && self.may_give(to) {
                self.leader_counts.edges.entry((leader, to)).or_default().insert(p);
            }
        }
        self.work += followers.len();
    }
}

/// The shortest chain from `source` to the node with the fewest leaderships that it can reach, if
/// that has at least two fewer.
fn path(
    edges: &Edges,
    counts: &[usize],
    source: usize,
    is_allowed: impl Fn(Handover) -> bool,
) -> Option<Vec<Handover>> {
    if counts.iter().all(|count| count + 2 > counts[source]) {
        return None;
    }
    let mut reached = BTreeMap::<usize, Handover>::new();
    let (mut queue, mut best) = (VecDeque::from([source]), source);
    while let Some(from) = queue.pop_front() {
        for (&(_, to), partitions) in edges.range((from, 0)..(from + 1, 0)) {
            if to == source || reached.contains_key(&to) {
                continue;
            }
            if let Some(step) = partitions.iter().map(|p| (*p, from, to)).find(|h| is_allowed(*h)) {
                reached.insert(to, step);
                queue.push_back(to);
                best = if counts[to] < counts[best] { to } else { best };
            }
        }
    }
    let steps = std::iter::successors(reached.get(&best), |(_, from, _)| reached.get(from));
    (counts[best] + 2 <= counts[source]).then(|| steps.copied().collect())
}
