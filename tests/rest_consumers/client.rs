//! A client of the REST proxy that survives the death of its node.

use crate::process::{DEADLINE, until};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};

/// A node's HTTP port, and the credentials for it.
#[derive(Clone)]
pub struct Rest {
    addr: SocketAddr,
    headers: String,
}

impl Rest {
    /// Without credentials.
    pub fn new(addr: SocketAddr) -> Rest {
        Rest { addr, headers: String::new() }
    }

    /// With a further header.
    pub fn with(&self, header: &str) -> Rest {
        Rest { headers: format!("{}{header}\r\n", self.headers), ..*self }
    }

    /// As a SASL user.
    pub fn user(&self, name: &str, password: &str) -> Rest {
        self.with(&format!(
            "Authorization: Basic {}",
            STANDARD.encode(format!("{name}:{password}"))
        ))
    }

    /// Sends a request without reading the response.
    pub fn send(&self, line: &str, body: &Value) -> io::Result<TcpStream> {
        let mut stream = TcpStream::connect(self.addr)?;
        stream.set_read_timeout(Some(DEADLINE))?;
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let (Rest { addr, headers }, length) = (self, body.len());
        let request = format!(
            "{line} HTTP/1.1\r\nHost: {addr}\r\nConnection: close\r\n{headers}\
             Content-Type: application/vnd.kafka.json.v2+json\r\n\
             Content-Length: {length}\r\n\r\n{body}"
        );
        stream.write_all(request.as_bytes()).map(|()| stream)
    }

    /// Status and body of the response; the status is 0 if there is none.
    pub fn ask(&self, line: &str, body: Value) -> (u16, Value) {
        self.send(line, &body).map_or((0, Value::Null), receive)
    }

    /// Whether a value was written.
    pub fn produce(&self, topic: &str, partition: i64, value: i64) -> bool {
        let body = json!({ "records": [{ "value": value, "partition": partition }] });
        let (_, written) = self.ask(&format!("POST /topics/{topic}"), body);
        written["offsets"][0]["offset"].as_i64().is_some_and(|offset| offset >= 0)
    }

    /// An instance that may not exist.
    pub fn instance(&self, group: &str, name: &str) -> Instance {
        Instance { rest: self.clone(), group: group.into(), name: name.into() }
    }
}

/// Status and body of the response to [`Rest::send`].
pub fn receive(mut stream: TcpStream) -> (u16, Value) {
    let mut text = String::new();
    let read = stream.read_to_string(&mut text).ok().and_then(|_| text.split_once("\r\n\r\n"));
    let Some((head, body)) = read else { return (0, Value::Null) };
    let status = head.split(' ').nth(1).expect("a status").parse().expect("a number");
    (status, serde_json::from_str(body).unwrap_or_default())
}

/// The values of records that are numbers.
pub fn values(records: &Value) -> Vec<i64> {
    records.as_array().into_iter().flatten().filter_map(|one| one["value"].as_i64()).collect()
}

/// A consumer instance in the JSON format.
pub struct Instance {
    rest: Rest,
    group: String,
    name: String,
}

impl Instance {
    /// Creates it and returns the status. Unless `settings` differ, it reads from the beginning,
    /// and sends a heartbeat every second.
    pub fn try_create(&self, settings: Value) -> u16 {
        let mut all = json!({ "name": self.name, "format": "json", "auto.offset.reset": "earliest",
                              "session.timeout.ms": 3000 });
        for (key, value) in settings.as_object().expect("an object") {
            all[key] = value.clone();
        }
        self.rest.ask(&format!("POST /consumers/{}", self.group), all).0
    }

    /// Creates it.
    #[track_caller]
    pub fn create(self, settings: Value) -> Instance {
        assert_eq!(self.try_create(settings), 200);
        self
    }

    fn line(&self, line: &str) -> String {
        let (method, path) = line.split_once(' ').unwrap_or((line, ""));
        format!("{method} /consumers/{}/instances/{}/{path}", self.group, self.name)
    }

    /// Asks with a line such as `GET offsets`.
    pub fn ask(&self, line: &str, body: Value) -> (u16, Value) {
        self.rest.ask(&self.line(line), body)
    }

    /// A request that must succeed.
    #[track_caller]
    pub fn ok(&self, line: &str, body: Value) -> Value {
        let (status, body) = self.ask(line, body);
        assert!([200, 204].contains(&status), "{line}: {status} {body}");
        body
    }

    /// Assigns partitions of a topic.
    #[track_caller]
    pub fn assign(self, topic: &str, indexes: &[i32]) -> Instance {
        let all: Vec<_> =
            indexes.iter().map(|n| json!({ "topic": topic, "partition": n })).collect();
        self.ok("POST assignments", json!({ "partitions": all }));
        self
    }

    /// Subscribes to a topic, and polls once so that it joins its group.
    #[track_caller]
    pub fn subscribe(self, topic: &str) -> Instance {
        self.ok("POST subscription", json!({ "topics": [topic] }));
        assert_eq!(self.poll(), [0; 0]);
        self
    }

    /// The values of a poll that does not wait.
    #[track_caller]
    pub fn poll(&self) -> Vec<i64> {
        values(&self.ok("GET records?timeout=0", Value::Null))
    }

    /// Starts a long poll.
    pub fn wait(&self) -> TcpStream {
        self.rest.send(&self.line("GET records?timeout=30000"), &Value::Null).expect("it listens")
    }

    /// Polls until it has at least `count` values, and sorts them.
    #[track_caller]
    pub fn read(&self, count: usize) -> Vec<i64> {
        let mut all = Vec::new();
        until("records", || {
            all.extend(values(&self.ok("GET records", Value::Null)));
            all.len() >= count
        });
        all.sort_unstable();
        all
    }

    /// The number of assigned partitions.
    pub fn assigned(&self) -> usize {
        self.ask("GET assignments", Value::Null).1["partitions"].as_array().map_or(0, Vec::len)
    }

    /// The sum of the group's committed offsets in the partitions of a topic.
    #[track_caller]
    pub fn committed(&self, topic: &str, partitions: i32) -> i64 {
        let all: Vec<_> =
            (0..partitions).map(|n| json!({ "topic": topic, "partition": n })).collect();
        let known = self.ok("GET offsets", json!({ "partitions": all }));
        known["offsets"].as_array().into_iter().flatten().filter_map(|o| o["offset"].as_i64()).sum()
    }
}
