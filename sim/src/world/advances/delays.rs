//! The causes of delay: the state of each node, and which logs it touches.
//!
//! A log has a cause while its healthy replicas are too few, while its leader is impaired, or when
//! one of its nodes has just changed. A follower that stays down, full or slow is no cause.

use crate::heap::{MS, Nanos, SECOND};
use crate::load::unclean;
use crate::world::causes::OF_LINKS;
use crate::world::{Node, World};
use sordini_core::config::throttle::ThrottledReplicas;
use sordini_core::metadata::Metadata;
use sordini_core::node::coordinators::partition_of;
use sordini_core::node::groups::OFFSETS_TOPIC;
use sordini_core::partition::Partition;
use sordini_log::{LogId, Room};
use sordini_raft::consensus::{Configuration, ReplicaId};

/// What the brokers' own heartbeats, elections and retries may take after a clean failure.
pub(super) const RECOVERY: Nanos = 5 * SECOND;
/// What they may take in addition after a node, a link or the store has half worked: they must
/// first find that out, and then distrust it for a while.
const DIAGNOSIS: Nanos = 15 * SECOND;
/// The operations of network, disk and workers that one step may take in a row.
const STEPS: u64 = 50;
/// A node that adds no more than this to an operation is slow, but must do its work.
const SLOW_MAX: Nanos = 30 * MS;
/// How long a node may go on refusing writes after its disk has refused one.
const SPACE_RETRY: Nanos = 6 * SECOND;

/// Faults that delay no broker.
const HARMLESS: &[&str] = &["checkpoint", "client_cut", "hard_links", "net_flip", "net_slow"];
/// Faults that are judged by the node's state: whether it runs, its latency, its free space.
const MEASURED: &[&str] =
    &["disk_full", "disk_slow", "net_delay", "power_loss", "process_crash", "process_stop"];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum State {
    Healthy,
    /// Its disk is within the reserve, but takes writes.
    Full,
    #[default]
    Down,
    /// It runs, but starts, stops, or is under a fault.
    Impaired,
}

/// What a party does with a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Produce,
    /// Everything that must work on a full disk.
    Serve,
}

/// How long a party without a cause may wait.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Allowance {
    /// For the brokers' timers.
    pub timers: Nanos,
    /// The latency of the slowest node that it needs.
    pub latency: Nanos,
    /// Whether the disk or the workers of such a node are at work. That time is not charged.
    pub is_busy: bool,
}

impl Allowance {
    pub fn bound(self) -> Nanos {
        self.timers + STEPS * self.latency
    }

    /// For a party that needs both.
    pub fn and(self, other: Allowance) -> Allowance {
        Allowance {
            timers: self.timers.max(other.timers),
            latency: self.latency.max(other.latency),
            is_busy: self.is_busy || other.is_busy,
        }
    }

    /// With a further interval or backoff.
    pub fn plus(self, time: Nanos) -> Allowance {
        Allowance { timers: self.timers + time, ..self }
    }
}

#[derive(Clone, Debug, Default)]
struct Status {
    state: State,
    life: u32,
    /// Whether a fault has struck it since the last look.
    is_struck: bool,
    /// Whether its state has changed between the last two looks.
    has_changed: bool,
    /// When it last half worked.
    suspect_at: Option<Nanos>,
    /// The writes that its disk has refused, and when it last did.
    refusals: (u64, Option<Nanos>),
    allowance: Allowance,
}

/// The causes as of the last look.
#[derive(Clone, Debug, Default)]
pub(super) struct Delays {
    nodes: Vec<Status>,
    /// The running node with the newest metadata.
    informed: Option<usize>,
    /// When the object store last had a fault.
    store_at: Option<Nanos>,
    /// When the look before the last was.
    since: Nanos,
}

fn is_of_store(fault: &str) -> bool {
    fault.starts_with("store_")
}

impl World {
    /// A fault strikes, which may be over before the next look.
    pub(in crate::world) fn note_delay(&mut self, id: u32, fault: &str) {
        let (now, delays) = (self.now, &mut self.advances.delays);
        delays.nodes.resize(self.nodes.len(), Status::default());
        if is_of_store(fault) {
            delays.store_at = Some(now);
        } else if !HARMLESS.contains(&fault) {
            let all = delays.nodes.iter_mut().enumerate();
            for (_, status) in all.filter(|(n, _)| *n == id as usize || OF_LINKS.contains(&fault)) {
                status.is_struck = true;
                status.suspect_at =
                    status.suspect_at.max((!MEASURED.contains(&fault)).then_some(now));
            }
        }
    }

    /// Whether a node has too little free space to take records.
    fn is_short_of_space(&self, node: &Node) -> bool {
        let sizes = &self.scenario.storage;
        // Records that are only in the journal count against the free space.
        let is_read_only = node.up && node.shard.node().room() == Room::ReadOnly;
        let unwritten = if is_read_only { sizes.backlog_bytes_max } else { 0 };
        node.platter.free() <= sizes.reserve_bytes + sizes.reserve_bytes / 4 + unwritten
    }

    /// Whether an active fault other than a measured one affects a node.
    fn is_under_fault(&self, id: u32) -> bool {
        let mut active = self.strikes.iter().filter_map(|s| Some((s.spec, s.hit.as_ref()?)));
        active.any(|(spec, hit)| {
            let name = self.scenario.faults[spec].name();
            let counts =
                !(HARMLESS.contains(&name) || MEASURED.contains(&name) || is_of_store(name));
            counts && (hit.node == id || self.wires.affects_others(hit.n, hit.node))
        })
    }

    /// What faults add to one operation of a node.
    fn added_latency(&self, node: &Node) -> Nanos {
        let pace = &self.scenario.pace;
        let disk = (node.disk_factor - 1).saturating_mul(pace.sync.max(pace.disk));
        let pending = node.slow_until.saturating_sub(self.now) / 4;
        disk.max(pending) + node.net_more + node.net_delay + node.net_tail
    }

    /// Whether a node half works, as far as its machine is concerned.
    fn is_suspect(&self, node: &Node) -> bool {
        let platter = &node.platter;
        let is_damaged = !platter.is_sound() || platter.may_lie() || node.is_older_copy;
        // No other node can repair what a single one has read.
        let is_harmed = node.ruined || !self.scenario.cluster && platter.counts.bites > 0;
        is_damaged
            || is_harmed
            || self.added_latency(node) > SLOW_MAX
            || self.is_under_fault(node.id)
    }

    /// Whether a node is in the cluster, and can follow the metadata log without a snapshot.
    fn is_established(&self, node: &Node) -> bool {
        let (fleet, core) = (&self.ledger.fleet, node.shard.node());
        let controller = self.leader(LogId::METADATA).map(|leader| leader.shard.node());
        let start =
            controller.and_then(|c| c.partitions().get(&LogId::METADATA)).map(|p| p.start());
        // In the middle of a procedure, the nodes may not know each other's addresses.
        let is_operated = self.stormy && fleet.operator.is_some();
        !self.scenario.cluster
            || fleet.members.contains(&node.id)
                && !fleet.leaving.contains(&node.id)
                && !is_operated
                && start.is_none_or(|start| start <= core.metadata().end())
    }
}

impl Delays {
    /// Assesses the nodes and the store. The previous look was at `since`.
    pub fn update(&mut self, world: &World, since: Nanos) {
        let (now, pace) = (world.now, &world.scenario.pace);
        self.since = since;
        self.nodes.resize(world.nodes.len(), Status::default());
        for (node, status) in world.nodes.iter().zip(&mut self.nodes) {
            let refusals = node.platter.counts.full + node.platter.counts.refused;
            if refusals != status.refusals.0 {
                status.refusals = (refusals, Some(now));
            }
            let is_short = world.is_short_of_space(node);
            let is_exhausted = status.refusals.1.is_some_and(|at| now < at + SPACE_RETRY)
                || is_short && node.platter.free() <= world.scenario.storage.reserve_bytes / 2;
            let is_suspect = node.up && (is_exhausted || world.is_suspect(node));
            let state = match () {
                () if !node.up => State::Down,
                () if is_suspect || !node.listening || node.stopping => State::Impaired,
                () if !world.is_established(node) => State::Impaired,
                () if is_short => State::Full,
                () => State::Healthy,
            };
            status.has_changed = std::mem::take(&mut status.is_struck)
                || (state, node.life) != (status.state, status.life);
            (status.state, status.life) = (state, node.life);
            status.suspect_at = status.suspect_at.max(is_suspect.then_some(now));
            let was_suspect = status.suspect_at.is_some_and(|at| now < at + DIAGNOSIS);
            let latency = pace.sync + pace.disk + pace.net + pace.work + pace.turn;
            let works = matches!(state, State::Healthy | State::Full);
            status.allowance = Allowance {
                timers: RECOVERY
                    + if was_suspect && world.scenario.cluster { DIAGNOSIS } else { 0 },
                latency: latency + if works { world.added_latency(node) } else { 0 },
                is_busy: works && (node.platter.ready() > 0 || !node.jobs.is_empty()),
            };
        }
        let serving = world.nodes.iter().filter(|node| node.listening);
        let informed = serving.max_by_key(|node| node.shard.node().metadata().end());
        self.informed = informed.map(|node| node.id as usize);

        let store = &world.store;
        let has_fault = !store.faults.is_empty()
            || !store.lying.is_empty()
            || !store.wrong.is_empty()
            || !store.link.rates.is_empty()
            || store.losses.keys().next().is_some()
            || world.was_store_troubled(since)
            || world.was_store_slow(since)
            || world.ledger.causes.was_any_keyless(since);
        self.store_at = self.store_at.max(has_fault.then_some(now));
    }

    /// The newest metadata.
    pub fn metadata<'a>(&self, world: &'a World) -> Option<&'a Metadata> {
        self.informed.map(|index| &**world.nodes[index].shard.node().metadata())
    }

    /// For a party that needs this node itself.
    pub fn node(&self, id: u32, access: Access) -> Option<Allowance> {
        let status = &self.nodes[id as usize];
        let is_able = match status.state {
            State::Healthy => true,
            State::Full => access == Access::Serve,
            State::Down | State::Impaired => false,
        };
        (is_able && !status.has_changed).then_some(status.allowance)
    }

    /// For one that needs every member of the cluster.
    pub fn all_nodes(&self, world: &World) -> Option<Allowance> {
        let mut all = world.members().map(|node| self.node(node.id, Access::Produce));
        all.try_fold(Allowance::default(), |sum, one| Some(sum.and(one?)))
    }

    /// For one that needs a log, and with it the metadata.
    pub fn log(&self, world: &World, log: LogId, access: Access) -> Option<Allowance> {
        let metadata = self.quorum(world, LogId::METADATA, Access::Serve)?;
        Some(metadata.and(self.quorum(world, log, access)?))
    }

    /// For one that needs the coordinator of a group.
    pub fn coordinator(&self, world: &World, group: &str) -> Option<Allowance> {
        match self.metadata(world)?.topic(OFFSETS_TOPIC) {
            Some(topic) => {
                let partition = topic.partition(partition_of(group, topic.partitions.len()))?;
                self.log(world, partition.log, Access::Serve)
            }
            None => self.all_nodes(world),
        }
    }

    /// For one that may need any log, and the messages between coordinators and leaders.
    pub fn all_logs(&self, world: &World, access: Access) -> Option<Allowance> {
        // Their loss is a fault that never ends.
        if world.scenario.limits.messages_astray > 0 {
            return None;
        }
        let partitions = self.metadata(world)?.topics().flat_map(|topic| &topic.partitions);
        let mut all = partitions.map(|partition| self.quorum(world, partition.log, access));
        let metadata = self.quorum(world, LogId::METADATA, Access::Serve)?;
        all.try_fold(metadata, |sum, one| Some(sum.and(one?)))
    }

    /// For one that needs the object store, if there is any.
    pub fn store(&self, world: &World) -> Option<Allowance> {
        let timers = match self.store_at {
            Some(at) if at >= self.since => return None,
            Some(at) if world.now < at + DIAGNOSIS => RECOVERY + DIAGNOSIS,
            _ => RECOVERY,
        };
        let latency = if world.ledger.is_tiered { 2 * world.scenario.pace.store } else { 0 };
        Some(Allowance { timers, latency, is_busy: false })
    }

    /// Whether the object store has ever had a fault.
    pub fn had_store_fault(&self) -> bool {
        self.store_at.is_some()
    }

    fn quorum(&self, world: &World, log: LogId, access: Access) -> Option<Allowance> {
        let replica_on = |id: usize| {
            let node = world.nodes.get(id).filter(|node| node.up)?;
            node.shard.node().partitions().get(&log).map(|partition| (node, partition))
        };
        let replicas = (0..world.nodes.len()).filter_map(replica_on);
        if replicas.clone().any(|(node, partition)| is_held_up(world, node, partition)) {
            return None;
        }
        if !world.scenario.cluster {
            return self.node(0, access);
        }
        if world
            .leader(log)
            .is_some_and(|node| self.nodes[node.id as usize].state == State::Impaired)
        {
            return None;
        }
        // During a reassignment, any of these may be the replica set that counts.
        let partitions = self.metadata(world)?.topics().flat_map(|topic| &topic.partitions);
        let listed = partitions.filter(|partition| partition.log == log).map(|p| &p.members);
        let stored = replicas.clone().map(|(_, p)| &p.replicated.replica.hard().configuration);
        let sets: Vec<&Configuration> =
            listed.chain(stored).filter(|set| !set.voters.is_empty()).collect();
        let copies = replicas.filter_map(|(_, partition)| partition.copies_wanted()).max();
        let mut allowance = None;
        for set in sets {
            // A full disk serves its groups, but does not replicate for others.
            let access = if set.voters.len() == 1 { access } else { Access::Produce };
            let is_able = |id: ReplicaId| {
                let index = id.node.0 as usize;
                let has_it =
                    replica_on(index).is_some_and(|(_, p)| p.replicated.replica.me() == id);
                self.node(index as u32, access).is_some()
                    && (has_it || !world.may_have_lost_replicas())
            };
            if set.members().iter().any(|id| id.node.0 as usize >= self.nodes.len()) {
                return None;
            }
            let able = set.voters.iter().filter(|id| is_able(**id)).count();
            if !set.is_quorum(is_able) || able < copies.unwrap_or(0) {
                return None;
            }
            for id in set.members() {
                let status = Some(&self.nodes[id.node.0 as usize]).filter(|s| !s.has_changed)?;
                allowance = Some(status.allowance.and(allowance.unwrap_or_default()));
            }
        }
        allowance
    }
}

/// Whether a replica waits for a repair or a throttle, or may have been dropped by an operator.
fn is_held_up(world: &World, node: &Node, partition: &Partition) -> bool {
    let damaged = &world.ledger.causes.damaged;
    let config = &partition.config;
    !node.shard.node().storage().faulty(partition.log).is_empty()
        || partition.lacks().is_some()
        || damaged
            .iter()
            .any(|(name, index)| **name == *partition.name && *index == partition.index)
        || config.throttled_leaders != ThrottledReplicas::None
        || config.throttled_followers != ThrottledReplicas::None
        || &*partition.name == unclean::TOPIC
}
