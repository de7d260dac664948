//! All nodes of a rack, or of a machine that runs several, lose power in the same instant. They
//! start again on their disks when the fault ends.

use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::platter::Fates;
use crate::scenario::{BadInput, Params};
use crate::world::{Death, World};
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "rack_down",
    about: "every node in the target's rack loses power, and returns later",
    parameters: &[],
    make,
    draw: super::no_parameters,
};

#[derive(Debug)]
struct RackDown;

fn make(_: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(RackDown))
}

/// The members in a node's rack. Without racks, that is the node alone.
pub(super) fn rack_of(world: &World, node: u32) -> Vec<u32> {
    let rack = |id: u32| world.scenario.rack_of(id);
    let shares = |id: &u32| *id == node || rack(node).is_some() && rack(*id) == rack(node);
    world.ledger.fleet.members.iter().copied().filter(shares).collect()
}

/// Cuts the power of those that nobody else keeps down, and keeps other faults from starting them.
/// [`Hit::memo`] gets a bit for each.
pub(super) fn switch_off(world: &mut World, hit: &mut Hit, nodes: &[u32]) {
    for id in nodes {
        if world.ledger.fleet.parked.insert(*id) {
            let mut fates = Fates::draw(Chance::new(hit.chance.bits(), 4), false);
            world.down(*id, Death::Power { midway: false, fate: &mut |what| fates.fate(what) });
            hit.memo |= 1 << id;
        }
    }
}

/// Starts them again. `prepare` gets each one first.
pub(super) fn switch_on(world: &mut World, hit: &Hit, prepare: fn(&mut World, u32)) {
    for id in (0..world.scenario.nodes).filter(|id| hit.memo >> id & 1 != 0) {
        if world.ledger.fleet.members.contains(&id) && world.ledger.fleet.parked.remove(&id) {
            prepare(world, id);
            world.boot(id);
        }
    }
}

impl Fault for RackDown {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        switch_off(world, hit, &rack_of(world, hit.node));
        hit.memo != 0
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        switch_on(world, hit, |_, _| {});
    }
}
