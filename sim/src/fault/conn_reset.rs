//! Connections are reset, in the middle of whatever is on them: what is on its way in either direction is lost.
//!
//! Parameters: `share` (2): one in so many of the node's connections.

use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::scenario::{BadInput, Params, keys};
use crate::world::World;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "conn_reset",
    about: "connections are reset with requests and responses in flight",
    parameters: &[("share", "2", "reset one in N of the node's connections")],
    make,
    draw: |chance| draw(chance).to_string(),
};

#[derive(Debug)]
struct ConnReset {
    share: u64,
}

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(ConnReset { share: params.number("share", 1..100)?.unwrap_or(2) }))
}

fn draw(chance: &mut Chance) -> Table {
    keys!(share = chance.pick(&[1, 2, 4]))
}

impl Fault for ConnReset {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        let mut harmed = false;
        for conn in world.conns_of(hit.node) {
            if hit.chance.odds(1, self.share) {
                world.reset(conn);
                harmed = true;
            }
        }
        harmed
    }

    fn mend(&self, _: &mut World, _: &mut Hit) {}
}
