//! Features that independent draws seldom or never bring together ([`super::pairs`]).
//!
//! It has its own RNG stream, so it changes no other draw of a seed.

use super::draw::{load, own, write_fault};
use super::queues;
use super::shape::Shape;
use crate::chance::{Chance, Entity, Purpose};
use crate::load::{LOADS, tables};
use std::fmt::Write;

/// The rarest workloads and faults, each with the workload that it needs.
const RARE: &[(&str, &str)] = &[
    ("cleanup_fails", "produce"),
    ("disk_lost", "produce"),
    ("disk_old", "produce"),
    ("foreign_files", "produce"),
    ("group_admin", "groups"),
    ("hard_links", "produce"),
    ("latent_error", "produce"),
    ("lost_write", "produce"),
    ("misdirected_read", "produce"),
    ("misdirected_write", "produce"),
    ("no_inodes", "produce"),
    ("segment_missing", "produce"),
    ("stale_lap", "produce"),
    ("store_foreign", "tiering"),
    ("store_lies", "tiering"),
    ("store_narrow", "tiering"),
    ("store_wrong", "tiering"),
    ("streams", "produce"),
    ("sync_lies", "produce"),
    ("telemetry", "produce"),
    ("tokens", "produce"),
];

pub(super) fn draw(seed: u64, out: &mut String, shape: &Shape) {
    let chance = &mut Chance::of(seed, Entity::Fault(u32::MAX), Purpose::Features);
    if chance.odds(1, 12) {
        expiring_table(chance, out, shape);
    }
    if chance.odds(1, if shape.is_destructive { 4 } else { 12 }) {
        rare(chance, out, shape);
    }
}

fn has(out: &str, kind: &str) -> bool {
    out.contains(&format!("kind = \"{kind}\""))
}

/// Sets a broker key, whatever was drawn for it.
pub(super) fn replace_key(out: &mut String, key: &str, value: u64) {
    if let Some(at) = out.find(&format!("\n\"{key}\" = ")) {
        let len = out[at + 1..].find('\n').expect("lines end");
        out.replace_range(at..=at + len, "");
    }
    *out = out.replacen("[broker]\n", &format!("[broker]\n\"{key}\" = {value}\n"), 1);
}

/// A compacted topic that also has retention or DeleteRecords, and sometimes a share group.
fn expiring_table(chance: &mut Chance, out: &mut String, shape: &Shape) {
    let ms = *chance.pick(&[None, None, Some(300), Some(1000)]);
    let bytes = *chance.pick(&[None, None, Some(1500)]);
    let trims = if ms.or(bytes).is_none() { 10 } else { *chance.pick(&[0, 10]) };
    let (keys, clients) = (chance.pick(&[5, 20, 60]), 1 + chance.below(2));
    let (idempotent, fetch_bytes) = (chance.pick(&[0, 20]), chance.pick(&[500, 10_000]));
    let _ = writeln!(
        out,
        "[[load]]\nkind = \"tables\"\nrate = \"30/s\"\nclients = {clients}\nbackoff = \"20ms\"\n\
         timeout = \"1s\"\nkeys = {keys}\nsegment = \"50ms\"\ntombstones = \"0ms\"\n\
         expires = \"500ms\"\nidempotent = {idempotent}\nfetch_bytes = {fetch_bytes}\n\
         by_record = 50\ntrims = {trims}"
    );
    if let Some(ms) = ms {
        let _ = writeln!(out, "retention = \"{ms}ms\"");
    }
    if let Some(bytes) = bytes {
        let _ = writeln!(out, "retention_bytes = {bytes}");
    }
    replace_key(out, "log.retention.check.interval.ms", if shape.is_small { 100 } else { 500 });
    let topic = tables::topic(50, 0) + &tables::Limits { ms, bytes, trims }.suffix();
    *out = out.replace("sources = \"\"", &format!("sources = \"{topic}\""));
}

/// Three of the rarest features at once.
fn rare(chance: &mut Chance, out: &mut String, shape: &Shape) {
    let fits = |(kind, company): &&(&str, &str)| {
        shape.allows(kind) && has(out, company) && !has(out, kind)
    };
    let mut kinds: Vec<&str> = RARE.iter().filter(fits).map(|(kind, _)| *kind).collect();
    for _ in 0..kinds.len().min(3) {
        let kind = kinds.swap_remove(chance.index(kinds.len()));
        if queues::DRAWN_HERE.contains(&kind) {
            queues::add(chance, out, kind, (if kind == "streams" { 3 } else { 1 }, 10));
        } else if let Some(row) = LOADS.iter().find(|row| row.name == kind) {
            load(chance, out, row, shape);
        } else {
            let (own, times) = (own(chance, kind), 1 + chance.below(2));
            write_fault(out, kind, times, (500, shape.span_s), "100ms..2s", &own);
        }
    }
}
