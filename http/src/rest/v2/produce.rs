//! Producing in v2: all records of a request have one format and the same schemas.

use crate::error::ApiError;
use crate::request::{ApiRequest, ApiResponse};
use crate::rest::embedded::{Bounded, Embedded, Fields, Open, content_format, number_or_digits};
use crate::rest::records::{NewRecord, Part, Writer, check_partition, is_forbidden};
use crate::rest::{KEY_SCHEMA_MISSING, Proxy, VALUE_SCHEMA_MISSING};
use axum::http::StatusCode;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

/// The body of a request. A schema is an ID, or a text to register.
#[derive(Deserialize)]
struct Batch<'a> {
    #[serde(borrow)]
    records: Bounded<Open<RecordBody<'a>>>,
    key_schema: Option<String>,
    #[serde(default, deserialize_with = "number_or_digits")]
    key_schema_id: Option<i32>,
    value_schema: Option<String>,
    #[serde(default, deserialize_with = "number_or_digits")]
    value_schema_id: Option<i32>,
}

impl Fields for Batch<'_> {
    const REFUSED: &'static [&'static str] = &["key", "partition", "headers"];
}

/// A misspelt `value` must not become a tombstone.
#[derive(Deserialize)]
struct RecordBody<'a> {
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    partition: Option<i32>,
}

impl Fields for RecordBody<'_> {
    const MAIN: &'static [&'static str] = &["value"];
    const REFUSED: &'static [&'static str] = &["headers", "timestamp", "partition_id"];
}

/// Writes the records of a request, or none if one cannot be converted.
pub fn produce(
    proxy: &Proxy,
    request: &ApiRequest,
    topic: &str,
    partition: Option<i32>,
) -> Result<ApiResponse, ApiError> {
    let format = content_format(request)?;
    let batch = request.body::<Open<Batch<'_>>>()?.take(request);
    let records: Vec<_> =
        batch.records.get("records")?.iter().map(|one| one.get(request)).collect();
    if records.is_empty() {
        request.warn("records is empty, so nothing is written".to_owned());
        return Ok(json!({ "offsets": [], "key_schema_id": null, "value_schema_id": null }).into());
    }
    let writer = Writer::new(proxy, &request.caller, topic);
    let schema = |part: Part, is_used: bool| match is_used {
        true => schema_id(&writer, format, &batch, part),
        false => Ok(None),
    };
    let key_id = schema(Part::Key, records.iter().any(|record| record.key.is_some()))?;
    let value_id = schema(Part::Value, records.iter().any(|record| record.value.is_some()))?;
    let convert = |(n, record): (usize, &RecordBody<'_>)| {
        if partition.zip(record.partition).is_some_and(|(path, own)| path != own) {
            request.warn("a record's partition is ignored: the path names another".to_owned());
        }
        let convert = |part: Part, json: Option<&RawValue>, id| {
            writer.convert(part, format, json.unwrap_or(RawValue::NULL), id).map_err(|error| {
                ApiError::new(
                    error.code,
                    format!("records[{n}].{}: {}", part.name(), error.message),
                )
            })
        };
        Ok(NewRecord {
            partition: partition.or(record.partition),
            key: convert(Part::Key, record.key, key_id)?,
            value: convert(Part::Value, record.value, value_id)?,
            ..NewRecord::default()
        })
    };
    let records = records.into_iter().enumerate().map(convert);
    let records = records.collect::<Result<Vec<_>, ApiError>>()?;
    let topic = writer.find_topic()?;
    records.iter().try_for_each(|record| check_partition(&topic, record))?;
    let results = writer.write(&topic, &records.iter().collect::<Vec<_>>())?;
    let is_forbidden = results.iter().any(is_forbidden);
    let offsets = results.into_iter().map(|result| match result {
        Ok(stored) => json!({
            "partition": stored.partition, "offset": stored.offset,
            "error_code": null, "error": null,
        }),
        Err(ApiError { code, message }) => {
            json!({ "partition": null, "offset": null, "error_code": code, "error": message })
        }
    });
    let mut response =
        json!({ "offsets": [], "key_schema_id": key_id, "value_schema_id": value_id });
    response["offsets"] = offsets.collect::<Value>();
    let status = if is_forbidden { StatusCode::FORBIDDEN } else { StatusCode::OK };
    Ok(ApiResponse::Status(status, Box::new(response.into())))
}

/// The schema of the keys or of the values, of which some are not null.
fn schema_id(
    writer: &Writer<'_>,
    format: Embedded,
    batch: &Batch<'_>,
    part: Part,
) -> Result<Option<i32>, ApiError> {
    let (id, text, missing) = match part {
        Part::Key => (batch.key_schema_id, &batch.key_schema, KEY_SCHEMA_MISSING),
        Part::Value => (batch.value_schema_id, &batch.value_schema, VALUE_SCHEMA_MISSING),
    };
    let name = part.name();
    let Some(schema_type) = format.schema_type() else {
        let why = format!(
            "a {name} schema needs the content type application/vnd.kafka.FORMAT.v2+json with \
             avro, jsonschema or protobuf"
        );
        return if id.is_none() && text.is_none() {
            Ok(None)
        } else {
            Err(ApiError::new(422, why))
        };
    };
    match (id, text) {
        (Some(id), _) => format.check_schema(&writer.schemas, id).map(|()| Some(id)),
        (None, Some(text)) => {
            let subject = format!("{}-{name}", writer.topic);
            writer.schemas.register(&subject, schema_type, text).map(Some)
        }
        (None, None) => {
            let why = format!("the request needs {name}_schema or {name}_schema_id");
            Err(ApiError::new(missing, why))
        }
    }
}
