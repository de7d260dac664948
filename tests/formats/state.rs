//! What a fixture holds from format 2 on, beyond records; `state.py` wrote it.

use super::batches;
use super::nodes::{Nodes, TOKEN};
use super::queues::Queues;
use crate::http;
use crate::process::until;
use crate::shell::{scratch, sordini, text};
use serde::Deserialize;
use serde_json::Value;
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::message::offset_fetch::{OffsetFetchRequest, OffsetFetchResponse};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// What must be read back.
#[derive(Deserialize)]
pub struct State {
    /// The topics that hold it, with their partition counts.
    pub topics: BTreeMap<String, usize>,
    /// The values in each partition of `payments`. The last is that of an open transaction.
    written: Vec<String>,
    committed: Vec<String>,
    /// The live keys of the compacted topic.
    table: BTreeMap<String, String>,
    /// Each group's offset in orders-0.
    groups: BTreeMap<String, i64>,
    acls: Vec<Value>,
    /// Passwords by user.
    users: BTreeMap<String, String>,
    schemas: BTreeMap<u32, String>,
}

/// Takes over the id of the open transaction. That aborts it, unless its timeout has done so.
pub fn fence_open_transaction(nodes: &Nodes) {
    let all = batches(nodes, "payments", 0, 0);
    let open = all.iter().rfind(|batch| !batch.attributes().control()).expect("records").header();
    let request = InitProducerIdRequest {
        transactional_id: Some("open".into()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    };
    let next = nodes.ask(&request, 4, |r: &InitProducerIdResponse| r.error_code);
    assert_eq!((next.error_code, next.producer_id), (0, open.producer_id()), "the id is known");
    assert!(next.producer_epoch > open.producer_epoch());
    for partition in 0..2 {
        until("the marker", || {
            batches(nodes, "payments", partition, 0).last().expect("records").attributes().control()
        });
    }
}

impl State {
    /// All of it is there.
    pub fn verify(&self, nodes: &Nodes) {
        for partition in 0..2 {
            for (option, expected) in [("", &self.written), (" --committed", &self.committed)] {
                let words = format!("consume payments --partition {partition}{option}");
                assert_eq!(nodes.run(&words, "").lines().collect::<Vec<_>>(), *expected, "{words}");
            }
        }

        // These aborted transactions are in a `.txnindex` file.
        assert!(nodes.run("consume refunds", "").starts_with("aborted\n"));
        assert_eq!(nodes.run("consume refunds --committed", ""), "committed\n");

        let records = nodes.run(r"consume table --format %k=%v\n", "");
        assert!(!records.contains("stale"), "compacted records are back: {records}");
        let pairs = records.lines().map(|line| line.split_once('=').expect("a key"));
        let mut table: BTreeMap<_, _> = pairs.map(|(k, v)| (k.to_owned(), v.to_owned())).collect();
        table.retain(|_, value| !value.is_empty());
        assert_eq!(table, self.table);

        for (group, offset) in &self.groups {
            let request = OffsetFetchRequest {
                group_id: group.as_str().into(),
                topics: None,
                require_stable: true,
                ..Default::default()
            };
            let response = nodes.ask(&request, 7, |r: &OffsetFetchResponse| {
                r.topics.first().map_or(r.error_code, |topic| topic.partitions[0].error_code)
            });
            assert_eq!(response.topics[0].partitions[0].committed_offset, *offset, "{group}");
        }

        let acls: Vec<Value> =
            serde_json::from_str(&nodes.run("acl list --json", "")).expect("JSON");
        assert_eq!(acls, self.acls);
        assert!(!nodes.run("user list", "").contains("removed"));

        let token = format!("Authorization: Bearer {TOKEN}\r\n");
        for (id, schema) in &self.schemas {
            let registry = nodes.0[0].http.expect("it was told to");
            let (_, body) = http::ask(registry, &format!("GET /schemas/ids/{id}"), &token, "");
            let found: Value = serde_json::from_str(&body).expect("JSON");
            assert_eq!(found["schema"], *schema, "{body}");
        }
    }

    /// Writes behind the transactions, and to the compacted topic, the groups and the users.
    pub fn write_on(&mut self, nodes: &Nodes) {
        let value = format!("later{}", self.written.len());
        for partition in 0..2 {
            nodes.run(&format!("produce payments --idempotent --partition {partition}"), &value);
        }
        self.written.push(value.clone());
        self.committed.push(value.clone());
        nodes.run("produce table -k =", &format!("a={value}"));
        self.table.insert("a".into(), value.clone());
        for (group, offset) in &mut self.groups {
            *offset += 1;
            nodes.run(&format!("group reset {group} --to {offset} --topic orders:0 --execute"), "");
        }
        nodes.run("user add user1", &value);
        self.users.insert("user1".into(), value);
    }

    /// The users log in with their stored passwords and tokens, and their ACLs are enforced.
    pub fn verify_logins(&self, dirs: &[PathBuf], queues: Option<&Queues>) {
        let settings = [
            "listeners=SASL_PLAINTEXT://:0",
            "sasl.enabled.mechanisms=SCRAM-SHA-256",
            "delegation.token.secret.key=fixture",
        ];
        let (nodes, dir) = (Nodes::start_with_bucket(dirs, &settings), scratch());
        let (brokers, file) = (nodes.addresses(), dir.path().join("client.properties"));
        let list = |user: &str, password: &str, is_token: bool| {
            let login = format!(
                "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n\
                 sasl.jaas.config=Scram required username=\"{user}\" password=\"{password}\" \
                 tokenauth=\"{is_token}\";\n"
            );
            std::fs::write(&file, login).expect("written");
            let file = file.to_str().expect("UTF-8");
            sordini(["topic", "list", "--broker", &brokers, "--command-config", file], "")
        };
        if let Some(Queues { revoked: (id, password), .. }) = queues {
            assert!(!list(id, password, true).status.success(), "a revoked token logs in");
        }
        let users = self.users.iter().map(|(user, password)| (user, password, false));
        let token = queues.map(|queues| (&queues.token.0, &queues.token.1, true));
        for (user, password, is_token) in users.chain(token) {
            let out = list(user, password, is_token);
            let topics = text(&out.stdout);
            assert!(topics.contains("payments") && !topics.contains("orders"), "{user}: {out:?}");
        }
    }
}
