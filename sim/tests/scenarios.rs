//! Every scenario of the repository can be read, and holds for its first seeds.

use sordini_sim::fault::FAULTS;
use sordini_sim::load::LOADS;
use sordini_sim::marks::Mark;
use sordini_sim::run::{Watch, run};
use sordini_sim::scenario::Scenario;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Every scenario below a folder.
fn below(folder: &Path, into: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).expect("a folder").flatten() {
        let path = entry.path();
        if path.is_dir() {
            below(&path, into);
        } else if path.extension().is_some_and(|e| e == "toml") {
            into.push(path);
        }
    }
}

fn all() -> Vec<Arc<Scenario>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios");
    let mut files = Vec::new();
    below(&root, &mut files);
    files.sort();
    let read = |path: &PathBuf| {
        let text = std::fs::read_to_string(path).expect("text");
        let scenario = Scenario::parse(&path.display().to_string(), &text);
        Arc::new(scenario.unwrap_or_else(|e| panic!("{e}")))
    };
    files.iter().map(read).collect()
}

/// A scenario runs further seeds until it has had so many events. Cheap scenarios thus run all
/// their seeds and costly ones only the first, the same on every machine.
const EVENT_BUDGET: u64 = 100_000;

/// The first failure of a scenario within its budget.
fn failure(scenario: &Arc<Scenario>) -> Option<String> {
    let budget = match &scenario.file {
        // A bug that the broker really had may need any of the seeds.
        file if file.contains("../scenarios/regressions/") => 6 * EVENT_BUDGET,
        // `tests/mutants.rs` runs all their seeds, with and without the planted bug.
        file if file.contains("../scenarios/mutants/") => 0,
        _ => EVENT_BUDGET,
    };
    let mut events = 0;
    for seed in scenario.all_seeds() {
        let outcome = run(scenario, seed, Watch::default());
        if let Some(failure) = outcome.failure {
            return Some(format!("sordini sim replay {} --seed {seed}: {failure}", scenario.file));
        }
        events += outcome.report.events;
        if events >= budget {
            break;
        }
    }
    None
}

#[test]
fn every_scenario_holds() {
    let (all, next) = (all(), AtomicUsize::new(0));
    let work = || -> Vec<String> {
        let taken = std::iter::from_fn(|| all.get(next.fetch_add(1, Ordering::Relaxed)));
        taken.filter_map(failure).collect()
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let failures: Vec<String> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("runs catch panics")).collect()
    });
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn every_fault_and_every_load_is_in_a_scenario() {
    let all = all();
    for row in FAULTS {
        let used = all.iter().any(|s| s.faults.iter().any(|f| f.name() == row.name));
        assert!(used, "no scenario has the fault {}", row.name);
    }
    for row in LOADS {
        let kind = format!("kind = \"{}\"", row.name);
        assert!(
            all.iter().any(|s| s.text.contains(&kind)),
            "no scenario has the load {}",
            row.name
        );
    }
}

#[test]
fn what_a_node_goes_through_leaves_the_other_alone() {
    let scenario = all().into_iter().find(|s| s.file.ends_with("two_brokers.toml"));
    let scenario = scenario.expect("it is there");
    let outcome = run(&scenario, 7, Watch { story: true, ..Watch::default() });
    assert!(outcome.failure.is_none());
    // Once everything rests every broker dies a few times more.
    let says = |who: &str, what: &str| {
        let story = outcome.story.iter().filter(|line| line.at < scenario.span);
        story.map(ToString::to_string).any(|line| line.contains(who) && line.contains(what))
    };
    assert!(says("node 1", "power loss") && !says("node 0", "power loss"));
}

#[test]
fn answers_that_wait_for_no_sync_are_lost_now_and_then() {
    let scenario = all().into_iter().find(|s| s.file.ends_with("storage/relaxed.toml"));
    let scenario = scenario.expect("it is there");
    let lost = scenario
        .all_seeds()
        .any(|seed| run(&scenario, seed, Watch::default()).report.marks.of(Mark::TailLost) > 0);
    assert!(lost, "a crash never took anything: that it may is not tried");
}

#[test]
fn the_calm_fork_judges_progress_and_leaves_its_run_unchanged() {
    let report = |check: &str| {
        let text = format!("title = 'calm'\nspan = '1s'\n[[load]]\nkind = 'produce'\n{check}");
        let scenario = Arc::new(Scenario::parse("calm", &text).expect("a scenario"));
        let outcome = run(&scenario, 0, Watch::default());
        assert!(outcome.failure.is_none(), "{:?}", outcome.failure);
        outcome.report
    };
    let (plain, forked) = (report(""), report("[[check]]\nkind = 'advances'"));
    assert!(forked.looks["advances"].judged > plain.looks["advances"].judged + 10);
    assert_eq!((forked.simulated, forked.costs.totals), (plain.simulated, plain.costs.totals));
}
