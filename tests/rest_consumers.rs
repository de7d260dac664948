//! REST consumers on one node.

mod client;
mod cluster;

use crate::broker::Broker;
use crate::process::{DEADLINE, until};
use crate::shell::{Shell, scratch};
use client::{Instance, Rest, receive, values};
use serde_json::Value::Null;
use serde_json::json;
use sordini_client::producer::Transaction;
use sordini_client::{Cluster, Producer, ProducerConfig, Record};
use std::io::Read;
use std::net::Shutdown;

const QUICK_GROUPS: [&str; 4] =
    ["--set", "group.initial.rebalance.delay.ms=0", "--set", "group.min.session.timeout.ms=1000"];
const REST: [&str; 3] = ["--http", "127.0.0.1:0", "--http-rest"];

/// A broker with the topic `t`.
fn start(partitions: u32) -> (Shell, Rest, tempfile::TempDir) {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &[&REST[..], &QUICK_GROUPS].concat()) };
    shell.ok(&format!("topic create t --partitions {partitions}"));
    let rest = Rest::new(shell.broker.http.expect("it was told to"));
    (shell, rest, dir)
}

fn seek(instance: &Instance, offset: i64) {
    let offsets = json!([{ "topic": "t", "partition": 0, "offset": offset }]);
    instance.ok("POST positions", json!({ "offsets": offsets }));
}

#[test]
fn a_poll_whose_client_has_left_moves_nothing() {
    let (shell, rest, _dir) = start(1);
    shell.fed("produce t", "1\n2\n");
    let one = rest.instance("g", "c").create(json!({ "fetch.min.bytes": 4 })).assign("t", &[0]);
    // This poll has fetched two records and waits for more.
    let mut waiting = one.wait();
    shell.fed("produce t", "3\n");
    waiting.shutdown(Shutdown::Write).expect("it is open");
    assert_eq!(waiting.read(&mut [0]).unwrap_or(0), 0, "the server gives the request up");
    one.ok("POST offsets", Null);
    assert_eq!(one.committed("t", 1), 0);

    let waiting = one.wait();
    shell.fed("produce t", "4\n");
    assert_eq!(values(&receive(waiting).1), [1, 2, 3, 4]);
}

#[test]
fn concurrent_polls_return_each_record_once() {
    let (shell, rest, _dir) = start(1);
    let one = rest.instance("g", "c").create(json!({})).assign("t", &[0]);
    let polls = [(); 4].map(|()| one.wait());
    shell.fed("produce t", "1\n");
    until("a delivery", || {
        one.ok("POST offsets", Null);
        one.committed("t", 1) == 1
    });
    one.ok("DELETE", Null);
    let mut responses = polls.map(receive).map(|(status, body)| (status, values(&body)));
    responses.sort();
    assert_eq!(responses, [(200, vec![1]), (404, vec![]), (404, vec![]), (404, vec![])]);
}

#[test]
fn an_unconvertible_record_stops_its_partition_until_a_seek() {
    let (shell, rest, _dir) = start(2);
    shell.fed("produce t --partition 0", "1\n{\n3\n");
    let one = rest.instance("g", "c").create(json!({})).assign("t", &[0, 1]);
    assert_eq!(one.read(1), [1]);
    for _ in 0..3 {
        let (status, body) = one.ask("GET records", Null);
        assert_eq!((status, &body["error_code"]), (422, &json!(42203)));
        assert!(body["message"].to_string().contains("seek to offset 2"), "{body}");
    }
    shell.fed("produce t --partition 1", "7\n");
    until("the other partition", || values(&one.ask("GET records", Null).1) == [7]);
    one.ok("POST offsets", Null);
    assert_eq!(one.committed("t", 1), 1);
    seek(&one, 2);
    assert_eq!(one.read(1), [3]);
}

#[test]
fn idle_and_waiting_instances_rebalance_without_duplicates() {
    let (_shell, rest, _dir) = start(3);
    let produce = |from| (from..from + 3).for_each(|n| assert!(rest.produce("t", n % 3, n)));
    let member = |name| {
        let one = rest.instance("g", name).create(json!({ "session.timeout.ms": 6000 }));
        one.subscribe("t")
    };
    let idle = member("idle");
    produce(0);
    assert_eq!(idle.read(3), [0, 1, 2]);
    let polling = member("polling");
    let waiting = polling.wait();
    let third = member("third");
    until("the rebalances", || [&idle, &polling, &third].map(Instance::assigned) == [1; 3]);
    produce(3);
    let mut all = [idle.read(1), values(&receive(waiting).1), third.read(1)].concat();
    all.sort_unstable();
    assert_eq!(all, [3, 4, 5]);

    [idle, polling].iter().for_each(|one| drop(one.ok("DELETE", Null)));
    until("the last rebalance", || third.assigned() == 3);
    produce(6);
    assert_eq!(third.read(3), [6, 7, 8]);
}

#[test]
fn commits_keep_their_metadata_and_refusals_are_errors() {
    let (_shell, rest, _dir) = start(1);
    let manual = json!({ "enable.auto.commit": false });
    let member = rest.instance("g", "member").create(manual).subscribe("t");
    (0..3).for_each(|n| assert!(rest.produce("t", 0, n)));
    assert_eq!(member.read(3), [0, 1, 2]);
    let entry = |topic, offset| json!({ "offsets": [{ "topic": topic, "partition": 0, "offset": offset, "metadata": "m" }] });
    member.ok("POST offsets", entry("t", 0));
    member.ok("POST offsets", json!({ "offsets": [] }));
    assert_eq!(member.ok("GET offsets", Null), entry("t", 1));
    assert_eq!(member.ask("POST offsets", entry("missing", 0)).0, 404);
    assert_eq!(member.ask("POST offsets", entry("t", i64::MAX)).0, 422);
    assert_eq!(member.ask("POST offsets", json!({ "ofsets": [] })).0, 422);

    let outsider = rest.instance("g", "outsider").create(json!({})).assign("t", &[0]);
    assert_eq!(outsider.read(2), [1, 2]);
    assert_eq!(outsider.ask("POST offsets", Null).1["error_code"], 40903);
    assert_eq!(outsider.ask("DELETE", Null).1["error_code"], 40903);
    member.ok("DELETE", Null);
    assert_eq!(rest.instance("g", "outsider").create(json!({})).committed("t", 1), 1);
}

#[test]
fn later_topics_and_partitions_are_read_from_their_beginning() {
    let (shell, rest, _dir) = start(1);
    let latest = json!({ "auto.offset.reset": "latest" });
    shell.fed("produce logs-1", "0\n");
    let named = rest.instance("named", "c").create(latest.clone()).subscribe("logs-2");
    let pattern = rest.instance("pattern", "c").create(latest);
    pattern.ok("POST subscription", json!({ "topic_pattern": r"logs-\d+" }));
    until("the first assignment", || pattern.poll().is_empty() && pattern.assigned() > 0);
    shell.ok("topic create logs-2 --partitions 1");
    for topic in ["logs-2", "logs-2x"] {
        shell.fed(&format!("produce {topic}"), "1\n");
    }
    assert_eq!([named.read(1), pattern.read(1)], [[1], [1]]);
    assert_eq!(pattern.ok("GET subscription", Null)["topics"], json!(["logs-1", "logs-2"]));
    shell.ok("topic alter logs-2 --partitions 2");
    shell.fed("produce logs-2 --partition 1", "2\n");
    assert_eq!([named.read(1), pattern.read(1)], [[2], [2]]);
}

#[test]
fn positions_follow_seeks_resets_and_recreated_topics() {
    let (shell, rest, _dir) = start(1);
    shell.fed("produce t", "1\n2\n");
    let strict = rest.instance("g", "c").create(json!({ "auto.offset.reset": "none" }));
    let strict = strict.assign("t", &[0]);
    assert_eq!(strict.ask("GET records", Null).1["error_code"], 40903);
    let at = |time| json!({ "timestamps": [{ "topic": "t", "partition": 0, "timestamp": time }] });
    strict.ok("POST positions", at("2020-01-01T00:00:00Z"));
    until("the seek", || values(&strict.ask("GET records", Null).1) == [1, 2]);
    strict.ok("POST positions", at("2999-01-01T00:00:00Z"));
    shell.fed("produce t", "3\n");
    assert_eq!(strict.read(1), [3]);
    assert_eq!(strict.ask("POST positions", at("1700000000")).0, 422);

    let one = rest.instance("h", "c").create(json!({})).assign("t", &[0]);
    seek(&one, 99);
    assert_eq!(one.read(3), [1, 2, 3]);
    shell.ok("topic delete t");
    shell.ok("topic create t --partitions 1");
    shell.fed("produce t", "4\n5\n6\n");
    assert_eq!(one.read(3), [4, 5, 6]);
}

#[test]
fn positions_in_a_deleted_topic_do_not_apply_to_its_successor() {
    let (shell, rest, _dir) = start(1);
    shell.fed("produce t", "1\n2\n");
    let create = |group, settings| rest.instance(group, "c").create(settings).assign("t", &[0]);
    let [reading, leaving] = ["reading", "leaving"].map(|group| create(group, json!({})));
    let manual = create("manual", json!({ "auto.commit.enable": false }));
    [&reading, &leaving, &manual].iter().for_each(|one| assert_eq!(one.read(2), [1, 2]));
    shell.ok("topic delete t");
    shell.ok("topic create t --partitions 1");
    shell.fed("produce t", "3\n4\n5\n");
    leaving.ok("DELETE", Null);
    // It succeeds if the instance has noticed the new topic already.
    let (status, body) = manual.ask("POST offsets", Null);
    assert!(status == 204 || body["error_code"] == 40402, "{status} {body}");
    assert_eq!(reading.read(3), [3, 4, 5]);
    for group in ["leaving", "manual"] {
        assert_eq!(rest.instance(group, "next").create(json!({})).committed("t", 1), 0);
    }
}

#[test]
fn a_subscription_reads_a_topic_that_returns_from_its_beginning() {
    let (shell, rest, _dir) = start(1);
    let one = rest.instance("g", "c").create(json!({ "auto.offset.reset": "latest" }));
    let one = one.subscribe("t");
    until("the assignment", || one.assigned() == 1);
    shell.ok("topic delete t");
    // A seek waits for the rebalance to end.
    let partition = json!({ "partitions": [{ "topic": "t", "partition": 0, "offset": 0 }] });
    until("the rebalance", || one.ask("POST positions", partition.clone()).0 == 409);
    shell.ok("topic create t --partitions 1");
    shell.fed("produce t", "1\n2\n");
    assert_eq!(one.read(2), [1, 2]);
}

#[test]
fn read_committed_waits_for_the_transaction() {
    let (shell, rest, _dir) = start(1);
    let broker = shell.broker.addr.to_string().parse().expect("an address");
    let mut cluster = Cluster::connect(&broker, Default::default()).expect("it listens");
    let begin = |cluster: &mut Cluster| Transaction::begin(cluster, "x", DEADLINE);
    let transaction = cluster.with_retries(DEADLINE, begin).expect("a coordinator");
    let config = ProducerConfig { transaction: Some(transaction.clone()), ..Default::default() };
    let mut producer = Producer::new(&mut cluster, "t", config).expect("a topic");
    producer.send(Record::new(b"1")).and_then(|()| producer.close()).expect("written");
    let [all, committed] = ["read_uncommitted", "read_committed"].map(|level| {
        rest.instance(level, "c").create(json!({ "isolation.level": level })).assign("t", &[0])
    });
    assert_eq!((all.read(1), committed.poll()), (vec![1], vec![]));
    let waiting = committed.wait();
    transaction.commit(&mut cluster).expect("committed");
    assert_eq!(values(&receive(waiting).1), [1]);
}

#[test]
fn a_group_may_have_more_members_than_the_server_has_kafka_clients() {
    const MEMBERS: usize = 80;
    let (dir, args) = (scratch(), [&REST[..], &QUICK_GROUPS].concat());
    // This limit allows 64 connections and as many Kafka clients.
    let shell = Shell { broker: Broker::start_with_descriptors(1024, dir.path(), &args) };
    shell.ok(&format!("topic create t --partitions {MEMBERS}"));
    let rest = Rest::new(shell.broker.http.expect("it was told to"));
    let create = |n: usize| {
        rest.instance("g", &n.to_string()).create(json!({ "session.timeout.ms": 45_000 }))
    };
    let members: Vec<_> = (0..MEMBERS).map(|n| create(n).subscribe("t")).collect();
    assert!(rest.produce("t", 0, 1), "joins leave clients to producers");
    until("one partition each", || members.iter().all(|one| one.assigned() == 1));
    (MEMBERS..256).for_each(|n| drop(create(n)));
    assert_eq!(rest.instance("g", "more").try_create(json!({})), 503);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn waiting_polls_hold_no_threads_and_are_all_woken() {
    const POLLS: usize = 40;
    let (shell, rest, _dir) = start(1);
    let create = |n: usize| rest.instance(&n.to_string(), "c").create(json!({})).assign("t", &[0]);
    let instances: Vec<_> = (0..POLLS).map(create).collect();
    let threads = || {
        let tasks = std::fs::read_dir(format!("/proc/{}/task", shell.broker.pid()));
        tasks.expect("the broker runs").count()
    };
    let before = threads();
    let polls: Vec<_> = instances.iter().map(Instance::wait).collect();
    assert!(rest.produce("other", 0, 0));
    assert!(threads() < before + POLLS / 2, "{before} threads before, {} now", threads());
    assert!(rest.produce("t", 0, 7));
    polls.into_iter().for_each(|poll| assert_eq!(values(&receive(poll).1), [7]));
}

#[test]
fn after_a_restart_the_example_of_the_manual_gets_only_new_records() {
    let dir = scratch();
    let mut received = Vec::new();
    for value in ["1\n", "2\n"] {
        let options = [&REST[..], &QUICK_GROUPS].concat();
        let shell = Shell { broker: Broker::start(dir.path(), &options) };
        shell.fed("produce greetings", value);
        let addr = shell.broker.http.expect("it was told to");
        let printed = crate::http::run_example("rest-consumers.md", "Stopping a node", addr);
        received.push(values(&serde_json::from_str(&printed).expect("records")));
        shell.broker.stop();
    }
    assert_eq!(received, [[1], [2]]);
}
