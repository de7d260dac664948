//! A sample of the simulator's work. `sim/tests` has every scenario, with more seeds.

use crate::shell::{sordini, text};
use crate::tidy::texts;
use sordini_sim::run::{Watch, run};
use sordini_sim::scenario::Scenario;
use std::sync::Arc;

/// How many scenarios are run.
const SCENARIOS: usize = 200;

/// An estimate of a run's work that is the same on every machine: the clients' operations and the
/// nodes' timers, times the number of nodes that each of them involves.
fn cost(scenario: &Scenario) -> u64 {
    let operations = scenario.loads.iter().map(|load| {
        let each = (scenario.span / load.interval.max(1)).min(load.operations_max.into());
        each * u64::from(load.clients)
    });
    let partitions: u64 = scenario.topics.iter().map(|(_, count)| *count as u64).sum();
    let timers = scenario.span / 50_000_000;
    (operations.sum::<u64>() + timers + 10 * partitions) * u64::from(scenario.nodes)
}

/// Runs the first seed of every second one of the cheapest scenarios.
fn scenarios_hold(half: usize) {
    let parse = |(path, text): (std::path::PathBuf, String)| {
        Scenario::parse(&path.display().to_string(), &text).unwrap_or_else(|e| panic!("{e}"))
    };
    let mut all = Vec::from_iter(texts("scenarios", "toml").into_iter().map(parse).map(Arc::new));
    all.sort_by_key(|scenario| cost(scenario));
    let failure = |scenario: &Arc<Scenario>| {
        let seed = scenario.all_seeds().start;
        let failure = run(scenario, seed, Watch::default()).failure?;
        Some(format!("sordini sim replay {} --seed {seed}: {failure}", scenario.file))
    };
    let failures = Vec::from_iter(all[half..SCENARIOS].iter().step_by(2).filter_map(failure));
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn half_of_the_cheap_scenarios_hold() {
    scenarios_hold(0);
}

#[test]
fn the_other_half_of_the_cheap_scenarios_hold() {
    scenarios_hold(1);
}

#[track_caller]
fn passes(words: &str) {
    let out = sordini(words.split(' '), "");
    assert!(out.status.success(), "{words}: {}{}", text(&out.stdout), text(&out.stderr));
}

#[test]
fn twenty_seeds_of_the_swarm_hold() {
    // `sim/tests/swarm.rs` has the seeds below these.
    passes("sim swarm --seeds 40..60");
}

#[test]
fn a_seed_gives_the_same_events_in_two_processes() {
    passes("sim check-determinism --seeds 2000..2002");
}
