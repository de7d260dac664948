//! `sordini mirror check` and `verify`.

use super::{SMALL, broker, has, pair};
use crate::broker::Broker;
use crate::certificates::AUTHORIZER;
use crate::process::{DEADLINE, until};
use crate::shell::{Shell, scratch, text};
use serde_json::Value;
use std::process::Command;

const OPEN: [&str; 4] = ["--set", AUTHORIZER, "--set", "allow.everyone.if.no.acl.found=true"];

/// The findings, as lines of level, kind, subjects and message.
#[track_caller]
fn findings(shell: &Shell, words: &str, code: i32) -> String {
    let out = shell.run(&format!("mirror {words} --json"), "");
    assert_eq!(out.status.code(), Some(code), "{}{}", text(&out.stdout), text(&out.stderr));
    let report: Value = serde_json::from_slice(&out.stdout).expect("JSON");
    let line =
        |f: &Value| format!("{} {} {} {}\n", f["level"], f["kind"], f["subjects"], f["message"]);
    String::from_iter(report["findings"].as_array().unwrap().iter().map(line)).replace('"', "")
}

#[test]
fn a_check_names_what_would_not_be_copied_and_changes_nothing() {
    let dir = scratch();
    let (old, new) = (broker(dir.path(), "old", &OPEN), broker(dir.path(), "new", &OPEN));
    old.ok("topic create orders --config preallocate=true --config min.insync.replicas=1");
    ["orders", "taken", "a.b", "secret"].iter().for_each(|topic| old.put(topic, 0..3));
    ["taken", "a_b"].iter().for_each(|topic| new.put(topic, 0..1));
    old.ok("consume orders --group g");
    old.fed("user add alice", "password\n");
    old.ok("acl add ANONYMOUS all --topic orders");
    old.ok("acl add alice read --topic orders");
    old.ok("acl add ANONYMOUS describe --topic secret");
    let state = || [&old, &new].map(|side| side.ok("topic list --all") + &side.ok("acl list"));
    let (before, check) = (state(), format!("check --source {}", old.broker.addr));
    has(
        &findings(&new, &format!("{check} orders"), 0),
        &[
            "note acls [User:ANONYMOUS,User:alice]",
            "note groups [g]",
            "note disk",
            "note fence",
            "warning users [alice]",
            "warning configs [orders] preallocate",
            "warning configs [orders] min.insync.replicas",
        ],
    );
    has(
        &findings(&new, &check, 1),
        &[
            "problem names [taken]",
            "problem names [a.b] collides with a_b",
            "[secret] the login needs Read",
            "[secret] the login needs DescribeConfigs",
        ],
    );
    has(&findings(&new, &format!("{check} order"), 1), &["none matches"]);
    has(&findings(&new, &format!("{check} orders typo"), 0), &["warning topics [typo]"]);
    assert_eq!(state(), before);
    old.ok("acl add ANONYMOUS describe,describe-configs --cluster");
    has(&findings(&new, &format!("{check} orders"), 1), &["needs Alter"]);
}

#[test]
fn an_equal_copy_is_verified_before_and_after_the_cut_over() {
    let dir = scratch();
    let (old, new) = pair(dir.path(), [&[], &[]]);
    old.ok("consume orders --group g --count 4");
    old.put("orders", 10..100);
    has(&new.ok("mirror verify old --sample 10"), &["100      20 ", "1 group with equal"]);
    new.ok("mirror pause old");
    old.put("orders", 100..101);
    has(&findings(&new, "verify old", 3), &["unknown lag"]);
    new.ok("mirror resume old");
    let (mut cluster, transaction) = old.open_transaction("orders");
    new.await_open("orders");
    has(&findings(&new, "verify old --timeout 2", 3), &["[orders-0] an open transaction"]);
    cluster.with_retries(DEADLINE, |cluster| transaction.abort(cluster)).expect("it aborts");
    until("the cut-over", || new.run("mirror stop old --yes", "").status.success());
    new.put("orders", 101..110);
    new.ok("consume orders --group g");
    new.ok("topic trim orders --before 2 --yes");
    has(&findings(&new, "verify old --full", 0), &["note retention", "note groups [g]"]);
}

#[test]
fn each_kind_of_difference_is_found() {
    let dir = scratch();
    let (old, new) = (broker(dir.path(), "old", &[]), broker(dir.path(), "new", &[]));
    let topics = ["changed", "longer", "shorter", "torn", "wider"];
    topics.iter().for_each(|topic| old.put(topic, 0..3));
    old.ok("consume longer --group g --count 2");
    let (mut cluster, transaction) = old.open_transaction("torn");
    let address = old.broker.addr.to_string();
    let start =
        |name: &str| Shell { broker: Broker::start_at(&address, &dir.path().join(name), &SMALL) };
    old.broker.kill();
    let copied = Command::new("cp").args(["-R", "old", "earlier"]).current_dir(dir.path()).status();
    assert!(copied.expect("cp runs").success());
    let old = start("old");
    ["changed", "shorter"].iter().for_each(|topic| old.put(topic, 3..5));
    new.mirror(&old);
    new.await_open("torn");
    old.broker.kill();
    new.run("mirror stop old --force --yes", "");
    new.ok("group reset g --topic longer --to 1 --yes");

    let old = start("earlier");
    ["changed", "longer", "later"].iter().for_each(|topic| old.put(topic, 7..9));
    old.ok("topic alter wider --partitions 2");
    cluster.with_retries(DEADLINE, |cluster| transaction.commit(cluster)).expect("it commits");
    until("the marker", || old.records("torn").len() == 4);
    has(
        &findings(&new, "verify old --full --timeout 5", 1),
        &[
            "problem content [changed-0] 2 records with other contents here, first at offset 3",
            "problem missing [longer-0] 2 records",
            "problem extra [shorter-0] 2 records",
            "problem outcome [torn-0] 1 record",
            "problem topics [wider]",
            "problem topics [later]",
            "problem groups [g] at offset 1 of longer-0 here, but 2",
        ],
    );
}
