//! `heals` under any load: a repair that the true state permits is done, whatever the controller
//! says about nodes and space. It runs in the fork of `repair_explained`.

use super::HEALS;
use super::layout::{Layout, Machine, Placed};
use super::stalls::{DISK_SLACK, LARGE_DISK};
use super::timeline::State;
use crate::failure::Failure;
use crate::heap::{Nanos, SECOND};
use crate::world::World;
use sordini_core::base::balance::{Blocked, Goal, Obstacle};
use sordini_core::metadata::NodeId;
use sordini_log::{LogId, Room};

fn has_majority(one: &Placed, counts: impl Fn(u32) -> bool) -> bool {
    2 * one.replicas.iter().filter(|id| counts(**id)).count() > one.replicas.len()
}

fn count(blocked: &[Blocked], obstacles: &[Obstacle]) -> u64 {
    blocked.iter().filter(|one| obstacles.contains(&one.obstacle)).map(|one| one.count).sum()
}

impl Layout {
    fn runs(&self, id: u32) -> bool {
        self.nodes.get(&id).is_some_and(|node| node.state != State::Down)
    }

    /// Whether all moves have lost the majority of their replicas, and so need an operator.
    pub(super) fn are_moves_offline(&self) -> bool {
        let mut moving = self.partitions.iter().filter(|one| one.is_moving).peekable();
        let votes = |one: &Placed, id: u32| self.runs(id) && !one.voteless.contains(&id);
        moving.peek().is_some() && moving.all(|one| !has_majority(one, |id| votes(one, id)))
    }

    /// Whether a node could take a replica from another, without crowding a rack.
    fn keeps_racks(&self, partition: &Placed, from: u32, to: u32) -> bool {
        let rack = |id: u32| self.nodes.get(&id).map(|node| &node.rack);
        let others = || partition.replicas.iter().filter(move |id| **id != from);
        let neighbours = |of: u32| others().filter(|id| rack(**id) == rack(of)).count();
        neighbours(to) <= neighbours(from)
    }

    fn can_relieve(&self, partition: &Placed) -> bool {
        let limit = self.settings.disk_percent;
        let is_full = |node: &&Machine| {
            node.state != State::Down
                && node.disk < Some(LARGE_DISK)
                && node.fill_with(0) > limit + DISK_SLACK
        };
        let mut full =
            partition.replicas.iter().filter_map(|id| self.nodes.get(id)).filter(is_full);
        !partition.is_pinned
            && !partition.is_moving
            && full.any(|from| {
                self.targets(partition, limit).any(|to| self.keeps_racks(partition, from.id, to.id))
            })
    }

    fn can_replace(&self, partition: &Placed) -> bool {
        let is_gone = |node: &Machine| node.is_lost && node.state == State::Down;
        let limit = self.settings.disk_limit(Goal::Replication);
        partition.replicas.iter().filter_map(|id| self.nodes.get(id)).any(is_gone)
            && (partition.is_moving || self.targets(partition, limit).next().is_some())
    }

    fn replicas_on(&self, node: u32) -> usize {
        self.partitions.iter().filter(|partition| partition.replicas.contains(&node)).count()
    }
}

impl World {
    /// Describes the possible repairs, if they outnumber those with an obstacle of their own.
    pub(super) fn possible_repair(&self, blocked: &[Blocked]) -> Option<String> {
        use Obstacle::{Outrun, Pinned};
        let (mut layout, mut offloaded) = (self.layout()?, self.layout()?);
        // With another fault, a node may neither take a replica nor report its full disk.
        for node in layout.nodes.values_mut().chain(offloaded.nodes.values_mut()) {
            node.is_closed |= !self.can_work(&self.nodes[node.id as usize]);
            let is_silent = !self.nodes[node.id as usize].listening;
            node.disk
                .take_if(|_| is_silent || self.faults_of(node.id).any(|name| name != "disk_full"));
        }
        for node in offloaded.nodes.values_mut() {
            node.used = node.used.saturating_sub(self.uploaded_bytes(node.id));
        }
        // A copy is read from the leader, which may be the only replica with all records.
        let is_source = |id: u32| self.can_work(&self.nodes[id as usize]);
        let led = layout.partitions.iter().filter(|one| one.leader.is_some_and(is_source));
        // A node that is cut off may have the only records, which are uncommitted.
        let has_bytes = |one: &Placed| {
            one.leader.is_some_and(|id| self.nodes[id as usize].bytes_of(one.log) > 0)
        };
        // Without a running majority, the leader is about to step down.
        let possible = led
            .filter(|one| has_majority(one, |id| layout.runs(id)))
            .filter(|one| has_bytes(one) && layout.can_relieve(one) || offloaded.can_replace(one));
        let possible = Vec::from_iter(possible);
        let explained =
            count(blocked, &[Outrun, Pinned]) + self.truly_stalled(&layout, &possible, blocked);
        let names = Vec::from_iter(possible.iter().map(|partition| &partition.name));
        (names.len() as u64 > explained)
            .then(|| format!("{names:?} could leave a lost node or a full disk"))
    }

    /// How many of these partitions are reported as standing still, and have a cause for it.
    pub(super) fn truly_stalled(&self, layout: &Layout, all: &[&Placed], said: &[Blocked]) -> u64 {
        let works = |id: u32| layout.runs(id) && self.can_work(&self.nodes[id as usize]);
        // Between working nodes, no copy may stand still.
        let stands =
            |one: &Placed| !one.leader.is_some_and(works) || self.has_broken_target(one.log);
        let stuck = all.iter().filter(|one| stands(one)).count() as u64;
        // Nor may a move wait for a majority that works.
        let stores = |id: u32| {
            let node = &self.nodes[id as usize];
            works(id) && !(node.listening && node.shard.node().room() == Room::ReadOnly)
        };
        let waits = |one: &Placed| !has_majority(one, stores) || self.has_broken_target(one.log);
        let waiting = all.iter().filter(|one| waits(one)).count() as u64;
        // A move to a node that is down needs another node, besides those that it adds anyway.
        let lacks_node = |one: &Placed| {
            let target = self.move_target(one.log);
            let mut others = layout.targets(one, layout.settings.disk_limit(Goal::Replication));
            one.is_moving
                && target.iter().any(|id| !layout.runs(*id))
                && others.all(|to| target.contains(&to.id))
        };
        let unplaced = all.iter().filter(|one| lacks_node(one)).count() as u64;
        let is_damaged = self.has_harmed_a_disk() || self.scenario.image.is_some();
        count(said, &[Obstacle::Corrupt]) * u64::from(is_damaged)
            + count(said, &[Obstacle::Stalled]).min(stuck)
            + count(said, &[Obstacle::NoQuorum]).min(waiting)
            + count(said, &[Obstacle::NoNode, Obstacle::NoSpace]).min(unplaced)
    }

    /// The replicas that a partition is being moved to.
    fn move_target(&self, log: LogId) -> Vec<u32> {
        let Some(metadata) = self.informed_metadata() else { return Vec::new() };
        let own = metadata.topics().flat_map(|topic| &topic.partitions).filter(|p| p.log == log);
        own.flat_map(|partition| partition.target.iter()).map(|id| id.0 as u32).collect()
    }

    /// Whether a partition is being moved to a node that cannot take records.
    fn has_broken_target(&self, log: LogId) -> bool {
        self.move_target(log).into_iter().any(|id| {
            let node = &self.nodes[id as usize];
            !(node.listening && self.can_work(node)) || node.shard.node().room() == Room::ReadOnly
        })
    }

    /// The bytes of a node's closed segments that the object store has too.
    fn uploaded_bytes(&self, id: u32) -> u64 {
        let machine = &self.nodes[id as usize];
        let (node, mut bytes) = (machine.shard.node(), 0);
        for partition in node.partitions().values().filter(|_| machine.listening) {
            let Some(manifest) = node.metadata().manifest(partition.place()) else { continue };
            let closed = node.storage().segments(partition.log).iter().rev().skip(1);
            bytes += closed.filter(|s| s.next <= manifest.end).map(|s| s.bytes).sum::<u64>();
        }
        bytes
    }

    /// Ends the faults. A node that was replaced must then get replicas again.
    pub(super) fn await_refills(&mut self, patience: Nanos) -> Result<(), Failure> {
        let Some(layout) = self.layout() else { return Ok(()) };
        let metadata = self.informed_metadata();
        let was_marked = |id: &u32| {
            // A new node may have marks too, which only record its rack.
            let marks = metadata.and_then(|metadata| metadata.balance().marks(NodeId(*id as i32)));
            marks.is_some_and(|marks| marks.is_lost || marks.is_draining || marks.since_ms != 0)
        };
        let empty = layout.nodes.keys().copied().filter(|id| layout.replicas_on(*id) == 0);
        let emptied = Vec::from_iter(empty.filter(was_marked));
        if emptied.is_empty() {
            return Ok(());
        }
        self.heal();
        let end = self.now + patience;
        self.pause(2 * SECOND)?;
        while let Some(what) = emptied.iter().find_map(|id| self.possible_refill(*id)) {
            if self.now > end {
                let said = self.explain()?.map(|plan| plan.describe()).unwrap_or_default();
                return Err(Failure::new(HEALS, format!("{what}; {said}")));
            }
            self.pause(SECOND / 2)?;
        }
        self.looks.entry(HEALS).or_default().judge();
        Ok(())
    }

    fn possible_refill(&self, id: u32) -> Option<String> {
        let (layout, metadata) = (self.layout()?, self.informed_metadata()?);
        let to = layout.nodes.get(&id).filter(|to| !to.is_closed && !to.is_demoted)?;
        let replicas: usize = layout.partitions.iter().map(|one| one.replicas.len()).sum();
        let is_due = self.owes_repairs()
            && layout.replicas_on(id) == 0
            && replicas >= layout.nodes.len()
            && layout.nodes.values().all(|node| node.state == State::Well);
        let found = layout.partitions.iter().find(|one| {
            let gives =
                |from: &u32| layout.replicas_on(*from) > 1 && layout.keeps_racks(one, *from, id);
            metadata.balance().reason(one.log).goal() == Some(Goal::Replication)
                && !one.is_pinned
                && one.leader_racks.is_empty()
                && to.fill_with(2 * one.bytes) + 15 <= layout.settings.disk_percent
                && one.replicas.iter().any(gives)
        })?;
        is_due.then(|| format!("node {id} is back and stays empty, but could take {}", found.name))
    }
}
