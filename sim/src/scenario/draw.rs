//! A swarm's scenario: which faults, loads and sizes there are at all in this run, then how much of them.
//!
//! Leaving things out matters as much as putting them in: a run with every fault at once never gets far enough for a rare
//! one. So a seed first draws what exists, then its rates. What is drawn is text, and is read like any other
//! scenario: what a swarm runs can be written down, run again and shrunk.

use super::Scenario;
use super::features;
use super::file_system::{self, DRAWN_HERE};
use super::focus::Focus;
use super::queues;
use super::recycling;
use super::replays;
use super::shape::{DESTRUCTIVE, GARBLED_JOURNAL, Shape};
use super::tiering;
use crate::chance::{Chance, Entity, Purpose};
use crate::fault::target::Trigger;
use crate::fault::{FAULTS, KINDS, PATIENT};
use crate::load::{LOADS, Row};
use std::fmt::Write;

/// The scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    let text = text(seed);
    Scenario::parse(&format!("swarm seed {seed}"), &text)
        .map(|scenario| Scenario { is_drawn: true, ..scenario })
        .unwrap_or_else(|e| panic!("the swarm draws scenarios that can be read: {e}\n{text}"))
}

pub(super) fn text(seed: u64) -> String {
    let special = super::mirroring::draw(seed).or_else(|| super::balancing::draw(seed));
    special.unwrap_or_else(|| super::reach::aim(seed, &unaimed(seed)))
}

fn unaimed(seed: u64) -> String {
    let mut chance = Chance::of(seed, Entity::World, Purpose::Scenario);
    let shape = &mut Shape::draw(seed, &mut chance);
    let focus = Focus::draw(&mut chance, shape);
    let Shape { nodes, founders, replicas, span_s, .. } = *shape;
    let mut out = format!("title = \"swarm seed {seed}\"\nspan = \"{span_s}s\"\n");
    out += &super::Tool::draw(seed, shape);
    if shape.is_cluster() {
        let _ = writeln!(out, "cluster = true\nnodes = {nodes}");
        let _ = writeln!(out, "founders = {founders}\nreplicas = {replicas}");
    }
    let partitions = chance.pick(&[1, 2, 2, 5]);
    let _ = writeln!(out, "topic = {{ name = \"t\", partitions = {partitions} }}");
    storage(&mut chance, &mut out, shape);
    broker(&mut chance, &mut out, shape);
    replication(&mut chance, &mut out, shape);
    // The timing of a focus suits the default pace.
    if focus.is_none() {
        pace(&mut chance, &mut out);
    }
    limits(&mut chance, &mut out, shape);
    boundaries(&mut chance, &mut out, shape);
    // Few runs are as long as the usual wait, and many bugs need a node to lead again.
    if focus.is_some() || !chance.odds(1, 6) {
        let _ = writeln!(out, "preferred_wait_ms = {}", chance.pick(&[0, 0, 0, 300]));
    }
    if let Some(focus) = focus {
        out += "[[load]]\nkind = \"consume\"\nrate = \"5/s\"\n";
        match chance.odds(1, 3) {
            true => faults(&mut chance, &mut out, shape),
            false => write_fault(&mut out, "net_delay", 1, (0, span_s), "1ms..20ms", ""),
        }
        recycling::draw(seed, &mut out, shape);
        return focus.apply(&mut chance, &out);
    }
    loads(&mut chance, &mut out, shape);
    if out.contains("message.max.bytes") {
        // Of those who write everything may be refused.
        out += "[[load]]\nkind = \"consume\"\nrate = \"5/s\"\n";
    }
    faults(&mut chance, &mut out, shape);
    if shape.is_cluster() {
        failovers(&mut chance, &mut out, shape);
    }
    if !shape.is_destructive && !shape.is_small && chance.odds(1, 4) {
        sequels(&mut chance, &mut out, span_s);
    }
    if shape.replicas > 1 && chance.odds(1, if shape.allows("bit_rot") { 4 } else { 12 }) {
        cleanings(&mut chance, &mut out, shape);
    }
    if chance.odds(1, 6) {
        upgrade(&mut chance, &mut out, shape);
    }
    if shape.nodes > 2 {
        lasting(&mut chance, &mut out, shape);
    }
    features::draw(seed, &mut out, shape);
    file_system::draw(seed, &mut out, shape);
    queues::draw(seed, &mut out, shape);
    recycling::draw(seed, &mut out, shape);
    tiering::draw(seed, &mut out, shape);
    super::together::draw(seed, &mut out, shape);
    replays::draw(seed, &mut out);
    super::incidents::draw(seed, &mut out, shape);
    super::timeouts::draw(seed, &mut out, shape);
    out
}

/// The nodes start at feature level 1. Most are upgraded, some are rolled back for a while, and the
/// operator raises the level as soon as the cluster allows it.
fn upgrade(chance: &mut Chance, out: &mut String, shape: &Shape) {
    *out = out.replacen("[broker]\n", "[broker]\n\"feature.level.max\" = 1\n", 1);
    *out +=
        "[[load]]\nkind = \"features\"\nrate = \"20/s\"\ntimeout = \"500ms\"\nbackoff = \"20ms\"\n";
    for node in 0..shape.nodes {
        if !chance.odds(1, 10) {
            let own = format!("to = \"latest\"\nwhere = \"node {node}\"\n");
            write_fault(out, "release", 1, (200, shape.span_s / 2), "20ms..500ms", &own);
        }
    }
    let (times, own) = (1 + chance.below(4), aimed(chance, shape, String::new()));
    write_fault(out, "release", times, (500, shape.span_s), "20ms..1s", &own);
}

/// Faults that outlast the safety phase, and so stay during the availability check.
fn lasting(chance: &mut Chance, out: &mut String, shape: &Shape) {
    const KINDS: &[&str] = &[
        "crash_storm",
        "disk_full",
        "disk_full",
        "disk_slow",
        "disk_stuck",
        "disk_stuck",
        "net_clog",
        "net_delay",
        "pause",
        "peer_link",
        "peer_link",
        "peer_link",
        "peer_link",
        "power_loss",
        "process_stop",
    ];
    for _ in 0..chance.below(if shape.nodes > 4 { 4 } else { 3 }) {
        let kind = *chance.pick(KINDS);
        let own = own(chance, kind);
        let own = aimed(chance, shape, own);
        write_fault(out, kind, 1, (shape.span_s * 1000 - 700, shape.span_s), "100s..101s", &own);
    }
}

/// A busy compacted topic, and faults aimed at its cleanings, which are too short to hit by chance.
fn cleanings(chance: &mut Chance, out: &mut String, shape: &Shape) {
    *out += "[[load]]\nkind = \"tables\"\nrate = \"40/s\"\nbackoff = \"20ms\"\nsegment = \"50ms\"\n\
             tombstones = \"0ms\"\nexpires = \"500ms\"\nidempotent = 30\nby_record = 50\n";
    let aim = |role| format!("where = \"{role}({}/0)\"\n", crate::load::tables::topic(50, 0));
    let cleaner = aim("leader") + "while = \"worker\"\n";
    if shape.allows("bit_rot") && chance.odds(3, 4) {
        let throttle = "log.cleaner.io.max.bytes.per.second";
        if !out.contains(throttle) {
            *out = out.replacen("[broker]\n", &format!("[broker]\n\"{throttle}\" = 10000\n"), 1);
        }
        let own = cleaner + "role = \"segment\"\nspots = 10\neven = true\n";
        write_fault(out, "bit_rot", 6, (500, shape.span_s), "20ms..500ms", &own);
    } else {
        write_fault(out, "process_crash", 1, (300, 1), "3s..5s", &aim("follower"));
        let own = cleaner + "holds = \"workers\"\nlinger = \"100ms..1s\"\n";
        write_fault(out, "depose", 1, (1200, shape.span_s / 2 + 1), "1s..1500ms", &own);
    }
}

/// Sizes of the storage.
pub(super) fn storage(chance: &mut Chance, out: &mut String, shape: &Shape) {
    let size = *chance.pick(match shape.is_small {
        true => &["tiny", "tiny", "tiny", "tiny", "small"],
        false => &["tiny", "tiny", "small", "small", "default"],
    });
    let _ = writeln!(out, "[storage]\nsize = \"{size}\"");
    if chance.odds(1, 6) {
        let _ = writeln!(out, "cache_age_ms_max = {}", chance.pick(&[100, 1000]));
    }
    if size != "default" && chance.odds(1, 2) {
        let _ = writeln!(out, "crowded_logs = {}", chance.below(3));
    }
    if size == "default" && !chance.odds(1, 8) {
        // No run is long enough to fill the whole ring once, and every start reads it.
        let file = *chance.pick(&[1_u64 << 19, 1 << 20]);
        let _ = writeln!(out, "journal_bytes = {}\njournal_file_bytes = {file}", 8 * file);
        let _ = writeln!(out, "journal_first_file_bytes = {file}\nqueue_bytes_max = {file}");
        let _ = writeln!(out, "group_bytes_max = {}", file / 4);
    }
    if size != "tiny" {
        return;
    }
    if chance.odds(1, 2) {
        // Files of a few groups: soon everything was written over that an older checkpoint needs.
        let ring = chance.pick(&[64 << 10, 96 << 10, 128 << 10]);
        let _ = writeln!(out, "journal_bytes = {ring}\njournal_file_bytes = 20480");
        let _ = writeln!(out, "journal_first_file_bytes = 20480\ngroup_bytes_max = 8192");
    }
    let _ = writeln!(out, "cache_bytes_max = {}", 2000 + chance.below(6000));
    let _ = writeln!(out, "write_bytes_min = {}", 1 + chance.below(2000));
    let _ = writeln!(out, "write_linger_ms = {}", 1 + chance.below(20));
    let _ = writeln!(out, "piece_bytes_max = {}", 500 + chance.below(3000));
    let _ = writeln!(out, "piece_grain_bytes = {}", 1 + chance.below(300));
    let _ = writeln!(out, "straight_bytes_min = {}", 1 + chance.below(6000));
    let _ = writeln!(out, "sync_bytes_max = {}", 500 + chance.below(6000));
    let _ = writeln!(out, "backlog_bytes_max = {}", 4000 + chance.below(60_000));
}

/// Settings of the broker that hurt, few of them at once.
const BROKER: &[(&str, &[u64])] = &[
    ("fetch.max.bytes", &[1024]),
    ("log.index.interval.bytes", &[0, 100]),
    ("log.index.size.max.bytes", &[120]),
    ("log.retention.bytes", &[3000, 30_000, 300_000]),
    ("log.retention.ms", &[1000, 5000]),
    ("log.roll.ms", &[100, 1000]),
    ("max.incremental.fetch.session.cache.slots", &[0, 1]),
    ("message.max.bytes", &[300, 2000]),
];

fn broker(chance: &mut Chance, out: &mut String, shape: &Shape) {
    let over_budget = shape.is_destructive;
    // Idle timers of a millisecond would be most of the events of a small run or a cluster.
    let shortest = if shape.is_small || shape.is_cluster() { 100 } else { 1 };
    let _ = writeln!(out, "[broker]");
    if chance.odds(2, 3) {
        // Kafka's smallest.
        let _ = writeln!(out, "\"log.segment.bytes\" = {}", 1 << 20);
    }
    if chance.odds(1, 2) {
        // No run is as long as what is usual.
        let often = *chance.pick(&[shortest, 50, 50, 500, 5000]);
        let _ = writeln!(out, "\"log.retention.check.interval.ms\" = {often}");
    }
    if chance.odds(1, 4) {
        let _ = writeln!(out, "\"log.flush\" = \"relaxed\"");
    }
    let _ = writeln!(out, "\"log.cleaner.backoff.ms\" = {}", chance.pick(&[shortest, 50, 1000]));
    if chance.odds(3, 4) {
        let class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        let _ = writeln!(out, "\"authorizer.class.name\" = \"{class}\"");
        let _ = writeln!(out, "\"super.users\" = \"User:ANONYMOUS\"");
    }
    // Kafka's smallest session is longer than many runs.
    let (delay, partitions) = (chance.pick(&[0, 0, 100]), chance.pick(&[1, 1, 3]));
    let session = chance.pick(&[1000, 3000]);
    let _ = writeln!(
        out,
        "\"group.initial.rebalance.delay.ms\" = {delay}\n\"group.min.session.timeout.ms\" = 1\n\
         \"group.consumer.session.timeout.ms\" = {session}\n\
         \"offsets.topic.num.partitions\" = {partitions}"
    );
    for (key, hurts) in BROKER {
        // Where bytes are lost, an index is what is left to find the others by.
        let exists = chance.odds(1, 8) && !(over_budget && key.starts_with("log.index"));
        if exists {
            let _ = writeln!(out, "\"{key}\" = {}", chance.pick(hurts));
        }
    }
    if ["log.retention.bytes", "log.retention.ms"].iter().any(|key| out.contains(key)) {
        // Whole segments go, and only when somebody looks.
        for (key, some) in
            [("log.retention.check.interval.ms", [50, 500]), ("log.roll.ms", [100, 1000])]
        {
            if !out.contains(key) && chance.odds(3, 4) {
                let _ = writeln!(out, "\"{key}\" = {}", chance.pick(&some));
            }
        }
    }
}

/// Broker settings that matter to replication and repair.
pub(super) fn replication(chance: &mut Chance, out: &mut String, shape: &Shape) {
    let partitions = chance.pick(if shape.is_small { &[1, 1, 2] } else { &[1, 3, 7] });
    let _ = writeln!(out, "\"transaction.state.log.num.partitions\" = {partitions}");
    if !shape.is_cluster() {
        return;
    }
    if chance.odds(1, 4) {
        let _ = writeln!(out, "\"min.insync.replicas\" = {}", 1 + chance.below(shape.replicas));
    }
    if chance.odds(1, 4) {
        // A cleaning lasts long enough for its leader to be deposed.
        let _ = writeln!(
            out,
            "\"log.cleaner.io.max.bytes.per.second\" = {}",
            chance.pick(&[5000, 20_000])
        );
    }
    if chance.odds(1, 6) {
        let class = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
        let _ = writeln!(out, "\"replica.selector.class\" = \"{class}\"");
    }
    if chance.odds(1, if shape.is_destructive { 2 } else { 10 }) {
        let _ = writeln!(out, "\"log.scrub.interval.ms\" = {}", chance.pick(&[500, 5000]));
    }
    if chance.odds(1, 2) {
        let _ = writeln!(out, "\"broker.session.timeout.ms\" = 500");
    }
    if !chance.odds(1, 20) {
        let _ = writeln!(out, "\"replica.lag.time.max.ms\" = {}", chance.pick(&[300, 1000]));
    }
    for key in ["auto.leader.rebalance.enable", "controlled.shutdown.enable"] {
        if chance.odds(1, 12) {
            let _ = writeln!(out, "\"{key}\" = false");
        }
    }
}

pub(super) fn pace(chance: &mut Chance, out: &mut String) {
    let _ = writeln!(out, "[pace]");
    let _ = writeln!(out, "net = \"{}\"", chance.pick(&["20us", "100us", "1ms", "10ms"]));
    let _ = writeln!(out, "sync = \"{}\"", chance.pick(&["60us", "120us", "1ms", "8ms"]));
    let _ = writeln!(out, "disk = \"{}\"", chance.pick(&["30us", "60us", "500us", "5ms"]));
    let _ = writeln!(out, "turn = \"{}\"", chance.pick(&["1us", "10us", "300us"]));
    let _ = writeln!(out, "work = \"{}\"", chance.pick(&["10us", "1ms", "1ms", "50ms"]));
    let _ = writeln!(out, "split = {}", chance.pick(&[2, 5, 5, 20]));
    let _ = writeln!(out, "late_reads = {}", chance.odds(1, 2));
    let _ = writeln!(out, "window = {}", chance.pick(&[1, 2000, 262_144, 262_144]));
}

/// Few and nasty: most runs have none.
pub(super) fn limits(chance: &mut Chance, out: &mut String, shape: &Shape) {
    // With a pass for every ten keys, a long run could not afford a step for every batch.
    let piece_bytes = if shape.is_small { &[1, 300, 5000] } else { &[1000, 2000, 5000] };
    let _ = writeln!(out, "[limits]");
    for (key, nasty) in [
        ("requests_in_flight_max", &[1, 2, 3][..]),
        ("unsent_bytes_max", &[1, 1000, 50_000]),
        ("fetch_bytes_max", &[1, 1000, 50_000]),
        ("fetch_pace_us", &[5000]),
        ("group_log_bytes_min", &[1, 3000]),
        ("state_piece_bytes", &[100, 1000]),
        ("messages_astray", &[2, 10, 10]),
        ("aborted_filed_min", &[1, 1, 10]),
        ("compaction_keys_max", &[10, 100]),
        ("compaction_piece_bytes", piece_bytes),
        ("scan_items_max", &[1, 2, 5]),
        ("replication_bytes_max", &[1000, 20_000]),
    ] {
        // Tiny slices wake each node every millisecond, which doubles the cost of a cluster.
        let one_in = if key == "scan_items_max" && shape.is_cluster() { 15 } else { 6 };
        if chance.odds(1, one_in) {
            let _ = writeln!(out, "{key} = {}", chance.pick(nasty));
        }
    }
    if chance.odds(1, 2) {
        // Every batch goes to a worker.
        let _ = writeln!(out, "check_ns_max = 1");
        let bytes = chance.pick(&[1, 1000, 1 << 20, 1 << 20]);
        let _ = writeln!(out, "check_bytes_max = {bytes}\nintake_bytes_max = {bytes}");
    }
}

/// In some runs offsets and epochs start so close below a power of two that they cross it.
fn boundaries(chance: &mut Chance, out: &mut String, shape: &mut Shape) {
    for (key, limits, distances) in [
        ("first_offset", &[1_u64 << 15, 1 << 31, 1 << 32][..], [3, 30, 300]),
        // The protocol has no leader epoch from 2^31 on, so that limit is only approached.
        ("first_leader_epoch", &[1 << 15, (1 << 31) - 10_000], [1, 2, 5]),
        // After the last producer epoch, a transactional id gets a new producer id.
        ("first_producer_epoch", &[i16::MAX as u64], [1, 4, 15]),
    ] {
        if chance.odds(1, 4) {
            let (limit, distance) = (*chance.pick(limits), *chance.pick(&distances));
            let _ = writeln!(out, "{key} = {}", limit - 1 - chance.below(distance));
            shape.has_last_epochs |= key == "first_leader_epoch" && limit > 1 << 30;
        }
    }
}

/// Loads that small runs draw more often: their state spans several logs or replica sets.
const STATEFUL: &[&str] =
    &["delete_records", "exactly_once", "groups", "moves", "spread", "tables", "transactions"];

/// Always a producer; every other load in some runs.
fn loads(chance: &mut Chance, out: &mut String, shape: &Shape) {
    let elsewhere =
        [features::DRAWN_HERE, queues::DRAWN_HERE, replays::DRAWN_HERE, tiering::DRAWN_HERE]
            .concat();
    let is_allowed = |name| shape.allows(name) && !elsewhere.contains(&name);
    for row in LOADS.iter().filter(|row| is_allowed(row.name)) {
        let one_in = match row.name {
            "produce" => 1,
            "new_topics" => 6,
            "unclean" => 6,
            "operator" if shape.founders < shape.nodes => 1,
            "operator" if shape.nodes > 3 => 3,
            _ if !shape.is_small => 2 + u64::from(shape.is_cluster()),
            name if STATEFUL.contains(&name) => 4,
            _ => 10,
        };
        let is_twice = !shape.is_small && chance.odds(1, 4);
        let rows = if chance.odds(1, one_in) { 1 + u64::from(is_twice) } else { 0 };
        for _ in 0..rows {
            load(chance, out, row, shape);
            if row.name == "moves" && shape.is_cluster() && shape.allows("disk_lost") {
                let _ = writeln!(out, "replicas_min = {}", shape.replicas.min(3));
            }
            if chance.odds(1, 10) {
                // A client that reads slowly.
                let reads = chance.pick(&[5_000, 50_000, 500_000]);
                let _ = writeln!(out, "reads = {reads}\nwindow = {}", 500 + chance.below(5000));
            }
        }
    }
}

/// One load.
pub(super) fn load(chance: &mut Chance, out: &mut String, row: &Row, shape: &Shape) {
    let kind = row.name;
    let rate = chance.pick(match kind {
        // A reassignment takes most of a second, and a new one replaces it.
        "moves" => &[1, 2, 3, 10],
        "operator" => &[10; 4],
        _ if shape.is_small => &[5, 10, 20, 40],
        _ if shape.is_cluster() => &[5, 20, 20, 100],
        _ => &[5, 20, 60, 200],
    });
    let clients = chance.pick(if shape.is_small { &[1, 1, 1, 2] } else { &[1, 1, 2, 3] });
    let clients = if kind == "unclean" { &2 } else { clients };
    let timeout = chance.pick(&["500ms", "2s", "5s"]);
    // A client that is patient learns little of a life that is short.
    let backoff = chance.pick(&["1ms", "20ms", "400ms"]);
    let _ = write!(
        out,
        "[[load]]\nkind = \"{kind}\"\nrate = \"{rate}/s\"\nclients = {clients}\n\
         timeout = \"{timeout}\"\nbackoff = \"{backoff}\"\n{}",
        (row.draw)(chance)
    );
}

/// What a fault has beyond the keys that all have.
pub(super) fn own(chance: &mut Chance, kind: &str) -> String {
    let row = FAULTS.iter().find(|row| row.name == kind).expect("it is in the table");
    (row.draw)(chance)
}

/// Some of them; at least one. In half of the runs mostly such as happen together, and more of them: but not where durable bytes are lost
/// too, since there is not much left then that must hold.
pub(super) fn faults(chance: &mut Chance, out: &mut String, shape: &Shape) {
    let (span_s, over_budget) = (shape.span_s, shape.is_destructive);
    let share = *chance.pick(if shape.is_small { &[8, 15, 30] } else { &[2, 3, 5] });
    let is_allowed = |name| {
        shape.allows(name) && !DRAWN_HERE.contains(&name) && !tiering::DRAWN_HERE.contains(&name)
    };
    let allowed: Vec<_> = FAULTS.iter().filter(|row| is_allowed(row.name)).collect();
    let sure = chance.index(allowed.len());
    let kind = chance.odds(2, 3).then(|| *chance.pick(KINDS)).filter(|_| !over_budget);
    let kind = kind.filter(|_| !shape.is_small);
    for (n, row) in allowed.into_iter().enumerate() {
        let akin = kind.is_some_and(|kind| kind.contains(&row.name));
        let exists = match kind {
            Some(_) if akin => chance.odds(3, 4),
            Some(_) => chance.odds(1, 8),
            None if DESTRUCTIVE.contains(&row.name) => chance.odds(1, share.min(5)),
            None => chance.odds(1, share),
        };
        if n != sure && !exists {
            continue;
        }
        // Some twice, each in its own way.
        for _ in 0..1 + u64::from(chance.odds(1, if akin { 2 } else { 4 })) {
            let own = loop {
                let own = (row.draw)(chance);
                let garbles = shape.is_cluster() && own.contains("over = true");
                if garbles && !shape.allows(GARBLED_JOURNAL) {
                    continue;
                }
                if !over_budget || !own.contains("drawn") {
                    break own;
                }
            };
            let own = aimed(chance, shape, own);
            let most = if akin { 16 } else { 8 };
            let times = 1 + chance.below(if shape.is_small { 3 } else { most });
            let mends = match PATIENT.contains(&row.name) && !over_budget {
                true => ["20ms..500ms", "100ms..3s", "1s..6s"],
                false => ["1ms..20ms", "20ms..500ms", "100ms..3s"],
            };
            let mend = chance.pick(&mends);
            let from = if chance.odds(1, 3) { 0 } else { chance.below(span_s * 500) };
            write_fault(out, row.name, times, (from, span_s), mend, &own);
        }
    }
    // Every other fault may find nothing to harm.
    write_fault(out, "net_delay", 1, (0, span_s), "20ms..500ms", "");
}

/// Aims some of a cluster's faults at a role, and some of those at a moment.
fn aimed(chance: &mut Chance, shape: &Shape, mut own: String) -> String {
    if shape.is_cluster() && !own.contains("where =") && chance.odds(1, 2) {
        let role = chance.pick(&["leader", "leader", "controller", "coordinator", "follower"]);
        let _ = writeln!(own, "where = \"{role}\"");
        if chance.odds(1, 3) {
            let _ = writeln!(own, "while = \"{}\"", chance.pick(Trigger::NAMES));
        }
    }
    own
}

/// Faults that outlast an election timeout, early enough for the old leader to lead again.
pub(super) fn failovers(chance: &mut Chance, out: &mut String, shape: &Shape) {
    for _ in 0..1 + chance.below(3) {
        let kind = *chance.pick(&["depose", "depose", "peer_link", "peer_link", "power_loss"]);
        let own = own(chance, kind);
        let own = aimed(chance, shape, own);
        let times = 1 + chance.below(shape.span_s / 3);
        let from = *chance.pick(&[100, 500]);
        write_fault(out, kind, times, (from, shape.span_s - 1), "700ms..2s", &own);
    }
}

pub(super) fn write_fault(
    out: &mut String,
    kind: &str,
    times: u64,
    (from_ms, span_s): (u64, u64),
    mend: &str,
    own: &str,
) {
    let _ = write!(
        out,
        "[[fault]]\nkind = \"{kind}\"\ntimes = {times}\nwhen = \"{from_ms}ms..{span_s}s\"\n\
         mend = \"{mend}\"\n{own}",
    );
}

/// Ends that hurt a life after the next: verb, role, end, and how long each next life lasts until the power fails.
const ENDS: &[(&str, &str, &str, &[&str])] = &[
    // Of a group some pages are new, and some what they were a lap before.
    ("write", "journal", "power", &["", "", "20ms..300ms"]),
    // A checkpoint has a name that nothing but the page cache knows; who believes it writes over what the one before needs.
    ("sync_dir", "checkpoint", "kill", &["2ms..80ms", "20ms..300ms", "20ms..300ms"]),
    // A file has lost its name, but not for good.
    ("unlink", "any", "kill", &["2ms..80ms", "20ms..300ms"]),
    ("sync", "segment", "kill", &["2ms..80ms", "20ms..300ms"]),
];

/// In some runs one kind of end comes again and again, to clients who write much and come back at once; and the clock may be ahead
/// meanwhile. What a life believes of the one before is found out only if it gets somewhere, and ends badly.
fn sequels(chance: &mut Chance, out: &mut String, span_s: u64) {
    let (verb, role, end, thens) = chance.pick(ENDS);
    let then = chance.pick(thens);
    let spare = chance.pick(&[0, 0, 3, 20]);
    let _ = write!(
        out,
        "[[load]]\nkind = \"produce\"\nrate = \"100/s\"\nclients = 3\ntimeout = \"500ms\"\n\
         backoff = \"1ms\"\nrecords = \"1..8\"\nbytes = \"900..1100\"\n\
         [[fault]]\nkind = \"crash_at\"\ntimes = 12\nwhen = \"500ms..{span_s}s\"\nmend = \"1s..2s\"\n\
         verb = \"{verb}\"\nrole = \"{role}\"\nend = \"{end}\"\nspare = {spare}\nrest = \"1us..5ms\"\n"
    );
    if !then.is_empty() {
        let _ = writeln!(out, "then = \"{then}\"");
    }
    if chance.odds(1, 3) {
        // By more than records are kept.
        let by = chance.pick(&["200h", "9000h"]);
        let _ = write!(
            out,
            "[[fault]]\nkind = \"clock_step\"\ntimes = 4\nwhen = \"500ms..{span_s}s\"\n\
             mend = \"100ms..3s\"\nby = \"{by}\"\nback = false\n"
        );
    }
}
