//! Writes that a truncation overtakes.

use super::*;

const SEGMENT: &str = "orders-0/00000000000000000000.log";

/// A checkpointed batch, and a truncated one that was written to the same block and not synced.
fn truncated_after_a_write() -> (Rig, LogId) {
    let mut rig = Rig::booted(Mem::default());
    let log = rig.create("orders-0", 1);
    rig.append(log, 1, 100);
    rig.checkpoint();
    rig.run();
    rig.append(log, 1, 100);
    rig.run();
    rig.wait(6);
    assert!(rig.disk.is_dirty(SEGMENT));
    rig.storage.truncate(log, Offset(1));
    rig.run();
    (rig, log)
}

#[test]
fn a_checkpoint_syncs_the_block_that_a_truncated_batch_was_written_to() {
    for continues in [false, true] {
        let (mut rig, log) = truncated_after_a_write();
        if continues {
            rig.append(log, 1, 100);
        }
        rig.checkpoint();
        rig.run();
        assert!(!rig.disk.is_dirty(SEGMENT), "continues: {continues}");
        assert_eq!(rig.storage.checkpointed(log), rig.storage.end(log));
    }
}

#[test]
fn a_restart_syncs_the_segment_that_it_mends_and_cuts() {
    let (rig, log) = truncated_after_a_write();
    let mut again = Rig::booted(rig.disk.clone());
    assert!(!again.disk.is_dirty(SEGMENT), "mended");
    again.append(log, 1, 100);
    again.checkpoint();
    again.run();
    assert!(!again.disk.is_dirty(SEGMENT), "cut");
    assert_eq!(again.read_all(log), expected(0, 2, 100));
}

#[test]
fn a_directory_that_was_being_made_during_a_truncation_is_deleted_with_its_log() {
    let mut rig = Rig::booted(Mem::default());
    let log = rig.create("orders-0", 1);
    rig.append(log, 1, 8000);
    while !rig.storage.log(log).writer.busy() {
        rig.flush();
        assert!(rig.step());
    }
    rig.storage.truncate(log, Offset(0));
    rig.run();
    assert!(!rig.disk.list("orders-0").is_empty());
    rig.storage.delete(log);
    rig.run();
    assert!(!rig.disk.list("").iter().any(|name| name.starts_with("orders")));
}
