//! Upkeep keeps the last readable copy of a record, and finds it under any name.

use super::{assert_fails, await_states, copy, offload_all, upload_and_keep, upload_singly};
use super::{files, start, status, url};
use crate::members::lines;
use crate::process::until;
use crate::secured_cluster::SecuredCluster;
use crate::shell::{Shell, scratch, sordini, text};
use crate::tiers::{
    CONSUME, CREATE, DESCRIBE, PRODUCE, await_offload, options, partition, records,
};
use sordini_client::time::{now_ms, rfc3339};
use sordini_core::metadata::remote::Heartbeat;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

const NO_POINTS: &str = "--set=remote.log.recovery.points=0";
const READ_ONLY: &str = "--set=remote.log.storage.read.only=true";

/// Without the temporary files of uploads.
pub(super) fn chunks(store: &Path) -> Vec<PathBuf> {
    let mut all = files(&store.join("topics"));
    all.retain(|path| !path.to_string_lossy().contains(".sordini-upload#"));
    all
}

fn offline(words: &str) -> String {
    let out = sordini(words.split(' '), "");
    assert!(out.status.success(), "{words}: {}", text(&out.stderr));
    text(&[out.stdout, out.stderr].concat())
}

fn await_point(store: &Path) {
    let since = now_ms();
    until("a recovery point", || {
        let bytes = fs::read(store.join(Heartbeat::KEY)).unwrap_or_default();
        Heartbeat::decode(&bytes).is_some_and(|beat| beat.cut.owner > 0 && beat.current_ms > since)
    });
}

/// A node with the offsets 0 to 3 in a chunk each.
fn quiet_topic(data: &Path, store: &Path, more: &[&str]) -> Shell {
    let shell = start(data, &url(store), more);
    shell.ok(CREATE);
    upload_singly(&shell, 0..4);
    shell
}

/// Adds the offsets 4 to 9, so that one chunk replaces those of 1 to 8.
fn merge(shell: &Shell, store: &Path) {
    upload_singly(shell, 4..10);
    until("the parts are deleted", || chunks(store).len() == 3);
}

#[test]
fn a_skip_keeps_what_an_old_copy_of_the_bucket_has() {
    let dir = scratch();
    let [data, store, old] = ["data", "store", "old"].map(|name| dir.path().join(name));
    let shell = quiet_topic(&data, &store, &[NO_POINTS]);
    copy(&store, &old);
    merge(&shell, &store);
    shell.broker.stop();
    fs::remove_dir_all(&store).and_then(|()| fs::rename(&old, &store)).expect("put back");
    // A link to itself is listed, but every read of it fails.
    let (part, aside) =
        (chunks(&store).into_iter().max().expect("a part"), dir.path().join("part"));
    fs::rename(&part, &aside).and_then(|()| symlink(&part, &part)).expect("replaced");

    let shell = start(&data, &url(&store), &[NO_POINTS]);
    until("the other parts are found", || {
        shell.ok("store status").contains("older chunks have 2 of its offsets")
    });
    assert_fails(shell.run("store skip history --offset 1 --yes", ""), "once the store works");
    fs::rename(&aside, &part).expect("put back");
    for offset in [1, 9] {
        let plan = format!("store skip history --offset {offset} --dry-run");
        until("the search is complete", || shell.run(&plan, "").status.success());
    }
    until("both losses are reported", || {
        let status = shell.ok("store status");
        status.contains("older chunks have 3 of its offsets") && status.contains("offsets 9 to 9")
    });
    let said = shell.ok("store skip history --offset 1 --yes");
    assert!(said.contains("skipped offsets 1 to 8 of history-0, except those"), "{said}");
    let said = shell.ok("store skip history --offset 9 --yes");
    assert!(said.contains("skipped offsets 9 to 9 of history-0\n"), "{said}");
    shell.fed(PRODUCE, &records(10..11));
    assert_eq!(shell.ok(CONSUME), lines(0..4) + "10\n");
    shell.ok("cluster check --wait 60");
}

#[test]
fn a_skipped_merge_that_returns_outlives_its_gap_and_repairs_a_part() {
    let dir = scratch();
    let [data, store, old] = ["data", "store", "old"].map(|name| dir.path().join(name));
    let shell = quiet_topic(&data, &store, &[NO_POINTS]);
    upload_singly(&shell, 4..9);
    let parts = chunks(&store);
    copy(&store, &old);
    upload_singly(&shell, 9..10);
    until("the parts are deleted", || chunks(&store).len() == 3);
    let merged = chunks(&store).remove(1);
    let bytes = fs::read(&merged).expect("read");
    shell.broker.stop();
    fs::remove_file(&merged).expect("removed");
    for (saved, part) in chunks(&old).iter().zip(&parts).skip(2) {
        fs::copy(saved, part).expect("put back");
    }

    let shell = start(&data, &url(&store), &[NO_POINTS]);
    until("a skip", || shell.run("store skip history --offset 1 --yes", "").status.success());
    fs::write(&merged, bytes).expect("put back");
    shell.ok("topic trim history --before 2 --execute");
    until("the first chunk expires", || !parts[0].exists());
    shell.broker.stop();

    let shell = start(&data, &url(&store), &[NO_POINTS]);
    until("it is left over", || status(|words| shell.ok(words))["left_over_objects"] == 1);
    fs::remove_file(&parts[3]).expect("removed");
    until("it has repaired the part", || parts[3].exists());
    assert_eq!(shell.ok(CONSUME), lines(2..10));
}

#[test]
fn a_move_keeps_what_an_old_copy_of_the_bucket_has() {
    let dir = scratch();
    let [data, store, old] = ["data", "store", "old"].map(|name| dir.path().join(name));
    let shell = quiet_topic(&data, &store, &[NO_POINTS]);
    copy(&store, &old);
    merge(&shell, &store);
    shell.broker.stop();

    let shell = start(&data, &url(&old), &[NO_POINTS]);
    let apply = |action: &str, consent: &str| {
        let remedy = || {
            let found = shell.run("cluster check --json", "").stdout;
            let found: serde_json::Value = serde_json::from_slice(&found).expect("JSON");
            found["problems"][0]["remedy"].clone()
        };
        until(action, || remedy()["action"] == action);
        shell.ok(&format!("{} {consent}", remedy()["command"].as_str().expect("a command")));
    };
    apply("move_store", "--accept-data-loss --yes");
    apply("skip_chunk", "--yes");
    shell.ok("store clean --yes");
    shell.fed(PRODUCE, &records(10..11));
    assert_eq!(shell.ok(CONSUME), lines(0..4) + "10\n");
    shell.ok("cluster check --wait 60");
}

#[test]
fn a_secured_cluster_with_a_node_down_rebuilds_a_merged_chunk_from_its_parts() {
    let dir = scratch();
    let [store, old] = ["store", "old"].map(|name| dir.path().join(name));
    let mut cluster = SecuredCluster::found(|_, _| options(&url(&store)));
    cluster.ok(1, &format!("{CREATE} --replicas 3"), "");
    cluster.kill(3);
    for number in 0..10 {
        copy(&store.join("topics"), &old);
        cluster.ok(1, PRODUCE, &records(number..number + 1));
        await_offload(|words| cluster.ok(1, words, ""));
    }
    until("the parts are deleted", || chunks(&store).len() == 3);
    let merged = chunks(&store).remove(1);
    // Its footer stays intact.
    let mut bytes = fs::read(&merged).expect("a chunk");
    bytes[500] ^= 1;
    fs::write(&merged, &bytes).expect("written");
    bytes[500] ^= 1;
    copy(&old, &store.join("topics"));

    until("it is rebuilt", || fs::read(&merged).is_ok_and(|found| found == bytes));
    assert_eq!(cluster.ok(1, CONSUME, ""), lines(0..10));
}

#[test]
fn a_chunk_that_fails_every_read_is_replaced_or_reported() {
    let dir = scratch();
    let store = dir.path().join("store");
    let shell = start(&dir.path().join("data"), &url(&store), &[NO_POINTS]);
    upload_and_keep(&shell);
    // A link to itself cannot be opened, even by root.
    let spoil = |chunk: &Path| {
        let link = dir.path().join("link");
        std::os::unix::fs::symlink(chunk, &link).and_then(|()| fs::rename(link, chunk))
    };
    let all = chunks(&store);
    spoil(&all[all.len() - 1]).expect("replaced");
    offload_all(&shell);
    assert_eq!(shell.ok(CONSUME), lines(0..450));
    spoil(&all[0]).expect("replaced");
    until("the check fails", || {
        let said = text(&shell.run("cluster check", "").stdout);
        said.contains("lacks offsets 0 to") && said.contains("is unreadable")
    });
}

#[test]
fn a_point_is_restored_again_after_a_successor_has_merged_its_chunks() {
    let dir = scratch();
    let [data, store, first, second] =
        ["data", "store", "1", "2"].map(|name| dir.path().join(name));
    let shell = quiet_topic(&data, &store, &[]);
    await_point(&store);
    shell.broker.kill();
    let then = rfc3339(now_ms());
    let restore = |to: &Path| format!("restore {} --data {} --force", url(&store), to.display());
    offline(&restore(&first));
    let shell = start(&first, &url(&store), &[]);
    merge(&shell, &store);
    shell.broker.kill();

    let said = offline(&format!("{} --until {then}", restore(&second)));
    assert!(!said.contains("LOST"), "{said}");
    assert_eq!(start(&second, &url(&store), &[]).ok(CONSUME), lines(0..4));
}

#[test]
fn a_backup_follows_merges_without_recovery_points() {
    let dir = scratch();
    let [data, store, backup] = ["data", "store", "backup"].map(|name| dir.path().join(name));
    let shell = quiet_topic(&data, &store, &[NO_POINTS]);
    offline(&format!("backup {} --data {}", backup.display(), data.display()));
    merge(&shell, &store);
    assert_eq!(start(&backup, &url(&store), &[READ_ONLY]).ok(CONSUME), lines(0..4));
}

#[test]
fn a_cleanup_finds_a_loss_that_the_controller_does_not_know_yet() {
    let dir = scratch();
    let [data, store, new] = ["data", "store", "new"].map(|name| dir.path().join(name));
    let shell = start(&data, &url(&store), &[]);
    shell.ok(CREATE);
    shell.ok("topic alter history --unset local.retention.ms");
    shell.fed(PRODUCE, &records(0..1));
    await_point(&store);
    shell.broker.kill();
    offline(&format!("restore {} --data {} --force", url(&store), new.display()));
    let shell = start(&new, &url(&store), &[]);
    shell.fed(PRODUCE, &records(1..2));
    offload_all(&shell);
    await_point(&store);
    shell.broker.stop();

    // No second round of the scrub comes.
    let shell = start(&new, &url(&store), &["--set=remote.log.manager.task.interval.ms=3600000"]);
    until("a plan", || shell.ok("store clean --dry-run").contains("their tails"));
    let (chunk, aside) = (chunks(&store).remove(0), dir.path().join("chunk"));
    fs::rename(&chunk, &aside).expect("removed");
    assert_fails(shell.run("store clean --yes", ""), "may have their only copy");
    shell.broker.stop();

    fs::rename(&aside, &chunk).expect("put back");
    let shell = start(&new, &url(&store), &["--set=remote.log.manager.task.interval.ms=3600000"]);
    until("a plan", || shell.ok("store clean --dry-run").contains("their tails"));
    let tails = files(&store.join("cuts/topics"));
    assert!(!tails.is_empty());
    shell.refused_after("store clean", || fs::remove_file(&chunk).expect("removed"), "only copy");
    assert!(tails.iter().all(|tail| tail.exists()));
}

#[test]
fn a_move_takes_no_store_that_another_cluster_has_claimed_during_its_question() {
    let dir = scratch();
    let [data, other, old, new] = ["a", "b", "old", "new"].map(|name| dir.path().join(name));
    quiet_topic(&data, &old, &[]).broker.stop();
    // Only every 30 s would a periodic check notice the other cluster.
    let shell = start(&data, &url(&new), &["--set=remote.log.manager.task.interval.ms=3600000"]);
    await_states(|words| shell.ok(words), &["empty"]);
    let claim = || quiet_topic(&other, &new, &[]).broker.stop();
    shell.refused_after("store move --accept-data-loss", claim, "belongs to another cluster");
    assert_eq!(files(&new.join("owner")).len(), 1);
}

#[test]
fn a_move_gives_up_no_chunk_that_was_lost_during_its_question() {
    let dir = scratch();
    let [data, store] = ["data", "store"].map(|name| dir.path().join(name));
    quiet_topic(&data, &store, &[]).broker.stop();
    fs::remove_dir_all(store.join("owner")).expect("removed");
    let shell = start(&data, &url(&store), &[]);
    await_states(|words| shell.ok(words), &["unclaimed"]);
    let lose = || fs::remove_file(&chunks(&store)[1]).expect("removed");
    shell.refused_after("store move", lose, "has changed since the preview");
    assert_fails(shell.run("store move --yes", ""), "1 offset would be lost");
}

#[test]
fn a_skip_does_not_take_a_missing_leader_for_one_without_the_records() {
    let store = scratch();
    let mut cluster = SecuredCluster::found(|_, _| options(&url(store.path())));
    cluster.ok(1, &format!("{CREATE} --replicas 1"), "");
    cluster.ok(1, "topic alter history --unset local.retention.ms", "");
    cluster.ok(1, PRODUCE, &records(0..250));
    let described = || partition(&cluster.ok(1, DESCRIBE, ""));
    until("a segment is uploaded", || described()["last_tiered_offset"].as_i64() >= Some(0));
    let leader = described()["leader"].as_u64().expect("a node") as usize;
    cluster.kill(leader);
    fs::remove_file(&chunks(store.path())[0]).expect("removed");
    until("the skip is refused for that", || {
        let out =
            cluster.run(leader % 3 + 1, "store skip history --offset 0 --yes --timeout 3", "");
        assert!(!out.status.success(), "{}", text(&out.stdout));
        let said = text(&out.stderr);
        [
            "no leader serves history-0; waiting",
            "the partition has no leader",
            "not respond. It may",
        ]
        .iter()
        .all(|words| said.contains(words))
    });
}

#[test]
fn a_follower_that_returns_to_a_lost_store_keeps_its_records_until_the_move() {
    let dir = scratch();
    let [old, new, saved, restored] = ["old", "new", "saved", "r"].map(|n| dir.path().join(n));
    let mut cluster = SecuredCluster::found(|_, _| options(&url(&old)));
    cluster.ok(1, &format!("{CREATE} --replicas 3"), "");
    cluster.ok(1, "topic alter history --unset local.retention.ms", "");
    until("all nodes apply it", || {
        (1..=3).all(|id| !cluster.ok(id, DESCRIBE, "").contains("local.retention"))
    });
    cluster.ok(1, "topic alter history --set min.insync.replicas=3", "");
    cluster.ok(1, PRODUCE, &records(0..250));
    await_states(|words| cluster.ok(1, words, ""), &["ready"; 3]);
    cluster.stop(3);
    cluster.ok(1, "topic alter history --set min.insync.replicas=1", "");
    cluster.ok(1, "topic alter history --set local.retention.ms=1", "");
    cluster.ok(1, PRODUCE, &records(250..260));
    await_offload(|words| cluster.ok(1, words, ""));
    (1..=2).for_each(|id| cluster.stop(id));
    fs::create_dir(&new).expect("created");
    cluster.start_all(|_, _| options(&url(&new)));

    until("the move names the node", || {
        text(&cluster.run(1, "store move --dry-run", "").stderr).contains("node 3 was away")
    });
    cluster.ok(1, PRODUCE, &records(260..270));
    cluster.stop(3);
    copy(&cluster.dir().join("3"), &saved);
    let said = offline(&format!(
        "restore {} --data {} --node 1 --local-only",
        saved.display(),
        restored.display()
    ));
    assert!(said.contains("lacks them: offsets history-0 250 to 259"), "{said}");
    let rescue = start(&restored, &url(&dir.path().join("third")), &[]);
    await_offload(|words| rescue.ok(words));
    assert_eq!(rescue.ok(CONSUME), lines(0..250));

    cluster.restart(3, &options(&url(&new)));
    cluster.ok(1, "store move --accept-data-loss --yes", "");
    cluster.ok(1, "cluster check --wait 60", "");
    assert_eq!(cluster.ok(3, CONSUME, ""), lines(260..270));
}

#[test]
fn a_paused_follower_keeps_the_records_of_a_deleted_store_and_leaves_the_isr() {
    let dir = scratch();
    let [store, aside] = ["store", "aside"].map(|name| dir.path().join(name));
    let mut cluster = SecuredCluster::found(|_, _| options(&url(&store)));
    cluster.ok(1, &format!("{CREATE} --replicas 3"), "");
    cluster.ok(1, "topic alter history --unset local.retention.ms --set min.insync.replicas=3", "");
    until("all nodes apply it", || {
        (1..=3).all(|id| !cluster.ok(id, DESCRIBE, "").contains("local.retention"))
    });
    cluster.ok(1, PRODUCE, &records(0..250));
    await_states(|words| cluster.ok(1, words, ""), &["ready"; 3]);
    let leader = partition(&cluster.ok(1, DESCRIBE, ""))["leader"].as_u64().expect("a node");
    let (leader, paused) = (leader as usize, leader as usize % 3 + 1);
    let ok = |words: &str| cluster.ok(leader, words, "");
    cluster.signal(paused, "-STOP");
    // A shorter pause is ordinary lag.
    std::thread::sleep(std::time::Duration::from_secs(6));
    ok("topic alter history --set local.retention.ms=1");
    await_offload(ok);
    fs::rename(&store, &aside).expect("removed");
    cluster.signal(paused, "-CONT");

    let isr = || partition(&ok(DESCRIBE))["in_sync"].as_array().expect("nodes").len();
    until("the node keeps its records", || {
        ok("store status").contains("such as those of history-0 from offset 0")
    });
    until("it is not in sync", || isr() == 2);
    fs::rename(&aside, &store).expect("put back");
    until("it is in sync", || isr() == 3);
    cluster.stop(paused);
}

#[test]
fn a_follower_that_returns_to_a_corrupt_chunk_keeps_its_records_until_the_skip() {
    let store = scratch();
    // The tails of a point could rebuild the chunk.
    let keys = [options(&url(store.path())), vec![NO_POINTS.into()]].concat();
    let mut cluster = SecuredCluster::found(|_, _| keys.clone());
    cluster.ok(1, &format!("{CREATE} --replicas 3"), "");
    cluster.ok(1, "topic alter history --unset local.retention.ms --set min.insync.replicas=3", "");
    until("all nodes apply it", || {
        (1..=3).all(|id| !cluster.ok(id, DESCRIBE, "").contains("local.retention"))
    });
    cluster.ok(1, PRODUCE, &records(0..250));
    await_states(|words| cluster.ok(1, words, ""), &["ready"; 3]);
    cluster.stop(3);
    cluster.ok(1, "topic alter history --set local.retention.ms=1 --set min.insync.replicas=1", "");
    await_offload(|words| cluster.ok(1, words, ""));
    // Without a leader, no merge replaces the chunks meanwhile.
    (1..=2).for_each(|id| cluster.stop(id));
    let is_first = |path: &PathBuf| path.to_string_lossy().contains("/00000000000000000000-");
    for path in chunks(store.path()).into_iter().filter(is_first) {
        let mut bytes = fs::read(&path).expect("read");
        bytes[100] ^= 1;
        fs::write(&path, bytes).expect("written");
    }
    cluster.start_all(|_, _| keys.clone());

    let ok = |words: &str| cluster.ok(1, words, "");
    until("the node keeps its records", || {
        let status = ok("store status");
        status.contains("warning: node 3 may have the last copy") && status.contains("is corrupt")
    });
    let isr = || partition(&ok(DESCRIBE))["in_sync"].as_array().expect("nodes").len();
    until("it is not in sync", || isr() == 2);
    until("the skip names the node", || {
        let out = cluster.run(1, "store skip history --offset 0 --yes", "");
        out.status.success() && text(&out.stderr).contains("node 3 was away")
    });
    until("it is in sync", || isr() == 3);
}

#[test]
fn a_replica_that_was_removed_while_it_was_down_keeps_the_records_of_lost_chunks() {
    let dir = scratch();
    let [store, aside, saved, restored] = ["s", "aside", "saved", "r"].map(|n| dir.path().join(n));
    let keys = [options(&url(&store)), vec![NO_POINTS.into()]].concat();
    let mut cluster = SecuredCluster::found(|_, _| keys.clone());
    cluster.ok(1, &format!("{CREATE} --replicas 3"), "");
    cluster.ok(1, "topic alter history --unset local.retention.ms --set min.insync.replicas=3", "");
    until("all nodes apply it", || {
        (1..=3).all(|id| !cluster.ok(id, DESCRIBE, "").contains("local.retention"))
    });
    cluster.ok(1, PRODUCE, &records(0..250));
    await_states(|words| cluster.ok(1, words, ""), &["ready"; 3]);
    cluster.stop(3);
    cluster.ok(1, "topic alter history --set local.retention.ms=1 --set min.insync.replicas=1", "");
    await_offload(|words| cluster.ok(1, words, ""));
    let count = |cluster: &SecuredCluster, of: &str| {
        partition(&cluster.ok(1, DESCRIBE, ""))[of].as_array().expect("nodes").len()
    };
    cluster.ok(1, "reassignment start history-0=1,2", "");
    until("it is removed", || count(&cluster, "replicas") == 2);
    // Without a leader, no merge replaces the chunks meanwhile.
    (1..=2).for_each(|id| cluster.stop(id));
    fs::rename(store.join("topics"), &aside).expect("removed");
    cluster.start_all(|_, _| keys.clone());

    let await_warning = |cluster: &SecuredCluster| {
        until("the node keeps its records", || {
            cluster.ok(1, "store status", "").contains("It keeps the removed replica")
        })
    };
    await_warning(&cluster);
    let await_preview = |cluster: &SecuredCluster, warning: &str| {
        until(warning, || {
            text(&cluster.run(1, "cluster decommission 3 --dry-run", "").stderr).contains(warning)
        })
    };
    await_preview(&cluster, "stays in the cluster while it runs");
    cluster.stop(3);
    await_preview(&cluster, "node 3 does not respond, and may have the last copy");
    cluster.restart(3, &keys);
    await_warning(&cluster);
    // Neither a new replica on that node nor a crash ends that.
    cluster.ok(1, "reassignment start history-0=1,2,3 --no-wait", "");
    until("the node knows of it", || cluster.ok(3, "reassignment list", "").contains("history"));
    cluster.kill(3);
    cluster.restart(3, &keys);
    await_warning(&cluster);
    cluster.stop(3);
    copy(&cluster.dir().join("3"), &saved);
    let (from, to) = (saved.display(), restored.display());
    offline(&format!("restore {from} --data {to} --node 1 --local-only"));
    let rescue = start(&restored, &url(&dir.path().join("other")), &[]);
    await_offload(|words| rescue.ok(words));
    assert_eq!(rescue.ok(CONSUME), lines(0..250));

    cluster.restart(3, &keys);
    await_warning(&cluster);
    copy(&aside, &store.join("topics"));
    until("the new replica is in sync", || count(&cluster, "in_sync") == 3);
    assert_eq!(cluster.ok(3, CONSUME, ""), lines(0..250));
}

fn kept(cluster: &SecuredCluster) -> Option<PathBuf> {
    let all = fs::read_dir(cluster.dir().join("3")).expect("listed");
    let mut paths = all.map(|entry| entry.expect("read").path());
    paths.find(|path| path.to_string_lossy().ends_with(".0-250-kept"))
}

fn assert_rescued(kept: &Path, data: &Path) {
    offline(&format!("import {} --data {}", kept.display(), data.display()));
    assert_eq!(Shell::new(data).ok(CONSUME), lines(0..250));
}

/// Node 3 returns without tiered storage, after the chunks of 0 to 249 have gone to `lost`.
fn set_aside_on_node_3(store: &Path, lost: &Path) -> SecuredCluster {
    let keys = [options(&url(store)), vec![NO_POINTS.into()]].concat();
    let mut cluster = SecuredCluster::found(|_, _| keys.clone());
    cluster.ok(1, &format!("{CREATE} --replicas 3"), "");
    cluster.ok(1, "topic alter history --unset local.retention.ms --set min.insync.replicas=3", "");
    until("all nodes apply it", || {
        (1..=3).all(|id| !cluster.ok(id, DESCRIBE, "").contains("local.retention"))
    });
    cluster.ok(1, PRODUCE, &records(0..250));
    await_states(|words| cluster.ok(1, words, ""), &["ready"; 3]);
    cluster.kill(3);
    cluster.ok(1, "topic alter history --set local.retention.ms=1 --set min.insync.replicas=1", "");
    await_offload(|words| cluster.ok(1, words, ""));
    (1..=2).for_each(|id| cluster.stop(id));
    fs::rename(store.join("topics"), lost).expect("removed");
    cluster.start_all(|_, id| if id == 3 { Vec::new() } else { keys.clone() });

    until("the node sets them aside", || kept(&cluster).is_some());
    cluster.ok(1, "topic alter history --set min.insync.replicas=3", "");
    until("it replicates again", || {
        partition(&cluster.ok(1, DESCRIBE, ""))["in_sync"].as_array().expect("nodes").len() == 3
    });
    cluster.ok(1, PRODUCE, &records(250..260));
    cluster
}

#[test]
fn a_follower_that_cannot_read_its_chunks_sets_its_records_aside() {
    let dir = scratch();
    let [store, lost] = ["store", "lost"].map(|name| dir.path().join(name));
    let keys = [options(&url(&store)), vec![NO_POINTS.into()]].concat();
    let mut cluster = set_aside_on_node_3(&store, &lost);
    cluster.kill(3);
    cluster.restart(3, &keys);
    until("it finds the loss", || {
        let status = cluster.ok(1, "store status", "");
        status.contains("has set offloaded records aside") && status.contains("is missing. If")
    });
    cluster.ok(1, "topic alter history --set min.insync.replicas=1", "");
    cluster.ok(1, "reassignment start history-0=1,2", "");
    until("a decommissioning would wait", || {
        let preview = cluster.run(1, "cluster decommission 3 --dry-run", "");
        text(&preview.stderr).contains("stays in the cluster while it runs")
    });

    assert_rescued(&kept(&cluster).expect("it stays"), &dir.path().join("rescued"));

    copy(&lost, &store.join("topics"));
    until("the directory is removed", || kept(&cluster).is_none());
    assert_eq!(cluster.ok(3, CONSUME, ""), lines(0..260));
}

#[test]
fn a_move_leaves_the_records_that_a_node_has_set_aside() {
    let dir = scratch();
    let [old, new] = ["old", "new"].map(|name| dir.path().join(name));
    let mut cluster = set_aside_on_node_3(&old, &dir.path().join("lost"));
    (1..=3).for_each(|id| cluster.stop(id));
    fs::create_dir(&new).expect("created");
    cluster.start_all(|_, _| options(&url(&new)));
    until("the move", || {
        cluster.run(1, "store move --accept-data-loss --yes", "").status.success()
    });
    until("the node stops waiting", || {
        let status = cluster.ok(1, "store status", "");
        status.matches("ready").count() >= 3 && !status.contains("has set offloaded records aside")
    });
    assert!(!cluster.ok(3, CONSUME, "").contains("249"));
    assert_rescued(&kept(&cluster).expect("it stays"), &dir.path().join("rescued"));
}
