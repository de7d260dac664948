//! Single requests to partition 0 of `orders`, so that a test decides exactly what a client does.

use crate::wire::Wire;
use serde_json::{Value, json};
use sordini_broker::Builder;
use sordini_broker::testing::{Finding, NewRecord, TestBroker};
use sordini_client::producer::Transaction;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::end_txn::*;
use sordini_wire::message::fetch::*;
use sordini_wire::message::offset_commit::*;
use sordini_wire::message::offset_fetch::*;
use sordini_wire::message::produce::*;
use sordini_wire::message::txn_offset_commit::*;
use sordini_wire::primitive::{Bytes, Str};
use std::io;
use std::time::Duration;

pub const PATIENCE: Duration = Duration::from_secs(30);
const ORDERS: Str = Str::of("orders");

/// A broker whose topic has so many records, and whose group coordinators are loaded.
pub fn broker(records: usize) -> TestBroker {
    let broker = Builder::ephemeral().topic("orders").topic("invoices").start_in_memory(0).unwrap();
    let records: Vec<_> = (0..records).map(|n| NewRecord::new(n.to_string())).collect();
    broker.produce("orders", &records).unwrap();
    for group in ["g", "other"] {
        broker.lag(group, &["orders"], Duration::ZERO).unwrap();
    }
    broker
}

pub fn inject(broker: &TestBroker, api: &str, when: &str, effect: Value) {
    let fault = json!({ "match": { "api": api }, "when": when, "do": effect });
    broker.faults().inject(serde_json::from_value(fault).unwrap()).unwrap();
}

pub fn act(broker: &TestBroker, action: Value) {
    broker.perform(&serde_json::from_value(action).unwrap()).unwrap();
}

pub fn connect(broker: &TestBroker) -> Wire {
    Wire::connect(broker.address(), PATIENCE).unwrap()
}

/// The reason and the offsets of each finding.
pub fn found(findings: &[Finding]) -> Value {
    findings.iter().map(|finding| json!([finding.reason, finding.offsets])).collect()
}

/// A batch whose timestamp is `age` ms before an instant that all batches share.
pub fn batch(age: i64, values: &[&str]) -> BatchBuilder {
    static NOW: std::sync::LazyLock<i64> = std::sync::LazyLock::new(sordini_client::time::now_ms);
    let mut batch = BatchBuilder::new(Codec::Lz4);
    values.iter().for_each(|value| batch.push(*NOW - age, None, Some(value.as_bytes()), &[]));
    batch
}

fn produce_as(broker: &TestBroker, transactional_id: Option<Str>, batch: Bytes) -> io::Result<i16> {
    produce_to(broker, ORDERS, transactional_id, batch)
}

pub fn produce_to(
    broker: &TestBroker,
    name: Str,
    transactional_id: Option<Str>,
    batch: Bytes,
) -> io::Result<i16> {
    let records = Some(batch.into());
    let partition_data = vec![PartitionProduceData { records, ..Default::default() }];
    let topic_data = vec![TopicProduceData { name, partition_data, ..Default::default() }];
    let request = ProduceRequest {
        transactional_id,
        acks: -1,
        timeout_ms: 30_000,
        topic_data,
        ..Default::default()
    };
    let response: ProduceResponse = connect(broker).ask(&request, 12)?;
    Ok(response.responses[0].partition_responses[0].error_code)
}

pub fn produce(broker: &TestBroker, batch: BatchBuilder) -> io::Result<i16> {
    produce_as(broker, None, batch.build())
}

pub fn begin(broker: &TestBroker, id: &str) -> Transaction {
    let begin = |cluster: &mut _| Transaction::begin(cluster, id, Duration::from_secs(600));
    broker.connect().unwrap().with_retries(PATIENCE, begin).unwrap()
}

pub fn produce_in(broker: &TestBroker, transaction: &Transaction, values: &[&str]) {
    let batch = batch(0, values).producer(transaction.producer_id, transaction.producer_epoch, 0);
    let id = Some(transaction.id.clone());
    assert_eq!(produce_as(broker, id, batch.transactional().build()).unwrap(), 0);
}

pub fn commit_in(broker: &TestBroker, transaction: &Transaction, committed_offset: i64) {
    commit_for(broker, transaction, ("g", "orders"), committed_offset);
}

pub fn commit_for(
    broker: &TestBroker,
    transaction: &Transaction,
    (group, topic): (&str, &str),
    committed_offset: i64,
) {
    let partitions =
        vec![TxnOffsetCommitRequestPartition { committed_offset, ..Default::default() }];
    let request = TxnOffsetCommitRequest {
        transactional_id: transaction.id.clone(),
        group_id: group.into(),
        producer_id: transaction.producer_id,
        producer_epoch: transaction.producer_epoch,
        topics: vec![TxnOffsetCommitRequestTopic {
            name: topic.into(),
            partitions,
            ..Default::default()
        }],
        ..Default::default()
    };
    let response: TxnOffsetCommitResponse = connect(broker).ask(&request, 5).unwrap();
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
}

pub fn end(broker: &TestBroker, transaction: &Transaction, committed: bool) {
    end_with_version(broker, transaction, committed, 5);
}

/// Before version 5, the producer keeps its epoch for the next transaction.
pub fn end_with_version(
    broker: &TestBroker,
    transaction: &Transaction,
    committed: bool,
    version: i16,
) {
    let request = EndTxnRequest {
        transactional_id: transaction.id.clone(),
        producer_id: transaction.producer_id,
        producer_epoch: transaction.producer_epoch,
        committed,
        ..Default::default()
    };
    assert_eq!(connect(broker).ask::<_, EndTxnResponse>(&request, version).unwrap().error_code, 0);
}

/// Looks up the group's offset as a new member does, and returns its connection for fetching.
pub fn member(broker: &TestBroker, group: &str) -> Wire {
    let partition_indexes = vec![0];
    let topic = OffsetFetchRequestTopic { name: ORDERS, partition_indexes, ..Default::default() };
    let topics = Some(vec![topic]);
    let request = OffsetFetchRequest { group_id: group.into(), topics, ..Default::default() };
    assert_eq!(connect(broker).ask::<_, OffsetFetchResponse>(&request, 7).unwrap().error_code, 0);
    connect(broker)
}

pub fn fetch_request(fetch_offset: i64) -> FetchRequest {
    let partition_max_bytes = 1 << 20;
    let partitions =
        vec![FetchPartition { fetch_offset, partition_max_bytes, ..Default::default() }];
    let topics = vec![FetchTopic { topic: ORDERS, partitions, ..Default::default() }];
    FetchRequest { max_wait_ms: 30_000, min_bytes: 1, topics, ..Default::default() }
}

/// Fetches with `read_uncommitted`; there must be records.
pub fn fetch(wire: &mut Wire, offset: i64) -> io::Result<()> {
    let response: FetchResponse = wire.ask(&fetch_request(offset), 12)?;
    assert!(response.responses[0].partitions[0].records.as_ref().is_some_and(|r| !r.is_empty()));
    Ok(())
}

pub fn commit(broker: &TestBroker, group: &str, committed_offset: i64) -> i16 {
    let partitions = vec![OffsetCommitRequestPartition { committed_offset, ..Default::default() }];
    let topics = vec![OffsetCommitRequestTopic { name: ORDERS, partitions, ..Default::default() }];
    let request = OffsetCommitRequest { group_id: group.into(), topics, ..Default::default() };
    let response: OffsetCommitResponse = connect(broker).ask(&request, 8).unwrap();
    response.topics[0].partitions[0].error_code
}
