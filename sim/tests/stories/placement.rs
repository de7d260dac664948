//! Where new replicas go, how lost ones come back, and what full disks still allow.

use super::broker::{PRODUCE, produce};
use super::reassignments::reassign;
use super::trio::Trio;
use sordini_core::partition::hard_state::put_configuration;
use sordini_sim::platter::Platter;
use sordini_wire::message::create_partitions::*;
use sordini_wire::message::create_topics::*;
use sordini_wire::message::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopic,
};
use sordini_wire::message::delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse};
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::message::produce::ProduceResponse;

fn replicas(trio: &Trio, topic: &str) -> Vec<usize> {
    let node = (0..3).find_map(|n| trio.node(n)).expect("a node runs");
    let partition = &node.metadata().topic(topic).expect("it exists").partitions[0];
    partition.replicas.iter().map(|node| node.0 as usize).collect()
}

/// A cluster with one record in `t`, which has this replication factor.
fn with_replicas(factor: i16) -> Trio {
    let mut trio = Trio::default();
    trio.start(&[0, 1, 2]);
    trio.create(0, "t", factor);
    trio.write();
    trio
}

fn wipe(trio: &mut Trio, n: usize) {
    trio.kill(&[n]);
    trio.disks[n] = Platter::default();
    trio.boot(n, true);
}

fn delete_records(trio: &mut Trio, offset: i64) {
    let partitions = vec![DeleteRecordsPartition { offset, ..Default::default() }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions, ..Default::default() }];
    let request = DeleteRecordsRequest { topics, timeout_ms: 5000, ..Default::default() };
    let response: DeleteRecordsResponse = trio.ask(trio.leader().expect("a leader"), &request, 2);
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
}

#[test]
fn new_partitions_go_to_live_nodes_first() {
    let mut trio = Trio::founded();
    trio.kill(&[2]);
    trio.run(200);
    for (name, factor) in [("a", 1), ("b", 1), ("c", 1), ("d", 2), ("e", 2), ("f", 2)] {
        trio.create(0, name, factor);
        assert!(!replicas(&trio, name).contains(&2), "{name}");
    }
    for name in ["g", "h", "i"] {
        trio.create(0, name, 3);
        assert_eq!(replicas(&trio, name)[2], 2, "{name}");
    }
}

#[test]
fn only_a_new_cluster_defaults_to_three_replicas() {
    let (mut new, mut set, mut grown) = (Trio::default(), Trio::default(), Trio::default());
    set.settings = vec![("default.replication.factor", "1")];
    grown.boot(0, false);
    grown.run(500);
    grown.kill(&[0]);
    for (trio, factor) in [(&mut new, 3), (&mut set, 1), (&mut grown, 1)] {
        trio.start(&[0, 1, 2]);
        trio.create(0, "t", -1);
        assert_eq!(replicas(trio, "t").len(), factor);
    }
}

#[test]
fn a_lost_single_replica_is_not_shown_as_leader() {
    let mut trio = with_replicas(1);
    let lost = trio.leader().expect("a leader");
    wipe(&mut trio, lost);
    trio.run(8000);
    for n in 0..3 {
        let everything = MetadataRequest { topics: None, ..Default::default() };
        let response: MetadataResponse = trio.ask(n, &everything, 12);
        assert_eq!(response.topics[0].partitions[0].leader_id, -1, "node {n}");
    }
}

#[test]
fn the_isr_is_full_only_once_a_second_disk_may_be_lost() {
    let mut trio = Trio::founded();
    let leader = trio.leader().expect("a leader");
    let log = trio.replica(leader).expect("it leads").log;
    let is_full = |trio: &Trio| trio.node(leader).expect("it runs").isr_len(log) == 3;
    let lost = (leader + 1) % 3;
    trio.kill(&[lost]);
    trio.run(1000);
    trio.disks[lost] = Platter::default();
    trio.boot(lost, true);
    for _ in 0..200 {
        trio.run(50);
        if is_full(&trio) {
            break;
        }
    }
    assert!(is_full(&trio));
    let members = &trio.replica(leader).expect("it leads").replicated.replica.hard().configuration;
    assert!(members.version > 1 && members.incoming.is_empty(), "{members:?}");
}

#[test]
fn the_survivor_of_two_commits_nothing_alone_and_a_second_loss_promotes_nobody() {
    let mut trio = with_replicas(2);
    let [survivor, lost] = replicas(&trio, "t")[..] else { panic!("two replicas") };
    trio.starved = Some(lost);
    wipe(&mut trio, lost);
    trio.run(8000);
    assert_eq!(trio.replica(lost).expect("a new replica").end().0, 0);
    let response: ProduceResponse = trio.ask(survivor, &produce("t", b"v", -1, 1000), PRODUCE);
    assert_ne!(response.responses[0].partition_responses[0].error_code, 0);

    let mut both = trio.clone();
    both.starved = None;
    wipe(&mut both, survivor);
    both.run(15_000);
    assert_eq!(both.leader(), None, "the empty replacement must not lead");

    trio.starved = None;
    trio.run(8000);
    let end = trio.write();
    assert_eq!(replicas(&trio, "t"), [survivor, lost]);
    assert!(end > 1 && trio.replica(lost).expect("rebuilt").end().0 == end);
}

#[test]
fn a_replica_with_an_unreadable_hard_state_is_rebuilt_alone() {
    for factor in [3, 2] {
        let mut trio = with_replicas(factor);
        trio.create(0, "other", 3);
        trio.write();
        // The new log start is a hard state in a journal group without other logs.
        delete_records(&mut trio, 1);
        trio.write();
        let n = replicas(&trio, "t")[1];
        let (life, before) = (trio.node(n).expect("it runs").life(), identities(&trio, n));
        let hard = trio.replica(n).expect("a replica").replicated.replica.hard().clone();
        let mut bytes = Vec::new();
        put_configuration(&mut bytes, &hard.configuration);
        bytes.extend(hard.floor.to_be_bytes());
        trio.kill(&[n]);
        let mut files = trio.disks[n].list().into_iter().map(|(path, _)| path);
        let journal = files.find(|path| path.starts_with("journal/")).expect("a journal");
        let content = trio.disks[n].content(&journal).expect("it is listed");
        let at = content.windows(bytes.len()).rposition(|w| w == bytes).expect("the hard state");
        assert!(trio.disks[n].rot(&journal, at as u64, 1));
        // The second start finds the quarantine, and not the damage.
        trio.isolated = Some(n);
        trio.start(&[n]);
        trio.kill(&[n]);
        trio.isolated = None;
        trio.start(&[n]);
        assert_eq!((trio.fatal[n].clone(), trio.serving()), (None, [true; 3]));
        let (end, after) = (trio.write(), identities(&trio, n));
        assert_eq!(trio.replica(n).expect("rebuilt").end().0, end);
        assert_eq!(trio.node(n).expect("it runs").life(), life);
        let replaced = before.iter().zip(&after).filter(|(before, after)| before != after);
        assert_eq!(replaced.map(|((name, _), _)| &name[..]).collect::<Vec<_>>(), ["t"]);
    }
}

/// The identities of a node's replicas, by topic.
fn identities(trio: &Trio, n: usize) -> Vec<(String, u64)> {
    let partitions = trio.node(n).expect("it runs").partitions().values();
    partitions.map(|p| (p.name.to_string(), p.replicated.replica.me().life)).collect()
}

#[test]
fn full_disks_still_delete_records_and_topics() {
    let mut trio = Trio::founded();
    let leader = trio.leader().expect("a leader");
    let behind = (leader + 1) % 3;
    trio.starved = Some(behind);
    trio.write();
    trio.is_full = true;
    trio.run(1000);
    let leader = trio.leader().expect("a leader");
    let response: ProduceResponse = trio.ask(leader, &produce("t", b"v", -1, 1000), PRODUCE);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 56);
    delete_records(&mut trio, 2);
    trio.run(2000);
    assert!((0..3).all(|n| trio.replica(n).expect("a replica").start().0 == 2));
    let request = DeleteTopicsRequest {
        topic_names: vec!["t".into()],
        timeout_ms: 5000,
        ..Default::default()
    };
    let response: DeleteTopicsResponse = trio.ask(behind, &request, 4);
    assert_eq!(response.responses[0].error_code, 0);
    trio.run(2000);
    let is_left = |disk: &Platter| disk.list().iter().any(|(path, _)| path.starts_with("t-0"));
    assert!(!trio.disks.iter().any(is_left));
}

fn create_assigned(trio: &mut Trio, lists: &[&[i32]]) -> i16 {
    let assignment = |(partition_index, nodes): (i32, &&[i32])| CreatableReplicaAssignment {
        partition_index,
        broker_ids: nodes.to_vec(),
        ..Default::default()
    };
    let topics = vec![CreatableTopic {
        name: "t".into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: (0..).zip(lists).map(assignment).collect(),
        ..Default::default()
    }];
    let request = CreateTopicsRequest { topics, ..Default::default() };
    trio.ask::<_, CreateTopicsResponse>(0, &request, 7).topics[0].error_code
}

/// Whether `t` may grow from two partitions by these.
fn may_grow(trio: &mut Trio, lists: &[&[i32]]) -> bool {
    let assignment = |nodes: &&[i32]| CreatePartitionsAssignment {
        broker_ids: nodes.to_vec(),
        ..Default::default()
    };
    let topics = vec![CreatePartitionsTopic {
        name: "t".into(),
        count: 2 + lists.len() as i32,
        assignments: Some(lists.iter().map(assignment).collect()),
        ..Default::default()
    }];
    let (timeout_ms, validate_only) = (5000, true);
    let request =
        CreatePartitionsRequest { topics, timeout_ms, validate_only, ..Default::default() };
    let code = trio.ask::<_, CreatePartitionsResponse>(0, &request, 3).results[0].error_code;
    assert!([0, 39].contains(&code), "{code}");
    code == 0
}

#[test]
fn a_manual_assignment_must_be_even_and_fit_its_topic() {
    let trio = &mut Trio::default();
    trio.start(&[0, 1, 2]);
    assert_eq!(create_assigned(trio, &[&[0, 1], &[2]]), 39);
    assert_eq!(create_assigned(trio, &[&[0, 1], &[1, 0]]), 0);
    let by_count = |trio: &mut Trio| [1, 2, 3].map(|n| may_grow(trio, &[&[0, 1, 2][..n]]));
    assert_eq!(by_count(trio), [false, true, false]);
    assert!(!may_grow(trio, &[&[0, 1], &[2]]));

    // The reassignment waits for its new replica.
    trio.kill(&[2]);
    reassign(trio, &["t"], |_| vec![0, 1, 2]);
    assert_eq!(by_count(trio), [false, true, true]);
    assert!(!may_grow(trio, &[&[0, 1], &[0, 1, 2]]));

    trio.start(&[2]);
    reassign(trio, &["t"], |_| vec![0]);
    trio.run(5000);
    assert_eq!(by_count(trio), [true, true, false], "the topic is uneven");
}
