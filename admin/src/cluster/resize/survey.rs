//! Reads a cluster's nodes and partitions, as the planner takes them.

use anyhow::{Result, ensure};
use sordini_client::host::{Instant, sleep};
use sordini_client::{Cluster, RETRY_BACKOFF, check_code};
use sordini_core::metadata::members::nodes::DECOMMISSION;
use sordini_core::metadata::placement::planner::{self, Layout, Node, Role, Scope};
use sordini_core::metadata::topics::METADATA_TOPIC;
use sordini_core::metadata::{NodeId, ResourceKind};
use sordini_wire::message::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use sordini_wire::message::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use sordini_wire::message::describe_quorum::{
    DescribeQuorumPartition, DescribeQuorumRequest, DescribeQuorumTopic,
};
use sordini_wire::message::list_partition_reassignments::ListPartitionReassignmentsRequest;
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub const ELECTION_WAIT: Duration = Duration::from_secs(5);

/// A topic's name and a partition's index.
pub type Place = (Str, i32);

/// A cluster at one moment.
pub struct Survey {
    pub nodes: Vec<Node>,
    /// In the controller's order, so that both compute the same plan.
    pub partitions: Vec<Partition>,
}

pub struct Partition {
    pub topic: Str,
    pub index: i32,
    pub is_internal: bool,
    pub has_leader: bool,
    /// Of its largest replica.
    pub bytes: u64,
    /// It is pinned while it has no leader or is being reassigned.
    pub layout: Layout,
}

impl Partition {
    pub fn name(&self) -> String {
        format!("{}-{}", self.topic, self.index)
    }
}

/// A planned reassignment.
pub struct Move {
    pub topic: Str,
    pub index: i32,
    pub from: Vec<NodeId>,
    pub to: Vec<NodeId>,
    /// Of one replica.
    pub bytes: u64,
}

impl Move {
    pub fn place(&self) -> Place {
        (self.topic.clone(), self.index)
    }

    /// The nodes that get a copy.
    pub fn added(&self) -> impl Iterator<Item = NodeId> {
        self.to.iter().copied().filter(|node| !self.from.contains(node))
    }

    pub fn bytes_to_copy(&self) -> u64 {
        self.bytes * self.added().count() as u64
    }
}

impl Survey {
    /// Waits a moment for partitions that are electing a leader.
    pub fn take(cluster: &mut Cluster, timeout: Duration) -> Result<Survey> {
        let until = Instant::now() + ELECTION_WAIT.min(timeout);
        loop {
            let survey = cluster.with_retries(timeout, Survey::read)?;
            let is_up = |id: &&NodeId| {
                survey.nodes.iter().any(|node| node.id == **id && node.role != Role::Down)
            };
            let is_electing = |Partition { has_leader, layout, .. }: &Partition| {
                !has_leader
                    && 2 * layout.replicas.iter().filter(is_up).count() > layout.replicas.len()
            };
            if !survey.partitions.iter().any(is_electing) || Instant::now() >= until {
                return Ok(survey);
            }
            sleep(RETRY_BACKOFF);
        }
    }

    fn read(cluster: &mut Cluster) -> Result<Survey> {
        // First, so that a reassignment that ends in between is seen at its target.
        let targets = reassignments(cluster)?;
        let mut metadata = cluster.metadata(None, false)?;
        let (mut nodes, mut sizes) = (Vec::new(), BTreeMap::<Place, u64>::new());
        for id in registered(cluster)? {
            let broker = metadata.brokers.iter().find(|broker| broker.node_id == id.0);
            let dirs = broker.and_then(|_| log_dirs(cluster, id));
            for topic in dirs.iter().flat_map(|dirs| &dirs.results).flat_map(|dir| &dir.topics) {
                for replica in &topic.partitions {
                    let size = sizes.entry((topic.name.clone(), replica.partition_index));
                    let size = size.or_default();
                    *size = replica.partition_size.try_into().unwrap_or(0).max(*size);
                }
            }
            let role = match dirs {
                None => Role::Down,
                Some(dirs) if dirs.results.iter().any(|dir| dir.is_cordoned) => Role::Cordoned,
                Some(_) => Role::Open,
            };
            let rack = broker.and_then(|broker| broker.rack.as_deref()).map(str::to_owned);
            nodes.push(Node { id, rack, role });
        }
        metadata.topics.sort_by(|a, b| a.name.cmp(&b.name));
        let mut partitions = Vec::new();
        for (number, topic) in metadata.topics.iter().enumerate() {
            for partition in &topic.partitions {
                let place = (topic.name.clone().unwrap_or_default(), partition.partition_index);
                let (target, has_leader) = (targets.get(&place), partition.leader_id >= 0);
                let now = || partition.replica_nodes.iter().copied().map(NodeId).collect();
                let replicas: Vec<NodeId> = target.cloned().unwrap_or_else(now);
                let (wanted, is_pinned) = (replicas.len(), target.is_some() || !has_leader);
                partitions.push(Partition {
                    bytes: sizes.get(&place).copied().unwrap_or(0),
                    topic: place.0,
                    index: place.1,
                    is_internal: topic.is_internal,
                    has_leader,
                    layout: Layout { topic: number, replicas, wanted, is_pinned },
                });
            }
        }
        Ok(Survey { nodes, partitions })
    }

    pub fn plan(&self, scope: Scope) -> Vec<Move> {
        let layouts: Vec<Layout> = self.partitions.iter().map(|p| p.layout.clone()).collect();
        let planned = planner::plan(&self.nodes, &layouts, scope).into_iter();
        planned.map(|(at, to)| self.move_of(at, to)).collect()
    }

    /// The move of the partition with this index to these replicas.
    pub fn move_of(&self, at: usize, to: Vec<NodeId>) -> Move {
        let Partition { topic, index, bytes, layout, .. } = &self.partitions[at];
        let (topic, from) = (topic.clone(), layout.replicas.clone());
        Move { topic, index: *index, from, to, bytes: *bytes }
    }
}

/// None if the node does not respond.
pub fn log_dirs(cluster: &mut Cluster, node: NodeId) -> Option<DescribeLogDirsResponse> {
    let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
    let response = cluster.broker(node.0).and_then(|broker| broker.call(&request));
    response.inspect_err(|_| cluster.disconnect(node.0)).ok()
}

/// The size of each replica on a node; nothing if it does not respond.
pub fn sizes(cluster: &mut Cluster, node: NodeId) -> BTreeMap<Place, u64> {
    let topics = log_dirs(cluster, node).into_iter().flat_map(|dirs| dirs.results);
    let mut sizes = BTreeMap::new();
    for topic in topics.flat_map(|dir| dir.topics) {
        for one in topic.partitions {
            let size = one.partition_size.try_into().unwrap_or(0);
            sizes.insert((topic.name.clone(), one.partition_index), size);
        }
    }
    sizes
}

/// The nodes of the cluster, running or not: each has a replica of the metadata log.
pub fn registered(cluster: &mut Cluster) -> Result<BTreeSet<NodeId>> {
    let (topic_name, partitions) =
        (METADATA_TOPIC.into(), vec![DescribeQuorumPartition::default()]);
    let topics = vec![DescribeQuorumTopic { topic_name, partitions, ..Default::default() }];
    let quorum =
        cluster.call_controller(&DescribeQuorumRequest { topics, ..Default::default() })?;
    let what = || "list the nodes".to_owned();
    check_code(quorum.error_code, quorum.error_message.as_deref(), what)?;
    let mut nodes = BTreeSet::new();
    for log in quorum.topics.iter().flat_map(|topic| &topic.partitions) {
        check_code(log.error_code, log.error_message.as_deref(), what)?;
        let replicas = log.current_voters.iter().chain(&log.observers);
        nodes.extend(replicas.map(|replica| NodeId(replica.replica_id)));
    }
    ensure!(!nodes.is_empty(), "the DescribeQuorum response lists no node");
    Ok(nodes)
}

/// Whether a node belongs to the cluster and is not being decommissioned. False if the controller
/// does not tell: the caller lacks DescribeConfigs, or it runs an earlier release.
pub fn stays(cluster: &mut Cluster, node: NodeId) -> Result<bool> {
    let resources = vec![DescribeConfigsResource {
        resource_type: ResourceKind::Broker.code(),
        resource_name: node.0.to_string().into(),
        configuration_keys: Some(vec![DECOMMISSION.into()]),
        ..Default::default()
    }];
    let request = DescribeConfigsRequest { resources, ..Default::default() };
    let results = cluster.call_controller(&request)?.results;
    let mut configs = results.iter().flat_map(|result| &result.configs);
    Ok(configs.any(|config| config.value.as_deref() == Some("false")))
}

/// The targets of the reassignments in progress.
pub fn reassignments(cluster: &mut Cluster) -> Result<BTreeMap<Place, Vec<NodeId>>> {
    let request = ListPartitionReassignmentsRequest { topics: None, ..Default::default() };
    let response = cluster.call_controller(&request)?;
    let what = || "list the reassignments".to_owned();
    check_code(response.error_code, response.error_message.as_deref(), what)?;
    let mut targets = BTreeMap::new();
    for topic in &response.topics {
        for one in &topic.partitions {
            let target = one.replicas.iter().filter(|node| !one.removing_replicas.contains(node));
            let target = target.copied().map(NodeId).collect();
            targets.insert((topic.name.clone(), one.partition_index), target);
        }
    }
    Ok(targets)
}
