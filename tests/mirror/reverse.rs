//! `sordini mirror reverse`.

use super::{SMALL, broker, has, pair};
use crate::broker::Broker;
use crate::certificates::AUTHORIZER;
use crate::process::{DEADLINE, until};
use crate::shell::{Shell, scratch, text};
use crate::tiers;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

/// A release without mirrors is reversed to as Kafka is.
const LIKE_KAFKA: [&str; 4] = ["--set", "feature.level.max=3", "--set", AUTHORIZER];

fn values(records: &[Value]) -> BTreeSet<&str> {
    records.iter().map(|record| record["value"].as_str().expect("text")).collect()
}

#[test]
fn a_topic_moves_there_and_back_twice_with_its_offsets_and_its_group() {
    let dir = scratch();
    let (mut from, mut to) = pair(dir.path(), [&[], &[]]);
    has(&to.refused("mirror reverse old --yes"), &["no stopped topic"]);
    for round in 1..=3 {
        from.ok("consume orders --group g --count 2");
        to.ok("mirror stop old --yes");
        assert_eq!(to.offset_of("g"), 2 * round);
        has(&text(&from.run("produce orders", "x\n").stderr), &["taken the topic over"]);
        to.put("orders", 10 * round..10 * round + 10);
        has(&to.refused("mirror reverse old"), &["add --yes"]);
        has(&to.ok("mirror reverse old --yes"), &["it keeps its records"]);
        from.await_copy(&to, "orders");
        (from, to) = (to, from);
    }
    has(&from.ok("mirror reverse old --yes"), &["it is a copy already"]);
    assert_eq!(to.records("orders").len(), 40);
    has(&to.refused("mirror unfence orders"), &["not fenced, but a copy"]);
}

const UNCOMPARED: &str = "topic history: it may differ from the source";

/// Two clusters after a cut-over. The old one has its records only in the object store.
fn cut_over_from_offloaded(dir: &Path) -> (Shell, Shell) {
    let options = tiers::options(&format!("file://{}", dir.join("store").display()));
    std::fs::create_dir(dir.join("store")).expect("a directory");
    let options = Vec::from_iter(options.iter().map(String::as_str));
    let old = Shell { broker: Broker::start(&dir.join("old"), &options) };
    let new = broker(dir, "new", &[]);
    old.ok(tiers::CREATE);
    old.put("history", 0..3);
    tiers::await_offload(|words| old.ok(words));
    new.mirror(&old);
    assert!(!new.ok("mirror stop old --yes").contains("may differ"));
    new.put("history", 3..5);
    (old, new)
}

#[test]
fn an_offloaded_copy_is_compared_with_its_source() {
    let dir = scratch();
    let (old, new) = cut_over_from_offloaded(dir.path());
    new.ok("mirror reverse old --yes");
    old.await_copy(&new, "history");
    assert!(!old.ok("mirror stop old --yes").contains(UNCOMPARED));
}

#[test]
fn a_copy_that_cannot_be_compared_with_its_source_is_reported() {
    let dir = scratch();
    let (old, new) = cut_over_from_offloaded(dir.path());
    let address = old.broker.addr.to_string();
    old.broker.kill();
    // Without tiered storage, it cannot read its records.
    let old = Shell { broker: Broker::start_at(&address, &dir.path().join("old"), &SMALL) };
    new.ok("mirror reverse old --yes");
    until("the note", || old.ok("mirror describe").contains(UNCOMPARED));
    has(&old.ok("mirror stop old --force --dry-run"), &[UNCOMPARED]);
}

#[test]
fn a_record_that_took_the_offset_of_a_lost_marker_is_saved() {
    let dir = scratch();
    let (old, new) = (broker(dir.path(), "old", &[]), broker(dir.path(), "new", &[]));
    old.ok("topic create orders --partitions 1");
    let (mut cluster, transaction) = old.open_transaction("orders");
    let address = old.broker.addr.to_string();
    let start =
        |name: &str| Shell { broker: Broker::start_at(&address, &dir.path().join(name), &SMALL) };
    old.broker.kill();
    let copied = Command::new("cp").args(["-R", "old", "earlier"]).current_dir(dir.path()).status();
    assert!(copied.expect("cp runs").success());
    let old = start("old");
    cluster.with_retries(DEADLINE, |cluster| transaction.commit(cluster)).expect("it commits");
    until("the marker", || old.records("orders").len() == 1);
    new.mirror(&old);
    new.await_copy(&old, "orders");
    old.broker.kill();
    new.ok("mirror stop old --force --yes");

    let old = start("earlier");
    old.put("orders", 1..3);
    cluster.with_retries(DEADLINE, |cluster| transaction.commit(cluster)).expect("it commits");
    until("the marker", || old.records("orders").len() == 3);
    new.ok("mirror reverse old --yes");
    assert_eq!(values(&old.records("orders.diverged")), ["v1", "v2"].into());
}

#[test]
fn after_a_forced_stop_the_old_clusters_own_records_are_saved_before_it_copies_afresh() {
    let dir = scratch();
    let (old, new) = pair(dir.path(), [&[], &[]]);
    for topic in ["idle", "recreated"] {
        old.put(topic, 0..3);
    }
    new.ok("mirror start old --wait");
    let (mut cluster, transaction) = old.open_transaction("orders");
    new.await_open("orders");
    new.ok("mirror pause old");
    transaction.commit(&mut cluster).expect("it commits");
    old.put("orders", 10..14);
    old.ok("topic delete recreated");
    old.put("recreated", 50..53);
    let address = old.broker.addr.to_string();
    old.broker.kill();
    has(&new.ok("mirror stop old --force --yes"), &["orders-0", "1, from offset", "may be torn"]);
    new.put("orders", 20..25);

    let old = Shell { broker: Broker::start_at(&address, &dir.path().join("old"), &SMALL) };
    // A run that fails after it has saved the records leaves them, and the topic.
    old.ok("topic create recreated.diverged --config retention.ms=1h");
    has(&new.refused("mirror reverse old --yes"), &["lacks retention.ms=-1"]);
    assert_eq!(old.records("recreated").len(), 3);
    old.ok("topic delete recreated.diverged");
    new.ok("mirror reverse old --yes");
    let saved = old.records("orders.diverged");
    assert_eq!((saved.len(), values(&saved)), (5, ["open", "v10", "v11", "v12", "v13"].into()));
    assert_eq!(values(&old.records("recreated.diverged")), ["v50", "v51", "v52"].into());
    assert!(!old.ok("topic list").contains("idle.diverged"));
    for topic in ["orders", "idle", "recreated"] {
        old.await_copy(&new, topic);
    }
}

#[test]
fn a_protected_topic_that_has_diverged_is_refused_before_anything_is_changed() {
    let dir = scratch();
    let (old, new) = pair(dir.path(), [&[], &[]]);
    // The key is each cluster's own, so a copy takes it too.
    for side in [&old, &new] {
        side.ok("topic alter orders --set deletion.protection=true");
    }
    new.ok("mirror stop old --force --yes");
    has(&new.refused("topic delete orders"), &["deletion.protection"]);
    old.put("orders", 10..14);
    let before = (old.mirrors(), old.ok("topic list"));
    has(&new.refused("mirror reverse old --yes"), &["deletion.protection=true"]);
    assert_eq!((old.mirrors(), old.ok("topic list")), before);
    old.put("orders", 14..15);
    old.ok("topic alter orders --unset deletion.protection");
    new.ok("mirror reverse old --yes");
    assert_eq!(old.records("orders.diverged").len(), 5);
}

#[test]
fn records_that_an_interrupted_reverse_has_saved_are_not_saved_again() {
    let dir = scratch();
    let (old, new) = pair(dir.path(), [&["--set", "delete.topic.enable=false"], &[]]);
    new.ok("mirror stop old --force --yes");
    old.put("orders", 10..14);
    for _ in 0..2 {
        has(
            &new.refused("mirror reverse old --yes"),
            &["cannot delete orders", "again to continue"],
        );
        assert_eq!((old.records("orders").len(), old.records("orders.diverged").len()), (14, 4));
    }
}

#[test]
fn a_cluster_that_cannot_mirror_gets_the_new_records_and_offsets_and_loses_its_fence() {
    // The first passes the fence, and the second must lift it.
    for access in ["super.users=User:ANONYMOUS", "allow.everyone.if.no.acl.found=true"] {
        let dir = scratch();
        let (old, new) = pair(dir.path(), [&[&LIKE_KAFKA[..], &["--set", access]].concat(), &[]]);
        old.ok("consume orders --group g --count 2");
        has(&new.ok("mirror stop old --yes"), &["an ACL denies Write"]);
        has(&old.ok("acl list"), &["orders"]);
        new.ok("topic alter orders --partitions 3");
        new.put("orders", 10..30);
        new.ok("consume orders --group g --count 15");
        // The first run is stopped halfway.
        new.fed("produce orders --partition 2", &"x".repeat(2000));
        old.ok("topic alter orders --set max.message.bytes=70");
        has(&new.refused("mirror reverse old --yes"), &["MESSAGE_TOO_LARGE", "again to continue"]);
        old.ok("topic alter orders --set max.message.bytes=1000");
        has(&new.ok("mirror reverse old --yes"), &["with the same offsets"]);
        assert_eq!((old.records("orders"), old.offset_of("g")), (new.records("orders"), 17));
        assert!(!old.ok("acl list").contains("orders"));
        has(&text(&new.run("produce orders", "x\n").stderr), &["taken the topic over"]);

        // A late repetition harms nothing.
        old.put("orders", 30..33);
        old.ok("consume orders --group g --count 3");
        has(&new.ok("mirror reverse old --yes"), &["copied 0 records"]);
        assert_eq!((old.records("orders").len(), old.offset_of("g")), (34, 20));
    }
}

#[test]
fn transactions_and_stray_records_are_refused_before_anything_is_changed() {
    let dir = scratch();
    let (old, new) = (broker(dir.path(), "old", &LIKE_KAFKA[..2]), broker(dir.path(), "new", &[]));
    for topic in ["payments", "orders"] {
        old.put(topic, 0..3);
    }
    new.mirror(&old);
    has(&new.ok("mirror stop old --yes"), &["STOP THE PRODUCERS"]);
    let (mut cluster, transaction) = new.open_transaction("payments");
    transaction.commit(&mut cluster).expect("it commits");
    until("the marker", || new.records("payments").len() == 4);
    old.put("orders", 3..4);
    new.put("orders", 4..6);
    let said = new.refused("mirror reverse old --yes");
    has(&said, &["payments-0 has no record at offset 4", "orders-0 has other", "MirrorMaker 2"]);
    new.put("payments", 4..5);
    assert_eq!(old.records("payments").len(), 3);
    until("the strays", || new.mirrored("orders")["stray_offsets"] == 1);
    has(&new.ok("mirror describe"), &["stray records"]);
    new.ok("mirror update old --end-watch orders");
    assert_eq!(new.mirrored("orders")["stray_offsets"], 0);
}
