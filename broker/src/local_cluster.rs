//! A whole cluster in one process. Each node has its own thread, ports and directory.

use crate::builder::Layout;
use crate::config::Peers;
use crate::handle::wait_until_ready;
use crate::server::BACKLOG;
use crate::store::{self, DefaultStore};
use crate::{Bound, Broker, Builder, resolve, topics};
use anyhow::{Context, Result, ensure};
use sordini_client::Connection;
use sordini_core::seam::ListenerId;
use sordini_net::Listeners;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

/// How long the nodes may take to form a cluster.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// A running cluster. Dropping it shuts all nodes down.
pub struct LocalCluster {
    nodes: Vec<Broker>,
    data: PathBuf,
    // Declared last, so that it is removed after the nodes have stopped.
    _temporary: Option<TempDir>,
}

impl Builder {
    /// Starts a cluster of `nodes` brokers with the IDs 1, 2, ..., and waits until it is ready.
    ///
    /// The nodes listen on consecutive ports from [`Builder::listen`], or else on free loopback
    /// ports. Each keeps its data in a subdirectory named after its ID. Topics get up to three
    /// replicas by default.
    pub fn start_cluster(mut self, nodes: u16) -> Result<LocalCluster> {
        ensure!(nodes > 0, "a cluster needs at least one node");
        ensure!(self.overrides.peers.is_none(), "a local cluster chooses its own peers");
        let temporary = self.temporary_dir()?;
        let data = self.overrides.data.clone().context("a local cluster needs a data directory")?;
        let topics = std::mem::take(&mut self.topics);
        self.layout.defaults.push(("default.replication.factor", nodes.min(3).to_string()));
        self.layout.store = DefaultStore::Shared(data.join(store::DIRECTORY));
        self.layout.fixed.extend(Layout::PLACEMENT.into_iter().chain(["node.id", "broker.id"]));
        if nodes > 1 {
            ensure!(self.overrides.advertise.is_none(), "nodes cannot share an advertised address");
            self.layout.fixed.push("advertised.listeners");
        }
        let first = self.overrides.listen.as_ref().map(resolve).transpose()?;
        let (listeners, peers) = bind(first.unwrap_or((Ipv4Addr::LOCALHOST, 0).into()), nodes)?;
        let mut cluster = LocalCluster { nodes: Vec::new(), data, _temporary: temporary };
        let mut ready = Vec::new();
        for ((listeners, address), id) in listeners.into_iter().zip(1..) {
            let _span = tracing::error_span!("node", id).entered();
            let node = self.clone().listen(address.to_string().parse()?);
            let mut node = node.data_dir(cluster.data.join(u32::to_string(&id)));
            (node.overrides.node, node.overrides.peers) = (Some(id), peers.clone());
            let (broker, is_ready) = Bound::new(node, Some(listeners))?.open()?.spawn()?;
            cluster.nodes.push(broker);
            ready.push(is_ready);
        }
        wait_until_ready(&cluster.nodes.iter().zip(ready).collect::<Vec<_>>(), START_TIMEOUT)?;
        // Only now are there enough nodes for the replicas.
        if !topics.is_empty() {
            let first = &*cluster.nodes[0].local.connector;
            topics::create(&mut Connection::local(first, START_TIMEOUT)?, &topics)?;
        }
        Ok(cluster)
    }
}

/// The ports of a node, and the address of its client listener.
type NodePorts = (Listeners, SocketAddr);

/// Binds all ports first, because every node's configuration lists all peer ports.
fn bind(first: SocketAddr, nodes: u16) -> Result<(Vec<NodePorts>, Option<Peers>)> {
    let (mut all, mut peers) = (Vec::new(), Vec::new());
    for n in 0..nodes {
        let port = match first.port() {
            0 => 0,
            port => port.checked_add(n).context("too few ports are left above that of --listen")?,
        };
        let mut wanted = vec![(ListenerId(0), SocketAddr::new(first.ip(), port))];
        if nodes > 1 {
            wanted.push((ListenerId::PEERS, (Ipv4Addr::LOCALHOST, 0).into()));
        }
        let listeners = Listeners::bind(&wanted, BACKLOG)?;
        let bound: BTreeMap<ListenerId, SocketAddr> = listeners.addrs()?.into_iter().collect();
        peers.extend(bound.get(&ListenerId::PEERS).map(|address| format!("{}@{address}", n + 1)));
        all.push((listeners, bound[&ListenerId(0)]));
    }
    Ok((all, (nodes > 1).then(|| peers.join(",").parse()).transpose()?))
}

impl LocalCluster {
    /// The nodes, in the order of their IDs.
    pub fn nodes(&self) -> &[Broker] {
        &self.nodes
    }

    /// The value for a client's `bootstrap.servers`.
    pub fn bootstrap_servers(&self) -> String {
        self.nodes.iter().map(Broker::bootstrap_servers).collect::<Vec<_>>().join(",")
    }

    /// The directory that holds the directories of the nodes.
    pub fn data_dir(&self) -> &Path {
        &self.data
    }

    /// Shuts all nodes down, and returns the first error that ended one.
    pub fn stop(self) -> Result<()> {
        self.request_shutdown();
        let mut nodes = self.nodes.iter().zip(1..);
        nodes.try_for_each(|(node, id)| node.stop().with_context(|| format!("node {id}")))
    }

    /// Stopping the nodes one by one would make the rest elect new leaders each time.
    fn request_shutdown(&self) {
        self.nodes.iter().for_each(|node| node.waker.shutdown());
    }
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        self.request_shutdown();
    }
}
