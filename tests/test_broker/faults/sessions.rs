//! Faults on Fetch: incremental sessions, and `records`.

use super::*;
use serde_json::json;
use sordini_wire::message::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};

/// A consumer of both partitions of `orders` that never advances.
struct Session {
    wire: Wire,
    request: FetchRequest,
}

/// A partition's index, error code, high watermark, and whether it has records.
type Seen = (i32, i16, i64, bool);

impl Session {
    fn new(broker: &TestBroker) -> Session {
        let mut wire = connect(broker);
        let partitions = [0, 1].map(|partition| FetchPartition {
            partition,
            partition_max_bytes: 1 << 20,
            ..Default::default()
        });
        let (topic_id, partitions) = (topic_id(&mut wire, "orders"), partitions.into());
        let topics = vec![FetchTopic { topic_id, partitions, ..Default::default() }];
        let request = FetchRequest { topics, session_epoch: 0, min_bytes: 1, ..Default::default() };
        Session { wire, request }
    }

    fn fetch(&mut self) -> Result<Vec<Seen>, i16> {
        let response: FetchResponse = self.wire.ask(&self.request, 16).expect("a response");
        if response.error_code != 0 {
            return Err(response.error_code);
        }
        assert_ne!(response.session_id, 0);
        self.request.topics.clear();
        self.request.session_id = response.session_id;
        self.request.session_epoch += 1;
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let seen = partitions.map(|p| {
            let has_records = p.records.as_ref().is_some_and(|records| !records.is_empty());
            (p.partition_index, p.error_code, p.high_watermark, has_records)
        });
        Ok(seen.collect())
    }
}

#[test]
fn a_fetch_session_stays_in_step_across_errors() {
    for when in ["before", "after"] {
        let broker = start();
        let fail = |partition: i32, error: &str| {
            let matches = json!({ "api": "Fetch", "topic": "orders", "partition": partition });
            inject(&broker, json!({ "match": matches, "when": when, "do": { "error": error } }));
        };
        let mut session = Session::new(&broker);
        fail(1, "NOT_LEADER_OR_FOLLOWER");
        assert_eq!(session.fetch().unwrap(), [(0, 0, 0, false), (1, NOT_LEADER, -1, false)]);
        // The client has yet to learn the high watermark.
        assert_eq!(session.fetch().unwrap(), [(1, 0, 0, false)]);
        assert_eq!(session.fetch().unwrap(), []);

        // The request does not name the partition, and the broker has no news of it.
        fail(1, "NOT_LEADER_OR_FOLLOWER");
        session.request.max_wait_ms = if when == "before" { i32::MAX } else { 0 };
        assert_eq!(session.fetch().unwrap(), [(1, NOT_LEADER, -1, false)]);

        // Records that an error has displaced come again.
        produce(&mut connect(&broker), "a").unwrap();
        fail(0, "NOT_LEADER_OR_FOLLOWER");
        assert_eq!(session.fetch().unwrap(), [(0, NOT_LEADER, -1, false)]);
        assert_eq!(session.fetch().unwrap(), [(0, 0, 1, true)]);

        fail(0, "FETCH_SESSION_ID_NOT_FOUND");
        assert_eq!(session.fetch(), Err(70));
    }
}

#[test]
fn records_counts_only_what_was_stored_or_fetched() {
    let broker = start();
    let fault = |matches| {
        let error = json!({ "error": "NOT_LEADER_OR_FOLLOWER" });
        inject(&broker, json!({ "match": matches, "when": "after", "do": error, "nth": 2 }))
    };
    let on_fetch = fault(json!({ "api": "Fetch", "records": true }));
    let mut session = Session::new(&broker);
    for _ in 0..3 {
        session.fetch().unwrap();
    }
    assert_eq!(hits(&broker, on_fetch), 0);

    fault(json!({ "api": "Produce", "records": true }));
    let wire = &mut connect(&broker);
    let codes = [("orders", 0), ("orders", 9), ("orders", 0)].map(|partition| {
        wire.send(&write(&[partition], "a"), 9).unwrap();
        acknowledgement(wire).unwrap()
    });
    assert_eq!(codes, [0, 3, NOT_LEADER]);

    assert_eq!(session.fetch().unwrap(), [(0, 0, 2, true)]);
    assert_eq!(session.fetch().unwrap(), [(0, NOT_LEADER, -1, false)]);
}
