//! Users and ACLs on three nodes, one of which is down.

use super::{Api, JSON_V2};
use crate::ports::reserve;
use crate::process::until;
use crate::secured_cluster::SecuredCluster;
use serde_json::Value::Null;
use serde_json::{Value, json};
use sordini_wire::message::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};

fn acl(kind: &str, name: &str, operation: &str) -> Value {
    json!({ "resource_type": kind, "resource_name": name, "pattern_type": "LITERAL",
            "principal": "User:alice", "host": "*", "operation": operation, "permission": "ALLOW" })
}

/// One field of each resource in a list.
fn column((status, list): (u16, Value), field: &str) -> Value {
    assert_eq!(status, 200, "{list}");
    list["data"].as_array().expect("a list").iter().map(|one| one[field].clone()).collect()
}

#[test]
fn acls_apply_and_an_offline_partition_fails_alone() {
    let ports = [(); 3].map(|()| reserve());
    let mut cluster = SecuredCluster::found(|_, id| {
        ["--http", &ports[id - 1].to_string(), "--http-rest"].map(String::from).into()
    });
    cluster.ok(1, "user add alice", "secret\n");
    let admin = Api::new(ports[0], "admin:CHANGE-ME");
    let placed = json!({ "0": [1], "1": [2], "2": [3] });
    for name in ["orders", "news", "salaries"] {
        let new = json!({ "topic_name": name, "replicas_assignments": placed });
        assert_eq!(admin.v3("POST /topics", &new).0, 201);
    }
    until("the group", || {
        let reset = "group reset readers --topic orders --to beginning --execute";
        cluster.run(1, reset, "").status.success()
    });
    cluster.stop(3);

    assert_eq!(admin.v3("POST /acls", &acl("TOPIC", "orders", "WRITE")).0, 201);
    let more = [acl("TOPIC", "news", "DESCRIBE"), acl("GROUP", "a", "READ")];
    assert_eq!(admin.v3("POST /acls:batch", &json!({ "data": more })).0, 204);
    assert_eq!(admin.v3("POST /acls", &acl("TOPIC", "orders", "ANY")).0, 400);
    let found = admin.v3("GET /acls?resource_type=topic&principal=User:alice", &Null);
    assert_eq!(column(found, "resource_name"), json!(["news", "orders"]));
    let delete = "DELETE /acls?resource_type=GROUP&pattern_type=ANY&operation=ANY&permission=ANY";
    assert_eq!(admin.v3("DELETE /acls?resource_type=GROUP", &Null).0, 400);
    assert_eq!(admin.v3(&format!("{delete}&principle=User:bob"), &Null).0, 400);
    assert_eq!(column(admin.v3(delete, &Null), "resource_name"), json!(["a"]));

    let alice = Api::new(ports[0], "alice:secret");
    let leaders = || column(alice.v3("GET /topics/orders/partitions", &Null), "leader");
    until("the leaders", || {
        let all = leaders();
        all[0].is_object() && all[1].is_object() && !all.to_string().contains("replicas/3")
    });
    assert_eq!(leaders()[2], Null);
    assert_eq!(column(alice.v3("GET /topics", &Null), "topic_name"), json!(["news", "orders"]));
    let orders = alice.v3("GET /topics/orders?include_authorized_operations=true", &Null).1;
    assert_eq!(orders["authorized_operations"], json!(["WRITE", "DESCRIBE"]));
    let records = [2, 0, 1, 0].map(|n| json!({ "key": { "b": 1, "a": 2 }, "partition": n }));
    let records = json!({ "records": records });
    let (status, body) = alice.send("POST /topics/orders", JSON_V2, &records);
    let results = body["offsets"].as_array().expect("results").iter();
    let results: Value = results.map(|one| json!([one["error_code"], one["offset"]])).collect();
    assert_eq!((status, results), (200, json!([[50003, null], [null, 0], [null, 0], [null, 1]])));
    let again = alice.v3("POST /topics/orders/records", &json!({ "partition_id": 2 })).1;
    assert!(again["message"].to_string().contains("partition 2 of orders is offline"), "{again}");
    for _ in 0..3 {
        let (status, body) = alice.v3("POST /topics/orders/records", &json!({}));
        assert!(status == 200 && body["partition_id"] != 2, "{body}");
    }

    let record = json!({ "partition_id": 0 });
    let records = json!({ "records": [{ "partition": 0 }] });
    assert_eq!(alice.send("POST /topics/news", JSON_V2, &records).0, 403);
    for (line, body) in [
        ("POST /topics/news/records", record.clone()),
        ("POST /topics/salaries/records", record),
        ("GET /topics/salaries", Null),
        ("POST /topics", json!({ "topic_name": "mine" })),
        ("PATCH /topics/orders", json!({ "partitions_count": 9 })),
        ("DELETE /topics/orders", Null),
        ("GET /topics/orders/configs", Null),
        ("PUT /topics/orders/configs/retention.ms", json!({ "value": "1" })),
        ("GET /brokers/2/configs", Null),
        ("DELETE /broker-configs/log.roll.ms", Null),
        ("GET /topics/-/partitions/-/reassignment", Null),
        ("GET /consumer-groups/readers/lags", Null),
        ("GET /acls", Null),
        ("POST /acls", acl("TOPIC", "salaries", "READ")),
        (delete, Null),
    ] {
        let (status, said) = alice.v3(line, &body);
        assert_eq!(status, 403, "{line}: {said}");
    }
    assert_eq!(column(alice.v3("GET /topics/-/configs", &Null), "name"), json!([]));
    assert_eq!(column(alice.v3("GET /consumer-groups", &Null), "state"), json!([]));

    let get = |path: &str| admin.v3(&format!("GET {path}"), &Null);
    until("two brokers", || column(get("/brokers"), "broker_id") == json!([1, 2]));
    assert_eq!((get("/brokers/3").0, get("/brokers/3/configs").0), (200, 503));
    assert_eq!(get("/brokers/2/configs/node.id").1["value"], "2");
    assert_eq!(get("/brokers/-/configs").0, 200);
    assert!(
        column(get("/brokers/3/partition-replicas"), "topic_name").to_string().contains("news")
    );
    assert_eq!(column(get("/consumer-groups"), "consumer_group_id"), json!(["readers"]));
    let summary = get("/consumer-groups/readers/lag-summary").1;
    assert_eq!(json!([summary["total_lag"], summary["offline_partitions"]]), json!([6, 1]));

    // The offline partition cannot be copied, so its reassignment stays in progress.
    let replicas = Some(vec![1]);
    let moved = ReassignablePartition { partition_index: 2, replicas, ..Default::default() };
    let topic =
        ReassignableTopic { name: "news".into(), partitions: vec![moved], ..Default::default() };
    let request = AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() };
    cluster.client(1).call_controller(&request).expect("a response");
    for topic in ["-", "news"] {
        let all = get(&format!("/topics/{topic}/partitions/-/reassignment"));
        assert_eq!(column(all, "adding_replicas"), json!([[1]]));
    }
    assert_eq!(get("/topics/news/partitions/2/reassignment").1["removing_replicas"], json!([3]));
    assert_eq!(get("/topics/news/partitions/0/reassignment").0, 404);
}
