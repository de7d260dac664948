//! Comparison of recursive types: a pair is assumed compatible while it is being compared.

use std::collections::BTreeSet;

/// Steps that a comparison may take.
const STEPS_MAX: u32 = 200_000;
/// The deepest nesting of types.
const DEPTH_MAX: u32 = 500;

/// The pairs assumed compatible, and the remaining budget.
#[derive(Clone, Debug)]
pub struct Assumed<K> {
    pairs: BTreeSet<K>,
    order: Vec<K>,
    steps: u32,
    depth: u32,
}

impl<K: Ord + Clone> Assumed<K> {
    /// An empty set with a full budget.
    pub fn new() -> Assumed<K> {
        Assumed { pairs: BTreeSet::new(), order: Vec::new(), steps: 0, depth: 0 }
    }

    /// Starts to compare a pair; `None` if it is already assumed or known to be compatible.
    pub fn begin(&mut self, pair: K) -> Option<usize> {
        if !self.pairs.insert(pair.clone()) {
            return None;
        }
        self.order.push(pair);
        Some(self.order.len() - 1)
    }

    /// Marks the pair incompatible, and discards the results that may have depended on it.
    pub fn refute(&mut self, begun: usize) {
        for pair in self.order.drain(begun..) {
            self.pairs.remove(&pair);
        }
    }

    /// Goes one type deeper, if the bounds allow it.
    pub fn enter(&mut self) -> bool {
        self.steps += 1;
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            self.steps = STEPS_MAX + 1;
        }
        self.steps <= STEPS_MAX
    }

    /// Returns from [`Assumed::enter`].
    pub fn leave(&mut self) {
        self.depth -= 1;
    }

    /// Whether the budget ran out, which leaves the result unknown.
    pub fn is_exhausted(&self) -> bool {
        self.steps > STEPS_MAX
    }
}

/// The reason reported when the budget runs out.
pub const EXHAUSTED: &str = "the schemas are too large to be compared";
