//! A request sees the effects of all earlier ones on its connection.

use super::*;
use crate::api::{TABLE, acl_tests};
use sordini_wire::message::list_offsets::*;

const MARKER_READERS: [&str; 9] = [
    "AddOffsetsToTxn",
    "AddPartitionsToTxn",
    "DescribeLogDirs",
    "DescribeProducers",
    "DescribeTransactions",
    "EndTxn",
    "InitProducerId",
    "ListTransactions",
    "Produce",
];

fn end_offset() -> ListOffsetsRequest {
    let partitions = vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: "t".into(), partitions, ..Default::default() }];
    ListOffsetsRequest { replica_id: -1, topics, ..Default::default() }
}

fn listed(rig: &mut Rig) -> i64 {
    let response: ListOffsetsResponse = rig.answer(CONN, 7).expect("a response");
    response.topics[0].partitions[0].offset
}

fn bytes(frames: &[&BytesMut]) -> Event {
    Event::Bytes { conn: CONN, bytes: frames.iter().flat_map(|frame| frame.iter()).collect() }
}

fn record(sequence: i32) -> ProduceRequest {
    produce("t", batch(Codec::None, sequence, b"value"))
}

fn rig(configs: &[(&str, &str)]) -> Rig {
    let mut rig = Rig::new();
    rig.create("t", configs);
    rig
}

/// The responses that a connection gets for these events, and the state that they leave.
fn outcome(mut rig: Rig, events: Vec<Event>) -> (Vec<Bytes>, impl PartialEq + std::fmt::Debug) {
    events.into_iter().for_each(|event| rig.turn(event));
    (rig.answers.iter().map(|(_, response)| response.clone()).collect(), acls::state(&rig))
}

#[test]
fn every_pair_of_apis_has_the_same_outcome_pipelined_and_one_by_one() {
    let mut start = acls::broker(&[]);
    start.told.clear();
    let cases = TABLE.iter().zip(acl_tests::CASES);
    let mut all: Vec<(&str, BytesMut)> =
        cases.filter_map(|(row, cases)| Some((row.name, cases().pop()?.frame))).collect();
    let next = produce(acls::TOPIC, batch(Codec::None, 1, b"value"));
    all.push(("Produce", frame(&next, PRODUCE)));
    let (mut pairs, mut differing, now) = (0, Vec::new(), start.now);
    for (first_name, first) in &all {
        // Only a request whose response waits can be overtaken.
        let (mut shard, mut out) = (start.shard.clone(), Outbox::default());
        shard.step(now, bytes(&[first]), &mut out);
        let is_answered = out.net.iter().any(|op| matches!(op, NetOp::Send { .. }));
        // As in Kafka, a topology's topics are created after the response.
        if is_answered || *first_name == "StreamsGroupHeartbeat" {
            continue;
        }
        for (second_name, second) in &all {
            let pipelined = outcome(start.clone(), vec![bytes(&[first, second])]);
            let one_by_one = outcome(start.clone(), vec![bytes(&[first]), bytes(&[second])]);
            // As in Kafka, a transaction's markers are written after the response.
            let sees_markers = ["EndTxn", "InitProducerId"].contains(first_name)
                && MARKER_READERS.contains(second_name);
            if pipelined != one_by_one && !sees_markers {
                differing.push(format!("{second_name} behind {first_name}"));
            }
            pairs += usize::from(pipelined.0.len() == 2);
        }
    }
    assert!(differing.is_empty(), "{differing:#?}");
    assert!(pairs > 1000, "only {pairs} pairs were answered");
}

#[test]
fn an_end_offset_behind_a_waiting_fetch_is_not_older_than_its_high_watermark() {
    let mut rig = rig(&[]);
    rig.turn(bytes(&[&frame(&fetch("t", 0), FETCH), &frame(&end_offset(), 7)]));
    assert!(rig.answers.is_empty() && rig.unread.is_empty(), "a close must still be noticed");
    rig.turn(opened(ConnId(2)));
    rig.turn(Event::Bytes { conn: ConnId(2), bytes: frame(&record(0), PRODUCE) });
    rig.answers.retain(|(conn, _)| *conn == CONN);
    rig.answers.pop_front().expect("the fetch's response");
    assert_eq!(listed(&mut rig), 1);
}

#[test]
fn a_read_waits_for_records_that_were_acknowledged_before_their_commit() {
    for (acks, flush) in [(0, "durable"), (-1, "relaxed"), (-1, "durable")] {
        let mut rig = rig(&[("flush", flush)]);
        let request = ProduceRequest { acks, ..record(0) };
        rig.turn(bytes(&[&frame(&request, PRODUCE), &frame(&end_offset(), 7)]));
        rig.answers.drain(..usize::from(acks != 0));
        assert_eq!(listed(&mut rig), 1, "acks={acks}, flush={flush}");
    }
}

#[test]
fn pipelined_batches_are_appended_before_the_first_is_synced() {
    let mut rig = rig(&[]);
    let [a, b, c] = [0, 1, 2].map(|sequence| frame(&record(sequence), PRODUCE));
    rig.shard.step(rig.now, bytes(&[&a, &b, &c]), &mut Outbox::default());
    let partition = rig.shard.node().partitions().values().find(|p| *p.name == *"t");
    assert_eq!(partition.map(|p| (p.high_watermark().0, p.end().0)), Some((0, 3)));
}

#[test]
fn reading_stops_when_a_batch_or_many_bytes_wait_behind_a_request() {
    let (batch, lookup) = (frame(&record(0), PRODUCE), frame(&end_offset(), 7));
    for behind in [vec![&batch], vec![&lookup; 2000]] {
        let mut rig = rig(&[]);
        rig.turn(bytes(&[&frame(&fetch("t", 0), FETCH)]));
        rig.turn(bytes(&behind));
        assert_eq!((rig.answers.len(), &rig.unread[..]), (0, &[CONN][..]));
        rig.wait(500);
        assert_eq!((rig.answers.len(), &rig.unread[..]), (1 + behind.len(), &[][..]));
    }
}

#[test]
fn requests_that_arrived_before_a_close_take_effect() {
    let mut rig = rig(&[]);
    rig.send(&fetch("t", 0), FETCH);
    for sequence in 0..200 {
        rig.send(&ProduceRequest { acks: 0, ..record(sequence) }, PRODUCE);
    }
    rig.turn(Event::Closed { conn: CONN, why: CloseReason::Peer });
    assert!(rig.answers.is_empty());
    rig.turn(opened(CONN));
    rig.send(&end_offset(), 7);
    assert_eq!(listed(&mut rig), 200);
}

#[test]
fn a_first_batch_that_is_too_large_is_not_overtaken_before_its_parts() {
    let mut rig = Rig::new();
    rig.create("t", &[("max.message.bytes", "1000")]);
    let mut large = BatchBuilder::new(Codec::None).producer(5, 0, 0);
    for _ in 0..2 {
        large.push(1_700_000_000_000, None, Some(&[0; 600]), &[]);
    }
    assert_eq!(rig.produce("t", large.build()), 10);
    let codes = [2, 0, 1, 2].map(|first| rig.produce("t", batch(Codec::None, first, &[0; 600])));
    assert_eq!(codes, [6, 0, 0, 0]);
}
