//! A disk comes back as it was some time ago, as it does when a machine is restored from a
//! snapshot, or a data directory from a copy. The strike takes the copy, of a disk whose power
//! fails at this moment; when it is mended, the node's process is killed and begins on the copy.
//!
//! That is a lost disk, to be given back by the others: so it happens only while these are whole.

use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::platter::Fates;
use crate::scenario::{BadInput, Params};
use crate::world::World;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "disk_old",
    about: "a cluster node restarts with a stale copy of its disk",
    parameters: &[],
    make,
    draw: super::no_parameters,
};

#[derive(Debug)]
struct DiskOld;

fn make(_: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(DiskOld))
}

impl Fault for DiskOld {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        if !world.nodes[hit.node as usize].listening_to_peers || !world.may_damage(hit.node) {
            return false;
        }
        let mut fates = Fates::draw(Chance::new(hit.chance.bits(), 4), false);
        world.copy_disk(hit.node, hit.n, &mut |what| fates.fate(what));
        true
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        world.restore_disk(hit.node, hit.n);
    }

    fn lies_in_wait(&self) -> bool {
        true
    }
}
