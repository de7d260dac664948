//! Runs with Kafka's default timeouts. A short timeout cures many a stall before any check notices
//! it, while a user waits for minutes.
//!
//! Their clients are steady: one that died would hold up the others for longer than the run lasts.
//! This has its own RNG stream, and comes last.

use super::draft::{Draft, Keys, keys, set};
use super::shape::Shape;
use super::stream::Stream;
use crate::chance::Chance;
use toml::Table;

/// The workloads that stand for applications. The others time out on purpose, or are tools.
const APPLICATIONS: &[&str] = &[
    "consume",
    "consumer_groups",
    "exactly_once",
    "groups",
    "pipelined",
    "poll",
    "produce",
    "share",
    "spread",
    "streams",
    "tables",
    "transactions",
];

/// A workload's keys for Kafka's defaults.
fn defaults(kind: &str) -> Table {
    match kind {
        "consumer_groups" => keys!(steady = true, session = "45s", rebalance = "5m"),
        "groups" => keys!(settles = "1h", session = "45s", rebalance = "5m"),
        "share" => keys!(steady = true, lock = "30s"),
        "streams" => keys!(steady = true, rebalance = "5m"),
        "transactions" => keys!(steady = true, expires = "60s"),
        _ => Table::new(),
    }
}

/// A group in which one member stays and loses most assignments, while a busy one comes and goes.
/// They are back quickly after a power loss.
fn members(chance: &mut Chance) -> [Table; 2] {
    let kind = match chance.below(5) {
        0..3 => keys!(kind = "consumer_groups", assignor = "range"),
        3 => keys!(kind = "consumer_groups"),
        _ => keys!(kind = "streams"),
    };
    let common = kind.and(keys!(group = 6, timeout = "300ms"));
    [keys!(rate = "40/s", loses = 50, backoff = "200ms"), keys!(rate = "400/s", backoff = "1ms")]
        .map(|member| member.and(common.clone()))
}

pub(super) fn draw(seed: u64, draft: &mut Draft, shape: &Shape) {
    let chance = &mut Stream::Timeouts.of(seed);
    if !chance.odds(1, 4) {
        return;
    }
    let drawn = draft.loads.len();
    // Single nodes are cheap, and have fewer causes for a delay.
    if shape.is_small && chance.odds(if shape.is_cluster() { 1 } else { 4 }, 4) {
        draft.loads.extend(members(chance));
    }
    for (n, load) in draft.loads.iter_mut().enumerate() {
        let kind = load["kind"].as_str().unwrap_or_default().to_owned();
        if n < drawn && APPLICATIONS.contains(&kind.as_str()) {
            load.insert("timeout".into(), "30s".into());
        }
        // Two processes that share an instance ID take turns only by their timeouts.
        let is_contested = kind == "groups" && load.is_true("static");
        if !is_contested {
            load.extend(defaults(&kind));
        }
    }
    set!(draft.broker, "group.consumer.session.timeout.ms" = 45_000);
    // A timeout may be waited out where a fault is the cause; `advances` has no such allowance.
    draft.checks.push(keys!(kind = "converged", within = "400s"));
}
