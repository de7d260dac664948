//! Requests with harmless extras are served, and the response says what was ignored.

use super::{Api, JSON_V2, REST};
use crate::broker::Broker;
use crate::http;
use crate::shell::{Shell, scratch};
use serde_json::{Value, json};

#[test]
fn what_has_no_effect_is_ignored_with_a_warning() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &REST) };
    let api = Api::of(&shell.broker);
    let send = |line: &str, header: &str, body: &str, warning: &str| {
        let line = line.replace("/V3", &api.cluster).replace("/C/", "/consumers/g/instances/c/");
        let header = if header.is_empty() { &format!("Content-Type: {JSON_V2}") } else { header };
        let (status, warnings, body) =
            http::exchange(api.addr, &line, &format!("{header}\r\n"), body);
        assert!(status < 300, "{line}: {status} {body}");
        let is_right = warnings.contains(warning) && warnings.is_empty() == warning.is_empty();
        assert!(is_right, "{line}: {warnings}");
        serde_json::from_str(&body).unwrap_or(Value::Null)
    };
    let (int, topic) = (r#"{"schema":"\"int\""}"#, "POST /topics/t");
    let (records, config) = ("POST /V3/topics/t/records", "PUT /V3/topics/t/configs/retention.ms");
    for (line, body, warning) in [
        ("POST /subjects/s/versions?trace=1", int, "299 sordini \"the parameter 'trace' is ig"),
        ("POST /subjects/a%09b/versions", int, "control characters"),
        ("GET /subjects?deleted=0", "", "'deleted'"),
        ("GET /subjects?limit=None", "", "'limit'"),
        ("GET /schemas/ids/1?format=x", "", "'format'"),
        ("POST /V3/topics", r#"{"topic_name":"t","partitions_count":1,"owner":"a"}"#, "'owner'"),
        (config, r#"{"name":"retention.ms","value":"600000"}"#, "'name'"),
        ("POST /V3/topics/t/configs:alter", r#"{"data":[],"note":1}"#, "'note'"),
        (topic, r#"{"records":[]}"#, "empty"),
        (topic, r#"{"records":[{"value":1}]}"#, ""),
        (topic, r#"{"records":[{"topic":"t","offset":0,"value":2}]}"#, "'offset'"),
        (topic, r#"{"records":[{"value":3}],"source":"a","key_schema_id":1}"#, "'source'"),
        ("POST /topics/t/partitions/0", r#"{"records":[{"value":4,"partition":7}]}"#, "path"),
        (records, "", "empty"),
        (records, r#"{"id":1,"value":{"data":5}}"#, "records:batch"),
        (records, r#"{"value":{"data":6,"size":1}}"#, "'size'"),
        (records, r#"{"key":{"type":"JSON"},"value":{"data":7}}"#, "without data"),
        (records, r#"{"key":{"schema_id":1,"schema":"\"int\"","data":1}}"#, "only the first"),
        ("POST /consumers/g", r#"{"name":"c","topic.metadata.refresh.interval.ms":1}"#, "'topic."),
        ("POST /C/assignments", r#"{"partitions":[{"topic":"t","partition":0}],"a":1}"#, "'a'"),
        ("GET /C/records?timeout=soon", "", "'timeout'"),
    ] {
        send(line, "", body, warning);
    }
    for (line, header, body) in [
        ("GET /subjects", "Accept: text/csv", ""),
        ("GET /topics", "Accept: text/csv", ""),
        ("GET /C/records?timeout=0", "Accept: application/vnd.kafka.xml.v2+json", ""),
        (topic, "Content-Type: text/json", r#"{"records":[{"value":"OA=="}]}"#),
        (topic, "Content-Type: application/vnd.kafka.json.v2", r#"{"records":[{"value":9}]}"#),
        (records, "Content-Type: text/json", r#"{"value":{"data":10}}"#),
    ] {
        send(line, header, body, header.split_once(' ').expect("a value").1);
    }
    assert_eq!(shell.ok("consume t"), "1\n2\n3\n4\n5\n6\n7\n\n8\n9\n10\n");
    let found = send("GET /schemas/ids/1?includeSubjects=True", "", "", "");
    assert_eq!(found["subjects"], json!(["a\tb", "s"]));
}

#[test]
fn habits_from_other_proxies_get_their_usual_responses() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &REST);
    let api = Api::of(&broker);
    let (avro, v3) = ("application/vnd.kafka.avro.v2+json", "application/vnd.kafka.v3+json");
    let status = |line: &str, kind: &str, body: Value| api.send(line, kind, &body).0;
    let with = |name: &str, schema: &str| json!({ name: schema, "records": [{ "value": 1 }] });
    assert_eq!(status("POST /topics/t", avro, with("value_schema", "\"int\"")), 200);
    assert_eq!(status("POST /topics/t", avro, with("value_schema_id", "1")), 200);
    assert_eq!(status("POST /topics/t", avro, with("value_schema_id", "one")), 422);
    let record = json!({ "value": { "schema_id": "1", "data": 1 } });
    assert_eq!(status(&format!("POST {}/topics/t/records", api.cluster), v3, record), 200);

    let binary = || json!({ "records": [{ "value": "YQ==" }] });
    assert_eq!(status("POST /topics/t", v3, binary()), 415);
    assert_eq!(status("POST /topics/t//partitions/0", "application/json", binary()), 200);
    assert_eq!(status("POST /topics//partitions", "application/json", binary()), 404);

    assert_eq!(status("POST /consumers/g", JSON_V2, json!({ "name": "c" })), 200);
    let both = json!({ "topics": ["t"], "topic_pattern": "t.*" });
    let (status, error) = api.send("POST /consumers/g/instances/c//subscription", JSON_V2, &both);
    assert_eq!((status, &error["error_code"]), (409, &json!(40903)));
}
