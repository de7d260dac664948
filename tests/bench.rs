//! What `tests/peers/bench.sh` needs of `sordini bench`.

use crate::broker::Broker;
use crate::certificates::{make_certificates, path};
use crate::process::until;
use crate::shell::{Shell, scratch, sordini, text};
use serde_json::Value;

const SHORT: &str = "--seconds 0.2 --warm-up 0.05 --json";

fn bench(shell: &Shell, words: &str) -> Value {
    serde_json::from_str(&shell.ok(&format!("bench {words} {SHORT}"))).expect("JSON")
}

#[test]
fn an_existing_topic_is_kept_and_holds_the_total_of_the_requests() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    shell.ok("topic create kept --partitions 3");
    let result = bench(&shell, "small --connections 4 --request-bytes 100 --topic kept");
    assert_eq!(result["partitions"], 3);
    let total = result["total_requests"].as_u64().expect("a number");
    assert!(Some(total) > result["requests"].as_u64(), "{result}");
    assert_eq!(result["total_bytes"].as_u64().expect("a number") % total, 0, "{result}");

    until("a fetched batch", || {
        bench(&shell, "consume --topic kept")["total_bytes"].as_u64() > Some(0)
    });
    // One record per request, and the consumers have added none.
    assert_eq!(shell.ok("consume kept --format x").len() as u64, total);
}

#[test]
fn a_missing_topic_is_not_created() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    assert!(shell.refused("bench small --topic absent").contains("absent"));
    assert_eq!(shell.ok("topic list"), "");
    let conflict = shell.run("bench small --topic absent --partitions 2", "");
    assert!(text(&conflict.stderr).contains("cannot be used with"));
}

#[test]
fn a_consumer_begins_at_the_log_start_offset() {
    let dir = scratch();
    let check = ["--set", "log.retention.check.interval.ms=10"];
    let shell = Shell { broker: Broker::start(dir.path(), &check) };
    shell.ok("topic create cut --config segment.bytes=1048576 --config retention.bytes=1048576");
    until("a deleted segment", || {
        bench(&shell, "large --topic cut --rate 10");
        let first = shell.run("consume cut --count 1 --format %o", "");
        first.status.success() && text(&first.stdout) != "0"
    });
    shell.ok("topic alter cut --unset retention.bytes");
    until("a fetched batch", || {
        // A deletion may still be in progress.
        let out = shell.run(&format!("bench consume --topic cut {SHORT}"), "");
        let result: Value = serde_json::from_slice(&out.stdout).unwrap_or_default();
        result["total_bytes"].as_u64() > Some(0)
    });
}

#[test]
fn an_open_loop_counts_the_requests_that_it_could_not_send() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    // At this rate, nearly all requests are still unsent at the end, and their waits are uniform
    // from zero to the whole run. Every answered one was due in the first instant.
    let words = "bench latency --rate 1e12 --seconds 0.2 --warm-up 0 --json";
    let result: Value = serde_json::from_str(&shell.ok(words)).expect("JSON");
    let us = |name: &str| result["latency_us"][name].as_f64().expect("a number");
    assert!(us("max") >= 200_000.0, "{result}");
    assert!((us("p50") / us("max") - 0.5).abs() < 0.01, "{result}");
}

#[test]
fn requests_larger_than_the_socket_buffer_go_over_tls() {
    let dir = scratch();
    make_certificates(dir.path());
    let keystore = format!("ssl.keystore.location={}", path(dir.path(), "broker.pem"));
    let settings = ["--set", "listeners=SSL://127.0.0.1:0", "--set", &keystore];
    let shell = Shell { broker: Broker::start(&dir.path().join("data"), &settings) };
    let authority = path(dir.path(), "authority.pem");
    let tls = format!("-X security.protocol=SSL -X ssl.ca.location={authority}");
    let result = bench(&shell, &format!("large {tls}"));
    assert!(result["total_requests"].as_u64() >= Some(4), "{result}");
}

#[test]
fn the_limits_are_measured_without_a_broker() {
    let dir = scratch();
    let limits = dir.path().to_str().expect("UTF-8");
    let run = |more: &[&str]| {
        let words = ["bench", "latency", "--limits-only", "--seconds", "0.05", "--limits", limits];
        sordini(words.iter().chain(more).copied(), "")
    };
    let result: Value = serde_json::from_slice(&run(&["--json"]).stdout).expect("JSON");
    assert!(result["limits"]["sync_us_p50"].is_number(), "{result}");
    assert!(result["limits"]["exchange_us_p50"].is_number(), "{result}");
    assert!(text(&run(&[]).stdout).contains("bare exchange, p50"));
    assert!(text(&run(&["--rate", "5"]).stderr).contains("cannot be used with"));
}
