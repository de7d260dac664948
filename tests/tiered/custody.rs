//! Who may write to a store and delete from it, and `sordini store`.

mod last_copy;
mod older_skip;

use super::{files, fill, metric, start, url};
use crate::members::lines;
use crate::process::until;
use crate::secured_cluster::SecuredCluster;
use crate::shell::{Shell, scratch, sordini, text};
use crate::tiers::{CONSUME, CREATE, DESCRIBE, PRODUCE};
use crate::tiers::{await_offload, options, partition, records};
use serde_json::Value;
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::process::Output;

fn copy(from: &Path, to: &Path) {
    for file in files(from) {
        let target = to.join(file.strip_prefix(from).expect("it is below"));
        fs::create_dir_all(target.parent().expect("a directory")).expect("created");
        // A running cluster may have deleted it since.
        _ = fs::copy(file, target);
    }
}

/// Makes a chunk of each record. So few are not merged.
fn upload_singly(shell: &Shell, numbers: Range<u64>) {
    for number in numbers {
        shell.fed(PRODUCE, &records(number..number + 1));
        await_offload(|words| shell.ok(words));
    }
}

/// Offsets 0 to 19 are only in the store, and three later segments are on the disk too.
fn upload_and_keep(shell: &Shell) {
    shell.ok(CREATE);
    shell.fed(PRODUCE, &records(0..20));
    await_offload(|words| shell.ok(words));
    shell.ok("topic alter history --unset local.retention.ms");
    shell.fed(PRODUCE, &records(20..450));
    until("the segments are uploaded", || {
        partition(&shell.ok(DESCRIBE))["last_tiered_offset"].as_i64() >= Some(300)
    });
}

fn offload_all(shell: &Shell) {
    shell.ok("topic alter history --set local.retention.ms=1");
    await_offload(|words| shell.ok(words));
}

fn status(run: impl Fn(&str) -> String) -> Value {
    serde_json::from_str(&run("store status --json")).expect("JSON")
}

#[track_caller]
fn await_states(run: impl Fn(&str) -> String, expected: &[&str]) {
    until(&format!("the nodes are {expected:?}"), || {
        let status = status(&run);
        let nodes = status["nodes"].as_array().expect("nodes");
        nodes.iter().map(|node| node["state"].as_str()).eq(expected.iter().copied().map(Some))
    });
}

#[track_caller]
fn assert_fails(out: Output, expected: &str) {
    let said = text(&[out.stdout, out.stderr].concat());
    assert!(!out.status.success() && said.contains(expected), "{said}");
}

#[test]
fn a_node_on_a_copy_writes_nothing_until_a_majority_has_a_complete_one() {
    let dir = scratch();
    let [old, new] = ["old", "new"].map(|name| dir.path().join(name));
    let mut cluster = SecuredCluster::found(|_, _| options(&url(&old)));
    let upload = |cluster: &SecuredCluster, numbers| {
        cluster.ok(2, PRODUCE, &records(numbers));
        await_offload(|words| cluster.ok(2, words, ""));
    };
    cluster.ok(2, &format!("{CREATE} --replicas 3"), "");
    await_states(|words| cluster.ok(2, words, ""), &["ready"; 3]);
    upload(&cluster, 0..20);

    copy(&old, &new);
    let copied = files(&new.join("topics"));
    let leader = partition(&cluster.ok(2, DESCRIBE, ""))["replicas"][0].as_u64().expect("a node");
    // The preferred leader stays on the old store for as long as a majority does.
    let [first, second, last] = [0, 1, 2].map(|n| (leader as usize + n) % 3 + 1);
    cluster.restart(first, &options(&url(&new)));
    until("the copy is reported", || {
        text(&cluster.run(2, "cluster check", "").stdout).contains("does not upload")
    });
    upload(&cluster, 20..40);
    assert_eq!(files(&new.join("topics")), copied);

    cluster.restart(second, &options(&url(&new)));
    until("no node uploads", || {
        let nodes = status(|words| cluster.ok(2, words, ""))["nodes"].take();
        nodes[second - 1]["state"] == "incomplete" && nodes[last - 1]["state"] == "minority"
    });
    copy(&old, &new);
    let states = [1, 2, 3].map(|id| if id == last { "minority" } else { "ready" });
    await_states(|words| cluster.ok(2, words, ""), &states);
    cluster.restart(last, &options(&url(&new)));
    await_states(|words| cluster.ok(2, words, ""), &["ready"; 3]);
    upload(&cluster, 40..60);
    assert_eq!(cluster.ok(2, CONSUME, ""), lines(0..60));
}

#[test]
fn a_secured_cluster_moves_to_an_emptied_store_with_a_node_down() {
    let store = scratch();
    let mut cluster = SecuredCluster::found(|_, _| options(&url(store.path())));
    cluster.ok(1, &format!("{CREATE} --replicas 3"), "");
    cluster.ok(1, PRODUCE, &records(0..20));
    await_offload(|words| cluster.ok(1, words, ""));
    cluster.ok(1, "topic alter history --unset local.retention.ms", "");
    until("all nodes apply it", || {
        (1..=3).all(|id| !cluster.ok(id, DESCRIBE, "").contains("local.retention"))
    });
    cluster.ok(1, PRODUCE, &records(20..250));
    let uploaded = |cluster: &SecuredCluster| {
        partition(&cluster.ok(1, DESCRIBE, ""))["last_tiered_offset"].as_i64() >= Some(100)
    };
    until("a local segment is uploaded", || uploaded(&cluster));
    (1..=3).for_each(|id| cluster.stop(id));
    files(store.path()).iter().for_each(|file| fs::remove_file(file).expect("removed"));
    cluster.start_all(|_, _| options(&url(store.path())));
    cluster.stop(3);

    let ok = |words: &str| cluster.ok(1, words, "");
    await_states(ok, &["empty", "empty", "down"]);
    assert!(!ok("store status").contains("a restore would lose"));
    // The command waits for the election, or it would give up the local records too.
    assert_fails(cluster.run(1, "store move --yes", ""), "20 offsets would be lost");
    assert_fails(cluster.run(1, "store move --accept-data-loss", ""), "add --yes");
    assert_fails(cluster.run(1, "store move --dry-run", ""), "node 3 does not respond. It may");
    assert!(files(store.path()).is_empty());
    let moved = ok("store move --accept-data-loss --yes");
    assert!(moved.contains("0 to 19") && moved.contains("now owns"), "{moved}");
    until("the segment is uploaded again", || uploaded(&cluster));
    ok("topic alter history --set local.retention.ms=1");
    await_offload(ok);
    assert_eq!(ok(CONSUME), lines(20..250));
    until("a recovery point", || !files(&store.path().join("cuts/points")).is_empty());
}

#[test]
fn a_lost_claim_lets_no_other_cluster_in_and_is_written_again() {
    let dir = scratch();
    let [data, other, store] = ["a", "b", "store"].map(|name| dir.path().join(name));
    let first = start(&data, &url(&store), &[]);
    fill(|words, input| first.fed(words, input));
    first.broker.stop();
    fs::remove_dir_all(store.join("owner")).expect("removed");
    let objects = files(&store);

    let second = start(&other, &url(&store), &[]);
    await_states(|words| second.ok(words), &["unclaimed"]);
    assert_fails(second.run("store move --yes --timeout 1", ""), "cannot move");
    assert_eq!(files(&store), objects);

    let first = start(&data, &url(&store), &[]);
    await_states(|words| first.ok(words), &["unclaimed"]);
    assert_fails(first.run("cluster check", ""), "`sordini store move`");
    assert!(first.ok("store move --yes").contains("now owns"));
    first.fed(PRODUCE, &records(250..260));
    await_offload(|words| first.ok(words));
    assert_eq!(first.ok(CONSUME), lines(0..260));
    await_states(|words| second.ok(words), &["foreign"]);
}

#[test]
fn a_cluster_without_tiered_records_claims_a_new_url_by_itself() {
    let dir = scratch();
    let [data, trial, real] = ["data", "trial", "real"].map(|name| dir.path().join(name));
    let shell = start(&data, &url(&trial), &[]);
    await_states(|words| shell.ok(words), &["ready"]);
    shell.broker.stop();
    let shell = start(&data, &url(&real), &[]);
    fill(|words, input| shell.fed(words, input));
    shell.broker.stop();
    let shell = start(&data, &url(&trial), &[]);
    await_states(|words| shell.ok(words), &["unclaimed"]);
}

#[test]
fn an_old_snapshot_of_the_data_directory_deletes_nothing() {
    let dir = scratch();
    let [data, snapshot, store] = ["data", "snapshot", "store"].map(|name| dir.path().join(name));
    let shell = start(&data, &url(&store), &[]);
    shell.ok(CREATE);
    await_states(|words| shell.ok(words), &["ready"]);
    shell.broker.stop();
    copy(&data, &snapshot);
    let shell = start(&data, &url(&store), &[]);
    shell.fed(PRODUCE, &records(0..20));
    await_offload(|words| shell.ok(words));
    until("the heartbeat names a point of the second process", || {
        let heartbeat = fs::read_to_string(store.join("cuts/heartbeat")).unwrap_or_default();
        heartbeat.split(' ').nth(4).and_then(|n| n.parse::<u64>().ok()) >= Some(2 << 32)
    });
    shell.broker.stop();
    let chunks = files(&store.join("topics"));

    let shell = start(&snapshot, &url(&store), &[]);
    await_states(|words| shell.ok(words), &["behind"]);
    shell.ok("store move --yes");
    shell.fed(PRODUCE, &records(0..5));
    await_offload(|words| shell.ok(words));
    until("the objects are counted", || {
        status(|words| shell.ok(words))["left_over_objects"].as_u64() > Some(chunks.len() as u64)
    });
    assert!(chunks.iter().all(|chunk| chunk.exists()));
}

#[test]
fn a_restored_broker_deletes_what_it_releases_and_the_rest_on_command() {
    let dir = scratch();
    let [data, backup, restored, store] = ["a", "backup", "b", "store"].map(|n| dir.path().join(n));
    let shell = start(&data, &url(&store), &[]);
    shell.ok(CREATE);
    upload_singly(&shell, 0..3);
    shell.broker.stop();
    let inherited = files(&store.join("topics"));
    copy(&data, &backup);
    let shell = start(&data, &url(&store), &[]);
    upload_singly(&shell, 3..4);
    shell.broker.stop();
    let mut later = files(&store.join("topics"));
    later.retain(|chunk| !inherited.contains(chunk));
    let (from, to, at) = (backup.display(), restored.display(), url(&store));
    let restore = format!("restore {from} --data {to} --take-over {at} --force");
    let out = sordini(restore.split(' '), "");
    assert!(out.status.success(), "{}", text(&out.stderr));

    let shell = start(&restored, &at, &[]);
    assert_eq!(shell.ok(CONSUME), lines(0..3));
    shell.ok("topic delete history");
    shell.broker.stop();
    let shell = start(&restored, &at, &[]);
    until("the released chunks are deleted", || files(&store.join("topics")) == later);
    until("the rest is counted", || status(|words| shell.ok(words))["left_over_objects"].is_u64());
    assert!(metric(&shell, "sordini_remote_left_over_objects") >= later.len() as u64);
    assert_fails(shell.run("store clean", ""), "add --yes");
    assert_eq!(files(&store.join("topics")), later);
    until("no object is left over", || {
        shell.ok("store clean --yes");
        status(|words| shell.ok(words))["left_over_objects"] == 0
    });
    assert!(files(&store.join("topics")).is_empty());
}

#[test]
fn a_lost_chunk_fails_the_check_until_it_is_skipped() {
    let dir = scratch();
    let store = dir.path().join("store");
    let shell = start(&dir.path().join("data"), &url(&store), &[]);
    shell.ok(CREATE);
    upload_singly(&shell, 0..3);
    assert_fails(shell.run("store skip history --offset 1 --yes", ""), "--force");
    fs::remove_file(&files(&store.join("topics"))[1]).expect("removed");
    until("the loss is reported", || {
        text(&shell.run("cluster check", "").stdout).contains("history-0 lacks offsets 1 to 1")
    });
    assert_eq!(metric(&shell, "sordini_remote_findings{kind=\"lost_chunk\"}"), 1);
    assert!(shell.ok("store skip history --offset 1 --dry-run").contains("nothing was changed"));
    shell.ok("store skip history --offset 1 --yes");
    assert_eq!(shell.ok(CONSUME), "0\n2\n");
    shell.ok("cluster check --wait 60");
}

#[test]
fn a_lost_chunk_outlives_its_skip_but_a_forced_skip_deletes_an_intact_one() {
    skip_lost_and_intact_chunks(5);
}

#[test]
fn at_level_4_a_skipped_chunk_expires_with_its_gap() {
    skip_lost_and_intact_chunks(4);
}

fn skip_lost_and_intact_chunks(level: u16) {
    let dir = scratch();
    let [data, store] = ["data", "store"].map(|name| dir.path().join(name));
    let level_max = format!("--set=feature.level.max={level}");
    let keys = ["--set=remote.log.recovery.points=0", &level_max];
    let shell = start(&data, &url(&store), &keys);
    shell.ok(CREATE);
    upload_singly(&shell, 0..4);
    let chunks = files(&store.join("topics"));
    let [absent, corrupt] = [&chunks[0], &chunks[1]].map(|chunk| fs::read(chunk).expect("read"));
    fs::remove_file(&chunks[0]).expect("removed");
    fs::write(&chunks[1], &corrupt[..corrupt.len() - 1]).expect("truncated");
    for offset in 0..2 {
        let skip = format!("store skip history --offset {offset} --yes");
        until("the loss is skipped", || shell.run(&skip, "").status.success());
    }
    fs::write(&chunks[0], &absent).expect("put back");
    shell.ok("store skip history --offset 2 --yes --force");
    until("the intact chunk is deleted", || !chunks[2].exists());

    shell.broker.stop();
    let shell = start(&data, &url(&store), &keys);
    until("both are left over", || status(|words| shell.ok(words))["left_over_objects"] == 2);
    assert_eq!(fs::read(&chunks[0]).expect("kept"), absent);
    assert_eq!(shell.ok(CONSUME), "3\n");
    if level == 4 {
        shell.ok("topic trim history --before 1 --execute");
        until("the first expires with its gap", || !chunks[0].exists());
        assert!(chunks[1].exists());
    }
    shell.ok("store clean --yes");
    assert_eq!(files(&store.join("topics")), chunks[3..]);
}

#[test]
fn a_skip_rests_on_the_current_state_of_the_chunk() {
    let dir = scratch();
    let [store, aside] = ["store", "aside"].map(|name| dir.path().join(name));
    // Neither a recovery point's tail nor a frequent scrub must decide the outcome.
    let keys =
        ["--set=remote.log.recovery.points=0", "--set=remote.log.manager.task.interval.ms=1000"];
    let shell = start(&dir.path().join("data"), &url(&store), &keys);
    shell.ok(CREATE);
    upload_singly(&shell, 0..3);
    let chunk = files(&store.join("topics")).remove(1);
    let await_preview = |damage: &str| {
        let preview = || shell.run("store skip history --offset 1 --dry-run", "");
        until(damage, || text(&preview().stdout).contains(damage));
    };
    let intact = fs::read(&chunk).expect("read");
    fs::remove_file(&chunk).expect("removed");
    await_preview("is missing");

    fs::write(&chunk, intact).expect("put back");
    assert!(!shell.run("store skip history --offset 1 --yes", "").status.success());
    assert_eq!(shell.ok(CONSUME), "0\n1\n2\n");
    fs::remove_file(&chunk).expect("removed");
    await_preview("is missing");

    // The chunk could be put back unnoticed.
    fs::rename(store.join("owner"), &aside).expect("moved");
    await_states(|words| shell.ok(words), &["unclaimed"]);
    let refused = shell.run("store skip history --offset 1 --yes --timeout 1", "");
    assert_fails(refused, "cannot use its store");
    fs::rename(&aside, store.join("owner")).expect("put back");

    // Every read of a link to itself fails.
    std::os::unix::fs::symlink(&chunk, &chunk).expect("linked");
    await_preview("is unreadable");
    assert_fails(shell.run("store skip history --offset 1 --yes", ""), "may lose intact records");
    shell.ok("store skip history --offset 1 --yes --force");
    assert_eq!(shell.ok(CONSUME), "0\n2\n");
}

#[test]
fn a_skipped_chunk_is_uploaded_again_before_its_records_leave_the_disk() {
    let dir = scratch();
    let shell = start(&dir.path().join("data"), &url(&dir.path().join("store")), &[]);
    upload_and_keep(&shell);
    assert_fails(shell.run("store skip history --offset 150 --yes", ""), "the leader still has");
    shell.ok("store skip history --offset 150 --yes --force");
    offload_all(&shell);
    assert_eq!(shell.ok(CONSUME), lines(0..450));
}

#[test]
fn a_move_keeps_all_intact_chunks_and_a_cleanup_waits_while_one_is_lost() {
    let dir = scratch();
    let [data, store] = ["data", "store"].map(|name| dir.path().join(name));
    let shell = start(&data, &url(&store), &[]);
    upload_and_keep(&shell);
    until("a recovery point", || status(|words| shell.ok(words))["has_recovery_point"] == true);
    shell.broker.stop();
    let chunks = files(&store.join("topics"));
    let local =
        chunks.iter().find(|chunk| chunk.to_string_lossy().contains("/00000000000000000020-"));
    fs::remove_file(local.expect("the first chunk that is on the disk too")).expect("removed");
    fs::remove_dir_all(store.join("owner")).expect("removed");

    let shell = start(&data, &url(&store), &[]);
    await_states(|words| shell.ok(words), &["unclaimed"]);
    shell.ok("store move --yes");
    // The next chunk is still listed, so a leader whose disk begins later would lose nothing more.
    assert!(partition(&shell.ok(DESCRIBE))["last_tiered_offset"].as_i64() >= Some(300));
    let listed = shell.ok("store skip history --offset 200 --force --dry-run --json");
    let listed: Value = serde_json::from_str(&listed).expect("JSON");
    assert!(chunks.contains(&store.join(listed["key"].as_str().expect("a key"))), "{listed}");
    until("a new recovery point", || status(|words| shell.ok(words))["has_recovery_point"] == true);
    until("the newest one has no gap", || {
        let copy = scratch();
        let to = copy.path().join("data");
        let restore = format!("restore {} --data {} --read-only", url(&store), to.display());
        let out = sordini(restore.split(' '), "");
        out.status.success() && !text(&[out.stdout, out.stderr].concat()).contains("gaps")
    });
    offload_all(&shell);
    assert_eq!(shell.ok(CONSUME), lines(0..450));

    fs::remove_file(&chunks[0]).expect("removed");
    until("the loss is reported", || shell.ok("store status").contains("lacks offsets 0 to"));
    assert_fails(shell.run("store clean --yes", ""), "may have their only copy");
    assert!(shell.ok("store clean --yes --force").contains("deleted"));
}

#[test]
fn a_controller_without_the_keys_hands_over_and_is_reported() {
    let store = scratch();
    let keys = |id| if id == 1 { Vec::new() } else { options(&url(store.path())) };
    let cluster = SecuredCluster::found(|_, id| keys(id));
    await_states(|words| cluster.ok(2, words, ""), &["disabled", "ready", "ready"]);
    until("a recovery point", || !files(&store.path().join("cuts/points")).is_empty());
    cluster.ok(2, &format!("{CREATE} --replicas 1"), "");
    until("the check fails for node 1", || {
        text(&cluster.run(2, "cluster check", "").stdout).contains("node 1 does not upload")
    });
    let warned = text(&cluster.run(2, "cluster check", "").stderr);
    assert!(warned.contains("history has a single replica"), "{warned}");
}
