//! Faults that hold a request while something else happens.

use super::*;
use crate::process::until;
use crate::tester::Tester;
use serde_json::json;
use sordini_broker::testing::Fault;
use sordini_wire::message::consumer_group_heartbeat::*;
use std::sync::mpsc::channel;

fn path(created: &Value) -> String {
    let url = created["url"].as_str().expect("a URL");
    url[url.find("/v1").expect("a path")..].to_owned()
}

fn restart(when: &str) -> Value {
    json!({ "match": { "api": "Produce" }, "when": when, "do": "restart" })
}

#[test]
fn a_wrapper_restarts_its_application_while_the_request_is_held() {
    let tester = Tester::start(&[]);
    let connect = || Wire::connect(tester.main, DEADLINE).unwrap();
    let register = |body| path(&tester.ask("POST", "/v1/brokers/main/applications", &body));
    let status = |method, path: &str| tester.http(method, path, "", "").0;

    // Without a registration for this client, the fault does not hit.
    register(json!({ "client": "billing*" }));
    tester.order(&restart("after"));
    assert_eq!(produce(&mut connect(), "a").unwrap(), 0);

    let application = register(json!({ "client": "te*" }));
    let poll = format!("{application}/restart?wait=30s");
    assert_eq!(status("GET", &format!("{application}/restart?wait=1ms")), 204);
    let mut held = connect();
    held.send(&write(&[("orders", 0)], "b"), 9).unwrap();
    let due = tester.ask("GET", &poll, &Value::Null);
    assert_eq!([&due["client"], &due["api"], &due["topic"]], ["test", "Produce", "orders"]);
    assert_eq!(stored(&mut connect(), "orders", 0), ["a", "b"]);

    // The new instance is not hit while the restart lasts.
    tester.order(&restart("before"));
    assert_eq!(produce(&mut connect(), "c").unwrap(), 0);
    assert_eq!([(); 2].map(|()| status("DELETE", &path(&due))), [204, 204]);
    assert_closed(held.receive_raw());

    // Removing the registration releases a request, which is then not handled.
    let mut held = connect();
    held.send(&write(&[("orders", 0)], "d"), 9).unwrap();
    assert_eq!(tester.ask("GET", &poll, &Value::Null)["number"], 2);
    assert_eq!(status("DELETE", &application), 204);
    assert_closed(held.receive_raw());
    assert_eq!(stored(&mut connect(), "orders", 0), ["a", "b", "c"]);
    assert_eq!(status("GET", &poll), 404);

    // A waiting wrapper learns that its broker is gone.
    let poll = format!("{}/restart?wait=10m", register(json!({})));
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| status("GET", &poll));
        tester.ask("POST", "/v1/brokers/main/reset", &Value::Null);
        assert_eq!(waiting.join().unwrap(), 404);
    });
}

#[test]
fn a_dead_wrapper_holds_a_request_only_until_the_timeout() {
    let tester = Tester::start(&[]);
    tester.ask("POST", "/v1/brokers/main/applications", &json!({ "timeout": "50ms" }));
    tester.order(&restart("before"));
    assert_closed(produce(&mut Wire::connect(tester.main, DEADLINE).unwrap(), "a"));
    let (_, log) = tester.http("GET", "/v1/brokers/main/log", "", "");
    assert!(log.contains("was not restarted within 50ms"), "{log}");
}

#[test]
fn a_callback_restarts_the_application_in_process() {
    let broker = start();
    let (restarted, restarts) = channel();
    let address = broker.address();
    let callback = move || {
        let wire = &mut Wire::connect(address, DEADLINE).unwrap();
        restarted.send(stored(wire, "orders", 0)).unwrap();
    };
    broker.on_restart("test", callback).unwrap();
    inject(&broker, restart("after"));
    assert_closed(produce(&mut connect(&broker), "a"));
    assert_eq!(restarts.try_recv().unwrap(), ["a"]);

    broker.on_restart("test", || panic!("a callback that fails on purpose")).unwrap();
    inject(&broker, restart("before"));
    assert_closed(produce(&mut connect(&broker), "b"));
    until("the failure in the log", || log(&broker).contains("the callback failed"));
}

#[test]
fn an_action_runs_before_or_after_the_request_that_it_holds() {
    let broker = start();
    let fault = |when, action| {
        let matches = json!({ "api": "Produce", "topic": "other" });
        inject(&broker, json!({ "match": matches, "when": when, "do": { "action": action } }))
    };
    let (wire, request) = (&mut connect(&broker), write(&[("orders", 1), ("other", 0)], "a"));
    fault("before", json!({ "do": "hang" }));
    let response: ProduceResponse = wire.ask(&request, 9).unwrap();
    let offsets = response.responses.iter().map(|topic| topic.partition_responses[0].base_offset);
    assert_eq!(offsets.collect::<Vec<_>>(), [0, 1]);

    // A failed action is in the log, and the request goes on.
    fault("after", json!({ "do": "fence" }));
    wire.ask::<_, ProduceResponse>(&request, 9).unwrap();
    assert!(log(&broker).contains("this action needs transactional_id"));

    fault("after", json!({ "do": "crash" }));
    assert_closed(wire.ask::<_, ProduceResponse>(&request, 9));
    let count = || connect(&broker).read_all("orders", 1).map(|records| records.len());
    until("the restart", || count().is_ok());
    assert_eq!(count().unwrap(), 3);
}

#[test]
fn a_rebalance_evicts_the_member_behind_a_request() {
    const UNKNOWN_MEMBER_ID: i16 = 25;
    let broker = start();
    let wire = &mut connect(&broker);
    find_coordinator(wire, 0);
    let heartbeat = |wire: &mut Wire, member: &str, member_epoch| {
        let mut request = ConsumerGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: member.into(),
            member_epoch,
            ..Default::default()
        };
        if member_epoch == 0 {
            request.rebalance_timeout_ms = 60_000;
            request.subscribed_topic_names = Some(vec!["orders".into()]);
            request.topic_partitions = Some(Vec::new());
        }
        wire.ask::<_, ConsumerGroupHeartbeatResponse>(&request, 1).unwrap()
    };
    let [a, b, c] = ["a", "b", "c"].map(|member| heartbeat(wire, member, 0).member_epoch);
    let fault = |api| {
        inject(
            &broker,
            json!({ "match": { "api": api }, "do": { "action": { "do": "rebalance" } } }),
        )
    };
    // A Produce names no member, but its client has.
    fault("Produce");
    produce(wire, "a").unwrap();
    assert_eq!(heartbeat(wire, "c", c).error_code, UNKNOWN_MEMBER_ID);
    fault("ConsumerGroupHeartbeat");
    assert_eq!(heartbeat(wire, "b", b).error_code, UNKNOWN_MEMBER_ID);
    assert_eq!(heartbeat(wire, "a", a).error_code, 0);
}

#[test]
fn faults_round_trip_through_toml() {
    #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    struct File {
        fault: Vec<Fault>,
    }
    let matches = json!({
        "api": ["Produce", "Fetch"], "node": 1, "topic": "a*", "partition": 0, "records": true,
    });
    let file = json!({ "fault": [
        { "match": matches, "when": "after", "do": "restart", "total": 2, "note": "a \"note\"" },
        { "match": { "api": "Fetch" }, "do": { "throttle": 100 }, "for": "2s", "chance": 0.5 },
        { "do": { "action": { "do": "cut", "between": [1, 2], "for": "1s" } } },
        { "do": { "action": { "do": "crash" } } },
    ]});
    let file: File = serde_json::from_value(file).unwrap();
    assert_eq!(toml::from_str::<File>(&toml::to_string(&file).unwrap()).unwrap(), file);
}
