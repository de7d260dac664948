//! Leadership moves without failing clients, and Metadata says where it is.

use super::broker::{PRODUCE, produce};
use super::reassignments::reassign;
use super::trio::{Trio, create, encode};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::create_topics::{
    CreatableTopic, CreateTopicsRequest, CreateTopicsResponse,
};
use sordini_wire::message::elect_leaders::{ElectLeadersRequest, ElectLeadersResponse};
use sordini_wire::message::end_txn::{EndTxnRequest, EndTxnResponse};
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::message::produce::ProduceResponse;

fn controller(trio: &Trio) -> Option<usize> {
    (0..3).find(|n| trio.node(*n).is_some_and(|node| node.is_controller()))
}

fn everything() -> MetadataRequest {
    MetadataRequest { topics: None, ..Default::default() }
}

/// The leader and the ISR of `t`, as a node reports them.
fn described(trio: &mut Trio, n: usize) -> (i32, Vec<i32>) {
    let response: MetadataResponse = trio.ask(n, &everything(), 12);
    let partition = &response.topics[0].partitions[0];
    let mut isr = partition.isr_nodes.clone();
    isr.sort_unstable();
    (partition.leader_id, isr)
}

/// A cluster whose preferred leader of `t` has just restarted.
fn restarted(settings: &[(&'static str, &'static str)]) -> (Trio, usize) {
    let mut trio = Trio::default();
    trio.settings = settings.to_vec();
    trio.start(&[0, 1, 2]);
    trio.create(0, "t", 3);
    let preferred = trio.leader().expect("a leader");
    trio.kill(&[preferred]);
    trio.run(1000);
    trio.write();
    trio.boot(preferred, true);
    (trio, preferred)
}

#[test]
fn a_stopping_leader_finishes_what_it_took_and_names_its_successor() {
    let mut trio = Trio::founded();
    let old = trio.leader().expect("a leader");
    let request = || encode(&produce("t", b"value", -1, 5000), 12);
    let before = trio.send(old, request());
    trio.terminate(old);
    let after = trio.send(old, request());
    let [before, after] = [before, after].map(|conn| {
        let response: ProduceResponse = trio.response(conn, 12);
        response.responses[0].partition_responses[0].clone()
    });
    let new = trio.leader().expect("a successor, without an election timeout");
    assert_eq!((before.error_code, before.base_offset), (0, 1));
    assert_eq!((after.error_code, after.current_leader.leader_id), (6, new as i32));
    assert_eq!(trio.replica(new).expect("it leads").epoch().0, 1, "one election");
    trio.run(500);
    assert!(trio.node(old).is_none(), "it has exited");
}

#[test]
fn metadata_soon_stops_naming_a_slow_leader_that_has_resigned() {
    let mut trio = Trio::founded();
    let old = trio.leader().expect("a leader");
    let request = || encode(&produce("t", b"value", -1, 30_000), 12);
    trio.stuck[old] = true;
    trio.request(old, request());
    trio.run(3500);
    trio.stuck[old] = false;
    trio.run(200);

    // The next sync never ends, and the others cannot store their votes.
    trio.stuck[old] = true;
    trio.request(old, request());
    trio.run(1000);
    trio.stuck = [true; 3];
    let has_resigned = (0..100).any(|_| {
        trio.run(100);
        trio.leader().is_none()
    });
    assert!(has_resigned);
    trio.run(3500);
    assert_eq!(described(&mut trio, old).0, -1);
}

#[test]
fn requests_to_another_node_survive_the_controllers_shutdown() {
    let mut trio = Trio::founded();
    let taken = trio.send(0, create("taken", 1));
    trio.terminate(0);
    let forwarded = trio.send(2, create("forwarded", 1));
    for conn in [taken, forwarded] {
        let response: CreateTopicsResponse = trio.response(conn, 5);
        assert_eq!(response.topics[0].error_code, 0);
    }
}

#[test]
fn metadata_names_a_live_node_while_there_is_no_controller() {
    let mut trio = Trio::founded();
    trio.kill(&[0, 1]);
    trio.run(300);
    let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
    let response: MetadataResponse = trio.ask(2, &request, 12);
    assert_eq!((controller(&trio), response.controller_id), (None, 2));
}

#[test]
fn a_deposed_leader_returns_errors_that_clients_retry() {
    let mut trio = Trio::founded();
    let leader = trio.leader().expect("a leader");
    let mut other = trio.clone();
    trio.isolated = Some(leader);
    let response: ProduceResponse = trio.ask(leader, &produce("t", b"v", -1, 30_000), PRODUCE);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 6);
    other.isolated = Some(0);
    let topic = CreatableTopic {
        name: "u".into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let request =
        CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() };
    let response: CreateTopicsResponse = other.ask(0, &request, 5);
    assert_eq!(response.topics[0].error_code, 41);
}

#[test]
fn the_preferred_leader_returns_after_a_while_and_the_controller_never() {
    let (mut trio, preferred) = restarted(&[]);
    trio.run(8000);
    assert_ne!(trio.leader(), Some(preferred));
    trio.run(5000);
    assert_eq!(trio.leader(), Some(preferred));
    assert_eq!(controller(&trio), Some(0), "the lowest node founds the cluster");
    trio.kill(&[0]);
    trio.run(1000);
    let successor = controller(&trio);
    trio.boot(0, true);
    trio.run(30_000);
    assert!(successor.is_some() && controller(&trio) == successor);
}

#[test]
fn the_rebalance_keys_are_obeyed_and_elect_leaders_overrides_them() {
    let (mut trio, preferred) = restarted(&[("leader.imbalance.check.interval.seconds", "40")]);
    trio.run(20_000);
    assert_ne!(trio.leader(), Some(preferred));
    trio.run(15_000);
    assert_eq!(trio.leader(), Some(preferred));
    let (mut trio, preferred) = restarted(&[("auto.leader.rebalance.enable", "false")]);
    trio.run(30_000);
    assert_ne!(trio.leader(), Some(preferred));
    let request = ElectLeadersRequest { topic_partitions: None, ..Default::default() };
    let response: ElectLeadersResponse = trio.ask(preferred, &request, 2);
    assert_eq!(response.replica_election_results[0].partition_result[0].error_code, 0);
    trio.run(300);
    assert_eq!(trio.leader(), Some(preferred));
}

#[test]
fn a_preferred_election_follows_an_order_that_was_just_changed() {
    let mut trio = Trio::default();
    trio.settings.push(("auto.leader.rebalance.enable", "false"));
    trio.start(&[0, 1, 2]);
    trio.create(0, "t", 3);
    trio.write();
    let second = (trio.leader().expect("a leader") + 1) % 3;
    reassign(&mut trio, &["t"], |_| (0..3).map(|n| (second as i32 + n) % 3).collect());
    let topic = trio.node(0).and_then(|node| node.metadata().topic("t")).expect("it exists");
    assert!(!topic.partitions[0].target.is_empty(), "the reassignment has not ended yet");
    let request = ElectLeadersRequest { topic_partitions: None, ..Default::default() };
    let response: ElectLeadersResponse = trio.ask(0, &request, 2);
    assert_eq!(response.replica_election_results[0].partition_result[0].error_code, 0);
    trio.run(1000);
    assert_eq!(trio.leader(), Some(second));
}

#[test]
fn a_restarted_replica_is_outside_the_isr_until_it_has_the_records() {
    let mut trio = Trio::founded();
    let leader = trio.leader().expect("a leader");
    let behind = (1..3).find(|n| *n != leader).expect("a follower");
    let others: Vec<i32> = (0..3).filter(|n| *n != behind as i32).collect();
    trio.kill(&[behind]);
    trio.write();
    trio.starved = Some(behind);
    trio.boot(behind, true);
    trio.run(2000);
    for n in 0..3 {
        assert_eq!(described(&mut trio, n), (leader as i32, others.clone()), "node {n}");
    }
    trio.starved = None;
    trio.run(5000);
    for n in 0..3 {
        assert_eq!(described(&mut trio, n).1, [0, 1, 2], "node {n}");
    }
}

#[test]
fn a_node_that_is_cut_off_lists_its_peers_and_sends_clients_away() {
    let mut trio = Trio::founded();
    trio.isolated = Some(2);
    trio.run(15_000);
    let conn = trio.send(2, encode(&everything(), 12));
    let response: MetadataResponse = trio.response(conn, 12);
    assert_eq!(response.brokers.len(), 3);
    assert_eq!(response.topics[0].partitions[0].leader_id, -1);
    assert!(trio.is_closed(conn));
}

#[test]
fn followers_learn_of_a_metadata_commit_without_waiting_for_a_heartbeat() {
    let mut trio = Trio::founded();
    let controller = controller(&trio).expect("one is elected");
    for name in ["a", "b", "c"] {
        trio.send(controller, create(name, 3));
        // Half a tick, in which the messages of the story take no time.
        trio.run(50);
        let knows = |n| trio.node(n).expect("it runs").metadata().topic(name).is_some();
        assert_eq!([0, 1, 2].map(knows), [true; 3], "topic {name}");
    }
}

#[test]
fn a_coordinator_lookup_waits_for_an_election_that_can_succeed() {
    let mut trio = Trio::founded();
    let request = FindCoordinatorRequest { key: "group".into(), ..Default::default() };
    let find = |trio: &mut Trio, n| trio.ask::<_, FindCoordinatorResponse>(n, &request, 3);
    find(&mut trio, 0);
    trio.run(3000);
    let old = usize::try_from(find(&mut trio, 0).node_id).expect("a coordinator");
    let (asked, other) = ((old + 1) % 3, (old + 2) % 3);

    // The missing vote prolongs the election.
    trio.isolated = Some(other);
    trio.kill(&[old]);
    trio.run(800);
    let conn = trio.send(asked, encode(&request, 3));
    trio.run(200);
    assert!(!trio.has_responded(conn));
    trio.isolated = None;
    let response: FindCoordinatorResponse = trio.response(conn, 3);
    assert!([asked, other].map(|n| n as i32).contains(&response.node_id), "{response:?}");

    trio.kill(&[other]);
    trio.run(5000);
    let conn = trio.send(asked, encode(&request, 3));
    trio.run(50);
    assert!(trio.has_responded(conn), "without a majority the request is not held");
    let response: FindCoordinatorResponse = trio.response(conn, 3);
    assert_eq!(ErrorCode(response.error_code), ErrorCode::COORDINATOR_NOT_AVAILABLE);
}

#[test]
fn metadata_keeps_the_last_epoch_of_a_partition_without_a_leader() {
    let (mut trio, preferred) = restarted(&[]);
    trio.run(2000);
    let leader = trio.leader().expect("a leader");
    let epoch = trio.replica(leader).expect("it runs").epoch().wire();
    assert!(epoch > 0 && leader != preferred);
    trio.isolated = Some(preferred);
    trio.run(6000);
    let response: MetadataResponse = trio.ask(preferred, &everything(), 12);
    let partition = &response.topics[0].partitions[0];
    assert_eq!((partition.leader_id, partition.leader_epoch), (-1, epoch));
}

#[test]
fn a_full_journal_does_not_delay_the_redirect_to_another_coordinator() {
    let mut trio = Trio::default();
    trio.settings = vec![("transaction.state.log.num.partitions", "3")];
    trio.start(&[0, 1, 2]);
    trio.create(0, "t", 3);
    let full = trio.leader().expect("a leader");
    let id = ["a", "b", "c", "d", "e", "f"].into_iter().find(|id| {
        let find = FindCoordinatorRequest { key: (*id).into(), key_type: 1, ..Default::default() };
        let found: FindCoordinatorResponse = trio.ask(0, &find, 3);
        found.error_code == 0 && found.node_id != full as i32
    });
    trio.stuck[full] = true;
    for _ in 0..600 {
        trio.send(full, encode(&produce("t", &[0; 4000], -1, 30_000), 12));
    }
    trio.run(500);
    assert_eq!(trio.node(full).expect("it runs").room(), sordini_log::Room::Full);
    let transactional_id = id.expect("another node coordinates one").into();
    let conn =
        trio.send(full, encode(&EndTxnRequest { transactional_id, ..Default::default() }, 3));
    trio.run(200);
    assert!(trio.has_responded(conn));
    let response: EndTxnResponse = trio.response(conn, 3);
    assert_eq!(response.error_code, ErrorCode::NOT_COORDINATOR.0);
}
