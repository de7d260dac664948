//! Cluster metadata and one connection per broker.

mod bootstrap;

use super::connection::{
    CONNECT_TIMEOUT, Connector, Disconnected, RESPONSE_TIMEOUT, is_disconnected, is_untrusted,
};
use super::error::is_retriable;
use super::request::Request;
use super::{Address, AuthenticationFailed, Brokers, Connection, Security, check_code};
use crate::host::{Instant, sleep};
use crate::oauth::source::NoToken;
use anyhow::{Context, Result, anyhow, ensure};
use bootstrap::open_any;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::header::Intent;
use sordini_wire::message::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseTopic,
};
use sordini_wire::primitive::{Str, Uuid};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long a new topic may have no leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);

/// Backoff between retries.
pub const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// Minimum time for a connection attempt, even close to the deadline.
const ATTEMPT_TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// How long a connection may fail before [`ClientConfig::on_retry`] is called.
const NOTICE_DELAY: Duration = Duration::from_secs(1);

/// How the first connection is made.
#[derive(Clone, Debug)]
enum Bootstrap {
    /// Through bootstrap brokers.
    Servers(Brokers),
    /// Through a broker in this process.
    Local(LocalBroker),
}

impl Bootstrap {
    /// The connector of a node that runs in this process.
    fn connector(&self, node: i32) -> Option<Arc<dyn Connector>> {
        let Bootstrap::Local(local) = self else { return None };
        let own = || (local.node == node).then(|| local.connector.clone());
        local.connector.of_node(node).map(Arc::from).or_else(own)
    }
}

/// Opens connections to the nodes of a cluster, independently of its [`Cluster`].
#[derive(Debug)]
pub(crate) struct Dialer {
    bootstrap: Bootstrap,
    security: Security,
    /// The broker that has advertised the nodes.
    entry: Address,
    origin: Option<(std::net::IpAddr, u64)>,
    intent: Intent,
}

impl Dialer {
    /// Connects to the node that Metadata names at `address`.
    pub(crate) fn open(&self, node: i32, address: &Address, wait: Duration) -> Result<Connection> {
        let (connector, security) = (self.bootstrap.connector(node), &self.security);
        let opened = match (&connector, &self.bootstrap) {
            (Some(connector), _) => Connection::local(&**connector, wait),
            (None, Bootstrap::Local(local)) => {
                local.connector.open_remote(node, address, security, wait)
            }
            (None, Bootstrap::Servers(_)) => Connection::open(address, security, wait),
        };
        let opened = opened.map(|mut opened| {
            (opened.origin, opened.intent) = (self.origin, self.intent);
            opened
        });
        opened.map_err(|error| {
            // Then the address is not the cause.
            let is_login = error.is::<AuthenticationFailed>() || error.is::<NoToken>();
            if connector.is_some() || is_login || is_untrusted(&error) {
                return error.context(format!("cannot connect to node {node}"));
            }
            error.context(format!(
                "{} advertises node {node} at {address}; if that is wrong, correct the node's \
                 --advertise (advertised.listeners)",
                self.entry
            ))
        })
    }
}

/// A broker that runs in this process.
#[derive(Clone)]
pub struct LocalBroker {
    /// Opens connections to it.
    pub connector: Arc<dyn Connector>,
    /// Its node ID.
    pub node: i32,
}

/// Options of [`Cluster::connect`].
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// TLS and SASL settings.
    pub security: Security,
    /// How long to retry while no broker is reachable. The default is 30 seconds.
    pub timeout: Duration,
    /// Called once per outage, with the error and the timeout, when the client starts to wait for
    /// a broker.
    pub on_retry: fn(&anyhow::Error, Duration),
    /// Polled while a consumer waits for a rebalance or a broker; `true` ends the wait.
    pub is_cancelled: fn() -> bool,
}

impl Default for ClientConfig {
    fn default() -> ClientConfig {
        ClientConfig {
            security: Security::default(),
            timeout: Duration::from_secs(30),
            on_retry: |_, _| {},
            is_cancelled: || false,
        }
    }
}

impl std::fmt::Debug for LocalBroker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "node {}", self.node)
    }
}

/// A handle to a cluster: its metadata, and a connection to each broker used so far.
#[derive(Debug)]
pub struct Cluster {
    bootstrap: Bootstrap,
    config: ClientConfig,
    entry: Connection,
    brokers: BTreeMap<i32, Address>,
    controller: i32,
    open: BTreeMap<i32, Connection>,
    response_timeout: Duration,
}

/// The metadata of a topic.
#[derive(Clone, Debug)]
pub struct Topic {
    /// Topic name.
    pub name: Str,
    /// Topic ID; zero if the broker supports only Metadata versions below 10.
    pub id: Uuid,
    /// The partitions, sorted by index and without gaps.
    pub partitions: Vec<Partition>,
}

impl Topic {
    /// The `wanted` partitions in order, which must exist; all partitions if it is empty.
    pub fn select_partitions(&self, wanted: &[i32]) -> Result<Vec<i32>> {
        wanted.iter().try_for_each(|index| self.check_partition(*index))?;
        let all = self.partitions.iter().map(|partition| partition.index);
        Ok(all.filter(|index| wanted.is_empty() || wanted.contains(index)).collect())
    }

    /// Fails unless the topic has this partition.
    pub fn check_partition(&self, index: i32) -> Result<()> {
        let last = self.partitions.len() as i32 - 1;
        let name = &self.name;
        ensure!(
            (0..=last).contains(&index),
            "expected a partition of {name} from 0 to {last}, got {index}"
        );
        Ok(())
    }
}

/// The metadata of a partition.
#[derive(Clone, Debug)]
pub struct Partition {
    /// Partition index.
    pub index: i32,
    /// Node ID of the leader, or -1 where offline partitions are included.
    pub leader: i32,
    /// Leader epoch, or -1 if unknown.
    pub leader_epoch: i32,
    /// Node IDs of the replicas, the preferred leader first.
    pub replicas: Vec<i32>,
    /// Node IDs of the in-sync replicas.
    pub in_sync: Vec<i32>,
}

impl Cluster {
    /// Connects to the first bootstrap broker that responds, retrying until the timeout.
    pub fn connect(named: &Brokers, config: ClientConfig) -> Result<Cluster> {
        let timeout = config.timeout;
        let started = Instant::now();
        let mut is_reported = false;
        let entry = loop {
            let left = timeout.saturating_sub(started.elapsed());
            let error =
                match open_any(named.iter(), &config.security, left.max(ATTEMPT_TIMEOUT_MIN)) {
                    Ok(entry) => break entry,
                    Err(error) if !is_disconnected(&error) || timeout.is_zero() => {
                        return Err(error);
                    }
                    Err(error) => error,
                };
            if started.elapsed() + RETRY_BACKOFF >= timeout {
                return Err(error.context(format!("gave up after {} s", timeout.as_secs())));
            }
            if started.elapsed() >= NOTICE_DELAY && !std::mem::replace(&mut is_reported, true) {
                (config.on_retry)(&error, timeout);
            }
            sleep(RETRY_BACKOFF);
        };
        Ok(Cluster::with_connection(Bootstrap::Servers(named.clone()), config, entry))
    }

    /// Connects through a broker in this process. `security` applies to the other brokers.
    pub fn local(local: &LocalBroker, security: Security) -> Result<Cluster> {
        let entry = Connection::local(&*local.connector, RESPONSE_TIMEOUT)?;
        Ok(Cluster::with_connection(
            Bootstrap::Local(local.clone()),
            ClientConfig { security, ..Default::default() },
            entry,
        ))
    }

    fn with_connection(bootstrap: Bootstrap, config: ClientConfig, entry: Connection) -> Cluster {
        let (brokers, open) = (BTreeMap::new(), BTreeMap::new());
        let response_timeout = RESPONSE_TIMEOUT;
        Cluster { bootstrap, config, entry, brokers, controller: -1, open, response_timeout }
    }

    /// Sets how long to wait for a connection or a response. The default is 60 seconds.
    pub fn set_response_timeout(&mut self, timeout: Duration) -> Result<()> {
        if std::mem::replace(&mut self.response_timeout, timeout) != timeout {
            for connection in self.open.values_mut().chain([&mut self.entry]) {
                connection.set_read_timeout(timeout)?;
            }
        }
        Ok(())
    }

    /// Tells Sordini's audit log that the following requests serve an HTTP request, given by its
    /// caller's address and a number. Other brokers ignore that.
    pub fn set_origin(&mut self, origin: Option<(std::net::IpAddr, u64)>) {
        self.open.values_mut().chain([&mut self.entry]).for_each(|open| open.origin = origin);
    }

    /// Tells Sordini's audit log the intent of the following requests.
    pub fn set_intent(&mut self, intent: Intent) {
        self.open.values_mut().chain([&mut self.entry]).for_each(|open| open.intent = intent);
    }

    /// Runs lookups that the caller can do without. Their denial gives no audit event.
    pub fn probing<T>(&mut self, lookups: impl FnOnce(&mut Cluster) -> T) -> T {
        let (before, mut intent) = (self.entry.intent, self.entry.intent);
        intent.is_probe = true;
        self.set_intent(intent);
        let found = lookups(self);
        self.set_intent(before);
        found
    }

    /// The bootstrap connection.
    pub(crate) fn entry(&mut self) -> &mut Connection {
        &mut self.entry
    }

    /// Drops the connections that brokers have closed while this client was idle. Returns false
    /// if the bootstrap connection is one of them.
    pub fn drop_closed(&mut self) -> bool {
        self.open.retain(|_, connection| connection.is_quiet());
        self.entry.is_quiet()
    }

    /// The security settings of its connections.
    pub fn security(&self) -> &Security {
        &self.config.security
    }

    pub(crate) fn config(&self) -> &ClientConfig {
        &self.config
    }

    pub(crate) fn dialer(&self) -> Dialer {
        let (bootstrap, security) = (self.bootstrap.clone(), self.config.security.clone());
        Dialer {
            bootstrap,
            security,
            entry: self.entry.address().clone(),
            origin: self.entry.origin,
            intent: self.entry.intent,
        }
    }

    /// The brokers of the latest Metadata response.
    pub(crate) fn known_nodes(&self) -> &BTreeMap<i32, Address> {
        &self.brokers
    }

    pub(crate) fn is_local(&self) -> bool {
        matches!(self.bootstrap, Bootstrap::Local(_))
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        (self.config.is_cancelled)()
    }

    /// The address of the bootstrap broker in use.
    pub fn bootstrap_address(&self) -> &Address {
        self.entry.address()
    }

    /// Sends a request to the bootstrap broker and waits for the response.
    pub fn call<R: Request>(&mut self, request: &R) -> Result<R::Response> {
        self.entry.call(request)
    }

    /// The version in which [`Cluster::call`] sends a request.
    pub fn version<R: Request>(&self) -> Result<i16> {
        self.entry.version::<R>(i16::MAX)
    }

    /// Refreshes and returns the brokers, by node ID.
    pub fn nodes(&mut self) -> Result<&BTreeMap<i32, Address>> {
        self.metadata(Some(Vec::new()), false)?;
        Ok(&self.brokers)
    }

    /// Sends a request to the controller. If none is known, or it refuses the connection, the
    /// bootstrap broker forwards it.
    pub fn call_controller<R: Request>(&mut self, request: &R) -> Result<R::Response> {
        self.controller_link()?.call(request)
    }

    /// The connection that [`Cluster::call_controller`] uses.
    pub fn controller_link(&mut self) -> Result<&mut Connection> {
        self.metadata(Some(Vec::new()), false)?;
        if self.brokers.contains_key(&self.controller) {
            match self.broker(self.controller).map(|_| ()) {
                Err(error) if is_disconnected(&error) => {}
                Err(error) => return Err(error),
                Ok(()) => return self.broker(self.controller),
            }
        }
        Ok(&mut self.entry)
    }

    /// The connection to a broker, opened on first use.
    pub fn broker(&mut self, node: i32) -> Result<&mut Connection> {
        if !self.open.contains_key(&node) {
            if !self.brokers.contains_key(&node) {
                self.nodes()?;
            }
            // Reported as a disconnect, so that the caller refreshes its leaders.
            let address = self.brokers.get(&node).ok_or_else(|| {
                anyhow!(Disconnected)
                    .context(format!("node {node} is no longer in the cluster's metadata"))
            })?;
            let mut opened = self.dialer().open(node, address, self.response_timeout)?;
            opened.set_read_timeout(self.response_timeout)?;
            self.open.insert(node, opened);
        }
        Ok(self.open.get_mut(&node).expect("it was just opened"))
    }

    /// Closes the connection to a broker, discarding responses that are still in flight.
    pub fn disconnect(&mut self, node: i32) {
        self.open.remove(&node);
    }

    /// Closes all connections and bootstraps again.
    pub fn reconnect(&mut self) -> Result<()> {
        self.open.clear();
        let audited = (self.entry.origin, self.entry.intent);
        self.entry = match &self.bootstrap {
            Bootstrap::Local(local) => Connection::local(&*local.connector, RESPONSE_TIMEOUT)?,
            Bootstrap::Servers(named) => {
                let known = named.iter().chain(self.brokers.values());
                open_any(known, &self.config.security, CONNECT_TIMEOUT)?
            }
        };
        (self.entry.origin, self.entry.intent) = audited;
        Ok(self.entry.set_read_timeout(self.response_timeout)?)
    }

    /// Fetches the metadata of `topics`, or of all topics. `create` allows auto-creation.
    pub fn metadata(&mut self, topics: Option<Vec<Str>>, create: bool) -> Result<MetadataResponse> {
        let topics = topics.map(|names| {
            let topic = |name| MetadataRequestTopic { name: Some(name), ..Default::default() };
            names.into_iter().map(topic).collect()
        });
        let request =
            MetadataRequest { topics, allow_auto_topic_creation: create, ..Default::default() };
        let response = self.entry.call(&request)?;
        check_code(response.error_code, None, || "read the cluster's metadata".into())?;
        self.controller = response.controller_id;
        let before = std::mem::take(&mut self.brokers);
        for broker in &response.brokers {
            let port = u16::try_from(broker.port).unwrap_or_default();
            self.brokers.insert(broker.node_id, Address { host: broker.host.to_string(), port });
        }
        // Drop connections to brokers whose address has changed.
        let (brokers, bootstrap) = (&self.brokers, &self.bootstrap);
        self.open.retain(|node, _| {
            bootstrap.connector(*node).is_some() || brokers.get(node) == before.get(node)
        });
        Ok(response)
    }

    /// Fetches a topic's metadata, waiting up to `wait` until every partition has a leader.
    /// `create` allows auto-creation. [`Cluster::available_topic`] tolerates offline partitions.
    pub fn topic(&mut self, name: &str, create: bool, wait: Duration) -> Result<Topic> {
        self.find(name, create, create, wait)
    }

    /// All topics whose partitions have leaders, sorted by name.
    /// [`describe_topics`](crate::admin::describe_topics) also has the others.
    pub fn topics(&mut self) -> Result<Vec<Topic>> {
        let found = self.metadata(None, false)?.topics.into_iter();
        let named = found.filter_map(|topic| Some((topic.name.clone()?.detached(), topic)));
        // Skip topics that are being created or deleted.
        let mut all: Vec<Topic> =
            named.filter_map(|(name, topic)| ready(topic, &name).ok()).collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(all)
    }

    /// Waits for the metadata of a topic that was just created.
    pub fn new_topic(&mut self, name: &str) -> Result<Topic> {
        self.find(name, false, true, LEADER_TIMEOUT)
    }

    /// Runs `act`, retrying for up to `wait` after disconnects and retriable errors.
    pub fn with_retries<T>(
        &mut self,
        wait: Duration,
        mut act: impl FnMut(&mut Cluster) -> Result<T>,
    ) -> Result<T> {
        let deadline = Instant::now() + wait;
        loop {
            match act(self) {
                Ok(done) => return Ok(done),
                Err(error) => self.back_off(error, deadline)?,
            }
        }
    }

    /// Backs off and reconnects if `error` is retriable; otherwise returns it.
    fn back_off(&mut self, error: anyhow::Error, deadline: Instant) -> Result<()> {
        let is_gone = is_disconnected(&error);
        if !(is_gone || is_retriable(&error)) || Instant::now() >= deadline {
            return Err(error);
        }
        sleep(RETRY_BACKOFF);
        if is_gone {
            let _ = self.reconnect(); // the next attempt reports a failure
        }
        Ok(())
    }

    fn find(&mut self, name: &str, create: bool, is_new: bool, wait: Duration) -> Result<Topic> {
        let deadline = Instant::now() + wait;
        loop {
            let mut response = match self.metadata(Some(vec![Str::from(name)]), create) {
                Ok(response) => response,
                Err(error) => {
                    self.back_off(error, deadline)?;
                    continue;
                }
            };
            let found = response.topics.pop().context("the Metadata response omits the topic")?;
            match ready(found, name) {
                Ok(topic) => return Ok(topic),
                Err(error) if !should_retry(&error, is_new) => return Err(error),
                Err(error) if Instant::now() >= deadline => {
                    let waited = format!("gave up after {} s", wait.as_secs());
                    return Err(error.context(waited));
                }
                Err(_) => sleep(RETRY_BACKOFF),
            }
        }
    }
}

/// Converts a topic's metadata; fails if it has an error or a partition has no leader.
fn ready(found: MetadataResponseTopic, name: &str) -> Result<Topic> {
    check_code(found.error_code, None, || format!("use the topic {name}"))?;
    let mut partitions = Vec::with_capacity(found.partitions.len());
    for p in found.partitions {
        let leaderless = p.leader_id < 0;
        let code = if leaderless { ErrorCode::LEADER_NOT_AVAILABLE.0 } else { p.error_code };
        // An offline replica does not affect the leader.
        if code != ErrorCode::REPLICA_NOT_AVAILABLE.0 {
            check_code(code, None, || format!("use partition {} of {name}", p.partition_index))?;
        }
        partitions.push(Partition {
            index: p.partition_index,
            leader: p.leader_id,
            leader_epoch: p.leader_epoch,
            replicas: p.replica_nodes,
            in_sync: p.isr_nodes,
        });
    }
    partitions.sort_by_key(|p| p.index);
    Ok(Topic { name: Str::from(name), id: found.topic_id, partitions })
}

/// Whether to retry a metadata lookup. An unknown topic is retried only while it is being created.
fn should_retry(error: &anyhow::Error, is_new: bool) -> bool {
    error.downcast_ref::<super::BrokerError>().is_some_and(|error| match error.code {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => is_new,
        code => code.is_retriable(),
    })
}
