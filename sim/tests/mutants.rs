//! Every mutant is killed by the scenario that was written for it, which holds without it.

use sordini_mutant::{MUTANTS, NONDETERMINISM, activate};
use sordini_sim::cost::{COMPARED, Change};
use sordini_sim::run::{Watch, run};
use sordini_sim::scenario::Scenario;
use sordini_sim::world::World;
use std::path::Path;
use std::sync::Arc;

/// The checks by which the seeds of a scenario fail.
fn failures(scenario: &Arc<Scenario>) -> impl Iterator<Item = &'static str> {
    let failure = |seed| run(scenario, seed, Watch::default()).failure;
    scenario.all_seeds().filter_map(failure).map(|failure| failure.check)
}

fn failing(scenario: &Arc<Scenario>) -> Option<&'static str> {
    failures(scenario).next()
}

/// Whether a mutant raises a cost of its scenario, as `sim cost --against` judges it.
fn raises_a_cost(id: &str, scenario: &Arc<Scenario>) -> bool {
    let totals = |mutant, seed| {
        assert!(activate(mutant));
        run(scenario, seed, Watch::default()).report.costs.totals
    };
    let pair = |seed| (totals(None, seed), totals(Some(id), seed));
    let pairs: Vec<_> = scenario.all_seeds().map(pair).collect();
    COMPARED.iter().any(|count| Change::of(*count, &pairs).has_risen())
}

/// Those that stand for a check: each must be seen to fail. What no script comes to fails in `sim/src/check/tests.rs`.
const BY_CHECK: &[(&str, &str)] = &[
    ("B04", "no_panic"),
    ("B14", "consumer_view"),
    ("B16", "idempotence"),
    ("B19", "retention"),
    ("B23", "over_budget"),
    ("B24", "errors_caused"),
    ("B25", "never_fatal"),
    ("B26", "legal_answers"),
    ("B31", "nothing_hidden"),
    ("D01", "replays_advance"),
    ("D02", "costs_bounded"),
    ("G14", "groups_converge"),
    ("G18", "groups_converge"),
    ("L01", "advances"),
    ("L06", "remedy_works"),
    ("O31", "replays_advance"),
    ("Q10", "costs_bounded"),
    ("Q11", "costs_bounded"),
    ("S01", "acked_durability"),
    ("S07", "nothing_faulty"),
    ("X01", "reclaimed"),
    ("X02", "advances"),
];

/// Nothing goes wrong.
const CALM: &str = r#"
title = "a calm hour"
span = "3s"
seeds = 1
[[load]]
kind = "produce"
rate = "20/s"
"#;

/// With R14, leaves transactions that are complete for their coordinator and open in the partition.
const LOST_MARKERS: &str = r#"
title = "markers are lost"
nodes = 3
cluster = true
span = "3s"
seeds = 8
topic = { name = "t", partitions = 1 }
[broker]
"transaction.state.log.num.partitions" = 3
[[load]]
kind = "transactions"
clients = 3
rate = "100/s"
partitions = 1
expires = "100ms"
backoff = "20ms"
[[fault]]
kind = "peer_link"
where = "leader(transactions-1/0)"
while = "marker"
shape = "isolated"
effect = "stall"
way = "out"
connection = "records"
when = "600ms..700ms"
mend = "1s..1100ms"
[[fault]]
kind = "process_crash"
where = "leader(transactions-1/0)"
when = "1s..1100ms"
mend = "1s..1100ms"
"#;

/// Loses markers with R14 and goes on without it, as after an upgrade. Clients must then read what
/// they committed and nothing else. Returns whether an orphaned transaction was resolved.
fn resolves_orphans(scenario: &Arc<Scenario>, seed: u64) -> bool {
    assert!(activate(Some("R14")));
    let mut world = World::new(seed, Arc::clone(scenario));
    while world.now < scenario.span {
        world.step().expect("a lost marker only blocks readers");
    }
    assert!(activate(None));
    world.begin_story();
    world.heal();
    let within = scenario.checks.converged_within;
    world.run_until(within, "converged", "convergence", World::is_converged).expect("no hang");
    let story = world.story.take().expect("it was begun");
    world.audit().expect("all checks hold");
    story.iter().any(|line| line.text.contains("had no marker"))
}

/// One test, because a process has one active mutant.
#[test]
fn every_mutant_is_killed_by_its_own_scenario() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/mutants");
    std::panic::set_hook(Box::new(|_| {}));
    let mut wrong = Vec::new();
    for mutant in MUTANTS.iter().filter(|mutant| mutant.id != NONDETERMINISM) {
        let file = folder.join(format!("{}.toml", mutant.id));
        let text = std::fs::read_to_string(&file).expect("a scenario for each mutant");
        let scenario = Arc::new(Scenario::parse(mutant.id, &text).expect("a scenario"));
        assert!(activate(None));
        let clean = failing(&scenario);
        assert!(activate(Some(mutant.id)));
        // In some seeds another check notices the bug first.
        let meant = BY_CHECK.iter().find(|(id, _)| *id == mutant.id).map(|(_, check)| *check);
        let killed = match mutant.is_only_costly() {
            true => raises_a_cost(mutant.id, &scenario).then_some("a higher cost"),
            false => failures(&scenario).find(|check| meant.is_none_or(|meant| meant == *check)),
        };
        println!("{}: {killed:?}, {clean:?} without it", mutant.id);
        if clean.is_some() || killed.is_none() {
            wrong.push((mutant.id, killed, clean));
        }
    }
    // Nobody notices that a process forgot its producers, until it is asked what it knows.
    let calm = Arc::new(Scenario::parse("calm", CALM).expect("a scenario"));
    for (id, meant) in [("K01", Some("recovery_idempotent")), ("S01", None)] {
        assert!(activate(Some(id)));
        let killed = failing(&calm);
        if killed != meant {
            wrong.push((id, killed, meant));
        }
    }
    assert!(activate(None));
    let _ = std::panic::take_hook();
    let lost = Arc::new(Scenario::parse("lost markers", LOST_MARKERS).expect("a scenario"));
    assert!(lost.all_seeds().any(|seed| resolves_orphans(&lost, seed)), "no orphan was resolved");
    assert!(wrong.is_empty(), "{wrong:?}");
}
