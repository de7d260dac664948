//! The thread of one node: it runs the event loop, and again after each stop or crash.

use super::DataImage;
use super::controlled::{ControlledMachine, HALTED};
use super::controls::{Controls, Halt};
use super::history::History;
use super::machine::FaultyMachine;
use super::memory::MemoryHost;
use super::nodes::Nodes;
use super::ports::NodePorts;
use super::registry::FaultRegistry;
use crate::jwks;
use crate::report::Reporting;
use crate::server::Setup;
use anyhow::Result;
use sordini_core::report::Readiness;
use sordini_net::{Listeners, NetError};
use std::sync::Arc;

/// The capacity of the in-memory disk.
pub(super) const DISK_BYTES: u64 = 2 << 30;

/// Everything that a node keeps across restarts, but for its disk.
pub(super) struct Node {
    pub setup: Setup,
    pub controls: Arc<Controls>,
    pub nodes: Nodes,
    pub ports: Arc<NodePorts>,
    pub registry: Arc<FaultRegistry>,
    pub history: Arc<History>,
    pub seed: u64,
    /// What node 1 starts with. All nodes get room for it.
    pub image: DataImage,
}

impl Node {
    /// Runs the node until it is ended or fails.
    pub fn run(self, mut listeners: Listeners) -> Result<()> {
        let Node { setup, controls, .. } = &self;
        let mut host = MemoryHost::new(DISK_BYTES + self.image.bytes(), controls.clone());
        host.token_endpoints = crate::sources::token_endpoints(&setup.config);
        if controls.id == 1 {
            host.load(&self.image);
        }
        // Services use whichever node is running, so to them a test broker is always ready.
        let mut gate = setup.gate(drop);
        gate.update(Readiness::Ready);
        let mut run = 0;
        let result = loop {
            if let Err(error) = self.run_once(&mut host, listeners, run) {
                break Err(error);
            }
            host.halt(controls.pending_halt() == Some(Halt::Crash));
            controls.halted();
            match controls.restart(|| self.ports.listen()) {
                Some(Ok(bound)) => (listeners, run) = (bound, run + 1),
                Some(Err(error)) => break Err(error),
                None => break Ok(()),
            }
        };
        gate.close();
        result.inspect_err(|error| {
            tracing::error!("the broker at {} failed: {error:#}", setup.addresses[0]);
        })
    }

    fn run_once(&self, host: &mut MemoryHost, listeners: Listeners, run: u64) -> Result<()> {
        let Node { setup, controls, .. } = self;
        host.boot();
        // A new core has no OAuth key sets, and no renewed secrets.
        setup.secrets.publish();
        host.refetch = jwks::follow(&setup.config, &setup.waker)?;
        let shard = setup.shard(&setup.machine_setup(self.seed_of(run)));
        let shard = ControlledMachine::new(shard, controls.clone(), self.nodes.clone());
        let (node, bytes_max) = (controls.id, setup.config.request_bytes_max);
        let shared = (self.registry.clone(), self.history.clone());
        let machine = FaultyMachine::new(shard, node, shared, bytes_max);
        let audit = crate::audit::TopicWriter::start(setup)?;
        let mut machine = Reporting::new(machine, Some(setup.reports.clone()), None, audit);
        let (waker, options) = (setup.waker.clone(), setup.options.clone());
        match sordini_net::run(&mut machine, host, listeners, waker, options) {
            Err(NetError::Fatal(why)) if why == HALTED => Ok(()),
            result => Ok(result.map(drop)?),
        }
    }

    /// Directory, process, topic and member IDs are random, so no two runs may share a seed.
    fn seed_of(&self, run: u64) -> [u8; 32] {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&self.seed.to_le_bytes());
        bytes[8..16].copy_from_slice(&run.to_le_bytes());
        bytes[16..20].copy_from_slice(&self.controls.id.to_le_bytes());
        bytes
    }
}

/// Also after a failure or a panic, nobody may go on waiting for the node.
impl Drop for Node {
    fn drop(&mut self) {
        self.controls.end();
        self.controls.halted();
    }
}
