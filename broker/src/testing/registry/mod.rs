//! The injected faults of a test broker, shared by all its nodes.

mod absences;
mod aimed;
mod applications;
mod hold;

pub use applications::{Applications, Restart};
pub(super) use hold::Hold;

use super::fault::{ActiveFault, Effect, Fault, FaultKind, Hit, Probe, When, glob_matches};
use super::history::History;
use super::responses::Scope;
use super::{Action, Operator, TestBroker};
use absences::Absences;
use aimed::{AimedActions, Launch};
use anyhow::{bail, ensure};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::error::ErrorCode;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// The most faults at a time; every request is checked against each.
const FAULTS_MAX: usize = 1000;
/// The most removed faults that are remembered.
const REMOVED_MAX: usize = 10_000;

/// The injected faults of one test broker.
pub struct FaultRegistry {
    seed: u64,
    inner: Mutex<Inner>,
    /// Counts hits, so that callers can wait for one.
    hits: watch::Sender<u64>,
    applications: Arc<Applications>,
}

#[derive(Default)]
struct Inner {
    faults: BTreeMap<u64, ActiveFault>,
    /// The definitions and hit counts of removed faults.
    removed: BTreeMap<u64, (Fault, u64)>,
    /// The number of the latest fault.
    injected: u64,
    /// The patterns of the client IDs that no fault hits.
    spared: Vec<String>,
    nodes: BTreeSet<i32>,
    actions: AimedActions,
    absences: Absences,
}

/// The result of a hit. Actions and restarts are reserved under the lock, so that neither `calm`
/// nor another node misses one, and are started outside of it.
enum Decision {
    Strike(Strike),
    Action(Launch),
    Absence(Launch, Duration),
    Restart { application: u64, restart: Restart },
}

/// What a connection must do about a fault.
pub(super) enum Strike {
    Error(Scope, ErrorCode),
    Delay(Duration),
    Throttle {
        fault: u64,
        bytes_per_second: u64,
    },
    Action(Hold),
    /// Waits for the eviction, and at least this long.
    Absence(Hold, Duration),
    Restart(Hold),
    Disconnect,
    Cut,
    Silence,
}

impl FaultRegistry {
    /// An empty registry. The seed determines which requests a probabilistic fault hits.
    pub(super) fn new(seed: u64) -> FaultRegistry {
        let (inner, hits, applications) = Default::default();
        FaultRegistry { seed, inner, hits, applications }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        // No update can leave the state inconsistent.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes a node known, so that faults may name it.
    pub(super) fn add_node(&self, node: i32) {
        self.inner().nodes.insert(node);
    }

    /// Sets who performs the actions of faults.
    pub(super) fn set_operator(&self, operator: Operator) {
        self.inner().actions.operator = Some(operator);
    }

    /// Exempts the clients whose IDs match one of `patterns` from all faults.
    pub fn spare(&self, patterns: Vec<String>) {
        self.inner().spared.extend(patterns);
    }

    /// The applications that a `restart` fault can restart.
    pub fn applications(&self) -> &Applications {
        &self.applications
    }

    /// Whether any application has a restart callback.
    pub fn has_applications(&self) -> bool {
        !self.applications.is_empty()
    }

    /// Lets the first fault that hits a request strike. `on_hit` gets its number beforehand.
    pub(super) fn strike(
        &self,
        probe: &Probe<'_>,
        history: &Arc<History>,
        on_hit: impl FnOnce(u64),
    ) -> Option<Strike> {
        let (fault, decision) = self.decide(probe)?;
        on_hit(fault);
        let strike = match decision {
            Decision::Strike(strike) => strike,
            Decision::Action(launch) => Strike::Action(launch.start(history)),
            Decision::Absence(launch, duration) => Strike::Absence(launch.start(history), duration),
            Decision::Restart { application, restart } => {
                Strike::Restart(self.applications.start(application, restart, history))
            }
        };
        self.hits.send_modify(|hits| *hits += 1);
        Some(strike)
    }

    /// The number of the first fault that hits a request, and what it does.
    fn decide(&self, probe: &Probe<'_>) -> Option<(u64, Decision)> {
        let (mut inner, client) = (self.inner(), probe.request.client);
        if inner.spared.iter().any(|pattern| glob_matches(pattern, client)) {
            return None;
        }
        if probe.when == When::Before {
            inner.actions.observe(probe.request);
            let held = inner.absences.hold(probe.request, probe.now);
            if let Some((fault, left)) = held.filter(|(fault, _)| inner.faults.contains_key(fault))
            {
                return Some((fault, Decision::Strike(Strike::Delay(left))));
            }
        }
        let Inner { faults, actions, .. } = &mut *inner;
        let (hit, application) = faults.iter_mut().find_map(|(number, active)| {
            if active.needs_member() && !actions.is_member(client) {
                return None;
            }
            let application = match active.fault.kind {
                FaultKind::Restart => Some(self.applications.idle(client)?),
                _ => None,
            };
            Some((active.apply((self.seed, *number), probe)?, application))
        })?;
        let Hit { fault, effect, scope } = hit;
        let strike = match effect {
            Effect::Error(code) => Strike::Error(scope, code),
            Effect::Delay(delay) => Strike::Delay(delay),
            Effect::Throttle(bytes_per_second) => Strike::Throttle { fault, bytes_per_second },
            Effect::Action(action) => {
                let launch = inner.actions.aim(&action, probe.request, &scope);
                return Some((fault, Decision::Action(launch)));
            }
            Effect::Absence(duration) => {
                inner.absences.begin(client, fault, probe.now, duration);
                let eviction = Action::Rebalance { group: None, member: None };
                let launch = inner.actions.aim(&eviction, probe.request, &scope);
                return Some((fault, Decision::Absence(launch, duration)));
            }
            Effect::Restart => {
                let reserve = |id| Some((id, self.applications.reserve(id)?));
                if let Some((application, number)) = application.and_then(reserve) {
                    let restart = restart(number, fault, probe, &scope);
                    return Some((fault, Decision::Restart { application, restart }));
                }
                // Its registration was removed just now.
                Strike::Disconnect
            }
            Effect::Disconnect => Strike::Disconnect,
            Effect::Cut => Strike::Cut,
            Effect::Silence => Strike::Silence,
        };
        Some((fault, Decision::Strike(strike)))
    }

    /// Whether an action that a fault has started is still running.
    pub(super) fn is_acting(&self) -> bool {
        self.inner().actions.is_busy()
    }

    /// Whether a fault has neither been removed nor expired.
    pub(super) fn is_in_force(&self, number: u64) -> bool {
        self.inner().faults.get(&number).is_some_and(|active| !active.has_expired(Instant::now()))
    }

    /// Injects a fault and returns its number.
    pub fn inject(&self, fault: Fault) -> anyhow::Result<u64> {
        let active = ActiveFault::new(fault).map_err(anyhow::Error::msg)?;
        let mut inner = self.inner();
        let (matches, nodes) = (&active.fault.matches, &inner.nodes);
        // Before the nodes have started, they are not known.
        let is_unknown = |id: &i32| !nodes.is_empty() && !nodes.contains(id);
        let ids = || nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        if let Some(node) = matches.node.filter(is_unknown) {
            bail!("match.node is {node}, but the node IDs are {}", ids());
        }
        if let FaultKind::Action(action) = &active.fault.kind
            && let Some(node) = action.nodes().into_iter().find(is_unknown)
        {
            bail!("the action names node {node}, but the node IDs are {}", ids());
        }
        // A pattern that matches the text of another, stars included, covers all that one matches.
        let client = matches.client.as_deref().unwrap_or("*");
        if let Some(spared) = inner.spared.iter().find(|spared| glob_matches(spared, client)) {
            bail!("the fault can never hit {client:?}, because the broker spares {spared:?}");
        }
        ensure!(
            inner.faults.len() < FAULTS_MAX,
            "there are {FAULTS_MAX} faults already; delete some"
        );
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

    /// Like [`FaultRegistry::faults`], including those that were removed.
    pub fn ever(&self) -> Vec<(u64, Fault, u64)> {
        let inner = self.inner();
        let removed = inner.removed.iter().map(|(number, (fault, hits))| (*number, fault, *hits));
        let active = inner.faults.iter().map(|(number, a)| (*number, &a.fault, a.hits));
        let all = removed.chain(active).map(|(number, fault, hits)| (number, fault.clone(), hits));
        let mut all: Vec<_> = all.collect();
        all.sort_by_key(|(number, ..)| *number);
        all
    }

    /// Removes a fault, or all with `None`. False if there is no such fault.
    pub fn cancel(&self, number: Option<u64>) -> bool {
        let mut inner = self.inner();
        let gone = match number {
            Some(number) => inner.faults.remove_entry(&number).into_iter().collect(),
            None => std::mem::take(&mut inner.faults),
        };
        let is_found = number.is_none() || !gone.is_empty();
        inner.removed.extend(gone.into_iter().map(|(number, a)| (number, (a.fault, a.hits))));
        while inner.removed.len() > REMOVED_MAX {
            inner.removed.pop_first();
        }
        // A waiter reads the faults while it holds the channel's lock.
        drop(inner);
        self.hits.send_modify(|_| {});
        is_found
    }

    /// A receiver that changes on every hit and removal.
    pub fn watch(&self) -> watch::Receiver<u64> {
        self.hits.subscribe()
    }
}

fn restart(number: u64, fault: u64, probe: &Probe<'_>, scope: &Scope) -> Restart {
    let (request, item) = (probe.request, scope.first.as_ref());
    Restart {
        number,
        fault,
        node: request.node,
        client: request.client.to_owned(),
        api: request.key.to_string(),
        when: probe.when,
        topic: item.and_then(|item| item.topic.as_deref()).map(str::to_owned),
        partition: item.and_then(|item| item.partition),
    }
}

impl TestBroker {
    /// Registers a callback that kills and restarts the application whose client IDs match
    /// `pattern`. A `restart` fault calls it on another thread, and holds the request until it
    /// returns, for at most a minute.
    pub fn on_restart(
        &self,
        pattern: &str,
        callback: impl FnMut() + Send + 'static,
    ) -> anyhow::Result<()> {
        let callback = Arc::new(Mutex::new(callback));
        self.faults().applications.add(pattern, None, Some(callback)).map(drop)
    }
}
