//! `sordini produce`: every line once and in order, or a word about those that are not there.

use crate::broker::Broker;
use crate::process::{DEADLINE, until};
use crate::shell::{Shell, scratch, sordini, text};
use crate::tester::Tester;
use serde_json::{Value, json};
use std::fs;
use std::io::Write;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

#[test]
fn a_topic_that_cannot_be_made_is_waited_for_as_long_as_was_said() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &["--set", "auto.create.topics.enable=false"]);
    let shell = Shell { broker };
    let refused = shell.refused("produce t --timeout 1");
    assert!(refused.contains("gave up after 1 s: cannot use the topic t"), "{refused}");
}

#[test]
fn every_codec_and_every_way_to_be_sure_brings_all_lines_back_in_order() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    let lines: String = (0..20_000).map(|i| format!("line {i}\n")).collect();
    let file = dir.path().with_extension("txt");
    fs::write(&file, &lines).expect("written");
    let ways =
        ["none", "gzip", "snappy", "lz4", "zstd"].map(|codec| format!("--compression {codec}"));
    let ways = ways.iter().map(String::as_str).chain(["--acks 1", "--acks 0", "--idempotent"]);
    for (n, way) in ways.enumerate() {
        shell.ok(&format!("produce t{n} --batch-bytes 10000 {way} --file {}", file.display()));
        // Nobody says when a record that is not acknowledged has arrived.
        let mut read = String::new();
        until("all lines", || {
            read = shell.ok(&format!("consume t{n}"));
            way != "--acks 0" || read.len() >= lines.len()
        });
        assert!(read == lines, "{way}: {} bytes of {} came back", read.len(), lines.len());
    }
    let _ = fs::remove_file(file);
    let some = shell.ok("consume t0 --from 5000 --count 2");
    assert_eq!(some, "line 5000\nline 5001\n");
    assert_eq!(shell.ok("consume t0 --from @0 --count 1"), "line 0\n");
    assert_eq!(shell.ok("consume t0 --from @2999-01-01T00:00:00Z"), "");
    assert_eq!(shell.ok("consume t0 --from end"), "");
}

#[test]
fn an_idempotent_producer_outlives_a_broker() {
    outlives_a_broker(1);
}

/// Its first batch goes into a connection that is dead and does not know it, the second finds out,
/// and must not overtake the first.
#[test]
fn an_idempotent_producer_that_was_idle_outlives_a_broker() {
    outlives_a_broker(5000);
}

/// The broker is killed, and another begins, once so many records of the first half are there.
fn outlives_a_broker(there: usize) {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    shell.ok("topic create t");
    let addr = shell.broker.addr.to_string();
    let mut child = Command::new(env!("CARGO_BIN_EXE_sordini"))
        .args(["produce", "t", "--idempotent", "--batch-bytes", "500", "--broker", &addr])
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");
    let mut stdin = child.stdin.take().expect("piped");
    let half = |from: u32| (from..from + 5000).map(|i| format!("{i}\n")).collect::<String>();
    stdin.write_all(half(0).as_bytes()).expect("it reads");
    while shell.ok("consume t").lines().count() < there {
        std::thread::sleep(std::time::Duration::from_millis(2));
    }
    shell.broker.kill();
    let shell = Shell { broker: Broker::start_at(&addr, dir.path(), &[]) };
    let wrote = stdin.write_all(half(5000).as_bytes());
    drop(stdin);
    let out = child.wait_with_output().expect("it ends");
    assert!(out.status.success() && wrote.is_ok(), "{}", text(&out.stderr));
    assert!(shell.ok("consume t") == half(0) + &half(5000), "each line once and in order");
}

/// So many lines, then one of 2 MB, then as many again.
fn with_a_long_line(lines: usize) -> String {
    let some = |from: usize| (from..from + lines).map(|i| format!("{i}\n")).collect::<String>();
    format!("{}{}\n{}", some(0), "x".repeat(2_000_000), some(lines))
}

#[test]
fn a_line_that_the_topic_does_not_take_ends_the_input_there() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    let file = dir.path().with_extension("txt");
    fs::write(&file, with_a_long_line(1000)).expect("written");
    let before: String = (0..1000).map(|i| format!("{i}\n")).collect();
    for (n, way) in ["", "--idempotent", "--acks 1", "--acks 0"].into_iter().enumerate() {
        let refused = shell.refused(&format!("produce t{n} {way} --file {}", file.display()));
        assert!(
            refused.contains("stopped at line 1001, all earlier lines were"),
            "{way}: {refused}"
        );
        assert!(refused.contains("(1000 lines)"), "{way}: {refused}");
        assert!(
            refused.contains("the topic's limit is 1048588 (max.message.bytes)"),
            "{way}: {refused}"
        );
        // Nobody says when a record that is not acknowledged has arrived.
        let since = Instant::now();
        while shell.ok(&format!("consume t{n}")) != before {
            assert!(way == "--acks 0" && since.elapsed() < DEADLINE, "{way}");
        }
    }
    let _ = fs::remove_file(file);
}

#[test]
fn a_line_that_breaks_another_rule_ends_the_input_too() {
    let dir = scratch();
    // From level 4 on, the journal has no limit.
    let shell = Shell { broker: Broker::start(dir.path(), &["--set", "feature.level.max=3"]) };
    shell.ok("topic create compacted --partitions 3 --config cleanup.policy=compact");
    let out = shell.run("produce compacted -k :", "a:1\nb:2\nno key\nc:3\n");
    let said = text(&out.stderr);
    assert!(said.contains("stopped at line 3, all earlier lines were stored (2 lines)"), "{said}");
    assert!(said.contains("it has no key"), "{said}");
    assert_eq!(shell.ok("consume compacted").lines().count(), 2);
    shell.ok("topic create long --config max.message.bytes=50000000");
    let out = shell.run("produce long", &format!("1\n{}\n2\n", "x".repeat(17 << 20)));
    let said = text(&out.stderr);
    assert!(said.contains("stopped at line 2") && said.contains("journal.file.bytes"), "{said}");
    assert!(!said.contains("max.message.bytes"), "that would not help: {said}");
    assert_eq!(shell.ok("consume long"), "1\n");
}

/// The topic's rules were read when the command began, and then became stricter.
#[test]
fn a_batch_that_is_refused_as_a_whole_is_stored_up_to_the_line_that_is_to_blame() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    let addr = shell.broker.addr.to_string();
    for (topic, way) in [("plain", "--no-idempotent"), ("numbered", "--idempotent")] {
        let mut child = Command::new(env!("CARGO_BIN_EXE_sordini"))
            .args(["produce", topic, way, "--broker", &addr])
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program starts");
        let mut stdin = child.stdin.take().expect("piped");
        stdin.write_all(b"0\n").expect("it reads");
        while shell.run(&format!("consume {topic}"), "").stdout != b"0\n" {
            std::thread::sleep(Duration::from_millis(2));
        }
        shell.ok(&format!("topic alter {topic} --set max.message.bytes=500"));
        let good: String = (1..3000).map(|i| format!("{i}\n")).collect();
        let rest = format!("{good}{}\nbehind it\n", "x".repeat(1000));
        stdin.write_all(rest.as_bytes()).expect("it reads");
        drop(stdin);
        let out = child.wait_with_output().expect("it ends");
        let said = text(&out.stderr);
        assert!(
            said.contains("stopped at line 3001, all earlier lines were stored"),
            "{way}: {said}"
        );
        assert!(shell.ok(&format!("consume {topic}")) == format!("0\n{good}"), "{way}");
    }
}

#[test]
fn a_key_may_end_at_a_tab() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    shell.fed(r"produce t -k \t", "k\tv\n");
    assert_eq!(shell.ok("consume t --format %k=%v\\n"), "k=v\n");
}

#[test]
fn a_lost_response_stores_a_record_once_unless_idempotence_is_off() {
    let tester = Tester::start(&[]);
    let broker = tester.main.to_string();
    for (topic, option, stored) in [("a", "--quiet", "x\n"), ("b", "--no-idempotent", "x\nx\n")] {
        tester
            .order(&json!({ "match": { "api": "Produce" }, "when": "after", "do": "disconnect" }));
        assert!(sordini(["produce", topic, option, "-b", &broker], "x\n").status.success());
        assert_eq!(text(&sordini(["consume", topic, "-b", &broker], "").stdout), stored);
    }
}

#[test]
fn only_a_rejection_is_reported_as_not_stored() {
    let tester = Tester::start(&[]);
    let broker = tester.main.to_string();
    for (topic, when, fault, stored) in [
        ("a", "after", json!("disconnect"), "x\n"),
        ("b", "after", json!({ "error": "REQUEST_TIMED_OUT" }), "x\n"),
        ("c", "before", json!({ "error": "NOT_ENOUGH_REPLICAS" }), ""),
    ] {
        let requests = json!({ "api": "Produce", "topic": topic });
        tester.order(&json!({ "match": requests, "when": when, "do": fault, "times": 0 }));
        let said = text(&sordini(["produce", topic, "--timeout=1", "-b", &broker], "x\n").stderr);
        assert_eq!(said.contains("nothing was stored"), stored.is_empty(), "{said}");
        assert_eq!(said.contains("may be stored"), !stored.is_empty(), "{said}");
        assert_eq!(text(&sordini(["consume", topic, "-b", &broker], "").stdout), stored);
    }
}

#[test]
fn a_denied_producer_id_is_a_warning_unless_idempotence_was_required() {
    let tester = Tester::start(&[]);
    let broker = tester.main.to_string();
    let produce = |option, fault: Value| {
        tester.order(&json!({ "match": { "api": "InitProducerId" }, "do": fault }));
        let out = sordini(["produce", "orders", option, "-b", &broker], "x\n");
        (out.status.success(), text(&out.stderr))
    };
    let denied = json!({ "error": "CLUSTER_AUTHORIZATION_FAILED" });
    let (is_stored, said) = produce("--quiet", denied.clone());
    assert!(is_stored && said.contains("continuing without idempotence"), "{said}");
    let (is_stored, said) = produce("--idempotent", denied);
    assert!(!is_stored && said.contains("CLUSTER_AUTHORIZATION_FAILED"), "{said}");
    assert_eq!(produce("--quiet", json!("disconnect")), (true, String::new()), "it is retried");
}

#[test]
fn windows_text_is_cleaned_unless_raw_and_utf16_is_named() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    let input = "\u{feff}k:v\r\nk:\r\nk:a\rb\r\n";
    shell.fed("produce t -k : --empty-is-null", input);
    assert_eq!(shell.ok("consume t --format %k=%v(%V);"), "k=v(1);k=(-1);k=a\rb(3);");
    shell.fed("produce raw --raw", input);
    assert_eq!(shell.ok("consume raw"), input);
    let utf16 = "o\0n\0e\0\r\0\n\0";
    let said = text(&shell.run("produce wide", utf16).stderr);
    assert!(said.contains("nothing was stored") && said.contains("UTF-16"), "{said}");
    shell.fed("produce wide --raw", utf16);
}

#[test]
fn lines_without_the_key_separator_are_stored_with_a_warning() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    let said = text(&shell.run("produce t -k : -q", "a:1\ntwo\nthree\n").stderr);
    assert!(said.contains("line 2 has no key separator \":\""), "{said}");
    assert!(said.contains("2 of 3 lines") && said.lines().count() == 2, "{said}");
    assert_eq!(shell.ok("consume t"), "1\ntwo\nthree\n");
}

#[test]
fn what_consume_prints_as_json_is_produced_again() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    let records = [
        json!({ "key": null, "value": { "hex": "00ff" }, "headers": [["h", "1"], ["h", null]] }),
        json!({ "key": "k", "value": null }),
        json!({ "key": "", "value": "two\r\nlines" }),
    ];
    let now = sordini_client::time::now_ms();
    let line = |(offset, mut record): (i64, Value)| {
        (record["topic"], record["partition"]) = (json!("t"), json!(2));
        (record["offset"], record["timestamp"]) = (json!(offset), json!(now - 1000 * offset));
        record.sort_all_objects();
        format!("{record}\n")
    };
    let lines: String = (0..).zip(records).map(line).collect();
    shell.ok("topic create t --partitions 3");
    shell.fed("produce t --json --keep-partition", &lines);
    assert_eq!(shell.ok("consume t --json"), lines);
    let said = text(&shell.run("produce one --json --keep-partition", &lines).stderr);
    assert!(said.contains("stopped at line 1, nothing was stored"), "{said}");
    let said = text(&shell.run("produce one --json", &format!("{lines}oops\n{lines}")).stderr);
    assert!(said.contains("stopped at line 4, all earlier lines were stored"), "{said}");
    assert_eq!(shell.ok("consume one --format %p%K,"), "0-1,01,00,");
}

#[test]
fn json_lines_may_be_blank_and_any_lines_may_end_in_cr() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    let lines = "\n{\"value\":\"a\"}\n \t\n{\"value\":\"b\"}\n\n";
    for end in ["\n", "\r\n", "\r"] {
        shell.fed("produce t --json", &lines.replace('\n', end));
    }
    shell.fed("produce t", "c\rd\r");
    assert_eq!(shell.ok("consume t --format %v,"), "a,b,a,b,a,b,c,d,");
    let said = text(&shell.run("produce t --json", &format!("{lines}oops")).stderr);
    assert!(said.contains("stopped at line 6, all earlier lines were stored"), "{said}");
}
