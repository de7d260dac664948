//! Three processes are one cluster: whichever is killed, what was acknowledged is there, and the
//! others go on.

use crate::broker::Broker;
use crate::certificates::{block, make_certificates};
use crate::nodes::{Layout, together};
use crate::ports::reserve;
use crate::process::{signal, spawn, until};
use crate::shell::{sordini, text};
use crate::wire::Wire;
use serde_json::Value;
use sordini_wire::message::alter_partition_reassignments::*;
use sordini_wire::message::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};
use sordini_wire::primitive::Str;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

/// The program under test.
pub const PROGRAM: &str = env!("CARGO_BIN_EXE_sordini");

/// Lines that are written before and after each kill.
const LINES: usize = 300;

/// Ports that are reserved for the caller.
pub fn free_ports<const N: usize>() -> [u16; N] {
    [(); N].map(|()| reserve().port())
}

/// Runs the program as a client; what it says.
pub fn client(args: &[&str], input: &str) -> String {
    let out = sordini(args.iter().copied(), input);
    assert!(out.status.success(), "{args:?} ended with {}: {}", out.status, text(&out.stderr));
    String::from_utf8(out.stdout).expect("text")
}

#[test]
fn three_nodes_lose_nothing_whichever_is_killed() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let layout = Layout::new(3);
    let (brokers, start) = (layout.brokers(), |id| layout.start(id, scratch.path(), &[]));
    let mut nodes = together([1, 2, 3], start).map(Some);
    let broker = ["--broker", &brokers];
    let create = ["topic", "create", "orders", "--partitions", "3", "--replicas", "3"];
    client(&[&create[..], &broker].concat(), "");
    let watch = spawn(Command::new(PROGRAM).args(["watch", "--replicas", "3"]).args(broker));
    // A topic with three replicas cannot be created once a node is down.
    until("the topic of watch", || {
        client(&["topic", "list", "--broker", &brokers], "").contains("watch-")
    });
    let mut written = Vec::new();
    let mut write = || {
        let from = written.len();
        written.extend((from..from + LINES).map(|n| format!("order {n:06}")));
        let lines = written[from..].join("\n") + "\n";
        client(&[&["produce", "orders"][..], &broker].concat(), &lines);
    };
    for node in 1..=3 {
        write();
        nodes[node - 1].take().expect("it runs").kill();
        write();
        nodes[node - 1] = Some(start(node));
    }
    write();
    let read = ["consume", "orders", "--from", "beginning"];
    let said = client(&[&read[..], &broker].concat(), "");
    let mut read: Vec<&str> = said.lines().collect();
    read.sort_unstable();
    read.dedup();
    assert_eq!(read, written, "each line is there");
    signal(watch.id(), "-INT");
    let watched = watch.wait_with_output().expect("it ends");
    let watched = text(&watched.stdout);
    assert!(watched.contains("all stored once and in order"), "{watched}");
}

/// Waits until `sordini cluster` shows that nothing is amiss.
pub fn wait_until_whole(brokers: &str) {
    let until = Instant::now() + Duration::from_secs(60);
    loop {
        let shown = client(&["cluster", "--json", "--broker", brokers], "");
        let shown: Value = serde_json::from_str(&shown).expect("JSON");
        let nodes = shown["nodes"].as_array().expect("nodes");
        let is_whole = |node: &Value| {
            node["behind"] == 0 && node["address"].is_string() && node["metadata_lag"].is_i64()
        };
        let is_amiss = shown["partitions"].as_object().expect("numbers").values().any(|n| *n != 0);
        if nodes.len() == 3 && nodes.iter().all(is_whole) && !is_amiss {
            return;
        }
        assert!(Instant::now() < until, "still amiss: {shown:#}");
        thread::sleep(Duration::from_millis(200));
    }
}

#[test]
fn a_lone_broker_becomes_a_cluster_that_can_lose_a_disk() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let layout = Layout::new(3);
    let (brokers, start) = (layout.brokers(), |id| layout.start(id, scratch.path(), &[]));
    let listen = [1, 2, 3].map(|id| layout.listen(id));
    let data = |node: usize| scratch.path().join(node.to_string());
    let lone = Broker::start_at(&listen[0], &data(1), &["--node", "1"]);
    client(&["topic", "create", "orders", "--broker", &listen[0]], "");
    client(&["produce", "orders", "--broker", &listen[0]], "one\ntwo\n");
    let group = ["consume", "orders", "--group", "desk", "--from", "beginning", "--count", "1"];
    let first = client(&[&group[..], &["--broker", &listen[0]]].concat(), "");
    assert_eq!(first, "one\n");
    lone.stop();

    let mut nodes = together([1, 2, 3], start).map(Some);
    wait_until_whole(&brokers);
    let partition = ReassignablePartition { replicas: Some(vec![2, 3, 1]), ..Default::default() };
    let name = Str::from("orders");
    let topic = ReassignableTopic { name, partitions: vec![partition], ..Default::default() };
    let request = AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() };
    let addr = listen[2].parse().expect("an address");
    let mut wire = Wire::connect(addr, Duration::from_secs(5)).expect("it listens");
    wire.send(&request, 1).expect("it reads");
    let answer: AlterPartitionReassignmentsResponse = wire.receive(1).expect("an answer");
    assert_eq!(answer.responses[0].partitions[0].error_code, 0, "{answer:?}");
    // Kafka's tool for this ends with a request to each node to take limits back.
    let config = AlterableConfig {
        name: Str::from("follower.replication.throttled.rate"),
        config_operation: 1,
        ..Default::default()
    };
    let node = AlterConfigsResource {
        resource_type: 4,
        resource_name: Str::from("2"),
        configs: vec![config],
        ..Default::default()
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![node], ..Default::default() };
    wire.send(&request, 1).expect("it reads");
    let answer: IncrementalAlterConfigsResponse = wire.receive(1).expect("an answer");
    assert_eq!(answer.responses[0].error_code, 0, "{answer:?}");
    wait_until_whole(&brokers);

    for node in [1, 2] {
        nodes[node - 1].take().expect("it runs").kill();
        std::fs::remove_dir_all(data(node)).expect("its disk is lost");
        client(&["produce", "orders", "--broker", &brokers], &format!("without {node}\n"));
        nodes[node - 1] = Some(start(node));
        wait_until_whole(&brokers);
    }
    let rest = ["consume", "orders", "--group", "desk", "--count", "3", "--broker", &brokers];
    assert_eq!(client(&rest, ""), "two\nwithout 1\nwithout 2\n", "the group goes on");
}

#[test]
fn nodes_know_each_other_by_certificates_and_let_in_nobody_else() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let dir = scratch.path();
    make_certificates(dir);
    let shell = |commands: &str| {
        Command::new("bash").current_dir(dir).args(["-ec", commands]).output().expect("bash runs")
    };
    assert!(shell(&block("sh", 5)).status.success(), "alice has a certificate too");
    let ports: [u16; 2] = free_ports();
    let peers = format!("1@localhost:{},2@127.0.0.1:{}", ports[0], ports[1]);
    let keystore = format!("ssl.keystore.location={}", dir.join("broker.pem").display());
    let truststore = format!("ssl.truststore.location={}", dir.join("authority.pem").display());
    let [one, two] = together([1, 2], |id| {
        let node = id.to_string();
        let args = ["--node", &node, "--peers", &peers, "--set", &keystore, "--set", &truststore];
        let args = [&args[..], &["--set", "security.inter.broker.protocol=SSL"]].concat();
        Broker::start(&dir.join(&node), &args)
    });
    let [one_at, two_at] = [&one, &two].map(|node| node.addr.to_string());
    client(&["topic", "create", "orders", "--replicas", "2", "--broker", &one_at], "");
    client(&["produce", "orders", "--broker", &one_at], "from one\n");
    assert_eq!(client(&["consume", "orders", "--broker", &two_at], ""), "from one\n");

    let greet = |certificate: &str| {
        let greeting = "openssl s_client -tls1_2 -CAfile authority.pem -connect";
        shell(&format!("{greeting} 127.0.0.1:{} {certificate} < /dev/null", ports[1]))
    };
    assert!(greet("-cert broker.crt -key broker.key").status.success());
    for certificate in ["", "-cert alice.crt -key alice.key"] {
        let out = greet(certificate);
        assert!(!out.status.success(), "{certificate}: {}", text(&out.stdout));
    }
}

#[test]
fn a_peer_that_cannot_be_reached_is_logged_with_its_address() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let ([own, mistyped], log) = (free_ports(), scratch.path().join("log"));
    let peers = format!("1@127.0.0.1:{own},2@127.0.0.1:{mistyped}");
    let mut node = Command::new(PROGRAM)
        .args(["serve", "--node", "1", "--peers", &peers, "--listen", "127.0.0.1:0", "--data"])
        .arg(scratch.path().join("data"))
        .stdout(std::process::Stdio::null())
        .stderr(std::fs::File::create(&log).expect("a log file"))
        .spawn()
        .expect("the program starts");
    let expected = format!("cannot connect to node 2 at 127.0.0.1:{mistyped}");
    let is_logged = || std::fs::read_to_string(&log).is_ok_and(|log| log.contains(&expected));
    let waited = std::panic::catch_unwind(|| until("the warning", is_logged));
    node.kill().and_then(|()| node.wait()).expect("it ends");
    assert!(waited.is_ok(), "no `{expected}` in the log");
}
