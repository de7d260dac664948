//! What the swarm draws about share groups, streams groups, delegation tokens and client metrics.
//!
//! It has its own RNG stream and comes last in a scenario, so it changes no other draw of a seed.

use super::draw::{own, write_fault};
use super::shape::Shape;
use crate::chance::{Chance, Entity, Purpose};
use crate::ledger::incarnations::shared_name;
use crate::load::{LOADS, tables, unclean};
use std::fmt::Write;

/// The loads that are drawn here, and not with the others.
pub(super) const DRAWN_HERE: &[&str] = &["share", "share_admin", "streams", "telemetry", "tokens"];

/// The marks of share groups, which only their runs reach.
pub(super) const MARKS: &[&str] = &[
    "DeadLettersSent",
    "ShareLockExpired",
    "ShareWindowFenced",
    "ShareWindowLoaded",
    "ShareWriteSent",
];

/// Adds all of it.
pub(super) fn draw(seed: u64, out: &mut String, shape: &Shape) {
    let chance = &mut Chance::of(seed, Entity::World, Purpose::Queues);
    if chance.odds(1, 6) {
        share(chance, out, shape);
    }
    if chance.odds(1, 16) {
        let clients = 3 + chance.below(3);
        add(chance, out, "streams", (clients, 15));
        if chance.odds(1, 2) {
            let own = if shape.is_cluster() { "where = \"group coordinator\"\n" } else { "" };
            write_fault(out, "process_crash", 2, (500, shape.span_s), "1ms..50ms", own);
        }
    }
    if chance.odds(1, 30) {
        add(chance, out, "tokens", (1, 8));
    }
    if chance.odds(1, 40) {
        add(chance, out, "telemetry", (1, 15));
    }
}

/// A load with its clients and their rate.
pub(super) fn add(chance: &mut Chance, out: &mut String, kind: &str, (clients, rate): (u64, u64)) {
    let row = LOADS.iter().find(|row| row.name == kind).expect("it is in the table");
    let (timeout, own) = (*chance.pick(&["200ms", "500ms", "2s"]), (row.draw)(chance));
    let _ = write!(
        out,
        "[[load]]\nkind = \"{kind}\"\nrate = \"{rate}/s\"\nclients = {clients}\n\
         timeout = \"{timeout}\"\nbackoff = \"20ms\"\n{own}"
    );
}

fn share(chance: &mut Chance, out: &mut String, shape: &Shape) {
    let mut company = |kind: &str, own: &str| {
        let _ = write!(out, "[[load]]\nkind = \"{kind}\"\nbackoff = \"20ms\"\n{own}");
    };
    let transactions = "clients = 2\npartitions = 1\nexpires = \"200ms\"\n";
    let mut sources = match chance.below(8) {
        0 | 1 => {
            company("transactions", transactions);
            "transactions-1".to_owned()
        }
        2 => {
            company("transactions", &format!("{transactions}retention = \"300ms\"\n"));
            "transactions-1-300ms".to_owned()
        }
        3 => {
            let own = "segment = \"50ms\"\ntombstones = \"0ms\"\nexpires = \"500ms\"\n";
            company("tables", &format!("rate = \"40/s\"\nidempotent = 30\n{own}"));
            tables::topic(50, 0)
        }
        4 => {
            company("recreate", "names = 1\ntimeout = \"500ms\"\n");
            shared_name((0, 0))
        }
        5 => {
            company("delete_records", "rate = \"5/s\"\nmost = 20\n");
            String::new()
        }
        _ => String::new(),
    };
    company("produce", "records = \"1..6\"\nbytes = \"0..40\"\n");
    if out.contains("kind = \"unclean\"") {
        sources = format!("{sources} {}", unclean::TOPIC);
    }
    for _ in 0..1 + u64::from(chance.odds(1, 5)) {
        let clients = 1 + chance.below(3);
        add(chance, out, "share", (clients, 40));
        let _ = writeln!(out, "sources = \"{sources}\"");
        if shape.replicas > 2 && chance.odds(1, 2) {
            // Any node that is down then takes the queue below its minimum.
            let _ = writeln!(out, "queue_insync = {}", shape.replicas);
        }
    }
    if chance.odds(1, 4) {
        // A reset needs an empty group, and matters most while a member still holds records.
        *out += "[[load]]\nkind = \"share\"\nrate = \"60/s\"\nbackoff = \"20ms\"\ngroup = 3\n\
                 breaks = true\nlock = \"2s\"\n\
                 [[load]]\nkind = \"share_admin\"\nrate = \"80/s\"\nbackoff = \"20ms\"\n\
                 resets = 60\n";
    } else if chance.odds(3, 4) {
        add(chance, out, "share_admin", (1, 30));
    }
    if chance.odds(1, 4) && !out.contains("messages_astray") {
        *out = out.replacen("[limits]\n", "[limits]\nmessages_astray = 10\n", 1);
    }
    for _ in 0..chance.below(3) {
        let kind = *chance.pick(&["power_loss", "power_loss", "process_crash", "depose", "pause"]);
        if shape.allows(kind) {
            let own = format!("{}on = \"{}\"\n", own(chance, kind), chance.pick(MARKS));
            let mend = *chance.pick(&["1ms..50ms", "20ms..500ms", "700ms..1500ms"]);
            write_fault(out, kind, 1 + chance.below(3), (0, shape.span_s), mend, &own);
        }
    }
}
