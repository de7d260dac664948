//! Where replicas go: each on a node of its own, in different racks as long as there are any, and
//! about equally many on each node.

pub mod goals;
pub mod planner;

use super::NodeId;

/// A node, and the rack that it says it is in.
pub type Site<'a> = (NodeId, Option<&'a str>);

/// Nodes that may get replicas.
#[derive(Clone, Debug)]
pub struct Sites<'a> {
    all: Vec<Site<'a>>,
    /// How many followers each has got so far; not counted where nobody says a rack, for then one
    /// node after the other is right.
    got: Option<Vec<usize>>,
}

impl<'a> Sites<'a> {
    /// Nodes that have got nothing yet.
    pub fn new(all: impl IntoIterator<Item = Site<'a>>) -> Sites<'a> {
        let all: Vec<Site<'_>> = all.into_iter().collect();
        let got = all.iter().any(|(_, rack)| rack.is_some()).then(|| vec![0; all.len()]);
        Sites { all, got }
    }

    /// Adds replicas to those of a partition until it has so many. The first place in the list that
    /// is looked at is `first`; where all else is equal, the next one follows.
    pub fn fill(&mut self, replicas: &mut Vec<NodeId>, wanted: usize, first: usize) {
        let followers_from = replicas.len().max(1);
        while replicas.len() < wanted.min(self.all.len()) {
            let order = (0..self.all.len()).map(|n| (first + n) % self.all.len());
            let free = order.filter(|at| !replicas.contains(&self.all[*at].0));
            let neighbours = |at: usize| {
                let rack = self.all[at].1;
                let others = self.all.iter().filter(|(node, _)| replicas.contains(node));
                others.filter(|(_, other)| rack.is_some() && *other == rack).count()
            };
            // The first replica leads, and each node shall lead as many: it goes where it is due.
            let cost = |at: &usize| match replicas.is_empty() {
                true => (0, 0),
                false => (neighbours(*at), self.got.as_ref().map_or(0, |got| got[*at])),
            };
            let next = free.min_by_key(cost).expect("fewer are taken than there are");
            // Leaders are even by themselves, and would only skew the count while they rotate.
            if let Some(got) = self.got.as_mut().filter(|_| !replicas.is_empty()) {
                got[next] += 1;
            }
            replicas.push(self.all[next].0);
        }
        // The first follower succeeds a dead leader, so each lap over the nodes has another one.
        if let Some(followers) = replicas.get_mut(followers_from..).filter(|new| new.len() > 1) {
            let turn = first / self.all.len() % followers.len();
            followers.rotate_left(turn);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_btree::{BTreeMap, BTreeSet};

    /// Partitions with three replicas on nodes in these racks.
    fn place(racks: &[Option<&'static str>], partitions: usize) -> Vec<Vec<NodeId>> {
        let mut sites = Sites::new((1..).map(NodeId).zip(racks.iter().copied()));
        let fill = |n| {
            let mut replicas = Vec::new();
            sites.fill(&mut replicas, 3, n);
            replicas
        };
        (0..partitions).map(fill).collect()
    }

    #[test]
    fn no_rack_has_two_replicas_while_another_has_none() {
        let racks = [Some("a"), Some("a"), Some("a"), Some("b"), Some("b"), Some("c"), Some("c")];
        let placed = place(&racks, 70);
        let mut held = BTreeMap::<NodeId, usize>::new();
        for replicas in &placed {
            let rack = |node: &NodeId| racks[node.0 as usize - 1];
            assert_eq!(replicas.iter().map(rack).collect::<BTreeSet<_>>().len(), 3, "{replicas:?}");
            replicas.iter().for_each(|node| *held.entry(*node).or_default() += 1);
        }
        // 70 replicas in each rack, of three, two and two nodes.
        let fair = [20..=28, 20..=28, 20..=28, 33..=37, 33..=37, 33..=37, 33..=37];
        assert!(held.values().zip(fair).all(|(held, fair)| fair.contains(held)), "{held:?}");
        let leads = |node| placed.iter().filter(|replicas| replicas[0] == NodeId(node)).count();
        assert!((1..=7).all(|node| leads(node) == 10), "each leads as many");
    }

    #[test]
    fn two_racks_of_two_nodes_get_equal_shares() {
        let mut sites = Sites::new((1..).map(NodeId).zip(["a", "a", "b", "b"].map(Some)));
        let mut held = [0; 4];
        for n in 0..8 {
            let mut replicas = Vec::new();
            sites.fill(&mut replicas, 2, n);
            replicas.iter().for_each(|node| held[node.0 as usize - 1] += 1);
        }
        assert_eq!(held, [4; 4]);
    }

    #[test]
    fn without_racks_one_node_follows_the_other() {
        let placed = place(&[None; 4], 3);
        let nodes = |all: [i32; 3]| all.map(NodeId).to_vec();
        assert_eq!(placed, [nodes([1, 2, 3]), nodes([2, 3, 4]), nodes([3, 4, 1])]);
    }

    #[test]
    fn the_partitions_of_one_leader_have_different_successors() {
        for racks in [vec![None; 3], vec![None; 5], ["a", "b", "c"].map(Some).to_vec()] {
            let mut inherited = BTreeMap::<(NodeId, NodeId), usize>::new();
            for replicas in place(&racks, 8 * racks.len()) {
                *inherited.entry((replicas[0], replicas[1])).or_default() += 1;
            }
            assert!(inherited.values().all(|count| *count <= 4), "{racks:?}: {inherited:?}");
        }
    }

    #[test]
    fn more_replicas_than_racks_share_them() {
        for replicas in place(&[Some("a"), Some("a"), Some("b"), Some("b")], 8) {
            let in_a = replicas.iter().filter(|node| node.0 < 3).count();
            assert!((1..=2).contains(&in_a), "{replicas:?}");
        }
    }
}
