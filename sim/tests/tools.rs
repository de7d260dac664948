//! Backup, restore and import in the swarm's runs, without the phases that take most of their time.

#![allow(clippy::disallowed_methods)] // a hunt is told its seeds by the environment

use sordini_sim::check::RESTORED;
use sordini_sim::failure::Failure;
use sordini_sim::scenario::{Tool, draw};
use sordini_sim::world::World;
use std::sync::Arc;

/// The number of partitions that the seed's tool has restored.
fn restored(seed: u64) -> Result<u64, Failure> {
    let mut world = World::new(seed, Arc::new(draw(seed)));
    while world.next().is_some_and(|(at, _)| at <= world.scenario.span) {
        world.step()?;
    }
    world.now = world.now.max(world.scenario.span);
    world.check_tool(world.fork_for_tool())?;
    Ok(world.looks[RESTORED].judged)
}

#[test]
fn the_swarm_draws_every_tool_and_checks_its_result() {
    for tool in [Tool::Backup, Tool::BackupData, Tool::Restore, Tool::Import] {
        let seeds = (0..1000).filter(|seed| draw(*seed).tool == Some(tool)).take(3);
        let judged = |seed| restored(seed).unwrap_or_else(|found| panic!("seed {seed}: {found}"));
        assert!(seeds.map(judged).sum::<u64>() > 0, "{tool:?} restored nothing");
    }
}

/// `SORDINI_SEEDS=0..5000 cargo test -p sordini-sim tools::hunt -- --ignored --nocapture`
#[test]
#[ignore = "a hunt as long as one likes"]
fn hunt() {
    let seeds = std::env::var("SORDINI_SEEDS").expect("SORDINI_SEEDS=FROM..TO");
    let (from, to) = seeds.split_once("..").expect("SORDINI_SEEDS=FROM..TO");
    let mut failed = 0;
    for seed in from.parse::<u64>().expect("a number")..to.parse().expect("a number") {
        let Some(tool) = draw(seed).tool else { continue };
        match restored(seed) {
            Ok(judged) => println!("seed {seed}, {tool:?}: {judged} partitions"),
            Err(found) => {
                failed += 1;
                println!("seed {seed}, {tool:?}: FAILED {found}");
            }
        }
    }
    assert_eq!(failed, 0);
}
