//! Transactional Produce requests whose partitions the coordinator refuses.

use super::broker::{Broker, PRODUCE, frame, produce};
use super::cold;
use sordini_core::seam::{CloseReason, Event};
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic,
};
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::message::produce::{ProduceRequest, ProduceResponse};

fn transactional(producer: &InitProducerIdResponse, topics: &[&'static str]) -> ProduceRequest {
    let mut request = produce("", b"", -1, 30_000);
    let template = request.topic_data.remove(0);
    request.transactional_id = Some("id".into());
    for name in topics {
        let batch = BatchBuilder::new(Codec::None).transactional();
        let mut batch = batch.producer(producer.producer_id, producer.producer_epoch, 0);
        batch.push(1_700_000_000_000, None, Some(b"value"), &[]);
        let mut topic = template.clone();
        topic.name = (*name).into();
        topic.partition_data[0].records = Some(batch.build().into());
        request.topic_data.push(topic);
    }
    request
}

/// A broker with the topics `a` and `b`, and a producer that has added no partition.
fn prepared() -> (Broker, InitProducerIdResponse) {
    let mut broker = Broker::new(cold());
    broker.create("a", &[]);
    broker.create("b", &[]);
    let find = FindCoordinatorRequest { key: "id".into(), key_type: 1, ..Default::default() };
    let _: FindCoordinatorResponse = broker.ask(&find, 3).unwrap();
    broker.rest();
    let init = InitProducerIdRequest {
        transactional_id: Some("id".into()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    };
    let producer: InitProducerIdResponse = broker.ask(&init, 4).unwrap();
    assert_eq!(producer.error_code, 0);
    (broker, producer)
}

/// One request used up the refusal for one partition. The other request then used up each refusal
/// while it waited for the other partition, and the turn never ended.
#[test]
fn requests_with_overlapping_partitions_are_refused_in_one_turn() {
    let (mut broker, producer) = prepared();
    for pair in [[&["a"][..], &["a", "b"]], [&["b"], &["a", "b"]], [&["a", "b"], &["b"]]] {
        let conns = [broker.connect(), broker.connect()];
        let bytes = pair.map(|topics| frame(&transactional(&producer, topics), PRODUCE));
        let both = conns.into_iter().zip(bytes).map(|(conn, bytes)| Event::Bytes { conn, bytes });
        broker.turn(both.collect());
        broker.rest();
        for (conn, topics) in conns.into_iter().zip(pair) {
            let response: ProduceResponse = broker.response(conn, PRODUCE).unwrap().unwrap();
            let codes = response.responses.iter().map(|t| t.partition_responses[0].error_code);
            let refused = vec![ErrorCode::INVALID_TXN_STATE.0; topics.len()];
            assert_eq!(codes.collect::<Vec<_>>(), refused, "{pair:?}");
        }
    }
}

#[test]
fn the_refusal_of_an_abandoned_request_does_not_fail_a_later_one() {
    let (mut broker, producer) = prepared();
    let (conn, request) = (broker.connect(), transactional(&producer, &["a"]));
    let closed = Event::Closed { conn, why: CloseReason::Peer };
    broker.turn(vec![Event::Bytes { conn, bytes: frame(&request, PRODUCE) }, closed]);
    broker.rest();
    let topic =
        AddPartitionsToTxnTopic { name: "a".into(), partitions: vec![0], ..Default::default() };
    let add = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: "id".into(),
        v3_and_below_producer_id: producer.producer_id,
        v3_and_below_producer_epoch: producer.producer_epoch,
        v3_and_below_topics: vec![topic],
        ..Default::default()
    };
    let _: AddPartitionsToTxnResponse = broker.ask(&add, 3).unwrap();
    let response: ProduceResponse = broker.ask(&request, PRODUCE).unwrap();
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}
