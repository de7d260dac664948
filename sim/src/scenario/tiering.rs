//! What the swarm draws about tiered storage.
//!
//! It has its own RNG stream and comes last in a scenario, so it changes no other draw of a seed.

use super::draft::{Draft, Keys, keys, own, set};
use super::shape::Shape;
use super::stream::Stream;
use crate::chance::Chance;
use crate::store::objects::Kind;
use crate::world::store::Damage;
use toml::Table;

/// The load and the faults that are drawn here, and not with the others.
pub(super) const DRAWN_HERE: &[&str] = &[
    "store_fails",
    "store_foreign",
    "store_lies",
    "store_loses",
    "store_narrow",
    "store_rollback",
    "store_wrong",
    "tiering",
];
/// The marks that only tiered runs reach.
pub(super) const MARKS: &[&str] =
    &["ChunkDeleted", "ChunkUploaded", "CutTaken", "SegmentsOffloaded", "StartRaised"];
/// A mark that needs a long outage of the store as well.
pub(super) const ASIDE: &str = "RecordsSetAside";

/// Seeds with this bit are tiered, unless they have a focus; over a quarter of the others are.
pub(super) const ALWAYS_TIERED: u64 = 1 << 59;

pub(super) fn draw(seed: u64, draft: &mut Draft, shape: &Shape) {
    let chance = &mut Stream::Tiering.of(seed);
    if !chance.odds(1, 4) && seed & ALWAYS_TIERED == 0 {
        return salvage(chance, draft, shape);
    }
    // A long run would have thousands of the smallest chunks.
    let scale = if shape.is_small { 1 } else { 20 };
    let mut size = |choices: &[u64]| chance.pick(choices) * scale;
    set!(
        draft.limits,
        chunk_bytes_max = size(&[1000, 5000, 1 << 20]),
        chunk_block_bytes = size(&[200, 1000, 1 << 20]),
        remote_cache_bytes = size(&[50_000, 1 << 20]),
        store_timeout_ms = 1000
    );
    let segment = size(&[1024, 4000, 100_000]);
    set!(draft.pace, store = chance.pick(&["100us", "1ms", "1ms", "10ms"]));
    let mut add = |chance: &mut Chance, kind: &str, more: Table| {
        draft.load(kind, keys!(timeout = "1s", backoff = "20ms").and(own(chance, kind)).and(more));
    };
    add(chance, "tiering", keys!(segment = segment));
    // These read or delete old records.
    for kind in ["consume", "delete_records", "epochs", "seek", "transactions"] {
        if chance.odds(1, 4) {
            add(chance, kind, keys!(rate = "10/s"));
        }
    }
    faults(chance, draft, shape);
    let has_points = cuts(chance, draft, shape);
    // Leaders change while their uploads are in flight.
    if shape.allows("depose") && chance.odds(1, 3) {
        let slow = keys!(how = "slow", percent = 30, all = true);
        draft.fault("store_fails", 2, (0, shape.span_s), "2s..3s", slow);
        draft.fault("depose", 3, (0, shape.span_s), "700ms..1500ms", keys!(on = "ChunkUploaded"));
    }
    lasting_faults(chance, draft, shape);
    if chance.odds(1, 4) {
        size_retention(chance, draft, shape);
    }
    if shape.nodes > 2 && shape.replicas > 1 && chance.odds(1, 6) {
        stale_starts(chance, draft, shape);
    }
    if !shape.is_destructive {
        restore(chance, draft, has_points);
    }
    last_copies(chance, draft, shape);
}

/// Faults that leave the only readable copy of records on the disks, or under an older name.
fn last_copies(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    for (kind, times, own) in [
        ("store_rollback", 1, Table::new()),
        ("store_loses", 4, keys!(which = "merged")),
        ("store_loses", 1, keys!(how = "unreadable")),
        ("store_lies", 1, keys!(how = "unreadable", what = "chunk", percent = 50)),
    ] {
        if chance.odds(1, 6) {
            let own = own.and(keys!(then = "remedied"));
            draft.fault(kind, times, (500, shape.span_s), "500ms..2s", own);
        }
    }
    // A follower misses an offload, and returns to a store that has lost chunks, or everything.
    if shape.replicas > 2 && shape.allows("process_crash") && chance.odds(1, 8) {
        let at = 1000 + chance.below(1000);
        let crash = keys!(kind = "process_crash", where = "follower", mend = "1200ms");
        draft.faults.push(crash.and(keys!(when = format!("{at}ms"))));
        let loss = match at % 4 {
            0 => keys!(what = "everything", which = "all"),
            1 => keys!(what = "chunk", which = "all"),
            2 => keys!(what = "chunk", which = "all", how = "corrupt"),
            _ => keys!(what = "chunk", which = "oldest"),
        };
        let when = format!("{}ms", at + 1000);
        let then = if at.is_multiple_of(3) { "returns" } else { "remedied" };
        draft.faults.push(loss.and(keys!(kind = "store_loses", then = then, when = when)));
        // An outage may hide the loss for longer than the follower waits.
        if at % 5 < 2 && shape.is_small && !draft.head.contains_key("tool") {
            let outage = keys!(kind = "store_fails", how = "refuse", percent = 100, all = true);
            let when = format!("{}ms", at + 950);
            draft.faults.push(outage.and(keys!(when = when, mend = "6500ms")));
            set!(draft.head, span = "10s");
            // The others must offload records that the follower has.
            for load in draft.loads.iter_mut().filter(|load| load.contains_key("local")) {
                set!(load, local = "nothing", segment = 1024, rate = "50/s");
            }
            draft.load("produce", keys!(rate = "20/s", backoff = "20ms"));
            if at.is_multiple_of(5) && shape.allows("power_loss") {
                let loss = keys!(kind = "power_loss", on = ASIDE, when = "2s..9s", mend = "50ms");
                draft.faults.push(loss);
            }
        }
        // Its replica may be removed meanwhile, and a new one assigned.
        if !at.is_multiple_of(3)
            && shape.allows("moves")
            && !draft.has(&["moves", "operator", "node_lost"])
        {
            let replicas_min = if shape.allows("disk_lost") { 3 } else { 2 };
            draft.load("moves", keys!(rate = "3/s", backoff = "20ms", replicas_min = replicas_min));
        }
    }
}

/// `retention.bytes`, mostly with a local tail that is as long as the log.
fn size_retention(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    let scale = if shape.is_small { 1 } else { 10 };
    set!(draft.broker, "log.retention.bytes" = chance.pick(&[3000, 6000]) * scale);
    set!(draft.broker, "log.retention.check.interval.ms" = 100);
    if chance.odds(2, 3) {
        for load in draft.loads.iter_mut().filter(|load| load.contains_key("local")) {
            set!(load, local = "all");
        }
    }
    draft.load("produce", keys!(rate = "40/s", backoff = "20ms"));
    draft.load("consume", keys!(rate = "10/s", backoff = "20ms"));
}

/// One node's metadata lag while records are deleted, and a leader then stops.
fn stale_starts(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    let common = keys!(rate = "30/s", timeout = "300ms", backoff = "5ms");
    draft.load("delete_records", common.clone().and(keys!(most = 3, lists = true)));
    draft.load("seek", common);
    let (lagging, at) = (1 + chance.below(shape.nodes - 1), 1000 + chance.below(1000));
    let aim = |node: u64, ms: u64| keys!(where = format!("node {node}"), when = format!("{ms}ms"));
    let mut stall = keys!(kind = "peer_link", peer = "controller", shape = "pair", way = "in");
    set!(stall, effect = "stall", connection = "records", mend = "1s..2s");
    draft.faults.push(stall.and(aim(lagging, at)));
    let stop = keys!(kind = "process_stop", mend = "200ms..1s");
    draft.faults.push(stop.and(aim(if lagging > 1 { lagging - 1 } else { 2 }, at + 400)));
}

/// Returns whether the run takes any.
fn cuts(chance: &mut Chance, draft: &mut Draft, shape: &Shape) -> bool {
    let interval_ms = chance.pick(&[100, 300, 1000]) * if shape.is_small { 1 } else { 5 };
    let kept = *chance.pick(&[0, 1, 1, 2, 2, 2, 2, 3]);
    set!(
        draft.broker,
        "remote.log.recovery.point.interval.ms" = interval_ms,
        "remote.log.recovery.points" = kept
    );
    kept > 0
}

/// Most runs end with a restore from the store or a take-over, and most of those with a fault.
fn restore(chance: &mut Chance, draft: &mut Draft, has_points: bool) {
    if has_points && !draft.head.contains_key("tool") {
        let tool = *chance.pick(&["bucket", "bucket", "bucket", "restore", "restore"]);
        set!(draft.head, tool = tool);
    }
    let has = |tool: &str| draft.head.text("tool") == Some(tool);
    let is_bucket = has("bucket");
    if !is_bucket && !has("restore") && !has("backup_data") {
        return;
    }
    if !is_bucket && chance.odds(5, 6) {
        let age = chance.pick(&["0s", "500ms", "1s", "1s", "2s"]);
        set!(draft.restore, access = "take_over", age = age);
    }
    // A restore has the most to decide when a point lacks its newest records.
    if chance.odds(2, 5) {
        let what = if is_bucket { "tail" } else { *chance.pick(&["tail", "chunk"]) };
        set!(draft.restore, loses = what, which = "all");
    } else if chance.odds(2, 3) {
        set!(draft.restore, loses = chance.pick(&Kind::ALL).0);
        draft.restore.extend(Damage::values(chance));
    }
    let old_cluster = chance.pick(&["gone", "gone", "gone", "runs", "returns", "returns_later"]);
    let clock = chance.pick(&["0s", "0s", "10m", "200h"]);
    let [behind, lies, clean] = [2, 5, 3].map(|one_in| chance.odds(1, one_in));
    set!(
        draft.restore,
        old_cluster = old_cluster,
        clock = clock,
        behind = behind,
        lies = lies,
        clean = clean
    );
}

/// Some cheap runs are tiered only so that they end with a damaged store. Few of the others have
/// both chunks and a tail in one partition, or a recovery point that is later than their copy.
fn salvage(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    let is_cheap = shape.is_small && !shape.is_cluster();
    if !is_cheap || shape.is_destructive || draft.head.contains_key("tool") || !chance.odds(1, 2) {
        return;
    }
    let (tool, faults) = match chance.odds(1, 2) {
        true => ("bucket", keys!(loses = "tail", which = "all")),
        false => ("restore", keys!(loses = "chunk", access = "take_over", age = "1s")),
    };
    draft.restore = faults;
    set!(draft.head, tool = tool);
    set!(draft.broker, "remote.log.recovery.point.interval.ms" = 300);
    draft.load("tiering", keys!(rate = "20/s", segment = 1024, backoff = "20ms"));
    draft.load("produce", keys!(rate = "30/s", backoff = "20ms"));
}

/// Losses, false successes, narrow links, foreign keys, and nodes with other settings.
fn lasting_faults(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    for (kind, one_in) in [
        ("store_loses", 3),
        ("store_loses", 6),
        ("store_lies", 4),
        ("store_narrow", 6),
        ("store_foreign", 6),
    ] {
        if chance.odds(1, one_in) {
            let mut own = own(chance, kind);
            if chance.odds(1, 4) {
                set!(own, on = chance.pick(MARKS));
            }
            let mend = *chance.pick(&["20ms..500ms", "500ms..3s"]);
            draft.fault(kind, 1 + chance.below(2), (500, shape.span_s), mend, own);
        }
    }
    if chance.odds(1, 6) {
        draft.faults.push(keys!(kind = "store_lies", how = "create", when = "0ms", mend = "100s"));
    }
    // With fewer voters, the node on the copy could be the majority.
    let may_shrink = draft.has(&["operator", "unclean"]);
    for finds in ["copy", "nothing"] {
        if chance.odds(1, 8) && (finds != "copy" || shape.is_cluster() && !may_shrink) {
            let own = keys!(finds = finds);
            draft.fault("store_wrong", 1, (500, shape.span_s), "500ms..2s", own);
        }
    }
}

fn faults(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    for _ in 0..chance.below(4) {
        let (own, mend) = (own(chance, "store_fails"), *chance.pick(&["20ms..500ms", "500ms..3s"]));
        draft.fault("store_fails", 1 + chance.below(2), (0, shape.span_s), mend, own);
    }
    if chance.odds(1, 8) {
        draft.fault("store_wrong", 1, (500, shape.span_s), "500ms..2s", Table::new());
    }
    for _ in 0..chance.below(3) {
        let kind = *chance.pick(&["power_loss", "process_crash", "depose", "pause"]);
        if shape.allows(kind) {
            let own = own(chance, kind).and(keys!(on = chance.pick(MARKS)));
            let mend = *chance.pick(&["1ms..50ms", "700ms..1500ms"]);
            draft.fault(kind, 1 + chance.below(2), (0, shape.span_s), mend, own);
        }
    }
}
