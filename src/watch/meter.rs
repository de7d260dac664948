//! Measures the availability and latency of one kind of operation, in bounded memory.
//!
//! Times count from the start of the run.

use std::collections::VecDeque;
use std::time::Duration;

/// When there are more buckets, each two become one.
const BUCKETS_MAX: usize = 400;
const BUCKET_MIN: Duration = Duration::from_millis(100);
/// How many of the longest windows, and of the latest leaders, are kept.
const KEPT_MAX: usize = 200;

/// A time in which the operation did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Window {
    pub start: Duration,
    pub length: Duration,
    /// The first error, unless the client's own retries hid all.
    pub cause: Option<String>,
}

/// A slice of the run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Bucket {
    /// The longest operation that succeeded in it.
    pub slowest: Option<Duration>,
    /// The records below this number were written by its end.
    progress: u64,
}

#[derive(Clone, Debug)]
pub struct Meter {
    /// Such as "writes to partition 2".
    pub name: String,
    /// The shortest wait that counts as a window.
    stall: Duration,
    /// Since when a success is awaited.
    waiting: Option<Window>,
    pub slowest: Duration,
    pub windows: Vec<Window>,
    /// The number and the total length of all windows, including those that are not kept.
    pub outages: (u64, Duration),
    pub buckets: Vec<Bucket>,
    pub bucket_length: Duration,
    /// Each leader of the partition and since when; -1 for none.
    pub leaders: VecDeque<(Duration, i32)>,
}

impl Meter {
    pub fn new(name: String, stall: Duration) -> Meter {
        Meter {
            name,
            stall,
            waiting: None,
            slowest: Duration::ZERO,
            windows: Vec::new(),
            outages: (0, Duration::ZERO),
            buckets: Vec::new(),
            bucket_length: BUCKET_MIN,
            leaders: VecDeque::new(),
        }
    }

    /// An attempt starts. After a failure, the wait continues.
    pub fn begin(&mut self, now: Duration) {
        self.waiting.get_or_insert(Window { start: now, length: Duration::ZERO, cause: None });
    }

    /// The attempt has failed. Returns whether it is the first to fail since the last success.
    pub fn fail(&mut self, cause: &str) -> bool {
        let first = self.waiting.as_mut().filter(|waiting| waiting.cause.is_none());
        first.map(|waiting| waiting.cause = Some(cause.to_owned())).is_some()
    }

    /// The attempt has succeeded, and the records below `progress` are written. Returns the length
    /// of the window that this ends.
    pub fn succeed(&mut self, now: Duration, progress: u64) -> Option<Duration> {
        let took = now.saturating_sub(self.waiting.as_ref()?.start);
        while now >= self.bucket_length * BUCKETS_MAX as u32 {
            let merge = |pair: &[Bucket]| Bucket {
                slowest: pair.iter().filter_map(|bucket| bucket.slowest).max(),
                progress: pair.iter().map(|bucket| bucket.progress).max().unwrap_or(0),
            };
            self.buckets = self.buckets.chunks(2).map(merge).collect();
            self.bucket_length *= 2;
        }
        let index = (now.as_nanos() / self.bucket_length.as_nanos()) as usize;
        self.buckets.resize(self.buckets.len().max(index + 1), Bucket::default());
        let bucket = &mut self.buckets[index];
        *bucket = Bucket { slowest: bucket.slowest.max(Some(took)), progress };
        self.close(now)
    }

    /// Ends the wait, also at the end of the run. Returns its length if it counts as a window.
    pub fn close(&mut self, now: Duration) -> Option<Duration> {
        let waiting = self.waiting.take()?;
        let length = now.saturating_sub(waiting.start);
        self.slowest = self.slowest.max(length);
        if length < self.stall {
            return None;
        }
        self.outages = (self.outages.0 + 1, self.outages.1 + length);
        self.windows.push(Window { length, ..waiting });
        if self.windows.len() > KEPT_MAX {
            let shortest = (0..self.windows.len()).min_by_key(|at| self.windows[*at].length);
            self.windows.remove(shortest.unwrap_or(0));
        }
        Some(length)
    }

    /// Notes the partition's current leader.
    pub fn see_leader(&mut self, now: Duration, leader: i32) {
        if self.leaders.back().is_none_or(|(_, last)| *last != leader) {
            self.leaders.push_back((now, leader));
        }
        if self.leaders.len() > KEPT_MAX {
            self.leaders.pop_front();
        }
    }

    /// The start of the bucket in which a record was written.
    pub fn time_of(&self, number: u64) -> Duration {
        let index = self.buckets.iter().position(|bucket| bucket.progress > number);
        self.bucket_length * index.unwrap_or(self.buckets.len()) as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    #[test]
    fn a_window_lasts_from_the_first_attempt_to_the_next_success_or_the_end() {
        let mut meter = Meter::new("writes".into(), ms(500));
        meter.begin(ms(0));
        assert_eq!(meter.succeed(ms(499), 10), None);
        meter.begin(ms(1000));
        assert!(meter.fail("no leader"));
        meter.begin(ms(2000));
        assert!(!meter.fail("refused"));
        assert_eq!(meter.succeed(ms(2500), 20), Some(ms(1500)));
        meter.begin(ms(3000));
        assert_eq!(meter.close(ms(3600)), Some(ms(600)));
        let first = Window { start: ms(1000), length: ms(1500), cause: Some("no leader".into()) };
        assert_eq!((&meter.windows[0], meter.outages), (&first, (2, ms(2100))));
        assert_eq!([9, 10].map(|number| meter.time_of(number)), [ms(400), ms(2500)]);
    }

    #[test]
    fn a_long_run_keeps_its_totals_and_its_longest_windows() {
        let mut meter = Meter::new("writes".into(), ms(500));
        for n in 0..5000 {
            meter.begin(ms(n * 60_000));
            meter.succeed(ms(n * 60_000 + if n == 7 { 9000 } else { 1000 }), n + 1);
            meter.see_leader(ms(n * 60_000), n as i32 % 3);
        }
        assert!(meter.buckets.len() <= BUCKETS_MAX);
        assert_eq!((meter.windows.len(), meter.leaders.len()), (KEPT_MAX, KEPT_MAX));
        assert_eq!((meter.outages, meter.windows[0].length), ((5000, ms(5_008_000)), ms(9000)));
        assert_eq!(meter.buckets[0].slowest, Some(ms(9000)));
        assert!(ms(4000 * 60_000).abs_diff(meter.time_of(4000)) <= meter.bucket_length);
    }
}
