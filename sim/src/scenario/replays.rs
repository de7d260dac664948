//! The slow consumers that the swarm draws in tiered runs, from an RNG stream of their own.

use crate::chance::{Chance, Entity, Purpose};
use crate::load::replay;
use std::fmt::Write;

/// The load that is drawn here, and not with the others.
pub(super) const DRAWN_HERE: &[&str] = &["replay"];

pub(super) fn draw(seed: u64, out: &mut String) {
    let chance = &mut Chance::of(seed, Entity::Fault(u32::MAX), Purpose::Tiering);
    // A tiny journal takes only batches that are too small to fill a link, and most runs have one.
    let can_fill_link = !out.contains("size = \"tiny\"");
    if out.contains("kind = \"tiering\"") && (chance.odds(2, 3) || can_fill_link) {
        let (rate, mut own) = (*chance.pick(&[1, 2, 10]), (replay::ROW.draw)(chance));
        if can_fill_link && !own.contains("link = ") {
            own += "link = 250000\n";
        }
        let _ = write!(
            out,
            "[[load]]\nkind = \"replay\"\nrate = \"{rate}/s\"\ntimeout = \"1s\"\n\
             backoff = \"20ms\"\n{own}"
        );
    }
}
