//! The crash property: whatever the power failure spares, recovery holds everything that was said to be
//! durable and nothing invented.

#![allow(clippy::disallowed_methods)] // a hunt is told its seeds by the environment

use crate::common::{tiny, told_on_failure};
use sordini_sim::chance::Chance;
use sordini_sim::failure::Failure;
use sordini_sim::platter::{Fate, Fault, Harm, Role, Verb};
use sordini_sim::storage::explore::{Explored, Plan, rot};
use sordini_sim::storage::{Harmed, Rig, check};
use std::panic::{AssertUnwindSafe, catch_unwind};

fn explore(seeds: std::ops::Range<u64>, plan: Plan) -> Explored {
    let mut explored = Explored::default();
    for seed in seeds {
        let mut rig = Rig::new(seed, tiny(seed));
        if explored.run(&mut rig, seed, plan).is_err() {
            // Runs repeat: the second one tells its story.
            let mut rig = Rig::new(seed, tiny(seed));
            rig.story = Some(Vec::new());
            match Explored::default().run(&mut rig, seed, plan) {
                Err(failure) => panic!("seed {seed}: {failure}"),
                Ok(()) => {
                    panic!("seed {seed} fails only the first time: the run is not repeatable")
                }
            }
        }
    }
    println!("{explored}");
    explored
}

#[test]
fn every_crash_of_short_runs_keeps_what_was_acknowledged() {
    let plan = Plan {
        ops: 60,
        subsets_of_max: 4,
        draws: 3,
        within_recovery: 20,
        crash_on: 0,
        torn: false,
    };
    let explored = explore(0..20, plan);
    assert!(explored.tally.acked > 100, "{explored}");
}

#[test]
fn crashes_of_long_runs_keep_what_was_acknowledged() {
    let plan = Plan {
        ops: 1500,
        subsets_of_max: 0,
        draws: 1,
        within_recovery: 10,
        crash_on: 80,
        torn: false,
    };
    let explored = explore(100..103, plan);
    assert!(explored.tally.checkpoints > 10, "{explored}");
}

#[test]
fn rot_never_yields_other_bytes() {
    let plan = Plan {
        ops: 400,
        subsets_of_max: 0,
        draws: 0,
        within_recovery: 0,
        crash_on: 0,
        torn: false,
    };
    for seed in 200..204 {
        let mut rig = Rig::new(seed, tiny(seed));
        let mut explored = Explored::default();
        explored.run(&mut rig, seed, plan).unwrap_or_else(|f| panic!("seed {seed}: {f}"));
        rig.settle().unwrap_or_else(|f| panic!("seed {seed}: {f}"));
        let mut chance = Chance::new(seed, 5);
        for _ in 0..200 {
            rot(&rig, &mut chance).unwrap_or_else(|f| panic!("seed {seed}: {f}"));
        }
    }
}

/// Sectors that tear inside lose nothing either; their blocks may look rotten, and are cut and reported.
#[test]
fn torn_sectors_lose_nothing_that_was_acknowledged() {
    let plan = Plan {
        ops: 150,
        subsets_of_max: 0,
        draws: 3,
        within_recovery: 20,
        crash_on: 50,
        torn: true,
    };
    explore(400..408, plan);
}

/// An error of the disk at any operation ends the process or is waited out; the next life has everything.
#[test]
fn no_error_of_the_disk_loses_what_was_acknowledged() {
    let mut ended = [0; 3];
    let mut went_on = [0; 3];
    for seed in 500..506 {
        for nth in (0..400).step_by(3) {
            for (kind, harm) in [Harm::Io, Harm::Full, Harm::SyncFails].into_iter().enumerate() {
                let run = |rig: &mut Rig| {
                    rig.harmed = Harmed::Errors;
                    rig.platter.faults.push(Fault::nth(nth, harm));
                    lives_through(rig, 3 * nth + 60)
                };
                let fatal = told_on_failure(seed, run)
                    .unwrap_or_else(|f| panic!("seed {seed}, {harm:?} at operation {nth}: {f}"));
                *(if fatal { &mut ended[kind] } else { &mut went_on[kind] }) += 1;
            }
        }
    }
    println!("EIO, ENOSPC, failed syncs: {ended:?} lives ended, {went_on:?} went on");
    assert!(ended[0] > 0 && ended[2] > 0 && went_on[1] > 0);
}

/// Runs until the disk's error ends the process or the steps are over; then a power failure and another
/// life without errors. Says whether the process ended.
fn lives_through(rig: &mut Rig, steps: u64) -> Result<bool, Failure> {
    rig.restart();
    for _ in 0..steps {
        rig.turn()?;
        rig.step()?;
        if rig.fatal.is_some() {
            break;
        }
    }
    let fatal = rig.fatal.is_some();
    rig.platter.faults.clear();
    rig.crash(false, &mut |_| Fate::Lost);
    rig.recover()?;
    match &rig.fatal {
        Some(why) => return Err(Failure::new("never fatal", why.clone())),
        None => check::contents(rig)?,
    }
    Ok(fatal)
}

/// Bugs that a storage could have, made by a disk that does not sync what it is told to sync: as if the software
/// had not asked. Each must be seen.
const PLANTED: &[(&str, Role, Verb)] = &[
    ("acknowledged before the journal is synced", Role::Journal, Verb::Write),
    ("a journal file's name is not synced", Role::Journal, Verb::SyncDir),
    ("the checkpoint is renamed before it is synced", Role::CheckpointNext, Verb::Write),
    ("the checkpoint's name is not synced", Role::Checkpoint, Verb::SyncDir),
    ("a segment is not synced before the checkpoint vouches for it", Role::Segment, Verb::Sync),
    ("a segment's name is not synced", Role::LogDir, Verb::SyncDir),
    ("the names of log directories are not synced", Role::Root, Verb::SyncDir),
    ("partition.metadata is not synced", Role::Metadata, Verb::Write),
];

#[test]
fn every_planted_bug_is_seen() {
    let plan = Plan {
        ops: 300,
        subsets_of_max: 2,
        draws: 2,
        within_recovery: 0,
        crash_on: 0,
        torn: false,
    };
    std::panic::set_hook(Box::new(|_| {}));
    let unseen: Vec<_> =
        PLANTED.iter().filter(|(what, role, verb)| !is_seen(what, *role, *verb, plan)).collect();
    drop(std::panic::take_hook());
    assert!(unseen.is_empty(), "nobody saw {unseen:?}");
}

fn is_seen(what: &str, role: Role, verb: Verb, plan: Plan) -> bool {
    for seed in 300..330 {
        let mut explored = Explored::default();
        let outcome = catch_unwind(AssertUnwindSafe(|| {
            let mut rig = Rig::new(seed, tiny(seed));
            rig.platter.faults.push(Fault::always(role, verb, Harm::Lies));
            explored.run(&mut rig, seed, plan)
        }));
        let seen = match outcome {
            Ok(Ok(())) => continue,
            Ok(Err(failure)) => format!("{}: {:.100}", failure.check, failure.what),
            Err(_) => "an assertion of the storage".into(),
        };
        println!("{what}: seen with seed {seed} after {} crashes by {seen}", explored.crashes);
        return true;
    }
    false
}

/// Seeds `from..to` of the variable SORDINI_SEEDS, for a long hunt by hand:
/// `SORDINI_SEEDS=1000..2000 cargo test -p sordini-sim storage::hunt -- --ignored --nocapture`.
#[test]
#[ignore = "a hunt as long as one likes"]
fn hunt() {
    let seeds = std::env::var("SORDINI_SEEDS").expect("SORDINI_SEEDS=FROM..TO");
    let (from, to) = seeds.split_once("..").expect("SORDINI_SEEDS=FROM..TO");
    let (from, to): (u64, u64) = (from.parse().expect("a number"), to.parse().expect("a number"));
    for seed in from..to {
        let mut chance = Chance::new(seed, 60);
        let plan = Plan {
            ops: [60, 300, 1500][chance.index(3)],
            subsets_of_max: chance.index(5),
            draws: 1 + chance.index(2),
            within_recovery: [0, 10, 40][chance.index(3)],
            crash_on: [0, 15, 80][chance.index(3)],
            torn: false,
        };
        explore(seed..seed + 1, plan);
    }
}
