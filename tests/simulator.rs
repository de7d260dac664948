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

#[test]
fn costs_are_compared_with_a_baseline_seed_by_seed() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = |name| dir.path().join(name).display().to_string();
    let (scenario, file) = (path("idle.toml"), path("baseline.json"));
    let idle = "title = 'idle'\nspan = '1s'\nseeds = 11\n[storage]\nsize = 'tiny'";
    std::fs::write(&scenario, idle).expect("written");
    let expect = |scenario: &str, option: &str, code: i32, words: &str| {
        let out = sordini(["sim", "cost", scenario, option, &file], "");
        let said = format!("{}{}", text(&out.stdout), text(&out.stderr));
        assert!(out.status.code() == Some(code) && said.contains(words), "{said}");
    };
    expect(&scenario, "--against", 2, "write one with --save");
    expect(&scenario, "--save", 0, "saved 11 runs");
    expect(&scenario, "--against", 0, "11 runs compared, 0 skipped");
    expect("swarm", "--against", 2, "no seed has the same scenario");

    let saved = std::fs::read(&file).expect("saved");
    let mut baseline: serde_json::Value = serde_json::from_slice(&saved).expect("JSON");
    for run in baseline["runs"].as_array_mut().expect("runs") {
        run["costs"]["Turns"] = 1.into();
    }
    baseline["runs"][0]["scenario"] = "another".into();
    std::fs::write(&file, baseline.to_string()).expect("written");
    expect(&scenario, "--against", 1, "1 skipped for a changed scenario\nFAILED more turns;");

    baseline["runs"].as_array_mut().expect("runs").truncate(2);
    std::fs::write(&file, baseline.to_string()).expect("written");
    expect(&scenario, "--against", 2, "it takes 10 runs");
}
