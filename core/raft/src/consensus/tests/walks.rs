//! Searches: random walks through large worlds, and everything that can happen in small ones.
//!
//! `SORDINI_RAFT_STATES=20000000 cargo test -p sordini-raft walks` looks at more states than the
//! usual 300,000 of each walk, `SORDINI_RAFT_SEED=7` at others. What is found is told as a story,
//! shortened, with the seed that repeats it.

#![allow(clippy::disallowed_methods)] // how long a search goes on is said by the environment

use super::play::{Play, figure_8, shorten};
use super::world::*;
use crate::consensus::{Configuration, ReplicaId};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use stateright::{Checker, Chooser, HasDiscoveries, Model};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Walks with a taste of its own in each: how often each kind of thing happens is drawn from the
/// seed, and now and then a node sleeps for a while, so that the others go on without it.
#[derive(Clone, Default)]
pub struct Taste {
    /// The seed of the walk that is under way, or was the last.
    pub seed: Arc<AtomicU64>,
}

/// What a walk draws from, and what it drew.
pub struct Mood {
    chance: ChaCha8Rng,
    weights: [u32; KINDS],
    asleep: Option<usize>,
}

const KINDS: usize = 12;

fn kind(act: &Act) -> usize {
    match act {
        Act::Tick(_) => 0,
        Act::Deliver(_) => 1,
        Act::Repeat(_) => 2,
        Act::Sync(_) => 3,
        Act::Crash(..) => 4,
        Act::Propose(_) => 5,
        Act::Rot(..) => 6,
        Act::Trim(_) => 7,
        Act::Issue => 8,
        Act::Configure(_) => 9,
        Act::HandOver(..) => 10,
        Act::Wipe(_) => 11,
    }
}

impl Mood {
    fn below(&mut self, bound: usize) -> usize {
        self.chance.next_u32() as usize % bound
    }

    /// Whether a sleeping node would have to act.
    fn sleeps(&self, state: &State, act: &Act) -> bool {
        let is_free = matches!(act, Act::Crash(..) | Act::Rot(..) | Act::Issue | Act::Wipe(_));
        !is_free && self.asleep.is_some() && self.asleep == act.node(state)
    }
}

impl Chooser<World> for Taste {
    type State = Mood;

    fn new_state(&self, seed: u64) -> Mood {
        self.seed.store(seed, Ordering::Relaxed);
        let mut chance = ChaCha8Rng::seed_from_u64(seed);
        let usual = [8, 60, 2, 40, 3, 20, 3, 3, 10, 10, 1, 2];
        let weights = usual.map(|weight| 1 + weight * (chance.next_u32() % 8) / 2);
        Mood { chance, weights, asleep: None }
    }

    fn choose_initial_state(&self, _: &mut Mood, _: &[State]) -> usize {
        0
    }

    fn choose_action(&self, mood: &mut Mood, state: &State, acts: &[Act]) -> usize {
        if mood.below(16) == 0 {
            mood.asleep =
                Some(mood.below(2 * state.nodes.len())).filter(|n| *n < state.nodes.len());
        }
        let mut may: Vec<usize> =
            (0..acts.len()).filter(|n| !mood.sleeps(state, &acts[*n])).collect();
        if may.is_empty() {
            may = (0..acts.len()).collect();
        }
        // First the kind, so that ten old messages are not ten times as likely as one tick.
        let mut weights = [0; KINDS];
        may.iter().for_each(|n| weights[kind(&acts[*n])] = mood.weights[kind(&acts[*n])]);
        let mut at = mood.below(weights.iter().sum::<u32>() as usize) as u32;
        let chosen = weights.iter().position(|weight| {
            let here = at < *weight;
            at = at.saturating_sub(*weight);
            here
        });
        may.retain(|n| Some(kind(&acts[*n])) == chosen);
        // Messages are sorted by epoch: the newest are chosen more often.
        let (a, b) = (mood.below(may.len()), mood.below(may.len()));
        may[if matches!(acts[may[a]], Act::Deliver(_)) { a.max(b) } else { a }]
    }
}

/// The number that an environment variable gives, or the usual one.
pub fn asked(name: &str, usual: u64) -> u64 {
    let text = std::env::var(name).ok();
    text.map_or(usual, |text| text.parse().unwrap_or_else(|e| panic!("{name}={text}: {e}")))
}

/// Walks through a world until so many states were seen, or something broke. Returns the seed of
/// that walk, and the shortest history that was found in it.
pub fn walk(world: &World, seed: u64, states: u64, depth: usize) -> Option<(u64, String)> {
    let taste = Taste::default();
    let checker = World { counted: true, ..world.clone() }
        .checker()
        .target_state_count(states as usize)
        .target_max_depth(depth)
        .finish_when(HasDiscoveries::Any)
        .spawn_simulation(seed, taste.clone())
        .join();
    let (name, path) = checker.discoveries().into_iter().next()?;
    let story = shorten(world, path.into_actions());
    Some((taste.seed.load(Ordering::Relaxed), format!("{name} is broken by\n{story}")))
}

pub const USUAL: Budget = Budget {
    ticks: 60,
    proposals: 8,
    crashes: 5,
    repeats: 10,
    rots: 0,
    trims: 0,
    hand_overs: 0,
    wipes: 0,
};

/// Demands that nothing breaks in so many states, and that all of `marks` was reached.
pub fn holds(world: World, marks: u16, depth: usize) {
    let seed = asked("SORDINI_RAFT_SEED", 1);
    let states = asked("SORDINI_RAFT_STATES", 300_000);
    println!("SORDINI_RAFT_SEED={seed} SORDINI_RAFT_STATES={states}");
    let reached = world.reached.clone();
    if let Some((seed, story)) = walk(&world, seed, states, depth) {
        panic!("SORDINI_RAFT_SEED={seed} repeats this: {story}");
    }
    let missed = marks & !reached.load(Ordering::Relaxed);
    assert_eq!(missed, 0, "these marks were not reached: {missed:#b}");
}

#[test]
fn three_replicas_elect_append_crash_and_fail_over() {
    holds(World::of(3, USUAL), mark::COMMITTED | mark::FAILED_OVER | mark::TRUNCATED, 200);
}

#[test]
fn logs_that_start_above_0() {
    let world = World::of(3, Budget { trims: 3, ..USUAL });
    holds(world, mark::RESTARTED | mark::FAILED_OVER, 200);
}

#[test]
fn voters_change_one_set_after_the_other() {
    holds(changing(), mark::CHANGED_AND_COMMITTED | mark::FAILED_OVER, 300);
}

#[test]
fn an_emptied_disk_is_another_replica() {
    holds(replacing(), mark::CHANGED_AND_COMMITTED | mark::FAILED_OVER, 300);
}

#[test]
fn records_rot() {
    let world = World::of(3, Budget { rots: 2, ..USUAL });
    holds(world, mark::REPAIRED | mark::RESOLVED, 200);
}

#[test]
fn all_of_it_at_once() {
    let budget = Budget { rots: 2, trims: 2, hand_overs: 2, ..USUAL };
    holds(World { budget, ..changing() }, mark::REPAIRED | mark::RESTARTED | mark::CHANGED, 300);
}

/// The third node loses its disk, sooner or later, and what begins there takes its place.
fn replacing() -> World {
    let new = vec![ReplicaId { life: 1, ..id(2) }];
    let old = simple(1, &[0, 1, 2], &[]);
    let next = [ids(&[0, 1]), new.clone()].concat();
    let learning = Configuration { version: 2, learners: new, ..old.clone() };
    let joint = Configuration { version: 3, incoming: next.clone(), ..old.clone() };
    let done = Configuration { version: 4, voters: next, ..Configuration::default() };
    let configurations = vec![old, learning, joint, done];
    World { configurations, ..World::of(3, Budget { wipes: 1, ..USUAL }) }
}

/// A log moves from the nodes 1, 2 and 3 to 3 and 4, and comes back to 1.
pub fn changing() -> World {
    let joint = |version, voters: &[usize], incoming: &[usize], learners: &[usize]| Configuration {
        incoming: ids(incoming),
        ..simple(version, voters, learners)
    };
    let configurations = vec![
        simple(1, &[0, 1, 2], &[]),
        simple(2, &[0, 1, 2], &[3]),
        joint(3, &[0, 1, 2], &[2, 3], &[]),
        simple(4, &[2, 3], &[0]),
        joint(5, &[2, 3], &[0], &[]),
        simple(6, &[0], &[]),
    ];
    World { configurations, ..World::of(4, USUAL) }
}

/// After any history, a while in which nothing fails is enough: one leader, one log, everything
/// committed and readable, and the last configuration in force.
#[test]
fn whatever_happened_all_is_well_in_the_end() {
    let budget = Budget { rots: 2, trims: 2, hand_overs: 2, ..USUAL };
    let first = asked("SORDINI_RAFT_SEED", 1);
    for seed in first..first + asked("SORDINI_RAFT_STATES", 300_000) / 300 {
        let budget = if seed % 2 == 0 { budget } else { Budget { rots: 0, ..budget } };
        let world = if seed % 3 == 0 { World::of(3, budget) } else { changing() };
        let world = World { budget, election: 3, spread: 2, ..world };
        let mut play = Play::new(world);
        let mut mood = Taste::default().new_state(seed);
        let mut acts = Vec::new();
        for _ in 0..150 {
            acts.clear();
            play.world.actions(&play.state, &mut acts);
            if acts.is_empty() {
                break;
            }
            let act = Taste::default().choose_action(&mut mood, &play.state, &acts);
            play.act(acts[act]);
        }
        play.heal();
        let amiss = play.amiss();
        assert_eq!(amiss, None, "SORDINI_RAFT_SEED={seed} repeats this:\n{}", play.story);
    }
}

/// Everything, not samples: two leaders have left a record each, and time passes once, and one
/// process ends. With SORDINI_RAFT_STATES it goes on to what more of that leads to, until so many
/// states were seen.
#[test]
fn nothing_that_can_happen_after_figure_8_breaks_anything() {
    let states = asked("SORDINI_RAFT_STATES", 0);
    let more = u16::from(states > 0);
    let Play { mut world, mut state, .. } = figure_8();
    state.left = Budget { ticks: 1 + more, crashes: 1, proposals: more as u8, ..Budget::default() };
    world.opening = Some(state);
    let states = if states > 0 { states } else { 1_000_000 };
    let checker = world.checker().target_state_count(states as usize).spawn_bfs().join();
    println!("{} states, up to {} steps", checker.unique_state_count(), checker.max_depth());
    checker.assert_properties();
    assert!(more > 0 || checker.is_done(), "these are more than a test can see");
}
