//! A disk is gone for good, and with it everything that the node had. The node comes back with an empty one.
//!
//! Of a majority that has a record another one may be lost only once the first is whole again: so this strikes only
//! while all nodes serve, and every log has its replicas where the cluster says, whole.

use super::{Fault, Hit, Row};
use crate::scenario::{BadInput, Params};
use crate::world::{Death, World};
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "disk_lost",
    about: "a cluster node restarts with an empty disk",
    parameters: &[],
    make,
    draw: super::no_parameters,
};

#[derive(Debug)]
struct DiskLost;

fn make(_: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(DiskLost))
}

impl Fault for DiskLost {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        if !world.scenario.cluster
            || !world.may_damage(hit.node)
            || !world.down(hit.node, Death::Kill)
        {
            return false;
        }
        world.lose_disk(hit.node);
        true
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        world.boot(hit.node);
    }
}
