//! One record through the major features whose own tests are too many for `smoke.rs`.

use crate::broker::Broker;
use crate::certificates::path;
use crate::http::{ask, ask_as};
use crate::process::until;
use crate::secured_cluster::SecuredCluster;
use crate::shell::{Shell, scratch, sordini, text};
use serde_json::json;

#[test]
fn a_record_from_the_rest_proxy_is_in_a_restored_backup() {
    let dir = scratch();
    let [data, backup, restored] =
        ["data", "backup", "restored"].map(|name| path(dir.path(), name));
    let broker = Broker::start(data.as_ref(), &["--http", "127.0.0.1:0", "--http-rest"]);
    let (proxy, shell) = (broker.http.expect("it was told to"), Shell { broker });
    shell.ok("topic create orders");
    let kind = "Content-Type: application/vnd.kafka.json.v2+json\r\n";
    let records = r#"{"records":[{"value":{"id":1}}]}"#;
    let (status, body) = ask_as(proxy, "POST /topics/orders", kind, records);
    assert_eq!(status, 200, "{body}");

    for (command, data) in [("backup", &data), ("restore", &restored)] {
        let out = sordini([command, &backup, "--data", data], "");
        assert!(out.status.success(), "{command}: {}", text(&out.stderr));
    }
    assert_eq!(Shell::new(restored.as_ref()).ok("consume orders"), "{\"id\":1}\n");
}

#[test]
fn a_cluster_with_tls_and_sasl_keeps_a_groups_position_with_a_node_down() {
    let settings = ["offsets.topic.num.partitions=3", "group.initial.rebalance.delay.ms=0"];
    let args = settings.map(|setting| ["--set".to_owned(), setting.to_owned()]).concat();
    let mut cluster = SecuredCluster::found(|_, _| args.clone());
    cluster.ok(1, "topic create orders --replicas 3", "");
    cluster.ok(1, "produce orders", "one\ntwo\n");
    let next = "consume orders --group desk --from beginning --count 1";
    assert_eq!(cluster.ok(1, next, ""), "one\n");
    cluster.kill(1);
    until("a leader", || cluster.run(2, "consume orders", "").stdout == b"one\ntwo\n");
    assert_eq!(cluster.ok(2, next, ""), "two\n");
}

#[test]
fn a_registered_schema_outlives_a_kill_and_constrains_its_successor() {
    let (dir, http) = (scratch(), ["--http", "127.0.0.1:0"]);
    let register = |broker: &Broker, kind: &str| {
        let schema = json!({ "schema": json!(kind).to_string() }).to_string();
        ask(broker.http.expect("it was told to"), "POST /subjects/s/versions", "", &schema)
    };
    let broker = Broker::start(dir.path(), &http);
    let registered = register(&broker, "string");
    assert_eq!(registered.0, 200, "{registered:?}");
    broker.kill();

    let broker = Broker::start(dir.path(), &http);
    assert_eq!(register(&broker, "int").0, 409, "an incompatible schema was accepted");
    assert_eq!(register(&broker, "string"), registered);
}
