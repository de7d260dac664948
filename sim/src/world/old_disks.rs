//! Nodes that start on the wrong disk: an old copy of their own, an empty one, or another node's.

use super::death::Remedy;
use super::node::shard;
use super::{Death, Node, World};
use crate::failure::Failure;
use crate::platter::{Fate, Platter, Unsynced};
use sordini_btree::BTreeMap;
use sordini_core::node::owner::OTHER_NODE;
use sordini_core::seam::{Event, Fact, Machine, NodeId, Outbox};
use sordini_log::disk::{Disk, DiskOp, Lane, OpKind};
use sordini_log::{Mono, Now, Wall};

pub(super) const CHECK: &str = "wrong_disk_refused";

/// The state of these faults.
#[derive(Clone, Debug, Default)]
pub struct OldDisks {
    /// Copies by strike, each with its directory id.
    copies: BTreeMap<u32, (Platter, u64)>,
    /// What running processes knew of the directory that was restored last.
    witnesses: Vec<Witness>,
    /// The volume that is not mounted, and its node.
    unmounted: Option<(u32, Platter)>,
    /// What went wrong in a strike; reported after the next turn.
    violation: Option<String>,
    /// Whether a node has another cluster's directory, which its peers rightly warn of.
    pub(super) has_foreign: bool,
}

/// A process, and the highest journal sequence number that it knew of a directory.
#[derive(Clone, Debug)]
struct Witness {
    node: u32,
    life: u32,
    groups: u64,
}

impl World {
    /// Copies a node's disk for a strike, as it is if the power fails now.
    pub fn copy_disk(&mut self, id: u32, strike: u32, fate: &mut dyn FnMut(Unsynced) -> Fate) {
        let node = &self.nodes[id as usize];
        let mut platter = node.platter.clone();
        platter.crash(fate);
        self.old_disks.copies.insert(strike, (platter, node.shard.node().life()));
    }

    /// The node restarts on the copy of that strike, if the cluster can afford to lose its disk.
    pub fn restore_disk(&mut self, id: u32, strike: u32) {
        let Some((platter, directory)) = self.old_disks.copies.remove(&strike) else { return };
        if !self.may_damage(id) || !self.down(id, Death::Kill) {
            return;
        }
        let witness = |node: &Node| {
            let known =
                node.shard.node().peers().memory.of(NodeId(id as i32), directory).first()?;
            node.up.then_some(Witness { node: node.id, life: node.life, groups: known.groups })
        };
        self.old_disks.witnesses = self.nodes.iter().filter_map(witness).collect();
        let node = &mut self.nodes[id as usize];
        node.platter.restore(platter, strike);
        node.is_older_copy = true;
        self.ledger.causes.has_lost_disk = true;
        self.bitten(id);
        self.replicas.lose_disk(id);
        self.boot(id);
    }

    /// The node restarts without its volume, if all disks are intact. Returns whether it did.
    pub(crate) fn unmount(&mut self, id: u32) -> bool {
        let node = &self.nodes[id as usize];
        let is_intact = node.platter.is_sound() && !node.platter.may_lie() && !node.ruined;
        let may_strike = self.scenario.cluster && is_intact && self.may_damage(id);
        if !may_strike || !self.down(id, Death::Kill) {
            return false;
        }
        self.old_disks.unmounted = Some((id, self.nodes[id as usize].platter.clone()));
        self.lose_disk(id);
        self.boot(id);
        true
    }

    /// It restarts with that volume.
    pub(crate) fn mount(&mut self, id: u32, strike: u32) {
        let Some((_, volume)) = self.old_disks.unmounted.take_if(|(of, _)| *of == id) else {
            return;
        };
        self.down(id, Death::Kill);
        self.lose_disk(id);
        let node = &mut self.nodes[id as usize];
        node.platter.restore(volume, strike);
        (node.founded, node.knows_the_time) = (true, true);
        self.bitten(id);
        self.boot(id);
    }

    /// Whether a node runs on a directory that it is going to lose.
    pub(super) fn has_unmounted_volume(&self) -> bool {
        self.old_disks.unmounted.is_some()
    }

    /// After a turn: a stale copy may get as far as its admission only if no peer that responded
    /// knew better. No node can detect that case, so the disk is replaced before it is used.
    pub(super) fn check_wrong_disks(&mut self, id: u32) -> Result<(), Failure> {
        if let Some(what) = self.old_disks.violation.take() {
            return Err(Failure::new(CHECK, what));
        }
        let node = &self.nodes[id as usize];
        let admitted_by = node.shard.node().admitted_by().filter(|_| node.up && node.is_older_copy);
        let Some(admitted_by) = admitted_by else { return Ok(()) };
        let found = node.shard.node().peers().memory.own.groups;
        let knew_better = self.old_disks.witnesses.iter().any(|witness| {
            witness.groups > found
                && witness.life == self.nodes[witness.node as usize].life
                && admitted_by.contains(&NodeId(witness.node as i32))
        });
        if !self.looks.entry(CHECK).or_default().excuses(!knew_better) {
            let what = format!("node {id} was accepted by a peer that knew its disk to be stale");
            return Err(Failure::new(CHECK, what));
        }
        self.ended(id, Remedy::Restart);
        Ok(())
    }

    /// A node has refused a wrong disk.
    pub(super) fn count_refusal(&mut self) {
        self.looks.entry(CHECK).or_default().excuses(false);
    }

    /// Kills two nodes, and starts each once on the disk of the other.
    pub fn start_swapped(&mut self, [a, b]: [u32; 2], strike: u32) {
        self.down(a, Death::Kill);
        self.down(b, Death::Kill);
        for (id, owner) in [(a, b), (b, a)] {
            match self.start_on_disk_of(id, owner, strike) {
                Ok(()) => self.count_refusal(),
                Err(what) => {
                    let what = format!("node {id}, on the disk of node {owner}, {what}");
                    self.old_disks.violation = Some(what);
                }
            }
        }
    }

    /// Runs a process until it refuses. That takes no simulated time, and meets none of the faults
    /// that wait for the disk's owner.
    fn start_on_disk_of(&self, id: u32, owner: u32, strike: u32) -> Result<(), String> {
        let mut disk = Platter::default();
        disk.restore(self.nodes[owner as usize].platter.clone(), strike);
        let is_damaged = !disk.is_sound();
        let mut shard = shard(&self.scenario, id, &self.ledger, [0; 32]);
        let mut now = Now { mono: Mono(0), wall: Wall(self.wall_ms()), disk_free: disk.free() };
        let writes = |op: &&DiskOp| {
            op.kind.lane() != Lane::Reads && !matches!(op.kind, OpKind::SyncDir { .. })
        };
        let mut event = Event::Boot;
        loop {
            let mut out = Outbox::default();
            shard.step(now, event, &mut out);
            shard.flush(now, &mut out);
            for fact in out.facts {
                match fact {
                    Fact::Fatal(why) if is_damaged || why.contains(OTHER_NODE) => return Ok(()),
                    Fact::Fatal(why) => return Err(format!("gives the wrong reason: {why}")),
                    _ => {}
                }
            }
            if let Some(op) = out.disk.iter().find(writes) {
                return Err(format!("writes to it ({:?})", op.done));
            }
            disk.submit(&mut out.disk, false);
            event = match disk.step(0) {
                Some(done) => Event::Disk(done),
                None => {
                    let retry = shard.node().storage().deadline();
                    now.mono = retry.ok_or("neither starts nor refuses")?;
                    Event::Tick
                }
            };
        }
    }
}
