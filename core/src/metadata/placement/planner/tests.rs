use super::*;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use sordini_btree::BTreeSet;
use std::cmp::Reverse;

const SEEDS: u64 = 200;

fn below(rng: &mut ChaCha8Rng, end: usize) -> usize {
    rng.next_u32() as usize % end
}

fn open(count: usize, racks: usize) -> Vec<Node> {
    let rack = |n: usize| (racks > 0).then(|| format!("rack-{}", n % racks));
    (0..count).map(|n| Node { id: NodeId(n as i32), rack: rack(n), role: Role::Open }).collect()
}

/// Topics on random nodes among the first `used`.
fn topics(rng: &mut ChaCha8Rng, used: usize) -> Vec<Layout> {
    let mut all = Vec::new();
    for topic in 0..1 + below(rng, 5) {
        let wanted = 1 + below(rng, used.min(3));
        for _ in 0..1 + below(rng, 12) {
            let mut free: Vec<NodeId> = (0..used as i32).map(NodeId).collect();
            let replicas = (0..wanted).map(|_| free.swap_remove(below(rng, free.len()))).collect();
            all.push(Layout { topic, replicas, wanted, is_pinned: false });
        }
    }
    all
}

fn planned(nodes: &[Node], before: &[Layout], scope: Scope) -> Vec<Layout> {
    let mut after = before.to_vec();
    for (index, replicas) in plan(nodes, before, scope) {
        assert_ne!(replicas, before[index].replicas);
        assert_eq!(replicas.iter().collect::<BTreeSet<_>>().len(), replicas.len());
        after[index].replicas = replicas;
    }
    after
}

fn copies(before: &[Layout], after: &[Layout]) -> usize {
    let new = |(old, new): (&Layout, &Layout)| {
        new.replicas.iter().filter(|node| !old.replicas.contains(node)).count()
    };
    before.iter().zip(after).map(new).sum()
}

fn held(all: &[Layout], node: &Node) -> usize {
    all.iter().filter(|partition| partition.replicas.contains(&node.id)).count()
}

fn led(all: &[Layout], node: &Node) -> usize {
    all.iter().filter(|partition| partition.replicas[0] == node.id).count()
}

fn gap(counts: impl Iterator<Item = usize> + Clone) -> usize {
    counts.clone().max().expect("a node") - counts.min().expect("a node")
}

#[test]
fn a_rebalance_evens_out_replicas_with_the_fewest_copies() {
    for seed in 0..SEEDS {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let nodes = open(1 + below(rng, 8), 0);
        let used = 1 + below(rng, nodes.len());
        let before = topics(rng, used);
        let after = planned(&nodes, &before, Scope::Rebalance);
        assert!(gap(nodes.iter().map(|node| held(&after, node))) <= 1, "seed {seed}");
        // The fullest nodes keep the remainder; every replica above a node's share must move.
        let mut loads: Vec<usize> = nodes.iter().map(|node| held(&before, node)).collect();
        loads.sort_by_key(|load| Reverse(*load));
        let total: usize = loads.iter().sum();
        let share = |rank| total / nodes.len() + usize::from(rank < total % nodes.len());
        let least = loads.iter().enumerate().map(|(rank, load)| load.saturating_sub(share(rank)));
        assert_eq!(copies(&before, &after), least.sum::<usize>(), "seed {seed}");
    }
}

#[test]
fn a_rebalance_uses_all_racks_and_evens_out_each() {
    for seed in 0..SEEDS {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let racks = 1 + below(rng, 4);
        let nodes = open(racks + below(rng, 6), racks);
        let used = 1 + below(rng, nodes.len());
        let after = planned(&nodes, &topics(rng, used), Scope::Rebalance);
        for Layout { replicas, wanted, .. } in &after {
            let spread: BTreeSet<usize> = replicas.iter().map(|id| id.0 as usize % racks).collect();
            assert_eq!((replicas.len(), spread.len()), (*wanted, racks.min(*wanted)), "{seed}");
        }
        for rack in 0..racks {
            let loads = nodes.iter().skip(rack).step_by(racks).map(|node| held(&after, node));
            assert!(gap(loads) <= 1, "seed {seed}");
        }
    }
}

#[test]
fn roles_and_pins_are_respected_and_a_second_plan_is_empty() {
    const ROLES: [Role; 6] =
        [Role::Open, Role::Open, Role::Open, Role::Cordoned, Role::Down, Role::Leaving];
    for seed in 0..SEEDS * 2 {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut nodes = open(2 + below(rng, 7), below(rng, 4));
        nodes.iter_mut().for_each(|node| node.role = ROLES[below(rng, ROLES.len())]);
        let mut before = topics(rng, nodes.len());
        for partition in &mut before {
            partition.is_pinned = below(rng, 8) == 0;
            partition.wanted = [partition.wanted, 1 + below(rng, 4)][below(rng, 2)];
        }
        let scope = [Scope::Required, Scope::Rebalance][below(rng, 2)];
        let after = planned(&nodes, &before, scope);
        let role = |id: &NodeId| nodes[id.0 as usize].role;
        for (old, new) in before.iter().zip(&after) {
            let mut added = new.replicas.iter().filter(|id| !old.replicas.contains(id));
            assert!(added.all(|id| role(id) == Role::Open), "seed {seed}");
            let is_done = |partition: &Layout| {
                let stays = partition.replicas.iter().all(|id| role(id) != Role::Leaving);
                stays && partition.replicas.len() == partition.wanted
            };
            if old.is_pinned || scope == Scope::Required && is_done(old) {
                assert_eq!(old, new, "seed {seed}");
                continue;
            }
            let mut open = nodes.iter().filter(|node| node.role == Role::Open);
            assert!(is_done(new) || open.all(|node| new.replicas.contains(&node.id)), "{seed}");
            assert!(new.replicas.len() >= old.replicas.len().min(old.wanted), "seed {seed}");
        }
        assert_eq!(plan(&nodes, &after, scope), [], "seed {seed}");
    }
}

#[test]
fn a_drain_copies_only_the_replicas_of_the_leaving_node_and_keeps_rack_spread() {
    for seed in 0..SEEDS {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut nodes = open(6, 3);
        let before = planned(&nodes, &topics(rng, 6), Scope::Rebalance);
        let leaving = below(rng, 6);
        nodes[leaving].role = Role::Leaving;
        let after = planned(&nodes, &before, Scope::Required);
        assert_eq!(held(&after, &nodes[leaving]), 0);
        assert_eq!(copies(&before, &after), held(&before, &nodes[leaving]));
        for Layout { replicas, .. } in &after {
            let racks: BTreeSet<i32> = replicas.iter().map(|id| id.0 % 3).collect();
            assert_eq!(racks.len(), replicas.len(), "seed {seed}");
        }
    }
}

#[test]
fn leaders_are_even_in_each_topic_and_in_total() {
    let nodes = open(3, 0);
    let sizes = [50, 50, 1, 1, 1, 1, 7];
    let topic = |(topic, size)| {
        let replicas = [0, 1, 2].map(NodeId).to_vec();
        vec![Layout { topic, replicas, wanted: 3, is_pinned: false }; size]
    };
    let before: Vec<Layout> = sizes.into_iter().enumerate().flat_map(topic).collect();
    let after = planned(&nodes, &before, Scope::Rebalance);
    assert_eq!(copies(&before, &after), 0);
    assert!(gap(nodes.iter().map(|node| led(&after, node))) <= 1);
    for topic in after.chunk_by(|a, b| a.topic == b.topic) {
        assert!(gap(nodes.iter().map(|node| led(topic, node))) <= 1);
    }
}

#[test]
fn new_nodes_get_a_share_of_every_topic() {
    let nodes = open(5, 0);
    let partition = |n: usize| {
        let replicas = (0..3).map(|r| NodeId((n + r) as i32 % 3)).collect();
        Layout { topic: n / 50, replicas, wanted: 3, is_pinned: false }
    };
    let after = planned(&nodes, &(0..300).map(partition).collect::<Vec<_>>(), Scope::Rebalance);
    for topic in after.chunks(50) {
        assert!(gap(nodes.iter().map(|node| held(topic, node))) <= 4);
        assert!(gap(nodes.iter().map(|node| led(topic, node))) <= 1);
    }
}

#[test]
fn a_node_that_is_down_does_not_become_a_preferred_leader() {
    for seed in 0..SEEDS {
        let before = topics(&mut ChaCha8Rng::seed_from_u64(seed), 3);
        let mut nodes = open(5, 0);
        nodes[0].role = Role::Down;
        let after = planned(&nodes, &before, Scope::Rebalance);
        let is_led = |partition: &Layout| partition.replicas[0] == NodeId(0);
        assert!(after.iter().zip(&before).all(|(a, b)| !is_led(a) || is_led(b)), "seed {seed}");
    }
}
