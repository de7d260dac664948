//! The console's API: what it shows of a cluster, and to whom.

mod admin;
mod groups;
mod jar;
mod load;
mod nodes;
mod records;
mod sign_in;
mod values;

use crate::broker::Broker;
use crate::http;
use crate::metrics::{HTTP, shown};
use crate::process::until;
use crate::shell::{Shell, root, scratch};
use nodes::{EVERYTHING, MARKED, Nodes, Visitor};
use serde_json::{Value, json};

/// One member of each element.
fn column(rows: &Value, name: &str) -> Value {
    rows.as_array().expect("an array").iter().map(|row| row[name].clone()).collect()
}

fn record(topic: &str) -> Value {
    json!({ "topic": topic, "value": { "format": "text", "text": "pizza" } })
}

fn reset(group: &str, topics: &[&str]) -> Value {
    let offset = |topic| json!({ "topic": topic, "partition": 0, "offset": "1" });
    json!({ "group": group, "offsets": topics.iter().map(offset).collect::<Value>() })
}

#[test]
fn every_node_shows_the_whole_cluster_and_says_what_is_missing() {
    let nodes = Nodes::start([&EVERYTHING; 3]);
    nodes.fill("orders", "--replicas 3");
    nodes.fill("strict", "--replicas 3 --config min.insync.replicas=3");
    nodes.fill("single", "--replicas 1");
    nodes.ok("group reset billing --to 4 --topic orders --topic single --execute", "");
    let visitors = [1, 2].map(|node| nodes.user(node, "admin"));
    for admin in &visitors {
        let records = column(&admin.get("topics")["topics"], "records");
        assert_eq!(column(&records, "value"), json!(["30", "30", "30"]));
        assert_eq!(admin.get("group?name=billing")["lag"], json!({ "value": "36", "unknown": 0 }));
        admin.when("group-history?name=billing", |body| body["points"][0]["lag"] == "36");
    }

    nodes.brokers[2].signal("-STOP");
    // 400 if the node is already known to be down.
    let read = |n| format!("GET /messages?topic=single&partition={n}&from=0");
    let mut statuses = [0, 1, 2].map(|n| visitors[0].ask(&read(n), "", "").0);
    statuses.sort_unstable();
    assert!(matches!(statuses, [200, 200, 400 | 503]), "{statuses:?}");
    let partial = |value| json!({ "value": value, "unknown": 1 });
    // Before or after the others notice it, no part passes for the whole.
    let single = visitors[0].when("topic?name=single", |body| body["records"] == partial("20"));
    assert_ne!(single["missing"], json!([]));
    let health = json!({
        "partitions": 12, "offline": 1, "under_min_isr": 3, "under_replicated": 10,
        "reassigning": 0,
    });
    for admin in &visitors {
        let cluster = admin.when("cluster", |body| {
            body["health"] == health
                && column(&body["brokers"], "state") == json!(["up", "up", "down"])
                && [json!(1), json!(2)].contains(&body["controller"])
        });
        let problems = column(&cluster["problems"], "topic");
        assert_eq!(problems, json!(["single", "strict", "orders", "__consumer_offsets"]));
        assert_eq!(column(&cluster["problems"], "affected"), json!([1, 3, 3, 3]));
        let counts = ["topics", "internal_topics", "single_replica_topics"].map(|it| &cluster[it]);
        assert_eq!(counts, [4, 1, 1]);
        let groups = admin.when("groups", |body| body["groups"][0]["lag"] == partial("30"));
        assert!(groups["missing"].to_string().contains("partition single-"), "{groups}");
        let page = admin.when("records?topic=single", |body| body["scanned"] == "20");
        assert!(page["missing"].to_string().contains("there is no leader"), "{page}");
        assert_eq!(admin.status("reset-preview?group=billing&to=end"), 503);
    }
    for (factor, is_warned) in [(1, true), (2, false)] {
        let topic = json!({ "name": "new", "replication_factor": factor, "validate_only": true });
        until("the review of a new topic", || {
            let (status, checked) = visitors[0].post("topics", &topic);
            status == 200 && checked["warning"].is_string() == is_warned
        });
    }
    assert_eq!(visitors[1].post("records", &record("single")).0, 200, "two partitions are online");

    nodes.brokers[1].signal("-STOP");
    let alone = visitors[0].when("cluster", |body| {
        column(&body["brokers"], "state").as_array().expect("states")[1..] == ["down", "down"]
            && body["missing"].to_string().contains("Node 1 is not ready")
    });
    assert_eq!(alone["controller"], Value::Null);
}

#[test]
fn users_and_guests_see_and_do_only_what_they_may() {
    let mut nodes = Nodes::start([&EVERYTHING; 3]);
    ["orders", "salaries"].into_iter().for_each(|topic| nodes.fill(topic, "--replicas 3"));
    for group in ["billing", "payroll"] {
        nodes.ok(
            &format!("group reset {group} --to 4 --topic orders --topic salaries --execute"),
            "",
        );
    }
    nodes.ok("acl add bob describe --topic orders --group billing", "");
    nodes.ok("acl add alice read,write --topic orders", "");
    nodes.ok("acl add alice read --group billing", "");
    nodes.brokers.pop();
    let [admin, alice, bob] = ["admin", "alice", "bob"].map(|name| nodes.user(2, name));
    let guest = Visitor::of(&nodes.brokers[1]);
    admin.when("cluster", |body| body["health"]["under_replicated"] == 9);
    admin.when("group?name=billing", |body| body["lag"]["value"] == "36");

    let topics = alice.when("topics?internal=true", |body| body["paging"]["total"] == 1);
    assert_eq!(column(&topics["topics"], "name"), json!(["orders"]));
    assert_eq!(topics["topics"][0]["bytes"]["value"], Value::Null);
    assert_eq!((&topics["topics"][0]["rates"], &topics["hidden"]), (&Value::Null, &json!(0)));
    assert!(topics["missing"].to_string().contains("Describe ACL on the cluster"), "{topics}");
    let groups = alice.when("groups", |body| body["groups"][0]["lag"]["value"] == "18");
    assert_eq!(column(&groups["groups"], "name"), json!(["billing"]));
    assert_eq!(groups["groups"][0]["lag"]["unknown"], 1, "the lag in salaries is hidden");
    for (visitor, lag, is_exact) in [(&admin, "36", true), (&alice, "18", false)] {
        visitor.when("group-history?name=billing", |body| {
            body["points"][0]["at_least"] == lag && body["points"][0]["lag"].is_string() == is_exact
        });
    }
    for route in ["cluster", "group?name=billing", "groups?topic=salaries"] {
        let body = alice.when(route, |_| true).to_string();
        assert!(!body.contains("salaries") && !body.contains("payroll"), "{body}");
    }
    assert_eq!(alice.when("groups?topic=salaries", |_| true)["groups"], json!([]));
    assert_eq!(guest.get("groups")["paging"]["total"], 2);
    let hidden = |visitor: &Visitor| visitor.when("cluster", |_| true)["hidden_topics"].clone();
    assert_eq!([&admin, &alice].map(hidden), [json!(0), Value::Null]);
    nodes.ok("acl add bob describe --cluster", "");
    bob.when("cluster", |body| body["hidden_topics"] == 2);
    bob.when("broker?node=1", |body| body["bytes"]["unknown"] == 1);
    bob.when("reassignments", |body| body["missing"].to_string().contains("ACLs hide"));
    nodes.ok("acl delete bob describe --cluster", "");
    bob.when("cluster", |body| body["hidden_topics"].is_null());

    let everybody = [&admin, &alice, &bob, &guest];
    for (route, expected) in [
        ("cluster", [200, 200, 200, 200]),
        ("topic?name=orders", [200, 200, 200, 200]),
        ("topic?name=salaries", [200, 403, 403, 200]),
        ("topic?name=absent", [404, 403, 403, 404]),
        ("topic-configs?name=orders", [200, 403, 403, 403]),
        ("records?topic=orders", [200, 200, 403, 403]),
        ("records?topic=salaries", [200, 403, 403, 403]),
        ("group?name=payroll", [200, 403, 403, 200]),
        ("group-history?name=payroll", [200, 403, 403, 200]),
        ("reassignments", [200, 403, 403, 200]),
        ("balance", [200, 403, 403, 200]),
        ("balance?without=9", [400, 403, 403, 400]),
        ("rates", [200, 403, 403, 200]),
        ("rates?topic=orders", [200, 403, 403, 200]),
        ("broker?node=1", [200, 403, 403, 200]),
        ("broker?node=9", [404, 403, 403, 404]),
        ("broker-configs?node=1", [200, 403, 403, 403]),
        ("group-configs?name=billing", [200, 403, 403, 403]),
        ("topic-transactions?name=orders", [200, 200, 403, 403]),
        ("download?topic=orders&records=0:1", [200, 200, 403, 403]),
        ("acls", [200, 403, 403, 403]),
        ("reset-preview?group=billing&to=end", [200, 200, 403, 403]),
        ("reset-preview?group=billing&to=end&topic=salaries", [200, 403, 403, 403]),
    ] {
        until(route, || everybody.map(|visitor| visitor.status(route)) == expected);
    }
    let topic = json!({ "name": "new", "replication_factor": 1 });
    for (route, body, expected) in [
        ("topics", topic, [200, 403, 403, 403]),
        ("records", record("orders"), [200, 200, 403, 403]),
        ("records", record("salaries"), [200, 403, 403, 403]),
        ("reset", reset("payroll", &["orders"]), [200, 403, 403, 403]),
    ] {
        assert_eq!(everybody.map(|visitor| visitor.post(route, &body).0), expected, "{body}");
    }
    let committed = || admin.get("group?name=billing")["partitions"][0]["committed"].clone();
    assert_eq!(alice.post("reset", &reset("billing", &["orders", "salaries"])).0, 403);
    assert_eq!(committed(), "4", "not even in part");
    assert_eq!(alice.post("reset", &reset("billing", &["orders"])).0, 200);
    assert_eq!(committed(), "1");
    let acls = admin.get("acls?filter=BOB");
    assert_eq!(column(&acls["acls"], "name"), json!(["orders", "billing"]));

    nodes.ok("group reset bonus --to 4 --topic salaries --execute", "");
    nodes.ok("acl add alice describe --group bonus", "");
    alice.when("group?name=bonus", |body| body["lag"]["unknown"] == 1);
}

#[test]
fn assignments_name_only_topics_that_the_user_may_describe() {
    let nodes = Nodes::start([&["--http-rest"], &[], &[]]);
    for topic in ["orders", "salaries"] {
        nodes.ok(&format!("topic create {topic} --partitions 1"), "");
    }
    nodes.ok("acl add alice describe --topic orders --group billing", "");
    let [admin, alice] = ["admin", "alice"].map(|name| nodes.user(1, name));
    let instance = "/consumers/billing/instances/one";
    assert_eq!(admin.ask("POST /consumers/billing", "", r#"{"name": "one"}"#).0, 200);
    let topics = r#"{"topics": ["orders", "salaries"]}"#;
    assert_eq!(admin.ask(&format!("POST {instance}/subscription"), "", topics).0, 204);
    until("the assignment", || {
        admin.ask(&format!("GET {instance}/records?timeout=100"), "", "");
        let (_, group) = admin.ask("GET /console/group?name=billing", "", "");
        group["topics"] == json!(["orders", "salaries"])
    });
    let group = alice.when("group?name=billing", |body| body["members"][0]["partitions"] == 1);
    assert!(!group.to_string().contains("salaries"), "{group}");
}

#[test]
fn records_and_changes_need_their_options() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &HTTP) };
    shell.fed("produce orders", "pizza\n");
    let visitor = Visitor::of(&shell.broker);
    let topic = json!({ "name": "new" });
    let changes = [("topics", topic), ("records", record("orders")), ("reset", reset("g", &[]))];
    for (route, body) in changes {
        let (status, error) = visitor.post(route, &body);
        assert!(status == 403 && error.to_string().contains("--http-writes"), "{error}");
    }
    let download = "download?topic=orders&records=0:0";
    for route in ["records?topic=orders", download, "reset-preview?group=g&to=end"] {
        assert_eq!(visitor.status(route), 403, "{route}");
    }
    assert_eq!(visitor.get("topic-rights?name=orders")["produce"], false);
    assert_eq!(visitor.get("acls")["enforced"], false);

    let (_, index) = http::ask(shown(&shell.broker), "GET /", "", "");
    for entry in std::fs::read_dir(root().join("http/src/console/page")).expect("the page") {
        let file = entry.expect("an entry");
        let line = format!("GET /console/page/{}", file.file_name().display());
        let name = format!("\"console/page/{}\"", file.file_name().display());
        assert!(name.contains(".html") || index.contains(&name), "{name} is not preloaded");
        let text = std::fs::read_to_string(file.path()).expect("text");
        assert!(http::ask(shown(&shell.broker), &line, "", "") == (200, text), "{line}");
    }
}

#[test]
fn only_a_marked_post_from_the_console_changes_anything() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &[&HTTP[..], &EVERYTHING].concat());
    let (visitor, body) = (Visitor::of(&broker), json!({ "name": "orders" }).to_string());
    let from = |header: &str| format!("{MARKED}{header}\r\n");
    for headers in
        ["".into(), from("Origin: http://other.example"), from("Sec-Fetch-Site: cross-site")]
    {
        assert_eq!(visitor.ask("POST /console/topics", &headers, &body).0, 403, "{headers}");
    }
    let long = format!("topic?name={}", "x".repeat(40_000));
    for (route, status) in [
        ("topic?name=orders", 404),
        ("records?topic=orders", 404),
        ("group?name=billing", 404),
        ("reset-preview?group=billing&to=end", 404),
        ("reset?group=billing", 404),
        ("topics?name=orders", 400),
        (&long, 400),
    ] {
        assert_eq!(visitor.status(route), status, "{route}");
    }
    assert_eq!(visitor.post("topics", &json!({ "name": "orders", "validate_only": true })).0, 200);
    assert_eq!(visitor.post("topics", &json!({ "name": "a b" })).0, 400);
    assert_eq!(visitor.post("records", &record("orders")).0, 404);
    assert_eq!(visitor.get("topics?internal=true")["topics"], json!([]));

    let own = from(&format!("Origin: http://{}", shown(&broker)));
    assert_eq!(visitor.ask("POST /console/topics", &own, &body).0, 200);
    assert_eq!(visitor.ask("POST /console/topics", &own, &body).0, 409);
    let odd = json!({ "topic": "orders", "value": { "format": "hex", "text": "abc" } });
    assert_eq!(visitor.post("records", &odd).0, 400);
    assert_eq!(visitor.post("records", &json!({ "topic": "orders" })).0, 422, "no tombstone");
    assert_eq!(visitor.get("topic?name=orders")["records"]["value"], "0");
}
