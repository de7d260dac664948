//! Whether the logs of this node stay writable without it.

use crate::base::Condition;
use crate::partition::Partition;
use crate::peers::Peers;
use crate::replicas::Replicas;
use sordini_log::LogId;
use sordini_raft::NodeId;
use sordini_raft::consensus::ReplicaId;

/// The healthy peers that `counts` accepts, and that can replicate among themselves.
pub(super) fn remaining(peers: &Peers, counts: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
    let mut all: Vec<NodeId> = Vec::new();
    for node in peers.nodes().filter(|node| counts(*node)) {
        let is_linked = |to: &NodeId| peers.is_link_up(node, *to) && peers.is_link_up(*to, node);
        if peers.is_heard(node)
            && peers.condition(node) == Some(Condition::Healthy)
            && all.iter().all(is_linked)
        {
            all.push(node);
        }
    }
    all
}

/// Fails with the first log for which the `remaining` nodes are not known to suffice.
pub(super) fn check(
    replicas: &Replicas,
    peers: &Peers,
    remaining: &[NodeId],
) -> Result<(), String> {
    if replicas.health.condition() == Condition::Lagging {
        return Err("this node has no current metadata".into());
    }
    replicas.partitions.values().try_for_each(|partition| {
        check_log(replicas, peers, remaining, partition).map_err(|why| match partition.log {
            LogId::METADATA => format!("the metadata log {why}"),
            _ => format!("{}-{} {why}", partition.name, partition.index),
        })
    })
}

fn check_log(
    replicas: &Replicas,
    peers: &Peers,
    remaining: &[NodeId],
    partition: &Partition,
) -> Result<(), String> {
    let (log, replica) = (partition.log, &partition.replicated.replica);
    let (members, me) = (&replica.hard().configuration, replica.me());
    let isr = replicas.leaders.isr(log).unwrap_or_default();
    // An incoming voter has caught up, but is in no ISR yet.
    let counts = |id: &&ReplicaId| {
        remaining.contains(&id.node)
            && peers.is_replica_alive(**id)
            && (isr.contains(&id.node) || !members.voters.contains(id))
    };
    let min_isr = match log {
        LogId::METADATA => 1,
        _ => partition.config.insync_replicas_min as usize,
    };
    for set in [&members.voters, &members.incoming] {
        let others = set.len() - usize::from(set.contains(&me));
        // Observers need a majority of the voters too, since that makes the lease exclusive.
        if others == 0 || others == set.len() && log != LogId::METADATA {
            continue;
        }
        // Waiting does not help a log that needs all its replicas.
        let needed = min_isr.max(set.len() / 2 + 1).min(others);
        let left = set.iter().filter(counts).count();
        if left < needed {
            return Err(format!("needs {needed} in-sync replicas on other nodes, and has {left}"));
        }
        // A leader's promise follows its ISR reports on one connection, so those are current.
        let leader = replicas.leader_of(log).map(|(node, _)| node);
        if !leader.is_some_and(|node| node == me.node || remaining.contains(&node)) {
            return Err("has no healthy leader".into());
        }
    }
    Ok(())
}
