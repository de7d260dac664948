//! Files of deleted segments are overwritten by new ones, and their records leave in time.

use super::*;

const KEEP_MS: u64 = 10_000;
/// Five batches of one such record fill a segment.
const VALUE_BYTES: usize = 1100;

fn recycling(bytes_max: u64) -> StorageConfig {
    let recycle = RecycleConfig { bytes_max, file_bytes_min: 1000, keep_ms: KEEP_MS };
    StorageConfig { recycle, cache_bytes_max: 0, ..config() }
}

fn append(rig: &mut Rig, log: LogId, batches: u32) {
    for _ in 0..batches {
        rig.append(log, 1, VALUE_BYTES);
        rig.run();
        rig.pace(10);
    }
}

/// A log with the segments 0, 5 and 10, of which the first two were just deleted.
fn with_spares(config: StorageConfig) -> (Rig, LogId) {
    let mut rig = Rig::with(Mem::default(), config);
    rig.boot();
    rig.run();
    let log = rig.create("t-0", 1);
    append(&mut rig, log, 15);
    rig.storage.set_start(log, Offset(10));
    rig.run();
    (rig, log)
}

fn path(base: u64) -> String {
    format!("t-0/{base:020}.log")
}

/// The base offsets of the segment files.
fn files(rig: &Rig) -> Vec<u64> {
    let names = rig.disk.list("t-0");
    names.iter().filter_map(|name| name.strip_suffix(".log")?.parse().ok()).collect()
}

/// The offsets of which a run of bytes is in any segment file, from 1 on.
fn records_on_disk(rig: &mut Rig) -> Vec<u8> {
    let mut found = BTreeSet::new();
    for base in files(rig) {
        let runs = rig.disk.file(&path(base)).expect("it is listed").chunk_by(|a, b| a == b);
        found.extend(runs.filter(|run| run.len() >= 20 && run[0] > 0).map(|run| run[0]));
    }
    found.into_iter().collect()
}

#[test]
fn a_new_segment_overwrites_the_newest_spare() {
    let (mut rig, log) = with_spares(recycling(1 << 20));
    assert_eq!(files(&rig), [0, 5, 10]);
    assert_eq!(rig.disk.list("t-0").len(), 6, "only the live segment has indexes");
    append(&mut rig, log, 1);
    assert_eq!(files(&rig), [0, 10, 15]);
    assert_eq!(rig.storage.recycling().1, 1);
    let full = rig.storage.segments(log)[0].bytes as usize;
    assert_eq!(rig.disk.file(&path(15)).map(|file| file.len()), Some(full));
    assert_eq!(rig.read_all(log), expected(10, 16, VALUE_BYTES));
}

#[test]
fn deleted_records_leave_the_disk_at_their_deadline() {
    let (mut rig, log) = with_spares(recycling(1 << 20));
    append(&mut rig, log, 1);
    assert_eq!(records_on_disk(&mut rig)[..6], [1, 2, 3, 4, 6, 7]);
    assert!(rig.storage.deadline().is_some_and(|at| at <= rig.now.mono.after_ms(KEEP_MS)));
    rig.wait(KEEP_MS);
    assert_eq!(records_on_disk(&mut rig), [10, 11, 12, 13, 14, 15]);
    assert_eq!(rig.storage.recycling().0, 0);
    append(&mut rig, log, 6);
    assert_eq!(rig.read_all(log), expected(10, 22, VALUE_BYTES));
}

#[test]
fn a_segment_that_closes_early_has_no_old_bytes() {
    for is_written in [false, true] {
        let (mut rig, log) = with_spares(recycling(1 << 20));
        rig.append(log, 1, VALUE_BYTES);
        if is_written {
            rig.pace(10);
        }
        rig.storage.end_segment(log);
        append(&mut rig, log, 1);
        let bytes = rig.storage.segments(log)[1].bytes as usize;
        let file = rig.disk.file(&path(15)).expect("it was written");
        assert_eq!(file.len(), if is_written { bytes.next_multiple_of(512) } else { bytes });
        assert!(file[bytes..].iter().all(|byte| *byte == 0));
    }
}

#[test]
fn a_power_loss_at_any_operation_shows_no_old_record() {
    for operations in 0.. {
        let (mut rig, log) = with_spares(recycling(1 << 20));
        rig.fuel = rig.done + operations;
        append(&mut rig, log, 7);
        let (synced, is_over) = (rig.storage.synced(log).0, rig.done < rig.fuel);
        rig.disk.lose_power();
        let mut again = Rig::booted(rig.disk);
        again.pace(100);
        let end = again.storage.end(log).0;
        assert!(end >= synced, "after {operations} operations");
        assert_eq!(again.read_all(log), expected(10, end, VALUE_BYTES));
        assert!(files(&again).iter().all(|base| *base >= 10), "the sweep removes spares");
        if is_over {
            return assert_eq!(end, 22);
        }
    }
}

#[test]
fn the_pool_is_bounded_by_its_size_and_by_the_free_space() {
    assert_eq!(files(&with_spares(recycling(0)).0), [10]);
    assert_eq!(files(&with_spares(recycling(7000)).0), [0, 10]);
    let (mut rig, _) = with_spares(recycling(1 << 20));
    rig.now.disk_free = rig.storage.config.reserve_bytes * 5 / 4 + 30_000;
    rig.run();
    assert_eq!(files(&rig), [5, 10]);
}

#[test]
fn a_quiet_log_keeps_no_file() {
    let (mut rig, log) = with_spares(recycling(1 << 20));
    append(&mut rig, log, 11);
    rig.wait(KEEP_MS);
    rig.storage.set_start(log, Offset(25));
    rig.run();
    assert_eq!(files(&rig), [25]);
}

#[test]
fn a_shutdown_removes_the_deleted_records() {
    let (mut rig, log) = with_spares(recycling(1 << 20));
    append(&mut rig, log, 1);
    let mut out = Vec::new();
    rig.storage.stop_recycling(rig.now, &mut out);
    rig.ops.extend(out);
    rig.storage.set_start(log, Offset(15));
    rig.run();
    assert_eq!(records_on_disk(&mut rig), [15]);
}

#[test]
fn a_log_that_restarts_at_lower_offsets_drops_its_spares() {
    let (mut rig, log) = with_spares(recycling(1 << 20));
    rig.storage.restart(log, Offset(0), Epoch(0), &Bytes::new());
    append(&mut rig, log, 7);
    rig.wait(KEEP_MS);
    assert_eq!((files(&rig), rig.storage.recycling()), (vec![0, 5], (0, 0)));
    assert_eq!(rig.read_all(log), expected(0, 7, VALUE_BYTES));
}

#[test]
fn a_spare_that_cannot_be_renamed_is_removed_later() {
    let (mut rig, log) = with_spares(recycling(1 << 20));
    rig.disk.denies = true;
    append(&mut rig, log, 1);
    rig.disk.denies = false;
    rig.wait(5000);
    assert_eq!((files(&rig), rig.fatal()), (vec![10, 15], None));
    assert_eq!(rig.read_all(log), expected(10, 16, VALUE_BYTES));
}

#[test]
fn the_sweep_truncates_a_closed_segment_whose_truncation_was_lost() {
    let (mut rig, log) = with_spares(recycling(0));
    append(&mut rig, log, 1);
    rig.checkpoint();
    rig.run();
    rig.disk.file(&path(10)).expect("it is live").extend([9; 9000]);
    let mut again = Rig::booted(rig.disk);
    assert_eq!(again.disk.file(&path(10)).map(|file| file.len()), Some(8192));
}

#[test]
fn a_dump_does_not_list_old_batches() {
    let file = [15, 6, 7].map(|base| batch(Offset(base), 1, 100, 0).into_bytes());
    let (size, file) = (file[0].len(), Bytes::from(file.concat()));
    let lines: Vec<_> = crate::segment::dump_segment(file, 15).collect();
    assert!(lines[0].starts_with("0: offsets 15..=15"));
    let old = format!("{size}: {} bytes of batches below offset 15, not in use", 2 * size);
    assert_eq!(lines[1..], [old]);
}

#[test]
fn a_dump_tells_padding_from_zeroed_batches() {
    let last_line = |following| {
        let [first, last] = [15, following].map(|base| batch(Offset(base), 1, 100, 0).into_bytes());
        let mut file = first.to_vec();
        file.resize(crate::disk::BLOCK_BYTES, 0);
        file.extend([&last[30..], &last[..]].concat());
        crate::segment::dump_segment(file.into(), 15).last().expect("a line")
    };
    assert!(last_line(7).contains("zero padding"));
    assert!(last_line(40).contains("not a batch"));
}

#[test]
fn a_spare_loses_what_lay_beyond_its_batches() {
    let (mut rig, log) = with_spares(recycling(1 << 20));
    rig.disk.file(&path(5)).expect("it is kept").extend([99; 9000]);
    append(&mut rig, log, 1);
    assert!(!records_on_disk(&mut rig).contains(&99));
}

#[test]
fn a_reused_file_that_is_deleted_leaves_the_pool() {
    let (mut rig, log) = with_spares(recycling(7000));
    append(&mut rig, log, 1);
    rig.storage.set_start(log, Offset(16));
    rig.run();
    assert_eq!((files(&rig), rig.storage.recycling()), (vec![], (0, 1)));
}
