//! `sordini watch`: it finds what a cluster has lost or doubled, and says so only then.

mod checks;

use crate::process::until;
use crate::shell::{sordini, text};
use crate::tester::Tester;
use serde_json::{Value, json};
use std::process::{Child, Command, Output, Stdio};

/// Starts `sordini watch`, and returns once it has sent enough requests for every fault here.
fn watch(tester: &Tester) -> Child {
    let probe = tester.order(&json!({
        "match": { "api": "Produce", "topic": "watch-*" }, "do": { "delay": "1ms" }, "nth": 50,
    }));
    let child = Command::new(env!("CARGO_BIN_EXE_sordini"))
        .args(["watch", "--broker", &tester.main.to_string()])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");
    until("produce requests", || tester.ask("GET", &probe, &Value::Null)["hits"] == 1);
    child
}

fn interrupt(watch: Child) -> Output {
    crate::process::signal(watch.id(), "-INT");
    watch.wait_with_output().expect("it ends")
}

#[test]
fn a_broker_that_loses_answers_but_no_records_is_good() {
    let tester = Tester::start(&[]);
    for what in ["disconnect", "cut"] {
        tester.order(&json!({
            "match": { "api": "Produce", "topic": "watch-*" }, "when": "after", "do": what, "nth": 9,
        }));
    }
    let broker = tester.main.to_string();
    let out = sordini(["watch", "--seconds", "2", "--broker", &broker], "");
    assert!(out.status.success(), "{}", text(&out.stderr));
    let said = text(&out.stdout);
    assert!(said.contains("0 records acknowledged, all stored once and in order"), "{said}");
    assert!(!text(&sordini(["topic", "list", "--broker", &broker], "").stdout).contains("watch-"));
}

#[test]
fn what_was_acknowledged_and_never_stored_is_lost() {
    let tester = Tester::start(&[]);
    // A producer takes this for the word that its records were stored before. It is the last but
    // one batch of a round: those behind it are refused, and belong to the next.
    tester.order(&json!({
        "match": { "api": "Produce", "topic": "watch-*" }, "nth": 11,
        "do": { "error": "DUPLICATE_SEQUENCE_NUMBER" },
    }));
    let out = interrupt(watch(&tester));
    assert_eq!(out.status.code(), Some(1), "{}", text(&out.stdout));
    let said = text(&out.stderr);
    assert!(said.contains("is kept:\n  partition ") && said.contains(": lost: "), "{said}");
    assert!(!said.contains("doubled") && !said.contains("out of order"), "{said}");
}

#[test]
fn what_is_there_twice_is_doubled() {
    let tester = Tester::start(&[]);
    let broker = tester.main.to_string();
    let watch = watch(&tester);
    let topics = text(&sordini(["topic", "list", "--json", "--broker", &broker], "").stdout);
    let topic = topics.split('"').find(|word| word.starts_with("watch-")).expect("its topic");
    let again = sordini(["produce", topic, "--partition", "1", "--broker", &broker], "0\n");
    assert!(again.status.success(), "{}", text(&again.stderr));
    let out = interrupt(watch);
    let said = text(&out.stderr);
    assert_eq!(out.status.code(), Some(1), "{said}");
    assert!(said.trim_end().ends_with("partition 1: doubled: 0"), "{said}");
}
