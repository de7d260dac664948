//! Who asks for more than he may: he is told how long he is held back, and nothing more is read of
//! him.

use super::*;
use sordini_wire::message::alter_client_quotas::*;
use sordini_wire::message::fetch::FetchResponse;
use sordini_wire::message::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};

const REQUEST_TIMED_OUT: i16 = 7;
const QUOTA_EXCEEDED: i16 = 89;
/// Versions whose clients know that code, and do not.
const STRICT: i16 = 7;
const LENIENT: i16 = 5;

impl Rig {
    /// Sets a quota for everybody who has none of his own.
    pub(super) fn limit(&mut self, kind: &str, key: &str, value: f64) {
        let part = EntityData { entity_type: kind.into(), entity_name: None, ..Default::default() };
        let op = OpData { key: key.into(), value, remove: false, ..Default::default() };
        let entry = EntryData { entity: vec![part], ops: vec![op], ..Default::default() };
        let request = AlterClientQuotasRequest { entries: vec![entry], ..Default::default() };
        let answer: AlterClientQuotasResponse = self.ask(&request, 1);
        assert_eq!(answer.entries[0].error_code, 0, "{answer:?}");
    }

    /// Asserts that the next request is taken in so many ms, and not before.
    fn assert_held_back(&mut self, ms: i32) {
        self.send(&ApiVersionsRequest::default(), 0);
        self.wait(ms as u64 - 1);
        assert!(self.answers.is_empty(), "he is read from while he is held back");
        self.wait(1);
        let answer: Option<ApiVersionsResponse> = self.answer(CONN, 0);
        assert!(answer.is_some(), "he waits after his time");
    }

    /// Creates a topic of so many partitions: its error, and how long the client is held back.
    fn grow(&mut self, name: &str, partitions: i32, version: i16) -> (i16, i32) {
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions: partitions,
            replication_factor: 1,
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
        let answer: CreateTopicsResponse = self.ask(&request, version);
        (answer.topics[0].error_code, answer.throttle_time_ms)
    }
}

#[test]
fn who_writes_or_reads_too_much_is_held_back_until_his_rate_is_kept() {
    let mut rig = Rig::new();
    rig.create("t", &[]);
    rig.limit("user", "producer_byte_rate", 1000.0);
    let value = [b'x'; 9000];
    let request = produce("t", batch(Codec::None, 0, &value));
    let answer: ProduceResponse = rig.ask(&request, PRODUCE);
    assert_eq!(answer.throttle_time_ms, 0, "ten seconds' worth may come at once");
    let request = produce("t", batch(Codec::None, 1, &value));
    let answer: ProduceResponse = rig.ask(&request, PRODUCE);
    assert_eq!(answer.responses[0].partition_responses[0].error_code, 0, "he is served");
    assert!((8000..9000).contains(&answer.throttle_time_ms), "{answer:?}");
    rig.assert_held_back(answer.throttle_time_ms);

    rig.limit("client-id", "consumer_byte_rate", 500.0);
    let answer: FetchResponse = rig.ask(&fetch("t", 0), FETCH);
    assert!((8000..9000).contains(&answer.throttle_time_ms), "{}", answer.throttle_time_ms);
    rig.assert_held_back(answer.throttle_time_ms);
    let _: FetchResponse = rig.ask(&fetch("t", 0), FETCH);
    assert_eq!(rig.shard.held_back.len(), 1);
    rig.turn(Event::Closed { conn: CONN, why: CloseReason::Peer });
    assert!(rig.shard.held_back.is_empty(), "somebody who has left is waited for");
}

#[test]
fn who_creates_too_many_partitions_is_refused_or_held_back_if_he_knows_no_better() {
    let mut rig = Rig::new();
    rig.limit("user", "controller_mutation_rate", 1.0);
    assert_eq!(rig.grow("a", 12, STRICT), (0, 1000));
    rig.wait(999);
    rig.send(&ApiVersionsRequest::default(), 0);
    assert!(rig.answers.is_empty());
    rig.wait(1);
    let _: ApiVersionsResponse = rig.answer(CONN, 0).expect("an answer");
    assert_eq!(rig.grow("b", 5, STRICT), (0, 5000));
    // Another connection does not help.
    rig.shard.sessions.get_mut(&CONN).expect("open").let_go(Mono(u64::MAX));
    assert_eq!(rig.grow("c", 1, STRICT), (QUOTA_EXCEEDED, 5000));
    rig.shard.sessions.get_mut(&CONN).expect("open").let_go(Mono(u64::MAX));
    assert_eq!(rig.grow("c", 1, LENIENT), (0, 6000));
}

#[test]
fn who_takes_too_much_time_is_held_back_a_second_at_the_most() {
    let mut rig = Rig::new();
    // A request takes more than its share of a second.
    rig.limit("user", "request_percentage", 0.001);
    let ask = |rig: &mut Rig| {
        let answer: MetadataResponse = rig.ask(&MetadataRequest::default(), 9);
        answer.throttle_time_ms
    };
    let told = (0..10).map(|_| ask(&mut rig)).find(|told| *told > 0).expect("too much in the end");
    rig.assert_held_back(told);
    rig.assert_held_back(1000);
}

#[test]
fn an_address_with_too_many_new_connections_has_the_next_ones_ended() {
    let mut rig = Rig::new();
    rig.limit("ip", "connection_creation_rate", 1.0);
    for n in 2..13 {
        rig.turn(opened(ConnId(n)));
    }
    let request = frame(&ApiVersionsRequest::default(), 0);
    rig.turn(Event::Bytes { conn: ConnId(11), bytes: request.clone() });
    assert_eq!(rig.answers.len(), 1, "the tenth is served");
    rig.turn(Event::Bytes { conn: ConnId(12), bytes: request });
    assert_eq!(rig.answers.len(), 1, "the eleventh is not");
    rig.turn(opened(ConnId(13)));
    rig.wait(1000);
    assert_eq!(rig.closed, [ConnId(12), ConnId(13)], "those who do not get in do not count");
}

#[test]
fn a_new_connection_inherits_the_debt_of_its_client() {
    let mut rig = Rig::new();
    rig.create("t", &[]);
    rig.limit("user", "producer_byte_rate", 1000.0);
    rig.limit("user", "consumer_byte_rate", 1000.0);
    let on_new_connection = |rig: &mut Rig, n, bytes| {
        rig.turn(opened(ConnId(n)));
        rig.turn(Event::Bytes { conn: ConnId(n), bytes });
        ConnId(n)
    };
    let request = |sequence| produce("t", batch(Codec::None, sequence, &[b'x'; 20_000]));
    let owed_ms = rig.ask::<_, ProduceResponse>(&request(0), PRODUCE).throttle_time_ms;
    let produced = |rig: &mut Rig, conn| {
        let response: ProduceResponse = rig.answer(conn, PRODUCE).expect("a response at once");
        let code = response.responses[0].partition_responses[0].error_code;
        (code, response.throttle_time_ms)
    };
    let conn = on_new_connection(&mut rig, 2, frame(&request(1), PRODUCE));
    let (code, throttle_ms) = produced(&mut rig, conn);
    assert!(code == 0 && throttle_ms > owed_ms + 20_000, "{code}, {throttle_ms}");
    // That was more than a window's worth. A refusal adds nothing to the debt.
    let conn = on_new_connection(&mut rig, 6, frame(&request(2), PRODUCE));
    assert_eq!(produced(&mut rig, conn), (REQUEST_TIMED_OUT, throttle_ms));
    rig.turn(Event::Bytes { conn, bytes: frame(&request(2), PRODUCE) });
    rig.wait(throttle_ms as u64 - 1);
    assert_eq!(rig.log_end("t"), 2);
    rig.wait(1);
    assert_eq!(produced(&mut rig, conn).0, 0);
    // The first advance is paid, so there is another. Beyond it, acks=0 waits instead of failing.
    let conn = on_new_connection(&mut rig, 7, frame(&request(3), PRODUCE));
    let (code, throttle_ms) = produced(&mut rig, conn);
    on_new_connection(&mut rig, 8, frame(&ProduceRequest { acks: 0, ..request(4) }, PRODUCE));
    assert_eq!((code, rig.log_end("t")), (0, 4));
    rig.wait(throttle_ms as u64);
    assert_eq!(rig.log_end("t"), 5);

    let fetched = |rig: &mut Rig, conn| {
        let response: FetchResponse = rig.answer(conn, FETCH).expect("a response");
        let bytes = response.responses[0].partitions[0].records.as_ref().map_or(0, Records::len);
        (bytes > 0, response.throttle_time_ms as u64)
    };
    let conn = on_new_connection(&mut rig, 3, frame(&fetch("t", 0), FETCH));
    assert!(matches!(fetched(&mut rig, conn), (true, 1..)));
    let conn = on_new_connection(&mut rig, 4, frame(&fetch("t", 0), FETCH));
    let (has_records, wait_ms) = fetched(&mut rig, conn);
    assert!(!has_records && wait_ms > 0);
    // One that has waited is served, whatever the others have added to the debt.
    on_new_connection(&mut rig, 5, frame(&fetch("t", 0), FETCH));
    rig.turn(Event::Bytes { conn, bytes: frame(&fetch("t", 0), FETCH) });
    rig.wait(wait_ms);
    assert!(fetched(&mut rig, conn).0);
}

#[test]
fn a_raised_quota_pays_an_old_debt_sooner() {
    let mut rig = Rig::new();
    rig.create("t", &[]);
    rig.limit("user", "producer_byte_rate", 10.0);
    let request =
        |sequence| frame(&produce("t", batch(Codec::None, sequence, &[0; 9000])), PRODUCE);
    rig.turn(opened(ConnId(2)));
    rig.turn(Event::Bytes { conn: ConnId(2), bytes: request(0) });
    let response: ProduceResponse = rig.answer(ConnId(2), PRODUCE).expect("it is served");
    assert!(response.throttle_time_ms > 800_000);
    rig.limit("user", "producer_byte_rate", 1e6);
    rig.turn(Event::Bytes { conn: CONN, bytes: request(1) });
    let response: ProduceResponse = rig.answer(CONN, PRODUCE).expect("it is served");
    assert_eq!((response.throttle_time_ms, rig.log_end("t")), (0, 2));
}

#[test]
fn closing_before_the_response_does_not_escape_the_quota() {
    let mut rig = Rig::new();
    rig.create("t", &[]);
    rig.limit("user", "producer_byte_rate", 1000.0);
    for n in 0..5 {
        let conn = ConnId(2 + n as u64);
        let bytes = frame(&produce("t", batch(Codec::None, n, &[0; 20_000])), PRODUCE);
        rig.turn(opened(conn));
        rig.events([Event::Bytes { conn, bytes }, Event::Closed { conn, why: CloseReason::Peer }]);
    }
    assert_eq!(rig.log_end("t"), 2, "one within the quota, and one in advance");
}

#[test]
fn auto_creation_obeys_the_mutation_quota() {
    let mut rig = Rig::new();
    rig.limit("user", "controller_mutation_rate", 1.0);
    let topic =
        |n| MetadataRequestTopic { name: Some(format!("t{n}").into()), ..Default::default() };
    let topics = Some((0..50).map(topic).collect());
    let request = MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() };
    let created = |rig: &mut Rig| {
        let response: MetadataResponse = rig.ask(&request, 9);
        response.topics.iter().filter(|topic| topic.error_code == 0).count()
    };
    let first = created(&mut rig);
    assert!((10..=12).contains(&first), "{first}");
    rig.wait(5000);
    assert_eq!(created(&mut rig), first + 5);
}
