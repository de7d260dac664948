//! The periodic pass over all groups or transactional ids of a node, in slices.

use crate::base::scan::{Keys, Periodic};
use sordini_log::Mono;
use sordini_wire::primitive::Str;
use std::ops::Bound::{self, Excluded, Included, Unbounded};

use super::runtime::{Runtime, StateMachine};

/// An id, and the partition of its coordinator.
type Entry = (i32, Str);

impl<C: StateMachine + Keys<Str>> Keys<Entry> for Runtime<C> {
    fn keys_from(&self, from: Bound<&Entry>, count: usize) -> Vec<Entry> {
        let first = match from {
            Included((index, _)) | Excluded((index, _)) => *index,
            Unbounded => 0,
        };
        let (mut entries, mut next) = (Vec::new(), first);
        while let Some((index, state)) = self.from(next).filter(|_| entries.len() < count) {
            let from = if index == first { from.map(|(_, id)| id) } else { Unbounded };
            let ids = state.keys_from(from, count - entries.len());
            entries.extend(ids.into_iter().map(|id| (index, id)));
            next = index + 1;
        }
        entries
    }
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Expiry(Periodic<Entry>);

impl Expiry {
    /// Has the first pass begin at this time.
    pub fn begin_at(&mut self, at: Mono) {
        self.0.due = at;
    }

    pub fn deadline(&self) -> Mono {
        self.0.deadline()
    }

    /// The ids to check now, at most `count`, by the partition of their coordinator.
    pub fn next(
        &mut self,
        runtime: &impl Keys<Entry>,
        count: usize,
        now: Mono,
        every_ms: u64,
    ) -> Vec<(i32, Vec<Str>)> {
        let entries = self.0.next(runtime, count, now, every_ms);
        let ids = |same: &[Entry]| (same[0].0, same.iter().map(|(_, id)| id.clone()).collect());
        entries.chunk_by(|a, b| a.0 == b.0).map(ids).collect()
    }
}
