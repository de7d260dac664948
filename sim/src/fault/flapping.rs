//! The process is paused most of the time, as on a host that swaps or in a container whose CPU
//! quota is too small. Each time that it runs, it looks healthy.
//!
//! Parameters: `pauses` ("700ms..1s") and `runs` ("50ms..150ms"), the lengths of its two phases.

use super::{Fault, Hit, Row};
use crate::heap::{MS, Nanos};
use crate::scenario::{BadInput, Params};
use crate::world::World;
use std::ops::Range;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "flapping",
    about: "the process pauses again and again, and runs only briefly in between",
    parameters: &[
        ("pauses", "\"700ms..1s\"", "duration of each pause"),
        ("runs", "\"50ms..150ms\"", "time between two pauses"),
    ],
    make,
    draw: super::no_parameters,
};

/// The lowest bit of [`Hit::memo`]; the others say when the fault ends.
const PAUSED: u64 = 1;

#[derive(Debug)]
struct Flapping {
    pauses: Range<Nanos>,
    runs: Range<Nanos>,
}

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(Flapping {
        pauses: params.time_range("pauses")?.unwrap_or(700 * MS..1000 * MS),
        runs: params.time_range("runs")?.unwrap_or(50 * MS..150 * MS),
    }))
}

impl Flapping {
    fn begin_phase(&self, world: &mut World, hit: &mut Hit) {
        let pauses = hit.memo & PAUSED != 0;
        world.nodes[hit.node as usize].paused += u32::from(pauses);
        let lasts = hit.chance.within(if pauses { &self.pauses } else { &self.runs }.clone());
        hit.until = (world.now + lasts.max(1)).min(hit.memo | PAUSED);
    }
}

impl Fault for Flapping {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        hit.memo = hit.until | PAUSED;
        self.begin_phase(world, hit);
        true
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        if hit.memo & PAUSED != 0 {
            world.nodes[hit.node as usize].paused -= 1;
            world.prolong_store_trouble(world.now.saturating_sub(self.pauses.end));
            world.wake(hit.node);
        }
        if world.stormy && world.now < hit.memo | PAUSED {
            hit.memo ^= PAUSED;
            self.begin_phase(world, hit);
        }
    }
}
