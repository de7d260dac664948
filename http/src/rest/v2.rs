//! The v2 API: topics and producing.

use super::embedded::Embedded;
use super::records::{NewRecord, Written, check_count};
use super::{KEY_SCHEMA_MISSING, PARTITION_UNKNOWN, Proxy, VALUE_SCHEMA_MISSING, lock};
use crate::error::ApiError;
use crate::registry::Session;
use crate::request::{ApiRequest, ApiResponse};
use axum::http::Method;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use sordini_client::Partition;
use sordini_client::Topic;
use sordini_client::admin::describe_configs;
use sordini_client::offsets;
use sordini_client::offsets::Start;
use std::time::Duration;

/// The body of a produce request.
#[derive(Deserialize)]
struct Batch {
    records: Vec<RecordBody>,
    #[serde(flatten)]
    schemas: Schemas,
}

/// The schemas of the keys and values, each as an ID or as a text to register.
#[derive(Default, Deserialize)]
struct Schemas {
    key_schema: Option<String>,
    key_schema_id: Option<i32>,
    value_schema: Option<String>,
    value_schema_id: Option<i32>,
}

#[derive(Deserialize)]
struct RecordBody {
    #[serde(default)]
    key: Value,
    #[serde(default)]
    value: Value,
    partition: Option<i32>,
}

/// Handles a request.
pub fn handle(proxy: &Proxy, request: &ApiRequest, path: &[&str]) -> Result<ApiResponse, ApiError> {
    let find = |name: &str| {
        super::with_cluster(&request.caller, |cluster| cluster.topic(name, false, Duration::ZERO))
    };
    let partition = |topic: &Topic, index: &str| {
        let found = topic.partitions.iter().find(|p| p.index.to_string() == index).cloned();
        let why = || format!("{} has no partition {index}", topic.name);
        found.ok_or_else(|| ApiError::new(PARTITION_UNKNOWN, why()))
    };
    Ok(match (&request.method, path) {
        (&Method::GET, ["brokers"]) => {
            let nodes = super::with_cluster(&request.caller, |cluster| {
                Ok(cluster.nodes()?.keys().copied().collect::<Vec<_>>())
            });
            json!({ "brokers": nodes? }).into()
        }
        (&Method::GET, ["topics"]) => {
            let found =
                super::with_cluster(&request.caller, |cluster| cluster.metadata(None, false))?;
            let mut names: Vec<String> = found
                .topics
                .iter()
                .filter_map(|t| t.name.as_ref())
                .map(|n| n.to_string())
                .collect();
            names.sort_unstable();
            json!(names).into()
        }
        (&Method::GET, ["topics", name]) => {
            let topic = find(name)?;
            let all = super::with_cluster(&request.caller, |cluster| {
                describe_configs(cluster, name, None)
            })?;
            let configs = all.into_iter().map(|c| {
                let value = c.value.filter(|_| !c.is_sensitive);
                (c.name.to_string(), json!(value.as_deref()))
            });
            let partitions: Vec<Value> = topic.partitions.iter().map(shown).collect();
            let configs: Map<String, Value> = configs.collect();
            json!({ "name": name, "configs": configs, "partitions": partitions }).into()
        }
        (&Method::GET, ["topics", name, "partitions"]) => {
            find(name)?.partitions.iter().map(shown).collect::<Value>().into()
        }
        (&Method::GET, ["topics", name, "partitions", index]) => {
            shown(&partition(&find(name)?, index)?).into()
        }
        (&Method::GET, ["topics", name, "partitions", index, "offsets"]) => {
            let topic = find(name)?;
            let index = partition(&topic, index)?.index;
            let places = super::with_cluster(&request.caller, |cluster| {
                offsets::resolve(cluster, &topic, &[index], Start::Beginning)
            })?;
            let place = places[&index];
            json!({ "beginning_offset": place.first, "end_offset": place.end }).into()
        }
        (&Method::POST, ["topics", name]) => produce(proxy, request, name, None)?,
        (&Method::POST, ["topics", name, "partitions", index]) => {
            let index = index.parse().map_err(|_| request.unknown())?;
            produce(proxy, request, name, Some(index))?
        }
        _ => return Err(request.unknown()),
    })
}

fn shown(partition: &Partition) -> Value {
    let replica = |node: &i32| {
        json!({ "broker": node, "leader": *node == partition.leader,
                "in_sync": partition.in_sync.contains(node) })
    };
    let replicas: Vec<Value> = partition.replicas.iter().map(replica).collect();
    json!({ "partition": partition.index, "leader": partition.leader, "replicas": replicas })
}

/// Writes records.
fn produce(
    proxy: &Proxy,
    request: &ApiRequest,
    topic: &str,
    partition: Option<i32>,
) -> Result<ApiResponse, ApiError> {
    let format = Embedded::of(request.header("content-type")).unwrap_or_default();
    let one = lock(&proxy.converting);
    let Batch { records, schemas } = request.body()?;
    check_count(records.len())?;
    let session = Session::new(&proxy.schemas);
    let has =
        |what: fn(&RecordBody) -> &Value| records.iter().any(|record| !what(record).is_null());
    let schema = |suffix: &str, id: Option<i32>, text: Option<&String>, missing: u32| {
        if format != Embedded::Avro {
            return Ok(None);
        }
        match (id, text) {
            (Some(id), _) => Ok(Some(id)),
            (_, Some(text)) => session.register_avro(&format!("{topic}-{suffix}"), text).map(Some),
            _ => {
                let why = format!("the request needs {suffix}_schema or {suffix}_schema_id");
                Err(ApiError::new(missing, why))
            }
        }
    };
    let Schemas { key_schema, key_schema_id, value_schema, value_schema_id } = &schemas;
    let key_id = match has(|record| &record.key) {
        true => schema("key", *key_schema_id, key_schema.as_ref(), KEY_SCHEMA_MISSING)?,
        false => None,
    };
    let value_id = match has(|record| &record.value) {
        true => schema("value", *value_schema_id, value_schema.as_ref(), VALUE_SCHEMA_MISSING)?,
        false => None,
    };
    let mut new = Vec::with_capacity(records.len());
    for record in &records {
        new.push(NewRecord {
            partition: partition.or(record.partition),
            key: format.write(&session, &record.key, key_id)?,
            value: format.write(&session, &record.value, value_id)?,
            ..Default::default()
        });
    }
    drop((records, one));
    let offsets = super::records::write(&request.caller, topic, &new)?.into_iter().map(|written| match written {
        Ok(Written { partition, offset, .. }) => {
            json!({ "partition": partition, "offset": offset, "error_code": null, "error": null })
        }
        Err(ApiError { code, message }) => {
            json!({ "partition": null, "offset": null, "error_code": code, "error": message })
        }
    });
    let offsets: Vec<Value> = offsets.collect();
    let response =
        json!({ "offsets": offsets, "key_schema_id": key_id, "value_schema_id": value_id });
    Ok(response.into())
}
