//! A disk that is down to its reserve: compaction frees it, and groups can drain it.

use super::streams::join_request;
use super::*;
use sordini_log::{LogId, Room};
use sordini_wire::batch::split;
use sordini_wire::message::fetch::FetchResponse;
use sordini_wire::message::streams_group_heartbeat::StreamsGroupHeartbeatResponse;

const RESERVE: u64 = 1 << 20;
/// What compaction leaves free.
const FLOOR: u64 = RESERVE / 16;
const COORDINATOR_NOT_AVAILABLE: i16 = 15;
const KAFKA_STORAGE_ERROR: i16 = 56;

/// A broker with the compacted topic `table`, whose segments roll only by time, and the topic `t`.
fn broker(keys: &[(&str, &str)]) -> Rig {
    let usual = [("offsets.topic.num.partitions", "1"), ("group.initial.rebalance.delay.ms", "0")];
    let keys = usual.iter().chain(keys).map(|(k, v)| (k.to_string(), v.to_string()));
    let config = BrokerConfig::new(keys.collect()).expect("valid keys");
    let mut storage = StorageConfig { reserve_bytes: RESERVE, ..StorageConfig::default() };
    let journal = &mut storage.journal;
    (journal.first_file_bytes, journal.file_bytes, journal.bytes) = (1 << 20, 1 << 20, 3 << 20);
    journal.group_bytes_max = 1 << 19;
    let mut rig = Rig::of(Shard::new(config, Limits::default(), storage, [7; 32]));
    rig.create("table", &[("cleanup.policy", "compact"), ("segment.ms", "1000")]);
    rig.create("t", &[]);
    // The journal has its full size from here on.
    assert_eq!(rig.produce("t", batch(Codec::None, 0, &[0; 100_000])), 0);
    rig
}

impl Rig {
    /// Other files take all of the disk but so many bytes.
    fn leave_free(&mut self, bytes: u64) {
        let unwritten = self.shard.snapshot().storage.unwritten_bytes;
        self.capacity = Some(self.files.bytes("") + unwritten + bytes);
        self.wait(1);
    }

    /// Writes these keys with 10 kB each, and has the next record begin a segment.
    fn segment(&mut self, keys: impl IntoIterator<Item = u32>) {
        keys.into_iter().for_each(|key| self.put("table", &key.to_string(), 10_000));
        self.wait(1001);
    }

    fn is_full(&self) -> bool {
        self.shard.node.room() == Room::ReadOnly
    }

    /// The offsets of the table's records.
    fn table_offsets(&mut self) -> Vec<i64> {
        let (mut offsets, mut next, end) = (Vec::new(), 0, self.log_end("table") as i64);
        while next < end {
            let response: FetchResponse = self.ask(&fetch("table", next), FETCH);
            self.turn(Event::Sent { conn: CONN, bytes: 1 << 30 });
            let records = response.responses[0].partitions[0].records.as_ref();
            for batch in split(records.and_then(Records::contiguous).unwrap()).unwrap() {
                let records = batch.records(1 << 20).unwrap();
                offsets.extend(records.map(|record| record.unwrap().offset));
                next = batch.next_offset();
            }
        }
        offsets
    }

    /// How many pieces the cleaner has worked on.
    fn pieces(&self) -> usize {
        self.told
            .iter()
            .filter(|told| matches!(told, Told::Event(_, Event::Compacted { .. })))
            .count()
    }

    /// The least free space that the shard has seen.
    fn least_free(&self) -> u64 {
        let free = |(Told::Event(now, _) | Told::Flush(now)): &Told| now.disk_free;
        self.told.iter().map(free).min().expect("it has booted")
    }
}

#[test]
fn an_active_segment_that_is_larger_than_the_free_space_is_compacted() {
    let mut rig = broker(&[]);
    (0..4).for_each(|_| rig.put("table", "key", 400_000));
    rig.leave_free(FLOOR + 450_000);
    assert_eq!(rig.produce("t", batch(Codec::None, 1, b"v")), KAFKA_STORAGE_ERROR);
    rig.pass(15_000);
    assert_eq!((rig.clean(1), rig.is_full(), rig.table_offsets()), (4, false, vec![3]));
    rig.put("table", "other", 1);
    assert_eq!(rig.table_offsets(), [3, 4]);
}

#[test]
fn a_result_that_is_larger_than_the_free_space_is_written_in_stages() {
    let mut rig = broker(&[("log.cleaner.backoff.ms", "3600000")]);
    (0..21).for_each(|n| rig.segment([n % 15]));
    rig.leave_free(FLOOR + 30_000);
    rig.pass(150_000);
    assert_eq!((rig.clean(1), rig.table_offsets()), (21, (6..21).collect()));
    assert!(rig.least_free() > FLOOR / 2, "{}", rig.least_free());
}

#[test]
fn a_segment_whose_result_does_not_fit_is_skipped_and_not_tried_again_until_it_does() {
    let mut rig = broker(&[("log.cleaner.backoff.ms", "3600000")]);
    rig.segment(0..60);
    rig.segment([0; 10]);
    rig.leave_free(FLOOR + 100_000);
    rig.pass(100_000);
    let partly: Vec<i64> = (0..60).chain([69]).collect();
    assert_eq!((rig.clean(1), rig.table_offsets()), (0, partly));
    let pieces = rig.pieces();
    rig.pass(300_000);
    let warned = rig.warnings.iter().filter(|what| what.starts_with("cannot compact table-0"));
    assert_eq!((rig.pieces(), warned.count()), (pieces, 1));
    assert!(rig.least_free() > FLOOR / 2, "{}", rig.least_free());

    rig.leave_free(FLOOR + 700_000);
    rig.pass(100_000);
    assert_eq!((rig.clean(1), rig.table_offsets()), (70, (1..60).chain([69]).collect()));
}

#[test]
fn a_tombstone_stays_while_a_skipped_segment_has_its_key() {
    let mut rig = broker(&[("log.cleaner.delete.retention.ms", "0")]);
    rig.segment(0..60);
    let mut tombstone = BatchBuilder::new(Codec::None);
    tombstone.push(rig.now.wall.0, Some(b"0"), None, &[]);
    assert_eq!(rig.produce("table", tombstone.build()), 0);
    rig.wait(1001);
    rig.leave_free(FLOOR + 100_000);
    for round in 0..3 {
        // Producers get space for a moment, and the cleaner does not.
        let capacity = rig.capacity.replace(1 << 40);
        rig.wait(1);
        (0..2).for_each(|_| rig.put("table", "hot", 5000));
        rig.capacity = capacity;
        rig.pass(100_000);
        let expected: Vec<i64> = (0..=60).chain([62 + 2 * round]).collect();
        assert_eq!(rig.table_offsets(), expected);
    }
}

#[test]
fn groups_begin_on_a_full_disk_and_commit_for_ever() {
    let mut rig = broker(&[("group.streams.initial.rebalance.delay.ms", "0")]);
    rig.leave_free(RESERVE / 2);
    rig.find_coordinator(0);
    assert_eq!((rig.join(None, 10).error_code, rig.beat("a", None, "t")), (0, 0));
    let streams: StreamsGroupHeartbeatResponse =
        rig.ask(&join_request("s", "a", "p", "t", None), 0);
    assert_eq!(streams.error_code, 0);
    // Twice the reserve.
    for _ in 0..500 {
        assert_eq!(rig.commit("old", &"m".repeat(4000), 1), 0);
        rig.pass(250);
    }
    assert!(rig.is_full() && rig.least_free() > RESERVE / 8, "{}", rig.least_free());
}

#[test]
fn new_groups_cannot_use_up_the_reserve_or_lock_out_the_others() {
    let mut rig = broker(&[]);
    rig.leave_free(RESERVE - 1);
    rig.find_coordinator(0);
    let metadata = "m".repeat(4000);
    let mut commit = |group: &str| {
        rig.pass(500);
        rig.commit(group, &metadata, 1)
    };
    let refused = (0..100).find(|n| commit(&format!("g{n}")) == COORDINATOR_NOT_AVAILABLE);
    assert!(refused.is_some_and(|n| n > 20), "{refused:?}");
    assert!((0..100).all(|_| commit("g0") == 0));
    assert!(rig.shard.node.storage().size(LogId(3)) < RESERVE / 4 + 5000);
}
