//! Transactions, committed offsets and availability, and the example of docs/watch.md.

use super::interrupt;
use crate::cluster::PROGRAM;
use crate::process::{self, DEADLINE, until};
use crate::secured_cluster::SecuredCluster;
use crate::shell::{root, scratch, sordini, text};
use crate::tester::Tester;
use regex::Regex;
use serde_json::{Value, json};
use sordini_client::group_offsets::committed;
use std::fs;
use std::process::{Child, Command, Output, Stdio};

/// Ends a watch if the test fails; it would wait for its cluster for ever.
struct Running(Option<Child>);

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(mut child) = self.0.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Watches until each fault has hit.
fn watch_through(tester: &Tester, options: &str, faults: &[Value]) -> Output {
    let faults: Vec<String> = faults.iter().map(|fault| tester.order(fault)).collect();
    let mut command = Command::new(PROGRAM);
    command.args(["watch", "--broker", &tester.main.to_string()]).args(options.split(' '));
    let watch = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
    until("the faults", || faults.iter().all(|f| tester.ask("GET", f, &Value::Null)["hits"] != 0));
    interrupt(watch)
}

fn fault(api: &str, when: &str, nth: u32, effect: Value) -> Value {
    json!({ "match": { "api": api }, "when": when, "nth": nth, "do": effect })
}

#[track_caller]
fn violations(out: &Output) -> String {
    let said = text(&out.stderr);
    assert_eq!(out.status.code(), Some(1), "{said}");
    said.split_once("kept:\n").unwrap_or_else(|| panic!("{said}")).1.to_owned()
}

#[test]
fn the_manuals_example_prints_what_the_page_shows() {
    let page = fs::read_to_string(root().join("docs/watch.md")).expect("the page");
    let block =
        |language| page.split("```").find_map(|block| block.strip_prefix(language)).unwrap();
    let (tester, dir) = (Tester::start(&[]), scratch());
    let mut command = Command::new(PROGRAM);
    command.current_dir(dir.path()).env("SORDINI_BROKER", tester.main.to_string());
    // Shorter, and not to be disturbed by a loaded machine.
    let words = block("sh\n").replace("--seconds 60", "--seconds 1 --stall 60");
    let out = process::output(command.args(words.split_whitespace().skip(1)), DEADLINE);
    assert!(out.status.success(), "{}", text(&out.stderr));
    let numbers = Regex::new(r"\d+ (\w+?)s?\b").expect("valid");
    let shape = |text: &str| numbers.replace_all(text, "N $1").into_owned();
    assert_eq!(shape(&text(&out.stdout)), shape(block("text\n")));
    let html = fs::read_to_string(dir.path().join("watch.html")).expect("the page");
    assert!(html.contains("No violation") && html.contains(">offset commits<"), "{html}");
    let broker = tester.main.to_string();
    for what in ["topic", "group"] {
        let listed = text(&sordini([what, "list", "--broker", &broker], "").stdout);
        assert!(!listed.contains("watch-"), "{listed}");
    }
}

#[test]
fn unknown_outcomes_raise_no_alarm() {
    let fatal = || json!({ "error": "UNKNOWN_SERVER_ERROR" });
    let mut faults = Vec::new();
    for api in ["EndTxn", "OffsetCommit", "Produce"] {
        faults.push(fault(api, "before", 2, fatal()));
        faults.push(fault(api, "after", 4, fatal()));
        faults.push(fault(api, "after", 2, json!("disconnect")));
    }
    let mut torn = fault("Produce", "after", 8, fatal());
    torn["match"]["transactional_id"] = json!("watch-*");
    faults.push(torn);
    // With more partitions than writers.
    let out = watch_through(&Tester::start(&[]), "--check all --partitions 9", &faults);
    assert!(text(&out.stdout).contains("all atomic"), "{}", text(&out.stderr));
}

#[test]
fn a_commit_that_is_acknowledged_and_not_applied_is_found() {
    let ignored = || json!({ "error": "NONE" });
    let faults =
        [fault("EndTxn", "before", 2, ignored()), fault("OffsetCommit", "before", 3, ignored())];
    let found = violations(&watch_through(&Tester::start(&[]), "--check all", &faults));
    assert!(found.contains("transactions, partition 2: lost: 2-3\n"), "{found}");
    assert!(found.contains(": rolled back from 2 to 1\n"), "{found}");
    assert!(!found.contains("partly") && !found.contains("  partition"), "{found}");
}

#[test]
fn a_transaction_that_misses_a_record_is_partly_visible() {
    let mut dropped = fault("Produce", "before", 2, json!({ "error": "NONE" }));
    dropped["match"] = json!({ "api": "Produce", "topic": "watch-transactions-*", "partition": 1 });
    let found = violations(&watch_through(&Tester::start(&[]), "--check transactions", &[dropped]));
    let expected = "transactions, partition 1: lost: 1\n  transactions that are partly visible: 0";
    assert_eq!(found.trim(), expected);
}

#[test]
fn an_outage_of_one_partition_is_measured_and_can_fail_the_check() {
    let delayed = json!({
        "match": { "api": "Produce", "topic": "watch-*", "partition": 1 }, "do": { "delay": "1s" },
    });
    let found =
        violations(&watch_through(&Tester::start(&[]), "--max-unavailable 0.9", &[delayed]));
    assert!(found.contains("writes to partition 1 were unavailable for "), "{found}");
}

#[test]
fn an_outage_fails_beyond_a_given_timeout_and_is_otherwise_warned_of() {
    let watch = |options: &str| {
        let delayed = json!({
            "match": { "api": "Produce", "topic": "watch-*", "partition": 1 },
            "do": { "delay": "3s" },
        });
        watch_through(&Tester::start(&[]), options, &[delayed])
    };
    let found = violations(&watch("--timeout 2"));
    let is_named =
        |line: &str| line.contains("writes to partition 1 ") && line.ends_with("(--timeout)");
    assert!(found.lines().any(is_named), "{found}");
    let unjudged = watch("--stall 1");
    assert!(text(&unjudged.stdout).contains("all stored once and in order"));
    assert!(text(&unjudged.stderr).contains("s was not judged"), "{}", text(&unjudged.stderr));
}

#[test]
fn a_topic_of_an_earlier_run_with_the_same_process_id_is_kept() {
    let tester = Tester::start(&[]);
    let broker = tester.main.to_string();
    let script = r#""$0" topic create watch-$$-0 && exec "$0" watch --seconds 0.1"#;
    let mut command = Command::new("sh");
    let out = process::output(
        command.args(["-c", script, PROGRAM]).env("SORDINI_BROKER", &broker),
        DEADLINE,
    );
    assert!(out.status.success(), "{}", text(&out.stderr));
    let listed = text(&sordini(["topic", "list", "--broker", &broker], "").stdout);
    assert_eq!(listed.matches("watch-").count(), 1, "{listed}");
}

#[test]
fn three_secured_nodes_raise_no_alarm_while_each_is_killed() {
    let mut cluster = SecuredCluster::found(|_, _| Vec::new());
    let broker = cluster.client(1).bootstrap_address().to_string();
    let mut command = Command::new(PROGRAM);
    command.args("watch --check all --replicas 3 --timeout 60 -b".split(' '));
    command.arg(broker).arg("--command-config").arg(cluster.dir().join("client.properties"));
    let watch = process::spawn(&mut command);
    let (pid, mut watch) = (watch.id(), Running(Some(watch)));
    let group = format!("watch-{pid}-0");
    let until_more_commits = |cluster: &SecuredCluster, node: usize| {
        let mut client = cluster.client(node);
        let mut offset = || {
            let groups = || [group.as_str().into()].into();
            let all = client.with_retries(DEADLINE, |client| committed(client, groups(), DEADLINE));
            let offsets = all.unwrap().into_values().next().unwrap().unwrap();
            offsets.values().next().map_or(0, |committed| committed.offset)
        };
        let before = offset();
        until("offset commits", || offset() >= before + 10);
    };
    until_more_commits(&cluster, 1);
    let topic = format!("consume watch-transactions-{pid}-0 --committed -n 1");
    until("a transaction", || !cluster.ok(1, &topic, "").is_empty());
    for node in 1..=3 {
        cluster.kill(node);
        until_more_commits(&cluster, node % 3 + 1);
        cluster.restart(node, &[]);
        cluster.ok(node, "cluster check --wait 60", "");
    }
    let said = text(&interrupt(watch.0.take().expect("it runs")).stdout);
    for verdict in ["all stored once and in order", "all atomic", "none lost or rolled back"] {
        assert!(said.contains(verdict), "{said}");
    }
}
