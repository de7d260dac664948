//! A registered schema: its text, references and metadata.

pub mod annotations;

use annotations::Opaque;
use serde::{Deserialize, Serialize};

/// A schema type.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize,
)]
pub enum Format {
    /// Apache Avro.
    #[default]
    #[serde(rename = "AVRO")]
    Avro,
    /// JSON Schema.
    #[serde(rename = "JSON")]
    Json,
    /// Protocol Buffers.
    #[serde(rename = "PROTOBUF")]
    Protobuf,
}

/// All schema types.
pub const FORMATS: [Format; 3] = [Format::Json, Format::Protobuf, Format::Avro];

impl Format {
    /// As the registry's API names it.
    pub fn name(self) -> &'static str {
        match self {
            Format::Avro => "AVRO",
            Format::Json => "JSON",
            Format::Protobuf => "PROTOBUF",
        }
    }

    /// Whether it is the type that the API omits.
    pub fn is_default(&self) -> bool {
        *self == Format::default()
    }
}

/// The version of a reference that stands for the latest one.
pub const LATEST: i32 = -1;

/// A reference to another schema.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
pub struct Reference {
    /// The name under which it is imported.
    pub name: String,
    /// Its subject.
    pub subject: String,
    /// Its version.
    pub version: i32,
}

/// A schema. Equal contents share one ID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Content {
    /// The schema type.
    #[serde(default, deserialize_with = "or_default")]
    #[serde(skip_serializing_if = "Format::is_default")]
    pub schema_type: Format,
    /// Its references.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<Reference>,
    /// Tags and properties.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Opaque>,
    /// Rules, which only clients apply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<Opaque>,
    /// Its text.
    #[serde(default, deserialize_with = "or_default")]
    pub schema: String,
    /// The [context](super::subject) of its ID and of its unqualified references.
    #[serde(skip)]
    pub context: String,
}

/// Treats `null` like a missing field.
fn or_default<'de, D, T>(from: D) -> Result<T, D::Error>
where
    D: serde::Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Ok(Option::deserialize(from)?.unwrap_or_default())
}
