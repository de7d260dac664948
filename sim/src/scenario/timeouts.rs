//! Runs with Kafka's default timeouts. A short timeout cures many a stall before any check notices
//! it, while a user waits for minutes.
//!
//! Their clients are steady: one that died would hold up the others for longer than the run lasts.
//! This has its own RNG stream, and changes only the values of keys.

use super::shape::Shape;
use crate::chance::{Chance, Entity, Purpose};
use toml::{Table, Value};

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

/// By workload, its keys for Kafka's defaults.
const DEFAULTS: &[(&str, &str)] = &[
    ("consumer_groups", "steady = true\nsession = '45s'\nrebalance = '5m'"),
    ("groups", "settles = '1h'\nsession = '45s'\nrebalance = '5m'"),
    ("share", "steady = true\nlock = '30s'"),
    ("streams", "steady = true\nrebalance = '5m'"),
    ("transactions", "steady = true\nexpires = '60s'"),
];

/// A group in which one member stays and loses most assignments, while a busy one comes and goes.
const MEMBERS: [&str; 2] =
    ["rate = '15/s'\nloses = 60\nbackoff = '400ms'", "rate = '150/s'\nbackoff = '1ms'"];

fn table(text: &str) -> Table {
    text.parse().expect("the swarm draws TOML")
}

pub(super) fn draw(seed: u64, out: &mut String, shape: &Shape) {
    let chance = &mut Chance::of(seed, Entity::Fault(u32::MAX - 3), Purpose::Scenario);
    if !chance.odds(1, 4) {
        return;
    }
    let mut scenario = table(out);
    let Some(Value::Array(loads)) = scenario.get_mut("load") else { return };
    // Single nodes are cheap, and have fewer causes for a delay.
    if chance.odds(if shape.is_cluster() { 1 } else { 4 }, 4) {
        let kind = *chance.pick(&["consumer_groups", "consumer_groups", "streams"]);
        let own = if kind == "streams" { "" } else { *chance.pick(&["assignor = 'range'", ""]) };
        for member in MEMBERS {
            loads.push(table(&format!("kind = '{kind}'\ngroup = 6\n{member}\n{own}")).into());
        }
    }
    for load in loads.iter_mut().filter_map(Value::as_table_mut) {
        let kind = load["kind"].as_str().unwrap_or_default().to_owned();
        if APPLICATIONS.contains(&kind.as_str()) {
            load.insert("timeout".into(), "30s".into());
        }
        // Two processes that share an instance ID take turns only by their timeouts.
        let is_contested = kind == "groups" && load.get("static") == Some(&Value::Boolean(true));
        let keys = DEFAULTS.iter().filter(|(name, _)| *name == kind && !is_contested);
        keys.for_each(|(_, keys)| load.extend(table(keys)));
    }
    if let Some(Value::Table(broker)) = scenario.get_mut("broker") {
        broker.insert("group.consumer.session.timeout.ms".into(), 45_000.into());
    }
    // A timeout may be waited out where a fault is the cause; `advances` has no such allowance.
    scenario
        .entry("check")
        .or_insert_with(|| vec![table("kind = 'converged'\nwithin = '400s'")].into());
    *out = scenario.to_string();
}
