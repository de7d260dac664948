//! Recomputes the timers and the memory of a node's coordinators.

use super::{Runtime, StateMachine};
use sordini_btree::BTreeSet;

impl<C: StateMachine> Runtime<C> {
    pub(crate) fn invariants(&self) {
        let timers = self.all.iter().filter_map(|(index, one)| {
            let due = one.load.as_ref().map_or_else(|| one.state.deadline(), |load| load.due);
            Some((due?, *index))
        });
        assert_eq!(self.due, timers.collect::<BTreeSet<_>>(), "the timers of {}", C::TOPIC);
        let memory: u64 = self.states().map(C::memory).sum();
        assert_eq!(self.memory, memory, "the memory of {}", C::TOPIC);
    }
}
