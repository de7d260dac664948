//! The balancer's planner alone, on a model of a cluster whose moves take effect at once.

use sordini_core::base::balance::{Goal, Obstacle, Reason};
use sordini_core::config::balance::BalanceConfig;
use sordini_core::config::broker::BrokerConfig;
use sordini_core::config::lookup::Lookup;
use sordini_core::metadata::placement::goals::{Disk, Momentum, Node, Outcome, Partition};
use sordini_core::metadata::placement::goals::{Planner, Rules, State};
use sordini_core::metadata::{Metadata, NodeId};
use sordini_sim::chance::Chance;
use std::collections::BTreeSet;

const MINUTE: u64 = 60_000;
const DAY: u64 = 1440 * MINUTE;
const GIB: u64 = 1 << 30;
/// The work of a slice, as in the controller.
const SLICE: isize = 4096;

#[derive(Clone, Default)]
struct Modelled {
    facts: Partition,
    replicas: Vec<NodeId>,
    /// A move that does not end.
    target: Vec<NodeId>,
    moved_at: Option<u64>,
    /// When it was copied, and what that took of the budget.
    copied: Option<(u64, u64)>,
}

impl Modelled {
    fn bytes(&self) -> u64 {
        self.facts.bytes.unwrap_or(0)
    }
}

struct Model {
    config: BalanceConfig,
    /// Each with the size of its disk. A node's ID is its index.
    nodes: Vec<(Node, u64)>,
    partitions: Vec<Modelled>,
    unsettled: Option<NodeId>,
    unreported: Option<NodeId>,
    momentum: Momentum,
    now: u64,
    plans: usize,
    moves: usize,
}

impl Model {
    fn new(disks: impl IntoIterator<Item = (&'static str, u64)>) -> Model {
        let lookup = Lookup { metadata: &Metadata::new(), config: &BrokerConfig::default() };
        let mut model = Model {
            config: BalanceConfig::read(lookup),
            nodes: Vec::new(),
            partitions: Vec::new(),
            unsettled: None,
            unreported: None,
            momentum: Momentum::default(),
            now: 0,
            plans: 0,
            moves: 0,
        };
        disks.into_iter().for_each(|(rack, size)| model.join(rack, size));
        model
    }

    fn join(&mut self, rack: &str, size: u64) {
        let mut node = Node::default();
        node.id = NodeId(self.nodes.len() as i32);
        node.rack = (!rack.is_empty()).then(|| rack.to_owned());
        self.nodes.push((node, size));
        self.set_state(self.nodes.len() - 1, State::Open);
    }

    fn set_state(&mut self, n: usize, state: State) {
        let (node, is_up) = (&mut self.nodes[n].0, !matches!(state, State::Down | State::Lost));
        (node.state, node.is_up, node.may_lead, node.is_steady) = (state, is_up, is_up, is_up);
    }

    fn add(&mut self, replicas: &[i32], bytes: u64, rate: u64) -> &mut Modelled {
        let mut facts = Partition::default();
        (facts.bytes, facts.has_leader, facts.is_in_sync) = (Some(bytes), true, true);
        facts.is_cancellable = true;
        let replicas = replicas.iter().copied().map(NodeId).collect();
        self.partitions.push(Modelled { facts, replicas, ..Modelled::default() });
        self.set_rate(self.partitions.len() - 1, rate);
        self.partitions.last_mut().expect("as above")
    }

    fn set_rate(&mut self, p: usize, rate: u64) {
        let facts = &mut self.partitions[p].facts;
        (facts.leader_rate, facts.request_rate, facts.write_rate) = (2 * rate, rate / 8, rate);
    }

    /// By node, the sum over its replicas, or over those that it leads.
    fn sums(&self, only_leaders: bool, weight: impl Fn(&Modelled) -> u64) -> Vec<u64> {
        let mut sums = vec![0; self.nodes.len()];
        for partition in &self.partitions {
            let count = if only_leaders { 1 } else { partition.replicas.len() };
            for node in &partition.replicas[..count] {
                sums[node.0 as usize] += weight(partition);
            }
        }
        sums
    }

    fn racks(&self, replicas: &[NodeId]) -> usize {
        let rack = |at: usize| &self.nodes[replicas[at].0 as usize].0.rack;
        (0..replicas.len()).filter(|at| (0..*at).all(|before| rack(before) != rack(*at))).count()
    }

    fn plan(&mut self) -> Outcome {
        let stored = self.sums(false, Modelled::bytes);
        let node = |((node, size), stored): (&(Node, u64), u64)| {
            let mut node = node.clone();
            let has_report = node.is_up && self.unreported != Some(node.id);
            node.disk = has_report.then(|| Disk::new(Some(*size), size - stored, stored));
            node
        };
        let mut rules = Rules::default();
        (rules.config, rules.last_goal) = (self.config, Some(Goal::ReplicaLoad));
        (rules.moves_leaders, rules.momentum) = (true, self.momentum.clone());
        let mut planner = Planner::new(rules, self.nodes.iter().zip(stored).map(node).collect());
        for partition in &self.partitions {
            let (mut facts, config) = (partition.facts, &self.config);
            let copied = partition.copied.filter(|(at, _)| self.now - at < config.window_ms);
            facts.is_resting =
                partition.moved_at.is_some_and(|at| self.now - at < config.cooldown_ms);
            (facts.was_copied, facts.spent_bytes) = (copied.is_some(), copied.map_or(0, |c| c.1));
            let added = partition.target.iter().filter(|node| !partition.replicas.contains(node));
            let lacking: Vec<_> = added.map(|node| (*node, partition.bytes())).collect();
            assert!(planner.add(facts, &partition.replicas, &partition.target, &lacking));
        }
        self.unsettled.into_iter().for_each(|node| planner.unsettle(node));
        self.plans += 1;
        loop {
            let mut budget = SLICE;
            let outcome = planner.advance(&mut budget);
            assert!(budget > -64 - 8 * self.nodes.len() as isize, "a slice took {budget} too much");
            if let Some(outcome) = outcome {
                return outcome;
            }
        }
    }

    /// Carries out a plan, which must harm nothing.
    fn apply(&mut self, outcome: Outcome) {
        let mut used = self.sums(false, Modelled::bytes);
        for step in &outcome.steps {
            let (before, goal) = (&self.partitions[step.partition], step.reason.goal());
            assert!(step.from == before.replicas && step.to.len() == step.from.len(), "{step:?}");
            let is_repair = goal == Some(Goal::Replication);
            assert!(is_repair || self.racks(&step.to) >= self.racks(&step.from), "{step:?}");
            let mut copies = false;
            for node in step.to.iter().filter(|node| !step.from.contains(node)) {
                let ((known, size), used) =
                    (&self.nodes[node.0 as usize], &mut used[node.0 as usize]);
                *used += before.bytes();
                assert!(*used <= size / 100 * if is_repair { 90 } else { 80 }, "{step:?}");
                assert_eq!(known.state, State::Open);
                copies = true;
            }
            let partition = &mut self.partitions[step.partition];
            (partition.replicas, partition.moved_at) = (step.to.clone(), Some(self.now));
            if copies {
                partition.copied = Some((self.now, if step.is_charged { step.bytes } else { 0 }));
            }
        }
        let is_recent = |(at, _): &(u64, u64)| self.now - at < DAY;
        let spent = self.partitions.iter().filter_map(|p| p.copied.filter(is_recent)).map(|c| c.1);
        assert!(spent.sum::<u64>() <= self.sums(false, Modelled::bytes).iter().sum::<u64>() / 10);
        self.moves += outcome.steps.len();
        self.momentum = outcome.momentum;
    }

    /// Runs for so many days under constant load. Time in which no plan could differ is skipped.
    #[track_caller]
    fn settle(&mut self, days: u64) {
        let (end, mut layouts) = (self.now + days * DAY, BTreeSet::new());
        let mut last_move = self.now.saturating_sub(1);
        while self.now < end {
            let outcome = self.plan();
            if !outcome.steps.is_empty() {
                // A sum of mixed numbers, since formatting so many partitions would take long.
                let replicas = self.partitions.iter().flat_map(|partition| &partition.replicas);
                let hash = replicas.fold(0_u64, |hash, node| {
                    (hash ^ node.0 as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(23)
                });
                assert!(layouts.insert(hash), "a layout recurs on day {}", self.now / DAY);
                self.apply(outcome);
                (last_move, self.now) = (self.now, self.now + 10 * MINUTE);
            } else if self.now < last_move + DAY {
                // Cool-downs end, and the budget returns.
                self.now = last_move + DAY;
            } else {
                self.now = end;
                return;
            }
        }
        panic!("the moves go on after {days} days");
    }

    /// The largest distance from a share among the open nodes, in percent.
    fn skew(&self, sums: Vec<u64>, by_size: bool) -> u64 {
        let open = || (0..sums.len()).filter(|n| self.nodes[*n].0.state == State::Open);
        let claim = |n: usize| if by_size { self.nodes[n].1 as f64 } else { 1.0 };
        let mean = open().map(|n| sums[n] as f64).sum::<f64>() / open().map(claim).sum::<f64>();
        let skew = |n: usize| ((sums[n] as f64 / claim(n) / mean - 1.0).abs() * 100.0) as u64;
        open().map(skew).max().expect("a node is open")
    }

    #[track_caller]
    fn assert_balanced(&self) {
        let leaders = self.skew(self.sums(true, |partition| partition.facts.leader_rate), false);
        let stored = self.skew(self.sums(false, Modelled::bytes), true);
        assert!(
            leaders <= 20 && stored <= 20,
            "{leaders} % and {stored} % on day {}",
            self.now / DAY
        );
    }

    fn steps(&mut self) -> Vec<(usize, Vec<i32>, Reason)> {
        let ids = |nodes: &[NodeId]| nodes.iter().map(|node| node.0).collect();
        self.plan().steps.iter().map(|step| (step.partition, ids(&step.to), step.reason)).collect()
    }

    fn obstacles(&mut self) -> Vec<(Goal, Obstacle)> {
        self.plan().blocked.keys().map(|(goal, obstacle, _)| (*goal, *obstacle)).collect()
    }
}

/// Nodes in four racks with unequal disks meet skewed load, losses and new nodes.
fn a_month(nodes: usize, partitions: usize) {
    const RACKS: [&str; 4] = ["a", "b", "c", "d"];
    let size = (partitions / nodes) as u64 * 12 * GIB;
    let mut model =
        Model::new((0..nodes).map(|n| (RACKS[n % 4], size + size / 2 * (n as u64 / 4 % 2))));
    let mut chance = Chance::new(86, 0);
    for p in 0..partitions {
        // The first nodes get more, and some partitions share a rack.
        let first = chance.index(nodes).min(chance.index(2 * nodes)) as i32;
        let last = if p.is_multiple_of(50) { 4 } else { 2 };
        let replicas = [0, 1, last].map(|n| (first + n) % nodes as i32);
        model.add(&replicas, chance.exponential(GIB), chance.exponential(100_000));
    }
    let heat = |model: &mut Model, node: i32| {
        for p in (0..partitions).step_by(4) {
            let Modelled { replicas, facts, .. } = &model.partitions[p];
            if replicas[0] == NodeId(node) {
                model.set_rate(p, facts.write_rate * 5);
            }
        }
    };
    model.settle(6);
    model.assert_balanced();
    heat(&mut model, 5);
    model.settle(6);
    model.assert_balanced();
    model.set_state(2, State::Lost);
    model.settle(6);
    assert_eq!(model.sums(false, |_| 1)[2], 0);
    (0..nodes.div_ceil(10)).for_each(|n| model.join(RACKS[(2 + n) % 4], size));
    model.settle(6);
    model.assert_balanced();
    model.set_state(2, State::Open);
    heat(&mut model, 0);
    model.settle(6);
    model.assert_balanced();
    assert!(model.partitions.iter().all(|partition| model.racks(&partition.replicas) == 3));
    println!("{} plans with {} moves in {} days", model.plans, model.moves, model.now / DAY);
}

#[test]
fn a_month_of_20_nodes_settles_after_each_change() {
    a_month(20, 2000);
}

#[test]
#[ignore = "takes minutes without optimization; .ci/nightly runs it"]
fn a_month_of_100_nodes_settles_after_each_change() {
    a_month(100, 100_000);
}

/// Three nodes with uneven load, and a fourth without any.
fn with_an_empty_node() -> Model {
    let mut model = Model::new([("", 1000 * GIB); 4]);
    for _ in 0..12 {
        model.add(&[0, 1, 2], 10 * GIB, 1 << 20);
    }
    model
}

/// redpanda#2092.
#[test]
fn a_dead_node_is_no_spare_capacity() {
    let mut model = with_an_empty_node();
    assert!(model.steps().iter().any(|(_, to, _)| to.contains(&3)));
    model.set_state(3, State::Lost);
    model.settle(2);
    assert_eq!(model.sums(true, |_| 1), [4, 4, 4, 0]);
    assert_eq!(model.obstacles(), []);
}

/// redpanda#18497.
#[test]
fn a_restarted_node_is_not_taken_for_idle() {
    let mut model = with_an_empty_node();
    model.unsettled = Some(NodeId(3));
    assert_eq!(model.steps(), []);
    assert!(model.obstacles().contains(&(Goal::ReplicaLoad, Obstacle::Unsettled)));
}

/// cruise-control#642.
#[test]
fn a_repair_waits_for_no_rates_and_no_silent_node() {
    let mut model = Model::new([("", 100 * GIB); 6]);
    model.add(&[0, 1, 2, 3, 4], GIB, 0);
    model.add(&[0, 1, 2], GIB, 0);
    model.set_state(0, State::Lost);
    (model.unsettled, model.unreported) = (Some(NodeId(3)), Some(NodeId(3)));
    let endangered_first =
        [(1, vec![5, 1, 2], Reason::LostNode), (0, vec![5, 1, 2, 3, 4], Reason::LostNode)];
    assert_eq!(model.steps(), endangered_first);
}

/// redpanda#28393.
#[test]
fn a_move_that_has_lost_its_quorum_is_reported_and_holds_up_no_other() {
    let mut model = Model::new([("", 100 * GIB); 5]);
    let stuck = model.add(&[0, 1, 2], GIB, 0);
    stuck.target = [3, 1, 2].map(NodeId).into();
    (stuck.facts.reason, stuck.facts.has_leader) = (Reason::LostNode, false);
    model.add(&[0, 2, 3], GIB, 0);
    model.set_state(0, State::Lost);
    model.set_state(1, State::Down);
    model.unsettled = Some(NodeId(1));
    assert_eq!(model.steps(), [(1, vec![4, 2, 3], Reason::LostNode)]);
    assert_eq!(model.obstacles()[0], (Goal::Replication, Obstacle::NoLeader));
}

/// redpanda#29241 and #5839.
#[test]
fn running_moves_count_at_their_target_and_no_longer_at_their_source() {
    let mut model = Model::new([("", 100 * GIB); 2]);
    for _ in 0..9 {
        model.add(&[0], 10 * GIB, 0).facts.is_resting = true;
    }
    let shed =
        |model: &mut Model| model.steps().iter().filter(|s| s.2 == Reason::DiskSpace).count();
    assert_eq!(shed(&mut model), 2);
    for partition in &mut model.partitions[..2] {
        (partition.target, partition.facts.reason) = (vec![NodeId(1)], Reason::DiskSpace);
    }
    assert_eq!(shed(&mut model), 0);
    // Something else fills the target meanwhile.
    model.add(&[1], 65 * GIB, 0).facts.is_pinned = true;
    assert_eq!(model.steps(), [(1, vec![0], Reason::Cancelled)]);
}

#[test]
fn a_replacement_is_cancelled_when_its_node_returns() {
    let mut model = Model::new([("", 100 * GIB); 4]);
    let partition = model.add(&[0, 1, 2], GIB, 0);
    (partition.target, partition.facts.reason) = ([3, 1, 2].map(NodeId).into(), Reason::LostNode);
    assert_eq!(model.steps(), [(0, vec![0, 1, 2], Reason::Cancelled)]);
    model.partitions[0].facts.reason = Reason::Operator;
    assert_eq!(model.steps(), []);
}

#[test]
fn a_partition_that_exceeds_a_share_is_reported_and_not_chased() {
    let mut model = Model::new([("", 100 * GIB); 3]);
    model.add(&[0, 1, 2], GIB, 100 << 20);
    for n in 0..6 {
        model.add(&[n % 3, (n + 1) % 3, (n + 2) % 3], GIB, 1 << 20);
    }
    model.settle(2);
    assert_eq!((model.partitions[0].moved_at, model.sums(true, |_| 1)), (None, vec![1, 3, 3]));
    assert_eq!(model.obstacles(), [(Goal::LeaderLoad, Obstacle::Oversized)]);
}
