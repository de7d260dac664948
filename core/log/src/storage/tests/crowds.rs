//! Many logs with a trickle each: file operations follow the bytes, not the time or the logs.

use super::*;
use crate::disk::{DirName, FileName, LogFile};

const LOGS: u64 = 20;

/// Logs that have their files, and nothing to write. Only the story takes checkpoints.
fn crowd(idle_logs: u64) -> Rig {
    let journal = JournalConfig {
        bytes: 16 << 20,
        file_bytes: 8 << 20,
        first_file_bytes: 8 << 20,
        ..config().journal
    };
    let config = StorageConfig {
        journal,
        crowded_logs: 4,
        cache_bytes_max: 1 << 20,
        write_bytes_min: 64 << 10,
        piece_bytes_max: 128 << 10,
        piece_grain_bytes: 4096,
        sync_bytes_max: 1 << 20,
        ..config()
    };
    let mut rig = Rig::with(Mem::default(), config);
    rig.boot();
    rig.run();
    for n in 1..=LOGS + idle_logs {
        rig.storage.create(dir(&format!("t-{n}"), n), [1; 16], 0, LogConfig::default());
        rig.append(LogId(n), 1, 1000);
        rig.run();
    }
    rig.pace(30);
    rig.checkpoint();
    rig.run();
    assert_eq!((rig.storage.space.unwritten_bytes, rig.storage.is_checkpointing()), (0, false));
    rig
}

/// Like [`Rig::run`]. Returns the operations on the logs' files.
fn run(rig: &mut Rig) -> Vec<OpKind> {
    let mut ops = Vec::new();
    loop {
        rig.flush();
        let Some(op) = rig.ops.front() else { return ops };
        ops.extend(matches!(op.done, Done::Segment { .. }).then(|| op.kind.clone()));
        rig.step();
    }
}

/// Each of the first logs gets a record every 4 ms, nearly a linger.
fn trickle(rig: &mut Rig, rounds: u64) -> Vec<OpKind> {
    let round = |_| {
        (1..=LOGS).for_each(|n| _ = rig.append(LogId(n), 1, 1000));
        let ops = run(rig);
        rig.now.mono = rig.now.mono.after_ms(4);
        ops
    };
    (0..rounds).flat_map(round).collect()
}

fn is_sync(op: &OpKind) -> bool {
    matches!(op, OpKind::Sync { .. } | OpKind::SyncDir { .. })
}

#[test]
fn a_trickle_costs_each_log_one_write_and_one_sync_for_a_checkpoint() {
    for idle_logs in [0, 100] {
        let mut rig = crowd(idle_logs);
        assert_eq!(trickle(&mut rig, 15).len(), 0);
        rig.checkpoint();
        let ops = run(&mut rig);
        assert!(!rig.storage.is_checkpointing());
        // Two full waves, and the rest.
        let runs: Vec<_> = ops.chunk_by(|a, b| is_sync(a) == is_sync(b)).map(<[_]>::len).collect();
        assert_eq!(runs, [8, 8, 8, 8, 4, 4]);
        rig.disk.lose_power();
        assert_eq!(Rig::booted(rig.disk.clone()).read_all(LogId(1)), expected(0, 16, 1000));
    }
}

#[test]
fn a_crowd_is_written_once_appends_stop_or_it_has_waited_too_long() {
    let mut rig = crowd(0);
    trickle(&mut rig, 3);
    assert_eq!(
        rig.storage.writes.deadline(&rig.storage.config, true),
        Some(rig.now.mono.after_ms(1))
    );
    rig.pace(30);
    assert_eq!(rig.storage.space.unwritten_bytes, 0);

    trickle(&mut rig, 1);
    for _ in 0..80 {
        assert!(rig.storage.space.unwritten_bytes > 0);
        rig.append(LogId(1), 1, 1);
        rig.run();
        rig.now.mono = rig.now.mono.after_ms(4);
    }
    assert_eq!(rig.storage.log(LogId(2)).written, Offset(5));
}

#[test]
fn a_thinned_index_has_no_holes_and_no_long_gaps() {
    let mut rig = crowd(0);
    for _ in 0..20 {
        trickle(&mut rig, 8);
        rig.checkpoint();
        run(&mut rig);
    }
    let segment = rig.storage.segments(LogId(1))[0];
    let index = rig.disk.file("t-1/00000000000000000000.index").expect("it was made").clone();
    let entries = index.as_chunks().0.iter().map(crate::segment::IndexEntry::decode);
    let positions: Vec<u64> = entries.map(|entry| u64::from(entry.position)).collect();
    assert_eq!(positions.len(), segment.index_entries as usize);
    assert!(positions.len() < segment.bytes as usize / 4096 / 2, "{positions:?}");
    let all = [&[0], &positions[..], &[segment.bytes]].concat();
    assert!(
        all.windows(2).all(|pair| pair[0] < pair[1] && pair[1] - pair[0] < 64 << 10),
        "{all:?}"
    );
}

#[test]
fn a_busy_log_makes_room_in_the_cache_for_those_that_linger() {
    let mut rig = crowd(0);
    rig.storage.config.cache_bytes_max = 200 << 10;
    trickle(&mut rig, 1);
    for _ in 0..100 {
        rig.append(LogId(1), 1, 10_000);
        rig.run();
        rig.wait(1);
        assert!(rig.storage.cached_bytes <= 200 << 10);
    }
    assert_eq!(rig.storage.log(LogId(2)).written, Offset(1));
}

#[test]
fn new_logs_get_their_directories_in_waves_that_pause_for_the_journal() {
    let mut rig = crowd(0);
    trickle(&mut rig, 1);
    for n in 101..=116 {
        rig.storage.create(dir(&format!("t-{n}"), n), [1; 16], 0, LogConfig::default());
        rig.append(LogId(n), 1, 10);
    }
    while !rig.ops.iter().any(|op| matches!(op.kind, OpKind::MakeDir { .. })) {
        rig.flush();
        assert!(rig.step());
    }
    rig.now.mono = rig.now.mono.after_ms(1);
    rig.append(LogId(1), 1, 10);
    let ops = run(&mut rig);
    let count = |is: fn(&OpKind) -> bool| ops.iter().filter(|op| is(op)).count();
    assert_eq!(count(|op| matches!(op, OpKind::MakeDir { .. })), 2);
    assert_eq!(
        count(|op| matches!(op, OpKind::Sync { file: FileName::Log(_, LogFile::Metadata) })),
        2
    );
    assert!(ops.is_sorted_by_key(is_sync));
    assert!(matches!(ops.last(), Some(OpKind::SyncDir { dir: DirName::Root })));
    assert_eq!(rig.storage.wave_due(), Some(Mono(rig.now.mono.0 + 500_000)));
}

#[test]
fn a_checkpoint_beside_appends_has_small_waves_unless_the_node_stops() {
    for (urgency, expected) in [(Urgency::Awaited, 2), (Urgency::Immediate, 8)] {
        let mut rig = crowd(0);
        trickle(&mut rig, 15);
        rig.append(LogId(1), 1, 10);
        run(&mut rig);
        rig.checkpoint();
        rig.storage.hurry_checkpoint(urgency);
        // Their index entries must not cost two more files each.
        let ops = trickle(&mut rig, 1);
        assert!(!rig.storage.is_checkpointing());
        let longest = ops.chunk_by(|a, b| is_sync(a) == is_sync(b)).map(<[_]>::len).max();
        assert_eq!((longest, ops.len() as u64), (Some(expected), 2 * LOGS));
    }
}
