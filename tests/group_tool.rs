//! `sordini group` and `sordini consume --group` as people use them.

use crate::broker::Broker;
use crate::members::{Member, described, lines, shares, shell};
use crate::process::until;
use crate::shell::{Shell, scratch, sordini, text};
use serde_json::json;
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

#[test]
fn a_group_goes_on_where_it_was_and_is_shown_reset_and_deleted() {
    let dir = scratch();
    let shell = shell(&dir.path().join("data"));
    shell.ok("topic create orders --partitions 1");
    shell.fed("produce orders", &lines(0..100));
    assert_eq!(shell.ok("consume orders --group billing --count 30"), lines(0..30));
    let billing = described(&shell, "billing");
    let expected = json!({ "topic": "orders", "partition": 0, "committed": 30, "end": 100,
                           "lag": 70, "metadata": "", "member": null });
    assert_eq!((&billing["state"], &billing["partitions"][0]), (&json!("Empty"), &expected));
    assert_eq!(shell.ok("consume orders --group billing"), lines(30..100));
    assert_eq!(shell.ok("consume orders --group billing"), "", "everything was committed");
    assert!(shell.ok("group list").contains("billing  Empty  classic  consumer"));
    let shown = shell.ok("group describe billing");
    assert!(shown.contains("orders  0          100        100  0"), "{shown}");

    let plan = shell.ok("group reset billing --to beginning");
    assert!(plan.contains("orders  0          100         0"), "{plan}");
    assert_eq!(described(&shell, "billing")["partitions"][0]["committed"], 100, "a dry run");
    for (words, expected) in [
        ("--to 17", 17),
        ("--shift -7", 10),
        ("--shift -70", 0),
        ("--to latest --topic orders:0", 100),
        ("--to -3 --topic orders", 97),
        ("--to @1000", 0),
        ("--to 999", 100),
        ("--to earliest", 0),
    ] {
        shell.ok(&format!("group reset billing --execute {words}"));
        let committed = &described(&shell, "billing")["partitions"][0]["committed"];
        assert_eq!(*committed, expected, "{words}");
    }
    assert_eq!(shell.ok("consume orders --group billing"), lines(0..100));

    let missing = shell.refused("group reset billing --to 0 --topic orders:1");
    assert!(missing.contains("expected a partition of orders from 0 to 0, got 1"), "{missing}");
    let nothing = shell.refused("group reset audit --to beginning");
    assert!(nothing.contains("audit has no committed offsets; select topics"), "{nothing}");
    shell.ok("group reset audit --to 40 --topic orders --execute");
    assert_eq!(
        shell.ok("consume orders --group audit"),
        lines(40..100),
        "prepared before its start"
    );
    assert_eq!(
        shell.ok("group delete billing audit"),
        "deleted group audit\ndeleted group billing\n"
    );
    let gone = shell.refused("group describe billing");
    assert!(gone.contains("GROUP_ID_NOT_FOUND 69); `sordini group list`"), "{gone}");
    assert!(shell.refused("group delete billing").contains("GROUP_ID_NOT_FOUND 69)"));
    shell.ok("group delete billing --if-exists");
}

#[test]
fn a_group_in_use_is_neither_reset_nor_deleted() {
    let dir = scratch();
    let shell = shell(&dir.path().join("data"));
    shell.ok("topic create orders --partitions 3");
    let words = "consume orders --group billing --follow";
    let mut member = Member::begin(&shell, words, dir.path().join("member"));
    until("a member with all partitions", || shares(&shell, "billing") == [3]);
    let billing = described(&shell, "billing");
    assert_eq!(billing["members"][0]["host"], "127.0.0.1", "{billing}");
    assert_eq!(billing["members"][0]["reads"], json!({ "orders": [0, 1, 2] }), "{billing}");
    let shown = shell.ok("group describe billing");
    assert!(shown.contains("orders:0-2"), "{shown}");
    let refused = shell.refused("group reset billing --to beginning --topic orders --execute");
    let why = "in use by 1 member (sordini on 127.0.0.1)";
    assert!(refused.contains(why) && refused.contains("stop them first"), "{refused}");
    let out = shell.run("group reset billing --to beginning --topic orders", "");
    assert!(out.status.success() && text(&out.stderr).contains(why), "{}", text(&out.stderr));
    let refused = shell.refused("group delete billing");
    assert!(refused.contains("NON_EMPTY_GROUP 68); stop its members first"), "{refused}");
    member.interrupt();
    assert_eq!(shares(&shell, "billing"), [0usize; 0], "it has left in order");
    shell.ok("group delete billing");
}

#[test]
fn a_member_leaves_in_order_when_its_other_connections_were_idle_for_too_long() {
    let dir = scratch();
    let args =
        ["--set", "group.initial.rebalance.delay.ms=0", "--set", "connections.max.idle.ms=2000"];
    let shell = Shell { broker: Broker::start(&dir.path().join("data"), &args) };
    shell.ok("topic create orders --partitions 1");
    let words = "consume orders --group billing --follow";
    let mut member = Member::begin(&shell, words, dir.path().join("member"));
    until("a member", || shares(&shell, "billing") == [1]);
    std::thread::sleep(Duration::from_secs(4));
    member.interrupt();
    assert_eq!(shares(&shell, "billing"), [0usize; 0], "it has left");
}

#[test]
fn what_cannot_be_combined_with_a_group_is_refused_with_the_reason() {
    let dir = scratch();
    let shell = shell(dir.path());
    let refused = shell.refused("consume orders --group billing --partition 1");
    assert!(refused.contains("the group assigns the partitions"), "{refused}");
    let refused = shell.refused("consume orders --group billing --from 17");
    assert!(refused.contains("change them with `sordini group reset`"), "{refused}");
    let both = shell.run("group reset billing --to 1 --shift 1", "");
    assert_eq!(both.status.code(), Some(2));
}

#[test]
fn members_share_the_partitions_and_each_record_is_printed_once() {
    let dir = scratch();
    let shell = shell(&dir.path().join("data"));
    shell.ok("topic create orders --partitions 4");
    let words = "consume orders --group billing --follow";
    let begin = |name: &str| Member::begin(&shell, words, dir.path().join(name));
    let printed = |members: &[&Member]| {
        let mut all: Vec<u32> = members.iter().flat_map(|member| member.printed()).collect();
        all.sort_unstable();
        all
    };
    let mut first = begin("first");
    until("one member", || shares(&shell, "billing") == [4]);
    shell.fed("produce orders --batch-bytes 100", &lines(0..1000));
    until("the first thousand", || first.printed().len() == 1000);
    let mut second = begin("second");
    until("two members", || shares(&shell, "billing") == [2, 2]);
    shell.fed("produce orders --batch-bytes 100", &lines(1000..2000));
    until("the second thousand", || printed(&[&first, &second]).len() >= 2000);
    assert!(!second.printed().is_empty() && first.printed().len() > 1000, "both have read");
    first.interrupt();
    until("the second alone", || shares(&shell, "billing") == [4]);
    shell.fed("produce orders --batch-bytes 100", &lines(2000..3000));
    until("the third thousand", || printed(&[&first, &second]).len() >= 3000);
    second.interrupt();
    assert_eq!(printed(&[&first, &second]), (0..3000).collect::<Vec<_>>(), "each once");
    assert_eq!(shell.ok("consume orders --group billing"), "", "all is committed");
}

#[test]
fn a_member_outlives_its_broker() {
    let dir = scratch();
    let data = dir.path().join("data");
    let shell_before = shell(&data);
    shell_before.ok("topic create orders --partitions 2");
    shell_before.fed("produce orders", &lines(0..500));
    let words = "consume orders --group billing --follow";
    let mut member = Member::begin(&shell_before, words, dir.path().join("member"));
    until("the first half", || member.printed().len() == 500);
    let addr = shell_before.broker.addr.to_string();
    shell_before.broker.kill();
    let args = ["--set", "group.initial.rebalance.delay.ms=0"];
    let shell = Shell { broker: Broker::start_at(&addr, &data, &args) };
    shell.fed("produce orders", &lines(500..1000));
    until("the second half", || {
        member.printed().into_iter().collect::<BTreeSet<_>>().len() == 1000
    });
    member.interrupt();
    assert_eq!(member.printed().len(), 1000, "none twice");
    assert_eq!(shell.ok("consume orders --group billing"), "", "all is committed");
}

/// As in `sordini consume jobs --group g | while read job; do ...`.
#[test]
fn a_slow_reader_stays_a_member_and_has_committed_what_it_took() {
    let dir = scratch();
    let shell = shell(&dir.path().join("data"));
    shell.ok("topic create jobs --partitions 1");
    let filler = "x".repeat(1000);
    shell.fed("produce jobs", &(0..5000).map(|n| format!("{n} {filler}\n")).collect::<String>());
    let mut child = Command::new(env!("CARGO_BIN_EXE_sordini"))
        .args(["consume", "jobs", "--group", "workers"])
        .args(["--broker", &shell.broker.addr.to_string()])
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("the program starts");
    let mut out = BufReader::new(child.stdout.take().expect("piped"));
    let mut line = String::new();
    out.read_line(&mut line).expect("a job");
    assert!(line.starts_with("0 "), "{line}");
    let committed =
        || described(&shell, "workers")["partitions"][0]["committed"].as_i64().unwrap_or(0);
    until("a commit", || committed() > 0);
    assert!(committed() < 200, "{} are said to be taken, but the pipe is full", committed());
    assert_eq!(shares(&shell, "workers"), [1]);
    assert_eq!(out.lines().count(), 4999);
    assert!(child.wait().expect("it ends").success());
    assert_eq!(committed(), 5000);
}

#[test]
fn a_reader_that_leaves_a_member_is_no_error() {
    let dir = scratch();
    let shell = shell(dir.path());
    shell.fed("produce t", &lines(0..200_000));
    let mut child = Command::new(env!("CARGO_BIN_EXE_sordini"))
        .args(["consume", "t", "--group", "g", "--broker", &shell.broker.addr.to_string()])
        .stdout(Stdio::piped())
        .spawn()
        .expect("the program starts");
    drop(child.stdout.take());
    assert!(child.wait().expect("it ends").success());
    assert_eq!(shares(&shell, "g"), [0usize; 0], "it has left");
    let nobody = sordini(["group", "list", "--broker", "nobody"], "");
    assert_eq!(nobody.status.code(), Some(2));
}

#[test]
fn names_cannot_act_on_the_terminal() {
    const NAME: &str = "a\x1b[2J\nb\u{9b}\u{202e}";
    const SHOWN: &str = "a⟨U+001B⟩[2J⟨U+000A⟩b⟨U+009B⟩⟨U+202E⟩";
    let dir = scratch();
    let data = dir.path().join("data");
    let authorizer =
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let keys = ["--set", authorizer, "--set", "super.users=User:ANONYMOUS"];
    let shell = Shell { broker: Broker::start(&data, &keys) };
    shell.ok("topic create orders --partitions 1");
    let check = |words: &str| {
        let out = shell.run(&words.replace("NAME", NAME), "");
        let all = text(&out.stdout) + &text(&out.stderr);
        let is_raw = all.contains(['\x1b', '\u{9b}', '\u{202e}']) || all.contains("[2J\n");
        assert!(all.contains(SHOWN) && !is_raw, "{words}: {all:?}");
    };
    check("group reset NAME --to 0 --topic orders --execute");
    let listed: serde_json::Value = serde_json::from_str(&shell.ok("group list --json")).unwrap();
    assert_eq!(listed[0]["name"], NAME);
    for words in [
        "group list",
        "group describe",
        "group delete NAME",
        "group delete NAME",
        "group delete NAME other",
        "acl add NAME read --group NAME",
        "acl list",
        "acl delete --all",
    ] {
        check(words);
    }
}
