//! HTTPS, users, tokens and limits of the HTTP port.

use crate::broker::Broker;
use crate::certificates::{AUTHORIZER, make_certificates, path};
use crate::cluster::PROGRAM;
use crate::http;
use crate::metrics::{HTTP, shown};
use crate::ports::reserve;
use crate::process::{DEADLINE, serve, spawn, until};
use crate::secured_cluster::SecuredCluster;
use crate::shell::{Shell, scratch, text};
use crate::tester::Tester;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use sordini_client::transport::Transport;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

const JSON: &str = "Content-Type: application/vnd.kafka.json.v2+json\r\n";
const INT: &str = r#"{"schema": "\"int\""}"#;

fn basic(user: &str, password: &str) -> String {
    format!("Authorization: Basic {}\r\n", STANDARD.encode(format!("{user}:{password}")))
}

fn bearer(token: &str) -> String {
    format!("Authorization: Bearer {token}\r\n")
}

/// Status and body of a response over TLS; `None` unless the CA in `dir` signed the certificate.
fn ask_tls(
    (dir, addr): (&Path, SocketAddr),
    line: &str,
    headers: &str,
    body: &str,
) -> Option<(u16, String)> {
    let authority = path(dir, "authority.pem");
    let keys = |key: &str| (key == "ssl.truststore.location").then_some(authority.as_str());
    let tls = Arc::new(sordini_client::tls::client(&keys).expect("a truststore"));
    let socket = TcpStream::connect(addr).expect("it listens");
    socket.set_read_timeout(Some(DEADLINE)).expect("a time");
    let mut stream = Transport::encrypted(socket, tls, "localhost").expect("a name");
    let head = format!("{line} HTTP/1.1\r\nHost: {addr}\r\nConnection: close\r\n{headers}");
    write!(stream, "{head}Content-Length: {}\r\n\r\n{body}", body.len()).ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).ok()?;
    let status = response.split(' ').nth(1)?.parse().ok()?;
    Some((status, response.split_once("\r\n\r\n")?.1.to_owned()))
}

#[test]
fn acls_apply_over_https_on_a_cluster_with_one_node_down() {
    let ports = [(); 3].map(|()| reserve());
    let mut cluster = SecuredCluster::found(|_, id| {
        let port = ports[id - 1].to_string();
        let flags = ["--http", &port, "--http-tls", "--http-rest", "--http-messages"];
        flags.into_iter().chain(["--http-metrics-token", "m"]).map(String::from).collect()
    });
    for topic in ["orders", "salaries"] {
        cluster.ok(1, &format!("topic create {topic} --partitions 3 --replicas 3"), "");
    }
    cluster.ok(1, "user add alice", "wonder:land\n");
    cluster.ok(1, "acl add alice read,write --topic orders", "");
    cluster.stop(3);
    let (alice, port) = (basic("alice", "wonder:land"), (cluster.dir(), ports[1]));
    let ask = |line: &str, login: &str, body: &str| {
        ask_tls(port, line, &format!("{login}{JSON}"), body).expect("a response")
    };
    until("alice's ACL", || ask("GET /topics", &alice, "") == (200, r#"["orders"]"#.into()));

    // The leaders are on both nodes, and neither has a login of its own.
    for partition in 0..3 {
        let records = json!({"records": [{"value": "pizza", "partition": partition}]}).to_string();
        until("a write", || {
            ask("POST /topics/orders", &alice, &records).1.contains("\"offset\":0")
        });
        let line = format!("GET /messages?topic=orders&partition={partition}&from=0");
        until("a read", || ask(&line, &alice, "").1.contains("pizza"));
        assert_eq!(ask("POST /topics/salaries", &alice, &records).0, 403);
    }
    let (status, body) = ask("GET /messages?topic=salaries&partition=0&from=0", &alice, "");
    assert!(status == 403 && body.contains("AUTHORIZATION"), "{body}");

    let (admin, scraper) = (basic("admin", "CHANGE-ME"), bearer("m"));
    let logins = [&admin, &alice, &scraper, &basic("alice", "wrong"), &bearer("x"), &String::new()];
    let statuses = |line| logins.map(|login| ask(line, login, "").0);
    assert_eq!(statuses("GET /metrics"), [200, 403, 200, 401, 401, 401]);
    assert_eq!(statuses("GET /state"), [200, 403, 403, 401, 401, 200]);
    assert_eq!(statuses("GET /topics"), [200, 200, 403, 401, 401, 401]);
    assert_eq!(statuses("GET /login"), [303, 303, 403, 401, 401, 401]);
    assert_eq!(statuses("GET /health"), [200; 6]);
    assert!(ask("GET /v3/clusters", &admin, "").1.contains(&format!("https://{}/", ports[1])));
    let (status, hint) = http::ask(ports[1], "GET /health", "", "");
    assert!(status == 400 && hint.contains("https://"), "{hint}");

    cluster.ok(1, "user delete alice", "");
    until("the login's end", || ask("GET /topics", &alice, "").0 == 401);
}

#[test]
fn records_use_only_schemas_that_their_user_may_read() {
    let dir = scratch();
    let users = "listener.name.sasl_plaintext.plain.sasl.jaas.config=x required user_alice=\"a\";";
    let sasl =
        ["listeners=SASL_PLAINTEXT://:0", "sasl.enabled.mechanisms=PLAIN", users, AUTHORIZER];
    let flags = ["--http-rest", "--http-token", "t"];
    let args: Vec<&str> = sasl.into_iter().flat_map(|one| ["--set", one]).collect();
    let broker = Broker::start(dir.path(), &[&args[..], &HTTP, &flags].concat());
    let operator = |line: &str, body: &str| http::ask(shown(&broker), line, &bearer("t"), body);
    let clusters: Value = serde_json::from_str(&operator("GET /v3/clusters", "").1).expect("JSON");
    let acls =
        format!("POST /v3/clusters/{}/acls", clusters["data"][0]["cluster_id"].as_str().unwrap());
    let acl = json!({"resource_type": "TOPIC", "resource_name": "own", "pattern_type": "LITERAL",
        "principal": "User:alice", "host": "*", "operation": "ALL", "permission": "ALLOW"});
    assert_eq!(operator(&acls, &acl.to_string()).0, 201);
    let login = basic("alice", "a") + "Content-Type: application/vnd.kafka.avro.v2+json\r\n";
    let records = r#"{"value_schema_id": 1, "records": [{"value": 7}]}"#;
    for (subject, status) in [("secret-value", 403), ("own-value", 200)] {
        assert_eq!(operator(&format!("POST /subjects/{subject}/versions"), INT).0, 200);
        assert_eq!(http::ask_as(shown(&broker), "POST /topics/own", &login, records).0, status);
    }
}

#[test]
fn the_certificate_is_reloaded() {
    let (dir, renewed, port) = (scratch(), scratch(), reserve());
    [&dir, &renewed].into_iter().for_each(|dir| make_certificates(dir.path()));
    let keystore = path(dir.path(), "broker.pem");
    let setting = format!("listener.name.http.ssl.keystore.location={keystore}");
    let args = ["--http", &port.to_string(), "--http-tls", "--set", &setting];
    let _broker = Broker::start(&dir.path().join("data"), &args);
    let trusts = |dir: &Path| ask_tls((dir, port), "GET /health", "", "").is_some();
    assert!(trusts(dir.path()) && !trusts(renewed.path()));
    std::fs::rename(renewed.path().join("broker.pem"), keystore).expect("replaced");
    until("the new certificate", || trusts(renewed.path()));
}

#[test]
fn options_that_would_expose_the_port_are_refused() {
    let dir = scratch();
    for (args, remedy) in [
        (&["--http", "127.0.0.1:0", "--http-tls"][..], "ssl.keystore.location"),
        (&["--http", "127.0.0.1:0", "--http-token", "t", "--http-metrics-token", "t"], "differ"),
        (&["--http", "127.0.0.1:0", "--http-writes", "--set", AUTHORIZER], "--http-token"),
        (&["--http", "0.0.0.0:0"], "--http-token"),
    ] {
        let mut command = Command::new(PROGRAM);
        command.args(["serve", "--listen", "127.0.0.1:0", "--data"]).arg(dir.path()).args(args);
        let out = command.output().expect("it runs");
        let said = text(&out.stderr);
        assert!(!out.status.success() && said.contains(remedy), "{args:?}: {said}");
    }
}

#[test]
fn each_token_grants_what_it_is_for() {
    let dir = scratch();
    let tokens = ["--http-rest", "--http-token", "all", "--http-metrics-token", "m"];
    let broker = Broker::start(dir.path(), &[&HTTP[..], &tokens].concat());
    let logins = [bearer("all"), basic("me", "all"), bearer("m"), basic("me", "m"), String::new()];
    let statuses =
        |line, body| logins.clone().map(|one| http::ask(shown(&broker), line, &one, body).0);
    assert_eq!(statuses("GET /metrics", ""), [200, 200, 200, 200, 401]);
    assert_eq!(statuses("GET /topics", ""), [200, 200, 403, 403, 401]);
    assert_eq!(statuses("POST /subjects/s/versions", INT), [200, 200, 403, 403, 401]);
    let large = " ".repeat(5 << 20);
    let (status, body) = http::ask(shown(&broker), "POST /subjects/s", &logins[0], &large);
    let body: Value = serde_json::from_str(&body).expect("JSON");
    assert_eq!((status, &body["error_code"]), (413, &json!(413)));
}

#[test]
fn probes_are_answered_beside_idle_connections_and_slow_bodies() {
    let dir = scratch();
    // This limit allows 64 connections.
    let broker = Broker::start_with_descriptors(1024, dir.path(), &HTTP);
    let connect = |start: &str| {
        let mut stream = TcpStream::connect(shown(&broker)).expect("it listens");
        stream.write_all(start.as_bytes()).expect("sent");
        stream
    };
    let slow = "POST /subjects/s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n{";
    let starts = [slow, "", "GET /health HTTP/1.1\r\nHo"];
    let held: Vec<TcpStream> =
        starts.iter().flat_map(|start| [start; 70].map(|s| connect(s))).collect();
    let status = |line| http::ask(shown(&broker), line, "", "").0;
    assert_eq!(["GET /health", "GET /ready", "GET /metrics"].map(status), [200; 3]);
    // The oldest idle connection has made room.
    let mut oldest = &held[70];
    oldest.set_read_timeout(Some(DEADLINE)).expect("a time");
    assert_eq!(oldest.read(&mut [0]).expect("closed"), 0);
    drop(held);
    until("room for requests", || status("GET /subjects") == 200);
}

#[test]
fn a_response_in_progress_is_not_evicted() {
    let dir = scratch();
    let args = [&HTTP[..], &["--http-messages"]].concat();
    let shell = Shell { broker: Broker::start_with_descriptors(1024, dir.path(), &args) };
    // JSON escapes each byte with six, which is more than the sockets' buffers hold.
    shell.fed("produce large", &("\x01".repeat(900_000) + "\n").repeat(3));
    let connect = || TcpStream::connect(shown(&shell.broker)).expect("it listens");
    let mut reader = connect();
    reader.set_read_timeout(Some(DEADLINE)).expect("a time");
    let line = "GET /messages?topic=large&partition=0&from=0";
    write!(reader, "{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        .expect("sent");
    reader.peek(&mut [0]).expect("the response begins");
    let _idle = [(); 70].map(|()| connect());
    assert_eq!(http::ask(shown(&shell.broker), "GET /health", "", "").0, 200);
    let mut response = String::new();
    reader.read_to_string(&mut response).expect("the rest");
    assert_eq!(response.matches("\\u0001").count(), 3 * 900_000);
}

#[test]
fn a_user_can_scrape_while_other_requests_are_refused() {
    let dir = scratch();
    let users = "listener.name.sasl_plaintext.plain.sasl.jaas.config=x required user_alice=\"a\";";
    let sasl = ["listeners=SASL_PLAINTEXT://:0", "sasl.enabled.mechanisms=PLAIN", users];
    let args: Vec<&str> = sasl.into_iter().flat_map(|one| ["--set", one]).collect();
    let args = [&args[..], &HTTP, &["--http-token", "t"]].concat();
    let broker = Broker::start_with_descriptors(1024, dir.path(), &args);
    let slow = format!("POST /subjects/s HTTP/1.1\r\n{}Content-Length: 9\r\n\r\n", bearer("t"));
    let _held = [(); 55].map(|()| {
        let mut stream = TcpStream::connect(shown(&broker)).expect("it listens");
        stream.write_all(slow.as_bytes()).expect("sent");
        stream
    });
    let status = |line| http::ask(shown(&broker), line, &basic("alice", "a"), "").0;
    until("the limit", || status("GET /") == 503);
    assert_eq!(status("GET /metrics"), 200);
}

#[test]
fn a_node_that_starts_without_a_quorum_says_so() {
    let (dir, port) = (scratch(), reserve());
    let peers = [1, 2, 3].map(|id| format!("{id}@{}", reserve())).join(",");
    let users = "listener.name.sasl.plain.sasl.jaas.config=x required user_alice=\"a\";";
    let listeners = format!("listeners=PLAINTEXT://{},SASL://{}", reserve(), reserve());
    let protocols = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL:SASL_PLAINTEXT";
    let settings = [&listeners, protocols, "sasl.enabled.mechanisms=PLAIN", users];
    let mut command = Command::new(PROGRAM);
    command.args(["serve", "--node", "1", "--peers", &peers, "--data"]).arg(dir.path());
    command.args(["--http", &port.to_string(), "--http-rest", "--http-token", "t"]);
    let mut child = spawn(command.args(settings.into_iter().flat_map(|one| ["--set", one])));
    until("the port", || TcpStream::connect(port).is_ok());
    let (operator, alice) = (bearer("t"), basic("alice", "a"));
    let requests = [
        ("GET /console/cluster", &operator),
        ("GET /console/topics", &operator),
        ("GET /subjects", &operator),
        ("GET /topics", &operator),
        ("GET /metrics", &alice),
    ];
    let responses = std::thread::scope(|scope| {
        let all = requests.map(|(line, who)| scope.spawn(move || http::ask(port, line, who, "")));
        all.map(|one| one.join().unwrap_or_default())
    });
    child.kill().and_then(|()| child.wait()).expect("it ends");
    assert_eq!(responses.each_ref().map(|(status, _)| *status), [200, 503, 503, 503, 503]);
    assert!(responses.iter().all(|(_, body)| body.contains("no clients yet")), "{responses:?}");
}

#[test]
fn a_development_cluster_serves_console_and_registry() {
    let port = reserve();
    let mut command = Command::new(PROGRAM);
    command.args(["dev", "--listen", "127.0.0.1:0", "--http", &port.to_string()]);
    let dir = scratch();
    let (mut child, line) = serve(command.arg("--data").arg(dir.path()));
    let registered = http::ask(port, "POST /subjects/s/versions", "", INT).0;
    let statuses =
        ["GET /", "GET /topics", "GET /ready"].map(|line| http::ask(port, line, "", "").0);
    child.kill().and_then(|()| child.wait()).expect("it ends");
    assert!(line.contains(&format!("http://{port}/")), "{line}");
    assert_eq!((registered, statuses), (200, [200; 3]));
}

#[test]
fn the_registry_of_a_test_broker_is_spared_by_faults_and_emptied_by_a_reset() {
    let port = reserve();
    let tester = Tester::start(&["--console", &port.to_string()]);
    let fault =
        tester.order(&json!({"match": {"api": "Produce"}, "do": {"error": "CORRUPT_MESSAGE"}}));
    assert_eq!(http::ask(port, "POST /subjects/s/versions", "", INT).0, 200);
    assert_eq!(tester.ask("GET", &fault, &Value::Null)["hits"], 0);
    assert_eq!(http::ask(port, "GET /state", "", "").0, 200);
    tester.ask("POST", "/v1/brokers/main/reset", &Value::Null);
    assert_eq!(http::ask(port, "GET /subjects", "", ""), (200, "[]".into()));

    let created = tester.ask("POST", "/v1/brokers", &json!({"console": true}));
    let url = created["console"].as_str().and_then(|url| url.strip_prefix("http://"));
    let own = url.expect("a URL").parse().expect("an address");
    assert_eq!(http::ask(own, "GET /ready", "", "").0, 200);
}
