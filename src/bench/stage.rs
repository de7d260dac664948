//! What a load needs before it can run: topics of its own, which it deletes in the end, or an
//! existing one, which it keeps.

use crate::cli::BrokerArg;
use anyhow::{Context, Result, ensure};
use sordini_client::admin::{self, NewTopic};
use sordini_client::connection::{CONNECT_TIMEOUT, Connection};
use sordini_client::offsets;
use sordini_client::transport::Transport;
use sordini_client::{Address, Cluster, Topic, error_code};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::FetchRequest;
use sordini_wire::message::produce::ProduceRequest;
use sordini_wire::primitive::Str;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a cluster may be without the leader that a request needs.
const LEADER_WAIT: Duration = Duration::from_secs(30);
/// Produce and Fetch up to these versions name topics instead of their ids.
const BY_NAME: i16 = 12;

/// Topics, and how to talk about them.
pub struct Stage {
    cluster: Cluster,
    /// The one that was named.
    pub broker: Address,
    /// All that are measured, by node id.
    nodes: BTreeMap<i32, Address>,
    /// The topics that it has created.
    names: Vec<Str>,
    /// The topics, all with the same number of partitions.
    pub topics: Vec<Topic>,
    /// For each topic, the log start offset of each partition.
    pub log_starts: Vec<BTreeMap<i32, i64>>,
    /// Version of Produce that is spoken.
    pub produce_version: i16,
    /// Version of Fetch that is spoken.
    pub fetch_version: i16,
}

impl Stage {
    /// Creates the topics, each with so many partitions and replicas (-1 for as many as the cluster
    /// gives). If that fails half-way, none remains.
    pub fn set(
        broker: &BrokerArg,
        name: &str,
        topics: usize,
        shape: (i32, i16),
        settings: &[(&'static str, String)],
    ) -> Result<Stage> {
        let mut stage = Stage::connect(broker)?;
        stage.names = stage.free_names(name, topics)?;
        match stage.build(shape, settings) {
            Ok(()) => Ok(stage),
            Err(error) => {
                let _ = stage.strike(); // the first error says more
                Err(error)
            }
        }
    }

    /// Uses an existing topic, which [`Stage::strike`] keeps.
    pub fn existing(broker: &BrokerArg, name: &str) -> Result<Stage> {
        let mut stage = Stage::connect(broker)?;
        stage.cluster.topic(name, false, LEADER_WAIT)?;
        stage.find_leaders(&[name.to_owned().into()])?;
        Ok(stage)
    }

    fn connect(broker: &BrokerArg) -> Result<Stage> {
        let cluster = broker.connect()?;
        Ok(Stage {
            broker: cluster.bootstrap_address().clone(),
            cluster,
            nodes: BTreeMap::new(),
            names: Vec::new(),
            topics: Vec::new(),
            log_starts: Vec::new(),
            produce_version: 0,
            fetch_version: 0,
        })
    }

    /// Names that no topic has. The process ID is not enough, since containers all get the same.
    fn free_names(&mut self, name: &str, count: usize) -> Result<Vec<Str>> {
        let mut run = std::process::id();
        loop {
            let names: Vec<Str> = (0..count).map(|n| format!("{name}-{run}-{n}").into()).collect();
            let describe = |cluster: &mut Cluster| cluster.metadata(Some(names.clone()), false);
            let known = self.cluster.with_retries(LEADER_WAIT, describe)?;
            if known.topics.iter().all(|topic| topic.partitions.is_empty()) {
                return Ok(names);
            }
            run += 1;
        }
    }

    fn build(
        &mut self,
        (partitions, replicas): (i32, i16),
        settings: &[(&'static str, String)],
    ) -> Result<()> {
        let topic = |name: &Str| NewTopic {
            name: name.to_string(),
            partitions: Some(partitions),
            replication_factor: Some(replicas),
            configs: settings.iter().map(|(k, v)| (k.to_string(), Some(v.clone()))).collect(),
        };
        let topics: Vec<NewTopic> = self.names.iter().map(topic).collect();
        // What a broker was asked for before it went away may have been done.
        let mut is_first = true;
        self.cluster.with_retries(2 * LEADER_WAIT, |cluster| {
            let is_asked_again = !std::mem::replace(&mut is_first, false);
            let exists = |error: &_| error_code(error) == Some(ErrorCode::TOPIC_ALREADY_EXISTS);
            let results = admin::create_topics(cluster, &topics, false)?;
            if !is_asked_again {
                // Another run has just taken such a name, and its topic must not be deleted.
                let mut taken = results.iter().map(|result| result.as_ref().is_err_and(exists));
                self.names.retain(|_| taken.next() != Some(true));
            }
            let mut errors = results.into_iter().filter_map(Result::err);
            errors.find(|error| !(is_asked_again && exists(error))).map_or(Ok(()), Err)
        })?;
        ensure!(
            self.names.len() == topics.len(),
            "another run has taken a topic's name; try again"
        );
        self.find_leaders(&self.names.clone())
    }

    fn find_leaders(&mut self, names: &[Str]) -> Result<()> {
        for name in names {
            // Metadata may run ahead: each leader must know that it is one.
            let (topic, starts) = self.cluster.with_retries(LEADER_WAIT, |cluster| {
                let topic = cluster.new_topic(name)?;
                let indexes: Vec<i32> = topic.partitions.iter().map(|p| p.index).collect();
                offsets::list(cluster, &topic, &indexes, offsets::EARLIEST).map(|all| (topic, all))
            })?;
            self.topics.push(topic);
            self.log_starts.push(starts.iter().map(|(index, at)| (*index, at.offset)).collect());
        }
        self.nodes.clone_from(self.cluster.nodes()?);
        let newest = if self.topics[0].id.is_zero() { BY_NAME } else { i16::MAX };
        self.produce_version = self.cluster.version::<ProduceRequest>()?.min(newest);
        self.fetch_version = self.cluster.version::<FetchRequest>()?.min(newest);
        Ok(())
    }

    /// A socket to a node. A lone broker is reached as the user has named it.
    pub fn socket(&self, node: i32) -> Result<Transport> {
        let address = match self.nodes.len() {
            0 | 1 => &self.broker,
            _ => self.nodes.get(&node).with_context(|| format!("node {node} has gone"))?,
        };
        Ok(Connection::open(address, self.cluster.security(), CONNECT_TIMEOUT)?.into_transport())
    }

    /// Where the brokers that are measured listen.
    pub fn brokers(&self) -> Vec<&Address> {
        match self.nodes.len() {
            0 | 1 => vec![&self.broker],
            _ => self.nodes.values().collect(),
        }
    }

    /// Deletes the topics that it has created.
    pub fn strike(mut self) -> Result<()> {
        if self.names.is_empty() {
            return Ok(());
        }
        // The connection has had nothing to do for as long as the load took.
        let deleted = self.cluster.with_retries(LEADER_WAIT, |cluster| {
            let is_gone =
                |error: &_| error_code(error) == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
            let names: Vec<&str> = self.names.iter().map(|name| &**name).collect();
            let results = admin::delete_topics(cluster, &names)?.into_iter();
            let mut errors = results.filter_map(|(_, result)| result.err());
            errors.find(|error| !is_gone(error)).map_or(Ok(()), Err)
        });
        deleted
            .with_context(|| format!("these topics remain, delete them: {}", self.names.join(" ")))
    }
}
