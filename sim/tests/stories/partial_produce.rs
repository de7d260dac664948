//! Each partition of a Produce has its own outcome.

use super::broker::{PRODUCE, produce};
use super::trio::{Trio, encode};
use sordini_core::seam::ConnId;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest,
};
use sordini_wire::message::produce::ProduceResponse;

const NOT_LEADER: i16 = ErrorCode::NOT_LEADER_OR_FOLLOWER.0;

/// Node 0 leads `a`, which it shares with node 1, and `b`, which it shares with node 2.
fn cluster() -> Trio {
    let mut trio = Trio::default();
    trio.start(&[0, 1, 2]);
    let topic = |(name, follower): (&str, i32)| CreatableTopic {
        name: name.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: vec![CreatableReplicaAssignment {
            broker_ids: vec![0, follower],
            ..Default::default()
        }],
        ..Default::default()
    };
    let topics = [("a", 1), ("b", 2)].map(topic).into();
    trio.request(0, encode(&CreateTopicsRequest { topics, ..Default::default() }, 5));
    assert_eq!([trio.leader_of("a"), trio.leader_of("b")], [Some(0); 2]);
    trio
}

fn produce_to_both(trio: &mut Trio, timeout_ms: i32) -> ConnId {
    let mut request = produce("a", b"value", -1, timeout_ms);
    request.topic_data.extend(produce("b", b"value", -1, timeout_ms).topic_data);
    trio.send(0, encode(&request, PRODUCE))
}

fn errors(trio: &mut Trio, conn: ConnId) -> [i16; 2] {
    let response: ProduceResponse = trio.response(conn, PRODUCE);
    [0, 1].map(|at| response.responses[at].partition_responses[0].error_code)
}

#[test]
fn a_lost_leadership_fails_only_its_partition() {
    for (lost, expected) in [(1, [NOT_LEADER, 0]), (2, [0, NOT_LEADER])] {
        let mut trio = cluster();
        trio.isolated = Some(lost);
        let conn = produce_to_both(&mut trio, 30_000);
        assert_eq!(errors(&mut trio, conn), expected);
    }
}

#[test]
fn a_timeout_fails_only_the_partitions_that_are_late() {
    let mut trio = cluster();
    trio.stuck[2] = true;
    let conn = produce_to_both(&mut trio, 300);
    assert_eq!(errors(&mut trio, conn), [0, ErrorCode::REQUEST_TIMED_OUT.0]);
}

#[test]
fn the_other_partitions_still_wait_for_their_commit() {
    let mut trio = cluster();
    (trio.isolated, trio.stuck[2]) = (Some(1), true);
    let conn = produce_to_both(&mut trio, 30_000);
    trio.run(3000);
    assert_eq!([trio.leader_of("a"), trio.leader_of("b")], [None, Some(0)]);
    assert!(!trio.has_responded(conn));
    trio.stuck[2] = false;
    assert_eq!(errors(&mut trio, conn), [NOT_LEADER, 0]);
}
