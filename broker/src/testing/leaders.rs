//! Waits for leaders, and moves them.

use super::operator::Shared;
use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use sordini_btree::BTreeMap;
use sordini_client::{Cluster, Str, check_code};
use sordini_core::Shard;
use sordini_core::node::coordinators::partition_of;
use sordini_core::node::groups::OFFSETS_TOPIC;
use sordini_core::node::transactions::TRANSACTION_TOPIC;
use sordini_core::report::Readiness;
use sordini_core::seam::{LogId, NodeId};
use sordini_wire::message::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use sordini_wire::message::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use sordini_wire::message::find_coordinator::FindCoordinatorRequest;

/// The leader of each log, as one node sees it.
type Leaders = BTreeMap<LogId, NodeId>;

impl Shared {
    /// Waits until the connected majority agrees on a leader for every partition that can have
    /// one, and has those partitions in sync. Without such a majority there is nothing to wait for.
    pub fn settle(&self) -> Result<()> {
        self.poll(|| {
            let Some(majority) = self.nodes.sound_majority() else { return Ok(None) };
            let ids: Vec<NodeId> = majority.iter().map(|n| NodeId(n.id)).collect();
            let mut agreed = None;
            for node in majority {
                let ids = ids.clone();
                let view = node.run(move |shard, _, _| leaders(shard, &ids));
                let pending = match view.unwrap_or(Err("is restarting".into())) {
                    Ok(None) => return Ok(None),
                    Ok(Some(own)) if *agreed.get_or_insert_with(|| own.clone()) == own => continue,
                    Ok(Some(_)) => "knows other leaders than its peers".into(),
                    Err(pending) => pending,
                };
                return Ok(Some(format!("node {} {pending}", node.id)));
            }
            Ok(None)
        })
    }

    pub fn move_group_coordinator(&self, group: &str, to: Option<i32>) -> Result<Value> {
        self.move_coordinator((0, OFFSETS_TOPIC), group, to)
    }

    pub fn move_transaction_coordinator(&self, id: &str, to: Option<i32>) -> Result<Value> {
        self.move_coordinator((1, TRANSACTION_TOPIC), id, to)
    }

    fn move_coordinator(
        &self,
        (key_type, topic): (i8, &str),
        key: &str,
        to: Option<i32>,
    ) -> Result<Value> {
        let coordinator_keys = vec![Str::from(key)];
        let request = FindCoordinatorRequest { key_type, coordinator_keys, ..Default::default() };
        let partitions = self.with_client(|cluster| {
            // This creates the topic if it is missing.
            for found in cluster.call(&request)?.coordinators {
                check_code(found.error_code, None, || format!("find the coordinator of {key}"))?;
            }
            let topics = cluster.metadata(Some(vec![topic.into()]), false)?.topics;
            let found = topics.first().context("the Metadata response omits the topic")?;
            check_code(found.error_code, None, || format!("describe {topic}"))?;
            Ok(found.partitions.len())
        })?;
        self.move_leader(topic, partition_of(key, partitions), to)
    }

    /// Moves a leader as an operator of Kafka would: it puts the node first in the replica list,
    /// and elects the preferred leader.
    pub fn move_leader(&self, topic: &str, partition: i32, to: Option<i32>) -> Result<Value> {
        ensure!(self.nodes.all().len() > 1, "there is no other node to move to; set nodes to 3");
        let (from, mut replicas) =
            self.with_client(|cluster| self.describe(cluster, topic, partition))?;
        let to = self.successor(from, &replicas, to)?;
        match replicas.iter().position(|node| *node == to) {
            Some(at) => replicas.rotate_left(at),
            None => {
                replicas.retain(|node| *node != from);
                replicas.insert(0, to);
            }
        }
        self.with_client(|cluster| reassign(cluster, topic, partition, &replicas))?;
        let mut client = None;
        self.poll(|| {
            let (leader, now) = self.retry(|| {
                let mut cluster = client.take().map_or_else(|| self.client(), Ok)?;
                let (leader, now) = self.describe(&mut cluster, topic, partition)?;
                if leader != to && now[0] == to {
                    elect(&mut cluster, topic, partition)?;
                }
                client = Some(cluster);
                Ok((leader, now))
            })?;
            // Under faults, the target may go down meanwhile.
            self.successor(from, &now, Some(to))?;
            let is_moved = leader == to && now.len() == replicas.len();
            Ok((!is_moved).then(|| format!("node {leader} still leads {topic}-{partition}")))
        })?;
        self.settle()?;
        Ok(json!({ "topic": topic, "partition": partition, "from": from, "to": to }))
    }

    /// The leader and the replicas of a partition. It is a retriable error if the partition has
    /// no leader yet.
    pub fn describe(
        &self,
        cluster: &mut Cluster,
        topic: &str,
        index: i32,
    ) -> Result<(i32, Vec<i32>)> {
        let topics = cluster.metadata(Some(vec![topic.into()]), false)?.topics;
        let all = topics.into_iter().next().map(|found| found.partitions).unwrap_or_default();
        ensure!(!all.is_empty(), "there is no topic {topic}; create it first");
        let last = all.len() - 1;
        let Some(found) = all.into_iter().find(|one| one.partition_index == index) else {
            bail!("expected a partition of {topic} from 0 to {last}, got {index}");
        };
        if found.leader_id < 0 {
            let majority = self.nodes.majority();
            let is_up = |id: &&i32| majority.iter().any(|node| node.id == **id);
            ensure!(
                2 * found.replica_nodes.iter().filter(is_up).count() > found.replica_nodes.len(),
                "{topic}-{index} has no leader; start or heal the nodes {:?} first",
                found.replica_nodes
            );
            let code = sordini_client::ErrorCode::LEADER_NOT_AVAILABLE.0;
            check_code(code, None, || format!("find the leader of {topic}-{index}"))?;
        }
        Ok((found.leader_id, found.replica_nodes))
    }

    /// The node that is to lead after `from`: `to`, else the next replica, else any other node.
    fn successor(&self, from: i32, replicas: &[i32], to: Option<i32>) -> Result<i32> {
        let able = self
            .nodes
            .majority()
            .into_iter()
            .filter(|node| !node.disk_behavior().is_full && !node.cut().contains(&from));
        let able: Vec<i32> = able.map(|node| node.id).collect();
        if let Some(to) = to {
            self.nodes.get(to)?;
            ensure!(
                able.contains(&to),
                "node {to} cannot lead while it is stopped, cut off or out of disk space"
            );
            return Ok(to);
        }
        let after = replicas.iter().skip_while(|node| **node != from);
        let mut all = after.chain(replicas).chain(&able).copied();
        all.find(|node| *node != from && able.contains(node))
            .context("no other node can lead; start or heal one first")
    }
}

/// The leaders of the logs that have a quorum within `majority`, or what this node still waits
/// for. `None` if the metadata log has no quorum there.
fn leaders(shard: &Shard, majority: &[NodeId]) -> Result<Option<Leaders>, String> {
    let node = shard.node();
    let own = node.partitions().get(&LogId::METADATA).map(|own| own.replicated.replica.hard());
    let members = own.map(|hard| &hard.configuration).filter(|members| members.version > 0);
    if members.is_some_and(|members| !members.is_quorum(|id| majority.contains(&id.node))) {
        return Ok(None);
    }
    if shard.readiness() != Readiness::Ready {
        return Err(format!("is {}", shard.readiness()));
    }
    let is_missing = |peer: &&NodeId| **peer != node.me() && !node.peers().is_heard(**peer);
    if let Some(peer) = majority.iter().find(is_missing) {
        return Err(format!("has no contact with node {}", peer.0));
    }
    let leader = |log| node.leader_of(log).map(|(id, _)| id).filter(|id| majority.contains(id));
    let controller = leader(LogId::METADATA).ok_or("knows no controller")?;
    let mut all = Leaders::from([(LogId::METADATA, controller)]);
    for topic in node.metadata().topics() {
        for (index, partition) in topic.partitions.iter().enumerate() {
            let (log, members) = (partition.log, &partition.members);
            if !members.is_quorum(|id| majority.contains(&id.node)) {
                continue;
            }
            let name = || format!("{}-{index}", topic.name);
            let leader = leader(log).filter(|id| *id != node.me() || node.leads(log));
            let leader = leader.ok_or_else(|| format!("knows no leader of {}", name()))?;
            let present = members.voters.iter().filter(|id| majority.contains(&id.node)).count();
            if leader == node.me() && node.isr_len(log) < present {
                return Err(format!("waits for replicas of {} to catch up", name()));
            }
            all.insert(log, leader);
        }
    }
    Ok(Some(all))
}

fn reassign(cluster: &mut Cluster, topic: &str, index: i32, replicas: &[i32]) -> Result<()> {
    let replicas = Some(replicas.to_vec());
    let partitions =
        vec![ReassignablePartition { partition_index: index, replicas, ..Default::default() }];
    let topics = vec![ReassignableTopic { name: topic.into(), partitions, ..Default::default() }];
    let response =
        cluster.call(&AlterPartitionReassignmentsRequest { topics, ..Default::default() })?;
    let operation = || format!("reassign {topic}-{index}");
    check_code(response.error_code, response.error_message.as_deref(), operation)?;
    let mut results = response.responses.iter().flat_map(|topic| &topic.partitions);
    results.try_for_each(|one| check_code(one.error_code, one.error_message.as_deref(), operation))
}

/// Asks for the preferred leader. The caller sees the outcome in the metadata.
fn elect(cluster: &mut Cluster, topic: &str, index: i32) -> Result<()> {
    let named =
        TopicPartitions { topic: topic.into(), partitions: vec![index], ..Default::default() };
    let request = ElectLeadersRequest { topic_partitions: Some(vec![named]), ..Default::default() };
    cluster.call(&request).map(drop)
}
