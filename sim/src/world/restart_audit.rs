//! Processes at rest die, and others begin on their disks: what each of them knows is written down for a check.
//!
//! First the power of all nodes fails at once. Twice a process is then killed and the next one
//! recovers. Then one ends within its recovery: it is killed, or the power fails.

use super::{Death, Node, World};
use crate::chance::{Chance, Entity, Purpose};
use crate::failure::Failure;
use crate::heap::SECOND;
use crate::ledger::RestartSnapshots;
use crate::ledger::replicas::Derived;
use crate::platter::Fates;
use sordini_core::partition::Partition;
use sordini_log::LogId;

/// Every start reads the whole ring: with a larger one these would take longer than the run.
pub(super) const RING_BYTES_MAX: u64 = 32 << 20;

impl World {
    /// Every process that is up is followed by others.
    pub(super) fn be_reborn(&mut self) -> Result<(), Failure> {
        // What happens here says nothing of where the run went.
        let marks = self.marks;
        self.ledger.births.clear();
        self.black_out()?;
        for id in self.nodes_to_restart() {
            if self.nodes[id as usize].starts_quickly() {
                let births = self.births(id)?;
                self.ledger.births.push(births);
            }
        }
        self.marks = marks;
        self.await_cluster(|world| world.is_led() && world.is_whole())
    }

    fn await_cluster(&mut self, done: impl Fn(&World) -> bool) -> Result<(), Failure> {
        while self.scenario.cluster {
            match self.run_until(super::audit::PATIENCE, "converged", "convergence", &done) {
                Err(stall) if stall.check == "converged" && self.make_room_for_copies()? => {}
                outcome => return outcome,
            }
        }
        Ok(())
    }

    /// Recovery needs space only to copy hard-linked files, but the elections after it can fill a
    /// disk like any other write. Returns whether the operator made any.
    fn make_room_for_copies(&mut self) -> Result<bool, Failure> {
        let mut full = self.exhausted_disks().into_iter().map(|id| &self.nodes[id as usize]);
        let is_cause = full.all(|node| node.listening || node.platter.has_copied_links());
        Ok(self.remove_blocking_links() || is_cause && self.add_requested_space()?)
    }

    /// All nodes with an intact and honest disk lose power in the same instant.
    fn black_out(&mut self) -> Result<(), Failure> {
        let is_intact = |node: &&Node| {
            node.starts_quickly()
                && node.platter.is_sound()
                && !node.platter.may_lie()
                && !node.ruined
        };
        let ids: Vec<u32> = self.members().filter(is_intact).map(|node| node.id).collect();
        let mut all = Vec::new();
        for id in &ids {
            let mut births = RestartSnapshots { node: *id, ..RestartSnapshots::default() };
            self.nodes[*id as usize].describe(RestartSnapshots::AT_REST, &mut births);
            all.push((births, self.nodes[*id as usize].platter.counts.bites));
            let chance = Chance::of(self.seed, Entity::Node(*id), Purpose::Fates);
            let mut fates = Fates::draw(chance, false);
            self.down(*id, Death::Power { midway: false, fate: &mut |what| fates.fate(what) });
        }
        ids.iter().for_each(|id| self.boot(*id));
        while !all.is_empty() {
            let is_ready = |world: &World, id: u32| world.nodes[id as usize].has_started();
            let any = |world: &World| all.iter().any(|(births, _)| is_ready(world, births.node));
            self.run_until(super::audit::PATIENCE, "liveness", "recovery", any)?;
            let ready: Vec<_> = all.extract_if(.., |(b, _)| is_ready(self, b.node)).collect();
            for (mut births, met) in ready {
                let node = &self.nodes[births.node as usize];
                node.describe("a power loss of all nodes", &mut births);
                let bites = node.platter.counts.bites;
                (births.harmed, births.misread) = (bites > 0, bites > met);
                self.ledger.births.push(births);
            }
        }
        self.await_cluster(World::is_level)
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
        // The scrubber never rests, and what it has just found is not in the journal yet.
        let until = self.now + SECOND;
        let done = |world: &World| {
            let node = &world.nodes[id as usize];
            !node.listening || node.shard.node().storage().is_journal_idle() || world.now >= until
        };
        self.run_until(super::audit::PATIENCE, "liveness", "a sync", done)?;
        let node = &self.nodes[id as usize];
        let mut births = RestartSnapshots { node: id, ..RestartSnapshots::default() };
        node.describe(RestartSnapshots::AT_REST, &mut births);
        let met = node.platter.counts.bites;
        let mut ops = 0;
        for how in ["the first restart", "the second restart"] {
            let before = self.nodes[id as usize].platter.counts.ops;
            self.down(id, Death::Kill);
            self.born(id)?.describe(how, &mut births);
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
        self.born(id)?.describe(how, &mut births);
        let bites = self.nodes[id as usize].platter.counts.bites;
        Ok(RestartSnapshots { harmed: bites > 0, misread: bites > met, ..births })
    }

    /// Starts a process, and waits until it listens or refuses to, on a disk that is damaged.
    fn born(&mut self, id: u32) -> Result<&Node, Failure> {
        self.boot(id);
        let done = |world: &World| world.nodes[id as usize].has_started();
        self.run_until(super::audit::PATIENCE, "liveness", "recovery", done)?;
        Ok(&self.nodes[id as usize])
    }
}

impl Node {
    fn starts_quickly(&self) -> bool {
        self.up && self.platter.journal_bytes() <= RING_BYTES_MAX
    }

    fn has_started(&self) -> bool {
        self.listening && self.shard.node().groups().is_loaded() || self.is_lost()
    }

    /// Records what the process knows, if it serves.
    fn describe(&self, how: &'static str, into: &mut RestartSnapshots) {
        if !self.listening {
            return;
        }
        let node = self.shard.node();
        let derived = |partition: &Partition| {
            let (start, end, transactions) =
                (partition.start(), partition.end(), &partition.transactions);
            // A new process may die before its first metadata are committed, such as the claims of
            // its manifests. A single broker is its own controller at once.
            let writes_at_once =
                node.config().remote.is_enabled || !partition.replicated.is_shared();
            let is_writing = partition.log == LogId::METADATA && writes_at_once;
            let end = if is_writing { partition.high_watermark() } else { end };
            let first = |id| Some((id, transactions.first_of(id)?.max(start).0));
            let aborted = transactions.aborted.between(start, end);
            let history = partition.replicated.replica.log().history().entries().iter();
            let epochs = history.map(|(epoch, at)| (start.0.max(*at), *epoch));
            Derived {
                start: start.0,
                end: end.0,
                open: transactions.open().filter_map(first).collect(),
                aborted: aborted.map(|aborted| (aborted.marker.0, aborted.producer_id)).collect(),
                aborted_from: transactions.aborted.unread().map_or(0, |file| file.last.0 + 1),
                epochs: epochs.filter(|(at, _)| *at < end.0).collect(),
                clean: node.storage().clean_point(partition.log).through.0,
            }
        };
        let all =
            node.partitions().values().map(|p| (format!("{}-{}", p.name, p.index), derived(p)));
        into.derived.push(all.collect());
        into.lives.push((how, self.shard.snapshot()));
    }
}
