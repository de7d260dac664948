//! Nodes that start on the wrong data directory.

use super::trio::Trio;
use sordini_core::peers::memory::OLDER_COPY;
use sordini_sim::platter::Platter;

const ALL: &[usize] = &[0, 1, 2];

#[track_caller]
fn assert_only_fenced(trio: &Trio, n: usize, words: &str) {
    assert!(trio.fatal[n].as_ref().is_some_and(|why| why.contains(words)), "{:?}", trio.fatal);
    assert_eq!(trio.serving(), [0, 1, 2].map(|other| other != n), "{:?}", trio.fatal);
}

/// A stopped cluster on snapshots taken node by node, with 2, 3 and 4 records.
fn restored() -> Trio {
    let mut trio = Trio::founded();
    let copies = [0, 1, 2].map(|n| {
        trio.write();
        trio.copy(n)
    });
    trio.kill(ALL);
    trio.disks = copies;
    trio
}

#[test]
fn another_nodes_directory_is_refused_unchanged() {
    let mut trio = Trio::founded();
    trio.kill(&[2]);
    trio.disks[2] = trio.copy(1);
    let before = trio.disks[2].digest();
    trio.start(&[2]);
    assert_only_fenced(&trio, 2, "belongs to node 1");
    assert_eq!(trio.disks[2].digest(), before);
}

#[test]
fn a_stale_copy_stays_fenced_through_rolling_restarts_and_its_own() {
    let mut trio = Trio::founded();
    let copy = trio.copy(2);
    trio.write();
    trio.kill(&[2]);
    for n in [0, 1] {
        trio.kill(&[n]);
        trio.start(&[n]);
    }
    trio.disks[2] = copy;
    for _ in 0..20 {
        trio.start(&[2]);
        assert_only_fenced(&trio, 2, OLDER_COPY);
    }
    trio.disks[2] = Platter::default();
    trio.start(&[2]);
    assert_eq!((trio.serving(), trio.write()), ([true; 3], 3));
}

#[test]
fn a_stale_copy_takes_no_part_while_its_only_witness_is_slow() {
    let mut trio = Trio::founded();
    let copy = trio.copy(2);
    trio.kill(&[1]);
    trio.run(3000);
    trio.write();
    trio.kill(&[2]);
    trio.disks[2] = copy;
    // Nodes 1 and 2 are a majority, and lack the last record.
    trio.isolated = Some(0);
    trio.boot(1, true);
    trio.boot(2, true);
    trio.run(1800);
    trio.isolated = None;
    trio.run(5000);
    assert_only_fenced(&trio, 2, OLDER_COPY);
    assert_eq!(trio.write(), 3);
}

#[test]
fn a_diverged_replica_is_fenced_by_the_majority() {
    let mut trio = Trio::founded();
    let copy = trio.copy(2);
    trio.kill(&[1]);
    trio.run(3000);
    trio.create(0, "lost", 1);
    trio.kill(ALL);
    // The undetectable case: the only witness is down.
    trio.disks[2] = copy;
    trio.start(&[1, 2]);
    trio.start(&[0]);
    assert_only_fenced(&trio, 0, "diverged");
    assert_eq!(trio.write(), 2);
}

#[test]
fn a_cluster_is_restored_whole_if_the_newest_copy_starts_first() {
    let mut trio = restored();
    for n in [2, 1, 0] {
        trio.start(&[n]);
    }
    assert_eq!((trio.serving(), trio.write()), ([true; 3], 5));
}

#[test]
fn the_newest_copy_is_fenced_once_older_ones_have_served_without_it() {
    let mut trio = restored();
    trio.start(&[0, 1]);
    assert_eq!(trio.write(), 4);
    trio.start(&[2]);
    assert_only_fenced(&trio, 2, "restored to an earlier state");
    trio.kill(ALL);
    trio.start(ALL);
    assert_only_fenced(&trio, 2, "restored to an earlier state");
    assert_eq!(trio.write(), 5);
}

#[test]
fn a_cluster_founded_by_mistake_does_not_touch_the_real_one() {
    let mut trio = Trio::founded();
    trio.kill(ALL);
    let real = std::mem::take(&mut trio.disks);
    trio.start(ALL);
    trio.kill(&[0]);
    trio.disks[0] = real[0].clone();
    trio.start(&[0]);
    assert_only_fenced(&trio, 0, "founded separately");
    trio.kill(&[1]);
    trio.disks[1] = real[1].clone();
    trio.start(&[0, 1]);
    assert_only_fenced(&trio, 2, "founded separately");
    assert_eq!(trio.write(), 2);
}

#[test]
fn single_brokers_with_one_cluster_id_are_not_merged() {
    let mut trio = Trio::default();
    for n in 0..3 {
        trio.boot(n, false);
        trio.run(100);
        trio.create(n, "t", 1);
    }
    trio.kill(ALL);
    trio.start(ALL);
    assert!(trio.fatal.iter().flatten().any(|why| why.contains("founded separately")));
    assert!(trio.fatal.iter().flatten().count() >= 2, "{:?}", trio.fatal);
}
