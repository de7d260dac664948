//! Collects the state of a cluster from one of its nodes, with or without a metadata quorum.

use crate::connect::BrokerArg;
use anyhow::{Context, Error, Result};
use bytes::Bytes;
use sordini_client::host::{Instant, in_parallel, sleep};
use sordini_client::{Address, Cluster, Connection, ErrorCode, RETRY_BACKOFF, Security};
use sordini_client::{check_code, is_disconnected, is_retriable};
use sordini_core::api::describe_quorum::{HEALTH_TAG, WITHOUT_PROBE};
use sordini_core::base::Condition;
use sordini_wire::message::describe_cluster::DescribeClusterRequest;
use sordini_wire::message::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use sordini_wire::message::describe_quorum::{
    DescribeQuorumPartition, DescribeQuorumRequest, DescribeQuorumTopic, QuorumPartition,
    ReplicaState,
};
use sordini_wire::message::list_partition_reassignments::ListPartitionReassignmentsRequest;
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::primitive::Str;
use sordini_wire::table::UnknownTags;
use std::collections::BTreeMap;
use std::time::Duration;

/// Kafka's name of the metadata log.
const METADATA_TOPIC: &str = "__cluster_metadata";
const MIN_ISR: &str = "min.insync.replicas";
const RESOURCE_TOPIC: i8 = 2;
/// Topics per DescribeConfigs request.
const TOPICS_MAX: usize = 500;
/// How long a node may take to respond. Without a controller it holds a request for up to 10 s.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// How long each other node gets to show that it has a quorum.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a replica of the metadata log gets to reach the high watermark.
const CATCH_UP: Duration = Duration::from_millis(300);

/// The impairments that need an operator.
pub const DISK_FULL: &str = "has a full disk";
pub const STALLED: &str = "has a stalled disk or CPU";

/// The state of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    pub cluster_id: String,
    /// The node that was asked.
    pub source: String,
    /// The TLS and SASL settings with which it was asked.
    pub security: Security,
    /// None if no node that responds is in contact with a controller.
    pub controller: Option<i32>,
    pub nodes: BTreeMap<i32, Node>,
    /// The voters of the metadata log. A node has two while its lost directory is replaced.
    pub voters: Vec<Voter>,
    pub partitions: Vec<Partition>,
    /// Topics that the principal may not describe.
    pub hidden_topics: u64,
    /// Whether the cluster has told that number; Kafka does not.
    pub counts_hidden_topics: bool,
}

/// A registered node.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// None if it is down.
    pub address: Option<String>,
    /// Where it was last, if it is down.
    pub last_address: Option<String>,
    pub rack: Option<String>,
    /// Its release. Only [`super::versions::add`] sets it.
    pub version: Option<String>,
    /// Its role in the metadata quorum.
    pub role: &'static str,
    /// Records of the metadata log that it lacks.
    pub lag: Option<i64>,
    /// What is wrong with a node that is up.
    pub impairment: Option<&'static str>,
}

/// A voter of the metadata log.
#[derive(Clone, Copy, Debug)]
pub struct Voter {
    pub node: i32,
    pub is_in_sync: bool,
}

/// A partition's replicas.
#[derive(Clone, Debug, Default)]
pub struct Partition {
    pub topic: Str,
    pub index: i32,
    pub leader: Option<i32>,
    /// Including `adding` and `removing`.
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    pub is_moving: bool,
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
    /// `min.insync.replicas`, or 0 if it was not asked for.
    pub min_isr: usize,
}

impl Partition {
    /// The replicas before a reassignment.
    pub fn current(&self) -> Vec<i32> {
        self.replicas.iter().copied().filter(|node| !self.adding.contains(node)).collect()
    }

    /// The replicas after it.
    pub fn target(&self) -> Vec<i32> {
        self.replicas.iter().copied().filter(|node| !self.removing.contains(node)).collect()
    }

    /// Whether the ISR is smaller than the replication factor.
    pub fn is_under_replicated(&self) -> bool {
        self.isr.len() < self.current().len()
    }
}

/// Whether a survey reads `min.insync.replicas`, which needs the DescribeConfigs ACL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Configs {
    Read,
    Skip,
}

/// Surveys the cluster, retrying until the timeout while nodes fail or elect a controller.
pub fn take(broker: &BrokerArg, configs: Configs) -> Result<Survey> {
    let began = Instant::now();
    let left = || broker.timeout().saturating_sub(began.elapsed());
    loop {
        // Connecting has retries of its own, which must not begin anew with the whole timeout.
        match attempt(&broker.within(left()), configs) {
            Err(why) if (is_disconnected(&why) || is_retriable(&why)) && left() > RETRY_BACKOFF => {
                sleep(RETRY_BACKOFF);
            }
            done => return done,
        }
    }
}

/// Like [`take`], but from the controller, since another node's ISRs may be stale. The flag is
/// false if the controller is no broker, or cannot be reached.
pub fn take_current(broker: &BrokerArg, configs: Configs) -> Result<(Survey, bool)> {
    let first = take(broker, configs)?;
    let address = first.controller.and_then(|id| first.nodes.get(&id)?.address.clone());
    if address.as_ref() == Some(&first.source) {
        return Ok((first, true));
    }
    let current = address.and_then(|text| {
        let address = parse_address(&text)?;
        Connection::open(&address, &first.security, PROBE_TIMEOUT).ok()?;
        from_node(&address, &first.security, configs).ok()
    });
    Ok(match current.filter(|current| current.cluster_id == first.cluster_id) {
        Some(current) => {
            let is_current = current.controller == first.controller;
            (current, is_current)
        }
        None => (first, false),
    })
}

fn parse_address(text: &str) -> Option<Address> {
    let (host, port) = text.rsplit_once(':')?;
    Some(Address { host: host.to_owned(), port: port.parse().ok()? })
}

fn attempt(broker: &BrokerArg, configs: Configs) -> Result<Survey> {
    let mut cluster = broker.connect()?;
    let (entry, security) = (cluster.bootstrap_address().clone(), cluster.security().clone());
    let known: Vec<Address> = cluster.nodes()?.values().cloned().collect();
    let survey = from_node(&entry, &security, configs)?;
    if survey.controller.is_some() {
        return Ok(survey);
    }
    // That node may be cut off from a healthy majority.
    let has_quorum = |address: &&Address| {
        let connection = Connection::open(address, &security, PROBE_TIMEOUT);
        let quorum = connection.and_then(|mut connection| describe_quorum(&mut connection));
        quorum.is_ok_and(|(quorum, _)| quorum.leader_id >= 0)
    };
    match known.iter().filter(|address| **address != entry).find(has_quorum) {
        Some(address) => from_node(address, &security, configs),
        None => Ok(survey),
    }
}

fn from_node(address: &Address, security: &Security, configs: Configs) -> Result<Survey> {
    let connection = &mut Connection::open(address, security, RESPONSE_TIMEOUT)?;
    let (mut quorum, topics_before) = describe_quorum(connection)?;
    let (committed, has_quorum) = (quorum.high_watermark, quorum.leader_id >= 0);
    let is_behind = |voter: &ReplicaState| voter.log_end_offset < committed;
    if has_quorum && quorum.current_voters.iter().any(is_behind) {
        sleep(CATCH_UP);
        quorum = describe_quorum(connection)?.0;
    }
    let mut survey =
        Survey { source: address.to_string(), security: security.clone(), ..Survey::default() };
    survey.add_quorum(&quorum, committed);
    survey.add_brokers(connection)?;
    // A node without a quorum closes the connection after this response.
    let metadata = connection.call(&MetadataRequest { topics: None, ..Default::default() })?;
    check_code(metadata.error_code, None, operation)?;
    survey.add_partitions(&metadata);
    if survey.controller.is_none() {
        return Ok(survey);
    }
    survey.add_reassignments(connection)?;
    survey.counts_hidden_topics = topics_before.is_some();
    let hidden =
        |topics: Option<u64>| topics.unwrap_or(0).saturating_sub(metadata.topics.len() as u64);
    if hidden(topics_before) > 0 {
        // A topic may have been deleted meanwhile.
        survey.hidden_topics = hidden(topics_before.min(describe_quorum(connection)?.1));
    }
    if configs == Configs::Read {
        survey.add_min_isr(connection)?;
    }
    Ok(survey)
}

fn operation() -> String {
    "describe the cluster".to_owned()
}

fn quorum_request(health: Bytes) -> DescribeQuorumRequest {
    let partitions = vec![DescribeQuorumPartition::default()];
    let topic_name = Str::from(METADATA_TOPIC);
    let topic = DescribeQuorumTopic { topic_name, partitions, ..DescribeQuorumTopic::default() };
    let mut request = DescribeQuorumRequest { topics: vec![topic], ..Default::default() };
    request.unknown_tags.insert(HEALTH_TAG, health);
    request
}

/// The number of topics, hidden ones included, if the cluster tells it.
pub fn topic_count(cluster: &mut Cluster) -> Result<Option<u64>> {
    let response = cluster.call(&quorum_request(Bytes::from_static(WITHOUT_PROBE)))?;
    Ok(health(&response.unknown_tags).map(u64::from_be_bytes))
}

/// The metadata quorum, and the number of topics if the node tells it.
fn describe_quorum(connection: &mut Connection) -> Result<(QuorumPartition, Option<u64>)> {
    let response = connection.call(&quorum_request(Bytes::new()))?;
    check_code(response.error_code, response.error_message.as_deref(), operation)?;
    let topics = health(&response.unknown_tags).map(u64::from_be_bytes);
    let quorum = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
    let mut quorum = quorum.context("the DescribeQuorum response omits the metadata log")?;
    match ErrorCode(quorum.error_code) {
        ErrorCode::NOT_LEADER_OR_FOLLOWER => quorum.leader_id = -1,
        code => check_code(code.0, quorum.error_message.as_deref(), operation)?,
    }
    Ok((quorum, topics))
}

fn health<const N: usize>(tags: &UnknownTags) -> Option<[u8; N]> {
    tags.as_slice().iter().find(|one| one.tag == HEALTH_TAG)?.data[..].try_into().ok()
}

fn impairment(replica: &ReplicaState) -> Option<&'static str> {
    let all = [
        (Condition::Lagging, "is catching up with the metadata"),
        (Condition::DiskFull, DISK_FULL),
        (Condition::Stalled, STALLED),
        (Condition::Stopping, "is shutting down"),
    ];
    let [number] = health(&replica.unknown_tags)?;
    all.into_iter().find(|(condition, _)| *condition as u8 == number).map(|(_, text)| text)
}

impl Survey {
    /// Connects to the other nodes that are up, and returns the failures.
    pub fn unreachable_except(&self, skipped: &[i32]) -> Vec<(i32, Error)> {
        let others = self.nodes.iter().filter(|(id, _)| !skipped.contains(id));
        let up =
            others.filter_map(|(id, node)| Some((*id, parse_address(node.address.as_ref()?)?)));
        let connect = |(id, address): &(i32, Address)| {
            Some((*id, Connection::open(address, &self.security, PROBE_TIMEOUT).err()?))
        };
        in_parallel(&Vec::from_iter(up), connect).into_iter().flatten().collect()
    }

    /// A voter is in sync if it has the metadata up to `committed`.
    fn add_quorum(&mut self, quorum: &QuorumPartition, committed: i64) {
        self.controller = (quorum.leader_id >= 0).then_some(quorum.leader_id);
        let voters = quorum.current_voters.iter().map(|replica| (replica, "votes"));
        let observers = quorum.observers.iter().map(|replica| (replica, "listens"));
        for (replica, role) in voters.chain(observers) {
            let (id, end) = (replica.replica_id, replica.log_end_offset);
            let node = self.nodes.entry(id).or_default();
            node.role = if id == quorum.leader_id { "controls" } else { role };
            // Only a controller knows that.
            if self.controller.is_some() {
                node.lag = (end >= 0).then(|| (quorum.high_watermark - end).max(0));
            }
            // Without a controller all nodes lag, but full or hung disks may be why there is none.
            let matters =
                |what: &&str| self.controller.is_some() || [DISK_FULL, STALLED].contains(what);
            node.impairment = impairment(replica).filter(matters);
            if role == "votes" {
                self.voters.push(Voter { node: id, is_in_sync: end >= committed });
            }
        }
    }

    fn add_brokers(&mut self, connection: &mut Connection) -> Result<()> {
        let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
        let described = connection.call(&request)?;
        check_code(described.error_code, described.error_message.as_deref(), operation)?;
        self.cluster_id = described.cluster_id.to_string();
        for broker in &described.brokers {
            let node = self.nodes.entry(broker.broker_id).or_default();
            let address = format!("{}:{}", broker.host, broker.port);
            match broker.is_fenced {
                false => node.address = Some(address),
                true => node.last_address = (!broker.host.is_empty()).then_some(address),
            }
            node.rack = broker.rack.as_deref().map(str::to_owned);
        }
        Ok(())
    }

    fn add_partitions(&mut self, metadata: &MetadataResponse) {
        for topic in &metadata.topics {
            self.partitions.extend(topic.partitions.iter().map(|partition| Partition {
                topic: topic.name.clone().unwrap_or_default(),
                index: partition.partition_index,
                leader: (partition.leader_id >= 0).then_some(partition.leader_id),
                replicas: partition.replica_nodes.clone(),
                isr: partition.isr_nodes.clone(),
                ..Partition::default()
            }));
        }
        self.partitions.sort_by(|a, b| (&a.topic, a.index).cmp(&(&b.topic, b.index)));
        for node in self.partitions.iter().flat_map(|partition| &partition.replicas) {
            self.nodes.entry(*node).or_default();
        }
    }

    fn add_reassignments(&mut self, connection: &mut Connection) -> Result<()> {
        let moves = connection.call(&ListPartitionReassignmentsRequest::default())?;
        check_code(moves.error_code, moves.error_message.as_deref(), operation)?;
        for topic in moves.topics {
            for moving in topic.partitions {
                let key = (&topic.name, moving.partition_index);
                let Ok(at) = self.partitions.binary_search_by(|p| (&p.topic, p.index).cmp(&key))
                else {
                    continue;
                };
                let partition = &mut self.partitions[at];
                (partition.is_moving, partition.replicas) = (true, moving.replicas);
                partition.adding = moving.adding_replicas;
                partition.removing = moving.removing_replicas;
            }
        }
        Ok(())
    }

    fn add_min_isr(&mut self, connection: &mut Connection) -> Result<()> {
        let mut names: Vec<Str> = self.partitions.iter().map(|p| p.topic.clone()).collect();
        names.dedup();
        let resource = |name: &Str| DescribeConfigsResource {
            resource_type: RESOURCE_TOPIC,
            resource_name: name.clone(),
            configuration_keys: Some(vec![Str::from(MIN_ISR)]),
            ..Default::default()
        };
        let mut values = BTreeMap::new();
        for chunk in names.chunks(TOPICS_MAX) {
            let resources = chunk.iter().map(resource).collect();
            let request = DescribeConfigsRequest { resources, ..Default::default() };
            for result in connection.call(&request)?.results {
                let (name, message) = (result.resource_name, result.error_message.as_deref());
                let what = || format!("read {MIN_ISR} of {name}");
                check_code(result.error_code, message, what)?;
                let value = result.configs.first().and_then(|c| c.value.as_deref()?.parse().ok());
                let value: usize = value.with_context(|| format!("cannot {}", what()))?;
                values.insert(name, value);
            }
        }
        for partition in &mut self.partitions {
            let omitted = || format!("the DescribeConfigs response omits {}", partition.topic);
            partition.min_isr = *values.get(&partition.topic).with_context(omitted)?;
        }
        Ok(())
    }
}
