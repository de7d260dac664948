//! The schema registry of `sordini serve --http`, as its clients see it.

mod access;
mod api;
mod habits;
mod round_trip;
mod topic;

use crate::broker::Broker;
use crate::cluster::client;
use crate::http;
use crate::nodes::{Layout, together};
use crate::process::until;
use crate::shell::{Shell, scratch};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::thread;

const HTTP: [&str; 2] = ["--http", "127.0.0.1:0"];

/// Status and value of an answer.
fn ask(broker: &Broker, line: &str, body: &Value) -> (u16, Value) {
    ask_at(broker.http.expect("it was told to"), line, body)
}

fn ask_at(addr: SocketAddr, line: &str, body: &Value) -> (u16, Value) {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let newer = "Confluent-Accept-Unknown-Properties: true\r\n";
    let (status, said) = http::ask(addr, line, newer, &body);
    (status, serde_json::from_str(&said).unwrap_or(Value::String(said)))
}

fn get(broker: &Broker, path: &str) -> (u16, Value) {
    ask(broker, &format!("GET {path}"), &Value::Null)
}

fn register(broker: &Broker, subject: &str, body: &Value) -> (u16, Value) {
    ask(broker, &format!("POST /subjects/{subject}/versions"), body)
}

/// A request with an Avro schema of a primitive type.
fn primitive(name: &str) -> Value {
    json!({ "schema": json!(name).to_string() })
}

/// Three nodes with a registry each.
fn start_cluster(dir: &Path, args: &[&str]) -> Vec<Broker> {
    let layout = Layout::new(3);
    together([1, 2, 3], |id| layout.start(id, dir, &[&HTTP[..], args].concat())).into()
}

fn record(fields: &str) -> Value {
    let schema = format!(r#"{{"type":"record","name":"User","fields":[{fields}]}}"#);
    json!({ "schema": schema })
}

#[test]
fn schemas_get_ids_and_outlive_the_broker() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &HTTP) };
    assert_eq!(get(&shell.broker, "/subjects"), (200, json!([])));
    assert_eq!(get(&shell.broker, "/schemas/ids/1").1["error_code"], 40403);
    let topics = shell.ok("topic list --all");
    assert!(!topics.contains("_schemas"), "nobody has written yet: {topics}");

    let (a, b) = (r#"{"name":"a","type":"int"}"#, r#"{"name":"b","type":"int"}"#);
    let post = "POST /subjects/users-value/versions";
    let (status, first) = ask(&shell.broker, post, &record(a));
    assert_eq!((status, &first["id"]), (200, &json!(1)), "{first}");
    assert_eq!(ask(&shell.broker, post, &record(a)).1["id"], 1, "it is there already");
    let other = "POST /subjects/a%2Fb/versions";
    assert_eq!(ask(&shell.broker, other, &record(a)).1["id"], 1, "one schema has one id");
    // A new field without a default is not in the old records.
    let (status, refused) = ask(&shell.broker, post, &record(&format!("{a},{b}")));
    assert_eq!((status, &refused["error_code"]), (409, &json!(409)), "{refused}");
    assert_eq!(ask(&shell.broker, post, &json!({"schema": "{"})).1["error_code"], 42201);
    let config = json!({ "compatibility": "FORWARD" });
    assert_eq!(ask(&shell.broker, "PUT /config/users-value", &config), (200, config));
    assert_eq!(ask(&shell.broker, post, &record(&format!("{a},{b}"))).1["id"], 2);

    shell.broker.kill();
    let broker = Broker::start(dir.path(), &HTTP);
    assert_eq!(get(&broker, "/subjects"), (200, json!(["a/b", "users-value"])));
    assert_eq!(get(&broker, "/subjects/users-value/versions"), (200, json!([1, 2])));
    let schema = &record(a)["schema"];
    assert_eq!(get(&broker, "/schemas/ids/1").1["schema"], *schema);
    assert_eq!(get(&broker, "/subjects/users-value/versions/latest").1["id"], 2);
    let found = ask(&broker, "POST /subjects/users-value", &record(a)).1;
    assert_eq!((&found["version"], &found["id"]), (&json!(1), &json!(1)));

    let delete = |path: &str| ask(&broker, &format!("DELETE /subjects/{path}"), &Value::Null);
    assert_eq!(delete("a%2Fb?permanent=true").1["error_code"], 40405);
    assert_eq!(delete("a%2Fb"), (200, json!([1])));
    assert_eq!(delete("a%2Fb").1["error_code"], 40404);
    assert_eq!(delete("a%2Fb?permanent=true"), (200, json!([1])));
    assert_eq!(delete("users-value/versions/3").1["error_code"], 40402);
    assert_eq!(delete("users-value/versions/2"), (200, json!(2)));
    assert_eq!(get(&broker, "/subjects/users-value/versions"), (200, json!([1])));
    broker.stop();
}

#[test]
fn each_language_has_its_schemas_with_references() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    let post = |subject: &str, body: Value| {
        let (status, said) = ask(&broker, &format!("POST /subjects/{subject}/versions"), &body);
        assert_eq!(status, 200, "{said}");
        said["id"].clone()
    };
    let proto = |text: &str| format!("syntax = \"proto3\";\n{text}\n");
    for (kind, inner, outer, name) in [
        ("AVRO", r#"{"type":"fixed","name":"F","size":4}"#.to_owned(), "\"F\"".to_owned(), "F"),
        (
            "JSON",
            r#"{"type":"integer"}"#.to_owned(),
            r#"{"items":{"$ref":"f.json"}}"#.to_owned(),
            "f.json",
        ),
        (
            "PROTOBUF",
            proto("message F { int32 a = 1; }"),
            proto("import \"f.proto\"; message M { F f = 1; }"),
            "f.proto",
        ),
    ] {
        let id = post(&format!("{kind}-f"), json!({ "schemaType": kind, "schema": inner }));
        let uses = json!([{ "name": name, "subject": format!("{kind}-f"), "version": 1 }]);
        let body = json!({ "schemaType": kind, "schema": outer, "references": uses });
        let user = post(&format!("{kind}-m"), body.clone());
        assert_ne!(id, user);
        let (_, found) = ask(&broker, &format!("GET /schemas/ids/{user}"), &Value::Null);
        assert_eq!((&found["schema"], &found["references"]), (&json!(outer), &uses));
        let of = format!("GET /subjects/{kind}-f/versions/1/referencedby");
        assert_eq!(ask(&broker, &of, &Value::Null), (200, json!([user])));
        let delete = format!("DELETE /subjects/{kind}-f");
        assert_eq!(ask(&broker, &delete, &Value::Null).1["error_code"], 42206);
        let same = format!("POST /compatibility/subjects/{kind}-m/versions/latest?verbose=true");
        let expected = json!({ "is_compatible": true, "messages": [] });
        assert_eq!(ask(&broker, &same, &body), (200, expected));
    }
    broker.stop();
}

#[test]
fn whoever_writes_schemas_must_be_known_where_clients_are() {
    let dir = scratch();
    let authorizer =
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let guarded = [&HTTP[..], &["--set", authorizer]].concat();
    let broker = Broker::start(dir.path(), &guarded);
    let post = "POST /subjects/a/versions";
    let schema = json!({ "schema": "\"int\"" });
    assert_eq!(ask(&broker, post, &schema).1["error_code"], 40301);
    assert_eq!(ask(&broker, "GET /subjects", &Value::Null), (200, json!([])));
    broker.stop();
    let broker = Broker::start(dir.path(), &[&guarded[..], &["--http-token", "secret"]].concat());
    let addr = broker.http.expect("it was told to");
    assert_eq!(http::ask(addr, post, "", &schema.to_string()).0, 401);
    let token = "Authorization: Bearer secret\r\n";
    let older = http::ask(addr, post, token, &schema.to_string());
    assert_eq!(older, (200, r#"{"id":1}"#.to_owned()), "old clients know nothing else");
    broker.stop();
}

#[test]
fn nodes_that_write_at_once_never_give_an_id_twice() {
    const SCHEMAS: usize = 4;
    let scratch = scratch();
    let nodes = start_cluster(scratch.path(), &[]);
    let register = |node: usize, addr: SocketAddr| {
        let mut ids = Vec::new();
        for n in 0..SCHEMAS {
            // One that all register, and one of its own.
            for name in [format!("S{n}"), format!("S{node}_{n}")] {
                let schema = format!(r#"{{"type":"fixed","name":"{name}","size":1}}"#);
                let post = format!("POST /subjects/{name}/versions");
                let (status, said) = ask_at(addr, &post, &json!({ "schema": schema }));
                assert_eq!(status, 200, "{said}");
                let id = said["id"].as_i64().expect("a number");
                let (_, found) = ask_at(addr, &format!("GET /schemas/ids/{id}"), &Value::Null);
                assert_eq!(found["schema"], schema);
                ids.push(id);
            }
        }
        ids
    };
    let addrs: Vec<SocketAddr> = nodes.iter().map(|node| node.http.expect("told to")).collect();
    let ids: BTreeSet<i64> = thread::scope(|scope| {
        let register = &register;
        let all: Vec<_> =
            addrs.iter().enumerate().map(|(n, a)| scope.spawn(move || register(n, *a))).collect();
        all.into_iter().flat_map(|one| one.join().expect("it registers")).collect()
    });
    // Each of the common ones has one id, wherever it was registered first.
    assert_eq!(ids, (1..=4 * SCHEMAS as i64).collect());
    let all = addrs.iter().map(|addr| ask_at(*addr, "GET /schemas", &Value::Null));
    let all: Vec<(u16, Value)> = all.collect();
    assert!(all.iter().all(|one| *one == all[0]), "every node answers alike");
    assert_eq!(all[0].1.as_array().map(Vec::len), Some(4 * SCHEMAS));
    nodes.into_iter().for_each(Broker::kill);
}

#[test]
fn the_topic_gets_three_replicas_while_a_node_is_down() {
    let scratch = scratch();
    let mut nodes = start_cluster(scratch.path(), &["--set", "broker.session.timeout.ms=500"]);
    let broker = nodes[0].addr.to_string();
    let run = |args: &[&str]| client(&[args, &["--broker", &broker]].concat(), "");
    // Once this is committed, all three nodes are registered.
    run(&["topic", "create", "first", "--replicas", "3"]);
    nodes.pop().expect("three").kill();
    until("the node to leave Metadata", || {
        let cluster: Value = serde_json::from_str(&run(&["cluster", "--json"])).expect("JSON");
        cluster["nodes"][2]["address"].is_null()
    });
    let schema = json!({ "schema": r#""string""# });
    assert_eq!(ask(&nodes[0], "POST /subjects/s/versions", &schema).0, 200);
    let topics = run(&["topic", "list"]);
    let row = topics.lines().find(|line| line.starts_with("_schemas")).expect("it is listed");
    assert_eq!(row.split_whitespace().collect::<Vec<_>>(), ["_schemas", "1", "3"]);
}

#[test]
fn a_registry_moves_in_by_its_topic() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &HTTP) };
    let ask = |line: &str, body: Value| ask(&shell.broker, line, &body);
    shell.ok("topic create _schemas --partitions 1 --config cleanup.policy=compact");
    // As Confluent's registry has written them, over the years.
    let schema = |subject: &str, version: i32, id: i32, schema: &str| {
        let key = format!(r#""keytype":"SCHEMA","subject":"{subject}","version":{version}"#);
        let schema = Value::from(schema);
        let value = format!(r#""subject":"{subject}","version":{version},"id":{id}"#);
        format!("{{{key},\"magic\":1}}|{{{value},\"schema\":{schema},\"deleted\":false}}\n")
    };
    let config = r#"{"keytype":"CONFIG","subject":null,"magic":0}|{"compatibilityLevel":"NONE"}"#;
    let gone = r#"{"keytype":"DELETE_SUBJECT","subject":"gone","magic":0}|{"version":1}"#;
    let records = [
        format!("{config}\n"),
        schema("old", 2, 41, "\"string\""),
        schema("gone", 1, 42, "\"int\""),
        format!("{gone}\n"),
        schema(":.other:old", 1, 41, "\"long\""),
    ];
    shell.fed("produce _schemas --key-separator |", &records.concat());
    assert_eq!(ask("GET /schemas/ids/41", Value::Null), (200, json!({ "schema": "\"string\"" })));
    assert_eq!(ask("GET /subjects", Value::Null), (200, json!([":.other:old", "old"])));
    assert_eq!(
        ask("GET /subjects?deleted=true", Value::Null).1,
        json!([":.other:old", "gone", "old"])
    );
    assert_eq!(ask("GET /contexts/other/schemas/ids/41", Value::Null).1["schema"], "\"long\"");
    let next = ask("POST /subjects/old/versions", json!({ "schema": "\"bytes\"" })).1;
    assert_eq!((&next["id"], &next["version"]), (&json!(43), &json!(3)));

    // Schemas may also come one by one, with their ids.
    let import = json!({ "mode": "IMPORT" });
    let with_id = json!({ "schema": "\"float\"", "id": 7, "version": 5 });
    assert_eq!(ask("POST /subjects/new/versions", with_id.clone()).1["error_code"], 42205);
    assert_eq!(ask("PUT /mode/new", import.clone()), (200, import));
    assert_eq!(ask("POST /subjects/new/versions", with_id).1["version"], 5);
    let taken = json!({ "schema": "\"double\"", "id": 7 });
    assert_eq!(ask("POST /subjects/new/versions", taken).1["error_code"], 42205);
    assert_eq!(ask("PUT /mode", json!({ "mode": "READONLY" })).0, 200);
    let refused = ask("POST /subjects/old/versions", json!({ "schema": "\"null\"" })).1;
    assert_eq!(refused["error_code"], 42205);
    shell.broker.stop();
}
