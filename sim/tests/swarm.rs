//! The swarm: scenarios that seeds draw, each of which must hold, and repeat.

#![allow(clippy::disallowed_methods)] // a hunt is told its seeds by the environment

use sordini_sim::run::{Report, Watch, run};
use sordini_sim::scenario::draw;
use std::sync::Arc;

fn swarm(seeds: std::ops::Range<u64>) -> Report {
    let mut sum = Report::default();
    for seed in seeds {
        let scenario = Arc::new(draw(seed));
        let outcome = run(&scenario, seed, Watch::default());
        if let Some(failure) = outcome.failure {
            panic!("seed {seed}: {failure}\n{}\n{}", scenario.text, outcome.report);
        }
        sum.add(&outcome.report);
    }
    println!("{sum}");
    sum
}

#[test]
fn the_first_seeds_hold() {
    let sum = swarm(0..40);
    // Which faults and marks so few seeds reach changes with every commit: `sim nightly` checks it.
    assert!(sum.tally.acked > 0 && sum.struck.iter().any(|n| *n > 0), "{sum}");
}

#[test]
fn a_seed_does_the_same_twice() {
    for seed in 100..110 {
        let scenario = Arc::new(draw(seed));
        let hash = || run(&scenario, seed, Watch::default()).report.hash;
        assert_eq!(hash(), hash(), "seed {seed}");
    }
}

/// Seeds `from..to` of the variable SORDINI_SEEDS, for a long hunt by hand: every failure in a line.
/// `SORDINI_SEEDS=1000..2000 cargo test -p sordini-sim swarm::hunt -- --ignored --nocapture`.
#[test]
#[ignore = "a hunt as long as one likes"]
fn hunt() {
    let seeds = std::env::var("SORDINI_SEEDS").expect("SORDINI_SEEDS=FROM..TO");
    let (from, to) = seeds.split_once("..").expect("SORDINI_SEEDS=FROM..TO");
    let (from, to): (u64, u64) = (from.parse().expect("a number"), to.parse().expect("a number"));
    let (mut sum, mut failed) = (Report::default(), 0);
    for seed in from..to {
        let scenario = Arc::new(draw(seed));
        let outcome = run(&scenario, seed, Watch::default());
        if let Some(failure) = outcome.failure {
            failed += 1;
            println!("seed {seed} at {} ms: {failure}", failure.at / 1_000_000);
        }
        sum.add(&outcome.report);
    }
    println!("{sum}");
    assert_eq!(failed, 0);
}
