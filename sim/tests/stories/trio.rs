//! Nodes with one cluster id, usually three, driven by hand, on disks and links without latency.

use super::broker::{PRODUCE, produce};
use bytes::{BufMut, Bytes, BytesMut};
use sordini_core::config::broker::BrokerConfig;
use sordini_core::limits::Limits;
use sordini_core::node::{Node, Stage};
use sordini_core::partition::Partition;
use sordini_core::seam::{self, Adapters, CloseReason, ConnId, Event, Fact, Job, ListenerId};
use sordini_core::seam::{Hidden, NetOp, NodeId, Outbox, Part};
use sordini_core::shard::Shard;
use sordini_log::{Mono, Now, StorageConfig, Wall};
use sordini_sim::platter::Platter;
use sordini_wire::api::{ApiKey, request_header_version, response_header_version};
use sordini_wire::message::Message;
use sordini_wire::message::create_topics::{CreatableTopic, CreateTopicsRequest};
use sordini_wire::message::header::{RequestHeader, ResponseHeader};
use sordini_wire::primitive::Reader;
use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, SocketAddr};

const RESERVE: u64 = 1 << 20;

pub type Trio = Nodes<3>;

#[derive(Clone)]
pub struct Nodes<const N: usize> {
    pub disks: [Platter; N],
    /// Why the last process of each node stopped by itself, if it did.
    pub fatal: [Option<String>; N],
    pub warnings: Vec<String>,
    /// A node whose peer traffic is held back.
    pub isolated: Option<usize>,
    /// A node that stores no records, because its disk is far below the reserve.
    pub starved: Option<usize>,
    /// The nodes whose disks complete nothing.
    pub stuck: [bool; N],
    /// A node whose process does not run.
    pub frozen: Option<usize>,
    pub racks: [Option<&'static str>; N],
    /// The size of each file system and what others use of it, if its node is to know them.
    pub volumes: [Option<(u64, u64)>; N],
    /// Broker settings beyond the usual ones.
    pub settings: Vec<(&'static str, &'static str)>,
    pub limits: Limits,
    /// Storage settings in place of the smallest ones.
    pub storage: Option<StorageConfig>,
    /// Whether all disks are just below their reserve.
    pub is_full: bool,
    /// The responses to clients, and whether the connection was closed.
    responses: BTreeMap<ConnId, (Option<Bytes>, bool)>,
    shards: [Option<Shard>; N],
    /// Sender and receiver of each peer connection.
    conns: BTreeMap<ConnId, [usize; 2]>,
    events: VecDeque<(usize, Event)>,
    held: Vec<(usize, Event)>,
    ms: u64,
    serial: u64,
}

#[derive(Default)]
struct Collected(Vec<NetOp>, Vec<Job>);

impl seam::Net for Collected {
    fn submit(&mut self, ops: &mut Vec<NetOp>) {
        self.0.append(ops);
    }
}

impl seam::Workers for Collected {
    fn submit(&mut self, jobs: &mut Vec<Job>) {
        self.1.append(jobs);
    }
}

impl<const N: usize> Default for Nodes<N> {
    fn default() -> Self {
        Nodes {
            disks: std::array::from_fn(|_| Platter::default()),
            fatal: [const { None }; N],
            warnings: Vec::new(),
            isolated: None,
            starved: None,
            stuck: [false; N],
            frozen: None,
            racks: [None; N],
            volumes: [None; N],
            settings: Vec::new(),
            limits: Limits::default(),
            storage: None,
            is_full: false,
            responses: BTreeMap::new(),
            shards: [const { None }; N],
            conns: BTreeMap::new(),
            events: VecDeque::new(),
            held: Vec::new(),
            ms: 0,
            serial: 0,
        }
    }
}

impl Trio {
    /// A running cluster with one record in topic `t`.
    pub fn founded() -> Trio {
        let mut trio = Trio::default();
        trio.start(&[0, 1, 2]);
        trio.create(0, "t", 3);
        trio.write();
        trio
    }
}

impl<const N: usize> Nodes<N> {
    /// Starts nodes together, and lets them settle.
    pub fn start(&mut self, nodes: &[usize]) {
        nodes.iter().for_each(|n| self.boot(*n, true));
        self.run(8000);
    }

    pub fn boot(&mut self, n: usize, is_clustered: bool) {
        let given = [
            ("node.id".into(), n.to_string()),
            ("cluster.id".into(), "same".into()),
            ("transaction.state.log.num.partitions".into(), "1".into()),
        ];
        let more = self.settings.iter().map(|(key, value)| (key.to_string(), value.to_string()));
        let mut config = BrokerConfig::new(given.into_iter().chain(more).collect()).expect("valid");
        config.members = (0..N as i32).filter(|_| is_clustered).map(NodeId).collect();
        config.rack = self.racks[n].map(str::to_owned);
        config.disk_bytes = self.volumes[n].map(|(size, _)| size);
        self.serial += 1;
        let seed = std::array::from_fn(|i| self.serial.to_le_bytes()[i % 8]);
        let storage = StorageConfig {
            reserve_bytes: RESERVE,
            ..self.storage.clone().unwrap_or_else(super::cold)
        };
        self.shards[n] = Some(Shard::new(config, self.limits.clone(), storage, seed));
        self.fatal[n] = None;
        self.turn(n, Event::Boot);
    }

    pub fn kill(&mut self, nodes: &[usize]) {
        for &n in nodes {
            self.shards[n] = None;
            self.disks[n].kill();
            for (conn, ends) in self.conns.clone() {
                if ends.contains(&n) {
                    self.close(conn);
                }
            }
            self.events.retain(|(to, _)| *to != n);
        }
    }

    /// A snapshot of a node's disk.
    pub fn copy(&self, n: usize) -> Platter {
        let mut copy = self.disks[n].clone();
        copy.kill();
        copy
    }

    pub fn node(&self, n: usize) -> Option<&Node> {
        self.shards[n].as_ref().map(Shard::node)
    }

    pub fn serving(&self) -> [bool; N] {
        std::array::from_fn(|n| self.node(n).is_some_and(|node| node.stage() == Stage::Serving))
    }

    /// A node's replica of `t`.
    pub fn replica(&self, n: usize) -> Option<&Partition> {
        self.node(n)?.partitions().values().find(|partition| &*partition.name == "t")
    }

    pub fn create(&mut self, n: usize, name: &'static str, replication_factor: i16) {
        self.request(n, create(name, replication_factor));
        assert!(self.node(n).expect("it runs").metadata().topic(name).is_some());
    }

    /// Commits a record to `t`, and returns the high watermark.
    pub fn write(&mut self) -> u64 {
        let n = self.leader().expect("a leader");
        let end = self.replica(n).expect("it leads").end().0 + 1;
        self.request(n, encode(&produce("t", b"value", -1, 1000), PRODUCE));
        assert_eq!(self.replica(n).expect("it runs").high_watermark().0, end);
        end
    }

    /// Delivers bytes as if node `from` had sent them.
    pub fn inject(&mut self, from: usize, to: usize, bytes: BytesMut) {
        if let Some((&conn, _)) = self.conns.iter().find(|(_, ends)| **ends == [from, to]) {
            self.turn(to, Event::Bytes { conn, bytes });
        }
    }

    /// Sends a client's request, and lets it take effect.
    pub fn request(&mut self, n: usize, request: Bytes) {
        self.send(n, request);
        self.run(1500);
    }

    /// Sends a client's request on a new connection.
    pub fn send(&mut self, n: usize, request: Bytes) -> ConnId {
        let conn = self.open(n, ListenerId(0));
        let mut bytes = BytesMut::new();
        bytes.put_u32(request.len() as u32);
        bytes.put(request);
        self.events.push_back((n, Event::Bytes { conn, bytes }));
        self.responses.insert(conn, (None, false));
        conn
    }

    /// Waits for the response on a connection.
    pub fn response<R: Message>(&mut self, conn: ConnId, version: i16) -> R {
        for _ in 0..200 {
            if let Some(frame) = self.responses[&conn].0.clone() {
                let mut body = Reader::new(frame.slice(4..));
                let head = response_header_version(ApiKey(R::API_KEY), version).expect("known");
                ResponseHeader::decode(&mut body, head).expect("a header");
                return R::decode(&mut body, version).expect("a response");
            }
            self.run(50);
        }
        panic!("no {} in 10 s; at {} ms: {:?} {:?}", R::NAME, self.ms, self.fatal, self.warnings)
    }

    pub fn ask<M: Message, R: Message>(&mut self, n: usize, request: &M, version: i16) -> R {
        let conn = self.send(n, encode(request, version));
        self.response(conn, version)
    }

    pub fn has_responded(&self, conn: ConnId) -> bool {
        self.responses[&conn].0.is_some()
    }

    pub fn is_closed(&self, conn: ConnId) -> bool {
        self.responses[&conn].1
    }

    /// Asks a node to stop, as SIGTERM does, after the requests sent so far.
    pub fn terminate(&mut self, n: usize) {
        self.events.push_back((n, Event::Shutdown));
    }

    /// The node that leads `t`.
    pub fn leader(&self) -> Option<usize> {
        self.leader_of("t")
    }

    /// The node that leads a topic with one partition.
    pub fn leader_of(&self, topic: &str) -> Option<usize> {
        let leads = |p: &Partition| &*p.name == topic && p.leads().is_some();
        (0..N).find(|n| self.node(*n).is_some_and(|node| node.partitions().values().any(leads)))
    }

    pub fn run(&mut self, ms: u64) {
        self.events.extend(self.held.drain(..));
        for _ in 0..ms / 50 {
            self.ms += 50;
            let running = (0..N).filter(|n| self.frozen != Some(*n));
            self.events.extend(running.map(|n| (n, Event::Tick)));
            // Without latency, an endless exchange would keep time from advancing.
            for _ in 0..2000 {
                let Some((n, event)) = self.events.pop_front() else { break };
                self.turn(n, event);
                while !self.stuck[n]
                    && let Some(completion) = self.disks[n].step(0)
                {
                    self.turn(n, Event::Disk(completion));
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

    fn close(&mut self, conn: ConnId) {
        let ends = self.conns.remove(&conn).into_iter().flatten();
        self.events.extend(ends.map(|n| (n, Event::Closed { conn, why: CloseReason::Peer })));
    }

    fn turn(&mut self, n: usize, event: Event) {
        let Some(shard) = &mut self.shards[n] else { return };
        if self.frozen == Some(n) {
            return self.held.push((n, event));
        }
        if let (Event::Bytes { conn, .. }, Some(isolated)) = (&event, self.isolated)
            && self.conns.get(conn).is_some_and(|ends| ends.contains(&isolated))
        {
            return self.held.push((n, event));
        }
        let wall = Wall(1_700_000_000_000 + self.ms as i64);
        let disk_free = match self.is_full {
            _ if self.starved == Some(n) => 0,
            true => RESERVE - 1,
            false => self.volumes[n].map_or(1 << 50, |(size, foreign)| {
                let storage = shard.node().storage();
                size - foreign - storage.log_ids().map(|log| storage.size(log)).sum::<u64>()
            }),
        };
        let now = Now { mono: Mono(0).after_ms(self.ms), wall, disk_free };
        let (mut net, mut out) = (Collected::default(), Outbox::default());
        let workers = &mut Collected::default();
        let adapters = Adapters { net: &mut net, disk: &mut self.disks[n], workers };
        seam::turn(shard, now, &mut [event].into_iter(), false, adapters, &mut out);
        self.events.extend(workers.1.drain(..).map(|job| (n, job.run())));
        let is_drained = out.facts.contains(&Fact::Drained);
        for fact in out.facts {
            match fact {
                Fact::Warning(what) => self.warnings.push(what),
                Fact::Fatal(why) => {
                    self.fatal[n] = Some(why);
                    return self.kill(&[n]);
                }
                _ => {}
            }
        }
        net.0.into_iter().for_each(|op| self.perform(n, op));
        if is_drained {
            self.kill(&[n]);
        }
    }

    fn perform(&mut self, n: usize, op: NetOp) {
        match op {
            NetOp::Dial { node, lane } => {
                let to = node.0 as usize;
                let listens = self.node(to).is_some_and(Node::speaks_to_peers);
                let conn = listens.then(|| self.open(to, ListenerId::PEERS));
                self.conns.extend(conn.map(|conn| (conn, [n, to])));
                self.events.push_back((n, Event::Dialled { node, lane, conn }));
            }
            NetOp::Send { conn, body } if self.responses.contains_key(&conn) => {
                self.events.push_back((n, Event::Sent { conn, bytes: body.len() }));
                self.responses.entry(conn).or_default().0 = body.joined();
            }
            NetOp::Close { conn, .. } if self.responses.contains_key(&conn) => {
                self.responses.entry(conn).or_default().1 = true;
            }
            NetOp::Send { conn, body } => {
                let Some(&[_, to]) = self.conns.get(&conn) else { return };
                let mut bytes = BytesMut::new();
                for part in body.parts {
                    let (Part::Memory(part) | Part::Secret(Hidden(part))) = part else {
                        panic!("peers send no files")
                    };
                    bytes.put(part);
                }
                self.events.push_back((n, Event::Sent { conn, bytes: bytes.len() as u64 }));
                self.events.push_back((to, Event::Bytes { conn, bytes }));
            }
            NetOp::Close { conn, .. } => self.close(conn),
            _ => {}
        }
    }
}

/// A CreateTopics request.
pub fn create(name: &'static str, replication_factor: i16) -> Bytes {
    let name = name.into();
    let topic =
        CreatableTopic { name, num_partitions: 1, replication_factor, ..Default::default() };
    encode(&CreateTopicsRequest { topics: vec![topic], ..Default::default() }, 5)
}

/// A request with its header.
pub fn encode<M: Message>(request: &M, version: i16) -> Bytes {
    let header = RequestHeader {
        request_api_key: M::API_KEY,
        request_api_version: version,
        ..RequestHeader::default()
    };
    let head = request_header_version(ApiKey(M::API_KEY), version).expect("a known API");
    [&header.to_bytes(head)[..], &request.to_bytes(version)].concat().into()
}
