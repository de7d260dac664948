//! Decimals, times and numbers in records: shown, compared, produced and downloaded.

use super::column;
use super::nodes::Visitor;
use super::records::{all, start, texts};
use crate::shell::scratch;
use serde_json::{Value, json};

fn search(visitor: &Visitor, filter: &str, more: &str) -> Value {
    let filter = String::from_iter(filter.bytes().map(|byte| format!("%{byte:02x}")));
    visitor.get(&format!("records?topic=t&order=oldest&filter={filter}{more}"))
}

#[test]
fn logical_types_are_compared_as_values_or_reported() {
    let dir = scratch();
    let (_shell, visitor, _) = start(dir.path(), 1);
    let decimal = json!({ "type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2 });
    let schema = json!({ "type": "record", "name": "Order", "fields": [
        { "name": "total", "type": ["null", decimal] }, { "name": "raw", "type": "bytes" },
        { "name": "at", "type": { "type": "long", "logicalType": "timestamp-millis" } },
    ] });
    let id = visitor.register("t-value", &schema.to_string());
    let orders = [("19.99", 1), ("146.41", 2), ("100000000000000000000.01", 3), ("null", 4)];
    let orders = orders.map(|(total, day)| {
        format!(r#"{{"total":{total},"raw":{{"hex":"3931"}},"at":"1970-01-0{day}T12:00:00.000Z"}}"#)
    });
    for text in &orders {
        let value = json!({ "format": "schema", "schema": id, "text": text });
        assert_eq!(visitor.post("records", &json!({ "topic": "t", "value": value })).0, 200);
    }
    assert_eq!(texts(&all(&visitor, "order=oldest")), json!(orders));
    for (filter, offsets, incomparable) in [
        ("value.total < 100", json!(["0"]), 0),
        ("value.total > 100000000000000000000", json!(["2"]), 0),
        ("value.total.bytes = 146.410", json!(["1"]), 0),
        ("value.at >= 1970-01-03T13:00+01:00", json!(["2", "3"]), 0),
        ("value.at < 86400000", json!(["0"]), 0),
        ("value.at > 1970", json!([]), 4),
        ("value.total > 100 and value.raw < 100", json!([]), 2),
    ] {
        let page = search(&visitor, filter, "");
        assert_eq!(column(&page["records"], "offset"), offsets, "{filter}");
        assert_eq!(page["incomparable"], incomparable, "{filter}");
    }
    let example = &search(&visitor, "key = null and value.raw < 100", "")["incomparable_example"];
    assert_eq!(example["condition"], "value.raw < 100");
    assert_eq!(search(&visitor, "value.totl < 100", "")["absent"], 4);
}

#[test]
fn a_chosen_format_decodes_and_a_download_is_exact() {
    let dir = scratch();
    let (shell, visitor, _) = start(dir.path(), 1);
    let large = "é".repeat(100_000);
    for (format, text) in [("int64", "4294967296"), ("int64", "-7"), ("text", "seven")] {
        let (key, value) =
            (json!({ "format": format, "text": text }), json!({ "format": "text", "text": large }));
        let record = json!({ "topic": "t", "key": key, "value": value, "headers": [["a", "b"]] });
        assert_eq!(visitor.post("records", &record).0, 200);
    }
    let keys = column(&all(&visitor, "order=oldest&key_format=int64"), "key");
    assert_eq!(column(&keys, "text"), json!(["4294967296", "-7", "seven"]));
    assert_eq!(keys[2]["problem"], "Not decoded: it does not have 8 bytes");
    let page = search(&visitor, "key < 0", "&key_format=int64");
    assert_eq!(
        (column(&page["records"], "offset"), &page["incomparable"]),
        (json!(["1"]), &json!(1))
    );
    assert_eq!(column(&all(&visitor, "key_format=int64&search=96729"), "offset"), json!(["0"]));
    assert_eq!(visitor.status("records?topic=t&key_format=xml"), 400);

    let lines = visitor.get("download?topic=t&records=0:0,0:1,0:2")["lines"].take();
    let consumed = shell.ok("consume t --json");
    // A slow response may omit later records, but never the first.
    for (at, line) in consumed.lines().enumerate() {
        assert!(lines.get(format!("0:{at}")).map_or(at > 0, |own| own == line), "{at}");
    }
    assert_eq!(visitor.status("download?topic=t&records=0:-1"), 400);
    assert_eq!(visitor.status("download?topic=t&records=1:0"), 404);
}
