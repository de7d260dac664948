//! The v3 API: the cluster as linked resources.

use super::embedded::Embedded;
use super::records::{NewRecord, check_count};
use super::{Proxy, lock};
use crate::error::ApiError;
use crate::registry::Session;
use crate::request::{ApiRequest, ApiResponse};
use axum::http::Method;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::Partition;
use sordini_client::Topic;
use sordini_client::admin::{self, alter_configs, describe_configs};
use sordini_client::error_chain;
use sordini_wire::message::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use sordini_wire::message::describe_configs::DescribeConfigsResourceResult;
use std::time::Duration;

/// A record as it is sent.
#[derive(Deserialize)]
struct RecordBody {
    partition_id: Option<i32>,
    #[serde(default)]
    headers: Vec<Header>,
    key: Option<Data>,
    value: Option<Data>,
    /// Milliseconds since 1970, or RFC 3339.
    timestamp: Option<Value>,
}

#[derive(Deserialize)]
struct Header {
    name: String,
    value: Option<String>,
}

/// A key or value with its type.
#[derive(Deserialize)]
struct Data {
    #[serde(rename = "type")]
    kind: Option<String>,
    schema_id: Option<i32>,
    schema: Option<String>,
    #[serde(default)]
    data: Value,
}

#[derive(Deserialize)]
struct NewTopic {
    topic_name: String,
    partitions_count: Option<i32>,
    replication_factor: Option<i16>,
    #[serde(default)]
    configs: Vec<Setting>,
    #[serde(default)]
    validate_only: bool,
}

#[derive(Deserialize)]
struct Setting {
    name: String,
    value: Option<String>,
    /// SET or DELETE.
    operation: Option<String>,
}

#[derive(Deserialize)]
struct Settings {
    data: Vec<Setting>,
}

/// Builds resources and their URLs.
struct Links<'a> {
    request: &'a ApiRequest,
    cluster: String,
}

impl Links<'_> {
    fn at(&self, path: &str) -> String {
        format!("{}/v3/clusters/{}{path}", self.request.base_url(), self.cluster)
    }

    /// Adds the fields that every resource has.
    fn one(&self, kind: &str, path: &str, mut known: Value) -> Value {
        known["kind"] = kind.into();
        known["metadata"] = json!({ "self": self.at(path), "resource_name": null });
        known["cluster_id"] = self.cluster.as_str().into();
        known
    }

    fn related(&self, path: &str) -> Value {
        json!({ "related": self.at(path) })
    }

    fn list(&self, kind: &str, path: &str, all: impl IntoIterator<Item = Value>) -> ApiResponse {
        let data: Vec<Value> = all.into_iter().collect();
        let metadata = json!({ "self": self.at(path), "next": null });
        json!({ "kind": kind, "metadata": metadata, "data": data }).into()
    }

    fn cluster(&self, known: &DescribeClusterResponse) -> Value {
        let related = |what: &str| self.related(&format!("/{what}"));
        let controller = self.related(&format!("/brokers/{}", known.controller_id));
        let known = json!({ "controller": controller, "brokers": related("brokers"),
                            "topics": related("topics") });
        self.one("KafkaCluster", "", known)
    }

    fn topic(&self, topic: &Topic) -> Value {
        let path = format!("/topics/{}", topic.name);
        let replicas = topic.partitions.first().map_or(0, |first| first.replicas.len());
        let known = json!({
            "topic_name": &*topic.name,
            "is_internal": topic.name.starts_with("__"),
            "replication_factor": replicas,
            "partitions_count": topic.partitions.len(),
            "partitions": self.related(&format!("{path}/partitions")),
            "configs": self.related(&format!("{path}/configs")),
        });
        self.one("KafkaTopic", &path, known)
    }

    fn partition(&self, topic: &str, partition: &Partition) -> Value {
        let path = format!("/topics/{topic}/partitions/{}", partition.index);
        let known = json!({
            "topic_name": topic,
            "partition_id": partition.index,
            "leader": self.related(&format!("/brokers/{}", partition.leader)),
            "replicas": self.related(&format!("{path}/replicas")),
        });
        self.one("KafkaPartition", &path, known)
    }

    fn config(&self, topic: &str, config: &DescribeConfigsResourceResult) -> Value {
        const SOURCES: [&str; 6] = [
            "UNKNOWN",
            "DYNAMIC_TOPIC_CONFIG",
            "DYNAMIC_BROKER_CONFIG",
            "DYNAMIC_DEFAULT_BROKER_CONFIG",
            "STATIC_BROKER_CONFIG",
            "DEFAULT_CONFIG",
        ];
        let source =
            |of: i8| usize::try_from(of).ok().and_then(|n| SOURCES.get(n)).unwrap_or(&SOURCES[0]);
        let known = json!({
            "topic_name": topic,
            "name": &*config.name,
            "value": config.value.as_deref().filter(|_| !config.is_sensitive),
            "is_default": config.config_source == 5,
            "is_read_only": config.read_only,
            "is_sensitive": config.is_sensitive,
            "source": source(config.config_source),
            "synonyms": [],
        });
        self.one("KafkaTopicConfig", &format!("/topics/{topic}/configs/{}", config.name), known)
    }
}

/// Handles a request.
pub fn handle(proxy: &Proxy, request: &ApiRequest, path: &[&str]) -> Result<ApiResponse, ApiError> {
    let known = super::with_cluster(&request.caller, |cluster| {
        cluster.call(&DescribeClusterRequest::default())
    })?;
    let links = Links { request, cluster: known.cluster_id.to_string() };
    let path = match path {
        ["clusters"] if request.method == Method::GET => {
            return Ok(links.list("KafkaClusterList", "", [links.cluster(&known)]));
        }
        ["clusters", id, path @ ..] if **id == *links.cluster => path,
        ["clusters", id, ..] => {
            return Err(ApiError::new(
                404,
                format!("this is the cluster {}, not {id}", links.cluster),
            ));
        }
        _ => return Err(request.unknown()),
    };
    let find = |name: &str| {
        super::with_cluster(&request.caller, |cluster| cluster.topic(name, false, Duration::ZERO))
    };
    let is_get = request.method == Method::GET;
    Ok(match path {
        [] if is_get => links.cluster(&known).into(),
        ["brokers"] if is_get => {
            let brokers = known.brokers.iter().map(|broker| {
                let known = json!({ "broker_id": broker.broker_id, "host": &*broker.host,
                                    "port": broker.port, "rack": broker.rack.as_deref() });
                links.one("KafkaBroker", &format!("/brokers/{}", broker.broker_id), known)
            });
            links.list("KafkaBrokerList", "/brokers", brokers)
        }
        ["topics"] if is_get => {
            let topics = super::with_cluster(&request.caller, |cluster| cluster.topics())?;
            links.list("KafkaTopicList", "/topics", topics.iter().map(|topic| links.topic(topic)))
        }
        ["topics"] if request.method == Method::POST => create(request, &links)?,
        ["topics", name] if is_get => links.topic(&find(name)?).into(),
        ["topics", name] if request.method == Method::DELETE => {
            super::with_cluster(&request.caller, |cluster| {
                admin::delete_topics(cluster, &[name])?.into_iter().try_for_each(|(_, done)| done)
            })?;
            ApiResponse::NoContent
        }
        ["topics", name, "partitions"] if is_get => {
            let topic = find(name)?;
            let all = topic.partitions.iter().map(|partition| links.partition(name, partition));
            links.list("KafkaPartitionList", &format!("/topics/{name}/partitions"), all)
        }
        ["topics", name, "partitions", index] if is_get => {
            let topic = find(name)?;
            let found = topic.partitions.iter().find(|p| p.index.to_string() == **index);
            let why = || ApiError::new(404, format!("{name} has no partition {index}"));
            links.partition(name, found.ok_or_else(why)?).into()
        }
        ["topics", name, "partitions", index, "replicas"] if is_get => {
            let topic = find(name)?;
            let found = topic.partitions.iter().filter(|p| p.index.to_string() == **index);
            let path = format!("/topics/{name}/partitions/{index}/replicas");
            let all = found.flat_map(|p| p.replicas.iter().map(move |node| (p, node)));
            let all = all.map(|(p, node)| {
                let known = json!({ "topic_name": name, "partition_id": p.index, "broker_id": node,
                                    "is_leader": *node == p.leader,
                                    "is_in_sync": p.in_sync.contains(node) });
                links.one("KafkaReplica", &format!("{path}/{node}"), known)
            });
            links.list("KafkaReplicaList", &path, all)
        }
        ["topics", name, "configs"] if is_get => {
            let all = super::with_cluster(&request.caller, |cluster| {
                describe_configs(cluster, name, None)
            })?;
            let path = format!("/topics/{name}/configs");
            links.list("KafkaTopicConfigList", &path, all.iter().map(|one| links.config(name, one)))
        }
        ["topics", name, "configs", key] if is_get => {
            let all = super::with_cluster(&request.caller, |cluster| {
                describe_configs(cluster, name, None)
            })?;
            let found = all.iter().find(|one| *one.name == **key);
            let why = || ApiError::new(404, format!("{name} has no config {key}"));
            links.config(name, found.ok_or_else(why)?).into()
        }
        ["topics", name, "configs", key] if request.method == Method::PUT => {
            let value = request.body::<Value>()?["value"].as_str().map(str::to_owned);
            let value =
                value.ok_or_else(|| ApiError::new(400, "expected a string in the field value"))?;
            set(request, name, &[((*key).to_owned(), Some(value))])?
        }
        ["topics", name, "configs", key] if request.method == Method::DELETE => {
            set(request, name, &[((*key).to_owned(), None)])?
        }
        ["topics", name, "configs:alter"] if request.method == Method::POST => {
            let all = request.body::<Settings>()?.data.into_iter().map(|one| {
                let is_gone = one.operation.as_deref() == Some("DELETE");
                (one.name, one.value.filter(|_| !is_gone))
            });
            set(request, name, &all.collect::<Vec<_>>())?
        }
        ["topics", name, "records"] if request.method == Method::POST => {
            produce(proxy, request, &links, name)?
        }
        _ => return Err(request.unknown()),
    })
}

fn set(
    request: &ApiRequest,
    topic: &str,
    all: &[(String, Option<String>)],
) -> Result<ApiResponse, ApiError> {
    let all = all.iter().map(|(name, value)| (name.as_str(), value.as_deref()));
    super::with_cluster(&request.caller, |cluster| alter_configs(cluster, topic, all))?;
    Ok(ApiResponse::NoContent)
}

fn create(request: &ApiRequest, links: &Links<'_>) -> Result<ApiResponse, ApiError> {
    let wanted: NewTopic = request.body()?;
    let name = &wanted.topic_name;
    let topic = admin::NewTopic {
        name: name.clone(),
        partitions: wanted.partitions_count,
        replication_factor: wanted.replication_factor,
        configs: wanted.configs.into_iter().map(|one| (one.name, one.value)).collect(),
    };
    let topic = super::with_cluster(&request.caller, |cluster| {
        for created in admin::create_topics(cluster, &[topic], wanted.validate_only)? {
            created?;
        }
        let new = || cluster.new_topic(name);
        (!wanted.validate_only).then(new).transpose()
    })?;
    Ok(topic.map_or(ApiResponse::NoContent, |topic| links.topic(&topic).into()))
}

/// Writes a stream of records, and responds with a result for each.
fn produce(
    proxy: &Proxy,
    request: &ApiRequest,
    links: &Links<'_>,
    topic: &str,
) -> Result<ApiResponse, ApiError> {
    let one = lock(&proxy.converting);
    let session = Session::new(&proxy.schemas);
    let mut new = Vec::new();
    for sent in request.bodies::<RecordBody>() {
        let RecordBody { partition_id, headers, key, value, timestamp } = sent?;
        let header = |header: Header| {
            let value = header.value.map(|value| STANDARD.decode(value)).transpose();
            value.map(|value| (header.name, value))
        };
        let headers = headers.into_iter().map(header).collect::<Result<Vec<_>, _>>();
        let headers =
            headers.map_err(|_| ApiError::new(400, "a header value is not valid base64"))?;
        let time = match timestamp {
            None | Some(Value::Null) => None,
            Some(time) => {
                let text = time.as_str().map_or_else(|| time.to_string(), str::to_owned);
                let time = sordini_client::time::parse_ms(&text);
                Some(time.map_err(|error| ApiError::new(400, error_chain(&error)))?)
            }
        };
        let data = |data: Option<Data>, what: &str| {
            data.map_or(Ok(None), |data| bytes(&session, &format!("{topic}-{what}"), &data))
        };
        let (key, value) = (data(key, "key")?, data(value, "value")?);
        new.push(NewRecord { partition: partition_id, time, key, value, headers });
        check_count(new.len())?;
    }
    drop(one);
    let responses = super::records::write(&request.caller, topic, &new)?.into_iter().map(
        |written| match written {
            Ok(written) => json!({
                "error_code": 200, "cluster_id": links.cluster, "topic_name": topic,
                "partition_id": written.partition, "offset": written.offset,
                "timestamp": sordini_client::time::rfc3339(written.time),
            }),
            Err(error) => json!({ "error_code": error.code, "message": error.message }),
        },
    );
    let responses: Vec<Value> = responses.collect();
    match responses.len() {
        1 => Ok(responses.into_iter().next().expect("just counted").into()),
        _ => Ok(ApiResponse::Text(responses.iter().map(|one| format!("{one}\r\n")).collect())),
    }
}

fn bytes(session: &Session<'_>, subject: &str, data: &Data) -> Result<Option<Vec<u8>>, ApiError> {
    let kind = data.kind.as_deref().unwrap_or(match (data.schema_id, &data.schema) {
        (None, None) => "JSON",
        _ => "AVRO",
    });
    let (format, schema) = match kind {
        "BINARY" => (Embedded::Binary, None),
        "JSON" => (Embedded::Json, None),
        "STRING" => return Ok(data.data.as_str().map(|text| text.as_bytes().to_vec())),
        "AVRO" => {
            let registered = data.schema.as_ref();
            let registered = registered.map(|text| session.register_avro(subject, text));
            (Embedded::Avro, data.schema_id.or(registered.transpose()?))
        }
        _ => {
            let why = format!("expected BINARY, JSON, STRING or AVRO, got {kind:?}");
            return Err(ApiError::new(422, why));
        }
    };
    format.write(session, &data.data, schema)
}
