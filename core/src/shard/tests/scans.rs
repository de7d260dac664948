//! Work that must not grow with the number of partitions.

use super::*;
use crate::fetch::session::SessionUse;
use crate::waits::Wait;
use sordini_wire::message::fetch::FetchResponse;

/// A session in which the client has read all of these empty topics.
fn idle_session(rig: &mut Rig, topics: &[&str]) -> FetchRequest {
    topics.iter().for_each(|topic| rig.create(topic, &[]));
    let topics = topics.iter().flat_map(|topic| fetch(topic, 0).topics).collect();
    let full = FetchRequest { topics, max_wait_ms: 0, ..fetch("", 0) };
    let session_id = rig.ask::<_, FetchResponse>(&full, FETCH).session_id;
    FetchRequest { session_id, session_epoch: 1, topics: Vec::new(), ..fetch("", 0) }
}

fn idle_partitions(rig: &mut Rig, id: i32) -> usize {
    rig.shard.node.reads.fetch_sessions().idle(id).count()
}

/// The topics of a response, each with its error and whether it has records.
fn summary(response: &FetchResponse) -> Vec<(&str, i16, bool)> {
    let topics = response.responses.iter().map(|topic| (&*topic.topic, &topic.partitions[0]));
    let has_records = |records: &Option<Records>| records.as_ref().is_some_and(|r| !r.is_empty());
    topics.map(|(name, data)| (name, data.error_code, has_records(&data.records))).collect()
}

#[test]
fn a_waiting_fetch_is_woken_by_an_idle_partition_and_reads_no_other() {
    let mut rig = Rig::new();
    let next = idle_session(&mut rig, &["a", "b", "c"]);
    rig.send(&next, FETCH);
    assert!(rig.answer::<FetchResponse>(CONN, FETCH).is_none());
    assert_eq!(idle_partitions(&mut rig, next.session_id), 3);

    let bytes = frame(&produce("b", batch(Codec::None, 0, b"value")), PRODUCE);
    rig.events([opened(ConnId(2)), Event::Bytes { conn: ConnId(2), bytes }]);
    let response = rig.answer(CONN, FETCH).expect("the record ends the wait");
    assert_eq!(summary(&response), [("b", 0, true)]);
    assert_eq!(idle_partitions(&mut rig, next.session_id), 2);

    // The client has not moved on, so it gets the record again.
    let response = rig.ask(&FetchRequest { session_epoch: 2, ..next }, FETCH);
    assert_eq!(summary(&response), [("b", 0, true)]);
}

#[test]
fn idle_partitions_count_towards_what_a_fetch_can_wait_for() {
    let mut rig = Rig::new();
    let next = FetchRequest { min_bytes: 1000, ..idle_session(&mut rig, &["a", "b"]) };
    let used = SessionUse::Incremental { id: next.session_id };
    assert_eq!(rig.shard.node.reads.fetch_sessions().idle_bytes_max(used), Some(2 << 20));
    assert_eq!(rig.produce("a", batch(Codec::None, 0, b"short")), 0);
    let mut topics = fetch("a", 0).topics;
    topics[0].partitions[0].partition_max_bytes = 1;
    rig.send(&FetchRequest { topics, ..next }, FETCH);
    assert!(rig.answer::<FetchResponse>(CONN, FETCH).is_none(), "b may still fill it");
    rig.wait(500);
    assert_eq!(summary(&rig.answer(CONN, FETCH).expect("its time is up")), [("a", 0, true)]);
}

#[test]
fn a_fetch_stops_waiting_when_its_session_ends() {
    let mut rig = Rig::new();
    let next = idle_session(&mut rig, &["a"]);
    rig.send(&next, FETCH);
    let bytes = frame(&FetchRequest { session_epoch: -1, ..next }, FETCH);
    rig.events([opened(ConnId(2)), Event::Bytes { conn: ConnId(2), bytes }]);
    assert_eq!(summary(&rig.answer(CONN, FETCH).expect("nothing would wake it")), []);
}

#[test]
fn another_isolation_level_or_new_metadata_make_all_partitions_active() {
    for (isolation_level, topic) in [(1, None), (0, Some("new"))] {
        let mut rig = Rig::new();
        let next = FetchRequest { isolation_level, ..idle_session(&mut rig, &["a", "b"]) };
        topic.into_iter().for_each(|topic| rig.create(topic, &[]));
        rig.send(&next, FETCH);
        assert_eq!(idle_partitions(&mut rig, next.session_id), 0);
    }
}

/// A fetch without a session of so many empty topics, which it creates.
fn sessionless(rig: &mut Rig, topics: usize) -> FetchRequest {
    let names: Vec<_> = (0..topics).map(|n| format!("t{n}")).collect();
    names.iter().for_each(|name| rig.create(name, &[]));
    let topics = names.iter().flat_map(|name| fetch(name, 0).topics).collect();
    FetchRequest { topics, session_epoch: -1, ..fetch("", 0) }
}

fn produce_beside(rig: &mut Rig, topic: &str) {
    let bytes = frame(&produce(topic, batch(Codec::None, 0, b"value")), PRODUCE);
    rig.turn(Event::Bytes { conn: ConnId(2), bytes });
}

/// The topics that the waiting fetch reads and watches.
fn targets(rig: &mut Rig) -> Vec<String> {
    let waits = &mut rig.shard.node.waits;
    let id = waits.idle_fetches()[0];
    let Some(Wait::Fetch(fetch)) = waits.get_mut(id) else { panic!("it was listed") };
    assert_eq!(fetch.watches().count(), fetch.targets.len());
    let name = |target: &crate::fetch::Target| match &target.topic {
        crate::fetch::TopicKey::Name(name) => name.to_string(),
        id => panic!("{id:?}"),
    };
    fetch.targets.iter().map(name).collect()
}

#[test]
fn a_fetch_without_a_session_reads_only_the_partitions_that_have_news() {
    for topics in [10, 100] {
        let mut rig = Rig::new();
        let request = FetchRequest { min_bytes: 200, ..sessionless(&mut rig, topics) };
        rig.turn(opened(ConnId(2)));
        produce_beside(&mut rig, "t5");
        rig.send(&request, FETCH);
        assert_eq!(targets(&mut rig), ["t5"]);
        produce_beside(&mut rig, "t2");
        assert_eq!(targets(&mut rig), ["t2", "t5"]);
        produce_beside(&mut rig, "t7");
        let response = rig.answer(CONN, FETCH).expect("three records are enough");
        let all = summary(&response);
        assert!(all.iter().map(|(name, ..)| *name).eq(request.topics.iter().map(|t| &*t.topic)));
        let with_records: Vec<_> = all.iter().filter(|(.., has)| *has).map(|t| t.0).collect();
        assert_eq!(with_records, ["t2", "t5", "t7"]);
    }
}

#[test]
fn a_small_response_to_a_wide_fetch_is_paced_from_its_request() {
    let mut rig = Rig::within(Limits { fetch_pace_us: 1000, ..Limits::default() });
    let mut request = FetchRequest { min_bytes: 1, max_wait_ms: 500, ..sessionless(&mut rig, 20) };
    rig.turn(opened(ConnId(2)));
    let with_records = |rig: &mut Rig| {
        let response: FetchResponse = rig.answer(CONN, FETCH)?;
        Some(summary(&response).iter().filter(|(.., has)| *has).count())
    };
    rig.send(&request, FETCH);
    produce_beside(&mut rig, "t0");
    rig.wait(19);
    produce_beside(&mut rig, "t1");
    assert_eq!(with_records(&mut rig), None);
    rig.wait(1);
    assert_eq!(with_records(&mut rig), Some(2));

    request.topics[..2].iter_mut().for_each(|topic| topic.partitions[0].fetch_offset = 1);
    rig.send(&request, FETCH);
    rig.wait(20);
    assert_eq!(with_records(&mut rig), None);
    produce_beside(&mut rig, "t2");
    assert_eq!(with_records(&mut rig), Some(1), "it has waited long enough");

    rig.send(&FetchRequest { max_wait_ms: 0, ..request.clone() }, FETCH);
    assert_eq!(with_records(&mut rig), Some(1), "the client does not wait");

    assert_eq!(rig.produce("t2", batch(Codec::None, 1, b"value")), 0);
    request.topics[2].partitions[0].partition_max_bytes = 1;
    rig.send(&request, FETCH);
    assert_eq!(with_records(&mut rig), Some(1), "the client is behind");
}

#[test]
fn idle_partitions_get_the_response_that_reading_them_gives() {
    let mut rig = Rig::new();
    let mut request = FetchRequest { max_wait_ms: 0, ..sessionless(&mut rig, 4) };
    for topic in ["t0", "t1"] {
        assert_eq!(rig.produce(topic, batch(Codec::None, 0, b"value")), 0);
    }
    request.topics[0].partitions[0].fetch_offset = 1;
    request.topics[2].partitions[0].current_leader_epoch = 99;
    let missing = FetchPartition { partition: 1, ..request.topics[3].partitions[0].clone() };
    request.topics[3].partitions.push(missing);
    for topic in &mut request.topics {
        topic.topic_id = rig.shard.node.metadata().topic(&topic.topic).expect("created").id.into();
    }
    for version in FetchRequest::VERSIONS {
        for isolation_level in [0, 1] {
            let request = FetchRequest { isolation_level, ..request.clone() };
            // A partition that is named twice counts once, and has all of them read.
            let mut twice = request.clone();
            twice.topics.push(request.topics[0].clone());
            let read: FetchResponse = rig.ask(&twice, version);
            assert_eq!(rig.ask::<_, FetchResponse>(&request, version), read, "v{version}");
            assert_eq!(read.responses.len(), 4);
        }
    }
}

#[test]
fn retention_reaches_all_partitions_a_slice_at_a_time() {
    let mut rig = Rig::within(Limits { scan_items_max: 2, ..Limits::default() });
    for topic in ["a", "b", "c", "d", "e"] {
        rig.create(topic, &[("retention.ms", "1000")]);
        assert_eq!(rig.produce(topic, batch(Codec::None, 0, b"value")), 0);
    }
    let trimmed = [300_000, 1, 1].map(|ms| {
        rig.wait(ms);
        let partitions = rig.shard.node.partitions().values();
        partitions.filter(|p| p.name.len() == 1 && p.start() == p.end()).count()
    });
    assert_eq!(trimmed, [1, 3, 5], "the first slice has the metadata log");
}

#[test]
fn a_checkpoint_encodes_only_what_has_changed() {
    let mut rig = Rig::new();
    (0..100).for_each(|n| rig.create(&format!("topic-{n}"), &[]));
    let checkpoint = |rig: &mut Rig| {
        let mut out = Outbox::default();
        let mut fork = rig.shard.clone();
        fork.step(rig.now, Event::Checkpoint, &mut out);
        fork.flush(rig.now, &mut out);
        rig.turn(Event::Checkpoint);
        let written = out.disk.into_iter().find_map(|op| match op.kind {
            OpKind::Write { data: Data::Slices(parts), .. } => Some(parts),
            _ => None,
        });
        written.expect("nothing delays it")
    };
    assert_eq!(rig.produce("topic-50", batch(Codec::None, 0, b"value")), 0);
    (0..3).for_each(|_| rig.turn(Event::Checkpoint));
    let (first, second) = (checkpoint(&mut rig), checkpoint(&mut rig));
    let is_new = |part: &&Bytes| first.iter().all(|old| old.as_ptr() != part.as_ptr());
    let new: usize = second.iter().filter(is_new).map(Bytes::len).sum();
    assert!(new * 20 < second.concat().len(), "{new} bytes were encoded again");
}
