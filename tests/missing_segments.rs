//! Segment files disappear while a node is down.

use crate::broker::Broker;
use crate::cluster::{PROGRAM, client, wait_until_whole};
use crate::cluster_disks::three;
use crate::process::until;
use crate::reassignment::reassign;
use crate::shell::{sordini, text};
use std::fs;
use std::process::Command;

const SEGMENT: &str = "t-0/00000000000000000000.log";

#[test]
fn a_partition_directory_is_repaired_from_other_replicas() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let (mut nodes, listen, start) = three(scratch.path(), &[]);
    let (brokers, data) = (listen.join(","), scratch.path().join("2"));
    client(&["topic", "create", "t", "--replicas", "3", "--broker", &brokers], "");
    reassign(listen[0].parse().expect("an address"), &[2, 1, 3]);
    let lines: String = (0..2000).map(|n| format!("order {n}\n")).collect();
    client(&["produce", "t", "--broker", &brokers], &lines);
    nodes[1].take().expect("it runs").stop();
    fs::remove_dir_all(data.join("t-0")).expect("it exists");

    nodes[1] = Some(start(2));
    until("a repair without any fetch", || {
        let mut files = fs::read_dir(data.join("t-0")).into_iter().flatten().flatten();
        files.any(|file| file.path().extension().is_some_and(|kind| kind == "log"))
    });
    wait_until_whole(&brokers);
    reassign(listen[0].parse().expect("an address"), &[2]);
    assert_eq!(client(&["consume", "t", "--from", "beginning", "--broker", &brokers], ""), lines);
    nodes[1].take().expect("it runs").stop();
    let checked = Command::new(PROGRAM).arg("check").arg(&data).output().expect("it starts");
    assert!(checked.status.success(), "{}", text(&checked.stdout));
}

#[test]
fn a_missing_checkpoint_directory_is_created_again() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    Broker::start(scratch.path(), &[]).stop();
    fs::remove_dir_all(scratch.path().join("checkpoint")).expect("it exists");
    Broker::start(scratch.path(), &[]).stop();
    assert!(scratch.path().join("checkpoint/current").exists());
}

#[test]
fn a_single_node_returns_a_storage_error_until_the_file_is_restored() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let (data, aside) = (scratch.path().join("data"), scratch.path().join("aside"));
    let broker = Broker::start(&data, &[]);
    let at = broker.addr.to_string();
    client(&["topic", "create", "t", "--broker", &at], "");
    client(&["produce", "t", "--broker", &at], "one\n");
    broker.stop();
    fs::rename(data.join(SEGMENT), &aside).expect("it exists");

    let _broker = Broker::start_at(&at, &data, &[]);
    let consume = ["consume", "t", "--from", "beginning", "--broker", &at];
    until("KAFKA_STORAGE_ERROR", || {
        let failed = sordini(consume.into_iter().chain(["--timeout", "1"]), "");
        assert!(!failed.status.success(), "{}", text(&failed.stdout));
        text(&failed.stderr).contains("KAFKA_STORAGE_ERROR")
    });
    fs::rename(&aside, data.join(SEGMENT)).expect("it exists");
    assert_eq!(client(&consume, ""), "one\n");
}
