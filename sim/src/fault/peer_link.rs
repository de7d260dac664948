//! Links between nodes fail while clients still reach every node.
//!
//! Parameters: `effect` ("cut", "drop", "stall", "reset", "slow", "hang"; see [`Effect`]); `shape`
//! ("isolated": the node from all peers; "pair": from `peer`; "halves": one half of the cluster
//! from the other; "bridge": the same, but the node reaches both halves); `peer` (a node or a role,
//! as in `where`); `way` ("both", "out", "in", seen from the node's side); `connection` ("both",
//! "control", "records"); `rate` (20000), bytes per second of a slow link.

use super::target::Target;
use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::heap::SECOND;
use crate::scenario::{BadInput, Keys, Params, keys};
use crate::world::World;
use crate::world::wires::{Effect, LinkFault};
use sordini_core::seam::Lane;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "peer_link",
    about: "links between nodes are cut, drop silently, stall, hang, reset or lose bandwidth",
    parameters: &[
        ("effect", "\"cut\"", "cut, drop, stall, reset, slow or hang"),
        (
            "shape",
            "\"isolated\"",
            "isolated (from all peers), pair (from one peer), halves, or bridge (halves, \
             but the node reaches both)",
        ),
        ("peer", "\"any\"", "with shape pair: the other node, written as for where"),
        ("way", "\"both\"", "direction, seen from the node: both, out or in"),
        ("connection", "\"both\"", "both, control or records"),
        ("rate", "20000", "with effect slow: bytes per second"),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

const EFFECTS: &[&str] = &["cut", "drop", "stall", "reset", "slow", "hang"];
const SHAPES: &[&str] = &["isolated", "pair", "halves", "bridge"];
const WAYS: &[&str] = &["both", "out", "in"];
const CONNECTIONS: &[&str] = &["both", "control", "records"];

#[derive(Debug)]
enum Shape {
    Isolated,
    Pair(Target),
    Halves,
    Bridge,
}

#[derive(Debug)]
struct PeerLink {
    effect: Effect,
    shape: Shape,
    outbound: bool,
    inbound: bool,
    lane: Option<Lane>,
}

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    let effect = match EFFECTS[params.choice("effect", EFFECTS)?.unwrap_or(0)] {
        "cut" => Effect::Cut,
        "drop" => Effect::Drop,
        "stall" => Effect::Stall,
        "reset" => Effect::Reset,
        "hang" => Effect::Hang,
        _ => Effect::Slow(SECOND / params.number("rate", 1..SECOND)?.unwrap_or(20_000)),
    };
    let shape = match SHAPES[params.choice("shape", SHAPES)?.unwrap_or(0)] {
        "isolated" => Shape::Isolated,
        "pair" => Shape::Pair(Target::read(params, "peer")?),
        "halves" => Shape::Halves,
        _ => Shape::Bridge,
    };
    let way = WAYS[params.choice("way", WAYS)?.unwrap_or(0)];
    let lanes = [None, Some(Lane::Words), Some(Lane::Records)];
    let lane = lanes[params.choice("connection", CONNECTIONS)?.unwrap_or(0)];
    Ok(Arc::new(PeerLink { effect, shape, outbound: way != "in", inbound: way != "out", lane }))
}

fn draw(chance: &mut Chance) -> Table {
    let (effect, shape) = (*chance.pick(EFFECTS), chance.pick(SHAPES));
    let way = chance.pick(&["both", "both", "out", "in"]);
    let connection = chance.pick(&["both", "both", "control", "records"]);
    let rate = (effect == "slow").then(|| *chance.pick(&[2_000, 20_000, 200_000]));
    keys!(effect = effect, shape = shape, way = way, connection = connection).maybe("rate", rate)
}

impl PeerLink {
    /// The two sets of nodes between which links fail.
    fn sides(&self, world: &World, hit: &mut Hit) -> (Vec<u32>, Vec<u32>) {
        let mut far: Vec<u32> = (0..world.scenario.nodes).filter(|id| *id != hit.node).collect();
        if let Shape::Pair(peer) = &self.shape {
            far.retain(|id| world.is_target(*id, peer, None));
        }
        let count = match self.shape {
            Shape::Isolated => 0,
            Shape::Pair(_) => far.len().min(1),
            Shape::Halves => far.len().saturating_sub(1) / 2,
            Shape::Bridge => far.len() / 2,
        };
        let mut drawn: Vec<u32> =
            (0..count).map(|_| far.swap_remove(hit.chance.index(far.len()))).collect();
        match self.shape {
            Shape::Pair(_) => return (vec![hit.node], drawn),
            Shape::Isolated | Shape::Halves => drawn.push(hit.node),
            Shape::Bridge => {}
        }
        (drawn, far)
    }
}

impl Fault for PeerLink {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        let (near, far) = self.sides(world, hit);
        let mut links = Vec::new();
        for (a, b) in near.iter().flat_map(|a| far.iter().map(|b| (*a, *b))) {
            links.extend(self.outbound.then_some((a, b)));
            links.extend(self.inbound.then_some((b, a)));
        }
        world.break_links(LinkFault { strike: hit.n, links, lane: self.lane, effect: self.effect })
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        world.heal_links(hit.n);
    }

    fn peer(&self) -> Option<&Target> {
        if let Shape::Pair(peer) = &self.shape { Some(peer) } else { None }
    }
}
