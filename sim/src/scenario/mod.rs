//! Scenarios: what a run is made of, as TOML that people write, a seed draws and a shrinker prints.
//!
//! A run is a scenario, a seed and a build. Everything is explicit in the text; what is given as a range is drawn from
//! the seed, by whoever it belongs to. The text stays with the scenario, so that a failure can be written down.
//!
//! `scenarios/README.md` has an example and all keys.

mod balancing;
mod draft;
mod draw;
mod features;
mod file_system;
mod focus;
mod incidents;
mod mirroring;
mod misleading;
mod pairs;
mod params;
mod placement;
mod queues;
mod reach;
mod recycling;
mod replays;
mod restore;
mod shape;
mod sizes;
mod stream;
mod tiering;
mod timeouts;
mod together;
mod tool;

pub use balancing::Machines;
pub(crate) use draft::{Keys, keys};
pub use draw::draw;
pub use file_system::FileSystems;
pub(crate) use mirroring::kafka::KafkaTraits;
pub use mirroring::{Ending, Mirroring};
pub use pairs::{Pair, Pairs};
pub use params::{BadInput, Parameter, Params, Source, show};
pub use restore::{OldCluster, RestoreFaults};
pub use shape::{EXCLUSIONS, Exclusion, FIRST_CLUSTER, Runs};
pub use tool::Tool;

use crate::check;
use crate::fault;
use crate::heap::{Nanos, SECOND};
use crate::image::Image;
use crate::load;
use sordini_core::config::broker::BrokerConfig;
use sordini_core::limits::Limits;
use sordini_core::metadata::settings::REPLICATION_FACTOR;
use sordini_core::metadata::{NodeId, topics};
use sordini_log::storage::StorageConfig;
use std::collections::BTreeMap;
use std::sync::Arc;
use toml::de::DeTable;

/// Racks that the nodes of a cluster are spread over, where its scenario wants any.
const RACKS: u32 = 3;

/// What a run is made of, but for the seed.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// Where it came from.
    pub file: String,
    /// As it was read.
    pub text: String,
    /// One line.
    pub title: String,
    /// Brokers.
    pub nodes: u32,
    /// Whether the brokers are one cluster.
    pub cluster: bool,
    /// How many of them run from the beginning.
    pub founders: u32,
    /// The default replication factor of a cluster.
    pub replicas: u32,
    /// Their racks and disk sizes.
    pub machines: Machines,
    /// Whether its load is steady enough to predict what the balancer does.
    pub is_steady: bool,
    /// How many seeds a plain `sim run` takes.
    pub seeds: u64,
    /// The one seed that it is about, where it is about one.
    pub seed: Option<u64>,
    /// Length of the safety phase.
    pub span: Nanos,
    /// Topics: name and partitions. The first is what loads use unless they say otherwise.
    pub topics: Vec<(String, i32)>,
    /// Sizes of the storage.
    pub storage: StorageConfig,
    /// The broker's configuration.
    pub broker: BrokerConfig,
    /// Bounds of the machine.
    pub limits: Limits,
    /// How long things take.
    pub pace: Pace,
    /// The file systems of the nodes.
    pub disk: FileSystems,
    /// What clients do.
    pub loads: Vec<load::Spec>,
    /// What goes wrong.
    pub faults: Vec<fault::Spec>,
    /// What must hold.
    pub checks: check::Wanted,
    /// What the first broker's disk holds when a run begins, if anything.
    pub image: Option<Arc<Image>>,
    /// The backup, restore or import that follows the safety phase.
    pub tool: Option<Tool>,
    /// What goes wrong then with the object store.
    pub restore: Option<RestoreFaults>,
    /// A mirror to or from this cluster, and what its operator does.
    pub mirror: Option<Mirroring>,
    /// The mirror's other cluster, unless it has this one's settings and faults.
    pub second: Option<Arc<Scenario>>,
    /// Whether the swarm drew it.
    pub is_drawn: bool,
    /// What is valid but probably not meant, with its line.
    pub warnings: Vec<BadInput>,
}

/// How long things take in a world without faults. Each is the mean of an exponential draw on top of half of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    /// A piece between client and node.
    pub net: Nanos,
    /// A journal write with its sync.
    pub sync: Nanos,
    /// Any other disk operation.
    pub disk: Nanos,
    /// A worker's look at the records of a batch.
    pub work: Nanos,
    /// A request to the object store, or its response.
    pub store: Nanos,
    /// From something's arrival to the turn that takes it.
    pub turn: Nanos,
    /// Bytes that may be on their way to a client at once.
    pub window: u64,
    /// One in so many pieces arrives in several.
    pub split: u64,
    /// Whether a pause of reading takes effect one piece late, as with network threads.
    pub late_reads: bool,
    /// Bytes of a disk.
    pub disk_bytes: u64,
}

impl Default for Pace {
    fn default() -> Pace {
        Pace {
            net: 100_000,
            sync: 120_000,
            disk: 60_000,
            work: 500_000,
            store: 2_000_000,
            turn: 10_000,
            window: 256 << 10,
            split: 5,
            late_reads: false,
            disk_bytes: 1 << 40,
        }
    }
}

impl Scenario {
    /// What a node is started with.
    pub fn settings_of(&self, node: u32) -> (BrokerConfig, Limits) {
        let (mut broker, limits) = (self.broker.clone(), self.limits.clone());
        if self.cluster {
            broker.node_id = NodeId(node as i32);
            broker.members = (0..self.founders as i32).map(NodeId).collect();
            broker.replication_factor = self.replicas as i16;
            broker.given.insert(REPLICATION_FACTOR.into(), self.replicas.to_string());
            if let Some(number) = self.rack_of(node) {
                broker.rack = Some(rack(number));
            }
        }
        broker.endpoints[0].port = Mirroring::FIRST_PORT + node as u16;
        broker.disk_bytes = self.disk_bytes_of(node).or(broker.disk_bytes);
        (broker, limits)
    }

    /// The number of a node's rack, if it has one.
    pub fn rack_of(&self, node: u32) -> Option<u32> {
        let nearby = self.broker.reads_nearby.then_some(node % RACKS);
        self.machines.racks.map(|racks| node * racks / self.nodes).or(nearby)
    }

    /// The size of a node's disk, if the scenario gives one that the broker is told.
    pub fn disk_bytes_of(&self, node: u32) -> Option<u64> {
        self.machines.disk_bytes.iter().cycle().nth(node as usize).copied()
    }

    /// The topics that loads work on, by node and name, as the ledger numbers them.
    pub fn ledger_topics(&self) -> Vec<(u32, &str)> {
        let mut topics = Vec::new();
        for key in self.loads.iter().map(|load| self.topic_of(load)) {
            if !topics.contains(&key) {
                topics.push(key);
            }
        }
        topics
    }

    /// A load's topic as the ledger knows it. The topics of a cluster are filed under node 0.
    pub fn topic_of<'a>(&self, load: &'a load::Spec) -> (u32, &'a str) {
        (if self.cluster { 0 } else { load.node }, &load.topic)
    }

    /// The seeds that a plain run takes.
    pub fn all_seeds(&self) -> std::ops::Range<u64> {
        self.seed.map_or(0..self.seeds, |seed| seed..seed + 1)
    }

    /// Whether a setting has this text. Comments and the title do not count.
    pub(crate) fn mentions(&self, text: &str) -> bool {
        let is_prose = |line: &str| line.starts_with('#') || line.starts_with("title");
        self.text.lines().any(|line| !is_prose(line) && line.contains(text))
    }

    /// Reads a scenario. `file` is only for errors and reports.
    pub fn parse(file: &str, text: &str) -> Result<Scenario, BadInput> {
        let source = Source { file, text };
        let parsed = DeTable::parse(text).map_err(|e| {
            source.bad(e.span().map_or(0, |s| s.start), format_args!("TOML: {}", e.message()))
        })?;
        let root = Params::new(source, "scenario", 0, parsed.get_ref());
        let scenario = Scenario::read(&root, file, text)?;
        root.finish()?;
        Ok(scenario)
    }

    fn read(root: &Params<'_>, file: &str, text: &str) -> Result<Scenario, BadInput> {
        let mut topics = Vec::new();
        for topic in root.tables("topic")? {
            let partitions = topic.number("partitions", 1..17)?.unwrap_or(1) as i32;
            let name = topic.required("name")?;
            topics::check_name(&name).map_err(|e| topic.bad_at("name", e))?;
            if topics.iter().any(|(other, _)| *other == name) {
                return Err(topic.bad_at("name", format_args!("duplicate topic {name}")));
            }
            topics.push((name, partitions));
            topic.finish()?;
        }
        if topics.is_empty() {
            topics.push(("t".to_owned(), 2));
        }
        let nodes = root.number("nodes", 1..17)?.unwrap_or(1) as u32;
        let span = root.time("span")?.unwrap_or(60 * SECOND);
        if span == 0 {
            return Err(root.bad_at("span", "span must be longer than 0s"));
        }
        let mut loads = Vec::new();
        for (number, mut params) in root.tables("load")?.into_iter().enumerate() {
            let spec = load::Spec::read(&mut params, number, &topics[0].0)?;
            if !topics.iter().any(|(name, _)| *name == spec.topic) {
                let names: Vec<&str> = topics.iter().map(|(name, _)| name.as_str()).collect();
                return Err(params.wrong_choice("topic", &names));
            }
            if spec.node >= nodes {
                return Err(params.bad(format_args!("expected a node below {nodes}")));
            }
            loads.push(spec);
            params.finish()?;
        }
        let mut faults = Vec::new();
        for (number, mut params) in root.tables("fault")?.into_iter().enumerate() {
            faults.push(fault::Spec::read(&mut params, number, nodes, span)?);
            params.finish()?;
        }
        let cluster = root.flag("cluster")?;
        let mut warnings = Vec::new();
        if nodes > 1 && cluster.is_none() {
            let what = format!(
                "nodes = {nodes} without cluster = true runs {nodes} unrelated brokers; set \
                 cluster = true to replicate between them, or cluster = false if this is intended"
            );
            warnings.push(root.bad_at("nodes", what));
        }
        let cluster = cluster.unwrap_or(false);
        let broker = broker(root, topics[0].1, &loads)?;
        let of_cluster = |key, most: u32| match root.number(key, 1..u64::from(most) + 1)? {
            Some(_) if !cluster => {
                Err(root.bad_at(key, format_args!("{key} needs cluster = true")))
            }
            number => Ok(number.map(|number| number as u32)),
        };
        let founders = of_cluster("founders", nodes)?.unwrap_or(nodes);
        let configured = Some(broker.replication_factor as u32).filter(|factor| *factor > 1);
        let replicas = of_cluster("replicas", founders)?.or(configured).unwrap_or(founders);
        let tool = Tool::read(root, nodes, cluster)?;
        let mirror = Mirroring::read(root, tool.is_some())?;
        Ok(Scenario {
            file: file.to_owned(),
            text: text.to_owned(),
            title: root.required("title")?,
            nodes,
            cluster,
            founders,
            replicas,
            machines: Machines::read(root, nodes)?,
            is_steady: root.flag("steady")?.unwrap_or(true),
            seeds: root.number("seeds", 1..1 << 32)?.unwrap_or(20),
            seed: root.number("seed", 0..u64::MAX)?,
            span,
            storage: sizes::storage(root)?,
            broker,
            limits: sizes::limits(root)?,
            pace: pace(root)?,
            disk: FileSystems::read(root)?,
            topics,
            loads,
            faults,
            checks: check::Wanted::read(root)?,
            image: None,
            tool,
            restore: RestoreFaults::read(root, tool)?,
            second: Scenario::read_second(root, mirror.as_ref(), (file, text))?,
            mirror,
            is_drawn: false,
            warnings,
        })
    }
}

/// The name of a rack.
pub fn rack(number: u32) -> String {
    format!("rack {number}")
}

fn broker(
    root: &Params<'_>,
    partitions: i32,
    loads: &[load::Spec],
) -> Result<BrokerConfig, BadInput> {
    let mut given = BTreeMap::from([("num.partitions".to_owned(), partitions.to_string())]);
    let needed = loads.iter().flat_map(|spec| spec.load.settings());
    given.extend(needed.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
    let Some(table) = root.table("broker")? else {
        return Ok(BrokerConfig::new(given).expect("known keys"));
    };
    given.extend(table.pairs()?);
    let config = BrokerConfig::new(given).map_err(|e| table.bad_at(e.key(), &e))?;
    table.finish()?;
    Ok(config)
}

fn pace(root: &Params<'_>) -> Result<Pace, BadInput> {
    let mut pace = Pace::default();
    let Some(table) = root.table("pace")? else { return Ok(pace) };
    for (key, field) in [
        ("net", &mut pace.net),
        ("sync", &mut pace.sync),
        ("disk", &mut pace.disk),
        ("work", &mut pace.work),
        ("turn", &mut pace.turn),
        ("store", &mut pace.store),
    ] {
        *field = table.time(key)?.unwrap_or(*field);
    }
    pace.window = table.number("window", 1..1 << 40)?.unwrap_or(pace.window);
    pace.split = table.number("split", 1..1 << 20)?.unwrap_or(pace.split);
    pace.late_reads = table.flag("late_reads")?.unwrap_or(pace.late_reads);
    pace.disk_bytes = table.number("disk_bytes", 1 << 16..1 << 50)?.unwrap_or(pace.disk_bytes);
    table.finish()?;
    Ok(pace)
}

#[cfg(test)]
mod tests;
