//! `sordini restore` keeps transactions and groups consistent, and lists what it leaves out.

use super::bucket::files;
use super::cluster::partition_dir;
use super::{check, hasty, ok, run};
use crate::process::until;
use crate::shell::{Shell, scratch, sordini, text};
use sordini_client::producer::Transaction;
use sordini_client::time::now_ms;
use sordini_client::{Cluster, Producer, ProducerConfig, Record, Result};
use sordini_wire::batch::walk;
use std::fs;
use std::time::Duration;

pub fn connect(brokers: &str) -> Cluster {
    Cluster::connect(&brokers.parse().expect("addresses"), Default::default()).expect("connected")
}

/// Writes a value to the topics `debit` and `credit`, the latter with this timestamp.
pub fn transfer(cluster: &mut Cluster, value: &str, at: Option<i64>) -> Result<Transaction> {
    let wait = Duration::from_secs(60);
    let begun = cluster.with_retries(wait, |cluster| Transaction::begin(cluster, "bank", wait))?;
    for (topic, timestamp) in [("debit", None), ("credit", at)] {
        let config = ProducerConfig { transaction: Some(begun.clone()), ..Default::default() };
        let mut producer = Producer::new(&mut *cluster, topic, config)?;
        producer.send(Record { timestamp, ..Record::new(value.as_bytes()) })?;
        producer.close()?;
    }
    Ok(begun)
}

/// A time that is after all that has happened, and before all that will.
fn instant() -> String {
    let before = now_ms();
    until("the clock", || now_ms() > before + 20);
    let instant = now_ms();
    until("the clock", || now_ms() > instant + 20);
    instant.to_string()
}

#[test]
fn transactions_stay_whole_whatever_the_timestamps_of_their_records() {
    let dir = scratch();
    let (data, new) = (dir.path().join("data"), dir.path().join("new"));
    let shell = Shell::new(&data);
    shell.ok("topic create debit");
    shell.ok("topic create credit");
    let cluster = &mut connect(&shell.broker.addr.to_string());
    for (value, at) in [("a", None), ("b", Some(now_ms() + 600_000)), ("c", None)] {
        transfer(cluster, value, at).and_then(|t| t.commit(cluster)).expect("committed");
    }
    let open = transfer(cluster, "d", None).expect("written");
    let instant = instant();
    open.commit(cluster).expect("committed");
    // Its journal has what the segments lack.
    shell.broker.kill();
    let said = ok(&run("restore", &data, &new, &["--until", &instant]));
    assert!(said.contains("debit-0: the open transaction of producer"), "{said}");
    assert!(said.contains("at offset 6 was aborted"), "{said}");
    check(&new);
    let restored = Shell::new(&new);
    let cluster = &mut connect(&restored.broker.addr.to_string());
    let next = transfer(cluster, "e", None).expect("written");
    next.commit(cluster).expect("committed");
    assert!(next.producer_id > open.producer_id + 1_000_000, "{next:?}");
    for topic in ["debit", "credit"] {
        until(topic, || restored.ok(&format!("consume {topic} --committed")) == "a\nb\nc\ne\n");
    }
}

#[test]
fn offsets_beyond_the_cut_are_clamped_and_compacted_topics_are_named() {
    let dir = scratch();
    let data = dir.path().join("data");
    let eager =
        ["--set", "log.cleaner.backoff.ms=50", "--set", "group.initial.rebalance.delay.ms=0"];
    let shell = Shell { broker: crate::broker::Broker::start(&data, &eager) };
    shell.fed("produce t", "one\n");
    shell.fed("produce t", "two\n");
    shell.ok("consume t -g readers");
    shell.ok("consume t -g removed");
    shell.ok("group delete removed");
    let keys =
        "cleanup.policy=compact --config segment.ms=50 --config min.cleanable.dirty.ratio=0.01";
    shell.ok(&format!("topic create prices --config {keys}"));
    shell.fed("produce prices -k :", "a:good\n");
    let instant = instant();
    until("a compaction", || {
        shell.fed("produce prices -k :", "a:bad\n");
        shell.ok("consume prices").starts_with("bad")
    });
    shell.broker.stop();
    let new = dir.path().join("new");
    let said = ok(&run("restore", &data, &new, &["--until", &instant, "--offset", "t-0=1"]));
    assert!(said.contains("CANNOT BE REWOUND: prices."), "{said}");
    assert!(said.contains("group readers: its offset in t-0 was moved from 2 to 1"), "{said}");
    assert!(said.contains("omitted offsets 1 to 1 of t-0"), "{said}");
    let restored = hasty(&new);
    restored.fed("produce t", "other\n");
    assert_eq!(restored.ok("consume t -g readers"), "other\n");
    assert!(!restored.ok("group list").contains("removed"));
    let seconds = run("restore", &data, &new, &["--until", &instant[..10]]);
    assert!(text(&seconds.stderr).contains("looks like seconds"), "{}", text(&seconds.stderr));
}

#[test]
fn an_unfinished_restore_cannot_be_served_and_can_be_repeated() {
    let dir = scratch();
    let (data, new) = (dir.path().join("data"), dir.path().join("new"));
    let shell = Shell::new(&data);
    shell.fed("produce t", "one\n");
    shell.fed("produce t", "two\n");
    shell.broker.stop();
    // Without its file the partition must not just be shorter.
    let (segment, away) = (data.join("t-0/00000000000000000000.log"), dir.path().join("away"));
    fs::rename(&segment, &away).expect("moved");
    let failed = run("restore", &data, &new, &[]);
    assert!(text(&failed.stderr).contains("--skip-damaged"), "{}", text(&failed.stderr));
    // What a killed run leaves.
    fs::create_dir(new.join("t-0")).expect("made");
    fs::write(new.join("t-0/00000000000000000000.log"), [7; 100]).expect("written");
    let path = new.to_str().expect("UTF-8");
    for words in [&["check", path][..], &["serve", "--listen", "127.0.0.1:0", "--data", path]] {
        let out = sordini(words.iter().copied(), "");
        assert!(text(&out.stderr).contains("is incomplete"), "{}", text(&out.stderr));
    }
    fs::rename(&away, &segment).expect("moved");
    assert!(ok(&run("restore", &data, &new, &[])).contains("Nothing was left out or changed"));
    assert_eq!(Shell::new(&new).ok("consume t"), "one\ntwo\n");
}

#[test]
fn the_directory_of_a_killed_broker_is_restored_with_its_journal() {
    let dir = scratch();
    let (data, new) = (dir.path().join("data"), dir.path().join("new"));
    let shell = Shell::new(&data);
    // Large batches go straight to their segment, and the journal has only their last block.
    let lines = [9, 700_001, 5, 800_003, 600_007, 3].map(|bytes| "x".repeat(bytes) + "\n");
    lines.iter().for_each(|line| drop(shell.fed("produce t", line)));
    shell.fed("produce u", &lines[1]);
    shell.broker.kill();
    ok(&run("restore", &data, &new, &[]));
    let restored = Shell::new(&new);
    assert!(restored.ok("consume t") == lines.concat() && restored.ok("consume u") == lines[1]);
}

#[test]
fn a_damaged_abort_marker_commits_nothing() {
    let dir = scratch();
    let (data, new) = (dir.path().join("data"), dir.path().join("new"));
    let shell = Shell::new(&data);
    shell.ok("topic create debit");
    shell.ok("topic create credit");
    let cluster = &mut connect(&shell.broker.addr.to_string());
    // The producer's next epoch aborts it.
    transfer(cluster, "aborted", None).expect("written");
    for value in ["next", "last"] {
        transfer(cluster, value, None).and_then(|t| t.commit(cluster)).expect("committed");
    }
    until("the markers", || shell.ok("consume debit --committed") == "next\nlast\n");
    shell.ok(&format!("backup {}", data.with_file_name("backup").display()));
    let segment = partition_dir(&data.with_file_name("backup"), "debit");
    let segment = segment.join("00000000000000000000.1.log");
    let mut bytes = fs::read(&segment).expect("read");
    let marker = walk(&bytes).nth(1).expect("a marker").expect("intact").position;
    bytes[marker + 30] ^= 1;
    fs::write(&segment, bytes).expect("written");
    let said = ok(&run("restore", &data.with_file_name("backup"), &new, &["--skip-damaged"]));
    assert!(said.contains("at offset 0 was aborted, since missing data hides"), "{said}");
    check(&new);
    let restored = Shell::new(&new);
    assert_eq!(restored.ok("consume debit --committed"), "next\nlast\n");
    assert_eq!(restored.ok("consume debit"), "aborted\nnext\nlast\n");
}

#[test]
fn damaged_decisions_abort_an_open_transaction_only_with_consent() {
    let dir = scratch();
    let (data, new) = (dir.path().join("data"), dir.path().join("new"));
    let shell = Shell::new(&data);
    shell.ok("topic create debit");
    shell.ok("topic create credit");
    let cluster = &mut connect(&shell.broker.addr.to_string());
    transfer(cluster, "open", None).expect("written");
    let instant = instant();
    shell.broker.stop();
    for (path, mut bytes) in files(&data) {
        let is_segment = path.extension().is_some_and(|extension| extension == "log");
        if is_segment && path.to_string_lossy().contains("__transaction_state") && bytes.len() > 30
        {
            bytes[30] ^= 1;
            fs::write(path, bytes).expect("written");
        }
    }
    let refused = run("restore", &data, &new, &["--until", &instant]);
    let said = text(&refused.stderr);
    assert!(!refused.status.success() && said.contains("may have been committed"), "{said}");
    let said = ok(&run("restore", &data, &new, &["--until", &instant, "--skip-damaged"]));
    assert!(said.contains("open transactions may be aborted"), "{said}");
    assert_eq!(Shell::new(&new).ok("consume debit --committed"), "");
}
