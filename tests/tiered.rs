//! Tiered storage on a directory. `tests/interop/tiered.rs` has a real S3 server.

mod clouds;
mod custody;
mod directory;
mod plugins;
mod reads;
mod s3;

use crate::broker::Broker;
use crate::certificates::path;
use crate::members::lines;
use crate::metrics::{HTTP, page, shown};
use crate::process::until;
use crate::secured_cluster::SecuredCluster;
use crate::shell::{Shell, scratch, sordini, text};
use crate::tiers::{CONSUME, CREATE, DESCRIBE, ENABLE, FIRST_MS, PRODUCE};
use crate::tiers::{await_offload, check, options, partition, records};
use crate::{http, recordings};
use sordini_broker::Builder;
use std::fs;
use std::path::{Path, PathBuf};

const KAFKA: &str = "kafka_server_brokertopicmetrics_remote";

fn url(store: &Path) -> String {
    format!("file://{}", store.display())
}

fn start(data: &Path, url: &str, more: &[&str]) -> Shell {
    let options = options(url);
    let options: Vec<&str> = options.iter().map(String::as_str).collect();
    Shell { broker: Broker::start(data, &[&options, &HTTP[..], more].concat()) }
}

/// Creates the topic with 250 records, which are then only in the store.
fn fill(run: impl Fn(&str, &str) -> String) {
    run(CREATE, "");
    run(PRODUCE, &records(0..250));
    await_offload(|words| run(words, ""));
}

/// The sample without labels.
fn metric(shell: &Shell, name: &str) -> u64 {
    let page = page(&shell.broker);
    let value = page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value.unwrap_or_else(|| panic!("no {name} in {page}"))
}

/// All files below a directory, sorted.
fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let below = |path: PathBuf| if path.is_file() { vec![path] } else { files(&path) };
    let mut all: Vec<PathBuf> = paths.flat_map(below).collect();
    all.sort();
    all
}

#[test]
fn a_secured_cluster_serves_and_deletes_its_history_with_a_node_down() {
    let store = scratch();
    let chunks = || files(&store.path().join("topics"));
    let mut cluster = SecuredCluster::found(|_, _| options(&url(store.path())));
    cluster.ok(1, &format!("{CREATE} --replicas 3"), "");
    cluster.ok(1, "group config workers --set share.auto.offset.reset=earliest", "");
    cluster.ok(1, PRODUCE, &records(0..150));
    await_offload(|words| cluster.ok(1, words, ""));
    let leader = partition(&cluster.ok(1, DESCRIBE, ""))["leader"].as_u64().expect("a leader");
    cluster.kill(leader as usize);
    let fed = |words: &str, input: &str| cluster.ok(leader as usize % 3 + 1, words, input);
    let ok = |words: &str| fed(words, "");
    fed(PRODUCE, &records(150..250));
    await_offload(ok);
    ok("topic alter history --unset local.retention.ms");
    for id in (1..=3).filter(|id| *id != leader as usize) {
        until("each node applies it", || !cluster.ok(id, DESCRIBE, "").contains("local.retention"));
    }
    fed(PRODUCE, &records(250..260));

    assert_eq!(ok(CONSUME), lines(0..260));
    assert_eq!(ok(&format!("{CONSUME} --from @{}", FIRST_MS + 123)), lines(123..260));
    assert_eq!(ok(&format!("{CONSUME} --share workers --count 260")), lines(0..260));

    let oldest = chunks().remove(0);
    ok("topic trim history --before 160 --execute");
    assert_eq!(ok(CONSUME), lines(160..260));
    until("the oldest chunk is deleted", || !oldest.exists());

    let off = "topic alter history --set remote.storage.enable=false";
    let refusal = text(&cluster.run(leader as usize % 3 + 1, off, "").stderr);
    assert!(refusal.contains("remote.log.delete.on.disable"), "{refusal}");
    ok(&format!("{off} --set remote.log.delete.on.disable=true"));
    until("all chunks are deleted", || chunks().is_empty());
    until("the log starts on the disk", || partition(&ok(DESCRIBE))["first_offset"] == 250);
    assert_eq!(ok(CONSUME), lines(250..260));
}

#[test]
fn a_single_node_has_a_default_store_shows_its_tiers_and_replays() {
    let dir = scratch();
    let (data, recording) = (dir.path().join("data"), path(dir.path(), "recording"));
    let shell = start(&data, "", &["--record", &recording]);
    fill(|words, input| shell.fed(words, input));
    assert_eq!(shell.ok(CONSUME), lines(0..250));
    // Chunks that a merge has replaced stay for a while.
    until("the metric counts the chunks", || {
        let chunks = files(&data.join("remote/topics")).len() as u64;
        metric(&shell, &format!("{KAFKA}logmetadatacount")) == chunks
    });
    for name in ["logsizebytes", "copybytes_total", "fetchbytes_total"] {
        assert!(metric(&shell, &format!("{KAFKA}{name}")) > 2_500_000, "{name}");
    }
    assert_eq!(metric(&shell, "sordini_remote_owns_store"), 1);
    assert_eq!(partition(&shell.ok(DESCRIBE))["last_tiered_offset"], 249);
    assert!(shell.ok("topic describe history").to_lowercase().contains("first local offset"));
    let (_, topic) = http::ask(shown(&shell.broker), "GET /console/topic?name=history", "", "");
    let row = partition(&topic);
    assert_eq!([&row["start"], &row["last_tiered"], &row["local_start"]], ["0", "249", "250"]);
    assert_eq!(row["remote_bytes"], metric(&shell, &format!("{KAFKA}logsizebytes")).to_string());
    shell.broker.stop();
    recordings::replays(recording.as_ref());

    let shell = start(&data, "", &[]);
    assert_eq!(shell.ok(CONSUME), lines(0..250));
    shell.ok("topic delete history");
    until("no chunk or directory is left", || !data.join("remote/topics").exists());
}

/// Writes two segments, and sees them stay on the disk while the node checks the claim.
fn assert_no_upload(shell: &Shell) {
    shell.fed(PRODUCE, &records(250..500));
    let requests = || metric(shell, "sordini_remote_requests_total");
    let before = requests();
    until("several checks of the claim", || requests() > before + 6);
    assert_eq!(metric(shell, "sordini_remote_owns_store"), 0);
    assert_eq!(metric(shell, &format!("{KAFKA}copyrequests_total")), 0);
    assert!(metric(shell, &format!("{KAFKA}copylagsegments")) >= 2);
    assert_eq!(shell.ok(&format!("{CONSUME} --from=-250")), lines(250..500));
}

#[test]
fn a_second_cluster_and_a_wrong_directory_change_nothing() {
    let dir = scratch();
    let [data, other, store, wrong] = ["a", "b", "store", "wrong"].map(|n| dir.path().join(n));
    let first = start(&data, &url(&store), &[]);
    fill(|words, input| first.fed(words, input));
    first.broker.stop();
    let objects = files(&store.join("topics"));
    let (passes, said) = check(dir.path(), &url(&store), &[], &[]);
    assert!(passes && said.contains("already claimed"), "{said}");

    let second = start(&other, &url(&store), &[]);
    second.ok(CREATE);
    assert_no_upload(&second);
    assert_eq!(files(&store.join("topics")), objects);

    let misled = start(&data, &url(&wrong), &[]);
    assert_no_upload(&misled);
    assert_eq!(text(&misled.run(&format!("{CONSUME} --timeout 1"), "").stdout), "");
    assert!(files(&wrong).is_empty());
    misled.broker.stop();

    let corrected = start(&data, &url(&store), &[]);
    await_offload(|words| corrected.ok(words));
    assert_eq!(corrected.ok(CONSUME), lines(0..500));
}

#[test]
fn a_corrupt_object_is_counted_and_not_served() {
    let data = scratch();
    let shell = start(data.path(), "", &[]);
    fill(|words, input| shell.fed(words, input));
    let chunk = files(&data.path().join("remote/topics")).remove(0);
    let intact = fs::read(&chunk).expect("a chunk");
    fs::write(&chunk, [&intact[..500], b"y", &intact[501..]].concat()).expect("written");
    until("the corruption is found", || {
        assert_eq!(text(&shell.run(&format!("{CONSUME} --timeout 1"), "").stdout), "");
        metric(&shell, "sordini_remote_corrupt_reads_total") > 0
    });
    fs::write(&chunk, intact).expect("written");
    assert_eq!(shell.ok(CONSUME), lines(0..250));
}

#[test]
fn the_nodes_in_one_process_share_a_default_store() {
    let builder = Builder::ephemeral().set(ENABLE, true);
    let builder = builder.set("remote.log.manager.task.interval.ms", 100);
    let run = |servers: String, words: &str, input: &str| {
        let out = sordini(words.split(' ').chain(["--broker", &servers]), input);
        assert!(out.status.success(), "{words}: {}", text(&out.stderr));
        text(&out.stdout)
    };
    let on_disk = builder.clone().start_cluster(3).expect("it starts");
    fill(|words, input| run(on_disk.bootstrap_servers(), words, input));
    assert!(on_disk.data_dir().join("remote/topics").is_dir());
    drop(on_disk);

    let in_memory = builder.start_cluster_in_memory(3, 1).expect("it starts");
    let run = |words: &str, input: &str| run(in_memory.bootstrap_servers(), words, input);
    fill(run);
    run(PRODUCE, &records(250..400));
    in_memory.crash().expect("it restarts");
    await_offload(|words| run(words, ""));
    assert_eq!(run(CONSUME, ""), lines(0..400));
}

#[test]
fn config_check_tests_a_directory_and_leaves_nothing_behind() {
    let dir = scratch();
    for (url, more, expected) in [
        ("", &[][..], (true, "put, get and delete work. No cluster has claimed")),
        ("", &["--set=remote.log.storage.read.only=true"], (false, "mount it, or correct")),
        ("", &["--peers=1@127.0.0.1:1,2@127.0.0.1:2"], (false, "that all nodes share")),
        ("file:///dev/null/store", &[], (false, "cannot create the directory")),
        ("file://relative", &[], (false, "expected an absolute path")),
        ("s3://key:xyzzy@bucket", &[], (false, "credentials go in AWS_*")),
        ("file:///a", &[&format!("--set={ENABLE}=false")], (true, "It has no effect without")),
    ] {
        let (passes, said) = check(dir.path(), url, more, &[]);
        assert!(passes == expected.0 && said.contains(expected.1), "{url} {more:?}: {said}");
        assert!(!said.contains("xyzzy"), "{said}");
    }
    assert_eq!(fs::read_dir(dir.path()).expect("a directory").count(), 0);
}
