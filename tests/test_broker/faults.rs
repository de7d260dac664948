//! Faults, seen from a client that knows exactly what it sends.

mod clusters;
mod connections;
mod errors;
mod holds;
mod sessions;
mod share;

use crate::process::DEADLINE;
use crate::wire::Wire;
use bytes::Bytes;
use serde_json::Value;
use sordini_broker::testing::TestBroker;
use sordini_broker::{Builder, parse_topic};
use sordini_client::producer::Transaction;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::message::produce::{
    PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData,
};
use sordini_wire::primitive::{Records, Uuid};
use std::io;
use std::time::{SystemTime, UNIX_EPOCH};

/// The topics of every broker here, with their partitions.
const LAYOUT: [(&str, &[i32]); 2] = [("orders", &[0, 1]), ("other", &[0])];
const NOT_LEADER: i16 = 6;

fn builder() -> Builder {
    Builder::ephemeral().topics(["orders:2", "other:1"].map(|text| parse_topic(text).unwrap()))
}

fn start() -> TestBroker {
    builder().start_in_memory(0).expect("it starts")
}

fn connect(broker: &TestBroker) -> Wire {
    Wire::connect(broker.address(), DEADLINE).expect("it listens")
}

fn inject(broker: &TestBroker, fault: Value) -> u64 {
    broker.faults().inject(serde_json::from_value(fault).expect("a fault")).expect("a valid one")
}

fn hits(broker: &TestBroker, fault: u64) -> u64 {
    broker.faults().fault(fault).expect("it exists").1
}

fn topic_id(wire: &mut Wire, name: &str) -> Uuid {
    let all = MetadataRequest { topics: None, ..Default::default() };
    let found: MetadataResponse = wire.ask(&all, 12).expect("a response");
    found.topics.iter().find(|t| t.name.as_deref() == Some(name)).expect("a topic").topic_id
}

fn batch(builder: BatchBuilder, value: &str) -> Option<Records> {
    let (mut builder, now) = (builder, SystemTime::now().duration_since(UNIX_EPOCH).unwrap());
    builder.push(now.as_millis() as i64, None, Some(value.as_bytes()), &[]);
    Some(builder.build().into())
}

/// A request that writes `value` to each of `partitions`.
fn write(partitions: &[(&str, i32)], value: &str) -> ProduceRequest {
    let topic_data = partitions.chunk_by(|a, b| a.0 == b.0).map(|of_topic| {
        let partition_data = of_topic.iter().map(|&(_, index)| PartitionProduceData {
            index,
            records: batch(BatchBuilder::new(Codec::None), value),
            ..Default::default()
        });
        let (name, partition_data) = (of_topic[0].0.into(), partition_data.collect());
        TopicProduceData { name, partition_data, ..Default::default() }
    });
    let topic_data = topic_data.collect();
    ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data, ..Default::default() }
}

/// Reads the response to a write to one partition, and returns its error code.
fn acknowledgement(wire: &mut Wire) -> io::Result<i16> {
    let response: ProduceResponse = wire.receive(9)?;
    Ok(response.responses[0].partition_responses[0].error_code)
}

/// Writes to partition 0 of `orders`.
fn produce(wire: &mut Wire, value: &str) -> io::Result<i16> {
    wire.send(&write(&[("orders", 0)], value), 9)?;
    acknowledgement(wire)
}

fn stored(wire: &mut Wire, topic: &str, partition: i32) -> Vec<Bytes> {
    wire.read_all(topic, partition).expect("records").into_iter().map(|(_, value)| value).collect()
}

fn log(broker: &TestBroker) -> String {
    serde_json::to_string(&broker.history().log(0)).unwrap()
}

/// Initializes the transactional ID `t`.
fn begin(broker: &TestBroker) -> Transaction {
    let mut begun = None;
    crate::process::until("a transaction coordinator", || {
        begun = Transaction::begin(&mut broker.connect().unwrap(), "t", DEADLINE).ok();
        begun.is_some()
    });
    begun.unwrap()
}

/// Waits until the coordinators of a key type answer.
fn find_coordinator(wire: &mut Wire, key_type: i8) {
    let request = FindCoordinatorRequest { key: "g".into(), key_type, ..Default::default() };
    crate::process::until("a coordinator", || {
        wire.ask::<_, FindCoordinatorResponse>(&request, 3).expect("a response").error_code == 0
    });
}

/// Asserts that the broker has closed a connection, as opposed to keeping silent.
fn assert_closed<T: std::fmt::Debug>(result: io::Result<T>) {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    let kind = result.expect_err("no response").kind();
    assert!(matches!(kind, UnexpectedEof | ConnectionReset | BrokenPipe), "{kind}");
}
