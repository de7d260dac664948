//! An in-memory broker that fails on demand, for testing an application's error handling.
//!
//! ```
//! use sordini_broker::Builder;
//! use sordini_broker::client::{Producer, Record};
//! use sordini_broker::testing::{Fault, FaultKind};
//!
//! # fn main() -> sordini_broker::client::Result<()> {
//! let broker = Builder::ephemeral().topic("orders").start_in_memory(0)?;
//! let fault = Fault::new(FaultKind::Error("NOT_LEADER_OR_FOLLOWER".into())).api("Produce");
//! let fault = broker.faults().inject(fault)?;
//!
//! let mut producer = Producer::new(broker.connect()?, "orders", Default::default())?;
//! producer.send(Record::new(b"retried"))?;
//! assert_eq!(producer.close()?.records, 1);
//! assert_eq!(broker.faults().fault(fault).map(|(_, hits)| hits), Some(1));
//! # Ok(())
//! # }
//! ```

mod actions;
mod controlled;
mod controls;
mod exploration;
mod fault;
mod history;
mod machine;
mod memory;
mod registry;
mod responses;

pub use actions::Action;
pub use controls::DiskBehavior;
pub use exploration::{Exploration, Failure, Outcome, Verdict, explore, parse_faults, schedule};
pub use fault::{Fault, FaultKind, Matches, When, parse_duration};
pub use history::*;
pub use registry::FaultRegistry;

use crate::builder::Layout;
use crate::handle::wait_until_ready;
use crate::report::Reporting;
use crate::server::{BACKLOG, Setup};
use crate::{Bound, Broker, Builder, jwks};
use anyhow::{Context, Result, ensure};
use controlled::ControlledMachine;
use controls::Controls;
use machine::FaultyMachine;
use memory::MemoryHost;
use sordini_net::{Listeners, NetError};
use std::ops::Deref;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

/// The capacity of the in-memory disk.
const DISK_BYTES: u64 = 2 << 30;
/// How long the broker may take to start, or to apply an action.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A running in-memory broker. It dereferences to a [`Broker`], and stops when it is dropped.
pub struct TestBroker {
    broker: Broker,
    controls: Arc<Controls>,
    registry: Arc<FaultRegistry>,
    history: Arc<History>,
}

impl Builder {
    /// Starts a single broker without files, and waits until it is ready. `seed` determines all
    /// its random choices, and which requests a probabilistic fault hits.
    pub fn start_in_memory(mut self, seed: u64) -> Result<TestBroker> {
        ensure!(
            self.overrides.peers.is_none()
                && self.overrides.data.is_none()
                && self.recording.is_none(),
            "an in-memory broker has no peers, data directory or recording"
        );
        self.layout.fixed.extend(Layout::PLACEMENT);
        self.shutdown_timeout = Some(Duration::from_secs(1));
        let Bound { mut setup, listeners, .. } = self.data_dir("memory").bind()?;
        setup.config.disk_bytes = Some(DISK_BYTES);
        setup.options.linger = Duration::from_millis(200);
        setup.certificates.watch()?;
        let registry = Arc::new(FaultRegistry::new(seed));
        let (controls, history) = (Arc::<Controls>::default(), Arc::new(History::new()));
        let (shared, node) = ((registry.clone(), history.clone()), controls.clone());
        let (broker, ready) = Broker::new(&setup).spawn(move |ready| {
            let on_recovered = setup.on_recovered(move |result| drop(ready.send(result)));
            let mut host =
                MemoryHost::new(DISK_BYTES, node.clone(), setup.waker.clone(), on_recovered);
            host.refetch = jwks::follow(&setup.config, &setup.waker)?;
            run(&setup, host, listeners, &node, &shared, seed)
        })?;
        wait_until_ready(&[(&broker, ready)], TIMEOUT)?;
        Ok(TestBroker { broker, controls, registry, history })
    }
}

/// Runs the event loop, and restarts it after each injected crash.
fn run(
    setup: &Setup,
    mut host: MemoryHost,
    mut listeners: Listeners,
    controls: &Arc<Controls>,
    shared: &(Arc<FaultRegistry>, Arc<History>),
    seed: u64,
) -> Result<()> {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let (machine_setup, addresses) = (setup.machine_setup(bytes), listeners.addrs()?);
    loop {
        let shard = ControlledMachine::new(setup.shard(&machine_setup), controls.clone());
        let (node, bytes_max) = (setup.config.node_id.0, setup.config.request_bytes_max);
        let machine = FaultyMachine::new(shard, node, shared.clone(), bytes_max);
        let mut machine = Reporting::new(machine, Some(setup.reports.clone()), None);
        let (waker, options) = (setup.waker.clone(), setup.options.clone());
        match sordini_net::run(&mut machine, &mut host, listeners, waker, options) {
            Ok(_) => return Ok(()),
            Err(NetError::Fatal(_)) if controls.take_crash() => {
                tracing::info!("injected crash: restarting the broker at {}", setup.addresses[0]);
                host.crash();
                // The new core has lost the OAuth key sets.
                host.refetch = jwks::follow(&setup.config, &setup.waker)?;
                listeners = Listeners::bind(&addresses, BACKLOG)?;
            }
            Err(error) => {
                tracing::error!("the broker at {} failed: {error}", setup.addresses[0]);
                return Err(error.into());
            }
        }
    }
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

    /// Simulates a power loss: the broker restarts with only what was synced.
    pub fn crash(&self) {
        self.controls.crash();
        self.waker.ring();
    }

    /// Applies the effects of elapsed time, such as retention, without changing the clock.
    pub fn age(&self, by: Duration) -> Result<()> {
        let (done, is_done) = sync_channel(1);
        self.controls.age(by, done);
        self.waker.ring();
        is_done.recv_timeout(TIMEOUT).context("the broker is not responding")
    }

    /// Makes the disk full or slow, or restores it. The change is in effect when this returns.
    pub fn set_disk(&self, behavior: DiskBehavior) -> Result<()> {
        self.controls.set_disk_behavior(behavior);
        self.age(Duration::ZERO)
    }
}

impl Deref for TestBroker {
    type Target = Broker;

    fn deref(&self) -> &Broker {
        &self.broker
    }
}
