//! The v2 API: topics and producing.

mod produce;

use super::embedded::check_accept;
use super::v3::kafka::{offset_range, read};
use super::{PARTITION_UNKNOWN, Proxy};
use crate::error::ApiError;
use crate::request::{ApiRequest, ApiResponse};
use axum::http::Method;
use produce::produce;
use serde_json::{Map, Value, json};
use sordini_client::Partition;
use sordini_client::admin::{describe_configs, describe_topic, describe_topics};

/// Handles a request.
pub fn handle(proxy: &Proxy, request: &ApiRequest, path: &[&str]) -> Result<ApiResponse, ApiError> {
    check_accept(request);
    let caller = &request.caller;
    let find = |name: &str| read(caller, |cluster| describe_topic(cluster, name, false));
    let unknown = |name: &str, index: &str| {
        ApiError::new(PARTITION_UNKNOWN, format!("{name} has no partition {index}"))
    };
    let partition = |name: &str, index: &str| {
        let found = find(name)?.partitions.into_iter().find(|p| p.index.to_string() == index);
        found.ok_or_else(|| unknown(name, index))
    };
    Ok(match (&request.method, path) {
        (&Method::GET, ["brokers"]) => {
            let nodes: Vec<i32> =
                read(caller, |cluster| Ok(cluster.nodes()?.keys().copied().collect()))?;
            json!({ "brokers": nodes }).into()
        }
        (&Method::GET, ["topics"]) => {
            read(caller, describe_topics)?.iter().map(|t| &*t.name).collect::<Value>().into()
        }
        (&Method::GET, ["topics", name]) => {
            let partitions: Value = find(name)?.partitions.iter().map(shown).collect();
            let all = read(caller, |cluster| describe_configs(cluster, name, None))?;
            let configs = all.into_iter().map(|c| {
                let value = c.value.filter(|_| !c.is_sensitive);
                (c.name.to_string(), json!(value.as_deref()))
            });
            let configs: Map<String, Value> = configs.collect();
            json!({ "name": name, "configs": configs, "partitions": partitions }).into()
        }
        (&Method::GET, ["topics", name, "partitions"]) => {
            find(name)?.partitions.iter().map(shown).collect::<Value>().into()
        }
        (&Method::GET, ["topics", name, "partitions", index]) => {
            shown(&partition(name, index)?).into()
        }
        (&Method::GET, ["topics", name, "partitions", index, "offsets"]) => {
            let (first, end) = offset_range(caller, name, partition(name, index)?.index)?;
            json!({ "beginning_offset": first, "end_offset": end }).into()
        }
        (&Method::POST, ["topics", name]) => produce(proxy, request, name, None)?,
        (&Method::POST, ["topics", name, "partitions", index]) => {
            produce(proxy, request, name, Some(index.parse().map_err(|_| unknown(name, index))?))?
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
