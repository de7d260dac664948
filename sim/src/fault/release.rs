//! A node restarts with another release: for good with the latest, or until the fault ends with
//! one that supports only feature level 1. The latter must refuse to run at a higher level.

use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::scenario::{BadInput, Params, keys};
use crate::world::{Death, World};
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "release",
    about: "a node is upgraded, or temporarily rolled back to feature level 1",
    parameters: &[("to", "\"previous\"", "the release: previous or latest")],
    make,
    draw: |chance| draw(chance).to_string(),
};

#[derive(Debug)]
struct Release {
    is_rollback: bool,
}

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    let is_rollback = params.choice("to", &["previous", "latest"])?.unwrap_or(0) == 0;
    Ok(Arc::new(Release { is_rollback }))
}

fn draw(_: &mut Chance) -> Table {
    keys!(to = "previous")
}

fn restart(world: &mut World, node: u32) {
    if world.down(node, Death::Kill) {
        world.boot(node);
    }
}

impl Fault for Release {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        let releases = &mut world.ledger.releases;
        if self.is_rollback {
            *releases.rollbacks.entry(hit.node).or_default() += 1;
            restart(world, hit.node);
        } else {
            releases.upgraded.insert(hit.node);
            hit.memo = world.shut_down(hit.node).unwrap_or(0).into();
        }
        true
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        if self.is_rollback {
            *world.ledger.releases.rollbacks.entry(hit.node).or_default() -= 1;
            restart(world, hit.node);
        } else if hit.memo > 0 {
            if u64::from(world.nodes[hit.node as usize].life) == hit.memo {
                world.down(hit.node, Death::Kill);
            }
            world.boot(hit.node);
        }
    }
}
