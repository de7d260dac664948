//! A running cluster keeps its bucket restorable: it replaces lost objects, merges small chunks,
//! and takes recovery points without an offline partition.

use super::*;
use std::time::Duration;

fn objects(dir: &Path, prefix: &str) -> Vec<PathBuf> {
    files(&dir.join("bucket").join(prefix)).into_keys().collect()
}

/// Returns the output of the restore, and a broker on its result.
fn drill(dir: &Path, name: &str) -> (String, Shell) {
    let said = ok(&run("restore", Path::new(&url(dir)), &dir.join(name), &["--read-only"]));
    (said, start(dir, name))
}

#[test]
fn an_idle_broker_replaces_lost_empty_and_corrupt_objects() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    source.ok("topic create prices --config cleanup.policy=compact");
    source.fed("produce prices -k :", "tea:3\n");
    source.ok(&format!("topic create events {TIERED} --config internal.segment.bytes=100"));
    source.fed("produce events", "one\n");
    source.fed("produce events", "two\n");
    until("the upload", || {
        partition(&source.ok("topic describe events --json"))["last_tiered_offset"] == 0
    });
    type Harm = fn(&Path);
    let harms: [(&str, Harm); 3] = [
        ("topics", |path| _ = fs::remove_file(path)),
        ("cuts/points", |path| _ = fs::write(path, "")),
        ("cuts/topics", |path| {
            let flip = |mut bytes: Vec<u8>| {
                bytes[30] ^= 1;
                fs::write(path, bytes)
            };
            _ = fs::read(path).and_then(flip);
        }),
    ];
    for (prefix, harm) in harms {
        await_recovery_point(dir);
        let lost = objects(dir, prefix);
        lost.iter().for_each(|path| harm(path));
        until("other objects replace them", || {
            let now = objects(dir, prefix);
            !now.is_empty() && now.iter().all(|path| !lost.contains(path))
        });
    }
    await_recovery_point(dir);
    source.broker.kill();
    let (said, copy) = drill(dir, "drill");
    assert!(!said.contains("NOT THE NEWEST"), "{said}");
    assert_eq!([copy.ok("consume events"), copy.ok("consume prices")], ["one\ntwo\n", "3\n"]);
}

#[test]
fn small_chunks_are_merged_and_restored() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    source.ok(&format!("topic create events {TIERED} --config local.retention.bytes=0"));
    for n in 10..22 {
        source.fed("produce events", &format!("{n}\n"));
        crate::tiers::await_offload(|_| source.ok("topic describe events --json"));
    }
    until("the merge", || objects(dir, "topics").len() <= 5);
    await_recovery_point(dir);
    source.broker.kill();
    assert_eq!(drill(dir, "drill").1.ok("consume events"), crate::members::lines(10..22));
}

#[test]
fn a_read_only_copy_follows_the_merges_of_its_source() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    source.ok(&format!("topic create events {TIERED} --config local.retention.bytes=0"));
    let upload = |n| {
        source.fed("produce events", &format!("{n}\n"));
        crate::tiers::await_offload(|_| source.ok("topic describe events --json"));
    };
    (10..14).for_each(upload);
    await_recovery_point(dir);
    let copied = objects(dir, "topics");
    ok(&run("restore", Path::new(&url(dir)), &dir.join("copy"), &["--read-only"]));
    (14..22).for_each(upload);
    until("the merged chunks are deleted", || !copied[1].exists());

    let mut args = tiering(dir);
    args.push("--set=remote.log.storage.read.only=true".into());
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let copy = Shell { broker: Broker::start(&dir.join("copy"), &args) };
    assert_eq!(copy.ok("consume events"), crate::members::lines(10..14));
}

#[test]
fn a_recovery_point_without_an_offline_partition_keeps_transactions_whole() {
    let mut nodes = SecuredCluster::found(|dir, _| tiering(dir));
    let dir = &nodes.dir().to_owned();
    nodes.ok(1, &format!("topic create debit {TIERED} --replicas 3"), "");
    nodes.ok(1, &format!("topic create credit {TIERED} --replicas 1"), "");
    nodes.ok(1, "consume credit", "");
    let leader = partition(&nodes.ok(1, "topic describe credit --json", ""))["leader"].as_u64();
    let leader = leader.expect("a leader") as usize;
    let other = leader % 3 + 1;
    let bank = &mut nodes.client(other);
    transfer(bank, "paid", None).and_then(|open| open.commit(bank)).expect("committed");
    until("both markers", || nodes.ok(other, "consume credit --committed", "") == "paid\n");
    until("both markers", || nodes.ok(other, "consume debit --committed", "") == "paid\n");
    await_recovery_point(dir);
    let open = transfer(bank, "torn", None).expect("written");
    nodes.kill(leader);
    bank.with_retries(Duration::from_secs(60), |bank| open.commit(bank)).expect("decided");
    nodes.ok(other, "produce debit", "later\n");
    until("the marker", || {
        nodes.ok(other, "consume debit --committed", "") == "paid\ntorn\nlater\n"
    });
    await_recovery_point(dir);
    (1..=3).for_each(|id| nodes.kill(id));

    let (said, copy) = drill(dir, "drill");
    assert!(said.contains("INCOMPLETE: credit-0"), "{said}");
    assert_eq!(copy.ok("consume debit --committed"), "paid\nlater\n");
    assert_eq!(copy.ok("consume credit --committed"), "paid\n");
}
