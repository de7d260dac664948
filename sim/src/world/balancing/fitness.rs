//! Who counts as lost (`balance_calm`), and who leads tiered partitions (`leaders_leave`).

use super::settings::Settings;
use super::timeline::{PERIOD, State};
use super::{CALM, LEADERS, NOTICE, REACTION};
use crate::check::KEPT;
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::world::{Node, World};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::base::store_status::StoreState;
use sordini_core::metadata::NodeId;
use sordini_log::LogId;

/// How long a leader may lack the store, beyond the interval of its checks.
const HAND_OVER: Nanos = 7 * SECOND;

/// What the last sample showed.
#[derive(Clone, Debug, Default)]
pub(super) struct Fitness {
    /// The running processes, each as a node and its life.
    processes: BTreeSet<(u32, u32)>,
    /// When the cluster last started without any earlier process.
    started_at: Nanos,
    lost: BTreeSet<NodeId>,
    /// Since when nodes have kept the last copy of records, with no fault but the store's.
    keeping: BTreeMap<u32, Nanos>,
    /// Since when logs have had a leader without the store, and an in-sync follower with it.
    misled: BTreeMap<(LogId, u32), Nanos>,
}

impl World {
    /// A node is lost only once the cluster has run for the timeout, and stays so while it is down.
    /// One that is behind because it keeps the last copy of records is not lost.
    pub(super) fn judge_losses(&mut self) -> Result<(), Failure> {
        let running = self.nodes.iter().filter(|node| node.up);
        let processes: BTreeSet<(u32, u32)> = running.map(|node| (node.id, node.life)).collect();
        let is_calm = self.has_only_store_faults();
        let keeping = Vec::from_iter(self.nodes_with_last_copy().filter(|_| is_calm));
        let (fitness, now) = (&mut self.balancing.fitness, self.now);
        let since = |id: u32| (id, *fitness.keeping.get(&id).unwrap_or(&now));
        fitness.keeping = keeping.into_iter().map(since).collect();
        if !processes.iter().any(|process| fitness.processes.contains(process)) {
            fitness.started_at = now;
        }
        fitness.processes = processes;
        let Some(metadata) = self.informed_metadata() else { return Ok(()) };
        let (fitness, timeline) = (&self.balancing.fitness, &self.balancing.timeline);
        let (settings, uptime) =
            (Settings::read(&self.scenario, metadata), now - fitness.started_at);
        let nodes = metadata.nodes().keys().copied();
        let lost: BTreeSet<NodeId> = nodes.filter(|n| metadata.balance().is_lost(*n)).collect();
        // A new controller may commit what an earlier one has decided.
        let is_recent = timeline.had_one_controller(now, 3 * PERIOD);
        if let Some(node) = lost.difference(&fitness.lost).next()
            && is_recent
            && !settings.is_forced
            && uptime + 2 * PERIOD < settings.timeout
        {
            let what =
                format!("node {} is lost {} ms after all nodes started", node.0, uptime / MS);
            return Err(Failure::new(CALM, what));
        }
        if let Some(node) = lost.difference(&fitness.lost).next()
            && let Some(since) = fitness.keeping.get(&(node.0 as u32))
            && now > since + settings.timeout / 2 + REACTION
        {
            let what = format!("node {} is lost, although it keeps the last copy", node.0);
            return Err(Failure::new(KEPT, what));
        }
        for node in fitness.lost.difference(&lost).filter(|n| metadata.nodes().contains_key(*n)) {
            if timeline.had_one_controller(now, REACTION)
                && timeline.was(node.0 as u32, State::Down, now, NOTICE)
            {
                let what = format!("node {} is still down, but no longer lost", node.0);
                return Err(Failure::new(CALM, what));
            }
        }
        self.balancing.fitness.lost = lost;
        Ok(())
    }

    fn has_only_store_faults(&self) -> bool {
        self.active_faults(0).all(|(name, _)| name.starts_with("store_"))
    }

    /// A leader that says that it cannot use the store hands over to a follower that can.
    pub(super) fn judge_tiered_leaders(&mut self) -> Result<(), Failure> {
        let has_store = |node: &Node| {
            node.shard.node().store_status(node.clock.mono(self.now)).state == StoreState::Ready
        };
        let is_calm = self.has_only_store_faults();
        let is_well = |node: &&Node| is_calm && node.listening;
        let able = self.nodes.iter().filter(is_well).filter(|node| has_store(node));
        let able: Vec<NodeId> = able.map(|node| NodeId(node.id as i32)).collect();
        let mut misled = BTreeMap::new();
        for machine in self.nodes.iter().filter(is_well).filter(|node| !has_store(node)) {
            let (id, node) = (machine.id, machine.shard.node());
            for partition in node.partitions().values().filter(|one| one.is_tiered()) {
                let log = partition.log;
                let voters = &partition.replicated.replica.hard().configuration.voters;
                let is_in_sync = node.leads(log) && node.isr_len(log) == voters.len();
                if !is_in_sync || !voters.iter().any(|voter| able.contains(&voter.node)) {
                    continue;
                }
                let since = *self.balancing.fitness.misled.get(&(log, id)).unwrap_or(&self.now);
                if self.now > since + node.config().remote.interval_ms * MS + HAND_OVER {
                    let (name, ms) = (self.partition_name(log), since / MS);
                    let what = format!("node {id} has led {name} without the store since {ms} ms");
                    return Err(Failure::new(LEADERS, what));
                }
                misled.insert((log, id), since);
            }
        }
        self.balancing.fitness.misled = misled;
        Ok(())
    }
}
