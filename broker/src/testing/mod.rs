//! An in-memory broker that fails on demand, for testing an application's error handling.
//!
//! ```
//! use sordini_broker::Builder;
//! use sordini_broker::client::{Cluster, Producer, Record};
//! use sordini_broker::testing::{Fault, FaultKind};
//!
//! # fn main() -> sordini_broker::client::Result<()> {
//! let broker = Builder::ephemeral().topic("orders").start_in_memory(0)?;
//! let fault = Fault::new(FaultKind::Error("NOT_LEADER_OR_FOLLOWER".into())).api("Produce");
//! let fault = broker.faults().inject(fault)?;
//!
//! // Faults do not hit the in-process client of `Broker::connect`.
//! let cluster = Cluster::connect(&broker.bootstrap_servers().parse()?, Default::default())?;
//! let mut producer = Producer::new(cluster, "orders", Default::default())?;
//! producer.send(Record::new(b"retried"))?;
//! assert_eq!(producer.close()?.records, 1);
//! assert_eq!(broker.faults().fault(fault).map(|(_, hits)| hits), Some(1));
//! # Ok(())
//! # }
//! ```

mod actions;
mod clients;
mod controlled;
mod controls;
mod exploration;
mod fault;
mod history;
mod image;
mod leaders;
mod logins;
mod machine;
mod memory;
mod node;
mod nodes;
mod operator;
mod ports;
mod registry;
mod responses;
mod start;
mod timers;

pub use actions::{Action, Aim};
pub use controls::DiskBehavior;
pub use exploration::{Exploration, Failure, Outcome, Verdict, explore, parse_faults, schedule};
pub use fault::{Fault, FaultKind, Matches, When, parse_duration};
pub use history::*;
pub use image::DataImage;
pub use operator::Operator;
pub use registry::{Applications, FaultRegistry, Restart};

use crate::Broker;
use anyhow::Result;
use operator::Shared;
use ports::NodePorts;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

/// How long the broker may take to start, or an action to take effect.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A running in-memory broker of one or more nodes. It stops when it is dropped.
///
/// It dereferences to the [`Broker`] of its first node, whose in-process clients reach all nodes.
pub struct TestBroker {
    brokers: Vec<Broker>,
    shared: Arc<Shared>,
    ports: Vec<Arc<NodePorts>>,
    registry: Arc<FaultRegistry>,
    history: Arc<History>,
}

/// A node of a [`TestBroker`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodeInfo {
    /// The node ID.
    pub id: i32,
    /// The bound address of its first listener.
    pub bootstrap: SocketAddr,
    /// The bound address of each listener, by name.
    pub listeners: BTreeMap<String, SocketAddr>,
    /// False while it is stopped.
    pub running: bool,
}

impl TestBroker {
    /// Its request log.
    pub fn history(&self) -> &Arc<History> {
        &self.history
    }

    /// Its injected faults.
    pub fn faults(&self) -> &Arc<FaultRegistry> {
        &self.registry
    }

    /// Its nodes, in the order of their IDs.
    pub fn nodes(&self) -> Vec<NodeInfo> {
        let all = self.shared.nodes.all().iter().zip(&self.ports);
        all.map(|(node, ports)| NodeInfo {
            id: node.id,
            bootstrap: ports.clients[0].1,
            listeners: ports.clients.iter().cloned().collect(),
            running: node.is_running(),
        })
        .collect()
    }

    /// The value for a client's `bootstrap.servers`, with all nodes.
    pub fn bootstrap_servers(&self) -> String {
        self.shared.bootstrap.clone()
    }

    /// A handle that performs actions, and does not keep the broker alive.
    pub fn operator(&self) -> Operator {
        Operator(Arc::downgrade(&self.shared))
    }

    /// Performs an action, waits until it has taken effect, and describes the result as JSON.
    pub fn perform(&self, action: &Action) -> Result<Value> {
        self.shared.perform(action)
    }

    /// Simulates a power loss: all running nodes restart with only what was synced.
    pub fn crash(&self) -> Result<()> {
        self.perform(&Action::Crash { node: None, duration: None }).map(drop)
    }

    /// Applies the effects of elapsed time, such as retention, without changing the clock.
    pub fn age(&self, by: Duration) -> Result<()> {
        self.perform(&Action::Age { by: format!("{}ms", by.as_millis()) }).map(drop)
    }

    /// Makes all disks full or slow, or restores them.
    pub fn set_disk(&self, DiskBehavior { is_full, delay }: DiskBehavior) -> Result<()> {
        let delay = (!delay.is_zero()).then(|| format!("{}ms", delay.as_micros().div_ceil(1000)));
        self.perform(&Action::Disk { node: None, full: is_full, delay, duration: None }).map(drop)
    }

    /// Ends all nodes for good, and waits for their threads. The first call returns the error that
    /// ended a node, if any.
    pub fn stop(&self) -> Result<()> {
        self.end();
        let results: Vec<Result<()>> = self.brokers.iter().map(Broker::stop).collect();
        results.into_iter().collect()
    }

    /// Ends all nodes at once; one by one, the rest would elect new leaders each time.
    fn end(&self) {
        self.shared.timers.clear();
        self.shared.nodes.all().iter().for_each(|node| node.end());
    }
}

impl Drop for TestBroker {
    fn drop(&mut self) {
        self.end();
    }
}

impl Deref for TestBroker {
    type Target = Broker;

    fn deref(&self) -> &Broker {
        &self.brokers[0]
    }
}
