//! Syncs never return, nor does what is queued behind them. Reads and the network work, so the node
//! looks alive, and its completed syncs look fast.

use super::{Fault, Hit, Row};
use crate::scenario::{BadInput, Params};
use crate::world::World;
use sordini_log::disk::Lane;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "sync_hangs",
    about: "disk syncs hang, while reads go on",
    parameters: &[],
    make,
    draw: super::no_parameters,
};

#[derive(Debug)]
struct SyncHangs;

fn make(_: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(SyncHangs))
}

impl Fault for SyncHangs {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        world.nodes[hit.node as usize].syncs_stuck += 1;
        true
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        world.nodes[hit.node as usize].syncs_stuck -= 1;
        for lane in [Lane::Journal, Lane::Store, Lane::Reads] {
            world.unstick(hit.node, lane);
        }
    }
}
