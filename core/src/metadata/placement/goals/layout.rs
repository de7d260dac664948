//! The layout as the plan has it so far, and what it puts on each node. Nodes, racks and
//! partitions are indexes.

use super::levelling::Dimension;
use super::{Node, Partition, State};
use crate::base::balance::Obstacle;
use crate::config::balance::BalanceConfig;
use crate::metadata::NodeId;
use sordini_btree::BTreeMap;
use sordini_mutant::mutant;

/// A disk of this size may be filled by other programs, as on a laptop or a build machine.
const SHARED_DISK_BYTES: u64 = 10 << 30;

/// A node's file system, as reported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Disk {
    /// None if the node does not know it.
    pub size: Option<u64>,
    pub free: u64,
    /// The bytes of its logs.
    pub stored: u64,
    /// What must stay free for the node to take records.
    pub reserve: u64,
}

impl Disk {
    pub fn new(size: Option<u64>, free: u64, stored: u64) -> Disk {
        Disk { size: size.filter(|size| *size > 0), free, stored, reserve: 0 }
    }

    pub fn used(self) -> u64 {
        self.size.map_or(self.stored, |size| size.saturating_sub(self.free))
    }

    /// The bytes that it can take until it is so full; negative beyond that. Logs that take under
    /// a hundredth of a large disk are not what fills it, and moving them would not help.
    pub fn room(self, percent: u64) -> i128 {
        let usable = i128::from(self.free) - i128::from(self.reserve);
        let Some(size) = self.size else { return usable };
        let room = i128::from(size) * i128::from(percent) / 100 - i128::from(self.used());
        let negligible = i128::from(size / 100) - i128::from(self.stored);
        match size >= SHARED_DISK_BYTES {
            true => room.max(negligible.min(usable / 2)).min(usable),
            false => room.min(usable),
        }
    }
}

/// What a layout puts on a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Load {
    pub leaders: u64,
    pub leader_rate: u64,
    /// Per 1,000 seconds.
    pub request_rate: u64,
    pub replicas: u64,
    pub stored_bytes: u64,
    pub write_rate: u64,
    /// The used part of its disk once all moves are complete.
    pub used_bytes: u64,
    /// What copies have yet to write there.
    pub incoming_bytes: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub facts: Partition,
    /// Its replicas in `slots`.
    at: usize,
    len: usize,
    /// Its index in `running`, if it is being reassigned.
    pub running: Option<usize>,
    /// The index of its step, if this plan has moved it.
    pub step: Option<usize>,
}

impl Entry {
    /// Whether this plan or an earlier reassignment moves it.
    pub fn is_moving(&self) -> bool {
        self.step.is_some() || self.running.is_some()
    }
}

/// A reassignment in progress.
#[derive(Clone, Debug)]
pub(super) struct Running {
    /// The replicas without it.
    pub replicas: Vec<usize>,
    /// The nodes that it copies to, and the bytes that they lack.
    pub copies: Vec<(usize, u64)>,
}

#[derive(Clone, Debug)]
pub(super) struct Layout {
    pub config: BalanceConfig,
    pub nodes: Vec<Node>,
    /// The first node of each node's rack. A node without a rack is alone in its own.
    pub racks: Vec<usize>,
    /// The racks with a node that may get replicas, now or later.
    live_racks: Vec<usize>,
    pub entries: Vec<Entry>,
    /// The replicas of all partitions in one allocation.
    slots: Vec<usize>,
    pub running: Vec<Running>,
    /// For each value of `leader.racks`, whether each node is in one of them.
    leader_racks: Vec<Vec<bool>>,
    loads: Vec<[i128; Dimension::ALL.len()]>,
    leaders: Vec<i128>,
    /// Replicas by topic and node.
    by_topic: BTreeMap<(usize, usize), i128>,
    /// By node, the bytes that could leave for the object store.
    pub offloadable: Vec<i128>,
    /// By node, the bytes that stalled moves were to free, which cannot be counted on.
    stuck: Vec<i128>,
    pub incoming: Vec<i128>,
    /// The sizes of all replicas, and their number.
    pub total_bytes: i128,
    pub total_replicas: i128,
    /// What recent copies have taken of the budget.
    pub spent_bytes: i128,
}

impl Layout {
    pub fn new(config: BalanceConfig, nodes: Vec<Node>) -> Layout {
        let first_in = |(n, node): (usize, &Node)| {
            let first = nodes.iter().position(|other| other.rack == node.rack);
            first.filter(|_| node.rack.is_some()).unwrap_or(n)
        };
        let racks: Vec<usize> = nodes.iter().enumerate().map(first_in).collect();
        let is_live = |node: &Node| match node.state {
            State::Open | State::Closed => true,
            State::Down => node.rack.is_some(),
            State::Draining | State::Leaving | State::Lost => false,
        };
        let live = nodes.iter().zip(&racks).filter(|(node, _)| is_live(node));
        let mut live_racks: Vec<usize> = live.map(|(_, rack)| *rack).collect();
        live_racks.sort_unstable();
        live_racks.dedup();
        Layout {
            config,
            racks,
            live_racks,
            entries: Vec::new(),
            slots: Vec::new(),
            running: Vec::new(),
            leader_racks: vec![Vec::new()],
            loads: vec![[0; Dimension::ALL.len()]; nodes.len()],
            leaders: vec![0; nodes.len()],
            by_topic: BTreeMap::new(),
            offloadable: vec![0; nodes.len()],
            stuck: vec![0; nodes.len()],
            incoming: vec![0; nodes.len()],
            total_bytes: 0,
            total_replicas: 0,
            spent_bytes: 0,
            nodes,
        }
    }

    pub fn index(&self, id: NodeId) -> Option<usize> {
        self.nodes.binary_search_by_key(&id, |node| node.id).ok()
    }

    pub fn ids(&self, nodes: &[usize]) -> Vec<NodeId> {
        nodes.iter().map(|node| self.nodes[*node].id).collect()
    }

    pub fn add_leader_racks(&mut self, racks: &[&str]) -> usize {
        if racks.is_empty() {
            return 0;
        }
        let is_in = |node: &Node| node.rack.as_deref().is_some_and(|rack| racks.contains(&rack));
        self.leader_racks.push(self.nodes.iter().map(is_in).collect());
        self.leader_racks.len() - 1
    }

    pub fn add(
        &mut self,
        facts: Partition,
        replicas: &[NodeId],
        target: &[NodeId],
        lacking: &[(NodeId, u64)],
    ) -> bool {
        let destination = mutant!(V01, if target.is_empty() { replicas } else { target }, replicas);
        let (p, at) = (self.entries.len(), self.slots.len());
        for id in destination {
            let Some(node) = self.index(*id) else {
                self.slots.truncate(at);
                return false;
            };
            self.slots.push(node);
        }
        let mut copies = Vec::new();
        for (id, bytes) in lacking {
            let Some(node) = self.index(*id) else { continue };
            let is_copy = target.contains(id) && !replicas.contains(id);
            copies.extend(is_copy.then_some((node, *bytes)));
            let bytes = if is_copy { self.with_growth(&facts, *bytes) } else { i128::from(*bytes) };
            self.incoming[node] += mutant!(V01, mutant!(V04, bytes, 0), 0);
        }
        let running = (!target.is_empty()).then_some(self.running.len());
        if running.is_some() {
            let replicas: Vec<usize> = replicas.iter().filter_map(|id| self.index(*id)).collect();
            for node in &replicas {
                if facts.stands_still() && !target.contains(&self.nodes[*node].id) {
                    self.stuck[*node] += i128::from(facts.bytes.unwrap_or(0));
                }
            }
            self.running.push(Running { replicas, copies });
        }
        self.entries.push(Entry { facts, at, len: destination.len(), running, step: None });
        self.spent_bytes += i128::from(facts.spent_bytes);
        self.count(p, 1);
        true
    }

    /// Adds a partition to the loads of its nodes, or with -1 takes it off.
    fn count(&mut self, p: usize, sign: i128) {
        let Entry { at, len, facts, .. } = self.entries[p];
        if len == 0 {
            return;
        }
        let leader = self.leader(p);
        let bytes = sign * i128::from(self.bytes(p));
        for node in &self.slots[at..at + len] {
            let loads = &mut self.loads[*node];
            loads[Dimension::Stored as usize] += bytes;
            loads[Dimension::Writes as usize] += sign * i128::from(facts.write_rate);
            loads[Dimension::Replicas as usize] += sign;
            *self.by_topic.entry((facts.topic, *node)).or_default() += sign;
            self.offloadable[*node] += if facts.can_offload { bytes } else { 0 };
            self.total_bytes += bytes;
            self.total_replicas += sign;
        }
        self.loads[leader][Dimension::LeaderBytes as usize] += sign * i128::from(facts.leader_rate);
        self.loads[leader][Dimension::Requests as usize] += sign * i128::from(facts.request_rate);
        self.leaders[leader] += sign;
    }

    /// Gives a partition other replicas. With `copies`, the new ones need space.
    pub fn relocate(&mut self, p: usize, to: &[usize], copies: bool) {
        for node in to {
            if copies && !self.replicas(p).contains(node) {
                self.incoming[*node] += self.need(p);
            }
        }
        self.count(p, -1);
        let entry = &mut self.entries[p];
        (entry.at, entry.len) = (self.slots.len(), to.len());
        self.slots.extend_from_slice(to);
        self.count(p, 1);
    }

    pub fn replicas(&self, p: usize) -> &[usize] {
        let entry = &self.entries[p];
        &self.slots[entry.at..entry.at + entry.len]
    }

    pub fn bytes(&self, p: usize) -> u64 {
        self.entries[p].facts.bytes.unwrap_or(0)
    }

    /// What a copy of a partition takes on its target.
    pub fn need(&self, p: usize) -> i128 {
        self.with_growth(&self.entries[p].facts, self.bytes(p))
    }

    /// What the rest of a copy takes, with what producers add meanwhile and retention keeps.
    pub fn with_growth(&self, facts: &Partition, lacking: u64) -> i128 {
        let bytes_max = mutant!(Z06, facts.bytes_max, None).unwrap_or(u64::MAX);
        let growth_max = bytes_max.saturating_sub(facts.bytes.unwrap_or(0));
        let unbounded = self.config.with_growth(lacking, facts.growth_rate);
        unbounded.min(lacking.saturating_add(growth_max)).into()
    }

    pub fn count_on(&self, node: usize) -> i128 {
        self.load(Dimension::Replicas, node)
    }

    /// How many replicas of this partition's topic a node has.
    pub fn of_topic(&self, p: usize, node: usize) -> i128 {
        self.by_topic.get(&(self.entries[p].facts.topic, node)).copied().unwrap_or(0)
    }

    /// Whether a node could not serve the tiered records of a partition.
    pub fn lacks_store(&self, p: usize, node: usize) -> bool {
        self.entries[p].facts.needs_store && self.nodes[node].lacks_store
    }

    /// Whether a replica can move without harm to racks or leaders, and keeps `to` below `percent`.
    pub fn is_harmless(&self, p: usize, from: usize, to: usize, percent: u64) -> bool {
        let replicas = self.replicas(p);
        let is_placed = |all: &[usize]| self.is_in_leader_racks(p, self.leader_among(all));
        !replicas.contains(&to)
            && !self.lacks_store(p, to)
            && self.neighbours(replicas, from, to) <= self.neighbours(replicas, from, from)
            && self.room(to, percent) >= Some(self.need(p))
            && (!is_placed(replicas) || is_placed(&self.replaced(p, replicas, from, to)))
    }

    pub fn leader(&self, p: usize) -> usize {
        self.leader_among(self.replicas(p))
    }

    /// The first replica that may lead, or else that is up.
    pub fn leader_among(&self, replicas: &[usize]) -> usize {
        let first = replicas.iter().find(|node| self.nodes[**node].may_lead);
        *first.or_else(|| replicas.iter().find(|n| self.nodes[**n].is_up)).unwrap_or(&replicas[0])
    }

    pub fn load(&self, dimension: Dimension, node: usize) -> i128 {
        self.loads[node][dimension as usize]
    }

    pub fn leaders(&self, node: usize) -> i128 {
        self.leaders[node]
    }

    pub fn has_running(&self) -> bool {
        !self.running.is_empty()
    }

    pub fn has_leader_racks(&self) -> bool {
        self.leader_racks.len() > 1
    }

    /// Whether the topic of a partition lets a node lead.
    pub fn is_in_leader_racks(&self, p: usize, node: usize) -> bool {
        self.leader_racks[self.entries[p].facts.leader_racks].get(node).is_none_or(|is| *is)
    }

    /// What further copies may take on a node. Space counts as freed only once it is reported.
    pub fn room(&self, node: usize, percent: u64) -> Option<i128> {
        let Node { room, disk, .. } = &self.nodes[node];
        let given = room.map(|room| room[usize::from(percent > self.config.disk_max_percent)]);
        let room = given.or(disk.map(|disk| disk.room(percent)))? - self.incoming[node];
        Some(mutant!(V04, room, room + (self.incoming[node] - self.growth(node)).max(0)))
    }

    /// By how much a node's disk grows or shrinks through all moves.
    fn growth(&self, node: usize) -> i128 {
        let stored = self.nodes[node].disk.map_or(0, |disk| i128::from(disk.stored));
        self.incoming[node].min(self.load(Dimension::Stored, node) + self.stuck[node] - stored)
    }

    /// The bytes by which a node is fuller than this after all moves.
    pub fn excess(&self, node: usize, percent: u64) -> i128 {
        let disk = self.nodes[node].disk.filter(|disk| disk.size.is_some());
        disk.map_or(0, |disk| self.growth(node) - disk.room(percent))
    }

    fn used(&self, node: usize) -> i128 {
        match self.nodes[node].disk {
            Some(disk) => (i128::from(disk.used()) + self.growth(node)).max(0),
            None => self.load(Dimension::Stored, node),
        }
    }

    /// How full a node is after all moves and with so many more bytes, in millionths. Disks of
    /// unknown size are compared by their bytes.
    pub fn fill(&self, node: usize, more: i128) -> i128 {
        let (size, used) =
            (self.nodes[node].disk.and_then(|disk| disk.size), self.used(node) + more);
        size.map_or(used, |size| used * 1_000_000 / i128::from(size))
    }

    /// Whether replicas leave a node.
    pub fn departs(&self, node: usize) -> bool {
        matches!(self.nodes[node].state, State::Draining | State::Leaving | State::Lost)
    }

    /// The replicas in a rack that stay, other than the one on `except`.
    pub fn in_rack(&self, replicas: &[usize], rack: usize, except: usize) -> usize {
        let others =
            replicas.iter().filter(|other| **other != except && self.racks[**other] == rack);
        others.filter(|other| !self.departs(**other)).count()
    }

    /// The replicas that `to` would share its rack with, in place of `from`.
    pub fn neighbours(&self, replicas: &[usize], from: usize, to: usize) -> usize {
        self.in_rack(replicas, self.racks[to], from)
    }

    /// Whether there are several racks, and one has several nodes.
    pub fn has_shared_racks(&self) -> bool {
        self.live_racks.len() > 1 && self.racks.iter().enumerate().any(|(node, rack)| node != *rack)
    }

    /// Whether a replica would have fewer neighbours in another rack.
    pub fn has_better_rack(&self, p: usize) -> bool {
        let replicas = self.replicas(p);
        replicas.iter().any(|from| {
            let now = self.neighbours(replicas, *from, *from);
            now > 0 && self.live_racks.iter().any(|rack| self.in_rack(replicas, *rack, *from) < now)
        })
    }

    /// Why a partition may not be copied for any goal but the first. None for one that is moving.
    pub fn check_copy(&self, p: usize) -> Result<(), Option<Obstacle>> {
        let entry = &self.entries[p];
        let is_there = |node: &usize| self.nodes[*node].is_up && !self.departs(*node);
        match entry.facts {
            _ if entry.is_moving() => Err(None),
            Partition { is_pinned: true, .. } => Err(Some(Obstacle::Pinned)),
            Partition { has_leader: false, .. } | Partition { is_in_sync: false, .. } => {
                Err(Some(Obstacle::Unsettled))
            }
            _ if !self.replicas(p).iter().all(is_there) => Err(Some(Obstacle::Unsettled)),
            Partition { bytes: None, .. } => Err(Some(Obstacle::NoReport)),
            _ => Ok(()),
        }
    }

    /// The same for the relief of a disk, which cannot wait for replicas that are down or behind.
    pub fn check_relief(&self, p: usize) -> Result<(), Option<Obstacle>> {
        let facts = &self.entries[p].facts;
        let can_change = facts.has_leader
            && facts.is_cancellable
            && mutant!(Z03, true, self.replicas(p).iter().all(|node| self.nodes[*node].is_up))
            && mutant!(Z04, true, facts.is_in_sync);
        match self.check_copy(p) {
            Err(Some(Obstacle::Unsettled)) if can_change => {
                facts.bytes.map(drop).ok_or(Some(Obstacle::NoReport))
            }
            checked => checked,
        }
    }

    /// The replicas with `to` in the place of `from`. The leader stays in its topic's racks, and on
    /// a node with the store.
    pub fn replaced(&self, p: usize, replicas: &[usize], from: usize, to: usize) -> Vec<usize> {
        let mut new: Vec<usize> =
            replicas.iter().map(|n| if *n == from { to } else { *n }).collect();
        if !self.is_in_leader_racks(p, self.leader_among(&new)) {
            new.sort_by_key(|node| !self.is_in_leader_racks(p, *node));
        }
        if self.lacks_store(p, new[0]) {
            new.sort_by_key(|node| self.lacks_store(p, *node));
        }
        new
    }

    /// The replicas with one of them first.
    pub fn promoted(&self, p: usize, leader: usize) -> Vec<usize> {
        let mut new = self.replicas(p).to_vec();
        new.sort_by_key(|node| (*node != leader, !self.is_in_leader_racks(p, *node)));
        new
    }

    pub fn loads(&self) -> Vec<Load> {
        let number = |value: i128| value.clamp(0, u64::MAX.into()) as u64;
        let of = |node: usize| Load {
            leaders: number(self.leaders[node]),
            leader_rate: number(self.load(Dimension::LeaderBytes, node)),
            request_rate: number(self.load(Dimension::Requests, node)),
            replicas: number(self.load(Dimension::Replicas, node)),
            stored_bytes: number(self.load(Dimension::Stored, node)),
            write_rate: number(self.load(Dimension::Writes, node)),
            used_bytes: number(self.used(node)),
            incoming_bytes: number(self.incoming[node]),
        };
        (0..self.nodes.len()).map(of).collect()
    }
}
