//! The tools leave alone what they have not written: sources, foreign files and hard links.

use super::cluster::partition_dir;
use super::integrity::{back_up, restored};
use super::{ok, run};
use crate::shell::{Shell, scratch, text};
use std::fs;
use std::path::{Path, PathBuf};

/// All files below a directory with their contents, but for the lock.
fn contents(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut all = Vec::new();
    for path in fs::read_dir(dir).expect("listed").map(|entry| entry.expect("an entry").path()) {
        match path.is_dir() {
            true => all.extend(contents(&path)),
            false if path.ends_with(".lock") => {}
            false => all.push((path.clone(), fs::read(&path).expect("read"))),
        }
    }
    all.sort_unstable();
    all
}

#[test]
fn a_repeated_restore_keeps_the_backup_that_lies_in_its_target() {
    let dir = scratch();
    let (data, new) = (dir.path().join("data"), dir.path().join("new"));
    let shell = Shell::new(&data);
    shell.fed("produce t", "one\n");
    shell.fed("produce u", "two\n");
    // As `rm -r DIR/*` leaves a data directory.
    fs::create_dir(&new).expect("made");
    fs::copy(data.join(".sordini"), new.join(".sordini")).expect("copied");
    let backup = new.join("backup-2026-12-28");
    back_up(&shell, &data, &backup, true);
    fs::remove_dir_all(partition_dir(&backup, "u")).expect("removed");
    let before = contents(&backup);
    assert!(!run("restore", &backup, &new, &[]).status.success());
    ok(&run("restore", &backup, &new, &["--skip-damaged"]));
    assert!(contents(&backup) == before, "the backup has changed");
    assert_eq!(Shell::new(&new).ok("consume t"), "one\n");

    let inside = text(&run("restore", &backup, &backup.join("new"), &[]).stderr);
    assert!(inside.contains("is within the source") && !backup.join("new").exists(), "{inside}");
}

#[test]
fn the_mark_of_an_older_releases_unfinished_restore_stays() {
    let dir = scratch();
    let [data, backup, new] = ["data", "backup", "new"].map(|name| dir.path().join(name));
    let shell = Shell::new(&data);
    shell.fed("produce t", "one\n");
    back_up(&shell, &data, &backup, true);
    ok(&run("restore", &backup, &new, &[]));
    fs::write(new.join(".incomplete"), "").expect("written");
    let said = text(&run("restore", &backup, &new, &[]).stderr);
    assert!(said.contains("of an older release") && new.join(".incomplete").exists(), "{said}");
}

#[test]
fn partitions_that_have_lost_their_checkpoint_are_not_overwritten() {
    let dir = scratch();
    let (data, backup) = (dir.path().join("data"), dir.path().join("backup"));
    let shell = Shell::new(&data);
    shell.fed("produce t", "one\n");
    back_up(&shell, &data, &backup, false);
    shell.fed("produce t", "only here\n");
    shell.broker.stop();
    for name in ["checkpoint", "journal"] {
        fs::remove_dir_all(data.join(name)).expect("removed");
    }
    let before = contents(&data.join("t-0"));
    // Earlier versions marked an unfinished directory with an empty file.
    for is_marked in [false, true] {
        if is_marked {
            fs::write(data.join(".incomplete"), "").expect("written");
        }
        let said = text(&run("restore", &backup, &data, &[]).stderr);
        assert!(
            said.contains(if is_marked { "-0 is in the way" } else { "t-0 is in the way" }),
            "{said}"
        );
        assert!(contents(&data.join("t-0")) == before);
    }
}

#[test]
fn an_update_changes_nothing_in_a_hard_linked_copy() {
    for is_remote in [false, true] {
        let dir = scratch();
        let [data, backup, copy] = ["data", "backup", "copy"].map(|name| dir.path().join(name));
        let shell = Shell::new(&data);
        shell.fed("produce t", "one\n");
        back_up(&shell, &data, &backup, is_remote);
        for (path, _) in contents(&backup) {
            let link = copy.join(path.strip_prefix(&backup).expect("it is below"));
            fs::create_dir_all(link.parent().expect("a parent")).expect("made");
            fs::hard_link(path, link).expect("linked");
        }
        let before = contents(&copy);
        shell.fed("produce t", "two\n");
        back_up(&shell, &data, &backup, is_remote);
        assert!(contents(&copy) == before, "the copy has changed");
        assert_eq!(restored(&backup, "new").0.ok("consume t"), "one\ntwo\n");
    }
}

#[test]
fn the_longest_name_finds_another_directory_if_its_own_is_taken() {
    let dir = scratch();
    let (data, backup) = (dir.path().join("data"), dir.path().join("backup"));
    let shell = Shell::new(&data);
    back_up(&shell, &data, &backup, false);
    let topic = format!(".{}", "t".repeat(248));
    shell.fed(&format!("produce {topic}"), "one\n");
    // Every name with a suffix that fits is somebody else's.
    for suffix in (0..1000).map(|number| format!(".{number}")).chain([String::new()]) {
        fs::write(backup.join(format!("{topic}-0{suffix}")), "").expect("written");
    }
    back_up(&shell, &data, &backup, false);
    ok(&run("restore", &backup, &dir.path().join("new"), &[]));
    assert_eq!(Shell::new(&dir.path().join("new")).ok(&format!("consume {topic}")), "one\n");
}

#[test]
fn a_backup_that_died_while_it_wrote_its_checkpoint_can_be_repeated() {
    let dir = scratch();
    let (data, backup) = (dir.path().join("data"), dir.path().join("backup"));
    let shell = Shell::new(&data);
    shell.fed("produce t", "one\n");
    back_up(&shell, &data, &backup, false);
    // Between its two renames.
    fs::rename(backup.join("checkpoint/current"), backup.join("checkpoint/next")).expect("moved");
    back_up(&shell, &data, &backup, false);
    // Before its first checkpoint.
    fs::remove_dir_all(backup.join("checkpoint")).expect("removed");
    back_up(&shell, &data, &backup, false);
    assert_eq!(restored(&backup, "new").0.ok("consume t"), "one\n");
}

#[test]
fn topics_that_differ_only_in_case_get_directories_that_differ_in_more() {
    let dir = scratch();
    let (data, backup) = (dir.path().join("data"), dir.path().join("backup"));
    let shell = Shell::new(&data);
    shell.fed("produce Orders", "upper\n");
    shell.fed("produce orders", "lower\n");
    back_up(&shell, &data, &backup, false);
    let (copy, new) = restored(&backup, "new");
    assert_eq!([copy.ok("consume Orders"), copy.ok("consume orders")], ["upper\n", "lower\n"]);
    for dir in [backup, new] {
        let names = fs::read_dir(dir).expect("listed").flatten().map(|entry| entry.file_name());
        assert_eq!(names.filter(|name| name.eq_ignore_ascii_case("orders-0")).count(), 1);
    }
}
