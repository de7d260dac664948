//! Encodes keys and values with the schemas of a registry.

use super::ProduceArgs;
use super::json::JsonRecord;
use crate::registry::Converter;
use anyhow::{Context, Result};

const PARTS: [&str; 2] = ["key", "value"];

pub struct Encoder<'a> {
    args: &'a ProduceArgs,
    /// Opened on first use.
    converter: Option<Converter>,
    /// The schema IDs that the options give to keys and values.
    ids: [Option<i32>; 2],
}

impl<'a> Encoder<'a> {
    /// Looks up the schemas that the options name.
    pub fn new(args: &'a ProduceArgs, topic: &str) -> Result<Encoder<'a>> {
        let mut encoder = Encoder { args, converter: None, ids: [None; 2] };
        for (at, schema) in [&args.key_schema, &args.value_schema].into_iter().enumerate() {
            let Some(schema) = schema else { continue };
            let converter = encoder.converter()?;
            encoder.ids[at] = Some(match schema.parse() {
                Ok(id) => id,
                _ if schema == "latest" => converter.id_of(&format!("{topic}-{}", PARTS[at]))?,
                _ => converter.id_of(schema)?,
            });
        }
        Ok(encoder)
    }

    /// Whether the options name a schema.
    pub fn has_schemas(&self) -> bool {
        self.ids != [None; 2]
    }

    /// Replaces the JSON text of each part that has a schema. Null stays null.
    pub fn encode(&mut self, mut record: JsonRecord) -> Result<JsonRecord> {
        for (at, part) in [&mut record.key, &mut record.value].into_iter().enumerate() {
            if let (Some(id), Some(text)) = (self.ids[at].or(record.schema_ids[at]), part) {
                let chosen = [&self.args.key_message, &self.args.value_message][at].as_deref();
                let converter = self.converter()?;
                let encoded = converter.has_messages(id).and_then(|has_messages| {
                    // An option may convert the record to another schema language.
                    let own = record.messages[at].as_deref().filter(|_| has_messages);
                    converter.encode(id, chosen.or(own), text)
                });
                *text = encoded.with_context(|| format!("cannot encode the {}", PARTS[at]))?;
            }
        }
        Ok(record)
    }

    fn converter(&mut self) -> Result<&mut Converter> {
        if self.converter.is_none() {
            let ProduceArgs { registry, broker, .. } = self.args;
            let registry = registry.open(&broker.client, broker.names_brokers())?;
            self.converter = Some(Converter::new(registry)?);
        }
        Ok(self.converter.as_mut().expect("it was just opened"))
    }
}
