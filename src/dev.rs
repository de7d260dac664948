//! `sordini dev`: a whole cluster in one process, for a laptop or a test.
//!
//! Its nodes are those that `sordini serve` runs, each on a thread of its own, with files of its own
//! and ports of its own on this machine. What a client sees is a cluster like any other.

use crate::serve::logs;
use crate::serve::ready::Announcement;
use crate::topic::pair;
use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use sordini_broker::host::DiskHost;
use sordini_broker::testing::DEFAULTS;
use sordini_broker::topics::{self, parse_topic};
use sordini_broker::{resolve, seed, storage};
use sordini_client::admin::NewTopic;
use sordini_client::{Address, Connection, Security};
use sordini_core::Shard;
use sordini_core::config::broker::BrokerConfig;
use sordini_core::limits::Limits;
use sordini_core::seam::{ListenerId, NodeId};
use sordini_disk::RealDisk;
use sordini_net::{Listeners, LoopWaker};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Connections that the kernel queues for each node.
const BACKLOG: u32 = 1024;
/// How long the nodes may take to find each other.
const START_MAX: Duration = Duration::from_secs(30);
/// How often it is looked whether a node has ended.
const LOOK: Duration = Duration::from_millis(50);
/// Nodes at most: more would only share the same two or three cores.
const NODES_MAX: u16 = 9;

/// `sordini dev`
#[derive(Args, Clone, Debug)]
pub struct DevArgs {
    /// How many nodes the cluster has
    #[arg(long, value_name = "NUMBER", default_value_t = 3)]
    nodes: u16,
    /// Where the first node listens; the others take the ports behind it, or free ones if it is 0
    #[arg(long, short, value_name = "HOST:PORT", default_value = "127.0.0.1:9092")]
    listen: Address,
    /// Directory for all data, which is there the next time [default: one that goes at the end]
    #[arg(long, short, value_name = "DIR")]
    data: Option<PathBuf>,
    /// A topic that is there when the cluster is ready; may be repeated
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS[:REPLICAS[:POLICY]]]", value_parser = parse_topic)]
    topics: Vec<NewTopic>,
    /// A key of Kafka's broker configuration, for every node; may be repeated
    #[arg(long = "set", short, value_name = "KEY=VALUE", value_parser = pair)]
    set: Vec<(String, String)>,
    /// What is logged: error, warn, info, debug [default: $RUST_LOG, warn]
    #[arg(long = "log", value_name = "LEVEL")]
    log: Option<String>,
}

/// A node of the cluster.
struct Node {
    id: NodeId,
    address: SocketAddr,
    waker: LoopWaker,
    is_ready: Arc<AtomicBool>,
    thread: JoinHandle<Result<()>>,
}

/// Runs the cluster until it is told to end.
pub fn run(args: &DevArgs) -> Result<()> {
    logs::start(logs::LogFormat::default(), args.log.as_deref().or(Some("warn")))?;
    ensure!(
        (1..=NODES_MAX).contains(&args.nodes),
        "--nodes {}: expected 1 to {NODES_MAX}",
        args.nodes
    );
    let temporary = match &args.data {
        Some(_) => None,
        None => Some(tempfile::tempdir().context("cannot make a directory for the data")?),
    };
    let data = match (&args.data, &temporary) {
        (Some(data), _) => data.clone(),
        (None, Some(temporary)) => temporary.path().to_owned(),
        (None, None) => unreachable!("one of them is there"),
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let nodes = start(args, &data)?;
    let lived = runtime.block_on(async {
        let mut term = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
        tokio::select! {
            ended = watch(args, &nodes, &data) => ended,
            _ = tokio::signal::ctrl_c() => Ok(()),
            _ = term.recv() => Ok(()),
        }
    });
    nodes.iter().for_each(|node| node.waker.shutdown());
    for node in nodes {
        let ended = node.thread.join();
        let ended = ended.map_err(|_| anyhow::anyhow!("it panicked")).and_then(|ended| ended);
        ended.with_context(|| format!("node {}", node.id.0))?;
    }
    lived
}

/// Says when all are ready, and ends with the first that does.
async fn watch(args: &DevArgs, nodes: &[Node], data: &Path) -> Result<()> {
    let begun = Instant::now();
    let has_ended = || nodes.iter().any(|node| node.thread.is_finished());
    while !nodes.iter().all(|node| node.is_ready.load(Ordering::Acquire)) {
        if has_ended() {
            return Ok(()); // it says why
        }
        if begun.elapsed() > START_MAX {
            bail!("the nodes have not found each other within {} s", START_MAX.as_secs());
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let first = nodes[0].address;
    if !args.topics.is_empty() {
        let address = Address { host: first.ip().to_string(), port: first.port() };
        let mut broker = Connection::open(&address, &Security::default(), START_MAX)?;
        topics::create(&mut broker, &args.topics)?;
    }
    let all: Vec<String> = nodes.iter().map(|node| node.address.to_string()).collect();
    let stays = if args.data.is_some() { "" } else { ", which goes at the end" };
    let ready =
        format!("sordini is listening on {} (data in {}{stays})\n", all.join(","), data.display());
    crate::output::print(&ready)?;
    while !has_ended() {
        tokio::time::sleep(LOOK).await;
    }
    Ok(())
}

fn start(args: &DevArgs, data: &Path) -> Result<Vec<Node>> {
    let first = resolve(&args.listen)?;
    let ids: Vec<NodeId> = (1..=args.nodes).map(|id| NodeId(i32::from(id))).collect();
    let mut bound = Vec::new();
    for n in 0..args.nodes {
        let port = match first.port() {
            0 => 0,
            port => port.checked_add(n).context("no ports are left behind that of --listen")?,
        };
        let own = (ListenerId(0), SocketAddr::new(first.ip(), port));
        let peers = (ListenerId::PEERS, SocketAddr::from((Ipv4Addr::LOCALHOST, 0)));
        bound.push(Listeners::bind(&[own, peers], BACKLOG)?);
    }
    let mut addresses = Vec::new();
    for listeners in &bound {
        let all: BTreeMap<ListenerId, SocketAddr> = listeners.addrs()?.into_iter().collect();
        addresses.push((all[&ListenerId(0)], all[&ListenerId::PEERS]));
    }
    let peers: BTreeMap<NodeId, String> =
        ids.iter().copied().zip(addresses.iter().map(|(_, peer)| peer.to_string())).collect();
    let mut nodes = Vec::new();
    for (listeners, (id, (address, _))) in bound.into_iter().zip(ids.iter().zip(&addresses)) {
        nodes.push(start_one(args, (*id, *address), listeners, &peers, data)?);
    }
    Ok(nodes)
}

fn start_one(
    args: &DevArgs,
    (id, address): (NodeId, SocketAddr),
    listeners: Listeners,
    peers: &BTreeMap<NodeId, String>,
    data: &Path,
) -> Result<Node> {
    let started = Instant::now();
    let data = data.join(id.0.to_string());
    let mut config = config(args, (id, address), &data)?;
    if peers.len() > 1 {
        config.members = peers.keys().copied().collect();
    }
    let waker = LoopWaker::new();
    let wake = {
        let waker = waker.clone();
        Arc::new(move || waker.ring())
    };
    std::fs::create_dir_all(&data).with_context(|| format!("cannot make {}", data.display()))?;
    let disk = RealDisk::open(&data, sordini_disk::Options::default(), wake)?;
    let limits = Limits {
        request_bytes_max: config.request_bytes_max,
        fetch_bytes_max: config.fetch_bytes_max,
        fetch_sessions_max: config.fetch_sessions_max as usize,
        ..Limits::default()
    };
    let others = peers.iter().filter(|(other, _)| **other != id);
    let options = sordini_net::Options {
        peers: others.map(|(other, address)| (*other, address.clone())).collect(),
        signals: false,
        grace: Duration::from_secs(5),
        ..sordini_net::Options::default()
    };
    let storage = storage::config(&config);
    let mut shard = Shard::new(config, limits, storage, seed()?);
    let is_ready = Arc::new(AtomicBool::new(false));
    let announcement = Announcement {
        broker: waker.clone(),
        bound: vec![address],
        line: None,
        topics: Vec::new(),
        file: None,
        is_ready: is_ready.clone(),
    };
    let bell = waker.clone();
    let live = move || {
        let _named = tracing::error_span!("node", id = id.0).entered();
        let mut world = DiskHost::new(disk, started, announcement.callback());
        sordini_net::run(&mut shard, &mut world, listeners, bell, options)?;
        Ok(())
    };
    let thread = std::thread::Builder::new().name(format!("node {}", id.0)).spawn(live);
    let thread = thread.context("cannot start a thread")?;
    Ok(Node { id, address, waker, is_ready, thread })
}

fn config(
    args: &DevArgs,
    (id, address): (NodeId, SocketAddr),
    data: &Path,
) -> Result<BrokerConfig> {
    let defaults = DEFAULTS.iter().map(|(key, value)| (key.to_string(), value.to_string()));
    let mut given: BTreeMap<String, String> = defaults.collect();
    let copies = args.nodes.min(3).to_string();
    given.insert("default.replication.factor".into(), copies);
    given.extend(args.set.iter().cloned());
    for key in ["listeners", "advertised.listeners"] {
        given.insert(key.into(), format!("PLAINTEXT://{address}"));
    }
    given.insert("node.id".into(), id.0.to_string());
    given.insert("log.dirs".into(), data.display().to_string());
    Ok(BrokerConfig::new(given)?)
}
