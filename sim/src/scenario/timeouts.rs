//! Runs with Kafka's default timeouts. A short timeout cures many a stall before any check notices
//! it, while a user waits for minutes.
//!
//! Their clients are steady: one that died would hold up the others for longer than the run lasts.
//! This has its own RNG stream, and comes last.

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
/// They are back quickly after a power loss.
const MEMBERS: [&str; 2] = [
    "rate = '40/s'\nloses = 50\nbackoff = '200ms'\ntimeout = '300ms'",
    "rate = '400/s'\nbackoff = '1ms'\ntimeout = '300ms'",
];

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
    let drawn = loads.len();
    // Single nodes are cheap, and have fewer causes for a delay.
    if shape.is_small && chance.odds(if shape.is_cluster() { 1 } else { 4 }, 4) {
        const RANGE: &str = "kind = 'consumer_groups'\nassignor = 'range'";
        let kind =
            chance.pick(&[RANGE, RANGE, RANGE, "kind = 'consumer_groups'", "kind = 'streams'"]);
        loads.extend(
            MEMBERS.map(|member| Value::from(table(&format!("{kind}\ngroup = 6\n{member}")))),
        );
    }
    for (n, load) in loads.iter_mut().filter_map(Value::as_table_mut).enumerate() {
        let kind = load["kind"].as_str().unwrap_or_default().to_owned();
        if n < drawn && APPLICATIONS.contains(&kind.as_str()) {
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
