//! A key or value in v3: its type, and how it names its schema.

use super::bad_request;
use crate::error::ApiError;
use crate::registry::Format;
use crate::request::ApiRequest;
use crate::rest::CONVERSION_FAILED;
use crate::rest::embedded::{Embedded, Fields, number_or_digits};
use crate::rest::records::{Part, Writer};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Confluent's code for a schema that a record cannot be written with.
const SERIALIZATION_FAILED: u32 = 42207;
/// How many versions are searched for a schema if its version only appears in the response.
const RECENT: usize = 20;
/// And if it must be in the subject. Imported version numbers can have large gaps.
const VERSIONS_MAX: usize = 10_000;

/// A key or value as it is sent.
#[derive(Deserialize)]
pub(super) struct Data<'a> {
    #[serde(rename = "type")]
    kind: Option<Type>,
    subject: Option<String>,
    subject_name_strategy: Option<Strategy>,
    #[serde(default, deserialize_with = "number_or_digits")]
    schema_id: Option<i32>,
    #[serde(default, deserialize_with = "number_or_digits")]
    schema_version: Option<i32>,
    schema: Option<String>,
    #[serde(borrow, default, deserialize_with = "present")]
    data: Option<&'a RawValue>,
}

impl Fields for Data<'_> {
    const MAIN: &'static [&'static str] = &["data"];
}

/// Tells null from a missing field.
fn present<'de: 'a, 'a, D: Deserializer<'de>>(from: D) -> Result<Option<&'a RawValue>, D::Error> {
    <&RawValue>::deserialize(from).map(Some)
}

#[derive(Clone, Copy, Deserialize, serde::Serialize, PartialEq, Eq)]
#[serde(rename_all = "UPPERCASE")]
enum Type {
    Binary,
    Json,
    String,
    Avro,
    JsonSchema,
    Protobuf,
}

impl Type {
    fn format(self) -> Option<Embedded> {
        match self {
            Type::String => None,
            Type::Binary => Some(Embedded::Binary),
            Type::Json => Some(Embedded::Json),
            Type::Avro => Some(Embedded::Avro),
            Type::JsonSchema => Some(Embedded::JsonSchema),
            Type::Protobuf => Some(Embedded::Protobuf),
        }
    }

    fn of(schema_type: Format) -> Type {
        match schema_type {
            Format::Avro => Type::Avro,
            Format::Json => Type::JsonSchema,
            Format::Protobuf => Type::Protobuf,
        }
    }
}

/// How the subject follows from the topic and the schema.
#[derive(Clone, Copy, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
enum Strategy {
    #[serde(rename = "TOPIC_NAME")]
    Topic,
    #[serde(rename = "RECORD_NAME")]
    Record,
    #[serde(rename = "TOPIC_RECORD_NAME")]
    TopicRecord,
}

/// How a record names its schema.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Reference {
    part: Part,
    subject: Option<String>,
    strategy: Option<Strategy>,
    schema: Selector,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Selector {
    Id(i32),
    /// `None` is the latest.
    Version(Option<i32>),
    Text(Format, String),
}

#[derive(Clone)]
struct Schema {
    id: i32,
    schema_type: Format,
    /// The subject and the version; none for an ID that is not in the topic's subject.
    version: Option<(String, i32)>,
}

/// Converts the keys and values of one request, and resolves each schema once.
pub(super) struct Converter<'a> {
    writer: &'a Writer<'a>,
    request: &'a ApiRequest,
    resolved: BTreeMap<Reference, Result<Schema, ApiError>>,
    /// Once the registry is unavailable, each further lookup would wait as long.
    outage: Option<ApiError>,
}

impl<'a> Converter<'a> {
    pub(super) fn new(writer: &'a Writer<'a>, request: &'a ApiRequest) -> Converter<'a> {
        Converter { writer, request, resolved: BTreeMap::new(), outage: None }
    }

    /// The bytes, and their description for the response.
    pub(super) fn convert(
        &mut self,
        part: Part,
        data: Data<'_>,
    ) -> Result<(Option<Vec<u8>>, Value), ApiError> {
        if data.data.is_none() {
            self.request.warn(format!("a {} without data is null", part.name()));
        }
        let (kind, json) = (data.kind, data.data.unwrap_or(RawValue::NULL));
        let schema = reference(self.request, part, data)?;
        let schema = schema.map(|one| self.resolve_once(one)).transpose()?;
        let kind = kind.or(schema.as_ref().map(|s| Type::of(s.schema_type))).unwrap_or(Type::Json);
        let id = schema.as_ref().map(|schema| schema.id);
        let bytes = match kind.format() {
            Some(format) => {
                id.map(|id| format.check_schema(&self.writer.schemas, id)).transpose()?;
                self.writer.convert(part, format, json, id).map_err(|error| match error.code {
                    CONVERSION_FAILED => bad_request(error),
                    _ => error,
                })?
            }
            None => serde_json::from_str::<Option<String>>(json.get())
                .map_err(|_| ApiError::new(400, format!("{json} is not a string")))?
                .map(String::into_bytes),
        };
        let mut description = json!({ "type": kind });
        if let Some(Schema { id, version, .. }) = schema {
            description["schema_id"] = id.into();
            if let Some((subject, version)) = version {
                description["subject"] = subject.into();
                description["schema_version"] = version.into();
            }
        }
        description["size"] = bytes.as_ref().map_or(0, Vec::len).into();
        Ok((bytes, description))
    }

    fn resolve_once(&mut self, reference: Reference) -> Result<Schema, ApiError> {
        if let Some(known) = self.resolved.get(&reference) {
            return known.clone();
        }
        let found = self.outage.clone().map_or_else(|| self.resolve(&reference), Err);
        self.outage = found.clone().err().filter(|error| error.status().is_server_error());
        self.resolved.entry(reference).or_insert(found).clone()
    }

    fn resolve(&self, reference: &Reference) -> Result<Schema, ApiError> {
        let schemas = &self.writer.schemas;
        let subject = self.subject(reference)?;
        let (id, schema_type) = match &reference.schema {
            Selector::Version(version) => {
                let (id, version, schema_type) = schemas.version(&subject, *version)?;
                return Ok(Schema { id, schema_type, version: Some((subject, version)) });
            }
            Selector::Id(id) => (*id, schemas.format(*id)?),
            Selector::Text(format, text) => (schemas.register(&subject, *format, text)?, *format),
        };
        let is_named = reference.subject.is_some() || reference.strategy.is_some();
        let version =
            match self.version_of(&subject, id, if is_named { VERSIONS_MAX } else { RECENT }) {
                Ok(None) if is_named => {
                    let why = format!("the subject {subject} has no version with the schema {id}");
                    return Err(ApiError::new(SERIALIZATION_FAILED, why));
                }
                Err(_) if !is_named => None,
                version => version?,
            };
        Ok(Schema { id, schema_type, version: version.map(|version| (subject, version)) })
    }

    fn subject(&self, reference: &Reference) -> Result<String, ApiError> {
        let topic = self.writer.topic;
        let record_name = || match &reference.schema {
            Selector::Text(format, text) => self.writer.schemas.record_name(*format, text),
            Selector::Id(id) => self.writer.schemas.record_name_of(*id),
            Selector::Version(_) => {
                Err(ApiError::new(400, "this subject_name_strategy needs a schema or a schema_id"))
            }
        };
        Ok(match (&reference.subject, reference.strategy) {
            (Some(subject), _) => subject.clone(),
            (None, None | Some(Strategy::Topic)) => format!("{topic}-{}", reference.part.name()),
            (None, Some(Strategy::Record)) => record_name()?,
            (None, Some(Strategy::TopicRecord)) => format!("{topic}-{}", record_name()?),
        })
    }

    /// The version with this schema among the subject's last `count`.
    fn version_of(&self, subject: &str, id: i32, count: usize) -> Result<Option<i32>, ApiError> {
        let get = |version| self.writer.schemas.version(subject, version);
        let (latest_id, latest, _) = get(None)?;
        if latest_id == id {
            return Ok(Some(latest));
        }
        for version in (1..latest).rev().take(count) {
            match get(Some(version)) {
                Ok((found, ..)) if found == id => return Ok(Some(version)),
                Err(error) if error.status() != 404 => return Err(error),
                _ => {}
            }
        }
        Ok(None)
    }
}

/// How `data` names its schema; `None` if it has none.
fn reference(
    request: &ApiRequest,
    part: Part,
    data: Data<'_>,
) -> Result<Option<Reference>, ApiError> {
    let invalid = |why: &str| Err(ApiError::new(400, why));
    let Data { kind, subject, subject_name_strategy: strategy, .. } = data;
    let schema_type = kind.and_then(Type::format).and_then(Embedded::schema_type);
    let selectors =
        [data.schema_id.is_some(), data.schema.is_some(), data.schema_version.is_some()];
    if selectors.into_iter().filter(|is_given| *is_given).count() > 1 {
        request.warn("of schema_id, schema and schema_version, only the first counts".to_owned());
    }
    if subject.is_some() && strategy.is_some() {
        request.warn("subject_name_strategy is ignored beside a subject".to_owned());
    }
    let schema = match (data.schema_id, data.schema_version, data.schema) {
        (None, None, None) if subject.is_none() && strategy.is_none() && schema_type.is_none() => {
            return Ok(None);
        }
        // A tombstone needs no schema.
        (None, None, None)
            if subject.is_none()
                && strategy.is_none()
                && data.data.is_none_or(|json| json.get() == "null") =>
        {
            return Ok(None);
        }
        _ if kind.is_some() && schema_type.is_none() => {
            return invalid("the types BINARY, JSON and STRING have no schema or subject");
        }
        (Some(id), ..) => Selector::Id(id),
        (None, version, None) => Selector::Version(version),
        (None, _, Some(text)) => Selector::Text(schema_type.unwrap_or(Format::Avro), text),
    };
    Ok(Some(Reference { part, subject, strategy, schema }))
}
