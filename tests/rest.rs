//! Records over HTTP, as `sordini serve --http-rest` has them.

mod cluster;
mod compression;
mod keys;
mod leniency;
mod produce;
mod resources;

use crate::broker::Broker;
use crate::http;
use crate::shell::{Shell, scratch};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

const REST: [&str; 5] =
    ["--http", "127.0.0.1:0", "--http-rest", "--set", "group.initial.rebalance.delay.ms=0"];

const JSON_V2: &str = "application/vnd.kafka.json.v2+json";

/// One caller of a proxy.
struct Api {
    addr: SocketAddr,
    login: String,
    /// The cluster's path in version 3.
    cluster: String,
}

impl Api {
    fn of(broker: &Broker) -> Api {
        Api::new(broker.http.expect("it was told to"), "")
    }

    /// `login` is `NAME:PASSWORD`, or empty.
    fn new(addr: SocketAddr, login: &str) -> Api {
        let basic = format!("Authorization: Basic {}\r\n", STANDARD.encode(login));
        let login = if login.is_empty() { String::new() } else { basic };
        let mut api = Api { addr, login, cluster: String::new() };
        let mut id = Value::Null;
        crate::process::until("the login", || {
            id = api.send("GET /v3/clusters", JSON_V2, &Value::Null).1;
            id["data"].is_array()
        });
        api.cluster = format!("/v3/clusters/{}", id["data"][0]["cluster_id"].as_str().unwrap());
        api
    }

    /// The status and the body of a response; null stands for no body.
    fn send(&self, line: &str, kind: &str, body: &Value) -> (u16, Value) {
        let headers = format!("{}Content-Type: {kind}\r\n", self.login);
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let (status, body) = http::ask_as(self.addr, line, &headers, &body);
        (status, if body.is_empty() { Value::Null } else { serde_json::from_str(&body).unwrap() })
    }

    /// The same for a path below the cluster.
    fn v3(&self, line: &str, body: &Value) -> (u16, Value) {
        self.send(&line.replacen(' ', &format!(" {}", self.cluster), 1), "application/json", body)
    }
}

/// Status and value of an answer; `kind` is how records are embedded.
fn ask(broker: &Broker, kind: &str, line: &str, body: &Value) -> (u16, Value) {
    let kind = format!("application/vnd.kafka.{kind}.v2+json");
    let headers = format!(
        "Accept: {kind}\r\n{}",
        match body.is_null() {
            true => String::new(),
            false => format!("Content-Type: {kind}\r\n"),
        }
    );
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let addr = broker.http.expect("it was told to");
    let (status, said) = http::ask_as(addr, line, &headers, &body);
    (status, serde_json::from_str(&said).unwrap_or(Value::String(said)))
}

/// Reads until so many records have come.
fn read(broker: &Broker, kind: &str, consumer: &str, count: usize) -> Vec<Value> {
    let until = Instant::now() + Duration::from_secs(30);
    let mut all = Vec::new();
    while all.len() < count {
        let (status, found) = ask(broker, kind, &format!("GET {consumer}/records"), &Value::Null);
        assert_eq!(status, 200, "{found}");
        all.extend(found.as_array().expect("records").iter().cloned());
        assert!(Instant::now() < until, "only these came: {all:?}");
    }
    all
}

#[test]
fn records_come_back_in_the_format_in_which_they_went() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &REST) };
    let broker = &shell.broker;
    let avro = r#"{"type":"record","name":"R","fields":[{"name":"n","type":["null","int"]}]}"#;
    let protobuf = "syntax = \"proto3\"; message R { int32 n = 1; }";
    let exact = json!({ "z": 0.1, "a": [1, null] });
    for (kind, value, schema) in [
        ("binary", json!("AAEC"), None),
        ("json", exact.clone(), None),
        ("avro", json!({ "n": { "int": 7 } }), Some(avro)),
        ("jsonschema", exact, Some(r#"{"type":"object"}"#)),
        ("protobuf", json!({ "n": 7 }), Some(protobuf)),
    ] {
        shell.ok(&format!("topic create {kind} --partitions 1"));
        let records = json!([{ "value": value }, { "value": value, "partition": 0 }]);
        let mut body = json!({ "records": records });
        if let Some(schema) = schema {
            let refused = ask(broker, kind, &format!("POST /topics/{kind}"), &body);
            assert_eq!(refused.1["error_code"], 42202);
            body["value_schema"] = schema.into();
        }
        let (status, written) = ask(broker, kind, &format!("POST /topics/{kind}"), &body);
        assert_eq!((status, &written["offsets"][1]["offset"]), (200, &json!(1)), "{written}");

        let wish = json!({ "name": "c", "format": kind, "auto.offset.reset": "earliest" });
        let (status, made) = ask(broker, kind, &format!("POST /consumers/{kind}"), &wish);
        let consumer = format!("/consumers/{kind}/instances/c");
        let base = format!("http://{}{consumer}", broker.http.expect("told to"));
        assert_eq!((status, &made["base_uri"]), (200, &json!(base)), "{made}");
        let again = ask(broker, kind, &format!("POST /consumers/{kind}"), &wish);
        assert_eq!(again.1["error_code"], 40902);
        let topics = json!({ "topics": [kind] });
        let subscribe = format!("POST {consumer}/subscription");
        assert_eq!(ask(broker, kind, &subscribe, &topics).0, 204);
        let found = read(broker, kind, &consumer, 2);
        let expected = |offset: i64| {
            json!({ "topic": kind, "partition": 0, "offset": offset,
                                              "key": null, "value": value })
        };
        assert_eq!(found, [expected(0), expected(1)]);
        assert_eq!(found[0]["value"].to_string(), value.to_string(), "the order of members");
        let commit = json!({ "offsets": [{ "topic": kind, "partition": 0, "offset": 0 }] });
        assert_eq!(ask(broker, kind, &format!("POST {consumer}/offsets"), &commit).0, 204);
        let known = ask(broker, kind, &format!("GET {consumer}/offsets"), &Value::Null).1;
        assert_eq!(known["offsets"][0]["offset"], 1, "behind the one that was read");
        // Whoever leaves commits what he has read.
        assert_eq!(ask(broker, kind, &format!("DELETE {consumer}"), &Value::Null).0, 204);
        let described = shell.ok(&format!("group describe {kind} --json"));
        let described: Value = serde_json::from_str(&described).expect("JSON");
        assert_eq!(described[0]["partitions"][0]["lag"], 0, "{described}");
        let gone = ask(broker, kind, &format!("GET {consumer}/records"), &Value::Null);
        assert_eq!((gone.0, &gone.1["error_code"]), (404, &json!(40403)));
    }
    shell.broker.stop();
}

#[test]
fn a_consumer_may_choose_its_partitions_and_where_to_begin() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &REST) };
    let broker = &shell.broker;
    shell.ok("topic create t --partitions 2");
    shell.fed("produce t --partition 1", "1\n2\n{\n4\n");
    let ask = |line: &str, body: Value| ask(broker, "json", line, &body);
    assert_eq!(ask("POST /consumers/g", json!({ "name": "c", "format": "json" })).0, 200);
    let consumer = "/consumers/g/instances/c";
    let own = json!({ "partitions": [{ "topic": "t", "partition": 1 }] });
    assert_eq!(ask(&format!("POST {consumer}/assignments"), own.clone()).0, 204);
    assert_eq!(ask(&format!("GET {consumer}/assignments"), Value::Null), (200, own.clone()));
    assert_eq!(ask(&format!("POST {consumer}/positions/beginning"), own).0, 204);
    let seek =
        |offset: i32| json!({ "offsets": [{ "topic": "t", "partition": 1, "offset": offset }] });
    let values = |found: Vec<Value>| found.iter().map(|r| r["value"].clone()).collect::<Value>();
    // What is no JSON is an error until a seek passes it.
    assert_eq!(values(read(broker, "json", consumer, 2)), json!([1, 2]));
    let (status, said) = ask(&format!("GET {consumer}/records"), Value::Null);
    assert_eq!((status, &said["error_code"]), (422, &json!(42203)), "{said}");
    assert_eq!(ask(&format!("POST {consumer}/positions"), seek(3)).0, 204);
    assert_eq!(values(read(broker, "json", consumer, 1)), json!([4]));
    assert_eq!(ask(&format!("POST {consumer}/positions"), seek(1)).0, 204);
    assert_eq!(values(read(broker, "json", consumer, 1)), json!([2]));
    let other = json!({ "offsets": [{ "topic": "t", "partition": 0, "offset": 1 }] });
    assert_eq!(ask(&format!("POST {consumer}/positions"), other).1["error_code"], 40903);
    shell.broker.stop();
}

#[test]
fn records_are_in_reach_only_where_that_is_switched_on() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &REST[..2]);
    for line in ["GET /topics", "GET /v3/clusters", "POST /consumers/g"] {
        let (status, said) = ask(&broker, "json", line, &Value::Null);
        let said = said["message"].as_str().expect("a text").to_owned();
        assert!(status == 403 && said.contains("--http-rest"), "{status} {said}");
    }
    broker.stop();
}
