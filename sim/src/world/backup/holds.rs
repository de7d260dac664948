//! The check that a controller decides no compaction while a backup holds it.

use super::failure;
use crate::failure::Failure;
use crate::heap::Nanos;
use crate::world::World;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Offset};

/// A hold that the controller has confirmed.
pub struct Hold {
    node: u32,
    /// Its process, and its epoch as the controller.
    tenure: (u32, u32),
    /// The earliest time at which the hold may expire.
    until: Nanos,
    decided: BTreeMap<LogId, Offset>,
}

impl Hold {
    /// `None` if the node is no longer the controller.
    pub fn of(world: &World, node: u32, until: Nanos) -> Option<Hold> {
        let host = world.nodes.get(node as usize).filter(|host| host.listening)?;
        let epoch = host.shard.node().partitions().get(&LogId::METADATA)?.leads()?;
        let proposed = host.shard.node().metadata().drafted_state().ok()?;
        let all = proposed.topics().flat_map(|topic| &topic.partitions);
        let decided = all.map(|p| (p.log, p.compaction.point.through)).collect();
        Some(Hold { node, tenure: (host.life, epoch.0), until, decided })
    }

    /// Judges it, unless it has expired or ended with its controller.
    pub fn check(&self, world: &World) -> Result<(), Failure> {
        let now = Hold::of(world, self.node, self.until);
        let now = now.filter(|now| now.tenure == self.tenure && world.now < self.until);
        let is_later = |(log, through): &(LogId, Offset)| {
            *through > self.decided.get(log).copied().unwrap_or_default()
        };
        match now.into_iter().flat_map(|now| now.decided).find(is_later) {
            Some((log, through)) => Err(failure(format!(
                "{log} is compacted through offset {through}, although a backup holds compaction"
            ))),
            None => Ok(()),
        }
    }
}
