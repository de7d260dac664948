//! A node that can only redirect a request does so at once, whatever its own requests wait for.

use super::broker::produce;
use super::trio::{Trio, encode};
use sordini_core::api::fetch::backup;
use sordini_log::Room;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopic,
};
use sordini_wire::message::end_txn::{EndTxnRequest, EndTxnResponse};
use sordini_wire::message::fetch::FetchResponse;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::message::produce::ProduceResponse;
use sordini_wire::message::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

const NOT_LEADER: i16 = ErrorCode::NOT_LEADER_OR_FOLLOWER.0;

/// The response to a request that must not wait.
fn at_once<M: Message, R: Message>(trio: &mut Trio, n: usize, request: &M, version: i16) -> R {
    let conn = trio.send(n, encode(request, version));
    trio.run(100);
    assert!(trio.has_responded(conn), "{} waits", M::NAME);
    trio.response(conn, version)
}

/// A cluster, the leader of `t` with a full journal, and a topic that another node leads.
fn with_full_journal() -> (Trio, usize, &'static str) {
    let mut trio = Trio::founded();
    let names = ["u", "v", "w"];
    names.iter().for_each(|name| trio.create(0, name, 3));
    let full = trio.leader().expect("a leader");
    let other = names.into_iter().find(|name| trio.leader_of(name) != Some(full));
    trio.stuck[full] = true;
    for _ in 0..600 {
        trio.send(full, encode(&produce("t", &[0; 4000], -1, 30_000), 12));
    }
    trio.run(500);
    assert_eq!(trio.node(full).expect("it runs").room(), Room::Full);
    (trio, full, other.expect("leaders are spread"))
}

/// A cluster, and a node that is neither a transaction coordinator nor the controller.
fn with_bystander() -> (Trio, usize) {
    let mut trio = Trio::founded();
    let find = FindCoordinatorRequest { key: "id".into(), key_type: 1, ..Default::default() };
    trio.request(0, encode(&find, 3));
    trio.run(3000);
    let found: FindCoordinatorResponse = trio.ask(0, &find, 3);
    assert_eq!(found.error_code, 0);
    (trio, if found.node_id == 1 { 2 } else { 1 })
}

#[test]
fn a_full_journal_delays_deletions_and_markers_only_at_their_leader() {
    let (mut trio, full, other) = with_full_journal();
    let deletion = |name: &'static str| {
        let partitions = vec![DeleteRecordsPartition::default()];
        let topic = DeleteRecordsTopic { name: name.into(), partitions, ..Default::default() };
        DeleteRecordsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() }
    };
    let own = trio.send(full, encode(&deletion("t"), 2));
    let response: DeleteRecordsResponse = at_once(&mut trio, full, &deletion(other), 2);
    assert_eq!(response.topics[0].partitions[0].error_code, NOT_LEADER);

    let (name, partition_indexes) = (other.into(), vec![0]);
    let topics = vec![WritableTxnMarkerTopic { name, partition_indexes, ..Default::default() }];
    let markers = vec![WritableTxnMarker { topics, ..Default::default() }];
    let request = WriteTxnMarkersRequest { markers, ..Default::default() };
    let response: WriteTxnMarkersResponse = at_once(&mut trio, full, &request, 1);
    assert_eq!(response.markers[0].topics[0].partitions[0].error_code, NOT_LEADER);
    assert!(!trio.has_responded(own));
}

#[test]
fn a_produce_that_times_out_on_a_full_journal_still_names_the_other_leaders() {
    let (mut trio, full, other) = with_full_journal();
    let mut request = produce("t", b"value", -1, 300);
    request.topic_data.extend(produce(other, b"value", -1, 300).topic_data);
    let conn = trio.send(full, encode(&request, 12));
    trio.run(200);
    assert!(!trio.has_responded(conn), "its own partition may still get room");
    let response: ProduceResponse = trio.response(conn, 12);
    let [own, moved] = [0, 1].map(|at| &response.responses[at].partition_responses[0]);
    assert_eq!((own.error_code, moved.error_code), (ErrorCode::REQUEST_TIMED_OUT.0, NOT_LEADER));
    assert_eq!(Some(moved.current_leader.leader_id as usize), trio.leader_of(other));
}

#[test]
fn a_pause_of_commits_does_not_delay_the_redirect_to_their_coordinator() {
    let (mut trio, n) = with_bystander();
    let cluster = trio.node(n).and_then(|node| node.metadata().cluster_id()).expect("founded");
    let pause = backup::request(cluster, backup::PAUSE, backup::PAUSE_MS_MAX);
    let paused: FetchResponse = at_once(&mut trio, n, &pause, 13);
    assert_eq!(paused.error_code, 0);
    let transactional_id = "id".into();
    let commit = EndTxnRequest { transactional_id, committed: true, ..Default::default() };
    let response: EndTxnResponse = at_once(&mut trio, n, &commit, 3);
    assert_eq!(response.error_code, ErrorCode::NOT_COORDINATOR.0);
}

#[test]
fn a_producer_is_redirected_without_waiting_for_the_controllers_ids() {
    let (mut trio, n) = with_bystander();
    trio.isolated = Some(n);
    let request = InitProducerIdRequest {
        transactional_id: Some("id".into()),
        transaction_timeout_ms: 10_000,
        ..Default::default()
    };
    let response: InitProducerIdResponse = at_once(&mut trio, n, &request, 1);
    assert_eq!(response.error_code, ErrorCode::NOT_COORDINATOR.0);
}
