//! A broker of one test: on a port and a thread of its own, in memory, gone with its order.

mod actions;
mod fault;
mod machine;
mod memory;
mod registry;
mod responses;

pub use actions::{Action, run};
pub use fault::{Fault, parse_duration};
pub use registry::{DiskBehavior, FaultRegistry};

use crate::{storage, topics};
use anyhow::{Context, Result, bail};
use machine::FaultyMachine;
use memory::MemoryHost;
use serde::Deserialize;
use sordini_client::{Address, Connection, Security};
use sordini_core::Shard;
use sordini_core::config::broker::BrokerConfig;
use sordini_core::limits::Limits;
use sordini_core::seam::ListenerId;
use sordini_net::{Exit, Listeners, LoopWaker, NetError, Options};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// Bytes that all records of a broker may take in memory.
const DISK_BYTES: u64 = 2 << 30;
/// How long a broker may take to be ready.
const START_MAX: Duration = Duration::from_secs(10);
/// Connections that the kernel queues.
const BACKLOG: u32 = 1024;

/// What a broker for a test or a laptop has where nobody says otherwise: quick starts, and no time
/// for members of a group that may never come.
pub const DEFAULTS: &[(&str, &str)] = &[
    ("group.initial.rebalance.delay.ms", "0"),
    ("journal.bytes", "33554432"),
    ("journal.file.bytes", "4194304"),
    ("offsets.topic.num.partitions", "4"),
    ("transaction.state.log.num.partitions", "4"),
];

/// What a test orders.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BrokerSpec {
    /// Topics that are there from the start: `NAME[:PARTITIONS[:REPLICAS[:POLICY]]]`.
    pub topics: Vec<String>,
    /// All chance comes from it.
    pub seed: u64,
    /// The broker goes after so long: `5m`.
    pub ttl: Option<String>,
    /// Keys of Kafka's configuration.
    pub config: BTreeMap<String, String>,
}

/// A running broker. It ends when it is dropped.
pub struct TestBroker {
    /// Where clients reach it.
    pub address: SocketAddr,
    /// Its faults and its log.
    pub registry: Arc<FaultRegistry>,
    waker: LoopWaker,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl TestBroker {
    /// Starts one; its topics are there when this returns.
    pub fn start(order: &BrokerSpec, listen: SocketAddr) -> Result<TestBroker> {
        let topics: Vec<_> =
            order.topics.iter().map(|topic| topics::parse_topic(topic)).collect::<Result<_>>()?;
        let listeners = Listeners::bind(&[(ListenerId(0), listen)], BACKLOG)?;
        let address = listeners.addrs()?[0].1;
        let config = config(order, address)?;
        let registry = Arc::new(FaultRegistry::new(order.seed));
        let waker = LoopWaker::new();
        let (ready, is_ready) = sync_channel(1);
        let mut world = MemoryHost::new(DISK_BYTES, registry.clone(), waker.clone(), ready);
        let (bell, counter) = (waker.clone(), registry.clone());
        let seed = order.seed;
        let live = move || {
            let mut listeners = Some(listeners);
            loop {
                let shard = shard(config.clone(), seed);
                let limit = config.request_bytes_max;
                let mut machine = FaultyMachine::new(shard, counter.clone(), limit);
                let options = Options {
                    signals: false,
                    linger: Duration::from_millis(200),
                    grace: Duration::from_secs(1),
                    ..Options::default()
                };
                let bound = match listeners.take() {
                    Some(listeners) => Ok(listeners),
                    None => Listeners::bind(&[(ListenerId(0), address)], BACKLOG),
                };
                let run = |bound| {
                    sordini_net::run(&mut machine, &mut world, bound, bell.clone(), options)
                };
                match bound.and_then(run) {
                    Ok(Exit::Drained | Exit::GraceOver | Exit::Insisted) => return,
                    // What was not synced is gone, and the next life begins on the rest.
                    Err(NetError::Fatal(_)) if counter.take_crash() => {
                        tracing::info!("the broker at {address} crashed, as a test ordered");
                        world.crash();
                    }
                    Err(error) => return tracing::error!("the broker at {address} ended: {error}"),
                }
            }
        };
        let thread = std::thread::Builder::new().name(format!("broker {}", address.port()));
        let thread = thread.spawn(live).context("cannot start a thread")?;
        let broker = TestBroker { address, registry, waker, thread: Mutex::new(Some(thread)) };
        if is_ready.recv_timeout(START_MAX).is_err() {
            bail!("the broker at {address} was not ready within {} s", START_MAX.as_secs());
        }
        if !topics.is_empty() {
            topics::create(&mut broker.connect()?, &topics)?;
        }
        Ok(broker)
    }

    /// What clients are told to connect to.
    pub fn bootstrap(&self) -> String {
        self.address.to_string()
    }

    /// A connection to it, as any client has it.
    pub fn connect(&self) -> Result<Connection> {
        let address = Address { host: self.address.ip().to_string(), port: self.address.port() };
        Connection::open(&address, &Security::default(), START_MAX)
    }

    /// A client of it.
    pub fn cluster(&self) -> Result<sordini_client::Cluster> {
        sordini_client::Cluster::connect(&self.bootstrap().parse()?, Default::default())
    }

    /// The process dies as if the power had failed, and comes back.
    pub fn crash(&self) {
        self.registry.crash();
        self.waker.ring();
    }

    /// Lets so much time pass at once for everything that it makes old; the clock stays.
    pub fn age(&self, by: Duration) -> Result<()> {
        let (done, is_done) = sync_channel(1);
        self.registry.age(by, done);
        self.waker.ring();
        is_done.recv_timeout(START_MAX).context("the broker does nothing")
    }

    /// How its disk does its work from now on; the broker knows when this returns.
    pub fn set_disk(&self, behavior: DiskBehavior) -> Result<()> {
        self.registry.set_disk_behavior(behavior);
        self.age(Duration::ZERO)
    }

    /// Ends it, whoever still knows it. Its port is free when this returns.
    pub fn stop(&self) {
        self.waker.shutdown();
        let thread = self.thread.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(thread) = thread {
            // A panic in it was told by its own thread.
            let _ = thread.join();
        }
    }
}

impl Drop for TestBroker {
    fn drop(&mut self) {
        self.stop();
    }
}

fn config(order: &BrokerSpec, address: SocketAddr) -> Result<BrokerConfig> {
    let defaults = DEFAULTS.iter().map(|(key, value)| (key.to_string(), value.to_string()));
    let mut given: BTreeMap<String, String> = defaults.collect();
    given.extend(order.config.clone());
    for key in ["listeners", "advertised.listeners"] {
        given.insert(key.into(), format!("PLAINTEXT://{address}"));
    }
    given.insert("log.dirs".into(), "memory".into());
    let mut config = BrokerConfig::new(given)?;
    config.disk_bytes = Some(DISK_BYTES);
    Ok(config)
}

fn shard(config: BrokerConfig, seed: u64) -> Shard {
    let limits = Limits {
        request_bytes_max: config.request_bytes_max,
        fetch_bytes_max: config.fetch_bytes_max,
        fetch_sessions_max: config.fetch_sessions_max as usize,
        ..Limits::default()
    };
    let storage = storage::config(&config);
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    Shard::new(config, limits, storage, bytes)
}
