//! `sordini export-groups` on directories that Kafka cannot load. `tests/peers/way_back.py` gives
//! the result to a real Kafka.

use super::{contents, sordini, unpacked};
use bytes::Bytes;
use sordini_core::group::kafka::Replay;
use sordini_core::group::saved::Change;
use sordini_wire::batch::split;
use std::collections::BTreeMap;
use std::path::Path;

/// Offsets by group, and whether they are in a transaction.
type Offsets = BTreeMap<(String, bool), i64>;

/// Loads the segments of `__consumer_offsets` below a directory by Kafka's rules.
fn load(dir: &Path, is_export: bool) -> Result<Offsets, String> {
    let (mut replay, mut offsets) = (Replay::default(), Offsets::new());
    for (path, bytes) in contents(dir) {
        let path = path.to_string_lossy();
        if !(path.contains("/__consumer_offsets-") && path.ends_with(".log")) {
            continue;
        }
        let batches = split(Bytes::from(bytes)).expect("whole batches");
        for batch in batches.iter().filter(|batch| !batch.attributes().control()) {
            for record in batch.records(1 << 20).expect("records").map(Result::unwrap) {
                let key = record.key.expect("a key");
                replay.take(key.clone(), record.value.clone())?;
                if let Some((group, Change::Offset { committed: Some(committed), .. })) =
                    Change::read(key, record.value).filter(|_| is_export)
                {
                    assert!(committed.topic_id.is_zero() && committed.leader_epoch == -1);
                    let key = (group.to_string(), batch.attributes().transactional());
                    offsets.insert(key, committed.offset);
                }
            }
        }
    }
    Ok(offsets)
}

#[test]
fn exported_groups_load_although_their_log_does_not() {
    let (_scratch, stopped) = unpacked(4, "stopped");
    let why = load(&stopped, false).expect_err("98035f40 has deleted a share group");
    assert!(why.contains("group gone: its target epoch was not deleted"), "{why}");

    for (name, nodes) in [("stopped", &[""][..]), ("cluster-killed", &["1", "2"])] {
        let (scratch, data) = unpacked(4, name);
        let (before, output) = (contents(&data), scratch.path().join("groups"));
        let dirs: Vec<String> = nodes.iter().map(|n| data.join(n).display().to_string()).collect();
        let dirs = dirs.iter().map(String::as_str);
        let args: Vec<&str> = ["export-groups"].into_iter().chain(dirs).chain(["-o"]).collect();
        let out = sordini(&args, &output);
        assert!(out.status.success(), "{name}: {out:?}");
        assert!(contents(&data) == before, "{name} was changed");

        let offsets = load(&output, true).expect("Kafka loads it");
        let offset =
            |group: &str, is_pending| offsets.get(&(group.to_owned(), is_pending)).copied();
        let committed = ["classic-1", "consumer-2", "app", "ledger"].map(|g| offset(g, false));
        assert_eq!(committed, [8, 10, 1, 22].map(Some), "{name}");
        assert_eq!(offset("ledger", true), Some(49), "{name} has an open transaction");
        let script = std::fs::read_to_string(output.join("finish.sh")).expect("text");
        assert!(script.contains("--topic=jobs:0 --to=4 --execute \"$@\" -- 'workers'"), "{script}");
        let next_id = script.split("skip-producer-ids ").nth(1).and_then(|s| s.split(' ').next());
        assert!(next_id.is_some_and(|id| id.parse::<i64>().is_ok_and(|id| id >= 1000)), "{script}");

        let again = sordini(&args, &output);
        assert!(String::from_utf8_lossy(&again.stderr).contains("choose a new directory"));
    }
}

#[test]
fn the_script_has_added_partitions_and_its_first_command_skips_producer_ids() {
    let scratch = crate::shell::scratch();
    let (data, output) = (scratch.path().join("data"), scratch.path().join("groups"));
    let shell = crate::shell::Shell::new(&data);
    shell.ok("topic create jobs --partitions 1");
    shell.ok("group reset --share workers --topic jobs --to 0 --execute");
    shell.ok("topic alter jobs --partitions 2");
    shell.ok("cluster skip-producer-ids 2500");
    shell.broker.stop();

    let out = sordini(&["export-groups", &data.display().to_string(), "-o"], &output);
    assert!(out.status.success(), "{out:?}");
    let script = std::fs::read_to_string(output.join("finish.sh")).expect("text");
    assert!(script.contains("skip-producer-ids 3000 "), "{script}");
    assert!(script.contains("--topic=jobs:1 --to=0 "), "{script}");
}
