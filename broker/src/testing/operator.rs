//! Performs actions. Those on nodes, links and disks are here.

use super::TIMEOUT;
use super::actions::{Action, duration, optional_duration};
use super::controls::{Controls, DiskBehavior, Halt, Phase};
use super::history::History;
use super::nodes::Nodes;
use super::registry::FaultRegistry;
use super::timers::{Target, Timers};
use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use sordini_client::{LocalBroker, error_chain, is_disconnected, is_retriable};
use sordini_core::seam::{Event, Machine};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

const GONE: &str = "the broker was stopped or deleted";

/// Performs actions on a test broker from any thread. It does not keep the broker alive.
#[derive(Clone)]
pub struct Operator(pub(super) Weak<Shared>);

impl Operator {
    /// Performs an action, waits until it has taken effect, and describes the result as JSON.
    pub fn perform(&self, action: &Action) -> Result<Value> {
        self.0.upgrade().context(GONE)?.perform(action)
    }
}

/// What actions need of a test broker.
pub(super) struct Shared {
    pub nodes: Nodes,
    /// Reaches every node, regardless of listeners, ACLs and faults.
    pub local: LocalBroker,
    pub bootstrap: String,
    pub timers: Timers,
    registry: Arc<FaultRegistry>,
    history: Arc<History>,
}

impl Shared {
    pub fn new(
        nodes: Nodes,
        (local, bootstrap): (LocalBroker, String),
        registry: Arc<FaultRegistry>,
        history: Arc<History>,
    ) -> Shared {
        Shared { nodes, local, bootstrap, timers: Timers::default(), registry, history }
    }

    pub fn perform(self: &Arc<Shared>, action: &Action) -> Result<Value> {
        action.check()?;
        self.require_alive()?;
        // First, so that the log has the action before its effects.
        self.history.event("action", json!(action));
        self.dispatch(action).inspect_err(|error| {
            self.history
                .event("action_failed", json!({ "action": action, "error": error_chain(error) }));
        })
    }

    fn dispatch(self: &Arc<Shared>, action: &Action) -> Result<Value> {
        match action {
            Action::Stop { node, duration } => {
                let stopped =
                    self.halt(*node, Halt::Orderly, true, optional_duration(duration)?)?;
                Ok(json!({ "stopped": stopped }))
            }
            Action::Crash { node, duration } => {
                let duration = optional_duration(duration)?;
                let nodes = self.halt(*node, Halt::Crash, duration.is_some(), duration)?;
                Ok(json!({ "crashed": self.bootstrap, "nodes": nodes }))
            }
            Action::Start { node } => {
                let started = self.start(self.nodes.select(*node)?)?;
                self.settle()?;
                Ok(json!({ "started": started }))
            }
            Action::Cut { node, between, duration } => {
                ensure!(self.nodes.all().len() > 1, "a single node has no links; set nodes to 3");
                ensure!(node.is_some() || between.is_some(), "cut needs node or between");
                let links = self.links(*node, *between)?;
                self.set_links(&links, true, optional_duration(duration)?)?;
                self.settle()?;
                Ok(json!({ "cut": links }))
            }
            Action::Heal { node, between } => {
                let healed = self.set_links(&self.links(*node, *between)?, false, None)?;
                self.settle()?;
                Ok(json!({ "healed": healed }))
            }
            Action::Disk { node, full, delay, duration } => {
                let late = optional_duration(delay)?.unwrap_or_default();
                let behavior = DiskBehavior { is_full: *full, delay: late };
                self.set_disks(self.nodes.select(*node)?, behavior, optional_duration(duration)?)?;
                Ok(json!({ "full": full, "delay": delay }))
            }
            Action::MoveLeader { topic, partition, to } => {
                self.move_leader(required(topic, "topic")?, partition.unwrap_or(0), *to)
            }
            Action::MoveCoordinator { group: Some(group), to, .. } => {
                self.move_group_coordinator(group, *to)
            }
            Action::MoveCoordinator { transactional_id, to, .. } => {
                let id = required(transactional_id, "group or transactional_id")?;
                self.move_transaction_coordinator(id, *to)
            }
            Action::Rebalance { group, member } => {
                self.rebalance(required(group, "group")?, member.as_deref())
            }
            Action::Fence { transactional_id } => {
                self.fence(required(transactional_id, "transactional_id")?)
            }
            Action::Hang { topic, partition } => {
                self.hang(required(topic, "topic")?, partition.unwrap_or(0))
            }
            Action::Age { by } => {
                let time = duration(by)?;
                self.require_majority()?;
                for node in self.nodes.all() {
                    node.run(move |shard, now, out| {
                        if shard.node().stage() == sordini_core::node::Stage::Serving {
                            shard.age(now, time, out);
                        }
                    });
                }
                Ok(json!({ "aged_by": by }))
            }
            Action::Calm {} => {
                self.registry.cancel(None);
                self.poll(|| Ok(self.registry.is_acting().then(|| "a fault is acting".into())))?;
                self.set_links(&self.links(None, None)?, false, None)?;
                self.set_disks(self.nodes.all(), DiskBehavior::default(), None)?;
                self.start(self.nodes.all())?;
                self.settle()?;
                Ok(json!({ "calm": true }))
            }
        }
    }

    /// Halts nodes, and returns those that were running.
    fn halt(
        self: &Arc<Shared>,
        node: Option<i32>,
        halt: Halt,
        stays_down: bool,
        duration: Option<Duration>,
    ) -> Result<Vec<i32>> {
        let (nodes, mut halted) = (self.nodes.select(node)?, Vec::new());
        for node in nodes {
            // A node that was to start later stays down at least as long as this action asks.
            let was_timed = stays_down && self.timers.cancel(Target::Node(node.id));
            halted.push((node, node.halt(halt, stays_down), was_timed));
        }
        for (node, runs, _) in &halted {
            runs.map_or(Ok(()), |runs| node.wait_for_halt(runs, TIMEOUT))?;
        }
        for (node, runs, was_timed) in &halted {
            if runs.is_some() || *was_timed {
                self.undo_after(Target::Node(node.id), duration)?;
            }
            node.wait_for(Phase::Starting, TIMEOUT)?;
        }
        self.settle()?;
        Ok(halted.iter().filter(|(_, runs, _)| runs.is_some()).map(|(node, ..)| node.id).collect())
    }

    /// Starts nodes, and returns those that were stopped.
    fn start(&self, nodes: &[Arc<Controls>]) -> Result<Vec<i32>> {
        nodes.iter().for_each(|node| _ = self.timers.cancel(Target::Node(node.id)));
        let started = nodes.iter().filter(|node| node.start()).map(|node| node.id).collect();
        nodes.iter().try_for_each(|node| node.wait_for(Phase::Starting, TIMEOUT))?;
        Ok(started)
    }

    /// One link, those of a node, or all; each with the lower ID first.
    fn links(&self, node: Option<i32>, between: Option<[i32; 2]>) -> Result<Vec<[i32; 2]>> {
        let named: Vec<i32> = node.into_iter().chain(between.into_iter().flatten()).collect();
        named.iter().try_for_each(|id| self.nodes.get(*id).map(drop))?;
        let ids = || self.nodes.all().iter().map(|node| node.id);
        let all = ids().flat_map(|a| ids().filter(move |b| a < *b).map(move |b| [a, b]));
        Ok(all.filter(|link| named.iter().all(|id| link.contains(id))).collect())
    }

    /// Cuts or heals links, and returns those that have changed.
    fn set_links(
        self: &Arc<Shared>,
        links: &[[i32; 2]],
        is_cut: bool,
        duration: Option<Duration>,
    ) -> Result<Vec<[i32; 2]>> {
        let mut changed = Vec::new();
        for &[a, b] in links {
            let was_timed = self.timers.cancel(Target::Link(a, b));
            self.nodes.get(a)?.set_cut(b, is_cut);
            let is_change = self.nodes.get(b)?.set_cut(a, is_cut);
            changed.extend(is_change.then_some([a, b]));
            if is_change || was_timed {
                self.undo_after(Target::Link(a, b), duration)?;
            }
        }
        // A node closes the connections at the end of its next turn.
        self.nodes.all().iter().for_each(|node| _ = node.run(|_, _, _| ()));
        Ok(changed)
    }

    pub fn set_disks(
        self: &Arc<Shared>,
        nodes: &[Arc<Controls>],
        behavior: DiskBehavior,
        duration: Option<Duration>,
    ) -> Result<()> {
        for node in nodes {
            self.timers.cancel(Target::Disk(node.id));
            node.set_disk_behavior(behavior);
            // The storage looks at the free space in a tick.
            node.run(|shard, now, out| shard.step(now, Event::Tick, out));
            self.undo_after(Target::Disk(node.id), duration)?;
        }
        Ok(())
    }

    fn undo_after(self: &Arc<Shared>, target: Target, duration: Option<Duration>) -> Result<()> {
        let Some(duration) = duration else { return Ok(()) };
        let shared = Arc::downgrade(self);
        self.timers.set(target, duration, move |target| {
            if let Some(Err(error)) = shared.upgrade().map(|shared| shared.undo(target)) {
                tracing::debug!("cannot undo an action: {error:#}");
            }
        })
    }

    /// Does not wait for leaders, since other timers may be due.
    fn undo(self: &Arc<Shared>, target: Target) -> Result<()> {
        match target {
            Target::Node(id) => {
                self.history.event("action", json!(Action::Start { node: Some(id) }));
                self.nodes.get(id)?.start();
            }
            Target::Link(a, b) => {
                self.history
                    .event("action", json!(Action::Heal { node: None, between: Some([a, b]) }));
                self.set_links(&[[a, b]], false, None)?;
            }
            Target::Disk(id) => {
                let node = Some(id);
                let action = Action::Disk { node, full: false, delay: None, duration: None };
                self.history.event("action", json!(action));
                self.set_disks(self.nodes.select(node)?, DiskBehavior::default(), None)?;
            }
        }
        Ok(())
    }

    fn require_alive(&self) -> Result<()> {
        ensure!(!self.nodes.all().iter().any(|node| node.is_ended()), GONE);
        Ok(())
    }

    /// Fails at once where a request could only time out.
    pub fn require_majority(&self) -> Result<()> {
        ensure!(
            !self.nodes.majority().is_empty(),
            "no majority of the nodes is running and connected; start or heal them first"
        );
        Ok(())
    }

    /// Repeats `attempt` until it says that nothing is pending any more.
    pub fn poll(&self, mut attempt: impl FnMut() -> Result<Option<String>>) -> Result<()> {
        let started = Instant::now();
        while let Some(pending) = attempt()? {
            self.require_alive()?;
            let waited = started.elapsed();
            if waited > TIMEOUT {
                bail!("gave up after {} s: {pending}", TIMEOUT.as_secs());
            }
            let (min, max) = (Duration::from_micros(200), Duration::from_millis(20));
            std::thread::sleep((waited / 8).clamp(min, max));
        }
        Ok(())
    }

    /// Repeats `attempt` after disconnects and retriable errors.
    pub fn retry<T>(&self, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
        let mut result = None;
        self.poll(|| {
            self.require_majority()?;
            match attempt() {
                Ok(done) => result = Some(done),
                Err(error) if is_disconnected(&error) || is_retriable(&error) => {
                    return Ok(Some(error_chain(&error)));
                }
                Err(error) => return Err(error),
            }
            Ok(None)
        })?;
        Ok(result.expect("polling ends with a result"))
    }
}

fn required<'a>(field: &'a Option<String>, name: &str) -> Result<&'a str> {
    let value = field.as_deref().with_context(|| format!("this action needs {name}"))?;
    let len = value.len();
    ensure!((1..=i16::MAX as usize).contains(&len), "{name} must have 1 to 32767 bytes, not {len}");
    Ok(value)
}
