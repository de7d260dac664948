//! The operator's side of a cluster: its peer list, and the commands that wait to be carried out.

use std::collections::{BTreeSet, VecDeque};

/// What the operator does to a node's machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    /// SIGTERM; done when the process has ended.
    Stop(u32),
    /// Starts the process with the current peer list; done when it serves.
    Start(u32),
    /// Stops the node for good, once the other nodes are healthy.
    Retire(u32),
    /// Takes an unregistered node off the peer list and erases its directory.
    Erase(u32),
}

/// The nodes of a world.
#[derive(Clone, Debug, Default)]
pub struct Fleet {
    /// Machines, members or not.
    pub machines: u32,
    /// The default replication factor.
    pub replicas: u32,
    /// The peer list that a starting process gets.
    pub members: BTreeSet<u32>,
    /// Nodes that only the operator may start.
    pub parked: BTreeSet<u32>,
    /// Carried out in order.
    pub commands: VecDeque<Command>,
    /// The client whose procedure is running: operators take turns.
    pub operator: Option<u32>,
}
