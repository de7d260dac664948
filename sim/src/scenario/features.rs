//! What the swarm draws on top of a scenario: workloads that need company, expiry, and faults that
//! marks trigger. Each part has its own RNG stream, so it changes no other draw of a seed.

use super::draw::{load, own, write_fault};
use super::shape::{GARBLED_JOURNAL, Shape};
use crate::chance::{Chance, Entity, Purpose};
use crate::fault::FAULTS;
use crate::load::LOADS;
use crate::marks::MarkSet;
use std::fmt::Write;

/// The loads that are drawn here, and not with the others.
pub(super) const DRAWN_HERE: &[&str] = &[
    "access",
    "group_admin",
    "login",
    "mixed",
    "monitor",
    "old_epochs",
    "pipelined",
    "resubscribe",
];

/// Faults that end a process or a leadership, which most rare moments are sensitive to.
const ENDINGS: &[&str] = &["power_loss", "power_loss", "process_crash", "depose", "pause"];

fn add(chance: &mut Chance, out: &mut String, shape: &Shape, kind: &str) {
    load(
        chance,
        out,
        LOADS.iter().find(|row| row.name == kind).expect("it is in the table"),
        shape,
    );
}

fn has_load(out: &str, kinds: &[&str]) -> bool {
    kinds.iter().any(|kind| out.contains(&format!("kind = \"{kind}\"")))
}

fn set(out: &mut String, key: &str, value: u64) {
    if !out.contains(key) {
        *out = out.replacen("[broker]\n", &format!("[broker]\n\"{key}\" = {value}\n"), 1);
    }
}

/// Adds all of it.
pub(super) fn draw(seed: u64, out: &mut String, shape: &Shape) {
    let chance = &mut Chance::of(seed, Entity::World, Purpose::Features);
    if chance.odds(1, 5) {
        add(chance, out, shape, "pipelined");
    }
    if chance.odds(1, 10) {
        add(chance, out, shape, "access");
        add(chance, out, shape, "login");
    }
    if chance.odds(1, 8) {
        members(chance, out, shape);
    }
    let has_members = has_load(out, &["groups", "consumer_groups"]);
    if has_members && chance.odds(1, 4) {
        add(chance, out, shape, "group_admin");
    }
    let has_state = has_members || has_load(out, &["new_topics", "pipelined", "transactions"]);
    if chance.odds(1, if has_state { 2 } else { 20 }) {
        add(chance, out, shape, "monitor");
    }
    if chance.odds(1, 6) {
        expiry(chance, out, shape);
    }
    if shape.is_cluster() && shape.allows("bit_rot") && chance.odds(1, 3) {
        let own = "role = \"segment\"\nspots = 3\neven = true\nbeside = true\n";
        write_fault(out, "bit_rot", 4, (1000, shape.span_s), "100ms..3s", own);
    }
    if chance.odds(1, 10) {
        add(chance, out, shape, "resubscribe");
    }
    if chance.odds(1, 10) {
        // After a pause, the requests of all clients share a turn.
        *out += "[[load]]\nkind = \"old_epochs\"\nclients = 3\nbackoff = \"20ms\"\n";
        write_fault(out, "pause", 2, (500, shape.span_s), "100ms..200ms", "");
    }
    if shape.is_cluster() && shape.replicas == 2 && shape.allows("disk_lost") {
        write_fault(out, "disk_lost", 3, (1000, shape.span_s), "100ms..500ms", "");
    }
    if shape.allows("disk_old") && chance.odds(1, 2) {
        // Long enough for the peers to hear of later writes.
        write_fault(out, "disk_old", 2, (500, shape.span_s / 2 + 1), "400ms..1s", "");
    }
    if !shape.is_cluster() && shape.allows("bit_rot") && chance.odds(1, 2) {
        damage_and_restart(out, shape);
    }
    let has_short_journal = out.contains("journal_file_bytes = 20480");
    if !shape.is_cluster() && !shape.is_destructive && has_short_journal && chance.odds(1, 3) {
        unsynced_checkpoints(out, shape);
    }
    if chance.odds(1, 6) {
        add(chance, out, shape, "mixed");
    }
    moments(&mut Chance::of(seed, Entity::World, Purpose::Moments), out, shape);
}

/// A group whose members outlive their coordinator: static ones, or those of both protocols.
fn members(chance: &mut Chance, out: &mut String, shape: &Shape) {
    let common = "rate = \"30/s\"\ntimeout = \"500ms\"\nbackoff = \"20ms\"\ngroup = 3\n";
    let classic =
        format!("[[load]]\nkind = \"groups\"\n{common}session = \"3s\"\nrebalance = \"3s\"\n");
    let _ = match chance.odds(1, 2) {
        true => writeln!(out, "{classic}static = true\nclients = 2"),
        false => writeln!(
            out,
            "{classic}mixed = true\nclients = {}\n\
             [[load]]\nkind = \"consumer_groups\"\n{common}mixed = true",
            1 + chance.below(2)
        ),
    };
    let own = if shape.is_cluster() { "where = \"group coordinator\"\n" } else { "" };
    write_fault(
        out,
        "process_crash",
        (1 + shape.span_s / 2).min(8),
        (500, shape.span_s),
        "1ms..50ms",
        own,
    );
}

/// A single node restarts on corrupt logs, with open transactions and while records are deleted.
fn damage_and_restart(out: &mut String, shape: &Shape) {
    for (kind, own) in [
        ("consume", ""),
        ("delete_records", "rate = \"10/s\"\nmost = 20\n"),
        ("produce", ""),
        ("transactions", "clients = 3\n"),
    ] {
        let _ = write!(out, "[[load]]\nkind = \"{kind}\"\nbackoff = \"20ms\"\n{own}");
    }
    write_fault(out, "process_crash", 8, (1000, shape.span_s), "1ms..20ms", "");
    write_fault(out, "checkpoint", 8, (500, shape.span_s), "1ms..20ms", "");
    let own = "role = \"segment\"\nspots = 30\neven = true\nrestart = true\nstays = true\n";
    write_fault(out, "bit_rot", 4, (1000, shape.span_s), "1ms..20ms", own);
}

/// A process dies before a checkpoint's name is durable, and its successors lose power.
fn unsynced_checkpoints(out: &mut String, shape: &Shape) {
    *out += "[[load]]\nkind = \"produce\"\nrate = \"100/s\"\nclients = 3\ntimeout = \"500ms\"\n\
             bytes = \"0..1000\"\n";
    let when = (300, shape.span_s.min(4));
    let own = "verb = \"sync_dir\"\nrole = \"checkpoint\"\nend = \"kill\"\nrest = \"1us\"\n";
    write_fault(out, "crash_at", 16, when, "2s", own);
    let own = "every = \"2ms..80ms\"\npower = 16\nrest = \"1ms..2ms\"\n";
    write_fault(out, "crash_storm", 8, when, "1s..2s", own);
}

/// Producer and transactional IDs expire after the run, unless a clock jumps; offsets only then.
fn expiry(chance: &mut Chance, out: &mut String, shape: &Shape) {
    for key in ["producer.id.expiration.ms", "transactional.id.expiration.ms"] {
        set(out, key, (shape.span_s + 4) * 1000);
    }
    for key in [
        "offsets.retention.check.interval.ms",
        "producer.id.expiration.check.interval.ms",
        "transaction.remove.expired.transaction.cleanup.interval.ms",
    ] {
        set(out, key, *chance.pick(&[100, 500]));
    }
    set(out, "offsets.retention.minutes", 1);
    if chance.odds(1, 2) {
        let own = "by = \"2m\"\n";
        write_fault(out, "clock_step", 1 + shape.nodes, (500, shape.span_s), "100ms..3s", own);
    }
}

/// Faults that strike when a node reaches one of a few marks.
fn moments(chance: &mut Chance, out: &mut String, shape: &Shape) {
    let (mut marks, span_s) = (MarkSet::names(), shape.span_s);
    let drawn_elsewhere =
        [super::queues::MARKS, super::recycling::MARKS, super::tiering::MARKS, super::focus::MARKS]
            .concat();
    marks.retain(|mark| !drawn_elsewhere.contains(&mark.as_str()));
    let is_allowed = |name: &&str| {
        shape.allows(name)
            && !super::file_system::DRAWN_HERE.contains(name)
            && !super::tiering::DRAWN_HERE.contains(name)
    };
    let any: Vec<&str> = FAULTS.iter().map(|row| row.name).filter(is_allowed).collect();
    let endings: Vec<&str> = ENDINGS.iter().copied().filter(is_allowed).collect();
    for _ in 0..*chance.pick(&[0, 0, 1, 2]) {
        let kinds = if chance.odds(2, 3) { &endings } else { &any };
        let kind = *chance.pick(kinds);
        // A run reaches few of the marks, so a fault waits for several.
        let on: Vec<&str> = (0..6).map(|_| chance.pick(&marks).as_str()).collect();
        let own = own(chance, kind);
        let garbles =
            shape.is_cluster() && own.contains("over = true") && !shape.allows(GARBLED_JOURNAL);
        let is_excluded = garbles || shape.is_destructive && own.contains("drawn");
        if !is_excluded && !own.contains("while =") {
            let own = format!("{own}on = \"{}\"\n", on.join(" "));
            write_fault(out, kind, 1 + chance.below(3), (0, span_s), "20ms..500ms", &own);
        }
    }
    // A small journal makes checkpoints frequent, and the first write after one is delicate.
    let over = !shape.is_cluster() || shape.allows(GARBLED_JOURNAL);
    if out.contains("group_bytes_max = 8192") && chance.odds(1, if over { 2 } else { 8 }) {
        // In a topic of its own, no small batch comes first.
        let line = out.lines().find_map(|line| line.strip_prefix("topic = "));
        let first = line.expect("it is drawn first");
        // With as many partitions, since a client may have it created automatically.
        let both = format!("[{first}, {}]", first.replace("\"t\"", "\"direct\""));
        *out = out.replacen(first, &both, 1);
        *out += "[[load]]\nkind = \"produce\"\ntopic = \"direct\"\nrate = \"40/s\"\n\
                 timeout = \"500ms\"\nbackoff = \"1ms\"\nrecords = \"1..8\"\n\
                 bytes = \"900..1100\"\n";
        let own = format!("over = {over}\non = \"DirectWriteBegun\"\n");
        let times = if shape.is_cluster() { 3 } else { 16 };
        write_fault(out, "torn_tail", times, (200, span_s), "1ms..20ms", &own);
    }
}
