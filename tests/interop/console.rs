//! The console in Chromium, on three secured nodes of which one is down.

#[path = "../console/nodes.rs"]
mod nodes;

use crate::clients::installed;
use crate::metrics::shown;
use crate::process::DEADLINE;
use crate::shell::{root, text};
use nodes::{ADMIN, Nodes, connect};
use serde_json::json;
use sordini_client::producer::Transaction;
use sordini_client::{Producer, ProducerConfig, Record};
use std::process::Command;
use std::time::Duration;

/// As in tests/clients/console_data.js.
const HOSTILE: &str = "<img src=x onerror=alert(1)>/?#%&\u{202e}\u{7}\"'";

/// Leaves a transaction open in the last partition of `wide`.
fn open_transaction(nodes: &Nodes) {
    let (mut cluster, timeout) = (connect(nodes), Duration::from_secs(900));
    let begun = cluster.with_retries(DEADLINE, |link| Transaction::begin(link, HOSTILE, timeout));
    let transaction = Some(begun.expect("it begins"));
    let config = ProducerConfig { transaction, ..Default::default() };
    let mut producer = Producer::new(&mut cluster, "wide", config).expect("a producer");
    producer.send(Record::new(b"open").with_partition(50)).expect("sent");
    producer.close().expect("stored");
}

#[test]
fn each_view_and_action_works_and_text_of_users_stays_text() {
    let mut nodes = Nodes::start([&ADMIN, &[], &[]]);
    nodes.fill("orders", "--replicas 3 --config retention.ms=86400000");
    nodes.fill("clicks", "--replicas 1");
    for (topic, partitions) in [("events", 2), ("payments", 3), ("wide", 51)] {
        nodes.ok(&format!("topic create {topic} --partitions {partitions} --replicas 3"), "");
    }
    nodes.ok("group reset billing --to 4 --topic orders --execute", "");
    nodes.ok("acl add alice read --topic orders", "");
    let admin = nodes.user(1, "admin");
    admin.register("prices-value", "\"double\"");
    open_transaction(&nodes);
    nodes.brokers.pop();
    admin.when("cluster", |body| {
        let count = |name: &str| body["health"][name].as_i64().unwrap_or_default();
        count("offline") == 1 && count("under_replicated") == count("partitions") - 2
    });
    admin.get("group?name=billing");

    // UPDATE_EXPECT=1 renews the pictures of the manual.
    let manual = std::env::var_os("UPDATE_EXPECT").map(|_| root().join("docs"));
    let setup = json!({
        "console": format!("http://{}/", shown(&nodes.brokers[0])),
        "plain": format!("http://{}/", shown(&nodes.brokers[1])),
        "broker": nodes.brokers[0].addr.to_string(),
        "shots": std::env::var("CONSOLE_SHOTS").ok(),
        "manual": manual,
    });
    let mut node = Command::new("node");
    node.env("NODE_PATH", installed("node/node_modules"));
    node.arg(root().join("tests/clients/console.js")).arg(setup.to_string());
    let out = node.output().expect("node runs");
    assert!(out.status.success(), "{}{}", text(&out.stdout), text(&out.stderr));
}
