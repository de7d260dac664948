//! A node is reported as healthy only if it has synced since the request arrived.

use super::trio::{Trio, encode};
use bytes::Bytes;
use sordini_core::api::describe_quorum::HEALTH_TAG;
use sordini_core::base::Condition;
use sordini_core::seam::ConnId;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_quorum::{
    DescribeQuorumPartition, DescribeQuorumRequest, DescribeQuorumResponse, DescribeQuorumTopic,
};

const METADATA: &str = "__cluster_metadata";
const HEALTHY: u8 = Condition::Healthy as u8;

fn ask(trio: &mut Trio, n: usize) -> ConnId {
    let (topic_name, partitions) = (METADATA.into(), vec![DescribeQuorumPartition::default()]);
    let topics = vec![DescribeQuorumTopic { topic_name, partitions, ..Default::default() }];
    let mut request = DescribeQuorumRequest { topics, ..Default::default() };
    request.unknown_tags.insert(HEALTH_TAG, Bytes::new());
    trio.send(n, encode(&request, 2))
}

/// The condition of each node.
fn conditions(trio: &mut Trio, conn: ConnId) -> [u8; 3] {
    let response: DescribeQuorumResponse = trio.response(conn, 2);
    let voters = &response.topics[0].partitions[0].current_voters;
    [0, 1, 2].map(|n| {
        let voter = voters.iter().find(|voter| voter.replica_id == n).expect("a voter");
        voter.unknown_tags.as_slice()[0].data[0]
    })
}

/// A cluster, its controller, and another node.
fn cluster() -> (Trio, usize, usize) {
    let trio = Trio::founded();
    let controller = trio.leader_of(METADATA).expect("a controller");
    (trio, controller, (controller + 1) % 3)
}

#[test]
fn a_disk_that_hangs_just_after_a_probe_fails_the_next_request() {
    let (mut trio, controller, other) = cluster();
    let first = ask(&mut trio, controller);
    assert_eq!(conditions(&mut trio, first), [HEALTHY; 3]);
    trio.stuck[other] = true;
    let second = ask(&mut trio, controller);
    assert_eq!(conditions(&mut trio, second)[other], Condition::Stalled as u8);
}

#[test]
fn an_abandoned_probe_reports_no_stall() {
    let (mut trio, controller, other) = cluster();
    // The node that would repeat the request is killed after the round has begun.
    ask(&mut trio, other);
    trio.run(50);
    trio.kill(&[other]);
    trio.run(6200);
    let conn = ask(&mut trio, controller);
    let response: DescribeQuorumResponse = trio.response(conn, 2);
    let voters = response.topics[0].partitions[0].current_voters.iter();
    let tags = voters.flat_map(|voter| voter.unknown_tags.as_slice());
    assert_eq!(Vec::from_iter(tags.map(|tag| tag.data[0])), [HEALTHY; 2]);
}

#[test]
fn a_request_that_outlasts_its_wait_gets_an_error() {
    let mut trio = Trio::default();
    trio.boot(0, false);
    trio.run(1000);
    trio.stuck[0] = true;
    let conn = ask(&mut trio, 0);
    trio.run(100);
    trio.frozen = Some(0);
    trio.run(61_000);
    trio.frozen = None;
    let response: DescribeQuorumResponse = trio.response(conn, 2);
    assert_eq!(response.error_code, ErrorCode::REQUEST_TIMED_OUT.0);
}

#[test]
fn a_flood_of_requests_shares_its_syncs() {
    let (mut trio, controller, other) = cluster();
    let (before, mut conns) = (trio.disks[other].counts.ops, Vec::new());
    for _ in 0..20 {
        conns.extend([controller, other].repeat(5).into_iter().map(|n| ask(&mut trio, n)));
        trio.run(50);
    }
    trio.run(500);
    assert!(conns.iter().all(|conn| trio.has_responded(*conn)));
    conns.into_iter().for_each(|conn| assert_eq!(conditions(&mut trio, conn), [HEALTHY; 3]));
    let operations = trio.disks[other].counts.ops - before;
    assert!(operations <= 40, "{operations} operations for 200 requests");
}
