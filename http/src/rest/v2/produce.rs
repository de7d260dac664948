//! Producing in v2: all records of a request have one format and the same schemas.

use crate::error::ApiError;
use crate::request::{ApiRequest, ApiResponse};
use crate::rest::embedded::{Bounded, Embedded, Object, content_format};
use crate::rest::records::{NewRecord, Part, Writer, check_partition, is_forbidden};
use crate::rest::{KEY_SCHEMA_MISSING, Proxy, VALUE_SCHEMA_MISSING};
use axum::http::StatusCode;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

/// The body of a request. A schema is an ID, or a text to register.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch<'a> {
    #[serde(borrow)]
    records: Bounded<Object<RecordBody<'a>>>,
    key_schema: Option<String>,
    key_schema_id: Option<i32>,
    value_schema: Option<String>,
    value_schema_id: Option<i32>,
}

/// A misspelt `value` must not become a tombstone.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordBody<'a> {
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    partition: Option<i32>,
}

/// Writes the records of a request, or none if one cannot be converted.
pub fn produce(
    proxy: &Proxy,
    request: &ApiRequest,
    topic: &str,
    partition: Option<i32>,
) -> Result<ApiResponse, ApiError> {
    let format = content_format(request)?;
    let Object::<Batch<'_>>(batch) = request.body()?;
    let records = batch.records.get("records")?;
    if records.is_empty() {
        return Err(ApiError::new(422, "records must not be empty"));
    }
    let writer = Writer::new(proxy, &request.caller, topic);
    let key_id = schema_id(&writer, format, &batch, Part::Key)?;
    let value_id = schema_id(&writer, format, &batch, Part::Value)?;
    let convert = |(n, Object(record)): (usize, &Object<RecordBody<'_>>)| {
        if partition.zip(record.partition).is_some_and(|(path, own)| path != own) {
            let why = format!("records[{n}] names another partition than the path");
            return Err(ApiError::new(422, why));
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
    let records = records.iter().enumerate().map(convert);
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

/// The schema of the keys or of the values; none if all of them are null.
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
    let mut all = batch.records.get("records")?.iter();
    if all.all(|Object(record)| if part == Part::Key { record.key } else { record.value }.is_none())
    {
        return Ok(None);
    }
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
