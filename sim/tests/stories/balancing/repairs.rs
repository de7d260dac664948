//! Nodes that fail without disappearing, late founders, and partitions with two replicas.

use super::*;
use sordini_core::metadata::FeatureLevel;
use sordini_sim::platter::Platter;

fn four_nodes(replicas: &[i32]) -> Nodes<4> {
    let mut cluster = Nodes::<4>::quick().start_all();
    cluster.add_topic("t", replicas);
    cluster.write();
    cluster
}

#[test]
fn a_node_whose_disk_hangs_is_announced_and_replaced() {
    let mut cluster = four_nodes(&[0, 1, 2]);
    cluster.stuck[2] = true;
    cluster.write();
    cluster.run(5000);
    let blocked = cluster.explain(WhatIf::default()).blocked;
    assert!(blocked.iter().any(|one| one.detail.contains("node 2 is stalled")), "{blocked:?}");
    cluster.until("node 2 is replaced", 12_000, |cluster| cluster.is_replaced(2));
    cluster.stuck[2] = false;
    cluster.until("it has recovered", 5000, |cluster| !cluster.is_lost(2));
}

#[test]
fn a_node_in_a_crash_loop_is_replaced_and_stays_lost() {
    let mut cluster = four_nodes(&[0, 1, 2]);
    for crash in 0..7 {
        cluster.kill(&[2]);
        cluster.run(2500);
        cluster.boot(2, true);
        cluster.run(600);
        assert!(crash < 4 || cluster.is_lost(2), "after crash {crash}");
    }
    assert!(cluster.is_replaced(2));
}

#[test]
fn the_downtime_of_all_nodes_is_no_absence() {
    let mut cluster = four_nodes(&[1, 2, 3]);
    cluster.fill("t", 4);
    cluster.kill(&[3]);
    cluster.run(1500);
    let loads = cluster.explain(WhatIf::default()).before;
    assert!(loads[2].write_rate > 0 && loads[3].write_rate == 0, "{loads:?}");
    cluster.kill(&[0, 1, 2]);
    cluster.run(60_000);
    (0..3).for_each(|n| cluster.boot(n, true));
    cluster.run(5500);
    assert!(!cluster.is_lost(3));
    cluster.until("node 3 is lost", 8000, |cluster| cluster.is_lost(3));
}

#[test]
fn a_new_disk_gets_its_vote_in_advise_mode_beside_a_lost_node() {
    let mut cluster = Nodes::<5>::quick().start_all();
    cluster.kill(&[4]);
    cluster.until("node 4 is replaced", 12_000, |cluster| cluster.is_replaced(4));
    cluster.set(all(), "balance.mode", "advise");
    cluster.kill(&[1]);
    cluster.disks[1] = Platter::default();
    cluster.start(&[1]);
    assert!(cluster.is_lost(4) && cluster.is_replaced(4) && cluster.voters().contains(&1));
}

/// Node 3 has met the others, but their present processes have founded the cluster without it.
fn founded_without_node_3() -> Nodes<4> {
    let mut cluster = Nodes::<4>::quick();
    (0..4).for_each(|n| cluster.boot(n, true));
    let has_voters = |cluster: &Nodes<4>| {
        let log = cluster.node(0).and_then(|node| node.partitions().get(&LogId::METADATA));
        log.is_some_and(|log| log.replicated.replica.hard().configuration.version > 0)
    };
    for _ in 0..200 {
        if !has_voters(&cluster) {
            cluster.run(50);
        }
    }
    cluster.kill(&[0, 1, 2, 3]);
    cluster.start(&[0, 1, 2]);
    assert_eq!(cluster.metadata().pending_level(), Some(FeatureLevel::LATEST));
    assert_eq!(cluster.metadata().feature_level(), FeatureLevel::BASE);
    cluster
}

#[test]
fn a_late_founder_decides_the_level_once() {
    let mut cluster = founded_without_node_3();
    let mut older = cluster.clone();
    cluster.start(&[3]);
    assert_eq!(cluster.metadata().feature_level(), FeatureLevel::LATEST);
    assert_eq!(cluster.explain(WhatIf::default()).mode, Mode::Repair);

    older.settings.push(("feature.level.max", "3"));
    older.start(&[3]);
    older.settings.pop();
    older.kill(&[3]);
    older.start(&[3]);
    assert_eq!(older.metadata().feature_level(), FeatureLevel(3), "an upgrade raises nothing");
    assert_eq!(older.metadata().founding_default("balance.mode"), None);
}

/// Of the replicas on nodes 3 and 4, the latter is lost. The returned node replaces it, but its
/// disk hangs.
fn replacing_one_of_two() -> (Nodes<5>, usize) {
    let mut cluster = Nodes::<5>::quick().start_all();
    cluster.set(Resource::broker(Some(NodeId(0))), "cordoned.log.dirs", "*");
    cluster.add_topic("t", &[3, 4]);
    cluster.write();
    cluster.kill(&[4]);
    cluster.until("a move", 12_000, |cluster| !cluster.partition("t").target.is_empty());
    let new = cluster.partition("t").added().next().expect("a target").0 as usize;
    cluster.stuck[new] = true;
    cluster.until("the retirement", 3000, |cluster| cluster.replicas("t") == [3]);
    cluster.run(500);
    assert_eq!(cluster.leader(), None, "nothing is committed on one disk");
    (cluster, new)
}

#[test]
fn the_survivor_of_two_is_copied_whatever_becomes_of_the_others() {
    let (start, new) = replacing_one_of_two();
    for what in ["the copy ends", "the node returns", "the replacement is lost"] {
        let mut cluster = start.clone();
        match what {
            "the copy ends" => cluster.stuck[new] = false,
            "the node returns" => cluster.boot(4, true),
            _ => cluster.kill(&[new]),
        }
        let ms = if what == "the replacement is lost" { 15_000 } else { 4000 };
        cluster.until(what, ms, |c| c.replicas("t").len() == 2 && c.leader().is_some());
        assert_eq!(cluster.write(), 2, "{what}");
    }
}

#[test]
fn a_retired_replica_keeps_its_records_if_the_survivor_loses_its_disk() {
    let (mut cluster, new) = replacing_one_of_two();
    cluster.kill(&[3]);
    cluster.disks[3] = Platter::default();
    cluster.stuck[new] = false;
    cluster.start(&[3, 4]);
    assert_eq!(cluster.leader(), None, "the empty replacement must not lead");
    assert_eq!(cluster.replica(4).map(|replica| replica.end().0), Some(1));
}

#[test]
fn a_working_pair_stays_online_while_its_lost_node_is_replaced() {
    let mut cluster = four_nodes(&[3, 2]);
    for node in [0, 1] {
        cluster.set(Resource::broker(Some(NodeId(node))), "cordoned.log.dirs", "*");
    }
    for _ in 0..7 {
        cluster.kill(&[2]);
        cluster.run(2500);
        cluster.boot(2, true);
        cluster.run(600);
    }
    cluster.until("a leader", 1000, |cluster| cluster.leader().is_some());
    assert!(cluster.is_lost(2));
    cluster.set(Resource::broker(Some(NodeId(0))), "cordoned.log.dirs", "");
    cluster.until("node 2 is replaced", 4000, |cluster| {
        assert_eq!(cluster.replicas("t").len(), 2, "a serving replica was retired");
        cluster.replicas("t") == [3, 0]
    });
}
