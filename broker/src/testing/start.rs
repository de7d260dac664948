//! Starts the nodes of a test broker.

use super::controls::{Controls, Phase};
use super::history::History;
use super::node::{DISK_BYTES, Node};
use super::nodes::Nodes;
use super::operator::Shared;
use super::ports::{NodePorts, Placement};
use super::registry::FaultRegistry;
use super::{DataImage, TIMEOUT, TestBroker};
use crate::builder::Layout;
use crate::config::Peers;
use crate::network_threads;
use crate::server::Setup;
use crate::store::DefaultStore;
use crate::{Bound, Broker, Builder, topics};
use anyhow::{Result, ensure};
use sordini_client::admin::NewTopic;
use sordini_client::{Connection, error_chain};
use sordini_net::Listeners;
use std::sync::Arc;
use std::time::Duration;

/// The most nodes of a test cluster.
const NODES_MAX: u16 = 9;

/// Defaults that shorten what tests wait for.
const DEFAULTS: [(&str, &str); 16] = [
    ("group.consumer.heartbeat.interval.ms", "200"),
    ("group.consumer.min.heartbeat.interval.ms", "10"),
    ("group.consumer.min.session.timeout.ms", "100"),
    ("group.consumer.session.timeout.ms", "10000"),
    ("group.min.session.timeout.ms", "100"),
    ("group.share.heartbeat.interval.ms", "200"),
    ("group.share.min.heartbeat.interval.ms", "10"),
    ("group.share.min.record.lock.duration.ms", "1000"),
    ("group.share.min.session.timeout.ms", "100"),
    ("group.share.session.timeout.ms", "10000"),
    ("group.streams.heartbeat.interval.ms", "200"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("group.streams.min.heartbeat.interval.ms", "10"),
    ("group.streams.min.session.timeout.ms", "100"),
    ("group.streams.session.timeout.ms", "10000"),
    ("log.cleaner.backoff.ms", "500"),
];

impl Builder {
    /// The data with which node 1 of an in-memory broker starts. The other nodes join it.
    pub fn image(self, image: DataImage) -> Builder {
        Builder { image: Some(image), ..self }
    }

    /// Starts a single broker without files, and waits until it is ready. `seed` determines all
    /// its random choices, and which requests a probabilistic fault hits.
    pub fn start_in_memory(self, seed: u64) -> Result<TestBroker> {
        self.start_cluster_in_memory(1, seed)
    }

    /// Like [`Builder::start_in_memory`], for a cluster with the node IDs 1 to `nodes`. Topics get
    /// up to three replicas by default.
    ///
    /// The configured listeners are those of node 1. Each further node adds one to every port,
    /// bound or advertised, that is not 0.
    pub fn start_cluster_in_memory(self, nodes: u16, seed: u64) -> Result<TestBroker> {
        ensure!((1..=NODES_MAX).contains(&nodes), "nodes must be 1 to {NODES_MAX}, not {nodes}");
        let placement = Placement::read(&self)?;
        let ports = placement.reserve(nodes)?;
        start(self, &placement, ports, seed)
    }
}

impl TestBroker {
    /// Stops this broker, and starts an empty one with the same nodes and ports. `builder` must
    /// have the same listeners.
    pub fn replace(&self, builder: Builder, seed: u64) -> Result<TestBroker> {
        let placement = Placement::read(&builder)?;
        let _ = self.stop(); // a failed broker is replaced too
        start(builder, &placement, self.ports.clone(), seed)
    }
}

fn start(
    mut builder: Builder,
    placement: &Placement,
    ports: Vec<Arc<NodePorts>>,
    seed: u64,
) -> Result<TestBroker> {
    let topics = std::mem::take(&mut builder.topics);
    let image = builder.image.take().unwrap_or_default();
    let (mut setups, listeners): (Vec<_>, Vec<_>) =
        configure(builder, placement, &ports)?.into_iter().unzip();
    let id = |setup: &Setup| setup.config.node_id.0;
    let nodes = Nodes::new(setups.iter().map(|one| Controls::new(id(one), one.waker.clone())));
    setups.iter_mut().for_each(|setup| setup.router = Some(nodes.router()));
    nodes.share_reports(&setups.iter().map(|setup| setup.reports.clone()).collect::<Vec<_>>());
    let (registry, history) = (Arc::new(FaultRegistry::new(seed)), Arc::new(History::new()));
    let bootstrap: Vec<String> = ports.iter().map(|one| one.clients[0].1.to_string()).collect();
    let shared = Arc::new(Shared::new(
        nodes,
        (setups[0].local(), bootstrap.join(",")),
        registry.clone(),
        history.clone(),
    ));
    let mut broker = TestBroker { brokers: Vec::new(), shared, ports, registry, history };
    broker.registry.set_operator(broker.operator());
    for (n, (setup, listeners)) in setups.into_iter().zip(listeners).enumerate() {
        let controls = broker.shared.nodes.all()[n].clone();
        let is_clustered = broker.ports.len() > 1;
        let _span = is_clustered.then(|| tracing::error_span!("node", id = controls.id).entered());
        let (mut handle, ended) = (Broker::new(&setup), controls.clone());
        handle.on_stop = Some(Box::new(move || ended.end()));
        let (registry, history) = (broker.registry.clone(), broker.history.clone());
        let (nodes, ports) = (broker.shared.nodes.clone(), broker.ports[n].clone());
        let image = image.clone();
        let node = Node { image, setup, controls, nodes, ports, registry, history, seed };
        broker.brokers.push(handle.spawn(move |_| node.run(listeners))?.0);
    }
    match wait_until_ready(&broker, &topics) {
        Ok(()) => Ok(broker),
        // A node that has failed knows the cause.
        Err(error) => Err(broker.stop().err().unwrap_or(error)),
    }
}

/// Validates the configuration of each node, and opens its ports.
fn configure(
    mut builder: Builder,
    placement: &Placement,
    ports: &[Arc<NodePorts>],
) -> Result<Vec<(Setup, Listeners)>> {
    let overrides = &builder.overrides;
    ensure!(
        overrides.peers.is_none()
            && overrides.join.is_empty()
            && overrides.data.is_none()
            && builder.recording.is_none()
            && !builder.handles_signals,
        "an in-memory broker has no peers, data directory, recording or signal handlers"
    );
    let named = ports.iter().zip(1..).filter_map(|(one, id)| Some(format!("{id}@{}", one.peers?)));
    let named = named.collect::<Vec<_>>().join(",");
    let peers: Option<Peers> = (ports.len() > 1).then(|| named.parse()).transpose()?;
    if peers.is_some() {
        let is_id = |key: &str| ["node.id", "broker.id"].contains(&key.trim());
        ensure!(
            overrides.node.is_none() && !overrides.set.iter().any(|(key, _)| is_id(key)),
            "the nodes of a test cluster have the IDs 1 to {}; leave out node.id and broker.id",
            ports.len()
        );
    }
    let Layout { defaults, fixed, store, .. } = &mut builder.layout;
    *store = DefaultStore::Temporary(Arc::default());
    defaults.extend(DEFAULTS.map(|(key, value)| (key, value.into())));
    defaults.push(("default.replication.factor", ports.len().min(3).to_string()));
    fixed.extend(Layout::PLACEMENT.into_iter().filter(|key| *key != "listeners"));
    // A fault must take effect in the turn that injects it, and a test run may have many brokers.
    fixed.push(network_threads::KEY);
    defaults.push((network_threads::KEY, "0".into()));
    let mut all = Vec::new();
    for (ports, index) in ports.iter().zip(0..) {
        let mut node = placement.place(builder.clone(), index, ports)?.data_dir("memory");
        if let Some(peers) = &peers {
            node = node.node(u32::from(index) + 1, peers.clone());
        }
        let Bound { mut setup, listeners, .. } = Bound::new(node, Some(ports.listen()?))?;
        setup.open_store()?;
        setup.config.disk_bytes = Some(DISK_BYTES);
        setup.options.linger = Duration::from_millis(200);
        all.push((setup, listeners));
    }
    Ok(all)
}

/// Waits for all nodes, creates the topics, and waits for their leaders.
fn wait_until_ready(broker: &TestBroker, topics: &[NewTopic]) -> Result<()> {
    let shared = &broker.shared;
    for node in shared.nodes.all() {
        node.wait_for(Phase::Serving, TIMEOUT).map_err(|error| {
            let readiness = node.run(|shard, _, _| shard.readiness()).unwrap_or_default();
            anyhow::anyhow!(
                "{} ({readiness}). If the nodes use TLS with each other, their certificate must be \
                 valid for 127.0.0.1 and signed by a CA of their truststore",
                error_chain(&error)
            )
        })?;
    }
    // Replicas are placed only on nodes that the controller knows to be alive.
    shared.settle()?;
    if !topics.is_empty() {
        shared.retry(|| {
            topics::create(&mut Connection::local(&*shared.local.connector, TIMEOUT)?, topics)
        })?;
        shared.settle()?;
    }
    Ok(())
}
