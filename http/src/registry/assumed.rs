//! Comparison of recursive types: a pair is assumed compatible while it is being compared.
//!
//! Assumptions only ever help a pair, so one that fails in spite of them is incompatible for good.
//! One that succeeds is kept until a pair that it relied on, directly or not, is refuted. Each pair
//! is refuted at most once, which bounds the work by a polynomial.

use std::collections::BTreeMap;

/// Steps that a comparison may take.
const STEPS_MAX: u32 = 1_000_000;
/// The deepest nesting of types. A recursive union nests by about six levels for each branch.
const DEPTH_MAX: u32 = 3000;
/// The reason reported when the budget runs out.
const EXHAUSTED: &str = "the schemas are too large to be compared";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Verdict {
    #[default]
    Unknown,
    /// It is being compared.
    Assumed,
    Compatible,
    /// Incompatible, as found in a trial, which keeps no reasons.
    Refuted,
    /// Incompatible, and the reasons are recorded.
    Reported,
}

#[derive(Debug, Default)]
struct Pair {
    verdict: Verdict,
    /// The pairs that have relied on it.
    dependents: Vec<usize>,
}

/// The verdicts on pairs of types, the reasons so far, and the remaining budget.
#[derive(Debug)]
pub struct Assumed<K> {
    indexes: BTreeMap<K, usize>,
    pairs: Vec<Pair>,
    /// The pairs that are being compared, each with the number of faults before it.
    open: Vec<(usize, usize)>,
    faults: usize,
    /// During a trial, the number of faults before it.
    trial: Option<usize>,
    reasons: Vec<String>,
    steps: u32,
    depth: u32,
}

/// What [`Assumed::end_trial`] restores.
pub struct Trial {
    outer: Option<usize>,
    faults: usize,
}

impl<K: Ord> Assumed<K> {
    /// Without verdicts, and with a full budget.
    pub fn new() -> Assumed<K> {
        Assumed {
            indexes: BTreeMap::new(),
            pairs: Vec::new(),
            open: Vec::new(),
            faults: 0,
            trial: None,
            reasons: Vec::new(),
            steps: 0,
            depth: 0,
        }
    }

    /// Records an incompatibility.
    pub fn fail(&mut self, reason: String) {
        self.faults += 1;
        if self.trial.is_none() {
            self.reasons.push(reason);
        }
    }

    /// Whether the caller must compare the pair, and then call [`Assumed::end`]. If not, its
    /// verdict has been applied. Nothing may fail between [`Assumed::enter`] and this call.
    pub fn begin(&mut self, pair: K) -> bool {
        let index = *self.indexes.entry(pair).or_insert(self.pairs.len());
        if index == self.pairs.len() {
            self.pairs.push(Pair::default());
        }
        let (faults, pair) = (self.faults, &mut self.pairs[index]);
        pair.dependents.extend(self.open.last().map(|(dependent, _)| *dependent));
        match pair.verdict {
            Verdict::Unknown => pair.verdict = Verdict::Assumed,
            Verdict::Assumed | Verdict::Compatible => return false,
            // It is compared once more, for the reasons.
            Verdict::Refuted if self.trial.is_none() => {
                (pair.verdict, self.faults) = (Verdict::Reported, faults + 1);
            }
            Verdict::Refuted | Verdict::Reported => {
                self.faults += 1;
                return false;
            }
        }
        self.open.push((index, faults));
        true
    }

    /// Gives the verdict on the pair of the matching [`Assumed::begin`].
    pub fn end(&mut self) {
        let (index, faults) = self.open.pop().expect("a pair has begun");
        let pair = &mut self.pairs[index];
        if self.faults == faults {
            pair.verdict = Verdict::Compatible;
            return;
        }
        pair.verdict = if self.trial.is_some() { Verdict::Refuted } else { Verdict::Reported };
        let mut doubtful = std::mem::take(&mut pair.dependents);
        while let Some(index) = doubtful.pop() {
            let pair = &mut self.pairs[index];
            if pair.verdict == Verdict::Compatible {
                pair.verdict = Verdict::Unknown;
                doubtful.append(&mut pair.dependents);
            }
        }
    }

    /// Starts to test an alternative. A trial records no reasons, and stops at its first fault.
    pub fn begin_trial(&mut self) -> Trial {
        let outer = self.trial;
        self.trial.get_or_insert(self.faults);
        Trial { outer, faults: self.faults }
    }

    /// Whether the alternative is compatible. Its faults do not count.
    pub fn end_trial(&mut self, Trial { outer, faults }: Trial) -> bool {
        self.trial = outer;
        std::mem::replace(&mut self.faults, faults) == faults
    }

    /// Goes one type deeper, unless the budget is used up or the trial has failed already.
    pub fn enter(&mut self) -> bool {
        self.depth += 1;
        if self.trial.is_some_and(|faults| self.faults > faults) {
            return false;
        }
        self.steps = if self.depth > DEPTH_MAX { u32::MAX } else { self.steps.saturating_add(1) };
        self.steps <= STEPS_MAX
    }

    /// Returns from [`Assumed::enter`], whatever its result.
    pub fn leave(&mut self) {
        self.depth -= 1;
    }

    /// Why the types are incompatible; empty if they are compatible.
    pub fn into_reasons(self) -> Vec<String> {
        if self.steps > STEPS_MAX {
            return vec![EXHAUSTED.to_owned()];
        }
        assert_eq!(self.faults == 0, self.reasons.is_empty(), "each refutation has a reason");
        self.reasons
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    const PAIRS: usize = 8;

    /// A pair is compatible if each of its clauses names a compatible pair.
    type Clauses = Vec<Vec<usize>>;

    fn compare(assumed: &mut Assumed<usize>, all: &[Clauses], pair: usize) {
        if assumed.enter() && assumed.begin(pair) {
            for clause in &all[pair] {
                if let [only] = clause[..] {
                    compare(assumed, all, only);
                } else if !clause.iter().any(|other| is_compatible(assumed, all, *other)) {
                    assumed.fail(format!("no alternative in {pair}"));
                }
            }
            assumed.end();
        }
        assumed.leave();
    }

    fn is_compatible(assumed: &mut Assumed<usize>, all: &[Clauses], pair: usize) -> bool {
        let trial = assumed.begin_trial();
        compare(assumed, all, pair);
        assumed.end_trial(trial)
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 3000, rng_seed: RngSeed::Fixed(1), failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn verdicts_are_the_greatest_fixed_point(
            all in vec(vec(vec(0..PAIRS, 0..4), 0..4), PAIRS),
            reported in 0..PAIRS,
        ) {
            let mut expected = [true; PAIRS];
            for pair in (0..PAIRS).cycle().take(PAIRS * PAIRS) {
                expected[pair] = all[pair].iter().all(|any| any.iter().any(|one| expected[*one]));
            }
            let mut assumed = Assumed::new();
            for (pair, expected) in expected.into_iter().enumerate() {
                prop_assert_eq!(is_compatible(&mut assumed, &all, pair), expected);
            }
            for mut assumed in [assumed, Assumed::new()] {
                compare(&mut assumed, &all, reported);
                prop_assert_eq!(assumed.into_reasons().is_empty(), expected[reported]);
            }
        }
    }
}
