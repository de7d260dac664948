//! A registered schema: its text, references and metadata.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A schema type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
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

/// A reference to another schema.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Reference {
    /// The name under which it is imported.
    pub name: String,
    /// Its subject.
    pub subject: String,
    /// Its version.
    pub version: i32,
}

/// A schema. Equal contents share one ID.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Content {
    /// The schema type.
    #[serde(default, deserialize_with = "or_default")]
    #[serde(skip_serializing_if = "Format::is_default")]
    pub schema_type: Format,
    /// Its references.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<Reference>,
    /// Client metadata, stored but not interpreted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Opaque>,
    /// Client rules, stored but not interpreted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<Opaque>,
    /// Its text.
    pub schema: String,
}

impl Content {
    /// Whether type, references, metadata and rules are equal.
    pub fn is_same_but_for_text(&self, other: &Content) -> bool {
        let Content { schema_type, references, metadata, rule_set, schema: _ } = self;
        (schema_type, references, metadata, rule_set)
            == (&other.schema_type, &other.references, &other.metadata, &other.rule_set)
    }
}

/// JSON that is only stored and returned. It is kept as text with sorted keys, because a tree can
/// take a hundred times the memory, for as long as the version exists.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(from = "Value", into = "Value")]
pub struct Opaque(String);

impl From<Value> for Opaque {
    fn from(value: Value) -> Opaque {
        Opaque(value.to_string())
    }
}

impl From<Opaque> for Value {
    fn from(opaque: Opaque) -> Value {
        serde_json::from_str(&opaque.0).expect("printed from a value that was parsed")
    }
}

/// Treats `null` like a missing field.
fn or_default<'de, D, T>(from: D) -> Result<T, D::Error>
where
    D: serde::Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Ok(Option::deserialize(from)?.unwrap_or_default())
}
