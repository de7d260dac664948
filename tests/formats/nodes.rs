//! Brokers on the directories of a fixture: one alone, or a cluster.

use crate::broker::Broker;
use crate::certificates::AUTHORIZER;
use crate::cluster::{PROGRAM, client, wait_until_whole};
use crate::nodes::{Layout, start_all};
use crate::process::{DEADLINE, until};
use crate::wire::Wire;
use sordini_wire::message::Message;
use std::path::PathBuf;
use std::process::Command;

/// Errors of a node that is not the leader or the coordinator, or not yet.
const RETRIABLE: [i16; 8] = [5, 6, 14, 15, 16, 51, 78, 88];

/// Nothing may expire during a test, however old the fixture is.
const SETTINGS: [&str; 4] = [
    "log.retention.check.interval.ms=86400000",
    "offsets.retention.check.interval.ms=86400000",
    AUTHORIZER,
    "super.users=User:ANONYMOUS",
];

/// The token of the HTTP port.
pub const TOKEN: &str = "fixture";

/// The running brokers; killed when dropped.
pub struct Nodes(pub Vec<Broker>);

impl Nodes {
    /// Starts a broker on each directory, and waits until all replicas are in sync.
    pub fn start(dirs: &[PathBuf]) -> Nodes {
        let nodes = Nodes::start_with_bucket(dirs, &[]);
        if dirs.len() > 1 {
            wait_until_whole(&nodes.addresses());
        }
        nodes
    }

    /// Starts no more nodes than a quorum needs.
    pub fn start_majority(dirs: &[PathBuf]) -> Nodes {
        Nodes::start_first(dirs.len() / 2 + 1, dirs, &[])
    }

    fn start_first(count: usize, dirs: &[PathBuf], settings: &[&str]) -> Nodes {
        let data = dirs[0].ancestors().find(|dir| dir.ends_with("data")).expect("a fixture");
        let bucket = data.with_file_name("bucket");
        let url = format!("remote.log.storage.url=file://{}", bucket.display());
        let store = ["remote.log.storage.system.enable=true", &url];
        let settings = [settings, if bucket.exists() { &store } else { &[] }].concat();
        let mut args = vec!["--http", "127.0.0.1:0", "--http-rest", "--http-token", TOKEN];
        args.extend(SETTINGS.iter().chain(&settings).flat_map(|setting| ["--set", setting]));
        if let [data] = dirs {
            return Nodes(vec![Broker::start(data, &args)]);
        }
        let layout = Layout::new(dirs.len());
        let start = |id: usize| layout.start_by(Command::new(PROGRAM), id, &dirs[id - 1], &args);
        Nodes(start_all(1..=count, start))
    }

    /// Starts them with more settings, and with the fixture's bucket if it has one.
    pub fn start_with_bucket(dirs: &[PathBuf], settings: &[&str]) -> Nodes {
        Nodes::start_first(dirs.len(), dirs, settings)
    }

    /// The value of `--broker`.
    pub fn addresses(&self) -> String {
        self.0.iter().map(|node| node.addr.to_string()).collect::<Vec<_>>().join(",")
    }

    /// What a command prints.
    pub fn run(&self, words: &str, input: &str) -> String {
        let words = format!("{words} --broker {}", self.addresses());
        client(&words.split(' ').collect::<Vec<_>>(), input)
    }

    /// What it prints with `--json`.
    pub fn json(&self, words: &str) -> serde_json::Value {
        serde_json::from_str(&self.run(&format!("{words} --json"), "")).expect("JSON")
    }

    /// Sends a request to one node after the other, until its error `code` is final.
    #[track_caller]
    pub fn ask<Q: Message, A: Message>(&self, request: &Q, version: i16, code: fn(&A) -> i16) -> A {
        let ask = |node: &Broker| Wire::connect(node.addr, DEADLINE)?.ask(request, version);
        let mut found = None;
        until("a node that serves the request", || {
            let mut responses = self.0.iter().filter_map(|node| ask(node).ok());
            found = responses.find(|response| !RETRIABLE.contains(&code(response)));
            found.is_some()
        });
        found.expect("waited for")
    }

    /// Stops all in order.
    pub fn stop(self) {
        self.0.iter().for_each(|node| node.signal("-TERM"));
        self.0.into_iter().for_each(Broker::wait);
    }
}
