//! Where partitions end, and which of their open transactions are committed.

use super::*;
use sordini_core::txn::{Producer, Status, saved};
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;

const PRODUCER: i64 = 7;

#[derive(Clone, Copy)]
enum Entry {
    Plain(i64),
    Data(i64),
    Commit(i64),
}
use Entry::{Commit, Data, Plain};

fn scan(entries: &[Entry], time_ms: i64, offset: u64) -> Scan {
    scan_with(Scan { time_ms, offset, ..Scan::default() }, entries)
}

fn scan_with(mut scan: Scan, entries: &[Entry]) -> Scan {
    for (base, entry) in (0..).zip(entries) {
        let record = |mut batch: BatchBuilder, time_ms| {
            batch.push(time_ms, None, Some(b"x"), &[]);
            batch
        };
        let plain = BatchBuilder::new(Codec::None);
        let batch = match *entry {
            Plain(at) => record(plain, at),
            Data(at) => record(plain.producer(PRODUCER, 0, 0).transactional(), at),
            Commit(at) => Marker::Commit.batch(at, PRODUCER, 0, 0),
        };
        scan.take(&batch.base_offset(base).build_batch().view(), scan.tiered_until > 0);
    }
    scan.finish();
    scan
}

/// The cuts of `t-0` and `t-1`, given commits with these start and decision times.
fn cuts(logs: [&[Entry]; 2], commits: &[(i64, i64)], time_ms: i64) -> Vec<(Option<u64>, usize)> {
    let place = |index| ("t".to_owned(), index);
    let scans = (0..).zip(logs).map(|(n, log)| (place(n), scan(log, time_ms, u64::MAX)));
    let mut scans: BTreeMap<Place, Scan> = scans.collect();
    let mut decider = Decider::new(&mut scans, time_ms);
    for (started_ms, updated_ms) in commits.iter().copied() {
        decider.decide(&saved::Saved {
            producer: Producer { id: PRODUCER, epoch: 0 },
            status: Status::PrepareCommit,
            partitions: [("t".into(), 0), ("t".into(), 1)].into(),
            started_ms,
            updated_ms,
            ..saved::Saved::new(PRODUCER)
        });
    }
    scans.values().map(Scan::cut).map(|cut| (cut.end, cut.commits.len())).collect()
}

#[test]
fn a_marker_proves_that_earlier_batches_were_in_time() {
    let log = [Data(900), Plain(800), Commit(20), Data(60), Commit(70)];
    assert_eq!(
        scan(&log, 50, u64::MAX).cut(),
        Cut { end: Some(3), commits: [].into(), ..Cut::default() }
    );
    assert_eq!(scan(&log, 15, u64::MAX).cut().end, Some(0));
}

#[test]
fn a_transaction_is_whole_wherever_the_instant_falls() {
    // The clock of t-0 is 3 ms behind the coordinator's, and that of t-1 4 ms ahead.
    let behind = [Data(11), Commit(17), Data(31), Commit(37)];
    let ahead = [Data(900), Commit(24), Data(32), Commit(44)];
    for time_ms in 0..50 {
        let cuts = cuts([&behind, &ahead], &[(10, 20), (30, 40)], time_ms);
        let committed = |(end, open): (Option<u64>, usize)| end.unwrap_or(4) / 2 + open as u64;
        let expected = u64::from(time_ms >= 17) + u64::from(time_ms >= 37);
        assert_eq!([committed(cuts[0]), committed(cuts[1])], [expected; 2], "at {time_ms}");
    }
}

#[test]
fn a_replica_without_the_marker_follows_the_coordinator() {
    let logs: [&[Entry]; 2] = [&[Data(11), Commit(21), Data(31)], &[Data(12)]];
    assert_eq!(cuts(logs, &[(10, 20)], i64::MAX), [(None, 0), (None, 1)]);
    assert_eq!(cuts(logs, &[], i64::MAX), [(None, 0), (None, 0)]);
}

#[test]
fn no_cut_commits_a_transaction_that_is_open_across_damage() {
    let data = |base| {
        let mut batch = BatchBuilder::new(Codec::None).producer(PRODUCER, 0, 0).transactional();
        batch.push(1, None, Some(b"x"), &[]);
        batch.base_offset(base).build_batch()
    };
    let mut scan = Scan { time_ms: i64::MAX, offset: 1, ..Scan::default() };
    scan.take(&data(0).view(), false);
    scan.damaged();
    scan.take(&data(2).view(), false);
    let commit = Marker::Commit.batch(2, PRODUCER, 0, 0).base_offset(3).build_batch();
    scan.take(&commit.view(), false);
    scan.finish();
    assert_eq!(scan.cut(), Cut { end: Some(2), commits: [].into(), ..Cut::default() });
}

#[test]
fn an_offset_keeps_the_outcome_of_the_transaction_that_it_cuts() {
    let log = [Data(1), Data(2), Commit(3), Data(4), Commit(5)];
    let scan = scan(&log, i64::MAX, 1);
    assert_eq!(scan.cut(), Cut { end: Some(1), commits: [(PRODUCER, 0)].into(), ..Cut::default() });
    assert_eq!(scan.split, 2);
}

fn tiered(entries: &[Entry], time_ms: i64, offset: u64) -> Scan {
    scan_with(Scan { time_ms, offset, tiered_until: 1, ..Scan::default() }, entries)
}

#[test]
fn a_partly_tiered_transaction_is_named_by_its_first_copied_batch() {
    let log = [Data(1), Data(2), Data(3), Plain(4), Commit(5)];
    let cut = tiered(&log, i64::MAX, 3).cut();
    assert_eq!((cut.end, cut.commits), (Some(3), [(PRODUCER, 1)].into()));
    // The coordinator's decision precedes the instant, and the marker follows it.
    let mut scan = tiered(&log, 4, u64::MAX);
    scan.late.values_mut().for_each(|late| late.is_decided = true);
    assert_eq!((scan.cut().end, scan.cut().commits), (Some(4), [(PRODUCER, 1)].into()));
}

#[test]
fn a_cut_keeps_the_marker_of_a_tiered_transaction() {
    let kept = |log: &[Entry], offset| tiered(log, i64::MAX, offset).cut().tiered_markers;
    let log = [Plain(1), Plain(2), Commit(3), Plain(4), Commit(5)];
    assert_eq!(kept(&log, 2), [(PRODUCER, (Marker::Commit, 0))].into());
    assert_eq!(kept(&log, 3), [].into(), "the marker is copied");
    assert_eq!(kept(&[Plain(1), Data(2), Commit(3)], 1), [].into(), "a first sequence");
}

#[test]
fn a_replica_without_the_marker_of_a_tiered_transaction_follows_the_manifest() {
    let mut log = KafkaLog { start: 1, end: 2, ..KafkaLog::default() };
    (log.tiered_commits.at, log.tiered_commits.epochs) = (1, [(PRODUCER, 3)].into());
    let mut scan = tiered(&[Plain(1), Plain(2)], i64::MAX, u64::MAX);
    scan.spanning.finish(&log);
    assert_eq!(scan.cut().tiered_markers, [(PRODUCER, (Marker::Commit, 3))].into());
    log.tiered_commits.aborts.insert(8, 1);
    scan.spanning.finish(&log);
    assert_eq!(scan.cut().tiered_markers[&8], (Marker::Abort, 1));
}

#[test]
fn a_time_that_may_tear_a_tiered_transaction_is_reported() {
    let (entries, mut log) = ([Plain(1), Plain(2), Commit(4)], KafkaLog::default());
    let torn = |log: &KafkaLog, time_ms| tiered(&entries, time_ms, u64::MAX).torn_by_time(log);
    log.tiered_commits.at = 3;
    assert_eq!([torn(&log, 3).len(), torn(&log, 4).len()], [1, 0]);
    log.tiered_commits.at = 1;
    assert_eq!(torn(&log, 3).len(), 0, "it was not open at the manifest's end");
    log.tiered_commits.epochs.insert(PRODUCER, 0);
    assert_eq!(torn(&log, 3).len(), 1);
}

/// A coordinator's record: its status, epoch, start time and update time.
type State = (Status, i16, i64, i64);

#[derive(Debug, PartialEq)]
enum Outcome {
    Committed,
    Aborted,
    /// Aborted, with a note that it may be committed elsewhere.
    Reported,
}
use Outcome::{Aborted, Committed, Reported};
use Status::{CompleteCommit, Ongoing, PrepareAbort, PrepareCommit};

/// What becomes of the log's late transaction.
fn outcome(log: Scan, states: &[State], compacted_ms: i64) -> Outcome {
    let (time_ms, is_current) = (log.time_ms, log.is_current);
    let mut scans = BTreeMap::from([(("t".to_owned(), 0), log)]);
    let mut decider = Decider::new(&mut scans, time_ms);
    (decider.compacted_ms, decider.is_current) = (compacted_ms, is_current);
    for (status, epoch, started_ms, updated_ms) in states.iter().copied() {
        decider.decide(&saved::Saved {
            producer: Producer { id: PRODUCER, epoch },
            status,
            partitions: [("t".into(), 0)].into(),
            started_ms,
            updated_ms,
            ..saved::Saved::new(PRODUCER)
        });
    }
    let scan = scans.into_values().next().unwrap();
    match (scan.cut().commits.len(), scan.late[&PRODUCER].doubt()) {
        (1, None) => Committed,
        (0, None) => Aborted,
        (0, Some(_)) => Reported,
        other => panic!("{other:?}"),
    }
}

/// The same for a log whose front is gone, and a coordinator's log that is complete.
fn after_front(entries: &[Entry], states: &[State], time_ms: i64) -> Outcome {
    outcome(tiered(entries, time_ms, u64::MAX), states, i64::MIN)
}

#[test]
fn a_marker_after_the_instant_belongs_to_the_last_decision_before_it() {
    let states = [(PrepareCommit, 0, 10, 20), (Ongoing, 0, 30, 30), (PrepareCommit, 0, 30, 40)];
    assert_eq!(after_front(&[Plain(12), Commit(22), Data(31)], &states[..1], 21), Aborted);
    assert_eq!(after_front(&[Plain(1), Data(31), Commit(42)], &states, 35), Aborted);
    assert_eq!(after_front(&[Plain(1), Data(31), Commit(42)], &states, 41), Committed);
    assert_eq!(after_front(&[Plain(1), Data(-5000), Commit(22)], &states, 21), Committed);
}

#[test]
fn without_its_previous_marker_a_transaction_commits_only_if_all_that_fit_it_did() {
    let of = |written_ms, first, second| {
        let states =
            [(first, 0, 10_000, 20_000), (Ongoing, 0, 30_000, 30_000), (second, 0, 30_000, 40_000)];
        after_front(&[Plain(written_ms), Data(written_ms)], &states, i64::MAX)
    };
    // These may be event times, also if they fall within the first transaction.
    for written_ms in [2, 11_000, 19_700, 20_000, 20_900] {
        assert_eq!(of(written_ms, PrepareAbort, PrepareCommit), Reported);
        assert_eq!(of(written_ms, PrepareCommit, PrepareAbort), Reported);
        assert_eq!(of(written_ms, PrepareCommit, Ongoing), Reported);
        assert_eq!(of(written_ms, PrepareCommit, PrepareCommit), Committed);
        assert_eq!(of(written_ms, PrepareAbort, PrepareAbort), Aborted);
    }
    for written_ms in [29_990, 35_000] {
        assert_eq!(of(written_ms, PrepareAbort, PrepareCommit), Committed);
        assert_eq!(of(written_ms, PrepareCommit, PrepareAbort), Aborted);
        assert_eq!(of(written_ms, PrepareCommit, Ongoing), Aborted);
    }
    assert_eq!(of(50_000, PrepareCommit, PrepareCommit), Aborted, "the coordinator's replica lags");
}

#[test]
fn a_restarted_producer_withdraws_no_decision() {
    let states = [(PrepareCommit, 0, 10, 20), (Ongoing, 1, 30, 30)];
    assert_eq!(after_front(&[Plain(1), Data(2)], &states, i64::MAX), Committed);
}

#[test]
fn a_compacted_marker_does_not_pass_its_commit_on() {
    let states = [(PrepareCommit, 0, 10_000, 20_000), (Ongoing, 0, 30_000, 30_000)];
    let of = |base| {
        let mut scan = Scan { time_ms: i64::MAX, offset: u64::MAX, ..Scan::default() };
        let older = Marker::Commit.batch(5000, PRODUCER, 0, 0);
        scan.take(&older.base_offset(0).build_batch().view(), false);
        let mut batch = BatchBuilder::new(Codec::None).producer(PRODUCER, 0, 1).transactional();
        batch.push(30_000, None, Some(b"x"), &[]);
        scan.take(&batch.base_offset(base).build_batch().view(), false);
        scan.finish();
        outcome(scan, &states, i64::MIN)
    };
    assert_eq!(of(3), Aborted);
    assert_eq!(of(1), Committed, "without a gap, the timestamp does not matter");
}

#[test]
fn a_decision_that_may_be_compacted_is_reported_and_not_replaced() {
    let of = |written_ms, states: &[State], compacted_ms| {
        outcome(scan(&[Data(written_ms)], i64::MAX, u64::MAX), states, compacted_ms)
    };
    let next = [(Ongoing, 0, 10_700, 10_700), (PrepareCommit, 0, 10_700, 20_000)];
    assert_eq!(of(10_000, &next, 10_700), Reported);
    assert_eq!(of(10_700, &next, 10_700), Committed);
    assert_eq!(of(10_690, &next, 5000), Committed, "compaction ended before it was written");
    assert_eq!(of(10_000, &[(CompleteCommit, 0, 9990, 10_100)], 10_100), Reported);
}

#[test]
fn if_no_replica_lags_an_open_transaction_is_its_producers_last() {
    for written_ms in [2, 19_700, 90_000] {
        let of = |first, last| {
            let log = tiered(&[Plain(1), Data(written_ms)], i64::MAX, u64::MAX);
            let states = [(first, 0, 10_000, 20_000), (last, 0, 30_000, 40_000)];
            outcome(Scan { is_current: true, ..log }, &states, 20_000)
        };
        assert_eq!(of(PrepareAbort, PrepareCommit), Committed);
        assert_eq!(of(PrepareCommit, PrepareAbort), Aborted);
        assert_eq!(of(PrepareCommit, Ongoing), Aborted);
    }
}
