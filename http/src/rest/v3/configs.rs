//! Configs of topics, of brokers, and the brokers' cluster-wide defaults.

use super::kafka::{await_change, change, read};
use super::links::{self, Place};
use super::{Call, Response, brokers, not_found, with_status};
use crate::caller::FORBIDDEN;
use crate::error::ApiError;
use crate::request::ApiResponse;
use crate::rest::TOPIC_UNKNOWN;
use crate::rest::embedded::{Fields, Open};
use crate::rest::records::{RETRIABLE, brief};
use axum::http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::Str;
use sordini_client::admin::{ConfigResource, describe_topics};
use sordini_core::config::lookup::Layer;
use sordini_core::config::table;
use sordini_wire::message::describe_configs::DescribeConfigsResourceResult as Config;

/// The most topics in one batch; each is a change of its own.
const TOPICS_MAX: usize = 1000;

/// Kafka's config sources, by number.
const SOURCES: [&str; 6] = [
    "UNKNOWN",
    "DYNAMIC_TOPIC_CONFIG",
    "DYNAMIC_BROKER_CONFIG",
    "DYNAMIC_DEFAULT_BROKER_CONFIG",
    "STATIC_BROKER_CONFIG",
    "DEFAULT_CONFIG",
];

#[derive(Deserialize)]
struct Update {
    value: String,
    operation: Option<Operation>,
}

impl Fields for Update {
    const REFUSED: &'static [&'static str] = &["validate_only"];
}

#[derive(Deserialize)]
struct Batch<T: Fields> {
    data: Vec<Open<T>>,
    validate_only: Option<bool>,
}

impl<T: Fields> Fields for Batch<T> {}

#[derive(Deserialize)]
struct Entry {
    name: String,
    value: Option<String>,
    operation: Option<Operation>,
}

impl Fields for Entry {
    const REFUSED: &'static [&'static str] = &["validate_only"];
}

#[derive(Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Operation {
    #[serde(alias = "set")]
    Set,
    #[serde(alias = "delete")]
    Delete,
}

#[derive(Deserialize)]
struct TopicEntries {
    topic_name: String,
    configs: Vec<Open<Entry>>,
}

impl Fields for TopicEntries {
    const REFUSED: &'static [&'static str] = &["validate_only"];
}

/// A key and its new value; `None` restores the default.
type Change<'a> = (&'a str, Option<&'a str>);

/// Serves `path` below the owner of the configs.
pub(super) fn handle(call: &Call<'_>, owner: ConfigResource<'_>, path: &[&str]) -> Response {
    let done = |()| ApiResponse::NoContent;
    let [first, rest @ ..] = path else { return Err(call.request.unknown()) };
    let (place, collection, kind) = describe_owner(owner);
    match (call.request.method.as_str(), first.strip_prefix(collection), rest) {
        ("GET", Some(""), []) => {
            call.list(&format!("{kind}List"), &place.join(collection), describe(call, owner, None)?)
        }
        ("GET", Some(""), [key]) => {
            let found = describe(call, owner, Some(key))?.pop();
            Ok(found.ok_or_else(|| not_found(format!("{owner} has no config {key}")))?.into())
        }
        ("PUT", Some(""), [key]) => {
            let Update { value, operation } = call.open_body()?;
            if let Some(Operation::Delete) = operation {
                return Err(ApiError::new(400, "PUT sets a value; use the method DELETE"));
            }
            alter(call, owner, &[(*key, Some(&*value))], false).map(done)
        }
        ("DELETE", Some(""), [key]) => alter(call, owner, &[(*key, None)], false).map(done),
        ("POST", Some(":alter"), []) => {
            let Batch { data, validate_only } = call.open_body()?;
            alter(call, owner, &changes(call, &data)?, validate_only.unwrap_or(false)).map(done)
        }
        _ => Err(call.request.unknown()),
    }
}

/// Lists the configs of all brokers that are up.
pub(super) fn of_all_brokers(call: &Call<'_>) -> Response {
    let owners = brokers::live(call).map(|broker| ConfigResource::Broker(broker.broker_id));
    let url = call.url_of(&Place::default().join("brokers/-/configs"));
    links::list("KafkaBrokerConfigList", &url, owners.map(|owner| describe(call, owner, None)))
}

/// Lists the configs of all topics whose configs the caller may see.
pub(super) fn of_all_topics(call: &Call<'_>) -> Response {
    let topics = read(call.caller, describe_topics)?;
    let all = topics.iter().map(|topic| describe(call, ConfigResource::Topic(&topic.name), None));
    let all =
        all.filter(|one| !matches!(one, Err(ApiError { code: FORBIDDEN | TOPIC_UNKNOWN, .. })));
    links::list("KafkaTopicConfigList", &call.url_of(&Place::topic("-").join("configs")), all)
}

/// Alters the configs of several topics, and reports those that fail.
pub(super) fn alter_topics(call: &Call<'_>) -> Response {
    let Batch::<TopicEntries> { data, validate_only } = call.open_body()?;
    if data.len() > TOPICS_MAX {
        return Err(ApiError::new(413, format!("alter at most {TOPICS_MAX} topics at once")));
    }
    let all = data.iter().map(|one| one.get(call.request));
    let all = all.map(|one| Ok((&*one.topic_name, changes(call, &one.configs)?)));
    let (mut failures, mut outage) = (Vec::new(), None::<ApiError>);
    for (topic, changes) in all.collect::<Result<Vec<_>, ApiError>>()? {
        let run =
            || alter(call, ConfigResource::Topic(topic), &changes, validate_only == Some(true));
        let Err(error) = outage.clone().map_or_else(run, Err).map_err(brief) else { continue };
        failures.push(json!({ "topic_name": topic, "error_code": error.code,
                              "message": error.message }));
        // Each further topic would wait for the controller as long.
        if outage.is_none() && error.status().is_server_error() {
            outage = Some(ApiError::new(RETRIABLE, format!("not attempted after {topic} failed")));
        }
    }
    Ok(match failures.is_empty() {
        true => ApiResponse::NoContent,
        false => with_status(StatusCode::MULTI_STATUS, json!({ "failures": failures })),
    })
}

fn changes<'a>(call: &Call<'_>, entries: &'a [Open<Entry>]) -> Result<Vec<Change<'a>>, ApiError> {
    let all = entries.iter().map(|entry| entry.get(call.request));
    let all = all.map(|entry| match (&entry.operation, &entry.value) {
        (Some(Operation::Delete), _) => Ok((&*entry.name, None)),
        (_, Some(value)) => Ok((&*entry.name, Some(&**value))),
        (_, None) => {
            let why = format!("{} needs a value, or the operation DELETE", entry.name);
            Err(ApiError::new(400, why))
        }
    });
    all.collect()
}

fn alter(
    call: &Call<'_>,
    owner: ConfigResource<'_>,
    changes: &[Change<'_>],
    validate_only: bool,
) -> Result<(), ApiError> {
    change(call.caller, |cluster| owner.alter(cluster, changes.iter().copied(), validate_only))?;
    let is_down = |id| !brokers::live(call).any(|broker| broker.broker_id == id);
    if !validate_only && !matches!(owner, ConfigResource::Broker(id) if is_down(id)) {
        let keys: Vec<Str> = changes.iter().map(|(key, _)| Str::from(*key)).collect();
        await_change(call.caller, |cluster| {
            let all = owner.describe(cluster, Some(keys.clone()))?;
            Ok(changes.iter().all(|(key, value)| {
                shows(owner, all.iter().find(|config| *config.name == **key), key, *value)
            }))
        });
    }
    Ok(())
}

/// Whether the description of `key` reflects that the owner has set it to `value`.
fn shows(
    owner: ConfigResource<'_>,
    found: Option<&Config>,
    key: &str,
    value: Option<&str>,
) -> bool {
    let (row, source) = match owner {
        ConfigResource::Topic(_) => (table::topic(key), Layer::Topic),
        ConfigResource::Broker(_) => (table::given(key), Layer::Broker),
        ConfigResource::Cluster => (table::given(key), Layer::Cluster),
    };
    match (found.filter(|config| config.config_source == source as i8), value) {
        (Some(config), Some(value)) => {
            let printed = row.and_then(|row| row.parse(value).ok()).map(|value| value.to_string());
            config.is_sensitive || config.value.as_deref() == printed.as_deref()
        }
        (own, value) => own.is_none() && value.is_none(),
    }
}

/// The owner's place, the name of its collection of configs, and their kind.
fn describe_owner(owner: ConfigResource<'_>) -> (Place, &'static str, &'static str) {
    match owner {
        ConfigResource::Topic(name) => (Place::topic(name), "configs", "KafkaTopicConfig"),
        ConfigResource::Broker(id) => (Place::broker(id), "configs", "KafkaBrokerConfig"),
        ConfigResource::Cluster => (Place::default(), "broker-configs", "KafkaClusterConfig"),
    }
}

/// One config or all, sorted by name.
fn describe(
    call: &Call<'_>,
    owner: ConfigResource<'_>,
    key: Option<&str>,
) -> Result<Vec<Value>, ApiError> {
    if let ConfigResource::Broker(id) = owner
        && !brokers::live(call).any(|broker| broker.broker_id == id)
    {
        let why = format!("broker {id} is down, and only it knows all its configs");
        return Err(ApiError::new(503, why));
    }
    let mut all = read(call.caller, |cluster| {
        if matches!(owner, ConfigResource::Broker(_)) {
            cluster.nodes()?;
        }
        owner.describe(cluster, key.map(|key| vec![key.into()]))
    })?;
    all.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(all.iter().map(|config| shown(call, owner, config)).collect())
}

fn shown(call: &Call<'_>, owner: ConfigResource<'_>, config: &Config) -> Value {
    let source = |code: i8| *SOURCES.get(code as usize).unwrap_or(&SOURCES[0]);
    let value = |value: &Option<Str>| json!(value.as_deref().filter(|_| !config.is_sensitive));
    let synonyms = config.synonyms.iter().map(|one| {
        json!({ "name": &*one.name, "value": value(&one.value), "source": source(one.source) })
    });
    let mut fields = json!({
        "name": &*config.name,
        "value": value(&config.value),
        "is_default": source(config.config_source) == "DEFAULT_CONFIG",
        "is_read_only": config.read_only,
        "is_sensitive": config.is_sensitive,
        "source": source(config.config_source),
        "synonyms": synonyms.collect::<Value>(),
    });
    match owner {
        ConfigResource::Topic(name) => fields["topic_name"] = name.into(),
        ConfigResource::Broker(id) => fields["broker_id"] = id.into(),
        ConfigResource::Cluster => fields["config_type"] = "BROKER".into(),
    }
    let (place, collection, kind) = describe_owner(owner);
    let place = place.child(collection, collection.trim_end_matches('s'), &config.name);
    call.resource(kind, &place, fields)
}
