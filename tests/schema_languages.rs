//! Avro, Protobuf and JSON Schema in the registry: what needs the real broker and its workers.

use crate::broker::Broker;
use crate::http;
use crate::shell::{Shell, scratch};
use serde_json::{Value, json};
use std::io::ErrorKind;
use std::net::TcpListener;

const HTTP: [&str; 3] = ["--http", "127.0.0.1:0", "--http-rest"];

fn ask(broker: &Broker, line: &str, body: &Value) -> (u16, Value) {
    ask_as(broker, "application/json", line, body)
}

fn ask_as(broker: &Broker, kind: &str, line: &str, body: &Value) -> (u16, Value) {
    let (addr, headers) = (broker.http.expect("--http"), format!("Content-Type: {kind}\r\n"));
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let (status, said) = http::ask_as(addr, line, &headers, &body);
    (status, serde_json::from_str(&said).expect("JSON"))
}

fn register(broker: &Broker, subject: &str, kind: &str, text: &str) -> (u16, Value) {
    let body = json!({ "schemaType": kind, "schema": text });
    ask(broker, &format!("POST /subjects/{subject}/versions"), &body)
}

/// Produces a value with schema 1 to the topic `t`, and says whether it was accepted.
fn produce(broker: &Broker, format: &str, value: Value) -> bool {
    let kind = format!("application/vnd.kafka.{format}.v2+json");
    let body = json!({ "value_schema_id": 1, "records": [{ "value": value }] });
    let (status, said) = ask_as(broker, &kind, "POST /topics/t", &body);
    assert!(status == 200 || status == 422, "{said}");
    status == 200
}

#[test]
fn no_ref_is_retrieved() {
    let dir = scratch();
    let broker = Broker::start(&dir.path().join("data"), &HTTP);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let file = dir.path().join("schema.json");
    std::fs::write(&file, r#"{"type":"string"}"#).unwrap();
    let url = format!("http://{}/schema.json", listener.local_addr().unwrap());
    for uri in [&url, &format!("file://{}", file.display())] {
        for schema in [json!({ "$ref": uri }), json!({ "$id": uri, "$ref": "./other.json" })] {
            let (status, said) = register(&broker, "s", "JSON", &schema.to_string());
            assert!(status == 422 && said.to_string().contains("registered references"), "{said}");
        }
    }
    let own_draft = json!({ "$schema": url, "type": "string" }).to_string();
    assert_eq!(register(&broker, "s", "JSON", &own_draft).1["id"], 1);
    assert!(
        produce(&broker, "jsonschema", json!("a")) && !produce(&broker, "jsonschema", json!(1))
    );
    assert_eq!(listener.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn a_descriptor_finds_the_text_that_an_early_release_stored_for_it() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &HTTP) };
    let broker = &shell.broker;
    let descriptor = "CglyZXAucHJvdG8SA3JlcBogZ29vZ2xlL3Byb3RvYnVmL2Rlc2NyaXB0b3IucHJvdG8iFwoBTRISCgFh\
        GAEgASgJQgfCuAIDcGlpOisKA3RhZxIdLmdvb2dsZS5wcm90b2J1Zi5GaWVsZE9wdGlvbnMYiCcgAygJYgZwcm90bzM=";
    let stored = "syntax = \"proto3\";\npackage rep;\nimport \"google/protobuf/descriptor.proto\";\n\
        message M {\n  string a = 1 [(.rep.tag) = [\"pii\"]];\n}\n\
        extend .google.protobuf.FieldOptions {\n  repeated string tag = 5000;\n}\n";
    let key = json!({ "keytype": "SCHEMA", "subject": "s", "version": 1, "magic": 1 });
    let value = json!({
        "subject": "s", "version": 1, "id": 1, "schemaType": "PROTOBUF", "schema": stored,
    });
    shell.ok("topic create _schemas --partitions 1 --config cleanup.policy=compact");
    shell.fed("produce _schemas --key-separator |", &format!("{key}|{value}\n"));
    assert_eq!(register(broker, "s", "PROTOBUF", descriptor).1["id"], 1);
    assert_eq!(ask(broker, "GET /schemas/ids/1?format=serialized", &Value::Null).0, 200);
    assert!(produce(broker, "protobuf", json!({ "a": "x" })));
}

#[test]
fn an_id_that_is_imported_again_converts_with_its_new_schema() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    assert_eq!(register(&broker, "s", "AVRO", "\"int\"").1["id"], 1);
    assert!(produce(&broker, "avro", json!(1)) && !produce(&broker, "avro", json!("a")));
    for line in ["DELETE /subjects/s", "DELETE /subjects/s?permanent=true"] {
        assert_eq!(ask(&broker, line, &Value::Null).0, 200);
    }
    assert_eq!(ask(&broker, "PUT /mode", &json!({ "mode": "IMPORT" })).0, 200);
    let imported = json!({ "schema": "\"string\"", "id": 1, "version": 1 });
    assert_eq!(ask(&broker, "POST /subjects/s/versions", &imported).1["id"], 1);
    assert!(produce(&broker, "avro", json!("a")) && !produce(&broker, "avro", json!(1)));
}

#[test]
fn floats_are_compared_exactly_or_as_early_releases_stored_them() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    ask(&broker, "PUT /config", &json!({ "compatibility": "NONE" }));
    let floats = ["0.3", "0.30000000000000004", "1.0", "0.9999999999999999"];
    for (kind, expected) in [("JSON", [1, 2, 3, 3]), ("AVRO", [4, 5, 6, 6])] {
        let ids = floats.map(|float| {
            let text = format!(r#"{{"type":"string","const":{float}}}"#);
            register(&broker, kind, kind, &text).1["id"].take()
        });
        assert_eq!(ids, expected, "{kind}");
    }
}

#[test]
fn a_subject_can_be_referenced_along_several_paths() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    let add = |subject: &str, kind: &str, schema: Value, references: &[(&str, &str, i32)]| {
        let references = Value::from_iter(references.iter().map(|(name, subject, version)| {
            json!({ "name": name, "subject": subject, "version": version })
        }));
        let body =
            json!({ "schemaType": kind, "schema": schema.to_string(), "references": references });
        let (status, said) = ask(&broker, &format!("POST /subjects/{subject}/versions"), &body);
        assert_eq!(status, 200, "{subject}: {said}");
    };
    add("c", "JSON", json!({ "$id": "urn:c", "type": "string" }), &[]);
    add("b", "JSON", json!({ "items": { "$ref": "c.json" } }), &[("c.json", "c", 1)]);
    let both = json!({ "anyOf": [{ "$ref": "b.json" }, { "$ref": "lib/c.json" }] });
    add("a", "JSON", both, &[("b.json", "b", 1), ("lib/c.json", "c", 1)]);

    let record = |name, fields| json!({ "type": "record", "name": name, "fields": fields });
    add("C", "AVRO", record("C", json!([{ "name": "x", "type": "int" }])), &[]);
    add("C", "AVRO", record("C", json!([])), &[]);
    add("B", "AVRO", record("B", json!([{ "name": "c", "type": "C" }])), &[("C", "C", 1)]);
    add("A", "AVRO", json!(["B", "C"]), &[("B", "B", 1), ("C", "C", 2)]);
    add("D", "AVRO", json!(["B", "C"]), &[("B", "B", 1), ("other", "C", 1)]);
}
