//! Partitions that have lost their majority, and the elections that give up records.

use super::trio::Trio;
use sordini_core::peers::frame::{Frame, LeaderReport, Unclean, UncleanStep};
use sordini_sim::load::wire;
use sordini_sim::platter::Platter;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, TopicPartitions,
};
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::message::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};

const ENABLED: (&str, &str) = ("unclean.leader.election.enable", "true");

/// A cluster with one record in `t`, and the nodes of its replicas followed by the others.
fn with_replicas(factor: i16, settings: &[(&'static str, &'static str)]) -> (Trio, [usize; 3]) {
    let mut trio = Trio::default();
    trio.settings = settings.to_vec();
    trio.start(&[0, 1, 2]);
    trio.create(0, "t", factor);
    trio.write();
    let mut nodes = [0, 1, 2];
    nodes.sort_by_key(|n| trio.replica(*n).is_none());
    (trio, nodes)
}

fn request(is_named: bool) -> ElectLeadersRequest {
    let named = TopicPartitions { topic: "t".into(), partitions: vec![0], ..Default::default() };
    let topic_partitions = is_named.then(|| vec![named]);
    ElectLeadersRequest { election_type: 1, topic_partitions, ..Default::default() }
}

/// As Kafka's tool does.
fn elect(trio: &mut Trio, n: usize, is_named: bool) -> ErrorCode {
    outcome(trio, n, &request(is_named))
}

/// As `sordini cluster recover --stopped` does.
fn recover(trio: &mut Trio, n: usize, stopped: &[usize]) -> ErrorCode {
    let mut request = request(true);
    request.confirm_stopped(stopped.iter().map(|n| *n as i32));
    outcome(trio, n, &request)
}

fn outcome(trio: &mut Trio, n: usize, request: &ElectLeadersRequest) -> ErrorCode {
    let response: ElectLeadersResponse = trio.ask(n, request, 2);
    trio.run(5000);
    ErrorCode(response.replica_election_results[0].partition_result[0].error_code)
}

fn wipe(trio: &mut Trio, n: usize) {
    trio.kill(&[n]);
    trio.disks[n] = Platter::default();
    trio.start(&[n]);
}

fn warns(trio: &Trio, words: &str) -> bool {
    trio.warnings.iter().any(|warning| warning.contains(words))
}

#[test]
fn a_survivor_continues_and_the_old_replica_is_deleted_when_it_returns() {
    let (mut trio, [survivor, silent, spare]) = with_replicas(2, &[]);
    assert_eq!(elect(&mut trio, spare, true), ErrorCode::ELECTION_NOT_NEEDED);
    trio.kill(&[silent]);
    trio.run(5000);
    assert_eq!(trio.leader(), None);

    assert_eq!(elect(&mut trio, spare, false), ErrorCode::NONE);
    assert_eq!(trio.leader(), Some(survivor), "{:?}", trio.warnings);
    assert_eq!(trio.write(), 2);
    assert!(warns(&trio, "which ends at offset 1"), "{:?}", trio.warnings);
    assert_eq!(trio.replica(spare).expect("it has taken the other's place").end().0, 2);

    trio.start(&[silent]);
    assert!(trio.replica(silent).is_none() && warns(&trio, "Its records are deleted"));
    assert_eq!(trio.serving(), [true; 3]);
}

#[test]
fn kafkas_election_leaves_a_partition_alone_while_no_replica_runs() {
    let (mut trio, [silent, other, _]) = with_replicas(1, &[]);
    trio.kill(&[silent]);
    // At once: the request waits until the other nodes agree that it is gone.
    for is_named in [true, false] {
        assert_eq!(elect(&mut trio, other, is_named), ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE);
    }
    trio.start(&[silent]);
    assert_eq!(trio.write(), 2);

    // A disk that has failed to mount looks the same.
    wipe(&mut trio, silent);
    assert_eq!(elect(&mut trio, other, true), ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE);
    assert_eq!(trio.leader(), None);
    assert_eq!(recover(&mut trio, other, &[]), ErrorCode::NONE);
    assert_eq!(trio.write(), 1);
}

#[test]
fn a_partition_does_not_start_empty_if_its_last_replica_stops_after_the_request() {
    let (mut trio, [silent, ..]) = with_replicas(1, &[]);
    // What a node repeats to the controller once it has accepted a request.
    let topic = trio.node(silent).and_then(|node| node.metadata().topic("t")).expect("it exists");
    let (partition, version) = ((topic.id, 0), topic.partitions[0].members.version);
    let frame = Frame::Unclean(Unclean { partition, version, step: UncleanStep::Request });
    trio.kill(&[silent]);
    trio.run(5000);
    let (a, b) = ((silent + 1) % 3, (silent + 2) % 3);
    for _ in 0..10 {
        trio.inject(a, b, frame.head(0));
        trio.inject(b, a, frame.head(0));
        trio.run(200);
    }
    trio.start(&[silent]);
    assert_eq!(trio.write(), 2, "{:?}", trio.warnings);
}

#[test]
fn a_partition_starts_empty_only_without_the_confirmed_nodes_and_in_a_later_epoch() {
    let (mut trio, [silent, a, b]) = with_replicas(1, &[]);
    trio.kill(&[silent]);
    trio.start(&[silent]);
    let epoch = trio.replica(silent).expect("it runs").epoch();
    trio.kill(&[silent]);
    assert_eq!(recover(&mut trio, a, &[b]), ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE);
    let follower = if trio.node(a).is_some_and(|node| node.is_controller()) { b } else { a };
    assert_eq!(recover(&mut trio, follower, &[silent]), ErrorCode::NONE);
    assert_eq!(trio.write(), 1);
    trio.start(&[silent]);
    let leader = trio.leader().expect("a leader");
    assert!(leader != silent && trio.replica(leader).expect("it leads").epoch() > epoch);
}

#[test]
fn an_election_exceeds_a_reported_epoch_unless_that_is_of_a_later_election() {
    for (led_version, is_above) in [(1, true), (3, false)] {
        let (mut trio, [survivor, silent, spare]) = with_replicas(2, &[]);
        let log = trio.replica(survivor).expect("it has one").log;
        trio.kill(&[silent]);
        trio.run(5000);
        let report = LeaderReport { log, epoch: 8192, version: 0, isr: Vec::new() };
        for frame in [Frame::LedVersion { log, version: led_version }, Frame::Leader(report)] {
            trio.inject(spare, survivor, frame.head(0));
        }
        elect(&mut trio, spare, false);
        let epoch = trio.replica(survivor).expect("it is elected").epoch().0;
        assert!(epoch >= 4096 && (epoch > 8192) == is_above, "{led_version}: {epoch}");
    }
}

#[test]
fn a_partition_without_a_spare_node_regains_its_replicas_when_one_returns() {
    let (mut trio, _) = with_replicas(3, &[]);
    trio.kill(&[0, 1, 2]);
    trio.start(&[0, 1, 2]);
    trio.starved = Some(0);
    wipe(&mut trio, 0);
    trio.kill(&[1]);
    trio.starved = None;
    trio.run(5000);
    assert_eq!(elect(&mut trio, 2, true), ErrorCode::NONE);
    let voters = |trio: &Trio| {
        trio.replica(2).expect("it survives").replicated.replica.hard().configuration.voters.len()
    };
    assert_eq!((voters(&trio), trio.write()), (2, 2));
    trio.start(&[1]);
    assert_eq!((voters(&trio), trio.write()), (3, 3));
}

#[test]
fn a_transaction_coordinator_trusts_no_state_from_before_the_election() {
    let (mut trio, _) = with_replicas(3, &[]);
    let init = |trio: &mut Trio| {
        let transactional_id = Some("id".into());
        let request = InitProducerIdRequest { transactional_id, ..wire::producer_id() };
        let find = FindCoordinatorRequest { key: "id".into(), key_type: 1, ..Default::default() };
        let attempt = |n: usize| {
            let found: FindCoordinatorResponse = trio.ask(2, &find, 3);
            let node = usize::try_from(found.node_id).unwrap_or(2);
            trio.run(500 * n as u64);
            trio.ask::<_, InitProducerIdResponse>(node, &request, 4)
        };
        (0..10).map(attempt).find(|r| r.error_code == 0).expect("a producer").producer_id
    };
    let first = init(&mut trio);
    trio.kill(&[0, 1, 2]);
    trio.start(&[0, 1, 2]);
    trio.starved = Some(0);
    wipe(&mut trio, 0);
    trio.kill(&[1]);
    trio.starved = None;
    trio.run(5000);
    assert_eq!(elect(&mut trio, 2, false), ErrorCode::NONE);

    let second = init(&mut trio);
    assert_ne!(second, first, "partitions may have seen later epochs and transactions of it");
    trio.kill(&[0, 2]);
    trio.start(&[0, 1, 2]);
    assert_eq!(init(&mut trio), second);
}

#[test]
fn the_key_does_not_act_on_silence() {
    let (mut trio, [silent, ..]) = with_replicas(1, &[ENABLED]);
    trio.kill(&[silent]);
    trio.run(60_000);
    assert_eq!(trio.leader(), None);
    trio.start(&[silent]);
    assert_eq!(trio.write(), 2);
    wipe(&mut trio, silent);
    assert_eq!(trio.write(), 1);
    assert!(warns(&trio, "Earlier releases ignored this key") && warns(&trio, "starts empty"));
}

#[test]
fn the_key_acts_once_the_silent_node_is_unregistered_unless_that_has_the_last_replica() {
    for (factor, settings, end) in
        [(2, &[][..], None), (1, &[ENABLED], None), (2, &[ENABLED], Some(2))]
    {
        let (mut trio, [silent, other, _]) = with_replicas(factor, settings);
        trio.kill(&[silent]);
        trio.run(5000);
        let request = UnregisterBrokerRequest { broker_id: silent as i32, ..Default::default() };
        let response: UnregisterBrokerResponse = trio.ask(other, &request, 0);
        trio.run(10_000);
        assert_eq!(response.error_code == 0, end.is_some(), "{response:?}");
        assert_eq!(trio.leader().map(|_| trio.write()), end, "{:?}", trio.warnings);
        assert!(trio.node(other).expect("it runs").metadata().changing().is_empty());
    }
}

#[test]
fn the_key_waits_for_the_last_replica_of_a_replaced_majority() {
    let (mut trio, _) = with_replicas(3, &[]);
    trio.kill(&[0, 1, 2]);
    trio.start(&[0, 1, 2]);
    // It copies the metadata but no records, so it cannot adopt the new epoch and become a voter.
    trio.starved = Some(0);
    wipe(&mut trio, 0);
    wipe(&mut trio, 1);
    trio.starved = None;
    trio.run(20_000);
    assert_eq!(trio.leader(), None, "the key is off");

    trio.kill(&[0, 1, 2]);
    trio.settings.push(ENABLED);
    trio.start(&[0, 1]);
    trio.run(20_000);
    assert_eq!((trio.serving(), trio.leader()), ([true, true, false], None));

    trio.start(&[2]);
    assert_eq!(trio.write(), 2);
    assert!((0..3).all(|n| trio.replica(n).is_some_and(|replica| replica.end().0 == 2)));
}
