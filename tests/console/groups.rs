//! Share and streams groups in the console and the REST proxy.

use super::column;
use super::nodes::{Nodes, connect};
use crate::http;
use crate::metrics::shown;
use crate::process::until;
use crate::share_tools::{join, settle, streams_member, take};
use serde_json::json;
use sordini_client::Acknowledgement;

#[test]
fn share_and_streams_groups_are_shown_and_reset() {
    let nodes = Nodes::start([&["--http-writes", "--http-rest"]; 3]);
    nodes.fill("jobs", "--replicas 3");
    nodes.ok("group reset billing --to 4 --topic jobs --execute", "");
    nodes.ok("group reset workers --share --to 0 --topic jobs --execute", "");
    let admin = nodes.user(2, "admin");
    let mut consumer = join(connect(&nodes), "workers");
    let held = take(&mut consumer, 4);
    settle(&mut consumer, &held[..1], Acknowledgement::Accept);
    settle(&mut consumer, &held[1..2], Acknowledgement::Release);

    let exactly = |value| json!({ "value": value, "unknown": 0 });
    let workers = admin.when("group?name=workers", |body| body["in_flight"] == exactly("2"));
    assert_eq!((&workers["lag"], &workers["redelivering"]), (&exactly("29"), &exactly("1")));
    assert_eq!(column(&workers["partitions"], "member_count"), json!([1, 1, 1]));
    assert_eq!(workers["missing"], json!([]));
    admin.when("group-history?name=workers", |body| body["points"].to_string().contains("\"29\""));
    assert_eq!(admin.status("reset-preview?group=workers&to=end"), 409);
    assert_eq!(nodes.user(2, "bob").status("group?name=workers"), 403);
    consumer.close().unwrap();
    let preview = admin.get("reset-preview?group=workers&to=-2");
    assert_eq!(column(&preview["offsets"], "new"), json!(["8", "8", "8"]));
    let offset = |index| json!({ "topic": "jobs", "partition": index, "offset": "8" });
    let reset = json!({ "group": "workers", "offsets": ([0, 1, 2].map(offset)) });
    assert_eq!(admin.post("reset", &reset).0, 200);
    admin.when("groups?topic=jobs", |body| body["groups"][1]["lag"] == exactly("6"));

    streams_member(&mut connect(&nodes));
    let app = admin.get("group?name=app");
    assert_eq!(app["members"][0]["tasks"]["active"], json!(["0_0", "0_1", "0_2"]));
    assert_eq!(app["topology"]["subtopologies"][0]["sources"], json!(["jobs"]));
    let groups = &admin.get("groups")["groups"];
    assert_eq!(column(groups, "type"), json!(["streams", "classic", "share"]));
    assert_eq!(column(groups, "member_count"), json!([1, 0, 0]));

    let rest = |path: &str| admin.ask(&format!("GET /v3/clusters{path}"), "", "");
    let id = rest("").1["data"][0]["cluster_id"].as_str().unwrap().to_owned();
    let listed = rest(&format!("/{id}/consumer-groups")).1;
    assert_eq!(column(&listed["data"], "consumer_group_id"), json!(["billing"]));
    let (status, body) = rest(&format!("/{id}/consumer-groups/workers/lags"));
    assert!(status == 404 && body.to_string().contains("is a share group"), "{body}");
    // The group's coordinator exports it, with the end offsets of the other leaders.
    let is_lag = |line: &str| {
        line.starts_with("kafka_consumergroup_lag_sum{consumergroup=\"workers\"")
            && line.ends_with(" 6")
    };
    let metrics = |broker| http::ask(shown(broker), "GET /metrics", "", "").1;
    until("the lag metric", || nodes.brokers.iter().any(|one| metrics(one).lines().any(is_lag)));
}
