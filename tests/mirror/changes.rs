//! A mirror whose limits, readers or nodes change while it runs.

use super::{SMALL, broker, has, pair};
use crate::broker::Broker;
use crate::certificates::AUTHORIZER;
use crate::process::until;
use crate::shell::{Shell, scratch};
use sordini_client::{Producer, ProducerConfig, Record};

#[test]
fn a_share_group_that_moves_at_once_skips_nothing() {
    let dir = scratch();
    let (old, new) = pair(dir.path(), [&[], &[]]);
    old.ok("group config workers --set share.auto.offset.reset=earliest");
    let before = old.ok("consume orders --share workers --count 3");
    let all = before + &new.ok("consume orders --share workers");
    for value in (0..10).map(|n| format!("v{n}")) {
        assert!(all.lines().any(|line| line == value), "no {value} in {all}");
    }
}

#[test]
fn removing_a_throttle_ends_the_pause_that_it_has_imposed() {
    let dir = scratch();
    let (old, new) = (broker(dir.path(), "old", &[]), broker(dir.path(), "new", &[]));
    old.fed("produce large", &"x".repeat(500_000));
    new.ok(&format!("mirror create old --source {} --throttle 50", old.broker.addr));
    new.ok("mirror start old");
    until("the first batch", || new.mirrored("large")["state"] == "mirroring");
    new.await_copy(&old, "large");
    old.put("large", 0..3);
    new.ok("mirror update old --throttle 0");
    new.await_copy(&old, "large");
}

#[test]
fn a_batch_that_is_too_large_here_names_the_limit() {
    let dir = scratch();
    let limit = ["--set", "socket.request.max.bytes=500000"];
    let (old, new) = pair(dir.path(), [&[], &limit]);
    old.fed("produce orders", &"x".repeat(900_000));
    until("the failure", || new.mirrored("orders")["failures"][0]["cause"] == "oversized");
    has(&new.ok("mirror describe old"), &["socket.request.max.bytes"]);
}

#[test]
fn topics_of_one_transaction_stop_together_after_a_restart_and_do_not_grow_while_fenced() {
    let dir = scratch();
    let (old, new) = pair(dir.path(), [&[], &[]]);
    old.ok("topic create payments");
    let (mut cluster, transaction) = old.open_transaction("orders");
    let config = ProducerConfig { transaction: Some(transaction.clone()), ..Default::default() };
    let mut producer = Producer::new(&mut cluster, "payments", config).expect("a producer");
    producer.send(Record::new(b"paid")).expect("sent");
    producer.close().expect("stored");
    transaction.commit(&mut cluster).expect("it commits");
    until("the marker", || old.records("payments").len() == 1);
    new.ok("mirror start old --wait");
    for topic in ["orders", "payments"] {
        new.await_copy(&old, topic);
    }
    new.broker.kill();

    let new = Shell { broker: Broker::start(&dir.path().join("new"), &SMALL) };
    until("the mirror", || new.mirrored("payments")["lag_ms"] == 0);
    has(&new.ok("mirror stop old orders --yes"), &["payments"]);
    has(&old.refused("topic alter payments --partitions 3"), &["has taken payments over"]);
}

#[test]
fn a_fence_of_reverse_that_is_lifted_by_hand_does_not_block_a_later_cut_over() {
    let dir = scratch();
    let (old, new) = pair(dir.path(), [&[], &[]]);
    new.ok("mirror stop old --force --yes");
    let (mut cluster, transaction) = old.open_transaction("orders");
    until("the fence", || {
        new.refused("mirror reverse old --yes --timeout 1s");
        old.mirrors()["fenced"].to_string().contains("orders")
    });
    old.ok("mirror unfence orders");
    transaction.commit(&mut cluster).expect("it commits");
    new.ok("mirror delete old");
    new.ok("topic delete orders");
    new.mirror(&old);
    new.ok("mirror stop old --yes");
    assert_eq!(new.records("orders").len(), 11);
}

#[test]
fn copied_acls_that_may_reach_this_clusters_own_applications_are_reported() {
    let dir = scratch();
    let secured = ["--set", AUTHORIZER, "--set", "super.users=User:ANONYMOUS"];
    let (old, new) = pair(dir.path(), [&secured, &secured]);
    old.ok("acl add alice read --group *");
    old.ok("acl add bob write --transactional-id pay");
    new.ok("mirror start old");
    until("the ACLs", || new.ok("acl list").contains("bob"));
    assert!(!new.ok("mirror describe").contains("own groups"));
    new.ok("topic create own");
    new.ok("mirror start old");
    until("the note", || new.ok("mirror describe").contains("own groups"));
    has(&new.ok("mirror describe"), &["User:alice", "User:bob"]);
}
