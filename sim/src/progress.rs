//! Fails a run whose events never end. The limits count events, so the failure replays exactly.
//!
//! A loop within one event is the business of the [`watchdog`](crate::watchdog).

use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};

/// The check that a hanging run fails.
pub const NO_HANG: &str = "no_hang";

/// More events within one virtual millisecond are a livelock.
const EVENTS_PER_MS_MAX: u64 = 1_000_000;
/// What any run may have in all phases together.
const EVENTS_BASE: u64 = 5_000_000;
/// What it may have on top for each second of its span.
const EVENTS_PER_SECOND: u64 = 500_000;

/// Counts the events of a run against its limits.
#[derive(Clone, Copy, Debug, Default)]
pub struct Progress {
    events: u64,
    ms: u64,
    events_in_ms: u64,
}

impl Progress {
    /// Counts an event at `now`, in a run whose faults last for `span`.
    pub fn count(&mut self, now: Nanos, span: Nanos) -> Result<(), Failure> {
        crate::watchdog::beat(now);
        if now / MS != self.ms {
            (self.ms, self.events_in_ms) = (now / MS, 0);
        }
        self.events += 1;
        self.events_in_ms += 1;
        if self.events_in_ms > EVENTS_PER_MS_MAX {
            let what = format!("simulated time is stuck: {EVENTS_PER_MS_MAX} events in 1 ms");
            return Err(Failure::new(NO_HANG, what));
        }
        let limit = EVENTS_BASE + span / SECOND * EVENTS_PER_SECOND;
        if self.events > limit {
            return Err(Failure::new(
                NO_HANG,
                format!("the run did not finish within {limit} events"),
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many events pass if they are `apart` from each other.
    fn passed(apart: Nanos) -> Option<u64> {
        let mut progress = Progress::default();
        (0..2 * EVENTS_BASE).find(|n| progress.count(n * apart, SECOND).is_err())
    }

    #[test]
    fn endless_events_fail_whether_time_advances_or_not() {
        assert_eq!(passed(0), Some(EVENTS_PER_MS_MAX));
        assert_eq!(passed(MS), Some(EVENTS_BASE + EVENTS_PER_SECOND));
    }
}
