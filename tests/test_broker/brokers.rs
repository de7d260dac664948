//! Brokers created over HTTP: listeners, security, reset, the console, and deletion.

use super::cluster::{count, produce};
use crate::certificates::{AUTHORIZER, make_certificates, path};
use crate::http;
use crate::process::{line_with, until};
use crate::tester::Tester;
use serde_json::{Value, json};
use sordini_client::{ClientConfig, Cluster, Result, Security};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Creates a broker, and returns its path and its description.
fn create(tester: &Tester, spec: &Value) -> (String, Value) {
    let created = tester.ask("POST", "/v1/brokers", spec);
    let url = created["url"].as_str().unwrap();
    (url[url.find("/v1").unwrap()..].to_owned(), created)
}

fn connect(servers: &Value, security: Security) -> Result<Cluster> {
    let config = ClientConfig { security, timeout: Duration::ZERO, ..Default::default() };
    Cluster::connect(&servers.as_str().unwrap().parse()?, config)
}

fn address(text: &Value) -> SocketAddr {
    text.as_str().unwrap().trim_start_matches("http://").parse().unwrap()
}

#[test]
fn three_secured_nodes_with_one_down_take_actions_show_their_console_and_reset() {
    let dir = tempfile::tempdir().unwrap();
    make_certificates(dir.path());
    let (authorizer, class) = AUTHORIZER.split_once('=').unwrap();
    let password = r#"a "${b:c}" \ d"#;
    let tester = Tester::start(&[]);
    let spec = json!({
        "nodes": 3, "topics": ["orders:3:3"], "console": true,
        "users": { "admin": password, "viewer": "x", "nobody": "x" },
        "config": {
            "listeners": "SASL_SSL://127.0.0.1:0", "security.inter.broker.protocol": "SSL",
            "ssl.keystore.location": path(dir.path(), "broker.pem"),
            "ssl.truststore.location": path(dir.path(), "authority.pem"),
            "sasl.enabled.mechanisms": "PLAIN", authorizer: class, "super.users": "User:admin;User:viewer",
        },
    });
    let (broker, created) = create(&tester, &spec);
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let log_in = |user: &str, password: &str| {
        let properties = [
            ("security.protocol", "SASL_SSL"),
            ("ssl.truststore.location", &path(dir.path(), "authority.pem")),
            ("ssl.truststore.type", "PEM"),
            ("sasl.mechanism", "PLAIN"),
            ("sasl.jaas.config", &format!("{module} username={user:?} password={password:?};")),
        ];
        let properties = BTreeMap::from(properties.map(|(k, v)| (k.to_owned(), v.to_owned())));
        connect(&created["bootstrap"], Security::from_properties(&properties).unwrap())
    };
    assert!(connect(&created["bootstrap"], Security::default()).is_err());
    assert!(log_in("admin", "wrong").is_err());
    assert!(log_in("nobody", "x").unwrap().topics().unwrap().is_empty());
    produce(&mut log_in("admin", password).unwrap(), "orders");

    let faults = format!("{broker}/faults");
    tester.ask("POST", &faults, &json!({ "do": "disconnect", "times": 0 }));
    let act = |action: Value| tester.ask("POST", &format!("{broker}/actions"), &action);
    act(json!({ "do": "stop", "node": 1 }));
    for partition in 0..2 {
        let hung = act(json!({ "do": "hang", "topic": "orders", "partition": partition }));
        act(json!({ "do": "fence", "transactional_id": hung["transactional_id"] }));
    }
    act(json!({ "do": "move_leader", "topic": "orders" }));
    assert_eq!(tester.ask("GET", &faults, &Value::Null)["faults"][0]["hits"], 0);
    assert_eq!(tester.ask("GET", &broker, &Value::Null)["nodes"][0]["running"], false);

    // "viewer:x"
    let login = "Authorization: Basic dmlld2VyOng=\r\n";
    let show = |page: &str| {
        let (status, body) =
            http::ask(address(&created["console"]), &format!("GET {page}"), login, "");
        assert_eq!(status, 200, "{page}: {body}");
        body
    };
    show("/ready");
    show("/subjects");
    assert!(show("/console/topics").contains("orders"));

    tester.ask("POST", &format!("{broker}/reset"), &Value::Null);
    assert_eq!(tester.ask("GET", &broker, &Value::Null), created);
    assert_eq!(count(&mut log_in("admin", password).unwrap(), "orders"), 0);
}

#[test]
fn each_node_advertises_its_own_addresses() {
    let tester = Tester::start(&["--set", "advertised.listeners=PLAINTEXT://kafka.test:1234"]);
    let advertised = |servers: &Value| {
        let mut cluster = connect(servers, Security::default()).unwrap();
        cluster.nodes().unwrap().values().map(ToString::to_string).collect::<Vec<_>>()
    };
    assert_eq!(advertised(&json!(tester.main)), ["kafka.test:1234"]);
    let config = json!({
        "listeners": "INSIDE://127.0.0.1:0,OUTSIDE://127.0.0.1:0",
        "advertised.listeners": "INSIDE://localhost:0,OUTSIDE://kafka.test:19092",
        "listener.security.protocol.map": "INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT",
        "num.partitions": 4, "auto.create.topics.enable": false,
    });
    let (_, created) = create(&tester, &json!({ "nodes": 2, "topics": ["t"], "config": config }));
    let nodes = created["nodes"].as_array().unwrap();
    let inside = nodes.iter().map(|node| address(&node["listeners"]["INSIDE"]).port());
    let inside: Vec<_> = inside.map(|port| format!("localhost:{port}")).collect();
    assert_eq!(advertised(&created["bootstrap"]), inside);
    let outside = advertised(&nodes[1]["listeners"]["OUTSIDE"]);
    assert_eq!(outside, ["kafka.test:19092", "kafka.test:19093"]);
    let topics = connect(&created["bootstrap"], Security::default()).unwrap().topics().unwrap();
    assert_eq!((topics[0].partitions.len(), topics[0].partitions[0].replicas.len()), (4, 2));
}

#[test]
fn what_cannot_be_obeyed_is_refused_with_the_remedy() {
    let tester = Tester::start(&[]);
    let listeners = |value: &str| json!({ "listeners": value });
    let taken = format!("PLAINTEXT://{}", tester.main);
    let close = listeners("PLAINTEXT://127.0.0.1:21001,SASL_PLAINTEXT://127.0.0.1:21002");
    let plain = listeners("PLAINTEXT://127.0.0.1:0");
    for (spec, remedy) in [
        (json!({ "nodes": 0 }), "nodes must be 1 to 9"),
        (json!({ "nodes": 10 }), "nodes must be 1 to 9"),
        (json!({ "nodes": 3, "config": close }), "at least 3 apart"),
        (json!({ "nodes": 3, "config": { "node.id": 7 } }), "leave out node.id"),
        (json!({ "nodes": 2, "topics": ["t:1:3"] }), "INVALID_REPLICATION_FACTOR"),
        (json!({ "config": listeners(&taken) }), "choose another port"),
        (json!({ "config": listeners("SSL://127.0.0.1:0") }), "needs a certificate"),
        (json!({ "config": { "num.partitions": [3] } }), "a string, a number or a boolean"),
        (json!({ "users": { "a": "b" }, "config": plain }), "users need a listener with SASL"),
        (json!({ "users": { "a b": "c" } }), "invalid user name"),
    ] {
        let (status, body) = tester.http("POST", "/v1/brokers", "", &spec.to_string());
        assert!(status == 400 && body.contains(remedy), "{spec}: {status} {body}");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn a_deleted_or_expired_broker_leaves_no_thread_and_no_descriptor() {
    let tester = Tester::start(&[]);
    let entries = |dir| std::fs::read_dir(format!("/proc/{}/{dir}", tester.pid())).unwrap();
    let held = || {
        // The API's pool of blocking threads shrinks by itself.
        let name = |task: std::fs::DirEntry| std::fs::read_to_string(task.path().join("comm")).ok();
        let names = entries("task").filter_map(|task| name(task.ok()?));
        (names.filter(|name| !name.starts_with("tokio")).count(), entries("fd").count())
    };
    let before = held();
    let (deleted, _) = create(&tester, &json!({ "nodes": 3, "ttl": "1h", "console": true }));
    tester.ask("POST", &format!("{deleted}/actions"), &json!({ "do": "stop", "for": "1h" }));
    tester.ask("DELETE", &deleted, &Value::Null);
    let (expiring, _) = create(&tester, &json!({ "ttl": "500ms" }));
    // A reset keeps the TTL. On a loaded machine it may come too late.
    tester.http("POST", &format!("{expiring}/reset"), "", "");
    until("the brokers to be freed", || {
        let (threads, descriptors) = held();
        threads <= before.0 && descriptors <= before.1
    });
    assert_eq!(tester.http("GET", &expiring, "", "").0, 404);
}

#[test]
fn spared_clients_meet_no_fault_also_after_a_reset() {
    let tester = Tester::start(&[]);
    for (pattern, is_spared) in [("sordini*", true), ("other", false)] {
        let (broker, created) = create(&tester, &json!({ "spare": [pattern] }));
        for _ in 0..2 {
            let fault = json!({ "do": "disconnect", "times": 0 });
            tester.ask("POST", &format!("{broker}/faults"), &fault);
            assert_eq!(connect(&created["bootstrap"], Security::default()).is_ok(), is_spared);
            tester.ask("POST", &format!("{broker}/reset"), &Value::Null);
        }
    }
}

#[test]
fn peers_do_not_log_a_stopped_node_as_a_mistake_in_the_configuration() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_sordini"));
    command.args(["test", "--attached"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut server = command.stderr(Stdio::piped()).spawn().unwrap();
    let ready: Value = serde_json::from_str(&line_with(&mut server, "api").unwrap()).unwrap();
    let ask = |request, body| http::ask(address(&ready["api"]), request, "", body).1;
    ask("POST /v1/brokers", r#"{"nodes": 3}"#);
    // Longer than the ten failed dials after which the network warns.
    let stopped =
        ask("POST /v1/brokers/1/actions", r#"{"do": "stop", "node": 1, "for": "2500ms"}"#);
    assert_eq!(stopped.trim(), r#"{"stopped":[1]}"#);
    until("the node to start", || !ask("GET /v1/brokers/1", "").contains(r#""running":false"#));
    // This closes its stdin, which ends it.
    let log = String::from_utf8(server.wait_with_output().unwrap().stderr).unwrap();
    assert!(!log.contains("--peers"), "{log}");
}
