//! When logs are compacted, and what it costs.

use super::*;
use sordini_log::LogId;
use sordini_wire::batch::split;
use sordini_wire::message::delete_records::*;
use sordini_wire::message::delete_topics::DeleteTopicsRequest;
use sordini_wire::message::end_txn::{EndTxnRequest, EndTxnResponse};
use sordini_wire::message::fetch::FetchResponse;
use sordini_wire::message::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};

const ALTER: i16 = 1;
/// Longer than the broker leaves between two looks at its logs.
const WHILE_MS: u64 = 20_000;

impl Rig {
    /// A compacted topic, each of whose batches has a segment of its own.
    fn table(&mut self, topic: &str) {
        self.create(topic, &[("cleanup.policy", "compact"), ("segment.ms", "1")]);
    }

    pub(super) fn put(&mut self, topic: &str, key: &str, bytes: usize) {
        let mut builder = BatchBuilder::new(Codec::None);
        builder.push(self.now.wall.0, Some(key.as_bytes()), Some(&vec![b'v'; bytes]), &[]);
        assert_eq!(self.produce(topic, builder.build()), 0);
        self.wait(10);
    }

    /// Sets a key of all brokers.
    fn set(&mut self, name: &str, value: &str) {
        let config = AlterableConfig {
            name: name.into(),
            value: Some(value.into()),
            ..AlterableConfig::default()
        };
        let resource =
            AlterConfigsResource { resource_type: 4, configs: vec![config], ..Default::default() };
        let request =
            IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
        let answer: IncrementalAlterConfigsResponse = self.ask(&request, ALTER);
        assert_eq!(answer.responses[0].error_code, 0);
    }

    /// Time goes by in steps of the machine's own choice.
    pub(super) fn pass(&mut self, ms: u64) {
        let until = self.now.mono.after_ms(ms);
        while self.now.mono < until {
            let next = self.shard.deadline().unwrap_or(until).min(until);
            self.wait(next.ms_since(self.now.mono).max(1));
        }
    }

    /// How far a log is clean.
    pub(super) fn clean(&self, log: u64) -> u64 {
        self.shard.node.storage().clean_point(LogId(log)).through.0
    }
}

#[test]
fn a_log_that_cannot_be_cleaned_holds_up_no_other() {
    let mut rig = Rig::new();
    rig.table("a-damaged");
    rig.table("sound");
    rig.put("a-damaged", "key", 5000);
    let path = "a-damaged-0/00000000000000000000.log";
    rig.pass(1000);
    rig.files.files.get_mut(path).expect("its first segment")[100] ^= 1;
    for topic in ["a-damaged", "sound", "sound"] {
        rig.put(topic, "key", 100);
    }
    rig.pass(5 * WHILE_MS);
    assert_eq!((rig.clean(1), rig.clean(2)), (0, 1));
}

#[test]
fn a_broker_at_rest_takes_no_checkpoints() {
    let mut rig = Rig::new();
    rig.table("table");
    for n in 0..5 {
        rig.put("table", "key", 100 + n);
    }
    rig.pass(10 * WHILE_MS);
    assert_eq!(rig.clean(1), 4);
    let taken = rig.files.checkpoints;
    rig.pass(100 * WHILE_MS);
    assert_eq!(rig.files.checkpoints, taken);
}

#[test]
fn compactions_read_and_write_as_much_as_they_may() {
    let mut rig = Rig::new();
    rig.table("table");
    rig.set("log.cleaner.io.max.bytes.per.second", "1000");
    for _ in 0..3 {
        rig.put("table", "key", 10_000);
    }
    // Both segments are read twice, and one of them may stay.
    rig.pass(WHILE_MS + 30_000);
    assert_eq!(rig.clean(1), 0);
    rig.pass(40_000);
    assert_eq!(rig.clean(1), 2);
    // A change holds at once, also for one that rests for ever.
    rig.set("log.cleaner.io.max.bytes.per.second", "0");
    rig.put("table", "key", 10_000);
    rig.put("table", "key", 10_000);
    rig.pass(100 * WHILE_MS);
    assert_eq!(rig.clean(1), 2);
    rig.set("log.cleaner.io.max.bytes.per.second", "1e9");
    rig.pass(WHILE_MS);
    assert_eq!(rig.clean(1), 4);
}

#[test]
fn a_fetch_in_a_gap_begins_with_the_next_record() {
    let mut rig = Rig::new();
    rig.table("table");
    rig.set("log.segment.bytes", "1048576");
    for (sequence, key) in (0..).zip(["a", "b", "c"]) {
        rig.put("table", key, 600_000);
        rig.put("table", "hot", 1);
        // Its header stays, as an empty batch.
        let mut builder = BatchBuilder::new(Codec::None).producer(5, 0, sequence);
        builder.push(rig.now.wall.0, Some(b"hot"), Some(b"v"), &[]);
        assert_eq!(rig.produce("table", builder.build()), 0);
        rig.wait(10);
    }
    (0..2).for_each(|_| rig.put("table", "hot", 1));
    rig.pass(5 * WHILE_MS);
    assert_eq!(rig.clean(1), 10);
    let firsts = (0..10).map(|offset| {
        let answer: FetchResponse = rig.ask(&fetch("table", offset), FETCH);
        let records = answer.responses[0].partitions[0].records.as_ref();
        split(records.and_then(Records::contiguous).unwrap()).unwrap()[0].base_offset()
    });
    assert_eq!(firsts.collect::<Vec<_>>(), [0, 3, 3, 3, 6, 6, 6, 9, 9, 9]);
}

#[test]
fn the_cleaner_obeys_its_switch_its_backoff_and_its_memory() {
    // How far the log is clean, and how many pieces of work that took.
    let cleaned = |keys: &[(&str, &str)]| {
        let mut rig = settings::configured(keys);
        rig.table("table");
        (0..9).for_each(|n| rig.put("table", &(n % 4).to_string(), 100));
        rig.pass(20 * WHILE_MS);
        let is_piece = |told: &&Told| matches!(told, Told::Event(_, Event::Compacted { .. }));
        (rig.clean(1), rig.told.iter().filter(is_piece).count())
    };
    let (clean, pieces) = cleaned(&[]);
    assert_eq!(clean, 8);
    assert_eq!(cleaned(&[("log.cleaner.enable", "FALSE")]), (0, 0));
    assert_eq!(cleaned(&[("log.cleaner.backoff.ms", "3600000")]), (0, 0));
    assert!(cleaned(&[("log.cleaner.dedupe.buffer.size", "1")]).1 > pieces);
}

/// A broker whose topic `t` has an aborted record, and whose topic `table` is read from the disk.
fn with_an_aborted_record() -> Rig {
    let mut rig = Rig::configured(&[]);
    rig.table("table");
    (0..4).for_each(|_| rig.put("table", "key", 1));
    rig.pass(WHILE_MS);
    let producer = rig.init("x");
    let (producer_id, producer_epoch) = (producer.producer_id, producer.producer_epoch);
    let mut builder =
        BatchBuilder::new(Codec::None).producer(producer_id, producer_epoch, 0).transactional();
    builder.push(rig.now.wall.0, None, Some(b"v"), &[]);
    let transactional_id = Some("x".into());
    let write = ProduceRequest { transactional_id, ..produce("t", builder.build()) };
    let written: ProduceResponse = rig.ask(&write, 12);
    assert_eq!(written.responses[0].partition_responses[0].error_code, 0);
    let transactional_id = "x".into();
    let abort =
        EndTxnRequest { transactional_id, producer_id, producer_epoch, ..Default::default() };
    assert_eq!(rig.ask::<_, EndTxnResponse>(&abort, 5).error_code, 0);
    rig.wait(100);
    rig
}

#[test]
fn aborted_records_that_are_deleted_during_a_fetch_never_look_committed() {
    let partitions = vec![DeleteRecordsPartition { offset: -1, ..Default::default() }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions, ..Default::default() }];
    let trim = frame(&DeleteRecordsRequest { topics, timeout_ms: 1000, ..Default::default() }, 2);
    let topic_names = vec!["t".into()];
    let delete = DeleteTopicsRequest { topic_names, timeout_ms: 1000, ..Default::default() };
    let mut both = FetchRequest { isolation_level: 1, ..fetch("t", 0) };
    both.topics.extend(fetch("table", 0).topics);
    let lengths = |answer: FetchResponse| {
        let data = &answer.responses[0].partitions[0];
        let has_records = data.records.as_ref().is_some_and(|records| !records.is_empty());
        (usize::from(has_records), data.aborted_transactions.as_ref().map_or(0, Vec::len))
    };
    assert_eq!(lengths(with_an_aborted_record().ask(&both, FETCH)), (1, 1));
    for deletion in [trim, frame(&delete, 4)] {
        for first in 0..2 {
            let (mut rig, other) = (with_an_aborted_record(), ConnId(2));
            rig.turn(opened(other));
            let mut requests = [(CONN, frame(&both, FETCH)), (other, deletion.clone())];
            requests.rotate_left(first);
            rig.events(requests.map(|(conn, bytes)| Event::Bytes { conn, bytes }));
            rig.wait(1000);
            let (records, aborted) = lengths(rig.answer(CONN, FETCH).expect("a response"));
            assert_eq!(records, aborted);
        }
    }
}
