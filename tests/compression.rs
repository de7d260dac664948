//! A broker that compresses anew what producers send: that takes seconds, and nobody else's.

use crate::broker::Broker;
use crate::wire::Wire;
use bytes::Bytes;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::message::produce::{
    PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData,
};
use sordini_wire::primitive::Records;
use std::thread;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(20);
const PRODUCE: i16 = 9;
const METADATA: i16 = 9;

/// Text of which no two lines are the same.
fn text(bytes: usize) -> Vec<u8> {
    let mut text = Vec::new();
    let mut n: u64 = 1;
    while text.len() < bytes {
        n = n.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        text.extend(format!("customer {} ordered {}\n", n >> 50, n >> 32 & 0xffff).bytes());
    }
    text.truncate(bytes);
    text
}

fn request(value: &[u8]) -> ProduceRequest {
    let mut batch = BatchBuilder::new(Codec::None);
    batch.push(1_700_000_000_000, None, Some(value), &[]);
    let records = Some(Records::from(batch.build()));
    let partition_data = vec![PartitionProduceData { records, ..Default::default() }];
    let topic = TopicProduceData { name: "orders".into(), partition_data, ..Default::default() };
    ProduceRequest { acks: -1, timeout_ms: 20_000, topic_data: vec![topic], ..Default::default() }
}

#[test]
fn others_are_served_while_a_batch_is_compressed_and_those_behind_it_keep_their_order() {
    let dir = tempfile::tempdir().expect("a directory");
    let settings = ["--set", "compression.type=zstd", "--set", "compression.zstd.level=22"];
    let broker = Broker::start(dir.path(), &settings);
    let mut producer = Wire::connect(broker.addr, PATIENCE).expect("a connection");
    let mut other = Wire::connect(broker.addr, PATIENCE).expect("a connection");
    producer.create("orders").expect("a topic");
    let values = [text(900_000), b"short".to_vec(), text(100_000), b"last".to_vec()];
    let served = thread::scope(|threads| {
        let producing = threads.spawn(|| {
            values.iter().for_each(|v| producer.send(&request(v), PRODUCE).expect("it is taken"));
            for offset in 0..values.len() {
                let answer: ProduceResponse = producer.receive(PRODUCE).expect("an answer");
                let answer = &answer.responses[0].partition_responses[0];
                assert_eq!((answer.error_code, answer.base_offset), (0, offset as i64));
            }
        });
        let mut served = 0;
        // More requests would only starve the worker, which has a lower priority.
        while served <= 20 && !producing.is_finished() {
            let request = MetadataRequest::default();
            let _: MetadataResponse = other.ask(&request, METADATA).expect("an answer");
            served += 1;
        }
        served
    });
    // A broker that did nothing else meanwhile would have answered two or three.
    assert!(served > 20, "{served} answers came");
    let stored = other.read_all("orders", 0).expect("all records");
    let expected = (0..).zip(values.map(Bytes::from)).collect::<Vec<_>>();
    assert!(stored == expected, "other records than were sent");
    broker.stop();
}
