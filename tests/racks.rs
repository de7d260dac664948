//! Nodes in several racks: consumers are sent to the replica in theirs.

use crate::broker::Broker;
use crate::cluster::{client, wait_until_whole};
use crate::cluster_disks::three;
use crate::wire::Wire;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::fetch::*;
use sordini_wire::message::metadata::*;
use sordini_wire::message::produce::{
    PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData,
};
use sordini_wire::primitive::Records;
use std::thread::sleep;
use std::time::{Duration, Instant};

const SELECTOR: &str =
    "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector";

fn wire(node: &Broker) -> Wire {
    Wire::connect(node.addr, Duration::from_secs(5)).expect("it listens")
}

/// What a node says to a consumer in a rack who asks for the first record of orders-0.
fn fetch(node: &Broker, rack: &str, version: i16) -> PartitionData {
    let partition = FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() };
    let topic =
        FetchTopic { topic: "orders".into(), partitions: vec![partition], ..Default::default() };
    let request = FetchRequest {
        rack_id: rack.into(),
        topics: vec![topic],
        max_wait_ms: 10_000,
        min_bytes: 1,
        ..Default::default()
    };
    let mut answer: FetchResponse = wire(node).ask(&request, version).expect("an answer");
    answer.responses.remove(0).partitions.remove(0)
}

fn has_records(data: &PartitionData) -> bool {
    data.records.as_ref().is_some_and(|records| !records.is_empty())
}

/// What a node says of orders, and of the nodes that there are.
fn metadata(node: &Broker) -> MetadataResponse {
    let topic = MetadataRequestTopic { name: Some("orders".into()), ..Default::default() };
    let request = MetadataRequest { topics: Some(vec![topic]), ..Default::default() };
    wire(node).ask(&request, 12).expect("an answer")
}

#[test]
fn clients_are_told_of_a_node_that_may_be_back_at_once() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let (mut nodes, _, _) = three(scratch.path(), &["--set", "broker.session.timeout.ms=3000"]);
    let gone = nodes.pop().flatten().expect("the third");
    let one = nodes[0].as_ref().expect("it runs");
    let told = || metadata(one).brokers.len();
    let until = Instant::now() + Duration::from_secs(20);
    while told() < 3 && Instant::now() < until {
        sleep(Duration::from_millis(20));
    }
    let killed = Instant::now();
    gone.kill();
    assert!(told() == 3 || killed.elapsed().as_secs() >= 3, "it is forgotten at once");
    while told() > 2 {
        assert!(Instant::now() < until, "it is never forgotten");
        sleep(Duration::from_millis(100));
    }
    assert!(killed.elapsed().as_secs_f64() > 2.0, "it was forgotten too soon");
}

#[test]
fn a_consumer_is_sent_to_the_replica_in_its_rack() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let args = ["--set", "broker.rack=rack-NODE", "--set", SELECTOR];
    let (nodes, listen, _) = three(scratch.path(), &args);
    let nodes: Vec<Broker> = nodes.into_iter().flatten().collect();
    let brokers = listen.join(",");
    client(&["topic", "create", "orders", "--replicas", "3", "--broker", &brokers], "");
    client(&["produce", "orders", "--broker", &brokers], "one\ntwo\n");

    wait_until_whole(&brokers);
    let leader = metadata(&nodes[0]).topics[0].partitions[0].leader_id;
    let follower = leader % 3 + 1;
    let [leads, follows] = [leader, follower].map(|node| &nodes[node as usize - 1]);
    let rack = format!("rack-{follower}");

    // A follower that has not said yet that it has the records is passed over.
    let until = Instant::now() + Duration::from_secs(20);
    let sent = loop {
        let data = fetch(leads, &rack, 12);
        if data.preferred_read_replica >= 0 || Instant::now() > until {
            break data;
        }
        sleep(Duration::from_millis(20));
    };
    assert_eq!((sent.error_code, sent.preferred_read_replica), (0, follower), "{sent:?}");
    assert!(!has_records(&sent));
    let near = fetch(follows, &rack, 12);
    assert!(near.error_code == 0 && has_records(&near), "{near:?}");
    for own in [format!("rack-{leader}"), "a rack without nodes".to_owned(), String::new()] {
        let data = fetch(leads, &own, 12);
        assert!(data.preferred_read_replica == -1 && has_records(&data), "{own}: {data:?}");
    }
    // Older clients know of leaders only.
    assert!(has_records(&fetch(leads, &rack, 10)));
    assert_eq!(fetch(follows, &rack, 10).error_code, 6);

    let mut batch = BatchBuilder::new(Codec::None);
    batch.push(1_700_000_000_000, None, Some(b"three"), &[]);
    let records = Some(Records::from(batch.build()));
    let data = PartitionProduceData { records, ..Default::default() };
    let topic = TopicProduceData {
        name: "orders".into(),
        partition_data: vec![data],
        ..Default::default()
    };
    let request = ProduceRequest {
        acks: -1,
        timeout_ms: 5000,
        topic_data: vec![topic],
        ..Default::default()
    };
    let answer: ProduceResponse = wire(follows).ask(&request, 10).expect("an answer");
    let told = &answer.responses[0].partition_responses[0];
    assert_eq!((told.error_code, told.current_leader.leader_id), (6, leader), "{answer:?}");
    let there = &answer.node_endpoints[0];
    assert_eq!(format!("{}:{}", there.host, there.port), listen[leader as usize - 1]);
}

#[test]
fn a_fetch_from_the_nodes_own_rack_has_the_configured_pace() {
    let dir = crate::shell::scratch();
    let keys = ["--set", SELECTOR, "--set", "broker.rack=a", "--set", "fetch.pace.us=200000"];
    let shell = crate::shell::Shell { broker: Broker::start(dir.path(), &keys) };
    shell.ok("topic create orders --partitions 101");
    shell.fed("produce orders --partition 0", "x\n");
    let partition = |partition| FetchPartition {
        partition,
        partition_max_bytes: 1 << 20,
        ..Default::default()
    };
    let partitions = (0..101).map(partition).collect();
    let request = FetchRequest {
        rack_id: "a".into(),
        topics: vec![FetchTopic { topic: "orders".into(), partitions, ..Default::default() }],
        max_wait_ms: 10_000,
        min_bytes: 1,
        ..Default::default()
    };
    let began = Instant::now();
    let response: FetchResponse = wire(&shell.broker).ask(&request, 11).expect("a response");
    assert!(has_records(&response.responses[0].partitions[0]));
    assert!(began.elapsed() >= Duration::from_millis(150), "it was not held");
}

#[test]
fn followers_and_leaders_in_other_racks_pace_too() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let keys = ["--set", SELECTOR, "--set", "broker.rack=NODE", "--set", "fetch.pace.us=200000"];
    let (nodes, listen, _) = three(scratch.path(), &keys);
    let run = |words: &str, input: &str| {
        client(&Vec::from_iter(words.split(' ').chain(["--broker", &listen[0]])), input)
    };
    run("topic create orders --replicas 3 --partitions 2", "");
    run("produce orders --partition 0", "x\n");
    let partition =
        |partition| FetchPartition { partition, partition_max_bytes: 1000, ..Default::default() };
    let partitions = vec![partition(0), partition(1)];
    let request = FetchRequest {
        rack_id: "a rack without nodes".into(),
        topics: vec![FetchTopic { topic: "orders".into(), partitions, ..Default::default() }],
        max_wait_ms: 1000,
        min_bytes: 1,
        ..Default::default()
    };
    // One of them leads the idle partition.
    for node in nodes.iter().flatten() {
        crate::process::until("a paced response", || {
            let began = Instant::now();
            let response: FetchResponse = wire(node).ask(&request, 11).expect("a response");
            has_records(&response.responses[0].partitions[0])
                && began.elapsed() >= Duration::from_millis(190)
        });
    }
}
