//! The changes that need `--http-admin`.

use super::column;
use super::nodes::{ADMIN, EVERYTHING, MARKED, Nodes, Visitor, connect};
use crate::broker::Broker;
use crate::metrics::HTTP;
use crate::process::until;
use crate::share_tools::streams_member;
use crate::shell::{Shell, scratch};
use serde_json::{Value, json};

const REGISTER: &str = "POST /console/registry/subjects/orders-value/versions";
const INT: &str = r#"{"schema": "\"int\""}"#;

fn acls(user: &str, operations: &[&str], kind: &str, name: &str) -> Value {
    json!({ "principal": format!("User:{user}"), "host": "*", "allows": true,
            "operations": operations, "kind": kind, "name": name, "prefixed": false })
}

/// One of each change, in an order in which all succeed.
fn changes(id: &Value) -> [(&'static str, Value); 10] {
    let quota = json!({ "entity": { "user": "carol" }, "values": { "producer_byte_rate": 1024 } });
    [
        ("topic-configs", json!({ "name": "orders", "configs": [["retention.ms", "3600000"]] })),
        ("partitions", json!({ "name": "orders", "partitions": 4 })),
        (
            "delete-records",
            json!({ "topic": "orders", "id": id, "offsets": [[0, "4"], [1, "10"]] }),
        ),
        ("delete-group", json!({ "name": "billing" })),
        ("acls", acls("carol", &["read", "write"], "topic", "orders")),
        ("delete-acls", acls("carol", &["write"], "topic", "orders")),
        ("user", json!({ "name": "carol", "password": "pw" })),
        ("delete-user", json!({ "name": "dave" })),
        ("quota", quota),
        ("delete-topic", json!({ "name": "orders", "id": id })),
    ]
}

#[track_caller]
fn expect(visitor: &Visitor, route: &str, body: &Value, status: u16) -> String {
    let (got, response) = visitor.post(route, body);
    assert_eq!(got, status, "{route} {body}: {response}");
    response.to_string()
}

#[test]
fn acls_decide_each_change_while_a_node_is_down() {
    let root =
        "listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config=S required user_root=x;";
    let scram = ["--set", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512", "--set", root];
    let options = [&ADMIN[..], &scram].concat();
    let mut nodes = Nodes::start([&options; 3]);
    nodes.fill("orders", "--replicas 3");
    nodes.fill("single", "--replicas 1");
    nodes.ok("topic create jobs --partitions 3 --replicas 3", "");
    nodes.ok("group reset billing --to 4 --topic orders --execute", "");
    nodes.ok("group reset workers --share --to 0 --topic jobs --execute", "");
    nodes.ok("user add dave", "pw\n");
    nodes.ok("acl add bob describe --topic orders --group billing --cluster", "");
    nodes.user(1, "admin").register("first", "\"int\"");
    nodes.brokers.pop();
    let [admin, alice, bob] = ["admin", "alice", "bob"].map(|name| nodes.user(2, name));
    let guest = Visitor::of(&nodes.brokers[1]);
    admin.when("cluster", |body| {
        let count = |name: &str| body["health"][name].as_i64().unwrap_or_default();
        count("offline") == 1 && count("under_replicated") == count("partitions") - 2
    });
    let id = admin.get("topic?name=orders")["id"].clone();

    // Bob may see all of it, and alice nothing.
    for visitor in [&alice, &bob, &guest] {
        changes(&id).iter().for_each(|(route, body)| _ = expect(visitor, route, body, 403));
        assert_eq!(visitor.ask(REGISTER, MARKED, INT).0, 403);
        assert_eq!(visitor.status("delete-records-preview?topic=orders&before=end"), 403);
        assert_eq!(visitor.status("quotas"), 403);
    }
    assert_eq!([&alice, &bob, &guest].map(|one| one.status("users")), [403, 200, 403]);
    assert_eq!(bob.get("topic-rights?name=orders")["delete"], false);
    assert_eq!(bob.get("acls")["may_edit"], false);
    assert_eq!(admin.get("topic?name=orders")["records"]["value"], "30");

    let root = json!({ "name": "root", "password": "new" });
    assert!(expect(&admin, "user", &root, 409).contains("JAAS"));
    expect(&bob, "user", &root, 403);

    let all = ["alter", "alter-configs", "delete", "write"];
    expect(&admin, "acls", &acls("alice", &all, "topic", "orders"), 200);
    expect(&admin, "acls", &acls("alice", &["delete"], "group", "billing"), 200);
    expect(&admin, "acls", &acls("alice", &all[..2], "cluster", "kafka-cluster"), 200);
    until("the ACLs", || [1, 2].map(|node| nodes.user(node, "alice").status("quotas")) == [200; 2]);
    let preview = alice.get("delete-records-preview?topic=orders&partitions=0-1&before=-3");
    assert_eq!(column(&preview["offsets"], "deleted"), json!(["7", "7"]));
    let [others @ .., (delete, deletion)] = changes(&id);
    others.iter().for_each(|(route, body)| _ = expect(&alice, route, body, 200));
    assert_eq!(alice.ask(REGISTER, MARKED, INT).0, 200);

    admin.when("topic-configs?name=orders", |body| body["configs"][0]["value"] == "3600000");
    let starts = json!(["4", "10", "0", "0"]);
    admin.when("topic?name=orders", |body| column(&body["partitions"], "start") == starts);
    admin.when("acls?filter=carol", |body| column(&body["acls"], "operation") == json!(["read"]));
    admin.when("users", |body| column(&body["users"], "name") == json!(["carol"]));
    admin.when("quotas", |body| body["quotas"][0]["values"]["producer_byte_rate"] == 1024.0);
    assert_eq!(admin.status("group?name=billing"), 404);
    until("carol's login", || nodes.user(1, "carol").status("records?topic=orders") == 200);
    expect(&alice, delete, &deletion, 200);
    until("the deletion", || admin.status("topic?name=orders") == 404);

    let (status, offline) =
        admin.ask("GET /console/delete-records-preview?topic=single&before=1", "", "");
    assert!(status == 503 && offline.to_string().contains("no leader"), "{offline}");
    let (mut cluster, app) = (connect(&nodes), json!({ "name": "app" }));
    let mut member = streams_member(&mut cluster);
    assert!(expect(&admin, "delete-group", &app, 409).contains("active members"));
    member.member_epoch = -1;
    let coordinator = cluster.coordinator(&member.group_id).unwrap();
    assert_eq!(cluster.broker(coordinator).unwrap().call(&member).unwrap().error_code, 0);
    expect(&admin, "delete-group", &app, 200);
    expect(&admin, "delete-group", &json!({ "name": "workers" }), 200);
    assert_eq!(admin.get("groups")["groups"], json!([]));
}

#[test]
fn the_older_options_allow_no_administration() {
    for options in [&[][..], &EVERYTHING] {
        let dir = scratch();
        let shell = Shell { broker: Broker::start(dir.path(), &[&HTTP[..], options].concat()) };
        shell.fed("produce orders", "pizza\n");
        let visitor = Visitor::of(&shell.broker);
        for (route, body) in changes(&visitor.get("topic?name=orders")["id"]) {
            assert!(expect(&visitor, route, &body, 403).contains("--http-admin"));
        }
        assert_eq!(visitor.ask(REGISTER, MARKED, INT).0, 403);
        assert_eq!(visitor.get("topic-rights?name=orders")["delete"], false);
        assert_eq!(visitor.get("users")["may_edit"], false);
    }
}

#[test]
fn foreign_stale_and_malformed_changes_are_refused() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &[&HTTP[..], &ADMIN].concat()) };
    let visitor = Visitor::of(&shell.broker);
    shell.ok("topic create orders");
    let stale = visitor.get("topic?name=orders")["id"].clone();
    expect(&visitor, "delete-topic", &json!({ "name": "orders", "id": stale }), 200);
    shell.ok("topic create orders --partitions 1 --config cleanup.policy=compact");
    let id = visitor.get("topic?name=orders")["id"].clone();
    let from = |header: &str| format!("{MARKED}{header}\r\n");
    for headers in ["".into(), from("Origin: http://a.example"), from("Sec-Fetch-Site: cross-site")]
    {
        let all = changes(&id).map(|(route, body)| (format!("POST /console/{route}"), body));
        let schemas = [REGISTER, "PUT /console/registry/config", "DELETE /console/registry/config"];
        for (line, body) in all.into_iter().chain(schemas.map(|line| (line.into(), json!({})))) {
            assert_eq!(visitor.ask(&line, &headers, &body.to_string()).0, 403, "{line} {headers}");
        }
    }

    visitor.register("s", "\"int\"");
    let schemas = visitor.get("topic?name=_schemas")["id"].clone();
    let cut = |id: &Value, offset| json!({ "topic": "orders", "id": id, "offsets": [[0, offset]] });
    let config = |value: &str| json!({ "name": "orders", "configs": [["retention.ms", value]] });
    let mut host = acls("a", &["read"], "topic", "t");
    host["host"] = json!("localhost");
    for (route, body, status, why) in [
        ("delete-topic", json!({ "name": "orders", "id": stale }), 409, "a new one"),
        ("delete-topic", json!({ "name": "_schemas", "id": schemas }), 400, "internal"),
        ("delete-records", cut(&stale, "0"), 409, "a new one"),
        ("delete-records", cut(&id, "-1"), 400, "expected an offset"),
        ("delete-records", cut(&id, "0"), 400, "cleanup.policy"),
        ("topic-configs", config("soon"), 400, "retention.ms"),
        ("topic-configs", config(&"1".repeat(40_000)), 400, "at most"),
        ("partitions", json!({ "name": "orders", "partitions": 1 }), 400, "INVALID_PARTITIONS"),
        ("delete-group", json!({ "name": "absent" }), 404, "absent"),
        ("acls", host, 400, "IP address"),
        ("delete-acls", acls("a", &["any"], "topic", "t"), 400, "unknown operation"),
        ("user", json!({ "name": "a", "password": "" }), 400, "password"),
        ("user", json!({ "name": "a\0b", "password": "pw" }), 400, "NUL"),
        ("delete-user", json!({ "name": "a" }), 404, "no SCRAM user"),
        ("quota", json!({ "entity": { "user": null }, "values": { "speed": 1 } }), 400, "speed"),
    ] {
        let response = expect(&visitor, route, &body, status);
        assert!(response.contains(why), "{route}: {response}");
    }
    assert_eq!(visitor.get("topic?name=orders")["id"], id);
}
