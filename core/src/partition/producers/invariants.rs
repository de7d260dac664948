//! Recomputes the order in which producers expire.

use super::Producers;
use sordini_btree::BTreeSet;

impl Producers {
    pub(crate) fn invariants(&self) {
        let idle = self.by_id.iter().filter(|(_, producer)| !producer.is_open);
        let by_age: BTreeSet<_> = idle.map(|(id, producer)| (producer.last_append, *id)).collect();
        assert_eq!(self.by_age, by_age, "the producers that may expire");
    }
}
