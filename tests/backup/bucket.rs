//! Restores and forks from an object store, and the other tools on tiered topics.

mod upkeep;

use super::losses::{connect, transfer};
use super::{check, ok, run};
use crate::broker::Broker;
use crate::cluster::{PROGRAM, client};
use crate::process::{serve, until};
use crate::secured_cluster::SecuredCluster;
use crate::shell::{Shell, scratch, text};
use crate::tiers::partition;
use sordini_client::admin::ConfigResource;
use sordini_client::time::now_ms;
use sordini_core::metadata::remote::Heartbeat;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

pub(super) const TIERED: &str = "--config remote.storage.enable=true";

pub(super) fn url(dir: &Path) -> String {
    format!("file://{}/bucket", dir.display())
}

fn tiering(dir: &Path) -> Vec<String> {
    let keys = [
        "remote.log.storage.system.enable=true",
        &format!("remote.log.storage.url={}", url(dir)),
        "remote.log.manager.task.interval.ms=100",
        "offsets.topic.num.partitions=2",
        "transaction.state.log.num.partitions=2",
        "group.initial.rebalance.delay.ms=0",
    ];
    keys.map(|key| format!("--set={key}")).into()
}

pub(super) fn start(dir: &Path, name: &str) -> Shell {
    let args = tiering(dir);
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    Shell { broker: Broker::start(&dir.join(name), &args) }
}

pub(super) fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let read = |path: PathBuf| match fs::read(&path) {
        Ok(bytes) => [(path, bytes)].into(),
        Err(_) => files(&path),
    };
    paths.flat_map(read).collect()
}

pub(super) fn await_recovery_point(dir: &Path) {
    let since = now_ms();
    until("a recovery point", || {
        let bytes = fs::read(dir.join("bucket").join(Heartbeat::KEY)).unwrap_or_default();
        Heartbeat::decode(&bytes).is_some_and(|beat| beat.cut.owner > 0 && beat.current_ms > since)
    });
}

/// Creates the topic `old`, whose two records are then only in the store.
fn write_history(data: &Path, fed: &dyn Fn(&str, &str) -> String) {
    fed(&format!("topic create old {TIERED} --config local.retention.ms=1"), "");
    fed("produce old", "one\ntwo\n");
    until("the upload", || !files(&data.with_file_name("bucket").join("topics")).is_empty());
    until("the local retention", || !data.join(format!("old-0/{:020}.log", 0)).exists());
}

#[test]
fn a_secured_cluster_with_a_node_down_is_restored_from_its_bucket() {
    let mut nodes = SecuredCluster::found(|dir, _| tiering(dir));
    let dir = &nodes.dir().to_owned();
    let restore = |name: &str, more| run("restore", Path::new(&url(dir)), &dir.join(name), more);
    write_history(&dir.join("1"), &|words, input| nodes.ok(1, words, input));
    for (words, input) in [
        (&*format!("topic create debit {TIERED}"), ""),
        (&format!("topic create credit {TIERED}"), ""),
        ("topic create prices --config cleanup.policy=compact", ""),
        ("topic create plain", ""),
        ("produce plain", "lost\n"),
        ("user add alice", "secret\n"),
        ("acl add alice read --topic old", ""),
        ("consume old -g readers -c 1", ""),
    ] {
        nodes.ok(1, words, input);
    }
    let bank = &mut nodes.client(1);
    transfer(bank, "paid", None).and_then(|open| open.commit(bank)).expect("committed");
    transfer(bank, "open", None).expect("written");
    nodes.kill(3);
    nodes.ok(1, "produce prices -k :", "tea:3\n");
    await_recovery_point(dir);
    let refusal = text(&restore("refused", &[]).stderr);
    assert!(refusal.contains("still writing"), "{refusal}");

    for id in 1..=3 {
        nodes.kill(id);
        fs::remove_dir_all(dir.join(id.to_string())).expect("removed");
    }
    let said = ok(&restore("1", &[]));
    assert!(said.contains("point was taken at") && said.contains("now empty: plain\n"), "{said}");
    check(&dir.join("1"));
    nodes.start_all(|dir, _| tiering(dir));
    let client = &mut nodes.client(1);
    until("three replicas in sync", || {
        let found = client.topic("old", false, Default::default());
        found.is_ok_and(|topic| topic.partitions[0].in_sync.len() == 3)
    });
    for (words, expected) in [
        ("old", "one\ntwo\n"),
        ("old -g readers", "two\n"),
        ("debit --committed", "paid\n"),
        ("credit --committed", "paid\n"),
        ("prices", "3\n"),
        ("plain", ""),
    ] {
        assert_eq!(nodes.ok(2, &format!("consume {words}"), ""), expected, "{words}");
    }
    assert!(["user list", "acl list"].iter().all(|words| nodes.ok(2, words, "").contains("alice")));
    await_recovery_point(dir);
}

struct Fork(Child);

impl Drop for Fork {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

#[test]
fn a_fork_is_writable_and_leaves_its_source_unchanged() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    write_history(&dir.join("source"), &|words, input| source.fed(words, input));
    source.ok("consume old -g readers -c 1");
    await_recovery_point(dir);
    source.broker.kill();
    let before = files(&dir.join("bucket"));
    for nodes in ["1", "3"] {
        let mut command = Command::new(PROGRAM);
        command.args(["test", "--from", &url(dir), "--nodes", nodes, "--http=127.0.0.1:0"]);
        command.args(["--listen=127.0.0.1:0", "--set=remote.log.manager.task.interval.ms=10"]);
        let (child, line) = serve(&mut command);
        let (_fork, brokers) = (Fork(child), line.split(' ').nth(4).expect("the addresses"));
        let fed = |words: &str, input| {
            client(&words.split(' ').chain(["--broker", brokers]).collect::<Vec<_>>(), input)
        };
        fed("produce old", "three\n");
        assert_eq!(fed("consume old -g readers", ""), "two\nthree\n");
        fed("topic delete old", "");
        fed(&format!("topic create new --replicas {nodes} {TIERED}"), "");
    }
    assert!(files(&dir.join("bucket")) == before);
}

#[test]
fn copies_keep_the_history_and_write_to_the_store_only_after_a_takeover() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    let restore =
        |from: &str, to: &str, more: &[&str]| run("restore", &dir.join(from), &dir.join(to), more);
    write_history(&dir.join("source"), &|words, input| source.fed(words, input));
    source.ok(&format!("backup {}/fetched", dir.display()));
    let warning = text(&run("backup", &dir.join("backup"), &dir.join("source"), &[]).stderr);
    assert!(warning.contains("only refers to"), "{warning}");
    await_recovery_point(dir);
    source.broker.kill();

    let before = files(&dir.join("bucket"));
    assert!(ok(&restore("source", "copy", &[])).contains("NEVER UPLOADS"));
    assert!(ok(&restore("fetched", "whole", &[])).contains("a new remote.log.storage.url: old"));
    ok(&run("restore", Path::new(&url(dir)), &dir.join("drill"), &["--read-only"]));
    let refusal = text(&restore("source", "early", &["--offset", "old-0=1"]).stderr);
    assert!(refusal.contains("cannot be rewound"), "{refusal}");
    let copies = ["backup", "copy", "whole", "drill"].map(|name| start(dir, name));
    for copy in &copies {
        assert_eq!(copy.ok("consume old"), "one\ntwo\n");
        copy.ok("topic delete old");
    }
    assert!(files(&dir.join("bucket")) == before);

    ok(&restore("source", "successor", &["--take-over", &url(dir), "--force"]));
    let successor = start(dir, "successor");
    await_recovery_point(dir);
    assert_eq!(successor.ok("consume old"), "one\ntwo\n");
}

#[test]
fn a_transaction_keeps_its_outcome_when_its_marker_is_lost_with_the_tail() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    for topic in ["debit", "credit"] {
        source.ok(&format!("topic create {topic} {TIERED} --config internal.segment.bytes=100"));
    }
    let bank = &mut connect(&source.broker.addr.to_string());
    transfer(bank, "paid", None).and_then(|open| open.commit(bank)).expect("committed");
    until("the record is uploaded, without its marker", || {
        partition(&source.ok("topic describe debit --json"))["last_tiered_offset"] == 0
    });
    // Recovery points omit the tail of such a topic.
    source.ok("topic alter debit --set remote.log.copy.disable=true");
    await_recovery_point(dir);
    source.broker.kill();

    ok(&run("restore", Path::new(&url(dir)), &dir.join("drill"), &["--read-only"]));
    let drill = start(dir, "drill");
    until("the marker", || partition(&drill.ok("topic describe debit --json"))["next_offset"] == 2);
    drill.ok(&format!("backup {}/backup", dir.display()));
    ok(&run("restore", &dir.join("backup"), &dir.join("copy"), &[]));
    assert_eq!(start(dir, "copy").ok("consume debit --committed"), "paid\n");
}

#[test]
fn a_takeover_from_an_old_backup_does_not_drop_the_records_of_a_recovery_point() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    source.ok(&format!("topic create events {TIERED}"));
    source.fed("produce events", "one\n");
    await_recovery_point(dir);
    source.broker.kill();
    let copied = Command::new("cp").args(["-a", "source", "old"]).current_dir(dir).status();
    assert!(copied.expect("cp runs").success());
    let source = start(dir, "source");
    source.fed("produce events", "two\n");
    await_recovery_point(dir);
    source.broker.kill();

    let output = run("restore", &dir.join("old"), &dir.join("new"), &["--take-over", &url(dir)]);
    let refusal = text(&output.stderr);
    assert!(refusal.contains("has later records of events-0"), "{refusal}");
}

#[test]
fn a_default_of_compaction_cannot_stop_the_uploads() {
    let scratch = scratch();
    let source = start(scratch.path(), "source");
    source.ok(&format!("topic create events {TIERED}"));
    let cluster = &mut connect(&source.broker.addr.to_string());
    let compact = [("log.cleanup.policy", Some("compact"))];
    let mut alter = || ConfigResource::Cluster.alter(cluster, compact.into_iter(), false);
    let refusal = format!("{:#}", alter().expect_err("refused"));
    assert!(refusal.contains("events is tiered"), "{refusal}");
    source.ok("topic alter events --set cleanup.policy=delete");
    alter().expect("accepted");
}
