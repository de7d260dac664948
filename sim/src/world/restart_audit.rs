//! Processes at rest die, and others begin on their disks: what each of them knows is written down for a check.
//!
//! Twice a process is killed and the next one recovers. Then one ends within its recovery: it is killed, or the power fails.

use super::{Death, Node, World};
use crate::chance::{Chance, Entity, Purpose};
use crate::failure::Failure;
use crate::ledger::RestartSnapshots;
use crate::platter::Fates;
use sordini_core::snapshot::Snapshot;

/// Every start reads the whole ring: with a larger one these would take longer than the run.
const RING_BYTES_MAX: u64 = 32 << 20;

impl World {
    /// Every process that is up is followed by others.
    pub(super) fn be_reborn(&mut self) -> Result<(), Failure> {
        // What happens here says nothing of where the run went.
        let marks = self.marks;
        self.ledger.births.clear();
        for id in self.nodes_to_restart() {
            let node = &self.nodes[id as usize];
            let ring =
                node.platter.list().into_iter().filter(|(path, _)| path.starts_with("journal/"));
            if node.up && ring.map(|(_, bytes)| bytes).sum::<u64>() <= RING_BYTES_MAX {
                let births = self.births(id)?;
                self.ledger.births.push(births);
            }
        }
        self.marks = marks;
        if self.scenario.cluster {
            self.run_until(super::audit::PATIENCE, "converged", "convergence", |world| {
                world.is_led() && world.is_whole()
            })?;
        }
        Ok(())
    }

    /// Every single node. Of a cluster one node, for speed; a damaged one might be replaced.
    fn nodes_to_restart(&self) -> Vec<u32> {
        if !self.scenario.cluster {
            return (0..self.scenario.nodes).collect();
        }
        let is_intact = |node: &&Node| node.platter.is_sound() && !node.ruined;
        let intact: Vec<u32> = self.members().filter(is_intact).map(|node| node.id).collect();
        let mut chance = Chance::of(self.seed, Entity::World, Purpose::Audit);
        (!intact.is_empty()).then(|| *chance.pick(&intact)).into_iter().collect()
    }

    fn births(&mut self, id: u32) -> Result<RestartSnapshots, Failure> {
        let mut chance = Chance::of(self.seed, Entity::Node(id), Purpose::Audit);
        let node = &self.nodes[id as usize];
        let mut lives = vec![(RestartSnapshots::AT_REST, node.shard.snapshot())];
        let met = node.platter.counts.bites;
        let mut ops = 0;
        for how in ["the first restart", "the second restart"] {
            let before = self.nodes[id as usize].platter.counts.ops;
            self.down(id, Death::Kill);
            lives.extend(self.born(id)?.map(|snapshot| (how, snapshot)));
            ops = self.nodes[id as usize].platter.counts.ops - before;
        }
        self.down(id, Death::Kill);
        self.boot(id);
        let end = self.nodes[id as usize].platter.counts.ops + chance.below(ops + 1);
        let done = |world: &World| {
            let node = &world.nodes[id as usize];
            node.platter.counts.ops >= end || node.listening || !node.up
        };
        self.run_until(super::audit::PATIENCE, "liveness", "recovery", done)?;
        // A power failure would show what lying syncs have done, which is no business of this check.
        let power = chance.odds(1, 2) && !self.nodes[id as usize].platter.has_lies();
        let (midway, mut fates) = (chance.odds(1, 2), Fates::draw(chance, false));
        let fate = &mut |what| fates.fate(what);
        self.down(id, if power { Death::Power { midway, fate } } else { Death::Kill });
        let how = match power {
            true => "a restart after a power loss during recovery",
            false => "a restart after a crash during recovery",
        };
        lives.extend(self.born(id)?.map(|snapshot| (how, snapshot)));
        let bites = self.nodes[id as usize].platter.counts.bites;
        Ok(RestartSnapshots { node: id, harmed: bites > 0, misread: bites > met, lives })
    }

    /// What a process knows when it begins to listen; none if it refuses to, on a disk that is damaged.
    fn born(&mut self, id: u32) -> Result<Option<Snapshot>, Failure> {
        self.boot(id);
        let done = |world: &World| {
            let node = &world.nodes[id as usize];
            node.listening && node.shard.node().groups().is_loaded() || node.is_lost()
        };
        self.run_until(super::audit::PATIENCE, "liveness", "recovery", done)?;
        let node = &self.nodes[id as usize];
        Ok(node.listening.then(|| node.shard.snapshot()))
    }
}
