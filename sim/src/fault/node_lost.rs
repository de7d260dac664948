//! A node, or its whole rack, is gone with its disks. When the fault ends, empty machines take the
//! same IDs.
//!
//! Unlike `disk_lost`, it does not need a whole cluster, so nodes can be lost one after another. It
//! waits, until the span is over at most, for every log to have a quorum without them.
//!
//! Parameters: `rack` (false).

use super::rack_down::{rack_of, switch_off, switch_on};
use super::{Fault, Hit, Row};
use crate::heap::{MS, Nanos};
use crate::scenario::{BadInput, Params};
use crate::world::World;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "node_lost",
    about: "a cluster node is lost with its disk, once every log has a quorum without it",
    parameters: &[("rack", "false", "lose every node in the target's rack")],
    make,
    draw: super::no_parameters,
};

const RETRY: Nanos = 100 * MS;

#[derive(Debug)]
struct NodeLost {
    takes_rack: bool,
}

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(NodeLost { takes_rack: params.flag("rack")?.unwrap_or(false) }))
}

impl NodeLost {
    fn attempt(&self, world: &mut World, hit: &mut Hit) {
        let nodes = if self.takes_rack { rack_of(world, hit.node) } else { vec![hit.node] };
        if world.survives_loss_of(&nodes) {
            switch_off(world, hit, &nodes);
        }
        if hit.memo != 0 {
            world.struck[hit.row] += 1;
            hit.until = world.now.saturating_add(world.strikes[hit.n as usize].lasts);
        } else if world.now < world.scenario.span {
            hit.until = world.now + RETRY;
        } else {
            hit.until = world.now;
        }
    }
}

impl Fault for NodeLost {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        if world.scenario.cluster {
            self.attempt(world, hit);
        }
        world.scenario.cluster
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        if hit.memo != 0 {
            switch_on(world, hit, World::lose_disk);
        } else if world.stormy {
            self.attempt(world, hit);
        }
    }

    fn lies_in_wait(&self) -> bool {
        true
    }
}
