//! Brokers with a console, and requests to its API. The browser tests use them too.

use crate::broker::Broker;
use crate::certificates::{AUTHORIZER, path};
use crate::http;
use crate::metrics::{HTTP, shown};
use crate::nodes::{Layout, together};
use crate::process::{DEADLINE, until};
use crate::shell::{scratch, sordini, text};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use sordini_client::{ClientConfig, Cluster, Security};
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// The options that enable all of the console.
pub const ADMIN: [&str; 2] = ["--http-messages", "--http-admin"];
/// The same without administration.
pub const EVERYTHING: [&str; 2] = ["--http-messages", "--http-writes"];
/// The header without which the console changes nothing.
pub const MARKED: &str = "X-Sordini-Console: 1\r\n";

/// A caller of one node's console.
#[derive(Clone)]
pub struct Visitor {
    addr: SocketAddr,
    login: String,
}

impl Visitor {
    /// A caller without credentials.
    pub fn of(broker: &Broker) -> Visitor {
        Visitor { addr: shown(broker), login: String::new() }
    }

    /// The status and the body of a response.
    pub fn ask(&self, line: &str, headers: &str, body: &str) -> (u16, Value) {
        let (status, body) = http::ask(self.addr, line, &format!("{}{headers}", self.login), body);
        (status, serde_json::from_str(&body).unwrap_or(Value::Null))
    }

    /// The status of a GET below `/console/`.
    pub fn status(&self, route: &str) -> u16 {
        self.ask(&format!("GET /console/{route}"), "", "").0
    }

    /// Repeats a GET until it succeeds and its body passes a test.
    #[track_caller]
    pub fn when(&self, route: &str, test: impl Fn(&Value) -> bool) -> Value {
        // Unlike `until`, this shows the last response.
        let since = Instant::now();
        loop {
            let (status, body) = self.ask(&format!("GET /console/{route}"), "", "");
            if status == 200 && test(&body) {
                return body;
            }
            assert!(since.elapsed() < DEADLINE, "timed out on {route}: {status} {body}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// A response that lacks nothing.
    #[track_caller]
    pub fn get(&self, route: &str) -> Value {
        self.when(route, |body| body["missing"].as_array().is_some_and(Vec::is_empty))
    }

    /// Makes a change.
    pub fn post(&self, route: &str, body: &Value) -> (u16, Value) {
        self.ask(&format!("POST /console/{route}"), MARKED, &body.to_string())
    }

    /// Registers a schema and returns its ID.
    pub fn register(&self, subject: &str, schema: &str) -> i32 {
        let body = serde_json::json!({ "schema": schema }).to_string();
        let mut id = None;
        until("a registration", || {
            let (_, response) = self.ask(&format!("POST /subjects/{subject}/versions"), "", &body);
            id = response["id"].as_i64();
            id.is_some()
        });
        id.expect("just seen") as i32
    }
}

/// Three nodes with SASL and ACLs. The users are admin, alice and bob, with the password `pw`.
pub struct Nodes {
    /// Node 1 first. A node that is dropped is killed.
    pub brokers: Vec<Broker>,
    login: String,
    _dir: TempDir,
}

impl Nodes {
    /// Starts them, each with its own further options.
    pub fn start(options: [&[&str]; 3]) -> Nodes {
        let dir = scratch();
        let login = path(dir.path(), "client.properties");
        let properties = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
                          sasl.jaas.config=P required username=\"admin\" password=\"pw\";\n";
        std::fs::write(&login, properties).expect("written");
        let layout = Layout::new(3);
        let start = |id: usize| {
            let listen = layout.listen(id);
            let config = path(dir.path(), &format!("{id}.properties"));
            let properties = format!(
                "listeners=SASL_PLAINTEXT://{listen}\nsasl.enabled.mechanisms=PLAIN\n\
                 listener.name.sasl_plaintext.plain.sasl.jaas.config=P required \
                 user_admin=\"pw\" user_alice=\"pw\" user_bob=\"pw\";\n\
                 {AUTHORIZER}\nsuper.users=User:admin\noffsets.topic.num.partitions=3\n\
                 transaction.state.log.num.partitions=1\ngroup.initial.rebalance.delay.ms=0\n"
            );
            std::fs::write(&config, properties).expect("written");
            let args = [&["--config", &config][..], &HTTP, options[id - 1]].concat();
            let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_sordini"));
            command.env("SORDINI_COMMAND_CONFIG", Path::new(&login));
            layout.start_by(command, id, &dir.path().join(id.to_string()), &args)
        };
        let brokers = together([1, 2, 3], start).into();
        Nodes { brokers, login, _dir: dir }
    }

    /// Runs a command as admin.
    #[track_caller]
    pub fn ok(&self, words: &str, input: &str) {
        let broker = self.brokers[0].addr.to_string();
        let options = ["--broker", &broker, "--command-config", &self.login];
        let out = sordini(words.split(' ').chain(options), input);
        assert!(out.status.success(), "{words}: {}", text(&out.stderr));
    }

    /// A user of a node's console.
    pub fn user(&self, node: usize, name: &str) -> Visitor {
        let login = format!("Authorization: Basic {}\r\n", STANDARD.encode(format!("{name}:pw")));
        Visitor { login, ..Visitor::of(&self.brokers[node - 1]) }
    }

    /// Creates a topic of three partitions with ten records each.
    pub fn fill(&self, topic: &str, options: &str) {
        self.ok(&format!("topic create {topic} --partitions 3 {options}"), "");
        for partition in 0..3 {
            self.ok(&format!("produce {topic} --partition {partition}"), &"record\n".repeat(10));
        }
    }
}

/// A client that logs in as admin.
pub fn connect(nodes: &Nodes) -> Cluster {
    let login = [
        ("security.protocol", "SASL_PLAINTEXT"),
        ("sasl.mechanism", "PLAIN"),
        ("sasl.jaas.config", "P required username=\"admin\" password=\"pw\";"),
    ];
    let properties = login.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let security = Security::from_properties(&properties).unwrap();
    let brokers = nodes.brokers[0].addr.to_string().parse().unwrap();
    Cluster::connect(&brokers, ClientConfig { security, ..Default::default() }).unwrap()
}
