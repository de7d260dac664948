//! Clean-ups that fail, and directory names that cannot be used.

use super::*;

/// A log with several segments in files.
fn written(rig: &mut Rig, name: &str, id: u64) -> LogId {
    let log = rig.create(name, id);
    for _ in 0..60 {
        rig.append(log, 3, 100);
    }
    rig.run();
    rig.pace(50);
    log
}

fn warnings(rig: &Rig) -> usize {
    rig.notes.iter().filter(|note| matches!(note, Note::Warning(_))).count()
}

#[test]
fn segments_that_cannot_be_unlinked_are_retried_less_and_less_often() {
    let mut rig = Rig::booted(Mem::default());
    let log = written(&mut rig, "orders-0", 1);
    let first = "orders-0/00000000000000000000.log";
    rig.disk.denies = true;
    rig.storage.set_start(log, Offset(150));
    rig.run();
    assert_eq!((rig.fatal(), warnings(&rig), rig.storage.room()), (None, 1, Room::Free));
    assert!(rig.storage.cleanup_failures() > 1 && rig.disk.file(first).is_some());
    (0..100).for_each(|_| rig.wait(5000));
    assert_eq!(warnings(&rig), 25);
    rig.disk.denies = false;
    rig.wait(600_000);
    assert!(rig.disk.file(first).is_none());
    assert_eq!(rig.read_all(log), expected(150, 180, 100));
}

#[test]
fn a_directory_that_cannot_be_renamed_does_not_hold_up_its_successor() {
    let mut rig = Rig::booted(Mem::default());
    let old = written(&mut rig, "orders-0", 1);
    rig.disk.denies = true;
    rig.storage.delete(old);
    rig.run();
    let new = written(&mut rig, "orders-0", 2);
    assert_eq!(rig.storage.holdings().unwritten_bytes, 0);

    let mut rig = Rig::booted(rig.disk);
    assert_eq!(rig.disk.list(""), ["checkpoint", "journal", "orders-0", "orders-0.2"]);
    rig.disk.denies = false;
    rig.wait(5000);
    assert_eq!(rig.disk.list(""), ["checkpoint", "journal", "orders-0.2"]);
    assert_eq!((rig.read_all(new), rig.fatal()), (expected(0, 180, 100), None));
}

#[test]
fn a_name_clashes_with_other_spellings_until_their_directories_are_gone() {
    let mut rig = Rig::booted(Mem::default());
    let name = |rig: &mut Rig, name: &str, id| {
        let log = written(rig, name, id);
        rig.storage.dir(log).name.to_string()
    };
    assert_eq!(name(&mut rig, "orders-0", 1), "orders-0");
    let mut rig = Rig::booted(rig.disk);
    assert_eq!(name(&mut rig, "Orders-0", 2), "Orders-0.2");
    rig.storage.delete(LogId(1));
    assert_eq!(name(&mut rig, "ORDERS-0", 3), "ORDERS-0.3");
    assert_eq!(name(&mut rig, "oRDERS-0", 4), "oRDERS-0");
    assert_eq!(name(&mut rig, &format!("{}-100000", "t".repeat(249)), 5).len(), 255);
}

#[test]
fn spellings_that_an_older_release_created_keep_their_directories() {
    let mut rig = Rig::booted(Mem::default());
    let lower = written(&mut rig, "orders-0", 1);
    rig.storage.spellings = Spellings::default();
    let upper = written(&mut rig, "Orders-0", 2);
    let mut rig = Rig::booted(rig.disk);
    assert_eq!(rig.disk.list(""), ["Orders-0", "checkpoint", "journal", "orders-0"]);
    assert_eq!([lower, upper].map(|log| rig.read_all(log).len()), [180, 180]);
}
