//! Keys and values as JSON.

use super::CONVERSION_FAILED;
use crate::http::refused::Refused;
use crate::schemas::Session;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

/// What stands before a value that has a schema; its id follows.
const MAGIC: u8 = 0;

/// How keys and values stand in requests and answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Embedded {
    /// In base64, whatever they are.
    #[default]
    Binary,
    /// As they are: they are JSON.
    Json,
    /// As Avro's JSON; in the topic they are what Confluent's serializers write.
    Avro,
}

impl Embedded {
    /// By the name that it has in requests.
    pub fn named(name: &str) -> Option<Embedded> {
        match name {
            "binary" => Some(Embedded::Binary),
            "json" => Some(Embedded::Json),
            "avro" => Some(Embedded::Avro),
            _ => None,
        }
    }

    /// The kind of answers that hold it.
    pub fn kind(self) -> &'static str {
        match self {
            Embedded::Binary => "application/vnd.kafka.binary.v2+json",
            Embedded::Json => "application/vnd.kafka.json.v2+json",
            Embedded::Avro => "application/vnd.kafka.avro.v2+json",
        }
    }

    /// The one that a header speaks of: `application/vnd.kafka.json.v2+json`.
    pub fn of(header: &str) -> Option<Embedded> {
        let name = header.split("vnd.kafka.").nth(1)?.split('.').next()?;
        Embedded::named(name)
    }

    /// What is written to the topic. `schema` is the id of the value's schema, if it has one.
    pub fn write(
        self,
        schemas: &Session<'_>,
        value: &Value,
        schema: Option<i32>,
    ) -> Result<Option<Vec<u8>>, Refused> {
        if value.is_null() && (self != Embedded::Avro || schema.is_none()) {
            return Ok(None);
        }
        let refuse = |why: String| Refused::new(CONVERSION_FAILED, why);
        Ok(Some(match self {
            Embedded::Json => value.to_string().into_bytes(),
            Embedded::Binary => {
                let bytes = value.as_str().map(|text| STANDARD.decode(text));
                let bytes = bytes.and_then(Result::ok);
                bytes.ok_or_else(|| refuse(format!("{value} is no text in base64")))?
            }
            Embedded::Avro => {
                let id = schema.ok_or_else(|| refuse("a value without a schema".to_owned()))?;
                let data = schemas.encode(id, value)?.map_err(refuse)?;
                [&[MAGIC][..], &id.to_be_bytes(), &data].concat()
            }
        }))
    }

    /// What was read from a topic, as JSON text.
    pub fn read(self, schemas: &Session<'_>, bytes: Option<&[u8]>) -> Result<String, Refused> {
        let Some(bytes) = bytes else { return Ok("null".to_owned()) };
        let refuse = |why: String| Refused::new(CONVERSION_FAILED, why);
        match self {
            Embedded::Binary => Ok(format!("\"{}\"", STANDARD.encode(bytes))),
            Embedded::Json => serde_json::from_slice::<Value>(bytes)
                .map(|value| value.to_string())
                .map_err(|error| refuse(format!("it is no JSON: {error}"))),
            Embedded::Avro => {
                let Some((&[MAGIC, a, b, c, d], data)) = bytes.split_first_chunk::<5>() else {
                    return Err(refuse("it names no schema".to_owned()));
                };
                let id = i32::from_be_bytes([a, b, c, d]);
                schemas.decode(id, data)?.map_err(refuse)
            }
        }
    }
}
