//! The faults that stay, and that an operator remedies: at most one in a run.
//!
//! They have their own RNG stream and come last in a scenario, so they change no other draw.

use super::draft::{Draft, Keys, keys, set};
use super::shape::Shape;
use super::stream::Stream;
use crate::chance::Chance;
use toml::Table;

/// The reserve of a disk that fills up. Groups and compaction must work within it.
const RESERVE_BYTES: u64 = 1 << 20;
/// Workloads that take the operator's place, or whose quotas would hold up the operator.
const OPERATORS: &[&str] = &["access", "features", "operator", "unclean"];

pub(super) fn draw(seed: u64, draft: &mut Draft, shape: &Shape) {
    let chance = &mut Stream::Incidents.of(seed);
    let is_possible = shape.is_small && !shape.is_destructive && !draft.has(OPERATORS);
    if !is_possible || !chance.odds(1, 3) {
        return;
    }
    let may_lose_node = shape.founders > 2 && !shape.has_last_epochs && !draft.has(&["tiering"]);
    let (kind, mut own) = match chance.below(if shape.is_cluster() { 8 } else { 4 }) {
        0 => ("disk_slow", keys!(factor = chance.pick(&[20, 200, 2000]))),
        4 => ("net_delay", keys!(by = chance.pick(&["20ms", "200ms"]))),
        5 => {
            let (shape, rate) = (chance.pick(&["isolated", "pair"]), chance.pick(&[2000, 200_000]));
            ("peer_link", keys!(effect = "slow", shape = shape, rate = rate))
        }
        3 | 6 | 7 if may_lose_node => {
            // With fewer replicas, partitions lose their majority or their only copy.
            if !draft.sets("min.insync.replicas") && !draft.sets("queue_insync") {
                set!(draft.head, replicas = shape.replicas.min(1 + chance.below(3)));
            }
            ("power_loss", Table::new())
        }
        _ => ("disk_full", fill_disk(chance, draft)),
    };
    if shape.is_cluster() && chance.odds(1, 2) {
        set!(own, where = chance.pick(&["leader", "controller", "coordinator"]));
    }
    draft.fault(kind, 1, (shape.span_s * 500, shape.span_s), "never", own);
}

/// Adds what must go on when a disk is full: compaction and a group. Returns the fault's own keys.
fn fill_disk(chance: &mut Chance, draft: &mut Draft) -> Table {
    draft.storage.fill(keys!(reserve_bytes = RESERVE_BYTES));
    let group = chance.pick(&["groups", "consumer_groups", "share"]);
    draft.load(
        "tables",
        keys!(
            rate = "30/s",
            backoff = "20ms",
            segment = "50ms",
            expires = "200ms",
            idempotent = 60
        ),
    );
    draft.load(group, keys!(rate = "10/s", backoff = "20ms", group = 5));
    keys!(left = RESERVE_BYTES * chance.pick(&[12, 15, 15]) / 16)
}
