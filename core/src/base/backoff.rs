//! The pauses between the attempts of an operation.

use sordini_log::Mono;

/// A pause that grows with each attempt, up to a maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Backoff {
    first_ms: u64,
    max_ms: u64,
    /// Each pause as a percentage of the previous one.
    growth_percent: u64,
    pause_ms: u64,
    due: Mono,
}

impl Backoff {
    /// A pause that doubles. The first attempt is due at once.
    pub const fn new(first_ms: u64, max_ms: u64) -> Backoff {
        Backoff { first_ms, max_ms, growth_percent: 200, pause_ms: first_ms, due: Mono(0) }
    }

    /// A pause that does not grow.
    pub const fn fixed(ms: u64) -> Backoff {
        Backoff::new(ms, ms)
    }

    /// Makes each pause this percentage of the previous one.
    pub const fn with_growth(self, growth_percent: u64) -> Backoff {
        Backoff { growth_percent, ..self }
    }

    /// Starts a pause, and returns its end. The next pause is longer.
    pub fn schedule(&mut self, now: Mono) -> Mono {
        self.due = now.after_ms(self.pause_ms);
        self.grow();
        self.due
    }

    /// Lengthens the next pause without starting one.
    pub fn grow(&mut self) {
        self.pause_ms = (self.pause_ms.saturating_mul(self.growth_percent) / 100).min(self.max_ms);
    }

    /// After a success: the next attempt is due at once, and the next pause is the shortest.
    pub fn reset(&mut self) {
        (self.pause_ms, self.due) = (self.first_ms, Mono(0));
    }

    /// The length of the next pause.
    pub fn pause_ms(&self) -> u64 {
        self.pause_ms
    }

    /// When the next attempt is due.
    pub fn due(&self) -> Mono {
        self.due
    }

    pub fn is_due(&self, now: Mono) -> bool {
        self.due <= now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_to_the_maximum_until_a_reset() {
        for (first, expected) in [
            (Backoff::new(100, 500), [100, 200, 400, 500]),
            (Backoff::new(4, 1000).with_growth(150), [4, 6, 9, 13]),
            (Backoff::fixed(7), [7; 4]),
        ] {
            let (mut backoff, now) = (first, Mono(5));
            assert!(backoff.is_due(now));
            assert_eq!(expected.map(|_| backoff.schedule(now).ms_since(now)), expected);
            assert!(!backoff.is_due(now) && backoff.is_due(now.after_ms(expected[3])));
            backoff.reset();
            assert_eq!(backoff, first);
        }
    }
}
