//! The check `tiers_whole` on a full disk: tiered records leave it, whatever the local retention,
//! and whether its node leads or follows.

use super::audit::PATIENCE;
use super::{Node, World};
use crate::chance::{Chance, Entity, Purpose};
use crate::check::TIERS;
use crate::failure::Failure;
use crate::heap::MS;
use sordini_log::{LogId, Offset};

impl World {
    /// Other data fill one node's disk up to its reserve. It needs a fork.
    pub fn audit_disk_pressure(&mut self) -> Result<(), Failure> {
        let reserve = self.scenario.storage.reserve_bytes;
        if !self.scenario.broker.remote.is_writable() || reserve == 0 {
            return Ok(());
        }
        let mut chance = Chance::of(self.seed, Entity::Fault(u32::MAX - 1), Purpose::Tiering);
        let id = chance.index(self.nodes.len());
        let node = &self.nodes[id];
        let logs = node.shard.node().partitions().keys().filter(|_| node.listening);
        let oldest: Vec<_> = logs.filter_map(|log| Some((*log, oldest_end(node, *log)?))).collect();
        if oldest.is_empty() {
            return Ok(());
        }
        let (refusals, end) = (node.platter.counts.full, self.now + PATIENCE);
        let taken = node.platter.free().saturating_sub(reserve - 1);
        self.nodes[id].platter.capacity -= taken;
        loop {
            let node = &self.nodes[id];
            let has_room = node.platter.free() > reserve + reserve / 4;
            let stays = |(log, next): &&(LogId, Offset)| {
                oldest_end(node, *log).is_some_and(|now| now <= *next) && self.can_offload(*log)
            };
            // Without any space, not even a deletion can be journaled.
            let is_over = has_room || !node.listening || node.platter.counts.full > refusals;
            let Some((log, next)) = oldest.iter().find(stays).filter(|_| !is_over) else { break };
            if self.now > end {
                let what = format!("node {id} has a full disk, and keeps {log} below {next}");
                return Err(Failure::new(TIERS, what));
            }
            self.pause(100 * MS)?;
        }
        self.nodes[id].platter.capacity += taken;
        Ok(())
    }

    /// Whether a log has a leader that nothing keeps from uploading all of it.
    fn can_offload(&self, log: LogId) -> bool {
        let mut nodes = self.nodes.iter().filter(|node| node.listening);
        let is_able = |node: &Node| {
            let core = node.shard.node();
            core.partitions().get(&log).is_some_and(|partition| {
                partition.has_claimed()
                    && partition.config.uploads()
                    && partition.last_stable_offset() == partition.end()
                    && core.storage().faulty(log).iter().next().is_none()
                    && core.tiering_status(node.clock.mono(self.now)).owns_store
            })
        };
        !self.has_harmed_a_disk() && self.store.losses.keys().next().is_none() && nodes.any(is_able)
    }
}

/// The end of a replica's oldest segment.
fn oldest_end(node: &Node, log: LogId) -> Option<Offset> {
    let storage = node.shard.node().storage();
    let segments = if storage.contains(log) { storage.segments(log) } else { &[] };
    let is_tiered = node.shard.node().partitions().get(&log).is_some_and(|p| p.is_tiered());
    segments.iter().find(|segment| is_tiered && segment.bytes > 0).map(|segment| segment.next)
}
