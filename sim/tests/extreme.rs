//! The first seeds of `sordini sim requests`.

use sordini_core::api::TABLE;
use sordini_sim::extreme::{Tally, run, timing};

#[test]
fn extreme_requests_break_nothing_and_reach_every_api() {
    let mut sum = Tally::default();
    for seed in 0..24 {
        sum.add(&run(seed).unwrap_or_else(|failure| panic!("seed {seed}: {failure}")));
    }
    // No node of these clusters is ever gone for good, and they have no store, source or long plan.
    let hopeless = [
        "UnregisterBroker",
        "StopMirror",
        "AdoptTopics",
        "PollStoreJob",
        "ExecuteStoreJob",
        "SkipChunk",
        "PollBalancePlan",
    ];
    let mut refused =
        TABLE.iter().map(|api| api.name).filter(|api| !sum.accepted.contains_key(api));
    assert!(refused.all(|api| hopeless.contains(&api)), "{sum:?}");
}

#[test]
fn a_seed_sends_the_same_twice() {
    assert_eq!(run(3).unwrap(), run(3).unwrap());
}

#[test]
fn the_benchmark_fills_its_requests() {
    let api = TABLE.iter().find(|api| api.name == "DeleteGroups").unwrap();
    let timed = timing::measure(api, || 0).unwrap();
    assert!(timed.iter().any(|timed| timed.items > 20_000 && timed.response_bytes > Some(100_000)));
}
