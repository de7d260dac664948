//! The part of a report that is about the cluster: readiness, peers and replication.

use super::{ClusterRow, Condition, LedRow, Place, Readiness, ReplicationRow, Row};
use crate::api::metadata::Led;
use crate::metadata::Partition;
use crate::node::{Node, Stage};
use crate::shard::Shard;
use sordini_log::LogId;
use sordini_raft::NodeId;
use std::sync::Arc;

impl Shard {
    /// Whether the node can serve clients. It takes constant time while the node is ready.
    pub fn readiness(&self) -> Readiness {
        let node = self.node();
        match node.stage() {
            Stage::Booting | Stage::Starting(_) => Readiness::Recovering,
            Stage::Draining => Readiness::Stopping,
            _ if node.replicas.health.condition() == Condition::Stopping => Readiness::Stopping,
            Stage::Serving if !node.replicas.health.is_cut_off() => Readiness::Ready,
            Stage::Serving | Stage::Joining => waiting(node),
        }
    }

    /// This node's view of the cluster.
    pub fn cluster_row(&self) -> ClusterRow {
        let (node, readiness) = (self.node(), self.readiness());
        // An unregistered node may still be in this node's configuration.
        let registered = node.metadata().nodes();
        let is_member = |peer: &NodeId| registered.is_empty() || registered.contains_key(peer);
        let peers = node.peers().nodes().filter(is_member);
        let is_active = |leader: NodeId| match leader == node.me() {
            true => node.replicas.is_controller(),
            false => node.peers().is_alive(leader),
        };
        let controller =
            node.replicas.leader_of(LogId::METADATA).filter(|(leader, _)| is_active(*leader));
        ClusterRow {
            condition: match node.local.is_clustered() {
                true => node.replicas.health.condition(),
                false => Condition::Healthy,
            },
            readiness,
            controller: controller.map(|(leader, epoch)| (leader, epoch.0)),
            peers: peers.map(|peer| (peer, node.peers().condition(peer))).collect(),
        }
    }
}

/// What a node without current metadata waits for.
fn waiting(node: &Node) -> Readiness {
    let is_up = |peer: NodeId| peer == node.me() || node.peers().is_alive(peer);
    let members = node.replicas.partitions.metadata_replicas();
    let missing = node.peers().nodes().filter(|peer| !is_up(*peer));
    let waiting = if members.version == 0 {
        Readiness::Forming(missing.collect())
    } else if !members.is_quorum(|id| is_up(id.node)) {
        let voters = || members.voters.iter().chain(&members.incoming);
        Readiness::NoQuorum(missing.filter(|peer| voters().any(|id| id.node == *peer)).collect())
    } else {
        Readiness::CatchingUp
    };
    if waiting.missing().is_empty() { Readiness::CatchingUp } else { waiting }
}

/// Adds a row for each partition of the cluster, beginning at `from`.
pub(super) fn replication(
    node: &Node,
    from: (&str, usize),
    left: &mut usize,
    into: &mut Vec<Row>,
) -> Place {
    for topic in node.metadata().topics_from(from.0) {
        let name: Arc<str> = Arc::from(&*topic.name);
        let first = if *name == *from.0 { from.1 } else { 0 };
        for (index, partition) in topic.partitions.iter().enumerate().skip(first) {
            if *left == 0 {
                return Place::Replication(name, index);
            }
            into.push(Row::Replication(row(node, name.clone(), index as i32, partition)));
            *left -= 1;
        }
    }
    Place::Groups(i32::MIN, None)
}

fn row(node: &Node, topic: Arc<str>, index: i32, partition: &Partition) -> ReplicationRow {
    let log = partition.log;
    let is_alive = |peer: NodeId| peer == node.me() || node.peers().is_reachable(peer);
    let reported = (node.replicas.leader_of(log), node.replicas.leaders.isr(log));
    let Led { leader, isr, replicas, .. } = Led::of(node.metadata(), partition, reported, is_alive);
    let led = node.replicas.partitions.leads(log).then(|| {
        let own = node.replicas.partition(log);
        let min_isr = own.copies_wanted().unwrap_or(partition.replicas.len() / 2 + 1);
        let followers = own.replicated.replica.followers().iter();
        let lags = followers.filter_map(|follower| {
            let lag = own.high_watermark().0.saturating_sub(follower.ack.held?.max(own.start().0));
            Some((follower.id.node.0, lag))
        });
        LedRow { is_under_min_isr: isr.len() < min_isr, lags: lags.collect() }
    });
    ReplicationRow {
        topic,
        partition: index,
        leader: (leader >= 0).then_some(leader),
        is_under_replicated: isr.len() < partition.replication_factor(),
        is_reassigning: !partition.target.is_empty(),
        replicas,
        isr,
        led,
    }
}
