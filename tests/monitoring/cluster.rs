//! What a cluster tells its operator while nodes come and go: readiness, log, metrics and commands.

use crate::certificates::{AUTHORIZER, make_certificates};
use crate::configured::{Node, command, connect};
use crate::http;
use crate::nodes::{Layout, start_all};
use crate::ports::reserve;
use crate::process::until;
use crate::shell::{scratch, sordini, text};
use serde_json::{Value, json};
use sordini_wire::message::alter_partition_reassignments::*;
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use tempfile::TempDir;

const CONTROLLER: &str = "kafka_controller_kafkacontroller_";
const REPLICAS: &str = "kafka_server_replicamanager_";

/// Nodes on loopback, with SASL_SSL, ACLs and mTLS between them if `is_secured`.
struct Cluster {
    /// The client, peer and HTTP address of each node.
    ports: BTreeMap<u32, [SocketAddr; 3]>,
    running: BTreeMap<u32, Node>,
    is_secured: bool,
    /// Further lines of configuration for the nodes that are launched.
    more: &'static str,
    dir: TempDir,
}

impl Cluster {
    fn new(nodes: u32, is_secured: bool) -> Cluster {
        let (dir, running) = (scratch(), BTreeMap::new());
        if is_secured {
            make_certificates(dir.path());
        }
        let ports = (1..=nodes).map(|id| (id, [(); 3].map(|()| reserve()))).collect();
        Cluster { ports, running, is_secured, more: "", dir }
    }

    fn launch(&mut self, id: u32) {
        let [client, peer, page] = self.ports[&id];
        let voters: Vec<_> = self.ports.iter().map(|(id, at)| format!("{id}@{}", at[1])).collect();
        let security = match self.is_secured {
            false => "listener.security.protocol.map=B:PLAINTEXT,C:PLAINTEXT".into(),
            true => format!(
                "listener.security.protocol.map=B:SASL_SSL,C:SSL\n{AUTHORIZER}\n\
                 super.users=User:admin\nsasl.enabled.mechanisms=PLAIN\n\
                 listener.name.b.plain.sasl.jaas.config=P required \
                 user_admin=\"a\" user_ops=\"a\";\n\
                 ssl.keystore.location=broker.pem\nssl.truststore.location=authority.pem"
            ),
        };
        let config = format!(
            "node.id={id}\nlisteners=B://{client},C://{peer}\ncontroller.listener.names=C\n\
             controller.quorum.voters={}\ngroup.initial.rebalance.delay.ms=0\n\
             offsets.topic.num.partitions=1\n{security}\n{}\n",
            voters.join(","),
            self.more
        );
        let node = Node::launch_with(self.dir.path(), &id.to_string(), &config, |serve| {
            serve.args(["--http", &page.to_string(), "--address-file", &format!("{id}.address")])
        });
        self.running.insert(id, node);
    }

    /// The exit code and the output of a command.
    fn run_as(&self, user: &str, words: &str, input: &str) -> (i32, String) {
        let login = format!(
            "security.protocol=SASL_SSL\nssl.truststore.location=DIR/authority.pem\n\
             sasl.mechanism=PLAIN\n\
             sasl.jaas.config=P required username=\"{user}\" password=\"a\";\n"
        );
        let brokers: Vec<_> = self.running.keys().map(|id| self.ports[id][0].to_string()).collect();
        let keys = if self.is_secured { &login } else { "" };
        let out = command(self.dir.path(), keys, &brokers.join(","), words, input);
        (out.status.code().expect("no signal"), text(&out.stdout) + &text(&out.stderr))
    }

    #[track_caller]
    fn ok(&self, words: &str, input: &str) -> String {
        let (code, said) = self.run_as("admin", words, input);
        assert_eq!(code, 0, "{words}: {said}");
        said
    }

    /// Waits until a command fails with this text.
    #[track_caller]
    fn fails(&self, user: &str, words: &str, expected: &str) {
        until(expected, || {
            let (code, said) = self.run_as(user, words, "");
            code == 1 && said.contains(expected)
        });
    }

    fn get(&self, id: u32, path: &str) -> (u16, String) {
        http::ask(self.ports[&id][2], &format!("GET {path}"), "", "")
    }

    /// Waits until the samples that begin with `name` add up to `expected` over all nodes.
    #[track_caller]
    fn sums_to(&self, name: &str, expected: u64) {
        until(&format!("{name} = {expected}"), || self.sum(name) == expected);
    }

    fn sum(&self, name: &str) -> u64 {
        let pages: String = self.running.keys().map(|id| self.get(*id, "/metrics").1).collect();
        let samples = pages.lines().filter(|line| line.starts_with(name));
        samples.map(|line| line.rsplit_once(' ').unwrap().1.parse::<u64>().unwrap()).sum()
    }
}

#[test]
fn a_secured_cluster_tells_the_truth_as_it_forms_and_loses_its_nodes() {
    let mut cluster = Cluster::new(3, true);
    cluster.launch(1);
    let [two, three] = [2, 3].map(|id| format!("node {id} at {}", cluster.ports[&id][1]));
    cluster.running[&1].logs(&format!("not ready: waiting for {two}, {three} to form"));
    let (status, why) = cluster.get(1, "/ready");
    assert!(status == 503 && why.contains("waiting for node 2, node 3"), "{status} {why}");
    assert!(!cluster.running[&1].is_ready() && !cluster.running[&1].log().contains("is listening"));
    let [client, _, page] = cluster.ports[&1];
    let addresses = std::fs::read_to_string(cluster.dir.path().join("1.address"));
    assert_eq!(addresses.expect("the ports are bound"), format!("{client}\nhttp://{page}/\n"));

    [2, 3].into_iter().for_each(|id| cluster.launch(id));
    cluster.running.values_mut().for_each(|node| drop(node.ready()));
    cluster.ok("topic create safe --partitions 3 --replicas 3", "");
    cluster.ok("cluster check --wait 60", "");
    cluster.ok("cluster check --can-stop 3 --wait 60", "");
    cluster.fails("admin", "cluster check --can-stop 4", "there is no node 4");
    cluster.ok("acl add ops describe --cluster", "");
    cluster.fails("ops", "cluster check --can-stop 3", "1 topic cannot be checked");
    cluster.sums_to(&format!("{CONTROLLER}activecontrollercount"), 1);
    cluster.sums_to(&format!("{REPLICAS}leadercount"), 3);
    cluster.sums_to("sordini_peer_up", 6);

    cluster.ok("topic create strict --replicas 3 --config min.insync.replicas=3", "");
    cluster.ok("topic create single --partitions 3 --replicas 1", "");
    cluster.fails("admin", "cluster check --can-stop 3", "needs 3 for min.insync.replicas");
    cluster.ok("cluster check --can-stop 3 --allow-unavoidable --wait 60", "");
    cluster.fails("admin", "topic create single", "TOPIC_ALREADY_EXISTS");
    let errors = "kafka_network_requestmetrics_errors_total";
    cluster.sums_to(&format!("{errors}{{request=\"CreateTopics\",error=\"TOPIC_ALREADY_EX"), 1);
    let produce = |partition| cluster.ok(&format!("produce single --partition {partition}"), "x\n");
    (0..3).for_each(|partition| drop(produce(partition)));
    cluster.ok("consume single --group g", "");
    (0..3).for_each(|partition| drop(produce(partition)));
    cluster.sums_to("kafka_consumergroup_lag_sum", 3);

    cluster.running.remove(&3);
    // Metadata still lists the node.
    cluster.ok("group list", "");
    cluster.running[&1].logs(&format!("WARN lost contact with {three}"));
    cluster.fails("admin", "cluster check", "node 3 is down");
    cluster.fails("admin", "cluster check --can-stop 2", "quorum would have 1 in-sync voter");
    cluster.sums_to(&format!("{CONTROLLER}offlinepartitionscount"), 1);
    cluster.sums_to(&format!("{REPLICAS}underreplicatedpartitions"), 3 + 1 + 1);
    cluster.sums_to(&format!("{REPLICAS}underminisrpartitioncount"), 1);
    cluster.sums_to("sordini_replicas_out_of_sync{peer=\"3\"}", 3 + 1 + 1);
    cluster.sums_to("kafka_consumergroup_lag_sum", 2);
    cluster.sums_to("sordini_consumergroup_lag_unknown", 1);
    cluster.sums_to("sordini_ready", 2);
    let stages = ["queue", "write", "sync", "replicate", "respond"];
    let count = |stage| cluster.sum(&format!("sordini_stage_seconds_count{{stage=\"{stage}\"}}"));
    let before = stages.map(count);
    cluster.ok("produce safe", "x\n");
    for (stage, before) in stages.into_iter().zip(before) {
        until(&format!("the stage {stage} is timed"), || count(stage) > before);
    }

    cluster.running.remove(&2);
    cluster.running[&1].logs(&format!("not ready: no metadata quorum: waiting for {two}, {three}"));
    assert_eq!((cluster.get(1, "/ready").0, cluster.get(1, "/health").0), (503, 200));
    assert!(!cluster.running[&1].is_ready(), "the ready file is removed");
    cluster.sums_to(&format!("{CONTROLLER}offlinepartitionscount"), 3 + 1 + 1 + 2);
    let shown = cluster.ok("cluster", "");
    let is_named = |line: &str| line.starts_with("safe-0 ") && line.ends_with("without a leader");
    assert!(shown.contains("no metadata quorum") && shown.lines().any(is_named), "{shown}");
    assert_eq!(shown.matches(" gone ").count(), 2, "{shown}");
    cluster.fails("admin", "cluster check", "no metadata quorum");

    cluster.launch(2);
    until("the ready file", || cluster.running[&1].is_ready());
    cluster.running[&1].logs("the metadata quorum is available");
    cluster.running[&1].logs("partition leaderships of this node: ");
    assert_eq!(cluster.running[&1].log().matches("is listening").count(), 1);
}

#[test]
fn five_nodes_report_all_lag_and_a_reassignment() {
    let mut cluster = Cluster::new(5, false);
    (1..=5).for_each(|id| cluster.launch(id));
    cluster.running.values_mut().for_each(|node| drop(node.ready()));
    cluster.ok("topic create t --partitions 5 --replicas 3", "");
    let produce = |partition| cluster.ok(&format!("produce t --partition {partition}"), "x\ny\n");
    (0..5).for_each(|partition| drop(produce(partition)));
    cluster.ok("consume t --group g", "");
    (0..5).for_each(|partition| drop(produce(partition)));
    cluster.sums_to("kafka_consumergroup_lag_sum", 10);

    let state: Value = serde_json::from_str(&cluster.get(1, "/state").1).expect("JSON");
    assert_eq!(state["topics"]["t"].as_array().map(Vec::len), Some(5), "also those elsewhere");
    let replicas = serde_json::from_value(state["topics"]["t"][0]["replicas"].clone());
    let replicas: Vec<i32> = replicas.expect("node IDs");
    let added = (1..=5).find(|id| !replicas.contains(id)).expect("two nodes have none");
    // The move cannot end while its new replica is down.
    cluster.running.remove(&(added as u32));
    let target = vec![replicas[0], replicas[1], added];
    let partitions = vec![ReassignablePartition { replicas: Some(target), ..Default::default() }];
    let topics = vec![ReassignableTopic { name: "t".into(), partitions, ..Default::default() }];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    until("the reassignment", || {
        let mut wire = connect(cluster.ports[&(replicas[0] as u32)][0]);
        let _: Result<AlterPartitionReassignmentsResponse, _> = wire.ask(&request, 0);
        cluster.sum(&format!("{REPLICAS}reassigningpartitions")) == 1
    });
    let expected = json!([replicas[0], replicas[1], added, replicas[2]]);
    until("the adding replica in Metadata", || {
        let topic: Value =
            serde_json::from_str(&cluster.ok("topic describe t --json", "")).unwrap();
        topic["partitions"][0]["replicas"] == expected
    });
    let stop = format!("cluster check --can-stop {}", replicas[0]);
    cluster.fails("admin", &stop, "for its reassignment");
}

#[test]
fn no_node_can_stop_while_clients_reject_the_certificate_of_another() {
    let mut cluster = Cluster::new(3, true);
    let foreign = cluster.dir.path().join("foreign");
    std::fs::create_dir(&foreign).expect("a directory");
    make_certificates(&foreign);
    [1, 2].into_iter().for_each(|id| cluster.launch(id));
    cluster.more = "listener.name.b.ssl.keystore.location=foreign/broker.pem";
    cluster.launch(3);
    cluster.running.values_mut().for_each(|node| drop(node.ready()));
    // The commands begin at the other nodes.
    let _third = cluster.running.remove(&3);

    cluster.fails("admin", "cluster check", "node 3 cannot be checked");
    cluster.fails("admin", "cluster check --can-stop 1", "node 3 cannot be checked");
}

#[test]
fn a_check_that_cannot_connect_still_prints_json() {
    let (dir, nobody) = (scratch(), reserve().to_string());
    let out = command(dir.path(), "", &nobody, "cluster check --json --timeout 1", "");
    let found: Value = serde_json::from_slice(&out.stdout).expect("JSON");
    assert_eq!(out.status.code(), Some(1));
    assert_eq!(found["ok"], false);
    assert_eq!(found["problems"][0]["kind"], "check_failed");
}

#[test]
fn a_check_stops_connecting_when_its_wait_ends() {
    let nobody = reserve().to_string();
    let out = sordini(["cluster", "check", "--wait", "2", "--broker", &nobody], "");
    let said = text(&out.stderr);
    let is_short = ["1", "2"].iter().any(|n| said.contains(&format!("gave up after {n} s")));
    assert!(out.status.code() == Some(1) && is_short, "{said}");
}

#[test]
fn a_check_does_not_wait_for_a_missing_file() {
    let nobody = reserve().to_string();
    for option in ["--profile", "--command-config"] {
        let words = format!("cluster check --wait 86400 {option} absent --broker {nobody}");
        let out = sordini(words.split(' '), "");
        let said = text(&out.stderr);
        assert!(out.status.code() == Some(1) && said.contains("absent"), "{said}");
    }
}

#[test]
fn a_silent_node_is_not_taken_for_a_wrong_port() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = silent.local_addr().expect("bound").to_string();
    for protocol in ["PLAINTEXT", "SSL"] {
        let options = format!("--timeout 1 --broker {address} -X security.protocol={protocol}");
        let out = sordini(format!("cluster check {options}").split(' '), "");
        let said = text(&out.stderr);
        assert!(said.contains("but does not respond") && !said.contains("port?"), "{said}");
        assert!(said.contains("timed out after 1 s"), "{said}");
    }
}

#[test]
fn no_node_can_stop_just_after_another_has_frozen() {
    let (dir, layout) = (scratch(), Layout::new(3));
    let nodes = start_all(1..=3, |id| layout.start(id, dir.path(), &[]));
    let broker = layout.listen(2);
    let can_stop = || sordini(["cluster", "check", "--can-stop", "1", "--broker", &broker], "");
    until("a healthy cluster", || can_stop().status.success());
    // Its heartbeats are still recent, as is that check's disk probe.
    nodes[2].signal("-STOP");
    let out = can_stop();
    nodes[2].signal("-CONT");
    assert_eq!(out.status.code(), Some(1), "{}", text(&out.stdout));
}
