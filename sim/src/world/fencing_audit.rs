//! A node starts on the directory that its ID has in another cluster. It must stop before it
//! serves, and its peers must go on.

use super::audit::PATIENCE;
use super::old_disks::CHECK;
use super::{Death, World};
use crate::failure::Failure;
use crate::platter::Platter;
use crate::scenario::Scenario;
use sordini_core::seam::Fact;
use sordini_log::LogId;
use std::sync::Arc;

/// One seed in so many has this audit, which founds a second cluster.
const ONE_IN: u64 = 7;

impl World {
    pub(super) fn audit_fencing(&mut self) -> Result<(), Failure> {
        let scenario = &self.scenario;
        // Two nodes cannot tell which of them is wrong.
        let is_possible = scenario.cluster
            && scenario.nodes > 2
            && scenario.founders == scenario.nodes
            && self.nodes.iter().all(|node| node.listening);
        if !is_possible || !self.seed.is_multiple_of(ONE_IN) {
            return Ok(());
        }
        let id = (self.seed / ONE_IN % u64::from(scenario.nodes)) as u32;
        let disk = self.foreign_disk(id)?;
        self.in_fork(|fork| fork.start_on(id, disk))
    }

    fn foreign_disk(&self, id: u32) -> Result<Platter, Failure> {
        let mut idle = Scenario::clone(&self.scenario);
        (idle.loads, idle.faults, idle.mirror, idle.image) = (Vec::new(), Vec::new(), None, None);
        let mut other = World::new(self.seed.wrapping_add(1), Arc::new(idle));
        // Until the voters are durable in it, a directory is as good as empty.
        let is_founded = |world: &World| {
            let metadata = || world.nodes[id as usize].shard.node().partition(LogId::METADATA);
            world.nodes.iter().all(|node| node.listening)
                && metadata().replicated.replica.durable().configuration.version > 0
        };
        other.run_until(PATIENCE, CHECK, "another cluster", is_founded)?;
        other.down(id, Death::Kill);
        Ok(other.nodes[id as usize].platter.clone())
    }

    fn start_on(&mut self, id: u32, disk: Platter) -> Result<(), Failure> {
        self.watch_advances(false);
        self.down(id, Death::Kill);
        self.lose_disk(id);
        self.nodes[id as usize].platter = disk;
        self.old_disks.has_foreign = true;
        let known = self.facts.len();
        self.boot(id);
        // As with a stale copy, the world ends the process if it is admitted.
        let node = &mut self.nodes[id as usize];
        (node.is_older_copy, node.may_refuse) = (true, true);
        self.run_until(PATIENCE, CHECK, "its refusal", |world| !world.nodes[id as usize].up)?;
        self.count_refusal();
        if self.facts[known..].iter().any(|(_, by, f)| *by == id && matches!(f, Fact::Fatal(_))) {
            return Ok(());
        }
        Err(Failure::new(CHECK, format!("node {id} was admitted with another cluster's directory")))
    }
}
