//! Counts how often something has gone wrong lately.

use sordini_log::Mono;
use std::collections::VecDeque;

/// More than so many are not told apart.
const EPISODES_MAX: usize = 8;

/// The starts of the latest episodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Episodes(VecDeque<Mono>);

impl Episodes {
    /// Begins an episode, unless the last began less than `apart_ms` ago.
    pub fn note(&mut self, now: Mono, apart_ms: u64) {
        if self.0.back().is_none_or(|last| now.ms_since(*last) >= apart_ms) {
            if self.0.len() == EPISODES_MAX {
                self.0.pop_front();
            }
            self.0.push_back(now);
        }
    }

    /// How many began within the last `ms`.
    pub fn within(&self, now: Mono, ms: u64) -> u64 {
        self.0.iter().filter(|start| now.ms_since(**start) <= ms).count() as u64
    }
}
