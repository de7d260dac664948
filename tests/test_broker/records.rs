//! The records and lag routes of a test broker.

use crate::tester::Tester;
use serde_json::{Value, json};
use sordini_broker::Builder;
use sordini_broker::testing::{NewRecord, RecordQuery, TestBroker};
use sordini_client::producer::Transaction;
use sordini_client::{Producer, ProducerConfig, Record, group_offsets};
use std::time::Duration;

const RECORDS: &str = "/v1/brokers/main/topics/orders/records";
const PATIENCE: Duration = Duration::from_secs(30);

#[test]
fn records_keep_text_and_bytes_whatever_the_faults() {
    let tester = Tester::start(&[]);
    tester.order(&json!({ "do": "disconnect", "times": 0 }));
    let text = json!({ "key": "k", "value": "grüß <b>", "partition": 1,
                       "headers": { "a": "1", "b": null } });
    let bytes = json!({ "key_base64": "/w==", "value_base64": "/v8=", "partition": 1,
                        "headers_base64": { "c": "gA==" } });
    let posted = json!({ "records": [text, bytes, { "partition": 0 }] });
    assert_eq!(tester.ask("POST", RECORDS, &posted), json!({ "stored": 3 }));

    let read = tester.ask("GET", RECORDS, &Value::Null)["records"].take();
    assert_eq!((&read[0]["partition"], &read[0]["value"]), (&json!(0), &Value::Null));
    for (posted, offset) in [(text, 0), (bytes, 1)] {
        assert_eq!(read[offset + 1]["offset"], offset);
        for (field, value) in posted.as_object().unwrap() {
            assert_eq!(read[offset + 1][field], *value, "{field}");
        }
    }
    let part = tester.ask("GET", &format!("{RECORDS}?partition=1&offset=1&limit=5"), &Value::Null);
    assert_eq!(part["records"], json!([read[2]]));
    let first = tester.ask("GET", &format!("{RECORDS}?limit=2"), &Value::Null);
    assert_eq!(first["records"], json!([read[0], read[1]]));
}

#[test]
fn bad_records_and_queries_are_refused_with_the_cause_and_nothing_is_stored() {
    let tester = Tester::start(&[]);
    let refused = |method, path: &str, body: &str, words: &str| {
        let (status, text) = tester.http(method, path, "", body);
        let error: Value = serde_json::from_str(&text).expect(&text);
        assert!(status == 400 && text.contains(words), "{path} {body}: {status} {error}");
    };
    for (record, words) in [
        (r#"{"partition": 2}"#, "from 0 to 1, got 2"),
        (r#"{"value": "a", "value_base64": "YQ=="}"#, "records[1]: give value or"),
        (r#"{"key_base64": "?"}"#, "key_base64 is not Base64"),
        (r#"{"vaule": "a"}"#, "unknown field"),
    ] {
        refused("POST", RECORDS, &format!(r#"{{"records": [{{}}, {record}]}}"#), words);
    }
    refused("GET", "/v1/brokers/main/topics/odrers/records", "", "odrers does not exist");
    refused("GET", &format!("{RECORDS}?isolation=all"), "", "read_uncommitted");
    refused("GET", "/v1/brokers/main/groups/g/lag?wait=50ms", "", "has not subscribed");
    refused("GET", "/v1/brokers/main/groups/g/lag?topics=none", "", "none does not exist");
    assert_eq!(tester.ask("GET", RECORDS, &Value::Null), json!({ "records": [] }));
}

/// Writes a record in a new transaction, which aborts the previous one with this ID.
fn transact(broker: &TestBroker, id: &str, value: &str) -> Transaction {
    let mut cluster = broker.connect().unwrap();
    let begin = |cluster: &mut _| Transaction::begin(cluster, id, Duration::from_secs(600));
    let transaction = cluster.with_retries(PATIENCE, begin).unwrap();
    let config = ProducerConfig { transaction: Some(transaction.clone()), ..Default::default() };
    let mut producer = Producer::new(cluster, "orders", config).unwrap();
    producer.send_batch(0, [Record::new(value.as_bytes())]).unwrap();
    transaction
}

#[test]
fn records_and_lag_count_neither_markers_nor_aborted_or_open_transactions() {
    let broker = Builder::ephemeral().topic("orders").start_in_memory(0).unwrap();
    broker.produce("orders", &[NewRecord::new("a"), NewRecord::new("b")]).unwrap();
    transact(&broker, "one", "aborted");
    transact(&broker, "one", "committed").commit(&mut broker.connect().unwrap()).unwrap();
    crate::process::until("the marker", || broker.records("orders").unwrap().len() == 3);
    transact(&broker, "two", "open");
    broker.produce("orders", &[NewRecord::new("blocked")]).unwrap();

    let values = |read_uncommitted| {
        let query = RecordQuery { read_uncommitted, ..Default::default() };
        let records = broker.query_records("orders", query).unwrap().into_iter();
        records.map(|r| String::from_utf8(r.value.unwrap()).unwrap()).collect::<Vec<_>>()
    };
    assert_eq!(values(false), ["a", "b", "committed"]);
    assert_eq!(values(true), ["a", "b", "aborted", "committed", "open", "blocked"]);

    assert_eq!(broker.lag("g", &["orders"], Duration::ZERO).unwrap().lag, 4);
    let commit = |offset| {
        let offsets = [(("orders".into(), 0), offset)].into();
        group_offsets::set(&mut broker.connect().unwrap(), &"g".into(), &offsets, PATIENCE)
    };
    for (offset, lag) in [(1, 3), (2, 2), (5, 1)] {
        commit(offset).unwrap();
        assert_eq!(broker.lag("g", &[], Duration::ZERO).unwrap().lag, lag, "at {offset}");
    }
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| broker.lag("g", &[], PATIENCE).unwrap().lag);
        commit(8).unwrap();
        assert_eq!(waiting.join().unwrap(), 0);
    });
}

#[test]
fn records_lag_and_report_work_on_three_secured_nodes_with_one_down() {
    let tester = Tester::start(&[]);
    let config = json!({
        "listeners": "SASL_PLAINTEXT://127.0.0.1:0",
        "sasl.enabled.mechanisms": "PLAIN",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    });
    let spec = json!({ "nodes": 3, "topics": ["orders:3:3", "single:3:1"], "config": config,
                       "users": { "alice": "secret" } });
    let created = tester.ask("POST", "/v1/brokers", &spec);
    let url = created["url"].as_str().unwrap();
    let at = |path: &str| format!("{}/{path}", &url[url.find("/v1").unwrap()..]);
    let get = |path: &str| tester.ask("GET", &at(path), &Value::Null);
    tester.ask("POST", &at("actions"), &json!({ "do": "stop", "node": 1 }));

    let records = json!({ "records": [{ "value": "a" }, { "value": "b" }, { "value": "c" }] });
    tester.ask("POST", &at("topics/orders/records"), &records);
    let read = get("topics/orders/records")["records"].take();
    let partitions: Value = (0..3).map(|index| read[index]["partition"].clone()).collect();
    assert_eq!(partitions, json!([0, 1, 2]));
    assert_eq!(get("groups/g/lag?topics=orders")["lag"], 3);

    tester.ask("POST", &at("actions"), &json!({ "do": "hang", "topic": "orders", "partition": 2 }));
    let report = get("report");
    let open = &report["open_transactions"][0];
    assert_eq!((&open["partition"], &open["offsets"]), (&json!(2), &json!([[1, 1]])), "{report}");
    let gap = report["incomplete"][0].as_str().unwrap();
    assert!(gap.starts_with("single-") && gap.contains("was not read"), "{report}");
}

#[test]
fn a_topic_that_is_too_large_is_refused_and_can_be_read_in_parts() {
    let broker = Builder::ephemeral().topic("orders").start_in_memory(0).unwrap();
    broker.produce("orders", &vec![NewRecord::default(); 100_001]).unwrap();
    let error = broker.records("orders").unwrap_err().to_string();
    assert!(error.contains("more than 100000 records") && error.contains("in parts"), "{error}");
    let query = RecordQuery { offset: 100_000, ..Default::default() };
    assert_eq!(broker.query_records("orders", query).unwrap().len(), 1);
}
