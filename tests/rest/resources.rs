//! The resources of version 3.

use super::{Api, JSON_V2, REST};
use crate::broker::Broker;
use crate::process::until;
use crate::shell::{Shell, scratch};
use serde_json::Value::Null;
use serde_json::{Value, json};
use std::collections::BTreeSet;

#[test]
fn topics_and_configs_are_changed() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &REST) };
    let api = Api::of(&shell.broker);
    let mut new = json!({ "topic_name": "t", "partitions_count": 2, "validate_only": true,
                          "configs": [{ "name": "retention.ms", "value": "-1" }] });
    assert_eq!((api.v3("POST /topics", &new).0, api.v3("GET /topics/t", &Null).0), (200, 404));
    new["validate_only"] = false.into();
    let (status, made) = api.v3("POST /topics", &new);
    assert_eq!((status, &made["partitions_count"]), (201, &json!(2)), "{made}");
    assert_eq!(api.v3("POST /topics", &new).1["error_code"], 40002);
    assert_eq!(api.v3("POST /topics", &json!({ "topic_name": "a b" })).1["error_code"], 42206);
    let grown = api.v3("PATCH /topics/t", &json!({ "partitions_count": 3 }));
    assert_eq!((grown.0, &grown.1["partitions_count"]), (200, &json!(3)));
    assert_eq!(api.v3("PATCH /topics/t", &json!({ "partitions_count": 1 })).0, 400);

    let node = api.v3("GET /brokers", &Null).1["data"][0]["broker_id"].take();
    for (configs, key, source) in [
        ("/topics/t/configs".to_owned(), "segment.ms", "DYNAMIC_TOPIC_CONFIG"),
        (format!("/brokers/{node}/configs"), "log.roll.ms", "DYNAMIC_BROKER_CONFIG"),
        ("/broker-configs".to_owned(), "log.roll.ms", "DYNAMIC_DEFAULT_BROKER_CONFIG"),
    ] {
        let get = || api.v3(&format!("GET {configs}/{key}"), &Null).1;
        let batch = |body: Value| api.v3(&format!("POST {configs}:alter"), &body).0;
        assert_eq!(api.v3(&format!("PUT {configs}/{key}"), &json!({ "value": "6000" })).0, 204);
        assert_eq!(
            json!([get()["value"], get()["synonyms"][0]["source"]]),
            json!(["6000", source])
        );
        let set = json!([{ "name": key, "value": "7000" }]);
        assert_eq!(batch(json!({ "data": set, "validate_only": true })), 204);
        assert_eq!(batch(json!({ "data": [{ "name": key }] })), 400);
        assert_eq!(
            batch(json!({ "data": [{ "name": key, "operation": "ADD", "value": "1" }] })),
            400
        );
        assert_eq!(batch(json!({ "data": [{ "name": key, "value": "soon" }] })), 400);
        assert_eq!(get()["value"], "6000");
        assert_eq!((batch(json!({ "data": set })), get()["value"].take()), (204, json!("7000")));
        assert_eq!(api.v3(&format!("DELETE {configs}/{key}"), &Null).0, 204);
        assert_ne!(get()["source"], source);
    }
    let configs = json!([{ "name": "segment.ms", "value": "8000" }]);
    let data = ["t", "missing"].map(|name| json!({ "topic_name": name, "configs": configs }));
    let (status, body) = api.v3("POST /topics/-/configs:alter", &json!({ "data": data }));
    assert_eq!((status, &body["failures"][0]["topic_name"]), (207, &json!("missing")), "{body}");
    assert!(api.v3("GET /topics/-/configs", &Null).1.to_string().contains("\"8000\""));

    let record = json!({
        "partition_id": 1, "timestamp": "2026-01-02T03:04:05.006Z",
        "headers": [{ "name": "h", "value": "dg==" }],
        "key": { "type": "STRING", "data": "k" }, "value": { "type": "BINARY", "data": "dg==" },
    });
    let (status, written) = api.v3("POST /topics/t/records", &record);
    assert_eq!((status, &written["offset"]), (200, &json!(0)), "{written}");
    assert_eq!(shell.ok("consume t --format %p,%k,%v,%h,%T"), "1,k,v,h=v,1767323045006");
    assert_eq!((api.v3("DELETE /topics/t", &Null).0, api.v3("GET /topics/t", &Null).0), (204, 404));
    assert_eq!(api.send("GET /v3/clusters/other/topics", JSON_V2, &Null).0, 404);
}

/// Adds the links in a response. Of a list of configs, only the first counts.
fn links(value: &Value, found: &mut Vec<String>) {
    match value {
        Value::Array(all) => {
            let is_long = all.first().is_some_and(|first| first["synonyms"].is_array());
            all.iter().take(if is_long { 1 } else { all.len() }).for_each(|one| links(one, found));
        }
        Value::Object(all) => all.iter().for_each(|(name, value)| match (&**name, value) {
            ("self" | "related", Value::String(url)) => found.push(url.clone()),
            // A partition has this resource only while it is reassigned.
            ("reassignment", _) => {}
            _ => links(value, found),
        }),
        _ => {}
    }
}

#[test]
fn groups_show_their_lag_and_all_links_resolve() {
    let dir = scratch();
    let secured = ["--set", crate::certificates::AUTHORIZER, "--set", "super.users=User:ANONYMOUS"];
    let args = [&REST[..], &secured, &["--http-token", "t"]].concat();
    let shell = Shell { broker: Broker::start(dir.path(), &args) };
    let api = Api::new(shell.broker.http.expect("a port"), "anyone:t");
    shell.ok("topic create t --partitions 2");
    shell.ok("acl add a&b read --topic t");
    shell.fed("produce t --partition 1", "1\n2\n3\n");
    let (group, send) = ("a%2Fb%20c", |line: &str, body| api.send(line, JSON_V2, &body));
    let instance = format!("/consumers/{group}/instances/c");
    let wish = json!({ "name": "c", "format": "json", "auto.commit.enable": "false" });
    assert_eq!(send(&format!("POST /consumers/{group}"), wish).0, 200);
    assert_eq!(send(&format!("POST {instance}/subscription"), json!({ "topics": ["t"] })).0, 204);
    let get = |path: &str| api.v3(&format!("GET /consumer-groups/{group}{path}"), &Null).1;
    until("a stable group", || {
        send(&format!("GET {instance}/records?timeout=100"), Null);
        get("")["state"] == "STABLE"
    });
    let offsets =
        [(0, -1), (1, 0)].map(|(p, o)| json!({ "topic": "t", "partition": p, "offset": o }));
    let committed = send(&format!("POST {instance}/offsets"), json!({ "offsets": offsets }));
    assert_eq!(committed.0, 204, "{}", committed.1);
    let (summary, consumer) = (get("/lag-summary"), get("/consumers")["data"][0].take());
    let fields = ["total_lag", "max_lag", "max_lag_partition_id", "max_lag_consumer_id"];
    assert_eq!(json!(fields.map(|name| &summary[name])), json!([2, 2, 1, consumer["consumer_id"]]));
    let lag = get("/lags")["data"][0].take();
    assert_eq!(json!([lag["current_offset"], lag["log_end_offset"]]), json!([1, 3]));
    assert_eq!(api.v3("GET /consumer-groups/missing", &Null).0, 404);
    assert_eq!(api.v3("PUT /broker-configs/log.roll.ms", &json!({ "value": "9000" })).0, 204);

    let base = format!("http://{}", api.addr);
    let (mut open, mut seen) = (vec![format!("{base}/v3/clusters")], BTreeSet::new());
    let mut kinds = BTreeSet::new();
    while let Some(url) = open.pop() {
        if url.contains("__consumer_offsets/") || !seen.insert(url.clone()) {
            continue;
        }
        let (status, body) = send(&format!("GET {}", url.strip_prefix(&base).expect(&url)), Null);
        assert_eq!((status, &body["metadata"]["self"].is_string()), (200, &true), "{url}: {body}");
        assert!(url.contains("/acls") || body["metadata"]["self"] == url, "{url}: {body}");
        kinds.insert(body["kind"].to_string());
        links(&body, &mut open);
    }
    assert_eq!(kinds.len(), 26, "{kinds:?}");
}
