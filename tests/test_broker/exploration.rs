//! Exploration over HTTP, and the attached server that test runners start.

mod absence;
mod failures;

use crate::process::{line_with, spawn, until};
use crate::tester::Tester;
use serde_json::{Value, json};
use sordini_client::{ClientConfig, Cluster, Producer, ProducerConfig, Record};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};

const SORDINI: &str = env!("CARGO_BIN_EXE_sordini");

/// A harmless fault, one that never fires, and one that makes a plain producer store twice.
const FAULTS: &str = r#"
[[fault]]
match = { api = "Metadata" }
do = { delay = "1ms" }

[[fault]]
match = { api = "EndTxn" }
do = "disconnect"

[[fault]]
match = { api = "Produce" }
when = "after"
do = "disconnect"
"#;

fn path(created: &Value) -> String {
    let url = created["url"].as_str().expect("a URL");
    url[url.find("/v1").expect("a path")..].to_owned()
}

/// Writes three orders, and fails if one is stored twice.
fn produce(broker: &Value, idempotent: bool) -> Result<(), String> {
    let servers = broker["bootstrap"].as_str().unwrap().parse().unwrap();
    let cluster = Cluster::connect(&servers, ClientConfig::default()).unwrap();
    let config = ProducerConfig { idempotent, ..ProducerConfig::default() };
    let mut producer = Producer::new(cluster, "orders", config).unwrap();
    for order in ["pizza", "pasta", "salad"] {
        producer.send(Record::new(order.as_bytes())).unwrap();
        producer.flush().unwrap();
    }
    let offsets = producer.summary().offsets[&0];
    if offsets == (0, 2) { Ok(()) } else { Err(format!("stored at {offsets:?}")) }
}

/// Does what a wrapper does, for a test with `brokers` brokers. Returns the last response.
fn explore(spec: Value, brokers: usize, test: impl Fn(&[Value]) -> Result<(), String>) -> Value {
    let tester = Tester::start(&[]);
    let exploration = tester.ask("POST", "/v1/explorations", &spec);
    let broker = json!({ "topics": ["orders:1"], "exploration": exploration["id"] });
    loop {
        let create = |_| tester.ask("POST", "/v1/brokers", &broker);
        let brokers: Vec<Value> = (0..brokers).map(create).collect();
        let result = test(&brokers);
        for broker in &brokers {
            tester.ask("DELETE", &path(broker), &Value::Null);
        }
        let result = json!({ "passed": result.is_ok(), "message": result.err() });
        let next = tester.ask("POST", &(path(&exploration) + "/results"), &result);
        if next["done"] == true {
            tester.ask("DELETE", &path(&exploration), &Value::Null);
            return next;
        }
    }
}

#[track_caller]
fn assert_says(outcome: &Value, words: &str) {
    assert!(outcome["text"].as_str().unwrap().contains(words), "{}", outcome["text"]);
}

#[test]
fn a_failure_on_the_second_broker_is_shrunk_and_its_faults_file_replays() {
    let spec = json!({ "faults": FAULTS, "shrink": true, "name": "test_orders" });
    let found = explore(spec, 2, |brokers| produce(&brokers[1], false));
    assert_eq!((&found["passed"], &found["verdict"]), (&json!(false), &json!("failed")));
    assert_eq!(found["faults"].as_array().unwrap().len(), 1, "{}", found["text"]);
    assert_eq!(found["message"], "stored at (1, 3)");
    assert_says(&found, "test_orders failed with the faults file, shrunk to 1 fault");
    assert_says(&found, "Reproduced in 5 of 5 reruns");
    assert_says(&found, "Broker 2:");
    assert_eq!(found["report"]["stored_twice"].as_array().unwrap().len(), 1, "{}", found["report"]);
    assert_eq!(found["report"]["incomplete"], json!([]), "it was taken before the deletion");
    assert!(found["timeline"].as_str().unwrap().contains("Produce"));

    let replay = json!({ "faults": found["faults_file"] });
    let again = explore(replay.clone(), 1, |brokers| produce(&brokers[0], false));
    assert_eq!((&again["faults"], &again["runs"]), (&found["faults"], &json!(1)));
    assert_eq!(explore(replay, 1, |brokers| produce(&brokers[0], true))["passed"], true);
}

#[test]
fn an_exploration_that_tested_nothing_does_not_pass() {
    let no_broker = explore(json!({ "seeds": 50 }), 0, |_| Ok(()));
    assert_eq!((&no_broker["passed"], &no_broker["runs"]), (&json!(false), &json!(1)));
    assert_says(&no_broker, "created no broker");

    let no_client = explore(json!({ "seeds": 3, "first": 11 }), 1, |_| Ok(()));
    assert_eq!((&no_client["passed"], &no_client["runs"]), (&json!(false), &json!(3)));
    assert_says(&no_client, "no fault fired");
}

#[test]
fn a_test_that_always_fails_is_not_blamed_on_faults() {
    let spec = json!({ "faults": FAULTS, "shrink": true });
    let found = explore(spec, 1, |brokers| produce(&brokers[0], true).and(Err("typo".into())));
    assert_eq!((&found["verdict"], &found["runs"]), (&json!("fails_without_faults"), &json!(2)));
    assert_says(&found, "typo");
}

#[test]
fn a_broker_has_the_faults_of_its_file_again_after_a_reset() {
    let tester = Tester::start(&[]);
    let spec = json!({ "topics": ["orders:1"], "faults": FAULTS });
    let broker = tester.ask("POST", "/v1/brokers", &spec);
    assert_eq!(produce(&broker, false), Err("stored at (1, 3)".into()));
    tester.ask("POST", &(path(&broker) + "/reset"), &Value::Null);
    assert_eq!(produce(&broker, false), Err("stored at (1, 3)".into()));
}

#[test]
fn invalid_requests_are_rejected_with_the_reason() {
    let tester = Tester::start(&[]);
    let bad_api = "[[fault]]\nmatch = { api = 'Prodce' }\ndo = 'silence'";
    for (path, body, words) in [
        ("explorations", json!({}), "exactly one of"),
        ("explorations", json!({ "seeds": 5, "seed": 1 }), "exactly one of"),
        ("explorations", json!({ "seed": 5, "first": 1 }), "exactly one of"),
        ("explorations", json!({ "seeds": 0 }), "at least 1"),
        ("explorations", json!({ "seeds": 2, "first": u64::MAX }), "too large"),
        ("explorations", json!({ "faults": "[[faults]]" }), "invalid faults file"),
        ("explorations", json!({ "faults": bad_api }), "in fault 1"),
        ("explorations/9/results", json!({ "passed": true }), "unknown exploration 9"),
        ("brokers", json!({ "exploration": "9" }), "unknown exploration 9"),
        ("brokers", json!({ "faults": bad_api }), "in fault 1"),
    ] {
        let (status, text) = tester.http("POST", &format!("/v1/{path}"), "", &body.to_string());
        assert!((400..500).contains(&status) && text.contains(words), "{body}: {status} {text}");
    }
    let brokers = tester.ask("GET", "/v1/brokers", &Value::Null);
    assert_eq!(brokers["brokers"].as_array().unwrap().len(), 1, "only main is left");
}

/// Starts a command that runs an attached server, and reads the address of its API.
fn attach(command: &mut Command) -> (Child, SocketAddr) {
    let mut child = spawn(command.stdin(Stdio::piped()));
    let line: Value = serde_json::from_str(&line_with(&mut child, "").unwrap()).unwrap();
    (child, line["api"].as_str().unwrap().strip_prefix("http://").unwrap().parse().unwrap())
}

#[test]
fn an_attached_server_starts_empty_and_ends_when_its_stdin_closes() {
    let (mut child, api) = attach(Command::new(SORDINI).args(["test", "--attached"]));
    assert_eq!(crate::http::ask(api, "GET /v1/brokers", "", "").1.trim(), r#"{"brokers":[]}"#);
    assert_eq!(crate::http::ask(api, "POST /v1/brokers", "", "{}").0, 201);
    drop(child.stdin.take());
    until("the server to exit", || child.try_wait().unwrap().is_some());
    assert!(child.wait().unwrap().success());
}

#[test]
fn an_attached_server_ends_with_its_parent_although_its_stdin_stays_open() {
    let script = r#""$0" test --attached; exit"#;
    let (mut parent, api) = attach(Command::new("sh").args(["-c", script, SORDINI]));
    let _stdin = parent.stdin.take();
    parent.kill().unwrap();
    parent.wait().unwrap();
    until("the server to exit", || TcpStream::connect(api).is_err());
}
