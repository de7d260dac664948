//! Mutants: known bugs, each as one small change in otherwise correct code.
//!
//! They measure the simulator: the swarm must find each one. A mutant is written where it would be made,
//! `mutant!(S01, right, wrong)`, and has a row in `table.rs`. C, S and K are published bugs by the letters of the
//! corpus (consensus, storage, Kafka's semantics), A and B are our own. Without the feature `mutants`, which no release has, the
//! macro is `right` and nothing of this file exists. With it, at most one is active in a process: it is a static,
//! because it stands for another build of the program, not for state of a machine.
//!
//! This is a crate of its own and knows nothing, so that every pure crate can know it, and one feature is enough.

#[cfg(feature = "mutants")]
pub use active::{
    Mutant, NONDETERMINISM, activate, is_active, is_chosen, reach_if, reached, shuffle,
};
#[cfg(feature = "mutants")]
pub use table::MUTANTS;

#[cfg(feature = "mutants")]
mod table;

/// `mutant!(S01, right, wrong)`: `right`, unless this is a build with mutants and S01 is the active one.
#[cfg(not(feature = "mutants"))]
#[macro_export]
macro_rules! mutant {
    ($id:ident, (), $wrong:expr) => {{}};
    ($id:ident, $right:expr, $wrong:expr) => {
        $right
    };
}

/// `mutant!(S01, right, wrong)`: `right`, unless S01 is the active mutant.
///
/// A `wrong` of `true` or `false` counts as reached only where `right` differs, so a search
/// skips the seeds in which only a side effect of `right` matters.
#[cfg(feature = "mutants")]
#[macro_export]
macro_rules! mutant {
    ($id:ident, $right:expr, true) => {
        $crate::mutant!(@flag $id, $right, true)
    };
    ($id:ident, $right:expr, false) => {
        $crate::mutant!(@flag $id, $right, false)
    };
    (@flag $id:ident, $right:expr, $wrong:expr) => {{
        let number = const { $crate::Mutant::number(stringify!($id)) };
        if $crate::is_active(number) { $wrong } else { $crate::reach_if(number, $right, $wrong) }
    }};
    ($id:ident, $right:expr, $wrong:expr) => {
        if $crate::is_chosen(const { $crate::Mutant::number(stringify!($id)) }) {
            $wrong
        } else {
            $right
        }
    };
}

#[cfg(feature = "mutants")]
mod active {
    use super::MUTANTS;
    use std::hash::{BuildHasher, RandomState};
    use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

    /// A known bug.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub struct Mutant {
        /// Its name, and that of its place in the code.
        pub id: &'static str,
        /// What is wrong.
        pub change: &'static str,
        /// Where such a thing happened.
        pub known_from: &'static str,
    }

    /// The mutant that breaks no promise to a client, but a run is not the same twice: found by comparing, not by checks.
    pub const NONDETERMINISM: &str = "N01";

    /// The order in which a map with random hashes has its items.
    pub fn shuffle<T>(items: &mut Vec<T>) {
        let random = RandomState::new();
        let mut keyed: Vec<(u64, T)> =
            (0_u64..).map(|n| random.hash_one(n)).zip(items.drain(..)).collect();
        keyed.sort_by_key(|(hash, _)| *hash);
        items.extend(keyed.into_iter().map(|(_, item)| item));
    }

    /// Number of the active one, from 1; 0 is none.
    static ACTIVE: AtomicUsize = AtomicUsize::new(0);
    /// By row.
    static REACHED: [AtomicBool; MUTANTS.len()] = [const { AtomicBool::new(false) }; MUTANTS.len()];

    impl Mutant {
        /// The number of a mutant's row, from 1; an error of the compiler if it has none.
        pub const fn number(id: &str) -> usize {
            let mut n = 0;
            while n < MUTANTS.len() {
                if equal(MUTANTS[n].id.as_bytes(), id.as_bytes()) {
                    return n + 1;
                }
                n += 1;
            }
            panic!("this mutant has no row in core/mutant/src/table.rs")
        }
    }

    const fn equal(a: &[u8], b: &[u8]) -> bool {
        let mut n = 0;
        while n < a.len() && n < b.len() && a[n] == b[n] {
            n += 1;
        }
        n == a.len() && n == b.len()
    }

    /// Whether it is the active one.
    #[inline]
    pub fn is_active(number: usize) -> bool {
        ACTIVE.load(Ordering::Relaxed) == number
    }

    /// The same at its place in the code, which is thereby reached.
    pub fn is_chosen(number: usize) -> bool {
        reach(number);
        is_active(number)
    }

    /// Returns `right`. The mutant is reached if its value differs.
    pub fn reach_if(number: usize, right: bool, wrong: bool) -> bool {
        if right != wrong {
            reach(number);
        }
        right
    }

    fn reach(number: usize) {
        // Repeated stores would make threads contend for the cache line.
        if !REACHED[number - 1].load(Ordering::Relaxed) {
            REACHED[number - 1].store(true, Ordering::Relaxed);
        }
    }

    /// The mutants that this process has reached. With any other, it would have run the same.
    pub fn reached() -> impl Iterator<Item = &'static Mutant> {
        let rows = MUTANTS.iter().zip(&REACHED);
        rows.filter(|(_, flag)| flag.load(Ordering::Relaxed)).map(|(mutant, _)| mutant)
    }

    /// Makes a mutant the active one, or none. False if there is no such mutant.
    pub fn activate(id: Option<&str>) -> bool {
        let number = id.map(|id| MUTANTS.iter().position(|m| m.id == id));
        match number {
            None => ACTIVE.store(0, Ordering::Relaxed),
            Some(Some(n)) => ACTIVE.store(n + 1, Ordering::Relaxed),
            Some(None) => return false,
        }
        true
    }
}
