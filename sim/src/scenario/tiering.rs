//! What the swarm draws about tiered storage.
//!
//! It has its own RNG stream and comes last in a scenario, so it changes no other draw of a seed.

use super::draw::{own, write_fault};
use super::shape::Shape;
use super::together::replace_key;
use crate::chance::{Chance, Entity, Purpose};
use crate::load::LOADS;
use crate::store::objects::Kind;
use crate::world::store::Damage;
use std::fmt::Write;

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

/// Seeds with this bit are tiered, unless they have a focus; over a quarter of the others are.
pub(super) const ALWAYS_TIERED: u64 = 1 << 59;

pub(super) fn draw(seed: u64, out: &mut String, shape: &Shape) {
    let chance = &mut Chance::of(seed, Entity::World, Purpose::Tiering);
    if !chance.odds(1, 4) && seed & ALWAYS_TIERED == 0 {
        return salvage(chance, out, shape);
    }
    // A long run would have thousands of the smallest chunks.
    let scale = if shape.is_small { 1 } else { 20 };
    let mut size = |choices: &[u64]| chance.pick(choices) * scale;
    let limits = format!(
        "[limits]\nchunk_bytes_max = {}\nchunk_block_bytes = {}\nremote_cache_bytes = {}\n\
         store_timeout_ms = 1000\n",
        size(&[1000, 5000, 1 << 20]),
        size(&[200, 1000, 1 << 20]),
        size(&[50_000, 1 << 20]),
    );
    let segment = size(&[1024, 4000, 100_000]);
    let pace = format!("[pace]\nstore = \"{}\"\n", chance.pick(&["100us", "1ms", "1ms", "10ms"]));
    *out = out.replacen("[limits]\n", &limits, 1).replacen("[pace]\n", &pace, 1);
    let mut add = |chance: &mut Chance, kind: &str, more: &str| {
        let row = LOADS.iter().find(|row| row.name == kind).expect("it is in the table");
        let own = (row.draw)(chance);
        let _ = write!(
            out,
            "[[load]]\nkind = \"{kind}\"\ntimeout = \"1s\"\nbackoff = \"20ms\"\n{own}{more}"
        );
    };
    add(chance, "tiering", &format!("segment = {segment}\n"));
    // These read or delete old records.
    for kind in ["consume", "delete_records", "epochs", "seek", "transactions"] {
        if chance.odds(1, 4) {
            add(chance, kind, "rate = \"10/s\"\n");
        }
    }
    faults(chance, out, shape);
    let has_points = cuts(chance, out, shape);
    // Leaders change while their uploads are in flight.
    if shape.allows("depose") && chance.odds(1, 3) {
        let slow = "how = \"slow\"\npercent = 30\nall = true\n";
        write_fault(out, "store_fails", 2, (0, shape.span_s), "2s..3s", slow);
        write_fault(
            out,
            "depose",
            3,
            (0, shape.span_s),
            "700ms..1500ms",
            "on = \"ChunkUploaded\"\n",
        );
    }
    lasting_faults(chance, out, shape);
    if chance.odds(1, 4) {
        size_retention(chance, out, shape);
    }
    if shape.nodes > 2 && shape.replicas > 1 && chance.odds(1, 6) {
        stale_starts(chance, out, shape);
    }
    if !shape.is_destructive {
        restore(chance, out, has_points);
    }
    last_copies(chance, out, shape);
}

/// Faults that leave the only readable copy of records on the disks, or under an older name.
fn last_copies(chance: &mut Chance, out: &mut String, shape: &Shape) {
    for (kind, times, own) in [
        ("store_rollback", 1, ""),
        ("store_loses", 4, "which = \"merged\"\n"),
        ("store_loses", 1, "how = \"unreadable\"\n"),
        ("store_lies", 1, "how = \"unreadable\"\nwhat = \"chunk\"\npercent = 50\n"),
    ] {
        if chance.odds(1, 6) {
            let own = format!("{own}then = \"remedied\"\n");
            write_fault(out, kind, times, (500, shape.span_s), "500ms..2s", &own);
        }
    }
}

/// `retention.bytes`, mostly with a local tail that is as long as the log.
fn size_retention(chance: &mut Chance, out: &mut String, shape: &Shape) {
    let scale = if shape.is_small { 1 } else { 10 };
    replace_key(out, "log.retention.bytes", chance.pick(&[3000, 6000]) * scale);
    replace_key(out, "log.retention.check.interval.ms", 100);
    if chance.odds(2, 3) {
        for local in ["bytes", "time", "nothing"] {
            *out = out.replacen(&format!("\nlocal = \"{local}\""), "\nlocal = \"all\"", 1);
        }
    }
    *out += "[[load]]\nkind = \"produce\"\nrate = \"40/s\"\nbackoff = \"20ms\"\n\
             [[load]]\nkind = \"consume\"\nrate = \"10/s\"\nbackoff = \"20ms\"\n";
}

/// One node's metadata lag while records are deleted, and a leader then stops.
fn stale_starts(chance: &mut Chance, out: &mut String, shape: &Shape) {
    for (kind, own) in [("delete_records", "most = 3\nlists = true\n"), ("seek", "")] {
        let _ = write!(
            out,
            "[[load]]\nkind = \"{kind}\"\nrate = \"30/s\"\ntimeout = \"300ms\"\n\
             backoff = \"5ms\"\n{own}"
        );
    }
    let (lagging, at) = (1 + chance.below(shape.nodes - 1), 1000 + chance.below(1000));
    let _ = write!(
        out,
        "[[fault]]\nkind = \"peer_link\"\nwhere = \"node {lagging}\"\npeer = \"controller\"\n\
         shape = \"pair\"\neffect = \"stall\"\nway = \"in\"\nconnection = \"records\"\n\
         when = \"{at}ms\"\nmend = \"1s..2s\"\n\
         [[fault]]\nkind = \"process_stop\"\nwhere = \"node {}\"\n\
         when = \"{}ms\"\nmend = \"200ms..1s\"\n",
        if lagging > 1 { lagging - 1 } else { 2 },
        at + 400
    );
}

/// Returns whether the run takes any.
fn cuts(chance: &mut Chance, out: &mut String, shape: &Shape) -> bool {
    let interval_ms = chance.pick(&[100, 300, 1000]) * if shape.is_small { 1 } else { 5 };
    let kept = *chance.pick(&[0, 1, 1, 2, 2, 2, 2, 3]);
    let broker = format!(
        "[broker]\n\"remote.log.recovery.point.interval.ms\" = {interval_ms}\n\
         \"remote.log.recovery.points\" = {kept}\n"
    );
    *out = out.replacen("[broker]\n", &broker, 1);
    kept > 0
}

/// Most runs end with a restore from the store or a take-over, and most of those with a fault.
fn restore(chance: &mut Chance, out: &mut String, has_points: bool) {
    if has_points && !out.contains("\ntool = ") {
        let tool = *chance.pick(&["bucket", "bucket", "bucket", "restore", "restore"]);
        *out = out.replacen('\n', &format!("\ntool = \"{tool}\"\n"), 1);
    }
    let has = |tool: &str| out.contains(&format!("\ntool = \"{tool}\""));
    let is_bucket = has("bucket");
    if !is_bucket && !has("restore") && !has("backup_data") {
        return;
    }
    *out += "[restore]\n";
    if !is_bucket && chance.odds(5, 6) {
        let age = chance.pick(&["0s", "500ms", "1s", "1s", "2s"]);
        let _ = writeln!(out, "access = \"take_over\"\nage = \"{age}\"");
    }
    // A restore has the most to decide when a point lacks its newest records.
    if chance.odds(2, 5) {
        let what = if is_bucket { "tail" } else { *chance.pick(&["tail", "chunk"]) };
        let _ = writeln!(out, "loses = \"{what}\"\nwhich = \"all\"");
    } else if chance.odds(2, 3) {
        let _ = write!(out, "loses = \"{}\"\n{}", chance.pick(&Kind::ALL).0, Damage::draw(chance));
    }
    let old_cluster = chance.pick(&["gone", "gone", "gone", "runs", "returns", "returns_later"]);
    let clock = chance.pick(&["0s", "0s", "10m", "200h"]);
    let [behind, lies, clean] = [2, 5, 3].map(|one_in| chance.odds(1, one_in));
    let _ = writeln!(
        out,
        "old_cluster = \"{old_cluster}\"\nclock = \"{clock}\"\nbehind = {behind}\nlies = {lies}\n\
         clean = {clean}"
    );
}

/// Some cheap runs are tiered only so that they end with a damaged store. Few of the others have
/// both chunks and a tail in one partition, or a recovery point that is later than their copy.
fn salvage(chance: &mut Chance, out: &mut String, shape: &Shape) {
    let is_cheap = shape.is_small && !shape.is_cluster();
    if !is_cheap || shape.is_destructive || out.contains("\ntool = ") || !chance.odds(1, 2) {
        return;
    }
    let (tool, faults) = *chance.pick(&[
        ("bucket", "loses = \"tail\"\nwhich = \"all\"\n"),
        ("restore", "loses = \"chunk\"\naccess = \"take_over\"\nage = \"1s\"\n"),
    ]);
    let broker = "[broker]\n\"remote.log.recovery.point.interval.ms\" = 300\n";
    *out =
        out.replacen('\n', &format!("\ntool = \"{tool}\"\n"), 1).replacen("[broker]\n", broker, 1);
    let _ = write!(
        out,
        "[[load]]\nkind = \"tiering\"\nrate = \"20/s\"\nsegment = 1024\nbackoff = \"20ms\"\n\
         [[load]]\nkind = \"produce\"\nrate = \"30/s\"\nbackoff = \"20ms\"\n[restore]\n{faults}"
    );
}

/// Losses, false successes, narrow links, foreign keys, and nodes with other settings.
fn lasting_faults(chance: &mut Chance, out: &mut String, shape: &Shape) {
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
                let _ = writeln!(own, "on = \"{}\"", chance.pick(MARKS));
            }
            let mend = *chance.pick(&["20ms..500ms", "500ms..3s"]);
            write_fault(out, kind, 1 + chance.below(2), (500, shape.span_s), mend, &own);
        }
    }
    if chance.odds(1, 6) {
        *out +=
            "[[fault]]\nkind = \"store_lies\"\nhow = \"create\"\nwhen = \"0ms\"\nmend = \"100s\"\n";
    }
    // With fewer voters, the node on the copy could be the majority.
    let may_shrink =
        ["operator", "unclean"].iter().any(|load| out.contains(&format!("\"{load}\"")));
    for finds in ["copy", "nothing"] {
        if chance.odds(1, 8) && (finds != "copy" || shape.is_cluster() && !may_shrink) {
            let own = format!("finds = \"{finds}\"\n");
            write_fault(out, "store_wrong", 1, (500, shape.span_s), "500ms..2s", &own);
        }
    }
}

fn faults(chance: &mut Chance, out: &mut String, shape: &Shape) {
    for _ in 0..chance.below(4) {
        let (own, mend) = (own(chance, "store_fails"), *chance.pick(&["20ms..500ms", "500ms..3s"]));
        write_fault(out, "store_fails", 1 + chance.below(2), (0, shape.span_s), mend, &own);
    }
    if chance.odds(1, 8) {
        write_fault(out, "store_wrong", 1, (500, shape.span_s), "500ms..2s", "");
    }
    for _ in 0..chance.below(3) {
        let kind = *chance.pick(&["power_loss", "process_crash", "depose", "pause"]);
        if shape.allows(kind) {
            let own = format!("{}on = \"{}\"\n", own(chance, kind), chance.pick(MARKS));
            let mend = *chance.pick(&["1ms..50ms", "700ms..1500ms"]);
            write_fault(out, kind, 1 + chance.below(2), (0, shape.span_s), mend, &own);
        }
    }
}
