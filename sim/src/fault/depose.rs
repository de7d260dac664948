//! A leader loses its peers but keeps its process, its clients and its outstanding work.
//!
//! The others elect a leader, and the node leads again later where it is preferred. Work that it
//! began in the old epoch completes after the links have healed: as a follower, or in a new epoch.
//!
//! Parameters: `holds` ("nothing", "workers", "reads"), what does not complete meanwhile; `linger`
//! ("100ms..2500ms"), for how much longer than the links are down.

use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::heap::{MS, Nanos};
use crate::scenario::{BadInput, Params, keys};
use crate::world::World;
use crate::world::wires::{Effect, LinkFault};
use sordini_log::disk::Lane;
use std::ops::Range;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "depose",
    about: "a leader loses its peers; its worker jobs or disk reads complete in a later epoch",
    parameters: &[
        ("holds", "\"nothing\"", "what is delayed meanwhile: nothing, workers or reads"),
        ("linger", "\"100ms..2500ms\"", "further delay after the links recover"),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

const HOLDS: &[&str] = &["nothing", "workers", "reads"];

/// In [`Hit::memo`]: the links work again.
const HEALED: u64 = 1;

#[derive(Debug)]
struct Depose {
    holds_workers: bool,
    holds_reads: bool,
    linger: Range<Nanos>,
}

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    let holds = HOLDS[params.choice("holds", HOLDS)?.unwrap_or(0)];
    Ok(Arc::new(Depose {
        holds_workers: holds == "workers",
        holds_reads: holds == "reads",
        linger: params.time_range("linger")?.unwrap_or(100 * MS..2500 * MS),
    }))
}

fn draw(chance: &mut Chance) -> Table {
    let (target, trigger, holds) = chance.pick(&[
        ("leader", "uncommitted", "nothing"),
        ("leader", "marker", "nothing"),
        ("leader", "worker", "workers"),
        ("leader", "read", "reads"),
        ("coordinator", "uncommitted", "nothing"),
        ("coordinator", "read", "reads"),
        ("controller", "uncommitted", "nothing"),
    ]);
    keys!(where = target, while = trigger, holds = holds)
}

impl Fault for Depose {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        let peers = (0..world.scenario.nodes).filter(|id| *id != hit.node);
        let links = peers.flat_map(|peer| [(hit.node, peer), (peer, hit.node)]).collect();
        let effect = *hit.chance.pick(&[Effect::Cut, Effect::Drop]);
        if !world.break_links(LinkFault { strike: hit.n, links, lane: None, effect }) {
            return false;
        }
        let node = &mut world.nodes[hit.node as usize];
        node.workers_stuck += u32::from(self.holds_workers);
        node.stuck[Lane::Reads as usize] += u32::from(self.holds_reads);
        true
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        world.heal_links(hit.n);
        if world.stormy && hit.memo != HEALED && (self.holds_workers || self.holds_reads) {
            hit.memo = HEALED;
            hit.until = world.now + hit.chance.within(self.linger.clone()).max(1);
            return;
        }
        let node = &mut world.nodes[hit.node as usize];
        node.workers_stuck -= u32::from(self.holds_workers);
        node.stuck[Lane::Reads as usize] -= u32::from(self.holds_reads);
        world.unstick(hit.node, Lane::Reads);
        world.start_work(hit.node);
    }
}
