//! The embedded formats: how keys and values appear in JSON.

mod json;
mod media;
mod open;
mod shapes;
mod sorted;

pub use media::{check_accept, check_content_type, content_format};
pub use open::{Fields, Open, resembles};
pub use shapes::{Bounded, Object, check_count, number_or_digits};

use super::CONVERSION_FAILED;
use crate::error::ApiError;
use crate::registry::{Format, Session};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::value::RawValue;

/// The first byte of Confluent's wire format; the schema ID follows.
const MAGIC: u8 = 0;
/// Confluent's code for a schema that cannot be used.
const INVALID_SCHEMA: u32 = 42205;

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
    /// JSON that a JSON Schema validates, stored in Confluent's wire format.
    JsonSchema,
    /// Protobuf's JSON mapping, stored in Confluent's wire format.
    Protobuf,
}

impl Embedded {
    /// The format with this name.
    pub fn named(name: &str) -> Option<Embedded> {
        match name {
            "binary" => Some(Embedded::Binary),
            "json" => Some(Embedded::Json),
            "avro" => Some(Embedded::Avro),
            "jsonschema" => Some(Embedded::JsonSchema),
            "protobuf" => Some(Embedded::Protobuf),
            _ => None,
        }
    }

    /// The content type of responses in this format.
    pub fn kind(self) -> &'static str {
        match self {
            Embedded::Binary => "application/vnd.kafka.binary.v2+json",
            Embedded::Json => "application/vnd.kafka.json.v2+json",
            Embedded::Avro => "application/vnd.kafka.avro.v2+json",
            Embedded::JsonSchema => "application/vnd.kafka.jsonschema.v2+json",
            Embedded::Protobuf => "application/vnd.kafka.protobuf.v2+json",
        }
    }

    /// The type of its schemas, if it has any.
    pub fn schema_type(self) -> Option<Format> {
        match self {
            Embedded::Binary | Embedded::Json => None,
            Embedded::Avro => Some(Format::Avro),
            Embedded::JsonSchema => Some(Format::Json),
            Embedded::Protobuf => Some(Format::Protobuf),
        }
    }

    /// Refuses a schema of another type.
    pub fn check_schema(self, schemas: &Session<'_>, id: i32) -> Result<(), ApiError> {
        let (found, wanted) = (schemas.format(id)?, self.schema_type());
        if Some(found) == wanted {
            return Ok(());
        }
        let (found, wanted) = (found.name(), wanted.map_or("none", Format::name));
        let why = format!("schema {id} has the type {found}, but the format needs {wanted}");
        Err(ApiError::new(INVALID_SCHEMA, why))
    }

    /// Serializes a key or value. `schema` is the ID of its schema, which then judges null too.
    /// `is_sorted` selects the key encoding of `rest.json.keys=sorted`.
    pub fn write(
        self,
        schemas: &Session<'_>,
        json: &RawValue,
        schema: Option<i32>,
        is_sorted: bool,
    ) -> Result<Option<Vec<u8>>, ApiError> {
        if json.get() == "null" && schema.is_none() {
            return Ok(None);
        }
        let text = || match is_sorted && self.can_be_sorted() {
            true => sorted::sorted(json).map_err(|error| reject(format!("invalid key: {error}"))),
            false => Ok(json::compact(json)),
        };
        Ok(Some(match self {
            Embedded::Json => text()?.into_bytes(),
            Embedded::Binary => {
                let text = serde_json::from_str::<String>(json.get()).ok();
                let bytes = text.and_then(|text| STANDARD.decode(text).ok());
                bytes.ok_or_else(|| reject(format!("{json} is not a base64 string")))?
            }
            Embedded::Avro | Embedded::JsonSchema | Embedded::Protobuf => {
                let id = schema.ok_or_else(|| reject("this format needs a schema".to_owned()))?;
                let data = schemas.encode(id, &text()?)?.map_err(reject)?;
                [&[MAGIC][..], &id.to_be_bytes(), &data].concat()
            }
        }))
    }

    /// Whether `rest.json.keys` applies. In Avro it decides the order of maps, and doubles.
    pub fn can_be_sorted(self) -> bool {
        matches!(self, Embedded::Json | Embedded::Avro)
    }

    /// Deserializes a key or value to JSON text.
    pub fn read(self, schemas: &Session<'_>, bytes: Option<&[u8]>) -> Result<String, ApiError> {
        let Some(bytes) = bytes else { return Ok("null".to_owned()) };
        match self {
            Embedded::Binary => Ok(format!("\"{}\"", STANDARD.encode(bytes))),
            Embedded::Json => serde_json::from_slice(bytes)
                .map(json::compact)
                .map_err(|error| reject(format!("it is not valid JSON: {error}"))),
            Embedded::Avro | Embedded::JsonSchema | Embedded::Protobuf => {
                let Some((&[MAGIC, a, b, c, d], data)) = bytes.split_first_chunk::<5>() else {
                    return Err(reject(
                        "it does not begin with a magic byte and schema id".to_owned(),
                    ));
                };
                let id = i32::from_be_bytes([a, b, c, d]);
                self.check_schema(schemas, id)?;
                schemas.decode(id, data)?.map_err(reject)
            }
        }
    }
}

fn reject(why: String) -> ApiError {
    ApiError::new(CONVERSION_FAILED, why)
}
