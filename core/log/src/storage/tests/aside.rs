//! Records that are set aside before their log deletes them.

use super::*;

const KEPT: &str = "orders-0.1.1.7.0-361-kept";

/// Its last batch is only in the journal.
fn partly_written() -> (Rig, LogId) {
    let (mut rig, log) = half_cold();
    rig.wait(1);
    rig.append(log, 1, 100);
    rig.run();
    assert!(rig.storage.log(log).written < Offset(361));
    (rig, log)
}

/// The records in [`KEPT`], up to the first that is missing.
fn kept_end(disk: &mut Mem) -> i64 {
    let (mut names, mut end) = (disk.list(KEPT), 0);
    names.sort();
    for name in names {
        let path = format!("{KEPT}/{}", name.rsplit('/').next().expect("a name"));
        for placed in sordini_wire::batch::walk(disk.file(&path).expect("listed")).flatten() {
            if placed.batch.base_offset() == end && placed.batch.check_crc().is_ok() {
                end = placed.batch.next_offset();
            }
        }
    }
    end
}

#[test]
fn no_power_loss_takes_records_that_are_deleted_at_once() {
    let (start, log) = partly_written();
    let mut outcomes = BTreeSet::new();
    for steps in 0..80 {
        let mut rig = start.clone();
        rig.fuel = rig.done + steps;
        rig.storage.set_aside_now(log, Offset(361), 7);
        rig.storage.restart(log, Offset(0), Epoch(0), &Bytes::new());
        rig.run();
        rig.disk.lose_power();
        let mut again = Rig::booted(rig.disk);
        let is_deleted = again.storage.end(log) == Offset(0);
        match is_deleted {
            true => assert_eq!(kept_end(&mut again.disk), 361, "after {steps} steps"),
            false => assert_eq!(again.read_all(log).len(), 361, "after {steps} steps"),
        }
        outcomes.insert(is_deleted);
    }
    assert_eq!(outcomes.len(), 2);
}

#[test]
fn a_full_disk_delays_it_and_only_the_owner_removes_it() {
    let (mut rig, log) = partly_written();
    rig.disk.full = true;
    assert!(!rig.storage.set_aside(log, Offset(361), 7));
    rig.run();
    rig.wait(1000);
    assert!(!rig.storage.set_aside(log, Offset(361), 7));
    rig.disk.full = false;
    rig.wait(1000);
    assert!(rig.storage.set_aside(log, Offset(361), 7) && rig.storage.set_aside(log, Offset(9), 7));
    rig.storage.delete(log);
    rig.run();

    let mut again = Rig::booted(rig.disk);
    assert_eq!(Vec::from_iter(again.storage.asides().map(Aside::name)), [KEPT]);
    assert_eq!(kept_end(&mut again.disk), 361);
    again.storage.remove_aside((log, 1));
    again.wait(1);
    assert!(!again.disk.list("").iter().any(|name| name.starts_with("orders")));
}

#[test]
fn a_directory_of_an_earlier_process_may_be_incomplete() {
    let (mut rig, log) = partly_written();
    rig.storage.set_aside(log, Offset(361), 7);
    rig.fuel = rig.done + 2;
    rig.run();
    let mut again = Rig::booted(rig.disk);
    assert!(!again.storage.set_aside(log, Offset(361), 7));
    again.wait(1);
    assert!(again.storage.set_aside(log, Offset(361), 7));
    assert_eq!(again.storage.aside_count(), 2);
}
