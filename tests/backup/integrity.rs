//! A backup holds exactly what its broker had, and damage to it is noticed.

use super::cluster::partition_dir;
use super::{check, ok, run};
use crate::configured::{alter, connect};
use crate::shell::{Shell, scratch, sordini, text};
use std::fs;
use std::path::{Path, PathBuf};

/// Returns what the command prints.
pub fn back_up(shell: &Shell, data: &Path, backup: &Path, is_remote: bool) -> String {
    match is_remote {
        true => shell.ok(&format!("backup {}", backup.display())),
        false => ok(&run("backup", backup, data, &[])),
    }
}

/// A broker on a restored copy of a backup, and its directory.
pub fn restored(backup: &Path, name: &str) -> (Shell, PathBuf) {
    let data = backup.with_file_name(name);
    check(backup);
    ok(&run("restore", backup, &data, &[]));
    (Shell::new(&data), data)
}

#[track_caller]
fn damage(backup: &Path) -> String {
    let out = sordini(["check", backup.to_str().expect("UTF-8")], "");
    assert!(!out.status.success(), "{}", text(&out.stdout));
    text(&out.stdout) + &text(&out.stderr)
}

#[test]
fn topics_keep_their_records_in_the_backup_of_a_restored_broker() {
    let dir = scratch();
    let (data, backup) = (dir.path().join("data"), dir.path().join("backup"));
    let shell = Shell::new(&data);
    shell.fed("produce zzz", "zzz\n");
    shell.fed("produce aaa", "aaa\n");
    back_up(&shell, &data, &backup, false);
    let (shell, data) = restored(&backup, "second");
    back_up(&shell, &data, &backup, false);
    let (shell, _) = restored(&backup, "third");
    assert_eq!([shell.ok("consume zzz"), shell.ok("consume aaa")], ["zzz\n", "aaa\n"]);
}

#[test]
fn another_history_with_the_same_ids_epochs_and_sizes_is_copied_anew() {
    for is_remote in [false, true] {
        let dir = scratch();
        let (data, backup) = (dir.path().join("data"), dir.path().join("backup"));
        let shell = Shell::new(&data);
        shell.fed("produce t", "one\n");
        back_up(&shell, &data, &backup, is_remote);
        let twins = ["bad", "new"].map(|name| (name, restored(&backup, name)));
        // The batches differ only near their headers.
        let padding = "x".repeat(20_000);
        for (name, (shell, data)) in &twins {
            shell.fed("produce t", &format!("{name}{padding}\n"));
            shell.fed(&format!("produce only-{name}"), &format!("{name}\n"));
            back_up(shell, data, &backup, is_remote);
        }
        let (_, (shell, data)) = &twins[1];
        let said = back_up(shell, data, &backup, is_remote);
        assert!(said.contains("(0 B new)"), "the same history is not copied again: {said}");
        let (copy, _) = restored(&backup, "copy");
        assert_eq!(copy.ok("consume t").replace(&padding, ""), "one\nnew\n");
        assert_eq!(copy.ok("consume only-new"), "new\n");
        if !is_remote {
            assert_eq!(Shell::new(&backup).ok("consume t").replace(&padding, ""), "one\nnew\n");
        }
    }
}

#[test]
fn a_corrupt_segment_does_not_replace_its_intact_backup() {
    let dir = scratch();
    let (data, backup) = (dir.path().join("data"), dir.path().join("backup"));
    let shell = Shell::new(&data);
    shell.fed("produce t", "one\n");
    back_up(&shell, &data, &backup, false);
    let segment = data.join("t-0/00000000000000000000.log");
    let intact = fs::read(&segment).expect("read");
    // No CRC covers the base offset.
    for at in [7, 65] {
        let mut bytes = intact.clone();
        bytes[at] ^= 1;
        fs::write(&segment, bytes).expect("written");
        let refused = run("backup", &backup, &data, &[]);
        let said = text(&refused.stderr);
        assert!(!refused.status.success() && said.contains("only intact copy"), "{said}");
    }
    assert_eq!(restored(&backup, "copy").0.ok("consume t"), "one\n");
}

#[test]
fn a_lowered_base_offset_does_not_replace_its_intact_backup() {
    let dir = scratch();
    let (data, backup) = (dir.path().join("data"), dir.path().join("backup"));
    let shell = Shell::new(&data);
    shell.ok("topic create t --config internal.segment.bytes=1000");
    for value in ["x".repeat(900), "y".repeat(100), "z".into()] {
        shell.fed("produce t", &format!("{value}\n"));
    }
    back_up(&shell, &data, &backup, false);
    let segment = data.join("t-0/00000000000000000001.log");
    let mut bytes = fs::read(&segment).expect("read");
    bytes[7] = 0;
    fs::write(&segment, bytes).expect("written");
    let said = text(&run("backup", &backup, &data, &[]).stderr);
    assert!(said.contains("offset 0, expected 1") && said.contains("only intact copy"), "{said}");
}

#[test]
fn a_partition_whose_only_file_was_skipped_is_empty_and_usable() {
    let dir = scratch();
    let [data, backup, new] = ["data", "backup", "new"].map(|name| dir.path().join(name));
    let shell = Shell::new(&data);
    shell.fed("produce t", "one\ntwo\n");
    back_up(&shell, &data, &backup, true);
    fs::remove_dir_all(partition_dir(&backup, "t")).expect("removed");
    ok(&run("restore", &backup, &new, &["--skip-damaged"]));
    let shell = Shell::new(&new);
    assert_eq!(shell.ok("consume t"), "");
    shell.fed("produce t", "three\n");
    assert_eq!(shell.ok("consume t --format %o=%v"), "2=three");
}

#[test]
fn a_corrupt_batch_length_does_not_cost_the_rest_of_its_segment() {
    let dir = scratch();
    let data = dir.path().join("data");
    let shell = Shell::new(&data);
    // Each batch after the first gets an index entry.
    (0..4).for_each(|_| _ = shell.fed("produce t", &format!("{}\n", "x".repeat(5000))));
    shell.broker.stop();
    let path = data.join("t-0/00000000000000000000.log");
    let intact = fs::read(&path).expect("a segment");
    let second = 12 + u32::from_be_bytes(intact[8..12].try_into().unwrap()) as usize;
    for length in [0_u32, 100, 12_000, 1 << 30] {
        let mut bytes = intact.clone();
        bytes[second + 8..][..4].copy_from_slice(&length.to_be_bytes());
        fs::write(&path, bytes).expect("written");
        let new = dir.path().join(format!("new-{length}"));
        assert!(!run("restore", &data, &new, &[]).status.success(), "{length}");
        ok(&run("restore", &data, &new, &["--skip-damaged"]));
        assert_eq!(Shell::new(&new).ok("consume t --format %o,"), "0,2,3,", "{length}");
    }
}

#[test]
fn throttles_and_join_hosts_are_skipped_and_listed() {
    let dir = scratch();
    let [data, first, second] = ["data", "first", "second"].map(|name| dir.path().join(name));
    let shell = Shell::new(&data);
    let of_topic = "leader.replication.throttled.replicas";
    shell.ok(&format!("topic create t --config {of_topic}=*"));
    let of_brokers = [
        ("", "reassignment.throttled.rate", "1000"),
        ("", "peer.join.hosts", "localhost"),
        ("1", "follower.replication.throttled.rate", "1000"),
    ];
    for (broker, key, value) in of_brokers {
        alter(&mut connect(shell.broker.addr), broker, key, Some(value)).expect("set");
    }
    shell.broker.stop();
    let said = ok(&run("restore", &data, &first, &[]));
    for key in of_brokers.map(|(_, key, _)| key).into_iter().chain([of_topic]) {
        assert!(said.lines().any(|l| l.contains(key) && l.ends_with("was skipped")), "{said}");
    }
    let again = ok(&run("restore", &first, &second, &[]));
    assert!(again.contains("Nothing was left out"), "{again}");
}

#[test]
fn only_files_of_a_backup_are_removed_from_it() {
    for is_remote in [false, true] {
        let dir = scratch();
        let (data, backup) = (dir.path().join("data"), dir.path().join("backup"));
        let shell = Shell::new(&data);
        shell.fed("produce t", "one\n");
        shell.fed("produce gone", "one\n");
        back_up(&shell, &data, &backup, is_remote);
        let [t, gone] = ["t", "gone"].map(|topic| match is_remote {
            true => partition_dir(&backup, topic),
            false => backup.join(format!("{topic}-0")),
        });
        let foreign = [
            backup.join(".snapshots/t-0/partition.metadata"),
            backup.join("monday/00000000000000000000.log"),
            backup.join("week-1/notes.txt"),
            backup.join("metadata-notes.txt"),
            // These are named like a backup's.
            backup.join("saved-0/00000000000000000000.log"),
            backup.join("AAECAwQFBgcICQoLDA0ODw-0/00000000000000000000.1.log"),
            backup.join("metadata-2026.log"),
            t.join("notes.txt"),
        ];
        for file in &foreign {
            fs::create_dir_all(file.parent().expect("a parent")).expect("made");
            fs::write(file, "mine").expect("written");
        }
        shell.ok("topic delete gone");
        back_up(&shell, &data, &backup, is_remote);
        assert!(!gone.exists());
        foreign.iter().for_each(|file| assert!(file.exists(), "{}", file.display()));
    }
}

#[test]
fn changes_that_no_batch_crc_covers_are_noticed() {
    let dir = scratch();
    let (data, backup) = (dir.path().join("data"), dir.path().join("backup"));
    let shell = Shell::new(&data);
    for value in ["one\n", "two\n", "six\n"] {
        shell.fed("produce t", value);
        back_up(&shell, &data, &backup, true);
    }
    let part = partition_dir(&backup, "t").join("00000000000000000000.1.log");
    let intact = fs::read(&part).expect("read");
    for batch in 0..3 {
        for (at, field) in [(6, "base offset"), (12, "leader epoch")] {
            let mut bytes = intact.clone();
            bytes[batch * intact.len() / 3 + at] ^= 1;
            fs::write(&part, bytes).expect("written");
            let said = damage(&backup);
            assert!(said.contains(field) && said.contains("1 corrupt location"), "{said}");
        }
    }
    fs::write(&part, intact).expect("written");
    check(&backup);
    let manifest = backup.join("backup.json");
    let json = fs::read_to_string(&manifest).expect("read");
    fs::write(&manifest, json.replace("\"start\": 0", "\"start\": 2")).expect("written");
    assert!(damage(&backup).contains("checksum"));
}

#[test]
fn the_help_names_no_default_broker() {
    let help = ok(&sordini(["backup", "--help"], ""));
    assert!(help.contains("over the network") && !help.contains("127.0.0.1:9092]"), "{help}");
}
