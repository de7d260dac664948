//! The costs of two builds, compared seed by seed.
//!
//! Any change reorders a run's events, so its costs rise or fall by chance, and a few long runs
//! dominate every sum. A sign test asks whether a cost rises in more runs than chance explains.

use super::{Count, Totals};

/// What brokers spend. The other counts describe the workload.
pub const COMPARED: &[Count] = &[
    Count::Delivered,
    Count::Appended,
    Count::Replicated,
    Count::Messages,
    Count::Turns,
    Count::DiskOperations,
    Count::DiskRead,
    Count::DiskWritten,
    Count::Cleaned,
    Count::StoreRequests,
    Count::StoreRead,
    Count::Uploaded,
    Count::IdleMessages,
    Count::IdleTurns,
    Count::IdleDiskOperations,
    Count::IdleStoreRequests,
];

/// For each count. By chance alone, at most one comparison in 60 then reports any rise.
const SIGNIFICANCE: f64 = 0.001;

/// How one count has changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The runs in which it is higher.
    pub rises: u64,
    /// Those in which it is lower.
    pub falls: u64,
    /// Its sum in the baseline.
    pub before: u64,
    /// Its sum now.
    pub after: u64,
}

impl Change {
    /// Each pair has the totals of one seed: in the baseline, and now.
    pub fn of(count: Count, pairs: &[(Totals, Totals)]) -> Change {
        let mut change = Change::default();
        for (before, after) in pairs.iter().map(|(before, after)| (before[count], after[count])) {
            change.rises += u64::from(after > before);
            change.falls += u64::from(after < before);
            change.before = change.before.saturating_add(before);
            change.after = change.after.saturating_add(after);
        }
        change
    }

    /// The probability of at least so many rises, if a rise were as likely as a fall.
    pub fn p_value(&self) -> f64 {
        let runs = self.rises + self.falls;
        // In logarithms, since 2^-runs underflows beyond a thousand runs.
        let (mut term, mut sum) = (runs as f64 * 0.5_f64.ln(), 0.0);
        for falls in 0..=self.falls {
            sum += term.exp();
            term += ((runs - falls) as f64 / (falls + 1) as f64).ln();
        }
        sum
    }

    /// Whether chance does not explain the rises.
    pub fn has_risen(&self) -> bool {
        self.p_value() < SIGNIFICANCE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_p_value_is_the_tail_of_the_binomial_distribution() {
        for (rises, falls, p) in
            [(0, 0, 1.0), (0, 9, 1.0), (3, 0, 0.125), (8, 2, 56.0 / 1024.0), (5001, 5000, 0.5)]
        {
            let change = Change { rises, falls, ..Change::default() };
            assert!((change.p_value() - p).abs() < 1e-6, "{change:?}: {}", change.p_value());
        }
    }

    #[test]
    fn many_small_rises_count_and_one_large_rise_does_not() {
        let turns = |count| {
            let mut totals = Totals::default();
            totals[Count::Turns] = count;
            totals
        };
        let has_risen = |now: &[u64]| {
            let pairs: Vec<_> = now.iter().map(|count| (turns(100), turns(*count))).collect();
            Change::of(Count::Turns, &pairs).has_risen()
        };
        assert!(has_risen(&[101; 10]));
        assert!(!has_risen(&[101; 9]) && !has_risen(&[99; 50]) && !has_risen(&[100; 50]));
        assert!(!has_risen(&[1_000_000, 99, 100, 101]));
    }
}
