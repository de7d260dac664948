//! One or three brokers on disks and links without latency or faults.

use crate::failure::Failure;
use crate::platter::Platter;
use bytes::{BufMut, Bytes, BytesMut};
use sordini_btree::BTreeMap;
use sordini_core::config::broker::BrokerConfig;
use sordini_core::limits::Limits;
use sordini_core::node::{Node, Stage};
use sordini_core::seam::{self, Adapters, Body, CloseReason, ConnId, Event, Fact, Hidden, Job};
use sordini_core::seam::{ListenerId, Machine, NetOp, NodeId, Outbox, Part};
use sordini_core::shard::Shard;
use sordini_log::{Mono, Now, StorageConfig, Wall};
use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};

/// Events between two steps of the clock. Without latency, an exchange may never end by itself.
const EVENTS_PER_STEP: usize = 5000;
const STEP_MS: u64 = 50;
/// How long [`Cluster::until`] waits, ms.
const PATIENCE_MS: u64 = 120_000;

/// Reads a clock that the simulator does not have, in ns.
pub type Stopwatch = fn() -> u64;

/// How the brokers are configured.
#[derive(Clone, Debug)]
pub struct Setup {
    pub nodes: usize,
    pub settings: std::collections::BTreeMap<String, String>,
    pub limits: Limits,
    pub storage: StorageConfig,
}

/// What a client gets on a connection.
#[derive(Debug)]
pub enum Received {
    /// A response without its length.
    Response(Bytes),
    /// The broker closed the connection.
    Closed,
}

pub struct Cluster {
    setup: Setup,
    disks: Vec<Platter>,
    shards: Vec<Option<Shard>>,
    /// Sender and receiver of each peer connection.
    links: BTreeMap<ConnId, [usize; 2]>,
    /// The node of each client connection.
    clients: BTreeMap<ConnId, usize>,
    events: VecDeque<(usize, Event)>,
    ms: u64,
    serial: u64,
    pub received: VecDeque<(ConnId, Received)>,
    pub stopwatch: Stopwatch,
    /// The longest turn of any node by that clock.
    pub longest_turn: u64,
}

struct Collected<T>(Vec<T>);

impl seam::Net for Collected<NetOp> {
    fn submit(&mut self, ops: &mut Vec<NetOp>) {
        self.0.append(ops);
    }
}

impl seam::Workers for Collected<Job> {
    fn submit(&mut self, jobs: &mut Vec<Job>) {
        self.0.append(jobs);
    }
}

impl Cluster {
    /// Founds a cluster, and returns when it serves.
    pub fn start(setup: Setup, seed: u64) -> Result<Cluster, Failure> {
        let mut cluster = Cluster {
            disks: vec![Platter::default(); setup.nodes],
            shards: vec![None; setup.nodes],
            setup,
            links: BTreeMap::new(),
            clients: BTreeMap::new(),
            events: VecDeque::new(),
            ms: 0,
            serial: seed << 24 & u64::MAX >> 1,
            received: VecDeque::new(),
            stopwatch: || 0,
            longest_turn: 0,
        };
        cluster.boot_all()?;
        Ok(cluster)
    }

    pub fn len(&self) -> usize {
        self.setup.nodes
    }

    pub fn node(&self, n: usize) -> Option<&Node> {
        self.shards[n].as_ref().map(Shard::node)
    }

    /// The nodes that run.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.shards.iter().flatten().map(Shard::node)
    }

    pub fn wall_ms(&self) -> i64 {
        1_700_000_000_000 + self.ms as i64
    }

    /// The node that leads a partition.
    pub fn leader(&self, topic: &str, partition: i32) -> Option<usize> {
        let leads = |node: &Node| {
            let log = node.metadata().topic(topic)?.partition(partition)?.log;
            node.partitions().get(&log)?.leads()
        };
        (0..self.len()).find(|n| self.node(*n).and_then(leads).is_some())
    }

    /// Starts the nodes that are down, and returns when all serve.
    pub fn boot_all(&mut self) -> Result<(), Failure> {
        for n in 0..self.len() {
            if self.shards[n].is_none() {
                self.boot(n);
            }
        }
        self.until("all nodes serve", |cluster| {
            cluster.nodes().filter(|node| node.stage() == Stage::Serving).count() == cluster.len()
        })
    }

    fn boot(&mut self, n: usize) {
        let Setup { nodes, mut settings, limits, storage } = self.setup.clone();
        settings.insert("node.id".into(), n.to_string());
        let mut config = BrokerConfig::new(settings).expect("valid settings");
        config.members = (0..nodes as i32).filter(|_| nodes > 1).map(NodeId).collect();
        self.serial += 1;
        let seed = std::array::from_fn(|i| self.serial.to_le_bytes()[i % 8]);
        self.shards[n] = Some(Shard::new(config, limits, storage, seed));
        self.events.push_back((n, Event::Boot));
    }

    pub fn kill(&mut self, n: usize) {
        self.shards[n] = None;
        self.disks[n].kill();
        let links = self.links.iter().filter(|(_, ends)| ends.contains(&n)).map(|(conn, _)| *conn);
        let clients = self.clients.iter().filter(|(_, at)| **at == n).map(|(conn, _)| *conn);
        for conn in links.chain(clients).collect::<Vec<_>>() {
            self.close(conn);
        }
        self.events.retain(|(to, _)| *to != n);
    }

    /// Stops a node as SIGTERM does.
    pub fn stop(&mut self, n: usize) -> Result<(), Failure> {
        self.events.push_back((n, Event::Shutdown));
        self.until("a node stops", |cluster| cluster.shards[n].is_none())
    }

    pub fn connect(&mut self, n: usize, listener: ListenerId) -> ConnId {
        let conn = self.open(n, listener);
        self.clients.insert(conn, n);
        conn
    }

    /// Sends a request with its header.
    pub fn send(&mut self, conn: ConnId, request: &[u8]) {
        let mut bytes = BytesMut::with_capacity(4 + request.len());
        bytes.put_u32(request.len() as u32);
        bytes.put(request);
        self.events.extend(self.clients.get(&conn).map(|n| (*n, Event::Bytes { conn, bytes })));
    }

    pub fn close(&mut self, conn: ConnId) {
        let client = self.clients.remove(&conn);
        self.received.extend(client.map(|_| (conn, Received::Closed)));
        let ends = self.links.remove(&conn).into_iter().flatten().chain(client);
        self.events.extend(ends.map(|n| (n, Event::Closed { conn, why: CloseReason::Peer })));
    }

    /// Lets time pass until a condition holds.
    pub fn until(&mut self, what: &str, holds: impl Fn(&Cluster) -> bool) -> Result<(), Failure> {
        let end = self.ms + PATIENCE_MS;
        self.run(0)?;
        while !holds(self) {
            if self.ms > end {
                return Err(Failure::new("serves", format!("timed out waiting until {what}")));
            }
            self.run(STEP_MS)?;
        }
        Ok(())
    }

    /// Handles all events, and those of the next so many milliseconds.
    pub fn run(&mut self, ms: u64) -> Result<(), Failure> {
        let end = self.ms + ms;
        loop {
            for _ in 0..EVENTS_PER_STEP {
                let Some((n, event)) = self.events.pop_front() else { break };
                self.turn(n, event)?;
                while let Some(completion) = self.disks[n].step(0) {
                    self.turn(n, Event::Disk(completion))?;
                }
            }
            if self.ms == end {
                return Ok(());
            }
            self.ms = end.min(self.ms + STEP_MS);
            let now = Mono(0).after_ms(self.ms);
            for (n, shard) in self.shards.iter().enumerate() {
                if shard.as_ref().and_then(Shard::deadline).is_some_and(|at| at <= now) {
                    self.events.push_back((n, Event::Tick));
                }
            }
        }
    }

    fn open(&mut self, n: usize, listener: ListenerId) -> ConnId {
        self.serial += 1;
        let (conn, peer) = (ConnId(self.serial), SocketAddr::from((Ipv4Addr::LOCALHOST, 1)));
        self.events.push_back((n, Event::Opened { conn, listener, peer }));
        conn
    }

    fn turn(&mut self, n: usize, event: Event) -> Result<(), Failure> {
        let (mono, wall) = (Mono(0).after_ms(self.ms), Wall(self.wall_ms()));
        let Some(shard) = &mut self.shards[n] else { return Ok(()) };
        let (mut net, mut jobs) = (Collected(Vec::new()), Collected(Vec::new()));
        let adapters = Adapters { net: &mut net, disk: &mut self.disks[n], workers: &mut jobs };
        let (now, mut out) = (Now { mono, wall, disk_free: 1 << 50 }, Outbox::default());
        crate::watchdog::beat(mono.0);
        let began = (self.stopwatch)();
        seam::turn(shard, now, &mut [event].into_iter(), false, adapters, &mut out);
        self.longest_turn = self.longest_turn.max((self.stopwatch)() - began);
        self.events.extend(jobs.0.into_iter().map(|job| (n, job.run())));
        net.0.into_iter().for_each(|op| self.perform(n, op));
        for fact in out.facts {
            match fact {
                Fact::Fatal(why) => return Err(Failure::new("no_fatal", why)),
                Fact::Drained => self.kill(n),
                _ => {}
            }
        }
        Ok(())
    }

    fn perform(&mut self, n: usize, op: NetOp) {
        match op {
            NetOp::Dial { node, lane } => {
                let to = node.0 as usize;
                let listens = self.node(to).is_some_and(Node::speaks_to_peers);
                let conn = listens.then(|| self.open(to, ListenerId::PEERS));
                self.links.extend(conn.map(|conn| (conn, [n, to])));
                self.events.push_back((n, Event::Dialled { node, lane, conn }));
            }
            NetOp::Send { conn, body } => {
                self.events.push_back((n, Event::Sent { conn, bytes: body.len() }));
                match (self.read(n, body), self.links.get(&conn)) {
                    (Some(bytes), Some(&[_, to])) => {
                        self.events.push_back((to, Event::Bytes { conn, bytes }));
                    }
                    (Some(bytes), None) => {
                        let response = Received::Response(bytes.freeze().slice(4..));
                        self.received.push_back((conn, response));
                    }
                    (None, _) => self.close(conn),
                }
            }
            NetOp::Close { conn, .. } => self.close(conn),
            _ => {}
        }
    }

    /// The bytes of a frame; `None` if one of its files is gone.
    fn read(&mut self, n: usize, body: Body) -> Option<BytesMut> {
        let mut bytes = BytesMut::with_capacity(body.len() as usize);
        for part in body.parts {
            bytes.put(match part {
                Part::Memory(memory) | Part::Secret(Hidden(memory)) => memory,
                Part::File { slice, .. } => {
                    self.disks[n].read(&slice.file, slice.at, slice.len.into()).ok()?
                }
            });
        }
        Some(bytes)
    }
}
