//! A record as JSON, the same in `sordini consume --json` and in the broker's HTTP API.

use super::ConsumerRecord;
use serde_json::{Map, Value, json};

impl ConsumerRecord<'_> {
    /// The record as a JSON object. Bytes that are not UTF-8 become `{"hex": "00ff"}`.
    pub fn to_json(&self) -> Value {
        let record = self.record;
        let mut object = Map::new();
        object.insert("topic".into(), json!(self.topic));
        object.insert("partition".into(), json!(self.partition));
        object.insert("offset".into(), json!(record.offset));
        object.insert("timestamp".into(), json!(record.timestamp));
        object.insert("key".into(), bytes(record.key));
        object.insert("value".into(), bytes(record.value));
        if record.headers_count > 0 {
            let pair = |(key, value)| json!([bytes(Some(key)), bytes(value)]);
            object.insert("headers".into(), record.headers().map(pair).collect());
        }
        object.sort_keys();
        Value::Object(object)
    }
}

fn bytes(bytes: Option<&[u8]>) -> Value {
    match bytes.map(|b| (b, std::str::from_utf8(b))) {
        None => Value::Null,
        Some((_, Ok(text))) => json!(text),
        Some((b, Err(_))) => {
            json!({ "hex": b.iter().map(|b| format!("{b:02x}")).collect::<String>() })
        }
    }
}
