//! Producing in v3: each record has its own types and schemas, and its own result.

use super::data::{Converter, Data};
use super::{Call, Response, bad_request, with_status};
use crate::error::ApiError;
use crate::request::{ApiRequest, ApiResponse};
use crate::rest::Proxy;
use crate::rest::embedded::{self, Bounded, Object, Open, check_count};
use crate::rest::records::{NewRecord, Part, Writer, brief, check_partition, is_forbidden};
use axum::http::StatusCode;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};
use sordini_client::time::{parse_ms, rfc3339};
use std::collections::BTreeSet;

/// Confluent's code for a malformed batch.
const INVALID_BATCH: u32 = 42208;
/// The end of the year 9999, in milliseconds.
const TIME_MAX: i64 = 253_402_300_799_999;

/// A misspelt `value` must not become a tombstone.
#[derive(Deserialize)]
struct RecordBody<'a> {
    /// Only in a batch.
    id: Option<IgnoredAny>,
    partition_id: Option<i32>,
    headers: Option<Vec<Open<Header>>>,
    #[serde(borrow)]
    key: Option<Open<Data<'a>>>,
    #[serde(borrow)]
    value: Option<Open<Data<'a>>>,
    /// Milliseconds since 1970, or RFC 3339.
    #[serde(borrow)]
    timestamp: Option<&'a RawValue>,
}

impl embedded::Fields for RecordBody<'_> {
    const MAIN: &'static [&'static str] = &["value"];
    const REFUSED: &'static [&'static str] = &["partition"];
}

#[derive(Deserialize)]
struct Header {
    name: String,
    value: Option<String>,
}

impl embedded::Fields for Header {
    const MAIN: &'static [&'static str] = &["value"];
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch {
    entries: Bounded<Box<RawValue>>,
}

#[derive(Deserialize)]
struct Entry {
    id: String,
}

/// The fields of a record's result.
type Fields = Map<String, Value>;

/// Writes a sequence of records. A single record's error is that of the request.
pub(super) fn stream(proxy: &Proxy, call: &Call<'_>, topic: &str) -> Response {
    let mut bodies = Vec::new();
    for body in call.request.bodies::<Box<RawValue>>() {
        bodies.push(body.map_err(bad_request)?);
        check_count(bodies.len(), "records")?;
    }
    if bodies.is_empty() {
        call.request.warn("the body is empty, so nothing is written".to_owned());
        return Ok(ApiResponse::Text(String::new()));
    }
    let results = write(proxy, call, topic, &bodies, false)?;
    if let [Err(error)] = &results[..] {
        return Err(error.clone());
    }
    let status = status(&results, StatusCode::OK);
    let lines = results.into_iter().map(|result| {
        let (code, fields) = result.map_or_else(failure, |fields| (200, fields));
        format!("{}\r\n", prefixed([("error_code", code.into())], fields))
    });
    Ok(with_status(status, ApiResponse::Text(lines.collect())))
}

/// Writes records that have IDs, and reports successes and failures separately.
pub(super) fn batch(proxy: &Proxy, call: &Call<'_>, topic: &str) -> Response {
    let Batch { entries } = call.body()?;
    let entries = entries.get("records")?;
    let id = |entry: &RawValue| {
        let Object(Entry { id }) = serde_json::from_str(entry.get()).ok()?;
        (1..=80).contains(&id.len()).then_some(id)
    };
    let ids: Vec<String> = entries.iter().filter_map(|entry| id(entry)).collect();
    if entries.is_empty() || ids.iter().collect::<BTreeSet<_>>().len() < entries.len() {
        let why = "a batch needs entries, each with a distinct id of 1 to 80 characters";
        return Err(ApiError::new(INVALID_BATCH, why));
    }
    let results = write(proxy, call, topic, entries, true)?;
    let status = status(&results, StatusCode::MULTI_STATUS);
    let (mut successes, mut failures) = (Vec::new(), Vec::new());
    for (id, result) in ids.into_iter().zip(results) {
        match result.map_err(failure) {
            Ok(fields) => successes.push(prefixed([("id", id.into())], fields)),
            Err((code, fields)) => {
                failures.push(prefixed([("id", id.into()), ("error_code", code.into())], fields));
            }
        }
    }
    let lists = [("successes", successes), ("failures", failures)];
    Ok(with_status(status, lists.into_iter().collect::<Value>()))
}

fn status(results: &[Result<Fields, ApiError>], usual: StatusCode) -> StatusCode {
    if results.iter().all(is_forbidden) { StatusCode::FORBIDDEN } else { usual }
}

fn failure(error: ApiError) -> (u32, Fields) {
    (error.code, Fields::from_iter([("message".to_owned(), error.message.into())]))
}

fn prefixed<const N: usize>(first: [(&str, Value); N], rest: Fields) -> Value {
    first.into_iter().map(|(name, value)| (name.to_owned(), value)).chain(rest).collect()
}

fn write(
    proxy: &Proxy,
    call: &Call<'_>,
    name: &str,
    bodies: &[Box<RawValue>],
    has_ids: bool,
) -> Result<Vec<Result<Fields, ApiError>>, ApiError> {
    let writer = Writer::new(proxy, call.caller, name);
    let mut converter = Converter::new(&writer, call.request);
    let converted = bodies
        .iter()
        .map(|body| convert(&mut converter, call.request, body, has_ids).map_err(brief));
    let mut converted: Vec<_> = converted.collect();
    let mut results = Vec::new();
    // A request without a valid record must not create the topic.
    if converted.iter().any(Result::is_ok) {
        let topic = writer.find_topic()?;
        for one in &mut converted {
            if let Ok(Err(error)) = one.as_ref().map(|(record, _)| check_partition(&topic, record))
            {
                *one = Err(error);
            }
        }
        let valid: Vec<_> = converted.iter().flatten().map(|(record, _)| record).collect();
        results = writer.write(&topic, &valid)?;
    }
    let mut results = results.into_iter();
    let all = converted.into_iter().map(|one| {
        let (_, parts) = one?;
        let stored = results.next().expect("each valid record has a result")?;
        let fields = [
            ("cluster_id", json!(&*call.cluster.cluster_id)),
            ("topic_name", name.into()),
            ("partition_id", stored.partition.into()),
            ("offset", stored.offset.into()),
            ("timestamp", rfc3339(stored.timestamp).into()),
        ];
        Ok(fields.into_iter().map(|(name, value)| (name.to_owned(), value)).chain(parts).collect())
    });
    Ok(all.collect())
}

/// The record, and the description of its key and value.
fn convert(
    converter: &mut Converter<'_>,
    request: &ApiRequest,
    body: &RawValue,
    has_id: bool,
) -> Result<(NewRecord, Fields), ApiError> {
    let invalid = |why: String| ApiError::new(400, format!("invalid record: {why}"));
    let body = serde_json::from_str::<Open<RecordBody<'_>>>(body.get());
    let body = body.map_err(|error| invalid(error.to_string()))?.take(request);
    if body.id.is_some() && !has_id {
        request.warn("a record's id is ignored outside records:batch".to_owned());
    }
    let header = |Header { name, value }| match value.map(|v| STANDARD.decode(v)).transpose() {
        Ok(value) => Ok((name, value)),
        Err(_) => Err(invalid(format!("the value of the header {name:?} is not base64"))),
    };
    let headers = body.headers.into_iter().flatten().map(|one| one.take(request));
    let headers = headers.map(header).collect::<Result<_, _>>()?;
    let time = body.timestamp.map(timestamp).transpose().map_err(invalid)?;
    let mut fields = Fields::new();
    let mut convert = |part: Part, data: Option<Open<Data<'_>>>| {
        let Some(data) = data.map(|data| data.take(request)) else { return Ok(None) };
        let (bytes, description) = converter.convert(part, data).map_err(|error| {
            ApiError::new(error.code, format!("{}: {}", part.name(), error.message))
        })?;
        fields.insert(part.name().to_owned(), description);
        Ok::<_, ApiError>(bytes)
    };
    let (key, value) = (convert(Part::Key, body.key)?, convert(Part::Value, body.value)?);
    Ok((NewRecord { partition: body.partition_id, time, key, value, headers }, fields))
}

fn timestamp(json: &RawValue) -> Result<i64, String> {
    let text = serde_json::from_str::<String>(json.get()).unwrap_or_else(|_| json.to_string());
    parse_ms(&text).ok().filter(|time| (0..=TIME_MAX).contains(time)).ok_or_else(|| {
        format!(
            "the timestamp must be a time since 1970, as in \"2026-11-20T18:00:00Z\" or in \
             milliseconds, but is {json}"
        )
    })
}
