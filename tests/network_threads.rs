//! `num.network.threads`: the threads that a broker starts, and a cluster that runs on them.

use crate::broker::Broker;
use crate::configured::{Node, alter, connect};
use crate::process::{DEADLINE, until};
use crate::secured_cluster::SecuredCluster;
use crate::shell::scratch;
use crate::wire::Wire;
use bytes::BytesMut;
use sordini_core::limits::Limits;
use sordini_core::seam::{ConnId, ListenerId, Mono, NetOp};
use sordini_core::session::Session;
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use std::fs;

const KEY: &str = "num.network.threads";

/// The sorted names of a process's network threads, as `top -H` shows them.
fn network_threads(pid: u32) -> Vec<String> {
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).expect("it runs").flatten();
    let names = tasks.filter_map(|task| fs::read_to_string(task.path().join("comm")).ok());
    let names = names.filter(|name| name.starts_with("network-"));
    let mut names: Vec<String> = names.map(|name| name.trim().to_owned()).collect();
    names.sort();
    names
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn the_key_or_the_machine_decides_the_number_of_threads() {
    let cores = std::thread::available_parallelism().expect("a number").get();
    let default = if cores < 4 { 0 } else { 8.min(cores / 2) };
    for (given, expected) in [(None, default), (Some(0), 0), (Some(1), 1), (Some(500), 64)] {
        let (dir, setting) = (scratch(), given.map(|n| format!("{KEY}={n}")));
        let args: Vec<&str> = setting.iter().flat_map(|setting| ["--set", setting]).collect();
        let broker = Broker::start(dir.path(), &args);
        let mut wire = Wire::connect(broker.addr, DEADLINE).expect("it listens");
        let _: MetadataResponse = wire.ask(&MetadataRequest::default(), 1).expect("it serves");
        assert_eq!(network_threads(broker.pid()).len(), expected, "{given:?}");
        broker.stop();
    }
}

#[test]
fn a_value_that_does_not_take_full_effect_is_reported() {
    let dir = scratch();
    let config =
        format!("listeners=PLAINTEXT://127.0.0.1:0\n{KEY}=65\nlistener.name.plaintext.{KEY}=2\n");
    let mut node = Node::launch(dir.path(), "node", &config);
    let mut admin = connect(node.ready()[0]);
    node.logs(&format!("{KEY}: Only 64 threads are started"));
    node.logs(&format!("plaintext.{KEY} has no effect: All listeners share"));
    alter(&mut admin, "1", KEY, Some("4")).expect("earlier releases accept it");
    node.logs(&format!("{KEY} has no effect: It is read from the configuration file only"));
}

#[test]
fn a_secured_cluster_with_network_threads_works_with_a_node_down() {
    let args = ["--set".to_owned(), format!("{KEY}=2")];
    let mut cluster = SecuredCluster::found(|_, _| args.to_vec());
    for id in (1..=3).filter(|_| cfg!(target_os = "linux")) {
        assert_eq!(network_threads(cluster.pid(id)), ["network-0", "network-1"]);
    }
    // Some records are longer than one read, and than one TLS record.
    let lines = |from: usize| -> String {
        let line = |n: usize| format!("{n:04}{}\n", "x".repeat([5, 3000, 200_000][n % 3]));
        (from..from + 30).map(line).collect()
    };
    let has = |cluster: &SecuredCluster, id: usize, expected: String| {
        let consumed = cluster.ok(id, "consume orders", "");
        let mut consumed: Vec<&str> = consumed.lines().collect();
        consumed.sort_unstable();
        assert!(consumed == Vec::from_iter(expected.lines()), "{} records", consumed.len());
    };
    until("three replicas", || {
        cluster.run(1, "topic create orders --partitions 3 --replicas 3", "").status.success()
    });
    cluster.ok(1, "produce orders", &lines(0));
    cluster.kill(1);
    cluster.ok(2, "produce orders", &lines(30));
    has(&cluster, 3, lines(0) + &lines(30));
    // Node 1 must catch up, or the next write finds no majority.
    cluster.restart(1, &args);
    cluster.stop(2);
    cluster.ok(1, "produce orders", &lines(60));
    has(&cluster, 1, lines(0) + &lines(30) + &lines(60));
}

/// Reading ahead and the bound on incomplete requests both depend on the announcement.
#[test]
fn a_session_announces_each_long_request_once() {
    let (limits, peer) = (Limits::default(), "127.0.0.1:1".parse().expect("an address"));
    let mut session = Session::new(ConnId(1), ListenerId(0), peer, &limits);
    let frame = |len: u32| [&len.to_be_bytes()[..], &vec![0; len as usize]].concat();
    let mut stream = BytesMut::from(&[frame(96), frame(99_996), frame(99_996)].concat()[..]);
    let mut net = Vec::new();
    // The fourth piece ends one long request and begins the next.
    for piece in [100, 1000, 1000, 103_000, 95_000] {
        session.push(stream.split_to(piece));
        while session.next_frame(Mono(0), &limits).expect("frames").is_some() {}
        session.steer(&limits, &mut net);
    }
    use NetOp::Expect;
    assert!(matches!(net[..], [Expect { bytes: 99_000, .. }, Expect { bytes: 95_000, .. }]));
}
