//! Replicas of a cluster that have lost records, and with them what those said of producers.

use crate::stories::trio::{Trio, encode};
use sordini_core::partition::Partition;
use sordini_core::peers::frame::{Frame, Lives};
use sordini_log::Offset;
use sordini_raft::consensus::{Append, Body, Message, Span};
use sordini_sim::load::wire;
use sordini_sim::platter::Platter;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use sordini_wire::primitive::Uuid;

const DEGRADED: &str = "no replica has the complete state";

fn replica(trio: &Trio, n: usize) -> &Partition {
    trio.replica(n).expect("it runs")
}

fn leader(trio: &Trio) -> usize {
    (0..3).find(|n| trio.replica(*n).is_some_and(|p| p.leads().is_some())).expect("a leader")
}

fn fetch(trio: &mut Trio, n: usize, offset: u64) {
    trio.request(n, encode(&wire::fetch("t", 0, offset as i64, 1000, 0), 12));
}

/// A leader with incomplete state, a follower that needs a snapshot, and a third node that is down.
fn incomplete_leader() -> (Trio, [usize; 3]) {
    let mut trio = Trio::founded();
    let damaged = leader(&trio);
    let (behind, down) = ((damaged + 1) % 3, (damaged + 2) % 3);
    trio.kill(&[behind]);
    trio.run(3000);
    let start = trio.write();
    let partitions = vec![DeleteRecordsPartition { offset: -1, ..Default::default() }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions, ..Default::default() }];
    let request = DeleteRecordsRequest { topics, timeout_ms: 1000, ..Default::default() };
    trio.request(damaged, encode(&request, 2));
    trio.write();
    // The election stores that the record is committed.
    trio.kill(&[down]);
    trio.run(3000);
    trio.start(&[down]);
    trio.kill(&[down]);
    assert!(trio.disks[damaged].rot(&format!("t-0/{start:020}.log"), 7, 0x10));
    fetch(&mut trio, damaged, start);
    trio.kill(&[damaged]);
    trio.start(&[damaged, behind]);
    let partition = replica(&trio, damaged);
    assert!(partition.lacks().is_some() && partition.replicated.replica.serves());
    (trio, [damaged, behind, down])
}

#[test]
fn a_leader_with_incomplete_state_gives_no_snapshot() {
    let (mut trio, [_, behind, down]) = incomplete_leader();
    assert_eq!(replica(&trio, behind).end(), Offset(1));
    trio.start(&[down]);
    assert_eq!(trio.write(), 4);
    assert!((0..3).all(|n| trio.node(n).expect("it runs").is_fully_replicated()));
    assert!(!trio.warnings.iter().any(|what| what.contains(DEGRADED)));
}

#[test]
fn it_gives_what_it_has_once_the_complete_replica_is_lost() {
    let (mut trio, [damaged, behind, down]) = incomplete_leader();
    trio.disks[down] = Platter::default();
    trio.start(&[down]);
    assert!(trio.warnings.iter().any(|what| what.contains(DEGRADED)));
    assert_eq!(replica(&trio, behind).start(), replica(&trio, damaged).start());
}

#[test]
fn a_batch_that_a_diverged_leader_splits_is_found_when_it_is_read() {
    let mut trio = Trio::founded();
    let to = leader(&trio);
    let (from, other) = ((to + 1) % 3, (to + 2) % 3);
    let mut batch = BatchBuilder::new(Codec::None);
    (0..3).for_each(|_| batch.push(1, None, Some(b"value"), &[]));
    let request = wire::produce("t".into(), Uuid::ZERO, 0, batch.build());
    let (log, previous) = (replica(&trio, to).log, replica(&trio, to).epoch().0);
    let life = |n| replica(&trio, n).replicated.replica.me().life;
    let lives = Lives { from: life(from), to: life(to) };
    // The batch is not committed, and only in its segment.
    trio.isolated = Some(to);
    trio.request(to, encode(&request, 9));
    assert_eq!(replica(&trio, to).end(), Offset(4));
    let epoch = previous + 100;
    let span = Span { epoch, from: 2, to: 2 };
    let append = Append { start: 2, previous, span, first: false, high_watermark: 2, floor: 0 };
    let message = Message { epoch, body: Body::Append(append) };
    trio.isolated = None;
    trio.inject(from, to, Frame::Log { log, lives, message, batches: Default::default() }.head(0));
    assert_eq!(replica(&trio, to).end(), Offset(2));
    // It is elected, and reads the batch for its follower.
    trio.kill(&[from, other]);
    trio.start(&[other]);
    assert!(trio.node(to).expect("it runs").storage().faulty(log).touches(Offset(1), Offset(2)));
}

#[test]
fn a_repair_without_room_seldom_makes_the_others_read() {
    let mut trio = Trio::founded();
    let damaged = leader(&trio);
    let (log, other) = (replica(&trio, damaged).log, (damaged + 1) % 3);
    let is_corrupt = |trio: &Trio| {
        trio.node(damaged).expect("it runs").storage().faulty(log).touches(Offset(0), Offset(1))
    };
    trio.is_full = true;
    assert!(trio.disks[damaged].rot("t-0/00000000000000000000.log", 7, 0x10));
    fetch(&mut trio, damaged, 0);
    trio.run(2000);
    let before = trio.disks[other].counts.ops;
    trio.run(10_000);
    let operations = trio.disks[other].counts.ops - before;
    assert!(is_corrupt(&trio) && operations <= 30, "{operations} operations in 100 ticks");
    trio.is_full = false;
    trio.run(2000);
    assert!(!is_corrupt(&trio));
}
