//! The routes through which a test writes and reads records, and waits for a consumer group.

use crate::testing::{Brokers, HandlerResult, bad_request, blocking, json_response, read};
use axum::Router;
use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::routing::get;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_broker::testing::{NewRecord, RecordQuery, StoredRecord, parse_duration};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How long a request may wait for a group.
const WAIT_MAX: Duration = Duration::from_secs(600);

pub(super) fn routes() -> Router<Brokers> {
    Router::new()
        .route("/v1/brokers/{name}/topics/{topic}/records", get(records).post(produce))
        .route("/v1/brokers/{name}/groups/{group}/lag", get(lag))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Posted {
    records: Vec<PostedRecord>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PostedRecord {
    key: Option<String>,
    key_base64: Option<String>,
    value: Option<String>,
    value_base64: Option<String>,
    partition: Option<i32>,
    headers: Option<BTreeMap<String, Option<String>>>,
    headers_base64: Option<BTreeMap<String, String>>,
}

impl PostedRecord {
    fn decode(self) -> Result<NewRecord, String> {
        let decode = |field: &str, text: String| {
            STANDARD.decode(text).map_err(|error| format!("{field}_base64 is not Base64: {error}"))
        };
        let either = |field: &str, text: Option<String>, base64| match (text, base64) {
            (Some(_), Some(_)) => Err(format!("give {field} or {field}_base64, not both")),
            (None, Some(base64)) => decode(field, base64).map(Some),
            (text, None) => Ok(text.map(String::into_bytes)),
        };
        let headers = self.headers.into_iter().flatten();
        let mut headers: Vec<_> = headers.map(|(k, v)| (k, v.map(String::into_bytes))).collect();
        for (name, value) in self.headers_base64.into_iter().flatten() {
            headers.push((name, Some(decode("headers", value)?)));
        }
        Ok(NewRecord {
            key: either("key", self.key, self.key_base64)?,
            value: either("value", self.value, self.value_base64)?,
            partition: self.partition,
            headers,
        })
    }
}

async fn produce(
    State(brokers): State<Brokers>,
    Path((name, topic)): Path<(String, String)>,
    body: Result<Bytes, BytesRejection>,
) -> HandlerResult {
    let body = body.map_err(|why| {
        let text = format!("{}; send the records in several requests", why.body_text());
        crate::testing::TestApiError(why.status(), text)
    })?;
    let decode = |(index, record): (usize, PostedRecord)| {
        record.decode().map_err(|why| bad_request(format!("records[{index}]: {why}")))
    };
    let records = read::<Posted>(&body)?.records.into_iter().enumerate().map(decode);
    let records = records.collect::<Result<Vec<_>, _>>()?;
    let (broker, stored) = (brokers.find(&name)?.broker, records.len());
    blocking(move || broker.produce(&topic, &records)).await?;
    Ok(json_response(StatusCode::OK, &json!({ "stored": stored })))
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "snake_case")]
enum Isolation {
    ReadCommitted,
    ReadUncommitted,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Selection {
    isolation: Option<Isolation>,
    partition: Option<i32>,
    offset: Option<i64>,
    limit: Option<usize>,
}

async fn records(
    State(brokers): State<Brokers>,
    Path((name, topic)): Path<(String, String)>,
    selection: Result<Query<Selection>, QueryRejection>,
) -> HandlerResult {
    let Query(Selection { isolation, partition, offset, limit }) =
        selection.map_err(|why| bad_request(why.body_text()))?;
    let read_uncommitted = isolation == Some(Isolation::ReadUncommitted);
    let query = RecordQuery { read_uncommitted, partition, offset: offset.unwrap_or(0), limit };
    let broker = brokers.find(&name)?.broker;
    blocking(move || {
        let records: Value = broker.query_records(&topic, query)?.into_iter().map(show).collect();
        Ok(json_response(StatusCode::OK, &Value::from_iter([("records", records)])))
    })
    .await
}

fn show(record: StoredRecord) -> Value {
    let StoredRecord { partition, offset, timestamp, key, value, headers } = record;
    let mut shown = json!({ "partition": partition, "offset": offset, "timestamp": timestamp,
                            "key": null, "value": null, "headers": {} });
    let text = |bytes: Option<Vec<u8>>| {
        bytes.map(String::from_utf8).transpose().map_err(|not| STANDARD.encode(not.as_bytes()))
    };
    for (field, bytes) in [("key", key), ("value", value)] {
        match text(bytes) {
            Ok(text) => shown[field] = text.into(),
            Err(base64) => shown[format!("{field}_base64")] = base64.into(),
        }
    }
    // Of several headers with one name, the last counts.
    for (name, bytes) in BTreeMap::from_iter(headers) {
        match text(bytes) {
            Ok(text) => shown["headers"][name] = text.into(),
            Err(base64) => shown["headers_base64"][name] = base64.into(),
        }
    }
    shown
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LagQuery {
    wait: Option<String>,
    topics: Option<String>,
}

async fn lag(
    State(brokers): State<Brokers>,
    Path((name, group)): Path<(String, String)>,
    query: Result<Query<LagQuery>, QueryRejection>,
) -> HandlerResult {
    let Query(LagQuery { wait, topics }) = query.map_err(|why| bad_request(why.body_text()))?;
    let wait = wait.as_deref().map(parse_duration).transpose().map_err(bad_request)?;
    let deadline = Instant::now() + wait.unwrap_or_default().min(WAIT_MAX);
    let topics = topics.unwrap_or_default();
    loop {
        // In short waits, so that a broker that is deleted meanwhile does not live on.
        let (broker, group, topics) = (brokers.find(&name)?.broker, group.clone(), topics.clone());
        let left = deadline.saturating_duration_since(Instant::now());
        let lag = blocking(move || {
            let topics: Vec<&str> = topics.split(',').filter(|name| !name.is_empty()).collect();
            broker.poll_lag(&group, &topics, left)
        });
        if let Some(lag) = lag.await? {
            return Ok(json_response(StatusCode::OK, &json!(lag)));
        }
    }
}
