//! The journal's own promises: it protects what is not synced elsewhere, and corruption at its end
//! never passes for a torn write.
//!
//! Faults leave the newest commit batches alone, because their loss would excuse every other
//! check. So a fork of the world corrupts one, and ends as soon as the node has recovered.

use super::audit::PATIENCE;
use super::{Death, Node, World};
use crate::chance::{Chance, Entity, Purpose};
use crate::check::REPORTED;
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::platter::{Shown, Spot};
use sordini_core::seam::Fact;
use sordini_log::checkpoint::Checkpoint;
use sordini_log::disk::{FileName, LogFile};
use std::sync::Arc;

impl World {
    /// When [`World::check_damage_report`] is due: early, while most nodes have not crashed yet.
    pub fn damage_report_at(&self) -> Nanos {
        let mut chance = Chance::of(self.seed, Entity::World, Purpose::Journal);
        chance.below(self.scenario.span / 2 + 1)
    }

    /// A node that restarts on a corrupt commit batch must warn, or refuse to start.
    pub fn check_damage_report(&mut self) -> Result<(), Failure> {
        let mut chance = Chance::of(self.seed, Entity::Fault(u32::MAX), Purpose::Journal);
        let id = chance.index(self.nodes.len());
        if self.strikes.is_empty()
            || !self.nodes[id].listening
            || !self.nodes[id].has_plain_journal()
        {
            return Ok(());
        }
        self.in_fork(|fork| fork.recover_corrupt_journal(id, &mut chance))
    }

    /// The node recovers alone, since it breaks its promises to clients and other replicas.
    fn recover_corrupt_journal(&mut self, id: usize, chance: &mut Chance) -> Result<(), Failure> {
        self.aimed.clear();
        self.heal();
        self.lively = false;
        for node in 0..self.scenario.nodes {
            self.down(node, Death::Kill);
        }
        let Some(spot) = self.nodes[id].corrupt_commit_batch(chance) else { return Ok(()) };
        self.replicas.forget_commits();
        let known = self.facts.len();
        self.boot(id as u32);
        self.nodes[id].may_refuse = true;
        let has_started = |world: &World| {
            let is_recovered = |fact: &Fact| matches!(fact, Fact::Recovered { .. });
            !world.nodes[id].up || world.facts_since(known, id).any(is_recovered)
        };
        self.run_until(PATIENCE, "liveness", "recovery", has_started)?;
        self.looks.entry(REPORTED).or_default().judge();
        let warns = |fact: &Fact| matches!(fact, Fact::Warning(what) if what.contains("corrupt"));
        if !self.nodes[id].up || self.facts_since(known, id).any(warns) {
            return Ok(());
        }
        let what = format!("node {id} has recovered without reporting the corruption of {spot:?}");
        Err(Failure::new(REPORTED, what))
    }

    /// An idle journal ends with a seal, which proves that all batches before it were durable.
    pub(super) fn audit_seals(&mut self) -> Result<(), Failure> {
        for id in 0..self.nodes.len() {
            if self.nodes[id].listening && self.nodes[id].has_plain_journal() {
                self.looks.entry(REPORTED).or_default().judge();
                // A timer, such as the expiry of offsets, may just have written something.
                let is_sealed = |world: &World| world.nodes[id].platter.is_journal_sealed();
                let what = format!("the seal of node {id}'s idle journal");
                self.run_until(100 * MS, REPORTED, &what, is_sealed)?;
            }
        }
        Ok(())
    }

    /// The journal no longer protects a closed segment that a checkpoint covers, so a power loss
    /// must find nothing to tear in it.
    /// It runs on a fork, since its checkpoint would spare the audit's restarts their replay.
    pub(super) fn audit_closed_segments(&mut self) -> Result<(), Failure> {
        for id in 0..self.scenario.nodes {
            self.want_checkpoint(id);
        }
        self.pause(200 * MS)?;
        let is_reliable = |node: &&Node| node.listening && node.platter.counts.faults == 0;
        for node in self.nodes.iter().filter(is_reliable) {
            let storage = node.shard.node().storage();
            for log in node.shard.node().partitions().keys() {
                let closed = storage.segments(*log).iter().rev().skip(1);
                for segment in closed.filter(|s| s.next <= storage.checkpointed(*log)) {
                    let file = LogFile::Segment(segment.name());
                    let path = FileName::Log(storage.dir(*log).clone(), file).path();
                    if segment.next > storage.start(*log)
                        && node.platter.is_dirty(&path, segment.bytes)
                    {
                        let what =
                            format!("node {}: {path} is checkpointed, but not synced", node.id);
                        return Err(Failure::new("disk_remembers", what));
                    }
                }
            }
        }
        Ok(())
    }

    fn facts_since(&self, known: usize, node: usize) -> impl Iterator<Item = &Fact> {
        let own = self.facts[known..].iter().filter(move |(_, id, _)| *id as usize == node);
        own.map(|(.., fact)| fact)
    }
}

impl Node {
    /// Whether no crash or disk fault has left blocks in the journal that are not part of it.
    fn has_plain_journal(&self) -> bool {
        let counts = self.platter.counts;
        self.life == 1
            && counts.faults + counts.bites + counts.full + counts.refused == 0
            && self.platter.is_sound()
            && !self.platter.may_lie()
            && self.platter.journal_bytes() <= super::restart_audit::RING_BYTES_MAX
    }

    /// The commit batches that recovery would replay, oldest first.
    fn replayed_batches(&self) -> Option<Vec<Vec<Spot>>> {
        let read = |file: FileName| self.platter.content(&file.path());
        let from = match (read(FileName::Checkpoint), read(FileName::CheckpointNext)) {
            (_, Some(_)) => return None,
            (Some(bytes), None) => Checkpoint::decode(bytes.into()).ok()?.from.0,
            (None, None) => 1,
        };
        Some(self.platter.commit_batches().split_off(&(from + 1)).into_values().collect())
    }

    /// Flips a bit in one of them, which in half of the cases is made the last.
    fn corrupt_commit_batch(&mut self, chance: &mut Chance) -> Option<Spot> {
        let batches = self.replayed_batches().filter(|batches| !batches.is_empty())?;
        // A batch of several blocks is rare, and takes other paths through recovery.
        let long = batches.iter().rposition(|blocks| blocks.len() > 1);
        let chosen = long.unwrap_or_else(|| chance.index(batches.len()));
        let platter = &mut self.platter;
        let later = if chance.odds(1, 2) { &batches[chosen + 1..] } else { &[] };
        // The number of a strike only serves to count its hits.
        let strike = 0;
        for spot in later.iter().flatten() {
            platter.supersede(spot.file, spot.sectors.clone(), strike);
        }
        let spot = chance.pick(&batches[chosen]);
        let sector = chance.within(spot.sectors.clone());
        let mut bytes = platter.pristine(spot.file, sector);
        bytes[64 + chance.index(256)] ^= 1;
        let shown = Shown::Bytes(Arc::new(bytes));
        platter.corruption(spot.file, sector, shown, strike).then(|| spot.clone())
    }
}
