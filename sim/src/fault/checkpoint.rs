//! Somebody makes a backup: the broker takes a checkpoint that it has no need of itself, at any
//! moment, also while its last one is under way or the disk is full.

use super::{Fault, Hit, Row};
use crate::scenario::{BadInput, Params};
use crate::world::World;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "checkpoint",
    about: "a checkpoint is forced, as by a backup",
    parameters: &[],
    make,
    draw: super::no_parameters,
};

#[derive(Debug)]
struct Checkpoint;

fn make(_: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(Checkpoint))
}

impl Fault for Checkpoint {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        world.want_checkpoint(hit.node)
    }

    fn mend(&self, _: &mut World, _: &mut Hit) {}
}
