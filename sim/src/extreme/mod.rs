//! Valid but extreme requests: every API, with boundary values, against live groups and
//! transactions.
//!
//! Clients learn member ids, generations and producer epochs from responses, so most requests pass
//! validation and change state. Between rounds, nodes restart and coordinators move. Nothing may
//! panic, accepted state must load again, and a bystander must still be served.
//!
//! This is no load of the swarm: its requests delete topics and change settings at will, so the
//! ledger could predict nothing.

mod actor;
mod audit;
mod cluster;
mod generate;
mod ordinary;
pub mod timing;

use crate::chance::Chance;
use crate::failure::Failure;
use crate::load::wire;
use actor::{Actor, Response};
use cluster::{Cluster, Received, Setup};
use generate::{Generator, LONGEST_STRING};
use ordinary::Ordinary;
use sordini_btree::BTreeMap;
use sordini_core::acl::{Kind, authorizer};
use sordini_core::api::{Row, TABLE};
use sordini_core::limits::Limits;
use sordini_core::node::groups::OFFSETS_TOPIC;
use sordini_core::node::transactions::TRANSACTION_TOPIC;
use sordini_core::seam::{ConnId, ListenerId};
use sordini_log::StorageConfig;
use sordini_wire::api::{ApiKey, COMMANDS};
use sordini_wire::message::incremental_alter_configs::IncrementalAlterConfigsResponse;
use sordini_wire::message::sasl_authenticate::SaslAuthenticateRequest;
use sordini_wire::message::sasl_handshake::SaslHandshakeRequest;
use sordini_wire::primitive::Uuid;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Requests between two restarts.
const ROUND: u64 = 500;
const ROUNDS: u64 = 2;
/// Requests of Sordini's own APIs. They come last, since a fence would end the others' writes.
const COMMANDS_PER_RUN: u64 = 120;
/// Requests of one run.
pub const REQUESTS: u64 = ROUND * ROUNDS + COMMANDS_PER_RUN;

const ACTORS: usize = 6;
const TOPICS: [(&str, i32); 2] = [("t0", 2), ("t1", 3)];
/// Connections that wait for a response; the oldest is closed beyond that.
const WAITING_MAX: usize = 12;
const SASL_HANDSHAKE: i16 = 17;
const SASL_AUTHENTICATE: i16 = 36;

/// What runs did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Requests sent.
    pub requests: u64,
    /// Their bytes.
    pub bytes: u64,
    /// Responses without any error, by API.
    pub accepted: BTreeMap<&'static str, u64>,
    /// Nodes killed or stopped.
    pub restarts: u64,
}

impl Tally {
    /// Adds another run.
    pub fn add(&mut self, other: &Tally) {
        self.requests += other.requests;
        self.bytes += other.bytes;
        self.restarts += other.restarts;
        other.accepted.iter().for_each(|(api, n)| *self.accepted.entry(api).or_default() += n);
    }
}

/// Runs one seed.
///
/// # Errors
/// The first check that fails, with the last request.
pub fn run(seed: u64) -> Result<Tally, Failure> {
    let _watched = crate::watchdog::watch("requests", Some(seed));
    let mut chance = Chance::new(seed, 0);
    let mut clients = Clients::new(Cluster::start(draw_setup(&mut chance), seed)?, chance);
    let outcome = catch_unwind(AssertUnwindSafe(|| clients.live()));
    let panicked = |panic: Box<_>| Err(Failure::new("no_panic", crate::run::words(&*panic)));
    match outcome.unwrap_or_else(panicked) {
        Ok(()) => Ok(clients.tally),
        Err(failure) => {
            let (number, (api, version)) = (clients.tally.requests, clients.last);
            let story = vec![format!("after request {number}: {api} v{version}")];
            Err(Failure { story, ..failure })
        }
    }
}

fn setup(nodes: usize) -> Setup {
    let coordinators = audit::COORDINATORS.to_string();
    let settings = [
        ("cluster.id", "extreme"),
        ("listeners", "PLAINTEXT://localhost:1,SASL_PLAINTEXT://localhost:2"),
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
        (
            "listener.name.sasl_plaintext.plain.sasl.jaas.config",
            "PlainLoginModule required user_alice=\"secret\";",
        ),
        ("delegation.token.secret.key", "secret"),
        ("errors.deadletterqueue.auto.create.topics.enable", "true"),
        ("group.initial.rebalance.delay.ms", "0"),
        ("group.streams.initial.rebalance.delay.ms", "0"),
        ("offsets.topic.num.partitions", &coordinators),
        ("transaction.state.log.num.partitions", &coordinators),
    ];
    let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    Setup { nodes, settings, limits: Limits::default(), storage: StorageConfig::default() }
}

fn draw_setup(chance: &mut Chance) -> Setup {
    let mut setup = setup(*chance.pick(&[1, 1, 3]));
    let mut set = |key: &str, value: &str| setup.settings.insert(key.into(), value.into());
    if chance.odds(1, 3) {
        set("authorizer.class.name", authorizer::CLASS);
        set("allow.everyone.if.no.acl.found", "true");
    }
    // The defaults are for larger machines than a run may assume.
    let cap = *chance.pick(&["30000", "1000000", "30000000"]);
    set("max.group.state.bytes", cap);
    set("max.transaction.state.bytes", cap);
    set("max.share.state.bytes", cap);
    set("max.producer.states", chance.pick::<&str>(&["10", "10000"]));
    set("max.incremental.fetch.session.cache.partitions", chance.pick::<&str>(&["5", "10000"]));
    let journal = &mut setup.storage.journal;
    (journal.first_file_bytes, journal.file_bytes, journal.bytes) = (1 << 20, 1 << 20, 8 << 20);
    journal.group_bytes_max = journal.file_bytes / 2;
    setup.storage.backlog_bytes_max = journal.bytes / 2;
    setup.storage.cache_bytes_max = *chance.pick(&[0, 8 << 20]);
    setup.limits.partitions_max = 100;
    setup.limits.group_log_bytes_min = *chance.pick(&[20_000, 4 << 20]);
    setup
}

/// The clients of a run.
struct Clients {
    cluster: Cluster,
    chance: Chance,
    actors: Vec<Actor>,
    names: Vec<String>,
    /// The one request on each connection: its actor, API and version.
    waiting: BTreeMap<ConnId, (usize, &'static Row, i16)>,
    /// The SASL connection that has made its handshake.
    greeted: Option<ConnId>,
    /// By actor: the connection that keeps its share session alive.
    share_conns: BTreeMap<usize, ConnId>,
    tally: Tally,
    last: (&'static str, i16),
}

impl Clients {
    fn new(cluster: Cluster, mut chance: Chance) -> Clients {
        // An id must stay extreme from request to request to get into the coordinators' logs.
        let long = chance.below(16);
        let id = |kind: u64, name: String| match kind == long {
            true => "x".repeat(LONGEST_STRING - name.len()) + &name,
            false => name,
        };
        let actor = |n: usize| Actor {
            client_id: id(0, "client".into()),
            group: id(1, format!("g{}", n % 2)),
            instance: chance.odds(1, 3).then(|| id(2, format!("i{n}"))),
            transactional_id: id(3, format!("x{n}")),
            topic: chance.pick(&TOPICS).0.into(),
            partition: chance.below(2) as i32,
            ..Actor::default()
        };
        let actors = (0..ACTORS).map(actor).collect();
        let names = ["t0", "t1", "g0", "g1", "x0", "i0", "range", "connect", "__cluster_metadata"];
        Clients {
            cluster,
            chance,
            actors,
            names: names.map(String::from).into(),
            waiting: BTreeMap::new(),
            greeted: None,
            share_conns: BTreeMap::new(),
            tally: Tally::default(),
            last: ("", 0),
        }
    }

    fn live(&mut self) -> Result<(), Failure> {
        self.cluster.prepare(&TOPICS)?;
        self.cluster.serve_bystander(0)?;
        self.configure()?;
        // Requests about the coordinators' topics may rightly destroy their state.
        let is_audited = self.chance.odds(7, 8);
        if !is_audited {
            self.names.extend([OFFSETS_TOPIC, TRANSACTION_TOPIC].map(String::from));
        }
        for round in 0..ROUNDS {
            for _ in 0..ROUND {
                self.request(None)?;
            }
            if round + 1 == ROUNDS {
                self.greeted = None;
                for _ in 0..COMMANDS_PER_RUN {
                    let is_creation = self.chance.odds(1, 8);
                    let any = self.chance.pick(COMMANDS).key;
                    self.request(Some(if is_creation { ApiKey::CREATE_MIRROR } else { any }))?;
                }
            }
            if is_audited {
                self.cluster.await_coordinators()?;
                self.cluster.check_reload()?;
            }
            self.restart()?;
            if is_audited {
                self.cluster.serve_bystander(1 + round as i64)?;
            }
        }
        self.cluster.run(2000)
    }

    /// Subscribes to client metrics, and has share groups read everything and keep dead letters.
    fn configure(&mut self) -> Result<(), Failure> {
        let metrics = [("metrics", "*".into()), ("interval.ms", "100".into())];
        let mut requests =
            vec![wire::set_configs((wire::CLIENT_METRICS_RESOURCE, "all"), &metrics)];
        let mut configs = vec![("share.auto.offset.reset", "earliest".to_owned())];
        for actor in &self.actors[..2] {
            let group = actor.group_for("Share");
            requests.push(wire::set_configs((wire::GROUP_RESOURCE, &group), &configs));
            configs.push(("errors.deadletterqueue.topic.name", "dlq.all".into()));
        }
        for request in &requests {
            let _: IncrementalAlterConfigsResponse = self.cluster.ask(0, request, 1)?;
        }
        Ok(())
    }

    /// A connection on which alice has logged in, as the token APIs require.
    fn log_in(&mut self, node: usize) -> Result<ConnId, Failure> {
        let conn = self.cluster.connect(node, ListenerId(1));
        let handshake = SaslHandshakeRequest { mechanism: "PLAIN".into(), ..Default::default() };
        let auth_bytes = b"\0alice\0secret"[..].into();
        let proof = SaslAuthenticateRequest { auth_bytes, ..Default::default() };
        for frame in [wire::framed(&handshake, 1, 0), wire::framed(&proof, 2, 0)] {
            self.cluster.send(conn, &frame[4..]);
            self.cluster.run(2)?;
        }
        self.cluster.received.retain(|(at, _)| *at != conn);
        Ok(conn)
    }

    /// Takes down a coordinator until another has loaded its state, or all nodes.
    fn restart(&mut self) -> Result<(), Failure> {
        let actor = self.chance.pick(&self.actors);
        let coordinator = match self.chance.odds(1, 2) {
            true => self.cluster.coordinator(OFFSETS_TOPIC, &actor.group),
            false => self.cluster.coordinator(TRANSACTION_TOPIC, &actor.transactional_id),
        };
        let one = coordinator.filter(|_| self.chance.odds(3, 4));
        for n in one.map_or(0..self.cluster.len(), |n| n..n + 1) {
            self.tally.restarts += 1;
            match one.is_some() && self.chance.odds(1, 2) {
                true => self.cluster.stop(n)?,
                false => self.cluster.kill(n),
            }
        }
        self.cluster.run(3000)?;
        self.cluster.boot_all()?;
        self.cluster.run(1000)?;
        self.receive()
    }

    fn request(&mut self, command: Option<ApiKey>) -> Result<(), Failure> {
        let n = self.chance.index(ACTORS);
        let next = self.actors[n].next.filter(|_| self.chance.odds(2, 3));
        let key = match self.chance.below(12) {
            0 => actor::JOIN_GROUP,
            1 => *self.chance.pick(&[actor::CONSUMER_GROUP_HEARTBEAT, actor::INIT_PRODUCER_ID]),
            2 => *self.chance.pick(&[actor::SHARE_GROUP_HEARTBEAT, actor::STREAMS_GROUP_HEARTBEAT]),
            _ => self.chance.pick(&TABLE[..TABLE.len() - COMMANDS.len()]).key,
        };
        let next = command.map(|command| command.0).or(next);
        let key = self.greeted.map(|_| SASL_AUTHENTICATE).or(next).unwrap_or(key);
        let api = sordini_core::api::row(key).expect("a served API");
        let (first, last) = (*api.versions.start(), *api.versions.end());
        let version = last - self.chance.below((last - first + 1) as u64) as i16;
        let extremes = *self.chance.pick(&[0, 0, 30, 100, 300]);
        let mut generator = self.generator(n, extremes);
        generator.ordinary.mixes = true;
        let request = generator.request(api, version);
        self.send(n, api, version, &request)?;
        let pause_ms = if self.chance.odds(1, 50) { 700 } else { self.chance.below(10) };
        self.cluster.run(pause_ms)?;
        self.receive()
    }

    fn generator(&mut self, n: usize, extremes: u64) -> Generator<'_> {
        let (actor, cluster) = (&self.actors[n], &self.cluster);
        let topic = cluster.nodes().find_map(|node| node.metadata().topic(&actor.topic));
        Generator {
            ordinary: Ordinary::new(actor, cluster.len(), cluster.wall_ms()),
            chance: &mut self.chance,
            extremes,
            topic_id: topic.map_or(Uuid::ZERO, |topic| topic.id.into()),
            names: &self.names,
            huge: None,
            arrays: Vec::new(),
            item: None,
        }
    }

    /// Sends a request to the node that serves it, most of the time.
    fn send(
        &mut self,
        n: usize,
        api: &'static Row,
        version: i16,
        request: &[u8],
    ) -> Result<ConnId, Failure> {
        let (actor, cluster) = (&self.actors[n], &mut self.cluster);
        let asks = |kind| api.asks.iter().any(|any| any.iter().any(|(_, of)| *of == kind));
        let elsewhere = [actor::ADD_OFFSETS_TO_TXN, actor::SHARE_FETCH, actor::SHARE_ACKNOWLEDGE];
        let is_for_group = asks(Kind::Group) && !elsewhere.contains(&api.key);
        let node = match () {
            () if is_for_group => cluster.coordinator(OFFSETS_TOPIC, &actor.group_for(api.name)),
            () if asks(Kind::TransactionalId) && api.key != actor::PRODUCE => {
                cluster.coordinator(TRANSACTION_TOPIC, &actor.transactional_id)
            }
            () => cluster.leader(&actor.topic, actor.partition),
        };
        let any = self.chance.index(cluster.len());
        let node = node.filter(|_| self.chance.odds(9, 10)).unwrap_or(any);
        let listener = ListenerId(u16::from(api.key == SASL_HANDSHAKE));
        let conn = match self.greeted.take() {
            Some(conn) => conn,
            None if api.name.ends_with("DelegationToken") => self.log_in(node)?,
            None => cluster.connect(node, listener),
        };
        let cluster = &mut self.cluster;
        cluster.send(conn, request);
        self.waiting.insert(conn, (n, api, version));
        if self.waiting.len() > WAITING_MAX {
            let (oldest, _) = self.waiting.pop_first().expect("there are many");
            cluster.close(oldest);
        }
        self.last = (api.name, version);
        self.tally.requests += 1;
        self.tally.bytes += request.len() as u64;
        Ok(conn)
    }

    fn receive(&mut self) -> Result<(), Failure> {
        while let Some((conn, received)) = self.cluster.received.pop_front() {
            let (Some((n, api, version)), Received::Response(frame)) =
                (self.waiting.remove(&conn), received)
            else {
                continue;
            };
            let response = Response::read(api.key, version, frame)?;
            self.actors[n].learn(api.key, &response);
            if response.error == 0 {
                *self.tally.accepted.entry(api.name).or_default() += 1;
            }
            match (api.key, version, response.error) {
                (SASL_HANDSHAKE, 1.., 0) => self.greeted = Some(conn),
                (actor::SHARE_FETCH | actor::SHARE_ACKNOWLEDGE, ..) => {
                    if let Some(previous) = self.share_conns.insert(n, conn) {
                        self.cluster.close(previous);
                    }
                }
                _ => self.cluster.close(conn),
            }
        }
        Ok(())
    }
}
