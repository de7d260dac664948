//! Which batches bypass the journal.

use super::*;
use sordini_marks::Mark;

/// A log needs 4,000 bytes in batches of 1,024, while 16,000 wait on the node.
fn booted(disk: Mem) -> Rig {
    let journal = JournalConfig { bytes: 1 << 20, ..config().journal };
    let config = StorageConfig { straight_bytes_min: 16_000, pieces_max: 4, journal, ..config() };
    let mut rig = Rig::with(disk, config);
    rig.boot();
    rig.run();
    assert!(rig.recovered().is_some(), "{:?}", rig.notes);
    rig
}

/// Logs with a directory and one durable record each.
fn with_logs(count: u64) -> (Rig, Vec<LogId>) {
    let mut rig = booted(Mem::default());
    let logs: Vec<LogId> = (1..=count).map(|n| rig.create(&format!("t-{n}"), n)).collect();
    for log in &logs {
        rig.storage.configure(*log, LogConfig { segment_bytes: 20_000, ..small() });
        rig.append(*log, 1, 100);
    }
    rig.run();
    rig.wait(6);
    (rig, logs)
}

/// Appends batches of `len` bytes to each log in one turn. Returns how many bypassed the journal.
fn bypassed(logs: u64, batches: u64, len: usize) -> u64 {
    let (mut rig, logs) = with_logs(logs);
    for log in (0..batches).flat_map(|_| &logs) {
        rig.append(*log, 1, len);
    }
    rig.run();
    assert!(rig.storage.is_synced());
    rig.storage.marks.of(Mark::WentStraight)
}

#[test]
fn the_bytes_of_the_log_and_of_the_node_decide() {
    assert_eq!(bypassed(1, 1, 5000), 0, "an idle disk takes the path with one sync");
    assert_eq!(bypassed(4, 1, 5000), 4);
    assert_eq!(bypassed(6, 1, 5000), 4, "the others would wait for a free slot");
    assert_eq!(bypassed(4, 3, 1500), 12, "the batches of a commit add up");
    assert_eq!(bypassed(12, 1, 1500), 0, "too few bytes for a sync of each log");
    assert_eq!(bypassed(1, 30, 600), 0, "the journal would get most of each batch anyway");
}

#[test]
fn a_held_batch_joins_the_commit_batch_that_it_would_have_joined_anyway() {
    let (mut rig, logs) = with_logs(2);
    rig.append(logs[0], 1, 10);
    rig.flush();
    let (next, room) = (rig.storage.open_seq(), rig.storage.room_bytes());
    assert_eq!(rig.append(logs[1], 1, 1500), None);
    rig.append(logs[1], 1, 10);
    rig.flush();
    assert!(rig.storage.told(logs[1]).is_empty());
    assert!(rig.storage.room_bytes() < room - 1500, "it counts against the journal's capacity");
    while rig.storage.durable() < next {
        assert!(rig.step());
        rig.flush();
    }
    assert_eq!(rig.storage.synced(logs[1]), Offset(3));
}

#[test]
fn held_batches_survive_a_checkpoint_and_go_with_a_truncation_or_deletion() {
    let (mut rig, logs) = with_logs(3);
    for log in logs.iter().chain(&logs) {
        rig.append(*log, 1, 1500);
    }
    rig.storage.truncate(logs[0], Offset(2));
    rig.storage.delete(logs[1]);
    rig.checkpoint();
    rig.run();
    rig.disk.lose_power();
    let mut again = booted(rig.disk);
    assert_eq!([0, 2].map(|n| again.read_all(logs[n]).len()), [2, 3]);
    assert!(!again.storage.contains(logs[1]));
}

#[test]
fn a_power_failure_after_any_operation_keeps_what_was_durable() {
    let (mut rig, logs) = with_logs(3);
    for turn in 0..150 {
        if turn % 10 < 2 && rig.storage.room() == Room::Free {
            for n in 0..7 {
                rig.append(logs[n % 3], 1, [1500, 2500, 40, 1100][(turn + n) % 4]);
            }
        }
        rig.flush();
        rig.step();
        let mut disk = rig.disk.clone();
        disk.lose_power();
        let mut again = booted(disk);
        for log in &logs {
            let (kept, appended) = (again.read_all(*log), rig.read_all(*log));
            assert!(kept.len() as u64 >= rig.storage.synced(*log).0, "turn {turn}");
            assert!(appended.starts_with(&kept), "turn {turn}");
        }
    }
    for mark in [Mark::StraightUnderLoad, Mark::HeldForJournal] {
        assert!(rig.storage.marks.of(mark) > 0, "{mark:?}");
    }
}
