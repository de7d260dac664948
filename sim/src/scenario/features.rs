//! What the swarm draws on top of a scenario: workloads that need company, expiry, and faults that
//! marks trigger. Each part has its own RNG stream, so it changes no other draw of a seed.

use super::draft::{Draft, Keys, keys, own};
use super::draw::{load, permits};
use super::shape::{GARBLED_JOURNAL, Shape};
use super::stream::Stream;
use crate::chance::Chance;
use crate::marks::MarkSet;
use toml::Table;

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

fn add(chance: &mut Chance, draft: &mut Draft, shape: &Shape, kind: &str) {
    draft.load(kind, load(chance, kind, shape));
}

/// Adds all of it.
pub(super) fn draw(seed: u64, draft: &mut Draft, shape: &Shape) {
    let chance = &mut Stream::Features.of(seed);
    if chance.odds(1, 5) {
        add(chance, draft, shape, "pipelined");
    }
    if chance.odds(1, 10) {
        add(chance, draft, shape, "access");
        add(chance, draft, shape, "login");
    }
    if chance.odds(1, 8) {
        members(chance, draft, shape);
    }
    let has_members = draft.has(&["groups", "consumer_groups"]);
    if has_members && chance.odds(1, 4) {
        add(chance, draft, shape, "group_admin");
    }
    let has_state = has_members || draft.has(&["new_topics", "pipelined", "transactions"]);
    if chance.odds(1, if has_state { 2 } else { 20 }) {
        add(chance, draft, shape, "monitor");
    }
    if chance.odds(1, 6) {
        expiry(chance, draft, shape);
    }
    if shape.is_cluster() && shape.allows("bit_rot") && chance.odds(1, 3) {
        let own = keys!(role = "segment", spots = 3, even = true, beside = true);
        draft.fault("bit_rot", 4, (1000, shape.span_s), "100ms..3s", own);
    }
    if chance.odds(1, 10) {
        add(chance, draft, shape, "resubscribe");
    }
    if chance.odds(1, 10) {
        // After a pause, the requests of all clients share a turn.
        draft.load("old_epochs", keys!(clients = 3, backoff = "20ms"));
        draft.fault("pause", 2, (500, shape.span_s), "100ms..200ms", Table::new());
    }
    if shape.is_cluster() && shape.replicas == 2 && shape.allows("disk_lost") {
        draft.fault("disk_lost", 3, (1000, shape.span_s), "100ms..500ms", Table::new());
    }
    if shape.allows("disk_old") && chance.odds(1, 2) {
        // Long enough for the peers to hear of later writes.
        draft.fault("disk_old", 2, (500, shape.span_s / 2 + 1), "400ms..1s", Table::new());
    }
    if !shape.is_cluster() && shape.allows("bit_rot") && chance.odds(1, 2) {
        damage_and_restart(draft, shape);
    }
    let has_short_journal = draft.storage.number("journal_file_bytes") == Some(20480);
    if !shape.is_cluster() && !shape.is_destructive && has_short_journal && chance.odds(1, 3) {
        unsynced_checkpoints(draft, shape.span_s.min(4));
    }
    if chance.odds(1, 6) {
        add(chance, draft, shape, "mixed");
    }
    moments(&mut Stream::Moments.of(seed), draft, shape);
}

/// A group whose members outlive their coordinator: static ones, or those of both protocols.
fn members(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    let common = keys!(rate = "30/s", timeout = "500ms", backoff = "20ms", group = 3);
    let classic = common.clone().and(keys!(session = "3s", rebalance = "3s"));
    if chance.odds(1, 2) {
        draft.load("groups", classic.and(keys!(static = true, clients = 2)));
    } else {
        draft.load("groups", classic.and(keys!(mixed = true, clients = 1 + chance.below(2))));
        draft.load("consumer_groups", common.and(keys!(mixed = true)));
    }
    let own = if shape.is_cluster() { keys!(where = "group coordinator") } else { Table::new() };
    draft.fault(
        "process_crash",
        (1 + shape.span_s / 2).min(8),
        (500, shape.span_s),
        "1ms..50ms",
        own,
    );
}

/// A single node restarts on corrupt logs, with open transactions and while records are deleted.
fn damage_and_restart(draft: &mut Draft, shape: &Shape) {
    for (kind, own) in [
        ("consume", Table::new()),
        ("delete_records", keys!(rate = "10/s", most = 20)),
        ("produce", Table::new()),
        ("transactions", keys!(clients = 3)),
    ] {
        draft.load(kind, own.and(keys!(backoff = "20ms")));
    }
    draft.fault("process_crash", 8, (1000, shape.span_s), "1ms..20ms", Table::new());
    draft.fault("checkpoint", 8, (500, shape.span_s), "1ms..20ms", Table::new());
    let own = keys!(role = "segment", spots = 30, even = true, restart = true, stays = true);
    draft.fault("bit_rot", 4, (1000, shape.span_s), "1ms..20ms", own);
}

/// A process dies before a checkpoint's name is durable, and its successors lose power.
pub(super) fn unsynced_checkpoints(draft: &mut Draft, until_s: u64) {
    draft.load("produce", keys!(rate = "100/s", clients = 3, timeout = "500ms", bytes = "0..1000"));
    let when = (300, until_s);
    let own = keys!(verb = "sync_dir", role = "checkpoint", end = "kill", rest = "1us");
    draft.fault("crash_at", 16, when, "2s", own);
    let own = keys!(every = "2ms..80ms", power = 16, rest = "1ms..2ms");
    draft.fault("crash_storm", 8, when, "1s..2s", own);
}

/// Producer and transactional IDs expire after the run, unless a clock jumps; offsets only then.
fn expiry(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    for key in ["producer.id.expiration.ms", "transactional.id.expiration.ms"] {
        draft.broker.fill(keys!([key] = (shape.span_s + 4) * 1000));
    }
    for key in [
        "offsets.retention.check.interval.ms",
        "producer.id.expiration.check.interval.ms",
        "transaction.remove.expired.transaction.cleanup.interval.ms",
    ] {
        draft.broker.fill(keys!([key] = *chance.pick(&[100, 500])));
    }
    draft.broker.fill(keys!("offsets.retention.minutes" = 1));
    if chance.odds(1, 2) {
        let own = keys!(by = "2m");
        draft.fault("clock_step", 1 + shape.nodes, (500, shape.span_s), "100ms..3s", own);
    }
}

/// Faults that strike when a node reaches one of a few marks.
fn moments(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    let (mut marks, span_s) = (MarkSet::names(), shape.span_s);
    let drawn_elsewhere =
        [super::queues::MARKS, super::recycling::MARKS, super::tiering::MARKS, super::focus::MARKS]
            .concat();
    marks.retain(|mark| !drawn_elsewhere.contains(&mark.as_str()) && mark != super::tiering::ASIDE);
    let any = shape.faults();
    let endings: Vec<&str> = ENDINGS.iter().copied().filter(|name| any.contains(name)).collect();
    for _ in 0..*chance.pick(&[0, 0, 1, 2]) {
        let kinds = if chance.odds(2, 3) { &endings } else { &any };
        let kind = *chance.pick(kinds);
        // A run reaches few of the marks, so a fault waits for several.
        let on: Vec<&str> = (0..6).map(|_| chance.pick(&marks).as_str()).collect();
        let own = own(chance, kind);
        if permits(shape, &own) && !own.contains_key("while") {
            let own = own.and(keys!(on = on.join(" ")));
            draft.fault(kind, 1 + chance.below(3), (0, span_s), "20ms..500ms", own);
        }
    }
    // A small journal makes checkpoints frequent, and the first write after one is delicate.
    let over = !shape.is_cluster() || shape.allows(GARBLED_JOURNAL);
    if draft.storage.number("group_bytes_max") == Some(8192)
        && chance.odds(1, if over { 2 } else { 8 })
    {
        // In a topic of its own, no small batch comes first.
        // With as many partitions, since a client may have it created automatically.
        let direct = draft.topics[0].clone().and(keys!(name = "direct"));
        draft.topics.push(direct);
        draft.load(
            "produce",
            keys!(
                topic = "direct",
                rate = "40/s",
                timeout = "500ms",
                backoff = "1ms",
                records = "1..8",
                bytes = "900..1100"
            ),
        );
        let own = keys!(over = over, on = "DirectWriteBegun");
        let times = if shape.is_cluster() { 3 } else { 16 };
        draft.fault("torn_tail", times, (200, span_s), "1ms..20ms", own);
    }
}
