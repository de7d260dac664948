//! `sordini cluster recover` on real nodes.

use crate::cluster::client;
use crate::nodes::{Layout, start_all};
use crate::process::until;
use crate::secured_cluster::SecuredCluster;
use crate::shell::{sordini, text};
use serde_json::Value;

#[test]
fn the_most_complete_survivor_continues_and_old_replicas_return_harmlessly() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let layout = Layout::new(5);
    let start = |ids: &[usize]| {
        let nodes = start_all(ids.iter().copied(), |id| layout.start(id, scratch.path(), &[]));
        Vec::from_iter(nodes.into_iter().map(Some))
    };
    let brokers = layout.brokers();
    let run = |args: &[&str], input: &str| client(&[args, &["--broker", &brokers]].concat(), input);
    let mut nodes = start(&[1, 2, 3, 4, 5]);
    run(&["topic", "create", "t", "--replicas", "4"], "");
    run(&["produce", "t"], "one\n");
    let shown = run(&["topic", "describe", "t", "--json"], "");
    let shown: Value = serde_json::from_str(&shown).expect("JSON");
    let holders: Vec<usize> =
        serde_json::from_value(shown["partitions"][0]["replicas"].clone()).expect("node IDs");
    let [_, down, also_down, behind] = holders[..] else { panic!("four replicas: {holders:?}") };

    nodes[behind - 1].take().expect("it runs").kill();
    run(&["produce", "t"], "two\n");
    nodes[down - 1].take().expect("it runs").kill();
    nodes[also_down - 1].take().expect("it runs").kill();
    let _behind = start(&[behind]);
    let stopped = format!("{},{}", down.min(also_down), down.max(also_down));
    let confirmation = format!("add --stopped {stopped} --execute");
    until("a plan without the two nodes", || {
        text(&sordini(["cluster", "recover", "--broker", &brokers], "").stdout)
            .contains(&confirmation)
    });
    let unconfirmed = sordini(["cluster", "recover", "--execute", "--broker", &brokers], "");
    assert!(!unconfirmed.status.success() && text(&unconfirmed.stderr).contains("--stopped"));

    let said = run(&["cluster", "recover", "--stopped", &stopped, "--execute"], "");
    assert!(said.contains("t-0 continues at offset 2"), "{said}");
    run(&["produce", "t"], "three\n");

    let _returned = start(&[down, also_down]);
    until("four replicas in sync", || {
        let shown: Value = serde_json::from_str(&run(&["cluster", "--json"], "")).expect("JSON");
        let nodes = shown["nodes"].as_array().expect("nodes").iter();
        let replicas: u64 = nodes.map(|node| node["replicas"].as_u64().expect("a count")).sum();
        let is_zero = |count: &str| shown["partitions"][count] == 0;
        replicas >= 4 && ["without_leader", "incomplete", "moving"].into_iter().all(is_zero)
    });
    assert_eq!(run(&["consume", "t", "--from", "beginning"], ""), "one\ntwo\nthree\n");
}

#[test]
fn a_partition_without_a_running_replica_starts_empty_when_its_node_is_confirmed() {
    let mut cluster = SecuredCluster::found(|_, _| Vec::new());
    cluster.ok(1, "topic create t --replicas 1", "");
    cluster.ok(1, "produce t", "one\n");
    let shown = cluster.ok(1, "topic describe t --json", "");
    let shown: Value = serde_json::from_str(&shown).expect("JSON");
    let down = shown["partitions"][0]["replicas"][0].as_u64().expect("a node ID") as usize;
    cluster.stop(down);
    let (other, confirmation) = (down % 3 + 1, format!("--stopped {down} --execute"));
    until("a plan without the node", || {
        text(&cluster.run(other, "cluster recover", "").stdout).contains(&confirmation)
    });
    let said = cluster.ok(other, &format!("cluster recover {confirmation}"), "");
    assert!(said.contains("t-0 continues at offset 0"), "{said}");
    cluster.ok(other, "produce t", "two\n");
    assert_eq!(cluster.ok(other, "consume t", ""), "two\n");
}

#[test]
fn a_frozen_node_fails_the_check_and_no_election_is_advised_without_a_quorum() {
    let mut cluster = SecuredCluster::found(|_, _| Vec::new());
    cluster.ok(1, "topic create t --replicas 3", "");
    cluster.ok(1, "cluster check --wait 60", "");
    cluster.signal(3, "-STOP");
    assert!(!cluster.run(1, "cluster check --timeout 1", "").status.success());

    cluster.kill(3);
    cluster.kill(2);
    until("an offline partition without a command as its remedy", || {
        let said = text(&cluster.run(1, "cluster check --json", "").stdout);
        said.contains("t-0 has no leader") && !said.contains("cluster recover")
    });
    until("a refusal that names the cause", || {
        let out = cluster.run(1, "cluster recover --stopped 2,3 --execute --timeout 1", "");
        !out.status.success() && text(&out.stderr).contains("no metadata quorum")
    });
}
