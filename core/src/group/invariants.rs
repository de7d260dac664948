//! Recomputes the timers, indexes and memory of a loaded group coordinator.

use super::{Groups, Members};

impl Groups {
    pub(crate) fn invariants(&self) {
        let (mut memory, mut offsets) = (0_u64, Vec::new());
        for (id, group) in self.groups.iter() {
            match &group.members {
                Members::Classic(classic) => classic.invariants(id, &self.timers, &self.conns),
                Members::Consumer(members) => members.live.invariants(id, &self.timers),
                Members::Share(members) => members.live.invariants(id, &self.timers),
                Members::Streams(members) => members.live.invariants(id, &self.timers),
            }
            group.saved.invariants(id);
            let is_listed = group.saved.share.windows.is_empty() || self.share_groups.contains(id);
            assert!(is_listed, "{id:?} is not listed as a share group");
            offsets.extend(group.saved.offsets.keys().map(|topic| (topic, id)));
            memory += group.current_memory(id);
        }
        assert!(self.share_groups.iter().all(|id| self.contains(id)), "a deleted share group");
        offsets.sort_unstable();
        let index = &self.by_topic;
        let indexed = index.topics().flat_map(|t| index.groups(t).map(move |id| (t, id)));
        assert!(indexed.eq(offsets), "the groups by topic: {index:?}");
        assert_eq!(self.memory, memory, "the memory of groups");
        self.pending.invariants();
    }
}
