//! A node restarts before its volume is mounted, and finds an empty directory. When the fault ends,
//! it restarts with the volume, which hides whatever it has stored meanwhile.
//!
//! Each of the two restarts loses a disk, so no other disk is damaged in between.

use super::{Fault, Hit, Row};
use crate::scenario::{BadInput, Params};
use crate::world::World;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "disk_unmounted",
    about: "a cluster node restarts on an empty directory, and later on its own again",
    parameters: &[],
    make,
    draw: super::no_parameters,
};

#[derive(Debug)]
struct DiskUnmounted;

fn make(_: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(DiskUnmounted))
}

impl Fault for DiskUnmounted {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        world.unmount(hit.node)
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        world.mount(hit.node, hit.n);
    }

    fn lies_in_wait(&self) -> bool {
        true
    }
}
