//! The search for a failing schedule, and its shrinking: results go in, the next run comes out.
//!
//! Real clients' timing does not repeat, so one pass proves little. A smaller schedule replaces the
//! failing one as soon as it fails once, but is ruled out only after several passes.

use sordini_btree::BTreeMap;
use std::ops::RangeInclusive;

/// How often a smaller schedule must pass before it is ruled out.
const PASSES: u32 = 3;
/// The most runs spent on shrinking.
const SHRINK_RUNS_MAX: u32 = 40;
/// How often the shrunk schedule is rerun, to measure how well it reproduces.
pub const RERUNS: u32 = 5;

/// Some faults of a seed's schedule, as ascending indices.
pub type Subset = Vec<usize>;

/// The faults of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    pub seed: u64,
    /// `None` for the whole schedule.
    pub subset: Option<Subset>,
}

/// How a search ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// Every seed passed.
    Passed,
    /// The test failed with `faults`, which is empty if it needs none to fail.
    Failed { seed: u64, faults: Subset, reproduced: u32, reruns: u32 },
}

#[derive(Clone, Debug)]
enum Phase {
    Searching,
    Shrinking { candidate: Subset, runs: u32 },
    Confirming { reproduced: u32, reruns: u32 },
    Done(End),
}

/// The state of a search.
#[derive(Clone, Debug)]
pub struct Search {
    seeds: RangeInclusive<u64>,
    shrinks: bool,
    seed: u64,
    phase: Phase,
    /// The fewest faults with which the test has failed.
    smallest: Subset,
    passes: BTreeMap<Subset, u32>,
}

impl Search {
    /// A search over `seeds`, which must not be empty.
    pub fn new(seeds: RangeInclusive<u64>, shrinks: bool) -> Search {
        let (seed, smallest, passes) = (*seeds.start(), Subset::new(), BTreeMap::new());
        Search { seeds, shrinks, seed, phase: Phase::Searching, smallest, passes }
    }

    /// A search of the same seeds that begins at `seed`; `None` if that is beyond them.
    pub fn resumed_at(&self, seed: u64) -> Option<Search> {
        let search = || Search { seed, ..Search::new(self.seeds.clone(), self.shrinks) };
        self.seeds.contains(&seed).then(search)
    }

    /// The run whose result is expected, or the end.
    pub fn current(&self) -> Result<Run, &End> {
        let subset = match &self.phase {
            Phase::Searching => None,
            Phase::Shrinking { candidate, .. } => Some(candidate.clone()),
            Phase::Confirming { .. } => Some(self.smallest.clone()),
            Phase::Done(end) => return Err(end),
        };
        Ok(Run { seed: self.seed, subset })
    }

    /// The current run in words; `schedule` names the faults, such as `seed 7`.
    pub fn progress(&self, schedule: &str) -> String {
        let (first, last) = (*self.seeds.start(), *self.seeds.end());
        match &self.phase {
            Phase::Searching if first == last => schedule.to_owned(),
            Phase::Searching if first == 1 => format!("{schedule} of {last}"),
            Phase::Searching => format!("{schedule} of {first} to {last}"),
            Phase::Shrinking { runs, .. } => format!("shrinking {schedule}: run {}", runs + 1),
            Phase::Confirming { reruns, .. } => {
                format!("reproducing {schedule}: run {} of {RERUNS}", reruns + 1)
            }
            Phase::Done(_) => "done".to_owned(),
        }
    }

    /// Takes the result of the current run, in which the faults `fired` hit a request. The last
    /// failure is always that of the smallest schedule.
    pub fn record(&mut self, passed: bool, fired: Subset) {
        let is_smaller = !passed && fired.len() < self.smallest.len();
        self.phase = match self.phase.clone() {
            Phase::Done(end) => Phase::Done(end),
            Phase::Searching if passed && self.seed == *self.seeds.end() => {
                Phase::Done(End::Passed)
            }
            Phase::Searching if passed => {
                self.seed += 1;
                Phase::Searching
            }
            Phase::Searching => {
                self.smallest = fired;
                self.shrink(0)
            }
            Phase::Shrinking { candidate, runs } => {
                match passed {
                    true => *self.passes.entry(candidate).or_default() += 1,
                    false => self.smallest = fired,
                }
                self.shrink(runs + 1)
            }
            // The test failed although some faults did not fire, so it does not need them.
            Phase::Confirming { .. } if is_smaller => {
                self.smallest = fired;
                self.shrink(SHRINK_RUNS_MAX)
            }
            Phase::Confirming { reproduced, reruns } => {
                let (reproduced, reruns) = (reproduced + u32::from(!passed), reruns + 1);
                match reruns < RERUNS {
                    true => Phase::Confirming { reproduced, reruns },
                    false => self.failed(reproduced, reruns),
                }
            }
        };
    }

    /// What follows after `runs` runs of shrinking.
    fn shrink(&self, runs: u32) -> Phase {
        if self.smallest.is_empty() || !self.shrinks {
            return self.failed(0, 0);
        }
        let passes = |subset: &Subset| self.passes.get(subset).copied().unwrap_or(0);
        // Every candidate gets its first run before any gets its second.
        match candidates(&self.smallest).min_by_key(passes) {
            Some(candidate) if passes(&candidate) < PASSES && runs < SHRINK_RUNS_MAX => {
                Phase::Shrinking { candidate, runs }
            }
            _ => Phase::Confirming { reproduced: 0, reruns: 0 },
        }
    }

    fn failed(&self, reproduced: u32, reruns: u32) -> Phase {
        let faults = self.smallest.clone();
        Phase::Done(End::Failed { seed: self.seed, faults, reproduced, reruns })
    }
}

/// Proper subsets, the most promising first: no fault, each one alone, and all but one.
fn candidates(faults: &[usize]) -> impl Iterator<Item = Subset> {
    let alone = faults.iter().map(|fault| vec![*fault]);
    let without = faults.iter().map(|out| faults.iter().copied().filter(|f| f != out).collect());
    let all = [Subset::new()].into_iter().chain(alone).chain(without);
    all.filter(|subset| subset.len() < faults.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_sim_disk::chance::Chance;

    const FAULTS: usize = 6;
    const RUNS_MAX: u32 = SHRINK_RUNS_MAX + FAULTS as u32 * RERUNS;

    /// A test that can fail from `seed` on, if all faults of `cause` fire.
    struct FakeTest {
        seed: u64,
        cause: Subset,
        /// The faults that its requests can match.
        reachable: Subset,
        /// In percent: how often a reachable fault fires, and how often the cause is noticed.
        fires: u64,
        fails: u64,
        chance: Chance,
    }

    impl FakeTest {
        fn draw(case: u64, causes: usize, fires: u64, fails: u64) -> FakeTest {
            let mut chance = Chance::new(case, 0);
            let mut cause: Subset = (0..FAULTS).collect();
            while cause.len() > causes {
                cause.remove(chance.index(cause.len()));
            }
            let reachable = (0..FAULTS).filter(|f| cause.contains(f) || chance.odds(2, 3));
            let reachable = reachable.collect();
            FakeTest { seed: chance.within(1..10), cause, reachable, fires, fails, chance }
        }

        /// The end of a search over 50 seeds, and the runs that came after the first failure.
        fn explore(&mut self, shrinks: bool) -> (End, Vec<Subset>) {
            let (mut search, mut reruns) = (Search::new(1..=50, shrinks), Vec::new());
            loop {
                let run = match search.current() {
                    Ok(run) => run,
                    Err(end) => return (end.clone(), reruns),
                };
                reruns.extend(run.subset.clone());
                let mut fired = run.subset.unwrap_or((0..FAULTS).collect());
                fired.retain(|f| self.reachable.contains(f) && self.chance.odds(self.fires, 100));
                let can_fail = run.seed >= self.seed && contains(&fired, &self.cause);
                search.record(!(can_fail && self.chance.odds(self.fails, 100)), fired);
            }
        }
    }

    fn contains(all: &[usize], some: &[usize]) -> bool {
        some.iter().all(|fault| all.contains(fault))
    }

    #[test]
    fn a_repeatable_failure_shrinks_to_exactly_its_cause() {
        for case in 0..300 {
            let mut test = FakeTest::draw(case, 1 + case as usize % 3, 100, 100);
            let (end, reruns) = test.explore(true);
            let (seed, faults) = (test.seed, test.cause);
            assert_eq!(end, End::Failed { seed, faults, reproduced: RERUNS, reruns: RERUNS });
            let only_fired = reruns.iter().all(|subset| contains(&test.reachable, subset));
            assert!(only_fired, "case {case} reran a fault that had not fired");
        }
    }

    #[test]
    fn a_flaky_failure_keeps_its_cause_and_mostly_nothing_else() {
        let (mut exact, mut reproductions) = (0, 0);
        for case in 0..500 {
            let mut test = FakeTest::draw(case, 1 + case as usize % 2, 90, 60);
            let (end, runs) = test.explore(true);
            let End::Failed { faults, reproduced, reruns, .. } = end else { panic!("case {case}") };
            assert!(contains(&faults, &test.cause), "case {case}: {faults:?}");
            assert!(runs.len() as u32 <= RUNS_MAX, "case {case}");
            assert!(runs[runs.len() - reruns as usize..].iter().all(|subset| *subset == faults));
            exact += u32::from(faults == test.cause);
            reproductions += reproduced;
        }
        assert!(exact > 425, "{exact} of 500");
        // A rerun fails with a probability of 0.54 for one cause, and of 0.49 for two.
        assert!((1150..1450).contains(&reproductions), "{reproductions} of 2500");
    }

    #[test]
    fn a_test_that_needs_no_fault_to_fail_is_told_apart() {
        let blameless = |fails| {
            let ends =
                (0..200).map(move |case| FakeTest::draw(case, 0, 100, fails).explore(true).0);
            ends.filter(|end| matches!(end, End::Failed { faults, .. } if faults.is_empty()))
        };
        assert_eq!(blameless(100).count(), 200);
        assert!(blameless(50).count() > 160);
    }

    #[test]
    fn a_failure_that_never_returns_costs_bounded_runs_and_says_so() {
        let (mut search, mut runs) = (Search::new(7..=7, true), 0);
        search.record(false, (0..100).collect());
        while let Ok(run) = search.current() {
            search.record(true, run.subset.unwrap());
            runs += 1;
        }
        assert_eq!(runs, SHRINK_RUNS_MAX + RERUNS);
        let faults = (0..100).collect();
        let end = End::Failed { seed: 7, faults, reproduced: 0, reruns: RERUNS };
        assert_eq!(search.current(), Err(&end));
    }

    #[test]
    fn without_shrinking_the_first_failure_ends_the_search() {
        let mut test = FakeTest::draw(1, 1, 100, 100);
        let (end, reruns) = test.explore(false);
        let (seed, faults) = (test.seed, test.reachable);
        assert_eq!((end, reruns), (End::Failed { seed, faults, reproduced: 0, reruns: 0 }, vec![]));
    }

    #[test]
    fn a_passing_test_runs_each_seed_once() {
        let (mut search, mut seeds) = (Search::new(u64::MAX - 2..=u64::MAX, true), Vec::new());
        while let Ok(run) = search.current() {
            seeds.push(run.seed);
            search.record(true, vec![0]);
        }
        assert_eq!(seeds, [u64::MAX - 2, u64::MAX - 1, u64::MAX]);
        assert_eq!(search.current(), Err(&End::Passed));
    }
}
