//! Share groups through their APIs: sessions, locks, durability, dead letters and caps.

use super::*;
use sordini_wire::batch::{Batch, split};
use sordini_wire::message::alter_share_group_offsets::*;
use sordini_wire::message::create_partitions::*;
use sordini_wire::message::describe_share_group_offsets::*;
use sordini_wire::message::fetch::FetchResponse;
use sordini_wire::message::find_coordinator::*;
use sordini_wire::message::incremental_alter_configs::*;
use sordini_wire::message::share_acknowledge::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use sordini_wire::message::share_fetch::{
    self, AcknowledgementBatch, ShareFetchRequest, ShareFetchResponse,
};
use sordini_wire::message::share_group_heartbeat::*;

const TOPIC: &str = "jobs";
const GROUP: &str = "workers";
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const INVALID_REQUEST: i16 = 42;
const INVALID_RECORD_STATE: i16 = 121;

/// A broker whose group coordinator is loaded.
pub(super) fn coordinating(settings: &[(&str, &str)]) -> Rig {
    let given = settings.iter().chain(&[("offsets.topic.num.partitions", "1")]);
    let given = given.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let config = BrokerConfig::new(given).expect("valid keys");
    let mut rig = Rig::of(Shard::new(config, Limits::default(), StorageConfig::default(), [7; 32]));
    let request = FindCoordinatorRequest { key: GROUP.into(), ..Default::default() };
    assert_eq!(rig.ask::<_, FindCoordinatorResponse>(&request, 3).error_code, 0);
    rig
}

/// Sets keys of a resource, and returns the error code.
pub(super) fn configure(rig: &mut Rig, (kind, name): (i8, &str), set: &[(&str, &str)]) -> i16 {
    let config = |(name, value): &(&str, &str)| AlterableConfig {
        name: (*name).into(),
        value: Some((*value).into()),
        ..Default::default()
    };
    let resource = AlterConfigsResource {
        resource_type: kind,
        resource_name: name.into(),
        configs: set.iter().map(config).collect(),
        ..Default::default()
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    rig.ask::<_, IncrementalAlterConfigsResponse>(&request, 1).responses[0].error_code
}

pub(super) fn reset_request(
    group: &str,
    topic: &str,
    start_offset: i64,
) -> AlterShareGroupOffsetsRequest {
    let partition = AlterShareGroupOffsetsRequestPartition { start_offset, ..Default::default() };
    let (topic_name, partitions) = (topic.into(), vec![partition]);
    let topic = AlterShareGroupOffsetsRequestTopic { topic_name, partitions, ..Default::default() };
    AlterShareGroupOffsetsRequest {
        group_id: group.into(),
        topics: vec![topic],
        ..Default::default()
    }
}

/// A topic with one batch of ten records, and a group with a member that begins at the first.
fn queue(broker: &[(&str, &str)], group: &[(&str, &str)]) -> Rig {
    let mut rig = coordinating(broker);
    rig.create(TOPIC, &[]);
    let mut batch = BatchBuilder::new(Codec::Lz4);
    (0..10).for_each(|n| batch.push(rig.now.wall.0, Some(b"key"), Some(&[n]), &[(b"own", None)]));
    assert_eq!(rig.produce(TOPIC, batch.build()), 0);
    let set = [group, &[("share.auto.offset.reset", "earliest")]].concat();
    assert_eq!(configure(&mut rig, (32, GROUP), &set), 0);
    assert_eq!(heartbeat(&mut rig, 0).assignment.expect("at once").topic_partitions.len(), 1);
    rig
}

fn heartbeat(rig: &mut Rig, member_epoch: i32) -> ShareGroupHeartbeatResponse {
    heartbeat_of(rig, "a", member_epoch)
}

fn heartbeat_of(rig: &mut Rig, member: &str, member_epoch: i32) -> ShareGroupHeartbeatResponse {
    let request = ShareGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: member.into(),
        member_epoch,
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        ..Default::default()
    };
    rig.ask(&request, 1)
}

fn grow(rig: &mut Rig, count: i32) {
    let (name, assignments) = (TOPIC.into(), None);
    let topics = vec![CreatePartitionsTopic { name, count, assignments, ..Default::default() }];
    let request = CreatePartitionsRequest { topics, ..Default::default() };
    assert_eq!(rig.ask::<_, CreatePartitionsResponse>(&request, 3).results[0].error_code, 0);
}

/// Appends a batch of so many records with this value.
fn write(rig: &mut Rig, (partition, codec): (i32, Codec), count: usize, value: &[u8]) {
    let mut batch = BatchBuilder::new(codec);
    (0..count).for_each(|_| batch.push(rig.now.wall.0, None, Some(value), &[]));
    let mut request = produce(TOPIC, batch.build());
    request.topic_data[0].partition_data[0].index = partition;
    let response: ProduceResponse = rig.ask(&request, PRODUCE);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

/// The start offset and the lag.
fn position(rig: &mut Rig) -> (i64, i64) {
    positions(rig)[0]
}

/// The same for each partition.
fn positions(rig: &mut Rig) -> Vec<(i64, i64)> {
    let group = DescribeShareGroupOffsetsRequestGroup {
        group_id: GROUP.into(),
        topics: None,
        ..Default::default()
    };
    let request = DescribeShareGroupOffsetsRequest { groups: vec![group], ..Default::default() };
    let response: DescribeShareGroupOffsetsResponse = rig.ask(&request, 1);
    response.groups[0].topics[0].partitions.iter().map(|p| (p.start_offset, p.lag)).collect()
}

/// A member with a connection of its own.
struct Member {
    conn: ConnId,
    epoch: i32,
    partition: i32,
}

impl Member {
    fn new(rig: &mut Rig, number: u64) -> Member {
        rig.turn(opened(ConnId(number)));
        Member { conn: ConnId(number), epoch: 0, partition: 0 }
    }

    fn request(&mut self, rig: &Rig, acks: &[(i64, i64, &[i8])]) -> ShareFetchRequest {
        let batch = |&(first_offset, last_offset, types): &(_, _, &[i8])| AcknowledgementBatch {
            first_offset,
            last_offset,
            acknowledge_types: types.to_vec(),
            ..Default::default()
        };
        let acknowledgement_batches = acks.iter().map(batch).collect();
        let partition = share_fetch::FetchPartition {
            partition_index: self.partition,
            acknowledgement_batches,
            ..Default::default()
        };
        let topic_id = rig.shard.node().metadata().topic(TOPIC).expect("created").id.into();
        let topic =
            share_fetch::FetchTopic { topic_id, partitions: vec![partition], ..Default::default() };
        self.epoch += 1;
        ShareFetchRequest {
            group_id: Some(GROUP.into()),
            member_id: Some(self.conn.0.to_string().into()),
            share_session_epoch: self.epoch - 1,
            max_wait_ms: 10,
            share_acquire_mode: 1,
            topics: vec![topic],
            ..Default::default()
        }
    }

    fn exchange<Q: Message, A: Message>(&self, rig: &mut Rig, request: &Q) -> A {
        rig.turn(Event::Bytes { conn: self.conn, bytes: frame(request, 2) });
        (0..10).for_each(|_| rig.wait(1));
        rig.answer(self.conn, 2).expect("a response")
    }

    /// The acquired ranges, each with its delivery count.
    fn fetch(&mut self, rig: &mut Rig, max_records: i32) -> Vec<(i64, i64, i16)> {
        let request = ShareFetchRequest { max_records, ..self.request(rig, &[]) };
        let response: ShareFetchResponse = self.exchange(rig, &request);
        assert_eq!(response.error_code, 0);
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let acquired = partitions.inspect(|p| assert_eq!(p.error_code, 0));
        let acquired = acquired.flat_map(|partition| &partition.acquired_records);
        acquired
            .map(|range| (range.first_offset, range.last_offset, range.delivery_count))
            .collect()
    }

    fn ack(&mut self, rig: &mut Rig, acks: &[(i64, i64, &[i8])]) -> i16 {
        let ShareFetchRequest { group_id, member_id, share_session_epoch, topics, .. } =
            self.request(rig, acks);
        let request = ShareAcknowledgeRequest {
            group_id,
            member_id,
            share_session_epoch,
            topics,
            ..Default::default()
        };
        let response: ShareAcknowledgeResponse = self.exchange(rig, &request);
        response.responses[0].partitions[0].error_code
    }

    fn disconnect(self, rig: &mut Rig) {
        rig.turn(Event::Closed { conn: self.conn, why: CloseReason::Shutdown });
    }
}

#[test]
fn a_bad_acknowledgement_changes_nothing() {
    let rig = &mut queue(&[], &[]);
    let (mut first, mut second) = (Member::new(rig, 2), Member::new(rig, 3));
    assert_eq!((first.fetch(rig, 4), second.fetch(rig, 4)), (vec![(0, 3, 1)], vec![(4, 7, 1)]));
    let malformed: [&[(i64, i64, &[i8])]; 7] = [
        &[(1, 0, &[ACCEPT])],
        &[(-1, 0, &[ACCEPT])],
        &[(0, 1, &[ACCEPT]), (1, 2, &[ACCEPT])],
        &[(0, 2, &[ACCEPT, ACCEPT])],
        &[(0, 0, &[])],
        &[(0, 0, &[4])],
        &[(0, 0, &[-1])],
    ];
    for acks in malformed {
        assert_eq!(first.ack(rig, acks), INVALID_REQUEST, "{acks:?}");
    }
    for last in [4, 8, i64::MAX] {
        assert_eq!(first.ack(rig, &[(0, last, &[ACCEPT])]), INVALID_RECORD_STATE);
    }
    assert_eq!(position(rig), (0, 10));
    assert_eq!(first.ack(rig, &[(0, 3, &[ACCEPT, RELEASE, REJECT, ACCEPT])]), 0);
    assert_eq!(position(rig), (1, 7));
    assert_eq!(first.ack(rig, &[(0, 0, &[ACCEPT])]), INVALID_RECORD_STATE);
}

#[test]
fn locks_end_with_their_time_or_their_connection() {
    let rig = &mut queue(&[], &[]);
    let (mut slow, mut gone) = (Member::new(rig, 2), Member::new(rig, 3));
    assert_eq!((slow.fetch(rig, 5), gone.fetch(rig, 5)), (vec![(0, 4, 1)], vec![(5, 9, 1)]));
    gone.disconnect(rig);
    let mut next = Member::new(rig, 4);
    assert_eq!(next.fetch(rig, 10), [(5, 9, 2)]);
    assert_eq!(next.ack(rig, &[(5, 9, &[ACCEPT])]), 0);
    rig.wait(30_000);
    assert_eq!(next.fetch(rig, 10), [(0, 4, 2)]);
    assert_eq!(slow.ack(rig, &[(0, 4, &[ACCEPT])]), INVALID_RECORD_STATE);
    [slow, next].into_iter().for_each(|member| member.disconnect(rig));
    assert_eq!(rig.shard.snapshot().share_memory, 0);
}

#[test]
fn the_last_attempt_comes_alone_and_then_goes_to_the_dead_letter_queue() {
    let group = [
        ("share.delivery.count.limit", "3"),
        ("errors.deadletterqueue.topic.name", "dlq.jobs"),
        ("errors.deadletterqueue.copy.record.enable", "true"),
    ];
    let rig = &mut queue(&[], &group);
    let mut member = Member::new(rig, 2);
    for count in [1, 2] {
        assert_eq!(member.fetch(rig, 2), [(0, 1, count)]);
        assert_eq!(member.ack(rig, &[(0, 1, &[RELEASE])]), 0);
    }
    for (offset, verdict) in [(0, RELEASE), (1, REJECT)] {
        assert_eq!(member.fetch(rig, 10), [(offset, offset, 3)]);
        assert_eq!(member.ack(rig, &[(offset, offset, &[verdict])]), 0);
    }
    member.disconnect(rig);
    assert_eq!(position(rig), (0, 10), "nothing is archived without its letter");
    assert!(rig.warnings.iter().any(|warning| warning.contains("does not exist")));
    rig.create("dlq.jobs", &[("errors.deadletterqueue.group.enable", "true")]);
    (0..4).for_each(|_| rig.wait(500));
    assert_eq!(position(rig), (2, 8));
    let response: FetchResponse = rig.ask(&fetch("dlq.jobs", 0), FETCH);
    let records = response.responses[0].partitions[0].records.as_ref().expect("records");
    let batches = split(records.contiguous().expect("in memory")).expect("batches");
    let letters = batches.iter().flat_map(|batch: &Batch| batch.records(1 << 20).expect("valid"));
    let letters = letters.flatten().map(|letter| {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let values = letter.headers().map(|h| h.value.map_or(text(&h.key), |value| text(&value)));
        format!("{:?} {}", letter.value.as_deref(), values.collect::<Vec<_>>().join("|"))
    });
    let expected = [
        "Some([0]) own|jobs|0|0|workers|3|the delivery count limit was reached",
        "Some([1]) own|jobs|0|1|workers|3|rejected by a consumer",
    ];
    assert_eq!(letters.collect::<Vec<_>>(), expected);
}

#[test]
fn blocked_dead_letters_end_with_their_position() {
    let rig = &mut queue(&[], &[("errors.deadletterqueue.topic.name", "dlq.missing")]);
    let mut member = Member::new(rig, 2);
    assert_eq!(member.fetch(rig, 1), [(0, 0, 1)]);
    assert_eq!(member.ack(rig, &[(0, 0, &[REJECT])]), 0);
    member.disconnect(rig);
    assert_eq!(heartbeat(rig, -1).error_code, 0);
    assert!(rig.shard.snapshot().share_memory > 0);
    let reset: AlterShareGroupOffsetsResponse = rig.ask(&reset_request(GROUP, TOPIC, 10), 0);
    assert_eq!(reset.error_code, 0);
    (0..12).for_each(|_| rig.wait(500));
    assert_eq!(rig.shard.snapshot().share_memory, 0);
}

#[test]
fn a_reset_reaches_a_leader_that_an_old_session_keeps_loaded() {
    let rig = &mut queue(&[], &[]);
    let mut ghost = Member::new(rig, 2);
    assert_eq!(ghost.fetch(rig, 10), [(0, 9, 1)]);
    assert_eq!(ghost.ack(rig, &[(0, 9, &[ACCEPT])]), 0);
    let reset = |rig: &mut Rig, offset| {
        rig.ask::<_, AlterShareGroupOffsetsResponse>(&reset_request(GROUP, TOPIC, offset), 0)
            .error_code
    };
    assert_eq!(reset(rig, 7), 68, "the group has a member");
    assert_eq!(heartbeat(rig, -1).error_code, 0);
    assert_eq!(reset(rig, 7), 0);
    assert_eq!(Member::new(rig, 3).fetch(rig, 10), [(7, 9, 1)]);
    assert_eq!(reset(rig, 2), 0);
    rig.wait(5000);
    assert_eq!(ghost.fetch(rig, 2), [(2, 3, 1)]);
}

#[test]
fn sessions_and_records_in_flight_are_capped() {
    let rig = &mut queue(&[("group.share.max.share.sessions", "1")], &[]);
    let (mut first, mut second) = (Member::new(rig, 2), Member::new(rig, 3));
    assert_eq!(first.fetch(rig, 1), [(0, 0, 1)]);
    let request = second.request(rig, &[]);
    assert_eq!(second.exchange::<_, ShareFetchResponse>(rig, &request).error_code, 133);

    let rig = &mut queue(&[("max.share.state.bytes", "2400")], &[]);
    let mut member = Member::new(rig, 2);
    assert_eq!(member.fetch(rig, 5), [(0, 4, 1)]);
    assert_eq!(member.fetch(rig, 5), []);
    assert_eq!(member.ack(rig, &[(0, 4, &[ACCEPT])]), 0);
    assert_eq!(member.fetch(rig, 5), [(5, 9, 1)]);
}

#[test]
fn idle_groups_ask_for_no_turn() {
    let rig = &mut queue(&[], &[]);
    assert_eq!(heartbeat(rig, -1).error_code, 0);
    for group in 0..1000 {
        let request = reset_request(&group.to_string(), TOPIC, 0);
        assert_eq!(rig.ask::<_, AlterShareGroupOffsetsResponse>(&request, 0).error_code, 0);
    }
    let node = rig.shard.node();
    assert_eq!((node.deliveries.deadline(), node.deliveries.memory()), (None, 0));
    assert!(node.coordinators.deadline() > Some(rig.now.mono.after_ms(60_000)));
}

#[test]
fn only_a_partition_that_is_added_to_a_known_topic_starts_at_its_first_record() {
    let rig = &mut coordinating(&[]);
    rig.create(TOPIC, &[]);
    grow(rig, 3);
    assert_eq!(heartbeat(rig, 0).error_code, 0);
    assert_eq!(Member::new(rig, 2).fetch(rig, 10), []);
    // The group is empty while the topic grows, and has never fetched partitions 1 and 2.
    assert_eq!(heartbeat(rig, -1).error_code, 0);
    grow(rig, 5);
    (1..5).for_each(|partition| write(rig, (partition, Codec::None), 2, b"job"));
    assert_eq!(positions(rig).last(), Some(&(0, 2)), "its lag is shown before its first fetch");
    assert_eq!(heartbeat(rig, 0).error_code, 0);
    let firsts = [4, 3, 2, 1].map(|partition| {
        Member { partition, ..Member::new(rig, 10 + partition as u64) }.fetch(rig, 10)
    });
    assert_eq!(firsts, [vec![(0, 1, 1)], vec![(0, 1, 1)], vec![], vec![]]);
}

#[test]
fn a_member_loses_a_partition_once_it_holds_nothing_there() {
    let rig = &mut queue(&[], &[]);
    assert_eq!(heartbeat(rig, -1).error_code, 0);
    grow(rig, 2);
    let assigned = |rig: &mut Rig, member| {
        heartbeat_of(rig, member, 0).assignment.expect("told").topic_partitions.remove(0).partitions
    };
    assert_eq!(assigned(rig, "3"), [0, 1]);
    let mut old = Member::new(rig, 3);
    assert_eq!(old.fetch(rig, 2), [(0, 1, 1)]);
    assert_eq!(assigned(rig, "2"), [0]);
    assert_eq!([assigned(rig, "3"), assigned(rig, "3")], [[0, 1], [0, 1]]);
    assert_eq!(old.fetch(rig, 2), [], "it gets no more there");
    assert_eq!(old.ack(rig, &[(0, 1, &[ACCEPT])]), 0);
    assert_eq!([assigned(rig, "3"), assigned(rig, "3")], [vec![0, 1], vec![1]]);
}

#[test]
fn pauses_double_outlast_their_sessions_and_end_a_waiting_fetch() {
    let keys = ["share.redelivery.backoff.ms", "share.redelivery.backoff.max.ms"];
    let rig = &mut queue(&[], &[(keys[0], "1000"), (keys[1], "3000")]);
    for wrong in [(keys[0], "-1"), (keys[0], "3001"), (keys[1], "999"), (keys[1], "86400001")] {
        assert_eq!(configure(rig, (32, GROUP), &[wrong]), 40, "{wrong:?}");
    }
    let mut member = Member::new(rig, 2);
    assert_eq!(member.fetch(rig, 10), [(0, 9, 1)]);
    assert_eq!(member.ack(rig, &[(1, 9, &[ACCEPT])]), 0);
    for (count, pause_ms) in [(2, 1000), (3, 2000), (4, 3000)] {
        member.disconnect(rig);
        assert_eq!(rig.shard.snapshot().share_memory, 0);
        rig.wait(500);
        member = Member::new(rig, 10 + count as u64);
        let request = member.request(rig, &[]);
        let request = ShareFetchRequest { max_wait_ms: 10_000, max_records: 10, ..request };
        rig.turn(Event::Bytes { conn: member.conn, bytes: frame(&request, 2) });
        [0, 0, 0, pause_ms - 501].into_iter().for_each(|ms| rig.wait(ms));
        assert!(rig.answers.is_empty());
        assert_eq!(rig.shard.node().deliveries.deadline(), Some(rig.now.mono.after_ms(1)));
        rig.wait(1);
        let response: ShareFetchResponse = rig.answer(member.conn, 2).expect("the pause is over");
        assert_eq!(response.responses[0].partitions[0].acquired_records[0].delivery_count, count);
    }
    assert_eq!(member.ack(rig, &[(0, 0, &[RELEASE])]), 0);
    assert_eq!(configure(rig, (32, GROUP), &[(keys[0], "0")]), 0);
    assert_eq!(Member::new(rig, 3).fetch(rig, 10), [(0, 0, 5)]);
}

#[test]
fn a_capped_window_confirms_nothing_until_it_has_shrunk() {
    let rig = &mut queue(&[("max.group.state.bytes", "20000")], &[]);
    write(rig, (0, Codec::None), 1990, b"job");
    let mut member = Member::new(rig, 2);
    assert_eq!(member.fetch(rig, 2000), [(0, 1999, 1)]);
    assert_eq!(member.ack(rig, &[(0, 1999, &[RELEASE, ACCEPT].repeat(1000))]), 44);
    assert_eq!(position(rig), (0, 2000));
    let again = member.fetch(rig, 2000);
    assert_eq!(again, (0..1000).map(|n| (2 * n, 2 * n, 2)).collect::<Vec<_>>());
    let acks: Vec<_> = again.iter().map(|(at, ..)| (*at, *at, &[ACCEPT][..])).collect();
    assert_eq!(member.ack(rig, &acks), 0);
    assert_eq!(position(rig), (2000, 0));
}

#[test]
fn a_lock_does_not_run_while_its_connection_is_throttled() {
    let rig = &mut queue(&[], &[]);
    write(rig, (0, Codec::None), 1, &[0; 100_000]);
    write(rig, (0, Codec::None), 1, &[0; 100_000]);
    let mut member = Member::new(rig, 2);
    assert_eq!(member.fetch(rig, 10), [(0, 9, 1)]);
    rig.limit("client-id", "consumer_byte_rate", 1000.0);
    assert_eq!(member.fetch(rig, 10), [(10, 10, 1)]);
    rig.wait(100_000);
    assert_eq!(member.ack(rig, &[(0, 10, &[ACCEPT])]), 0);
}

#[test]
fn letters_have_the_codec_of_their_queue_or_else_of_their_records() {
    let group = [
        ("errors.deadletterqueue.topic.name", "dlq.jobs"),
        ("errors.deadletterqueue.copy.record.enable", "true"),
    ];
    for (wanted, codec, copies) in [
        ("zstd", Codec::Zstd, true),
        ("producer", Codec::Lz4, true),
        ("uncompressed", Codec::None, false),
    ] {
        let rig = &mut queue(&[], &group);
        let enable = ("errors.deadletterqueue.group.enable", "true");
        rig.create(
            "dlq.jobs",
            &[enable, ("compression.type", wanted), ("max.message.bytes", "5000")],
        );
        write(rig, (0, Codec::Lz4), 1, &[7; 20_000]);
        let mut member = Member::new(rig, 2);
        assert_eq!(member.fetch(rig, 11), [(0, 10, 1)]);
        assert_eq!(member.ack(rig, &[(0, 9, &[ACCEPT]), (10, 10, &[REJECT])]), 0);
        let response: FetchResponse = rig.ask(&fetch("dlq.jobs", 0), FETCH);
        let records = response.responses[0].partitions[0].records.as_ref().expect("records");
        let batch = Batch::parse(records.contiguous().expect("in memory")).expect("one batch");
        let letter = batch.records(1 << 20).expect("valid").flatten().next().expect("a letter");
        assert_eq!((batch.attributes().codec(), letter.value.is_some()), (Ok(codec), copies));
    }
}

#[test]
fn a_member_joins_reads_and_acknowledges_on_a_full_disk() {
    let mut rig = queue(&[], &[]);
    rig.now.disk_free = 0;
    rig.wait(1);
    assert_ne!(rig.produce(TOPIC, batch(Codec::None, 0, b"v")), 0);
    assert_eq!(heartbeat_of(&mut rig, "2", 0).error_code, 0);
    let mut member = Member::new(&mut rig, 2);
    assert_eq!(member.fetch(&mut rig, 10), [(0, 9, 1)]);
    assert_eq!(member.ack(&mut rig, &[(0, 9, &[ACCEPT])]), 0);
    assert_eq!(position(&mut rig), (10, 0));
}
