//! How processes end: killed, with the machine's power, or in order when they are asked to; and what that excuses.

use super::node::REFUSALS_MAX;
use super::trace::{Actor, Kind};
use super::{World, WorldEvent};
use crate::heap::MS;
use crate::ledger::relaxed;
use crate::marks::Mark;
use crate::platter::{Fate, Unsynced};
use sordini_btree::BTreeMap;
use sordini_core::seam::Event;
use sordini_log::LogId;

/// How a process ends.
pub enum Death<'a> {
    /// Only the process.
    Kill,
    /// The same, when it has said that nothing is owed to anybody and all that was acknowledged is durable.
    Stop,
    /// With the machine's power; `midway`, in the middle of the disk operations that were next.
    Power {
        /// Whether operations under way are half done.
        midway: bool,
        /// What becomes of each unsynced thing.
        fate: &'a mut dyn FnMut(Unsynced) -> Fate,
    },
}

/// What the operator does about a fatal error.
pub(super) enum Remedy {
    /// Restarts the node, and replaces a damaged disk if the error persists.
    Restart,
    /// Starts a newer release; the disk is not at fault.
    Upgrade,
}

impl World {
    /// The process ends. False if there was none.
    pub fn down(&mut self, id: u32, death: Death<'_>) -> bool {
        let node = &mut self.nodes[id as usize];
        if !node.up {
            return false;
        }
        // A node that ends in order has nothing left to lose: that excuses nothing.
        if !matches!(death, Death::Stop) {
            self.note_death(id);
        }
        let node = &mut self.nodes[id as usize];
        self.reached.add(&node.shard.marks());
        let power = matches!(death, Death::Power { .. });
        self.marks.count(Mark::CrashInRecovery, !node.listening && !node.stopping);
        match death {
            Death::Kill | Death::Stop => node.platter.kill(),
            Death::Power { midway, fate } => {
                if midway {
                    self.marks.count(Mark::CrashMidOperation, node.platter.ready() > 0);
                    node.platter.start();
                }
                node.platter.crash(fate);
            }
        }
        (node.up, node.powered, node.listening) = (false, !power, false);
        node.listening_to_peers = false;
        node.inbox.clear();
        node.jobs.clear();
        node.life += 1;
        node.disturbed_until = node.disturbed_until.max(Some(self.now));
        self.upsets += 1;
        self.ledger.causes.failover_at = self.now;
        self.ledger.causes.stopping.remove(&id);
        self.forget_stands(id);
        self.tell_as(Kind::Down, Actor::Node(id), || match power {
            true => "power loss".to_owned(),
            false => "process stopped".to_owned(),
        });
        for conn in self.conns_of(id) {
            self.orphan(conn, !power);
        }
        self.cut_wires(id, !power);
        true
    }

    /// The process ended itself; whoever watches over it starts it again after a moment.
    pub(super) fn ended(&mut self, id: u32, remedy: Remedy) {
        let listened = self.nodes[id as usize].listening;
        self.down(id, Death::Kill);
        let node = &mut self.nodes[id as usize];
        node.refusals = match remedy {
            _ if listened || !node.ruined => 0,
            Remedy::Restart => node.refusals + 1,
            Remedy::Upgrade => node.refusals,
        };
        if node.is_lost() {
            self.marks.count(Mark::Refused, node.refusals == REFUSALS_MAX);
            if !self.scenario.cluster {
                return;
            }
            // Its operator does what it says: the others have everything.
            self.lose_disk(id);
        }
        // So it does with one that has an older copy of its disk.
        if self.nodes[id as usize].is_older_copy {
            self.lose_disk(id);
        }
        let node = &mut self.nodes[id as usize];
        let delay = 20 * MS + node.turns.below(1000 * MS);
        self.heap.push(self.now + delay, WorldEvent::Restart { node: id, life: node.life });
    }

    /// A node that is down has another disk from now on, which is empty.
    pub fn lose_disk(&mut self, id: u32) {
        let node = &mut self.nodes[id as usize];
        node.platter.replace();
        node.damaged.clear();
        (node.ruined, node.may_refuse, node.built_on_ruins) = (false, false, false);
        (node.knows_the_time, node.founded, node.refusals) = (false, false, 0);
        node.is_older_copy = false;
        self.ledger.causes.has_lost_disk = true;
        self.logs.retain(|(node, _), _| *node != id);
        self.watermarks.retain(|(node, _), _| *node != id);
        self.replicas.lose_disk(id);
    }

    /// The process is asked to end; the life that it does so in. None if there is no process, or it was asked before.
    pub fn shut_down(&mut self, id: u32) -> Option<u32> {
        let node = &mut self.nodes[id as usize];
        if !node.up || node.stopping {
            return None;
        }
        node.stopping = true;
        self.ledger.causes.stopping.insert(id);
        let life = node.life;
        self.deliver(id, Event::Shutdown);
        Some(life)
    }

    /// A backup wants a checkpoint. False if there is nobody to take one.
    pub fn want_checkpoint(&mut self, id: u32) -> bool {
        let node = &self.nodes[id as usize];
        let is_there = node.up && !node.stopping;
        if is_there {
            self.deliver(id, Event::Checkpoint);
        }
        is_there
    }

    /// What was durable when a process ended.
    fn note_death(&mut self, id: u32) {
        let replicas = self.nodes[id as usize].shard.node().partitions().values();
        let held = replicas.map(|p| ((p.name.to_string(), p.index), p.end().0)).collect();
        let mut durable = BTreeMap::new();
        // A cluster's topics are filed under node 0, and any node's watermark counts.
        let (id, last) =
            if self.scenario.cluster { (0, self.scenario.nodes - 1) } else { (id, id) };
        for ((_, log), part) in self.logs.range((id, LogId(0))..=(last, LogId(u64::MAX))) {
            let watermarks = (id..=last).filter_map(|node| self.watermarks.get(&(node, *log)));
            let offset = watermarks.max().copied().unwrap_or(0);
            let least = durable.entry(part.clone()).or_insert(offset);
            *least = offset.min(*least);
        }
        let (at, lives) = (self.now, self.ledger.lives(id));
        let death = relaxed::Death { at, syncs: lives.syncs, durable, held };
        lives.deaths.push(death);
    }
}
