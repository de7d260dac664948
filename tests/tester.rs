//! `sordini test` in a process of its own, and a client of its HTTP API.

use crate::http;
use crate::ports::reserve;
use crate::process::serve;
use serde_json::Value;
use std::net::SocketAddr;
use std::process::{Child, Command};

/// `sordini test` in a process of its own; killed when it is dropped.
pub struct Tester {
    child: Child,
    /// Where its broker `main` listens.
    pub main: SocketAddr,
    /// Where tests order.
    pub http: SocketAddr,
}

impl Drop for Tester {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Tester {
    /// Starts it with a topic and any free ports.
    pub fn start(args: &[&str]) -> Tester {
        let listen = reserve().to_string();
        let mut command = Command::new(env!("CARGO_BIN_EXE_sordini"));
        command.args(["test", "--listen", &listen, "--http", "127.0.0.1:0", "--log", "warn"]);
        let (child, line) = serve(command.args(["--topic", "orders:2"]).args(args));
        let behind = |words: &str| {
            let rest = line.split_once(words).map_or("", |(_, rest)| rest);
            let end = rest.find([' ', '/']).unwrap_or(rest.len());
            rest[..end].parse().unwrap_or_else(|_| panic!("no address behind {words:?}: {line:?}"))
        };
        Tester { main: behind("listening on "), http: behind("http://"), child }
    }

    /// The process ID.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Status and body of an answer.
    pub fn http(&self, method: &str, path: &str, headers: &str, body: &str) -> (u16, String) {
        http::ask(self.http, &format!("{method} {path}"), headers, body)
    }

    pub fn ask(&self, method: &str, path: &str, body: &Value) -> Value {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let (status, text) = self.http(method, path, "", &body);
        assert!((200..300).contains(&status), "{method} {path}: {status} {text}");
        serde_json::from_str(&text).unwrap_or(Value::Null)
    }

    /// Orders a fault of the broker `main`; its path.
    pub fn order(&self, fault: &Value) -> String {
        let ordered = self.ask("POST", "/v1/brokers/main/faults", fault);
        let url = ordered["url"].as_str().expect("an address").to_owned();
        url[url.find("/v1").expect("a path")..].to_owned()
    }
}
