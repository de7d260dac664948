//! No schema can harm the broker: the limits of its worker processes, and their life cycle.

use crate::broker::Broker;
use crate::certificates::{AUTHORIZER, path};
use crate::cluster::{PROGRAM, client};
use crate::http;
use crate::nodes::{Layout, together};
use crate::ports::reserve;
use crate::process::{USES_LINUX, children, resident_kib, signal, state, until};
use crate::shell::{Shell, scratch};
use serde_json::{Value, json};
use std::io::Write;
use std::net::TcpStream;
use std::process::Command;
use std::{fs, thread};

const HTTP: [&str; 3] = ["--http", "127.0.0.1:0", "--http-rest"];
const INVALID_SCHEMA: u32 = 42201;

/// Sends the token `secret`, which brokers without a token ignore.
fn ask(broker: &Broker, line: &str, body: &Value) -> (u16, Value) {
    let kind = "application/vnd.kafka.avro.v2+json";
    let headers = format!("Authorization: Bearer secret\r\nContent-Type: {kind}\r\n");
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let (status, said) = http::ask_as(broker.http.expect("--http"), line, &headers, &body);
    (status, serde_json::from_str(&said).expect("JSON"))
}

fn get(broker: &Broker, path: &str) -> (u16, Value) {
    ask(broker, &format!("GET {path}"), &Value::Null)
}

fn register(broker: &Broker, subject: &str, body: &Value) -> (u16, Value) {
    ask(broker, &format!("POST /subjects/{subject}/versions"), body)
}

/// Registers a schema that the broker has not seen, so that a worker is needed.
#[track_caller]
fn register_new(broker: &Broker, name: &str) {
    let (status, said) = register(broker, name, &avro(&record(name, [])));
    assert_eq!(status, 200, "{said}");
}

#[track_caller]
fn assert_exceeds((status, said): (u16, Value), limit: &str) {
    assert_eq!((status, &said["error_code"]), (422, &json!(INVALID_SCHEMA)), "{said}");
    assert!(said["message"].as_str().unwrap().contains(limit), "{said}");
}

fn avro(schema: &Value) -> Value {
    json!({ "schema": schema.to_string() })
}

fn protobuf(text: &str) -> Value {
    json!({ "schemaType": "PROTOBUF", "schema": text })
}

fn record(name: &str, fields: impl IntoIterator<Item = Value>) -> Value {
    json!({ "type": "record", "name": name, "fields": Vec::from_iter(fields) })
}

/// Overflows the parser's stack with brackets that the depth check does not count.
fn deep_protobuf() -> Value {
    let (open, close) = ("n<".repeat(300_000), ">".repeat(300_000));
    protobuf(&format!(
        "syntax = 'proto2'; import 'google/protobuf/descriptor.proto';
         message Node {{ optional Node n = 1; }}
         extend google.protobuf.FileOptions {{ optional Node tree = 50000; }}
         option (tree) = {{ {open}{close} }};"
    ))
}

/// The default value of each record holds that of the previous one twice.
fn doubling_avro() -> Value {
    let leaf = json!({ "name": "leaf", "type": "string", "default": "x".repeat(500_000) });
    let mut schema = record("L0", [leaf]);
    for level in 1..25 {
        let fields = [("left", schema), ("right", json!(format!("L{}", level - 1)))];
        let fields = fields.map(|(name, of)| json!({ "name": name, "type": of, "default": {} }));
        schema = record(&format!("L{level}"), fields);
    }
    avro(&schema)
}

fn has_ended(pid: u32) -> bool {
    state(pid).is_none_or(|state| state == 'Z')
}

fn workers(broker: &Broker) -> Vec<u32> {
    children(broker.pid()).into_iter().filter(|pid| !has_ended(*pid)).collect()
}

#[track_caller]
fn the_worker(broker: &Broker) -> u32 {
    let [worker] = workers(broker)[..] else { panic!("expected exactly one worker") };
    worker
}

/// Every hostile input here would take more than 512 MiB if the broker processed it.
#[track_caller]
fn assert_unharmed(broker: &Broker) {
    let peak_kib: u64 = if cfg!(target_os = "linux") {
        let status = fs::read_to_string(format!("/proc/{}/status", broker.pid())).expect("it runs");
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).expect("a peak");
        peak.split_whitespace().next().unwrap().parse().unwrap()
    } else {
        broker.resident_kib()
    };
    assert!(peak_kib < 300 << 10, "the broker grew to {peak_kib} KiB");
    register_new(broker, &format!("Unharmed{}", broker.pid()));
}

#[test]
fn a_schema_that_exceeds_a_limit_is_refused_on_every_route() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    register_new(&broker, "s");
    for route in ["/subjects/s/versions", "/subjects/s", "/compatibility/subjects/s/versions/1"] {
        assert_exceeds(ask(&broker, &format!("POST {route}"), &deep_protobuf()), "memory limit");
    }
    // Each message's full name repeats the package. On a slow machine time runs out first.
    let messages: String = (0..10_000).map(|n| format!("message M{n} {{}}")).collect();
    let wide = protobuf(&format!("package {}; {messages}", "p".repeat(500_000)));
    assert_exceeds(register(&broker, "s", &wide), " limit");
    let produce = json!({ "value_schema": doubling_avro()["schema"], "records": [{ "value": 1 }] });
    assert_exceeds(ask(&broker, "POST /topics/t", &produce), " limit");
    assert_unharmed(&broker);
}

#[test]
fn a_worker_does_not_grow_far_beyond_its_memory_limit() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    let produce = json!({ "value_schema": doubling_avro()["schema"], "records": [{ "value": 1 }] });
    thread::scope(|scope| {
        let request = scope.spawn(|| ask(&broker, "POST /topics/t", &produce));
        until("the response", || {
            let kib = workers(&broker).into_iter().filter_map(resident_kib).max();
            assert!(kib < Some(1 << 20), "a worker grew to {kib:?} KiB");
            request.is_finished()
        });
        // On a slow machine time runs out first.
        assert_exceeds(request.join().unwrap(), " limit");
    });
}

#[test]
fn a_hostile_schema_in_the_topic_fails_only_the_requests_that_use_it() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &HTTP) };
    shell.ok("topic create _schemas --partitions 1 --config cleanup.policy=compact");
    let key = json!({ "keytype": "SCHEMA", "subject": "s", "version": 1, "magic": 1 });
    let mut value = deep_protobuf();
    (value["subject"], value["version"], value["id"]) = (json!("s"), json!(1), json!(1));
    shell.fed("produce _schemas --key-separator |", &format!("{key}|{value}\n"));
    shell.broker.stop();

    let broker = Broker::start(dir.path(), &HTTP);
    assert_eq!(get(&broker, "/schemas/ids/1").1["schema"], value["schema"]);
    assert_eq!(workers(&broker), [0; 0], "loading parses nothing");
    assert_exceeds(get(&broker, "/schemas/ids/1?format=serialized"), "memory limit");
    let mut importer = protobuf("import 'deep.proto';");
    importer["references"] = json!([{ "name": "deep.proto", "subject": "s", "version": 1 }]);
    assert_exceeds(register(&broker, "importer", &importer), "memory limit");
    let harmless = protobuf("message M {}");
    assert_exceeds(register(&broker, "s", &harmless), "comparing with version 1");
    assert_eq!(ask(&broker, "DELETE /subjects/s/versions/1", &Value::Null).0, 200);
    assert_eq!(register(&broker, "s", &harmless).0, 200);
    assert!(get(&broker, "/schemas/ids/2?format=serialized").1["schema"] != harmless["schema"]);
    assert_unharmed(&broker);
}

#[test]
fn refusals_and_metadata_are_bounded() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    let nested = |fields: usize| {
        let fields = (0..fields).map(|n| json!({ "name": format!("f{n}"), "type": "int" }));
        avro(&record("R", [json!({ "name": "a".repeat(20_000), "type": record("I", fields) })]))
    };
    assert_eq!(register(&broker, "s", &nested(0)).0, 200);
    let verbose = "POST /compatibility/subjects/s/versions?verbose=true";
    let (_, said) = ask(&broker, verbose, &nested(200));
    let reasons = said["messages"].as_array().expect("reasons");
    assert_eq!((reasons.len(), &reasons[50]), (51, &json!("further reasons are omitted")));
    assert!(reasons[0].as_str().unwrap().ends_with("/f0: the field is new and has no default"));
    assert!(said.to_string().len() < 64 << 10);
    for (body, expected) in [(nested(200), 409), (avro(&json!("?".repeat(500_000))), 422)] {
        let (status, said) = register(&broker, "s", &body);
        assert_eq!(status, expected);
        assert!(said["message"].as_str().unwrap().len() <= 8 << 10);
    }

    let with = |tags: usize| {
        let text = "\\\",[{".repeat(30_000);
        json!({ "schema": "\"int\"", "metadata": { "text": text, "tags": vec![0; tags] } })
    };
    let (status, said) = register(&broker, "m", &with(20_000));
    assert!(status == 422 && said.to_string().contains("20000 JSON values"), "{said}");
    assert_eq!(register(&broker, "m", &with(19_000)).0, 200, "strings count as one value");
    assert!(get(&broker, "/subjects/m/versions/1").1["metadata"] == with(19_000)["metadata"]);
}

/// A consumer of partition 0 of a topic, from its beginning.
fn consumer(broker: &Broker, topic: &str) -> String {
    let settings = json!({ "name": "c", "format": "avro", "auto.commit.enable": "false" });
    assert_eq!(ask(broker, "POST /consumers/g", &settings).0, 200);
    let partitions = json!({ "partitions": [{ "topic": topic, "partition": 0 }] }).to_string();
    let headers = "Authorization: Bearer secret\r\n";
    for step in ["assignments", "positions/beginning"] {
        let line = format!("POST /consumers/g/instances/c/{step}");
        let (status, said) = http::ask(broker.http.unwrap(), &line, headers, &partitions);
        assert_eq!(status, 204, "{said}");
    }
    "/consumers/g/instances/c/records".to_owned()
}

#[test]
fn records_that_a_schema_inflates_are_bounded() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &HTTP) };
    let broker = &shell.broker;
    // One byte of data becomes 500 kB of JSON.
    let symbol = "S".repeat(500_000);
    let items = json!({ "type": "enum", "name": "E", "symbols": [symbol] });
    let schema = avro(&json!({ "type": "array", "items": items }));
    assert_eq!(register(broker, "s", &schema).1["id"], 1);
    let line = |blocks: usize, items: usize| {
        let block = format!("{}{}", char::from(2 * items as u8), "\0".repeat(items));
        format!("\0\0\0\0\u{1}{}\0\n", block.repeat(blocks))
    };
    shell.ok("topic create t --partitions 1");
    shell.fed("produce t", &[line(100, 60), line(1, 20).repeat(3)].concat());
    let records = consumer(broker, "t");
    let (status, said) = get(broker, &records);
    let names = |part: &str| said.to_string().contains(part);
    assert!(status == 422 && names("offset 0 in partition 0 of t") && names("exceeds"), "{said}");
    let next = json!({ "offsets": [{ "topic": "t", "partition": 0, "offset": 1 }] }).to_string();
    let seek = "POST /consumers/g/instances/c/positions";
    assert_eq!(http::ask(broker.http.unwrap(), seek, "", &next).0, 204);
    let offsets = || {
        let (status, found) = get(broker, &records);
        assert_eq!(status, 200, "{found}");
        assert!(found[0]["value"][19] == symbol);
        Vec::from_iter(found.as_array().unwrap().iter().map(|one| one["offset"].clone()))
    };
    assert_eq!(offsets(), [1, 2], "a response ends once it has 16 MiB");
    assert_eq!(offsets(), [3]);
    assert_unharmed(broker);
}

#[test]
fn a_record_is_not_skipped_for_a_failure_of_the_broker() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &HTTP) };
    // The registry cannot use this topic, which is a 5xx like the loss of a worker.
    shell.ok("topic create _schemas --partitions 2");
    shell.ok("topic create t --partitions 1");
    shell.fed("produce t", &"\0\0\0\0\u{1}\u{2}\n".repeat(2));
    let records = consumer(&shell.broker, "t");
    for _ in 0..2 {
        let (status, said) = get(&shell.broker, &records);
        assert!(status == 500 && said.to_string().contains("offset 0 "), "{said}");
    }
}

#[test]
fn a_caller_who_may_not_write_is_refused_before_any_parsing() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    register_new(&broker, "known");
    broker.stop();
    let broker = Broker::start(dir.path(), &["--http", "127.0.0.1:0", "--set", AUTHORIZER]);
    for body in [deep_protobuf(), json!({ "schema": "{" }), json!([])] {
        assert_eq!(register(&broker, "s", &body).1["error_code"], 40301);
    }
    for line in ["PUT /config", "PUT /mode", "DELETE /subjects/none"] {
        assert_eq!(ask(&broker, line, &json!([])).1["error_code"], 40301, "{line}");
    }
    assert_eq!(workers(&broker), [0; 0]);
    // Serializers register what exists. That is a lookup, which this caller may make.
    assert_eq!(register(&broker, "known", &avro(&record("known", []))).1["id"], 1);
    assert_eq!(register(&broker, "known", &avro(&json!("int"))).1["error_code"], 40301);
}

#[test]
fn a_worker_is_reused_and_replaced_when_it_dies_or_hangs() {
    let dir = scratch();
    let mut command = Command::new(PROGRAM);
    command.env("SORDINI_HTTP_TOKEN", "secret");
    let broker = Broker::start_by(command, &reserve().to_string(), dir.path(), &HTTP);
    register_new(&broker, "A");
    let first = the_worker(&broker);
    register_new(&broker, "B");
    assert_eq!(the_worker(&broker), first);
    if cfg!(target_os = "linux") {
        let environment = fs::read_to_string(format!("/proc/{first}/environ")).unwrap();
        assert!(!environment.contains("secret"), "{environment}");
        for descriptor in fs::read_dir(format!("/proc/{first}/fd")).unwrap() {
            let target = fs::read_link(descriptor.unwrap().path()).unwrap();
            assert!(!target.starts_with(dir.path()), "it inherited {target:?}");
        }
    }

    signal(first, "-KILL");
    until("the worker to end", || has_ended(first));
    register_new(&broker, "C");
    let second = the_worker(&broker);
    signal(second, "-STOP");
    assert_exceeds(register(&broker, "D", &avro(&record("D", []))), "time limit");
    for pid in [first, second] {
        assert_eq!(state(pid), None, "it was not reaped");
    }
    register_new(&broker, "D");

    thread::scope(|scope| {
        for name in ["E", "F", "G", "H", "I", "J"] {
            scope.spawn(|| register_new(&broker, name));
        }
    });
    let all = workers(&broker);
    assert!((1..=2).contains(&all.len()), "{all:?}");
    broker.stop();
    until("idle workers to end with the broker", || all.iter().all(|pid| has_ended(*pid)));
}

#[test]
fn conversions_have_their_own_workers_and_a_slow_one_moves_to_the_others() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    register_new(&broker, "A");
    register_new(&broker, "B");
    let parser = the_worker(&broker);
    let produce = |id: i32| {
        let body = json!({ "value_schema_id": id, "records": [{ "value": {} }] });
        let (status, said) = ask(&broker, "POST /topics/t", &body);
        assert_eq!(status, 200, "{said}");
    };
    let converters = || Vec::from_iter(workers(&broker).into_iter().filter(|pid| *pid != parser));
    // A conversion that needed this worker would exceed its time limit.
    signal(parser, "-STOP");
    produce(1);
    signal(parser, "-CONT");
    signal(converters()[0], "-STOP");
    produce(2);
    until("the stopped one to end, and the parser to take over", || converters().is_empty());
    signal(parser, "-STOP");
    produce(1);
}

#[test]
fn a_busy_worker_ends_when_its_broker_is_killed() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    // Comparing these takes time quadratic in the symbols, and little memory.
    let symbols = |first: char| {
        let symbols: Vec<String> = (0..60_000).map(|n| format!("{first}{n}")).collect();
        avro(&json!({ "type": "enum", "name": "E", "symbols": symbols }))
    };
    assert_eq!(register(&broker, "s", &symbols('A')).0, 200);
    // The lookup leaves the comparison as the only job that is not cached.
    assert_eq!(ask(&broker, "POST /subjects/s", &symbols('B')).0, 404);
    let worker = the_worker(&broker);
    let is_busy = || {
        if !cfg!(target_os = "linux") {
            // On Linux, this is only the state of the main thread.
            return state(worker) == Some('R');
        }
        let mut threads = fs::read_dir(format!("/proc/{worker}/task")).unwrap();
        threads.any(|thread| {
            fs::read_to_string(thread.unwrap().path().join("stat")).unwrap().contains(") R ")
        })
    };
    until("the worker to rest", || !is_busy());
    let body = symbols('B').to_string();
    let head = "POST /subjects/s/versions HTTP/1.1\r\nHost: localhost\r\nContent-Length";
    let mut stream = TcpStream::connect(broker.http.unwrap()).expect("it listens");
    stream.write_all(format!("{head}: {}\r\n\r\n{body}", body.len()).as_bytes()).expect("sent");
    until("the comparison", is_busy);
    broker.kill();
    until("the worker to end", || has_ended(worker));
}

#[test]
fn workers_are_never_of_a_build_that_replaced_the_binary() {
    let (dir, beside) = (scratch(), tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap());
    let program = beside.path().join("sordini");
    fs::hard_link(PROGRAM, &program).expect("the same file system");
    let broker =
        Broker::start_by(Command::new(&program), &reserve().to_string(), dir.path(), &HTTP);
    fs::remove_file(&program).unwrap();
    fs::write(&program, "another version").unwrap();
    if USES_LINUX {
        return register_new(&broker, "A");
    }
    let (status, said) = register(&broker, "A", &avro(&record("A", [])));
    assert!(status == 500 && said.to_string().contains("removed; restart it"), "{said}");
}

#[test]
fn schemas_are_limited_and_usable_in_a_secured_cluster_with_a_node_down() {
    let dir = scratch();
    let config = path(dir.path(), "client.properties");
    let login = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
                 sasl.jaas.config=Plain required username=\"admin\" password=\"pw\";\n";
    fs::write(&config, login).unwrap();
    let layout = Layout::new(3);
    let settings = [
        "listeners=SASL_PLAINTEXT://:0",
        "sasl.enabled.mechanisms=PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config=Plain required user_admin=\"pw\";",
        AUTHORIZER,
        "super.users=User:admin",
    ];
    let [down, writer, reader] = together([1, 2, 3], |id| {
        let mut args = [&HTTP[..], &["--topic", "t:1:3"]].concat();
        args.extend(settings.iter().flat_map(|setting| ["--set", setting]));
        let mut command = Command::new(PROGRAM);
        command.env("SORDINI_COMMAND_CONFIG", &config).env("SORDINI_HTTP_TOKEN", "secret");
        layout.start_by(command, id, &dir.path().join(id.to_string()), &args)
    });
    register_new(&down, "first");
    down.kill();
    for node in [&writer, &reader] {
        assert_exceeds(register(node, "s", &deep_protobuf()), "memory limit");
        assert_unharmed(node);
    }
    let produce = json!({ "value_schema": "\"double\"", "records": [{ "value": 0.25 }] });
    until("a leader", || {
        ask(&writer, "POST /topics/t", &produce).1["offsets"][0]["offset"].is_i64()
    });
    let records = consumer(&reader, "t");
    until("the record", || get(&reader, &records).1[0]["value"] == 0.25);
}

#[test]
fn a_schema_of_the_largest_size_is_stored_once_the_topic_takes_it() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    let schema =
        |doc: usize| json!({"type": "fixed", "name": "F", "size": 1, "doc": "x".repeat(doc)});
    let room = (1 << 20) - schema(0).to_string().len();
    let (status, said) = register(&broker, "large", &avro(&schema(room)));
    assert_eq!((status, &said["error_code"]), (422, &json!(42209)), "{said}");
    assert!(said.to_string().contains("raise max.message.bytes of _schemas"), "{said}");
    let alter = ["topic", "alter", "_schemas", "--set", "max.message.bytes=4194304"];
    client(&[&alter[..], &["--broker", &broker.addr.to_string()]].concat(), "");
    assert_eq!(register(&broker, "large", &avro(&schema(room))).0, 200);
    assert_eq!(register(&broker, "larger", &avro(&schema(room + 1))).1["error_code"], 42201);
}

#[test]
fn imported_ids_and_versions_do_not_wrap_around() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    let set_mode = |mode| ask(&broker, "PUT /mode?force=true", &json!({ "mode": mode })).0;
    assert_eq!(set_mode("IMPORT"), 200);
    let last = json!({ "schema": r#""int""#, "id": i32::MAX, "version": i32::MAX });
    assert_eq!(register(&broker, "s", &last).0, 200);
    let earlier = json!({ "schema": r#""string""#, "id": 1, "version": 1 });
    assert_eq!(register(&broker, "s", &earlier).0, 200);
    assert_eq!(set_mode("READWRITE"), 200);
    for (subject, what) in [("s", "version"), ("other", "schema id")] {
        let (status, said) = register(&broker, subject, &avro(&json!("long")));
        assert_eq!(status, 422, "{said}");
        assert_eq!(said["message"], format!("no {what} is left after {}", i32::MAX));
    }
}
