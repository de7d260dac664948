//! A schema as it was registered: its text, and what belongs to it.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// In what language a schema is written.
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

/// All of them.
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

    /// Whether it is the one that needs no name.
    pub fn is_default(&self) -> bool {
        *self == Format::default()
    }
}

/// Another schema that one makes use of.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Reference {
    /// What it is called there.
    pub name: String,
    /// Where it is registered.
    pub subject: String,
    /// As which version.
    pub version: i32,
}

/// See the module. Two schemas with the same content are one, and have one id.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Content {
    /// Its language.
    #[serde(default, deserialize_with = "or_default")]
    #[serde(skip_serializing_if = "Format::is_default")]
    pub schema_type: Format,
    /// What it makes use of.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<Reference>,
    /// What clients keep beside it; nothing here reads it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Opaque>,
    /// Rules that clients follow; nothing here reads them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<Opaque>,
    /// Its text.
    pub schema: String,
}

impl Content {
    /// Whether language, references, metadata and rules are equal.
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

/// `null` stands for what is left out.
fn or_default<'de, D, T>(from: D) -> Result<T, D::Error>
where
    D: serde::Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Ok(Option::deserialize(from)?.unwrap_or_default())
}
