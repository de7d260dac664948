//! The injected faults of a test broker.

use super::fault::{ActiveFault, Effect, Fault, When};
use super::history::IncomingRequest;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::watch;

/// The most faults at a time; every request is checked against each.
const FAULTS_MAX: usize = 1000;

/// The injected faults of one test broker.
pub struct FaultRegistry {
    seed: u64,
    inner: Mutex<Inner>,
    /// Counts hits, so that callers can wait for one.
    hits: watch::Sender<u64>,
}

#[derive(Default)]
struct Inner {
    faults: BTreeMap<u64, ActiveFault>,
    /// The number of the latest fault.
    injected: u64,
}

impl FaultRegistry {
    /// An empty registry. The seed determines which requests a probabilistic fault hits.
    pub(super) fn new(seed: u64) -> FaultRegistry {
        FaultRegistry { seed, inner: Mutex::default(), hits: watch::Sender::new(0) }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        // No update can leave the state inconsistent.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The number and the effect of the fault that hits a request, if any.
    pub(super) fn decide(&self, seen: &IncomingRequest<'_>) -> Option<(u64, (When, Effect))> {
        let hit = self.inner().faults.iter_mut().find_map(|(number, fault)| {
            let effect = fault.apply((self.seed, *number), seen.key, seen.client, seen.subject)?;
            Some((*number, effect))
        })?;
        self.hits.send_modify(|hits| *hits += 1);
        Some(hit)
    }

    /// Injects a fault and returns its number.
    pub fn inject(&self, fault: Fault) -> anyhow::Result<u64> {
        let active = ActiveFault::new(fault).map_err(anyhow::Error::msg)?;
        let mut inner = self.inner();
        if inner.faults.len() >= FAULTS_MAX {
            anyhow::bail!("there are {FAULTS_MAX} faults already; delete some");
        }
        inner.injected += 1;
        let number = inner.injected;
        inner.faults.insert(number, active);
        Ok(number)
    }

    /// A fault and its hit count.
    pub fn fault(&self, number: u64) -> Option<(Fault, u64)> {
        self.inner().faults.get(&number).map(|active| (active.fault.clone(), active.hits))
    }

    /// The number, definition and hit count of every fault.
    pub fn faults(&self) -> Vec<(u64, Fault, u64)> {
        let inner = self.inner();
        let faults = inner.faults.iter();
        faults.map(|(number, active)| (*number, active.fault.clone(), active.hits)).collect()
    }

    /// Removes a fault, or all with `None`. False if there is no such fault.
    pub fn cancel(&self, number: Option<u64>) -> bool {
        let mut inner = self.inner();
        match number {
            Some(number) => inner.faults.remove(&number).is_some(),
            None => {
                inner.faults.clear();
                true
            }
        }
    }

    /// A receiver that changes on every hit.
    pub fn watch(&self) -> watch::Receiver<u64> {
        self.hits.subscribe()
    }
}
