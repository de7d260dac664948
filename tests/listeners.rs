//! Listeners and the peer port: what is bound, which limits apply, and how services reach nodes.

use crate::certificates::{AUTHORIZER, make_certificates};
use crate::cluster::{client, free_ports, wait_until_whole};
use crate::configured::{Node, command, connect};
use crate::http;
use crate::ports::reserve;
use crate::process::{children, signal, skip, until};
use crate::shell::{scratch, sordini, text};
use base64::prelude::{BASE64_STANDARD, Engine};
use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;

fn voters(host: &str, ports: [u16; 3]) -> String {
    let all = [1, 2, 3].map(|node| format!("{node}@{host}:{}", ports[node - 1]));
    format!("controller.quorum.voters={}\n", all.join(","))
}

/// What `config check` says of a file, and whether it accepts it.
fn check(dir: &Path, config: &str, options: &[&str]) -> (bool, String) {
    let file = dir.join("server.properties");
    std::fs::write(&file, config.replace("DIR", dir.to_str().unwrap())).unwrap();
    let words = ["config", "check", file.to_str().unwrap()];
    let out = sordini(words.iter().chain(options).copied(), "");
    (out.status.success(), text(&out.stdout) + &text(&out.stderr))
}

#[test]
fn a_request_for_tls_or_sasl_never_yields_a_plaintext_port_silently() {
    const MAP: &str = "listener.security.protocol.map";
    const STORE: &str = "ssl.keystore.location=DIR/broker.pem\n";
    let dir = scratch();
    make_certificates(dir.path());
    let check = |config: &str, options: &[&str]| check(dir.path(), config, options);
    let cluster = voters("127.0.0.1", [1, 2, 3]) + "controller.listener.names=C\n";
    for (config, words) in [
        ("advertised.listeners=SSL://h:9092".to_owned(), "set listeners=SSL://:9092"),
        (format!("{STORE}listeners=SSL://:1\nadvertised.listeners=SASL_SSL://h:1"), "not SASL_SSL"),
        (format!("advertised.listeners=OUT://h:1\n{MAP}=OUT:SASL_PLAINTEXT"), "uses PLAINTEXT"),
        ("advertised.listeners=TLS://h:1".to_owned(), "its security protocol is unknown"),
        (format!("{cluster}{MAP}=C:TLS"), "expected NAME:PROTOCOL"),
        (format!("{cluster}{MAP}=C=SSL"), "expected NAME:PROTOCOL"),
        (format!("listeners=A://:1\n{MAP}=A:PLAINTEXT,a:SSL"), "both PLAINTEXT and SSL"),
    ] {
        let (is_accepted, said) = check(&config, &[]);
        assert!(!is_accepted && said.contains(words), "{config}: {said}");
    }
    assert!(!check("advertised.listeners=SSL://h:1", &["--advertise", "other:1"]).0);
    for (config, words) in [
        // The default listener follows the map.
        (format!("{STORE}{MAP}=PLAINTEXT:SSL"), "127.0.0.1:9092  SSL"),
        (format!("advertised.listeners=OUT://h:1\n{MAP}=OUT:PLAINTEXT"), "PLAINTEXT"),
        (format!("{STORE}listeners=SSL://:1\nadvertised.listeners=PLAINTEXT://h:1"), "SSL"),
        ("ssl.client.auth=required".to_owned(), "no listener uses TLS"),
        (STORE.to_owned(), "no listener uses TLS"),
        ("sasl.enabled.mechanisms=PLAIN".to_owned(), "no listener uses SASL"),
        (format!("{cluster}{MAP}=CONTROLER:SSL"), "no listener is called CONTROLER"),
    ] {
        let (is_accepted, said) = check(&config, &[]);
        assert!(is_accepted && said.contains(words), "{config}: {said}");
    }
}

#[test]
fn wildcards_serve_a_cluster_over_ipv6_and_ipv4_clients() {
    if let Err(error) = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)) {
        return skip(&format!("there is no IPv6 here: {error}"));
    }
    let (dir, clients, peers, pages) =
        (scratch(), free_ports::<3>(), free_ports(), free_ports::<3>());
    let mut nodes = [0, 1, 2].map(|n| {
        let (port, peer, page) = (clients[n], peers[n], format!("0.0.0.0:{}", pages[n]));
        let config = format!(
            "node.id={}\nlisteners=PLAINTEXT://:{port},C://0.0.0.0:{peer}\n\
             advertised.listeners=PLAINTEXT://[::1]:{port}\ncontroller.listener.names=C\n{}",
            n + 1,
            voters("[::1]", peers)
        );
        Node::launch_with(dir.path(), &n.to_string(), &config, |serve| {
            serve.args(["--http", &page, "--http-token", "t"])
        })
    });
    nodes.iter_mut().for_each(|node| assert!(node.ready()[0].ip().is_unspecified()));
    client(&["produce", "t", "--broker", &format!("[::1]:{}", clients[0])], "one\n");
    let ipv4 = format!("127.0.0.1:{}", clients[1]);
    assert_eq!(client(&["consume", "t", "--broker", &ipv4], ""), "one\n");
    // The controller listener is bound, not the node's address among the voters.
    TcpStream::connect(("127.0.0.1", peers[0])).expect("the peer port is a wildcard");
    for host in ["127.0.0.1", "[::1]"] {
        let page = format!("{host}:{}", pages[0]).parse().unwrap();
        assert_eq!(http::ask(page, "GET /health", "", "").0, 200);
    }
}

#[test]
fn stored_batches_are_replicated_whatever_the_limits_of_clients_are() {
    let (dir, clients, peers) = (scratch(), free_ports::<3>(), free_ports());
    let launch = |node: usize, more: &str| {
        let config = format!(
            "node.id={node}\nlisteners=PLAINTEXT://127.0.0.1:{}\n\
             message.max.bytes=5000000\n{}{more}",
            clients[node - 1],
            voters("127.0.0.1", peers)
        );
        Node::launch(dir.path(), &node.to_string(), &config)
    };
    let at = format!("127.0.0.1:{}", clients[0]);
    let [_one, _two, three] = [1, 2, 3].map(|node| launch(node, ""));
    client(&["topic", "create", "t", "--replicas", "3", "--broker", &at], "");
    wait_until_whole(&at);
    drop(three);
    client(&["produce", "t", "--broker", &at], &("x".repeat(3 << 20) + "\n"));
    let _three = launch(3, "socket.request.max.bytes=65536");
    client(&["cluster", "check", "--wait", "60", "--broker", &at], "");
}

#[test]
fn unfinished_requests_follow_the_memory_budget_and_the_largest_request_completes() {
    const LARGEST: usize = 12 << 20;
    let dir = scratch();
    let config = format!(
        "listeners=PLAINTEXT://127.0.0.1:0\nmemory.budget.bytes={}\n\
         socket.request.max.bytes={LARGEST}",
        32 << 20
    );
    let mut node = Node::launch(dir.path(), "1", &config);
    let at = node.ready()[0];
    // An ApiVersions request of an unknown version, whose body is not read.
    let mut request = [&(LARGEST as u32).to_be_bytes()[..], &[0, 18, 0, 99]].concat();
    request.resize(4 + LARGEST, 0);
    // Three such parts exceed a quarter of the budget plus one request.
    let stalled = [(); 3].map(|()| {
        let mut stream = TcpStream::connect(at).unwrap();
        stream.write_all(&request[..8 << 20]).unwrap();
        stream.set_nonblocking(true).unwrap();
        stream
    });
    until("an eviction", || {
        let is_closed = |mut stream: &TcpStream| {
            !stream.read(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
        };
        stalled.iter().any(is_closed)
    });
    let mut wire = connect(at);
    wire.send_raw(&request).unwrap();
    wire.receive_raw().expect("a response");
}

#[test]
fn as_process_1_a_node_that_waits_for_others_ends_on_sigterm() {
    let unshare = ["--user", "--map-root-user", "--pid", "--fork", "--kill-child"];
    let probe = Command::new("unshare").args(unshare).arg("true").output();
    if !probe.is_ok_and(|out| out.status.success()) {
        return skip("there are no PID namespaces here");
    }
    let (dir, own, absent) = (scratch(), reserve(), reserve());
    // The first name is rejected without asking a name server.
    for (options, waiting) in [
        ("--peers 1@a..b:1,2@127.0.0.1:2".to_owned(), "does not resolve"),
        (format!("--peers 1@{own} --join {absent}"), "waiting to join"),
    ] {
        let log = dir.path().join("log");
        let mut child = Command::new("unshare")
            .args(unshare)
            .args([env!("CARGO_BIN_EXE_sordini"), "serve", "--listen", "127.0.0.1:0", "--data"])
            .arg(dir.path().join("data"))
            .args(options.split(' '))
            .env_remove("RUST_LOG")
            .stderr(std::fs::File::create(&log).unwrap())
            .spawn()
            .unwrap();
        until(waiting, || std::fs::read_to_string(&log).unwrap().contains(waiting));
        signal(children(child.id())[0], "-TERM");
        until("the exit", || child.try_wait().unwrap().is_some());
        assert!(std::fs::read_to_string(&log).unwrap().contains("stopped by a signal"));
        assert_eq!(child.wait().unwrap().code(), Some(0));
    }
}

/// Three nodes with the REST proxy and ACLs. Users log in to OUT, and IN is the inter-broker
/// listener.
struct Services {
    nodes: Vec<Node>,
    pages: [SocketAddr; 3],
}

impl Services {
    /// `inner_users` are those that IN knows. Unless `is_reachable`, OUT is advertised at a closed
    /// port.
    fn start(dir: &Path, inner: &str, inner_users: &str, is_reachable: bool) -> Services {
        make_certificates(dir);
        let (outer, inside, peers) = (free_ports::<3>(), free_ports::<3>(), free_ports());
        let (pages, closed) = ([(); 3].map(|()| reserve()), reserve().port());
        let login = dir.join("login");
        std::fs::write(&login, ADMIN.replace("DIR", dir.to_str().unwrap())).unwrap();
        let nodes = [0, 1, 2].map(|n| {
            let config = format!(
                "node.id={}\nlisteners=OUT://127.0.0.1:{},IN://127.0.0.1:{}\n\
                 advertised.listeners=OUT://127.0.0.1:{}\ninter.broker.listener.name=IN\n\
                 controller.listener.names=C\n\
                 listener.security.protocol.map=OUT:SASL_SSL,IN:{inner},C:SSL\n\
                 ssl.keystore.location=broker.pem\nssl.truststore.location=authority.pem\n\
                 sasl.enabled.mechanisms=PLAIN\n{AUTHORIZER}\n\
                 super.users=User:admin;User:ANONYMOUS\n\
                 listener.name.out.plain.sasl.jaas.config=Plain required {USERS};\n\
                 listener.name.in.plain.sasl.jaas.config=Plain required {inner_users};\n{}",
                n + 1,
                outer[n],
                inside[n],
                if is_reachable { outer[n] } else { closed },
                voters("127.0.0.1", peers)
            );
            Node::launch_with(dir, &n.to_string(), &config, |serve| {
                let page = pages[n].to_string();
                serve.env("SORDINI_COMMAND_CONFIG", &login).args(["--http", &page, "--http-rest"])
            })
        });
        let mut nodes = Vec::from(nodes);
        nodes.iter_mut().for_each(|node| drop(node.ready()));
        let at = format!("127.0.0.1:{}", if is_reachable { outer[0] } else { inside[0] });
        let out = command(dir, ADMIN, &at, "topic create t --partitions 3 --replicas 3", "");
        assert!(out.status.success(), "{}", text(&out.stderr));
        Services { nodes, pages }
    }

    /// The first node lets the administrator, and nobody else, write to the partitions of all.
    fn work(&self, subject: &str) {
        let post = |user: &str, path: &str, kind: &str, body: &str| {
            let login = BASE64_STANDARD.encode(format!("{user}:a"));
            let headers = format!("Authorization: Basic {login}\r\nContent-Type: {kind}\r\n");
            http::ask_as(self.pages[0], &format!("POST {path}"), &headers, body)
        };
        let produces = |user: &str, partition: u32| {
            let body = format!(r#"{{"records":[{{"value":1,"partition":{partition}}}]}}"#);
            let (status, body) =
                post(user, "/topics/t", "application/vnd.kafka.json.v2+json", &body);
            status == 200 && body.contains(r#""error":null"#)
        };
        for partition in 0..3 {
            until("a record", || produces("admin", partition));
            assert!(!produces("guest", partition));
        }
        let (path, schema) = (format!("/subjects/{subject}/versions"), r#"{"schema":"\"int\""}"#);
        until("a schema", || post("admin", &path, "application/json", schema).0 == 200);
    }
}

const USERS: &str = r#"user_admin="a" user_guest="a""#;
const ADMIN: &str = "security.protocol=SASL_SSL\nssl.truststore.location=DIR/authority.pem\n\
    sasl.mechanism=PLAIN\nsasl.jaas.config=Plain required username=\"admin\" password=\"a\";\n";

#[test]
fn services_use_the_inter_broker_listener_also_with_a_node_down() {
    let dir = scratch();
    let mut services = Services::start(dir.path(), "SASL_SSL", USERS, false);
    services.work("with");
    services.nodes.pop();
    services.work("without");
}

#[test]
fn services_keep_the_callers_listener_if_the_inter_broker_listener_does_not_know_them() {
    for inner in ["PLAINTEXT", "SASL_SSL"] {
        let dir = scratch();
        Services::start(dir.path(), inner, r#"user_admin="other""#, true).work("s");
    }
}
