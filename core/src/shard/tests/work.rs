//! Batches whose records take long to look at: who waits for whom while workers have them, and what
//! may have changed when they come back.

use super::*;
use sordini_wire::message::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopic,
};
use sordini_wire::message::delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse};
use sordini_wire::message::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};
use sordini_wire::message::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};

const DELETE_TOPICS: i16 = 5;
const DELETE_RECORDS: i16 = 2;
const ALTER_CONFIGS: i16 = 1;
const LIST_OFFSETS: i16 = 7;
const LATEST: i64 = -1;
const UNKNOWN_SERVER_ERROR: i16 = -1;
const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const REQUEST_TIMED_OUT: i16 = 7;
const OUT_OF_ORDER_SEQUENCE_NUMBER: i16 = 45;
const KAFKA_STORAGE_ERROR: i16 = 56;
const OTHER: ConnId = ConnId(2);

/// Workers get every batch, and keep it until the story says that they are done.
fn slow() -> Rig {
    slow_within(Limits::default())
}

fn slow_within(limits: Limits) -> Rig {
    let mut rig = Rig::within(Limits { check_ns_max: 1, ..limits });
    rig.slow = true;
    rig.create("orders", &[]);
    rig.create("others", &[]);
    rig.turn(opened(OTHER));
    rig
}

impl Rig {
    fn send_over(&mut self, conn: ConnId, request: &ProduceRequest) {
        self.turn(Event::Bytes { conn, bytes: frame(request, PRODUCE) });
    }

    /// Sends a batch with this sequence number.
    fn send_batch(&mut self, conn: ConnId, topic: &str, sequence: i32) {
        self.send_over(conn, &produce(topic, batch(Codec::None, sequence, b"value")));
    }

    /// The job that was given to the workers as number `n` of those that are left is done.
    fn work(&mut self, n: usize) {
        let job = self.jobs.remove(n);
        self.turn(job.run());
    }

    /// Error and offset of the next answer.
    fn produced(&mut self, conn: ConnId) -> Option<(i16, i64)> {
        let answer: ProduceResponse = self.answer(conn, PRODUCE)?;
        let answer = &answer.responses[0].partition_responses[0];
        Some((answer.error_code, answer.base_offset))
    }

    fn end(&mut self, topic: &str) -> i64 {
        let partitions = vec![ListOffsetsPartition { timestamp: LATEST, ..Default::default() }];
        let topics =
            vec![ListOffsetsTopic { name: topic.into(), partitions, ..Default::default() }];
        let request = ListOffsetsRequest { topics, ..Default::default() };
        let answer: ListOffsetsResponse = self.ask(&request, LIST_OFFSETS);
        answer.topics[0].partitions[0].offset
    }

    /// Changes a setting, over a connection of its own.
    fn alter(&mut self, conn: ConnId, topic: &str, key: &str, value: &str) {
        let config =
            AlterableConfig { name: key.into(), value: Some(value.into()), ..Default::default() };
        let resource = AlterConfigsResource {
            resource_type: 2,
            resource_name: topic.into(),
            configs: vec![config],
            ..Default::default()
        };
        let request =
            IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
        self.turn(opened(conn));
        self.turn(Event::Bytes { conn, bytes: frame(&request, ALTER_CONFIGS) });
        let answer: IncrementalAlterConfigsResponse =
            self.answer(conn, ALTER_CONFIGS).expect("an answer");
        assert_eq!(answer.responses[0].error_code, 0);
    }
}

#[test]
fn later_batches_wait_behind_the_one_with_the_worker_and_those_of_other_partitions_do_not() {
    let mut rig = slow();
    for sequence in 0..3 {
        rig.send_batch(CONN, "orders", sequence);
    }
    rig.send_batch(OTHER, "others", 0);
    assert_eq!((rig.jobs.len(), rig.produced(CONN), rig.produced(OTHER)), (4, None, None));
    [3, 2, 1].into_iter().for_each(|n| rig.work(n));
    assert_eq!((rig.produced(CONN), rig.produced(OTHER)), (None, Some((0, 0))));
    rig.work(0);
    (0..3).for_each(|offset| assert_eq!(rig.produced(CONN), Some((0, offset))));
    assert!(rig.jobs.is_empty());
    assert_eq!(rig.end("orders"), 3);
}

#[test]
fn answers_of_a_connection_keep_the_order_of_its_requests() {
    let mut rig = slow();
    rig.send_batch(CONN, "orders", 0);
    rig.send_batch(CONN, "others", 0);
    rig.work(1);
    assert_eq!(rig.produced(CONN), None);
    rig.work(0);
    let topics: Vec<ProduceResponse> = std::iter::from_fn(|| rig.answer(CONN, PRODUCE)).collect();
    let topics: Vec<&str> = topics.iter().map(|answer| &*answer.responses[0].name).collect();
    assert_eq!(topics, ["orders", "others"]);
}

#[test]
fn a_request_for_two_partitions_is_answered_when_both_batches_are_there() {
    let mut rig = slow();
    let mut request = produce("orders", batch(Codec::None, 0, b"value"));
    request.topic_data.extend(produce("others", batch(Codec::None, 0, b"value")).topic_data);
    rig.send_over(CONN, &request);
    rig.work(1);
    assert!(rig.answers.is_empty());
    rig.work(0);
    let answer: ProduceResponse = rig.answer(CONN, PRODUCE).expect("all is known");
    let names: Vec<&str> = answer.responses.iter().map(|topic| &*topic.name).collect();
    assert_eq!(names, ["orders", "others"]);
}

#[test]
fn a_batch_that_times_out_at_a_worker_does_not_fail_a_committed_one() {
    let mut rig = slow();
    let mut request = produce("orders", batch(Codec::None, 0, b"value"));
    request.topic_data.extend(produce("others", batch(Codec::None, 0, b"value")).topic_data);
    rig.send_over(CONN, &request);
    rig.work(1);
    rig.wait(1000);
    let answer: ProduceResponse = rig.answer(CONN, PRODUCE).expect("it has timed out");
    let codes = answer.responses.iter().map(|topic| topic.partition_responses[0].error_code);
    assert_eq!(Vec::from_iter(codes), [REQUEST_TIMED_OUT, 0]);
}

#[test]
fn a_batch_that_comes_again_while_a_worker_has_it_is_a_duplicate() {
    let mut rig = slow();
    rig.send_batch(CONN, "orders", 0);
    rig.send_batch(OTHER, "orders", 0);
    rig.send_batch(OTHER, "orders", 2);
    (0..2).for_each(|_| rig.work(0));
    assert_eq!((rig.produced(CONN), rig.produced(OTHER)), (Some((0, 0)), Some((0, 0))));
    rig.work(0);
    assert_eq!(rig.produced(OTHER), Some((OUT_OF_ORDER_SEQUENCE_NUMBER, -1)));
}

#[test]
fn what_is_refused_by_a_worker_leaves_the_way_to_those_behind_it() {
    let mut rig = slow();
    let mut rubbish = batch(Codec::Lz4, 0, &[b'x'; 100]).to_vec();
    rubbish[67..].fill(0xa5);
    let crc = sordini_wire::batch::BatchView::parse(&rubbish).expect("a batch").compute_crc();
    rubbish[17..21].copy_from_slice(&crc.to_be_bytes());
    rig.send_over(CONN, &produce("orders", rubbish.into()));
    rig.send_batch(CONN, "orders", 0);
    rig.work(0);
    assert_eq!(rig.produced(CONN), Some((UNKNOWN_SERVER_ERROR, -1)));
    rig.work(0);
    assert_eq!(rig.produced(CONN), Some((0, 0)));
}

#[test]
fn settings_that_changed_meanwhile_count() {
    let mut rig = slow();
    rig.send_batch(CONN, "orders", 0);
    rig.send_batch(OTHER, "others", 0);
    rig.alter(ConnId(3), "orders", "compression.type", "zstd");
    rig.alter(ConnId(4), "others", "max.message.bytes", "60");
    rig.work(0);
    assert_eq!((rig.produced(CONN), rig.jobs.len()), (None, 2), "it is looked at once more");
    assert!(matches!(&rig.jobs[1], Job::Check { check, .. } if check.codec.is_some()));
    rig.work(1);
    assert_eq!(rig.produced(CONN), Some((0, 0)));
    rig.work(0);
    assert_eq!(rig.produced(OTHER), Some((MESSAGE_TOO_LARGE, -1)));
}

#[test]
fn a_queued_batch_that_is_too_large_is_not_overtaken() {
    let of = |producer, first, sizes: &[usize]| {
        let mut batch = BatchBuilder::new(Codec::None).producer(producer, 0, first);
        sizes.iter().for_each(|n| batch.push(1_700_000_000_000, None, Some(&vec![0; *n]), &[]));
        produce("small", batch.build())
    };
    let batches = [of(5, 0, &[600, 600]), of(5, 2, &[1]), of(5, 3, &[1200]), of(5, 4, &[1])];
    // So many of them arrive before another producer's batch makes the others queue.
    for early in 0..3 {
        let mut rig = slow();
        rig.create("small", &[("max.message.bytes", "1000")]);
        batches[..early].iter().for_each(|batch| rig.send_over(CONN, batch));
        rig.send_over(OTHER, &of(6, 0, &[1]));
        batches[early..].iter().for_each(|batch| rig.send_over(CONN, batch));
        while !rig.jobs.is_empty() {
            rig.work(0);
        }
        let codes = [(); 4].map(|()| rig.produced(CONN).expect("a response").0);
        assert_eq!((codes, rig.end("small")), ([MESSAGE_TOO_LARGE, 6, 6, 6], 1), "{early}");
    }
}

#[test]
fn a_batch_that_outgrows_its_topic_when_recompressed_is_not_overtaken() {
    let mut rig = slow();
    rig.create("plain", &[("max.message.bytes", "1000"), ("compression.type", "uncompressed")]);
    let mut first = BatchBuilder::new(Codec::Gzip).producer(5, 0, 0);
    (0..2).for_each(|_| first.push(1_700_000_000_000, None, Some(&[0; 600]), &[]));
    rig.send_over(CONN, &produce("plain", first.build()));
    rig.send_batch(CONN, "plain", 2);
    while !rig.jobs.is_empty() {
        rig.work(0);
    }
    rig.send_batch(CONN, "plain", 3);
    let codes = [(); 3].map(|()| rig.produced(CONN).expect("a response").0);
    assert_eq!((codes, rig.end("plain")), ([MESSAGE_TOO_LARGE, 6, 6], 0));
}

#[test]
fn a_topic_that_is_deleted_meanwhile_is_unknown() {
    let mut rig = slow();
    let mut request = produce("orders", batch(Codec::None, 0, b"value"));
    request.topic_data.extend(produce("others", batch(Codec::None, 0, b"value")).topic_data);
    rig.send_over(OTHER, &request);
    rig.send_batch(OTHER, "orders", 1);
    let request = DeleteTopicsRequest {
        topic_names: vec!["orders".into()],
        timeout_ms: 1000,
        ..Default::default()
    };
    let _: DeleteTopicsResponse = rig.ask(&request, DELETE_TOPICS);
    assert_eq!(rig.produced(OTHER), None, "the other partition is still to come");
    (0..3).for_each(|_| rig.work(0));
    let answer: ProduceResponse = rig.answer(OTHER, PRODUCE).expect("all is known");
    let codes = answer.responses.iter().map(|topic| topic.partition_responses[0].error_code);
    assert_eq!(codes.collect::<Vec<_>>(), [UNKNOWN_TOPIC_OR_PARTITION, 0]);
    assert_eq!(rig.produced(OTHER), Some((UNKNOWN_TOPIC_OR_PARTITION, -1)));
    assert_eq!((rig.shard.snapshot().queued, rig.shard.snapshot().queued_bytes), (0, 0));
}

#[test]
fn records_are_deleted_up_to_what_is_in_the_log_and_not_what_waits() {
    let mut rig = slow();
    rig.send_batch(OTHER, "orders", 0);
    rig.work(0);
    rig.send_batch(OTHER, "orders", 1);
    let partitions = vec![DeleteRecordsPartition { offset: -1, ..Default::default() }];
    let topics =
        vec![DeleteRecordsTopic { name: "orders".into(), partitions, ..Default::default() }];
    let request = DeleteRecordsRequest { topics, timeout_ms: 1000, ..Default::default() };
    let answer: DeleteRecordsResponse = rig.ask(&request, DELETE_RECORDS);
    assert_eq!(answer.topics[0].partitions[0].low_watermark, 1);
    rig.work(0);
    assert_eq!((rig.produced(OTHER), rig.produced(OTHER)), (Some((0, 0)), Some((0, 1))));
    assert_eq!(rig.end("orders"), 2);
}

#[test]
fn a_disk_that_is_full_meanwhile_takes_nothing() {
    let mut rig = slow();
    rig.send_batch(CONN, "orders", 0);
    rig.send_batch(CONN, "orders", 1);
    rig.now.disk_free = 0;
    rig.wait(100);
    for _ in 0..2 {
        rig.work(0);
        assert_eq!(rig.produced(CONN), Some((KAFKA_STORAGE_ERROR, -1)));
    }
}

#[test]
fn who_has_waited_long_enough_is_told_so_and_the_batch_is_appended_all_the_same() {
    let mut rig = slow();
    rig.send_batch(CONN, "orders", 0);
    rig.send_batch(OTHER, "orders", 1);
    rig.turn(Event::Closed { conn: OTHER, why: CloseReason::Peer });
    rig.wait(1000);
    assert_eq!(rig.produced(CONN), Some((REQUEST_TIMED_OUT, -1)));
    rig.work(0);
    rig.work(0);
    assert!(rig.answers.is_empty());
    assert_eq!(rig.end("orders"), 2);
    rig.send_batch(CONN, "orders", 0);
    assert_eq!(rig.produced(CONN), Some((0, 0)), "it comes again");
}

#[test]
fn who_wants_no_answer_learns_by_the_end_of_the_connection_that_a_batch_was_refused() {
    let mut rig = slow();
    let silent = |sequence| {
        let request = produce("orders", batch(Codec::None, sequence, b"value"));
        ProduceRequest { acks: 0, ..request }
    };
    rig.send_over(CONN, &silent(0));
    rig.send_over(OTHER, &silent(5));
    rig.wait(5000);
    rig.work(0);
    assert!(rig.closed.is_empty());
    rig.work(0);
    assert!(rig.answers.is_empty());
    assert_eq!(rig.closed, [OTHER]);
    assert_eq!(rig.end("orders"), 1);
}

#[test]
fn an_orderly_end_waits_for_the_workers() {
    let mut rig = slow();
    rig.send_batch(OTHER, "orders", 0);
    rig.send_batch(OTHER, "orders", 1);
    rig.turn(Event::Closed { conn: OTHER, why: CloseReason::Peer });
    rig.turn(Event::Sent { conn: CONN, bytes: 1 << 20 });
    rig.turn(Event::Shutdown);
    assert!(rig.closed.is_empty());
    rig.work(0);
    assert!(rig.closed.is_empty());
    rig.work(0);
    assert_eq!(rig.closed, [CONN], "all that was under way is done");
}

#[test]
fn workers_with_too_much_to_do_stall_who_would_add_to_it_and_nobody_else() {
    let mut rig = slow_within(Limits { check_bytes_max: 1, ..Limits::default() });
    rig.create("believed", &[("batch.check", "header")]);
    rig.send_batch(CONN, "orders", 0);
    rig.send_batch(OTHER, "others", 0);
    assert_eq!((rig.jobs.len(), rig.shard.snapshot().stalled), (1, 1));
    let third = ConnId(3);
    rig.turn(opened(third));
    rig.send_batch(third, "believed", 0);
    assert_eq!(rig.produced(third), Some((0, 0)));
    rig.work(0);
    assert_eq!((rig.produced(CONN), rig.shard.snapshot().stalled), (Some((0, 0)), 0));
    rig.work(0);
    assert_eq!(rig.produced(OTHER), Some((0, 0)));
}

#[test]
fn a_connection_is_not_read_while_other_large_requests_wait() {
    let mut rig =
        slow_within(Limits { check_bytes_max: 1, intake_bytes_max: 1, ..Limits::default() });
    let third = ConnId(3);
    rig.turn(opened(third));
    rig.send_batch(CONN, "orders", 0);
    let begin = |rig: &mut Rig, conn, sequence| {
        let mut rest = frame(&produce("others", batch(Codec::None, sequence, b"value")), PRODUCE);
        rig.turn(Event::Bytes { conn, bytes: rest.split_to(20) });
        Event::Bytes { conn, bytes: rest }
    };
    let rests = [begin(&mut rig, OTHER, 0), begin(&mut rig, third, 1)];
    assert_eq!(rig.unread, [third]);
    let [first, second] = rests;
    rig.turn(first);
    assert_eq!(rig.unread, [third, OTHER]);
    rig.work(0);
    assert_eq!(rig.unread, []);
    rig.turn(second);
    rig.work(0);
    rig.work(0);
    assert_eq!([OTHER, third].map(|conn| rig.produced(conn)), [Some((0, 0)), Some((0, 1))]);
}

#[test]
fn reads_are_rationed_while_first_reads_add_up() {
    let mut rig = Rig::within(Limits { intake_bytes_max: 1 << 20, ..Limits::default() });
    let mut head = frame(&produce("orders", batch(Codec::None, 0, &vec![0; 200_000])), PRODUCE);
    head.truncate(60_000);
    let (conns, mut out) = ((2..50).map(ConnId), Outbox::default());
    let begin = |conn| [opened(conn), Event::Bytes { conn, bytes: head.clone() }];
    let ends = conns.clone().map(|conn| Event::Closed { conn, why: CloseReason::Peer });
    for event in conns.flat_map(begin).chain(ends) {
        rig.shard.step(rig.now, event, &mut out);
        rig.shard.invariants();
    }
    out.net.retain(|op| matches!(op, NetOp::Ration(_)));
    assert!(matches!(out.net[..], [NetOp::Ration(true), NetOp::Ration(false)]));
}

#[test]
fn only_long_work_goes_to_the_workers() {
    let mut rig = Rig::new();
    rig.slow = true;
    rig.create("as-it-comes", &[]);
    rig.create("small", &[("compression.type", "zstd"), ("compression.zstd.level", "22")]);
    let text = b"a value like many others, ".repeat(40_000);
    let mut sequence = 0;
    let mut goes = |rig: &mut Rig, topic: &str, codec, bytes| {
        rig.send_over(CONN, &produce(topic, batch(codec, sequence, &text[..bytes])));
        sequence += 1;
        let goes = !rig.jobs.is_empty();
        while !rig.jobs.is_empty() {
            rig.work(0);
        }
        assert_eq!(rig.produced(CONN).map(|(error, _)| error), Some(0));
        goes
    };
    assert!(!goes(&mut rig, "as-it-comes", Codec::None, 1_000_000), "nothing is opened");
    assert!(!goes(&mut rig, "as-it-comes", Codec::Lz4, 10_000), "it is small");
    // A few bytes that say nothing of how many they will be.
    assert!(goes(&mut rig, "as-it-comes", Codec::Zstd, 1_000_000));
    assert!(goes(&mut rig, "small", Codec::None, 100_000), "slow to compress");
}

#[test]
fn a_duplicate_that_a_worker_refuses_ahead_of_its_turn_is_still_a_duplicate() {
    let mut rig = slow();
    rig.send_batch(CONN, "orders", 0);
    rig.work(0);
    rig.alter(ConnId(3), "orders", "cleanup.policy", "compact");
    rig.send_batch(CONN, "orders", 1);
    rig.send_batch(OTHER, "orders", 0);
    rig.work(1);
    rig.work(0);
    assert_eq!((rig.produced(OTHER), rig.shard.snapshot().queued_bytes), (Some((0, 0)), 0));
}

#[test]
fn under_load_only_trivial_validations_stay_on_the_event_loop() {
    let mut rig = Rig::new();
    let topics = ["a", "b", "c", "d"];
    topics.iter().for_each(|topic| rig.create(topic, &[]));
    let noise: Vec<u8> =
        (0..5000_u32).flat_map(|n| n.wrapping_mul(0x9e37_79b9).to_be_bytes()).collect();
    let (mut out, values) = (Outbox::default(), [&noise[..], &noise, b"short", &noise]);
    let mut jobs = Vec::new();
    for (topic, value) in topics.into_iter().zip(values) {
        let bytes = frame(&produce(topic, batch(Codec::Lz4, 0, value)), PRODUCE);
        rig.shard.step(rig.now, Event::Bytes { conn: CONN, bytes }, &mut out);
        jobs.push(out.jobs.len());
    }
    assert_eq!(jobs, [0, 1, 1, 2]);
}
