//! Recomputes the timers, indexes and memory of a loaded transaction coordinator.

use super::{Status, Transactions};
use sordini_btree::BTreeSet;

impl Transactions {
    pub(crate) fn invariants(&self) {
        let (mut timers, mut ending, mut memory) = (BTreeSet::new(), BTreeSet::new(), 0_u64);
        for (id, transaction) in self.by_id.iter() {
            let saved = &transaction.saved;
            if saved.status == Status::Ongoing {
                timers.insert((transaction.due.expect("open transactions time out"), id.clone()));
            } else if saved.status.is_ending() {
                ending.insert(id.clone());
            }
            memory += saved.memory(id);
        }
        assert_eq!(self.due, timers, "the timeouts of transactions");
        assert_eq!(self.ending, ending, "the transactions that are ending");
        assert_eq!(self.memory, memory, "the memory of transactions");
    }
}
