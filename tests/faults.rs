//! `sordini test`: what a test orders happens to its clients, and to nobody else.

use crate::process::until;
use crate::tester::Tester;
use crate::wire::Wire;
use serde_json::{Value, json};
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use sordini_wire::message::produce::{
    PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData,
};
use sordini_wire::primitive::{Records, Str};
use std::net::SocketAddr;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const PATIENCE: Duration = Duration::from_secs(10);
const TOPIC: &str = "orders";

fn produce(addr: SocketAddr, value: &str) -> std::io::Result<i16> {
    let mut wire = Wire::connect(addr, PATIENCE)?;
    let mut batch = BatchBuilder::new(Codec::None);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
    batch.push(now.as_millis() as i64, None, Some(value.as_bytes()), &[]);
    let records = Some(Records::from(batch.build()));
    let partition_data = vec![PartitionProduceData { records, ..Default::default() }];
    let topic = TopicProduceData { name: Str::of(TOPIC), partition_data, ..Default::default() };
    let topic_data = vec![topic];
    let request = ProduceRequest { acks: -1, timeout_ms: 10_000, topic_data, ..Default::default() };
    let answer: ProduceResponse = wire.ask(&request, 9)?;
    Ok(answer.responses[0].partition_responses[0].error_code)
}

fn stored(addr: SocketAddr) -> Vec<String> {
    let mut wire = Wire::connect(addr, PATIENCE).expect("a connection");
    let records = wire.read_all(TOPIC, 0).expect("records");
    records.iter().map(|(_, value)| String::from_utf8_lossy(value).into_owned()).collect()
}

#[test]
fn each_fault_does_what_it_says() {
    let tester = Tester::start(&[]);
    let main = tester.main;
    let fault = |when: &str, what: Value| {
        tester.order(&json!({
            "match": { "api": "Produce", "topic": "ord*" }, "when": when, "do": what,
        }))
    };
    assert_eq!(produce(main, "plain").expect("no fault yet"), 0);

    let path = fault("before", json!({ "error": "NOT_ENOUGH_REPLICAS" }));
    assert_eq!(produce(main, "refused").expect("an answer"), 19);
    assert_eq!(tester.ask("GET", &format!("{path}?wait=5s"), &Value::Null)["hits"], 1);
    fault("after", json!({ "error": "REQUEST_TIMED_OUT" }));
    assert_eq!(produce(main, "stored all the same").expect("an answer"), 7);

    fault("before", json!("disconnect"));
    assert!(produce(main, "lost").is_err());
    fault("after", json!("disconnect"));
    assert!(produce(main, "stored, and nobody knows").is_err());
    fault("after", json!("cut"));
    assert!(produce(main, "half an answer").is_err());

    for when in ["before", "after"] {
        fault(when, json!({ "delay": "300ms" }));
        let since = Instant::now();
        assert_eq!(produce(main, when).expect("an answer"), 0);
        assert!(since.elapsed() >= Duration::from_millis(300), "{when}");
    }
    let expected = [
        "plain",
        "stored all the same",
        "stored, and nobody knows",
        "half an answer",
        "before",
        "after",
    ];
    assert_eq!(stored(main), expected);

    // Nothing comes any more, and the connection stays open.
    tester.order(&json!({ "match": { "api": "ApiVersions" }, "do": "silence" }));
    let mut wire = Wire::connect(main, PATIENCE).expect("a connection");
    wire.wait_at_most(Duration::from_millis(300)).expect("a timeout");
    let came: std::io::Result<ApiVersionsResponse> = wire.ask(&ApiVersionsRequest::default(), 0);
    let kind = came.expect_err("silence").kind();
    assert!(
        matches!(kind, std::io::ErrorKind::WouldBlock | std::io::ErrorKind::TimedOut),
        "{kind}"
    );
}

#[test]
fn a_test_has_a_broker_of_its_own_and_a_clean_one_again() {
    let tester = Tester::start(&[]);
    let order = json!({ "topics": ["orders:1"], "seed": 7, "ttl": "5m" });
    let made = tester.ask("POST", "/v1/brokers", &order);
    let own: SocketAddr = made["bootstrap"].as_str().expect("an address").parse().expect("one");
    let url = made["url"].as_str().expect("an address");
    let path = &url[url.find("/v1").expect("a path")..];
    assert_eq!(produce(own, "mine").expect("an answer"), 0);
    assert_eq!((stored(own), stored(tester.main)), (vec!["mine".to_owned()], vec![]));

    // What was acknowledged survives a crash, and nothing survives a reset.
    tester.ask("POST", &format!("{path}/actions"), &json!({ "do": "crash" }));
    until("the restart", || produce(own, "again").is_ok());
    assert_eq!(stored(own), ["mine", "again"]);
    tester.ask("POST", &format!("{path}/reset"), &Value::Null);
    assert_eq!(stored(own), [""; 0]);

    tester.ask("DELETE", path, &Value::Null);
    until("its port to close", || Wire::connect(own, Duration::ZERO).is_err());
    assert_eq!(tester.http("GET", path, "", "").0, 404);
}

#[test]
fn the_same_seed_twice_gives_the_same_log() {
    let run = |seed: &str| {
        let tester = Tester::start(&["--seed", seed]);
        tester.order(&json!({
            "match": { "api": "Produce" }, "when": "before", "do": { "error": "NOT_ENOUGH_REPLICAS" },
            "times": 0, "chance": 0.5,
        }));
        let codes: Vec<i16> = (0..24).map(|_| produce(tester.main, "v").expect("one")).collect();
        let (_, log) = tester.http("GET", "/v1/brokers/main/log?after=0", "", "");
        let lines = log.lines().map(|line| {
            let mut line: Value = serde_json::from_str(line).expect("an object");
            line.as_object_mut().expect("an object").retain(|key, _| !key.ends_with("ms"));
            line
        });
        (codes, lines.collect::<Vec<Value>>())
    };
    let first = run("7");
    assert!(first.0.contains(&0) && first.0.contains(&19), "{:?}", first.0);
    assert_eq!(first, run("7"));
    assert_ne!(first.0, run("8").0);
}

#[test]
fn only_programs_may_order() {
    let tester = Tester::start(&["--token", "secret"]);
    let list = |headers: &str| tester.http("GET", "/v1/brokers", headers, "").0;
    assert_eq!(list(""), 401);
    assert_eq!(list("Authorization: Bearer wrong!\r\n"), 401);
    assert_eq!(list("Authorization: Bearer secret\r\n"), 200);
    assert_eq!(list("Authorization: Bearer secret\r\nOrigin: http://a.example\r\n"), 403);
    let headers = "Authorization: Bearer secret\r\n";
    let (status, said) = tester.http("POST", "/v1/brokers/main/faults", headers, "{\"do\": \"x\"}");
    assert!(status == 400 && said.contains("unknown variant"), "{status} {said}");
}
