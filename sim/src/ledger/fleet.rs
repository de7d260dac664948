//! The operator's side of a cluster: its peer list, and the commands that wait to be carried out.

use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::config::broker::BrokerConfig;
use sordini_core::seam::NodeId;
use std::collections::VecDeque;

/// What the operator does to a node's machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    /// SIGTERM; done when the process has ended.
    Stop(u32),
    /// Starts the process with the current peer list; done when it serves.
    Start(u32),
    /// SIGTERM, without waiting for the process to end.
    Evict(u32),
    /// Starts each of two evicted nodes when it has ended; done when both serve.
    Reschedule([u32; 2]),
    /// Stops the node for good, once the other nodes are healthy.
    Retire(u32),
    /// Takes an unregistered node off the peer list and erases its directory.
    Erase(u32),
    /// Makes a spare machine a member, and puts all members on the peer list.
    List(u32),
    /// Makes a spare machine a member that starts with `--join`.
    Join(u32),
}

/// The nodes of a world.
#[derive(Clone, Debug, Default)]
pub struct Fleet {
    /// Machines, members or not.
    pub machines: u32,
    /// The default replication factor.
    pub replicas: u32,
    /// The nodes of the cluster.
    pub members: BTreeSet<u32>,
    /// The `--peers` of those that have not joined. Joins and decommissions leave it as it is.
    pub listed: BTreeSet<u32>,
    /// The nodes that start with `--join`, and the members that each was told of then.
    pub joined: BTreeMap<u32, BTreeSet<u32>>,
    /// Members that are being decommissioned.
    pub leaving: BTreeSet<u32>,
    /// Machines whose last registration has ended in a decommission.
    pub retired: BTreeSet<u32>,
    /// Whether the feature level allows joins and decommissions.
    pub can_resize: bool,
    /// Whether no workload expects to be the only one that sets topic configs.
    pub may_configure_topics: bool,
    /// Nodes that only the operator may start.
    pub parked: BTreeSet<u32>,
    /// Carried out in order.
    pub commands: VecDeque<Command>,
    /// The client whose procedure is running: operators take turns.
    pub operator: Option<u32>,
}

impl Fleet {
    /// Gives a starting process its peers.
    pub fn configure(&self, id: u32, config: &mut BrokerConfig) {
        let peers = self.joined.get(&id).unwrap_or(&self.listed);
        let address = |id: &u32| (NodeId(*id as i32), format!("node-{id}:9192"));
        config.addresses = peers.iter().map(address).collect();
        config.members = config.addresses.keys().copied().collect();
        config.joins = self.joined.contains_key(&id);
    }
}
