//! A node's link to the object store is narrow, and its requests share it.
//!
//! Parameters: `bytes_per_s` (250000); `all` (false), whether every node has such a link.

use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::scenario::{BadInput, Params, keys};
use crate::world::World;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "store_narrow",
    about: "all transfers to and from the object store share a narrow link",
    parameters: &[
        ("bytes_per_s", "250000", "the link's rate in each direction"),
        ("all", "false", "every node has such a link"),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

#[derive(Debug)]
struct StoreNarrow {
    bytes_per_s: u64,
    affects_all: bool,
}

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(StoreNarrow {
        bytes_per_s: params.number("bytes_per_s", 1..1 << 32)?.unwrap_or(250_000),
        affects_all: params.flag("all")?.unwrap_or(false),
    }))
}

fn draw(chance: &mut Chance) -> Table {
    let rate = *chance.pick(&[2000, 20_000, 250_000]);
    keys!(bytes_per_s = rate, all = chance.odds(1, 2))
}

impl Fault for StoreNarrow {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        let node = (!self.affects_all).then_some(hit.node);
        world.store.link.rates.insert(hit.n, (node, self.bytes_per_s));
        world.scenario.broker.remote.is_enabled
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        world.store.link.rates.remove(&hit.n);
    }
}
