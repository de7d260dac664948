//! JSON Schema. `jsonschema` validates schemas and records, and `referencing` resolves `$ref`.

mod adapt;
mod check;
mod part;
mod record;
mod resolve;
mod same;
#[cfg(test)]
mod tests;

use super::numbers::BigIntegers;
use super::resolved::Referenced;
use super::session::CheckOptions;
use jsonschema::Validator;
use part::Context;
use resolve::{Documents, located};
use serde::de::IgnoredAny;
use serde_json::Value;
use std::cell::OnceCell;

/// A schema with its references.
#[derive(Debug)]
pub struct JsonSchema {
    /// The text without whitespace.
    pub text: String,
    /// A stored schema can be looked up even if its `$ref`s do not resolve.
    documents: Result<Documents, String>,
    validator: OnceCell<Result<Validator, String>>,
}

impl JsonSchema {
    /// Reads a schema.
    pub fn read(
        text: &str,
        references: &[Referenced],
        options: CheckOptions,
    ) -> Result<JsonSchema, String> {
        let mut json = parse(text.as_bytes())?;
        if !json.is_object() && !json.is_boolean() {
            return Err("expected an object, true or false".to_owned());
        }
        let big = BigIntegers::new([text]);
        let mut exact = big.parse(text)?;
        if options.normalize {
            exact.sort_all_objects();
            json.sort_all_objects();
        }
        let others = references.iter().map(|one| Ok((&*one.name, parse(one.text.as_bytes())?)));
        let documents = Documents::new(&json, &others.collect::<Result<Vec<_>, String>>()?);
        let (text, validator) = (big.print(&exact), OnceCell::new());
        let schema = JsonSchema { text, documents, validator };
        if !options.lenient {
            schema.validator()?;
        }
        Ok(schema)
    }

    fn validator(&self) -> Result<&Validator, String> {
        Ok(self.validator.get_or_init(|| self.documents.as_ref()?.validator()).as_ref()?)
    }

    /// Why this schema may reject documents of `writer`; empty if it accepts all.
    pub fn reads(&self, writer: &JsonSchema) -> Vec<String> {
        let compare = || {
            let (reader, writer) = (self.documents.as_ref()?, writer.documents.as_ref()?);
            let registries = (reader.registry()?, writer.registry()?);
            let (reader, writer) = (reader.link(&registries.0)?, writer.link(&registries.1)?);
            let contexts = (Context::new(reader.1), Context::new(writer.1));
            Ok(check::incompatibilities(contexts.0.part(reader.0), contexts.1.part(writer.0)))
        };
        compare().unwrap_or_else(|why: String| vec![format!("a schema is invalid: {why}")])
    }

    /// Validates a record. Only its whitespace changes.
    pub fn encode(&self, json: &[u8]) -> Result<Vec<u8>, String> {
        let validator = self.validator().map_err(|why| format!("the schema is invalid: {why}"))?;
        let value = record::parse(json)?;
        validator.validate(&value).map_err(located)?;
        Ok(compact(json))
    }

    /// Checks that a record is JSON. Like Confluent's deserializer, this does not validate it.
    pub fn decode(bytes: &[u8]) -> Result<Vec<u8>, String> {
        let text = std::str::from_utf8(bytes).map_err(|error| error.to_string())?;
        serde_json::from_str::<IgnoredAny>(text).map_err(|error| error.to_string())?;
        Ok(compact(bytes))
    }
}

fn parse(json: &[u8]) -> Result<Value, String> {
    serde_json::from_slice(json).map_err(|error| error.to_string())
}

/// Valid JSON without the whitespace between its tokens.
fn compact(json: &[u8]) -> Vec<u8> {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let is_kept = |byte: &u8| {
        is_quoted ^= *byte == b'"' && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        is_quoted || !byte.is_ascii_whitespace()
    };
    json.iter().copied().filter(is_kept).collect()
}
