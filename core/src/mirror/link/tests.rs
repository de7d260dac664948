use super::*;
use crate::mirror::copier::tests::{Log, batch, shown, verified};
use crate::seam::source::SourceResult;
use sordini_log::Room;
use sordini_wire::message::Message;
use sordini_wire::message::fetch::{FetchableTopicResponse, PartitionData};
use sordini_wire::message::list_offsets::*;
use sordini_wire::primitive::{Reader, Str, Uuid};

const ID: Uuid = Uuid([1; 16]);

/// The decisions after one request for a log that ends at 5. The source serves versions to `max`.
fn round_trip(
    (topic, room, mut shared): (Uuid, Room, Shared),
    max: i16,
    respond: impl Fn(Bytes, i16) -> Bytes,
) -> String {
    let (logs, copier) = (Log { end: 5, room, ..Log::default() }, verified(topic, 0));
    let (mut port, mut out, id) = (Port::default(), Actions::new(), copier.log);
    let source = Source { name: "m".into(), mirror: Default::default(), credentials: None };
    let mut copiers = BTreeMap::from([(id, copier)]);
    let mut owner = Owner { source: &source, copiers: &mut copiers, shared: &mut shared };
    let mut link = Link::new("a:1", port.timing.reconnect);
    link.logs.push(id);
    for _ in 0..2 {
        port.pass_ms(10_000);
        link.advance(&logs, &mut port, &mut owner, &mut out);
    }
    port.serve((0, max), |call| SourceResult::Response {
        body: respond(call.body.clone(), call.version),
        is_first: false,
    });
    link.advance(&logs, &mut port, &mut owner, &mut out);
    let mut log = copiers[&id].draft(&logs).unwrap();
    copiers[&id].follow_start(&mut log);
    out.append(&mut log.actions);
    shown(&out)
}

#[test]
fn a_fetch_has_ids_only_if_the_topic_and_the_broker_do() {
    for (id, max, expected) in
        [(ID, 18, 13), (ID, 12, 12), (Uuid::ZERO, 18, 12), (Uuid::ZERO, 6, 6)]
    {
        let decided = round_trip((id, Room::Free, Shared::default()), max, |body, version| {
            let asked =
                FetchRequest::decode(&mut Reader::new(body), version).unwrap().topics.remove(0);
            assert_eq!((version, asked.partitions[0].fetch_offset), (expected, 5));
            let records = Some(batch(5..7, b"b").into_bytes().into());
            let partitions = vec![PartitionData { records, ..Default::default() }];
            let (topic, topic_id) = (asked.topic, asked.topic_id);
            let responses =
                vec![FetchableTopicResponse { topic, topic_id, partitions, ..Default::default() }];
            FetchResponse { responses, ..Default::default() }.to_bytes(version)
        });
        assert_eq!(decided, "append 5..7");
    }
}

#[test]
fn a_log_that_is_not_fetched_follows_the_start() {
    for (room, throttled_until, offset, expected) in [
        (Room::ReadOnly, Mono(0), 3, "start 3"),
        (Room::ReadOnly, Mono(0), 9, "start 5"),
        (Room::Free, Mono(u64::MAX), 3, "start 3"),
        (Room::Free, Mono(u64::MAX), 9, ""),
    ] {
        let shared = Shared { throttled_until, ..Shared::default() };
        let decided = round_trip((ID, room, shared), 4, |_, version| {
            let partitions = vec![ListOffsetsPartitionResponse { offset, ..Default::default() }];
            let topics = vec![ListOffsetsTopicResponse {
                name: "t".into(),
                partitions,
                ..Default::default()
            }];
            ListOffsetsResponse { topics, ..Default::default() }.to_bytes(version)
        });
        assert_eq!(decided, expected);
    }
}

#[test]
fn a_session_sends_changes_and_restarts_for_other_ids() {
    let mut session = Session::default();
    // The epoch, and the numbers of sent and of forgotten topics.
    for (name, topic, offset, expected) in [
        ("a", Uuid::ZERO, 0, (0, 1, 0)),
        ("a", Uuid::ZERO, 0, (1, 0, 0)),
        ("a", Uuid::ZERO, 4, (2, 1, 0)),
        ("b", Uuid::ZERO, 4, (3, 1, 1)),
        ("c", ID, 4, (0, 1, 0)),
        ("c", Uuid([2; 16]), 4, (0, 1, 0)),
    ] {
        let slot = Slot { log: LogId(9), topic, epoch: 0, offset: Some(offset), source: None };
        let sent = session.request(Slots::from([((Str::from(name), 0), slot)]));
        assert_eq!(
            (sent.session_epoch, sent.topics.len(), sent.forgotten_topics_data.len()),
            expected
        );
        session.on_response(&FetchResponse { session_id: 7, ..Default::default() });
    }
}

#[test]
fn a_higher_throttle_shortens_the_pause_that_a_lower_one_has_imposed() {
    let now = Mono::default().after_ms(1000);
    let mut shared = Shared { rate: 10, throttled_until: now.after_ms(8000), ..Shared::default() };
    shared.set_rate(now, 40);
    assert_eq!(shared.throttled_until, now.after_ms(2000));
    shared.set_rate(now, 0);
    assert_eq!(shared.throttled_until, now);
}
