//! `sordini import`: log directories as a Kafka node leaves them, and what becomes of them. The
//! directories are made here, by the formats that Kafka documents.

mod replicas;

use crate::broker::Broker;
use crate::shell::{Shell, scratch, sordini, text};
use sordini_wire::batch::{Batch, BatchBuilder};
use sordini_wire::codec::Codec;
use sordini_wire::primitive::Uuid;
use sordini_wire::record::RecordKey;
use sordini_wire::record::group::{OffsetCommitKey, OffsetCommitValue};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;

const CLUSTER: &str = "AAECAwQFBgcICQoLDA0ODw";
const ORDERS: Uuid = Uuid([7; 16]);
const OFFSETS: Uuid = Uuid([9; 16]);

const QUOTA: &str = "consumer_byte_rate";
const BYTES: [u8; 8] = 1e6_f64.to_be_bytes();

/// A batch of records whose values are their offsets.
fn batch(codec: Codec, base: i64, count: i64) -> Batch {
    let mut builder = BatchBuilder::new(codec).base_offset(base).leader_epoch(4);
    for n in base..base + count {
        builder.push(1_000 + n, Some(b"key"), Some(n.to_string().as_bytes()), &[]);
    }
    builder.build_batch()
}

/// A record of the metadata log: frame, kind, version, fields.
fn told(kind: u8, fields: &[&[u8]]) -> Vec<u8> {
    let mut value = vec![1, kind, 0];
    fields.iter().for_each(|field| value.extend_from_slice(field));
    value.push(0); // no tagged fields
    value
}

/// A short string, as flexible versions write it.
fn short(text: &str) -> Vec<u8> {
    [&[text.len() as u8 + 1], text.as_bytes()].concat()
}

fn partition(index: i32, topic: Uuid) -> Vec<u8> {
    // Node 3 is the only replica and in the ISR; nobody reads the leader and the epochs.
    let three = [2, 0, 0, 0, 3];
    told(3, &[&index.to_be_bytes(), &topic.0, &three, &three, &[1; 2], &[0; 12]])
}

fn segment(dir: &Path, name: i64, batches: &[Batch]) {
    fs::create_dir_all(dir).expect("made");
    let bytes: Vec<u8> = batches.iter().flat_map(|batch| batch.bytes().to_vec()).collect();
    fs::write(dir.join(format!("{name:020}.log")), bytes).expect("written");
}

/// A node's log directory: `orders` with two partitions, of which the first was compacted, and a
/// group that has read some of it.
pub fn kafka(dir: &Path) -> PathBuf {
    let dir = dir.join("kafka");
    fs::create_dir(&dir).expect("made");
    let properties = format!("version=1\nnode.id=3\ncluster.id={CLUSTER}\n");
    fs::write(dir.join("meta.properties"), properties).expect("written");
    fs::write(dir.join("log-start-offset-checkpoint"), "0\n1\norders 1 102\n").expect("written");
    let records = [
        told(2, &[&short("gone"), &[5; 16]]),
        told(2, &[&short("orders"), &ORDERS.0]),
        told(9, &[&[5; 16]]),
        partition(0, ORDERS),
        partition(1, ORDERS),
        told(4, &[&[2], &short("orders"), &short("retention.ms"), &short("-1")]),
        told(4, &[&[2], &short("orders"), &short("colour"), &short("blue")]),
        told(
            18,
            &[&[3; 16], &[2], &short("orders"), &[3], &short("User:ann"), &short("*"), &[3, 3]],
        ),
        told(18, &[&[4; 16], &[9], &short("x"), &[3], &short("User:bob"), &short("*"), &[3, 3]]),
        told(14, &[&[2], &short("user"), &short("ann"), &[0], &short(QUOTA), &BYTES, &[0]]),
        told(11, &[&short("ann"), &[1], &short("salt"), &short("a"), &short("b"), &[0, 0, 16, 0]]),
        told(2, &[&short("__consumer_offsets"), &OFFSETS.0]),
        partition(0, OFFSETS),
    ];
    let mut metadata = BatchBuilder::new(Codec::None);
    records.iter().for_each(|record| metadata.push(1, None, Some(record), &[]));
    segment(&dir.join("__cluster_metadata-0"), 0, &[metadata.build_batch()]);
    let compacted = dir.join("orders-0");
    segment(&compacted, 0, &[batch(Codec::Lz4, 2, 3), batch(Codec::Zstd, 10, 5)]);
    segment(&compacted, 20, &[batch(Codec::Gzip, 25, 5), batch(Codec::None, 30, 1)]);
    segment(&compacted, 40, &[]);
    segment(&dir.join("orders-1"), 100, &[batch(Codec::Snappy, 100, 10)]);
    segment(&dir.join("gone-0.0123456789abcdef-delete"), 0, &[]);
    let mut key = OffsetCommitKey::default();
    (key.group, key.topic, key.partition) = ("readers".into(), "orders".into(), 1);
    let value = OffsetCommitValue { offset: 107, commit_timestamp: i64::MAX, ..Default::default() };
    let mut commits = BatchBuilder::new(Codec::None);
    commits.push(1, Some(&key.to_key()), Some(&OffsetCommitKey::to_value(&value)), &[]);
    segment(&dir.join("__consumer_offsets-0"), 0, &[commits.build_batch()]);
    dir
}

fn import(from: &Path, data: &Path, more: &[&str]) -> Output {
    let path = |path: &Path| path.to_str().expect("UTF-8").to_owned();
    let (from, data) = (path(from), path(data));
    sordini([&["import", &from, "--data", &data], more].concat(), "")
}

/// All files below a directory, with their contents.
fn contents(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut all = Vec::new();
    for entry in fs::read_dir(dir).expect("listed") {
        let path = entry.expect("an entry").path();
        match path.is_dir() {
            true => all.extend(contents(&path)),
            false => all.push((path.clone(), fs::read(&path).expect("read"))),
        }
    }
    all.sort_unstable();
    all
}

#[test]
fn records_keep_their_offsets_topics_their_settings_and_groups_their_place() {
    let dir = scratch();
    let (kafka, data) = (kafka(dir.path()), dir.path().join("data"));
    let before = contents(&kafka);
    let out = import(&kafka, &data, &[]);
    let said = text(&out.stdout);
    assert!(out.status.success(), "{said}{}", text(&out.stderr));
    assert!(said.contains("orders: colour=blue is not supported"), "{said}");
    assert!(said.contains("User:bob: Invalid resourceType 9; skipped"), "{said}");
    assert!(said.contains("2 topics with 3 partitions"), "{said}");
    assert!(contents(&kafka) == before, "Kafka's files were written to");
    let checked = sordini(["check", data.to_str().expect("UTF-8")], "");
    assert!(checked.status.success(), "{}", text(&checked.stdout));
    assert!(!text(&checked.stdout).contains("remark"), "{}", text(&checked.stdout));
    let authorizer =
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let rights = ["--set", authorizer, "--set", "super.users=User:ANONYMOUS"];
    let shell = Shell { broker: Broker::start(&data, &rights) };
    let read = |partition: u32| {
        let line = format!("consume orders -p {partition} --format %o=%v@%T\\n");
        shell.ok(&line).lines().map(str::to_owned).collect::<Vec<_>>()
    };
    let expected = |offsets: &[i64]| -> Vec<String> {
        offsets.iter().map(|at| format!("{at}={at}@{}", 1_000 + at)).collect()
    };
    let compacted = [2, 3, 4, 10, 11, 12, 13, 14, 25, 26, 27, 28, 29, 30];
    assert_eq!(read(0), expected(&compacted));
    assert_eq!(read(1), expected(&[102, 103, 104, 105, 106, 107, 108, 109]));
    assert_eq!(shell.ok("consume orders -p 0 --from 16 -c 1 --format %o"), "25");
    let topic = shell.ok("topic describe orders --json");
    let topic: serde_json::Value = serde_json::from_str(&topic).expect("JSON");
    assert_eq!(topic["configs"], serde_json::json!({ "retention.ms": "-1" }));
    assert!(shell.ok("acl list").contains("ann"), "{}", shell.ok("acl list"));
    assert!(shell.ok("user list").contains("ann"), "{}", shell.ok("user list"));
    let group = shell.ok("group describe readers");
    assert!(group.contains("107"), "{group}");
    shell.fed("produce orders -p 0", "new\n");
    assert_eq!(shell.ok("consume orders -p 0 --from -1 --format %o=%v"), "40=new");
    let again = import(&kafka, &data, &[]);
    assert!(text(&again.stderr).contains("in use by process"), "{}", text(&again.stderr));
    drop(shell);
}

#[test]
fn what_cannot_be_read_is_named_and_left_out_only_when_asked() {
    let dir = scratch();
    let (kafka, data) = (kafka(dir.path()), dir.path().join("data"));
    let path = kafka.join("orders-0/00000000000000000000.log");
    let mut bytes = fs::read(&path).expect("read");
    *bytes.last_mut().expect("some") ^= 1;
    fs::write(&path, bytes).expect("written");
    fs::remove_dir_all(kafka.join("orders-1")).expect("removed");
    let out = import(&kafka, &data, &[]);
    let said = text(&out.stderr);
    assert!(!out.status.success() && said.contains("--skip-damaged"), "{said}");
    assert!(said.contains("orders-0/00000000000000000000.log: the batch at byte"), "{said}");
    assert!(said.contains("orders-1: not found in these directories"), "{said}");
    assert!(!data.join("orders-0").exists(), "something was imported");
    let out = import(&kafka, &data, &["--skip-damaged"]);
    assert!(out.status.success(), "{}", text(&out.stderr));
    let checked = sordini(["check", data.to_str().expect("UTF-8")], "");
    assert!(checked.status.success(), "{}", text(&checked.stdout));
    let again = import(&kafka, &data, &[]);
    assert!(text(&again.stderr).contains("import into a new directory"), "{}", text(&again.stderr));
    let shell = Shell::new(&data);
    let offsets = shell.ok("consume orders --format %o,");
    assert_eq!(offsets, "2,3,4,25,26,27,28,29,30,");
}

#[test]
fn a_partition_on_an_unmounted_disk_is_not_taken_for_absent() {
    let dir = scratch();
    let kafka = kafka(dir.path());
    // As with ZooKeeper, only the directories show which partitions exist.
    fs::remove_dir_all(kafka.join("__cluster_metadata-0")).expect("removed");
    fs::remove_dir_all(kafka.join("orders-1")).expect("removed");
    std::os::unix::fs::symlink("../unmounted/orders-1", kafka.join("orders-1")).expect("a link");
    let out = import(&kafka, &dir.path().join("data"), &[]);
    let said = text(&out.stderr);
    assert!(!out.status.success() && said.contains("orders-1 is a link to no"), "{said}");
}

#[test]
fn only_a_log_directory_of_kafkas_is_taken() {
    let dir = scratch();
    let out = import(dir.path(), &dir.path().join("data"), &[]);
    assert!(
        text(&out.stderr).contains("pass the directories in log.dirs"),
        "{}",
        text(&out.stderr)
    );
    let kafka = kafka(dir.path());
    let foreign = import(&kafka, dir.path(), &[]);
    assert!(text(&foreign.stderr).contains("not Sordini's"), "{}", text(&foreign.stderr));
    let before = contents(&kafka);
    std::os::unix::fs::symlink(&kafka, dir.path().join("link")).expect("linked");
    let roundabout =
        dir.path().join("missing/..").join(kafka.file_name().expect("a name")).join("x");
    for data in [kafka.clone(), kafka.join("new/data"), roundabout, dir.path().join("link/data")] {
        let said = text(&import(&kafka, &data, &[]).stderr);
        assert!(said.contains("is within the source"), "{said}");
    }
    assert!(contents(&kafka) == before && !kafka.join("new").exists());
}

#[test]
fn a_directory_in_use_gets_more_topics_and_those_of_zookeepers_days_have_no_settings() {
    let dir = scratch();
    let (kafka, data) = (kafka(dir.path()), dir.path().join("data"));
    fs::remove_dir_all(kafka.join("__cluster_metadata-0")).expect("removed");
    let shell = Shell::new(&data);
    shell.fed("produce own", "mine\n");
    shell.broker.stop();
    let out = import(&kafka, &data, &[]);
    let said = text(&out.stdout);
    assert!(out.status.success(), "{said}{}", text(&out.stderr));
    assert!(said.contains("topic configs were not imported"), "{said}");
    let checked = sordini(["check", data.to_str().expect("UTF-8")], "");
    assert!(checked.status.success(), "{}", text(&checked.stdout));
    let shell = Shell { broker: Broker::start(&data, &["--set", "log.retention.ms=-1"]) };
    assert_eq!(shell.ok("consume own"), "mine\n");
    assert_eq!(shell.ok("consume orders -p 1 --from -1"), "109\n");
    assert!(shell.ok("group describe readers").contains("107"));
}

#[test]
fn a_directory_that_is_in_the_way_is_not_removed() {
    let dir = scratch();
    let (kafka, data) = (kafka(dir.path()), dir.path().join("data"));
    Shell::new(&data).broker.stop();
    segment(&data.join("orders-1"), 0, &[batch(Codec::None, 0, 1)]);
    let before = contents(&data.join("orders-1"));
    let said = text(&import(&kafka, &data, &[]).stderr);
    assert!(said.contains("orders-1 is in the way"), "{said}");
    assert!(contents(&data.join("orders-1")) == before);
}

#[test]
fn a_failed_import_into_a_directory_in_use_can_be_repeated() {
    let dir = scratch();
    let (kafka, data) = (kafka(dir.path()), dir.path().join("data"));
    Shell::new(&data).broker.stop();
    fs::remove_dir_all(kafka.join("orders-1")).expect("removed");
    assert!(!import(&kafka, &data, &[]).status.success());
    // What a killed run leaves.
    segment(&data.join("orders-0"), 2, &[batch(Codec::None, 2, 1)]);
    let out = import(&kafka, &data, &["--skip-damaged"]);
    assert!(out.status.success(), "{}", text(&out.stderr));
    assert_eq!(Shell::new(&data).ok("consume orders -p 0 -c 3 --format %o,"), "2,3,4,");
}

/// Adds records to the metadata log of [`kafka`].
fn tell(kafka: &Path, records: &[Vec<u8>]) {
    let mut batch = BatchBuilder::new(Codec::None).base_offset(100);
    records.iter().for_each(|record| batch.push(1, None, Some(record), &[]));
    segment(&kafka.join("__cluster_metadata-0"), 100, &[batch.build_batch()]);
}

fn config(kind: u8, name: &str, key: &str, value: &str) -> Vec<u8> {
    told(4, &[&[kind], &short(name), &short(key), &short(value)])
}

/// A topic with ten records of 1970 and no configs.
fn old_topic(kafka: &Path) -> [Vec<u8>; 2] {
    segment(&kafka.join("old-0"), 0, &[batch(Codec::None, 0, 10)]);
    [told(2, &[&short("old"), &[6; 16]]), partition(0, Uuid([6; 16]))]
}

#[test]
fn a_gap_in_a_compacted_topic_is_reported_above_the_cleaner_checkpoint() {
    for (cleaned, is_reported) in [(10, true), (20, false)] {
        let dir = scratch();
        let (kafka, data) = (kafka(dir.path()), dir.path().join("data"));
        let policy = config(2, "old", "cleanup.policy", "compact");
        tell(&kafka, &[&old_topic(&kafka)[..], &[policy]].concat());
        segment(&kafka.join("old-0"), 20, &[batch(Codec::None, 20, 1)]);
        let checkpoint = format!("0\n1\nold 0 {cleaned}\n");
        fs::write(kafka.join("cleaner-offset-checkpoint"), checkpoint).expect("written");
        let out = import(&kafka, &data, &[]);
        let said = text(&out.stdout);
        assert!(out.status.success(), "{said}{}", text(&out.stderr));
        assert_eq!(said.contains("old-0: no segment has offsets 10 to 19"), is_reported, "{said}");
    }
}

#[test]
fn dynamic_configs_are_carried_over_and_everything_else_is_listed() {
    let dir = scratch();
    let (kafka, data) = (kafka(dir.path()), dir.path().join("data"));
    // Tags 0 and 2: node 4 is the whole ISR of the replicas 3 and 4.
    let changed = [2, 0, 5, 2, 0, 0, 0, 4, 2, 9, 3, 0, 0, 0, 3, 0, 0, 0, 4];
    let token = [short("User:a"), short("User:a"), vec![1], vec![0; 24], short("t")].concat();
    let more = [
        config(4, "", "log.retention.ms", "-1"),
        config(4, "3", "message.max.bytes", "3000000"),
        config(4, "3", "listener.name.ssl.ssl.key.password", "hunter2"),
        config(4, "4", "log.retention.bytes", "5"),
        config(32, "readers", "consumer.session.timeout.ms", "50000"),
        config(32, "readers", "share.auto.offset.reset", "earliest"),
        config(32, "readers", "consumer.assignment.interval.ms", "5"),
        config(16, "all", "interval.ms", "1000"),
        config(2, "orders", "remote.storage.enable", "true"),
        told(14, &[&[2], &short("user"), &short("ann"), &[0], &short("odd_rate"), &BYTES, &[0]]),
        told(10, &[&token]),
        [&[1, 5, 0, 0, 0, 0, 1][..], &ORDERS.0, &changed].concat(),
    ];
    tell(&kafka, &[&old_topic(&kafka)[..], &more].concat());
    segment(&kafka.join("orphan-0"), 0, &[batch(Codec::None, 0, 1)]);
    // The group has committed 107.
    segment(&kafka.join("orders-1"), 100, &[batch(Codec::None, 100, 5)]);
    fs::write(kafka.join("replication-offset-checkpoint"), "0\n1\nold 0 8\n").expect("written");
    let out = import(&kafka, &data, &[]);
    let said = text(&out.stdout);
    assert!(out.status.success(), "{said}{}", text(&out.stderr));
    for expected in [
        "ssl.key.password was skipped",
        "dynamic configs of broker 4 were skipped: log.retention.bytes",
        "group readers: consumer.assignment.interval.ms=5 is not supported",
        "client metrics subscription all",
        "orders: records that are only in tiered storage",
        "the quota odd_rate of user=ann is not supported",
        "1 delegation token",
        "records may be missing from orders-1: the given replicas were not in the ISR",
        "regain their replication factors as nodes join (`sordini serve --join`): orders (2)",
        "orphan-0 was skipped",
        "orders-0: no segment has offsets 0 to 1",
        "old-0: offsets 8 to 9 were above Kafka's stored high watermark",
        "group readers: its offset in orders-1 was moved from 107 to 105",
        "1 ACL will not be enforced",
    ] {
        assert!(said.contains(expected), "no `{expected}` in {said}");
    }
    assert!(!said.contains("hunter2") && !said.contains("retention will delete"), "{said}");
    let shell = Shell::new(&data);
    shell.fed("produce big", &"x".repeat(2_000_000));
    assert_eq!(shell.ok("consume old").lines().count(), 10);
    assert!(shell.ok("topic describe orders --json").contains("replication.factor"));
    assert!(shell.ok("group describe readers").contains("  105  "));
    assert!(shell.ok("group config readers").contains("earliest"));
}

#[test]
fn what_retention_would_delete_is_counted_and_can_be_kept() {
    let dir = scratch();
    let kafka = kafka(dir.path());
    tell(&kafka, &old_topic(&kafka));
    let said =
        |name: &str, more: &[&str]| text(&import(&kafka, &dir.path().join(name), more).stdout);
    let warned = said("default", &[]);
    assert!(warned.contains("old: at the first start, retention will delete 10 of 10"), "{warned}");
    let file = dir.path().join("server.properties");
    fs::write(&file, "node.id=3\nlog.retention.hours=-1\n").expect("written");
    let configured = said("configured", &["--config", file.to_str().expect("UTF-8")]);
    assert!(configured.contains("node 3") && !configured.contains("retention"), "{configured}");
    assert!(said("kept", &["--keep-expired"]).contains("old: retention is now unlimited"));
    let shell = Shell::new(&dir.path().join("kept"));
    assert!(shell.ok("topic describe old --json").contains("\"retention.ms\": \"-1\""));
    assert_eq!(shell.ok("consume old").lines().count(), 10);
}
