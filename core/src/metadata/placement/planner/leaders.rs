//! Evens out preferred leaders by reordering replica lists, which copies no data.
//!
//! Each topic is levelled first, since its partitions carry similar traffic. The totals are then
//! levelled with changes that leave every topic as even as it was. A leadership may have to pass
//! along a chain of nodes, so each change is an augmenting path.

use super::State;
use sordini_btree::{BTreeMap, BTreeSet};
use std::cmp::Reverse;
use std::collections::VecDeque;

/// Preferred leaderships by topic and node.
type ByTopic = BTreeMap<(usize, usize), usize>;

/// A partition, its preferred leader, and the replica that takes over.
type Handover = (usize, usize, usize);

/// By leader and follower, the partitions in which they can trade places.
type Edges = BTreeMap<(usize, usize), BTreeSet<usize>>;

impl State {
    pub(super) fn balance_leaders(&mut self, movable: &[usize]) {
        let mut by_topic = ByTopic::new();
        for (replicas, topic) in self.replicas.iter().zip(&self.topics) {
            *by_topic.entry((*topic, replicas[0])).or_default() += 1;
        }
        let mut topics = BTreeMap::<usize, Vec<usize>>::new();
        movable.iter().for_each(|p| topics.entry(self.topics[*p]).or_default().push(*p));
        for (topic, partitions) in topics {
            let led = |node| by_topic.get(&(topic, node)).copied().unwrap_or(0);
            let counts = (0..self.ids.len()).map(led).collect();
            self.level(&partitions, counts, &mut by_topic, |_, _| true);
        }
        let mut counts = vec![0; self.ids.len()];
        self.replicas.iter().for_each(|replicas| counts[replicas[0]] += 1);
        self.level(movable, counts, &mut by_topic, |from, to| from > to);
    }

    /// Hands over leaderships until no chain leads to a node that has two fewer. `allows` judges
    /// a handover by how many partitions of its topic the two nodes lead.
    fn level(
        &mut self,
        partitions: &[usize],
        mut counts: Vec<usize>,
        by_topic: &mut ByTopic,
        allows: impl Fn(usize, usize) -> bool,
    ) {
        let mut edges = Edges::new();
        partitions.iter().for_each(|p| self.link(&mut edges, *p));
        loop {
            let led = |p: usize, node| by_topic.get(&(self.topics[p], node)).copied().unwrap_or(0);
            let is_allowed = |(p, from, to): Handover| allows(led(p, from), led(p, to));
            let mut sources: Vec<usize> = (0..counts.len()).collect();
            sources.sort_by_key(|node| Reverse(counts[*node]));
            let path = sources.into_iter().find_map(|from| path(&edges, &counts, from, is_allowed));
            let Some(path) = path else { return };
            for (p, from, to) in path {
                for follower in &self.replicas[p] {
                    edges.entry((from, *follower)).or_default().remove(&p);
                }
                self.replicas[p].retain(|node| *node != to);
                self.replicas[p].insert(0, to);
                self.link(&mut edges, p);
                counts[from] -= 1;
                counts[to] += 1;
                *by_topic.entry((self.topics[p], from)).or_default() -= 1;
                *by_topic.entry((self.topics[p], to)).or_default() += 1;
            }
        }
    }

    fn link(&self, edges: &mut Edges, p: usize) {
        let (leader, followers) = self.replicas[p].split_first().expect("it has replicas");
        for follower in followers.iter().filter(|n| self.may_give(*leader) && self.may_give(**n)) {
            edges.entry((*leader, *follower)).or_default().insert(p);
        }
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
