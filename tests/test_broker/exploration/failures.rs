//! Several failures in one exploration, and brokers that its runs share.

use super::*;

/// A producer with two bugs: it retries without idempotence, and ignores final errors.
fn send(broker: &Value, order: &str) {
    let timestamp = Some(sordini_client::time::now_ms());
    let attempt = || {
        let servers = broker["bootstrap"].as_str().unwrap().parse().unwrap();
        let cluster = Cluster::connect(&servers, ClientConfig::default()).unwrap();
        let config = ProducerConfig { idempotent: false, ..ProducerConfig::default() };
        let mut producer = Producer::new(cluster, "orders", config).unwrap();
        producer.send_batch(0, [Record { timestamp, ..Record::new(order.as_bytes()) }])
    };
    while attempt().is_err_and(|error| sordini_client::is_retriable(&error)) {}
}

#[test]
fn each_distinct_failure_is_listed_with_its_own_fault_and_the_report_of_its_run() {
    let tester = Tester::start(&[]);
    let broker = tester.ask("POST", "/v1/brokers", &json!({ "topics": ["orders:1"] }));
    let (at, null) = (path(&broker), Value::Null);
    let spec = json!({ "first": 2, "seeds": 7, "keep_going": true });
    let exploration = tester.ask("POST", "/v1/explorations", &spec);
    let count = || {
        let all = tester.ask("GET", &format!("{at}/topics/orders/records"), &null);
        all["records"].as_array().unwrap().len()
    };
    let found = loop {
        let before = count();
        tester.ask("POST", &format!("{at}/exploration"), &json!({ "id": exploration["id"] }));
        ["pizza", "pasta", "salad"].into_iter().for_each(|order| send(&broker, order));
        tester.ask("DELETE", &format!("{at}/exploration"), &null);
        let stored = count() - before;
        let result = json!({ "passed": stored == 3, "message": format!("{stored} are stored") });
        let next = tester.ask("POST", &(path(&exploration) + "/results"), &result);
        if next["done"] == true {
            break next;
        }
    };
    assert_says(&found, "has 2 distinct failures");
    let failures = found["failures"].as_array().unwrap();
    let summary = |failure: &Value| {
        let bugs = failure["report"]["bugs"].as_array().unwrap();
        let kinds: Value = bugs.iter().map(|bug| bug["kind"].clone()).collect();
        let fired = failure["report"]["faults"].as_array().unwrap().len();
        json!([kinds, failure["faults"].as_array().unwrap().len(), fired]).to_string()
    };
    let mut summaries: Vec<_> = failures.iter().map(summary).collect();
    summaries.sort();
    let expected = [r#"[["no_idempotence"],1,1]"#, r#"[["write_not_retried"],1,1]"#];
    assert_eq!(summaries, expected, "{}", found["text"]);
    assert_eq!(found["faults_file"], failures[0]["faults_file"]);
    assert_says(&found, "Other seeds with this failure");
    assert_eq!(tester.ask("GET", &format!("{at}/faults"), &null)["faults"], json!([]));
    assert_eq!(tester.ask("GET", &format!("{at}/report"), &null)["after_line"], 0);
}

#[test]
fn a_shared_broker_is_in_one_run_at_a_time() {
    let tester = Tester::start(&[]);
    let create = || tester.ask("POST", "/v1/explorations", &json!({ "seed": 1 }));
    let (first, second, at) = (create(), create(), "/v1/brokers/main/exploration");
    let join = |id: &Value| tester.http("POST", at, "", &json!({ "id": id }).to_string());
    assert_eq!(join(&json!("9")).0, 404);
    assert_eq!(join(&first["id"]).0, 204);
    let (status, text) = join(&second["id"]);
    assert!(status == 409 && text.contains("one after another"), "{status} {text}");

    tester.ask("DELETE", &path(&first), &Value::Null);
    tester.ask("DELETE", at, &Value::Null);
    assert_eq!(tester.ask("GET", "/v1/brokers/main/faults", &Value::Null)["faults"], json!([]));
    assert_eq!(join(&second["id"]).0, 204);
}
