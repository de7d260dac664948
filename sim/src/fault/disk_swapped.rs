//! Two nodes are killed and started with each other's data directory, as when volumes are attached
//! to the wrong machines. Both must refuse without writing. They stay down until the fault ends,
//! and then start with their own.

use super::{Fault, Hit, Row};
use crate::scenario::{BadInput, Params};
use crate::world::World;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "disk_swapped",
    about: "two cluster nodes temporarily start with each other's disks",
    parameters: &[],
    make,
    draw: super::no_parameters,
};

#[derive(Debug)]
struct DiskSwapped;

fn make(_: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(DiskSwapped))
}

impl Fault for DiskSwapped {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        // A node that listens to peers has stored its id.
        let running = world.nodes.iter().filter(|node| node.listening_to_peers);
        let (own, others): (Vec<u32>, Vec<u32>) =
            running.map(|node| node.id).partition(|id| *id == hit.node);
        if own.is_empty() || others.is_empty() {
            return false;
        }
        let other = *hit.chance.pick(&others);
        hit.memo = other.into();
        world.start_swapped([hit.node, other], hit.n);
        true
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        world.boot(hit.node);
        world.boot(hit.memo as u32);
    }
}
