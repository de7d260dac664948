//! Features that independent draws seldom or never bring together ([`super::pairs`]).
//!
//! It has its own RNG stream, so it changes no other draw of a seed.

use super::draft::{Draft, Keys, keys, own, set};
use super::draw::load;
use super::queues;
use super::shape::Shape;
use super::stream::Stream;
use crate::chance::Chance;
use crate::load::{LOADS, tables};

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

pub(super) fn draw(seed: u64, draft: &mut Draft, shape: &Shape) {
    let chance = &mut Stream::Together.of(seed);
    if chance.odds(1, 12) {
        expiring_table(chance, draft, shape);
    }
    if chance.odds(1, if shape.is_destructive { 4 } else { 12 }) {
        rare(chance, draft, shape);
    }
}

/// A compacted topic that also has retention or DeleteRecords, and sometimes a share group.
fn expiring_table(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    let ms = *chance.pick(&[None, None, Some(300), Some(1000)]);
    let bytes = *chance.pick(&[None, None, Some(1500)]);
    let trims = if ms.or(bytes).is_none() { 10 } else { *chance.pick(&[0, 10]) };
    let (keys, clients) = (chance.pick(&[5, 20, 60]), 1 + chance.below(2));
    let (idempotent, fetch_bytes) = (chance.pick(&[0, 20]), chance.pick(&[500, 10_000]));
    let mut own = keys!(rate = "30/s", clients = clients, backoff = "20ms", timeout = "1s");
    set!(own, keys = keys, segment = "50ms", tombstones = "0ms", expires = "500ms");
    set!(own, idempotent = idempotent, fetch_bytes = fetch_bytes, by_record = 50, trims = trims);
    if let Some(ms) = ms {
        set!(own, retention = format!("{ms}ms"));
    }
    if let Some(bytes) = bytes {
        set!(own, retention_bytes = bytes);
    }
    draft.load("tables", own);
    set!(draft.broker, "log.retention.check.interval.ms" = if shape.is_small { 100 } else { 500 });
    let topic = tables::topic(50, 0) + &tables::Limits { ms, bytes, trims }.suffix();
    for members in draft.loads.iter_mut().filter(|load| load.text("sources") == Some("")) {
        set!(members, sources = topic.as_str());
    }
}

/// Three of the rarest features at once.
fn rare(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    let fits = |(kind, company): &&(&str, &str)| {
        shape.allows(kind) && draft.has(&[*company]) && !draft.has(&[*kind])
    };
    let mut kinds: Vec<&str> = RARE.iter().filter(fits).map(|(kind, _)| *kind).collect();
    for _ in 0..kinds.len().min(3) {
        let kind = kinds.swap_remove(chance.index(kinds.len()));
        if queues::DRAWN_HERE.contains(&kind) {
            queues::add(chance, draft, kind, (if kind == "streams" { 3 } else { 1 }, 10));
        } else if LOADS.iter().any(|row| row.name == kind) {
            draft.load(kind, load(chance, kind, shape));
        } else {
            let (own, times) = (own(chance, kind), 1 + chance.below(2));
            draft.fault(kind, times, (500, shape.span_s), "100ms..2s", own);
        }
    }
}
