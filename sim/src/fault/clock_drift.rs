//! A node's clocks run too fast or too slow, the monotonic one too: nothing jumps, but every wait is too short or too long. What the
//! wall clock has gained meanwhile stays: that is a skew.
//!
//! Parameters: `ppm` (1000), parts per million; negative is too slow.

use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::scenario::{BadInput, Params, keys};
use crate::world::World;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "clock_drift",
    about: "the wall and monotonic clocks run too fast or too slow",
    parameters: &[("ppm", "1000", "drift in parts per million; negative is slow")],
    make,
    draw: |chance| draw(chance).to_string(),
};

#[derive(Debug)]
struct ClockDrift {
    ppm: i64,
}

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(ClockDrift { ppm: params.signed("ppm", 20_000_000)?.unwrap_or(1000) }))
}

fn draw(chance: &mut Chance) -> Table {
    keys!(ppm = chance.pick(&[-800_000, -100_000, -200, 200, 100_000, 2_000_000]))
}

fn drift(world: &mut World, node: u32, ppm: i64) {
    let (clock, ledger) = (&mut world.nodes[node as usize].clock, &mut world.ledger);
    clock.drift(world.now, ppm);
    let pace = clock.pace();
    if pace > ledger.fastest_pace {
        ledger.fastest_pace = pace;
        ledger.groups.end_leases();
    }
    ledger.causes.slowest_pace = Some(ledger.causes.slowest_pace.map_or(pace, |p| p.min(pace)));
}

impl Fault for ClockDrift {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        drift(world, hit.node, self.ppm);
        true
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        drift(world, hit.node, -self.ppm);
    }
}
