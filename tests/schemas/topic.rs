//! The topic `_schemas`: outages, configs, compaction and recreation.

use super::{HTTP, ask, get, primitive, register, start_cluster};
use crate::broker::Broker;
use crate::process::until;
use crate::shell::{Shell, scratch};
use serde_json::{Value, json};

#[test]
fn known_schemas_are_served_without_a_majority() {
    let dir = scratch();
    let mut nodes = start_cluster(dir.path(), &[]);
    assert_eq!(get(&nodes[2], "/subjects"), (200, json!([])));
    let added = register(&nodes[0], "s", &primitive("int"));
    assert_eq!(added.0, 200, "{added:?}");
    for node in &nodes {
        assert_eq!(get(node, "/subjects/s/versions/latest"), added, "it is visible at once");
    }
    let survivor = nodes.pop().expect("three");
    nodes.into_iter().for_each(Broker::kill);
    until("the outage to show", || get(&survivor, "/schemas/ids/2").0 == 500);
    assert_eq!(get(&survivor, "/schemas/ids/1"), (200, primitive("int")));
    assert_eq!(get(&survivor, "/subjects"), (200, json!(["s"])));
    assert_eq!(register(&survivor, "s", &primitive("int")), added);
    assert_eq!(ask(&survivor, "POST /subjects/s", &json!({ "schema": " \"int\" " })), added);
    assert_eq!(get(&survivor, "/subjects/t/versions").1["error_code"], 50001);
    let check = "POST /compatibility/subjects/t/versions";
    assert_eq!(ask(&survivor, check, &primitive("int")).0, 500);
}

#[test]
fn an_existing_topic_is_made_to_keep_its_schemas() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &HTTP) };
    shell.ok("topic create _schemas --partitions 2");
    let (status, refused) = register(&shell.broker, "s", &primitive("int"));
    assert!(status == 500 && refused.to_string().contains("2 partitions"), "{refused}");
    shell.ok("topic delete _schemas");
    shell.ok("topic create _schemas --partitions 1 --config cleanup.policy=delete");
    assert_eq!(register(&shell.broker, "s", &primitive("int")).0, 200);
    let has = |key: &str, value: &str| {
        let is_it = |line: &str| line.contains(key) && line.contains(value);
        shell.ok("topic describe _schemas").lines().any(is_it)
    };
    assert!(has("cleanup.policy", "compact"));
    until("the topic to grow with the cluster", || has("replication.factor", "3"));
}

#[test]
fn a_recreated_topic_leaves_nothing_behind() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &HTTP) };
    register(&shell.broker, "old", &primitive("int"));
    shell.ok("topic delete _schemas");
    shell.ok("topic create _schemas --partitions 1 --config cleanup.policy=compact");
    // More records than before, so that the old offset is valid in the new topic.
    let key = json!({ "keytype": "SCHEMA", "subject": "new", "version": 1, "magic": 1 });
    let value = json!({ "subject": "new", "version": 1, "id": 1, "schema": "\"long\"" });
    shell.fed("produce _schemas --key-separator |", &format!("{key}|{value}\n").repeat(5));
    assert_eq!(get(&shell.broker, "/subjects").1, json!(["new"]));
    assert_eq!(get(&shell.broker, "/schemas/ids/1").1, primitive("long"));
    shell.ok("topic delete _schemas");
    assert_eq!(get(&shell.broker, "/subjects"), (200, json!([])));
}

#[test]
fn compaction_frees_no_id() {
    let dir = scratch();
    let args = [&HTTP[..], &["--set", "log.cleaner.backoff.ms=50"]].concat();
    let shell = Shell { broker: Broker::start(dir.path(), &args) };
    register(&shell.broker, "kept", &primitive("int"));
    assert_eq!(register(&shell.broker, "gone", &primitive("double")).1["id"], 2);
    for line in ["DELETE /subjects/gone", "DELETE /subjects/gone?permanent=true"] {
        assert_eq!(ask(&shell.broker, line, &Value::Null).0, 200);
    }
    shell.ok("topic alter _schemas --set segment.ms=1 --set delete.retention.ms=1 \
         --set min.cleanable.dirty.ratio=0");
    until("compaction", || {
        assert_eq!(ask(&shell.broker, "PUT /config", &json!({ "compatibility": "FULL" })).0, 200);
        !shell.ok("consume _schemas").contains("double")
    });
    shell.broker.kill();
    let broker = Broker::start(dir.path(), &HTTP);
    assert_eq!(get(&broker, "/subjects?deleted=true").1, json!(["kept"]));
    assert_eq!(register(&broker, "new", &primitive("long")).1["id"], 3);
}
