//! The faults that stay, and that an operator remedies: at most one in a run.
//!
//! They have their own RNG stream and come last in a scenario, so they change no other draw.

use super::draw::write_fault;
use super::shape::Shape;
use crate::chance::{Chance, Entity, Purpose};
use std::fmt::Write;

/// The reserve of a disk that fills up. Groups and compaction must work within it.
const RESERVE_BYTES: u64 = 1 << 20;
/// Workloads that take the operator's place, or whose quotas would hold up the operator.
const OPERATORS: &[&str] = &["access", "features", "operator", "unclean"];

pub(super) fn draw(seed: u64, out: &mut String, shape: &Shape) {
    let chance = &mut Chance::of(seed, Entity::Fault(u32::MAX - 2), Purpose::Scenario);
    let has = |kind: &str| out.contains(&format!("kind = \"{kind}\""));
    let is_possible =
        shape.is_small && !shape.is_destructive && !OPERATORS.iter().any(|kind| has(kind));
    if !is_possible || !chance.odds(1, 3) {
        return;
    }
    let may_lose_node = shape.founders > 2 && !shape.has_last_epochs && !has("tiering");
    let (kind, mut own) = match chance.below(if shape.is_cluster() { 8 } else { 4 }) {
        0 => ("disk_slow", format!("factor = {}\n", chance.pick(&[20, 200, 2000]))),
        4 => ("net_delay", format!("by = \"{}\"\n", chance.pick(&["20ms", "200ms"]))),
        5 => {
            let (shape, rate) = (chance.pick(&["isolated", "pair"]), chance.pick(&[2000, 200_000]));
            ("peer_link", format!("effect = \"slow\"\nshape = \"{shape}\"\nrate = {rate}\n"))
        }
        3 | 6 | 7 if may_lose_node => {
            // With fewer replicas, partitions lose their majority or their only copy.
            if !out.contains("insync") {
                let replicas = shape.replicas.min(1 + chance.below(3));
                let [old, new] = [shape.replicas, replicas].map(|n| format!("\nreplicas = {n}\n"));
                *out = out.replacen(&old, &new, 1);
            }
            ("power_loss", String::new())
        }
        _ => ("disk_full", fill_disk(chance, out)),
    };
    if shape.is_cluster() && chance.odds(1, 2) {
        let _ =
            writeln!(own, "where = \"{}\"", chance.pick(&["leader", "controller", "coordinator"]));
    }
    write_fault(out, kind, 1, (shape.span_s * 500, shape.span_s), "never", &own);
}

/// Adds what must go on when a disk is full: compaction and a group. Returns the fault's own keys.
fn fill_disk(chance: &mut Chance, out: &mut String) -> String {
    if !out.contains("reserve_bytes") {
        *out = out.replacen(
            "[storage]\n",
            &format!("[storage]\nreserve_bytes = {RESERVE_BYTES}\n"),
            1,
        );
    }
    let group = chance.pick(&["groups", "consumer_groups", "share"]);
    let _ = write!(
        out,
        "[[load]]\nkind = \"tables\"\nrate = \"30/s\"\nbackoff = \"20ms\"\nsegment = \"50ms\"\n\
         expires = \"200ms\"\nidempotent = 60\n\
         [[load]]\nkind = \"{group}\"\nrate = \"10/s\"\nbackoff = \"20ms\"\ngroup = 5\n"
    );
    format!("left = {}\n", RESERVE_BYTES * chance.pick(&[12, 15, 15]) / 16)
}
