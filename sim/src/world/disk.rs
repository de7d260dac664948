//! A node's disk operations: when they start and complete, and the damage that they meet.

use super::costs::Transfer;
use super::trace::{self, Actor, Kind};
use super::{World, WorldEvent};
use crate::heap::{MS, Nanos};
use crate::platter::{Damaged, classify};
use sordini_core::seam::{Done, Event};
use sordini_log::disk::{DiskOk, DiskOp, Lane, OpKind};

/// Overlapping strikes of a slow disk add up. One that is slower than this is stuck, which is another fault: what it has begun would
/// last for minutes after it is ordinary again.
const SLOWEST: Nanos = 5000 * MS;
/// A volume with a longer queue is a slow disk.
const SATURATED: Nanos = 50 * MS;

impl World {
    /// Operations of a lane get under way as far as its order allows.
    pub(super) fn start_disk(&mut self, id: u32, lane: Lane) {
        let node = &mut self.nodes[id as usize];
        let wanted = node.platter.ready_in(lane) as u32;
        let mut wait = 0;
        while node.working[lane as usize] < wanted {
            node.working[lane as usize] += 1;
            let mean = match lane {
                Lane::Journal => self.scenario.pace.sync,
                _ => self.scenario.pace.disk,
            };
            let mean = mean.saturating_mul(node.disk_factor).min(SLOWEST.max(mean));
            wait = node.platter.volume.admit(self.scenario.disk.quota, self.now);
            let lasts = wait + mean / 2 + node.disk.exponential(mean / 2);
            if node.disk_factor > 1 || wait > SATURATED {
                node.slow_until = node.slow_until.max(self.now + lasts);
            }
            let what = WorldEvent::Disk { node: id, life: node.life, lane };
            self.heap.push(self.now + lasts, what);
        }
        if lane == Lane::Journal {
            self.count_journal_wait(id, wait);
        }
    }

    /// A disk operation is done.
    pub(super) fn disk_done(&mut self, id: u32, life: u32, lane: Lane) {
        let node = &mut self.nodes[id as usize];
        if !node.up || node.life != life {
            return;
        }
        let choice = match node.platter.ready_in(lane) {
            0 | 1 => 0,
            ready => node.disk.index(ready),
        };
        let next = node.platter.peek_in(lane, choice).map(|op| classify(&op.kind));
        let is_sync =
            |op: &DiskOp| trace::makes_durable(op) || matches!(op.kind, OpKind::SyncDir { .. });
        if node.stuck[lane as usize] > 0
            || node.syncs_stuck > 0 && node.platter.peek_in(lane, choice).is_some_and(is_sync)
            || next.is_some_and(|(role, _)| node.stuck_roles.contains(&role))
        {
            node.held[lane as usize] += 1;
            return;
        }
        node.working[lane as usize] -= 1;
        if next.is_some_and(|(role, verb)| self.is_trapped(id, role, verb)) {
            return;
        }
        let node = &mut self.nodes[id as usize];
        let next = match (&self.story, lane) {
            (Some(_), Lane::Journal | Lane::Store) => node.platter.peek_in(lane, choice),
            _ => None,
        };
        let durable = next.is_some_and(trace::makes_durable);
        let told = || next.map_or_else(|| "read or sync".to_owned(), trace::operation);
        let op = self.story.is_some().then(told).unwrap_or_default();
        let peeked = node.platter.peek_in(lane, choice);
        let transfer = peeked.map_or(Transfer::Nothing, |op| Transfer::of(&op.kind));
        let written = match peeked.map(|op| &op.kind) {
            Some(OpKind::Write { data, .. }) => data.len(),
            Some(OpKind::Create { len, .. }) => *len,
            _ => 0,
        };
        let Some(completion) = node.platter.step_lane(lane, choice) else { return };
        let moved = match &completion.result {
            Ok(DiskOk::Bytes(read)) => read.len() as u64,
            Ok(_) => written,
            Err(_) => 0,
        };
        node.platter.volume.charge(self.scenario.disk.quota, self.now, moved);
        self.count_disk(id, transfer, &completion.result);
        let kind = if durable && completion.result.is_ok() { Kind::Sync } else { Kind::Disk };
        self.tell_as(kind, Actor::Node(id), || {
            format!("disk: {op} -> {}", trace::result(&completion.result))
        });
        let is_group = matches!(completion.done, Done::Group(_)) && completion.result.is_ok();
        let waits = self.nodes[id as usize].platter.ready_in(Lane::Store) > 0;
        self.ledger.lives(id).syncs += u64::from(is_group && !waits);
        self.bitten(id);
        self.deliver(id, Event::Disk(completion));
        self.start_disk(id, lane);
        self.wear(id);
    }

    /// Faults that lay in wait in the disk have struck: they count.
    pub(super) fn bitten(&mut self, id: u32) {
        for n in self.nodes[id as usize].platter.struck.drain(..) {
            let spec = self.strikes[n as usize].spec;
            self.struck[self.scenario.faults[spec].row] += 1;
        }
        let harmed = self.nodes[id as usize].platter.take_damage();
        self.nodes[id as usize].ruined |= harmed.vital;
        self.nodes[id as usize].may_refuse |= harmed.fatal;
        for Damaged { log, from, to } in harmed.batches {
            self.nodes[id as usize].damaged.entry(log).or_default().push((from, to));
            // In a cluster others have them, and nothing is lost.
            if let Some((topic, partition)) = self.logs.get(&(id, log))
                && !self.scenario.cluster
            {
                self.ledger.damage(topic, *partition, id, from..to);
            }
        }
    }

    /// Tells the ledger of a partition's damage again: it may not have known the topic then.
    pub(super) fn repeat_damage(&mut self, topic: &str, index: i32) {
        for node in &self.nodes {
            let all = node.shard.node().partitions().values();
            let own = all.filter(|partition| *partition.name == *topic && partition.index == index);
            for (from, to) in own.filter_map(|partition| node.damaged.get(&partition.log)).flatten()
            {
                self.ledger.damage(topic, index, node.id, *from..*to);
            }
        }
    }

    /// A lane is not stuck any more.
    pub fn unstick(&mut self, id: u32, lane: Lane) {
        let node = &mut self.nodes[id as usize];
        if node.stuck[lane as usize] > 0 {
            return;
        }
        for _ in 0..std::mem::take(&mut node.held[lane as usize]) {
            let delay = 1 + node.disk.below(MS);
            let what = WorldEvent::Disk { node: id, life: node.life, lane };
            self.heap.push(self.now + delay, what);
        }
    }
}
