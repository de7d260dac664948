//! Whether a node can serve clients, and what it waits for if it cannot.

use sordini_raft::NodeId;
use std::fmt;

/// The one definition of ready, behind every signal that an operator or a probe sees.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Readiness {
    /// It is reading its data directory.
    #[default]
    Recovering,
    /// It has never been part of a cluster, and has no contact with these nodes.
    Forming(Vec<NodeId>),
    /// Without some of these voters, the metadata quorum has no majority.
    NoQuorum(Vec<NodeId>),
    /// Enough nodes are up, but there is no controller yet or its metadata have not arrived.
    CatchingUp,
    /// It accepts clients and has current metadata.
    Ready,
    /// It is shutting down.
    Stopping,
}

impl Readiness {
    /// The nodes that it waits for.
    pub fn missing(&self) -> &[NodeId] {
        match self {
            Readiness::Forming(nodes) | Readiness::NoQuorum(nodes) => nodes,
            _ => &[],
        }
    }

    /// A sentence for operators, with each awaited node as `name` shows it.
    pub fn describe(&self, name: impl Fn(NodeId) -> String) -> String {
        let nodes = self.missing().iter().map(|node| name(*node)).collect::<Vec<_>>().join(", ");
        match self {
            Readiness::Recovering => "recovering the data directory".into(),
            Readiness::Forming(_) => format!("waiting for {nodes} to form or join the cluster"),
            Readiness::NoQuorum(_) => format!("no metadata quorum: waiting for {nodes}"),
            Readiness::CatchingUp => "waiting for a controller and current metadata".into(),
            Readiness::Ready => "ready".into(),
            Readiness::Stopping => "shutting down".into(),
        }
    }
}

impl fmt::Display for Readiness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(|node| format!("node {}", node.0)))
    }
}
