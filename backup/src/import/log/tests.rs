//! Which lost commit markers of partly tiered transactions are written again.

use super::*;
use crate::cluster::Connection;
use crate::disk::{Guard, Lock, Mode, Stat};
use crate::host::{self, Claim, Total};
use crate::import::kafka::KafkaSegment;
use sordini_core::chunk::ChunkBuilder;
use sordini_core::metadata::remote::ChunkName;
use sordini_log::LogId;
use sordini_wire::batch::Stamp;
use sordini_wire::codec::Codec;
use sordini_wire::error::ErrorCode;
use std::io::{self, ErrorKind};
use std::time::Duration;

const PRODUCER: i64 = 7;
/// Where the chunks end, within a committed transaction of that producer.
const TIERED_END: u64 = 10;

/// Has no files, and discards what is written.
struct Sink;

#[rustfmt::skip]
impl Host for Sink {
    fn disk(&self) -> &dyn Disk { self }
    fn now_ms(&self) -> i64 { 0 }
    fn claim(&self, _: &Path) -> Result<Box<dyn Claim + '_>> { unreachable!() }
    fn hold(&self, _: &Path) -> Result<Option<Guard>> { unreachable!() }
    fn elapsed(&self) -> Duration { unreachable!() }
    fn sleep(&self, _: Duration) { unreachable!() }
    fn random(&self) -> Result<[u8; 16]> { unreachable!() }
    fn run(&self, _: usize, _: Total, _: &host::Job<'_>) -> Result<()> { unreachable!() }
    fn defer_interrupts(&self) { unreachable!() }
    fn connect(&self, _: &str, _: u16) -> Result<Box<dyn Connection + '_>> { unreachable!() }
    fn refusal(&self, _: ErrorCode, _: String) -> anyhow::Error { unreachable!() }
    fn warn(&self, _: &str) { unreachable!() }
    fn show_time(&self, _: i64) -> String { unreachable!() }
    fn show_size(&self, _: u64) -> String { unreachable!() }
}

#[rustfmt::skip]
impl Disk for Sink {
    fn open(&self, _: &Path, mode: Mode) -> io::Result<Box<dyn File + '_>> {
        if mode == Mode::Read { Err(ErrorKind::NotFound.into()) } else { Ok(Box::new(Sink)) }
    }
    fn create_dir(&self, _: &Path) -> io::Result<()> { Ok(()) }
    fn sync_dir(&self, _: &Path) -> io::Result<()> { Ok(()) }
    fn stat(&self, _: &Path) -> io::Result<Stat> { unreachable!() }
    fn list(&self, _: &Path) -> io::Result<Vec<String>> { unreachable!() }
    fn canonical(&self, _: &Path) -> io::Result<PathBuf> { unreachable!() }
    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> { unreachable!() }
    fn remove_file(&self, _: &Path) -> io::Result<()> { unreachable!() }
    fn remove_dir(&self, _: &Path) -> io::Result<()> { unreachable!() }
    fn lock(&self, _: &Path, _: Lock) -> io::Result<Guard> { unreachable!() }
}

#[rustfmt::skip]
impl File for Sink {
    fn write_at(&self, _: &[u8], _: u64) -> io::Result<()> { Ok(()) }
    fn sync(&self) -> io::Result<()> { Ok(()) }
    fn read_at(&self, _: &mut [u8], _: u64) -> io::Result<usize> { unreachable!() }
    fn set_len(&self, _: u64) -> io::Result<()> { unreachable!() }
    fn stat(&self) -> io::Result<Stat> { unreachable!() }
}

fn record(offset: u64) -> BatchBuilder {
    let mut batch = BatchBuilder::new(Codec::None).base_offset(offset as i64).leader_epoch(0);
    batch.push(100, None, Some(b"value"), &[]);
    batch
}

/// A log after a chunk, which has lost the second offset from `start` on.
fn log(start: u64, end: u64, batches: impl Iterator<Item = BatchBuilder>) -> KafkaLog {
    let bytes = Bytes::from_iter(batches.flat_map(BatchBuilder::build));
    let segment = KafkaSegment {
        base: start,
        bytes: bytes.len() as u64,
        unwritten: vec![(0, bytes)],
        ..KafkaSegment::default()
    };
    let lost = Vec::from_iter(Some(start + 1..start + 2));
    let mut log = KafkaLog { end, segments: vec![segment], lost, ..KafkaLog::default() };
    let mut chunk = ChunkBuilder::new(1 << 20);
    chunk.push(record(TIERED_END - 1).build_batch());
    log.tiered.chunks.push(chunk.finish(ChunkName::default(), 0, Vec::new()).0);
    log.tiered.end = Offset(TIERED_END);
    log
}

fn copy(from: &KafkaLog) -> Moved {
    let job = Job {
        dir: LogDir { name: "orders-0".into(), log: LogId(1) },
        name: "orders",
        topic: TopicId::default(),
        index: 0,
        from,
        cut: None,
        is_compacted: false,
        is_rewound: false,
        was_copy: false,
    };
    let (data, course) = (Path::new("data"), Course::default());
    let moved = copy_from(&Sink, &job, from, data, Earlier::default(), &course).unwrap();
    assert_eq!(moved.saved.transactions.open().count(), 0);
    moved
}

/// Copies a log that starts with a record of the producer, and has lost the next offset. Returns
/// how many transactions the copy commits, and how many it aborts.
fn outcomes(start: u64, sequence: i32, goes_on: bool) -> (usize, usize) {
    let first = record(start).producer(PRODUCER, 0, sequence).transactional();
    let batches = [first].into_iter().chain(goes_on.then(|| record(start + 2)));
    let mut from = log(start, start + 2 + u64::from(goes_on), batches);
    (from.tiered_commits.at, from.tiered_commits.epochs) = (TIERED_END, [(PRODUCER, 0)].into());
    let moved = copy(&from);
    assert!(moved.ended.iter().all(|ended| *ended == (PRODUCER, start, Marker::Commit)));
    (moved.ended.len(), moved.doubted.len())
}

#[test]
fn the_transaction_after_an_aborted_tiered_one_stays_committed() {
    let next = record(TIERED_END + 2).producer(PRODUCER, 0, 5).transactional();
    let commit = Marker::Commit.batch(100, PRODUCER, 0, 0).base_offset(TIERED_END as i64 + 3);
    let batches = [record(TIERED_END), next, commit.leader_epoch(0)];
    let mut from = log(TIERED_END, TIERED_END + 4, batches.into_iter());
    from.tiered_aborts = vec![(PRODUCER, TIERED_END - 1)];
    assert_eq!(copy(&from).doubted, [(PRODUCER, TIERED_END - 1)]);
}

#[test]
fn a_transaction_that_goes_on_from_the_chunks_is_committed() {
    for goes_on in [true, false] {
        assert_eq!(outcomes(TIERED_END, 1, goes_on), (1, 0), "{goes_on}");
    }
}

#[test]
fn a_transaction_that_may_be_a_later_one_is_aborted() {
    for goes_on in [true, false] {
        assert_eq!(outcomes(TIERED_END + 5, 1, goes_on), (0, 1), "a later start, {goes_on}");
        assert_eq!(outcomes(TIERED_END, 0, goes_on), (0, 1), "a first sequence, {goes_on}");
    }
}

#[test]
fn a_transaction_from_before_the_log_start_is_aborted_on_both_sides_of_a_hole() {
    let [first, last] =
        [0, 2].map(|n| record(TIERED_END + n as u64).producer(PRODUCER, 0, n).transactional());
    let commit = Marker::Commit.batch(100, PRODUCER, 0, 0).base_offset(TIERED_END as i64 + 3);
    let mut from =
        log(TIERED_END, TIERED_END + 4, [first, last, commit.leader_epoch(0)].into_iter());
    from.start = TIERED_END + 1;
    assert_eq!(copy(&from).doubted, [(PRODUCER, TIERED_END), (PRODUCER, TIERED_END + 2)]);
}

#[test]
fn a_transaction_that_begins_in_the_tiered_part_of_a_segment_is_committed() {
    let [first, last] =
        [0, 1].map(|n| record(TIERED_END - 1 + n as u64).producer(PRODUCER, 0, n).transactional());
    let mut from =
        log(TIERED_END - 1, TIERED_END + 3, [first, last, record(TIERED_END + 2)].into_iter());
    (from.start, from.lost[0]) = (TIERED_END, TIERED_END + 1..TIERED_END + 2);
    (from.tiered_commits.at, from.tiered_commits.epochs) = (TIERED_END, [(PRODUCER, 0)].into());
    assert_eq!(copy(&from).ended, [(PRODUCER, TIERED_END, Marker::Commit)]);
}

/// A log with one segment, which has a batch at each of these offsets, as `damage` leaves them.
fn damaged(offsets: &[u64], damage: impl Fn(&mut [Vec<u8>])) -> KafkaLog {
    let batch = |offset: &u64| record(*offset).leader_epoch(3).build().to_vec();
    let mut batches = Vec::from_iter(offsets.iter().map(batch));
    damage(&mut batches);
    let bytes = Bytes::from(batches.concat());
    let segment = KafkaSegment {
        base: offsets[0],
        bytes: bytes.len() as u64,
        unwritten: vec![(0, bytes)],
        ..KafkaSegment::default()
    };
    KafkaLog { segments: vec![segment], ..KafkaLog::default() }
}

/// The same in a node's directory, with the offsets 100 to 104.
fn damaged_on_node(damage: impl Fn(&mut [Vec<u8>])) -> KafkaLog {
    let mut log = damaged(&[100, 101, 102, 103, 104], damage);
    (log.segments[0].next, log.segments[0].is_dense) = (Some(105), true);
    KafkaLog { history: vec![(1, 0), (3, 100), (4, 105)], ..log }
}

/// The base offsets that are read, and the number of damaged places.
fn read_log(from: &KafkaLog) -> (Vec<i64>, usize) {
    let mut offsets = Vec::new();
    let found = read(&Sink, from, &Course::default(), &mut |batch, _| {
        offsets.push(batch.base_offset());
        Ok(ControlFlow::Continue(()))
    });
    (offsets, found.unwrap().places.len())
}

fn read_offsets(damage: impl Fn(&mut [Vec<u8>])) -> Vec<i64> {
    let (offsets, places) = read_log(&damaged_on_node(damage));
    assert_eq!(places, 5 - offsets.len());
    offsets
}

#[test]
fn a_corrupt_base_offset_loses_only_its_batch() {
    for (index, bit) in (0..5).flat_map(|index| (0..64).map(move |bit| (index, bit))) {
        let offsets = read_offsets(|batches| batches[index][bit / 8] ^= 1 << (bit % 8));
        let others = Vec::from_iter((100..105).filter(|offset| *offset != 100 + index as i64));
        assert_eq!(offsets, others, "bit {bit} of batch {index}");
    }
}

#[test]
fn the_end_of_a_segment_confirms_only_its_last_batch() {
    assert_eq!(read_offsets(|batches| batches[1][7] = 104), [100, 102, 103, 104]);
}

#[test]
fn base_offsets_are_verified_after_a_corrupt_batch() {
    let offsets = read_offsets(|batches| {
        batches[0][HEADER_SIZE] ^= 1;
        batches[1][7] ^= 1;
    });
    assert_eq!(offsets, [102, 103, 104]);
    // The last offset delta.
    assert_eq!(read_offsets(|batches| batches[0][26] ^= 1), [101, 102, 103, 104]);
}

#[test]
fn a_base_offset_is_verified_where_reading_starts_within_a_file() {
    for bit in 0..64 {
        let mut log = damaged_on_node(|batches| batches[1][bit / 8] ^= 1 << (bit % 8));
        log.segments[0].position = log.segments[0].bytes / 5;
        assert_eq!(read_log(&log), (vec![102, 103, 104], 1), "bit {bit}");
    }
}

#[test]
fn a_base_offset_that_falls_before_an_excerpt_is_damage() {
    for index in 1..5 {
        let mut log = damaged_on_node(|batches| batches[index][7] ^= 64);
        (log.segments[0].base, log.segments[0].is_excerpt) = (101, true);
        let others = Vec::from_iter((101..105).filter(|offset| *offset != 100 + index as i64));
        assert_eq!(read_log(&log), (others, 1), "batch {index}");
    }
}

#[test]
fn a_corrupt_base_offset_of_kafkas_does_not_hide_later_batches() {
    // Compaction has left gaps in the second log. The flips take an offset beyond all others.
    for all in [[100, 101, 102, 103, 104], [100, 104, 105, 109, 120]] {
        for (index, bit) in (0..3).flat_map(|index| (0..56).map(move |bit| (index, bit))) {
            let log = damaged(&all, |batches| batches[index][bit / 8] ^= 1 << (bit % 8));
            let others = all.iter().filter(|offset| **offset != all[index]);
            let others = Vec::from_iter(others.map(|offset| *offset as i64));
            assert_eq!(read_log(&log), (others, 1), "bit {bit} of batch {index} in {all:?}");
        }
    }
}

#[test]
fn a_batch_after_a_gap_is_not_blamed_for_what_follows() {
    let lowered = damaged(&[100, 102, 103, 104], |batches| batches[2][7] = 102);
    assert_eq!(read_log(&lowered), (vec![100, 102, 104], 1));
    let preallocated = damaged(&[100, 102], |batches| batches[1].extend([0; 200]));
    assert_eq!(read_log(&preallocated).0, [100, 102]);
}

#[test]
fn a_corrupt_leader_epoch_does_not_reach_a_nodes_restored_history() {
    for (index, bit) in (0..5).flat_map(|index| (0..32).map(move |bit| (index, bit))) {
        let mut log = damaged_on_node(|batches| batches[index][12 + bit / 8] ^= 1 << (bit % 8));
        let moved = copy(&log);
        assert_eq!(moved.saved.history.entries(), [(3, 100)], "bit {bit} of batch {index}");
        assert_eq!((moved.records, moved.damage.len()), (vec![5], 0));
        log.history = vec![(3, 102)];
        assert_eq!(copy(&log).saved.history.last(), Some(3), "before the history's start");
    }
}

#[test]
fn a_decreasing_leader_epoch_is_raised_and_nothing_else_changes() {
    let stamp = Stamp { base_offset: 100, leader_epoch: 3, append_time: Some(500) };
    let batch = stamp.stamp(record(100).build_batch());
    assert!(corrected(&batch.view(), &[], Some(3)).unwrap().is_none());
    let raised = corrected(&batch.view(), &[], Some(7)).unwrap().unwrap();
    assert_eq!(raised.partition_leader_epoch(), 7);
    assert_eq!(raised.bytes()[16..], batch.bytes()[16..]);
}
