//! A swarm's scenario: which faults, loads and sizes there are at all in this run, then how much of them.
//!
//! Leaving things out matters as much as putting them in: a run with every fault at once never gets
//! far enough for a rare one. So a seed first draws what exists, then its rates. The draft is
//! printed, and read like any other scenario, so a run can be written down, repeated and shrunk.

use super::Scenario;
use super::draft::{Draft, Keys, keys, own, set};
use super::features;
use super::file_system;
use super::focus::Focus;
use super::queues;
use super::recycling;
use super::replays;
use super::shape::{DESTRUCTIVE, GARBLED_JOURNAL, Shape};
use super::stream::Stream;
use super::tiering;
use crate::chance::Chance;
use crate::fault::target::Trigger;
use crate::fault::{KINDS, PATIENT};
use crate::load::LOADS;
use toml::Table;

/// The scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    let text = draft_of(seed).to_string();
    Scenario::parse(&format!("swarm seed {seed}"), &text)
        .map(|scenario| Scenario { is_drawn: true, ..scenario })
        .unwrap_or_else(|e| panic!("the swarm draws scenarios that can be read: {e}\n{text}"))
}

pub(super) fn draft_of(seed: u64) -> Draft {
    let mut draft = super::mirroring::draw(seed).unwrap_or_else(|| ordinary(seed));
    set!(draft.head, title = format!("swarm seed {seed}"));
    draft
}

/// The shape of a seed's ordinary run, its focus, and the stream from which the rest is drawn.
pub(super) fn outline(seed: u64) -> (Shape, Option<&'static Focus>, Chance) {
    let mut chance = Stream::Main.of(seed);
    let mut shape = Shape::draw(seed, &mut chance);
    let focus = shape.has_workloads.then(|| Focus::draw(&mut chance, &mut shape)).flatten();
    (shape, focus, chance)
}

pub(super) fn ordinary(seed: u64) -> Draft {
    let (ref mut shape, focus, mut chance) = outline(seed);
    let Shape { nodes, founders, replicas, span_s, .. } = *shape;
    let mut draft = Draft { head: keys!(span = format!("{span_s}s")), ..Draft::default() };
    if let Some(tool) = super::Tool::draw(seed, shape) {
        set!(draft.head, tool = tool);
    }
    if shape.is_cluster() {
        set!(draft.head, cluster = true, nodes = nodes, founders = founders, replicas = replicas);
    }
    draft.topics.push(keys!(name = "t", partitions = chance.pick(&[1, 2, 2, 5])));
    storage(&mut chance, &mut draft, shape);
    broker(&mut chance, &mut draft, shape);
    replication(&mut chance, &mut draft, shape);
    // The timing of a focus suits the default pace, as do the checks of each move.
    if focus.is_none() && shape.has_workloads {
        pace(&mut chance, &mut draft);
    }
    limits(&mut chance, &mut draft, shape);
    boundaries(&mut chance, &mut draft, shape);
    // Few runs are as long as the usual wait, and many bugs need a node to lead again.
    if focus.is_some() || !chance.odds(1, 6) {
        set!(draft.limits, preferred_wait_ms = chance.pick(&[0, 0, 0, 300]));
    }
    if let Some(focus) = focus {
        draft.load("consume", keys!(rate = "5/s"));
        match chance.odds(1, 3) {
            true => faults(&mut chance, &mut draft, shape),
            false => draft.fault("net_delay", 1, (0, span_s), "1ms..20ms", Table::new()),
        }
        recycling::draw(seed, &mut draft, shape);
        (focus.add)(&mut chance, &mut draft);
        super::reach::aim(seed, &mut draft);
        return draft;
    }
    if shape.has_workloads {
        workloads(seed, &mut chance, &mut draft, shape);
    }
    super::balancing::add(seed, &mut draft, shape);
    if shape.has_workloads {
        super::misleading::draw(seed, &mut draft, shape);
    }
    draft
}

/// The random workloads and faults, and the features that come with them.
fn workloads(seed: u64, chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    loads(chance, draft, shape);
    if draft.broker.contains_key("message.max.bytes") {
        // Of those who write everything may be refused.
        draft.load("consume", keys!(rate = "5/s"));
    }
    faults(chance, draft, shape);
    if shape.is_cluster() {
        failovers(chance, draft, shape);
    }
    if !shape.is_destructive && !shape.is_small && chance.odds(1, 4) {
        sequels(chance, draft, shape.span_s);
    }
    if shape.replicas > 1 && chance.odds(1, if shape.allows("bit_rot") { 4 } else { 12 }) {
        cleanings(chance, draft, shape);
    }
    if chance.odds(1, 6) {
        upgrade(chance, draft, shape);
    }
    if shape.nodes > 2 {
        lasting(chance, draft, shape);
    }
    if !shape.is_cluster() {
        scrubbing(&mut Stream::Scrubbing.of(seed), draft, shape);
    }
    features::draw(seed, draft, shape);
    file_system::draw(seed, draft, shape);
    queues::draw(seed, draft, shape);
    recycling::draw(seed, draft, shape);
    tiering::draw(seed, draft, shape);
    super::together::draw(seed, draft, shape);
    replays::draw(seed, draft);
    super::incidents::draw(seed, draft, shape);
    super::timeouts::draw(seed, draft, shape);
    super::reach::aim(seed, draft);
    super::placement::draw(seed, draft, shape);
}

/// The nodes start at feature level 1. Most are upgraded, some are rolled back for a while, and the
/// operator raises the level as soon as the cluster allows it.
fn upgrade(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    set!(draft.broker, "feature.level.max" = 1);
    draft.load("features", keys!(rate = "20/s", timeout = "500ms", backoff = "20ms"));
    for node in 0..shape.nodes {
        if !chance.odds(1, 10) {
            let own = keys!(to = "latest", where = format!("node {node}"));
            draft.fault("release", 1, (200, shape.span_s / 2), "20ms..500ms", own);
        }
    }
    let (times, own) = (1 + chance.below(4), aimed(chance, shape, Table::new()));
    draft.fault("release", times, (500, shape.span_s), "20ms..1s", own);
}

/// Faults that outlast the safety phase, and so stay during the availability check.
fn lasting(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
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
        draft.fault(kind, 1, (shape.span_s * 1000 - 700, shape.span_s), "100s..101s", own);
    }
}

/// A busy compacted topic, and faults aimed at its cleanings, which are too short to hit by chance.
fn cleanings(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    draft.load(
        "tables",
        keys!(
            rate = "40/s",
            backoff = "20ms",
            segment = "50ms",
            tombstones = "0ms",
            expires = "500ms",
            idempotent = 30,
            by_record = 50
        ),
    );
    let aim = |role| keys!(where = format!("{role}({}/0)", crate::load::tables::topic(50, 0)));
    let cleaner = aim("leader").and(keys!(while = "worker"));
    if shape.allows("bit_rot") && chance.odds(3, 4) {
        draft.broker.fill(keys!("log.cleaner.io.max.bytes.per.second" = 10_000));
        let own = cleaner.and(keys!(role = "segment", spots = 10, even = true));
        draft.fault("bit_rot", 6, (500, shape.span_s), "20ms..500ms", own);
    } else {
        draft.fault("process_crash", 1, (300, 1), "3s..5s", aim("follower"));
        let own = cleaner.and(keys!(holds = "workers", linger = "100ms..1s"));
        draft.fault("depose", 1, (1200, shape.span_s / 2 + 1), "1s..1500ms", own);
    }
}

/// Sizes of the storage.
pub(super) fn storage(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    let size = *chance.pick(match shape.is_small {
        true => &["tiny", "tiny", "tiny", "tiny", "small"],
        false => &["tiny", "tiny", "small", "small", "default"],
    });
    set!(draft.storage, size = size);
    if chance.odds(1, 6) {
        set!(draft.storage, cache_age_ms_max = chance.pick(&[100, 1000]));
    }
    if size != "default" && chance.odds(1, 2) {
        set!(draft.storage, crowded_logs = chance.below(3));
    }
    if size == "default" && !chance.odds(1, 8) {
        // No run is long enough to fill the whole ring once, and every start reads it.
        let file = *chance.pick(&[1_u64 << 19, 1 << 20]);
        set!(draft.storage, journal_bytes = 8 * file, journal_file_bytes = file);
        set!(draft.storage, journal_first_file_bytes = file, queue_bytes_max = file);
        set!(draft.storage, group_bytes_max = file / 4);
    }
    if size != "tiny" {
        return;
    }
    if chance.odds(1, 2) {
        // Files of a few groups: soon everything was written over that an older checkpoint needs.
        let ring = chance.pick(&[64 << 10, 96 << 10, 128 << 10]);
        set!(draft.storage, journal_bytes = ring, journal_file_bytes = 20480);
        set!(draft.storage, journal_first_file_bytes = 20480, group_bytes_max = 8192);
    }
    set!(draft.storage, cache_bytes_max = 2000 + chance.below(6000));
    set!(draft.storage, write_bytes_min = 1 + chance.below(2000));
    set!(draft.storage, write_linger_ms = 1 + chance.below(20));
    set!(draft.storage, piece_bytes_max = 500 + chance.below(3000));
    set!(draft.storage, piece_grain_bytes = 1 + chance.below(300));
    set!(draft.storage, straight_bytes_min = 1 + chance.below(6000));
    set!(draft.storage, sync_bytes_max = 500 + chance.below(6000));
    set!(draft.storage, backlog_bytes_max = 4000 + chance.below(60_000));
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

fn broker(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    let over_budget = shape.is_destructive;
    // Idle timers of a millisecond would be most of the events of a small run or a cluster.
    let shortest = if shape.is_small || shape.is_cluster() { 100 } else { 1 };
    if chance.odds(2, 3) {
        // Kafka's smallest.
        set!(draft.broker, "log.segment.bytes" = 1 << 20);
    }
    if chance.odds(1, 2) {
        // No run is as long as what is usual.
        let often = *chance.pick(&[shortest, 50, 50, 500, 5000]);
        set!(draft.broker, "log.retention.check.interval.ms" = often);
    }
    if chance.odds(1, 4) {
        set!(draft.broker, "log.flush" = "relaxed");
    }
    set!(draft.broker, "log.cleaner.backoff.ms" = chance.pick(&[shortest, 50, 1000]));
    if chance.odds(3, 4) {
        let class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        set!(draft.broker, "authorizer.class.name" = class);
        set!(draft.broker, "super.users" = "User:ANONYMOUS");
    }
    // Kafka's smallest session is longer than many runs.
    let (delay, partitions) = (chance.pick(&[0, 0, 100]), chance.pick(&[1, 1, 3]));
    let session = chance.pick(&[1000, 3000]);
    set!(
        draft.broker,
        "group.initial.rebalance.delay.ms" = delay,
        "group.min.session.timeout.ms" = 1,
        "group.consumer.session.timeout.ms" = session,
        "offsets.topic.num.partitions" = partitions
    );
    for &(key, hurts) in BROKER {
        // Where bytes are lost, an index is what is left to find the others by.
        let exists = chance.odds(1, 8) && !(over_budget && key.starts_with("log.index"));
        if exists {
            set!(draft.broker, [key] = chance.pick(hurts));
        }
    }
    if draft.has_retention() {
        // Whole segments go, and only when somebody looks.
        for (key, some) in
            [("log.retention.check.interval.ms", [50, 500]), ("log.roll.ms", [100, 1000])]
        {
            if !draft.broker.contains_key(key) && chance.odds(3, 4) {
                set!(draft.broker, [key] = chance.pick(&some));
            }
        }
    }
}

/// Broker settings that matter to replication and repair.
pub(super) fn replication(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    let partitions = chance.pick(if shape.is_small { &[1, 1, 2] } else { &[1, 3, 7] });
    set!(draft.broker, "transaction.state.log.num.partitions" = partitions);
    if !shape.is_cluster() {
        return;
    }
    if chance.odds(1, 4) {
        set!(draft.broker, "min.insync.replicas" = 1 + chance.below(shape.replicas));
    }
    if chance.odds(1, 4) {
        // A cleaning lasts long enough for its leader to be deposed.
        set!(draft.broker, "log.cleaner.io.max.bytes.per.second" = chance.pick(&[5000, 20_000]));
    }
    if chance.odds(1, 6) {
        let class = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
        set!(draft.broker, "replica.selector.class" = class);
    }
    scrubbing(chance, draft, shape);
    if chance.odds(1, 2) {
        set!(draft.broker, "broker.session.timeout.ms" = 500);
    }
    if !chance.odds(1, 20) {
        set!(draft.broker, "replica.lag.time.max.ms" = chance.pick(&[300, 1000]));
    }
    for key in ["auto.leader.rebalance.enable", "controlled.shutdown.enable"] {
        if chance.odds(1, 12) {
            set!(draft.broker, [key] = false);
        }
    }
}

fn scrubbing(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    if chance.odds(1, if shape.is_destructive { 2 } else { 10 }) {
        set!(draft.broker, "log.scrub.interval.ms" = chance.pick(&[500, 5000]));
    }
}

pub(super) fn pace(chance: &mut Chance, draft: &mut Draft) {
    set!(draft.pace, net = chance.pick(&["20us", "100us", "1ms", "10ms"]));
    set!(draft.pace, sync = chance.pick(&["60us", "120us", "1ms", "8ms"]));
    set!(draft.pace, disk = chance.pick(&["30us", "60us", "500us", "5ms"]));
    set!(draft.pace, turn = chance.pick(&["1us", "10us", "300us"]));
    set!(draft.pace, work = chance.pick(&["10us", "1ms", "1ms", "50ms"]));
    set!(draft.pace, split = chance.pick(&[2, 5, 5, 20]));
    set!(draft.pace, late_reads = chance.odds(1, 2));
    set!(draft.pace, window = chance.pick(&[1, 2000, 262_144, 262_144]));
}

/// Few and nasty: most runs have none.
pub(super) fn limits(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    // With a pass for every ten keys, a long run could not afford a step for every batch.
    let piece_bytes = if shape.is_small { &[1, 300, 5000] } else { &[1000, 2000, 5000] };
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
            set!(draft.limits, [key] = chance.pick(nasty));
        }
    }
    if chance.odds(1, 2) {
        // Every batch goes to a worker.
        set!(draft.limits, check_ns_max = 1);
        let bytes = chance.pick(&[1, 1000, 1 << 20, 1 << 20]);
        set!(draft.limits, check_bytes_max = bytes, intake_bytes_max = bytes);
    }
}

/// In some runs offsets and epochs start so close below a power of two that they cross it.
fn boundaries(chance: &mut Chance, draft: &mut Draft, shape: &mut Shape) {
    for (key, limits, distances) in [
        ("first_offset", &[1_u64 << 15, 1 << 31, 1 << 32][..], [3, 30, 300]),
        // The protocol has no leader epoch from 2^31 on, so that limit is only approached.
        ("first_leader_epoch", &[1 << 15, (1 << 31) - 10_000], [1, 2, 5]),
        // After the last producer epoch, a transactional id gets a new producer id.
        ("first_producer_epoch", &[i16::MAX as u64], [1, 4, 15]),
    ] {
        if chance.odds(1, 4) {
            let (limit, distance) = (*chance.pick(limits), *chance.pick(&distances));
            set!(draft.limits, [key] = limit - 1 - chance.below(distance));
            shape.has_last_epochs |= key == "first_leader_epoch" && limit > 1 << 30;
        }
    }
}

/// Loads that small runs draw more often: their state spans several logs or replica sets.
const STATEFUL: &[&str] =
    &["delete_records", "exactly_once", "groups", "moves", "spread", "tables", "transactions"];

/// Always a producer; every other load in some runs.
fn loads(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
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
            let mut keys = load(chance, row.name, shape);
            if row.name == "moves" && shape.is_cluster() && shape.allows("disk_lost") {
                set!(keys, replicas_min = shape.replicas.min(3));
            }
            if chance.odds(1, 10) {
                // A client that reads slowly.
                let reads = chance.pick(&[5_000, 50_000, 500_000]);
                set!(keys, reads = reads, window = 500 + chance.below(5000));
            }
            draft.load(row.name, keys);
        }
    }
}

/// The keys of one load.
pub(super) fn load(chance: &mut Chance, kind: &str, shape: &Shape) -> Table {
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
    keys!(rate = format!("{rate}/s"), clients = clients, timeout = timeout, backoff = backoff)
        .and(own(chance, kind))
}

/// Whether a run of this shape may have a fault with these parameters.
pub(super) fn permits(shape: &Shape, own: &Table) -> bool {
    let garbles = shape.is_cluster() && own.is_true("over") && !shape.allows(GARBLED_JOURNAL);
    let is_excluded = garbles || shape.is_destructive && own.text("verb") == Some("drawn");
    !is_excluded
}

/// Some of them; at least one. In half of the runs mostly such as happen together, and more of them: but not where durable bytes are lost
/// too, since there is not much left then that must hold.
pub(super) fn faults(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    let (span_s, over_budget) = (shape.span_s, shape.is_destructive);
    let share = *chance.pick(if shape.is_small { &[8, 15, 30] } else { &[2, 3, 5] });
    let allowed = shape.faults();
    let sure = chance.index(allowed.len());
    let kind = chance.odds(2, 3).then(|| *chance.pick(KINDS)).filter(|_| !over_budget);
    let kind = kind.filter(|_| !shape.is_small);
    for (n, name) in allowed.into_iter().enumerate() {
        let akin = kind.is_some_and(|kind| kind.contains(&name));
        let exists = match kind {
            Some(_) if akin => chance.odds(3, 4),
            Some(_) => chance.odds(1, 8),
            None if DESTRUCTIVE.contains(&name) => chance.odds(1, share.min(5)),
            None => chance.odds(1, share),
        };
        if n != sure && !exists {
            continue;
        }
        // Some twice, each in its own way.
        for _ in 0..1 + u64::from(chance.odds(1, if akin { 2 } else { 4 })) {
            let own = loop {
                let own = own(chance, name);
                if permits(shape, &own) {
                    break own;
                }
            };
            let own = aimed(chance, shape, own);
            let most = if akin { 16 } else { 8 };
            let times = 1 + chance.below(if shape.is_small { 3 } else { most });
            let mends = match PATIENT.contains(&name) && !over_budget {
                true => ["20ms..500ms", "100ms..3s", "1s..6s"],
                false => ["1ms..20ms", "20ms..500ms", "100ms..3s"],
            };
            let mend = chance.pick(&mends);
            let from = if chance.odds(1, 3) { 0 } else { chance.below(span_s * 500) };
            draft.fault(name, times, (from, span_s), mend, own);
        }
    }
    // Every other fault may find nothing to harm.
    draft.fault("net_delay", 1, (0, span_s), "20ms..500ms", Table::new());
}

/// Aims some of a cluster's faults at a role, and some of those at a moment.
fn aimed(chance: &mut Chance, shape: &Shape, mut own: Table) -> Table {
    if shape.is_cluster() && !own.contains_key("where") && chance.odds(1, 2) {
        let role = chance.pick(&["leader", "leader", "controller", "coordinator", "follower"]);
        set!(own, where = role);
        if chance.odds(1, 3) {
            set!(own, while = chance.pick(Trigger::NAMES));
        }
    }
    own
}

/// Faults that outlast an election timeout, early enough for the old leader to lead again.
pub(super) fn failovers(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    for _ in 0..1 + chance.below(3) {
        let kind = *chance.pick(&["depose", "depose", "peer_link", "peer_link", "power_loss"]);
        let own = own(chance, kind);
        let own = aimed(chance, shape, own);
        let times = 1 + chance.below(shape.span_s / 3);
        let from = *chance.pick(&[100, 500]);
        draft.fault(kind, times, (from, shape.span_s - 1), "700ms..2s", own);
    }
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
fn sequels(chance: &mut Chance, draft: &mut Draft, span_s: u64) {
    let (verb, role, end, thens) = chance.pick(ENDS);
    let then = chance.pick(thens);
    let spare = chance.pick(&[0, 0, 3, 20]);
    draft.load(
        "produce",
        keys!(
            rate = "100/s",
            clients = 3,
            timeout = "500ms",
            backoff = "1ms",
            records = "1..8",
            bytes = "900..1100"
        ),
    );
    let mut own = keys!(verb = verb, role = role, end = end, spare = spare, rest = "1us..5ms");
    if !then.is_empty() {
        set!(own, then = then);
    }
    draft.fault("crash_at", 12, (500, span_s), "1s..2s", own);
    if chance.odds(1, 3) {
        // By more than records are kept.
        let by = chance.pick(&["200h", "9000h"]);
        draft.fault("clock_step", 4, (500, span_s), "100ms..3s", keys!(by = by, back = false));
    }
}
