//! A follower paces the wide fetches of consumers in its rack, as a leader does.

use super::broker::{PRODUCE, produce};
use super::trio::{Trio, encode};
use sordini_core::seam::ConnId;
use sordini_log::StorageConfig;
use sordini_wire::message::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};

const FETCH: i16 = 11;
const RACKS: [&str; 3] = ["a", "b", "c"];
const SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// A consumer of `t`, which has a record, and of an empty topic, at a node that leads neither.
struct Consumer {
    trio: Trio,
    follower: usize,
    idle: &'static str,
}

impl Consumer {
    fn new(pace_ms: u64) -> Consumer {
        let mut trio = Trio::default();
        trio.racks = RACKS.map(Some);
        trio.settings = vec![("replica.selector.class", SELECTOR)];
        trio.limits.fetch_pace_us = pace_ms * 1000;
        // A consumer that needs the disk has not caught up, and is never paced.
        trio.storage = Some(StorageConfig { cache_bytes_max: 1 << 20, ..super::cold() });
        trio.start(&[0, 1, 2]);
        let idle = "u";
        trio.create(0, "t", 3);
        trio.create(0, idle, 3);
        trio.write();
        let leaders = [trio.leader(), trio.leader_of(idle)];
        let follower = (0..3).find(|n| !leaders.contains(&Some(*n))).expect("one of three");
        Consumer { trio, follower, idle }
    }

    /// Sends a long poll without a session, from this offset of `t`.
    fn fetch(&mut self, offset: i64) -> ConnId {
        let topic = |name: &'static str, fetch_offset| {
            let partition =
                FetchPartition { fetch_offset, partition_max_bytes: 1000, ..Default::default() };
            FetchTopic { topic: name.into(), partitions: vec![partition], ..Default::default() }
        };
        let request = FetchRequest {
            rack_id: RACKS[self.follower].into(),
            topics: vec![topic("t", offset), topic(self.idle, 0)],
            max_wait_ms: 30_000,
            min_bytes: 1,
            ..Default::default()
        };
        self.trio.send(self.follower, encode(&request, FETCH))
    }

    /// Runs for so long. Returns which topics have records, if the fetch has its response then.
    fn after(&mut self, ms: u64, conn: ConnId) -> Option<[bool; 2]> {
        self.trio.run(ms);
        let response: FetchResponse =
            self.trio.has_responded(conn).then(|| self.trio.response(conn, FETCH))?;
        Some([0, 1].map(|at| {
            let data = &response.responses[at].partitions[0];
            assert_eq!((data.error_code, data.preferred_read_replica), (0, -1));
            data.records.as_ref().is_some_and(|records| !records.is_empty())
        }))
    }
}

#[test]
fn a_follower_holds_a_small_response_for_the_pace_and_no_longer() {
    let mut unpaced = Consumer::new(0);
    let conn = unpaced.fetch(0);
    assert_eq!(unpaced.after(50, conn), Some([true, false]));

    let mut paced = Consumer::new(200);
    let conn = paced.fetch(0);
    assert_eq!(paced.after(200, conn), None);
    assert_eq!(paced.after(50, conn), Some([true, false]));
}

#[test]
fn a_record_that_ends_a_long_wait_at_a_follower_is_not_paced() {
    let mut consumer = Consumer::new(200);
    let conn = consumer.fetch(1);
    assert_eq!(consumer.after(1000, conn), None);
    let leader = consumer.trio.leader_of(consumer.idle).expect("a leader");
    consumer.trio.send(leader, encode(&produce(consumer.idle, b"value", -1, 1000), PRODUCE));
    assert_eq!(consumer.after(200, conn), Some([false, true]));
}
