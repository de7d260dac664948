//! The world: nodes, clients, links and what will happen to them, as one value.
//!
//! One pop of the heap is one event. The world composes values that know nothing of each other: a
//! [`Node`] is a real [`Shard`](sordini_core::Shard) with a platter and a clock, a [`Client`] is a load with a connection, a
//! `Link` carries bytes between them. Whatever production's adapters may do in any order is drawn here: when bytes arrive
//! and in how many pieces, when a disk operation is done, which turn takes what. A turn of a node is
//! `seam::turn`, production's own loop body.
//!
//! | file | what |
//! |---|---|
//! | `mod` | the state, and what each event does |
//! | `node` | a node's turn, its deaths and births |
//! | `disk` | its disk operations |
//! | `store`, `store_audit`, `cut_audit` | the object store, and manifests and cuts against it |
//! | `net` | links: pieces on their way, resets, the kernel's windows |
//! | `scheduled_crashes` | ends that wait for a process: storms of crashes, crashes at an operation |
//! | `client` | the body of a client: connecting, timeouts, frames |
//! | `old_disks` | nodes that start on an old copy of their disk, or on another node's |
//! | `owed` | answers that come too late |
//! | `advances` | in a calm world, whoever waits must advance within a bound |
//! | `fork` | checks that change the world run on a copy |
//! | `command` | the program's real commands, on the world's clock and network |
//! | `statements` | what those commands say must be true, and their remedies work |
//! | `inquiry` | mistakes, filters and old versions, on a copy in which time stands still |
//! | `recording_audit`, `dump_audit` | a process is recorded and replayed; files are dumped |
//! | `starts` | how far a log's start may move |
//! | `incident` | faults that stay, and the operator's remedies |
//! | `availability` | a healed majority must serve while all other faults stay |
//! | `backup` | backup, restore and import on a fork, and a broker on their result |
//! | `held` | what the data directory holds that a run began on |
//! | `audit` | an auditor who reads everything through the wire |
//! | `census`, `auditor` | the same for transactions, tables, offsets and settings |
//! | `share_audit`, `streams_audit` | last members, who must get every record and every task |
//! | `kafka_audit` | the records of groups against Kafka's rules for loading them |
//! | `share_costs` | a share group that polls a backlog, and what its members keep |
//! | `costs` | what nodes read, write, send and hold, against its bounds |
//! | `replay_audit` | the progress of slow consumers of offloaded records, and their downloads |
//! | `pressure_audit` | tiered records on a full disk |
//! | `index_audit` | index files against their segments |
//! | `idle_audit` | what an idle node must have let go |
//! | `journal_audit` | seals, and the report of a corrupt commit batch |
//! | `deposed` | reads from a coordinator that was replaced |
//! | `causes` | what explains an error |
//! | `rest` | everybody leaves, and what is left is written down |
//! | `restart_audit` | processes die and others begin, and what each knows is written down |
//! | `strikes` | faults begin and end, aimed at roles and moments |
//! | `health` | who leads, and whether a cluster has converged |
//! | `balancing` | automatic repair and balancing, against true sizes and rates |
//! | `fleet` | the operator's commands on machines |
//! | `stops` | who gets the stop lease |
//! | `guests` | connections and requests of another cluster's mirrors |
//! | `moving` | clients and their ledger move to a mirror's copy |
//! | `levels` | what a node of an earlier release is sent and stores |
//! | `replica_audit` | what each replica holds at rest |
//! | `wires` | connections between nodes |
//! | `work` | what workers do for a node |
//! | `replicas` | what replicas of a cluster promise each other |
//! | `stands` | who leads which log, and how far each replica has come, for people |
//! | `trace` | the hash of everything that happens, and the story for people |
//!
//! A world is `Clone`: it can be forked at any event. With a mirror, it also holds a second
//! cluster (`crate::mirroring`).

mod advances;
pub mod aims;
mod audit;
mod auditor;
mod availability;
mod backup;
mod balancing;
mod causes;
mod census;
mod change_audit;
pub mod client;
pub(crate) mod command;
mod costs;
mod cut_audit;
mod death;
mod deposed;
mod disk;
mod dump_audit;
mod fencing_audit;
mod fleet;
mod fork;
pub(crate) mod guests;
mod health;
mod held;
mod idle_audit;
mod incident;
mod index_audit;
mod inquiry;
mod inspection_audit;
mod journal_audit;
mod kafka_audit;
mod levels;
mod moving;
mod net;
mod node;
mod old_disks;
mod owed;
mod pressure_audit;
mod quiesce;
mod recorded;
mod recording_audit;
mod replay_audit;
mod replica_audit;
mod replicas;
mod resizing;
mod restart_audit;
pub mod scheduled_crashes;
mod share_audit;
mod share_costs;
pub mod stands;
mod starts;
mod statements;
mod stops;
pub mod store;
mod store_audit;
mod streams_audit;
mod strikes;
pub mod trace;
mod upload_audit;
pub mod wires;
mod work;

pub use client::Client;
pub use death::Death;
pub use net::Links;
pub use node::Node;
pub use trace::{Actor, Kind, Line};

use crate::chance::{Chance, Entity, Purpose};
use crate::check::AllLooks;
use crate::clock::EPOCH_MS;
use crate::digest::Digest;
use crate::failure::Failure;
use crate::fault::{FAULTS, Strike};
use crate::heap::{Heap, MS, Nanos};
use crate::ledger::causes::Expiry;
use crate::ledger::census::Intervals;
use crate::ledger::fleet::Fleet;
use crate::ledger::{Ledger, Retention, TopicNo};
use crate::marks::Marks;
use crate::mirroring::Pair;
use crate::progress::Progress;
use crate::requests::Said;
use crate::scenario::Scenario;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::config::broker::BrokerConfig;
use sordini_core::seam::{ConnId, Fact, NetOp};
use sordini_log::LogId;
use sordini_log::disk::Lane;
use sordini_log::journal::JournalConfig;
use sordini_marks::MarkCounts;
use std::sync::Arc;

/// Something to come. Small and without data: what it needs waits where it belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum WorldEvent {
    /// A node takes its turn on what has come.
    Turn { node: u32, life: u32 },
    /// A node's deadline.
    Timer { node: u32, life: u32 },
    /// A disk operation is done.
    Disk { node: u32, life: u32, lane: Lane },
    /// A worker is done with one of its jobs.
    Work { node: u32, life: u32 },
    /// A piece arrives at the node.
    Inward { conn: ConnId },
    /// A piece arrives at another node.
    Wire { conn: ConnId },
    /// The kernel takes what the node wants to send.
    Take { conn: ConnId },
    /// A piece arrives at the client.
    Outward { conn: ConnId },
    /// A client looks what there is to do.
    Client { client: u32 },
    /// A process that ended is started again.
    Restart { node: u32, life: u32 },
    /// The end that a storm of crashes holds for this life.
    Doom { node: u32, life: u32 },
    /// A fault strikes.
    Strike { n: u32 },
    /// A fault is over.
    Mend { n: u32 },
    /// A request reaches the object store, or a response its node.
    Store { number: u64 },
    /// An event of the other cluster of a mirror, or of the link to it.
    Mirror,
}

/// Nodes, clients, links, and what will happen.
#[derive(Clone, Debug)]
pub struct World {
    /// What it was made of.
    pub scenario: Arc<Scenario>,
    /// And from which seed.
    pub seed: u64,
    /// Virtual time.
    pub now: Nanos,
    /// What a clock that is right shows at its beginning, ms since 1970.
    pub begins_ms: i64,
    /// Events so far.
    pub events: u64,
    /// The brokers.
    pub nodes: Vec<Node>,
    /// The clients.
    pub clients: Vec<Client>,
    /// Connections.
    pub links: Links,
    wires: wires::Wires,
    /// The object store.
    pub store: store::Store,
    /// What clients were promised.
    pub ledger: Ledger,
    /// What brokers reported, without the moves of high watermarks, which are too many.
    pub facts: Vec<(Nanos, u32, Fact)>,
    /// By node and log: the partition that it was made for.
    pub(super) logs: BTreeMap<(u32, LogId), (String, i32)>,
    /// By node and log: how much of it is durable, by what the broker reported.
    pub(super) watermarks: BTreeMap<(u32, LogId), u64>,
    /// Copies of disks that may come back.
    old_disks: old_disks::OldDisks,
    levels: levels::Levels,
    stops: stops::Stops,
    meter: costs::Meter,
    audited: change_audit::Audited,
    advances: advances::Advances,
    /// The schedule of faults.
    pub strikes: Vec<Strike>,
    /// Aimed strikes that are due and wait for their target.
    aimed: Vec<u32>,
    /// How many did harm, by row of [`FAULTS`].
    pub struck: Vec<u64>,
    /// Strikes that did harm or lay in wait for something to harm.
    pub armed: u64,
    /// Faults that began or ended, and processes that did.
    pub(super) upsets: u64,
    /// Rare states that were reached.
    pub marks: Marks,
    /// How often each check judged, and looked away.
    pub looks: AllLooks,
    /// Places in the core that processes came to which are gone.
    pub reached: MarkCounts,
    /// The longest time that an operation of the availability check took, if there was one.
    pub longest_outage: Option<Nanos>,
    /// Hash of everything that happened.
    pub hash: Digest,
    /// With `Some`, the hash after each event, and how long the story was then.
    pub hashes: Option<Vec<(u64, usize)>>,
    /// With `Some`, a line for everything that happens.
    pub story: Option<Vec<Line>>,
    replicas: replicas::Replicas,
    resizing: resizing::Resizing,
    balancing: balancing::Balancing,
    /// What it says of replicas so far.
    stands: stands::Stands,
    /// What the story calls the logs of each node.
    log_names: BTreeMap<u32, trace::LogNames>,
    /// With `Some`, what the requests of loads say.
    pub said: Option<Said>,
    /// Whether faults may still begin.
    pub stormy: bool,
    /// Whether clients act.
    pub lively: bool,
    progress: Progress,
    heap: Heap<WorldEvent>,
    net: Chance,
    audit: audit::Inbox,
    guests: guests::Guests,
    guest_conns: BTreeSet<ConnId>,
    /// The other cluster of a mirror, and the link to it.
    pub(crate) pair: Option<Box<Pair>>,
    sockets: command::Sockets,
    /// Network operations of a turn; kept for its memory.
    net_ops: Vec<NetOp>,
}

impl World {
    /// Empty disks, processes about to boot, and clients about to connect.
    pub fn new(seed: u64, scenario: Arc<Scenario>) -> World {
        if let Some(story) = &scenario.mirror {
            return World::with_mirror(seed, &scenario, story);
        }
        World::of_one_cluster(seed, scenario)
    }

    pub(crate) fn of_one_cluster(seed: u64, scenario: Arc<Scenario>) -> World {
        let mut ledger = Ledger::default();
        ledger.is_cluster = scenario.cluster;
        ledger.is_tiered = scenario.broker.remote.is_enabled;
        ledger.first_offset = scenario.limits.first_offset as i64;
        ledger.first_producer_epoch = scenario.limits.first_producer_epoch as i16;
        ledger.reads_nearby = scenario.broker.reads_nearby;
        ledger.retention = retention(&scenario.broker);
        ledger.message_bytes_max = message_bytes_max(&scenario.broker);
        ledger.checks_rights = scenario.broker.authorizer.is_some();
        ledger.fleet = Fleet {
            machines: scenario.nodes,
            replicas: scenario.replicas,
            members: (0..scenario.founders).collect(),
            listed: (0..scenario.founders).collect(),
            may_configure_topics: scenario.loads.iter().all(|spec| !spec.load.owns_configs()),
            parked: (scenario.founders..scenario.nodes).collect(),
            ..Fleet::default()
        };
        ledger.batch_bytes_max = scenario.storage.journal.batch_bytes_max() as i64;
        ledger.relaxed = is_relaxed(&scenario.broker);
        ledger.syncs_max = syncs_max(&scenario.storage.journal);
        note_settings(&scenario, &mut ledger);
        let clients = clients(seed, &scenario, &mut ledger);
        let faults = scenario.faults.iter().enumerate();
        let strikes = faults.flat_map(|(n, f)| f.strikes(seed, n, scenario.nodes)).collect();
        let mut world = World {
            seed,
            now: 0,
            begins_ms: scenario.image.as_ref().map_or(EPOCH_MS, |image| image.wall_ms),
            events: 0,
            nodes: (0..scenario.nodes).map(|n| Node::new(seed, n, &scenario)).collect(),
            clients,
            links: Links::default(),
            wires: wires::Wires::default(),
            store: store::Store::new(seed),
            ledger,
            facts: Vec::new(),
            logs: BTreeMap::new(),
            watermarks: BTreeMap::new(),
            old_disks: old_disks::OldDisks::default(),
            levels: levels::Levels::default(),
            stops: stops::Stops::default(),
            meter: costs::Meter::default(),
            audited: change_audit::Audited::default(),
            advances: advances::Advances::default(),
            strikes,
            aimed: Vec::new(),
            struck: vec![0; FAULTS.len()],
            armed: 0,
            upsets: 0,
            marks: Marks::default(),
            looks: AllLooks::new(),
            reached: MarkCounts::default(),
            longest_outage: None,
            hash: Digest::default(),
            hashes: None,
            story: None,
            replicas: replicas::Replicas::default(),
            resizing: resizing::Resizing::default(),
            balancing: balancing::Balancing::default(),
            stands: stands::Stands::new(),
            log_names: BTreeMap::new(),
            said: None,
            stormy: true,
            lively: true,
            progress: Progress::default(),
            heap: Heap::new(Chance::of(seed, Entity::World, Purpose::Ties)),
            net: Chance::of(seed, Entity::World, Purpose::Net),
            audit: audit::Inbox::default(),
            guests: guests::Guests::default(),
            guest_conns: BTreeSet::new(),
            pair: None,
            sockets: command::Sockets::new(),
            net_ops: Vec::new(),
            scenario,
        };
        world.stand_on_image();
        for n in 0..world.strikes.len() {
            let strike = &world.strikes[n];
            let mut ties = Chance::of(seed, Entity::Fault(strike.stream), Purpose::Ties);
            let what = WorldEvent::Strike { n: n as u32 };
            world.heap.push_with(strike.at, ties.bits(), what);
        }
        (0..world.nodes.len() as u32).for_each(|n| world.boot(n));
        (0..world.clients.len()).for_each(|n| world.wake_client(n as u32, 0));
        world
    }

    /// What a clock that is right shows, ms.
    pub fn wall_ms(&self) -> i64 {
        self.begins_ms + (self.now / MS) as i64
    }

    /// Places in the core that any process came to.
    pub fn all_marks(&self) -> MarkCounts {
        let mut all = self.reached.clone();
        self.nodes.iter().filter(|n| n.up).for_each(|node| all.add(&node.shard.marks()));
        all
    }

    /// The next event happens. False if nothing is to come.
    pub fn step(&mut self) -> Result<bool, Failure> {
        let lived = if self.pair.is_some() { self.with_pair(Pair::step) } else { self.happen() };
        if let Some(hashes) = &mut self.hashes {
            hashes.push((self.hash.finish(), self.story.as_ref().map_or(0, Vec::len)));
        }
        lived
    }

    /// The next event of this cluster.
    pub(crate) fn happen(&mut self) -> Result<bool, Failure> {
        let Some((at, what)) = self.heap.pop() else { return Ok(false) };
        assert!(at >= self.now, "time goes on");
        self.now = at;
        self.events += 1;
        self.progress.count(at, self.scenario.span)?;
        self.check_advances()?;
        self.trace(what);
        match what {
            WorldEvent::Turn { node, life } => {
                let before = self.marks;
                self.note_space(node);
                self.turn(node, life)?;
                self.track_metadata();
                self.follow_starts(node);
                self.follow_resizing(node)?;
                self.follow_balancing(node)?;
                let reached = self.new_marks(node, &before);
                self.strike_aimed(node, reached);
            }
            WorldEvent::Timer { node, life } => self.timer(node, life),
            WorldEvent::Disk { node, life, lane } => self.disk_done(node, life, lane),
            WorldEvent::Work { node, life } => self.work_done(node, life),
            WorldEvent::Inward { conn } => self.inward(conn),
            WorldEvent::Wire { conn } => self.wire(conn),
            WorldEvent::Take { conn } => self.take(conn)?,
            WorldEvent::Outward { conn } => self.outward(conn)?,
            WorldEvent::Client { client } => {
                self.client_wakes(client);
                self.run_commands();
                self.look_at_owed(client)?;
            }
            WorldEvent::Restart { node, life } => {
                if self.nodes[node as usize].life == life {
                    self.boot(node);
                }
            }
            WorldEvent::Doom { node, life } => self.scheduled_crashes(node, life),
            WorldEvent::Strike { n } => self.strike_due(n),
            WorldEvent::Mend { n } => self.mend(n),
            WorldEvent::Store { number } => self.store_arrival(number)?,
            WorldEvent::Mirror => unreachable!("the pair has these events"),
        }
        Ok(true)
    }

    /// What [`World::step`] would do, and when.
    pub fn next(&self) -> Option<(Nanos, WorldEvent)> {
        let own = self.heap.peek();
        match self.pair.as_ref().and_then(|pair| pair.next_at()) {
            Some(at) if own.is_none_or(|(first, _)| at < first) => Some((at, WorldEvent::Mirror)),
            _ => own,
        }
    }

    /// Steps until `done` says so; an error of `check` if that takes longer than `limit`.
    /// A wait for `liveness` starts over if the operator is asked to enlarge a full disk. That
    /// and a wait for convergence or a remedy also do if a lost chunk is asked for and put back.
    pub fn run_until(
        &mut self,
        limit: Nanos,
        check: &'static str,
        what: &str,
        mut done: impl FnMut(&World) -> bool,
    ) -> Result<(), Failure> {
        let mut end = self.now.saturating_add(limit);
        while !done(self) {
            let next = self.next().map(|(at, _)| at);
            if next.is_none_or(|at| at > end) {
                let (from, to) = ((end - limit) / 1_000_000, end / 1_000_000);
                let stuck = self.stuck();
                let what = format!("{what} did not happen between {from} ms and {to} ms: {stuck}");
                if check == "liveness" && self.add_requested_space()? {
                    self.ledger.tolerates("a wait until a full disk is enlarged", true);
                    end = self.now.saturating_add(limit);
                    continue;
                }
                if matches!(check, "liveness" | "converged" | crate::check::REMEDIED)
                    && !self.stormy
                    && self.put_back_kept_chunks()
                {
                    self.ledger.tolerates("a wait until a lost chunk is put back", true);
                    end = self.now.saturating_add(limit);
                    continue;
                }
                return Err(Failure::new(check, what));
            }
            self.step()?;
        }
        Ok(())
    }

    /// All faults end and none begins any more; clients finish what they began and begin nothing new.
    pub fn heal(&mut self) {
        if self.pair.is_some() {
            return self.with_pair(Pair::heal);
        }
        self.stormy = false;
        (0..self.strikes.len()).for_each(|n| self.mend(n as u32));
        for _ in std::mem::take(&mut self.aimed) {
            self.ledger.tolerates("an aimed fault that never found its moment", true);
        }
        self.give_up_lost_chunks();
        self.finish_commands();
        for node in 0..self.nodes.len() as u32 {
            self.nodes[node as usize].refusals = 0;
            if !self.nodes[node as usize].up {
                self.boot(node);
            }
        }
        self.clients.iter_mut().for_each(|client| client.making = false);
        self.links.iter_mut().for_each(|link| link.byte_ns = 0);
    }

    /// Drawn faults may defeat every operation of a short run. The workloads then go on after
    /// [`World::heal`] until one succeeds, except for the operator, whose restarts are faults too.
    pub fn await_first_acknowledgement(&mut self, limit: Nanos) -> Result<(), Failure> {
        self.ledger.fleet.operator = Some(u32::MAX); // no client holds that role
        self.clients.iter_mut().for_each(|client| client.making = true);
        let is_acked = |world: &World| world.ledger.tally.acked > 0;
        self.run_until(limit, "converged", "an acknowledgement", is_acked)?;
        self.clients.iter_mut().for_each(|client| client.making = false);
        Ok(())
    }
}

/// When records go by themselves. Limits that no run is long or large enough for are none.
fn retention(config: &BrokerConfig) -> Retention {
    const LONG_MS: i64 = 24 * 3_600_000;
    let limit = |key: &str| config.given.get(key).and_then(|value| value.parse::<i64>().ok());
    Retention {
        ms: limit("log.retention.ms").filter(|ms| (0..LONG_MS).contains(ms)),
        bytes: limit("log.retention.bytes").filter(|bytes| *bytes >= 0),
    }
}

/// Tells the ledger when state expires, and how coordinators are laid out.
fn note_settings(scenario: &Scenario, ledger: &mut Ledger) {
    /// A pass with a longer interval, or a longer limit, has no effect within a run.
    const LONG_MS: i64 = 60_000;
    let config = &scenario.broker;
    let given = |key: &str| config.given.get(key).and_then(|value| value.parse::<i64>().ok());
    let short = |ms: Option<i64>| ms.filter(|ms| *ms < LONG_MS);
    ledger.expiry = Expiry {
        offsets_ms: Some(config.groups.retention_ms),
        producers_ms: short(given("producer.id.expiration.ms")),
        ids_ms: short(Some(config.transactions.id_ms)),
        has_hit_producers: false,
    };
    // With too small a key map, a cleaning takes many passes, and each awaits a checkpoint.
    // Small pieces on a slow disk or slow workers throttle it too. Such a cleaner must advance
    // like any other, but no run is long enough to see it finish.
    let piece_ms = (scenario.pace.disk + scenario.pace.work) / MS;
    let is_throttled = given("log.cleaner.io.max.bytes.per.second").is_some()
        || scenario.limits.compaction_keys_max < 100
        || scenario.limits.compaction_piece_bytes.max(100) < 50 * piece_ms;
    ledger.intervals = Intervals {
        retention_ms: config.retention_check_ms as i64,
        producers_ms: config.producer_check_ms as i64,
        ids_ms: config.transactional_id_check_ms as i64,
        cleaner_ms: given("log.cleaner.backoff.ms").filter(|_| !is_throttled),
    };
    ledger.groups.are_swept = short(Some(config.groups.retention_check_ms as i64)).is_some();
    ledger.groups.coordinators = config.groups.partitions as usize;
    ledger.transactions.coordinators = config.transactions.partitions as usize;
    ledger.insync_replicas_min = given("min.insync.replicas").unwrap_or(1);
}

/// The largest batch of topics that say nothing.
fn message_bytes_max(config: &BrokerConfig) -> i64 {
    let given = config.given.get("message.max.bytes").and_then(|value| value.parse().ok());
    given.unwrap_or(1_048_588)
}

/// Whether answers do not wait for the disk on topics that say nothing.
fn is_relaxed(config: &BrokerConfig) -> bool {
    config.given.get("log.flush").is_some_and(|value| value == "relaxed")
}

/// Syncs of a journal after which a batch is durable that was put there before: of the group under way, of the full ones that wait, two of
/// which are larger than one may be, and of its own; and a few for what is put without asking for room.
fn syncs_max(journal: &JournalConfig) -> u64 {
    let group = journal.group_bytes_max.min(journal.first_file_bytes).max(1);
    2 * journal.queue_bytes_max.div_ceil(group) + 6
}

/// The clients of a scenario, and their topics in the ledger.
fn clients(seed: u64, scenario: &Scenario, ledger: &mut Ledger) -> Vec<Client> {
    let topics = scenario.ledger_topics();
    for (node, name) in &topics {
        let found = scenario.topics.iter().find(|(known, _)| known == name);
        let (name, partitions) = found.expect("scenarios name their topics");
        ledger.topic(name, *partitions, *node);
    }
    let mut clients = Vec::new();
    for spec in &scenario.loads {
        let number = topics.iter().position(|t| *t == scenario.topic_of(spec));
        let number = number.expect("every load has its topic");
        for n in 0..spec.clients {
            let id = clients.len() as u32;
            clients.push(Client::new(seed, id, spec.stream + n, spec, TopicNo(number as u16)));
        }
    }
    clients
}
