//! Turns records into text, and decodes them with the schema registry if that is wanted.

use super::ConsumeArgs;
use super::format::{self, Format};
use crate::output::{count, story, visible};
use crate::registry::{Converter, Decoded};
use anyhow::Result;
use sordini_client::ConsumerRecord;
use std::io::Write;

pub struct Renderer {
    /// None for `--json`.
    format: Option<Format>,
    converter: Option<Converter>,
    /// Values that begin with a schema ID, and were printed as they are.
    undecoded: u64,
}

impl Renderer {
    pub fn new(args: &ConsumeArgs) -> Result<Renderer> {
        let open = || args.registry.open(&args.broker.client, args.broker.names_brokers());
        let decodes = args.decode || args.registry.registry.is_some();
        let converter = decodes.then(|| Converter::new(open()?)).transpose()?;
        Ok(Renderer { format: (!args.json).then(|| args.format.clone()), converter, undecoded: 0 })
    }

    /// Appends a record to `out`. If the registry fails, nothing is appended.
    pub fn write(&mut self, found: &ConsumerRecord<'_>, out: &mut Vec<u8>) -> Result<()> {
        let (mut key, mut value) = (None, None);
        if let Some(converter) = &mut self.converter {
            // Many plain keys, such as numbers, begin like a schema ID.
            key = converter.decode(found.key.unwrap_or_default())?.and_then(Result::ok);
            match converter.decode(found.value.unwrap_or_default())?.transpose() {
                Ok(decoded) => value = decoded,
                Err(error) => self.note(found, &error),
            }
        }
        match &self.format {
            None if key.is_none() && value.is_none() => format::write_json(found, out),
            None => write_json(found, [("key", key), ("value", value)], out)?,
            Some(format) => {
                let mut record = *found.record;
                record.key = key.as_ref().map(|key| key.json.as_bytes()).or(record.key);
                record.value = value.as_ref().map(|value| value.json.as_bytes()).or(record.value);
                format.write(&ConsumerRecord { record: &record, ..*found }, out);
            }
        }
        Ok(())
    }

    fn note(&mut self, found: &ConsumerRecord<'_>, error: &anyhow::Error) {
        self.undecoded += 1;
        if self.undecoded == 1 {
            let place = format!("offset {} of {}-{}", found.offset, found.topic, found.partition);
            eprintln!("sordini: warning: cannot decode {place}: {}", visible(&story(error)));
        }
    }

    /// What the output lacks.
    pub fn missing(&self) -> Option<String> {
        (self.undecoded > 0).then(|| format!("{} not decoded", count(self.undecoded, "value")))
    }
}

/// The decoded text is copied as it is, since a parser would round its decimals.
fn write_json(
    found: &ConsumerRecord<'_>,
    decoded: [(&str, Option<Decoded>); 2],
    out: &mut Vec<u8>,
) -> Result<()> {
    let object = found.to_json();
    for (n, (name, plain)) in object.as_object().into_iter().flatten().enumerate() {
        write!(out, "{}\"{name}\":", if n == 0 { '{' } else { ',' })?;
        match decoded.iter().find(|(part, _)| *part == name.as_str()) {
            Some((_, Some(Decoded { schema_id, message, json }))) => {
                write!(out, r#"{{"json":{json},"schema_id":{schema_id}"#)?;
                if let Some(name) = message {
                    write!(out, r#","message":{}"#, serde_json::json!(name))?;
                }
                out.push(b'}');
            }
            _ => write!(out, "{plain}")?,
        }
    }
    Ok(out.write_all(b"}\n")?)
}
