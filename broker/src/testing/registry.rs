//! State shared between a test and its broker: injected faults and the request log.

use super::fault::{ActiveFault, Effect, Fault, When};
use super::responses::Subject;
use serde::Serialize;
use sordini_core::seam::Mono;
use sordini_wire::api::ApiKey;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::SyncSender;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;

/// The request log keeps this many of the latest entries.
const LINES_MAX: usize = 100_000;
/// The most faults at a time; every request is checked against each.
const FAULTS_MAX: usize = 1000;

/// The injected faults and the request log of one test broker.
pub struct FaultRegistry {
    seed: u64,
    inner: Mutex<Inner>,
    /// Counts hits, so that callers can wait for one.
    hits: watch::Sender<u64>,
    /// Whether a crash is pending.
    crashes: AtomicBool,
    /// Pending aging, and who waits for it.
    ages: Mutex<Option<(Duration, SyncSender<()>)>>,
    disk: Mutex<Disk>,
}

/// The behaviour of the in-memory disk.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskBehavior {
    /// It reports no free space.
    pub is_full: bool,
    /// The latency of each operation.
    pub delay: Duration,
}

#[derive(Default)]
struct Disk {
    behavior: DiskBehavior,
    /// When the next operation completes, if one is pending.
    due: Option<Mono>,
}

#[derive(Default)]
struct Inner {
    faults: BTreeMap<u64, ActiveFault>,
    /// The number of the latest fault.
    injected: u64,
    log: VecDeque<LogEntry>,
    /// The number of the latest log entry.
    lines: u64,
}

/// An incoming request.
pub(super) struct IncomingRequest<'a> {
    /// The client ID.
    pub client: &'a str,
    /// The API.
    pub key: ApiKey,
    /// The API version.
    pub version: i16,
    /// The resources that it names.
    pub subject: &'a Subject,
}

/// An entry of the request log. Apart from `ms`, two runs of a test produce the same entries.
#[derive(Clone, Debug, Serialize)]
pub struct LogEntry {
    /// The entry's number, starting at 1.
    pub line: u64,
    /// Milliseconds since the broker started.
    pub ms: u64,
    /// The client ID.
    pub client: String,
    /// The name of the API.
    pub api: String,
    /// The API version.
    pub version: i16,
    /// The topics that the request names.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<String>,
    /// The group ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The transactional ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transactional_id: Option<String>,
    /// The fault that hit it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<u64>,
}

impl FaultRegistry {
    /// An empty registry. The seed determines which requests a probabilistic fault hits.
    pub(super) fn new(seed: u64) -> FaultRegistry {
        FaultRegistry {
            seed,
            inner: Mutex::default(),
            hits: watch::Sender::new(0),
            crashes: AtomicBool::new(false),
            ages: Mutex::default(),
            disk: Mutex::default(),
        }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        // No update can leave the state inconsistent.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Logs a request and returns the fault that hits it, if any.
    pub(super) fn decide(&self, now: Mono, seen: &IncomingRequest<'_>) -> Option<(When, Effect)> {
        let mut inner = self.inner();
        let Inner { faults, log, lines, .. } = &mut *inner;
        let hit = faults.iter_mut().find_map(|(number, fault)| {
            let effect = fault.apply((self.seed, *number), seen.key, seen.client, seen.subject)?;
            Some((*number, effect))
        });
        *lines += 1;
        let mut topics: Vec<String> = seen.subject.topics.iter().map(ToString::to_string).collect();
        topics.sort();
        log.push_back(LogEntry {
            line: *lines,
            ms: now.0 / 1_000_000,
            client: seen.client.to_owned(),
            api: seen.key.to_string(),
            version: seen.version,
            topics,
            group: seen.subject.group.as_ref().map(ToString::to_string),
            transactional_id: seen.subject.transactional_id.as_ref().map(ToString::to_string),
            fault: hit.map(|(number, _)| number),
        });
        if log.len() > LINES_MAX {
            log.pop_front();
        }
        drop(inner);
        let (_, effect) = hit?;
        self.hits.send_modify(|hits| *hits += 1);
        Some(effect)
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

    /// Requests a simulated power loss.
    pub(super) fn crash(&self) {
        self.crashes.store(true, Ordering::SeqCst);
    }

    /// Whether a crash is pending.
    pub(super) fn is_crash_pending(&self) -> bool {
        self.crashes.load(Ordering::SeqCst)
    }

    /// Clears a pending crash, and returns whether there was one.
    pub(super) fn take_crash(&self) -> bool {
        self.crashes.swap(false, Ordering::SeqCst)
    }

    /// Requests aging; `done` is signalled when it has been applied.
    pub(super) fn age(&self, by: Duration, done: SyncSender<()>) {
        *self.ages.lock().unwrap_or_else(PoisonError::into_inner) = Some((by, done));
    }

    /// Takes the pending aging.
    pub(super) fn take_age(&self) -> Option<(Duration, SyncSender<()>)> {
        self.ages.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    fn disk(&self) -> MutexGuard<'_, Disk> {
        self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The disk's current behaviour.
    pub(super) fn disk_behavior(&self) -> DiskBehavior {
        self.disk().behavior
    }

    /// Sets the disk's behaviour.
    pub(super) fn set_disk_behavior(&self, behavior: DiskBehavior) {
        self.disk().behavior = behavior;
    }

    /// Records when the disk's next operation completes.
    pub(super) fn set_disk_due(&self, due: Option<Mono>) {
        self.disk().due = due;
    }

    /// When the event loop must next run on behalf of the registry.
    pub(super) fn deadline(&self) -> Option<Mono> {
        let is_aged = self.ages.lock().unwrap_or_else(PoisonError::into_inner).is_some();
        match self.is_crash_pending() || is_aged {
            true => Some(Mono(0)),
            false => self.disk().due,
        }
    }

    /// A receiver that changes on every hit.
    pub fn watch(&self) -> watch::Receiver<u64> {
        self.hits.subscribe()
    }

    /// The log entries with a number above `after`.
    pub fn log(&self, after: u64) -> Vec<LogEntry> {
        self.inner().log.iter().filter(|line| line.line > after).cloned().collect()
    }
}
