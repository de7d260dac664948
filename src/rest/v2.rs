//! Version 2: topics, and records into them.

use super::embedded::Embedded;
use super::records::{NewRecord, Written, check_count};
use super::{KEY_SCHEMA_MISSING, PARTITION_UNKNOWN, Proxy, VALUE_SCHEMA_MISSING, lock};
use crate::http::refused::Refused;
use crate::http::request::{Answer, Asked};
use crate::schemas::Session;
use axum::http::Method;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use sordini_client::Partition;
use sordini_client::Topic;
use sordini_client::admin::describe_configs;
use sordini_client::offsets;
use sordini_client::offsets::Start;
use std::time::Duration;

/// What is to be written.
#[derive(Deserialize)]
struct Batch {
    records: Vec<Sent>,
    #[serde(flatten)]
    schemas: Schemas,
}

/// The schemas of all keys and values; an id, or a text that is registered.
#[derive(Default, Deserialize)]
struct Schemas {
    key_schema: Option<String>,
    key_schema_id: Option<i32>,
    value_schema: Option<String>,
    value_schema_id: Option<i32>,
}

#[derive(Deserialize)]
struct Sent {
    #[serde(default)]
    key: Value,
    #[serde(default)]
    value: Value,
    partition: Option<i32>,
}

/// Answers a request.
pub fn answer(proxy: &Proxy, asked: &Asked, path: &[&str]) -> Result<Answer, Refused> {
    let find = |name: &str| proxy.ask(|cluster| cluster.topic(name, false, Duration::ZERO));
    let partition = |topic: &Topic, index: &str| {
        let found = topic.partitions.iter().find(|p| p.index.to_string() == index).cloned();
        let why = || format!("{} has no partition {index}", topic.name);
        found.ok_or_else(|| Refused::new(PARTITION_UNKNOWN, why()))
    };
    Ok(match (&asked.method, path) {
        (&Method::GET, ["brokers"]) => {
            let nodes =
                proxy.ask(|cluster| Ok(cluster.nodes()?.keys().copied().collect::<Vec<_>>()));
            json!({ "brokers": nodes? }).into()
        }
        (&Method::GET, ["topics"]) => {
            let found = proxy.ask(|cluster| cluster.metadata(None, false))?;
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
            let all = proxy.ask(|cluster| describe_configs(cluster, name, None))?;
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
            let places = proxy
                .ask(|cluster| offsets::resolve(cluster, &topic, &[index], Start::Beginning))?;
            let place = places[&index];
            json!({ "beginning_offset": place.first, "end_offset": place.end }).into()
        }
        (&Method::POST, ["topics", name]) => produce(proxy, asked, name, None)?,
        (&Method::POST, ["topics", name, "partitions", index]) => {
            let index = index.parse().map_err(|_| asked.unknown())?;
            produce(proxy, asked, name, Some(index))?
        }
        _ => return Err(asked.unknown()),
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
    asked: &Asked,
    topic: &str,
    partition: Option<i32>,
) -> Result<Answer, Refused> {
    let format = Embedded::of(asked.header("content-type")).unwrap_or_default();
    let one = lock(&proxy.converting);
    let Batch { records, schemas } = asked.body()?;
    check_count(records.len())?;
    let session = Session::new(&proxy.schemas);
    let has = |what: fn(&Sent) -> &Value| records.iter().any(|record| !what(record).is_null());
    let schema = |suffix: &str, id: Option<i32>, text: Option<&String>, missing: u32| {
        if format != Embedded::Avro {
            return Ok(None);
        }
        match (id, text) {
            (Some(id), _) => Ok(Some(id)),
            (_, Some(text)) => session.register_avro(&format!("{topic}-{suffix}"), text).map(Some),
            _ => {
                let why = format!("say {suffix}_schema or {suffix}_schema_id");
                Err(Refused::new(missing, why))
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
    let offsets = proxy.write(topic, &new)?.into_iter().map(|written| match written {
        Ok(Written { partition, offset, .. }) => {
            json!({ "partition": partition, "offset": offset, "error_code": null, "error": null })
        }
        Err(Refused { code, message }) => {
            json!({ "partition": null, "offset": null, "error_code": code, "error": message })
        }
    });
    let offsets: Vec<Value> = offsets.collect();
    let answer =
        json!({ "offsets": offsets, "key_schema_id": key_id, "value_schema_id": value_id });
    Ok(answer.into())
}
