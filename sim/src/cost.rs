//! The cost ledger: what the brokers of a run have spent, and the bound of each cost.
//!
//! The world counts at its own devices (`world/costs.rs`), so no figure depends on a clock, and two
//! commits can be compared on the same seeds. A bound is a sum of terms, each for one legitimate
//! cause of work. It is meant to catch a runaway; `sim cost --against` finds a smaller regression.

mod baseline;
mod bounds;

pub use baseline::{COMPARED, Change};
pub use bounds::{BOUNDS, Bound, Measure, Rule};

use std::ops::{Index, IndexMut};

macro_rules! counts {
    ($($name:ident $unit:literal;)*) => {
        /// Something that the world counts.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Count {
            $(#[doc = $unit] $name,)*
        }

        /// Every count, with its unit.
        pub const COUNTS: &[(Count, &str)] = &[$((Count::$name, $unit),)*];
    };
}

counts! {
    Runs "runs";
    Requests "requests of clients";
    RequestBytes "bytes of requests";
    Accepted "bytes of Produce requests";
    Delivered "bytes sent to consumers";
    Appended "bytes appended to logs";
    Replicated "bytes on the replication channel";
    Messages "messages between nodes";
    Turns "turns";
    DiskOperations "disk operations";
    DiskRead "bytes read from segments";
    DiskWritten "bytes written to disks";
    Cleaned "bytes read or rewritten in compacted logs";
    StoreRequests "requests to the store";
    StoreRead "bytes read from the store";
    Uploaded "bytes of records uploaded";
    PointsUploaded "bytes of recovery points uploaded";
    Upsets "faults, exits, elections and new replicas";
    NodeSeconds "seconds times nodes";
    LinkSeconds "seconds times links";
    NodeRequests "requests times nodes";
    NodeUpsets "upsets times nodes";
    NodeAppended "appended bytes times nodes";
    NodeCompactable "bytes appended to compacted logs times nodes";
    IdleMessages "messages while idle";
    IdleTurns "turns while idle";
    IdleDiskOperations "disk operations while idle";
    IdleStoreRequests "requests to the store while idle";
    IdleNodeSeconds "idle seconds times nodes";
    IdleLinkSeconds "idle seconds times links";
    IdleSlices "slices of periodic passes while idle";
    IdleScrubs "segments due for scrubbing while idle";
    IdleTieringRounds "tiering intervals while idle times nodes";
    IdleCleanerSteps "reads, writes and jobs of cleaners while idle";
    IdleReportSlices "further slices of load reports while idle";
    Replayed "bytes of the journal replayed by recoveries";
}

/// The ratios that `--cost` prints: name, cost, and the work that it is divided by.
pub const RATIOS: &[(&str, Count, Count)] = &[
    ("bytes read from disk per byte delivered", Count::DiskRead, Count::Delivered),
    ("bytes read from the store per byte delivered", Count::StoreRead, Count::Delivered),
    ("bytes appended per byte accepted", Count::Appended, Count::Accepted),
    ("bytes written per byte accepted", Count::DiskWritten, Count::Accepted),
    ("bytes uploaded per byte accepted", Count::Uploaded, Count::Accepted),
    ("messages per request", Count::Messages, Count::Requests),
    ("turns per request", Count::Turns, Count::Requests),
    ("idle messages per link and second", Count::IdleMessages, Count::IdleLinkSeconds),
    ("idle turns per node and second", Count::IdleTurns, Count::IdleNodeSeconds),
    ("idle disk operations per node and second", Count::IdleDiskOperations, Count::IdleNodeSeconds),
    ("idle store requests per node and second", Count::IdleStoreRequests, Count::IdleNodeSeconds),
];

/// A number for each [`Count`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Totals([u64; COUNTS.len()]);

/// Where a run came closest to a bound.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Peak {
    /// The cost.
    pub spent: u64,
    /// Its bound.
    pub allowed: u64,
    /// The run.
    pub seed: u64,
}

/// The costs of one or more runs.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Costs {
    /// Their sums.
    pub totals: Totals,
    /// By row of [`BOUNDS`]: the closest runs, the closest first.
    pub peaks: [[Peak; 3]; BOUNDS.len()],
}

impl Default for Totals {
    fn default() -> Totals {
        Totals([0; COUNTS.len()])
    }
}

impl Index<Count> for Totals {
    type Output = u64;

    fn index(&self, count: Count) -> &u64 {
        &self.0[count as usize]
    }
}

impl IndexMut<Count> for Totals {
    fn index_mut(&mut self, count: Count) -> &mut u64 {
        &mut self.0[count as usize]
    }
}

impl Peak {
    /// Whether it has used a larger share of its bound than another.
    pub fn is_above(&self, other: &Peak) -> bool {
        let scaled = |a: &Peak, b: &Peak| u128::from(a.spent) * u128::from(b.allowed.max(1));
        scaled(self, other) > scaled(other, self)
    }
}

impl Costs {
    /// Adds those of other runs.
    pub fn add(&mut self, other: &Costs) {
        self.totals.0.iter_mut().zip(other.totals.0).for_each(|(sum, more)| *sum += more);
        for (kept, others) in self.peaks.iter_mut().zip(&other.peaks) {
            for peak in others {
                if let Some(rank) = kept.iter().position(|known| peak.is_above(known)) {
                    kept[rank..].rotate_right(1);
                    kept[rank] = *peak;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sum_keeps_the_runs_that_came_closest_to_a_bound() {
        let mut sum = Costs::default();
        for (seed, spent, allowed) in [(1, 5, 10), (2, 90, 1000), (3, 9, 10), (4, 2, 10)] {
            let mut run = Costs::default();
            run.totals[Count::Requests] = spent;
            run.peaks[0][0] = Peak { spent, allowed, seed };
            sum.add(&run);
        }
        assert_eq!(sum.totals[Count::Requests], 106);
        assert_eq!(sum.peaks[0].map(|peak| peak.seed), [3, 1, 4]);
    }
}
