//! `sordini consume` and transactions on three secured nodes, whose leaders are killed.

use crate::cluster::PROGRAM;
use crate::members::lines;
use crate::process::{DEADLINE, until};
use crate::secured_cluster::SecuredCluster;
use crate::shell::root;
use crate::tester::Tester;
use serde_json::{Value, json};
use sordini_client::producer::Transaction;
use sordini_client::{Cluster, Producer, ProducerConfig, Record, Result};
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// A process that is killed when the test ends.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn consume(cluster: &SecuredCluster, words: &str, out: impl Into<Stdio>) -> Running {
    let broker = cluster.client(1).bootstrap_address().to_string();
    let mut command = Command::new(PROGRAM);
    command.args(["consume", "--broker", &broker, "--timeout", "60"]).args(words.split(' '));
    command.arg("--command-config").arg(cluster.dir().join("client.properties"));
    Running(command.stdout(out).spawn().expect("the program starts"))
}

fn sorted(text: &str) -> Vec<&str> {
    let mut lines: Vec<&str> = text.lines().collect();
    lines.sort_unstable();
    lines
}

#[test]
fn every_mode_prints_each_record_once_while_each_node_is_killed() {
    let mut cluster = SecuredCluster::found(|_, _| Vec::new());
    cluster.ok(1, "topic create orders --partitions 3 --replicas 3", "");
    cluster.ok(1, "group config workers --set share.auto.offset.reset=earliest", "");
    let modes = ["-f", "-f --committed", "-f --group readers", "-f --share workers"];
    let files = [0, 1, 2, 3].map(|n| cluster.dir().join(format!("out{n}")));
    let start = |(mode, file)| {
        consume(&cluster, &format!("orders {mode}"), File::create(file).expect("created"))
    };
    let _running: Vec<Running> = modes.iter().zip(&files).map(start).collect();
    let mut written = String::new();
    let mut write = |cluster: &SecuredCluster, node: usize| {
        for partition in 0..3 {
            let from = written.lines().count();
            let new: String = (from..from + 100).map(|n| format!("{n}\n")).collect();
            cluster.ok(node, &format!("produce orders --partition {partition}"), &new);
            written += &new;
        }
        for (mode, file) in modes.iter().zip(&files) {
            let read = || fs::read_to_string(file).expect("there");
            until(mode, || read().len() >= written.len());
            assert_eq!(sorted(&read()), sorted(&written), "{mode}");
        }
    };
    write(&cluster, 1);
    for node in 1..=3 {
        cluster.kill(node);
        write(&cluster, node % 3 + 1);
        cluster.restart(node, &[]);
        cluster.ok(node, "cluster check --wait 60", "");
    }
}

#[test]
fn a_read_to_the_end_survives_the_death_of_its_leader_and_of_its_coordinator() {
    let mut cluster = SecuredCluster::found(|_, _| Vec::new());
    cluster.ok(1, "topic create orders --replicas 3", "");
    // More than one fetch, and than a pipe holds.
    let written: String = (0..600).map(|n| format!("{n:010000}\n")).collect();
    cluster.ok(1, "produce orders", &written);
    cluster.ok(1, "group config workers --set share.auto.offset.reset=earliest", "");
    let modes =
        ["orders", "orders --committed", "orders --group readers", "orders --share workers"];
    let mut running = modes.map(|mode| consume(&cluster, mode, Stdio::piped()));
    let outputs = running.each_mut().map(|running| {
        let mut lines = BufReader::new(running.0.stdout.take().expect("piped")).lines();
        lines.next().into_iter().chain(lines)
    });
    let leader = cluster.client(1).topic("orders", false, DEADLINE).unwrap().partitions[0].leader;
    cluster.kill(leader as usize);
    cluster.restart(leader as usize, &[]);
    cluster.ok(1, "cluster check --wait 60", "");
    let coordinator =
        cluster.client(1).with_retries(DEADLINE, |c| c.coordinator(&"readers".into()));
    let coordinator = coordinator.unwrap() as usize;
    cluster.kill(coordinator);
    for ((mode, output), running) in modes.iter().zip(outputs).zip(&mut running) {
        let read: String = output.map(|line| line.expect("text") + "\n").collect();
        assert!(sorted(&read) == sorted(&written), "{mode}: {} lines", read.lines().count());
        assert!(running.0.wait().expect("it ends").success(), "{mode}");
    }
    assert_eq!(cluster.ok(coordinator % 3 + 1, "consume orders --group readers", ""), "");
}

#[test]
fn a_disconnect_at_the_first_or_the_last_request_costs_no_record() {
    let tester = Tester::start(&[]);
    let broker = tester.main.to_string();
    let run = |words: &str, input: &str| {
        crate::cluster::client(&words.split(' ').chain(["-b", &broker]).collect::<Vec<_>>(), input)
    };
    run("produce orders --partition 0", &lines(0..5));
    run("group config workers --set share.auto.offset.reset=earliest", "");
    for (mode, apis) in [
        ("--committed", &["ListOffsets", "Fetch"][..]),
        ("--group readers", &["ListOffsets", "OffsetCommit", "LeaveGroup"]),
        ("--share workers", &["ListOffsets", "ShareAcknowledge"]),
    ] {
        let order = |api| tester.order(&json!({ "match": { "api": api }, "do": "disconnect" }));
        let faults: Vec<String> = apis.iter().map(order).collect();
        assert_eq!(run(&format!("consume orders {mode}"), ""), lines(0..5), "{mode}");
        assert!(faults.iter().all(|fault| tester.ask("GET", fault, &Value::Null)["hits"] == 1));
    }
    assert_eq!(run("consume orders --group readers", ""), "");
    assert_eq!(run("consume orders --share workers", ""), "");
}

#[test]
fn a_producer_resends_its_batches_when_a_response_comes_after_the_timeout() {
    let tester = Tester::start(&[]);
    let broker = tester.main.to_string();
    let mut cluster = Cluster::connect(&broker.parse().unwrap(), Default::default()).unwrap();
    cluster.set_response_timeout(Duration::from_secs(1)).unwrap();
    tester.order(&json!({ "match": { "api": "Produce" }, "do": { "delay": "1500ms" } }));
    let config = ProducerConfig { idempotent: true, timeout: DEADLINE, ..Default::default() };
    let mut producer = Producer::new(cluster, "orders", config).unwrap();
    for value in [b"0", b"1"] {
        producer.send(Record::new(value).with_partition(0)).unwrap();
        producer.dispatch().unwrap();
    }
    producer.close().unwrap();
    assert_eq!(crate::cluster::client(&["consume", "orders", "-b", &broker], ""), lines(0..2));
}

fn write(cluster: &mut Cluster, value: &[u8], commits: bool) -> Result<()> {
    let wait = Duration::from_secs(60);
    let begun = cluster.with_retries(wait, |c| Transaction::begin(c, "billing", wait))?;
    let config = ProducerConfig { transaction: Some(begun.clone()), ..Default::default() };
    let mut producer = Producer::new(&mut *cluster, "orders", config)?;
    producer.send(Record::new(value))?;
    producer.close()?;
    cluster.with_retries(wait, |c| if commits { begun.commit(c) } else { begun.abort(c) })
}

#[test]
fn the_library_aborts_a_transaction_whose_coordinator_moves() {
    let page = fs::read_to_string(root().join("docs/library.md")).expect("the page");
    let example = page.split("```").find_map(|block| block.strip_prefix("rust\nfn write"));
    assert!(include_str!("failover.rs").contains(example.expect("the example")));

    let tester = Tester::start(&[]);
    let nodes = tester.ask("POST", "/v1/brokers", &json!({ "nodes": 3, "topics": ["orders:2:3"] }));
    let [broker, url] = ["bootstrap", "url"].map(|key| nodes[key].as_str().unwrap().to_owned());
    let faults = format!("{}/faults", &url[url.find("/v1").unwrap()..]);
    let mut cluster = Cluster::connect(&broker.parse().unwrap(), Default::default()).unwrap();
    write(&mut cluster, b"committed", true).unwrap();
    let action = json!({ "action": { "do": "move_coordinator" } });
    tester.ask("POST", &faults, &json!({ "match": { "api": "EndTxn" }, "do": action }));
    write(&mut cluster, b"aborted", false).unwrap();
    let listed = tester.ask("GET", &faults, &Value::Null).to_string();
    assert!(listed.contains(r#""hits":1"#), "{listed}");
    let run =
        |words: &[&str], input| crate::cluster::client(&[words, &["-b", &broker]].concat(), input);
    // An open transaction would hide these.
    for partition in ["0", "1"] {
        run(&["produce", "orders", "--partition", partition], "later\n");
    }
    let committed = || run(&["consume", "orders", "--committed"], "");
    until("the marker", || committed().matches("later").count() == 2);
    assert_eq!(sorted(&committed()), ["committed", "later", "later"]);
    assert!(run(&["consume", "orders"], "").contains("aborted"));
}
