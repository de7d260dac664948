//! `sordini group` and `sordini consume --group` beside third-party members.

use crate::clients::python;
use crate::members::{Member, described, lines, shares, shell};
use crate::nodes::{Layout, start_all};
use crate::process::{spawn, until};
use crate::shell::{root, scratch, sordini};
use serde_json::json;
use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

#[test]
fn a_group_is_shared_with_kafka_python() {
    let python = python();
    let dir = scratch();
    let shell = shell(&dir.path().join("data"));
    shell.ok("topic create orders --partitions 4");
    let words = "consume orders --group billing --follow";
    let mut ours = Member::begin(&shell, words, dir.path().join("ours"));
    until("our member", || shares(&shell, "billing") == [4]);
    let theirs = dir.path().join("theirs");
    let script = root().join("tests/clients/member.py");
    let child = Command::new(python)
        .arg(script)
        .args([&shell.broker.addr.to_string(), "billing", "orders"])
        .stdout(fs::File::create(&theirs).expect("made"))
        .spawn()
        .expect("Python starts");
    let theirs = Member { child, out: theirs };
    until("two members", || shares(&shell, "billing") == [2, 2]);
    shell.fed("produce orders --batch-bytes 100", &lines(0..1000));
    until("a thousand records", || ours.printed().len() + theirs.printed().len() >= 1000);
    assert!(!ours.printed().is_empty() && !theirs.printed().is_empty(), "both have read");
    // Now the other one leads, and assigns everything to itself.
    ours.interrupt();
    until("theirs alone", || shares(&shell, "billing") == [4]);
    let all: BTreeSet<u32> = ours.printed().into_iter().chain(theirs.printed()).collect();
    assert_eq!(all.len(), 1000);
}

#[test]
fn a_group_of_the_new_protocol_is_shown_with_its_members() {
    let python = python();
    let dir = scratch();
    let shell = shell(&dir.path().join("data"));
    shell.ok("topic create orders --partitions 3");
    let out = dir.path().join("theirs");
    let child = Command::new(python)
        .arg(root().join("tests/clients/new_member.py"))
        .args([&shell.broker.addr.to_string(), "billing", "orders"])
        .stdout(fs::File::create(&out).expect("made"))
        .spawn()
        .expect("Python starts");
    let theirs = Member { child, out };
    until("a member with all partitions", || shares(&shell, "billing") == [3]);
    let billing = described(&shell, "billing");
    assert_eq!((&billing["type"], &billing["state"]), (&json!("consumer"), &json!("Stable")));
    assert_eq!(billing["members"][0]["subscribed"], json!(["orders"]), "{billing}");
    assert!(shell.ok("group list").contains("billing  Stable  consumer  consumer"));
    let refused = shell.refused("group reset billing --to end --topic orders --execute");
    assert!(refused.contains("in use by 1 member (rdkafka on 127.0.0.1)"), "{refused}");
    drop(theirs);
}

#[test]
fn librdkafka_commits_offsets_in_transactions_through_a_rolling_restart() {
    let (dir, layout) = (scratch(), Layout::new(3));
    let start = |id: usize| layout.start(id, dir.path(), &[]);
    let (mut nodes, brokers) = (start_all(1..=3, start), layout.brokers());
    let run = |words: &str| {
        let out = sordini(words.split(' ').chain(["--broker", &brokers]), "");
        assert!(out.status.success(), "{out:?}");
    };
    run("topic create orders --partitions 3 --replicas 3");
    let mut command = Command::new(python());
    command.arg(root().join("tests/clients/rolling_transactions.py"));
    let mut child = spawn(command.arg(&brokers).args(["orders", "60"]).stdin(Stdio::piped()));
    let mut counts = BufReader::new(child.stdout.take().expect("piped")).lines();
    let mut commit = || {
        writeln!(child.stdin.as_mut().expect("piped")).expect("it runs");
        assert_eq!(counts.next().expect("a line").expect("text"), "12");
    };
    for id in 1..=3 {
        commit();
        run("cluster check --wait 60");
        nodes.remove(0).stop();
        commit();
        nodes.push(start(id));
    }
    assert!(child.wait().expect("it ends with its input").success());
}
