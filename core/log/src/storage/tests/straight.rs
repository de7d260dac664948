//! Stories about large batches, which go straight to their segment.

use super::*;
use crate::disk::{FileName, LogFile};
use crate::journal::Stored;
use crate::log::Log;
use crate::segment::Head;

const LARGE: usize = 3000;

fn config_straight() -> StorageConfig {
    let journal = JournalConfig { bytes: 1 << 20, ..config().journal };
    StorageConfig { straight_bytes_min: 2000, cache_bytes_max: 0, journal, ..config() }
}

fn booted(disk: Mem) -> Rig {
    let mut rig = Rig::with(disk, config_straight());
    rig.boot();
    rig.run();
    assert!(rig.recovered().is_some(), "{:?}", rig.notes);
    rig
}

/// A log whose directory is made and whose next large batch goes straight.
fn ready() -> (Rig, LogId) {
    let mut rig = booted(Mem::default());
    let log = rig.create("orders-0", 1);
    rig.storage.configure(log, LogConfig { segment_bytes: 20_000, ..small() });
    rig.append(log, 1, 100);
    rig.run();
    rig.wait(6);
    (rig, log)
}

fn bytes_to(rig: &Rig, wanted: fn(&FileName) -> bool) -> u64 {
    let written = rig.ops.iter().map(|op| match &op.kind {
        OpKind::Write { file, data, .. } if wanted(file) => data.len(),
        _ => 0,
    });
    written.sum()
}

#[test]
fn a_start_without_a_checkpoint_deletes_no_compacted_segment() {
    let (mut rig, log) = ready();
    rig.append(log, 1, LARGE);
    rig.run();
    assert_eq!(booted(rig.disk.clone()).storage.synced(log), Offset(2));
    let compacted = "orders-0/00000000000000000000.1.log";
    rig.disk.put(compacted, b"the only copy");
    let mut again = Rig::with(rig.disk, config_straight());
    again.boot();
    again.run();
    assert!(again.fatal().expect("refused").contains("would delete compacted segments"));
    assert!(again.disk.file(compacted).is_some());
}

#[test]
fn a_large_batch_is_written_once_and_the_journal_is_told() {
    let (mut rig, log) = ready();
    assert_eq!(rig.append(log, 1, LARGE), None, "no group has it yet");
    assert!(!rig.storage.is_synced());
    rig.flush();
    assert_eq!(bytes_to(&rig, |file| matches!(file, FileName::Journal(_))), 0);
    let segment = bytes_to(&rig, |file| matches!(file, FileName::Log(_, LogFile::Segment(_))));
    assert!(
        !segment.is_multiple_of(512) && segment > LARGE as u64 - 512,
        "up to the end of a block"
    );
    while bytes_to(&rig, |file| matches!(file, FileName::Journal(_))) == 0 {
        assert_eq!(rig.storage.synced(log), Offset(1));
        assert!(rig.step());
        rig.flush();
    }
    assert_eq!(bytes_to(&rig, |file| matches!(file, FileName::Journal(_))), 4096, "one block");
    rig.run();
    assert_eq!(rig.storage.synced(log), Offset(2));
    assert!(rig.storage.is_synced());
    assert_eq!(rig.read_all(log)[1].1.len(), LARGE);
}

#[test]
fn what_went_straight_survives_with_its_last_bytes() {
    let (mut rig, log) = ready();
    for n in 0..20 {
        rig.append(log, 1, if n % 3 == 2 { 50 } else { LARGE });
        if n % 4 == 0 {
            rig.run();
        }
        let (mut killed, mut dead) = (rig.disk.clone(), rig.disk.clone());
        let synced = rig.storage.synced(log).0;
        dead.lose_power();
        killed.full = false;
        for disk in [killed, dead] {
            let mut again = booted(disk);
            let end = again.storage.end(log).0;
            assert!(synced <= end && end <= n + 2, "{synced} {end}");
            assert_eq!(again.read_all(log).len() as u64, end);
            again.append(log, 1, LARGE);
            again.run();
            again.wait(6);
            let mut third = booted(again.disk.clone());
            assert_eq!(third.read_all(log).len() as u64, end + 1);
        }
    }
    assert!(rig.storage.segments(log).len() > 1);
}

#[test]
fn a_batch_that_fills_no_two_blocks_never_goes_straight() {
    let (mut rig, log) = ready();
    rig.storage.config.straight_bytes_min = 1;
    assert!(rig.append(log, 1, 900).is_some());
    assert_eq!(rig.append(log, 1, 1000), None);
}

#[test]
fn small_batches_wait_for_the_large_ones_of_their_own_log_only() {
    let (mut rig, log) = ready();
    let other = rig.create("orders-1", 2);
    rig.append(log, 1, LARGE);
    assert_eq!(rig.append(log, 1, 10), None);
    let seq = rig.append(other, 1, 10).expect("it joins the open group");
    rig.flush();
    while rig.storage.durable() < seq {
        let journal = |op: &DiskOp| matches!(op.done, Done::Group(_));
        let at = rig.ops.iter().position(journal).expect("a group is on its way");
        let first = rig.ops.remove(at).expect("it is there");
        rig.ops.push_front(first);
        assert!(rig.step());
        rig.flush();
    }
    assert_eq!((rig.storage.synced(other), rig.storage.synced(log)), (Offset(1), Offset(1)));
    rig.run();
    assert_eq!(rig.storage.synced(log), Offset(3));
}

#[test]
fn a_full_disk_and_a_cut_make_the_journal_take_large_batches() {
    let (mut rig, log) = ready();
    rig.disk.full = true;
    rig.append(log, 1, LARGE);
    rig.run();
    assert_eq!(rig.storage.synced(log), Offset(2), "the journal has room");
    rig.disk.full = false;
    rig.wait(20);
    rig.wait(20);
    assert_eq!(rig.append(log, 1, LARGE), None);
    rig.run();
    rig.storage.truncate(log, Offset(2));
    assert!(rig.append(log, 1, LARGE).is_some(), "a recovery would not know its place");
    rig.checkpoint();
    rig.run();
    assert!(rig.append(log, 1, LARGE).is_some(), "the first one behind a checkpoint");
    rig.run();
    assert_eq!(rig.append(log, 1, LARGE), None);
    rig.run();
    assert_eq!(booted(rig.disk.clone()).read_all(log).len(), 5);
}

#[test]
fn a_checkpoint_and_a_cut_do_not_wait_for_what_is_on_its_way() {
    for to in 1..=4 {
        let (mut rig, log) = ready();
        for len in [LARGE, 10, LARGE] {
            rig.append(log, 1, len);
        }
        rig.flush();
        if to == 4 {
            rig.checkpoint();
        } else {
            rig.storage.truncate(log, Offset(to));
        }
        rig.run();
        assert_eq!(rig.storage.synced(log), Offset(to));
        rig.append(log, 1, LARGE);
        rig.run();
        rig.wait(6);
        assert_eq!(rig.read_all(log).len() as u64, to + 1);
        assert_eq!(booted(rig.disk.clone()).read_all(log).len() as u64, to + 1);
    }
}

#[test]
fn a_power_failure_may_destroy_the_block_that_a_large_batch_shares_with_the_next() {
    let (mut rig, log) = ready();
    for len in [LARGE, LARGE, 700] {
        rig.append(log, 1, len);
    }
    rig.run();
    let mut disk = rig.disk.clone();
    let segment = disk.file("orders-0/00000000000000000000.log").expect("it was written");
    // Behind the small batch, the two large ones.
    let end = (0..3).fold(0, |at, _| {
        at + 12 + u32::from_be_bytes(*segment[at + 8..].first_chunk().unwrap()) as usize
    });
    assert!(!end.is_multiple_of(512) && segment.len() > end, "the next one begins in its block");
    segment[end - end % 512..][..512].fill(0xa5);
    assert_eq!(booted(disk).read_all(log), rig.read_all(log));
}

#[test]
fn what_a_recovery_took_for_another_segment_counts_where_it_is() {
    let (wall, seq) = (Wall(1), GroupSeq(1));
    let mut log = Log::new(dir("orders-0", 1), [1; 16], 0, small());
    let append = |log: &mut Log, rolls, timestamp| {
        let batch = batch(log.end, 1, 50, timestamp);
        let head = Head::of(&batch).expect("it has records");
        log.append(wall, head, rolls, batch);
        log.tell(seq, head.next, head.bytes.into());
        log.segments.last().expect("it has one").bytes
    };
    let bytes = append(&mut log, true, 1000);
    log.append_lost(wall, seq, Offset(1), Offset(2));
    append(&mut log, true, 9000);
    let large = batch(Offset(3), 1, LARGE, 2000);
    let stored = Stored::new(Offset(0), 3 * bytes, large.bytes(), 0);
    log.append_stored(wall, seq, Head::of(&large).expect("it has records"), &stored);
    assert_eq!(log.segments.len(), 1);
    assert_eq!(
        (log.segments[0].max_timestamp, log.segments[0].max_timestamp_last),
        (9000, Offset(2))
    );
}

#[test]
fn recovery_restores_the_index_of_direct_writes_whatever_follows() {
    let indexes = |rig: &mut Rig| {
        ["index", "timeindex"]
            .map(|kind| rig.disk.file(&format!("orders-0/{:020}.{kind}", 0)).cloned().unwrap())
    };
    let (mut rig, log) = ready();
    rig.checkpoint(); // stores the index interval
    for _ in 0..6 {
        rig.append(log, 1, LARGE);
        rig.run();
    }
    let crashed = rig.disk.clone();
    rig.checkpoint();
    let whole = indexes(&mut rig);
    assert_eq!(whole[0].len(), 5 * 8);
    for (loses_power, rolls) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut again = Rig::with(crashed.clone(), config_straight());
        if loses_power {
            again.disk.lose_power();
        }
        again.boot();
        while !again.storage.is_serving() {
            again.flush();
            assert!(again.step());
        }
        if rolls {
            again.append(log, 1, LARGE);
        }
        again.run();
        again.checkpoint();
        assert_eq!(again.storage.segments(log).len(), 1 + usize::from(rolls));
        assert_eq!(indexes(&mut again), whole, "{loses_power} {rolls}");
    }
}

#[test]
fn a_check_reads_the_large_batches_that_follow_the_checkpoint() {
    let (mut rig, log) = ready();
    for _ in 0..10 {
        rig.append(log, 1, LARGE);
        rig.run();
    }
    rig.disk.lose_power();
    let (sum, problems) = super::checking::checked(&rig.disk);
    assert_eq!((sum.segments, sum.batches, problems), (2, 11, vec![]));
    let path = "orders-0/00000000000000000000.log";
    rig.disk.file(path).expect("it is durable")[5000] ^= 1;
    let (_, problems) = super::checking::checked(&rig.disk);
    assert!(matches!(&problems[..], [problem] if problem.file == path), "{problems:?}");
}

#[test]
fn a_check_says_that_it_skips_the_large_batches_of_a_truncated_log() {
    let (mut rig, log) = ready();
    for _ in 0..3 {
        rig.append(log, 1, LARGE);
        rig.run();
    }
    rig.storage.truncate(log, Offset(3));
    rig.run();
    rig.disk.lose_power();
    let (_, problems) = super::checking::checked(&rig.disk);
    let is_told = problems.iter().any(|problem| problem.what.contains("were not verified"));
    assert!(is_told, "{problems:?}");
}
