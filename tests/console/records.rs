//! Browsing and searching records through the console's API.

use super::column;
use super::nodes::{EVERYTHING, Visitor};
use crate::broker::Broker;
use crate::metrics::HTTP;
use crate::process::DEADLINE;
use crate::shell::{Shell, root, scratch};
use serde_json::{Value, json};
use sordini_client::producer::Transaction;
use sordini_client::{Cluster, Codec, Producer, ProducerConfig, Record};
use std::path::Path;

pub fn start(data: &Path, partitions: i32) -> (Shell, Visitor, Cluster) {
    let shell = Shell { broker: Broker::start(data, &[&HTTP[..], &EVERYTHING].concat()) };
    shell.ok(&format!("topic create t --partitions {partitions} --config retention.ms=-1"));
    let address = shell.broker.addr.to_string().parse().expect("an address");
    let cluster = Cluster::connect(&address, Default::default()).expect("it connects");
    let visitor = Visitor::of(&shell.broker);
    (shell, visitor, cluster)
}

/// The records of all pages.
pub fn all(visitor: &Visitor, query: &str) -> Value {
    let (mut records, mut cursor) = (Vec::new(), String::new());
    loop {
        let page = visitor.get(&format!("records?topic=t&{query}&cursor={cursor}"));
        records.extend(page["records"].as_array().expect("records").iter().cloned());
        if page["remaining"] == "0" {
            return records.into();
        }
        assert_ne!(page["scanned"], "0", "each page makes progress");
        cursor = page["cursor"].as_str().expect("a cursor").to_owned();
    }
}

pub fn texts(records: &Value) -> Value {
    column(&column(records, "value"), "text")
}

#[test]
fn pages_have_each_record_once_in_order_of_time() {
    let dir = scratch();
    let (_shell, visitor, mut cluster) = start(dir.path(), 4);
    // Partition 0 has many small records, 1 has few, 2 has large ones and 3 has none.
    let place = |n: i64| if n % 100 == 7 { 1 } else { 2 * i32::from(n % 9 == 0) };
    for (partition, compression) in [(0, Codec::Zstd), (1, Codec::None), (2, Codec::None)] {
        let config = ProducerConfig { compression, ..Default::default() };
        let mut producer = Producer::new(&mut cluster, "t", config).expect("a producer");
        let padding = " ".repeat(if partition == 2 { 30_000 } else { 0 });
        for n in (0..600).filter(|n| place(*n) == partition) {
            let value = format!("{padding}N{n}.");
            let record = Record { timestamp: Some(1000 + n), ..Record::new(value.as_bytes()) };
            producer.send(record.with_partition(partition)).expect("sent");
        }
        producer.close().expect("stored");
    }
    let times = |query: &str| -> Vec<i64> {
        let times = column(&all(&visitor, query), "timestamp");
        let times: Vec<String> = serde_json::from_value(times).expect("strings");
        times.iter().map(|time| time.parse::<i64>().expect("a number") - 1000).collect()
    };
    assert_eq!(times("order=oldest&limit=70"), Vec::from_iter(0..600));
    assert_eq!(times("order=newest&limit=130"), Vec::from_iter((0..600).rev()));
    assert_eq!(times("order=oldest&from=@1590"), Vec::from_iter(590..600));
    assert_eq!(times("from=1970-01-01T00:00:01.009Z&limit=3"), Vec::from_iter((0..10).rev()));
    assert_eq!(times("partitions=1&from=2"), [207, 107, 7]);
    assert_eq!(times("partitions=1,3&order=oldest&from=-2"), [407, 507]);
    // 54 and 540 to 549; some lie beyond the part of a value that is shown.
    let found = Vec::from_iter([54].into_iter().chain(540..550));
    assert_eq!(times("order=oldest&search=n54&limit=4"), found);
    assert_eq!(times("search=n54&limit=2"), Vec::from_iter(found.into_iter().rev()));
    assert_eq!(times("search=N5.9"), [0; 0], "a search is no pattern");
    for wrong in ["partitions=4", "from=soon", "cursor=0", "limit=0", "limit=201", "order=any"] {
        assert_eq!(visitor.status(&format!("records?topic=t&{wrong}")), 400, "{wrong}");
    }
}

#[test]
fn records_of_aborted_and_open_transactions_are_not_shown() {
    let dir = scratch();
    let (shell, visitor, mut cluster) = start(dir.path(), 1);
    shell.fed("produce t", "plain\n");
    // Each beginning aborts the open transaction before it.
    for (value, count) in [("aborted", 300), ("committed", 1), ("open", 2)] {
        let begun = cluster.with_retries(DEADLINE, |link| Transaction::begin(link, "x", DEADLINE));
        let transaction = begun.expect("it begins");
        let config =
            ProducerConfig { transaction: Some(transaction.clone()), ..Default::default() };
        let mut producer = Producer::new(&mut cluster, "t", config).expect("a producer");
        (0..count).for_each(|_| producer.send(Record::new(value.as_bytes())).expect("sent"));
        producer.close().expect("stored");
        if value == "committed" {
            transaction.commit(&mut cluster).expect("committed");
        }
    }
    visitor.when("records?topic=t", |page| page["unstable"] == "2");
    let open = &visitor.get("transactions")["transactions"];
    assert_eq!([column(open, "id"), column(open, "topics")], [json!(["x"]), json!([["t"]])]);
    let open = &visitor.get("topic-transactions?name=t")["transactions"];
    assert_eq!([column(open, "id"), column(open, "held_back")], [json!(["x"]), json!(["2"])]);
    let download = |offset| visitor.get(&format!("download?topic=t&records=0:{offset}"));
    let exists = |offset| download(offset)["lines"][format!("0:{offset}")].is_string();
    assert_eq!([0, 7, 304, 999].map(exists), [true, false, false, false]);
    assert_eq!(texts(&all(&visitor, "order=oldest&limit=1")), json!(["plain", "committed"]));
    assert_eq!(texts(&all(&visitor, "order=newest")), json!(["committed", "plain"]));
    assert_eq!(texts(&all(&visitor, "order=oldest&from=100")), json!(["committed"]));
}

#[test]
fn values_are_decoded_through_the_registry_or_say_why_not() {
    let dir = scratch();
    let (_shell, visitor, _) = start(dir.path(), 1);
    let schema = r#"{"type":"record","name":"R","fields":[{"name":"n","type":"long"}]}"#;
    let (id, exact) = (visitor.register("t-value", schema), r#"{"n":9007199254740993}"#);
    let large = "é".repeat(100_000);
    for value in [
        json!({ "format": "schema", "schema": id, "text": exact }),
        json!({ "format": "hex", "text": "00 00 00 00 63 02" }),
        json!({ "format": "hex", "text": "FF00" }),
        json!({ "format": "text", "text": large }),
        Value::Null,
    ] {
        let record = json!({ "topic": "t", "value": value, "headers": [["trace", "abc"]] });
        assert_eq!(visitor.post("records", &record).0, 200);
    }
    let misfit = json!({ "format": "schema", "schema": id, "text": "{}" });
    assert_eq!(visitor.post("records", &json!({ "topic": "t", "value": misfit })).0, 400);

    let records = all(&visitor, "order=oldest");
    assert_eq!(texts(&records), json!([exact, "00 00 00 00 63 02", "ff 00", large[..4096], null]));
    let values = column(&records, "value");
    assert_eq!(column(&values, "format"), json!(["decoded", "hex", "hex", "text", null]));
    assert!(values[1]["problem"].to_string().contains("not found"), "{}", values[1]);
    assert_eq!((&values[3]["truncated"], &values[3]["size"]), (&json!(true), &json!(200_000)));
    let whole = visitor.get("records?topic=t&from=3&limit=1");
    assert!(texts(&whole["records"]) == json!([large]));

    let found = visitor.get("records?topic=t&search=740993");
    assert_eq!((texts(&found["records"]), &found["undecoded"]), (json!([exact]), &json!(1)));
    assert_eq!(column(&all(&visitor, "search=ABC"), "offset"), json!(["4", "3", "2", "1", "0"]));

    let protobuf = "syntax = \"proto3\"; message M { string s = 1; }";
    for (kind, schema) in [("PROTOBUF", protobuf), ("JSON", r#"{"type":"object"}"#)] {
        let body = json!({ "schemaType": kind, "schema": schema }).to_string();
        let (_, registered) = visitor.ask(&format!("POST /subjects/{kind}/versions"), "", &body);
        let key = json!({ "format": "schema", "schema": registered["id"], "text": r#"{"s":"x"}"# });
        let record = json!({ "topic": "t", "key": key, "value": null });
        assert_eq!(visitor.post("records", &record).0, 200, "{kind}");
        let shown = &visitor.get("records?topic=t")["records"][0]["key"];
        assert_eq!((&shown["text"], &shown["schema"]), (&key["text"], &key["schema"]));
    }
}

#[test]
fn the_filters_of_the_manual_select_json_and_decoded_records() {
    let dir = scratch();
    let (_shell, visitor, mut cluster) = start(dir.path(), 1);
    let schema = json!({ "type": "record", "name": "Order", "fields": [
        { "name": "total", "type": "int" }, { "name": "note", "type": ["null", "string"] },
    ] });
    let id = visitor.register("t-value", &schema.to_string());
    let text = |json: Value| json!({ "format": "text", "text": json.to_string() });
    let avro = |json: Value| json!({ "format": "schema", "schema": id, "text": json.to_string() });
    let values = [
        text(json!({ "total": 250, "to": { "town": "Bad Ems" }, "items": [{ "sku": "a1" }] })),
        text(json!({ "total": 99.5, "items": [{ "sku": "b2" }, { "sku": "a1" }] })),
        avro(json!({ "total": 101, "note": { "string": "Urgent!" } })),
        avro(json!({ "total": 7, "note": null })),
        Value::Null,
    ];
    for (n, value) in values.iter().enumerate() {
        let key = json!({ "format": "text", "text": format!("order-{n}") });
        let headers = json!([["source", (["web", "app"][n % 2])]]);
        let record = json!({ "topic": "t", "key": key, "value": value, "headers": headers });
        assert_eq!(visitor.post("records", &record).0, 200);
    }
    let mut producer = Producer::new(&mut cluster, "t", Default::default()).expect("a producer");
    producer.send(Record::new(b"\0\0\0\0\x63unknown schema")).expect("sent");
    producer.close().expect("stored");

    let manual = std::fs::read_to_string(root().join("docs/console.md")).expect("the page");
    let table = manual.split("| filter | selects |").nth(1).expect("the table");
    let filters = table.lines().skip(2).map_while(|row| row.split('`').nth(1));
    let query = |filter: &str| {
        format!(
            "order=oldest&filter={}",
            String::from_iter(filter.bytes().map(|b| format!("%{b:02x}")))
        )
    };
    let found = |filter: &str| column(&all(&visitor, &query(filter)), "offset");
    let expected = json!([["0", "2"], ["0"], ["0", "1"], ["2"], ["3"], ["4"]]);
    assert_eq!(filters.map(found).collect::<Value>(), expected);
    let page = visitor.get(&format!("records?topic=t&search=urgent&{}", query("value.total > 1")));
    assert_eq!((column(&page["records"], "offset"), &page["undecoded"]), (json!(["2"]), &json!(1)));
    assert_eq!(visitor.status("records?topic=t&filter=total"), 400);
}
