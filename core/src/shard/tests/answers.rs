//! Answers in which Kafka is the measure: what clients rely on, though no document promises it.

use super::*;
use crate::partition::Saved;
use crate::partition::hard_state::Kept;
use crate::partition::replica::Replicated;
use sordini_raft::NodeId;
use sordini_wire::batch::BatchView;
use sordini_wire::message::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopic,
};
use sordini_wire::message::fetch::{FetchResponse, PartitionData};
use sordini_wire::message::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};

const DELETE_RECORDS: i16 = 2;
const LIST_OFFSETS: i16 = 7;
const EARLIEST: i64 = -2;
const LATEST_BY_TIME: i64 = -3;
const UNKNOWN_SERVER_ERROR: i16 = -1;
const INVALID_TIMESTAMP: i16 = 32;
const INVALID_RECORD: i16 = 87;
const FENCED_LEADER_EPOCH: i16 = 74;
/// As long as retention waits between two looks.
const LOOK_MS: u64 = 300_000;

/// A record of this time, without a producer.
fn dated(timestamp: i64) -> Bytes {
    let mut builder = BatchBuilder::new(Codec::None);
    builder.push(timestamp, None, Some(b"value"), &[]);
    builder.build()
}

impl Rig {
    /// Offset and timestamp of what is found by time.
    fn offset(&mut self, topic: &str, timestamp: i64) -> (i64, i64) {
        let partition = ListOffsetsPartition { timestamp, ..Default::default() };
        let topic = ListOffsetsTopic {
            name: topic.into(),
            partitions: vec![partition],
            ..Default::default()
        };
        let request = ListOffsetsRequest { topics: vec![topic], ..Default::default() };
        let answer: ListOffsetsResponse = self.ask(&request, LIST_OFFSETS);
        let found = &answer.topics[0].partitions[0];
        assert_eq!(found.error_code, 0);
        (found.offset, found.timestamp)
    }

    fn start(&mut self, topic: &str) -> i64 {
        self.offset(topic, EARLIEST).0
    }
}

#[test]
fn records_go_when_they_are_due_by_their_own_time() {
    let mut rig = Rig::new();
    let (now, limit) = (rig.now.wall.0, LOOK_MS as i64);
    let ahead = i64::MAX.to_string();
    let age = limit.to_string();
    let settings = [("retention.ms", &*age), ("message.timestamp.after.max.ms", &*ahead)];
    for (topic, timestamp) in [("today", now), ("tomorrow", now + 4 * limit), ("undated", -1)] {
        rig.create(topic, &settings);
        assert_eq!(rig.produce(topic, dated(timestamp)), 0);
    }
    let starts = |rig: &mut Rig| ["today", "tomorrow", "undated"].map(|topic| rig.start(topic));
    rig.wait(LOOK_MS);
    assert_eq!(starts(&mut rig), [0, 0, 0]);
    rig.wait(LOOK_MS);
    assert_eq!(starts(&mut rig), [1, 0, 1]);
    for _ in 0..4 {
        rig.wait(LOOK_MS);
    }
    assert_eq!(starts(&mut rig), [1, 1, 1]);
}

#[test]
fn only_a_topic_that_is_compacted_refuses_that_records_are_deleted() {
    let mut rig = Rig::new();
    for (policy, error) in [("", 0), ("delete", 0), ("compact,delete", 0), ("compact", 44)] {
        let topic = format!("t{}", policy.replace(',', "-"));
        rig.create(&topic, &[("cleanup.policy", policy)]);
        let mut keyed = BatchBuilder::new(Codec::None);
        keyed.push(1_700_000_000_000, Some(b"key"), Some(b"value"), &[]);
        assert_eq!(rig.produce(&topic, keyed.build()), 0);
        let partitions = vec![DeleteRecordsPartition { offset: 1, ..Default::default() }];
        let topics = vec![DeleteRecordsTopic {
            name: topic.as_str().into(),
            partitions,
            ..Default::default()
        }];
        let request = DeleteRecordsRequest { topics, timeout_ms: 1000, ..Default::default() };
        let answer: DeleteRecordsResponse = rig.ask(&request, DELETE_RECORDS);
        let answer = &answer.topics[0].partitions[0];
        let low = if error == 0 { 1 } else { -1 };
        assert_eq!((answer.error_code, answer.low_watermark), (error, low), "{policy:?}");
    }
}

#[test]
fn a_fetch_that_wants_more_than_one_answer_can_hold_does_not_wait_for_it() {
    let mut rig = Rig::new();
    rig.create("orders", &[]);
    for sequence in 0..4 {
        rig.produce("orders", batch(Codec::None, sequence, &[b'x'; 700]));
    }
    let mut ask = |bytes_min, bytes_max, partition_max| {
        let mut request =
            FetchRequest { min_bytes: bytes_min, max_bytes: bytes_max, ..fetch("orders", 0) };
        request.topics[0].partitions[0].partition_max_bytes = partition_max;
        rig.send(&request, FETCH);
        let answered = rig.answers.pop_front().is_some();
        if !answered {
            rig.wait(500);
            assert!(rig.answers.pop_front().is_some());
        }
        answered
    };
    // Whole batches fill 2000 bytes up to 1536 of them.
    assert!(ask(i32::MAX, 2000, 1 << 20), "more than the request allows");
    assert!(ask(1900, 2000, 1 << 20), "as much as there is room for");
    assert!(ask(1 << 20, 1 << 20, 2000), "more than the partition may give");
    assert!(!ask(1 << 20, 1 << 20, 1 << 20), "it may come yet");
}

#[test]
fn who_knows_an_old_leader_is_told_the_new_one() {
    let mut rig = Rig::new();
    rig.create("orders", &[]);
    let node = &mut rig.shard.node;
    let topic = node.metadata().topic("orders").expect("created");
    let (id, log) = (topic.id, topic.partitions[0].log);
    let (me, port) = (node.config().node_id.0, i32::from(node.config().endpoints[0].port));
    let (partitions, storage) = node.replicas.parts_for_test();
    let replicated = &mut partitions.get_mut(&log).expect("created").replicated;
    let kept = Kept { hard: replicated.replica.hard().clone(), ..Kept::default() };
    let mut saved = Saved { kept, ..Saved::default() };
    *replicated = Replicated::recover(NodeId(me), log, &mut saved, storage);
    let mut request = fetch("", 0);
    request.topics[0].topic_id = id.into();
    request.topics[0].partitions[0].current_leader_epoch = 0;
    let mut ask = |version| -> (PartitionData, Vec<i32>) {
        let mut answer: FetchResponse = rig.ask(&request, version);
        let ports = answer.node_endpoints.iter().map(|node| node.port).collect();
        (answer.responses.remove(0).partitions.remove(0), ports)
    };
    let (data, ports) = ask(16);
    assert_eq!(data.error_code, FENCED_LEADER_EPOCH);
    assert_eq!((data.current_leader.leader_id, data.current_leader.leader_epoch), (me, 1));
    assert_eq!(ports, [port]);
    let (data, ports) = ask(15);
    assert_eq!((data.error_code, data.current_leader.leader_id), (FENCED_LEADER_EPOCH, -1));
    assert!(ports.is_empty());
}

/// Records of these times, in this codec, with a header that a client wrote as it liked.
fn headed(codec: Codec, times: &[i64], header: impl FnOnce(&mut [u8])) -> Bytes {
    let mut builder = BatchBuilder::new(codec);
    times.iter().for_each(|time| builder.push(*time, None, Some(b"value"), &[]));
    let mut bytes = builder.build().to_vec();
    header(&mut bytes);
    let crc = BatchView::parse(&bytes).expect("a batch").compute_crc();
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    bytes.into()
}

/// With this largest timestamp in the header.
fn said(codec: Codec, times: &[i64], max_timestamp: i64) -> Bytes {
    headed(codec, times, |bytes| bytes[35..43].copy_from_slice(&max_timestamp.to_be_bytes()))
}

#[test]
fn records_are_found_by_their_time_whatever_the_header_says() {
    let mut rig = Rig::new();
    let now = rig.now.wall.0;
    for codec in [Codec::None, Codec::Lz4] {
        let topic = codec.name();
        rig.create(topic, &[]);
        // As older versions of Sarama write it; the last record's, as kafkajs does; made up.
        for (n, max_timestamp) in [-1, now - 50, now + 1_000_000_000].into_iter().enumerate() {
            let at = now - 1000 + 100 * n as i64;
            let times = [at, at + 60, at + 50];
            assert_eq!(rig.produce(topic, said(codec, &times, max_timestamp)), 0);
        }
        assert_eq!(rig.offset(topic, 0), (0, now - 1000), "{topic}");
        assert_eq!(rig.offset(topic, now - 945), (1, now - 940), "{topic}");
        assert_eq!(rig.offset(topic, now - 890), (4, now - 840), "{topic}");
        assert_eq!(rig.offset(topic, LATEST_BY_TIME), (7, now - 740), "{topic}");
        assert_eq!(rig.offset(topic, now), (-1, -1), "{topic}");
    }
}

#[test]
fn a_batch_that_no_consumer_could_read_is_refused() {
    let mut rig = Rig::new();
    let now = rig.now.wall.0;
    let count = |count: u8| move |bytes: &mut [u8]| (bytes[60], bytes[26]) = (count, count - 1);
    let times = [now, now];
    rig.create("checked", &[]);
    rig.create("believed", &[("batch.check", "header")]);
    for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        let rubbish = |bytes: &mut [u8]| bytes[67..].fill(0xa5);
        let bad = [
            (headed(codec, &times, count(5)), INVALID_RECORD),
            (headed(codec, &times, count(1)), INVALID_RECORD),
            (headed(codec, &times, rubbish), UNKNOWN_SERVER_ERROR),
        ];
        for (batch, error) in bad {
            assert_eq!(rig.produce("checked", batch.clone()), error, "{codec}");
            assert_eq!(rig.produce("believed", batch), 0, "{codec}");
        }
        assert_eq!(rig.produce("checked", headed(codec, &times, |_| ())), 0);
    }
    let tomorrow = said(Codec::None, &[now, now + 86_400_000], now);
    assert_eq!(rig.produce("checked", tomorrow), INVALID_TIMESTAMP);
}
