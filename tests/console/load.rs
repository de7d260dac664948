//! Rates, sizes and lag in the console, and lists that are sorted by them.

use super::column;
use super::nodes::{EVERYTHING, Nodes, connect};
use super::records::start;
use crate::process::DEADLINE;
use crate::shell::scratch;
use serde_json::{Value, json};
use sordini_client::admin::{NewTopic, create_topics};
use sordini_client::{Str, group_offsets};
use sordini_wire::message::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};

fn last(rates: &Value) -> &Value {
    rates["points"].as_array().and_then(|points| points.last()).unwrap_or(&Value::Null)
}

#[test]
fn rates_disks_and_moves_cover_other_nodes_and_say_when_one_is_down() {
    let mut nodes = Nodes::start([&EVERYTHING; 3]);
    for topic in ["orders", "salaries", "_schemas --config cleanup.policy=compact"] {
        nodes.ok(&format!("topic create {topic} --partitions 3 --replicas 1"), "");
    }
    nodes.ok("acl add bob describe --topic orders --cluster", "");
    let [admin, bob] = ["admin", "bob"].map(|name| nodes.user(1, name));
    let on_node_2 = |topic: &str| {
        let leaders = column(&admin.get(&format!("topic?name={topic}"))["partitions"], "leader");
        let mut leaders = leaders.as_array().expect("leaders").iter();
        leaders.position(|leader| leader == 2).expect("one on each node") as i32
    };
    let places = ["orders", "salaries", "_schemas"].map(|topic| (topic, on_node_2(topic)));
    let partition = places[1].1;
    let value = json!({ "format": "text", "text": "x".repeat(1000) });
    let record = json!({ "topic": "salaries", "partition": partition, "value": value });
    let busy = admin.when("rates", |rates| {
        admin.post("records", &record);
        admin.status("records?topic=salaries");
        let is_busy = |key: &str| last(rates)[key].as_f64() > Some(0.0);
        is_busy("records_in") && is_busy("bytes_out") && last(rates)["unknown"] == 0
    });
    assert_eq!(busy["busiest"][0]["name"], "salaries");
    let same = |route: &str, key: &str| {
        let points = admin.when(route, |_| true)["points"].take();
        let mut points = points.as_array().expect("points").iter();
        let point = points.find(|point| point["time"] == last(&busy)["time"]).expect("kept");
        point[key].as_f64().expect("a rate")
    };
    let bytes = same("rates", "bytes_in");
    assert!((1000.0..1200.0).contains(&(bytes / same("rates", "records_in"))), "{busy}");
    for (route, rate) in
        [("topic=salaries", bytes), ("topic=orders", 0.0), ("node=2", bytes), ("node=1", 0.0)]
    {
        assert_eq!(same(&format!("rates?{route}"), "bytes_in"), rate, "{route}");
    }
    let disk = admin.get("broker?node=2");
    assert_eq!(column(&disk["rows"], "topic"), json!(["salaries", "orders", "_schemas"]));
    for route in ["rates", "broker?node=2"] {
        assert!(!bob.when(route, |_| true).to_string().contains("salaries"), "{route}");
    }
    assert_eq!(bob.status("rates?topic=salaries"), 403);
    let configs = admin.get("broker-configs?node=2")["configs"].take();
    let mut named = configs.as_array().expect("configs").iter();
    let id = named.find(|config| config["name"] == "broker.id").expect("its ID");
    assert!(id["value"] == "2" && id["description"].is_string(), "{id}");
    assert!(!configs.to_string().contains("user_alice"));

    nodes.brokers.pop();
    let partial = admin.when("rates", |rates| last(rates)["unknown"] == 1);
    assert!(last(&partial)["bytes_in"].is_number(), "{partial}");
    let disk = admin.when("broker?node=3", |_| true);
    assert_eq!(disk["bytes"], json!({ "value": null, "unknown": 3 }));
    assert!(disk["missing"].to_string().contains("from node 3"), "{disk}");

    let topics = places.map(|(name, partition_index)| {
        let replicas = Some(vec![2, 3]);
        let partitions =
            vec![ReassignablePartition { partition_index, replicas, ..Default::default() }];
        ReassignableTopic { name: name.into(), partitions, ..Default::default() }
    });
    let request =
        AlterPartitionReassignmentsRequest { topics: topics.into(), ..Default::default() };
    let moves = admin.when("reassignments", |moves| {
        let is_whole = moves["total"]["partitions"] == 3 && moves["missing"] == json!([]);
        if !is_whole {
            // It fails while the controller changes.
            let _ = connect(&nodes).call_controller(&request);
        }
        is_whole
    });
    assert_eq!(column(&moves["reassignments"], "topic"), json!(["salaries", "orders"]));
    assert_eq!(column(&moves["internal"], "topic"), json!(["_schemas"]));
    assert_eq!(moves["total"]["bytes"]["value"], moves["reassignments"][0]["bytes"]);
    assert_eq!(moves["total"]["down"], json!([3]));
}

#[test]
fn lag_is_a_lower_bound_where_records_wait_without_a_commit() {
    let dir = scratch();
    let (shell, visitor, mut cluster) = start(dir.path(), 3);
    shell.fed("produce t --partition 0", &"a\n".repeat(10));
    let offsets = [(("t".into(), 0), 4)].into();
    group_offsets::set(&mut cluster, &Str::from("g"), &offsets, DEADLINE).expect("committed");
    assert_eq!(visitor.get("group?name=g")["lag"], json!({ "value": "6", "unknown": 0 }));

    shell.fed("produce t --partition 1", &"b\n".repeat(1000));
    let (group, partial) = (visitor.get("group?name=g"), json!({ "value": "6", "unknown": 1 }));
    assert_eq!(group["lag"], partial);
    assert_eq!(group["uncommitted"], json!({ "partitions": 1, "records": "1000" }));
    assert_eq!(column(&group["partitions"], "lag"), json!(["6", null, "0"]));
    assert_eq!(visitor.get("groups?sort=-lag")["groups"][0]["lag"], partial);
    visitor.when("group-history?name=g", |history| {
        last(history)["at_least"] == "6" && last(history)["lag"].is_null()
    });
}

#[test]
fn a_list_is_sorted_before_it_is_paged() {
    let dir = scratch();
    let (shell, visitor, mut cluster) = start(dir.path(), 60);
    let topics = Vec::from_iter((10..70).map(|n| NewTopic::new(format!("a{n}"))));
    create_topics(&mut cluster, &topics, false).expect("created");
    shell.fed("produce t --partition 55", &"a\n".repeat(100));
    shell.fed("produce a69", &"a\n".repeat(9));
    for sort in ["-records", "-bytes"] {
        let first = visitor.get(&format!("topics?sort={sort}"))["topics"].take();
        assert_eq!([0, 1, 2].map(|at| &first[at]["name"]), ["t", "a69", "a10"], "{sort}");
    }
    assert_eq!(visitor.get("topics?sort=records&page=2")["topics"][10]["name"], "t");
    assert_eq!(visitor.get("topic?name=t&sort=-end")["partitions"][0]["partition"], 55);
    let row = &visitor.get("broker?node=1&partitions=true&filter=t")["rows"][0];
    assert_eq!(row["partition"], 55);
    assert_eq!(visitor.status("topics?sort=colour"), 400);
}
