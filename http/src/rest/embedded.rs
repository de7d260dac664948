//! The embedded formats: how keys and values appear in JSON.

use super::CONVERSION_FAILED;
use crate::error::ApiError;
use crate::registry::Session;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

/// The first byte of Confluent's wire format; the schema ID follows.
const MAGIC: u8 = 0;

/// An embedded format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Embedded {
    /// Arbitrary bytes, in base64.
    #[default]
    Binary,
    /// JSON, stored as its text.
    Json,
    /// Avro's JSON encoding, stored in Confluent's wire format.
    Avro,
}

impl Embedded {
    /// The format with this name.
    pub fn named(name: &str) -> Option<Embedded> {
        match name {
            "binary" => Some(Embedded::Binary),
            "json" => Some(Embedded::Json),
            "avro" => Some(Embedded::Avro),
            _ => None,
        }
    }

    /// The content type of responses in this format.
    pub fn kind(self) -> &'static str {
        match self {
            Embedded::Binary => "application/vnd.kafka.binary.v2+json",
            Embedded::Json => "application/vnd.kafka.json.v2+json",
            Embedded::Avro => "application/vnd.kafka.avro.v2+json",
        }
    }

    /// The format in a header such as `application/vnd.kafka.json.v2+json`.
    pub fn of(header: &str) -> Option<Embedded> {
        let name = header.split("vnd.kafka.").nth(1)?.split('.').next()?;
        Embedded::named(name)
    }

    /// Serializes a key or value. `schema` is the ID of its schema, if any.
    pub fn write(
        self,
        schemas: &Session<'_>,
        value: &Value,
        schema: Option<i32>,
    ) -> Result<Option<Vec<u8>>, ApiError> {
        if value.is_null() && (self != Embedded::Avro || schema.is_none()) {
            return Ok(None);
        }
        let reject = |why: String| ApiError::new(CONVERSION_FAILED, why);
        Ok(Some(match self {
            Embedded::Json => value.to_string().into_bytes(),
            Embedded::Binary => {
                let bytes = value.as_str().map(|text| STANDARD.decode(text));
                let bytes = bytes.and_then(Result::ok);
                bytes.ok_or_else(|| reject(format!("{value} is not a base64 string")))?
            }
            Embedded::Avro => {
                let id = schema.ok_or_else(|| reject("an Avro value needs a schema".to_owned()))?;
                let data = schemas.encode(id, &value.to_string())?.map_err(reject)?;
                [&[MAGIC][..], &id.to_be_bytes(), &data].concat()
            }
        }))
    }

    /// Deserializes a key or value to JSON text.
    pub fn read(self, schemas: &Session<'_>, bytes: Option<&[u8]>) -> Result<String, ApiError> {
        let Some(bytes) = bytes else { return Ok("null".to_owned()) };
        let reject = |why: String| ApiError::new(CONVERSION_FAILED, why);
        match self {
            Embedded::Binary => Ok(format!("\"{}\"", STANDARD.encode(bytes))),
            Embedded::Json => serde_json::from_slice::<Value>(bytes)
                .map(|value| value.to_string())
                .map_err(|error| reject(format!("it is not valid JSON: {error}"))),
            Embedded::Avro => {
                let Some((&[MAGIC, a, b, c, d], data)) = bytes.split_first_chunk::<5>() else {
                    return Err(reject(
                        "it does not begin with a magic byte and schema id".to_owned(),
                    ));
                };
                let id = i32::from_be_bytes([a, b, c, d]);
                schemas.decode(id, data)?.map_err(reject)
            }
        }
    }
}
