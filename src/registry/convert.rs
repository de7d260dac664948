//! Converts records from and to JSON. Schemas are parsed in a worker process with limits.

use super::{Decoded, Refused, Registry, version_path};
use anyhow::{Context, Result, anyhow};
use serde_json::Value;
use sordini_http::{Schema, SchemaConverter};
use std::collections::BTreeMap;

/// How many IDs are remembered. Data that only looks encoded can name any number of them.
const SCHEMAS_MAX: usize = 1000;

/// A registry's schemas, as far as they were needed.
pub struct Converter {
    registry: Registry,
    worker: SchemaConverter,
    /// None if the registry has no such ID.
    schemas: BTreeMap<i32, Option<Schema>>,
}

impl Converter {
    pub fn new(registry: Registry) -> Result<Converter> {
        Ok(Converter { registry, worker: SchemaConverter::new(), schemas: BTreeMap::new() })
    }

    /// The ID of `SUBJECT[@VERSION]`.
    pub fn id_of(&mut self, subject: &str) -> Result<i32> {
        let id = self.registry.get(&version_path(subject))?["id"].as_i64();
        id.and_then(|id| id.try_into().ok()).context("the registry's response has no ID")
    }

    /// The schema ID and the JSON text of bytes that begin with a schema ID. The inner error is
    /// the record's own; the outer one is the registry's.
    pub fn decode(&mut self, bytes: &[u8]) -> Result<Option<Result<Decoded>>> {
        let Some(id) = Schema::id_of(bytes) else { return Ok(None) };
        self.load(id)?;
        Ok(Some(self.schema(id).and_then(|schema| {
            let json = self.worker.decode(schema, bytes)?;
            Ok(Decoded { schema_id: id, message: self.worker.message_name(schema, bytes)?, json })
        })))
    }

    /// Whether a schema is Protobuf.
    pub fn has_messages(&mut self, id: i32) -> Result<bool> {
        self.load(id)?;
        Ok(self.schema(id)?.has_messages())
    }

    /// Encodes JSON text with a schema, behind its ID.
    pub fn encode(&mut self, id: i32, message: Option<&str>, json: &[u8]) -> Result<Vec<u8>> {
        self.load(id)?;
        let json = std::str::from_utf8(json).context("expected JSON in UTF-8")?;
        match message {
            Some(name) => self.worker.encode_as(self.schema(id)?, id, name, json),
            None => self.worker.encode(self.schema(id)?, id, json),
        }
    }

    fn schema(&self, id: i32) -> Result<&Schema> {
        self.schemas[&id].as_ref().ok_or_else(|| anyhow!("the registry has no schema {id}"))
    }

    fn load(&mut self, id: i32) -> Result<()> {
        if self.schemas.contains_key(&id) {
            return Ok(());
        }
        let found = match self.registry.get(&format!("/schemas/ids/{id}")) {
            Err(error) if matches!(error.downcast_ref(), Some(Refused { status: 404, .. })) => None,
            found => Some(found?),
        };
        let fetch = |subject: &str, version: i32| -> Result<Value> {
            let version = if version < 0 { "latest".to_owned() } else { version.to_string() };
            self.registry.get(&version_path(&format!("{subject}@{version}")))
        };
        let schema = found.map(|found| Schema::resolve(&found, fetch)).transpose()?;
        if self.schemas.len() >= SCHEMAS_MAX {
            self.schemas.clear();
        }
        self.schemas.insert(id, schema);
        Ok(())
    }
}
