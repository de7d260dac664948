//! What the swarm draws about share groups, streams groups, delegation tokens and client metrics.
//!
//! It has its own RNG stream and comes last in a scenario, so it changes no other draw of a seed.

use super::draft::{Draft, Keys, keys, own, set};
use super::shape::Shape;
use super::stream::Stream;
use crate::chance::Chance;
use crate::ledger::incarnations::shared_name;
use crate::load::{tables, unclean};
use toml::Table;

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
pub(super) fn draw(seed: u64, draft: &mut Draft, shape: &Shape) {
    let chance = &mut Stream::Queues.of(seed);
    if chance.odds(1, 6) {
        share(chance, draft, shape);
    }
    if chance.odds(1, 16) {
        let clients = 3 + chance.below(3);
        add(chance, draft, "streams", (clients, 15));
        if chance.odds(1, 2) {
            let own =
                if shape.is_cluster() { keys!(where = "group coordinator") } else { Table::new() };
            draft.fault("process_crash", 2, (500, shape.span_s), "1ms..50ms", own);
        }
    }
    if chance.odds(1, 30) {
        add(chance, draft, "tokens", (1, 8));
    }
    if chance.odds(1, 40) {
        add(chance, draft, "telemetry", (1, 15));
    }
}

/// A load with its clients and their rate.
pub(super) fn add(chance: &mut Chance, draft: &mut Draft, kind: &str, (clients, rate): (u64, u64)) {
    let timeout = *chance.pick(&["200ms", "500ms", "2s"]);
    let common =
        keys!(rate = format!("{rate}/s"), clients = clients, timeout = timeout, backoff = "20ms");
    draft.load(kind, common.and(own(chance, kind)));
}

fn share(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    let mut company = |kind: &str, own: Table| draft.load(kind, own.and(keys!(backoff = "20ms")));
    let transactions = keys!(clients = 2, partitions = 1, expires = "200ms");
    let mut sources = match chance.below(8) {
        0 | 1 => {
            company("transactions", transactions);
            "transactions-1".to_owned()
        }
        2 => {
            company("transactions", transactions.and(keys!(retention = "300ms")));
            "transactions-1-300ms".to_owned()
        }
        3 => {
            let own = keys!(segment = "50ms", tombstones = "0ms", expires = "500ms");
            company("tables", own.and(keys!(rate = "40/s", idempotent = 30)));
            tables::topic(50, 0)
        }
        4 => {
            company("recreate", keys!(names = 1, timeout = "500ms"));
            shared_name((0, 0))
        }
        5 => {
            company("delete_records", keys!(rate = "5/s", most = 20));
            String::new()
        }
        _ => String::new(),
    };
    company("produce", keys!(records = "1..6", bytes = "0..40"));
    if draft.has(&["unclean"]) {
        sources = format!("{sources} {}", unclean::TOPIC);
    }
    for _ in 0..1 + u64::from(chance.odds(1, 5)) {
        let clients = 1 + chance.below(3);
        add(chance, draft, "share", (clients, 40));
        let members = draft.loads.last_mut().expect("just added");
        set!(members, sources = sources.as_str());
        if shape.replicas > 2 && chance.odds(1, 2) {
            // Any node that is down then takes the queue below its minimum.
            set!(members, queue_insync = shape.replicas);
        }
    }
    if chance.odds(1, 4) {
        // A reset needs an empty group, and matters most while a member still holds records.
        draft.load(
            "share",
            keys!(rate = "60/s", backoff = "20ms", group = 3, breaks = true, lock = "2s"),
        );
        draft.load("share_admin", keys!(rate = "80/s", backoff = "20ms", resets = 60));
    } else if chance.odds(3, 4) {
        add(chance, draft, "share_admin", (1, 30));
    }
    if chance.odds(1, 4) {
        draft.limits.fill(keys!(messages_astray = 10));
    }
    for _ in 0..chance.below(3) {
        let kind = *chance.pick(&["power_loss", "power_loss", "process_crash", "depose", "pause"]);
        if shape.allows(kind) {
            let own = own(chance, kind).and(keys!(on = chance.pick(MARKS)));
            let mend = *chance.pick(&["1ms..50ms", "20ms..500ms", "700ms..1500ms"]);
            draft.fault(kind, 1 + chance.below(3), (0, shape.span_s), mend, own);
        }
    }
}
