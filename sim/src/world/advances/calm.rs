//! A calm world: its healthy nodes suffice for every log. Only there is waiting timed.
//!
//! Calm is a property of the whole world. It decides whether a clock runs, never for how long.

use super::Party;
use crate::failure::Failure;
use crate::heap::{Nanos, SECOND};
use crate::load::unclean;
use crate::scenario::Pace;
use crate::world::{Actor, Kind, Node, World};
use sordini_core::metadata::Metadata;
use sordini_core::partition::Partition;
use sordini_log::{LogId, Room};
use sordini_raft::consensus::{Configuration, ReplicaId};
use std::sync::Arc;

/// One seed in so many has the calm fork, unless its scenario asks for it.
const CALM_ONE_IN: u64 = 4;
/// How long its workloads go on at least.
const CALM_LOAD: Nanos = 5 * SECOND;

/// The evidence that the world is calm.
pub(super) struct Calm<'a> {
    pub healthy: Vec<&'a Node>,
    /// The newest on any of them.
    pub metadata: &'a Metadata,
    /// Whether all members are healthy.
    pub is_whole: bool,
    /// False on a single node within its reserve, which must do everything but take records.
    pub is_writable: bool,
    /// False if the scenario drops messages between coordinators and leaders, which never ends.
    pub is_lossless: bool,
}

impl<'a> Calm<'a> {
    /// `None` unless the world is calm, and the object store has been since then.
    pub fn of(world: &'a World, since: Nanos) -> Option<Calm<'a>> {
        let healthy: Vec<&Node> = world.members().filter(|node| is_healthy(world, node)).collect();
        let all = healthy.iter().map(|node| &**node.shard.node().metadata());
        let calm = Calm {
            metadata: all.max_by_key(|metadata| metadata.end())?,
            is_whole: healthy.len() == world.members().count(),
            is_writable: healthy.iter().all(|node| has_space(world, node)),
            is_lossless: world.scenario.limits.messages_astray == 0,
            healthy,
        };
        let mut listed = calm.metadata.topics().flat_map(|topic| &topic.partitions);
        let is_calm = is_store_healthy(world, since)
            && calm.can_serve(world, LogId::METADATA, None)
            && listed.all(|p| calm.can_serve(world, p.log, Some(&p.members)));
        is_calm.then_some(calm)
    }

    /// A node, if it is healthy.
    pub fn node(&self, id: u32) -> Option<&'a Node> {
        self.healthy.iter().copied().find(|node| node.id == id)
    }

    fn can_serve(&self, world: &World, log: LogId, listed: Option<&Configuration>) -> bool {
        let running = world.nodes.iter().filter(|node| node.up);
        let replicas = running.filter_map(|n| Some((n, n.shard.node().partitions().get(&log)?)));
        let counts = |id: ReplicaId| {
            let exists = replicas.clone().any(|(_, p)| p.replicated.replica.me() == id);
            self.node(id.node.0 as u32).is_some() && (exists || !world.may_have_lost_replicas())
        };
        let copies = replicas.clone().filter_map(|(_, p)| p.copies_wanted()).max().unwrap_or(0);
        let suffices = |set: &Configuration| {
            set.is_quorum(counts) && set.voters.iter().filter(|id| counts(**id)).count() >= copies
        };
        // During a reassignment, any of these may be the replica set that counts.
        let stored = replicas.clone().map(|(_, p)| &p.replicated.replica.hard().configuration);
        let mut sets = stored.chain(listed).filter(|set| !set.voters.is_empty());
        replicas.clone().all(|(node, partition)| is_ordinary(node, partition))
            && world.leader(log).is_none_or(|leader| self.node(leader.id).is_some())
            && (!world.scenario.cluster || sets.all(suffices))
    }
}

fn is_healthy(world: &World, node: &Node) -> bool {
    let (scenario, platter) = (&world.scenario, &node.platter);
    // A full disk is judged by its free space.
    let strikes = world.strikes.iter().filter(|s| scenario.faults[s.spec].name() != "disk_full");
    let mut hits = strikes.filter_map(|strike| strike.hit.as_ref());
    let has_usable_disk = || match scenario.cluster {
        true => has_space(world, node) && takes_largest_batch(world, node),
        // No other node can repair what a single one has read.
        false => platter.free() > scenario.storage.reserve_bytes / 2 && platter.counts.bites == 0,
    };
    (node.listening && !node.stopping && !world.ledger.fleet.leaving.contains(&node.id))
        && !hits.any(|hit| hit.node == node.id || world.wires.affects_others(hit.n, hit.node))
        && (platter.is_sound() && !platter.may_lie() && !node.is_older_copy && !node.ruined)
        && node.slow_until <= world.now
        && has_usable_disk()
}

fn has_space(world: &World, node: &Node) -> bool {
    let sizes = &world.scenario.storage;
    // Records that are only in the journal count against the free space.
    let is_read_only = node.shard.node().room() == Room::ReadOnly;
    let unwritten = if is_read_only { sizes.backlog_bytes_max } else { 0 };
    node.platter.free() > sizes.reserve_bytes + sizes.reserve_bytes / 4 + unwritten
}

/// A batch that is too large for the journal's ordinary files needs space for its own.
fn takes_largest_batch(world: &World, node: &Node) -> bool {
    let needed = node.shard.node().storage().oversized_bytes(world.meter.largest_produce as usize);
    let sizes = &world.scenario.storage;
    let taken = sizes.reserve_bytes / 16 + sizes.backlog_bytes_max;
    needed.is_none_or(|bytes| node.platter.free() > bytes + taken)
}

/// Whether a replica is intact, and no operator may have dropped it.
fn is_ordinary(node: &Node, partition: &Partition) -> bool {
    node.shard.node().storage().faulty(partition.log).is_empty()
        && partition.lacks().is_none()
        && &*partition.name != unclean::TOPIC
}

fn is_store_healthy(world: &World, since: Nanos) -> bool {
    let store = &world.store;
    store.faults.is_empty()
        && store.lying.is_empty()
        && store.wrong.is_empty()
        && store.link.rates.is_empty()
        && store.losses.keys().next().is_none()
        && !world.was_store_troubled(since)
        && !world.was_store_slow(since)
        && !world.ledger.causes.was_any_keyless(since)
}

impl World {
    /// Audits the members that the wire has shown. Then, in a fork, all faults end and the
    /// workloads go on. No running node is restarted.
    pub fn check_calm_progress(&mut self) -> Result<(), Failure> {
        if self.advances.is_on && !self.advances.groups.is_empty() {
            self.audit_members()?;
        }
        let is_chosen = self.seed % CALM_ONE_IN == CALM_ONE_IN - 1;
        if !self.advances.is_on || !is_chosen && !self.scenario.checks.always_has_calm_fork {
            return Ok(());
        }
        self.in_fork(|fork| {
            fork.tell_as(Kind::Note, Actor::World, || "all faults end; workloads go on".into());
            fork.aimed.clear();
            fork.heal();
            fork.remedy_store()?;
            fork.ledger.fleet.operator = Some(u32::MAX); // its restarts would be further faults
            fork.advance_under_load(CALM_LOAD)?;
            fork.audit_ledger()
        })
    }

    /// All clients work for `span`, and then until whoever is waiting has advanced.
    pub(in crate::world) fn advance_under_load(&mut self, span: Nanos) -> Result<(), Failure> {
        // The bounds are those of ordinary machines, which the workloads do not overload.
        let Pace { net, sync, disk, work, store, turn, .. } = Pace::default();
        let pace = &mut Arc::make_mut(&mut self.scenario).pace;
        *pace = Pace { net, sync, disk, work, store, turn, ..*pace };
        self.enforce_bounds();
        self.keep_working(&(0..self.clients.len() as u32).collect::<Vec<_>>());
        self.pause(span)?;
        self.await_advances(|party| !party.is_background())?;
        self.keep_working(&[]);
        Ok(())
    }

    /// Waits for the work that needs no client. A slow cleaner is left to the final audit.
    pub(in crate::world) fn await_background_work(&mut self) -> Result<(), Failure> {
        self.await_advances(|p| p.is_background() && !matches!(p, Party::SlowCleaner(_)))
    }
}
