//! Faults that hold a request while something else happens.

use super::*;
use crate::process::until;
use crate::tester::Tester;
use serde_json::json;
use sordini_broker::testing::Fault;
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

fn log(broker: &TestBroker) -> String {
    serde_json::to_string(&broker.history().log(0)).unwrap()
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
        { "do": { "delay": "1s" } },
    ]});
    let file: File = serde_json::from_value(file).unwrap();
    assert_eq!(toml::from_str::<File>(&toml::to_string(&file).unwrap()).unwrap(), file);
}
