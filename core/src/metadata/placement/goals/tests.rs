//! Tables of small clusters, and the plans that they get.

use super::*;
use crate::base::balance::Mode;

/// Nodes 0 to 4 with disks of 1,000 bytes, and equal partitions on the first three.
struct Cluster {
    rules: Rules,
    nodes: Vec<Node>,
    facts: Partition,
    partitions: usize,
    target: Vec<NodeId>,
    unsettled: Option<NodeId>,
}

/// A name, a change of the cluster, and the expected plan.
type Row = (&'static str, fn(&mut Cluster), &'static str);

impl Cluster {
    fn new() -> Cluster {
        let config = BalanceConfig {
            mode: Mode::Repair,
            disk_max_percent: 80,
            copy_rate: 100,
            min_bytes: u64::MAX,
            ..BalanceConfig::default()
        };
        let node = |id| Node {
            id: NodeId(id),
            is_up: true,
            may_lead: true,
            is_steady: true,
            disk: Some(Disk::new(Some(1000), 800, if id < 3 { 200 } else { 0 })),
            ..Node::default()
        };
        Cluster {
            rules: Rules { config, last_goal: Some(Goal::Leaders), ..Rules::default() },
            nodes: (0..5).map(node).collect(),
            facts: Partition {
                bytes: Some(200),
                has_leader: true,
                is_in_sync: true,
                is_cancellable: true,
                ..Partition::default()
            },
            partitions: 1,
            target: Vec::new(),
            unsettled: None,
        }
    }

    fn set(&mut self, node: usize, state: State) -> &mut Cluster {
        let (node, is_up) = (&mut self.nodes[node], !matches!(state, State::Down | State::Lost));
        (node.state, node.is_up, node.may_lead) = (state, is_up, is_up);
        self
    }

    fn fill(&mut self, node: usize, percent: u64) -> &mut Cluster {
        self.nodes[node].disk.as_mut().expect("a report").free = 1000 - 10 * percent;
        self
    }

    /// It plans in the smallest slices.
    fn outcome(self) -> Outcome {
        let mut planner = Planner::new(self.rules, self.nodes);
        let lacking = Vec::from_iter(self.target.first().map(|node| (*node, 50)));
        for _ in 0..self.partitions {
            assert!(planner.add(self.facts, &[0, 1, 2].map(NodeId), &self.target, &lacking));
        }
        self.unsettled.into_iter().for_each(|node| planner.unsettle(node));
        let whole = planner.clone().finish();
        let outcome = std::iter::repeat_with(|| planner.advance(&mut 1)).flatten().next().unwrap();
        assert_eq!(outcome.steps, whole.steps);
        outcome
    }

    /// The targets, the obstacles and the nodes that offload.
    fn plan(self) -> String {
        let outcome = self.outcome();
        let step = |step: &Step| {
            let nodes: String = step.to.iter().map(|node| node.0.to_string()).collect();
            format!("{nodes} {}", step.reason.name())
        };
        let mut words = Vec::from_iter(outcome.steps.iter().map(step));
        words.extend(outcome.blocked.keys().map(|(_, obstacle, _)| obstacle.name().to_owned()));
        words.extend(outcome.offload.iter().map(|node| format!("offload {}", node.0)));
        words.join(", ")
    }
}

#[track_caller]
fn check(prepare: fn(&mut Cluster), rows: &[Row]) {
    for (name, change, expected) in rows {
        let mut cluster = Cluster::new();
        prepare(&mut cluster);
        change(&mut cluster);
        assert_eq!(cluster.plan(), *expected, "{name}");
    }
}

#[test]
fn a_lost_node_is_replaced_by_the_fittest_node_or_reported() {
    let rows: &[Row] = &[
        ("plain", |_| (), "312 lost_node"),
        ("unsteady", |c| c.nodes[3].is_steady = false, "412 lost_node"),
        ("no store", |c| c.nodes[3].lacks_store = true, "412 lost_node"),
        ("only that", |c| c.fill(4, 75).nodes[3].lacks_store = true, "123 lost_node"),
        ("paused", |c| c.rules.config.is_paused = true, "312 lost_node, suspended"),
        ("off", |c| (c.rules.config.mode, c.rules.last_goal) = (Mode::Off, None), "suspended"),
        ("no leader", |c| c.facts.has_leader = false, "no_leader"),
    ];
    check(|c| c.set(0, State::Lost).facts.needs_store = true, rows);
}

#[test]
fn the_space_for_a_repair_follows_retention_and_tiering() {
    let rows: &[Row] = &[
        ("unbounded", |_| (), "no_space"),
        ("bounded", |c| c.facts.bytes_max = Some(300), "312 lost_node"),
        ("above its bound", |c| c.facts.bytes_max = Some(10), "312 lost_node"),
        ("loosely bounded", |c| c.facts.bytes_max = Some(800), "no_space"),
        ("tiered", |c| c.facts.can_offload = true, "no_space, offload 1, offload 4"),
    ];
    check(|c| c.set(0, State::Lost).facts.growth_rate = 200, rows);
}

#[test]
fn a_decommission_is_planned_in_every_mode() {
    let rows: &[Row] = &[
        ("plain", |_| (), "013 decommission"),
        ("a new node", |c| c.nodes[3].is_steady = false, "013 decommission"),
        ("noise", |c| _ = c.fill(3, 21), "013 decommission"),
        ("pinned", |c| c.facts.is_pinned = true, "013 decommission"),
        ("shrinking", |c| c.facts.wanted = Some(2), "01 decommission"),
        ("growing", |c| c.facts.wanted = Some(4), "0134 decommission"),
        ("beside a lost node", |c| _ = c.set(1, State::Lost), "013 decommission, suspended"),
        ("closed", |c| _ = c.set(3, State::Closed).set(4, State::Down), "no_node"),
        ("flapping", |c| _ = c.set(3, State::Down).set(4, State::Closed), "014 decommission"),
    ];
    let prepare = |c: &mut Cluster| {
        c.set(2, State::Leaving).nodes[4].is_last_resort = true;
        (c.rules.config.mode, c.rules.last_goal) = (Mode::Off, None);
    };
    check(prepare, rows);
}

#[test]
fn a_stalled_copy_is_reported_and_tries_another_target() {
    // The disk still counts as full.
    fn stall_relief(c: &mut Cluster) {
        c.set(0, State::Open).fill(0, 85);
        (c.facts.reason, c.facts.is_corrupt) = (Reason::DiskSpace, true);
    }
    let rows: &[Row] = &[
        ("plain", |_| (), "412 lost_node, stalled"),
        ("just redirected", |c| c.facts.is_resting = true, "stalled"),
        ("a hung leader", |c| c.facts.hung_leader = Some(NodeId(1)), "412 lost_node, stalled"),
        ("no other node", |c| _ = c.set(4, State::Down), "stalled"),
        ("corrupt", |c| c.facts.is_corrupt = true, "corrupt"),
        ("an operator's", |c| c.facts.reason = Reason::Operator, "stalled"),
        ("for load", |c| c.facts.reason = Reason::DiskFill, "012 cancelled, stalled"),
        ("relief", stall_relief, "no_space, corrupt"),
        ("needless", |c| _ = c.set(0, State::Open), "012 cancelled"),
    ];
    let prepare = |c: &mut Cluster| {
        c.set(0, State::Lost).target = [3, 1, 2].map(NodeId).into();
        (c.facts.reason, c.facts.is_stalled) = (Reason::LostNode, true);
    };
    check(prepare, rows);
}

#[test]
fn a_move_without_a_quorum_is_reported_and_keeps_its_target() {
    let rows: &[Row] = &[
        ("a repair", |_| (), "no_quorum"),
        ("an operator's", |c| c.facts.reason = Reason::Operator, "no_quorum"),
        ("with a quorum", |c| c.facts.awaits = None, ""),
    ];
    let prepare = |c: &mut Cluster| {
        c.set(0, State::Lost).target = [3, 1, 2].map(NodeId).into();
        (c.facts.reason, c.facts.awaits) = (Reason::LostNode, Some(NodeId(1)));
    };
    check(prepare, rows);
}

#[test]
fn a_disk_is_relieved_beside_other_faults() {
    let rows: &[Row] = &[
        ("plain", |_| (), "032 disk_space"),
        ("a node is down", |c| _ = c.set(2, State::Down), "032 disk_space"),
        ("a rebuild", |c| c.facts.is_in_sync = false, "032 disk_space"),
        ("no leader", |c| c.facts.has_leader = false, "unsettled"),
        ("unsteady", |c| c.nodes[3].is_steady = false, "waiting"),
        ("urgent", |c| c.fill(1, 95).nodes[3].is_steady = false, "032 disk_space"),
        ("no room", |c| _ = c.fill(3, 75), "no_space"),
        ("tiered", |c| c.fill(3, 75).facts.can_offload = true, "no_space, offload 1"),
    ];
    check(|c| _ = c.fill(1, 85).set(4, State::Closed), rows);
}

#[test]
fn a_disk_is_relieved_although_a_fuller_one_has_no_target_in_its_rack() {
    let mut cluster = Cluster::new();
    for (node, rack) in cluster.nodes.iter_mut().zip(["a", "b", "c", "a", "b"]) {
        node.rack = Some(rack.into());
    }
    cluster.fill(0, 85).fill(2, 88);
    assert_eq!(cluster.plan(), "312 disk_space, no_space");
}

#[test]
fn a_pin_is_reported_beside_a_lack_of_space_if_its_partition_would_fit() {
    use Obstacle::{NoSpace, Pinned};
    for (bytes, expected) in [(50, vec![NoSpace, Pinned]), (200, vec![NoSpace])] {
        let mut cluster = Cluster::new();
        cluster.fill(1, 85).fill(3, 70).set(4, State::Closed);
        let pinned = Partition { bytes: Some(bytes), is_pinned: true, ..cluster.facts };
        let mut planner = Planner::new(cluster.rules, cluster.nodes);
        for facts in [cluster.facts, pinned] {
            assert!(planner.add(facts, &[0, 1, 2].map(NodeId), &[], &[]));
        }
        let outcome = planner.finish();
        assert_eq!(Vec::from_iter(outcome.blocked.keys().map(|key| key.1)), expected);
    }
}

#[test]
fn a_decommission_that_loses_its_quorum_is_reported() {
    let rows: &[Row] = &[
        ("an election", |_| (), ""),
        ("the node has died", |c| c.nodes[0].is_up = false, "no_leader"),
    ];
    let prepare = |c: &mut Cluster| {
        c.set(0, State::Leaving).target = [3, 1, 2].map(NodeId).into();
        (c.facts.reason, c.facts.has_leader) = (Reason::Decommission, false);
    };
    check(prepare, rows);
}

#[test]
fn a_hung_leader_is_named_as_the_obstacle_of_its_copies() {
    for (is_moving, is_stalled) in [(true, true), (true, false), (false, true)] {
        let mut c = Cluster::new();
        (c.facts.hung_leader, c.facts.is_stalled) = (Some(NodeId(1)), is_stalled);
        if is_moving {
            c.set(0, State::Lost).target = [3, 1, 2].map(NodeId).into();
            c.facts.reason = Reason::LostNode;
        } else {
            c.facts.lagging = Some(NodeId(2));
        }
        let blocked = Vec::from_iter(c.outcome().blocked.keys().copied());
        assert_eq!(blocked, [(Goal::Replication, Obstacle::Stalled, Some(NodeId(1)))]);
    }
}

#[test]
fn a_hung_leader_hides_no_other_obstacle() {
    let blocked = |change: fn(&mut Cluster)| {
        let mut c = Cluster::new();
        c.set(0, State::Lost).target = [3, 1, 2].map(NodeId).into();
        (c.facts.hung_leader, c.facts.reason) = (Some(NodeId(1)), Reason::LostNode);
        change(&mut c);
        Vec::from_iter(c.outcome().blocked.keys().map(|(_, obstacle, node)| (*obstacle, *node)))
    };
    let outrun = blocked(|c| c.facts.is_outrun = true);
    assert!(outrun.contains(&(Obstacle::Outrun, None)), "{outrun:?}");
    assert!(outrun.contains(&(Obstacle::Stalled, Some(NodeId(1)))), "{outrun:?}");
    let corrupt = blocked(|c| (c.facts.is_stalled, c.facts.is_corrupt) = (true, true));
    assert_eq!(corrupt, [(Obstacle::Corrupt, Some(NodeId(3)))]);
}

#[test]
fn a_degraded_partition_without_a_move_is_reported() {
    let rows: &[Row] = &[
        ("behind", |_| (), "lagging"),
        ("a stalled rebuild", |c| c.facts.is_stalled = true, "stalled"),
        ("lost disks", |c| c.facts.is_stranded = true, "no_leader"),
        ("moved", |c| _ = c.fill(2, 85), "013 disk_space"),
    ];
    check(|c| c.facts.lagging = Some(NodeId(2)), rows);
}

#[test]
fn a_returned_node_gets_back_what_repairs_have_moved() {
    let rows: &[Row] = &[
        ("plain", |_| (), "312 replica_count"),
        ("a new node", |c| c.nodes[3].was_marked = false, ""),
        ("no repair", |c| c.facts.reason = Reason::Operator, ""),
        ("no room", |c| _ = c.fill(3, 60), ""),
        ("just back", |c| c.unsettled = Some(NodeId(3)), "unsettled"),
        ("just repaired", |c| c.facts.is_resting = true, "waiting"),
        ("pinned", |c| c.facts.is_pinned = true, "pinned"),
    ];
    let prepare = |c: &mut Cluster| {
        (c.partitions, c.facts.reason, c.nodes[3].was_marked) = (2, Reason::LostNode, true);
    };
    check(prepare, rows);
}

#[test]
fn counts_obey_pins_and_disks() {
    let rows: &[Row] = &[
        ("full", |c| _ = c.fill(3, 70), "102 replica_count, no_space"),
        ("demoted", |c| c.set(3, State::Closed).nodes[1].may_lead = false, "201 replica_count"),
        ("pinned", |c| c.facts.is_pinned = true, ""),
    ];
    check(|c| (c.set(4, State::Down).partitions, c.rules.evens_counts) = (2, true), rows);
}

#[test]
fn the_work_of_a_rebalance_is_linear_in_the_partitions() {
    let work = |partitions: usize| {
        let Cluster { mut rules, mut nodes, mut facts, .. } = Cluster::new();
        (rules.evens_counts, facts.bytes) = (true, Some(0));
        nodes.truncate(4);
        let mut planner = Planner::new(rules, nodes);
        for _ in 0..partitions {
            assert!(planner.add(facts, &[0, 1, 2].map(NodeId), &[], &[]));
        }
        let mut budget = isize::MAX;
        let outcome = planner.advance(&mut budget).expect("a plan");
        assert!(outcome.after.iter().all(|load| load.replicas as usize == partitions * 3 / 4));
        isize::MAX - budget
    };
    let (small, large) = (work(1000), work(4000));
    assert!(large < 5 * small, "{small} and {large}");
}
