//! Reassignments in simulated time: throttles, concurrent copies, and `replication.factor`.

use super::broker::{PRODUCE, produce};
use super::trio::{Trio, encode};
use sordini_core::metadata::{NodeId, Partition, Resource};
use sordini_log::StorageConfig;
use sordini_log::journal::JournalConfig;
use sordini_wire::message::alter_partition_reassignments::*;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::incremental_alter_configs::*;
use sordini_wire::message::produce::ProduceResponse;

const RATE: u64 = 50_000;
const RECORD_BYTES: usize = 10_000;
const LEADER: [&str; 2] =
    ["leader.replication.throttled.rate", "leader.replication.throttled.replicas"];
const FOLLOWER: [&str; 2] =
    ["follower.replication.throttled.rate", "follower.replication.throttled.replicas"];
const MOVE_RATE: &str = "reassignment.throttled.rate";

fn set(trio: &mut Trio, resource: Resource, key: &str, value: impl ToString) {
    let (name, value) = (key.into(), Some(value.to_string().into()));
    let resources = vec![AlterConfigsResource {
        resource_type: resource.kind.code(),
        resource_name: resource.name.into(),
        configs: vec![AlterableConfig { name, value, ..Default::default() }],
        ..Default::default()
    }];
    let request = IncrementalAlterConfigsRequest { resources, ..Default::default() };
    let response: IncrementalAlterConfigsResponse = trio.ask(0, &request, 1);
    assert_eq!(response.responses[0].error_code, 0, "{response:?}");
}

pub fn reassign(
    trio: &mut Trio,
    topics: &[&'static str],
    replicas: impl Fn(&Partition) -> Vec<i32>,
) {
    let topic = |name: &&'static str| {
        let replicas = Some(replicas(partition(trio, name)));
        let partitions = vec![ReassignablePartition { replicas, ..Default::default() }];
        ReassignableTopic { name: (*name).into(), partitions, ..Default::default() }
    };
    let topics = topics.iter().map(topic).collect();
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    let response: AlterPartitionReassignmentsResponse = trio.ask(0, &request, 0);
    assert!(response.responses.iter().all(|topic| topic.partitions[0].error_code == 0));
}

fn partition<'a>(trio: &'a Trio, topic: &str) -> &'a Partition {
    &trio.node(0).expect("it runs").metadata().topic(topic).expect("it exists").partitions[0]
}

/// The bytes that a node has of a topic.
fn bytes(trio: &Trio, n: usize, topic: &str) -> u64 {
    let (storage, log) = (trio.node(n).expect("it runs").storage(), partition(trio, topic).log);
    if storage.contains(log) { storage.size(log) } else { 0 }
}

fn fill(trio: &mut Trio, topic: &'static str, records: usize) {
    let leader = partition(trio, topic).replicas[0].0 as usize;
    for _ in 0..records {
        trio.send(leader, encode(&produce(topic, &[7; RECORD_BYTES], -1, 1000), PRODUCE));
        trio.run(50);
    }
    trio.run(500);
}

/// Topics with 500 KB each, and their replicas.
fn cluster(topics: &[(&'static str, &[i32])]) -> Trio {
    let (mut trio, cold) = (Trio::default(), super::cold());
    let journal = JournalConfig { bytes: 16 << 20, group_bytes_max: 128 << 10, ..cold.journal };
    trio.storage = Some(StorageConfig { journal, ..cold });
    trio.start(&[0, 1, 2]);
    for (name, replicas) in topics {
        trio.create(0, name, 1);
        reassign(&mut trio, &[name], |_| replicas.to_vec());
        trio.run(15_000);
        fill(&mut trio, name, 50);
    }
    trio
}

/// Adds a replica on node 2, and asserts the rate from the request to the last byte.
#[track_caller]
fn copies_at(trio: &mut Trio, topics: &[&'static str], rate: u64) {
    let size = |topic: &&str| bytes(trio, partition(trio, topic).replicas[0].0 as usize, topic);
    let total: u64 = topics.iter().map(size).sum();
    reassign(trio, topics, |now| vec![now.replicas[0].0, 2]);
    let mut ms = 0;
    while topics.iter().map(|topic| bytes(trio, 2, topic)).sum::<u64>() < total {
        assert!(ms < 100_000, "the copy does not end");
        trio.run(50);
        ms += 50;
    }
    let measured = total * 1000 / ms.max(1);
    assert!(measured.abs_diff(rate) <= rate / 5, "{measured} bytes/s instead of {rate}");
    trio.run(3000);
    assert!(topics.iter().all(|topic| partition(trio, topic).replicas.contains(&NodeId(2))));
}

#[test]
fn a_leader_shares_its_rate_among_its_partitions() {
    let mut trio = cluster(&[("a", &[0]), ("b", &[0])]);
    set(&mut trio, Resource::broker(Some(NodeId(0))), LEADER[0], RATE);
    set(&mut trio, Resource::topic("a"), LEADER[1], "0:0");
    set(&mut trio, Resource::topic("b"), LEADER[1], "*");
    copies_at(&mut trio, &["a", "b"], RATE);
}

#[test]
fn two_leaders_share_the_rate_of_a_follower() {
    let mut trio = cluster(&[("a", &[0]), ("b", &[1])]);
    let mut by_command = trio.clone();
    set(&mut trio, Resource::broker(Some(NodeId(2))), FOLLOWER[0], RATE);
    ["a", "b"].iter().for_each(|name| set(&mut trio, Resource::topic(name), FOLLOWER[1], "0:2"));
    copies_at(&mut trio, &["a", "b"], RATE);

    set(&mut by_command, Resource::broker(None), MOVE_RATE, 3 * RATE);
    copies_at(&mut by_command, &["a", "b"], 3 * RATE);
    let metadata = by_command.node(0).expect("it runs").metadata();
    assert!(!metadata.configs(&Resource::broker(None)).contains_key(MOVE_RATE), "it has expired");
}

#[test]
fn only_a_replica_that_no_commit_waits_for_is_throttled() {
    let mut trio = cluster(&[("t", &[0, 1, 2])]);
    for [rate, replicas] in [LEADER, FOLLOWER] {
        set(&mut trio, Resource::broker(None), rate, 1000);
        set(&mut trio, Resource::topic("t"), replicas, "*");
    }
    fill(&mut trio, "t", 20);
    assert_eq!([1, 2].map(|n| bytes(&trio, n, "t")), [bytes(&trio, 0, "t"); 2], "both are in sync");
    trio.kill(&[2]);
    fill(&mut trio, "t", 20);
    trio.start(&[2]);
    assert!(bytes(&trio, 2, "t") + 150_000 < bytes(&trio, 0, "t"), "it catches up slowly");
    trio.kill(&[1]);
    let response: ProduceResponse = trio.ask(0, &produce("t", b"value", -1, 3000), PRODUCE);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

#[test]
fn a_new_controller_goes_on_copying_one_partition_at_a_time() {
    let topics = ["a", "b", "c"];
    let mut trio = cluster(&topics.map(|name| (name, &[1][..])));
    set(&mut trio, Resource::broker(None), "reassignment.max.concurrent.copies", 1);
    set(&mut trio, Resource::broker(None), MOVE_RATE, 5 * RATE);
    reassign(&mut trio, &topics, |_| vec![2]);
    trio.run(1000);
    assert!(trio.node(0).expect("it runs").is_controller());
    trio.kill(&[0]);
    for _ in 0..200 {
        trio.run(100);
        let all = trio.node(1).expect("it runs").metadata().topics().map(|t| &t.partitions[0]);
        assert!(all.filter(|partition| !partition.members.learners.is_empty()).count() <= 1);
    }
    trio.start(&[0]);
    assert!(topics.iter().all(|topic| partition(&trio, topic).replicas == [NodeId(2)]));
}

#[test]
fn a_topic_grows_to_its_replication_factor_unless_an_operator_shrinks_it() {
    let mut trio = cluster(&[("t", &[0, 1, 2])]);
    reassign(&mut trio, &["t"], |_| vec![0, 1]);
    trio.run(2000);
    set(&mut trio, Resource::topic("t"), "replication.factor", 3);
    trio.run(2000);
    assert_eq!(partition(&trio, "t").replicas.len(), 3, "it has grown");
    reassign(&mut trio, &["t"], |_| vec![0, 1]);
    trio.run(5000);
    assert_eq!(partition(&trio, "t").replicas.len(), 2, "the operator's choice holds");
}

#[test]
fn a_decommissioning_without_a_target_is_reported_once() {
    let mut trio = cluster(&[("t", &[0, 2])]);
    let cordon = |trio: &mut Trio, dirs| {
        set(trio, Resource::broker(Some(NodeId(1))), "cordoned.log.dirs", dirs);
    };
    cordon(&mut trio, "*");
    set(&mut trio, Resource::broker(Some(NodeId(2))), "broker.decommission", true);
    trio.run(10_000);
    let is_report = |what: &&String| what.contains("decommissioning of node 2 is waiting");
    assert_eq!(trio.warnings.iter().filter(is_report).count(), 1, "{:?}", trio.warnings);
    cordon(&mut trio, "");
    trio.run(20_000);
    assert!(!trio.node(0).expect("it runs").metadata().nodes().contains_key(&NodeId(2)));
}

#[test]
fn a_reassignment_that_a_decommissioning_needs_cannot_be_cancelled() {
    let mut trio = cluster(&[("t", &[0, 1, 2])]);
    // Node 1 must acknowledge the new replica set, so the reassignment stays under way.
    trio.kill(&[1]);
    trio.run(5000);
    reassign(&mut trio, &["t"], |_| vec![0, 1]);
    set(&mut trio, Resource::broker(Some(NodeId(2))), "broker.decommission", true);
    let partitions = vec![ReassignablePartition { replicas: None, ..Default::default() }];
    let topics = vec![ReassignableTopic { name: "t".into(), partitions, ..Default::default() }];
    let cancel = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    let response: AlterPartitionReassignmentsResponse = trio.ask(0, &cancel, 0);
    let refusal = &response.responses[0].partitions[0];
    assert_eq!(refusal.error_code, 39, "{refusal:?}");
    trio.start(&[1]);
    trio.run(20_000);
    assert!(!trio.node(0).expect("it runs").metadata().nodes().contains_key(&NodeId(2)));
}

/// The swarm decommissions only clusters of four or more nodes, whose internal topics never shrink.
#[test]
fn internal_topics_grow_again_when_a_decommission_is_cancelled() {
    const INTERNAL: &str = "__transaction_state";
    let mut trio = cluster(&[("slow", &[2])]);
    let request = FindCoordinatorRequest { key: "id".into(), key_type: 1, ..Default::default() };
    let _: FindCoordinatorResponse = trio.ask(0, &request, 1);
    let leaving = || Resource::broker(Some(NodeId(2)));
    set(&mut trio, Resource::broker(None), MOVE_RATE, 1000);
    set(&mut trio, leaving(), "broker.decommission", true);
    trio.run(5000);
    assert_eq!(partition(&trio, INTERNAL).replicas.len(), 2);

    // Neither the node nor the controller is there to see the cancellation through.
    trio.kill(&[2]);
    set(&mut trio, leaving(), "broker.decommission", false);
    trio.kill(&[0, 1]);
    trio.start(&[0, 1, 2]);
    assert_eq!(partition(&trio, INTERNAL).replicas.len(), 3);
}
