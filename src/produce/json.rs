//! Records from the JSON lines that `sordini consume --json` writes.

use anyhow::{Context, Result, bail};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

const FIELDS: [&str; 7] = ["key", "value", "headers", "timestamp", "partition", "topic", "offset"];

type Header = (Vec<u8>, Option<Vec<u8>>);

/// A decoded line. Its topic and offset only say where it was read, and are dropped.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct JsonRecord {
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<Header>,
    pub timestamp: Option<i64>,
    pub partition: Option<i32>,
    /// The schemas of a key and a value that are JSON text, and have yet to be encoded.
    pub schema_ids: [Option<i32>; 2],
    /// Their Protobuf messages.
    pub messages: [Option<String>; 2],
}

/// What `consume --decode` writes. The text is not parsed, which would round its decimals.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Decoded {
    json: Box<RawValue>,
    schema_id: i32,
    message: Option<String>,
}

impl JsonRecord {
    /// Decodes one line.
    pub fn parse(line: &[u8]) -> Result<JsonRecord> {
        let mut object: Map<String, Value> =
            serde_json::from_slice(line).context("expected one JSON object per line")?;
        // Otherwise any JSON document would be stored as a tombstone.
        if !object.contains_key("value") {
            bail!("the object has no \"value\"; omit --json to store each line as it is");
        }
        if let Some(name) = object.keys().find(|name| !FIELDS.contains(&name.as_str())) {
            bail!("unknown field {name:?}; expected {}", FIELDS.join(", "));
        }
        let (mut schema_ids, mut messages) = ([None; 2], [None, None]);
        for (at, name) in ["key", "value"].into_iter().enumerate() {
            if let Some(part) = object.get_mut(name).filter(|part| part.get("json").is_some()) {
                let raw: BTreeMap<String, &RawValue> = serde_json::from_slice(line)?;
                let decoded = serde_json::from_str::<Decoded>(raw[name].get());
                let decoded = decoded.with_context(|| format!("{name:?}"))?;
                *part = decoded.json.get().into();
                (schema_ids[at], messages[at]) = (Some(decoded.schema_id), decoded.message);
            }
        }
        let mut field = |name| object.remove(name).unwrap_or_default();
        let headers: Option<Vec<(Value, Value)>> = serde_json::from_value(field("headers"))
            .context("\"headers\": expected [[NAME, VALUE], ...]")?;
        let header = |(name, value)| {
            anyhow::Ok((bytes(name)?.context("a name cannot be null")?, bytes(value)?))
        };
        let headers = headers.into_iter().flatten().map(header);
        let timestamp: Option<i64> = serde_json::from_value(field("timestamp"))
            .context("\"timestamp\": expected milliseconds since 1970")?;
        Ok(JsonRecord {
            key: bytes(field("key")).context("\"key\"")?,
            value: bytes(field("value")).context("\"value\"")?,
            headers: headers.collect::<Result<_>>().context("\"headers\"")?,
            // -1 is Kafka's "no timestamp".
            timestamp: timestamp.filter(|ms| *ms >= 0),
            partition: serde_json::from_value(field("partition")).context("\"partition\"")?,
            schema_ids,
            messages,
        })
    }
}

fn bytes(value: Value) -> Result<Option<Vec<u8>>> {
    let decoded = match value {
        Value::Null => return Ok(None),
        Value::String(text) => Some(text.into_bytes()),
        Value::Object(object) if object.len() == 1 => {
            object.get("hex").and_then(Value::as_str).and_then(from_hex)
        }
        _ => None,
    };
    decoded.map(Some).context(r#"expected a string, null or {"hex": "00ff"}"#)
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    let byte = |pair: &[u8]| Some((digit(&pair[0])? << 4 | digit(pair.get(1)?)?) as u8);
    text.as_bytes().chunks(2).map(byte).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_value_is_required() {
        let parse = |line: &str| JsonRecord::parse(line.as_bytes()).unwrap();
        assert_eq!(parse(r#"{"value":null,"timestamp":-1}"#), JsonRecord::default());
        assert_eq!(parse(r#"{"value":{"hex":"00Ff"}}"#).value, Some(vec![0, 255]));
    }

    #[test]
    fn an_error_names_the_field() {
        for (line, named) in [
            ("", "one JSON object"),
            ("[1]", "one JSON object"),
            (r#"{"id":1}"#, "omit --json"),
            (r#"{"value":"","Key":""}"#, "unknown field \"Key\""),
            (r#"{"value":1}"#, "\"value\""),
            (r#"{"value":{"hex":"0"}}"#, "\"value\""),
            (r#"{"value":"","key":{"hex":"zz"}}"#, "\"key\""),
            (r#"{"value":"","headers":[[null,"x"]]}"#, "\"headers\""),
            (r#"{"value":"","timestamp":"now"}"#, "\"timestamp\""),
        ] {
            let error = JsonRecord::parse(line.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(named), "{line}: {error}");
        }
    }
}
