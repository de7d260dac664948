//! What is counted for operators: requests and how long they took, bytes and records of partitions.
//!
//! The counters are fields of whoever has what they count, begin with the process, and only grow.
//! Nothing decides by them.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// What became of the records of share groups on this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShareCounts {
    /// Deliveries, and those among them that were not a record's first.
    pub acquired: u64,
    pub redelivered: u64,
    pub accepted: u64,
    /// Released by a member, or at the end of its session.
    pub released: u64,
    pub rejected: u64,
    /// Locks that have expired.
    pub expired: u64,
    /// Given up at the delivery count limit.
    pub exhausted: u64,
    /// Written to a dead letter queue.
    pub dead_lettered: u64,
}

/// What a partition has taken and given.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Bytes of batches that were appended.
    pub bytes_in: u64,
    /// Records in them.
    pub records_in: u64,
    /// Bytes of batches that consumers were sent.
    pub bytes_out: u64,
}

impl Traffic {
    /// Adds what another has counted.
    pub fn add(&mut self, other: &Traffic) {
        self.bytes_in += other.bytes_in;
        self.records_in += other.records_in;
        self.bytes_out += other.bytes_out;
    }
}

/// Clients that were kept out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Refusals {
    /// Requests of which an ACL check denied some part.
    pub denied_requests: u64,
    /// SASL exchanges that failed, and certificates that map to no principal.
    pub failed_logins: u64,
}

/// Buckets for each doubling: a time is known to a fifth.
const STEPS: u32 = 4;
/// Buckets in all: the last begins at 2^30 us, a quarter of an hour.
const BUCKETS: usize = 31 * STEPS as usize;

/// How long things took, each counted in a bucket.
#[derive(Clone, PartialEq, Eq)]
pub struct Times {
    /// How many there were.
    pub count: u64,
    /// What they took together, ns.
    pub sum_ns: u64,
    buckets: [u64; BUCKETS],
}

impl Default for Times {
    fn default() -> Times {
        Times { count: 0, sum_ns: 0, buckets: [0; BUCKETS] }
    }
}

/// The buckets say nothing that a digest of a state needs.
impl fmt::Debug for Times {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in {} ns", self.count, self.sum_ns)
    }
}

impl Times {
    /// Counts one more.
    pub fn add(&mut self, ns: u64) {
        self.count += 1;
        self.sum_ns = self.sum_ns.saturating_add(ns);
        self.buckets[bucket(ns)] += 1;
    }

    /// Those that came after `earlier` was true.
    pub fn since(&self, earlier: &Times) -> Times {
        let mut times = self.clone();
        times.count -= earlier.count;
        times.sum_ns -= earlier.sum_ns;
        times.buckets.iter_mut().zip(earlier.buckets).for_each(|(now, before)| *now -= before);
        times
    }

    /// How many took less than 2^`power` us.
    pub fn below(&self, power: u32) -> u64 {
        self.buckets.iter().take((power * STEPS) as usize + 1).sum()
    }

    /// The time, in ns, that this share of them stayed below; none if there were none.
    pub fn quantile(&self, share: f64) -> Option<f64> {
        let wanted = (share * self.count as f64).ceil().max(1.0) as u64;
        let mut seen = 0;
        let reached = |count: &u64| {
            seen += count;
            seen >= wanted
        };
        self.buckets.iter().position(reached).map(|bucket| end_us(bucket) * 1e3)
    }
}

/// The bucket of a time: the first for all below 1 us, then [`STEPS`] for each doubling.
fn bucket(ns: u64) -> usize {
    let us = ns / 1000;
    let Some(power) = us.checked_ilog2() else { return 0 };
    // How far it is from this power of two to the next, in steps.
    let step = ((us - (1 << power)) * u64::from(STEPS)) >> power;
    ((power * STEPS) as usize + step as usize + 1).min(BUCKETS - 1)
}

/// Where a bucket ends, us.
fn end_us(bucket: usize) -> f64 {
    let (power, step) = (bucket as u32 / STEPS, bucket as u32 % STEPS);
    (1_u64 << power) as f64 * (1.0 + f64::from(step) / f64::from(STEPS))
}

/// Answered requests by API key, from the moment when a request was taken to that when its answer
/// could leave. Both are times of a turn of the loop, so one that is answered within a turn took
/// none.
#[derive(Clone, Debug, Default)]
pub struct Requests(BTreeMap<i16, Times>);

impl Requests {
    /// Counts one more. What has no answer is not counted, and so only keys that are served are.
    pub fn add(&mut self, key: i16, took: Duration) {
        self.0.entry(key).or_default().add(took.as_nanos() as u64);
    }

    /// Those that ever came, by API key.
    pub fn by_key(&self) -> &BTreeMap<i16, Times> {
        &self.0
    }
}

/// Error codes in responses, by API key and code. As in Kafka, each item of a response counts.
#[derive(Clone, Debug, Default)]
pub struct Errors(BTreeMap<(i16, i16), u64>);

impl Errors {
    /// Counts a code, unless it means success.
    pub fn add(&mut self, key: i16, code: i16) {
        if code != 0 {
            *self.0.entry((key, code)).or_default() += 1;
        }
    }

    /// The counts, by API key and code.
    pub fn by_code(&self) -> &BTreeMap<(i16, i16), u64> {
        &self.0
    }
}

/// What this process has asked of the object store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreCounts {
    /// Completed requests.
    pub requests: u64,
    /// Those that failed or timed out.
    pub errors: u64,
    /// The uploads of chunks among the requests, and among the errors.
    pub uploads: (u64, u64),
    /// The same for reads of chunks.
    pub reads: (u64, u64),
    /// Reads that returned other bytes than were uploaded.
    pub corrupt_reads: u64,
    /// The bytes of successful writes.
    pub bytes_written: u64,
    /// The bytes of successful reads.
    pub bytes_read: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_lies_in_the_bucket_that_ends_behind_it() {
        let mut before = 0;
        for us in (0..5000).chain((13..30).map(|power| (1 << power) + 1)) {
            let bucket = bucket(us * 1000);
            assert!(bucket >= before, "{us} us");
            assert!(end_us(bucket) > us as f64, "{us} us");
            assert!(end_us(bucket) <= (us as f64 * 1.25).max(1.0) + 1.0, "{us} us");
            before = bucket;
        }
        assert_eq!(bucket(u64::MAX), BUCKETS - 1);
    }

    #[test]
    fn times_are_counted_below_powers_of_two() {
        let mut times = Times::default();
        [0, 63_999, 64_000, 127_999, 128_000].into_iter().for_each(|ns| times.add(ns));
        assert_eq!([0, 6, 7, 8].map(|power| times.below(power)), [1, 2, 4, 5]);
    }

    #[test]
    fn quantiles_are_those_of_what_came_since() {
        let mut times = Times::default();
        assert_eq!(times.quantile(0.5), None);
        (0..1000).for_each(|_| times.add(50_000_000));
        let before = times.clone();
        for ms in 1..=100 {
            times.add(ms * 1_000_000);
        }
        let new = times.since(&before);
        assert_eq!((new.count, new.sum_ns), (100, 5_050_000_000));
        let ms = |share| new.quantile(share).expect("there were some") / 1e6;
        assert!((50.0..63.0).contains(&ms(0.5)), "{}", ms(0.5));
        assert!((99.0..125.0).contains(&ms(0.99)), "{}", ms(0.99));
    }
}
