//! Requests to the object store fail, hang, take long, land late or return wrong bytes.
//!
//! Parameters: `how` ("refuse"); `percent` (100); `all` (false), whether it affects all nodes.

use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::heap::MS;
use crate::scenario::{BadInput, Params, keys};
use crate::world::World;
use crate::world::store::{StoreFault, Trouble};
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "store_fails",
    about: "the object store is down, throttles, or returns wrong results",
    parameters: &[
        (
            "how",
            "\"refuse\"",
            "refuse, hang, slow, unknown (fails, but takes effect now or later), corrupt or missing",
        ),
        ("percent", "100", "share of the requests that are affected"),
        ("all", "false", "affect the requests of all nodes"),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

const KINDS: [(&str, &[Trouble]); 6] = [
    ("refuse", &[Trouble::Refused]),
    ("hang", &[Trouble::Lost]),
    ("slow", &[Trouble::Slow(50 * MS), Trouble::Slow(1000 * MS)]),
    ("unknown", &[Trouble::Unconfirmed, Trouble::Late]),
    ("corrupt", &[Trouble::Flipped, Trouble::Flipped, Trouble::Short]),
    ("missing", &[Trouble::Missing]),
];

#[derive(Debug)]
struct StoreFails {
    troubles: &'static [Trouble],
    percent: u64,
    affects_all: bool,
}

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(StoreFails {
        troubles: KINDS[params.choice("how", &KINDS.map(|(name, _)| name))?.unwrap_or(0)].1,
        percent: params.number("percent", 1..101)?.unwrap_or(100),
        affects_all: params.flag("all")?.unwrap_or(false),
    }))
}

fn draw(chance: &mut Chance) -> Table {
    let (how, percent) = (chance.pick(&KINDS).0, *chance.pick(&[20, 50, 100]));
    keys!(how = how, percent = percent, all = chance.odds(2, 3))
}

impl Fault for StoreFails {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        let (node, troubles) = ((!self.affects_all).then_some(hit.node), self.troubles.to_vec());
        world.store.faults.insert(hit.n, StoreFault { node, percent: self.percent, troubles });
        world.scenario.broker.remote.is_enabled
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        world.store.faults.remove(&hit.n);
    }
}
