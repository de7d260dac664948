//! Producing: a true result for each record, and errors instead of tombstones.

use super::{Api, JSON_V2, REST};
use crate::broker::Broker;
use crate::http;
use crate::shell::{Shell, scratch};
use serde_json::{Value, json};
use sordini_client::connection::read_frame;
use sordini_client::producer::Courier;
use sordini_client::{Cluster, LocalBroker, Record};
use std::io::{self, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

fn start() -> (tempfile::TempDir, Shell, Api) {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &REST) };
    let api = Api::of(&shell.broker);
    (dir, shell, api)
}

#[test]
fn a_large_request_is_split_and_a_rejected_record_fails_alone() {
    let (_dir, shell, api) = start();
    shell.ok("topic create t --partitions 2 --config max.message.bytes=20000");
    shell.ok("topic alter t --set cleanup.policy=compact");
    let (large, keyless) = (301, 700);
    let record = |n: usize| {
        let value = "x".repeat(if n == large { 30_000 } else { 1500 });
        json!({ "key": (n != keyless).then_some(n), "value": value, "partition": n % 2 })
    };
    let records: Value = (0..1000).map(record).collect();
    let (status, body) = api.send("POST /topics/t", JSON_V2, &json!({ "records": records }));
    assert_eq!(status, 200);
    let mut expected = Vec::new();
    for (n, result) in body["offsets"].as_array().expect("a list").iter().enumerate() {
        if n == large || n == keyless {
            assert_eq!(result["error_code"], if n == large { 413 } else { 40002 }, "{result}");
            assert!(result["error"].to_string().contains("was not written"), "{result}");
        } else {
            let offset = n / 2 - usize::from(n > if n % 2 == 1 { large } else { keyless });
            assert_eq!((&result["partition"], &result["offset"]), (&json!(n % 2), &json!(offset)));
            expected.push(format!("{} {offset} {n}", n % 2));
        }
    }
    let stored = shell.ok("consume t --format %p,%o,%k\\n").replace(',', " ");
    let mut stored: Vec<&str> = stored.lines().collect();
    stored.sort_unstable();
    expected.sort_unstable();
    assert_eq!((stored.len(), stored), (998, expected.iter().map(String::as_str).collect()));
}

#[test]
fn input_of_the_wrong_shape_writes_nothing() {
    let (_dir, shell, api) = start();
    shell.ok("topic create t --partitions 1");
    for (body, code) in [
        (json!({}), 422),
        (json!({ "records": vec![json!({}); 10_002] }), 413),
        (json!({ "records": [{ "key": 1, "vaule": 2 }] }), 422),
        (json!({ "records": [{ "kye": 1, "value": 2 }] }), 422),
        (json!({ "records": [{ "key": 1, "payload": 2 }] }), 422),
        (json!({ "records": [{ "value": 2, "headers": [{ "name": "h" }] }] }), 422),
        (json!({ "records": [["key"]] }), 422),
        (json!({ "records": [null] }), 422),
        (json!({ "records": [{ "value": 1, "partition": "0" }] }), 422),
        (json!({ "records": [{ "value": 1 }, { "value": 1, "partition": 1 }] }), 40402),
        (json!({ "records": [{ "value": 1 }], "value_schema": "\"int\"" }), 422),
    ] {
        assert_eq!(api.send("POST /topics/t", JSON_V2, &body).1["error_code"], code, "{body}");
    }
    for (record, code) in [
        (json!({ "value": { "type": "STRING", "data": 42 } }), 400),
        (json!({ "value": { "type": "BINARY", "data": 42 } }), 400),
        (json!({ "value": { "type": "BINARY", "data": "not base64" } }), 400),
        (json!({ "value": { "type": "TEXT", "data": "v" } }), 400),
        (json!({ "value": { "type": "JSON", "date": 1 } }), 400),
        (json!({ "value": { "type": "JSON", "data": 1, "schema_id": 1 } }), 400),
        (json!({ "value": { "data": 1 }, "partition": 0 }), 400),
        (json!({ "value": "v" }), 400),
        (json!({ "vaule": { "data": 1 } }), 400),
        (json!({ "headers": [{ "name": "h", "value": 1 }] }), 400),
        (json!({ "headers": [{ "name": "h", "vaule": "dg==" }] }), 400),
        (json!({ "headers": [{ "name": "h", "value": "?" }] }), 400),
        (json!({ "timestamp": -1 }), 400),
        (json!({ "timestamp": 1.5 }), 400),
        (json!({ "timestamp": "yesterday" }), 400),
        (json!({ "partition_id": -1 }), 40402),
        (json!([0]), 400),
    ] {
        let (status, body) = api.v3("POST /topics/t/records", &record);
        assert!(status >= 400 && body["error_code"] == code, "{record}: {body}");
    }
    let records = json!({ "records": [{ "value": "dg==" }] });
    assert_eq!(api.send("POST /topics/t", "application/vnd.kafka.xml.v2+json", &records).0, 415);
    assert_eq!(api.v3("GET /topics/t/partitions/0/offset", &Value::Null).1["latest_offset"], 0);

    for kind in [
        "application/json; charset=UTF-8",
        "application/vnd.kafka.v2+json",
        "application/vnd.kafka.binary.v1+json",
        "application/x-www-form-urlencoded",
    ] {
        assert_eq!(api.send("POST /topics/t", kind, &records).0, 200, "{kind}");
    }
    assert_eq!(shell.ok("consume t --format %v"), "vvvv");
}

#[test]
fn each_record_of_version_3_has_its_own_result() {
    let (_dir, shell, api) = start();
    let good =
        r#""key": {"type": "STRING", "data": "k"}, "value": {"data": {"b": 1.10, "a": 1e400}}"#;
    let bad = r#""value": {"type": "STRING", "data": 1}"#;
    let line = format!("POST {}/topics/t/records", api.cluster);
    let (status, body) = http::ask(api.addr, &line, "", &format!("{{{good}}}{{{bad}}} {{{good}}}"));
    let results = body.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let results: Value = results.map(|one| json!([one["error_code"], one["offset"]])).collect();
    assert_eq!((status, results), (200, json!([[200, 0], [400, null], [200, 1]])));

    let entries = format!(r#"{{"entries": [{{"id": "a", {bad}}}, {{"id": "b", {good}}}]}}"#);
    let (status, body) = http::ask(api.addr, &format!("{line}:batch"), "", &entries);
    let body: Value = serde_json::from_str(&body).expect("JSON");
    assert_eq!((status, &body["failures"][0]["id"]), (207, &json!("a")), "{body}");
    assert_eq!(body["successes"][0]["key"], json!({ "type": "STRING", "size": 1 }));
    assert_eq!(shell.ok("consume t --format %v"), r#"{"b":1.10,"a":1e400}"#.repeat(3));
}

#[test]
fn version_3_names_schemas_as_confluent_does() {
    let (_dir, _shell, api) = start();
    let avro =
        r#"{"type":"record","name":"A","namespace":"n","fields":[{"name":"x","type":"int"}]}"#;
    let proto = "syntax = \"proto3\"; package n; message P { int32 x = 1; }";
    let titled = r#"{"title":"J","properties":{"x":{"type":"integer"}}}"#;
    let write = |mut value: Value, x: Value| {
        value["data"] = json!({ "x": x });
        api.v3("POST /topics/t/records", &json!({ "value": value })).1
    };
    for (kind, schema, strategy, subject) in [
        ("AVRO", avro, "TOPIC_NAME", "t-value"),
        ("AVRO", avro, "RECORD_NAME", "n.A"),
        ("PROTOBUF", proto, "TOPIC_RECORD_NAME", "t-n.P"),
        ("JSONSCHEMA", titled, "RECORD_NAME", "J"),
    ] {
        let raw = json!({ "type": kind, "schema": schema, "subject_name_strategy": strategy });
        let first = write(raw.clone(), json!(7));
        let (value, id) = (&first["value"], &first["value"]["schema_id"]);
        let found = json!([value["type"], value["subject"], value["schema_version"]]);
        assert_eq!(found, json!([kind, subject, 1]), "{first}");
        for other in [
            json!({ "schema_id": id, "subject_name_strategy": strategy }),
            json!({ "schema_id": id, "subject": subject }),
            json!({ "schema_version": 1, "subject": subject }),
            json!({ "subject": subject }),
        ] {
            assert_eq!(write(other.clone(), json!(7))["value"], *value, "{other}");
        }
        assert_eq!(write(raw, json!("seven"))["error_code"], 400, "{kind}");
    }
    let id = |subject: &str| write(json!({ "subject": subject }), json!(7))["value"].take();
    let id = id("J")["schema_id"].take();
    assert_eq!(write(json!({ "type": "AVRO", "schema_id": id }), json!(7))["error_code"], 42205);
    assert_eq!(write(json!({ "subject": "n.A", "schema_id": id }), json!(7))["error_code"], 42207);
    let body = json!({ "value_schema_id": id, "records": [{ "value": { "x": 7 } }] });
    let kind = "application/vnd.kafka.protobuf.v2+json";
    assert_eq!(api.send("POST /topics/t", kind, &body).1["error_code"], 42205);
}

/// Relays one connection. It is closed instead of relaying the first Produce response.
fn relay(mut client: TcpStream, broker: SocketAddr, has_lost: &AtomicBool) -> io::Result<()> {
    let mut broker = TcpStream::connect(broker)?;
    let write = |to: &mut TcpStream, frame: &[u8]| {
        to.write_all(&[&(frame.len() as u32).to_be_bytes(), frame].concat())
    };
    loop {
        let request = read_frame(&mut client)?;
        write(&mut broker, &request)?;
        let response = read_frame(&mut broker)?;
        if request.starts_with(&[0, 0]) && !has_lost.swap(true, Ordering::SeqCst) {
            return Ok(());
        }
        write(&mut client, &response)?;
    }
}

#[test]
fn a_lost_response_does_not_duplicate_records() {
    let (_dir, shell, _) = start();
    shell.ok("topic create t --partitions 1");
    let (broker, has_lost) = (shell.broker.addr, Arc::new(AtomicBool::new(false)));
    let flag = has_lost.clone();
    let connector = Arc::new(move || {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let client = TcpStream::connect(listener.local_addr()?)?;
        let (accepted, flag) = (listener.accept()?.0, flag.clone());
        std::thread::spawn(move || relay(accepted, broker, &flag));
        Ok(client)
    });
    let mut direct = Cluster::connect(&broker.to_string().parse().unwrap(), Default::default());
    let topic = direct.as_mut().expect("it connects").new_topic("t").expect("a topic");
    let local = LocalBroker { connector, node: topic.partitions[0].leader };
    let mut cluster = Cluster::local(&local, Default::default()).expect("it connects");
    let (mut courier, records) = (Courier::default(), [b"a", b"b"].map(|v| Record::new(v)));
    let records = records.map(|record| record.with_partition(0));
    // Equal records of the next request are no retries.
    for expected in [[0, 1], [2, 3]] {
        let results = courier.deliver(&mut cluster, &topic, &records, crate::process::DEADLINE);
        let offsets = results.expect("results").into_iter().map(|one| one.expect("stored").offset);
        assert_eq!(offsets.collect::<Vec<_>>(), expected);
    }
    assert!(has_lost.load(Ordering::SeqCst));
    assert_eq!(shell.ok("consume t --format %v"), "abab");
}
