//! `definitions apply` checks and compares every part of its file.

use crate::broker::Broker;
use crate::certificates::{AUTHORIZER, path};
use crate::shell::{Shell, scratch, text};
use serde_json::json;
use std::fs;

const OPEN: [&str; 4] = ["--set", AUTHORIZER, "--set", "allow.everyone.if.no.acl.found=true"];

#[test]
fn a_fault_in_any_part_changes_nothing() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(&dir.path().join("data"), &OPEN) };
    let file = path(dir.path(), "file");
    let refuse = |topics: &str, rest: &str, option: &str, cause: &str| {
        let topic = r#""a.b": {"partitions": 1, "replicas": 1}"#;
        fs::write(&file, format!(r#"{{"topics": {{{topic}{topics}}}, {rest}}}"#)).unwrap();
        let said = shell.refused(&format!("definitions apply {file} {option}"));
        assert!(said.contains(cause), "{rest}: {said}");
    };
    let quota =
        |rate| json!({ "entity": { "user": "u" }, "quotas": { "producer_byte_rate": rate } });
    for option in ["--dry-run", "--yes"] {
        refuse(r#", "a_b": {"partitions": 1, "replicas": 1}"#, r#""acls": []"#, option, "collides");
        refuse("", r#""group_configs": {"g": {"sesion.ms": 1}}"#, option, "sesion.ms");
        refuse("", r#""group_configs": {"g": {"k": 1, "k": 2}}"#, option, "defined twice");
        refuse("", r#""group_configs": {"g": {"k": null}}"#, option, "must be a string");
        refuse("", &format!(r#""quotas": [{}]"#, quota(-1)), option, "producer_byte_rate");
        refuse("", &format!(r#""quotas": [{}, {}]"#, quota(1), quota(2)), option, "defined twice");
    }
    shell.ok("acl add ANONYMOUS describe,create --cluster");
    refuse("", &format!(r#""acls": [{}]"#, acl("read")), "--yes", "add ACLs");
    assert_eq!(shell.ok("topic list"), "");
}

fn acl(operation: &str) -> serde_json::Value {
    json!({
        "principal": "User:u", "allows": true, "operation": operation, "kind": "topic",
        "name": "other", "prefix": false, "host": "*",
    })
}

#[test]
fn a_second_run_plans_nothing_however_values_are_spelt() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(&dir.path().join("data"), &OPEN) };
    let configs = json!({
        "retention.ms": 86_400_000, "segment.ms": " +0600000", "cleanup.policy": "compact, delete",
        "min.cleanable.dirty.ratio": "0.250", "deletion.protection": true,
        "unclean.leader.election.enable": "FALSE",
    });
    let mut all = json!({
        "topics": { "t": { "partitions": -1, "replicas": -1, "configs": configs } },
        "group_configs": { "g": { "share.record.lock.duration.ms": "020000" } },
        "quotas": [{ "entity": { "ip": "0:0::1" }, "quotas": { "connection_creation_rate": 900 } }],
        "acls": [acl("READ"), acl("Read")],
    });
    let file = path(dir.path(), "file");
    let apply = |all: &serde_json::Value| {
        fs::write(&file, all.to_string()).unwrap();
        text(&shell.run(&format!("definitions apply {file} --yes"), "").stderr)
    };
    for expected in ["made 4 of 4 changes\n", "made 0 of 0 changes\n"] {
        let said = apply(&all);
        assert!(said.ends_with(expected), "{said}");
    }
    all["topics"]["t"]["configs"]["min.cleanable.dirty.ratio"] = json!(0.3);
    all["topics"]["t"]["replicas"] = json!(3);
    let said = apply(&all);
    assert!(said.contains("made 1 of 1 change\nleft 1 difference"), "{said}");
}

#[test]
fn partitions_are_added_only_on_request() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(&dir.path().join("data"), &OPEN) };
    let file = path(dir.path(), "file");
    fs::write(&file, r#"{"topics": {"t": {"partitions": 3, "replicas": 1}}}"#).unwrap();
    shell.ok("topic create t --partitions 2");
    let apply = format!("definitions apply {file} --yes");
    assert!(shell.refused(&apply).contains("has 2 partitions here"));
    assert!(shell.ok(&format!("{apply} --add-partitions")).contains("add partitions"));
    shell.ok(&apply);
    shell.ok("topic alter t --partitions 4");
    assert!(shell.refused(&format!("{apply} --add-partitions")).contains("cannot be removed"));
}
