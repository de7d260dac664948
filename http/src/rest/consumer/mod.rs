//! The consumer instances of the v2 API, which keep their positions between requests.
//!
//! | module | contents |
//! |---|---|
//! | [`settings`], [`command`], [`subscription`] | what requests ask for |
//! | [`instance`], [`cursors`], [`troubles`] | the state of an instance |
//! | [`poll`], [`fetch`] | returning records |
//! | [`operations`] | the other requests |
//! | [`group`], [`join`], [`positions`], [`commit`] | the background task of an instance |
//! | [`nodes`], [`topology`], [`watcher`], [`heartbeats`] | what all instances share |
//!
//! Instances are tasks of the server's one async thread, so nothing changes between two awaits.
//! They borrow a thread and a Kafka client for each call to a node, and hold neither while they
//! wait for records.

mod command;
mod commit;
mod cursors;
mod fetch;
mod group;
mod heartbeats;
mod instance;
mod join;
mod nodes;
mod operations;
mod poll;
mod positions;
mod settings;
mod subscription;
mod topology;
mod troubles;
mod watcher;

use super::embedded::Embedded;
use super::{FORMAT_MISMATCH, INSTANCE_EXISTS, INSTANCE_UNKNOWN, Proxy, lock};
use crate::caller::{Kind, Operation};
use crate::context::Context;
use crate::error::ApiError;
use crate::lane::Lane;
use crate::request::{ApiRequest, ApiResponse};
use axum::http::Method;
use command::{Change, Command};
use instance::Instance;
use nodes::{Nodes, to_api_error};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;
use settings::{NAME_BYTES_MAX, Settings};
use sordini_client::time::now_ms;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use topology::Topology;

/// The lowest limit of instances. Above it, there may be one for each HTTP connection.
const INSTANCES_MIN: usize = 256;
/// An instance without requests for this long is removed.
const IDLE_MAX: Duration = Duration::from_secs(5 * 60);
const EXPIRY_INTERVAL: Duration = Duration::from_secs(5);
/// The memory for records that polls hold while they wait for more.
const HELD_BYTES_MAX: usize = 64 << 20;
/// What is escaped in a path segment.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

/// By group and name.
type Instances = Mutex<BTreeMap<(String, String), Arc<Instance>>>;

/// All instances of this node.
pub struct Consumers {
    instances: Arc<Instances>,
    instances_max: usize,
    /// Whether the node is stopping.
    is_closed: AtomicBool,
    /// Numbers unnamed instances. It begins at the time, so no name returns after a restart.
    numbers: AtomicI64,
    shared: Arc<Shared>,
    /// Parses request bodies.
    lane: Lane,
}

/// What all instances share.
struct Shared {
    nodes: Nodes,
    topology: topology::Cache,
    watcher: watcher::Watcher,
    heartbeats: heartbeats::Batches,
    slots: join::Slots,
    /// A permit for each of [`HELD_BYTES_MAX`].
    held: Semaphore,
}

impl Shared {
    /// The topics and leaders of at most `age` ago.
    async fn topology(&self, age: Duration) -> anyhow::Result<Arc<Topology>> {
        self.topology.get(&self.nodes, age).await
    }
}

impl Consumers {
    /// None yet. Must be called on the server's runtime.
    pub fn new(context: &Context) -> Consumers {
        let shared = Shared {
            nodes: Nodes::new(context),
            topology: topology::Cache::default(),
            watcher: watcher::Watcher::default(),
            heartbeats: heartbeats::Batches::default(),
            slots: join::Slots::new(context.connections_max),
            held: Semaphore::new(HELD_BYTES_MAX),
        };
        let instances = Arc::default();
        tokio::spawn(expire(Arc::downgrade(&instances)));
        Consumers {
            instances,
            instances_max: context.connections_max.max(INSTANCES_MIN),
            is_closed: AtomicBool::new(false),
            numbers: AtomicI64::new(now_ms() * 1000),
            shared: Arc::new(shared),
            lane: context.lane("consumer requests", 4),
        }
    }

    /// Deletes all instances, so that they commit and leave their groups, and refuses new ones.
    pub async fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
        let mut closing = JoinSet::new();
        for instance in std::mem::take(&mut *lock(&self.instances)).into_values() {
            // At once, so that no poll returns records after the final commit.
            instance.update(|state| state.is_closed = true);
            closing.spawn(async move {
                let _turn = instance.changing.lock().await;
                if let Err(error) = operations::change(&instance, Change::Delete).await {
                    let (group, why) = (&instance.group, to_api_error(&error).message);
                    tracing::warn!("a REST consumer of {group} did not commit at shutdown: {why}");
                }
            });
        }
        while closing.join_next().await.is_some() {}
    }

    async fn create(&self, request: ApiRequest, group: &str) -> Result<ApiResponse, ApiError> {
        if group.len() > NAME_BYTES_MAX {
            let why = format!("the group's name is longer than {NAME_BYTES_MAX} bytes");
            return Err(ApiError::new(422, why));
        }
        let (caller, base_url) = (request.caller.clone(), request.base_url());
        let parse = move || {
            // Every instance needs the group's offsets, and nobody else may take up its names.
            request.caller.require(Operation::Describe, Kind::Group, &request.path[1])?;
            Settings::parse(&command::body(&request)?, &mut |text| request.warn(text))
        };
        let settings = self.lane.run(parse).await?;
        if self.is_closed.load(Ordering::Relaxed) {
            return Err(ApiError::new(503, "this node is stopping; use another, or retry later"));
        }
        let name = settings.name.clone().unwrap_or_else(|| {
            let number = self.numbers.fetch_add(1, Ordering::Relaxed);
            format!("rest-{}-{number}", self.shared.nodes.local())
        });
        let (mut all, id) = (lock(&self.instances), (group.to_owned(), name.clone()));
        if all.contains_key(&id) {
            let why = format!("consumer instance {name:?} already exists in the group {group}");
            return Err(ApiError::new(INSTANCE_EXISTS, why));
        }
        if all.len() >= self.instances_max {
            let why = format!(
                "the limit of {} consumer instances is reached; DELETE some, or raise the \
                 broker's open-file limit (ulimit -Hn)",
                self.instances_max
            );
            return Err(ApiError::new(503, why));
        }
        all.insert(
            id,
            Arc::new(Instance::new(self.shared.clone(), (group, &name), settings, caller)),
        );
        let [group, segment] = [group, &name].map(|text| utf8_percent_encode(text, ESCAPED));
        let base_uri = format!("{base_url}/consumers/{group}/instances/{segment}");
        Ok(json!({ "instance_id": name, "base_uri": base_uri }).into())
    }

    async fn change(&self, instance: Arc<Instance>, change: Change) -> Result<(), ApiError> {
        let turn = instance.changing.clone().lock_owned().await;
        if instance.state().is_closed {
            return Err(unknown(&instance.group, &instance.name));
        }
        let instances = self.instances.clone();
        // In a task, so that a disconnect cannot leave it half done.
        let task = tokio::spawn(async move {
            let done = operations::change(&instance, change).await;
            if instance.state().is_closed {
                remove(&instances, &instance);
            }
            drop(turn);
            done.map_err(|error| to_api_error(&error))
        });
        task.await
            .map_err(|_| ApiError::new(500, "internal error: the request handler panicked"))?
    }
}

/// Handles a request below `/consumers`.
pub async fn handle(proxy: &Arc<Proxy>, request: ApiRequest) -> Result<ApiResponse, ApiError> {
    let (consumers, path) = (&proxy.consumers, request.path.clone());
    let formats = accepted(request.header("accept"));
    if formats.as_ref().is_some_and(Vec::is_empty) {
        request.disregard_accept();
    }
    let (group, name, rest) = match &path[1..] {
        [group] if request.method == Method::POST => return consumers.create(request, group).await,
        [group, instances, name, rest @ ..] if instances == "instances" => (group, name, rest),
        _ => return Err(request.unknown()),
    };
    let instance = lock(&consumers.instances).get(&(group.clone(), name.clone())).cloned();
    let instance = instance.filter(|instance| instance.admit(&request.caller));
    let instance = instance.ok_or_else(|| unknown(group, name))?;
    if request.method == Method::GET && rest == ["records"] {
        let format = instance.settings.format;
        if formats.is_some_and(|formats| !formats.is_empty() && !formats.contains(&format)) {
            let kind = format.kind();
            let why = format!("the consumer's format does not match the Accept header; use {kind}");
            return Err(ApiError::new(FORMAT_MISMATCH, why));
        }
        return poll::records(proxy, &instance, &request).await;
    }
    let parse = move || Command::parse(&request, &request.segments_as_str()[4..]);
    match consumers.lane.run(parse).await? {
        Command::Query(query) => {
            let answer = operations::query(&instance, query).await;
            answer.map(ApiResponse::Json).map_err(|error| to_api_error(&error))
        }
        Command::Change(change) => {
            consumers.change(instance, change).await.map(|()| ApiResponse::NoContent)
        }
    }
}

/// The known formats that an Accept header allows; `None` for any.
fn accepted(header: &str) -> Option<Vec<Embedded>> {
    let mut formats = Vec::new();
    for range in header.to_ascii_lowercase().split(',') {
        let kind = range.split(';').next().unwrap_or_default().trim();
        let named = kind.strip_prefix("application/vnd.kafka.").and_then(|n| n.split_once('.'));
        let (name, _version) = named?;
        formats.extend(Embedded::named(name));
    }
    Some(formats)
}

/// Also the response to other users than the owner.
fn unknown(group: &str, name: &str) -> ApiError {
    let why = format!("consumer instance {name:?} not found in the group {group}");
    ApiError::new(INSTANCE_UNKNOWN, why)
}

fn remove(instances: &Instances, instance: &Instance) {
    lock(instances).remove(&(instance.group.to_string(), instance.name.clone()));
}

/// Deletes idle instances.
async fn expire(instances: Weak<Instances>) {
    loop {
        tokio::time::sleep(EXPIRY_INTERVAL).await;
        let Some(instances) = instances.upgrade() else { return };
        let is_idle = |_: &_, one: &mut Arc<Instance>| {
            one.changing.try_lock().is_ok() && one.state().used.elapsed() > IDLE_MAX
        };
        for (_, instance) in lock(&instances).extract_if(.., is_idle) {
            tokio::spawn(async move {
                if let Err(error) = operations::change(&instance, Change::Delete).await {
                    let (group, why) = (&instance.group, to_api_error(&error).message);
                    tracing::warn!("an idle REST consumer of {group} has expired: {why}");
                }
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_accept_header_selects_known_formats() {
        let kind = |name: &str| format!("application/vnd.kafka.{name}v2+json");
        for any in [String::new(), "*/*".into(), kind(""), kind("xml.") + ", application/json"] {
            assert_eq!(accepted(&any), None, "{any}");
        }
        let both = format!("{};q=0.5, {}", kind("xml."), kind("JSON."));
        assert_eq!(accepted(&both), Some(vec![Embedded::Json]));
        assert_eq!(accepted(&kind("xml.")), Some(Vec::new()));
    }
}
